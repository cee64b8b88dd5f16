//! The work of the Agency leader: it receives heartbeats, checks the health of DB servers, and
//! starts jobs (`Agency/Supervision.cpp`). Heartbeats are not replicated, so each new leader starts
//! without any.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::admin::Admin;
use super::config::{Bug, Config, LEADER_REPLACED};
use super::hosts::Hosts;
use super::ids::{ServerId, ServerSet};
use super::jobs::Jobs;
use super::message::Message;
use super::monitor::Event;
use super::store::{AgencyState, Bootstrap, Entry, Health, Mode, Transaction};
use super::task::{ClusterConfig, Ctx, Timer};
use crate::base::SimTime;

#[derive(Clone, Debug)]
pub(super) struct Agent {
    config: Config,
    hosts: Hosts,
    /// The state that this agent has applied. It may be outdated, so every transaction has
    /// preconditions.
    pub(super) state: Arc<AgencyState>,
    supervision: Option<Supervision>,
    /// Transactions for the consensus protocol on the same node.
    pub(super) proposals: Vec<Transaction>,
}

#[derive(Clone, Debug)]
struct Supervision {
    term: u64,
    since: SimTime,
    /// The transient store.
    heartbeats: BTreeMap<ServerId, Heartbeat>,
}

#[derive(Clone, Copy, Debug)]
struct Heartbeat {
    received: SimTime,
    revision: u64,
    lost_shards: u64,
}

impl Heartbeat {
    /// Ignores a shard if Current has changed since the heartbeat, because the server may have a
    /// new copy.
    fn list_lost_shards(&self, state: &AgencyState) -> u64 {
        let shards =
            (0..state.plans.len()).filter(|shard| state.current_revisions[*shard] <= self.revision);
        self.lost_shards & shards.fold(0, |set, shard| set | 1 << shard)
    }
}

impl Agent {
    pub(super) fn new(ClusterConfig { config, hosts, .. }: &ClusterConfig) -> Self {
        Agent {
            config: *config,
            hosts: hosts.clone(),
            state: Arc::new(AgencyState::new(config)),
            supervision: None,
            proposals: Vec::new(),
        }
    }

    /// `term` is the term in which this agent leads.
    pub(super) fn on_consensus_step(
        &mut self,
        term: Option<u64>,
        state: &Arc<AgencyState>,
        ctx: &mut Ctx,
    ) {
        if term
            != self
                .supervision
                .as_ref()
                .map(|supervision| supervision.term)
        {
            self.supervision = term.map(|term| self.start_supervision(term, ctx));
        }

        if state.revision <= self.state.revision {
            return;
        }

        let before = std::mem::replace(&mut self.state, state.clone());
        let Some(Supervision { heartbeats, .. }) = &self.supervision else {
            return;
        };

        for server in heartbeats.keys() {
            ctx.send(
                server.node(),
                Message::AgencyUpdate {
                    state: Some(state.clone()),
                },
            );
        }

        for (node, (&number, earlier)) in (0..).zip(state.commands.iter().zip(&before.commands)) {
            if number != *earlier {
                ctx.send(
                    ServerId(node).node(),
                    Message::CommandResult {
                        number,
                        result: Ok(()),
                    },
                );
            }
        }

        if self.config.prompt_handover {
            let lost_shards = |server| {
                heartbeats
                    .get(&server)
                    .map_or(0, |heartbeat| heartbeat.list_lost_shards(state))
            };

            let jobs = Jobs {
                config: &self.config,
                hosts: &self.hosts,
                state,
                lost_shards: &lost_shards,
            };
            self.proposals.extend(jobs.complete_handovers(&before));
        }
    }

    fn start_supervision(&self, term: u64, ctx: &mut Ctx) -> Supervision {
        ctx.observe(Event::Supervises { term });
        ctx.set_timer(Timer::Supervise, self.config.supervision_interval);
        let heartbeat = Heartbeat {
            received: ctx.now(),
            revision: 0,
            lost_shards: 0,
        };
        let registered = self
            .config
            .data_servers()
            .filter(|server| self.state.reboot_ids[server.index()] > 0);
        let assumed = registered.filter(|_| self.config.has_bug(Bug::AssumesServersGood));

        Supervision {
            term,
            since: ctx.now(),
            heartbeats: assumed.iter().map(|server| (server, heartbeat)).collect(),
        }
    }

    pub(super) fn on_message(&mut self, from: ServerId, message: Message, ctx: &mut Ctx) {
        let Some(supervision) = &mut self.supervision else {
            return;
        };

        match message {
            Message::Heartbeat {
                revision,
                lost_shards,
            } => {
                if supervision
                    .heartbeats
                    .insert(
                        from,
                        Heartbeat {
                            received: ctx.now(),
                            revision,
                            lost_shards,
                        },
                    )
                    .is_none()
                {
                    ctx.observe(Event::FirstHeartbeat { server: from });
                }

                let state =
                    (revision < self.state.revision || revision == 0).then(|| self.state.clone());
                ctx.send(from.node(), Message::AgencyUpdate { state });
            }
            Message::Transact { transaction } => self.proposals.push(transaction),
            Message::Operate { number, command }
                if self.state.target.bootstrap == Bootstrap::Done =>
            {
                self.on_command(from, number, command, ctx);
            }
            _ => {}
        }
    }

    /// If the transaction fails, the operator gets no result, and repeats the command.
    fn on_command(&mut self, from: ServerId, number: u64, command: Admin, ctx: &mut Ctx) {
        let jobs = Jobs {
            config: &self.config,
            hosts: &self.hosts,
            state: &self.state,
            lost_shards: &|_| 0,
        };

        if number <= self.state.commands[from.index()] {
            return ctx.send(
                from.node(),
                Message::CommandResult {
                    number,
                    result: Ok(()),
                },
            );
        }

        match jobs.plan_command(command, &mut ctx.random()) {
            Ok(transaction) => {
                self.proposals
                    .push(transaction.set(&self.state, Entry::Command(from, number)));
            }
            Err(reason) => ctx.send(
                from.node(),
                Message::CommandResult {
                    number,
                    result: Err(reason),
                },
            ),
        }
    }

    pub(super) fn supervise(&mut self, ctx: &mut Ctx) {
        let Some(Supervision {
            since, heartbeats, ..
        }) = &mut self.supervision
        else {
            return;
        };

        let config = &self.config;
        let state = &*self.state;
        let now = ctx.now();
        ctx.set_timer(Timer::Supervise, config.supervision_interval);

        // The clock may have stepped back.
        *since = now.min(*since);
        for heartbeat in heartbeats.values_mut() {
            heartbeat.received = heartbeat.received.min(now);
        }

        let is_awaited = |server| !state.has_failed(server) && state.mode(server) != Mode::Spare;
        let silent: ServerSet = config
            .data_servers()
            .filter(|server| !heartbeats.contains_key(&server));
        if silent.iter().any(is_awaited) && now.since(*since) <= config.first_grace {
            return;
        }

        let mut changes = Transaction::default();
        for server in config.data_servers().iter() {
            let heartbeat = heartbeats.get(&server);
            let known = state.health[server.index()];
            let health = match now.since(heartbeat.map_or(*since, |heartbeat| heartbeat.received)) {
                silence if silence > config.grace => Health::Failed,
                silence if silence > config.ok_threshold || heartbeat.is_none() => {
                    Health::Bad.max(known)
                }
                _ => Health::Good,
            };

            if health != known {
                ctx.observe(Event::Judged { server, health });
                changes = changes.set(state, Entry::Health(server, health));
            }
        }

        self.proposals
            .extend(Some(changes).filter(|changes| !changes.updates.is_empty()));

        let lost_shards = |server| {
            heartbeats
                .get(&server)
                .map_or(0, |heartbeat| heartbeat.list_lost_shards(state))
        };

        for transaction in (Jobs {
            config,
            hosts: &self.hosts,
            state,
            lost_shards: &lost_shards,
        })
        .plan_steps()
        {
            if let Some(Entry::Plan(shard, plan)) = transaction.updates.first()
                && plan.leader != state.plans[*shard].leader
            {
                ctx.report_moment(&LEADER_REPLACED, Some(plan.leader.node()));
            }
            self.proposals.push(transaction);
        }
    }
}
