//! A register on a primary and its backups. `docs/own-protocol.md` explains this program.

use atropos::prelude::*;

const PRIMARY: NodeId = NodeId(0);

struct Node {
    /// The next node in the ring. The last backup sends to the primary.
    next: NodeId,
    /// Enables the planted bug: backups respond to clients, too.
    responds_early: bool,
    /// The result of all writes that this node has received. A restart rebuilds it from the disk.
    registers: Registers,
}

impl Process for Node {
    type Config = Scenario;
    type Message = ClientRequest;
    type Record = ClientRequest;
    type Request = Operation;
    type Response = Reply;
    type Admin = ();
    type Observation = ();
    type Timer = ();

    fn start(scenario: &Scenario, mut boot: Boot<ClientRequest>, ctx: &mut Context<Self>) -> Self {
        let mut registers = Registers::default();
        for request in boot.take(JournalId::default()).into_iter().flatten() {
            registers.execute(request);
        }

        Node {
            next: NodeId((ctx.id().0 + 1) % scenario.nodes),
            responds_early: scenario.has_bug("register/responds-early"),
            registers,
        }
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        operation: Operation,
        ctx: &mut Context<Self>,
    ) {
        let request = ClientRequest {
            client,
            id,
            operation,
        };

        match operation {
            _ if ctx.id() != PRIMARY => ctx.reply(client, id, Reply::Elsewhere(Some(PRIMARY))),
            Operation::Read { .. } => {
                ctx.reply(client, id, Reply::Done(self.registers.execute(request)));
            }
            _ => ctx.send(self.next, request),
        }
    }

    /// A write passes from backup to backup, and returns to the primary.
    fn on_message(&mut self, _: NodeId, request: ClientRequest, ctx: &mut Context<Self>) {
        let answer = self.registers.execute(request);

        // The messages below wait until the request is on the disk.
        ctx.persist(request);

        if ctx.id() != PRIMARY {
            ctx.send(self.next, request);
        }
        if ctx.id() == PRIMARY || self.responds_early {
            ctx.reply(request.client, request.id, Reply::Done(answer));
        }
    }
}

const DOC: &str = "A register on a primary and its backups.";

const BUGS: &[BugSwitch] = &[BugSwitch {
    name: "register/responds-early",
    doc: "Backups respond to clients before the primary has the write.",
}];

pub(crate) const REGISTER: Protocol = Protocol::new("register", DOC, run).with_bugs(BUGS);

fn run(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
    let clients = ServiceClient::all(DirectService, &scenario.clients, scenario.nodes);

    Simulation::<Node, _, _>::new(scenario.clone())
        .with_clients(clients)
        .with_quorum(scenario.nodes as usize)
        .run(scenario, seed, watcher)
}

fn main() -> std::process::ExitCode {
    atropos::cli::run(&Registry::builtin().with(REGISTER)).into()
}
