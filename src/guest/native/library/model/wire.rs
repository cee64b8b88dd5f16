//! The requests of the library to the simulator, which keeps the files and the sockets of a host.
//!
//! The simulator compiles this file too. A line is a word, a space, and the encoded value, in which
//! line breaks are escaped.

extern crate alloc;

use alloc::vec::Vec;

use super::errno::Errno;

/// Precedes the first turn.
pub(crate) const SETUP: &[u8] = b"setup ";
pub(crate) const REQUEST: &[u8] = b"request ";
/// A request whose result the process already knows. It has no reply, which saves two context switches.
pub(crate) const NOTICE: &[u8] = b"notice ";
/// Answers a request. Before a turn, it only has news.
pub(crate) const REPLY: &[u8] = b"reply ";

/// The most bytes that a process sends in notices between two replies, and the most in a preview.
pub(crate) const MAX_NOTICED_BYTES: usize = 4_096;

/// The names under which a program sees folders whose real names differ between runs. Each `_` is a
/// folder, so that `..` still works after a program has simplified a path.
pub(crate) const OWN_FOLDER: &str = "/atropos";
pub(crate) const PROGRAM_FOLDER: &str = "/atropos/program/_/_/_/_/_/_";
pub(crate) const WORKING_FOLDER: &str = "/atropos/here/_/_/_/_/_/_";

/// The device on which programs see the files that are not their own. No host can change them.
pub(crate) const OTHER_DEVICE: u64 = 2;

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

pub(crate) trait Field: Sized {
    fn write(&self, bytes: &mut Vec<u8>);

    fn read(bytes: &mut &[u8]) -> Option<Self>;
}

macro_rules! declare_structs {
    ($(
        $(#[$attribute:meta])*
        struct $Name:ident { $($(#[$doc:meta])* $field:ident: $type:ty,)* }
    )*) => {$(
        $(#[$attribute])*
        #[derive(Clone, PartialEq, Eq, Default, Debug)]
        pub(crate) struct $Name { $($(#[$doc])* pub(crate) $field: $type,)* }

        impl Field for $Name {
            fn write(&self, bytes: &mut Vec<u8>) {
                $(self.$field.write(bytes);)*
            }

            fn read(bytes: &mut &[u8]) -> Option<Self> {
                Some($Name { $($field: Field::read(bytes)?,)* })
            }
        }
    )*};
}

macro_rules! declare_enum {
    (enum $Name:ident { $($(#[$doc:meta])* $Variant:ident { $($field:ident: $type:ty),* },)* }) => {
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub(crate) enum $Name { $($(#[$doc])* $Variant { $($field: $type),* },)* }

        const _: () = {
            enum Tag { $($Variant,)* }

            impl Field for $Name {
                fn write(&self, bytes: &mut Vec<u8>) {
                    match self {
                        $($Name::$Variant { $($field),* } => {
                            bytes.push(Tag::$Variant as u8);
                            $($field.write(bytes);)*
                        })*
                    }
                }

                fn read(bytes: &mut &[u8]) -> Option<Self> {
                    let tag = *bytes.split_off_first()?;
                    $(if tag == Tag::$Variant as u8 {
                        return Some($Name::$Variant { $($field: Field::read(bytes)?),* });
                    })*
                    None
                }
            }
        };
    };
}

declare_structs! {
    #[derive(Copy)]
    struct Settings {
        /// From 1 to 64.
        cpus: u32,
        has_preemption: bool,
        /// True on a simulated host, which has a network and a disk.
        is_on_host: bool,
        /// Ends with zeros.
        host_name: [u64; 2],
    }

    struct Setup {
        settings: Settings,
        /// The real paths of [`OWN_FOLDER`] and [`PROGRAM_FOLDER`].
        own_folder: Vec<u8>,
        program_folder: Vec<u8>,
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
        events: u32,
        /// How often something has woken readers and writers, for edge-triggered `epoll`.
        edges: [u64; 2],
        /// `SO_RCVTIMEO` and `SO_SNDTIMEO` in nanoseconds, or 0.
        timeouts: [u64; 2],
        /// True if sends of [`MAX_NOTICED_BYTES`] in all succeed, and change no event.
        has_spare_room: bool,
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

    struct Reply {
        /// 0 after a success.
        error: u16,
        values: [u64; 2],
        bytes: Vec<u8>,
        /// The sockets of the process that have changed since its last reply.
        states: Vec<SocketState>,
        /// All unread bytes of some of these sockets. Without them, a socket is only writable.
        previews: Vec<(SocketId, Vec<u8>)>,
        /// The syncs with the numbers up to this one have ended.
        ended_syncs: u64,
        /// False if `EndSync` would succeed for all of them, so that no process has to ask.
        has_failed_syncs: bool,
    }
}

declare_enum! {
    enum Request {
        File { request: FileRequest },
        Socket { socket: SocketId, request: SocketRequest },
        /// `inode` is that of the real socket that stands for the simulated one. Returns its id.
        OpenSocket { inode: u64 },
        FindSocket { inode: u64 },
        /// The process has closed all other sockets.
        KeepSockets { sockets: Vec<SocketId> },
        /// The child gets the sockets and the mappings of its parent.
        Fork { child: Slot },
        EndProcess { process: Slot },
        /// Only asks for the news.
        Refresh {},
        /// Another program of the host may wait for a Unix socket or a shared futex.
        WakeHost {},
    }
}

declare_enum! {
    enum FileRequest {
        /// Returns the device times 2³² plus the inode, and the time of the last change. Returns zeros
        /// for a regular file that the node has not changed.
        Describe { file: Identity, is_regular: bool },
        CheckWritable { file: Identity, needs_space: bool },
        /// The entries have changed in one step.
        Link { entries: Vec<Entry>, is_new_file: bool },
        /// Precedes the real write. Returns the number of bytes that fit on the disk.
        Write { file: Identity, offset: u64, bytes: Vec<u8> },
        Resize { file: Identity, size: u64 },
        Touch { file: Identity, time: u64 },
        /// The process can write to these files through memory, and to no others.
        KeepMappings { files: Vec<Identity> },
        /// Zeros select all files. Returns the number of the sync, or 0 if nothing has to be done.
        BeginSync { file: Identity },
        EndSync { sync: u64 },
        /// Returns the total and the free bytes.
        MeasureSpace {},
    }
}

declare_enum! {
    enum SocketRequest {
        Bind { address: SocketAddress },
        Listen { backlog: u32 },
        Connect { address: SocketAddress },
        /// Returns the id of the new socket, and the encoded address of its peer as bytes.
        Accept { inode: u64 },
        /// Returns the encoded address as bytes.
        ReadAddress { of_peer: bool },
        /// Returns the number of accepted bytes.
        Send { bytes: Vec<u8> },
        Receive { limit: usize, peeks: bool },
        Shutdown { ends_input: bool, ends_output: bool },
        /// A value has the layout of `setsockopt`.
        SetOption { level: u32, name: u32, value: Vec<u8> },
        GetOption { level: u32, name: u32 },
        /// Returns the numbers of unread and of unacknowledged bytes.
        CountBytes {},
    }
}

impl Reply {
    pub(crate) fn into_result(self) -> Result<Reply, Errno> {
        match self.error {
            0 => Ok(self),
            error => Err(Errno(error)),
        }
    }
}

macro_rules! implement_integers {
    ($($type:ty),*) => {$(
        impl Field for $type {
            fn write(&self, bytes: &mut Vec<u8>) {
                bytes.extend_from_slice(&self.to_le_bytes());
            }

            fn read(bytes: &mut &[u8]) -> Option<Self> {
                let own = bytes.split_off(..size_of::<Self>())?;
                Some(Self::from_le_bytes(own.try_into().ok()?))
            }
        }
    )*};
}
implement_integers!(u16, u32, u64, usize);

impl Field for bool {
    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.push(u8::from(*self));
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some(*bytes.split_off_first()? != 0)
    }
}

impl Field for [u64; 2] {
    fn write(&self, bytes: &mut Vec<u8>) {
        self[0].write(bytes);
        self[1].write(bytes);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some([u64::read(bytes)?, u64::read(bytes)?])
    }
}

impl<A: Field, B: Field> Field for (A, B) {
    fn write(&self, bytes: &mut Vec<u8>) {
        self.0.write(bytes);
        self.1.write(bytes);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some((A::read(bytes)?, B::read(bytes)?))
    }
}

impl Field for Vec<u8> {
    fn write(&self, bytes: &mut Vec<u8>) {
        self.len().write(bytes);
        bytes.extend_from_slice(self);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let size = usize::read(bytes)?;
        Some(bytes.split_off(..size)?.to_vec())
    }
}

impl<T: Field> Field for Vec<T> {
    fn write(&self, bytes: &mut Vec<u8>) {
        self.len().write(bytes);
        for item in self {
            item.write(bytes);
        }
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        (0..usize::read(bytes)?).map(|_| T::read(bytes)).collect()
    }
}

/// Both bytes are rare in text and in small numbers.
const ESCAPE: u8 = 0xfe;
const ESCAPED_BREAK: u8 = 0xfd;

pub(crate) fn encode(value: &impl Field) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.write(&mut bytes);
    bytes
}

pub(crate) fn decode<T: Field>(mut bytes: &[u8]) -> Option<T> {
    T::read(&mut bytes)
}

pub(crate) fn append_line(word: &[u8], value: &impl Field, lines: &mut Vec<u8>) {
    lines.extend_from_slice(word);

    for piece in encode(value).split_inclusive(|byte| [b'\n', ESCAPE].contains(byte)) {
        match piece {
            [plain @ .., b'\n'] => {
                lines.extend_from_slice(plain);
                lines.extend([ESCAPE, ESCAPED_BREAK]);
            }
            [.., ESCAPE] => {
                lines.extend_from_slice(piece);
                lines.push(ESCAPE);
            }
            _ => lines.extend_from_slice(piece),
        }
    }

    lines.push(b'\n');
}

/// Returns `None` unless the line begins with `word`. It has no line break.
pub(crate) fn parse_line<T: Field>(word: &[u8], line: &[u8]) -> Option<T> {
    let mut rest = line.strip_prefix(word)?;
    let mut bytes = Vec::with_capacity(rest.len());

    while let Some(index) = rest.iter().position(|byte| *byte == ESCAPE) {
        bytes.extend_from_slice(&rest[..index]);
        bytes.push(match *rest.get(index + 1)? {
            ESCAPED_BREAK => b'\n',
            other => other,
        });
        rest = &rest[index + 2..];
    }

    bytes.extend_from_slice(rest);
    decode(&bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_bytes_cross_in_one_line() {
        let request = FileRequest::Write {
            file: [10, u64::MAX - 1],
            offset: 0xfdfe,
            bytes: (0..=255).chain([ESCAPE, b'\n', ESCAPE]).collect(),
        };
        let sent: (Slot, _) = (3, Request::File { request });

        let mut line = Vec::new();
        append_line(REQUEST, &sent, &mut line);
        assert_eq!(line.pop(), Some(b'\n'));
        assert!(!line.contains(&b'\n'));

        assert_eq!(parse_line(REQUEST, &line), Some(sent));
        assert_eq!(parse_line::<(Slot, Request)>(REQUEST, &line[..40]), None);
        assert_eq!(parse_line::<Reply>(REPLY, &line), None);
    }
}
