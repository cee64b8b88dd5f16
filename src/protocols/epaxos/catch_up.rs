//! Truncates the log, and brings a lagging node up to date. The papers leave both out.
//!
//! A node truncates without asking its peers, so a failed peer costs no memory. A lagging node
//! fetches the commits that it has missed, or the store if they are truncated.

use std::rc::Rc;

use super::instance::{Decision, Frontier, Instance, InstanceId};
use super::message::{DiskRecord, Message, Piece};
use super::monitor::Event;
use super::node::EPaxos;
use super::store::Store;
use crate::base::{Draw, NodeId};
use crate::process::Context;

/// The slow path writes three.
const MAX_RECORDS_PER_INSTANCE: usize = 4;

#[derive(Clone, Hash, Default)]
pub(super) struct CatchUp {
    /// The executed instances at the latest snapshot.
    snapshot: Frontier,
    /// The records since then.
    pub(super) records: usize,
    /// Until then, the node waits for the response to its latest request.
    ticks_until_fetch: u32,
    /// The sender, and its pieces so far as one.
    transfer: Option<(NodeId, Piece)>,
}

impl EPaxos {
    pub(super) fn take_snapshot_if_due(&mut self, ctx: &mut Context<Self>) {
        let count_new = |leader| self.log.executed.get(leader) - self.catch_up.snapshot.get(leader);
        let executed: u32 = self.config.node_ids().map(count_new).sum();

        // Recoveries that keep failing add records, but execute nothing.
        let is_bloated = self.catch_up.records > MAX_RECORDS_PER_INSTANCE * (self.log.len() + 1);

        if executed >= self.config.snapshot_every || is_bloated {
            self.take_snapshot(ctx);
        }
    }

    fn take_snapshot(&mut self, ctx: &mut Context<Self>) {
        let executed = self.log.executed;
        let store = Rc::new(self.store.clone());

        let mut records = vec![DiskRecord::Snapshot {
            store,
            executed: Box::new(executed),
        }];
        for (id, entry) in self.log.list_after(executed) {
            if *entry.instance != Instance::default() {
                let instance = Rc::clone(&entry.instance);
                records.push(DiskRecord::Instance { id, instance });
            }
        }
        ctx.compact(records);

        // A peer that lags a little needs no snapshot.
        let mut end = executed;
        for last in executed.iter() {
            end.set(
                last.leader,
                last.number.saturating_sub(self.config.snapshot_every),
            );
        }

        self.catch_up.snapshot = executed;
        self.catch_up.records = 0;
        self.log.truncate(&end);
        self.index_keys();
    }

    pub(super) fn count_max_executed_entries(&self) -> u64 {
        u64::from(self.config.snapshot_every) * u64::from(self.config.nodes + 1)
    }

    pub(super) fn fetch_missed_commits(&mut self, ctx: &mut Context<Self>) {
        if self.catch_up.ticks_until_fetch > 0 {
            self.catch_up.ticks_until_fetch -= 1;
            return;
        }

        self.catch_up
            .transfer
            .take_if(|(sender, _)| !self.peers.is_live(*sender));

        let mut sources = Vec::new();
        for peer in self.peers.list_live() {
            let is_source = match &self.catch_up.transfer {
                Some((sender, _)) => peer.id == *sender,
                None => !self.log.committed.covers(&peer.settled),
            };
            if is_source && !self.is_link_busy(peer.id, ctx) {
                sources.push(peer.id);
            }
        }

        if !sources.is_empty() {
            let source = sources[ctx.random().below(sources.len() as u64) as usize];
            self.fetch(source, ctx);
        }
    }

    fn fetch(&mut self, source: NodeId, ctx: &mut Context<Self>) {
        let request = match self.catch_up.transfer {
            Some((
                sender,
                Piece {
                    transfer,
                    next_key: Some(first_key),
                    ..
                },
            )) if sender == source => Message::FetchPiece {
                transfer,
                first_key,
            },
            _ => Message::Fetch {
                after: self.log.committed,
            },
        };

        ctx.send(source, request);
        self.catch_up.ticks_until_fetch = self.peers.count_ticks_of_round() - 1;
    }

    pub(super) fn on_fetch(&mut self, from: NodeId, after: Frontier, ctx: &mut Context<Self>) {
        if !after.covers(&self.log.truncated) {
            let transfer = ctx.draw_random_number();
            return self.send_piece(from, transfer, 0, ctx);
        }

        // Each row gets a share, because commands depend on all rows.
        let max_bytes = self.config.snapshot_chunk.div_ceil(self.config.nodes);
        let mut decisions = Vec::new();
        let mut has_more = false;

        for leader in self.config.node_ids() {
            let row = self.log.list_row_after(leader, after);
            let mut bytes = 0;

            for (id, entry) in row.take_while(|(_, entry)| entry.instance.is_committed()) {
                if bytes >= max_bytes {
                    has_more = true;
                    break;
                }

                bytes += entry.instance.decision.size();
                decisions.push((id, entry.instance.decision));
            }
        }

        ctx.send(
            from,
            Message::Chosen {
                decisions,
                has_more,
            },
        );
    }

    pub(super) fn on_chosen(
        &mut self,
        from: NodeId,
        decisions: &[(InstanceId, Decision)],
        has_more: bool,
        ctx: &mut Context<Self>,
    ) {
        let before = self.log.committed;
        for (id, decision) in decisions {
            self.learn(*id, decision, ctx);
        }

        // A duplicate must not start a second chain of requests.
        if has_more && self.log.committed != before {
            self.fetch(from, ctx);
        }
    }

    /// The sender keeps no state. Keys are independent, so later pieces may be more recent.
    pub(super) fn send_piece(
        &self,
        to: NodeId,
        transfer: u64,
        first_key: u32,
        ctx: &mut Context<Self>,
    ) {
        let mut piece = Piece {
            transfer,
            first_key,
            next_key: None,
            store: Store {
                no_ops: self.store.no_ops,
                ..Store::default()
            },
            executed: self.log.executed,
        };

        let mut bytes = 0;
        for (key, register) in self.store.registers.range(first_key..) {
            if bytes >= self.config.snapshot_chunk {
                piece.next_key = Some(*key);
                break;
            }

            bytes += register.size();
            piece.store.registers.insert(*key, register.clone());
        }

        ctx.send(to, Message::Piece(Box::new(piece)));
    }

    pub(super) fn on_piece(&mut self, from: NodeId, piece: Piece, ctx: &mut Context<Self>) {
        match &mut self.catch_up.transfer {
            None if piece.first_key == 0 && !self.log.committed.covers(&piece.executed) => {
                self.catch_up.transfer = Some((from, piece));
            }
            // Only `executed` of the first piece holds for all keys.
            Some((_, whole))
                if whole.transfer == piece.transfer && whole.next_key == Some(piece.first_key) =>
            {
                whole.store.registers.extend(piece.store.registers);
                whole.next_key = piece.next_key;
            }
            _ => return,
        }

        match self
            .catch_up
            .transfer
            .take_if(|(_, whole)| whole.next_key.is_none())
        {
            Some((_, whole)) => self.install_snapshot(whole, ctx),
            None => self.fetch(from, ctx),
        }
    }

    fn install_snapshot(
        &mut self,
        Piece {
            store, executed, ..
        }: Piece,
        ctx: &mut Context<Self>,
    ) {
        self.store.merge(store);
        self.log.truncate(&executed);
        self.attempts.retain(|id, _| !executed.contains(*id));

        self.take_snapshot(ctx);
        ctx.observe(Event::InstalledSnapshot { executed });
        self.execute_all(ctx);
    }
}
