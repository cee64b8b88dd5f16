//! A handler that never returns makes its run `unknown`, and no command waits for it.
#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![expect(clippy::disallowed_methods, reason = "a variable selects the program")]

use std::convert::Infallible;
use std::hint::black_box;

use atropos::prelude::*;
use serde_json::{Value, json};

use crate::folder::{Ended, Folder, create_command};

/// Names the place of the endless loop.
const MISTAKE: &str = "ENDLESS_LOOP";
/// With this ending, each seed has the mistake.
const ALWAYS: &str = " always";

/// No built-in protocol hangs, and the test harness would reject the arguments of a command. So
/// with [`MISTAKE`], this program becomes a user's program before the harness starts.
#[used]
#[allow(unsafe_code)]
#[unsafe(link_section = ".init_array")]
static BEFORE_MAIN: extern "C" fn() = run_as_program;

extern "C" fn run_as_program() {
    if std::env::var_os(MISTAKE).is_none() {
        return;
    }

    let protocol = Protocol::new("looping", "A handler never returns.", run);
    let registry = Registry::builtin().with(protocol.with_message_kinds(&["Ping"], &[]));
    if std::env::args().len() > 1 {
        std::process::exit(atropos::cli::run(&registry) as i32);
    }

    let test = std::panic::AssertUnwindSafe(|| registry.test("loop.toml").check());
    std::process::exit(std::panic::catch_unwind(test).is_err().into());
}

/// The seeds 2, 12, 22 and so on have the mistake, and seed 100 panics.
fn run(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
    assert_ne!(seed.0, 100);
    let mistake = std::env::var(MISTAKE).unwrap_or_default();
    let mistake = match mistake.strip_suffix(ALWAYS) {
        Some(mistake) => mistake.to_owned(),
        None if seed.0 % 10 == 2 => mistake,
        None => String::new(),
    };

    let clients = ServiceClient::all(DirectService, &scenario.clients, 1);
    let outcome = Simulation::<Looping, _, _>::new(mistake.clone())
        .with_clients(clients)
        .with_surviving_writes(|_| Vec::new())
        .with_exploration()
        .run(scenario, seed, watcher);

    if mistake == "slow" {
        use_processor(300);
    }
    outcome
}

fn use_processor(ms: i64) {
    let read_ms = || {
        let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
        time.tv_sec * 1_000 + time.tv_nsec / 1_000_000
    };

    let end = read_ms() + ms;
    while read_ms() < end {}
}

fn recurse(depth: u64) -> u64 {
    if black_box(depth) == u64::MAX {
        return 0;
    }
    black_box(recurse(depth + 1))
}

#[derive(Clone, Hash, Debug)]
struct Ping;

impl Payload for Ping {
    fn kind(&self) -> &'static str {
        "Ping"
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Tick;

#[derive(Clone)]
struct Looping(String);

impl std::hash::Hash for Looping {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        assert!(self.0 != "hashes", "this node has no hash");
        self.0.hash(state);
    }
}

impl Looping {
    fn loop_if(&self, mistake: &str, mut step: impl FnMut()) {
        while black_box(self.0 == mistake) {
            step();
        }
    }
}

impl Process for Looping {
    type Config = String;
    type Message = Ping;
    type Record = Ping;
    type Request = Operation;
    type Response = Reply;
    type Admin = Infallible;
    type Observation = u64;
    type Timer = Tick;

    fn start(mistake: &String, boot: Boot<Ping>, ctx: &mut Context<Self>) -> Self {
        let node = Looping(mistake.clone());
        node.loop_if("start", || {});
        if boot.kind != BootKind::First {
            node.loop_if("restart", || {});
        }

        if ctx.id() == NodeId(0) {
            ctx.set_timer(Tick, SimDuration::from_ms(50));
        }
        node
    }

    fn on_timer(&mut self, _: Tick, ctx: &mut Context<Self>) {
        let mut blocks = Vec::new();
        self.loop_if("timer", || {});
        self.loop_if("recurses", || _ = recurse(0));
        self.loop_if("allocates", || blocks.push(vec![1_u8; 3_000]));
        self.loop_if("prints", || print!(""));
        self.loop_if("observes", || ctx.observe(1));
        self.loop_if("sends", || ctx.send(NodeId(1), Ping));

        for _ in 0..10 {
            ctx.send(NodeId(1), Ping);
        }
        ctx.write(Ping);
    }

    fn on_message(&mut self, _: NodeId, _: Ping, _: &mut Context<Self>) {
        self.loop_if("message", || {});
        if self.0 == "slow" {
            use_processor(30);
        }
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        _: Operation,
        ctx: &mut Context<Self>,
    ) {
        self.loop_if("request", || {});
        ctx.reply(client, id, Reply::Done(Answer::Value(None)));
    }

    fn on_durable(&mut self, _: Ticket, _: Result<(), DiskError>, ctx: &mut Context<Self>) {
        if self.0 == "writes" {
            ctx.write(Ping);
        }
    }
}

fn create_folder() -> Folder {
    let folder = Folder::new("hangs");
    let scenario = "protocol = 'looping'\nnodes = 3\nduration = '200ms'\n\
        network.latency = '1ms'\ndisk.sync = '0s'\nclients = { writes = 0, cas = 0 }\n\
        faults = [{ kind = 'crash', target = 2, at = '100ms' }]";
    folder.write("loop.toml", scenario);
    folder
}

fn call_with_timeout(folder: &Folder, mistake: &str, timeout: &str, arguments: &str) -> Ended {
    let mut command = create_command(std::env::current_exe().unwrap().to_str().unwrap());
    command
        .current_dir(&folder.0)
        .args(arguments.split_whitespace())
        .env(MISTAKE, mistake)
        .env("ATROPOS_HANDLER_TIMEOUT", timeout);
    Ended::new(command.output().unwrap())
}

fn call(folder: &Folder, mistake: &str, arguments: &str) -> Ended {
    call_with_timeout(folder, mistake, "100ms", arguments)
}

fn read_hang(line: &str) -> Value {
    let run: Value = serde_json::from_str(line).unwrap();
    assert_eq!(run["verdict"], "unknown");
    run["checks"][0]["hang"].clone()
}

#[test]
fn exploration_names_the_endless_handler() {
    let folder = create_folder();
    let arguments = "explore loop.toml --requests 1 --timeouts 1";

    for (mistake, handler) in [
        ("start", "0 steps, the handler `start` of n0"),
        (
            "message",
            "2 steps, the handler `on_message` of n1 for `Ping`",
        ),
        ("recurses", "1 step, the handler `on_timer` of n0"),
    ] {
        let out = call(&folder, &format!("{mistake}{ALWAYS}"), arguments)
            .with(3)
            .out;
        assert!(
            out.contains(&format!("Inconclusive: after {handler}")),
            "{out}"
        );
    }
}

#[test]
fn endless_handler_gets_no_timeline_of_an_earlier_counterexample() {
    let folder = create_folder();
    folder.write("results/loop/explored/timeline.html", "");

    let arguments = "explore loop.toml --timeouts 1";
    call(&folder, &format!("message{ALWAYS}"), arguments).with(3);
    assert_eq!(
        folder.files("results/loop/explored"),
        ["results/loop/explored/looping-order.toml"]
    );
}

#[test]
fn exploration_names_a_panic_outside_the_handlers() {
    let folder = create_folder();
    let ended = call(&folder, &format!("hashes{ALWAYS}"), "explore loop.toml").with(2);

    assert!(
        ended
            .err
            .contains("this node has no hash (at tests/cli/hangs.rs:"),
        "{ended:?}"
    );
    assert!(!ended.err.contains("panicked"), "{ended:?}");
}

#[test]
#[ignore = "slow tier"]
fn run_names_the_endless_handler() {
    let folder = create_folder();
    let find = |mistake| {
        read_hang(
            &call(&folder, mistake, "run loop.toml --seed 2 --json")
                .with(3)
                .out,
        )
    };

    let expected =
        json!({"handler": "on_message", "place": "n1", "kind": "Ping", "time_ns": 51_000_000});
    assert_eq!(find("message"), expected);
    assert_eq!(find("timer")["kind"], "Tick");

    for (mistake, handler) in [
        ("start", "start"),
        ("restart", "start"),
        ("request", "on_request"),
        ("writes", "on_durable"),
        ("prints", "on_timer"),
        ("sends", "on_timer"),
    ] {
        assert_eq!(find(mistake)["handler"], handler, "{mistake}");
    }
}

#[test]
fn loop_that_allocates_ends_at_the_memory_limit() {
    let arguments = "run loop.toml --seed 2 --json --set limits.memory_bytes=100000000";
    let ended = call_with_timeout(&create_folder(), "allocates", "5s", arguments);
    assert_eq!(read_hang(&ended.with(3).out)["handler"], "on_timer");
}

#[test]
fn slow_handlers_and_slow_checks_are_no_hang() {
    call(&create_folder(), "slow", "run loop.toml --seed 2").with(0);
}

#[test]
fn sweep_saves_its_results_and_ends_after_three_hangs() {
    let folder = create_folder();

    let tables = [1, 3].map(|threads| {
        call(
            &folder,
            "message",
            &format!("sweep loop.toml --threads {threads} --out {threads}"),
        )
        .with(3);
        folder.read(&format!("{threads}/loop/sweep.csv"))
    });
    assert_eq!(tables[0], tables[1]);

    let summary: Value = serde_json::from_str(&folder.read("1/loop/sweep.json")).unwrap();
    assert_eq!(summary["seeds"], "0..23");
    assert_eq!(summary["valid"], 20);
    assert_eq!(summary["hangs"][2]["seed"], "0x16");
}

#[test]
#[ignore = "slow tier"]
fn every_command_ends_and_names_the_handler() {
    let folder = create_folder();

    for (arguments, code) in [
        ("run loop.toml --seed 2 --timeline --check-determinism", 3),
        ("replay loop.toml --seed 2", 3),
        ("replay loop.toml --seed 2 --trace chrome", 3),
        ("shrink loop.toml --seed 2", 2),
        ("compare loop.toml --protocols looping,abd --seeds 0..4", 3),
        ("sweep loop.toml --seeds 0..5 --shard 0/1", 3),
        ("merge results", 3),
        // Without arguments, the program runs `Registry::test`.
        ("", 1),
        ("sweep loop.toml --seeds 100..105", 1),
    ] {
        let ended = call(&folder, "message", arguments).with(code);
        let text = ended.unwrapped() + &ended.err;
        assert!(
            text.contains("`on_message` of n1 for `Ping`"),
            "{arguments}: {text}"
        );
    }
}

#[test]
fn trace_of_an_endless_handler_has_whole_lines() {
    let folder = create_folder();
    call(&folder, "observes", "replay loop.toml --seed 2 --quiet").with(3);

    for line in folder.read("results/loop/0x2/trace.jsonl").lines() {
        serde_json::from_str::<Value>(line).unwrap();
    }
}

#[test]
fn invalid_timeout_is_a_usage_error() {
    for timeout in ["soon", "0s"] {
        call_with_timeout(&create_folder(), "start", timeout, "run loop.toml").with(2);
    }
}

#[test]
fn endless_recursion_is_unknown_and_the_sweep_goes_on() {
    let sweep = "sweep loop.toml --seeds 0..5 --json";
    let ended = call_with_timeout(&create_folder(), "recurses", "1h", sweep).with(3);
    let lines: Vec<&str> = ended.out.lines().collect();

    assert_eq!(lines.len(), 5, "{}", ended.out);
    assert_eq!(read_hang(lines[2])["handler"], "on_timer");
    assert!(ended.err.contains("seed 0x2 has overflowed its stack"));
}
