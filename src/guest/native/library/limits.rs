//! The limits of resources and the settings of scheduling. Servers adapt to them, so they must not be
//! those of the real machine. Only the limits of memory and of open files have an effect.

use alloc::vec::Vec;

use crate::denials::log_failure;
use crate::host::count_processors;
use crate::kernel::{self, Errno, Result};
use crate::layouts::Time;
use crate::model::clock::{MILLISECOND, split_time};
use crate::model::scheduler::ThreadId;
use crate::pointer::Pointer;
use crate::state::{Process, with};
use crate::wire::linux::{
    RLIM_INFINITY, RLIM_NLIMITS, RLIMIT_AS, RLIMIT_CORE, RLIMIT_DATA, RLIMIT_FSIZE, RLIMIT_MEMLOCK,
    RLIMIT_NICE, RLIMIT_NOFILE, RLIMIT_NPROC, RLIMIT_RTPRIO, RLIMIT_SIGPENDING, RLIMIT_STACK,
    SCHED_FIFO, SCHED_RR,
};

/// The descriptors of the library lie below this limit.
const USUAL_OPEN_FILES: u64 = 1_024;

/// The values are those that most shells have.
pub(crate) fn list_first_limits() -> Vec<[u64; 2]> {
    let find_limits = |resource| match resource {
        RLIMIT_STACK => [8 << 20, RLIM_INFINITY],
        RLIMIT_CORE => [0, RLIM_INFINITY],
        RLIMIT_NPROC | RLIMIT_SIGPENDING => [65_536; 2],
        RLIMIT_NOFILE => [USUAL_OPEN_FILES, 65_536],
        RLIMIT_MEMLOCK => [8 << 20; 2],
        RLIMIT_NICE | RLIMIT_RTPRIO => [0; 2],
        _ => [RLIM_INFINITY; 2],
    };

    (0..RLIM_NLIMITS).map(find_limits).collect()
}

/// With a lower hard limit, runs only differ from those on other machines.
pub(crate) fn set_first_real_limits() {
    let limits = list_first_limits();
    for resource in [RLIMIT_STACK, RLIMIT_CORE, RLIMIT_NOFILE] {
        let _ = kernel::set_limit(resource, limits[resource][0]);
    }
}

pub(crate) fn control_limit(
    id: i32,
    resource: u32,
    new: Option<[u64; 2]>,
    old: Option<Pointer<'_, [u64; 2]>>,
) -> Result {
    let resource = resource as usize;
    let (own, current) =
        with(|process| (process.id, process.heritage.limits.get(resource).copied()));
    let current = current.ok_or(Errno::INVAL)?;

    if id != 0 && id.cast_unsigned() != own {
        return check_thread(id).and(Err(Errno::PERM));
    }

    if let Some(new @ [soft, hard]) = new {
        match resource {
            _ if soft > hard => return Err(Errno::INVAL),
            _ if hard > current[1] => return Err(Errno::PERM),
            RLIMIT_NOFILE => kernel::set_limit(resource, soft.max(USUAL_OPEN_FILES))?,
            RLIMIT_DATA | RLIMIT_STACK | RLIMIT_AS => kernel::set_limit(resource, soft)?,
            _ => 0,
        };
        with(|process| process.heritage.limits[resource] = new);

        match resource {
            RLIMIT_FSIZE if soft != RLIM_INFINITY => {
                log_failure(format_args!("to limit the size of its files"))
            }
            RLIMIT_NOFILE if soft < USUAL_OPEN_FILES => {
                log_failure(format_args!(
                    "to allow fewer than {USUAL_OPEN_FILES} open files"
                ));
            }
            _ => {}
        }
    }

    if let Some(old) = old {
        old.write_optional(current);
    }
    Ok(0)
}

/// The kernel returns 20 minus the nice value.
pub(crate) fn getpriority() -> Result {
    Ok((20 - with(|process| process.heritage.niceness)) as usize)
}

/// Linux has a value for each thread, so one thread must not keep another from its own.
pub(crate) fn setpriority(niceness: i32) -> Result {
    if niceness < 0 {
        return Err(Errno::ACCES);
    }

    with(|process| process.heritage.niceness = niceness.min(19));
    Ok(0)
}

pub(crate) fn list_all_processors(count: u32) -> u64 {
    u64::MAX >> (64 - count)
}

pub(crate) fn sched_getaffinity(thread: i32, size: u32, mask: Pointer<'_, u64>) -> Result {
    check_thread(thread).map_err(|_| Errno::SRCH)?;
    if (size as usize) < size_of::<u64>() {
        return Err(Errno::INVAL);
    }

    mask.write(with(|process| {
        process.find_affinity(find_target(process, thread))
    }))?;
    Ok(size_of::<u64>())
}

/// The call has no effect on another process.
pub(crate) fn sched_setaffinity(thread: i32, size: u32, mask: Pointer<'_, u64>) -> Result {
    check_thread(thread).map_err(|_| Errno::SRCH)?;
    if (size as usize) < size_of::<u64>() {
        return Ok(0);
    }

    let mask = mask.read()? & list_all_processors(count_processors());
    if mask == 0 {
        return Err(Errno::INVAL);
    }

    with(|process| {
        let target = find_target(process, thread);

        match process.threads.by_id.get_mut(&target) {
            _ if target == process.id => process.heritage.affinity = mask,
            Some(thread) => thread.affinity = Some(mask),
            None => {}
        }
    });
    Ok(0)
}

fn find_target(process: &Process, thread: i32) -> ThreadId {
    match thread {
        0 => process.scheduler.running(),
        _ => thread.cast_unsigned(),
    }
}

pub(crate) fn sched_getparam(thread: i32, priority: Pointer<'_, i32>) -> Result {
    check_thread(thread)?;
    priority.write(0)
}

/// An ordinary user gets no priority of real time.
pub(crate) fn sched_setscheduler(thread: i32, policy: i32, priority: i32) -> Result {
    check_thread(thread)?;
    match (policy, priority) {
        (SCHED_FIFO | SCHED_RR, 1..=99) => Err(Errno::PERM),
        (SCHED_FIFO | SCHED_RR, _) | (..=-1, _) => Err(Errno::INVAL),
        (_, 0) => Ok(0),
        _ => Err(Errno::INVAL),
    }
}

pub(crate) fn sched_rr_get_interval(thread: i32, slice: Pointer<'_, Time>) -> Result {
    check_thread(thread)?;
    slice.write(split_time(3 * MILLISECOND, 1))
}

/// 0 stands for the running thread.
pub(crate) fn check_thread(id: i32) -> Result {
    let id = u32::try_from(id).map_err(|_| Errno::INVAL)?;
    let exists = with(|process| {
        process.threads.by_id.contains_key(&id) || process.node.family.find(id).is_some()
    });

    // The parent of the first process has the id 1.
    match exists || id <= 1 {
        true => Ok(0),
        false => Err(Errno::SRCH),
    }
}
