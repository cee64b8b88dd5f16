//! A server's connections with its clients: it answers reads from its own tree, passes writes to
//! the leader, and keeps the order of each session (`CommitProcessor`).

use std::collections::VecDeque;
use std::sync::Arc;

use super::watches::Watches;
use super::{
    Body, Bug, Call, Caller, Config, Ctx, Error, Message, Origin, Outcome, Packet, Path, Query,
    Request, Response, SessionId, Transaction, Tree, WatchEvent, WatchKind, Write, Zxid,
};
use crate::base::{NodeId, SortedMap};
use crate::process::{Broken, Connection, RequestId, Segment};

#[derive(Clone, Debug)]
pub(super) struct ClientPort {
    config: Config,
    id: NodeId,
    incarnation: u64,
    links: SortedMap<Caller, Link>,
    watches: Watches,
    /// The number of the latest request to the leader. The upper 32 bits are the incarnation.
    last_number: u64,
    /// The sessions that have sent a request since the leader last learned of them, with repeats.
    pub(super) active_sessions: Vec<SessionId>,
}

#[derive(Clone, Debug)]
struct Link {
    connection: Connection<Response, Request>,
    session: Option<SessionId>,
    /// The requests without a response. The first one always waits for the leader.
    queue: VecDeque<Queued>,
}

#[derive(Clone, Debug)]
enum Queued {
    /// The request with this number has gone to the leader.
    Forwarded(u64),
    /// The server answers the request itself, after all earlier ones.
    Local(Request),
}

impl ClientPort {
    pub(super) fn new(config: &Config, id: NodeId, incarnation: u64) -> Self {
        ClientPort {
            config: *config,
            id,
            incarnation,
            links: SortedMap::default(),
            watches: Watches::default(),
            last_number: incarnation << 32,
            active_sessions: Vec::new(),
        }
    }

    /// Handles the requests that `segment` completes, and adds those for the leader to `forwarded`.
    /// `tree` is `None` if the server serves no clients.
    pub(super) fn on_segment(
        &mut self,
        caller: Caller,
        segment: Segment<Request>,
        tree: Option<&Tree>,
        forwarded: &mut VecDeque<Packet>,
        ctx: &mut Ctx,
    ) {
        let link = self.links.get_or_insert_with(caller, || Link {
            connection: Connection::new(self.incarnation),
            session: None,
            queue: VecDeque::new(),
        });
        if link.connection.receive(segment, emit_to(caller, ctx)) == Err(Broken) {
            link.forget_session(caller, &mut self.watches);
        }

        while let Some(request) = link.connection.next_message() {
            // A server that is behind the client would show it older data.
            let Some(tree) = tree.filter(|tree| match request {
                Request::Connect { last_zxid, .. } => last_zxid <= tree.last.zxid,
                _ => link.session.is_some(),
            }) else {
                return link.close(caller, &mut self.watches, ctx);
            };

            let origin = Origin {
                server: self.id,
                caller,
                number: self.last_number + 1,
            };
            if let Request::Connect { session, .. } = request {
                link.session = session.or(Some(SessionId::new(self.id, origin.number)));
            }

            let Some(session) = link.session else {
                continue;
            };
            self.active_sessions.push(session);

            if let Some(packet) = create_packet(&self.config, &request, origin, session) {
                self.last_number = origin.number;
                link.queue.push_back(Queued::Forwarded(origin.number));
                forwarded.push_back(packet);
            } else {
                link.queue.push_back(Queued::Local(request));
                link.serve_local_requests(caller, &self.config, tree, &mut self.watches, ctx);
            }
        }
    }

    /// Events go out before any response that shows the change.
    pub(super) fn on_applied(
        &mut self,
        transaction: &Arc<Transaction>,
        tree: &Tree,
        ctx: &mut Ctx,
    ) {
        debug_assert_eq!(
            tree.last.zxid, transaction.zxid,
            "clients see a transaction before the next one is applied"
        );

        let mut events = self.watches.trigger(transaction);
        if !events.is_empty() && !self.config.has_bug(Bug::NotifiesAfterReply) {
            self.notify(std::mem::take(&mut events), ctx);
        }

        let Transaction { zxid, session, .. } = **transaction;
        if let Some(origin) = transaction.origin.filter(|own| own.server == self.id) {
            let reply = |result| Response::Reply { zxid, result };
            let response = match transaction.body {
                Body::OpenSession(_) => Response::Connected { session, zxid },
                Body::Refused(error) => reply(Err(error)),
                _ => reply(Ok(Outcome::Written(transaction.clone()))),
            };
            self.respond(origin, response, tree, ctx);
        }
        if !events.is_empty() {
            self.notify(events, ctx);
        }

        // A client that has asked for the end closes its connection itself, after the response.
        if let Body::CloseSession(_) = transaction.body {
            let asker = transaction.origin.map(|own| (own.server, own.caller));
            self.links.for_each_mut(|caller, link| {
                if link.session == Some(session) && asker != Some((self.id, *caller)) {
                    link.close(*caller, &mut self.watches, ctx);
                }
            });
        }
    }

    pub(super) fn on_revalidated(
        &mut self,
        origin: Origin,
        exists: bool,
        tree: &Tree,
        ctx: &mut Ctx,
    ) {
        let session = self.links.get(&origin.caller).and_then(|link| link.session);
        let zxid = tree.last.zxid;
        let response = match session {
            Some(session) if exists => Response::Connected { session, zxid },
            _ => Response::Expired,
        };
        self.respond(origin, response, tree, ctx);
    }

    pub(super) fn on_synced(&mut self, origin: Origin, tree: &Tree, ctx: &mut Ctx) {
        let response = Response::Reply {
            zxid: tree.last.zxid,
            result: Ok(Outcome::Synced),
        };
        self.respond(origin, response, tree, ctx);
    }

    pub(super) fn on_connection_closed(&mut self, caller: Caller) {
        if let Some(link) = self.links.get_mut(&caller)
            && link.connection.on_closed() == Err(Broken)
        {
            link.forget_session(caller, &mut self.watches);
        }
    }

    pub(super) fn close_all(&mut self, ctx: &mut Ctx) {
        self.links
            .for_each_mut(|caller, link| link.close(*caller, &mut self.watches, ctx));
        self.active_sessions.clear();
    }

    pub(super) fn tick_connections(&mut self, ctx: &mut Ctx) {
        self.links.for_each_mut(|caller, link| {
            if link.connection.tick(emit_to(*caller, ctx)) == Err(Broken) {
                link.forget_session(*caller, &mut self.watches);
            }
        });
    }

    fn notify(&mut self, events: Vec<(Caller, WatchEvent)>, ctx: &mut Ctx) {
        for (caller, event) in events {
            if let Some(link) = self.links.get_mut(&caller) {
                link.send(caller, Response::WatchFired(event), ctx);
            }
        }
    }

    /// Does nothing if the connection of the request has ended.
    fn respond(&mut self, origin: Origin, response: Response, tree: &Tree, ctx: &mut Ctx) {
        debug_assert_eq!(origin.server, self.id, "the client has asked here");

        let Origin { caller, number, .. } = origin;
        let Some(link) = self.links.get_mut(&caller) else {
            return;
        };

        if matches!(link.queue.front(), Some(Queued::Forwarded(first)) if *first == number) {
            link.queue.pop_front();
            link.send(caller, response, ctx);
            link.serve_local_requests(caller, &self.config, tree, &mut self.watches, ctx);
        }
    }
}

impl Link {
    fn serve_local_requests(
        &mut self,
        caller: Caller,
        config: &Config,
        tree: &Tree,
        watches: &mut Watches,
        ctx: &mut Ctx,
    ) {
        while matches!(self.queue.front(), Some(Queued::Local(_)))
            && let Some(Queued::Local(request)) = self.queue.pop_front()
        {
            match request {
                Request::Call(Call::Read { query, path, watch }) => {
                    let result = read(tree, query, &path);
                    if watch && let Some(kind) = WatchKind::of_read(query, result.is_ok()) {
                        watches.add(path, kind, caller);
                    }

                    let zxid = if config.has_bug(Bug::ReadsWithoutZxid) {
                        Zxid::default()
                    } else {
                        tree.last.zxid
                    };
                    self.send(caller, Response::Reply { zxid, result }, ctx);
                }
                Request::SetWatches { .. } if config.has_bug(Bug::DropsRestoredWatches) => {}
                Request::SetWatches {
                    mut since,
                    watches: all,
                } => {
                    if config.has_bug(Bug::FiresRestoredWatches) {
                        since = Zxid(since.0.saturating_sub(1));
                    }

                    for watch in all.iter().cloned() {
                        if let Some(event) = watches.restore(watch, caller, since, tree) {
                            self.send(caller, Response::WatchFired(event), ctx);
                        }
                    }
                }
                Request::KeepAlive => self.send(caller, Response::Alive, ctx),
                Request::Connect { .. } | Request::Call(_) => {
                    unreachable!("{request:?} goes to the leader")
                }
            }
        }
    }

    fn send(&mut self, caller: Caller, response: Response, ctx: &mut Ctx) {
        self.connection.send(response, emit_to(caller, ctx));
    }

    fn close(&mut self, caller: Caller, watches: &mut Watches, ctx: &mut Ctx) {
        self.connection.close(emit_to(caller, ctx));
        self.forget_session(caller, watches);
    }

    fn forget_session(&mut self, caller: Caller, watches: &mut Watches) {
        assert!(
            self.session.is_some() || self.queue.is_empty(),
            "each request belongs to a session"
        );

        if self.session.take().is_some() {
            self.queue.clear();
            watches.remove_caller(caller);
        }
    }
}

/// Returns the packet for the leader, or `None` if the server answers `request` itself.
fn create_packet(
    config: &Config,
    request: &Request,
    origin: Origin,
    session: SessionId,
) -> Option<Packet> {
    let write = match request {
        Request::Connect {
            session: None,
            timeout,
            ..
        } => Write::OpenSession(config.limit_session_timeout(*timeout)),
        Request::Call(Call::Write(updates)) => Write::Updates(updates.clone()),
        Request::Call(Call::Close) => Write::CloseSession,
        Request::Connect { .. } => return Some(Packet::Revalidate { origin, session }),
        Request::Call(Call::Sync) => return Some(Packet::Sync(origin)),
        Request::Call(Call::Read { .. }) | Request::SetWatches { .. } | Request::KeepAlive => {
            return None;
        }
    };

    Some(Packet::Forward {
        origin,
        session,
        write,
    })
}

fn read(tree: &Tree, query: Query, path: &Path) -> Result<Outcome, Error> {
    let znode = tree.get(path).ok_or(Error::NoNode)?;
    Ok(match query {
        Query::Data | Query::Exists => Outcome::Znode(znode),
        Query::Children => Outcome::Children(znode, tree.children(path).cloned().collect()),
    })
}

/// The connection numbers its messages itself, so responses need no request id.
fn emit_to(caller: Caller, ctx: &mut Ctx) -> impl FnMut(Segment<Response>) {
    move |segment| match caller {
        Caller::Client(client) => ctx.reply(client, RequestId::default(), segment),
        Caller::Node(node) => ctx.send(node, Message::Response(segment)),
    }
}
