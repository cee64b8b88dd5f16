//! Signals that the processes of a node send, and the SIGTERM of a shutdown.
//!
//! The kernel would run a handler at any time, in a thread without the baton. So a signal stays
//! pending in the library until its thread ends a system call, and only then becomes real.

use crate::call::{Call, Pointer};
use crate::kernel::{self, Errno, Result, SignalAction};
use crate::model::family::SIGCHLD;
use crate::model::scheduler::{ThreadId, Wait, Wakeup};
use crate::state::{Process, with};
use crate::traps::Context;
use crate::{link, threads, time};

pub(crate) const SIGKILL: i32 = 9;
pub(crate) const SIGSEGV: i32 = 11;
pub(crate) const SIGPIPE: i32 = 13;
const SIGSTOP: i32 = 19;
pub(crate) const SIGSYS: i32 = 31;
pub(crate) const MAX_SIGNAL: i32 = 64;

pub(crate) const SIG_DFL: usize = 0;
pub(crate) const SIG_IGN: usize = 1;
const SA_RESTART: u64 = 0x1000_0000;
pub(crate) const SA_RESETHAND: u64 = 0x8000_0000;

/// A thread that blocked the signals of `traps` would die at its next system call.
const UNBLOCKABLE: u64 = to_set(SIGKILL) | to_set(SIGSEGV) | to_set(SIGSYS);
/// SIGCHLD, SIGCONT, SIGURG and SIGWINCH.
const IGNORED_BY_DEFAULT: u64 = to_set(SIGCHLD) | to_set(18) | to_set(23) | to_set(28);

pub(crate) const fn to_set(signal: i32) -> u64 {
    1 << (signal - 1)
}

pub(crate) fn rt_sigaction(call: &Call) -> Result {
    let signal = call.int(0);
    let new = call.pointer(1).read_optional::<SignalAction>();

    let old = with(|process| find_action(process, signal))?;

    if let Some(mut new) = new {
        new.mask &= !UNBLOCKABLE;
        match signal {
            SIGSEGV => with(|process| process.fault_action = new),
            SIGCHLD => with(|process| process.child_action = new),
            SIGSYS => {}
            _ => drop(kernel::set_signal_action(signal, new)?),
        }
    }

    call.pointer(2).write_optional(old);
    Ok(0)
}

pub(crate) fn rt_sigprocmask(call: &Call, context: &mut Context) -> Result {
    const SIG_BLOCK: i32 = 0;
    const SIG_UNBLOCK: i32 = 1;
    const SIG_SETMASK: i32 = 2;

    let old = context.blocked_signals;
    let new = match (call.int(0), call.pointer(1).read_optional::<u64>()) {
        (_, None) => old,
        (SIG_BLOCK, Some(set)) => old | set,
        (SIG_UNBLOCK, Some(set)) => old & !set,
        (SIG_SETMASK, Some(set)) => set,
        _ => return Err(Errno::INVAL),
    };

    context.blocked_signals = block(new);
    call.pointer(2).write_optional(old);
    Ok(0)
}

/// The end of the trap restores the stack of the context, so the context needs the new one.
pub(crate) fn sigaltstack(call: &Call, context: &mut Context) -> Result {
    call.forward()?;
    context.signal_stack = kernel::get_signal_stack();
    Ok(0)
}

/// Replaces the signal mask until the trap ends, unless `mask` is null.
pub(crate) fn block_during_call(mask: Pointer) {
    if let Some(mask) = mask.read_optional() {
        block(mask);
    }
}

pub(crate) fn rt_sigsuspend(call: &Call) -> Result {
    block_during_call(call.pointer(0));
    pause()
}

pub(crate) fn pause() -> Result {
    threads::wait(Wait::Sleep, None);
    Err(Errno::INTR)
}

pub(crate) fn rt_sigpending(call: &Call) -> Result {
    call.pointer(0).write(with(list_pending))?;
    Ok(0)
}

pub(crate) fn rt_sigtimedwait(call: &Call) -> Result {
    let set: u64 = call.pointer(0).read()?;
    let deadline = time::read_timeout(call.pointer(2), 1)?;

    loop {
        if let Some(information) = with(|process| take_pending(process, set)) {
            call.pointer(1).write_optional(information);
            return Ok(information[0] as usize);
        }

        match threads::wait(Wait::Signals(set), deadline) {
            Wakeup::Event => {}
            Wakeup::Timeout => return Err(Errno::AGAIN),
            Wakeup::Signal if with(list_pending) & set == 0 => return Err(Errno::INTR),
            Wakeup::Signal => {}
        }
    }
}

/// Only the processes of the node exist. A group has the caller, or the process with its id.
pub(crate) fn kill(target: i32, signal: i32) -> Result {
    if signal == SIGSTOP {
        link::refuse(format_args!(
            "sends SIGSTOP, which atropos cannot simulate: use the fault `pause`"
        ));
    }

    with(|process| {
        let target = target.unsigned_abs();
        if target == 0 || target == process.id {
            return post(process, signal, None);
        }

        let member = process.node.family.find(target).ok_or(Errno::SRCH)?;
        match signal {
            0 => {}
            1..=MAX_SIGNAL => member.signals |= to_set(signal),
            _ => return Err(Errno::INVAL),
        }
        Ok(0)
    })
}

/// The C library has stored the real id of the first thread before the library could trap it.
pub(crate) fn kill_thread(thread: i32, signal: i32) -> Result {
    let is_first = kernel::get_real_process_id() == Ok(thread as usize);

    with(|process| {
        let thread = match is_first {
            true => process.id,
            false => thread.cast_unsigned(),
        };
        post(process, signal, Some(thread))
    })
}

/// Makes `signal` pending for `thread`, or else for any thread.
pub(crate) fn post(process: &mut Process, signal: i32, thread: Option<ThreadId>) -> Result {
    if signal == SIGKILL {
        process.link.say(format_args!("kills"));
    }

    let is_ignored = is_ignored(process, signal);
    let threads = &mut process.threads.by_id;
    let pending = match thread {
        Some(id) => &mut threads.get_mut(&id).ok_or(Errno::SRCH)?.pending_signals,
        None => &mut process.pending_signals,
    };

    let set = match signal {
        0 => return Ok(0),
        1..=MAX_SIGNAL => to_set(signal),
        _ => return Err(Errno::INVAL),
    };
    let earlier = *pending;
    *pending |= set;

    let is_awaited =
        |wait: &mut Wait| matches!(*wait, Wait::Signals(awaited) if awaited & set != 0);
    if process.scheduler.wake(usize::MAX, is_awaited) > 0 {
        return Ok(0);
    }

    let mut candidates = threads
        .iter_mut()
        .filter(|(id, _)| thread.is_none_or(|one| one == **id));
    match candidates.find(|(_, candidate)| candidate.blocked_signals & set == 0) {
        None => {}
        Some((id, _)) if !is_ignored => process.scheduler.interrupt(*id),
        Some((_, receiver)) if thread.is_some() => receiver.pending_signals = earlier,
        Some(_) => process.pending_signals = earlier,
    }
    Ok(0)
}

/// True if the running thread has a signal to handle.
pub(crate) fn is_due(process: &mut Process) -> bool {
    list_pending(process) & !process.running_thread().blocked_signals != 0
}

/// Runs the handlers of the signals that are due. Returns true if an interrupted call may restart.
pub(crate) fn deliver() -> bool {
    let take_due = |process: &mut Process| {
        let unblocked = !process.running_thread().blocked_signals;
        let information = take_pending(process, unblocked)?;

        // The signal can end the process.
        process.link.flush();
        let action = find_action(process, information[0]).unwrap_or_default();
        Some((information, action, !unblocked))
    };

    let mut may_restart = true;
    while let Some((information, action, blocked)) = with(take_due) {
        if information[0] == SIGCHLD && action.handler > SIG_IGN {
            admit_one_child_signal(action);
        }

        may_restart &= action.handler <= SIG_IGN || action.flags & SA_RESTART != 0;
        let _ = kernel::raise(&information);

        // The system calls of the handler have stored its own mask.
        with(|process| process.running_thread().blocked_signals = blocked);
    }

    may_restart
}

/// The real SIGCHLD comes at any time, so it must reach no handler. Setting the default action also
/// discards one that is pending.
fn admit_one_child_signal(mut action: SignalAction) {
    action.flags |= SA_RESETHAND;

    for action in [SignalAction::default(), action] {
        kernel::set_signal_action(SIGCHLD, action).expect("the signal is valid");
    }
}

fn find_action(process: &Process, signal: i32) -> Result<SignalAction> {
    match signal {
        SIGSEGV => Ok(process.fault_action),
        SIGCHLD => Ok(process.child_action),
        SIGSYS => Ok(SignalAction::default()),
        _ => kernel::get_signal_action(signal),
    }
}

/// Returns the signals that are really blocked.
fn block(set: u64) -> u64 {
    let blocked = set & !UNBLOCKABLE;

    kernel::set_signal_mask(blocked);
    with(|process| process.running_thread().blocked_signals = blocked);
    blocked
}

fn list_pending(process: &mut Process) -> u64 {
    process.pending_signals | process.running_thread().pending_signals
}

/// Removes the lowest pending signal of `set`, and returns its `siginfo_t`.
fn take_pending(process: &mut Process, set: u64) -> Option<[i32; 32]> {
    const SI_USER: i32 = 0;
    const SI_TKILL: i32 = -6;

    let candidates = list_pending(process) & set;
    if candidates == 0 {
        return None;
    }

    let signal = candidates.trailing_zeros().cast_signed() + 1;
    let of_thread = &mut process.running_thread().pending_signals;
    let (pending, code) = match *of_thread & to_set(signal) {
        0 => (&mut process.pending_signals, SI_USER),
        _ => (of_thread, SI_TKILL),
    };
    *pending &= !to_set(signal);

    let mut information = [0; 32];
    information[..5].copy_from_slice(&[signal, 0, code, 0, process.id.cast_signed()]);
    Some(information)
}

fn is_ignored(process: &Process, signal: i32) -> bool {
    match find_action(process, signal).map(|action| action.handler) {
        Ok(SIG_DFL) => IGNORED_BY_DEFAULT & to_set(signal) != 0,
        handler => handler == Ok(SIG_IGN),
    }
}
