//! `atropos crash-test`, with lines of the shell that save a file in several ways.
#![cfg(native_runner)]

use std::collections::BTreeSet;

use super::parse_results;
use crate::folder::{Ended, Folder, ONE_PROCESSOR};

const PREPARE: &str = "echo old >file";
/// The file has the new text once the workload has said so, and never a third one.
const CHECK: &str = "if grep -q saved; then grep -qx new file; else grep -qx 'old\\|new' file; fi";

fn test(folder: &Folder, run: &str, check: &str, flags: &str) -> Ended {
    let mut command = folder.command(&format!("crash-test {flags}"));
    command.args(["--prepare", PREPARE, "--run", run, "--check", check]);
    Ended::new(command.output().unwrap())
}

fn save(run: &str, flags: &str) -> Ended {
    test(
        &Folder::new("crash-test"),
        &format!("{run}; echo saved"),
        CHECK,
        flags,
    )
}

#[test]
fn tutorial_works_as_written() {
    let page = crate::support::read_file("docs/tutorials/crash-test.md");
    let folder = Folder::new("crash-test");
    let mut commands = 0;

    for block in page.split("```").skip(1).step_by(2) {
        let (language, text) = block.split_once('\n').unwrap();
        if language == "sh" {
            folder.write(
                if text.starts_with("for") {
                    "save.sh"
                } else {
                    "check.sh"
                },
                text,
            );
            continue;
        }

        let (command, shown) = text.split_once('\n').unwrap();
        let flags = command.strip_prefix("$ atropos crash-test").unwrap();
        let mut command = folder.command_after(&format!("set -- \"$@\" {flags}"), "crash-test");

        let output = Ended::new(command.output().unwrap()).out;
        for line in shown.lines().filter(|line| *line != "…") {
            assert!(output.contains(line), "{line}: {output}");
        }
        commands += 1;
    }
    assert_eq!(commands, 3);
}

#[test]
fn careful_replacement_passes_in_all_states() {
    let text = save("echo new >next; sync next; mv next file; sync .", "")
        .with(0)
        .out;
    assert!(text.contains("all were tried."), "{text}");
}

/// The first state that fails takes longest, so that another thread finds a later one before it.
#[test]
fn result_is_the_same_on_one_processor() {
    let run = "for name in a b c d; do echo $name >$name; done; echo saved";
    let slow = "i=0; while [ $i -lt 20000 ]; do i=$((i + 1)); done";
    let failing = format!("[ -e d ] || [ ! -e b ] || {{ [ -s b ] || {{ {slow}; }}; exit 1; }}");

    for (check, code) in [("true", 0), (&*failing, 1)] {
        let [one, all] = [ONE_PROCESSOR, "true"].map(|setup| {
            let folder = Folder::new("crash-test");
            let mut command = folder.command_after(setup, "crash-test --json");
            command.args(["--run", run, "--check", check]);

            let mut results = parse_results(&Ended::new(command.output().unwrap()).with(code));
            results["wall_seconds"].take();
            results
        });
        assert_eq!(one, all);
    }
}

#[test]
fn missing_sync_of_the_folder_is_named() {
    let run = "echo new >next; sync next; mv next file";
    let text = save(run, "").with(1).unwrapped();

    let loss = "the crash has lost the rename of `data/next` to `data/file`";
    assert!(text.contains(loss), "{text}");
    assert!(text.contains("lacked an `fsync` of the folder"), "{text}");

    save(run, "--only-kills").with(0);
}

/// The promise comes before the sync, so the cut interrupts that.
#[test]
#[ignore = "slow tier"]
fn loss_within_a_sync_names_that_sync() {
    const WITHIN: &str = "was in a sync that began";
    const MISSING: &str = "which lacked an `fsync`";

    for (change, sync, flags, cause) in [
        ("touch new", "sync .", "", WITHIN),
        ("touch new", "sync new", "", WITHIN),
        ("touch new", "sync -f .", "", WITHIN),
        ("touch new", "sync .", "--strict", WITHIN),
        ("touch new", "sync new", "--strict", MISSING),
        ("touch new", "sync file", "", MISSING),
        (": >file", "sync file", "", WITHIN),
    ] {
        let run = format!("{change}; echo saved; {sync}");
        let check = "! grep -q saved || [ -e new ] || [ ! -s file ]";

        let ended = test(&Folder::new("crash-test"), &run, check, flags).with(1);
        assert!(ended.unwrapped().contains(cause), "{run}: {}", ended.out);
    }
}

#[test]
fn kill_between_two_calls_is_found_and_replays() {
    let folder = Folder::new("crash-test");
    let ended = test(
        &folder,
        "echo new >file; sync file; echo saved",
        CHECK,
        "--json",
    )
    .with(1);
    let results = parse_results(&ended);

    let seed = results["seed"].as_str().unwrap();
    let trace = folder.atropos(&format!("replay results/crash-test.toml --seed {seed}"));
    let trace = trace.with(1).unwrapped();

    let kill = "`run` is killed just after the change of `data/file` to 0 bytes";
    assert!(trace.contains(kill), "{trace}");
    assert!(
        trace.contains("`check` starts with 0 whole lines"),
        "{trace}"
    );
    assert!(
        trace.contains(results["digest"].as_str().unwrap()),
        "{trace}"
    );
}

/// The check rejects one state at a time, so the test learns which ones are tried.
#[test]
#[ignore = "slow tier"]
fn stdin_has_the_lines_until_each_kill() {
    let run = "echo 1; mkdir a; echo 2; echo 3; mkdir b; mkdir c; echo 4";
    let mut tried = BTreeSet::new();

    for lines in 0..=3 {
        for folders in 0..=3 {
            let check = format!("[ $(wc -l).$(ls | grep -cv file) != {lines}.{folders} ]");
            if test(&Folder::new("crash-test"), run, &check, "--only-kills").code == Some(1) {
                tried.insert((lines, folders));
            }
        }
    }
    assert_eq!(tried, [(1, 0), (1, 1), (3, 1), (3, 2), (3, 3)].into());
}

#[test]
fn kill_can_end_a_write_between_two_pages() {
    let run = "dd if=/dev/zero of=new bs=10000 count=1";
    let check = "[ ! -e new ] || [ $(wc -c <new) != 8192 ]";

    let text = test(&Folder::new("crash-test"), run, check, "--only-kills")
        .with(1)
        .unwrapped();
    assert!(
        text.contains("killed 8192 bytes into the write of the bytes 0 to 10000"),
        "{text}"
    );
}

#[test]
fn long_write_is_killed_after_its_first_and_before_its_last_page() {
    let run = "dd if=/dev/zero of=new bs=256K count=1";

    for bytes in [4_096, 63 * 4_096] {
        let check = format!("[ ! -e new ] || [ $(wc -c <new) != {bytes} ]");
        test(&Folder::new("crash-test"), run, &check, "--only-kills").with(1);
    }
}

#[test]
fn kill_keeps_the_changes_of_a_mapping_until_its_call() {
    if !super::has_interpreter("python3") {
        return;
    }

    let run = "python3 -Sc \"import mmap, os; m = mmap.mmap(os.open('file', os.O_RDWR), 0); \
               m[:3] = b'mid'; os.mkdir('a'); m[:3] = b'new'; os.mkdir('b')\"";
    let folder = Folder::new("crash-test");
    test(
        &folder,
        run,
        "! grep -q mid file || [ -e a ]",
        "--only-kills",
    )
    .with(1);

    let check = "if [ -e b ]; then grep -q new file; elif [ -e a ]; then ! grep -q old file; fi";
    let text = test(&folder, run, check, "--only-kills")
        .with(0)
        .unwrapped();
    assert!(
        text.contains("between two changes of a mapped file"),
        "{text}"
    );
}

#[test]
fn printed_command_saves_the_files_before_the_check() {
    let folder = Folder::new("crash-test");
    let check = "grep -q . file || { echo repaired >file; exit 1; }";
    let text = test(&folder, "echo new >file", check, "").with(1).out;

    let line = text.lines().find(|line| line.starts_with("files")).unwrap();
    folder.atropos(&line[line.find("replay").unwrap()..]);
    assert_eq!(folder.read("crashed/n0/data/file"), "");
}

#[test]
fn endless_workload_ends_with_the_time_limit() {
    let run = "while :; do echo a >>file; sync file; done";
    let err = test(&Folder::new("crash-test"), run, "true", "--for 50ms")
        .with(2)
        .err;
    assert!(err.contains("have not ended within 50ms"), "{err}");
}

#[test]
fn verdict_says_that_states_are_left() {
    let run = "echo new >next; sync next; mv next file; sync .";
    let ended = save(run, "--set servers.trial_cuts=2 --json").with(0);

    assert!(
        ended.err.contains("in 2 states, but not all were tried"),
        "{}",
        ended.err
    );
    assert_eq!(
        parse_results(&ended)["protocol_counters"]["all_states_tried"],
        0
    );
}

#[test]
fn failure_without_a_crash_is_a_usage_error() {
    for (run, check, message) in [
        (
            "exit 7",
            "true",
            "`run`, which exited with the code 7 without any crash",
        ),
        (
            "touch a",
            "false",
            "`check`, which exited with the code 1 without any crash",
        ),
        (
            "touch a",
            "test -e a",
            "before `run` had changed or printed anything",
        ),
        (
            "touch /tmp/elsewhere",
            "true",
            "has changed no file on the simulated disk",
        ),
        (
            "touch a",
            "sleep 100",
            "has not ended within the `ready_timeout` of 60s without any crash",
        ),
    ] {
        let err = test(&Folder::new("crash-test"), run, check, "").with(2).err;
        assert!(crate::folder::unwrap_lines(&err).contains(message), "{err}");
    }
}

#[test]
fn commands_can_name_the_scripts_of_the_current_folder() {
    let folder = Folder::new("crash-test");
    std::fs::create_dir(folder.0.join("tools")).unwrap();
    folder.write("tools/write.sh", "echo new >>file");
    folder.write("my check.sh", "grep -q old file");

    let run = "x=ab; [ ${#x} = 2 ] && sh ./tools/write.sh";
    let err = test(&folder, run, "sh 'my check.sh'", "").with(0).err;
    assert!(
        err.contains("not from the simulated disk: `my check.sh`, `tools/write.sh`"),
        "{err}"
    );
    assert!(
        folder
            .read("results/crash-test.toml")
            .contains("bin = \"../tools/write.sh\"")
    );
}

#[test]
fn output_of_a_shell_is_never_taken_from_the_current_folder() {
    let folder = Folder::new("crash-test");
    folder.write("dump.sql", "select 0;");

    for output in [">dump.sql", "> './dump.sql'", ">>\"dump.sql\""] {
        let run = format!("echo 'select 1;' {output}; echo saved");
        let check = "! grep -q saved || grep -q select ./dump.sql";
        test(&folder, &run, check, "").with(1);
    }
}

#[test]
fn program_that_is_not_executable_gets_a_note() {
    for name in ["writer", "writer.sh"] {
        let folder = Folder::new("crash-test");
        folder.write(name, "#!/bin/sh");

        let err = test(&folder, &format!("./{name}"), "true", "").with(2).err;
        assert!(err.contains(&format!("run `chmod +x ./{name}`")), "{err}");
        assert!(!err.contains("absolute path"), "{err}");
    }
}

#[test]
fn missing_file_and_variable_get_a_note() {
    let folder = Folder::new("crash-test");
    folder.write("input", "");

    let flags = "--only-kills --env PATH --env UNSET_NAME --env OTHER=1";
    let err = test(&folder, "touch input", "true", flags).with(0).err;

    assert_eq!(err.matches("note: ").count(), 2, "{err}");
    assert!(err.contains("`input` means a file on the"), "{err}");
    assert!(err.contains("no variable `UNSET_NAME`"), "{err}");
}

#[test]
fn workload_of_tests_needs_a_client() {
    let folder = Folder::new("crash-test");
    folder.write("nothing.sh", "");
    folder.write(
        "test.toml",
        "protocol = 'servers'\nnodes = 1\nclients.count = 0\n\
         servers = { client = 'nothing.sh', workload = 'test', processes = ['sleep 100'] }",
    );

    let err = folder.atropos("run test.toml").with(2).err;
    assert!(err.contains("`clients.count` is 0"), "{err}");
}

/// A table of all files for each sync would need 500 MB.
#[test]
fn copies_of_the_disk_share_their_files() {
    if !super::has_interpreter("python3") {
        return;
    }

    let folder = Folder::new("crash-test");
    let run = "python3 -Sc \"import os\nfor name in range(1000): os.fsync(os.open(str(name), os.O_CREAT)); os.close(3)\"";
    let limits = "--set servers.trial_cuts=2 --set servers.verify_determinism=false --set limits.memory_bytes=200000000";
    test(&folder, run, "true", limits).with(0);
}

#[test]
fn run_without_promises_is_named() {
    let folder = Folder::new("crash-test");
    for (run, is_named) in [
        ("echo a >a; echo saved >&2", true),
        ("echo a >a; echo saved", false),
    ] {
        let text = test(&folder, run, "true", "").with(0).unwrapped();
        assert_eq!(text.contains("printed no promise"), is_named, "{text}");
    }
}
