//! Simulates and checks single runs. The outcome of a run depends only on the scenario and the
//! seed.
//!
//! * [`protocol!`](crate::protocol!) declares a [`Protocol`], so that scenarios can select it.
//! * [`Simulation`] connects the nodes, clients and monitors of a protocol, and runs a scenario.
//! * [`Outcome`] has the verdict, the result of each check, the history and the figures of a run.
//! * [`Watcher`] receives the trace of a run, and can stop the run.

// * `Simulation::run` only executes. `judge` has no type parameters, and sees the protocol as an
//   `Execution`. Traces and timelines see it through `erased`.
// * `accounts` takes the accounts of lost writes and outages once. A write is lost if no `Lineage`
//   of the final state contains it. The history, not the protocol, says which writes were
//   acknowledged. A known surviving state overrules the history, in which a stale read looks like
//   a loss.
// * After all figures are taken, `extra_time` continues the run without faults until `liveness` has
//   a verdict. `health` then continues it with all nodes, and starts a twin through `RunContext`.
// * `latency` watches the same `details` as a timeline, so other runs do no work for it. It keeps
//   only recent steps.
// * `isolation` checks transactions, `program` adds the checks of Maelstrom, and `caveats` finds
//   the settings that had no effect in this run.
// * `protocol!` in `declare` expands to calls of public functions, so a protocol can do without it.
// * The registry puts the declared checks and commands into the scenario of a run. `RunContext`
//   carries the used names back, and `mistakes` compares them with the declared ones.

mod accounts;
mod assertions;
mod cause;
mod caveats;
mod consistency;
mod convergence;
mod declare;
#[allow(
    missing_docs,
    reason = "only the tests and benchmarks of this package name its items"
)]
pub(crate) mod details;
mod erased;
mod event_loop;
mod execution;
mod extra_time;
mod failed_start;
mod fault_ends;
#[cfg(test)]
pub(crate) mod fault_model_tests;
mod fault_occurrences;
mod final_restart;
mod hang;
mod health;
mod in_transit;
mod ingredients;
mod invariants;
mod isolation;
mod judge;
mod latency;
mod limits;
mod liveness;
pub(crate) mod losses;
mod mistakes;
mod node_roles;
mod observer;
pub(crate) mod outages;
pub(crate) mod outcome;
mod panics;
mod parts;
mod program;
mod protocol;
mod recovery;
mod run_log;
mod server_recovery;
mod serving_nodes;
mod setup;
mod simulate;
mod stall;
mod states;
mod trace;
mod transaction_accounts;
mod verdict;

pub(crate) use crate::scenario::search::{create_scenario_for_seed, unfold};
pub(crate) use crate::scenario::written::to_toml;
pub use cause::Cause;
pub(crate) use caveats::{CaveatTally, Caveats};
#[doc(hidden)]
pub use declare::{adjust_simulation, create_clients};
pub(crate) use details::{MessageDetail, ProcessDetail, RecordDetail, RunDetail};
pub(crate) use failed_start::judge_failed_start;
pub(crate) use fault_occurrences::{FaultOccurrence, NodeFault};
pub(crate) use health::{ENDLESS_ELECTIONS, IGNORED_COMMAND, allow_twins};
pub(crate) use in_transit::MessagesInTransit;
pub(crate) use ingredients::{Ingredient, Ingredients};
pub(crate) use latency::{
    LatencyPart, LatencyParts, LatencyPool, MeanLatencyParts, RunLatencyParts,
    run_with_latency_parts,
};
pub(crate) use limits::estimate_check_bytes;
pub(crate) use losses::LossAccount;
pub use mistakes::{MistakeKind, ProtocolMistake};
pub(crate) use mistakes::{find_declared_mistakes, run_and_find_mistakes};
pub(crate) use node_roles::NodeRoles;
pub(crate) use outages::{OutageAccount, OutagePeriod, OutageSummary};
pub(crate) use outages::{PartialOutage, PartialOutages, can_conflict};
pub use outcome::{CHECKS, CheckResult, CheckStatus, Outcome};
pub(crate) use outcome::{
    LIMITS, LINEARIZABILITY, LIVENESS, MeasurementResult, Measures, PANIC, ReadStaleness,
    WriteLosses,
};
pub(crate) use panics::{catch_panic, catch_panic_with_mistakes};
pub(crate) use parts::{ExploredSystem, SystemRequest};
pub(crate) use parts::{Input, Offer, Packet, Part, Reaction};
pub(crate) use program::{ProgramReport, REQUESTS};
pub use protocol::Protocol;
pub(crate) use protocol::ProtocolRunner;
#[cfg(feature = "servers")]
pub(crate) use server_recovery::{NO_RECOVERY, UNHEALTHY};
pub(crate) use serving_nodes::create_clients_of_serving_nodes;
pub use simulate::Simulation;
pub(crate) use states::ReachedState;
pub(crate) use trace::describe_message_loss;
pub use trace::{TraceLine, Watcher};
