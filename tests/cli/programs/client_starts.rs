//! A client is forked at its first read of stdin, and must not be able to tell.
#![cfg(native_runner)]

use std::collections::BTreeSet;
use std::fs;
use std::process::{Command, Stdio};

use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open};
use serde_json::Value;

use super::linux::{VALID, open_cases};
use crate::folder::Folder;

/// Answers with the number that `generate` returns.
const LOOP: &str = r#"
sys.stdin.readline()
print('{"type": "init_ok"}', flush=True)
for count, _ in enumerate(sys.stdin):
    print('{"type": "generate_ok", "id": %d}' % generate(count), flush=True)
"#;
/// The third request of each process times out.
const HANGS: &str = "def generate(count):
    time.sleep(100 * (count == 2))
    return int.from_bytes(os.urandom(6), 'little')";

fn create_client(start: &str, rest: &str) -> Option<Folder> {
    let folder = open_cases()?;
    folder.write(
        "client.py",
        format!("#!/usr/bin/env -S python3 -S\nimport os, sys, time\n{HANGS}\n{start}{LOOP}"),
    );
    folder.write(
        "base.toml",
        "extends = 'alone.toml'\nduration = '1s'\nclients.timeout = '300ms'\nclients.rate = 50\n\
         servers.processes = ['sleep 1000']\nservers.client = 'client.py'",
    );
    folder.write("test.toml", format!("extends = 'base.toml'\n{rest}"));
    Some(folder)
}

/// Returns the words of each line that follows `prefix`.
fn list_reports(folder: &Folder, client: &str, prefix: &str) -> Vec<Vec<String>> {
    let log = folder.read(&format!("results/test/0x0/{client}.log"));
    let reports = log.lines().filter_map(|line| line.split_once(prefix));

    let split = |(_, text): (_, &str)| text.split(' ').map(str::to_owned).collect();
    reports.map(split).collect()
}

#[test]
fn each_start_has_its_own_name_id_and_random_numbers() {
    const START_OF_RUN: f64 = 1_767_225_600.0;
    let start = "import random
prefix = random.getrandbits(40)
clocks = time.time(), time.monotonic()
print('began', os.uname().nodename, clocks[0], prefix, os.getpid(), hash('a'), file=sys.stderr)
hang = generate
def generate(count):
    assert time.time() > clocks[0] and time.monotonic() > clocks[1]
    assert abs(time.time() - clocks[0] - time.monotonic() + clocks[1]) < 0.001
    hang(count)
    return prefix * 10 + count";
    let Some(folder) = create_client(start, "clients.count = 2") else {
        return;
    };
    folder.atropos("run test.toml").with(VALID);

    let mut values = BTreeSet::new();
    for client in ["c0", "c1"] {
        let reports = list_reports(&folder, client, "began ");
        let starts = list_reports(&folder, client, "atropos: the client starts");
        assert!(starts.len() > 1 && reports.len() == starts.len());

        for report in reports {
            assert_eq!(report[0], client);
            assert!(report[1].parse::<f64>().unwrap() < START_OF_RUN, "no fork");
            assert!(report[2..].iter().all(|one| values.insert(one.clone())));
        }
    }
}

#[test]
fn run_does_not_depend_on_earlier_seeds_or_threads() {
    let Some(folder) = create_client("", "clients.timeout = '2s'") else {
        return;
    };
    let list_digests = |flags: &str| {
        let ended = folder.atropos(&format!("run test.toml --json {flags}"));
        let runs = ended.out.lines().map(|line| line.parse::<Value>().unwrap());
        Vec::from_iter(runs.filter_map(|run| Some(run["digest"].as_str()?.to_owned())))
    };

    let together = list_digests("--seeds 0..5 --threads 2 --check-determinism");
    assert_eq!(BTreeSet::from_iter(&together).len(), 5);
    assert_eq!(list_digests("--seed 4"), together[4..]);
}

#[test]
#[ignore = "slow tier"]
fn client_with_a_state_outside_its_memory_starts_by_itself() {
    for (start, reason) in [
        ("os.system('true 2>/dev/null')", None),
        ("import _socket; _socket.socket().bind(('', 0))", None),
        ("log = open('log', 'w')", Some("opens a file for writing")),
        ("ends = os.pipe()", Some("keeps the descriptor 3 open")),
        ("open('/etc/hosts').read()", Some("reads `/etc/hosts`")),
        ("import _signal; _signal.alarm(9)", Some("calls `alarm`")),
        ("import mmap; m = mmap.mmap(-1, 9)", Some("calls `mmap`")),
        ("os.fork() or os._exit(0)", Some("has several processes")),
        (
            "import _thread; _thread.start_new_thread(int, ())",
            Some("starts a thread"),
        ),
        (
            "import select; p = select.poll(); p.register(0); p.poll()",
            Some("waits before it reads"),
        ),
    ] {
        let start = format!("os.access('marker', 0)\n{start}");
        let Some(folder) = create_client(&start, "clients.timeout = '2s'") else {
            return;
        };
        folder.atropos("replay test.toml --calls").with(VALID);

        let found = list_reports(&folder, "c0", "is not forked, because it ");
        assert_eq!(
            found.first().map(|words| words.join(" ")).as_deref(),
            reason
        );

        // Both kinds of start list the calls before the first read once.
        let log = folder.read("results/test/0x0/c0.log");
        assert_eq!(log.matches("\"marker\"").count(), 1, "{start}");
    }
}

#[test]
fn restarted_client_finds_its_files() {
    let start = "print('finds', len(os.listdir()), file=sys.stderr)
hang = generate
def generate(count):
    open(str(os.getpid()), 'w').close()
    return hang(count)";
    let Some(folder) = create_client(start, "") else {
        return;
    };
    folder.atropos("run test.toml").with(VALID);

    assert_eq!(list_reports(&folder, "c0", "finds ")[..2], [["0"], ["1"]]);
}

#[test]
fn forks_of_a_shell_each_read_the_rest_of_its_script() {
    let Some(folder) = create_client("", "servers.client = 'long.sh'") else {
        return;
    };
    let padding = "#\n".repeat(10_000);
    let script = folder.read("idle.sh").replace("n=0", &(padding + "n=0"));
    folder.write("long.sh", script);

    folder.atropos("run test.toml --seeds 0..5").with(VALID);
}

#[test]
fn no_parent_outlives_atropos() {
    let rest = "duration = '100h'\nclients.timeout = '200s'\nservers.bin = 'server.sh'\n\
                servers.processes = ['{{ bin }}']\nservers.client_arguments = ['MARK']";
    let Some(folder) = create_client("", rest) else {
        return;
    };

    let mark = folder.0.to_string_lossy().into_owned();
    folder.write("test.toml", folder.read("test.toml").replace("MARK", &mark));
    folder.write(
        "server.sh",
        "sleep 1; echo >\"${0%/*}/pipe\"; sleep 1000000",
    );
    let created = Command::new("mkfifo").arg(folder.0.join("pipe")).status();
    assert!(created.unwrap().success());

    for signal in [Signal::INT, Signal::KILL] {
        let mut command = folder.command("run test.toml");
        command.env("TMPDIR", &folder.0);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let mut atropos = command.spawn().unwrap();
        fs::read(folder.0.join("pipe")).unwrap();

        let clients = Vec::from_iter(fs::read_dir("/proc").unwrap().filter_map(|entry| {
            let entry = entry.ok()?;
            let id = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
            let words = fs::read_to_string(entry.path().join("cmdline")).ok()?;

            let is_client = words.split('\0').any(|word| word == mark);
            is_client.then(|| pidfd_open(id, PidfdFlags::empty()).unwrap())
        }));
        assert_eq!(clients.len(), 2, "a parent and its fork");

        kill_process(Pid::from_child(&atropos), signal).unwrap();
        atropos.wait().unwrap();
        for client in &clients {
            poll(&mut [PollFd::new(client, PollFlags::IN)], None).unwrap();
        }

        // A parent has no folder. Those of the two hosts stay only after a kill.
        let names = fs::read_dir(&folder.0).unwrap();
        let names = names.map(|entry| entry.unwrap().file_name());
        let left = names.filter(|name| name.to_string_lossy().starts_with("atropos-"));
        assert_eq!(left.count(), if signal == Signal::KILL { 2 } else { 0 });
    }
}
