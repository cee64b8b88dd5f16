//! Derives the masters and the migrations of a partition from the versions of all members.
//!
//! Every member computes the same [`Plan`] from the same versions. AP follows
//! `partition_balance.c`.
//!
//! **Why SC is safe.** A write commits only on all replicas of its cluster, and a node rejects the
//! writes of earlier clusters once it has reported its versions. Each rule of availability ensures
//! that the cluster contains a replica of every earlier regime that could still commit, and a
//! replica with every committed write:
//!
//! | rule | reason |
//! |---|---|
//! | fewer than `replication_factor` nodes are missing | every set of replicas contains a member |
//! | all roster replicas are present | every set of replicas contains a roster replica |
//! | a majority with a roster replica, or half with the roster master | a member is a full replica of the latest regime |
//!
//! Any two such clusters share a node, so their regimes are ordered. A node that may have lost data
//! evades: it counts as missing until migrations have restored all replicas.

use super::config::{Bug, Config};
use super::layout::Layout;
use super::message::ClusterKey;
use super::node_set::NodeSet;
use crate::base::NodeId;

/// Describes the records that a node has of a partition.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) struct Version {
    pub(super) content: Content,
    /// In AP, full versions with the same lineage have the same records, and subsets have some of
    /// them.
    pub(super) lineage: (ClusterKey, u8),
    /// The regime of the last rebalance in which the partition was available.
    pub(super) regime: u32,
    /// In SC, the highest regime in which the partition may have been available.
    pub(super) promised: u32,
    pub(super) is_master: bool,
    /// In SC, the node may have lost data. In AP, the node started its subset without data.
    pub(super) is_evading: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub(super) enum Content {
    #[default]
    Nothing,
    Subset,
    Full,
}

impl Version {
    /// The version of a node without data.
    pub(super) fn dropped(self) -> Self {
        Version {
            promised: self.promised,
            ..Version::default()
        }
    }
}

/// Summarizes the versions of a partition.
#[derive(Clone, Copy, Default)]
pub(super) struct Census {
    with_data: NodeSet,
    evading: NodeSet,
    latest_regime: u32,
}

impl Census {
    pub(super) fn add(&mut self, node: NodeId, version: &Version) {
        self.latest_regime = self.latest_regime.max(version.promised);
        if version.content != Content::Nothing {
            self.with_data = self.with_data.with_node(node);
        }
        if version.is_evading {
            self.evading = self.evading.with_node(node);
        }
    }

    /// In SC, returns the full replicas if the partition with the index `index` is available.
    pub(super) fn apply_rules(
        &self,
        config: &Config,
        layout: &Layout,
        index: usize,
        members: NodeSet,
        version: &impl Fn(NodeId) -> Version,
    ) -> Option<NodeSet> {
        let full = find_full_replicas(config, self.with_data, self.latest_regime, version);
        let is_available = is_available(
            config,
            layout,
            index,
            [members, members - self.evading, full],
        );
        (is_available || config.has_bug(Bug::IgnoresRoster)).then_some(full)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Plan {
    /// The first nodes of the succession list, including the final master.
    pub(super) replicas: NodeSet,
    pub(super) final_master: NodeId,
    /// Serves clients until it has migrated the partition to the final master.
    pub(super) working_master: NodeId,
    /// Nodes that may have newer records than the working master.
    pub(super) duplicates: NodeSet,
    /// Replicas that must receive records.
    pub(super) immigrants: NodeSet,
    /// Replicas that had no data before the rebalance.
    pub(super) empty: NodeSet,
    /// Immigrants to which `migrate_fill_delay` applies.
    pub(super) substitutes: NodeSet,
    /// Other nodes that keep their versions until all migrations have finished.
    pub(super) witnesses: NodeSet,
}

impl Plan {
    /// A plan without migrations.
    pub(super) fn settled(replicas: NodeSet, master: NodeId) -> Self {
        let [duplicates, immigrants, empty, substitutes, witnesses] = [NodeSet::EMPTY; 5];
        Plan {
            replicas,
            final_master: master,
            working_master: master,
            duplicates,
            immigrants,
            empty,
            substitutes,
            witnesses,
        }
    }

    /// Returns `None` if the partition with the index `index` is unavailable.
    pub(super) fn new(
        config: &Config,
        layout: &Layout,
        index: usize,
        members: NodeSet,
        census: Census,
        version: &impl Fn(NodeId) -> Version,
    ) -> Option<Self> {
        let Census {
            with_data, evading, ..
        } = census;
        let order = layout.list_succession(index, members);
        let replicas = layout.select_replicas(&order);
        let empty = replicas - with_data;
        let (working_master, duplicates, full, substitutes) = if config.is_consistent() {
            let full = census.apply_rules(config, layout, index, members, version)?;
            let first_full = order.iter().copied().find(|node| full.contains(*node));
            let duplicates = if first_full.is_some() {
                NodeSet::EMPTY
            } else {
                with_data.without_node(order[0])
            };

            (
                first_full.unwrap_or(order[0]),
                duplicates,
                full,
                replicas - layout.roster_replicas(index),
            )
        } else {
            let Some(master) = choose_available_master(&order, version) else {
                return Some(Plan::settled(replicas, order[0]));
            };

            let full = with_data.filter(|node| version(node).content == Content::Full);
            (
                master,
                find_duplicates(&order, master, version),
                full,
                empty,
            )
        };
        let immigrants = if duplicates.is_empty() {
            replicas - full.with_node(working_master)
        } else {
            replicas
        };

        let witnesses = (with_data | evading) - replicas;
        Some(Plan {
            replicas,
            final_master: order[0],
            working_master,
            duplicates,
            immigrants,
            empty,
            substitutes,
            witnesses,
        })
    }

    /// The nodes that migrate the partition to `node`.
    pub(super) fn list_sources(&self, node: NodeId) -> NodeSet {
        match node == self.final_master {
            true => self
                .duplicates
                .with_node(self.working_master)
                .without_node(node),
            false if self.immigrants.contains(node) => NodeSet::of(self.final_master),
            false => NodeSet::EMPTY,
        }
    }

    /// The number of nodes to which `node` migrates the partition.
    pub(super) fn count_emigrations(&self, node: NodeId) -> u32 {
        match node == self.final_master {
            true => self.immigrants.without_node(node).len(),
            false => self.list_sources(self.final_master).contains(node).into(),
        }
    }

    /// The version of `node` after the rebalance.
    pub(super) fn advance_version(
        &self,
        config: &Config,
        node: NodeId,
        old: Version,
        key: ClusterKey,
        regime: u32,
    ) -> Version {
        let is_master = node == self.working_master;
        let is_replica = self.replicas.contains(node);
        let has_duplicates = !self.duplicates.is_empty();
        let content = match is_replica || is_master {
            false if self.immigrants.is_empty() => return old.dropped(),
            false if old.content == Content::Nothing => return old,
            // In AP, a master is full by definition, and so is each duplicate within its own
            // lineage.
            _ if has_duplicates
                && !config.is_consistent()
                && (is_master || old.content == Content::Full) =>
            {
                Content::Full
            }
            true if !has_duplicates && !self.immigrants.contains(node) => Content::Full,
            _ => Content::Subset,
        };

        let is_evading = content == Content::Subset
            && (old.is_evading || !config.is_consistent() && old.content == Content::Nothing);
        let family = if has_duplicates { node.0 as u8 + 1 } else { 0 };
        Version {
            content,
            lineage: (key, family),
            regime,
            promised: old.promised,
            is_master,
            is_evading,
        }
    }
}

/// A full replica of an earlier regime has missed the writes of the latest regime.
fn find_full_replicas(
    config: &Config,
    nodes: NodeSet,
    latest: u32,
    version: &impl Fn(NodeId) -> Version,
) -> NodeSet {
    let min_content = if config.has_bug(Bug::TrustsPartialReplica) {
        Content::Subset
    } else {
        Content::Full
    };
    nodes.filter(|node| version(node).content >= min_content && version(node).regime >= latest)
}

fn is_available(
    config: &Config,
    layout: &Layout,
    index: usize,
    [members, trusted, full]: [NodeSet; 3],
) -> bool {
    let roster = layout.roster.len();
    let roster_replicas = layout.roster_replicas(index);
    let is_majority = trusted.len() * 2 > roster;
    let is_supermajority = roster - trusted.len() < config.replication_factor
        && (is_majority || members == layout.roster);
    let has_quorum = is_majority && !(trusted & roster_replicas).is_empty()
        || trusted.len() * 2 == roster && trusted.contains(layout.roster_master(index));

    members.len() >= config.replication_factor
        && (is_supermajority
            || trusted.contains_all(roster_replicas)
            || has_quorum && !full.is_empty())
}

/// The first previous master stays, unless an earlier node has the same records. Otherwise the best
/// version wins.
fn choose_available_master(
    order: &[NodeId],
    version: &impl Fn(NodeId) -> Version,
) -> Option<NodeId> {
    let mut with_data = order
        .iter()
        .copied()
        .filter(|node| version(*node).content != Content::Nothing);
    match with_data
        .clone()
        .map(version)
        .find(|version| version.is_master)
    {
        Some(master) => with_data.find(|node| {
            (version(*node).lineage, version(*node).content) == (master.lineage, master.content)
        }),
        None => with_data.min_by_key(|node| {
            (
                version(*node).is_evading,
                version(*node).content != Content::Full,
            )
        }),
    }
}

/// Selects one node of each other lineage, and every subset of a lineage without a full version.
fn find_duplicates(
    order: &[NodeId],
    master: NodeId,
    version: &impl Fn(NodeId) -> Version,
) -> NodeSet {
    let mut lineages = Vec::new();
    let mut duplicates = NodeSet::EMPTY;
    for content in [Content::Full, Content::Subset] {
        for &node in [master]
            .iter()
            .chain(order)
            .filter(|node| version(**node).content == content)
        {
            if !lineages.contains(&version(node).lineage) {
                duplicates = duplicates.with_node(node);
                lineages.extend((content == Content::Full).then(|| version(node).lineage));
            }
        }
    }

    duplicates.without_node(master)
}

#[cfg(test)]
mod tests {
    use super::super::config::Mode;
    use super::super::layout::{PARTITIONS, Racks};
    use super::*;
    use crate::base::keys::Settings;

    fn create_config(nodes: u32, mode: Mode) -> Config {
        Config {
            mode,
            ..Config::from_settings(&Settings::default(), nodes, &[])
        }
    }

    fn create_version(content: Content, key: u64, is_master: bool) -> Version {
        Version {
            content,
            lineage: (ClusterKey(key), 0),
            is_master,
            ..Version::default()
        }
    }

    fn create_plan(
        config: &Config,
        layout: &Layout,
        index: usize,
        members: NodeSet,
        version: impl Fn(NodeId) -> Version,
    ) -> Option<Plan> {
        let mut census = Census::default();
        for node in members.iter() {
            census.add(node, &version(node));
        }
        Plan::new(config, layout, index, members, census, &version)
    }

    /// Returns the mean percentage of available partitions for each number of members.
    fn check_all_subclusters(nodes: u32) -> Vec<usize> {
        let config = create_config(nodes, Mode::Consistent);
        let layout = Layout::new(nodes, 2, Racks::modulo(nodes, 1), None);
        let mut counts = vec![(0, 0); nodes as usize];
        for subset in 1..1_u32 << nodes {
            let members = layout.roster.filter(|node| subset >> node.0 & 1 == 1);
            for index in 0..PARTITIONS {
                let order = layout.list_succession(index, layout.roster);
                let content = |node| {
                    if order[..2].contains(&node) {
                        Content::Full
                    } else {
                        Content::Nothing
                    }
                };

                let plan = create_plan(&config, &layout, index, members, |node| {
                    create_version(content(node), 1, false)
                });
                let master = members.contains(order[0]);
                let replica = members.contains(order[1]);
                let expected = master && replica
                    || members.len() * 2 > nodes && (master || replica)
                    || members.len() * 2 == nodes && master;
                assert_eq!(plan.is_some(), expected, "partition {index} in {members:?}");

                let (available, all) = &mut counts[members.len() as usize - 1];
                *available += usize::from(expected);
                *all += 1;
            }
        }

        counts
            .iter()
            .map(|(available, all)| available * 100 / all)
            .collect()
    }

    #[test]
    fn availability_equals_the_three_rules_in_all_splits() {
        assert_eq!(check_all_subclusters(5), [0, 10, 90, 100, 100]);
        assert_eq!(check_all_subclusters(4), [0, 50, 100, 100]);
    }

    /// Partition 0 has the succession list n2, n0, n1, n4, n3.
    #[test]
    fn available_mode_selects_masters_and_duplicates() {
        let config = create_config(5, Mode::Available);
        let layout = Layout::new(5, 2, Racks::modulo(5, 1), None);
        let plan = |members, versions: [Version; 3]| {
            let version = |node: NodeId| versions.get(node.index()).copied().unwrap_or_default();
            let plan = create_plan(&config, &layout, 0, members, version).unwrap();
            format!(
                "{} {:?} {:?}",
                plan.working_master, plan.duplicates, plan.immigrants
            )
        };

        let full = |key, is_master| create_version(Content::Full, key, is_master);
        let none = Version::default();
        assert_eq!(
            plan(layout.roster, [full(1, false), none, full(1, true)]),
            "n2 [] []"
        );

        let after_crash = layout.roster.without_node(NodeId(2));
        assert_eq!(
            plan(after_crash, [full(1, false), none, none]),
            "n0 [] [n1]"
        );

        let restarted = create_version(Content::Subset, 1, false);
        assert_eq!(
            plan(layout.roster, [full(2, true), full(2, false), restarted]),
            "n0 [n2] [n0, n2]"
        );

        let served_alone = full(3, true);
        assert_eq!(
            plan(layout.roster, [full(2, true), full(2, false), served_alone]),
            "n2 [n0] [n0, n2]"
        );
    }
}
