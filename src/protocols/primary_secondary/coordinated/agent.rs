//! An agent makes its replica the primary while its session has the lock.
//!
//! If the lock is free, only a replica with every acknowledged write may take it:
//!
//! - **In-sync:** a member of the in-sync set takes the lock together with the next epoch. The
//!   write fails if the set has changed. The old primary can commit nothing without this member,
//!   and can no longer remove it from the set.
//! - **Semi-synchronous:** an agent first starts an epoch without a primary. Each replica that
//!   enters it rejects the old primary, and reports the end of its log. A replica takes the lock if
//!   enough logs to intersect every write quorum are not ahead of its own.
//! - **Asynchronous:** no replica is known to have every write, so the fastest agent wins.
//!
//! With fencing, none of this depends on clocks, or on the time at which the old primary stops.

use super::config::{Bug, ClusterConfig, DemotionEvent, FailoverConfig};
use super::lock_client::{Lock, LockChange, LockClient, SessionState, View, Write};
use super::node::{ClientHost, Ctx, ReplicaScope, Timer};
use crate::base::NodeId;
use crate::monitor;
use crate::process::{Boot, Context, Process, Segment};
use crate::protocols::primary_secondary::replica::Appointment;
use crate::protocols::primary_secondary::{
    Assignment, Epoch, Message, RecordOf, Replica, ReplicaStatus, ReplicationMode, moments,
};
use crate::protocols::zookeeper::Response;
use crate::replication::{KvMachine, StateMachine};

#[derive(Clone, Debug)]
pub(super) struct Agent {
    config: FailoverConfig,
    pub(super) replica: Replica,
    client: LockClient,
    /// The latest epoch that the agent has granted to the replica in this incarnation. It grants an
    /// epoch only once, so late responses never count after a demotion.
    last_granted: Epoch,
    /// True while the timer `Demotion` runs.
    is_demoting: bool,
    /// For each replica, the latest epoch and end of its log that it has reported.
    statuses: Vec<Option<ReplicaStatus>>,
    /// The epoch for which the agent has asked for statuses, while the timer `Inquiry` runs.
    inquiry: Option<Epoch>,
}

impl Agent {
    pub(super) fn start(
        config: &ClusterConfig,
        boot: Boot<RecordOf<KvMachine>>,
        ctx: &mut Ctx,
    ) -> Self {
        let replication = &config.replication;
        let incarnation = boot.incarnation;
        let appointment = Appointment {
            has_agent: true,
            granted_epoch: None,
            is_fenced: config.failover.fencing,
        };

        let sessions = replication.max_sessions as usize;
        let machine = KvMachine::create_empty(sessions, ctx.has_monitors());
        let replica = ctx.run_process(&ReplicaScope, |ctx| {
            Replica::start_with_appointment(replication, appointment, machine, boot, ctx)
        });

        let mut host = ClientHost::new(replication.replicas, ctx);
        Agent {
            config: config.failover,
            replica,
            client: LockClient::start(&config.service, incarnation, &mut host),
            last_granted: Epoch(0),
            is_demoting: false,
            statuses: vec![None; replication.replicas as usize],
            inquiry: None,
        }
    }

    pub(super) fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx) {
        match message {
            Message::SoFar { status, .. } => {
                let known = &mut self.statuses[from.index()];
                *known = (*known).max(Some(status));
                self.act_on_session(ctx);
            }
            // Without tokens, a primary cannot tell whether another primary is earlier or later.
            Message::Append { .. } | Message::InstallSnapshot { .. } | Message::Assigned(_)
                if !self.config.fencing && self.replica.leads().is_some() => {}
            // For the same reason, a rejection does not depose it.
            Message::Deposed { .. } if !self.config.fencing => {}
            _ => self.run_replica(ctx, |replica, ctx| replica.on_message(from, message, ctx)),
        }
    }

    pub(super) fn on_response(
        &mut self,
        server: NodeId,
        response: Segment<Response>,
        ctx: &mut Ctx,
    ) {
        self.run_client(ctx, |client, host| {
            client.on_response(server, response, host);
        });
        self.act_on_session(ctx);
    }

    pub(super) fn on_connection_closed(&mut self, server: NodeId, ctx: &mut Ctx) {
        self.run_client(ctx, |client, host| {
            client.on_connection_closed(server, host);
        });
        self.act_on_session(ctx);
    }

    /// The end of the session frees the lock, so the primary must stop first.
    pub(super) fn on_shutdown(&mut self, ctx: &mut Ctx) {
        ctx.run_process(&ReplicaScope, |ctx| self.replica.demote(ctx));
        self.run_client(ctx, LockClient::close);
    }

    pub(super) fn is_closing_session(&self) -> bool {
        self.replica.takes_part() && self.client.session_state() == SessionState::Busy
    }

    pub(super) fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx) {
        match timer {
            Timer::Replica(timer) => {
                return self.run_replica(ctx, |replica, ctx| replica.on_timer(timer, ctx));
            }
            Timer::Session => self.run_client(ctx, LockClient::on_timer),
            Timer::Demotion => {
                self.is_demoting = false;
                ctx.run_process(&ReplicaScope, |ctx| self.replica.demote(ctx));
            }
            Timer::Inquiry => self.inquiry = None,
            Timer::Server(_) => unreachable!("only servers set this timer"),
        }

        self.act_on_session(ctx);
    }

    pub(super) fn run_replica(
        &mut self,
        ctx: &mut Ctx,
        handler: impl FnOnce(&mut Replica, &mut Context<Replica>),
    ) {
        ctx.run_process(&ReplicaScope, |ctx| handler(&mut self.replica, ctx));
        self.act_on_session(ctx);
    }

    pub(super) fn describe_wait(&self) -> Option<String> {
        let session = match self.client.session_state() {
            SessionState::Closed => "has no session",
            SessionState::Disconnected => "is disconnected",
            SessionState::Busy => "waits for the coordination service",
            SessionState::Watching(view) => match view.lock {
                Lock::Free => "sees a free lock",
                Lock::Own(_) => "has the lock",
                Lock::Foreign => "sees the lock of another session",
            },
        };

        let replica = if self.replica.knows_assignment {
            self.replica.waits_for()?
        } else {
            "does not know the assignment".to_owned()
        };
        Some(format!("{replica}; its agent {session}"))
    }

    /// The agent of a stopped replica exits, so its session expires.
    fn run_client(
        &mut self,
        ctx: &mut Ctx,
        handler: impl FnOnce(&mut LockClient, &mut ClientHost),
    ) {
        if self.replica.takes_part() {
            let mut host = ClientHost::new(self.config.replicas, ctx);
            handler(&mut self.client, &mut host);
        }
    }

    /// Runs after each event. It depends only on the current state, so it needs no retries.
    fn act_on_session(&mut self, ctx: &mut Ctx) {
        if !self.replica.takes_part() {
            return;
        }

        let state = self.client.session_state();
        self.schedule_demotion(state, ctx);
        let SessionState::Watching(View { assignment, lock }) = state else {
            return;
        };
        if self.is_demoting {
            return;
        }

        let assignment = assignment.unwrap_or(Assignment::initial_roles(self.config.replicas));
        let has_lock = lock == Lock::Own(assignment.epoch);
        let is_granted = has_lock && assignment.epoch > self.last_granted;
        if is_granted {
            self.last_granted = assignment.epoch;
        }

        ctx.run_process(&ReplicaScope, |ctx| {
            self.replica.on_assignment_read(assignment, is_granted, ctx);
        });

        // If the replica knows a later epoch, the view is about to change.
        if self.replica.epoch != assignment.epoch || !assignment.is_below_version_limit() {
            return;
        }

        let next = match lock {
            Lock::Free => self.plan_takeover(assignment, ctx),
            _ if has_lock => self.plan_change_with_lock(assignment),
            Lock::Own(_) | Lock::Foreign => None,
        };

        if let Some((assignment, lock)) = next {
            let write = Write { assignment, lock };
            self.run_client(ctx, |client, host| client.write(write, host));
        }
    }

    fn schedule_demotion(&mut self, state: SessionState, ctx: &mut Ctx) {
        let must_demote = match state {
            _ if self.replica.leads().is_none() => false,
            SessionState::Closed => true,
            SessionState::Disconnected => {
                self.is_demoting || self.config.demote_at == DemotionEvent::Disconnected
            }
            SessionState::Busy => self.is_demoting,
            SessionState::Watching(view) => view.lock != Lock::Own(self.replica.epoch),
        };

        if must_demote && !self.is_demoting {
            ctx.set_timer(Timer::Demotion, self.config.demotion_delay);
        } else if !must_demote && self.is_demoting {
            ctx.cancel_timer(Timer::Demotion);
        }
        self.is_demoting = must_demote;
    }

    fn plan_change_with_lock(&self, current: Assignment) -> Option<(Assignment, LockChange)> {
        if self.replica.leads().is_some() {
            let (next, _) = self.replica.register_client.change?;
            return Some((next, LockChange::None));
        }

        // The session has survived a demotion. No other replica has been the primary since then.
        let next = current.with_next_epoch(current.primary, current.in_sync);
        Some((next, LockChange::Renew))
    }

    fn plan_takeover(
        &mut self,
        current: Assignment,
        ctx: &mut Ctx,
    ) -> Option<(Assignment, LockChange)> {
        if !self.replica.has_all_data {
            return None;
        }

        let id = self.replica.id;
        let ignores_data = self.config.bugs.has_bug(Bug::TakesOverBehind);
        let in_sync = current.in_sync;

        let next = match self.replica.config.form {
            ReplicationMode::InSync if !in_sync.contains(id) && !ignores_data => return None,
            // The old primary stays in the in-sync set, in case its successor loses its disk.
            ReplicationMode::InSync | ReplicationMode::Asynchronous => {
                current.with_next_epoch(Some(id), in_sync.with_node(id))
            }
            ReplicationMode::SemiSynchronous if current.primary.is_some() => {
                current.with_next_epoch(None, in_sync)
            }
            ReplicationMode::SemiSynchronous if ignores_data || self.has_all_writes(current) => {
                current.with_next_revision(Some(id), in_sync)
            }
            ReplicationMode::SemiSynchronous => {
                self.ask_for_statuses(current, ctx);
                return None;
            }
        };

        ctx.report_moment(&moments::FAILING_OVER, current.primary);
        let lock = next.primary.map_or(LockChange::None, |_| LockChange::Take);
        Some((next, lock))
    }

    /// A log does not change in an epoch without a primary, so an old report is as good as a new one.
    fn has_all_writes(&self, current: Assignment) -> bool {
        let own = self.replica.log.last_position();
        let skips_fencing = self.config.bugs.has_bug(Bug::ComparesUnfencedLogs);
        let is_covered = |status: &&ReplicaStatus| {
            let is_fenced = status.epoch == current.epoch || skips_fencing;
            is_fenced && status.has_all_data && status.last <= own
        };

        let others = self.statuses.iter().flatten().filter(is_covered).count();
        1 + others >= self.replica.config.min_replicas_for_failover() as usize
    }

    fn ask_for_statuses(&mut self, current: Assignment, ctx: &mut Ctx) {
        if self.inquiry == Some(current.epoch) {
            return;
        }

        self.inquiry = Some(current.epoch);
        ctx.set_timer(Timer::Inquiry, self.replica.config.push_interval);

        let request_id = self.replica.next_message_number();
        let sends_epoch = !self.config.bugs.has_bug(Bug::ComparesUnfencedLogs);
        ctx.run_process(&ReplicaScope, |ctx: &mut Context<Replica>| {
            for node in self.replica.other_replicas() {
                // A replica without a connection to the service learns the epoch only this way.
                if sends_epoch {
                    ctx.send(node, Message::Assigned(current));
                }
                ctx.send(node, Message::HowFar { request_id });
            }
        });
    }
}

impl Replica {
    /// If `is_granted`, the replica becomes the primary of the assignment's epoch.
    fn on_assignment_read(
        &mut self,
        stored: Assignment,
        is_granted: bool,
        ctx: &mut Context<Self>,
    ) {
        self.knows_assignment = true;
        if is_granted {
            self.appointment.granted_epoch = Some(stored.epoch);
        }

        // Once its revision exists, a change has either taken effect or never will.
        let change = self.register_client.change;
        let has_ended = change.is_some_and(|(next, _)| next.revision <= stored.revision);
        if has_ended {
            self.register_client.cancel_requests(ctx);
        }

        self.learn_assignment(stored, ctx);
        if has_ended {
            self.on_in_sync_set_changed(ctx);
        }
    }

    fn demote(&mut self, ctx: &mut Context<Self>) {
        self.appointment.granted_epoch = None;
        if self.leads().is_some() {
            self.step_down(ctx);
            self.emit_role_event(monitor::Role::Follower, ctx);
        }
    }
}
