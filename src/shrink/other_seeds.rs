//! Makes a shrunk scenario fail with other seeds too.
//!
//! The search tries thousands of seeds, so its smallest run often depends on a lucky one. These
//! steps write the luck into the file, and end as soon as most seeds of a sample fail:
//!
//! 1. The file lists the operations of the run, and names the nodes that never recover.
//! 2. Faults follow the leader, probabilities become certain, and the run gets more time.
//! 3. Pins fix all random draws and latencies. Only the pins that other seeds need remain.
//!
//! Pins come last, because they mean something else after a change of the protocol's draws. No pin
//! covers clocks, random faults, or the random numbers inside a program.

use std::collections::{BTreeMap, BTreeSet};

use super::describe::MAX_PINS;
use super::draft::{Draft, FAULTS, PINNED_DELIVERIES, PINNED_DRAWS};
use super::edits::{Edit, list_network_edits, round_up};
use super::pinning::{add_pin, pin_operations};
use super::search::{Case, Search};
use super::stalls::{MAX_FAULTS_OF_STALL, list_explicit_minorities};
use crate::base::keys::{SettingValue, Target};
use crate::base::{Latency, Probability, SimDuration, SimTime};
use crate::engine::{Pin, PinSubject};

/// The report measures the result with still other seeds.
const FIRST_SEED: u64 = 1 << 39;
const MIN_SEEDS: u64 = 8;
const MAX_SEEDS: u64 = 64;
/// All steps together run the sample about this number of times.
const SAMPLES: u64 = 16;
/// The work of all steps, in percent of the work of the search.
const SHARE_OF_WORK: u64 = 15;
/// The measurements for the report get the rest of a time limit.
const SHARE_OF_TIME: f64 = 0.95;

/// A pin of each client's workload is easier to read than a longer list.
const MAX_OPERATIONS: usize = 20;
const MAX_DELIVERIES: usize = 1_000;

/// Returns a variant of `case` that fails with clearly more seeds.
pub(super) fn fail_with_other_seeds(search: &mut Search<'_>, case: &Case) -> Option<Case> {
    let work = search.environment.max_work / 100 * SHARE_OF_WORK;
    let affordable_runs = work / case.estimate_work().max(1);
    if affordable_runs < 2 * MIN_SEEDS {
        return None;
    }

    let mut sample = Sample {
        seeds: (affordable_runs / SAMPLES).clamp(MIN_SEEDS, MAX_SEEDS),
        max_work: search.work + work,
        search,
    };
    let mut best = sample.rate(case.clone(), 0)?;
    let min_failing = sample.add_clear_gain(best.failing);

    for step in [
        Sample::name_minority,
        Sample::list_operations,
        Sample::widen,
        Sample::pin_timing,
    ] {
        if sample.can_gain(&best)
            && let Some(better) = step(&mut sample, &best)
        {
            best = better;
        }
    }

    (best.failing >= min_failing).then_some(best.case)
}

/// Runs each variant with the same seeds.
struct Sample<'s, 'a> {
    search: &'s mut Search<'a>,
    seeds: u64,
    max_work: u64,
}

/// A case, and the number of seeds of the sample with which it fails.
struct RatedCase {
    case: Case,
    failing: u64,
}

impl Sample<'_, '_> {
    fn name_minority(&mut self, best: &RatedCase) -> Option<RatedCase> {
        let case = &best.case;
        for draft in list_explicit_minorities(self.search, case) {
            if !self.must_stop()
                && let Some(named) = self.search.reproduce(&draft, &case.seed)
                && named.size.faults <= case.size.faults.max(MAX_FAULTS_OF_STALL)
                && named.warning_lines.len() <= case.warning_lines.len()
            {
                return self.rate(named, best.failing);
            }
        }

        None
    }

    fn list_operations(&mut self, best: &RatedCase) -> Option<RatedCase> {
        let case = &best.case;
        let log = self.search.record_injections(&case.scenario, &case.seed);
        let draft = pin_operations(&case.draft, &case.scenario, &log.timing.operations)?;
        if draft.tables.len() > case.draft.tables.len() + MAX_OPERATIONS {
            return None;
        }

        // The gain may show only when the timing is pinned too.
        self.try_draft(case, &draft, best.failing)
    }

    fn widen(&mut self, best: &RatedCase) -> Option<RatedCase> {
        let mut widened = None;
        for edit in list_wider_edits(&best.case) {
            let current = widened.as_ref().unwrap_or(best);
            let draft = edit.apply(&current.case.draft);
            let min_failing = self.add_clear_gain(current.failing);

            widened = self
                .try_draft(&current.case, &draft, min_failing)
                .or(widened);
        }

        widened
    }

    fn pin_timing(&mut self, best: &RatedCase) -> Option<RatedCase> {
        let case = &best.case;
        let log = self.search.record_injections(&case.scenario, &case.seed);
        let values = &log.timing.values;

        let mut drafts = vec![pin_streams(case, values)];
        if !self.search.latencies.is_empty() {
            drafts.extend(pin_deliveries(case, &drafts[0], values));
        }

        let mut pinned = None;
        for draft in drafts {
            let min_failing = self.add_clear_gain(pinned.as_ref().unwrap_or(best).failing);
            let Some(all) = self.try_draft(case, &draft, 1) else {
                continue;
            };

            // The random timing may have hidden the gain of an edit.
            let all = self.widen(&all).unwrap_or(all);
            if all.failing < min_failing {
                continue;
            }

            let needed = self.remove_pins(all, min_failing);
            if needed.case.size.count_pins() <= case.size.count_pins().max(MAX_PINS as u64) {
                pinned = Some(needed);
            }
            if !self.can_gain(pinned.as_ref().unwrap_or(best)) {
                break;
            }
        }

        pinned
    }

    /// Removes ever smaller runs of pins, while about as many seeds fail.
    fn remove_pins(&mut self, mut best: RatedCase, min_failing: u64) -> RatedCase {
        // The more seeds pass, the more their number varies by chance.
        let noise = (self.seeds - best.failing).min(best.failing / 8);
        let min_failing = min_failing.max(best.failing - noise.max(best.failing / 32));

        for header in [PINNED_DELIVERIES, PINNED_DRAWS] {
            let mut size = best.case.draft.list_positions(header).len();
            while size > 0 && !self.must_stop() {
                // A removal moves only later tables.
                for run in best.case.draft.list_positions(header).rchunks(size) {
                    let draft = Edit::RemoveTables(run.to_vec()).apply(&best.case.draft);
                    best = self
                        .try_draft(&best.case, &draft, min_failing)
                        .unwrap_or(best);
                }
                size /= 2;
            }
        }

        best
    }

    /// The seed of `case` must still fail, with a run that is as easy to read.
    fn try_draft(&mut self, case: &Case, draft: &Draft, min_failing: u64) -> Option<RatedCase> {
        if min_failing > self.seeds || self.must_stop() {
            return None;
        }

        let variant = self.search.reproduce(draft, &case.seed)?;
        if variant.is_larger_than(case) || variant.warning_lines.len() > case.warning_lines.len() {
            return None;
        }

        self.rate(variant, min_failing)
    }

    fn rate(&mut self, case: Case, min_failing: u64) -> Option<RatedCase> {
        let seeds = FIRST_SEED..FIRST_SEED + self.seeds;
        let failing = self.search.count_failing_seeds(&case, seeds, min_failing)?;

        Some(RatedCase { case, failing })
    }

    fn add_clear_gain(&self, failing: u64) -> u64 {
        failing + self.seeds.div_ceil(16)
    }

    fn can_gain(&self, best: &RatedCase) -> bool {
        self.add_clear_gain(best.failing) <= self.seeds && !self.must_stop()
    }

    fn must_stop(&self) -> bool {
        self.search.work >= self.max_work
            || self.search.interrupt.is_interrupted()
            || (self.search.environment.elapsed_share)() >= SHARE_OF_TIME
    }
}

/// Lists the edits after which fewer things must coincide. None of them moves a table.
fn list_wider_edits(case: &Case) -> Vec<Edit> {
    let mut edits = Vec::new();
    if case.ended < SimTime::ZERO + case.scenario.duration {
        edits.push(Edit::Duration(case.scenario.duration * 2));
    }

    for (table, section) in case.draft.tables.iter().enumerate() {
        for (key, value) in section.settings.iter() {
            let wider = match (section.header.as_str(), key, value) {
                (FAULTS, _, SettingValue::Target(Target::Nodes(nodes))) if nodes.len() == 1 => {
                    SettingValue::Target(Target::Leader)
                }
                // A correct protocol survives these at every opportunity, unlike a lost message.
                ("[liveness]", "core", _) | ("[disk]", "torn", _) => {
                    SettingValue::Probability(Probability::ALWAYS)
                }
                _ => continue,
            };

            if wider != *value {
                let value = Some(wider);
                edits.push(Edit::Key { table, key, value });
            }
        }
    }

    edits
}

/// Pins each random stream at its start, and again after each fork of the seed.
fn pin_streams(case: &Case, recorded: &[Pin]) -> Draft {
    let mut draft = case.draft.clone();
    let mut pinned = BTreeSet::new();

    for pin in recorded {
        let forks = case.seed.forks.iter().map(|fork| fork.at);
        let at = forks
            .filter(|at| *at <= pin.at)
            .max()
            .unwrap_or(SimTime::ZERO);

        if matches!(pin.subject, PinSubject::Draws(..)) && pinned.insert((&pin.subject, at)) {
            add_pin(&mut draft, &Pin { at, ..pin.clone() });
        }
    }

    draft
}

/// Returns variants of `draft` with a pin for each message. The first has a constant latency, with
/// which fewer messages need their pin.
fn pin_deliveries(case: &Case, draft: &Draft, recorded: &[Pin]) -> Vec<Draft> {
    let mut deliveries: Vec<&Pin> = recorded.iter().collect();
    deliveries.retain(|pin| !matches!(pin.subject, PinSubject::Draws(..)));

    let is_constant = matches!(case.scenario.network.links.latency, Latency::Constant(_));
    if is_constant || deliveries.len() > MAX_DELIVERIES {
        return Vec::new();
    }

    let mut pinned = draft.clone();
    pinned
        .tables
        .retain(|table| table.header != PINNED_DELIVERIES);

    // Without other pins, a message may leave earlier. Its pin begins halfway from the last one.
    let mut send_times = BTreeMap::new();
    for pin in deliveries {
        let at = match send_times.insert(&pin.subject, pin.at) {
            Some(last) => choose_time_between(last, pin.at),
            None => SimTime::ZERO,
        };
        add_pin(&mut pinned, &Pin { at, ..pin.clone() });
    }

    let constant = list_network_edits(case)
        .first()
        .map(|edit| edit.apply(&pinned));
    constant.into_iter().chain([pinned]).collect()
}

fn choose_time_between(earlier: SimTime, later: SimTime) -> SimTime {
    let middle = SimDuration::from_ns(earlier.as_ns().midpoint(later.as_ns()) + 1);
    later.min(SimTime::ZERO + round_up(middle, 4))
}
