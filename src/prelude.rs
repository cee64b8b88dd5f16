//! The names that most protocols need: `use atropos::prelude::*;`
//!
//! * [`protocol!`] declares a protocol for a [`Registry`], and [`messages!`] declares its messages.
//! * [`Process`] and [`Context`] are the interface of a node.
//! * [`Service`] lets the shipped [`ServiceClient`] use a protocol. Implement [`Client`] for other
//!   workloads, and [`Model`] for other data types.
//! * [`Protocol`], [`Simulation`] and [`Monitor`] are the parts that [`protocol!`] connects.

pub use crate::base::keys::{BugSwitch, CheckSpec, Key, KeyKind, Moment};
pub use crate::base::{
    ClientId, DiskError, Draw, JournalId, NodeId, Seed, SimDuration, SimTime, Ticket,
};
pub use crate::check::{Effect, Model, ModelName};
// Many protocols have a type `Value`, and a name from two glob imports would be ambiguous.
pub use crate::history::Value as HistoryValue;
pub use crate::monitor::{Evidence, Monitor, Observations, Origin, Violations};
pub use crate::process::{
    AbstractState, Boot, BootKind, Client, ClientContext, ClientTimer, Context, FinalState,
    Lineage, OnCorruption, Payload, Process, ProcessStatus, RequestId, StateDescription,
};
pub use crate::registry::{Protocol, Registry};
pub use crate::run::{Outcome, Simulation, Watcher};
pub use crate::scenario::Scenario;
pub use crate::workload::{
    Answer, ClientRequest, DirectService, Operation, Registers, Reply, Service, ServiceClient,
};
pub use crate::{choices, concat_slices, messages, protocol, settings};
