//! The histories of transactions, shards, skipped entries and replicas that do not converge.

use std::fs;
use std::path::Path;

use atropos::base::SimTime;
use atropos::registry::Registry;

use super::explanations::assert_contains_in_order;
use super::record;

/// Returns the explanation and the time of the cause.
fn explain(scenario: &str) -> (String, Option<SimTime>) {
    let (outcome, timeline) = record(&Registry::builtin(), scenario);
    let lines = timeline.explain_failure(&outcome);

    (lines.join("\n"), timeline.find_cause_time(&outcome))
}

fn explain_file(file: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    explain(&fs::read_to_string(path).unwrap()).0
}

#[test]
fn transaction_is_followed_through_a_restart() {
    assert_contains_in_order(
        &explain_file("tests/shrunk/two-phase-commit-votes-after-restart.toml"),
        &[
            "History of transaction C0.1.1:",
            "n1 (participant 0) received `Execute` from n0 (coordinator 0), and reported `Locked",
            "and reported `VotesRequested",
            "n1 (participant 0) restarted, and had 2 records on its disk.",
            "Faults at this step: crash of n1",
            "and reported `VotedReadOnly",
        ],
    );
}

#[test]
fn subjects_of_databases_have_a_history() {
    for (file, parts) in [
        (
            "tests/shrunk/sharded-ignores-overlap.toml",
            ["History of move 1:", "Copying", "Committed"],
        ),
        (
            "tests/shrunk/arangodb-skips-sync-after-restart.toml",
            ["History of shard 0:", "(dbserver 1) restarted", "`Refused"],
        ),
        (
            "tests/shrunk/aerospike-counts-skew-of-orphans.toml",
            ["History of the cluster", "`Rebalanced", "`StoppedWrites"],
        ),
        (
            "scenarios/bugs/zookeeper/repeats-epoch.toml",
            ["History of the epochs:", "n1 received", "n2 received"],
        ),
        (
            "tests/shrunk/raft-learner-campaigns.toml",
            ["History of n3:", "timer `Election`", "term as leader"],
        ),
    ] {
        assert_contains_in_order(&explain_file(file), &parts);
    }
}

#[test]
fn skipped_entry_is_followed_to_the_restart() {
    assert_contains_in_order(
        &explain_file("tests/shrunk/raft-skips-applying-at-restart.toml"),
        &[
            "History of entry 1:",
            "n0 restarted, and left entry 1 unapplied.",
            "Faults at this step: crash of n0.",
            "and applied entry 2 without entry 1.",
        ],
    );
}

#[test]
fn stuck_transaction_is_followed_to_its_abort() {
    assert_contains_in_order(
        &explain_file("scenarios/bugs/two-phase-commit/keeps-late-locks.toml"),
        &[
            "`convergence-after-heal` is violated: P0 executed C0.1.8",
            "History of transaction C0.1.8:",
            "`DecidedAbort(C0.1.8, Timeout)`, and reported `Forgot(C0.1.8)`",
            "`Locked { txn: C0.1.8",
        ],
    );
}

/// The primary never sends entries to the secondary that it has dropped during the crash.
const DROPPED_SECONDARY: &str = "
protocol = 'primary-secondary'
bugs = ['primary-secondary/abandons-dropped']
nodes = 5
duration = '8s'
network.latency = '1ms'
primary-secondary.follower_timeout = '300ms'
clients = { count = 1, keys = 1, reads = 0, think = '100ms', until = '3s' }
faults = [{ kind = 'crash', target = 1, at = '1s', for = '1s' }]
";

#[track_caller]
fn assert_shortly_before_the_crash(cause: Option<SimTime>) {
    let milliseconds = cause.unwrap().as_ns() / 1_000_000;
    assert!((900..1_000).contains(&milliseconds), "{cause:?}");
}

#[test]
fn lagging_replica_is_followed_to_its_last_entry() {
    let (text, cause) = explain(&format!("{DROPPED_SECONDARY}liveness.within = '3s'"));
    assert_contains_in_order(
        &text,
        &[
            "n1 has applied only 10 entries",
            "The replicas part at entry 11: n0 (replica 0) has applied it, and n1 (replica 1) has not.",
            "A fault had begun at 1s: crash of n1",
            "History of entry 11:",
        ],
    );
    assert_shortly_before_the_crash(cause);
}

#[test]
fn different_values_are_followed_to_their_parting() {
    let (text, cause) = explain(&format!(
        "{DROPPED_SECONDARY}check.levels = ['convergence']"
    ));
    assert_contains_in_order(
        &text,
        &[
            "replicas differ in key 0: 20 on n0; 8 on n1",
            "The replicas have differed in key 0 since 0.953872s.",
            "History of key 0:",
            "n0 (replica 0) received `Appended` from n1 (replica 1), and changed key 0 from `8` to `9`.",
            "n1 (replica 1) restarted",
        ],
    );
    assert_shortly_before_the_crash(cause);
}
