//! In swarm testing (Groce et al., ISSTA 2012), each seed has its own random faults and settings.
//!
//! Some faults hide bugs. For example, frequent restarts can hide a bug that needs a full queue.
//! Each fault generator has its own random stream, so a new generator does not affect existing
//! generators.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use super::conditions::Conditions;
use super::themes::{Theme, choose_item};
use super::{FaultKind, KINDS, disks, is_clock_fault, links, messages, moments, nodes, strays};
use crate::base::keys::{
    AdminCommand, FIRST_SEARCH, KeyKind, REORDERED_MESSAGES, SLOW_NETWORK, SLOW_ROUND_TRIPS,
    SLOW_TRANSFERS, ScenarioItem, Section, SettingValue, Settings, Target, Variation, VariedValue,
    settings,
};
use crate::base::{
    Draw, Fork, Latency, NEWEST_SEARCH, NodeId, Probability, RandomStream, RandomStreamId, Seed,
    SimDuration, SimTime,
};

#[doc(hidden)]
pub const SECTION: Section = Section {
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
        /// Maximum strength of faults, by default 1. For each kind of fault, a seed selects a
        /// random strength between 10 % and 100 % of `strength`.
        pub strength: f64 = const { 1.0 }, KeyKind::Float { min: 0.01, max: 1.0 };
        /// Kinds of fault that swarm testing can inject, by default all kinds that the protocol
        /// tolerates. Edition 1 injects `kill` and `shutdown` only if they are named here.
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
        /// wait for a restart or a new role. Such a seed also has storms of frequent faults, but few
        /// other faults, and ends its faults early. With a probability above 0, all seeds draw a
        /// small number of clients. By default, there are no bursts.
        pub burst_chance as bursts: Probability = Probability::NEVER;
        /// Probability that a seed draws extreme settings: one key or many, and for built-in
        /// protocols values such as a snapshot after every entry. By default, no seed does.
        pub extreme_chance as extremes: Probability = Probability::NEVER;
        /// With `max_nodes`, the smallest cluster that a seed can have. The default is 1.
        pub min_nodes: Option<u32> = None, CLUSTER_SIZE;
        /// Each seed draws the number of nodes between `min_nodes` and `max_nodes`, and three most
        /// often. It draws no size that conflicts with other settings. The key has no effect if the
        /// scenario sets `nodes`. If the protocol has roles, a seed of edition 2 instead gives one role
        /// a node more or less, unless the scenario sets the size of that role.
        pub max_nodes: Option<u32> = None, CLUSTER_SIZE;
        /// If true, each seed also varies settings of the protocol. Each setting remains unchanged
        /// in about half of the seeds. The default is true.
        pub varies_protocol as settings: bool = const { true };
        /// If true, each seed also varies the operations, pauses and retry interval of the clients.
        /// Swarm testing does not change keys that the scenario sets in `[clients]`. The default is
        /// true.
        pub varies_clients as clients: bool = const { true };
        /// Maximum number of nodes that random faults leave crashed or recovering at the same time.
        /// Paused and partitioned nodes do not count. The limit also applies without `chance`, to
        /// `[[faults]]` with random times or targets, and to `liveness.core`. The default is the
        /// `max_down` of the protocol, and most protocols have no limit.
        pub max_down: Option<u32> = None, KeyKind::Quota;
        /// Version of the search. Version 2
        /// turns on `check.health` and `check.restart`. It also varies the sizes of roles, the timeout
        /// of clients, the bandwidth, the offset of clocks and the jitter of timers, and has more
        /// settings and bursts. Version 3 draws all keys from their declarations, injects any tolerated
        /// fault at any moment, and turns on `check.rules`.
        pub version: u64 = const { 1 }, VERSION;
        /// Version of a seed that names none, by default `version`. When you raise `edition`, set
        /// this key to 1: stored seeds then keep their runs, and sweeps write new seeds
        /// as `0x2a+v3`.
        pub plain_seeds: Option<u64> = None, VERSION;
        /// If true, some seeds of edition 2 replace `clients.timeout`. The default is true, unless
        /// the file sets that key.
        pub varies_timeout as timeouts: bool = const { true };
    }
    pub fn from_settings(settings: &Settings) -> Self;
}

pub(crate) const VERSION: KeyKind = KeyKind::count(1..=NEWEST_SEARCH, "");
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
    /// The critical moments of the protocol. Random faults occur more often at the first moments in
    /// the list.
    pub moments: Vec<&'static str>,
}

/// The scenario settings that influence random faults and random settings.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct ScenarioSettings<'a> {
    pub protocol: &'a Settings,
    pub latency: &'a Latency,
    pub sync: &'a Latency,
    pub clients: u32,
    pub timeout: SimDuration,
    /// `think` is true if clients pause between operations.
    pub think: bool,
}

/// The random values of a seed for each section of the scenario, and its `[[faults]]` tables.
#[doc(hidden)]
#[derive(Clone, PartialEq, Default, Debug)]
pub struct GeneratedSettings {
    pub network: Settings,
    pub disk: Settings,
    pub clock: Settings,
    pub clients: Settings,
    pub protocol: Settings,
    pub faults: Vec<(&'static str, Settings)>,
}

impl GeneratedSettings {
    /// Lists the scheduled kinds of fault, and those with a probability.
    pub(crate) fn list_fault_kinds(&self) -> Vec<&'static str> {
        let has_probability = |name: &&str| self.network.has_key(name) || self.disk.has_key(name);
        let random = KINDS.iter().filter(|kind| kind.probability.is_some());
        let random = random.map(|kind| kind.name).filter(has_probability);

        random
            .chain(self.faults.iter().map(|(kind, _)| *kind))
            .collect()
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct FaultGenerator {
    stream: u32,
    needs: ClusterRequirement,
    draw: fn(&mut SettingsSampler<'_>),
}

impl FaultGenerator {
    /// Digests of runs depend on the stream numbers. A new generator needs the next free stream
    /// number.
    pub(super) const fn new(
        stream: u32,
        needs: ClusterRequirement,
        draw: fn(&mut SettingsSampler),
    ) -> Self {
        FaultGenerator {
            stream,
            needs,
            draw,
        }
    }
}

/// Swarm testing uses a fault generator only in clusters that meet the generator's requirement.
#[derive(Clone, Copy, Debug)]
pub(super) enum ClusterRequirement {
    Nodes(u32),
    AdminCommands,
    /// The generator needs at least two nodes, and a protocol that declares kinds of message to
    /// delay.
    Stragglers,
}

const ENVIRONMENT: u32 = 1 << 16;
const SETTINGS: u32 = ENVIRONMENT + 1;
const CLIENTS: u32 = 1 << 17;
const OMITTED_GROUPS: u32 = CLIENTS + 1;
const MOMENTS: u32 = 1 << 18;
const FORK: u32 = MOMENTS + 1;
const ADDED_FAULTS: u32 = MOMENTS + 2;
const BURST_PLAN: u32 = MOMENTS + 3;
const BURSTS: u32 = MOMENTS + 4;
const EXTREMES: u32 = MOMENTS + 5;
pub(crate) const VARIANT_STREAM: u32 = MOMENTS + 6;
const CONDITIONS: u32 = MOMENTS + 7;
const VALUES_OF_CONDITIONS: u32 = MOMENTS + 8;
pub(crate) const SELECTION_STREAM: u32 = MOMENTS + 9;
const STRAYS: u32 = MOMENTS + 10;

#[doc(hidden)]
pub fn list_random_fault_kinds() -> Vec<&'static FaultKind> {
    let mut seen = BTreeSet::new();
    list_fault_generators()
        .iter()
        .map(|(kind, _)| *kind)
        .filter(|kind| seen.insert(kind.name))
        .collect()
}

/// The generators are in the order of their streams.
fn list_fault_generators() -> &'static [(&'static FaultKind, &'static FaultGenerator)] {
    static SORTED: LazyLock<Vec<(&FaultKind, &FaultGenerator)>> = LazyLock::new(|| {
        let mut generators = Vec::new();
        for kind in KINDS {
            for generator in kind.generators {
                generators.push((kind, generator));
            }
        }

        generators.sort_unstable_by_key(|(_, generator)| generator.stream);
        generators
    });

    &SORTED
}

/// Unless the scenario sets `kinds`, a seed omits each group of faults with the probability 1/3.
fn list_fault_groups() -> [Vec<&'static str>; 3] {
    let list_fault_names =
        |kinds: &[FaultKind]| kinds.iter().map(|kind| kind.name).collect::<Vec<_>>();
    [
        // Some bugs appear only if a leader runs for a long time, so some seeds never restart a
        // node.
        vec!["crash", "crash_loop", "rolling_restart", "replace"],
        list_fault_names(&[messages::KINDS, links::KINDS].concat()),
        list_fault_names(disks::KINDS),
    ]
}

/// How a seed with bursts differs from other seeds.
struct BurstPlan {
    theme: Theme,
    /// Replaces [`Swarm::chance`]. Many other faults would keep a cluster from reaching the moments.
    chance: Probability,
    /// If false, the bursts are the only faults at critical moments.
    has_single_faults: bool,
    /// If true, the seed does not vary the latency of messages and syncs.
    keeps_latencies: bool,
    /// The faults last for this share of the usual time. Short runs test more combinations.
    time_share: f64,
}

/// What a seed has decided before it selects faults and settings.
struct SeedPlan {
    seed: Seed,
    usable_generators: Vec<(&'static FaultKind, &'static FaultGenerator)>,
    bursts: Option<BurstPlan>,
    has_faults_at_moments: bool,
}

struct SelectedFaultsAndSettings {
    /// The probability with which the seed uses each fault generator.
    chance: Probability,
    /// The kinds of fault in bursts, which may include kinds in `excluded`.
    in_bursts: Vec<&'static str>,
    /// Randomly selected kinds of fault, which may include kinds in `excluded`.
    kinds: Vec<&'static str>,
    /// The kinds of fault that the seed has because of its settings.
    added: Vec<&'static str>,
    excluded: Vec<&'static str>,
    /// Protocol settings that the seed changes, each with the index of the new value.
    settings: Vec<(&'static Variation, usize)>,
}

impl Swarm {
    /// Lists the `kinds` that swarm testing injects only if the scenario names them.
    pub(crate) fn list_opt_in_faults(kinds: &[&FaultKind]) -> impl Iterator<Item = &'static str> {
        kinds
            .iter()
            .filter(|kind| kind.is_opt_in)
            .map(|kind| kind.name)
    }

    /// Returns true if `kinds` contains the fault, and the cluster meets the needs of one of its
    /// generators.
    pub fn may_select_fault_kind(&self, kind: &str) -> bool {
        let named = KINDS.iter().filter(|known| known.name == kind);
        let mut generators = named.flat_map(|known| known.generators);

        self.kinds.contains(&kind) && generators.any(|one| self.meets_needs_of(one))
    }

    /// If a seed uses several generators of a fault, the list contains the fault several times.
    ///
    /// From version 3 of the search on, the faults also depend on the settings of the seed, so only
    /// [`unfold`](crate::run::unfold) has them.
    pub fn select_fault_kinds(&self, seed: Seed) -> Vec<&'static str> {
        let SelectedFaultsAndSettings {
            mut kinds,
            excluded,
            ..
        } = self.select_faults_and_settings(&self.plan_seed(seed));
        kinds.retain(|kind| !excluded.contains(kind));
        kinds
    }

    /// Returns true if `seed` injects additional faults at critical moments of the protocol.
    pub fn selects_faults_at_moments(&self, seed: Seed) -> bool {
        self.plan_seed(seed).has_faults_at_moments
    }

    /// Returns true if `seed` injects bursts of faults.
    pub fn selects_bursts(&self, seed: Seed) -> bool {
        self.plan_seed(seed).bursts.is_some()
    }

    fn plan_seed(&self, seed: Seed) -> SeedPlan {
        let usable_generators = self.list_usable_fault_generators();
        let is_usable = |name: &str| usable_generators.iter().any(|(kind, _)| kind.name == name);
        let bursts = self.plan_bursts(seed, &is_usable);

        let mut stream = RandomStream::new(seed, RandomStreamId::Swarm(MOMENTS));
        let has_faults_at_moments = stream.chance(self.settings.moment_chance)
            && !self.moments.is_empty()
            && bursts.as_ref().is_none_or(|plan| plan.has_single_faults);

        SeedPlan {
            seed,
            usable_generators,
            bursts,
            has_faults_at_moments,
        }
    }

    fn plan_bursts(&self, seed: Seed, is_allowed: &dyn Fn(&str) -> bool) -> Option<BurstPlan> {
        if self.settings.burst_chance.is_zero() || self.select_conditions(seed).has_large_data() {
            return None;
        }

        let mut stream = RandomStream::new(seed, RandomStreamId::Swarm(BURST_PLAN));
        if !stream.chance(self.settings.burst_chance) {
            return None;
        }

        let can_change_members = !self.list_commands_that_change_members().is_empty();
        let theme = Theme::choose(
            &mut stream,
            is_allowed,
            can_change_members,
            self.settings.version,
        )?;

        // Themes lack most kinds of fault, so some seeds also have the faults of other seeds.
        let factor = choose_item(&mut stream, &[0.0, 0.0, 0.0, 0.0, 0.0, 0.3, 0.3, 1.0])?;
        Some(BurstPlan {
            theme,
            chance: Probability::new(self.chance.as_f64() * factor)?,
            has_single_faults: stream.below(8) == 0,
            keeps_latencies: stream.below(3) == 0,
            time_share: libm::pow(0.25, stream.random_fraction()),
        })
    }

    /// Returns the time at which the faults of `seed` end, if that is usually the time `healing`.
    pub(crate) fn find_end_of_faults(&self, seed: Seed, healing: SimTime) -> SimTime {
        match self.plan_seed(seed).bursts {
            Some(plan) => {
                let ms = libm::ceil(healing.as_ns() as f64 * plan.time_share / 1e6);
                healing.min(SimTime::ZERO + SimDuration::from_ms(ms as u64))
            }
            None => healing,
        }
    }

    /// Returns false if `variation` belongs to another version of the search. Version 3 draws its
    /// settings before its faults, in `scenario/draws/`.
    pub(crate) fn has_variation(&self, variation: &Variation) -> bool {
        match self.settings.version {
            1 => !variation.excluded_faults.contains(&FIRST_SEARCH),
            2 => true,
            _ => variation.is_for_large_data(),
        }
    }

    pub(crate) fn selects_large_data(&self, seed: Seed) -> bool {
        self.select_conditions(seed).has_large_data()
    }

    pub(crate) fn aims_at_moments(&self) -> bool {
        !self.settings.moment_chance.is_zero() || !self.settings.burst_chance.is_zero()
    }

    /// The themes of the seed have the `favoured` kinds.
    pub(crate) fn add_stray_faults(
        &self,
        seed: Seed,
        favoured: &[&'static str],
        drawn: &mut GeneratedSettings,
    ) {
        let stream = RandomStream::new(seed, RandomStreamId::Swarm(STRAYS));
        strays::add_stray_faults(&mut SettingsSampler::new(stream, self, drawn), favoured);
    }

    fn select_conditions(&self, seed: Seed) -> Conditions {
        if self.settings.version < 2 {
            return Conditions::default();
        }

        let mut stream = RandomStream::new(seed, RandomStreamId::Swarm(CONDITIONS));
        Conditions::choose(&mut stream, self)
    }

    pub(crate) fn selects_extremes(&self, seed: Seed) -> bool {
        let chance = self.settings.extreme_chance;
        !chance.is_zero() && RandomStream::new(seed, RandomStreamId::Swarm(EXTREMES)).chance(chance)
    }

    pub(super) fn list_random_commands(&self) -> Vec<&'static AdminCommand> {
        let is_random = |command: &&AdminCommand| match &self.random_commands {
            Some(names) => names.iter().any(|name| name == command.name),
            None => true,
        };
        self.commands.iter().filter(is_random).collect()
    }

    pub(crate) fn sends_command(&self, name: &str) -> bool {
        let commands = self.list_random_commands();
        commands.iter().any(|command| command.name == name)
    }

    pub(super) fn list_commands_that_change_members(&self) -> Vec<&'static AdminCommand> {
        let mut commands = self.list_random_commands();
        commands.retain(|command| command.changes_members);
        commands
    }

    fn list_usable_fault_generators(&self) -> Vec<(&'static FaultKind, &'static FaultGenerator)> {
        let mut generators = list_fault_generators().to_vec();
        generators.retain(|(kind, generator)| {
            self.meets_needs_of(generator) && self.kinds.contains(&kind.name)
        });
        generators
    }

    fn meets_needs_of(&self, generator: &FaultGenerator) -> bool {
        match generator.needs {
            ClusterRequirement::Nodes(min) => self.nodes >= min,
            ClusterRequirement::AdminCommands => !self.list_random_commands().is_empty(),
            ClusterRequirement::Stragglers => self.nodes >= 2 && !self.stragglers.is_empty(),
        }
    }

    fn select_faults_and_settings(&self, plan: &SeedPlan) -> SelectedFaultsAndSettings {
        let selection = self.select_faults_and_settings_including(plan, Vec::new());
        if !plan.has_faults_at_moments {
            return selection;
        }

        let mut added = Vec::new();
        for (variation, value) in &selection.settings {
            if let VariedValue::WithFaults(_, kinds) = variation.values[*value] {
                added.extend(kinds);
            }
        }

        let mut stream = RandomStream::new(plan.seed, RandomStreamId::Swarm(ADDED_FAULTS));
        added.retain(|_| stream.below(2) == 0);

        // The added faults can require other settings, so the selection starts again.
        if added.is_empty() {
            selection
        } else {
            self.select_faults_and_settings_including(plan, added)
        }
    }

    fn select_faults_and_settings_including(
        &self,
        plan: &SeedPlan,
        added: Vec<&'static str>,
    ) -> SelectedFaultsAndSettings {
        let seed = plan.seed;
        let stream = |number| RandomStream::new(seed, RandomStreamId::Swarm(number));
        let (chance, in_bursts) = match &plan.bursts {
            Some(bursts) => (bursts.chance, bursts.theme.kinds.clone()),
            None => (self.chance, Vec::new()),
        };

        let mut generators = plan.usable_generators.clone();
        generators
            .retain(|(kind, one)| added.contains(&kind.name) || stream(one.stream).chance(chance));

        let mut kinds: Vec<&str> = generators.iter().map(|(kind, _)| kind.name).collect();
        kinds.extend(&in_bursts);
        let mut excluded = Vec::new();
        let mut settings = Vec::new();
        let mut group_stream = stream(OMITTED_GROUPS);
        for group in list_fault_groups() {
            if group_stream.below(3) == 0 && self.settings.kinds.is_none() {
                let is_wanted = |kind: &&str| added.contains(kind) || in_bursts.contains(kind);
                excluded.extend(group.into_iter().filter(|kind| !is_wanted(kind)));
            }
        }

        let has_extremes = self.selects_extremes(seed);
        let conditions = self.select_conditions(seed);
        let listed = self.variations.iter().filter(|one| one.clauses().is_none());
        for (number, variation) in listed.enumerate() {
            if !self.has_variation(variation) {
                continue;
            }

            let mut stream = stream(SETTINGS + number as u32);
            let has_any = |of: &[&str]| of.iter().any(|kind| kinds.contains(kind));

            // Half of the seeds keep the usual value of a setting, unless a fault requires another
            // value.
            let count = variation.values.len();
            let is_extreme = |value: &VariedValue| matches!(value, VariedValue::Extreme(_));
            let is_certain = has_any(variation.requiring_faults)
                || variation.is_for_large_data()
                || (conditions.has_many_settings && stream.below(2) == 0);
            let choices = if is_certain {
                count
            } else if variation.values.iter().all(is_extreme) {
                // Extreme values reveal more bugs together.
                count + 1
            } else {
                2 * count
            };
            let value = stream.below(choices as u64) as usize;

            let is_allowed = |value: &VariedValue| has_extremes || !is_extreme(value);
            if variation.values.get(value).is_some_and(is_allowed)
                && !has_any(variation.excluded_faults)
                && (conditions.has_large_data() || !variation.is_for_large_data())
            {
                settings.push((variation, value));
                excluded.extend(variation.unless);
            }
        }

        SelectedFaultsAndSettings {
            chance,
            in_bursts,
            kinds,
            added,
            excluded,
            settings,
        }
    }

    /// The random values may conflict with the scenario.
    pub(crate) fn generate_random_settings(
        &self,
        seed: Seed,
        baseline: &ScenarioSettings<'_>,
    ) -> GeneratedSettings {
        self.generate_tolerated_settings(seed, baseline, &[])
    }

    /// The settings of the seed do not tolerate the `excluded` faults and conditions.
    pub(crate) fn generate_tolerated_settings(
        &self,
        seed: Seed,
        baseline: &ScenarioSettings<'_>,
        excluded: &[&'static str],
    ) -> GeneratedSettings {
        let mut drawn = GeneratedSettings::default();
        let plan = self.plan_seed(seed);
        let mut selection = self.select_without_unsafe_leases(&plan, baseline.protocol);
        selection.excluded.extend(excluded);

        let stream = |number| RandomStream::new(seed, RandomStreamId::Swarm(number));
        let mut sampler = SettingsSampler::new(stream(ENVIRONMENT), self, &mut drawn);

        // Version 2 has larger clusters, whose handshakes must still fit into the shortest timeouts.
        let max_factor = if self.settings.version == 1 {
            12.0
        } else {
            8.0
        };
        sampler.set_random_latency("latency", baseline.latency, 0.3, max_factor);
        sampler
            .select_section(|drawn| &mut drawn.disk)
            .set_random_latency("sync", baseline.sync, 0.2, 20.0);

        // A held message can arrive after newer messages only if the links are not FIFO.
        let holds_messages = ["delay", "duplicate"]
            .iter()
            .any(|kind| selection.in_bursts.contains(kind));
        let is_fifo = (sampler.flip_coin() && !holds_messages)
            || selection.excluded.contains(&REORDERED_MESSAGES);
        sampler
            .select_section(|drawn| &mut drawn.network)
            .set_toml_key("fifo", SettingValue::Bool(is_fifo));

        if self.settings.varies_clients {
            let mut sampler = SettingsSampler::new(stream(CLIENTS), self, &mut drawn);
            generate_client_settings(&mut sampler, baseline);
            if !self.settings.burst_chance.is_zero() {
                generate_light_workload(&mut sampler, baseline);
            }

            // With one key, all operations conflict. With many, no later write hides a lost one.
            if self.selects_extremes(seed) {
                let keys = sampler.choose(&[1, 1, 3, 50]);
                sampler.set_toml_key("keys", SettingValue::Count(keys));
            }
        }

        // With a high latency, a storm leaves a cluster too little time to elect leaders and to commit.
        let needs_fast_cluster = selection.excluded.contains(&SLOW_ROUND_TRIPS);
        let keeps_latencies = plan.bursts.as_ref().is_some_and(|own| own.keeps_latencies);
        if needs_fast_cluster || keeps_latencies {
            drawn.network.remove_setting("latency");
            drawn.disk.remove_setting("sync");
        }
        if needs_fast_cluster {
            drawn.clients.remove_setting("retry");
        }

        let conditions = self.select_conditions(seed);
        let has_slow_transfers = self.settings.version > 1
            && (drawn.network.has_key("latency") || conditions.has_strain());
        let has_slow_network = self.settings.version > 1 && !baseline.is_fast();

        for &(variation, value) in &selection.settings {
            if (has_slow_transfers && variation.unless.contains(&SLOW_TRANSFERS))
                || (has_slow_network && variation.unless.contains(&SLOW_NETWORK))
            {
                continue;
            }

            let varied = baseline.create_variation_settings(variation, value);
            overwrite_settings(&mut drawn.protocol, &varied);
        }

        for (kind, generator) in plan.usable_generators {
            let mut sampler = SettingsSampler::new(stream(generator.stream), self, &mut drawn);
            let is_selected =
                sampler.stream.chance(selection.chance) || selection.added.contains(&kind.name);
            sampler.strength = sampler.sample_log_uniform(0.1, 1.0) * self.settings.strength;
            sampler.kind = kind.name;
            if is_selected && !selection.excluded.contains(&kind.name) {
                (generator.draw)(&mut sampler);
            }
        }

        let mut sampler = SettingsSampler::new(stream(MOMENTS), self, &mut drawn);
        if sampler.stream.chance(self.settings.moment_chance) && plan.has_faults_at_moments {
            moments::add_faults_at_critical_moments(&mut sampler, |kind| {
                self.can_add_fault(&selection, kind)
            });
        }

        if let Some(bursts) = plan.bursts {
            let mut sampler = SettingsSampler::new(stream(BURSTS), self, &mut drawn);
            bursts.theme.add_faults(&mut sampler, &selection.excluded);
        }

        let mut sampler = SettingsSampler::new(stream(VALUES_OF_CONDITIONS), self, &mut drawn);
        conditions.apply(&mut sampler, baseline, &selection.excluded);

        drawn
    }

    fn can_add_fault(&self, selection: &SelectedFaultsAndSettings, kind: &str) -> bool {
        // Without the fault `admin`, the random settings of a seed may not support admin commands.
        let is_selected = kind != nodes::ADMIN.name || selection.kinds.contains(&kind);
        is_selected && self.kinds.contains(&kind) && !selection.excluded.contains(&kind)
    }

    /// Adds the random faults of each fork before the time `healing`. The forks keep the settings
    /// of `seed`. Returns the time at which the faults of the last fork should end.
    pub(crate) fn add_faults_of_forks(
        &self,
        seed: Seed,
        forks: &[Fork],
        healing: SimTime,
        baseline: &ScenarioSettings<'_>,
        drawn: &mut GeneratedSettings,
    ) -> Option<SimTime> {
        if forks.is_empty() {
            return None;
        }

        let selection = self.select_without_unsafe_leases(&self.plan_seed(seed), baseline.protocol);
        let can_use = |kind: &str| self.can_add_fault(&selection, kind);

        let mut end = None;
        for fork in forks {
            if fork.at < healing {
                let stream = RandomStream::new(fork.seed, RandomStreamId::Swarm(FORK));
                let mut sampler = SettingsSampler::new(stream, self, drawn);
                end = Some(moments::add_faults_of_fork(&mut sampler, fork.at, can_use));
            }
        }
        end
    }

    /// Leases are unsafe if clocks drift by more than `drift_bound`.
    fn select_without_unsafe_leases(
        &self,
        plan: &SeedPlan,
        protocol: &Settings,
    ) -> SelectedFaultsAndSettings {
        let mut selection = self.select_faults_and_settings(plan);
        let unsafe_faults = find_unsafe_clock_faults(self.variations, protocol);
        if unsafe_faults
            .iter()
            .any(|kind| selection.kinds.contains(kind))
        {
            selection
                .settings
                .retain(|(variation, _)| !needs_correct_clocks(variation));
        }

        selection
    }

    /// Draws random settings that do not conflict with the scenario.
    ///
    /// If a protocol setting conflicts, the swarm tries other values, and finally the value of the
    /// scenario.
    #[doc(hidden)]
    pub fn generate_settings_without_conflicts(
        &self,
        seed: Seed,
        baseline: &ScenarioSettings<'_>,
        fits: impl Fn(&GeneratedSettings) -> bool,
    ) -> GeneratedSettings {
        let drawn = self.generate_random_settings(seed, baseline);
        if fits(&drawn) {
            return drawn;
        }

        let mut fitted = GeneratedSettings {
            protocol: Settings::default(),
            ..drawn
        };
        let selection = self.select_without_unsafe_leases(&self.plan_seed(seed), baseline.protocol);

        for (variation, drawn) in selection.settings {
            let candidates = baseline.list_candidate_settings(variation, drawn);
            let with = |settings: &Settings| {
                let mut with = fitted.clone();
                overwrite_settings(&mut with.protocol, settings);
                with
            };

            // Barely valid timeouts can prevent elections, so values 10 % lower or higher must be
            // valid too.
            let fits_well = |settings: &Settings| {
                fits(&with(&scale_durations(settings, 90)))
                    && fits(&with(&scale_durations(settings, 110)))
                    && fits(&with(settings))
            };

            if let Some(found) = candidates.into_iter().find(fits_well) {
                overwrite_settings(&mut fitted.protocol, &found);
            }
        }

        fitted
    }
}

impl ScenarioSettings<'_> {
    /// Lists the settings to try for `variation`, beginning with the value at the index `drawn`.
    fn list_candidate_settings(&self, variation: &Variation, drawn: usize) -> Vec<Settings> {
        let indices = (drawn..variation.values.len()).chain(0..drawn);
        let whole: Vec<_> = indices
            .map(|i| self.create_variation_settings(variation, i))
            .collect();

        // If one of several settings conflicts with the scenario, the swarm omits only this
        // setting.
        let mut candidates = whole.clone();
        for settings in &whole {
            for (key, _) in settings.iter() {
                if key != variation.key {
                    let mut part = settings.clone();
                    part.remove_setting(key);
                    candidates.push(part);
                }
            }
        }

        candidates
    }

    /// If the scenario sets a key, the swarm does not choose another value for this key.
    fn create_variation_settings(&self, variation: &Variation, value: usize) -> Settings {
        let mut settings = Settings::default();
        variation.values[value].store_value_in_settings(variation.key, &mut settings);
        let is_same = |one| self.protocol.iter().any(|written| written == one);
        let differs = settings
            .iter()
            .any(|one| one.0 == variation.key && !is_same(one));
        let is_set = self.protocol.is_set_by_scenario(variation.key);

        if is_set && differs {
            Settings::default()
        } else {
            settings
        }
    }
}

/// Returns the clock faults that make leases with these `settings` unsafe.
#[doc(hidden)]
pub fn find_clock_faults_unsafe_for_leases(
    varies: &[Variation],
    settings: &Settings,
) -> Vec<&'static str> {
    let is_lease =
        |one: &&Variation| needs_correct_clocks(one) && has_scenario_value(one, settings);
    let mut kinds: Vec<_> = varies
        .iter()
        .filter(is_lease)
        .flat_map(|one| one.unless)
        .copied()
        .collect();

    if !kinds.is_empty() {
        kinds.extend(find_unsafe_clock_faults(varies, settings));
    }
    kinds
}

/// For example, the fault `drift_clock` is unsafe if the scenario sets a low `drift_bound`.
pub(crate) fn find_unsafe_clock_faults(
    variations: &[Variation],
    settings: &Settings,
) -> Vec<&'static str> {
    let mut kinds = Vec::new();
    for variation in variations {
        for &kind in variation.requiring_faults {
            if settings.is_set_by_scenario(variation.key)
                && is_clock_fault(kind)
                && !has_scenario_value(variation, settings)
            {
                kinds.push(kind);
            }
        }
    }
    kinds
}

/// Leases are unsafe if a clock steps or stops.
fn needs_correct_clocks(variation: &Variation) -> bool {
    variation.unless.iter().any(|kind| is_clock_fault(kind))
}

fn has_scenario_value(variation: &Variation, settings: &Settings) -> bool {
    settings.is_set_by_scenario(variation.key)
        && variation.values.iter().any(|value| {
            let mut with = Settings::default();
            value.store_value_in_settings(variation.key, &mut with);
            settings
                .iter()
                .any(|one| one.0 == variation.key && with.iter().any(|other| one == other))
        })
}

fn overwrite_settings(settings: &mut Settings, more: &Settings) {
    for (key, value) in more.iter() {
        settings.insert_setting(key, value.clone());
    }
}

pub(crate) fn scale_durations(settings: &Settings, percent: u64) -> Settings {
    let mut scaled = settings.clone();
    for (key, value) in settings.iter() {
        if let SettingValue::Duration(duration) = value {
            let ns = duration.as_ns() / 100 * percent;
            scaled.insert_setting(key, SettingValue::Duration(SimDuration::from_ns(ns)));
        }
    }
    scaled
}

fn generate_client_settings(draw: &mut SettingsSampler<'_>, baseline: &ScenarioSettings<'_>) {
    draw.select_section(|drawn| &mut drawn.clients)
        .set_random_integer("keys", 1, 6);
    let think = draw.sample_duration(2.0, 40.0);
    if baseline.think {
        draw.set_exponential_latency("think", think);
    }

    // With a retry interval near the timeout, a client gives up before it asks a second node.
    let max_retry = SimDuration::from_ns(baseline.timeout.as_ns() / 4);
    let retry = draw
        .sample_duration(20.0, 250.0)
        .min(max_retry)
        .max(SimDuration::from_ns(1));
    draw.set_toml_key("retry", SettingValue::Duration(retry));

    // If clients rarely write, a deposed leader takes longer to notice the new leader.
    let (min, max) = if draw.random_below(3) == 0 {
        (20, 100)
    } else {
        (1, 8)
    };
    draw.set_random_integer("reads", min, max);
    draw.set_random_integer("writes", 1, 4)
        .set_random_integer("cas", 1, 2);

    // A read-only client stays with a deposed leader that still answers, and can therefore read
    // stale values.
    if draw.random_below(4) > 0 && baseline.clients > 1 {
        draw.set_random_integer("readers", 1, u64::from(baseline.clients) * 3 / 4);
    }
}

/// Operations cause most events of a run, and most bugs need only a few of them.
fn generate_light_workload(draw: &mut SettingsSampler<'_>, baseline: &ScenarioSettings<'_>) {
    let count = draw
        .choose(&[2, 2, 3, 3, 5])
        .min(u64::from(baseline.clients));
    let readers = draw.random_below(count.max(1));
    draw.set_toml_key("count", SettingValue::Count(count))
        .set_toml_key("readers", SettingValue::Count(readers * 3 / 4));

    // With few clients and very few writes, a run would wait long for a write after its faults.
    draw.set_random_integer("reads", 1, 16);

    let think = draw.sample_duration(20.0, 150.0);
    if baseline.think {
        draw.set_exponential_latency("think", think);
    }
}

/// In a Poisson process, the intervals between events have an exponential distribution.
pub(super) fn create_exponential(mean: SimDuration) -> Latency {
    Latency::Exponential {
        min: SimDuration::ZERO,
        mean: mean.max(SimDuration::from_ns(1)),
    }
}

pub(super) struct SettingsSampler<'a> {
    stream: RandomStream,
    /// A weak fault has a low probability or occurs at long intervals.
    strength: f64,
    pub(super) swarm: &'a Swarm,
    /// The kind of fault that `add_repeated_fault` adds.
    pub(super) kind: &'static str,
    drawn: &'a mut GeneratedSettings,
    /// Returns the scenario section that receives the random values. The default is `[network]`.
    table: fn(&mut GeneratedSettings) -> &mut Settings,
}

impl<'a> SettingsSampler<'a> {
    fn new(stream: RandomStream, swarm: &'a Swarm, drawn: &'a mut GeneratedSettings) -> Self {
        SettingsSampler {
            stream,
            strength: 1.0,
            swarm,
            kind: "",
            drawn,
            table: |drawn| &mut drawn.network,
        }
    }

    /// Adds a fault to the schedule. The caller must set the time of the fault.
    pub(super) fn add_fault_table(&mut self, kind: &'static str) -> &mut Self {
        self.drawn.faults.push((kind, Settings::default()));
        self.table = |drawn| {
            drawn
                .faults
                .last_mut()
                .map(|(_, table)| table)
                .expect("a fault was added")
        };
        self
    }

    /// The swarm must be able to select `kind`.
    pub(super) fn run_generator_of(&mut self, kind: &'static str) {
        let mut generators = self.swarm.list_usable_fault_generators();
        generators.retain(|(own, _)| own.name == kind);
        let (_, generator) = self.choose(&generators);

        self.kind = kind;
        self.strength = self.swarm.settings.strength;
        self.select_section(|drawn| &mut drawn.network);
        (generator.draw)(self);
    }

    pub(super) fn count_fault_tables(&self) -> usize {
        self.drawn.faults.len()
    }

    /// Removes the tables from the index `first` on.
    pub(super) fn take_fault_tables(&mut self, first: usize) -> Vec<(&'static str, Settings)> {
        self.drawn.faults.split_off(first)
    }

    pub(super) fn add_fault_tables(&mut self, tables: Vec<(&'static str, Settings)>) {
        self.drawn.faults.extend(tables);
    }

    /// Draws a mean interval between `low` and `high` milliseconds, and divides it by the fault
    /// strength.
    pub(super) fn add_repeated_fault(&mut self, low: f64, high: f64) -> &mut Self {
        let interval = libm::round(self.sample_duration(low, high).as_ns() as f64 / self.strength);
        let interval = SimDuration::from_ns(interval as u64);
        self.add_fault_table(self.kind)
            .set_exponential_latency("every", interval)
    }

    pub(super) fn select_section(
        &mut self,
        table: fn(&mut GeneratedSettings) -> &mut Settings,
    ) -> &mut Self {
        self.table = table;
        self
    }

    pub(super) fn set_toml_key(&mut self, key: &'static str, value: SettingValue) -> &mut Self {
        (self.table)(self.drawn).insert_setting(key, value);
        self
    }

    /// The key keeps the value of the scenario.
    pub(super) fn remove_toml_key(&mut self, key: &str) -> &mut Self {
        (self.table)(self.drawn).remove_setting(key);
        self
    }

    pub(super) fn set_random_probability(
        &mut self,
        key: &'static str,
        low: f64,
        high: f64,
    ) -> &mut Self {
        let probability = Probability::new(self.sample_log_uniform(low, high) * self.strength);
        let probability = probability.unwrap_or(Probability::ALWAYS);
        self.set_toml_key(key, SettingValue::Probability(probability))
    }

    /// The random duration is between `low` and `high` milliseconds.
    pub(super) fn set_random_duration(
        &mut self,
        key: &'static str,
        low: f64,
        high: f64,
    ) -> &mut Self {
        let duration = self.sample_duration(low, high);
        self.set_toml_key(key, SettingValue::Duration(duration))
    }

    pub(super) fn set_random_integer(
        &mut self,
        key: &'static str,
        low: u64,
        high: u64,
    ) -> &mut Self {
        let count = libm::round(self.sample_log_uniform(low as f64, high as f64)) as u64;
        self.set_toml_key(key, SettingValue::Count(count))
    }

    pub(super) fn set_target(&mut self, key: &'static str, target: Target) -> &mut Self {
        self.set_toml_key(key, SettingValue::Target(target))
    }

    pub(super) fn set_random_target(&mut self, key: &'static str) -> &mut Self {
        let target = match self.random_below(6) {
            0 => Target::Leader,
            // A minority is less than half of the nodes, so a cluster of two nodes has no minority.
            1 if self.swarm.nodes > 2 => Target::Minority,
            2 => Target::Next,
            _ => Target::Random,
        };
        self.set_target(key, target)
    }

    pub(super) fn set_shuffled_node_list(&mut self, key: &'static str) -> &mut Self {
        let mut order: Vec<NodeId> = (0..self.swarm.nodes).map(NodeId).collect();
        for i in (1..order.len()).rev() {
            order.swap(i, self.random_below(i as u64 + 1) as usize);
        }
        self.set_toml_key(key, SettingValue::Nodes(order))
    }

    /// The mean duration of the fault is between `low` and `high` milliseconds.
    pub(super) fn set_random_fault_duration(&mut self, low: f64, high: f64) -> &mut Self {
        let mean = self.sample_duration(low, high);
        self.set_exponential_latency("for", mean)
    }

    pub(super) fn set_exponential_latency(
        &mut self,
        key: &'static str,
        mean: SimDuration,
    ) -> &mut Self {
        self.set_toml_key(key, SettingValue::Latency(create_exponential(mean)))
    }

    /// With probability 1/2, the fault must leave a majority of the nodes available.
    pub(super) fn limit_unavailable_nodes(&mut self) -> &mut Self {
        if self.flip_coin() {
            let minority = self.swarm.nodes.saturating_sub(1) / 2;
            self.set_toml_key("max_down", SettingValue::Count(u64::from(minority)));
        }
        self
    }

    /// Multiplies the usual latency by a random factor between `low` and `high`.
    fn set_random_latency(&mut self, key: &'static str, usual: &Latency, low: f64, high: f64) {
        let mean = (usual.min_sample().as_ns() as f64 + usual.max_sample().as_ns() as f64) / 2.0;
        let keeps_usual = self.random_below(3) == 0;
        let median = libm::round(mean * self.sample_log_uniform(low, high)) as u64;
        let sigma = libm::round(self.sample_log_uniform(0.1, 1.0) * 1e3) / 1e3;
        if !keeps_usual
            && median > 0
            && matches!(usual, Latency::Constant(_) | Latency::Uniform { .. })
        {
            let latency = Latency::Lognormal {
                median: SimDuration::from_ns(median),
                sigma,
            };
            self.set_toml_key(key, SettingValue::Latency(latency));
        }
    }

    pub(super) fn random_below(&mut self, bound: u64) -> u64 {
        self.stream.below(bound)
    }

    pub(super) fn choose<T: Clone>(&mut self, choices: &[T]) -> T {
        choose_item(&mut self.stream, choices).expect("there is a choice")
    }

    pub(super) fn flip_coin(&mut self) -> bool {
        self.random_below(2) == 0
    }

    pub(super) fn sample_duration(&mut self, low: f64, high: f64) -> SimDuration {
        SimDuration::from_ns(libm::round(self.sample_log_uniform(low, high) * 1e6) as u64)
    }

    /// All orders of magnitude between `low` and `high` have the same probability.
    pub(super) fn sample_log_uniform(&mut self, low: f64, high: f64) -> f64 {
        let from = libm::log(low);
        let to = libm::log(high);
        libm::exp(from + (to - from) * self.stream.random_fraction())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use super::*;
    use crate::base::keys::AdminArguments;
    use crate::faults::ScheduledFault;

    fn list_fault_names() -> Vec<&'static str> {
        list_random_fault_kinds()
            .iter()
            .map(|kind| kind.name)
            .collect()
    }

    const COMMANDS: &[AdminCommand] = &[AdminCommand {
        name: "campaign",
        doc: "",
        nodes: AdminArguments::None,
        changes_members: false,
        needs: "",
    }];

    fn create_scenario_settings() -> ScenarioSettings<'static> {
        static NOTHING: LazyLock<Settings> = LazyLock::new(Settings::default);
        const MS: Latency = Latency::Constant(SimDuration::from_ms(1));
        let timeout = SimDuration::from_secs(1);
        ScenarioSettings {
            protocol: &NOTHING,
            latency: &MS,
            sync: &MS,
            clients: 8,
            timeout,
            think: true,
        }
    }

    fn create_default_settings() -> SwarmSettings {
        SwarmSettings::from_settings(&Settings::default())
    }

    fn create_swarm(nodes: u32, kinds: &[&'static str], chance: f64) -> Swarm {
        Swarm {
            chance: Probability::new(chance).unwrap(),
            settings: SwarmSettings {
                kinds: Some(Vec::new()),
                ..create_default_settings()
            },
            kinds: kinds.to_vec(),
            nodes,
            commands: COMMANDS,
            random_commands: None,
            stragglers: &["Vote"],
            message_kinds: &["RequestVote", "Vote"],
            variations: &[],
            moments: vec!["elected", "voted"],
        }
    }

    #[test]
    fn fault_generators_have_separate_random_streams() {
        let streams: Vec<u32> = list_fault_generators()
            .iter()
            .map(|(_, generator)| generator.stream)
            .collect();
        assert!(streams.is_sorted_by(|one, next| one < next), "{streams:?}");
        assert!(streams.last().is_some_and(|last| *last < ENVIRONMENT));
    }

    #[test]
    fn every_fault_kind_has_a_generator() {
        for kind in KINDS
            .iter()
            .filter(|kind| !["restart", "heal"].contains(&kind.name))
        {
            assert!(list_fault_names().contains(&kind.name), "{}", kind.name);
        }

        assert_eq!(
            create_swarm(5, &list_fault_names(), 0.5)
                .list_usable_fault_generators()
                .len(),
            list_fault_generators().len()
        );
    }

    #[test]
    fn only_new_fault_kinds_are_opt_in() {
        let new = FaultKind {
            name: "new",
            is_opt_in: true,
            ..KINDS[0]
        };
        let kinds = [&list_random_fault_kinds()[..], &[&new]].concat();
        assert_eq!(
            Swarm::list_opt_in_faults(&kinds).collect::<Vec<_>>(),
            ["kill", "shutdown", "new"]
        );
    }

    #[test]
    fn swarm_omits_faults_without_effect() {
        let select_fault_kinds = |swarm: Swarm| swarm.select_fault_kinds(Seed(1));
        let everything = create_swarm(5, &["crash", "loss"], 1.0);
        assert_eq!(
            select_fault_kinds(everything),
            ["loss", "crash", "crash", "crash", "crash"]
        );
        assert!(
            select_fault_kinds(Swarm {
                commands: &[],
                ..create_swarm(5, &["admin"], 1.0)
            })
            .is_empty()
        );
        assert_eq!(
            select_fault_kinds(create_swarm(1, &["partition", "pause", "delay"], 1.0)),
            ["delay", "pause"]
        );
    }

    #[test]
    fn random_faults_are_valid_in_clusters_of_every_size() {
        for nodes in [1, 2, 3, 4, 5, 9] {
            for seed in 0..400 {
                let drawn = create_swarm(nodes, &list_fault_names(), 0.5)
                    .generate_random_settings(Seed(seed), &create_scenario_settings());
                for (kind, settings) in &drawn.faults {
                    let fault =
                        ScheduledFault::from_settings(kind, settings).unwrap_or_else(|problem| {
                            panic!("{nodes} {seed} {kind}: {}", problem.message)
                        });
                    let idle = fault.explain_missing_effect(nodes);
                    assert!(
                        idle.is_none(),
                        "{nodes} {seed} {kind}: {}",
                        idle.unwrap().message
                    );
                }
            }
        }
    }

    #[test]
    fn fault_generators_are_selected_independently() {
        const SEEDS: u64 = 4_000;
        let swarm = create_swarm(5, &list_fault_names(), 0.3);
        let all = swarm.list_usable_fault_generators();
        let mut single = vec![0u64; all.len()];
        let mut pairs = vec![0u64; all.len() - 1];

        for seed in (0..SEEDS).map(Seed) {
            let hit = |stream| {
                RandomStream::new(seed, RandomStreamId::Swarm(stream)).chance(swarm.chance)
            };
            let hits: Vec<bool> = all
                .iter()
                .map(|(_, generator)| hit(generator.stream))
                .collect();
            let kinds = all
                .iter()
                .zip(&hits)
                .filter(|(_, hit)| **hit)
                .map(|((kind, _), _)| kind.name);

            assert_eq!(swarm.select_fault_kinds(seed), kinds.collect::<Vec<_>>());
            for (hit, count) in hits.iter().zip(&mut single) {
                *count += u64::from(*hit);
            }

            for (two, count) in hits.windows(2).zip(&mut pairs) {
                *count += u64::from(two[0] && two[1]);
            }
        }

        let within = |count: u64, share: f64, sigmas: f64| {
            let sigma = (SEEDS as f64 * share * (1.0 - share)).sqrt();
            (count as f64 - SEEDS as f64 * share).abs() < sigmas * sigma
        };

        // By chance, the frequency of one generator may deviate by more than three standard
        // deviations.
        assert!(
            single.iter().all(|count| within(*count, 0.3, 4.0)),
            "{single:?}"
        );
        assert!(
            single
                .iter()
                .filter(|count| !within(**count, 0.3, 3.0))
                .count()
                <= 1,
            "{single:?}"
        );
        assert!(
            pairs.iter().all(|count| within(*count, 0.09, 4.0)),
            "{pairs:?}"
        );
    }

    #[test]
    fn random_values_of_a_fault_do_not_depend_on_other_faults() {
        for seed in (0..50).map(Seed) {
            let whole = create_swarm(5, &list_fault_names(), 0.5)
                .generate_random_settings(seed, &create_scenario_settings());
            for kind in list_fault_names() {
                let alone = create_swarm(5, &[kind], 0.5)
                    .generate_random_settings(seed, &create_scenario_settings());
                for fault in &alone.faults {
                    assert!(whole.faults.contains(fault), "{seed} {kind}");
                }

                for (key, value) in alone.network.iter() {
                    assert!(
                        whole.network.iter().any(|drawn| drawn == (key, value)),
                        "{seed} {key}"
                    );
                }
            }
        }
    }

    #[test]
    fn fault_probabilities_are_proportional_to_strength() {
        let loss = |strength| {
            let mut swarm = create_swarm(5, &["loss"], 1.0);
            swarm.settings.strength = strength;
            let shares = (0..500).map(|seed| {
                let drawn = swarm.generate_random_settings(Seed(seed), &create_scenario_settings());
                drawn.network.probability("loss").unwrap().as_f64()
            });
            shares.sum::<f64>() / 500.0
        };

        let strong = loss(1.0);
        let weak = loss(0.1);
        assert!((strong / weak - 10.0).abs() < 0.01, "{strong} {weak}");
    }

    #[test]
    fn each_group_of_faults_is_absent_from_a_third_of_the_seeds() {
        let swarm = Swarm {
            settings: create_default_settings(),
            ..create_swarm(5, &list_fault_names(), 1.0)
        };
        let seeds: Vec<Vec<&str>> = (0..3_000)
            .map(|seed| swarm.select_fault_kinds(Seed(seed)))
            .collect();

        for group in list_fault_groups() {
            let without = seeds
                .iter()
                .filter(|kinds| !kinds.contains(&group[0]))
                .count();
            assert!((900..1_100).contains(&without), "{group:?} {without}");

            let has_all_or_none = |kinds: &Vec<&str>| {
                group
                    .iter()
                    .all(|kind| kinds.contains(kind) == kinds.contains(&group[0]))
            };

            assert!(seeds.iter().all(has_all_or_none), "{group:?}");
        }

        assert!(seeds.iter().all(|kinds| kinds.contains(&"partition")));
    }

    #[test]
    fn random_settings_exclude_incompatible_faults() {
        const WITH: VariedValue = VariedValue::With(
            &VariedValue::Count(1),
            &[("other", VariedValue::Flag(true))],
        );

        const VARIATIONS: &[Variation] = &[Variation {
            key: "entries",
            values: &[WITH],
            unless: &["reorder", REORDERED_MESSAGES],
            requiring_faults: &[],
            excluded_faults: &[],
        }];

        let swarm = Swarm {
            variations: VARIATIONS,
            ..create_swarm(5, &list_fault_names(), 1.0)
        };
        let mut times = 0;

        for seed in (0..200).map(Seed) {
            let drawn = swarm.generate_random_settings(seed, &create_scenario_settings());
            let is_set = drawn.protocol.has_key("entries");
            assert_eq!(drawn.protocol.bool("other"), is_set.then_some(true));
            assert_eq!(drawn.network.has_key("reorder"), !is_set);
            assert_eq!(swarm.select_fault_kinds(seed).contains(&"reorder"), !is_set);
            assert!(!is_set || drawn.network.bool("fifo") == Some(true));
            times += u32::from(is_set);
        }

        assert!((70..130).contains(&times), "{times}");
    }
}
