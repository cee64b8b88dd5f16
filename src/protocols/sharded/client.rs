//! Connects the shipped clients to the service, through front ends or through a router in each
//! client.

use super::message::{Request, Response};
use super::router::{Router, RouterOutput};
use super::store::SessionOperation;
use crate::base::{ClientId, NodeId, SimDuration, SimTime};
use crate::history::Event;
use crate::process::{
    Client, ClientContext, ClientHost, ClientTimer, Process, RequestId, SharedAnswers,
};
use crate::workload::{Operation, Reply, Service, ServiceClient};

#[derive(Clone, Copy, Debug)]
pub(super) struct RoutedService;

impl<P: Process<Request = Request, Response = Response>> Service<P> for RoutedService {
    fn request(&self, session: u32, sequence: u32, operation: Operation) -> Request {
        Request::Route(SessionOperation {
            session,
            sequence,
            operation,
        })
    }

    fn can_any_node_serve(&self, _: Operation) -> bool {
        true
    }

    fn reply(&self, response: Response) -> Reply {
        let Response::Routed(reply) = response else {
            unreachable!("only routers respond to clients")
        };
        reply
    }
}

/// Without front ends, `client` sends all requests to node 0, which stands for the client's own
/// router.
#[derive(Clone, Debug)]
pub(super) struct ShardedClient {
    /// Creates the operations, retries them, and records the history.
    pub(super) client: ServiceClient<RoutedService>,
    /// Exists exactly if the cluster has no front ends. Its outbox is empty between two handlers.
    pub(super) router: Option<Router>,
}

const OWN_ROUTER: NodeId = NodeId(0);

impl ShardedClient {
    fn run_client<P: Process<Request = Request, Response = Response>>(
        &mut self,
        ctx: &mut ClientContext<P>,
        handler: impl FnOnce(&mut ServiceClient<RoutedService>, &mut ClientContext<P>),
    ) {
        match &mut self.router {
            Some(router) => handler(&mut self.client, &mut RoutingContext { outer: ctx, router }),
            None => handler(&mut self.client, ctx),
        }
    }
}

impl<P: Process<Request = Request, Response = Response>> Client<P> for ShardedClient {
    fn start(&mut self, ctx: &mut ClientContext<P>) {
        self.run_client(ctx, Client::start);
    }

    fn on_response(
        &mut self,
        from: NodeId,
        id: RequestId,
        response: Response,
        ctx: &mut ClientContext<P>,
    ) {
        let Some(router) = &mut self.router else {
            return self.client.on_response(from, id, response, ctx);
        };

        router.on_response(
            from,
            (ctx.id(), id),
            &response,
            ctx.now(),
            &mut ctx.random(),
        );

        if let Some(reply) = send_requests(router, id, ctx) {
            self.run_client(ctx, |client, ctx| {
                client.on_response(OWN_ROUTER, id, Response::Routed(reply), ctx);
            });
        }
    }

    fn on_timer(&mut self, timer: ClientTimer, ctx: &mut ClientContext<P>) {
        self.run_client(ctx, |client, ctx| client.on_timer(timer, ctx));
    }

    fn on_extra_time(&mut self, ctx: &mut ClientContext<P>) {
        self.run_client(ctx, Client::on_extra_time);
    }
}

/// Returns the router's reply to the client, if there is one.
fn send_requests<P: Process<Request = Request>>(
    router: &mut Router,
    id: RequestId,
    ctx: &mut ClientContext<P>,
) -> Option<Reply> {
    let mut found = None;
    for output in router.outbox.drain(..) {
        match output {
            RouterOutput::Send { server, request } => ctx.send(server, id, request),
            RouterOutput::Reply(reply) => found = Some(reply),
        }
    }
    found
}

/// Passes the requests of a client to its router.
struct RoutingContext<'a, 'b, P: Process> {
    outer: &'a mut ClientContext<'b, P>,
    router: &'a mut Router,
}

impl<P: Process<Request = Request>> ClientHost<P> for RoutingContext<'_, '_, P> {
    fn send(&mut self, _: NodeId, id: RequestId, request: Request) {
        let Request::Route(operation) = request else {
            unreachable!("clients send only operations")
        };

        let client = self.outer.id();
        let now = self.outer.now();
        self.router
            .on_operation((client, id), operation, now, &mut self.outer.random());

        let reply = send_requests(self.router, id, self.outer);
        assert!(reply.is_none(), "a router replies only after a response");
    }

    fn now(&self) -> SimTime {
        self.outer.now()
    }

    fn id(&self) -> ClientId {
        self.outer.id()
    }

    fn set_timer(&mut self, timer: ClientTimer, after: SimDuration) {
        self.outer.set_timer(timer, after);
    }

    fn cancel_timer(&mut self, timer: ClientTimer) {
        self.outer.cancel_timer(timer);
    }

    fn draw_random_number(&mut self) -> u64 {
        self.outer.draw_random_number()
    }

    fn draw_random_workload_number(&mut self) -> u64 {
        self.outer.draw_random_workload_number()
    }

    fn skips_operation(&mut self) -> bool {
        self.outer.skips_operation()
    }

    fn find_pinned_start(&self) -> Option<SimTime> {
        self.outer.find_pinned_start()
    }

    fn shared_answers(&mut self) -> Option<&mut SharedAnswers> {
        self.outer.shared_answers()
    }

    fn record(&mut self, event: Event) {
        self.outer.record(event);
    }
}
