//! Compares the checkers with the brute-force checker on histories with several keys.

use std::cell::Cell;

use quickcheck::{Arbitrary, Gen};

use super::brute_force::{DeliberateMistake, HistoryGenerator, SmallHistory, find_first_violation};
use crate::base::check_property;
use crate::check::{
    Budget, CheckInput, ModelName, Specification, Verdict, find_history_verdict, judge,
};
use crate::history::{Event, History};

#[derive(Clone, Debug)]
struct HistoryOfSeveralKeys {
    keys: Vec<SmallHistory>,
    /// Lists the key of each event in the merged history. The merge skips keys without remaining
    /// events.
    order: Vec<usize>,
}

impl Arbitrary for HistoryOfSeveralKeys {
    fn arbitrary(g: &mut Gen) -> Self {
        let model = *g.choose(&ModelName::ALL).unwrap();
        let unique = bool::arbitrary(g);
        let noise = 3 + u64::arbitrary(g) % 5;
        let generator = HistoryGenerator {
            model,
            operations: 5,
            unique,
            noise,
        };
        let specification = generator.generate_history(g).specification;
        let keys: Vec<SmallHistory> = (0..3)
            .map(|_| SmallHistory {
                specification: specification.clone(),
                ..generator.generate_history(g)
            })
            .collect();
        let order = (0..100).map(|_| usize::arbitrary(g) % keys.len()).collect();

        HistoryOfSeveralKeys { keys, order }
    }
}

impl HistoryOfSeveralKeys {
    fn get_model_specification(&self) -> &Specification {
        &self.keys[0].specification
    }

    /// Returns the merged history and the key of each event. Each key has its own clients.
    fn merge_histories_of_keys(&self) -> (History, Vec<usize>) {
        let mut left: Vec<std::slice::Iter<'_, Event>> = self
            .keys
            .iter()
            .map(|small| small.history.events.iter())
            .collect();
        let mut events = Vec::new();
        let mut keys = Vec::new();
        let rest =
            (0..self.keys.len()).flat_map(|key| vec![key; self.keys[key].history.events.len()]);

        for number in self.order.iter().copied().chain(rest) {
            if let Some(event) = left[number].next() {
                let process = event.process + 1_000 * number as u64;
                let key = Some((number as i64).into());
                events.push(Event {
                    process,
                    key,
                    ..event.clone()
                });
                keys.push(number);
            }
        }

        (History::new(events), keys)
    }

    /// Returns the index of the first impossible event in the merged history. `keys` contains the
    /// key of each event.
    fn find_first_impossible_event(&self, keys: &[usize]) -> Option<usize> {
        let first = |(key, small): (usize, &SmallHistory)| {
            let operations = small.history.operations().unwrap();
            let first =
                find_first_violation(&small.specification, &operations, DeliberateMistake::None)?;
            (0..keys.len())
                .filter(|&event| keys[event] == key)
                .nth(first)
        };
        self.keys.iter().enumerate().filter_map(first).min()
    }
}

fn compare_checker_with_brute_force(cases: u64) {
    thread_local!(static COUNTS: Cell<[u64; 2]> = const { Cell::new([0; 2]) });
    #[expect(
        clippy::needless_pass_by_value,
        reason = "quickcheck passes cases by value"
    )]
    fn verdict_agrees_with_brute_force(several: HistoryOfSeveralKeys) -> bool {
        let (history, keys) = several.merge_histories_of_keys();
        let case: CheckInput = several
            .get_model_specification()
            .case(&history, history.operations().unwrap())
            .unwrap();
        let explained = judge(&case, &mut Budget::UNLIMITED.clone());
        let decided = find_history_verdict(&case, &mut Budget::UNLIMITED.clone());
        let mut counts = COUNTS.get();
        counts[usize::from(decided.verdict == Verdict::Invalid)] += 1;
        COUNTS.set(counts);

        let first = explained.first_impossible.map(|first| first.index);
        first == several.find_first_impossible_event(&keys)
            && explained.verdict
                == if first.is_some() {
                    Verdict::Invalid
                } else {
                    Verdict::Valid
                }
            && decided.verdict == explained.verdict
            && decided.first_impossible.is_none()
    }

    check_property(
        cases,
        verdict_agrees_with_brute_force as fn(HistoryOfSeveralKeys) -> bool,
    );

    let [valid, invalid] = COUNTS.get();
    assert!(
        valid > cases / 10 && invalid > cases / 10,
        "{valid} valid, {invalid} invalid"
    );
}

#[test]
#[ignore = "slow tier"]
fn verdicts_on_several_keys_match_brute_force() {
    compare_checker_with_brute_force(5_000);
}

#[test]
#[ignore = "takes minutes"]
fn verdicts_on_several_keys_match_brute_force_in_many_histories() {
    compare_checker_with_brute_force(200_000);
}
