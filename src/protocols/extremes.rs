//! Values for the seeds of `[swarm] extremes`, with which short runs reach rarely used code.
//!
//! A variation with these values must follow the other variations of its protocol, because the
//! position of a variation selects its random stream.

use crate::base::keys::VariedValue::{self, Count, Extreme};
use crate::base::keys::{SLOW_ROUND_TRIPS, Variation};

pub(super) const ONE_TO_THREE: &[VariedValue] =
    &[Extreme(&Count(1)), Extreme(&Count(2)), Extreme(&Count(3))];

pub(super) const NONE_OR_ONE: &[VariedValue] = &[Extreme(&Count(0)), Extreme(&Count(1))];

/// `key` limits the number of entries in transit.
pub(super) const fn vary_window(key: &'static str) -> Variation {
    Variation {
        unless: &[SLOW_ROUND_TRIPS],
        ..Variation::new(key, ONE_TO_THREE)
    }
}
