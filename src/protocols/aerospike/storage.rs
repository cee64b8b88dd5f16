//! The records and the partition versions of a node, in memory and on the disk.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::balance::{Content, Version};
use super::config::{Bug, Config};
use super::layout::{Layout, PartitionId};
use super::monitor::Event;
use super::node::Ctx;
use super::record::Record;
use super::versions::{VersionRuns, Versions};
use crate::base::JournalId;
use crate::process::{Boot, BootKind, OnCorruption, Payload};

/// The journal is compacted after so many appends, plus one for each record.
const MIN_COMPACTION_APPENDS: usize = 1_024;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum DiskRecord {
    Record { key: u32, record: Record },
    Version { index: usize, version: Version },
    AllVersions { regime: u32, versions: VersionRuns },
}

impl Payload for DiskRecord {}

/// Partitions are indexed like `Layout::partitions`. A partition with `Content::Nothing` has no
/// records.
pub(super) struct Storage {
    config: Config,
    layout: Rc<Layout>,
    /// The highest regime for which the node was ready to commit. It is 0 only on an empty disk,
    /// and never decreases on an intact one.
    regime: u32,
    /// The version of each partition. Each change is durable before the node sends a message that
    /// depends on it.
    versions: Versions,
    /// The winning version of each record, by partition index and key. Tombstones stay.
    records: BTreeMap<(usize, u32), Record>,
    /// The keys that have changed since the last flush. Always empty with `commit_to_device`.
    unflushed: BTreeSet<u32>,
    /// Number of appends that the journal may still take. At 0, the next append or flush replaces
    /// the journal with the current state.
    appends_until_compaction: usize,
}

impl Storage {
    pub(super) fn recover(
        config: Config,
        layout: Rc<Layout>,
        mut boot: Boot<DiskRecord>,
        ctx: &mut Ctx,
    ) -> Self {
        let mut storage = Storage {
            config,
            regime: 0,
            versions: Versions::new(layout.partitions.len()),
            layout,
            records: BTreeMap::new(),
            unflushed: BTreeSet::new(),
            appends_until_compaction: 0,
        };

        // The model does not tolerate corrupt records, so it has no reaction to them.
        let journal = boot.recover(JournalId::default(), OnCorruption::Ignore);
        for record in journal.records {
            storage.replay(record);
        }

        storage.demote_recovered_versions(boot.kind, ctx);
        storage.compact(ctx);
        storage
    }

    /// A restarted node is the master of no partition. It stays a full replica only in SC, and only
    /// if it cannot have lost data.
    fn demote_recovered_versions(&mut self, boot: BootKind, ctx: &mut Ctx) {
        let config = self.config;
        let is_empty = self.regime == 0;
        let may_have_lost_data = if is_empty {
            boot != BootKind::First && !config.has_bug(Bug::TrustsEmptyDisk)
        } else {
            !config.commit_to_device && !config.has_bug(Bug::TrustsUnflushedNode)
        };

        if may_have_lost_data {
            ctx.observe(Event::Untrusted);
        } else if !config.is_consistent() && !is_empty {
            let partitions = self.list_partitions_with_data();
            ctx.observe(Event::Recovered { partitions });
        }

        let evades = config.is_consistent() && may_have_lost_data;
        self.versions.change_all(|version| {
            version.is_master = false;
            version.is_evading |= evades;
            if evades || !config.is_consistent() {
                version.content = version.content.min(Content::Subset);
            }
        });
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
                // The flag changes without a write, so the disk does not have a reliable flag.
                let record = Record {
                    is_replicated: false,
                    ..record
                };
                self.records.insert(self.locate(key), record);
            }
            DiskRecord::Version { index, version } => self.apply_version(index, version),
            DiskRecord::AllVersions { regime, versions } => {
                self.regime = regime;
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

    /// Stores `regime`, and promises it for all partitions except `unavailable`, in one write.
    pub(super) fn promise(&mut self, regime: u32, unavailable: &[PartitionId], ctx: &mut Ctx) {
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

    pub(super) fn mark_replicated(&mut self, key: u32, record: Record) {
        if let Some(stored) = self.records.get_mut(&self.locate(key))
            && stored.compare(&record, &self.config).is_eq()
        {
            stored.is_replicated = true;
        }
    }

    pub(super) fn put(&mut self, key: u32, record: Record, ctx: &mut Ctx) {
        self.records.insert(self.locate(key), record);
        ctx.observe(Event::Stored { key, record });
        if record.is_tombstone() && self.config.has_bug(Bug::DeletesWithoutTombstone) {
            return;
        }

        if self.config.commit_to_device {
            self.append(DiskRecord::Record { key, record }, ctx);
        } else {
            self.unflushed.insert(key);
        }
    }

    pub(super) fn flush(&mut self, ctx: &mut Ctx) {
        for key in std::mem::take(&mut self.unflushed) {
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

        self.appends_until_compaction = MIN_COMPACTION_APPENDS + all.len();
        ctx.compact(all);
    }
}
