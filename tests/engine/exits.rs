//! The faults `kill` and `shutdown`: what the disk keeps, what peers learn, and when a process ends.

use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;

use atropos::base::JournalId;
use atropos::prelude::*;

use crate::shipped;

const MS: fn(u64) -> SimDuration = SimDuration::from_ms;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Seen {
    Records(usize),
    Closed,
    Signal,
    Farewell,
}

/// The time in milliseconds, the node, and what it saw.
type Log = Rc<RefCell<Vec<(u64, u32, Seen)>>>;

/// Node 0 writes three records at 99 ms. After a signal, it needs 30 ms, and then persists a record
/// and says farewell. Node 1 sends it a message at 200 and at 400 ms.
struct Probe {
    log: Log,
    is_handing_over: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Timer {
    Write,
    Handover,
    Ping(u64),
}

impl Probe {
    fn record(&self, seen: Seen, ctx: &Context<Self>) {
        let at = ctx.now().as_ns() / 1_000_000;
        self.log.borrow_mut().push((at, ctx.id().0, seen));
    }
}

impl Process for Probe {
    type Config = Log;
    type Message = ();
    type Record = ();
    type Request = Infallible;
    type Response = Infallible;
    type Admin = Infallible;
    type Observation = ();
    type Timer = Timer;

    fn start(log: &Log, mut boot: Boot<()>, ctx: &mut Context<Self>) -> Self {
        let probe = Probe {
            log: log.clone(),
            is_handing_over: false,
        };

        if boot.incarnation > 0 {
            let records = boot.take(JournalId::default()).into_iter().flatten();
            probe.record(Seen::Records(records.count()), ctx);
        } else if ctx.id() == NodeId(0) {
            ctx.set_timer(Timer::Write, MS(99));
        } else {
            ctx.set_timer(Timer::Ping(200), MS(200));
            ctx.set_timer(Timer::Ping(400), MS(400));
        }
        probe
    }

    fn on_message(&mut self, _: NodeId, (): (), ctx: &mut Context<Self>) {
        if ctx.id() == NodeId(1) {
            self.record(Seen::Farewell, ctx);
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<Self>) {
        match timer {
            Timer::Write => {
                for _ in 0..3 {
                    ctx.write(());
                }
            }
            Timer::Handover => {
                self.is_handing_over = false;
                ctx.persist(());
                ctx.send(NodeId(1), ());
            }
            Timer::Ping(_) => ctx.send(NodeId(0), ()),
        }
    }

    fn on_request(&mut self, _: ClientId, _: RequestId, _: Infallible, _: &mut Context<Self>) {}

    fn on_connection_closed(&mut self, peer: NodeId, ctx: &mut Context<Self>) {
        assert_eq!(peer, NodeId(0));
        self.record(Seen::Closed, ctx);
    }

    fn on_shutdown(&mut self, ctx: &mut Context<Self>) {
        self.record(Seen::Signal, ctx);
        self.is_handing_over = true;
        ctx.set_timer(Timer::Handover, MS(30));
    }

    fn is_handing_over(&self) -> bool {
        self.is_handing_over
    }
}

/// A message takes 10 ms, and a sync 5 ms.
fn run(faults: &str, seed: u64) -> Vec<(u64, u32, Seen)> {
    let text = format!(
        "protocol = 'raft'\nnodes = 2\nduration = '1s'\nnetwork.latency = '10ms'\n\
         disk.sync = '5ms'\nfaults = [{faults}]"
    );
    let scenario = shipped::read_as("exits", &text, &[]).remove(0).scenario;

    let log = Log::default();
    Simulation::<Probe, _, _>::new(log.clone()).run(&scenario, Seed(seed), &mut ());
    log.take()
}

#[test]
fn killed_process_closes_and_refuses_connections() {
    let log = run(
        "{ kind = 'kill', target = 0, at = '100ms', for = '200ms' }",
        0,
    );

    assert_eq!(
        log,
        [
            (110, 1, Seen::Closed),
            (220, 1, Seen::Closed),
            (300, 0, Seen::Records(3)),
        ]
    );
}

#[test]
fn kill_keeps_unsynced_writes_and_crash_does_not() {
    let find_fewest_records = |kind: &str| {
        let fault = format!("{{ kind = '{kind}', target = 0, at = '100ms', for = '1ms' }}");
        let log = (0..20).flat_map(|seed| run(&fault, seed));
        let counts = log.filter_map(|(.., seen)| match seen {
            Seen::Records(count) => Some(count),
            _ => None,
        });
        counts.min()
    };

    assert_eq!(find_fewest_records("kill"), Some(3));
    assert_eq!(find_fewest_records("crash"), Some(0));
}

#[test]
fn crashed_or_partitioned_host_refuses_nothing() {
    let kill = "{ kind = 'kill', target = 0, at = '100ms' }";
    let crash = "{ kind = 'crash', target = 0, at = '300ms' }";
    let partition = "{ kind = 'partition', isolate = 0, at = '105ms', for = '200ms' }";

    assert_eq!(run(crash, 0), []);
    assert_eq!(
        run(&format!("{kill}, {crash}"), 0),
        [(110, 1, Seen::Closed), (220, 1, Seen::Closed)]
    );
    assert_eq!(
        run(&format!("{kill}, {partition}"), 0),
        [(420, 1, Seen::Closed)]
    );
}

#[test]
fn shutdown_waits_for_handover_and_its_messages() {
    let log = run(
        "{ kind = 'shutdown', target = 0, at = '100ms', for = '100ms' }",
        0,
    );

    // The handover ends at 130 ms, and its sync at 135 ms.
    assert_eq!(
        log,
        [
            (100, 0, Seen::Signal),
            (145, 1, Seen::Farewell),
            (145, 1, Seen::Closed),
            (200, 0, Seen::Records(4)),
        ]
    );
}

#[test]
fn restart_cuts_a_handover_short() {
    let log = run(
        "{ kind = 'shutdown', target = 0, at = '100ms', for = '20ms' }",
        0,
    );

    assert_eq!(
        log,
        [
            (100, 0, Seen::Signal),
            (120, 0, Seen::Records(3)),
            (130, 1, Seen::Closed),
        ]
    );
}

#[test]
fn paused_process_handles_the_signal_later() {
    let pause = "{ kind = 'pause', target = 0, at = '50ms', for = '500ms' }";
    let log = run(
        &format!("{pause}, {{ kind = 'shutdown', target = 0, at = '100ms' }}"),
        0,
    );

    assert_eq!(log[0], (550, 0, Seen::Signal));
    assert_eq!(log.last(), Some(&(595, 1, Seen::Closed)));
}
