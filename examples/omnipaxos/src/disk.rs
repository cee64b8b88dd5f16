//! The storage of the library.
//!
//! The library reads and writes an image in memory. Each atomic write is also a record for the
//! simulated disk. After a crash, the durable records restore the image.

use std::cell::RefCell;
use std::hash::{Hash, Hasher};
use std::rc::Rc;

use atropos::prelude::Payload;
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{StopSign, Storage, StorageOp, StorageResult};

use crate::entry::{Entry, History};

/// The operations of one atomic write.
#[derive(Clone, Debug)]
pub struct Record<const SNAPSHOTS: bool>(Rc<Vec<StorageOp<Entry<SNAPSHOTS>>>>);

impl<const SNAPSHOTS: bool> Hash for Record<SNAPSHOTS> {
    /// The types of the library do not implement `Hash`.
    fn hash<H: Hasher>(&self, state: &mut H) {
        format!("{:?}", self.0).hash(state);
    }
}

impl<const SNAPSHOTS: bool> Payload for Record<SNAPSHOTS> {}

/// The library owns its storage and does not return it, so the node keeps a second reference.
#[derive(Clone)]
pub struct SharedDisk<const SNAPSHOTS: bool>(Rc<RefCell<Image<SNAPSHOTS>>>);

#[derive(Default)]
struct Image<const SNAPSHOTS: bool> {
    promise: Option<Ballot>,
    accepted_round: Option<Ballot>,
    decided: usize,
    /// The log starts with the entry at index `trimmed`. The snapshot contains all earlier entries.
    log: Vec<Entry<SNAPSHOTS>>,
    trimmed: usize,
    compacted: usize,
    snapshot: Option<History<SNAPSHOTS>>,
    stop_sign: Option<StopSign>,
    unsynced: Vec<Record<SNAPSHOTS>>,
    /// The first index that changed since the last report to the monitors.
    changed_from: Option<usize>,
}

impl<const SNAPSHOTS: bool> Image<SNAPSHOTS> {
    fn apply(&mut self, operation: &StorageOp<Entry<SNAPSHOTS>>) {
        match operation {
            StorageOp::AppendEntry(entry) => self.replace_from(self.end(), &[*entry]),
            StorageOp::AppendEntries(entries) => self.replace_from(self.end(), entries),
            StorageOp::AppendOnPrefix(from, entries) => self.replace_from(*from, entries),
            StorageOp::SetPromise(ballot) => self.promise = Some(*ballot),
            StorageOp::SetDecidedIndex(index) => self.decided = *index,
            StorageOp::SetAcceptedRound(ballot) => self.accepted_round = Some(*ballot),
            StorageOp::SetCompactedIdx(index) => self.compacted = *index,
            StorageOp::Trim(index) => {
                let removed = (*index - self.trimmed).min(self.log.len());
                self.log.drain(..removed);
                self.trimmed = *index;
            }
            StorageOp::SetStopsign(stop_sign) => self.stop_sign = stop_sign.clone(),
            StorageOp::SetSnapshot(snapshot) => {
                self.snapshot = snapshot.clone();
                self.changed_from = Some(0);
            }
        }
    }

    fn end(&self) -> usize {
        self.trimmed + self.log.len()
    }

    fn replace_from(&mut self, index: usize, entries: &[Entry<SNAPSHOTS>]) {
        let first = self.trimmed;
        let end = self.end();
        assert!(
            (first..=end).contains(&index),
            "entry {index} does not continue a log from {first} to {end}"
        );
        self.log.truncate(index - first);
        self.log.extend_from_slice(entries);
        self.changed_from = Some(
            self.changed_from
                .map_or(index, |earlier| earlier.min(index)),
        );
    }

    /// Returns no entries if some of them are missing, as the library requires.
    fn entries(&self, from: usize, to: usize) -> Vec<Entry<SNAPSHOTS>> {
        let range = from
            .checked_sub(self.trimmed)
            .zip(to.checked_sub(self.trimmed));
        range
            .and_then(|(from, to)| self.log.get(from..to))
            .unwrap_or(&[])
            .to_vec()
    }
}

impl<const SNAPSHOTS: bool> SharedDisk<SNAPSHOTS> {
    pub fn recover(records: impl IntoIterator<Item = Record<SNAPSHOTS>>) -> Self {
        let mut image = Image::default();
        for record in records {
            for operation in record.0.iter() {
                image.apply(operation);
            }
        }
        image.changed_from = Some(0);
        SharedDisk(Rc::new(RefCell::new(image)))
    }

    /// Returns the writes since the last call.
    pub fn take_unsynced(&self) -> Vec<Record<SNAPSHOTS>> {
        std::mem::take(&mut self.0.borrow_mut().unsynced)
    }

    /// Returns the first changed index and all entries from there on, including those in the
    /// snapshot.
    pub fn take_changes(&self) -> Option<(usize, Vec<Entry<SNAPSHOTS>>)> {
        let mut image = self.0.borrow_mut();
        let from = image.changed_from.take()?;
        let snapshot = image
            .snapshot
            .iter()
            .filter(|_| from < image.trimmed)
            .flat_map(History::entries);
        let log = image
            .log
            .iter()
            .copied()
            .skip(from.saturating_sub(image.trimmed));

        Some((from, snapshot.skip(from).chain(log).collect()))
    }
}

impl<const SNAPSHOTS: bool> Storage<Entry<SNAPSHOTS>> for SharedDisk<SNAPSHOTS> {
    fn write_atomically(
        &mut self,
        operations: Vec<StorageOp<Entry<SNAPSHOTS>>>,
    ) -> StorageResult<()> {
        let mut image = self.0.borrow_mut();
        for operation in &operations {
            image.apply(operation);
        }
        image.unsynced.push(Record(Rc::new(operations)));
        Ok(())
    }

    fn append_entry(&mut self, entry: Entry<SNAPSHOTS>) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::AppendEntry(entry)])
    }

    fn append_entries(&mut self, entries: Vec<Entry<SNAPSHOTS>>) -> StorageResult<()> {
        // The library also flushes empty batches.
        if entries.is_empty() {
            Ok(())
        } else {
            self.write_atomically(vec![StorageOp::AppendEntries(entries)])
        }
    }

    fn append_on_prefix(
        &mut self,
        from: usize,
        entries: Vec<Entry<SNAPSHOTS>>,
    ) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::AppendOnPrefix(from, entries)])
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::SetPromise(ballot)])
    }

    fn set_decided_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::SetDecidedIndex(index)])
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().decided)
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::SetAcceptedRound(ballot)])
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.0.borrow().accepted_round)
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Entry<SNAPSHOTS>>> {
        Ok(self.0.borrow().entries(from, to))
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().log.len())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Entry<SNAPSHOTS>>> {
        let image = self.0.borrow();
        Ok(image.entries(from, image.end()))
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.0.borrow().promise)
    }

    fn set_stopsign(&mut self, stop_sign: Option<StopSign>) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::SetStopsign(stop_sign)])
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(self.0.borrow().stop_sign.clone())
    }

    fn trim(&mut self, index: usize) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::Trim(index)])
    }

    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::SetCompactedIdx(index)])
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().compacted)
    }

    fn set_snapshot(&mut self, snapshot: Option<History<SNAPSHOTS>>) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::SetSnapshot(snapshot)])
    }

    fn get_snapshot(&self) -> StorageResult<Option<History<SNAPSHOTS>>> {
        Ok(self.0.borrow().snapshot.clone())
    }
}
