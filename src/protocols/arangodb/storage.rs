//! The documents of a DB server, their journal on the disk, and the log that a secondary polls.
//!
//! Every change is durable before a later message leaves the server, as with `waitForSync`.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;

use super::ids::ShardId;
use super::message::Origin;
use super::monitor::Event;
use super::task::Ctx;
use crate::base::{Damaged, mix_bits};
use crate::process::{Lineage, RequestId};
use crate::replication::payload_sizes;
use crate::workload::Answer;

/// A synchronisation compares this many hashes, like one level of ArangoDB's Merkle tree.
pub(super) const BUCKETS: usize = 64;
const RECORDS_PER_CHECKPOINT: u64 = 1_000;
/// A secondary that lags further needs a full copy.
const MAX_LOG_LENGTH: usize = 10_000;

pub(super) type Documents = BTreeMap<u32, Document>;

#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct Document {
    /// `None` if a restore has removed the document.
    pub(super) value: Option<i64>,
    pub(super) revision: Revision,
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

#[derive(Clone, Hash, Default, Debug)]
pub(crate) struct ShardData {
    pub(super) documents: Documents,
    /// The latest write of each origin, so that a retry has no second effect.
    pub(super) answers: BTreeMap<Origin, (RequestId, Answer)>,
    /// The leader's version of the Plan when it sent this copy. An older Plan must not delete the
    /// copy.
    pub(super) plan_version: u64,
}

#[derive(Clone, Hash, Debug)]
pub(crate) struct Change {
    pub(super) documents: Vec<(u32, Document)>,
    pub(super) origin: Origin,
    pub(super) id: RequestId,
    pub(super) answer: Answer,
}

/// A failed sync can leave a gap in the journal, which the `number` of the next record reveals.
#[derive(Clone, Hash, Debug)]
pub(crate) enum Record {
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

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct LogPosition {
    /// The log begins again after each restart, and after each change that is no write.
    pub(super) log: (u64, u64),
    pub(super) index: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Storage {
    /// `None` if the server has no complete copy of the shard.
    shards: Vec<Option<Arc<ShardData>>>,
    last_record: u64,
    last_checkpoint: u64,
    /// Only servers with a secondary keep a log.
    log: Option<VecDeque<(ShardId, Arc<Change>)>>,
    log_end: LogPosition,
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
        for (
            key,
            Document {
                revision: (epoch, tick),
                ..
            },
        ) in &self.documents
        {
            let hash = &mut hashes[find_bucket(*key)];
            *hash = hash.wrapping_add(mix_bits(mix_bits(mix_bits(u64::from(*key)) ^ epoch) ^ tick));
        }

        hashes
    }

    /// Returns the buckets that differ from `hashes` as a bit set, and their documents.
    pub(super) fn find_differences(&self, hashes: &[u64; BUCKETS]) -> (u64, ShardData) {
        let own = self.hash_buckets();
        let buckets = (0..BUCKETS)
            .filter(|i| own[*i] != hashes[*i])
            .fold(0, |set, i| set | 1 << i);
        let mut differences = self.clone();
        differences
            .documents
            .retain(|key, _| buckets >> find_bucket(*key) & 1 == 1);
        (buckets, differences)
    }

    pub(super) fn merge_differences(&self, buckets: u64, differences: &ShardData) -> ShardData {
        let mut merged = differences.clone();
        let unchanged = self
            .documents
            .iter()
            .filter(|(key, _)| buckets >> find_bucket(**key) & 1 == 0);
        merged
            .documents
            .extend(unchanged.map(|(key, document)| (*key, document.clone())));
        merged
    }
}

fn find_bucket(key: u32) -> usize {
    mix_bits(key.into()) as usize % BUCKETS
}

impl Storage {
    /// Returns `None` if a durable record is corrupted. The server then refuses to start, as
    /// RocksDB does.
    pub(super) fn recover(
        shards: u32,
        records: Vec<Result<Record, Damaged>>,
        log: Option<u64>,
        ctx: &mut Ctx,
    ) -> Option<Self> {
        let mut storage = Storage {
            shards: vec![None; shards as usize],
            last_record: 0,
            last_checkpoint: 0,
            log: log.map(|_| VecDeque::new()),
            log_end: LogPosition {
                log: (log.unwrap_or(0), 0),
                index: 0,
            },
        };
        let mut has_gap = false;

        for record in records {
            match record {
                Ok(Record::Checkpoint { number, shards }) => {
                    storage.shards = shards;
                    storage.last_record = number;
                    storage.last_checkpoint = number;
                    has_gap = false;
                }
                Ok(Record::Change {
                    number,
                    shard,
                    change,
                }) => {
                    has_gap |= number != storage.last_record + 1;
                    storage.last_record = number;
                    if let Some(data) = storage.shards[shard].as_mut().filter(|_| !has_gap) {
                        Arc::make_mut(data).apply(&change);
                    }
                }
                Err(Damaged::Torn) => {}
                Err(Damaged::Corrupt) => return None,
            }
        }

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
        (0..self.shards.len())
            .filter(|shard| self.get(*shard).is_some())
            .fold(0, |set, shard| set | 1 << shard)
    }

    pub(super) fn apply(&mut self, shard: ShardId, change: &Arc<Change>, ctx: &mut Ctx) {
        let data = self.shards[shard]
            .as_mut()
            .expect("a server receives changes only after a full copy");
        Arc::make_mut(data).apply(change);
        self.last_record += 1;
        ctx.persist(Record::Change {
            number: self.last_record,
            shard,
            change: change.clone(),
        });

        for &(
            key,
            Document {
                value, revision, ..
            },
        ) in &change.documents
        {
            ctx.observe(Event::Stored {
                shard,
                key,
                value,
                revision,
            });
        }

        if let Some(log) = &mut self.log {
            log.push_back((shard, change.clone()));
            log.drain(..log.len().saturating_sub(MAX_LOG_LENGTH));
            self.log_end.index += 1;
        }

        if self.last_record - self.last_checkpoint >= RECORDS_PER_CHECKPOINT {
            self.write_checkpoint(ctx);
        }
    }

    /// Replaces or removes whole shards in one atomic write.
    pub(super) fn replace(&mut self, shards: &[(ShardId, Option<Arc<ShardData>>)], ctx: &mut Ctx) {
        for (shard, data) in shards.iter() {
            self.shards[*shard].clone_from(data);
        }

        self.write_checkpoint(ctx);
        for (shard, _) in shards.iter() {
            self.report_content(*shard, ctx);
        }

        self.log.iter_mut().for_each(VecDeque::clear);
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
        let log = self
            .log
            .as_ref()
            .filter(|_| position.log == self.log_end.log)?;
        let missing = self.log_end.index.checked_sub(position.index)?;
        Some(log.range(log.len().checked_sub(missing as usize)?..))
    }

    pub(super) fn digest(&self) -> u64 {
        self.shards
            .iter()
            .flatten()
            .flat_map(|data| data.hash_buckets())
            .fold(0, u64::wrapping_add)
    }

    fn write_checkpoint(&mut self, ctx: &mut Ctx) {
        self.last_record += 1;
        self.last_checkpoint = self.last_record;
        ctx.compact(vec![Record::Checkpoint {
            number: self.last_record,
            shards: self.shards.clone(),
        }]);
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
            (
                key,
                Document {
                    value: Some(tick as i64),
                    revision: (1, tick),
                    ..Document::default()
                },
            )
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
