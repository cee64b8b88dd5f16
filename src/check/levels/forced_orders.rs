//! Says why a read of causal memory depends on a write.
//!
//! Usually the write is in the causal past of the read. Otherwise, the session has *forced* an order
//! on two concurrent writes to one key: it has read one of them, while the other was visible.

use super::graph::Edge;
use crate::base::HashTable;

/// The dependencies of the reads of one session. A later read of a session has a higher number.
#[derive(Default)]
pub(super) struct ForcedOrders {
    /// For each access, in the order of their derivation. Each has an earlier read than the last.
    dependencies: HashTable<u32, Vec<Dependency>>,
}

struct Dependency {
    first_read: u32,
    /// The access is `from` or causally precedes it, and `first_read` depends on `to`.
    order: Option<Edge>,
}

impl ForcedOrders {
    /// Without `order`, `access` is in the causal past of `first_read`.
    pub(super) fn add_dependency(&mut self, access: u32, first_read: u32, order: Option<Edge>) {
        let known = self.dependencies.get_or_insert_with(access, Vec::new);
        known.push(Dependency { first_read, order });
    }

    /// Lists the forced orders on a path from `write` to `read`. All its other steps are causal.
    pub(super) fn list_between(&self, mut write: u32, read: u32) -> Vec<Edge> {
        let mut orders = Vec::new();
        while let Some(order) = self.find_first_order(write, read) {
            orders.push(order);
            write = order.to;
        }

        orders
    }

    /// The earliest derivation rests only on earlier ones, so no explanation is circular.
    fn find_first_order(&self, write: u32, read: u32) -> Option<Edge> {
        let mut known = self.dependencies.get(&write)?.iter();
        known.find(|one| one.first_read <= read)?.order
    }
}
