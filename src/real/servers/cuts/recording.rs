//! Sorts the points of a run into kinds, keeps copies of the cluster at some, and cuts the history.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use super::points::ClusterCopy;
use crate::base::{ClientId, Digest, Draw, NodeId, RandomStream, RandomStreamId, Seed, SimTime};
use crate::faults::CrashKind;
use crate::guest::{DiskCopy, Host, UnsyncedPart};
use crate::history::{Event, Function, Kind};
use crate::real::program::client::WorkloadProgress;

/// A copy takes little memory, apart from the data that it keeps alive.
const MAX_COPIES: usize = 5_000;
/// A host is behind after so many acknowledged writes without a sync of its own.
const MIN_MISSED_WRITES: usize = 8;

#[derive(Clone, Copy)]
pub(in crate::real::servers) struct Sampling {
    pub(in crate::real::servers) copies_per_kind: usize,
    /// For the data that the copies keep alive. Beyond it, the most frequent kinds lose theirs.
    pub(in crate::real::servers) max_bytes: u64,
    /// If false, all points of a kind have the same chance.
    pub(in crate::real::servers) keeps_first: bool,
}

pub(in crate::real::servers) struct Recording {
    sampling: Sampling,
    random: RandomStream,
    pub(super) points: Vec<Point>,
    /// The final kind of a point depends on answers that are still on their way. So the choice of the
    /// copies uses rough kinds, in which these are a mark of their own.
    samples: BTreeMap<u64, Sample>,
    copies: usize,
    /// The sum over all points.
    bytes: u64,
    /// The latest copy of each disk.
    disks: BTreeMap<usize, Arc<DiskCopy>>,

    /// Each event with the number of points that cannot have influenced it.
    history: Vec<(usize, Event)>,
    /// The last data that a host has sent to each client.
    answers: BTreeMap<ClientId, Position>,
    /// By their processes.
    open_operations: BTreeMap<u64, OpenOperation>,
    promises: Vec<Promise>,
    latest: Promised,
    /// The number of promises at the last sync of each host.
    promises_at_syncs: BTreeMap<NodeId, usize>,
}

#[derive(Default)]
pub(super) struct Point {
    pub(super) number: u32,
    depth: usize,
    is_cut: bool,
    synced: u64,
    /// The hash of the description of each unsynced part, and the time of its first change.
    parts: Vec<(u64, SimTime)>,
    /// In a crash test, the number of the positions for a kill before it.
    pub(super) kills: usize,
    /// Another host, which has missed many writes.
    pub(super) behind: Option<NodeId>,
    pub(super) copy: Option<ClusterCopy>,
    /// The data that `copy` did not share with the one before it.
    bytes: u64,
}

#[derive(Default)]
struct Sample {
    count: u64,
    /// The indices of the points with a copy.
    kept: Vec<usize>,
}

/// A time of the hosts, and the number of points before it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    points: usize,
    at: SimTime,
}

struct OpenOperation {
    client: ClientId,
    is_write: bool,
    invoked: Position,
}

/// An acknowledged write counts from the last data that its client got, even if that arrives later.
struct Promise {
    answered: Position,
    invoked: SimTime,
}

/// The latest times at which an acknowledged write was answered, and invoked.
#[derive(Clone, Copy, Default)]
struct Promised([Option<SimTime>; 2]);

/// The workload up to a cut.
pub(in crate::real::servers) struct Past {
    pub(super) history: Vec<Event>,
    pub(super) progress: WorkloadProgress,
}

impl Sampling {
    /// Only tells the kinds.
    pub(in crate::real::servers) const NO_COPIES: Sampling = Sampling {
        copies_per_kind: 0,
        max_bytes: 0,
        keeps_first: true,
    };
}

impl Promised {
    fn add(&mut self, promise: &Promise) {
        self.0[0] = self.0[0].max(Some(promise.answered.at));
        self.0[1] = self.0[1].max(Some(promise.invoked));
    }

    fn mark(self, since: SimTime) -> u8 {
        self.0.iter().map(|at| u8::from(*at >= Some(since))).sum()
    }
}

impl Recording {
    pub(in crate::real::servers) fn new(sampling: Sampling, seed: Seed) -> Self {
        Recording {
            sampling,
            random: RandomStream::new(seed, RandomStreamId::Healing),
            points: Vec::new(),
            samples: BTreeMap::new(),
            copies: 0,
            bytes: 0,
            disks: BTreeMap::new(),
            history: Vec::new(),
            answers: BTreeMap::new(),
            open_operations: BTreeMap::new(),
            promises: Vec::new(),
            latest: Promised::default(),
            promises_at_syncs: BTreeMap::new(),
        }
    }

    /// A host has sent data to `client`.
    pub(in crate::real::servers) fn add_answer(&mut self, client: ClientId, at: SimTime) {
        let points = self.points.len();
        self.answers.insert(client, Position { points, at });
    }

    pub(in crate::real::servers) fn add_event(
        &mut self,
        client: ClientId,
        at: SimTime,
        event: &Event,
    ) {
        let now = Position {
            points: self.points.len(),
            at,
        };

        if event.kind == Kind::Invoke {
            let operation = OpenOperation {
                client,
                is_write: event.f != Function::Read && event.f != Function::parse("watch"),
                invoked: now,
            };
            self.open_operations.insert(event.process, operation);
            return self.history.push((now.points, event.clone()));
        }

        let Some(operation) = self.open_operations.remove(&event.process) else {
            return;
        };
        let answered = self.find_answer(&operation).unwrap_or(operation.invoked);
        self.history.push((answered.points, event.clone()));

        if event.kind == Kind::Ok && operation.is_write {
            let invoked = operation.invoked.at;
            let promise = Promise { answered, invoked };
            self.latest.add(&promise);
            self.promises.push(promise);
        }
    }

    fn find_answer(&self, operation: &OpenOperation) -> Option<Position> {
        let last = self.answers.get(&operation.client).copied();
        last.filter(|last| *last >= operation.invoked)
    }

    /// Returns true if the caller must call `keep_copy`. `nodes` are the hosts of the service of `node`.
    pub(super) fn add_point(
        &mut self,
        (number, depth, kills): (u32, usize, usize),
        (host, node, nodes): (&Host, NodeId, Range<u32>),
        is_at_sync: bool,
        is_cut: bool,
    ) -> bool {
        let hash_part = |part: UnsyncedPart| (hash_without_digits(&part.description), part.since);
        let synced = host.name_oldest_sync().filter(|_| is_at_sync);

        if is_at_sync {
            self.promises_at_syncs.insert(node, self.promises.len());
        }

        let point = Point {
            number,
            behind: self.find_host_behind(node, nodes),
            depth,
            is_cut,
            synced: hash_without_digits(&synced.unwrap_or_default()),
            parts: host
                .list_unsynced_parts()
                .into_iter()
                .map(hash_part)
                .collect(),
            kills,
            copy: None,
            bytes: 0,
        };

        let kind = self.find_rough_kind(&point);
        self.points.push(point);
        self.sample_last_point(kind)
    }

    pub(super) fn keep_copy(&mut self, copy: ClusterCopy) {
        let mut bytes = 0;
        for (index, host) in copy.hosts.iter().enumerate() {
            if let Some(host) = host
                && let Some(earlier) = self.disks.insert(index, Arc::clone(&host.disk))
            {
                bytes += host.disk.count_own_bytes(&earlier);
            }
        }

        let point = self.points.last_mut().expect("a copy follows its point");
        point.copy = Some(copy);
        self.charge_last_point(bytes);
    }

    fn charge_last_point(&mut self, bytes: u64) {
        self.points.last_mut().expect("there is a point").bytes = bytes;
        self.bytes += bytes;

        while self.bytes > self.sampling.max_bytes && self.copies > 1 {
            let samples = self.samples.values_mut().filter(|one| !one.kept.is_empty());
            let sample = samples.max_by_key(|one| (one.kept.len(), one.count));
            let index = sample.and_then(|one| one.kept.pop());

            self.copies -= 1;
            self.drop_copy(index.expect("each copy is in a sample"));
        }
    }

    fn drop_copy(&mut self, index: usize) {
        let point = &mut self.points[index];
        point.copy = None;
        self.bytes -= std::mem::take(&mut point.bytes);
    }

    fn find_host_behind(&self, own: NodeId, nodes: Range<u32>) -> Option<NodeId> {
        let others = nodes.map(NodeId).filter(|node| *node != own);
        let count_seen = |node: &NodeId| self.promises_at_syncs.get(node).copied().unwrap_or(0);

        let last = others.min_by_key(count_seen)?;
        (count_seen(&last) + MIN_MISSED_WRITES <= self.promises.len()).then_some(last)
    }

    fn find_rough_kind(&self, point: &Point) -> u64 {
        let writes = self.open_operations.values().filter(|one| one.is_write);
        let answered = writes
            .filter_map(|one| Some(self.find_answer(one)?.at))
            .max();

        let mark = |&(part, since): &(u64, SimTime)| {
            (part, self.latest.mark(since), answered >= Some(since))
        };
        Digest::of((
            point.synced,
            point.behind.is_some(),
            BTreeSet::from_iter(point.parts.iter().map(mark)),
        ))
    }

    /// Vitter, "Random Sampling with a Reservoir", 1985.
    fn sample_last_point(&mut self, kind: u64) -> bool {
        let index = self.points.len() - 1;
        let sample = self.samples.entry(kind).or_default();
        sample.count += 1;

        if sample.kept.len() < self.sampling.copies_per_kind && self.copies < MAX_COPIES {
            self.copies += 1;
            sample.kept.push(index);
            return true;
        }

        let slot = sample
            .kept
            .get_mut(self.random.below(sample.count) as usize);
        let Some(slot) = slot.filter(|_| !self.sampling.keeps_first) else {
            return false;
        };
        let replaced = std::mem::replace(slot, index);
        self.drop_copy(replaced);
        true
    }

    /// Returns the kind of each point. Call this function after the run.
    pub(super) fn list_kinds(&mut self) -> Vec<CrashKind> {
        self.promises.sort_by_key(|promise| promise.answered);
        let mut promises = self.promises.iter().peekable();
        let mut promised = Promised::default();

        let mut kinds = Vec::new();
        for (index, point) in self.points.iter().enumerate() {
            while let Some(promise) = promises.next_if(|one| one.answered.points <= index) {
                promised.add(promise);
            }

            let mark = |&(part, since): &(u64, SimTime)| (part, promised.mark(since));
            kinds.push(CrashKind {
                depth: point.depth,
                synced: point.synced,
                parts: point.parts.iter().map(mark).collect(),
                is_ahead: point.depth == 0 && point.behind.is_some(),
            });
        }
        kinds
    }

    pub(in crate::real::servers) fn list_kinds_of_cuts(&mut self) -> Vec<CrashKind> {
        let kinds = self.list_kinds().into_iter().zip(&self.points);
        kinds
            .filter(|(_, point)| point.is_cut)
            .map(|(kind, _)| kind)
            .collect()
    }

    /// Returns the history if the power had failed at the point with this index.
    pub(super) fn cut_history(&self, index: usize) -> Vec<Event> {
        let mut history = Vec::new();
        let mut open = BTreeMap::new();

        for (_, event) in self.history.iter().filter(|(points, _)| *points <= index) {
            match event.kind {
                Kind::Invoke => open.insert(event.process, event),
                _ => open.remove(&event.process),
            };
            history.push(event.clone());
        }

        history.extend(open.into_values().map(|invocation| Event {
            kind: Kind::Info,
            ..invocation.clone()
        }));
        history
    }
}

/// Files are numbered, often in hexadecimal digits.
pub(super) fn hash_without_digits(text: &str) -> u64 {
    let mut rest = text;
    let mut plain = String::new();

    while let Some(first) = rest.chars().next() {
        let size = rest
            .find(|c: char| !c.is_ascii_hexdigit())
            .unwrap_or(rest.len());
        let (word, after) = rest.split_at(size.max(first.len_utf8()));

        plain += if word.contains(|c: char| c.is_ascii_digit()) {
            "#"
        } else {
            word
        };
        rest = after;
    }
    Digest::of(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frequent_kinds_give_up_their_copies_for_lack_of_memory() {
        let sampling = Sampling {
            copies_per_kind: 3,
            max_bytes: 30,
            keeps_first: true,
        };
        let mut recording = Recording::new(sampling, Seed(0));

        for kind in [1, 1, 1, 1, 2, 2, 3, 4] {
            recording.points.push(Point::default());
            if recording.sample_last_point(kind) {
                recording.charge_last_point(10);
            }
            assert!(recording.bytes <= 30);
        }

        let kept = recording.samples.values().map(|sample| sample.kept.len());
        assert_eq!(Vec::from_iter(kept), [0, 1, 1, 1]);
    }

    #[test]
    fn numbers_of_files_make_no_kind() {
        let same = |one, other| hash_without_digits(one) == hash_without_digits(other);

        assert!(same("wal/000a-1f.wal", "wal/0000-00e2.wal"));
        assert!(same("täglich.7", "täglich.123"));
        assert!(!same("db/1.log", "db/1.ldb"));
        assert!(!same("face", "beef"));
    }
}
