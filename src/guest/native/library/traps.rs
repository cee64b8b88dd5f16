//! The one handler of real signals, through which system calls, faults and `rdtsc` enter the library.

use core::arch::naked_asm;

use crate::call::Call;
use crate::context::{self, Context, SYSCALL_BYTES};
use crate::kernel::{self, Errno, Result};
use crate::layouts::{SignalAction, SignalContext, SignalInformation};
use crate::model::clock::ClockKind;
use crate::wire::CODE_OF_SPIN;
use crate::wire::linux::{
    SA_NODEFER, SA_ONSTACK, SA_SIGINFO, SI_KERNEL, SIG_IGN, SIGBUS, SIGFPE, SIGHUP, SIGILL, SIGINT,
    SIGPIPE, SIGQUIT, SIGSEGV, SIGSYS, SIGTERM, SIGTRAP, SIGUSR1, SIGUSR2, SIGXFSZ,
};
use crate::{delivery, dispatch, full_disk, go, link, processes, stacks, state, threads, time};

const FAULTS: [i32; 5] = [SIGILL, SIGTRAP, SIGBUS, SIGFPE, SIGSEGV];
/// These signals must not look like failures of the program.
const FROM_PEOPLE: [i32; 6] = [SIGHUP, SIGINT, SIGQUIT, SIGUSR1, SIGUSR2, SIGTERM];
/// The calls that cause these signals also fail.
const IGNORED: [i32; 2] = [SIGPIPE, SIGXFSZ];

/// The real actions never follow those of the program, and no real signal is ever blocked.
pub(crate) fn install() -> Result {
    let stack = stacks::allocate().ok_or(Errno::NOMEM)?;
    // SAFETY: the stack is new, and is never freed.
    unsafe { kernel::set_signal_stack(stack, stacks::STACK_BYTES) }?;

    let action = |handler| SignalAction {
        handler,
        flags: SA_SIGINFO | SA_ONSTACK | SA_NODEFER,
        ..SignalAction::default()
    };
    for signal in [SIGSYS].into_iter().chain(FAULTS).chain(FROM_PEOPLE) {
        kernel::set_signal_action(signal, action(on_signal as *const () as usize))?;
    }
    for signal in IGNORED {
        kernel::set_signal_action(signal, action(SIG_IGN))?;
    }

    kernel::set_cycle_counter(false)?;
    kernel::trap_system_calls()
}

/// Hooks and the vDSO run on the stack of the program. They need a trap before they let others run.
pub(crate) fn run_in_trap(mut work: &mut dyn FnMut()) {
    if stacks::contain((&raw const work).addr()) {
        return work();
    }

    // SAFETY: `handle_system_call` recognises the instruction, and calls `work`.
    unsafe { trap_for_work(&mut work) };
}

#[unsafe(naked)]
unsafe extern "C" fn trap_for_work(work: &mut &mut dyn FnMut()) {
    naked_asm!(".cfi_startproc", "syscall", "ret", ".cfi_endproc")
}

unsafe extern "C" fn on_signal(
    _: i32,
    information: &SignalInformation,
    saved: &SignalContext,
) -> ! {
    if information.code <= 0 && information.code != CODE_OF_SPIN {
        link::refuse_foreign_signal();
    }
    full_disk::refuse_if_cause(information);

    // The program has passed an invalid address, or has no room for the frame of a signal.
    if stacks::contain(context::find_stack_pointer(saved)) {
        // SAFETY: the process ends here.
        unsafe { state::flush_before_death() };
        processes::die_at_once(information.signal);
    }

    // SAFETY: the kernel has interrupted the program.
    unsafe { stacks::enter(saved, information, handle_trap) }
}

fn handle_trap(context: &mut Context, information: &SignalInformation) {
    let read_cycles = || time::read_clock(ClockKind::Monotonic);

    match (information.signal, information.code) {
        (SIGSYS, CODE_OF_SPIN) => threads::sleep_in_loop(),
        (SIGSYS, _) => return handle_system_call(context),
        (SIGSEGV, SI_KERNEL) if go::handle_hook(context) => {}
        (SIGSEGV, SI_KERNEL) if context.emulate_cycle_counter(read_cycles) => {}
        _ => delivery::deliver_fault(context, information),
    }

    context.forget_last_fault();
    delivery::deliver(context);
}

fn handle_system_call(context: &mut Context) {
    let (number, arguments) = context.read_call();
    context.forget_last_fault();

    if context.next_instruction() == trap_for_work as *const () as usize + SYSCALL_BYTES {
        let work = core::ptr::with_exposed_provenance_mut::<&mut dyn FnMut()>(arguments[0]);

        // SAFETY: `run_in_trap` has passed the closure, and waits for its end.
        unsafe { (*work)() };
        return delivery::deliver(context);
    }

    // SAFETY: these are the registers of the program's `syscall` instruction.
    let call = unsafe { Call::new(number, arguments) };
    let result = dispatch::handle_call(&call, context);
    delivery::end_call(context, result);
}
