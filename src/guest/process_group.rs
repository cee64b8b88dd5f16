//! A child and all processes that it has started.

use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::Once;

use rustix::io::{ioctl_fionbio, retry_on_intr};
use rustix::process::{
    Pid, Resource, Signal, WaitId, WaitIdOptions, getrlimit, kill_process, kill_process_group,
    setrlimit, waitid,
};

use super::End;

/// Dropping the group kills its processes.
pub(super) struct ProcessGroup {
    leader: Box<dyn Leader>,
    #[cfg(target_os = "linux")]
    lifeline: Option<super::lifeline::Lifeline>,
}

/// The first process of a group. It stays a zombie until `reap`, so that no other process gets its id.
pub(super) trait Leader: Send + Sync {
    fn pid(&self) -> Pid;

    fn find_end(&self) -> Option<End>;

    fn reap(&mut self);
}

/// The simulator's ends of the streams of a child. They never block.
pub(super) struct Pipes {
    pub(super) stdin: PipeWriter,
    pub(super) stdout: PipeReader,
    pub(super) stderr: PipeReader,
}

impl Pipes {
    /// Also returns the child's stdin, stdout and stderr.
    pub(super) fn create() -> io::Result<(Pipes, [OwnedFd; 3])> {
        raise_limit_of_open_files();

        let (input, stdin) = io::pipe()?;
        let (stdout, output) = io::pipe()?;
        let (stderr, errors) = io::pipe()?;

        ioctl_fionbio(&stdin, true)?;
        ioctl_fionbio(&stdout, true)?;
        ioctl_fionbio(&stderr, true)?;

        let pipes = Pipes {
            stdin,
            stdout,
            stderr,
        };
        Ok((pipes, [input.into(), output.into(), errors.into()]))
    }
}

impl ProcessGroup {
    pub(super) fn spawn(command: &mut Command) -> io::Result<(Self, Pipes)> {
        let (pipes, streams) = Pipes::create()?;
        Ok((Self::spawn_with(command, streams)?, pipes))
    }

    /// The stdin of the child is a socket, which can carry descriptors. Also returns a copy of its end.
    #[cfg(target_os = "linux")]
    pub(super) fn spawn_with_socket(
        command: &mut Command,
    ) -> io::Result<(Self, Pipes, std::os::unix::net::UnixStream)> {
        let (mut pipes, [_, stdout, stderr]) = Pipes::create()?;
        let (socket, stdin) = std::os::unix::net::UnixStream::pair()?;

        socket.set_nonblocking(true)?;
        pipes.stdin = OwnedFd::from(socket.try_clone()?).into();

        let group = Self::spawn_with(command, [stdin.into(), stdout, stderr])?;
        Ok((group, pipes, socket))
    }

    /// In a group of its own, the child does not get the Ctrl-C of the terminal.
    fn spawn_with(
        command: &mut Command,
        [stdin, stdout, stderr]: [OwnedFd; 3],
    ) -> io::Result<Self> {
        command.stdin(stdin).stdout(stdout).stderr(stderr);
        let child = command.process_group(0).spawn();

        // Otherwise the command would keep the child's ends open.
        command.stdin(Stdio::null());
        command.stdout(Stdio::null());
        command.stderr(Stdio::null());

        Self::adopt(Box::new(Pid::from_child(&child?)))
    }

    /// `leader` already has a group of its own.
    pub(super) fn adopt(leader: Box<dyn Leader>) -> io::Result<Self> {
        #[cfg_attr(not(target_os = "linux"), expect(unused_mut))]
        let mut group = ProcessGroup {
            leader,
            #[cfg(target_os = "linux")]
            lifeline: None,
        };

        #[cfg(target_os = "linux")]
        {
            group.lifeline = Some(super::lifeline::Lifeline::attach(group.leader.pid())?);
        }
        Ok(group)
    }

    #[cfg(target_os = "linux")]
    pub(super) fn pid(&self) -> Pid {
        self.leader.pid()
    }

    pub(super) fn find_end(&self) -> Option<End> {
        self.leader.find_end()
    }

    /// These calls fail only if the processes have ended. The leader may have left its group.
    pub(super) fn kill(&self) {
        let _ = kill_process_group(self.leader.pid(), Signal::KILL);
        let _ = kill_process(self.leader.pid(), Signal::KILL);
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.kill();
        self.leader.reap();
    }
}

/// A child of this process.
impl Leader for Pid {
    fn pid(&self) -> Pid {
        *self
    }

    fn find_end(&self) -> Option<End> {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let status = waitid(WaitId::Pid(self.pid()), options).ok()??;

        let signal = status.terminating_signal().map(End::Signal);
        status.exit_status().map(End::Exit).or(signal)
    }

    fn reap(&mut self) {
        let _ = retry_on_intr(|| waitid(WaitId::Pid(*self), WaitIdOptions::EXITED));
    }
}

/// Each node takes five descriptors, and a sweep has a cluster on each thread.
fn raise_limit_of_open_files() {
    /// The most that macOS permits.
    const OPEN_FILES: u64 = 10_240;
    static RAISED: Once = Once::new();

    RAISED.call_once(|| {
        let mut limit = getrlimit(Resource::Nofile);
        let wanted = limit.maximum.unwrap_or(u64::MAX).min(OPEN_FILES);
        limit.current = limit.current.map(|current| current.max(wanted));

        // A start that then lacks a descriptor says so.
        let _ = setrlimit(Resource::Nofile, limit);
    });
}
