//! Mistakes in a protocol end with a clear result, not with an endless run or an unclear panic. The
//! test of the memory limit measures the whole process, so these tests are a program of their own.

use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};

use atropos::check::Verdict;
use atropos::history::{self, Value};
use atropos::prelude::*;
use atropos::protocols::kv_service::KvService;
use atropos::protocols::raft::{Raft, RaftAdmin, RaftConfig};
use atropos::scenario::{Source, read};
use atropos::sweep::{Interrupt, run_twice};

/// A message with a size in bytes.
#[derive(Clone, Copy, Hash, Debug)]
struct Message(u32);

impl Payload for Message {
    fn size(&self) -> u32 {
        self.0
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    SendsToItselfForever,
    SendsHugeMessages,
    SendsToMissingNode,
    Panics,
    GrowsItsState,
    GrowsItsDisk,
    ObservesGlobalState,
}

const BUGS: [(&str, Mistake); 4] = [
    ("faulty/loops", Mistake::SendsToItselfForever),
    ("faulty/huge", Mistake::SendsHugeMessages),
    ("faulty/missing-node", Mistake::SendsToMissingNode),
    ("faulty/panics", Mistake::Panics),
];

#[derive(Clone, Hash, Debug)]
struct Block(Vec<u8>);

impl Payload for Block {}

struct Faulty(Mistake, Vec<Block>);

impl Process for Faulty {
    type Config = Mistake;
    type Message = Message;
    type Record = Block;
    type Request = Operation;
    type Response = Reply;
    type Admin = Infallible;
    type Observation = u64;
    type Timer = ();

    fn start(mistake: &Mistake, _: Boot<Block>, ctx: &mut Context<Self>) -> Self {
        ctx.set_timer((), SimDuration::from_secs(1));
        Faulty(*mistake, Vec::new())
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<Self>) {
        match self.0 {
            Mistake::SendsToItselfForever => ctx.send(ctx.id(), Message(0)),
            Mistake::SendsHugeMessages => {
                for _ in 0..20 {
                    ctx.send(NodeId(1), Message(u32::MAX));
                }
            }
            Mistake::SendsToMissingNode => ctx.send(NodeId(9), Message(0)),
            Mistake::Panics => panic!("the log is empty"),
            Mistake::GrowsItsState => self.1.push(Block(vec![1; 10_000])),
            Mistake::GrowsItsDisk => _ = ctx.write(Block(vec![1; 10_000])),
            Mistake::ObservesGlobalState => {
                static COUNTER: AtomicU64 = AtomicU64::new(0);
                ctx.observe(COUNTER.fetch_add(1, Ordering::Relaxed));
            }
        }

        if matches!(self.0, Mistake::GrowsItsState | Mistake::GrowsItsDisk) {
            ctx.set_timer((), SimDuration::from_us(20));
        }
    }

    fn on_message(&mut self, _: NodeId, message: Message, ctx: &mut Context<Self>) {
        if self.0 == Mistake::SendsToItselfForever {
            ctx.send(ctx.id(), message);
        }
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        _: Operation,
        ctx: &mut Context<Self>,
    ) {
        ctx.reply(client, id, Reply::Done(Answer::Value(None)));
    }
}

const FAULTY: Protocol = Protocol::new("faulty", "A protocol with mistakes.", run).with_bugs(&[
    BugSwitch {
        name: BUGS[0].0,
        doc: "A node sends messages to itself without end.",
    },
    BugSwitch {
        name: BUGS[1].0,
        doc: "A node sends enormous messages.",
    },
    BugSwitch {
        name: BUGS[2].0,
        doc: "A node sends to a node that does not exist.",
    },
    BugSwitch {
        name: BUGS[3].0,
        doc: "A handler panics.",
    },
]);

fn run(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
    let mistake = BUGS
        .iter()
        .find(|(name, _)| scenario.bugs[0] == *name)
        .expect("a test sets one bug")
        .1;

    Simulation::<Faulty, _, _>::new(mistake)
        .with_clients(ServiceClient::all(
            DirectService,
            &scenario.clients,
            scenario.nodes,
        ))
        .run(scenario, seed, watcher)
}

/// Returns the verdict and all details of the checks.
fn run_mistake(bug: &str) -> (Verdict, String) {
    let text = format!(
        "protocol = 'faulty'
        bugs = ['{bug}']
        nodes = 3
        duration = '5s'
        network = {{ latency = '0s', link = [{{ from = [0, 1, 2], bandwidth = 1 }}] }}
        clients = {{ reads = 1, writes = 0, cas = 0 }}
        limits.events_at_once = 10000"
    );

    run_scenario(FAULTY, &text)
}

fn run_scenario(protocol: Protocol, text: &str) -> (Verdict, String) {
    let registry = Registry::builtin().with(protocol);
    let source = Source {
        path: "faulty.toml",
        name: "faulty".to_owned(),
        text: text.as_bytes(),
    };
    let scenario = read(source, &registry.specs()).unwrap_or_else(|problems| panic!("{problems}"));
    let mut result = None;
    registry.sweep(&scenario, 0..1, |outcome| {
        let details: Vec<String> = outcome
            .checks
            .iter()
            .filter_map(|check| check.detail.clone())
            .collect();
        result = Some((outcome.verdict, details.join("\n")));
    });

    result.expect("the sweep has one seed")
}

#[test]
fn mistakes_of_a_protocol_are_explained() {
    for (bug, verdict, words) in [
        (
            "faulty/loops",
            Verdict::Unknown,
            "see `limits.events_at_once`",
        ),
        ("faulty/missing-node", Verdict::Invalid, "n9"),
        (
            "faulty/panics",
            Verdict::Invalid,
            "at 1.000000000s, while handling timer n0: ",
        ),
    ] {
        let (found, details) = run_mistake(bug);
        assert!(
            found == verdict && details.contains(words),
            "{bug}: {found}, {details}"
        );
    }
}

fn read_scenario_of_one_node(keys: &str) -> Scenario {
    let text = format!("protocol = 'faulty'\nnodes = 1\nduration = '5s'\n{keys}");
    let source = Source {
        path: "faulty.toml",
        name: "faulty".to_owned(),
        text: text.as_bytes(),
    };
    read(source, &[FAULTY.spec]).unwrap_or_else(|problems| panic!("{problems}"))
}

/// Without the limit, each run would need 2 GB.
#[test]
#[cfg(target_os = "linux")]
fn memory_limit_ends_a_run_with_growing_nodes() {
    let scenario = read_scenario_of_one_node("limits.memory_bytes = 100_000_000");
    for mistake in [Mistake::GrowsItsState, Mistake::GrowsItsDisk] {
        let run = |scenario: &Scenario, seed, watcher: &mut dyn Watcher| {
            Simulation::<Faulty, _, _>::new(mistake).run(scenario, seed, watcher)
        };
        let (outcome, difference) =
            run_twice(run, &scenario, Seed(0), &Interrupt::default()).unwrap();
        let detail = outcome
            .checks
            .last()
            .unwrap()
            .detail
            .clone()
            .unwrap_or_default();

        assert_eq!(outcome.verdict, Verdict::Unknown);
        assert!(
            detail.contains("n0") && detail.ends_with("see `limits.memory_bytes`"),
            "{detail}"
        );
        assert!(difference.is_none(), "{difference:?}");
    }
}

#[test]
fn determinism_check_compares_observations() {
    let run = |scenario: &Scenario, seed, watcher: &mut dyn Watcher| {
        Simulation::<Faulty, _, _>::new(Mistake::ObservesGlobalState).run(scenario, seed, watcher)
    };
    let (_, difference) = run_twice(
        run,
        &read_scenario_of_one_node(""),
        Seed(0),
        &Interrupt::default(),
    )
    .unwrap();
    let difference = difference.expect("the observations differ");
    assert_eq!(
        difference.to_string(),
        "two runs differ first in event 2, at 1.000000000s"
    );
    assert_ne!(difference.traced[0], difference.traced[1]);
}

/// A client that panics at its start.
struct FaultyClient;

impl Client<Faulty> for FaultyClient {
    fn start(&mut self, _: &mut ClientContext<Faulty>) {
        panic!("the client has no address");
    }

    fn on_response(&mut self, _: NodeId, _: RequestId, _: Reply, _: &mut ClientContext<Faulty>) {}
    fn on_timer(&mut self, _: ClientTimer, _: &mut ClientContext<Faulty>) {}
}

/// A model that panics at the first operation.
#[derive(Clone)]
struct FaultyModel;

impl Model for FaultyModel {
    type State = Value;

    fn initial(&self) -> Value {
        Value::Nil
    }

    fn effect(&self, _: &history::HistoryOperation) -> Result<Effect<Value>, String> {
        panic!("the model has no rules")
    }
}

#[test]
fn panics_of_clients_and_models_name_no_wrong_event() {
    let client = Protocol::new("client", "A client panics.", |scenario, seed, watcher| {
        let simulation = Simulation::<Faulty, _, _>::new(Mistake::Panics);
        simulation
            .with_clients(vec![FaultyClient])
            .run(scenario, seed, watcher)
    });
    let model = Protocol::new("model", "The model panics.", |scenario, seed, watcher| {
        Simulation::<Faulty, _, _>::new(Mistake::Panics)
            .with_clients(ServiceClient::all(
                DirectService,
                &scenario.clients,
                scenario.nodes,
            ))
            .with_model(FaultyModel)
            .run(scenario, seed, watcher)
    });

    // The nodes panic later.
    let text = |protocol: &str| format!("protocol = '{protocol}'\nnodes = 3\nduration = '500ms'");
    let (verdict, details) = run_scenario(client, &text("client"));
    assert_eq!(verdict, Verdict::Invalid);

    let is_expected = details.starts_with("at 0.000000000s: the client has no address (at ");
    assert!(
        is_expected && !details.contains("while handling"),
        "{details}"
    );

    let (verdict, details) = run_scenario(model, &text("model"));
    assert_eq!(verdict, Verdict::Invalid);

    let is_expected = details.ends_with("; while checking the history");
    assert!(
        is_expected && details.contains(": the model has no rules (at "),
        "{details}"
    );
}

fn create_raft_simulation(scenario: &Scenario) -> Simulation<Raft, ServiceClient<KvService>, ()> {
    let clients = ServiceClient::all(KvService::default(), &scenario.clients, scenario.nodes);
    Simulation::<Raft, _, _>::new(RaftConfig::with_node_count(scenario.nodes)).with_clients(clients)
}

#[test]
fn admin_commands_need_a_parser() {
    let text = "protocol = 'own-raft'
        nodes = 3
        duration = '5s'
        faults = [{ kind = 'admin', command = 'campaign', target = 1, at = '2s' }]";
    let create = |run| Protocol::new("own-raft", "", run).with_admin_commands(RaftAdmin::COMMANDS);
    let complete = create(|scenario, seed, watcher| {
        create_raft_simulation(scenario)
            .with_admin_commands(RaftAdmin::parse)
            .run(scenario, seed, watcher)
    });
    let (verdict, details) = run_scenario(complete, text);
    assert_eq!(verdict, Verdict::Valid, "{details}");

    let incomplete = create(|scenario, seed, watcher| {
        create_raft_simulation(scenario).run(scenario, seed, watcher)
    });
    let (verdict, details) = run_scenario(incomplete, text);
    assert_eq!(verdict, Verdict::Invalid);

    let expected =
        "fault 1 (`admin`): `Simulation::with_admin_commands` sets no parser for `campaign`";
    assert!(details.contains(expected), "{details}");
}

/// A short message can model a large payload, such as a snapshot. `limits.message_bytes` protects
/// the memory of the simulator, so it applies to the content and not to the declared size.
#[test]
fn enormous_messages_stay_in_transit() {
    assert_eq!(run_mistake("faulty/huge").0, Verdict::Valid);
}

/// A message with the default size.
#[derive(Clone, Hash, Debug)]
struct Text(Vec<u8>);

impl Payload for Text {}

/// Node 0 sends a message every millisecond. The receiver sends each message back with twice the
/// length.
struct Gossip;

impl Process for Gossip {
    type Config = ();
    type Message = Text;
    type Record = Infallible;
    type Request = Infallible;
    type Response = Infallible;
    type Admin = Infallible;
    type Observation = ();
    type Timer = ();

    fn start((): &(), _: Boot<Infallible>, ctx: &mut Context<Self>) -> Self {
        if ctx.id() == NodeId(0) {
            ctx.set_timer((), SimDuration::from_ms(1));
        }
        Gossip
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<Self>) {
        ctx.send(NodeId(1), Text(vec![0; 1_000]));
        ctx.set_timer((), SimDuration::from_ms(1));
    }

    fn on_message(&mut self, from: NodeId, Text(text): Text, ctx: &mut Context<Self>) {
        ctx.send(from, Text(text.repeat(2)));
    }

    fn on_request(
        &mut self,
        _: ClientId,
        _: RequestId,
        request: Infallible,
        _: &mut Context<Self>,
    ) {
        match request {}
    }
}

/// Without the limits, the messages of both runs need some megabytes.
#[test]
fn growing_messages_end_the_run() {
    let gossip = Protocol::new("gossip", "Messages grow.", |scenario, seed, watcher| {
        Simulation::<Gossip, _, _>::new(()).run(scenario, seed, watcher)
    });
    for (latency, duration, limit) in [
        ("1ms", "12ms", "message_bytes"),
        ("1s", "500ms", "transit_bytes"),
    ] {
        let text = format!(
            "protocol = 'gossip'
            nodes = 2
            duration = '{duration}'
            network.latency = '{latency}'
            clients.count = 0
            limits = {{ message_bytes = 50000, transit_bytes = 200000 }}"
        );
        let (verdict, details) = run_scenario(gossip, &text);
        assert_eq!(verdict, Verdict::Unknown, "{details}");
        assert!(details.contains("the run was cut short at 0."), "{details}");
        assert!(
            details.contains(&format!("from n0: see `limits.{limit}`")),
            "{details}"
        );
    }
}
