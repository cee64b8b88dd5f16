//! The start and the end of child processes. `turns` lets them run.

use alloc::boxed::Box;
use core::mem::take;

use crate::call::Call;
use crate::kernel::{self, Errno, Result};
use crate::model::family::{FIRST, Member, SIGCHLD};
use crate::model::scheduler::{ThreadId, Wait, Wakeup};
use crate::model::spin::Poll;
use crate::model::wire::{Request, Slot};
use crate::signals::{SIG_IGN, SIGKILL};
use crate::state::{Process, with};
use crate::threads::{self, CLONE_CHILD_SETTID, CLONE_THREAD};
use crate::traps::Context;
use crate::{link, turns};

const WNOHANG: i32 = 1;

/// `clone(flags, stack, parent_tid, child_tid, tls)`
pub(crate) fn clone(call: &Call, context: &mut Context) -> Result {
    const CLONE_VM: usize = 0x100;
    const CLONE_VFORK: usize = 0x4000;
    const CLONE_CHILD_CLEARTID: usize = 0x0020_0000;
    const EXIT_SIGNAL: usize = 0xff;

    let flags = call.word(0);
    if flags & CLONE_THREAD != 0 {
        return threads::create_thread(call, context);
    }

    // The child of `posix_spawn` can do without the memory of its parent.
    let shared = match flags & CLONE_VFORK {
        0 => 0,
        _ => CLONE_VFORK | CLONE_VM,
    };
    if flags & !(shared | CLONE_CHILD_SETTID | CLONE_CHILD_CLEARTID | EXIT_SIGNAL) != 0 {
        link::refuse(format_args!(
            "calls `clone` with the flags {flags:#x}, which atropos cannot simulate: use threads"
        ));
    }

    let result = fork();
    if result == Ok(0) && call.word(1) != 0 {
        context.set_stack_pointer(call.word(1));
    }
    if result == Ok(0) && flags & CLONE_CHILD_SETTID != 0 {
        call.pointer(3).write_optional(with(|process| process.id));
    }
    result
}

/// The parent continues first, also after `vfork`.
pub(crate) fn fork() -> Result {
    with(|process| {
        let id = process.node.take_id();
        let slot = process.node.family.add_child(id).ok_or(Errno::AGAIN)?;
        if !process.descriptors.sockets.is_empty() || process.node.has_mappings {
            process.announce(Request::Fork { child: slot });
        }
        process.link.flush();

        match kernel::fork() {
            Ok(0) => become_child(process, slot),
            Ok(real_id) => {
                process.node.family.members[slot].real_id = real_id;
                process.node.save();
                Ok(id as usize)
            }
            Err(Errno(code)) => link::refuse(format_args!(
                "cannot start a process, because the real `fork` has failed with the error {code}"
            )),
        }
    })
}

fn become_child(process: &mut Process, slot: Slot) -> Result {
    let blocked_signals = process.running_thread().blocked_signals;
    turns::wait_for_baton(process, slot);

    *process = Process {
        descriptors: take(&mut process.descriptors),
        mappings: take(&mut process.mappings),
        working_folder: take(&mut process.working_folder),
        fault_action: process.fault_action,
        child_action: process.child_action,
        ..Process::new(Box::clone(&process.node), process.batons)
    };
    process.running_thread().blocked_signals = blocked_signals;

    kernel::trap_system_calls().expect("the parent traps its calls too");
    turns::catch_up(process);
    Ok(0)
}

pub(crate) fn getppid() -> Result {
    Ok(with(|process| process.member().parent.max(1)) as usize)
}

/// `wait4(id, status, options, usage)`. An id below 1 selects a group, which has all children.
pub(crate) fn wait4(call: &Call) -> Result {
    let Some((id, status)) = wait_for_child(call.int(0), call.int(2), true)? else {
        return Ok(0);
    };

    call.pointer(1).write_optional(status);
    call.pointer(3).write_optional([0u64; 18]);
    Ok(id as usize)
}

/// `waitid(kind, id, information, options, usage)`
pub(crate) fn waitid(call: &Call) -> Result {
    const P_PID: i32 = 1;
    const WNOWAIT: i32 = 0x0100_0000;
    const CLD_EXITED: i32 = 1;
    const CLD_KILLED: i32 = 2;

    let wanted = if call.int(0) == P_PID { call.int(1) } else { 0 };
    let options = call.int(3);
    let information = match wait_for_child(wanted, options, options & WNOWAIT == 0)? {
        None => [0; 7],
        Some((id, status)) => {
            let (code, value) = match status & 0x7f {
                0 => (CLD_EXITED, status >> 8),
                signal => (CLD_KILLED, signal),
            };
            [SIGCHLD, 0, code, 0, id.cast_signed(), 0, value]
        }
    };

    call.pointer(2).write_optional(information);
    call.pointer(4).write_optional([0u64; 18]);
    Ok(0)
}

fn wait_for_child(wanted: i32, options: i32, forgets: bool) -> Result<Option<(ThreadId, i32)>> {
    let mut wakeup = Wakeup::Event;

    loop {
        if let Some(ended) = with(|process| find_ended_child(process, wanted, forgets))? {
            return Ok(Some(ended));
        }
        if options & WNOHANG != 0 {
            threads::count_poll(Poll::Attempt);
            return Ok(None);
        }
        if wakeup == Wakeup::Signal {
            return Err(Errno::RESTART);
        }

        wakeup = threads::wait(Wait::Child, None);
    }
}

fn find_ended_child(
    process: &mut Process,
    wanted: i32,
    forgets: bool,
) -> Result<Option<(ThreadId, i32)>> {
    let is_wanted = |member: &&mut Member| {
        member.parent == process.id && (wanted <= 0 || member.id.cast_signed() == wanted)
    };
    let children = process.node.family.members.iter_mut().filter(is_wanted);
    let child = children
        .min_by_key(|child| !child.has_ended)
        .ok_or(Errno::CHILD)?;
    if !child.has_ended {
        return Ok(None);
    }

    let Member { id, real_id, .. } = *child;
    let status = *child
        .status
        .get_or_insert_with(|| kernel::wait_for_child(real_id));
    if forgets {
        *child = Member::default();
    }

    if status & 0x7f == SIGKILL {
        process.link.say(format_args!("killed"));
    }
    Ok(Some((id, status)))
}

/// A parent that ignores SIGCHLD never waits for its children.
pub(crate) fn forget_ignored_children(process: &mut Process) {
    const SA_NOCLDWAIT: u64 = 2;

    let action = process.child_action;
    if action.handler == SIG_IGN || action.flags & SA_NOCLDWAIT != 0 {
        while let Ok(Some(_)) = find_ended_child(process, 0, true) {}
    }
}

/// The end of the first process is the end of the node.
pub(crate) fn exit(code: i32) -> ! {
    with(|process| {
        process.link.close();
        process.node.save();
        if process.slot != FIRST {
            return;
        }

        let node = &process.node;
        for other in node.family.list_others() {
            if code == 0 && !node.has_read_input && !node.is_asked_to_stop {
                link::refuse(format_args!(
                    "exits and leaves a process in the background, which atropos cannot \
                     simulate: let the program run in the foreground"
                ));
            }
            let _ = kernel::kill(other.real_id);
        }
    });
    kernel::exit_process(code)
}
