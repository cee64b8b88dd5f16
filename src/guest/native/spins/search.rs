//! Steps through the running thread of a program, and stops it if its state repeats.

use std::cmp::Reverse;
use std::fs;

use super::cycle::count_steps_to_stop;
use super::instruction::{Code, Effect, RSP, Registers, find_effect};
use super::tracee::Tracee;

/// These take a second or two, and suffice for a loop of half as many instructions.
const MAX_STEPS: usize = 1 << 15;

/// What a thread is about to compute with.
///
/// The order puts the outermost frame first. So a stop is never within a function that the loop calls,
/// such as a hook of the library. Registers that the loop does not use can hold values of the real
/// machine. They are equal in all states, and so have no part in the order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct State {
    stack: Reverse<u64>,
    registers: Registers,
    operand: [u8; 8],
    /// Shared with the previous state, unless the instruction has changed a vector register.
    vectors: std::rc::Rc<[u8]>,
}

/// Returns the number of steps that it took to see the loop.
pub(super) fn stop_spinning_thread(
    processes: &[u32],
    max_steps: usize,
    is_interrupted: &(dyn Fn() -> bool + Sync),
) -> Option<usize> {
    let thread = processes.iter().find(|id| is_running(**id))?.cast_signed();
    let search = || search_thread(thread, max_steps.min(MAX_STEPS), is_interrupted);

    // The end of a tracing thread releases its tracee in any state, even in the middle of its exit.
    std::thread::scope(|scope| {
        let tracer = std::thread::Builder::new().spawn_scoped(scope, search);
        tracer.ok()?.join().ok()?
    })
}

/// A process has one real thread. Its state follows its name (`man 5 proc_pid_stat`).
fn is_running(process: u32) -> bool {
    let text = fs::read(format!("/proc/{process}/stat")).unwrap_or_default();
    let after_name = text.rsplit(|byte| *byte == b')').next();
    after_name.is_some_and(|fields| fields.starts_with(b" R"))
}

fn search_thread(
    thread: i32,
    max_steps: usize,
    is_interrupted: &dyn Fn() -> bool,
) -> Option<usize> {
    let mut tracee = Tracee::stop(thread)?;
    let mut states: Vec<State> = Vec::new();

    // After the first step, the thread is in a stop that can deliver a signal.
    read_state(&tracee, None)?;

    let remaining = loop {
        tracee.step()?;
        states.push(read_state(&tracee, states.last())?);

        let is_last = states.len() >= max_steps || is_interrupted();
        if (is_last || states.len().is_power_of_two())
            && let Some(remaining) = count_steps_to_stop(&states)
        {
            break remaining;
        }
        if is_last {
            return None;
        }
    };

    for _ in 0..remaining {
        tracee.step()?;
    }
    tracee.enter_library()?;
    Some(states.len().next_power_of_two())
}

/// Returns `None` if the thread must not take another step.
fn read_state(tracee: &Tracee, previous: Option<&State>) -> Option<State> {
    let registers = tracee.read_registers()?;
    let code: Code = tracee.read_memory(registers.next_instruction)?;

    let operand = match find_effect(&code, &registers) {
        Effect::Visible => [0; 8],
        Effect::Reads(address) => tracee.read_memory(address)?,
        Effect::Unsteppable => return None,
    };

    let vectors = tracee.read_vector_registers()?;
    let unchanged = previous.filter(|state| *state.vectors == vectors);

    Some(State {
        stack: Reverse(registers.general[RSP]),
        registers,
        operand,
        vectors: unchanged.map_or_else(|| vectors.into(), |state| state.vectors.clone()),
    })
}
