//! Links that each shape of partition blocks, and the start and end of partitions.

use std::collections::BTreeSet;

use super::*;
use atropos::base::keys::Target;
use atropos::faults::PartitionShape;

/// Every node sends its number to every other each millisecond.
#[derive(Clone, Debug)]
struct Broadcaster {
    nodes: u32,
}

impl Process for Broadcaster {
    type Config = u32;
    type Message = u64;
    type Record = Infallible;
    type Request = Infallible;
    type Response = Infallible;
    type Admin = Infallible;
    type Observation = ();
    type Timer = ();

    fn start(nodes: &u32, _: Boot<Infallible>, ctx: &mut Context<Self>) -> Self {
        ctx.set_timer((), MS(1));
        Broadcaster { nodes: *nodes }
    }

    fn on_timer(&mut self, (): (), ctx: &mut Context<Self>) {
        let own = ctx.id();
        for to in (0..self.nodes).map(NodeId).filter(|to| *to != own) {
            ctx.send(to, 0);
        }
        ctx.set_timer((), MS(1));
    }

    fn on_message(&mut self, _: NodeId, _: u64, _: &mut Context<Self>) {}

    fn on_request(
        &mut self,
        _: ClientId,
        _: RequestId,
        request: Infallible,
        _: &mut Context<Self>,
    ) {
        match request {}
    }

    fn on_admin(&mut self, command: Infallible, _: &mut Context<Self>) {
        match command {}
    }

    fn on_durable(&mut self, _: Ticket, _: Result<(), DiskError>, _: &mut Context<Self>) {}
}

/// Delivered messages: time, sender and receiver.
#[derive(Default)]
struct Deliveries(Vec<(SimTime, u32, u32)>);

impl Observer<Broadcaster> for Deliveries {
    fn on_happening(&mut self, now: SimTime, happening: &Happening<Broadcaster>) {
        if let Happening::Message { from, to, .. } = happening {
            self.0.push((now, from.0, to.0));
        }
    }
}

fn broadcast(
    nodes: u32,
    seed: u64,
    faults: Vec<Fault>,
    until: SimDuration,
) -> (Deliveries, Counters) {
    let network = NetworkConfig {
        links: constant(0),
        ..NetworkConfig::default()
    };
    let config = WorldConfig {
        network,
        faults,
        ..WorldConfig::new(Seed(seed), nodes)
    };
    let mut world: World<Broadcaster> = World::new(config, nodes, Vec::new());
    let mut deliveries = Deliveries::default();
    assert!(world.run_until(at(until), u64::MAX, &mut deliveries));

    (deliveries, *world.counters())
}

/// The links that a partition of this shape does not block, as (from, to).
fn open_links(nodes: u32, seed: u64, shape: PartitionShape) -> BTreeSet<(u32, u32)> {
    let fault = Fault {
        when: When::once(at(US(4_500))),
        action: Action::Partition(shape),
        lasts: None,
        max_down: None,
    };
    let (deliveries, counters) = broadcast(nodes, seed, vec![fault], MS(9));
    let total = u64::from(nodes * (nodes - 1));
    let open: BTreeSet<(u32, u32)> = deliveries
        .0
        .iter()
        .filter(|(now, ..)| *now > at(MS(5)))
        .map(|(_, from, to)| (*from, *to))
        .collect();

    assert_eq!(counters.partitions, 1);
    assert_eq!(
        counters.messages_blocked,
        5 * (total - open.len() as u64),
        "at 5, 6, 7, 8 and 9 ms"
    );

    open
}

/// Each link in both directions.
fn bidirectional(links: &[(u32, u32)]) -> BTreeSet<(u32, u32)> {
    links
        .iter()
        .flat_map(|(a, b)| [(*a, *b), (*b, *a)])
        .collect()
}

const ALL_OF_FIVE: [(u32, u32); 10] = [
    (0, 1),
    (0, 2),
    (0, 3),
    (0, 4),
    (1, 2),
    (1, 3),
    (1, 4),
    (2, 3),
    (2, 4),
    (3, 4),
];

fn nodes(ids: &[u32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

#[test]
fn bridge_node_reaches_both_sides_of_partition() {
    let shape = PartitionShape::Bridge(Target::Nodes(nodes(&[1])));
    assert_eq!(
        open_links(5, 1, shape),
        bidirectional(&[(0, 2), (3, 4), (1, 0), (1, 2), (1, 3), (1, 4)])
    );
}

#[test]
fn ring_partition_gives_each_node_a_different_majority() {
    for count in 3..12 {
        let open = open_links(count, 1, PartitionShape::Ring(Target::All));
        let senders_to = |node: u32| -> BTreeSet<u32> {
            open.iter()
                .filter(|(_, to)| *to == node)
                .map(|(from, _)| *from)
                .chain([node])
                .collect()
        };

        let all: BTreeSet<BTreeSet<u32>> = (0..count).map(senders_to).collect();
        assert_eq!(
            all.len() as u32,
            count,
            "each node has a different majority"
        );
        assert!(
            all.iter()
                .all(|senders| senders.len() as u32 == count / 2 + 1),
            "each node receives from a majority"
        );
    }

    let five = open_links(
        5,
        1,
        PartitionShape::Ring(Target::Nodes(nodes(&[0, 2, 4, 1, 3]))),
    );
    assert_eq!(
        five,
        bidirectional(&[(0, 2), (2, 4), (4, 1), (1, 3), (3, 0)]),
        "neighbours in the list"
    );
}

#[test]
fn one_way_partition_blocks_one_direction() {
    let open = open_links(
        4,
        1,
        PartitionShape::OneWay(Target::Nodes(nodes(&[0, 1])), Target::Nodes(nodes(&[1, 2]))),
    );
    let blocked = [(0, 1), (0, 2), (1, 2)];
    assert_eq!(open.len(), 12 - blocked.len());
    assert!(blocked.iter().all(|link| !open.contains(link)), "{open:?}");
}

#[test]
fn group_partition_blocks_links_between_groups() {
    let shape = PartitionShape::Groups(vec![nodes(&[0, 3]), nodes(&[1, 2])]);
    let across = bidirectional(&[(0, 1), (0, 2), (3, 1), (3, 2)]);
    assert_eq!(
        open_links(5, 1, shape),
        &bidirectional(&ALL_OF_FIVE) - &across
    );
}

#[test]
fn isolated_nodes_are_cut_off_in_both_directions() {
    let shape = PartitionShape::Isolate(Target::Nodes(nodes(&[1, 4])));
    assert_eq!(
        open_links(5, 1, shape),
        bidirectional(&[(0, 2), (0, 3), (2, 3), (1, 4)])
    );
}

/// Two partitions without a duration and one with a longer duration end at the same time.
#[test]
fn heal_ends_all_partitions() {
    let partition = |lasts, shape| Fault {
        when: When::once(at(US(4_500))),
        action: Action::Partition(shape),
        lasts,
        max_down: None,
    };

    let isolate = |node| PartitionShape::Isolate(Target::Nodes(nodes(&[node])));
    let heal = Fault {
        when: When::once(at(US(9_500))),
        action: Action::Heal,
        lasts: None,
        max_down: None,
    };
    let faults = vec![
        partition(None, isolate(0)),
        partition(
            None,
            PartitionShape::OneWay(Target::Nodes(nodes(&[1])), Target::Nodes(nodes(&[2]))),
        ),
        partition(Some(MS(50).into()), isolate(2)),
        heal,
    ];
    let (deliveries, counters) = broadcast(3, 1, faults, MS(20));
    assert_eq!(
        (counters.partitions, counters.heals, counters.heals_struck),
        (3, 3, 3)
    );
    assert!(
        !deliveries
            .0
            .iter()
            .any(|(now, ..)| *now > at(MS(4)) && *now < at(MS(10))),
        "all links are blocked"
    );

    let after = deliveries
        .0
        .iter()
        .filter(|(now, ..)| *now >= at(MS(10)))
        .count();
    assert_eq!(after, 11 * 6, "all six links deliver from 10 to 20 ms");
}

#[test]
fn star_partition_connects_nodes_only_to_hub() {
    let shape = PartitionShape::Star(Target::Nodes(nodes(&[3])));
    assert_eq!(
        open_links(5, 1, shape),
        bidirectional(&[(3, 0), (3, 1), (3, 2), (3, 4)])
    );
}

#[test]
fn chain_partition_connects_only_neighbours() {
    assert_eq!(
        open_links(3, 1, PartitionShape::Chain(nodes(&[2, 0, 1]))),
        bidirectional(&[(2, 0), (0, 1)])
    );

    let with_others = open_links(4, 1, PartitionShape::Chain(nodes(&[2, 0, 1])));
    assert_eq!(
        with_others,
        bidirectional(&[(2, 0), (0, 1), (3, 0), (3, 1), (3, 2)]),
        "nodes outside the chain keep all links"
    );
}

/// "Raft does not guarantee liveness in the face of network faults" (decentralizedthoughts,
/// 2020-12-12): nodes 1, 2 and 3 are fully connected, 4 is connected to 2 only, and 5 to 3 only.
#[test]
fn mesh_partition_leaves_two_nodes_with_one_link() {
    let mesh = bidirectional(&[(0, 1), (1, 2), (0, 2), (3, 1), (4, 2)]);
    assert_eq!(
        open_links(5, 1, PartitionShape::Mesh(nodes(&[0, 1, 2, 3, 4]))),
        mesh
    );
}

#[test]
fn random_partition_blocks_links_at_configured_rate() {
    let count =
        |seed| 40 * 39 - open_links(40, seed, PartitionShape::Random(chance(0.3))).len() as u64;
    assert_binomial(
        "blocked links",
        (1..30).map(count).sum(),
        29.0 * 40.0 * 39.0,
        0.3,
    );

    let first = open_links(20, 1, PartitionShape::Random(chance(0.5)));
    assert!(
        first
            .iter()
            .any(|(from, to)| !first.contains(&(*to, *from))),
        "each direction is drawn separately"
    );
    assert_ne!(
        first,
        open_links(20, 2, PartitionShape::Random(chance(0.5))),
        "another seed blocks different links"
    );
}

#[test]
fn repeated_partition_starts_and_ends_on_time() {
    let when = When {
        first: Some(at(US(10_500))),
        every: Some(MS(20).into()),
        until: at(MS(100)),
    };
    let shape = PartitionShape::Groups(vec![nodes(&[0]), nodes(&[1])]);
    let flapping = Fault {
        when,
        action: Action::Partition(shape),
        lasts: Some(MS(5).into()),
        max_down: None,
    };
    let (deliveries, counters) = broadcast(2, 1, vec![flapping], MS(200));
    let is_blocked = |ms: &u64| (0..5).any(|nth| (11 + 20 * nth..16 + 20 * nth).contains(ms));
    let expected: BTreeSet<u64> = (1..=200).filter(|ms| !is_blocked(ms)).collect();
    let instants: BTreeSet<u64> = deliveries
        .0
        .iter()
        .map(|(now, ..)| now.as_ns() / 1_000_000)
        .collect();

    assert_eq!(instants, expected);
    assert_eq!(
        (
            counters.partitions,
            counters.heals,
            counters.messages_blocked
        ),
        (5, 5, 50)
    );
}

#[test]
fn repeated_random_partition_blocks_different_links() {
    let when = When {
        first: Some(at(US(10_500))),
        every: Some(MS(10).into()),
        until: at(MS(50)),
    };
    let action = Action::Partition(PartitionShape::Random(chance(0.5)));
    let (deliveries, _) = broadcast(
        10,
        1,
        vec![Fault {
            when,
            action,
            lasts: Some(MS(10).into()),
            max_down: None,
        }],
        MS(50),
    );

    let during = |from: u64| -> BTreeSet<(u32, u32)> {
        let within = |now: SimTime| now > at(MS(from)) && now <= at(MS(from + 9));
        deliveries
            .0
            .iter()
            .filter(|(now, ..)| within(*now))
            .map(|(_, from, to)| (*from, *to))
            .collect()
    };

    assert_ne!(during(11), during(21));
    assert_ne!(during(21), during(31));
}

#[test]
fn drawn_partitions_take_turns_with_whole_networks() {
    let when = When {
        first: Some(at(US(500))),
        ..When::repeat_every(MS(5))
    };
    let fault = Fault::new(when, Action::Partition(PartitionShape::Drawn)).with_duration(MS(5));
    let (deliveries, _) = broadcast(7, 1, vec![fault], MS(400));

    let count_links = |ms: u64| {
        let arrivals = deliveries.0.iter().filter(|(now, ..)| *now == at(MS(ms)));
        arrivals.count()
    };

    let mut blocked = BTreeSet::new();
    for start in (0..390).step_by(10) {
        blocked.insert(42 - count_links(start + 4));
        assert_eq!(count_links(start + 9), 42);
    }

    // One, two or three nodes are isolated, or each node of a ring hears three of six others.
    assert_eq!(blocked, BTreeSet::from([12, 20, 24, 21]));
}

#[test]
fn partition_between_two_targets_keeps_all_other_links() {
    let shape = PartitionShape::Between(Target::Nodes(nodes(&[0, 1])), Target::Nodes(nodes(&[3])));
    let kept = ALL_OF_FIVE
        .into_iter()
        .filter(|link| ![(0, 3), (1, 3)].contains(link));
    assert_eq!(
        open_links(5, 1, shape),
        bidirectional(&kept.collect::<Vec<_>>())
    );

    // The random node is never the first target itself.
    for seed in 0..20 {
        let shape = PartitionShape::Between(Target::Nodes(nodes(&[2])), Target::Random);
        assert_eq!(open_links(5, seed, shape).len(), 18, "seed {seed}");
    }
}
