//! The entries of the replicated log, and the snapshots of the log.

use std::fmt;
use std::rc::Rc;

use atropos::protocols::kv_log;

pub type Command = kv_log::Command<()>;

/// The library decides by type whether nodes exchange snapshots, so `SNAPSHOTS` is part of the
/// type.
#[derive(Clone, Copy, Debug)]
pub struct Entry<const SNAPSHOTS: bool> {
    pub command: Command,
    /// The node that chose this number has the client's request, and sends the response.
    pub request: u64,
    /// A forwarded or duplicated proposal can enter several logs. Each copy has its own number.
    pub copy: u64,
}

impl<const SNAPSHOTS: bool> omnipaxos::storage::Entry for Entry<SNAPSHOTS> {
    type Snapshot = History<SNAPSHOTS>;
}

/// A snapshot that contains all entries, so that the monitors can check each of them. Clones share
/// the entries.
#[derive(Clone)]
pub struct History<const SNAPSHOTS: bool>(Vec<Rc<[Entry<SNAPSHOTS>]>>);

impl<const SNAPSHOTS: bool> History<SNAPSHOTS> {
    pub fn entries(&self) -> impl Iterator<Item = Entry<SNAPSHOTS>> {
        self.0.iter().flat_map(|part| part.iter().copied())
    }

    pub fn len(&self) -> usize {
        self.0.iter().map(|part| part.len()).sum()
    }
}

impl<const SNAPSHOTS: bool> omnipaxos::storage::Snapshot<Entry<SNAPSHOTS>> for History<SNAPSHOTS> {
    fn create(entries: &[Entry<SNAPSHOTS>]) -> Self {
        History(vec![entries.into()])
    }

    fn merge(&mut self, later: Self) {
        self.0.extend(later.0);
    }

    fn use_snapshots() -> bool {
        SNAPSHOTS
    }
}

impl<const SNAPSHOTS: bool> fmt::Debug for History<SNAPSHOTS> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let last = self.0.iter().rev().find_map(|part| part.last());
        f.debug_struct("History")
            .field("entries", &self.len())
            .field("last", &last)
            .finish()
    }
}
