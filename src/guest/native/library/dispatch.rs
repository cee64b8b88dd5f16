//! Decides for each system call whether it is simulated, forwarded or refused.

use alloc::string::String;

use crate::call::Call;
use crate::kernel::{Errno, Result};
use crate::model::scheduler::Checkpoint;
use crate::model::timers::TimerId;
use crate::numbers::*;
use crate::state::with;
use crate::traps::Context;
use crate::{
    descriptors, exec, files, folders, futex, host, link, memory, paths, processes, readiness,
    signals, sockets, status, threads, time,
};

pub(crate) fn handle_call(call: &Call, context: &mut Context) -> Result {
    if is_forwarded(call.number()) {
        return call.forward();
    }
    // Allocators make these calls while they hold a lock that only spins.
    if matches!(call.number(), MMAP | MUNMAP | MREMAP | MPROTECT) {
        return memory::change_mappings(call);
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
    let name = name_call(call);
    link::refuse(format_args!(
        "calls `{name}`, which atropos cannot simulate: {remedy}"
    ))
}

fn name_call(call: &Call) -> String {
    let name = find_name(call.number()).unwrap_or_default();
    name.to_ascii_lowercase()
}

/// These calls never wait for the node, and their results depend only on the program and its files.
#[rustfmt::skip]
fn is_forwarded(number: usize) -> bool {
    matches!(
        number,
        // Memory.
        BRK | MADVISE | MINCORE | MEMBARRIER | PKEY_MPROTECT | MEMFD_CREATE
        // Files.
        | LSEEK | PREADV | FADVISE64 | READAHEAD | UMASK
        // Descriptors within the node.
        | PIPE | PIPE2 | SOCKETPAIR | EVENTFD | EVENTFD2
        // The user.
        | GETUID | GETEUID | GETGID | GETEGID | GETRESUID | GETRESGID | GETGROUPS | CAPGET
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
        WRITE | WRITEV | SENDTO | SENDMSG => descriptors::write(call),
        PWRITE64 | PWRITEV => descriptors::write_at(call),
        SENDFILE => descriptors::sendfile(call),
        CLOSE => descriptors::close(call),
        CLOSE_RANGE => descriptors::close_range(call),
        DUP => descriptors::duplicate(call),
        DUP2 | DUP3 => descriptors::replace(call),
        FCNTL | FLOCK => descriptors::control(call),
        IOCTL => descriptors::ioctl(call),

        OPEN | OPENAT | CREAT => files::open(call),
        TRUNCATE | FTRUNCATE => files::truncate(call),
        FALLOCATE => files::fallocate(call),
        FSYNC | FDATASYNC => files::sync_file(call),
        SYNC | SYNCFS => files::sync_all(),
        MSYNC => memory::msync(call),
        CHMOD | FCHMOD | FCHMODAT | CHOWN | FCHOWN | LCHOWN | FCHOWNAT | UTIME | UTIMES
        | UTIMENSAT => files::change_attributes(call),
        MKDIR | MKDIRAT | RMDIR | RENAME | RENAMEAT | RENAMEAT2 | LINK | LINKAT | UNLINK
        | UNLINKAT | SYMLINK | SYMLINKAT => folders::change_names(call),
        STAT | LSTAT | FSTAT | NEWFSTATAT => status::stat(call),
        STATFS | FSTATFS => status::statfs(call),
        GETDENTS64 => status::getdents64(call),
        ACCESS | FACCESSAT | FACCESSAT2 => paths::forward(call),
        READLINK | READLINKAT => paths::read_link(call),
        GETCWD => paths::getcwd(call),
        CHDIR | FCHDIR => paths::change_folder(call),
        GETXATTR | LGETXATTR | FGETXATTR | LISTXATTR | LLISTXATTR | FLISTXATTR | SETXATTR
        | LSETXATTR | FSETXATTR | REMOVEXATTR | LREMOVEXATTR | FREMOVEXATTR => {
            Err(Errno::OPNOTSUPP)
        }

        SOCKET => sockets::socket(call),
        BIND | LISTEN | CONNECT | ACCEPT | ACCEPT4 | SHUTDOWN | GETSOCKNAME | GETPEERNAME
        | GETSOCKOPT | SETSOCKOPT => sockets::control(call),

        POLL => readiness::poll(call),
        PPOLL => readiness::ppoll(call),
        SELECT | PSELECT6 => readiness::select(call),
        EPOLL_WAIT | EPOLL_PWAIT | EPOLL_PWAIT2 => readiness::epoll_wait(call),
        EPOLL_CREATE | EPOLL_CREATE1 => readiness::epoll_create(call),
        EPOLL_CTL => readiness::epoll_ctl(call),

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
        EXECVE => exec::execve(call),
        WAIT4 => processes::wait4(call),
        WAITID => processes::waitid(call),
        EXIT_GROUP => processes::exit(call.int(0)),
        // The processes must stay in their real group, through which the simulator kills them.
        GETPID | GETPGRP | GETPGID | GETSID | SETSID => Ok(with(|process| process.id) as usize),
        GETPPID => processes::getppid(),

        GETRANDOM => host::getrandom(call),
        UNAME => host::uname(call),
        SYSINFO => host::sysinfo(call),
        SCHED_GETAFFINITY => host::sched_getaffinity(call),
        GETCPU => host::getcpu(call),
        GETRUSAGE => host::write_zeros(call.pointer(1), 144),
        SCHED_GETPARAM => host::write_zeros(call.pointer(1), 4),
        // The kernel returns 20 minus the nice value.
        GETPRIORITY => Ok(20),
        GETRLIMIT | SETRLIMIT | PRLIMIT64 => host::control_limit(call),
        PRCTL => host::prctl(call),
        SCHED_GET_PRIORITY_MIN | SCHED_GET_PRIORITY_MAX => call.forward(),

        // These calls change nothing that a simulated program can observe.
        SETPGID | SETPRIORITY | SCHED_SETAFFINITY | SCHED_SETPARAM | SCHED_SETSCHEDULER
        | SCHED_GETSCHEDULER | IOPRIO_SET | IOPRIO_GET | SET_ROBUST_LIST | TIMER_GETOVERRUN
        | SYNC_FILE_RANGE | MLOCK | MLOCK2 | MUNLOCK | MLOCKALL | MUNLOCKALL => Ok(0),
        // A server that the superuser starts gives up its rights. It keeps those of the real user.
        SETUID | SETGID | SETREUID | SETREGID | SETRESUID | SETRESGID | SETGROUPS => Ok(0),

        // The end of the trap would reset the rights of a new key. Programs expect that none is left.
        PKEY_ALLOC => Err(Errno::NOSPC),
        // Libraries try these calls first, and then use older ones.
        CLONE3 | RSEQ | OPENAT2 | PIDFD_OPEN | STATX | SPLICE | COPY_FILE_RANGE | PREADV2
        | PWRITEV2 | GET_MEMPOLICY | SET_MEMPOLICY | MBIND | SCHED_GETATTR | SCHED_SETATTR => {
            Err(Errno::NOSYS)
        }
        IO_URING_SETUP | IO_SETUP | INOTIFY_INIT | INOTIFY_INIT1 | SENDMMSG | RECVMMSG => {
            deny(format_args!("`{}`", name_call(call)), Errno::NOSYS)
        }
        number if find_name(number).is_none() => {
            deny(format_args!("the system call {number}"), Errno::NOSYS)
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
    with(|process| {
        process.node.has_denied_call = true;
        process.link.say(format_args!("denied {call}"));

        if process.node.settings.is_on_host {
            process.link.say(format_args!(
                "log atropos: the program has tried {call}, which has failed"
            ));
        }
    });
    Err(error)
}
