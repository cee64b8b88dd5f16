//! Passes the committed history and the observations of the workers to their checks.

use super::WorkerEvent;
use super::lock_checks::{EXCLUSIVE_ACCESS, LOCK_ORPHANS, LockChecks, MUTUAL_EXCLUSION};
use super::session_checks::{SESSION_READS, SessionChecks, WATCHES};
use super::versions::Versions;
use crate::base::NodeId;
use crate::base::keys::CheckSpec;
use crate::monitor::{Evidence, ObservationId, Observations};
use crate::protocols::zookeeper::history::CommittedHistory;
use crate::protocols::zookeeper::{Config, Event, Response};

#[derive(Clone, Debug)]
pub(crate) struct WorkerMonitor {
    config: Config,
    versions: Versions,
    /// Number of committed transactions that `versions` and `lock` have seen.
    known_transactions: usize,
    sessions: Vec<SessionChecks>,
    lock: LockChecks,
    successful_calls: u64,
    watch_events: u64,
    refused_accesses: u64,
    /// Counts the observations after a gap in the committed history.
    not_judged: u64,
}

pub(super) type Checked = Result<(), (CheckSpec, Evidence)>;

/// The node of the current observation, and the observations before it.
#[derive(Clone, Copy)]
pub(super) struct Observed<'a> {
    pub(super) node: NodeId,
    pub(super) earlier: &'a Observations<Event>,
}

impl WorkerMonitor {
    pub(crate) const CHECKS: &'static [CheckSpec] = &[
        SESSION_READS,
        WATCHES,
        MUTUAL_EXCLUSION,
        EXCLUSIVE_ACCESS,
        LOCK_ORPHANS,
    ];

    /// Lists the checks that apply to the workers of `config`.
    pub(crate) fn list_checks(config: &Config) -> &'static [CheckSpec] {
        match config.workers {
            0 => &[],
            _ if config.has_lock() => Self::CHECKS,
            _ => &[SESSION_READS, WATCHES],
        }
    }

    pub(crate) fn new(config: &Config) -> Self {
        WorkerMonitor {
            config: *config,
            versions: Versions::new(),
            known_transactions: 0,
            sessions: vec![SessionChecks::default(); config.workers as usize],
            lock: LockChecks::default(),
            successful_calls: 0,
            watch_events: 0,
            refused_accesses: 0,
            not_judged: 0,
        }
    }

    /// `history` must already include `event`.
    pub(crate) fn observe(
        &mut self,
        node: NodeId,
        event: &Event,
        history: &CommittedHistory,
        earlier: &Observations<Event>,
    ) -> Checked {
        let observed = Observed { node, earlier };
        let transactions = history.transactions();

        while let Some(Some(transaction)) = transactions.get(self.known_transactions) {
            self.known_transactions += 1;
            let changes = self.versions.apply(transaction);
            self.lock.on_committed(transaction, &changes, observed)?;
        }

        let has_gap = self.known_transactions < transactions.len();
        match event {
            Event::Worker(_) if has_gap => self.not_judged += 1,
            Event::Worker(event) => return self.on_worker_event(event, observed),
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn on_crash(&mut self, node: NodeId) {
        self.lock.on_stopped(node);
    }

    pub(crate) fn list_counters(&self) -> [(&'static str, u64); 6] {
        [
            ("worker_calls_ok", self.successful_calls),
            ("watch_events", self.watch_events),
            ("locks_acquired", self.lock.acquisitions),
            ("overlapping_holders", self.lock.overlaps),
            ("accesses_fenced", self.refused_accesses),
            ("worker_events_not_judged", self.not_judged),
        ]
    }

    /// Without these successes, the checks of the recipe have had nothing to judge.
    pub(crate) fn count_successes(&self) -> (&'static str, u64) {
        if self.config.has_lock() {
            ("acquisitions of the lock", self.lock.acquisitions)
        } else {
            ("successful calls of workers", self.successful_calls)
        }
    }

    fn on_worker_event(&mut self, event: &WorkerEvent, observed: Observed<'_>) -> Checked {
        match event {
            WorkerEvent::Received { call, response } => {
                match response {
                    Response::Reply { result: Ok(_), .. } => self.successful_calls += 1,
                    Response::WatchFired(_) => self.watch_events += 1,
                    _ => {}
                }

                let worker = observed.node.0 - self.config.servers();
                let session = &mut self.sessions[worker as usize];
                session.on_response(call.as_ref(), response, &self.versions, observed)?;
            }
            WorkerEvent::Holds(znode) => self.lock.on_holds(znode, observed)?,
            WorkerEvent::Stopped => self.lock.on_stopped(observed.node),
            WorkerEvent::Follows(znode) => self.lock.on_follows(znode, observed)?,
            WorkerEvent::Accepted(access) => self.lock.on_accepted(access, observed)?,
            WorkerEvent::Refused(_) => self.refused_accesses += 1,
        }
        Ok(())
    }
}

impl Observed<'_> {
    /// Finds the latest earlier observation of the same worker that `selects` accepts.
    pub(super) fn find_own(self, selects: impl Fn(&WorkerEvent) -> bool) -> Option<ObservationId> {
        self.earlier.find_last(|node, event| {
            node == self.node && matches!(event, Event::Worker(own) if selects(own))
        })
    }

    pub(super) fn fail(
        self,
        check: CheckSpec,
        kind: &'static str,
        message: String,
        clash: Option<ObservationId>,
    ) -> Checked {
        let evidence = Evidence::new(kind, message).with_nodes([self.node]);
        Err((check, evidence.with_clash(clash)))
    }
}
