//! A run of real servers is `valid` only if they have recovered, and its report names what they have said.

use serde_json::Value;

use super::gallery::{GALLERY, write_scenario};
use crate::folder::{Ended, Folder};
use crate::programs::{has_interpreter, parse_results};

const SHORT: &str = "duration = '400ms'\nclients = { count = 2, think = '20ms' }";
const KILL: &str = "faults = [{ kind = 'kill', target = 0, at = '300ms', for = '10ms' }]";

fn run(folder: &Folder, code: i32) -> Value {
    parse_results(&folder.atropos("run test.toml --json").with(code))
}

fn find_failure(folder: &Folder) -> Value {
    run(folder, 1)["program"]["failure_kind"].take()
}

/// Runs one host whose only process is the shell script `server`.
fn run_script(server: &str, top: &str, servers: &str) -> Ended {
    let folder = Folder::new("recovery");
    folder.write("server.sh", server);
    folder.write(
        "test.toml",
        format!(
            "protocol = 'servers'\n{top}\n[servers]\nbin = 'server.sh'\nclient = 'server.sh'\n\
             verify_determinism = false\n{servers}"
        ),
    );
    folder.atropos("run test.toml")
}

#[test]
fn time_to_converge_counts_from_the_first_answer() {
    let top = format!("{SHORT}\n{KILL}");
    let folder = write_scenario("g-set", "recovers-slowly", &top, "only_final_reads = true");
    run(&folder, 0);
}

#[test]
fn server_that_keeps_answering_with_errors_has_failed() {
    let servers = "only_final_reads = true\nrecovery = '100ms'\nready_timeout = '5s'";
    let folder = write_scenario("g-set", "refuses-long-reads", SHORT, servers);
    assert_eq!(find_failure(&folder), "requests/no-recovery");
}

/// The workload ends while the server is down, so only the recovery can show a fault.
fn write_late_kill(workload: &str, switch: &str) -> Folder {
    let top = format!("{SHORT}\nfaults = [{{ kind = 'kill', target = 0, at = '399ms' }}]");
    write_scenario(workload, switch, &top, "ready_timeout = '15s'")
}

#[test]
fn server_must_return_however_late_its_fault_was() {
    for workload in ["lin-kv", "txn-list-append", "bank"] {
        run(&write_late_kill(workload, "starts-slowly"), 0);

        let hangs = write_late_kill(workload, "hangs-in-recovery");
        assert_eq!(find_failure(&hangs), "requests/no-recovery", "{workload}");
    }
}

#[test]
fn clients_read_all_keys_after_the_last_fault() {
    let folder = write_late_kill("txn-list-append", "forgets-first-write");
    let failure = find_failure(&folder);
    assert!(
        failure
            .as_str()
            .unwrap()
            .starts_with("strict-serializable/")
    );
}

#[test]
fn server_must_accept_writes_again() {
    let switch = "read-only-after-restart";
    let after_cut = "trial_cuts = 2\nready_timeout = '5s'";

    for workload in ["lin-kv", "g-set"] {
        for folder in [
            write_late_kill(workload, switch),
            write_scenario(workload, switch, SHORT, after_cut),
        ] {
            let text = folder.atropos("run test.toml").with(1).unwrapped();
            assert!(text.contains("no write has succeeded"), "{text}");
        }
    }
}

#[test]
fn server_must_change_a_key_that_it_has_recovered() {
    let cases = [
        ("lin-kv", "freezes-old-keys", "write"),
        ("map", "freezes-old-keys", "write"),
        ("txn-list-append", "freezes-old-keys", "txn"),
        ("txn-rw-register", "freezes-old-keys", "txn"),
        ("lin-kv", "only-writes-after-restart", "cas"),
        ("map", "only-writes-after-restart", "delete"),
    ];
    let top = "duration = '1s'\nclients = { count = 2, think = '20ms' }";
    let kill = format!("{top}\nfaults = [{{ kind = 'kill', target = 0, at = '999ms' }}]");

    for (workload, switch, request) in cases {
        for (top, servers) in [(kill.as_str(), ""), (top, "trial_cuts = 4")] {
            let servers = format!("{servers}\nready_timeout = '5s'");
            run(&write_scenario(workload, "", top, &servers), 0);

            let broken = write_scenario(workload, switch, top, &servers);
            let text = broken.atropos("run test.toml").with(1).unwrapped();
            let lack = format!("no `{request}` has changed a key from before the restart");
            assert!(text.contains(&lack), "{text}");
        }
    }
}

#[test]
fn conflict_is_no_evidence_of_a_write() {
    let aborts = write_late_kill("txn-list-append", "aborts-after-restart");
    assert_eq!(find_failure(&aborts), "requests/no-recovery");

    let top = "duration = '1s'\nclients = { count = 2, think = '10ms' }";
    run(&write_scenario("txn-list-append", "aborts", top, ""), 3);
    run(&write_scenario("lin-kv", "never-matches", top, ""), 3);
}

#[test]
fn one_write_proves_the_recovery_whatever_its_answer_adds() {
    let results = run(&write_late_kill("g-set", "adds-a-field"), 3);
    assert!(results["operations"]["ok"].as_u64() < Some(60), "{results}");
}

#[test]
fn liveness_bound_starts_at_the_last_scheduled_fault() {
    let top = format!(
        "duration = '2s'\nliveness.within = '1s'\nclients = {{ count = 2, think = '50ms' }}\n{KILL}"
    );
    for workload in ["lin-kv", "g-set"] {
        let checks = run(&write_scenario(workload, "", &top, ""), 0)["checks"].take();
        assert!(checks.to_string().contains("liveness"), "{checks}");
    }
}

#[test]
fn stored_failure_keeps_its_time_for_final_reads() {
    let folder = write_late_kill("g-set", "stores-nothing");
    let sweep = "sweep test.toml --seeds 0..1";
    folder.atropos(sweep).with(1);
    folder.atropos("run test.toml --seed 0").with(1);

    folder.write(
        "test.toml",
        folder.read("test.toml").replace("stores-nothing", ""),
    );
    folder.atropos(sweep).with(0);
}

#[test]
fn server_that_a_crash_has_locked_names_the_damaged_file() {
    let server = format!(
        "[ -e started ] || {{ touch started; sync .; echo admit >rules; }}\n\
         [ -s rules ] && exec {} serve echo\nexec sleep 1000",
        *GALLERY
    );
    let top = "nodes = 1\nduration = '20s'\nclients = { count = 1, think = '100ms' }\n\
               faults = [{ kind = 'crash', target = 0, at = '500ms', for = '10ms' }]";

    let ends = (0..6).map(|seed| {
        let folder = Folder::new("recovery");
        folder.write("server.sh", &server);
        folder.write(
            "test.toml",
            format!(
                "protocol = 'servers'\nseed = {seed}\n{top}\n[servers]\nbin = 'server.sh'\n\
                 processes = ['sh {{{{ bin }}}}']\nclient = '{}'\nworkload = 'echo'\n\
                 ready_timeout = '15s'",
                *GALLERY
            ),
        );
        folder.atropos("run test.toml")
    });

    let failed = ends.into_iter().find(|ended| ended.code == Some(1));
    let text = failed.expect("some crash loses the rules").unwrapped();
    assert!(text.contains("`data/rules`"), "{text}");
}

#[test]
fn service_that_no_client_asks_must_be_healthy_again() {
    let write = |switch: &str| {
        let folder = Folder::new("recovery");
        folder.write(
            "test.toml",
            format!(
                "protocol = 'servers'\n{SHORT}\n\
                 faults = [{{ kind = 'kill', target = 'role:second', at = '300ms', for = '10ms' }}]\n\
                 [servers]\nbin = '{0}'\nclient = '{0}'\nclients_ask = ['first']\nready_timeout = '15s'\n\
                 services.first.processes = ['{{{{ bin }}}} serve lin-kv']\n\
                 [servers.services.second]\nfiles.log = \"2 [(0, 1)]\\n\"\nhealth = '{{{{ bin }}}} health'\n\
                 processes = [\"sh -c '[ -e old ] && set -- {switch}; touch old; exec {{{{ bin }}}} serve lin-kv $1'\"]",
                *GALLERY
            ),
        );
        folder
    };

    run(&write("recovers-slowly"), 0);
    assert_eq!(
        find_failure(&write("hangs-in-recovery")),
        "requests/unhealthy"
    );
}

#[test]
fn server_that_stores_nothing_gets_a_trial_cut() {
    let folder = write_scenario("g-set", "stores-nothing", SHORT, "trial_cuts = 1");
    assert_eq!(find_failure(&folder), "workload/lost");
}

#[test]
fn read_that_only_awaits_the_servers_is_no_promise() {
    let servers = "only_final_reads = true\nrecovery = '100ms'\ntrial_cuts = 30";
    for workload in ["g-set", "map"] {
        run(
            &write_scenario(workload, "shows-unsynced", SHORT, servers),
            0,
        );
    }
}

#[test]
fn concurrent_write_excuses_no_stale_read() {
    let top = "duration = '1s'\nclients = { count = 2, think = '5ms' }";
    let folder = write_scenario("lin-kv", "reads-stale-slowly", top, "");
    assert_eq!(find_failure(&folder), "linearizability/overwritten-value");
}

#[test]
fn write_with_an_unknown_outcome_excuses_no_stale_read() {
    let top = "duration = '500ms'\nclients = { count = 2, think = '5ms' }";
    let folder = write_scenario("lin-kv", "shows-hidden-write", top, "");

    for seed in 0..6 {
        folder
            .atropos(&format!("run test.toml --seed {seed}"))
            .with(1);
    }
}

/// One add reaches only the first node. `spreads` is true if a read there passes it on.
fn run_replicas(spreads: bool) -> Ended {
    let folder = Folder::new("recovery");
    folder.write("replicas.py", include_str!("replicas.py"));
    folder.write(
        "test.toml",
        format!(
            "protocol = 'servers'\nnodes = 2\n{SHORT}\n[servers]\nbin = 'replicas.py'\n\
             processes = ['python3 -S {{{{ bin }}}} serve']\nclient = 'replicas.py'\n\
             client_arguments = ['{spreads}']\nworkload = 'g-set'\nonly_final_reads = true\n\
             recovery = '100ms'\nverify_determinism = false"
        ),
    );
    folder.atropos("run test.toml")
}

#[test]
fn final_reads_must_agree_in_the_end() {
    if has_interpreter("python3") {
        let text = run_replicas(false).with(1).unwrapped();
        assert!(text.contains("while another has it"), "{text}");

        run_replicas(true).with(0);
    }
}

#[test]
fn final_reads_wait_for_a_host_although_its_client_fails_over() {
    let run = |pause: &str| {
        let folder = Folder::new("recovery");
        folder.write(
            "test.toml",
            format!(
                "protocol = 'servers'\nnodes = 2\n{SHORT}\n{1}\n[servers]\nbin = '{0}'\nclient = '{0}'\n\
                 workload = 'g-set'\nrecovery = '1s'\nready_timeout = '20s'\n\
                 processes = [\"sh -c '[ -e log ] && sleep {pause}; exec {{{{ bin }}}} serve g-set'\"]",
                *GALLERY,
                KILL.replace("target = 0", "target = 1"),
            ),
        );
        folder.atropos("run test.toml --json")
    };

    // The clients of the gallery always ask the first host.
    let results = parse_results(&run("15").with(0));
    assert!(results["sim_seconds"].as_f64() > Some(16.0));
    assert!(run("1000").with(3).out.contains("has not listened again"));
}

#[test]
fn final_reads_wait_for_the_port_of_the_clients() {
    let folder = Folder::new("recovery");
    folder.write(
        "client.sh",
        format!(
            "#!/bin/bash\nuntil : <>/dev/tcp/10.1.0.2/7000; do sleep 0.1; done\nexec {}",
            *GALLERY
        ),
    );
    folder.write(
        "test.toml",
        format!(
            "protocol = 'servers'\nnodes = 2\n{SHORT}\n{}\n[servers]\nbin = '{}'\nclient = 'client.sh'\n\
             workload = 'g-set'\nrecovery = '1s'\n\
             processes = ['{{{{ bin }}}} serve g-set listens-to-peers-first']",
            KILL.replace("target = 0", "target = 1"),
            *GALLERY,
        ),
    );

    assert!(run(&folder, 0)["sim_seconds"].as_f64() > Some(13.0));
}

#[test]
fn process_that_never_starts_is_quoted() {
    let servers = "ready_timeout = '3s'\n[servers.services.db]\nprocesses = ['sh {{ bin }}']\n\
                   health = 'false'\nrestart_after = '1s'";
    let ended = run_script("echo no folder for the lock >&2; exit 1", "", servers);

    let text = ended.with(3).out;
    assert!(text.contains("| no folder for the lock"), "{text}");
}

#[test]
fn output_of_a_failed_test_is_quoted() {
    let top = "nodes = 1\nduration = '1s'\nclients = { count = 1, think = '400ms' }";
    let servers = "processes = ['sleep 1000']\nworkload = 'test'";
    let ended = run_script(
        "#!/bin/sh\necho FAILED test_charges_once; exit 1",
        top,
        servers,
    );

    let text = ended.with(1).out;
    assert!(text.contains("| FAILED test_charges_once"), "{text}");
}

#[test]
fn line_of_a_healthy_start_names_no_failure() {
    let run = |condition: &str| {
        let server = format!(
            "seq 10; {condition} && echo 'failed to find a route'; seq 20\n\
             [ -e old ] && exit 1; touch old; exec sleep 1000"
        );
        let top = format!("nodes = 1\nduration = '1s'\nclients.count = 0\n{KILL}");
        let ended = run_script(&server, &top, "processes = ['sh {{ bin }}']");
        ended.with(1).out.contains("names a failure")
    };

    assert!(run("[ -e old ]"));
    assert!(!run("true"));
}

#[test]
fn sweep_says_why_runs_are_unknown_and_saves_one() {
    let folder = write_scenario("lin-kv", "refuses-all", SHORT, "");
    let text = folder.atropos("sweep test.toml --seeds 0..2").with(3).out;

    assert!(text.contains("unknown    2 seeds, first 0x0: "), "{text}");
    assert!(folder.read("results/test/0x0/n0.log").contains("listens"));
}
