//! What lists and registers share: versions whose order is open, and updates of one version.

use std::ops::Range;

use petgraph::unionfind::UnionFind;

use super::AnomalyType;
use super::anomaly::Evidence;
use super::findings::Findings;
use super::graph::{Edge, EdgeKind};
use super::input::{Access, NONE, Transactions};
use super::writes::{Write, Writes};

/// The committed final writes whose order on their key no read shows.
#[derive(Default)]
pub(super) struct OpenVersions {
    /// Sorted by their transaction.
    pub(super) all: Vec<OpenVersion>,
    readers: Vec<Access>,
}

pub(super) struct OpenVersion {
    pub(super) key: u32,
    pub(super) writer: Access,
    /// A part of [`OpenVersions::readers`]. The writer is not among them.
    readers: Range<u32>,
}

/// Two versions of one key, in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Pair {
    pub(super) earlier: u32,
    pub(super) later: u32,
}

impl Pair {
    pub(super) fn reverse(self) -> Pair {
        Pair {
            earlier: self.later,
            later: self.earlier,
        }
    }
}

impl OpenVersions {
    pub(super) fn push(&mut self, write: &Write, readers: impl IntoIterator<Item = Access>) {
        let start = self.readers.len() as u32;
        self.readers.extend(readers);
        self.all.push(OpenVersion {
            key: write.key,
            writer: write.access,
            readers: start..self.readers.len() as u32,
        });
    }

    pub(super) fn get(&self, version: u32) -> &OpenVersion {
        &self.all[version as usize]
    }

    pub(super) fn readers_of(&self, version: u32) -> &[Access] {
        let readers = &self.get(version).readers;
        &self.readers[readers.start as usize..readers.end as usize]
    }

    /// Returns the edges that follow from the order of `pair`, each with its source.
    pub(super) fn list_edges(&self, pair: Pair) -> impl Iterator<Item = (u32, Edge)> {
        let to = self.get(pair.later).writer;
        let edge = move |from: Access, kind| {
            (
                from.transaction,
                Edge {
                    to: to.transaction,
                    kind,
                    from_step: from.step,
                    to_step: to.step,
                },
            )
        };

        let readers = self.readers_of(pair.earlier).iter();
        let others = readers.filter(move |read| read.transaction != to.transaction);
        let overwrite = edge(self.get(pair.earlier).writer, EdgeKind::WriteWrite);

        // The latest reader moves the writer farthest, so that the other edges move nothing.
        [overwrite].into_iter().chain(
            others
                .rev()
                .map(move |&read| edge(read, EdgeKind::ReadWrite)),
        )
    }

    /// Returns an upper bound of [`OpenVersions::list_edges`].
    pub(super) fn count_edges(&self, pair: Pair) -> usize {
        1 + self.get(pair.earlier).readers.len()
    }

    /// Keys that one transaction uses are in one group. Returns the number of versions in the group
    /// of each key.
    pub(super) fn measure_groups_of_keys(&self, transactions: &Transactions) -> Vec<u32> {
        let keys = transactions.packed.count_keys();
        let mut groups = UnionFind::<u32>::new(keys);
        for transaction in &transactions.all {
            for step in transaction.steps.clone().skip(1) {
                groups.union(transactions.step(step - 1).key, transactions.step(step).key);
            }
        }

        let groups = groups.into_labeling();
        let mut sizes = vec![0; keys];
        for version in &self.all {
            sizes[groups[version.key as usize] as usize] += 1;
        }
        groups.iter().map(|&group| sizes[group as usize]).collect()
    }

    pub(super) fn find_zone(&self, transactions: &Transactions, version: u32) -> Zone {
        let OpenVersion { key, writer, .. } = *self.get(version);
        let end = |access: &Access| transactions.get(access.transaction).acknowledged();
        let start = |access: &Access| transactions.get(access.transaction).invoked;

        let mut zone = Zone {
            key,
            earliest: writer,
            latest: writer,
        };
        for &read in self.readers_of(version) {
            zone.earliest = std::cmp::min_by_key(zone.earliest, read, end);
            zone.latest = std::cmp::max_by_key(zone.latest, read, start);
        }
        zone
    }
}

/// The real time in which a key certainly had a version.
pub(super) struct Zone {
    pub(super) key: u32,
    /// The use of the version that was acknowledged first.
    pub(super) earliest: Access,
    /// The use of the version that was invoked last.
    pub(super) latest: Access,
}

/// Finds transactions that first read the same version of a key, and then write the key. A version
/// has the number of its write. The initial versions of the keys follow the writes.
pub(super) struct LostUpdates {
    /// For each version, the first transaction that updated it, or `NONE`.
    updaters: Vec<u32>,
    writes: u32,
}

impl LostUpdates {
    pub(super) fn new(writes: &Writes, keys: usize) -> Self {
        LostUpdates {
            updaters: vec![NONE; writes.all.len() + keys],
            writes: writes.all.len() as u32,
        }
    }

    pub(super) fn initial_version(&self, key: u32) -> u32 {
        self.writes + key
    }

    /// Records that the transaction of `read` has read `version`, and then written its key.
    pub(super) fn add_update(
        &mut self,
        transactions: &Transactions,
        version: u32,
        read: Access,
        findings: &mut Findings,
    ) {
        let first = &mut self.updaters[version as usize];
        if *first == NONE {
            *first = read.transaction;
            return;
        }

        let describe = || Evidence::LostUpdate(transactions.version_of_step(read.step));
        findings.add_at_step(
            AnomalyType::LostUpdate,
            &[*first, read.transaction],
            read.step,
            describe,
        );
    }
}

/// Reports `read` if the transaction of `write` wrote the key again. Returns true for a final write.
pub(super) fn check_final(
    transactions: &Transactions,
    writes: &Writes,
    write: u32,
    read: Access,
    findings: &mut Findings,
) -> bool {
    let next = writes.get(write).next;
    if next != NONE {
        let value = |write| transactions.packed.unpack_atom(writes.get(write).value);
        let describe = || Evidence::Intermediate {
            read: value(write),
            next: value(next),
        };
        findings.add_at_step(
            AnomalyType::G1b,
            &[read.transaction, writes.writer(write)],
            read.step,
            describe,
        );
    }

    next == NONE
}
