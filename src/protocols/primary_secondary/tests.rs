//! Tests of a single replica.

use super::*;
use crate::base::keys::{SettingValue, Settings};
use crate::base::{ClientId, JournalId, NodeId, SimDuration, SimTime, Ticket};
use crate::monitor::PrimarySecondaryEvent;
use crate::process::{Boot, BootKind, Process, ProcessHost, RequestId, SendTiming};
use crate::replication::KvResponse;

#[derive(Default)]
struct RecordingHost {
    sent: Vec<Message>,
    journal: Vec<DiskRecord>,
}

impl ProcessHost<Replica> for RecordingHost {
    fn now(&self) -> SimTime {
        SimTime::ZERO
    }

    fn id(&self) -> NodeId {
        NodeId(0)
    }

    fn send_message(&mut self, _: NodeId, message: Message, _: SendTiming) {
        self.sent.push(message);
    }

    fn reply(&mut self, _: ClientId, _: RequestId, _: KvResponse) {}

    fn write_record(&mut self, _: JournalId, record: DiskRecord, _: bool) -> Ticket {
        self.journal.push(record);
        Ticket(self.journal.len() as u64 - 1)
    }

    fn compact_journal(&mut self, _: JournalId, records: Vec<DiskRecord>) -> Ticket {
        self.journal = records;
        Ticket(self.journal.len() as u64 - 1)
    }

    fn set_timer(&mut self, _: Timer, _: SimDuration) {}
    fn cancel_timer(&mut self, _: Timer) {}

    fn draw_random_number(&mut self) -> u64 {
        0
    }

    fn has_monitors(&self) -> bool {
        false
    }

    fn observe(&mut self, _: PrimarySecondaryEvent) {}
}

/// Three asynchronous replicas without supervisors.
fn start_replica(
    kind: BootKind,
    journal: Vec<DiskRecord>,
    bugs: &[String],
) -> (Replica, RecordingHost) {
    let mut settings = Settings::default();
    settings.insert_setting("supervisors", SettingValue::Count(0));
    settings.insert_setting("form", SettingValue::Text("asynchronous".to_owned()));

    let mut host = RecordingHost {
        journal: journal.clone(),
        ..RecordingHost::default()
    };
    let boot = Boot::new(
        kind,
        0,
        vec![(JournalId(0), journal.into_iter().map(Ok).collect())],
    );

    (
        Replica::start(&Config::from_settings(&settings, 3, bugs), boot, &mut host),
        host,
    )
}

/// Node 0 appoints node 1, forgets the new epoch in a restart, and appoints itself in the same
/// epoch.
fn appoint_two_primaries(bugs: &[String]) -> Option<u64> {
    let (mut replica, mut host) = start_replica(BootKind::First, Vec::new(), bugs);
    replica.on_admin(Admin::ForceFailover, &mut host);

    let Some(Message::HowFar { request_id }) = host.sent.last().cloned() else {
        panic!("{:?}", host.sent)
    };

    let status = replica.create_status_report();
    replica.on_message(NodeId(1), Message::SoFar { request_id, status }, &mut host);
    replica.on_timer(Timer::ForcedFailover, &mut host);

    let Some(Message::Follow {
        epoch,
        primary: NodeId(1),
    }) = host.sent.last().cloned()
    else {
        panic!()
    };

    let (mut replica, mut host) = start_replica(BootKind::Restart, host.journal, bugs);
    replica.on_admin(Admin::ForceFailover, &mut host);
    replica.on_timer(Timer::ForcedFailover, &mut host);

    let prev = Position::default();
    let entries = Entries::None;
    let append = Message::Append {
        epoch,
        prev,
        entries,
        commit: 0,
        round: 0,
        incarnation: 0,
    };

    replica.on_message(NodeId(1), append, &mut host);
    replica.leads()
}

#[test]
#[should_panic(expected = "an epoch has at most one primary")]
fn forgotten_epoch_has_two_primaries() {
    appoint_two_primaries(&["primary-secondary/forgets-epoch".to_owned()]);
}

#[test]
fn restarted_replica_starts_no_epoch_twice() {
    assert!(appoint_two_primaries(&[]).is_some());
}
