//! The resource that the lock protects, such as a file server. It knows nothing of ZooKeeper but the
//! order of tokens.

use super::WorkerEvent;
use super::worker::report;
use crate::base::{Damaged, JournalId, NodeId, Ticket};
use crate::process::{Boot, Payload};
use crate::protocols::zookeeper::{Bug, Config, Ctx, Path, Record, Zxid};

/// A worker uses the resource. The message has no response, and the worker does not repeat it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Access {
    /// The sender.
    pub worker: NodeId,
    /// The znode with which the worker has acquired the lock. Only the checks read it.
    pub znode: Path,
    /// The fencing token.
    pub token: Zxid,
}

impl Payload for Access {
    const KINDS: &'static [&'static str] = &["Access"];

    fn kind(&self) -> &'static str {
        Self::KINDS[0]
    }
}

#[derive(Clone, Debug)]
pub(super) struct Resource {
    config: Config,
    /// The greatest token so far.
    fence: Zxid,
    /// The write of `fence`, until it is durable.
    unsynced: Option<Ticket>,
    /// The accesses that wait for `unsynced`, in the order of their tokens.
    waiting: Vec<Access>,
}

impl Resource {
    /// Returns `None` if the disk is corrupt, because the fence is then unknown.
    pub(super) fn recover(config: &Config, mut boot: Boot<Record>) -> Option<Self> {
        let mut fence = Zxid::default();
        for record in boot.take(JournalId::default()) {
            match record {
                Ok(Record::Fence(token)) => fence = token,
                Err(Damaged::Torn) => {}
                _ => return None,
            }
        }

        Some(Resource {
            config: *config,
            fence,
            unsynced: None,
            waiting: Vec::new(),
        })
    }

    pub(super) fn on_access(&mut self, access: Access, ctx: &mut Ctx) {
        if self.config.fencing && access.token < self.fence {
            return report(WorkerEvent::Refused(access), ctx);
        }

        if self.config.fencing && access.token > self.fence {
            self.fence = access.token;
            if !self.config.has_bug(Bug::ForgetsFence) {
                self.unsynced = Some(ctx.write(Record::Fence(self.fence)));
            }
        }

        match self.unsynced {
            Some(_) => self.waiting.push(access),
            None => report(WorkerEvent::Accepted(access), ctx),
        }
    }

    pub(super) fn on_durable(&mut self, write: Ticket, ctx: &mut Ctx) {
        if self.unsynced.take_if(|latest| *latest == write).is_some() {
            for access in self.waiting.drain(..) {
                report(WorkerEvent::Accepted(access), ctx);
            }
        }
    }
}
