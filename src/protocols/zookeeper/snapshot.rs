//! Copies the tree while the server goes on to change it.

use super::tree::HashedZnode;
use super::{Path, Tree};
use crate::base::SimDuration;

/// A snapshot in progress. It has the zxid and the sessions of its start, and each znode as it was
/// when the copy reached it.
#[derive(Clone, Debug)]
pub(super) struct FuzzySnapshot {
    without_znodes: Tree,
    /// The copies so far, in the order of their paths.
    znodes: Vec<(Path, HashedZnode)>,
    znodes_per_step: usize,
    /// The time between two steps.
    pub(super) step_time: SimDuration,
}

/// Shorter steps would only cost events.
const MIN_STEP_TIME: SimDuration = SimDuration::from_us(100);

impl FuzzySnapshot {
    pub(super) fn begin(tree: &Tree, time_per_znode: SimDuration) -> Self {
        let znodes_per_step = MIN_STEP_TIME.as_ns().div_ceil(time_per_znode.as_ns());
        FuzzySnapshot {
            without_znodes: tree.copy_without_znodes(),
            znodes: Vec::with_capacity(tree.count_znodes()),
            znodes_per_step: znodes_per_step as usize,
            step_time: time_per_znode * znodes_per_step,
        }
    }

    /// Returns true if the snapshot is complete.
    pub(super) fn take_step(&mut self, tree: &Tree) -> bool {
        self.copy_znodes(tree, self.znodes_per_step)
    }

    /// Returns true if the snapshot is complete.
    pub(super) fn copy_znodes(&mut self, tree: &Tree, count: usize) -> bool {
        let cursor = self.znodes.last().map(|(path, _)| path);
        let mut remaining = tree.znodes_after(cursor);
        for (path, znode) in remaining.by_ref().take(count) {
            self.znodes.push((path.clone(), *znode));
        }
        remaining.next().is_none()
    }

    /// The snapshot must be complete.
    pub(super) fn into_tree(self) -> Tree {
        self.without_znodes.with_znodes(self.znodes)
    }
}
