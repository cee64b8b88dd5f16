//! CASPaxos (Rystsov, 2018). `docs/guides/real-protocol.md` builds this program step by step.

use std::collections::{BTreeMap, BTreeSet};

use atropos::base::Ballot;
use atropos::prelude::*;

protocol! {
    /// CASPaxos: replicated registers without a leader and without a log.
    pub(crate) const CASPAXOS: Protocol<Node> = "caspaxos";

    settings {
        /// Shortest time after which a proposer begins another round. It doubles with each retry.
        retry_after: SimDuration = "20ms", KeyKind::TIMEOUT;
        /// Upper limit of the doubled `retry_after`.
        max_retry_after: SimDuration = "1s", KeyKind::TIMEOUT;
    }
    bugs {
        forgets_promise: "An acceptor keeps its promise only in memory.",
    }
    moments {
        PROMISED: "An acceptor has promised a ballot. The peer is the proposer.",
        CHOSEN: "A majority has accepted the state of a proposer.",
    }
    invariants {
        versions_form_chain: "No two rounds choose a state with the same version.",
    }
    variations {
        retry_after: ["5ms", "100ms"],
    }
}

messages! {
    enum Message {
        /// Asks for a promise to ignore lower ballots.
        Prepare { ballot: Ballot },
        /// `accepted` is the ballot in which the acceptor has accepted `state`.
        Promise { ballot: Ballot, accepted: Ballot, state: State },
        Accept { ballot: Ballot, state: State },
        Accepted { ballot: Ballot },
        /// The acceptor has promised a higher ballot.
        Rejected { promised: Ballot },
    }

    /// The replicated data. Each round that succeeds increases `version` by one.
    #[derive(Default)]
    struct State {
        version: u64,
        registers: Registers,
    }

    /// All that a node stores on its disk. `accepted` is never above `promised`.
    #[derive(Default)]
    struct Acceptor {
        promised: Ballot,
        accepted: Ballot,
        state: State,
    }
}

/// Each node is an acceptor and a proposer.
struct Node {
    config: Config,
    acceptor: Acceptor,
    /// The requests without a response. While there are some, the timer is set.
    waiting: Vec<ClientRequest>,
    /// The ballot of the latest round of this proposer.
    ballot: Ballot,
    /// The highest ballot that a rejection has named.
    rejected_by: Ballot,
    phase: Phase,
    /// The number of rounds that have timed out since the last success.
    retries: u32,
}

enum Phase {
    Idle,
    Preparing {
        /// For each acceptor, its accepted ballot and state.
        promises: BTreeMap<NodeId, (Ballot, State)>,
    },
    Accepting {
        version: u64,
        /// The results of the first requests in `waiting`.
        answers: Vec<Answer>,
        acceptors: BTreeSet<NodeId>,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct RetryTimer;

#[derive(Clone, Debug)]
struct Chosen {
    ballot: Ballot,
    version: u64,
}

impl Node {
    fn on_prepare(&mut self, proposer: NodeId, ballot: Ballot, ctx: &mut Context<Self>) {
        self.acceptor.promised = ballot;
        if !self.config.bugs.forgets_promise {
            ctx.persist(self.acceptor.clone());
        }

        let promise = Message::Promise {
            ballot,
            accepted: self.acceptor.accepted,
            state: self.acceptor.state.clone(),
        };
        ctx.send(proposer, promise);
        ctx.report_moment(&PROMISED, Some(proposer));
    }

    fn on_accept(&mut self, from: NodeId, ballot: Ballot, state: State, ctx: &mut Context<Self>) {
        self.acceptor = Acceptor {
            promised: ballot,
            accepted: ballot,
            state,
        };

        ctx.compact(vec![self.acceptor.clone()]);
        ctx.send(from, Message::Accepted { ballot });
    }
}

impl Node {
    fn begin_round(&mut self, ctx: &mut Context<Self>) {
        let highest = self.acceptor.promised.max(self.rejected_by);
        let ballot = highest.next_ballot_for_node(ctx.id());
        self.ballot = ballot;
        self.phase = Phase::Preparing {
            promises: BTreeMap::new(),
        };

        // The node's own promise reaches the disk first, so no restart can reuse the ballot.
        self.on_prepare(ctx.id(), ballot, ctx);
        for node in self.config.node_ids() {
            if node != ctx.id() {
                ctx.send(node, Message::Prepare { ballot });
            }
        }

        // With equal timeouts, two proposers could interrupt each other for ever.
        let doubled = self.config.retry_after * 2u64.saturating_pow(self.retries);
        let shortest = doubled.min(self.config.max_retry_after).as_ns();
        let timeout = ctx.random().between(shortest, 2 * shortest);
        ctx.set_timer(RetryTimer, SimDuration::from_ns(timeout));
    }

    fn on_promise(&mut self, from: NodeId, promise: (Ballot, State), ctx: &mut Context<Self>) {
        let Phase::Preparing { promises } = &mut self.phase else {
            return;
        };

        promises.insert(from, promise);
        if promises.len() < self.config.majority() {
            return;
        }

        // The state with the highest ballot contains every change that may have been chosen.
        let latest = promises.values().max_by_key(|(accepted, _)| *accepted);
        let mut state = latest.expect("a majority has promised").1.clone();
        state.version += 1;

        let mut answers = Vec::new();
        for request in &self.waiting {
            answers.push(state.registers.execute(*request));
        }

        self.phase = Phase::Accepting {
            version: state.version,
            answers,
            acceptors: BTreeSet::new(),
        };

        let ballot = self.ballot;
        for node in self.config.node_ids() {
            let state = state.clone();
            ctx.send(node, Message::Accept { ballot, state });
        }
    }

    fn on_accepted(&mut self, from: NodeId, ctx: &mut Context<Self>) {
        let Phase::Accepting {
            version,
            answers,
            acceptors,
        } = &mut self.phase
        else {
            return;
        };

        acceptors.insert(from);
        if acceptors.len() < self.config.majority() {
            return;
        }

        ctx.observe(Chosen {
            ballot: self.ballot,
            version: *version,
        });
        ctx.report_moment(&CHOSEN, None);

        for (request, answer) in self.waiting.drain(..answers.len()).zip(answers) {
            ctx.reply(request.client, request.id, Reply::Done(*answer));
        }

        self.phase = Phase::Idle;
        self.retries = 0;
        ctx.cancel_timer(RetryTimer);

        if !self.waiting.is_empty() {
            self.begin_round(ctx);
        }
    }
}

impl Process for Node {
    type Config = Config;
    type Message = Message;
    type Record = Acceptor;
    type Request = Operation;
    type Response = Reply;
    type Admin = ();
    type Observation = Chosen;
    type Timer = RetryTimer;

    fn start(config: &Config, mut boot: Boot<Acceptor>, _: &mut Context<Self>) -> Self {
        let mut journal = boot.recover(JournalId::default(), OnCorruption::Stop);

        Node {
            config: config.clone(),
            acceptor: journal.records.pop().unwrap_or_default(),
            waiting: Vec::new(),
            ballot: Ballot::NONE,
            rejected_by: Ballot::NONE,
            phase: Phase::Idle,
            retries: 0,
        }
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        operation: Operation,
        ctx: &mut Context<Self>,
    ) {
        let request = ClientRequest::new(client, id, operation);
        if !self.waiting.contains(&request) {
            self.waiting.push(request);
        }

        if matches!(self.phase, Phase::Idle) {
            self.begin_round(ctx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<Self>) {
        let promised = self.acceptor.promised;
        match message {
            Message::Prepare { ballot } | Message::Accept { ballot, .. } if ballot < promised => {
                ctx.send(from, Message::Rejected { promised });
            }
            Message::Prepare { ballot } => self.on_prepare(from, ballot, ctx),
            Message::Accept { ballot, state } => self.on_accept(from, ballot, state, ctx),
            Message::Rejected { promised } => self.rejected_by = self.rejected_by.max(promised),

            // A late response belongs to an earlier round.
            Message::Promise { ballot, .. } | Message::Accepted { ballot }
                if ballot != self.ballot => {}
            Message::Promise {
                accepted, state, ..
            } => self.on_promise(from, (accepted, state), ctx),
            Message::Accepted { .. } => self.on_accepted(from, ctx),
        }
    }

    fn on_timer(&mut self, _: RetryTimer, ctx: &mut Context<Self>) {
        self.retries += 1;
        self.begin_round(ctx);
    }

    /// Timelines show these variables, and a restart must recover them.
    fn describe_state(&self, state: &mut StateDescription) {
        state.add_durable("promised ballot", self.acceptor.promised);
        state.add_durable("accepted ballot", self.acceptor.accepted);
        state.add_durable("version", self.acceptor.state.version);
    }
}

fn main() -> std::process::ExitCode {
    atropos::cli::run(&Registry::builtin().with(CASPAXOS)).into()
}

/// Each chosen state derives from the previous one. Two states with the same version split the chain.
fn versions_form_chain(
    rounds: &mut BTreeMap<u64, (Origin, Ballot)>,
    origin: Origin,
    &Chosen { ballot, version }: &Chosen,
) -> Result<(), Evidence> {
    if let Some((earlier, other)) = rounds.insert(version, (origin, ballot)) {
        let message = format!("the ballots {other:?} and {ballot:?} both chose version {version}");
        return Err(origin.contradicts(earlier, message));
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use atropos::process::testing::{Output, RecordingHost};

    use super::*;

    #[test]
    fn promise_survives_a_restart() {
        let config = Config::new(3);
        let low = Ballot::new(1, NodeId(1));
        let high = Ballot::new(2, NodeId(2));

        let mut host = RecordingHost::<Node>::new(NodeId(0));
        let mut node = Node::start(&config, host.boot(BootKind::First, 0), &mut host);
        node.on_message(NodeId(2), Message::Prepare { ballot: high }, &mut host);
        assert_eq!(host.outputs, [Output::Persist, Output::Send]);

        let mut node = Node::start(&config, host.boot(BootKind::Restart, 1), &mut host);
        node.on_message(NodeId(1), Message::Prepare { ballot: low }, &mut host);
        assert_eq!(host.messages()[1].kind(), "Rejected");
    }
}
