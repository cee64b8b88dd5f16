//! The small Paxos as a protocol of atropos.

use atropos::history::{Event, Function, Kind};
use atropos::prelude::*;

use crate::paxos::{Message, Receiver, SERVERS, Server};

protocol! {
    /// A register on one instance of Paxos.
    pub(crate) const PAXOS: Protocol<Server> = "small-paxos";

    clients = |scenario| vec![Writer { phase: 0 }; scenario.clients.clients as usize];
    explore = true;
}

impl Payload for Message {}

impl Server {
    fn pass(&mut self, from: u32, message: Message, ctx: &mut Context<Self>) {
        let ids = [ctx.id().0 as u8, from as u8];

        self.handle(ids, message, &mut |to, message| match to {
            Receiver::Server(id) => ctx.send(NodeId(id.into()), message),
            Receiver::Client(id) => ctx.reply(ClientId(id.into()), RequestId(0), message),
        });
    }
}

impl Process for Server {
    type Config = Config;
    type Message = Message;
    type Record = ();
    type Request = Message;
    type Response = Message;
    type Admin = ();
    type Observation = ();
    type Timer = ();

    fn start(_: &Config, _: Boot<()>, _: &mut Context<Self>) -> Self {
        Server::default()
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<Self>) {
        self.pass(from.0, message, ctx);
    }

    fn on_request(
        &mut self,
        from: ClientId,
        _: RequestId,
        request: Message,
        ctx: &mut Context<Self>,
    ) {
        self.pass(from.0, request, ctx);
    }
}

#[derive(Clone, Hash)]
struct Writer {
    /// The number of responses so far.
    phase: u32,
}

impl Writer {
    fn ask(&self, request: Message, ctx: &mut ClientContext<Server>) {
        let server = (ctx.id().0 + self.phase) % u32::from(SERVERS);
        ctx.send(NodeId(server), RequestId(0), request);
    }
}

fn record(kind: Kind, f: Function, writer: Option<u32>, ctx: &mut ClientContext<Server>) {
    ctx.record(Event {
        process: ctx.id().0.into(),
        kind,
        f,
        key: Some(HistoryValue::Int(0)),
        value: writer.map_or(HistoryValue::Nil, |id| HistoryValue::Int(id.into())),
        time: None,
    });
}

impl Client<Server> for Writer {
    fn start(&mut self, ctx: &mut ClientContext<Server>) {
        record(Kind::Invoke, Function::Write, Some(ctx.id().0), ctx);
        self.ask(Message::Write, ctx);
    }

    fn on_response(
        &mut self,
        _: NodeId,
        _: RequestId,
        response: Message,
        ctx: &mut ClientContext<Server>,
    ) {
        match (self.phase, response) {
            (0, Message::Written) => {
                self.phase = 1;
                record(Kind::Ok, Function::Write, Some(ctx.id().0), ctx);
                record(Kind::Invoke, Function::Read, None, ctx);
                self.ask(Message::Read, ctx);
            }
            (1, Message::Value(writer)) => {
                self.phase = 2;
                record(Kind::Ok, Function::Read, Some(writer.into()), ctx);
            }
            _ => {}
        }
    }

    fn on_timer(&mut self, _: ClientTimer, _: &mut ClientContext<Server>) {}
}
