//! A protocol is a state machine that uses the interface in [`process`](crate::process).
//! In each protocol, only the file `protocol.rs` uses scenarios and the simulator. The other files
//! import only from the layers 0 to 3 of `ARCHITECTURE.md`, and from the shared files in this
//! folder.
//!
//! The compiler warns if the constant `PROTOCOL` of a protocol is missing from [`PROTOCOLS`].

pub mod abd;
pub mod aerospike;
pub mod arangodb;
pub mod kv_log;
pub mod kv_service;
mod member_commands;
mod moments;
pub mod multi_paxos;
pub mod paxos;
mod planted_bugs;
pub mod primary_secondary;
pub mod raft;
mod raft_agency;
mod raft_supervisors;
mod setting_problems;
mod shard_groups;
pub mod sharded;
mod surviving_state;

use crate::base::keys::VariedValue;
use crate::concat_slices;
use crate::monitor::CONVERGENCE;
use crate::run::{self, Protocol};
use shard_groups::ShippedGroups;
use sharded::GroupProtocols;

/// The docs and the command line list the protocols in the order of `PROTOCOLS`.
pub const PROTOCOLS: &[Protocol] = &[
    raft::PROTOCOL,
    paxos::PROTOCOL,
    multi_paxos::PROTOCOL,
    primary_secondary::define_protocol::<raft::Raft>(),
    abd::PROTOCOL,
    sharded::define_protocol::<ShippedGroups>(concat_slices![
        sharded::CHECKS,
        ShippedGroups::CHECKS,
        &[CONVERGENCE],
        run::CHECKS
    ]),
    arangodb::define_protocol::<raft::Raft<arangodb::AgencyStore>>(),
    aerospike::PROTOCOL,
];

/// Returns a duration of `count` milliseconds, which swarm testing can select for a scenario key.
const fn ms(count: u64) -> VariedValue {
    VariedValue::duration_from_ms(count)
}
