//! The log records of a site, and the state that they build.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use super::config::{Config, Isolation};
use super::ids::{BranchId, Decision, Epoch, Timestamp, TxnId};
use super::locks::LockSet;
use super::message::{BRANCH_BYTES, HEADER_BYTES, STEP_BYTES, count_value_bytes};
use crate::base::{ClientId, Digest, Fingerprint, HashTable, SortedMap};
use crate::process::{Lineage, Payload, RequestId, StateDescription};
use crate::replication::{LogResponse, StateMachine, payload_sizes};
use crate::workload::{Step, StoredValue, TransactionId};

/// One value for each step of a transaction.
type Results = Arc<[StoredValue]>;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Record {
    /// The site starts this epoch.
    Epoch(Epoch),
    /// With presumed commit, the coordinator is about to request the votes of these participants.
    Collecting { txn: TxnId, participants: Vec<u32> },
    /// The coordinator commits, and waits for the acknowledgements of `participants`.
    Commit {
        txn: TxnId,
        participants: Vec<u32>,
        /// A later epoch answers a repeated request with `results`.
        request: TransactionId,
        results: Results,
    },
    /// The coordinator aborts, and waits for the acknowledgements of `participants`.
    Abort { txn: TxnId, participants: Vec<u32> },
    /// The coordinator has all acknowledgements.
    End(TxnId),
    /// The participant votes yes.
    Prepare(Arc<PreparedBranch>),
    /// The commit record or the abort record of a participant.
    Outcome {
        txn: TxnId,
        branch: BranchId,
        decision: Decision,
    },
    /// The participant may serve snapshots up to this timestamp.
    ClockBound(Timestamp),
}

/// All that a participant needs to finish a branch after a restart.
#[derive(PartialEq, Eq, Hash, Debug)]
pub(super) struct PreparedBranch {
    pub(super) txn: TxnId,
    pub(super) id: BranchId,
    /// Each writing step, with the value of its key after the step.
    pub(super) writes: Vec<(Step, StoredValue)>,
    pub(super) locks: LockSet,
    /// All branches of the transaction, including this one.
    pub(super) branches: Arc<[BranchId]>,
    /// The timestamp of the written versions. It is 0 without snapshot isolation.
    pub(super) commit_at: Timestamp,
}

impl PreparedBranch {
    pub(super) fn add_writes_to(&self, lineage: &mut Lineage) {
        for (step, _) in &self.writes {
            if let Step::Write { key, value } | Step::Append { key, value } = *step {
                lineage.add_write(key, value);
            }
        }
    }

    fn size(&self) -> u32 {
        let values = count_value_bytes(self.writes.iter().map(|(_, value)| value));
        let writes = STEP_BYTES * self.writes.len() as u32 + values;
        let locks = 5 * self.locks.len() as u32;

        HEADER_BYTES + 8 + writes + locks + BRANCH_BYTES * self.branches.len() as u32
    }
}

payload_sizes! { Record:
    Epoch | End | ClockBound => HEADER_BYTES,
    Collecting { participants } | Abort { participants } => HEADER_BYTES + 4 * participants.len() as u32,
    Commit { participants, results } => {
        2 * HEADER_BYTES + 4 * participants.len() as u32 + count_value_bytes(results.iter())
    },
    Prepare(branch) => branch.size(),
    Outcome => HEADER_BYTES + BRANCH_BYTES + 1,
}

/// The records that become durable together.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Entry {
    /// The term or ballot of the leader that has written the entry, or the incarnation of a single
    /// server.
    pub(super) term: u64,
    /// Counts the entries of the term, from 0.
    pub(super) sequence: u64,
    pub(super) records: Arc<[Record]>,
}

impl Payload for Entry {
    fn size(&self) -> u32 {
        16 + self.records.iter().map(Payload::size).sum::<u32>()
    }
}

/// A transaction that a coordinator must finish after a restart.
#[derive(Clone, Hash, Debug)]
pub(super) struct OpenTransaction {
    /// `None` if the log has only the collecting record.
    pub(super) decision: Option<Decision>,
    /// The participants that may be prepared. The list is not empty.
    pub(super) participants: Vec<u32>,
}

type Version = (Timestamp, StoredValue);

/// Without snapshot isolation, a key has only one version, which then needs no allocation.
#[derive(Clone, Hash)]
struct Versions {
    /// The oldest first.
    earlier: Vec<Version>,
    latest: Version,
}

fn count_version_bytes((_, value): &Version) -> u64 {
    u64::from(HEADER_BYTES + count_value_bytes([value]))
}

/// The state of a site that survives a restart or a failover.
#[derive(Clone, Default)]
pub(super) struct Ledger {
    /// The highest term that has written an entry. Entries of lower terms have no effect, so only
    /// the first logged decision counts.
    term: u64,
    /// The number of entries of `term` that the ledger has applied.
    applied: u64,
    /// In a group, a hash of all applied entries. A single server names only its checkpoints.
    digest: u64,
    /// The latest epoch of the site, or 0 before its first start.
    pub(super) epoch: Epoch,

    // The state of a coordinator.
    /// The transactions with a collecting record or a decision, until they are acknowledged.
    pub(super) open: SortedMap<TxnId, OpenTransaction>,
    /// The committed request with the highest id for each client and lane, and its results.
    pub(super) latest_commits: SortedMap<(ClientId, u32), (RequestId, Results)>,
    /// The highest id in a collecting record or a decision. Only a planted bug reads it.
    pub(super) max_logged_id: Option<TxnId>,

    // The state of a participant.
    /// The value of each key that `versions` lacks.
    initial_value: StoredValue,
    /// The committed versions of each key. No key has more than `max_versions`.
    versions: HashTable<u32, Versions>,
    max_versions: usize,
    /// The size of `versions` in a checkpoint.
    version_bytes: u64,
    /// The branches that have voted yes, and have no outcome.
    pub(super) prepared: SortedMap<TxnId, Arc<PreparedBranch>>,
    /// The latest finished branches, the oldest first. The ledger remembers only the last
    /// `max_outcomes` of them. A `VecDeque` would be much slower to copy.
    outcomes: Vec<(TxnId, BranchId, Decision)>,
    max_outcomes: usize,
    /// No read has had a later snapshot. After a restart, the clock continues here.
    pub(super) clock_bound: Timestamp,
    /// The writes that have led to `versions`.
    pub(super) lineage: Lineage,
}

impl Ledger {
    pub(super) fn new(config: &Config, initial_value: StoredValue) -> Self {
        let has_snapshots = config.isolation == Isolation::Snapshot;
        Ledger {
            initial_value,
            max_versions: if has_snapshots {
                config.max_versions
            } else {
                1
            },
            max_outcomes: config.remembered_outcomes as usize,
            ..Ledger::default()
        }
    }

    /// Returns how many entries of `term` are durable, or 0 if a later term has begun.
    pub(super) fn count_applied_entries(&self, term: u64) -> u64 {
        if self.term == term { self.applied } else { 0 }
    }

    /// Applies the entries of a term in order and without gaps. Multi-Paxos can choose an entry of
    /// a deposed leader although an earlier entry of that leader is lost. Returns false if the
    /// entry has no effect.
    pub(super) fn apply_entry(&mut self, entry: &Entry) -> bool {
        if entry.sequence == 0 && entry.term > self.term {
            self.term = entry.term;
            self.applied = 0;
        }
        if entry.term != self.term || entry.sequence != self.applied {
            return false;
        }

        self.applied += 1;
        for record in entry.records.iter() {
            self.apply_record(record);
        }
        true
    }

    /// A single server writes each entry of a term once, so the position identifies its state.
    pub(super) fn into_checkpoint(mut self) -> Arc<Self> {
        self.digest = Digest::of((self.term, self.applied));
        Arc::new(self)
    }

    pub(super) fn apply_record(&mut self, record: &Record) {
        match record {
            Record::Epoch(epoch) => self.epoch = *epoch,
            Record::Collecting { txn, participants } => self.set_open(*txn, None, participants),
            Record::Commit {
                txn,
                participants,
                request,
                results,
            } => {
                self.set_open(*txn, Some(Decision::Commit), participants);
                self.remember_commit(*request, results);
            }
            Record::Abort { txn, participants } => {
                self.set_open(*txn, Some(Decision::Abort), participants);
            }
            Record::End(txn) => {
                self.open.remove(txn);
            }
            Record::Prepare(branch) => {
                self.prepared.insert(branch.txn, branch.clone());
            }
            Record::Outcome {
                txn,
                branch,
                decision,
            } => self.finish_branch(*txn, *branch, *decision),
            Record::ClockBound(bound) => self.clock_bound = *bound,
        }
    }

    fn set_open(&mut self, txn: TxnId, decision: Option<Decision>, participants: &[u32]) {
        self.max_logged_id = self.max_logged_id.max(Some(txn));

        if participants.is_empty() {
            self.open.remove(&txn);
        } else {
            let open = OpenTransaction {
                decision,
                participants: participants.to_vec(),
            };
            self.open.insert(txn, open);
        }
    }

    /// A request that its client has given up can commit after the next one.
    fn remember_commit(&mut self, id: TransactionId, results: &Results) {
        let lane = (id.client, id.request.lane());
        let latest = self.latest_commits.get(&lane);
        if latest.is_none_or(|(latest, _)| *latest < id.request) {
            self.latest_commits
                .insert(lane, (id.request, results.clone()));
        }
    }

    fn finish_branch(&mut self, txn: TxnId, branch: BranchId, decision: Decision) {
        if let Some(prepared) = self.prepared.remove(&txn)
            && decision == Decision::Commit
        {
            prepared.add_writes_to(&mut self.lineage);
            for (step, value) in &prepared.writes {
                self.add_version(step.key(), prepared.commit_at, value.clone());
            }
        }

        self.outcomes.push((txn, branch, decision));
        let forgotten = self.outcomes.len().saturating_sub(self.max_outcomes);
        if forgotten > self.max_outcomes / 4 {
            self.outcomes.drain(..forgotten);
        }
    }

    pub(super) fn describe_rules(&self, state: &mut StateDescription) {
        let transactions = (
            Vec::from_iter(self.open.keys()),
            Vec::from_iter(self.prepared.keys()),
        );
        let position = Digest::of((self.term, self.applied));
        state.add_derived("open and prepared transactions", position, transactions);
        state.add_derived("size of the ledger", position, self.size());
        state.add_derived("bound of the clock", position, self.clock_bound);

        state.add_collection(
            "outcomes",
            self.outcomes.len(),
            2 * self.max_outcomes as u64,
        );
    }

    fn list_outcomes(&self) -> &[(TxnId, BranchId, Decision)] {
        &self.outcomes[self.outcomes.len().saturating_sub(self.max_outcomes)..]
    }

    fn add_version(&mut self, key: u32, at: Timestamp, value: StoredValue) {
        let new = (at, value);
        self.version_bytes += count_version_bytes(&new);

        let Some(Versions { earlier, latest }) = self.versions.get_mut(&key) else {
            let first = Versions {
                earlier: Vec::new(),
                latest: new,
            };
            self.versions.insert(key, first);
            return;
        };

        // A transaction can write a key several times.
        let old = std::mem::replace(latest, new);
        if old.0 == at || self.max_versions <= 1 {
            self.version_bytes -= count_version_bytes(&old);
            return;
        }

        earlier.push(old);
        if earlier.len() == self.max_versions {
            self.version_bytes -= count_version_bytes(&earlier.remove(0));
        }
    }

    /// Returns the latest committed version of `key`.
    pub(super) fn read_latest(&self, key: u32) -> (Timestamp, &StoredValue) {
        match self.versions.get(&key).map(|versions| &versions.latest) {
            Some((at, value)) => (*at, value),
            None => (0, &self.initial_value),
        }
    }

    /// Returns `None` if the version of `snapshot` may have been discarded.
    pub(super) fn read_snapshot(&self, key: u32, snapshot: Timestamp) -> Option<&StoredValue> {
        let Some(Versions { earlier, latest }) = self.versions.get(&key) else {
            return Some(&self.initial_value);
        };

        let mut versions = earlier.iter().chain([latest]);
        match versions.rfind(|(at, _)| *at <= snapshot) {
            Some((_, value)) => Some(value),
            None => (earlier.len() + 1 < self.max_versions).then_some(&self.initial_value),
        }
    }

    pub(super) fn find_outcome(&self, branch: BranchId) -> Option<Decision> {
        let (_, _, decision) = self
            .list_outcomes()
            .iter()
            .rfind(|(_, id, _)| *id == branch)?;
        Some(*decision)
    }

    pub(super) fn remembers_transaction(&self, txn: TxnId) -> bool {
        self.list_outcomes().iter().any(|(id, ..)| *id == txn)
    }
}

impl StateMachine for Ledger {
    type Command = Entry;
    type Answer = ();

    fn create_empty(_: usize, _: bool) -> Self {
        unreachable!("a member starts with `Ledger::new`")
    }

    /// The leader learns from [`Ledger::count_applied_entries`] that its entry is committed.
    fn apply(&mut self, entry: &Entry) -> Option<LogResponse<()>> {
        if self.apply_entry(entry) {
            self.digest = Digest::of((self.digest, entry));
        }
        None
    }

    fn read(&self, _: u32) {}

    fn digest(&self) -> u64 {
        self.digest
    }

    fn size(&self) -> u64 {
        let results = self.latest_commits.values().flat_map(|(_, all)| all.iter());
        let results = u64::from(count_value_bytes(results));

        let prepared: u32 = self.prepared.values().map(|branch| branch.size()).sum();
        let rows = self.open.len() + self.latest_commits.len() + self.list_outcomes().len();
        let headers = u64::from(HEADER_BYTES) * (rows as u64 + 2);

        self.version_bytes + results + u64::from(prepared) + headers
    }
}

impl Hash for Ledger {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        if !Fingerprint::is::<H>() {
            return self.digest.hash(hasher);
        }

        // Only the members of a group keep the digest.
        let Ledger {
            term,
            applied,
            digest,
            epoch,
            open,
            latest_commits,
            max_logged_id,
            initial_value,
            versions,
            max_versions,
            version_bytes,
            prepared,
            outcomes,
            max_outcomes,
            clock_bound,
            lineage,
        } = self;
        (
            term,
            applied,
            digest,
            epoch,
            open,
            latest_commits,
            max_logged_id,
        )
            .hash(hasher);
        (
            initial_value,
            versions,
            max_versions,
            version_bytes,
            prepared,
            outcomes,
            max_outcomes,
            clock_bound,
            lineage,
        )
            .hash(hasher);
    }
}

/// A trace must not contain the whole state.
impl fmt::Debug for Ledger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ledger")
            .field("epoch", &self.epoch)
            .field("open", &self.open.len())
            .field("prepared", &self.prepared.len())
            .field("keys", &self.versions.len())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_after_a_gap_or_a_new_term_have_no_effect() {
        let mut ledger = Ledger::default();
        let mut apply = |term, sequence, epoch| {
            let records = Arc::new([Record::Epoch(epoch)]);
            ledger.apply_entry(&Entry {
                term,
                sequence,
                records,
            });
            ledger.epoch
        };

        assert_eq!(apply(1, 0, 1), 1);
        assert_eq!(apply(1, 2, 2), 1, "entry 1 is lost");
        assert_eq!(apply(3, 0, 3), 3);
        assert_eq!(apply(1, 1, 4), 3, "term 1 has ended");
        assert_eq!(apply(2, 0, 5), 3, "term 2 begins too late");
        assert_eq!(apply(3, 1, 6), 6);
    }
}
