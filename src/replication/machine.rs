//! A replicated key-value store with client sessions.

use super::kv_store::KvStore;
use super::{LogRequest, LogResponse, StateMachine, payload_sizes};
use crate::base::{HashTable, debug_as_number, mix_bits};
use crate::history::Value;
use crate::process::{Lineage, Payload, extra_value_bytes};

/// A store of integer keys and values, with client sessions. It is the default [`StateMachine`].
#[derive(Clone, Hash, Debug)]
pub struct KvMachine {
    /// The current value of each key that has been written. No operation removes a key.
    store: KvStore,
    /// `None` in a run without monitors.
    evidence: Option<Evidence>,
    /// The open client sessions, which are part of the replicated state.
    pub sessions: ClientSessions,
}

/// What only the checks of a run use.
#[derive(Clone, Hash, Default, Debug)]
struct Evidence {
    /// The sum of the hashes of all key-value pairs.
    digest: u64,
    /// The writes that led to `store`, including overwritten ones.
    lineage: Lineage,
}

impl KvMachine {
    /// Creates an empty store with room for `max_sessions` open sessions. Without `has_digest`, the
    /// store maintains no [digest](Self::digest) and no [lineage](Self::lineage).
    pub fn new(max_sessions: usize, has_digest: bool) -> Self {
        let sessions = ClientSessions::new(max_sessions, has_digest);
        KvMachine {
            store: KvStore::default(),
            evidence: has_digest.then(Evidence::default),
            sessions,
        }
    }

    /// Applies a committed command once. A duplicate receives the stored answer. Returns no
    /// response if the client has already sent a later command.
    pub fn apply(&mut self, command: &KvCommand) -> Option<KvResponse> {
        let KvMachine {
            store,
            evidence,
            sessions,
        } = self;
        sessions.apply_once(command, || execute(store, evidence, command.op))
    }

    /// Applies an operation again at each retry, because `execute` uses no session.
    pub fn execute(&mut self, op: KvOp) -> KvAnswer {
        execute(&mut self.store, &mut self.evidence, op)
    }

    /// Returns the current value of `key` as a [`KvAnswer::Value`].
    pub fn read(&self, key: u32) -> KvAnswer {
        KvAnswer::Value(self.store.get(key))
    }

    /// Returns the values of the keys `0..keys`, with [`Value::Nil`] for a key without a value.
    pub fn values(&self, keys: u32) -> Vec<Value> {
        (0..keys)
            .map(|key| self.store.get(key).map_or(Value::Nil, Value::Int))
            .collect()
    }

    /// Returns a hash of the values and the sessions, or 0 if the machine has no digest.
    pub fn digest(&self) -> u64 {
        self.evidence.as_ref().map_or(0, |evidence| evidence.digest)
            ^ self.sessions.digest().rotate_left(32)
    }

    /// Returns the writes that led to this state, or `None` if the machine has no digest.
    pub fn lineage(&self) -> Option<&Lineage> {
        self.evidence.as_ref().map(|evidence| &evidence.lineage)
    }

    /// Returns the size of a snapshot in bytes.
    pub fn size(&self) -> u64 {
        // In a snapshot, a key-value pair takes 12 bytes, and a session 17 bytes.
        self.store.len() as u64 * u64::from(12 + extra_value_bytes())
            + self.sessions.len() as u64 * 17
    }
}

impl StateMachine for KvMachine {
    type Command = KvCommand;
    type Answer = KvAnswer;

    fn create_empty(max_sessions: usize, has_digest: bool) -> Self {
        KvMachine::new(max_sessions, has_digest)
    }

    #[inline]
    fn apply(&mut self, command: &KvCommand) -> Option<KvResponse> {
        KvMachine::apply(self, command)
    }

    #[inline]
    fn read(&self, key: u32) -> KvAnswer {
        KvMachine::read(self, key)
    }

    #[inline]
    fn digest(&self) -> u64 {
        KvMachine::digest(self)
    }

    fn size(&self) -> u64 {
        KvMachine::size(self)
    }

    fn sessions_mut(&mut self) -> Option<&mut ClientSessions> {
        Some(&mut self.sessions)
    }

    fn apply_without_session(&mut self, command: &KvCommand) -> Option<KvResponse> {
        Some(KvResponse::Done(self.execute(command.op)))
    }

    fn list_parts(&self) -> Vec<(String, String)> {
        let writes = self.lineage().into_iter().flat_map(Lineage::writes);
        let mut keys: Vec<u32> = writes.map(|(key, _)| key).collect();
        keys.sort_unstable();
        keys.dedup();

        let mut parts = Vec::new();
        for key in keys {
            parts.extend(
                self.store
                    .get(key)
                    .map(|value| (format!("key {key}"), value.to_string())),
            );
        }
        for ClientSession {
            id, latest, answer, ..
        } in &self.sessions.open
        {
            parts.push((
                format!("session {id:?}"),
                format!("command {latest}: {answer:?}"),
            ));
        }

        parts.push((
            "opened sessions".to_owned(),
            self.sessions.opened.to_string(),
        ));
        parts.push((
            "uses of sessions".to_owned(),
            self.sessions.uses.to_string(),
        ));
        parts
    }

    fn list_values(&self, keys: u32) -> Option<Vec<Value>> {
        Some(self.values(keys))
    }
}

#[inline(always)]
fn execute(store: &mut KvStore, evidence: &mut Option<Evidence>, op: KvOp) -> KvAnswer {
    match op {
        KvOp::Read { key } => KvAnswer::Value(store.get(key)),
        KvOp::Cas { key, old, .. } if store.get(key) != Some(old) => KvAnswer::CasFailed,
        KvOp::Create { key, .. } if store.get(key).is_some() => KvAnswer::CasFailed,
        KvOp::Write { key, value }
        | KvOp::Cas {
            key, new: value, ..
        }
        | KvOp::Create { key, value } => {
            let before = store.insert(key, value);
            if let Some(Evidence { digest, lineage }) = evidence {
                lineage.add_write(key, value);
                let before = before.map_or(0, |before| hash_key_value_pair(key, before));
                *digest = digest
                    .wrapping_sub(before)
                    .wrapping_add(hash_key_value_pair(key, value));
            }
            KvAnswer::Written
        }
    }
}

fn hash_key_value_pair(key: u32, value: i64) -> u64 {
    mix_bits(mix_bits(u64::from(key)) ^ value.cast_unsigned())
}

/// An operation on one key of a [`KvMachine`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum KvOp {
    /// Returns the value of a key.
    Read {
        /// The key to read.
        key: u32,
    },
    /// Stores a value unconditionally.
    Write {
        /// The key to change.
        key: u32,
        /// The value to store.
        value: i64,
    },
    /// Compare-and-set: stores `new` only if the key has the value `old`.
    Cas {
        /// The key to change.
        key: u32,
        /// The expected value. A key without a value never matches.
        old: i64,
        /// The value to store.
        new: i64,
    },
    /// Stores a value only if the key has no value.
    Create {
        /// The key to create.
        key: u32,
        /// The value to store.
        value: i64,
    },
}

/// An operation with the identity that lets replicas recognize a retry.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct KvCommand {
    /// The session that the client opened before its first command.
    pub session: SessionId,
    /// Sequence numbers increase within a session, but may have gaps.
    pub sequence: u32,
    /// The operation, which takes effect at most once for each sequence number.
    pub op: KvOp,
}

/// The result of a [`KvOp`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum KvAnswer {
    /// The result of a read: `None` if the key has no value.
    Value(Option<i64>),
    /// The operation has stored its value.
    Written,
    /// The condition of a `Cas` or a `Create` did not hold, so the key is unchanged.
    CasFailed,
}

/// Identifies a client session. A state machine numbers its sessions from 1, and reuses no id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u32);

debug_as_number!(SessionId);

/// Replicas apply each command of a session once, despite retries (Ongaro's dissertation, §6.3).
///
/// - A client has at most one pending command, so each session stores only the latest answer.
/// - If there are too many sessions, each replica ends the least recently used session.
/// - Replicas reject commands of an ended session, because they can no longer recognize duplicates.
#[derive(Clone, Hash, Default, Debug)]
pub struct ClientSessions {
    /// The length of `open` at which a new session ends the least recently used one.
    max_sessions: usize,
    /// The number of sessions ever opened, which is also the id of the latest session.
    opened: u32,
    /// Counts opened sessions and their commands. This logical clock is equal on all replicas.
    uses: u64,
    /// The sessions that have not ended, in no particular order.
    open: Vec<ClientSession>,
    /// Invariant: `open[positions[id]].id == id` for each open session, and no other id is a key.
    positions: HashTable<SessionId, u32>,
    /// The wrapping sum of the digests of all open sessions. `None` in a run without monitors.
    digest: Option<u64>,
}

#[derive(Clone, Copy, Hash, Debug)]
struct ClientSession {
    id: SessionId,
    /// The highest sequence number that has been applied, or 0 before the first command.
    latest: u32,
    /// The answer to the command `latest`, which a retry receives again.
    answer: KvAnswer,
    /// The value of `ClientSessions::uses` at the latest use. No two sessions have the same value.
    last_use: u64,
    /// The session's part of `ClientSessions::digest`.
    digest: u64,
}

impl ClientSessions {
    /// Creates an empty table with room for `max_sessions` sessions. `has_digest` makes the
    /// sessions part of the digest of the state machine.
    pub fn new(max_sessions: usize, has_digest: bool) -> Self {
        ClientSessions {
            max_sessions,
            digest: has_digest.then_some(0),
            ..ClientSessions::default()
        }
    }

    /// Opens a session. If the table is full, the least recently used session ends first.
    pub fn open_session(&mut self) -> SessionId {
        if self.open.len() >= self.max_sessions {
            self.end_least_recently_used_session();
        }

        self.opened += 1;
        self.uses += 1;
        let id = SessionId(self.opened);
        let mut session = ClientSession {
            id,
            latest: 0,
            answer: KvAnswer::Written,
            last_use: self.uses,
            digest: 0,
        };

        if let Some(digest) = &mut self.digest {
            session.update_digest(digest);
        }
        self.positions.insert(id, self.open.len() as u32);
        self.open.push(session);

        id
    }

    #[inline]
    fn apply_once(
        &mut self,
        command: &KvCommand,
        execute: impl FnOnce() -> KvAnswer,
    ) -> Option<KvResponse> {
        let KvCommand {
            session: id,
            sequence,
            ..
        } = *command;
        let Some(position) = self.find_position(id) else {
            return Some(KvResponse::SessionEnded);
        };

        let session = &mut self.open[position];
        self.uses += 1;
        session.last_use = self.uses;

        if sequence > session.latest {
            session.latest = sequence;
            session.answer = execute();
            if let Some(digest) = &mut self.digest {
                session.update_digest(digest);
            }
        }

        (sequence == session.latest).then_some(KvResponse::Done(session.answer))
    }

    #[inline(always)]
    fn find_position(&self, id: SessionId) -> Option<usize> {
        // Until a session ends, the sessions are in the order of their ids.
        let usual = (id.0 as usize).wrapping_sub(1);
        if self.open.get(usual).is_some_and(|session| session.id == id) {
            return Some(usual);
        }

        self.positions.get(&id).map(|position| *position as usize)
    }

    #[doc(hidden)]
    pub fn end_least_recently_used_session(&mut self) {
        let Some(position) = (0..self.open.len()).min_by_key(|i| self.open[*i].last_use) else {
            return;
        };

        let ended = self.open.swap_remove(position);
        if let Some(digest) = &mut self.digest {
            *digest = digest.wrapping_sub(ended.digest);
        }
        self.positions.remove(&ended.id);

        if let Some(moved) = self.open.get(position) {
            self.positions.insert(moved.id, position as u32);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    fn digest(&self) -> u64 {
        self.digest.map_or(0, |digest| {
            digest.wrapping_add(mix_bits(u64::from(self.opened)))
        })
    }
}

impl ClientSession {
    /// `sum` is the digest of all sessions.
    fn update_digest(&mut self, sum: &mut u64) {
        let answer = match self.answer {
            KvAnswer::Value(Some(value)) => value.cast_unsigned().wrapping_add(3),
            KvAnswer::Value(None) => 0,
            KvAnswer::Written => 1,
            KvAnswer::CasFailed => 2,
        };
        let id = u64::from(self.id.0) << 32 | u64::from(self.latest);
        let before = std::mem::replace(&mut self.digest, mix_bits(id ^ mix_bits(answer)));
        *sum = sum.wrapping_sub(before).wrapping_add(self.digest);
    }
}

/// A request to a replicated key-value store.
pub type KvRequest = LogRequest<KvCommand>;

/// The response to a [`KvRequest`].
pub type KvResponse = LogResponse<KvAnswer>;

impl KvCommand {
    /// A session, a sequence number, a key and two values.
    pub(crate) const BYTES: u32 = 36;
}

impl Payload for KvCommand {
    #[inline]
    fn size(&self) -> u32 {
        match self.op {
            KvOp::Read { .. } => KvCommand::BYTES,
            _ => KvCommand::BYTES + extra_value_bytes(),
        }
    }
}

payload_sizes! { KvAnswer:
    Value(value) => 8 + value.map_or(0, |_| extra_value_bytes()),
    Written | CasFailed => 8,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::check_property;

    const READ: KvOp = KvOp::Read { key: 0 };

    fn create_state_machine() -> KvMachine {
        KvMachine::new(4, true)
    }

    fn new_command(session: SessionId, sequence: u32, op: KvOp) -> KvCommand {
        KvCommand {
            session,
            sequence,
            op,
        }
    }

    #[test]
    fn retried_command_is_applied_once() {
        let mut machine = create_state_machine();
        let session = machine.sessions.open_session();
        let first = new_command(session, 1, KvOp::Write { key: 0, value: 10 });
        let cas = new_command(
            session,
            2,
            KvOp::Cas {
                key: 0,
                old: 10,
                new: 11,
            },
        );

        machine.apply(&first);
        let done = Some(KvResponse::Done(KvAnswer::Written));
        assert_eq!(machine.apply(&cas), done);
        assert_eq!(
            machine.apply(&cas),
            done,
            "the same answer, although the value is no longer 10"
        );
        assert_eq!(machine.apply(&first), None);
        assert_eq!(machine.read(0), KvAnswer::Value(Some(11)));
    }

    #[test]
    fn sessions_have_independent_sequence_numbers() {
        let mut machine = create_state_machine();
        let one = machine.sessions.open_session();
        let other = machine.sessions.open_session();
        machine.apply(&new_command(one, 5, KvOp::Write { key: 0, value: 1 }));
        machine.apply(&new_command(other, 1, KvOp::Write { key: 0, value: 2 }));
        assert_eq!(machine.read(0), KvAnswer::Value(Some(2)));
        assert_eq!(machine.read(9), KvAnswer::Value(None));
    }

    #[test]
    fn command_of_an_expired_session_has_no_effect() {
        let mut machine = KvMachine::new(1, true);
        let ended = machine.sessions.open_session();
        machine.sessions.open_session();
        let response = machine.apply(&new_command(ended, 1, KvOp::Write { key: 0, value: 1 }));
        assert_eq!(response, Some(KvResponse::SessionEnded));
        assert_eq!(machine.read(0), KvAnswer::Value(None));
    }

    #[test]
    fn create_fails_if_the_key_has_a_value() {
        let mut machine = create_state_machine();
        assert_eq!(
            machine.execute(KvOp::Create { key: 0, value: 1 }),
            KvAnswer::Written
        );
        assert_eq!(
            machine.execute(KvOp::Create { key: 0, value: 2 }),
            KvAnswer::CasFailed
        );
        assert_eq!(machine.read(0), KvAnswer::Value(Some(1)));
        machine.execute(KvOp::Write { key: 1, value: 0 });
        assert_eq!(
            machine.execute(KvOp::Create { key: 1, value: 2 }),
            KvAnswer::CasFailed
        );
    }

    #[test]
    fn store_digest_is_independent_of_write_order() {
        let write = |key, value| KvOp::Write { key, value };
        let after = |ops: &[KvOp]| {
            let mut machine = create_state_machine();
            for op in ops.iter() {
                machine.execute(*op);
            }
            machine.digest()
        };

        assert_eq!(
            after(&[write(1, 5), write(2, 6)]),
            after(&[write(2, 7), write(2, 6), write(1, 5)])
        );
        assert_ne!(after(&[write(1, 5)]), after(&[write(1, 6)]));
        assert_ne!(after(&[write(1, 5)]), after(&[write(5, 1)]));
    }

    fn sessions_expire_in_usage_order(steps: Vec<(u8, u8)>, max: u8) -> bool {
        let max = usize::from(max % 4) + 1;
        let mut sessions = ClientSessions::new(max, false);
        let mut list: Vec<(SessionId, u32)> = Vec::new();
        steps.into_iter().all(|(session, sequence)| {
            let id = SessionId(u32::from(session % 16));
            let sequence = u32::from(sequence % 8);
            if id.0 == 0 {
                list.push((sessions.open_session(), 0));
                if list.len() > max {
                    list.remove(0);
                }
                return sessions.len() == list.len();
            }

            let mut executed = false;
            let response = sessions.apply_once(&new_command(id, sequence, READ), || {
                executed = true;
                KvAnswer::CasFailed
            });
            let Some(place) = list.iter().position(|(listed, _)| *listed == id) else {
                return response == Some(KvResponse::SessionEnded) && !executed;
            };

            let (_, latest) = list.remove(place);
            list.push((id, latest.max(sequence)));
            executed == (sequence > latest) && response.is_none() == (sequence < latest)
        })
    }

    #[test]
    fn only_the_least_recently_used_session_expires() {
        check_property(
            100,
            sessions_expire_in_usage_order as fn(Vec<(u8, u8)>, u8) -> bool,
        );
    }

    #[test]
    fn equal_client_sessions_have_equal_digests() {
        let mut sessions = ClientSessions::new(2, true);
        let first = sessions.open_session();
        let second = sessions.open_session();
        sessions.apply_once(&new_command(first, 1, READ), || KvAnswer::Written);

        let mut others = ClientSessions::new(2, true);
        assert_ne!(sessions.digest(), others.digest());

        for _ in 0..2 {
            others.open_session();
        }

        others.apply_once(&new_command(first, 1, READ), || KvAnswer::Written);
        assert_eq!(sessions.digest(), others.digest());
        others.apply_once(&new_command(second, 1, READ), || KvAnswer::CasFailed);
        assert_ne!(sessions.digest(), others.digest());
    }
}
