//! Executes the programs of `tests/file_systems/README.md` on the model, and lists their crash states.

use std::collections::BTreeSet;

use crate::base::{Probability, SimDuration};
use crate::guest::kernel::content::{Content, PAGE_BYTES, find_pages};
use crate::guest::kernel::crash_draws::{NextSequence, NumberedDraws};
use crate::guest::kernel::edits::ALL_PAGES;
use crate::guest::kernel::file_system::{
    DiskRules, File, FileId, FileSystem, FileSystemKind, Name, SyncScope, TICK,
};
use crate::guest::wire::linux::{S_IFDIR, S_IFMT, S_IFREG};

pub(super) const ROOT: FileId = 1;

pub(super) fn create_file_system(kind: FileSystemKind, torn: Probability) -> FileSystem {
    let capacity = u64::MAX;
    let mut files = FileSystem::new(DiskRules {
        kind,
        capacity,
        torn,
        tears_sectors: false,
    });

    files.files.insert(ROOT, File::new(S_IFDIR));
    files
}

/// The calls before `|` are durable.
pub(super) fn prepare(program: &str, kind: FileSystemKind, torn: Probability) -> FileSystem {
    let (durable, rest) = program.split_once('|').unwrap();
    let mut files = create_file_system(kind, torn);

    execute(&mut files, durable);
    files.sync(SyncScope::All);
    files.flush_cache(files.last_change);
    execute(&mut files, rest);
    files
}

pub(super) fn execute(files: &mut FileSystem, calls: &str) {
    for call in calls.split(';').filter(|call| !call.trim().is_empty()) {
        // On the real file system, each write changes the time of its file.
        files.now += TICK;
        execute_call(files, &Vec::from_iter(call.split_whitespace()));
    }
}

fn execute_call(files: &mut FileSystem, words: &[&str]) {
    let number = |word: &str| word.parse::<u64>().unwrap();
    let pages = |offset, count| find_pages(number(offset), number(count));

    let name = find_name(files, words[1]);
    let id = files.names.get(&name).copied().unwrap_or(ROOT);
    let scope = |pages, has_only_data| SyncScope::File {
        id,
        pages,
        has_only_data,
    };

    match *words {
        [call @ ("create" | "mkdir"), _] => {
            let id = ROOT + 1 + files.last_change;
            let kind = if call == "mkdir" { S_IFDIR } else { S_IFREG };

            files.files.insert(id, File::new(kind));
            files.link(vec![(name, Some(id))]);
        }
        ["rename", _, to] => files.link(vec![(name, None), (find_name(files, to), Some(id))]),
        ["link", _, to] => files.link(vec![(find_name(files, to), Some(id))]),
        ["unlink" | "rmdir", _] => files.link(vec![(name, None)]),

        ["write", _, offset, letter, count, ref way @ ..] => {
            let bytes = letter.repeat(number(count) as usize).into();
            match way {
                ["direct"] => files.write_directly(id, number(offset), bytes),
                _ => files.write(id, number(offset), bytes),
            }

            if let [way @ ("sync" | "dsync")] = way {
                files.sync(scope(pages(offset, count), *way == "dsync"));
            }
        }
        ["truncate", _, size] => files.resize(id, number(size)),
        ["allocate", _, offset, count, ref keeps @ ..] => {
            let end = number(offset) + number(count);
            files.reserve(id, number(offset), number(count), !keeps.is_empty());

            if keeps.is_empty() && end > files.files[&id].size {
                files.resize(id, end);
            }
        }

        ["close", _] => files.close(id),
        ["fsync", _] => files.sync(scope(ALL_PAGES, false)),
        ["fdatasync", _] => files.sync(scope(ALL_PAGES, true)),
        ["msync", _, offset, count] => files.sync(scope(pages(offset, count), true)),
        ["syncfs", _] => files.sync(SyncScope::All),
        ["writeout", _, offset, count, ref starts @ ..] => {
            files.write_out(id, pages(offset, count), starts.is_empty());
        }

        // The real file system is not asked about these.
        ["fail", _] => {
            let sync = files.begin_sync(scope(ALL_PAGES, false));
            files.fail_sync(&sync);
        }
        ["wait", seconds] => files.now += SimDuration::from_secs(number(seconds)),
        _ => panic!("unknown call: {words:?}"),
    }
}

fn find_name(files: &FileSystem, path: &str) -> Name {
    match path.rsplit_once('/') {
        Some((folder, name)) => (files.names[&find_name(files, folder)], name.into()),
        None => (ROOT, path.into()),
    }
}

/// Crashes a copy of `files` with each sequence of draws.
pub(super) fn list_states(files: &FileSystem) -> BTreeSet<String> {
    let mut states = BTreeSet::new();
    let mut number = 0;

    loop {
        let mut copy = files.clone();
        let mut draws = NumberedDraws::new(number);
        copy.crash(&mut draws);
        states.insert(describe_state(&copy));

        number = match draws.find_next() {
            NextSequence::Numbered(next) => next,
            NextSequence::TooLong => panic!("the program has too many states"),
            NextSequence::None => return states,
        };
    }
}

/// Returns a text such as `d/ f=100a3996_`: each run of equal bytes, with `_` for zeros.
fn describe_state(files: &FileSystem) -> String {
    let mut parts = Vec::new();
    describe_folder(files, ROOT, "", &mut parts);

    match parts.is_empty() {
        true => "nothing".to_owned(),
        false => parts.join(" "),
    }
}

fn describe_folder(files: &FileSystem, folder: FileId, prefix: &str, parts: &mut Vec<String>) {
    for ((_, name), id) in files.names.iter().filter(|(name, _)| name.0 == folder) {
        let path = format!("{prefix}{}", name.escape_ascii());
        let file = &files.files[id];

        if file.mode & S_IFMT == S_IFDIR {
            parts.push(format!("{path}/"));
            describe_folder(files, *id, &format!("{path}/"), parts);
        } else {
            parts.push(format!("{path}={}", describe_content(&file.stored)));
        }
    }
}

fn describe_content(content: &Content) -> String {
    let mut runs = Vec::new();

    for offset in (0..content.size).step_by(PAGE_BYTES as usize) {
        let size = PAGE_BYTES.min(content.size - offset) as usize;
        match content.find_page(offset) {
            Some(page) => add_runs(&page[..size], &mut runs),
            None => add_run(0, size, &mut runs),
        }
    }

    let describe = |(byte, count): (u8, usize)| match byte {
        0 => format!("{count}_"),
        _ => format!("{count}{}", byte as char),
    };
    runs.into_iter().map(describe).collect()
}

/// Halves the bytes until they are equal, because a loop over each is slow without optimisation.
fn add_runs(bytes: &[u8], runs: &mut Vec<(u8, usize)>) {
    if bytes[1..] == bytes[..bytes.len() - 1] {
        return add_run(bytes[0], bytes.len(), runs);
    }

    let (first, second) = bytes.split_at(bytes.len() / 2);
    add_runs(first, runs);
    add_runs(second, runs);
}

fn add_run(byte: u8, count: usize, runs: &mut Vec<(u8, usize)>) {
    match runs.last_mut() {
        Some((last, total)) if *last == byte => *total += count,
        _ => runs.push((byte, count)),
    }
}
