//! A register on a primary and its backups. `docs/tutorials/own-protocol.md` explains this program.

use atropos::prelude::*;

protocol! {
    /// A register on a primary and its backups.
    pub(crate) const REGISTER: Protocol<Node> = "register";

    bugs {
        responds_early: "Backups respond to clients before the primary has the write.",
    }

    // A write passes through every node, so operations need all of them.
    simulation = |simulation, scenario| simulation.with_quorum(scenario.nodes as usize);

    // Allows the command `explore`, for which `Node` needs `Clone` and `Hash`.
    explore = true;
}

const PRIMARY: NodeId = NodeId(0);

#[derive(Clone, Hash)]
struct Node {
    config: Config,
    /// The next node in the ring. The last backup sends to the primary.
    next: NodeId,
    /// The writes that this node has received. A restart reads them from the disk.
    log: Vec<ClientRequest>,
    /// The result of the writes in `log`.
    registers: Registers,
}

impl Process for Node {
    type Config = Config;
    type Message = ClientRequest;
    type Record = ClientRequest;
    type Request = Operation;
    type Response = Reply;
    type Admin = ();
    type Observation = ();
    type Timer = ();

    fn start(config: &Config, mut boot: Boot<ClientRequest>, ctx: &mut Context<Self>) -> Self {
        let journal = boot.recover(JournalId::default(), OnCorruption::Stop);
        let mut registers = Registers::default();
        for &request in &journal.records {
            registers.execute(request);
        }

        Node {
            config: config.clone(),
            next: NodeId((ctx.id().0 + 1) % config.nodes),
            log: journal.records,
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
        let request = ClientRequest::new(client, id, operation);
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
        self.log.push(request);

        // The messages below wait until the request is on the disk.
        ctx.persist(request);

        if ctx.id() != PRIMARY {
            ctx.send(self.next, request);
        }
        if ctx.id() == PRIMARY || self.config.bugs.responds_early {
            ctx.reply(request.client, request.id, Reply::Done(answer));
        }
    }

    /// Timelines show the log, and the check `durable-state` requires that a restart recovers it.
    fn describe_state(&self, state: &mut StateDescription) {
        state.add_log(1, &self.log);
    }

    /// The check `convergence` compares the values of the nodes at the end of a run.
    fn replica_values(&self, keys: u32) -> Option<Vec<HistoryValue>> {
        Some(self.registers.values(keys))
    }
}

fn main() -> std::process::ExitCode {
    atropos::cli::run(&Registry::builtin().with(REGISTER)).into()
}
