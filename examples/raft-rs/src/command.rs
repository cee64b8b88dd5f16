//! The log contains the requests of clients as bytes.

use atropos::replication::{KvCommand, KvMachine, KvOp, KvRequest, KvResponse, SessionId};

/// The first number of an entry is the kind of the request.
const OPEN_SESSION: i64 = 0;
const READ: i64 = 1;
const WRITE: i64 = 2;
const CAS: i64 = 3;
const CREATE: i64 = 4;

pub fn encode(request: &KvRequest) -> Vec<u8> {
    let numbers = match *request {
        KvRequest::OpenSession => vec![OPEN_SESSION],
        KvRequest::Read { key } => vec![READ, key.into()],
        KvRequest::Propose(KvCommand {
            session,
            sequence,
            op,
        }) => {
            let (kind, key, values) = match op {
                KvOp::Read { key } => (READ, key, vec![]),
                KvOp::Write { key, value } => (WRITE, key, vec![value]),
                KvOp::Cas { key, old, new } => (CAS, key, vec![old, new]),
                KvOp::Create { key, value } => (CREATE, key, vec![value]),
            };

            [
                vec![kind, key.into(), session.0.into(), sequence.into()],
                values,
            ]
            .concat()
        }
    };

    numbers.into_iter().flat_map(i64::to_le_bytes).collect()
}

/// # Panics
/// The function panics if `bytes` is not the result of [`encode`].
pub fn decode(bytes: &[u8]) -> KvRequest {
    let (chunks, _) = bytes.as_chunks::<8>();
    let numbers: Vec<i64> = chunks
        .iter()
        .map(|chunk| i64::from_le_bytes(*chunk))
        .collect();

    let propose = |session, sequence, op| {
        KvRequest::Propose(KvCommand {
            session: SessionId(session as u32),
            sequence: sequence as u32,
            op,
        })
    };

    match numbers[..] {
        [OPEN_SESSION] => KvRequest::OpenSession,
        [READ, key] => KvRequest::Read { key: key as u32 },
        [READ, key, session, sequence] => {
            propose(session, sequence, KvOp::Read { key: key as u32 })
        }
        [WRITE, key, session, sequence, value] => propose(
            session,
            sequence,
            KvOp::Write {
                key: key as u32,
                value,
            },
        ),
        [CAS, key, session, sequence, old, new] => propose(
            session,
            sequence,
            KvOp::Cas {
                key: key as u32,
                old,
                new,
            },
        ),
        [CREATE, key, session, sequence, value] => propose(
            session,
            sequence,
            KvOp::Create {
                key: key as u32,
                value,
            },
        ),
        _ => panic!("an entry with unknown content: {numbers:?}"),
    }
}

/// Returns no response if the client has already sent a later command.
pub fn apply(bytes: &[u8], machine: &mut KvMachine) -> Option<KvResponse> {
    match decode(bytes) {
        KvRequest::OpenSession => Some(KvResponse::Opened(machine.sessions.open_session())),
        KvRequest::Propose(command) => machine.apply(&command),
        KvRequest::Read { key } => Some(KvResponse::Done(machine.read(key))),
    }
}
