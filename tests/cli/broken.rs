//! Compares the output of `atropos validate` for every broken scenario in `tests/broken/` with the
//! `.stderr` file beside it. `ATROPOS_BLESS=1` rewrites these files; review the diff.

use std::fs;
use std::path::{Path, PathBuf};

use crate::folder::{ATROPOS, create_command};
use crate::golden::{self, Mode};

const MIN_FILES: usize = 60;

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/broken")
}

/// The sorted names of the scenarios. The folder `bases` contains files that some of them extend.
fn names() -> Vec<String> {
    let entries = fs::read_dir(folder())
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<String> = entries.filter(|name| name.ends_with(".toml")).collect();
    names.sort();
    names
}

/// Exit code, stdout and stderr of `atropos validate`.
fn validated(name: &str) -> (Option<i32>, String, String) {
    let output = create_command(ATROPOS)
        .current_dir(folder())
        .args(["validate", name])
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();

    (
        output.status.code(),
        text(output.stdout),
        text(output.stderr),
    )
}

#[test]
fn broken_scenarios_print_the_expected_errors() {
    let names = names();
    assert!(names.len() >= MIN_FILES, "{}", names.len());

    let mut differences = Vec::new();
    for name in &names {
        let (code, out, err) = validated(name);
        assert_eq!((code, out.as_str()), (Some(2), ""), "{name}: {err}");
        assert_errors_have_locations(name, &err);

        let path = format!("tests/broken/{}.stderr", name.trim_end_matches(".toml"));
        if let Err(difference) = Mode::of_tests().file(&path, &err) {
            differences.push(difference);
        }
    }

    if !differences.is_empty() {
        golden::assert_current(Err(differences.join("\n")));
    }
}

/// Every error has a source location. A missing key is reported at the start of the file.
fn assert_errors_have_locations(name: &str, err: &str) {
    let errors = err
        .lines()
        .filter(|line| line.starts_with("error: "))
        .count();
    let places = err
        .lines()
        .filter(|line| line.trim_start().starts_with("--> "))
        .count();

    assert!(
        errors > 0 && errors == places,
        "{name}: {errors} errors, {places} places\n{err}"
    );
    assert!(!err.contains("panicked"), "{name}: {err}");
}

/// A deleted scenario must not leave its `.stderr` file.
#[test]
fn every_golden_file_has_a_scenario() {
    for entry in fs::read_dir(folder()).unwrap() {
        let path = entry.unwrap().path();
        if path
            .extension()
            .is_some_and(|extension| extension == "stderr")
        {
            assert!(path.with_extension("toml").exists(), "{}", path.display());
        }
    }
}
