//! Reconstructs the committed history from the observations of the servers.

use std::sync::Arc;

use super::{Body, Position, SessionId, Transaction, Zxid};
use crate::base::HashTable;

/// The transactions that some server has shown to its clients.
#[derive(Clone, Default, Debug)]
pub(super) struct CommittedHistory {
    /// The logged transactions that no server has shown yet.
    proposed: HashTable<Zxid, Arc<Transaction>>,
    /// `committed[i - 1]` has the index `i`. An entry is `None` if a crash has discarded all reports
    /// of the transaction, which is possible with a single voter.
    committed: Vec<Option<Arc<Transaction>>>,
    /// The transaction that has ended each session.
    session_ends: HashTable<SessionId, Position>,
    pub(super) expired_sessions: u64,
}

impl CommittedHistory {
    pub(super) fn on_appended(&mut self, transaction: &Arc<Transaction>) {
        if transaction.position().index > self.committed.len() as u64 {
            self.proposed
                .get_or_insert_with(transaction.zxid, || transaction.clone());
        }
    }

    /// A server shows the history up to `last`, which can commit many transactions at once.
    pub(super) fn extend_to(&mut self, last: Position) {
        let known = self.committed.len();
        if last.index as usize <= known {
            return;
        }
        self.committed.resize(last.index as usize, None);

        let mut next = last;
        while next.index as usize > known
            && let Some(transaction) = self.proposed.remove(&next.zxid)
        {
            if let Body::CloseSession(_) = transaction.body {
                self.session_ends.insert(transaction.session, next);
                self.expired_sessions += u64::from(transaction.origin.is_none());
            }

            let place = next.index as usize - 1;
            next = transaction.previous;
            if let Some(entry) = self.committed.get_mut(place) {
                *entry = Some(transaction);
            }
        }
    }

    /// Lists the committed transactions in their order, with `None` for one without a report.
    pub(super) fn transactions(&self) -> &[Option<Arc<Transaction>>] {
        &self.committed
    }

    pub(super) fn find_session_end(&self, session: SessionId) -> Option<Position> {
        self.session_ends.get(&session).copied()
    }
}
