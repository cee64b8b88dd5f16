//! Simulates a cluster, independently of its protocol. `ARCHITECTURE.md` describes the path of a
//! message.
//!
//! Fast paths skip the code for faults. `reserve_arrival` and `send_to_each_on_fast_path`
//! send a message that no fault hits, and `execute_queued_event` delivers it to an idle receiver.
//!
//! `tests/engine/message_fast_path.rs` compares the fast paths with the slow paths. All messages are
//! sent on the slow path in runs with a topology or with settings for single links.
//!
//! If syncs take no time and no disk has a fault, writes are durable immediately. The engine then
//! calls `on_durable` directly after the handler.
//!
//! [`World`] is generic over the protocol and the client, so the compiler inlines handlers into the
//! event loop. Nodes call the engine through [`ProcessHost`](crate::process::ProcessHost), and
//! clients through [`ClientHost`](crate::process::ClientHost). Clients have no inbox.

mod audits;
mod availability;
mod config;
mod core;
mod counters;
mod departures;
mod environment;
mod event;
mod fault_effects;
mod faults;
mod final_state;
mod handler_calls;
mod held_messages;
mod host;
mod injections;
mod inspection;
mod journal_sizes;
mod lost_messages;
mod moments;
mod node;
mod observer;
mod pins;
mod queue;
mod slab;
mod timers;
mod world;

pub(crate) use audits::{AuditResult, UNSYNCED_ANNOUNCEMENT};
pub(crate) use availability::ClusterView;
pub(crate) use config::EnvironmentConfig;
pub use config::WorldConfig;
pub use counters::{COUNTERS, CounterSpec, Counters};
pub(crate) use fault_effects::{CommandTimeout, MissingEffect};
pub(crate) use faults::ExceededMaxDown;
pub(crate) use final_state::Power;
pub(crate) use handler_calls::{HandlerCall, HandlerCalls};
pub use injections::InjectionLog;
pub(crate) use injections::{InjectedFault, RoutedMessage};
pub(crate) use journal_sizes::{JournalSize, MeasuredJournal};
#[doc(hidden)]
pub use lost_messages::LossCause;
pub use observer::{DiskFaultEffect, Happening, Observer, ResumedCause};
#[doc(hidden)]
pub use pins::Pins;
pub(crate) use pins::{DrawPurpose, ModelRun, Pin, PinSubject, PinnedOperation};
pub(crate) use queue::EventQueue;
pub use world::World;
pub(crate) use world::{AddedSettings, LAST_TIME, NodeConfig, Step};

#[allow(deprecated)]
pub use crate::deprecated::DiskTrouble;
pub use crate::network::Loss;
