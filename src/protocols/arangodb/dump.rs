//! Dump and restore, one shard after another, as `arangodump` and `arangorestore` do.
//!
//! A dump blocks no writes, so its shards are from different points in time. The tool therefore reads each
//! shard but the last one again. If none has changed, the dump is the state at the read of the last shard.
//! Otherwise the tool reports the dump as inconsistent. The dump exists only in the coordinator's memory.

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
    dump: Vec<Arc<Documents>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    Dumping,
    Verifying,
    Restoring,
}

impl DumpTool {
    pub(super) fn new(shards: u32, coordinator: ServerId, reboot_id: u64) -> Self {
        let origin = Origin::Tool { coordinator: coordinator.0 };
        DumpTool {
            shards: shards as usize,
            origin,
            last_request: reboot_id,
            progress: None,
            dump: Vec::new(),
        }
    }

    /// Returns the first request, unless the tool is busy or has no dump to restore.
    pub(super) fn start(&mut self, command: Admin) -> Option<(ShardId, ShardRequest)> {
        match (command, self.progress) {
            (Admin::Dump, None) => {
                self.dump.clear();
                Some(self.create_request(Phase::Dumping, 0))
            }
            (Admin::Restore, None) if !self.dump.is_empty() => Some(self.create_request(Phase::Restoring, 0)),
            _ => None,
        }
    }

    /// Returns the next request.
    pub(super) fn on_result(
        &mut self,
        result: ShardResult,
        ctx: &mut Ctx,
    ) -> Option<(ShardId, ShardRequest)> {
        let (phase, shard) = self.progress.take()?;
        match (phase, result) {
            (Phase::Dumping, ShardResult::Dumped(documents)) => self.dump.push(documents),
            (Phase::Verifying, ShardResult::Dumped(documents)) if documents != self.dump[shard] => {
                ctx.observe(Event::Counted("dumps_inconsistent", 1));
                return None;
            }
            _ => {}
        }
        let (phase, next) = match (phase, shard + 1) {
            (Phase::Dumping, next) if next == self.shards => (Phase::Verifying, 0),
            other => other,
        };
        let finished = match phase {
            Phase::Verifying if next == self.shards - 1 => "dumps_consistent",
            Phase::Restoring if next == self.shards => "restores",
            _ => return Some(self.create_request(phase, next)),
        };
        ctx.observe(Event::Counted(finished, 1));
        None
    }

    fn create_request(&mut self, phase: Phase, shard: ShardId) -> (ShardId, ShardRequest) {
        self.progress = Some((phase, shard));
        self.last_request += 1;
        let action =
            if phase == Phase::Restoring { Action::Restore(self.dump[shard].clone()) } else { Action::Dump };
        (shard, ShardRequest { origin: self.origin, id: RequestId(self.last_request), action })
    }
}
