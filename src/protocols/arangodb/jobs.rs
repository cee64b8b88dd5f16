//! The jobs of the supervision. Each function reads the Agency's state, and returns the next step
//! of a job as a transaction. A job keeps its progress in the Agency, so a new Agency leader
//! continues the job.

use std::cmp::{Ordering, Reverse};

use super::admin::Admin;
use super::config::{Bug, Config, Role};
use super::hosts::{Hosts, Overlap};
use super::ids::{ServerId, ServerSet, ShardId};
use super::store::{
    AgencyState, Bootstrap, Current, Entry, Health, Mode, MoveShard, Plan, Target, Transaction,
};
use crate::base::Draw;

pub(super) struct Jobs<'a> {
    pub(super) config: &'a Config,
    pub(super) hosts: &'a Hosts,
    pub(super) state: &'a AgencyState,
    /// Returns the bit set from the latest heartbeat of a server.
    pub(super) lost_shards: &'a dyn Fn(ServerId) -> u64,
}

impl Jobs<'_> {
    pub(super) fn plan_steps(&self) -> Vec<Transaction> {
        if self.state.target.bootstrap == Bootstrap::Waiting {
            return Vec::new();
        }

        let mut steps = Vec::from_iter(self.scale_coordinators());
        // Only the scheduler fails over to secondaries.
        if self.config.secondaries == 0 {
            steps.extend(
                (0..self.state.plans.len()).filter_map(|shard| self.plan_step_of_shard(shard)),
            );
            steps.extend(
                self.finish_clean_out()
                    .or_else(|| self.scale_dbservers())
                    .or_else(|| self.rebalance()),
            );
        }

        steps
    }

    /// Continues the moves in which the leader has resigned since the state `before`.
    pub(super) fn complete_handovers(&self, before: &AgencyState) -> Vec<Transaction> {
        let has_resigned = |shard: &ShardId| {
            self.state.currents[*shard].has_resigned && !before.currents[*shard].has_resigned
        };
        let shards = (0..self.state.plans.len()).filter(has_resigned);
        shards
            .filter_map(|shard| self.plan_step_of_shard(shard))
            .collect()
    }

    fn plan_step_of_shard(&self, shard: ShardId) -> Option<Transaction> {
        let plan = self.state.plans[shard];
        if self.state.has_failed(plan.leader) || self.has_lost(plan.leader, shard) {
            return self.replace_leader(shard);
        }

        let changed = match plan.job {
            Some(job) => self.continue_move(shard, job),
            None => self
                .vacate_server(shard)
                .or_else(|| self.restore_replication_factor(shard)),
        };

        Some(Transaction::default().set_plan(self.state, shard, changed?))
    }

    fn has_lost(&self, server: ServerId, shard: ShardId) -> bool {
        (self.lost_shards)(server) >> shard & 1 == 1
    }

    fn list_in_mode(&self, role: Role, mode: Mode) -> ServerSet {
        self.config
            .servers_of(role)
            .filter(|server| self.state.mode(server) == mode)
    }

    /// Returns the servers that can receive shards.
    fn list_usable(&self) -> ServerSet {
        self.list_in_mode(Role::DbServer, Mode::Active)
            .filter(|server| self.state.is_good(server))
    }

    /// The server with the lowest rank is the best place for a replica beside the replicas on
    /// `others`.
    fn rank_server(&self, server: ServerId, others: ServerSet) -> (Overlap, usize) {
        (
            self.hosts.measure_overlap(server, others),
            self.state.count_shards(server),
        )
    }

    fn find_best_server(&self, servers: ServerSet, others: ServerSet) -> Option<ServerId> {
        servers
            .iter()
            .min_by_key(|server| self.rank_server(*server, others))
    }

    /// `Agency/FailedLeader.cpp`. The old leader stays in the Plan as a follower.
    fn replace_leader(&self, shard: ShardId) -> Option<Transaction> {
        let state = self.state;
        let plan = self.state.plans[shard];
        let current = self.state.currents[shard];
        let with_data = current
            .candidates
            .filter(|server| !self.has_lost(server, shard));

        if with_data.is_empty() && current.candidates.len() > 1 {
            // Every copy is lost. The leader continues with an empty shard.
            let only = ServerSet::only(plan.leader);
            let emptied = Current {
                version: current.version + 1,
                in_sync: only,
                candidates: only,
                ..current
            };
            return Some(Transaction::default().set(state, Entry::Current(shard, emptied)));
        }

        let with_data = if self.config.has_bug(Bug::PromotesStaleFollower) {
            plan.servers
        } else {
            with_data
        };
        let eligible = if current.candidates.is_empty() {
            self.list_usable()
        } else {
            with_data
        };
        let eligible = eligible
            .without(plan.leader)
            .filter(|server| state.is_good(server));
        let successor = eligible
            .iter()
            .min_by_key(|server| !current.in_sync.contains(*server))?;
        let transaction = Transaction::default()
            .set_plan(
                state,
                shard,
                Plan {
                    job: None,
                    ..plan.with_leader(successor)
                },
            )
            .require(Entry::Health(
                plan.leader,
                state.health[plan.leader.index()],
            ))
            .require(Entry::Health(successor, Health::Good));

        Some(transaction)
    }

    /// `Agency/MoveShard.cpp`: wait until `to` is in sync, let a leader resign, swap, and remove
    /// `from`.
    fn continue_move(&self, shard: ShardId, job: MoveShard) -> Option<Plan> {
        let plan = self.state.plans[shard];
        let MoveShard {
            from,
            to,
            keeps_source,
        } = job;
        let current = self.state.find_established(shard);
        let has_lost_target =
            current.is_some_and(|current| current.has_resigned && !current.in_sync.contains(to));

        if self.state.has_failed(to) || has_lost_target {
            let resumed = if plan.is_resigning {
                plan.with_leader(plan.leader)
            } else {
                plan
            };
            return Some(Plan {
                job: None,
                ..resumed
            });
        }

        let current =
            current.filter(|current| current.in_sync.contains(to) && self.state.is_good(to))?;
        if plan.leader == from {
            return match (plan.is_resigning, current.has_resigned) {
                (false, _) => Some(Plan {
                    is_resigning: true,
                    ..plan
                }),
                (true, false) => None,
                (true, true) => Some(plan.with_leader(to)),
            };
        }

        let remaining = plan.servers.without(from);
        if remaining
            .difference(current.in_sync)
            .iter()
            .any(|server| !self.state.has_failed(server))
        {
            return None;
        }

        let is_wrong = |_: &ServerId| self.config.has_bug(Bug::RemovesWrongFollower);
        let removed = remaining
            .without(plan.leader)
            .without(to)
            .iter()
            .find(is_wrong)
            .unwrap_or(from);
        let servers = if keeps_source {
            plan.servers
        } else {
            plan.servers.without(removed)
        };

        Some(Plan {
            servers,
            job: None,
            ..plan
        })
    }

    fn start_move(&self, shard: ShardId, job: MoveShard) -> Plan {
        let plan = self.state.plans[shard];
        Plan {
            servers: plan.servers.with(job.to),
            job: Some(job),
            ..plan
        }
    }

    /// `Agency/CleanOutServer.cpp` and `Agency/ResignLeadership.cpp`.
    fn vacate_server(&self, shard: ShardId) -> Option<Plan> {
        let state = self.state;
        let plan = self.state.plans[shard];
        if let Some(from) = plan
            .servers
            .iter()
            .find(|server| state.mode(*server) != Mode::Active)
        {
            let staying = plan
                .servers
                .filter(|server| state.mode(server) == Mode::Active);
            let has_enough = staying.len() >= self.config.replication_factor;
            let targets = self
                .list_usable()
                .filter(|server| staying.contains(server) == has_enough);
            let to = self.find_best_server(targets, staying)?;
            return Some(self.start_move(
                shard,
                MoveShard {
                    from,
                    to,
                    keeps_source: false,
                },
            ));
        }

        let current = state
            .find_established(shard)
            .filter(|_| state.servers[plan.leader.index()].is_resigning)?;
        let to = current
            .in_sync
            .without(plan.leader)
            .iter()
            .find(|server| state.is_good(*server))?;

        Some(self.start_move(
            shard,
            MoveShard {
                from: plan.leader,
                to,
                keeps_source: true,
            },
        ))
    }

    /// `Agency/FailedFollower.cpp`, `Agency/AddFollower.cpp` and `Agency/RemoveFollower.cpp`.
    fn restore_replication_factor(&self, shard: ShardId) -> Option<Plan> {
        let plan = self.state.plans[shard];
        let factor = self.config.replication_factor;
        let working = plan.servers.filter(|server| !self.state.has_failed(server));
        if working.len() < factor {
            let added =
                self.find_best_server(self.list_usable().difference(plan.servers), working)?;
            return Some(Plan {
                servers: plan.servers.with(added),
                ..plan
            });
        }

        let in_sync = self
            .state
            .find_established(shard)
            .filter(|_| plan.servers.len() > factor)?
            .in_sync;
        let is_surplus = |server: &ServerId| in_sync.without(*server).len() >= factor;
        let followers = plan.servers.without(plan.leader).iter().filter(is_surplus);
        let removed = followers.max_by_key(|server| {
            (
                !in_sync.contains(*server),
                self.rank_server(*server, in_sync),
            )
        })?;

        Some(Plan {
            servers: plan.servers.without(removed),
            ..plan
        })
    }

    fn finish_clean_out(&self) -> Option<Transaction> {
        let state = self.state;
        let is_listed = |server| {
            state
                .currents
                .iter()
                .any(|current| current.candidates.contains(server))
        };

        let mut cleaned = self.list_in_mode(Role::DbServer, Mode::CleaningOut).iter();
        let server =
            cleaned.find(|server| state.count_shards(*server) == 0 && !is_listed(*server))?;
        let transaction =
            Transaction::default().set(state, state.create_mode_entry(server, Mode::Spare));
        let plans = state
            .plans
            .iter()
            .enumerate()
            .map(|(shard, plan)| Entry::Plan(shard, *plan));

        Some(plans.fold(transaction, Transaction::require))
    }

    fn scale_dbservers(&self) -> Option<Transaction> {
        let state = self.state;
        let active = self.list_in_mode(Role::DbServer, Mode::Active);
        let (server, mode) = if active.len() > state.target.dbservers {
            (active.iter().last()?, Mode::CleaningOut)
        } else {
            let mut unused = self
                .config
                .servers_of(Role::DbServer)
                .difference(active)
                .iter();

            (
                unused.find(|server| {
                    active.len() < state.target.dbservers && state.is_good(*server)
                })?,
                Mode::Active,
            )
        };

        let target = Entry::Target(Target {
            is_rebalancing: true,
            ..state.target
        });
        Some(
            self.change_mode(Role::DbServer, server, mode)
                .set(state, target),
        )
    }

    fn scale_coordinators(&self) -> Option<Transaction> {
        let active = self.list_in_mode(Role::Coordinator, Mode::Active);
        let (server, mode) = match active.len().cmp(&self.state.target.coordinators) {
            Ordering::Less => (
                self.list_in_mode(Role::Coordinator, Mode::Spare)
                    .iter()
                    .next()?,
                Mode::Active,
            ),
            Ordering::Equal => return None,
            Ordering::Greater => (active.iter().last()?, Mode::Spare),
        };

        Some(self.change_mode(Role::Coordinator, server, mode))
    }

    /// The decision depends on the number of active servers, so all servers of `role` are
    /// preconditions.
    fn change_mode(&self, role: Role, server: ServerId, mode: Mode) -> Transaction {
        let records = self
            .config
            .servers_of(role)
            .iter()
            .map(|id| Entry::Server(id, self.state.servers[id.index()]));
        Transaction {
            preconditions: records.collect(),
            updates: vec![self.state.create_mode_entry(server, mode)],
        }
    }

    /// Moves one shard at a time, until the numbers of shards differ by at most one. No move brings
    /// the replicas of a shard closer together.
    fn rebalance(&self) -> Option<Transaction> {
        let state = self.state;
        let usable = self.list_usable();
        if !state.target.is_rebalancing || state.plans.iter().any(|plan| plan.job.is_some()) {
            return None;
        }

        let list_moves = |shard: ShardId| {
            let servers = state.plans[shard].servers;
            let sources = servers.filter(|server| usable.contains(server)).iter();
            sources.filter_map(move |from| {
                let others = servers.without(from);
                let (overlap, load) = self.rank_server(from, others);
                let to = usable
                    .difference(servers)
                    .filter(|server| state.count_shards(server) + 1 < load);
                let to = self.find_best_server(to, others)?;
                (self.hosts.measure_overlap(to, others) <= overlap).then_some((shard, from, to))
            })
        };

        let moves = (0..state.plans.len()).flat_map(list_moves);
        let best = moves.min_by_key(|(_, from, to)| {
            (Reverse(state.count_shards(*from)), state.count_shards(*to))
        });
        let Some((shard, from, to)) = best else {
            let finished = Entry::Target(Target {
                is_rebalancing: false,
                ..state.target
            });
            return (usable.len() == state.target.dbservers)
                .then(|| Transaction::default().set(state, finished));
        };

        let plan = self.start_move(
            shard,
            MoveShard {
                from,
                to,
                keeps_source: false,
            },
        );

        Some(Transaction::default().set_plan(state, shard, plan))
    }

    /// The error is the reason why the Agency refuses the command.
    pub(super) fn plan_command(
        &self,
        command: Admin,
        random: &mut impl Draw,
    ) -> Result<Transaction, &'static str> {
        let config = self.config;
        let state = self.state;
        let target = self.state.target;
        let mut draw = |min: u32, max: u32| random.between(min.into(), max.into()) as u32;
        let changed = match command {
            Admin::MoveShard { shard, from, to } => {
                let shard = shard.unwrap_or_else(|| draw(0, config.shards - 1) as ShardId);
                return self.plan_move(shard, from, to, random);
            }
            Admin::CleanOut(server) => {
                let remaining = self.list_in_mode(Role::DbServer, Mode::Active).len() - 1;
                if remaining < config.replication_factor {
                    return Err("fewer DB servers than `replication_factor` would remain");
                }

                let server = choose_server(server, self.list_usable(), random)
                    .ok_or("the server is not active and GOOD")?;
                let target = Entry::Target(Target {
                    dbservers: remaining,
                    ..target
                });
                return Ok(self
                    .change_mode(Role::DbServer, server, Mode::CleaningOut)
                    .set(state, target));
            }
            Admin::ScaleDbServers(count) => Target {
                dbservers: count
                    .unwrap_or_else(|| draw(config.replication_factor, config.dbservers)),
                ..target
            },
            Admin::ScaleCoordinators(count) => Target {
                coordinators: count.unwrap_or_else(|| draw(1, config.coordinators)),
                ..target
            },
            Admin::Upgrade => {
                // An upgrade ends with the coordinators.
                let mut coordinators = self.list_in_mode(Role::Coordinator, Mode::Active).iter();
                if coordinators.any(|id| state.servers[id.index()].release < target.release) {
                    return Err("an upgrade is in progress");
                }
                Target {
                    release: target.release + 1,
                    ..target
                }
            }
            Admin::KillTask | Admin::Dump | Admin::Restore => {
                return Err("the command is not for the Agency");
            }
        };

        Ok(Transaction::default().set(state, Entry::Target(changed)))
    }

    /// Without `to`, the target is one of the servers that share least with the other replicas.
    fn plan_move(
        &self,
        shard: ShardId,
        from: Option<ServerId>,
        to: Option<ServerId>,
        random: &mut impl Draw,
    ) -> Result<Transaction, &'static str> {
        let plan = Some(self.state.plans[shard]).filter(|plan| plan.job.is_none());
        let plan = plan.ok_or("the shard is already moving")?;
        let from = choose_server(from, plan.servers, random)
            .ok_or("`FROM` has no replica of the shard")?;
        let targets = self.list_usable().difference(plan.servers);
        let overlap = |server| {
            self.hosts
                .measure_overlap(server, plan.servers.without(from))
        };
        let min_overlap = targets.iter().map(overlap).min();
        let targets = targets.filter(|server| to.is_some() || Some(overlap(server)) == min_overlap);
        let to = choose_server(to, targets, random)
            .ok_or("`TO` must be active, GOOD and without the shard")?;
        let plan = self.start_move(
            shard,
            MoveShard {
                from,
                to,
                keeps_source: false,
            },
        );

        Ok(Transaction::default().set_plan(self.state, shard, plan))
    }
}

fn choose_server(
    wanted: Option<ServerId>,
    allowed: ServerSet,
    random: &mut impl Draw,
) -> Option<ServerId> {
    match wanted {
        Some(server) => allowed.contains(server).then_some(server),
        None => allowed
            .iter()
            .nth(random.between(0, allowed.len().checked_sub(1)?.into()) as usize),
    }
}
