//! Compares the latencies of topologies with the results of reference algorithms.

use std::collections::BTreeMap;

use super::*;
use crate::base::check_property;
use crate::base::{Draw, Latency, LinkId, Probability, RandomStream, RandomStreamId, Seed};

fn parse_place(name: &str) -> Place {
    Place::parse(name).unwrap()
}

fn parse_place_names(names: &[&str]) -> Vec<Place> {
    names.iter().map(|name| parse_place(name)).collect()
}

fn duration_from_ms(ms: u64) -> SimDuration {
    SimDuration::from_ms(ms)
}

fn create_topology_config(nodes: &[&str], distances: LatencySource) -> TopologyConfig {
    TopologyConfig {
        nodes: parse_place_names(nodes),
        clients: Vec::new(),
        distances,
        within: [None; 3],
        jitter: Jitter::None,
    }
}

fn create_route(one: &str, other: &str, there: u64, back: u64) -> Route {
    Route {
        between: [parse_place(one), parse_place(other)],
        there: duration_from_ms(there),
        back: duration_from_ms(back),
    }
}

/// The oracle is the Floyd-Warshall algorithm: each step adds the paths through the place `via`.
fn find_shortest_paths(direct: &[Vec<Option<u64>>]) -> Vec<Vec<Option<u64>>> {
    let mut shortest = direct.to_vec();

    for via in 0..direct.len() {
        shortest[via][via] = Some(0);
        let onward = shortest[via].clone();

        for row in &mut shortest {
            let Some(first) = row[via] else { continue };
            for (known, second) in row.iter_mut().zip(&onward) {
                let through = second.map(|second| first + second);
                *known = [*known, through].into_iter().flatten().min();
            }
        }
    }

    shortest
}

const FEW: usize = 9;

#[test]
fn messages_take_the_shortest_path() {
    #[expect(clippy::needless_pass_by_value, reason = "quickcheck passes values")]
    fn property(ways: Vec<(u8, u8, u16, u16)>) -> bool {
        let name = |i: u8| format!("p{}", usize::from(i) % FEW);
        let routes: Vec<Route> = ways
            .iter()
            .filter(|(one, other, ..)| name(*one) != name(*other))
            .map(|(one, other, there, back)| {
                create_route(
                    &name(*one),
                    &name(*other),
                    u64::from(*there),
                    u64::from(*back),
                )
            })
            .collect();
        let mut direct = vec![vec![None; FEW]; FEW];
        for Route {
            between: [one, other],
            there,
            back,
        } in &routes
        {
            let index = |place: &Place| place.region()[1..].parse::<usize>().unwrap();
            let one = index(one);
            let other = index(other);
            let shorter =
                |known: Option<u64>, ns: u64| Some(known.map_or(ns, |known| known.min(ns)));
            direct[one][other] = shorter(direct[one][other], there.as_ns());
            direct[other][one] = shorter(direct[other][one], back.as_ns());
        }
        let shortest = find_shortest_paths(&direct);
        match create_topology_config(
            &["p0", "p1", "p2", "p3", "p4"],
            LatencySource::Routes(routes),
        )
        .build_topology()
        {
            Err(gap) => {
                let missing = |from: usize, to: usize| from != to && shortest[from][to].is_none();
                let any = (0..5).any(|from| (0..5).any(|to| missing(from, to)));
                any && matches!(gap, TopologyError::NoRoute(..))
            }
            Ok(topology) => (0..5u32).all(|from| {
                (0..5u32).filter(|to| *to != from).all(|to| {
                    let ns = topology.latency(NodeId(from), NodeId(to)).as_ns();
                    shortest[from as usize][to as usize] == Some(ns)
                })
            }),
        }
    }

    check_property(100, property as fn(_) -> _);
}

#[test]
fn min_majority_round_trip_matches_brute_force() {
    #[expect(clippy::needless_pass_by_value, reason = "quickcheck passes values")]
    fn property(latencies: Vec<u16>, nodes: u8) -> bool {
        let nodes = u32::from(nodes % 9) + 1;
        let names = ["a", "b", "c", "d"];
        let at = |i: usize| SimDuration::from_ns(latencies.get(i).copied().map_or(7, u64::from));
        let matrix: BTreeMap<(String, String), SimDuration> = (0..16)
            .map(|i| ((names[i / 4].to_owned(), names[i % 4].to_owned()), at(i)))
            .collect();
        let topology = create_topology_config(&names, LatencySource::Matrix(matrix))
            .build_topology()
            .unwrap();
        let trip = |one: u32, other: u32| {
            topology.latency(NodeId(one), NodeId(other))
                + topology.latency(NodeId(other), NodeId(one))
        };
        let of_majority = |one: u32| {
            let mut trips: Vec<SimDuration> = (0..nodes)
                .filter(|other| *other != one)
                .map(|other| trip(one, other))
                .collect();
            trips.sort_unstable();
            // The node itself belongs to the majority, so `nodes / 2` other nodes are enough.
            (nodes / 2)
                .checked_sub(1)
                .map_or(SimDuration::ZERO, |last| trips[last as usize])
        };
        topology.find_min_majority_round_trip(nodes) == (0..nodes).map(of_majority).min().unwrap()
    }

    check_property(100, property as fn(_, _) -> _);
}

#[test]
fn route_between_regions_connects_their_zones() {
    let routes = vec![
        create_route("eu", "us", 40, 41),
        create_route("eu/a", "eu/b", 3, 4),
    ];
    let nodes = ["eu/a", "eu/b", "eu/c/r1", "us/a", "eu/c/r2"];
    let within = [
        Some(duration_from_ms(2)),
        None,
        Some(SimDuration::from_us(10)),
    ];
    let topology = TopologyConfig {
        within,
        ..create_topology_config(&nodes, LatencySource::Routes(routes))
    }
    .build_topology()
    .unwrap();
    let latency = |from, to| topology.latency(NodeId(from), NodeId(to));
    assert_eq!(
        (latency(0, 3), latency(3, 0), latency(2, 3)),
        (
            duration_from_ms(40),
            duration_from_ms(41),
            duration_from_ms(40)
        )
    );
    assert_eq!(
        (latency(0, 1), latency(1, 0)),
        (duration_from_ms(3), duration_from_ms(4)),
        "the route has priority"
    );
    assert_eq!(latency(0, 2), duration_from_ms(2), "zones of a region");
    assert_eq!(
        latency(2, 4),
        duration_from_ms(2),
        "racks of a zone without a latency"
    );
    assert_eq!(latency(2, 2), SimDuration::from_us(10), "one rack");

    // The list of places has only five entries, so nodes 0 and 5 have the same place.
    assert_eq!(latency(0, 5), duration_from_ms(2));
}

#[test]
fn path_can_pass_through_a_place_without_nodes() {
    let routes = vec![
        create_route("a", "hub", 5, 6),
        create_route("hub", "b", 7, 8),
        create_route("a", "b", 50, 9),
    ];
    let topology = create_topology_config(&["a", "b"], LatencySource::Routes(routes))
        .build_topology()
        .unwrap();
    assert_eq!(topology.latency(NodeId(0), NodeId(1)), duration_from_ms(12));
    assert_eq!(topology.latency(NodeId(1), NodeId(0)), duration_from_ms(9));
    assert_eq!(topology.list_places(), parse_place_names(&["a", "b"]));
}

#[test]
fn unknown_latency_is_an_error() {
    let gap = |plan: TopologyConfig| plan.build_topology().unwrap_err();
    let one_way = BTreeMap::from([(("a".to_owned(), "b".to_owned()), duration_from_ms(1))]);
    let said = TopologyConfig {
        within: [Some(duration_from_ms(1)), None, None],
        ..create_topology_config(&["a", "b"], LatencySource::Matrix(one_way))
    };
    assert_eq!(
        gap(said.clone()),
        TopologyError::NoRoute(parse_place("b"), parse_place("a"))
    );
    assert_eq!(
        gap(TopologyConfig {
            within: [None; 3],
            ..said
        }),
        TopologyError::NoRoute(parse_place("a"), parse_place("a"))
    );
    assert_eq!(
        gap(create_topology_config(
            &["a", "b"],
            LatencySource::Routes(vec![])
        )),
        TopologyError::NoRoute(parse_place("a"), parse_place("b"))
    );

    let many: Vec<String> = (0..300).map(|i| format!("a/{i}")).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    assert_eq!(
        gap(create_topology_config(&many, LatencySource::Routes(vec![]))),
        TopologyError::TooManyPlaces
    );
}

#[test]
fn jitter_has_the_configured_range_and_mean() {
    let mut stream = RandomStream::new(Seed(4), RandomStreamId::Network);
    let mut mean = |jitter: Jitter, least: u64, most: u64| {
        assert_eq!(
            jitter.calculate_latency_range(duration_from_ms(10))[0].as_ns(),
            least
        );

        let drawn: Vec<u64> = (0..200_000)
            .map(|_| {
                jitter
                    .add_jitter_to_latency(duration_from_ms(10), &mut stream)
                    .as_ns()
            })
            .collect();
        assert!(drawn.iter().all(|ns| (least..=most).contains(ns)));

        drawn.iter().sum::<u64>() as f64 / drawn.len() as f64
    };

    let share = Jitter::Share(Probability::new(0.1).unwrap());

    // A uniform distribution of width w has the standard deviation w / √12.
    let sigma = |width: f64| width / 12f64.sqrt() / 200_000f64.sqrt();
    assert!((mean(share, 9_000_000, 11_000_000) - 1e7).abs() < 3.0 * sigma(2e6));

    let added = Jitter::Added(Latency::Uniform {
        min: duration_from_ms(1),
        max: duration_from_ms(3),
    });
    assert!((mean(added, 11_000_000, 13_000_000) - 1.2e7).abs() < 3.0 * sigma(2e6));

    let all = Jitter::Share(Probability::ALWAYS);
    assert!((mean(all, 0, 20_000_000) - 1e7).abs() < 3.0 * sigma(2e7));
}

#[test]
fn topology_ignores_clients_without_a_place() {
    struct AlwaysZeroRng;
    impl Draw for AlwaysZeroRng {
        fn next_u64(&mut self) -> u64 {
            0
        }
    }

    let matrix = ["aa", "ab", "ba", "bb"].map(|pair| {
        (
            (pair[..1].to_owned(), pair[1..].to_owned()),
            duration_from_ms(if pair == "ab" { 7 } else { 1 }),
        )
    });
    let nowhere = create_topology_config(&["a", "b"], LatencySource::Matrix(matrix.into()));
    let placed = TopologyConfig {
        clients: parse_place_names(&["a"]),
        ..nowhere.clone()
    };

    let latency = |plan: &TopologyConfig, link| {
        plan.build_topology()
            .unwrap()
            .sample_latency(link, &mut AlwaysZeroRng)
    };

    let link = LinkId::new(ClientId(1), NodeId(1));
    assert_eq!(latency(&nowhere, link), None);
    assert_eq!(latency(&placed, link), Some(duration_from_ms(7)));
    assert_eq!(
        latency(&nowhere, LinkId::new(NodeId(0), NodeId(1))),
        Some(duration_from_ms(7))
    );
    assert_eq!(
        nowhere
            .build_topology()
            .unwrap()
            .find_min_client_round_trip(2, 2),
        None
    );
    assert_eq!(
        placed
            .build_topology()
            .unwrap()
            .find_min_client_round_trip(2, 2),
        Some(duration_from_ms(2))
    );
}

#[test]
fn nearest_node_has_the_shortest_round_trip() {
    let routes = vec![
        create_route("c", "a", 1, 9),
        create_route("c", "b", 4, 4),
        create_route("a", "b", 20, 20),
    ];

    let topology = |clients: &[&str]| {
        let plan =
            create_topology_config(&["a", "b", "b/2"], LatencySource::Routes(routes.clone()));
        TopologyConfig {
            clients: parse_place_names(clients),
            ..plan
        }
        .build_topology()
        .unwrap()
    };

    let placed = topology(&["c", "a"]);
    assert_eq!(
        placed.find_nearest_node_per_client(7),
        [1, 0].map(NodeId),
        "the first of two equally near nodes"
    );
    assert_eq!(placed.find_nearest_node_per_client(1), [0, 0].map(NodeId));
    assert_eq!(topology(&[]).find_nearest_node_per_client(3), []);
}

#[test]
fn place_names_have_one_to_three_parts() {
    for wrong in ["", "/", "a/", "/a", "a//b", "a/b/c/d", "a b", "a:b"] {
        assert_eq!(Place::parse(wrong), None, "{wrong}");
    }

    assert_eq!(
        ["a", "a/b", "a/b/c"].map(|name| parse_place(name).place_level()),
        PlaceLevel::ALL
    );
    assert_eq!(
        PlaceLevel::Zone.find_enclosing_place(&parse_place("a/b/c")),
        Some(parse_place("a/b"))
    );
    assert_eq!(
        PlaceLevel::Zone.find_enclosing_place(&parse_place("a")),
        None
    );
}

#[test]
fn place_contains_only_itself_and_its_inner_places() {
    assert!(
        parse_place("eu/a").contains_place(&parse_place("eu/a/r1"))
            && parse_place("eu/a").contains_place(&parse_place("eu/a"))
    );
    assert!(
        !parse_place("eu/a").contains_place(&parse_place("eu"))
            && !parse_place("eu/a").contains_place(&parse_place("eu/ab"))
    );
    assert_eq!(
        parse_place("eu/a/r1").common_ancestor_level(&parse_place("eu/a/r2")),
        Some(PlaceLevel::Zone)
    );
    assert_eq!(
        parse_place("eu/a").common_ancestor_level(&parse_place("eu/a")),
        Some(PlaceLevel::Zone)
    );
    assert_eq!(
        parse_place("eu/a").common_ancestor_level(&parse_place("us/a")),
        None
    );
}
