//! A follower of a shard: incremental synchronisation (`Cluster/SynchronizeShard.cpp`), then
//! replicated writes.

use std::sync::Arc;

use super::config::{Bug, Config, SHARD_SYNCED};
use super::ids::{ServerId, ShardId};
use super::message::Message;
use super::monitor::Event;
use super::storage::{BUCKETS, Change, ShardData, Storage};
use super::store::Current;
use super::task::Ctx;
use crate::base::SimDuration;

/// The pause between two synchronisations doubles up to this many times.
const MAX_DOUBLINGS: u32 = 2;

#[derive(Clone, Copy, Debug)]
pub(super) struct Following {
    shard: ShardId,
    pub(super) leader: ServerId,
    pub(super) epoch: u64,
    pub(super) following_term: u64,
    /// Differs from `following_term` only with [`Bug::KeepsOldFollowingTerm`].
    expected_term: u64,
    /// `None` until the copy has arrived.
    tick: Option<u64>,
    /// Time for which Current has not listed the follower, or the follower has waited for the copy.
    waited: SimDuration,
    attempts: u32,
}

impl Following {
    /// Starts a synchronisation with the leader in `current`. It replaces the `previous` one.
    pub(super) fn start(
        config: &Config,
        (shard, current): (ShardId, &Current),
        following_term: u64,
        previous: Option<Following>,
        storage: &Storage,
        ctx: &mut Ctx,
    ) -> Self {
        let Current { leader, epoch, .. } = *current;
        let hashes = Box::new(
            storage
                .get(shard)
                .map_or([0; BUCKETS], ShardData::hash_buckets),
        );
        ctx.observe(Event::Follows {
            shard,
            following_term: Some(following_term),
        });
        ctx.send(
            leader.node(),
            Message::SyncShard {
                shard,
                epoch,
                following_term,
                hashes,
            },
        );

        let has_new_leader = |previous: &Following| previous.has_copy() && previous.epoch != epoch;
        let kept = previous
            .filter(has_new_leader)
            .filter(|_| config.has_bug(Bug::KeepsOldFollowingTerm));
        let expected_term = kept.map_or(following_term, |previous| previous.following_term);
        let attempts = previous
            .filter(|previous| previous.epoch == epoch)
            .map_or(0, |previous| previous.attempts + 1);

        Following {
            shard,
            leader,
            epoch,
            following_term,
            expected_term,
            tick: None,
            waited: SimDuration::ZERO,
            attempts,
        }
    }

    pub(super) fn has_copy(&self) -> bool {
        self.tick.is_some()
    }

    pub(super) fn on_copy(
        &mut self,
        tick: u64,
        buckets: u64,
        differences: &ShardData,
        storage: &mut Storage,
        ctx: &mut Ctx,
    ) {
        let Following {
            shard,
            leader,
            following_term,
            ..
        } = *self;
        if self.has_copy() {
            return;
        }

        let data = storage
            .get(shard)
            .unwrap_or(&ShardData::default())
            .merge_differences(buckets, differences);
        storage.replace(&[(shard, Some(Arc::new(data)))], ctx);
        self.tick = Some(tick);
        self.waited = SimDuration::ZERO;
        ctx.observe(Event::Synchronised { shard });
        ctx.report_moment(&SHARD_SYNCED, Some(leader.node()));
        ctx.send(
            leader.node(),
            Message::Replicated {
                shard,
                following_term,
                tick,
            },
        );
    }

    pub(super) fn accepts(&self, from: ServerId, following_term: u64) -> bool {
        (from, following_term) == (self.leader, self.expected_term)
    }

    pub(super) fn on_entries(
        &mut self,
        after: u64,
        entries: &[Option<Arc<Change>>],
        storage: &mut Storage,
        ctx: &mut Ctx,
    ) {
        let Following {
            shard,
            leader,
            following_term,
            tick: Some(own),
            ..
        } = *self
        else {
            return;
        };

        let known = own
            .checked_sub(after)
            .expect("the leader continues after an acknowledged tick");
        for change in entries.iter().skip(known as usize).flatten() {
            storage.apply(shard, change, ctx);
        }

        let tick = own.max(after + entries.len() as u64);
        self.tick = Some(tick);
        ctx.send(
            leader.node(),
            Message::Replicated {
                shard,
                following_term,
                tick,
            },
        );
    }

    /// Counts one `resend_interval`. Returns true if the follower must synchronise again.
    pub(super) fn has_timed_out(&mut self, config: &Config, is_listed: bool) -> bool {
        if is_listed && self.has_copy() {
            self.waited = SimDuration::ZERO;
            self.attempts = 0;
            return false;
        }
        self.waited = self.waited + config.resend_interval();
        self.waited > config.resend_interval() * (3 << self.attempts.min(MAX_DOUBLINGS))
    }
}
