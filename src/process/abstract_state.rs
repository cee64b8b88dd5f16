//! A coarse description of a node, with which a guided sweep recognizes new situations.

use std::cmp::Ordering;
use std::hash::Hash;

use crate::base::Digest;

/// Describes a node without node ids, values or absolute numbers.
///
/// A guided sweep forks a run when two nodes reach a rare pair of abstract states. If a protocol
/// has too many abstract states, every combination is rare, and the sweep is no better than an
/// unguided one.
///
/// ```
/// use atropos::process::AbstractState;
///
/// let (is_leader, is_voter, has_snapshot, term, last_index) = (true, true, false, 7, 1_200);
/// let state = AbstractState::new(is_leader).with_flags((is_voter, has_snapshot));
/// assert_ne!(state, state.with_terms([term]).with_positions([last_index]));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct AbstractState {
    role: u64,
    flags: u64,
    terms: [u64; 3],
    positions: [u64; 3],
}

impl AbstractState {
    pub(crate) const VIEWS: usize = 4;

    /// `role` has only a few possible values, such as follower, candidate, leader, and leader with
    /// a lease.
    pub fn new(role: impl Hash) -> Self {
        AbstractState {
            role: Digest::of(role),
            ..AbstractState::default()
        }
    }

    /// Adds details, such as the phase of a membership change.
    #[must_use]
    pub fn with_flags(self, flags: impl Hash) -> Self {
        AbstractState {
            flags: Digest::of(flags),
            ..self
        }
    }

    /// Adds up to three terms, ballots or epochs, beginning with the current one. Only their order
    /// matters: the sweep compares each of them with all terms of another node.
    #[must_use]
    pub fn with_terms<const N: usize>(self, terms: [u64; N]) -> Self {
        AbstractState {
            terms: pad_with_zeros(terms),
            ..self
        }
    }

    /// Adds up to three growing numbers, such as the length of the log. Only their order matters:
    /// the sweep compares each of them with the same number of another node.
    #[must_use]
    pub fn with_positions<const N: usize>(self, positions: [u64; N]) -> Self {
        AbstractState {
            positions: pad_with_zeros(positions),
            ..self
        }
    }

    pub(crate) fn role_and_term(&self) -> (u64, u64) {
        (self.role, self.terms[0])
    }

    /// Hashes four views of two nodes. Each view contains both roles and the order of the current
    /// terms, and:
    ///
    /// 0. the order of all terms,
    /// 1. the flags of this node,
    /// 2. the flags of the other node, and the order of the positions,
    /// 3. nothing else.
    pub(crate) fn hash_views(&self, other: &AbstractState) -> [u64; Self::VIEWS] {
        let append = |all: u64, order: Ordering| all << 2 | (order as i64 + 1) as u64;
        let terms = self
            .terms
            .iter()
            .flat_map(|own| other.terms.iter().map(|term| own.cmp(term)));
        let positions = self
            .positions
            .iter()
            .zip(&other.positions)
            .map(|(own, position)| own.cmp(position));

        let common = Digest::of((self.role, other.role, self.terms[0].cmp(&other.terms[0])));
        let details = [
            (0, terms.fold(0, append)),
            (self.flags, 0),
            (other.flags, positions.fold(0, append)),
            (0, 0),
        ];

        details.map(|details| Digest::of((common, details)))
    }
}

fn pad_with_zeros<const N: usize>(numbers: [u64; N]) -> [u64; 3] {
    const {
        assert!(
            N <= 3,
            "an abstract state has at most three terms and three positions"
        );
    };
    std::array::from_fn(|i| numbers.get(i).copied().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_order_of_terms_and_positions_matters() {
        let views = |role: &str, terms: [u64; 2], positions: [u64; 2]| {
            let node = |i: usize| {
                AbstractState::new(role)
                    .with_terms([terms[i]])
                    .with_positions([positions[i]])
            };
            node(0).hash_views(&node(1))
        };

        let original = views("leader", [2, 1], [10, 20]);
        let differences = |other: [u64; 4]| {
            (0..4)
                .filter(|i| original[*i] != other[*i])
                .collect::<Vec<_>>()
        };

        assert_eq!(original, views("leader", [9, 4], [11, 12]));
        assert_eq!(
            differences(views("follower", [2, 1], [10, 20])),
            [0, 1, 2, 3]
        );
        assert_eq!(differences(views("leader", [2, 2], [10, 20])), [0, 1, 2, 3]);
        assert_eq!(differences(views("leader", [2, 1], [20, 10])), [2]);
    }
}
