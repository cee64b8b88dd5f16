//! Invariants of shards, which hold across groups.
//!
//! All replicas of a group report the same events, and some report them late. Only the first report
//! of each position counts. A replica reports an event before it responds, so the monitor sees
//! causes before their effects. A crash can lose a report; the controller then repeats its command.

use std::collections::BTreeMap;

use super::shard_map::{MapVersion, MoveId, MovePhase, Shard};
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
    keys: u32,
    /// The latest position and the served ranges of each group.
    groups: Vec<(u64, Vec<KeyRange>)>,
    /// Maps the start of each served range to its end and its group.
    owners: BTreeMap<u32, (u32, GroupId)>,
    /// The latest revision and digest of each key, and the group that wrote them.
    rows: BTreeMap<u32, (u64, u64, GroupId)>,
    pub(super) map: MapVersion,
    /// The time of the latest step of each unfinished move.
    progress: BTreeMap<MoveId, SimTime>,
    /// The times of the rollbacks of each shard that still has a destination, by the first key of
    /// the shard.
    rollbacks: BTreeMap<u32, Vec<SimTime>>,
    /// The servers of each group.
    servers: Vec<Vec<NodeId>>,
    pub(super) earlier: Observations<Report>,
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
        let mut groups = vec![(0, Vec::new()); layout.list_data_groups().len()];
        for (range, group) in &layout.shards {
            groups[group.0 as usize].1.push(*range);
        }

        let owners = layout
            .shards
            .iter()
            .map(|(range, group)| (range.start, (range.end, *group)))
            .collect();
        let keys = layout.count_keys();
        let rows = BTreeMap::new();
        let progress = BTreeMap::new();
        let servers = layout
            .list_data_groups()
            .map(|group| layout.servers_of(group).to_vec())
            .collect();

        ShardInvariants {
            keys,
            groups,
            owners,
            rows,
            map,
            progress,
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
        let latest = &mut self.groups[group.0 as usize].0;
        if position <= *latest {
            return;
        }

        *latest = position;
        match *event {
            StoreEvent::Wrote {
                key,
                revision,
                digest,
                ..
            } => {
                if let Some((_, owner)) = self.find_owner(key).filter(|(_, owner)| *owner != group)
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
                self.progress.entry(id).and_modify(|latest| *latest = at);
                found.record(at, SINGLE_OWNER, self.replace_served_ranges(group, served));

                if state == RangeState::Serving {
                    found.record(at, COMPLETE_HANDOVER, self.check_rows(group, range, rows));
                }

                let shards = &self.map.shards
                    [self.map.find_position(range.start)..=self.map.find_position(range.end - 1)];
                let result = shards
                    .iter()
                    .try_for_each(|one| self.check_shard(one, |_| self.find_last_map()));
                found.record(at, MAP_CONSISTENCY, result);
            }
        }
    }

    pub(super) fn on_map(&mut self, at: SimTime, map: &MapVersion, found: &mut Violations) {
        if map.version <= self.map.version {
            return;
        }

        let previous = std::mem::replace(&mut self.map, map.clone());
        let is_changed = |shard: &&Shard| previous.find_shard(shard.range.start) != *shard;
        let check_shard = |shard| self.check_shard(shard, |groups| self.find_last_step(groups));
        let check_changed = || {
            map.shards
                .iter()
                .filter(is_changed)
                .try_for_each(check_shard)
        };

        found.record(
            at,
            MAP_CONSISTENCY,
            self.check_coverage().and_then(|()| check_changed()),
        );

        let find_progress = |shard: &Shard| {
            let id = shard.moving?.id;
            Some((
                id,
                self.progress
                    .get(&id)
                    .copied()
                    .filter(|_| !is_changed(&shard))
                    .unwrap_or(at),
            ))
        };

        self.progress = map.shards.iter().filter_map(find_progress).collect();
        self.rollbacks
            .retain(|start, _| map.find_shard(*start).destination.is_some());

        for shard in map
            .shards
            .iter()
            .filter(is_changed)
            .filter(|shard| shard.destination.is_some())
        {
            let phase_of = |shard: &Shard| shard.moving.map(|moving| (moving.id, moving.phase));
            match phase_of(shard)
                .filter(|new| Some(*new) != phase_of(previous.find_shard(shard.range.start)))
            {
                Some((_, MovePhase::Aborted)) => {
                    self.rollbacks
                        .entry(shard.range.start)
                        .or_default()
                        .push(at);
                }
                Some((_, MovePhase::Committed)) => drop(self.rollbacks.remove(&shard.range.start)),
                _ => {}
            }
        }
    }

    /// A move is stuck if its next step was due before `since`. `pause` is the longest pause
    /// between two steps.
    pub(super) fn check_progress(&self, since: SimTime, pause: SimDuration) -> Result<(), String> {
        for (start, times) in &self.rollbacks {
            let count = times.iter().filter(|at| **at >= since).count();
            let range = self.map.find_shard(*start).range;
            if count >= MAX_ROLLBACKS {
                let problem = format!(
                    "the move of the keys {range:?} was rolled back {count} times since {since}"
                );
                return Err(format!("{problem}; `move_timeout` may be too short"));
            }
        }

        self.map
            .shards
            .iter()
            .filter_map(|shard| Some((shard.range, shard.moving?)))
            .try_for_each(|(range, moving)| {
                let id = moving.id;
                let latest = self.progress[&moving.id];
                let describe = || {
                    format!("move {id:?} of the keys {range:?} has made no progress since {latest}")
                };

                if latest + pause >= since {
                    Ok(())
                } else {
                    Err(describe())
                }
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
        for range in std::mem::replace(&mut self.groups[group.0 as usize].1, served.to_vec()) {
            self.owners.remove(&range.start);
        }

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
        self.rows
            .range(range.keys())
            .try_for_each(|(key, &(revision, digest, writer))| {
                let row = rows
                    .binary_search_by_key(key, |(key, ..)| *key)
                    .map(|at| rows[at]);
                let (_, own_revision, own_digest) = row.unwrap_or((*key, 0, 0));
                let (kind, problem) = if own_revision < revision {
                    (
                        "missing-write",
                        format!("{writer:?} has committed revision {revision}"),
                    )
                } else if own_revision == revision && own_digest != digest {
                    (
                        "rows-differ",
                        format!("the value or the client sessions differ from those in {writer:?}"),
                    )
                } else {
                    return Ok(());
                };

                let start =
                    format!("{group:?} starts to serve key {key} with revision {own_revision}");
                let write = Report::Wrote {
                    key: *key,
                    revision,
                };

                Err(Evidence::new(kind, format!("{start}, but {problem}"))
                    .with_nodes(self.list_servers(&[group, writer]))
                    .with_clash(self.earlier.find_first(|_, report| *report == write)))
            })
    }

    fn check_coverage(&self) -> Result<(), Evidence> {
        let ends = [0]
            .into_iter()
            .chain(self.map.shards.iter().map(|shard| shard.range.end));
        let starts = self
            .map
            .shards
            .iter()
            .map(|shard| shard.range.start)
            .chain([self.keys]);
        let Some((end, start)) = ends.zip(starts).find(|(end, start)| end != start) else {
            return Ok(());
        };

        let message = format!("a shard ends before key {end}, but the next starts at key {start}");
        Err(Evidence::new("gap-or-overlap", message).with_clash(self.find_last_map()))
    }

    /// `find_clash` receives the groups that disagree with the map.
    fn check_shard(
        &self,
        Shard {
            range,
            group,
            moving,
            ..
        }: &Shard,
        find_clash: impl Fn(&[GroupId]) -> Option<ObservationId>,
    ) -> Result<(), Evidence> {
        let mut key = range.start;
        while key < range.end && moving.is_none() {
            let (kind, server, groups) = match self.find_owner(key) {
                Some((end, owner)) if owner == *group => {
                    key = end;
                    continue;
                }
                Some((_, owner)) => ("other-owner", format!("{owner:?}"), vec![*group, owner]),
                None => ("no-owner", "no group".to_owned(), vec![*group]),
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
