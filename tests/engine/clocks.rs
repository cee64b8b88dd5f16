//! Clock errors: they affect timers and nothing else.

use atropos::base::keys::Target;
use atropos::base::{ClientId, Draw, NodeId, Seed, SimDuration, SimTime, Ticket};
use atropos::clocks::{ClockConfig, DriftRate};
use atropos::engine::{Counters, Observer, World, WorldConfig};
use atropos::faults::{Action, ClockChange, Fault, When};
use atropos::process::{Boot, Context, DiskError, Payload, Process, RequestId};

fn ms(ms: u64) -> SimDuration {
    SimDuration::from_ms(ms)
}

fn at(ms: u64) -> SimTime {
    SimTime::ZERO + self::ms(ms)
}

/// Node 0 holds a lease for one second after its start. Node 1 takes the lease over half a second
/// later: a margin for clock errors.
#[derive(Clone, Debug)]
struct Leaseholder;

/// The message type. No message is ever sent.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Nothing;

impl Payload for Nothing {
    fn size(&self) -> u32 {
        0
    }

    fn kind(&self) -> &'static str {
        "Nothing"
    }
}

/// Whether the node holds the lease from now on, its local time, and its next random number.
type LeaseState = (bool, SimTime, u64);

impl Process for Leaseholder {
    type Config = ();
    type Message = Nothing;
    type Record = Nothing;
    type Request = Nothing;
    type Response = Nothing;
    type Admin = Nothing;
    type Observation = LeaseState;
    type Timer = u8;

    fn start((): &(), _: Boot<Nothing>, ctx: &mut Context<Self>) -> Self {
        let first = ctx.id() == NodeId(0);
        ctx.set_timer(0, if first { ms(1_000) } else { ms(1_500) });
        let number = ctx.random().next_u64();
        ctx.observe((first, ctx.now(), number));
        Leaseholder
    }

    fn on_timer(&mut self, _: u8, ctx: &mut Context<Self>) {
        let number = ctx.random().next_u64();
        ctx.observe((ctx.id() != NodeId(0), ctx.now(), number));
    }

    fn on_message(&mut self, _: NodeId, _: Nothing, _: &mut Context<Self>) {}
    fn on_request(&mut self, _: ClientId, _: RequestId, _: Nothing, _: &mut Context<Self>) {}
    fn on_admin(&mut self, _: Nothing, _: &mut Context<Self>) {}
    fn on_durable(&mut self, _: Ticket, _: Result<(), DiskError>, _: &mut Context<Self>) {}
}

/// Observations of all nodes, with their true times.
#[derive(Default)]
struct Listener(Vec<(NodeId, SimTime, LeaseState)>);

impl Observer<Leaseholder> for Listener {
    fn listens(&self) -> bool {
        true
    }

    fn on_observation(&mut self, at: SimTime, node: NodeId, state: &LeaseState) {
        self.0.push((node, at, *state));
    }
}

fn run(clock: ClockConfig, faults: Vec<Fault>) -> (Vec<(NodeId, SimTime, LeaseState)>, Counters) {
    let config = WorldConfig {
        clock,
        faults,
        ..WorldConfig::new(Seed(3), 2)
    };
    let mut world: World<Leaseholder> = World::new(config, (), Vec::new());
    let mut listener = Listener::default();
    world.run_until(at(60_000), u64::MAX, &mut listener);
    (listener.0, *world.counters())
}

fn fault(node: u32, at_ms: u64, change: ClockChange, lasts: Option<u64>) -> Fault {
    let action = Action::Clock {
        target: Target::Nodes(vec![NodeId(node)]),
        change,
    };
    Fault {
        when: When::once(at(at_ms)),
        action,
        lasts: lasts.map(|by| ms(by).into()),
        max_down: None,
    }
}

/// The true time and the local time at which the timer of `node` fired.
fn fired(observations: &[(NodeId, SimTime, LeaseState)], node: u32) -> (SimTime, SimTime) {
    let of_node: Vec<_> = observations
        .iter()
        .filter(|(id, ..)| *id == NodeId(node))
        .collect();
    let (_, at, (_, local_time, _)) = of_node[1];
    (*at, *local_time)
}

/// The time for which both nodes held the lease.
fn overlap(observations: &[(NodeId, SimTime, LeaseState)]) -> SimDuration {
    fired(observations, 0).0.since(fired(observations, 1).0)
}

#[test]
fn clock_errors_cause_overlapping_leases() {
    let overlap_with = |faults| overlap(&run(ClockConfig::default(), faults).0);
    assert_eq!(overlap_with(vec![]), SimDuration::ZERO);

    // Each of these clock errors exceeds the margin of 500 ms.
    assert_eq!(
        overlap_with(vec![fault(0, 100, ClockChange::Stop, Some(900))]),
        ms(400)
    );
    assert_eq!(
        overlap_with(vec![fault(0, 600, ClockChange::Back(ms(600)), None)]),
        ms(100)
    );
    assert_eq!(
        overlap_with(vec![fault(1, 600, ClockChange::Ahead(ms(800)), None)]),
        ms(300)
    );
    assert_eq!(
        overlap_with(vec![fault(
            0,
            0,
            ClockChange::Drift(DriftRate(-500_000_000)),
            None
        )]),
        ms(500)
    );
}

#[test]
fn timers_follow_clock_drift_steps_and_stops() {
    let (observations, counters) = run(
        ClockConfig::default(),
        vec![
            // Half speed for 500 ms, then a step of 200 ms: local time is 450 ms at 500 ms.
            fault(0, 0, ClockChange::Drift(DriftRate(-500_000_000)), Some(500)),
            fault(0, 500, ClockChange::Ahead(ms(200)), None),
            fault(0, 700, ClockChange::Stop, Some(5_000)),
        ],
    );

    // Local time stays at 650 ms from 700 ms to 5,700 ms. The timer needs another 350 ms.
    assert_eq!(fired(&observations, 0), (at(6_050), at(1_000)));
    assert_eq!(
        fired(&observations, 1),
        (at(1_500), at(1_500)),
        "node 1 has an accurate clock"
    );
    assert_eq!(
        (
            counters.clocks_drifted,
            counters.clocks_stepped,
            counters.clocks_stopped
        ),
        (1, 1, 1)
    );
    assert_eq!(counters.misses, 0);
}

#[test]
fn clock_fault_without_pending_timer_has_no_effect() {
    let late = vec![fault(0, 5_000, ClockChange::Ahead(ms(200)), None)];
    let counters = run(ClockConfig::default(), late).1;
    assert_eq!(
        (
            counters.clocks_stepped,
            counters.misses,
            counters.timers_skewed
        ),
        (0, 1, 0)
    );
}

#[test]
fn clock_errors_do_not_change_random_numbers() {
    let random_numbers = |clock| -> Vec<u64> {
        let (observations, _) = run(clock, vec![]);
        let mut by_node = observations;
        by_node.sort_by_key(|(node, at, _)| (*node, *at));
        by_node
            .into_iter()
            .map(|(_, _, (_, _, number))| number)
            .collect()
    };

    let wrong = ClockConfig {
        offset: ms(70),
        drift: 400_000,
        drift_most: None,
        poll: Some(ms(300)),
        poll_error: ms(5),
    };
    assert_eq!(
        random_numbers(ClockConfig::default()),
        random_numbers(wrong)
    );
    assert!(run(wrong, vec![]).1.timers_skewed > 0);
}

#[test]
fn clock_offset_does_not_delay_timers() {
    let (observations, counters) = run(
        ClockConfig {
            offset: ms(500),
            ..ClockConfig::default()
        },
        vec![],
    );
    let (true_time, local_time) = fired(&observations, 0);
    assert_eq!(true_time, at(1_000));
    assert!(local_time > true_time && local_time <= true_time + ms(500));
    assert_eq!(counters.timers_skewed, 0);
}

/// The relative error of a timer equals the drift rate of its clock. `drift` is the maximum rate,
/// in ppm.
#[test]
fn drifting_clock_shifts_timers_by_its_rate() {
    let (observations, counters) = run(
        ClockConfig {
            drift: 400_000,
            ..ClockConfig::default()
        },
        vec![],
    );

    for (node, asked) in [(0, 1_000.0), (1, 1_500.0)] {
        let (true_time, local_time) = fired(&observations, node);
        let rate = asked * 1e6 / true_time.as_ns() as f64;
        assert!(
            (rate - 1.0).abs() > 0.001 && (rate - 1.0).abs() <= 0.4,
            "{rate}"
        );
        assert_eq!(
            local_time.as_ns() / 1_000_000,
            asked as u64,
            "the timer is on time by its local clock"
        );
    }

    assert!(counters.timers_skewed >= 2);
}

/// After synchronization, the remaining clock error is at most the measurement error.
#[test]
fn clock_synchronization_corrects_offset() {
    let wrong = ClockConfig {
        offset: ms(10_000),
        ..ClockConfig::default()
    };
    let clock_error = |clock| {
        let (observations, _) = run(clock, vec![]);
        let (true_time, local_time) = fired(&observations, 0);
        SimDuration::from_ns(local_time.as_ns().abs_diff(true_time.as_ns()))
    };

    assert!(clock_error(wrong) > ms(200), "{}", clock_error(wrong));
    assert!(
        clock_error(ClockConfig {
            poll: Some(ms(100)),
            poll_error: ms(1),
            ..wrong
        }) <= ms(2)
    );
}

/// Accurate clocks are synchronized too, so the effect of a clock fault is corrected.
#[test]
fn clock_synchronization_corrects_clock_faults() {
    let step_back = || vec![fault(0, 350, ClockChange::Back(ms(300)), None)];
    let fired = |clock| fired(&run(clock, step_back()).0, 0);
    assert_eq!(fired(ClockConfig::default()), (at(1_300), at(1_000)));
    let polled = ClockConfig {
        poll: Some(ms(100)),
        ..ClockConfig::default()
    };
    assert_eq!(fired(polled), (at(1_000), at(1_000)));
}
