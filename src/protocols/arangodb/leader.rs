//! The leader of a shard: synchronous replication, and the list of followers in Current
//! (`Cluster/FollowerInfo.cpp`).
//!
//! The leader acknowledges a write when every server that the Agency *may* list as a failover
//! candidate has the write. So the leader waits for a new follower before it proposes to add the
//! follower. It waits for a failed follower until it has seen the removal. A deposed leader can do
//! neither: its successor refuses its writes, and the Agency refuses its transactions.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::agency_cache::AgencyCache;
use super::config::{Bug, Config, FOLLOWER_DROPPED, TAKING_OVER};
use super::ids::{ServerId, ServerSet, ShardId};
use super::message::{Action, Message, Origin, ShardRequest, ShardResult};
use super::monitor::Event;
use super::storage::{BUCKETS, Change, Document, Documents, ShardData, Storage};
use super::store::{AgencyState, Current, Entry, Plan, Transaction};
use super::task::Ctx;
use crate::base::SimDuration;
use crate::process::RequestId;
use crate::replication::Pacer;
use crate::workload::{Answer, Operation};

/// Behind a longer queue, a message that repeats entries costs more time than it saves.
const MAX_QUEUE_OF_REPEATS: SimDuration = SimDuration::from_ms(1);
/// The documents that the leader has at its takeover count as the first tick.
const TAKEOVER_TICK: u64 = 1;

/// The state of a DB server that leads one shard, from its appointment until it steps down or
/// stops.
///
/// The leader numbers the requests that wait for followers. Such a number is a tick.
#[derive(Clone, Debug)]
pub(super) struct Leadership {
    /// A copy of the server's cache from the start of the takeover. It provides the settings and
    /// the server's identity, and sends transactions. Its state is never updated or read.
    cache: AgencyCache,
    /// The shard that this server leads. The server's storage has a copy of it.
    shard: ShardId,
    /// The software version of this server, which each `Replicate` message carries.
    release: u32,
    /// The latest Plan of the shard that the server has received.
    ///
    /// Invariant: `plan.term` never changes. The server steps down when it learns another term.
    plan: Plan,
    /// Current of the shard, from the same revision of the Agency as `plan`. It describes the
    /// previous leader until the Agency has recorded the takeover.
    current: Current,
    /// An unconfirmed successor of `current`, which needs `plan` and `current` as preconditions.
    /// The Agency may have applied it already, so writes wait for its candidates too.
    ///
    /// Invariant: its version is `current.version + 1`. It stays the same until `plan` or `current`
    /// changes.
    proposal: Option<Current>,
    /// The latest synchronisation of each server that has requested one from this leader. A dropped
    /// follower keeps its entry, so that a delayed `SyncShard` cannot revive it.
    followers: BTreeMap<ServerId, Follower>,
    /// The entries up to `last_tick` that a follower may still need. An entry is `None` if its
    /// request changes nothing, and only needs a confirmation of the leadership.
    ///
    /// Invariant: the log begins after the lowest `acknowledged` of the followers that are not
    /// dropped. Without such a follower, it is empty.
    log: VecDeque<Option<Arc<Change>>>,
    /// The tick of the latest accepted request. The storage contains all changes up to this tick.
    ///
    /// Invariant: `last_tick >= TAKEOVER_TICK`.
    last_tick: u64,
    /// The leader has answered all requests up to this tick. It is 0 until the takeover is recorded
    /// and every failover candidate has the leader's documents.
    ///
    /// Invariant: `committed_tick <= last_tick`, and it never decreases.
    committed_tick: u64,
    /// The accepted requests that wait for followers, in the order of their ticks.
    ///
    /// Invariant: there is one for each tick after `committed_tick`, except `TAKEOVER_TICK`.
    pending: VecDeque<PendingRequest>,
    /// Holds back copies of dumps, which pass through a coordinator.
    pacer: Pacer,
}

/// The leader's view of one synchronisation of a follower, and of the replication after it.
#[derive(Clone, Copy, Debug)]
struct Follower {
    /// The number that the follower chose for this synchronisation. The leader ignores responses
    /// with another number. Only a higher number replaces this entry.
    following_term: u64,
    /// Moves from `Copying` to `Joined`, and from either to `Dropped`, but never back.
    status: FollowerStatus,
    /// While the follower is `Joined`, it has stored all entries up to this tick. While it is
    /// `Copying`, this is the tick of the copy, which may not have arrived.
    ///
    /// Invariant: `acknowledged <= last_tick`, and it never decreases.
    acknowledged: u64,
    /// The highest tick that the leader has sent, in the copy or in an entry.
    ///
    /// Invariant: `sent <= last_tick` and `sent <= acknowledged + max_changes`.
    sent: u64,
    /// Time for which the follower has owed a response without making progress, in steps of
    /// `resend_interval`. The leader drops the follower when this reaches `follower_timeout`.
    waited: SimDuration,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum FollowerStatus {
    /// The leader has sent a copy of the shard, and has no acknowledgement yet.
    Copying,
    /// Writes wait for the follower, which models the hard lock at the end of a synchronisation.
    Joined,
    /// The leader sends nothing until the follower synchronises again. If Current lists the
    /// follower as a failover candidate, writes wait for its removal.
    Dropped,
}

/// A request that the leader has executed, but must not answer before its tick is committed.
#[derive(Clone, Debug)]
struct PendingRequest {
    /// The position of the request in the log. A retry gets a tick of its own.
    tick: u64,
    /// The sender of this attempt, which receives the response.
    coordinator: ServerId,
    /// The client or tool that waits for the result.
    origin: Origin,
    /// Identifies the request among those of `origin`.
    id: RequestId,
    /// The result at the time of the execution. It is never a refusal.
    result: ShardResult,
    /// The keys that the request wrote, with their previous documents. Reads without a confirmation
    /// return these documents, so that they see no uncommitted write.
    overwritten: Vec<(u32, Document)>,
}

impl Follower {
    fn is_dropped(&self) -> bool {
        self.status == FollowerStatus::Dropped
    }

    fn has_joined(&self) -> bool {
        self.status == FollowerStatus::Joined
    }
}

impl Leadership {
    /// Starts the takeover.
    pub(super) fn new(
        cache: &AgencyCache,
        state: &AgencyState,
        shard: ShardId,
        release: u32,
        ctx: &mut Ctx,
    ) -> Self {
        assert!(
            state.plans[shard].is_led_by(cache.id),
            "only the planned leader takes over a shard"
        );

        let mut leadership = Leadership {
            cache: cache.clone(),
            shard,
            release,
            plan: state.plans[shard],
            current: state.currents[shard],
            proposal: None,
            pacer: cache.config.create_pacer().with_hops(2),
            followers: BTreeMap::new(),
            log: VecDeque::new(),
            last_tick: TAKEOVER_TICK,
            committed_tick: 0,
            pending: VecDeque::new(),
        };

        let current = &leadership.current;
        let previous_leader = (current.version > 0).then_some(current.leader.node());
        ctx.report_moment(&TAKING_OVER, previous_leader);

        leadership.advance(ctx);
        leadership
    }

    pub(super) fn term(&self) -> u64 {
        self.plan.term
    }

    fn config(&self) -> &Config {
        &self.cache.config
    }

    /// Returns true if Current names this start of the server as the leader of the planned term.
    pub(super) fn has_taken_over(&self) -> bool {
        self.current.term == self.plan.term
            && self.current.leader == self.cache.id
            && self.current.reboot_id == self.cache.reboot_id
    }

    /// Returns the version of Current that records the takeover, or will record it.
    fn epoch(&self) -> u64 {
        if self.has_taken_over() {
            self.current.epoch
        } else {
            self.current.version + 1
        }
    }

    pub(super) fn on_agency_update(&mut self, state: &AgencyState, ctx: &mut Ctx) {
        let plan = state.plans[self.shard];
        let current = state.currents[self.shard];
        assert!(
            plan.term == self.plan.term,
            "a leader steps down when the term of the Plan changes"
        );

        let had_taken_over = self.has_taken_over();
        let is_new_plan = plan.version != self.plan.version;
        if is_new_plan || current.version != self.current.version {
            // The proposal has either succeeded, or its preconditions can never hold again.
            self.plan = plan;
            self.current = current;
            self.proposal = None;
        }

        if self.has_taken_over() && !had_taken_over {
            ctx.observe(Event::TookOver {
                shard: self.shard,
                term: plan.term,
                epoch: current.epoch,
            });
        }

        for server in self.list_followers(|_| true).iter() {
            // An unlisted follower may have deleted its copy because of a Plan that the leader has
            // missed.
            let may_lack_copy = is_new_plan && !current.candidates.contains(server);
            if !plan.servers.contains(server) || state.has_failed(server) || may_lack_copy {
                self.drop_follower(server, ctx);
            }
        }

        self.advance(ctx);
    }

    /// Returns a refusal, or the result of a read that needs no confirmation.
    pub(super) fn on_request(
        &mut self,
        coordinator: ServerId,
        request: &ShardRequest,
        storage: &mut Storage,
        ctx: &mut Ctx,
    ) -> Option<ShardResult> {
        let data = storage.get(self.shard).expect("a leader has its shard");

        if matches!(request.action, Action::Dump) && self.has_taken_over() {
            let subject = (request.origin, request.id);
            if !self
                .pacer
                .admits(subject, coordinator.node(), data.size(), ctx)
            {
                return None;
            }
        }

        // A read-only shard cannot confirm its leadership, but an operator still needs its
        // documents.
        if matches!(request.action, Action::Dump) && self.has_taken_over() && self.is_read_only() {
            self.report_read(ctx);
            let documents = self.list_committed_documents(data);
            return Some(ShardResult::Dumped(Arc::new(documents)));
        }

        let has_resigned =
            self.plan.is_resigning && !self.config().has_bug(Bug::ReclaimsResignedShard);
        if self.committed_tick < TAKEOVER_TICK || has_resigned {
            return Some(ShardResult::NotLeader);
        }

        if let Action::Document(Operation::Read { key }) = request.action
            && !self.config().fence_reads
        {
            self.report_read(ctx);
            let value = self.read_committed(key, data);
            return Some(ShardResult::Done(Answer::Value(value)));
        }

        if self.is_read_only() {
            ctx.observe(Event::Counted("refusals_by_write_concern", 1));
            return Some(ShardResult::ReadOnly);
        }

        let (result, change) = self.execute(request, data)?;
        if !request.action.is_write() {
            debug_assert!(change.is_none(), "a read changes no document");
            self.report_read(ctx);
        }

        let overwritten = match &change {
            Some(change) => self.store_change(change, storage, ctx),
            None => Vec::new(),
        };

        self.last_tick += 1;
        self.log.push_back(change);
        self.pending.push_back(PendingRequest {
            tick: self.last_tick,
            coordinator,
            origin: request.origin,
            id: request.id,
            result,
            overwritten,
        });

        self.replicate(false, ctx);
        self.advance(ctx);
        None
    }

    fn report_read(&self, ctx: &mut Ctx) {
        ctx.observe(Event::ServedRead {
            shard: self.shard,
            term: self.plan.term,
        });
    }

    /// Returns true if Current or the leader itself counts fewer replicas than the write concern.
    fn is_read_only(&self) -> bool {
        let listed = self.current.in_sync.len();
        let joined = self.list_followers(Follower::has_joined).len();
        listed.min(joined + 1) < self.config().write_concern
    }

    /// Returns the value that `key` had before the first pending write.
    fn read_committed(&self, key: u32, data: &ShardData) -> Option<i64> {
        for pending in &self.pending {
            for (written, old) in &pending.overwritten {
                if *written == key {
                    return old.value;
                }
            }
        }

        data.read(key)
    }

    /// Undoes the pending writes, from the latest to the earliest. The revisions stay.
    fn list_committed_documents(&self, data: &ShardData) -> Documents {
        let mut documents = data.documents.clone();
        for pending in self.pending.iter().rev() {
            for (key, old) in &pending.overwritten {
                if let Some(document) = documents.get_mut(key) {
                    *document = Document {
                        revision: document.revision,
                        ..old.clone()
                    };
                }
            }
        }

        documents
    }

    /// Returns the result of `request` and the change that it needs, but stores nothing. Returns
    /// `None` if the origin has already sent a later write.
    fn execute(
        &self,
        request: &ShardRequest,
        data: &ShardData,
    ) -> Option<(ShardResult, Option<Arc<Change>>)> {
        let latest_write = if self.config().has_bug(Bug::RetryWritesTwice) {
            None
        } else {
            data.answers.get(&request.origin)
        };

        let (answer, mut documents) = match (&request.action, latest_write) {
            (Action::Document(Operation::Read { key }), _) => {
                let answer = Answer::Value(data.read(*key));
                return Some((ShardResult::Done(answer), None));
            }
            (Action::Dump, _) => {
                let documents = Arc::new(data.documents.clone());
                return Some((ShardResult::Dumped(documents), None));
            }
            (_, Some((latest, _))) if *latest > request.id => return None,
            (_, Some((latest, answer))) if *latest == request.id => {
                return Some((ShardResult::Done(*answer), None));
            }
            (Action::Document(Operation::Cas { key, old, .. }), _)
                if data.read(*key) != Some(*old) =>
            {
                (Answer::CasFailed, Vec::new())
            }
            (
                Action::Document(
                    Operation::Write { key, value }
                    | Operation::Cas {
                        key, new: value, ..
                    }
                    | Operation::Propose { key, value },
                ),
                _,
            ) => {
                let mut document = data.copy_document(*key);
                document.value = Some(*value);
                document.lineage.add_write(*key, *value);
                (Answer::Written, vec![(*key, document)])
            }
            (Action::Restore(dump), _) => (Answer::Written, list_restored_documents(dump, data)),
        };

        for (_, document) in &mut documents {
            document.revision = (self.epoch(), self.last_tick + 1);
        }

        let change = Change {
            documents,
            origin: request.origin,
            id: request.id,
            answer,
        };
        Some((ShardResult::Done(answer), Some(Arc::new(change))))
    }

    /// Returns the documents that `change` has overwritten.
    fn store_change(
        &self,
        change: &Arc<Change>,
        storage: &mut Storage,
        ctx: &mut Ctx,
    ) -> Vec<(u32, Document)> {
        debug_assert!(
            !self.plan.is_resigning || self.config().has_bug(Bug::ReclaimsResignedShard),
            "a resigning leader accepts no write"
        );

        let data = storage.get(self.shard).expect("a leader has its shard");
        let overwritten = change
            .documents
            .iter()
            .map(|(key, _)| (*key, data.copy_document(*key)))
            .collect();

        ctx.observe(Event::Accepted {
            shard: self.shard,
            version: self.plan.version,
            clock: ctx.now(),
        });
        storage.apply(self.shard, change, ctx);
        overwritten
    }

    /// Starts a synchronisation, which replaces an earlier one of the same follower.
    pub(super) fn on_sync_request(
        &mut self,
        from: ServerId,
        epoch: u64,
        following_term: u64,
        hashes: &[u64; BUCKETS],
        storage: &Storage,
        ctx: &mut Ctx,
    ) {
        let is_outdated = self
            .followers
            .get(&from)
            .is_some_and(|known| known.following_term >= following_term);
        let is_own_epoch = self.has_taken_over() && epoch == self.current.epoch;
        if is_outdated || !is_own_epoch || !self.plan.servers.contains(from) {
            return;
        }

        self.drop_follower(from, ctx);
        let follower = Follower {
            following_term,
            status: FollowerStatus::Copying,
            acknowledged: self.last_tick,
            sent: self.last_tick,
            waited: SimDuration::ZERO,
        };
        self.followers.insert(from, follower);

        let data = storage.get(self.shard).expect("a leader has its shard");
        let (buckets, mut differences) = data.find_differences(hashes);
        differences.plan_version = self.plan.version;
        let count = differences.documents.len() as u64;
        ctx.observe(Event::Counted("documents_resynchronised", count));

        let copy = Message::ShardCopy {
            shard: self.shard,
            following_term,
            tick: self.last_tick,
            buckets,
            data: Arc::new(differences),
        };
        ctx.send(from.node(), copy);

        self.advance(ctx);
    }

    pub(super) fn on_replicated(
        &mut self,
        from: ServerId,
        following_term: u64,
        tick: u64,
        ctx: &mut Ctx,
    ) {
        let last_tick = self.last_tick;
        let Some(follower) = self.find_follower(from, following_term) else {
            return;
        };
        debug_assert!(
            tick <= last_tick,
            "a follower acknowledges only ticks that its leader has assigned"
        );

        if tick > follower.acknowledged || follower.status == FollowerStatus::Copying {
            follower.acknowledged = follower.acknowledged.max(tick);
            follower.status = FollowerStatus::Joined;
            follower.waited = SimDuration::ZERO;
            self.replicate(false, ctx);
            self.advance(ctx);
        }
    }

    pub(super) fn on_not_following(&mut self, from: ServerId, following_term: u64, ctx: &mut Ctx) {
        if self.find_follower(from, following_term).is_some() {
            self.drop_follower(from, ctx);
            self.advance(ctx);
        }
    }

    /// Repeats lost messages, and drops followers after their timeout.
    pub(super) fn on_resend_timer(&mut self, ctx: &mut Ctx) {
        self.send_proposal(ctx);
        self.replicate(true, ctx);

        let timeout = self.config().follower_timeout;
        let timed_out = self.list_followers(|follower| follower.waited >= timeout);
        for server in timed_out.iter() {
            self.drop_follower(server, ctx);
        }

        let interval = self.config().resend_interval();
        for (server, follower) in &mut self.followers {
            let owes_response = follower.acknowledged < self.last_tick
                || follower.status == FollowerStatus::Copying;

            // A real server has a connection for each request, so the copy of one shard does not
            // make the followers of other shards time out.
            let mut is_link_busy = || {
                let link = ctx.link_load(server.node());
                link.send_queue + link.receive_queue >= interval
            };
            if owes_response && !is_link_busy() {
                follower.waited = follower.waited + interval;
            }
        }

        self.advance(ctx);
    }

    /// Returns `None` if the synchronisation `following_term` has ended.
    fn find_follower(&mut self, server: ServerId, following_term: u64) -> Option<&mut Follower> {
        self.followers
            .get_mut(&server)
            .filter(|follower| follower.following_term == following_term && !follower.is_dropped())
    }

    /// Ignores dropped followers.
    fn list_followers(&self, condition: impl Fn(&Follower) -> bool) -> ServerSet {
        self.followers
            .iter()
            .filter(|(_, follower)| !follower.is_dropped() && condition(follower))
            .map(|(server, _)| *server)
            .collect()
    }

    fn drop_follower(&mut self, server: ServerId, ctx: &mut Ctx) {
        let Some(follower) = self.followers.get_mut(&server) else {
            return;
        };

        let had_joined = follower.has_joined();
        follower.status = FollowerStatus::Dropped;

        if had_joined {
            ctx.observe(Event::Dropped {
                shard: self.shard,
                server,
            });
            ctx.report_moment(&FOLLOWER_DROPPED, Some(server.node()));
        }
    }

    /// Each message repeats all unacknowledged entries, so that followers need not reorder
    /// messages.
    fn replicate(&mut self, is_resend: bool, ctx: &mut Ctx) {
        let interval = self.config().resend_interval();
        let window = self.config().max_changes as u64;
        let tick_before_log = self.last_tick - self.log.len() as u64;
        for (server, follower) in &mut self.followers {
            let after = follower.acknowledged;
            let end = self.last_tick.min(after + window);
            let is_overdue = is_resend && !follower.waited.is_zero();
            let is_due = end > follower.sent || is_overdue;
            if !is_due || follower.is_dropped() {
                continue;
            }

            // On a busy link, the next response or resend collects the new entries.
            let repeats_entries = follower.sent > after;
            let max_queue = if is_resend {
                interval
            } else {
                MAX_QUEUE_OF_REPEATS
            };
            if repeats_entries && ctx.link_load(server.node()).send_queue >= max_queue {
                continue;
            }

            debug_assert!(
                tick_before_log <= after,
                "the log keeps every entry that a follower has not acknowledged"
            );
            debug_assert!(follower.sent <= end, "the window only moves forward");
            follower.sent = end;

            let positions = (after - tick_before_log) as usize..(end - tick_before_log) as usize;
            let message = Message::Replicate {
                shard: self.shard,
                following_term: follower.following_term,
                release: self.release,
                after,
                entries: self.log.range(positions).cloned().collect(),
            };
            ctx.send(server.node(), message);
        }
    }

    /// Answers the requests that all required followers have, and brings Current up to date.
    fn advance(&mut self, ctx: &mut Ctx) {
        self.committed_tick = self.committed_tick.max(self.find_replicated_tick());
        debug_assert!(
            self.committed_tick <= self.last_tick,
            "committed_tick <= last_tick"
        );

        self.answer_committed_requests(ctx);
        self.trim_log();
        self.propose_current(ctx);
    }

    fn answer_committed_requests(&mut self, ctx: &mut Ctx) {
        let epoch = self.epoch();
        let committed = self
            .pending
            .partition_point(|pending| pending.tick <= self.committed_tick);

        for pending in self.pending.drain(..committed) {
            for (key, _) in pending.overwritten {
                ctx.observe(Event::Acknowledged {
                    shard: self.shard,
                    key,
                    revision: (epoch, pending.tick),
                });
            }

            let response = Message::ShardResponse {
                origin: pending.origin,
                id: pending.id,
                result: pending.result,
            };
            ctx.send(pending.coordinator.node(), response);
        }

        debug_assert!(
            self.pending.len() as u64 == self.last_tick - self.committed_tick.max(TAKEOVER_TICK),
            "each uncommitted tick after the takeover has one pending request"
        );
    }

    /// Removes the entries that no follower needs.
    fn trim_log(&mut self) {
        let max_lag = self
            .followers
            .values()
            .filter(|follower| !follower.is_dropped())
            .map(|follower| self.last_tick - follower.acknowledged)
            .max()
            .unwrap_or(0);
        self.log.drain(..self.log.len() - max_lag as usize);
    }

    /// Proposes a new Current if it is outdated. The leader has one open proposal at a time.
    fn propose_current(&mut self, ctx: &mut Ctx) {
        if self.proposal.is_some() {
            return;
        }

        let wanted = self.describe_followers();
        if wanted == self.current {
            return;
        }

        assert!(
            !wanted.has_resigned || self.pending.is_empty(),
            "a leader resigns only after it has answered all accepted requests"
        );
        assert!(
            wanted.in_sync.len() >= self.config().write_concern
                || self
                    .current
                    .candidates
                    .difference(wanted.candidates)
                    .is_empty(),
            "below the write concern, every failover candidate stays listed"
        );

        self.proposal = Some(Current {
            version: self.current.version + 1,
            ..wanted
        });
        self.send_proposal(ctx);
    }

    /// Returns the highest tick that all joined followers and all possible failover candidates
    /// have.
    fn find_replicated_tick(&self) -> u64 {
        if !self.has_taken_over() {
            return if self.config().has_bug(Bug::WritesBeforeTakeover) {
                self.last_tick
            } else {
                0
            };
        }

        let joined = self.list_followers(Follower::has_joined);
        let mut required = joined;
        if !self.config().has_bug(Bug::DropsFollowerAfterAnswer) {
            required = required.union(self.current.candidates);
            if let Some(proposal) = &self.proposal {
                required = required.union(proposal.candidates);
            }
            required = required.without(self.cache.id);
        }

        // A candidate that has not joined may lack even the documents of the takeover.
        let find_tick = |server| {
            if joined.contains(server) {
                self.followers[&server].acknowledged
            } else {
                0
            }
        };
        required
            .iter()
            .map(find_tick)
            .min()
            .unwrap_or(self.last_tick)
    }

    /// Returns what Current should say, with the version that it has now.
    fn describe_followers(&self) -> Current {
        let has_resigned = self.plan.is_resigning && self.pending.is_empty();

        let mut followers = self.list_followers(|follower| {
            follower.has_joined() && follower.acknowledged >= self.committed_tick
        });
        if has_resigned
            && self.config().has_bug(Bug::ReportsOutdatedFollowers)
            && let Some(job) = self.plan.job
        {
            followers = followers.without(job.to);
        }

        let in_sync = followers.with(self.cache.id);
        let is_writable = in_sync.len() >= self.config().write_concern;
        let candidates = if is_writable {
            in_sync
        } else {
            in_sync.union(self.current.candidates)
        };

        Current {
            version: self.current.version,
            term: self.plan.term,
            epoch: self.epoch(),
            leader: self.cache.id,
            reboot_id: self.cache.reboot_id,
            in_sync,
            candidates,
            has_resigned,
        }
    }

    fn send_proposal(&self, ctx: &mut Ctx) {
        let Some(proposal) = self.proposal else {
            return;
        };

        assert!(
            proposal.version == self.current.version + 1,
            "a proposal builds on the latest Current that the leader knows"
        );

        let transaction = Transaction {
            preconditions: vec![
                Entry::Plan(self.shard, self.plan),
                Entry::Current(self.shard, self.current),
            ],
            updates: vec![Entry::Current(self.shard, proposal)],
        };
        self.cache.transact(&transaction, ctx);
    }

    pub(super) fn describe_wait(&self) -> String {
        let shard = self.shard;
        let Current {
            in_sync,
            candidates,
            ..
        } = self.current;

        match self.proposal {
            Some(_) => format!("leads shard {shard} and waits for the Agency"),
            None if self.plan.is_resigning => format!("has resigned from shard {shard}"),
            None => format!(
                "leads shard {shard} with {in_sync:?} in sync and the candidates {candidates:?}"
            ),
        }
    }
}

/// Returns the documents of `dump`, and an empty document for each other key of `data`.
fn list_restored_documents(dump: &Documents, data: &ShardData) -> Vec<(u32, Document)> {
    let restored = dump.iter().map(|(key, document)| (*key, document.clone()));
    let removed = data
        .documents
        .keys()
        .filter(|key| !dump.contains_key(key))
        .map(|key| (*key, Document::default()));

    restored.chain(removed).collect()
}
