//! No outage exceeds that of a reference run with the same faults, whose clients ask for each key
//! all the time.
//!
//! The reference uses none of the rules of the account. Its outage is the longest time in which
//! every new request fails or is slow.

use std::collections::{BTreeMap, BTreeSet};

use atropos::prelude::*;
use atropos::registry;
use atropos::report::{RunResults, write_operations};
use quickcheck::Gen;
use serde_json::{Value, json};

use crate::shipped;
use crate::support::parallel;

/// All times are in milliseconds.
type Millis = u64;

/// A row of `ops.csv`.
type Row = BTreeMap<String, String>;

const DURATION: Millis = 24_000;
const MIN_OUTAGE: Millis = 100;
const RETRY: Millis = 200;

const FEW_KEYS: u64 = 3;
const SHORT_TIMEOUT: Millis = 300;

/// The affected keys get at least 25 reads and 25 writes a second in a reference run. It misses the
/// start of an outage by five of these intervals in under 1 % of the runs.
const SAMPLING: Millis = 200;

struct System {
    keys: &'static str,
    /// The nodes that faults can hit.
    targets: &'static [u32],
    /// Other requests shift the protocol's random timers, so two runs recover at different times.
    spread: Millis,
    /// True if no election decides whether a second fault of one node does harm.
    has_fixed_roles: bool,
}

const fn system(keys: &'static str, targets: &'static [u32], spread: Millis) -> System {
    System {
        keys,
        targets,
        spread,
        has_fixed_roles: false,
    }
}

/// The range of the election timeout, and a second election after a split vote.
const ELECTION: Millis = 150 + 300;

/// A client needs two thirds of its session to leave a silent server, and then pauses for 1 s.
const NEW_CONNECTION: Millis = 1_000 + 1_000;

const SYSTEMS: [System; 13] = [
    system("protocol = 'raft'\nnodes = 3", &[0, 1, 2], ELECTION),
    // Clients learn of a new master within `tend_interval`.
    System {
        has_fixed_roles: true,
        ..system("protocol = 'aerospike'\nnodes = 4", &[0, 1, 2, 3], 1_000)
    },
    system("protocol = 'multi-paxos'\nnodes = 3", &[0, 1, 2], ELECTION),
    // A participant holds locks for up to `transaction_timeout`. No fault hits only a coordinator,
    // because the traffic decides whether that leaves a key locked.
    System {
        has_fixed_roles: true,
        ..system(
            "protocol = 'two-phase-commit'\n\
             two-phase-commit = { coordinator = 2, participant = 2, workload = 'rw-register', \
             max_steps = 1, writes_per_key = 1000000 }",
            &[2, 3],
            500,
        )
    },
    system("protocol = 'sharded'\nnodes = 4", &[0, 1, 2], ELECTION),
    system(
        "protocol = 'zookeeper'\nnodes = 3\n\
         zookeeper = { tick_time = '400ms', session_timeout = '1500ms' }",
        &[0, 1, 2],
        NEW_CONNECTION,
    ),
    // A heartbeat, a round of the supervision, and an election of the agents.
    system(
        "protocol = 'arangodb'\narangodb.timers = 'fast'",
        &[0, 5, 6],
        200 + 200 + ELECTION,
    ),
    System {
        has_fixed_roles: true,
        ..system(
            "protocol = 'aerospike'\nnodes = 4\naerospike.mode = 'ap'",
            &[0, 1, 2, 3],
            1_000,
        )
    },
    system("protocol = 'abd'\nnodes = 3", &[0, 1, 2], 0),
    // `backoff_max`.
    system("protocol = 'paxos'\nnodes = 3", &[0, 1, 2], 500),
    // A recovery, and a second one after a duel, each after `recovery_timeout`.
    system("protocol = 'epaxos'\nnodes = 3", &[0, 1, 2], 2 * 300),
    system(
        "protocol = 'primary-secondary'\nnodes = 6\n\
         primary-secondary = { grace = '2s', first_grace = '2s', ok_threshold = '1s', \
         heartbeat_interval = '200ms', supervision_interval = '200ms', \
         supervisor_timeout_min = '150ms', supervisor_timeout_max = '300ms' }",
        &[0, 1, 3],
        200 + 200 + ELECTION,
    ),
    system(
        "protocol = 'zookeeper-failover'\n\
         zookeeper-failover = { tick_time = '400ms', session_timeout = '1500ms' }",
        &[0, 1, 3],
        NEW_CONNECTION,
    ),
];

/// A scenario, and what its reference run finds.
struct Trial {
    text: String,
    protocol: String,
    /// True with few keys and short timeouts.
    is_dense: bool,
    /// The longest outage of any shard or key.
    bound: Millis,
    truth: Millis,
    tolerance: Millis,
}

fn choose<T: Copy>(g: &mut Gen, options: &[T]) -> T {
    *g.choose(options).unwrap()
}

fn draw_faults(system: &System, g: &mut Gen) -> String {
    let mut faults = Vec::new();

    for at in [5_000, 15_000] {
        let node = choose(g, system.targets);
        let fault = match choose(g, &[0, 1, 2, 3, 4]) {
            0 => "kind = 'crash', target = 'all'".to_owned(),
            1 => format!("kind = 'crash', target = {node}"),
            2 => format!("kind = 'kill', target = {node}"),
            3 => format!("kind = 'pause', target = {node}"),
            _ => format!("kind = 'partition', isolate = {node}"),
        };
        let lasts = choose(g, &[3_000, 8_000]);
        faults.push(format!("{{ {fault}, at = '{at}ms', for = '{lasts}ms' }}"));

        if !system.has_fixed_roles || choose(g, &[false, true]) {
            break;
        }
    }

    faults.join(", ")
}

/// Consecutive numbers go through all systems, and through all pairs of keys and timeouts.
fn run_trial(number: u64) -> Trial {
    let g = &mut Gen::from_size_and_seed(100, number);
    let system = &SYSTEMS[number as usize % SYSTEMS.len()];
    let keys = [FEW_KEYS, 100][number as usize % 2];
    let timeout = [SHORT_TIMEOUT, 10_000][number as usize / 2 % 2];

    let shared = format!(
        "edition = 2\n{}\nduration = '{DURATION}ms'\nfaults = [{}]\n\
         check = {{ min_outage = '{MIN_OUTAGE}ms', health = false }}\n\
         clients.keys = {keys}\nclients.cas = 0",
        system.keys,
        draw_faults(system, g)
    );

    // A client that gives up before its first retry never leaves a failed node.
    let retry = choose(g, &[RETRY, RETRY, 3_000]);
    let retry = if retry < timeout { retry } else { RETRY };

    let load = [
        "think = '20ms'",
        "rate = 60",
        "rate = 60\nclients.in_flight = 2",
    ];
    let text = format!(
        "{shared}\nclients.count = {}\nclients.{}\n\
         clients.timeout = '{timeout}ms'\nclients.retry = '{retry}ms'",
        choose(g, &[1, 3, 5]),
        choose(g, &load)
    );
    let reference = format!(
        "{shared}\nclients.count = 5\nclients.rate = {}\n\
         clients.timeout = '1s'\nclients.retry = '{RETRY}ms'",
        if keys == FEW_KEYS { 150 } else { 400 }
    );

    let (scenario, outcome) = run(&text, number);
    let operations = outcome.history.operations().unwrap();
    let outages = json!(RunResults::new(&scenario, &outcome, &operations).outages);
    let longest = [&outages, &outages["key"]].map(|one| one["longest_ms"].as_f64().unwrap());

    Trial {
        text,
        protocol: scenario.protocol,
        is_dense: keys == FEW_KEYS && timeout == SHORT_TIMEOUT,
        bound: longest[0].max(longest[1]) as Millis,
        truth: measure_reference(&run(&reference, number).1),
        tolerance: derive_tolerance(system, retry, keys),
    }
}

/// A request shows an outage for `MIN_OUTAGE` after it. A client needs its `retry` to leave a failed
/// node, and the wait after its last one counts only up to `RETRY`. Two failed requests for a rarely
/// asked key form one outage across a pause of 1 s.
fn derive_tolerance(system: &System, retry: Millis, keys: u64) -> Millis {
    let pause = if keys == FEW_KEYS { 0 } else { 1_000 };
    MIN_OUTAGE + retry + RETRY + pause + SAMPLING + system.spread
}

fn run(text: &str, seed: u64) -> (Scenario, Outcome) {
    let scenario = shipped::read_as("test", text, &[]).swap_remove(0).scenario;
    let outcome = registry::run(&scenario, Seed(seed), &mut ());
    (scenario, outcome)
}

/// Returns the longest outage of the reads or the writes of any key, or of all keys.
fn measure_reference(outcome: &Outcome) -> Millis {
    let mut table = Vec::new();
    let operations = outcome.history.operations().unwrap();
    write_operations(&outcome.history, &operations, &mut table).unwrap();

    let mut failing_since = BTreeMap::new();
    let mut longest = 0;

    for row in csv::Reader::from_reader(&table[..]).deserialize::<Row>() {
        let row = row.unwrap();
        let time = |column: &str| {
            row[column]
                .parse()
                .map_or(DURATION, |ns: u64| ns / 1_000_000)
        };

        let invoked = time("invoke_ns");
        let is_served = row["outcome"] == "ok" && time("return_ns") < invoked + MIN_OUTAGE;

        // The start of the cluster is no outage.
        if invoked < 5_000 {
            continue;
        }

        let (key, is_read) = find_access(&row);
        for series in [(Some(key), is_read), (None, is_read)] {
            if is_served {
                failing_since.remove(&series);
            } else {
                let since = failing_since.entry(series).or_insert(invoked);
                longest = longest.max(invoked - *since);
            }
        }
    }

    longest
}

/// Returns the key, and true for a read. Each transaction has one step.
fn find_access(row: &Row) -> (String, bool) {
    if row["f"] != "txn" {
        return (row["key"].clone(), row["f"] == "read");
    }

    let steps: Value = serde_json::from_str(&row["input"]).unwrap();
    (steps[0][1].to_string(), steps[0][0] == "r")
}

fn run_trials(count: u64) {
    let trials = parallel::map_indices(count, &run_trial);

    let mut too_long = Vec::new();
    for (number, trial) in trials.iter().enumerate() {
        let Trial { bound, truth, .. } = *trial;
        if bound > truth + trial.tolerance {
            too_long.push(format!(
                "seed {number}: {bound} ms instead of {truth} ms\n{}",
                trial.text
            ));
        }
    }
    assert!(too_long.is_empty(), "{}", too_long.join("\n\n"));

    // Below its tolerance, the reference says little.
    let dense = trials
        .iter()
        .filter(|one| one.is_dense && one.truth > one.tolerance);
    let mut percents: Vec<u64> = dense.map(|one| 100 * one.bound / one.truth).collect();
    percents.sort_unstable();

    let excesses = trials.iter().map(|one| one.bound.saturating_sub(one.truth));
    println!("largest excess: {} ms", excesses.max().unwrap());
    println!("bounds with few keys and short timeouts, in %: {percents:?}");
    assert!(percents[percents.len() / 2] >= 80, "{percents:?}");

    // The nodes of the other two are the user's programs.
    let mut protocols = BTreeSet::from(["program", "servers"]);
    protocols.extend(trials.iter().map(|one| one.protocol.as_str()));
    for spec in registry::specs() {
        assert!(protocols.contains(spec.name), "no trial of {}", spec.name);
    }
}

#[test]
#[ignore = "slow tier"]
fn no_outage_exceeds_that_of_its_reference_run() {
    run_trials(2 * SYSTEMS.len() as u64);
}

#[test]
#[ignore = "takes a minute"]
fn no_outage_exceeds_its_reference_in_200_scenarios() {
    run_trials(200);
}

/// The partitions of the node have new masters within 3 s, but clients rarely ask for any one.
#[test]
fn lost_or_held_request_does_not_prolong_a_failover() {
    for fault in ["kind = 'crash'", "kind = 'pause', for = '9s'"] {
        let text = format!(
            "edition = 2\nprotocol = 'aerospike'\nnodes = 5\nduration = '13s'\n\
             faults = [{{ {fault}, target = 2, at = '2s' }}]\n\
             clients = {{ keys = 1000, rate = 100, timeout = '10s' }}"
        );

        let writes = run(&text, 0).1.outages.unwrap().writes.unwrap();
        let longest = writes.longest.unwrap();
        assert!(
            longest.duration < SimDuration::from_secs(3) && !writes.is_ongoing,
            "{fault}: {writes:?}"
        );
    }
}
