//! Tests of recovery, disk faults, and votes during slow disk writes.

use super::super::*;
use super::create_host;
use crate::base::{Damaged, DiskError, JournalId, NodeId, Ticket};
use crate::process::testing::RecordingHost;
use crate::process::{Boot, BootKind, Process, SendTiming};

fn start_node_with_records(
    records: Vec<Result<DiskRecord, Damaged>>,
) -> (Raft, RecordingHost<Raft>) {
    let mut host = create_host();
    let boot = Boot::new(BootKind::Restart, 1, vec![(JournalId(0), records)]);
    let node = Raft::start(&RaftConfig::with_node_count(5), boot, &mut host);
    (node, host)
}

/// Counts the messages that do not wait for the disk.
fn count_immediate_messages(host: &RecordingHost<Raft>) -> usize {
    host.sent
        .iter()
        .filter(|sent| sent.timing == SendTiming::Now)
        .count()
}

fn deliver_vote_request(node: &mut Raft, host: &mut RecordingHost<Raft>) {
    let ballot = Message::RequestVote {
        term: Term(9),
        ballot: VoteKind::Vote,
        last_index: LogIndex(9),
        last_term: Term(8),
    };
    node.on_message(NodeId(1), ballot, host);
}

const VOTE: DiskRecord = DiskRecord::Vote {
    term: Term(3),
    voted_for: Some(NodeId(2)),
};

#[test]
fn restart_recovers_term_and_log() {
    let entry = |term| Entry {
        term: Term(term),
        command: Command::Noop,
    };
    let entries = |first, entries: &[Entry]| DiskRecord::Entries {
        first: LogIndex(first),
        entries: entries.into(),
        commit: LogIndex(0),
    };

    let records = vec![
        Ok(entries(1, &[entry(1), entry(1), entry(1)])),
        Ok(VOTE),
        // The new entry replaces the old entries 2 and 3.
        Ok(entries(2, &[entry(3)])),
    ];
    let (node, host) = start_node_with_records(records);
    assert_eq!(
        (node.term, node.log.last_index(), node.log.last_term()),
        (Term(3), LogIndex(2), Term(3))
    );
    assert_eq!(
        node.commit_index,
        LogIndex(0),
        "no record contains a commit index"
    );
    assert_eq!(host.pending_timers(), [Timer::Election], "it is a follower");
}

#[test]
fn torn_record_at_the_end_is_ignored() {
    let (mut node, mut host) = start_node_with_records(vec![Ok(VOTE), Err(Damaged::Torn)]);
    deliver_vote_request(&mut node, &mut host);
    assert!(matches!(
        host.messages()[..],
        [Message::Vote { granted: true, .. }]
    ));
}

#[test]
fn corrupt_record_stops_the_node() {
    let (mut node, mut host) = start_node_with_records(vec![Ok(VOTE), Err(Damaged::Corrupt)]);
    deliver_vote_request(&mut node, &mut host);
    node.on_timer(Timer::Election, &mut host);
    node.on_admin(RaftAdmin::Campaign, &mut host);
    assert!(host.sent.is_empty(), "it neither votes nor campaigns");
    assert_eq!(host.pending_timers(), []);
}

#[test]
fn failed_write_stops_the_node() {
    for error in [DiskError::SyncFailed, DiskError::Full] {
        let (mut node, mut host) = start_node_with_records(vec![Ok(VOTE)]);
        node.on_durable(Ticket(0), Err(error), &mut host);
        deliver_vote_request(&mut node, &mut host);
        assert!(host.sent.is_empty());
        assert_eq!(node.leads(), None);
    }
}

fn create_candidate(parallel_vote: bool) -> (Raft, RecordingHost<Raft>) {
    let mut host = create_host();
    let boot = Boot::new(BootKind::Restart, 1, vec![(JournalId(0), vec![Ok(VOTE)])]);
    let config = RaftConfig {
        parallel_vote,
        ..RaftConfig::with_node_count(5)
    };
    let mut node = Raft::start(&config, boot, &mut host);
    node.on_timer(Timer::Election, &mut host);
    (node, host)
}

fn grant_votes(
    node: &mut Raft,
    from: impl IntoIterator<Item = u32>,
    host: &mut RecordingHost<Raft>,
) {
    for from in from {
        let vote = Message::Vote {
            term: node.term,
            granted: true,
            pre: false,
        };
        node.on_message(NodeId(from), vote, host);
    }
}

/// With `parallel_vote`, vote requests do not wait for the disk (dissertation §9.3).
#[test]
fn candidate_counts_its_own_vote_after_the_disk_write() {
    let (mut node, mut host) = create_candidate(false);
    assert_eq!((host.sent.len(), count_immediate_messages(&host)), (4, 0));
    grant_votes(&mut node, [1, 2], &mut host);
    assert_eq!(
        node.leads(),
        Some(4),
        "messages of the leader wait for the disk"
    );

    let (mut node, mut host) = create_candidate(true);
    assert_eq!((host.sent.len(), count_immediate_messages(&host)), (4, 4));
    grant_votes(&mut node, [1, 2], &mut host);
    assert_eq!(node.leads(), None, "two votes of five");
    node.on_durable(Ticket(0), Ok(()), &mut host);
    assert_eq!(node.leads(), Some(4));

    let (mut node, mut host) = create_candidate(true);
    grant_votes(&mut node, 1..4, &mut host);
    assert_eq!(node.leads(), Some(4));

    let (mut node, mut host) = create_candidate(true);
    node.on_timer(Timer::Election, &mut host);
    grant_votes(&mut node, [1, 2], &mut host);
    node.on_durable(Ticket(0), Ok(()), &mut host);
    assert_eq!(node.leads(), None);
    node.on_durable(Ticket(1), Ok(()), &mut host);
    assert_eq!(node.leads(), Some(5));
}

/// A candidate must not win votes with log entries that a crash could still lose.
#[test]
fn vote_requests_wait_for_unsynced_entries() {
    let (mut node, mut host) = create_candidate(true);
    node.on_durable(Ticket(0), Ok(()), &mut host);
    let append = Message::AppendEntries {
        term: Term(4),
        prev_index: LogIndex(0),
        prev_term: Term(0),
        entries: Entries::One(Entry {
            term: Term(4),
            command: Command::Noop,
        }),
        commit: LogIndex(0),
        round: 0,
    };

    node.on_message(NodeId(2), append, &mut host);
    node.on_timer(Timer::Election, &mut host);
    assert_eq!((host.sent.len(), count_immediate_messages(&host)), (9, 4));
    node.on_durable(Ticket(1), Ok(()), &mut host);
    node.on_timer(Timer::Election, &mut host);
    assert_eq!((host.sent.len(), count_immediate_messages(&host)), (13, 8));
}
