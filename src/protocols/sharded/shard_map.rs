//! The replicated map, which assigns each shard to a group and records the progress of each move.
//!
//! As in MongoDB, a split or merge changes only the map. Before a merge, the second shard moves to
//! the group of the first shard.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use super::{Bug, Bugs, Config, GroupId, KeyRange, Layout};
use crate::base::debug_as_number;
use crate::placement::{Placement, Server};
use crate::protocols::kv_log::hash_value;
use crate::replication::{LogResponse, StateMachine, payload_sizes};

/// A later move has a higher id. The first id is 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(in crate::protocols) struct MoveId(pub(super) u32);

debug_as_number!(MoveId);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Shard {
    pub(super) range: KeyRange,
    /// The group to which routers send requests.
    pub(super) group: GroupId,
    pub(super) moving: Option<Move>,
    /// After a change of the groups, the shard waits for a move to this group.
    pub(super) destination: Option<GroupId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Move {
    pub(super) id: MoveId,
    pub(super) from: GroupId,
    pub(super) to: GroupId,
    pub(super) phase: MovePhase,
    /// After the move, the shard merges with the shard before it.
    merges: bool,
}

/// The map decides each move once: `Copying` becomes either `Committed` or `Aborted`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum MovePhase {
    Copying,
    Committed,
    Aborted,
}

/// A version of the map. The shards are sorted, and cover all keys.
#[derive(Clone, PartialEq, Eq, Default)]
pub(super) struct MapVersion {
    pub(super) version: u64,
    pub(super) shards: Arc<Vec<Shard>>,
    pub(super) totals: ChangeCounts,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) struct ChangeCounts {
    pub(super) moves: u64,
    pub(super) moved_keys: u64,
    pub(super) rollbacks: u64,
    pub(super) splits: u64,
    pub(super) merges: u64,
}

impl MapVersion {
    pub(super) fn from_layout(layout: &Layout) -> Self {
        let shard = |&(range, group)| Shard {
            range,
            group,
            moving: None,
            destination: None,
        };

        MapVersion {
            shards: Arc::new(layout.shards.iter().map(shard).collect()),
            ..MapVersion::default()
        }
    }

    /// Keys after the last shard belong to the last shard.
    pub(super) fn find_position(&self, key: u32) -> usize {
        self.shards
            .partition_point(|shard| shard.range.start <= key)
            - 1
    }

    pub(super) fn find_shard(&self, key: u32) -> &Shard {
        &self.shards[self.find_position(key)]
    }
}

/// The version determines the shards.
impl Hash for MapVersion {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.version.hash(state);
    }
}

/// Formats the map as in `version 7: 0..4 g0, 4..9 g1 (move 2 from g1 to g0: Copying)`.
impl fmt::Debug for MapVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MAX_LISTED: usize = 16;
        write!(f, "version {}", self.version)?;

        for (
            at,
            Shard {
                range,
                group,
                moving,
                ..
            },
        ) in self.shards.iter().take(MAX_LISTED).enumerate()
        {
            write!(f, "{} {range:?} {group:?}", if at == 0 { ':' } else { ',' })?;
            if let Some(Move {
                id,
                from,
                to,
                phase,
                ..
            }) = moving
            {
                write!(f, " (move {id:?} from {from:?} to {to:?}: {phase:?})")?;
            }
        }

        let more = self.shards.len().saturating_sub(MAX_LISTED);
        if more > 0 {
            write!(f, ", and {more} more shards")
        } else {
            Ok(())
        }
    }
}

/// `key` selects the shard that contains the key. The map ignores a command that is not possible
/// now.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(in crate::protocols) enum MapCommand {
    Move {
        key: u32,
        to: GroupId,
    },
    /// The second half starts at `key`.
    Split {
        key: u32,
    },
    /// Merges the shard with the next shard.
    Merge {
        key: u32,
    },
    AddGroup(GroupId),
    RemoveGroup(GroupId),
    Commit(MoveId),
    Abort(MoveId),
    /// Both groups have applied the final step of the move.
    Finish(MoveId),
}

payload_sizes! { MapCommand: Move | Split | Merge | AddGroup | RemoveGroup | Commit | Abort | Finish => 9 }

#[derive(Clone, Default, Debug)]
pub(in crate::protocols) struct ShardMap {
    pub(super) current: MapVersion,
    /// The groups that may receive shards, sorted.
    pub(super) members: Vec<GroupId>,
    /// The placement assigns the initial shards to `members`.
    placement: Option<(Arc<Layout>, Arc<Placement>)>,
    pub(super) last_move: MoveId,
    max_moves: usize,
    digest: u64,
    bugs: Bugs,
}

impl ShardMap {
    pub(super) fn new(layout: &Arc<Layout>, config: &Config) -> Self {
        ShardMap {
            current: MapVersion::from_layout(layout),
            members: layout
                .shard_placement
                .servers()
                .iter()
                .map(|group| GroupId(group.id))
                .collect(),
            placement: Some((layout.clone(), Arc::new(layout.shard_placement.clone()))),
            max_moves: config.max_moves as usize,
            bugs: config.bugs,
            ..ShardMap::default()
        }
    }

    pub(super) fn can_execute(&self, command: MapCommand) -> bool {
        self.clone().execute(command).is_some()
    }

    /// Returns `None` if the command changes nothing.
    fn execute(&mut self, command: MapCommand) -> Option<()> {
        let keys = self.current.shards.last()?.range.end;
        match command {
            MapCommand::Move { key, .. } | MapCommand::Merge { key } if key >= keys => None,
            MapCommand::Move { key, to } => {
                self.start_move(self.current.find_position(key), to, false)
            }
            MapCommand::Split { key } => self.split_shard(key),
            MapCommand::Merge { key } => {
                let first = self.current.find_position(key);
                self.merge_shards(first).or_else(|| {
                    let shard =
                        Some(self.current.shards[first]).filter(|shard| shard.moving.is_none())?;
                    self.start_move(first + 1, shard.group, true)
                })
            }
            MapCommand::AddGroup(group) => {
                self.members
                    .insert(self.members.binary_search(&group).err()?, group);
                self.plan_moves()
            }
            MapCommand::RemoveGroup(group) => {
                self.members.remove(
                    self.members
                        .binary_search(&group)
                        .ok()
                        .filter(|_| self.members.len() > 1)?,
                );
                self.plan_moves()
            }
            MapCommand::Commit(id) => self.decide_move(id, MovePhase::Committed),
            MapCommand::Abort(id) => self.decide_move(id, MovePhase::Aborted),
            MapCommand::Finish(id) => self.finish_move(id),
        }
    }

    fn shards_mut(&mut self) -> &mut Vec<Shard> {
        Arc::make_mut(&mut self.current.shards)
    }

    fn start_move(&mut self, at: usize, to: GroupId, merges: bool) -> Option<()> {
        let shard = *self
            .current
            .shards
            .get(at)
            .filter(|shard| shard.moving.is_none() && shard.group != to)?;
        self.members.binary_search(&to).ok()?;
        self.last_move.0 += 1;

        let moving = Move {
            id: self.last_move,
            from: shard.group,
            to,
            phase: MovePhase::Copying,
            merges,
        };
        self.shards_mut()[at].moving = Some(moving);

        Some(())
    }

    fn find_move(&self, id: MoveId) -> Option<(usize, Move)> {
        let mut moves = self
            .current
            .shards
            .iter()
            .enumerate()
            .filter_map(|(at, shard)| Some((at, shard.moving?)));
        moves.find(|(_, moving)| moving.id == id)
    }

    fn decide_move(&mut self, id: MoveId, phase: MovePhase) -> Option<()> {
        let (at, moving) = self
            .find_move(id)
            .filter(|(_, moving)| moving.phase == MovePhase::Copying)?;
        let shard = &mut self.shards_mut()[at];
        shard.moving = Some(Move { phase, ..moving });

        if phase == MovePhase::Committed {
            shard.group = moving.to;
            self.current.totals.moved_keys += shard.range.keys().len() as u64;
            self.current.totals.moves += 1;
        } else {
            self.current.totals.rollbacks += 1;
        }

        Some(())
    }

    fn finish_move(&mut self, id: MoveId) -> Option<()> {
        let (at, moving) = self
            .find_move(id)
            .filter(|(_, moving)| moving.phase != MovePhase::Copying)?;
        let shard = &mut self.shards_mut()[at];
        (shard.moving, shard.destination) = (
            None,
            shard.destination.filter(|group| *group != shard.group),
        );

        if moving.merges {
            // The merge fails if the first shard has moved in the meantime.
            at.checked_sub(1).and_then(|first| self.merge_shards(first));
        }

        Some(())
    }

    fn split_shard(&mut self, key: u32) -> Option<()> {
        let at = self.current.find_position(key);
        let shard = self.current.shards[at];
        let is_inside = shard.range.start < key && key < shard.range.end;
        (is_inside && (shard.moving.is_none() || self.bugs.has_bug(Bug::SplitsWhileMoving))).then(
            || {
                let shards = self.shards_mut();
                shards[at].range.end = key;
                shards.insert(
                    at + 1,
                    Shard {
                        range: KeyRange {
                            start: key,
                            ..shard.range
                        },
                        moving: None,
                        ..shard
                    },
                );
                self.current.totals.splits += 1;
            },
        )
    }

    fn merge_shards(&mut self, at: usize) -> Option<()> {
        let first = self.current.shards[at];
        let second = *self.current.shards.get(at + 1)?;
        let is_same_group =
            first.group == second.group || self.bugs.has_bug(Bug::MergesAcrossGroups);
        (is_same_group && first.moving.is_none() && second.moving.is_none()).then(|| {
            let shards = self.shards_mut();
            shards[at].range.end = second.range.end;
            shards[at].destination = first.destination.or(second.destination);
            shards.remove(at + 1);
            self.current.totals.merges += 1;
        })
    }

    /// Each shard goes to the group of the initial shard that contains its first key.
    fn plan_moves(&mut self) -> Option<()> {
        let (layout, placement) = self.placement.as_mut()?;
        let groups = self
            .members
            .iter()
            .map(|group| Server::new(group.0))
            .collect();
        *placement = Arc::new(placement.with_servers(groups));

        for shard in Arc::make_mut(&mut self.current.shards) {
            let initial = layout
                .shards
                .partition_point(|(range, _)| range.start <= shard.range.start)
                - 1;
            let group = GroupId(placement.find_server(initial as u64));
            shard.destination =
                Some(group).filter(|group| *group != shard.group || shard.moving.is_some());
        }

        Some(())
    }

    fn start_planned_moves(&mut self) {
        let mut moves = self
            .current
            .shards
            .iter()
            .filter(|shard| shard.moving.is_some())
            .count();

        for at in 0..self.current.shards.len() {
            if let Some(to) = self.current.shards[at]
                .destination
                .filter(|_| moves < self.max_moves)
            {
                moves += usize::from(self.start_move(at, to, false).is_some());
            }
        }
    }
}

/// Routers read the map from any replica, so the log has no reads.
impl StateMachine for ShardMap {
    type Command = MapCommand;
    type Answer = ();

    fn create_empty(_: usize, _: bool) -> Self {
        ShardMap::default()
    }

    fn apply(&mut self, command: &MapCommand) -> Option<LogResponse<()>> {
        self.execute(*command)?;
        self.start_planned_moves();
        self.current.version += 1;
        self.digest = hash_value(&(self.current.version, &self.current.shards, &self.members));
        // The controller watches the map, and needs no response.
        None
    }

    fn read(&self, _: u32) {}

    fn digest(&self) -> u64 {
        self.digest
    }

    fn size(&self) -> u64 {
        self.current.shards.len() as u64 * 32 + self.members.len() as u64 * 4
    }
}
