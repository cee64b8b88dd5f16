//! The replicated map, which assigns each shard to a group and records the progress of each move.
//!
//! As in MongoDB, a split or merge changes only the map. Before a merge, the second shard moves to
//! the group of the first shard.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use super::{Bug, Bugs, Config, GroupId, KeyRange, Layout};
use crate::base::debug_as_number;
use crate::base::{Digest, pluralize};
use crate::placement::{Placement, Server};
use crate::replication::{LogResponse, StateMachine, payload_sizes};

/// A later move has a higher id. The first id is 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(super) struct MoveId(pub(super) u32);

debug_as_number!(MoveId);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Shard {
    /// Without planted bugs, a split or a merge changes the range only while `moving` is `None`.
    pub(super) range: KeyRange,
    /// The group to which routers send requests. During a move, it is `moving.to` in the phase
    /// `Committed`, and `moving.from` in the other phases.
    pub(super) group: GroupId,
    /// The move that has started and not finished. Without a move, `group` serves all keys of the
    /// shard.
    pub(super) moving: Option<Move>,
    /// After a change of the groups, the shard waits for a move to this group. It survives a
    /// rollback, so the map starts the move again.
    pub(super) destination: Option<GroupId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Move {
    /// No other move has this id, not even a repetition of this move after a rollback.
    pub(super) id: MoveId,
    /// The group that served the shard when the move started.
    pub(super) from: GroupId,
    /// Invariant: `to != from`. The group was one of [`ShardMap::members`] when the move started.
    pub(super) to: GroupId,
    /// Starts as `Copying`, and changes once. No other field of a move changes.
    pub(super) phase: MovePhase,
    /// After the move, the shard merges with the shard before it.
    merges: bool,
}

/// The map decides each move once: `Copying` becomes either `Committed` or `Aborted`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum MovePhase {
    /// The controller copies the rows, and freezes the shard in the old group.
    Copying,
    /// The new group has all rows. The controller activates it, and releases the old group.
    Committed,
    /// The controller unfreezes the old group, and discards the copy in the new group.
    Aborted,
}

/// A version of the map, as routers, the controller and the monitor see it.
#[derive(Clone, PartialEq, Eq, Default)]
pub(super) struct MapVersion {
    /// The number of commands that have changed the map. All replicas have the same shards at the
    /// same version.
    pub(super) version: u64,
    /// Sorted by key. The first shard starts at key 0, and each further shard starts at the end of
    /// the one before.
    pub(super) shards: Arc<Vec<Shard>>,
    /// The changes up to this version. No count decreases.
    pub(super) totals: ChangeCounts,
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) struct ChangeCounts {
    /// Committed moves.
    pub(super) moves: u64,
    /// The keys in the ranges of committed moves, whether or not they have a row.
    pub(super) moved_keys: u64,
    /// Aborted moves.
    pub(super) rollbacks: u64,
    /// Each split adds one shard.
    pub(super) splits: u64,
    /// Each merge removes one shard.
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

        for (at, shard) in self.shards.iter().take(MAX_LISTED).enumerate() {
            let separator = if at == 0 { ':' } else { ',' };
            write!(f, "{separator} {:?} {:?}", shard.range, shard.group)?;

            if let Some(moving) = shard.moving {
                let Move {
                    id,
                    from,
                    to,
                    phase,
                    ..
                } = moving;
                write!(f, " (move {id:?} from {from:?} to {to:?}: {phase:?})")?;
            }
        }

        let more = self.shards.len().saturating_sub(MAX_LISTED);
        if more > 0 {
            write!(f, ", and {}", pluralize(more, "more shard", "more shards"))?;
        }

        Ok(())
    }
}

/// `key` selects the shard that contains the key. The map ignores a command that is not possible
/// now.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum MapCommand {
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

/// The state machine of the map group.
#[derive(Clone, Default, Debug)]
pub(super) struct ShardMap {
    /// The result of all applied commands.
    pub(super) current: MapVersion,
    /// The groups that may receive shards, sorted. The last group cannot be removed. A removed
    /// group keeps its shards until they have moved.
    pub(super) members: Vec<GroupId>,
    /// The placement assigns the initial shards of the layout to `members`. It is `None` only in
    /// an empty map, which has no shards and ignores all commands.
    placement: Option<(Arc<Layout>, Arc<Placement>)>,
    /// The highest id of any move so far, or 0 before the first move.
    pub(super) last_move: MoveId,
    /// A planned move starts only while fewer shards move. The limit does not hold back the
    /// commands `Move` and `Merge`.
    max_moves: usize,
    /// The hash of the version, the shards and `members`, or 0 before the first change.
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
        self.clone().execute(command)
    }

    /// Returns false if the command changes nothing.
    fn execute(&mut self, command: MapCommand) -> bool {
        let Some(last) = self.current.shards.last() else {
            return false;
        };
        let keys = last.range.end;

        match command {
            MapCommand::Move { key, .. } | MapCommand::Merge { key } if key >= keys => false,
            MapCommand::Move { key, to } => {
                self.start_move(self.current.find_position(key), to, false)
            }
            MapCommand::Split { key } => self.split_shard(key),
            MapCommand::Merge { key } => self.start_merge(self.current.find_position(key)),
            MapCommand::AddGroup(group) => self.add_group(group),
            MapCommand::RemoveGroup(group) => self.remove_group(group),
            MapCommand::Commit(id) => self.decide_move(id, MovePhase::Committed),
            MapCommand::Abort(id) => self.decide_move(id, MovePhase::Aborted),
            MapCommand::Finish(id) => self.finish_move(id),
        }
    }

    fn shards_mut(&mut self) -> &mut Vec<Shard> {
        Arc::make_mut(&mut self.current.shards)
    }

    fn start_move(&mut self, at: usize, to: GroupId, merges: bool) -> bool {
        let Some(&shard) = self.current.shards.get(at) else {
            return false;
        };

        let is_member = self.members.binary_search(&to).is_ok();
        if shard.moving.is_some() || shard.group == to || !is_member {
            return false;
        }

        self.last_move.0 += 1;
        let moving = Move {
            id: self.last_move,
            from: shard.group,
            to,
            phase: MovePhase::Copying,
            merges,
        };
        self.shards_mut()[at].moving = Some(moving);

        true
    }

    /// Returns the position of the moving shard, and the move.
    fn find_move(&self, id: MoveId) -> Option<(usize, Move)> {
        for (at, shard) in self.current.shards.iter().enumerate() {
            if let Some(moving) = shard.moving
                && moving.id == id
            {
                return Some((at, moving));
            }
        }

        None
    }

    fn decide_move(&mut self, id: MoveId, phase: MovePhase) -> bool {
        let Some((at, moving)) = self.find_move(id) else {
            return false;
        };
        if moving.phase != MovePhase::Copying {
            return false;
        }

        let shard = &mut self.shards_mut()[at];
        shard.moving = Some(Move { phase, ..moving });

        if phase == MovePhase::Committed {
            shard.group = moving.to;
            self.current.totals.moved_keys += shard.range.keys().len() as u64;
            self.current.totals.moves += 1;
        } else {
            self.current.totals.rollbacks += 1;
        }

        true
    }

    fn finish_move(&mut self, id: MoveId) -> bool {
        let Some((at, moving)) = self.find_move(id) else {
            return false;
        };
        if moving.phase == MovePhase::Copying {
            return false;
        }

        let shard = &mut self.shards_mut()[at];
        shard.moving = None;
        if shard.destination == Some(shard.group) {
            shard.destination = None;
        }

        // The merge fails if the first shard has moved in the meantime.
        if moving.merges && at > 0 {
            self.merge_shards(at - 1);
        }

        true
    }

    fn split_shard(&mut self, key: u32) -> bool {
        let at = self.current.find_position(key);
        let shard = self.current.shards[at];

        let is_inside = shard.range.start < key && key < shard.range.end;
        let may_split = shard.moving.is_none() || self.bugs.has_bug(Bug::SplitsWhileMoving);
        if !is_inside || !may_split {
            return false;
        }

        let range = KeyRange {
            start: key,
            ..shard.range
        };
        let second_half = Shard {
            range,
            moving: None,
            ..shard
        };

        let shards = self.shards_mut();
        shards[at].range.end = key;
        shards.insert(at + 1, second_half);
        self.current.totals.splits += 1;

        true
    }

    /// Merges the shard with the next one at once, or starts to move the next one to its group.
    fn start_merge(&mut self, at: usize) -> bool {
        if self.merge_shards(at) {
            return true;
        }

        let first = self.current.shards[at];
        if first.moving.is_some() {
            return false;
        }

        self.start_move(at + 1, first.group, true)
    }

    fn merge_shards(&mut self, at: usize) -> bool {
        let first = self.current.shards[at];
        let Some(&second) = self.current.shards.get(at + 1) else {
            return false;
        };

        let is_same_group =
            first.group == second.group || self.bugs.has_bug(Bug::MergesAcrossGroups);
        if !is_same_group || first.moving.is_some() || second.moving.is_some() {
            return false;
        }

        let shards = self.shards_mut();
        shards[at].range.end = second.range.end;
        shards[at].destination = first.destination.or(second.destination);
        shards.remove(at + 1);
        self.current.totals.merges += 1;

        true
    }

    fn add_group(&mut self, group: GroupId) -> bool {
        let Err(at) = self.members.binary_search(&group) else {
            return false;
        };

        self.members.insert(at, group);
        self.plan_moves();

        true
    }

    fn remove_group(&mut self, group: GroupId) -> bool {
        let Ok(at) = self.members.binary_search(&group) else {
            return false;
        };
        if self.members.len() == 1 {
            return false;
        }

        self.members.remove(at);
        self.plan_moves();

        true
    }

    /// Each shard goes to the group of the initial shard that contains its first key.
    fn plan_moves(&mut self) {
        let (layout, placement) = self
            .placement
            .as_mut()
            .expect("a map with shards has a placement");
        let groups = self.members.iter().map(|group| Server::new(group.0));
        *placement = Arc::new(placement.with_servers(groups.collect()));

        for shard in Arc::make_mut(&mut self.current.shards) {
            let next_initial = layout
                .shards
                .partition_point(|(range, _)| range.start <= shard.range.start);
            let group = GroupId(placement.find_server(next_initial as u64 - 1));

            // A moving shard may end up in either group, so it keeps a destination until then.
            let has_arrived = shard.group == group && shard.moving.is_none();
            shard.destination = if has_arrived { None } else { Some(group) };
        }
    }

    fn start_planned_moves(&mut self) {
        let mut moves = self
            .current
            .shards
            .iter()
            .filter(|shard| shard.moving.is_some())
            .count();

        for at in 0..self.current.shards.len() {
            if moves >= self.max_moves {
                break;
            }

            if let Some(to) = self.current.shards[at].destination {
                let has_started = self.start_move(at, to, false);
                moves += usize::from(has_started);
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
        if !self.execute(*command) {
            return None;
        }

        self.start_planned_moves();
        self.current.version += 1;
        self.digest = Digest::of((self.current.version, &self.current.shards, &self.members));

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
