//! Single-decree Paxos (Lamport, *The Part-Time Parliament*, 1998; *Paxos Made Simple*, 2001) with
//! flexible quorums (Howard, Malkhi and Spiegelman, *Flexible Paxos*, 2016).
//!
//! Each key is a separate instance of Paxos. A client proposes a value, and receives the decision.
//! Competing proposers back off for a random time (van Renesse and Altinbuken, *Paxos Made
//! Moderately Complex*, 2015).

pub mod config;
pub mod message;
mod node;
mod protocol;
#[cfg(test)]
mod tests;

pub use config::{BUGS, Bug, PaxosBugs, PaxosConfig, TOLERATED_FAULTS, VoteReceivers};
pub use message::{DiskRecord, InstanceId, Message, PaxosRequest, PaxosResponse, VOTE_BYTES};
pub use node::{Paxos, Timer};
pub(super) use protocol::PROTOCOL;
pub use protocol::PaxosClientAdapter;
