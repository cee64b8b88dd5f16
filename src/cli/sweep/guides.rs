//! `atropos sweep --guided`: shares the guide of each scenario between threads, and reports the reached states.

use std::sync::{Mutex, MutexGuard, PoisonError};

use super::{ScenarioSweep, SweepPlan};
use crate::base::{ForkedSeed, Seed};
use crate::report::Table;
use crate::run::Outcome;
use crate::scenario::ProtocolSpec;
use crate::sweep::{Guide, StateCoverage};

/// Contains a guide for each scenario of a guided sweep. An unguided sweep has no guides.
pub(super) struct SweepGuides(Vec<Mutex<Guide>>);

impl SweepGuides {
    pub(super) fn new(plan: &SweepPlan) -> Self {
        let scenarios = plan.scenarios.iter().filter(|_| plan.is_guided);
        SweepGuides(scenarios.map(|_| Mutex::new(Guide::new(plan.seeds.seed(0)))).collect())
    }

    pub(super) fn choose_run(&self, scenario: usize, seed: Seed) -> ForkedSeed {
        self.lock_guide(scenario).map_or(seed.into(), |mut guide| guide.choose_run(seed))
    }

    /// Returns the number of abstract states that no earlier run reached.
    pub(super) fn add_run(&self, scenario: usize, outcome: &Outcome) -> Option<u64> {
        Some(self.lock_guide(scenario)?.add_run(outcome))
    }

    pub(super) fn describe_state_coverage(
        &self,
        plan: &SweepPlan,
        sweeps: &mut [ScenarioSweep<'_>],
        protocols: &[ProtocolSpec],
    ) {
        for (index, (sweep, subject)) in sweeps.iter_mut().zip(&plan.scenarios).enumerate() {
            let protocol = protocols.iter().filter(|protocol| protocol.name == subject.scenario.protocol);
            let moments: Vec<&str> =
                protocol.flat_map(ProtocolSpec::list_moments).map(|one| one.name).collect();
            sweep.state_coverage =
                self.lock_guide(index).map(|guide| format_coverage(&guide.coverage, &moments));
        }
    }

    fn lock_guide(&self, scenario: usize) -> Option<MutexGuard<'_, Guide>> {
        Some(self.0.get(scenario)?.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

fn format_coverage(coverage: &StateCoverage, moments: &[&str]) -> String {
    let mut growth = coverage.growth.clone();
    growth.push((coverage.runs, coverage.count_states()));
    growth.dedup();
    let mut table = Table::default();
    let runs: Vec<String> = growth.iter().map(|(runs, _)| runs.to_string()).collect();
    table.add_heading("after runs", runs.iter().map(String::as_str));
    table.add_row("abstract states", growth.iter().map(|(_, states)| states.to_string()));
    let missing = moments.iter().copied().filter(|moment| !coverage.moments.contains(moment));
    let missing = missing.collect::<Vec<_>>().join(", ");
    let missing = if missing.is_empty() { "none" } else { &missing };
    let StateCoverage { forked_runs, runs, .. } = coverage;
    format!(
        "{table}{forked_runs} of {runs} runs continued an earlier run\ncritical moments that no run reached: {missing}\n"
    )
}
