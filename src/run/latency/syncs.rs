//! Follows the writes of a node, and the outputs that wait for them.
//!
//! A journal runs one sync at a time. A sync covers all writes before its start, so a write during
//! a sync first waits for the end of that sync.

use std::collections::{BTreeMap, VecDeque};

use super::LatencyPart;
use super::steps::{Chain, Step};
use crate::base::{JournalId, SimTime};

/// Represents each write and each output by the step that created it.
#[derive(Default)]
pub(super) struct NodeDisk {
    journals: BTreeMap<JournalId, Journal>,
    /// A busy or paused node handles the end of a sync later.
    unhandled_syncs: VecDeque<DiskSync>,
    pub(super) held_outputs: VecDeque<Step>,
}

#[derive(Default)]
struct Journal {
    unsynced_writes: VecDeque<Step>,
    end_of_last_sync: SimTime,
}

pub(super) struct DiskSync {
    start: SimTime,
    end: SimTime,
    /// Sorted by their numbers.
    pub(super) writes: Vec<Step>,
}

impl NodeDisk {
    pub(super) fn add_write(&mut self, journal: JournalId, writer: Step) {
        let journal = self.journals.entry(journal).or_default();
        journal.unsynced_writes.push_back(writer);
    }

    pub(super) fn forget_writes(&mut self) {
        for journal in self.journals.values_mut() {
            journal.unsynced_writes.clear();
        }
    }

    pub(super) fn end_sync(&mut self, journal: JournalId, writes: u64, now: SimTime) {
        let journal = self.journals.entry(journal).or_default();
        let count = journal.unsynced_writes.len().min(writes as usize);
        let writes: Vec<Step> = journal.unsynced_writes.drain(..count).collect();

        let first_write = writes.first().map_or(now, |writer| writer.time);
        let start = first_write.max(journal.end_of_last_sync);
        journal.end_of_last_sync = now;

        self.unhandled_syncs.push_back(DiskSync {
            start,
            end: now,
            writes,
        });
    }

    pub(super) fn take_unhandled_sync(&mut self) -> Option<DiskSync> {
        self.unhandled_syncs.pop_front()
    }
}

impl DiskSync {
    /// Continues the chain of `step`, which has waited for this sync until `now`.
    pub(super) fn continue_chain(&self, step: &Step, now: SimTime) -> Chain {
        let start = self.start.max(step.time);
        let end = self.end.max(start);
        let part = if self.covers_write_for(step) {
            LatencyPart::Disk
        } else {
            LatencyPart::Queue
        };

        let mut chain = step.continue_chain();
        chain.parts.add(LatencyPart::Queue, start.since(step.time));
        chain.parts.add(part, end.since(start));
        chain.parts.add(LatencyPart::Queue, now.since(end));
        chain
    }

    /// An output also waits for the writes of other operations, such as the response to a read.
    fn covers_write_for(&self, step: &Step) -> bool {
        let own_write = self
            .writes
            .binary_search_by_key(&step.number, |writer| writer.number);
        let has_same_owner = |writer: &Step| writer.chain.owner == step.chain.owner;

        own_write.is_ok() || self.writes.iter().any(has_same_owner)
    }
}
