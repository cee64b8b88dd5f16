//! The keys that make a model behave like a real server.

use atropos::history::Kind;

use crate::exits::{assert_all_valid, sweep};
use crate::folder::Folder;
use crate::real_servers::{find_longest_outage, measure_latencies};
use crate::support::shipped;

const THREE_REGIONS: &str = "nodes = 3\nduration = '10s'\n\
    clients = { count = 3, ask = 'nearest', reads = 0, cas = 0, retry = '1s' }\n\
    topology = { nodes = ['a', 'b', 'c'], clients = ['a', 'b', 'c'], same_region = '1ms', route = [\
    { between = ['a', 'b'], latency = '10ms' }, { between = ['a', 'c'], latency = '20ms' }, \
    { between = ['b', 'c'], latency = '25ms' }] }";

#[test]
fn first_leader_leads_in_each_seed_without_an_outage() {
    for protocol in ["raft", "multi-paxos", "zookeeper"] {
        for (fastest, place) in ["0", "'region:b'", "2"].into_iter().enumerate() {
            let text = format!(
                "protocol = '{protocol}'\n{protocol}.first_leader = {place}\n{THREE_REGIONS}"
            );
            for outcome in sweep(&text, 5) {
                assert_eq!(outcome.leader_terms, 1, "{text}");
                assert_eq!(find_longest_outage(&outcome), 0.0, "{text}");
            }

            // The client beside the leader waits only for the round trip to the nearest follower.
            let latencies = measure_latencies(&shipped::read_as("a", &text, &[])[0].scenario);
            let expected = [22.0, 22.0, 42.0][fastest];
            assert!(
                (latencies[fastest] - expected).abs() < 2.5,
                "{text}: {latencies:?}"
            );
        }
    }
}

#[test]
fn forwarding_and_batches_are_linearizable_under_faults() {
    for reads in ["reads = 'follower', batch_reads = true", "reads = 'log'"] {
        let text = format!(
            "protocol = 'raft'\npreset = 'hunt'\nraft = {{ forward_writes = true, {reads} }}"
        );
        assert_all_valid(reads, &sweep(&text, 40));
    }
}

/// The primary is cut off from 5 s to 15 s, and keeps its clients.
#[test]
fn isolated_primary_stops_writing_after_max_silence() {
    let find_last_write = |keys: &str| {
        let text = format!(
            "protocol = 'primary-secondary'\nnodes = 3\nduration = '20s'\nclients.reads = 0\n\
             primary-secondary = {{ form = 'asynchronous', supervisors = 0, {keys} }}\n\
             faults = [{{ kind = 'partition', isolate = 0, at = '5s', for = '10s' }}]"
        );
        let outcome = sweep(&text, 1).remove(0);
        let events = outcome.history.events.iter();
        let written = events.filter(|event| event.kind == Kind::Ok);
        let times: Vec<u64> = written
            .map(|event| event.time.unwrap().as_ns() / 1_000_000)
            .collect();

        assert!(times.last() > Some(&19_000), "{keys}: writes resume");
        times.into_iter().rfind(|time| *time < 15_000).unwrap()
    };

    assert!(find_last_write("min_connected = 0") > 14_900);
    for transport in [
        "transport = 'push'",
        "transport = 'poll', poll_min = '50ms', poll_max = '100ms'",
    ] {
        let last = find_last_write(&format!(
            "min_connected = 1, max_silence = '2s', {transport}"
        ));
        assert!((6_800..=7_010).contains(&last), "{transport}: {last}");
    }
}

#[test]
fn contradicting_keys_are_errors() {
    for (text, message) in [
        (
            "protocol = 'raft'\nraft.first_leader = 'random'",
            "expected one node id",
        ),
        (
            "protocol = 'raft'\nraft.first_leader = [0, 1]",
            "expected one node id",
        ),
        (
            "protocol = 'raft'\nraft = { first_leader = 4, voters = 3 }",
            "node 4 has no vote",
        ),
        (
            "protocol = 'zookeeper'\nzookeeper = { first_leader = 4, observers = 2 }",
            "node 4 has no vote",
        ),
        (
            "protocol = 'raft'\nraft.single_endpoint = true",
            "set `forward_writes = true`",
        ),
        (
            "protocol = 'primary-secondary'\nprimary-secondary.min_connected = 1",
            "needs `form = ",
        ),
        (
            "protocol = 'primary-secondary'\nprimary-secondary = { form = 'asynchronous', min_connected = 2 }",
            "has only 1 secondary",
        ),
    ] {
        let folder = Folder::new("server-keys");
        folder.write("a.toml", format!("nodes = 5\n{text}"));

        let ended = folder.atropos("validate a.toml").with(2);
        assert!((ended.err + &ended.out).contains(message), "{text}");
    }
}
