//! The verdicts and figures of Maelstrom's workloads.

use super::{create_folder, find_check, has_interpreter, parse_results, test_node};
use crate::folder::{Ended, Folder};
use crate::latency_parts::{Operation, read_operations};

/// A single node is correct in each workload. Two nodes that share no state violate this check.
const WORKLOADS: [(&str, &str); 7] = [
    ("unique-ids", "workload"),
    ("g-counter", "workload"),
    ("pn-counter", "workload"),
    ("lin-kv", "linearizability"),
    ("kafka", "workload"),
    ("txn-list-append", "strict-serializable"),
    ("txn-rw-register", "strict-serializable"),
];

fn run_workload(folder: &Folder, workload: &str, nodes: u32) -> Ended {
    let mut command = folder.command(&format!(
        "maelstrom test -w {workload} --bin node.py --node-count {nodes} --concurrency 2n \
         --time-limit 2 --rate 60 --no-check-determinism --json"
    ));
    Ended::new(command.env("WORKLOAD", workload).output().unwrap())
}

#[test]
#[ignore = "slow tier"]
fn one_node_passes_and_two_strangers_fail() {
    let Some(folder) = create_folder() else {
        return;
    };

    for (workload, check) in WORKLOADS {
        let alone = parse_results(&run_workload(&folder, workload, 1).with(0));
        assert_eq!(find_check(&alone, check).0, "valid", "{workload}");

        let strangers = parse_results(&run_workload(&folder, workload, 2).with(1));
        assert_eq!(find_check(&strangers, check).0, "invalid", "{workload}");
    }
}

#[test]
fn echo_must_return_its_text() {
    let Some(folder) = create_folder() else {
        return;
    };
    test_node(&folder, "-w echo --node-count 1").with(0);

    let results = parse_results(&test_node(&folder, "-w echo --node-count 1 clock").with(1));
    let (_, detail) = find_check(&results, "workload");
    assert!(
        detail.contains("1767225600.0"),
        "the clock is simulated: {detail}"
    );
}

#[test]
fn figures_of_a_broadcast_follow_from_its_history() {
    let Some(folder) = create_folder() else {
        return;
    };
    let ended = test_node(&folder, "-w broadcast --node-count 3 --latency 100").with(0);
    let figures = &parse_results(&ended)["program"];

    let history = folder.read("results/maelstrom-broadcast/0x0/history.jsonl");
    let invocations = history.lines().filter(|line| line.contains("\"invoke\""));
    let operations = invocations.clone().count();
    let broadcasts = invocations
        .filter(|line| line.contains("\"broadcast\""))
        .count();

    // Each node tells both others. It also gets `init` and `topology`.
    assert_eq!(figures["messages"]["servers"], 6 * broadcasts);
    assert_eq!(figures["messages"]["clients"], 2 * operations + 2 * 2 * 3);
    assert_eq!(figures["availability"], 1.0);

    let ratio = 6.0 * broadcasts as f64 / operations as f64;
    assert_eq!(figures["messages_per_operation"]["servers"], ratio);

    // A read can lack an element only during one hop.
    let max = figures["stable_latency_ms"]["max"].as_f64().unwrap();
    assert!((50.0..=100.0).contains(&max), "{max}");

    let check = "check results/maelstrom-broadcast/0x0/history.jsonl --model broadcast";
    folder.atropos(check).with(0);
}

#[test]
fn lost_element_is_followed_to_its_lost_message() {
    let Some(folder) = create_folder() else {
        return;
    };
    let ended = test_node(&folder, "-w broadcast --node-count 2 --nemesis partition").with(1);

    let expected = [
        "n1 never received the value 0. Messages to n1 that contain it: 1",
        "it was lost (the link is blocked)",
    ];
    for text in expected {
        assert!(ended.err.contains(text), "{}", ended.err);
    }
    assert_eq!(
        parse_results(&ended)["program"]["failure_kind"],
        "workload/lost"
    );
}

#[test]
fn element_is_not_lost_without_a_recovery() {
    let Some(folder) = create_folder() else {
        return;
    };
    let flags = "-w broadcast --node-count 3 --nemesis partition";
    test_node(&folder, flags).with(1);

    let ended = test_node(&folder, &format!("{flags} --set liveness.core=1.0"));
    let results = parse_results(&ended.with(3));
    assert_eq!(find_check(&results, "workload").0, "unknown");
}

#[test]
fn each_node_must_answer_a_final_read() {
    let Some(folder) = create_folder() else {
        return;
    };

    let results = parse_results(&test_node(&folder, "-w broadcast --node-count 2 shy").with(3));
    let (_, detail) = find_check(&results, "workload");
    assert_eq!(detail, "no final read of n1 succeeded");
}

#[test]
fn random_faults_end_before_the_final_reads() {
    let Some(folder) = create_folder() else {
        return;
    };

    let flags = "-w broadcast --node-count 2 --concurrency 20 --set network.loss=0.3";
    let results = parse_results(&test_node(&folder, flags).with(1));
    assert_eq!(results["program"]["failure_kind"], "workload/lost");

    let hell = "validate results/maelstrom-broadcast.toml --set preset=hell";
    folder.atropos(hell).with(0);
}

#[test]
fn each_type_of_request_must_succeed_once() {
    let Some(folder) = create_folder() else {
        return;
    };

    for (mistake, cause) in [
        ("refuse", "\"code\": 11"),
        ("field", "the field `messages`"),
    ] {
        let flags = format!("-w broadcast --node-count 1 --availability 0.9 {mistake}");
        let results = parse_results(&test_node(&folder, &flags).with(1));

        let (verdict, detail) = find_check(&results, "requests");
        assert_eq!(verdict, "invalid");
        assert!(detail.contains(cause), "{detail}");
        assert_eq!(find_check(&results, "availability").0, "invalid");
    }
}

#[test]
fn examples_survive_a_partition() {
    let examples = [("python3", "broadcast.py"), ("node", "broadcast.js")];

    for (interpreter, file) in examples {
        if !has_interpreter(interpreter) {
            continue;
        }

        let folder = Folder::new("example");
        let source = crate::support::root().join("examples/programs/broadcast");
        std::fs::copy(source.join(file), folder.0.join(file)).unwrap();

        let ended = folder.atropos(&format!(
            "maelstrom test -w broadcast --bin {file} --node-count 2 --time-limit 5 \
             --nemesis partition --json"
        ));
        let results = parse_results(&ended.with(0));
        assert_eq!(results["deterministic"], true);
        assert!(results["faults"]["messages_blocked"].as_u64() > Some(0));
    }
}

#[test]
fn latency_of_a_program_has_parts() {
    let Some(folder) = create_folder() else {
        return;
    };

    let scenario = r#"
        protocol = "program"
        nodes = 1
        duration = "2s"
        network.latency = "7ms"
        program = { bin = "node.py", workload = "lin-kv" }
    "#;
    folder.write("parts.toml", scenario);

    let mut command = folder.command("run parts.toml --latency-parts");
    Ended::new(command.env("WORKLOAD", "lin-kv").output().unwrap()).with(0);

    // The only node answers at once.
    let operations = read_operations(&folder);
    assert!(operations.len() > 10, "{operations:?}");
    for Operation { parts, .. } in operations {
        assert_eq!((parts.network, parts.messages), (14_000_000, 2));
    }
}
