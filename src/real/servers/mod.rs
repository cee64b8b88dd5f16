//! Real servers, which talk over TCP and keep files. `docs/tutorials/server.md` describes them.
//!
//! * `protocol` prepares the disks, starts the cluster, and then makes the run.
//! * `node` connects a [`Host`](crate::guest::Host) to the simulator, and supervises its processes.
//!   `templates` turns the settings into its commands and files. `tasks` runs its steps and its
//!   `commands`.
//! * `client` runs the user's client program on a host of its own, and gives it the requests of
//!   the workload.
//! * `cuts` tries the power cuts that a run has passed. `crash_test` runs a command and its check in
//!   place of servers and clients.
//! * `assertions` reads what programs assert about themselves.
//! * `deployment` has what outlasts a crash, and what nodes and clients share.

// A `Host` outlasts the `Process` of its node. The engine's disk only times the syncs of a host,
// and lets them fail.
//
// A turn takes no time. So the engine tells a host the time of its next stop, and a thread can
// stall until then.
//
// The startup of a cluster is a simulation of its own (`protocol/life_cycle.rs`), whose hosts pass
// to the run. So no fault, check or shrinker needs to know when the cluster became ready.

mod assertions;
mod client;
mod commands;
mod crash_test;
mod cuts;
mod deployment;
mod node;
mod ports;
mod protocol;
mod tasks;
mod templates;

pub(super) use protocol::PROTOCOL;
