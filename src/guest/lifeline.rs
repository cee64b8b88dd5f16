//! Makes Linux kill a group of processes when atropos ends, even after `kill -9`.
//!
//! A child that waits for its turn sees the end of its stdin, but a child in an endless loop does
//! not. So atropos holds both ends of an unused pipe. When the kernel closes one end, it signals the
//! owner of the other end (`O_ASYNC` in fcntl(2)). The owner is the group, and the signal is SIGKILL.

use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};

use rustix::process::Pid;

use super::wire::linux::F_SETSIG;

pub(super) struct Lifeline {
    _ends: (PipeReader, PipeWriter),
}

impl Lifeline {
    pub(super) fn attach(group: Pid) -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;

        for end in [reader.as_fd(), writer.as_fd()] {
            set_option(end, libc::F_SETOWN, -group.as_raw_pid())?;
            set_option(end, F_SETSIG, libc::SIGKILL)?;
            set_option(end, libc::F_SETFL, libc::O_ASYNC)?;
        }

        Ok(Lifeline {
            _ends: (reader, writer),
        })
    }
}

fn set_option(end: BorrowedFd<'_>, option: libc::c_int, value: libc::c_int) -> io::Result<()> {
    // SAFETY: the descriptor is open, and each option above takes an integer, not a pointer.
    #[allow(unsafe_code)]
    let result = unsafe { libc::fcntl(end.as_raw_fd(), option, value) };

    if result == -1 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}
