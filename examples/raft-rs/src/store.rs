//! The log of a node: the records on its disk, and the image of these records in memory.

use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use atropos::process::Payload;
use atropos::replication::KvMachine;
use protobuf::Message as _;
use raft::eraftpb::{self, ConfState, Entry, HardState};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

use crate::message::{DebugEntries, hash_encoded};

/// The state machine and the members after the entry at `index`.
#[derive(Clone)]
pub struct Snapshot {
    pub index: u64,
    pub term: u64,
    pub machine: KvMachine,
    pub members: ConfState,
}

impl Hash for Snapshot {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.index, self.term, self.machine.size()).hash(state);
    }
}

impl Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Snapshot")
            .field("index", &self.index)
            .field("term", &self.term)
            .finish()
    }
}

#[derive(Clone)]
pub enum Record {
    /// The first record after a compaction. `base` has the index and the term of the last discarded
    /// entry.
    Snapshot {
        snapshot: Arc<Snapshot>,
        base: (u64, u64),
    },
    /// The entries replace the log from their first index on.
    Append {
        hard_state: Option<HardState>,
        entries: Vec<Entry>,
    },
}

impl Hash for Record {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Record::Snapshot { snapshot, base } => (snapshot, base).hash(state),
            Record::Append {
                hard_state,
                entries,
            } => {
                if let Some(hard_state) = hard_state {
                    hash_encoded(hard_state, state);
                }
                for entry in entries {
                    hash_encoded(entry, state);
                }
            }
        }
    }
}

impl Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Record::Snapshot { snapshot, base } => f
                .debug_struct("Snapshot")
                .field("snapshot", snapshot)
                .field("base", base)
                .finish(),
            Record::Append {
                hard_state,
                entries,
            } => f
                .debug_struct("Append")
                .field("hard_state", hard_state)
                .field("entries", &DebugEntries(entries))
                .finish(),
        }
    }
}

impl Payload for Record {
    fn size(&self) -> u32 {
        match self {
            Record::Snapshot { snapshot, .. } => {
                u32::try_from(snapshot.machine.size()).unwrap_or(u32::MAX)
            }
            Record::Append {
                hard_state,
                entries,
            } => {
                let hard_state = hard_state.as_ref().map_or(0, HardState::compute_size);
                hard_state + entries.iter().map(Entry::compute_size).sum::<u32>()
            }
        }
    }
}

/// The library reads its log here. The image can be ahead of the disk.
pub struct LogStore {
    initial_members: ConfState,
    hard_state: HardState,
    snapshot: Option<Arc<Snapshot>>,
    /// A message that the library has created, but not handed out yet, can refer to this snapshot.
    previous_snapshot: Option<Arc<Snapshot>>,
    /// Index and term of the last discarded entry, or 0.
    base: (u64, u64),
    entries: Vec<Entry>,
}

impl LogStore {
    pub fn new(initial_members: ConfState, term: u64) -> Self {
        let hard_state = HardState {
            term,
            ..HardState::default()
        };
        LogStore {
            initial_members,
            hard_state,
            snapshot: None,
            previous_snapshot: None,
            base: (0, 0),
            entries: Vec::new(),
        }
    }

    pub fn apply(&mut self, record: Record) {
        match record {
            Record::Snapshot { snapshot, base } => {
                self.snapshot = Some(snapshot);
                self.base = base;
                self.entries.clear();
            }
            Record::Append {
                hard_state,
                entries,
            } => {
                if let Some(hard_state) = hard_state {
                    self.hard_state = hard_state;
                }

                if let Some(first) = entries.first() {
                    let position = self
                        .position(first.index)
                        .filter(|position| *position <= self.entries.len());
                    let position = position
                        .unwrap_or_else(|| panic!("a gap in the log before {}", first.index));
                    self.entries.truncate(position);
                    self.entries.extend(entries);
                }
            }
        }
    }

    /// Returns records that have the same content as all earlier records.
    pub fn to_records(&self) -> Vec<Record> {
        let snapshot = self.snapshot.clone().map(|snapshot| Record::Snapshot {
            snapshot,
            base: self.base,
        });
        let append = Record::Append {
            hard_state: Some(self.hard_state.clone()),
            entries: self.entries.clone(),
        };
        snapshot.into_iter().chain([append]).collect()
    }

    /// Replaces the log up to `index` by a snapshot. The last `keep` of these entries stay in the
    /// log.
    pub fn take_snapshot(&mut self, index: u64, keep: u64, machine: KvMachine, members: ConfState) {
        let term = self.term(index).expect("an applied entry is in the log");
        self.previous_snapshot = self.snapshot.replace(Arc::new(Snapshot {
            index,
            term,
            machine,
            members,
        }));

        let base = index.saturating_sub(keep);
        if let Some(position) = self.position(base) {
            self.base = (base, self.entries[position].term);
            self.entries.drain(..=position);
        }
    }

    pub fn latest_snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.snapshot.as_ref()
    }

    pub fn find_snapshot(&self, index: u64) -> Option<&Arc<Snapshot>> {
        self.snapshot
            .iter()
            .chain(&self.previous_snapshot)
            .find(|snapshot| snapshot.index == index)
    }

    /// Returns the members at the index of the latest snapshot, where a restarted node resumes
    /// applying.
    pub fn members(&self) -> &ConfState {
        self.snapshot
            .as_ref()
            .map_or(&self.initial_members, |snapshot| &snapshot.members)
    }

    pub fn entries_after(&self, index: u64) -> &[Entry] {
        &self.entries[self.position(index + 1).unwrap_or(0)..]
    }

    fn position(&self, index: u64) -> Option<usize> {
        index
            .checked_sub(self.base.0 + 1)
            .map(|position| position as usize)
    }
}

impl Storage for LogStore {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(
            self.hard_state.clone(),
            self.members().clone(),
        ))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let (Some(low), Some(high)) = (self.position(low), self.position(high)) else {
            return Err(StorageError::Compacted.into());
        };
        let mut entries = self.entries[low..high].to_vec();
        raft::util::limit_size(&mut entries, max_size.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index == self.base.0 {
            return Ok(self.base.1);
        }
        let position = self.position(index).ok_or(StorageError::Compacted)?;
        Ok(self
            .entries
            .get(position)
            .ok_or(StorageError::Unavailable)?
            .term)
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.base.0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.base.0 + self.entries.len() as u64)
    }

    fn snapshot(&self, request_index: u64, _: u64) -> raft::Result<eraftpb::Snapshot> {
        let latest = self
            .snapshot
            .as_ref()
            .filter(|snapshot| snapshot.index >= request_index);
        let latest = latest.ok_or(StorageError::SnapshotTemporarilyUnavailable)?;
        let mut snapshot = eraftpb::Snapshot::default();
        let metadata = snapshot.mut_metadata();
        metadata.index = latest.index;
        metadata.term = latest.term;
        metadata.set_conf_state(latest.members.clone());

        Ok(snapshot)
    }
}
