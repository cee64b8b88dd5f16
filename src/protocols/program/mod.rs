//! Nodes that are programs in other languages, and speak Maelstrom's protocol.
//!
//! * `node` connects a program to the simulator. `envelope` has its messages, and `cluster` their
//!   addresses. `storm` limits their number.
//! * `services` and `neighbours` have what Maelstrom offers to nodes.
//! * `client` runs the operations of `generator`, and `responses` interprets their results. A
//!   client of `kafka` also has the state of `consumer`.
//! * `monitor` keeps stderr, and reports a program that fails, with its `stderr_tail`. `stdout`
//!   notices a missing flush.
//! * `servers` runs real servers with the same workloads.
//!
//! Source: `doc/protocol.md`, `doc/services.md` and `doc/workloads.md` of Maelstrom 0.2.4.

mod client;
mod cluster;
mod consumer;
mod envelope;
mod generator;
mod monitor;
mod neighbours;
mod node;
mod protocol;
mod responses;
#[cfg(feature = "servers")]
pub(super) mod servers;
mod services;
mod stderr_tail;
mod stdout;
mod storm;

pub(super) use protocol::PROTOCOL;
