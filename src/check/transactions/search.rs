//! Searches for an order of versions without a forbidden cycle. The problem is NP-complete
//! (Papadimitriou), so the search has a budget of steps.
//!
//! The search replays a [`Schedule`]. If a commit overwrites a version too early, the search chooses
//! an order of these two versions, adds its edges, and replays from the first point that has moved.
//! So it chooses only for the few pairs that the real-time order gets wrong.
//!
//! If both orders of a pair have a cycle, the search reverses the latest guess on these cycles. All
//! other guesses stay (Ginsberg, "Dynamic Backtracking"). Without a guess on the cycles, no order
//! exists.
//!
//! Most histories need no more. If the replay advances too slowly, the search drops its guesses and
//! adds the orders that `inference` finds. It then replays small groups of keys before large ones.
//!
//! One hard place can take any budget. So with half of the steps of a replay left, the search starts
//! to skip such places. It can then prove no order, but it still finds the violations after them.

use std::collections::BTreeSet;

use super::Certainty;
use super::cycle::{Hop, Link, Premise, Refutation, create_cycle};
use super::graph::{EdgeKinds, Graph};
use super::inference::{InferenceLimits, infer_from_paths, infer_from_reads};
use super::input::{NONE, Transactions};
use super::level::{Isolation, IsolationLevel};
use super::schedule::{Conflict, Schedule};
use super::versions::{OpenVersions, Pair};
use crate::base::HashTable;
use crate::check::SearchLimits;

/// A choice costs this many steps, so that the budget also limits the memory.
const STEPS_PER_CHOICE: u64 = 32;
/// In the second half of its steps, a replay skips a place after this many steps without progress.
const MAX_STEPS_PER_OBSTACLE: u64 = 200_000;
const STEPS_PER_TIME_CHECK: u64 = 100_000;

/// The first replay may take this many steps, and [`QUICK_STEPS_PER_POINT`] as it advances.
const QUICK_STEPS: u64 = 500_000;
const QUICK_STEPS_PER_POINT: u64 = 500;

/// The first round of inference looks back 64 positions for each word. Each round doubles this.
const MIN_INFERENCE_WORDS: usize = 16;
/// The sets of all positions take at most 128 MiB, or one word each.
const MAX_INFERENCE_WORDS: u64 = 1 << 24;
/// Groups of keys with at most this many versions get a replay without the larger groups.
const GROUP_SIZES: [u32; 3] = [32, 512, 8_192];

/// These include the spare capacity of growing vectors.
const BYTES_PER_CHOICE: u64 = 192;
const BYTES_PER_EDGE: u64 = 96;
const BYTES_PER_REASON: u64 = 16;

/// A longer proof would not help a reader.
const MAX_PREMISES: usize = 8;

pub(super) enum SearchResult {
    /// An order of versions has no forbidden cycle.
    Satisfied,
    /// Each order has a cycle.
    Refuted(Refutation),
    /// The certainty names the limit.
    Exhausted(Certainty),
    /// The graph has a forbidden cycle with any order of versions.
    Cyclic,
}

const OUT_OF_STEPS: SearchResult = SearchResult::Exhausted(Certainty::BudgetExhausted);

pub(super) struct Search<'s> {
    transactions: &'s Transactions<'s>,
    versions: &'s OpenVersions,
    schedule: Schedule<'s>,
    /// All choices so far, including the retracted ones. A later choice has a higher number.
    choices: Vec<Choice>,
    /// No choice with a lower number is an active guess.
    first_open_guess: u32,
    /// The orders that inference has added.
    inferred: HashTable<Pair, ()>,
    max_steps: u64,
    /// The steps at which the current replay or inference ends.
    end_of_stage: u64,
    limits: SearchLimits<'s>,
    /// An upper bound of the memory of all choices.
    bytes: u64,
    next_time_check: u64,
}

/// What a replay does at a hard place.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Obstacles {
    GiveUp,
    Skip,
}

struct Choice {
    pair: Pair,
    /// The guesses under which the opposite order has a cycle, or `None` if this choice is a guess.
    reasons: Option<Vec<u32>>,
    /// For a guess, the choices that have it among their reasons.
    consequences: Vec<u32>,
    /// True while the schedule has the edges of the choice.
    is_active: bool,
}

impl<'s> Search<'s> {
    /// Returns `None` if the graph has a forbidden cycle with any order of versions.
    pub(super) fn new(
        transactions: &'s Transactions,
        graph: &'s Graph,
        versions: &'s OpenVersions,
        level: IsolationLevel,
        max_steps: u64,
        limits: SearchLimits<'s>,
    ) -> Option<Self> {
        let kinds = EdgeKinds::DATA.with_order(level.order());
        let has_snapshots = level.isolation() == Isolation::Snapshot;

        Some(Search {
            transactions,
            versions,
            schedule: Schedule::new(transactions, graph, kinds, has_snapshots)?,
            choices: Vec::new(),
            first_open_guess: 0,
            inferred: HashTable::new(),
            max_steps,
            end_of_stage: max_steps,
            limits,
            bytes: 0,
            next_time_check: STEPS_PER_TIME_CHECK,
        })
    }

    /// Returns the result and the steps taken.
    pub(super) fn find_order(mut self) -> (SearchResult, u64) {
        let result = self.run().err().unwrap_or(SearchResult::Satisfied);
        (result, self.schedule.steps)
    }

    /// Inference tries the simplest conclusions first, so its proofs are shorter than a replay's.
    pub(super) fn refute_by_inference(mut self) -> Option<Refutation> {
        match self.infer_orders() {
            Err(SearchResult::Refuted(refutation)) => Some(refutation),
            _ => None,
        }
    }

    /// Succeeds if an order of versions has no forbidden cycle.
    fn run(&mut self) -> Result<(), SearchResult> {
        if self.try_replay(Obstacles::GiveUp, &|_| true)? {
            return Ok(());
        }

        self.infer_orders()?;

        let sizes = self.versions.measure_groups_of_keys(self.transactions);
        let mut min = 2;
        for max in GROUP_SIZES {
            let is_selected = |size: &u32| (min..=max).contains(size);
            if sizes.iter().any(is_selected) && sizes.iter().any(|&size| size > max) {
                self.end_of_stage = self.schedule.steps.midpoint(self.max_steps);
                self.try_replay(Obstacles::Skip, &|key| is_selected(&sizes[key as usize]))?;
            }
            min = max + 1;
        }

        self.end_of_stage = self.max_steps;
        self.replay(Obstacles::Skip, &|_| true)
    }

    /// Returns false, and keeps no guess, if the steps of the stage are too few.
    fn try_replay(
        &mut self,
        obstacles: Obstacles,
        is_selected: &dyn Fn(u32) -> bool,
    ) -> Result<bool, SearchResult> {
        match self.replay(obstacles, is_selected) {
            Err(SearchResult::Exhausted(Certainty::BudgetExhausted)) => {
                self.retract_all_guesses();
                Ok(false)
            }
            result => result.map(|()| true),
        }
    }

    /// Takes about half of the remaining steps at most. The inference from reads needs none.
    fn infer_orders(&mut self) -> Result<(), SearchResult> {
        self.force_orders(infer_from_reads(
            self.versions,
            self.count_affordable_edges(),
        ))?;

        self.end_of_stage = self.schedule.steps.midpoint(self.max_steps);
        let points = self.schedule.count_points();
        let mut wanted_words = MIN_INFERENCE_WORDS;

        while self.schedule.steps < self.end_of_stage {
            self.check_budget()?;
            let max_steps = self.end_of_stage - self.schedule.steps;
            let all_words = MAX_INFERENCE_WORDS
                .min(self.count_free_bytes() / 16)
                .min(max_steps);
            let max_words = (all_words as usize / points).clamp(1, points.div_ceil(64));

            let limits = InferenceLimits {
                words: wanted_words.min(max_words),
                max_steps,
                max_edges: self
                    .count_affordable_edges()
                    .min((max_steps / STEPS_PER_CHOICE) as usize),
            };
            let (pairs, steps) = infer_from_paths(&self.schedule, self.versions, limits);
            let added = self.force_orders(pairs)?;
            self.schedule.steps += steps + STEPS_PER_CHOICE * added as u64;

            if added == 0 && limits.words == max_words {
                break;
            }
            wanted_words = 2 * limits.words;
        }

        Ok(())
    }

    fn count_free_bytes(&self) -> u64 {
        self.limits.max_bytes.saturating_sub(self.bytes)
    }

    fn count_affordable_edges(&self) -> usize {
        let edges = self.count_free_bytes() / (2 * (BYTES_PER_CHOICE + BYTES_PER_EDGE));
        usize::try_from(edges).unwrap_or(usize::MAX)
    }

    /// The opposite of each pair must have a cycle without guesses. Returns the number of new pairs.
    fn force_orders(&mut self, mut pairs: Vec<Pair>) -> Result<usize, SearchResult> {
        pairs.retain(|&pair| self.inferred.insert(pair, ()).is_none());
        let first = self.choices.len() as u32;
        if pairs.is_empty() || self.replace_choices(first, &pairs) {
            return Ok(pairs.len());
        }

        // Bisection finds the first pair that closes a cycle.
        let mut acyclic = 0;
        let mut cyclic = pairs.len();
        while acyclic + 1 < cyclic {
            let middle = acyclic.midpoint(cyclic);
            if self.replace_choices(first, &pairs[..middle]) {
                acyclic = middle;
            } else {
                cyclic = middle;
            }
        }
        self.replace_choices(first, &pairs[..acyclic]);

        let pair = pairs[acyclic];
        let [last, opposite] = [pair.reverse(), pair].map(|pair| {
            let added = self.add_choice(pair, None);
            added.expect_err("both orders have a cycle")
        });
        Err(self.refute(&last, &opposite))
    }

    /// Replaces the choices from `first` on by forced ones. Returns false if they have a cycle.
    fn replace_choices(&mut self, first: u32, pairs: &[Pair]) -> bool {
        self.forget_choices_since(first);

        for (number, &pair) in (first..).zip(pairs) {
            for (from, edge) in self.versions.list_edges(pair) {
                self.schedule.add_edge_unsorted(from, edge, number);
            }
            self.record_choice(pair, Some(Vec::new()));
        }

        self.schedule.sort_topologically(self.transactions)
    }

    fn forget_choices_since(&mut self, first: u32) {
        self.choices.truncate(first as usize);
        self.schedule.remove_edges_since(first);
    }

    /// Orders the versions of the selected keys. Succeeds if the schedule reaches its end.
    fn replay(
        &mut self,
        obstacles: Obstacles,
        is_selected: &dyn Fn(u32) -> bool,
    ) -> Result<(), SearchResult> {
        let versions = self.versions;
        let mut first_versions = vec![NONE; self.transactions.all.len()];
        for (number, version) in versions.all.iter().enumerate().rev() {
            first_versions[version.writer.transaction as usize] = number as u32;
        }

        let mut replay = Replay::new(self.transactions.packed.count_keys());
        let mut has_skipped = false;
        let halfway = self.schedule.steps.midpoint(self.end_of_stage);

        'points: while let Some(point) = self.schedule.point_at(replay.position) {
            let node = self.schedule.node_of(point);
            let first = first_versions
                .get(node as usize)
                .filter(|_| point == self.schedule.commit_of(node));
            let numbers = first.copied().unwrap_or(NONE)..versions.all.len() as u32;

            for later in
                numbers.take_while(|&number| versions.get(number).writer.transaction == node)
            {
                let key = versions.get(later).key;
                let earlier = replay.overwrite(key, later);
                let pair = Pair { earlier, later };
                if earlier == NONE || !is_selected(key) || self.measure_violation(pair) == 0 {
                    continue;
                }

                self.choose_order(pair)?;
                replay.rewind(self.schedule.take_first_change());

                let steps = self.schedule.steps;
                if obstacles == Obstacles::GiveUp {
                    if self.is_too_slow(&replay) {
                        return Err(OUT_OF_STEPS);
                    }
                } else if steps > halfway
                    && steps - replay.steps_at_frontier > MAX_STEPS_PER_OBSTACLE
                {
                    self.retract_all_guesses();
                    replay.skip_obstacle(self.schedule.steps);
                    has_skipped = true;
                }
                continue 'points;
            }

            replay.advance(self.schedule.steps);
        }

        if has_skipped {
            Err(OUT_OF_STEPS)
        } else {
            Ok(())
        }
    }

    /// The second half of the budget is only for a replay that will reach its end with it.
    fn is_too_slow(&self, replay: &Replay) -> bool {
        let progress = u64::from(replay.frontier);
        let half = self.max_steps / 2;
        let on_pace = half + half / self.schedule.count_points() as u64 * progress;
        self.schedule.steps > on_pace.min(QUICK_STEPS + QUICK_STEPS_PER_POINT * progress)
    }

    /// Returns how far the order of `pair` would move a point, or 0 if the schedule has this order.
    fn measure_violation(&mut self, pair: Pair) -> u32 {
        let mut distance = 0;
        for (from, edge) in self.versions.list_edges(pair) {
            self.schedule.steps += 1;
            distance = distance.max(self.schedule.measure_violation(from, &edge));
        }
        distance
    }

    /// Adds one order of `pair`, or else reverses a guess that prevents both orders.
    fn choose_order(&mut self, pair: Pair) -> Result<(), SearchResult> {
        let mut pair = self.guess_order(pair);

        self.check_budget()?;
        let Err(first) = self.add_choice(pair, None) else {
            return Ok(());
        };

        // `pair` has a cycle as long as `reasons` stay. It is the first pair, or a retracted guess.
        let mut reasons = self.collect_guesses(&first, Vec::new());
        let mut first = Some(first);
        while let Err(conflict) = self.add_choice(pair.reverse(), Some(reasons.clone())) {
            reasons = self.collect_guesses(&conflict, reasons);
            let Some(latest) = reasons.pop() else {
                return Err(self.refute(&conflict, &first.unwrap_or_default()));
            };

            if first.take().is_none() {
                // The guess has turned out to be forced. As a guess it would be reversed again.
                let own_reasons = self.collect_guesses(&conflict, Vec::new());
                let restored = self.add_choice(pair, Some(own_reasons));
                assert!(restored.is_ok(), "the schedule had these edges before");
            }

            self.check_budget()?;
            pair = self.choices[latest as usize].pair;
            self.retract(latest);
        }

        Ok(())
    }

    /// Follows real time even if the level does not require it: a guess against real time is rarely
    /// right, and its cycle may show only much later. Otherwise moves points as little as possible.
    fn guess_order(&mut self, pair: Pair) -> Pair {
        let [(end, start), (other_end, other_start)] = [pair.earlier, pair.later].map(|version| {
            let zone = self.versions.find_zone(self.transactions, version);
            let end = self
                .transactions
                .get(zone.earliest.transaction)
                .acknowledged();
            (end, self.transactions.get(zone.latest.transaction).invoked)
        });

        let is_nearer = self.measure_violation(pair) <= self.measure_violation(pair.reverse());
        let keeps_order = match (end < other_start, other_end < start) {
            (true, true) => end < other_end,
            (false, false) => is_nearer,
            (is_first, _) => is_first,
        };

        if keeps_order { pair } else { pair.reverse() }
    }

    fn check_budget(&mut self) -> Result<(), SearchResult> {
        let steps = self.schedule.steps;
        if steps >= self.end_of_stage {
            return Err(OUT_OF_STEPS);
        }
        if self.count_free_bytes() == 0 {
            return Err(SearchResult::Exhausted(Certainty::MemoryExhausted));
        }

        if steps >= self.next_time_check {
            self.next_time_check = steps + STEPS_PER_TIME_CHECK;
            if !(self.limits.may_continue)() {
                return Err(SearchResult::Exhausted(Certainty::Stopped));
            }
        }
        Ok(())
    }

    /// Leaves no trace among the choices if an edge closes a cycle.
    fn add_choice(&mut self, pair: Pair, reasons: Option<Vec<u32>>) -> Result<(), Conflict> {
        let number = self.choices.len() as u32;
        self.schedule.steps += STEPS_PER_CHOICE;

        for (from, edge) in self.versions.list_edges(pair) {
            if let Err(conflict) = self.schedule.add_edge(from, edge, number) {
                self.remove_edges(pair, number);
                return Err(conflict);
            }
        }

        self.record_choice(pair, reasons);
        Ok(())
    }

    fn record_choice(&mut self, pair: Pair, reasons: Option<Vec<u32>>) {
        let number = self.choices.len() as u32;
        self.bytes += BYTES_PER_CHOICE + BYTES_PER_EDGE * self.versions.count_edges(pair) as u64;

        for &guess in reasons.iter().flatten() {
            self.bytes += BYTES_PER_REASON;
            self.choices[guess as usize].consequences.push(number);
        }
        self.choices.push(Choice {
            pair,
            reasons,
            consequences: Vec::new(),
            is_active: true,
        });
    }

    /// Adds the guesses on which `conflict` rests to `guesses`, and sorts them.
    fn collect_guesses(&mut self, conflict: &Conflict, mut guesses: Vec<u32>) -> Vec<u32> {
        for &(_, number) in conflict {
            match self
                .choices
                .get(number as usize)
                .map(|choice| &choice.reasons)
            {
                Some(Some(reasons)) => guesses.extend(reasons),
                Some(None) => guesses.push(number),
                // The edge belongs to the graph, or to the choice that has just failed.
                None => {}
            }
        }

        self.schedule.steps += guesses.len() as u64;
        guesses.sort_unstable();
        guesses.dedup();
        guesses
    }

    fn retract_all_guesses(&mut self) {
        let end = self.choices.len() as u32;
        for number in std::mem::replace(&mut self.first_open_guess, end)..end {
            if self.choices[number as usize].reasons.is_none() {
                self.retract(number);
            }
        }
    }

    fn retract(&mut self, guess: u32) {
        let consequences = std::mem::take(&mut self.choices[guess as usize].consequences);
        for number in consequences.into_iter().chain([guess]) {
            let choice = &mut self.choices[number as usize];
            if choice.is_active {
                choice.is_active = false;
                choice.reasons = None;
                let pair = choice.pair;
                self.remove_edges(pair, number);
            }
        }
    }

    fn remove_edges(&mut self, pair: Pair, choice: u32) {
        for (from, _) in self.versions.list_edges(pair) {
            self.schedule.remove_edges(from, choice);
        }
    }

    /// Ends the search with the conflicts of both orders of a pair, which rest on no guess.
    fn refute(&mut self, last: &Conflict, opposite: &Conflict) -> SearchResult {
        let premises = if opposite.is_empty() {
            None
        } else {
            self.prove_premises([last, opposite])
        };
        SearchResult::Refuted(Refutation {
            cycles: [self.describe(last), self.describe(opposite)],
            premises,
        })
    }

    /// Goes back to each forced choice on the conflicts, and finds the cycle of its opposite.
    fn prove_premises(&mut self, conflicts: [&Conflict; 2]) -> Option<Vec<Premise>> {
        self.retract_all_guesses();
        let mut used: BTreeSet<u32> = conflicts
            .into_iter()
            .flatten()
            .map(|&(_, choice)| choice)
            .collect();
        let mut premises = Vec::new();

        while let Some(&number) = used.range(..self.choices.len() as u32).next_back() {
            if premises.len() == MAX_PREMISES {
                return None;
            }

            let pair = self.choices[number as usize].pair;
            self.forget_choices_since(number);
            let conflict = self.add_choice(pair.reverse(), None).err()?;

            used.extend(conflict.iter().map(|&(_, choice)| choice));
            premises.push(Premise {
                writes: [pair.earlier, pair.later]
                    .map(|version| self.versions.get(version).writer.step),
                opposite: self.describe(&conflict),
            });
        }

        Some(premises)
    }

    fn describe(&self, conflict: &Conflict) -> Vec<Link> {
        if conflict.is_empty() {
            return Vec::new();
        }

        let walk: Vec<Hop> = conflict.iter().map(|&(hop, _)| hop).collect();
        create_cycle(self.transactions, &walk)
    }
}

/// The state of the keys at a position of the schedule.
struct Replay {
    position: u32,
    /// For each key, its latest version so far, or `NONE`.
    current: Vec<u32>,
    /// Undoes the changes of `current`: the position of each commit, the key and the version before.
    replaced: Vec<(u32, u32, u32)>,
    /// The replay never returns to a position before this one.
    start: u32,
    /// The highest position so far, and the steps of the search when it was reached.
    frontier: u32,
    steps_at_frontier: u64,
}

impl Replay {
    fn new(keys: usize) -> Self {
        Replay {
            position: 0,
            current: vec![NONE; keys],
            replaced: Vec::new(),
            start: 0,
            frontier: 0,
            steps_at_frontier: 0,
        }
    }

    /// Returns the version before.
    fn overwrite(&mut self, key: u32, version: u32) -> u32 {
        let before = std::mem::replace(&mut self.current[key as usize], version);
        self.replaced.push((self.position, key, before));
        before
    }

    fn advance(&mut self, steps: u64) {
        self.position += 1;
        if self.position > self.frontier {
            self.frontier = self.position;
            self.steps_at_frontier = steps;
        }
    }

    /// Undoes the commit at the current position, and all commits from `position` on.
    fn rewind(&mut self, position: u32) {
        self.position = position.clamp(self.start, self.position);
        while let Some((_, key, version)) = self.replaced.pop_if(|(at, ..)| *at >= self.position) {
            self.current[key as usize] = version;
        }
    }

    /// Continues after the frontier, as if no key had a version.
    fn skip_obstacle(&mut self, steps: u64) {
        self.rewind(self.start);
        self.position = self.frontier;
        self.advance(steps);
        self.start = self.position;
    }
}
