//! The rows of instances that a node has in memory.

use std::collections::VecDeque;
use std::rc::Rc;

use super::instance::{Frontier, Instance, InstanceId};
use crate::base::NodeId;

/// Invariant: `committed` covers `executed`, which covers `truncated`.
#[derive(Clone, Hash)]
pub(super) struct Log {
    /// Each row starts after `truncated`, and ends with the last instance that the node knows of.
    rows: Vec<VecDeque<Entry>>,
    pub(super) truncated: Frontier,
    /// Later instances can be executed too, because commands of different keys commute.
    pub(super) executed: Frontier,
    pub(super) committed: Frontier,
    /// The instance of each new entry.
    initial: Rc<Instance>,
}

#[derive(Clone, Hash)]
pub(super) struct Entry {
    /// Shared with its record on the disk, so that a restart copies no instance.
    pub(super) instance: Rc<Instance>,
    pub(super) is_executed: bool,
    /// The ticks without a commit since the latest new ballot.
    pub(super) age: u32,
    /// Committed instances whose execution waits for the commit or the execution of this one.
    pub(super) waiters: Vec<InstanceId>,
}

impl Entry {
    pub(super) fn edit_instance(&mut self) -> &mut Instance {
        Rc::make_mut(&mut self.instance)
    }
}

impl Log {
    pub(super) fn new(nodes: u32) -> Self {
        Log {
            rows: (0..nodes).map(|_| VecDeque::new()).collect(),
            truncated: Frontier::default(),
            executed: Frontier::default(),
            committed: Frontier::default(),
            initial: Rc::default(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.rows.iter().map(VecDeque::len).sum()
    }

    pub(super) fn last_number(&self, leader: NodeId) -> u32 {
        self.truncated.get(leader) + self.rows[leader.index()].len() as u32
    }

    pub(super) fn get(&self, id: InstanceId) -> Option<&Entry> {
        let position = id.number.checked_sub(self.truncated.get(id.leader) + 1)?;
        self.rows[id.leader.index()].get(position as usize)
    }

    /// Extends the row if necessary.
    #[inline]
    pub(super) fn entry(&mut self, id: InstanceId) -> &mut Entry {
        assert!(!self.truncated.contains(id), "{id:?} is truncated");

        let position = (id.number - self.truncated.get(id.leader) - 1) as usize;
        let row = &mut self.rows[id.leader.index()];
        while row.len() <= position {
            row.push_back(Entry {
                instance: Rc::clone(&self.initial),
                is_executed: false,
                age: 0,
                waiters: Vec::new(),
            });
        }
        &mut row[position]
    }

    pub(super) fn is_committed(&self, id: InstanceId) -> bool {
        self.committed.contains(id) || self.get(id).is_some_and(|one| one.instance.is_committed())
    }

    pub(super) fn is_executed(&self, id: InstanceId) -> bool {
        self.executed.contains(id) || self.get(id).is_some_and(|entry| entry.is_executed)
    }

    /// Lists the entries of a row that `start` does not contain.
    pub(super) fn list_row_after(
        &self,
        leader: NodeId,
        start: Frontier,
    ) -> impl Iterator<Item = (InstanceId, &Entry)> {
        let first = start.get(leader).max(self.truncated.get(leader)) + 1;
        let ids = (first..).map(move |number| InstanceId::new(leader, number));
        ids.map_while(|id| Some((id, self.get(id)?)))
    }

    pub(super) fn list_after(&self, start: Frontier) -> impl Iterator<Item = (InstanceId, &Entry)> {
        let leaders = (0..self.rows.len() as u32).map(NodeId);
        leaders.flat_map(move |leader| self.list_row_after(leader, start))
    }

    pub(super) fn advance_frontiers(&mut self, leader: NodeId) {
        let next = |frontier: &Frontier| InstanceId::new(leader, frontier.get(leader) + 1);

        while self.is_committed(next(&self.committed)) {
            self.committed.insert(next(&self.committed));
        }
        while self.is_executed(next(&self.executed)) {
            self.executed.insert(next(&self.executed));
        }
    }

    /// The store must have the effects of all instances in `end`.
    pub(super) fn truncate(&mut self, end: &Frontier) {
        for last in end.iter() {
            let row = &mut self.rows[last.leader.index()];
            let count = last.number.saturating_sub(self.truncated.get(last.leader));
            row.drain(..row.len().min(count as usize));

            self.truncated.insert(last);
            self.executed.insert(last);
            self.committed.insert(last);
            self.advance_frontiers(last.leader);
        }
    }
}
