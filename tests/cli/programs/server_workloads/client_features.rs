//! Each feature of clients finds a planted bug of `features.py`, and only a client that supports it gets it.

use serde_json::Value;

use super::{has_interpreter, parse_results};
use crate::folder::Folder;

const SIZE: &str = "--set clients.value_bytes=70000";
const SESSIONS: &str = "--set servers.requests_in_flight=3";
const STREAMS: &str = "--set servers.workload=watch --set servers.open_streams=true";

fn create_folder() -> Option<Folder> {
    let folder = has_interpreter("python3").then(|| Folder::new("client-features"))?;
    folder.atropos("new servers").with(0);
    folder.write("features.py", include_str!("features.py"));
    Some(folder)
}

/// `arguments` are those of the client, between spaces.
fn write_scenario(folder: &Folder, arguments: &str, faults: &str) {
    let arguments = Vec::from_iter(arguments.split(' '));
    folder.write(
        "test.toml",
        format!(
            "protocol = 'servers'\nnodes = 1\nduration = '700ms'\nseed = 0\n\
             clients = {{ count = 1, think = '5ms', timeout = '200ms' }}\nfaults = [{faults}]\n\
             [servers]\nprocesses = ['sleep 100']\nworkload = 'g-set'\nrecovery = '300ms'\n\
             only_final_reads = true\nclient = 'features.py'\nclient_arguments = {arguments:?}\n\
             verify_determinism = false\nturn_timeout = '10m'"
        ),
    );
}

fn run(folder: &Folder, arguments: &str, options: &str) -> Value {
    write_scenario(folder, arguments, "");
    parse_results(&folder.atropos(&format!("run test.toml --json {options}")))
}

fn name_result(results: &Value) -> &str {
    let kind = results["program"]["failure_kind"].as_str();
    kind.or(results["verdict"].as_str()).unwrap()
}

#[test]
#[ignore = "slow tier"]
fn large_values_find_a_store_that_cuts_them() {
    let Some(folder) = create_folder() else {
        return;
    };

    assert_eq!(
        name_result(&run(&folder, "none value_bytes", SIZE)),
        "valid"
    );

    let results = run(&folder, "cuts value_bytes", SIZE);
    assert_eq!(name_result(&results), "workload/unexpected");
    assert!(
        results.to_string().contains("at byte 65536: its end"),
        "{results}"
    );
}

#[test]
fn concurrent_requests_find_a_race() {
    let Some(folder) = create_folder() else {
        return;
    };

    for (flaw, expected) in [("none", "valid"), ("races", "workload/lost")] {
        let results = run(&folder, &format!("{flaw} requests_in_flight"), SESSIONS);
        assert_eq!(name_result(&results), expected);
    }
}

#[test]
fn timeout_of_one_request_restarts_all_sessions() {
    let Some(folder) = create_folder() else {
        return;
    };

    // The store of the first process is lost, but no session is stuck.
    let results = run(&folder, "hangs requests_in_flight", SESSIONS);
    assert_eq!(name_result(&results), "workload/lost");
    assert!(
        matches!(results["operations"]["info"].as_u64(), Some(1..=3)),
        "{results}"
    );
}

#[test]
fn open_stream_finds_a_watch_that_goes_back() {
    let Some(folder) = create_folder() else {
        return;
    };

    let options = format!("{STREAMS} {SESSIONS} --set servers.only_final_reads=false");
    for (flaw, expected) in [
        ("breaks", "valid"),
        ("rewinds", "workload/unordered-events"),
    ] {
        let results = run(
            &folder,
            &format!("{flaw} open_streams requests_in_flight"),
            &options,
        );
        assert_eq!(name_result(&results), expected);
        assert_eq!(results["operations"]["fail"], u64::from(flaw == "breaks"));
    }
}

/// After the restart, a watch shows that the server answers, and overtakes the stream.
#[test]
fn stream_may_repeat_the_events_of_a_probe() {
    let Some(folder) = create_folder() else {
        return;
    };

    let kill = "{ kind = 'kill', target = 0, at = '150ms', for = '100ms' }";
    write_scenario(&folder, "lags open_streams", kill);

    let options =
        "--set servers.only_final_reads=false --set clients.until=200ms --set duration=2s";
    folder
        .atropos(&format!("run test.toml {STREAMS} {options}"))
        .with(0);
}

#[test]
#[ignore = "slow tier"]
fn cut_ends_the_requests_of_all_sessions() {
    if !has_interpreter("python3") {
        return;
    }

    let folder = Folder::new("client-features");
    folder.atropos("new servers").with(0);
    folder.write("journal.py", include_str!("../journal.py"));

    for (flaw, expected) in [("none", "valid"), ("late-sync", "workload/lost")] {
        folder.write(
            "test.toml",
            format!(
                "protocol = 'servers'\nnodes = 1\nduration = '300ms'\nseed = 0\n\
                 clients = {{ count = 1, think = '2ms' }}\ndisk.sync = '5ms'\n\
                 [servers]\nprocesses = ['{{{{ bin }}}} serve {flaw}']\nworkload = 'total-queue'\n\
                 bin = 'journal.py'\nclient = 'journal.py'\nrequests_in_flight = 3\ntrial_cuts = 4\n\
                 only_final_reads = true\nrecovery = '300ms'\nverify_determinism = false\nturn_timeout = '10m'"
            ),
        );

        let results = parse_results(&folder.atropos("run test.toml --json"));
        assert_eq!(name_result(&results), expected);
        assert_eq!(results["protocol_counters"]["trial_cuts_unconfirmed"], 0);
    }

    // The sessions ask at the same time, and the explanation must quote the right one.
    let text = folder.atropos("run test.toml").with(1).unwrapped();
    let find_element = |before: &str| text.split_once(before).unwrap().1.split(['`', ']']).next();
    assert_eq!(
        find_element("1. `enqueue "),
        find_element(r#"[\"enqueue\", "#),
        "{text}"
    );
}

#[test]
fn client_without_a_feature_runs_as_before_with_a_warning() {
    let Some(folder) = create_folder() else {
        return;
    };

    let options = format!("{SIZE} {SESSIONS} {STREAMS} --set servers.only_final_reads=false");
    let results = run(&folder, "races", &options);
    assert_eq!(name_result(&results), "valid");
    assert!(
        results["program"]["requests"]["receive"].is_null(),
        "{results}"
    );

    for feature in ["value_bytes", "requests_in_flight", "open_streams"] {
        let warning = format!("`{feature}` had no effect: the client program has not named it");
        assert!(
            results["warnings"].to_string().contains(&warning),
            "{results}"
        );
    }
}

#[test]
fn silenced_clients_start_no_operation() {
    let Some(folder) = create_folder() else {
        return;
    };

    let fault = "{ kind = 'admin', target = 0, at = '200ms', command = 'silence-clients 300' }";
    write_scenario(&folder, "none", fault);
    folder.atropos("run test.toml").with(0);

    let history = folder.read("results/test/0x0/history.jsonl");
    let events = history
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let starts = events.filter(|event| event["type"] == "invoke" && event["f"] == "add");

    let mut tenths =
        Vec::from_iter(starts.map(|event| event["time"].as_u64().unwrap() / 100_000_000));
    tenths.dedup();
    assert_eq!(tenths, [0, 1, 5, 6]);
}

#[test]
#[ignore = "slow tier"]
fn shrink_keeps_only_the_feature_that_the_failure_needs() {
    let Some(folder) = create_folder() else {
        return;
    };

    write_scenario(&folder, "races value_bytes requests_in_flight", "");
    let options = format!("--set clients.value_bytes=100 {SESSIONS} --set duration=100ms");
    folder
        .atropos(&format!("shrink test.toml --effort 3 {options}"))
        .with(0);

    let text = folder.read("results/test/shrunk-0x0/scenario.toml");
    assert!(
        text.contains("\nrequests_in_flight = ") && !text.contains("\nvalue_bytes"),
        "{text}"
    );
}
