//! Checks the invariants of EPaxos, and measures its paths.

use std::collections::BTreeSet;

use super::instance::{Decision, Frontier, InstanceId, Phase, is_write};
use super::votes::Votes;
use crate::base::keys::CheckSpec;
use crate::base::{Ballot, HashTable, NodeId, SimTime, hash_fields};
use crate::monitor::{
    CHOSEN_BY_QUORUM, CHOSEN_SURVIVES, CommitPaths, Evidence, MONOTONE_ACCEPTORS, Monitor,
    ONE_PROPOSAL, ObservationId, ObservationSummary, Observations, Subject, Violations,
};
use crate::replication::quorum::majority_size;

const AGREEMENT: CheckSpec = CheckSpec {
    name: "instance-agreement",
    doc: "All nodes commit the same command with the same dependencies in an instance of EPaxos.",
};

const VISIBILITY: CheckSpec = CheckSpec {
    name: "ordered-conflicts",
    doc: "Of two committed commands that conflict, at least one depends on the other.",
};

const EXECUTION_ORDER: CheckSpec = CheckSpec {
    name: "execution-order",
    doc: "All nodes execute a command after the same writes of its key.",
};

pub(super) const CHECKS: &[CheckSpec] = &[
    AGREEMENT,
    VISIBILITY,
    EXECUTION_ORDER,
    ONE_PROPOSAL,
    CHOSEN_BY_QUORUM,
    MONOTONE_ACCEPTORS,
    CHOSEN_SURVIVES,
];

#[derive(Clone, Copy, PartialEq, Hash, Debug)]
pub(super) enum Event {
    Proposed {
        id: InstanceId,
    },
    /// A node reports a vote whenever it sends it, because a crash can drop the first report.
    PreAccepted {
        id: InstanceId,
    },
    Promised {
        id: InstanceId,
        ballot: Ballot,
        phase: Phase,
    },
    Accepted {
        id: InstanceId,
        ballot: Ballot,
        decision: Decision,
    },
    /// Only the coordinator knows the path.
    Committed {
        id: InstanceId,
        path: Option<Path>,
        decision: Decision,
    },
    /// `after` has the earlier writes of the key. `component` counts the commands of the cycle.
    Executed {
        id: InstanceId,
        after: Frontier,
        component: u32,
    },
    InstalledSnapshot {
        executed: Frontier,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Path {
    Fast,
    Slow,
    Recovery,
}

#[derive(Clone)]
pub(super) struct InstanceMonitor {
    /// Indexed by leader and number.
    rows: Vec<Vec<InstanceFacts>>,
    /// The numbers of the committed commands, by key, by `is_write` and by leader.
    commands: HashTable<(u32, bool), Vec<BTreeSet<u32>>>,
    /// The commands that their leader has not executed, with the times of proposal and commit.
    timings: Vec<HashTable<u32, (SimTime, SimTime)>>,
    paths: CommitPaths,
    recoveries: u64,
    no_ops: u64,
    snapshots: u64,
    max_component: u32,
    earlier: Observations<Event>,
    violations: Violations,
}

hash_fields!(InstanceMonitor { rows, commands, violations } without { timings, paths, recoveries, no_ops, snapshots, max_component, earlier });

#[derive(Clone, Hash, Default)]
struct InstanceFacts {
    /// The first commit and the first execution, each with its node.
    commit: Option<(NodeId, Decision)>,
    execution: Option<(NodeId, Frontier)>,
    /// True if the leader has chosen `commit` on the fast path.
    is_fast: bool,
    votes: Votes,
}

impl InstanceMonitor {
    pub(super) fn new(nodes: u32) -> Self {
        InstanceMonitor {
            rows: vec![Vec::new(); nodes as usize],
            commands: HashTable::new(),
            timings: vec![HashTable::new(); nodes as usize],
            paths: CommitPaths::default(),
            recoveries: 0,
            no_ops: 0,
            snapshots: 0,
            max_component: 0,
            earlier: Observations::default(),
            violations: Violations::new(CHECKS),
        }
    }

    fn find_facts(&mut self, id: InstanceId) -> &mut InstanceFacts {
        let row = &mut self.rows[id.leader.index()];
        if row.len() <= id.number as usize {
            row.resize_with(id.number as usize + 1, InstanceFacts::default);
        }
        &mut row[id.number as usize]
    }

    fn find_commit(&self, wanted: InstanceId) -> Option<ObservationId> {
        self.earlier
            .find_first(|_, event| matches!(event, Event::Committed { id, .. } if *id == wanted))
    }

    fn find_acceptance(&self, id: InstanceId, ballot: Ballot) -> Option<ObservationId> {
        self.earlier.find_first(|_, event| {
            matches!(*event, Event::Accepted { id: of, ballot: own, .. } if (of, own) == (id, ballot))
        })
    }

    /// `kind` and `action` describe the step of `node` in `ballot`.
    fn check_promise(
        &mut self,
        at: SimTime,
        node: NodeId,
        (id, ballot): (InstanceId, Ballot),
        (kind, action): (&'static str, &str),
    ) {
        let promised = self.find_facts(id).votes.raise_promise(node, ballot);
        if promised <= ballot {
            return;
        }

        let message = format!(
            "{node} {action} ballot {ballot:?} of instance {id:?} after it promised ballot \
             {promised:?}"
        );
        let promise = self.earlier.find_first(|own, event| match *event {
            Event::Promised { id: of, ballot, .. } | Event::Accepted { id: of, ballot, .. } => {
                (own, of, ballot) == (node, id, promised)
            }
            _ => false,
        });
        let evidence = Evidence::new(kind, message)
            .with_nodes([node])
            .with_clash(promise);

        self.violations
            .record(at, MONOTONE_ACCEPTORS, Err(evidence));
    }

    fn check_proposal(
        &mut self,
        node: NodeId,
        id: InstanceId,
        ballot: Ballot,
        decision: &Decision,
    ) -> Result<(), Evidence> {
        let Err(known) = self
            .find_facts(id)
            .votes
            .add_acceptance(node, ballot, decision)
        else {
            return Ok(());
        };

        let message = format!(
            "{node} accepts {decision:?} in ballot {ballot:?} of instance {id:?}, which already \
             has {known:?}"
        );

        Err(Evidence::new("second-value", message)
            .with_nodes([node])
            .with_clash(self.find_acceptance(id, ballot)))
    }

    /// A value is chosen by a fast commit, or once a majority has accepted it, even if no node knows
    /// that. `node` has just voted or committed in `ballot`.
    fn check_survival(&self, node: NodeId, id: InstanceId, ballot: Ballot) -> Result<(), Evidence> {
        let facts = &self.rows[id.leader.index()][id.number as usize];
        let choice = match &facts.commit {
            Some((_, decision)) if facts.is_fast => Some((Ballot::NONE, decision)),
            _ => facts.votes.find_first_choice(self.rows.len()),
        };

        let Some((chosen_in, chosen)) = choice else {
            return Ok(());
        };
        let Some((later, other)) = facts.votes.find_other_value_after(chosen_in, chosen) else {
            return Ok(());
        };

        let evidence = if ballot == later {
            let message = format!(
                "{node} accepts {other:?} in ballot {later:?} of instance {id:?}, but {chosen:?} \
                 was chosen in ballot {chosen_in:?}"
            );
            let choice = self.find_commit(id).or(self.find_acceptance(id, chosen_in));
            Evidence::new("accepted-after-choice", message).with_clash(choice)
        } else {
            let message = format!(
                "in instance {id:?}, {chosen:?} is chosen in ballot {chosen_in:?}, but {other:?} \
                 was accepted in ballot {later:?}"
            );
            Evidence::new("chosen-after-acceptance", message)
                .with_clash(self.find_acceptance(id, later))
        };
        Err(evidence.with_nodes([node]))
    }

    /// The size of a fast quorum is a choice of the protocol, which `AGREEMENT` judges.
    fn check_quorum(
        &mut self,
        node: NodeId,
        id: InstanceId,
        path: Path,
        decision: &Decision,
    ) -> Result<(), Evidence> {
        let nodes = self.rows.len();
        let votes = &self.find_facts(id).votes;
        let (count, action) = match path {
            Path::Fast => (votes.count_pre_accepts(), "pre-accepted it"),
            Path::Slow | Path::Recovery => (
                votes.count_acceptances(decision),
                "accepted it in one ballot",
            ),
        };
        if count >= majority_size(nodes) {
            return Ok(());
        }

        let message = format!(
            "{node} commits {decision:?} in instance {id:?}, but only {count} of {nodes} nodes \
             {action}"
        );
        let vote = self.earlier.find_first(|_, event| match *event {
            Event::PreAccepted { id: own } => own == id && matches!(path, Path::Fast),
            Event::Accepted { id: own, .. } => own == id && !matches!(path, Path::Fast),
            _ => false,
        });

        let evidence = Evidence::new("missing-acceptance", message);
        Err(evidence.with_nodes([node]).with_clash(vote))
    }

    fn check_agreement(
        &mut self,
        node: NodeId,
        id: InstanceId,
        decision: &Decision,
    ) -> Result<(), Evidence> {
        let (first, known) = *self.find_facts(id).commit.get_or_insert((node, *decision));
        if known == *decision {
            return Ok(());
        }

        let message = format!(
            "{node} commits {decision:?} in instance {id:?}, but {first} has committed {known:?}"
        );

        Err(Evidence::new("two-decisions", message)
            .with_nodes([node, first])
            .with_clash(self.find_commit(id)))
    }

    fn check_visibility(
        &mut self,
        node: NodeId,
        id: InstanceId,
        decision: &Decision,
    ) -> Result<(), Evidence> {
        let Some(operation) = decision.command.map(|command| command.operation) else {
            return Ok(());
        };
        let key = operation.key();

        let kinds: &[bool] = if is_write(operation) {
            &[true, false]
        } else {
            &[true]
        };
        let tables = kinds
            .iter()
            .filter_map(|kind| self.commands.get(&(key, *kind)));

        for (leader, numbers) in tables.flat_map(|rows| (0..).map(NodeId).zip(rows)) {
            for number in numbers.range(decision.deps.get(leader) + 1..) {
                let facts = &self.rows[leader.index()][*number as usize];
                if let Some((first, theirs)) = &facts.commit
                    && !theirs.deps.contains(id)
                {
                    let other = InstanceId::new(leader, *number);
                    let message = format!(
                        "{node} commits instance {id:?}, which conflicts with {other:?} on key \
                         {key}, but neither depends on the other"
                    );

                    return Err(Evidence::new("unordered-conflict", message)
                        .with_nodes([node, *first])
                        .with_clash(self.find_commit(other)));
                }
            }
        }

        let create = || vec![BTreeSet::new(); self.rows.len()];
        let rows = self
            .commands
            .get_or_insert_with((key, is_write(operation)), create);
        rows[id.leader.index()].insert(id.number);
        Ok(())
    }

    fn check_order(
        &mut self,
        node: NodeId,
        id: InstanceId,
        after: &Frontier,
    ) -> Result<(), Evidence> {
        let (first, known) = *self.find_facts(id).execution.get_or_insert((node, *after));
        if known == *after {
            return Ok(());
        }

        let message = format!(
            "{node} executes instance {id:?} after the writes up to {after:?}, but {first} after \
             those up to {known:?}"
        );
        let is_execution =
            |_, event: &Event| matches!(event, Event::Executed { id: own, .. } if *own == id);

        Err(Evidence::new("two-orders", message)
            .with_nodes([node, first])
            .with_clash(self.earlier.find_first(is_execution)))
    }

    fn measure_latency(&mut self, at: SimTime, node: NodeId, event: &Event) {
        let timings = &mut self.timings[node.index()];

        match *event {
            Event::Proposed { id } => {
                timings.insert(id.number, (at, at));
            }
            Event::Committed { id, .. } if id.leader == node => {
                if let Some((_, committed)) = timings.get_mut(&id.number) {
                    *committed = at;
                }
            }
            Event::Executed { id, .. } if id.leader == node => {
                if let Some((proposed, committed)) = timings.remove(&id.number) {
                    self.paths
                        .add_latencies(committed.since(proposed), at.since(proposed));
                }
            }
            _ => {}
        }
    }
}

impl Monitor<Event> for InstanceMonitor {
    fn observe(&mut self, at: SimTime, node: NodeId, event: &Event) {
        self.earlier.record(node, event);
        self.measure_latency(at, node, event);

        match *event {
            Event::PreAccepted { id } => {
                self.check_promise(
                    at,
                    node,
                    (id, Ballot::NONE),
                    ("lower-acceptance", "pre-accepts in"),
                );
                self.find_facts(id).votes.add_pre_accept(node);
            }
            Event::Promised { id, ballot, .. } => {
                self.check_promise(at, node, (id, ballot), ("lower-promise", "promises"));
            }
            Event::Accepted {
                id,
                ballot,
                ref decision,
            } => {
                self.check_promise(at, node, (id, ballot), ("lower-acceptance", "accepts in"));

                let proposal = self.check_proposal(node, id, ballot, decision);
                self.violations.record(at, ONE_PROPOSAL, proposal);

                let survival = self.check_survival(node, id, ballot);
                self.violations.record(at, CHOSEN_SURVIVES, survival);
            }
            Event::Committed {
                id,
                path,
                ref decision,
            } => {
                // A recovery takes the promise of the leader for the end of the fast path.
                if path == Some(Path::Fast) {
                    self.check_promise(
                        at,
                        node,
                        (id, Ballot::NONE),
                        ("lower-commit", "takes the fast path in"),
                    );
                }

                if let Some(path) = path {
                    let quorum = self.check_quorum(node, id, path, decision);
                    self.violations.record(at, CHOSEN_BY_QUORUM, quorum);
                }

                if self.find_facts(id).commit.is_none() {
                    self.recoveries += u64::from(path == Some(Path::Recovery));
                    match decision.command {
                        Some(_) => self.paths.add_commit(path == Some(Path::Fast)),
                        None => self.no_ops += 1,
                    }

                    let visibility = self.check_visibility(node, id, decision);
                    self.violations.record(at, VISIBILITY, visibility);
                }

                let agreement = self.check_agreement(node, id, decision);
                self.violations.record(at, AGREEMENT, agreement);

                if path == Some(Path::Fast) {
                    self.find_facts(id).is_fast = true;

                    let survival = self.check_survival(node, id, Ballot::NONE);
                    self.violations.record(at, CHOSEN_SURVIVES, survival);
                }
            }
            Event::Executed {
                id,
                ref after,
                component,
            } => {
                self.max_component = self.max_component.max(component);

                let order = self.check_order(node, id, after);
                self.violations.record(at, EXECUTION_ORDER, order);
            }
            Event::InstalledSnapshot { .. } => self.snapshots += 1,
            Event::Proposed { .. } => {}
        }
    }

    fn on_crash(&mut self, _: SimTime, node: NodeId) {
        self.timings[node.index()].clear();
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    fn has_fatal_violation(&self) -> bool {
        let is_fatal = |check: &CheckSpec| {
            check.name != CHOSEN_SURVIVES.name && self.violation(check.name).is_some()
        };
        self.is_violated() && CHECKS.iter().any(is_fatal)
    }

    fn summarize(&self, event: &Event) -> ObservationSummary {
        let summary = ObservationSummary::new(event);

        match event {
            Event::Proposed { id }
            | Event::PreAccepted { id }
            | Event::Promised { id, .. }
            | Event::Accepted { id, .. }
            | Event::Committed { id, .. }
            | Event::Executed { id, .. } => summary.with_subject(Subject::new("instance", id)),
            Event::InstalledSnapshot { .. } => summary,
        }
    }

    fn has_state_events(&self) -> bool {
        false
    }

    fn protocol_counters(&self) -> Vec<(&'static str, u64)> {
        let mut counters = self.paths.list_counters();
        counters.extend([
            ("instances_recovered", self.recoveries),
            ("no_ops", self.no_ops),
            ("snapshots_fetched", self.snapshots),
            ("max_component", self.max_component.into()),
        ]);
        counters
    }

    fn count_disruptions(&self) -> Vec<(&'static str, u64)> {
        vec![
            ("recovered instances", self.recoveries),
            ("installed snapshots", self.snapshots),
        ]
    }

    fn needs_leader_tracking(&self) -> bool {
        false
    }
}
