//! The themes that test how a real server keeps its files. Each repeats a short sequence of faults.
//!
//! A search of real servers has hundreds of seeds instead of millions, so it cannot wait until three
//! independent faults meet. All times here are those of servers, which the pace does not stretch.

use super::plan::Plan;
use super::sampler::{Sampler, create_exponential};
use super::servers::Servers;
use super::strays::run_generator_of;
use super::swarm::Swarm;
use crate::base::keys::{Moment, MomentCondition, SettingValue, Target};
use crate::base::{Draw, Latency, NodeId, Probability, SimDuration, SimTime, choose_item};
use crate::guest::moments::{
    ANSWERS, ANSWERS_UNSYNCED, COMPLETES, CREATES, FORKS, RECOVERS, RENAMES, SYNCED, SYNCS,
    SYNCS_BULK, SYNCS_RARE_FILE,
};
use crate::guest::{BLOCK_CLIENTS, KILL_CHILD, SILENCE_CLIENTS};

type FaultKey = (&'static str, SettingValue);

/// A server needs about this time to restart and to serve again.
const TIME_OF_SEQUENCE: SimDuration = SimDuration::from_secs(2);
/// The time of a sequence that waits for timers of the servers, such as those of elections.
const TIME_OF_LONG_SEQUENCE: SimDuration = SimDuration::from_secs(4);
/// After this time, a server has opened its files, but has usually elected no leader.
const TIME_OF_START: SimDuration = SimDuration::from_ms(200);
const MIN_DOWNTIME: SimDuration = SimDuration::from_ms(1);
/// Bounds the tables of a long run.
const MAX_REPETITIONS: u64 = 16;
const MIN_SYNC: SimDuration = SimDuration::from_ms(1);

/// After a kill, the server recovers from data that the next crash can still take away.
const STOPS: [&str; 4] = ["crash", "crash", "crash", "kill"];

const STEPS_OF_RECOVERY: [Moment; 3] = [RECOVERS, RECOVERS, SYNCS_RARE_FILE];
const STEPS_OF_WRITES: [Moment; 5] = [ANSWERS_UNSYNCED, ANSWERS_UNSYNCED, ANSWERS, SYNCS, SYNCED];
const STEPS_OF_MAINTENANCE: [Moment; 4] = [SYNCS_RARE_FILE, SYNCS_RARE_FILE, RENAMES, CREATES];
/// A disk fails most often in the sync that writes most.
const FAILING_SYNCS: [Moment; 3] = [SYNCS_RARE_FILE, SYNCS_BULK, SYNCS_BULK];
const STEPS_BEFORE_SILENCE: [Moment; 6] = [ANSWERS, ANSWERS, SYNCS, FORKS, CREATES, RENAMES];

#[derive(Clone, Copy, Debug)]
pub(super) enum FileTheme {
    /// The power fails in the middle of a write.
    InterruptedWrite,
    /// A host stops in the middle of a checkpoint, a compaction or a snapshot.
    InterruptedMaintenance,
    /// Steps of such work fail or are slow, and the server goes on.
    FailingMaintenance,
    /// Such work races with clients that hardly pause, and their many writes start it too.
    BusyMaintenance,
    /// A command meets one failure, the operator repeats it, and then the power fails.
    RepeatedCommand,
    /// A host stops again while it recovers or catches up.
    InterruptedRecovery,
    /// Some hosts are away, and others restart in the meantime.
    PartialRestart,
    /// The clients fall silent, and the power fails some seconds later.
    QuietStop,
}

impl FileTheme {
    pub(super) fn is_possible(self, swarm: &Swarm, servers: &Servers<'_>) -> bool {
        let can_stop = !list_allowed(swarm, &STOPS).is_empty();
        let can_stop_at = |moments: &[Moment]| {
            can_stop && moments.iter().any(|one| swarm.moments.contains(&one.name))
        };
        let has_commands =
            swarm.may_select_fault_kind("admin") && !servers.list_commands().is_empty();
        let has_failures = !list_failures(swarm).is_empty();

        match self {
            FileTheme::InterruptedWrite => can_stop_at(&STEPS_OF_WRITES),
            FileTheme::InterruptedMaintenance => can_stop_at(&STEPS_OF_MAINTENANCE),
            FileTheme::InterruptedRecovery => can_stop_at(&STEPS_OF_RECOVERY),
            FileTheme::PartialRestart => can_stop && !list_absences(swarm, servers).is_empty(),
            FileTheme::QuietStop => {
                can_stop_at(&STEPS_BEFORE_SILENCE) && swarm.may_select_fault_kind("admin")
            }
            FileTheme::FailingMaintenance => has_commands || has_failures,
            FileTheme::BusyMaintenance => servers.can_speed_up_clients(swarm),
            FileTheme::RepeatedCommand => has_commands && has_failures,
        }
    }

    pub(super) fn add_faults(self, draw: &mut Sampler<'_>, plan: &Plan<'_>, servers: &Servers<'_>) {
        // A moment counts only once in a millisecond, so no fault could aim at most of the faster syncs.
        let sync = draw
            .drawn
            .disk
            .latency("sync")
            .unwrap_or_else(|| servers.usual_sync());
        if sync.median() < MIN_SYNC {
            draw.select_section(|drawn| &mut drawn.disk)
                .set_toml_key("sync", SettingValue::Latency(MIN_SYNC.into()));
        }

        if draw.swarm.may_select_fault_kind("torn") && draw.flip_coin() {
            run_generator_of(draw, "torn");
        }

        let mut sequence = Sequence::new(draw, plan, servers);
        match self {
            FileTheme::InterruptedWrite => sequence.repeat(Sequence::interrupt_write),
            FileTheme::InterruptedMaintenance => sequence.repeat(Sequence::interrupt_maintenance),
            FileTheme::InterruptedRecovery => sequence.repeat(Sequence::interrupt_recovery),
            FileTheme::RepeatedCommand => sequence.repeat(Sequence::repeat_command),
            FileTheme::PartialRestart => {
                sequence.repeat_with_period(TIME_OF_LONG_SEQUENCE, Sequence::restart_some_hosts);
            }
            FileTheme::QuietStop => {
                sequence.repeat_with_period(TIME_OF_LONG_SEQUENCE, Sequence::stop_after_silence);
            }
            FileTheme::FailingMaintenance => sequence.let_maintenance_fail(),
            FileTheme::BusyMaintenance => {
                let mean = sequence.draw_duration(100, 600);
                sequence.repeat_all_commands(mean);
                servers.speed_up_clients(draw);
            }
        }
    }
}

/// Reads of the page cache hide a write that is not durable, until all hosts lose their power.
pub(super) fn add_last_power_cut(draw: &mut Sampler<'_>, plan: &Plan<'_>, servers: &Servers<'_>) {
    let mut sequence = Sequence::new(draw, plan, servers);

    if servers.may_all_be_down() && sequence.end > MIN_DOWNTIME {
        let at = ("at", SettingValue::Duration(sequence.end - MIN_DOWNTIME));
        sequence.push("crash", [at, last(MIN_DOWNTIME), hit(Target::All)]);
    }
}

fn list_allowed(swarm: &Swarm, kinds: &[&'static str]) -> Vec<&'static str> {
    let mut allowed = kinds.to_vec();
    allowed.retain(|kind| swarm.may_select_fault_kind(kind));
    allowed
}

/// Lists the kinds of fault that may keep named hosts away. With a fixed time and fixed hosts, a stop
/// would ignore `max_down`, and `replace` the limit of lost disks.
fn list_absences(swarm: &Swarm, servers: &Servers<'_>) -> Vec<&'static str> {
    let mut kinds = vec!["partition", "partition", "partition", "pause"];
    if servers.may_all_be_down() {
        kinds.extend(["crash", "kill", "shutdown"]);
    }
    list_allowed(swarm, &kinds)
}

/// Lists the kinds of fault that let a step of maintenance fail. A slow step finds less than a failed one.
fn list_failures(swarm: &Swarm) -> Vec<&'static str> {
    let mut kinds = vec!["stall_disk", "full_disk"];
    kinds.extend(["fail_sync"; 4]);
    if swarm.sends_command(KILL_CHILD) {
        kinds.extend(["admin"; 3]);
    }
    list_allowed(swarm, &kinds)
}

/// Adds the tables of a theme.
struct Sequence<'a, 'b> {
    draw: &'a mut Sampler<'b>,
    /// The names in `servers.commands`.
    commands: Vec<&'static str>,
    /// The result of [`list_absences`].
    absences: Vec<&'static str>,
    /// The end of all faults.
    end: SimDuration,
}

impl<'a, 'b> Sequence<'a, 'b> {
    fn new(draw: &'a mut Sampler<'b>, plan: &Plan<'_>, servers: &Servers<'_>) -> Self {
        Sequence {
            absences: list_absences(draw.swarm, servers),
            draw,
            commands: servers.list_commands(),
            end: servers.find_end_of_faults(plan).since(SimTime::ZERO),
        }
    }

    /// `add_one` takes the start of a repetition.
    fn repeat(&mut self, add_one: fn(&mut Self, SimDuration)) {
        self.repeat_with_period(TIME_OF_SEQUENCE, add_one);
    }

    fn repeat_with_period(&mut self, min: SimDuration, add_one: fn(&mut Self, SimDuration)) {
        let room = (self.end.as_ns() / min.as_ns()).clamp(1, MAX_REPETITIONS);
        let count = self.draw.stream.between(room.div_ceil(2), room);
        let period_ms = self.end.as_ns() / 1_000_000 / count;

        for index in 0..count {
            let start_ms = index * period_ms + self.draw.stream.between(0, period_ms / 2);
            add_one(self, SimDuration::from_ms(start_ms));
        }
    }

    fn interrupt_write(&mut self, start: SimDuration) {
        // The answer may belong to a write that a command has overtaken.
        if self.draw.random_below(3) == 0 {
            self.add_command(start);
        }

        let moment = self.choose_moment(&STEPS_OF_WRITES);
        let when = self.await_moment(moment, start, 3);
        self.add_stop(when);
    }

    /// The sync of a later write hides one that a server has forgotten, and idle servers do other work.
    fn stop_after_silence(&mut self, start: SimDuration) {
        let when = if self.commands.is_empty() || self.draw.flip_coin() {
            self.add_command(start);

            let moment = self.choose_moment(&STEPS_BEFORE_SILENCE);
            wait_for(self.await_moment(moment, start, 3))
        } else {
            (
                "at",
                SettingValue::Duration(self.add_recurring_command(start)),
            )
        };

        let quiet_ms = self.draw.stream.between(1_000, 5_000);
        let silence = run(&format!("{SILENCE_CLIENTS} {quiet_ms}"));
        self.push("admin", [when, silence, hit(Target::All)]);

        let kind = self.draw.choose(&list_allowed(self.draw.swarm, &STOPS));
        let when = follow(SimDuration::from_ms(quiet_ms));
        self.push(kind, [when, last(MIN_DOWNTIME), hit(Target::All)]);
    }

    fn interrupt_maintenance(&mut self, start: SimDuration) {
        self.add_command(start);

        let moment = self.choose_moment(&STEPS_OF_MAINTENANCE);
        let when = self.await_moment(moment, start, 6);
        self.add_stop(when);
    }

    fn interrupt_recovery(&mut self, start: SimDuration) {
        let absences = ["crash", "kill", "shutdown", "partition", "replace"];
        let kind = self.draw.choose(&list_allowed(self.draw.swarm, &absences));

        // Only a host with peers can fall behind.
        let absence = match self.draw.swarm.nodes {
            1 => self.draw_duration(1, 100),
            _ => self.draw_duration(300, 4_000),
        };
        let moment = match kind {
            "partition" => self.choose_moment(&STEPS_OF_MAINTENANCE),
            _ => self.choose_moment(&STEPS_OF_RECOVERY),
        };

        // A host that stays up keeps its connections and its memory.
        let needs_state = self.draw.swarm.nodes > 1 && self.draw.flip_coin();
        let spares_host = needs_state && self.absences.contains(&kind) && self.draw.flip_coin();
        let [absent, peers] = match spares_host {
            true => self.split_hosts(1).map(Target::Nodes),
            false => [Target::Random, Target::All],
        };
        self.add_absence(kind, absent, start, absence);

        if !needs_state {
            let when = self.await_moment(moment, start + absence, 16);
            return self.add_stop(when);
        }

        // Peers that restart forget the recent changes in their memory, and must send their whole state.
        self.push("kill", [follow(absence), last(MIN_DOWNTIME), hit(peers)]);

        let moment = self.choose_moment(&STEPS_OF_MAINTENANCE);
        let when = self.await_moment(moment, start + absence + TIME_OF_START, 4);
        self.add_stop(when);
    }

    /// The absent hosts return with a past that the others no longer have in their memory.
    fn restart_some_hosts(&mut self, start: SimDuration) {
        let nodes = u64::from(self.draw.swarm.nodes);
        let count = self.draw.stream.between(1, ((nodes - 1) / 2).max(1));
        let [absent, mut others] = self.split_hosts(count as usize);

        let kind = self.draw.choose(&self.absences);
        // The end of all faults would drop a later restart.
        let absence = self.draw_duration(1_000, 5_000).min(self.end - start);
        self.add_absence(kind, Target::Nodes(absent), start, absence);

        if self.draw.random_below(4) == 0 {
            let kept = self.draw.stream.between(1, others.len() as u64);
            others.truncate(kept as usize);
        }

        let percent = self.draw.choose(&[0, 50, 75, 95]);
        let delay = SimDuration::from_ms(absence.as_ns() / 1_000_000 * percent / 100);
        let stop = self.draw.choose(&list_allowed(self.draw.swarm, &STOPS));
        let lasts = self.draw_duration(1, 500);
        self.push(
            stop,
            [follow(delay), last(lasts), hit(Target::Nodes(others))],
        );
    }

    fn add_absence(
        &mut self,
        kind: &'static str,
        hosts: Target,
        at: SimDuration,
        lasts: SimDuration,
    ) {
        let key = if kind == "partition" {
            "isolate"
        } else {
            "target"
        };
        let hosts = (key, SettingValue::Target(hosts));
        self.push(
            kind,
            [("at", SettingValue::Duration(at)), last(lasts), hosts],
        );
    }

    /// Returns `count` random hosts, and all others.
    fn split_hosts(&mut self, count: usize) -> [Vec<NodeId>; 2] {
        let mut others = Vec::from_iter((0..self.draw.swarm.nodes).map(NodeId));
        let mut chosen = Vec::new();

        for _ in 0..count {
            chosen.push(others.remove(self.draw.random_below(others.len() as u64) as usize));
        }
        chosen.sort_unstable();
        [chosen, others]
    }

    fn repeat_all_commands(&mut self, mean: SimDuration) {
        for name in self.commands.clone() {
            let min = SimDuration::ZERO;
            let every = SettingValue::Latency(Latency::Exponential { min, mean });
            self.push("admin", [("every", every), run(name), hit(Target::Random)]);
        }
    }

    fn let_maintenance_fail(&mut self) {
        let mean = self.draw_duration(300, 1_000);
        self.repeat_all_commands(mean);

        let Some((kind, moment, detail)) = self.choose_failure() else {
            return;
        };

        // Many servers stop at a failed sync, and would never get through their next start.
        let chances = match kind {
            "fail_sync" if moment.name == SYNCS_BULK.name => [0.2, 0.5],
            "fail_sync" => [0.05, 0.2],
            _ => [0.3, 1.0],
        };
        let when = MomentCondition {
            chance: Probability::new(self.draw.choose(&chances)).expect("these are probabilities"),
            ..MomentCondition::new(moment.name)
        };
        self.push(kind, [wait_for(when), detail, hit(Target::Itself)]);
    }

    fn repeat_command(&mut self, start: SimDuration) {
        let command = choose_item(&mut self.draw.stream, &self.commands);
        let Some((name, (kind, moment, detail))) = command.zip(self.choose_failure()) else {
            return;
        };
        let pause = self.draw_duration(200, 600);

        // Further writes to the same pages would repair them. The crash lets the clients in again.
        let block = format!("{BLOCK_CLIENTS} {}", TIME_OF_SEQUENCE.as_ns() / 1_000_000);
        let at = ("at", SettingValue::Duration(start));
        self.push("admin", [at, run(&block), hit(Target::Random)]);

        for after in [SimDuration::ZERO, pause] {
            self.push("admin", [follow(after), run(name), hit(Target::Itself)]);
        }

        let occurrences = if moment.name == SYNCS_BULK.name {
            2
        } else {
            10
        };
        let when = self.await_moment(moment, start, occurrences);
        self.push(kind, [wait_for(when), detail, hit(Target::Itself)]);

        let success = wait_for(self.await_moment(COMPLETES, start + pause, 1));
        self.push("crash", [success, last(MIN_DOWNTIME), hit(Target::Itself)]);
    }

    /// Returns a kind of fault that lets a step of maintenance fail, with its moment and its own key.
    fn choose_failure(&mut self) -> Option<(&'static str, Moment, FaultKey)> {
        let kind = choose_item(&mut self.draw.stream, &list_failures(self.draw.swarm))?;
        Some(match kind {
            "admin" => (kind, FORKS, run(KILL_CHILD)),
            "fail_sync" => (
                kind,
                self.choose_moment(&FAILING_SYNCS),
                ("count", SettingValue::Count(1)),
            ),
            _ => (
                kind,
                self.choose_moment(&STEPS_OF_MAINTENANCE),
                last(self.draw_duration(10, 2_000)),
            ),
        })
    }

    fn add_command(&mut self, at: SimDuration) {
        if let Some(name) = choose_item(&mut self.draw.stream, &self.commands) {
            let at = ("at", SettingValue::Duration(at));
            self.push("admin", [at, run(name), hit(Target::Random)]);
        }
    }

    /// The last writes before a silence then often meet the command. Returns the time of its end.
    fn add_recurring_command(&mut self, start: SimDuration) -> SimDuration {
        let name = self.draw.choose(&self.commands);
        let every = create_exponential(self.draw_duration(100, 400));
        let end = start + self.draw_duration(300, 2_500);

        let keys = [
            ("at", SettingValue::Duration(start)),
            ("every", SettingValue::Latency(every)),
            ("until", SettingValue::Duration(end)),
            run(name),
            hit(Target::Random),
        ];
        self.push("admin", keys);
        end
    }

    fn add_stop(&mut self, when: MomentCondition) {
        let kind = self.draw.choose(&list_allowed(self.draw.swarm, &STOPS));
        let target = self
            .draw
            .choose(&[Target::Itself, Target::Itself, Target::All]);
        let lasts = self.draw_duration(1, 500);

        self.push(kind, [wait_for(when), last(lasts), hit(target)]);
    }

    fn await_moment(&mut self, moment: Moment, since: SimDuration, max: u64) -> MomentCondition {
        MomentCondition {
            since: SimTime::ZERO + since,
            nth: Some(self.draw_log_uniform(1, max)),
            ..MomentCondition::new(moment.name)
        }
    }

    /// Omits a fault that the scenario does not permit, or that would come too late.
    fn push<const N: usize>(&mut self, kind: &'static str, keys: [FaultKey; N]) {
        let can_occur = |(_, value): &FaultKey| match value {
            SettingValue::Moment(when) => {
                let is_permitted = when.moment == Moment::PREVIOUS_FAULT.name
                    || self.draw.swarm.moments.contains(&when.moment.as_str());
                is_permitted && when.since < SimTime::ZERO + self.end
            }
            _ => true,
        };

        if keys.iter().all(can_occur) && self.draw.swarm.may_select_fault_kind(kind) {
            self.draw.add_fault_table(kind);
            for (key, value) in keys {
                self.draw.set_toml_key(key, value);
            }
        }
    }

    /// Prefers the moments that `servers.moments` permits.
    fn choose_moment(&mut self, moments: &[Moment]) -> Moment {
        let mut permitted = moments.to_vec();
        permitted.retain(|one| self.draw.swarm.moments.contains(&one.name));
        choose_item(&mut self.draw.stream, &permitted).unwrap_or(moments[0])
    }

    fn draw_duration(&mut self, min_ms: u64, max_ms: u64) -> SimDuration {
        SimDuration::from_ms(self.draw_log_uniform(min_ms, max_ms))
    }

    fn draw_log_uniform(&mut self, min: u64, max: u64) -> u64 {
        let ratio = (max + 1) as f64 / min as f64;
        (min as f64 * libm::pow(ratio, self.draw.stream.random_fraction())) as u64
    }
}

fn hit(target: Target) -> FaultKey {
    ("target", SettingValue::Target(target))
}

fn run(command: &str) -> FaultKey {
    ("command", SettingValue::Text(command.to_owned()))
}

fn last(time: SimDuration) -> FaultKey {
    ("for", SettingValue::Latency(time.into()))
}

fn wait_for(when: MomentCondition) -> FaultKey {
    ("when", SettingValue::Moment(when))
}

fn follow(after: SimDuration) -> FaultKey {
    wait_for(MomentCondition {
        after: after.into(),
        ..MomentCondition::new(Moment::PREVIOUS_FAULT.name)
    })
}
