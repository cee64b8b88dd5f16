//! Limits the number of nodes that are down at the same time: the key `max_down` of a protocol or
//! of `[swarm]`.
//!
//! A node is *down* if it has crashed, if it runs but does not take part, or if a disk error or
//! its exit is about to stop it. Paused and partitioned nodes keep their state, so they are not down.
//!
//! The limit does not cover nodes that an admin command or the protocol itself stops. They count as
//! down, but the simulator cannot foresee them.

use std::fmt;

use super::choose_random_nodes;
use super::faulted_world::FaultedWorld;
use crate::base::{NodeId, RandomStreamId, SimTime};
use crate::engine::world::World;
use crate::process::{Process, format_node_list};

/// The first time at which a scripted fault left more nodes down than `max_down` allows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ExceededMaxDown {
    at: SimTime,
    /// The kind of the fault.
    kind: &'static str,
    /// Has more than `max_down` nodes, sorted by id.
    down: Vec<NodeId>,
    max_down: usize,
}

impl fmt::Display for ExceededMaxDown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "at {}, a scripted `{}` left {} down or recovering, but the protocol needs to \
             survive only `max_down = {}`",
            self.at.since(SimTime::ZERO),
            self.kind,
            format_node_list(&self.down),
            self.max_down
        )
    }
}

impl dyn FaultedWorld + '_ {
    /// Removes the `targets` of a random fault that exceed the limit. A scripted fault keeps its
    /// targets, and the run records that it exceeded the limit.
    pub(super) fn apply_max_down(&mut self, index: u32, targets: &mut Vec<NodeId>) {
        let fault = &self.env().schedule.faults[index as usize];
        let Some(max_down) = self.env().schedule.max_down else {
            return;
        };
        if !fault.action.takes_nodes_down() || targets.is_empty() {
            return;
        }

        let mut down = self.list_down_nodes();
        let mut up = targets.clone();
        up.retain(|node| !down.contains(node));
        if down.len() + up.len() <= max_down {
            return;
        }

        if fault.is_scripted() {
            down.extend(up);
            down.sort_unstable();
            let exceeded = ExceededMaxDown {
                at: self.env().now,
                kind: fault.action.kind(),
                down,
                max_down,
            };
            self.env_mut()
                .schedule
                .exceeded_max_down
                .get_or_insert(exceeded);
            return;
        }

        // Above the limit, even the crash of a recovering node could destroy the last copy of data.
        let Some(room) = max_down.checked_sub(down.len()) else {
            return targets.clear();
        };

        // The first nodes of a target such as `all` would always be the same ones.
        let stream = RandomStreamId::Nemesis(index);
        let chosen = choose_random_nodes(
            up,
            room,
            &mut self.env_mut().decisions.random_stream(stream),
        );
        targets.retain(|node| down.contains(node) || chosen.contains(node));
    }

    /// Adds nodes to `healthy`, which stays sorted, until the remaining nodes and the nodes that
    /// are down fit the limit together. A recovering node needs the help of the others, and a node
    /// that stays isolated helps as little as a crashed one.
    pub(super) fn recover_nodes_above_max_down(&self, healthy: &mut Vec<NodeId>) {
        let Some(max_down) = self.env().schedule.max_down else {
            return;
        };

        let down = self.list_down_nodes();
        let room = max_down.saturating_sub(down.len());
        let failing = self
            .view()
            .filter_nodes(&|node| !healthy.contains(&node) && !down.contains(&node));

        healthy.extend(failing.into_iter().skip(room));
        healthy.sort_unstable();
    }
}

impl<P: Process, C> World<P, C> {
    /// Call this function before the first event. `None` sets no limit.
    pub(crate) fn set_max_down(&mut self, max_down: Option<u32>) {
        self.core.env.schedule.max_down = max_down.map(|nodes| nodes as usize);
    }

    /// Returns true if `node` is down already, or if the limit allows one more node.
    #[cold]
    pub(in crate::engine) fn may_take_down(&self, node: NodeId) -> bool {
        self.core.env.schedule.max_down.is_none_or(|max_down| {
            let down = self.list_down_nodes();
            down.len() + usize::from(!down.contains(&node)) <= max_down
        })
    }

    pub(super) fn list_down_nodes(&self) -> Vec<NodeId> {
        self.view().filter_nodes(&|node| {
            !self.process(node).is_some_and(P::takes_part)
                || self.awaits_disk_error(node)
                || self.core.env.exits.is_stopping(node)
        })
    }

    /// Most protocols stop a node after a disk error.
    fn awaits_disk_error(&self, node: NodeId) -> bool {
        let Some(writes) = self.core.nodes[node.index()].writes.as_ref() else {
            return false;
        };

        writes.disk.faults.will_fail_writes(self.core.env.now)
            || writes.completed.iter().any(|(_, result)| result.is_err())
    }
}
