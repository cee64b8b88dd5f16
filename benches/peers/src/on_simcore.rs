//! Runs W1 to W3 on simcore, with callbacks, which are faster than its async mode.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use serde::Serialize;
use simcore::{Event, EventHandler, EventId, SimulationContext};

use crate::workload::{
    Choices, GOSSIP_LATENCY_MAX, GOSSIP_LATENCY_MIN, GOSSIP_RETRY, HEARTBEAT_INTERVAL, LATENCY,
    Progress, SEED, Simulation, Traffic, Workload,
};

#[derive(Clone, Serialize)]
struct Message([u64; 2]);

#[derive(Clone, Serialize)]
struct Timer;

pub(crate) fn start(workload: Workload) -> Option<Simulation> {
    let Workload::Messages(traffic) = workload else {
        return None;
    };

    let mut simulation = simcore::Simulation::new(SEED);
    let delivered = Rc::new(Cell::new(0));
    for id in 0..traffic.nodes() {
        let name = format!("n{id}");
        let mut node = Node {
            traffic,
            ctx: simulation.create_context(&name),
            choices: Choices::of_node(id),
            election_timer: None,
            delivered: Rc::clone(&delivered),
        };
        assert_eq!(node.ctx.id(), id, "simcore numbers its components from 0");

        node.start();
        simulation.add_handler(name, Rc::new(RefCell::new(node)));
    }

    Some(Box::new(move |messages| {
        let goal = delivered.get() + messages;
        while delivered.get() < goal {
            assert!(simulation.step(), "the workload never ends");
        }

        Progress {
            units: delivered.get(),
            simulated_time: Duration::from_secs_f64(simulation.time()),
        }
    }))
}

struct Node {
    traffic: Traffic,
    ctx: SimulationContext,
    choices: Choices,
    election_timer: Option<EventId>,
    delivered: Rc<Cell<u64>>,
}

impl EventHandler for Node {
    fn on(&mut self, event: Event) {
        if event.data.is::<Message>() {
            self.delivered.set(self.delivered.get() + 1);
            self.on_message(event.src);
        } else {
            self.on_timer();
        }
    }
}

impl Node {
    fn start(&mut self) {
        match (self.traffic, self.ctx.id()) {
            (Traffic::PingPong, 0) => self.send(1, LATENCY.as_secs_f64()),
            (Traffic::PingPong, _) => {}
            (Traffic::Gossip { nodes }, _) => self.pass_on_rumour(nodes),
            (Traffic::Heartbeats, 0) => self.send_heartbeats(),
            (Traffic::Heartbeats, _) => self.reset_election_timer(),
        }
    }

    fn on_message(&mut self, from: u32) {
        match self.traffic {
            Traffic::PingPong => self.send(from, LATENCY.as_secs_f64()),
            Traffic::Gossip { nodes } => self.pass_on_rumour(nodes),
            Traffic::Heartbeats => self.reset_election_timer(),
        }
    }

    fn on_timer(&mut self) {
        match (self.traffic, self.ctx.id()) {
            (Traffic::Gossip { nodes }, _) => self.pass_on_rumour(nodes),
            (Traffic::Heartbeats, 0) => self.send_heartbeats(),
            _ => unreachable!("heartbeats reset each election timer before it fires"),
        }
    }

    fn pass_on_rumour(&mut self, nodes: u32) {
        if self.choices.loses_rumour() {
            self.ctx.emit_self(Timer, GOSSIP_RETRY.as_secs_f64());
        } else {
            let to = self.choices.draw_receiver(nodes);
            let latencies = GOSSIP_LATENCY_MIN.as_secs_f64()..GOSSIP_LATENCY_MAX.as_secs_f64();
            self.send(to, self.ctx.gen_range(latencies));
        }
    }

    fn send_heartbeats(&self) {
        for follower in 1..self.traffic.nodes() {
            self.send(follower, LATENCY.as_secs_f64());
        }
        self.ctx.emit_self(Timer, HEARTBEAT_INTERVAL.as_secs_f64());
    }

    fn reset_election_timer(&mut self) {
        if let Some(timer) = self.election_timer {
            self.ctx.cancel_event(timer);
        }

        let timeout = self.choices.draw_election_timeout();
        self.election_timer = Some(self.ctx.emit_self(Timer, timeout.as_secs_f64()));
    }

    fn send(&self, to: u32, latency_s: f64) {
        self.ctx.emit(Message([0; 2]), to, latency_s);
    }
}
