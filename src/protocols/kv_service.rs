//! Translates client operations into requests to a replicated key-value store. Before its first
//! write, a client opens a session with a separate request, which is also replicated through the
//! log.

use crate::process::Process;
use crate::replication::{KvAnswer, KvCommand, KvOp, KvRequest, KvResponse, SessionId};
use crate::workload::{Answer, Operation, Reply, Service};

/// Connects the standard clients to a replicated key-value store. Each write belongs to a client
/// session, so that a retried write takes effect only once.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct KvService {
    /// True if clients may send reads to any node. Otherwise they send reads to the leader.
    pub any_node_reads: bool,
}

impl KvService {
    /// The [kinds](crate::process::Payload::kind) of all requests and responses. A protocol adds
    /// them to its own message kinds.
    pub const MESSAGE_KINDS: &'static [&'static str] = &[
        "OpenSession",
        "Propose",
        "Read",
        "Done",
        "Opened",
        "SessionEnded",
        "NotLeader",
    ];
}

impl<P: Process<Request = KvRequest, Response = KvResponse>> Service<P> for KvService {
    fn open(&self, operation: Operation) -> Option<KvRequest> {
        (!matches!(operation, Operation::Read { .. })).then_some(KvRequest::OpenSession)
    }

    fn request(&self, session: u32, sequence: u32, operation: Operation) -> KvRequest {
        let op = match operation {
            Operation::Read { key } => return KvRequest::Read { key },
            Operation::Write { key, value } => KvOp::Write { key, value },
            Operation::Cas { key, old, new } => KvOp::Cas { key, old, new },
            Operation::Propose { .. } => unreachable!("`Propose` is for single-decree Paxos"),
        };

        KvRequest::Propose(KvCommand {
            session: SessionId(session),
            sequence,
            op,
        })
    }

    fn can_any_node_serve(&self, operation: Operation) -> bool {
        self.any_node_reads && matches!(operation, Operation::Read { .. })
    }

    fn reply(&self, response: KvResponse) -> Reply {
        match response {
            KvResponse::Done(KvAnswer::Value(value)) => Reply::Done(Answer::Value(value)),
            KvResponse::Done(KvAnswer::Written) => Reply::Done(Answer::Written),
            KvResponse::Done(KvAnswer::CasFailed) => Reply::Done(Answer::CasFailed),
            KvResponse::Opened(SessionId(session)) => Reply::Opened(session),
            KvResponse::SessionEnded => Reply::Lost,
            KvResponse::NotLeader { leader } => Reply::Elsewhere(leader),
        }
    }
}
