//! Programs assert in the format of the SDKs of Antithesis, or test with their exit code.
#![cfg(native_runner)]

use super::servers::{create_ready_store, describe_fault};
use super::{find_check, parse_results};
use crate::folder::Folder;

/// The arguments are the type, the message, `must_hit`, `hit` and `condition`.
const ASSERT: &str = r#"
files.assert = '''#!/bin/sh
printf '{"antithesis_assert": {"assert_type": "%s", "message": "%s", "must_hit": %s, "hit": %s, "condition": %s}}\n' \
    "$@" >> "$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
'''
"#;

/// `script` runs beside the store.
fn create_store(script: &str, faults: &str) -> Folder {
    let processes = format!("processes = ['{{{{ bin }}}} serve', '''sh -c '{script}' ''']");
    create_ready_store(1, &(processes + ASSERT), faults)
}

#[test]
fn false_always_and_reached_unreachable_end_the_run() {
    for (arguments, is_violation) in [
        ("always rule true true true", false),
        ("always rule true true false", true),
        ("reachability rule false false false", false),
        ("reachability rule false true false", true),
    ] {
        let folder = create_store(&format!("sleep 0.5; ./assert {arguments}"), "");
        let results = parse_results(
            &folder
                .atropos("run test.toml --json")
                .with(is_violation.into()),
        );

        let expected = if is_violation { "invalid" } else { "valid" };
        assert_eq!(find_check(&results, "assertions").0, expected);
        assert_eq!(
            results["program"]["failure_kind"] == "assertions/rule",
            is_violation
        );
        assert_eq!(results["sim_seconds"].as_f64() < Some(1.0), is_violation);
    }
}

#[test]
fn failure_during_the_startup_is_a_violation() {
    let folder = create_store("./assert always rule true true false", "");
    let late = "--set servers.form=[\"sleep\\u00201\"]";

    let text = folder
        .atropos(&format!("run test.toml {late}"))
        .with(1)
        .unwrapped();
    assert!(
        text.contains("the assertion always `rule` is false"),
        "{text}"
    );
}

#[test]
#[ignore = "slow tier"]
fn shrink_keeps_the_fault_that_breaks_an_assertion() {
    let script = "if [ -e started ]; then ./assert always once true true false; fi; touch started";
    let faults = [
        describe_fault("pause", "target = 0; at = '100ms'; for = '50ms'"),
        describe_fault("kill", "target = 0; at = '500ms'; for = '50ms'"),
    ];
    let folder = create_store(script, &faults.concat());

    let report = parse_results(
        &folder
            .atropos("shrink test.toml --effort 10 --json")
            .with(0),
    );
    assert_eq!(report["kind"], "assertions/once");
    assert_eq!(report["shrunk"]["faults"], 1);
}

#[test]
#[ignore = "slow tier"]
fn sweep_needs_one_run_that_meets_each_assertion() {
    let coin = "$([ $(od -An -N1 -tu1 /dev/urandom) -lt 128 ] && echo true || echo false)";

    for (arguments, unmet) in [
        (format!("sometimes \"a, b\" true true {coin}"), None),
        (
            "sometimes rare true true false".to_owned(),
            Some("sometimes `rare`"),
        ),
        (
            "reachability far true false false".to_owned(),
            Some("reachable `far`"),
        ),
        (
            "always dead true false false".to_owned(),
            Some("always `dead`"),
        ),
    ] {
        let folder = create_store(&format!("./assert {arguments}"), "");
        for shard in ["0/2", "1/2"] {
            folder
                .atropos(&format!("sweep test.toml --seeds 0..6 --shard {shard}"))
                .with(0);
        }

        let text = folder
            .atropos("merge results")
            .with(unmet.is_some().into())
            .unwrapped();
        assert!(
            text.contains(unmet.unwrap_or("1 of 1 met in some run")),
            "{text}"
        );
    }
}

#[test]
fn unreadable_assertion_is_unknown() {
    let folder = create_store("./assert always rule true true maybe", "");

    let results = parse_results(&folder.atropos("run test.toml --json").with(3));
    assert_eq!(find_check(&results, "assertions").0, "unknown");
}

fn run_test_program(script: &str) -> (Folder, serde_json::Value) {
    let folder = Folder::new("test-program");
    folder.write("test.sh", format!("#!/bin/sh\n{script}"));
    folder.write(
        "test.toml",
        "edition = 2\nprotocol = 'servers'\nnodes = 1\nduration = '1s'\n\
         servers = { processes = ['sleep 100'], client = 'test.sh', workload = 'test' }\n\
         clients = { count = 1, think = '200ms', timeout = '300ms' }",
    );

    let results = parse_results(&folder.atropos("run test.toml --json"));
    (folder, results)
}

#[test]
fn exit_code_of_a_test_program_decides() {
    let assertion =
        r#"{"antithesis_assert": {"assert_type": "always", "message": "m", "condition": false}}"#;
    let asserts = format!("echo '{assertion}' > $ANTITHESIS_SDK_LOCAL_OUTPUT");

    for (script, verdict, kind) in [
        ("echo fine", "valid", None),
        (
            "[ ! -e ran ] && touch ran",
            "invalid",
            Some("workload/failed-test"),
        ),
        ("kill -9 $$", "invalid", Some("workload/failed-test")),
        ("sleep 5", "unknown", None),
        (&asserts, "invalid", Some("assertions/m")),
    ] {
        let (_, results) = run_test_program(script);
        assert_eq!(results["verdict"], verdict, "{script}: {results}");
        assert_eq!(
            results["program"]["failure_kind"].as_str(),
            kind,
            "{script}"
        );
    }
}

#[test]
fn output_of_a_test_program_is_in_its_log() {
    let (folder, results) = run_test_program("echo fine");

    let runs = folder
        .read("results/test/0x0/c0.log")
        .matches("  fine\n")
        .count();
    assert_eq!(results["operations"]["ok"], runs);
}
