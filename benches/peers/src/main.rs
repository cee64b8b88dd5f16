//! Runs the same workloads on atropos and on other simulators, and prints a table of their speeds.
//!
//! `cargo run --release` in this folder runs all workloads, and `cargo run --release W1 W4` some.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "a benchmark looks at the clock"
)]

mod async_node;
mod on_atropos;
mod on_madsim;
mod on_omnipaxos;
mod on_simcore;
mod on_turmoil;
mod workload;

use std::io::{self, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use workload::{Simulation, Traffic, Workload};

/// Returns `None` if the simulator does not run the workload.
type Start = fn(Workload) -> Option<Simulation>;

const PEERS: [(&str, Start); 4] = [
    ("simcore 0.1", on_simcore::start),
    ("madsim 0.2", on_madsim::start),
    ("turmoil 0.7", on_turmoil::start),
    ("omnipaxos 0.2", on_omnipaxos::start),
];

const WORKLOADS: [Workload; 8] = [
    Workload::Messages(Traffic::PingPong),
    Workload::Messages(Traffic::Gossip { nodes: 5 }),
    Workload::Messages(Traffic::Gossip { nodes: 100 }),
    Workload::Messages(Traffic::Gossip { nodes: 1_000 }),
    Workload::Messages(Traffic::Gossip { nodes: 10_000 }),
    Workload::Messages(Traffic::Heartbeats),
    Workload::Consensus { nodes: 3 },
    Workload::Consensus { nodes: 5 },
];

/// The simulators take turns, so that a change of the machine's load affects all of them.
const ROUNDS: usize = 9;
const MIN_TURN: Duration = Duration::from_millis(100);

fn main() -> ExitCode {
    let names: Vec<String> = std::env::args().skip(1).collect();
    let is_known = |name: &&String| ["W1", "W2", "W3", "W4"].contains(&name.as_str());
    if let Some(name) = names.iter().find(|name| !is_known(name)) {
        eprintln!("error: unknown workload `{name}`: expected W1, W2, W3 or W4");
        return ExitCode::from(2);
    }

    match print_table(&names) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            eprintln!("error: cannot print the table: {error}");
            ExitCode::from(2)
        }
        _ => ExitCode::SUCCESS,
    }
}

fn print_table(names: &[String]) -> io::Result<()> {
    let mut out = io::stdout();
    let peers = PEERS.map(|(name, _)| name).join(" | ");
    writeln!(out, "| workload | atropos | {peers} |")?;
    writeln!(out, "|{}", " --- |".repeat(PEERS.len() + 2))?;

    for workload in WORKLOADS {
        let title = workload.to_string();
        if names.is_empty() || names.iter().any(|name| title.starts_with(name)) {
            writeln!(out, "| {title} | {} |", compare(workload).join(" | "))?;
        }
    }

    writeln!(
        out,
        "\nMillions of messages (W4: operations) per second, and how many times as fast atropos \
         is.\nMedians of {ROUNDS} rounds."
    )
}

/// Returns the cells of one row.
fn compare(workload: Workload) -> Vec<String> {
    let mut own = Contestant::new(on_atropos::start(workload).expect("atropos runs all workloads"));
    let mut peers = PEERS.map(|(_, start)| start(workload).map(Contestant::new));

    for _ in 0..ROUNDS {
        own.take_turn();
        for peer in peers.iter_mut().flatten() {
            peer.take_turn();
        }
    }

    let mut cells = vec![format_rate(&own.rates)];
    for peer in peers {
        cells.push(peer.map_or(String::new(), |peer| {
            let rounds = own.rates.iter().zip(&peer.rates);
            let ratio = find_median(rounds.map(|(own, peer)| own / peer).collect());
            format!("{} ({}×)", format_rate(&peer.rates), format_figure(ratio))
        }));
    }

    cells
}

struct Contestant {
    simulation: Simulation,
    units_per_turn: u64,
    /// Units per second of wall-clock time, for each turn.
    rates: Vec<f64>,
}

impl Contestant {
    /// The search for the length of a turn also warms the simulator up.
    fn new(mut simulation: Simulation) -> Self {
        let mut units_per_turn = 1_000;
        while measure(&mut simulation, units_per_turn).1 < MIN_TURN {
            units_per_turn *= 2;
        }

        Contestant {
            simulation,
            units_per_turn,
            rates: Vec::new(),
        }
    }

    fn take_turn(&mut self) {
        let (units, elapsed) = measure(&mut self.simulation, self.units_per_turn);
        self.rates.push(units as f64 / elapsed.as_secs_f64());
    }
}

/// Does at least `units`. Returns their exact number, and the wall-clock time.
fn measure(simulation: &mut Simulation, units: u64) -> (u64, Duration) {
    let before = simulation(0);
    let start = Instant::now();
    let after = simulation(units);
    let elapsed = start.elapsed();

    assert!(after.simulated_time > before.simulated_time);
    (after.units - before.units, elapsed)
}

fn find_median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn format_rate(rates: &[f64]) -> String {
    format_figure(find_median(rates.to_vec()) / 1e6)
}

/// Prints three significant digits.
fn format_figure(value: f64) -> String {
    // From 0.9995 on, rounding adds a digit before the point.
    let decimals = (2.0 - (value / 0.9995).log10().floor()).max(0.0) as usize;
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the units per simulated second.
    fn measure_simulated_rate(mut simulation: Simulation) -> f64 {
        let before = simulation(2_000);
        let after = simulation(4_000);
        let time = after.simulated_time - before.simulated_time;
        (after.units - before.units) as f64 / time.as_secs_f64()
    }

    #[test]
    fn figures_have_three_significant_digits() {
        let figures = [0.013_74, 0.9994, 0.9996, 57.94, 99.96, 123.4].map(format_figure);
        assert_eq!(figures, ["0.0137", "0.999", "1.00", "57.9", "100", "123"]);
    }

    /// A peer with other latencies, or with fewer messages in flight, would do other work.
    #[test]
    fn peers_do_as_much_in_a_simulated_second_as_atropos() {
        for workload in WORKLOADS {
            if matches!(workload, Workload::Messages(traffic) if traffic.nodes() > 100) {
                continue;
            }

            let own = measure_simulated_rate(on_atropos::start(workload).unwrap());
            for (name, start) in PEERS {
                let Some(peer) = start(workload) else {
                    continue;
                };

                let ratio = measure_simulated_rate(peer) / own;

                // madsim adds at least 1 ms to each call of `send_to` and `recv_from`. turmoil
                // rounds to its tick, and most of its latencies are near the minimum.
                let has_own_timing = name.starts_with("madsim") || name.starts_with("turmoil");
                let allowed = if has_own_timing { 0.3..3.0 } else { 0.9..1.1 };
                assert!(allowed.contains(&ratio), "{name}, {workload}: {ratio}");
            }
        }
    }
}
