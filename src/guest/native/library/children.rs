//! Waits for the end of a child.

use crate::kernel::{self, Errno, Result};
use crate::layouts::{SignalInformation, Usage};
use crate::model::family::Member;
use crate::model::scheduler::{ThreadId, Wait, Wakeup};
use crate::model::spin::Poll;
use crate::pointer::Pointer;
use crate::signals;
use crate::state::{Process, with};
use crate::threads;
use crate::wire::Signal;
use crate::wire::linux::{
    CLD_EXITED, CLD_KILLED, P_ALL, P_PGID, P_PID, SA_NOCLDWAIT, SIG_IGN, SIGCHLD, SIGKILL, WNOHANG,
    WNOWAIT,
};

/// The target that selects all children.
const ANY: i32 = -1;

/// `target` is the id of a child, -1 for all, 0 for the own group, or else the negative id of a group.
pub(crate) fn wait4(
    target: i32,
    status: Pointer<'_, i32>,
    options: i32,
    usage: Pointer<'_, Usage>,
) -> Result {
    let Some((id, ended)) = wait_for_child(target, options, true)? else {
        return Ok(0);
    };

    status.write_optional(ended);
    usage.write_optional(Usage::default());
    Ok(id as usize)
}

pub(crate) fn waitid(
    kind: i32,
    id: i32,
    child: Pointer<'_, SignalInformation>,
    options: i32,
    usage: Pointer<'_, Usage>,
) -> Result {
    let target = match (kind, id) {
        (P_ALL, _) => ANY,
        (P_PID, 1..) => id,
        (P_PGID, 0..) => -id,
        _ => return Err(Errno::INVAL),
    };

    let ended = wait_for_child(target, options, options & WNOWAIT == 0)?;
    let describe =
        |(id, status)| with(|process| signals::describe(process, create_signal(id, status)));

    child.write_optional(ended.map(describe).unwrap_or_default());
    usage.write_optional(Usage::default());
    Ok(0)
}

/// Completes the SIGCHLD of a child that has ended.
pub(crate) fn add_status(process: &mut Process, signal: &mut Signal) {
    if let Ok(Some((id, status))) = find_ended_child(process, signal.sender.cast_signed(), false) {
        *signal = create_signal(id, status);
    }
}

/// A parent that ignores SIGCHLD never waits for its children.
pub(crate) fn forget_ignored_children(process: &mut Process) {
    let action = *process.find_action(SIGCHLD);
    if action.handler == SIG_IGN || action.flags & SA_NOCLDWAIT != 0 {
        while let Ok(Some(_)) = find_ended_child(process, ANY, true) {}
    }
}

fn create_signal(child: ThreadId, status: i32) -> Signal {
    let (code, value) = match status & 0x7f {
        0 => (CLD_EXITED, status >> 8),
        signal => (CLD_KILLED, signal),
    };

    Signal {
        number: SIGCHLD,
        code,
        sender: child,
        value: value as u64,
    }
}

fn wait_for_child(mut target: i32, options: i32, forgets: bool) -> Result<Option<(ThreadId, i32)>> {
    if target == 0 {
        target = -with(|process| process.member().group).cast_signed();
    }
    let mut wakeup = Wakeup::Event;

    loop {
        if let Some(ended) = with(|process| find_ended_child(process, target, forgets))? {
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
    target: i32,
    forgets: bool,
) -> Result<Option<(ThreadId, i32)>> {
    let is_wanted = |member: &&mut Member| member.parent == process.id && member.is_target(target);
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
        .get_or_insert_with(|| kernel::wait_for_child(real_id as usize));
    if forgets {
        *child = Member::default();
    }

    if status & 0x7f == SIGKILL {
        process.link.say(format_args!("killed"));
    }
    Ok(Some((id, status)))
}
