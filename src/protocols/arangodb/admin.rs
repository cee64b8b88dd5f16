//! The commands of operators, and their validation. Any node accepts a command, and `operator`
//! executes it. Only `kill-task` and `restart-cluster` go directly to the task on the node.

use super::config::{Config, Role};
use super::ids::{ServerId, ShardId};
use crate::base::keys::{AdminArguments, AdminCommand, AdminRequest, KeyProblem};
use crate::replication::payload_sizes;

/// The Agency leader chooses missing arguments at random.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Admin {
    MoveShard {
        shard: Option<ShardId>,
        from: Option<ServerId>,
        to: Option<ServerId>,
    },
    CleanOut(Option<ServerId>),
    ScaleDbServers(Option<u32>),
    ScaleCoordinators(Option<u32>),
    Upgrade,
    RestartCluster,
    KillTask,
    Dump,
    Restore,
}

payload_sizes! { Admin:
    MoveShard | CleanOut | ScaleDbServers | ScaleCoordinators | Upgrade => 64,
    RestartCluster | KillTask | Dump | Restore => 64,
}

const NEEDS_SCHEDULER: &str = "[arangodb]\nschedulers = 1\n\n";

const fn declare(
    name: &'static str,
    nodes: AdminArguments,
    needs: &'static str,
    doc: &'static str,
) -> AdminCommand {
    AdminCommand {
        name,
        doc,
        nodes,
        changes_members: false,
        needs,
    }
}

impl Admin {
    pub(super) const COMMANDS: &[AdminCommand] = &[
        declare(
            "move-shard",
            AdminArguments::Numbers(&["SHARD", "FROM", "TO"]),
            "",
            "Moves a replica of a shard from one DB server to another. If `FROM` leads the \
             shard, the leadership moves too. Missing arguments are random.",
        ),
        declare(
            "clean-out",
            AdminArguments::UpTo(&["NODE"]),
            "",
            "Moves all shards away from a DB server, by default a random one. The server is then \
             a spare, and can be switched off.",
        ),
        declare(
            "scale-dbservers",
            AdminArguments::Numbers(&["COUNT"]),
            "",
            "Sets the number of DB servers that store shards, by default to a random number. The \
             Agency moves shards to spares, or cleans out the servers with the highest ids.",
        ),
        declare(
            "scale-coordinators",
            AdminArguments::Numbers(&["COUNT"]),
            "",
            "Sets the number of coordinators that serve clients, by default to a random number.",
        ),
        declare(
            "upgrade",
            AdminArguments::None,
            NEEDS_SCHEDULER,
            "Restarts one node at a time with a new version: agents, then DB servers, then \
             coordinators.",
        ),
        declare(
            "kill-task",
            AdminArguments::None,
            NEEDS_SCHEDULER,
            "Stops the server process on the target node. The scheduler starts the process again.",
        ),
        declare(
            "dump",
            AdminArguments::None,
            "",
            "Copies one shard after another to the target node, and checks whether the copies \
             form a consistent snapshot.",
        ),
        declare(
            "restore",
            AdminArguments::None,
            "[arangodb]\nallow_restore = true\n\n",
            "Overwrites one shard after another with the last dump of the target node. Later \
             writes are lost. A shard that has lost all its copies is created again.",
        ),
        declare(
            "restart-cluster",
            AdminArguments::None,
            NEEDS_SCHEDULER,
            "Stops the coordinators, the secondaries, the DB servers and the agents, and starts \
             them again in the reverse order. The target must be the scheduler.",
        ),
    ];

    pub(super) fn parse(text: &str) -> Option<Admin> {
        let mut words = text.split_whitespace();
        let name = words.next()?;

        // The validation rejects numbers that are too large.
        let numbers: Vec<u32> = words.map(|word| word.parse().unwrap_or(u32::MAX)).collect();
        let number = |position: usize| numbers.get(position).copied();
        let server = |position| number(position).map(ServerId);

        let command = match name {
            "move-shard" => Admin::MoveShard {
                shard: number(0).map(|id| id as ShardId),
                from: server(1),
                to: server(2),
            },
            "clean-out" => Admin::CleanOut(server(0)),
            "scale-dbservers" => Admin::ScaleDbServers(number(0)),
            "scale-coordinators" => Admin::ScaleCoordinators(number(0)),
            "upgrade" => Admin::Upgrade,
            "restart-cluster" => Admin::RestartCluster,
            "kill-task" => Admin::KillTask,
            "dump" => Admin::Dump,
            "restore" => Admin::Restore,
            _ => return None,
        };
        Some(command)
    }

    pub(super) fn find_command_problem(request: &AdminRequest<'_>) -> Option<KeyProblem> {
        let config = Config::from_settings(request.settings, &[]);
        if !config.has_valid_size() {
            return None;
        }

        let command = Admin::parse(request.command)?;
        if let Some(message) = command.explain_missing_effect(&config) {
            return Some(KeyProblem::new("command", message));
        }

        let scheduler = config.scheduler()?.node();
        let misses_scheduler = !request.target_nodes()?.contains(&scheduler);
        let message = "only the scheduler restarts the cluster: set `target = \"role:schedulers\"`";
        (command == Admin::RestartCluster && misses_scheduler)
            .then(|| KeyProblem::new("target", message))
    }

    /// Returns `None` if the command can have an effect.
    pub(super) fn explain_missing_effect(self, config: &Config) -> Option<String> {
        match self {
            Admin::MoveShard { .. } | Admin::CleanOut(_) | Admin::ScaleDbServers(_)
                if config.secondaries > 0 =>
            {
                Some("shards cannot move in a cluster with secondaries".to_owned())
            }
            Admin::MoveShard { shard, from, to } => {
                let shard = shard.map(|id| id as u32);
                let problem = check_range("the shard", shard, 0, config.shards - 1)
                    .or_else(|| check_db_server(from, config))
                    .or_else(|| check_db_server(to, config));
                if problem.is_some() {
                    return problem;
                }

                let is_same = from.is_some() && from == to;
                is_same.then(|| "`FROM` and `TO` must be different servers".to_owned())
            }
            Admin::CleanOut(_) if config.dbservers == config.replication_factor => Some(
                "a clean-out needs more DB servers than `arangodb.replication_factor`".to_owned(),
            ),
            Admin::CleanOut(server) => check_db_server(server, config),
            Admin::ScaleDbServers(count) => check_range(
                "the number of DB servers",
                count,
                config.replication_factor,
                config.dbservers,
            ),
            Admin::ScaleCoordinators(count) => {
                check_range("the number of coordinators", count, 1, config.coordinators)
            }
            Admin::Upgrade | Admin::RestartCluster | Admin::KillTask if config.schedulers == 0 => {
                Some("the command needs a scheduler: set `arangodb.schedulers = 1`".to_owned())
            }
            Admin::Restore if !config.allow_restore => Some(
                "a restore discards acknowledged writes: set `arangodb.allow_restore = true`"
                    .to_owned(),
            ),
            Admin::Upgrade
            | Admin::RestartCluster
            | Admin::KillTask
            | Admin::Dump
            | Admin::Restore => None,
        }
    }
}

/// Returns a problem if an argument is given, and lies outside `min..=max`.
fn check_range(what: &str, found: Option<u32>, min: u32, max: u32) -> Option<String> {
    let found = found?;
    if (min..=max).contains(&found) {
        return None;
    }

    Some(format!("{what} must be from {min} to {max}, found {found}"))
}

fn check_db_server(server: Option<ServerId>, config: &Config) -> Option<String> {
    let first = config.servers_of(Role::DbServer).iter().next()?.0;
    let last = first + config.dbservers - 1;
    check_range("the id of a DB server", server.map(|id| id.0), first, last)
}
