//! Both models for Stateright: Paxos with its actors, and two-phase commit as a plain model.

use std::borrow::Cow;

use stateright::actor::register::{RegisterActor, RegisterMsg};
use stateright::actor::{Actor, ActorModel, Id, Network, Out};
use stateright::semantics::LinearizabilityTester;
use stateright::semantics::register::Register;
use stateright::{Checker, Expectation, Model, Property};

use crate::commit::Phase;
use crate::paxos::{Message, Receiver, SERVERS, Server};

pub(crate) fn count_states(model: &str, size: usize, threads: usize) -> usize {
    if model == "commit" {
        let checker = Commit(size).checker().threads(threads).spawn_bfs().join();
        checker.assert_properties();
        return checker.unique_state_count();
    }

    let server_count = usize::from(SERVERS);
    let model = ActorModel::new(
        (),
        LinearizabilityTester::<Id, _>::new(Register(char::default())),
    )
    .actors((0..SERVERS).map(|_| RegisterActor::Server(PaxosActor)))
    .actors((0..size).map(|_| RegisterActor::Client {
        put_count: 1,
        server_count,
    }))
    .init_network(Network::new_unordered_nonduplicating([]))
    .property(Expectation::Always, "linearizable", |_, state| {
        state.history.serialized_history().is_some()
    })
    .record_msg_in(RegisterMsg::record_returns)
    .record_msg_out(RegisterMsg::record_invocations);

    let checker = model.checker().threads(threads).spawn_bfs().join();
    checker.assert_properties();
    checker.unique_state_count()
}

#[derive(Clone)]
struct PaxosActor;

impl Actor for PaxosActor {
    type Msg = RegisterMsg<u64, char, Message>;
    type State = Server;
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, _: &mut Out<Self>) -> Server {
        Server::default()
    }

    /// Its clients follow the servers, and derive their values and the ids of their requests from that.
    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<Server>,
        from: Id,
        message: Self::Msg,
        out: &mut Out<Self>,
    ) {
        let [id, from] = [id, from].map(|id| usize::from(id) as u8);
        let (from, message) = match message {
            RegisterMsg::Internal(message) => (from, message),
            RegisterMsg::Put(..) => (from - SERVERS, Message::Write),
            _ => (from - SERVERS, Message::Read),
        };

        let mut next = **state;
        next.handle([id, from], message, &mut |to, message| {
            let to = match to {
                Receiver::Server(id) => id,
                Receiver::Client(id) => id + SERVERS,
            };
            let message = match message {
                Message::Written => RegisterMsg::PutOk(to.into()),
                Message::Value(writer) => {
                    RegisterMsg::GetOk(2 * u64::from(to), (b'A' + writer).into())
                }
                _ => RegisterMsg::Internal(message),
            };
            out.send(usize::from(to).into(), message);
        });

        if next != **state {
            *state = Cow::Owned(next);
        }
    }
}

const MAX_PARTICIPANTS: usize = 12;

/// With the number of participants.
struct Commit(usize);

/// It needs no allocation, unlike that of Stateright's own example, and so is faster.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct CommitState {
    participants: [Phase; MAX_PARTICIPANTS],
    /// A decision is also a message to all participants.
    coordinator: Phase,
    sent_votes: u16,
    noted_votes: u16,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum CommitAction {
    Decides(Phase),
    Notes(usize),
    Enters(usize, Phase),
}

impl Model for Commit {
    type State = CommitState;
    type Action = CommitAction;

    fn init_states(&self) -> Vec<CommitState> {
        vec![CommitState {
            participants: [Phase::Working; MAX_PARTICIPANTS],
            coordinator: Phase::Working,
            sent_votes: 0,
            noted_votes: 0,
        }]
    }

    /// As in atropos, a message without an effect is no step.
    fn actions(&self, state: &CommitState, actions: &mut Vec<CommitAction>) {
        let is_open = state.coordinator == Phase::Working;
        if is_open {
            let has_all_votes = state.noted_votes.count_ones() as usize == self.0;
            actions.push(CommitAction::Decides(Phase::Aborted));
            actions.extend(has_all_votes.then_some(CommitAction::Decides(Phase::Committed)));
        }

        for (id, phase) in state.participants[..self.0].iter().enumerate() {
            if is_open && (state.sent_votes ^ state.noted_votes) >> id & 1 == 1 {
                actions.push(CommitAction::Notes(id));
            }
            if *phase == Phase::Working {
                actions.extend(
                    [Phase::Prepared, Phase::Aborted].map(|next| CommitAction::Enters(id, next)),
                );
            }
            if !is_open && *phase != state.coordinator {
                actions.push(CommitAction::Enters(id, state.coordinator));
            }
        }
    }

    fn next_state(&self, state: &CommitState, action: CommitAction) -> Option<CommitState> {
        let mut next = *state;

        match action {
            CommitAction::Decides(phase) => next.coordinator = phase,
            CommitAction::Notes(id) => next.noted_votes |= 1 << id,
            CommitAction::Enters(id, phase) => {
                next.participants[id] = phase;
                next.sent_votes |= u16::from(phase == Phase::Prepared) << id;
            }
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always("agreement", |_, state: &CommitState| {
            let occurs = |phase| state.participants.contains(&phase);
            !(occurs(Phase::Committed) && occurs(Phase::Aborted))
        })]
    }
}
