//! Measures the lost writes and the outages of one shard. The history of the clients hides both: a later write
//! covers a lost one, and a response of another shard ends an outage.

use std::collections::{BTreeMap, BTreeSet};

use super::storage::Revision;
use crate::base::{SimDuration, SimTime};

/// Finds the acknowledged writes from which the latest state of a shard does not descend.
///
/// A replica stores the writes of an epoch in the order of their ticks. So the highest revision on a new leader
/// determines which earlier writes survive.
#[derive(Clone, Default)]
pub(super) struct Lineage {
    acknowledged: BTreeSet<Revision>,
    /// For each epoch, the highest revision that its leader had at the takeover.
    inherited: BTreeMap<u64, Revision>,
}

impl Lineage {
    pub(super) fn on_acknowledged(&mut self, revision: Revision) {
        self.acknowledged.insert(revision);
    }

    pub(super) fn on_takeover(&mut self, epoch: u64, inherited: Revision) {
        self.inherited.insert(epoch, inherited);
    }

    /// `has_copy` is false if no disk contains a document of the shard.
    pub(super) fn count_lost_writes(&self, has_copy: bool) -> u64 {
        let mut lost = self.acknowledged.len();
        let mut last = self.inherited.keys().next_back().filter(|_| has_copy).map(|epoch| (*epoch, u64::MAX));
        while let Some((epoch, tick)) = last {
            lost -= self.acknowledged.range((epoch, 0)..=(epoch, tick)).count();
            last = self.inherited.get(&epoch).copied().filter(|(earlier, _)| *earlier < epoch);
        }
        lost as u64
    }
}

/// Shorter waits count only towards the longest outage.
const MIN_OUTAGE: SimDuration = SimDuration::from_secs(2);

/// An outage begins when a coordinator receives a write of the shard, and ends when any write of the shard succeeds.
#[derive(Clone, Copy, Default)]
pub(super) struct Outages {
    /// The times of the first and the latest write without a response.
    open: Option<(SimTime, SimTime)>,
    pub(super) count: u64,
    pub(super) longest: SimDuration,
}

impl Outages {
    pub(super) fn on_write_started(&mut self, at: SimTime) {
        self.open = Some((self.open.map_or(at, |(since, _)| since), at));
    }

    pub(super) fn on_write_finished(&mut self, at: SimTime) {
        let Some((since, _)) = self.open.take() else { return };
        self.count += u64::from(at.since(since) >= MIN_OUTAGE);
        self.longest = self.longest.max(at.since(since));
    }

    /// At the end of a run, an open outage lasts until its latest write.
    pub(super) fn close(mut self) -> Self {
        if let Some((_, latest)) = self.open {
            self.on_write_finished(latest);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_outside_the_latest_lineage_are_lost() {
        let mut lineage = Lineage::default();
        lineage.on_takeover(1, (0, 0));
        (1..=5).for_each(|tick| lineage.on_acknowledged((1, tick)));
        assert_eq!([true, false].map(|has_copy| lineage.count_lost_writes(has_copy)), [0, 5]);
        lineage.on_takeover(2, (1, 3));
        lineage.on_acknowledged((2, 1));
        lineage.on_acknowledged((1, 6));
        assert_eq!(lineage.count_lost_writes(true), 3, "the tail, and a late write of the deposed leader");
        lineage.on_takeover(3, (1, 6));
        assert_eq!(lineage.count_lost_writes(true), 1, "the first leader has returned with its tail");
    }
}
