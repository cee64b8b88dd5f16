//! Multi-Paxos runs one instance of Paxos for each slot of a log.
//!
//! A stable leader runs phase 1 once for all slots, and phase 2 for each slot. Comments cite these
//! papers:
//!
//! - Lamport, *Paxos Made Simple*, 2001: the protocol.
//! - van Renesse and Altinbuken, *Paxos Made Moderately Complex*, 2015: commands that are chosen
//!   twice.
//! - Chandra, Griesemer and Redstone, *Paxos Made Live*, 2007: leases, snapshots and disk faults.
//! - Lamport, Malkhi and Zhou, *Reconfiguring a State Machine*, 2010: membership changes.
//! - Howard, Malkhi and Spiegelman, *Flexible Paxos*, 2016: quorum sizes.
//!
//! The function `MultiPaxos::on_request` receives a client's write, and the module `leader`
//! proposes it.

#[doc(hidden)]
pub mod acceptor;
pub mod config;
mod group;
mod leader;
pub mod membership;
#[doc(hidden)]
pub mod message;
mod node;
mod protocol;
mod reads;
#[doc(hidden)]
pub mod replica;
mod rules;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use acceptor::SlotLog;
pub use config::{BUGS, Bug, MultiPaxosBugs, MultiPaxosConfig, ReadMode, TOLERATED_FAULTS};
#[doc(hidden)]
pub use membership::Membership;
pub use membership::MultiPaxosAdmin;
#[doc(hidden)]
pub use message::{
    Command, DiskRecord, Message, MessageOf, PREPARE_ROUND_BYTES, Proposal, RecordOf, Slot,
};
pub use node::MultiPaxos;
#[doc(hidden)]
pub use node::Timer;
pub(super) use protocol::PROTOCOL;
#[doc(hidden)]
pub use replica::{Snapshot, SnapshotMetadata};

use leader::{CandidateState, LeaderState};
use node::Role;
use replica::CatchUpState;
