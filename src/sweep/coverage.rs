//! Fault coverage shows which injected faults had an effect in a sweep.

use std::fmt;

use crate::base::ForkedSeed;
use crate::check::Verdict;
use crate::faults::swarm::list_random_fault_kinds;
use crate::faults::{FaultKind, list_schedulable_fault_kinds};
use crate::report::RequiredEventResult;
use crate::scenario::{RequiredEvent, Scenario};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub struct FaultCoverage {
    pub kind: &'static str,
    pub counter: &'static str,
}

impl FaultCoverage {
    pub const MIN_SHARE: f64 = 0.05;

    /// A scenario can schedule faults, set their probabilities, or use swarm testing.
    pub fn list_injected_faults(scenario: &Scenario) -> Vec<FaultCoverage> {
        let mut all = Vec::new();
        let mut add = |kind, counter: Option<&'static str>| {
            let Some(counter) = counter else { return };

            let coverage = FaultCoverage { kind, counter };
            if !all.contains(&coverage) {
                all.push(coverage);
            }
        };

        for kind in list_schedulable_fault_kinds() {
            if scenario
                .faults
                .iter()
                .any(|fault| fault.action.kind() == kind.name)
            {
                add(kind.name, kind.counter);
            }
        }

        let random_kinds = list_random_fault_kinds();
        for kind in &random_kinds {
            if has_nonzero_fault_probability(kind, scenario) {
                add(kind.name, kind.probability.map(|key| key.counter));
            }
        }

        if let Some(swarm) = &scenario.swarm {
            for kind in &random_kinds {
                if swarm.may_select_fault_kind(kind.name) {
                    add(kind.name, kind.probability.map(|key| key.counter));
                    add(kind.name, kind.counter);
                }
            }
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
#[doc(hidden)]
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
        if self.first.is_none() {
            self.first = Some(seed.into());
        }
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
        if let Some(target) = target {
            write!(f, " of {target}")?;
        }
        if let Some(check) = check {
            write!(f, " of `{check}`")?;
        }

        Ok(())
    }
}

/// A violation is expected if the scenario contains `sometimes = "invalid"`.
#[doc(hidden)]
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
