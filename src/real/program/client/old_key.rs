//! After a restart, real servers must let clients change a key that they have recovered. A write of a
//! new key does not show that.
//!
//! The changes begin when all clients have made their final reads, so they hide no loss.

use super::recovery::{COMPARISON_PAUSE, MIN_WRITE_ATTEMPTS};
use super::{ClientPool, Context, FINAL_READ_PAUSE, MaelstromClient, NEXT_OPERATION, Phase};

#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum OldKey {
    #[default]
    Untouched,
    /// The run goes on until a client has changed it, or need not.
    Due,
    Settled,
}

impl ClientPool {
    /// Without one of its hosts, a correct cluster may refuse writes.
    fn owes_change_of_old_key(&self) -> bool {
        let Some(servers) = &self.servers else {
            return false;
        };
        let has_restarted = self.is_after_cut()
            || (servers.starts_at_first_write).is_some_and(|starts| starts != servers.starts);

        // A cluster that does not even read or write has failed already.
        let has_failed = self.account.finally_read.is_empty() || self.account.lacks_write;

        has_restarted && servers.has_all_hosts() && !has_failed
    }

    fn settle_old_key(&mut self) {
        self.access_servers().old_key = OldKey::Settled;
    }
}

impl MaelstromClient {
    /// The client has made its final reads.
    pub(super) fn change_old_key(&mut self, ctx: &mut Context) {
        self.phase = Phase::OldKey;
        let mut pool = self.pool.borrow_mut();

        let is_open = (pool.servers.as_ref()).is_some_and(|all| all.old_key != OldKey::Settled);
        if !is_open || !pool.generator.has_old_key() {
            return;
        }

        let have_all_read = pool.finished_clients == pool.clients;
        if have_all_read && !pool.owes_change_of_old_key() {
            return pool.settle_old_key();
        }

        pool.access_servers().old_key = OldKey::Due;
        if !pool.is_reader(ctx.id()) {
            return;
        }
        if !have_all_read {
            return ctx.set_timer(NEXT_OPERATION, COMPARISON_PAUSE);
        }

        if self.last_operations.is_empty() {
            self.last_operations = pool.generator.list_changes_of_old_key().into();
        }
        drop(pool);

        let change = self.last_operations.pop_front();
        self.invoke(change.expect("an old key has changes"), ctx);
    }

    /// After a failure, the changes begin anew: a `cas` expects the value of the write before it.
    pub(super) fn end_change(
        &mut self,
        request: &'static str,
        has_succeeded: bool,
        ctx: &mut Context,
    ) {
        let mut pool = self.pool.borrow_mut();
        if pool.access_servers().old_key == OldKey::Settled {
            return;
        }

        if has_succeeded && self.last_operations.is_empty() {
            return pool.settle_old_key();
        }
        if has_succeeded {
            drop(pool);
            return self.change_old_key(ctx);
        }

        self.last_operations.clear();
        self.failed_changes += 1;

        let is_late = ctx.now() >= pool.access_servers().deadline;
        if is_late && self.failed_changes >= MIN_WRITE_ATTEMPTS {
            pool.account.refused_change = Some(request);
            pool.settle_old_key();
        } else {
            ctx.set_timer(NEXT_OPERATION, FINAL_READ_PAUSE);
        }
    }
}
