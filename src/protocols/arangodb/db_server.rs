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
use crate::workload::{Answer, Operation};

#[derive(Clone, Debug)]
pub(super) struct DbServer {
    pub(super) cache: AgencyCache,
    pub(super) storage: Storage,
    release: u32,
    replicas: Vec<Replica>,
    applier: Option<Applier>,
    /// The latest following term or poll. The numbers continue from the reboot id, so they never
    /// repeat.
    last_number: u64,
    agency_contact: SimTime,
}

#[derive(Clone, Default, Debug)]
struct Replica {
    leadership: Option<Box<Leadership>>,
    following: Option<Following>,
    /// The latest term in which this server has lost the leadership.
    deposed_term: u64,
    /// The latest term of the Plan in any received message. Only the monitor depends on it.
    learned_term: u64,
}

impl DbServer {
    pub(super) fn start(cache: AgencyCache, storage: Storage, release: u32, ctx: &mut Ctx) -> Self {
        ctx.set_timer(Timer::Resend, cache.config.resend_interval());
        let replicas = vec![Replica::default(); cache.config.shards as usize];
        let last_number = cache.reboot_id;
        DbServer {
            cache,
            storage,
            release,
            replicas,
            applier: None,
            last_number,
            agency_contact: ctx.now(),
        }
    }

    /// A clean shutdown closes the connections, so leaders drop this follower without a timeout.
    pub(super) fn shut_down(&mut self, ctx: &mut Ctx) {
        for shard in 0..self.replicas.len() {
            if let Some(Following {
                leader,
                following_term,
                ..
            }) = self.stop_following(shard, ctx)
            {
                ctx.send(
                    leader.node(),
                    Message::NotFollowing {
                        shard,
                        following_term,
                        term: 0,
                    },
                );
            }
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
                let is_unknown =
                    release > self.release && self.cache.config.has_bug(Bug::RefusesNewerVersion);
                match &mut self.replicas[shard].following {
                    Some(following) if following.accepts(from, following_term) && !is_unknown => {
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
                let Some(leadership) = &mut self.replicas[shard].leadership else {
                    return;
                };
                leadership.on_replicated(from, following_term, tick, ctx);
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
                let Some(leadership) = &mut self.replicas[shard].leadership else {
                    return;
                };

                leadership.on_sync_request(
                    from,
                    (epoch, following_term),
                    &hashes,
                    &self.storage,
                    ctx,
                );
            }
            Message::ShardCopy {
                shard,
                following_term,
                tick,
                buckets,
                data,
            } => {
                let following = self.replicas[shard].following.as_mut();
                let Some(following) = following.filter(|own| own.following_term == following_term)
                else {
                    return;
                };
                following.on_copy(tick, buckets, &data, &mut self.storage, ctx);
            }
            Message::TailLog { poll, after } if self.is_primary() => {
                let response = answer_poll(&self.cache.config, poll, after, &self.storage, ctx);
                ctx.send(from.node(), response);
            }
            Message::LogTail { .. } | Message::ServerCopy { .. } => {
                let Some(applier) = &mut self.applier else {
                    return;
                };
                if applier.on_response(message, &mut self.storage, ctx) {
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

    fn is_primary(&self) -> bool {
        self.cache
            .state()
            .is_some_and(|state| state.mode(self.cache.id) == Mode::Active)
    }

    fn on_request(
        &mut self,
        from: ServerId,
        shard: ShardId,
        request: &ShardRequest,
        ctx: &mut Ctx,
    ) -> Option<ShardResult> {
        let config = &self.cache.config;
        let replica = &mut self.replicas[shard];
        let read = if let Action::Document(Operation::Read { key }) = request.action {
            Some(key)
        } else {
            None
        };
        let is_isolated =
            config.secondaries > 0 && ctx.now().since(self.agency_contact) > config.isolation_limit;

        if is_isolated && request.action.is_write() && !config.has_bug(Bug::IsolatedPrimaryWrites) {
            return Some(ShardResult::ReadOnly);
        }

        match (&mut replica.leadership, read.zip(self.storage.get(shard))) {
            (Some(leadership), _) => leadership.on_request(from, request, &mut self.storage, ctx),
            (None, Some((key, data)))
                if replica.deposed_term > 0 && config.has_bug(Bug::DeposedLeaderServesReads) =>
            {
                ctx.observe(Event::ServedRead {
                    shard,
                    term: replica.deposed_term,
                });
                Some(ShardResult::Done(Answer::Value(data.read(key))))
            }
            (None, _) => Some(ShardResult::NotLeader),
        }
    }

    fn refuse_entries(&self, from: ServerId, shard: ShardId, following_term: u64, ctx: &mut Ctx) {
        let state = self.cache.state();
        let is_listed = state
            .filter(|state| !state.has_failed(self.cache.id))
            .is_some_and(|state| {
                let is_planned = state.plans[shard]
                    .servers
                    .without(state.plans[shard].leader)
                    .contains(self.cache.id);
                is_planned
                    && state
                        .find_established(shard)
                        .is_some_and(|current| current.in_sync.contains(self.cache.id))
            });

        ctx.observe(Event::Refused {
            shard,
            following_term,
            is_listed,
        });

        let term = state.map_or(0, |state| state.plans[shard].term);
        ctx.send(
            from.node(),
            Message::NotFollowing {
                shard,
                following_term,
                term,
            },
        );
    }

    fn on_agency_update(&mut self, state: Option<Arc<AgencyState>>, ctx: &mut Ctx) {
        if self.cache.config.secondaries > 0 {
            self.agency_contact = ctx.now();
            ctx.observe(Event::ReachedAgency {
                clock: self.agency_contact,
            });
        }

        let Some(state) = state.filter(|state| self.cache.update(state.clone(), ctx)) else {
            return;
        };

        let primary = if let Mode::SecondaryOf(primary) = state.mode(self.cache.id) {
            Some(primary)
        } else {
            None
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
        let id = self.cache.id;
        let plan = state.plans[shard];
        match &mut self.replicas[shard].leadership {
            Some(leadership) if leadership.term() == plan.term => {
                return leadership.on_agency_update(state, ctx);
            }
            Some(_) => self.step_down(shard),
            None => {}
        }

        let following = self.replicas[shard].following;
        if plan.is_led_by(id) {
            let is_copying = following.is_some_and(|following| !following.has_copy());
            if !(is_copying && self.cache.config.has_bug(Bug::SyncDelaysTakeover)) {
                self.stop_following(shard, ctx);
                self.take_over(state, shard, ctx);
            }
        } else if !plan.servers.contains(id) {
            self.stop_following(shard, ctx);
            let is_needed = state.currents[shard].candidates.contains(id) || self.applier.is_some();
            if !is_needed
                && self
                    .storage
                    .get(shard)
                    .is_some_and(|data| data.plan_version < plan.version)
            {
                self.storage.replace(&[(shard, None)], ctx);
            }
        } else if let Some(current) = state.find_established(shard) {
            let trusts_list =
                following.is_none() && self.cache.config.has_bug(Bug::SkipsSyncAfterRestart);
            let is_synced = following.is_some_and(|following| following.epoch == current.epoch);
            if !(is_synced || trusts_list && current.in_sync.contains(id)) {
                self.synchronise(state, shard, ctx);
            }
        }
    }

    /// A server without a copy takes over only if no other server can have one.
    fn take_over(&mut self, state: &AgencyState, shard: ShardId, ctx: &mut Ctx) {
        if state.plans[shard].term <= self.replicas[shard].deposed_term {
            return;
        }

        if self.storage.get(shard).is_none() {
            let others = state.currents[shard].candidates.without(self.cache.id);
            if !others.is_empty() && !self.cache.config.has_bug(Bug::EmptyLeaderWipesFollowers) {
                return;
            }
            self.storage.replace(&[(shard, Some(Arc::default()))], ctx);
        }

        self.replicas[shard].leadership = Some(Box::new(Leadership::new(
            &self.cache,
            state,
            shard,
            self.release,
            ctx,
        )));
    }

    /// Pending requests get no response. The coordinators retry them.
    fn step_down(&mut self, shard: ShardId) {
        let Some(leadership) = self.replicas[shard].leadership.take() else {
            return;
        };
        self.replicas[shard].deposed_term = leadership.term();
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
        if state.has_failed(self.cache.id) {
            return;
        }

        self.last_number += 1;
        let current = (shard, &state.currents[shard]);
        let following = &mut self.replicas[shard].following;
        *following = Some(Following::start(
            &self.cache.config,
            current,
            self.last_number,
            *following,
            &self.storage,
            ctx,
        ));
    }

    pub(super) fn on_resend_timer(&mut self, ctx: &mut Ctx) {
        ctx.set_timer(Timer::Resend, self.cache.config.resend_interval());
        let Some(state) = self.cache.state().cloned() else {
            return;
        };

        for shard in 0..self.replicas.len() {
            let Replica {
                leadership,
                following,
                ..
            } = &mut self.replicas[shard];

            if let Some(leadership) = leadership {
                leadership.on_resend_timer(ctx);
            } else if let Some((following, current)) =
                following.as_mut().zip(state.find_established(shard))
                && following
                    .has_timed_out(&self.cache.config, current.in_sync.contains(self.cache.id))
            {
                self.synchronise(&state, shard, ctx);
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

        let is_lost = |shard: &ShardId| {
            state.currents[*shard].candidates.contains(self.cache.id)
                && self.storage.get(*shard).is_none()
        };
        (0..self.replicas.len())
            .filter(is_lost)
            .fold(0, |set, shard| set | 1 << shard)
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
    /// missing.
    pub(super) fn stores_key(&self, key: u32) -> bool {
        let owner = self
            .applier
            .map_or(self.cache.id, |applier| applier.primary);
        let shard = self.cache.config.shard_of(key);
        self.cache
            .state()
            .is_some_and(|state| state.plans[shard].servers.contains(owner))
    }

    pub(super) fn describe_wait(&self) -> String {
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
