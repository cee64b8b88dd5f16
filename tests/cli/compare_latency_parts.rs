//! `atropos compare` shows where the time of operations goes.

use serde_json::Value;

use crate::folder::Folder;

/// A write of Raft takes four message delays of 1 ms, and one sync.
const WRITES: &str = r#"
protocol = "raft"
nodes = 3
duration = "2s"
network.latency = "1ms"
clients = { count = 1, think = "7ms", reads = 0, cas = 0 }
compare.warmup = "1s"
contestant = [{ name = "ssd", disk.sync = "2ms" }, { name = "hdd", disk.sync = "8ms" }]
"#;

fn create_folder() -> Folder {
    let folder = Folder::new("latency-parts");
    folder.write("a.toml", WRITES);
    folder
}

fn read_contestants(folder: &Folder) -> Value {
    let document: Value = serde_json::from_str(&folder.read("results/a/compare.json")).unwrap();
    document["contestants"].clone()
}

#[test]
fn every_output_has_the_parts_of_a_write() {
    let folder = create_folder();
    let out = folder
        .atropos("compare a.toml --seeds 0..1 --latency-parts")
        .with(0)
        .out;

    let (_, table) = out.split_once("\nwhere the time goes").expect(&out);
    let row = table
        .lines()
        .find(|line| line.starts_with("  hdd "))
        .unwrap();
    let cells: Vec<&str> = row.split_whitespace().collect();
    assert_eq!(cells, ["hdd", "12.0", "4.0", "8.0", "0", "0", "4.0"]);

    let mean = &read_contestants(&folder)[0]["latency_parts"][0]["mean"];
    let figures = ["network_ms", "disk_ms", "message_delays"].map(|name| mean[name].as_f64());
    assert_eq!(figures, [4.0, 2.0, 4.0].map(Some));

    let rows = folder.read("results/a/compare.csv");
    assert!(
        rows.contains("\nhdd,raft,parts_slowest_disk_ms,write,8,,\n"),
        "{rows}"
    );

    let chart = folder.read("results/a/latency-parts.svg");
    assert!(chart.contains("<title>disk sync: 8 ms</title>"), "{chart}");
    assert!(folder.read("results/a/compare.html").contains(&chart));
}

#[test]
fn slowest_operations_of_a_failover_wait_for_timers() {
    let folder = create_folder();
    let command = "compare a.toml --seeds 0..2 --set duration=3s --set clients.reads=1 \
         --set faults=[{kind='crash',target='leader',at='1500ms',for='1s'}]";
    folder.atropos(command).with(0);

    let contestant = &read_contestants(&folder)[0];
    let parts = &contestant["latency_parts"][0];
    let get = |selection: &str, name: &str| parts[selection][name].as_f64().unwrap();
    assert!(
        get("slowest", "timer_ms") > 10.0 * get("mean", "timer_ms"),
        "{parts}"
    );
    assert!(
        get("slowest", "timer_ms") > get("slowest", "network_ms"),
        "{parts}"
    );

    // The parts cover the same operations as the latencies.
    let latencies = &contestant["latency_ms"][0];
    let names = ["network_ms", "disk_ms", "queue_ms", "timer_ms"];
    let sum: f64 = names.iter().map(|name| get("mean", name)).sum();
    assert_eq!(parts["mean"]["operations"], latencies["operations"]);
    assert!(
        (sum - latencies["mean"].as_f64().unwrap()).abs() < 1e-5,
        "{parts}"
    );
}

#[test]
fn option_limits_the_seeds_and_changes_no_measure() {
    let folder = create_folder();
    let command = "compare a.toml --seeds 0..6";

    let out = folder.atropos(&format!("{command} --verbose")).with(0).out;
    assert!(out.contains(" over the first 5 of 6 seeds\n"), "{out}");

    folder
        .atropos(&format!("{command} --latency-parts"))
        .with(0);
    let split = read_contestants(&folder);
    assert_eq!(split[0]["latency_parts"][0]["seeds"], 6);

    let out = folder
        .atropos(&format!("{command} --latency-parts=0"))
        .with(0)
        .out;
    let plain = read_contestants(&folder);
    assert!(!out.contains("where the time goes"), "{out}");
    assert!(plain[0]["latency_parts"].is_null());
    assert!(!folder.0.join("results/a/latency-parts.svg").exists());
    assert_eq!(plain[0]["measures"], split[0]["measures"]);
}
