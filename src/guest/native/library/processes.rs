//! The start and the end of processes. `turns` lets them run.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem::take;

use crate::kernel::{self, Errno, Result};
use crate::layouts::{SignalAction, SignalInformation};
use crate::model::clock::ClockKind;
use crate::model::family::FIRST;
use crate::model::scheduler::{Scheduler, ThreadId, Wait};
use crate::model::signals::SIGKILL;
use crate::model::timers::Timers;
use crate::pointer::Kept;
use crate::state::{Process, with};
use crate::structures::CloneRequest;
use crate::threads::{self, CLONE_THREAD};
use crate::traps::Context;
use crate::wire::{Request, Slot};
use crate::{descriptors, futex, link, turns};

/// SIGILL, SIGABRT, SIGBUS, SIGFPE and SIGSEGV.
const SIGNALS_OF_CRASHES: [i32; 5] = [4, 6, 7, 8, 11];

/// The frame of `posix_spawn`, and a little more.
pub(crate) type StackTop = [u32; 256];

/// The child of `posix_spawn` would share the memory of its parent. It writes only one word there, if it
/// cannot execute the program: the error, in the frame of its caller.
pub(crate) struct BorrowedStack {
    place: Kept<StackTop>,
    at_start: StackTop,
}

pub(crate) fn clone(request: &CloneRequest, context: &mut Context) -> Result {
    const CLONE_VM: usize = 0x100;
    const CLONE_VFORK: usize = 0x4000;
    /// Would reset the handlers of signals. The child of `posix_spawn` has all signals blocked.
    const CLONE_CLEAR_SIGHAND: usize = 1 << 32;
    const EXIT_SIGNAL: usize = 0xff;

    let flags = request.flags();
    if flags & CLONE_THREAD != 0 {
        return threads::create_thread(request, context);
    }

    let holds_parent = flags & CLONE_VFORK != 0;
    let known = match holds_parent {
        true => EXIT_SIGNAL | CLONE_VFORK | CLONE_VM | CLONE_CLEAR_SIGHAND,
        false => EXIT_SIGNAL,
    };
    if flags & !known != 0 {
        link::refuse(format_args!(
            "calls `clone` with the flags {flags:#x}, which atropos cannot simulate: use threads"
        ));
    }

    let place = context.find_top_of_stack();
    let borrowed = (holds_parent && request.stack() != 0).then_some(place);

    let id = start_child(holds_parent, borrowed, |child| {
        request.write_id_for_child(child.id);
        child.running_thread().end_marker = request.find_end_marker();
    })?;

    if id != 0 {
        request.write_id_for_parent(id as ThreadId);
    } else if request.stack() != 0 {
        context.set_stack_pointer(request.stack());
    }
    Ok(id)
}

pub(crate) fn fork() -> Result {
    start_child(false, None, |_| {})
}

/// The child gets a copy of the memory, as with `fork`.
pub(crate) fn vfork() -> Result {
    start_child(true, None, |_| {})
}

/// `prepare` runs in the child.
fn start_child(
    holds_parent: bool,
    stack: Option<Kept<StackTop>>,
    prepare: impl FnOnce(&mut Process),
) -> Result {
    let child = with(|process| {
        let id = process.node.take_id();
        let slot = process.node.family.add_child(id).ok_or(Errno::AGAIN)?;
        process.node.family.members[slot].holds_parent = holds_parent;

        process.last_system_file = None;
        for set in process.descriptors.epoll_sets.values_mut() {
            set.shared_version.get_or_insert(0);
        }
        if !process.descriptors.sockets.is_empty() || process.node.has_mappings {
            process.announce(Request::Fork { child: slot });
        }
        process.link.flush();

        match kernel::fork() {
            Ok(0) => {
                become_child(process, slot, stack)?;
                prepare(process);
                Ok(None)
            }
            Ok(real_id) => {
                process.node.family.members[slot].real_id = real_id as u32;
                process.node.save();
                Ok(Some(id))
            }
            Err(Errno(code)) => link::refuse(format_args!(
                "cannot start a process, because the real `fork` has failed with the error {code}"
            )),
        }
    })?;

    let Some(id) = child else {
        return Ok(0);
    };

    if holds_parent {
        wait_for_release(id, stack)?;
    }
    Ok(id as usize)
}

/// No signal ends this wait.
fn wait_for_release(child: ThreadId, stack: Option<Kept<StackTop>>) -> Result<()> {
    let read_child =
        || with(|process| process.node.family.find(child).copied()).unwrap_or_default();

    while read_child().holds_parent && read_child().is_alive() {
        threads::block(Wait::Child, None, ClockKind::Monotonic);
    }

    if let Some((stack, (index, value))) = stack.zip(read_child().change_of_stack) {
        let mut words = stack.read()?;
        words[usize::from(index)] = value;
        stack.write(words)?;
    }
    Ok(())
}

fn become_child(process: &mut Process, slot: Slot, stack: Option<Kept<StackTop>>) -> Result<()> {
    let blocked_signals = process.running_thread().blocked_signals;
    turns::wait_for_baton(process, slot);

    let awaited = process
        .threads
        .by_id
        .values()
        .filter_map(|thread| thread.awaited);
    let spares: Vec<i32> = awaited.filter(|one| link::SPARES.contains(one)).collect();

    *process = Process {
        descriptors: take(&mut process.descriptors),
        mappings: take(&mut process.mappings),
        timers: process.timers.take_for_child(),
        heritage: take(&mut process.heritage),
        real_anchors: take(&mut process.real_anchors),
        fault_action: process.fault_action,
        child_action: process.child_action,
        ..Process::new(Box::clone(&process.node), process.batons)
    };
    process.running_thread().blocked_signals = blocked_signals;

    if let Some(place) = stack {
        let at_start = place.read()?;
        process.borrowed_stack = Some(Box::new(BorrowedStack { place, at_start }));
    }
    for spare in spares {
        process.free_spare(spare);
    }

    let member = *process.member();
    process.introduce(&member);

    kernel::trap_system_calls().expect("the parent traps its calls too");
    turns::catch_up(process);
    Ok(())
}

pub(crate) fn exit(code: i32) -> ! {
    with(|process| {
        prepare_end(process);

        let node = &process.node;
        if process.slot != FIRST || !node.family.has_others() || code != 0 {
            return;
        }

        if node.settings.is_on_host {
            serve_background(process);
        } else if !node.has_read_input && !node.is_asked_to_stop {
            link::refuse(format_args!(
                "exits and leaves a process in the background, which atropos cannot simulate: let \
                 the program run in the foreground"
            ));
        }
    });

    with(kill_others);
    kernel::exit_process(code)
}

/// Ends the process by the default action of `signal`.
pub(crate) fn die(process: &mut Process, signal: i32) -> ! {
    if signal == SIGKILL {
        process.link.say(format_args!("kills"));
    }

    // The simulator reports only the end of the first process, and a parent can hide a crash.
    if process.slot != FIRST && SIGNALS_OF_CRASHES.contains(&signal) {
        let id = process.id;
        let line = format_args!("log atropos: the process {id} was killed by the signal {signal}");
        process.link.say(line);
    }
    prepare_end(process);
    kill_others(process);

    let _ = kernel::set_signal_action(signal, SignalAction::default());
    kernel::set_signal_mask(0);

    let _ = kernel::raise(&SignalInformation {
        signal,
        ..SignalInformation::default()
    });
    unreachable!("the signal has ended the process");
}

fn prepare_end(process: &mut Process) {
    futex::abandon_all_mutexes(process);

    if let Some(stack) = process.borrowed_stack.take() {
        let words = (0..=u8::MAX).zip(stack.place.read().unwrap_or(stack.at_start));
        let mut changes =
            words.filter(|(index, word)| stack.at_start[usize::from(*index)] != *word);
        process.member().change_of_stack = changes.next();
    }

    process.link.close();
    process.node.save();
}

/// The end of the first real process is the end of the node.
fn kill_others(process: &mut Process) {
    if process.slot == FIRST {
        for other in process.node.family.list_others() {
            let _ = kernel::kill(other.real_id as usize);
        }
    }
}

/// Only the first process can run the others. So it stays until they have ended, without a thread, a
/// descriptor or an id.
fn serve_background(process: &mut Process) {
    descriptors::close_unreserved(0, u32::MAX, 0).expect("the range is valid");
    for spare in link::SPARES {
        process.free_spare(spare);
    }

    process.descriptors = descriptors::Descriptors::default();
    process.timers = Timers::default();
    process.scheduler = Scheduler::new(process.id, 0, false);

    let real_id = process.member().real_id;
    process.node.family.end(FIRST);
    process.announce(Request::EndProcess {
        process: FIRST,
        real_id,
    });
    process.link.say(format_args!("detaches"));

    while process.node.family.has_others() {
        turns::wait_for_work(process);
    }
}
