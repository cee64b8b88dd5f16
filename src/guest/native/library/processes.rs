//! Child processes and `execve`, which wrappers need.
//!
//! One process of a node runs at a time: `fork` returns in the parent when the child has ended. A
//! child that has become another program, with the node's unread stdin and its stdout, can take the
//! turns. So the last command of a wrapper needs no `exec`.

use alloc::ffi::CString;
use alloc::string::String;
use alloc::vec::Vec;
use core::ffi::CStr;

use crate::call::Call;
use crate::kernel::{self, Errno, Result, SignalAction};
use crate::link::Link;
use crate::model::clock::SECOND;
use crate::model::scheduler::{Interest, ThreadId};
use crate::signals::{self, SIGCHLD};
use crate::state::{Node, Process, with};
use crate::threads::{self, CLONE_CHILD_SETTID, CLONE_THREAD};
use crate::traps::Context;
use crate::{link, readiness};

pub(crate) const PRELOAD: &[u8] = b"LD_PRELOAD=";
/// The path of [`link::LIBRARY_FILE`].
pub(crate) const LIBRARY_PATH: &[u8] = b"/proc/self/fd/1023";
/// The loader takes this byte for a separator, so it can pad the variable.
pub(crate) const PADDING: u8 = b' ';
const TUNABLES: &[u8] = b"GLIBC_TUNABLES=";
/// With restartable sequences, glibc would read the number of the real processor.
const NO_RSEQ: &[u8] = b"glibc.pthread.rseq=0";
/// The arguments and the environment fill a multiple of this size, so that they move no stack.
const STACK_TOP_BYTES: usize = 16 << 10;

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
        call.pointer(3)
            .write_optional(with(|process| process.node.process_id));
    }
    result
}

pub(crate) fn fork() -> Result {
    let child = with(|process| {
        let child = process.node.take_id();
        process.node.save(&process.link.backlog);
        process.link.flush();
        child
    });

    // The real SIGCHLD must reach no handler. Setting the default action also discards it.
    let action = kernel::get_signal_action(SIGCHLD)?;
    kernel::set_signal_action(SIGCHLD, SignalAction::default())?;

    let forked = kernel::fork();
    let status = forked.map(|real_id| (real_id != 0).then(|| kernel::wait_for_child(real_id)));

    kernel::set_signal_action(SIGCHLD, SignalAction::default())?;
    kernel::set_signal_action(SIGCHLD, action)?;

    match status? {
        Some(status) => with(|process| resume_parent(process, child, status)),
        None => with(|process| become_child(process, child)),
    }
}

fn become_child(process: &mut Process, id: ThreadId) -> Result {
    let blocked_signals = process.running_thread().blocked_signals;
    let node = Node {
        process_id: id,
        is_child: true,
        ..process.node
    };

    *process = Process {
        fault_action: process.fault_action,
        ..Process::new((node, core::mem::take(&mut process.link.backlog)))
    };
    process.running_thread().blocked_signals = blocked_signals;

    kernel::trap_system_calls().expect("the parent traps its calls too");
    Ok(0)
}

fn resume_parent(process: &mut Process, child: ThreadId, status: i32) -> Result {
    let (node, backlog) = Node::load();
    process.link.backlog = backlog;
    process.node = Node {
        process_id: process.node.process_id,
        is_child: process.node.is_child,
        ..node
    };

    process.ended_children.push((child, status));
    readiness::on_change(process);
    signals::post(process, SIGCHLD, None)?;
    Ok(child as usize)
}

/// A helper that waits would keep its parent from running, and the node would seem to hang. A child
/// is the node only if it reads stdin soon.
pub(crate) fn refuse_waiting_helper(process: &Process, deadline: Option<u64>) {
    const MAX_DELAY_OF_START: u64 = 5 * SECOND;

    let node = &process.node;
    let ignores_input = || {
        deadline.is_none_or(|deadline| deadline > node.started + MAX_DELAY_OF_START)
            && kernel::is_any_ready(&mut [Interest::to_read(link::STDIN_READER)])
    };

    if !process.may_take_turns || node.is_child && !node.has_read_input && ignores_input() {
        link::refuse(format_args!(
            "has a child process that waits, but atropos runs one process of a node at a time: use \
             threads, and let a wrapper end with the command of the node, without a pipe"
        ));
    }
}

/// `wait4(id, status, options, usage)`. An id below 1 selects a group, which has all children.
pub(crate) fn wait4(call: &Call) -> Result {
    let (id, status) = find_ended_child(call.int(0), true)?;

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
    let (id, status) = find_ended_child(wanted, call.int(3) & WNOWAIT == 0)?;
    let (code, value) = match status & 0x7f {
        0 => (CLD_EXITED, status >> 8),
        signal => (CLD_KILLED, signal),
    };

    call.pointer(2)
        .write_optional([SIGCHLD, 0, code, 0, id.cast_signed(), 0, value]);
    call.pointer(4).write_optional([0u64; 18]);
    Ok(0)
}

fn find_ended_child(wanted: i32, forgets: bool) -> Result<(ThreadId, i32)> {
    with(|process| {
        let children = &mut process.ended_children;
        let is_wanted = |(id, _): &(ThreadId, i32)| wanted <= 0 || id.cast_signed() == wanted;
        let index = children.iter().position(is_wanted).ok_or(Errno::CHILD)?;

        Ok(if forgets {
            children.remove(index)
        } else {
            children[index]
        })
    })
}

pub(crate) fn exit(code: i32) -> ! {
    with(|process| {
        process.link.close();
        process.node.save(&process.link.backlog);
    });
    kernel::exit_process(code)
}

pub(crate) fn execve(call: &Call) -> Result {
    let path = call.pointer(0).text()?;
    let arguments = call.pointer(1).read_texts()?;
    let environment = call.pointer(2).read_texts()?;

    with(|process| {
        process.node.save(&process.link.backlog);
        process.link.close();

        // The loader reads the cycle counter before the library can trap that.
        kernel::set_cycle_counter(true)?;
        let error = execute(&mut process.link, path, &arguments, &environment);
        kernel::set_cycle_counter(false)?;

        process.link.say(format_args!("hello"));
        Err(error)
    })
}

/// Starts a program with this library. Returns only after an error.
pub(crate) fn execute(link: &mut Link, path: &CStr, arguments: &[&CStr], given: &[&CStr]) -> Errno {
    let mut environment = given.to_vec();
    let preloads = take_list(&mut environment, PRELOAD, LIBRARY_PATH);
    let mut preload = [PRELOAD, LIBRARY_PATH, &preloads].concat();

    // The last value of a tunable counts.
    let others = take_list(&mut environment, TUNABLES, NO_RSEQ);
    let others = others
        .strip_prefix(b":")
        .map_or(Vec::new(), |list| [list, b":"].concat());
    let tunables = CString::new([TUNABLES, &others, NO_RSEQ].concat());
    environment.push(tunables.as_ref().expect("the parts have no zero byte"));

    let texts = arguments.iter().chain(&environment).chain([&path]);
    let size: usize = texts
        .map(|text| text.count_bytes() + 1 + size_of::<usize>())
        .sum();
    preload.resize(
        (size + preload.len()).next_multiple_of(STACK_TOP_BYTES) - size,
        PADDING,
    );

    let preload = CString::new(preload).expect("the parts have no zero byte");
    environment.push(&preload);

    link.say(format_args!(
        "exec {}",
        String::from_utf8_lossy(&make_absolute(path))
    ));
    kernel::execute(path, arguments, &environment)
}

/// Removes a variable with a list, and returns its items other than `own`, each after a colon.
fn take_list(environment: &mut Vec<&CStr>, name: &[u8], own: &[u8]) -> Vec<u8> {
    let mut list = Vec::new();

    environment.retain(|variable| {
        let Some(value) = variable.to_bytes().strip_prefix(name) else {
            return true;
        };

        let items = value.split(|byte| b": ".contains(byte));
        for item in items.filter(|item| !item.is_empty() && *item != own) {
            list.push(b':');
            list.extend_from_slice(item);
        }
        false
    });

    list
}

fn make_absolute(path: &CStr) -> Vec<u8> {
    let path = path.to_bytes();
    if path.starts_with(b"/") {
        return path.to_vec();
    }

    [
        &kernel::get_working_folder().unwrap_or_default(),
        &b"/"[..],
        path,
    ]
    .concat()
}
