//! The parts of a server that its roles share, and that outlast a role.

use super::client_port::ClientPort;
use super::database::Database;
use super::election::Election;
use super::tree::Tree;
use super::{Body, Change, Config, Ctx, Event, Message, Packet, Transaction};
use crate::base::NodeId;
use crate::monitor::name_state;
use crate::process::{Connection, Segment};

#[derive(Clone, Debug)]
pub(super) struct Replica {
    pub(super) config: Config,
    pub(super) id: NodeId,
    pub(super) database: Database,
    pub(super) election: Election,
    pub(super) clients: ClientPort,
    /// The connection of the quorum port with each server.
    pub(super) peers: Vec<Connection<Packet>>,
}

/// Why a leader or a learner gives up its role.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum RoleEnd {
    /// The server begins a new election.
    Election,
    /// The server has received a packet that must not occur, and exits.
    Exit,
}

impl Replica {
    #[inline]
    pub(super) fn send(&mut self, to: NodeId, packet: Packet, ctx: &mut Ctx) {
        self.peers[to.index()].send(packet, emit_to(to, ctx));
    }

    pub(super) fn close(&mut self, peer: NodeId, ctx: &mut Ctx) {
        self.peers[peer.index()].close(emit_to(peer, ctx));
    }

    /// The leader has confirmed that the tree contains only committed transactions.
    pub(super) fn begin_to_serve(&mut self, ctx: &mut Ctx) {
        assert_eq!(
            self.database.current_epoch, self.database.accepted_epoch,
            "a server serves only in the latest epoch that it has accepted"
        );
        assert!(self.database.is_at_rest(), "the broadcast has not begun");

        self.election.enter_epoch(self.database.current_epoch);

        if ctx.has_monitors() {
            let tree = &self.database.tree;
            ctx.observe(Event::Serving {
                last: tree.last,
                state: hash_tree(tree),
            });
            self.report_ephemerals(ctx);
        }
    }

    /// Applies the oldest unapplied transaction, and answers the clients that wait for it.
    pub(super) fn commit_next(&mut self, ctx: &mut Ctx) {
        let transaction = self.database.commit_next(ctx);

        if ctx.has_monitors() {
            ctx.observe(Event::Applied {
                transaction: transaction.clone(),
                state: hash_tree(&self.database.tree),
            });
            if concerns_ephemerals(&transaction) {
                self.report_ephemerals(ctx);
            }
        }

        self.clients
            .on_applied(&transaction, &self.database.tree, ctx);
    }

    fn report_ephemerals(&self, ctx: &mut Ctx) {
        let tree = &self.database.tree;
        ctx.observe(Event::Ephemerals {
            last: tree.last,
            znodes: tree.ephemerals().cloned().collect(),
        });
    }
}

fn concerns_ephemerals(transaction: &Transaction) -> bool {
    let is_ephemeral = |change: &Change| matches!(change, Change::Create { owner: Some(_), .. });
    matches!(transaction.body, Body::CloseSession(_))
        || transaction.changes().iter().any(is_ephemeral)
}

/// Returns this server's end of the connection with each server.
pub(super) fn connect_to_servers<M: Clone>(
    config: &Config,
    incarnation: u64,
) -> Vec<Connection<M>> {
    let servers = 0..config.servers();
    servers.map(|_| Connection::new(incarnation)).collect()
}

pub(super) fn emit_to(peer: NodeId, ctx: &mut Ctx) -> impl FnMut(Segment<Packet>) {
    move |segment| ctx.send(peer, Message::Quorum(segment))
}

fn hash_tree(tree: &Tree) -> u64 {
    name_state(tree.digest(), || {
        vec![("the tree".to_owned(), format!("{tree:?}"))]
    })
}
