//! Two-phase commit as Gray and Lamport specify it ("Consensus on Transaction Commit", 2006).
//!
//! It has one transaction, no clients and no disk. With `n` participants it has 6ⁿ + 4ⁿ + 2ⁿ states:
//!
//! ```sh
//! cargo run --example commit -- explore commit --set nodes=4 --requests 0 --timeouts any --repeats any
//! ```

use std::hash::{Hash, Hasher};
use std::process::ExitCode;

use atropos::prelude::*;

protocol! {
    /// One transaction of a coordinator and its participants.
    pub(crate) const COMMIT: Protocol<Node> = "commit";

    bugs {
        commits_early: "The coordinator commits with the votes of a majority.",
    }
    checks { AGREEMENT }
    simulation = |simulation, _| simulation.with_monitor(Agreement::new());
    explore = true;
}

const COORDINATOR: NodeId = NodeId(0);

messages! {
    pub(crate) enum Message {
        Prepared,
        Commit,
        Abort,
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Phase {
    Working,
    Prepared,
    Committed,
    Aborted,
}

#[derive(Clone, Hash)]
pub(crate) struct Node {
    config: Config,
    phase: Phase,
    /// The bit of each participant whose vote the coordinator has noted.
    votes: u64,
}

impl Node {
    fn enter(&mut self, phase: Phase, ctx: &mut Context<Self>) {
        self.phase = phase;
        for choice in [Phase::Prepared, Phase::Committed, Phase::Aborted] {
            ctx.cancel_timer(choice);
        }

        match (phase, ctx.id()) {
            (Phase::Committed, COORDINATOR) => self.tell_participants(&Message::Commit, ctx),
            (_, COORDINATOR) => self.tell_participants(&Message::Abort, ctx),
            (Phase::Prepared, _) => ctx.send(COORDINATOR, Message::Prepared),
            _ => ctx.observe(phase),
        }
    }

    fn tell_participants(&self, message: &Message, ctx: &mut Context<Self>) {
        for participant in self.config.node_ids().skip(1) {
            ctx.send(participant, message.clone());
        }
    }

    fn count_needed_votes(&self) -> u32 {
        let participants = self.config.nodes - 1;

        match self.config.bugs.commits_early {
            true => participants / 2 + 1,
            false => participants,
        }
    }
}

impl Process for Node {
    type Config = Config;
    type Message = Message;
    type Record = ();
    type Request = Operation;
    type Response = Reply;
    type Admin = ();
    /// The decision of a participant.
    type Observation = Phase;
    /// A node chooses by itself to enter this phase.
    type Timer = Phase;

    fn start(config: &Config, _: Boot<()>, ctx: &mut Context<Self>) -> Self {
        ctx.set_timer(Phase::Aborted, SimDuration::from_secs(1));
        if ctx.id() != COORDINATOR {
            ctx.set_timer(Phase::Prepared, SimDuration::from_ms(10));
        }

        Node {
            config: config.clone(),
            phase: Phase::Working,
            votes: 0,
        }
    }

    fn on_timer(&mut self, phase: Phase, ctx: &mut Context<Self>) {
        self.enter(phase, ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<Self>) {
        match message {
            Message::Prepared if self.phase == Phase::Working => {
                self.votes |= 1 << from.0;

                if self.votes.count_ones() >= self.count_needed_votes() {
                    ctx.set_timer(Phase::Committed, SimDuration::from_ms(1));
                }
            }
            Message::Commit if self.phase != Phase::Committed => self.enter(Phase::Committed, ctx),
            Message::Abort if self.phase != Phase::Aborted => self.enter(Phase::Aborted, ctx),
            _ => {}
        }
    }

    fn on_request(&mut self, _: ClientId, _: RequestId, _: Operation, _: &mut Context<Self>) {}
}

const AGREEMENT: CheckSpec = CheckSpec {
    name: "agreement",
    doc: "No participant commits if another one aborts.",
};

#[derive(Clone)]
struct Agreement {
    commits: u64,
    has_abort: bool,
    violations: Violations,
}

impl Agreement {
    fn new() -> Self {
        Agreement {
            commits: 0,
            has_abort: false,
            violations: Violations::new(&[AGREEMENT]),
        }
    }
}

impl Hash for Agreement {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.commits > 0, self.has_abort).hash(state);
    }
}

impl Monitor<Phase> for Agreement {
    fn observe(&mut self, at: SimTime, node: NodeId, phase: &Phase) {
        self.commits += u64::from(*phase == Phase::Committed);
        self.has_abort |= *phase == Phase::Aborted;

        let result = match self.commits > 0 && self.has_abort {
            true => Err(format!("{node} has {phase:?}, against an earlier decision")),
            false => Ok(()),
        };
        self.violations.record_if_violated(at, AGREEMENT, result);
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    /// Without clients, this is the evidence that the bounds allow any work.
    fn own_workload(&self) -> Option<(&'static str, u64)> {
        Some(("commits", self.commits))
    }
}

fn main() -> ExitCode {
    atropos::cli::run(&Registry::builtin().with(COMMIT)).into()
}
