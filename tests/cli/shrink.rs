//! `atropos shrink`, as users call it.

use crate::folder::Folder;
use serde_json::Value;

const BUG: &str = "protocol = 'raft'\npreset = 'hunt'\nduration = '8s'\nbugs = ['raft/votes-by-length']\n";

/// Writes `bug.toml`, and returns its first failing seed.
fn find_failing_seed(folder: &Folder, text: &str) -> String {
    folder.write("bug.toml", text);
    let sweep = folder.atropos("sweep bug.toml --seeds 0..300 --max-failures 1 --json").with(1);
    let run: Value = serde_json::from_str(sweep.out.lines().last().unwrap()).unwrap();
    run["seed"].as_str().unwrap().to_owned()
}

fn shrink(folder: &Folder, arguments: &str) -> Value {
    serde_json::from_str(&folder.atropos(&format!("shrink bug.toml --json {arguments}")).with(0).out).unwrap()
}

#[test]
fn shrunk_scenario_is_small_and_fails_on_its_own() {
    let folder = Folder::new("shrink-small");
    let seed = find_failing_seed(&folder, BUG);
    let report = shrink(&folder, &format!("--seed {seed} --effort 3"));
    let original = |key: &str| report["original"][key].as_u64().unwrap();
    let shrunk = |key: &str| report["shrunk"][key].as_u64().unwrap();
    assert!(shrunk("faults") <= 5 && shrunk("operations") <= 10, "{report:#}");
    assert!(
        shrunk("faults") * 5 < original("faults") && shrunk("events") * 5 < original("events"),
        "{report:#}"
    );
    let text = folder.read(report["file"].as_str().unwrap());
    assert!(
        !["every", "when", "preset", "swarm"].iter().any(|key| text.contains(&format!("\n{key}"))),
        "{text}"
    );
    let faults = report["ablation"]["faults"].as_array().unwrap();
    assert_eq!(faults.len(), text.matches("[[faults]]").count());
    assert!(faults.iter().all(|fault| text.contains(fault["fault"].as_str().unwrap())), "{text}");
    let futures = report["ablation"]["futures"].as_array().unwrap();
    let failing = |point: Option<&Value>| point.unwrap()["failing"].as_u64().unwrap();
    assert!(failing(futures.first()) < failing(futures.last()), "{report:#}");

    let other = Folder::new("shrink-elsewhere");
    other.write("small.toml", &text);
    let run: Value = serde_json::from_str(&other.atropos("run small.toml --json").with(0).out).unwrap();
    assert_eq!((&run["verdict"], &run["digest"]), (&"invalid".into(), &report["digest"]));
    let fixed = other.atropos("run small.toml --set bugs=[] --json").out;
    assert!(fixed.contains("\"verdict\"") && !fixed.contains("\"invalid\""), "{fixed}");
    let page = folder.read(&format!("results/bug/shrunk-{seed}/timeline.html"));
    assert!(page.contains("The failure needs"));
}

#[test]
fn result_does_not_depend_on_threads() {
    let folder = Folder::new("shrink-threads");
    let seed = find_failing_seed(
        &folder,
        "protocol = 'abd'\npreset = 'hunt'\nduration = '8s'\nbugs = ['abd/amnesia']",
    );
    let [one, three] = [1, 3].map(|threads| {
        shrink(&folder, &format!("--seed {seed} --effort 1 --threads {threads} --out {threads}"));
        ["scenario.toml", "shrink.json"]
            .map(|file| folder.read(&format!("{threads}/bug/shrunk-{seed}/{file}")))
    });
    assert_eq!(one, three);
}

#[test]
fn time_limit_keeps_a_scenario_with_its_files() {
    let folder = Folder::new("shrink-files");
    folder.write("scenarios/measured.csv", "latency_ms\n1\n2\n");
    let network = "network.latency = { empirical = 'scenarios/measured.csv' }";
    let seed = find_failing_seed(&folder, &format!("{BUG}{network}"));
    let report = shrink(&folder, &format!("--seed {seed} --for 1ns"));
    std::fs::remove_file(folder.0.join("scenarios/measured.csv")).unwrap();
    assert!(folder.read(report["file"].as_str().unwrap()).contains("0-measured.csv"));
    folder.atropos(&format!("run {}", report["file"].as_str().unwrap())).with(0);
}

#[test]
fn passing_seed_is_an_error_and_writes_nothing() {
    let folder = Folder::new("shrink-valid");
    folder.write("good.toml", "protocol = 'raft'\nduration = '1s'");
    let ended = folder.atropos("shrink good.toml --seed 7").with(2);
    assert!(ended.err.contains("seed 0x7 does not fail: its verdict is `valid`"), "{}", ended.err);
    assert_eq!(folder.files("results"), [""; 0]);
}

#[test]
fn changed_run_shows_the_first_different_event() {
    let folder = Folder::new("shrink-changed");
    folder.write("good.toml", "protocol = 'raft'\nduration = '1s'");
    let run: Value = serde_json::from_str(&folder.atropos("run good.toml --json").with(0).out).unwrap();
    let results = folder.read("results/good/0x0/results.json");
    folder.write(
        "results/good/0x0/results.json",
        results.replace(run["digest"].as_str().unwrap(), &"0".repeat(16)),
    );
    let mut trail = std::fs::read(folder.0.join("results/good/0x0/trail.bin")).unwrap();
    trail[2 * 99] ^= 1;
    folder.write("results/good/0x0/trail.bin", trail);
    let ended = folder.atropos("shrink good.toml").with(4);
    assert!(ended.err.contains("The first event that differs is event 100:\n     100  "), "{}", ended.err);
}
