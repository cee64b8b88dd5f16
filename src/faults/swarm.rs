//! In swarm testing (Groce et al., ISSTA 2012), each seed has its own random faults and settings.
//!
//! Some faults hide bugs. For example, frequent restarts can hide a bug that needs a full queue.

// This file only keeps the public paths of the search, which lies in a higher layer.

#[doc(hidden)]
pub use crate::scenario::search::{
    GeneratedSettings, SECTION, ScenarioSettings, find_clock_faults_unsafe_for_leases,
    list_random_fault_kinds,
};
pub use crate::scenario::search::{Swarm, SwarmSettings};
