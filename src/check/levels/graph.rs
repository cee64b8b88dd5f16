//! Finds cycles of ordering constraints between accesses.
//!
//! An edge from `a` to `b` means that access `a` precedes access `b`. A cycle violates the
//! consistency level. Each cycle contains an edge that leads backward in the causal order. Few
//! edges lead backward, so the search for cycles skips most accesses.

use std::collections::VecDeque;

use petgraph::algo::kosaraju_scc;
use petgraph::graph::DiGraph;

use super::accesses::{KeyAccesses, NONE};
use crate::base::HashTable;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Edge {
    pub(super) from: u32,
    pub(super) to: u32,
    /// The access `proof` proves that `from` precedes `to`.
    pub(super) proof: u32,
    pub(super) reason: EdgeReason,
}

/// The number in an [`EdgeReason`] is the index of the session that read or wrote version `from`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum EdgeReason {
    WriteThenWrite,
    ReadThenWrite,
    WriteThenRead,
    ReadThenRead,
    /// A session saw a later write by the writer of version `from`, and then read version `to`.
    ReadAfterLaterWrite(u32),
    /// A session saw a write that depends on version `from`, and then read version `to`.
    ReadAfterDependentWrite(u32),
    /// A session saw a write that depends on version `from`, and then wrote version `to`.
    WriteAfterDependentWrite(u32),
    /// The read of version `to` depends on the write of version `from`: causally, or in causal
    /// memory also through [`ForcedOrders`](super::forced_orders::ForcedOrders).
    CausalPast(u32),
    SessionOrder,
    ReadsFrom,
}

pub(super) fn list_causal_edges(accesses: &KeyAccesses<'_>) -> Vec<Edge> {
    let edge = |from, to, reason| Edge {
        from,
        to,
        proof: to,
        reason,
    };

    let pairs = accesses
        .sessions
        .iter()
        .flat_map(|session| session.windows(2));
    let session_order = pairs.map(|pair| edge(pair[0], pair[1], EdgeReason::SessionOrder));
    let reads = (0..)
        .zip(&accesses.all)
        .filter(|(_, access)| access.is_read);
    let reads = reads
        .map(|(read, _)| (accesses.find_write(read), read))
        .filter(|&(write, _)| write != NONE);

    session_order
        .chain(reads.map(|(write, read)| edge(write, read, EdgeReason::ReadsFrom)))
        .collect()
}

/// Returns the reads by which `write` causally precedes `last`, which may be the last of them. The
/// path changes its session as rarely as possible, and not at all if the result is empty.
pub(super) fn find_causal_path(accesses: &KeyAccesses<'_>, write: u32, last: u32) -> Vec<u32> {
    // The search goes backward, and enters a session at the write of a value that was read.
    let mut entries = VecDeque::from([(last, NONE)]);
    let mut later_reads: HashTable<u32, u32> = HashTable::new();
    let mut searched = vec![0; accesses.sessions.len()];

    while let Some((entry, mut read)) = entries.pop_front() {
        let session = accesses[entry].session as usize;
        let end = accesses[entry].position as usize + 1;

        if accesses[write].session as usize == session && write <= entry {
            let mut reads = Vec::new();
            while let Some(&later) = later_reads.get(&read) {
                reads.push(read);
                read = later;
            }
            return reads;
        }

        let start = searched[session].min(end);
        searched[session] = searched[session].max(end);

        for &access in &accesses.sessions[session][start..end] {
            let source = accesses.find_write(access);
            if accesses[access].is_read && source != NONE {
                later_reads.insert(access, read);
                entries.push_back((source, access));
            }
        }
    }

    Vec::new()
}

/// A write precedes all reads of the written value, except on a causal cycle.
#[derive(Debug, Default)]
pub(super) struct CausalOrder {
    pub(super) all: Vec<u32>,
    /// Contains the position of each access in the list `all`.
    pub(super) rank: Vec<u32>,
    /// Reads on a causal cycle, in ascending order. These reads are violations, and add no
    /// constraints.
    pub(super) cyclic_reads: Vec<u32>,
    /// For each access, contains the number of its session and key in `pair_numbers`.
    pub(super) pair: Vec<u32>,
    pub(super) pair_numbers: HashTable<(u32, u32), u32>,
}

impl CausalOrder {
    pub(super) fn new(accesses: &KeyAccesses<'_>) -> Self {
        let mut order = CausalOrder {
            rank: vec![NONE; accesses.all.len()],
            ..CausalOrder::default()
        };
        for access in &accesses.all {
            let next = order.pair_numbers.len() as u32;
            order.pair.push(
                *order
                    .pair_numbers
                    .get_or_insert_with((access.session, access.key), || next),
            );
        }

        let mut builder = CausalOrderBuilder {
            accesses,
            order,
            waiting_sessions: HashTable::new(),
            next: vec![0; accesses.sessions.len()],
            ready_sessions: Vec::new(),
        };

        builder.sort_accesses_causally();
        builder.order
    }
}

struct CausalOrderBuilder<'a> {
    accesses: &'a KeyAccesses<'a>,
    order: CausalOrder,
    waiting_sessions: HashTable<u32, Vec<u32>>,
    next: Vec<usize>,
    ready_sessions: Vec<u32>,
}

impl CausalOrderBuilder<'_> {
    /// Sorts the accesses by invocation. A read comes after the write of the returned value.
    fn sort_accesses_causally(&mut self) {
        let count = self.accesses.all.len() as u32;
        for access in 0..count {
            let session = self.accesses[access].session;
            if self.find_next_access(session) == Some(access) {
                self.add_unblocked_accesses_to_order(session, access);
            }
        }

        if self.order.all.len() < count as usize {
            let edges = list_causal_edges(self.accesses);
            let pairs: Vec<(u32, u32)> = edges.iter().map(|edge| (edge.from, edge.to)).collect();
            let component = find_strongly_connected_components(&pairs);
            let reads = edges
                .iter()
                .filter(|edge| edge.reason == EdgeReason::ReadsFrom);
            let cyclic = reads.filter(|edge| component(edge.from) == component(edge.to));
            self.order.cyclic_reads = cyclic.map(|edge| edge.to).collect();
        }

        // No order satisfies a causal cycle, so the builder puts some reads before the write of
        // their value.
        while self.order.all.len() < count as usize {
            for read in self.order.cyclic_reads.clone() {
                let session = self.accesses[read].session;
                if self.find_next_access(session) == Some(read) {
                    self.add_access_to_order(read);
                    self.add_unblocked_accesses_to_order(session, count);
                }
            }
        }
    }

    fn find_next_access(&self, session: u32) -> Option<u32> {
        self.accesses.sessions[session as usize]
            .get(self.next[session as usize])
            .copied()
    }

    fn add_unblocked_accesses_to_order(&mut self, session: u32, last: u32) {
        self.ready_sessions.push(session);
        while let Some(session) = self.ready_sessions.pop() {
            while let Some(next) = self.find_next_access(session).filter(|&next| next <= last) {
                let access = self.accesses[next];
                let write = self.accesses.find_write(next);
                if access.is_read && write != NONE && self.order.rank[write as usize] == NONE {
                    self.waiting_sessions
                        .get_or_insert_with(access.version, Vec::new)
                        .push(session);
                    break;
                }

                self.add_access_to_order(next);
                if !access.is_read {
                    let sessions = self.waiting_sessions.remove(&access.version);
                    self.ready_sessions.extend(sessions.into_iter().flatten());
                }
            }
        }
    }

    fn add_access_to_order(&mut self, access: u32) {
        self.order.rank[access as usize] = self.order.all.len() as u32;
        self.order.all.push(access);
        self.next[self.accesses[access].session as usize] += 1;
    }
}

/// Ordering constraints that apply to all sessions. Each edge leads to a causally later access.
pub(super) struct OrderingEdges<'o> {
    /// The edges are sorted by the rank of `from`.
    pub(super) all: Vec<Edge>,
    pub(super) rank: &'o [u32],
}

impl<'o> OrderingEdges<'o> {
    pub(super) fn new(mut all: Vec<Edge>, rank: &'o [u32]) -> Self {
        all.sort_by_key(|edge| rank[edge.from as usize]);
        OrderingEdges { all, rank }
    }

    /// Returns the edges that start at the positions `first..=last` of the causal order.
    pub(super) fn list_outgoing_edges(&self, first: u32, last: u32) -> &[Edge] {
        let begin = self
            .all
            .partition_point(|edge| self.rank[edge.from as usize] < first);
        let count = self.all[begin..].partition_point(|edge| self.rank[edge.from as usize] <= last);
        &self.all[begin..begin + count]
    }

    /// Finds cycles in the graph with the additional edges `own`. The result maps each access on a
    /// cycle to its strongly connected component. Returns `None` if no edge leads backward in the
    /// causal order.
    pub(super) fn find_cycle_components(
        &self,
        own: impl Iterator<Item = (u32, u32)> + Clone,
    ) -> Option<impl Fn(u32) -> Option<u32>> {
        let rank = |access: u32| self.rank[access as usize];
        let ranks = own.clone().map(|(from, to)| (rank(to), rank(from)));
        let mut spans: Vec<(u32, u32)> = ranks.filter(|(to, from)| to <= from).collect();
        if spans.is_empty() {
            return None;
        }

        // Each edge to an earlier position covers an interval, and overlapping intervals form a
        // span. Each cycle lies within one span.
        spans.sort_unstable();
        spans.dedup_by(|next, previous| {
            let overlaps = next.0 <= previous.1;
            previous.1 = if overlaps {
                previous.1.max(next.1)
            } else {
                previous.1
            };
            overlaps
        });

        let find_span = |access: u32| {
            let span = spans
                .partition_point(|&(first, _)| first <= rank(access))
                .checked_sub(1)?;
            (rank(access) <= spans[span].1).then_some(span)
        };

        let mut edges: Vec<(u32, u32)> = Vec::new();
        for &(first, last) in &spans {
            let shared = self
                .list_outgoing_edges(first, last)
                .iter()
                .filter(|edge| rank(edge.to) <= last);
            edges.extend(shared.map(|edge| (edge.from, edge.to)));
        }

        edges.extend(own.filter(|&(a, b)| find_span(a).is_some_and(|at| find_span(b) == Some(at))));
        Some(find_strongly_connected_components(&edges))
    }

    /// Returns the edges in `own` that are on a cycle and lead backward in the causal order.
    pub(super) fn find_cycle_closing_edges(&self, own: &[Edge]) -> Vec<Edge> {
        let pairs = own.iter().map(|edge| (edge.from, edge.to));
        let Some(component) = self.find_cycle_components(pairs) else {
            return Vec::new();
        };
        let is_backward =
            |edge: &&Edge| self.rank[edge.from as usize] >= self.rank[edge.to as usize];
        let closes_cycle =
            |edge: &&Edge| is_backward(edge) && component(edge.from) == component(edge.to);
        own.iter().filter(closes_cycle).copied().collect()
    }
}

/// The result maps a vertex to its strongly connected component, or to `None` if the vertex has no
/// edges.
fn find_strongly_connected_components(edges: &[(u32, u32)]) -> impl Fn(u32) -> Option<u32> + use<> {
    let mut nodes: Vec<u32> = edges.iter().flat_map(|&(from, to)| [from, to]).collect();
    nodes.sort_unstable();
    nodes.dedup();

    let index = |node: u32| nodes.binary_search(&node).expect("each end is a node") as u32;
    let ends = edges.iter().map(|&(from, to)| (index(from), index(to)));
    let mut component = vec![NONE; nodes.len()];
    for (number, members) in (0..).zip(kosaraju_scc(&DiGraph::<(), ()>::from_edges(ends))) {
        for member in members {
            component[member.index()] = number;
        }
    }

    move |node| {
        nodes
            .binary_search(&node)
            .ok()
            .map(|index| component[index])
    }
}

/// Returns the shortest path from `edge.to` to `edge.from`.
pub(super) fn find_cycle_path(mut edges: Vec<Edge>, edge: &Edge) -> Vec<Edge> {
    edges.sort_by_key(|edge| edge.from);
    find_shortest_path(edge.to, edge.from, |node| {
        let begin = edges.partition_point(|edge| edge.from < node);
        edges[begin..]
            .iter()
            .take_while(move |edge| edge.from == node)
            .map(|edge| (edge.to, *edge))
    })
}

/// Returns an empty path if `to` is unreachable. If `from` equals `to`, the path is a cycle.
pub(super) fn find_shortest_path<E: Copy, I: Iterator<Item = (u32, E)>>(
    from: u32,
    to: u32,
    mut list_edges_from: impl FnMut(u32) -> I,
) -> Vec<E> {
    let mut reached_by: HashTable<u32, (u32, E)> = HashTable::new();
    let mut queue = VecDeque::from([from]);
    while let Some(node) = queue.pop_front() {
        if reached_by.contains(&to) {
            break;
        }

        for (next, edge) in list_edges_from(node) {
            reached_by.get_or_insert_with(next, || {
                queue.push_back(next);
                (node, edge)
            });
        }
    }

    let mut path = Vec::new();
    let mut node = to;
    while let Some(&(previous, edge)) = reached_by.get(&node) {
        path.push(edge);
        node = previous;
        if node == from {
            break;
        }
    }

    path.reverse();
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create_ordering_edges(pairs: &[(u32, u32)]) -> Vec<Edge> {
        let edge = |&(from, to): &(u32, u32)| Edge {
            from,
            to,
            proof: 0,
            reason: EdgeReason::WriteThenWrite,
        };
        pairs.iter().map(edge).collect()
    }

    #[test]
    fn search_finds_edges_that_close_a_cycle() {
        let rank: Vec<u32> = (0..7).collect();
        let contradictions = |shared: &[(u32, u32)], own: &[(u32, u32)]| {
            let found = OrderingEdges::new(create_ordering_edges(shared), &rank)
                .find_cycle_closing_edges(&create_ordering_edges(own));
            found
                .iter()
                .map(|edge| (edge.from, edge.to))
                .collect::<Vec<_>>()
        };

        assert_eq!(contradictions(&[(0, 1), (1, 2)], &[(0, 2)]), []);
        assert_eq!(
            contradictions(&[(0, 1), (1, 3)], &[(2, 1)]),
            [],
            "backward, but not on a cycle"
        );
        assert_eq!(
            contradictions(&[(0, 1), (1, 2), (3, 4)], &[(2, 0)]),
            [(2, 0)]
        );
        assert_eq!(
            contradictions(&[(0, 1), (5, 6)], &[(1, 0), (6, 5)]),
            [(1, 0), (6, 5)]
        );

        let own = [(0, 4), (3, 1), (4, 3), (2, 0)];
        assert_eq!(contradictions(&[(1, 2)], &own), [(3, 1), (4, 3), (2, 0)]);
        assert_eq!(
            contradictions(&[(0, 4), (1, 2)], &[(3, 1), (4, 3)]),
            [],
            "overlapping spans"
        );
        assert_eq!(
            contradictions(&[], &[(3, 3)]),
            [(3, 3)],
            "an edge from a node to itself"
        );
    }

    #[test]
    fn search_finds_the_shortest_cycle_through_an_edge() {
        let edges = create_ordering_edges(&[(0, 1), (1, 2), (2, 3), (0, 2), (3, 0)]);
        let path = |from, to| {
            let edge = Edge {
                from: to,
                to: from,
                ..edges[0]
            };
            find_cycle_path(edges.clone(), &edge)
                .iter()
                .map(|edge| edge.to)
                .collect::<Vec<_>>()
        };

        assert_eq!(path(0, 3), [2, 3]);
        assert_eq!(path(3, 1), [0, 1]);
        assert_eq!(path(9, 1), [0; 0]);
    }
}
