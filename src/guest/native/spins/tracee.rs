//! Steps one thread of a program from outside (`man 2 ptrace`), so that nothing touches its stack.
#![allow(unsafe_code)]

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use super::instruction::Registers;
use crate::guest::wire::CODE_OF_SPIN;
use crate::guest::wire::linux::NT_X86_XSTATE;

/// The area of `xsave` up to the last register of AVX-512.
const VECTOR_BYTES: usize = 2_688;
/// These bytes of that area say which registers the processor has cared to save.
const VECTOR_HEADER: std::ops::Range<usize> = 464..576;

/// A stopped thread. Dropping it lets the thread continue as if nothing had happened.
pub(super) struct Tracee {
    id: i32,
    memory: File,
    /// The signal with which the thread continues, or 0.
    signal: i32,
}

impl Tracee {
    /// Returns `None` if the thread is in a system call, or cannot be traced.
    pub(super) fn stop(id: i32) -> Option<Self> {
        let memory = File::open(format!("/proc/{id}/mem")).ok()?;
        let mut tracee = Tracee {
            id,
            memory,
            signal: 0,
        };

        tracee.command(libc::PTRACE_SEIZE, 0)?;
        tracee.command(libc::PTRACE_INTERRUPT, 0)?;
        tracee.wait_for_interruption()?;

        let is_in_call = tracee.read_all_registers()?.orig_rax.cast_signed() >= 0;
        (!is_in_call).then_some(tracee)
    }

    /// Executes one instruction. Returns `None` if the thread has got a signal of its own instead.
    pub(super) fn step(&mut self) -> Option<()> {
        self.command(libc::PTRACE_SINGLESTEP, 0)?;
        self.signal = find_signal(self.wait(0)?);

        let mut information: SignalInformation = [0; 32];
        // SAFETY: the kernel writes a `siginfo_t`.
        unsafe { self.request(libc::PTRACE_GETSIGINFO, 0, &raw mut information) }?;

        let [_, _, code, ..] = information;
        (self.signal == libc::SIGTRAP && code == libc::TRAP_TRACE).then(|| self.signal = 0)
    }

    /// Lets the thread continue in the library's handler of system calls. It must have taken a step.
    pub(super) fn enter_library(mut self) -> Option<()> {
        let mut information: SignalInformation = [0; 32];
        information[..3].copy_from_slice(&[libc::SIGSYS, 0, CODE_OF_SPIN]);

        // SAFETY: the kernel reads a `siginfo_t`.
        unsafe { self.request(libc::PTRACE_SETSIGINFO, 0, &raw mut information) }?;
        self.signal = libc::SIGSYS;
        Some(())
    }

    pub(super) fn read_registers(&self) -> Option<Registers> {
        let all = self.read_all_registers()?;

        Some(Registers {
            next_instruction: all.rip,
            general: [
                all.rax, all.rcx, all.rdx, all.rbx, all.rsp, all.rbp, all.rsi, all.rdi, all.r8,
                all.r9, all.r10, all.r11, all.r12, all.r13, all.r14, all.r15,
            ],
            flags: all.eflags,
            segments: [all.fs_base, all.gs_base],
        })
    }

    pub(super) fn read_vector_registers(&self) -> Option<[u8; VECTOR_BYTES]> {
        let mut bytes = [0; VECTOR_BYTES];
        let mut buffer = libc::iovec {
            iov_base: bytes.as_mut_ptr().cast(),
            iov_len: bytes.len(),
        };

        // SAFETY: the kernel writes at most `iov_len` bytes, and then their number.
        unsafe { self.request(libc::PTRACE_GETREGSET, NT_X86_XSTATE, &raw mut buffer) }?;
        bytes[VECTOR_HEADER].fill(0);
        Some(bytes)
    }

    /// Bytes behind the end of a mapping are 0.
    pub(super) fn read_memory<const N: usize>(&self, address: u64) -> Option<[u8; N]> {
        let mut bytes = [0; N];
        self.memory.read_at(&mut bytes, address).ok()?;
        Some(bytes)
    }

    fn read_all_registers(&self) -> Option<libc::user_regs_struct> {
        // SAFETY: the structure has only integers.
        let mut all: libc::user_regs_struct = unsafe { std::mem::zeroed() };

        // SAFETY: the kernel writes this structure.
        unsafe { self.request(libc::PTRACE_GETREGS, 0, &raw mut all) }?;
        Some(all)
    }

    /// A thread that is exiting never stops. If it leads its process, it does not report its end either.
    fn wait_for_interruption(&mut self) -> Option<()> {
        const ATTEMPTS: usize = 1_000;
        const PAUSE: Duration = Duration::from_micros(50);

        for _ in 0..ATTEMPTS {
            match self.wait(libc::WNOHANG)? {
                0 => std::thread::sleep(PAUSE),
                status => {
                    self.signal = find_signal(status);
                    return (self.signal == 0).then_some(());
                }
            }
        }
        None
    }

    /// Returns the status of a stop, 0 if there is none yet, or `None` at the end of the thread. Its
    /// parent still gets that end.
    fn wait(&self, options: i32) -> Option<i32> {
        let options = options | libc::WSTOPPED | libc::WEXITED | libc::WNOWAIT | libc::__WALL;

        // SAFETY: the structure has only integers and raw pointers.
        let mut report: libc::siginfo_t = unsafe { std::mem::zeroed() };
        // SAFETY: the kernel writes this structure.
        while unsafe {
            libc::waitid(
                libc::P_PID,
                self.id.cast_unsigned(),
                &raw mut report,
                options,
            )
        } != 0
        {
            if std::io::Error::last_os_error().kind() != std::io::ErrorKind::Interrupted {
                return None;
            }
        }

        // SAFETY: each report of `waitid` has a status.
        matches!(report.si_code, 0 | libc::CLD_TRAPPED).then(|| unsafe { report.si_status() })
    }

    /// For the requests that take only a number.
    fn command(&self, request: libc::c_uint, number: usize) -> Option<()> {
        // SAFETY: the kernel does not take the number for an address.
        unsafe { self.request(request, 0, std::ptr::without_provenance_mut::<u8>(number)) }
    }

    /// # Safety
    /// `data` must be what `request` reads or writes.
    unsafe fn request<T>(&self, request: libc::c_uint, detail: usize, data: *mut T) -> Option<()> {
        // SAFETY: the caller vouches for `data`.
        (unsafe { libc::ptrace(request, self.id, detail, data) } == 0).then_some(())
    }
}

impl Drop for Tracee {
    fn drop(&mut self) {
        self.command(libc::PTRACE_DETACH, self.signal as usize);
    }
}

/// `siginfo_t` begins with the signal, an error and a code.
type SignalInformation = [i32; 32];

/// Returns 0 if the stop is an event of `ptrace`, which has its number in the second byte.
fn find_signal(status: i32) -> i32 {
    if status >> 8 == 0 { status } else { 0 }
}
