//! Compares placements with closed forms, and with rules that are checked key by key.

use std::collections::BTreeSet;

use super::PlacementMethod::{ConsistentHashing, Modulo, Ranges, Rendezvous};
use super::*;
use crate::base::check_property;

const KEYS: u64 = 6_000;

fn create_placement(method: PlacementMethod, servers: impl Iterator<Item = Server>) -> Placement {
    Placement::new(PlacementSettings::new(method, KEYS), servers.collect())
}

fn count_keys(placement: &Placement, server: u32) -> u64 {
    (0..KEYS)
        .filter(|key| placement.find_server(*key) == server)
        .count() as u64
}

#[test]
fn measurements_match_the_closed_forms() {
    for (method, servers) in PlacementMethod::ALL
        .into_iter()
        .flat_map(|method| [(method, 3), (method, 10)])
    {
        let settings = PlacementSettings::new(method, 3_000);
        let experiment = PlacementExperiment {
            trials: 60,
            ..PlacementExperiment::new(settings, servers)
        };
        let found = measure_placement(&experiment);

        for share in [found.join, found.leave] {
            assert!(
                (share.measured / share.expected.unwrap() - 1.0).abs() < 0.05,
                "{method}: {found:?}"
            );
        }

        let expected = found.expected_deviation.unwrap();
        assert!(
            (found.deviation - expected).abs() <= 0.2 * expected,
            "{method}: {found:?}"
        );
    }
}

#[test]
fn only_modulo_moves_keys_between_remaining_servers() {
    for method in PlacementMethod::ALL {
        let small = create_placement(method, [0, 1, 2, 4, 5].into_iter().map(Server::new));
        let large = small.with_servers((0..6).map(Server::new).collect());
        let without_first = large.with_servers((1..6).map(Server::new).collect());
        let join =
            (0..KEYS).all(|key| [small.find_server(key), 3].contains(&large.find_server(key)));
        let leave = (0..KEYS)
            .all(|key| [without_first.find_server(key), 0].contains(&large.find_server(key)));
        assert_eq!([join, leave], [method != Modulo; 2], "{method}");
    }
}

#[test]
fn shares_are_proportional_to_weights() {
    for (method, tolerance) in [
        (Modulo, 0.1),
        (ConsistentHashing, 0.25),
        (Rendezvous, 0.1),
        (Ranges, 0.0),
    ] {
        let placement = create_placement(method, (1..=3).map(|id| Server::new(id).with_weight(id)));
        for id in 1..=3 {
            let load = count_keys(&placement, id) as f64 / f64::from(1_000 * id);
            assert!(
                (load - 1.0).abs() <= tolerance,
                "{method}: server {id} has the load {load}"
            );
        }
    }
}

#[test]
fn replicas_prefer_other_hosts_zones_and_racks() {
    // Each of the 3 zones has 2 racks, each rack has 2 hosts, and each host has 2 servers.
    let server = |id: u32| {
        Server::new(id)
            .in_zone(id / 8)
            .in_rack(id / 4)
            .on_host(id / 2)
    };

    for method in PlacementMethod::ALL {
        let placement = create_placement(method, (0..24).map(server));
        for key in (0..KEYS).step_by(50) {
            for (replicas, servers_per_place) in [(3, 8), (6, 4), (12, 2), (24, 1)] {
                let found = placement.find_replicas(key, replicas);
                let places: BTreeSet<u32> = found.iter().map(|id| id / servers_per_place).collect();
                assert_eq!(
                    (found.len(), places.len()),
                    (replicas, replicas),
                    "{method}: {found:?}"
                );
                assert_eq!(found[0], placement.find_server(key));
            }
        }

        assert_eq!(placement.find_replicas(0, 99).len(), 24);
    }
}

#[test]
fn replicas_in_one_rack_follow_the_order_of_servers() {
    for method in PlacementMethod::ALL {
        let placement = create_placement(method, (0..7).map(Server::new));
        for key in (0..KEYS).step_by(50) {
            assert_eq!(
                placement.find_replicas(key, 3),
                placement.order_servers(key)[..3]
            );
        }
    }
}

/// The oracle counts keys one by one: a server must lose no more keys than the difference of its
/// shares.
fn ranges_move_the_least_possible(clusters: Vec<[u8; 4]>) -> bool {
    let keys = 97;
    let mut placement = Placement::new(PlacementSettings::new(Ranges, keys), vec![Server::new(0)]);
    clusters.into_iter().take(8).all(|weights| {
        let servers = (0..)
            .zip(weights)
            .map(|(id, weight)| Server::new(id).with_weight(u32::from(weight % 4)));
        let servers: Vec<Server> = servers.filter(|server| server.weight > 0).collect();
        let total: u32 = servers.iter().map(|server| server.weight).sum();
        if servers.is_empty() {
            return true;
        }

        let next = placement.with_servers(servers.clone());
        let before = std::mem::replace(&mut placement, next);
        servers.iter().all(|server| {
            let list = |one: &Placement| {
                (0..keys)
                    .filter(|key| one.find_server(*key) == server.id)
                    .collect()
            };
            let old: BTreeSet<u64> = list(&before);
            let new: BTreeSet<u64> = list(&placement);
            let fair = keys as f64 * f64::from(server.weight) / f64::from(total);
            (new.len() as f64 - fair).abs() < 1.0 && (old.is_subset(&new) || new.is_subset(&old))
        })
    })
}

#[test]
fn ranges_stay_balanced_and_move_the_least_possible() {
    check_property(
        100,
        ranges_move_the_least_possible as fn(Vec<[u8; 4]>) -> bool,
    );
}
