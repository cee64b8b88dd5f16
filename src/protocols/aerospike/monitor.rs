//! The invariants and counters of Aerospike.
//!
//! The monitor has its own copy of the availability rules. It cannot tell which data a node with a lost disk
//! still needs, so it demands availability only from nodes that never lost data. After `revive`, the operator has
//! accepted a loss, and only the history checks judge the records of SC.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::config::{Config, ConflictResolution};
use super::exchange::REGIME_STEP;
use super::layout::{Layout, PartitionId};
use super::message::{ClusterKey, Records};
use super::node_set::NodeSet;
use super::record::Record;
use crate::base::keys::CheckSpec;
use crate::base::{HashTable, NodeId, SimDuration, SimTime};
use crate::monitor::{Monitor, Violations};

const ONE_MASTER: CheckSpec = CheckSpec {
    name: "one-master-per-regime",
    doc: "In SC, a partition has at most one working master in each regime.",
};
const AVAILABILITY: CheckSpec = CheckSpec {
    name: "availability-rules",
    doc: "In SC, a partition is available only if the roster rules allow it, and always if the cluster also has \
          its complete data. In AP, every partition is available.",
};
const MONOTONICITY: CheckSpec = CheckSpec {
    name: "record-monotonicity",
    doc: "A running node never replaces a version of a record with an older version.",
};
const WRITES_SURVIVE: CheckSpec = CheckSpec {
    name: "committed-writes-survive",
    doc: "In SC, each committed version of a record follows the previous one, and every full replica has it.",
};
const READS_COMMITTED: CheckSpec = CheckSpec {
    name: "reads-committed",
    doc: "In SC, a transaction reads only a version that all replicas have stored.",
};
const NO_UNEXPECTED_LOSS: CheckSpec = CheckSpec {
    name: "no-unexpected-loss",
    doc: "In AP, a write to a partition without migrations survives while the cluster stays the same. With \
          conflicts resolved by generation, it also survives the loss of nodes, if one of its replicas remains.",
};

pub(super) const CHECKS: &[CheckSpec] =
    &[ONE_MASTER, AVAILABILITY, MONOTONICITY, WRITES_SURVIVE, READS_COMMITTED, NO_UNEXPECTED_LOSS];

#[derive(Clone, Debug)]
#[expect(dead_code, reason = "some fields appear only in traces")]
pub(super) enum Event {
    ClusterChanged {
        cluster: ClusterKey,
        members: NodeSet,
    },
    /// `previous` is set if all members come from the same cluster.
    Rebalanced {
        cluster: ClusterKey,
        previous: Option<ClusterKey>,
        members: NodeSet,
        regime: u32,
        unavailable: Vec<PartitionId>,
    },
    Master {
        partition: PartitionId,
        regime: u32,
    },
    Full {
        partition: PartitionId,
        regime: u32,
        records: Records,
    },
    Subset {
        partition: PartitionId,
    },
    Dropped {
        keys: Vec<u32>,
    },
    Untrusted,
    Revived,
    Stored {
        key: u32,
        record: Record,
    },
    /// A transaction uses this version, after it has resolved all duplicates.
    Read {
        key: u32,
        record: Option<Record>,
    },
    /// In SC, all replicas have stored this version.
    Committed {
        key: u32,
        regime: u32,
        generation: u32,
        value: Option<i64>,
    },
    /// In AP, a master has replaced `parent`.
    Written {
        key: u32,
        record: Record,
        parent: Option<Record>,
    },
    /// In AP, `holders` have the write. The set is empty during the migrations of the partition.
    Acknowledged {
        key: u32,
        record: Record,
        holders: NodeSet,
    },
    Migrated {
        partition: PartitionId,
        to: NodeId,
        records: usize,
        is_delta: bool,
    },
    ResolvesDuplicates {
        key: u32,
    },
    Proxied,
    StoppedWrites {
        skew: SimDuration,
    },
    Scanned {
        records: usize,
    },
    RestoredRecord {
        key: u32,
    },
}

impl Event {
    pub(super) fn committed(key: u32, Record { regime, generation, value, .. }: Record) -> Self {
        Event::Committed { key, regime, generation, value }
    }
}

pub(super) struct AerospikeMonitor {
    config: Config,
    layout: Rc<Layout>,
    violations: Violations,
    nodes: Vec<NodeView>,
    untrusted: NodeSet,
    is_revived: bool,
    masters: HashTable<(PartitionId, u32), NodeId>,
    /// In SC, the latest committed version of each key.
    committed: BTreeMap<(PartitionId, u32), Commit>,
    /// In AP, the latest acknowledged write of each key.
    acknowledged: HashTable<u32, (Record, ClusterKey, NodeSet)>,
    ancestry: Ancestry,
    /// The time of the first rebalance in each cluster.
    clusters: HashTable<ClusterKey, SimTime>,
    counters: Counters,
}

#[derive(Default)]
struct NodeView {
    cluster: ClusterKey,
    previous: Option<ClusterKey>,
    members: NodeSet,
    records: HashTable<u32, Record>,
    /// The regime in which the node was last a full replica.
    full: HashTable<PartitionId, u32>,
}

#[derive(Clone, Copy)]
struct Commit {
    regime: u32,
    generation: u32,
    value: Option<i64>,
}

#[derive(Default)]
struct Counters {
    max_unavailable: u64,
    max_dead: u64,
    fill_migrations: u64,
    delta_migrations: u64,
    records_migrated: u64,
    max_migration_time: SimDuration,
    duplicate_resolutions: u64,
    proxied: u64,
    write_stops: u64,
    backed_up: u64,
    restored: u64,
}

/// The tree of the versions of each record in AP. A merge keeps one branch, and discards the others.
#[derive(Default)]
struct Ancestry {
    /// The parent of each version, and whether a master has acknowledged the version.
    versions: HashTable<(u32, Record), (Option<Record>, bool)>,
    /// The version that the latest transaction has read or written.
    heads: BTreeMap<u32, Option<Record>>,
    acknowledged: u64,
}

impl Ancestry {
    fn count_discarded_writes(&self) -> u64 {
        let count_kept = |(&key, head): (&u32, &Option<Record>)| {
            let find = |record: Option<Record>| self.versions.get(&(key, record?));
            std::iter::successors(find(*head), |(parent, _)| find(*parent))
                .filter(|(_, is_acked)| *is_acked)
                .count()
        };
        self.acknowledged - self.heads.iter().map(count_kept).sum::<usize>() as u64
    }
}

type Check = Result<(), String>;

impl Monitor<Event> for AerospikeMonitor {
    fn observe(&mut self, at: SimTime, node: NodeId, event: &Event) {
        self.count(at, node, event);
        let (view, judges_sc) =
            (&mut self.nodes[node.index()], self.config.is_consistent() && !self.is_revived);
        let (check, result) = match *event {
            Event::Rebalanced { cluster, previous, members, regime, ref unavailable } => {
                (view.cluster, view.previous, view.members) = (cluster, previous, members);
                (AVAILABILITY, self.check_availability(members, regime, unavailable))
            }
            Event::Master { partition, regime } if judges_sc => {
                (ONE_MASTER, self.check_master(node, partition, regime))
            }
            Event::Full { partition, regime, ref records } if judges_sc => {
                view.full.insert(partition, regime);
                (WRITES_SURVIVE, self.check_full_replica(node, partition, regime, records))
            }
            Event::Stored { key, record } => (MONOTONICITY, self.check_monotonicity(node, key, record)),
            Event::Committed { key, regime, generation, value } if judges_sc => {
                (WRITES_SURVIVE, self.check_commit(key, Commit { regime, generation, value }))
            }
            Event::Read { key, record: Some(record) } if judges_sc => {
                (READS_COMMITTED, self.check_read(node, key, record))
            }
            Event::Read { key, record } if !self.config.is_consistent() => {
                self.ancestry.heads.insert(key, record);
                (NO_UNEXPECTED_LOSS, self.check_loss(node, key, record))
            }
            _ => return self.track(node, event),
        };
        self.violations.record_if_violated(at, check, result);
    }

    fn on_crash(&mut self, _: SimTime, node: NodeId) {
        self.nodes[node.index()] = NodeView::default();
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    fn protocol_counters(&self) -> Vec<(&'static str, u64)> {
        let counters = &self.counters;
        vec![
            ("rebalances", (self.clusters.len() as u64).saturating_sub(1)),
            ("max_unavailable_partitions", counters.max_unavailable),
            ("max_dead_partitions", counters.max_dead),
            ("fill_migrations", counters.fill_migrations),
            ("delta_migrations", counters.delta_migrations),
            ("records_migrated", counters.records_migrated),
            ("max_migration_ms", counters.max_migration_time.as_ns() / 1_000_000),
            ("duplicate_resolutions", counters.duplicate_resolutions),
            ("requests_proxied", counters.proxied),
            ("writes_discarded", self.ancestry.count_discarded_writes()),
            ("clock_skew_stops", counters.write_stops),
            ("records_backed_up", counters.backed_up),
            ("records_restored", counters.restored),
        ]
    }
}

impl AerospikeMonitor {
    pub(super) fn new(config: Config, layout: Rc<Layout>) -> Self {
        let checks: &[CheckSpec] = match config.is_consistent() {
            true => &[ONE_MASTER, AVAILABILITY, MONOTONICITY, WRITES_SURVIVE, READS_COMMITTED],
            false => &[AVAILABILITY, MONOTONICITY, NO_UNEXPECTED_LOSS],
        };
        AerospikeMonitor {
            config,
            layout,
            violations: Violations::new(checks),
            nodes: (0..config.nodes).map(|_| NodeView::default()).collect(),
            untrusted: NodeSet::EMPTY,
            is_revived: false,
            masters: HashTable::new(),
            committed: BTreeMap::new(),
            acknowledged: HashTable::new(),
            ancestry: Ancestry::default(),
            clusters: HashTable::new(),
            counters: Counters::default(),
        }
    }

    fn count(&mut self, at: SimTime, node: NodeId, event: &Event) {
        let counters = &mut self.counters;
        match *event {
            Event::Rebalanced { cluster, members, ref unavailable, .. } => {
                self.clusters.get_or_insert_with(cluster, || at);
                if members.len() * 2 > self.config.nodes {
                    counters.max_unavailable = counters.max_unavailable.max(unavailable.len() as u64);
                }
                if members == self.layout.roster {
                    counters.max_dead = counters.max_dead.max(unavailable.len() as u64);
                }
            }
            Event::Migrated { records, is_delta, .. } => {
                *(if is_delta { &mut counters.delta_migrations } else { &mut counters.fill_migrations }) += 1;
                counters.records_migrated += records as u64;
                let start = self.clusters.get(&self.nodes[node.index()].cluster).copied().unwrap_or(at);
                counters.max_migration_time = counters.max_migration_time.max(at.since(start));
            }
            Event::ResolvesDuplicates { .. } => counters.duplicate_resolutions += 1,
            Event::Proxied => counters.proxied += 1,
            Event::StoppedWrites { .. } => counters.write_stops += 1,
            Event::Scanned { records } => counters.backed_up += records as u64,
            Event::RestoredRecord { .. } => counters.restored += 1,
            _ => {}
        }
    }

    /// Handles the events that cannot violate an invariant.
    fn track(&mut self, node: NodeId, event: &Event) {
        let view = &mut self.nodes[node.index()];
        match *event {
            Event::Subset { partition } => drop(view.full.remove(&partition)),
            Event::Dropped { ref keys } => keys.iter().for_each(|key| _ = view.records.remove(key)),
            Event::Untrusted => self.untrusted = self.untrusted.with(node),
            Event::Revived => self.is_revived = true,
            Event::Written { key, record, parent } => {
                self.ancestry.versions.get_or_insert_with((key, record), || (parent, false));
                self.ancestry.heads.insert(key, Some(record));
            }
            Event::Acknowledged { key, record, holders } => {
                self.acknowledged.insert(key, (record, view.cluster, holders));
                if let Some((_, is_acknowledged)) = self.ancestry.versions.get_mut(&(key, record)) {
                    self.ancestry.acknowledged += u64::from(!std::mem::replace(is_acknowledged, true));
                }
            }
            _ => {}
        }
    }

    fn check_availability(&self, members: NodeSet, regime: u32, unavailable: &[PartitionId]) -> Check {
        let (roster, copies, trusted) =
            (self.config.nodes, self.config.replication_factor, members - self.untrusted);
        for (index, partition) in self.layout.partitions.iter().enumerate() {
            let (master, replicas) = (self.layout.roster_master(index), self.layout.roster_replicas(index));
            let meets_rules = |nodes: NodeSet| {
                nodes.contains_all(replicas)
                    || nodes.len() * 2 > roster && !(nodes & replicas).is_empty()
                    || nodes.len() * 2 == roster && nodes.contains(master)
            };
            let is_full =
                |node: NodeId| self.nodes[node.index()].full.get(partition) == Some(&(regime - REGIME_STEP));
            let has_data = || {
                trusted.contains_all(replicas)
                    || roster - trusted.len() < copies && trusted.len() * 2 > roster
                    || trusted.iter().any(is_full)
            };
            let is_available = unavailable.binary_search(partition).is_err();
            let is_wrong = match (self.config.is_consistent(), is_available) {
                (true, true) => !meets_rules(members),
                (true, false) => members.len() >= copies && meets_rules(trusted) && has_data(),
                (false, _) => !is_available,
            };
            if is_wrong {
                let state = if is_available { "available" } else { "unavailable" };
                return Err(format!(
                    "partition {partition:?} with the roster replicas {replicas:?} is {state} in the cluster {members:?}"
                ));
            }
        }
        Ok(())
    }

    fn check_master(&mut self, node: NodeId, partition: PartitionId, regime: u32) -> Check {
        match *self.masters.get_or_insert_with((partition, regime), || node) {
            first if first == node => Ok(()),
            first => Err(format!(
                "{first} and {node} are both masters of partition {partition:?} in regime {regime}"
            )),
        }
    }

    fn check_monotonicity(&mut self, node: NodeId, key: u32, record: Record) -> Check {
        let Some(old) = self.nodes[node.index()].records.insert(key, record) else { return Ok(()) };
        let is_older = match self.config.conflict_resolution {
            _ if self.config.is_consistent() => {
                !self.is_revived && (record.regime, record.generation) < (old.regime, old.generation)
            }
            ConflictResolution::Generation => record.generation < old.generation,
            ConflictResolution::LastUpdateTime => record.updated < old.updated,
        };
        if is_older { Err(format!("{node} replaces {old:?} of key {key} with {record:?}")) } else { Ok(()) }
    }

    /// The acknowledgements of an old regime can arrive after a commit of a later regime.
    fn check_commit(&mut self, key: u32, commit: Commit) -> Check {
        let latest = self.committed.entry((PartitionId::of_key(key), key)).or_insert(commit);
        let known = *latest;
        let is_later = (commit.regime, commit.generation) > (known.regime, known.generation);
        let (earlier, later) = if is_later { (known, commit) } else { (commit, known) };
        *latest = later;
        if later.generation > earlier.generation
            || (later.generation, later.value) == (earlier.generation, earlier.value)
        {
            return Ok(());
        }
        Err(format!("{} conflicts with the committed {} of key {key}", commit.describe(), known.describe()))
    }

    fn check_full_replica(
        &self,
        node: NodeId,
        partition: PartitionId,
        regime: u32,
        records: &[(u32, Record)],
    ) -> Check {
        for (&(_, key), commit) in self.committed.range((partition, 0)..=(partition, u32::MAX)) {
            let stored = records.binary_search_by_key(&key, |(key, _)| *key).ok().map(|at| records[at].1);
            let has_commit =
                stored.is_some_and(|one| (one.regime, one.generation) >= (commit.regime, commit.generation));
            if !has_commit && commit.regime < regime + REGIME_STEP {
                return Err(format!(
                    "{node} is a full replica without the committed {} of key {key}",
                    commit.describe()
                ));
            }
        }
        Ok(())
    }

    fn check_read(&self, node: NodeId, key: u32, Record { regime, generation, value, .. }: Record) -> Check {
        match self.committed.get(&(PartitionId::of_key(key), key)) {
            Some(commit) if (commit.regime, commit.generation) >= (regime, generation) => Ok(()),
            _ => Err(format!(
                "{node} reads the uncommitted {} of key {key}",
                Commit { regime, generation, value }.describe()
            )),
        }
    }

    fn check_loss(&self, node: NodeId, key: u32, read: Option<Record>) -> Check {
        let Some(&(written, cluster, holders)) = self.acknowledged.get(&key) else { return Ok(()) };
        let view = &self.nodes[node.index()];
        let is_by_generation = self.config.conflict_resolution == ConflictResolution::Generation;
        let must_survive = view.cluster == cluster && holders.contains(node)
            || view.previous == Some(cluster) && is_by_generation && !(holders & view.members).is_empty();
        let generation = read.map_or(0, |record| record.generation);
        if !must_survive || generation >= written.generation {
            return Ok(());
        }
        Err(format!(
            "{node} has generation {generation} of key {key}, although generation {} was acknowledged for {holders:?}",
            written.generation
        ))
    }
}

impl Commit {
    fn describe(self) -> String {
        let value = self.value.map_or("tombstone".to_owned(), |value| format!("value {value}"));
        format!("{value} (regime {}, generation {})", self.regime, self.generation)
    }
}
