//! `atropos new program`, `atropos maelstrom test` and the older switches give nodes the same behaviour.

use super::{create_folder, parse_results, test_node};
use crate::folder::Folder;

/// Returns the values in `[node]` and `[program]`, including the defaults.
fn list_settings_of_nodes(folder: &Folder, file: &str) -> Vec<String> {
    let set = "--set duration=13s --set clients.until=1s --set faults=[] --set program.verify_determinism=false";
    let out = folder.atropos(&format!("run {file} --verbose {set}")).out;

    let mut is_selected = false;
    let mut settings = Vec::new();
    for line in out.lines().map(str::trim) {
        if line.starts_with('[') || line.is_empty() {
            is_selected = ["[node]", "[program]"].contains(&line);
        } else if is_selected {
            settings.push(line.trim_end_matches("  # default").to_owned());
        }
    }
    settings
}

#[test]
fn new_program_has_the_nodes_of_maelstrom_test() {
    let Some(folder) = create_folder() else {
        return;
    };
    folder.atropos("new program").with(0);
    test_node(&folder, "-w lin-kv --node-count 1 --scenario test.toml");

    let settings = list_settings_of_nodes(&folder, "program.toml");
    assert_eq!(settings, list_settings_of_nodes(&folder, "test.toml"));
    for line in [
        "await_setup = true",
        "hash_seeds = 8",
        "service_time = \"100us\"",
    ] {
        assert!(settings.iter().any(|own| own == line), "{settings:?}");
    }
}

#[test]
fn edition_equals_the_switches_of_a_program() {
    let Some(folder) = create_folder() else {
        return;
    };
    let newest = parse_results(&test_node(&folder, "-w echo --scenario test.toml").with(0));

    let switches = "[node]\nservice_time = '100us'\n[program]\nstart_spread = '20ms'\nawait_setup = true\n\
        strict_responses = true\nsteady_clock = true\njoin_input = '100us'\npoll_backoff = true\n\
        hash_seeds = 8\nbuffered_stdout = true";
    let text = folder.read("test.toml").replace("edition = 2\n", "");
    folder.write("old.toml", text.replace("[program]", switches));

    let ended = folder.atropos("run old.toml --json").with(0);
    assert!(!ended.err.contains("edition"), "{}", ended.err);
    for field in ["digest", "settings"] {
        assert_eq!(parse_results(&ended)[field], newest[field]);
    }
}
