//! Pools the parts of the latencies of many operations and runs.

use std::collections::BTreeMap;
use std::iter::Sum;

use super::{LatencyPart, LatencyParts};

/// The latencies of one bucket differ by less than 2⁻⁷, which is 0.8 %.
const BITS_OF_PRECISION: u32 = 7;

/// A histogram of latencies, with the sums of their parts. Its size does not depend on the number
/// of operations, and its sums do not depend on their order.
#[derive(Clone, Default, Debug)]
pub(crate) struct LatencyPool {
    /// The key is the smallest latency of the bucket, in nanoseconds.
    buckets: BTreeMap<u64, Bucket>,
}

#[derive(Clone, Copy, Default, Debug)]
struct Bucket {
    operations: u64,
    times_ns: [u128; LatencyPart::ALL.len()],
    message_delays: u64,
}

/// The mean parts of a set of operations.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct MeanLatencyParts {
    pub(crate) operations: u64,
    pub(crate) message_delays: f64,
    times_ms: [f64; LatencyPart::ALL.len()],
}

impl MeanLatencyParts {
    pub(crate) fn part_ms(&self, part: LatencyPart) -> f64 {
        self.times_ms[part as usize]
    }

    pub(crate) fn total_ms(&self) -> f64 {
        self.times_ms.iter().sum()
    }
}

impl LatencyPool {
    pub(crate) fn add(&mut self, parts: LatencyParts) {
        let latency_ns = parts.total().as_ns();
        let dropped_bits = latency_ns.max(1).ilog2().saturating_sub(BITS_OF_PRECISION);
        let key = latency_ns >> dropped_bits << dropped_bits;

        let one = Bucket {
            operations: 1,
            times_ns: LatencyPart::ALL.map(|part| parts.time(part).as_ns().into()),
            message_delays: parts.message_delays.into(),
        };
        self.add_bucket(key, &one);
    }

    pub(crate) fn calculate_mean(&self) -> Option<MeanLatencyParts> {
        self.calculate_mean_of_last(self.count_operations())
    }

    /// The slowest 1 % are at least one operation.
    pub(crate) fn calculate_mean_of_slowest(&self) -> Option<MeanLatencyParts> {
        self.calculate_mean_of_last(self.count_operations().div_ceil(100))
    }

    fn add_bucket(&mut self, key: u64, other: &Bucket) {
        let bucket = self.buckets.entry(key).or_default();
        bucket.operations += other.operations;
        bucket.message_delays += other.message_delays;

        for (sum, time) in bucket.times_ns.iter_mut().zip(other.times_ns) {
            *sum += time;
        }
    }

    fn count_operations(&self) -> u64 {
        self.buckets.values().map(|bucket| bucket.operations).sum()
    }

    fn calculate_mean_of_last(&self, operations: u64) -> Option<MeanLatencyParts> {
        if operations == 0 {
            return None;
        }

        let mut mean = MeanLatencyParts {
            operations,
            message_delays: 0.0,
            times_ms: Default::default(),
        };
        let mut missing = operations;

        for bucket in self.buckets.values().rev() {
            // Of the bucket at the boundary, only a share of the operations counts.
            let taken = missing.min(bucket.operations);
            let weight = taken as f64 / bucket.operations as f64 / operations as f64;
            missing -= taken;

            mean.message_delays += weight * bucket.message_delays as f64;
            for (mean_ms, sum_ns) in mean.times_ms.iter_mut().zip(bucket.times_ns) {
                *mean_ms += weight * sum_ns as f64 / 1e6;
            }
        }

        Some(mean)
    }
}

impl<'a> Sum<&'a LatencyPool> for LatencyPool {
    fn sum<I: Iterator<Item = &'a LatencyPool>>(pools: I) -> Self {
        let mut all = LatencyPool::default();
        for (key, bucket) in pools.flat_map(|pool| &pool.buckets) {
            all.add_bucket(*key, bucket);
        }

        all
    }
}
