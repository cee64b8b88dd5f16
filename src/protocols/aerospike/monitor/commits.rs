//! Checks the masters and the committed versions of SC.
//!
//! `revive` accepts the loss of the commits that a dead partition had. Such a record may return to
//! any earlier version until it commits again. All other records, and all later commits, remain
//! checked.

use std::collections::BTreeMap;

use super::super::exchange::REGIME_STEP;
use super::super::layout::PartitionId;
use super::super::record::Record;
use super::super::rollback::Rollbacks;
use super::{Check, Event, find_stored_record};
use crate::base::{HashTable, NodeId, SimTime};
use crate::monitor::{Evidence, ObservationId, Observations};

pub(super) struct Commits {
    /// The first working master of each regime. The key contains the partition, its number of
    /// revivals, and the regime. Lost disks can reset regimes.
    masters: HashTable<(PartitionId, u32, u32), NodeId>,
    /// Counts the reports of nodes that have revived each partition.
    revivals: HashTable<PartitionId, u32>,
    /// The latest committed version of each key. Only `revive` removes an entry.
    committed: BTreeMap<(PartitionId, u32), Commit>,
    /// The keys whose commit `revive` has given up, until a transaction reads a later commit.
    revived: HashTable<u32, RevivedRecord>,
    /// Receives each return of a revived record to an earlier value.
    pub(super) rollbacks: Rollbacks,
}

#[derive(Clone, Copy)]
pub(super) struct Commit {
    pub(super) regime: u32,
    pub(super) generation: u32,
    pub(super) value: i64,
    /// The time of the first report of this commit.
    pub(super) at: SimTime,
}

struct RevivedRecord {
    /// The latest value that clients may have seen.
    value: Option<i64>,
    /// The values that masters have written since the revival.
    written: Vec<i64>,
}

impl Commits {
    pub(super) fn new(rollbacks: Rollbacks) -> Self {
        Commits {
            masters: HashTable::new(),
            revivals: HashTable::new(),
            committed: BTreeMap::new(),
            revived: HashTable::new(),
            rollbacks,
        }
    }

    /// The partition has been dead since `dead_since`. A node with an old view can revive it much
    /// later.
    pub(super) fn revive(&mut self, partition: PartitionId, dead_since: SimTime) {
        *self.revivals.get_or_insert_with(partition, || 0) += 1;

        let lost: Vec<(u32, i64)> = self
            .committed
            .range((partition, 0)..=(partition, u32::MAX))
            .filter(|(_, commit)| commit.at <= dead_since)
            .map(|(&(_, key), commit)| (key, commit.value))
            .collect();

        for (key, committed) in lost {
            self.committed.remove(&(partition, key));

            // After an earlier revival, a re-replication can commit an old value that no client has
            // read yet.
            let value = match self.revived.get(&key) {
                Some(earlier) if !earlier.written.contains(&committed) => earlier.value,
                _ => Some(committed),
            };

            let written = Vec::new();
            self.revived.insert(key, RevivedRecord { value, written });
        }
    }

    pub(super) fn track_write(&mut self, key: u32, value: i64) {
        if let Some(revived) = self.revived.get_mut(&key) {
            revived.written.push(value);
        }
    }

    pub(super) fn check_master(
        &mut self,
        node: NodeId,
        partition: PartitionId,
        regime: u32,
        earlier: &Observations<Event>,
    ) -> Check {
        let revivals = self.revivals.get(&partition).copied().unwrap_or(0);
        let first = *self
            .masters
            .get_or_insert_with((partition, revivals, regime), || node);
        if first == node {
            return Ok(());
        }

        let message = format!(
            "{first} and {node} are both masters of partition {partition:?} in regime {regime}"
        );
        let other = earlier.find_first(|master, event| {
            master == first
                && matches!(*event, Event::Master { partition: p, regime: r } if (p, r) == (partition, regime))
        });

        Err(Evidence::new("two-masters", message)
            .with_nodes([first, node])
            .with_clash(other))
    }

    /// The acknowledgements of an old regime can arrive after a commit of a later regime.
    pub(super) fn check_commit(
        &mut self,
        node: NodeId,
        key: u32,
        commit: Commit,
        earlier: &Observations<Event>,
    ) -> Check {
        let latest = self
            .committed
            .entry((PartitionId::of_key(key), key))
            .or_insert(commit);
        let known = *latest;
        let (older, newer) = if commit.order() > known.order() {
            (known, commit)
        } else {
            (commit, known)
        };
        *latest = newer;

        let is_same_write = newer.generation == older.generation && newer.value == older.value;
        if newer.generation > older.generation || is_same_write {
            return Ok(());
        }

        let message = format!(
            "{} conflicts with the committed {} of key {key}",
            commit.describe(),
            known.describe()
        );

        Err(Evidence::new("conflicting-commit", message)
            .with_nodes([node])
            .with_clash(known.find_report(key, earlier)))
    }

    pub(super) fn check_full_replica(
        &self,
        node: NodeId,
        partition: PartitionId,
        regime: u32,
        records: &[(u32, Record)],
        earlier: &Observations<Event>,
    ) -> Check {
        for (&(_, key), commit) in self.committed.range((partition, 0)..=(partition, u32::MAX)) {
            let stored = records
                .binary_search_by_key(&key, |(key, _)| *key)
                .ok()
                .map(|at| records[at].1);
            let has_commit =
                stored.is_some_and(|one| (one.regime, one.generation) >= commit.order());

            if !has_commit && commit.regime < regime + REGIME_STEP {
                let message = format!(
                    "{node} is a full replica without the committed {} of key {key}",
                    commit.describe()
                );
                let evidence = Evidence::new("missing-commit", message).with_nodes([node]);
                return Err(evidence.with_clash(commit.find_report(key, earlier)));
            }
        }

        Ok(())
    }

    pub(super) fn check_read(
        &mut self,
        node: NodeId,
        key: u32,
        record: Option<Record>,
        earlier: &Observations<Event>,
    ) -> Check {
        let commit = self
            .committed
            .get(&(PartitionId::of_key(key), key))
            .map(|commit| commit.order());
        let read = record.map(|record| (record.regime, record.generation));

        if read >= commit
            && let Some(revived) = self.revived.get_mut(&key)
        {
            let value = record.map(|record| record.value);
            let is_new = value.is_some_and(|value| revived.written.contains(&value));
            if revived.value != value && !is_new {
                self.rollbacks.add(key, value);
            }
            revived.value = value;

            // Until its next commit, a revived record may have any earlier version.
            if commit.is_none() {
                return Ok(());
            }
            self.revived.remove(&key);
        }

        let Some(record) = record else {
            return Ok(());
        };
        if read <= commit {
            return Ok(());
        }

        let version = Commit {
            regime: record.regime,
            generation: record.generation,
            value: record.value,
            at: SimTime::ZERO,
        };
        let message = format!(
            "{node} reads the uncommitted {} of key {key}",
            version.describe()
        );

        Err(Evidence::new("uncommitted-read", message)
            .with_nodes([node])
            .with_clash(find_stored_record(earlier, node, key)))
    }
}

impl Commit {
    fn order(self) -> (u32, u32) {
        (self.regime, self.generation)
    }

    fn find_report(self, key: u32, earlier: &Observations<Event>) -> Option<ObservationId> {
        earlier.find_first(|_, event| match *event {
            Event::Committed {
                key: own,
                regime,
                generation,
                ..
            } => own == key && (regime, generation) == self.order(),
            _ => false,
        })
    }

    fn describe(self) -> String {
        let kind = if self.value < 0 { "tombstone" } else { "value" };
        format!(
            "{kind} {} (regime {}, generation {})",
            self.value, self.regime, self.generation
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create_commit(regime: u32, generation: u32, value: i64, at: u64) -> Commit {
        Commit {
            regime,
            generation,
            value,
            at: SimTime::from_ns(at),
        }
    }

    fn check_commit(commits: &mut Commits, key: u32, commit: Commit) -> Check {
        commits.check_commit(NodeId(0), key, commit, &Observations::default())
    }

    #[test]
    fn revive_excuses_only_earlier_commits_of_its_partition() {
        let mut commits = Commits::new(Rollbacks::default());
        let read = |commits: &mut Commits, key| {
            assert_eq!(
                commits.check_read(NodeId(0), key, None, &Observations::default()),
                Ok(())
            );
            commits.rollbacks.count()
        };

        for key in [0, 1] {
            assert_eq!(
                check_commit(&mut commits, key, create_commit(2, 5, 50, 1)),
                Ok(())
            );
        }

        commits.revive(PartitionId::of_key(0), SimTime::from_ns(2));
        assert_eq!([1, 0, 0].map(|key| read(&mut commits, key)), [0, 1, 1]);
        assert!(check_commit(&mut commits, 1, create_commit(4, 1, 60, 3)).is_err());
        assert_eq!(
            check_commit(&mut commits, 0, create_commit(4, 1, 60, 3)),
            Ok(())
        );

        commits.revive(PartitionId::of_key(0), SimTime::from_ns(2));
        assert_eq!(read(&mut commits, 0), 1);
        assert!(check_commit(&mut commits, 0, create_commit(6, 1, 70, 4)).is_err());
    }

    #[test]
    fn second_revive_keeps_a_rollback_that_is_unread() {
        let mut commits = Commits::new(Rollbacks::default());
        for commit in [create_commit(2, 5, 50, 1), create_commit(4, 1, 10, 2)] {
            assert_eq!(check_commit(&mut commits, 0, commit), Ok(()));
            commits.revive(PartitionId::of_key(0), commit.at);
        }

        let record = Record {
            value: 10,
            regime: 4,
            generation: 1,
            updated: SimTime::ZERO,
            is_replicated: true,
        };
        assert_eq!(
            commits.check_read(NodeId(0), 0, Some(record), &Observations::default()),
            Ok(())
        );
        assert_eq!(commits.rollbacks.count(), 1);
    }
}
