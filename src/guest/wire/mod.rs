//! What the library of the native runner and the simulator must agree on. Both compile this folder.
//!
//! * This file has the requests of the library to the simulator, which keeps the files and the sockets
//!   of a host. `encoding` turns them into lines.
//! * `calls` declares each system call, and `errno` has their errors. `interfaces` has those of
//!   the network.
//! * `image` describes an executable.
#![allow(dead_code, reason = "the library and the simulator each use a part")]

extern crate alloc;

pub(crate) mod calls;
mod encoding;
mod errno;
pub(crate) mod image;
pub(crate) mod interfaces;

use alloc::vec::Vec;

#[allow(
    unused_imports,
    reason = "the unit tests of the library use only a part"
)]
pub(crate) use encoding::{
    Field, append_line, declare_structs, decode, encode, find_end_of_line, parse_line,
};
use encoding::{MARK, Word, declare_enum};
pub(crate) use errno::Errno;

/// Precedes the first turn.
pub(crate) const SETUP: Word = [MARK, b'S'];
pub(crate) const REQUEST: Word = [MARK, b'Q'];
/// A request whose result the process already knows. It has no reply, which saves two context switches.
pub(crate) const NOTICE: Word = [MARK, b'N'];
/// Answers a request. Before a turn, it only has news.
pub(crate) const REPLY: Word = [MARK, b'R'];

/// The most bytes that a process sends in notices between two replies, and the most in a preview.
pub(crate) const MAX_NOTICED_BYTES: usize = 4_096;

/// The code of the SIGSYS with which the simulator interrupts a loop without calls. Linux has no such code.
pub(crate) const CODE_OF_SPIN: i32 = -100;

/// The names under which a program sees folders whose real names differ between runs. Each `_` is a
/// folder, so that `..` still works after a program has simplified a path.
pub(crate) const OWN_FOLDER: &str = "/atropos";
pub(crate) const PROGRAM_FOLDER: &str = "/atropos/program/_/_/_/_/_/_";
pub(crate) const WORKING_FOLDER: &str = "/atropos/here/_/_/_/_/_/_";

/// The folder within the real own folder that has `/proc`, `/sys`, `/dev/shm` and `/tmp`.
pub(crate) const SYSTEM_FOLDER: &str = "system";
/// The folder within that one that has a file for each segment of shared memory.
pub(crate) const SEGMENT_FOLDER: &str = "segments";

/// The folder within [`OWN_FOLDER`], and its file, to which programs write their assertions.
pub(crate) const SDK_FOLDER: &str = "sdk";
pub(crate) const SDK_FILE: &str = "sdk.jsonl";

/// The device of the host's disk. A server that finds its data on the device of `/dev/shm` takes the
/// disk for memory.
pub(crate) const OWN_DEVICE: u64 = 1;
/// The device on which programs see the files that are not their own. No host can change them.
pub(crate) const OTHER_DEVICE: u64 = 2;
/// The device of `/dev/shm`.
pub(crate) const MEMORY_DEVICE: u64 = 3;

/// The id of the user and of the group that run the programs of a host.
pub(crate) const USER: u32 = 1_000;
pub(crate) const MEMORY_BYTES: u64 = 8 << 30;

/// A host has IPv6 only on its loopback interface. So its few addresses fit among those of IPv4, in
/// 0.0.0.0/8, which no host has. An address of IPv4 stands for its mapped form too.
pub(crate) mod ipv6 {
    use core::net::{Ipv4Addr, Ipv6Addr};

    /// `::1`
    pub(crate) const LOOPBACK: u32 = 1;
    /// `::`
    pub(crate) const ANY: u32 = 2;
    /// `::` without `IPV6_V6ONLY`, which includes all addresses of IPv4.
    pub(crate) const ANY_OF_BOTH: u32 = 3;
    /// Any other address.
    pub(crate) const UNREACHABLE: u32 = 4;

    pub(crate) fn expand(host: u32) -> Ipv6Addr {
        match host {
            0 | ANY | ANY_OF_BOTH => Ipv6Addr::UNSPECIFIED,
            LOOPBACK => Ipv6Addr::LOCALHOST,
            _ => Ipv4Addr::from(host).to_ipv6_mapped(),
        }
    }
}

/// The bits of `poll` and `epoll`.
pub(crate) mod events {
    pub(crate) const IN: u32 = 0x1;
    pub(crate) const OUT: u32 = 0x4;
    pub(crate) const ERROR: u32 = 0x8;
    pub(crate) const HANGUP: u32 = 0x10;
    /// With `POLLRDNORM` and `POLLWRNORM`.
    pub(crate) const READABLE: u32 = IN | 0x40;
    pub(crate) const WRITABLE: u32 = OUT | 0x100;
    pub(crate) const END_OF_INPUT: u32 = 0x2000;
}

/// The device and the inode of a real file. They differ between runs, so they may only be compared.
pub(crate) type Identity = [u64; 2];
pub(crate) type SocketId = u64;
/// The position of a process in the family of a node.
pub(crate) type Slot = usize;

declare_structs! {
    #[derive(Copy)]
    struct Settings {
        /// From 1 to 64.
        cpus: u32,
        has_preemption: bool,
        /// True on a simulated host, which has a network and a disk.
        is_on_host: bool,
        /// True if the host runs further programs.
        has_neighbours: bool,
        /// False for a server, which gets no messages on stdin.
        has_input: bool,
        lists_calls: bool,
        /// Ends with zeros.
        host_name: [u64; 2],
        /// The IPv4 address of the host.
        address: u32,
        /// The monotonic clock of programs minus that of the lock-step protocol, modulo 2^64.
        monotonic_offset: u64,
    }

    struct Setup {
        settings: Settings,
        /// The real paths of [`OWN_FOLDER`] and [`PROGRAM_FOLDER`].
        own_folder: Vec<u8>,
        program_folder: Vec<u8>,
        /// The real path of the first program.
        executable: Vec<u8>,
        image: image::Image,
        /// True if `root` may need its right to read the files of other users.
        reads_all_files: bool,
    }

    /// An IPv4 address with a port. In both, 0 means any.
    #[derive(Copy, PartialOrd, Ord, Hash)]
    struct SocketAddress {
        host: u32,
        port: u16,
    }

    #[derive(Copy)]
    struct SocketState {
        socket: SocketId,
        protocol: Protocol,
        is_ipv6: bool,
        events: u32,
        /// How often something has woken readers and writers, for edge-triggered `epoll`.
        edges: [u64; 2],
        /// `SO_RCVTIMEO` and `SO_SNDTIMEO` in nanoseconds, or 0.
        timeouts: [u64; 2],
        /// True if `SO_RCVLOWAT` asks for more than one byte.
        has_low_water: bool,
        /// True if sends of [`MAX_NOTICED_BYTES`] in all succeed, and change no event.
        has_spare_room: bool,
        /// True if another process has the socket too, and so can change this state within a turn.
        is_shared: bool,
    }

    /// A name in a folder, after a call has changed it.
    struct Entry {
        folder: Identity,
        name: Vec<u8>,
        file: Identity,
        /// The type and the permissions of the file, or 0 if the name no longer exists.
        mode: u32,
        /// The content of a symbolic link.
        link: Vec<u8>,
    }

    /// What programs see instead of the real inode. Times are signed nanoseconds since 1970.
    #[derive(Copy)]
    struct Inode {
        device: u64,
        number: u64,
        accessed: u64,
        modified: u64,
        changed: u64,
    }

    #[derive(Copy)]
    struct Neighbour {
        id: u32,
        group: u32,
        real_id: u32,
    }

    /// The fields of `siginfo_t` that a simulated signal has.
    #[derive(Copy)]
    struct Signal {
        number: i32,
        code: i32,
        /// The id of a process or of a timer.
        sender: u32,
        /// The value of `sigqueue` or of a timer, or the status of a child.
        value: u64,
    }

    /// Shared memory of System V. Times are seconds since 1970, or 0.
    #[derive(Copy)]
    struct SharedSegment {
        key: i32,
        size: u64,
        mode: u32,
        creator: u32,
        last_user: u32,
        attachments: u64,
        attached: u64,
        detached: u64,
        changed: u64,
    }

    struct Reply {
        /// 0 after a success.
        error: u16,
        values: [u64; 2],
        bytes: Vec<u8>,
        /// The sockets of the process that have changed since its last reply.
        states: Vec<SocketState>,
        /// All unread bytes of some of these sockets. Without them, a socket is only writable.
        previews: Vec<(SocketId, Vec<u8>)>,
        /// The other processes of the program whose sockets have changed.
        uninformed: Vec<Slot>,
        /// True if another program may have changed a real descriptor or a shared futex. Only the news
        /// before a turn say so.
        has_foreign_changes: bool,
        /// The signals from other programs, each with its target as `kill` names it.
        signals: Vec<(i32, Signal)>,
        /// The syncs with the numbers up to this one have ended.
        ended_syncs: u64,
        /// False if `CheckSync` would succeed for all files, so that no process has to ask.
        has_failed_syncs: bool,
        /// Until the end of the turn, writes to so many new pages fit on the disk.
        spare_pages: u64,
        /// The time of the lock-step protocol at which a fault may next stop the host, or 0.
        next_stop: u64,
    }
}

declare_enum! {
    enum Request {
        File { request: FileRequest },
        Socket { socket: SocketId, request: SocketRequest },
        /// `caller` is the id of the process.
        Memory { caller: u32, request: MemoryRequest },
        /// `inode` is that of the real socket that stands for the simulated one. Returns its id.
        OpenSocket { inode: u64, protocol: Protocol, is_ipv6: bool },
        /// `was_passed` is true if the descriptor has come through a Unix socket.
        FindSocket { inode: u64, was_passed: bool },
        /// The socket is on its way through a Unix socket, and stays open meanwhile.
        PassSocket { socket: SocketId, inode: u64 },
        /// The process has closed all other sockets.
        KeepSockets { sockets: Vec<SocketId> },
        /// The child gets the sockets, the mappings and the segments of its parent.
        Fork { child: Slot },
        /// The process is new, or has changed its group.
        Introduce { process: Neighbour },
        /// Returns the processes of the other programs of the host, each encoded as [`Neighbour`].
        ListNeighbours {},
        /// Returns the text of `/proc/net/tcp` or of one of its relatives. `device` is that of real sockets.
        ListSockets { device: u64, protocol: Protocol, is_ipv6: bool },
        /// Sends a signal to processes of other programs. `target` is that of `kill`.
        Signal { target: i32, signal: Signal },
        EndProcess { process: Slot, real_id: u32 },
        /// Returns the reason why the executable at this real path cannot be simulated, which is empty if
        /// it can, and its image.
        InspectExecutable { path: Vec<u8> },
        /// The process has mapped the library at this real path, or has opened the file for reading.
        Load { path: Vec<u8> },
        /// Has real ids. Fails if the wait for a lock of a file closes a cycle. The owner 0 ends the wait.
        AwaitLock { waiter: u32, owner: u32 },
        /// The news before each turn are for this process from now on.
        TakeTurns {},
        /// Only asks for the news.
        Refresh {},
        /// The process has the output of the SDKs open, and is about to lose its memory.
        SearchMemory { real_id: u32 },
        /// Another program of the host may wait for a Unix socket or a shared futex.
        WakeHost {},
    }
}

declare_enum! {
    enum FileRequest {
        /// Returns an encoded [`Inode`] as bytes, or nothing for a regular file that the node has not
        /// changed.
        Describe { file: Identity, is_regular: bool },
        CheckWritable { file: Identity, needs_space: bool },
        /// The entries have changed in one step.
        Link { entries: Vec<Entry>, is_new_file: bool },
        /// Precedes the real write. Returns the number of bytes that fit on the disk.
        Write { file: Identity, offset: u64, bytes: Vec<u8>, is_direct: bool },
        Resize { file: Identity, size: u64 },
        /// Allocates the blocks of a range. A `Resize` follows if the file grows.
        Reserve { file: Identity, offset: u64, size: u64, keeps_size: bool },
        /// Sends the dirty pages to the disk, but does not flush its cache.
        WriteOut { file: Identity, span: Span, waits: bool },
        /// The process has closed a descriptor through which it had emptied the file.
        CloseEmptied { file: Identity },
        /// The permissions or the times have changed. The times are those of access and modification.
        ChangeInode { file: Identity, times: [u64; 2] },
        /// The process can write to these files through memory, and to no others.
        KeepMappings { files: Vec<Identity> },
        /// Returns the number of the sync, or 0 if nothing has to be done.
        BeginSync { file: Identity, span: Span, has_only_data: bool },
        /// Fails if a sync of the file has failed after the one with the number `since`, or if no call
        /// has reported its failure yet.
        CheckSync { file: Identity, since: u64 },
        /// Returns the total and the free bytes.
        MeasureSpace {},
    }
}

declare_enum! {
    enum MemoryRequest {
        /// Has the arguments and the result of `shmget`.
        Find { key: i32, size: u64, flags: u32 },
        /// Returns the size.
        Attach { id: u32, writes: bool },
        Detach { id: u32 },
        DetachAll {},
        /// Returns an encoded [`SharedSegment`] as bytes.
        Describe { id: u32 },
        ChangeMode { id: u32, mode: u32 },
        Remove { id: u32 },
    }
}

/// The offsets of the start and the end of a part of a file.
pub(crate) type Span = [u64; 2];
pub(crate) const WHOLE_FILE: Span = [0, i64::MAX as u64];
/// In `BeginSync` and `CheckSync`, stands for the whole disk.
pub(crate) const ALL_FILES: Identity = [0; 2];
/// In `ChangeInode`, keeps a time.
pub(crate) const SAME_TIME: u64 = 1 << 63;

declare_enum! {
    enum SocketRequest {
        Bind { address: SocketAddress },
        Listen { backlog: u32 },
        Connect { address: SocketAddress },
        /// Lets a socket of UDP exchange datagrams with any peer again.
        Disconnect {},
        /// Returns the id of the new socket, and its peer.
        Accept { inode: u64 },
        /// The second value is the address.
        ReadAddress { of_peer: bool },
        /// Returns the number of accepted bytes.
        Send { bytes: Vec<u8> },
        SendTo { bytes: Vec<u8>, address: SocketAddress },
        /// Also returns the whole size of a datagram, and its sender.
        Receive { limit: usize, peeks: bool },
        Shutdown { ends_input: bool, ends_output: bool },
        /// A value has the layout of `setsockopt`.
        SetOption { level: u32, name: u32, value: Vec<u8> },
        GetOption { level: u32, name: u32 },
        /// Returns the numbers of unread and of unacknowledged bytes.
        CountBytes {},
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) enum Protocol {
    #[default]
    Tcp,
    Udp,
    /// Lists the interfaces.
    Netlink,
}

impl Field for Protocol {
    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.push(*self as u8);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let all = [Protocol::Tcp, Protocol::Udp, Protocol::Netlink];
        all.get(usize::from(*bytes.split_off_first()?)).copied()
    }
}

impl SocketAddress {
    /// Returns the form in which the address is a value of a reply.
    pub(crate) fn pack(self) -> u64 {
        u64::from(self.host) << 16 | u64::from(self.port)
    }

    pub(crate) fn unpack(value: u64) -> Self {
        SocketAddress {
            host: (value >> 16) as u32,
            port: value as u16,
        }
    }
}

impl Reply {
    pub(crate) fn with_values(values: [u64; 2]) -> Self {
        Reply {
            values,
            ..Reply::default()
        }
    }

    pub(crate) fn with_bytes(bytes: Vec<u8>) -> Self {
        Reply {
            bytes,
            ..Reply::default()
        }
    }

    pub(crate) fn into_result(self) -> Result<Reply, Errno> {
        match self.error {
            0 => Ok(self),
            error => Err(Errno(error)),
        }
    }
}
