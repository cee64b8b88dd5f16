//! The interface between a replicated log and the state that the log replicates.

use std::fmt::Debug;
use std::hash::Hash;

use super::{ClientSessions, SessionId};
use crate::base::NodeId;
use crate::history::Value;
use crate::process::Payload;

/// The state that Raft, Multi-Paxos or primary/secondary replication replicates. By default, these
/// protocols replicate a [`KvMachine`](super::KvMachine).
///
/// A state machine must be deterministic: the same commands must produce the same state on every
/// replica.
///
/// ```
/// use atropos::protocols::raft::Raft;
/// use atropos::replication::{LogResponse, StateMachine};
///
/// #[derive(Clone, Default, Debug)]
/// struct Counter(u64);
///
/// impl StateMachine for Counter {
///     type Command = u64;
///     type Answer = u64;
///
///     fn create_empty(_max_sessions: usize, _has_digest: bool) -> Self { Counter(0) }
///     fn apply(&mut self, increment: &u64) -> Option<LogResponse<u64>> {
///         self.0 += increment;
///         Some(LogResponse::Done(self.0))
///     }
///     fn read(&self, _key: u32) -> u64 { self.0 }
///     fn digest(&self) -> u64 { self.0 }
///     fn size(&self) -> u64 { 8 }
/// }
///
/// type ReplicatedCounter = Raft<Counter>;
/// ```
pub trait StateMachine: Clone + Debug {
    /// Changes the state. A command can occur in the log twice, because clients repeat requests.
    type Command: Payload + Eq;

    /// The result of a command or of a read.
    type Answer: Payload + Eq;

    /// Returns the state before the first command. Only monitors need the digest.
    fn create_empty(max_sessions: usize, has_digest: bool) -> Self;

    /// Applies a committed command. Returns `None` if the client no longer waits for a response.
    fn apply(&mut self, command: &Self::Command) -> Option<LogResponse<Self::Answer>>;

    /// Answers a read, which needs no log entry.
    fn read(&self, key: u32) -> Self::Answer;

    /// A hash of the state, with which the invariant `replica-equality` compares replicas.
    fn digest(&self) -> u64;

    /// The size of a snapshot in bytes.
    fn size(&self) -> u64;

    /// Returns the state that a snapshot stores.
    fn create_snapshot(&self) -> Self {
        self.clone()
    }

    /// Returns the sessions that [`LogRequest::OpenSession`] extends. Without sessions, this
    /// request gets no response.
    fn sessions_mut(&mut self) -> Option<&mut ClientSessions> {
        None
    }

    /// Applies a command even if it is a duplicate. Only planted bugs call this function.
    fn apply_without_session(
        &mut self,
        command: &Self::Command,
    ) -> Option<LogResponse<Self::Answer>> {
        self.apply(command)
    }

    /// Returns the name and the value of each part of the state. If the digests of two replicas
    /// differ, the explanation shows the parts that differ.
    fn list_parts(&self) -> Vec<(String, String)> {
        vec![("the state machine".to_owned(), format!("{self:?}"))]
    }

    /// Returns the values of the keys `0..keys` for the check `convergence`.
    fn list_values(&self, keys: u32) -> Option<Vec<Value>> {
        let _ = keys;
        None
    }
}

/// A client's request to a replicated log.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum LogRequest<C> {
    /// Asks for a session, in which a retried command takes effect only once.
    OpenSession,
    /// Asks the leader to replicate a command and apply it.
    Propose(C),
    /// Asks for the result of [`StateMachine::read`].
    Read {
        /// The key to read.
        key: u32,
    },
}

/// The response to a [`LogRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum LogResponse<A> {
    /// The answer of the state machine to a command or a read.
    Done(A),
    /// The response to [`LogRequest::OpenSession`].
    Opened(SessionId),
    /// The session of the command has ended. An earlier attempt may or may not have taken effect.
    SessionEnded,
    /// The client must try another node. A deposed leader's command may still take effect.
    NotLeader {
        /// The current leader, if the node knows it.
        leader: Option<NodeId>,
    },
}

/// The kind and the number of a request.
const HEADER_BYTES: u32 = 9;

super::payload_sizes! { impl[C: Payload] LogRequest<C> as LogRequest:
    OpenSession => HEADER_BYTES,
    Propose(command) => HEADER_BYTES + command.size(),
    Read => HEADER_BYTES + 4,
}

super::payload_sizes! { impl[A: Payload] LogResponse<A> as LogResponse:
    Done(answer) => HEADER_BYTES + answer.size(),
    Opened | SessionEnded | NotLeader => HEADER_BYTES + 8,
}
