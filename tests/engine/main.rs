//! The engine, its faults and its clients.

#[path = "../shipped/mod.rs"]
mod shipped;

mod clients;
mod clocks;
mod determinism;
mod example_protocols;
mod fault_independence;
mod guarantees;
mod message_fast_path;
mod moments;
mod node_settings;
mod nodes_and_disks;
mod open_loop;
mod overlapping_faults;
mod random_fault_timing;
mod roles_and_inner_processes;
mod send_to_each;
mod slow_node_queue;
mod topology;
