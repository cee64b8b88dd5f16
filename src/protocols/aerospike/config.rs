//! The scenario keys of Aerospike, their validation, and the planted bugs.

use super::moments;
use super::node_set::NodeSet;
use crate::base::SimDuration;
use crate::base::keys::{
    Key, KeyKind, KeyProblem, Section, Settings, Variation, choices, settings,
};
use crate::concat_slices;
use crate::faults::ToleratedFaults;
use crate::protocols::planted_bugs::planted_bugs;
use crate::protocols::setting_problems::check_node_count;

pub(super) const SECTION: Section = Section {
    name: "aerospike",
    doc: "Settings of an Aerospike cluster with one namespace, and of its clients.",
    keys: concat_slices![
        Config::KEYS,
        &[
            Key::moments(moments::ALL),
            Key::random_commands(r#"["recluster", "revive"]"#)
        ]
    ],
};

choices! {
    /// The behaviour of the cluster during a split.
    pub(super) enum Mode {
        /// Strong consistency: at most one side serves a partition.
        Consistent = "sc",
        /// Every side serves all partitions.
        Available = "ap",
    }
}

choices! {
    /// Selects one of two versions of a record in AP.
    pub(super) enum ConflictResolution {
        /// The version with more writes wins.
        Generation = "generation",
        /// The version with the later time on the clock of its master wins.
        LastUpdateTime = "last-update-time",
    }
}

choices! {
    /// The replicas that store a write before the master responds in AP.
    pub(super) enum CommitLevel {
        /// All replicas.
        All = "all",
        /// Only the master.
        Master = "master",
    }
}

choices! {
    /// The nodes that take part in a read in AP.
    pub(super) enum ReadModeAp {
        /// Only the master.
        One = "one",
        /// The master and all duplicates.
        All = "all",
    }
}

choices! {
    /// The consistency level of a read in SC.
    pub(super) enum ReadModeSc {
        /// All replicas confirm the regime of the master.
        Linearize = "linearize",
        /// The master responds alone.
        Session = "session",
    }
}

choices! {
    /// The nodes to which a client sends the attempts of a read in AP.
    pub(super) enum ReplicaPolicy {
        /// First the master, and then each other replica.
        Sequence = "sequence",
        /// Only the master.
        Master = "master",
    }
}

choices! {
    /// The records that a restore overwrites.
    pub(super) enum RestorePolicy {
        /// Records with a lower generation than in the backup.
        Generation = "generation",
        /// All records.
        NoGeneration = "no-generation",
        /// No existing record.
        Unique = "unique",
    }
}

const HOUR: SimDuration = SimDuration::from_secs(3_600);
const INTERVAL: KeyKind = KeyKind::Duration {
    min: SimDuration::from_ms(10),
    max: HOUR,
};
const DELAY: KeyKind = KeyKind::Duration {
    min: SimDuration::ZERO,
    max: SimDuration::from_secs(1_000_000),
};
const SLEEP: KeyKind = KeyKind::Duration {
    min: SimDuration::ZERO,
    max: SimDuration::from_secs(1),
};

settings! {
    /// The settings of a node and of the clients.
    #[derive(Clone, Copy, PartialEq, Eq, Debug)]
    pub(super) struct Config {
        /// Number of nodes in the scenario.
        pub(super) nodes: u32 => nodes;
        /// Number of nodes that run at the start, and that form the first roster in SC. The nodes
        /// with higher ids wait for the admin command `start`. By default, all nodes run.
        #[draw(values = [2, 3], chance = 0.1)]
        pub(super) members: u32 = nodes, KeyKind::count(1..=128, "nodes");
        /// With "sc" (strong consistency), at most one side of a split serves a partition. With
        /// "ap", every side serves all partitions, and a merge discards conflicting writes. The
        /// value must be the same on all nodes.
        #[draw(values = ["ap"], chance = 0.1)]
        pub(super) mode: Mode = "sc";
        /// Number of replicas of each partition, including the master. The default is 2, or 1 with
        /// a single member.
        #[draw(values = [1, 3, 3], chance = 0.5)]
        pub(super) replication_factor: u32 = members.min(2), KeyKind::count(1..=128, "replicas");
        /// Number of racks. Node i is in rack i modulo `racks`. The replicas of a partition are in
        /// different racks if possible. The value must be the same on all nodes.
        #[draw(values = [2, 3], chance = 0.5)]
        pub(super) racks: u32 = 1, KeyKind::count(1..=128, "racks");
        /// If true, each place of `[topology]` is a rack, and `racks` must not be set. The value
        /// must be the same on all nodes.
        #[draw(never = "it is another way to set `racks`")]
        pub(super) racks_from_topology: bool = false;
        /// If true, the nodes balance and migrate all 4,096 partitions. If false, they skip the
        /// partitions that contain no key of the clients, which makes runs faster and migrations
        /// shorter. The value must be the same on all nodes.
        #[draw(never = "partitions without keys only make a run slower")]
        pub(super) all_partitions: bool = false;
        /// Interval between the heartbeats of a node. All other timeouts of a node are rounded up
        /// to half of this interval.
        #[draw(values = ["20ms", "50ms"], chance = 0.5, unless = ["slow-network"])]
        pub(super) heartbeat_interval: SimDuration = "150ms", INTERVAL;
        /// Number of missed heartbeats after which a node counts as failed.
        #[draw(values = [5], needs = { heartbeat_interval = "150ms" })]
        pub(super) heartbeat_timeout: u64 = 10, KeyKind::count(3..=1_000, "heartbeats");
        /// In SC, a node rejects writes while the clocks of its cluster differ by more than this
        /// limit. The default is the server's limit for the default heartbeats. The server derives
        /// a larger limit from slower heartbeats, but the formula is not public.
        #[draw(never = "the server derives it from its heartbeats")]
        pub(super) max_clock_skew: SimDuration = "20s", KeyKind::TIMEOUT;
        /// Time after which a master gives up a transaction. A write is then in doubt.
        #[draw(values = ["300ms"], extreme = true, unless = ["slow-round-trips"])]
        pub(super) transaction_timeout: SimDuration = "1s", KeyKind::TIMEOUT;
        /// Maximum number of commands that wait for a running command of their key, as
        /// `transaction-pending-limit`. The master rejects further commands.
        #[draw(values = [1, 2], extreme = true, unless = ["slow-round-trips"])]
        pub(super) pending_limit: usize = 20, KeyKind::count(1..=1_000_000, "commands");
        /// A node compacts its journal after this many appends, plus one for each record.
        #[draw(values = [1, 20], chance = 0.6)]
        pub(super) compaction_appends: usize = 1024, KeyKind::count(1..=1_000_000_000, "appends");
        /// If true, a node syncs each record before it acknowledges the record. If false, a crash
        /// loses the records since the last flush, and SC does not trust the restarted node.
        #[draw(values = [false], chance = 0.17, usual = true)]
        pub(super) commit_to_device: bool = false;
        /// Interval at which a node writes its records to the disk, if `commit_to_device` is false.
        #[draw(values = ["50ms"], chance = 0.5)]
        pub(super) flush_interval: SimDuration = "1s", KeyKind::TIMEOUT;
        /// In AP, selects the version of a record that survives a merge: the one with the higher
        /// "generation", or the one with the later "last-update-time". The value must be the same
        /// on all nodes.
        #[draw(values = ["last-update-time"], chance = 0.5)]
        pub(super) conflict_resolution: ConflictResolution = "generation";
        /// In AP, the master responds to a write after "all" replicas have stored it, or after only
        /// the "master" has. The value must be the same on all nodes.
        #[draw(values = ["master"], chance = 0.5)]
        pub(super) commit_level: CommitLevel = "all";
        /// In AP, a read uses the master's record ("one"), or first asks "all" duplicates. The
        /// value must be the same on all nodes.
        #[draw(values = ["all"], chance = 0.5)]
        pub(super) read_mode_ap: ReadModeAp = "one";
        /// In SC, "linearize" makes the replicas confirm the master's regime for each read. With
        /// "session", a replaced master can return stale values. The value must be the same on all
        /// nodes.
        #[draw(values = ["session"], chance = 0.15, usual = "linearize")]
        pub(super) read_mode_sc: ReadModeSc = "session";
        /// Maximum number of partitions that a node sends at the same time.
        #[draw(values = [4], chance = 0.5)]
        pub(super) migrate_threads: usize = 1, KeyKind::count(1..=100, "migrations");
        /// Maximum number of partitions that a node receives at the same time.
        #[draw(values = [1], chance = 0.5)]
        pub(super) migrate_max_incoming: usize = 4, KeyKind::count(1..=256, "migrations");
        /// Time from a rebalance to the first migration to a node that only substitutes for a
        /// missing replica. In AP, the delay applies to every node without data of the partition.
        #[draw(values = ["500ms"], chance = 0.5)]
        pub(super) migrate_fill_delay: SimDuration = "0s", DELAY;
        /// Pause of a migration after each record that it sends. As on Linux, a pause other than 0
        /// lasts 50 µs longer, so a thread sends fewer than 20,000 records a second.
        #[draw(values = ["0s"])]
        pub(super) migrate_sleep: SimDuration = "1us", SLEEP;
        /// Rate at which one migration reads and sends records between the pauses of
        /// `migrate_sleep`. The rate describes the hardware, and is no setting of the server.
        #[draw(values = [20000000])]
        pub(super) migrate_rate: u64 = 50_000_000, KeyKind::count(1_000..=1_000_000_000_000, "bytes per second");
        /// Size of a record in a migration. The value must be the same on all nodes.
        #[draw(values = [100])]
        pub(super) record_size: u64 = 1_000, KeyKind::count(1..=8_388_608, "bytes");
        /// Number of further records in each partition, which clients never use. These records only
        /// make migrations longer. The value must be the same on all nodes.
        #[draw(values = [1000, 20000], chance = 0.5)]
        pub(super) cold_records: u64 = 0, KeyKind::count(0..=1_000_000_000, "records");
        /// Interval at which a client asks every node for changes of the partition map. The value
        /// must be the same on all nodes.
        #[draw(values = ["100ms"], chance = 0.5)]
        pub(super) tend_interval: SimDuration = "1s", INTERVAL;
        /// Time after which a client gives up one attempt. A write is then in doubt, and a read has
        /// `max_retries` further attempts. `clients.timeout` limits all attempts together. The
        /// value must be the same on all nodes.
        #[draw(values = ["300ms"], extreme = true, unless = ["slow-round-trips"])]
        pub(super) socket_timeout: SimDuration = "30s", KeyKind::TIMEOUT;
        /// Number of further attempts of a read after a `socket_timeout`, or after a refused or
        /// reset connection. The value must be the same on all nodes.
        #[draw(values = [0, 5], chance = 0.5)]
        pub(super) max_retries: u32 = 2, KeyKind::count(0..=100, "retries");
        /// In AP, each further attempt of a read goes to the next replica ("sequence"), or again to
        /// the "master". The value must be the same on all nodes.
        pub(super) replica: ReplicaPolicy = "sequence";
        /// Clients replace about one of so many writes with a durable delete. With 0, clients
        /// delete nothing. The history shows a delete as the write of a negative value. The value
        /// must be the same on all nodes.
        #[draw(values = [4], chance = 0.5)]
        pub(super) delete_one_in: u64 = 0, KeyKind::count(0..=1_000_000, "writes");
        /// Time at which the first client restores the backup, or later if the backup is still
        /// running. By default, there is no restore. The value must be the same on all nodes.
        #[draw(values = ["2s"], needs = { mode = "ap" })]
        pub(super) restore_at: Option<SimDuration> = None, DELAY;
        /// Time at which the first client starts a backup. By default, the backup starts at half of
        /// `restore_at`, and there is no backup without a restore. The value must be the same on
        /// all nodes.
        #[draw(values = ["500ms"], chance = 0.1)]
        pub(super) backup_at: Option<SimDuration> = restore_at.map(|at| SimDuration::from_ns(at.as_ns() / 2)), DELAY;
        /// A restore overwrites records with a lower "generation" than in the backup, all records
        /// ("no-generation"), or no existing record ("unique"). The value must be the same on all
        /// nodes.
        #[draw(values = ["no-generation", "unique"], chance = 0.6, needs = { restore_at = "2s" })]
        pub(super) restore_policy: RestorePolicy = "generation";
        /// The enabled planted bugs.
        pub(super) bugs: AerospikeBugs => AerospikeBugs::from_names(bugs);
    }
    pub(super) fn from_settings(settings: &Settings, nodes: u32, bugs: &[String]) -> Self;
}

/// An Aerospike node aborts on a disk error, and the model has no damaged records.
pub(super) const TOLERATED_FAULTS: &[&str] = ToleratedFaults::tolerated_by_default()
    .without_fault("fail_sync")
    .without_fault("full_disk")
    .without_fault("bit_rot")
    .names();

/// A node resends an unanswered message after so many ticks. Resending replaces the TCP
/// connections.
pub(super) const RESEND_TICKS: u64 = 2;

impl Config {
    pub(super) fn is_consistent(&self) -> bool {
        self.mode == Mode::Consistent
    }

    pub(super) fn has_bug(&self, bug: Bug) -> bool {
        self.bugs.has_bug(bug)
    }

    /// Nodes count ticks instead of reading their clocks, because Aerospike's timeouts use a
    /// monotonic clock.
    pub(super) fn tick(&self) -> SimDuration {
        SimDuration::from_ns(self.heartbeat_interval.as_ns() / 2)
    }

    pub(super) fn count_ticks(&self, duration: SimDuration) -> u64 {
        duration.as_ns().div_ceil(self.tick().as_ns())
    }

    pub(super) fn node_timeout(&self) -> SimDuration {
        self.heartbeat_interval * self.heartbeat_timeout
    }

    /// The time in which a heartbeat reports a change to the other nodes. Aerospike assumes a
    /// latency of 5 ms.
    pub(super) fn heartbeat_delay(&self) -> SimDuration {
        self.heartbeat_interval + SimDuration::from_ms(5)
    }

    /// The interval between decisions about the members (`clustering.c`).
    pub(super) fn quantum(&self) -> SimDuration {
        let detection = self.node_timeout() + self.heartbeat_delay() * 2;
        detection.min(SimDuration::from_secs(5).max(self.heartbeat_interval * 2))
    }

    pub(super) fn problems(&self) -> Vec<KeyProblem> {
        let Config {
            nodes,
            members,
            replication_factor,
            racks,
            ..
        } = *self;
        let mut problems = Vec::from_iter(check_node_count(nodes, NodeSet::CAPACITY));

        for (key, count, noun) in [
            ("members", members, "members"),
            ("replication_factor", replication_factor, "replicas"),
            ("racks", racks, "racks"),
        ] {
            if count > nodes {
                let message =
                    format!("{count} {noun} need at least {count} nodes, but there are {nodes}");
                problems.push(KeyProblem::new(key, message).conflicting_with("nodes"));
            }
        }

        if members < replication_factor && replication_factor <= nodes {
            let message = format!(
                "{replication_factor} replicas need at least {replication_factor} members, but \
                 there are {members}"
            );
            problems
                .push(KeyProblem::new("replication_factor", message).conflicting_with("members"));
        }

        if self.is_consistent() && self.commit_level == CommitLevel::Master {
            let message = "strong consistency always waits for all replicas: set `mode = \"ap\"`";
            problems.push(KeyProblem::new("commit_level", message).conflicting_with("mode"));
        }

        if self.restore_at.is_some() && self.backup_at > self.restore_at {
            let message = "a restore needs a backup: set an earlier `backup_at`";
            problems.push(KeyProblem::new("restore_at", message));
        }

        if self.racks_from_topology && racks > 1 {
            let message = "the topology already defines the racks: remove `racks`";
            problems
                .push(KeyProblem::new("racks", message).conflicting_with("racks_from_topology"));
        }

        problems
    }

    /// Lists the keys that differ from their defaults, but have no effect with the other settings.
    pub(super) fn list_unused_settings(&self) -> Vec<KeyProblem> {
        let default = Config::from_settings(&Settings::default(), self.nodes, &[]);

        let mut problems = Vec::new();
        let mut report = |key, other, value: &str| {
            let message = format!("this key has no effect unless `{other}` is {value}");
            let problem = KeyProblem::new(key, message).conflicting_with(other);
            problems.push(problem.mark_unused_setting());
        };

        if self.is_consistent() {
            if self.conflict_resolution != default.conflict_resolution {
                report("conflict_resolution", "mode", "\"ap\"");
            }
            if self.read_mode_ap != default.read_mode_ap {
                report("read_mode_ap", "mode", "\"ap\"");
            }
            if self.replica != default.replica {
                report("replica", "mode", "\"ap\"");
            }
        } else {
            if self.read_mode_sc != default.read_mode_sc {
                report("read_mode_sc", "mode", "\"sc\"");
            }
            if self.max_clock_skew != default.max_clock_skew {
                report("max_clock_skew", "mode", "\"sc\"");
            }
        }

        if self.commit_to_device && self.flush_interval != default.flush_interval {
            report("flush_interval", "commit_to_device", "false");
        }

        if self.restore_at.is_none() && self.restore_policy != default.restore_policy {
            report("restore_policy", "restore_at", "set");
        }

        problems
    }
}

pub(super) const DRAWS: &[Variation] = Config::DRAWS;

planted_bugs! {
    AerospikeBugs {
        /// In SC, every side of a split serves all partitions, as in AP.
        IgnoresRoster = "aerospike/ignores-roster",
        /// In SC, a node counts as a full replica before its migration has finished.
        TrustsPartialReplica = "aerospike/trusts-partial-replica",
        /// A delete writes no tombstone to the disk, so a restart brings the record back.
        DeletesWithoutTombstone = "aerospike/deletes-without-tombstone",
        /// A master reports a definite failure for a write that it has already sent to the
        /// replicas.
        FailsWriteInDoubt = "aerospike/fails-write-in-doubt",
        /// SC trusts a node that crashed with unflushed records.
        TrustsUnflushedNode = "aerospike/trusts-unflushed-node",
        /// In SC, update times that differ by more than 27 s take precedence over regimes. A master
        /// that resumes after a long pause can then overwrite committed writes.
        LongPauseBeatsRegime = "aerospike/long-pause-beats-regime",
        /// A migration skips a recently written record, even if the replicas have not acknowledged
        /// the write.
        SkipsUnreplicatedRecord = "aerospike/skips-unreplicated-record",
        /// A migration marks an unreplicated record as replicated.
        MigratesAsReplicated = "aerospike/migrates-as-replicated",
        /// A replica accepts writes from the master of an earlier cluster.
        AcceptsOldRegime = "aerospike/accepts-old-regime",
        /// If clock skew prevents the re-replication of a record, the record blocks its partition
        /// forever.
        StaysReReplicating = "aerospike/stays-re-replicating",
        /// The skew check includes joining nodes, although their hybrid clocks are still behind the
        /// cluster.
        CountsSkewOfOrphans = "aerospike/counts-skew-of-orphans",
        /// A client keeps its regimes after the cluster has lost them, and ignores all new masters.
        KeepsLostRegime = "aerospike/keeps-lost-regime",
        /// SC trusts a node that has lost its disk.
        TrustsEmptyDisk = "aerospike/trusts-empty-disk",
        /// A client reports a write that timed out as failed.
        OmitsInDoubtFlag = "aerospike/omits-in-doubt-flag",
        /// In AP, a master responds without sending the write to the replicas.
        SkipsReplication = "aerospike/skips-replication",
        /// A migration overwrites newer records.
        MigrationOverwrites = "aerospike/migration-overwrites",
        /// After a handover, the final master keeps the regime of the acting master.
        HandoverKeepsRegime = "aerospike/handover-keeps-regime",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_timers_match_the_server() {
        let config = Config::from_settings(&Settings::default(), 5, &[]);
        let timers = [config.tick(), config.node_timeout(), config.quantum()];
        assert_eq!(timers, [75, 1_500, 1_810].map(SimDuration::from_ms));
    }
}
