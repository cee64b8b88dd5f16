//! The checks of histories and of liveness.

mod canaries;
mod consistency_levels;
mod during_run;
mod extra_time;
mod false_verdicts;
mod follower_target;
mod liveness;
mod liveness_check;
mod proven_losses;
mod stopped_clusters;
mod timeouts;
