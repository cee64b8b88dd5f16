//! Parsing of history files in every format: small files in `tests/histories/`, and a collection
//! outside this repository (`ATROPOS_HISTORIES`) with known event counts.

use std::fs;
use std::path::{Path, PathBuf};

use atropos::history::{Completion, Format, History, Kind, ReadOptions, read};

/// The number of events of each [`Kind`], in the order of `Kind::ALL`.
fn count_by_kind(history: &History) -> [usize; 4] {
    Kind::ALL.map(|kind| {
        history
            .events
            .iter()
            .filter(|event| event.kind == kind)
            .count()
    })
}

fn load(path: &Path) -> History {
    let bytes = fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    read(&bytes, None, ReadOptions::default())
        .unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[test]
fn all_formats_parse_to_the_same_operations() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories");
    let mut found = Vec::new();
    for (file, format) in [
        ("register.jsonl", Format::Jsonl),
        ("register.edn", Format::Edn),
        ("register.log", Format::JepsenLog),
        ("register.txt", Format::Porcupine),
        ("register.json", Format::ElleJson),
    ] {
        let path = folder.join(file);
        assert_eq!(
            Format::detect(&fs::read(&path).unwrap()),
            Some(format),
            "{file}"
        );

        let history = load(&path);
        assert_eq!(count_by_kind(&history), [6, 3, 1, 1], "{file}");

        let operations = history.operations().unwrap();
        let fields = operations.into_iter().map(|operation| {
            // Keys are not compared: a Jepsen log contains them only for independent keys.
            (
                operation.process,
                operation.f,
                operation.input,
                operation.output,
                operation.outcome,
            )
        });

        found.push(fields.collect::<Vec<_>>());
    }

    assert_eq!(Completion::Info, found[0][5].4);

    // Porcupine's format has different functions, so only processes and outcomes are compared.
    assert!(
        found
            .iter()
            .enumerate()
            .all(|(i, fields)| i == 3 || *fields == found[0]),
        "{found:#?}"
    );
    assert_eq!(
        found[3].iter().map(|o| (o.0, o.4)).collect::<Vec<_>>(),
        found[0].iter().map(|o| (o.0, o.4)).collect::<Vec<_>>()
    );
}

#[test]
fn docs_name_every_history_format() {
    let page = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/histories.md"))
        .unwrap();
    for name in Format::NAMES.into_iter().chain(Kind::NAMES) {
        assert!(
            page.contains(&format!("`{name}`")),
            "docs/histories.md does not name `{name}`"
        );
    }
}

/// A row of the manifest.
struct Known {
    file: String,
    format: Format,
    /// invoke, ok, fail, info
    counts: [usize; 4],
}

fn manifest(folder: &Path) -> Vec<Known> {
    let text = fs::read_to_string(folder.join("MANIFEST.tsv")).expect("the manifest");
    let rows = text.lines().skip(1).map(|line| {
        let fields: Vec<&str> = line.split('\t').collect();
        let format = match fields[1] {
            "jepsen-log" => Format::JepsenLog,
            "json" => Format::ElleJson,
            "edn-lines with :key" => Format::Porcupine,
            edn => Format::parse(&edn[..3]).expect("EDN"),
        };

        let count = |field: usize| fields[field].parse().expect("a count");
        Known {
            file: fields[0].to_owned(),
            format,
            counts: [count(3), count(4), count(5), count(6)],
        }
    });

    rows.collect()
}

#[test]
#[ignore = "needs the histories of ATROPOS_HISTORIES"]
#[expect(
    clippy::disallowed_methods,
    reason = "the folder of the histories is configured by the environment"
)]
fn known_histories_have_expected_event_counts() {
    let folder = PathBuf::from(
        std::env::var("ATROPOS_HISTORIES").expect("ATROPOS_HISTORIES names the folder"),
    );
    let known = manifest(&folder);
    assert!(known.len() >= 100, "only {} histories", known.len());

    let mut wrong = Vec::new();
    for Known {
        file,
        format,
        counts,
    } in &known
    {
        let bytes = fs::read(folder.join(file)).expect("a file of the manifest");
        let detected = Format::detect(&bytes);

        // The format of an empty file cannot be detected from its content.
        if !bytes.is_empty() && detected != Some(*format) {
            wrong.push(format!("{file}: detected {detected:?}, but it is {format}"));
        }

        let history = load(&folder.join(file));
        if count_by_kind(&history) != *counts {
            wrong.push(format!(
                "{file}: {:?} instead of {counts:?}",
                count_by_kind(&history)
            ));
        }

        match history.operations() {
            Ok(operations) if operations.len() != counts[0] => {
                wrong.push(format!("{file}: not all are operations"));
            }
            Ok(_) => {}
            Err(error) => wrong.push(format!("{file}: {error}")),
        }
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    println!("{} histories", known.len());
}
