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
        Some(match self {
            Admin::Move { key, to } => {
                let key = key.or_else(|| Some(choose(shards.iter(), draws)?.range.start))?;
                let others = map
                    .members
                    .iter()
                    .copied()
                    .filter(|group| *group != map.current.find_shard(key).group);

                MapCommand::Move {
                    key,
                    to: to.or_else(|| choose(others, draws))?,
                }
            }
            Admin::Split(key) => MapCommand::Split {
                key: key.unwrap_or_else(|| draws.below(layout.count_keys().into()) as u32),
            },
            Admin::Merge(key) => {
                let all_but_last = shards[..shards.len() - 1].iter();
                MapCommand::Merge {
                    key: key.or_else(|| Some(choose(all_but_last, draws)?.range.start))?,
                }
            }
            Admin::AddGroup(group) => {
                let spare = layout
                    .list_data_groups()
                    .filter(|group| map.members.binary_search(group).is_err());
                MapCommand::AddGroup(group.or_else(|| choose(spare, draws))?)
            }
            Admin::RemoveGroup(group) => MapCommand::RemoveGroup(
                group.or_else(|| choose(map.members.iter().copied(), draws))?,
            ),
        })
    }

    pub(super) fn find_command_problem(request: &AdminRequest<'_>) -> Option<KeyProblem> {
        let Config {
            groups,
            spare_groups,
            front_ends,
            ..
        } = Config::from_settings(request.settings, request.nodes, &[]);
        let problem =
            |message: String, key| Some(KeyProblem::new("command", message).conflicting_with(key));
        let is_fixed = request.has_fixed_members;
        let members = groups.saturating_sub(spare_groups);

        if request
            .target_nodes()
            .is_some_and(|nodes| nodes.iter().all(|node| node.0 < front_ends))
        {
            return Some(KeyProblem::new(
                "target",
                "front ends ignore commands: set `target = \"leader\"`",
            ));
        }

        match Admin::parse(request.command)? {
            Admin::Move {
                to: Some(GroupId(id)),
                ..
            }
            | Admin::AddGroup(Some(GroupId(id)))
            | Admin::RemoveGroup(Some(GroupId(id)))
                if id >= groups =>
            {
                problem(
                    format!(
                        "there is no group {id}: the groups are numbered 0 to {}",
                        groups - 1
                    ),
                    "groups",
                )
            }
            Admin::Move { .. } | Admin::AddGroup(_) | Admin::RemoveGroup(_) if groups == 1 => {
                problem(
                    "there is only one group, so no shard can move".to_owned(),
                    "groups",
                )
            }
            Admin::Split(Some(0)) => Some(KeyProblem::new(
                "command",
                "the first shard already starts at key 0",
            )),
            Admin::Move {
                to: Some(GroupId(id)),
                ..
            }
            | Admin::RemoveGroup(Some(GroupId(id)))
                if is_fixed && id >= members =>
            {
                problem(
                    format!("group {id} is spare: add it with `add-group {id}` first"),
                    "spare_groups",
                )
            }
            Admin::AddGroup(Some(GroupId(id))) if is_fixed && id < members => {
                problem(format!("group {id} is not spare"), "spare_groups")
            }
            Admin::AddGroup(None) if is_fixed && spare_groups == 0 => problem(
                "no group is spare: set `spare_groups`".to_owned(),
                "spare_groups",
            ),
            _ => None,
        }
    }
}

fn choose<T>(candidates: impl Iterator<Item = T>, draws: &mut impl Draw) -> Option<T> {
    let mut all: Vec<T> = candidates.collect();
    (!all.is_empty()).then(|| all.swap_remove(draws.below(all.len() as u64) as usize))
}
