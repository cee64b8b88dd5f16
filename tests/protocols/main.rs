//! The behaviour of the shipped protocols in short scenarios.

#[path = "../shipped/mod.rs"]
mod shipped;

mod abd_transcripts;
mod accounts;
mod loss_oracle;
mod multi_paxos_transcripts;
mod outage_oracle;
mod partial_partitions;
mod paxos;
mod paxos_transcripts;
mod primary_secondary;
mod raft_features;
mod raft_transcripts;
mod regressions;
mod supervision;
mod transcript;
