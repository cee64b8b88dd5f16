//! Connects the shipped clients to the service, through front ends or through a router in each
//! client.

use super::message::{Request, Response};
use super::router::{Router, RouterOutput};
use super::store::SessionOperation;
use crate::base::{NodeId, SimDuration};
use crate::process::{Client, ClientContext, ClientTimer, Process, RequestId};
use crate::protocols::client_routing::{RequestRouter, RoutingContext};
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

    /// A router waits for the retry of the client.
    fn on_connection_closed(&mut self, node: NodeId, ctx: &mut ClientContext<P>) {
        if self.router.is_none() {
            self.client.on_connection_closed(node, ctx);
        }
    }

    fn retry_interval(&self) -> Option<SimDuration> {
        Client::<P>::retry_interval(&self.client)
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

impl<P: Process<Request = Request>> RequestRouter<P> for Router {
    type Request = Request;

    fn send_request(
        &mut self,
        _: NodeId,
        id: RequestId,
        request: Request,
        ctx: &mut ClientContext<P>,
    ) {
        let Request::Route(operation) = request else {
            unreachable!("clients send only operations")
        };

        self.on_operation((ctx.id(), id), operation, ctx.now(), &mut ctx.random());

        let reply = send_requests(self, id, ctx);
        assert!(reply.is_none(), "a router replies only after a response");
    }
}
