//! Egalitarian Paxos replicates a key-value store without a distinguished leader (Moraru, Andersen
//! and Kaminsky, *There Is More Consensus in Egalitarian Parliaments*, SOSP 2013).
//!
//! The recovery of that paper has errors. This module follows the corrected protocol EPaxos\*
//! (Ryabinin, Gotsman and Sutra, *Making Democracy Work: Fixing and Simplifying Egalitarian Paxos*,
//! OPODIS 2025). Comments cite its extended version, arXiv 2511.02743.
//!
//! Each node leads the commands of its own clients, in its own row of instances. For each instance,
//! the nodes agree on a command and its dependencies. Of two conflicting commands, at least one
//! depends on the other, so all nodes execute them in the same order.
//!
//! | file | content |
//! | --- | --- |
//! | `commit.rs` | the fast and the slow path |
//! | `execution.rs` | the order of execution |
//! | `recovery.rs` | the instances of a failed leader |
//! | `catch_up.rs` | missed commits, snapshots and the truncation of the log |

mod catch_up;
mod commit;
mod execution;
mod instance;
mod log;
mod message;
mod monitor;
mod node;
mod peers;
mod protocol;
mod recovery;
mod store;
#[cfg(test)]
mod tests;
mod votes;

pub(super) use protocol::PROTOCOL;
