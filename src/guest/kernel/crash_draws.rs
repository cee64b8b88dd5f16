//! Gives each sequence of the draws of a crash a number, and walks through all of them.

use crate::base::{Draw, Probability};

/// Takes the result of each draw from the digits of a number. The bound of a draw is its radix.
#[derive(Default)]
pub(super) struct NumberedDraws {
    rest: u64,
    /// The result and the bound of each draw.
    path: Vec<(u64, u64)>,
}

/// What follows a sequence, depth first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum NextSequence {
    Numbered(u64),
    /// Its number has more than 64 bits.
    TooLong,
    None,
}

impl NumberedDraws {
    pub(super) fn new(number: u64) -> Self {
        NumberedDraws {
            rest: number,
            path: Vec::new(),
        }
    }

    /// Call this function after the crash.
    pub(super) fn find_next(mut self) -> NextSequence {
        while let Some((result, bound)) = self.path.pop() {
            if result + 1 == bound {
                continue;
            }

            let add_digit = |higher: u64, (digit, radix): &(u64, u64)| {
                higher.checked_mul(*radix)?.checked_add(*digit)
            };
            let number = self.path.iter().rev().try_fold(result + 1, add_digit);
            return number.map_or(NextSequence::TooLong, NextSequence::Numbered);
        }
        NextSequence::None
    }
}

impl Draw for NumberedDraws {
    fn next_u64(&mut self) -> u64 {
        unreachable!("a crash draws only from few alternatives")
    }

    fn below(&mut self, bound: u64) -> u64 {
        let result = self.rest % bound;
        self.rest /= bound;

        self.path.push((result, bound));
        result
    }

    fn chance(&mut self, probability: Probability) -> bool {
        let is_open = ![Probability::NEVER, Probability::ALWAYS].contains(&probability);
        probability == Probability::ALWAYS || (is_open && self.below(2) == 1)
    }
}
