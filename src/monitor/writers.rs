//! Counts the commits of a primary that has been replaced: a split brain.
//!
//! An entry is *stale* if its primary appended it after a primary of a later epoch had committed.
//! A run has *two writers* if a primary commits a stale entry.
//!
//! An entry that the primary appended earlier does not count. A paused primary can find the
//! acknowledgements of such an entry when it resumes, and its successor then has the entry too.

use super::{LogEvent, Role};
use crate::base::NodeId;

/// The name of the counter that is 1 in a run with two writers, and else 0.
pub(crate) const TWO_WRITERS: &str = "two_writers";

#[derive(Clone, Debug)]
pub(super) struct ConcurrentWriters {
    /// The latest epoch in which a primary has committed.
    latest_epoch: u64,
    /// For each replica, its state while it is a primary.
    primaries: Vec<Option<Primary>>,
    stale_commits: u64,
}

#[derive(Clone, Copy, Debug)]
struct Primary {
    epoch: u64,
    /// The first stale entry that is not committed. All later entries are stale too.
    first_stale: Option<u64>,
}

impl ConcurrentWriters {
    pub(super) fn new(replicas: u32) -> Self {
        ConcurrentWriters {
            latest_epoch: 0,
            primaries: vec![None; replicas as usize],
            stale_commits: 0,
        }
    }

    pub(super) fn on_log_event(&mut self, node: NodeId, event: &LogEvent) {
        let own = &mut self.primaries[node.index()];
        match (*event, own.as_mut()) {
            (LogEvent::Role { role, term }, _) => {
                *own = (role == Role::Leader).then_some(Primary {
                    epoch: term,
                    first_stale: None,
                });
            }
            (LogEvent::Recovered, _) => *own = None,
            (LogEvent::Appended { index, .. }, Some(primary))
                if primary.epoch < self.latest_epoch =>
            {
                primary.first_stale.get_or_insert(index);
            }
            (LogEvent::Committed { index, .. }, Some(primary)) => {
                self.latest_epoch = self.latest_epoch.max(primary.epoch);

                if let Some(first) = primary.first_stale.filter(|first| *first <= index) {
                    self.stale_commits += index + 1 - first;
                    primary.first_stale = Some(index + 1);
                }
            }
            _ => {}
        }
    }

    pub(super) fn list_counters(&self) -> Vec<(&'static str, u64)> {
        vec![
            (TWO_WRITERS, u64::from(self.stale_commits > 0)),
            ("stale_commits", self.stale_commits),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node 0 is the primary of epoch 1, and node 1 that of epoch 2.
    fn count_stale_commits(events: &[(u32, LogEvent)]) -> u64 {
        let mut writers = ConcurrentWriters::new(2);
        for (node, term) in [(0, 1), (1, 2)] {
            let role = Role::Leader;
            writers.on_log_event(NodeId(node), &LogEvent::Role { role, term });
        }

        for (node, event) in events {
            writers.on_log_event(NodeId(*node), event);
        }
        writers.stale_commits
    }

    fn append(node: u32, index: u64) -> (u32, LogEvent) {
        let appended = LogEvent::Appended {
            index,
            term: u64::from(node) + 1,
            digest: 0,
        };
        (node, appended)
    }

    fn commit(node: u32, index: u64) -> (u32, LogEvent) {
        let term = u64::from(node) + 1;
        (node, LogEvent::Committed { index, term })
    }

    #[test]
    fn only_entries_appended_after_the_takeover_are_stale() {
        let mut events = vec![append(0, 1), append(1, 2), commit(1, 2), commit(0, 1)];
        events.extend([append(0, 2), append(0, 3), append(0, 4)]);
        assert_eq!(count_stale_commits(&events), 0);

        events.extend([commit(0, 2), commit(0, 3)]);
        assert_eq!(count_stale_commits(&events), 2);
    }
}
