//! A child and all processes that it has started.

use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::sync::Once;

use rustix::io::ioctl_fionbio;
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
    #[cfg(target_os = "linux")]
    processor: Option<std::rc::Rc<super::processor::Processor>>,
}

/// The first process of a group. It stays a zombie until `reap`, so that no other process gets its id.
pub(super) trait Leader {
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
    /// In a group of its own, the child does not get the Ctrl-C of the terminal.
    pub(super) fn spawn(mut command: Command) -> io::Result<(Self, Pipes)> {
        let (pipes, [stdin, stdout, stderr]) = Pipes::create()?;
        command.stdin(stdin).stdout(stdout).stderr(stderr);

        let child = command.process_group(0).spawn()?;
        Ok((Self::adopt(Box::new(child))?, pipes))
    }

    /// `leader` already has a group of its own.
    pub(super) fn adopt(leader: Box<dyn Leader>) -> io::Result<Self> {
        #[cfg_attr(not(target_os = "linux"), expect(unused_mut))]
        let mut group = ProcessGroup {
            leader,
            #[cfg(target_os = "linux")]
            lifeline: None,
            #[cfg(target_os = "linux")]
            processor: None,
        };

        #[cfg(target_os = "linux")]
        {
            group.lifeline = Some(super::lifeline::Lifeline::attach(group.leader.pid())?);
        }
        Ok(group)
    }

    /// Call this function before the first turn, and only if one thread of the group runs at a time.
    pub(super) fn share_processor(&mut self) {
        #[cfg(target_os = "linux")]
        if let Some(processor) = super::processor::Processor::claim() {
            processor.admit(self.leader.pid());
            self.processor = Some(processor);
        }
    }

    pub(super) fn find_end(&self) -> Option<End> {
        self.leader.find_end()
    }

    /// These calls fail only if the processes have ended. The leader may have left its group.
    pub(super) fn kill(&mut self) {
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

impl Leader for Child {
    fn pid(&self) -> Pid {
        Pid::from_child(self)
    }

    fn find_end(&self) -> Option<End> {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let status = waitid(WaitId::Pid(self.pid()), options).ok()??;

        let signal = status.terminating_signal().map(End::Signal);
        status.exit_status().map(End::Exit).or(signal)
    }

    fn reap(&mut self) {
        let _ = self.wait();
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
