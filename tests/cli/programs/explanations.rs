//! The explanation of a program or a server says what was observed, and the decisive thing first.
#![cfg(native_runner)]

use super::real_processes::{create_python_folder, find_detail, test};
use super::servers::{create_ready_store, describe_fault};

const CRASH: &str = "target = 0; at = '600ms'; for = '1ms'";
/// A crash lists the files with the most lost changes first, which are `a`, `b` and `c`.
const WRITE_OTHER_FILES: &str = "touch a b c master.info set.log; sync; echo >>master.info
    for file in a b c; do for line in $(seq 60); do echo $line; done >>$file; done";

fn run_script(script: &str, faults: &str) -> String {
    let servers = format!(
        "processes = ['sh server.sh {{{{ bin }}}}']\nfiles.'server.sh' = '''\n{script}\n'''"
    );
    let folder = create_ready_store(1, &servers, faults);

    // A crash can also keep all changes.
    let mut runs =
        (0..8).map(|seed| folder.atropos(&format!("run test.toml --seed {seed} --verbose")));
    let failed = runs.find(|run| run.code != Some(0));
    failed.expect("a seed fails").with(1).unwrapped()
}

/// Returns the text from the first damage to the second.
fn find_first_damage(text: &str) -> &str {
    let (_, damage) = text.split_once("the crash has lost").unwrap();
    assert!(damage.contains("the crash has lost"), "{text}");
    damage.split("the crash has lost").next().unwrap()
}

#[test]
fn node_that_stops_answering_is_not_told_to_flush() {
    for answers in [0, 3] {
        let node = format!(
            "seen = []
def answer(request, body):
    seen.append(body)
    return {{'echo': body['echo']}} if len(seen) <= {answers} else None"
        );
        let Some(folder) = create_python_folder(&node) else {
            return;
        };

        let flags = "-w echo --node-count 1 --time-limit 3 --set clients.timeout=500ms";
        let detail = find_detail(&test(&folder, flags).with(1), "workload");
        assert!(detail.starts_with("n0 has stopped answering"), "{detail}");
        assert!(!detail.contains("flush"), "{detail}");
    }
}

#[test]
fn stall_is_no_report_of_the_program() {
    let node = "import threading
def tick():
    while True: time.sleep(0.002)
threading.Thread(target=tick, daemon=True).start()
ids = iter([*range(350), *range(1000)])
def answer(request, body): return {'id': next(ids)}";
    let Some(folder) = create_python_folder(node) else {
        return;
    };

    let command = "maelstrom test -w unique-ids --bin node.py --runner native --interpreter python3 \
                   --node-count 1 --time-limit 2 --rate 200 --no-check-determinism";
    let text = folder.atropos(command).with(1).unwrapped();
    assert!(!text.contains("stalls"), "{text}");

    let replay = "replay results/maelstrom-unique-ids.toml --kind observe";
    assert!(folder.atropos(replay).out.contains("stalls for"));
}

#[test]
fn element_on_another_node_is_named_without_a_pointer() {
    let node = "elements = []
def answer(request, body):
    if body['type'] == 'read': return {'value': elements}
    elements.append(body['element'])
    return {}";
    let Some(folder) = create_python_folder(node) else {
        return;
    };

    let command = "maelstrom test -w g-set --bin node.py --node-count 2 --time-limit 3";
    let text = folder.atropos(command).with(1).unwrapped();
    assert!(text.contains("lacks it, while another has it"), "{text}");
    assert!(text.contains("still on another node"), "{text}");
    assert!(!text.contains("`losses`"), "{text}");
}

#[test]
fn assertion_of_a_server_precedes_its_later_report() {
    let script = "$1 serve & sleep 0.5
        echo 'Failing assertion: tail <= last'; sleep 0.002
        for line in $(seq 40); do echo \"limit $line: no error\"; done
        kill -ABRT $$";
    let text = run_script(script, "");

    let expected = "signal 6 its output names a failure: | Failing assertion: tail <= last";
    assert!(text.contains(expected), "{text}");
}

#[test]
fn damage_that_an_ended_server_names_comes_first() {
    let script = format!(
        "[ -e a ] && {{ echo 'cannot read ./master.info'; exit 1; }}
        {WRITE_OTHER_FILES}; exec $1 serve"
    );
    let text = run_script(&script, &describe_fault("crash", CRASH));

    assert!(find_first_damage(&text).contains("master.info"), "{text}");
    assert!(text.find("cannot read") < text.find("the crash"), "{text}");
}

#[test]
fn damage_of_the_lost_write_comes_first() {
    let script = format!("[ -e a ] || {{ {WRITE_OTHER_FILES}; }}; exec $1 serve no-sync");
    let text = run_script(&script, &describe_fault("crash", CRASH));

    let first = find_first_damage(&text);
    assert!(first.contains("set.log"), "{text}");
    assert!(first.contains("during operation 1"), "{text}");
}

#[test]
fn error_in_the_log_and_its_damage_come_first() {
    let script = format!(
        "if [ -e a ]; then
            for step in one two three; do echo recovery step $step; done
            echo '[ERROR] The master configuration is unreadable'; : >set.log
        else {WRITE_OTHER_FILES}; fi
        exec $1 serve"
    );
    let text = run_script(&script, &describe_fault("crash", CRASH));
    assert!(find_first_damage(&text).contains("master.info"), "{text}");

    let (_, lines) = text.split_once("no lines like these").unwrap();
    let [error, step] = ["[ERROR]", "step one"].map(|line| lines.find(line).unwrap());
    assert!(error < step, "{text}");
}

#[test]
fn repetition_overrules_a_misleading_line_of_the_log() {
    let script = format!(
        "if [ -e a ]; then
            echo '[ERROR] cannot read master.info'; [ $(wc -l <c) = 60 ] || : >set.log
        else {WRITE_OTHER_FILES}; fi
        exec $1 serve"
    );
    let text = run_script(&script, &describe_fault("crash", CRASH));

    let result = "The failure disappears in a repetition whose crashes spare `data/c` on n0.";
    assert!(text.contains(result), "{text}");
    assert!(find_first_damage(&text).contains("`data/c`"), "{text}");
}

#[test]
#[ignore = "slow tier"]
fn repetition_finds_the_lost_name_that_ends_a_server() {
    let script = format!(
        "if [ -e a ]; then grep -qs whole current || exit 1
        else {WRITE_OTHER_FILES}; echo whole >next; mv next current; fi
        exec $1 serve"
    );
    let faults = describe_fault("crash", CRASH);
    let text = run_script(&script, &faults);

    let (_, spared) = text.split_once("failure disappears").expect(&text);
    assert!(spared.contains("current` on n0."), "{text}");
}

#[test]
fn damage_is_not_blamed_for_a_failure_that_needs_none() {
    let script =
        format!("if [ -e a ]; then : >set.log; else {WRITE_OTHER_FILES}; fi; exec $1 serve");
    let text = run_script(&script, &describe_fault("crash", CRASH));

    assert!(
        text.contains("The failure remains in a repetition"),
        "{text}"
    );
}
