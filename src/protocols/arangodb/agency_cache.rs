//! A server's copy of the Agency's data (`Cluster/AgencyCache.cpp`), its heartbeats, and its
//! transactions.
//!
//! Heartbeats and transactions go to all agents, and only the leader handles them. The leader sends
//! each new revision to the servers that have sent it a heartbeat, which models long polling.

use std::sync::Arc;

use super::config::Config;
use super::ids::ServerId;
use super::message::Message;
use super::store::{AgencyState, Entry, Transaction};
use super::task::Ctx;

/// The connection of one running task to the Agency. Each launch begins with an empty cache.
#[derive(Clone, Debug)]
pub(super) struct AgencyCache {
    /// The settings of the cluster, with the timers of this node.
    pub(super) config: Config,
    /// The server that owns the cache.
    pub(super) id: ServerId,
    /// Identifies this launch of the task. It is higher than that of every earlier launch.
    pub(super) reboot_id: u64,
    /// The received state with the highest revision. It may lag behind the Agency without a limit.
    ///
    /// Invariant: the state contains `reboot_id`, so it is newer than all that the server knew
    /// before its start.
    state: Option<Arc<AgencyState>>,
}

impl AgencyCache {
    pub(super) fn new(config: &Config, id: ServerId, reboot_id: u64) -> Self {
        AgencyCache {
            config: *config,
            id,
            reboot_id,
            state: None,
        }
    }

    /// Returns `None` until the Agency has registered the start of this server.
    pub(super) fn state(&self) -> Option<&Arc<AgencyState>> {
        self.state.as_ref()
    }

    /// Returns true if the cache has changed. If the Agency does not know this start of the server
    /// yet, registers it instead.
    pub(super) fn update(&mut self, state: Arc<AgencyState>, ctx: &mut Ctx) -> bool {
        let registered = state.reboot_ids[self.id.index()];
        debug_assert!(
            registered <= self.reboot_id,
            "the Agency knows no later start of a server than the running one"
        );

        if registered < self.reboot_id {
            if self.state.is_none() {
                let entry = Entry::RebootId(self.id, self.reboot_id);
                self.transact(&Transaction::default().set(&state, entry), ctx);
            }
            return false;
        }

        let is_newer = self
            .state
            .as_ref()
            .is_none_or(|known| known.revision < state.revision);
        if is_newer {
            self.state = Some(state);
        }
        is_newer
    }

    pub(super) fn send_heartbeat(&self, lost_shards: u64, ctx: &mut Ctx) {
        let revision = self.state.as_ref().map_or(0, |state| state.revision);
        for agent in self.config.agent_ids() {
            let heartbeat = Message::Heartbeat {
                revision,
                lost_shards,
            };
            ctx.send_now(agent.node(), heartbeat);
        }
    }

    /// Sends `transaction` once. There is no response: a later state shows whether it succeeded.
    pub(super) fn transact(&self, transaction: &Transaction, ctx: &mut Ctx) {
        assert!(
            !transaction.preconditions.is_empty(),
            "a transaction has a precondition, because it can arrive late or twice"
        );

        for agent in self.config.agent_ids() {
            let transaction = transaction.clone();
            ctx.send(agent.node(), Message::Transact { transaction });
        }
    }
}
