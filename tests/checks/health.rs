//! The checks of the calm phase, with the built-in protocols.

use atropos::check::Verdict;
use atropos::internals::registry;
use atropos::run::{CheckStatus, Outcome};

use crate::folder::Folder;
use crate::support::read_file;
use crate::support::shipped;

const VALID: Option<CheckStatus> = Some(CheckStatus::Judged(Verdict::Valid));

fn run(name: &str, set: &[&str]) -> Outcome {
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    let scenario = shipped::scenario(name, &set);
    registry::run(&scenario, scenario.seed, &mut ())
}

#[test]
fn only_its_own_check_finds_each_planted_bug() {
    for (bug, key, kind) in [
        ("stays-joint", "completion", "unfinished-work"),
        ("misses-catch-up", "completion", "failing-command"),
        ("ignores-heartbeats", "stability", "endless-disruptions"),
        ("polls-after-conflict", "cost", "too-many-messages"),
        ("stops-compacting", "retention", "large-journal"),
    ] {
        let name = format!("bugs/raft/{bug}");
        let check = format!("{key}-after-heal");

        let sick = run(&name, &[]);
        assert_eq!(
            sick.cause().map(|cause| (cause.check, cause.kind)),
            Some((&*check, kind)),
            "{bug}"
        );
        assert_eq!(run(&name, &["bugs=[]"]).status_of(&check), VALID, "{bug}");

        let unchecked = run(&name, &[&format!("check.{key}=false")]);

        // The other checks wait for the open work.
        let verdict = match kind {
            "unfinished-work" => Verdict::Unknown,
            _ => Verdict::Valid,
        };
        assert_eq!(
            (unchecked.verdict, unchecked.status_of(&check)),
            (verdict, None),
            "{bug}"
        );
    }
}

#[test]
fn calm_phase_changes_no_figure() {
    let [with, without] = ["check.health=true", "check.health=false"].map(|set| {
        let outcome = run("bugs/raft/stops-compacting", &["bugs=[]", set]);
        (
            outcome.digest,
            outcome.counters,
            outcome.ended,
            outcome.operations,
        )
    });
    assert_eq!(with, without);
}

#[test]
fn cost_and_retention_need_all_nodes() {
    let fault = "faults=[{ kind = 'replace', target = 1, at = '1s', for = '1ms' }]";
    let outcome = run("bugs/raft/stops-compacting", &[fault]);

    assert_eq!(outcome.status_of("completion-after-heal"), VALID);
    for check in ["cost-after-heal", "retention-after-heal"] {
        let unknown = CheckStatus::Judged(Verdict::Unknown);
        assert_eq!(outcome.status_of(check), Some(unknown));
    }
}

#[test]
fn crashed_node_returns_in_the_calm_phase() {
    let fault = "faults=[{ kind = 'crash', target = 1, at = '1s' }]";
    let outcome = run("bugs/raft/stops-compacting", &[fault]);
    assert_eq!(outcome.cause().unwrap().kind, "large-journal");
}

#[test]
fn command_that_timed_out_in_a_fault_succeeds_in_the_calm_phase() {
    let folder = Folder::new("repeat");
    folder.write(
        "transfer.toml",
        "protocol = 'raft'\nduration = '2s'\ncheck.health = true\nfaults = [
            { kind = 'admin', command = 'campaign', target = 0, at = '10ms' },
            { kind = 'crash', target = 1, at = '500ms' },
            { kind = 'admin', command = 'transfer 1', target = 0, at = '1s' },
        ]",
    );

    let out = folder.atropos("replay transfer.toml --from 1s").with(0).out;
    let (run, calm) = out.split_once("its calm phase begins").unwrap();
    assert_eq!(
        [run, calm].map(|trace| trace.contains("TimeoutNow")),
        [false, true]
    );
}

#[test]
fn longer_tail_of_the_log_ends_the_snapshot_loop() {
    let outcome = run("canary/raft-snapshot-loop", &["raft.snapshot_keep=1000"]);
    assert_eq!(outcome.status_of("completion-after-heal"), VALID);
}

#[test]
fn replay_prints_the_calm_phase() {
    let command = "replay bugs/raft/ignores-heartbeats --from 10s --until 15s --kind observe";
    let out = Folder::new("calm").atropos(command).with(1).out;
    let is_election = |line: &str| line.contains("observe") && line.contains("role: Leader");
    assert!(out.lines().any(is_election), "{out}");
}

#[test]
fn overload_is_no_stall_but_a_stall_under_load_is() {
    let liveness = |more: &str| {
        let text = format!(
            "protocol = 'raft'\nnodes = 3\nduration = '12s'\nnetwork.latency = '10ms'
            liveness.within = '3s'\nclients.rate = 200\n{more}"
        );
        let scenario = shipped::read_as("test", &text, &[]).remove(0).scenario;
        registry::run(&scenario, scenario.seed, &mut ()).status_of("liveness")
    };

    assert_eq!(
        liveness("raft.max_in_flight = 1"),
        Some(CheckStatus::Judged(Verdict::Unknown))
    );
    assert_eq!(
        liveness("bugs = ['raft/fixed-timeout']"),
        Some(CheckStatus::Judged(Verdict::Invalid))
    );
}

#[test]
fn jitter_of_timers_ends_a_tie() {
    let verdict = |jitter: &str| {
        let text = format!(
            "protocol = 'raft'\nduration = '8s'\nbugs = ['raft/fixed-timeout']\nclock.jitter = '{jitter}'"
        );
        let scenario = shipped::read_as("test", &text, &[]).remove(0).scenario;
        registry::run(&scenario, scenario.seed, &mut ()).verdict
    };
    assert_eq!(
        [verdict("0s"), verdict("20ms")],
        [Verdict::Invalid, Verdict::Valid]
    );
}

#[test]
fn zookeeper_server_with_a_later_epoch_stays_out() {
    let out = Folder::new("out")
        .atropos("replay zookeeper/server-stays-out --from 59s --node 2")
        .with(0)
        .out;
    assert!(
        out.contains("FollowerInfo { accepted_epoch: 2 }")
            && out.contains("LeaderInfo { epoch: 1 }"),
        "{out}"
    );
}

#[test]
fn retries_after_a_fault_are_an_overload() {
    let text = "protocol = 'raft'\npreset = 'deep'\nclients.rate = 300\nseed = 0x1b";
    let scenario = shipped::read_as("test", text, &[]).remove(0).scenario;
    let outcome = registry::run(&scenario, scenario.seed, &mut ());
    let unknown = CheckStatus::Judged(Verdict::Unknown);
    assert_eq!(outcome.status_of("liveness"), Some(unknown));
}

/// Each file says which sickness a protocol must not have.
#[test]
fn built_in_protocols_recover_from_rare_failovers() {
    for file in
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cases/health")).unwrap()
    {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        let scenario = shipped::read_as("test", &text, &[]).remove(0).scenario;
        let outcome = registry::run(&scenario, scenario.seed, &mut ());
        assert_eq!(
            outcome.status_of("completion-after-heal"),
            VALID,
            "{:?}",
            scenario.description
        );
    }
}

#[test]
fn sessions_of_retries_are_no_large_journal() {
    let text = include_str!("../cases/sessions-of-retries.toml");
    let scenario = shipped::read_as("test", text, &[]).remove(0).scenario;
    let outcome = registry::run(&scenario, scenario.seed, &mut ());

    assert_eq!(outcome.status_of("retention-after-heal"), VALID);
}

#[test]
fn few_clients_or_none_hide_no_elections() {
    for load in ["clients.rate=1", "clients.rate=0.3", "clients.count=0"] {
        for seed in ["seed=1", "seed=2"] {
            let outcome = run("bugs/raft/ignores-heartbeats", &[load, seed]);
            assert_eq!(
                outcome.cause().map(|cause| cause.kind),
                Some("endless-disruptions"),
                "{load} {seed}"
            );
        }
    }
}

#[test]
fn check_without_evidence_is_not_judged() {
    for (bug, set, check) in [
        (
            "ignores-heartbeats",
            &["bugs=[]", "clients.count=0", "clock.jitter='600ms'"][..],
            "stability-after-heal",
        ),
        (
            "ignores-heartbeats",
            &["bugs=[]", "clients.count=0"],
            "cost-after-heal",
        ),
        (
            "stops-compacting",
            &["raft.snapshot_after=2", "raft.snapshot_keep=0"],
            "retention-after-heal",
        ),
    ] {
        let outcome = run(&format!("bugs/raft/{bug}"), set);
        assert_eq!(
            outcome.status_of(check),
            Some(CheckStatus::NotJudged),
            "{set:?}"
        );
    }
}

#[test]
fn removed_candidate_and_snapshots_by_settings_are_no_violation() {
    for name in ["removed-candidate", "snapshots-by-settings"] {
        let text = read_file(&format!("tests/cases/health/{name}.toml"));
        let scenario = shipped::read_as("test", &text, &[]).remove(0).scenario;

        let outcome = registry::run(&scenario, scenario.seed, &mut ());
        assert_eq!(outcome.verdict, Verdict::Valid, "{name}");
    }
}

#[test]
fn search_draws_no_heartbeats_that_are_too_fast_for_the_network() {
    let text = "protocol = 'aerospike'\npreset = 'deep'\nseed = 13\nnetwork.latency = '40ms'";
    let scenario = shipped::read_as("test", text, &[]).remove(0).scenario;

    let outcome = registry::run(&scenario, scenario.seed, &mut ());
    assert_eq!(outcome.status_of("stability-after-heal"), VALID);
}
