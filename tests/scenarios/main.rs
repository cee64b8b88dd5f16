//! The shipped scenarios: verdicts, digests, planted bugs, and samples of the reference results.

#[path = "../support/mod.rs"]
mod support;

mod all;
mod hunts;
mod losses;
mod papers;
mod raft_fault_tolerance;

use support::{folder, shipped};
