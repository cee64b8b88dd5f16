//! A stored failure keeps its draws, and no command deletes its record.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use atropos::registry::Registry;
use serde_json::Value;

use crate::folder::{Ended, Folder};
use crate::shipped;
use crate::support::{parallel, root};

const CORRECT: &str = "protocol = 'raft'\npreset = 'deep'\n";
const BUG: &str = "bugs = ['raft/reads-before-noop']\n";
/// Gives each seed another run.
const OTHER_SEARCH: &str = "[swarm]\nbursts = 0\nmoments = 0\n";

/// The first seed that finds `BUG`.
const SEED: &str = "0x1a";
/// A sweep of a seed that passes.
const SWEEP: &str = "sweep a.toml --seeds 0..1";

/// Maps the seed of each stored failure in the output of `sweep --json` to its digest.
pub(crate) fn read_stored_runs(sweep: &Ended) -> BTreeMap<String, String> {
    let mut digests = BTreeMap::new();
    for line in sweep.out.lines() {
        let run: Value = serde_json::from_str(line).unwrap();
        if run["regression"] == true {
            let [seed, digest] = ["seed", "digest"].map(|name| run[name].as_str().unwrap());
            digests.insert(seed.to_owned(), digest.to_owned());
        }
    }
    digests
}

/// Returns a folder in which a sweep has stored the failure of `SEED`, and its digest.
fn store_failure() -> (Folder, Value) {
    let folder = Folder::new("stored-failures");
    folder.write("a.toml", format!("{CORRECT}{BUG}"));
    folder.atropos("sweep a.toml --seeds 26..27").with(1);

    let digest = read_digest(&folder.read(&format!("results/a/{SEED}/results.json")));
    (folder, digest)
}

fn read_digest(results: &str) -> Value {
    serde_json::from_str::<Value>(results).unwrap()["digest"].take()
}

#[test]
fn failure_outlasts_an_edit_of_the_search() {
    let (folder, digest) = store_failure();
    folder.write("a.toml", format!("{CORRECT}{BUG}{OTHER_SEARCH}"));

    let sweep = folder.atropos(&format!("{SWEEP} --json")).with(1);
    assert_eq!(read_stored_runs(&sweep)[SEED], digest);

    for command in ["run", "replay"] {
        let command = format!("{command} a.toml --seed {SEED} --json");
        assert_eq!(read_digest(&folder.atropos(&command).with(1).out), digest);
    }

    let drawn_anew = format!("run a.toml --seed {SEED} --no-regressions");
    folder.atropos(&drawn_anew).with(0);
}

#[test]
fn failure_keeps_its_faults_and_their_limit() {
    let (folder, digest) = store_failure();

    for edit in [
        "swarm.max_down = 0",
        "[[faults]]\nkind = 'pause'\ntarget = 0\nat = '1s'\nfor = '1ms'",
    ] {
        folder.write("a.toml", format!("{CORRECT}{BUG}{edit}"));
        let sweep = folder.atropos(&format!("{SWEEP} --json")).with(1);
        assert_eq!(read_stored_runs(&sweep)[SEED], digest, "{edit}");

        let printed = folder.atropos(SWEEP).unwrapped();
        let draws = format!("regressions/a/{SEED}.toml");
        assert!(printed.contains(&draws), "{printed}");
    }
}

#[test]
fn emptied_draws_are_found_again() {
    let (folder, digest) = store_failure();
    folder.write(&format!("regressions/a/{SEED}.toml"), "");

    let sweep = folder.atropos(&format!("{SWEEP} --json")).with(1);
    assert_eq!(read_stored_runs(&sweep)[SEED], digest);
}

#[test]
fn failures_of_a_renamed_scenario_are_named() {
    let (folder, _) = store_failure();
    folder.write("b.toml", CORRECT);
    let names_orphan = || {
        let sweep = folder.atropos("sweep b.toml --seeds 0..1").with(0);
        sweep.err.contains("regressions/a.seeds")
    };
    assert!(!names_orphan());

    std::fs::remove_file(folder.0.join("a.toml")).unwrap();
    assert!(names_orphan());
}

#[test]
fn replay_of_a_comparison_ignores_stored_draws() {
    let (folder, _) = store_failure();
    let compare = "compare a.toml --vary description=a,b --seeds 26..27";
    let printed = folder.atropos(compare).with(1).out;
    assert!(printed.contains("--no-regressions"), "{printed}");
}

#[test]
fn fixed_failure_passes_and_keeps_its_record() {
    let (folder, digest) = store_failure();
    folder.write("a.toml", format!("{CORRECT}{OTHER_SEARCH}"));

    let sweep = folder.atropos(&format!("{SWEEP} --json")).with(0);
    assert!(read_stored_runs(&sweep).contains_key(SEED));
    assert!(folder.read("regressions/a.seeds").contains(SEED));

    let mut records = folder.files("results/a/earlier");
    records.retain(|path| path.ends_with("results.json"));
    assert_eq!(read_digest(&folder.read(&records[0])), digest);
}

#[test]
fn fix_of_a_setting_reaches_the_stored_failure() {
    let folder = Folder::new("stored-failures");
    let write = |reads: &str| {
        let scenario = format!("{CORRECT}check.levels = ['linearizable']\nraft.reads = '{reads}'");
        folder.write("a.toml", scenario);
    };

    write("stale");
    let search = "sweep a.toml --seeds 1..50 --max-failures 1";
    folder.atropos(search).with(1);

    write("read-index");
    let sweep = folder.atropos(&format!("{SWEEP} --json")).with(0);
    assert!(!read_stored_runs(&sweep).is_empty());
}

#[test]
fn failure_that_no_longer_fits_makes_the_sweep_unknown() {
    let (folder, _) = store_failure();
    let path = format!("regressions/a/{SEED}.toml");
    let fault = "\n[[faults]]\nkind = 'crash'\ntarget = 99\nat = '1s'\n";
    folder.write(&path, folder.read(&path) + fault);

    let sweep = folder.atropos(SWEEP).with(3);
    let printed = sweep.unwrapped() + &sweep.err;
    assert!(printed.contains(&path), "{printed}");
}

#[test]
fn test_of_a_registry_uses_the_stored_draws() {
    let (folder, _) = store_failure();
    let path = folder.0.join("a.toml");
    let passes = |bug: &str| {
        folder.write("a.toml", format!("{CORRECT}{bug}{OTHER_SEARCH}"));
        let registry = Registry::builtin();
        let test = registry.test(path.to_str().unwrap()).seeds(0..1);
        catch_unwind(AssertUnwindSafe(|| test.check())).is_ok()
    };

    assert!(!passes(BUG));
    assert!(passes(""));
}

/// Each was a false alarm or a bug of a built-in protocol. Those of `deep/sharded` are built into the program.
#[test]
fn stored_failures_of_our_protocols_pass() {
    let folder = Folder::new("stored-failures");

    let mut raft = folder.command("sweep deep/raft --seeds 0..1 --json --regressions");
    let raft = Ended::new(raft.arg(root().join("tests/regressions")).output().unwrap());
    assert_eq!(read_stored_runs(&raft.with(0)).len(), 4);

    let sharded = folder.atropos("sweep deep/sharded --seeds 0..1 --json");
    assert_eq!(read_stored_runs(&sharded.with(0)).len(), 2);
}

/// The oracle is the search itself, before the edit.
#[test]
#[ignore = "slow tier"]
fn draws_repeat_the_runs_of_each_deep_scenario() {
    let mut names = shipped::names();
    names.retain(|name| name.starts_with("deep/"));

    parallel::map(&names, &|name| {
        let folder = Folder::new("stored-failures");
        let scenario = format!("extends = '{name}'\n");
        folder.write("a.toml", &scenario);
        folder.write("regressions/a.seeds", "1\n2\n3\n4\n5\n6\n7\n8\n");

        let list_runs = || read_stored_runs(&folder.atropos(&format!("{SWEEP} --json")));
        let drawn = list_runs();
        assert_eq!(drawn.len(), 8, "{name}");

        folder.write("a.toml", scenario + OTHER_SEARCH);
        assert_eq!(list_runs(), drawn, "{name}");
    });
}

#[test]
fn stored_failure_without_a_verdict_has_not_passed() {
    let (folder, _) = store_failure();
    folder.write("a.toml", CORRECT);
    folder.atropos(SWEEP).with(0);

    let mut paths = folder.files("regressions").into_iter();
    let path = paths.find(|path| path.contains(SEED)).unwrap();
    folder.write(&path, folder.read(&path) + "\n[limits]\nevents = 10\n");

    folder.atropos(&format!("{SWEEP} --shard 0/1"));

    for command in ["merge results", SWEEP] {
        let text = folder.atropos(command).with(3).unwrapped();
        let named = format!("the stored failure {SEED} is now unknown");
        assert_eq!(text.matches(&named).count(), 1, "{text}");
    }
}
