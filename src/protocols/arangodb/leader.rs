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
use crate::workload::{Answer, Operation};

/// Maximum number of unacknowledged entries for each follower.
const WINDOW: u64 = 64;
/// The documents that the leader has at its takeover count as the first tick.
const TAKEOVER_TICK: u64 = 1;

#[derive(Clone, Debug)]
pub(super) struct Leadership {
    cache: AgencyCache,
    shard: ShardId,
    release: u32,
    plan: Plan,
    current: Current,
    /// An unconfirmed successor of `current`, which needs `plan` and `current` as preconditions.
    proposal: Option<Current>,
    followers: BTreeMap<ServerId, Follower>,
    /// The entries up to `last_tick` that a follower may still need.
    log: VecDeque<Option<Arc<Change>>>,
    last_tick: u64,
    committed_tick: u64,
    pending: VecDeque<PendingRequest>,
}

#[derive(Clone, Copy, Debug)]
struct Follower {
    following_term: u64,
    status: FollowerStatus,
    /// While the follower is `Copying`, this is the tick of the copy.
    acknowledged: u64,
    sent: u64,
    waited: SimDuration,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum FollowerStatus {
    Copying,
    /// Writes wait for the follower, which models the hard lock at the end of a synchronisation.
    Joined,
    Dropped,
}

#[derive(Clone, Debug)]
struct PendingRequest {
    tick: u64,
    coordinator: ServerId,
    origin: Origin,
    id: RequestId,
    result: ShardResult,
    /// The keys that the request wrote, with their previous documents.
    overwritten: Vec<(u32, Document)>,
}

impl Leadership {
    /// Starts the takeover. `cache` must contain a Plan that names this server as the leader.
    pub(super) fn new(
        cache: &AgencyCache,
        state: &AgencyState,
        shard: ShardId,
        release: u32,
        ctx: &mut Ctx,
    ) -> Self {
        let mut leadership = Leadership {
            cache: cache.clone(),
            shard,
            release,
            plan: state.plans[shard],
            current: state.currents[shard],
            proposal: None,
            followers: BTreeMap::new(),
            log: VecDeque::new(),
            last_tick: TAKEOVER_TICK,
            committed_tick: 0,
            pending: VecDeque::new(),
        };
        let previous = leadership.current.leader;
        ctx.report_moment(
            &TAKING_OVER,
            (leadership.current.version > 0).then_some(previous.node()),
        );
        leadership.advance(ctx);

        leadership
    }

    pub(super) fn term(&self) -> u64 {
        self.plan.term
    }

    fn config(&self) -> &Config {
        &self.cache.config
    }

    pub(super) fn has_taken_over(&self) -> bool {
        let Current {
            term,
            leader,
            reboot_id,
            ..
        } = self.current;
        (term, leader, reboot_id) == (self.plan.term, self.cache.id, self.cache.reboot_id)
    }

    fn epoch(&self) -> u64 {
        if self.has_taken_over() {
            self.current.epoch
        } else {
            self.current.version + 1
        }
    }

    /// The caller has checked that the term of the Plan is unchanged.
    pub(super) fn on_agency_update(&mut self, state: &AgencyState, ctx: &mut Ctx) {
        let plan = state.plans[self.shard];
        let current = state.currents[self.shard];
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

        // An unlisted follower may have deleted its copy because of a Plan that the leader has
        // missed.
        let may_lack_copy = |server| is_new_plan && !current.candidates.contains(server);
        let is_lost = |server| {
            !plan.servers.contains(server) || state.has_failed(server) || may_lack_copy(server)
        };
        for server in self.list_followers(|_| true).filter(is_lost).iter() {
            self.drop_follower(server, ctx);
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
        let has_resigned =
            self.plan.is_resigning && !self.config().has_bug(Bug::ReclaimsResignedShard);
        let shard = self.shard;
        let data = storage.get(self.shard).expect("a leader has its shard");

        // A read-only shard cannot confirm its leadership, but an operator still needs its
        // documents.
        if matches!(request.action, Action::Dump) && self.has_taken_over() && self.is_read_only() {
            ctx.observe(Event::ServedRead {
                shard,
                term: self.plan.term,
            });
            return Some(ShardResult::Dumped(Arc::new(
                self.list_committed_documents(data),
            )));
        }

        if self.committed_tick < TAKEOVER_TICK || has_resigned {
            return Some(ShardResult::NotLeader);
        }

        if let (Action::Document(Operation::Read { key }), false) =
            (&request.action, self.config().fence_reads)
        {
            ctx.observe(Event::ServedRead {
                shard,
                term: self.plan.term,
            });
            let mut uncommitted = self.pending.iter().flat_map(|pending| &pending.overwritten);
            let value = uncommitted
                .find(|(written, _)| written == key)
                .map_or(data.read(*key), |(_, old)| old.value);
            return Some(ShardResult::Done(Answer::Value(value)));
        }

        if self.is_read_only() {
            ctx.observe(Event::Counted("refusals_by_write_concern", 1));
            return Some(ShardResult::ReadOnly);
        }

        let (result, change) = self.execute(request, data)?;
        if !request.action.is_write() {
            ctx.observe(Event::ServedRead {
                shard,
                term: self.plan.term,
            });
        }

        let written = change.iter().flat_map(|change| &change.documents);
        let overwritten = written
            .map(|(key, _)| (*key, data.copy_document(*key)))
            .collect();
        if let Some(change) = &change {
            ctx.observe(Event::Accepted {
                shard,
                version: self.plan.version,
                clock: ctx.now(),
            });
            storage.apply(shard, change, ctx);
        }

        self.last_tick += 1;
        self.log.push_back(change);
        let tick = self.last_tick;
        let origin = request.origin;
        let id = request.id;
        self.pending.push_back(PendingRequest {
            tick,
            coordinator,
            origin,
            id,
            result,
            overwritten,
        });
        self.replicate(false, ctx);
        self.advance(ctx);

        None
    }

    fn is_read_only(&self) -> bool {
        let joined = self.list_followers(|follower| follower.status == FollowerStatus::Joined);
        self.current.in_sync.len().min(joined.len() + 1) < self.config().write_concern
    }

    fn list_committed_documents(&self, data: &ShardData) -> Documents {
        let mut documents = data.documents.clone();
        for (key, old) in self
            .pending
            .iter()
            .rev()
            .flat_map(|pending| &pending.overwritten)
        {
            documents.entry(*key).and_modify(|document| {
                *document = Document {
                    revision: document.revision,
                    ..old.clone()
                }
            });
        }

        documents
    }

    /// Returns `None` if the origin has already sent a later write.
    fn execute(
        &self,
        request: &ShardRequest,
        data: &ShardData,
    ) -> Option<(ShardResult, Option<Arc<Change>>)> {
        let ShardRequest {
            origin,
            id,
            ref action,
        } = *request;
        let latest = data
            .answers
            .get(&origin)
            .filter(|_| !self.config().has_bug(Bug::RetryWritesTwice));

        let (answer, mut documents) = match (action, latest) {
            (Action::Document(Operation::Read { key }), _) => {
                return Some((ShardResult::Done(Answer::Value(data.read(*key))), None));
            }
            (Action::Dump, _) => {
                return Some((ShardResult::Dumped(Arc::new(data.documents.clone())), None));
            }
            (_, Some((latest, answer))) if *latest >= id => {
                return (*latest == id).then_some((ShardResult::Done(*answer), None));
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
            (Action::Restore(dump), _) => {
                let removed = data
                    .documents
                    .keys()
                    .filter(|key| !dump.contains_key(key))
                    .map(|key| (*key, Document::default()));

                (
                    Answer::Written,
                    dump.iter()
                        .map(|(key, document)| (*key, document.clone()))
                        .chain(removed)
                        .collect(),
                )
            }
        };

        for (_, document) in &mut documents {
            document.revision = (self.epoch(), self.last_tick + 1);
        }

        Some((
            ShardResult::Done(answer),
            Some(Arc::new(Change {
                documents,
                origin,
                id,
                answer,
            })),
        ))
    }

    pub(super) fn on_sync_request(
        &mut self,
        from: ServerId,
        (epoch, following_term): (u64, u64),
        hashes: &[u64; BUCKETS],
        storage: &Storage,
        ctx: &mut Ctx,
    ) {
        let is_outdated = self
            .followers
            .get(&from)
            .is_some_and(|known| known.following_term >= following_term);
        if is_outdated
            || !self.has_taken_over()
            || epoch != self.current.epoch
            || !self.plan.servers.contains(from)
        {
            return;
        }

        self.drop_follower(from, ctx);
        let shard = self.shard;
        let tick = self.last_tick;
        let status = FollowerStatus::Copying;
        let waited = SimDuration::ZERO;
        self.followers.insert(
            from,
            Follower {
                following_term,
                status,
                acknowledged: tick,
                sent: tick,
                waited,
            },
        );

        let (buckets, mut data) = storage
            .get(shard)
            .expect("a leader has its shard")
            .find_differences(hashes);
        data.plan_version = self.plan.version;
        ctx.observe(Event::Counted(
            "documents_resynchronised",
            data.documents.len() as u64,
        ));
        ctx.send(
            from.node(),
            Message::ShardCopy {
                shard,
                following_term,
                tick,
                buckets,
                data: Arc::new(data),
            },
        );
        self.advance(ctx);
    }

    pub(super) fn on_replicated(
        &mut self,
        from: ServerId,
        following_term: u64,
        tick: u64,
        ctx: &mut Ctx,
    ) {
        let Some(follower) = self.find_follower(from, following_term) else {
            return;
        };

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
        let interval = self.config().resend_interval();
        let timeout = self.config().follower_timeout;
        let last_tick = self.last_tick;

        for server in self
            .list_followers(|follower| follower.waited >= timeout)
            .iter()
        {
            self.drop_follower(server, ctx);
        }

        for follower in self.followers.values_mut() {
            if follower.acknowledged < last_tick || follower.status == FollowerStatus::Copying {
                follower.waited = follower.waited + interval;
            }
        }

        self.advance(ctx);
    }

    fn find_follower(&mut self, server: ServerId, following_term: u64) -> Option<&mut Follower> {
        let follower = self.followers.get_mut(&server)?;
        (follower.following_term == following_term && follower.status != FollowerStatus::Dropped)
            .then_some(follower)
    }

    /// Ignores dropped followers.
    fn list_followers(&self, condition: impl Fn(&Follower) -> bool) -> ServerSet {
        let is_selected =
            |follower: &Follower| follower.status != FollowerStatus::Dropped && condition(follower);
        self.followers
            .iter()
            .filter(|(_, follower)| is_selected(follower))
            .map(|(server, _)| *server)
            .collect()
    }

    fn drop_follower(&mut self, server: ServerId, ctx: &mut Ctx) {
        let Some(follower) = self.followers.get_mut(&server) else {
            return;
        };

        if std::mem::replace(&mut follower.status, FollowerStatus::Dropped)
            == FollowerStatus::Joined
        {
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
        let shard = self.shard;
        let release = self.release;
        let base = self.last_tick - self.log.len() as u64;
        for (server, follower) in &mut self.followers {
            let Follower {
                following_term,
                acknowledged: after,
                ..
            } = *follower;
            let end = self.last_tick.min(after + WINDOW);
            let is_due = end > follower.sent || is_resend && !follower.waited.is_zero();

            if is_due && follower.status != FollowerStatus::Dropped {
                follower.sent = end;
                let entries = self
                    .log
                    .range((after - base) as usize..(end - base) as usize)
                    .cloned()
                    .collect();
                ctx.send(
                    server.node(),
                    Message::Replicate {
                        shard,
                        following_term,
                        release,
                        after,
                        entries,
                    },
                );
            }
        }
    }

    /// Answers the requests that all required followers have, and brings Current up to date.
    fn advance(&mut self, ctx: &mut Ctx) {
        self.committed_tick = self.committed_tick.max(self.find_replicated_tick());
        let committed = self
            .pending
            .partition_point(|pending| pending.tick <= self.committed_tick);
        let epoch = self.epoch();

        for pending in self.pending.drain(..committed) {
            let PendingRequest {
                tick,
                coordinator,
                origin,
                id,
                result,
                overwritten,
            } = pending;

            for (key, _) in overwritten {
                ctx.observe(Event::Acknowledged {
                    shard: self.shard,
                    key,
                    revision: (epoch, tick),
                });
            }

            ctx.send(
                coordinator.node(),
                Message::ShardResponse { origin, id, result },
            );
        }

        let active = self
            .followers
            .values()
            .filter(|follower| follower.status != FollowerStatus::Dropped);
        let needed = active
            .map(|follower| self.last_tick - follower.acknowledged)
            .max()
            .unwrap_or(0);
        self.log.drain(..self.log.len() - needed as usize);

        if self.proposal.is_none() {
            let wanted = self.describe_followers();
            if wanted != self.current {
                self.proposal = Some(Current {
                    version: self.current.version + 1,
                    ..wanted
                });
                self.send_proposal(ctx);
            }
        }
    }

    fn find_replicated_tick(&self) -> u64 {
        if !self.has_taken_over() {
            return if self.config().has_bug(Bug::WritesBeforeTakeover) {
                self.last_tick
            } else {
                0
            };
        }

        let joined = self.list_followers(|follower| follower.status == FollowerStatus::Joined);
        let mut required = joined;
        if !self.config().has_bug(Bug::DropsFollowerAfterAnswer) {
            let proposed = self
                .proposal
                .map(|proposal| proposal.candidates)
                .unwrap_or_default();
            required = required
                .union(self.current.candidates)
                .union(proposed)
                .without(self.cache.id);
        }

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
        let id = self.cache.id;
        let reboot_id = self.cache.reboot_id;
        let has_resigned = self.plan.is_resigning && self.pending.is_empty();
        let mut in_sync = self.list_followers(|follower| {
            follower.status == FollowerStatus::Joined
                && follower.acknowledged >= self.committed_tick
        });

        if let Some(job) = self
            .plan
            .job
            .filter(|_| has_resigned && self.config().has_bug(Bug::ReportsOutdatedFollowers))
        {
            in_sync = in_sync.without(job.to);
        }

        let in_sync = in_sync.with(id);
        let is_writable = in_sync.len() >= self.config().write_concern;
        let candidates = if is_writable {
            in_sync
        } else {
            in_sync.union(self.current.candidates)
        };
        let version = self.current.version;
        let term = self.plan.term;
        let epoch = self.epoch();

        Current {
            version,
            term,
            epoch,
            leader: id,
            reboot_id,
            in_sync,
            candidates,
            has_resigned,
        }
    }

    fn send_proposal(&self, ctx: &mut Ctx) {
        let Some(proposal) = self.proposal else {
            return;
        };

        let preconditions = vec![
            Entry::Plan(self.shard, self.plan),
            Entry::Current(self.shard, self.current),
        ];
        let updates = vec![Entry::Current(self.shard, proposal)];
        self.cache.transact(
            &Transaction {
                preconditions,
                updates,
            },
            ctx,
        );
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
