//! Admin commands appoint another primary.
//!
//! - A *handover* waits until the successor has all entries.
//! - A *forced failover* appoints the most up-to-date replica that responds.

use super::{
    Assignment, Bug, Config, Epoch, Message, Replica, ReplicaStatus, ReplicationMode, Role, Timer,
    moments,
};
use crate::base::keys::{AdminArguments, AdminCommand, AdminRequest, KeyProblem};
use crate::base::{NodeId, SimTime, pluralize};
use crate::process::{CommandId, Context};
use crate::protocols::member_commands::{COMMAND, admin_commands, parse_admin_command};
use crate::replication::{StateMachine, payload_sizes};

/// An admin command that appoints another primary.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Admin {
    /// Hand over to this secondary once it has all entries. With `None`, the primary chooses the
    /// most up-to-date secondary. Only the primary executes the command.
    Failover(Option<NodeId>),
    /// Appoint the most up-to-date secondary that responds, even if the primary still works. The
    /// command has no effect in a cluster with supervisors.
    ForceFailover,
}

impl Admin {
    /// The names, arguments and help texts of the commands.
    pub const COMMANDS: &'static [AdminCommand] = admin_commands! {
        /// Appoint the given secondary as the primary once it has all entries. If no node is given,
        /// the old primary chooses the most up-to-date secondary.
        COMMAND "failover" { nodes: AdminArguments::UpTo(&["NODE"]) };
        /// Of the secondaries that respond, appoint the most up-to-date one as the primary, even if
        /// the old primary still works. The command has no effect if the cluster has supervisors.
        COMMAND "force-failover" { needs: "[primary-secondary]\nform = \"asynchronous\"\nsupervisors = 0\n" };
    };

    /// Parses a command such as `failover 2`. Returns `None` if the name is unknown or the
    /// arguments are invalid.
    pub fn parse(text: &str) -> Option<Self> {
        let (name, nodes) = parse_admin_command(Admin::COMMANDS, text)?;
        let is_forced = name == "force-failover";
        Some(if is_forced {
            Admin::ForceFailover
        } else {
            Admin::Failover(nodes.first().copied())
        })
    }

    /// Returns the reason why a command can have no effect in its scenario, if there is one.
    pub fn find_command_problem(order: &AdminRequest<'_>) -> Option<KeyProblem> {
        let Config {
            replicas,
            supervisors,
            ..
        } = Config::from_settings(order.settings, order.nodes, &[]);
        let last = replicas.saturating_sub(1);
        let problem =
            |message: &str, key| Some(KeyProblem::new("command", message).conflicting_with(key));
        let target = order.target_nodes();

        match Admin::parse(order.command)? {
            _ if replicas < 2 => problem(
                "there are no secondaries, so no other node can become the primary",
                "nodes",
            ),
            Admin::Failover(Some(to)) if to.0 >= order.nodes => problem(
                &format!(
                    "there is no node {}: nodes are 0 to {}",
                    to.0,
                    order.nodes - 1
                ),
                "nodes",
            ),
            Admin::Failover(Some(to)) if to.0 >= replicas => problem(
                &format!(
                    "node {} is a supervisor and holds no data; only nodes 0 to {last} do",
                    to.0
                ),
                "supervisors",
            ),
            Admin::ForceFailover if supervisors > 0 => problem(
                &format!(
                    "the command is rejected, because {} the primary",
                    pluralize(supervisors, "supervisor chooses", "supervisors choose")
                ),
                "supervisors",
            ),
            _ if target.is_some_and(|nodes| nodes.iter().all(|node| node.0 >= replicas)) => {
                let message = format!("supervisors accept no commands; only nodes 0 to {last} do");
                Some(KeyProblem::new("target", message).conflicting_with("supervisors"))
            }
            Admin::Failover(Some(to))
                if target.is_some_and(|nodes| nodes.iter().all(|node| *node == to)) =>
            {
                Some(KeyProblem::new(
                    "target",
                    "a node cannot hand over to itself",
                ))
            }
            Admin::Failover(_) | Admin::ForceFailover => None,
        }
    }
}

payload_sizes! { Admin: Failover | ForceFailover => 5 }

#[derive(Clone, Copy, Debug)]
pub(super) struct Handover {
    /// The successor, which is never the primary itself.
    to: NodeId,
    /// The arrival of the command. A handover that is not requested within `hard_stop` fails.
    since: SimTime,
    /// True once the successor has all entries and the primary has begun to appoint it. From then
    /// on, the successor may already be the primary.
    pub(super) is_requested: bool,
    command: CommandId,
}

#[derive(Clone, Debug)]
pub(super) struct ForcedFailover {
    /// The number of the `HowFar` messages. Responses with another number are ignored.
    request_id: u64,
    /// The status of this replica, then the first response of each other replica in the order of
    /// arrival.
    statuses: Vec<(NodeId, ReplicaStatus)>,
    command: CommandId,
}

impl<M: StateMachine> Replica<M> {
    pub(super) fn start_handover(&mut self, to: Option<NodeId>, ctx: &mut Context<Self>) {
        let in_sync = self.assignment.in_sync;
        let can_lead =
            |node: &NodeId| self.config.form != ReplicationMode::InSync || in_sync.contains(*node);
        let nodes = self
            .other_replicas()
            .filter(|node| can_lead(node) && to.is_none_or(|to| to == *node));
        let Role::Primary(primary) = &mut self.role else {
            return ctx.refuse_command("the node is not the primary");
        };

        if primary.handover.is_some() || primary.delays_new_writes() {
            return ctx.refuse_command("a handover or a rejoin is in progress");
        }
        let Some(to) = nodes.max_by_key(|node| primary.progress[node.index()].matched) else {
            return ctx.refuse_command("the successor must be a secondary that is in sync");
        };

        primary.handover = Some(Handover {
            to,
            since: ctx.now(),
            is_requested: false,
            command: ctx.command_id(),
        });
        self.continue_handover(ctx);
    }

    /// A handover fails after the timeout `hard_stop`, or if the supervisors reject the new
    /// primary.
    pub(super) fn continue_handover(&mut self, ctx: &mut Context<Self>) {
        let Role::Primary(primary) = &mut self.role else {
            return;
        };
        let Some(handover) = primary.handover else {
            return;
        };

        let successor = &primary.progress[handover.to.index()];
        let last = self.log.last_position().index;
        let is_ready = self.commit == last && successor.matched == last && successor.has_all_data;

        let is_changing = self.register_client.change.is_some();
        let has_expired = ctx.now().since(handover.since) >= self.config.hard_stop;
        let has_failed = if handover.is_requested {
            !is_changing
        } else {
            has_expired
        };

        if has_failed {
            ctx.report_command_timeout(handover.command, "the handover did not complete");
            primary.handover = None;
            self.confirm_reads(ctx);
        } else if is_ready && !is_changing {
            primary.handover = Some(Handover {
                is_requested: true,
                ..handover
            });
            ctx.report_moment(&moments::TRANSFERRING, Some(handover.to));

            if self.config.supervisors == 0 {
                return self.announce_primary(self.epoch, handover.to, ctx);
            }

            // The successor has all entries, so it always belongs to the new in-sync set.
            let in_sync = self.assignment.in_sync.with_node(handover.to);
            let next = self.assignment.with_next_epoch(Some(handover.to), in_sync);
            self.register_client
                .compare_and_swap_assignment(self.assignment, next, ctx);
        }
    }

    pub(super) fn start_forced_failover(&mut self, ctx: &mut Context<Self>) {
        if self.config.supervisors > 0 {
            return ctx.refuse_command("the supervisors choose the primary");
        }
        if self.forced_failover.is_some() {
            return ctx.refuse_command("another failover is in progress");
        }

        let request_id = self.next_message_number();
        let statuses = vec![(self.id, self.create_status_report())];
        self.forced_failover = Some(ForcedFailover {
            request_id,
            statuses,
            command: ctx.command_id(),
        });

        for node in self.other_replicas() {
            ctx.send(node, Message::HowFar { request_id });
        }
        ctx.set_timer(Timer::ForcedFailover, self.config.hard_stop);
    }

    pub(super) fn on_replica_status(
        &mut self,
        from: NodeId,
        request_id: u64,
        status: ReplicaStatus,
    ) {
        if let Some(failover) = &mut self.forced_failover
            && failover.request_id == request_id
            && !failover.statuses.iter().any(|(node, _)| *node == from)
        {
            failover.statuses.push((from, status));
        }
    }

    pub(super) fn finish_forced_failover(&mut self, ctx: &mut Context<Self>) {
        let Some(ForcedFailover {
            statuses, command, ..
        }) = self.forced_failover.take()
        else {
            return;
        };

        // The replica can enter a later epoch while it waits for responses.
        let latest = statuses
            .iter()
            .map(|(_, status)| status.epoch)
            .fold(self.epoch, Epoch::max);
        let replaced = if matches!(self.role, Role::Primary(_)) {
            Some(self.id)
        } else {
            self.primary
        };

        let mut candidates = statuses
            .into_iter()
            .filter(|(node, status)| Some(*node) != replaced && status.has_all_data);
        let successor = if self.config.bugs.has_bug(Bug::TakesAnyone) {
            candidates.next()
        } else if self.config.bugs.has_bug(Bug::ComparesLengthOnly) {
            candidates.max_by_key(|(_, status)| status.last.index)
        } else {
            candidates.max_by_key(|(_, status)| status.last)
        };

        if let Some((node, _)) = successor {
            self.announce_primary(latest, node, ctx);
        } else {
            ctx.abandon_command(command, "no secondary with all its data responded");
        }
    }

    fn announce_primary(&mut self, latest: Epoch, primary: NodeId, ctx: &mut Context<Self>) {
        // Two replicas may start an epoch at the same time, so each replica has its own epoch
        // numbers.
        let replicas = u64::from(self.config.replicas);
        let own = u64::from(self.id.0);
        let epoch = Epoch((latest.0 + 1).next_multiple_of(replicas) + own);

        // `on_follow_message` persists the epoch, so a restarted replica cannot start the same
        // epoch again.
        self.on_follow_message(epoch, primary, ctx);
        for node in self.other_replicas() {
            ctx.send(node, Message::Follow { epoch, primary });
        }
    }

    pub(super) fn on_follow_message(
        &mut self,
        epoch: Epoch,
        primary: NodeId,
        ctx: &mut Context<Self>,
    ) {
        let is_new = epoch > self.epoch || epoch == self.epoch && self.primary.is_none();
        if self.config.supervisors == 0 && is_new {
            let assignment = Assignment {
                epoch,
                revision: self.assignment.revision + 1,
                primary: Some(primary),
                in_sync: self.assignment.in_sync,
            };
            self.learn_assignment(assignment, ctx);
        }
    }

    pub(super) fn schedule_primary_notification(&self, ctx: &mut Context<Self>) {
        if self.config.supervisors == 0 && matches!(self.role, Role::Secondary) {
            ctx.set_timer(Timer::Push, self.config.push_interval);
        }
    }

    /// Secondaries resend `Follow`, because the network can lose the message that appoints the
    /// primary.
    pub(super) fn notify_new_primary(&self, ctx: &mut Context<Self>) {
        let Some(primary) = self.primary.filter(|primary| *primary != self.id) else {
            return;
        };

        if self.config.supervisors == 0 && self.verified_epoch != Some(self.epoch) {
            let epoch = self.epoch;
            ctx.send(primary, Message::Follow { epoch, primary });
            ctx.set_timer(Timer::Push, self.config.push_interval);
        }
    }

    /// Replicas that have not responded yet may still poll the old primary.
    pub(super) fn announce_primary_to_silent_replicas(&self, ctx: &mut Context<Self>) {
        let Role::Primary(primary) = &self.role else {
            return;
        };

        let is_silent = |node: &NodeId| primary.progress[node.index()].incarnation == 0;
        if self.config.supervisors == 0 && !self.config.pushes_entries() {
            let follow = Message::Follow {
                epoch: self.epoch,
                primary: self.id,
            };
            for node in self.other_replicas().filter(is_silent) {
                ctx.send(node, follow.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::keys::{SettingValue, Settings, Target};

    #[test]
    fn failover_commands_are_parsed_with_and_without_a_node() {
        for (text, command) in [
            ("failover", Some(Admin::Failover(None))),
            (" failover  2 ", Some(Admin::Failover(Some(NodeId(2))))),
            ("force-failover", Some(Admin::ForceFailover)),
            ("force-failover 1", None),
            ("failover x", None),
            ("failover 1 2", None),
            ("", None),
        ] {
            assert_eq!(Admin::parse(text), command, "{text}");
        }

        assert!(
            Admin::COMMANDS
                .iter()
                .all(|command| Admin::parse(command.name).is_some())
        );
    }

    fn find_conflicting_settings(
        command: &str,
        to: &Target,
        nodes: u32,
        supervisors: u64,
    ) -> Option<(&'static str, Option<&'static str>)> {
        let mut settings = Settings::default();
        settings.insert_setting("supervisors", SettingValue::Count(supervisors));
        let order = AdminRequest {
            command,
            to,
            settings: &settings,
            nodes,
            has_fixed_members: true,
        };

        Admin::find_command_problem(&order).map(|problem| (problem.key, problem.against))
    }

    #[test]
    fn failover_command_must_be_sent_to_a_possible_primary() {
        let find_invalid_key = |command, to: &[u32]| {
            find_conflicting_settings(
                command,
                &Target::Nodes(to.iter().copied().map(NodeId).collect()),
                6,
                3,
            )
        };

        assert_eq!(
            find_invalid_key("failover", &[3, 5]),
            Some(("target", Some("supervisors")))
        );
        assert_eq!(
            find_invalid_key("failover", &[2, 3]),
            None,
            "one of them may be the primary"
        );
        assert_eq!(find_invalid_key("failover 1", &[1]), Some(("target", None)));
        assert_eq!(find_invalid_key("failover 1", &[0, 1]), None);
    }

    #[test]
    fn failover_without_a_possible_new_primary_has_no_effect() {
        for (command, nodes, supervisors, against) in [
            ("failover", 4, 3, Some("nodes")),
            ("failover 0", 1, 0, Some("nodes")),
            ("force-failover", 1, 0, Some("nodes")),
            ("failover 6", 6, 3, Some("nodes")),
            ("failover 3", 6, 3, Some("supervisors")),
            ("force-failover", 6, 3, Some("supervisors")),
            ("failover", 5, 3, None),
            ("failover 2", 6, 3, None),
            ("failover", 3, 0, None),
            ("failover 2", 3, 0, None),
            ("force-failover", 2, 0, None),
        ] {
            let expected = against.map(|against| ("command", Some(against)));
            assert_eq!(
                find_conflicting_settings(command, &Target::Leader, nodes, supervisors),
                expected,
                "{command} {nodes}"
            );
        }
    }
}
