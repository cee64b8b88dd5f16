//! Messages between nodes. Each contains a message of the library.

use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use atropos::process::Payload;
use protobuf::Message as _;
use raft::eraftpb::{self, Entry, MessageType};

use crate::command;
use crate::members::{Goal, decode_change};
use crate::store::Snapshot;

#[derive(Clone)]
pub struct Message {
    pub inner: eraftpb::Message,
    /// The state machine of a `MsgSnapshot`, because `KvMachine` cannot be converted to bytes.
    pub snapshot: Option<Arc<Snapshot>>,
    /// The membership change that the receiver of a `MsgTimeoutNow` continues.
    pub goal: Option<Box<Goal>>,
}

macro_rules! message_kinds {
    ($($Kind:ident),+ $(,)?) => {
        impl Message {
            /// The library uses other kinds only inside a node, or for features that this program
            /// does not use.
            pub const KINDS: &'static [&'static str] = &[$(stringify!($Kind)),+];
        }

        fn name_of(kind: MessageType) -> &'static str {
            match kind {
                $(MessageType::$Kind => stringify!($Kind),)+
                _ => "message",
            }
        }
    };
}

message_kinds! {
    MsgAppend,
    MsgAppendResponse,
    MsgRequestVote,
    MsgRequestVoteResponse,
    MsgRequestPreVote,
    MsgRequestPreVoteResponse,
    MsgHeartbeat,
    MsgHeartbeatResponse,
    MsgSnapshot,
    MsgTimeoutNow,
}

impl Payload for Message {
    fn size(&self) -> u32 {
        let state = self
            .snapshot
            .as_ref()
            .map_or(0, |snapshot| snapshot.machine.size());
        self.inner
            .compute_size()
            .saturating_add(u32::try_from(state).unwrap_or(u32::MAX))
    }

    fn kind(&self) -> &'static str {
        name_of(self.inner.get_msg_type())
    }
}

impl Hash for Message {
    fn hash<H: Hasher>(&self, state: &mut H) {
        hash_encoded(&self.inner, state);
        self.snapshot.hash(state);
        if let Some(goal) = &self.goal {
            goal.hash(state);
        }
    }
}

pub fn hash_encoded<H: Hasher>(message: &impl protobuf::Message, state: &mut H) {
    let bytes = message
        .write_to_bytes()
        .expect("the library creates complete messages");
    state.write(&bytes);
}

impl Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let inner = &self.inner;
        let mut fields = f.debug_struct(self.kind());
        let numbers = [
            ("term", inner.term),
            ("log_term", inner.log_term),
            ("index", inner.index),
            ("commit", inner.commit),
            ("reject_hint", inner.reject_hint),
        ];

        for (name, number) in numbers.into_iter().filter(|(_, number)| *number != 0) {
            fields.field(name, &number);
        }

        if inner.reject {
            fields.field("reject", &true);
        }

        if !inner.entries.is_empty() {
            fields.field("entries", &DebugEntries(&inner.entries));
        }

        if let Some(snapshot) = &self.snapshot {
            fields.field("snapshot", snapshot);
        }

        if let Some(goal) = &self.goal {
            fields.field("goal", goal);
        }
        fields.finish()
    }
}

/// Shows the requests and membership changes in entries instead of their bytes.
pub struct DebugEntries<'a>(pub &'a [Entry]);

impl Debug for DebugEntries<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut map = f.debug_map();
        for entry in self.0 {
            if let Some(change) = decode_change(entry) {
                map.entry(
                    &entry.index,
                    &(entry.term, format_args!("ConfChangeV2 {{ {change:?} }}")),
                );
            } else {
                let request = (!entry.data.is_empty()).then(|| command::decode(&entry.data));
                map.entry(&entry.index, &(entry.term, request));
            }
        }

        map.finish()
    }
}
