//! These tests call the event handlers of a single Raft node.

mod disks;
mod elections;
mod logs;
mod membership;
mod reads;
mod replication;
mod snapshots;

use super::*;
use crate::base::{ClientId, JournalId, NodeId, SimDuration, SimTime, Ticket};
use crate::monitor::LogEvent;
use crate::process::{Boot, BootKind, Process, ProcessHost, RequestId, SendTiming};
use crate::replication::{
    Configuration, KvCommand, KvOp, KvRequest, KvResponse, NodeSet, SessionId,
};

fn five_node_config() -> RaftConfig {
    RaftConfig::with_node_count(5)
}

fn config_with_planted_bug(bug: Bug) -> RaftConfig {
    RaftConfig {
        bugs: RaftBugs::from_bug(bug),
        ..five_node_config()
    }
}

#[derive(Default)]
struct RecordingHost {
    now: SimTime,
    sent: Vec<Message>,
    to: Vec<NodeId>,
    /// The number of messages that the node sent without waiting for the disk.
    immediate: usize,
    timers: Vec<Timer>,
    /// The duration of the latest timer.
    after: SimDuration,
    /// Every random draw returns `word`.
    word: u64,
    replies: Vec<KvResponse>,
    journal: Vec<DiskRecord>,
    writes: u64,
}

impl ProcessHost<Raft> for RecordingHost {
    fn now(&self) -> SimTime {
        self.now
    }

    fn id(&self) -> NodeId {
        NodeId(0)
    }

    fn send_message(&mut self, to: NodeId, message: Message, when: SendTiming) {
        self.immediate += usize::from(when == SendTiming::Now);
        self.sent.push(message);
        self.to.push(to);
    }

    fn reply(&mut self, _: ClientId, _: RequestId, response: KvResponse) {
        self.replies.push(response);
    }

    fn write_record(&mut self, _: JournalId, record: DiskRecord, _: bool) -> Ticket {
        self.journal.push(record);
        self.writes += 1;
        Ticket(self.writes - 1)
    }

    fn compact_journal(&mut self, _: JournalId, records: Vec<DiskRecord>) -> Ticket {
        self.journal = records;
        self.writes += 1;
        Ticket(self.writes - 1)
    }

    fn set_timer(&mut self, timer: Timer, after: SimDuration) {
        self.timers.push(timer);
        self.after = after;
    }

    fn cancel_timer(&mut self, _: Timer) {}

    fn draw_random_number(&mut self) -> u64 {
        self.word
    }

    fn has_monitors(&self) -> bool {
        false
    }

    fn observe(&mut self, _: LogEvent) {}
}

struct TestNode {
    raft: Raft,
    host: RecordingHost,
}

impl TestNode {
    fn start_node(config: RaftConfig, kind: BootKind, records: Vec<DiskRecord>) -> TestNode {
        let mut host = RecordingHost {
            journal: records.clone(),
            ..RecordingHost::default()
        };
        let records = records.into_iter().map(Ok).collect();
        let boot = Boot::new(kind, 1, vec![(JournalId(0), records)]);
        let raft = Raft::start(&config, boot, &mut host);
        TestNode { raft, host }
    }

    /// The log has an entry for each element of `terms`.
    fn start_with_log(config: RaftConfig, term: u64, terms: &[u64]) -> TestNode {
        let vote = DiskRecord::Vote {
            term: Term(term),
            voted_for: None,
        };
        let mut node = TestNode::start_node(
            config,
            BootKind::Restart,
            vec![
                vote,
                create_entries_record(1, &create_noop_entries(terms), 0),
            ],
        );

        node.host.timers.clear();
        node
    }

    /// The disk writes of the leader are not durable yet.
    fn start_as_elected_leader(config: RaftConfig, term: u64, terms: &[u64]) -> TestNode {
        let mut node = TestNode::start_with_log(config, term, terms);
        node.expire_timer(Timer::Election);

        for from in [1, 2] {
            node.receive_message(
                from,
                Message::Vote {
                    term: Term(term + 1),
                    granted: true,
                    pre: false,
                },
            );
        }

        assert_eq!(node.raft.leads(), Some(term + 1));
        node
    }

    /// Returns the messages that the node sends.
    fn receive_message(&mut self, from: u32, message: Message) -> Vec<Message> {
        self.host.sent.clear();
        self.host.to.clear();
        self.raft.on_message(NodeId(from), message, &mut self.host);
        self.host.sent.clone()
    }

    fn expire_timer(&mut self, timer: Timer) -> Vec<Message> {
        self.host.sent.clear();
        self.host.to.clear();
        self.raft.on_timer(timer, &mut self.host);
        self.host.sent.clone()
    }

    fn run_admin_command(&mut self, command: RaftAdmin) -> Vec<Message> {
        self.host.sent.clear();
        self.host.to.clear();
        self.raft.on_admin(command, &mut self.host);
        self.host.sent.clone()
    }

    /// Returns the responses that the node sends to clients.
    fn send_request(&mut self, request: KvRequest) -> Vec<KvResponse> {
        self.host.replies.clear();
        self.raft
            .on_request(ClientId(0), RequestId(0), request, &mut self.host);
        self.host.replies.clone()
    }

    fn complete_disk_write(&mut self, write: u64) {
        self.raft.on_durable(Ticket(write), Ok(()), &mut self.host);
    }

    /// The follower's log matches the leader's log up to `index`.
    fn acknowledge_entries(&mut self, from: u32, index: u64, round: u64) -> Vec<Message> {
        let result = AppendResult::Matched(LogIndex(index));
        self.receive_message(
            from,
            Message::Appended {
                term: self.raft.term,
                round,
                result,
            },
        )
    }

    fn set_time_ms(&mut self, ms: u64) {
        self.host.now = SimTime::ZERO + SimDuration::from_ms(ms);
    }

    fn terms_in_log(&self) -> Vec<u64> {
        self.raft
            .log
            .entries
            .iter()
            .map(|entry| entry.term.0)
            .collect()
    }
}

fn create_noop_entry(term: u64) -> Entry {
    Entry {
        term: Term(term),
        command: Command::Noop,
    }
}

fn create_noop_entries(terms: &[u64]) -> Vec<Entry> {
    terms.iter().copied().map(create_noop_entry).collect()
}

fn create_entries_record(first: u64, entries: &[Entry], commit: u64) -> DiskRecord {
    DiskRecord::Entries {
        first: LogIndex(first),
        entries: entries.into(),
        commit: LogIndex(commit),
    }
}

fn create_vote_request(
    ballot: VoteKind,
    term: u64,
    (last_term, last_index): (u64, u64),
) -> Message {
    let last_index = LogIndex(last_index);
    let last_term = Term(last_term);
    Message::RequestVote {
        term: Term(term),
        ballot,
        last_index,
        last_term,
    }
}

/// `prev` contains the term and the index of the previous entry.
fn create_append_entries_message(
    term: u64,
    prev: (u64, u64),
    entries: &[Entry],
    commit: u64,
) -> Message {
    Message::AppendEntries {
        term: Term(term),
        prev_index: LogIndex(prev.1),
        prev_term: Term(prev.0),
        entries: entries.into(),
        commit: LogIndex(commit),
        round: 0,
    }
}

fn create_voter_configuration(nodes: &[u32]) -> Configuration {
    Configuration::with_voters(create_node_set(nodes))
}

fn create_node_set(nodes: &[u32]) -> NodeSet {
    nodes.iter().copied().map(NodeId).collect()
}

fn create_write_command(session: u32, sequence: u32, value: i64) -> KvCommand {
    KvCommand {
        session: SessionId(session),
        sequence,
        op: KvOp::Write { key: 0, value },
    }
}
