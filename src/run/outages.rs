//! Measures the time during which the operations of a shard fail, time out or stall.

use crate::base::{SimDuration, SimTime};

/// The outages of a run, as its clients saw them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutageAccount {
    /// What the protocol calls a part of its data, such as `shard`. `None` if the data has no parts.
    pub part_name: Option<&'static str>,
    /// `None` if clients requested no reads.
    pub reads: Option<OutageSummary>,
    /// `None` if clients requested no writes.
    pub writes: Option<OutageSummary>,
}

/// The outages of either reads or writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct OutageSummary {
    /// Number of outages, summed over all parts.
    pub count: u64,
    /// `None` if there was no outage.
    pub longest: Option<OutagePeriod>,
    /// True if any outage lasted to the end of the run.
    pub is_ongoing: bool,
    /// Number of keys that clients asked for.
    pub keys: u64,
    /// Number of these keys that belong to a part with an outage.
    pub affected_keys: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OutagePeriod {
    /// `None` for an outage of the whole cluster.
    pub part: Option<u32>,
    pub start: SimTime,
    pub duration: SimDuration,
    /// If true, the outage lasted to the end of the run, so `duration` is a lower bound.
    pub is_ongoing: bool,
}
