//! Computes a [`Topology`] from the settings of a scenario.

use std::collections::BTreeMap;

use petgraph::algo::dijkstra;
use petgraph::graph::{DiGraph, NodeIndex};

use super::{Jitter, Place, PlaceLevel, Topology};
use crate::base::SimDuration;

/// Contains the settings of a topology.
#[derive(Clone, PartialEq, Debug)]
pub struct TopologyConfig {
    /// The region, zone or rack of each node. If there are more nodes than places, nodes get their
    /// places round-robin.
    pub nodes: Vec<Place>,
    /// The region, zone or rack of each client, or an empty list if clients have no location.
    pub clients: Vec<Place>,
    /// The latencies between places.
    pub distances: LatencySource,
    /// Latencies within a region, zone and rack. By default, a zone or rack has the same latency as
    /// the enclosing place.
    pub within: [Option<SimDuration>; 3],
    /// Varies the latency of messages.
    pub jitter: Jitter,
}

/// The source of the latencies between places.
#[derive(Clone, PartialEq, Debug)]
pub enum LatencySource {
    /// One-way latencies for ordered pairs of regions.
    Matrix(BTreeMap<(String, String), SimDuration>),
    /// Messages take the path with the lowest latency.
    Routes(Vec<Route>),
}

/// Connects two places. A route between regions connects all their zones and racks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Route {
    /// The connected places.
    pub between: [Place; 2],
    /// One-way latency from the first place to the second.
    pub there: SimDuration,
    /// One-way latency from the second place to the first.
    pub back: SimDuration,
}

/// The reason why a topology cannot be computed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TopologyError {
    /// The latency from the first place to the second place is unknown.
    NoRoute(Place, Place),
    /// The topology has more than [`Topology::MAX_PLACES`] places.
    TooManyPlaces,
}

impl TopologyConfig {
    /// Default one-way latency between zones of a region.
    pub const DEFAULT_REGION_LATENCY: SimDuration = SimDuration::from_us(500);

    /// Computes the topology. For n places, the computation takes about O(n³) time.
    pub fn build_topology(&self) -> Result<Topology, TopologyError> {
        let mut places: Vec<Place> = Vec::new();
        for place in self.nodes.iter().chain(&self.clients) {
            if !places.contains(place) {
                places.push(place.clone());
            }
            if places.len() > Topology::MAX_PLACES {
                return Err(TopologyError::TooManyPlaces);
            }
        }

        let routes = match &self.distances {
            LatencySource::Routes(routes) => self.compute_route_latencies(&places, routes)?,
            LatencySource::Matrix(_) => Vec::new(),
        };
        let mut latencies = Vec::with_capacity(places.len() * places.len());

        for (i, from) in places.iter().enumerate() {
            for (j, to) in places.iter().enumerate() {
                let latency = match &self.distances {
                    LatencySource::Routes(_) if i != j => routes[i][j],
                    LatencySource::Routes(_) => self.find_latency_within_region(from, to),
                    LatencySource::Matrix(matrix) => {
                        let regions = (from.region().to_owned(), to.region().to_owned());
                        self.find_latency_within_region(from, to)
                            .or_else(|| matrix.get(&regions).copied())
                    }
                };

                latencies
                    .push(latency.ok_or_else(|| TopologyError::NoRoute(from.clone(), to.clone()))?);
            }
        }

        let index = |place: &Place| {
            places
                .iter()
                .position(|other| other == place)
                .unwrap_or_default()
        };

        let [nodes, clients] =
            [&self.nodes, &self.clients].map(|list| list.iter().map(index).collect());
        Ok(Topology {
            places,
            nodes,
            clients,
            latencies,
            jitter: self.jitter.clone(),
        })
    }

    fn find_latency_within_region(&self, from: &Place, to: &Place) -> Option<SimDuration> {
        let shared = from.common_ancestor_level(to)?;
        let within = &self.within[PlaceLevel::Region as usize..=shared as usize];
        let default = matches!(self.distances, LatencySource::Routes(_))
            .then_some(Self::DEFAULT_REGION_LATENCY);
        within.iter().rev().find_map(|latency| *latency).or(default)
    }

    /// Returns a matrix of latencies, in which places that occur only in `routes` have the last
    /// indices.
    fn compute_route_latencies(
        &self,
        places: &[Place],
        routes: &[Route],
    ) -> Result<Vec<Vec<Option<SimDuration>>>, TopologyError> {
        let mut all = places.to_vec();
        for end in routes.iter().flat_map(|route| &route.between) {
            if !all.iter().any(|place| end.contains_place(place)) {
                all.push(end.clone());
            }
            if all.len() > Topology::MAX_PLACES {
                return Err(TopologyError::TooManyPlaces);
            }
        }

        let mut latencies: Vec<Vec<Option<SimDuration>>> = vec![vec![None; all.len()]; all.len()];
        for Route {
            between: [one, other],
            there,
            back,
        } in routes
        {
            for from in (0..all.len()).filter(|from| one.contains_place(&all[*from])) {
                for to in (0..all.len()).filter(|to| other.contains_place(&all[*to])) {
                    keep_lower_latency(&mut latencies[from][to], *there);
                    keep_lower_latency(&mut latencies[to][from], *back);
                }
            }
        }

        for (row, from) in latencies.iter_mut().zip(&all) {
            for (latency, to) in row.iter_mut().zip(&all) {
                *latency = latency.or_else(|| self.find_latency_within_region(from, to));
            }
        }

        Ok(find_lowest_latencies(&latencies))
    }
}

/// Returns the latency of the fastest path between each two places, given the direct latencies.
fn find_lowest_latencies(direct: &[Vec<Option<SimDuration>>]) -> Vec<Vec<Option<SimDuration>>> {
    let mut graph = DiGraph::new();
    let places: Vec<NodeIndex> = direct.iter().map(|_| graph.add_node(())).collect();

    for (from, row) in places.iter().zip(direct) {
        for (to, latency) in places.iter().zip(row) {
            if let Some(latency) = latency {
                graph.add_edge(*from, *to, *latency);
            }
        }
    }

    let find_row = |from: &NodeIndex| {
        let reached = dijkstra(&graph, *from, None, |edge| *edge.weight());
        places.iter().map(|to| reached.get(to).copied()).collect()
    };
    places.iter().map(find_row).collect()
}

fn keep_lower_latency(known: &mut Option<SimDuration>, latency: SimDuration) {
    *known = Some(known.map_or(latency, |known| known.min(latency)));
}
