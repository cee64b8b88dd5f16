//! Runs the workloads of `cargo bench --bench engine`.

use std::time::Duration;

use atropos::base::SimTime;
use atropos::engine::World;
use atropos::process::Process;

use crate::workload::{Progress, Simulation, Traffic, Workload};

#[path = "../../workloads/gossip.rs"]
#[expect(dead_code, reason = "the other simulators lack these link faults")]
mod gossip;
#[path = "../../workloads/heartbeats.rs"]
mod heartbeats;
#[path = "../../workloads/ping_pong.rs"]
mod ping_pong;
#[path = "../../workloads/raft.rs"]
mod raft;

/// The number of events between two looks at the progress.
const EVENTS_PER_STEP: u64 = 1_000;

pub(crate) fn start(workload: Workload) -> Option<Simulation> {
    Some(match workload {
        Workload::Messages(Traffic::PingPong) => deliver_messages(ping_pong::world()),
        Workload::Messages(Traffic::Gossip { nodes }) => {
            deliver_messages(gossip::world_of(nodes, 1))
        }
        Workload::Messages(Traffic::Heartbeats) => deliver_messages(heartbeats::world()),
        Workload::Consensus { nodes } => commit_operations(nodes),
    })
}

fn deliver_messages<P: Process + 'static>(mut world: World<P>) -> Simulation {
    Box::new(move |messages| {
        let goal = world.counters().messages_delivered + messages;
        while world.counters().messages_delivered < goal {
            let events = world.counters().events + EVENTS_PER_STEP;
            world.run_until(SimTime::MAX, events, &mut ());
        }

        Progress {
            units: world.counters().messages_delivered,
            simulated_time: Duration::from_nanos(world.now().as_ns()),
        }
    })
}

fn commit_operations(nodes: u32) -> Simulation {
    let mut world = raft::world(nodes);
    let mut committed = 0;

    Box::new(move |operations| {
        let goal = committed + operations;
        while committed < goal {
            // Each step records a history of the length that a run in a sweep has.
            let mut historian = raft::Historian::default();
            let events = world.counters().events + 20 * EVENTS_PER_STEP;
            world.run_until(SimTime::MAX, events, &mut historian);
            committed += historian.recorder.counts().ok;
        }

        Progress {
            units: committed,
            simulated_time: Duration::from_nanos(world.now().as_ns()),
        }
    })
}
