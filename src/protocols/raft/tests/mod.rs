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
use crate::process::testing::{RandomNumbers, RecordingHost};
use crate::process::{BootKind, Process, RequestId};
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

/// Returns the host of node 0, on which every random draw returns 0.
fn create_host() -> RecordingHost<Raft> {
    let mut host = RecordingHost::new(NodeId(0));
    host.random = RandomNumbers::Fixed(0);
    host
}

struct TestNode {
    raft: Raft,
    host: RecordingHost<Raft>,
}

impl TestNode {
    fn start_node(config: RaftConfig, kind: BootKind, records: Vec<DiskRecord>) -> TestNode {
        let mut host = create_host();
        *host.journal_mut(JournalId::default()) = records;

        let boot = host.boot(kind, 1);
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
        self.raft.on_message(NodeId(from), message, &mut self.host);
        self.host.messages()
    }

    fn expire_timer(&mut self, timer: Timer) -> Vec<Message> {
        self.host.sent.clear();
        self.raft.on_timer(timer, &mut self.host);
        self.host.messages()
    }

    fn run_admin_command(&mut self, command: RaftAdmin) -> Vec<Message> {
        self.host.sent.clear();
        self.raft.on_admin(command, &mut self.host);
        self.host.messages()
    }

    /// Returns the responses that the node sends to clients.
    fn send_request(&mut self, request: KvRequest) -> Vec<KvResponse> {
        self.host.replies.clear();
        self.raft
            .on_request(ClientId(0), RequestId(0), request, &mut self.host);
        self.host.responses()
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
