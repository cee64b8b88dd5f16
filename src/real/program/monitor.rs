//! Keeps the stderr of each node, and reports a program that fails or shares its term.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use super::client::ClientPool;
use super::stderr_tail::{StderrTail, count_fitting_lines};
use crate::base::keys::CheckSpec;
use crate::base::long_text::escape_terminal_controls;
use crate::base::{NodeId, SimTime};
use crate::guest::{FileDamage, GuestFailure, HostNames, NodeLog, mask_values, shorten_output};
use crate::monitor::{
    ASSERTIONS, Evidence, Monitor, ObservationMeaning, ObservationSummary, Observations,
    PROGRAM_CHECK, Violations,
};
use crate::workload::AssertionAccount;

pub(in crate::real) const PROGRAM: CheckSpec = CheckSpec {
    name: PROGRAM_CHECK,
    doc: "No program exits, floods, prints something other than messages, or fails to answer \
          `init`.",
};
pub(super) const SINGLE_LEADER: CheckSpec = CheckSpec {
    name: "single-leader",
    doc: "No two programs report that they lead in the same term.",
};

#[derive(Clone)]
pub(in crate::real) enum Observation {
    Stderr(String),
    /// A line of a server that sounds like a failure, but that a healthy start has printed too.
    Notice(String),
    /// A process of a server has ended, and the run goes on. The flag is true if it has succeeded.
    Exit(String, bool),
    /// A line in the log of a host that tells what atropos or an operator's command does.
    Remark(String),
    /// The line `observe` of the lock-step protocol.
    State(String),
    /// What the simulator reports about a node, such as a stall or a step of a connection.
    Reported(String),
    /// What a fault has done to the files of a host. The log has it too.
    Damage(FileDamage),
    /// A line for the log about an assertion, which [`ProgramRecords`] already has.
    Assertion(String),
    Leads(Option<u64>),
    Failed(Failure),
}

/// Each text follows the name of the node.
#[derive(Clone)]
pub(in crate::real) enum Failure {
    Guest(GuestFailure),
    /// With the name of one process of a host.
    Server {
        name: String,
        cause: GuestFailure,
    },
    /// A native node has exited in its first start, before it has read any input.
    Start(String),
    Setup(String),
    /// The command `check` of a crash test has rejected a state.
    Check(String),
    /// Too many messages, although each turn ends.
    Storm(String),
    Output {
        line: String,
        why: String,
    },
}

impl fmt::Debug for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let show = |text: &str| escape_terminal_controls(&mask_values(text));

        match self {
            Observation::Exit(text, _) => write!(f, "atropos: {}", show(text)),
            Observation::Stderr(text)
            | Observation::Notice(text)
            | Observation::Remark(text)
            | Observation::State(text)
            | Observation::Reported(text)
            | Observation::Damage(FileDamage { text, .. })
            | Observation::Assertion(text) => f.write_str(&show(text)),
            Observation::Leads(Some(term)) => write!(f, "leads in term {term}"),
            Observation::Leads(None) => f.write_str("no longer leads"),
            Observation::Failed(failure) => f.write_str(&show(&failure.to_string())),
        }
    }
}

impl Failure {
    fn kind(&self) -> &'static str {
        match self {
            Failure::Guest(cause) | Failure::Server { cause, .. } => match cause {
                GuestFailure::CannotStart(_)
                | GuestFailure::Refused(_)
                | GuestFailure::TimedOut(_)
                | GuestFailure::Exhausted(_) => "refused",
                GuestFailure::Ended(_) | GuestFailure::EndedUnread(_) => "exit",
                GuestFailure::Flood => "flood",
                GuestFailure::UnknownLine(_) => "bad-output",
            },
            Failure::Storm(_) => "flood",
            Failure::Output { .. } => "bad-output",
            Failure::Start(_) => "start",
            Failure::Setup(_) => "setup",
            Failure::Check(_) => "check",
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Guest(failure) => write!(f, "{failure}"),
            Failure::Server { name, cause } => write!(f, "runs `{name}`, which {cause}"),
            Failure::Start(text)
            | Failure::Setup(text)
            | Failure::Check(text)
            | Failure::Storm(text) => f.write_str(text),
            Failure::Output { line, why } => {
                write!(f, "printed `{}`: {why}", shorten_output(line))
            }
        }
    }
}

/// What the monitor leaves for the report of the run.
#[derive(Default)]
pub(in crate::real) struct ProgramRecords {
    /// One for each node.
    pub(in crate::real) logs: Vec<NodeLog>,
    pub(in crate::real) hosts: HostNames,
    /// One for each client that is a program.
    pub(in crate::real) client_logs: Vec<NodeLog>,
    /// The reason why a program cannot be simulated.
    pub(in crate::real) refusal: Option<String>,
    /// True if a client program has caused `refusal`, and no limit of its runner.
    pub(in crate::real) has_failed_client: bool,
    /// Says which program has reached a limit of the real machine.
    pub(in crate::real) reached_limit: Option<String>,
    pub(in crate::real) assertions: AssertionAccount,
    /// True once a phase before the run of real servers has reached its goal.
    pub(in crate::real) is_phase_complete: bool,
    /// See [`Monitor::own_workload`].
    pub(in crate::real) own_workload: Option<(&'static str, u64)>,
    /// For each host, the last failure of a process after which the run went on, with its output.
    pub(in crate::real) last_exits: BTreeMap<NodeId, String>,
    /// For each host, what faults have last done to its files.
    pub(in crate::real) damages: BTreeMap<NodeId, String>,
}

impl ProgramRecords {
    pub(in crate::real) fn new(nodes: u32, clients: u32) -> Self {
        ProgramRecords {
            logs: vec![NodeLog::default(); nodes as usize],
            client_logs: vec![NodeLog::default(); clients as usize],
            ..ProgramRecords::default()
        }
    }

    /// True if the run cannot go on.
    pub(in crate::real) fn is_cut(&self) -> bool {
        self.refusal.is_some() || self.reached_limit.is_some()
    }
}

pub(in crate::real) struct ProgramMonitor {
    clients: Rc<RefCell<ClientPool>>,
    records: Rc<RefCell<ProgramRecords>>,
    /// A log has a limited size, so its end is kept separately.
    tails: Vec<StderrTail>,
    /// For each node, the time at which faults have last damaged its files, and how.
    damages: Vec<(SimTime, Vec<FileDamage>)>,
    leaders: BTreeMap<u64, NodeId>,
    earlier: Observations<Observation>,
    violations: Violations,
}

impl ProgramMonitor {
    pub(in crate::real) fn new(
        clients: Rc<RefCell<ClientPool>>,
        records: Rc<RefCell<ProgramRecords>>,
    ) -> Self {
        let nodes = records.borrow().logs.len();
        ProgramMonitor {
            clients,
            records,
            tails: vec![StderrTail::default(); nodes],
            damages: vec![Default::default(); nodes],
            leaders: BTreeMap::new(),
            earlier: Observations::default(),
            violations: Violations::new(&[PROGRAM]),
        }
    }

    /// The nodes have no use for their stdout, so it goes to their logs.
    #[cfg_attr(not(feature = "servers"), expect(dead_code))]
    pub(in crate::real) fn with_stdout_in_logs(mut self) -> Self {
        self.tails.fill(StderrTail::with_stdout());
        self
    }

    fn keep_line(&mut self, at: SimTime, node: NodeId, text: &str) {
        self.records.borrow_mut().logs[node.index()].push(at, text);
        self.tails[node.index()].push(at, text);
    }

    fn keep_remark(&mut self, at: SimTime, node: NodeId, text: &str) {
        self.records.borrow_mut().logs[node.index()].push(at, text);
        self.tails[node.index()].push_remark(at, text);
    }

    fn check_leader(&mut self, node: NodeId, term: u64) -> Result<(), Evidence> {
        let first = *self.leaders.entry(term).or_insert(node);
        if first == node {
            return Ok(());
        }

        let is_claim =
            |_, event: &_| matches!(event, Observation::Leads(Some(own)) if *own == term);
        let message = format!("{first} and {node} both lead in term {term}");
        Err(Evidence::new("two-leaders", message)
            .with_nodes([first, node])
            .with_clash(self.earlier.find_first(is_claim)))
    }

    fn describe_failure(&self, node: NodeId, failure: &Failure) -> String {
        let heading = format!("{} {failure}", self.records.borrow().hosts.label(node));
        self.tails[node.index()].quote_around(&heading, &self.describe_damage(node))
    }

    /// Returns lines that follow one about `node`, or nothing.
    fn describe_damage(&self, node: NodeId) -> String {
        const MAX_ROWS: usize = 6;

        let hosts = self.records.borrow().hosts.clone();
        let tail = &self.tails[node.index()];
        let (at, damages) = &self.damages[node.index()];
        let mut damages = Vec::from_iter(damages);
        damages.dedup_by_key(|damage| &damage.text);
        damages.sort_by_cached_key(|damage| Reverse(tail.find_mention(damage)));

        let shown = count_fitting_lines(damages.iter().map(|damage| &damage.text), MAX_ROWS);

        let mut text = String::new();
        if !damages.is_empty() {
            text += &format!("\nthe damage to its files, as of its start at {at}:");
        }
        for damage in damages.iter().take(shown) {
            text += &format!("\n| {}", damage.text);
        }
        if damages.len() > shown {
            text += &format!(
                "\n| and {} more: see {}.log",
                damages.len() - shown,
                hosts.name_files(node)
            );
        }

        text
    }

    /// The kind of a violation is the message of its assertion, so `shrink` keeps that one.
    fn check_assertions(&mut self) {
        let assertions = &self.records.borrow().assertions;
        if assertions.has_assertions {
            self.violations.add_check(ASSERTIONS);
        }

        if let Some(failure) = assertions.failures.first() {
            let evidence = Evidence::new(failure.message, failure.describe());
            let evidence = evidence.with_nodes(failure.host.as_node());
            (self.violations).record(failure.at, ASSERTIONS, Err(evidence));
        }
    }

    fn keep_damage(&mut self, at: SimTime, node: NodeId, damage: &FileDamage) {
        let line = format!("atropos: {}", damage.text);
        self.records.borrow_mut().logs[node.index()].push(at, &line);

        let (time, damages) = &mut self.damages[node.index()];
        if std::mem::replace(time, at) != at {
            damages.clear();
        }
        damages.push(damage.clone());
    }
}

impl Monitor<Observation> for ProgramMonitor {
    fn observe(&mut self, at: SimTime, node: NodeId, event: &Observation) {
        match event {
            Observation::Stderr(text) => self.keep_line(at, node, text),
            Observation::Notice(text) => {
                self.records.borrow_mut().logs[node.index()].push(at, text);
                self.tails[node.index()].push_notice(at, text);
            }
            Observation::Exit(text, has_succeeded) => {
                if !has_succeeded {
                    let quote = self.tails[node.index()].quote_after(text);
                    self.records.borrow_mut().last_exits.insert(node, quote);
                }
                self.keep_line(at, node, &format!("atropos: {text}"));
            }
            Observation::Remark(text) | Observation::Assertion(text) => {
                self.keep_remark(at, node, text);
            }
            Observation::Damage(damage) => self.keep_damage(at, node, damage),
            Observation::State(_) | Observation::Reported(_) | Observation::Leads(None) => {}
            Observation::Leads(Some(term)) => {
                self.earlier.record(node, event);
                self.violations.add_check(SINGLE_LEADER);

                let result = self.check_leader(node, *term);
                self.violations.record(at, SINGLE_LEADER, result);
            }
            Observation::Failed(
                failure @ (Failure::Guest(cause) | Failure::Server { cause, .. }),
            ) if cause.is_usage_error() => {
                let text = format!("at {at}, {}", self.describe_failure(node, failure));
                self.records.borrow_mut().refusal.get_or_insert(text);
            }
            Observation::Failed(
                failure @ Failure::Server {
                    cause: GuestFailure::Exhausted(_),
                    ..
                },
            ) => {
                let name = self.records.borrow().hosts.label(node);
                let text = escape_terminal_controls(&format!("at {at}, {name} {failure}"));
                self.records.borrow_mut().reached_limit.get_or_insert(text);
            }
            Observation::Failed(failure) => {
                let message = self.describe_failure(node, failure);
                let complaint = self.tails[node.index()].create_complaint();

                let evidence = Evidence::new(failure.kind(), message)
                    .with_nodes([node])
                    .with_complaint(complaint);
                self.violations.record(at, PROGRAM, Err(evidence));
            }
        }
    }

    /// A failed assertion must not end the run, because it would hide all later failures.
    fn on_end(&mut self, _: SimTime) {
        self.check_assertions();

        for node in (0..self.tails.len() as u32).map(NodeId) {
            let damage = escape_terminal_controls(&self.describe_damage(node));
            if !damage.is_empty() {
                self.records.borrow_mut().damages.insert(node, damage);
            }
        }
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    /// The other checks depend on the workload, and on what the program reports.
    fn omits_checks(&self) -> bool {
        true
    }

    fn is_stderr(&self, event: &Observation) -> bool {
        use Observation::{Exit, Notice, Remark, Stderr};
        matches!(event, Stderr(_) | Notice(_) | Exit(..) | Remark(_))
    }

    fn summarize(&self, event: &Observation) -> ObservationSummary {
        let mut summary = ObservationSummary::new(event);
        summary.meaning = match event {
            Observation::Stderr(_) | Observation::Notice(_) | Observation::Exit(..) => {
                ObservationMeaning::Log
            }
            Observation::Remark(_) | Observation::Reported(_) | Observation::Assertion(_) => {
                ObservationMeaning::Remark
            }
            Observation::Damage(damage) => ObservationMeaning::Damage(Box::new(damage.clone())),
            _ => ObservationMeaning::Other,
        };
        summary
    }

    fn own_workload(&self) -> Option<(&'static str, u64)> {
        self.records.borrow().own_workload
    }

    fn is_workload_complete(&self) -> bool {
        let records = self.records.borrow();
        self.clients.borrow().is_complete() || records.is_cut() || records.is_phase_complete
    }
}
