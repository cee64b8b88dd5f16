//! Declares the workloads: the operations of clients, their check, and what follows for a run.
//!
//! Other folders ask [`Scenario::workload`] for a property, such as "runs are slow". They do not ask
//! whether a scenario has transactions or runs a program.

use super::Scenario;
use crate::check::HistoryModel;
use crate::history::{Event, Function, Value};
use crate::workload::{
    MaelstromConfig, TransactionConfig, TransactionWorkload, is_abort, is_read_only,
};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Workload {
    /// Selects the checker of the history.
    pub(crate) model: HistoryModel,
    /// The amount with which each key starts, if the sum of all keys must stay the same.
    pub(crate) initial_balance: Option<u32>,

    /// False if `clients.cas` has no meaning.
    pub(crate) has_cas: bool,
    /// Swarm testing chooses at least this number of keys.
    pub(crate) min_keys: u64,
    /// If true, the workload decides which operations clients send, and how many clients a node
    /// needs. Clients then ignore most keys of `[clients]`.
    pub(crate) has_fixed_clients: bool,
    /// If true, the time after `clients.until` is not part of the load, and comparisons ignore it.
    pub(crate) has_idle_end: bool,

    /// If false, only the history shows how long a healthy cluster takes, and only
    /// `liveness.within` says how soon it must recover.
    pub(crate) has_known_timing: bool,
    /// If false, nodes often write nothing, whatever their faults are.
    pub(crate) expects_disk_writes: bool,
    /// If true, a node reaches services over the link to itself.
    pub(crate) has_services: bool,
    /// If true, the first seed and each failing seed run twice.
    pub(crate) verifies_determinism: bool,
    pub(crate) cost: RunCost,
}

/// Estimates the processor time of a run. The unit is an event of a protocol in Rust.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunCost {
    pub(crate) per_event: u64,
    per_node: u64,
    per_run: u64,
}

impl Scenario {
    pub(crate) fn workload(&self) -> Workload {
        let workload = self
            .maelstrom()
            .map_or(Workload::OBJECTS, Workload::of_program);

        let workload = match self.servers() {
            Some(_) => workload.with_servers(),
            None => workload,
        };

        match self.transactions() {
            Some(config) => workload.with_transactions(config),
            None => workload,
        }
    }
}

impl Workload {
    /// Clients access single objects, such as registers.
    pub(crate) const OBJECTS: Workload = Workload {
        model: HistoryModel::Objects,
        initial_balance: None,
        has_cas: true,
        min_keys: 1,
        has_fixed_clients: false,
        has_idle_end: false,
        has_known_timing: true,
        expects_disk_writes: true,
        has_services: false,
        verifies_determinism: false,
        cost: RunCost {
            per_event: 1,
            per_node: 0,
            per_run: 300,
        },
    };

    fn of_program(config: MaelstromConfig) -> Self {
        Workload {
            model: config.workload.model(),
            has_fixed_clients: true,
            has_idle_end: true,
            has_known_timing: false,
            expects_disk_writes: false,
            has_services: true,
            // No compiler keeps a program from the real time.
            verifies_determinism: config.verify_determinism,
            cost: RunCost {
                per_event: 50,
                per_node: 50_000,
                per_run: 0,
            },
            ..Workload::OBJECTS
        }
    }

    fn with_servers(self) -> Self {
        Workload {
            has_services: false,
            // Far below the true cost, or `shrink` would end after a few runs.
            cost: RunCost {
                per_event: 10,
                per_node: 50_000,
                per_run: 250_000,
            },
            ..self
        }
    }

    fn with_transactions(self, config: TransactionConfig) -> Self {
        let is_bank = config.workload == TransactionWorkload::Bank;
        Workload {
            model: HistoryModel::from_name(config.workload.name()),
            initial_balance: is_bank.then_some(config.initial_balance),
            has_cas: false,
            // A transfer needs two accounts, and swarm testing may choose the workload `bank` too.
            min_keys: 2,
            ..self
        }
    }

    /// True if an operation is a list of steps on several keys, which commit or abort together.
    #[inline]
    pub(crate) fn has_steps(&self) -> bool {
        matches!(self.model, HistoryModel::Transactions(_))
    }

    /// `value` is that of the invocation or of the completion.
    #[inline]
    pub(crate) fn is_read(&self, f: &Function, value: &Value) -> bool {
        f.is_read() || (self.has_steps() && is_read_only(f, value))
    }

    /// True if the cluster has answered, but has given up the operation.
    #[inline]
    pub(crate) fn is_abort(&self, completion: &Event) -> bool {
        self.has_steps() && is_abort(completion)
    }
}

impl RunCost {
    pub(crate) fn is_slow(self) -> bool {
        self.per_event > 1
    }

    pub(crate) fn estimate(self, nodes: u32, events: u64) -> u64 {
        self.per_run + u64::from(nodes) * self.per_node + events * self.per_event
    }
}
