//! The membership commands of Raft and Multi-Paxos, such as `add 5` or `members 0 1 5`.

use crate::base::keys::{AdminArguments, AdminCommand, AdminRequest, KeyProblem};
use crate::base::{NodeId, mix_bits};
use crate::replication::NodeSet;

/// The minimum number of members after a `remove` command that names no node.
pub(super) const MIN_MEMBERS: usize = 3;

/// The reasons for which Raft and Multi-Paxos refuse a command.
pub(super) mod refusals {
    pub(crate) const NOT_LEADER: &str = "the node is not the leader";
    pub(crate) const FIXED_MEMBERS: &str = "these settings allow no change of members";
    pub(crate) const NO_NODE: &str = "no node fits the command";
    pub(crate) const NO_CHANGE: &str = "the members would stay the same";
    pub(crate) const LAST_VOTER: &str = "the cluster would have no voter left";
    pub(crate) const NO_QUORUM: &str = "no quorum of the new members responds";
    pub(crate) const IN_PROGRESS: &str = "another change is in progress";
}

pub(super) const COMMAND: AdminCommand = AdminCommand {
    name: "",
    doc: "",
    nodes: AdminArguments::None,
    changes_members: false,
    needs: "",
};

pub(super) const MEMBERSHIP_CHANGE: AdminCommand = AdminCommand {
    nodes: AdminArguments::UpTo(&["NODE"]),
    changes_members: true,
    ..COMMAND
};

/// Declares admin commands. `COMMAND "stop" { needs: X }` copies `COMMAND` and sets the field
/// `needs` to `X`.
macro_rules! admin_commands {
    ($($(#[doc = $doc:literal])+ $base:ident $name:literal $({ $($field:ident: $value:expr),+ })?;)+) => {
        &[$(AdminCommand {
            name: $name,
            doc: $crate::base::keys::declare::strip_leading_space(concat!($($doc),+)),
            $($($field: $value,)+)?
            ..$base
        }),+]
    };
}
pub(super) use admin_commands;

pub(super) fn parse_admin_command<'a>(
    all: &[AdminCommand],
    text: &'a str,
) -> Option<(&'a str, Vec<NodeId>)> {
    let mut words = text.split_whitespace();
    let name = words.next()?;
    let command = all.iter().find(|command| command.name == name)?;

    let mut nodes = Vec::new();
    for word in words {
        nodes.push(NodeId(word.parse().ok()?));
    }

    if nodes.len() > command.max_arguments() {
        return None;
    }
    Some((name, nodes))
}

pub(super) fn format_node_range(count: u32) -> String {
    if count == 1 {
        "node 0".to_owned()
    } else {
        format!("nodes 0 to {}", count - 1)
    }
}

/// Reports a command that cannot change the members, such as `add 0` if node 0 is already a member.
pub(super) fn check_member_command(
    (name, nodes): (&str, &[NodeId]),
    (role, members_key, members): (&str, &'static str, u32),
    command: &AdminRequest<'_>,
) -> Option<KeyProblem> {
    let is_member = |node: NodeId| node.0 < members;
    let problem =
        |message: String, key| Some(KeyProblem::new("command", message).conflicting_with(key));
    let too_few = |count: u32| {
        format!(
            "without a node id at least {MIN_MEMBERS} {role}s must remain, and there are only \
             {count}"
        )
    };

    if command.nodes == 1 {
        return problem(
            "a cluster of one node has no other members".to_owned(),
            "nodes",
        );
    }

    if name == "remove" && nodes.is_empty() && command.nodes as usize <= MIN_MEMBERS {
        return problem(too_few(command.nodes), "nodes");
    }
    if !command.has_fixed_members {
        return None;
    }

    let names_all_members = (0..members).all(|node| nodes.contains(&NodeId(node)));
    let message = match (name, nodes) {
        ("add" | "add-learner", [node]) if is_member(*node) => {
            format!(
                "node {} is already a {role}, as are {}",
                node.0,
                format_node_range(members)
            )
        }
        ("add" | "add-learner", []) | ("replace", [] | [_]) if command.nodes == 1 => {
            format!("the only node is already a {role}; raise `nodes`, and set `{members_key}`")
        }
        ("add" | "add-learner", []) | ("replace", [] | [_]) if members == command.nodes => {
            format!(
                "all {members} nodes are already {role}s; set `{members_key}` to keep some nodes \
                 spare"
            )
        }
        ("remove", [_]) if members == 1 => format!("one {role} must remain"),
        ("remove", [node]) | ("replace", [node, ..]) if !is_member(*node) => {
            format!(
                "node {} is not a member; only {} are",
                node.0,
                format_node_range(members)
            )
        }
        ("remove", []) if members as usize <= MIN_MEMBERS => too_few(members),
        ("members", [_, ..]) if names_all_members && nodes.iter().all(|node| is_member(*node)) => {
            format!("these nodes are already the {role}s")
        }
        _ => return None,
    };

    problem(message, members_key)
}

/// A hash of `state` determines the selected node.
pub(super) fn pick_node_by_hash(set: NodeSet, nodes: u32, state: u64) -> Option<NodeId> {
    let position = mix_bits(state).checked_rem(set.len(nodes) as u64)?;
    set.iter(nodes).nth(position as usize)
}
