//! Tests of the state machines, the router and the invariants. `tests/protocols/` tests whole
//! clusters.

use std::sync::Arc;

use super::invariants::{MAP_CONSISTENCY, ShardInvariants};
use super::message::{Origin, Request, Response};
use super::router::{Router, RouterOutput};
use super::shard_map::{MapCommand, MapVersion, MoveId, MovePhase};
use super::store::{Rows, SessionOperation, StoreAnswer, StoreCommand};
use super::{Bugs, Config, GroupId, KeyRange, Layout, ShardMap, ShardStore};
use crate::base::check_property;
use crate::base::keys::Settings;
use crate::base::{ClientId, NodeId, RandomStream, RandomStreamId, Seed, SimTime};
use crate::monitor::{Monitor, Violations};
use crate::placement::Server;
use crate::process::RequestId;
use crate::replication::{LogResponse, StateMachine};
use crate::workload::{Answer, Operation, Reply};

const KEYS: u32 = 12;
const ALL_KEYS: KeyRange = KeyRange {
    start: 0,
    end: KEYS,
};

/// Three groups on three servers have the shards `0..4`, `4..8` and `8..12`.
fn create_map() -> (Arc<Layout>, ShardMap) {
    let config = Config::from_settings(&Settings::default(), 3, &[]);
    let layout = Arc::new(Layout::new(
        &config,
        (0..3).map(Server::new).collect(),
        KEYS,
    ));
    (layout.clone(), ShardMap::new(&layout, &config))
}

fn create_store(served: Option<KeyRange>) -> ShardStore {
    ShardStore::new(served.into_iter(), Bugs::default(), false)
}

fn apply(store: &mut ShardStore, command: &StoreCommand) -> StoreAnswer {
    let Some(LogResponse::Done(answer)) = store.apply(command) else {
        panic!("{command:?} has no answer")
    };
    answer
}

fn create_write(sequence: u32, key: u32, value: i64) -> StoreCommand {
    StoreCommand::Write(SessionOperation {
        session: 7,
        sequence,
        operation: Operation::Write { key, value },
    })
}

fn export_rows(store: &mut ShardStore) -> (Rows, u64) {
    let export = StoreCommand::Export {
        range: ALL_KEYS,
        since: 0,
        max: KEYS,
    };

    match apply(store, &export) {
        StoreAnswer::Exported {
            rows,
            next: None,
            position,
        } => (rows, position),
        other => panic!("{other:?}"),
    }
}

#[test]
fn move_keeps_late_writes_and_sessions() {
    let mut old = create_store(Some(ALL_KEYS));
    let mut new = create_store(None);
    let id = MoveId(1);
    let range = ALL_KEYS;
    apply(&mut old, &create_write(1, 0, 10));
    apply(&mut old, &create_write(2, 1, 11));

    let (first_rows, since) = export_rows(&mut old);
    let operation = Operation::Cas {
        key: 1,
        old: 11,
        new: 12,
    };
    let cas = StoreCommand::Write(SessionOperation {
        session: 7,
        sequence: 3,
        operation,
    });

    apply(&mut old, &cas);

    let freeze = StoreCommand::Freeze {
        id,
        range,
        since,
        max: KEYS,
    };
    let StoreAnswer::Frozen { rows, .. } = apply(&mut old, &freeze) else {
        panic!("the freeze was refused")
    };

    assert_eq!(rows.len(), 1, "only the changed row is copied again");
    assert_eq!(
        apply(&mut old, &create_write(4, 0, 13)),
        StoreAnswer::WrongGroup
    );

    // The imports arrive in the wrong order.
    for rows in [rows, first_rows] {
        apply(&mut new, &StoreCommand::Import { id, range, rows });
    }

    assert_eq!(
        [old.read(1), new.read(1)],
        [StoreAnswer::WrongGroup, StoreAnswer::WrongGroup]
    );
    apply(&mut new, &StoreCommand::Activate { id, range });
    assert_eq!(
        [0, 1].map(|key| new.read(key)),
        [10, 12].map(|value| StoreAnswer::Done(Answer::Value(Some(value))))
    );
    assert_eq!(
        apply(&mut new, &cas),
        StoreAnswer::Done(Answer::Written),
        "a retry gets the first answer"
    );
    apply(&mut old, &StoreCommand::Release { id, range });
    assert!(export_rows(&mut old).0.is_empty());
}

/// The oracle stores the latest step and the state of each single key.
fn ranges_act_like_single_keys(steps: Vec<(u8, u8, u8, u8)>) -> bool {
    let mut store = create_store(Some(ALL_KEYS));
    let mut keys = [((0, false), true); KEYS as usize];
    steps.into_iter().all(|(kind, id, one, other)| {
        let one = u32::from(one) % KEYS;
        let other = u32::from(other) % KEYS;
        let id = MoveId(u32::from(id % 16) + 1);
        let range = KeyRange {
            start: one.min(other),
            end: one.max(other) + 1,
        };

        let (command, is_final, serves) = match kind % 6 {
            0 => (
                StoreCommand::Import {
                    id,
                    range,
                    rows: Rows::default(),
                },
                false,
                false,
            ),
            1 => (
                StoreCommand::Freeze {
                    id,
                    range,
                    since: 0,
                    max: 1,
                },
                false,
                false,
            ),
            2 => (StoreCommand::Activate { id, range }, true, true),
            3 => (StoreCommand::Unfreeze { id, range }, true, true),
            4 => (StoreCommand::Release { id, range }, true, false),
            _ => (StoreCommand::Discard { id, range }, true, false),
        };

        let affected = &mut keys[range.start as usize..range.end as usize];
        let is_outdated = affected.iter().any(|(stamp, _)| *stamp > (id.0, is_final));
        if !is_outdated {
            affected.fill(((id.0, is_final), serves));
        }

        (apply(&mut store, &command) == StoreAnswer::Outdated) == is_outdated
            && (0..)
                .zip(keys)
                .all(|(key, (_, serves))| store.accepts_key(key) == serves)
    })
}

#[test]
fn store_rejects_exactly_the_outdated_steps() {
    check_property(
        100,
        ranges_act_like_single_keys as fn(Vec<(u8, u8, u8, u8)>) -> bool,
    );
}

fn list_shards(map: &ShardMap) -> Vec<(u32, u32)> {
    map.current
        .shards
        .iter()
        .map(|shard| (shard.range.start, shard.group.0))
        .collect()
}

fn apply_all(map: &mut ShardMap, commands: &[MapCommand]) {
    for command in commands.iter() {
        assert_eq!(map.apply(command), None);
    }
}

#[test]
fn map_decides_each_move_once() {
    use MapCommand::{Abort, Commit, Finish, Move};
    let (_, mut map) = create_map();
    apply_all(
        &mut map,
        &[
            Move {
                key: 1,
                to: GroupId(2),
            },
            Finish(MoveId(1)),
            Abort(MoveId(1)),
            Commit(MoveId(1)),
        ],
    );
    assert_eq!(
        map.current.shards[0].moving.map(|moving| moving.phase),
        Some(MovePhase::Aborted)
    );
    apply_all(
        &mut map,
        &[
            Finish(MoveId(1)),
            Move {
                key: 1,
                to: GroupId(1),
            },
            Commit(MoveId(2)),
            Abort(MoveId(2)),
        ],
    );
    assert_eq!(list_shards(&map), [(0, 1), (4, 1), (8, 2)]);
}

#[test]
fn merge_first_moves_the_second_shard() {
    let (_, mut map) = create_map();
    apply_all(
        &mut map,
        &[
            MapCommand::Merge { key: 0 },
            MapCommand::Split { key: 6 },
            MapCommand::Split { key: 10 },
        ],
    );
    assert_eq!(
        list_shards(&map),
        [(0, 0), (4, 1), (8, 2), (10, 2)],
        "a moving shard does not split"
    );
    apply_all(
        &mut map,
        &[MapCommand::Commit(MoveId(1)), MapCommand::Finish(MoveId(1))],
    );
    assert_eq!(list_shards(&map), [(0, 0), (8, 2), (10, 2)]);
}

#[test]
fn planned_move_is_repeated_after_a_rollback() {
    use MapCommand::{Abort, Commit, Finish, RemoveGroup};
    let (_, mut map) = create_map();
    apply_all(
        &mut map,
        &[RemoveGroup(GroupId(1)), Abort(MoveId(1)), Finish(MoveId(1))],
    );
    apply_all(&mut map, &[Commit(MoveId(2)), Finish(MoveId(2))]);
    assert!(
        map.current
            .shards
            .iter()
            .all(|shard| shard.group != GroupId(1) && shard.moving.is_none())
    );
    apply_all(
        &mut map,
        &[RemoveGroup(GroupId(0)), RemoveGroup(GroupId(2))],
    );
    assert_eq!(map.members, [GroupId(2)], "the last group stays");
}

#[test]
fn router_fetches_the_map_after_a_refusal() {
    let (layout, mut map) = create_map();
    let mut router = Router::new(layout.clone(), map.current.clone(), None);
    let mut draws = RandomStream::new(Seed(1), RandomStreamId::Node(NodeId(0)));
    let request = (ClientId(0), RequestId(1));
    let now = SimTime::ZERO;
    let operation = SessionOperation {
        session: 0,
        sequence: 1,
        operation: Operation::Read { key: 0 },
    };

    router.on_operation(request, operation, now, &mut draws);
    let mut respond = |router: &mut Router, response| {
        let Some(RouterOutput::Send {
            server,
            request: sent,
        }) = router.outbox.pop()
        else {
            panic!("no request")
        };

        router.on_response(server, request, &response, now, &mut draws);
        if let Request::Serve { replica, .. } = sent {
            replica.group
        } else {
            GroupId::MAP
        }
    };

    apply_all(
        &mut map,
        &[
            MapCommand::Move {
                key: 0,
                to: GroupId(2),
            },
            MapCommand::Commit(MoveId(1)),
        ],
    );

    let refusal = Response::Answer(StoreAnswer::WrongGroup);
    let old_map = MapVersion::from_layout(&layout);
    let responses = [
        refusal.clone(),
        Response::Map(map.current),
        refusal,
        Response::Map(old_map),
    ];
    let receivers = responses.map(|response| respond(&mut router, response));
    assert_eq!(
        receivers,
        [GroupId(0), GroupId::MAP, GroupId(2), GroupId::MAP]
    );
    assert!(
        matches!(
            router.outbox[..],
            [RouterOutput::Reply(Reply::Elsewhere(None))]
        ),
        "the older map is ignored"
    );
}

#[test]
fn gap_in_the_map_is_a_violation() {
    struct Found(Violations);
    impl Monitor<()> for Found {
        fn observe(&mut self, _: SimTime, _: NodeId, (): &()) {}

        fn violations(&self) -> &Violations {
            &self.0
        }
    }

    let (layout, shard_map) = create_map();
    let mut map = shard_map.current;
    let mut invariants = ShardInvariants::new(&layout, map.clone());
    let mut found = Found(Violations::default());
    Arc::make_mut(&mut map.shards).remove(1);
    invariants.on_map(
        SimTime::ZERO,
        &MapVersion { version: 1, ..map },
        &mut found.0,
    );

    let detail = &found.violation(MAP_CONSISTENCY.name).unwrap().detail;
    assert_eq!(
        detail,
        "a shard ends before key 4, but the next starts at key 8"
    );
}

#[test]
fn origin_survives_its_encoding() {
    for (client, node) in [
        (ClientId(0), None),
        (ClientId(9_999), Some(NodeId(0))),
        (Origin::CONTROLLER, Some(NodeId(999))),
    ] {
        assert_eq!(
            Origin::decode(Origin { client, node }.encode()),
            Origin { client, node }
        );
    }
}
