//! The messages of programs and the segments of real servers are lost with their host.

use std::collections::BTreeSet;

use serde_json::Value;

use super::create_folder;
use crate::folder::Folder;

const SLOW_LINKS: &str = "network = { bandwidth = 1000, latency = '1ms' }";
const MS: u64 = 1_000_000;

/// Replays `test.toml` with a `kind` of fault that takes node 0 down for 300 ms. Returns the kind of
/// each event on its links meanwhile, except for the messages that had left it before.
fn list_events_while_down(folder: &Folder, kind: &str, at_ms: u64) -> Vec<String> {
    let fault = format!("{{ kind = '{kind}', target = 0, at = '{at_ms}ms', for = '300ms' }}");
    let text = format!("extends = 'test.toml'\n{SLOW_LINKS}\nfaults = [{fault}]");
    folder.write("slow.toml", text);

    let command = format!("replay slow.toml --trace jsonl --out {kind}-{at_ms}");
    let after_latency = (at_ms + 1) * MS + 1..(at_ms + 300) * MS;
    let mut kinds = Vec::new();

    for line in folder.atropos(&command).out.lines() {
        let line: Value = serde_json::from_str(line).unwrap();
        let time = line["time"].as_u64().unwrap();
        let is_down = time == at_ms * MS || after_latency.contains(&time);

        if is_down && line["place"].as_str().unwrap().starts_with("n0 -> ") {
            kinds.push(line["kind"].as_str().unwrap().to_owned());
        }
    }

    kinds
}

#[track_caller]
fn assert_only_a_crash_empties_the_buffers(folder: &Folder) {
    // The link is idle between two responses, so a single time could miss them all.
    for at_ms in (1_000..1_200).step_by(25) {
        let after_kill = list_events_while_down(folder, "kill", at_ms);
        if after_kill.is_empty() {
            continue;
        }

        let after_crash = list_events_while_down(folder, "crash", at_ms);
        assert_eq!(after_kill[0], "response");
        assert_eq!(BTreeSet::from_iter(after_crash), ["lost".to_owned()].into());
        return;
    }

    panic!("no kill met a busy link");
}

#[test]
fn crash_loses_the_untransmitted_messages_of_a_program() {
    let Some(folder) = create_folder() else {
        return;
    };

    let text = "protocol = 'program'\nnodes = 1\nduration = '6s'\n\
        program = { bin = 'node.py', workload = 'echo', recovery = '1s' }\n\
        clients = { count = 1, rate = 100, until = '2s' }";
    folder.write("test.toml", text);

    assert_only_a_crash_empties_the_buffers(&folder);
}

#[cfg(native_runner)]
#[test]
fn crash_loses_the_untransmitted_segments_of_a_server() {
    assert_only_a_crash_empties_the_buffers(&super::servers::create_stores(1, "", ""));
}
