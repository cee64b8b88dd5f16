//! `atropos compare --vary`: a comparison for each value of a key.

use serde_json::{Value, json};

use crate::compare_summary::{find_answer, find_cell};
use crate::folder::Folder;
use crate::support::read_file;

const ALONE: &str = r#"
protocol = "raft"
nodes = 3
duration = "1s"
clients = { count = 2, think = "20ms", cas = 0 }
faults = [{ kind = "crash", target = "follower", at = "500ms", for = "100ms" }]
"#;

const RIVALS: &str = r#"
nodes = 3
duration = "1s"
clients = { count = 2, think = "20ms", cas = 0 }
contestant = [{ protocol = "raft" }, { protocol = "abd" }]
"#;

fn create_folder() -> Folder {
    let folder = Folder::new("vary");
    folder.write("alone.toml", ALONE);
    folder.write("rivals.toml", RIVALS);
    folder
}

fn read_json(folder: &Folder, path: &str) -> Value {
    serde_json::from_str(&folder.read(path)).unwrap()
}

fn find_mean(contestant: &Value, measure: &str) -> f64 {
    let mut measures = contestant["measures"].as_array().unwrap().iter();
    let entry = measures.find(|one| one["name"] == measure).expect(measure);
    entry["mean"].as_f64().unwrap()
}

/// Lists the mean of `measure` at each point.
fn list_means(series: &Value, contestant: usize, measure: &str) -> Vec<f64> {
    let points = series["points"].as_array().unwrap().iter();
    let find = |point: &Value| find_mean(&point["comparison"]["contestants"][contestant], measure);
    points.map(find).collect()
}

#[test]
fn each_point_equals_a_separate_comparison() {
    let folder = create_folder();
    let cases = [
        ("network.latency", ["1ms", r#"{uniform=["2ms","4ms"]}"#]),
        ("raft.reads", ["log", "stale"]),
        ("contestant.1.nodes", ["3", "5"]),
        (
            "faults",
            ["[]", "[{kind='pause',target=[0,1],at='500ms',for='100ms'}]"],
        ),
    ];

    for (key, values) in cases {
        let command = "compare rivals.toml --seeds 0..2 --set disk.sync=2ms";
        let list = values.join(",");
        folder
            .atropos(&format!("{command} --vary {key}={list}"))
            .with(0);

        let series = read_json(&folder, "results/rivals/vary.json");
        let points = series["points"].as_array().unwrap();
        assert_eq!(series["keys"], json!([key]));

        let [first, second] = [0, 1].map(|index| &points[index]["comparison"]["contestants"]);
        assert_ne!(first, second, "{key} has no effect");

        let mut rows = format!("vary.{key},contestant,protocol,measure,of,value,low,high\n");
        for (point, value) in points.iter().zip(values) {
            folder
                .atropos(&format!("{command} --set {key}={value}"))
                .with(0);
            let separate = read_json(&folder, "results/rivals/compare.json");
            assert_eq!(*point, json!({ "values": [value], "comparison": separate }));

            let cell = if value.contains(',') {
                format!("\"{}\"", value.replace('"', "\"\""))
            } else {
                value.to_owned()
            };
            for row in folder.read("results/rivals/compare.csv").lines().skip(1) {
                rows += &format!("{cell},{row}\n");
            }
        }

        assert_eq!(folder.read("results/rivals/vary.csv"), rows);
    }
}

#[test]
fn key_of_one_protocol_leaves_its_rivals_alone() {
    let command = "compare rivals.toml --seeds 0..1 --json --vary raft.reads=log,stale";
    let folder = create_folder();
    let series: Value = serde_json::from_str(&folder.atropos(command).with(0).out).unwrap();

    let chart = folder.read("results/rivals/vary-latency_mean_ms.svg");
    assert!(
        chart.contains(">raft: linearizable or linearizable-writes"),
        "{chart}"
    );

    let [raft, abd] = [0, 1].map(|index| list_means(&series, index, "latency_mean_ms"));
    assert!(raft[1] < raft[0], "{raft:?}");
    assert_eq!(abd[0], abd[1]);
}

#[test]
fn single_protocol_gets_a_table_and_confidence_bands() {
    let folder = create_folder();
    let command = "compare alone.toml --seeds 0..5 --vary network.latency=1ms,5ms";
    let out = folder.atropos(command).with(0).out;
    assert!(
        out.contains("\nalone: 2 values of network.latency, 5 seeds, 1s each "),
        "{out}"
    );

    assert!(
        out.contains("\nnote  0 in every run: lost writes, stale reads"),
        "{out}"
    );

    let series = read_json(&folder, "results/alone/vary.json");
    for (label, mean) in ["1ms", "5ms"]
        .iter()
        .zip(list_means(&series, 0, "latency_mean_ms"))
    {
        let shown = find_cell(&out, label, "mean").trim_end_matches("ms");
        assert!(
            (shown.parse::<f64>().unwrap() / mean - 1.0).abs() < 0.006,
            "{out}"
        );
    }

    let [low, high] = ["1ms", "5ms"].map(|label| find_cell(&out, label, "mean"));
    let answer = format!(
        "As network.latency varies, the mean latency ranges from {low} for raft with 1ms \
         to {high} for raft with 5ms."
    );
    assert_eq!(find_answer(&out), answer);
    assert!(folder.read("results/alone/vary.html").contains(&answer));

    let chart = folder.read("results/alone/vary-latency_mean_ms.svg");
    assert_eq!(chart.matches("<polygon class=\"confidence").count(), 1);
    assert!(folder.read("results/alone/vary.html").contains(&chart));
}

#[test]
fn one_contestant_or_protocol_can_be_selected() {
    let folder = create_folder();
    for selection in [
        "rivals.toml#abd",
        "alone.toml#abd",
        "alone.toml --protocols abd",
    ] {
        let command = format!("compare {selection} --seeds 0..1 --vary nodes=3,5");
        let out = folder.atropos(&command).with(0).out;
        assert!(out.contains("\nabd ") && !out.contains("raft"), "{out}");
    }

    let command = "compare alone.toml --seeds 0..1 --vary protocol=raft,zookeeper";
    let out = folder.atropos(command).with(0).out;
    assert_eq!(find_cell(&out, "zookeeper", "consistency"), "sequential");
}

#[test]
fn several_keys_change_in_step() {
    let folder = create_folder();
    let command = "compare alone.toml --seeds 0..1 --vary nodes=3,3,5 --vary disk.sync=1ms,2ms,1ms";
    let out = folder.atropos(command).with(0).out;
    assert!(out.contains("\n#2: nodes=3 disk.sync=2ms\n"), "{out}");

    let series = read_json(&folder, "results/alone/vary.json");
    assert_eq!(series["points"][2]["values"], json!(["5", "1ms"]));

    let means = list_means(&series, 0, "latency_mean_ms");
    assert!(means.len() == 3 && means[1] > means[0], "{means:?}");
}

#[test]
fn charts_of_an_earlier_series_are_removed() {
    let folder = create_folder();
    let has_chart = || {
        let files = folder.files("results");
        files.contains(&"results/alone/vary-outages_longest_ms.svg".to_owned())
    };

    let command = "compare alone.toml --seeds 0..1 --set duration=3s";
    folder
        .atropos(&format!("{command} --vary faults.0.target=follower,leader"))
        .with(0);
    assert!(has_chart());

    folder
        .atropos(&format!("{command} --set faults=[] --vary nodes=3,5"))
        .with(0);
    assert!(!has_chart());
}

#[test]
fn invalid_series_is_rejected_before_any_run() {
    let folder = create_folder();
    let cases = [
        ("--vary nodes", "expected KEY=A,B,C"),
        ("--vary =3,5", "the key is missing"),
        ("--vary nodes=3", "found one value"),
        ("--vary nodes=3,,5", "value 2 is empty"),
        ("--vary nodes=3,5,3", "has `nodes=3` twice"),
        ("--vary faults=[],[{", "value 2 lacks a closing `}`"),
        ("--vary seed=1,2", "--seeds"),
        ("--vary network.los=0,0.1", "did you mean `loss`?"),
        ("--set nodes=3 --vary network.los=0,0.1", "--> --vary:1:9"),
        ("--set network.los=0 --vary nodes=3,5", "--> --set:1:9"),
        (
            "--vary network.loss=0,0.1,7",
            "with network.loss=7:\nerror: ",
        ),
        (
            "--vary zookeeper.reads=sync,write",
            "unknown section `zookeeper`",
        ),
        (
            "--vary nodes=3,5 --set nodes=7",
            "both --set and --vary have `nodes`",
        ),
        ("--vary nodes=3,5 --vary nodes=7,9", "varied twice"),
        (
            "--vary nodes=3,5 --vary disk.sync=1ms,2ms,3ms",
            "equally many values",
        ),
        ("--vary nodes=3,5 --sweep-load", "cannot be used with"),
        (
            "--vary nodes=3,5 --baseline old.json",
            "cannot be used with",
        ),
    ];

    for (options, message) in cases {
        // The first point alone would take days.
        let command = format!("compare rivals.toml --seeds 0..100000000 {options}");
        let ended = folder.atropos(&command).with(2);
        assert!(ended.err.contains(message), "{options}: {}", ended.err);
    }

    assert_eq!(folder.files("results"), [""; 0]);
}

#[test]
fn values_without_a_difference_are_a_warning() {
    let command = "compare alone.toml --seeds 0..1 --vary disk.sync=1ms,2ms,1000us";
    let err = create_folder().atropos(command).with(0).err;
    assert_eq!(
        err,
        "warning: disk.sync=1ms and disk.sync=1000us give the same runs\n"
    );
}

#[cfg(unix)]
#[test]
fn scenario_from_a_pipe_is_read_once() {
    let folder = create_folder();

    for (option, part) in [
        ("--vary nodes=3,5", "2 values of nodes"),
        ("--sweep-load 50,99", " 99.0/s"),
    ] {
        let command = format!("compare /dev/stdin --seeds 0..1 {option}");
        let out = folder.atropos_with_input(&command, RIVALS).with(0).out;
        assert!(out.contains(part), "{out}");
    }
}

#[test]
fn failure_at_one_point_can_be_replayed() {
    let folder = create_folder();
    let command = r#"compare rivals.toml --protocols raft,abd --seeds 0..1 --set clients.keys=1
        --set clients.count=6 --set clients.think=1ms --set check.levels=["linearizable"]
        --set abd.resend_after=90ms --vary raft.reads=log,stale"#;

    let out = folder.atropos(command).with(1).out;
    assert!(
        out.contains("violates a check, with raft.reads=stale\n"),
        "{out}"
    );

    let replay = out.lines().find_map(|line| line.strip_prefix("  atropos "));
    folder
        .atropos(&replay.expect(&out).replace('\'', ""))
        .with(1);
}

/// Runs the command in the comment at the top of a shipped scenario, with fewer seeds.
fn run_example(name: &str) -> Value {
    let text = read_file(&format!("scenarios/compare/{name}.toml"));
    let command = text
        .lines()
        .find_map(|line| line.strip_prefix("# atropos "))
        .unwrap();
    assert!(
        read_file("docs/guides/compare.md").contains(command),
        "{command}"
    );

    let command = command.replace("--seeds 0..20", "--seeds 0..2 --json");
    let out = Folder::new(name).atropos(&command).with(0).out;
    serde_json::from_str(&out).unwrap()
}

#[test]
#[ignore = "slow tier"]
fn election_timeout_trades_elections_for_outage() {
    let series = run_example("election-timeout");

    let deposed = list_means(&series, 0, "leaders_deposed");
    assert!(
        deposed[0] > 5.0 && deposed.last() == Some(&0.0),
        "{deposed:?}"
    );

    let with_pre_vote = list_means(&series, 1, "leaders_deposed");
    assert!(with_pre_vote[0] < deposed[0] / 5.0, "{with_pre_vote:?}");

    let outages = list_means(&series, 0, "outages_longest_ms");
    assert!(outages[outages.len() - 1] > 2.0 * outages[2], "{outages:?}");
}

#[test]
fn best_region_of_the_leader_depends_on_the_clients() {
    let series = run_example("leader-region");

    let find_best_region = |contestant| {
        let means = list_means(&series, contestant, "latency_mean_ms");
        let best = (0..means.len()).min_by(|a, b| means[*a].total_cmp(&means[*b]));
        &series["points"][best.unwrap()]["values"][0]
    };
    assert_eq!(find_best_region(0), "region:us-central1");
    assert_eq!(find_best_region(1), "region:europe-west4");
}
