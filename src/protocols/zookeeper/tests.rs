//! Tests of the parts that need no cluster. `tests/protocols/zookeeper.rs` runs whole ensembles.

use std::sync::Arc;

use super::database::{Database, SyncPlan};
use super::preparation::Preparation;
use super::snapshot::FuzzySnapshot;
use super::watches::Watches;
use super::*;

use crate::base::{ClientId, NodeId, SimDuration, SimTime, check_property};
use crate::process::BootKind;
use crate::process::testing::RecordingHost;

const CALLER: Caller = Caller::Client(ClientId(0));
const TIMEOUT: SimDuration = SimDuration::from_secs(4);

/// A leader that commits each proposal at once.
struct Ensemble {
    preparation: Preparation,
    tree: Tree,
    log: Vec<Arc<Transaction>>,
    next: Zxid,
}

impl Ensemble {
    /// The session 0 is open.
    fn new() -> Self {
        let mut ensemble = Ensemble {
            preparation: Preparation::new(&Tree::new(), SimTime::ZERO),
            tree: Tree::new(),
            log: Vec::new(),
            next: Zxid::new(1, 1),
        };
        ensemble.commit(0, 0, &Write::OpenSession(TIMEOUT));
        ensemble
    }

    fn commit(&mut self, session: u64, server: u32, write: &Write) -> Arc<Transaction> {
        let origin = Origin {
            server: NodeId(server),
            caller: CALLER,
            number: 0,
        };
        let request = (session_id(session), Some(origin));
        let transaction = self
            .preparation
            .prepare(self.next, request, write, false, SimTime::ZERO);

        self.next.0 += 1;
        self.tree.apply(&transaction);
        self.log.push(Arc::new(transaction));
        self.log[self.log.len() - 1].clone()
    }

    fn write(&mut self, updates: &[Update]) -> Result<Arc<Transaction>, Error> {
        let transaction = self.commit(0, 0, &Write::Updates(updates.into()));
        match transaction.body {
            Body::Refused(error) => Err(error),
            _ => Ok(transaction),
        }
    }

    fn list_paths(&self) -> Vec<&str> {
        let all = self.tree.znodes_after(None);
        all.map(|(path, _)| path.as_str()).collect()
    }
}

fn session_id(number: u64) -> SessionId {
    SessionId::new(NodeId(0), number)
}

fn create(path: &str, mode: CreateMode) -> Update {
    let path = Path::new(path);
    let data = 0;
    Update::Create { path, data, mode }
}

fn persistent(path: &str) -> Update {
    create(path, CreateMode::Persistent)
}

fn delete(path: &str) -> Update {
    let path = Path::new(path);
    let version = None;
    Update::Delete { path, version }
}

fn set_data(path: &str, version: Option<u32>) -> Update {
    let path = Path::new(path);
    let data = 7;
    Update::SetData {
        path,
        data,
        version,
    }
}

#[test]
fn invalid_updates_have_zookeepers_errors() {
    let mut ensemble = Ensemble::new();
    let ephemeral = create("/a/e", CreateMode::Ephemeral);
    ensemble.write(&[persistent("/a"), ephemeral]).unwrap();

    for (update, error) in [
        (persistent("/a"), Error::NodeExists),
        (persistent("/"), Error::NodeExists),
        (persistent("/b/c"), Error::NoNode),
        (persistent("/a/e/f"), Error::NoChildrenForEphemerals),
        (delete("/a"), Error::NotEmpty),
        (delete("/b"), Error::NoNode),
        (set_data("/a", Some(1)), Error::BadVersion),
    ] {
        assert_eq!(ensemble.write(&[update]), Err(error));
    }

    ensemble.write(&[set_data("/a", Some(0))]).unwrap();
    ensemble.write(&[set_data("/a", Some(1))]).unwrap();
}

#[test]
fn failed_multi_leaves_no_trace() {
    let mut ensemble = Ensemble::new();
    let sequential = || create("/s-", CreateMode::PersistentSequential);

    let failed = ensemble.write(&[sequential(), persistent("/a"), delete("/missing")]);
    assert_eq!(failed, Err(Error::NoNode));

    ensemble.write(&[sequential(), persistent("/a")]).unwrap();
    assert_eq!(ensemble.list_paths(), ["/", "/a", "/s-0000000000"]);
}

#[test]
fn suffix_counts_creates_and_restarts_with_the_parent() {
    let mut ensemble = Ensemble::new();
    let sequential = create("/p/s-", CreateMode::EphemeralSequential);
    let mut find_suffix = |before: &[Update]| {
        ensemble.write(before).unwrap();
        let transaction = ensemble.write(std::slice::from_ref(&sequential)).unwrap();
        let path = transaction.created_path().unwrap();
        ensemble.write(&[delete(path.as_str())]).unwrap();
        path.sequence_number()
    };

    assert_eq!(find_suffix(&[persistent("/p")]), Some(0));
    assert_eq!(find_suffix(&[persistent("/p/x"), delete("/p/x")]), Some(2));
    assert_eq!(find_suffix(&[delete("/p"), persistent("/p")]), Some(0));
}

#[test]
fn session_writes_only_at_its_server_and_until_its_end() {
    let mut ensemble = Ensemble::new();
    let write = Write::Updates([create("/e", CreateMode::Ephemeral)].into());

    let moved = ensemble.commit(0, 1, &write);
    assert_eq!(moved.body, Body::Refused(Error::SessionMoved));

    let preparation = &mut ensemble.preparation;
    assert!(preparation.revalidate(session_id(0), NodeId(1), SimTime::ZERO));
    ensemble.commit(0, 1, &write);
    assert_eq!(ensemble.list_paths(), ["/", "/e"]);

    ensemble.commit(0, 1, &Write::CloseSession);
    let late = ensemble.commit(0, 1, &write);
    assert_eq!(late.body, Body::Refused(Error::SessionExpired));
    assert_eq!(ensemble.list_paths(), ["/"]);
}

/// The oracle is the tree that has applied each transaction once.
#[test]
fn fuzzy_snapshot_and_log_give_the_exact_tree() {
    fn property(before: Vec<u16>, during: Vec<u16>) -> bool {
        let mut ensemble = Ensemble::new();
        let mut session = 0;
        let mut act = |ensemble: &mut Ensemble, word: u16| {
            let path = ["/a", "/a/x", "/a/x/y", "/b", "/b/x", "/c"][usize::from(word % 6)];
            let updates = match word / 6 % 8 {
                0 => {
                    ensemble.commit(session, 0, &Write::CloseSession);
                    session += 1;
                    ensemble.commit(session, 0, &Write::OpenSession(TIMEOUT));
                    return;
                }
                1 | 2 => vec![persistent(path)],
                3 => vec![create(path, CreateMode::Ephemeral)],
                4 => vec![set_data(path, None)],
                5 => vec![delete(path), persistent(path)],
                _ => vec![delete(path)],
            };
            ensemble.commit(session, 0, &Write::Updates(updates.into()));
        };

        for word in before {
            act(&mut ensemble, word);
        }

        let start = ensemble.log.len();
        let mut snapshot = FuzzySnapshot::begin(&ensemble.tree, TIMEOUT);
        for (place, word) in during.into_iter().enumerate() {
            act(&mut ensemble, word);
            if place % 10 == 9 {
                snapshot.take_step(&ensemble.tree);
            }
        }
        snapshot.copy_znodes(&ensemble.tree, usize::MAX);

        let mut restored = snapshot.into_tree();
        for transaction in &ensemble.log[start..] {
            restored.apply(transaction);
        }
        restored == ensemble.tree
    }

    check_property(300, property as fn(_, _) -> _);
}

#[test]
fn watch_fires_once_and_set_data_spares_the_parent() {
    let mut ensemble = Ensemble::new();
    ensemble.write(&[persistent("/a")]).unwrap();

    let mut watches = Watches::default();
    watches.add(Path::new("/a"), WatchKind::Data, CALLER);
    watches.add(Path::root(), WatchKind::Children, CALLER);
    let mut list_events = |update| {
        let fired = watches.trigger(&ensemble.write(&[update]).unwrap());
        let kinds = fired.into_iter().map(|(_, event)| event.kind);
        kinds.collect::<Vec<_>>()
    };

    assert_eq!(list_events(set_data("/a", None)), [EventKind::DataChanged]);
    assert_eq!(list_events(delete("/a")), [EventKind::ChildrenChanged]);
    assert_eq!(list_events(persistent("/a")), []);
}

#[test]
fn restored_watch_reports_what_its_client_has_missed() {
    use EventKind::{ChildrenChanged, Created, DataChanged, Deleted};
    use WatchKind::{Children, Data, Exists};

    let mut ensemble = Ensemble::new();
    let known = ["/same", "/set", "/gone"].map(persistent);
    let since = ensemble.write(&known).unwrap().zxid;
    let missed = [set_data("/set", None), delete("/gone"), persistent("/new")];
    ensemble.write(&missed).unwrap();
    ensemble.write(&[persistent("/brief")]).unwrap();
    ensemble.write(&[delete("/brief")]).unwrap();

    for (path, kind, expected) in [
        ("/same", Data, None),
        ("/set", Data, Some(DataChanged)),
        ("/set", Children, None),
        ("/gone", Data, Some(Deleted)),
        ("/gone", Children, Some(Deleted)),
        ("/new", Exists, Some(Created)),
        ("/brief", Exists, None),
        ("/", Children, Some(ChildrenChanged)),
    ] {
        let watch = (Path::new(path), kind);
        let event = Watches::default().restore(watch, CALLER, since, &ensemble.tree);
        assert_eq!(event.map(|event| event.kind), expected, "{path} {kind:?}");
    }
}

/// The leader has 1:1 to 1:9 and 3:1 to 3:2, and keeps the last four for a DIFF.
#[test]
fn leader_chooses_the_synchronisation_as_the_source_does() {
    let mut ensemble = Ensemble::new();
    for _ in 0..8 {
        ensemble.write(&[]).unwrap();
    }
    ensemble.next = Zxid::new(3, 1);
    for _ in 0..2 {
        ensemble.write(&[]).unwrap();
    }

    let config = Config {
        commit_log_count: 4,
        ..Config::with_node_count(3)
    };
    let mut host = RecordingHost::<ZooKeeper>::new(NodeId(0));
    let mut boot = host.boot(BootKind::First, 0);
    let mut database = Database::recover(&config, &mut boot, &mut host).unwrap();
    database.adopt_history(&ensemble.log, &mut host);

    let last = |count: usize| ensemble.log[ensemble.log.len() - count..].into();
    for (peer, plan) in [
        (Zxid::new(3, 2), SyncPlan::Diff(last(0))),
        (Zxid::new(3, 5), SyncPlan::Trunc(Zxid::new(3, 2), last(0))),
        (Zxid::new(1, 8), SyncPlan::Diff(last(3))),
        (Zxid::new(1, 10), SyncPlan::Snap),
        (Zxid::new(2, 1), SyncPlan::Snap),
        (Zxid::new(1, 7), SyncPlan::Snap),
    ] {
        assert_eq!(database.plan_sync(peer), plan, "{peer}");
    }
}
