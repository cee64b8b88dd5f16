//! Each test spoils only the judging of one subject of a verdict, which must then not be `valid`.
#![cfg(native_runner)]

use atropos::internals::check::LedgerItem;

use super::server_workloads::gallery::{GALLERY, write_scenario};
use crate::folder::{Ended, Folder};

const RAFT: &str = "protocol = 'raft'\nnodes = 3\nduration = '2s'\n";
const SERVERS: &str = "duration = '400ms'\nclients = { count = 2, think = '20ms' }";
const RUN: &str = "run test.toml";
const SWEEP: &str = "sweep test.toml --seeds 0..2";

fn run(scenario: &str, command: &str) -> Ended {
    let folder = Folder::new("evidence");
    folder.write("test.toml", scenario);
    folder.atropos(command)
}

/// Runs `command` on Raft, with the further keys only if `is_spoiled`.
fn run_raft(is_spoiled: bool, keys: &str, command: &str) -> Ended {
    let keys = if is_spoiled { keys } else { "" };
    run(&format!("{RAFT}{keys}"), command)
}

/// Returns the result of a correct system, and what the output says if the judging `is_spoiled`.
/// A new subject does not compile without its own case.
fn judge(subject: LedgerItem, is_spoiled: bool) -> (Ended, &'static str) {
    let choose = |spoiled, sound| if is_spoiled { spoiled } else { sound };

    match subject {
        LedgerItem::Check(_) => {
            let reads = choose("reads = 0, writes = 1, cas = 0", "");
            let keys = format!("check.levels = ['linearizable']\nclients = {{ {reads} }}");
            (run_raft(true, &keys, RUN), "clients only wrote")
        }
        LedgerItem::Operations => (
            run_raft(is_spoiled, "clients.count = 0", RUN),
            "no operation",
        ),
        LedgerItem::Services => {
            // The check of the service hangs from the restart on.
            let health = choose("[ -e old ] && exec sleep 1000; touch old", "true");
            let scenario = format!(
                "protocol = 'servers'\n{SERVERS}\n\
                 faults = [{{ kind = 'kill', target = 0, at = '300ms', for = '10ms' }}]\n\
                 [servers]\nbin = '{0}'\nclient = '{0}'\nworkload = 'echo'\nready_timeout = '5s'\n\
                 [servers.services.db]\nprocesses = ['{{{{ bin }}}} serve echo']\n\
                 health = \"sh -c '{health}'\"",
                *GALLERY
            );
            (run(&scenario, RUN), "`health`")
        }
        LedgerItem::TrialCuts => {
            let switch = choose("spins-in-recovery", "");
            let timeout = choose("1s", "10m");
            let folder = write_scenario("lin-kv", switch, SERVERS, "trial_cuts = 1");
            let command = format!("{RUN} --set servers.turn_timeout={timeout}");
            (folder.atropos(&command), "+cut")
        }
        LedgerItem::Promises => {
            let filter = choose("| tac", "");
            let folder = Folder::new("evidence");
            let mut test = folder.command("crash-test --check true --run");
            test.arg(format!("{{ echo 1; : >a; echo 2; : >b; }} {filter}"));
            (Ended::new(test.output().unwrap()), "2 lines at once")
        }
        LedgerItem::StoredFailures => {
            let folder = Folder::new("evidence");
            let bug = "protocol = 'raft'\npreset = 'deep'\nbugs = ['raft/reads-before-noop']";
            folder.write("test.toml", bug);
            folder.atropos("sweep test.toml --seeds 26..27").with(1);

            folder.write("test.toml", "protocol = 'raft'\npreset = 'deep'");
            if is_spoiled {
                folder.write("regressions/test/0x1a.toml", "garbage");
            }
            (folder.atropos(SWEEP), "0x1a.toml")
        }
        LedgerItem::Runs => (
            run_raft(is_spoiled, "limits.events = 2000", SWEEP),
            "unknown",
        ),
        LedgerItem::Faults => {
            let at = choose("when = { moment = 'elected', nth = 99 }", "at = '1s'");
            let keys = format!("faults = [{{ kind = 'crash', target = 0, for = '1ms', {at} }}]");
            let command = format!("{SWEEP} --require-coverage");
            (run_raft(true, &keys, &command), "low coverage")
        }
        LedgerItem::Orders => {
            let bounds = choose("--requests 9 --for 1ms", "--requests 1");
            let command = format!("explore abd --threads 1 {bounds}");
            (run("", &command), "`--for` has ended")
        }
    }
}

#[track_caller]
fn require_evidence(subject: LedgerItem) {
    judge(subject, false).0.with(0);

    let (ended, reason) = judge(subject, true);
    let text = ended.unwrapped() + &ended.err;
    assert!(matches!(ended.code, Some(1 | 3)), "{ended:#?}");
    assert!(text.contains(reason), "{text}");
}

#[test]
fn named_level_needs_reads() {
    require_evidence(LedgerItem::Check("linearizability"));
}

#[test]
fn run_needs_an_operation() {
    require_evidence(LedgerItem::Operations);
}

#[test]
fn service_needs_a_check_that_returns() {
    require_evidence(LedgerItem::Services);
}

#[test]
fn trial_cut_needs_a_recovery_that_ends() {
    require_evidence(LedgerItem::TrialCuts);
}

#[test]
fn promise_must_reach_its_check() {
    require_evidence(LedgerItem::Promises);
}

#[test]
fn stored_failure_must_run() {
    require_evidence(LedgerItem::StoredFailures);
}

#[test]
fn sweep_needs_valid_runs() {
    require_evidence(LedgerItem::Runs);
}

#[test]
fn required_fault_needs_an_effect() {
    require_evidence(LedgerItem::Faults);
}

#[test]
fn exploration_must_end() {
    require_evidence(LedgerItem::Orders);
}

#[test]
fn limit_in_the_extra_time_leaves_no_valid_run() {
    let faults = "faults = [{ kind = 'crash', target = 0, at = '1990ms', for = '1s' }]\n";
    let results = super::parse_results(&run_raft(true, faults, "run test.toml --json").with(0));

    // The run itself stays within this limit.
    let limit = results["events"].as_u64().unwrap() + 2;
    let ended = run_raft(true, &format!("{faults}limits.events = {limit}"), RUN);

    let text = ended.with(3).unwrapped();
    assert!(text.contains("`liveness` was not judged"), "{text}");
}

#[test]
fn surviving_state_judges_a_run_without_reads() {
    let writes = "clients = { reads = 0, writes = 1, cas = 0 }\n";
    let text = run_raft(true, writes, RUN).with(0).unwrapped();
    assert!(text.contains("durability"), "{text}");
}

#[test]
fn named_check_of_health_must_be_judged() {
    // No node compacts its journal in so short a run.
    let text = run_raft(true, "check.retention = true", RUN)
        .with(3)
        .unwrapped();
    assert!(
        text.contains("`retention-after-heal` was not judged"),
        "{text}"
    );

    // A run without faults has no compaction either, so `health` asks for no limit.
    run_raft(true, "check.health = true", RUN).with(0);
}

#[test]
fn checks_after_the_run_must_be_judged_unless_a_search_has_added_them() {
    let slow = "network.latency = '20ms'\ncheck.drill = 'isolate-leader'";
    let lost =
        "faults = [{ kind = 'replace', target = 1, at = '1s', for = '1ms' }]\ncheck.health = true";

    for (protocol, keys, key, check) in [
        ("raft", slow, "drill", "drill"),
        ("raft", lost, "health", "cost-after-heal"),
        (
            "aerospike",
            "check.restart = true",
            "restart",
            "durable-state",
        ),
    ] {
        let scenario = format!("protocol = '{protocol}'\nduration = '2s'\n{keys}");
        let text = run(&scenario, RUN).with(3).unwrapped();
        assert!(text.contains(&format!("{check}` was not judged")), "{text}");

        let optional = format!("{scenario}\ncheck.optional = ['{key}']");
        let text = run(&optional, RUN).with(0).unwrapped();
        assert!(text.contains("not judged"), "{text}");
    }

    let search = "protocol = 'raft'\npreset = 'hell'\ncheck.restart = true";
    let text = run(search, "run test.toml --verbose").out;
    assert!(text.contains(r#"optional = ["health", "drill"]"#), "{text}");
}

#[test]
fn limit_within_the_check_of_memory_leaves_no_verdict() {
    let scenario =
        "protocol = 'raft'\npreset = 'deep'\nbugs = ['raft/stops-compacting']\nseed = 13";

    let text = run(scenario, RUN).with(1).unwrapped();
    assert!(text.contains("in memory"), "{text}");
    run(&format!("{scenario}\nlimits.events = 8000"), RUN).with(3);
}

#[test]
fn drill_without_a_verdict_is_not_counted() {
    let keys = "preset = 'hell'\nnetwork.latency = '20ms'\ncheck.drill = 'isolate-leader'";
    let text = run(&format!("protocol = 'raft'\n{keys}"), SWEEP)
        .with(3)
        .unwrapped();
    assert!(!text.contains("judged in"), "{text}");
}

#[test]
fn exploration_cannot_pass_a_named_level_that_it_omits() {
    let scenario = "protocol = 'abd'\ncheck.levels = ['linearizable', 'durability']";
    let text = run(scenario, "explore test.toml --requests 1")
        .with(3)
        .unwrapped();
    assert!(text.contains("only a run can judge `durability`"), "{text}");
}

#[test]
fn failure_of_the_readme_fits_a_screen_and_keeps_its_cause() {
    let report = |flags| {
        run(
            "",
            &format!("run canary/raft-forgets-vote --seed 9 {flags}"),
        )
    };

    let brief = report("").with(1);
    assert!(brief.out.lines().count() <= 48, "{}", brief.out);
    assert!(
        brief
            .unwrapped()
            .contains("n0 restarted, and had vote `None`")
    );

    let omitted = "the timer `Election` of n1 fired";
    assert!(!brief.unwrapped().contains(omitted));
    assert!(report("--verbose").unwrapped().contains(omitted));
}
