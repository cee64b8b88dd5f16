//! `atropos shrink`, as users call it.

use crate::folder::Folder;
use serde_json::Value;

const BUG: &str =
    "protocol = 'raft'\npreset = 'hunt'\nduration = '8s'\nbugs = ['raft/votes-by-length']\n";

/// Writes `bug.toml`, and returns its first failing seed.
fn find_failing_seed(folder: &Folder, text: &str) -> String {
    folder.write("bug.toml", text);
    let sweep = folder
        .atropos("sweep bug.toml --seeds 0..300 --max-failures 1 --json")
        .with(1);
    let run: Value = serde_json::from_str(sweep.out.lines().last().unwrap()).unwrap();
    run["seed"].as_str().unwrap().to_owned()
}

fn shrink(folder: &Folder, arguments: &str) -> Value {
    serde_json::from_str(
        &folder
            .atropos(&format!("shrink bug.toml --json {arguments}"))
            .with(0)
            .out,
    )
    .unwrap()
}

#[test]
fn shrunk_scenario_is_small_and_fails_on_its_own() {
    let folder = Folder::new("shrink-small");
    let seed = find_failing_seed(&folder, BUG);
    let report = shrink(&folder, &format!("--seed {seed} --effort 3"));
    let original = |key: &str| report["original"][key].as_u64().unwrap();
    let shrunk = |key: &str| report["shrunk"][key].as_u64().unwrap();
    assert!(
        shrunk("faults") <= 5 && shrunk("operations") <= 10,
        "{report:#}"
    );
    assert!(
        shrunk("faults") * 5 < original("faults") && shrunk("events") * 5 < original("events"),
        "{report:#}"
    );

    let text = folder.read(report["file"].as_str().unwrap());
    assert!(
        !["every", "when", "preset", "swarm"]
            .iter()
            .any(|key| text.contains(&format!("\n{key}"))),
        "{text}"
    );

    let faults = report["ablation"]["faults"].as_array().unwrap();
    assert_eq!(faults.len(), text.matches("[[faults]]").count());
    assert!(
        faults
            .iter()
            .all(|fault| text.contains(fault["fault"].as_str().unwrap())),
        "{text}"
    );

    let futures = report["ablation"]["futures"].as_array().unwrap();
    let failing = |point: Option<&Value>| point.unwrap()["failing"].as_u64().unwrap();
    assert!(
        failing(futures.first()) < failing(futures.last()),
        "{report:#}"
    );

    let other = Folder::new("shrink-elsewhere");
    other.write("small.toml", &text);
    let run: Value =
        serde_json::from_str(&other.atropos("run small.toml --json").with(0).out).unwrap();
    assert_eq!(
        (&run["verdict"], &run["digest"]),
        (&"invalid".into(), &report["digest"])
    );

    let fixed = other.atropos("run small.toml --set bugs=[] --json").out;
    assert!(
        fixed.contains("\"verdict\"") && !fixed.contains("\"invalid\""),
        "{fixed}"
    );

    let page = folder.read(&format!("results/bug/shrunk-{seed}/timeline.html"));
    assert!(page.contains("The failure needs"));
}

#[test]
#[ignore = "slow tier"]
fn result_does_not_depend_on_threads() {
    let folder = Folder::new("shrink-threads");
    let seed = find_failing_seed(
        &folder,
        "protocol = 'abd'\npreset = 'hunt'\nduration = '8s'\nbugs = ['abd/amnesia']",
    );
    let [one, three] = [1, 3].map(|threads| {
        shrink(
            &folder,
            &format!("--seed {seed} --effort 1 --threads {threads} --out {threads}"),
        );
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
    assert!(
        folder
            .read(report["file"].as_str().unwrap())
            .contains("0-measured.csv")
    );
    folder
        .atropos(&format!("run {}", report["file"].as_str().unwrap()))
        .with(0);
}

const SKIPS_REPLICATION: &str = "protocol = 'aerospike'
nodes = 5
duration = '6s'
bugs = ['aerospike/skips-replication']
network.latency = { uniform = ['0.5ms', '3ms'] }
clients = { count = 4, keys = 8, timeout = '400ms' }
faults = [{ kind = 'crash', target = 'random', every = '1s', for = '500ms' }]

[aerospike]
heartbeat_interval = '40ms'
heartbeat_timeout = 3
tend_interval = '100ms'
transaction_timeout = '300ms'
mode = 'ap'";

#[test]
#[ignore = "slow tier"]
fn unfinished_search_keeps_a_smaller_saved_result() {
    let folder = Folder::new("shrink-keeps");
    folder.write("bug.toml", SKIPS_REPLICATION);
    let read_files = || {
        ["scenario.toml", "shrink.json", "timeline.html"]
            .map(|name| folder.read(&format!("results/bug/shrunk-0x0/{name}")))
    };
    let count_operations = |report: &Value| report["shrunk"]["operations"].as_u64().unwrap();

    let large = shrink(&folder, "--for 1ns");
    let small = shrink(&folder, "--effort 1");
    assert!(
        count_operations(&small) < count_operations(&large),
        "{small:#}"
    );

    let saved = read_files();

    let kept = shrink(&folder, "--for 1ns");
    assert_eq!(
        (&kept["kept_saved_result"], &kept["shrunk"]),
        (&true.into(), &small["shrunk"])
    );

    let text = folder
        .atropos("shrink bug.toml --for 1ns")
        .with(0)
        .unwrapped();
    assert!(
        text.contains("is smaller than the result of this search"),
        "{text}"
    );
    assert!(read_files() == saved);

    let other_settings = shrink(&folder, "--for 1ns --set clients.keys=7");
    assert!(other_settings["kept_saved_result"].is_null() && read_files() != saved);
}

#[test]
fn failed_sync_is_a_fault() {
    let folder = Folder::new("shrink-sync");
    let text = "protocol = 'arangodb'
duration = '4s'
seed = 34
disk = { fail_sync = 0.005, sync = '2ms' }
clients = { count = 3, keys = 1, think = '50ms' }
arangodb = { timers = 'fast', agents = 1, dbservers = 1, secondaries = 1, schedulers = 1 }";

    folder.write("bug.toml", text);

    let report = shrink(&folder, "--for 1ns --set check.levels=['linearizable']");
    let scenario = folder.read(report["file"].as_str().unwrap());
    assert!(
        scenario.contains("failed sync") && scenario.contains("(`disk.fail_sync`)"),
        "{scenario}"
    );
    assert!(
        report["original"]["faults"].as_u64() > Some(0)
            && report["shrunk"]["faults"].as_u64() > Some(0)
    );
    assert_eq!(report["explicit_faults"], false);
}

#[test]
fn unwritable_result_is_an_error() {
    let folder = Folder::new("shrink-unwritable");
    folder.write("bug.toml", SKIPS_REPLICATION);
    folder.write("file", "");
    std::fs::create_dir_all(folder.0.join("results/bug/shrunk-0x0/timeline.html")).unwrap();

    for out in ["file", "results"] {
        let ended = folder
            .atropos(&format!("shrink bug.toml --out {out}"))
            .with(2);
        assert!(ended.err.contains("cannot write"), "{}", ended.err);
    }
}

#[test]
fn passing_seed_is_an_error_and_writes_nothing() {
    let folder = Folder::new("shrink-valid");
    folder.write("good.toml", "protocol = 'raft'\nduration = '1s'");
    let ended = folder.atropos("shrink good.toml --seed 7").with(2);
    assert!(
        ended
            .err
            .contains("seed 0x7 does not fail: its verdict is `valid`"),
        "{}",
        ended.err
    );
    assert_eq!(folder.files("results"), [""; 0]);
}

#[test]
fn changed_run_shows_the_first_different_event() {
    let folder = Folder::new("shrink-changed");
    folder.write("good.toml", "protocol = 'raft'\nduration = '1s'");
    let run: Value =
        serde_json::from_str(&folder.atropos("run good.toml --json").with(0).out).unwrap();
    let results = folder.read("results/good/0x0/results.json");
    folder.write(
        "results/good/0x0/results.json",
        results.replace(run["digest"].as_str().unwrap(), &"0".repeat(16)),
    );

    let mut trail = std::fs::read(folder.0.join("results/good/0x0/trail.bin")).unwrap();
    trail[2 * 99] ^= 1;
    folder.write("results/good/0x0/trail.bin", trail);

    let ended = folder.atropos("shrink good.toml").with(4);
    assert!(
        ended
            .err
            .contains("The first event that differs is event 100:\n     100  "),
        "{}",
        ended.err
    );
}

#[test]
fn sweep_suggests_a_command_for_each_kind_of_failure() {
    let folder = Folder::new("shrink-suggested");
    folder.write("bug.toml", BUG);
    let bugs = "bugs=['raft/votes-by-length','raft/truncates-always','raft/sessions-by-clock']";
    let sweep = format!("sweep bug.toml --set {bugs} --seeds 0..20 --max-failures 20 --out other");
    let text = folder.atropos(&sweep).with(1).out;

    let summary: Value = serde_json::from_str(&folder.read("other/bug/sweep.json")).unwrap();
    let kinds = summary["kinds"].as_array().unwrap();
    let commands: Vec<&str> = text
        .lines()
        .filter(|line| line.contains(" shrink bug.toml --set "))
        .collect();
    assert!(kinds.len() > 1 && commands.len() == kinds.len(), "{text}");

    for (kind, command) in kinds.iter().zip(commands) {
        let seed = kind["seeds"][0].as_str().unwrap();
        let options = format!(" --seed {seed} --out other");
        assert!(command.ends_with(&options), "{command}");
    }
}

const PINS: &str = "protocol = 'raft'
nodes = 3
duration = '2s'
network.latency = '1ms'
disk.sync = '1ms'
clients.count = 2
pinned_operations = [{ client = 'c1', at = '1s', seed = 1 }, { client = 'c1', at = '1.5s' }]
pinned_draws = [
    { of = 'n0', purpose = 'protocol', at = '0s', seed = 1 },
    { of = 'n1', purpose = 'protocol', at = '0s', seed = 2 },
    { of = 'n2', purpose = 'protocol', at = '0s', seed = 3 },
]
";

fn run_pinned(folder: &Folder, arguments: &str) -> Value {
    let command = format!("run pins.toml --json {arguments}");
    serde_json::from_str(&folder.atropos(&command).out).unwrap()
}

#[test]
fn pins_replace_the_workload_timeouts_and_latencies() {
    let folder = Folder::new("shrink-pins");
    folder.write("pins.toml", PINS);
    let [first, second] = [1, 2].map(|seed| run_pinned(&folder, &format!("--seed {seed}")));
    assert_eq!(first["operations"]["ok"], 2);
    assert!(first["election"].is_object() && first["election"] == second["election"]);

    let mut deliveries = String::new();
    for message in ["Read", "OpenSession"] {
        deliveries += &format!(
            "[[pinned_deliveries]]\nmessage = '{message}'\nfrom = 'c1'\nto = 'n1'\n\
             at = '1s'\nlatency = '90ms'\n"
        );
    }

    folder.write("pins.toml", format!("{PINS}{deliveries}"));
    let slow = run_pinned(&folder, "--seed 1");
    let latency = |run: &Value| run["latency_ms"]["max"].as_f64().unwrap();
    assert!(latency(&first) < 50.0 && latency(&slow) > 90.0, "{slow}");
}

#[test]
fn invalid_pins_are_errors() {
    let folder = Folder::new("shrink-invalid-pins");
    for (old, new, error) in [
        (
            "'c1', at = '1s'",
            "'c2', at = '1s'",
            "from \"c0\" to \"c1\"",
        ),
        ("of = 'n2'", "of = 'c0'", "from \"n0\" to \"n2\""),
        (", seed = 3", "", "`seed` is missing"),
        ("seed = 3", "seed = '3+4@1s'", "without forks"),
    ] {
        folder.write("pins.toml", PINS.replace(old, new));
        let errors = folder.atropos("run pins.toml").with(2).err;
        assert!(errors.contains(error), "{errors}");
    }
}

#[test]
fn report_counts_and_describes_pins() {
    let folder = Folder::new("shrink-counts-pins");
    let pin = "[[pinned_draws]]\nof = 'n1'\npurpose = 'disk'\nat = '1ms'\nseed = 1\n";
    let seed = find_failing_seed(&folder, &format!("{BUG}{pin}"));
    let report = shrink(&folder, &format!("--seed {seed} --for 1ns"));
    assert_eq!(report["shrunk"]["pinned_draws"], 1);

    let text = folder.read(report["file"].as_str().unwrap());
    assert!(text.contains("Pinned: 1 random draw."), "{text}");

    let page = folder.read(&format!("results/bug/shrunk-{seed}/timeline.html"));
    assert!(page.contains("From 1ms on, n1 draws fixed random numbers for its disk."));
}

#[test]
#[ignore = "slow tier"]
fn commands_get_node_ids_and_then_need_no_operation() {
    let folder = Folder::new("shrink-command-ids");
    folder.write(
        "bug.toml",
        include_str!("../cases/members-without-ids.toml"),
    );

    let report = shrink(&folder, "--effort 10");
    let text = folder.read(report["file"].as_str().unwrap());
    assert_eq!(text.matches("command = \"members ").count(), 2, "{text}");
    assert_eq!(report["shrunk"]["operations"], 0, "{text}");
}

/// Few other seeds fail, and most of the 340 faults only shift the timing.
#[test]
#[ignore = "takes a while"]
fn rare_failure_loses_its_faults_and_single_operations() {
    let folder = Folder::new("shrink-rare");
    let text = "protocol = 'raft'\npreset = 'hunt'\nnodes = 5\nraft.voters = 3\n\
        bugs = ['raft/joint-counts-union']";
    folder.write("bug.toml", text);

    let report = shrink(&folder, "--seed 0x208d");
    let count = |run: &str, key: &str| report[run][key].as_u64().unwrap();
    assert!(count("original", "faults") > 300, "{report:#}");
    assert!(
        count("shrunk", "faults") <= 10 && count("shrunk", "operations") <= 5,
        "{report:#}"
    );
}

/// The search lowers `max_queue`, until a correct balancer would exceed it later in the run.
#[test]
#[ignore = "slow tier"]
fn shrunk_scenario_has_no_violation_without_its_bug() {
    let folder = Folder::new("shrink-control");
    let failure = "deep/sharded --set bugs=['sharded/stale-metrics'] --seed 0x3b20bc5";
    folder
        .atropos(&format!("shrink {failure} --effort 1"))
        .with(0);

    let shrunk = "results/deep/sharded/shrunk-0x3b20bc5/scenario.toml";
    let control = folder.atropos(&format!("run {shrunk} --set bugs=[] --json"));
    let results: Value = serde_json::from_str(&control.out).unwrap();
    assert_ne!(results["verdict"], "invalid", "{}", folder.read(shrunk));
}

fn run_shrunk(folder: &Folder, report: &Value, arguments: &str) -> Vec<Value> {
    let file = report["file"].as_str().unwrap();
    let ended = folder.atropos(&format!("run {file} --json {arguments}"));

    let parse = |line| serde_json::from_str(line).unwrap();
    ended.out.lines().map(parse).collect()
}

/// Without pauses, clients follow no pinned operations, like a `Client` of a user.
#[test]
#[ignore = "slow tier"]
fn other_seeds_fail_with_the_bug_and_pass_without_it() {
    let without_pauses = "protocol = 'abd'\nduration = '1s'\nbugs = ['abd/tags-without-writer']\n\
        clients = { keys = 1, think = '0s' }";

    for text in [BUG, without_pauses] {
        let folder = Folder::new("shrink-other-seeds");
        let seed = find_failing_seed(&folder, text);
        let report = shrink(&folder, &format!("--seed {seed} --effort 2"));

        let count_failures = |arguments: &str| {
            let runs = run_shrunk(&folder, &report, &format!("--seeds 500..520 {arguments}"));
            assert_eq!(runs.len(), 20);
            runs.iter()
                .filter(|run| run["verdict"] == "invalid")
                .count()
        };
        assert!(count_failures("") >= 17, "{report:#}");
        assert_eq!(count_failures("--set bugs=[]"), 0);

        let count_seeds = |key: &str| report["ablation"][key].as_u64();
        assert!(count_seeds("failing_seeds") >= Some(90), "{report:#}");
        assert!(count_seeds("failing_seeds_without_pins") < count_seeds("failing_seeds"));
    }
}

#[test]
fn failure_of_every_seed_gets_no_pins() {
    let folder = Folder::new("shrink-no-pins");
    folder.write(
        "bug.toml",
        include_str!("../cases/stall-of-every-seed.toml"),
    );

    let report = shrink(&folder, "--effort 1");
    assert_eq!(report["shrunk"]["pinned_draws"], 0, "{report:#}");
    assert!(report["ablation"]["failing_seeds"].as_u64() >= Some(90));

    let file = report["file"].as_str().unwrap();
    folder.atropos(&format!("sweep {file} --seeds 0..100 --out other"));
    let files = folder.files("other");
    let table = files.iter().find(|name| name.ends_with("sweep.csv"));
    let table = folder.read(table.unwrap());
    let digests = table.lines().skip(1).map(|row| row.split(',').nth(3));
    assert_eq!(
        report["ablation"]["distinct_runs"] == 1,
        std::collections::BTreeSet::from_iter(digests).len() == 1
    );
}

#[test]
#[ignore = "slow tier"]
fn shrunk_scenario_has_no_warnings() {
    let unused = "--set clock.poll_error=1ms --set swarm.max_down=1 --set clients.until=1h";

    for limit in ["--effort 1", "--for 1ns"] {
        let folder = Folder::new("shrink-warnings");
        folder.write(
            "bug.toml",
            include_str!("../cases/stall-of-every-seed.toml"),
        );

        let report = shrink(&folder, &format!("{limit} {unused}"));
        assert!(report["warnings"].is_array(), "{report:#}");

        let run = &run_shrunk(&folder, &report, "")[0];
        assert_eq!(run["digest"], report["digest"]);
        assert!(run["warnings"][0].is_null(), "{:#}", run["warnings"]);
    }
}

#[test]
#[ignore = "slow tier"]
fn stall_loses_its_later_faults_with_little_effort() {
    let folder = Folder::new("shrink-stall");
    folder.write(
        "bug.toml",
        include_str!("../cases/stall-before-many-faults.toml"),
    );

    let report = shrink(&folder, "--effort 1");
    let count = |run: &str, key: &str| report[run][key].as_u64().unwrap();
    assert_eq!(report["check"], "liveness");
    assert!(count("original", "faults") > 1_000, "{report:#}");
    assert!(count("shrunk", "faults") <= 5, "{report:#}");
    assert!(count("shrunk", "events") < 2_000, "{report:#}");
}

#[test]
#[ignore = "slow tier"]
fn random_minority_becomes_a_fault() {
    let folder = Folder::new("shrink-minority");
    folder.write(
        "bug.toml",
        include_str!("../cases/stall-of-a-majority.toml"),
    );

    let report = shrink(&folder, "--effort 2");
    let text = folder.read(report["file"].as_str().unwrap());
    assert!(!text.contains("core"), "{text}");
    assert!(
        report["ablation"]["failing_seeds"].as_u64() >= Some(90),
        "{text}"
    );
}
