//! Sends signals to `atropos`, whatever signals the test program has inherited.
#![cfg(unix)]

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

pub use rustix::process::Signal;
use rustix::process::{Pid, kill_process};

/// A script starts background jobs with SIGINT ignored, and `nohup` ignores SIGHUP. Children
/// inherit ignored and blocked signals, and a shell cannot restore them.
#[allow(unsafe_code)]
pub fn restore_default_signals(command: &mut Command) {
    let restore = || {
        // SAFETY: all pointers refer to `none`, which `sigemptyset` initializes.
        unsafe {
            for signal in [libc::SIGHUP, libc::SIGINT, libc::SIGTERM] {
                libc::signal(signal, libc::SIG_DFL);
            }

            let mut none = std::mem::zeroed();
            libc::sigemptyset(&mut none);
            libc::sigprocmask(libc::SIG_SETMASK, &none, std::ptr::null_mut());
        }
        io::Result::Ok(())
    };

    // SAFETY: `restore` calls only async-signal-safe functions.
    unsafe { command.pre_exec(restore) };
}

pub fn send_signal(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).unwrap();
}
