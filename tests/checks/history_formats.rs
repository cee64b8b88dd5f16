//! Parsing of history files in every format. The files are in `tests/histories/`.

use std::fs;
use std::path::Path;

use atropos::history::{Completion, Format, History, Kind, ReadOptions, read};

/// The number of events of each [`Kind`], in the order of `Kind::ALL`.
pub(crate) fn count_by_kind(history: &History) -> [usize; 4] {
    Kind::ALL.map(|kind| {
        history
            .events
            .iter()
            .filter(|event| event.kind == kind)
            .count()
    })
}

pub(crate) fn load(path: &Path) -> History {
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
    let page = fs::read_to_string(
        Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference/histories.md"),
    )
    .unwrap();
    for name in Format::NAMES.into_iter().chain(Kind::NAMES) {
        assert!(
            page.contains(&format!("`{name}`")),
            "docs/reference/histories.md does not name `{name}`"
        );
    }
}
