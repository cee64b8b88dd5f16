//! Decides when the critical moments of a protocol cause faults.

use super::environment::Environment;
use super::event::{CriticalMomentNodes, FaultEvent};
use crate::base::keys::Moment;
use crate::base::{Draw, NodeId, RandomStreamId, SimDuration, SimTime};
use crate::faults::FaultTrigger;
use crate::process::RandomDraws;

#[derive(Clone, Debug)]
pub(super) struct CriticalMomentFault {
    pub(super) trigger: FaultTrigger,
    count: u64,
    /// The nodes that reached the critical moment during the last [`MIN_MOMENT_INTERVAL`].
    recent: Vec<(NodeId, SimTime)>,
}

/// A fault at a critical moment can trigger itself. For example, a campaign at each vote causes
/// more votes. Without a minimum interval between critical moments, the number of messages would
/// grow exponentially.
const MIN_MOMENT_INTERVAL: SimDuration = SimDuration::from_ms(1);

impl CriticalMomentFault {
    pub(super) fn new(trigger: FaultTrigger) -> Self {
        CriticalMomentFault {
            trigger,
            count: 0,
            recent: Vec::new(),
        }
    }

    /// Returns the name of the moment if it has not occurred often enough for the fault.
    fn find_unreached_moment(&self) -> Option<&str> {
        let condition = &self.trigger.condition;
        (self.count < condition.nth.unwrap_or(1)).then_some(&condition.moment)
    }

    /// `node` has reached the moment. Returns the time of the fault, if this occurrence causes it.
    fn choose_time(
        &mut self,
        now: SimTime,
        node: NodeId,
        decisions: &mut RandomDraws,
    ) -> Option<SimTime> {
        if now < self.trigger.condition.since {
            return None;
        }

        let is_repetition = self.is_repetition(now, node);
        let FaultTrigger { fault, condition } = &self.trigger;
        let mut draws = decisions.random_stream(RandomStreamId::Nemesis(*fault));
        let applies = !is_repetition && condition.nth.is_none_or(|nth| nth == self.count);

        (applies && draws.chance(condition.chance))
            .then(|| now + condition.after.sample(&mut draws))
    }

    /// Counts the critical moment, unless the node has already reached it during
    /// [`MIN_MOMENT_INTERVAL`].
    fn is_repetition(&mut self, now: SimTime, node: NodeId) -> bool {
        self.recent
            .retain(|(_, at)| now.since(*at) < MIN_MOMENT_INTERVAL);
        let is_repetition = self.recent.iter().any(|(other, _)| *other == node);
        if !is_repetition {
            self.count += 1;
            self.recent.push((node, now));
        }
        is_repetition
    }
}

impl Environment {
    /// The moment of `moment_faults[index]` has occurred. Returns the event to schedule, if any.
    pub(super) fn trigger_fault(
        &mut self,
        index: usize,
        nodes: CriticalMomentNodes,
    ) -> Option<(SimTime, FaultEvent)> {
        let state = &mut self.moment_faults[index];
        let at = state.choose_time(self.now, nodes.node, &mut self.decisions)?;

        let fault = state.trigger.fault;
        Some((at, FaultEvent::AtMoment { fault, nodes }))
    }

    /// Finds the fault after the fault `previous`, if it waits for the moment `previous-fault`.
    pub(super) fn find_following_fault(&self, previous: u32) -> Option<usize> {
        self.moment_faults.iter().position(|state| {
            state.trigger.fault == previous + 1
                && state.trigger.condition.moment == Moment::PREVIOUS_FAULT.name
        })
    }

    pub(super) fn has_fault_at_moment(&self, moment: &str) -> bool {
        let awaits = |state: &CriticalMomentFault| state.trigger.condition.moment == moment;
        self.awaited_moments & select_moment_bit(moment) != 0
            && self.moment_faults.iter().any(awaits)
    }

    pub(super) fn list_unreached_moments(&self) -> Vec<String> {
        let faults = self.moment_faults.iter();
        let unreached = faults.filter_map(CriticalMomentFault::find_unreached_moment);

        let mut moments: Vec<String> = unreached.map(str::to_owned).collect();
        moments.sort_unstable();
        moments.dedup();
        moments
    }
}

/// Hashes the name of a moment to one bit of a word.
#[inline(always)]
pub(super) fn select_moment_bit(name: &str) -> u64 {
    let first = name.bytes().next().unwrap_or(0);
    1 << ((name.len() as u8).wrapping_mul(5).wrapping_add(first) % 64)
}
