//! What the library must know about the runtime of Go. `native/go.rs` finds its functions.
//!
//! * A loop around `select`, a map or `runtime.Gosched` makes no call, and draws random numbers, so its
//!   state never repeats. Hooks count these steps, which lets such a loop stop at the same place in each run.
//! * The thread `sysmon` sleeps 20 µs at a time after any work, and then until the next timer. Each sleep
//!   would cost a turn.

use alloc::vec::Vec;
use core::ops::Range;

use crate::context::Context;
use crate::descriptors::Kind;
use crate::kernel::{self, PAGE_BYTES, Result};
use crate::model::clock::MILLISECOND;
use crate::model::scheduler::{Slack, ThreadId, Wait};
use crate::model::spin::StepMeter;
use crate::model::stubs::{STUB_BYTES, assemble_jump, assemble_stub};
use crate::pointer::Kept;
use crate::state::{Process, with};
use crate::threads;
use crate::wire::image::{Hook, Image, MARKS_MONITOR};
use crate::wire::linux::{
    MAP_ANONYMOUS, MAP_FIXED_NOREPLACE, MAP_PRIVATE, O_WRONLY, PROT_EXEC, PROT_READ, PROT_WRITE,
};

/// The longest sleep that `sysmon` chooses itself.
const MAX_SLACK: u64 = 10 * MILLISECOND;

pub(crate) struct GoRuntime {
    stubs: Range<usize>,
    weights: Vec<u32>,
    /// The stubs count it down, and trap at 0.
    steps_left: Kept<i64>,
    meter: StepMeter,
    monitor: Option<ThreadId>,
}

/// The stubs lie just below the executable, where a jump of five bytes reaches them.
pub(crate) fn install_hooks(image: &Image, shift: usize) -> Result<GoRuntime> {
    let stubs = (image.start as usize + shift) / PAGE_BYTES * PAGE_BYTES - 2 * PAGE_BYTES;
    let counter = stubs + PAGE_BYTES;

    for (page, rights) in [(stubs, PROT_EXEC), (counter, PROT_WRITE)] {
        let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED_NOREPLACE;

        // SAFETY: the mapping replaces nothing.
        unsafe {
            kernel::map(
                page..page + PAGE_BYTES,
                [PROT_READ | rights, flags],
                (-1, 0),
            )
        }?;
    }

    let memory = kernel::open(c"/proc/self/mem", O_WRONLY)?;
    for (hook, stub) in image.hooks.iter().zip((stubs..).step_by(STUB_BYTES)) {
        let function = hook.address as usize + shift;

        kernel::write_at(memory, &assemble_stub(hook, shift, [stub, counter]), stub)?;
        kernel::write_at(memory, &assemble_jump(function, stub), function)?;
    }
    kernel::close(memory)?;

    let runtime = GoRuntime {
        stubs: stubs..counter,
        weights: image.hooks.iter().map(|hook: &Hook| hook.weight).collect(),
        // SAFETY: the page is new, and stays.
        steps_left: unsafe { Kept::new(counter) },
        meter: StepMeter::default(),
        monitor: None,
    };
    runtime.allow_steps();
    Ok(runtime)
}

impl GoRuntime {
    fn allow_steps(&self) {
        self.steps_left.write_optional(self.meter.find_allowance());
    }
}

/// Returns false unless a stub has trapped.
pub(crate) fn handle_hook(context: &mut Context) -> bool {
    let address = context.next_instruction();

    let sleep = with(|process| {
        let go = process.go.as_mut();
        let go = go.filter(|go| go.stubs.contains(&address))?;

        let is_monitor = go.weights[(address - go.stubs.start) / STUB_BYTES] == MARKS_MONITOR;
        if is_monitor {
            go.monitor = Some(process.scheduler.running());
        }

        let sleep = (!is_monitor).then(|| go.meter.take_sleep());
        go.allow_steps();
        Some(sleep)
    });
    let Some(sleep) = sleep else {
        return false;
    };

    // The instruction `hlt` has one byte.
    context.skip(1);
    if let Some(sleep) = sleep {
        threads::suspend_spinning_thread(sleep);
    }
    true
}

/// A loop around `runtime.Gosched` wakes a thread in each round, which costs far more than its steps.
pub(crate) fn count_wake(process: &mut Process) {
    const STEPS: i64 = 256;

    if let Some(go) = &process.go
        && let Ok(left) = go.steps_left.read()
    {
        go.steps_left.write_optional(left - STEPS);
    }
}

/// Call this function when no thread can run. Returns the time by which `sysmon` may oversleep.
///
/// `sysmon` takes processors from goroutines that are in a call or in a loop. That is urgent only if these
/// may have all processors.
pub(crate) fn prepare_wait(process: &mut Process) -> Option<Slack> {
    let go = process.go.as_mut()?;

    let mut waits = process.scheduler.list_waits();
    let is_busy = process.node.calls.is_sleeping(process.node.clock.now)
        || waits.any(|wait| matches!(wait, Wait::Spin | Wait::Stall));
    if !is_busy {
        go.meter = StepMeter::default();
        go.allow_steps();
    }

    let is_network =
        |descriptor| matches!(process.descriptors.find(descriptor), Some(Kind::Epoll(_)));
    let may_hold_processor = |wait: &&Wait| match wait {
        Wait::Futex { .. } => false,
        Wait::Descriptors(interests) => !interests.iter().all(|one| is_network(one.descriptor)),
        _ => true,
    };

    let thread = go.monitor?;
    let waits = process.scheduler.list_waits_of_others(thread);
    let holders = waits.filter(may_hold_processor).count();

    (holders < process.node.settings.cpus as usize).then_some(Slack {
        thread,
        time: MAX_SLACK,
    })
}
