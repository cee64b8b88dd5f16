//! Allocations of the engine: none for an event in steady state, at most one for an operation of
//! Raft, and at most 512 bytes for an idle node.

use allocation_counter::measure;
use atropos::base::{SimDuration, SimTime};
use atropos::engine::World;
use atropos::process::Process;

use crate::workloads::{gossip, heartbeats, ping_pong, raft};

/// The number of allocations in `events` events, after a warm-up of four times as many.
fn in_steady_state<P: Process>(mut world: World<P>, events: u64) -> u64 {
    world.run_until(SimTime::MAX, 4 * events, &mut ());
    measure(|| assert!(!world.run_until(SimTime::MAX, 5 * events, &mut ()))).count_total
}

#[test]
#[ignore = "slow tier"]
fn events_do_not_allocate_in_steady_state() {
    assert_eq!(in_steady_state(ping_pong::world(), 10_000), 0, "ping-pong");
    assert_eq!(
        in_steady_state(heartbeats::world(), 10_000),
        0,
        "heartbeats"
    );

    // Arrays of timers still grow occasionally, when a node has more timers than ever before.
    for nodes in [5, 100, 300] {
        let grown = in_steady_state(gossip::world_of(nodes, 1), 1_000_000);
        assert!(
            grown <= 20,
            "gossip among {nodes}: {grown} allocations in a million events"
        );
    }
}

#[test]
fn raft_operation_allocates_at_most_once() {
    for nodes in [3, 5] {
        let mut world = raft::world(nodes);
        let mut historian = raft::Historian::default();
        let end = world.now() + SimDuration::from_secs(2);
        let allocations =
            measure(|| assert!(world.run_until(end, u64::MAX, &mut historian))).count_total;
        let operations = historian.recorder.counts().ok;
        assert!(operations > 1_000);
        assert!(
            allocations <= operations,
            "{nodes} nodes: {allocations} for {operations} operations"
        );
    }
}

/// Includes the node, its process, its random stream, and its timer in the queue.
#[test]
fn idle_node_uses_at_most_512_bytes() {
    const NODES: u32 = 20_000;
    let mut world = None;
    let info = measure(|| {
        let mut fresh = heartbeats::world_of(NODES);
        fresh.run_until(SimTime::ZERO, u64::MAX, &mut ());
        world = Some(fresh);
    });
    let bytes = info.bytes_current / i64::from(NODES);
    assert!((64..=512).contains(&bytes), "{bytes} bytes a node");
}
