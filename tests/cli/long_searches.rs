//! What a long search needs: failed starts, known failures, `--resume`, the builds that ran, and
//! results that stay.
#![cfg(native_runner)]

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};

use atropos::internals::sweep::Guide;
use serde_json::Value;

use crate::folder::{Ended, Folder, ONE_PROCESSOR, create_command};
use crate::support::signals::{Signal, send_signal};

const FAILED_START: &str = "program/setup";
const FAILED_TEST: &str = "workload/failed-test";

/// Exits with 1 in a quarter of its starts.
const GAMBLE: &str = "[ $(od -An -N1 -tu1 /dev/urandom) -lt 192 ] || { echo lost >&2; exit 1; }";
const SERVE: &str = "touch up; exec sleep 100";

fn write_script(folder: &Folder, path: &str, text: &str) {
    let file = folder.0.join(path);
    fs::create_dir_all(file.parent().unwrap()).unwrap();

    folder.write(path, format!("#!/bin/sh\n{text}\n"));
    fs::set_permissions(file, fs::Permissions::from_mode(0o755)).unwrap();
}

/// One host has the keys `servers`, and one client runs the script `test`.
fn create_scenario(top: &str, servers: &str, test: &str) -> Folder {
    let folder = Folder::new("search");
    write_script(&folder, "test.sh", test);

    let text = format!(
        "protocol = 'servers'\nnodes = 1\nduration = '600ms'\n{top}\n\
         [clients]\ncount = 1\nthink = '400ms'\n\
         [servers]\nclient = 'test.sh'\nworkload = 'test'\n{servers}"
    );
    folder.write("test.toml", text);
    folder
}

/// The server loses a race in the start of some seeds.
fn create_race(top: &str, test: &str) -> Folder {
    let servers = "bin = 'server.sh'\nprocesses = ['{{ bin }}']\nform = ['test -e up']";
    let folder = create_scenario(top, servers, test);

    write_script(&folder, "server.sh", &format!("{GAMBLE}; {SERVE}"));
    folder
}

fn read_summary(folder: &Folder) -> Value {
    serde_json::from_str(&folder.read("results/test/sweep.json")).unwrap()
}

/// Returns the number of failures of a kind, and their first seed.
fn find_kind(summary: &Value, name: &str) -> (u64, String) {
    let mut kinds = summary["kinds"].as_array().unwrap().iter();
    let kind = kinds.find(|kind| kind["failure_kind"] == name).expect(name);

    let first = kind["seeds"][0].as_str().unwrap().to_owned();
    (kind["count"].as_u64().unwrap(), first)
}

#[test]
#[ignore = "slow tier"]
fn failed_start_is_the_result_of_its_seed() {
    let folder = create_race("", "true");
    let swept = folder.atropos("sweep test.toml --seeds 0..10").with(1);

    let summary = read_summary(&folder);
    let (count, seed) = find_kind(&summary, FAILED_START);
    assert_eq!(summary["valid"], 10 - count);
    assert!(count < 10);

    // The report tells the failure once.
    let text = swept.err + &swept.out;
    for words in ["| lost", "atropos replay"] {
        assert_eq!(text.matches(words).count(), 1, "{text}");
    }

    // The result does not depend on the other seeds of the command.
    fs::remove_dir_all(folder.0.join("regressions")).unwrap();
    for command in [
        format!("run test.toml --seed {seed}"),
        format!("replay test.toml --seed {seed}"),
        format!("sweep test.toml --seeds {seed}..={seed}"),
    ] {
        let out = folder.atropos(&command).with(1).unwrapped();
        assert!(out.contains("before the cluster was ready"), "{out}");
    }

    write_script(&folder, "server.sh", "exit 1");
    let err = folder.atropos("sweep test.toml --seeds 50..60").with(2).err;
    assert!(err.contains("none of the seeds 0..8 starts"), "{err}");
}

#[test]
#[ignore = "slow tier"]
fn rare_failed_start_of_a_client_is_unknown() {
    let folder = create_scenario("", "processes = ['sleep 100']", "");
    let client = format!(
        "[ -e started ] || {GAMBLE}; touch started
        read line; echo '{{\"type\": \"init_ok\"}}'; exec sleep 100"
    );
    write_script(&folder, "test.sh", &client);

    let command = "sweep test.toml --seeds 0..10 --json --set servers.workload=g-set";
    let out = folder.atropos(command).with(3).out;

    assert_eq!(read_summary(&folder)["unknown"], 10);
    let failed = out.matches("the client program of c0 exited").count();
    assert!((1..10).contains(&failed), "{out}");
}

#[test]
#[ignore = "slow tier"]
fn rare_exit_at_the_start_of_a_program_is_a_violation() {
    const ANSWER: &str = r#"s/.*"src":"\(c[0-9]*\)".*"body":{\(.*\)"msg_id":\([0-9]*\).*"type":"\([a-z]*\)".*/{"src":"n0","dest":"\1","body":{\2"in_reply_to":\3,"type":"\4_ok"}}/"#;

    let folder = Folder::new("search");
    write_script(
        &folder,
        "node.sh",
        &format!("{GAMBLE}; exec sed -u '{ANSWER}'"),
    );
    let scenario = "protocol = 'program'\nnodes = 1\nduration = '500ms'\n\
        [program]\nbin = 'node.sh'\nworkload = 'echo'";
    folder.write("test.toml", scenario);
    folder.atropos("sweep test.toml --seeds 0..12").with(1);

    let summary = read_summary(&folder);
    let (count, seed) = find_kind(&summary, "program/start");
    assert_eq!(summary["valid"], 12 - count);
    assert!(count < 12);

    let run = folder.atropos(&format!("run test.toml --seed {seed}"));
    let out = run.with(1).unwrapped();
    assert!(out.contains("before it had read any input"), "{out}");

    write_script(&folder, "node.sh", "exit 1");
    let err = folder.atropos("sweep test.toml --seeds 50..60").with(2).err;
    assert!(err.contains("none of the seeds 0..8 starts"), "{err}");
}

#[test]
#[ignore = "slow tier"]
fn rare_failure_of_a_client_is_unknown() {
    let folder = create_scenario("", "processes = ['sleep 100']", "");
    let sweep = |condition: &str, failure: &str| {
        let client = format!(
            r#"read line; echo '{{"type": "init_ok"}}'
            {condition} && is_doomed=1
            while read line; do
                [ $((count += 1)) = 3 ] && [ $is_doomed ] && {failure}
                echo '{{"type": "generate_ok", "id": '$count'}}'
            done"#
        );
        write_script(&folder, "test.sh", &client);

        let options = "--set servers.workload=unique-ids --set clients.think=50ms";
        folder.atropos(&format!("sweep test.toml --seeds 0..10 --json {options}"))
    };

    let rarely = "[ $(od -An -N1 -tu1 /dev/urandom) -ge 160 ]";
    for (failure, reason) in [
        ("exit 7", "exited with the code 7"),
        ("echo {", "printed `{`"),
    ] {
        let swept = sweep(rarely, failure).with(3);
        let failed = swept.out.lines().filter(|run| run.contains(reason)).count();
        assert!((1..10).contains(&failed), "{swept:?}");
        assert!(
            swept.err.contains("a client program has failed"),
            "{swept:?}"
        );

        let summary = read_summary(&folder);
        assert_eq!(summary["unknown"], failed);
        assert_eq!(summary["valid"], 10 - failed);

        let err = sweep("true", failure).with(2).err;
        assert!(err.contains(reason), "{err}");
    }
}

#[test]
#[ignore = "slow tier"]
fn known_failures_are_counted_and_set_aside() {
    let folder = create_race("", GAMBLE);
    let sweep = |options: &str| {
        let _ = fs::remove_dir_all(folder.0.join("regressions"));
        folder.atropos(&format!("sweep test.toml --seeds 0..10 {options}"))
    };

    sweep("").with(1);
    let (all, table) = (read_summary(&folder), folder.read("results/test/sweep.csv"));
    let first = all["kinds"][0]["failure_kind"].as_str().unwrap();
    let second = all["kinds"][1]["failure_kind"].as_str().unwrap();

    // The search goes on to the first failure of the other kind.
    let known = format!("--known {first} --allow-known");
    let out = sweep(&format!("{known} --max-failures 1")).with(1).out;
    let (_, seed) = find_kind(&all, second);
    assert!(
        out.contains(&format!("new failure is at seed {seed}.")),
        "{out}"
    );
    assert!(out.contains(&format!("\nknown: {first} in ")), "{out}");
    assert_eq!(folder.files("regressions/test").len(), 1);

    let both = format!("--known {FAILED_START} --known {FAILED_TEST}");
    let out = sweep(&format!("{both} --known setup")).with(1).out;
    assert!(
        out.contains("no seed had the known failure `setup`"),
        "{out}"
    );

    let out = sweep(&format!("{both} --allow-known")).with(0).out;
    assert!(out.contains("\nverdict  invalid; "), "{out}");
    assert_eq!(read_summary(&folder)["known_failures"], all["invalid"]);
    assert_eq!(folder.read("results/test/sweep.csv"), table);

    // A shard passes its known kinds on.
    sweep(&format!("{both} --shard 0/1")).with(1);
    folder.atropos("merge results").with(1);
    folder.atropos("merge results --allow-known").with(0);

    // Known failures alone are no evidence.
    let only = format!("sweep test.toml --seeds {seed}..={seed} {both} --allow-known");
    folder.atropos(&only).with(3);
}

#[test]
fn known_failure_hides_no_other_one_of_its_seed() {
    let assertion =
        r#"{"antithesis_assert": {"assert_type": "always", "message": "m", "condition": false}}"#;
    let test = format!("echo '{assertion}' >> $ANTITHESIS_SDK_LOCAL_OUTPUT; exit 1");

    let folder = create_scenario("", "processes = ['sleep 100']", &test);
    let sweep = |known: &str| folder.atropos(&format!("sweep test.toml --seeds 0..1 {known}"));

    for (known, new) in [("assertions/m", FAILED_TEST), (FAILED_TEST, "assertions/m")] {
        sweep(&format!("--known {known} --allow-known")).with(1);
        assert_eq!(find_kind(&read_summary(&folder), new).0, 1);
    }
}

fn stop_sweep(folder: &Folder, arguments: &str, signal: Signal) {
    stop_sweep_after(2, folder, arguments, signal);
}

/// Sends `signal` when the sweep has printed so many `runs`. A pipe of one page then holds it back.
fn stop_sweep_after(runs: usize, folder: &Folder, arguments: &str, signal: Signal) {
    let (out, writer) = std::io::pipe().unwrap();
    // SAFETY: the descriptor is open, and the call takes no pointer.
    #[allow(unsafe_code)]
    let size = unsafe { libc::fcntl(out.as_raw_fd(), libc::F_SETPIPE_SZ, 4_096) };
    assert_eq!(size, 4_096);

    let mut command = folder.command(&format!("{arguments} --json"));
    command.env("TMPDIR", folder.0.join("scenarios"));
    let mut sweep = command
        .stdout(writer)
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    drop(command);

    let mut out = BufReader::with_capacity(256, out);
    for _ in 0..runs {
        assert!(out.skip_until(b'\n').unwrap() > 0);
    }

    send_signal(&sweep, signal);
    out.read_to_end(&mut Vec::new()).unwrap();
    assert_eq!(sweep.wait().unwrap().signal(), Some(signal.as_raw()));
}

fn read_results(folder: &Folder) -> Vec<(String, Vec<u8>)> {
    let names = [folder.files("results"), folder.files("regressions")].concat();
    let read = |name: String| (name.clone(), fs::read(folder.0.join(name)).unwrap());
    names.into_iter().map(read).collect()
}

#[test]
#[ignore = "slow tier"]
fn sweep_that_is_killed_twice_has_the_same_files() {
    let cases = [
        ("", "results/test/sweep.journal"),
        ("--shard 0/1", "results/test/shards/0-of-1.journal"),
    ];

    for (shard, journal) in cases {
        let command = format!("sweep test.toml --seeds 0..14 --threads 2 {shard}");
        let [undisturbed, killed] = [(); 2].map(|()| {
            let folder = create_race("preset = 'deep'", "true");
            fs::create_dir(folder.0.join("regressions")).unwrap();
            folder.write("regressions/test.seeds", "0x63\n");
            folder
        });
        undisturbed.atropos(&command).with(1);

        let command = command + " --resume";
        stop_sweep(&killed, &command, Signal::KILL);

        // A power cut can leave a torn line, and zeros.
        let text = killed.read(journal);
        let last = text.lines().last().unwrap();
        killed.write(journal, format!("{text}{}\0\0\0\n{last}\n", &last[..99]));
        stop_sweep(&killed, &command, Signal::KILL);

        // The two sweeps have printed the regression seed and at least three others.
        let last = killed.atropos(&(command + " --json")).with(1);
        assert!((1..=11).contains(&last.out.lines().count()), "{last:?}");

        assert_eq!(killed.files("results"), undisturbed.files("results"));
        assert!(read_results(&killed) == read_results(&undisturbed));
        assert!(killed.read("regressions/test.seeds").lines().count() > 1);
    }
}

/// Kills a guided sweep of `seeds` after each number of further runs in `stops`.
fn check_resumed_guide(create_folder: impl Fn() -> Folder, seeds: u64, stops: &[u64]) {
    let command = format!("sweep test.toml --guided --seeds 0..{seeds} --threads 2 --resume");
    let describe_coverage = |report: Ended| {
        let lines = report.out.lines().filter(|line| {
            [
                "abstract states",
                "continued an earlier run",
                "no run reached",
            ]
            .iter()
            .any(|words| line.contains(words))
        });
        Vec::from_iter(lines.map(str::to_owned))
    };

    let undisturbed = create_folder();
    let coverage = describe_coverage(undisturbed.atropos(&command));
    assert_eq!(coverage.len(), 3);

    let killed = create_folder();
    for runs in stops {
        stop_sweep_after(*runs as usize, &killed, &command, Signal::KILL);
    }

    let resumed = killed.atropos(&command);
    assert!(resumed.err.contains("resuming test after"), "{resumed:?}");
    assert_eq!(describe_coverage(resumed), coverage);
    assert!(read_results(&killed) == read_results(&undisturbed));

    // Some of the last runs are forks, which the resumed guide has chosen.
    let table = killed.read("results/test/sweep.csv");
    let mut last_rows = table.lines().rev().take(10);
    assert!(last_rows.any(|row| row.split(',').next().unwrap().contains('@')));
}

fn create_small_hunt(duration: &str) -> Folder {
    let folder = Folder::new("guided");
    let text = format!("protocol = 'raft'\nnodes = 3\nduration = '{duration}'");

    folder.write("test.toml", text);
    fs::create_dir(folder.0.join("regressions")).unwrap();
    folder
}

#[test]
fn guided_sweep_that_is_killed_twice_has_the_same_files() {
    check_resumed_guide(|| create_small_hunt("500ms"), 2 * Guide::LAG, &[30, 50]);
}

#[test]
#[ignore = "slow tier"]
fn guided_sweep_of_servers_can_be_resumed() {
    let faults = "[[faults]]\nkind = 'crash'\ntarget = 0\nat = '200ms'\nfor = '100ms'";
    let create_folder = || {
        let servers = format!("processes = ['sleep 100']\n{faults}");
        let folder = create_scenario("", &servers, "true");

        fs::create_dir(folder.0.join("regressions")).unwrap();
        folder
    };
    check_resumed_guide(create_folder, Guide::LAG + 20, &[30]);
}

#[test]
#[ignore = "takes a minute"]
fn guided_sweep_can_be_resumed_in_its_second_batch() {
    let (seeds, stop) = (Guide::BATCH + 2 * Guide::LAG, Guide::BATCH + 30);
    check_resumed_guide(|| create_small_hunt("300ms"), seeds, &[stop]);
}

#[test]
fn resume_needs_the_same_scenario_and_executables() {
    let servers = "bin = 'test.sh'\nprocesses = ['sh -c \"$(dirname {{ bin }})/helper\"']";
    let folder = create_scenario("", servers, "true");
    write_script(&folder, "helper", SERVE);

    let command = "sweep test.toml --seeds 0..8";
    stop_sweep(&folder, command, Signal::KILL);
    let resume = |options: &str| folder.atropos(&format!("{command} --resume {options}"));

    let err = resume("--set duration=1s").with(2).err;
    assert!(err.contains("different settings of the scenario"), "{err}");

    for script in ["helper", "test.sh"] {
        let text = folder.read(script);
        folder.write(script, format!("{text}# rebuilt\n"));

        let err = resume("").with(2).err;
        assert!(err.contains(&format!("`./{script}` has changed")), "{err}");
        folder.write(script, text);
    }

    // Another sweep leaves the journal alone, and says so.
    let err = folder.atropos("sweep test.toml --seeds 9..10").with(0).err;
    assert!(err.contains("results/test/sweep.journal keeps "), "{err}");

    assert!(
        resume("")
            .with(0)
            .err
            .contains("note: resuming test after ")
    );
    assert_eq!(read_summary(&folder)["valid"], 8);
    assert_eq!(folder.files("results").len(), 2);
}

#[test]
fn interrupted_sweep_can_be_resumed() {
    let folder = Folder::new("interrupted");
    folder.write("test.toml", "protocol = 'raft'\nduration = '500ms'");

    let command = "sweep test.toml --seeds 0..100000000";
    stop_sweep(&folder, command, Signal::TERM);
    let finished = folder.read("results/test/sweep.csv");

    stop_sweep(&folder, &format!("{command} --resume"), Signal::TERM);
    let table = folder.read("results/test/sweep.csv");
    assert!(table.starts_with(&finished) && table.len() > finished.len());

    let journal = folder.read("results/test/sweep.journal");
    assert_eq!(journal.matches("\"saved\"").count(), 2);

    for _ in 0..2 {
        let err = folder.atropos(&format!("{command} --resume --for 1ms")).err;
        assert!(err.contains("resuming test after"), "{err}");
    }
}

#[expect(clippy::disallowed_methods, reason = "the test extends `PATH`")]
fn put_first_in_path(command: &mut Command, folder: &Folder, name: &str) {
    let rest = std::env::var("PATH").unwrap();
    command.env("PATH", format!("{}:{rest}", folder.0.join(name).display()));
}

#[test]
fn merge_notices_shards_of_two_builds() {
    let folder = create_scenario("", "processes = ['server']", "true");
    for (build, text) in [("old", "old"), ("copy", "old"), ("new", "new")] {
        write_script(
            &folder,
            &format!("{build}/server"),
            &format!("echo {text}; {SERVE}"),
        );
    }

    let run_shard = |index: u32, build: &str| {
        let mut command =
            folder.command(&format!("sweep test.toml --seeds 0..2 --shard {index}/2"));
        put_first_in_path(&mut command, &folder, build);
        Ended::new(command.output().unwrap()).with(0).unwrapped()
    };

    run_shard(0, "old");
    run_shard(1, "copy");
    folder.atropos("merge results").with(0);

    assert!(run_shard(1, "new").contains("(different executables) and is replaced"));
    let err = folder.atropos("merge results").with(2).err;
    assert!(err.contains("ran different builds of `server`"), "{err}");

    let merged = folder.atropos("merge results --allow-mixed-builds").with(0);
    assert!(merged.err.contains("different builds"), "{merged:?}");

    write_script(&folder, "test.sh", "true # rebuilt");
    run_shard(1, "old");
    let err = folder.atropos("merge results").with(2).err;
    assert!(err.contains("different builds of `./test.sh`"), "{err}");
}

/// The server has a shared library, and starts a script by its name, which reads a JAR.
fn create_server_of_many_files() -> Folder {
    let servers = "bin = 'server'\n\
        processes = ['sh -c \"{{ bin }} && sh $(dirname {{ bin }})/serve\"']";
    let folder = create_scenario("", servers, "true");

    folder.write("serve", format!("cat $(dirname $0)/*.jar; {SERVE}"));
    folder.write("store-1.0.jar", "classes");
    folder.write(
        "server.c",
        "int store(void); int main() { return store(); }",
    );
    folder.write(
        "store.c",
        "int build = BUILD; int store(void) { return 0; }",
    );

    let script = "mkdir old new
        cc -shared -fPIC -DBUILD=1 store.c -o old/libstore.so
        cc -shared -fPIC -DBUILD=2 store.c -o new/libstore.so
        cc server.c -Lold -lstore -o server";
    let mut compile = create_command("sh");
    compile.args(["-ec", script]).current_dir(&folder.0);
    Ended::new(compile.output().unwrap()).with(0);

    std::os::unix::fs::symlink("old", folder.0.join("lib")).unwrap();
    folder
}

#[test]
#[ignore = "slow tier"]
fn merge_and_resume_notice_libraries_and_arguments() {
    let folder = create_server_of_many_files();
    let library_path = format!(
        "servers.environment=['LD_LIBRARY_PATH={}/lib']",
        folder.0.display()
    );
    let sweep = format!("sweep test.toml --set {library_path} --seeds 0..");
    let run_shard = |index: u32| {
        folder
            .atropos(&format!("{sweep}2 --shard {index}/2"))
            .with(0)
    };

    run_shard(0);
    stop_sweep(&folder, &format!("{sweep}8"), Signal::KILL);

    let cases = [
        ("./serve", "echo >> serve", "truncate -s -1 serve"),
        (
            "./store-1.0.jar",
            "echo >> store-1.0.jar",
            "truncate -s -1 store-1.0.jar",
        ),
        ("./new/libstore.so", "ln -sfn new lib", "ln -sfn old lib"),
    ];
    let run_script = |script: &str| {
        let mut shell = create_command("sh");
        shell.args(["-c", script]).current_dir(&folder.0);
        Ended::new(shell.output().unwrap()).with(0);
    };

    for (name, change, undo) in cases {
        run_script(change);
        run_shard(1);

        for command in ["merge results".to_owned(), format!("{sweep}8 --resume")] {
            let err = folder.atropos(&command).with(2).err;
            assert!(err.contains(&format!("`{name}`")), "{command}: {err}");
        }
        run_script(undo);
    }

    let resumed = folder.atropos(&format!("{sweep}8 --resume")).with(0);
    assert!(resumed.err.contains("resuming test after"), "{resumed:?}");

    run_shard(1);
    folder.atropos("merge results").with(0);
}

#[test]
fn finding_keeps_equal_names_and_quotes_safely() {
    let servers = "bin = 'v1/test.sh'\nprocesses = ['{{ bin }}']\n\
        [[node_settings]]\nsince = '200ms'\nset = { bin = 'v2/test.sh' }\n\
        [[faults]]\nkind = 'shutdown'\ntarget = 0\nat = '300ms'\nfor = '100ms'";
    let folder = create_scenario("", servers, "true");

    let version = r"printf '\033[32mversion 1.2.3\a\rx\n'";
    write_script(&folder, "v1/test.sh", &format!("{version}; {SERVE}"));
    write_script(&folder, "v2/test.sh", "[ -e up ] && exit 1; exec sleep 100");
    folder.atropos("shrink test.toml --effort 1").with(0);

    let finding = "results/test/shrunk-0x0/finding";
    let run = folder.atropos(&format!("run {finding}/scenario.toml"));
    assert!(run.with(0).out.contains("invalid, as expected"));

    let page = folder.read(&format!("{finding}/README.md"));
    assert!(page.contains("version 1.2.3"), "{page}");
    assert!(
        !page.contains(|c: char| c.is_control() && c != '\n'),
        "{page}"
    );

    // The three scripts, the shell and at least `sleep` have run.
    let is_hash =
        |line: &&str| line.len() > 66 && line.bytes().take(64).all(|b| b.is_ascii_hexdigit());
    let hashes = Vec::from_iter(page.lines().map(str::trim).filter(is_hash));
    assert!(hashes.len() >= 5, "{page}");

    let loaded = folder.read(&format!("{finding}/loaded.sha256"));
    assert!(loaded.contains("/libc.so"), "{loaded}");

    folder.write("sums", hashes.join("\n") + "\n" + &loaded);
    let mut check = create_command("sha256sum");
    check.arg("--check").arg(folder.0.join("sums"));
    Ended::new(check.current_dir(folder.0.join(finding)).output().unwrap()).with(0);
}

#[test]
fn sweep_keeps_the_timeline_of_the_same_run() {
    let folder = create_scenario("", "processes = ['sleep 100']", "exit 1");
    let has_page = || folder.0.join("results/test/0x0/timeline.html").exists();

    folder.atropos("run test.toml --seed 0").with(1);
    let out = folder.atropos("sweep test.toml --seeds 0..1").with(1).out;
    assert!(has_page() && !out.contains("replaced"), "{out}");

    let other = "sweep test.toml --seeds 0..1 --set duration=1s";
    let out = folder.atropos(other).with(1).out;
    assert!(!has_page());
    for note in [
        "replaced 1 result folder",
        "replaced results with other settings",
    ] {
        assert!(out.contains(note), "{out}");
    }
}

#[test]
fn interrupted_run_keeps_its_logs() {
    const NODE: &str = "import json, sys
for number, line in enumerate(sys.stdin):
    message = json.loads(line)
    body = message['body']
    body.update(type=body['type'] + '_ok', in_reply_to=body['msg_id'])
    print(json.dumps(dict(src=message['dest'], dest=message['src'], body=body)), flush=True)
    print('answer', number, file=sys.stderr, flush=True)
    if number == 2:
        open('running', 'w').close()
";
    if create_command("python3").arg("-V").output().is_err() {
        return eprintln!("skipped: the test needs `python3`");
    }

    let folder = Folder::new("interrupted");
    folder.write("node.py", NODE);
    let scenario = "protocol = 'program'\nnodes = 1\nduration = '100h'\n\
        [program]\nbin = 'node.py'\nworkload = 'echo'";
    folder.write("test.toml", scenario);

    assert!(interrupt_run(&folder).contains("answer 1"));
}

#[test]
fn interrupted_startup_keeps_its_logs() {
    for key in ["prepare", "form"] {
        let servers = format!(
            "bin = 'step.sh'\nprocesses = ['sleep 1000000']\n{key} = ['{{{{ bin }}}}']\n\
             ready_timeout = '1h'"
        );
        let folder = create_scenario("", &servers, "true");

        let step = "sleep 1; echo half done; sleep 1; echo > $(dirname $0)/running
            while :; do sleep 0.001; done";
        write_script(&folder, "step.sh", step);

        let log = interrupt_run(&folder);
        assert!(log.contains("half done"), "{key}: {log}");
    }
}

/// The states come in the order of the kills, so the third one has `a` and lacks `b`.
#[test]
fn interrupted_crash_test_counts_its_states() {
    let folder = Folder::new("crash-test");
    let check = "[ $(wc -l) = 1 ] && [ ! -e b ] || exit 0
        echo > $(dirname $0)/running; while :; do sleep 0.001; done";
    write_script(&folder, "check.sh", check);

    folder.write(
        "test.toml",
        "protocol = 'servers'\nnodes = 1\n[servers]\nbin = 'check.sh'\ncheck = '{{ bin }}'\n\
         run = 'mkdir a; echo 1; mkdir b'\nready_timeout = '1h'",
    );

    let err = press_ctrl_c(&folder);
    assert!(err.contains("No violation in 2 states so far."), "{err}");
}

/// Returns the log of the first node.
fn interrupt_run(folder: &Folder) -> String {
    let err = press_ctrl_c(folder);
    assert!(
        err.contains("logs so far are in results/test/interrupted"),
        "{err}"
    );
    folder.read("results/test/interrupted/n0.log")
}

/// Waits until a program of `run` has written to the pipe `running`. Returns the text on stderr.
fn press_ctrl_c(folder: &Folder) -> String {
    let pipe = folder.0.join("running");
    Ended::new(create_command("mkfifo").arg(&pipe).output().unwrap()).with(0);

    // With several processors, a later state of a crash test can begin before an earlier one ends.
    let mut command = folder.command_after(ONE_PROCESSOR, "run test.toml");
    let run = command.stderr(Stdio::piped()).spawn().unwrap();
    fs::read(pipe).unwrap();
    send_signal(&run, Signal::INT);

    Ended::new(run.wait_with_output().unwrap()).err
}
