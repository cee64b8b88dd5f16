//! Tests that the explanation of a violation does not need many more search steps than the verdict.

use quickcheck::Gen;

use super::brute_force::{HistoryGenerator, SmallHistory};
use crate::check::special::{self, FastCheckResult};
use crate::check::{Budget, CheckInput, ModelName, PerObjectCheck, Progress, Verbosity, Verdict};

/// A verdict with an explanation costs at most `FACTOR_MAX` times as much as the verdict alone.
const FACTOR_MAX: u64 = 5;

/// The test ignores histories that need more than `STEPS_MAX` steps.
const STEPS_MAX: u64 = 50_000;

/// Counts the search steps until the verdict and until the explanation of the violation. Returns
/// `None` if the test ignores the history.
fn measure_explanation_cost(case: &CheckInput, place: usize) -> Option<[u64; 2]> {
    // If the checker finds a violation without a search, the test still runs a search to count its
    // steps.
    let is_refuted = case
        .find_impossible_results()
        .find_invalid_operation(place)
        .is_some();
    let mut check = PerObjectCheck::new(case, place);

    match special::check_with_fast_algorithm(case, place, Verbosity::Explanation).0 {
        FastCheckResult::NotApplicable if is_refuted => check.start_search(),
        FastCheckResult::Between { .. } if is_refuted => return None,
        _ => {}
    }

    let mut budget = Budget::new(0, u64::MAX);
    let mut steps = 0;
    let mut verdict = None;
    loop {
        match check.check_object(&mut budget) {
            Progress::Done(partition_result) => {
                let [verdict, all] = [verdict?, steps - budget.count_remaining_steps()];
                return (partition_result.verdict == Verdict::Invalid).then_some([verdict, all]);
            }
            Progress::Exhausted => {
                // To read the current verdict, the test stops a copy of the check and continues the
                // original.
                let known = check.clone().stop_check_early(&mut budget.clone());
                if known.verdict == Verdict::Invalid {
                    verdict = verdict.or(Some(steps));
                }

                match verdict {
                    None if steps > STEPS_MAX => return None,
                    Some(verdict) if steps > 2 * FACTOR_MAX * verdict.max(200) => {
                        return Some([verdict, steps]);
                    }
                    _ => {}
                }

                let portion = (steps / 100).max(1);
                budget.add_steps(portion);
                steps += portion;
            }
        }
    }
}

/// Returns the search steps for verdicts, the search steps for explanations, and the number of
/// searches.
fn count_explanation_search_steps(model: ModelName, g: &mut Gen) -> ([u64; 2], u64) {
    let generator = HistoryGenerator {
        model,
        operations: 60,
        unique: false,
        noise: 20,
    };
    let mut sums = [0, 0];
    let mut count = 0;

    for _ in 0..150 {
        let SmallHistory {
            specification,
            history,
        } = generator.generate_history(g);
        let case = specification
            .case(&history, history.operations().unwrap())
            .unwrap();

        for [verdict, all] in
            (0..case.partitions.len()).filter_map(|place| measure_explanation_cost(&case, place))
        {
            // The limit is at least `200 * FACTOR_MAX` steps, because some verdicts need almost no
            // steps.
            assert!(
                all <= FACTOR_MAX * verdict.max(200),
                "{model}: {all} for {verdict} steps: {history:?}"
            );
            sums = [sums[0] + verdict, sums[1] + all];
            count += 1;
        }
    }

    (sums, count)
}

#[test]
#[ignore = "slow tier"]
fn explanation_cost_is_limited() {
    let mut g = Gen::from_size_and_seed(100, 1);
    let mut searched = 0;
    for model in ModelName::ALL {
        let ([verdict, all], count) = count_explanation_search_steps(model, &mut g);
        assert!(
            all <= FACTOR_MAX * verdict,
            "{model}: {all} for {verdict} steps"
        );
        searched += u32::from(count > 20);
    }

    assert!(searched >= 8, "only {searched} models were searched");
}
