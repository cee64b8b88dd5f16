//! Tests of a single replica.

use super::*;
use crate::base::keys::{SettingValue, Settings};
use crate::base::{JournalId, NodeId};
use crate::process::testing::{RandomNumbers, RecordingHost};
use crate::process::{BootKind, Process};

/// Three asynchronous replicas without supervisors.
fn start_replica(
    kind: BootKind,
    journal: Vec<DiskRecord>,
    bugs: &[String],
) -> (Replica, RecordingHost<Replica>) {
    let mut settings = Settings::default();
    settings.insert_setting("supervisors", SettingValue::Count(0));
    settings.insert_setting("form", SettingValue::Text("asynchronous".to_owned()));

    let mut host = RecordingHost::new(NodeId(0));
    host.random = RandomNumbers::Fixed(0);
    *host.journal_mut(JournalId::default()) = journal;
    let boot = host.boot(kind, 0);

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

    let Some(Message::HowFar { request_id }) = host.messages().pop() else {
        panic!("{:?}", host.sent)
    };

    let status = replica.create_status_report();
    replica.on_message(NodeId(1), Message::SoFar { request_id, status }, &mut host);
    replica.on_timer(Timer::ForcedFailover, &mut host);

    let Some(Message::Follow {
        epoch,
        primary: NodeId(1),
    }) = host.messages().pop()
    else {
        panic!()
    };

    let (mut replica, mut host) = start_replica(BootKind::Restart, host.records().to_vec(), bugs);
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
