//! The check `durable-state`.

use atropos::base::Seed;
use atropos::check::Verdict;
use atropos::internals::registry;
use atropos::run::{CheckStatus, Outcome};

use crate::support::shipped;

const CHECK: &str = "durable-state";

fn run_deep_seeds(protocol: &str, bugs: &[&str]) -> impl Iterator<Item = Outcome> + use<> {
    let set = ["check.restart=true".to_owned(), format!("bugs={bugs:?}")];
    let scenario = shipped::scenario(&format!("deep/{protocol}"), &set);
    (0..).map(move |seed| registry::run(&scenario, Seed(seed), &mut ()))
}

#[test]
fn correct_nodes_recover_their_state_in_an_unchanged_run() {
    for protocol in [
        "raft",
        "multi-paxos",
        "paxos",
        "abd",
        "primary-secondary",
        "zookeeper",
        "sharded",
    ] {
        let set = ["check.restart=false".to_owned()];
        let unchecked = shipped::scenario(&format!("deep/{protocol}"), &set);

        for outcome in run_deep_seeds(protocol, &[]).take(5) {
            let valid = Some(CheckStatus::Judged(Verdict::Valid));
            assert_eq!(
                outcome.status_of(CHECK),
                valid,
                "{protocol}: {:?}",
                outcome.checks
            );

            let plain = registry::run(&unchecked, outcome.seed, &mut ());
            assert_eq!(
                (plain.digest, plain.status_of(CHECK)),
                (outcome.digest, None)
            );
        }
    }
}

#[test]
fn planted_bugs_lose_state() {
    for (bug, kind) in [
        ("raft/vote-not-persisted", "lost-variable"),
        ("raft/snapshot-drops-vote", "lost-variable"),
        ("paxos/promise-not-persisted", "lost-variable"),
        ("multi-paxos/promise-not-persisted", "lost-variable"),
    ] {
        let (protocol, _) = bug.split_once('/').unwrap();
        let mut causes = run_deep_seeds(protocol, &[bug])
            .take(100)
            .flat_map(|outcome| outcome.causes);
        assert!(
            causes.any(|cause| (cause.check, cause.kind) == (CHECK, kind)),
            "{bug}"
        );
    }
}

#[test]
fn mode_without_a_promise_is_not_judged() {
    let set = ["check.restart=true", "aerospike.commit_to_device=false"].map(String::from);
    let outcome = registry::run(&shipped::scenario("deep/aerospike", &set), Seed(0), &mut ());
    assert_eq!(
        outcome.status_of(CHECK),
        Some(CheckStatus::Judged(Verdict::Unknown))
    );
}
