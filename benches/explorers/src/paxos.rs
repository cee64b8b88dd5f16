//! A register on one instance of Paxos, which both explorers drive.
//!
//! It has the states of Stateright's example: three servers that each propose at most once, no disk
//! and no timer. Client `i` writes at server `i`, and then reads at server `i + 1`.

pub(crate) const SERVERS: u8 = 3;
const MAJORITY: usize = 2;

/// The round and its server.
type Ballot = (u8, u8);
/// A proposal is the client that writes.
type Accepted = Option<(Ballot, u8)>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum Message {
    Write,
    Read,
    Written,
    /// With the client that has written the value.
    Value(u8),
    Prepare(Ballot),
    Promise(Ballot, Accepted),
    Accept(Ballot, u8),
    Vote(Ballot),
    Decide(Ballot, u8),
}

#[derive(Clone, Copy)]
pub(crate) enum Receiver {
    Server(u8),
    Client(u8),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Server {
    ballot: Ballot,
    proposal: Option<u8>,
    promises: [Option<Accepted>; SERVERS as usize],
    votes: [bool; SERVERS as usize],
    accepted: Accepted,
    is_decided: bool,
}

impl Server {
    /// `from` is the number of a client or of a server, as the message demands.
    pub(crate) fn handle(
        &mut self,
        [id, from]: [u8; 2],
        message: Message,
        send: &mut dyn FnMut(Receiver, Message),
    ) {
        let mut tell_peers = |message| {
            for peer in (0..SERVERS).filter(|peer| *peer != id) {
                send(Receiver::Server(peer), message);
            }
        };

        match (message, self.accepted) {
            (Message::Read, Some((_, writer))) if self.is_decided => {
                send(Receiver::Client(from), Message::Value(writer));
            }
            _ if self.is_decided => {}
            (Message::Write, accepted) if self.proposal.is_none() => {
                self.proposal = Some(from);
                self.ballot = (self.ballot.0 + 1, id);
                self.promises[usize::from(id)] = Some(accepted);
                tell_peers(Message::Prepare(self.ballot));
            }
            (Message::Prepare(ballot), accepted) if ballot > self.ballot => {
                self.ballot = ballot;
                send(Receiver::Server(from), Message::Promise(ballot, accepted));
            }
            (Message::Promise(ballot, accepted), _) if ballot == self.ballot => {
                self.promises[usize::from(from)] = Some(accepted);

                if self.promises.iter().flatten().count() == MAJORITY {
                    let latest = self.promises.iter().flatten().flatten().max();
                    self.proposal = latest.map(|(_, writer)| *writer).or(self.proposal);

                    let writer = self.proposal.expect("the server has proposed");
                    self.accepted = Some((ballot, writer));
                    self.votes[usize::from(id)] = true;
                    tell_peers(Message::Accept(ballot, writer));
                }
            }
            (Message::Accept(ballot, writer), _) if ballot >= self.ballot => {
                self.ballot = ballot;
                self.accepted = Some((ballot, writer));
                send(Receiver::Server(from), Message::Vote(ballot));
            }
            (Message::Vote(ballot), _) if ballot == self.ballot => {
                self.votes[usize::from(from)] = true;

                if self.votes.iter().filter(|vote| **vote).count() == MAJORITY {
                    let writer = self.proposal.expect("the server has proposed");
                    self.is_decided = true;
                    tell_peers(Message::Decide(ballot, writer));
                    send(Receiver::Client(writer), Message::Written);
                }
            }
            (Message::Decide(ballot, writer), _) => {
                self.ballot = ballot;
                self.accepted = Some((ballot, writer));
                self.is_decided = true;
            }
            _ => {}
        }
    }
}
