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

#[derive(Clone, Debug)]
pub(super) struct AgencyCache {
    pub(super) config: Config,
    pub(super) id: ServerId,
    pub(super) reboot_id: u64,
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

    /// Returns true if the cache has changed.
    pub(super) fn update(&mut self, state: Arc<AgencyState>, ctx: &mut Ctx) -> bool {
        if state.reboot_ids[self.id.index()] < self.reboot_id {
            if self.state.is_none() {
                self.transact(
                    &Transaction::default().set(&state, Entry::RebootId(self.id, self.reboot_id)),
                    ctx,
                );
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
            ctx.send_now(
                agent.node(),
                Message::Heartbeat {
                    revision,
                    lost_shards,
                },
            );
        }
    }

    pub(super) fn transact(&self, transaction: &Transaction, ctx: &mut Ctx) {
        for agent in self.config.agent_ids() {
            ctx.send(
                agent.node(),
                Message::Transact {
                    transaction: transaction.clone(),
                },
            );
        }
    }
}
