//! The library's own system calls. The kernel traps each `syscall` instruction outside this file.

use alloc::vec::Vec;
use core::arch::global_asm;
use core::ffi::CStr;
use core::sync::atomic::AtomicU32;

pub(crate) use crate::model::errno::Errno;
use crate::model::scheduler::Interest;
use crate::model::wire::Identity;
use crate::numbers as nr;

pub(crate) type Result<T = usize> = core::result::Result<T, Errno>;

pub(crate) const O_WRONLY: usize = 1;
pub(crate) const O_NONBLOCK: usize = 0o4000;
pub(crate) const O_CLOEXEC: usize = 0o2_000_000;
pub(crate) const O_PATH: usize = 0o10_000_000;

pub(crate) const AT_FDCWD: i32 = -100;
pub(crate) const AT_SYMLINK_NOFOLLOW: usize = 0x100;
pub(crate) const SEEK_SET: usize = 0;
pub(crate) const SEEK_CUR: usize = 1;

const MAX_PATH_BYTES: usize = 4_096;

/// The registers of a thread, in the order of `mcontext_t`.
pub(crate) type Registers = [usize; 23];

/// Has the layout of the kernel's `struct sigaction`. The default is `SIG_DFL`.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct SignalAction {
    pub(crate) handler: usize,
    pub(crate) flags: u64,
    pub(crate) restorer: usize,
    pub(crate) mask: u64,
}

/// The words of `struct stat`.
#[derive(Clone, Copy, Default)]
pub(crate) struct FileStatus(pub(crate) [u64; 18]);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileType {
    Regular,
    Folder,
    Link,
    Pipe,
    Socket,
    /// An event descriptor or an epoll set.
    Anonymous,
    /// With its major and minor number.
    Device(u64),
    Disk,
}

impl FileStatus {
    pub(crate) fn identity(&self) -> Identity {
        [self.0[0], self.0[1]]
    }

    pub(crate) fn mode(&self) -> u32 {
        self.0[3] as u32
    }

    pub(crate) fn size(&self) -> u64 {
        self.0[6]
    }

    /// The real time of the last change of the inode, in seconds.
    pub(crate) fn changed(&self) -> u64 {
        self.0[13]
    }

    pub(crate) fn kind(&self) -> FileType {
        match self.mode() >> 12 {
            0 => FileType::Anonymous,
            1 => FileType::Pipe,
            2 => FileType::Device(self.0[5]),
            4 => FileType::Folder,
            8 => FileType::Regular,
            10 => FileType::Link,
            12 => FileType::Socket,
            _ => FileType::Disk,
        }
    }
}

global_asm!(
    ".hidden atropos_calls_begin, atropos_syscall, atropos_clone, atropos_restorer, atropos_calls_end",
    ".globl atropos_calls_begin, atropos_syscall, atropos_clone, atropos_restorer, atropos_calls_end",
    "atropos_calls_begin:",
    // The arguments are the number, and a pointer to six words.
    "atropos_syscall:",
    ".cfi_startproc",
    "mov rax, rdi",
    "mov r9, [rsi + 40]",
    "mov r8, [rsi + 32]",
    "mov r10, [rsi + 24]",
    "mov rdx, [rsi + 16]",
    "mov rdi, [rsi]",
    "mov rsi, [rsi + 8]",
    "syscall",
    "ret",
    ".cfi_endproc",
    // The new thread skips the red zone of its stack, and calls the function with the argument.
    "atropos_clone:",
    "mov r9, r8",
    "mov r8, rdx",
    "mov rdx, rcx",
    "mov eax, {clone}",
    "syscall",
    "test rax, rax",
    "jz 2f",
    "ret",
    "2:",
    "sub rsp, 128",
    "and rsp, -16",
    "mov rdi, r9",
    "call rdx",
    "ud2",
    // Unwinders recognise the frame of a signal by exactly these two instructions.
    "atropos_restorer:",
    "mov rax, {sigreturn}",
    "syscall",
    "ud2",
    "atropos_calls_end:",
    // The precompiled crate `alloc` names these two symbols, although nothing unwinds. They must
    // not replace those of the program.
    ".hidden rust_eh_personality, _Unwind_Resume",
    ".globl rust_eh_personality, _Unwind_Resume",
    "rust_eh_personality:",
    "_Unwind_Resume:",
    "ud2",
    clone = const nr::CLONE,
    sigreturn = const nr::RT_SIGRETURN,
);

unsafe extern "C" {
    fn atropos_calls_begin();
    fn atropos_syscall(number: usize, arguments: &[usize; 6]) -> isize;
    fn atropos_clone(
        flags: usize,
        stack: usize,
        tls: usize,
        entry: usize,
        argument: usize,
    ) -> isize;
    fn atropos_restorer();
    fn atropos_calls_end();
}

/// # Safety
/// The call must not change or free memory that Rust code refers to, except through its arguments.
pub(crate) unsafe fn syscall<const N: usize>(number: usize, given: [usize; N]) -> Result {
    let mut arguments = [0; 6];
    arguments[..N].copy_from_slice(&given);

    // SAFETY: the function only executes the call, for which the caller vouches.
    decode_result(unsafe { atropos_syscall(number, &arguments) })
}

fn decode_result(result: isize) -> Result {
    match result {
        -4095..0 => Err(Errno(-result as u16)),
        _ => Ok(result.cast_unsigned()),
    }
}

pub(crate) fn encode_result(result: Result) -> isize {
    result.map_or_else(|Errno(code)| -(code as isize), usize::cast_signed)
}

fn address_of<T: ?Sized>(value: &T) -> usize {
    core::ptr::from_ref(value).expose_provenance()
}

fn address_of_mut<T: ?Sized>(value: &mut T) -> usize {
    core::ptr::from_mut(value).expose_provenance()
}

/// Declares calls whose arguments are integers that the kernel does not take for addresses.
macro_rules! integer_calls {
    ($($(#[$doc:meta])* fn $name:ident($($parameter:ident: $type:ty),*) = $number:ident[$($argument:expr),*];)*) => {$(
        $(#[$doc])*
        pub(crate) fn $name($($parameter: $type),*) -> Result {
            // SAFETY: the call touches no memory.
            unsafe { syscall(nr::$number, [$($argument as usize),*]) }
        }
    )*};
}

integer_calls! {
    fn close(descriptor: i32) = CLOSE[descriptor];
    fn close_range(first: u32, last: u32, flags: u32) = CLOSE_RANGE[first, last, flags];
    fn duplicate(from: i32, to: i32) = DUP2[from, to];
    fn get_status_flags(descriptor: i32) = FCNTL[descriptor, 3];
    fn set_status_flags(descriptor: i32, flags: usize) = FCNTL[descriptor, 4, flags];
    fn create_event_descriptor(flags: usize) = EVENTFD2[0, flags];
    fn get_real_process_id() = GETPID[];
    fn get_real_thread_id() = GETTID[];
    /// Takes effect at the next `execve`.
    fn disable_address_randomization() = PERSONALITY[0x0004_0000];
    /// If the counter is not readable, `rdtsc` causes a SIGSEGV (`PR_SET_TSC`).
    fn set_cycle_counter(is_readable: bool) = PRCTL[26, if is_readable { 1 } else { 2 }];
    /// The child continues with a copy of the memory, and of the calling thread.
    fn fork() = FORK[];
    fn kill(real_id: usize) = KILL[real_id, 9];
    /// The descriptor becomes readable when the process has ended and has closed its files.
    fn open_process(real_id: usize) = PIDFD_OPEN[real_id, 0];
    fn create_unix_socket(kind: usize) = SOCKET[1, kind, 0];
    fn seek(descriptor: i32, offset: u64, origin: usize) = LSEEK[descriptor, offset, origin];
    fn resize_file(descriptor: i32, size: u64) = FTRUNCATE[descriptor, size];
}

/// Makes each later system call of this thread a SIGSYS (`PR_SET_SYSCALL_USER_DISPATCH`).
pub(crate) fn trap_system_calls() -> Result {
    let begin = atropos_calls_begin as *const () as usize;
    let end = atropos_calls_end as *const () as usize;

    // SAFETY: the kernel only compares instruction pointers with the range.
    unsafe { syscall(nr::PRCTL, [59, 1, begin, end - begin, 0]) }
}

pub(crate) fn read(descriptor: i32, bytes: &mut [u8]) -> Result {
    // SAFETY: the kernel writes only to `bytes`.
    unsafe {
        syscall(
            nr::READ,
            [descriptor as usize, address_of_mut(bytes), bytes.len()],
        )
    }
}

pub(crate) fn write(descriptor: i32, bytes: &[u8]) -> Result {
    // SAFETY: the kernel only reads `bytes`.
    unsafe {
        syscall(
            nr::WRITE,
            [descriptor as usize, address_of(bytes), bytes.len()],
        )
    }
}

pub(crate) fn read_at(descriptor: i32, bytes: &mut [u8], offset: usize) -> Result {
    let arguments = [
        descriptor as usize,
        address_of_mut(bytes),
        bytes.len(),
        offset,
    ];

    // SAFETY: the kernel writes only to `bytes`.
    unsafe { syscall(nr::PREAD64, arguments) }
}

pub(crate) fn write_at(descriptor: i32, bytes: &[u8], offset: usize) -> Result {
    let arguments = [descriptor as usize, address_of(bytes), bytes.len(), offset];

    // SAFETY: the kernel only reads `bytes`.
    unsafe { syscall(nr::PWRITE64, arguments) }
}

pub(crate) fn open(path: &CStr, flags: usize) -> Result<i32> {
    open_at(AT_FDCWD, path, flags, 0)
}

pub(crate) fn open_at(folder: i32, path: &CStr, flags: usize, mode: usize) -> Result<i32> {
    let arguments = [folder as usize, address_of(path), flags, mode];

    // SAFETY: the kernel only reads `path`.
    unsafe { syscall(nr::OPENAT, arguments) }.map(|opened| opened as i32)
}

pub(crate) fn create_memory_file() -> Result<i32> {
    // SAFETY: the kernel only reads the name.
    unsafe { syscall(nr::MEMFD_CREATE, [address_of(c"atropos")]) }.map(|opened| opened as i32)
}

/// Returns the reading and the writing end.
pub(crate) fn create_pipe() -> Result<[i32; 2]> {
    let mut ends = [0; 2];

    // SAFETY: the kernel writes two descriptors.
    unsafe { syscall(nr::PIPE, [address_of_mut(&mut ends)]) }?;
    Ok(ends)
}

pub(crate) fn get_file_status(descriptor: i32) -> Result<FileStatus> {
    let mut words = [0u64; 18];

    // SAFETY: `struct stat` has 144 bytes.
    unsafe { syscall(nr::FSTAT, [descriptor as usize, address_of_mut(&mut words)]) }?;
    Ok(FileStatus(words))
}

pub(crate) fn get_status_at(folder: i32, path: &CStr, flags: usize) -> Result<FileStatus> {
    let mut words = [0u64; 18];
    let target = address_of_mut(&mut words);

    // SAFETY: the kernel reads `path`, and `struct stat` has 144 bytes.
    unsafe {
        syscall(
            nr::NEWFSTATAT,
            [folder as usize, address_of(path), target, flags],
        )
    }?;
    Ok(FileStatus(words))
}

pub(crate) fn read_link(folder: i32, path: &CStr) -> Result<Vec<u8>> {
    let mut text = alloc::vec![0; MAX_PATH_BYTES];
    let target = address_of_mut(&mut text[..]);
    let arguments = [folder as usize, address_of(path), target, text.len()];

    // SAFETY: the kernel reads `path`, and writes at most `text.len()` bytes.
    let size = unsafe { syscall(nr::READLINKAT, arguments) }?;
    text.truncate(size);
    Ok(text)
}

/// Writes records of `getdents64`.
pub(crate) fn read_folder(descriptor: i32, bytes: &mut [u8]) -> Result {
    let arguments = [descriptor as usize, address_of_mut(bytes), bytes.len()];

    // SAFETY: the kernel writes only to `bytes`.
    unsafe { syscall(nr::GETDENTS64, arguments) }
}

/// Does not wait. Returns the number of ready descriptors, among which are the invalid ones.
pub(crate) fn poll(interests: &mut [Interest]) -> usize {
    // SAFETY: `Interest` has the layout that the kernel reads and writes.
    let result = unsafe { syscall(nr::POLL, [address_of_mut(interests), interests.len(), 0]) };
    result.unwrap_or(interests.len())
}

/// Waits in real time.
pub(crate) fn wait_for_any(interests: &mut [Interest]) {
    let arguments = [address_of_mut(interests), interests.len(), usize::MAX];

    // SAFETY: `Interest` has the layout that the kernel reads and writes.
    while unsafe { syscall(nr::POLL, arguments) } == Err(Errno::INTR) {}
}

/// Maps the first page of a file, which all processes of a node share.
pub(crate) fn map_shared_words(descriptor: i32) -> Result<&'static [AtomicU32; 1_024]> {
    const READ_AND_WRITE: usize = 3;
    const SHARED: usize = 1;
    let arguments = [0, 4_096, READ_AND_WRITE, SHARED, descriptor as usize, 0];

    // SAFETY: a mapping without a fixed address replaces nothing. It has the size of the result, is
    // never removed, and is only accessed atomically.
    unsafe {
        Ok(&*core::ptr::with_exposed_provenance(syscall(
            nr::MMAP,
            arguments,
        )?))
    }
}

/// Installs a seccomp filter, which this process and its children can never remove.
pub(crate) fn install_filter(instructions: &[u64]) -> Result {
    const PR_SET_SECCOMP: usize = 22;
    const PR_SET_NO_NEW_PRIVS: usize = 38;
    const FILTER: usize = 2;
    let program = [instructions.len(), address_of(instructions)];

    // SAFETY: `program` has the layout of `struct sock_fprog`, which the kernel only reads.
    unsafe {
        syscall(nr::PRCTL, [PR_SET_NO_NEW_PRIVS, 1])?;
        syscall(nr::PRCTL, [PR_SET_SECCOMP, FILTER, address_of(&program)])
    }
}

/// Changes the soft limit of a resource, as far as the hard limit allows.
pub(crate) fn set_limit(resource: usize, limit: u64) -> Result {
    let mut limits = [0u64; 2];

    // SAFETY: `struct rlimit` has two words.
    unsafe { syscall(nr::GETRLIMIT, [resource, address_of_mut(&mut limits)]) }?;
    limits[0] = limit.min(limits[1]);

    // SAFETY: the kernel only reads `limits`.
    unsafe { syscall(nr::SETRLIMIT, [resource, address_of(&limits)]) }
}

/// Waits until a wake, unless `word` differs from `value`. The futex is not private, because the
/// kernel wakes such a futex in [`exit_thread`].
pub(crate) fn wait_on_futex(word: &AtomicU32, value: u32) {
    // SAFETY: the kernel only reads `word`.
    let _ = unsafe { syscall(nr::FUTEX, [address_of(word), 0, value as usize]) };
}

pub(crate) fn wake_futex(word: &AtomicU32) {
    // SAFETY: the address only identifies the futex.
    let _ = unsafe { syscall(nr::FUTEX, [address_of(word), 1, 1]) };
}

/// When the thread no longer uses its stack, the kernel writes 0 to `word` and wakes its futex.
pub(crate) fn exit_thread(word: &'static AtomicU32) -> ! {
    // SAFETY: `word` is atomic, and lives forever. The library has no references into the stack.
    unsafe {
        let _ = syscall(nr::SET_TID_ADDRESS, [address_of(word)]);
        let _ = syscall(nr::EXIT, [0]);
    }
    unreachable!("the thread has ended");
}

pub(crate) fn exit_process(code: i32) -> ! {
    loop {
        // SAFETY: no code runs afterwards.
        let _ = unsafe { syscall(nr::EXIT_GROUP, [code as usize]) };
    }
}

/// Starts a thread that calls `entry` with `argument`.
///
/// # Safety
/// `stack` must be the top of unused memory, and `tls` a block of thread-local storage.
pub(crate) unsafe fn clone_thread<T>(
    [flags, stack, tls]: [usize; 3],
    entry: unsafe extern "C" fn(*mut T) -> !,
    argument: *mut T,
) -> Result {
    let argument = argument.expose_provenance();

    // SAFETY: the new thread uses only the stack, for which the caller vouches.
    decode_result(unsafe { atropos_clone(flags, stack, tls, entry as usize, argument) })
}

/// Returns only after an error.
pub(crate) fn execute(path: &CStr, arguments: &[&CStr], environment: &[&CStr]) -> Errno {
    let list_addresses = |texts: &[&CStr]| -> Vec<usize> {
        let addresses = texts.iter().map(|text| address_of(*text));
        addresses.chain([0]).collect()
    };
    let lists = [arguments, environment].map(list_addresses);
    let [arguments, environment] = lists.each_ref().map(|list| address_of(&list[..]));

    // SAFETY: both lists end with a null pointer, and the kernel only reads them.
    let result = unsafe { syscall(nr::EXECVE, [address_of(path), arguments, environment]) };
    result.expect_err("a successful `execve` does not return")
}

/// Returns the status of the child, as `wait` encodes it.
pub(crate) fn wait_for_child(real_id: usize) -> i32 {
    let mut status = 0;

    // SAFETY: the kernel writes one integer.
    while unsafe { syscall(nr::WAIT4, [real_id, address_of_mut(&mut status)]) } == Err(Errno::INTR)
    {
    }
    status
}

pub(crate) fn get_signal_action(signal: i32) -> Result<SignalAction> {
    let mut action = SignalAction::default();

    // SAFETY: `SignalAction` has the layout that the kernel writes.
    unsafe {
        syscall(
            nr::RT_SIGACTION,
            [signal as usize, 0, address_of_mut(&mut action), 8],
        )
    }?;
    Ok(action)
}

/// The handler returns through this file, because the kernel would trap its own `rt_sigreturn`.
pub(crate) fn set_signal_action(signal: i32, mut action: SignalAction) -> Result {
    const SA_RESTORER: u64 = 0x0400_0000;
    action.flags |= SA_RESTORER;
    action.restorer = atropos_restorer as *const () as usize;

    // SAFETY: the handler is one of `traps`, or one that the program has chosen for itself.
    unsafe {
        syscall(
            nr::RT_SIGACTION,
            [signal as usize, address_of(&action), 0, 8],
        )
    }
}

pub(crate) fn set_signal_mask(mask: u64) {
    const SIG_SETMASK: usize = 2;

    // SAFETY: the kernel only reads `mask`.
    let _ = unsafe { syscall(nr::RT_SIGPROCMASK, [SIG_SETMASK, address_of(&mask), 0, 8]) };
}

/// Returns a `stack_t`.
pub(crate) fn get_signal_stack() -> [usize; 3] {
    let mut stack = [0; 3];

    // SAFETY: `stack_t` has three words.
    let _ = unsafe { syscall(nr::SIGALTSTACK, [0, address_of_mut(&mut stack)]) };
    stack
}

/// Sends the signal of a `siginfo_t` to this thread. Its handler runs before the function returns.
pub(crate) fn raise(information: &[i32; 32]) -> Result {
    let signal = information[0] as usize;
    let (process, thread) = (get_real_process_id()?, get_real_thread_id()?);

    // SAFETY: the kernel only reads `information`.
    unsafe {
        syscall(
            nr::RT_TGSIGQUEUEINFO,
            [process, thread, signal, address_of(information)],
        )
    }
}
