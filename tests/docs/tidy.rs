//! Source code conventions: imports between layers, module docs, banned names.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use crate::files::list_files;
use crate::support::root;

/// The layer of each folder or file directly under `src/`. A file imports only from lower layers
/// and from its own folder.
const LAYERS: &[(&str, u32)] = &[
    ("base", 0),
    ("history", 1),
    ("process", 2),
    ("check", 2),
    ("network", 2),
    ("storage", 2),
    ("clocks", 2),
    ("balancing", 2),
    ("guest", 2),
    ("placement", 3),
    ("replication", 3),
    ("monitor", 3),
    ("workload", 3),
    ("faults", 3),
    ("engine", 4),
    ("scenario", 5),
    ("run", 6),
    ("protocols", 7),
    ("real", 7),
    ("registry", 8),
    ("report", 9),
    ("guard", 10),
    ("compare", 10),
    ("store", 11),
    ("sweep", 12),
    ("shrink", 12),
    ("explore", 12),
    ("timeline", 12),
    ("reference", 12),
    ("compose", 12),
    ("cli", 13),
    ("prelude", 13),
    ("internals", 14),
    ("main", 14),
    ("lib", 14),
];

/// The highest layer that the state machine of a protocol may import. Only its module `protocol`
/// may use scenarios and the simulator.
const STATE_MACHINE_LAYER: u32 = 3;

fn sources(under: &str) -> Vec<(PathBuf, String)> {
    let paths = list_files(&root().join(under), "rs");
    assert!(!paths.is_empty(), "no sources under {under}");

    let read = |path: PathBuf| {
        let text = fs::read_to_string(&path).unwrap();
        (path, text)
    };
    paths.into_iter().map(read).collect()
}

/// The folder or file directly under `src/` that `path` belongs to.
fn folder_of(path: &Path) -> String {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let inside = path.strip_prefix(src).unwrap();
    let first = inside
        .components()
        .next()
        .unwrap()
        .as_os_str()
        .to_str()
        .unwrap();

    first.trim_end_matches(".rs").to_owned()
}

fn layer(folder: &str) -> u32 {
    let found = LAYERS.iter().find(|(name, _)| *name == folder);
    found
        .unwrap_or_else(|| panic!("`{folder}` has no layer: add it to LAYERS"))
        .1
}

/// The code of a file without its comments.
fn code(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines()
        .enumerate()
        .filter(|(_, line)| !line.trim_start().starts_with("//"))
        .map(|(i, line)| (i + 1, line))
}

/// The first segment of each path that starts with `crate::`, and the line of `crate::`.
fn imports(text: &str) -> Vec<(usize, String)> {
    let lines: Vec<(usize, &str)> = code(text).collect();
    let mut imports = Vec::new();

    for (index, (number, line)) in lines.iter().enumerate() {
        for (start, prefix) in line.match_indices("crate::") {
            // A group in braces can continue on the following lines.
            let following = lines[index + 1..].iter().flat_map(|(_, line)| line.chars());
            let mut path = line[start + prefix.len()..]
                .chars()
                .chain([' '])
                .chain(following);

            for name in first_segments(&mut path) {
                imports.push((*number, name));
            }
        }
    }

    imports
}

/// The first segment of the path at the start of `letters`, or of each path in a group in braces.
fn first_segments(letters: &mut dyn Iterator<Item = char>) -> Vec<String> {
    let mut names = Vec::new();
    let mut name = String::new();
    let mut is_first_segment = true;
    let mut depth = 0;

    for letter in letters {
        if letter.is_alphanumeric() || letter == '_' {
            if is_first_segment {
                name.push(letter);
            }
            continue;
        }

        if !name.is_empty() {
            names.push(name.clone());
            name.clear();
            is_first_segment = false;
        }

        match letter {
            '{' if depth > 0 || is_first_segment => depth += 1,
            '}' if depth > 0 => depth -= 1,
            ',' if depth == 1 => is_first_segment = true,
            _ => {}
        }

        if depth == 0 {
            break;
        }
    }

    names
}

#[test]
fn imports_are_found_in_groups_of_several_lines() {
    let text = "use crate::base::{Seed, run};
        // crate::report
        use crate::{
            check::{Verdict, engine},
            cli,
            sweep::Guide,
        };
        let verdicts = (crate::check::judge(), registry, crate::run::unfold());";

    let imports = imports(text);
    let found: Vec<(usize, &str)> = imports
        .iter()
        .map(|(line, name)| (*line, name.as_str()))
        .collect();
    let expected = [
        (1, "base"),
        (3, "check"),
        (3, "cli"),
        (3, "sweep"),
        (8, "check"),
        (8, "run"),
    ];
    assert_eq!(found, expected);
}

#[test]
fn files_import_only_from_lower_layers() {
    let mut wrong = Vec::new();
    for (path, text) in sources("src") {
        let here = folder_of(&path);
        if here == "main" || here == "lib" {
            continue;
        }

        let is_registration = path.ends_with("protocols/mod.rs")
            || path.ends_with("protocol.rs")
            || path.parent().unwrap().ends_with("protocol");
        let is_state_machine = here == "protocols" && !is_registration;
        let limit = if is_state_machine {
            STATE_MACHINE_LAYER + 1
        } else {
            layer(&here)
        };

        for (line, there) in imports(&text) {
            let there = there.as_str();
            let known = LAYERS.iter().any(|(name, _)| *name == there);
            if known && there != here && layer(there) >= limit {
                wrong.push(format!("{}:{line}: {here} imports {there}", path.display()));
            }
        }
    }

    assert!(
        wrong.is_empty(),
        "imports from the same or a higher layer:\n{}",
        wrong.join("\n")
    );
}

/// Returns `feature`, and all features that it enables.
fn list_enabled_features(feature: &str) -> BTreeSet<String> {
    let manifest = include_str!("../../Cargo.toml");
    let (_, rest) = manifest.split_once(&format!("\n{feature} = [")).unwrap();
    let (list, _) = rest.split_once(']').unwrap();

    let direct = list.split('"').skip(1).step_by(2);
    direct
        .filter(|name| !name.starts_with("dep:"))
        .flat_map(list_enabled_features)
        .chain([feature.to_owned()])
        .collect()
}

/// The first segment of each path that starts in `protocols/`.
fn list_imports_from_protocols(text: &str) -> Vec<String> {
    let code: Vec<&str> = code(text).map(|(_, line)| line).collect();
    let code = code.join(" ");

    ["protocols::", "super::super::"]
        .into_iter()
        .flat_map(|prefix| code.split(prefix).skip(1))
        .flat_map(|path| first_segments(&mut path.chars()))
        .collect()
}

#[test]
fn imports_of_protocols_are_found_in_groups() {
    let text = "use crate::protocols::{ms,\nraft::Raft};\nuse super::super::abd;";
    assert_eq!(list_imports_from_protocols(text), ["ms", "raft", "abd"]);
}

#[test]
fn protocols_import_only_what_their_features_enable() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/protocols");

    for (path, text) in sources("src/protocols") {
        let folder = path.parent().unwrap().strip_prefix(&root).unwrap();
        let enabled = match folder.iter().next() {
            _ if folder.starts_with("primary_secondary/coordinated") => {
                list_enabled_features("zookeeper-failover")
            }
            Some(name) => list_enabled_features(&name.to_str().unwrap().replace('_', "-")),
            None => BTreeSet::new(),
        };

        for name in list_imports_from_protocols(&text) {
            let is_protocol = root.join(&name).is_dir();
            assert!(
                !is_protocol || enabled.contains(&name.replace('_', "-")),
                "{} imports {name}",
                path.display()
            );
        }
    }
}

#[test]
fn files_start_with_module_docs() {
    for under in ["src", "tests", "benches"] {
        for (path, text) in sources(under) {
            assert!(
                text.starts_with("//!"),
                "{} does not start with a module doc",
                path.display()
            );
        }
    }
}

/// The reason for a verdict is a clause of the headline, whose second sentence has the notes.
#[test]
fn reason_for_a_verdict_is_one_sentence() {
    let has_two_sentences = |literal: &str| {
        let first_line = literal.split("\\n").next().unwrap_or_default();
        let mut later_parts = first_line.split(". ").skip(1);

        literal.starts_with(|first: char| first.is_lowercase() || first == '{')
            && later_parts.any(|part| part.starts_with(char::is_uppercase))
    };

    for folder in [
        "engine",
        "guard",
        "guest",
        "monitor",
        "real/program",
        "real/servers",
        "run",
        "sweep",
        "workload",
    ] {
        for (path, text) in sources(&format!("src/{folder}")) {
            let lines = code(&text).map(|(_, line)| match line.trim().strip_suffix('\\') {
                Some(start) => start.to_owned(),
                None => format!("{}\n", line.trim()),
            });

            for line in String::from_iter(lines).lines() {
                let literal = line.split_once('"').map_or("", |(_, rest)| rest);
                assert!(!has_two_sentences(literal), "{}: {line}", path.display());
            }
        }
    }
}

/// A misspelt reason would take a test out of the gate.
#[test]
fn ignored_test_is_of_the_slow_tier_or_says_why_not() {
    let mut slow_tier = 0;

    for (path, text) in ["src", "tests", "examples"].into_iter().flat_map(sources) {
        for line in text.lines().map(str::trim) {
            let Some(reason) = line.strip_prefix("#[ignore") else {
                continue;
            };

            let is_slow_tier = reason == " = \"slow tier\"]";
            let is_long = reason.starts_with(" = \"takes ") || reason.starts_with(" = \"needs ");
            assert!(is_slow_tier || is_long, "{}: {line}", path.display());

            slow_tier += u32::from(is_slow_tier);
        }
    }

    assert!(slow_tier > 100, "{slow_tier}");
}

#[test]
fn generic_module_names_are_not_used() {
    for (path, _) in sources("src") {
        for part in path
            .strip_prefix(env!("CARGO_MANIFEST_DIR"))
            .unwrap()
            .components()
        {
            let name = part.as_os_str().to_str().unwrap().trim_end_matches(".rs");
            assert!(
                !["util", "utils", "common", "helpers", "misc"].contains(&name),
                "{}",
                path.display()
            );
        }
    }
}

#[test]
fn restricted_crates_are_imported_by_one_folder() {
    for (path, text) in sources("src") {
        let here = folder_of(&path);
        for (line, code) in code(&text) {
            for (crates, owners) in [
                ("rand", &["base"][..]),
                ("rand_chacha", &["base"]),
                ("toml", &["scenario", "store"]),
                ("clap", &["cli"]),
            ] {
                let named = code.contains(&format!("use {crates}::"))
                    || code.contains(&format!(" {crates}::"));
                assert!(
                    !named || owners.contains(&here.as_str()),
                    "{}:{line}: `{crates}` belongs to {owners:?}",
                    path.display()
                );
            }
        }
    }
}

/// Another writer would let the text of a user become a formula in a spreadsheet.
#[test]
fn one_file_writes_csv() {
    for (path, text) in sources("src") {
        let found = code(&text).find(|(_, line)| line.contains("csv::Writer"));
        assert!(
            found.is_none() || path.ends_with("report/csv_writer.rs"),
            "{}: {found:?}",
            path.display()
        );
    }
}

/// Simulations are deterministic, so only the top layers may use files, clocks, threads and stdout.
/// Programs in other languages need processes, and a limit of real time.
#[test]
fn simulator_does_no_io() {
    const IO: &[&str] = &[
        "std::fs",
        "std::env",
        "std::thread",
        "std::time",
        "std::net",
        "println!",
        "print!(",
    ];

    for (path, text) in sources("src") {
        let folder = folder_of(&path);
        if layer(&folder) >= 9 || folder == "guest" {
            continue;
        }

        for (line, code) in code(&text) {
            let found = IO.iter().find(|name| code.contains(**name));
            assert!(
                found.is_none(),
                "{}:{line}: {found:?} below layer 9",
                path.display()
            );
        }
    }
}

/// A run uses typed settings. Outside `scenario/tables.rs`, the tables only become text.
#[test]
fn written_tables_are_read_only_for_text() {
    const READERS: [&str; 4] = [
        "scenario/written.rs",
        "scenario/warnings.rs",
        "report/summary.rs",
        "shrink/draft.rs",
    ];
    const READS: [&str; 3] = [
        "scenario.tables",
        ".section_settings(",
        ".list_written_tables(",
    ];

    for (path, text) in sources("src") {
        if READERS.iter().any(|reader| path.ends_with(reader))
            || path.to_str().unwrap().contains("tests")
        {
            continue;
        }

        for (line, code) in code(&text) {
            let reads = READS.iter().any(|read| code.contains(read));
            assert!(
                !reads,
                "{}:{line}: use a field of `Scenario`",
                path.display()
            );
        }
    }
}

#[test]
fn only_the_migrations_know_earlier_releases() {
    for (path, text) in sources("src") {
        if path.starts_with(root().join("src/store/migrations")) {
            continue;
        }

        for (line, code) in code(&text) {
            let found = ["edition", "plain_seeds", "+v2", "+v3", "#[deprecated"]
                .into_iter()
                .find(|word| code.contains(word) && !code.contains("2024"));
            assert_eq!(found, None, "{}:{line}", path.display());
        }
    }
}

/// Returns the names of the constants that a file declares, each with its line.
fn list_constants(text: &str) -> impl Iterator<Item = (usize, &str)> {
    code(text).filter_map(|(line, code)| {
        let (name, _) = code.split_once("const ")?.1.split_once(": ")?;
        (!name.contains(char::is_lowercase)).then_some((line, name))
    })
}

/// A prefix such as `O` or `SIG` marks a constant of Linux if `linux.rs` has it more than once.
#[test]
fn constants_of_linux_are_in_one_file() {
    const HOME: &str = "src/guest/wire/linux.rs";

    fn find_prefix(name: &str) -> &str {
        match name.trim_start_matches('_').split_once('_') {
            Some((prefix, _)) => prefix,
            None if name.starts_with("SIG") => "SIG",
            None => name,
        }
    }

    let home = fs::read_to_string(root().join(HOME)).unwrap();
    let known = Vec::from_iter(list_constants(&home).map(|(_, name)| name));
    let is_of_linux = |name: &str| {
        let relatives = known
            .iter()
            .filter(|one| find_prefix(one) == find_prefix(name));
        known.contains(&name) || relatives.count() > 1
    };
    assert!(
        ["O_NDELAY", "SIGPROF", "PIPE_BUF"]
            .into_iter()
            .all(is_of_linux)
    );

    for (path, text) in sources("src/guest") {
        // WASI has constants of its own.
        if path.ends_with(HOME) || path.parent().unwrap().ends_with("wasm") {
            continue;
        }

        for (line, name) in list_constants(&text) {
            assert!(
                !is_of_linux(name),
                "{}:{line}: move `{name}` to {HOME}",
                path.display()
            );
        }
    }
}

/// Other folders get protocols from the registry.
#[test]
fn protocol_names_appear_only_in_their_folders() {
    for (path, text) in sources("src") {
        let here = folder_of(&path);
        let is_migration = path.starts_with(root().join("src/store/migrations"));
        if ["protocols", "internals"].contains(&here.as_str())
            || is_migration
            || path.to_str().unwrap().contains("tests")
        {
            continue;
        }

        let shipped = text.split("#[cfg(test)]").next().unwrap();
        for (line, code) in code(shipped) {
            for name in ["\"raft\"", "\"paxos\""] {
                assert!(!code.contains(name), "{}:{line}: {code}", path.display());
            }
        }
    }
}

#[test]
fn architecture_page_names_existing_files_and_items() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let pages = ["ARCHITECTURE.md", "docs/contributing/extending.md"]
        .map(|path| fs::read_to_string(root.join(path)).unwrap())
        .concat();
    let code: Vec<String> = [sources("src"), sources("tests")]
        .concat()
        .into_iter()
        .map(|(_, text)| text)
        .collect();
    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let words: BTreeSet<&str> = code
        .iter()
        .flat_map(|text| text.split(|letter| !is_word(letter)))
        .collect();

    let mut names = 0;
    for quoted in pages.split('`').skip(1).step_by(2) {
        if quoted.contains('/') && !quoted.contains([' ', '(']) {
            let scenario = root.join("scenarios").join(quoted).with_extension("toml");
            let exists = [root.join(quoted), root.join("src").join(quoted), scenario]
                .iter()
                .any(|path| path.exists());
            assert!(exists, "a page names the missing file `{quoted}`");
        } else if quoted
            .chars()
            .all(|letter| is_word(letter) || ":.!".contains(letter))
        {
            for word in quoted
                .split([':', '.', '!'])
                .filter(|word| word.contains(is_word))
            {
                assert!(
                    words.contains(word),
                    "a page names `{quoted}`, which does not exist"
                );
                names += 1;
            }
        }
    }

    assert!(names > 50, "{names}");
}

#[test]
fn clippy_messages_name_existing_types() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let [messages, base] =
        ["clippy.toml", "src/base/mod.rs"].map(|path| fs::read_to_string(root.join(path)).unwrap());
    let exported: BTreeSet<&str> = base
        .split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .collect();

    for rest in messages.split("use base::").skip(1) {
        let name = rest
            .split(|letter: char| !letter.is_alphanumeric() && letter != '_')
            .next()
            .unwrap();
        assert!(
            exported.contains(name),
            "clippy.toml recommends `base::{name}`, which does not exist"
        );
    }
}

#[test]
fn public_types_have_different_names() {
    let mut files: BTreeMap<String, PathBuf> = BTreeMap::new();
    for (path, text) in sources("src") {
        // Each protocol has its own types, such as `Message`.
        if folder_of(&path) == "protocols" {
            continue;
        }

        for (_, line) in code(&text) {
            let mut words = line
                .trim_start()
                .split(|letter: char| !letter.is_alphanumeric());
            let is_type = words.next() == Some("pub")
                && matches!(words.next(), Some("struct" | "enum" | "trait"));
            let Some(name) = words.next().filter(|_| is_type) else {
                continue;
            };

            let other = files.insert(name.to_owned(), path.clone());
            assert!(
                other.is_none(),
                "`{name}` is defined in {} and {other:?}",
                path.display()
            );
        }
    }
}

/// These packages are built only by `.ci/extended`, and with `--locked`.
#[test]
fn lock_files_of_other_packages_have_each_library() {
    let manifest = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let (_, tables) = manifest.split_once("\n[dependencies]\n").unwrap();
    let lines = tables.lines().take_while(|line| !line.starts_with('['));
    let required = lines.filter(|line| !line.starts_with('#') && !line.contains("optional = true"));
    let libraries = Vec::from_iter(required.filter_map(|line| Some(line.split_once(" = ")?.0)));
    assert!(libraries.contains(&"serde"));

    for package in [
        "benches/explorers",
        "benches/peers",
        "examples/my-protocol",
        "examples/omnipaxos",
        "examples/raft-rs",
    ] {
        let lock = fs::read_to_string(root().join(package).join("Cargo.lock")).unwrap();
        for library in &libraries {
            let is_locked = lock.contains(&format!("name = \"{library}\"\n"));
            assert!(is_locked, "{package}/Cargo.lock lacks {library}");
        }
    }
}
