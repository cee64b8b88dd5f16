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
    shards: usize,
    origin: Origin,
    last_request: u64,
    /// The phase, and the shard of the open request.
    progress: Option<(Phase, ShardId)>,
    /// The shards of the dump in progress.
    copied: Vec<Arc<Documents>>,
    /// The latest complete dump.
    dump: Vec<Arc<Documents>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    Dumping,
    Verifying,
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

        Some((
            shard,
            ShardRequest {
                origin: self.origin,
                id: RequestId(self.last_request),
                action,
            },
        ))
    }

    /// Handles the result of the open request. Returns true if the command is complete.
    pub(super) fn on_result(&mut self, result: ShardResult, ctx: &mut Ctx) -> bool {
        let (phase, shard) = self
            .progress
            .take()
            .expect("a result belongs to the open request");
        match (phase, result) {
            (Phase::Dumping, ShardResult::Dumped(documents)) => self.copied.push(documents),
            (Phase::Verifying, ShardResult::Dumped(documents)) if documents != self.dump[shard] => {
                ctx.observe(Event::Counted("dumps_inconsistent", 1));
                return true;
            }
            _ => {}
        }

        let (phase, next) = match (phase, shard + 1) {
            (Phase::Dumping, next) if next == self.shards => {
                self.dump = std::mem::take(&mut self.copied);
                (Phase::Verifying, 0)
            }
            other => other,
        };

        match phase {
            Phase::Verifying if next == self.shards - 1 => {
                ctx.observe(Event::Counted("dumps_consistent", 1));
            }
            Phase::Restoring if next == self.shards => ctx.observe(Event::Counted("restores", 1)),
            _ => self.enter(phase, next),
        }

        self.progress.is_none()
    }

    fn enter(&mut self, phase: Phase, shard: ShardId) {
        self.progress = Some((phase, shard));
        self.last_request += 1;
    }
}
