//! Runs the property tests. The cases have a fixed seed, so a property fails in the same way twice.
//! `clippy.toml` bans the runners of quickcheck, which take their seed from the operating system.

use quickcheck::{Gen, QuickCheck, Testable};

/// Limits the length of generated lists and strings.
const MAX_SIZE: usize = 100;

/// Panics with the smallest counterexample unless `property` holds in `cases` generated cases.
/// Discarded cases do not count.
#[expect(clippy::disallowed_methods, reason = "this runner replaces the seed")]
pub(crate) fn check_property(cases: u64, property: impl Testable) {
    QuickCheck::new()
        .rng(Gen::from_size_and_seed(MAX_SIZE, 1))
        .tests(cases)
        .min_tests_passed(cases)
        .max_tests(100 * cases)
        .quickcheck(property);
}

mod tests {
    use std::cell::RefCell;

    use quickcheck::TestResult;

    use super::check_property;

    #[test]
    fn property_gets_the_same_cases_twice() {
        thread_local!(static CASES: RefCell<Vec<u64>> = const { RefCell::new(Vec::new()) });
        fn record(case: u64) {
            CASES.with_borrow_mut(|cases| cases.push(case));
        }

        check_property(20, record as fn(_));
        let first = CASES.take();
        check_property(20, record as fn(_));

        assert_eq!(first.len(), 20);
        assert_eq!(first, CASES.take());
    }

    #[test]
    #[should_panic(expected = "Unable to generate enough tests")]
    fn property_that_discards_every_case_fails() {
        check_property(20, (|_| TestResult::discard()) as fn(u8) -> TestResult);
    }
}
