//! Ranks servers for a key, by rendezvous hashing. Of two equal ranks, the earlier server wins.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::Server;
use crate::base::mix_bits;

/// The server with the lowest rank wins. The rank `-ln(u) / weight` has an exponential
/// distribution, so a server wins with the probability `weight / total weight` (Schindelhauer and
/// Schomaker, 2005).
#[inline]
pub(super) fn rank_server(key_hash: u64, server: &Server, has_equal_weights: bool) -> u64 {
    let score = score_server(key_hash, server);
    if has_equal_weights {
        // The logarithm is slow, and does not change the order.
        return !score;
    }

    // Non-negative floats have the same order as their bits.
    (libm::log(to_uniform(score)).abs() / f64::from(server.weight)).to_bits()
}

/// Returns the position of the winner among servers of equal weight.
pub(super) fn find_highest_score(key_hash: u64, servers: &[Server]) -> usize {
    let ranks = servers.iter().map(|one| rank_server(key_hash, one, true));
    let lowest = ranks.enumerate().min_by_key(|(_, rank)| *rank);

    lowest.map_or(0, |(at, _)| at)
}

/// Returns the position of the winner. Most servers lose without a logarithm, since
/// `-ln(u) >= 1 - u`.
pub(super) fn find_lowest_weighted_rank(key_hash: u64, servers: &[Server]) -> usize {
    /// The margin is far above all rounding errors.
    const MARGIN: f64 = 1.001;

    let mut winner = 0;
    let mut lowest = f64::INFINITY;
    for (at, server) in servers.iter().enumerate() {
        let uniform = to_uniform(score_server(key_hash, server));
        if 1.0 - uniform > lowest * f64::from(server.weight) * MARGIN {
            continue;
        }

        let rank = f64::from_bits(rank_server(key_hash, server, false));
        if rank < lowest {
            winner = at;
            lowest = rank;
        }
    }

    winner
}

/// Lists the positions of all servers, from the lowest rank.
pub(super) fn order_by_rank(
    key_hash: u64,
    servers: &[Server],
    has_equal_weights: bool,
) -> impl Iterator<Item = usize> + use<> {
    let rank = |(at, server)| Reverse((rank_server(key_hash, server, has_equal_weights), at));
    let mut heap: BinaryHeap<_> = servers.iter().enumerate().map(rank).collect();

    std::iter::from_fn(move || heap.pop().map(|Reverse((_, at))| at))
}

/// Returns 53 random bits.
#[inline]
fn score_server(key_hash: u64, server: &Server) -> u64 {
    mix_bits(key_hash ^ u64::from(server.id).wrapping_mul(0x9e37_79b9_7f4a_7c15)) >> 11
}

/// The result is above 0, and at most 1.
#[inline]
fn to_uniform(score: u64) -> f64 {
    (score + 1) as f64 / (1u64 << 53) as f64
}
