//! The documents of a DB server, their journal on the disk, and the log that a secondary polls.
//!
//! With `wait_for_sync`, every change is durable before a later message leaves the server. Without
//! it, changes wait in the page cache for the next `sync`. The page cache survives a stop of the
//! task, but no crash of the node. Copying, creating and deleting a shard always wait for the disk.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;

use super::config::Config;
use super::ids::ShardId;
use super::message::Origin;
use super::monitor::Event;
use super::task::Ctx;
use crate::base::mix_bits;
use crate::process::{Lineage, RecoveredJournal, RequestId};
use crate::replication::payload_sizes;
use crate::workload::Answer;

/// A synchronisation compares this many hashes, like one level of ArangoDB's Merkle tree.
pub(super) const BUCKETS: usize = 64;

pub(super) type Documents = BTreeMap<u32, Document>;

#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub(super) struct Document {
    /// `None` if a restore has removed the document.
    pub(super) value: Option<i64>,
    /// Identifies the write that produced the document. A synchronisation compares only revisions.
    pub(super) revision: Revision,
    /// The writes of clients that the document contains, for the account of lost writes.
    pub(super) lineage: Lineage,
}

impl fmt::Debug for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Document")
            .field("value", &self.value)
            .field("revision", &self.revision)
            .finish()
    }
}

/// The epoch of a leader, and the tick of the write within that epoch.
pub(super) type Revision = (u64, u64);

/// One server's copy of a shard.
#[derive(Clone, Hash, Default, Debug)]
pub(super) struct ShardData {
    /// The documents by key. No write removes a key. Only a synchronisation does.
    pub(super) documents: Documents,
    /// The latest write of each origin, so that a retry has no second effect. It is replicated with
    /// the documents, so a new leader also recognises a retry.
    pub(super) answers: BTreeMap<Origin, (RequestId, Answer)>,
    /// The leader's version of the Plan when it sent this copy, or 0 if a leader created the copy
    /// empty. Only a later Plan may delete the copy.
    pub(super) plan_version: u64,
}

/// The effect of one write, which the leader computes once for all replicas.
#[derive(Clone, Hash, Debug)]
pub(super) struct Change {
    /// The new documents with their keys, all with the same revision. Empty if a compare-and-set
    /// failed.
    pub(super) documents: Vec<(u32, Document)>,
    /// The client or tool that requested the write.
    pub(super) origin: Origin,
    /// Identifies the write among the requests of `origin`.
    pub(super) id: RequestId,
    /// The answer to the write, and to each retry of it.
    pub(super) answer: Answer,
}

/// A failed sync can leave a gap in the journal, which the `number` of the next record reveals.
#[derive(Clone, Hash, Debug)]
pub(super) enum Record {
    Change {
        number: u64,
        shard: ShardId,
        change: Arc<Change>,
    },
    Checkpoint {
        number: u64,
        shards: Vec<Option<Arc<ShardData>>>,
    },
}

payload_sizes! { Record:
    Change { change } => 16 + change.size(),
    Checkpoint { shards } => 16 + shards.iter().flatten().map(|data| data.size()).sum::<u32>(),
}

/// A point in the log of a primary. Two positions are comparable only if they have the same `log`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct LogPosition {
    /// The reboot id of the node's incarnation, and the number of the checkpoint with which the log
    /// began, or 0. The log begins again after each restart, and after each change that is no
    /// write.
    pub(super) log: (u64, u64),
    /// Number of changes since the log began.
    pub(super) index: u64,
}

/// The shards of one server in memory. They include the writes that are not durable yet.
#[derive(Clone, Debug)]
pub(super) struct Storage {
    /// Indexed by shard id. `None` if the server has no complete copy of the shard.
    shards: Vec<Option<Arc<ShardData>>>,
    /// The number of the latest record in the journal. Each new record gets the next number.
    last_record: u64,
    /// The number of the latest checkpoint, or 0 if there is none.
    ///
    /// Invariant: `last_checkpoint <= last_record`.
    last_checkpoint: u64,
    /// The records up to `last_record` that the disk has not received yet. It is `None` with
    /// `wait_for_sync`.
    page_cache: Option<Vec<Record>>,
    /// The latest changes up to `log_end`, for a secondary to poll. It is `None` in a cluster
    /// without secondaries.
    ///
    /// Invariant: the length is the minimum of `log_end.index` and `log_keep`.
    log: Option<VecDeque<(ShardId, Arc<Change>)>>,
    /// The position that corresponds to the content of `shards`. Meaningless without a `log`.
    log_end: LogPosition,
    /// The keys of the same names.
    checkpoint_after: u64,
    log_keep: usize,
}

impl Change {
    pub(super) fn size(&self) -> u32 {
        48 + 32 * self.documents.len() as u32
    }
}

impl ShardData {
    pub(super) fn read(&self, key: u32) -> Option<i64> {
        self.documents.get(&key)?.value
    }

    /// A missing document has no value and an empty lineage.
    pub(super) fn copy_document(&self, key: u32) -> Document {
        self.documents.get(&key).cloned().unwrap_or_default()
    }

    pub(super) fn size(&self) -> u32 {
        16 + 32 * self.documents.len() as u32 + 48 * self.answers.len() as u32
    }

    fn apply(&mut self, change: &Change) {
        self.documents.extend(change.documents.iter().cloned());
        self.answers
            .insert(change.origin, (change.id, change.answer));
    }

    pub(super) fn hash_buckets(&self) -> [u64; BUCKETS] {
        let mut hashes = [0u64; BUCKETS];
        for (key, document) in &self.documents {
            let (epoch, tick) = document.revision;
            let hash = mix_bits(mix_bits(mix_bits(u64::from(*key)) ^ epoch) ^ tick);
            let bucket = &mut hashes[find_bucket(*key)];
            *bucket = bucket.wrapping_add(hash);
        }

        hashes
    }

    /// Returns the buckets that differ from `hashes` as a bit set, and their documents.
    pub(super) fn find_differences(&self, hashes: &[u64; BUCKETS]) -> (u64, ShardData) {
        let mut buckets = 0;
        for (bucket, own) in self.hash_buckets().iter().enumerate() {
            if *own != hashes[bucket] {
                buckets |= 1 << bucket;
            }
        }

        let mut differences = self.clone();
        differences
            .documents
            .retain(|key, _| is_in_buckets(*key, buckets));
        (buckets, differences)
    }

    /// Returns `differences`, with this copy's documents of the other buckets.
    pub(super) fn merge_differences(&self, buckets: u64, differences: &ShardData) -> ShardData {
        debug_assert!(
            differences
                .documents
                .keys()
                .all(|key| is_in_buckets(*key, buckets)),
            "a copy contains only documents of the buckets that differ"
        );

        let mut merged = differences.clone();
        for (key, document) in &self.documents {
            if !is_in_buckets(*key, buckets) {
                merged.documents.insert(*key, document.clone());
            }
        }

        merged
    }
}

fn find_bucket(key: u32) -> usize {
    mix_bits(key.into()) as usize % BUCKETS
}

fn is_in_buckets(key: u32, buckets: u64) -> bool {
    buckets >> find_bucket(key) & 1 == 1
}

impl Storage {
    /// Returns `None` if a durable record is corrupted. The server then refuses to start, as
    /// RocksDB does. `log` is the reboot id if the server must keep a log for a secondary.
    pub(super) fn recover(
        config: &Config,
        journal: RecoveredJournal<Record>,
        log: Option<u64>,
        ctx: &mut Ctx,
    ) -> Option<Self> {
        if journal.has_lost_records {
            return None;
        }

        let mut storage = Storage {
            shards: vec![None; config.shards as usize],
            checkpoint_after: config.checkpoint_after,
            log_keep: config.log_keep,
            last_record: 0,
            last_checkpoint: 0,
            page_cache: (!config.wait_for_sync).then(Vec::new),
            log: log.map(|_| VecDeque::new()),
            log_end: LogPosition {
                log: (log.unwrap_or(0), 0),
                index: 0,
            },
        };

        // The changes after a gap may depend on the missing one, so recovery skips them.
        let mut has_gap = false;
        for record in journal.records {
            match record {
                Record::Checkpoint { number, shards } => {
                    storage.shards = shards;
                    storage.last_record = number;
                    storage.last_checkpoint = number;
                    has_gap = false;
                }
                Record::Change {
                    number,
                    shard,
                    change,
                } => {
                    has_gap |= number != storage.last_record + 1;
                    storage.last_record = number;
                    if !has_gap && let Some(data) = &mut storage.shards[shard] {
                        Arc::make_mut(data).apply(&change);
                    }
                }
            }
        }

        // Without a checkpoint, the next recovery would also skip all new changes.
        if has_gap {
            storage.write_checkpoint(ctx);
        }

        for shard in 0..storage.shards.len() {
            storage.report_content(shard, ctx);
        }
        Some(storage)
    }

    pub(super) fn get(&self, shard: ShardId) -> Option<&ShardData> {
        self.shards[shard].as_deref()
    }

    pub(super) fn shards(&self) -> &[Option<Arc<ShardData>>] {
        &self.shards
    }

    /// Returns a bit set.
    pub(super) fn list_stored_shards(&self) -> u64 {
        let mut stored = 0;
        for (shard, data) in self.shards.iter().enumerate() {
            if data.is_some() {
                stored |= 1 << shard;
            }
        }

        stored
    }

    pub(super) fn apply(&mut self, shard: ShardId, change: &Arc<Change>, ctx: &mut Ctx) {
        let data = self.shards[shard]
            .as_mut()
            .expect("a server receives changes only after a full copy");
        Arc::make_mut(data).apply(change);

        self.last_record += 1;
        let record = Record::Change {
            number: self.last_record,
            shard,
            change: change.clone(),
        };
        if let Some(page_cache) = &mut self.page_cache {
            page_cache.push(record);
        } else {
            ctx.persist(record);
        }

        for (key, document) in &change.documents {
            ctx.observe(Event::Stored {
                shard,
                key: *key,
                value: document.value,
                revision: document.revision,
            });
        }

        if let Some(log) = &mut self.log {
            log.push_back((shard, change.clone()));
            if log.len() > self.log_keep {
                log.pop_front();
            }

            self.log_end.index += 1;
            debug_assert!(
                log.len() as u64 == self.log_end.index.min(self.log_keep as u64),
                "the log has the latest changes since its beginning"
            );
        }

        if self.page_cache.is_none() {
            self.shorten_journal(ctx);
        }
    }

    /// Starts to sync the page cache. No message waits for these writes.
    pub(super) fn sync(&mut self, ctx: &mut Ctx) {
        let page_cache = self
            .page_cache
            .as_mut()
            .expect("with `wait_for_sync`, each change has its own sync");
        for record in page_cache.drain(..) {
            ctx.write(record);
        }

        self.shorten_journal(ctx);
    }

    fn shorten_journal(&mut self, ctx: &mut Ctx) {
        if self.last_record - self.last_checkpoint >= self.checkpoint_after {
            self.write_checkpoint(ctx);
        }
    }

    /// Replaces or removes whole shards in one atomic write.
    pub(super) fn replace(&mut self, shards: &[(ShardId, Option<Arc<ShardData>>)], ctx: &mut Ctx) {
        for (shard, data) in shards {
            self.shards[*shard].clone_from(data);
        }

        self.write_checkpoint(ctx);
        for (shard, _) in shards {
            self.report_content(*shard, ctx);
        }

        // The log cannot express this change, so a secondary needs a full copy.
        if let Some(log) = &mut self.log {
            log.clear();
        }
        self.log_end = LogPosition {
            log: (self.log_end.log.0, self.last_record),
            index: 0,
        };
    }

    pub(super) fn log_end(&self) -> LogPosition {
        self.log_end
    }

    /// Returns `None` if the log no longer contains all changes after `position`.
    pub(super) fn read_log(
        &self,
        position: LogPosition,
    ) -> Option<impl Iterator<Item = &(ShardId, Arc<Change>)>> {
        let log = self.log.as_ref()?;
        if position.log != self.log_end.log {
            return None;
        }

        let missing = self.log_end.index.checked_sub(position.index)?;
        let start = log.len().checked_sub(missing as usize)?;
        Some(log.range(start..))
    }

    pub(super) fn digest(&self) -> u64 {
        self.shards
            .iter()
            .flatten()
            .flat_map(|data| data.hash_buckets())
            .fold(0, u64::wrapping_add)
    }

    /// The checkpoint contains the changes in the page cache. Later messages wait for it.
    pub(super) fn write_checkpoint(&mut self, ctx: &mut Ctx) {
        if let Some(page_cache) = &mut self.page_cache {
            page_cache.clear();
        }

        self.last_record += 1;
        self.last_checkpoint = self.last_record;

        let checkpoint = Record::Checkpoint {
            number: self.last_record,
            shards: self.shards.clone(),
        };
        ctx.compact(vec![checkpoint]);
    }

    fn report_content(&self, shard: ShardId, ctx: &mut Ctx) {
        let documents = self.get(shard).into_iter().flat_map(|data| &data.documents);
        let revisions = documents
            .map(|(key, document)| (*key, document.revision))
            .collect();
        ctx.observe(Event::Loaded { shard, revisions });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create_shard(documents: impl Iterator<Item = (u32, u64)>) -> ShardData {
        let create = |(key, tick)| {
            let document = Document {
                value: Some(tick as i64),
                revision: (1, tick),
                ..Document::default()
            };
            (key, document)
        };

        ShardData {
            documents: documents.map(create).collect(),
            ..ShardData::default()
        }
    }

    #[test]
    fn sync_copies_only_buckets_that_differ() {
        let leader = create_shard((0..1_000).map(|key| (key, 1)).chain([(7, 2)]));

        // The follower lacks a write, and has a write that the leader never stored.
        let follower = create_shard((0..1_000).map(|key| (key, 1)).chain([(5_000, 3)]));
        let (buckets, differences) = leader.find_differences(&follower.hash_buckets());
        assert!(
            (1..60).contains(&differences.documents.len()),
            "{}",
            differences.documents.len()
        );
        assert_eq!(
            follower.merge_differences(buckets, &differences).documents,
            leader.documents
        );
    }
}
