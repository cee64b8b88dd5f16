//! Locks of files. They are real, so the kernel knows their owners.

use crate::kernel::{self, Errno, LockCommand, Result};
use crate::layouts::FileLock;
use crate::model::clock::MILLISECOND;
use crate::state::{Process, with};
use crate::structures::Word;
use crate::wire::linux::{
    F_GETLK, F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW, F_SETLK, F_SETLKW, F_UNLCK, LOCK_NB,
};
use crate::wire::requests;
use crate::{groups, host, link, root, threads};

pub(crate) fn flock(descriptor: i32, operation: i32) -> Result {
    root::unshare_descriptor(descriptor)?;

    let attempt = || kernel::lock_file(descriptor, operation | LOCK_NB);
    match operation & LOCK_NB {
        0 => wait_for_lock(attempt),
        _ => attempt(),
    }
}

/// Returns `None` unless `command` of `fcntl` tests a lock, or waits for one.
pub(crate) fn control(descriptor: i32, command: i32, argument: Word<'_>) -> Option<Result> {
    if [F_SETLK, F_SETLKW, F_OFD_SETLK, F_OFD_SETLKW].contains(&command)
        && let Err(error) = root::unshare_descriptor(descriptor)
    {
        return Some(Err(error));
    }

    let test = |command| {
        let mut lock: FileLock = argument.pointer().read()?;
        kernel::control_lock(descriptor, command, &mut lock)?;

        let is_taken = lock.kind != F_UNLCK && lock.owner > 0;
        if is_taken {
            lock.owner = groups::hide_real_id(lock.owner.cast_unsigned()).cast_signed();
        }
        argument.pointer().write(lock)
    };

    match command {
        F_GETLK => Some(test(LockCommand::Test)),
        F_OFD_GETLK => Some(test(LockCommand::TestForFile)),
        F_SETLKW => Some(
            argument
                .pointer()
                .read()
                .and_then(|lock| take_for_process(descriptor, lock)),
        ),
        F_OFD_SETLKW => Some(argument.pointer().read().and_then(|mut lock| {
            wait_for_lock(|| kernel::control_lock(descriptor, LockCommand::TakeForFile, &mut lock))
        })),
        _ => None,
    }
}

/// Only for these locks, Linux detects deadlocks (`man 2 fcntl_locking`).
fn take_for_process(descriptor: i32, lock: FileLock) -> Result {
    let mut has_waited = false;

    let result = wait_for_lock(|| {
        let result = kernel::control_lock(descriptor, LockCommand::Take, &mut { lock });
        if result != Err(Errno::AGAIN) {
            return result;
        }

        let mut obstacle = lock;
        kernel::control_lock(descriptor, LockCommand::Test, &mut obstacle)?;

        let owner = obstacle.owner.cast_unsigned();
        has_waited = true;
        with(|process| report_wait(process, owner)).and(result)
    });

    if has_waited {
        with(|process| report_wait(process, 0))?;
    }
    result
}

/// Fails if the wait has closed a cycle.
fn report_wait(process: &mut Process, owner: u32) -> Result<()> {
    let waiter = process.member().real_id;
    process.request(requests::AwaitLock { waiter, owner })
}

/// The owner can be another program of the host, whose calls this one does not see.
fn wait_for_lock(mut attempt: impl FnMut() -> Result) -> Result {
    let has_others = with(|process| process.node.family.has_others());

    loop {
        match attempt() {
            Err(Errno::AGAIN) if has_others || host::is_simulated() => {}
            Err(Errno::AGAIN) => link::refuse(format_args!(
                "waits for the lock of a file, which atropos cannot simulate: give each node its \
                 own files, such as in `TMPDIR`"
            )),
            result => return result,
        }

        threads::sleep_before_retry(MILLISECOND)?;
    }
}
