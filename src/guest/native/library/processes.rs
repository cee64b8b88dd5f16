//! The start and the end of processes. `turns` lets them run.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::context::Context;
use crate::kernel::{self, Errno, Result};
use crate::layouts::SignalAction;
use crate::model::clock::ClockKind;
use crate::model::family::FIRST;
use crate::model::scheduler::{Scheduler, ThreadId, Wait};
use crate::model::timers::Timers;
use crate::pointer::Kept;
use crate::state::{self, Process, with};
use crate::structures::CloneRequest;
use crate::threads;
use crate::wire::linux::{
    CLONE_CLEAR_SIGHAND, CLONE_THREAD, CLONE_VFORK, CLONE_VM, CSIGNAL, SIG_IGN, SIGABRT, SIGBUS,
    SIGFPE, SIGILL, SIGKILL, SIGSEGV,
};
use crate::wire::{Slot, requests};
use crate::{descriptors, futex, link, signal_descriptors, turns};

const SIGNALS_OF_CRASHES: [i32; 5] = [SIGILL, SIGABRT, SIGBUS, SIGFPE, SIGSEGV];

/// The frame of `posix_spawn`, and a little more.
pub(crate) type StackTop = [u32; 256];

/// The child of `posix_spawn` would share the memory of its parent. It writes only one word there, if it
/// cannot execute the program: the error, in the frame of its caller.
pub(crate) struct BorrowedStack {
    place: Kept<StackTop>,
    at_start: StackTop,
}

pub(crate) fn clone(request: &CloneRequest, context: &mut Context) -> Result {
    let flags = request.flags();
    if flags & CLONE_THREAD != 0 {
        return threads::create_thread(request, context);
    }

    let holds_parent = flags & CLONE_VFORK != 0;
    let known = match holds_parent {
        true => CSIGNAL | CLONE_CLEAR_SIGHAND | CLONE_VFORK | CLONE_VM,
        false => CSIGNAL | CLONE_CLEAR_SIGHAND,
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

        if flags & CLONE_CLEAR_SIGHAND != 0 {
            child.ignore_only(child.select_signals(|handler| handler == SIG_IGN));
        }
    })?;

    if id != 0 {
        request.write_id_for_parent(id as ThreadId);
    } else {
        context.follow_request(request);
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
    let (id, slot, is_child) = with(|process| {
        let id = process.node.take_id();
        let slot = process.node.family.add_child(id).ok_or(Errno::AGAIN)?;
        process.node.family.members[slot].holds_parent = holds_parent;

        process.last_system_file = None;
        for set in process.descriptors.epoll_sets.values_mut() {
            set.shared_version.get_or_insert(0);
        }
        let node = &process.node;
        if !process.descriptors.sockets.is_empty() || node.has_mappings || node.has_segments {
            process.announce(requests::Fork { child: slot });
        }
        process.link.flush();

        match kernel::fork() {
            Ok(0) => Ok((id, slot, true)),
            Ok(real_id) => {
                process.node.family.members[slot].real_id = real_id as u32;
                Ok((id, slot, false))
            }
            Err(Errno(code)) => link::refuse(format_args!(
                "cannot start a process, because the real `fork` has failed with the error {code}"
            )),
        }
    })?;

    if is_child {
        become_child(slot, stack)?;
        with(prepare);
        return Ok(0);
    }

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

fn become_child(slot: Slot, stack: Option<Kept<StackTop>>) -> Result<()> {
    let spares = with(|process| {
        turns::wait_for_baton(process, slot);

        let threads = process.threads.by_id.values();
        let awaited = threads.filter_map(|thread| thread.awaited);
        Vec::from_iter(awaited.filter(|one| link::SPARES.contains(one)))
    });

    state::replace(|mut parent| {
        let thread = parent.running_thread().copy_for_child();
        parent.heritage.affinity = parent.find_affinity(parent.scheduler.running());

        Process {
            descriptors: parent.descriptors,
            mappings: parent.mappings,
            attachments: parent.attachments,
            timers: parent.timers.take_for_child(),
            heritage: parent.heritage,
            real_anchors: parent.real_anchors,
            actions: parent.actions,
            go: parent.go,
            ..Process::new((parent.node, parent.batons), thread)
        }
    });

    with(|process| {
        if let Some(place) = stack {
            let at_start = place.read()?;
            process.borrowed_stack = Some(Box::new(BorrowedStack { place, at_start }));
        }
        for spare in spares {
            process.free_spare(spare);
        }
        signal_descriptors::renew(process, &signal_descriptors::list(process))?;

        let member = *process.member();
        process.introduce(&member);

        kernel::trap_system_calls().expect("the parent traps its calls too");
        turns::catch_up(process);
        Ok(())
    })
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

    with(leave_node);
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
    leave_node(process);
    die_at_once(signal)
}

/// Needs no state of the library.
pub(crate) fn die_at_once(signal: i32) -> ! {
    let _ = kernel::set_signal_action(signal, SignalAction::default());
    let _ = kernel::get_real_process_id().and_then(|id| kernel::kill(id, signal));
    unreachable!("the signal has ended the process");
}

fn prepare_end(process: &mut Process) {
    process.offer_buffers();
    futex::abandon_all_mutexes(process);

    if let Some(stack) = process.borrowed_stack.take() {
        let words = (0..=u8::MAX).zip(stack.place.read().unwrap_or(stack.at_start));
        let mut changes =
            words.filter(|(index, word)| stack.at_start[usize::from(*index)] != *word);
        process.member().change_of_stack = changes.next();
    }

    process.link.close();
}

/// The end of the first real process is the end of the node.
fn leave_node(process: &mut Process) {
    if process.slot == FIRST {
        for other in process.node.family.list_others() {
            let _ = kernel::kill(other.real_id as usize, SIGKILL);
        }
    }
    turns::leave(process);
}

/// Only the first process watches the others. So it stays until they have ended, without a thread, a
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
    process.announce(requests::EndProcess {
        process: FIRST,
        real_id,
    });
    process.link.say(format_args!("detaches"));

    while process.node.family.has_others() {
        turns::wait_for_work(process);
    }
}
