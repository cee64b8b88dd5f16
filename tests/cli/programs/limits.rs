//! A limit of atropos or of the machine is a usage error, and never a violation.

use super::real_processes::{ECHO, create_folder, create_python_folder, find_detail, test};
use crate::folder::Folder;

const SCENARIO: &str = "results/maelstrom-echo.toml";

fn test_script(folder: &Folder, script: &str, flags: &str) -> String {
    folder.write("node.sh", script);

    let command = "maelstrom test -w echo --bin node.sh --runner lock-step --interpreter sh";
    let ended = folder.atropos(&format!("{command} --node-count 1 {flags}"));
    ended.with(2).err
}

#[test]
fn turn_timeout_is_a_usage_error_in_every_command() {
    const TIMEOUT: &str = "--set program.turn_timeout=20ms";
    let folder = Folder::new("loop");

    let err = test_script(&folder, "read turn; read never", TIMEOUT);
    assert!(err.contains("raise `turn_timeout`"), "{err}");

    for command in ["run", "sweep --seeds 0..2", "shrink --seed 0", "replay"] {
        let ended = folder
            .atropos(&format!("{command} {SCENARIO} {TIMEOUT}"))
            .with(2);
        assert!(ended.err.contains("raise `turn_timeout`"), "{ended:#?}");
        assert!(!ended.out.contains("invalid"), "{ended:#?}");
    }
}

#[test]
fn late_exit_is_a_usage_error() {
    let script = "exec >&-; read turn; read never";
    let err = test_script(
        &Folder::new("late"),
        script,
        "--set program.turn_timeout=100ms",
    );

    assert!(err.contains("raise `turn_timeout`"), "{err}");
}

/// No runner sees these signals, so they stand for those of the kernel.
#[test]
fn signal_of_the_machine_is_a_usage_error() {
    for (signal, remedy) in [("KILL", "out of memory"), ("XCPU", "`ulimit -t`")] {
        let script = format!("ulimit -c 0; read turn; kill -{signal} $$");
        let err = test_script(&Folder::new("signal"), &script, "");
        assert!(err.contains(remedy), "{err}");
    }
}

#[test]
fn program_that_kills_itself_is_a_violation() {
    let folders = [
        create_python_folder("import os; os.kill(os.getpid(), 9)"),
        create_folder("node", "node.js", "process.kill(process.pid, 'SIGKILL')"),
    ];

    for folder in folders.into_iter().flatten() {
        let detail = find_detail(&test(&folder, ECHO).with(1), "program");
        assert!(detail.contains("killed by the signal 9"), "{detail}");
    }
}

#[test]
fn feature_that_a_runner_lacks_is_a_usage_error() {
    let folders = [
        create_python_folder("import os; os.fork()"),
        create_folder(
            "node",
            "node.js",
            "require('child_process').execSync('true')",
        ),
    ];

    for folder in folders.into_iter().flatten() {
        let err = test(&folder, ECHO).with(2).err;
        assert!(
            err.contains("n0 has failed, because atropos cannot simulate"),
            "{err}"
        );
    }
}
