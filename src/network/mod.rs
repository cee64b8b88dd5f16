//! Simulates the links between nodes and clients.
//!
//! Shared bandwidth, congestion and packets are not simulated.

mod link_faults;
mod link_settings;
mod link_state;
mod links;
mod partitions;
pub mod topology;

#[doc(hidden)]
pub use crate::deprecated::Effect;
pub use link_faults::LinkEffect;
pub(crate) use link_faults::{LinkFault, LinkFaultId};
pub use link_settings::{LINK_SECTION, LinkConfig, LinkOverride, NetworkConfig, SECTION};
pub use link_state::LossBursts;
pub(crate) use links::{Arrival, Delivery, Network, SentMessage};
pub use links::{Loss, draws};
pub use partitions::PartialPartition;
pub(crate) use partitions::{PartitionId, Partitions, Shape};
