//! `check.rules` and `check.drill` each find a planted bug that no client notices during the run.

use atropos::prelude::*;
use atropos::timeline::Timeline;

protocol! {
    /// Node 0 stores a register, and sends the number of its writes to the other nodes.
    const HERALD: Protocol<Node> = "herald";

    bugs {
        announces_early: "The count leaves before the write is durable.",
        forgets_count: "A restarted node counts from zero.",
        forgets_members: "A restarted node has other members.",
        keeps_requests: "The node remembers each request.",
        keeps_copies: "The node keeps a copy for each write.",
        ignores_command: "The command has no effect.",
        waits_for_all: "Writes need a response of each node.",
        elects_without_end: "The term rises while a node is silent.",
        floods: "A silent node causes a flood of messages.",
        keeps_leading: "Node 0 leads although all nodes are silent.",
    }
    commands {
        NewTerm: "Start a new term.",
    }
    simulation = |simulation, _| simulation
        .with_recovery_time(SimDuration::from_secs(1))
        .with_step_down_time(Some(SimDuration::from_secs(1)))
        .with_role_commands(["new-term"]);
}

messages! {
    enum Message {
        Count { writes: u64 },
        Ping,
        Pong,
    }
}

const TICK: SimDuration = SimDuration::from_ms(50);

struct Node {
    bugs: Bugs,
    is_primary: bool,
    registers: Registers,
    writes: u64,
    members: u32,
    term: u64,
    /// The unanswered pings of the nodes 1 and 2.
    missed: [u32; 2],
}

impl Node {
    fn count_silent_nodes(&self) -> usize {
        self.missed.iter().filter(|pings| **pings > 1).count()
    }
}

impl Process for Node {
    type Config = Config;
    type Message = Message;
    type Record = ClientRequest;
    type Request = Operation;
    type Response = Reply;
    type Admin = Command;
    type Observation = ();
    type Timer = ();

    fn start(config: &Config, mut boot: Boot<ClientRequest>, ctx: &mut Context<Self>) -> Self {
        let bugs = config.bugs;
        let records = boot
            .recover(JournalId::default(), OnCorruption::Stop)
            .records;
        let mut registers = Registers::default();
        for request in &records {
            registers.execute(*request);
        }

        let is_primary = ctx.id() == NodeId(0);
        if is_primary {
            ctx.set_timer((), TICK);
        }

        Node {
            bugs,
            is_primary,
            registers,
            writes: if bugs.forgets_count {
                0
            } else {
                records.len() as u64
            },
            members: 3 - u32::from(bugs.forgets_members && boot.kind != BootKind::First),
            term: 1,
            missed: [0; 2],
        }
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        operation: Operation,
        ctx: &mut Context<Self>,
    ) {
        if !self.is_primary {
            return ctx.reply(client, id, Reply::Elsewhere(Some(NodeId(0))));
        }

        let request = ClientRequest::new(client, id, operation);
        ctx.persist(request);
        self.writes += 1;

        let count = Message::Count {
            writes: self.writes,
        };
        if self.bugs.announces_early {
            ctx.send_now(NodeId(1), count);
        } else {
            ctx.send(NodeId(1), count);
        }

        let answer = self.registers.execute(request);
        let is_cut_off = self.count_silent_nodes() > 0;
        if !(self.bugs.waits_for_all && is_cut_off) {
            ctx.reply(client, id, Reply::Done(answer));
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<Self>) {
        match message {
            Message::Ping => ctx.send(from, Message::Pong),
            Message::Pong => self.missed[from.0 as usize - 1] = 0,
            Message::Count { .. } => {}
        }
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<Self>) {
        let is_cut_off = self.count_silent_nodes() > 0;
        self.term += u64::from(is_cut_off && self.bugs.elects_without_end);

        let copies = if is_cut_off && self.bugs.floods {
            100
        } else {
            1
        };
        for (peer, missed) in (1..).zip(&mut self.missed) {
            *missed += 1;
            for _ in 0..copies {
                ctx.send(NodeId(peer), Message::Ping);
            }
        }
        ctx.set_timer((), TICK);
    }

    fn on_admin(&mut self, _: Command, _: &mut Context<Self>) {
        self.term += u64::from(!self.bugs.ignores_command);
    }

    fn leads(&self) -> Option<u64> {
        let has_quorum = self.count_silent_nodes() < 2 || self.bugs.keeps_leading;
        (self.is_primary && has_quorum).then_some(self.term)
    }

    fn electorates(&self) -> Vec<Vec<NodeId>> {
        vec![(0..3).map(NodeId).collect()]
    }

    fn describe_state(&self, state: &mut StateDescription) {
        let count_if = |has_bug| if has_bug { self.writes as usize } else { 0 };

        state.add_lower_bound("count", self.writes);
        state.add_derived("members", self.writes, self.members);
        state.add_requests("requests", count_if(self.bugs.keeps_requests));
        state.add_collection("copies", count_if(self.bugs.keeps_copies), 2);
    }

    fn announcement(message: &Message) -> Option<(&'static str, u64)> {
        match message {
            Message::Count { writes } => Some(("count", *writes)),
            _ => None,
        }
    }
}

fn run(bugs: &str, check: &str) -> Outcome {
    let registry = Registry::empty().with(HERALD);
    registry.run(&parse(&registry, bugs, check), Seed(1), &mut ())
}

fn parse(registry: &Registry, bugs: &str, check: &str) -> Scenario {
    let text = format!(
        "protocol = 'herald'\nnodes = 3\nduration = '3s'\nbugs = [{bugs}]\n\
         disk.sync = '1ms'\nclients = {{ count = 2, think = '100ms' }}\n\
         faults = [{{ kind = 'crash', target = 0, at = '1s', for = '10ms' }}, \
                   {{ kind = 'admin', command = 'new-term', target = 0, at = '2s' }}]\n\
         [check]\nrestart = true\nhealth = true\n{check}"
    );

    registry.parse(&text).unwrap()
}

#[test]
fn each_rule_finds_its_planted_bug_and_changes_no_run() {
    for (bug, key, check, kind) in [
        (
            "announces-early",
            "rules = true",
            "durable-state",
            "unsynced-announcement",
        ),
        (
            "forgets-count",
            "rules = true",
            "durable-state",
            "lost-variable",
        ),
        (
            "forgets-members",
            "rules = true",
            "durable-state",
            "lost-variable",
        ),
        (
            "keeps-requests",
            "rules = true",
            "retention-after-heal",
            "large-memory",
        ),
        (
            "keeps-copies",
            "rules = true",
            "retention-after-heal",
            "large-memory",
        ),
        (
            "ignores-command",
            "drill = 'command'",
            "drill",
            "ignored-command",
        ),
        (
            "waits-for-all",
            "drill = 'isolate-follower'",
            "drill",
            "long-outage",
        ),
        (
            "elects-without-end",
            "drill = 'isolate-follower'",
            "drill",
            "endless-elections",
        ),
        (
            "floods",
            "drill = 'isolate-follower'",
            "drill",
            "too-many-messages",
        ),
        (
            "keeps-leading",
            "drill = 'isolate-leader'",
            "drill",
            "isolated-leader",
        ),
    ] {
        let planted = format!("'herald/{bug}'");
        let [checked, unchecked, correct] = [run(&planted, key), run(&planted, ""), run("", key)];

        let found = checked.cause().map(|cause| (cause.check, cause.kind));
        assert_eq!(found, Some((check, kind)), "{bug}");
        assert_eq!(
            (unchecked.violation(), unchecked.digest),
            (None, checked.digest),
            "{bug}"
        );

        assert_eq!(correct.violation(), None, "{bug}");
        assert!(
            correct.checks.iter().any(|one| one.name == check),
            "{bug}: not judged"
        );
    }
}

#[test]
fn explanation_of_a_rule_or_drill_shows_its_steps() {
    for (bug, check, expected) in [
        (
            "announces-early",
            "rules = true",
            "did not wait for the disk:\n  At 0.",
        ),
        (
            "forgets-count",
            "rules = true",
            "start must recover:\n  At 0.",
        ),
        (
            "ignores-command",
            "drill = 'command'",
            "The path of the command:",
        ),
        ("floods", "drill = 'isolate-follower'", ": partition"),
    ] {
        let registry = Registry::empty().with(HERALD);
        let scenario = parse(&registry, &format!("'herald/{bug}'"), check);
        let run = |scenario: &Scenario, seed, watcher: &mut dyn Watcher| {
            registry.run(scenario, seed, watcher)
        };

        let outcome = run(&scenario, Seed(1), &mut ());
        let timeline = Timeline::record_again(run, &scenario, &outcome, &|| true);
        let text = timeline.explain_failure(&outcome).join("\n");

        assert!(text.contains(expected), "{text}");
        assert!(!text.contains("not deterministic"), "{text}");
    }
}

#[test]
fn unusual_but_correct_clusters_have_no_symptom() {
    for text in [
        "protocol = 'multi-paxos'\nnodes = 4\nmulti-paxos = { members = 3, phase2_quorum = 1 }",
        "protocol = 'raft'\nnodes = 3\n\
         raft = { forward_writes = true, reads = 'follower', single_endpoint = true }\n\
         faults = [{ kind = 'replace', target = 1, at = '1s', for = '10ms' }]",
        // A single voter compacts each entry before its learner has it.
        "protocol = 'raft'\nnodes = 2\nclients.count = 20\n\
         raft = { voters = 1, snapshot_after = 1, snapshot_keep = 0, max_entries = 1, max_in_flight = 1 }\n\
         faults = [{ kind = 'admin', command = 'add-learner 1', target = 0, at = '1s' }]",
        "protocol = 'primary-secondary'\nnodes = 3\n\
         primary-secondary = { supervisors = 1, form = 'asynchronous', min_connected = 1 }\n\
         faults = [{ kind = 'kill', target = 1, at = '1s' }]",
    ] {
        let registry = Registry::builtin();
        let text = format!("duration = '6s'\nclients.think = '100ms'\ncheck.health = true\n{text}");
        let outcome = registry.run(&registry.parse(&text).unwrap(), Seed(1), &mut ());

        assert_eq!(outcome.violation(), None, "{text}");
    }
}
