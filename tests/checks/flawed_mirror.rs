//! A protocol outside the crate gets the checks of health and of durable state, and explanations
//! that show its flaw.

use atropos::check::Verdict;
use atropos::history::Value;
use atropos::monitor::{LogEvent, LogMonitors, name_state};
use atropos::prelude::*;
use atropos::process::{BootKind, Lineage, OpenWork};
use atropos::scenario::{Source, read};
use atropos::timeline::Timeline;

const PRIMARY: NodeId = NodeId(0);
const MIRROR: NodeId = NodeId(1);
const KEYS: u32 = 8;

/// The primary executes all operations, and sends each write to the mirror.
struct Mirror {
    /// The name of the protocol selects the flaw.
    flaw: String,
    entries: u64,
    registers: Registers,
    lineage: Lineage,
    /// Belongs to the replicated state.
    expiries: u64,
    compacts: bool,
}

impl Mirror {
    fn apply(&mut self, request: ClientRequest, ctx: &mut Context<Self>) -> Answer {
        let answer = self.registers.execute(request);
        let Operation::Write { key, value } = request.operation else {
            unreachable!("the log has only writes")
        };
        self.lineage.add_write(key, value);

        self.entries += 1;
        if self.compacts && self.entries.is_multiple_of(4) {
            ctx.compact(vec![request]);
        }

        let (index, term, digest) = (self.entries, 1, value as u64);
        let state = name_state(self.expiries, || {
            vec![("expiries".to_owned(), self.expiries.to_string())]
        });
        ctx.observe(LogEvent::Appended {
            index,
            term,
            digest,
        });
        ctx.observe(LogEvent::Applied {
            index,
            term,
            digest,
            state,
        });
        answer
    }
}

impl Process for Mirror {
    type Config = String;
    type Message = ClientRequest;
    type Record = ClientRequest;
    type Request = Operation;
    type Response = Reply;
    type Admin = ();
    type Observation = LogEvent;
    type Timer = ();

    fn start(flaw: &String, mut boot: Boot<ClientRequest>, ctx: &mut Context<Self>) -> Self {
        let mut node = Mirror {
            flaw: flaw.clone(),
            entries: 0,
            registers: Registers::default(),
            lineage: Lineage::default(),
            expiries: 0,
            compacts: flaw == "compacts-until-restart" && boot.kind == BootKind::First,
        };

        ctx.observe(LogEvent::Recovered);
        for request in boot.take(JournalId::default()).into_iter().flatten() {
            assert_ne!(flaw, "cannot-read-its-records");
            node.apply(request, ctx);
        }

        if flaw == "expires-by-timer" && ctx.id() == MIRROR {
            ctx.set_timer((), SimDuration::from_ms(300));
        }
        node
    }

    fn on_timer(&mut self, (): (), _: &mut Context<Self>) {
        self.expiries += 1;
    }

    fn on_message(&mut self, _: NodeId, request: ClientRequest, ctx: &mut Context<Self>) {
        match (&*self.flaw, self.entries) {
            ("stops-mirroring", 9) => return,
            ("skips-a-record", 9) => {}
            _ => {
                ctx.persist(request);
            }
        }
        self.apply(request, ctx);
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        operation: Operation,
        ctx: &mut Context<Self>,
    ) {
        if ctx.id() != PRIMARY {
            return ctx.reply(client, id, Reply::Elsewhere(Some(PRIMARY)));
        }

        let request = ClientRequest::new(client, id, operation);
        let answer = match (&*self.flaw, operation) {
            ("blocks-a-key", Operation::Read { key: 0 }) => return,
            (_, Operation::Read { .. }) => self.registers.execute(request),
            (flaw, _) => {
                if flaw == "responds-early" {
                    ctx.write(request);
                } else {
                    ctx.persist(request);
                }
                ctx.send(MIRROR, request);
                self.apply(request, ctx)
            }
        };
        ctx.reply(client, id, Reply::Done(answer));
    }

    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        Some(self.registers.values(keys))
    }

    fn describe_state(&self, state: &mut StateDescription) {
        state.add_state_machine(self.expiries);
    }

    fn list_open_work(&self, work: &mut OpenWork) {
        let job = if self.flaw == "keeps-a-job" {
            7
        } else {
            self.entries
        };
        if self.flaw != "stops-mirroring" {
            work.add("job", job);
        }
    }
}

fn simulate(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
    Simulation::<Mirror, _, _>::new(scenario.protocol.clone())
        .with_clients(ServiceClient::all(DirectService, &scenario.clients, 2))
        .with_monitor(LogMonitors::new(2))
        .with_surviving_writes(|state| state.nodes().map(|node| node.lineage.clone()).collect())
        .with_durable_writes(true)
        .run(scenario, seed, watcher)
}

/// Returns the outcome and the explanation.
fn run(flaw: &'static str) -> (Outcome, Vec<String>) {
    run_with_faults(flaw, "[]")
}

fn run_with_faults(flaw: &'static str, faults: &str) -> (Outcome, Vec<String>) {
    let registry = Registry::empty().with(Protocol::new(flaw, "A mirror.", simulate));
    let text = format!(
        "protocol = '{flaw}'
        nodes = 2
        duration = '1s'
        network.fifo = true
        faults = {faults}
        disk.sync = '20ms'
        clients = {{ keys = {KEYS}, cas = 0, timeout = '500ms' }}
        check = {{ health = true, restart = true }}"
    );
    let source = Source {
        path: "test.toml",
        name: "test".into(),
        text: text.as_bytes(),
    };
    let scenario = read(source, &registry.specs()).unwrap();

    let run = |scenario: &Scenario, seed, watcher: &mut dyn Watcher| {
        registry.run(scenario, seed, watcher)
    };
    let outcome = atropos::internals::guard::run_guarded(
        run,
        &scenario,
        Seed(0),
        &mut (),
        &Default::default(),
    )
    .unwrap();
    let explanation = Timeline::record(run, &scenario, Seed(0)).explain_failure(&outcome);
    (outcome, explanation)
}

#[test]
fn sound_mirror_is_healthy() {
    let (outcome, _) = run("sound");
    assert_eq!(outcome.verdict, Verdict::Valid, "{:?}", outcome.checks);

    for name in [
        "durable-state",
        "completion-after-heal",
        "stability-after-heal",
        "cost-after-heal",
    ] {
        assert!(
            outcome.checks.iter().any(|check| check.name == name),
            "{name}"
        );
    }
}

#[test]
fn each_flaw_has_its_kind() {
    for (flaw, kind) in [
        ("blocks-a-key", "completion-after-heal/blocked-key"),
        ("stops-mirroring", "completion-after-heal/lagging-replica"),
        ("keeps-a-job", "completion-after-heal/unfinished-work"),
        ("skips-a-record", "durable-state/lost-entry"),
        ("responds-early", "durable-state/lost-write"),
        ("cannot-read-its-records", "durable-state/failed-restart"),
    ] {
        let (outcome, _) = run(flaw);
        let found = outcome.cause().map(atropos::run::Cause::name_failure_kind);
        assert_eq!(found.as_deref(), Some(kind), "{flaw}: {:?}", outcome.checks);
    }
}

/// Only the run without faults shows that the nodes would compact.
#[test]
fn fault_before_the_first_compaction_does_not_hide_a_growing_journal() {
    let crash = "[{ kind = 'crash', target = 'all', at = '1us', for = '1us' }]";
    let (outcome, _) = run_with_faults("compacts-until-restart", crash);

    let found = outcome.cause().map(|cause| cause.kind);
    assert_eq!(found, Some("large-journal"), "{:?}", outcome.checks);
}

#[test]
fn explanation_begins_with_the_skipped_write() {
    let (_, lines) = run("skips-a-record");
    assert!(lines[1].starts_with("Likely cause: "), "{lines:#?}");
    assert!(
        lines[1].ends_with("as entry 10, but wrote no record."),
        "{lines:#?}"
    );
}

#[test]
fn explanation_shows_the_timer_and_the_differing_part() {
    let (_, lines) = run("expires-by-timer");
    assert!(
        lines[1].starts_with("Likely cause: at 0.3s, n1 handled the timer"),
        "{lines:#?}"
    );
    assert!(
        lines.contains(&"  expiries: `0` in 1, and `1` in 2.".to_owned()),
        "{lines:#?}"
    );
}
