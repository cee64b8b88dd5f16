//! Voters that count before they run, and voters that become learners.

use atropos::base::Seed;
use atropos::check::Verdict;
use atropos::history::{Function, Kind};
use atropos::internals::registry;
use atropos::run::Outcome;

use crate::exits::{assert_valid_if_written, sweep};
use crate::folder::Folder;
use crate::shipped;

/// Each way to change the voters of Raft.
const METHODS: [[&str; 2]; 4] = [
    ["raft.membership=joint", "raft.activation=append"],
    ["raft.membership=joint", "raft.activation=apply"],
    ["raft.membership=single", "raft.activation=append"],
    ["raft.membership=single", "raft.activation=apply"],
];

fn run(name: &str, set: &[&str], seed: u64) -> Outcome {
    let set: Vec<String> = set.iter().map(ToString::to_string).collect();
    let outcome = registry::run(&shipped::scenario(name, &set), Seed(seed), &mut ());

    assert_eq!(outcome.verdict, Verdict::Valid, "{:?}", outcome.checks);
    outcome
}

/// Returns true if a write succeeded between these times, in milliseconds.
fn has_writes(outcome: &Outcome, from: u64, until: u64) -> bool {
    outcome.history.events.iter().any(|event| {
        let time = event.time.unwrap().as_ns() / 1_000_000;
        event.kind == Kind::Ok && event.f == Function::Write && (from..until).contains(&time)
    })
}

fn admin(command: &str, at: &str) -> String {
    format!("{{ kind = 'admin', target = 'leader', command = '{command}', at = '{at}' }}")
}

fn crash(nodes: &str, at: &str, lasts: &str) -> String {
    format!("{{ kind = 'crash', target = {nodes}, at = '{at}', for = '{lasts}' }}")
}

#[test]
fn voter_that_does_not_run_yet_counts_in_the_quorum() {
    let of_raft = METHODS.map(|method| run("raft/add-before-start", &method, 1));
    let of_paxos = run("multi-paxos/add-before-start", &[], 1);

    for outcome in of_raft.iter().chain([&of_paxos]) {
        assert!(has_writes(outcome, 1_500, 2_000));
        assert!(!has_writes(outcome, 2_100, 5_000));
        assert!(has_writes(outcome, 5_000, 8_000));
    }

    let cautious = run("raft/add-before-start", &["raft.new_voters=catch-up"], 1);
    assert!(has_writes(&cautious, 2_100, 5_000));
}

#[test]
fn second_voter_stops_the_cluster_until_it_runs() {
    let faults = format!(
        "faults=[{}, {}]",
        crash("1", "0s", "5s"),
        admin("add 1", "1s")
    );

    for [membership, activation] in METHODS {
        let set = ["nodes=2", "raft.voters=1", &faults, membership, activation];
        let outcome = run("raft/add-before-start", &set, 1);

        assert!(!has_writes(&outcome, 1_100, 5_000), "{set:?}");
        assert!(has_writes(&outcome, 5_000, 8_000), "{set:?}");
    }
}

#[test]
fn only_a_forced_voter_is_added_while_another_one_is_down() {
    let faults = format!(
        "faults=[{}, {}]",
        crash("[1, 3]", "0s", "5s"),
        admin("add 3", "2s")
    );
    let keeps_writing = |mode| {
        let outcome = run("raft/add-before-start", &[&faults, mode], 1);
        has_writes(&outcome, 2_100, 5_000)
    };

    assert!(keeps_writing("raft.new_voters=at-once"));
    assert!(!keeps_writing("raft.new_voters=forced"));
}

#[test]
fn learner_that_does_not_run_is_not_promoted() {
    let faults = format!(
        "faults=[{}, {}, {}, {}]",
        crash("3", "0s", "5s"),
        admin("add-learner 3", "500ms"),
        admin("add 3", "1s"),
        crash("1", "2s", "5s"),
    );

    let outcome = run("raft/add-before-start", &[&faults], 1);
    assert!(has_writes(&outcome, 2_100, 5_000));
}

#[test]
fn demoted_voter_counts_in_no_quorum() {
    for method in METHODS {
        let outcome = run("raft/demote-voter", &method, 1);
        assert!(has_writes(&outcome, 3_100, 5_000), "{method:?}");
    }

    let only_crashes = format!("faults=[{}]", crash("[0, 3, 4]", "3s", "2s"));
    let outcome = run("raft/demote-voter", &[&only_crashes], 1);
    assert!(!has_writes(&outcome, 3_100, 5_000));
}

#[test]
fn demoted_leader_follows_the_log_and_never_leads_again() {
    let folder = Folder::new("demoted-leader");

    for [membership, activation] in METHODS {
        let set = format!("--set {membership} --set {activation} --set clients.think=500ms");
        let command =
            format!("replay raft/demote-voter {set} --trace jsonl --from 2500ms --kind message");

        let late = folder.atropos(&command).with(0).out;
        let has_line = |place: &str, kind: &str| {
            late.lines()
                .any(|line| line.contains(place) && line.contains(kind))
        };

        assert!(has_line("-> n0", "AppendEntries"), "{set}");
        assert!(!has_line("n0 ->", "AppendEntries"), "{set}");
        assert!(!has_line("n0 ->", "RequestVote"), "{set}");
    }
}

#[test]
fn impossible_demotions_are_explained() {
    let folder = Folder::new("impossible-demotions");
    let command = admin("add-learner 0", "1s");

    for (keys, code, message) in [
        ("nodes = 3", 2, "to demote it, set `demote_voters = true`"),
        (
            "nodes = 3\nraft = { voters = 1, demote_voters = true }",
            2,
            "one voter must remain",
        ),
        ("nodes = 3\nraft.demote_voters = true", 0, ""),
    ] {
        let text = format!("protocol = 'raft'\n{keys}\nfaults = [{command}]");
        folder.write("a.toml", text);

        let printed = folder.atropos("validate a.toml").with(code).err;
        assert!(printed.contains(message), "{printed}");
    }
}

#[test]
fn voters_are_demoted_only_on_request() {
    let folder = Folder::new("demotions");
    folder.write(
        "a.toml",
        include_str!("../cases/runs/add-learner-of-a-voter.toml"),
    );

    let read_digest = |options: &str| {
        let command = format!("run a.toml --json {options}");
        let printed = folder.atropos(&command).with(0).out;
        serde_json::from_str::<serde_json::Value>(&printed).unwrap()["digest"].take()
    };

    let refused = read_digest("");
    assert_eq!(refused, read_digest("--set raft.demote_voters=false"));
    assert_ne!(refused, read_digest("--set raft.demote_voters=true"));
}

/// Only node 0 has the entry of its demotion, so node 1 cannot get its vote (dissertation §4.2.2).
#[test]
fn voter_campaigns_until_its_demotion_is_committed() {
    let faults = format!(
        "faults=[{}, {}, {}]",
        crash("1", "999ms", "200ms"),
        admin("add-learner 0", "1s"),
        crash("0", "1100ms", "200ms"),
    );

    for [membership, activation] in METHODS {
        let set = ["nodes=2", &faults, membership, activation];
        let outcome = run("raft/demote-voter", &set, 1);
        assert!(has_writes(&outcome, 3_000, 6_000), "{set:?}");
    }
}

#[test]
fn demotions_and_early_voters_are_safe_under_random_faults() {
    let repeat = |command: &str, at: &str| {
        format!(
            "{{ kind = 'admin', target = 'leader', command = '{command}', at = '{at}', every = '700ms' }}"
        )
    };
    let faults = [
        repeat("add-learner 0", "300ms"),
        repeat("add-learner 1", "500ms"),
        repeat("add", "600ms"),
        repeat("add", "800ms"),
    ];

    let text = format!(
        "protocol = 'raft'\npreset = 'hunt'\nnodes = 5\nraft.voters = 3\n\
         raft.new_voters = 'forced'\nraft.demote_voters = true\n\
         faults = [{}]",
        faults.join(", ")
    );
    assert_valid_if_written("demotions", sweep(&text, 20));
}
