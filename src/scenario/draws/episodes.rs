//! The themes of real servers: short sequences of faults that test how a server keeps its files.
//!
//! A search of real servers has hundreds of seeds instead of millions, so it cannot wait until three
//! independent faults meet.

use super::servers::FaultTable;
use crate::base::keys::{Moment, MomentCondition, SettingValue, Settings, Target};
use crate::base::{Draw, Latency, Probability, RandomStream, SimDuration, SimTime};
use crate::faults::choose_item;
use crate::faults::swarm::Swarm;
use crate::guest::moments::{
    ANSWERS, ANSWERS_UNSYNCED, COMPLETES, CREATES, FORKS, RECOVERS, RENAMES, SYNCED, SYNCS,
    SYNCS_RARE_FILE,
};
use crate::guest::{BLOCK_CLIENTS, KILL_CHILD};

type FaultKey = (&'static str, SettingValue);

/// A server needs about this time to restart and to serve again.
const TIME_OF_EPISODE: SimDuration = SimDuration::from_secs(2);
/// After this time, a server has opened its files, but has usually elected no leader.
const TIME_OF_START: SimDuration = SimDuration::from_ms(200);
const MIN_DOWNTIME: SimDuration = SimDuration::from_ms(1);
/// Bounds the tables of a long run.
const MAX_EPISODES: u64 = 16;

const STEPS_OF_WRITES: [Moment; 5] = [ANSWERS_UNSYNCED, ANSWERS_UNSYNCED, ANSWERS, SYNCS, SYNCED];
const STEPS_OF_MAINTENANCE: [Moment; 4] = [SYNCS_RARE_FILE, SYNCS_RARE_FILE, RENAMES, CREATES];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Episode {
    /// The power fails in the middle of a write.
    InterruptedWrite,
    /// A host stops in the middle of a checkpoint, a compaction or a snapshot.
    InterruptedMaintenance,
    /// Steps of such work fail or are slow, and the server goes on.
    FailingMaintenance,
    /// A command meets one failure, the operator repeats it, and then the power fails.
    RepeatedCommand,
    /// A host stops again while it recovers or catches up.
    InterruptedRecovery,
}

pub(super) struct Episodes<'a> {
    pub(super) swarm: &'a Swarm,
    /// The names in `servers.commands`.
    pub(super) commands: Vec<&'static str>,
    /// The end of all faults.
    pub(super) end: SimDuration,
    pub(super) random: &'a mut RandomStream,
    pub(super) faults: Vec<FaultTable>,
}

impl Episodes<'_> {
    pub(super) fn add(&mut self, episode: Episode) {
        let add_one = match episode {
            Episode::InterruptedWrite => Self::interrupt_write,
            Episode::InterruptedMaintenance => Self::interrupt_maintenance,
            Episode::InterruptedRecovery => Self::interrupt_recovery,
            Episode::RepeatedCommand => Self::repeat_command,
            Episode::FailingMaintenance => return self.let_maintenance_fail(),
        };

        let room = (self.end.as_ns() / TIME_OF_EPISODE.as_ns()).clamp(1, MAX_EPISODES);
        let count = self.random.between(room.div_ceil(2), room);
        let period_ms = self.end.as_ns() / 1_000_000 / count;

        for index in 0..count {
            let start_ms = index * period_ms + self.random.between(0, period_ms / 2);
            add_one(self, SimDuration::from_ms(start_ms));
        }
    }

    /// Reads of the page cache hide a write that is not durable, until all hosts lose their power.
    pub(super) fn add_last_power_cut(&mut self) {
        if self.end > MIN_DOWNTIME {
            let at = ("at", SettingValue::Duration(self.end - MIN_DOWNTIME));
            self.push("crash", [at, last(MIN_DOWNTIME), hit(Target::All)]);
        }
    }

    fn interrupt_write(&mut self, start: SimDuration) {
        // The answer may belong to a write that a command has overtaken.
        if self.random.below(3) == 0 {
            self.add_command(start);
        }

        let moment = self.choose(&STEPS_OF_WRITES);
        let when = self.await_moment(moment, start, 3);
        self.add_stop(when);
    }

    fn interrupt_maintenance(&mut self, start: SimDuration) {
        self.add_command(start);

        let moment = self.choose(&STEPS_OF_MAINTENANCE);
        let when = self.await_moment(moment, start, 6);
        self.add_stop(when);
    }

    fn interrupt_recovery(&mut self, start: SimDuration) {
        let mut kinds = vec!["crash", "kill", "shutdown", "partition", "replace"];
        kinds.retain(|kind| self.swarm.may_select_fault_kind(kind));
        let Some(kind) = choose_item(self.random, &kinds) else {
            return;
        };

        // Only a host with peers can fall behind.
        let absence = match self.swarm.nodes {
            1 => self.draw_duration(1, 100),
            _ => self.draw_duration(300, 4_000),
        };
        let (key, moment) = match kind {
            "partition" => ("isolate", self.choose(&STEPS_OF_MAINTENANCE)),
            _ => (
                "target",
                self.choose(&[RECOVERS, RECOVERS, SYNCS_RARE_FILE]),
            ),
        };

        let at = ("at", SettingValue::Duration(start));
        self.push(
            kind,
            [
                at,
                last(absence),
                (key, SettingValue::Target(Target::Random)),
            ],
        );

        if self.swarm.nodes > 1 && self.random.below(2) == 0 {
            return self.interrupt_state_transfer(start, absence);
        }

        let when = self.await_moment(moment, start + absence, 16);
        self.add_stop(when);
    }

    /// Peers that restart forget the recent changes in their memory, and must send their whole state.
    fn interrupt_state_transfer(&mut self, start: SimDuration, absence: SimDuration) {
        self.push(
            "kill",
            [follow(absence), last(MIN_DOWNTIME), hit(Target::All)],
        );

        let moment = self.choose(&STEPS_OF_MAINTENANCE);
        let when = self.await_moment(moment, start + absence + TIME_OF_START, 4);
        self.add_stop(when);
    }

    fn let_maintenance_fail(&mut self) {
        let mean = self.draw_duration(300, 1_500);
        for name in self.commands.clone() {
            let min = SimDuration::ZERO;
            let every = SettingValue::Latency(Latency::Exponential { min, mean });
            self.push("admin", [("every", every), run(name), hit(Target::Random)]);
        }

        let Some((kind, moment, detail)) = self.choose_failure() else {
            return;
        };

        // Many servers stop at a failed sync, and would never get through their next start.
        let chances = if kind == "fail_sync" {
            [0.05, 0.2]
        } else {
            [0.3, 1.0]
        };
        let when = MomentCondition {
            chance: Probability::new(self.choose(&chances)).expect("these are probabilities"),
            ..MomentCondition::new(moment.name)
        };
        self.push(kind, [wait_for(when), detail, hit(Target::Itself)]);
    }

    fn repeat_command(&mut self, start: SimDuration) {
        let command = choose_item(self.random, &self.commands);
        let command = command.filter(|_| self.swarm.may_select_fault_kind("admin"));
        let Some((name, (kind, moment, detail))) = command.zip(self.choose_failure()) else {
            return;
        };
        let pause = self.draw_duration(200, 600);

        // Further writes to the same pages would repair them. The crash lets the clients in again.
        let block = format!("{BLOCK_CLIENTS} {}", TIME_OF_EPISODE.as_ns() / 1_000_000);
        let at = ("at", SettingValue::Duration(start));
        self.push("admin", [at, run(&block), hit(Target::Random)]);

        for after in [SimDuration::ZERO, pause] {
            self.push("admin", [follow(after), run(name), hit(Target::Itself)]);
        }

        let when = self.await_moment(moment, start, 10);
        self.push(kind, [wait_for(when), detail, hit(Target::Itself)]);

        let success = wait_for(self.await_moment(COMPLETES, start + pause, 1));
        self.push("crash", [success, last(MIN_DOWNTIME), hit(Target::Itself)]);
    }

    /// Returns a kind of fault that lets a step of maintenance fail, with its moment and its own key.
    fn choose_failure(&mut self) -> Option<(&'static str, Moment, FaultKey)> {
        // A slow step finds less than a failed one.
        let mut kinds = vec!["stall_disk", "full_disk"];
        kinds.extend(["fail_sync"; 4]);
        if self.swarm.sends_command(KILL_CHILD) {
            kinds.extend(["admin"; 3]);
        }
        kinds.retain(|kind| self.swarm.may_select_fault_kind(kind));

        let kind = choose_item(self.random, &kinds)?;
        Some(match kind {
            "admin" => (kind, FORKS, run(KILL_CHILD)),
            "fail_sync" => (kind, SYNCS_RARE_FILE, ("count", SettingValue::Count(1))),
            _ => (
                kind,
                self.choose(&STEPS_OF_MAINTENANCE),
                last(self.draw_duration(10, 2_000)),
            ),
        })
    }

    fn add_command(&mut self, at: SimDuration) {
        if let Some(name) = choose_item(self.random, &self.commands) {
            let at = ("at", SettingValue::Duration(at));
            self.push("admin", [at, run(name), hit(Target::Random)]);
        }
    }

    /// After a kill, the server recovers from data that the next crash can still take away.
    fn add_stop(&mut self, when: MomentCondition) {
        let kind = self.choose(&["crash", "crash", "crash", "kill"]);
        let target = self.choose(&[Target::Itself, Target::Itself, Target::All]);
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
    fn push(&mut self, kind: &'static str, keys: [FaultKey; 3]) {
        let mut table = Settings::default();
        for (key, value) in keys {
            table.insert_setting(key, value);
        }

        let can_occur = table.moment("when").is_none_or(|when| {
            let is_permitted = when.moment == Moment::PREVIOUS_FAULT.name
                || self.swarm.moments.contains(&when.moment.as_str());
            is_permitted && when.since < SimTime::ZERO + self.end
        });
        if can_occur && self.swarm.may_select_fault_kind(kind) {
            self.faults.push((kind, table));
        }
    }

    fn choose<T: Clone>(&mut self, items: &[T]) -> T {
        choose_item(self.random, items).expect("the list is not empty")
    }

    fn draw_duration(&mut self, min_ms: u64, max_ms: u64) -> SimDuration {
        SimDuration::from_ms(self.draw_log_uniform(min_ms, max_ms))
    }

    fn draw_log_uniform(&mut self, min: u64, max: u64) -> u64 {
        let ratio = (max + 1) as f64 / min as f64;
        (min as f64 * libm::pow(ratio, self.random.random_fraction())) as u64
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
