//! The explanation of a loss names the fault that has erased the data, and the replay shows it.

use super::create_folder;
use crate::folder::{Ended, Folder};

fn run_with_fault(folder: &Folder, workload: &str, kind: &str, at_ms: u64) -> String {
    let mut command = folder.command(&format!(
        "maelstrom test -w {workload} --bin node.py --node-count 1 --time-limit 1 --rate 40 \
         --no-check-determinism --set clients.timeout=100ms \
         --set faults=[{{kind='{kind}',target=0,at='{at_ms}ms',for='50ms'}}]"
    ));
    Ended::new(command.env("WORKLOAD", workload).output().unwrap())
        .with(1)
        .out
}

/// Returns the seconds of `flag` in the replay command.
fn find_replay_limit(out: &str, flag: &str) -> Option<f64> {
    let line = out
        .lines()
        .find(|line| line.starts_with("replay "))
        .unwrap();
    let time = line.split(' ').skip_while(|word| *word != flag).nth(1)?;

    Some(match time.strip_suffix("ms") {
        Some(ms) => ms.parse::<f64>().unwrap() / 1000.0,
        None => time.trim_end_matches('s').parse().unwrap(),
    })
}

#[test]
#[ignore = "slow tier"]
fn explanation_and_replay_reach_the_erasing_fault() {
    let Some(folder) = create_folder() else {
        return;
    };

    for (workload, kind, at_ms) in [
        ("kafka", "kill", 990),
        ("kafka", "kill", 500),
        ("broadcast", "kill", 900),
        ("g-set", "crash", 900),
        ("g-counter", "kill", 900),
        ("unique-ids", "shutdown", 500),
        ("lin-kv", "kill", 500),
        ("txn-list-append", "kill", 500),
    ] {
        let out = run_with_fault(&folder, workload, kind, at_ms);
        let at = at_ms as f64 / 1000.0;

        let names_fault = |line: &str| {
            line.contains(&format!("At {at}")) && line.contains(&format!("a {kind} erased"))
        };
        assert!(out.lines().any(names_fault), "{out}");
        assert!(
            find_replay_limit(&out, "--from").is_none_or(|from| from <= at),
            "{out}"
        );
        assert!(
            find_replay_limit(&out, "--until").is_none_or(|until| until > at),
            "{out}"
        );
    }
}

#[test]
fn replay_of_a_wrong_sum_begins_before_the_missed_message() {
    const COUNTER: &str = r#"import json, sys
total = 0
for message in map(json.loads, sys.stdin):
    body, own = message["body"], message["dest"]
    total += body.get("delta", 0)
    if body["type"] == "add" and sys.argv[1] == "tells":
        peer = "n1" if own == "n0" else "n0"
        print(json.dumps({"src": own, "dest": peer, "body": {"type": "tell", "delta": body["delta"]}}))
    if "msg_id" in body:
        reply = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
        if body["type"] == "read":
            reply["value"] = total
        print(json.dumps({"src": own, "dest": message["src"], "body": reply}))
    sys.stdout.flush()
"#;

    let Some(folder) = create_folder() else {
        return;
    };
    folder.write("counter.py", COUNTER);
    let command = "maelstrom test -w g-counter --bin counter.py --node-count 2 --time-limit 4 --rate 20 \
         --no-check-determinism --set faults=[{kind='partition',isolate=0,at='2s',for='1s'}]";

    let told = folder.atropos(&format!("{command} tells")).with(1);
    let from = find_replay_limit(&told.out, "--from");
    assert!(
        from.is_some_and(|from| (1.8..3.0).contains(&from)),
        "{}",
        told.out
    );
    for text in [
        "messages from other nodes, first this one",
        "It was sent for the request `add ",
    ] {
        assert!(told.unwrapped().contains(text), "{}", told.out);
    }

    // Without a known cause, the replay shows the whole run.
    let out = folder.atropos(&format!("{command} silent")).with(1).out;
    assert_eq!(find_replay_limit(&out, "--from"), None, "{out}");
}

#[test]
fn kill_before_all_writes_is_not_blamed() {
    let Some(folder) = create_folder() else {
        return;
    };

    let flags = "--bin node.py --node-count 2 --time-limit 1 --rate 40 --no-check-determinism";
    let kill = "--set faults=[{kind='kill',target=0,at='1ms',for='1ms'}]";
    let out = folder
        .atropos(&format!("maelstrom test -w unique-ids {flags} {kill}"))
        .with(1)
        .out;

    assert!(out.contains("kill of the process of n0"), "{out}");
    assert!(!out.contains("erased"), "{out}");
}
