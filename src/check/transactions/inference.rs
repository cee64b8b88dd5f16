//! Finds the orders of versions that need no guess, as Cobra and PolySI do before their solvers.
//!
//! If the writer of a version precedes the writer or a reader of another version of the same key,
//! then its version is the earlier one: the opposite order would close a cycle.

use std::ops::Range;

use super::input::NONE;
use super::schedule::Schedule;
use super::versions::{OpenVersions, Pair};

/// This many words of a set take about as long as a step of the search.
const WORDS_PER_STEP: usize = 16;
/// Keeps [`infer_from_reads`] linear in the size of the history.
const MAX_STEPS_PER_ACCESS: usize = 64;

/// A transaction, a key, and the version of the key that the transaction has read or written.
type VersionAccess = (u32, u32, u32);

/// A transaction that has seen one write of another transaction must not miss its other writes.
/// This finds fractured reads at any distance.
pub(super) fn infer_from_reads(versions: &OpenVersions, max_edges: usize) -> Vec<Pair> {
    let mut reads: Vec<VersionAccess> = Vec::new();
    let mut writes: Vec<VersionAccess> = Vec::new();
    for (number, version) in (0..).zip(&versions.all) {
        writes.push((version.writer.transaction, version.key, number));
        for read in versions.readers_of(number) {
            reads.push((read.transaction, version.key, number));
        }
    }
    reads.sort_unstable();
    writes.sort_unstable();

    let max_steps = MAX_STEPS_PER_ACCESS * (reads.len() + writes.len());
    let mut steps = 0;
    let mut pairs = Vec::new();

    for own_reads in reads.chunk_by(|one, other| one.0 == other.0) {
        let find_writer = |read: &VersionAccess| versions.get(read.2).writer.transaction;
        let mut writers: Vec<u32> = own_reads.iter().map(find_writer).collect();
        writers.sort_unstable();
        writers.dedup();

        for writer in writers {
            if steps < max_steps && pairs.len() < max_edges {
                let seen = find_equal(&writes, |write| write.0, writer);
                steps += pair_by_key(seen, own_reads, &mut pairs);
            }
        }
    }

    // A version with many readers must not use up the edges of all others.
    pairs.sort_unstable_by_key(|&pair| (versions.count_edges(pair), pair));
    pairs.dedup();

    let mut edges = 0;
    pairs.retain(|&pair| {
        edges += versions.count_edges(pair);
        edges <= max_edges.min(max_steps / 8)
    });
    pairs
}

/// Puts each write before the other versions of its key in `reads`. Returns the steps taken.
fn pair_by_key(writes: &[VersionAccess], reads: &[VersionAccess], pairs: &mut Vec<Pair>) -> usize {
    let fewer = std::cmp::min_by_key(writes, reads, |accesses| accesses.len());
    let mut steps = fewer.len();

    for same_key in fewer.chunk_by(|one, other| one.1 == other.1) {
        let key = same_key[0].1;
        let &[(.., earlier)] = find_equal(writes, |write| write.1, key) else {
            continue;
        };

        for &(.., later) in find_equal(reads, |read| read.1, key) {
            steps += 1;
            if later != earlier {
                pairs.push(Pair { earlier, later });
            }
        }
    }

    steps
}

fn find_equal(
    sorted: &[VersionAccess],
    field: fn(&VersionAccess) -> u32,
    value: u32,
) -> &[VersionAccess] {
    let rest = &sorted[sorted.partition_point(|access| field(access) < value)..];
    &rest[..rest.partition_point(|access| field(access) == value)]
}

/// The effort of [`infer_from_paths`].
#[derive(Clone, Copy)]
pub(super) struct InferenceLimits {
    /// A path may span 64 positions of the schedule for each word.
    pub(super) words: usize,
    pub(super) max_steps: u64,
    pub(super) max_edges: usize,
}

/// Returns the forced orders whose edges the schedule does not imply yet, and the steps taken.
pub(super) fn infer_from_paths(
    schedule: &Schedule,
    versions: &OpenVersions,
    limits: InferenceLimits,
) -> (Vec<Pair>, u64) {
    let points = schedule.count_points();
    let (ancestors, steps) = Ancestors::new(schedule, limits.words);
    let mut inference = PathInference {
        schedule,
        versions,
        limits,
        ancestors,
        starts: vec![0; points.div_ceil(64)],
        commits: vec![0; points.div_ceil(64)],
        version_at: vec![NONE; points],
        pairs: Vec::new(),
        edges: 0,
        steps,
    };

    let mut by_key: Vec<u32> = (0..versions.all.len() as u32).collect();
    by_key.sort_by_key(|&version| versions.get(version).key);
    for of_key in by_key.chunk_by(|&one, &other| versions.get(one).key == versions.get(other).key) {
        if of_key.len() > 1 {
            inference.order_versions(of_key);
        }
    }

    inference.pairs.sort_unstable();
    inference.pairs.dedup();
    (inference.pairs, inference.steps)
}

struct PathInference<'i> {
    schedule: &'i Schedule<'i>,
    versions: &'i OpenVersions,
    limits: InferenceLimits,
    ancestors: Ancestors,
    /// The sets of positions at which the writers of the current key start and commit.
    starts: Vec<u64>,
    commits: Vec<u64>,
    /// The version of each position in `starts` and `commits`.
    version_at: Vec<u32>,
    pairs: Vec<Pair>,
    /// The number of edges that `pairs` stand for.
    edges: usize,
    steps: u64,
}

impl PathInference<'_> {
    fn order_versions(&mut self, of_key: &[u32]) {
        self.toggle_writers(of_key);

        for &later in of_key {
            if self.steps > self.limits.max_steps || self.edges > self.limits.max_edges {
                break;
            }

            let (start, commit) = self
                .schedule
                .locate(self.versions.get(later).writer.transaction);
            let mut writers = self.ancestors.select(commit, &self.starts);
            writers.remove(start);
            self.order_before(writers, later);

            for read in self.versions.readers_of(later) {
                let (snapshot, _) = self.schedule.locate(read.transaction);
                let mut writers = self.ancestors.select(snapshot, &self.commits);
                writers.remove(snapshot);
                self.ancestors.subtract(commit, &mut writers);
                self.order_before(writers, later);
            }
        }

        self.toggle_writers(of_key);
    }

    fn toggle_writers(&mut self, of_key: &[u32]) {
        for &version in of_key {
            let (start, commit) = self
                .schedule
                .locate(self.versions.get(version).writer.transaction);
            self.starts[start / 64] ^= 1 << (start % 64);
            self.commits[commit / 64] ^= 1 << (commit % 64);
            self.version_at[start] = version;
            self.version_at[commit] = version;
        }
    }

    /// Leaves out each writer that precedes another one, because its order follows.
    fn order_before(&mut self, mut writers: Positions, later: u32) {
        self.steps += count_steps(2 * writers.words.len());

        while let Some(position) = writers.find_last() {
            self.ancestors.subtract(position, &mut writers);

            let earlier = self.version_at[position];
            let pair = Pair { earlier, later };
            let edges = self.versions.count_edges(pair);
            self.steps += count_steps(writers.words.len()) + edges as u64;

            if !self.is_implied(pair) {
                self.edges += edges;
                if self.edges > self.limits.max_edges {
                    return;
                }
                self.pairs.push(pair);
            }
        }
    }

    fn is_implied(&self, pair: Pair) -> bool {
        self.versions.list_edges(pair).all(|(from, edge)| {
            let (source, target) = self.schedule.locate_edge(from, &edge);
            self.ancestors.has_path(source, target)
        })
    }
}

fn count_steps(words: usize) -> u64 {
    (1 + words / WORDS_PER_STEP) as u64
}

/// For each position of a schedule, the set of itself and of the recent positions with a path to it.
struct Ancestors {
    /// The words of each set. The last word in use contains the position itself.
    width: usize,
    words: Vec<u64>,
}

impl Ancestors {
    /// Also returns the steps taken.
    fn new(schedule: &Schedule, width: usize) -> (Self, u64) {
        let points = schedule.count_points();
        let mut ancestors = Ancestors {
            width,
            words: vec![0; points * width],
        };
        for position in 0..points {
            let last = ancestors.find_range(position).len() - 1;
            ancestors.words[position * width + last] = 1 << (position % 64);
        }

        // The nearest source comes first, because it often has the other sources among its own.
        let mut edges = schedule.list_edges_by_position();
        edges.sort_unstable_by_key(|&(source, target)| (target, !source));

        let mut steps = edges.len() as u64 + count_steps(points * width);
        for (source, target) in edges {
            if !ancestors.has_path(source as usize, target as usize) {
                steps += count_steps(ancestors.inherit(source as usize, target as usize));
            }
        }

        (ancestors, steps)
    }

    /// Returns the words of a set of all positions that the set of `position` covers.
    fn find_range(&self, position: usize) -> Range<usize> {
        let end = position / 64 + 1;
        end.saturating_sub(self.width)..end
    }

    fn words_of(&self, position: usize) -> &[u64] {
        &self.words[position * self.width..][..self.find_range(position).len()]
    }

    /// Returns the number of words that both sets cover.
    fn inherit(&mut self, source: usize, target: usize) -> usize {
        let range = self.find_range(source);
        let skipped = self.find_range(target).start - range.start;

        let (earlier, own) = self.words.split_at_mut(target * self.width);
        let inherited = earlier[source * self.width..]
            .get(skipped..range.len())
            .unwrap_or_default();
        for (word, other) in own.iter_mut().zip(inherited) {
            *word |= other;
        }
        inherited.len()
    }

    fn has_path(&self, source: usize, target: usize) -> bool {
        let range = self.find_range(target);
        range.contains(&(source / 64))
            && self.words_of(target)[source / 64 - range.start] >> (source % 64) & 1 == 1
    }

    fn select(&self, position: usize, wanted: &[u64]) -> Positions {
        let first_word = self.find_range(position).start;
        let both = self.words_of(position).iter().zip(&wanted[first_word..]);
        Positions {
            first_word,
            words: both.map(|(one, other)| one & other).collect(),
        }
    }

    /// `set` must have been selected at `position` or later.
    fn subtract(&self, position: usize, set: &mut Positions) {
        let skipped = set.first_word - self.find_range(position).start;
        let own = self.words_of(position).get(skipped..).unwrap_or_default();
        for (word, other) in set.words.iter_mut().zip(own) {
            *word &= !other;
        }
    }
}

/// A set of neighbouring positions.
struct Positions {
    first_word: usize,
    words: Vec<u64>,
}

impl Positions {
    fn remove(&mut self, position: usize) {
        if let Some(index) = (position / 64).checked_sub(self.first_word) {
            self.words[index] &= !(1 << (position % 64));
        }
    }

    fn find_last(&mut self) -> Option<usize> {
        let index = self.words.iter().rposition(|&word| word != 0)?;
        self.words.truncate(index + 1);
        Some(64 * (self.first_word + index) + self.words[index].ilog2() as usize)
    }
}
