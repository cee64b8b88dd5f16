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

/// One synchronisation of a follower with its leader, and the replication after it. Each new
/// attempt replaces the whole value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Following {
    /// The shard that this server follows.
    shard: ShardId,
    /// The leader that Current named at the start of the synchronisation.
    pub(super) leader: ServerId,
    /// The takeover of `leader` that this server follows. When Current has another epoch, the
    /// follower must synchronise again, because the leader's ticks begin again.
    pub(super) epoch: u64,
    /// Identifies this synchronisation in all messages. It is higher than that of every earlier
    /// synchronisation of this server, even across restarts.
    pub(super) following_term: u64,
    /// The follower compares writes with its previous following term, and refuses them. True only
    /// with [`Bug::KeepsOldFollowingTerm`].
    expects_old_term: bool,
    /// The storage has the leader's documents as of this tick. `None` until the copy has arrived.
    ///
    /// Invariant: it never decreases, and is at least the tick that the leader counts as
    /// acknowledged.
    tick: Option<u64>,
    /// Time for which Current has not listed the follower, or the follower has waited for the copy.
    /// It grows in steps of `resend_interval`, and begins again when the copy arrives.
    waited: SimDuration,
    /// Number of earlier synchronisations in `epoch` since the follower was last in sync. Each one
    /// doubles the timeout, up to `MAX_DOUBLINGS` times.
    attempts: u32,
}

impl Following {
    /// Starts a synchronisation with the leader in `current`. It replaces the `previous` one.
    pub(super) fn start(
        config: &Config,
        shard: ShardId,
        current: &Current,
        following_term: u64,
        previous: Option<Following>,
        storage: &Storage,
        ctx: &mut Ctx,
    ) -> Self {
        assert!(
            previous.is_none_or(|previous| previous.following_term < following_term),
            "the following terms of a server increase"
        );

        let Current { leader, epoch, .. } = *current;
        ctx.observe(Event::Follows {
            shard,
            following_term: Some(following_term),
        });

        let hashes = storage
            .get(shard)
            .map_or([0; BUCKETS], ShardData::hash_buckets);
        let request = Message::SyncShard {
            shard,
            epoch,
            following_term,
            hashes: Box::new(hashes),
        };
        ctx.send(leader.node(), request);

        let mut expects_old_term = false;
        let mut attempts = 0;
        if let Some(previous) = previous {
            if previous.epoch == epoch {
                attempts = previous.attempts + 1;
            } else if previous.has_copy() && config.has_bug(Bug::KeepsOldFollowingTerm) {
                expects_old_term = true;
            }
        }

        Following {
            shard,
            leader,
            epoch,
            following_term,
            expects_old_term,
            tick: None,
            waited: SimDuration::ZERO,
            attempts,
        }
    }

    pub(super) fn has_copy(&self) -> bool {
        self.tick.is_some()
    }

    /// Replaces the `buckets` of the local copy. Ignores a duplicated message.
    pub(super) fn on_copy(
        &mut self,
        tick: u64,
        buckets: u64,
        differences: &ShardData,
        storage: &mut Storage,
        ctx: &mut Ctx,
    ) {
        assert!(tick > 0, "a copy contains the leader's takeover");
        if self.has_copy() {
            return;
        }

        let shard = self.shard;
        let data = storage
            .get(shard)
            .unwrap_or(&ShardData::default())
            .merge_differences(buckets, differences);
        storage.replace(&[(shard, Some(Arc::new(data)))], ctx);
        self.waited = SimDuration::ZERO;

        ctx.observe(Event::Synchronised { shard });
        ctx.report_moment(&SHARD_SYNCED, Some(self.leader.node()));
        self.acknowledge(tick, ctx);
    }

    /// A write of an earlier synchronisation never passes, because its ticks have another meaning.
    pub(super) fn accepts(&self, from: ServerId, following_term: u64) -> bool {
        from == self.leader && following_term == self.following_term && !self.expects_old_term
    }

    /// Stores the new ones among the `entries` after the tick `after`. Ignores entries that
    /// overtake the copy, because the leader repeats them.
    pub(super) fn on_entries(
        &mut self,
        after: u64,
        entries: &[Option<Arc<Change>>],
        storage: &mut Storage,
        ctx: &mut Ctx,
    ) {
        let Some(own) = self.tick else {
            return;
        };

        let known = own
            .checked_sub(after)
            .expect("the leader continues after an acknowledged tick");
        for change in entries.iter().skip(known as usize).flatten() {
            storage.apply(self.shard, change, ctx);
        }

        let end = after + entries.len() as u64;

        // Over a limited link, the entries after a copy take a while. Another copy would not help.
        if end > own
            && !self.waited.is_zero()
            && ctx
                .link_load(self.leader.node())
                .receive_bandwidth
                .is_some()
        {
            self.waited = SimDuration::ZERO;
        }

        self.acknowledge(own.max(end), ctx);
    }

    /// The response leaves the server when the copy is durable, and with `wait_for_sync` also the
    /// writes up to `tick`.
    fn acknowledge(&mut self, tick: u64, ctx: &mut Ctx) {
        debug_assert!(
            self.tick <= Some(tick),
            "the tick of a follower never decreases"
        );
        self.tick = Some(tick);

        let response = Message::Replicated {
            shard: self.shard,
            following_term: self.following_term,
            tick,
        };
        ctx.send(self.leader.node(), response);
    }

    /// Counts one `resend_interval`. Returns true if the follower must synchronise again.
    pub(super) fn has_timed_out(
        &mut self,
        config: &Config,
        is_listed: bool,
        ctx: &mut Ctx,
    ) -> bool {
        if is_listed && self.has_copy() {
            self.waited = SimDuration::ZERO;
            self.attempts = 0;
            return false;
        }

        // A request does not time out while the bytes of its response arrive.
        let interval = config.resend_interval();
        let link = ctx.link_load(self.leader.node());
        if link.receive_queue + link.send_queue >= interval {
            self.waited = SimDuration::ZERO;
            return false;
        }

        let timeout = interval * (3 << self.attempts.min(MAX_DOUBLINGS));
        self.waited = self.waited + interval;
        self.waited > timeout
    }
}
