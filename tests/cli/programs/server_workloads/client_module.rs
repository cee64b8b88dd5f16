//! The module `atropos_client.py` copes with the habits of drivers, or names the client's mistake.

use super::{has_interpreter, parse_results};
use crate::folder::{Ended, Folder, create_command};

const LOG: &str = "results/test/0x0/c0.log";

fn create_folder() -> Option<Folder> {
    let folder = has_interpreter("python3").then(|| Folder::new("client-module"))?;
    folder.atropos("new servers").with(0);
    Some(folder)
}

fn run_habit(folder: &Folder, habit: &str, workload: &str) -> Ended {
    folder.write("habits.py", include_str!("habits.py"));
    folder.write(
        "test.toml",
        format!(
            "protocol = 'servers'\nnodes = 1\nduration = '2s'\nseed = 0\n\
             clients = {{ count = 1, think = '20ms' }}\n\
             [servers]\nprocesses = ['sleep 100']\nworkload = '{workload}'\n\
             client = 'habits.py'\nclient_arguments = ['{habit}']\n\
             verify_determinism = false\nturn_timeout = '10m'"
        ),
    );
    folder.atropos("run test.toml --json")
}

#[test]
fn results_are_converted_or_rejected() {
    let Some(folder) = create_folder() else {
        return;
    };
    folder.write("results.py", include_str!("client_results.py"));

    let mut python = create_command("python3");
    python.arg("results.py").current_dir(&folder.0);
    Ended::new(python.output().unwrap()).with(0);
}

#[test]
fn bytes_are_read_as_integers() {
    let Some(folder) = create_folder() else {
        return;
    };
    run_habit(&folder, "bytes", "lin-kv").with(0);
}

#[test]
fn cas_that_returns_none_is_a_mistake_of_the_client() {
    let Some(folder) = create_folder() else {
        return;
    };

    let error = run_habit(&folder, "cas-returns-none", "lin-kv").with(2).err;
    assert!(
        error.contains("the method `cas` of the client returned None"),
        "{error}"
    );
}

#[test]
fn failed_assert_gets_a_warning() {
    let Some(folder) = create_folder() else {
        return;
    };

    let results = parse_results(&run_habit(&folder, "asserts", "lin-kv").with(0));
    let warnings = results["warnings"].to_string();
    let expected = "`read` raised AssertionError: the row is corrupt (habits.py:";
    assert!(warnings.contains(expected), "{warnings}");
}

#[test]
fn error_of_a_lazy_result_fails_only_its_read() {
    let Some(folder) = create_folder() else {
        return;
    };

    let results = parse_results(&run_habit(&folder, "none", "g-set").with(0));
    assert_eq!(results["operations"]["fail"], 1);
}

#[test]
fn output_of_libraries_goes_to_the_log() {
    let Some(folder) = create_folder() else {
        return;
    };
    let results = parse_results(&run_habit(&folder, "prints", "lin-kv").with(0));
    assert!(results["warnings"].is_null(), "{results}");

    let log = folder.read(LOG);
    for line in [
        "Assertion output",
        "logger is set up",
        "driver is loaded",
        "has connected",
    ] {
        assert!(log.contains(line), "{log}");
    }
}

#[test]
fn read_before_the_first_add_knows_its_workload() {
    let Some(folder) = create_folder() else {
        return;
    };

    // No method and no result shows whether this client has a set or a counter.
    for workload in ["g-set", "g-counter"] {
        let results = parse_results(&run_habit(&folder, "reads-none", workload));
        assert_eq!(results["operations"]["fail"], 0, "{workload}");
    }
}

#[test]
fn server_may_refuse_the_second_pass_of_a_watch() {
    let Some(folder) = create_folder() else {
        return;
    };

    let results = parse_results(&run_habit(&folder, "compacts", "watch").with(0));
    assert_eq!(results["operations"]["fail"], 1);
}

/// n1 passes its requests to n0. After its restart, it answers nothing (`breaks`), only reads
/// (`freezes`), or does not listen (`hides`). Its client cannot connect if it `rejects`, and stays
/// with it if it `refuses` writes. A `standby` never serves, and a `replica` never writes.
fn judge_proxies(faults: &str, servers: &str) {
    let Some(folder) = create_folder() else {
        return;
    };
    folder.write("proxy.py", include_str!("proxy.py"));

    let unread = Some("n1 has not answered the final reads");
    let unwritten = Some("n1 has not accepted a write again");

    for (role, workload, doubt) in [
        ("proxy", "g-set", None),
        ("standby", "g-set", None),
        ("replica", "g-set", None),
        ("breaks", "g-set", unread),
        ("rejects", "g-set", unread),
        ("freezes", "g-set", unwritten),
        ("hides", "g-set", Some("n1 has not listened again")),
        ("proxy", "lin-kv", None),
        ("breaks", "lin-kv", unread),
        ("freezes", "lin-kv", unwritten),
        ("refuses", "lin-kv", unwritten),
    ] {
        let scenario = format!(
            "protocol = 'servers'\nnodes = 2\nduration = '2s'\nclients = {{ count = 4, think = '100ms' }}\n\
             {faults}\n\
             [servers]\nbin = 'proxy.py'\nclient = 'proxy.py'\nworkload = '{workload}'\n\
             processes = ['{{{{ bin }}}} {{{{ \"{role}\" if id else \"store\" }}}}']\n\
             ready_timeout = '6s'\nverify_determinism = false\n{servers}"
        );
        folder.write("test.toml", scenario);

        let code = if doubt.is_some() { 3 } else { 0 };
        let text = folder.atropos("run test.toml").with(code).unwrapped();
        let is_named = doubt.is_none_or(|doubt| text.contains(doubt));
        assert!(is_named, "{role}, {workload}: {text}");
        assert!(!text.contains("malformed"), "{role}, {workload}: {text}");
    }
}

#[test]
fn other_host_cannot_answer_for_one_that_has_served() {
    let faults = "faults = [{ kind = 'crash', target = 1, at = '500ms', for = '100ms' }]";
    judge_proxies(faults, "");
}

#[test]
fn other_host_cannot_answer_after_trial_cut() {
    judge_proxies("", "trial_cuts = 3");
}
