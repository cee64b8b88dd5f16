//! The committed regression seeds of `scenarios/regressions/` pass. The output marks a seed if its
//! digest differs from the recorded one although version and settings are the same.

use std::fs;
use std::path::{Path, PathBuf};

use crate::shipped;
use atropos::base::DIGEST_SCHEME;
use atropos::check::Verdict;
use atropos::registry;
use atropos::scenario::Scenario;
use atropos::sweep::{Interrupt, RegressionSeed, RegressionsFile, run_guarded};

/// All seeds files in `folder` and its subfolders.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else if path
            .extension()
            .is_none_or(|extension| extension != "partial")
        {
            // An interrupted sweep can leave `.partial` files.
            found.push(path);
        }
    }

    found.sort();
    found
}

/// The failure of a regression seed, or `None` if it passes.
fn problem(scenario: &Scenario, regression: &RegressionSeed) -> Option<String> {
    let seed = regression.forked_seed();
    let RegressionSeed {
        version, settings, ..
    } = regression;
    let outcome = run_guarded(
        registry::run,
        &scenario.with_forks(&seed),
        seed.seed,
        &mut (),
        &Interrupt::default(),
    )
    .unwrap();

    if outcome.verdict == Verdict::Invalid {
        return Some(format!(
            "{} seed {seed} fails again: {:?}",
            scenario.name,
            outcome.violation()
        ));
    }

    let is_same = *version == format!("{}/{DIGEST_SCHEME}", env!("CARGO_PKG_VERSION"))
        && *settings == scenario.fingerprint().to_string();

    // A bug fix changes the digest. The seeds file keeps the original one.
    let note = if is_same && !regression.has_same_digest(&outcome.digest.to_string()) {
        " (the digest differs)"
    } else {
        ""
    };
    println!("{} seed {seed}: {}{note}", scenario.name, outcome.verdict);

    None
}

#[test]
fn regression_seeds_pass() {
    let folder = shipped::home().join("regressions");
    for path in files(&folder) {
        let name = path
            .strip_prefix(&folder)
            .unwrap()
            .with_extension("")
            .to_str()
            .unwrap()
            .to_owned();
        assert!(
            path.extension()
                .is_some_and(|extension| extension == "seeds"),
            "{}",
            path.display()
        );

        let text = fs::read_to_string(&path).unwrap();
        let regressions = RegressionsFile::parse(&path.to_string_lossy(), &text).unwrap();
        assert_eq!(
            regressions.to_string(),
            text,
            "{}: seeds must be sorted and unique",
            path.display()
        );

        let scenario = shipped::scenario(&name, &[]);
        for regression in regressions.iter() {
            assert_eq!(problem(&scenario, regression), None);
        }
    }
}

/// Uses a canary, which must fail.
#[test]
fn failing_regression_seed_is_detected() {
    let scenario = shipped::scenario("canary/raft-forgets-vote", &[]);
    let text = format!("{}\n", scenario.seed);
    let regressions = RegressionsFile::parse("canary.seeds", &text).unwrap();
    let problem = problem(&scenario, regressions.iter().next().unwrap()).unwrap();
    assert!(
        problem.contains("fails again") && problem.contains("election-safety"),
        "{problem}"
    );
}
