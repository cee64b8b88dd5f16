//! Finds a small scenario that fails for the same reason as a given run.
//!
//! 1. While the faults are still random, `search` applies the `edits` that keep the failure with
//!    some seed.
//! 2. `explicit` replaces the random faults with the faults of the smallest failing run.
//! 3. The search continues, and can now remove single faults and messages.
//! 4. `ablation` measures what the failure depends on.
//!
//! Each variant is the text of a scenario file, so the result reproduces the failure on its own.

mod ablation;
mod describe;
mod draft;
mod edits;
mod explicit;
mod random_faults;
mod report;
mod search;
#[cfg(test)]
mod tests;

use crate::base::keys::SettingValue;
use crate::base::{Latency, SimDuration, SimTime};
use crate::monitor::CONVERGENCE;
use crate::run::{LINEARIZABILITY, LIVENESS, Outcome, create_scenario_for_seed};
use crate::scenario::Scenario;
use crate::sweep::{Interrupt, RunFunction};
use ablation::Ablation;
use draft::Draft;
use edits::{Edit, list_fault_removals, list_large_edits, list_small_edits, round_down, round_up};
use search::{Case, Search, calculate_cost, has_explicit_faults};
pub(crate) use search::{RunSize, find_reason};

/// The search ends after about this number of events in all its runs.
pub(crate) const MAX_WORK: u64 = 60_000_000;

const MAX_READABLE_FAULTS: u64 = 20;

pub(crate) struct Environment<'a> {
    pub(crate) runner: RunFunction<'a>,
    /// Reads the text of a scenario file. Returns `None` if the scenario is invalid.
    pub(crate) read: &'a (dyn Fn(&str) -> Option<Scenario> + Sync),
    pub(crate) threads: usize,
    /// The search ends after this number of events, or earlier if no edit helps.
    pub(crate) max_work: u64,
    /// After an interrupt or a timeout, the result is the smallest scenario so far.
    pub(crate) interrupt: &'a Interrupt,
    /// Returns the used share of the time limit, which is 0 without a limit.
    pub(crate) elapsed_share: &'a (dyn Fn() -> f64 + Sync),
    pub(crate) report_progress: &'a (dyn Fn(Progress) + Sync),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Progress {
    /// `work` counts the events of all runs so far, and `size` describes the smallest failing run.
    Searching { runs: u64, work: u64, size: RunSize },
    /// A run for the report has ended.
    Measuring,
}

#[derive(Clone, Debug)]
pub(crate) struct ShrunkScenario {
    /// The scenario file, with its seed, a description and `[expect]`.
    pub(crate) text: String,
    pub(crate) description: String,
    pub(crate) original_size: RunSize,
    pub(crate) size: RunSize,
    /// Counts the tables of `[[faults]]`, and the probabilities that caused a fault.
    pub(crate) fault_sources: usize,
    /// False if the run still has random faults.
    pub(crate) has_explicit_faults: bool,
    /// The kinds of fault that the original run injected, and that the shrunk run lacks.
    pub(crate) removed_kinds: Vec<&'static str>,
    pub(crate) ablation: Ablation,
    pub(crate) runs: u64,
}

/// `outcome` is a run of `scenario`. Returns `None` if the run has no violation, or if the scenario
/// file of the run does not reproduce it.
pub(crate) fn shrink(
    scenario: &Scenario,
    outcome: &Outcome,
    environment: &Environment<'_>,
) -> Option<ShrunkScenario> {
    let seed = outcome.forked_seed();
    let unfolded = create_scenario_for_seed(&scenario.with_forks(&seed), seed.seed);
    let mut search = Search::new(environment, &unfolded, outcome)?;

    // A scenario with a fault that its protocol does not tolerate is valid only with `[expect]`.
    let draft = Draft::new(&unfolded);
    let drafts = [
        draft.clone(),
        draft.expect_violation(outcome.violation()?.name),
    ];
    let original = drafts
        .iter()
        .find_map(|draft| search.reproduce(draft, &seed))?;
    let first = stop_at_violation(&mut search, &original).unwrap_or_else(|| original.clone());
    let mut best = find_smallest_case(&mut search, first);
    remove_unused_settings(&mut search, &mut best);
    search.ignore_earlier_interrupt();

    let best = finish_case(&mut search, best);
    let kept: Vec<&str> = best
        .scenario
        .faults
        .iter()
        .map(|fault| fault.action.kind())
        .collect();
    let mut removed_kinds: Vec<&str> = outcome.strikes.iter().map(|fault| fault.kind).collect();
    let stand_ins = [
        ("degrade", "drop"),
        ("degrade", "duplicate"),
        ("slow_link", "delay"),
        ("degrade", "delay"),
    ];

    removed_kinds.retain(|kind| {
        !kept
            .iter()
            .any(|kept| kept == kind || stand_ins.contains(&(kind, kept)))
    });
    removed_kinds.sort_unstable();
    removed_kinds.dedup();
    search.interrupt = environment.interrupt.clone();

    let runs = search.runs;
    let description = describe::describe_case(&best);
    Some(ShrunkScenario {
        text: best
            .draft
            .clone()
            .expect_violation(best.violation.name)
            .add_seed_and_description(&best.seed, &description)
            .to_toml(),
        description,
        original_size: RunSize::new(&drafts[0], scenario, outcome),
        size: best.size,
        fault_sources: best.draft.list_faults().count() + best.random_faults.len(),
        has_explicit_faults: has_explicit_faults(&best.draft) && best.random_faults.is_empty(),
        removed_kinds,
        ablation: Ablation::measure(&mut search, &original, &best),
        runs,
    })
}

/// Returns the size of a run of a shrunk scenario, and the cost that the search minimizes.
pub(crate) fn measure_run(scenario: &Scenario, outcome: &Outcome) -> (RunSize, f64) {
    let draft = Draft::new(scenario);
    (
        RunSize::new(&draft, scenario, outcome),
        calculate_cost(&draft, scenario, outcome),
    )
}

/// By default, a run checks linearizability only at its end. The check during a run is slow if many
/// operations overlap.
fn stop_at_violation(search: &mut Search<'_>, case: &Case) -> Option<Case> {
    let edit = Edit::Setting {
        header: "[check]",
        key: "stop_at_violation",
        value: SettingValue::Bool(true),
    };
    let draft = (case.violation.name == LINEARIZABILITY && case.scenario.clients.open.is_none())
        .then(|| edit.apply(&case.draft))?;
    search.reproduce(&draft, &case.seed)
}

fn find_smallest_case(search: &mut Search<'_>, mut best: Case) -> Case {
    let max_work = search.environment.max_work;
    let share = |percent: u64| max_work / 100 * percent;
    if !has_explicit_faults(&best.draft) {
        improve(search, &mut best, share(45));
    }

    let random = best.clone();
    best = search
        .convert(&best, explicit::make_faults_explicit, share(60))
        .unwrap_or(best);

    if explicit::has_random_losses(&best.draft) {
        improve_with_same_seed(search, &mut best, share(65));
        best = search
            .convert(&best, explicit::make_losses_explicit, share(70))
            .unwrap_or(best);
    }

    let has_converged = improve(search, &mut best, share(85));
    let with_delays = replace_random_latency(search, &best, share(92));
    if !has_converged || with_delays.is_some() {
        best = with_delays.unwrap_or(best);
        improve(search, &mut best, share(97));
    }

    improve_with_same_seed(search, &mut best, max_work);

    // One `degrade` fault is easier to read than a `drop` for each of its many lost messages.
    if best.size.faults > random.size.faults.max(MAX_READABLE_FAULTS) {
        random
    } else {
        best
    }
}

/// Removes or simplifies the assumptions of the protocol that have no effect on the events of
/// `best`.
fn remove_unused_settings(search: &mut Search<'_>, best: &mut Case) {
    // Timeouts also determine how long these checks wait for a recovery, and the digest does not
    // cover that.
    if [LIVENESS, CONVERGENCE.name].contains(&best.violation.name) {
        return;
    }

    let max_work = search.work + search.environment.max_work / 10;

    search.is_last_step = true;
    improve_with_same_seed(search, best, max_work);
    search.is_last_step = false;
}

fn improve_with_same_seed(search: &mut Search<'_>, best: &mut Case, max_work: u64) {
    while search.pass(best, list_large_edits, 0, max_work)
        || search.pass(best, list_small_edits, 0, max_work)
    {}
}

/// Whenever a round gains little, the next round tries each edit with more seeds. Returns false if
/// the search had to stop early.
fn improve(search: &mut Search<'_>, best: &mut Case, max_work: u64) -> bool {
    const MAX_SEEDS: u64 = 256;
    const LARGE_GAIN: f64 = 0.3;
    let mut seeds = 1;
    while seeds <= MAX_SEEDS && !search.must_stop(max_work) {
        let cost = best.cost;
        search.pass(best, list_large_edits, 0, max_work);
        search.pass(best, |_| vec![Edit::Nothing; 8], seeds, max_work);
        search.pass(best, list_large_edits, seeds, max_work);
        search.pass(best, list_small_edits, seeds / 8, max_work);
        seeds *= if best.cost > cost - LARGE_GAIN { 4 } else { 1 };
    }

    !search.must_stop(max_work)
}

/// If the failure needs a certain order of messages, a few `delay` faults may produce this order.
fn replace_random_latency(search: &mut Search<'_>, best: &Case, max_work: u64) -> Option<Case> {
    const MAX_DELAYS: usize = 300;
    let network = best.scenario.section_settings(&crate::network::SECTION);
    if matches!(network.latency("latency")?, Latency::Constant(_))
        && !network.is_set_by_scenario("reorder")
    {
        return None;
    }

    let log = search.record_injections(&best.scenario, &best.seed);
    let mut latencies: Vec<SimDuration> = log
        .messages
        .iter()
        .filter_map(|one| one.latency.ok())
        .collect();
    latencies.sort_unstable();

    let median = round_down(*latencies.get(latencies.len() / 2)?, 2);

    // The last variant delays all messages, and therefore repeats the run exactly.
    let slowest = (0..)
        .map(|power| 1 << power)
        .take_while(|count| *count < latencies.len().min(MAX_DELAYS) / 2);
    let variants =
        slowest.map(|count| (median, latencies[latencies.len() - 1 - count].max(median)));
    let exact = (latencies.len() <= MAX_DELAYS).then_some((latencies[0], latencies[0]));

    for (latency, limit) in variants.chain(exact) {
        let draft = explicit::make_delays_explicit(&best.draft, &log, latency, limit);
        let Some(mut case) = search.reproduce(&draft, &best.seed) else {
            continue;
        };

        while search.pass(
            &mut case,
            |case| list_fault_removals(&case.draft),
            0,
            max_work,
        ) {}

        improve_with_same_seed(search, &mut case, max_work);
        if case.cost < best.cost {
            return Some(case);
        }
    }

    None
}

/// Ends the scenario soon after its violation, and removes the settings that only the search
/// needed.
fn finish_case(search: &mut Search<'_>, mut best: Case) -> Case {
    let seed = best.seed.clone();
    let violation = best.ended.since(SimTime::ZERO);
    if violation < best.scenario.duration {
        let has_healed = best
            .scenario
            .liveness
            .healing
            .is_some_and(|healing| healing.at <= best.ended);

        // Other seeds may need a little longer to fail. Validation demands enough time for an
        // election.
        let margins = [5, 8, 16, 64]
            .map(|quarters| SimDuration::from_ns(violation.as_ns() / 4 * quarters + 1));
        let durations = margins
            .into_iter()
            .chain([SimDuration::from_secs(1), SimDuration::from_secs(5)]);
        let durations = durations.map(|duration| round_up(duration, 2));
        let shorter = durations
            .filter(|duration| (violation..best.scenario.duration).contains(duration))
            .find_map(|duration| {
                let mut draft = Edit::Duration(duration).apply(&best.draft);
                draft
                    .tables
                    .retain(|table| has_healed || table.header != "[liveness]");
                search.reproduce(&draft, &seed)
            });

        best = shorter.unwrap_or(best);
    }

    best
}
