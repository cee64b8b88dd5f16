//! Instances, their commands and their dependencies.

use std::fmt;
use std::hash::{Hash, Hasher};

use crate::base::{Ballot, Fingerprint, NodeId};
use crate::workload::{ClientRequest, Operation};

/// A set of dependencies has a number for each node, and needs no allocation.
pub(super) const MAX_NODES: usize = 13;

/// A node numbers the instances of its row from 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct InstanceId {
    pub(super) number: u32,
    pub(super) leader: NodeId,
}

impl InstanceId {
    pub(super) fn new(leader: NodeId, number: u32) -> Self {
        InstanceId { number, leader }
    }
}

impl fmt::Debug for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.leader, self.number)
    }
}

/// A set that has, with each instance, all earlier ones of its row (SOSP 2013, §4.5).
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Frontier([u32; MAX_NODES]);

impl Frontier {
    /// Returns the highest number in the row of `leader`, or 0.
    pub(super) fn get(&self, leader: NodeId) -> u32 {
        self.0[leader.index()]
    }

    pub(super) fn set(&mut self, leader: NodeId, number: u32) {
        self.0[leader.index()] = number;
    }

    pub(super) fn contains(&self, id: InstanceId) -> bool {
        id.number <= self.get(id.leader)
    }

    pub(super) fn covers(&self, other: &Frontier) -> bool {
        // Without an early exit, the compiler compares several rows at once.
        let rows = self.0.iter().zip(&other.0);
        rows.fold(true, |covers, (own, theirs)| covers & (own >= theirs))
    }

    pub(super) fn insert(&mut self, id: InstanceId) {
        self.set(id.leader, self.get(id.leader).max(id.number));
    }

    pub(super) fn union(&self, other: &Frontier) -> Frontier {
        Frontier(std::array::from_fn(|row| self.0[row].max(other.0[row])))
    }

    /// Lists the last instance of each row that has one.
    pub(super) fn iter(&self) -> impl Iterator<Item = InstanceId> {
        let rows = (0..).zip(&self.0).filter(|(_, number)| **number > 0);
        rows.map(|(row, number)| InstanceId::new(NodeId(row), *number))
    }

    /// A bitmap of the rows, and their numbers.
    pub(super) fn size(&self) -> u32 {
        2 + 4 * self.0.iter().filter(|number| **number > 0).count() as u32
    }
}

impl Hash for Frontier {
    /// The hash of the array would depend on the byte order.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        if Fingerprint::is::<H>() {
            self.iter().count().hash(hasher);
        }

        for id in self.iter() {
            hasher.write_u64(u64::from(id.leader.0) << 32 | u64::from(id.number));
        }
    }
}

impl fmt::Debug for Frontier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

pub(super) type Command = ClientRequest;

pub(super) fn is_write(operation: Operation) -> bool {
    !matches!(operation, Operation::Read { .. })
}

pub(super) fn are_in_conflict(a: Operation, b: Operation) -> bool {
    a.key() == b.key() && (is_write(a) || is_write(b))
}

/// The latest instances that use one key.
#[derive(Clone, Copy, Default, Hash, Debug)]
pub(super) struct KeyUses {
    pub(super) all: Frontier,
    pub(super) writes: Frontier,
}

impl KeyUses {
    pub(super) fn insert(&mut self, id: InstanceId, operation: Operation) {
        self.all.insert(id);
        if is_write(operation) {
            self.writes.insert(id);
        }
    }

    pub(super) fn find_conflicts(&self, operation: Operation) -> &Frontier {
        if is_write(operation) {
            &self.all
        } else {
            &self.writes
        }
    }
}

/// What the nodes agree on for an instance. The default is a no-op.
///
/// In its own row, a command depends on the previous command with its key, even if both
/// only read. So the last dependency in a row leads to all earlier ones.
#[derive(Clone, Copy, PartialEq, Eq, Default, Hash)]
pub(super) struct Decision {
    pub(super) command: Option<Command>,
    pub(super) deps: Frontier,
}

impl fmt::Debug for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.command {
            Some(command) => write!(f, "{:?} after {:?}", command.operation, self.deps),
            None => f.write_str("a no-op"),
        }
    }
}

/// What the leader has sent in `PreAccept`. A decision for the command has at least these `deps`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Proposal {
    pub(super) command: Command,
    pub(super) deps: Frontier,
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.with_deps(self.deps).fmt(f)
    }
}

impl Proposal {
    pub(super) fn with_deps(&self, deps: Frontier) -> Decision {
        let command = Some(self.command);
        Decision { command, deps }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Hash, Debug)]
pub(super) enum Phase {
    #[default]
    Initial,
    PreAccepted {
        is_fast_vote: bool,
    },
    Accepted(Ballot),
    Committed,
}

/// The durable state of an instance on one node.
#[derive(Clone, Copy, PartialEq, Eq, Default, Hash, Debug)]
pub(super) struct Instance {
    /// Until a recovery, the leader uses [`Ballot::NONE`].
    pub(super) promised: Ballot,
    pub(super) phase: Phase,
    /// The value of the latest phase. It means nothing in [`Phase::Initial`].
    pub(super) decision: Decision,
    /// Comes from `PreAccept` or `Validate`, and is dropped at the commit.
    pub(super) proposal: Option<Proposal>,
}

impl Instance {
    pub(super) fn is_committed(&self) -> bool {
        self.phase == Phase::Committed
    }

    /// The instance commits either this operation or a no-op.
    pub(super) fn operation(&self) -> Option<Operation> {
        let proposed = self.proposal.as_ref().map(|proposal| &proposal.command);
        Some(self.decision.command.as_ref().or(proposed)?.operation)
    }
}
