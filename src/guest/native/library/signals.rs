//! Signals that the processes of a host send, and the SIGTERM of a shutdown.
//!
//! The kernel would run a handler at any time. So actions, masks and pending signals exist only in the
//! library, and `delivery` runs the handlers.

use crate::kernel::{Errno, Result};
use crate::layouts::{SignalAction, SignalInformation, Time};
use crate::model::scheduler::{ThreadId, Wait, Wakeup};
use crate::model::signals::*;
use crate::pointer::Pointer;
use crate::state::{Process, with};
use crate::wire::linux::{
    CLD_EXITED, SI_KERNEL, SI_TIMER, SI_TKILL, SI_USER, SIG_BLOCK, SIG_DFL, SIG_IGN, SIG_SETMASK,
    SIG_UNBLOCK, SIGCHLD, SIGCONT, SIGKILL, SIGPIPE, SIGRTMAX, SIGSTOP, SIGTSTP, SIGTTIN, SIGTTOU,
    SIGURG, SIGWINCH,
};
use crate::wire::{Signal, requests};
use crate::{children, link, processes, signal_descriptors, threads, time, timers};

pub(crate) const UNBLOCKABLE: u64 = to_set(SIGKILL) | to_set(SIGSTOP);
/// Linux discards SIGTSTP, SIGTTIN and SIGTTOU only without a terminal.
const IGNORED_BY_DEFAULT: u64 = to_set(SIGCHLD)
    | to_set(SIGCONT)
    | to_set(SIGTSTP)
    | to_set(SIGTTIN)
    | to_set(SIGTTOU)
    | to_set(SIGURG)
    | to_set(SIGWINCH);

impl Process {
    pub(crate) fn find_action(&mut self, signal: i32) -> &mut SignalAction {
        &mut self.actions[signal as usize - 1]
    }

    /// Returns the set of the signals whose handlers are wanted.
    pub(crate) fn select_signals(&self, is_wanted: fn(usize) -> bool) -> u64 {
        let actions = (1..).zip(&self.actions);
        let wanted = actions.filter(|(_, action)| is_wanted(action.handler));
        wanted.fold(0, |set, (signal, _)| set | to_set(signal))
    }

    /// All other signals get their default action.
    pub(crate) fn ignore_only(&mut self, set: u64) {
        for (signal, action) in (1..).zip(&mut self.actions) {
            *action = SignalAction::default();
            if set & to_set(signal) != 0 {
                action.handler = SIG_IGN;
            }
        }
    }
}

pub(crate) fn rt_sigaction(
    signal: i32,
    new: Option<SignalAction>,
    old: Pointer<'_, SignalAction>,
) -> Result {
    if !(1..=SIGRTMAX).contains(&signal) || new.is_some() && UNBLOCKABLE & to_set(signal) != 0 {
        return Err(Errno::INVAL);
    }

    with(|process| {
        let current = *process.find_action(signal);

        if let Some(mut new) = new {
            new.mask &= !UNBLOCKABLE;
            *process.find_action(signal) = new;

            if is_ignored(process, signal) {
                process.pending_signals.discard(signal);
                for thread in process.threads.by_id.values_mut() {
                    thread.pending_signals.discard(signal);
                }
                signal_descriptors::follow_pending(process);
            }
        }

        old.write_optional(current);
        Ok(0)
    })
}

pub(crate) fn rt_sigprocmask(how: i32, set: Option<u64>, old: Pointer<'_, u64>) -> Result {
    with(|process| {
        let current = process.running_thread().blocked_signals;
        let new = match (how, set) {
            (_, None) => current,
            (SIG_BLOCK, Some(set)) => current | set,
            (SIG_UNBLOCK, Some(set)) => current & !set,
            (SIG_SETMASK, Some(set)) => set,
            _ => return Err(Errno::INVAL),
        };

        block(process, new);
        old.write_optional(current);
        Ok(0)
    })
}

/// Replaces the signal mask until the call ends.
pub(crate) fn block_during_call(mask: Option<u64>) {
    if let Some(mask) = mask {
        with(|process| {
            let thread = process.running_thread();
            thread.mask_after_call = Some(thread.blocked_signals);
            block(process, mask);
        });
    }
}

pub(crate) fn pause(mask: Option<u64>) -> Result {
    block_during_call(mask);
    threads::wait(Wait::Sleep, None);
    Err(Errno::INTR)
}

pub(crate) fn rt_sigpending(target: Pointer<'_, u64>) -> Result {
    target.write(with(|process| {
        list_pending(process) & process.running_thread().blocked_signals
    }))
}

pub(crate) fn rt_sigtimedwait(
    set: u64,
    target: Pointer<'_, SignalInformation>,
    timeout: Pointer<'_, Time>,
) -> Result {
    let deadline = time::read_timeout(timeout, 1)?;

    loop {
        if let Some(information) = with(|process| take_pending(process, set)) {
            target.write_optional(information);
            return Ok(information.signal as usize);
        }

        match threads::wait(Wait::Signals(set), deadline) {
            Wakeup::Event => {}
            Wakeup::Timeout => return Err(Errno::AGAIN),
            Wakeup::Signal if with(list_pending) & set == 0 => return Err(Errno::INTR),
            Wakeup::Signal => {}
        }
    }
}

/// Only the processes of the host exist.
pub(crate) fn kill(target: i32, number: i32) -> Result {
    with(|process| {
        let signal = create_signal(process, number, SI_USER)?;
        let target = match target {
            0 => -process.member().group.cast_signed(),
            _ => target,
        };
        send(process, target, signal)
    })
}

pub(crate) fn kill_thread(thread: i32, number: i32) -> Result {
    with(|process| {
        let signal = create_signal(process, number, SI_TKILL)?;
        post(process, signal, Some(thread.cast_unsigned()))
    })
}

/// Serves `sigqueue` and `pthread_sigqueue`.
pub(crate) fn queue(
    target: i32,
    thread: Option<ThreadId>,
    number: i32,
    given: &SignalInformation,
) -> Result {
    with(|process| {
        let signal = Signal {
            value: given.value,
            ..create_signal(process, number, given.code)?
        };

        match (target, thread) {
            (..=0, _) => Err(Errno::SRCH),
            (_, None) => send(process, target, signal),
            (_, Some(_)) => post(process, signal, thread),
        }
    })
}

/// Fails a write that no process will read.
pub(crate) fn raise_broken_pipe() -> Result {
    with(|process| {
        let thread = process.scheduler.running();
        let signal = create_signal(process, SIGPIPE, SI_USER)?;
        post(process, signal, Some(thread))
    })?;
    Err(Errno::PIPE)
}

fn create_signal(process: &Process, number: i32, code: i32) -> Result<Signal> {
    if number == SIGSTOP {
        link::refuse(format_args!(
            "sends SIGSTOP, which atropos cannot simulate: use the fault `pause`"
        ));
    }
    if !(0..=SIGRTMAX).contains(&number) {
        return Err(Errno::INVAL);
    }

    Ok(Signal {
        number,
        code,
        sender: process.id,
        value: 0,
    })
}

/// No group has processes of two programs.
fn send(process: &mut Process, target: i32, signal: Signal) -> Result {
    let result = process.node.family.send(target, signal);
    if result == Err(Errno::SRCH) && process.node.settings.is_on_host {
        process.request(requests::SendSignal { target, signal })?;
        return Ok(0);
    }

    receive(process);
    result.map(|()| 0)
}

/// Posts the signals that processes have sent to this one.
pub(crate) fn receive(process: &mut Process) {
    for mut signal in process.node.family.take_signals(process.slot) {
        if signal.number == SIGCHLD && signal.code == CLD_EXITED {
            children::add_status(process, &mut signal);
        }
        let _ = post(process, signal, None);
    }
}

/// Makes `signal` pending for `thread`, or else for any thread.
pub(crate) fn post(process: &mut Process, signal: Signal, thread: Option<ThreadId>) -> Result {
    if thread.is_some_and(|id| !process.threads.by_id.contains_key(&id)) {
        return Err(Errno::SRCH);
    }

    match signal.number {
        0 => return Ok(0),
        SIGKILL => processes::die(process, SIGKILL),
        _ => {}
    }

    let (receiver, has_taker) = find_receiver(process, to_set(signal.number), thread);
    match receiver {
        _ if has_taker && thread.is_none() => {}
        Some(_) if is_ignored(process, signal.number) && !has_taker => return Ok(0),
        Some(id) => process.scheduler.interrupt(id),
        None => {}
    }

    match thread.and_then(|id| process.threads.by_id.get_mut(&id)) {
        Some(thread) => thread.pending_signals.add(signal),
        None => process.pending_signals.add(signal),
    }
    signal_descriptors::follow_pending(process);
    Ok(0)
}

/// Returns a thread that admits a signal of `set`. Also returns true if it has woken one that takes it.
fn find_receiver(
    process: &mut Process,
    set: u64,
    wanted: Option<ThreadId>,
) -> (Option<ThreadId>, bool) {
    let is_awaited =
        |wait: &mut Wait| matches!(*wait, Wait::Signals(awaited) if awaited & set != 0);
    let has_taker = process.scheduler.wake(usize::MAX, is_awaited) > 0;

    let mut candidates = process.threads.by_id.iter();
    let receiver = candidates
        .find(|(id, one)| wanted.is_none_or(|own| own == **id) && !one.blocked_signals & set != 0);
    (receiver.map(|(id, _)| *id), has_taker)
}

/// True if the running thread has a signal to handle.
pub(crate) fn is_due(process: &mut Process) -> bool {
    list_pending(process) & !process.running_thread().blocked_signals != 0
}

/// Replaces the mask of the running thread. Another thread takes the signals that this one now blocks.
pub(crate) fn block(process: &mut Process, set: u64) {
    let set = set & !UNBLOCKABLE;
    let before = core::mem::replace(&mut process.running_thread().blocked_signals, set);

    let abandoned = process.pending_signals.to_set() & set & !before;
    if abandoned != 0
        && let (Some(other), false) = find_receiver(process, abandoned, None)
    {
        process.scheduler.interrupt(other);
    }
}

pub(crate) fn list_pending(process: &mut Process) -> u64 {
    process.pending_signals.to_set() | process.running_thread().pending_signals.to_set()
}

/// The signals of the thread come before those of its process.
pub(crate) fn take_pending(process: &mut Process, set: u64) -> Option<SignalInformation> {
    let of_thread = process.running_thread().pending_signals.take(set);
    let signal = of_thread.or_else(|| process.pending_signals.take(set))?;
    signal_descriptors::follow_pending(process);

    let mut information = describe(process, signal);
    if signal.code == SI_TIMER {
        information.user = timers::take_overruns(process, signal.sender.cast_signed());
    }
    Some(information)
}

pub(crate) fn describe(process: &Process, signal: Signal) -> SignalInformation {
    let user = match signal.code {
        SI_TIMER | SI_KERNEL => 0,
        _ => process.find_user(),
    };

    SignalInformation {
        signal: signal.number,
        code: signal.code,
        sender: signal.sender,
        user,
        value: signal.value,
        ..SignalInformation::default()
    }
}

pub(crate) fn is_ignored(process: &mut Process, signal: i32) -> bool {
    match process.find_action(signal).handler {
        SIG_DFL => IGNORED_BY_DEFAULT & to_set(signal) != 0,
        handler => handler == SIG_IGN,
    }
}
