//! Fault coverage shows which injected faults had an effect in a sweep.

use std::fmt;

use crate::base::ForkedSeed;
use crate::check::Verdict;
use crate::faults::swarm::list_random_fault_kinds;
use crate::faults::{FaultKind, list_schedulable_fault_kinds};
use crate::report::RequiredEventResult;
use crate::scenario::{RequiredEvent, Scenario};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FaultCoverage {
    pub kind: &'static str,
    pub counter: &'static str,
}

impl FaultCoverage {
    pub const MIN_SHARE: f64 = 0.05;

    /// A scenario can schedule faults, set their probabilities, or use swarm testing.
    pub fn list_injected_faults(scenario: &Scenario) -> Vec<FaultCoverage> {
        let is_scheduled =
            |kind: &&FaultKind| scenario.faults.iter().any(|f| f.action.kind() == kind.name);
        let scheduled = list_schedulable_fault_kinds()
            .filter(is_scheduled)
            .map(|k| (k.name, k.counter));
        let kinds = list_random_fault_kinds();
        let by_chance = |kind: &&FaultKind| (kind.name, kind.probability.map(|key| key.counter));
        let random = kinds
            .iter()
            .filter(|kind| has_nonzero_fault_probability(kind, scenario))
            .map(by_chance);

        let is_drawn = |kind: &&&FaultKind| {
            scenario
                .swarm
                .iter()
                .any(|s| s.may_select_fault_kind(kind.name))
        };

        let drawn = kinds
            .iter()
            .filter(is_drawn)
            .flat_map(|k| [by_chance(k), (k.name, k.counter)]);
        let mut all = Vec::new();

        for (kind, counter) in scheduled.chain(random).chain(drawn) {
            let coverage = counter.map(|counter| FaultCoverage { kind, counter });
            all.extend(coverage.filter(|coverage| !all.contains(coverage)));
        }

        all
    }
}

fn has_nonzero_fault_probability(kind: &FaultKind, scenario: &Scenario) -> bool {
    let Some(key) = kind.probability else {
        return false;
    };

    let headers = [
        format!("[{}]", key.section),
        format!("[[{}.link]]", key.section),
    ];
    let mut tables = scenario
        .tables
        .iter()
        .filter(|table| headers.contains(&table.header));

    tables.any(|table| {
        table
            .settings
            .probability(kind.name)
            .is_some_and(|chance| !chance.is_zero())
    })
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EventCoverage {
    pub sometimes: RequiredEvent,
    pub runs: u64,
    pub first: Option<ForkedSeed>,
}

impl EventCoverage {
    pub fn new(sometimes: &RequiredEvent) -> Self {
        EventCoverage {
            sometimes: sometimes.clone(),
            runs: 0,
            first: None,
        }
    }

    pub fn add(&mut self, seed: impl Into<ForkedSeed>) {
        self.runs += 1;
        self.first.get_or_insert_with(|| seed.into());
    }
}

impl fmt::Display for EventCoverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RequiredEvent {
            sight,
            check,
            target,
        } = &self.sometimes;
        write!(f, "`{sight}`")?;
        target
            .as_ref()
            .map_or(Ok(()), |target| write!(f, " of {target}"))?;

        check
            .as_ref()
            .map_or(Ok(()), |check| write!(f, " of `{check}`"))
    }
}

/// A violation is expected if the scenario contains `sometimes = "invalid"`.
pub fn is_expected_violation(observations: &[RequiredEventResult]) -> bool {
    observations
        .iter()
        .any(|observation| observation.seen && observation.sight == Verdict::Invalid.name())
}

#[cfg(test)]
mod tests {
    use super::super::tests::read_test_scenario;
    use super::*;
    use crate::base::Seed;

    #[test]
    fn coverage_includes_counters_of_scheduled_and_random_faults() {
        let counters: Vec<&str> = FaultCoverage::list_injected_faults(&read_test_scenario())
            .iter()
            .map(|fault| fault.counter)
            .collect();
        assert_eq!(counters, ["messages_blocked", "messages_lost"]);
    }

    #[test]
    fn coverage_keeps_first_seed_of_each_event() {
        let mut count = EventCoverage::new(&RequiredEvent {
            sight: "crashes".to_owned(),
            check: None,
            target: None,
        });
        assert_eq!(
            (count.to_string().as_str(), count.runs, &count.first),
            ("`crashes`", 0, &None)
        );
        count.add(Seed(2));
        count.add(Seed(3));
        assert_eq!((count.runs, count.first), (2, Some(Seed(2).into())));
    }

    #[test]
    fn violation_is_expected_if_scenario_requires_it() {
        let result = |sight: &str, seen| RequiredEventResult {
            sight: sight.to_owned(),
            check: None,
            target: None,
            seen,
        };

        assert!(is_expected_violation(&[
            result("crashes", true),
            result("invalid", true)
        ]));
        assert!(!is_expected_violation(&[
            result("crashes", true),
            result("invalid", false)
        ]));
        assert!(!is_expected_violation(&[]));
    }
}
