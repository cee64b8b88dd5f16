//! Fits the search to real servers, of which it knows only their scenario.
//!
//! The generators of faults have the pace of the built-in protocols, which elect a leader within
//! 300 ms and restart for free. Real servers take seconds for the first, and processor time for the
//! second. They also reach a moment such as `syncs` hundreds of times a second.

use std::sync::Arc;

use super::FIRST_VERSION;
use super::episodes::{Episode, Episodes};
use crate::base::keys::{Moment, MomentCondition, SettingValue, Settings, Target};
use crate::base::{Draw, Latency, Probability, RandomStream, Seed, SimDuration, SimTime};
use crate::faults::choose_item;
use crate::faults::swarm::{GeneratedSettings, Swarm};
use crate::guest::moments::{LEADS, SYNCS};
use crate::guest::{KILL_CHILD, ServerConfig, Tolerance};
use crate::scenario::Scenario;
use crate::scenario::effects::CRASHES;
use crate::scenario::servers::VARIABLES;

pub(super) type FaultTable = (&'static str, Settings);

/// A seed multiplies the durations and intervals of its faults by one of these.
const STRETCHES: [u64; 4] = [1, 3, 3, 8];
/// The bounds of the mean interval of a fault.
const MIN_INTERVAL: SimDuration = SimDuration::from_ms(300);
const MIN_INTERVAL_OF_STARTS: SimDuration = SimDuration::from_ms(1_500);
const MAX_INTERVAL: SimDuration = SimDuration::from_secs(8);
const MAX_MEAN_DURATION: SimDuration = SimDuration::from_secs(4);

/// A host starts its processes up to 100 ms after its own start.
const MIN_UPTIME: SimDuration = SimDuration::from_ms(110);
const MAX_CRASHES_OF_LOOP: u64 = 3;
/// A fault at a moment occurs at most this often.
const MAX_OCCURRENCES: u64 = 3;

/// Versions 1 and 2 of the search know only these moments.
const FIRST_MOMENTS: [&str; 2] = [LEADS.name, SYNCS.name];

/// Clients go on for this time after the faults of a seed have ended early.
const LAST_WORKLOAD: SimDuration = SimDuration::from_secs(1);

/// What a seed with bursts tests.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Aim {
    /// The theme that a built-in protocol would get.
    Replication,
    Files(Episode),
    /// Clients race for a few new keys, and no fault slows them down.
    Contention,
}

/// Leaves the faults that the scenario permits. `own` is `[servers]`.
pub(in crate::scenario) fn keep_to_contract(swarm: &mut Swarm, own: &Settings) {
    let config = ServerConfig::from_settings(own);

    if swarm.settings.version < FIRST_VERSION {
        let names = config.commands.0.iter().map(|(name, _)| (*name).to_owned());
        swarm.random_commands = Some(names.collect());

        if !own.is_set_by_scenario("moments") {
            swarm.moments.retain(|name| FIRST_MOMENTS.contains(name));
        }
        return;
    }

    if !config.has_tolerance(Tolerance::KilledChildren) {
        let names = swarm.commands.iter().map(|command| command.name.to_owned());
        swarm.random_commands = Some(names.filter(|name| name != KILL_CHILD).collect());
    }

    // Only some clients report the leader, and the first moments get most faults.
    if swarm.moments.first() == Some(&LEADS.name) {
        let half = swarm.moments.len().div_ceil(2);
        swarm.moments[..half].rotate_left(1);
    }

    if swarm.settings.kinds.is_none() {
        swarm.kinds.retain(|kind| {
            let needs_promise = Tolerance::ALL
                .iter()
                .any(|one| one.list_faults().contains(kind));
            !needs_promise
                || config
                    .list_tolerances()
                    .any(|one| one.list_faults().contains(kind))
        });
    }
}

impl Scenario {
    pub(super) fn fit_seed_to_servers(
        &self,
        seed: Seed,
        swarm: &Swarm,
        drawn: &mut GeneratedSettings,
        random: &mut RandomStream,
    ) {
        let config = ServerConfig::from_settings(&self.protocol_settings);
        if !config.has_tolerance(Tolerance::ClockFaults) {
            drawn.clock = Settings::default();
        }

        // A state transfer over a narrow link would outlast the recovery.
        drawn.network.remove_setting("bandwidth");
        drawn.clients = drawn
            .clients
            .select_values(self.list_drawn_keys_of_clients());

        if let Some(variables) = self
            .protocol_settings
            .table(VARIABLES)
            .filter(|_| swarm.settings.varies_protocol)
        {
            let chosen = SettingValue::Table(choose_variables(&variables, random));
            drawn.protocol.insert_setting(VARIABLES, chosen);
        }

        let end = match self.liveness.healing {
            Some(healing) => swarm.find_end_of_faults(seed, healing.at),
            None => SimTime::ZERO + self.duration,
        };
        self.fit_pace_of_faults(drawn, end, random);

        if swarm.selects_bursts(seed) {
            self.aim_seed(swarm, &config, drawn, end, random);
        }
    }

    fn fit_pace_of_faults(
        &self,
        drawn: &mut GeneratedSettings,
        end: SimTime,
        random: &mut RandomStream,
    ) {
        let stretch = choose_item(random, &STRETCHES).unwrap_or(1);
        let trusts_reports = self.nodes > 1 && random.below(2) == 0;

        for (kind, table) in &mut drawn.faults {
            replace_unknown_targets(table, trusts_reports);
            slow_down(kind, table, stretch);
        }
        drawn.faults = limit_faults_at_moments(&drawn.faults, end, random);
    }

    fn aim_seed(
        &self,
        swarm: &Swarm,
        config: &ServerConfig,
        drawn: &mut GeneratedSettings,
        end: SimTime,
        random: &mut RandomStream,
    ) {
        let aim = self.choose_aim(swarm, random);
        if aim == Aim::Contention {
            return self.raise_contention(swarm, drawn, random);
        }

        let mut commands = Vec::from_iter(config.commands.0.iter().map(|(name, _)| *name));
        commands.retain(|name| config.removals.iter().all(|removal| removal != name));

        let wants_power_cut =
            aim == Aim::Files(Episode::FailingMaintenance) || random.below(3) == 0;
        let mut episodes = Episodes {
            swarm,
            commands,
            end: end.since(SimTime::ZERO),
            random,
            faults: Vec::new(),
        };

        if let Aim::Files(episode) = aim {
            episodes.add(episode);
            self.separate_syncs(&mut drawn.disk);
        }
        if episodes.faults.is_empty() {
            episodes.faults = std::mem::take(&mut drawn.faults);
        }
        if wants_power_cut && self.max_down.is_none_or(|max| max >= self.nodes) {
            episodes.add_last_power_cut();
        }
        drawn.faults = episodes.faults;
    }

    /// A moment counts only once in a millisecond, so no fault could aim at most of the faster syncs.
    fn separate_syncs(&self, disk: &mut Settings) {
        const MIN_SYNC: SimDuration = SimDuration::from_ms(1);

        let sync = disk
            .latency("sync")
            .unwrap_or_else(|| self.disk.sync.clone());
        if sync.median() < MIN_SYNC {
            disk.insert_setting("sync", SettingValue::Latency(MIN_SYNC.into()));
        }
    }

    fn choose_aim(&self, swarm: &Swarm, random: &mut RandomStream) -> Aim {
        let weight_of_contention = match self.maelstrom() {
            _ if !swarm.settings.varies_clients || self.clients.open.is_some() => 0,
            Some(config) if config.workload.has_steps() => 5,
            // Each read of a set returns all its elements.
            Some(config) if config.workload.has_final_reads() => 0,
            _ => 1,
        };

        let weighted = [
            (if self.nodes > 1 { 8 } else { 1 }, Aim::Replication),
            (3, Aim::Files(Episode::InterruptedWrite)),
            (2, Aim::Files(Episode::InterruptedMaintenance)),
            (3, Aim::Files(Episode::FailingMaintenance)),
            (3, Aim::Files(Episode::RepeatedCommand)),
            (
                if self.nodes > 1 { 6 } else { 2 },
                Aim::Files(Episode::InterruptedRecovery),
            ),
            (weight_of_contention, Aim::Contention),
        ];
        let aims = weighted.map(|(weight, aim)| vec![aim; weight]).concat();
        choose_item(random, &aims).expect("some weights are positive")
    }

    fn raise_contention(
        &self,
        swarm: &Swarm,
        drawn: &mut GeneratedSettings,
        random: &mut RandomStream,
    ) {
        drawn.faults.clear();
        drawn.disk = Settings::default();

        // With a long tail, whole transactions fit between two steps of another one.
        let median = self
            .network
            .links
            .latency
            .median()
            .max(SimDuration::from_ms(1));
        let latency = Latency::Lognormal { median, sigma: 1.5 };
        if self.network.topology.is_none() {
            drawn
                .network
                .insert_setting("latency", SettingValue::Latency(latency));
        }
        drawn
            .clients
            .insert_setting("think", SettingValue::Latency(median.into()));

        // The first write of a key is an insert, which takes other locks than an update.
        let has_steps = self
            .maelstrom()
            .is_some_and(|config| config.workload.has_steps());
        if has_steps && swarm.settings.varies_protocol {
            let writes = SettingValue::Count(random.between(2, 6));
            drawn.protocol.insert_setting("writes_per_key", writes);
        }
    }

    /// The operations of real servers are expensive, and find little without faults.
    pub(crate) fn end_workload_with_faults(&mut self) {
        let (Some(healing), Some(until)) = (self.liveness.healing, self.clients.until) else {
            return;
        };

        let until = until.min(healing.at.since(SimTime::ZERO) + LAST_WORKLOAD);
        self.clients.until = Some(until);

        let set =
            |table: &mut Settings| table.insert_setting("until", SettingValue::Duration(until));
        set(&mut Arc::make_mut(&mut self.private_mut().sections).clients);
        self.edit_written_table("[clients]", set);
    }

    /// The workload decides all other keys, and the driver needs its timeout.
    fn list_drawn_keys_of_clients(&self) -> &'static [&'static str] {
        match self.maelstrom() {
            Some(config) if config.workload.has_key_pool() => &["think", "keys"],
            _ => &["think"],
        }
    }
}

fn choose_variables(offered: &Settings, random: &mut RandomStream) -> Settings {
    let mut chosen = offered.clone();

    for (name, value) in offered.iter() {
        if let SettingValue::Texts(texts) = value
            && let Some(text) = choose_item(random, texts)
        {
            chosen.insert_setting(name, SettingValue::Text(text));
        }
    }
    chosen
}

/// No moment of a server has a peer, and only a client can name the leader.
fn replace_unknown_targets(table: &mut Settings, trusts_reports: bool) {
    let replace = |target: &Target| match target {
        Target::Peer => Target::Random,
        Target::Leader | Target::Follower if !trusts_reports => Target::Random,
        other => other.clone(),
    };

    for (key, value) in table.clone().iter() {
        let known = match value {
            SettingValue::Target(target) => SettingValue::Target(replace(target)),
            SettingValue::TargetPair(pair) => {
                SettingValue::TargetPair(pair.each_ref().map(replace))
            }
            _ => continue,
        };
        table.insert_setting(key, known);
    }

    // One or two hosts have no minority.
    if table.count("max_down") == Some(0) {
        table.remove_setting("max_down");
    }
}

fn slow_down(kind: &str, table: &mut Settings, stretch: u64) {
    let starts_processes = CRASHES.contains(&kind) || kind == "admin";
    let min_interval = if starts_processes {
        MIN_INTERVAL_OF_STARTS
    } else {
        MIN_INTERVAL
    };

    for (key, min, max) in [
        ("every", min_interval, MAX_INTERVAL),
        ("for", SimDuration::ZERO, MAX_MEAN_DURATION),
    ] {
        if let Some(Latency::Exponential { min: least, mean }) = table.latency(key) {
            let mean = (mean * stretch).clamp(min, max).max(least);
            let slower = Latency::Exponential { min: least, mean };
            table.insert_setting(key, SettingValue::Latency(slower));
        }
    }

    if let Some(up) = table.duration("up") {
        table.insert_setting("up", SettingValue::Duration(MIN_UPTIME + up * stretch));
    }
    if let Some(times) = table.count("times") {
        table.insert_setting("times", SettingValue::Count(times.min(MAX_CRASHES_OF_LOOP)));
    }
}

/// Replaces each fault or burst at a moment by a few copies, which occur once after a random time.
/// Faults that waited for the same occurrences still occur together.
fn limit_faults_at_moments(
    all: &[FaultTable],
    end: SimTime,
    random: &mut RandomStream,
) -> Vec<FaultTable> {
    let follows = |(_, table): &FaultTable| {
        let when = table.moment("when");
        when.is_some_and(|when| when.moment == Moment::PREVIOUS_FAULT.name)
    };

    let mut starts: Vec<(MomentCondition, Vec<(SimTime, u64)>)> = Vec::new();
    let mut limited = Vec::new();
    for burst in all.chunk_by(|_, next| follows(next)) {
        let Some(when) = burst[0].1.moment("when") else {
            limited.extend_from_slice(burst);
            continue;
        };

        let shared = MomentCondition {
            after: Latency::ZERO,
            ..when.clone()
        };
        if starts.iter().all(|(known, _)| *known != shared) {
            starts.push((shared.clone(), choose_starts(end, random)));
        }

        let (_, times) = starts
            .iter()
            .find(|(known, _)| *known == shared)
            .expect("it was added");
        for &(since, nth) in times {
            let once = MomentCondition {
                since,
                nth: Some(nth),
                chance: Probability::ALWAYS,
                ..when.clone()
            };

            let mut copy = burst.to_vec();
            copy[0].1.insert_setting("when", SettingValue::Moment(once));
            limited.extend(copy);
        }
    }
    limited
}

/// Returns values of `since` and `nth`. A rare moment may never follow a late time, so early ones
/// are more likely.
fn choose_starts(end: SimTime, random: &mut RandomStream) -> Vec<(SimTime, u64)> {
    let end_ms = (end.as_ns() / 1_000_000).max(1);

    let mut starts = Vec::new();
    for _ in 0..random.between(1, MAX_OCCURRENCES) {
        let ms = random.below(end_ms).min(random.below(end_ms));
        let nth = choose_item(random, &[1, 1, 2, 3]).unwrap_or(1);
        starts.push((SimTime::ZERO + SimDuration::from_ms(ms), nth));
    }
    starts
}
