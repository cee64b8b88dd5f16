//! A DB server compares the Plan with its shards, and leads, follows or deletes each of them
//! (`Cluster/Maintenance.cpp`). As a secondary, it copies another DB server instead.

use std::sync::Arc;

use super::agency_cache::AgencyCache;
use super::config::Bug;
use super::follower::Following;
use super::ids::{ServerId, ShardId};
use super::leader::Leadership;
use super::message::{Action, Message, ShardRequest, ShardResult};
use super::monitor::Event;
use super::secondary::{Applier, answer_poll};
use super::storage::Storage;
use super::store::{AgencyState, Mode};
use super::task::{Ctx, Timer};
use crate::base::SimTime;
use crate::history::Value;
use crate::process::Payload;
use crate::replication::Pacer;
use crate::workload::{Answer, Operation};

/// The running task of a DB server or a secondary. Only `storage` survives a stop of the task.
#[derive(Clone, Debug)]
pub(super) struct DbServer {
    /// The server neither leads, follows nor polls until the cache has a state.
    pub(super) cache: AgencyCache,
    /// The copies of shards. A copy can be outdated, and can outlive its place in the Plan.
    pub(super) storage: Storage,
    /// The software version with which the task was launched.
    release: u32,
    /// The server's part in each shard, indexed by shard id, whether or not it has a copy.
    replicas: Vec<Replica>,
    /// `Some` exactly while the cached state makes this server the secondary of a primary.
    applier: Option<Applier>,
    /// The latest following term or poll. The numbers continue from the reboot id, so they never
    /// repeat.
    last_number: u64,
    /// The local time of the latest `AgencyUpdate`, or of the launch. A primary refuses writes
    /// after `isolation_limit` without an update. Only a cluster with secondaries maintains this
    /// time.
    agency_contact: SimTime,
    /// Holds back copies of the responses to a secondary.
    pacer: Pacer,
}

/// The part of a DB server in one shard.
///
/// Invariant: at most one of `leadership` and `following` is `Some`.
#[derive(Clone, Default, Debug)]
struct Replica {
    /// `Some` from the start of a takeover until the server learns another term of the Plan.
    ///
    /// Invariant: its term is higher than `deposed_term`.
    leadership: Option<Box<Leadership>>,
    /// The latest synchronisation. It ends when the Plan removes the server or makes it the leader.
    /// The leader may have dropped the follower in the meantime.
    following: Option<Following>,
    /// The latest term in which this server has lost the leadership, or 0. A follower can report a
    /// newer term before the cache has it. The server must not take over again because of the
    /// outdated Plan in its cache.
    deposed_term: u64,
    /// The highest term of the Plan in any received message. Only the monitor depends on it.
    learned_term: u64,
}

impl DbServer {
    pub(super) fn start(cache: AgencyCache, storage: Storage, release: u32, ctx: &mut Ctx) -> Self {
        ctx.set_timer(Timer::Resend, cache.config.resend_interval());

        let replicas = vec![Replica::default(); cache.config.shards as usize];
        let last_number = cache.reboot_id;
        DbServer {
            pacer: cache.config.create_pacer(),
            cache,
            storage,
            release,
            replicas,
            applier: None,
            last_number,
            agency_contact: ctx.now(),
        }
    }

    /// Leaders retry a refused connection (`Network/Methods.cpp`). So their writes wait until this
    /// follower is FAILED, or runs again and refuses them.
    pub(super) fn shut_down(&mut self, ctx: &mut Ctx) {
        for shard in 0..self.replicas.len() {
            self.stop_following(shard, ctx);
        }
    }

    pub(super) fn on_message(&mut self, from: ServerId, message: Message, ctx: &mut Ctx) {
        self.report_learned_terms(&message, ctx);

        match message {
            Message::AgencyUpdate { state } => self.on_agency_update(state, ctx),
            Message::Forward { shard, request } => {
                if let Some(result) = self.on_request(from, shard, &request, ctx) {
                    let ShardRequest { origin, id, .. } = request;
                    ctx.send(from.node(), Message::ShardResponse { origin, id, result });
                }
            }
            Message::Replicate {
                shard,
                following_term,
                release,
                after,
                entries,
            } => {
                let refuses_release =
                    release > self.release && self.cache.config.has_bug(Bug::RefusesNewerVersion);
                match &mut self.replicas[shard].following {
                    Some(following)
                        if following.accepts(from, following_term) && !refuses_release =>
                    {
                        following.on_entries(after, &entries, &mut self.storage, ctx);
                    }
                    _ => self.refuse_entries(from, shard, following_term, ctx),
                }
            }
            Message::Replicated {
                shard,
                following_term,
                tick,
            } => {
                if let Some(leadership) = &mut self.replicas[shard].leadership {
                    leadership.on_replicated(from, following_term, tick, ctx);
                }
            }
            Message::NotFollowing {
                shard,
                following_term,
                term,
            } => match &mut self.replicas[shard].leadership {
                Some(leadership) if term > leadership.term() => self.step_down(shard),
                Some(leadership) => leadership.on_not_following(from, following_term, ctx),
                None => {}
            },
            Message::SyncShard {
                shard,
                epoch,
                following_term,
                hashes,
            } => {
                if let Some(leadership) = &mut self.replicas[shard].leadership {
                    let storage = &self.storage;
                    leadership.on_sync_request(from, epoch, following_term, &hashes, storage, ctx);
                }
            }
            Message::ShardCopy {
                shard,
                following_term,
                tick,
                buckets,
                data,
            } => {
                if let Some(following) = &mut self.replicas[shard].following
                    && following.following_term == following_term
                {
                    following.on_copy(tick, buckets, &data, &mut self.storage, ctx);
                }
            }
            Message::TailLog { poll, after } if self.is_primary() => {
                let response = answer_poll(&self.cache.config, poll, after, &self.storage, ctx);
                if self
                    .pacer
                    .admits((from, poll), from.node(), response.size(), ctx)
                {
                    ctx.send(from.node(), response);
                }
            }
            Message::LogTail { .. } | Message::ServerCopy { .. } => {
                let Some(applier) = &mut self.applier else {
                    return;
                };
                if applier.on_response(&self.cache.config, message, &mut self.storage, ctx) {
                    self.poll_primary(ctx);
                }
            }
            _ => {}
        }
    }

    /// The invariant `no-deposed-reads` must not depend on how the server reacts to a message.
    fn report_learned_terms(&mut self, message: &Message, ctx: &mut Ctx) {
        let mut learn = |shard: ShardId, term: u64| {
            if term > self.replicas[shard].learned_term {
                self.replicas[shard].learned_term = term;
                ctx.observe(Event::LearnedTerm { shard, term });
            }
        };

        match message {
            Message::AgencyUpdate { state: Some(state) } => {
                for (shard, plan) in state.plans.iter().enumerate() {
                    learn(shard, plan.term);
                }
            }
            Message::NotFollowing { shard, term, .. } => learn(*shard, *term),
            _ => {}
        }
    }

    /// A new server is not the primary that had the lost disk. Its empty copy would erase the
    /// secondary.
    fn is_primary(&self) -> bool {
        self.cache.state().is_some_and(|state| {
            let is_lost =
                |shard: ShardId| state.currents[shard].is_created() && self.has_lost(state, shard);
            state.mode(self.cache.id) == Mode::Active && !(0..self.replicas.len()).any(is_lost)
        })
    }

    /// Returns `None` if the response follows later, or if the request is outdated.
    fn on_request(
        &mut self,
        from: ServerId,
        shard: ShardId,
        request: &ShardRequest,
        ctx: &mut Ctx,
    ) -> Option<ShardResult> {
        let config = &self.cache.config;
        let is_isolated =
            config.secondaries > 0 && ctx.now().since(self.agency_contact) > config.isolation_limit;
        if is_isolated && request.action.is_write() && !config.has_bug(Bug::IsolatedPrimaryWrites) {
            return Some(ShardResult::ReadOnly);
        }

        let replica = &mut self.replicas[shard];
        if let Some(leadership) = &mut replica.leadership {
            debug_assert!(
                leadership.term() > replica.deposed_term,
                "a server never leads again in a term that it has lost"
            );
            return leadership.on_request(from, request, &mut self.storage, ctx);
        }

        if config.has_bug(Bug::DeposedLeaderServesReads)
            && replica.deposed_term > 0
            && let Action::Document(Operation::Read { key }) = request.action
            && let Some(data) = self.storage.get(shard)
        {
            ctx.observe(Event::ServedRead {
                shard,
                term: replica.deposed_term,
            });
            return Some(ShardResult::Done(Answer::Value(data.read(key))));
        }

        Some(ShardResult::NotLeader)
    }

    /// The response makes the sender drop this follower, or step down if its term has ended.
    fn refuse_entries(&self, from: ServerId, shard: ShardId, following_term: u64, ctx: &mut Ctx) {
        ctx.observe(Event::Refused {
            shard,
            following_term,
            is_listed: self.is_listed_follower(shard),
        });

        let term = self
            .cache
            .state()
            .map_or(0, |state| state.plans[shard].term);
        let refusal = Message::NotFollowing {
            shard,
            following_term,
            term,
        };
        ctx.send(from.node(), refusal);
    }

    /// Returns true if the cached state has this server as a follower that is planned, in sync and
    /// not FAILED.
    fn is_listed_follower(&self, shard: ShardId) -> bool {
        let Some(state) = self.cache.state() else {
            return false;
        };

        let id = self.cache.id;
        let plan = &state.plans[shard];
        let is_planned = plan.servers.contains(id) && plan.leader != id;
        let is_in_sync = state
            .find_established(shard)
            .is_some_and(|current| current.in_sync.contains(id));

        is_planned && is_in_sync && !state.has_failed(id)
    }

    fn on_agency_update(&mut self, state: Option<Arc<AgencyState>>, ctx: &mut Ctx) {
        if self.cache.config.secondaries > 0 {
            self.agency_contact = ctx.now();
            ctx.observe(Event::ReachedAgency {
                clock: self.agency_contact,
            });
        }

        let Some(state) = state else {
            return;
        };
        let was_new_server = self.cache.is_new_server();
        let has_changed = self.cache.update(state.clone(), ctx);
        if !has_changed {
            return;
        }

        if was_new_server {
            // A disk with a record belongs to this server at the next start, like a file with the
            // UUID.
            self.storage.write_checkpoint(ctx);
            self.cache.send_heartbeat(self.list_lost_shards(), ctx);
        }

        let primary = match state.mode(self.cache.id) {
            Mode::SecondaryOf(primary) => Some(primary),
            Mode::Active | Mode::CleaningOut | Mode::Spare => None,
        };
        if primary != self.applier.map(|applier| applier.primary) {
            self.applier = primary.map(Applier::new);
            self.poll_primary(ctx);
        }

        for shard in 0..self.replicas.len() {
            self.apply_plan(&state, shard, ctx);
        }
    }

    fn apply_plan(&mut self, state: &AgencyState, shard: ShardId, ctx: &mut Ctx) {
        let plan = &state.plans[shard];
        if let Some(leadership) = &mut self.replicas[shard].leadership {
            if leadership.term() == plan.term {
                leadership.on_agency_update(state, ctx);
                return;
            }

            self.step_down(shard);
        }

        if plan.is_led_by(self.cache.id) {
            self.lead_shard(state, shard, ctx);
        } else if plan.servers.contains(self.cache.id) {
            self.follow_shard(state, shard, ctx);
        } else {
            self.leave_shard(state, shard, ctx);
        }
    }

    fn lead_shard(&mut self, state: &AgencyState, shard: ShardId, ctx: &mut Ctx) {
        let following = self.replicas[shard].following;
        let is_copying = following.is_some_and(|following| !following.has_copy());
        if is_copying && self.cache.config.has_bug(Bug::SyncDelaysTakeover) {
            return;
        }

        self.stop_following(shard, ctx);
        self.take_over(state, shard, ctx);
    }

    /// Synchronises with the planned leader as soon as that leader has taken over.
    fn follow_shard(&mut self, state: &AgencyState, shard: ShardId, ctx: &mut Ctx) {
        let Some(current) = state.find_established(shard) else {
            return;
        };

        let skips_sync = match &self.replicas[shard].following {
            Some(following) => following.epoch == current.epoch,
            None => {
                self.cache.config.has_bug(Bug::SkipsSyncAfterRestart)
                    && current.in_sync.contains(self.cache.id)
            }
        };
        if !skips_sync {
            self.synchronise(state, shard, ctx);
        }
    }

    /// Deletes the copy of a shard that the Plan places elsewhere, unless a failover may need it.
    fn leave_shard(&mut self, state: &AgencyState, shard: ShardId, ctx: &mut Ctx) {
        self.stop_following(shard, ctx);

        let is_candidate = state.currents[shard].candidates.contains(self.cache.id);
        if is_candidate || self.applier.is_some() {
            return;
        }

        if let Some(data) = self.storage.get(shard)
            && data.plan_version < state.plans[shard].version
        {
            self.storage.replace(&[(shard, None)], ctx);
        }
    }

    /// A server without a copy takes over only to create the shard.
    fn take_over(&mut self, state: &AgencyState, shard: ShardId, ctx: &mut Ctx) {
        let replica = &self.replicas[shard];
        assert!(
            replica.leadership.is_none() && replica.following.is_none(),
            "a server ends its earlier part in a shard before it takes over"
        );
        if state.plans[shard].term <= replica.deposed_term {
            return;
        }

        if self.storage.get(shard).is_none() {
            let is_created = state.currents[shard].is_created();
            if is_created && !self.cache.config.has_bug(Bug::EmptyLeaderWipesFollowers) {
                return;
            }
            self.storage.replace(&[(shard, Some(Arc::default()))], ctx);
        }

        let leadership = Leadership::new(&self.cache, state, shard, self.release, ctx);
        self.replicas[shard].leadership = Some(Box::new(leadership));
    }

    /// Pending requests get no response. The coordinators retry them.
    fn step_down(&mut self, shard: ShardId) {
        let replica = &mut self.replicas[shard];
        let leadership = replica.leadership.take().expect("only a leader steps down");
        assert!(
            leadership.term() > replica.deposed_term,
            "a server never leads again in a term that it has lost"
        );

        replica.deposed_term = leadership.term();
    }

    fn stop_following(&mut self, shard: ShardId, ctx: &mut Ctx) -> Option<Following> {
        let following = self.replicas[shard].following.take()?;
        ctx.observe(Event::Follows {
            shard,
            following_term: None,
        });
        Some(following)
    }

    /// A leader would drop a FAILED follower at once, so the follower first waits for the
    /// supervision.
    fn synchronise(&mut self, state: &AgencyState, shard: ShardId, ctx: &mut Ctx) {
        let replica = &mut self.replicas[shard];
        assert!(
            replica.leadership.is_none(),
            "the leader of a shard follows no other server"
        );
        let current = state
            .find_established(shard)
            .expect("a follower synchronises only with a leader that has taken over");

        if state.has_failed(self.cache.id) {
            return;
        }

        self.last_number += 1;
        let following = Following::start(
            &self.cache.config,
            shard,
            current,
            self.last_number,
            replica.following,
            &self.storage,
            ctx,
        );
        replica.following = Some(following);
    }

    pub(super) fn on_resend_timer(&mut self, ctx: &mut Ctx) {
        ctx.set_timer(Timer::Resend, self.cache.config.resend_interval());
        let Some(state) = self.cache.state().cloned() else {
            return;
        };

        for shard in 0..self.replicas.len() {
            let replica = &mut self.replicas[shard];
            if let Some(leadership) = &mut replica.leadership {
                leadership.on_resend_timer(ctx);
            } else if let Some(following) = &mut replica.following
                && let Some(current) = state.find_established(shard)
            {
                let is_listed = current.in_sync.contains(self.cache.id);
                if following.has_timed_out(&self.cache.config, is_listed, ctx) {
                    self.synchronise(&state, shard, ctx);
                }
            }
        }
    }

    pub(super) fn poll_primary(&mut self, ctx: &mut Ctx) {
        let Some(applier) = &mut self.applier else {
            return;
        };

        self.last_number += 1;
        applier.poll(self.last_number, ctx);
        ctx.set_timer(Timer::Poll, self.cache.config.poll_interval);
    }

    /// Returns the bit set for a `Heartbeat`.
    pub(super) fn list_lost_shards(&self) -> u64 {
        let Some(state) = self.cache.state() else {
            return 0;
        };

        let mut lost = 0;
        for shard in 0..self.replicas.len() {
            if self.has_lost(state, shard) {
                lost |= 1 << shard;
            }
        }

        lost
    }

    /// Returns true if Current lists this id for a copy that was on an earlier disk.
    fn has_lost(&self, state: &AgencyState, shard: ShardId) -> bool {
        state.currents[shard].candidates.contains(self.cache.id)
            && self.storage.get(shard).is_none()
    }

    fn list_leaderships(&self) -> impl Iterator<Item = &Leadership> {
        self.replicas
            .iter()
            .filter_map(|replica| replica.leadership.as_deref())
    }

    pub(super) fn find_highest_term(&self) -> Option<u64> {
        self.list_leaderships()
            .filter(|leadership| leadership.has_taken_over())
            .map(Leadership::term)
            .max()
    }

    pub(super) fn list_values(&self, keys: u32) -> Vec<Value> {
        let read = |key| self.storage.get(self.cache.config.shard_of(key))?.read(key);
        (0..keys)
            .map(|key| read(key).map_or(Value::Nil, Value::Int))
            .collect()
    }

    /// Returns true if the server should have a copy of the shard of `key`, even if the copy is
    /// missing. Replicas can agree only through a leader, so a shard without one does not count.
    pub(super) fn stores_key(&self, key: u32) -> bool {
        let owner = self
            .applier
            .map_or(self.cache.id, |applier| applier.primary);
        let shard = self.cache.config.shard_of(key);
        self.cache.state().is_some_and(|state| {
            state.plans[shard].servers.contains(owner) && state.has_acting_leader(shard)
        })
    }

    pub(super) fn describe_wait(&self) -> String {
        if self.cache.is_new_server() {
            return "has an empty disk, and waits until the old server is FAILED".to_owned();
        }

        let leaderships: Vec<String> = self
            .list_leaderships()
            .map(Leadership::describe_wait)
            .collect();
        if leaderships.is_empty() {
            "leads no shard".to_owned()
        } else {
            leaderships.join(", ")
        }
    }
}
