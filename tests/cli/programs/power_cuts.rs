//! Real system calls on a simulated host, before a crash. `tests/file_systems/README.md` describes the
//! programs and their states.
//!
//! The unit tests compare the model with real file systems. These show that each call reaches the model.
#![cfg(native_runner)]

use std::collections::BTreeSet;

use super::linux::open_cases;
use crate::support::root;

/// Real ext4 has left the first state, and never the second.
type Row = (&'static str, &'static str, &'static str);

#[rustfmt::skip]
const ROWS: [Row; 14] = [
    ("create f; write f 0 a 9 | create g; allocate g 0 4096; write g 0 b 4096; rename g f; fsync .", "f=4096_", "f=9a"),
    ("create f | write f 0 a 4096; truncate f 8192; fsync .", "f=8192_", "f="),
    ("create f; write f 0 a 100 | write f 100 b 100; fsync .", "f=100a100_", "f=100a"),
    ("create f | write f 0 a 8192; writeout f 4096 4096; fsync .", "f=4096_4096a", "f="),
    ("create f; write f 0 a 9 | truncate f 8192; write f 0 b 9", "f=9b", "f=8192_"),
    ("create f; write f 0 a 9 | rename f g; write g 0 b 9 sync", "g=9b", "f=9b"),
    ("create f; write f 0 a 9 | rename f g; write g 0 b 9 dsync", "f=9b", "f=9a"),
    ("create f; write f 0 a 8192 | write f 0 b 4096; write f 4096 c 4096 dsync", "f=4096a4096c", "f=8192a"),
    ("create f; create g; write f 0 a 4096 | write f 0 b 4096 direct", "f=4096a g=", "f= g="),
    ("create f; create g; write f 0 a 4096 | write f 0 b 4096 direct; fsync g", "f=4096b g=", "f=4096a g="),
    ("create f; write f 0 a 9 | write f 0 b 9 mapped", "f=9a", "f="),
    ("create f; write f 0 a 9 | write f 0 b 3 mapped; write f 3 c 3", "f=9a", "f=3a3c3a"),
    ("create f; write f 0 a 9 | write f 0 b 3 mapped; truncate f 6; fsync .", "f=3b3a", "f=6a"),
    MSYNC,
];

const MSYNC: Row = (
    "create f; write f 0 a 8192 | write f 0 b 8192 mapped; msync f 4096 4096",
    "f=4096a4096b",
    "f=8192a",
);

const STRICT: &str = "file_system = 'strict'";

/// Returns `None` without Python. The host crashes `count` times, each after `seconds`. The `keys`
/// follow those of `[servers]`.
fn list_states(program: &str, keys: &str, count: u32, seconds: u32) -> Option<BTreeSet<String>> {
    let folder = open_cases()?;
    let host = root().join("tests/file_systems/host.py");

    let crashes = (1..=count).map(|crash| {
        let at = crash * seconds;
        format!("{{ kind = 'crash', target = 0, at = '{at}s', for = '10ms' }}")
    });
    let text = format!(
        "extends = 'alone.toml'\nduration = '{}s'\nfaults = [{}]\n[servers]\nbin = '{}'\n\
         processes = ['{{{{ bin }}}} \"{program}\"']\nverify_determinism = false\n{keys}",
        count * seconds + 1,
        Vec::from_iter(crashes).join(", "),
        host.display(),
    );
    folder.write("test.toml", text);
    let warnings = folder.atropos("run test.toml").with(0).err;
    assert!(!warnings.contains("disk.torn"), "{warnings}");

    let log = folder.read("results/test/0x0/n0.log");
    let states = log.lines().filter_map(|line| line.split_once(" state "));
    let states = Vec::from_iter(states.map(|(_, state)| state.to_owned()));

    assert_eq!(states.len(), count as usize, "{log}");
    Some(BTreeSet::from_iter(states))
}

fn check((program, possible, impossible): Row) {
    let Some(states) = list_states(program, "", 8, 1) else {
        return;
    };

    assert!(states.contains(possible), "{program}: {states:?}");
    assert!(!states.contains(impossible), "{program}: {states:?}");
}

#[test]
fn msync_covers_only_its_pages() {
    check(MSYNC);
}

#[test]
#[ignore = "slow tier"]
fn each_call_reaches_the_model() {
    ROWS.into_iter().for_each(check);
}

#[test]
#[ignore = "slow tier"]
fn strict_rules_flush_no_other_file() {
    let program = "create f; create g; write f 0 a 4096 | write f 0 b 4096 direct; fsync g";
    let states = list_states(program, STRICT, 8, 1);
    assert!(states.is_none_or(|states| states.contains("f=4096a g=")));
}

#[test]
#[ignore = "slow tier"]
fn linux_writes_a_mapped_page_by_itself() {
    let states = list_states("create f; write f 0 a 9 | write f 0 b 9 mapped", "", 6, 45);
    assert!(states.is_none_or(|states| states.iter().eq(["f=9b"])));
}

/// Real btrfs has left this state.
#[test]
#[ignore = "slow tier"]
fn strict_rules_can_keep_both_names_of_a_moved_file() {
    let program = "mkdir d; create f; write f 0 a 9 | rename f d/h; fsync d";
    let states = list_states(program, STRICT, 8, 1);
    assert!(states.is_none_or(|states| states.iter().eq(["d/ d/h=9a", "d/ d/h=9a f=9a"])));
}

#[test]
#[ignore = "slow tier"]
fn sector_tears_only_with_its_promise() {
    for (promise, tears) in [("torn-sectors", false), ("torn-bytes", true)] {
        let keys = format!("tolerates = ['{promise}']\n[disk]\nsync = '0s'\ntorn = 1.0");
        let program = "create f; write f 0 a 512 | write f 0 b 512";
        let Some(states) = list_states(program, &keys, 16, 1) else {
            return;
        };

        let is_mixed = |state: &String| state.contains('a') && state.contains('b');
        assert_eq!(states.iter().any(is_mixed), tears, "{states:?}");
    }
}
