//! Measures how long running workers go without the lock.

use std::collections::BTreeMap;

use super::WorkerEvent;
use crate::base::{NodeId, SimDuration, SimTime};

#[derive(Clone, Debug, Default)]
pub(crate) struct LockWaits {
    /// For each running worker, the start of its wait, or `None` while it holds the lock. The first
    /// wait of an incarnation starts with the first response of a server.
    since: BTreeMap<NodeId, Option<SimTime>>,
    longest_ended: SimDuration,
    run_end: SimTime,
}

impl LockWaits {
    pub(crate) fn observe(&mut self, at: SimTime, node: NodeId, event: &WorkerEvent) {
        match event {
            WorkerEvent::Received { .. } => {
                self.since.entry(node).or_insert(Some(at));
            }
            WorkerEvent::Holds(_) => {
                self.end_wait(at, node);
                self.since.insert(node, None);
            }
            WorkerEvent::Stopped => {
                self.since.entry(node).or_default().get_or_insert(at);
            }
            _ => {}
        }
    }

    pub(crate) fn end_wait(&mut self, at: SimTime, node: NodeId) {
        if let Some(Some(since)) = self.since.remove(&node) {
            self.longest_ended = self.longest_ended.max(at.since(since));
        }
    }

    pub(crate) fn on_end(&mut self, at: SimTime) {
        self.run_end = at;
    }

    /// A wait that has not ended counts until the end of the run.
    pub(crate) fn longest(&self) -> SimDuration {
        self.list_open_waits()
            .fold(self.longest_ended, SimDuration::max)
    }

    /// Some workers always wait for their turn, so only a quarter of the run is worth a sentence.
    pub(crate) fn describe_open_wait(&self) -> Option<String> {
        let wait = self.list_open_waits().max()?;
        let is_long = wait * 4 > self.run_end.since(SimTime::ZERO);
        is_long.then(|| format!("a worker still waited for the lock after {wait}"))
    }

    fn list_open_waits(&self) -> impl Iterator<Item = SimDuration> {
        self.since
            .values()
            .flatten()
            .map(|since| self.run_end.since(*since))
    }
}
