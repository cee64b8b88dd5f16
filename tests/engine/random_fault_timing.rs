//! Randomly timed faults: rates, durations, `max_down`, and independent random numbers.

use std::convert::Infallible;

use atropos::base::keys::Target;
use atropos::base::{ClientId, DiskError, Latency, NodeId, Seed, SimDuration, SimTime, Ticket};
use atropos::engine::{Counters, Happening, Observer, World, WorldConfig};
use atropos::faults::{Action, Fault, PartitionShape, When};
use atropos::network::LinkEffect;
use atropos::process::{Boot, Context, Process, RequestId};

const MS: fn(u64) -> SimDuration = SimDuration::from_ms;

/// A node that does nothing. One of them can be fail-stopped from the start.
#[derive(Clone, Debug)]
struct Idle {
    fail_stopped: bool,
}

impl Process for Idle {
    type Config = Option<NodeId>;
    type Message = u64;
    type Record = u64;
    type Request = Infallible;
    type Response = Infallible;
    type Admin = Infallible;
    type Observation = u64;
    type Timer = ();

    fn start(fail_stopped: &Option<NodeId>, _: Boot<u64>, ctx: &mut Context<Self>) -> Self {
        Idle {
            fail_stopped: Some(ctx.id()) == *fail_stopped,
        }
    }

    fn on_message(&mut self, _: NodeId, _: u64, _: &mut Context<Self>) {}
    fn on_timer(&mut self, (): (), _: &mut Context<Self>) {}

    fn on_request(
        &mut self,
        _: ClientId,
        _: RequestId,
        request: Infallible,
        _: &mut Context<Self>,
    ) {
        match request {}
    }

    fn on_admin(&mut self, command: Infallible, _: &mut Context<Self>) {
        match command {}
    }

    fn on_durable(&mut self, _: Ticket, _: Result<(), DiskError>, _: &mut Context<Self>) {}

    fn takes_part(&self) -> bool {
        !self.fail_stopped
    }
}

/// Records faults (time, kind, targets, duration) and the maximum number of nodes that were
/// unavailable at once.
#[derive(Default)]
struct Log {
    fault_occurrences: Vec<(SimTime, &'static str, Vec<NodeId>, Option<SimDuration>)>,
    unavailable: Vec<(NodeId, SimTime)>,
    max_unavailable: usize,
}

impl Log {
    fn of_kind(
        &self,
        kind: &str,
    ) -> Vec<&(SimTime, &'static str, Vec<NodeId>, Option<SimDuration>)> {
        self.fault_occurrences
            .iter()
            .filter(|occurrence| occurrence.1 == kind)
            .collect()
    }

    fn mark_unavailable(&mut self, node: NodeId, at: SimTime, until: SimTime) {
        self.unavailable
            .retain(|(other, end)| *other != node && *end > at);
        self.unavailable.push((node, until));
        self.max_unavailable = self.max_unavailable.max(self.unavailable.len());
    }
}

impl Observer<Idle> for Log {
    fn on_happening(&mut self, at: SimTime, happening: &Happening<Idle>) {
        match happening {
            Happening::Fault {
                action,
                targets,
                lasts,
            } => {
                self.fault_occurrences
                    .push((at, action.kind(), targets.to_vec(), *lasts));
            }
            Happening::Crashed { node, .. } => self.mark_unavailable(*node, at, SimTime::MAX),
            Happening::Paused { node, lasts, .. } => self.mark_unavailable(*node, at, at + *lasts),
            Happening::Started { node, .. } => self.unavailable.retain(|(other, _)| other != node),
            _ => {}
        }
    }
}

fn run(faults: Vec<Fault>, fail_stopped: Option<NodeId>, seconds: u64) -> (Log, Counters) {
    let config = WorldConfig {
        faults,
        ..WorldConfig::new(Seed(1), 5)
    };
    let mut world: World<Idle> = World::new(config, fail_stopped, Vec::new());
    let mut log = Log::default();
    let end = SimTime::ZERO + SimDuration::from_secs(seconds);
    assert!(world.run_until(end, u64::MAX, &mut log));
    (log, *world.counters())
}

fn tail(mean: u64) -> Latency {
    Latency::Exponential {
        min: SimDuration::ZERO,
        mean: MS(mean),
    }
}

/// Injects `action` as a Poisson process. `every` and `lasts` are the mean interval and the mean
/// duration in ms.
fn random_fault(action: Action, every: u64, lasts: u64) -> Fault {
    let when = When {
        first: None,
        every: Some(tail(every)),
        until: SimTime::MAX,
    };

    Fault {
        when,
        action,
        lasts: Some(tail(lasts)),
        max_down: None,
    }
}

/// The number of faults, their intervals and their durations match a Poisson process within 3σ.
#[test]
fn random_faults_match_configured_rate_and_duration() {
    let isolate = Action::Partition(PartitionShape::Isolate(Target::Random));
    let (log, counters) = run(vec![random_fault(isolate, 100, 40)], None, 4_000);
    let fault_occurrences = log.of_kind("partition");
    let count = fault_occurrences.len() as f64;
    assert!((count - 40_000.0).abs() < 3.0 * 200.0, "{count}");

    let lasted: f64 = fault_occurrences
        .iter()
        .map(|occurrence| occurrence.3.unwrap().as_ms_f64())
        .sum::<f64>()
        / count;
    assert!(
        (lasted - 40.0).abs() < 3.0 * 40.0 / count.sqrt(),
        "{lasted}"
    );

    // A share of 1/e of exponentially distributed intervals is longer than the mean.
    let long = fault_occurrences
        .windows(2)
        .filter(|pair| pair[1].0.since(pair[0].0) > MS(100))
        .count() as f64;
    let share = libm::exp(-1.0);
    assert!(
        (long - count * share).abs() < 3.0 * (count * share * (1.0 - share)).sqrt(),
        "{long}"
    );

    for node in (0..5).map(NodeId) {
        let hits = fault_occurrences
            .iter()
            .filter(|occurrence| occurrence.2 == [node])
            .count() as f64;
        assert!(
            (hits - count / 5.0).abs() < 3.0 * (count * 0.16).sqrt(),
            "{node}: {hits}"
        );
    }

    assert_eq!(counters.partitions, fault_occurrences.len() as u64);
}

#[test]
fn random_faults_draw_independent_random_numbers() {
    let crash = random_fault(Action::Crash(Target::Random), 50, 20);
    let slow = Action::Links {
        from: Some(Target::Random),
        to: None,
        effect: LinkEffect::Slow(MS(1)),
    };
    let (alone, _) = run(vec![crash.clone()], None, 60);
    let (beside, _) = run(vec![crash, random_fault(slow, 30, 30)], None, 60);
    assert!(alone.of_kind("crash").len() > 1_000);
    assert_eq!(alone.of_kind("crash"), beside.of_kind("crash"));

    let slowed = beside.of_kind("slow_link");
    assert!(slowed.len() > 1_500);
}

#[test]
fn max_down_limits_unavailable_nodes_across_faults() {
    let frequent_faults = |max_down| {
        [
            random_fault(Action::Crash(Target::Random), 20, 60),
            random_fault(Action::Pause(Target::Some(2)), 30, 60),
            random_fault(
                Action::CrashLoop {
                    target: Target::Random,
                    times: 3,
                    up: MS(5),
                },
                40,
                30,
            ),
        ]
        .map(|fault| Fault { max_down, ..fault })
        .to_vec()
    };

    let (log, counters) = run(frequent_faults(None), None, 100);
    assert_eq!(
        log.max_unavailable, 5,
        "without `max_down`, all nodes are unavailable at some time"
    );

    let (limited_log, limited) = run(frequent_faults(Some(2)), None, 100);
    assert_eq!(limited_log.max_unavailable, 2);
    assert!(
        limited.crashes > 1_000 && limited.pauses > 500,
        "{limited:?}"
    );
    assert!(limited.crashes + limited.pauses < counters.crashes + counters.pauses);

    // A fail-stopped node already counts as unavailable, but may still be a target.
    let (log, counters) = run(frequent_faults(Some(2)), Some(NodeId(3)), 100);
    assert!(counters.crashes > 500);

    let hits_others = |log: &Log| {
        log.fault_occurrences
            .iter()
            .flat_map(|occurrence| &occurrence.2)
            .any(|node| *node != NodeId(3))
    };

    assert!(hits_others(&log));
    assert_eq!(log.max_unavailable, 2);

    let (none, counters) = run(frequent_faults(Some(0)), None, 10);
    assert_eq!(
        (none.max_unavailable, counters.crashes, counters.pauses),
        (0, 0, 0)
    );
}

#[test]
fn rolling_restart_with_max_down_1_restarts_every_node() {
    let roll = Fault {
        when: When::once(SimTime::ZERO + MS(10)),
        action: Action::RollingRestart {
            target: Target::All,
            up: MS(5),
        },
        lasts: Some(MS(10).into()),
        max_down: Some(1),
    };
    let (log, counters) = run(vec![roll], None, 1);
    assert_eq!(
        (counters.crashes_in_turn, log.max_unavailable),
        (5, 1),
        "each node restarts once, one at a time"
    );
}
