//! Whatever order the strict rules draw, the names form a tree that has each file that must exist.

use std::collections::{BTreeMap, BTreeSet};

use super::programs::{ROOT, create_file_system, execute};
use crate::base::{Draw, Probability, RandomStream, RandomStreamId, Seed};
use crate::guest::kernel::file_system::{FileId, FileSystem, FileSystemKind};

/// Panics if a name is not reachable, or if a folder has two.
fn list_paths(files: &FileSystem) -> BTreeMap<String, FileId> {
    let mut paths = BTreeMap::new();
    let mut folders = vec![(String::new(), ROOT)];
    let mut visited = BTreeSet::new();

    while let Some((prefix, folder)) = folders.pop() {
        assert!(visited.insert(folder), "{prefix} has two names");

        for ((_, name), id) in files.names.iter().filter(|(name, _)| name.0 == folder) {
            let path = format!("{prefix}{}", name.escape_ascii());
            if files.is_folder(*id) {
                folders.push((format!("{path}/"), *id));
            }
            paths.insert(path, *id);
        }
    }

    assert_eq!(paths.len(), files.names.len(), "a name is not reachable");
    paths
}

/// Returns a call that succeeds, or nothing.
fn draw_call(files: &FileSystem, draws: &mut impl Draw) -> String {
    let paths = list_paths(files);
    let folders = paths.iter().filter(|(_, id)| files.is_folder(**id));
    let mut prefixes = Vec::from_iter(folders.map(|(path, _)| format!("{path}/")));
    prefixes.push(String::new());

    let [path, target] = [(); 2].map(|()| {
        let prefix = &prefixes[draws.below(prefixes.len() as u64) as usize];
        format!("{prefix}{}", draws.below(2))
    });
    let is_folder = |path: &str| paths.get(path).map(|id| files.is_folder(*id));
    let is_empty = |path: &str| !paths.keys().any(|one| one.starts_with(&format!("{path}/")));
    let can_move = !target.starts_with(&path)
        && paths.get(&path) != paths.get(&target)
        && is_folder(&target).is_none_or(|kind| is_folder(&path) == Some(kind))
        && is_empty(&target);

    match (is_folder(&path), draws.below(8)) {
        (_, 0) if draws.below(3) == 0 => "fsync .".to_owned(),
        (None, ..4) => format!("create {path}"),
        (None, _) => format!("mkdir {path}"),
        (Some(true), 1) => format!("fsync {path}"),
        (Some(false), 1) if is_folder(&target).is_none() => format!("link {path} {target}"),
        (Some(_), 2) if is_empty(&path) => format!("unlink {path}"),
        (Some(_), _) if can_move => format!("rename {path} {target}"),
        _ => String::new(),
    }
}

#[test]
fn strict_rules_leave_a_tree_with_each_durable_file() {
    for seed in 0..200 {
        let mut draws = RandomStream::new(Seed(seed), RandomStreamId::Swarm(0));
        let mut files = create_file_system(FileSystemKind::Strict, Probability::NEVER);
        let mut program = String::new();
        let mut durable = BTreeSet::new();
        let mut linked = BTreeSet::new();

        for _ in 0..30 {
            let call = draw_call(&files, &mut draws);
            execute(&mut files, &call);
            program += &format!("{call}; ");

            let paths = list_paths(&files);
            if let Some(folder) = call.strip_prefix("fsync ") {
                let folder = paths.get(folder).unwrap_or(&ROOT);
                let entries = files.names.iter().filter(|(name, _)| name.0 == *folder);
                durable.extend(entries.map(|(_, id)| *id));
            }

            // As on btrfs, the removal of a name can survive without an earlier `link`.
            if let Some((path, _)) = call
                .strip_prefix("link ")
                .and_then(|rest| rest.split_once(' '))
            {
                linked.insert(paths[path]);
            }
            durable.retain(|id| paths.values().any(|one| one == id) && !linked.contains(id));

            let mut crashed = files.clone();
            crashed.crash(&mut draws);
            let kept = BTreeSet::from_iter(list_paths(&crashed).into_values());
            assert!(durable.is_subset(&kept), "{program}");
        }
    }
}
