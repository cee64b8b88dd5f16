//! The records and the partition versions of a node, in memory and on the disk.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::balance::{Content, Version};
use super::config::{Bug, Config};
use super::layout::{Layout, PartitionId};
use super::membership::{RosterId, Rosters};
use super::monitor::Event;
use super::node::Ctx;
use super::record::Record;
use super::versions::{VersionRuns, Versions};
use crate::base::JournalId;
use crate::process::{Boot, BootKind, OnCorruption, Payload};

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum DiskRecord {
    Record {
        key: u32,
        record: Record,
    },
    Version {
        index: usize,
        version: Version,
    },
    AllVersions {
        regime: u32,
        versions: VersionRuns,
        rosters: Rosters,
        is_trusted: bool,
    },
}

impl Payload for DiskRecord {}

/// Partitions are indexed like `Layout::partitions`. A partition with `Content::Nothing` has no
/// records.
#[derive(Clone)]
pub(super) struct Storage {
    config: Config,
    layout: Rc<Layout>,
    /// The highest regime for which the node was ready to commit. It never decreases on an intact
    /// disk.
    regime: u32,
    /// The rosters of all exchanges in which the node was ready to commit.
    rosters: Rosters,
    /// True if the disk has every record that the node has acknowledged: while the node runs with
    /// `commit_to_device`, and after a clean shutdown. The next start reads the flag.
    is_trusted: bool,
    /// The version of each partition. Each change is durable before the node sends a message that
    /// depends on it.
    versions: Versions,
    /// The winning version of each record, by partition index and key. Tombstones stay.
    records: BTreeMap<(usize, u32), Record>,
    /// The keys that have changed since the last flush, each with its version on the disk. Always
    /// empty with `commit_to_device`.
    unflushed: BTreeMap<u32, Option<Record>>,
    /// Number of appends that the journal may still take. At 0, the next append or flush replaces
    /// the journal with the current state.
    appends_until_compaction: usize,
}

impl Storage {
    /// An empty disk has the rosters `initial`.
    pub(super) fn recover(
        config: Config,
        layout: Rc<Layout>,
        initial: Rosters,
        mut boot: Boot<DiskRecord>,
        ctx: &mut Ctx,
    ) -> Self {
        let mut storage = Storage {
            config,
            regime: 0,
            rosters: initial,
            is_trusted: boot.kind == BootKind::First,
            versions: Versions::new(layout.partitions.len()),
            layout,
            records: BTreeMap::new(),
            unflushed: BTreeMap::new(),
            appends_until_compaction: 0,
        };

        // The model does not tolerate corrupt records, so it has no reaction to them.
        let journal = boot.recover(JournalId::default(), OnCorruption::Ignore);
        let is_empty = journal.records.is_empty();
        for record in journal.records {
            storage.replay(record);
        }

        if is_empty && config.has_bug(Bug::TrustsEmptyDisk) {
            storage.is_trusted = true;
        }

        storage.open(is_empty, ctx);
        storage
    }

    /// Starts again after `close` or `discard_unflushed`, without a crash of the host.
    pub(super) fn reopen(&mut self, ctx: &mut Ctx) {
        assert!(self.unflushed.is_empty(), "a stopped node has no memory");
        self.open(false, ctx);
    }

    /// A restarted node is the master of no partition. It stays a full replica only in SC, and only
    /// if it cannot have lost data.
    fn open(&mut self, is_empty: bool, ctx: &mut Ctx) {
        let config = self.config;
        let ignores_flag = !is_empty && config.has_bug(Bug::TrustsUnflushedNode);
        let may_have_lost_data = !self.is_trusted && !ignores_flag;

        if may_have_lost_data {
            ctx.observe(Event::Untrusted);
        } else if !config.is_consistent() && !is_empty {
            let partitions = self.list_partitions_with_data();
            ctx.observe(Event::Recovered { partitions });
        }

        // The flag changes without a write, so the disk does not have a reliable flag.
        for record in self.records.values_mut() {
            record.is_replicated = false;
        }

        self.give_up_roles();
        if config.is_consistent() && may_have_lost_data {
            self.versions.change_all(|version| {
                version.content = version.content.min(Content::Subset);
                version.roster = RosterId::default();
                version.is_evading = true;
                version.is_revived = false;
            });
        }

        self.is_trusted = config.commit_to_device;
        self.compact(ctx);
    }

    fn give_up_roles(&mut self) {
        let is_consistent = self.config.is_consistent();
        self.versions.change_all(|version| {
            version.is_master = false;
            if !is_consistent {
                version.content = version.content.min(Content::Subset);
            }
        });
    }

    /// An orphan that stops serving has the versions of a restarted node
    /// (`as_partition_isolate_version`).
    pub(super) fn isolate(&mut self, ctx: &mut Ctx) {
        self.give_up_roles();
        self.append(self.encode_all_versions(), ctx);
    }

    /// A clean shutdown writes all records and the flag `is_trusted` at once.
    pub(super) fn close(&mut self, ctx: &mut Ctx) {
        self.is_trusted = true;
        self.compact(ctx);
    }

    /// A killed process loses its write buffers.
    pub(super) fn discard_unflushed(&mut self) {
        for (key, flushed) in std::mem::take(&mut self.unflushed) {
            match flushed {
                Some(record) => self.records.insert(self.locate(key), record),
                None => self.records.remove(&self.locate(key)),
            };
        }
    }

    fn list_partitions_with_data(&self) -> Vec<PartitionId> {
        self.layout
            .partitions
            .iter()
            .zip(self.versions.iter())
            .filter(|(_, version)| version.content != Content::Nothing)
            .map(|(partition, _)| *partition)
            .collect()
    }

    fn replay(&mut self, stored: DiskRecord) {
        match stored {
            DiskRecord::Record { key, record } => {
                self.records.insert(self.locate(key), record);
            }
            DiskRecord::Version { index, version } => self.apply_version(index, version),
            DiskRecord::AllVersions {
                regime,
                versions,
                rosters,
                is_trusted,
            } => {
                self.regime = regime;
                self.rosters = rosters;
                self.is_trusted = is_trusted;
                for (index, version) in versions.iter().enumerate() {
                    self.apply_version(index, *version);
                }
            }
        }
    }

    fn apply_version(&mut self, index: usize, version: Version) {
        if self.drops_records(index, version) {
            let keys: Vec<u32> = self.list_records(index).map(|(key, _)| key).collect();
            for key in keys {
                self.records.remove(&(index, key));
                self.unflushed.remove(&key);
            }
        }
        self.versions.set(index, version);
    }

    fn drops_records(&self, index: usize, version: Version) -> bool {
        version.content == Content::Nothing && self.versions[index].content != Content::Nothing
    }

    fn locate(&self, key: u32) -> (usize, u32) {
        (self.layout.index_of_key(key), key)
    }

    /// The highest regime for which the node was ready to commit.
    pub(super) fn regime(&self) -> u32 {
        self.regime
    }

    pub(super) fn rosters(&self) -> &Rosters {
        &self.rosters
    }

    pub(super) fn versions(&self) -> &Versions {
        &self.versions
    }

    pub(super) fn list_records(&self, index: usize) -> impl Iterator<Item = (u32, Record)> {
        self.records
            .range((index, 0)..=(index, u32::MAX))
            .map(|(&(_, key), record)| (key, *record))
    }

    pub(super) fn get(&self, key: u32) -> Option<Record> {
        self.records.get(&self.locate(key)).copied()
    }

    pub(super) fn set_version(&mut self, index: usize, version: Version, ctx: &mut Ctx) {
        self.observe_drop(index, version, ctx);
        self.apply_version(index, version);
        self.append(DiskRecord::Version { index, version }, ctx);
    }

    /// Stores `regime` and `rosters`, and promises the regime for all partitions except
    /// `unavailable`, in one write.
    pub(super) fn promise(
        &mut self,
        regime: u32,
        rosters: &Rosters,
        unavailable: &[PartitionId],
        ctx: &mut Ctx,
    ) {
        self.rosters = rosters.clone();

        let old = |id: &PartitionId| {
            let index = self.layout.index_of(*id);
            (index, self.versions[index])
        };
        let unchanged: Vec<_> = unavailable.iter().map(old).collect();

        self.versions
            .change_all(|version| version.promised = regime);
        self.update_versions(regime, unchanged, ctx);
    }

    /// Changes the regime and the versions of several partitions in one write.
    pub(super) fn update_versions(
        &mut self,
        regime: u32,
        changes: Vec<(usize, Version)>,
        ctx: &mut Ctx,
    ) {
        self.regime = regime;
        for (index, version) in changes {
            self.observe_drop(index, version, ctx);
            self.apply_version(index, version);
        }

        self.append(self.encode_all_versions(), ctx);
    }

    fn encode_all_versions(&self) -> DiskRecord {
        DiskRecord::AllVersions {
            regime: self.regime,
            versions: self.versions.encode(),
            rosters: self.rosters.clone(),
            is_trusted: self.is_trusted,
        }
    }

    fn observe_drop(&self, index: usize, version: Version, ctx: &mut Ctx) {
        if self.drops_records(index, version) {
            let keys = self.list_records(index).map(|(key, _)| key).collect();
            ctx.observe(Event::Dropped {
                partition: self.layout.partitions[index],
                keys,
            });
        }
    }

    /// Stores `record` if it wins against the stored version. Of equal versions, the replicated one
    /// wins.
    pub(super) fn merge(&mut self, key: u32, record: Record, ctx: &mut Ctx) {
        let order = match self.get(key) {
            Some(stored) => record.compare(&stored, &self.config),
            None => Ordering::Greater,
        };

        match order {
            Ordering::Greater => self.put(key, record, ctx),
            Ordering::Equal if record.is_replicated => self.mark_replicated(key, record),
            _ => {}
        }
    }

    /// Like `merge`, but a replica write has its own order in AP.
    pub(super) fn merge_replica_write(&mut self, key: u32, record: Record, ctx: &mut Ctx) {
        let Some(stored) = self.get(key) else {
            return self.put(key, record, ctx);
        };

        let order = record.compare_replica_write(&stored, &self.config);
        if order == record.compare(&stored, &self.config) {
            return self.merge(key, record, ctx);
        }

        let [winner, loser] = if order.is_gt() {
            [record, stored]
        } else {
            [stored, record]
        };
        ctx.observe(Event::Overruled { key, winner, loser });
        if order.is_gt() {
            self.put(key, record, ctx);
        }
    }

    pub(super) fn mark_replicated(&mut self, key: u32, record: Record) {
        if let Some(stored) = self.records.get_mut(&self.locate(key))
            && stored.compare(&record, &self.config).is_eq()
        {
            stored.is_replicated = true;
        }
    }

    pub(super) fn put(&mut self, key: u32, record: Record, ctx: &mut Ctx) {
        let replaced = self.records.insert(self.locate(key), record);
        ctx.observe(Event::Stored { key, record });
        if record.is_tombstone() && self.config.has_bug(Bug::DeletesWithoutTombstone) {
            return;
        }

        if self.config.commit_to_device {
            self.append(DiskRecord::Record { key, record }, ctx);
        } else {
            self.unflushed.entry(key).or_insert(replaced);
        }
    }

    pub(super) fn flush(&mut self, ctx: &mut Ctx) {
        for key in std::mem::take(&mut self.unflushed).into_keys() {
            if let Some(record) = self.get(key) {
                ctx.write(DiskRecord::Record { key, record });
                self.appends_until_compaction = self.appends_until_compaction.saturating_sub(1);
            }
        }

        if self.appends_until_compaction == 0 {
            self.compact(ctx);
        }
    }

    fn append(&mut self, record: DiskRecord, ctx: &mut Ctx) {
        if self.appends_until_compaction == 0 {
            return self.compact(ctx);
        }
        self.appends_until_compaction -= 1;
        ctx.persist(record);
    }

    fn compact(&mut self, ctx: &mut Ctx) {
        let mut all = Vec::with_capacity(1 + self.records.len());
        all.push(self.encode_all_versions());
        for (&(_, key), &record) in &self.records {
            all.push(DiskRecord::Record { key, record });
        }

        self.unflushed.clear();
        self.appends_until_compaction = self.config.compaction_appends + all.len();
        ctx.compact(all);
    }
}
