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

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::shard_map::MoveId;
use super::{Bug, Bugs, KeyRange};
use crate::base::Digest;
use crate::process::Lineage;
use crate::replication::{LogResponse, StateMachine, payload_sizes};
use crate::workload::{Answer, Operation};

/// The state machine of a data group.
#[derive(Clone, Default, Debug)]
pub(super) struct ShardStore {
    /// The latest step and the state of each key. Each entry describes the keys up to the next
    /// entry, which has a higher key. The first entry has the key 0, and the last entry is
    /// `Absent`. Without planted bugs, the stamp of a key never decreases.
    ranges: Vec<(u32, (Stamp, RangeState))>,
    /// The keys that were written here or imported. Without planted bugs, no row is in an `Absent`
    /// range.
    rows: BTreeMap<u32, Row>,
    /// Number of applied commands, including refused ones. Replicas with the same position have the
    /// same ranges and rows.
    position: u64,
    /// The wrapping sum of the hashes of all entries of `ranges`.
    range_digest: u64,
    /// The wrapping sum of the digests of all rows.
    row_digest: u64,
    bugs: Bugs,
    /// The events that the server has not reported yet, or `None` if no monitor needs events. The
    /// server empties the list after each handler, and a snapshot has no events.
    pub(super) events: Option<Vec<StoreEvent>>,
    /// If true, `Freeze` leaves the range `Serving`. Only [`Bug::FreezesOnlyLeader`] sets this
    /// field.
    pub(super) skips_freeze: bool,
}

/// Stamps are ordered by move. Within a move, the final command has the highest stamp.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
struct Stamp {
    /// The move of the step, or 0 if the range has never moved.
    id: MoveId,
    /// False for `Import` and `Freeze`. True for the commands that end the move in this group.
    is_final: bool,
}

impl Stamp {
    const fn first_step(id: MoveId) -> Self {
        Stamp {
            id,
            is_final: false,
        }
    }

    const fn final_step(id: MoveId) -> Self {
        Stamp { id, is_final: true }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum RangeState {
    /// The group stores no rows of the range.
    Absent,
    /// The group receives rows, and refuses operations.
    Importing,
    /// The group executes operations. No other group serves these keys.
    Serving,
    /// The group keeps its rows for the copy or for a rollback, and refuses operations.
    Frozen,
}

/// The value and the client sessions of one key.
#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Row {
    /// `None` until the first write. A row without a value has seen only failed compare-and-sets.
    value: Option<i64>,
    /// Counts the writes and compare-and-sets of the key, in all groups, including those that
    /// failed. Of two copies of a row, the newer one has the higher revision.
    revision: u64,
    /// The latest sequence number and answer of each session that has written the key, sorted by
    /// session.
    sessions: Vec<(u32, u32, Answer)>,
    /// The wrapping sum of the hashes of `sessions`.
    session_digest: u64,
    /// The position in this group at which the row was last written or imported. Invariant:
    /// `changed_at <= ShardStore::position`.
    changed_at: u64,
    /// The writes that led to `value`. Only the account of lost writes reads it.
    lineage: Lineage,
}

pub(super) type Rows = Arc<[(u32, Row)]>;

/// An operation of a client. The sequence numbers of a session increase.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct SessionOperation {
    /// A row remembers the latest write of each session.
    pub(super) session: u32,
    /// A retry has the number of the first attempt.
    pub(super) sequence: u32,
    pub(super) operation: Operation,
}

impl SessionOperation {
    pub(super) fn is_read(&self) -> bool {
        matches!(self.operation, Operation::Read { .. })
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum StoreCommand {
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
pub(super) enum StoreAnswer {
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

const RANGE_BYTES: u64 = 14;
const ROW_BYTES: u32 = 21;
const SESSION_BYTES: u32 = 9;

fn count_row_bytes(rows: &[(u32, Row)]) -> u32 {
    rows.iter().fold(0, |bytes: u32, (_, row)| {
        bytes.saturating_add(row.count_bytes())
    })
}

impl StoreCommand {
    /// Estimates the size of the rows in this command or in its answer.
    pub(super) fn estimate_row_bytes(&self) -> u32 {
        match self {
            StoreCommand::Import { rows, .. } => count_row_bytes(rows),
            StoreCommand::Export { range, max, .. } | StoreCommand::Freeze { range, max, .. } => {
                let rows = (range.end - range.start).min(*max);
                rows.saturating_mul(ROW_BYTES + SESSION_BYTES)
            }
            _ => 0,
        }
    }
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
        let revision = self.rows.get(&key).map_or(0, |row| row.revision);

        (is_serving, revision)
    }

    pub(super) fn find_lineage(&self, key: u32) -> Option<&Lineage> {
        self.rows.get(&key).map(|row| &row.lineage)
    }

    fn find_range_state(&self, key: u32) -> (Stamp, RangeState) {
        let after = self.ranges.partition_point(|(start, _)| *start <= key);
        let (_, entry) = self.ranges[..after]
            .last()
            .expect("the first range starts at key 0");
        *entry
    }

    /// Counts the ranges that start before `key`.
    fn count_ranges_before(&self, key: u32) -> usize {
        self.ranges.partition_point(|(start, _)| *start < key)
    }

    /// Returns `None` if the client has already sent a later write to the key.
    fn write(&mut self, write: SessionOperation) -> Option<StoreAnswer> {
        let SessionOperation {
            session,
            sequence,
            operation,
        } = write;
        let key = operation.key();

        if !self.accepts_key(key) && !self.bugs.has_bug(Bug::ChecksOwnerOnArrival) {
            return Some(StoreAnswer::WrongGroup);
        }

        let row = self.rows.entry(key).or_default();
        let found = row.sessions.binary_search_by_key(&session, |(id, ..)| *id);
        if let Ok(at) = found {
            let (_, latest, answer) = row.sessions[at];
            match sequence.cmp(&latest) {
                Ordering::Less => return None,
                Ordering::Equal => return Some(StoreAnswer::Done(answer)),
                Ordering::Greater => {}
            }
        }

        let old_digest = row.digest(key);
        let answer = row.execute(operation);
        row.store_session(found, (session, sequence, answer));
        row.revision += 1;
        row.changed_at = self.position;

        let digest = row.digest(key);
        self.row_digest = self
            .row_digest
            .wrapping_sub(old_digest)
            .wrapping_add(digest);

        if let Some(events) = &mut self.events {
            events.push(StoreEvent::Wrote {
                position: self.position,
                key,
                revision: row.revision,
                digest,
            });
        }

        Some(StoreAnswer::Done(answer))
    }

    /// Returns up to `max` rows that changed after the position `since`, and the key of the next
    /// such row.
    fn export_rows(&self, range: KeyRange, since: u64, max: u32) -> (Rows, Option<u32>) {
        let mut changed = self
            .rows
            .range(range.keys())
            .filter(|(_, row)| row.changed_at > since);

        let copy = |(key, row): (&u32, &Row)| {
            let mut row = row.clone();
            if self.bugs.has_bug(Bug::DropsSessions) {
                row.sessions.clear();
                row.session_digest = 0;
            }
            (*key, row)
        };

        let rows = changed.by_ref().take(max as usize).map(copy).collect();
        let next = changed.next().map(|(key, _)| *key);

        (rows, next)
    }

    /// A late `Import` must not replace a newer row.
    fn import_rows(&mut self, rows: &[(u32, Row)]) {
        for (key, new) in rows {
            let row = self.rows.entry(*key).or_default();
            if new.revision > row.revision {
                self.row_digest = self
                    .row_digest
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
        if self.has_later_stamp(range, stamp) {
            return false;
        }

        self.set_range_state(range, stamp, state);
        if state == RangeState::Absent {
            self.delete_rows(range);
        }

        self.report_step(stamp.id, range, state);
        true
    }

    fn has_later_stamp(&self, range: KeyRange, stamp: Stamp) -> bool {
        // The entry for the first key can start before the range.
        let (first, _) = self.find_range_state(range.start);
        if first > stamp {
            return true;
        }

        if self.bugs.has_bug(Bug::IgnoresOverlap) {
            return false;
        }

        self.ranges[self.count_ranges_before(range.start)..self.count_ranges_before(range.end)]
            .iter()
            .any(|(_, (known, _))| *known > stamp)
    }

    fn delete_rows(&mut self, range: KeyRange) {
        let keys: Vec<u32> = self.rows.range(range.keys()).map(|(key, _)| *key).collect();

        for key in keys {
            if let Some(row) = self.rows.remove(&key) {
                self.row_digest = self.row_digest.wrapping_sub(row.digest(key));
            }
        }
    }

    fn set_range_state(&mut self, range: KeyRange, stamp: Stamp, state: RangeState) {
        let first = self.count_ranges_before(range.start);
        let end = self
            .ranges
            .partition_point(|(start, _)| *start <= range.end);

        // The second entry keeps the state of the keys after the range.
        let (_, after) = self.ranges[end - 1];
        let entries = [(range.start, (stamp, state)), (range.end, after)];

        for entry in entries {
            self.range_digest = self.range_digest.wrapping_add(Digest::of(entry));
        }
        for old in self.ranges.splice(first..end, entries) {
            self.range_digest = self.range_digest.wrapping_sub(Digest::of(old));
        }
    }

    fn list_ranges(&self, wanted: RangeState) -> impl Iterator<Item = KeyRange> {
        self.ranges.windows(2).filter_map(move |pair| {
            let ((start, (_, state)), (end, _)) = (pair[0], pair[1]);
            (state == wanted).then_some(KeyRange { start, end })
        })
    }

    fn report_step(&mut self, id: MoveId, range: KeyRange, state: RangeState) {
        if self.events.is_none() {
            return;
        }

        let mut rows = Vec::new();
        if state == RangeState::Serving {
            for (&key, row) in self.rows.range(range.keys()) {
                rows.push((key, row.revision, row.digest(key)));
            }
        }

        let event = StoreEvent::Stepped {
            position: self.position,
            id,
            range,
            state,
            served: self.list_ranges(RangeState::Serving).collect(),
            rows,
        };

        if let Some(events) = &mut self.events {
            events.push(event);
        }
    }

    fn apply_step(&mut self, command: &StoreCommand) -> StoreAnswer {
        let (range, stamp, state) = self.describe_step(command);
        if !self.take_step(range, stamp, state) {
            return StoreAnswer::Outdated;
        }

        match *command {
            StoreCommand::Import { ref rows, .. } => {
                self.import_rows(rows);
                StoreAnswer::Imported
            }
            StoreCommand::Freeze { since, max, .. } => {
                let (rows, next) = self.export_rows(range, since, max);
                StoreAnswer::Frozen { rows, next }
            }
            StoreCommand::Activate { .. } => StoreAnswer::Activated,
            _ => StoreAnswer::Ended,
        }
    }

    /// Returns the range of a step, and the stamp and the state that the step gives to the range.
    fn describe_step(&self, command: &StoreCommand) -> (KeyRange, Stamp, RangeState) {
        use RangeState::{Absent, Frozen, Importing, Serving};

        match *command {
            StoreCommand::Write(_) | StoreCommand::Export { .. } => {
                unreachable!("these commands change no range")
            }
            StoreCommand::Import { id, range, .. } => (range, Stamp::first_step(id), Importing),
            StoreCommand::Freeze { id, range, .. } => {
                let state = if self.skips_freeze { Serving } else { Frozen };
                (range, Stamp::first_step(id), state)
            }
            StoreCommand::Activate { id, range } => (range, Stamp::final_step(id), Serving),
            StoreCommand::Unfreeze { id, range } => {
                let (current, state) = self.find_range_state(range.start);
                let is_frozen_by_later_move = state == Frozen && current.id > id;

                if self.bugs.has_bug(Bug::RollbackIgnoresId) && is_frozen_by_later_move {
                    (range, current, Serving)
                } else {
                    (range, Stamp::final_step(id), Serving)
                }
            }
            StoreCommand::Release { id, range } | StoreCommand::Discard { id, range } => {
                (range, Stamp::final_step(id), Absent)
            }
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
            range_digest: Digest::of(first),
            ..ShardStore::default()
        }
    }

    fn apply(&mut self, command: &StoreCommand) -> Option<LogResponse<StoreAnswer>> {
        self.position += 1;

        let answer = match *command {
            StoreCommand::Write(write) => self.write(write)?,
            StoreCommand::Export { range, since, max } => {
                let (rows, next) = self.export_rows(range, since, max);
                StoreAnswer::Exported {
                    rows,
                    next,
                    position: self.position,
                }
            }
            _ => self.apply_step(command),
        };

        Some(LogResponse::Done(answer))
    }

    fn read(&self, key: u32) -> StoreAnswer {
        let reads_frozen = self.bugs.has_bug(Bug::ReadsWhileFrozen)
            && self.find_range_state(key).1 == RangeState::Frozen;
        if !self.accepts_key(key) && !reads_frozen {
            return StoreAnswer::WrongGroup;
        }

        let value = self.rows.get(&key).and_then(|row| row.value);
        StoreAnswer::Done(Answer::Value(value))
    }

    fn digest(&self) -> u64 {
        Digest::of((self.position, [self.range_digest, self.row_digest]))
    }

    fn size(&self) -> u64 {
        let range_bytes = self.ranges.len() as u64 * RANGE_BYTES;
        let row_bytes: u64 = self
            .rows
            .values()
            .map(|row| u64::from(row.count_bytes()))
            .sum();

        range_bytes + row_bytes
    }

    fn create_snapshot(&self) -> Self {
        let mut snapshot = self.clone();
        if let Some(events) = &mut snapshot.events {
            events.clear();
        }

        if self.bugs.has_bug(Bug::SnapshotForgetsFreeze) {
            for range in self.list_ranges(RangeState::Frozen) {
                let (stamp, _) = self.find_range_state(range.start);
                snapshot.set_range_state(range, stamp, RangeState::Serving);
            }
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

    /// `found` is the result of a binary search for the session in `sessions`.
    fn store_session(&mut self, found: Result<usize, usize>, entry: (u32, u32, Answer)) {
        self.session_digest = self.session_digest.wrapping_add(Digest::of(entry));

        match found {
            Ok(at) => {
                let replaced = Digest::of(self.sessions[at]);
                self.session_digest = self.session_digest.wrapping_sub(replaced);
                self.sessions[at] = entry;
            }
            Err(at) => self.sessions.insert(at, entry),
        }
    }

    /// The digest is the same in every group, and 0 for a row that was never written.
    fn digest(&self, key: u32) -> u64 {
        if self.revision == 0 {
            0
        } else {
            Digest::of((key, self.value, self.revision, self.session_digest))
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
