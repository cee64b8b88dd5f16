//! Lets code that numbers its own nodes from 0 print the ids of the cluster.
//!
//! The protocol of a role or of a group calls its first node `NodeId(0)`, whichever node of the
//! cluster that is. While such code formats a text, the `Display` and `Debug` of [`NodeId`]
//! translate each number.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::mem::ManuallyDrop;
use std::rc::Rc;

use super::NodeId;

thread_local! {
    static FIRST_NODE: Cell<u32> = const { Cell::new(0) };
    /// Monitors set the names for each observation, and access is faster without a destructor.
    /// Outside of [`name_nodes_of_group`] the value is `None`, so nothing leaks.
    static GROUP: ManuallyDrop<RefCell<Option<GroupNames>>> =
        const { ManuallyDrop::new(RefCell::new(None)) };
}

/// The names of the members of a group.
#[derive(Clone, Debug)]
pub(crate) enum GroupNames {
    /// Member 1 is `r1`, because `n1` is another node.
    Members,
    /// Each member has the name of its server. If a server has several members, the list repeats.
    Servers(Rc<[NodeId]>),
}

/// Within `format`, `NodeId(0)` prints as the node `first`. The offsets of nested roles add up.
#[inline]
pub(crate) fn name_nodes_of_role<T>(first: u32, format: impl FnOnce() -> T) -> T {
    let _outer = OuterRole(FIRST_NODE.replace(FIRST_NODE.get() + first));
    format()
}

/// Within `format`, each `NodeId` is a member of a group.
#[inline(always)]
pub(crate) fn name_nodes_of_group<T>(names: GroupNames, format: impl FnOnce() -> T) -> T {
    let _role = OuterRole(FIRST_NODE.replace(0));
    let _group = OuterGroup(ManuallyDrop::new(replace_group(Some(names))));
    format()
}

#[inline(always)]
fn replace_group(names: Option<GroupNames>) -> Option<GroupNames> {
    GROUP.with(|group| group.replace(names))
}

pub(super) fn write_node_name(node: NodeId, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let number = u64::from(node.0) + u64::from(FIRST_NODE.get());

    GROUP.with(|group| match &*group.borrow() {
        None => write!(f, "n{number}"),
        Some(GroupNames::Members) => write!(f, "r{number}"),
        Some(GroupNames::Servers(servers)) => {
            write!(f, "n{}", servers[number as usize % servers.len()].0)
        }
    })
}

/// Restores the numbering even after a panic, because a sweep continues on the same thread.
struct OuterRole(u32);

impl Drop for OuterRole {
    #[inline]
    fn drop(&mut self) {
        FIRST_NODE.set(self.0);
    }
}

/// `drop` takes the names, so they need no destructor afterwards.
struct OuterGroup(ManuallyDrop<Option<GroupNames>>);

impl Drop for OuterGroup {
    #[inline(always)]
    fn drop(&mut self) {
        replace_group(self.0.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_node_ids_are_translated() {
        let format = || format!("key n1 on {:?}", [NodeId(1)]);
        let servers = GroupNames::Servers([NodeId(7), NodeId(4)].into());

        assert_eq!(
            name_nodes_of_role(2, || name_nodes_of_role(3, format)),
            "key n1 on [n6]"
        );
        assert_eq!(name_nodes_of_group(servers, format), "key n1 on [n4]");
        assert_eq!(
            name_nodes_of_role(2, || name_nodes_of_group(GroupNames::Members, format)),
            "key n1 on [r1]"
        );
        assert_eq!(format(), "key n1 on [n1]");
    }

    #[test]
    fn panic_restores_the_numbering() {
        let fail = || name_nodes_of_role(2, || std::panic::resume_unwind(Box::new(())));
        assert!(
            std::panic::catch_unwind(|| name_nodes_of_group::<()>(GroupNames::Members, fail))
                .is_err()
        );
        assert_eq!(NodeId(1).to_string(), "n1");
    }
}
