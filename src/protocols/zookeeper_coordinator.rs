//! ZooKeeper can replace the supervisors of primary/secondary replication. This module connects
//! the two protocols, which do not import each other.
//!
//! | znode | mode | data |
//! |---|---|---|
//! | `/primary` | ephemeral | the epoch for which the session has the lock |
//! | `/assignment` | persistent | the epoch, the primary and the in-sync set |
//!
//! One `multi` creates `/primary` and sets `/assignment` with its version. So the epoch grows with
//! each holder of the lock, and the holder has seen the latest in-sync set.

use super::extremes::{NONE_OR_ONE, ONE_TO_THREE};
use super::kv_service::KvService;
use super::primary_secondary::coordinated::{
    self, ClientHost, Coordinator, CoordinatorClient, Lock, LockChange, SessionState, View, Write,
    select_keys,
};
use super::primary_secondary::supervisor::{Assignment, Epoch};
use super::zookeeper::{
    Call, Config, CreateMode, Error, Message, Outcome, Path, Query, Request, Response, Session,
    SessionEvent, SessionHost, Update, Znode, ZooKeeper, ZooKeeperMonitor,
};
use super::{moments, ms};
use crate::base::keys::VariedValue::{self, Count, With};
use crate::base::keys::{Key, KeyProblem, Section, Settings, Variation};
use crate::base::{NodeId, SimDuration, SimTime};
use crate::concat_slices;
use crate::faults::ToleratedFaults;
use crate::network::NetworkConfig;
use crate::process::{Payload, Segment};
use crate::storage::DiskConfig;

const LOCK: &str = "/primary";
const ASSIGNMENT: &str = "/assignment";

/// Revision 1 is the initial assignment, which is not stored. The next one has the version 0.
const FIRST_STORED_REVISION: u64 = 2;

const TIMER_KEYS: [&str; 8] = [
    "session_timeout",
    "reconnect_pause",
    "resend_after",
    "tick_time",
    "init_limit",
    "sync_limit",
    "finalize_wait",
    "max_notification_interval",
];

impl Coordinator for ZooKeeper {
    type Client = LockClient;
    type Monitor = ZooKeeperMonitor;

    const SECTION: Section = Section {
        name: "zookeeper-failover",
        doc: "Settings of primary/secondary replication that fails over with ZooKeeper.",
        keys: concat_slices![
            coordinated::KEYS,
            &select_keys(Config::KEYS, TIMER_KEYS),
            &[Key::moments(moments::ZOOKEEPER_FAILOVER)],
        ],
    };

    const DESCRIPTION: &'static str = "Primary/secondary replication whose primary holds a lock in \
        ZooKeeper, with or without a fencing token.";

    const SERVER_KEYS: &'static [&'static str] = &[
        "init_limit",
        "sync_limit",
        "finalize_wait",
        "max_notification_interval",
    ];

    const CLIENT_KEYS: &'static [&'static str] = &["session_timeout", "reconnect_pause"];

    const VARIATIONS: &'static [Variation] = concat_slices![
        coordinated::REPLICA_VARIATIONS,
        // With the default timers, a run often ends before a session expires.
        &[Variation {
            requiring_faults: ZooKeeper::TOLERATED_FAULTS,
            ..Variation::new("tick_time", SHORT_TIMERS)
        }],
        &[
            Variation::new("snapshot_after", ONE_TO_THREE),
            Variation::new("log_keep", NONE_OR_ONE),
        ],
    ];

    /// A server that has lost its disk can make the ensemble forget an epoch.
    const TOLERATED_FAULTS: &'static [&'static str] = ToleratedFaults::tolerated_by_default()
        .without_fault("replace")
        .names();

    const MESSAGE_KINDS: &'static [&'static str] = concat_slices![
        coordinated::MESSAGE_KINDS,
        KvService::MESSAGE_KINDS,
        Message::KINDS,
    ];

    const DELAYED_MESSAGE_KINDS: &'static [&'static str] =
        &["Appended", "Call", "Append", "SoFar", "Reply", "Assigned"];

    /// The key `reads` belongs to the replicas, so the ensemble must not see it.
    fn read_config(settings: &Settings, servers: u32) -> Config {
        Config::from_settings(&settings.select_values(&TIMER_KEYS), servers, &[])
    }

    fn list_problems(config: &Config) -> Vec<KeyProblem> {
        let mut problems = config.problems();
        for problem in &mut problems {
            if problem.key == "nodes" {
                problem.key = "servers";
            }
        }
        problems
    }

    fn check_latencies(
        config: &Config,
        network: Option<&NetworkConfig>,
        disk: Option<&DiskConfig>,
    ) -> Option<KeyProblem> {
        config.check_connect_timeout(network, disk)
    }

    fn usual_recovery_time(config: &Config) -> SimDuration {
        config.usual_recovery_time() + config.tick_time
    }

    /// A new leader of the ensemble gives the session of a failed primary a full timeout.
    fn max_recovery_time(config: &Config, round_trip: SimDuration) -> SimDuration {
        config.max_recovery_time(round_trip) + config.session_timeout + config.tick_time * 2
    }

    fn create_monitor(config: &Config) -> ZooKeeperMonitor {
        ZooKeeperMonitor::new(config)
    }

    fn find_stored_assignment(&self) -> Option<Assignment> {
        let znode = self.find_znode(&Path::new(ASSIGNMENT))?;
        Some(Assignment::decode_roles(znode.data))
    }
}

const SHORT_TIMERS: &[VariedValue] = &[
    With(
        &ms(50),
        &[
            ("session_timeout", ms(300)),
            ("finalize_wait", ms(20)),
            ("max_notification_interval", ms(160)),
            ("reconnect_pause", ms(30)),
            ("resend_after", ms(40)),
        ],
    ),
    With(
        &ms(100),
        &[
            ("init_limit", Count(5)),
            ("sync_limit", Count(2)),
            ("session_timeout", ms(600)),
            ("finalize_wait", ms(10)),
            ("max_notification_interval", ms(80)),
            ("reconnect_pause", ms(100)),
            ("resend_after", ms(40)),
        ],
    ),
];

/// Reads both znodes with watches, and reads them again after each event that may have changed them.
#[derive(Clone, Debug)]
pub(super) struct LockClient {
    session: Session<Purpose>,
    /// The result of the latest reads.
    view: View,
    pending_calls: u32,
    /// True if `view` must be read again once the pending calls have ended.
    is_outdated: bool,
}

#[derive(Clone, Copy, Debug)]
enum Purpose {
    ReadAssignment,
    ReadLock,
    Write,
}

type Host<'a> = ClientHost<'a, ZooKeeper>;

impl CoordinatorClient<ZooKeeper> for LockClient {
    fn start(config: &Config, incarnation: u64, host: &mut Host) -> Self {
        let first_server = NodeId((host.draw() % u64::from(config.servers())) as u32);
        let mut session = Session::new(config.session(), first_server, incarnation);
        session.open(host);

        LockClient {
            session,
            view: View {
                assignment: None,
                lock: Lock::Foreign,
            },
            pending_calls: 0,
            is_outdated: true,
        }
    }

    fn on_response(&mut self, server: NodeId, segment: Segment<Response>, host: &mut Host) {
        self.session.on_segment(server, segment, host);
        self.handle_events(host);
    }

    fn on_timer(&mut self, host: &mut Host) {
        self.session.on_timer(host);
        self.handle_events(host);
    }

    fn session_state(&self) -> SessionState {
        if self.session.id().is_none() {
            SessionState::Closed
        } else if !self.session.is_connected() {
            SessionState::Disconnected
        } else if self.pending_calls > 0 {
            SessionState::Busy
        } else {
            SessionState::Watching(self.view)
        }
    }

    fn write(&mut self, write: Write, host: &mut Host) {
        let updates = update_lock(&write)
            .into_iter()
            .chain([update_assignment(&write)]);
        self.submit(Purpose::Write, Call::Write(updates.collect()), host);
    }
}

impl LockClient {
    fn handle_events(&mut self, host: &mut Host) {
        while let Some(event) = self.session.next_event() {
            match event {
                SessionEvent::Connected | SessionEvent::Watch(_) => self.is_outdated = true,
                SessionEvent::Disconnected => {}
                SessionEvent::Expired => self.session.open(host),
                SessionEvent::Done(purpose, result) => self.on_result(purpose, &result),
            }
        }

        if self.is_outdated && self.pending_calls == 0 && self.session.is_connected() {
            self.is_outdated = false;
            self.submit(Purpose::ReadAssignment, watch(ASSIGNMENT), host);
            self.submit(Purpose::ReadLock, watch(LOCK), host);
        }
    }

    fn on_result(&mut self, purpose: Purpose, result: &Result<Outcome, Error>) {
        self.pending_calls -= 1;

        match (purpose, result) {
            (Purpose::ReadAssignment, Ok(Outcome::Znode(znode))) => {
                self.view.assignment = Some(Assignment::decode_roles(znode.data));
            }
            (Purpose::ReadAssignment, Err(Error::NoNode)) => self.view.assignment = None,
            (Purpose::ReadLock, Ok(Outcome::Znode(znode))) => self.view.lock = self.to_lock(znode),
            (Purpose::ReadLock, Err(Error::NoNode)) => self.view.lock = Lock::Free,
            // Even a write that reports an error may have taken effect.
            _ => self.is_outdated = true,
        }
    }

    fn to_lock(&self, znode: &Znode) -> Lock {
        if znode.owner == self.session.id() {
            Lock::Own(Epoch(znode.data.cast_unsigned()))
        } else {
            Lock::Foreign
        }
    }

    fn submit(&mut self, purpose: Purpose, call: Call, host: &mut Host) {
        self.pending_calls += 1;
        self.session.submit(purpose, call, host);
    }
}

fn watch(path: &str) -> Call {
    Call::Read {
        query: Query::Exists,
        path: Path::new(path),
        watch: true,
    }
}

fn update_lock(write: &Write) -> Option<Update> {
    let path = Path::new(LOCK);
    let data = write.assignment.epoch.0.cast_signed();

    match write.lock {
        LockChange::None => None,
        LockChange::Take => Some(Update::Create {
            path,
            data,
            mode: CreateMode::Ephemeral,
        }),
        // The write fails if the session has ended, so it never changes the lock of a successor.
        LockChange::Renew => Some(Update::SetData {
            path,
            data,
            version: None,
        }),
    }
}

fn update_assignment(write: &Write) -> Update {
    let path = Path::new(ASSIGNMENT);
    let data = write.assignment.encode_assignment();
    let replaced = write.assignment.revision - 1;

    match replaced.checked_sub(FIRST_STORED_REVISION) {
        None => Update::Create {
            path,
            data,
            mode: CreateMode::Persistent,
        },
        Some(version) => Update::SetData {
            path,
            data,
            version: Some(version as u32),
        },
    }
}

impl SessionHost for Host<'_> {
    fn now(&self) -> SimTime {
        self.read_clock()
    }

    fn send(&mut self, server: NodeId, segment: Segment<Request>) {
        self.send_request(server, segment);
    }

    fn set_timer(&mut self, after: SimDuration) {
        self.set_session_timer(after);
    }

    fn draw_random_number(&mut self) -> u64 {
        self.draw()
    }
}
