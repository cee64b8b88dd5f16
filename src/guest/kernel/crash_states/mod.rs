//! Tests of the states that a crash can leave.
//!
//! `recorded` compares them with real file systems. The tables here have what no recording shows:
//! timers, failed syncs, torn pages, and the promises of POSIX. Each row lists all possible states.
//!
//! * ALICE: Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014.
//! * Rebello: Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020.
//! * The other sources are files of Linux.

mod names;
mod programs;
mod recorded;

use std::collections::BTreeSet;

use programs::{ROOT, create_file_system, execute, list_states, prepare};

use super::file_system::{FileSystem, FileSystemKind, SyncScope, TICK};
use crate::base::{Probability, RandomStream, RandomStreamId, Seed, SimDuration};

/// The source, the calls, and the states. The calls before `|` are durable. In a state, a run of equal
/// bytes is one character, and a zero is `_`.
type Row = (&'static str, &'static str, &'static [&'static str]);

#[rustfmt::skip]
const EXT4: &[Row] = &[
    ("ext4.rst, auto_da_alloc: a replacement by truncation, after the commit",
        "create f; write f 0 a 1 | truncate f 0; write f 0 b 1; close f; wait 5", &["f=b"]),
    ("ext4.rst, auto_da_alloc: a file that stays open",
        "create f; write f 0 a 1 | truncate f 0; write f 0 b 1; wait 5", &["f=", "f=_", "f=b"]),
    ("ext4.rst, commit: before it", "| create f; write f 0 a 1; wait 4", &["", "f=", "f=_", "f=a"]),
    ("ext4.rst, commit: after it", "| create f; write f 0 a 1; wait 5", &["f=", "f=_", "f=a"]),
    ("sysctl/vm.rst, dirty_expire_centisecs", "| create f; write f 0 a 1; wait 40", &["f=a"]),
    ("sysctl/vm.rst, dirty_expire_centisecs: before it",
        "create f; write f 0 a 1 | write f 0 b 1; wait 29", &["f=a", "f=b"]),
    ("Rebello: a second sync does not write the pages of a failed one",
        "create f; write f 0 a 1 | write f 1 b 1; fail f; fsync f", &["f=a"]),
    ("Rebello: a write makes only its own page dirty again",
        "create f; write f 0 a 3 | write f 3 b 4097; fail f; write f 4100 c 1; fsync f", &["f=a_bc"]),
    ("Rebello: a failed sync spares what an earlier one has covered",
        "create f; write f 0 a 8192 | write f 0 b 1; write f 4096 c 4096 dsync; fail f; fsync f", &["f=ac"]),
];

/// With `disk.torn`.
#[rustfmt::skip]
const TORN: &[Row] = &[
    ("ALICE: an overwrite of one sector is atomic",
        "create f; write f 0 a 512 | write f 0 b 512", &["f=a", "f=b"]),
    ("ALICE: an overwrite of one block is not atomic",
        "create f; write f 0 a 1024 | write f 0 b 1024", &["f=a", "f=ab", "f=b", "f=ba"]),
    ("ext4/page-io.c: a new block is visible only when it is whole",
        "create f; write f 0 a 4096 | write f 4096 b 2500", &["f=a", "f=a_", "f=ab"]),
];

#[rustfmt::skip]
const STRICT: &[Row] = &[
    ("fsync(2): a name needs the sync of its folder",
        "| create f; write f 0 a 1; fsync f; wait 99", &["", "f=a"]),
    ("fsync(2): data needs the sync of its file",
        "create f; write f 0 a 1 | create t; write t 0 b 1; rename t f; fsync .", &["f=", "f=_", "f=b"]),
    ("fsync(2): both syncs", "| create t; write t 0 a 1; fsync t; rename t f; fsync .", &["f=a"]),
    ("fsync(2): the sync of a folder covers no other folder",
        "mkdir d | create f; create d/h; fsync d", &["d/ d/h=", "d/ d/h= f="]),
    ("xfs_super.c: syncfs can leave an overwrite in the cache of the disk",
        "create f; write f 0 a 1 | write f 0 b 1; create g; write g 0 c 1; syncfs .", &["f=a g=c", "f=b g=c"]),
    ("xfs_file.c: the sync of any file flushes that cache",
        "create f; create g; write f 0 a 1 | write f 0 b 1; syncfs .; fsync g", &["f=b g="]),
    ("btrfs/tree-log.c: the sync of a folder covers the path to it",
        "| mkdir d; create d/h; fsync d", &["d/ d/h="]),
    ("btrfs/tree-log.c: the sync of its old folder loses no moved file",
        "mkdir d; create f | rename f d/h; fsync .", &["d/ d/h="]),
    ("rename(2): within a folder, a file has one of its names",
        "create f | rename f g; rename g h", &["f=", "g=", "h="]),
    ("btrfs/tree-log.c: a new file takes no name from a moved one",
        "create f; write f 0 a 1 | rename f g; create f", &["f= g=a", "f=a", "g=a"]),
];

fn list_short_states(files: &FileSystem) -> Vec<String> {
    let shorten = |state: String| state.replace(char::is_numeric, "").replace("nothing", "");
    let states = list_states(files).into_iter().map(shorten);
    Vec::from_iter(BTreeSet::from_iter(states))
}

fn check_rows(rows: &[Row], kind: FileSystemKind, torn: Probability) {
    let mut differences = Vec::new();

    for (source, program, allowed) in rows {
        let states = list_short_states(&prepare(program, kind, torn));
        if states != *allowed {
            differences.push(format!("{source}: {states:?}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn ext4_reaches_each_allowed_state_and_no_other() {
    check_rows(EXT4, FileSystemKind::Ext4, Probability::NEVER);
}

#[test]
fn torn_files_reach_the_rare_states() {
    check_rows(TORN, FileSystemKind::Ext4, Probability::ALWAYS);
}

#[test]
fn sector_tears_once_and_only_within_the_write() {
    let program = "create f; write f 0 a 5 | write f 1 b 3";
    let mut files = prepare(program, FileSystemKind::Ext4, Probability::ALWAYS);
    files.rules.tears_sectors = true;

    let whole = ["f=1a3b1a", "f=5a"];
    let starts = ["f=1a1b3a", "f=1a2b2a"];
    let ends = ["f=2a2b1a", "f=3a1b1a"];
    let expected = [whole, starts, ends].concat().into_iter().map(String::from);
    assert_eq!(list_states(&files), expected.collect());

    execute(&mut files, "fsync f");
    assert_eq!(list_short_states(&files), ["f=aba"]);
}

#[test]
fn strict_rules_keep_only_what_a_sync_names() {
    check_rows(STRICT, FileSystemKind::Strict, Probability::NEVER);
}

#[test]
fn sync_covers_no_later_write() {
    let mut files = create_file_system(FileSystemKind::Ext4, Probability::NEVER);
    execute(&mut files, "create f; write f 0 a 1");
    let sync = files.begin_sync(SyncScope::All);

    execute(&mut files, "write f 0 b 1");
    files.end_sync(&sync);
    assert_eq!(list_short_states(&files), ["f=a", "f=b"]);
}

#[test]
fn write_within_a_tick_gives_fsync_no_reason_to_commit() {
    let mut files = prepare(
        "create f; write f 0 a 1 | write f 0 b 1",
        FileSystemKind::Ext4,
        Probability::NEVER,
    );
    let id = files.names[&(ROOT, b"f".to_vec())];

    let start = files.now;
    execute(&mut files, "create g");

    for (pause, expected) in [
        (SimDuration::ZERO, &["f=c", "f=c g="][..]),
        (TICK, &["f=c g="]),
    ] {
        let mut files = files.clone();
        files.now = start + pause;
        files.write(id, 0, b"c".to_vec());
        files.sync(SyncScope::whole_file(id));

        assert_eq!(list_short_states(&files), expected);
    }
}

#[test]
fn loss_says_that_an_append_has_left_zeros() {
    let program = "create f; write f 0 a 1 | write f 1 b 1; fsync .";
    let files = prepare(program, FileSystemKind::Ext4, Probability::NEVER);

    let crash = |seed| {
        files
            .clone()
            .crash(&mut RandomStream::new(Seed(seed), RandomStreamId::Swarm(0)))
    };
    let loss = (0..20).flat_map(crash).next().unwrap();
    assert!(loss.description.contains("zeros in place of new data"));
}

#[test]
fn loss_says_that_a_write_is_torn() {
    let program = "create f; write f 0 a 1024 | write f 0 b 1024";
    let files = prepare(program, FileSystemKind::Ext4, Probability::ALWAYS);

    let crash = |seed| {
        let mut draws = RandomStream::new(Seed(seed), RandomStreamId::Swarm(0));
        files.clone().crash(&mut draws)
    };
    let kinds = (0..20).flat_map(crash);
    let kinds = kinds.map(|loss| (loss.torn, loss.description.contains("1 only in part")));
    assert_eq!(BTreeSet::from_iter(kinds), [(0, false), (1, true)].into());
}

#[test]
fn work_of_a_write_does_not_depend_on_the_number_of_files() {
    let count_visits = |count: u64| {
        let mut files = create_file_system(FileSystemKind::Ext4, Probability::NEVER);
        for file in 0..count {
            execute(
                &mut files,
                &format!("create {file}; write {file} 0 a 1; fsync {file}; wait 1"),
            );
        }

        execute(&mut files, "wait 40; create last");
        files.visits
    };

    assert_eq!(count_visits(1_000), 10 * count_visits(100));
}

#[test]
fn reserved_blocks_count_and_stay_usable() {
    const MIB: u64 = 1 << 20;

    let mut files = create_file_system(FileSystemKind::Ext4, Probability::NEVER);
    files.rules.capacity = 10 * MIB;
    execute(&mut files, "create f");
    let id = ROOT + 1;

    assert_eq!(
        files.measure_room(id, 0, 100 * MIB, files.count_free_blocks()),
        10 * MIB
    );
    files.allocate(id, 0, 10 * MIB);
    assert_eq!(files.count_free_blocks(), 0);
    assert_eq!(files.measure_room(id, 9 * MIB, 2 * MIB, 0), MIB);

    execute(&mut files, "unlink f");
    files.keep_removed(&[id].into());
    assert_eq!(files.count_free_blocks(), 0);

    files.keep_removed(&[].into());
    assert_eq!(files.count_free_blocks() * 4_096, 10 * MIB);
}
