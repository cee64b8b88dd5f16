//! Memory allocations. This program has its own global allocator, which counts for each thread.

#[path = "../../benches/checker/histories.rs"]
mod histories;
#[path = "../../benches/workloads/mod.rs"]
#[allow(dead_code, reason = "some of it is for the benchmarks alone")]
mod workloads;

mod checker;
mod engine;
