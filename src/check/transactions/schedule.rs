//! A total order of the starts and commits of transactions that respects a changing set of edges.
//!
//! For snapshot isolation, node `n` of the graph has two points: its start `2n`, at which it reads,
//! and its commit `2n + 1`, at which it writes. For serializability both are the point `n`.
//!
//! A new edge that leads backwards moves its target, and all that must follow the target, behind its
//! source (Marchetti-Spaccamela, Nanni and Rohnert). The removal of an edge moves nothing.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::cycle::Hop;
use super::graph::{Edge, EdgeKind, EdgeKinds, Graph};
use super::input::{NONE, Transactions};
use crate::history::Completion;

pub(super) struct Schedule<'g> {
    graph: &'g Graph,
    kinds: EdgeKinds,
    /// 1 if a node has two points, else 0.
    shift: u32,
    /// For each node, the edges that are not in `graph`, each with the choice that added it.
    added: Vec<Vec<(Edge, u32)>>,
    /// All edges lead to later points.
    points: Vec<u32>,
    /// The inverse of `points`.
    positions: Vec<u32>,
    /// For each point in `reached`, the point before it and the index of the edge from there. `NONE`
    /// for all other points.
    parents: Vec<(u32, u32)>,
    reached: Vec<u32>,
    /// The lowest position that has changed since [`Schedule::take_first_change`].
    first_change: u32,
    /// The edges examined and the points moved so far.
    pub(super) steps: u64,
}

/// A closed walk, with the choice that added each edge or `NONE`.
pub(super) type Conflict = Vec<(Hop, u32)>;

impl<'g> Schedule<'g> {
    /// Starts close to the real-time order, which is nearly right for most databases. Returns `None`
    /// if the edges of `kinds` have a cycle that the level forbids.
    pub(super) fn new(
        transactions: &Transactions,
        graph: &'g Graph,
        kinds: EdgeKinds,
        has_snapshots: bool,
    ) -> Option<Self> {
        let shift = u32::from(has_snapshots);
        let count = (graph.count_nodes() << shift) as usize;
        let mut schedule = Schedule {
            graph,
            kinds,
            shift,
            added: vec![Vec::new(); graph.count_nodes() as usize],
            points: Vec::with_capacity(count),
            positions: vec![NONE; count],
            parents: vec![(NONE, NONE); count],
            reached: Vec::new(),
            first_change: NONE,
            steps: 0,
        };

        schedule
            .sort_topologically(transactions)
            .then_some(schedule)
    }

    /// Returns false if the edges have a cycle. The schedule is then unusable until the next call.
    pub(super) fn sort_topologically(&mut self, transactions: &Transactions) -> bool {
        self.points.clear();

        let count = self.positions.len() as u32;
        let mut waiting = vec![0_u32; count as usize];
        for point in 0..count {
            self.visit_successors(point, |next, _| waiting[next as usize] += 1);
        }

        let mut ready = BinaryHeap::new();
        for point in (0..count).filter(|&point| waiting[point as usize] == 0) {
            ready.push(Reverse((self.estimate_time(transactions, point), point)));
        }

        while let Some(Reverse((_, point))) = ready.pop() {
            self.positions[point as usize] = self.points.len() as u32;
            self.points.push(point);
            self.visit_successors(point, |next, _| {
                waiting[next as usize] -= 1;
                if waiting[next as usize] == 0 {
                    ready.push(Reverse((self.estimate_time(transactions, next), next)));
                }
            });
        }

        self.points.len() == count as usize
    }

    /// Returns the index of an event near which the point probably lies.
    fn estimate_time(&self, transactions: &Transactions, point: u32) -> u32 {
        let node = self.node_of(point);
        let Some(transaction) = transactions.all.get(node as usize) else {
            return 0;
        };

        if transaction.outcome != Completion::Ok {
            // It may have committed long after its invocation, but before its first reader.
            let reads = self
                .graph
                .edges_from(node)
                .iter()
                .filter(|edge| edge.kind == EdgeKind::WriteRead);
            let first_read = reads.map(|edge| transactions.get(edge.to).invoked).min();
            return transaction.invoked.max(first_read.unwrap_or(0));
        }

        if point == self.commit_of(node) {
            transaction.returned
        } else {
            transaction.invoked
        }
    }

    pub(super) fn node_of(&self, point: u32) -> u32 {
        point >> self.shift
    }

    pub(super) fn start_of(&self, node: u32) -> u32 {
        node << self.shift
    }

    pub(super) fn commit_of(&self, node: u32) -> u32 {
        self.start_of(node) + self.shift
    }

    /// Returns `None` after the last point.
    pub(super) fn point_at(&self, position: u32) -> Option<u32> {
        self.points.get(position as usize).copied()
    }

    pub(super) fn count_points(&self) -> usize {
        self.positions.len()
    }

    /// Returns the positions of the start and of the commit.
    pub(super) fn locate(&self, node: u32) -> (usize, usize) {
        (
            self.position_of(self.start_of(node)),
            self.position_of(self.commit_of(node)),
        )
    }

    /// Returns the positions of the source and of the target.
    pub(super) fn locate_edge(&self, from: u32, edge: &Edge) -> (usize, usize) {
        let (source, target) = self.find_ends(from, edge);
        (self.position_of(source), self.position_of(target))
    }

    fn position_of(&self, point: u32) -> usize {
        self.positions[point as usize] as usize
    }

    /// Returns the positions of the source and of the target of each edge.
    pub(super) fn list_edges_by_position(&self) -> Vec<(u32, u32)> {
        let mut edges = Vec::new();
        for (source, &point) in (0..).zip(&self.points) {
            self.visit_successors(point, |next, _| {
                edges.push((source, self.positions[next as usize]));
            });
        }
        edges
    }

    /// Returns the points that an edge of the node `from` connects.
    #[inline]
    fn find_ends(&self, from: u32, edge: &Edge) -> (u32, u32) {
        match edge.kind {
            EdgeKind::ReadWrite => (self.start_of(from), self.commit_of(edge.to)),
            EdgeKind::Onward => (self.commit_of(from), self.commit_of(edge.to)),
            _ => (self.commit_of(from), self.start_of(edge.to)),
        }
    }

    /// Returns by how many positions the edge leads backwards, or 0.
    pub(super) fn measure_violation(&self, from: u32, edge: &Edge) -> u32 {
        let (source, target) = self.find_ends(from, edge);
        self.positions[source as usize].saturating_sub(self.positions[target as usize])
    }

    /// Calls `visit` with each next point and the index of its edge. The edges of the graph come
    /// before the added ones. The step from a start to its commit has the index `NONE`.
    #[inline]
    fn visit_successors(&self, point: u32, mut visit: impl FnMut(u32, u32)) {
        let node = self.node_of(point);
        if point != self.commit_of(node) {
            visit(self.commit_of(node), NONE);
        }

        let added = self.added[node as usize].iter().map(|(edge, _)| edge);
        for (index, edge) in (0..).zip(self.graph.edges_from(node).iter().chain(added)) {
            let (source, target) = self.find_ends(node, edge);
            if source == point && self.kinds.contains(edge.kind) {
                visit(target, index);
            }
        }
    }

    /// Adds an edge for `choice`, unless it closes a cycle.
    pub(super) fn add_edge(&mut self, from: u32, edge: Edge, choice: u32) -> Result<(), Conflict> {
        let (source, target) = self.find_ends(from, &edge);
        let low = self.positions[target as usize];
        let high = self.positions[source as usize];

        if low < high {
            self.reach_from(target, source);
            if self.parents[source as usize].0 != NONE {
                let mut conflict = vec![(
                    Hop {
                        from,
                        edge,
                        is_inferred: true,
                    },
                    choice,
                )];
                conflict.extend(self.trace_path(target, source));
                return Err(conflict);
            }
            self.move_reached_points(low, high);
        }

        self.added[from as usize].push((edge, choice));
        Ok(())
    }

    /// For many edges, one [`Schedule::sort_topologically`] afterwards is faster than their moves.
    pub(super) fn add_edge_unsorted(&mut self, from: u32, edge: Edge, choice: u32) {
        self.added[from as usize].push((edge, choice));
    }

    /// Removes the edges of the choice `first` and of all later choices.
    pub(super) fn remove_edges_since(&mut self, first: u32) {
        for edges in &mut self.added {
            edges.truncate(edges.partition_point(|&(_, choice)| choice < first));
        }
    }

    pub(super) fn remove_edges(&mut self, from: u32, choice: u32) {
        self.steps += self.added[from as usize].len() as u64;
        self.added[from as usize].retain(|&(_, other)| other != choice);
    }

    /// Searches breadth first among the points up to `goal`, and stops if it reaches `goal`.
    fn reach_from(&mut self, start: u32, goal: u32) {
        let mut parents = std::mem::take(&mut self.parents);
        let mut reached = std::mem::take(&mut self.reached);
        for point in reached.drain(..) {
            parents[point as usize].0 = NONE;
        }

        parents[start as usize].0 = start;
        reached.push(start);

        let limit = self.positions[goal as usize];
        let mut visited = 0;
        while parents[goal as usize].0 == NONE
            && let Some(&point) = reached.get(visited)
        {
            let node = self.node_of(point);
            self.steps +=
                1 + (self.graph.edges_from(node).len() + self.added[node as usize].len()) as u64;
            visited += 1;

            self.visit_successors(point, |next, index| {
                if self.positions[next as usize] <= limit && parents[next as usize].0 == NONE {
                    parents[next as usize] = (point, index);
                    reached.push(next);
                }
            });
        }

        self.parents = parents;
        self.reached = reached;
    }

    fn trace_path(&self, start: u32, goal: u32) -> Conflict {
        let mut path = Vec::new();
        let mut point = goal;

        while point != start {
            let (parent, index) = self.parents[point as usize];
            point = parent;
            if index == NONE {
                continue;
            }

            let from = self.node_of(parent);
            let fixed = self.graph.edges_from(from);
            let (edge, choice) = match fixed.get(index as usize) {
                Some(&edge) => (edge, NONE),
                None => self.added[from as usize][index as usize - fixed.len()],
            };
            path.push((
                Hop {
                    from,
                    edge,
                    is_inferred: choice != NONE,
                },
                choice,
            ));
        }

        path.reverse();
        path
    }

    /// Moves the reached points behind the other points from `low` to `high`. Both keep their order.
    fn move_reached_points(&mut self, low: u32, high: u32) {
        self.steps += u64::from(high - low);
        self.first_change = self.first_change.min(low);

        let mut free = low as usize;
        self.reached.clear();
        for position in low as usize..=high as usize {
            let point = self.points[position];
            if self.parents[point as usize].0 == NONE {
                self.points[free] = point;
                free += 1;
            } else {
                self.reached.push(point);
            }
        }
        self.points[free..=high as usize].copy_from_slice(&self.reached);

        for position in low..=high {
            self.positions[self.points[position as usize] as usize] = position;
        }
    }

    /// Returns the lowest position that has changed since the last call, or `NONE`.
    pub(super) fn take_first_change(&mut self) -> u32 {
        std::mem::replace(&mut self.first_change, NONE)
    }
}
