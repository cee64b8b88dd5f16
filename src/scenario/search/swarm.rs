//! The section `[swarm]`: what the seeds of a scenario can draw.

use std::ops::Range;

use super::draws::{list_clock_faults_beyond_bounds, list_draws, list_faults_unsafe_for_leases};
use super::generators::{GENERATORS, list_random_fault_kinds};
use super::servers;
use crate::base::Probability;
use crate::base::keys::{
    AdminCommand, KeyKind, KeyProblem, ScenarioItem, Section, SettingValue, Settings, Variation,
    settings,
};
use crate::scenario::decode::{DecodedTable, Decoder};
use crate::scenario::{NodeSettings, sections};

pub(crate) const SECTION: Section = Section {
    name: "swarm",
    doc: "Swarm testing: each seed adds different random faults, and varies the latency of \
          messages and syncs. The settings and faults of the scenario file stay in effect.",
    keys: SwarmSettings::KEYS,
};

settings! {
    /// The keys of `[swarm]`.
    #[derive(Clone, PartialEq, Debug)]
    #[non_exhaustive]
    pub struct SwarmSettings {
        /// Probability that a seed selects a given kind of fault. If `kinds` is set, the default
        /// probability is 0.5. If neither `chance` nor `kinds` is set, swarm testing is off.
        pub chance: Option<Probability> = None;
        /// Maximum strength of faults. For each kind of fault, a seed selects a
        /// random strength between 10 % and 100 % of `strength`.
        pub strength: f64 = 1.0, KeyKind::Float { min: 0.01, max: 1.0 };
        /// Kinds of fault that swarm testing can inject, by default all kinds that the protocol
        /// tolerates.
        pub kinds: Option<Vec<String>> = None, KeyKind::Names(ScenarioItem::SwarmFault);
        /// Kinds of fault on which most seeds concentrate. Unlike `kinds`, the key excludes no other
        /// kind, so it suits a `[[variant]]`. By default, each seed favours the faults that test one
        /// of its settings.
        pub favours: Option<Vec<String>> = None, KeyKind::Names(ScenarioItem::SwarmFault);
        /// Probability that a seed injects additional faults at critical moments, such as the
        /// election of a leader. By default, faults occur only at random times.
        pub moment_chance as moments: Probability = Probability::NEVER;
        /// Probability that a seed injects bursts: two or three faults in quick succession, which
        /// begin at a critical moment. Bursts include restarts without delay, and messages that
        /// wait for a restart or a new role. Such a seed also repeats one kind of fault several times a
        /// second, has few other faults, and ends its faults early. With a probability above 0, all seeds draw a
        /// small number of clients. By default, there are no bursts.
        pub burst_chance as bursts: Probability = Probability::NEVER;
        /// Probability that a seed draws extreme settings: one key or many, and for built-in
        /// protocols values such as a snapshot after every entry. By default, no seed does.
        pub extreme_chance as extremes: Probability = Probability::NEVER;
        /// With `max_nodes`, the smallest cluster that a seed can have. The default is 1.
        pub min_nodes: Option<u32> = None, CLUSTER_SIZE;
        /// Each seed draws the number of nodes between `min_nodes` and `max_nodes`, and three most
        /// often. It draws no size that conflicts with other settings. The key has no effect if the
        /// scenario sets `nodes`. If the protocol has roles, a seed instead gives one role
        /// a node more or less, unless the scenario sets the size of that role.
        pub max_nodes: Option<u32> = None, CLUSTER_SIZE;
        /// If true, each seed also varies settings of the protocol. Each setting remains unchanged
        /// in about half of the seeds.
        pub varies_protocol as settings: bool = true;
        /// If true, each seed also varies the operations, pauses and retry interval of the clients.
        /// Swarm testing does not change keys that the scenario sets in `[clients]`.
        pub varies_clients as clients: bool = true;
        /// Maximum number of nodes that random faults leave crashed or recovering at the same time.
        /// Paused and partitioned nodes do not count. The limit also applies without `chance`, to
        /// `[[faults]]` with random times or targets, and to `liveness.core`. The default is the
        /// `max_down` of the protocol, and most protocols have no limit.
        pub max_down: Option<u32> = None, KeyKind::Quota;
        /// If true, some seeds replace `clients.timeout`. The default is true, unless
        /// the file sets that key.
        pub varies_timeout as timeouts: bool = true;
    }
    pub fn from_settings(settings: &Settings) -> Self;
}

const CLUSTER_SIZE: KeyKind = KeyKind::count(1..=16, "nodes");

impl SwarmSettings {
    /// The range is empty if all seeds have the same number of nodes.
    pub(crate) fn list_cluster_sizes(&self) -> Range<u32> {
        self.max_nodes
            .map_or(0..0, |max| self.min_nodes.unwrap_or(1)..max + 1)
    }
}

/// Draws the faults and settings of each seed.
#[derive(Clone, PartialEq, Debug)]
pub struct Swarm {
    /// The keys of the scenario's table `[swarm]`.
    pub settings: SwarmSettings,
    /// Probability that a seed uses a fault generator.
    pub chance: Probability,
    /// The kinds of fault from which each seed selects.
    pub kinds: Vec<&'static str>,
    /// Number of nodes. Some generators need a minimum size of the cluster.
    pub nodes: u32,
    /// The admin commands of the protocol.
    pub commands: &'static [AdminCommand],
    /// The names of the `commands` that random faults send. `None` means all of them.
    pub random_commands: Option<Vec<String>>,
    /// Kinds of message that often reveal bugs if they arrive late.
    pub stragglers: &'static [&'static str],
    /// All kinds of message that nodes and clients send.
    pub message_kinds: &'static [&'static str],
    /// The protocol settings that seeds vary, each with its possible values.
    pub variations: &'static [Variation],
    /// The protocol settings of the seeds that draw no other value, where these are not the defaults.
    pub usual_values: Settings,
    /// The critical moments of the protocol. Random faults occur more often at the first moments in
    /// the list.
    pub moments: Vec<&'static str>,
}

impl Swarm {
    /// Returns true if `kinds` contains the fault, and the cluster meets the needs of one of its
    /// generators.
    pub fn may_select_fault_kind(&self, kind: &str) -> bool {
        GENERATORS
            .iter()
            .any(|one| one.kind == kind && one.is_usable(self))
    }

    pub(super) fn list_random_commands(&self) -> Vec<&'static AdminCommand> {
        let is_random = |command: &&AdminCommand| match &self.random_commands {
            Some(names) => names.iter().any(|name| name == command.name),
            None => true,
        };
        self.commands.iter().filter(is_random).collect()
    }

    pub(super) fn sends_command(&self, name: &str) -> bool {
        let commands = self.list_random_commands();
        commands.iter().any(|command| command.name == name)
    }

    pub(super) fn list_commands_that_change_members(&self) -> Vec<&'static AdminCommand> {
        let mut commands = self.list_random_commands();
        commands.retain(|command| command.changes_members);
        commands
    }
}

impl Decoder<'_> {
    pub(in crate::scenario) fn decode_swarm(
        &mut self,
        own: Option<&Settings>,
        node_settings: &[NodeSettings],
    ) -> Option<Swarm> {
        let mut table = self.decode_section(&sections::SWARM, &[]);

        self.protect_client_timeout(&mut table);
        self.add_nonempty_section_settings("[swarm]", &table.settings);

        let protocol = self.protocol?;
        let settings = SwarmSettings::from_settings(&table.settings);
        self.max_down_of_swarm = settings.max_down;

        let lacks_sizes = settings.min_nodes.is_some() && settings.list_cluster_sizes().is_empty();
        if table.is_valid && lacks_sizes {
            let message = match settings.max_nodes {
                Some(_) => "`min_nodes` must not exceed `max_nodes`",
                None => "`min_nodes` needs `max_nodes`",
            };
            let problem = KeyProblem::new("min_nodes", message).conflicting_with("max_nodes");
            self.report_conflict(&problem, &[&table]);
        }

        let selected = &settings.kinds;
        let chance = find_chance_of_swarm(&table.settings)?;

        for kind in selected.iter().flatten() {
            self.check_fault_is_tolerated(kind, table.value_span("kinds"));
        }

        // `kinds` can narrow a scenario whose variants favour other faults.
        for kind in settings.favours.iter().flatten() {
            let is_listed = selected.iter().flatten().any(|own| own == kind);
            if !is_listed && !protocol.survives.contains(&kind.as_str()) {
                let message =
                    format!("no seed injects `{kind}`: it must be tolerated, or in `kinds`");
                self.report_conflict(&KeyProblem::new("favours", message), &[&table]);
            }
        }

        self.key_draws = list_draws(protocol);
        let mut unused = Vec::new();
        if let Some(own) = own {
            unused = list_faults_unsafe_for_leases(&self.key_draws, own);
            for table in node_settings {
                let merged = table.merge_with(own);
                unused.extend(list_faults_unsafe_for_leases(&self.key_draws, &merged));
                unused.extend(list_clock_faults_beyond_bounds(&self.key_draws, &merged));
            }
        }

        let kinds = match &selected {
            Some(selected) => {
                let names = list_random_fault_kinds().into_iter().map(|kind| kind.name);
                names
                    .filter(|name| selected.iter().any(|selected| selected == name))
                    .collect()
            }
            None => protocol
                .survives
                .iter()
                .copied()
                .filter(|kind| !unused.contains(kind))
                .collect(),
        };

        // Any protocol can have other keys with these names.
        let read_names = |name: &str, has_kind: fn(KeyKind) -> bool| {
            let mut keys = protocol.section.keys.iter();
            let key = keys.find(|key| key.name == name && has_kind(key.kind))?;
            own?.texts(key.name)
        };
        let random_commands = read_names("random_commands", |kind| {
            kind == KeyKind::Names(ScenarioItem::Command)
        });
        let chosen = read_names("moments", |kind| matches!(kind, KeyKind::Moments(_)));
        let is_chosen = |name: &&str| {
            chosen
                .as_ref()
                .is_none_or(|all| all.iter().any(|one| one == name))
        };

        let mut usual_values = Settings::default();
        for draw in self.key_draws.iter().filter(|_| settings.varies_protocol) {
            if let Some(value) = &draw.usual {
                usual_values.insert_setting(draw.key, value.clone());
            }
        }

        let mut swarm = Swarm {
            usual_values,
            moments: protocol
                .list_moments()
                .map(|moment| moment.name)
                .filter(is_chosen)
                .collect(),
            chance,
            kinds,
            nodes: self.nodes,
            commands: protocol.admin_commands,
            random_commands,
            stragglers: protocol.stragglers,
            message_kinds: protocol.message_kinds,
            variations: if settings.varies_protocol {
                protocol.varies
            } else {
                &[]
            },
            settings,
        };

        if let Some(own) = own.filter(|_| self.has_servers()) {
            servers::keep_to_contract(&mut swarm, own);
        }
        Some(swarm)
    }

    /// A seed may replace the timeout of a preset, but not that of a file.
    fn protect_client_timeout(&self, swarm: &mut DecodedTable) {
        let timeout = self
            .root
            .get("clients")
            .and_then(|table| table.get_ref().get("timeout"));
        let is_written = timeout.is_some_and(|value| !self.is_in_preset(value.span().start));

        if is_written && !swarm.settings.is_set_by_scenario("timeouts") {
            swarm
                .settings
                .set_default_value("timeouts", SettingValue::Bool(false));
        }
    }
}

/// Returns the probability of each kind of fault, or `None` if swarm testing is off. `table` is
/// `[swarm]`.
fn find_chance_of_swarm(table: &Settings) -> Option<Probability> {
    let default = table
        .has_key("kinds")
        .then(|| Probability::new(0.5))
        .flatten();
    let chance = table.probability("chance").or(default)?;

    (!chance.is_zero()).then_some(chance)
}
