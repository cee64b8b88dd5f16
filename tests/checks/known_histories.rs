//! Compares verdicts with those of known histories. The histories are not part of this repository:
//! `ATROPOS_HISTORIES` names their folder. Files with an unsupported model are skipped.

use std::fs;
use std::path::Path;

use atropos::check::{Budget, ModelName, Specification, Verdict, judge};
use atropos::history::{Map, ReadOptions, Value, read};

/// The initial value, which the manifest gives in parentheses after the model. The default of
/// Knossos' files is 0.
fn initial(model: &str) -> Value {
    let parameters = model
        .split_once('(')
        .map_or("init 0", |(_, parameters)| parameters);
    if parameters.contains(":x 0 :y 0") {
        let entries = vec![("x".into(), 0.into()), ("y".into(), 0.into())];
        return Value::Map(Map::new(entries).unwrap());
    }

    if parameters.contains("init 0") {
        0.into()
    } else {
        Value::Nil
    }
}

fn verdict(folder: &Path, file: &str, specification: &Specification) -> Verdict {
    let bytes = fs::read(folder.join(file)).unwrap();
    let history =
        read(&bytes, None, ReadOptions::default()).unwrap_or_else(|e| panic!("{file}: {e}"));
    let operations = history
        .operations()
        .unwrap_or_else(|e| panic!("{file}: {e}"));
    let case = specification
        .case(&history, operations)
        .unwrap_or_else(|e| panic!("{file}: {e}"));
    let report = judge(&case, &mut Budget::UNLIMITED.clone());

    if report.verdict == Verdict::Invalid {
        assert!(report.first_impossible.is_some(), "{file}");
    }
    report.verdict
}

#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "reads ATROPOS_HISTORIES from the environment"
)]
#[ignore = "needs the folder ATROPOS_HISTORIES"]
fn verdicts_match_known_histories() {
    let folder = std::env::var_os("ATROPOS_HISTORIES")
        .expect("ATROPOS_HISTORIES names the folder of histories");
    let folder = Path::new(&folder);
    let manifest = fs::read_to_string(folder.join("MANIFEST.tsv")).unwrap();
    let mut checked = 0;

    for row in manifest.lines().skip(1) {
        let fields: Vec<&str> = row.split('\t').collect();
        let file = fields[0];
        let model = fields[2];
        let invokes = fields[3];
        let known = fields[8];
        let name = model.split(['(', ' ']).next().unwrap();
        let Ok(name) = ModelName::parse(name) else {
            continue;
        };

        let initial = if matches!(name, ModelName::Counter | ModelName::Set) {
            Value::Nil
        } else {
            initial(model)
        };

        let known = match known {
            _ if invokes == "0" => Verdict::Unknown,
            known if known.starts_with("NOT") || known.starts_with("INVALID") => Verdict::Invalid,
            _ => Verdict::Valid,
        };

        assert_eq!(
            verdict(folder, file, &Specification::new(name, initial)),
            known,
            "{file}"
        );
        checked += 1;
    }

    assert!(checked > 120, "only {checked} files checked");
}
