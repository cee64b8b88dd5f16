//! The structures that programs and the kernel exchange, as on x86-64. An address in one of them is only
//! a number.

use crate::model::scheduler::Interest;
use crate::wire::Identity;
use crate::wire::linux::{S_IFCHR, S_IFDIR, S_IFIFO, S_IFLNK, S_IFMT, S_IFREG, S_IFSOCK};

/// # Safety
/// The type has no padding, and each pattern of bits is a value.
pub(crate) unsafe trait Plain: Copy + 'static {}

macro_rules! declare_plain {
    ($($type:ty),*) => {$(
        // SAFETY: the type consists of integers without gaps.
        unsafe impl Plain for $type {}
    )*};
}
declare_plain!(u8, i16, u16, i32, u32, i64, u64, usize, Interest);

// SAFETY: an array has no gaps between its elements.
unsafe impl<T: Plain, const N: usize> Plain for [T; N] {}

macro_rules! declare_layouts {
    ($(
        $(#[$doc:meta])*
        struct $Name:ident[$bytes:literal] { $($(#[$field_doc:meta])* $field:ident: $type:ty,)* }
    )*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Default)]
        #[repr(C)]
        pub(crate) struct $Name { $($(#[$field_doc])* pub(crate) $field: $type,)* }

        const _: () = assert!(size_of::<$Name>() == $bytes && 0 $(+ size_of::<$type>())* == $bytes);

        // SAFETY: each field is plain, and the assertion excludes gaps.
        unsafe impl Plain for $Name where $($type: Plain,)* {}
    )*};
}

/// Seconds and their fraction, as in `timespec` and `timeval`.
pub(crate) type Time = [i64; 2];

declare_layouts! {
    /// `struct stat`
    struct FileStatus[144] {
        device: u64,
        inode: u64,
        links: u64,
        mode: u32,
        user: u32,
        group: u32,
        unused: u32,
        /// The major and the minor number, if the file is a device.
        represents: u64,
        size: u64,
        block_bytes: u64,
        sectors: u64,
        accessed: Time,
        modified: Time,
        changed: Time,
        reserved: [u64; 3],
    }

    /// `struct statx`
    struct ExtendedStatus[256] {
        known_fields: u32,
        block_bytes: u32,
        attributes: u64,
        links: u32,
        user: u32,
        group: u32,
        mode: u32,
        inode: u64,
        size: u64,
        sectors: u64,
        known_attributes: u64,
        accessed: Time,
        created: Time,
        changed: Time,
        modified: Time,
        represents: [u32; 2],
        device: [u32; 2],
        reserved: [u64; 14],
    }

    /// `struct statfs`
    struct FileSystemStatus[120] {
        kind: u64,
        block_bytes: u64,
        blocks: u64,
        free_blocks: u64,
        available_blocks: u64,
        files: u64,
        free_files: u64,
        id: u64,
        max_name_bytes: u64,
        fragment_bytes: u64,
        flags: u64,
        reserved: [u64; 4],
    }

    /// `struct flock`
    struct FileLock[32] {
        kind: i16,
        origin: i16,
        unused: u32,
        start: i64,
        size: i64,
        owner: i32,
        reserved: u32,
    }

    /// The kernel's `struct sigaction`. The default is `SIG_DFL`.
    struct SignalAction[32] {
        handler: usize,
        flags: u64,
        restorer: usize,
        mask: u64,
    }

    /// `siginfo_t`
    struct SignalInformation[128] {
        signal: i32,
        error: i32,
        code: i32,
        unused: u32,
        sender: u32,
        /// For a timer, the number of missed expirations.
        user: u32,
        value: u64,
        reserved: [u64; 12],
    }

    /// `struct signalfd_siginfo`
    struct SignalRecord[128] {
        signal: i32,
        error: i32,
        code: i32,
        sender: u32,
        user: u32,
        descriptor: i32,
        timer: u32,
        band: u32,
        overruns: u32,
        trap: u32,
        status: i32,
        number: i32,
        value: u64,
        reserved: [u64; 9],
    }

    /// The kernel's `struct ucontext`.
    struct SignalContext[304] {
        flags: usize,
        link: usize,
        signal_stack: [usize; 3],
        registers: [usize; 23],
        /// The address of the registers of floating point and of vectors.
        vectors: usize,
        reserved: [usize; 8],
        blocked: u64,
    }

    /// `struct shmid64_ds`
    struct SegmentStatus[112] {
        key: i32,
        /// The user and the group of the owner, and those of the creator.
        owners: [u32; 4],
        mode: u32,
        unused: [u64; 3],
        size: u64,
        /// The seconds of the last attachment, detachment and change.
        times: [u64; 3],
        creator: u32,
        last_user: u32,
        attachments: u64,
        reserved: [u64; 2],
    }

    /// The beginning of `struct sigevent`.
    struct SignalEvent[24] {
        value: u64,
        signal: i32,
        way: i32,
        thread: u32,
        unused: u32,
    }

    /// `struct rusage`
    struct Usage[144] {
        user_time: Time,
        system_time: Time,
        counters: [u64; 14],
    }

    /// `struct sysinfo`
    struct SystemInformation[112] {
        uptime_seconds: u64,
        loads: [u64; 3],
        total_memory: u64,
        free_memory: u64,
        other_memory: [u64; 4],
        processes: u64,
        high_memory: [u64; 2],
        memory_unit: u64,
    }

    /// `struct msghdr`
    struct MessageHeader[56] {
        name: usize,
        name_size: u32,
        unused: u32,
        buffers: usize,
        buffer_count: usize,
        control: usize,
        control_size: usize,
        flags: u32,
        reserved: u32,
    }

    /// The first version of `struct clone_args`.
    struct CloneArguments[64] {
        flags: usize,
        process_descriptor: usize,
        child_id: usize,
        parent_id: usize,
        exit_signal: usize,
        stack: usize,
        stack_size: usize,
        storage: usize,
    }
}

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
        [self.device, self.inode]
    }

    pub(crate) fn kind(&self) -> FileType {
        match self.mode & S_IFMT {
            0 => FileType::Anonymous,
            S_IFIFO => FileType::Pipe,
            S_IFCHR => FileType::Device(self.represents),
            S_IFDIR => FileType::Folder,
            S_IFREG => FileType::Regular,
            S_IFLNK => FileType::Link,
            S_IFSOCK => FileType::Socket,
            _ => FileType::Disk,
        }
    }
}
