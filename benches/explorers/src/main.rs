//! Explores the same models with atropos and with Stateright, and prints a table of their speeds.
//!
//! Run `cargo run --release` in this folder. Each search has a process of its own, whose time and
//! peak memory count as a whole. It needs Linux.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "a benchmark looks at the clock"
)]

#[allow(dead_code, reason = "it has its own `main`")]
#[path = "../../../examples/commit.rs"]
mod commit;
mod on_atropos;
mod on_stateright;
mod paxos;

use std::error::Error;
use std::io::{self, Write};
use std::process::{Command, ExitCode, Stdio};
use std::time::Instant;

use atropos::prelude::Registry;
use serde_json::{Value, json};

/// Each model with its participants or clients. Stateright's own tests have the count of the first.
const MODELS: [(&str, usize); 3] = [("paxos", 2), ("paxos", 4), ("commit", 9)];
const ROUNDS: usize = 3;

struct Measurement {
    states: u64,
    seconds: f64,
    bytes: u64,
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1));

    match &Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [] => print_table()?,
        ["stateright", model, size, threads] => {
            let states = on_stateright::count_states(model, size.parse()?, threads.parse()?);
            let result = json!({ "states": states, "peak_memory_bytes": read_peak_memory()? });
            writeln!(io::stdout(), "{result}")?;
        }
        _ => {
            let registry = Registry::builtin()
                .with(commit::COMMIT)
                .with(on_atropos::PAXOS);
            return Ok(atropos::cli::run(&registry).into());
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn print_table() -> Result<(), Box<dyn Error>> {
    let mut out = io::stdout();
    writeln!(
        out,
        "| model | states | threads | states a second: atropos | Stateright | bytes a state: atropos | Stateright |"
    )?;
    writeln!(out, "| --- | --: | --: | --: | --: | --: | --: |")?;

    for (model, size) in MODELS {
        for threads in [1, 2] {
            let scenario = match model {
                "commit" => format!(
                    "commit --set nodes={} --requests 0 --timeouts any --repeats any",
                    size + 1
                ),
                _ => format!("small-paxos --set clients.count={size} --requests any"),
            };
            let [ours, theirs] = measure([
                format!("explore {scenario} --threads {threads} --json"),
                format!("stateright {model} {size} {threads}"),
            ])?;

            let states = ours.states;
            if states != theirs.states {
                return Err(format!(
                    "{model} {size}: {states} states, but {} in Stateright",
                    theirs.states
                )
                .into());
            }

            let speeds = [&ours, &theirs].map(|one| (states as f64 / one.seconds) as u64);
            let sizes = [&ours, &theirs].map(|one| one.bytes / states);
            writeln!(
                out,
                "| {model} {size} | {states} | {threads} | {} | {} | {} | {} |",
                speeds[0], speeds[1], sizes[0], sizes[1]
            )?;
        }
    }
    Ok(())
}

/// The commands take turns. Returns the round of each with the median time.
fn measure(commands: [String; 2]) -> Result<[Measurement; 2], Box<dyn Error>> {
    let mut rounds = [Vec::new(), Vec::new()];

    for _ in 0..ROUNDS {
        for (command, own) in commands.iter().zip(&mut rounds) {
            let start = Instant::now();
            let mut child = Command::new(std::env::current_exe()?);
            let output = child
                .args(command.split(' '))
                .stderr(Stdio::null())
                .output()?;
            let seconds = start.elapsed().as_secs_f64();

            if !output.status.success() {
                return Err(format!("`{command}` has failed").into());
            }
            let result: Value = serde_json::from_slice(&output.stdout)?;
            let read = |field: &str| result[field].as_u64().ok_or("a field is missing");
            own.push(Measurement {
                states: read("states")?,
                seconds,
                bytes: read("peak_memory_bytes")?,
            });
        }
    }

    Ok(rounds.map(|mut own| {
        own.sort_by(|one, other| one.seconds.total_cmp(&other.seconds));
        own.swap_remove(ROUNDS / 2)
    }))
}

fn read_peak_memory() -> Result<u64, Box<dyn Error>> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));

    let kibibytes = line.and_then(|line| line.split_whitespace().next());
    Ok(kibibytes.ok_or("Linux reports no peak")?.parse::<u64>()? << 10)
}
