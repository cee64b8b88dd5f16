//! The parts of the latency of one operation, and of all operations of a run.

use crate::base::SimDuration;
use crate::history::HistoryOperation;

/// What an operation waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum LatencyPart {
    Network,
    Disk,
    Queue,
    Timer,
}

impl LatencyPart {
    pub(crate) const ALL: [LatencyPart; 4] = [Self::Network, Self::Disk, Self::Queue, Self::Timer];

    /// The name in CSV and JSON.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Network => "network",
            Self::Disk => "disk",
            Self::Queue => "queue",
            Self::Timer => "timer",
        }
    }

    /// The name in tables and charts.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Network => "network",
            Self::Disk => "disk sync",
            Self::Queue => "queue or batch",
            Self::Timer => "timer or retry",
        }
    }
}

/// The time along a path of causes.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) struct LatencyParts {
    times: [SimDuration; LatencyPart::ALL.len()],
    /// The number of messages on the path, including requests and responses.
    pub(crate) message_delays: u32,
}

impl LatencyParts {
    pub(crate) fn time(&self, part: LatencyPart) -> SimDuration {
        self.times[part as usize]
    }

    pub(crate) fn total(&self) -> SimDuration {
        let times = self.times.iter();
        times.fold(SimDuration::ZERO, |sum, time| sum + *time)
    }

    pub(super) fn add(&mut self, part: LatencyPart, time: SimDuration) {
        self.times[part as usize] = self.time(part) + time;
    }

    /// Adds the section of another path that lies between its points `from` and `to`.
    pub(super) fn add_section(&mut self, from: &LatencyParts, to: &LatencyParts) {
        for part in LatencyPart::ALL {
            self.add(part, to.time(part) - from.time(part));
        }

        self.message_delays += to.message_delays - from.message_delays;
    }
}

/// The parts of all operations of a run, in the order of their invocations.
#[derive(Clone, Default, Debug)]
pub(crate) struct RunLatencyParts(pub(super) Vec<MeasuredOperation>);

#[derive(Clone, Copy, Debug)]
pub(super) struct MeasuredOperation {
    /// The index of the invocation in the history.
    pub(super) invoked: usize,
    pub(super) parts: LatencyParts,
    /// If the run ended first, what the operation has waited for since the end of `parts`.
    pub(super) last_wait: Option<LatencyPart>,
}

impl RunLatencyParts {
    /// Returns parts that add up to `latency`. For an operation without a completion, the caller
    /// chooses `latency`. Returns `None` if the client has recorded other times than the true ones.
    pub(crate) fn split(
        &self,
        operation: &HistoryOperation,
        latency: SimDuration,
    ) -> Option<LatencyParts> {
        let found = self
            .0
            .binary_search_by_key(&operation.invoked, |measured| measured.invoked);
        let measured = self.0[found.ok()?];
        let mut parts = measured.parts;

        if let Some(wait) = measured.last_wait {
            // The caller's period of measurement can end before the run.
            if parts.total() > latency {
                parts = LatencyParts::default();
            }
            parts.add(wait, latency - parts.total());
        }

        (parts.total() == latency).then_some(parts)
    }
}
