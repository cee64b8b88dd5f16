//! Declares and decodes the sections `[check]` and `[liveness]`.

use super::decode::{DecodedTable, Decoder};
use super::document::DecodedNetwork;
use super::sections::{EXPECT, SWARM, YEAR};
use super::{NodeSettings, Scenario};
use crate::base::keys::{
    KeyKind, KeyProblem, ScenarioItem, Section, SettingValue, choices, format_exact_duration,
    settings,
};
use crate::base::{Probability, SimDuration, SimTime};
use crate::check::{ConsistencyPromise, Level, Measure};
use crate::faults::{Fault, Healing};
use crate::monitor::{DURABLE_STATE, HEALTH_CHECKS};

pub(crate) const CHECK: Section = Section {
    name: "check",
    doc: "Settings for the checks and measurements of a run.",
    keys: CheckSettings::KEYS,
};

settings! {
    /// The keys of `[check]`.
    #[doc(hidden)]
    #[derive(Clone, PartialEq, Debug)]
    #[non_exhaustive]
    pub(crate) struct CheckSettings {
        /// Consistency levels that the client history must satisfy. Each level has its own check.
        /// The default level is the one that the protocol guarantees with its settings. If reads
        /// may be stale, the default level is usually `linearizable-writes` instead of
        /// `linearizable`. With `[[node_settings]]`, the default level is the one that all nodes
        /// guarantee. Primary/secondary replication keeps its default level with settings that can
        /// lose writes, so that a client that sees a loss makes the run invalid. A protocol with
        /// transactions has isolation levels instead, such as `serializable`.
        pub levels: Option<Vec<String>> = None, KeyKind::Names(ScenarioItem::Level);
        /// If true, the run checks operations as they complete, and ends at the first violation.
        /// Failing runs then end sooner with the same verdict, but the check takes longer. By
        /// default, the history is checked after the run.
        pub stops_at_violation as stop_at_violation: bool = false;
        /// A kind of failure, as `sweep` names it. If a run has this violation beside others, the
        /// report, the explanation and `shrink` are about this one. By default, they are about the
        /// first check that fails. The digest and the verdict stay the same.
        pub report_first: Option<String> = None, KeyKind::Text;
        /// Measurements to collect in every run. Measurements never change the verdict. The
        /// measurement `durability` finds lost writes and dirty reads. The measurement `staleness`
        /// finds stale reads. The measurement `outage` is the longest time in which no operation
        /// completed. If a limit ends a run early, the run is not measured. By default, nothing is
        /// measured.
        pub measures as measure: Option<Vec<String>> = None, KeyKind::Names(ScenarioItem::Measure);
        /// Shortest wait that counts as an outage. By default, it is five slow round trips with a
        /// disk sync, but at least 100 ms and at most `clients.timeout`.
        pub min_outage: Option<SimDuration> = None, KeyKind::TIMEOUT;
        /// If true, the check `exclusive-leases` ends the run as soon as two nodes could both answer
        /// reads under a lease, even if no client reads. The key has no effect if no node gets a
        /// lease, as in Raft and Multi-Paxos without `reads = "lease"`.
        pub checks_leases as leases: bool = false;
        /// If true, the check `durable-state` restarts a copy of each node at the end of the run. The
        /// copy must recover the entries, promises, registers and durable variables that the node has
        /// reported. The digest of the run stays the same.
        pub restarts_nodes as restart: bool = false;
        /// If true, a calm phase follows the run: all nodes return, and the cluster must become
        /// healthy. It has the checks of the next four keys. The digest of the run stays the same.
        pub checks_health as health: bool = false;
        /// Turns the check `completion-after-heal` on or off. The default is `health`.
        pub completion: Option<bool> = None;
        /// Turns the check `stability-after-heal` on or off. The default is `health`.
        pub stability: Option<bool> = None;
        /// Turns the check `cost-after-heal` on or off. The default is `health`.
        pub cost: Option<bool> = None;
        /// Turns the check `retention-after-heal` on or off. The default is `health`.
        pub retention: Option<bool> = None;
        /// If true, `durable-state` also audits crashes and messages during the run, and
        /// `retention-after-heal` also the memory of nodes. The digest of the run stays the same.
        pub checks_rules as rules: bool = false;
        /// What the cluster must cope with once it is healthy again, for the check `drill`: the
        /// isolation of its leader or of another node, or one admin command of the run. The default
        /// is `none`, but swarm testing draws the key.
        #[draw(values = ["isolate-leader", "isolate-follower"], chance = 0.15, injects = ["partition"])]
        #[draw(values = ["command"], chance = 0.25, injects = ["admin"])]
        pub drill: Drill = "none";
        /// Keys whose checks apply only where the run allows them. Any other check that the scenario
        /// turns on makes the run unknown if it is not judged. Swarm testing lists the keys that the
        /// scenario leaves to it.
        #[since("0.2")]
        pub optional: Option<Vec<String>> = None, KeyKind::Names(ScenarioItem::CheckKey);
        /// Maximum number of steps of a search for an order of operations, for an order of the
        /// versions in transactions, or for the sum of a program's counter. If a search needs more,
        /// the verdict is unknown. The default is 400,000,000 for an order of operations, and grows
        /// with the history for transactions.
        pub search_steps: Option<u64> = None, KeyKind::count(1..=1_000_000_000_000, "steps");
    }
    pub(crate) fn from_settings(settings: &Settings) -> Self;
}

choices! {
    /// The values of `check.drill`.
    pub(crate) enum Drill {
        /// The run has no drill.
        None = "none",
        /// A partition cuts off the leader.
        IsolateLeader = "isolate-leader",
        /// A partition cuts off another member.
        IsolateFollower = "isolate-follower",
        /// An operator repeats a command of the run.
        Command = "command",
    }
}

impl Scenario {
    /// Names the checks of the calm phase. Without any, the run has no such phase.
    pub(crate) fn list_health_checks(&self) -> Vec<&'static str> {
        self.select_health_checks(self.check.checks_health, self.check.drill != Drill::None)
    }

    /// Names the checks after the run without whose verdict it is not valid.
    pub(crate) fn list_demanded_checks(&self) -> Vec<&'static str> {
        let own = &self.check;
        let is_demanded = |key: &str| own.optional.iter().flatten().all(|other| other != key);

        let mut names = self.select_health_checks(
            own.checks_health && is_demanded("health"),
            own.drill != Drill::None && is_demanded("drill"),
        );
        names.extend((own.restarts_nodes && is_demanded("restart")).then_some(DURABLE_STATE.name));
        names
    }

    fn select_health_checks(&self, default: bool, has_drill: bool) -> Vec<&'static str> {
        let own = &self.check;
        let switches = [
            own.completion,
            own.stability,
            own.cost,
            own.retention,
            Some(has_drill),
        ];

        HEALTH_CHECKS
            .iter()
            .zip(switches)
            .filter(|(_, is_on)| is_on.unwrap_or(default))
            .map(|(check, _)| check.name)
            .collect()
    }
}

pub(crate) const LIVENESS: Section = Section {
    name: "liveness",
    doc: "After the last fault, every client must get a response before the time limit `within` \
          expires. At least one read and one write must also complete before the time limit \
          expires. If the run ends too early for that, it goes on without faults, outside its \
          digest, history and figures. If the scenario sets `within` or `after`, `duration` must \
          leave time for them. Without a quorum of connected nodes, `liveness` expects no \
          responses and is not judged.",
    keys: LivenessSettings::KEYS,
};

settings! {
    /// The keys of `[liveness]`.
    #[doc(hidden)]
    #[derive(Clone, PartialEq, Debug)]
    #[non_exhaustive]
    pub(crate) struct LivenessSettings {
        /// Time limit for a response to every client after the end of all faults. The default time
        /// limit covers the protocol's recovery time, two requests to each node, and twenty round
        /// trips. For Raft, the recovery time is long enough for ten elections. If messages can be
        /// lost, the default time limit includes time for retries. The default time limit is at
        /// least 5 s. With random disk faults, message corruption, burst loss, or message loss
        /// above 5 %, the time limit starts at the end of the run, unless `within` or `after` is
        /// set.
        pub within: Option<SimDuration> = None, KeyKind::Duration { min: SimDuration::from_ns(1), max: YEAR };
        /// Time at which all faults end permanently. Links heal, nodes restart, and the simulator
        /// repairs disks and clocks. After all faults end, the network can delay messages, but does
        /// not lose them. By default, swarm testing ends all faults early enough for the liveness
        /// check. Without swarm testing, the default of `after` is the end of the last scheduled
        /// fault.
        pub after: Option<SimDuration> = None, KeyKind::Duration { min: SimDuration::from_ns(1), max: YEAR };
        /// Probability that only a random majority of the nodes recovers when the faults end. The
        /// remaining nodes stay crashed, or cannot communicate with the recovered nodes. By
        /// default, all nodes recover.
        pub core: Option<Probability> = None;
        /// If true, the run ends as soon as the cluster has recovered from the faults: every client
        /// got a response, a write completed, and the replicas have caught up. The run also ends if
        /// too few nodes are left to recover. Shorter runs test more seeds, but miss a cluster that
        /// stops again later. With `clients.until`, a run never ends early. The default is false.
        pub stops_at_recovery as stop_at_recovery: bool = const { false };
    }
    pub(crate) fn from_settings(settings: &Settings) -> Self;
}

/// After the faults have ended, operations must complete within a time limit.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Liveness {
    /// `None` selects the default time limit.
    pub within: Option<SimDuration>,
    /// True if a preset set `within`. Such a limit is ignored if it is shorter than the estimated
    /// recovery time.
    pub has_preset_limit: bool,
    /// The time at which all faults end, or `None` if they just follow their schedule.
    pub healing: Option<Healing>,
}

impl Liveness {
    /// True if the scenario itself asks for responses within a time.
    pub(crate) fn has_own_limit(&self) -> bool {
        self.within.is_some() && !self.has_preset_limit
    }
}

/// The keys of `[check]` that swarm testing turns on, except for real code.
const CHECKS_OF_SEARCH: [&str; 3] = ["restart", "health", "rules"];

/// The values of `check.optional`.
pub(super) const OPTIONAL_KEYS: [&str; 3] = ["restart", "health", "drill"];

impl Decoder<'_> {
    /// Returns the consistency levels, whether a violation ends the run, and the measurements.
    pub(super) fn decode_check_section(
        &mut self,
        own: Option<&DecodedTable>,
        node_settings: &[NodeSettings],
        until: Option<SimDuration>,
        has_swarm: bool,
    ) -> (Vec<ConsistencyPromise>, bool, Vec<Measure>) {
        let mut table = self.decode_section(&CHECK, &[]);
        if has_swarm && self.protocol.is_some_and(|own| own.traits.is_inspectable) {
            // They enter the table, so that a shrunk scenario keeps them without its `[swarm]`.
            let mut optional = table.settings.texts("optional").unwrap_or_default();
            for key in OPTIONAL_KEYS {
                if !table.settings.is_set_by_scenario(key) && optional.iter().all(|own| own != key)
                {
                    optional.push(key.to_owned());
                }
            }
            (table.settings).insert_setting("optional", SettingValue::Texts(optional));

            for key in CHECKS_OF_SEARCH {
                if !table.settings.is_set_by_scenario(key) {
                    table.settings.insert_setting(key, SettingValue::Bool(true));
                }
            }
        }
        self.add_nonempty_section_settings("[check]", &table.settings);

        let check = CheckSettings::from_settings(&table.settings);
        let CheckSettings {
            levels: written,
            stops_at_violation,
            measures: all,
            ..
        } = self.check.insert(check).clone();

        if all.as_ref().is_some_and(Vec::is_empty) {
            let label = "remove this key to measure nothing";
            self.add_error(table.value_span("measure"), "`measure` is empty", label);
        }

        let mut measures: Vec<_> = all
            .iter()
            .flatten()
            .filter_map(|name| Measure::from_name(name))
            .collect();
        measures.sort_unstable();

        let mut levels: Vec<ConsistencyPromise> = match &written {
            Some(names) => names
                .iter()
                .filter_map(|name| ConsistencyPromise::from_name(name))
                .collect(),
            None => self.find_default_levels(own, node_settings, stops_at_violation),
        };
        self.fit_checks_to_protocol(own, &table, &mut levels, &measures);
        levels.sort_unstable();

        let duration = self.top.settings.duration("duration");
        let clients_stop =
            duration.is_none_or(|duration| until.is_some_and(|until| until < duration));
        if written.is_some() && levels.is_empty() {
            let label =
                "without a level the run is not checked: remove `levels` to check `linearizable`";
            self.add_error(table.value_span("levels"), "`levels` is empty", label);
        } else if written.is_some()
            && levels.contains(&ConsistencyPromise::Convergence)
            && !clients_stop
        {
            let label = "replicas converge after clients stop: set `until` in `[clients]`, below \
                 `duration`";
            self.add_error(
                table.value_span("levels"),
                "`convergence` cannot be checked",
                label,
            );
        }

        if stops_at_violation && !levels.contains(&ConsistencyPromise::Level(Level::Linearizable)) {
            let reason = if levels.iter().any(|level| level.is_isolation()) {
                ", and transactions are checked after the run"
            } else if written.is_some() {
                ", and `levels` does not contain it"
            } else {
                ": add it to `levels`"
            };
            let label = format!("only violations of `linearizable` can stop a run{reason}");
            self.add_error(
                table.value_span("stop_at_violation"),
                "`stop_at_violation` has no effect",
                label,
            );
        }

        (levels, stops_at_violation, measures)
    }

    /// Returns the levels that the protocol guarantees with the settings of every node.
    fn find_default_levels(
        &self,
        own: Option<&DecodedTable>,
        node_settings: &[NodeSettings],
        stops_at_violation: bool,
    ) -> Vec<ConsistencyPromise> {
        let (Some(protocol), Some(own)) = (self.protocol, own) else {
            return super::LINEARIZABLE.to_vec();
        };

        let common = (protocol.promises)(&own.settings);
        let mut all: Vec<&[ConsistencyPromise]> = Vec::new();
        for table in node_settings {
            all.push((protocol.promises)(&table.merge_with(&own.settings)));
        }
        all.push(common);

        let is_guaranteed = |level: &ConsistencyPromise| {
            all.iter()
                .all(|levels| levels.iter().any(|promise| promise.implies_promise(*level)))
        };
        let mut levels = if common.iter().all(is_guaranteed) {
            common.to_vec()
        } else {
            all.concat()
        };
        levels.retain(is_guaranteed);

        // If the settings void the usual guarantee, a scenario can still ask for the violation of a
        // level.
        if levels.is_empty() || levels != common {
            levels.extend(self.find_expected_level());
            if stops_at_violation {
                levels.extend(super::LINEARIZABLE);
            }
        }

        levels.sort_unstable();
        levels.dedup();
        levels
    }

    fn find_expected_level(&self) -> Option<ConsistencyPromise> {
        let check = self
            .root
            .get(EXPECT.name)?
            .get_ref()
            .get("check")?
            .get_ref()
            .as_str()?;
        let mut levels = super::LINEARIZABLE
            .iter()
            .chain(super::LINEARIZABLE_WRITES)
            .copied();

        levels.find(|level| level.find_check_name() == check)
    }

    /// The `duration` of a preset gives way to a file that needs more time for `liveness`.
    /// Contestants must run equally long, so a comparison has to set `duration` itself.
    pub(super) fn lengthen_run_of_preset(&mut self, liveness: &DecodedTable) {
        let Some(duration) = self.top.settings.duration("duration") else {
            return;
        };
        if !self.is_set_by_preset(&self.top, "duration") || !self.contestants.is_empty() {
            return;
        }

        let after = liveness.settings.duration("after");
        let within = liveness.settings.duration("within").unwrap_or_default();
        let required = if self.is_set_by_preset(liveness, "within") {
            SimDuration::ZERO
        } else {
            within
        };

        // The default of `after` is at least half of the run.
        if after.unwrap_or(required) + required < duration {
            return;
        }

        let recovery = SimDuration::from_ns(within.as_ns() + within.as_ns() / 4);
        let longer = after.unwrap_or(recovery) + recovery;
        if longer <= YEAR {
            self.top
                .settings
                .insert_setting("duration", SettingValue::Duration(longer));
        }
    }

    pub(super) fn read_liveness_settings(
        &mut self,
        mut table: DecodedTable,
        own: Option<&DecodedTable>,
        faults: &[Fault],
        has_swarm: bool,
        network: &DecodedNetwork,
    ) -> Liveness {
        let duration = self.top.settings.duration("duration");
        let has_preset_limit = self.is_set_by_preset(&table, "within");
        let mut within = table.settings.duration("within");
        let half = SimDuration::from_ns(duration.unwrap_or_default().as_ns() / 2);
        let start = table.settings.duration("after").unwrap_or(half);

        // A run can be too short for the liveness time limit of a preset.
        if has_preset_limit && within.map(|within| within + start) >= duration {
            within = None;
            table.settings.remove_setting("within");
        }

        // Scenarios that set `swarm.chance`, even to 0, have a default for `liveness.after`.
        let chance = self
            .root
            .get(SWARM.name)
            .and_then(|swarm| swarm.get_ref().get("chance"));
        if (has_swarm || chance.is_some()) && !table.settings.has_key("after") {
            // By default, all faults end in the second half of the run.
            let duration = duration.unwrap_or_default().as_ns();
            let within = within.map_or(duration / 3, SimDuration::as_ns);
            let after = duration
                .saturating_sub(within.saturating_add(within / 4))
                .max(duration / 2)
                .max(1);
            table
                .settings
                .insert_setting("after", SettingValue::Duration(SimDuration::from_ns(after)));
        }

        let settings = LivenessSettings::from_settings(&table.settings);
        let after = settings.after;
        self.stops_at_recovery = table.settings.bool("stop_at_recovery");
        self.add_nonempty_section_settings("[liveness]", &table.settings);

        let nodes = self.nodes;
        let end = |fault: &Fault| fault.find_time_of_last_effect(nodes, SimDuration::ZERO);
        let last_end = faults
            .iter()
            .filter_map(end)
            .max()
            .unwrap_or(SimTime::ZERO)
            .since(SimTime::ZERO);

        if table.is_valid
            && let Some(duration) = duration
            && let Some(problem) = explain_too_short_run(&settings, last_end, duration)
        {
            self.report_conflict(&problem, &[&table]);
        }

        let core = settings.core.unwrap_or_default();
        let healing = after.map(|after| Healing {
            at: SimTime::ZERO + after,
            core,
        });

        // The liveness time limit of a base file can be too short for the latency in the scenario.
        let is_slow = network
            .config
            .as_ref()
            .is_some_and(|config| config.tail_latency() > MAX_FAST_LATENCY);
        let spans = network
            .table
            .values
            .get("latency")
            .zip(table.values.get("within"));
        let is_too_slow =
            is_slow && spans.is_some_and(|(new, old)| self.sources.takes_precedence(new, old));
        let needs_more_time = is_too_slow || self.needs_longer_liveness_limit(&table, own);
        if needs_more_time {
            within = None;
        }

        Liveness {
            within,
            has_preset_limit,
            healing,
        }
    }

    /// A protocol with long timeouts may need more time for recovery than a preset allows.
    fn needs_longer_liveness_limit(
        &self,
        liveness: &DecodedTable,
        own: Option<&DecodedTable>,
    ) -> bool {
        let (Some(own), Some(within)) = (own, liveness.settings.duration("within")) else {
            return false;
        };

        let is_long =
            |one: &SettingValue| matches!(one, SettingValue::Duration(time) if *time * 2 > within);
        self.is_set_by_preset(liveness, "within")
            && own
                .settings
                .iter()
                .any(|(key, value)| own.settings.is_set_by_scenario(key) && is_long(value))
    }
}

/// Presets and shipped scenarios set `liveness.within` long enough for latencies up to
/// `MAX_FAST_LATENCY`.
const MAX_FAST_LATENCY: SimDuration = SimDuration::from_ms(25);

fn explain_too_short_run(
    settings: &LivenessSettings,
    until: SimDuration,
    duration: SimDuration,
) -> Option<KeyProblem> {
    let LivenessSettings {
        within,
        after,
        core,
        ..
    } = *settings;

    if core.is_some() && after.is_none() {
        return Some(KeyProblem::new(
            "core",
            "`core` needs `after`, the time at which faults are cleared",
        ));
    }

    if settings.stops_at_recovery && after.is_none() {
        let message = "`stop_at_recovery` needs `after`, the time at which faults are cleared";
        return Some(KeyProblem::new("stop_at_recovery", message));
    }

    let needed = after.unwrap_or(until) + within.unwrap_or_default();
    if needed < duration || (after.is_none() && within.is_none()) {
        return None;
    }

    let key = if after.is_some() { "after" } else { "within" };
    let needed = format_exact_duration(needed);
    let last = format_exact_duration(until);
    let end = format_exact_duration(duration);
    let has_faults = after.is_none() && !until.is_zero();
    let reason = if has_faults {
        format!(" (faults may last until {last})")
    } else {
        String::new()
    };
    let why =
        format!("liveness needs a run longer than {needed}{reason}, but this run ends after {end}");

    Some(KeyProblem::new(key, why).conflicting_with("duration"))
}
