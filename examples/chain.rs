//! Chain replication (van Renesse and Schneider, 2004) without reconfiguration: a request passes
//! from the first node to the last node, which answers the client.

use std::convert::Infallible;
use std::process::ExitCode;

use atropos::history::Value;
use atropos::prelude::*;

#[derive(Clone, Copy)]
struct Config {
    nodes: u32,
    /// Enables the bug `chain/reads-anywhere`.
    reads_anywhere: bool,
}

struct Node {
    config: Config,
    /// The result of all requests that have passed this node. A restart rebuilds it from the disk.
    registers: Registers,
}

impl Node {
    fn execute_and_pass_on(&mut self, request: ClientRequest, ctx: &mut Context<Self>) {
        let answer = self.registers.execute(request);

        // The message and the response below wait until the request is on the disk.
        ctx.persist(request);

        let next = NodeId(ctx.id().0 + 1);
        if next.0 < self.config.nodes {
            ctx.send(next, request);
        } else {
            ctx.reply(request.client, request.id, Reply::Done(answer));
        }
    }
}

impl Process for Node {
    type Config = Config;
    type Message = ClientRequest;
    type Record = ClientRequest;
    type Request = Operation;
    type Response = Reply;
    type Admin = Infallible;
    type Observation = ();
    type Timer = ();

    fn start(config: &Config, mut boot: Boot<ClientRequest>, _: &mut Context<Self>) -> Self {
        let mut registers = Registers::default();
        for request in boot.take(JournalId::default()).into_iter().flatten() {
            registers.execute(request);
        }

        Node {
            config: *config,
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
            Operation::Read { .. } if self.config.reads_anywhere => {
                let answer = self.registers.execute(request);
                ctx.reply(client, id, Reply::Done(answer));
            }
            _ if ctx.id() == NodeId(0) => self.execute_and_pass_on(request, ctx),
            _ => ctx.reply(client, id, Reply::Elsewhere(Some(NodeId(0)))),
        }
    }

    fn on_message(&mut self, _: NodeId, request: ClientRequest, ctx: &mut Context<Self>) {
        self.execute_and_pass_on(request, ctx);
    }

    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        Some(self.registers.values(keys))
    }
}

const CHAIN: Protocol = Protocol::new("chain", "Chain replication without reconfiguration.", run)
    .with_bugs(&[BugSwitch {
        name: "chain/reads-anywhere",
        doc: "Every node answers reads from its own state.",
    }]);

fn run(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
    let config = Config {
        nodes: scenario.nodes,
        reads_anywhere: scenario.has_bug("chain/reads-anywhere"),
    };
    let clients = ServiceClient::all(DirectService, &scenario.clients, scenario.nodes);

    Simulation::<Node, _, _>::new(config)
        .with_clients(clients)
        .with_quorum(scenario.nodes as usize)
        .run(scenario, seed, watcher)
}

fn main() -> ExitCode {
    atropos::cli::run(&Registry::builtin().with(CHAIN)).into()
}
