//! Invariants of shards, which hold across groups.
//!
//! All replicas of a group report the same events, and some report them late. Only the first report
//! of each position counts. A replica reports an event before it responds, so the monitor sees
//! causes before their effects. A crash can lose a report; the controller then repeats its command.

use std::collections::BTreeMap;

use super::shard_map::{MapVersion, Move, MoveId, MovePhase, Shard};
use super::store::{RangeState, StoreEvent};
use super::{GroupId, KeyRange, Layout};
use crate::base::keys::CheckSpec;
use crate::base::{NodeId, SimDuration, SimTime};
use crate::monitor::{Evidence, ObservationId, Observations, Violations};

pub(super) const SINGLE_OWNER: CheckSpec = CheckSpec {
    name: "single-owner",
    doc: "No two groups serve a key at the same time, and no group writes a key that another group serves.",
};

pub(super) const COMPLETE_HANDOVER: CheckSpec = CheckSpec {
    name: "complete-handover",
    doc: "A group that starts to serve a shard has every committed write and every client session of the shard.",
};

pub(super) const MAP_CONSISTENCY: CheckSpec = CheckSpec {
    name: "map-consistency",
    doc: "The shards of the map have no gaps or overlaps. If a shard is not moving, its group serves all its keys.",
};

#[derive(Debug)]
pub(super) struct ShardInvariants {
    /// The shards of each map must cover exactly the keys `0..keys`.
    keys: u32,
    /// The reported state of each data group, by its id.
    groups: Vec<ReportedGroup>,
    /// Maps the start of each served range to its end and its group. Until a violation of
    /// `single-owner`, these are the ranges of `groups`, and they do not overlap.
    owners: BTreeMap<u32, (u32, GroupId)>,
    /// The latest revision and digest of each key, and the group that wrote them.
    rows: BTreeMap<u32, (u64, u64, GroupId)>,
    /// The newest map that any replica has reported.
    pub(super) map: MapVersion,
    /// The time of the latest step or change of phase of each move. It has exactly the moves of
    /// `map`.
    progress: BTreeMap<MoveId, SimTime>,
    /// The times of the rollbacks of each shard that still has a destination, by the first key of
    /// the shard.
    rollbacks: BTreeMap<u32, Vec<SimTime>>,
    /// The servers of each data group, which a violation names.
    servers: Vec<Vec<NodeId>>,
    /// The reports so far, in which a violation finds the observation that it clashes with.
    pub(super) earlier: Observations<Report>,
}

#[derive(Clone, Default, Debug)]
struct ReportedGroup {
    /// The highest position that a replica has reported. Reports up to it are repetitions.
    position: u64,
    /// The ranges that the group serves at `position`.
    served: Vec<KeyRange>,
}

/// The part of an observation by which an invariant finds it again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Report {
    Hosted(GroupId),
    Stepped(GroupId),
    Wrote { key: u32, revision: u64 },
    MapChanged,
    Queued(usize),
}

/// Without faults, slow messages can cause a rollback, but not this many in a row.
const MAX_ROLLBACKS: usize = 5;

impl ShardInvariants {
    pub(super) fn new(layout: &Layout, map: MapVersion) -> Self {
        let mut groups = vec![ReportedGroup::default(); layout.list_data_groups().len()];
        for (range, group) in &layout.shards {
            groups[group.0 as usize].served.push(*range);
        }

        let owners = layout
            .shards
            .iter()
            .map(|(range, group)| (range.start, (range.end, *group)))
            .collect();
        let servers = layout
            .list_data_groups()
            .map(|group| layout.servers_of(group).to_vec())
            .collect();

        ShardInvariants {
            keys: layout.count_keys(),
            groups,
            owners,
            rows: BTreeMap::new(),
            map,
            progress: BTreeMap::new(),
            rollbacks: BTreeMap::new(),
            servers,
            earlier: Observations::default(),
        }
    }

    pub(super) fn on_store_event(
        &mut self,
        at: SimTime,
        group: GroupId,
        event: &StoreEvent,
        found: &mut Violations,
    ) {
        let (StoreEvent::Wrote { position, .. } | StoreEvent::Stepped { position, .. }) = *event;
        let reported = &mut self.groups[group.0 as usize];
        if position <= reported.position {
            return;
        }
        reported.position = position;

        match *event {
            StoreEvent::Wrote {
                key,
                revision,
                digest,
                ..
            } => {
                if let Some((_, owner)) = self.find_owner(key)
                    && owner != group
                {
                    let message = format!("{group:?} wrote key {key}, which {owner:?} serves");
                    let evidence = Evidence::new("foreign-write", message)
                        .with_nodes(self.list_servers(&[group, owner]))
                        .with_clash(self.find_last_step(&[owner]));
                    found.record(at, SINGLE_OWNER, Err(evidence));
                }

                self.rows.insert(key, (revision, digest, group));
            }
            StoreEvent::Stepped {
                id,
                range,
                state,
                ref served,
                ref rows,
                ..
            } => {
                if let Some(latest) = self.progress.get_mut(&id) {
                    *latest = at;
                }

                found.record(at, SINGLE_OWNER, self.replace_served_ranges(group, served));

                if state == RangeState::Serving {
                    found.record(at, COMPLETE_HANDOVER, self.check_rows(group, range, rows));
                }

                found.record(at, MAP_CONSISTENCY, self.check_shards_in(range));
            }
        }
    }

    pub(super) fn on_map(&mut self, at: SimTime, map: &MapVersion, found: &mut Violations) {
        if map.version <= self.map.version {
            return;
        }

        let previous = std::mem::replace(&mut self.map, map.clone());
        found.record(at, MAP_CONSISTENCY, self.check_map(&previous));

        self.update_progress(at, &previous);
        self.update_rollbacks(at, &previous);
    }

    fn update_progress(&mut self, at: SimTime, previous: &MapVersion) {
        let earlier = std::mem::take(&mut self.progress);

        for shard in self.map.shards.iter() {
            let Some(moving) = shard.moving else {
                continue;
            };

            let latest = match earlier.get(&moving.id) {
                Some(latest) if !has_changed(shard, previous) => *latest,
                _ => at,
            };
            self.progress.insert(moving.id, latest);
        }
    }

    fn update_rollbacks(&mut self, at: SimTime, previous: &MapVersion) {
        self.rollbacks
            .retain(|start, _| self.map.find_shard(*start).destination.is_some());

        for shard in self.map.shards.iter() {
            let Some(moving) = shard.moving else {
                continue;
            };
            if shard.destination.is_none() {
                continue;
            }

            let start = shard.range.start;
            if let Some(before) = previous.find_shard(start).moving
                && before.id == moving.id
                && before.phase == moving.phase
            {
                continue;
            }

            match moving.phase {
                MovePhase::Copying => {}
                MovePhase::Committed => {
                    self.rollbacks.remove(&start);
                }
                MovePhase::Aborted => self.rollbacks.entry(start).or_default().push(at),
            }
        }
    }

    /// A move is stuck if its next step was due before `since`. `pause` is the longest pause
    /// between two steps.
    pub(super) fn check_progress(&self, since: SimTime, pause: SimDuration) -> Result<(), String> {
        for (start, times) in &self.rollbacks {
            let count = times.iter().filter(|at| **at >= since).count();
            if count >= MAX_ROLLBACKS {
                let range = self.map.find_shard(*start).range;
                let problem = format!(
                    "the move of the keys {range:?} was rolled back {count} times since {since}"
                );
                return Err(format!("{problem}; `move_timeout` may be too short"));
            }
        }

        if let Some((range, id)) = self.find_stuck_move(since, pause) {
            let latest = self.progress[&id];
            return Err(format!(
                "move {id:?} of the keys {range:?} has made no progress since {latest}"
            ));
        }

        Ok(())
    }

    pub(super) fn find_stuck_move(
        &self,
        since: SimTime,
        pause: SimDuration,
    ) -> Option<(KeyRange, MoveId)> {
        self.map.shards.iter().find_map(|shard| {
            let Move { id, .. } = shard.moving?;
            (self.progress[&id] + pause < since).then_some((shard.range, id))
        })
    }

    /// Returns the end and the group of the served range that contains `key`.
    fn find_owner(&self, key: u32) -> Option<(u32, GroupId)> {
        self.owners
            .range(..=key)
            .next_back()
            .map(|(_, owner)| *owner)
            .filter(|(end, _)| key < *end)
    }

    fn replace_served_ranges(
        &mut self,
        group: GroupId,
        served: &[KeyRange],
    ) -> Result<(), Evidence> {
        let reported = &mut self.groups[group.0 as usize];
        for range in &reported.served {
            self.owners.remove(&range.start);
        }
        reported.served = served.to_vec();

        for range in served {
            if let Some((start, (end, other))) = self.owners.range(..range.end).next_back()
                && *end > range.start
            {
                let both = KeyRange {
                    start: range.start.max(*start),
                    end: range.end.min(*end),
                };
                let message = format!("{group:?} and {other:?} both serve the keys {both:?}");
                return Err(Evidence::new("two-owners", message)
                    .with_nodes(self.list_servers(&[group, *other]))
                    .with_clash(self.find_last_step(&[*other])));
            }

            self.owners.insert(range.start, (range.end, group));
        }

        Ok(())
    }

    /// A row can be newer than the latest known write, because a crash can lose the report of a
    /// write.
    fn check_rows(
        &self,
        group: GroupId,
        range: KeyRange,
        rows: &[(u32, u64, u64)],
    ) -> Result<(), Evidence> {
        for (&key, &(revision, digest, writer)) in self.rows.range(range.keys()) {
            let (_, own_revision, own_digest) = match rows.binary_search_by_key(&key, |row| row.0) {
                Ok(at) => rows[at],
                Err(_) => (key, 0, 0),
            };

            let (kind, problem) = if own_revision < revision {
                let problem = format!("{writer:?} has committed revision {revision}");
                ("missing-write", problem)
            } else if own_revision == revision && own_digest != digest {
                let problem =
                    format!("the value or the client sessions differ from those in {writer:?}");
                ("rows-differ", problem)
            } else {
                continue;
            };

            let start = format!("{group:?} starts to serve key {key} with revision {own_revision}");
            let write = Report::Wrote { key, revision };

            return Err(Evidence::new(kind, format!("{start}, but {problem}"))
                .with_nodes(self.list_servers(&[group, writer]))
                .with_clash(self.earlier.find_first(|_, report| *report == write)));
        }

        Ok(())
    }

    /// Checks a new map against the served ranges.
    fn check_map(&self, previous: &MapVersion) -> Result<(), Evidence> {
        self.check_coverage()?;

        for shard in self.map.shards.iter() {
            if has_changed(shard, previous) {
                self.check_shard(shard, |groups| self.find_last_step(groups))?;
            }
        }

        Ok(())
    }

    /// Checks the shards that overlap `range`, after a group has changed the state of this range.
    fn check_shards_in(&self, range: KeyRange) -> Result<(), Evidence> {
        let first = self.map.find_position(range.start);
        let last = self.map.find_position(range.end - 1);

        for shard in &self.map.shards[first..=last] {
            self.check_shard(shard, |_| self.find_last_map())?;
        }

        Ok(())
    }

    fn check_coverage(&self) -> Result<(), Evidence> {
        let mut end = 0;
        for shard in self.map.shards.iter() {
            self.check_boundary(end, shard.range.start)?;
            end = shard.range.end;
        }

        self.check_boundary(end, self.keys)
    }

    fn check_boundary(&self, end: u32, start: u32) -> Result<(), Evidence> {
        if end == start {
            return Ok(());
        }

        let message = format!("a shard ends before key {end}, but the next starts at key {start}");
        Err(Evidence::new("gap-or-overlap", message).with_clash(self.find_last_map()))
    }

    /// `find_clash` receives the groups that disagree with the map.
    fn check_shard(
        &self,
        shard: &Shard,
        find_clash: impl Fn(&[GroupId]) -> Option<ObservationId>,
    ) -> Result<(), Evidence> {
        if shard.moving.is_some() {
            return Ok(());
        }

        let Shard { range, group, .. } = *shard;
        let mut key = range.start;
        while key < range.end {
            let (kind, server, groups) = match self.find_owner(key) {
                Some((end, owner)) if owner == group => {
                    key = end;
                    continue;
                }
                Some((_, owner)) => ("other-owner", format!("{owner:?}"), vec![group, owner]),
                None => ("no-owner", "no group".to_owned(), vec![group]),
            };

            let message = format!(
                "the map assigns the keys {range:?} to {group:?}, but {server} serves key {key}"
            );
            let evidence = Evidence::new(kind, message).with_nodes(self.list_servers(&groups));
            return Err(evidence.with_clash(find_clash(&groups)));
        }

        Ok(())
    }

    fn list_servers(&self, groups: &[GroupId]) -> Vec<NodeId> {
        groups
            .iter()
            .filter_map(|group| self.servers.get(group.0 as usize))
            .flatten()
            .copied()
            .collect()
    }

    /// Finds the latest report of the ranges that one of `groups` serves.
    fn find_last_step(&self, groups: &[GroupId]) -> Option<ObservationId> {
        self.earlier.find_last(|_, report| {
            matches!(report, Report::Stepped(group) | Report::Hosted(group) if groups.contains(group))
        })
    }

    fn find_last_map(&self) -> Option<ObservationId> {
        self.earlier
            .find_last(|_, report| *report == Report::MapChanged)
    }
}

fn has_changed(shard: &Shard, previous: &MapVersion) -> bool {
    previous.find_shard(shard.range.start) != shard
}
