//! The states that a crash can leave, as a table with sources.
//!
//! Each row lists all allowed states. The test reaches each one, and no other, in 1,000 seeds.
//!
//! * ALICE: Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014, `ext4-ordered` in table 1.
//! * Ferrite: Bornholt et al., "Specifying and Checking File System Crash-Consistency Models",
//!   ASPLOS 2016, section 3.
//! * Rebello: Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020.
//! * The other sources are files of Linux.

use std::collections::BTreeSet;

use super::file_system::{
    DiskRules, FOLDER, File, FileId, FileSystem, FileSystemKind, Name, REGULAR, SyncScope,
};
use crate::base::{Probability, RandomStream, RandomStreamId, Seed, SimDuration};

const SEEDS: u64 = 1_000;
const ROOT: FileId = 1;

/// The source, the calls, and the states. The calls before `|` are durable. In a state, a run of equal
/// bytes is one character, and a zero is `_`.
type Row = (&'static str, &'static str, &'static [&'static str]);

#[rustfmt::skip]
const EXT4: &[Row] = &[
    ("ALICE: an overwrite within a block is atomic on a disk with such sectors",
        "create f; write f 0 a 1024 | write f 0 b 1024", &["f=a", "f=b"]),
    ("ALICE: an overwrite of several blocks is not atomic",
        "create f; write f 0 a 8192 | write f 0 b 8192", &["f=a", "f=ab", "f=b", "f=ba"]),
    ("ALICE: an append of several blocks leaves a prefix",
        "create f | write f 0 a 4096; write f 4096 b 4097", &["f=", "f=a", "f=ab"]),
    ("ALICE: appends to one file are ordered",
        "create f | write f 0 a 1; write f 1 b 1; write f 2 c 1", &["f=", "f=a", "f=ab", "f=abc"]),
    ("ALICE: appends to two files are not ordered",
        "create f; create g | write f 0 a 1; write g 0 b 1", &["f= g=", "f= g=b", "f=a g=", "f=a g=b"]),
    ("ALICE: an append does not precede a later change of a name",
        "create f | write f 0 a 1; create g", &["f=", "f= g=", "f=a", "f=a g="]),
    ("ALICE: changes of names are atomic and ordered",
        "create f | rename f g; create h; unlink g", &["f=", "g=", "g= h=", "h="]),
    ("ALICE: a change of a name precedes a later append",
        "create f; write f 0 a 1 | rename f g; write g 1 b 1", &["f=a", "g=a", "g=ab"]),
    ("ext4/inode.c: only the journal fills a hole",
        "create f; truncate f 9 | rename f g; write g 0 a 9", &["f=_", "g=_", "g=a"]),
    ("ext4/inode.c: an overwrite needs no journal",
        "create f; write f 0 a 1 | rename f g; write g 0 b 1", &["f=a", "f=b", "g=a", "g=b"]),
    ("Ferrite: ordered-same-file-overwrites",
        "create f; write f 0 a 40960 | write f 40959 b 1; write f 0 b 1", &["f=a", "f=ab", "f=ba", "f=bab"]),
    ("Ferrite: ordered-two-file-overwrites",
        "create f; create g; write f 0 a 1; write g 0 a 1 | write f 0 b 1; write g 0 b 1",
        &["f=a g=a", "f=a g=b", "f=b g=a", "f=b g=b"]),
    ("Ferrite: implied-directory-fsync", "| create f; write f 0 a 1; fsync f", &["f=a"]),
    ("Ferrite: atomic-create-via-rename fails",
        "| create t; write t 0 a 1; rename t f", &["", "f=", "f=a", "t=", "t=a"]),
    ("ext4.rst, auto_da_alloc: a replacement by rename",
        "create f; write f 0 a 1 | create t; write t 0 b 1; rename t f", &["f=a", "f=a t=", "f=a t=b", "f=b"]),
    ("ext4.rst, auto_da_alloc: a replacement by truncation, within the commit",
        "create f; write f 0 a 1 | truncate f 0; write f 0 b 1; close f", &["f=", "f=a", "f=b"]),
    ("ext4.rst, auto_da_alloc: a replacement by truncation, after the commit",
        "create f; write f 0 a 1 | truncate f 0; write f 0 b 1; close f; wait 5", &["f=b"]),
    ("ext4.rst, auto_da_alloc: a file that stays open",
        "create f; write f 0 a 1 | truncate f 0; write f 0 b 1; wait 5", &["f=", "f=b"]),
    ("ext4.rst, commit: before it", "| create f; write f 0 a 1; wait 4", &["", "f=", "f=a"]),
    ("ext4.rst, commit: after it", "| create f; write f 0 a 1; wait 5", &["f=", "f=a"]),
    ("sysctl/vm.rst, dirty_expire_centisecs", "| create f; write f 0 a 1; wait 35", &["f=a"]),
    ("ext4/fsync.c: fdatasync of an overwrite commits no journal",
        "create f; write f 0 a 1 | create g; write f 0 b 1; fdatasync f", &["f=b", "f=b g="]),
    ("ext4/fsync.c: fsync of an overwrite commits the time of the file",
        "create f; write f 0 a 1 | create g; write f 0 b 1; fsync f", &["f=b g="]),
    ("ext4/fsync.c: fdatasync of an append commits the running transaction",
        "create f | write f 0 a 1; create g; fdatasync f", &["f=a g="]),
    ("ext4/fsync.c: fsync of an unchanged file commits nothing",
        "create f | create g; fsync f", &["f=", "f= g="]),
    ("ext4/fsync.c: fsync of a renamed file commits its name", "create f | rename f g; fsync g", &["g="]),
    ("ext4/fsync.c: fsync of a folder writes no data",
        "| create f; write f 0 a 1; fsync .", &["f=", "f=a"]),
    ("Rebello: a second sync does not write the pages of a failed one",
        "create f; write f 0 a 1 | write f 1 b 1; fail f; fsync f", &["f=a"]),
    ("Rebello: a write makes only its own page dirty again",
        "create f; write f 0 a 3 | write f 3 b 4097; fail f; write f 4100 c 1; fsync f", &["f=a_bc"]),
];

/// With `disk.torn`.
#[rustfmt::skip]
const TORN: &[Row] = &[
    ("ALICE: an overwrite of one sector is atomic",
        "create f; write f 0 a 512 | write f 0 b 512", &["f=a", "f=b"]),
    ("ALICE: an overwrite of one block is not atomic",
        "create f; write f 0 a 1024 | write f 0 b 1024", &["f=a", "f=ab", "f=b", "f=ba"]),
    ("Ferrite: prefix-append fails within the last block",
        "create f; write f 0 a 3800 | write f 3800 b 2500", &["f=a", "f=a_", "f=ab"]),
    ("ALICE: an append to new blocks leaves no zeros",
        "create f; write f 0 a 4096 | write f 4096 b 2500", &["f=a", "f=ab"]),
    ("Ferrite: atomic-replace-via-rename fails",
        "create f; write f 0 a 1 | create t; write t 0 b 512; write t 512 c 1; rename t f",
        &["f=", "f=a", "f=a t=", "f=a t=b", "f=a t=bc", "f=b", "f=bc"]),
];

#[rustfmt::skip]
const STRICT: &[Row] = &[
    ("fsync(2): a name needs the sync of its folder",
        "| create f; write f 0 a 1; fsync f; wait 99", &["", "f=a"]),
    ("fsync(2): data needs the sync of its file",
        "create f; write f 0 a 1 | create t; write t 0 b 1; rename t f; fsync .", &["f=", "f=b"]),
    ("fsync(2): both syncs", "| create t; write t 0 a 1; fsync t; rename t f; fsync .", &["f=a"]),
];

fn create_file_system(kind: FileSystemKind, torn: Probability) -> FileSystem {
    let capacity = u64::MAX;
    let mut files = FileSystem::new(DiskRules {
        kind,
        capacity,
        torn,
    });

    files.files.insert(ROOT, File::new(FOLDER << 12));
    files
}

fn execute(files: &mut FileSystem, calls: &str) {
    let name = |word: &str| (ROOT, word.as_bytes().to_vec());
    let number = |word: &str| word.parse::<u64>().unwrap();

    for call in calls.split(';').filter(|call| !call.trim().is_empty()) {
        let words = Vec::from_iter(call.split_whitespace());
        let id = files.names.get(&name(words[1])).copied().unwrap_or(ROOT);

        match words[..] {
            ["create", file] => {
                let id = ROOT + 1 + files.last_change;
                files.files.insert(id, File::new(REGULAR << 12));
                files.link(vec![(name(file), Some(id))]);
            }
            ["write", _, offset, byte, count] => {
                files.write(
                    id,
                    number(offset),
                    byte.repeat(number(count) as usize).into(),
                );
            }
            ["rename", from, to] => files.link(vec![(name(from), None), (name(to), Some(id))]),
            ["unlink", file] => files.link(vec![(name(file), None)]),
            ["truncate", _, size] => files.resize(id, number(size)),
            ["close", _] => files.close_emptied(id),
            ["fsync", _] => files.sync(SyncScope::File(id), u64::MAX),
            ["fdatasync", _] => files.sync(SyncScope::Data(id), u64::MAX),
            ["fail", _] => files.fail_sync(id, u64::MAX),
            ["wait", seconds] => files.now += SimDuration::from_secs(number(seconds)),
            _ => panic!("unknown call: {call}"),
        }
    }
}

fn describe_state(files: &FileSystem) -> String {
    let describe = |((_, name), id): (&Name, &FileId)| {
        let content = &files.files[id].stored;
        let mut bytes = vec![0; content.size as usize];
        for (offset, page) in content.list_pages() {
            bytes[offset as usize..][..page.len()].copy_from_slice(page);
        }

        bytes.dedup();
        let text = String::from_utf8(bytes).unwrap().replace('\0', "_");
        format!("{}={text}", name.escape_ascii())
    };
    Vec::from_iter(files.names.iter().map(describe)).join(" ")
}

fn list_states(prepare: impl Fn() -> FileSystem) -> Vec<String> {
    let crash = |seed| {
        let mut files = prepare();
        files.crash(&mut RandomStream::new(Seed(seed), RandomStreamId::Swarm(0)));
        describe_state(&files)
    };
    Vec::from_iter(BTreeSet::from_iter((0..SEEDS).map(crash)))
}

fn check_rows(rows: &[Row], kind: FileSystemKind, torn: Probability) {
    for (source, calls, allowed) in rows {
        let (durable, rest) = calls.split_once('|').unwrap();
        let states = list_states(|| {
            let mut files = create_file_system(kind, torn);
            execute(&mut files, durable);
            files.sync(SyncScope::All, u64::MAX);
            execute(&mut files, rest);
            files
        });

        assert_eq!(states, *allowed, "{source}");
    }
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
fn strict_rules_keep_only_what_a_sync_names() {
    check_rows(STRICT, FileSystemKind::Strict, Probability::NEVER);
}

#[test]
fn sync_covers_no_later_write() {
    let states = list_states(|| {
        let mut files = create_file_system(FileSystemKind::Ext4, Probability::NEVER);
        execute(&mut files, "create f; write f 0 a 1");
        let last = files.last_change;

        execute(&mut files, "write f 1 b 1");
        files.sync(SyncScope::All, last);
        files
    });
    assert_eq!(states, ["f=a", "f=ab"]);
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

        execute(&mut files, "wait 35; create last");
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
