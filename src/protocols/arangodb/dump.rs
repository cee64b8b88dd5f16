//! Dump and restore, one shard after another, as `arangodump` and `arangorestore` do.
//!
//! A dump blocks no writes, so its shards are from different points in time. The tool therefore
//! reads each shard but the last one again. If none has changed, the dump is the state at the read
//! of the last shard. Otherwise the tool reports the dump as inconsistent. The dump exists only in
//! the memory of the operator's node.

use std::sync::Arc;

use super::admin::Admin;
use super::ids::{ServerId, ShardId};
use super::message::{Action, Origin, ShardRequest, ShardResult};
use super::monitor::Event;
use super::storage::Documents;
use super::task::Ctx;
use crate::process::RequestId;

#[derive(Clone, Debug)]
pub(super) struct DumpTool {
    /// Number of shards of the collection, at least 1.
    shards: usize,
    /// Identifies the tool to coordinators and shard leaders. It is the same in each incarnation.
    origin: Origin,
    /// The id of the latest request, which its retries keep. The ids continue from the reboot id,
    /// so a leader does not mistake a new restore for a retry.
    last_request: u64,
    /// The phase, and the shard of the open request. `None` between commands.
    progress: Option<(Phase, ShardId)>,
    /// The shards of the dump in progress.
    ///
    /// Invariant: while `Dumping`, it has all shards before that of the open request. Otherwise it
    /// is empty.
    copied: Vec<Arc<Documents>>,
    /// The latest complete dump, indexed by shard id, even if it was inconsistent. Empty before the
    /// first one.
    dump: Vec<Arc<Documents>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// Reads each shard.
    Dumping,
    /// Reads each shard but the last one again, and compares it with the dump.
    Verifying,
    /// Overwrites each shard with the dump.
    Restoring,
}

impl DumpTool {
    pub(super) fn new(shards: u32, node: ServerId, reboot_id: u64) -> Self {
        DumpTool {
            shards: shards as usize,
            origin: Origin::Tool { node: node.0 },
            last_request: reboot_id,
            progress: None,
            copied: Vec::new(),
            dump: Vec::new(),
        }
    }

    /// Ignores the commands for the Agency.
    pub(super) fn start(&mut self, command: Admin) -> Result<(), &'static str> {
        assert!(
            self.progress.is_none(),
            "the tool executes one command at a time"
        );

        match command {
            Admin::Dump => self.enter(Phase::Dumping, 0),
            Admin::Restore if self.dump.is_empty() => return Err("this node has no dump"),
            Admin::Restore => self.enter(Phase::Restoring, 0),
            _ => {}
        }
        Ok(())
    }

    pub(super) fn abort(&mut self) {
        self.progress = None;
        self.copied.clear();
    }

    /// Returns the open request.
    pub(super) fn create_request(&self) -> Option<(ShardId, ShardRequest)> {
        let (phase, shard) = self.progress?;
        let action = if phase == Phase::Restoring {
            Action::Restore(self.dump[shard].clone())
        } else {
            Action::Dump
        };

        let request = ShardRequest {
            origin: self.origin,
            id: RequestId(self.last_request),
            action,
        };
        Some((shard, request))
    }

    /// Handles the result of the open request. Returns true if the command is complete.
    pub(super) fn on_result(&mut self, result: ShardResult, ctx: &mut Ctx) -> bool {
        let (phase, shard) = self
            .progress
            .take()
            .expect("a result belongs to the open request");

        match (phase, result) {
            (Phase::Dumping, ShardResult::Dumped(documents)) => {
                self.on_dumped(shard, documents, ctx);
            }
            (Phase::Verifying, ShardResult::Dumped(documents)) => {
                if documents == self.dump[shard] {
                    self.verify_from(shard + 1, ctx);
                } else {
                    ctx.observe(Event::Counted("dumps_inconsistent", 1));
                }
            }
            (Phase::Restoring, ShardResult::Done(_)) => {
                if shard + 1 < self.shards {
                    self.enter(Phase::Restoring, shard + 1);
                } else {
                    ctx.observe(Event::Counted("restores", 1));
                }
            }
            _ => unreachable!("a dump returns documents, and a restore returns an answer"),
        }

        self.progress.is_none()
    }

    fn on_dumped(&mut self, shard: ShardId, documents: Arc<Documents>, ctx: &mut Ctx) {
        assert!(
            self.copied.len() == shard,
            "the tool copies each shard once, in order"
        );
        self.copied.push(documents);

        if shard + 1 < self.shards {
            self.enter(Phase::Dumping, shard + 1);
        } else {
            self.dump = std::mem::take(&mut self.copied);
            self.verify_from(0, ctx);
        }
    }

    /// The shards before `shard` are unchanged. The last shard needs no second read.
    fn verify_from(&mut self, shard: ShardId, ctx: &mut Ctx) {
        if shard + 1 < self.shards {
            self.enter(Phase::Verifying, shard);
        } else {
            ctx.observe(Event::Counted("dumps_consistent", 1));
        }
    }

    fn enter(&mut self, phase: Phase, shard: ShardId) {
        self.progress = Some((phase, shard));
        self.last_request += 1;
    }
}
