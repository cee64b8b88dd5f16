//! The states and histories of a protocol outside the crate.

use atropos::history::Value;
use atropos::monitor::{LogEvent, LogMonitors, Monitor, ObservationSummary, name_hash};
use atropos::prelude::*;
use atropos::timeline::PageNotes;
use serde_json::json;

use super::{read_block, record};

/// A single node that responds before its write is durable. `LEVEL` says how much it reveals.
struct Store<const LEVEL: u8> {
    names_hashes: bool,
    log: Vec<ClientRequest>,
    registers: Registers,
}

const REVEALS_NOTHING: u8 = 0;
const DESCRIBES_STATE: u8 = 1;
const REPORTS_EVENTS: u8 = 2;
/// The node also reports its values and the commands that it applies, but no text shows a write.
const HIDES_COMMANDS: u8 = 3;

impl<const LEVEL: u8> Store<LEVEL> {
    fn append(&mut self, request: ClientRequest, ctx: &mut Context<Self>) -> Answer {
        self.log.push(request);

        if LEVEL >= REPORTS_EVENTS {
            let index = self.log.len() as u64;
            let digest = u64::MAX - index;
            if LEVEL == HIDES_COMMANDS {
                name_hash(digest, || format!("opaque {index}"));
            } else if self.names_hashes {
                name_hash(digest, || format!("{:?}", request.operation));
            }

            ctx.observe(LogEvent::Appended {
                index,
                term: 1,
                digest,
            });

            if LEVEL == HIDES_COMMANDS {
                ctx.observe(LogEvent::Applied {
                    index,
                    term: 1,
                    digest,
                    state: digest,
                });
            }
        }

        self.registers.execute(request)
    }
}

impl<const LEVEL: u8> Process for Store<LEVEL> {
    /// The value of `names_hashes`.
    type Config = bool;
    type Message = ();
    type Record = ClientRequest;
    type Request = Operation;
    type Response = Reply;
    type Admin = ();
    type Observation = LogEvent;
    type Timer = ();

    fn start(&names_hashes: &bool, mut boot: Boot<ClientRequest>, ctx: &mut Context<Self>) -> Self {
        let mut store = Store {
            names_hashes,
            log: Vec::new(),
            registers: Registers::default(),
        };

        if LEVEL >= REPORTS_EVENTS {
            ctx.observe(LogEvent::Recovered);
        }
        for request in boot.take(JournalId::default()).into_iter().flatten() {
            store.append(request, ctx);
        }

        store
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<Self>) {}

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        operation: Operation,
        ctx: &mut Context<Self>,
    ) {
        let request = ClientRequest::new(client, id, operation);
        let answer = if let Operation::Read { .. } = operation {
            self.registers.execute(request)
        } else {
            ctx.write(request);
            self.append(request, ctx)
        };

        ctx.reply(client, id, Reply::Done(answer));
    }

    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        matches!(LEVEL, DESCRIBES_STATE | HIDES_COMMANDS).then(|| self.registers.values(keys))
    }

    fn describe_state(&self, state: &mut StateDescription) {
        if LEVEL == DESCRIBES_STATE {
            let operations: Vec<_> = self.log.iter().map(|request| request.operation).collect();
            state.add_volatile("<img src=x>", self.log.len());
            state.add_log(1, &operations);
        }
    }
}

fn run<const LEVEL: u8>(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
    let clients = ServiceClient::all(DirectService, &scenario.clients, scenario.nodes);
    let simulation =
        Simulation::<Store<LEVEL>, _, _>::new(scenario.protocol != "unnamed").with_clients(clients);

    if LEVEL == HIDES_COMMANDS {
        return simulation
            .with_monitor(LogWithoutInvariants)
            .run(scenario, seed, watcher);
    }
    simulation
        .with_monitor(LogMonitors::new(scenario.nodes))
        .run(scenario, seed, watcher)
}

/// Leaves the loss of an applied entry to the check of the history.
struct LogWithoutInvariants;

impl Monitor<LogEvent> for LogWithoutInvariants {
    fn observe(&mut self, _: SimTime, _: NodeId, _: &LogEvent) {}

    fn summarize(&self, event: &LogEvent) -> ObservationSummary {
        ObservationSummary::new(event).with_log_event(*event)
    }
}

/// Returns the explanation and the page of a run in which a crash loses all writes.
fn explain<const LEVEL: u8>(protocol: &'static str) -> (String, String) {
    let registry = Registry::builtin().with(Protocol::new(protocol, "A store.", run::<LEVEL>));
    let text = "nodes = 1\nduration = '1s'\nnetwork.latency = '1ms'
        expect.verdict = 'invalid'
        clients = { count = 1, keys = 1, think = '20ms' }
        faults = [
            { kind = 'lying_disk', target = 0, at = '0s', for = '200ms' },
            { kind = 'crash', target = 0, at = '100ms', for = '1ms' },
        ]";

    // The loss shows only if the next operation is not a write.
    let format_scenario = |seed| format!("protocol = '{protocol}'\nseed = {seed}\n{text}");
    let mut runs = (0..20).map(|seed| record(&registry, &format_scenario(seed)));
    let (outcome, timeline) = runs.find(|(run, _)| run.violation().is_some()).unwrap();

    (
        timeline.explain_failure(&outcome).join("\n"),
        timeline.render_page(&outcome, &PageNotes::default()),
    )
}

#[test]
fn lost_write_is_followed_through_the_records() {
    let (text, _) = explain::<REVEALS_NOTHING>("store");
    assert!(text.contains("History of key 0"), "{text}");
    assert!(
        text.contains("At 0.101s, n0 restarted, and had lost the record `"),
        "{text}"
    );
    assert!(text.contains("Faults at this step: "), "{text}");
}

#[test]
fn lost_write_is_followed_through_the_reported_log() {
    let (text, _) = explain::<REPORTS_EVENTS>("store");
    assert!(text.contains("n0 restarted, and had lost entry "), "{text}");
    assert!(text.contains("`Write { key: 0, value: "), "{text}");
    assert!(!text.contains("184467"), "{text}");
}

#[test]
fn write_is_recognized_by_the_hash_of_its_command() {
    let (text, _) = explain::<HIDES_COMMANDS>("store");
    assert!(text.contains("History of key 0"), "{text}");
    assert!(text.contains("stored `opaque "), "{text}");
}

#[test]
fn hash_without_a_name_shows_the_request() {
    let (text, _) = explain::<REPORTS_EVENTS>("unnamed");
    assert!(text.contains("n0 restarted, and had lost entry "), "{text}");
    assert!(
        text.contains("`184467…16") && text.contains(" for Write { key: 0, value: "),
        "{text}"
    );
}

#[test]
fn page_has_the_changes_of_a_described_state() {
    let (text, page) = explain::<DESCRIBES_STATE>("store");
    assert!(text.contains("n0 restarted, and had lost entry "), "{text}");
    assert!(!page.contains("<img"));

    let changes = read_block(&page, "state-0");
    let list_values = |section: &str, name: &str| {
        let parts = changes["parts"].as_array().unwrap();
        let part = parts
            .iter()
            .position(|part| *part == json!([section, name]));
        let rows = 0..changes["part"].as_array().unwrap().len();
        rows.filter(|row| changes["part"][row] == part.unwrap())
            .map(|row| changes["value"][row].clone())
            .collect::<Vec<_>>()
    };

    assert_eq!(list_values("state", "<img src=x>")[..2], ["0", "1"]);
    for (section, name) in [("log", "entry 1"), ("disk", "record 1")] {
        let values = list_values(section, name);
        assert!(values[0].as_str().unwrap().contains("key: 0"), "{values:?}");
        assert!(values[1].is_null(), "the restart removes {name}");
    }
}
