//! Measures the first election of a run, and counts protocol events.

use super::log::RemovedEntry;
use super::{LogEvent, Role};
use crate::base::{NodeId, SimDuration, SimTime};

/// The duration and the result of one election.
///
/// The measurement starts at the first leader crash, or at the start of the run if no leader
/// crashes.
///
/// ```text
/// 5 s  the leader crashes                    since = 5 s
/// 6 s  n1 and n2 are candidates in term 4
/// 7 s  n2 is a candidate in term 5           split = true
/// 8 s  n2 becomes the leader                 elected = 3 s
/// 9 s  all running nodes follow n2           followed = 4 s
/// ```
///
/// Elections after a partition are not measured, because nodes lose the leader at different times.
///
/// If a run derives the election from [`Process::leads`](crate::process::Process::leads), it knows
/// neither `followed` nor `split`.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Election {
    /// True if the measurement has started at the crash of a leader.
    pub after_crash: bool,
    /// The start of the measurement.
    pub since: SimTime,
    /// The first node that has won an election after `since`, if any.
    pub leader: Option<NodeId>,
    /// Time from `since` until `leader` has won.
    pub elected: Option<SimDuration>,
    /// Time from `since` until all running nodes have followed one running leader.
    pub followed: Option<SimDuration>,
    /// An election is split if the first term with a candidate ends without a leader.
    pub split: Option<bool>,
}

#[derive(Clone, Default, Debug)]
pub(super) struct ElectionTracker {
    pub(super) election: Election,
    /// The first term with a candidate since the start of the measurement.
    first_term: Option<u64>,
    /// The leader of the highest term so far, and this term. A crash does not clear it.
    leader: Option<(NodeId, u64)>,
    is_running: Vec<bool>,
    /// `leaders` has the leader that each node follows, and the term of this leader.
    leaders: Vec<Option<(NodeId, u64)>>,
}

impl ElectionTracker {
    pub(super) fn new(nodes: u32) -> Self {
        let is_running = vec![true; nodes as usize];
        let leaders = vec![None; nodes as usize];
        ElectionTracker {
            is_running,
            leaders,
            ..ElectionTracker::default()
        }
    }

    #[inline(always)]
    pub(super) fn observe(&mut self, at: SimTime, node: NodeId, event: &LogEvent) {
        match *event {
            LogEvent::Recovered => self.is_running[node.index()] = true,
            LogEvent::Role {
                role: Role::Stopped,
                ..
            } => self.on_node_stopped(at, node),
            LogEvent::Role { term, .. }
                if self.leader.is_some_and(|(_, latest)| term <= latest) => {}
            LogEvent::Role {
                role: Role::Candidate,
                term,
            } => {
                let first_term = *self.first_term.get_or_insert(term);
                if term > first_term && self.election.elected.is_none() {
                    self.election.split = Some(true);
                }
            }
            LogEvent::Role {
                role: Role::Leader,
                term,
            } => {
                self.leader = Some((node, term));
                if self.election.elected.is_none() {
                    self.election.leader = Some(node);
                    self.election.elected = Some(at.since(self.election.since));
                    self.election.split = Some(self.first_term.is_some_and(|first| term > first));
                }
                self.record_time_until_all_follow_leader(at);
            }
            LogEvent::Follows { leader, term } => {
                self.leaders[node.index()] = Some((leader, term));
                self.record_time_until_all_follow_leader(at);
            }
            _ => {}
        }
    }

    pub(super) fn on_crash(&mut self, at: SimTime, node: NodeId) {
        if self.leader.is_some_and(|(leader, _)| leader == node) && !self.election.after_crash {
            self.election = Election {
                since: at,
                after_crash: true,
                ..Election::default()
            };
            self.first_term = None;
        }
        self.on_node_stopped(at, node);
    }

    fn on_node_stopped(&mut self, at: SimTime, node: NodeId) {
        self.is_running[node.index()] = false;
        self.record_time_until_all_follow_leader(at);
    }

    fn record_time_until_all_follow_leader(&mut self, at: SimTime) {
        let Election {
            since,
            elected,
            followed,
            ..
        } = self.election;
        let Some((leader, _)) = self.leader else {
            return;
        };

        let is_awaited = elected.is_some() && followed.is_none();
        let agrees =
            |i: usize| !self.is_running[i] || i == leader.index() || self.leaders[i] == self.leader;
        if is_awaited && self.is_running[leader.index()] && (0..self.leaders.len()).all(agrees) {
            self.election.followed = Some(at.since(since));
        }
    }
}

macro_rules! protocol_events {
    ($($(#[$doc:meta])+ $counter:ident $(/ $other_name:ident)?,)+) => {
        /// Counts the elections and the changes of logs in a run, over all nodes.
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
        pub struct ProtocolEvents {
            $($(#[$doc])+ pub $counter: u64,)+
        }

        impl ProtocolEvents {
            const COUNT: usize = [$(stringify!($counter)),+].len();

            /// The name of each counter in JSON and CSV, followed by alternative names.
            pub const NAMES: [&[&str]; Self::COUNT] =
                [$(&[stringify!($counter) $(, stringify!($other_name))?]),+];

            /// Returns each counter with its name in JSON and CSV.
            pub fn list_counters(&self) -> [(&'static str, u64); Self::COUNT] {
                [$((stringify!($counter), self.$counter)),+]
            }

            #[doc(hidden)]
            pub fn values_mut(&mut self) -> [&mut u64; Self::COUNT] {
                [$(&mut self.$counter),+]
            }
        }
    };
}

protocol_events! {
    /// Nodes became candidates.
    elections,
    /// Candidates started another election, because votes were split or lost.
    repeated_elections,
    /// Leaders became followers without a crash.
    leaders_deposed,
    /// Nodes replaced an entry of their log by an entry of another term.
    conflicts / log_truncations,
    /// Leaders proposed a membership change.
    member_changes,
    /// Running nodes installed a snapshot from another node.
    snapshots_installed,
}

#[derive(Clone, Default, Debug)]
pub(super) struct EventCounter {
    pub(super) events: ProtocolEvents,
    /// The latest role of each node. A restart resets it to `Follower`.
    roles: Vec<Role>,
    /// For each node, true if its latest event is `Recovered`.
    has_just_started: Vec<bool>,
}

impl EventCounter {
    pub(super) fn new(nodes: u32) -> Self {
        let roles = vec![Role::Follower; nodes as usize];
        let has_just_started = vec![false; nodes as usize];
        EventCounter {
            roles,
            has_just_started,
            ..EventCounter::default()
        }
    }

    #[inline(always)]
    pub(super) fn count_node_event(
        &mut self,
        node: NodeId,
        event: &LogEvent,
        removed: Option<RemovedEntry>,
    ) {
        let is_first = self.is_first_event_after_boot(node, matches!(event, LogEvent::Recovered));
        let is_leader = self.roles[node.index()] == Role::Leader;
        match *event {
            LogEvent::Role { role, .. } => self.count_role_change(node, role),
            LogEvent::Restored { .. } => self.events.snapshots_installed += u64::from(!is_first),
            LogEvent::Configured { .. } => self.events.member_changes += u64::from(is_leader),
            LogEvent::Appended { term, .. } => {
                self.events.conflicts +=
                    u64::from(removed.is_some_and(|removed| removed.term != term));
            }
            _ => {}
        }
    }

    #[inline(always)]
    pub(super) fn is_first_event_after_boot(&mut self, node: NodeId, starts: bool) -> bool {
        if starts {
            self.roles[node.index()] = Role::Follower;
        }
        std::mem::replace(&mut self.has_just_started[node.index()], starts)
    }

    pub(super) fn count_role_change(&mut self, node: NodeId, role: Role) {
        let before = std::mem::replace(&mut self.roles[node.index()], role);
        let events = &mut self.events;
        events.elections += u64::from(role == Role::Candidate);
        events.repeated_elections +=
            u64::from((before, role) == (Role::Candidate, Role::Candidate));
        events.leaders_deposed += u64::from((before, role) == (Role::Leader, Role::Follower));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitor::{LogMonitors, Monitor};

    type LogEventOrCrash = Option<LogEvent>;
    const CRASH: LogEventOrCrash = None;

    fn new_role_event(role: Role, term: u64) -> LogEventOrCrash {
        Some(LogEvent::Role { role, term })
    }

    fn new_follower_event(leader: u32, term: u64) -> LogEventOrCrash {
        Some(LogEvent::Follows {
            leader: NodeId(leader),
            term,
        })
    }

    fn measure_election(steps: Vec<(u32, LogEventOrCrash)>) -> Election {
        let mut tracker = ElectionTracker::new(3);
        for ((node, step), at) in steps.into_iter().zip(1..) {
            let at = SimTime::from_ns(at);
            let node = NodeId(node);
            match step {
                CRASH => tracker.on_crash(at, node),
                Some(event) => tracker.observe(at, node, &event),
            }
        }

        tracker.election
    }

    fn summarize_election(
        steps: Vec<(u32, LogEventOrCrash)>,
    ) -> (u64, Option<u64>, Option<u64>, Option<bool>) {
        let Election {
            since,
            elected,
            followed,
            split,
            ..
        } = measure_election(steps);
        let ns = SimDuration::as_ns;
        (since.as_ns(), elected.map(ns), followed.map(ns), split)
    }

    #[test]
    fn first_election_is_measured_from_start_of_run() {
        assert_eq!(summarize_election(vec![]), (0, None, None, None));
        assert_eq!(
            summarize_election(vec![(0, new_role_event(Role::Candidate, 1))]),
            (0, None, None, None)
        );

        let elected = || {
            vec![
                (0, new_role_event(Role::Candidate, 1)),
                (0, new_role_event(Role::Leader, 1)),
                (1, new_follower_event(0, 1)),
            ]
        };

        assert_eq!(
            summarize_election(elected()),
            (0, Some(2), None, Some(false)),
            "n2 does not follow yet"
        );

        let mut steps = elected();
        steps.push((2, new_follower_event(0, 1)));
        steps.extend([
            (1, new_role_event(Role::Candidate, 2)),
            (1, new_role_event(Role::Leader, 2)),
            (2, new_follower_event(1, 2)),
        ]);
        assert_eq!(
            summarize_election(steps),
            (0, Some(2), Some(4), Some(false)),
            "later elections do not count"
        );
    }

    #[test]
    fn election_is_split_if_its_first_term_has_no_leader() {
        let stand = || {
            vec![
                (0, new_role_event(Role::Candidate, 1)),
                (1, new_role_event(Role::Candidate, 1)),
            ]
        };

        let again = || {
            stand()
                .into_iter()
                .chain([(1, new_role_event(Role::Candidate, 2))])
                .collect::<Vec<_>>()
        };

        assert_eq!(summarize_election(stand()), (0, None, None, None));
        assert_eq!(summarize_election(again()), (0, None, None, Some(true)));

        let with = |leader| again().into_iter().chain([leader]).collect();
        assert_eq!(
            summarize_election(with((1, new_role_event(Role::Leader, 2)))),
            (0, Some(4), None, Some(true))
        );
        assert_eq!(
            summarize_election(with((0, new_role_event(Role::Leader, 1)))),
            (0, Some(4), None, Some(false))
        );
    }

    #[test]
    fn election_is_measured_from_first_leader_crash() {
        let steps = || {
            vec![
                (0, new_role_event(Role::Leader, 1)),
                (1, CRASH),
                (0, CRASH),
                (1, Some(LogEvent::Recovered)),
                (1, new_role_event(Role::Candidate, 1)),
                (1, new_role_event(Role::Candidate, 2)),
                (1, new_role_event(Role::Leader, 2)),
                (2, new_follower_event(1, 2)),
            ]
        };

        let expected = (3, Some(4), Some(5), Some(false));
        let found = measure_election(steps());
        assert_eq!(
            (summarize_election(steps()), found.after_crash, found.leader),
            (expected, true, Some(NodeId(1)))
        );

        let again = steps()
            .into_iter()
            .chain([(1, CRASH), (2, new_role_event(Role::Leader, 3))])
            .collect();
        assert_eq!(summarize_election(again), expected);
    }

    #[test]
    fn only_running_nodes_must_follow_the_leader() {
        let steps = vec![
            (2, CRASH),
            (0, new_role_event(Role::Leader, 1)),
            (1, new_follower_event(0, 1)),
        ];
        assert_eq!(
            summarize_election(steps),
            (0, Some(2), Some(3), Some(false))
        );

        let steps = vec![
            (0, new_role_event(Role::Leader, 1)),
            (1, new_follower_event(0, 1)),
            (2, new_role_event(Role::Stopped, 1)),
        ];
        assert_eq!(
            summarize_election(steps),
            (0, Some(1), Some(3), Some(false))
        );

        let steps = vec![
            (0, new_role_event(Role::Leader, 2)),
            (1, new_follower_event(2, 1)),
            (2, new_follower_event(0, 2)),
        ];
        assert_eq!(summarize_election(steps), (0, Some(1), None, Some(false)));
    }

    #[test]
    fn protocol_events_are_counted() {
        let mut monitors = LogMonitors::new(2);
        let new_role_event = |role| LogEvent::Role { role, term: 1 };
        let appended = |index, term| LogEvent::Appended {
            index,
            term,
            digest: term,
        };

        for (node, event, expected) in [
            (0, new_role_event(Role::Candidate), [1, 0, 0, 0, 0, 0]),
            (1, new_role_event(Role::Candidate), [2, 0, 0, 0, 0, 0]),
            (0, new_role_event(Role::Candidate), [3, 1, 0, 0, 0, 0]),
            (0, new_role_event(Role::Leader), [3, 1, 0, 0, 0, 0]),
            (0, appended(1, 1), [3, 1, 0, 0, 0, 0]),
            (0, appended(2, 1), [3, 1, 0, 0, 0, 0]),
            (0, new_role_event(Role::Follower), [3, 1, 1, 0, 0, 0]),
            (0, new_role_event(Role::Follower), [3, 1, 1, 0, 0, 0]),
            (0, appended(2, 1), [3, 1, 1, 0, 0, 0]),
            (0, appended(1, 2), [3, 1, 1, 1, 0, 0]),
            (1, LogEvent::Recovered, [3, 1, 1, 1, 0, 0]),
            (1, new_role_event(Role::Candidate), [4, 1, 1, 1, 0, 0]),
            (1, new_role_event(Role::Leader), [4, 1, 1, 1, 0, 0]),
            (
                1,
                LogEvent::Configured {
                    index: 1,
                    committed: 0,
                },
                [4, 1, 1, 1, 1, 0],
            ),
            (
                0,
                LogEvent::Configured {
                    index: 1,
                    committed: 0,
                },
                [4, 1, 1, 1, 1, 0],
            ),
            (
                0,
                LogEvent::Restored {
                    index: 0,
                    term: 0,
                    state: 0,
                },
                [4, 1, 1, 1, 1, 1],
            ),
            (0, LogEvent::Recovered, [4, 1, 1, 1, 1, 1]),
            (
                0,
                LogEvent::Restored {
                    index: 0,
                    term: 0,
                    state: 0,
                },
                [4, 1, 1, 1, 1, 1],
            ),
            (1, LogEvent::Recovered, [4, 1, 1, 1, 1, 1]),
            (1, new_role_event(Role::Follower), [4, 1, 1, 1, 1, 1]),
        ] {
            monitors.observe(SimTime::ZERO, NodeId(node), &event);
            let found = monitors
                .protocol_events()
                .list_counters()
                .map(|(_, count)| count);
            assert_eq!(found, expected, "{event:?} of n{node}");
        }
    }
}
