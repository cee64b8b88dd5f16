//! The check `cost-after-heal`: the messages and bytes for each operation return to their level.

use super::calm_phase::{CalmPhase, Window};
use super::twin::Twin;
use super::{Health, MAX_RATIO};
use crate::monitor::{COST, Cause};

/// An operation may cost three round trips to each node without raising a suspicion.
const USUAL_COST_PER_NODE: Cost = Cost {
    messages: 6,
    bytes: 6 * 64,
};

/// A flood has this many events, at this multiple of the usual cost.
const EVENTS_OF_FLOOD: u64 = 300_000;
const RATIO_OF_FLOOD: u64 = 100;

/// The cost of one operation, including its share of the heartbeats.
#[derive(Clone, Copy)]
struct Cost {
    messages: u64,
    bytes: u64,
}

impl Cost {
    fn of(Window { start, end }: &Window) -> Self {
        let operations = (end.answered - start.answered).max(1);

        Cost {
            messages: (end.messages - start.messages).div_ceil(operations),
            bytes: (end.bytes - start.bytes).div_ceil(operations),
        }
    }

    fn is_within(self, factor: u64, usual: Cost) -> bool {
        self.messages <= factor * usual.messages && self.bytes <= factor * usual.bytes
    }
}

/// Returns `None` if the verdict needs another window.
pub(super) fn judge(
    phase: &CalmPhase<'_>,
    window: &Window,
    twin: &mut Twin<'_>,
    is_overdue: bool,
) -> Option<Health> {
    if phase.answered == 0 {
        return Some(Health::NotJudged("no operation has ended".to_owned()));
    }

    let cost = Cost::of(window);
    if cost.is_within(u64::from(phase.scenario.nodes), USUAL_COST_PER_NODE) {
        return Some(Health::Healthy);
    }

    // A flood would reach the limit of events before the timeout.
    let is_flood = phase.count_events() >= EVENTS_OF_FLOOD
        && phase.elapsed() >= phase.window * 3
        && twin.measure(phase.window).is_ok_and(|baseline| {
            cost.messages > RATIO_OF_FLOOD * Cost::of(&baseline.last).messages
        });
    let is_overdue = is_overdue || is_flood;

    // Messages can grow with the data, so only a twin of the same age proves a violation.
    let length = if is_overdue {
        phase.age()
    } else {
        phase.window
    };
    let usual = match twin.measure(length) {
        Ok(baseline) => Cost::of(&baseline.last),
        Err(why) => return Some(Health::NotJudged(why)),
    };

    if cost.is_within(MAX_RATIO, usual) {
        return Some(Health::Healthy);
    }

    is_overdue.then(|| {
        let kind = if cost.messages > MAX_RATIO * usual.messages { "too-many-messages" } else { "too-many-bytes" };
        let symptom = format!(
            "an operation costs {} messages and {} bytes, but {} and {} in a run that never had faults",
            cost.messages, cost.bytes, usual.messages, usual.bytes
        );
        Health::Sick(phase.describe(&symptom), Box::new(Cause::new(COST.name, kind)))
    })
}
