//! Checks stacks that are initially empty. Each value is pushed at most once.
//!
//! A history without pending operations is linearizable if and only if the following conditions
//! hold.
//! 1. Each popped value comes from a push that started before the pop returned.
//! 2. No two pops returned the same value.
//! 3. A pop returns nil only if the stack can be empty at some time during the pop.
//! 4. The pushes and pops have an order in which each pop removes the top value of the stack.
//!
//! The algorithm for the pop order is similar to those of Abdulla et al. (arXiv:2509.17795) and
//! Lee & Mathur (arXiv:2410.04581).
//! 1. Ignore a value if its push and its pop overlap, because the value can leave the stack
//!    immediately.
//! 2. Split the history into periods at the times when the stack can be empty.
//! 3. In each period, find a *bottom value*: a value that can stay at the bottom of the stack.
//! 4. The bottom value is pushed first, so its push must start before any other push ends.
//! 5. The bottom value is popped last, so its pop must end after all other pops have started.
//! 6. If no value can stay at the bottom of the stack, the history is not linearizable.
//! 7. Remove the bottom value from the history, and repeat these steps for the other values.
//!
//! A pending push took effect if a pop returned the value. The checker tries a few ways to assign
//! the pending pops to the remaining values. A value must be popped before its *deadline*: the time
//! at which another pop returns nil, or a value below it on the stack. If the checker finds no
//! legal order, an exhaustive search may be necessary.

use std::cmp::Reverse;

use PendingPopAssumption::{Omitted, PoppedByDeadline, PoppedLater};

use super::prefixes::{ElementLifetime, OperationInterval, PrefixVerdict, QueueOrStackPrefix};
use crate::check::partition::NEVER;

pub(super) fn check_history_prefix(prefix: &QueueOrStackPrefix) -> PrefixVerdict {
    let checker = StackPrefixChecker {
        prefix,
        deadlines: find_pop_deadlines(prefix),
    };
    let mut since = 0;

    for remaining in [PoppedLater, PoppedByDeadline, Omitted] {
        let Some((is_certain, horizon)) = checker.find_contradiction_in_prefix(remaining) else {
            return if remaining == Omitted {
                PrefixVerdict::Unknown
            } else {
                PrefixVerdict::Possible
            };
        };

        since = horizon;
        if is_certain || prefix.pending_removes.is_empty() {
            break;
        }
    }

    PrefixVerdict::Impossible(Some(since))
}

/// For each value that must be popped, returns its deadline and its index in `prefix.left`.
fn find_pop_deadlines(prefix: &QueueOrStackPrefix) -> Vec<(u32, usize)> {
    if prefix.left.is_empty() {
        return Vec::new();
    }

    let mut below: Vec<&ElementLifetime> = prefix.removed.iter().collect();
    below.sort_unstable_by_key(|element| element.add.ret);
    let mut below = below.into_iter().peekable();

    // The tree stores `NEVER - ret` for each pop, so the earliest return has the largest number.
    let mut pops = MaximumSegmentTree::new(prefix.end as usize + 1);
    for pop in &prefix.found_empty {
        pops.update_segment_tree(pop.call as usize, NEVER - pop.ret);
    }

    let mut deadlines = Vec::new();
    for (place, (push, _)) in prefix.left.iter().enumerate() {
        while let Some(element) = below.next_if(|element| element.add.ret < push.call) {
            pops.update_segment_tree(element.remove.call as usize, NEVER - element.remove.ret);
        }
        let earliest = pops.find_range_maximum(push.ret as usize, prefix.end as usize + 1);
        if earliest > 0 {
            deadlines.push((NEVER - earliest, place));
        }
    }

    deadlines.sort_unstable();
    deadlines
}

/// A prefix does not show which values the pending pops remove, so the checker makes assumptions.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PendingPopAssumption {
    /// Assumes that a pop that is pending at the end of the prefix has removed the value that it
    /// returns later.
    PoppedLater,
    /// The pending pops first remove the values with the earliest deadlines.
    PoppedByDeadline,
    /// The checker ignores values that no completed pop returned.
    Omitted,
}

struct StackPrefixChecker<'a> {
    prefix: &'a QueueOrStackPrefix,
    deadlines: Vec<(u32, usize)>,
}

impl StackPrefixChecker<'_> {
    /// Estimates when the violation occurs. The `bool` is true if no pending pop can prevent the
    /// violation.
    fn find_contradiction_in_prefix(&self, remaining: PendingPopAssumption) -> Option<(bool, u32)> {
        let settled = |deadline| self.prefix.guess_time_of_violation(deadline);
        let pops = match self.assign_pending_pops(remaining) {
            Ok(pops) => pops,
            Err(deadline) => return Some((remaining == PoppedByDeadline, settled(deadline))),
        };
        let left = self.prefix.left.iter().zip(pops);
        let left = left.map(|(&(add, _), remove)| ElementLifetime { add, remove });
        let all = self.prefix.removed.iter().copied().chain(left);
        let elements: Vec<_> = all
            .filter(|element| element.add.ret < element.remove.call)
            .collect();
        let present = elements
            .iter()
            .map(|element| (element.add.ret, element.remove.call));

        if let Some(returned) = self.prefix.find_wrong_nil_result(present) {
            return Some((remaining == Omitted, settled(returned)));
        }

        let PopOrderConflict {
            elements,
            popped,
            since,
        } = find_pop_order_conflict(elements)?;
        let is_certain = elements.iter().all(|element| element.remove.ret != NEVER);
        let are_popped = elements.iter().all(|element| element.remove.ret <= since);

        Some((
            is_certain,
            if are_popped {
                since
            } else {
                settled(popped).max(since)
            },
        ))
    }

    /// The error contains the deadline of a value that no pending pop can remove in time.
    fn assign_pending_pops(
        &self,
        remaining: PendingPopAssumption,
    ) -> Result<Vec<OperationInterval>, u32> {
        if remaining == Omitted {
            return Ok(Vec::new());
        }

        let QueueOrStackPrefix {
            left,
            pending_removes,
            end,
            ..
        } = self.prefix;
        let at_the_end = OperationInterval {
            call: *end,
            ret: NEVER,
        };

        let later =
            |pop: Option<OperationInterval>| if remaining == PoppedLater { pop } else { None };
        let mut pops: Vec<_> = left
            .iter()
            .map(|&(_, pop)| later(pop).unwrap_or(at_the_end))
            .collect();
        let mut assigned: Vec<u32> = left
            .iter()
            .filter_map(|&(_, pop)| Some(later(pop)?.call))
            .collect();
        assigned.sort_unstable();

        let mut free = pending_removes
            .iter()
            .filter(|&call| assigned.binary_search(call).is_err());
        for &(deadline, place) in &self.deadlines {
            if pops[place] == at_the_end {
                let call = *free
                    .next()
                    .filter(|&&call| call < deadline)
                    .ok_or(deadline)?;
                pops[place] = OperationInterval { call, ret: NEVER };
            }
        }

        Ok(pops)
    }
}

struct PopOrderConflict {
    elements: Vec<ElementLifetime>,
    /// The earliest time at which every value that can be at the bottom of the stack has been
    /// popped.
    popped: u32,
    /// The time from which `elements` has no legal order, unless a pending pop removes one of the
    /// elements.
    since: u32,
}

/// Each push must return before the matching pop is called.
fn find_pop_order_conflict(mut elements: Vec<ElementLifetime>) -> Option<PopOrderConflict> {
    elements.sort_unstable_by_key(|element| element.add.ret);
    let mut left = RemainingStackValues::new(&elements);
    let mut ranges = vec![(0, elements.len())];
    while let Some((start, end)) = ranges.pop() {
        let first = left.find_next_unchecked_value(start);
        if first >= end {
            continue;
        }

        let (next, period_end) = left.find_end_of_nonempty_period(first);
        let Some(lowest) = left.find_bottom_value(first, next, period_end) else {
            return Some(left.find_conflicting_values(first));
        };

        left.mark_as_checked(lowest);
        ranges.extend([(next, end), (first, next)]);
    }

    None
}

struct RemainingStackValues<'a> {
    /// The pushes are sorted by the time of their return.
    elements: &'a [ElementLifetime],
    /// A disjoint-set forest finds the next remaining value after each index.
    next: Vec<usize>,
    pop_calls: MaximumSegmentTree,
    /// Lists values that are not yet candidates for the bottom value, from the latest to the
    /// earliest push.
    later_pushes: Vec<usize>,
    /// The pop time of each value that could be at the bottom of the stack.
    candidates: MaximumSegmentTree,
}

impl<'a> RemainingStackValues<'a> {
    fn new(elements: &'a [ElementLifetime]) -> Self {
        let next = (0..=elements.len()).collect();
        let candidates = MaximumSegmentTree::new(elements.len());
        let mut pop_calls = MaximumSegmentTree::new(elements.len());
        for (place, element) in elements.iter().enumerate() {
            pop_calls.update_segment_tree(place, element.remove.call);
        }

        let mut later_pushes: Vec<usize> = (0..elements.len()).collect();
        later_pushes.sort_unstable_by_key(|&place| Reverse(elements[place].add.call));
        RemainingStackValues {
            elements,
            next,
            pop_calls,
            later_pushes,
            candidates,
        }
    }

    fn find_next_unchecked_value(&mut self, mut place: usize) -> usize {
        while self.next[place] != place {
            self.next[place] = self.next[self.next[place]];
            place = self.next[place];
        }
        place
    }

    /// A period ends when the stack can be empty. Returns the index of the first value of the next
    /// period, and the end of the period that starts with the value `first`.
    fn find_end_of_nonempty_period(&self, first: usize) -> (usize, u32) {
        let mut next = first + 1;
        let mut end = self.elements[first].remove.call;
        loop {
            let pushed =
                next + self.elements[next..].partition_point(|element| element.add.ret < end);
            if pushed == next {
                return (next, end);
            }
            end = end.max(self.pop_calls.find_range_maximum(next, pushed));
            next = pushed;
        }
    }

    /// The bottom value must stay in the stack during the whole period.
    fn find_bottom_value(&mut self, first: usize, next: usize, period_end: u32) -> Option<usize> {
        let elements = self.elements;
        // A candidate for the bottom value of one period remains a candidate for all later periods.
        let is_candidate = |place: &mut usize| elements[*place].add.call < elements[first].add.ret;
        while let Some(place) = self.later_pushes.pop_if(is_candidate) {
            self.candidates
                .update_segment_tree(place, elements[place].remove.ret);
        }
        self.candidates
            .find_number_above_limit(period_end, first, next)
    }

    /// Returns values for which no order of pushes and pops is legal. The returned values keep the
    /// stack nonempty from the first push to the last pop.
    fn find_conflicting_values(&mut self, first: usize) -> PopOrderConflict {
        let elements = self.elements;
        let a = self.elements[first].add.ret;
        let mut conflict = PopOrderConflict {
            elements: Vec::new(),
            popped: 0,
            since: 0,
        };
        let mut last = first;
        let mut at = first;

        loop {
            let element = elements[last];
            conflict.elements.push(element);

            if element.add.call < a {
                conflict.popped = conflict.popped.max(element.remove.ret);
            }

            conflict.since = conflict.popped.max(element.add.ret);

            // The last pop of the period always ends the loop.
            if conflict.popped < element.remove.call {
                return conflict;
            }

            while elements
                .get(at)
                .is_some_and(|other| other.add.ret < element.remove.call)
            {
                last = if elements[at].remove.call > elements[last].remove.call {
                    at
                } else {
                    last
                };
                at = self.find_next_unchecked_value(at + 1);
            }
        }
    }

    fn mark_as_checked(&mut self, place: usize) {
        self.next[place] = place + 1;
        self.pop_calls.reset_segment_tree_leaf(place);
        self.candidates.reset_segment_tree_leaf(place);
    }
}

/// Finds the maximum of a range of numbers in logarithmic time. All numbers are initially 0.
pub(super) struct MaximumSegmentTree {
    /// The tree node `i` has the children `2 i` and `2 i + 1`. The second half of `tree` contains
    /// the leaves.
    tree: Vec<u32>,
}

impl MaximumSegmentTree {
    pub(super) fn new(length: usize) -> Self {
        MaximumSegmentTree {
            tree: vec![0; 2 * length.next_power_of_two()],
        }
    }

    pub(super) fn update_segment_tree(&mut self, place: usize, value: u32) {
        let mut node = self.tree.len() / 2 + place;
        while node > 0 && self.tree[node] < value {
            self.tree[node] = value;
            node /= 2;
        }
    }

    fn reset_segment_tree_leaf(&mut self, place: usize) {
        let mut node = self.tree.len() / 2 + place;
        self.tree[node] = 0;
        while node > 1 {
            node /= 2;
            self.tree[node] = self.tree[2 * node].max(self.tree[2 * node + 1]);
        }
    }

    /// Returns an index in `start..end` whose number exceeds `limit`.
    fn find_number_above_limit(&self, limit: u32, start: usize, end: usize) -> Option<usize> {
        let leaves = self.tree.len() / 2;
        let is_above = |node: usize| self.tree[node] > limit;
        let mut node = self
            .list_tree_nodes_of_range(start, end)
            .find(|&node| is_above(node))?;

        while node < leaves {
            node = if is_above(2 * node) {
                2 * node
            } else {
                2 * node + 1
            };
        }

        Some(node - leaves)
    }

    pub(super) fn find_range_maximum(&self, start: usize, end: usize) -> u32 {
        self.list_tree_nodes_of_range(start, end)
            .map(|node| self.tree[node])
            .max()
            .unwrap_or(0)
    }

    fn list_tree_nodes_of_range(&self, start: usize, end: usize) -> impl Iterator<Item = usize> {
        let leaves = self.tree.len() / 2;
        let mut from = leaves + start;
        let mut to = leaves + end;
        std::iter::from_fn(move || {
            while from < to {
                if from % 2 == 1 {
                    from += 1;
                    return Some(from - 1);
                }
                if to % 2 == 1 {
                    to -= 1;
                    return Some(to);
                }

                from /= 2;
                to /= 2;
            }

            None
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::check_property;

    #[test]
    fn tree_finds_maximum_of_range() {
        fn segment_tree_behaves_like_array(
            raised: Vec<(u8, u8)>,
            cleared: Vec<u8>,
            start: u8,
            end: u8,
            limit: u8,
        ) -> bool {
            let mut tree = MaximumSegmentTree::new(256);
            let mut array = [0; 256];
            for (place, value) in raised {
                let place = place.into();
                let value = value.into();
                tree.update_segment_tree(place, value);
                array[place] = array[place].max(value);
            }

            for place in cleared {
                tree.reset_segment_tree_leaf(place.into());
                array[usize::from(place)] = 0;
            }

            let start = usize::from(start);
            let end = usize::from(end);
            let limit = u32::from(limit);
            let range = array.get(start..end).unwrap_or(&[]);
            let is_above = |place: usize| (start..end).contains(&place) && array[place] > limit;

            tree.find_range_maximum(start, end) == range.iter().copied().max().unwrap_or(0)
                && tree
                    .find_number_above_limit(limit, start, end)
                    .map_or(!(start..end).any(is_above), is_above)
        }

        check_property(
            100,
            segment_tree_behaves_like_array as fn(Vec<(u8, u8)>, Vec<u8>, u8, u8, u8) -> bool,
        );
    }
}
