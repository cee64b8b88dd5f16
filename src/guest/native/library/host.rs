//! Hides the real machine: its name, its processors, its memory and its random numbers.

use crate::call::Call;
use crate::denials::refuse_call;
use crate::kernel::{self, Errno, Result};
use crate::layouts::SystemInformation;
use crate::model::clock::{ClockKind, SECOND};
use crate::model::system_files::{FREE_BYTES, RELEASE, VERSION};
use crate::paths::terminate;
use crate::pointer::{Buffer, Pointer};
use crate::state::with;
use crate::structures::Word;
use crate::wire::MEMORY_BYTES;
use crate::wire::linux::{
    GRND_INSECURE, GRND_NONBLOCK, GRND_RANDOM, PR_GET_NAME, PR_SET_CHILD_SUBREAPER, PR_SET_NAME,
    PR_SET_PDEATHSIG, PR_SET_SECCOMP, PR_SET_SYSCALL_USER_DISPATCH, PR_SET_TSC, SIGRTMAX,
};
use crate::{hooks, time, user};

/// True on a host with a network and a disk. A node of Maelstrom has neither.
pub(crate) fn is_simulated() -> bool {
    with(|process| process.node.settings.is_on_host)
}

/// True on a host with an image.
pub(crate) fn has_root() -> bool {
    with(|process| process.node.settings.has_root)
}

pub(crate) fn count_processors() -> u32 {
    with(|process| process.node.settings.cpus)
}

pub(crate) fn getrandom(buffer: Buffer<'_>, flags: u32) -> Result {
    const KNOWN_FLAGS: u32 = GRND_NONBLOCK | GRND_RANDOM | GRND_INSECURE;

    if flags & !KNOWN_FLAGS != 0 {
        return Err(Errno::INVAL);
    }
    buffer.fill(|bytes| with(|process| process.node.entropy.fill(bytes)))
}

pub(crate) fn uname(target: Pointer<'_, [[u8; 65]; 6]>) -> Result {
    let host_name = with(|process| process.node.settings.host_name);
    let texts: [&[u8]; 6] = [
        b"Linux",
        kernel::view_bytes(&host_name),
        RELEASE.as_bytes(),
        VERSION.as_bytes(),
        b"x86_64",
        b"(none)",
    ];

    target.write(texts.map(|text| {
        let mut field = [0; 65];
        field[..text.len()].copy_from_slice(text);
        field
    }))
}

pub(crate) fn sysinfo(target: Pointer<'_, SystemInformation>) -> Result {
    target.write(SystemInformation {
        uptime_seconds: time::read_clock(ClockKind::Monotonic) / SECOND,
        total_memory: MEMORY_BYTES,
        free_memory: FREE_BYTES,
        memory_unit: 1,
        ..SystemInformation::default()
    })
}

pub(crate) fn getcpu(processor: Pointer<'_, u32>, node: Pointer<'_, u32>) -> Result {
    with(|process| process.running_thread().spin.on_processor_query());

    processor.write_optional(0);
    node.write_optional(0);
    Ok(0)
}

pub(crate) fn prctl(call: &Call, option: i32, arguments: [Word<'_>; 2]) -> Result {
    if let Some(result) = user::control_capabilities(option, arguments) {
        return result;
    }

    let [argument, _] = arguments;
    match option {
        PR_SET_SECCOMP | PR_SET_TSC | PR_SET_SYSCALL_USER_DISPATCH => {
            refuse_call("prctl", "turn off the program's sandbox")
        }
        PR_SET_PDEATHSIG if argument.number() > SIGRTMAX as usize => Err(Errno::INVAL),
        PR_SET_PDEATHSIG => {
            with(|process| process.member().signal_of_orphan = argument.number() as u8);
            Ok(0)
        }
        PR_SET_CHILD_SUBREAPER => {
            with(|process| process.member().adopts_orphans = argument.number() != 0);
            call.forward()
        }
        kernel::OPTION_FOR_HOOKS => Ok(hooks::expose_handlers()),
        PR_SET_NAME => name_thread(call),
        PR_GET_NAME => {
            let name = with(|process| process.running_thread().name);
            argument
                .pointer()
                .write(name.unwrap_or_else(kernel::get_name))
        }
        _ => call.forward(),
    }
}

/// The real name is that of the first thread.
fn name_thread(call: &Call) -> Result {
    let of_process = kernel::get_name();
    call.forward()?;

    with(|process| {
        process.running_thread().name = Some(kernel::get_name());
        match process.scheduler.running() == process.id {
            true => Ok(0),
            false => kernel::set_name(&terminate(&of_process)),
        }
    })
}
