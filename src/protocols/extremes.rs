//! Values for the seeds of `[swarm] extremes`, with which short runs reach rarely used code.
//!
//! A variation with these values must follow the other variations of its protocol, because the
//! position of a variation selects its random stream.

use crate::base::keys::VariedValue::{self, Count, Extreme};
use crate::base::keys::{SLOW_ROUND_TRIPS, SLOW_TRANSFERS, Variation};

pub(super) const ONE_TO_THREE: &[VariedValue] =
    &[Extreme(&Count(1)), Extreme(&Count(2)), Extreme(&Count(3))];

pub(super) const NONE_OR_ONE: &[VariedValue] = &[Extreme(&Count(0)), Extreme(&Count(1))];

/// A few timeouts of clients then evict a session that is still in use.
pub(super) const EXTREME_SESSIONS: &[VariedValue] = &[Extreme(&Count(8))];

/// Without a tail of the log, a replica catches up only if a transfer fits between two snapshots.
pub(super) const SMALL_CHUNKS: Variation = Variation {
    unless: &[SLOW_TRANSFERS],
    ..Variation::new("snapshot_chunk", &[Count(100), Count(2_000)])
};

/// Even the snapshot of a single key has several chunks.
pub(super) const TINY_CHUNKS: Variation = Variation {
    unless: &[SLOW_TRANSFERS],
    ..Variation::since_version_2("snapshot_chunk", &[Extreme(&Count(64))])
};

/// `key` limits the number of entries in transit.
pub(super) const fn vary_window(key: &'static str) -> Variation {
    Variation {
        unless: &[SLOW_ROUND_TRIPS],
        ..Variation::new(key, ONE_TO_THREE)
    }
}
