//! The library's own system calls. The kernel traps each `syscall` instruction outside this file.

use alloc::vec::Vec;
use core::arch::global_asm;
use core::ffi::CStr;
use core::ops::Range;
use core::sync::atomic::AtomicU32;

use crate::layouts::{FileLock, FileStatus, MessageHeader, Plain, SignalAction, Time};
use crate::model::epoll::Event;
use crate::model::scheduler::Interest;
use crate::pointer::{Buffer, Buffers};
pub(crate) use crate::wire::Errno;
use crate::wire::calls::numbers as nr;
use crate::wire::linux::{
    _LINUX_CAPABILITY_VERSION_3, ADDR_NO_RANDOMIZE, AF_UNIX, AT_FDCWD, CLONE_PARENT, F_DUPFD,
    F_DUPFD_CLOEXEC, F_GETFD, F_GETFL, F_GETLK, F_GETSIG, F_OFD_GETLK, F_OFD_SETLK, F_SETFD,
    F_SETFL, F_SETLK, F_SETSIG, FIONREAD, FUTEX_WAIT, FUTEX_WAKE, PATH_MAX, PR_CAPBSET_DROP,
    PR_GET_NAME, PR_SET_NAME, PR_SET_NO_NEW_PRIVS, PR_SET_SECCOMP, PR_SET_SYSCALL_USER_DISPATCH,
    PR_SET_TSC, PR_SYS_DISPATCH_ON, PR_TSC_ENABLE, PR_TSC_SIGSEGV, SA_RESTORER,
    SECCOMP_MODE_FILTER, SIG_SETMASK, SIGCHLD,
};

pub(crate) type Result<T = usize> = core::result::Result<T, Errno>;

pub(crate) const PAGE_BYTES: usize = 4_096;
/// An option of `prctl` that Linux does not have.
pub(crate) const OPTION_FOR_HOOKS: i32 = i32::from_be_bytes(*b"ATRO");

/// `struct sockaddr_storage`
const MAX_ADDRESS_BYTES: usize = 128;

/// What `recvmsg` returns beside the bytes.
#[derive(Default)]
pub(crate) struct Received {
    pub(crate) size: usize,
    pub(crate) sender: Vec<u8>,
    pub(crate) control: Vec<u8>,
    pub(crate) flags: u32,
}

global_asm!(
    ".hidden atropos_calls_begin, atropos_syscall, atropos_calls_end",
    ".globl atropos_calls_begin, atropos_syscall, atropos_calls_end",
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
    "atropos_calls_end:",
    // The precompiled crate `alloc` names these two symbols, although nothing unwinds. They must
    // not replace those of the program.
    ".hidden rust_eh_personality, _Unwind_Resume",
    ".globl rust_eh_personality, _Unwind_Resume",
    "rust_eh_personality:",
    "_Unwind_Resume:",
    "ud2",
);

unsafe extern "C" {
    fn atropos_calls_begin();
    fn atropos_syscall(number: usize, arguments: &[usize; 6]) -> isize;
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
    fn close(descriptor: i32) = close[descriptor];
    fn close_range(first: u32, last: u32, flags: u32) = close_range[first, last, flags];
    fn duplicate(from: i32, to: i32) = dup2[from, to];
    fn duplicate_to_lowest(from: i32, closes_at_exec: bool) = fcntl[from, if closes_at_exec { F_DUPFD_CLOEXEC } else { F_DUPFD }, 0];
    fn get_descriptor_flags(descriptor: i32) = fcntl[descriptor, F_GETFD];
    fn set_descriptor_flags(descriptor: i32, flags: usize) = fcntl[descriptor, F_SETFD, flags];
    fn get_status_flags(descriptor: i32) = fcntl[descriptor, F_GETFL];
    fn set_status_flags(descriptor: i32, flags: usize) = fcntl[descriptor, F_SETFL, flags];
    fn set_signal_of_descriptor(descriptor: i32, signal: usize) = fcntl[descriptor, F_SETSIG, signal];
    fn get_signal_of_descriptor(descriptor: i32) = fcntl[descriptor, F_GETSIG];
    fn create_event_descriptor(flags: usize) = eventfd2[0, flags];
    fn get_real_process_id() = getpid[];
    /// Takes effect at the next `execve`.
    fn disable_address_randomization() = personality[ADDR_NO_RANDOMIZE];
    /// If the counter is not readable, `rdtsc` causes a SIGSEGV.
    fn set_cycle_counter(is_readable: bool) = prctl[PR_SET_TSC, if is_readable { PR_TSC_ENABLE } else { PR_TSC_SIGSEGV }];
    /// The child continues with a copy of the memory, and of the calling thread.
    fn fork() = fork[];
    /// As `fork`, but the new process has the same parent as this one.
    fn fork_sibling() = clone[CLONE_PARENT | SIGCHLD as usize];
    fn kill(real_id: usize, signal: i32) = kill[real_id, signal];
    /// The descriptor becomes readable when the process has ended and has closed its files.
    fn open_process(real_id: usize) = pidfd_open[real_id, 0];
    fn create_unix_socket(kind: usize) = socket[AF_UNIX, kind, 0];
    fn seek(descriptor: i32, offset: u64, origin: usize) = lseek[descriptor, offset, origin];
    fn resize_file(descriptor: i32, size: u64) = ftruncate[descriptor, size];
    fn lock_file(descriptor: i32, operation: i32) = flock[descriptor, operation];
    fn change_mode_of_open_file(descriptor: i32, mode: u32) = fchmod[descriptor, mode];
    fn set_creation_mask(mask: u32) = umask[mask];
    /// Fails with `EINVAL` behind the last capability.
    fn forbid_capability(number: usize) = prctl[PR_CAPBSET_DROP, number];
    fn get_real_user() = geteuid[];
    fn get_real_group() = getegid[];
    /// Waits in real time, unless the socket is ready.
    fn accept(descriptor: i32, flags: usize) = accept4[descriptor, 0, 0, flags];
}

/// Declares calls whose arguments are integers, and texts that the kernel only reads.
macro_rules! path_calls {
    ($($(#[$doc:meta])* fn $name:ident($($parameter:ident: $type:ty),*) = $number:ident;)*) => {$(
        $(#[$doc])*
        pub(crate) fn $name($($parameter: $type),*) -> Result {
            // SAFETY: the call writes to no memory.
            unsafe { syscall(nr::$number, [$($parameter.to_register()),*]) }
        }
    )*};
}

trait Input {
    fn to_register(self) -> usize;
}

macro_rules! implement_input {
    ($($type:ty),*) => {$(
        impl Input for $type {
            fn to_register(self) -> usize {
                self as usize
            }
        }
    )*};
}
implement_input!(i32, u32, usize);

impl Input for &CStr {
    fn to_register(self) -> usize {
        address_of(self)
    }
}

path_calls! {
    fn make_folder(folder: i32, path: &CStr, mode: u32) = mkdirat;
    fn make_node(folder: i32, path: &CStr, mode: u32) = mknodat;
    fn make_link(target: &CStr, folder: i32, path: &CStr) = symlinkat;
    fn link(folder: i32, from: &CStr, new_folder: i32, to: &CStr, flags: usize) = linkat;
    fn rename(folder: i32, from: &CStr, new_folder: i32, to: &CStr, flags: usize) = renameat2;
    fn remove(folder: i32, path: &CStr, flags: usize) = unlinkat;
    fn change_folder(path: &CStr) = chdir;
    fn change_mode(folder: i32, path: &CStr, mode: u32) = fchmodat;
    fn change_owner(folder: i32, path: &CStr, user: i32, group: i32, flags: usize) = fchownat;
    fn check_access(folder: i32, path: &CStr, mode: u32, flags: usize) = faccessat2;
    fn truncate(path: &CStr, size: usize) = truncate;
    fn add_watch(queue: i32, path: &CStr, mask: u32) = inotify_add_watch;
}

pub(crate) fn change_times(folder: i32, path: &CStr, times: &[Time; 2], flags: usize) -> Result {
    let arguments = [folder as usize, address_of(path), address_of(times), flags];

    // SAFETY: the kernel only reads the path and the times.
    unsafe { syscall(nr::utimensat, arguments) }
}

/// Without `MS_SYNC`, the call only checks its arguments.
pub(crate) fn check_msync(address: usize, size: usize, flags: i32) -> Result {
    // SAFETY: the call changes no memory.
    unsafe { syscall(nr::msync, [address, size, flags as usize]) }
}

pub(crate) fn count_unread_bytes(descriptor: i32) -> Result {
    let mut count = 0u32;
    let arguments = [
        descriptor as usize,
        FIONREAD as usize,
        address_of_mut(&mut count),
    ];

    // SAFETY: the kernel writes one `int`.
    unsafe { syscall(nr::ioctl, arguments) }?;
    Ok(count as usize)
}

/// Makes each later system call of this thread a SIGSYS.
pub(crate) fn trap_system_calls() -> Result {
    let begin = atropos_calls_begin as *const () as usize;
    let end = atropos_calls_end as *const () as usize;
    let command = PR_SET_SYSCALL_USER_DISPATCH as usize;

    // SAFETY: the kernel only compares instruction pointers with the range.
    unsafe {
        syscall(
            nr::prctl,
            [command, PR_SYS_DISPATCH_ON, begin, end - begin, 0],
        )
    }
}

pub(crate) fn read(descriptor: i32, bytes: &mut [u8]) -> Result {
    // SAFETY: the kernel writes only to `bytes`.
    unsafe {
        syscall(
            nr::read,
            [descriptor as usize, address_of_mut(bytes), bytes.len()],
        )
    }
}

/// Without `offset`, the read moves the position of the descriptor.
pub(crate) fn read_buffers(descriptor: i32, buffers: &Buffers<'_>, offset: Option<u64>) -> Result {
    let list = address_of(&buffers.0[..]);
    let number = offset.map_or(nr::readv, |_| nr::preadv);
    let offset = offset.unwrap_or(0) as usize;

    // SAFETY: the kernel writes only to the buffers, which the program has offered.
    unsafe { syscall(number, [descriptor as usize, list, buffers.0.len(), offset]) }
}

pub(crate) fn write(descriptor: i32, bytes: &[u8]) -> Result {
    // SAFETY: the kernel only reads `bytes`.
    unsafe {
        syscall(
            nr::write,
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
    unsafe { syscall(nr::pread64, arguments) }
}

pub(crate) fn write_at(descriptor: i32, bytes: &[u8], offset: usize) -> Result {
    let arguments = [descriptor as usize, address_of(bytes), bytes.len(), offset];

    // SAFETY: the kernel only reads `bytes`.
    unsafe { syscall(nr::pwrite64, arguments) }
}

pub(crate) fn open(path: &CStr, flags: usize) -> Result<i32> {
    open_at(AT_FDCWD, path, flags, 0)
}

pub(crate) fn open_at(folder: i32, path: &CStr, flags: usize, mode: u32) -> Result<i32> {
    let arguments = [folder as usize, address_of(path), flags, mode as usize];

    // SAFETY: the kernel only reads `path`.
    unsafe { syscall(nr::openat, arguments) }.map(|opened| opened as i32)
}

pub(crate) fn create_memory_file(closes_at_exec: bool) -> Result<i32> {
    let arguments = [address_of(c"atropos"), closes_at_exec.into()];

    // SAFETY: the kernel only reads the name.
    unsafe { syscall(nr::memfd_create, arguments) }.map(|opened| opened as i32)
}

/// Returns the reading and the writing end.
pub(crate) fn create_pipe() -> Result<[i32; 2]> {
    let mut ends = [0; 2];

    // SAFETY: the kernel writes two descriptors.
    unsafe { syscall(nr::pipe, [address_of_mut(&mut ends)]) }?;
    Ok(ends)
}

pub(crate) fn get_file_status(descriptor: i32) -> Result<FileStatus> {
    let mut status = FileStatus::default();

    // SAFETY: `FileStatus` has the layout that the kernel writes.
    unsafe {
        syscall(
            nr::fstat,
            [descriptor as usize, address_of_mut(&mut status)],
        )
    }?;
    Ok(status)
}

pub(crate) fn get_status_at(folder: i32, path: &CStr, flags: usize) -> Result<FileStatus> {
    let mut status = FileStatus::default();
    let target = address_of_mut(&mut status);

    // SAFETY: the kernel reads `path`, and `FileStatus` has the layout that it writes.
    unsafe {
        syscall(
            nr::newfstatat,
            [folder as usize, address_of(path), target, flags],
        )
    }?;
    Ok(status)
}

/// Tests or takes a lock of `fcntl`, without waiting.
pub(crate) fn control_lock(descriptor: i32, command: LockCommand, lock: &mut FileLock) -> Result {
    let arguments = [descriptor as usize, command as usize, address_of_mut(lock)];

    // SAFETY: each of these commands accesses one `FileLock`.
    unsafe { syscall(nr::fcntl, arguments) }
}

/// A lock belongs to a process, or to an open file.
#[derive(Clone, Copy)]
#[repr(i32)]
pub(crate) enum LockCommand {
    Test = F_GETLK,
    Take = F_SETLK,
    TestForFile = F_OFD_GETLK,
    TakeForFile = F_OFD_SETLK,
}

/// Does not wait.
pub(crate) fn take_events(set: i32, events: Buffer<'_, Event>) -> Result {
    // SAFETY: the kernel writes only to the buffer, which the program has offered.
    unsafe {
        syscall(
            nr::epoll_wait,
            [set as usize, events.address(), events.len(), 0],
        )
    }
}

pub(crate) fn bind(descriptor: i32, address: &[u8]) -> Result {
    // SAFETY: the kernel only reads `address`.
    unsafe {
        syscall(
            nr::bind,
            [descriptor as usize, address_of(address), address.len()],
        )
    }
}

pub(crate) fn connect(descriptor: i32, address: &[u8]) -> Result {
    // SAFETY: the kernel only reads `address`.
    unsafe {
        syscall(
            nr::connect,
            [descriptor as usize, address_of(address), address.len()],
        )
    }
}

pub(crate) fn read_socket_address(descriptor: i32, of_peer: bool) -> Result<Vec<u8>> {
    let number = if of_peer {
        nr::getpeername
    } else {
        nr::getsockname
    };
    let mut address = alloc::vec![0; MAX_ADDRESS_BYTES];
    let mut size = address.len() as u32;
    let [buffer, size_of_buffer] = [address_of_mut(&mut address[..]), address_of_mut(&mut size)];

    // SAFETY: the kernel writes at most `size` bytes, and their number.
    unsafe { syscall(number, [descriptor as usize, buffer, size_of_buffer]) }?;
    address.truncate(size as usize);
    Ok(address)
}

/// Returns at most `limit` bytes.
pub(crate) fn get_option(
    descriptor: i32,
    (level, name): (u32, u32),
    limit: usize,
) -> Result<Vec<u8>> {
    let mut value = alloc::vec![0; limit];
    let mut size = limit as u32;
    let [buffer, size_of_buffer] = [address_of_mut(&mut value[..]), address_of_mut(&mut size)];
    let arguments = [
        descriptor as usize,
        level as usize,
        name as usize,
        buffer,
        size_of_buffer,
    ];

    // SAFETY: the kernel writes at most `size` bytes, and their number.
    unsafe { syscall(nr::getsockopt, arguments) }?;
    value.truncate(size as usize);
    Ok(value)
}

/// `receiver` and `control` can be empty.
pub(crate) fn send_message(
    descriptor: i32,
    [receiver, bytes, control]: [&[u8]; 3],
    flags: usize,
) -> Result {
    let buffer = [address_of(bytes), bytes.len()];
    let header = MessageHeader {
        name: address_of(receiver),
        name_size: receiver.len() as u32,
        buffers: address_of(&buffer),
        buffer_count: 1,
        control: address_of(control),
        control_size: control.len(),
        ..MessageHeader::default()
    };

    // SAFETY: the kernel only reads the header and its three slices.
    unsafe {
        syscall(
            nr::sendmsg,
            [descriptor as usize, address_of(&header), flags],
        )
    }
}

pub(crate) fn receive_message(
    descriptor: i32,
    buffers: &Buffers<'_>,
    max_control_bytes: usize,
    flags: usize,
) -> Result<Received> {
    let mut sender = alloc::vec![0; MAX_ADDRESS_BYTES];
    let mut control = alloc::vec![0; max_control_bytes];
    let mut header = MessageHeader {
        name: address_of_mut(&mut sender[..]),
        name_size: MAX_ADDRESS_BYTES as u32,
        buffers: address_of(&buffers.0[..]),
        buffer_count: buffers.0.len(),
        control: address_of_mut(&mut control[..]),
        control_size: max_control_bytes,
        ..MessageHeader::default()
    };
    let arguments = [descriptor as usize, address_of_mut(&mut header), flags];

    // SAFETY: the kernel writes to the header, to its two vectors, and to buffers of the program.
    let size = unsafe { syscall(nr::recvmsg, arguments) }?;
    sender.truncate(header.name_size as usize);
    control.truncate(header.control_size);

    let flags = header.flags;
    Ok(Received {
        size,
        sender,
        control,
        flags,
    })
}

/// Waits in real time for one byte with three descriptors. Returns `None` at the end of the socket.
pub(crate) fn receive_descriptors(socket: i32) -> Option<[i32; 3]> {
    /// `struct cmsghdr`
    const HEADER_BYTES: usize = 16;

    let mut byte = 0u8;
    // SAFETY: the byte outlives the buffer.
    let buffers = unsafe { Buffer::new(address_of_mut(&mut byte), 1) }.into();

    let received = loop {
        match receive_message(socket, &buffers, 2 * HEADER_BYTES, 0) {
            Err(Errno::INTR) => {}
            result => break result.ok()?,
        }
    };

    let (numbers, _) = received.control.get(HEADER_BYTES..)?.as_chunks();
    Some(numbers.first_chunk()?.map(i32::from_le_bytes))
}

/// Returns the name of the process, with zeros after it.
pub(crate) fn get_name() -> [u8; 16] {
    let mut name = [0; 16];

    // SAFETY: the kernel writes 16 bytes.
    let _ = unsafe { syscall(nr::prctl, [PR_GET_NAME as usize, address_of_mut(&mut name)]) };
    name
}

/// Only a copy of this library answers, by the address of its handlers for hooks.
pub(crate) fn ask_for_hooks() -> Result {
    // SAFETY: Linux rejects the option.
    unsafe { syscall(nr::prctl, [OPTION_FOR_HOOKS as usize]) }
}

pub(crate) fn set_name(name: &CStr) -> Result {
    // SAFETY: the kernel only reads the name.
    unsafe { syscall(nr::prctl, [PR_SET_NAME as usize, address_of(name)]) }
}

/// Returns the address that the running thread has passed to `set_robust_list`.
pub(crate) fn get_robust_list() -> usize {
    let [mut head, mut size] = [0usize; 2];
    let arguments = [0, address_of_mut(&mut head), address_of_mut(&mut size)];

    // SAFETY: the kernel writes one word to each.
    let _ = unsafe { syscall(nr::get_robust_list, arguments) };
    head
}

/// Gives up all rights of the superuser, except those in `kept`. Bit 0 is the capability 0.
pub(crate) fn drop_capabilities(kept: u32) -> Result {
    let mut header = [_LINUX_CAPABILITY_VERSION_3, 0];
    let mut sets = [[0u32; 3]; 2];

    // SAFETY: in this version, the kernel accesses a header of two integers, and two triples of sets.
    unsafe {
        syscall(
            nr::capget,
            [address_of_mut(&mut header), address_of_mut(&mut sets)],
        )?;
        let sets = [sets[0].map(|set| set & kept), [0; 3]];
        syscall(nr::capset, [address_of_mut(&mut header), address_of(&sets)])
    }
}

/// Returns the bytes of a structure.
pub(crate) fn view_bytes<T: Plain>(value: &T) -> &[u8] {
    // SAFETY: a plain type has no padding.
    unsafe { core::slice::from_raw_parts(core::ptr::from_ref(value).cast(), size_of::<T>()) }
}

pub(crate) fn read_link(folder: i32, path: &CStr) -> Result<Vec<u8>> {
    let mut text = alloc::vec![0; PATH_MAX];
    let target = address_of_mut(&mut text[..]);
    let arguments = [folder as usize, address_of(path), target, text.len()];

    // SAFETY: the kernel reads `path`, and writes at most `text.len()` bytes.
    let size = unsafe { syscall(nr::readlinkat, arguments) }?;
    text.truncate(size);
    Ok(text)
}

/// Writes records of `getdents64`.
pub(crate) fn read_folder(descriptor: i32, bytes: &mut [u8]) -> Result {
    let arguments = [descriptor as usize, address_of_mut(bytes), bytes.len()];

    // SAFETY: the kernel writes only to `bytes`.
    unsafe { syscall(nr::getdents64, arguments) }
}

/// Does not wait. Returns the number of ready descriptors, among which are the invalid ones.
pub(crate) fn poll(interests: &mut [Interest]) -> usize {
    // SAFETY: `Interest` has the layout that the kernel reads and writes.
    let result = unsafe { syscall(nr::poll, [address_of_mut(interests), interests.len(), 0]) };
    result.unwrap_or(interests.len())
}

/// Waits in real time.
pub(crate) fn wait_for_any(interests: &mut [Interest]) {
    let arguments = [address_of_mut(interests), interests.len(), usize::MAX];

    // SAFETY: `Interest` has the layout that the kernel reads and writes.
    while unsafe { syscall(nr::poll, arguments) } == Err(Errno::INTR) {}
}

/// Calls `mmap`. `rights` and `flags` are its bits.
///
/// # Safety
/// With `MAP_FIXED`, no Rust code may refer to the memory that the mapping replaces.
pub(crate) unsafe fn map(
    pages: Range<usize>,
    [rights, flags]: [usize; 2],
    (descriptor, offset): (i32, usize),
) -> Result {
    let file = descriptor as usize;

    // SAFETY: the caller vouches for the place.
    unsafe {
        syscall(
            nr::mmap,
            [pages.start, pages.len(), rights, flags, file, offset],
        )
    }
}

/// Installs a seccomp filter, which this process and its children can never remove.
pub(crate) fn install_filter(instructions: &[u64]) -> Result {
    let program = [instructions.len(), address_of(instructions)];

    // SAFETY: `program` has the layout of `struct sock_fprog`, which the kernel only reads.
    unsafe {
        syscall(nr::prctl, [PR_SET_NO_NEW_PRIVS as usize, 1])?;
        syscall(
            nr::prctl,
            [
                PR_SET_SECCOMP as usize,
                SECCOMP_MODE_FILTER,
                address_of(&program),
            ],
        )
    }
}

/// Changes the soft limit of a resource, as far as the hard limit allows.
pub(crate) fn set_limit(resource: usize, limit: u64) -> Result {
    let mut limits = [0u64; 2];

    // SAFETY: `struct rlimit` has two words.
    unsafe { syscall(nr::getrlimit, [resource, address_of_mut(&mut limits)]) }?;
    limits[0] = limit.min(limits[1]);

    // SAFETY: the kernel only reads `limits`.
    unsafe { syscall(nr::setrlimit, [resource, address_of(&limits)]) }
}

/// Waits in real time until a wake, unless `word` differs from `value`.
pub(crate) fn wait_on_futex(word: &AtomicU32, value: u32, timeout: Option<&Time>) -> Result {
    let timeout = timeout.map_or(0, address_of);

    // SAFETY: the kernel only reads `word` and the time.
    unsafe {
        syscall(
            nr::futex,
            [
                address_of(word),
                FUTEX_WAIT as usize,
                value as usize,
                timeout,
            ],
        )
    }
}

pub(crate) fn wake_futex(word: &AtomicU32) {
    // SAFETY: the address only identifies the futex.
    let _ = unsafe { syscall(nr::futex, [address_of(word), FUTEX_WAKE as usize, 1]) };
}

pub(crate) fn exit_process(code: i32) -> ! {
    loop {
        // SAFETY: no code runs afterwards.
        let _ = unsafe { syscall(nr::exit_group, [code as usize]) };
    }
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
    let result = unsafe { syscall(nr::execve, [address_of(path), arguments, environment]) };
    result.expect_err("a successful `execve` does not return")
}

/// Returns the status of the child, as `wait` encodes it.
pub(crate) fn wait_for_child(real_id: usize) -> i32 {
    let mut status = 0;

    // SAFETY: the kernel writes one integer.
    while unsafe { syscall(nr::wait4, [real_id, address_of_mut(&mut status)]) } == Err(Errno::INTR)
    {
    }
    status
}

/// No real handler returns, but the kernel demands an address for that.
pub(crate) fn set_signal_action(signal: i32, mut action: SignalAction) -> Result {
    action.flags |= SA_RESTORER;

    // SAFETY: the only handler is that of `traps`.
    unsafe {
        syscall(
            nr::rt_sigaction,
            [signal as usize, address_of(&action), 0, 8],
        )
    }
}

pub(crate) fn set_signal_mask(mask: u64) {
    // SAFETY: the kernel only reads `mask`.
    let _ = unsafe {
        syscall(
            nr::rt_sigprocmask,
            [SIG_SETMASK as usize, address_of(&mask), 0, 8],
        )
    };
}

/// # Safety
/// Nothing else may ever use this memory.
pub(crate) unsafe fn set_signal_stack(start: usize, size: usize) -> Result {
    // SAFETY: the kernel reads a `stack_t`, for whose memory the caller vouches.
    unsafe { syscall(nr::sigaltstack, [address_of(&[start, 0, size]), 0]) }
}
