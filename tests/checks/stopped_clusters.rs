//! The liveness check finds stalled clusters with any members and clients. It accepts clusters that
//! lack a quorum.

use crate::liveness_check::{failure_kind, judged, run, run_any, why_not};
use atropos::check::Verdict;

/// Two of five nodes crash, the leader among them. The planted bug can prevent the other three from
/// electing a leader.
const STALLED: &str = r#"
nodes = 5
bugs = ["raft/keeps-leader-as-pre-candidate"]
[network]
latency = { uniform = ["3ms", "9ms"] }
[raft]
pre_vote = true
election_timeout_min = "150ms"
election_timeout_max = "156ms"
[[faults]]
kind = "admin"
command = "campaign"
target = 0
at = "500ms"
every = "300ms"
until = "2s"
[[faults]]
kind = "crash"
target = [0, 1]
at = "2s"
"#;

/// The number of seeds that violate liveness.
fn violations(text: &str, seeds: u64) -> usize {
    (0..seeds)
        .filter(|seed| judged(&run(text, *seed)).0 == Verdict::Invalid)
        .count()
}

#[test]
fn cluster_without_leader_is_invalid_after_18_seconds() {
    let text = format!("duration = \"20s\"\n{STALLED}[clients]\ncount = 2\nthink = \"50ms\"\n");
    let outcome = run(&text, 0);
    let (verdict, detail) = judged(&outcome);
    assert_eq!(
        (verdict, outcome.verdict),
        (Verdict::Invalid, Verdict::Invalid)
    );
    assert_eq!(
        outcome.causes.last().unwrap().name_failure_kind(),
        "liveness/no-leader"
    );
    assert!(
        detail.contains("\nn0 has crashed\nn1 has crashed\nn2: is a pre-candidate"),
        "{detail}"
    );

    // Without the bug, votes are split as often, but a leader is eventually elected.
    assert_eq!(
        violations(
            &text.replace("\"raft/keeps-leader-as-pre-candidate\"", ""),
            40
        ),
        0
    );
}

/// Rare message loss does not excuse a cluster without a leader.
#[test]
fn stalled_cluster_is_found_despite_message_loss() {
    for loss in ["0.01", "0.05"] {
        let text = STALLED.replace("[raft]", &format!("loss = {loss}\n[raft]"));
        let text = format!("duration = \"40s\"\n{text}[clients]\nthink = \"50ms\"\n");
        let stalled = violations(&text, 12);
        assert!(stalled > 0 && stalled < 12, "{loss}: {stalled}");
        assert_eq!(
            violations(
                &text.replace("\"raft/keeps-leader-as-pre-candidate\"", ""),
                12
            ),
            0,
            "{loss}"
        );
    }
}

/// The liveness bound is independent of client timeouts, rates and think times.
#[test]
#[ignore = "slow tier"]
fn stalled_cluster_is_found_with_any_client_settings() {
    for clients in [
        "timeout = \"60s\"\nthink = \"50ms\"",
        "rate = 50.0",
        "rate = 50.0\nin_flight = 4",
        "count = 1\nthink = \"50ms\"",
        "writes = 0\ncas = 0\nthink = \"50ms\"",
        "think = \"20s\"",
        "think = \"30s\"",
        "until = \"25s\"\nthink = \"50ms\"",
    ] {
        let text = format!("duration = \"60s\"\n{STALLED}[clients]\n{clients}\n");
        let stalled = violations(&text, 12);
        assert!(stalled > 0 && stalled < 12, "{clients}: {stalled}");
    }
}

#[test]
fn liveness_does_not_require_spare_nodes_or_learners() {
    let crash = |more: &str, target: &str| {
        let text = format!(
            "duration = \"20s\"\n\
             [raft]\n\
             voters = 3\n\
             {more}[[faults]]\n\
             kind = \"crash\"\n\
             target = {target}\n\
             at = \"5s\"\n"
        );

        run(&text, 1)
    };

    let learners = "[[faults]]\n\
         kind = \"admin\"\n\
         command = \"add-learner 3\"\n\
         target = \"leader\"\n\
         at = \"2s\"\n";

    for more in ["", learners] {
        let outcome = crash(more, "[2, 3, 4]");
        assert_eq!(
            (judged(&outcome), outcome.was_liveness_checked()),
            ((Verdict::Valid, ""), true)
        );

        // Three of five nodes are available, but only one of three voters.
        let outcome = crash(more, "[1, 2]");
        let why = "operations need 2 of the voting members n0, n1 and n2, and n1 has crashed, n2 \
             has crashed; ";
        assert!(why_not(&outcome).starts_with(why), "{}", why_not(&outcome));
    }
}

/// Scales in from seven nodes to three, crashes the removed nodes, then further ones.
const SCALED_IN: &str = r#"
[[faults]]
kind = "admin"
command = "members 0 1 2"
target = "leader"
at = "3s"
[[faults]]
kind = "crash"
target = [3, 4, 5, 6]
at = "6s"
[[faults]]
kind = "crash"
at = "9s"
"#;

#[test]
fn liveness_does_not_require_removed_nodes() {
    let text = |protocol: &str, last: &str| {
        format!(
            "protocol = \"{protocol}\"\nnodes = 7\nduration = \"30s\"\n{SCALED_IN}target = {last}\n"
        )
    };

    for (protocol, role) in [("raft", "voting members"), ("multi-paxos", "members")] {
        for seed in 0..5 {
            let outcome = run_any(&text(protocol, "\"leader\""), seed);
            assert_eq!(
                (judged(&outcome), outcome.was_liveness_checked()),
                ((Verdict::Valid, ""), true),
                "{protocol}"
            );

            let outcome = run_any(&text(protocol, "[0, 1]"), seed);
            let why = format!(
                "operations need 2 of the {role} n0, n1 and n2, and n0 has crashed, n1 has \
                 crashed; "
            );
            assert!(why_not(&outcome).starts_with(&why), "{}", why_not(&outcome));
        }
    }
}

/// The planted bug prevents the two remaining members from electing a leader.
#[test]
fn stalled_cluster_is_found_after_scale_in() {
    let text = format!(
        r#"
nodes = 7
duration = "30s"
bugs = ["raft/keeps-leader-as-pre-candidate"]
[network]
latency = {{ uniform = ["3ms", "9ms"] }}
[raft]
pre_vote = true
election_timeout_min = "150ms"
election_timeout_max = "156ms"
[clients]
count = 2
think = "50ms"
[liveness]
within = "9s"
{SCALED_IN}target = "leader"
"#
    );
    let outcome = run(&text, 0xdf);
    let (verdict, detail) = judged(&outcome);
    assert_eq!(verdict, Verdict::Invalid);
    assert!(detail.starts_with("there is no leader"), "{detail}");
    assert!(failure_kind(&outcome).ends_with("/no-leader"));

    // Without a leader, the membership change was never applied: four of seven members have
    // crashed.
    assert!(
        why_not(&run(&text, 0x1b))
            .starts_with("operations need 4 of the voting members n0, n1, n2, n3, n4, n5 and n6")
    );
}

/// The planted bug: a new leader does not fill gaps in its log with no-ops, so no later slot is
/// applied.
#[test]
fn stalled_multi_paxos_is_found_within_the_default_bound() {
    let bug_scenario = include_str!("../../scenarios/bugs/multi-paxos/leaves-gaps.toml");
    let text = bug_scenario
        .replace("duration = \"5s\"", "duration = \"20s\"")
        .replace("within = \"2s\"", "");
    let outcome = run_any(&text, 0);
    assert_eq!(
        judged(&outcome).0,
        Verdict::Invalid,
        "{}",
        judged(&outcome).1
    );
    assert_eq!(
        judged(&run_any(
            &text.replace("\"multi-paxos/leaves-gaps\"", ""),
            0
        )),
        (Verdict::Valid, "")
    );
}

/// After its restart, n1 still has the old configuration, in which it is a member.
#[test]
fn node_removed_while_crashed_is_not_a_member() {
    let text = r#"
nodes = 3
duration = "30s"
[clients]
count = 2
think = "20ms"
[[faults]]
kind = "crash"
target = 1
at = "2s"
[[faults]]
kind = "admin"
command = "remove 1"
target = "leader"
at = "4s"
[[faults]]
kind = "crash"
target = 0
at = "8s"
[[faults]]
kind = "restart"
target = 1
at = "10s"
"#;
    let why = "operations need 2 of the voting members n0 and n2, and n0 has crashed; the last \
         write completed 21.";

    assert!(
        why_not(&run(text, 1)).starts_with(why),
        "{}",
        why_not(&run(text, 1))
    );
}

/// Without supervisors there is no failover to a secondary.
#[test]
fn liveness_requires_primary_without_supervisors() {
    let crash = |nodes: u32, settings: &str, target: &str, duration: &str| {
        let text = format!(
            "protocol = \"primary-secondary\"\n\
             nodes = {nodes}\n\
             duration = \"{duration}\"\n\
             [primary-secondary]\n\
             {settings}\n\
             [[faults]]\n\
             kind = \"crash\"\n\
             target = {target}\n\
             at = \"5s\"\n"
        );

        run_any(&text, 1)
    };

    let alone = "form = \"asynchronous\"\nsupervisors = 0";
    assert!(
        why_not(&crash(3, alone, "0", "20s"))
            .starts_with("operations need the primary n0, and n0 has crashed; ")
    );
    assert_eq!(
        judged(&crash(3, alone, "[1, 2]", "20s")),
        (Verdict::Valid, "")
    );

    // An existing primary does not need supervisors to serve requests.
    assert_eq!(
        judged(&crash(6, "", "[3, 4]", "150s")),
        (Verdict::Valid, "")
    );
    assert_eq!(
        judged(&crash(6, "", "[0, 1]", "150s")),
        (Verdict::Valid, "")
    );

    let outcome = crash(6, "", "[0, 3, 4]", "150s");
    assert!(
        why_not(&outcome)
            .starts_with("operations need 2 of the supervisors n3, n4 and n5, and n3 has crashed")
    );
}

/// A primary rejects writes while fewer than `min_in_sync` replicas are in sync.
#[test]
fn liveness_requires_min_in_sync_replicas() {
    let text = |target: &str| {
        format!(
            "protocol = \"primary-secondary\"\n\
             nodes = 6\n\
             duration = \"150s\"\n\
             [clients]\n\
             think = \"20ms\"\n\
             [primary-secondary]\n\
             form = \"in-sync\"\n\
             min_in_sync = 2\n\
             [[faults]]\n\
             kind = \"crash\"\n\
             target = {target}\n\
             at = \"5s\"\n"
        )
    };

    let why =
        "operations need 2 of the replicas n0, n1 and n2, and n1 has crashed, n2 has crashed; ";
    let outcome = run_any(&text("[1, 2]"), 1);
    assert!(why_not(&outcome).starts_with(why), "{}", why_not(&outcome));
    assert_eq!(judged(&run_any(&text("2"), 1)), (Verdict::Valid, ""));
}

/// If links are so slow that every write exceeds the client timeout, the protocol does not violate
/// liveness.
#[test]
fn short_client_timeouts_do_not_violate_liveness() {
    for seed in 0..4 {
        let outcome = run_any(
            "protocol = \"abd\"\npreset = \"hell\"\n[network]\nlatency = \"200ms\"\n",
            seed,
        );
        assert_ne!(outcome.verdict, Verdict::Invalid, "{:?}", outcome.checks);
    }
}

/// The liveness bounds of presets assume fast links. Over slow links, failover takes longer or
/// elections always fail.
#[test]
fn presets_over_slow_links_do_not_violate_liveness() {
    let hell = |protocol: &str, latency: &str, seed| {
        run_any(
            &format!(
                "protocol = \"{protocol}\"\npreset = \"hell\"\n[network]\nlatency = \"{latency}\"\n"
            ),
            seed,
        )
    };

    for (protocol, latency, seed) in [
        ("raft", "60ms", 6),
        ("primary-secondary", "150ms", 0),
        ("primary-secondary", "150ms", 1),
    ] {
        let outcome = hell(protocol, latency, seed);
        assert_ne!(
            outcome.verdict,
            Verdict::Invalid,
            "{protocol} {seed}: {:?}",
            outcome.checks
        );
    }
}

/// Only one of the voters n0, n3 and n4 is running. The logs of the other nodes end before the
/// membership change, so these nodes cannot win an election.
#[test]
fn liveness_requires_voters_of_latest_configuration() {
    let text = include_str!("../cases/runs/latest-voters-lost.toml");
    let outcome = crate::liveness_check::run_any(text, 0x75);
    let why = why_not(&outcome);
    assert!(
        why.starts_with(
            "operations need 2 of the voting members n0, n3 and n4, and n3 has crashed"
        ),
        "{why}"
    );
}

/// Slow disks do not delay heartbeats, so they do not excuse a cluster without a leader.
#[test]
fn stalled_cluster_with_slow_disks_is_found() {
    let text = "duration = \"40s\"\n\
         bugs = [\"raft/stands-once\"]\n\
         [disk]\n\
         sync = \"80ms\"\n\
         [clients]\n\
         count = 4\n\
         think = \"50ms\"\n\
         [[faults]]\n\
         kind = \"crash\"\n\
         target = \"leader\"\n\
         at = \"5s\"\n";
    assert!(violations(text, 4) > 0);
    assert_eq!(violations(&text.replace("\"raft/stands-once\"", ""), 4), 0);
}

/// The violation lists partitioned nodes separately from available ones.
#[test]
fn liveness_violation_lists_partitioned_nodes() {
    let text = "duration = \"20s\"\n\
         bugs = [\"raft/stands-once\"]\n\
         [raft]\n\
         election_timeout_max = \"152ms\"\n\
         [clients]\n\
         count = 3\n\
         think = \"50ms\"\n\
         [[faults]]\n\
         kind = \"partition\"\n\
         isolate = [0, 1]\n\
         at = \"1s\"\n";
    let outcome = run(text, 0);
    let (verdict, detail) = judged(&outcome);
    assert_eq!(verdict, Verdict::Invalid, "{detail}");

    let is_cut_off = detail
        .lines()
        .skip(1)
        .take(5)
        .map(|line| line.ends_with("a partition cuts it off"));
    assert_eq!(
        is_cut_off.collect::<Vec<_>>(),
        [true, true, false, false, false],
        "{detail}"
    );
}

/// Under overload, requests wait at the leader for longer than the client timeout. This does not
/// violate liveness.
#[test]
fn overload_does_not_violate_liveness() {
    let text =
        "duration = \"20s\"\n[node]\nservice_time = \"1ms\"\n[clients]\ncount = 8\nrate = 600.0\n";

    // With `until`, clients stop early and the leader completes the queued requests.
    for until in ["", "until = \"17s\"\n"] {
        let outcome = run(&format!("{text}{until}"), 1);
        assert!(
            why_not(&outcome).starts_with("the cluster is overloaded: n"),
            "{until}"
        );
    }
}

#[test]
fn overload_leaves_the_limit_of_the_scenario_unproven() {
    let text =
        "duration = '20s'\nnode.service_time = '1ms'\nclients = { count = 8, rate = 600.0 }\n";
    assert_eq!(run(text, 1).verdict, Verdict::Valid);

    let with_limit = run(&format!("{text}liveness.within = '5s'"), 1);
    assert_eq!(with_limit.verdict, Verdict::Unknown);
}

#[test]
fn reads_alone_are_no_evidence_if_each_write_fails() {
    let text = |at: &str| {
        format!(
            "duration = '5s'\nraft.reads = 'stale'\ncheck.levels = ['read-your-writes']\n\
             clients = {{ timeout = '200ms', serving_nodes_only = false }}\n\
             faults = [{{ kind = 'crash', target = [0, 1], at = '{at}' }}]\nnodes = 3"
        )
    };
    assert_eq!(run(&text("3s"), 1).verdict, Verdict::Valid);

    let outcome = run(&text("1ms"), 1);
    assert!(outcome.operations.ok > 0);
    assert_eq!(outcome.verdict, Verdict::Unknown);
}

/// Replicas may differ if a fault occurred shortly before the end of the run. This does not violate
/// convergence.
#[test]
fn convergence_is_unknown_while_faults_continue() {
    let text = |until: &str| {
        format!(
            r#"
protocol = "primary-secondary"
nodes = 6
duration = "20s"
[clients]
until = "15s"
[check]
levels = ["convergence"]
[[faults]]
kind = "crash_loop"
target = "next"
every = "500ms"
for = "1ms"
{until}
"#
        )
    };

    let verdicts = |until| -> Vec<Verdict> {
        (0..12)
            .map(|seed| run_any(&text(until), seed).verdict)
            .collect()
    };

    let with_late_faults = verdicts("");
    assert!(
        !with_late_faults.contains(&Verdict::Invalid)
            && with_late_faults.contains(&Verdict::Unknown),
        "{with_late_faults:?}"
    );
    assert_eq!(verdicts("until = \"12s\""), [Verdict::Valid; 12]);
}

#[test]
fn convergence_is_unknown_while_random_loss_continues() {
    let judge = |seed: u64, network: &str, within: &str| {
        let text = format!(
            "protocol = \"raft\"\nnodes = 6\nduration = \"20s\"\n[clients]\nuntil = \"15s\"\n\
             [check]\nlevels = [\"convergence\"]\n[network]\n{network}\n{within}"
        );
        let outcome = run_any(&text, seed);
        let check = outcome
            .checks
            .iter()
            .find(|check| check.name == "convergence")
            .unwrap();

        (check.verdict, check.detail.clone().unwrap_or_default())
    };

    let bursts = "burst_loss = 0.7\nburst_every = \"500ms\"\nburst_lasts = \"2s\"";
    for within in ["", "[liveness]\nwithin = \"19s\""] {
        let (verdict, why) = judge(4, bursts, within);
        assert_eq!(verdict, Verdict::Unknown, "{why}");
        assert!(
            why.ends_with("; messages may be corrupted, or lost in bursts, to the end of the run"),
            "{why}"
        );
    }

    assert_eq!(
        judge(0, bursts, "").0,
        Verdict::Valid,
        "the replicas hold the same data"
    );

    // One cut link does not change how the other links are judged.
    let cut = "[[network.link]]\nfrom = [4]\nto = [5]\nloss = 1.0";
    for seed in 0..8 {
        let (verdict, why) = judge(seed, bursts, cut);
        assert_ne!(verdict, Verdict::Invalid, "seed {seed}: {why}");
    }
}
