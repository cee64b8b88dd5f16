//! Explanations name the step whose handler went wrong, and the page opens at that step.

use std::fs;
use std::path::Path;

use atropos::history::Value;
use atropos::prelude::*;
use atropos::timeline::PageNotes;

use super::explanations::assert_contains_in_order;
use super::{read_summary, record};
use crate::folder::Folder;

/// Returns the explanation, and the sentences about the step at which the page opens.
fn explain(registry: &Registry, scenario: &str) -> (String, String) {
    let (outcome, timeline) = record(registry, scenario);
    let summary = read_summary(&timeline.render_page(&outcome, &PageNotes::default()));

    let mut focus = String::new();
    for sentence in summary["sentences"].as_array().unwrap() {
        let subject = &sentence["subject"];
        if subject["type"] == "step" && subject["index"] == summary["focus"] {
            focus += sentence["text"].as_str().unwrap();
        }
    }

    (timeline.explain_failure(&outcome).join("\n"), focus)
}

fn explain_bug(bug: &str) -> (String, String) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("scenarios/bugs/{bug}.toml"));
    explain(&Registry::builtin(), &fs::read_to_string(path).unwrap())
}

/// n0 executes each write, and n1 copies it. The name of the protocol selects a flaw.
struct Pair {
    flaw: String,
    registers: Registers,
    last_write: Option<ClientRequest>,
    delayed: Vec<(ClientId, RequestId, Answer)>,
}

#[derive(Clone, Debug, Hash)]
enum Message {
    Forward(ClientId, RequestId, Operation),
    Copy(ClientRequest),
    Result(ClientId, RequestId, Answer),
}

impl Payload for Message {}

/// Only the end of this long value ever changes.
#[derive(Debug)]
#[expect(dead_code, reason = "the explanation prints the fields")]
struct Settings {
    weights: [u32; 100],
    has_written: bool,
}

impl Process for Pair {
    type Config = String;
    type Message = Message;
    type Record = ClientRequest;
    type Request = Operation;
    type Response = Reply;
    type Admin = ();
    type Observation = ();
    type Timer = ();

    /// Never reads its records.
    fn start(flaw: &String, _: Boot<ClientRequest>, _: &mut Context<Self>) -> Self {
        Pair {
            flaw: flaw.clone(),
            registers: Registers::default(),
            last_write: None,
            delayed: Vec::new(),
        }
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        operation: Operation,
        ctx: &mut Context<Self>,
    ) {
        if self.flaw == "reads-early" && matches!(operation, Operation::Read { .. }) {
            let answer = self
                .registers
                .execute(ClientRequest::new(client, id, operation));
            self.delayed.push((client, id, answer));
            return ctx.set_timer((), SimDuration::from_ms(30));
        }

        ctx.send(NodeId(0), Message::Forward(client, id, operation));
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<Self>) {
        match message {
            Message::Forward(client, id, operation) => {
                let request = ClientRequest::new(client, id, operation);
                let answer = self.registers.execute(request);

                if !matches!(operation, Operation::Read { .. }) {
                    self.last_write = Some(request);
                    ctx.persist(request);
                    ctx.send(NodeId(1), Message::Copy(request));
                }
                ctx.send(from, Message::Result(client, id, answer));
            }
            Message::Copy(request) => {
                self.registers.execute(request);
            }
            Message::Result(..) if self.flaw == "drops-results" => {}
            Message::Result(client, id, answer) => ctx.reply(client, id, Reply::Done(answer)),
        }
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<Self>) {
        for (client, id, answer) in self.delayed.drain(..) {
            ctx.reply(client, id, Reply::Done(answer));
        }
    }

    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        Some(self.registers.values(keys))
    }

    fn describe_state(&self, state: &mut StateDescription) {
        if self.flaw == "skips-recovery" {
            state.add_durable("last write", self.last_write);
        }
        if self.flaw == "loses-settings" {
            let has_written = self.last_write.is_some();
            state.add_durable(
                "settings",
                Settings {
                    weights: [1; 100],
                    has_written,
                },
            );
        }
    }
}

fn explain_flaw(flaw: &'static str, settings: &str) -> (String, String) {
    fn run(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
        let clients = ServiceClient::all(DirectService, &scenario.clients, scenario.nodes);
        let simulation = Simulation::<Pair, _, _>::new(scenario.protocol.clone());
        simulation
            .with_clients(clients)
            .run(scenario, seed, watcher)
    }

    let registry = Registry::builtin().with(Protocol::new(flaw, "A pair.", run));
    let scenario = format!(
        "protocol = '{flaw}'
        nodes = 2
        duration = '3s'
        network.latency = '1ms'
        clients = {{ count = 4, keys = 1, think = '10ms' }}
        {settings}"
    );
    explain(&registry, &scenario)
}

#[test]
fn delayed_answer_is_followed_to_the_step_that_read_it() {
    let delay = "faults = [{ kind = 'delay', from = 0, to = 1, count = 1000, by = '20ms' }]";
    let (text, focus) = explain_flaw("reads-early", delay);

    assert_contains_in_order(
        &text,
        &[
            "is impossible",
            "n1 answered",
            "n1 had still held this value",
        ],
    );
    assert!(focus.contains("when it received `Read`"), "{focus}\n{text}");
}

#[test]
fn stall_is_followed_to_the_ignored_message() {
    let (text, focus) = explain_flaw("drops-results", "liveness.within = '1s'");

    assert_contains_in_order(
        &text,
        &[
            "The path of a request",
            "sent `Forward(",
            "sent `Result(",
            "did nothing visible",
        ],
    );
    assert_contains_in_order(
        &focus,
        &["received `Result(", "No such message had a visible effect"],
    );
}

#[test]
fn record_that_is_still_on_the_disk_points_to_the_recovery() {
    let (text, _) = explain_flaw("skips-recovery", "check.restart = true");
    assert_contains_in_order(
        &text,
        &["its disk still has `ClientRequest", "the recovery"],
    );
}

#[test]
fn long_values_show_the_field_that_differs() {
    let (text, _) = explain_flaw("loses-settings", "check.restart = true");
    let change = "from `Settings { …, has_written: false }` to `Settings { …, has_written: true }`";
    assert!(text.contains(change), "{text}");
}

#[test]
fn lost_value_is_followed_to_the_checkpoint_without_it() {
    let (_, focus) = explain_bug("raft/snapshot-drops-vote");
    assert_contains_in_order(
        &focus,
        &[
            "Likely cause",
            "replaced its records",
            "do not show `Some(n1)`",
        ],
    );
}

#[test]
fn different_members_are_followed_to_their_checkpoint() {
    let (text, _) = explain_bug("raft/snapshot-forgets-joint");
    assert_contains_in_order(
        &text,
        &[
            "got their states",
            "The new journal has `Configuration { voters",
        ],
    );
    assert!(!text.contains("Configuration {…}"), "{text}");
}

#[test]
fn anomaly_is_followed_to_the_participant_that_read() {
    let (_, focus) = explain_bug("two-phase-commit/reads-past-locks");
    assert_contains_in_order(
        &focus,
        &["(participant ", "received `Execute {", "sent `Executed {"],
    );
}

#[test]
fn held_vote_belongs_to_the_handler_that_cast_it() {
    let (text, _) = explain_bug("two-phase-commit/acknowledges-once");
    let is_vote =
        |line: &str| line.contains("received `VoteRequest {") && line.contains("sent `Yes(");
    assert!(text.lines().any(is_vote), "{text}");
}

#[test]
fn open_work_is_followed_from_the_step_that_began_it() {
    let (text, _) = explain_bug("raft/stays-joint");
    assert_contains_in_order(
        &text,
        &[
            "committed entry",
            "began its change of members",
            "never finished it",
        ],
    );
}

#[test]
fn silent_node_shows_the_step_that_set_no_timer() {
    let text = super::explanations::explain(&Folder::new("silent"), "bugs/raft/stands-once");
    assert_contains_in_order(
        &text,
        &[
            "no timer of their node fired",
            "handled the timer `Election`",
        ],
    );
}

#[test]
fn record_without_the_value_points_to_its_write() {
    let (text, focus) = explain_bug("raft/vote-not-persisted");
    assert_contains_in_order(
        &focus,
        &[
            "n2 received `RequestVote`",
            "no record of this step shows `Some(n1)`",
        ],
    );
    assert!(!text.contains("still had the record"), "{text}");
}
