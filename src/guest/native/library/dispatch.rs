//! Decides for each system call whether it is simulated, forwarded or refused.

use crate::call::Call;
use crate::kernel::{Errno, Result};
use crate::model::scheduler::Checkpoint;
use crate::model::timers::TimerId;
use crate::numbers::*;
use crate::state::with;
use crate::traps::Context;
use crate::{descriptors, futex, host, link, processes, readiness, signals, threads, time};

pub(crate) fn handle_call(call: &Call, context: &mut Context) -> Result {
    if is_forwarded(call.number()) {
        return call.forward();
    }

    with(|process| process.running_thread().blocked_signals = context.blocked_signals);
    threads::pass_checkpoint(Checkpoint::SystemCall);

    loop {
        let result = simulate(call, context);

        match (result, signals::deliver()) {
            (Err(Errno::RESTART), true) => {}
            (Err(Errno::RESTART), false) => return Err(Errno::INTR),
            _ => return result,
        }
    }
}

pub(crate) fn refuse_call(call: &Call, remedy: &str) -> ! {
    let name = find_name(call.number())
        .unwrap_or_default()
        .to_ascii_lowercase();
    link::refuse(format_args!(
        "calls `{name}`, which atropos cannot simulate: {remedy}"
    ))
}

/// These calls never wait for the node, and their results depend only on the program and its files.
#[rustfmt::skip]
fn is_forwarded(number: usize) -> bool {
    matches!(
        number,
        // Memory.
        BRK | MMAP | MUNMAP | MREMAP | MPROTECT | MADVISE | MSYNC | MINCORE | MLOCK | MLOCK2 | MUNLOCK
        | MLOCKALL | MUNLOCKALL | MEMBARRIER | PKEY_MPROTECT | MEMFD_CREATE
        // Files.
        | STAT | FSTAT | LSTAT | NEWFSTATAT | STATX | STATFS | FSTATFS | ACCESS | FACCESSAT
        | FACCESSAT2 | READLINK | READLINKAT | GETDENTS | GETDENTS64 | GETCWD | CHDIR | FCHDIR | CREAT
        | LSEEK | PWRITE64 | PREADV | PWRITEV | TRUNCATE | FTRUNCATE | FALLOCATE | FADVISE64
        | READAHEAD | MKDIR | MKDIRAT | RMDIR | RENAME | RENAMEAT | RENAMEAT2 | LINK | LINKAT | UNLINK
        | UNLINKAT | SYMLINK | SYMLINKAT | CHMOD | FCHMOD | FCHMODAT | CHOWN | FCHOWN | LCHOWN
        | FCHOWNAT | UMASK | UTIME | UTIMES | UTIMENSAT | GETXATTR | LGETXATTR | FGETXATTR | LISTXATTR
        | LLISTXATTR | FLISTXATTR
        // Descriptors within the node.
        | PIPE | PIPE2 | SOCKETPAIR | EVENTFD | EVENTFD2 | EPOLL_CREATE | EPOLL_CREATE1 | GETSOCKNAME
        | GETPEERNAME | GETSOCKOPT | SETSOCKOPT
        // The user and the limits.
        | GETUID | GETEUID | GETGID | GETEGID | GETRESUID | GETRESGID | GETGROUPS | CAPGET | GETRLIMIT
        | SETRLIMIT
    )
}

fn simulate(call: &Call, context: &mut Context) -> Result {
    match call.number() {
        FUTEX => futex::futex(call),
        CLONE => processes::clone(call, context),
        SCHED_YIELD => threads::yield_now(),
        SET_TID_ADDRESS => threads::set_end_marker(call),
        GETTID => Ok(with(|process| process.scheduler.running()) as usize),
        EXIT => threads::exit_thread(call.int(0)),

        READ | READV | PREAD64 | RECVFROM | RECVMSG => descriptors::read(call),
        WRITE | WRITEV => descriptors::write(call),
        CLOSE => descriptors::close(call),
        CLOSE_RANGE => descriptors::close_range(call),
        DUP2 | DUP3 => descriptors::replace(call),
        FCNTL | FLOCK => descriptors::control(call),
        DUP | IOCTL => descriptors::check_access(call.int(0)).and_then(|_| call.forward()),

        POLL => readiness::poll(call),
        PPOLL => readiness::ppoll(call),
        SELECT | PSELECT6 => readiness::select(call),
        EPOLL_WAIT | EPOLL_PWAIT | EPOLL_PWAIT2 => readiness::epoll_wait(call),
        EPOLL_CTL | SHUTDOWN => readiness::forward_change(call),

        CLOCK_GETTIME => time::clock_gettime(call),
        CLOCK_GETRES => time::clock_getres(call),
        GETTIMEOFDAY => time::gettimeofday(call),
        TIME => time::time(call),
        TIMES => time::times(call),
        NANOSLEEP => time::nanosleep(call),
        CLOCK_NANOSLEEP => time::clock_nanosleep(call),
        TIMERFD_CREATE => time::timerfd_create(call),
        TIMERFD_SETTIME => time::timerfd_settime(call),
        TIMERFD_GETTIME => time::get_timer(TimerId::Descriptor(call.int(0)), call.pointer(1), 1),
        TIMER_CREATE => time::timer_create(call),
        TIMER_SETTIME => time::timer_settime(call),
        TIMER_GETTIME => time::get_timer(TimerId::Posix(call.int(0)), call.pointer(1), 1),
        TIMER_DELETE => time::timer_delete(call),
        SETITIMER => time::setitimer(call),
        GETITIMER => time::get_interval_timer(call.int(0), call.pointer(1)),
        ALARM => time::alarm(call),

        RT_SIGACTION => signals::rt_sigaction(call),
        RT_SIGPROCMASK => signals::rt_sigprocmask(call, context),
        RT_SIGPENDING => signals::rt_sigpending(call),
        RT_SIGTIMEDWAIT => signals::rt_sigtimedwait(call),
        RT_SIGSUSPEND => signals::rt_sigsuspend(call),
        SIGALTSTACK => signals::sigaltstack(call, context),
        PAUSE => signals::pause(),
        KILL => signals::kill(call.int(0), call.int(1)),
        TKILL => signals::kill_thread(call.int(0), call.int(1)),
        TGKILL => signals::kill_thread(call.int(1), call.int(2)),

        FORK | VFORK => processes::fork(),
        EXECVE => processes::execve(call),
        WAIT4 => processes::wait4(call),
        WAITID => processes::waitid(call),
        EXIT_GROUP => processes::exit(call.int(0)),
        // The processes must stay in their real group, through which the simulator kills them.
        GETPID | GETPGRP | GETPGID | GETSID | SETSID => {
            Ok(with(|process| process.node.process_id) as usize)
        }
        GETPPID => Ok(1),

        GETRANDOM => host::getrandom(call),
        UNAME => host::uname(call),
        SYSINFO => host::sysinfo(call),
        SCHED_GETAFFINITY => host::sched_getaffinity(call),
        GETCPU => host::getcpu(call),
        GETRUSAGE => host::write_zeros(call.pointer(1), 144),
        SCHED_GETPARAM => host::write_zeros(call.pointer(1), 4),
        // The kernel returns 20 minus the nice value.
        GETPRIORITY => Ok(20),
        PRLIMIT64 => call.with(0, 0).forward(),
        PRCTL => host::prctl(call),
        OPEN | OPENAT => host::open(call),
        SOCKET => host::socket(call),
        CONNECT => host::connect(call),
        SENDTO | SENDMSG => host::send(call),
        SCHED_GET_PRIORITY_MIN | SCHED_GET_PRIORITY_MAX => call.forward(),

        // These calls change nothing that a simulated program can observe.
        SETPGID | SETPRIORITY | SCHED_SETAFFINITY | SCHED_SETPARAM | SCHED_SETSCHEDULER
        | SCHED_GETSCHEDULER | SET_ROBUST_LIST | TIMER_GETOVERRUN | FSYNC | FDATASYNC | SYNC
        | SYNCFS | SYNC_FILE_RANGE => Ok(0),

        // The end of the trap would reset the rights of a new key. Programs expect that none is left.
        PKEY_ALLOC => Err(Errno::NOSPC),
        // Libraries try these calls first, and then use older ones.
        CLONE3 | RSEQ | OPENAT2 | PIDFD_OPEN | SENDFILE | SPLICE | COPY_FILE_RANGE | PREADV2
        | PWRITEV2 | GET_MEMPOLICY | SET_MEMPOLICY | MBIND | SCHED_GETATTR | SCHED_SETATTR => {
            Err(Errno::NOSYS)
        }
        IO_URING_SETUP => deny(format_args!("`io_uring_setup`"), Errno::NOSYS),
        number if find_name(number).is_none() => {
            deny(format_args!("the system call {number}"), Errno::NOSYS)
        }

        BIND | LISTEN | ACCEPT | ACCEPT4 | SENDMMSG | RECVMMSG => {
            refuse_call(call, host::NO_NETWORK)
        }
        SIGNALFD | SIGNALFD4 => refuse_call(call, "use a handler or `sigwait`"),
        _ => refuse_call(
            call,
            "remove the call, or turn off the feature that needs it",
        ),
    }
}

/// Some programs can do without the call. If this one ends instead, the simulator names the call.
pub(crate) fn deny(call: core::fmt::Arguments<'_>, error: Errno) -> Result {
    with(|process| process.link.say(format_args!("denied {call}")));
    Err(error)
}
