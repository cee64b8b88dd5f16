//! Each source of randomness, such as a disk or a client, has a separate stream of random numbers.
//! An additional draw from one stream does not change the numbers of other streams.
//!
//! 1. SplitMix64 expands the seed to a ChaCha8 key.
//! 2. ChaCha8 generates a 64-bit key for each stream.
//! 3. SplitMix64 generates the random numbers, because its state needs only 16 bytes instead
//!    of 300.

use std::fmt;
use std::num::NonZeroU64;
use std::str::FromStr;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::fate::{GOLDEN, mix_bits};
use super::{ClientId, Draw, NodeId};

/// The purpose of a [`RandomStream`]. Streams with different purposes are independent.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum RandomStreamId {
    /// Random properties of messages, such as loss and latency.
    Network,
    /// Random values of the protocol on a node, such as election timeouts.
    Node(NodeId),
    /// Sync latencies of a disk, and the writes that a crash loses.
    Disk(NodeId),
    /// Random choices of a client, such as the node that receives the next request.
    Client(ClientId),
    /// Kinds and keys of a client's operations.
    Workload(ClientId),
    /// Decides if a sync of a disk fails.
    SyncFailures(NodeId),
    /// Number of writes that survive a failed sync.
    SyncRemains(NodeId),
    /// Decides if a disk corrupts a record while the node is down.
    Rot(NodeId),
    /// Selects the record that a disk corrupts.
    RottenRecord(NodeId),
    /// Times and targets of a fault. The number is the index of the fault in the fault schedule.
    Nemesis(u32),
    /// Random errors of a node's clock, such as drift.
    Clock(NodeId),
    /// Selects the nodes that recover when all faults end.
    Healing,
    /// Random decisions of swarm testing about one kind of fault or one group of settings.
    Swarm(u32),
    /// Decides when a link loses messages in bursts.
    Weather,
}

impl RandomStreamId {
    /// If the ID of a random stream changes, the digests of runs change.
    #[doc(hidden)]
    #[inline(always)]
    pub const fn random_stream_id(self) -> u64 {
        let (purpose, index) = match self {
            RandomStreamId::Network => (1, 0),
            RandomStreamId::Node(node) => (2, node.0),
            RandomStreamId::Disk(node) => (3, node.0),
            RandomStreamId::Client(client) => (4, client.0),
            RandomStreamId::Workload(client) => (5, client.0),
            RandomStreamId::Nemesis(entry) => (6, entry),
            RandomStreamId::Clock(node) => (7, node.0),
            RandomStreamId::Weather => (8, 0),
            RandomStreamId::SyncFailures(node) => (9, node.0),
            RandomStreamId::Healing => (10, 0),
            RandomStreamId::Swarm(kind) => (11, kind),
            RandomStreamId::SyncRemains(node) => (12, node.0),
            RandomStreamId::Rot(node) => (13, node.0),
            RandomStreamId::RottenRecord(node) => (14, node.0),
        };

        purpose << 32 | index as u64
    }
}

/// The random numbers of one purpose in one run. Use them through [`Draw`].
#[derive(Clone, Debug)]
pub struct RandomStream {
    key: NonZeroU64,
    draw_count: u64,
}

impl RandomStream {
    /// Creates the stream `name` of a seed. Equal arguments give equal numbers.
    pub fn new(seed: Seed, name: RandomStreamId) -> Self {
        let mut key = [0u8; 32];
        let mut state = seed.0;
        for word in key.as_chunks_mut::<8>().0 {
            state = state.wrapping_add(GOLDEN);
            *word = mix_bits(state).to_le_bytes();
        }

        let mut rng = ChaCha8Rng::from_seed(key);
        rng.set_stream(name.random_stream_id());
        RandomStream {
            key: NonZeroU64::new(rng.next_u64()).unwrap_or(NonZeroU64::MIN),
            draw_count: 0,
        }
    }

    #[doc(hidden)]
    pub fn count_drawn_numbers(&self) -> u64 {
        self.draw_count
    }

    /// Two streams with the same state continue with the same numbers.
    pub(crate) fn state(&self) -> u64 {
        let offset = self.draw_count.wrapping_mul(GOLDEN);
        self.key.get().wrapping_add(offset)
    }

    pub(crate) fn set_state(&mut self, state: u64) {
        let key = state.wrapping_sub(self.draw_count.wrapping_mul(GOLDEN));
        self.key = NonZeroU64::new(key).unwrap_or(NonZeroU64::MIN);
    }
}

impl Draw for RandomStream {
    #[inline]
    fn next_u64(&mut self) -> u64 {
        // The counter never wraps, because no run draws 2^64 random numbers.
        self.draw_count = self.draw_count.wrapping_add(1);
        mix_bits(
            self.key
                .get()
                .wrapping_add(self.draw_count.wrapping_mul(GOLDEN)),
        )
    }
}

/// Determines all random choices of a run. The same scenario and seed give the same run.
///
/// A seed parses from decimal or hexadecimal text, such as `42` or `0x2a`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub struct Seed(pub u64);

impl FromStr for Seed {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let hex = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X"));
        let (digits, radix) = hex.map_or((text, 10), |hex| (hex, 16));

        // `from_str_radix` accepts a sign, but a seed has no sign.
        let seed = u64::from_str_radix(digits, radix)
            .ok()
            .filter(|_| !digits.starts_with('+'));
        seed.map(Seed).ok_or_else(|| {
            let range = format!("expected a whole number from 0 to {}", u64::MAX);
            format!("`{text}` is not a seed: {range}, in decimal (42) or hexadecimal (0x2a)")
        })
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

#[cfg(test)]
mod seed_tests {
    use super::*;

    #[test]
    fn seeds_can_be_decimal_or_hexadecimal() {
        assert_eq!("42".parse(), Ok(Seed(42)));
        assert_eq!("0x2a".parse(), Ok(Seed(42)));
        assert_eq!(Seed(42).to_string(), "0x2a");
        assert_eq!(Seed(u64::MAX).to_string().parse(), Ok(Seed(u64::MAX)));
    }

    #[test]
    fn invalid_seeds_are_rejected() {
        for text in [
            "",
            "0x",
            "-1",
            "+1",
            "0x+1",
            "1.5",
            "18446744073709551616",
            "seed",
        ] {
            assert!(text.parse::<Seed>().is_err(), "{text}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Probability;
    use super::*;

    #[test]
    fn random_streams_are_stable_and_distinct() {
        let first = |name| RandomStream::new(Seed(42), name).next_u64();
        // If the first random number of a stream changes, so do the digests of all runs.
        assert_eq!(first(RandomStreamId::Network), GOLDEN_NETWORK);
        assert_ne!(
            first(RandomStreamId::Node(NodeId(0))),
            first(RandomStreamId::Node(NodeId(1)))
        );
        assert_ne!(
            first(RandomStreamId::Node(NodeId(0))),
            first(RandomStreamId::Disk(NodeId(0)))
        );
    }

    #[test]
    fn random_streams_of_different_nodes_are_independent() {
        let tenth = Probability::new(0.1).unwrap();
        let hits = |node| {
            let mut stream = RandomStream::new(Seed(1), RandomStreamId::Node(NodeId(node)));
            (0..100).map(move |_| stream.chance(tenth))
        };
        let mut hit_count = 0u64;
        let mut common_hit_count = 0u64;

        for node in 0..2_000 {
            hit_count += hits(node).filter(|hit| *hit).count() as u64;
            common_hit_count += hits(node)
                .zip(hits(node + 1))
                .filter(|(a, b)| *a && *b)
                .count() as u64;
        }

        let within = |count: u64, p: f64| {
            let sigma = (200_000.0 * p * (1.0 - p)).sqrt();
            (count as f64 - 200_000.0 * p).abs() < 4.0 * sigma
        };
        assert!(within(hit_count, 0.1), "{hit_count}");
        assert!(within(common_hit_count, 0.01), "{common_hit_count}");
    }

    const GOLDEN_NETWORK: u64 = 1_719_195_881_182_153_252;
}
