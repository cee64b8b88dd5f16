//! The commands of operators: their names, their validation and their execution.

use super::config::Config;
use super::membership::Roster;
use super::message::Cluster;
use super::monitor::Event;
use super::node::{Aerospike, Ctx};
use super::node_set::NodeSet;
use crate::base::NodeId;
use crate::base::keys::{AdminArguments, AdminCommand, AdminRequest, KeyProblem, Target};
use crate::replication::payload_sizes;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Admin {
    Recluster,
    Revive,
    /// The empty set stands for the members of the receiver's cluster.
    RosterSet(NodeSet),
    Quiesce,
    QuiesceUndo,
    Stop,
    Kill,
    Start,
}

payload_sizes! { Admin:
    Recluster | Revive | RosterSet | Quiesce => 64,
    QuiesceUndo | Stop | Kill | Start => 64,
}

const fn declare(name: &'static str, doc: &'static str) -> AdminCommand {
    AdminCommand {
        name,
        doc,
        nodes: AdminArguments::None,
        changes_members: false,
        needs: "",
    }
}

impl Admin {
    pub(super) const COMMANDS: &[AdminCommand] = &[
        declare(
            "recluster",
            "Make the principal form the cluster again. Other nodes refuse the command, so use \
             the target `leader`.",
        ),
        declare(
            "revive",
            "Trust the node's data of dead partitions, and accept a possible loss. Send the \
             command to all nodes, and then send `recluster`.",
        ),
        AdminCommand {
            nodes: AdminArguments::Any,
            changes_members: true,
            ..declare(
                "roster-set",
                "In SC, set the roster to these nodes, or by default to the members of the node's \
                 cluster. The next rebalance adopts the roster, so send `recluster`.",
            )
        },
        declare(
            "quiesce",
            "Move the node's partitions to other nodes in the next rebalance, so send `recluster`. \
             The node stays a member, and forwards requests. A restart ends the effect.",
        ),
        declare(
            "quiesce-undo",
            "End the effect of `quiesce` in the next rebalance.",
        ),
        declare(
            "stop",
            "Shut the server process down cleanly. The node flushes its records, so SC trusts it \
             later. Its host refuses connections.",
        ),
        declare(
            "kill",
            "Kill the server process, which loses its unflushed records. Unlike after a `crash`, \
             the host refuses connections.",
        ),
        declare(
            "start",
            "Start the server process after `stop` or `kill`, or on a node that is not one of the \
             first `members`. The process keeps the settings with which its host has started.",
        ),
    ];

    pub(super) fn parse(text: &str) -> Option<Admin> {
        let mut words = text.split_whitespace();
        let command = match words.next()? {
            "recluster" => Admin::Recluster,
            "revive" => Admin::Revive,
            "roster-set" => {
                let parse_node = |word: &str| {
                    let id = word.parse().ok().filter(|id| *id < NodeSet::CAPACITY);
                    id.map(NodeId)
                };
                Admin::RosterSet(words.map(parse_node).collect::<Option<_>>()?)
            }
            "quiesce" => Admin::Quiesce,
            "quiesce-undo" => Admin::QuiesceUndo,
            "stop" => Admin::Stop,
            "kill" => Admin::Kill,
            "start" => Admin::Start,
            _ => return None,
        };
        Some(command)
    }

    /// Reports a command that can never have an effect.
    pub(super) fn find_problem(request: &AdminRequest<'_>) -> Option<KeyProblem> {
        let config = Config::from_settings(request.settings, request.nodes, &[]);
        let problem = |message: &str| KeyProblem::new("command", message);

        match Admin::parse(request.command)? {
            Admin::RosterSet(_) if !config.is_consistent() => {
                let message = "AP has no roster: add and remove nodes with `start` and `stop`";
                Some(problem(message).conflicting_with("mode"))
            }
            Admin::RosterSet(nodes) if (1..config.replication_factor).contains(&nodes.len()) => {
                let message = format!(
                    "the roster needs a node for each of the {} replicas, found {}",
                    config.replication_factor,
                    nodes.len()
                );
                Some(problem(&message).conflicting_with("replication_factor"))
            }
            Admin::Quiesce if config.nodes == 1 => {
                let message = "no other node can take the partitions of a single node";
                Some(problem(message).conflicting_with("nodes"))
            }
            Admin::Start if *request.to == Target::Leader => Some(problem(
                "the leader already runs: set `target` to a stopped node",
            )),
            _ => None,
        }
    }
}

/// The error is the reason for a refusal.
type Execution = Result<(), &'static str>;

impl Aerospike {
    pub(super) fn execute_admin_command(&mut self, command: Admin, ctx: &mut Ctx) -> Execution {
        if !self.is_running && command != Admin::Start {
            return Err("the process does not run");
        }

        match command {
            Admin::Recluster if !self.clustering.is_principal() => {
                return Err("the node is not the principal");
            }
            Admin::Recluster => {
                let is_exchanging = self.exchange.is_running();
                self.clustering
                    .recluster(is_exchanging, &mut self.heartbeats, ctx);
                self.follow_cluster_change(ctx);
            }
            Admin::Revive => self.revive(ctx)?,
            Admin::RosterSet(nodes) => self.set_roster(nodes, ctx)?,
            Admin::Quiesce if self.pending.is_quiesced => {
                ctx.refuse_command("the node is already quiesced");
            }
            Admin::QuiesceUndo if !self.pending.is_quiesced => {
                ctx.refuse_command("the node is not quiesced");
            }
            Admin::Quiesce => self.pending.is_quiesced = true,
            Admin::QuiesceUndo => self.pending.is_quiesced = false,
            Admin::Stop => {
                self.end_process(ctx);
                self.storage.close(ctx);
            }
            Admin::Kill => {
                self.end_process(ctx);
                self.storage.discard_unflushed();
            }
            Admin::Start if self.is_running => return Err("the process already runs"),
            Admin::Start => self.start_process(ctx),
        }
        Ok(())
    }

    fn set_roster(&mut self, mut nodes: NodeSet, ctx: &mut Ctx) -> Execution {
        if !self.config.is_consistent() {
            return Err("AP has no roster");
        }
        if self.cluster == Cluster::ORPHAN {
            return Err("the node has no cluster");
        }

        if nodes.is_empty() {
            nodes = self.cluster.members;
        }
        if nodes.len() < self.config.replication_factor {
            return Err("the roster needs a node for each replica");
        }

        let id = self.storage.rosters().current().id;
        self.pending.roster = Some(Roster { id, nodes });
        ctx.observe(Event::RosterSet { nodes });
        Ok(())
    }

    /// Ends the evasion of this node in the dead partitions, and gives up the commits of earlier
    /// rosters. The next rebalance with the whole roster then trusts the node's data.
    fn revive(&mut self, ctx: &mut Ctx) -> Execution {
        if self.cluster != self.exchange.cluster {
            return Err("the cluster is changing");
        }

        let roster = self.storage.rosters().current();
        if !self.has_dead_partitions() || !roster.nodes.contains(self.id) {
            // The server answers "ok" all the same.
            ctx.refuse_command("the node has no dead partition");
            return Ok(());
        }

        let mut partitions = Vec::new();
        let mut changes = Vec::new();
        for &partition in self.roles.plans.unavailable.iter() {
            let index = self.layout.index_of(partition);
            let mut version = self.storage.versions()[index];
            if version.is_evading || version.roster < roster.id {
                version.roster = roster.id;
                version.is_evading = false;
                version.is_revived = true;
                partitions.push(partition);
                changes.push((index, version));
            }
        }

        if !partitions.is_empty() {
            self.is_revived = true;
            ctx.observe(Event::Revived { partitions });
            self.storage
                .update_versions(self.storage.regime(), changes, ctx);
        }
        Ok(())
    }
}
