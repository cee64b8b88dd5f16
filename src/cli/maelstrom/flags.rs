//! The flags of `maelstrom test` in Maelstrom 0.2.4, and those that atropos adds.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum, value_parser};

use crate::base::keys::quote_input;
use crate::base::{ForkedSeed, SimDuration};
use crate::check::transactions::IsolationLevel;
use crate::cli::run_options::{MAX_SEEDS, RunOptions, SeedRange};
use crate::guest::{Program, RunnerKind};
use crate::workload::{MaelstromWorkload, NeighbourLayout, Rate};

const OURS: &str = "Options of atropos";
const DEFAULT_NODES: u32 = 5;
const MAX_CLIENTS: u32 = 10_000;
const MAX_SECONDS: f64 = 100_000.0;

/// Run a workload against a program, with Maelstrom's flags. The program runs with your rights
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  atropos maelstrom test -w echo --bin echo.py --node-count 1 --time-limit 10
  atropos maelstrom test -w broadcast --bin target/debug/node --nemesis partition --seeds 0..20
  atropos maelstrom test -w lin-kv --bin raft.wasm --concurrency 2n -- --flag-of-the-program

Build a Go program with `go build`, or outside Linux with `GOOS=wasip1 GOARCH=wasm go build`.")]
pub(super) struct TestFlags {
    /// Run this workload
    #[arg(short, long, value_name = "NAME", default_value = "lin-kv")]
    #[arg(value_parser = parse_choice(&MaelstromWorkload::NAMES, MaelstromWorkload::from_name))]
    pub(super) workload: MaelstromWorkload,
    /// Run this executable, script, jar or WebAssembly module on each node
    #[arg(long, value_name = "FILE")]
    pub(super) bin: String,
    /// Pass these arguments to the program
    #[arg(value_name = "ARGUMENT")]
    pub(super) arguments: Vec<String>,
    /// Start N nodes [default: 5]
    #[arg(long, value_name = "N")]
    #[arg(value_parser = value_parser!(u32).range(1..=i64::from(Program::MAX_NODES)))]
    node_count: Option<u32>,
    /// Start a node for each of these names, separated by commas. The nodes are n0, n1 and so on
    #[arg(
        short,
        long,
        visible_alias = "node",
        value_name = "NAMES",
        value_delimiter = ','
    )]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    nodes: Vec<String>,
    /// Start operations for this many simulated seconds
    #[arg(long, value_name = "SECONDS", default_value = "60", value_parser = parse_seconds)]
    pub(super) time_limit: SimDuration,
    /// Start about this many operations a second, with all clients together
    #[arg(long, value_name = "N", default_value = "5", value_parser = parse_rate)]
    pub(super) rate: f64,
    /// Use N clients, or N for each node as in 2n
    #[arg(long, value_name = "N", default_value = "1n", value_parser = parse_concurrency)]
    concurrency: Concurrency,
    /// Delay messages between nodes and services by this mean time
    #[arg(long, value_name = "MILLISECONDS", default_value = "0", value_parser = parse_milliseconds)]
    pub(super) latency: SimDuration,
    /// Draw the latency from this distribution
    #[arg(long, value_name = "NAME", default_value = "constant")]
    pub(super) latency_dist: LatencyDistribution,
    /// Inject these faults, separated by commas
    #[arg(long, value_name = "FAULTS", value_delimiter = ',')]
    pub(super) nemesis: Vec<Nemesis>,
    /// Start or end a fault after this many seconds on average [default: 10]
    #[arg(long, value_name = "SECONDS", value_parser = parse_seconds)]
    pub(super) nemesis_interval: Option<SimDuration>,
    /// Demand that this share of the operations succeeds: 0 to 1, or total
    #[arg(long, value_name = "SHARE", value_parser = parse_availability)]
    pub(super) availability: Option<f64>,
    /// Check transactions for these isolation levels [default: strict-serializable]
    #[arg(long, value_name = "LEVELS", value_delimiter = ',')]
    #[arg(value_parser = |name: &str| IsolationLevel::parse(name.trim()))]
    pub(super) consistency_models: Vec<IsolationLevel>,
    /// Put at most N steps into a transaction [default: 4]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=1_000))]
    pub(super) max_txn_length: Option<u32>,
    /// Replace a key of transactions or logs after N writes [default: 16]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=1_000_000_000))]
    pub(super) max_writes_per_key: Option<u32>,
    /// Use N keys at a time in transactions or logs [default: 10]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=1_000_000))]
    pub(super) key_count: Option<u32>,
    /// Suggest these neighbours to the nodes of a broadcast [default: grid]
    #[arg(long, value_name = "NAME")]
    #[arg(value_parser = parse_choice(&NeighbourLayout::NAMES, NeighbourLayout::from_name))]
    pub(super) topology: Option<NeighbourLayout>,
    /// Run N consecutive seeds [default: 1]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=MAX_SEEDS))]
    #[arg(conflicts_with_all = ["seeds", "timeline"])]
    pub(super) test_count: Option<u64>,
    /// Print the stderr of the nodes
    #[arg(long)]
    log_stderr: bool,
    /// Print each message when it arrives or is lost
    #[arg(long)]
    log_net_send: bool,
    /// Print each message when it arrives
    #[arg(long)]
    log_net_recv: bool,

    /// Run this seed, decimal or hexadecimal [default: 0]
    #[arg(long, value_name = "N", conflicts_with = "seeds", help_heading = OURS)]
    pub(super) seed: Option<ForkedSeed>,
    /// Run several seeds: A..B excludes B, A..=B includes it
    #[arg(long, value_name = "A..B", help_heading = OURS)]
    #[arg(conflicts_with_all = ["log_stderr", "log_net_send", "log_net_recv"])]
    pub(super) seeds: Option<SeedRange>,
    /// Write the scenario to FILE [default: DIR/maelstrom-WORKLOAD.toml]
    #[arg(long, value_name = "FILE", help_heading = OURS)]
    pub(super) scenario: Option<PathBuf>,
    /// Run the program in this way [default: by its first bytes and its extension]
    #[arg(long, value_name = "NAME", help_heading = OURS)]
    #[arg(value_parser = parse_choice(&RunnerKind::NAMES, RunnerKind::from_name))]
    pub(super) runner: Option<RunnerKind>,
    /// Use this interpreter [default: that of the program's first line, or by its extension]
    #[arg(long, value_name = "COMMAND", help_heading = OURS)]
    pub(super) interpreter: Option<String>,
    /// Run each seed only once [default: the first seed and failing seeds run twice]
    #[arg(long, conflicts_with = "check_determinism", help_heading = OURS)]
    pub(super) no_check_determinism: bool,
    /// Write timeline.html for a valid run, too
    #[arg(long, conflicts_with = "seeds", help_heading = OURS)]
    pub(super) timeline: bool,
    #[command(flatten, next_help_heading = OURS)]
    pub(super) options: RunOptions,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(super) enum LatencyDistribution {
    Constant,
    Uniform,
    Exponential,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(super) enum Nemesis {
    Partition,
    Kill,
    Pause,
}

#[derive(Clone, Copy, Debug)]
struct Concurrency {
    count: u32,
    is_per_node: bool,
}

impl TestFlags {
    /// As in Maelstrom, `--node-count` overrides `--nodes`.
    pub(super) fn count_nodes(&self) -> u32 {
        match (self.node_count, self.nodes.len()) {
            (Some(count), _) => count,
            (None, 0) => DEFAULT_NODES,
            (None, names) => u32::try_from(names).unwrap_or(u32::MAX),
        }
    }

    /// With a rate of 0, Maelstrom starts no operation.
    pub(super) fn count_clients(&self) -> u32 {
        match self.concurrency {
            _ if self.rate == 0.0 => 0,
            Concurrency { count, is_per_node } if is_per_node => {
                count.saturating_mul(self.count_nodes())
            }
            Concurrency { count, .. } => count,
        }
    }

    pub(super) fn has_partitions(&self) -> bool {
        self.nemesis.contains(&Nemesis::Partition) && self.count_nodes() > 1
    }

    pub(super) fn list_logged_kinds(&self) -> Vec<&'static str> {
        let mut kinds = Vec::new();
        if self.log_stderr {
            kinds.push("stderr");
        }
        if self.log_net_send || self.log_net_recv {
            kinds.extend(["message", "request", "response"]);
        }
        if self.log_net_send {
            kinds.push("lost");
        }

        kinds
    }

    /// Maelstrom ignores the same flags in silence.
    pub(super) fn list_warnings(&self) -> Vec<String> {
        let workload = self.workload;
        let by_workload = [
            (
                "--topology",
                self.topology.is_some(),
                workload == MaelstromWorkload::Broadcast,
            ),
            (
                "--consistency-models",
                !self.consistency_models.is_empty(),
                workload.has_transactions(),
            ),
            (
                "--max-txn-length",
                self.max_txn_length.is_some(),
                workload.has_transactions(),
            ),
            (
                "--max-writes-per-key",
                self.max_writes_per_key.is_some(),
                workload.has_key_pool(),
            ),
            (
                "--key-count",
                self.key_count.is_some(),
                workload.has_key_pool(),
            ),
        ];

        let mut warnings = Vec::new();
        for (flag, is_given, has_effect) in by_workload {
            if is_given && !has_effect {
                warnings.push(format!(
                    "`{flag}` has no effect on the workload `{workload}`"
                ));
            }
        }

        let mut names = (0..).zip(&self.nodes);
        if self.node_count.is_some() && !self.nodes.is_empty() {
            warnings.push("`--nodes` has no effect with `--node-count`".to_owned());
        } else if let Some((number, _)) =
            names.find(|(number, name)| **name != format!("n{number}"))
        {
            let name = quote_input(&self.nodes[number]);
            warnings.push(format!(
                "atropos numbers nodes from 0, so {name} has the name `n{number}`"
            ));
        }

        if self.nemesis_interval.is_some() && self.nemesis.is_empty() {
            warnings.push("`--nemesis-interval` has no effect without `--nemesis`".to_owned());
        }
        if self.latency_dist != LatencyDistribution::Constant && self.latency.is_zero() {
            warnings.push("`--latency-dist` has no effect without `--latency`".to_owned());
        }
        if self.nemesis.contains(&Nemesis::Partition) && !self.has_partitions() {
            warnings.push("`--nemesis partition` has no effect on a single node".to_owned());
        }

        // Published commands of Gossip Glomers have `–-nemesis`.
        for argument in &self.arguments {
            if argument.starts_with(['–', '—']) {
                warnings.push(format!(
                    "`{argument}` begins with a long dash, so it is an argument of the program, as \
                     in Maelstrom; a flag begins with `--`"
                ));
            }
        }

        warnings
    }
}

fn parse_choice<T: Clone + Send + Sync + 'static>(
    names: &'static [&'static str],
    from_name: fn(&str) -> Option<T>,
) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(names).map(move |name| from_name(&name).expect("a listed name"))
}

fn parse_number(text: &str, range: RangeInclusive<f64>) -> Result<f64, String> {
    let number = text.parse().ok().filter(|number| range.contains(number));
    number.ok_or_else(|| {
        format!(
            "expected a number from {} to {}",
            range.start(),
            range.end()
        )
    })
}

fn parse_seconds(text: &str) -> Result<SimDuration, String> {
    let seconds = parse_number(text, 0.001..=MAX_SECONDS)?;
    Ok(SimDuration::from_us((seconds * 1e6).round() as u64))
}

fn parse_milliseconds(text: &str) -> Result<SimDuration, String> {
    let milliseconds = parse_number(text, 0.0..=60_000.0)?;
    Ok(SimDuration::from_us((milliseconds * 1e3).round() as u64))
}

fn parse_rate(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(0.0) => Ok(0.0),
        _ => parse_number(text, Rate::MIN..=Rate::MAX).map_err(|expected| expected + ", or 0"),
    }
}

fn parse_availability(text: &str) -> Result<f64, String> {
    match text {
        "total" => Ok(1.0),
        _ => parse_number(text, 0.0..=1.0).map_err(|expected| expected + ", or `total`"),
    }
}

fn parse_concurrency(text: &str) -> Result<Concurrency, String> {
    let number = text.strip_suffix('n');
    let count = number.unwrap_or(text).parse().ok();
    let count = count.filter(|count| (1..=MAX_CLIENTS).contains(count));

    Ok(Concurrency {
        count: count.ok_or(format!(
            "expected 1 to {MAX_CLIENTS} clients, as in `10` or `2n`"
        ))?,
        is_per_node: number.is_some(),
    })
}
