//! The replicated state of a group: the data of its shards, and the state of each range of keys.
//!
//! ```text
//!  old group:  Serving ── Freeze ──▶ Frozen ── Release ──▶ Absent      rollback: Unfreeze
//!  new group:  Absent ─── Import ──▶ Importing ─ Activate ─▶ Serving   rollback: Discard
//! ```
//!
//! Commands can arrive twice or late, also from a deposed controller. Each range therefore
//! remembers the latest step of the latest move, and the group rejects commands of earlier steps.
//!
//! Client sessions are stored with each key. So they move, split and merge with the data, like the
//! retryable writes of MongoDB.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::shard_map::MoveId;
use super::{Bug, Bugs, KeyRange};
use crate::process::Lineage;
use crate::protocols::kv_log::hash_value;
use crate::replication::{LogResponse, StateMachine, payload_sizes};
use crate::workload::{Answer, Operation};

#[derive(Clone, Default, Debug)]
pub(in crate::protocols) struct ShardStore {
    /// Each entry describes the keys up to the next entry. The first entry has the key 0.
    ranges: BTreeMap<u32, (Stamp, RangeState)>,
    rows: BTreeMap<u32, Row>,
    /// Number of applied commands.
    position: u64,
    /// The sum of the hashes of all ranges, and the sum of the hashes of all rows.
    digests: [u64; 2],
    bugs: Bugs,
    /// The events that the server has not reported yet, or `None` if no monitor needs events.
    pub(super) events: Option<Vec<StoreEvent>>,
    /// Only the planted bug [`Bug::FreezesOnlyLeader`] sets this field.
    pub(super) skips_freeze: bool,
}

/// Stamps are ordered by move. Within a move, the final command has the highest stamp.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
struct Stamp {
    id: MoveId,
    is_final: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum RangeState {
    Absent,
    Importing,
    Serving,
    Frozen,
}

/// The value and the client sessions of one key.
#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub(in crate::protocols) struct Row {
    value: Option<i64>,
    /// Counts the writes and compare-and-sets of the key, in all groups.
    revision: u64,
    /// The latest sequence number and answer of each session that has written the key, sorted by
    /// session.
    sessions: Vec<(u32, u32, Answer)>,
    /// The sum of the hashes of `sessions`.
    session_digest: u64,
    /// The position in this group at which the row last changed.
    changed_at: u64,
    lineage: Lineage,
}

pub(super) type Rows = Arc<[(u32, Row)]>;

/// An operation of a client. The sequence numbers of a session increase.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(in crate::protocols) struct SessionOperation {
    pub(super) session: u32,
    pub(super) sequence: u32,
    pub(super) operation: Operation,
}

impl SessionOperation {
    pub(super) fn is_read(&self) -> bool {
        matches!(self.operation, Operation::Read { .. })
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(in crate::protocols) enum StoreCommand {
    Write(SessionOperation),
    /// Returns up to `max` rows that changed after the position `since`.
    Export {
        range: KeyRange,
        since: u64,
        max: u32,
    },
    Import {
        id: MoveId,
        range: KeyRange,
        rows: Rows,
    },
    /// Stops serving the range, and then acts like `Export`.
    Freeze {
        id: MoveId,
        range: KeyRange,
        since: u64,
        max: u32,
    },
    Activate {
        id: MoveId,
        range: KeyRange,
    },
    Release {
        id: MoveId,
        range: KeyRange,
    },
    Unfreeze {
        id: MoveId,
        range: KeyRange,
    },
    Discard {
        id: MoveId,
        range: KeyRange,
    },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(in crate::protocols) enum StoreAnswer {
    Done(Answer),
    /// The group does not serve the key.
    WrongGroup,
    /// `next` is the first key of the remaining rows. `position` is the number of commands that the
    /// group applied.
    Exported {
        rows: Rows,
        next: Option<u32>,
        position: u64,
    },
    Imported,
    Frozen {
        rows: Rows,
        next: Option<u32>,
    },
    Activated,
    /// The group has applied `Release`, `Unfreeze` or `Discard`.
    Ended,
    /// The group has already applied a later step, or a step of a later move.
    Outdated,
}

const ROW_BYTES: u32 = 21;
const SESSION_BYTES: u32 = 9;

fn count_row_bytes(rows: &[(u32, Row)]) -> u32 {
    rows.iter().fold(0, |bytes: u32, (_, row)| {
        bytes.saturating_add(row.count_bytes())
    })
}

payload_sizes! { StoreCommand:
    Write => 36,
    Import { rows } => count_row_bytes(rows).saturating_add(17),
    Export | Freeze => 29,
    Activate | Release | Unfreeze | Discard => 17,
}

payload_sizes! { StoreAnswer:
    Exported { rows } | Frozen { rows } => count_row_bytes(rows).saturating_add(13),
    Done | WrongGroup | Imported | Activated | Ended | Outdated => 8,
}

/// Every replica reports the events of each command, with the same `position`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum StoreEvent {
    /// A write or compare-and-set changed a row.
    Wrote {
        position: u64,
        key: u32,
        revision: u64,
        digest: u64,
    },
    /// A step of a move changed the state of `range`. `served` lists all ranges that the group now
    /// serves. If the group serves `range`, `rows` has the key, the revision and the digest of each
    /// row in the range.
    Stepped {
        position: u64,
        id: MoveId,
        range: KeyRange,
        state: RangeState,
        served: Vec<KeyRange>,
        rows: Vec<(u32, u64, u64)>,
    },
}

impl ShardStore {
    pub(super) fn new(
        served: impl Iterator<Item = KeyRange>,
        bugs: Bugs,
        has_monitors: bool,
    ) -> Self {
        let mut store = ShardStore {
            bugs,
            events: has_monitors.then(Vec::new),
            ..ShardStore::create_empty(0, true)
        };
        for range in served {
            store.set_range_state(range, Stamp::default(), RangeState::Serving);
        }
        store
    }

    /// A leader uses this function to reject writes early. The log entry of a write can still
    /// follow a `Freeze`.
    pub(super) fn accepts_key(&self, key: u32) -> bool {
        self.find_range_state(key).1 == RangeState::Serving || self.bugs.has_bug(Bug::ObeysOldMap)
    }

    /// Of all groups, the group with the highest rank has the row that clients get next.
    pub(super) fn rank_claim(&self, key: u32) -> (bool, u64) {
        let is_serving = self.find_range_state(key).1 == RangeState::Serving;
        (
            is_serving,
            self.rows.get(&key).map_or(0, |row| row.revision),
        )
    }

    pub(super) fn find_lineage(&self, key: u32) -> Option<&Lineage> {
        self.rows.get(&key).map(|row| &row.lineage)
    }

    fn find_range_state(&self, key: u32) -> (Stamp, RangeState) {
        *self
            .ranges
            .range(..=key)
            .next_back()
            .expect("the first range starts at key 0")
            .1
    }

    /// Returns `None` if the client has already sent a later write to the key.
    fn write(
        &mut self,
        SessionOperation {
            session,
            sequence,
            operation,
        }: SessionOperation,
    ) -> Option<StoreAnswer> {
        let key = operation.key();
        if !self.accepts_key(key) && !self.bugs.has_bug(Bug::ChecksOwnerOnArrival) {
            return Some(StoreAnswer::WrongGroup);
        }

        let row = self.rows.entry(key).or_default();
        let found = row.sessions.binary_search_by_key(&session, |(id, ..)| *id);
        if let Some((_, latest, answer)) = found
            .ok()
            .map(|at| row.sessions[at])
            .filter(|one| one.1 >= sequence)
        {
            return (latest == sequence).then_some(StoreAnswer::Done(answer));
        }

        let before = row.digest(key);
        let answer = row.execute(operation);
        let entry = (session, sequence, answer);
        row.session_digest = row.session_digest.wrapping_add(hash_value(&entry));

        match found {
            Ok(at) => {
                let replaced = std::mem::replace(&mut row.sessions[at], entry);
                row.session_digest = row.session_digest.wrapping_sub(hash_value(&replaced));
            }
            Err(at) => row.sessions.insert(at, entry),
        }

        row.revision += 1;
        row.changed_at = self.position;
        let position = self.position;
        let revision = row.revision;
        let digest = row.digest(key);
        self.digests[1] = self.digests[1].wrapping_sub(before).wrapping_add(digest);

        if let Some(all) = &mut self.events {
            all.push(StoreEvent::Wrote {
                position,
                key,
                revision,
                digest,
            });
        }

        Some(StoreAnswer::Done(answer))
    }

    fn export_rows(&self, range: KeyRange, since: u64, max: u32) -> (Rows, Option<u32>) {
        let mut changed = self
            .rows
            .range(range.keys())
            .filter(|(_, row)| row.changed_at > since);
        let copy = |(key, row): (&u32, &Row)| match self.bugs.has_bug(Bug::DropsSessions) {
            true => (
                *key,
                Row {
                    sessions: Vec::new(),
                    session_digest: 0,
                    ..row.clone()
                },
            ),
            false => (*key, row.clone()),
        };

        let rows = changed.by_ref().take(max as usize).map(copy).collect();
        (rows, changed.next().map(|(key, _)| *key))
    }

    /// A late `Import` must not replace a newer row.
    fn import_rows(&mut self, rows: &[(u32, Row)]) {
        for (key, new) in rows {
            let row = self.rows.entry(*key).or_default();
            if new.revision > row.revision {
                self.digests[1] = self.digests[1]
                    .wrapping_sub(row.digest(*key))
                    .wrapping_add(new.digest(*key));
                *row = Row {
                    changed_at: self.position,
                    ..new.clone()
                };
            }
        }
    }

    /// Returns false if a key of the range has a later stamp.
    fn take_step(&mut self, range: KeyRange, stamp: Stamp, state: RangeState) -> bool {
        let others = self
            .ranges
            .range(range.keys())
            .filter(|_| !self.bugs.has_bug(Bug::IgnoresOverlap));
        let mut stamps = others
            .map(|(_, (stamp, _))| *stamp)
            .chain([self.find_range_state(range.start).0]);
        if stamps.any(|known| known > stamp) {
            return false;
        }

        self.set_range_state(range, stamp, state);
        if state == RangeState::Absent {
            let keys: Vec<u32> = self.rows.range(range.keys()).map(|(key, _)| *key).collect();
            for (key, row) in keys
                .into_iter()
                .filter_map(|key| self.rows.remove_entry(&key))
            {
                self.digests[1] = self.digests[1].wrapping_sub(row.digest(key));
            }
        }

        self.report_step(stamp.id, range, state);
        true
    }

    fn set_range_state(&mut self, range: KeyRange, stamp: Stamp, state: RangeState) {
        let after = self.find_range_state(range.end);
        let starts: Vec<u32> = self
            .ranges
            .range(range.start..=range.end)
            .map(|(start, _)| *start)
            .collect();

        for old in starts
            .into_iter()
            .filter_map(|start| self.ranges.remove_entry(&start))
        {
            self.digests[0] = self.digests[0].wrapping_sub(hash_value(&old));
        }

        for new in [(range.start, (stamp, state)), (range.end, after)] {
            self.digests[0] = self.digests[0].wrapping_add(hash_value(&new));
            self.ranges.insert(new.0, new.1);
        }
    }

    fn list_ranges(&self, wanted: RangeState) -> impl Iterator<Item = KeyRange> {
        let pairs = self.ranges.iter().zip(self.ranges.keys().skip(1));
        let found = pairs.filter(move |((_, (_, state)), _)| *state == wanted);
        found.map(|((start, _), end)| KeyRange {
            start: *start,
            end: *end,
        })
    }

    fn report_step(&mut self, id: MoveId, range: KeyRange, state: RangeState) {
        let Some(mut events) = self.events.take() else {
            return;
        };

        let rows = self
            .rows
            .range(range.keys())
            .take_while(|_| state == RangeState::Serving);
        let rows = rows
            .map(|(key, row)| (*key, row.revision, row.digest(*key)))
            .collect();
        let served = self.list_ranges(RangeState::Serving).collect();
        events.push(StoreEvent::Stepped {
            position: self.position,
            id,
            range,
            state,
            served,
            rows,
        });
        self.events = Some(events);
    }

    fn apply_step(&mut self, command: &StoreCommand) -> Option<StoreAnswer> {
        use RangeState::{Absent, Frozen, Importing, Serving};
        let [first, last] = [false, true].map(|is_final| move |id| Stamp { id, is_final });
        match *command {
            StoreCommand::Write(_) | StoreCommand::Export { .. } => {
                unreachable!("these commands change no range")
            }
            StoreCommand::Import {
                id,
                range,
                ref rows,
            } => self.take_step(range, first(id), Importing).then(|| {
                self.import_rows(rows);
                StoreAnswer::Imported
            }),
            StoreCommand::Freeze {
                id,
                range,
                since,
                max,
            } => self
                .take_step(
                    range,
                    first(id),
                    if self.skips_freeze { Serving } else { Frozen },
                )
                .then(|| {
                    let (rows, next) = self.export_rows(range, since, max);
                    StoreAnswer::Frozen { rows, next }
                }),
            StoreCommand::Activate { id, range } => self
                .take_step(range, last(id), Serving)
                .then_some(StoreAnswer::Activated),
            StoreCommand::Unfreeze { id, range } => {
                let (current, state) = self.find_range_state(range.start);
                let ignores_id =
                    self.bugs.has_bug(Bug::RollbackIgnoresId) && state == Frozen && current.id > id;
                self.take_step(range, if ignores_id { current } else { last(id) }, Serving)
                    .then_some(StoreAnswer::Ended)
            }
            StoreCommand::Release { id, range } | StoreCommand::Discard { id, range } => self
                .take_step(range, last(id), Absent)
                .then_some(StoreAnswer::Ended),
        }
    }
}

impl StateMachine for ShardStore {
    type Command = StoreCommand;
    type Answer = StoreAnswer;

    fn create_empty(_: usize, _: bool) -> Self {
        let first = (0, (Stamp::default(), RangeState::Absent));
        ShardStore {
            ranges: [first].into(),
            digests: [hash_value(&first), 0],
            ..ShardStore::default()
        }
    }

    fn apply(&mut self, command: &StoreCommand) -> Option<LogResponse<StoreAnswer>> {
        self.position += 1;
        Some(LogResponse::Done(match *command {
            StoreCommand::Write(write) => self.write(write)?,
            StoreCommand::Export { range, since, max } => {
                let (rows, next) = self.export_rows(range, since, max);
                StoreAnswer::Exported {
                    rows,
                    next,
                    position: self.position,
                }
            }
            _ => self.apply_step(command).unwrap_or(StoreAnswer::Outdated),
        }))
    }

    fn read(&self, key: u32) -> StoreAnswer {
        let is_frozen = || self.find_range_state(key).1 == RangeState::Frozen;
        if self.accepts_key(key) || self.bugs.has_bug(Bug::ReadsWhileFrozen) && is_frozen() {
            StoreAnswer::Done(Answer::Value(self.rows.get(&key).and_then(|row| row.value)))
        } else {
            StoreAnswer::WrongGroup
        }
    }

    fn digest(&self) -> u64 {
        hash_value(&(self.position, self.digests))
    }

    fn size(&self) -> u64 {
        self.ranges.len() as u64 * 14
            + self
                .rows
                .values()
                .map(|row| u64::from(row.count_bytes()))
                .sum::<u64>()
    }

    fn create_snapshot(&self) -> Self {
        let mut snapshot = self.clone();
        snapshot.events.iter_mut().for_each(Vec::clear);

        for range in self
            .list_ranges(RangeState::Frozen)
            .filter(|_| self.bugs.has_bug(Bug::SnapshotForgetsFreeze))
        {
            snapshot.set_range_state(
                range,
                self.find_range_state(range.start).0,
                RangeState::Serving,
            );
        }

        snapshot
    }
}

impl Row {
    fn execute(&mut self, operation: Operation) -> Answer {
        match operation {
            Operation::Cas { old, .. } if self.value != Some(old) => Answer::CasFailed,
            Operation::Write { key, value }
            | Operation::Cas {
                key, new: value, ..
            } => {
                self.value = Some(value);
                self.lineage.add_write(key, value);
                Answer::Written
            }
            Operation::Read { .. } | Operation::Propose { .. } => {
                unreachable!("only writes have a log entry")
            }
        }
    }

    /// The digest is the same in every group, and 0 for a row that was never written.
    fn digest(&self, key: u32) -> u64 {
        if self.revision == 0 {
            0
        } else {
            hash_value(&(key, self.value, self.revision, self.session_digest))
        }
    }

    fn count_bytes(&self) -> u32 {
        ROW_BYTES + self.sessions.len() as u32 * SESSION_BYTES
    }
}

impl fmt::Debug for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Row {
            value,
            revision,
            sessions,
            ..
        } = self;

        write!(
            f,
            "Row {{ value: {value:?}, revision: {revision}, sessions: {} }}",
            sessions.len()
        )
    }
}
