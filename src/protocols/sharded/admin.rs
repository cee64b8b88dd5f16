//! The commands of operators, which the controller executes.

use super::shard_map::{MapCommand, ShardMap};
use super::{Config, GroupId, Layout};
use crate::base::Draw;
use crate::base::keys::AdminArguments::Numbers;
use crate::base::keys::{AdminCommand, AdminRequest, KeyProblem};
use crate::protocols::member_commands::{COMMAND, MEMBERSHIP_CHANGE, admin_commands};
use crate::replication::payload_sizes;

/// The controller chooses a missing argument at random.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Admin {
    Move {
        key: Option<u32>,
        to: Option<GroupId>,
    },
    Split(Option<u32>),
    Merge(Option<u32>),
    AddGroup(Option<GroupId>),
    RemoveGroup(Option<GroupId>),
}

payload_sizes! { Admin: Move | Split | Merge | AddGroup | RemoveGroup => 9 }

impl Admin {
    pub(super) const COMMANDS: &'static [AdminCommand] = admin_commands! {
        /// Move the shard that contains the key to the given group. Missing arguments are random.
        /// The target of all commands is `leader`, the leader of the map.
        COMMAND "move" { nodes: Numbers(&["KEY", "GROUP"]) };
        /// Split a shard, so that a new shard starts at the given key or at a random key.
        COMMAND "split" { nodes: Numbers(&["KEY"]) };
        /// Merge the shard that contains the key, or a random shard, with the next shard. If
        /// necessary, the next shard first moves to the same group.
        COMMAND "merge" { nodes: Numbers(&["KEY"]) };
        /// Add the given spare group or a random one, and move shards as `placement` requires.
        MEMBERSHIP_CHANGE "add-group" { nodes: Numbers(&["GROUP"]), needs: "[sharded]\nspare_groups = 1\n" };
        /// Make the given group or a random group spare, and move shards as `placement` requires.
        MEMBERSHIP_CHANGE "remove-group" { nodes: Numbers(&["GROUP"]) };
    };

    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut words = text.split_whitespace();
        let name = words.next()?;
        let numbers: Vec<u32> = words.map(|word| word.parse().ok()).collect::<Option<_>>()?;
        let first = numbers.first().copied();

        Some(match (name, numbers.len()) {
            ("move", ..=2) => Admin::Move {
                key: first,
                to: numbers.get(1).copied().map(GroupId),
            },
            ("split", ..=1) => Admin::Split(first),
            ("merge", ..=1) => Admin::Merge(first),
            ("add-group", ..=1) => Admin::AddGroup(first.map(GroupId)),
            ("remove-group", ..=1) => Admin::RemoveGroup(first.map(GroupId)),
            _ => return None,
        })
    }

    /// Returns `None` if a missing argument has no possible value.
    pub(super) fn choose_arguments(
        self,
        map: &ShardMap,
        layout: &Layout,
        draws: &mut impl Draw,
    ) -> Option<MapCommand> {
        let shards = &map.current.shards;

        let command = match self {
            Admin::Move { key, to } => {
                let key = match key {
                    Some(key) => key,
                    None => choose(shards, draws)?.range.start,
                };

                let owner = map.current.find_shard(key).group;
                let mut others = map.members.clone();
                others.retain(|group| *group != owner);
                let to = to.or_else(|| choose(&others, draws))?;

                MapCommand::Move { key, to }
            }
            Admin::Split(Some(key)) => MapCommand::Split { key },
            Admin::Split(None) => {
                let key = draws.below(layout.count_keys().into()) as u32;
                MapCommand::Split { key }
            }
            Admin::Merge(Some(key)) => MapCommand::Merge { key },
            Admin::Merge(None) => {
                let all_but_last = &shards[..shards.len() - 1];
                let key = choose(all_but_last, draws)?.range.start;
                MapCommand::Merge { key }
            }
            Admin::AddGroup(Some(group)) => MapCommand::AddGroup(group),
            Admin::AddGroup(None) => {
                let spare: Vec<GroupId> = layout
                    .list_data_groups()
                    .filter(|group| map.members.binary_search(group).is_err())
                    .collect();
                MapCommand::AddGroup(choose(&spare, draws)?)
            }
            Admin::RemoveGroup(Some(group)) => MapCommand::RemoveGroup(group),
            Admin::RemoveGroup(None) => MapCommand::RemoveGroup(choose(&map.members, draws)?),
        };

        Some(command)
    }

    /// Returns the reason why a command of a scenario can have no effect.
    pub(super) fn find_command_problem(request: &AdminRequest<'_>) -> Option<KeyProblem> {
        let config = Config::from_settings(request.settings, request.nodes, &[]);

        if let Some(nodes) = request.target_nodes()
            && nodes.iter().all(|node| node.0 < config.front_ends)
        {
            let message = "front ends ignore commands: set `target = \"leader\"`";
            return Some(KeyProblem::new("target", message));
        }

        let command = Admin::parse(request.command)?;
        match command {
            Admin::Split(Some(0)) => {
                let message = "the first shard already starts at key 0";
                Some(KeyProblem::new("command", message))
            }
            Admin::Split(_) | Admin::Merge(_) => None,
            Admin::Move { to: group, .. } | Admin::AddGroup(group) | Admin::RemoveGroup(group) => {
                if let Some(message) = find_missing_group(group, &config) {
                    return Some(KeyProblem::new("command", message).conflicting_with("groups"));
                }

                // Other commands can change which groups are spare.
                if !request.has_fixed_members {
                    return None;
                }

                let is_added = matches!(command, Admin::AddGroup(_));
                let message = find_spare_group_problem(group, is_added, &config)?;
                Some(KeyProblem::new("command", message).conflicting_with("spare_groups"))
            }
        }
    }
}

fn find_missing_group(group: Option<GroupId>, config: &Config) -> Option<String> {
    if let Some(GroupId(id)) = group
        && id >= config.groups
    {
        let last = config.groups - 1;
        Some(format!(
            "there is no group {id}: the groups are numbered 0 to {last}"
        ))
    } else if config.groups == 1 {
        Some("there is only one group, so no shard can move".to_owned())
    } else {
        None
    }
}

/// `add-group` needs a spare group. The other commands need a group that is not spare.
fn find_spare_group_problem(
    group: Option<GroupId>,
    is_added: bool,
    config: &Config,
) -> Option<String> {
    let first_spare = config.groups.saturating_sub(config.spare_groups);

    match group {
        Some(GroupId(id)) if !is_added && id >= first_spare => Some(format!(
            "group {id} is spare: add it with `add-group {id}` first"
        )),
        Some(GroupId(id)) if is_added && id < first_spare => {
            Some(format!("group {id} is not spare"))
        }
        None if is_added && config.spare_groups == 0 => {
            Some("no group is spare: set `spare_groups`".to_owned())
        }
        _ => None,
    }
}

/// Draws no random number if there is no candidate.
fn choose<T: Copy>(candidates: &[T], draws: &mut impl Draw) -> Option<T> {
    if candidates.is_empty() {
        return None;
    }

    let at = draws.below(candidates.len() as u64) as usize;
    Some(candidates[at])
}
