//! The arguments of calls that contain further addresses. `pointer.rs` says why they are safe to use.

use alloc::vec::Vec;
use core::marker::PhantomData;
use core::mem::offset_of;

use crate::kernel::{Errno, Result};
use crate::layouts::{MessageHeader, Plain};
use crate::pointer::{Buffer, Buffers, Kept, Pointer};
use crate::wire::linux::{
    CLONE_CHILD_CLEARTID, CLONE_CHILD_SETTID, CLONE_PARENT_SETTID, CLONE_SETTLS, ROBUST_LIST_LIMIT,
    UIO_MAXIOV,
};

/// An argument whose type depends on the command of its call, as in `fcntl`.
#[derive(Clone, Copy)]
pub(crate) struct Word<'a>(usize, PhantomData<&'a ()>);

impl<'a> Word<'a> {
    /// # Safety
    /// The program must have passed this register to a call in progress.
    pub(crate) unsafe fn new(register: usize) -> Self {
        Word(register, PhantomData)
    }

    pub(crate) fn number(self) -> usize {
        self.0
    }

    /// The command must be one for which the kernel accesses a `T` at this address.
    pub(crate) fn pointer<T: Plain>(self) -> Pointer<'a, T> {
        // SAFETY: the program has passed the address for this command.
        unsafe { Pointer::new(self.0) }
    }

    /// For the command `SIOCGIFCONF`, returns the size and the buffer of its `struct ifconf`.
    pub(crate) fn read_interface_list(self) -> Result<(Pointer<'a, i32>, Buffer<'a>)> {
        let [size, address] = self.pointer::<[usize; 2]>().read()?;

        // SAFETY: the structure describes a buffer of the program.
        let buffer = unsafe { Buffer::new(address, (size as i32).max(0) as usize) };
        Ok((self.pointer(), buffer))
    }
}

/// A buffer for a result, with a `socklen_t` that has first its size, and then that of the result.
#[derive(Clone, Copy)]
pub(crate) struct SizedOutput<'a> {
    address: usize,
    size: Pointer<'a, i32>,
}

impl SizedOutput<'_> {
    /// # Safety
    /// The program must offer the size, and a buffer of that size, for the whole lifetime.
    pub(crate) unsafe fn new(address: usize, size: usize) -> Self {
        // SAFETY: the caller vouches for the size.
        let size = unsafe { Pointer::new(size) };
        SizedOutput { address, size }
    }

    pub(crate) fn is_null(self) -> bool {
        self.address == 0
    }

    pub(crate) fn len(self) -> Result {
        usize::try_from(self.size.read()?).map_err(|_| Errno::INVAL)
    }

    /// Writes as many bytes as fit, and the number of all.
    pub(crate) fn write(self, bytes: &[u8]) -> Result {
        // SAFETY: `new` has demanded such a buffer.
        unsafe { Buffer::new(self.address, self.len()?) }.write(bytes)?;
        self.size.write(bytes.len() as i32)
    }
}

/// A `struct msghdr`.
pub(crate) struct Message<'a> {
    header: Pointer<'a, MessageHeader>,
    pub(crate) name: Buffer<'a>,
    pub(crate) buffers: Buffers<'a>,
    pub(crate) control: Buffer<'a>,
}

/// Each message of `sendmmsg` or `recvmmsg`, with the place for its size.
pub(crate) type Messages<'a> = Vec<(Message<'a>, Pointer<'a, u32>)>;

impl Message<'_> {
    /// # Safety
    /// The program must offer the header and all its buffers for the whole lifetime.
    pub(crate) unsafe fn read(address: usize) -> Result<Self> {
        // SAFETY: the caller vouches for these addresses.
        unsafe {
            let header = Pointer::<MessageHeader>::new(address);
            let given = header.read()?;
            let name_size = if given.name == 0 { 0 } else { given.name_size };

            Ok(Message {
                header,
                name: Buffer::new(given.name, name_size as usize),
                buffers: read_vectors(given.buffers, given.buffer_count)?,
                control: Buffer::new(given.control, given.control_size),
            })
        }
    }

    /// Writes what accompanies the received bytes.
    pub(crate) fn complete(&self, sender: &[u8], control: &[u8], flags: u32) -> Result {
        let mut header = self.header.read()?;
        if !self.name.is_null() {
            self.name.write(sender)?;
            header.name_size = sender.len() as u32;
        }

        header.control_size = self.control.write(control)?;
        header.flags = flags;
        self.header.write(header)
    }
}

/// # Safety
/// The program must offer `count` values of `struct iovec`, and their buffers, for `'a`.
pub(crate) unsafe fn read_vectors<'a>(address: usize, count: usize) -> Result<Buffers<'a>> {
    if count > UIO_MAXIOV {
        return Err(Errno::INVAL);
    }

    // SAFETY: the caller vouches for the list and its buffers.
    unsafe {
        let vectors = Buffer::<[usize; 2]>::new(address, count).to_vec()?;
        let buffers = vectors
            .iter()
            .map(|[start, size]| Buffer::new(*start, *size));
        Ok(Buffers(buffers.collect()))
    }
}

/// # Safety
/// The program must offer `count` values of `struct mmsghdr`, and their buffers, for `'a`.
pub(crate) unsafe fn read_messages<'a>(address: usize, count: usize) -> Result<Messages<'a>> {
    #[repr(C)]
    struct Entry(MessageHeader, u32);

    let read_one = |index: usize| {
        let entry = address + index * size_of::<Entry>();

        // SAFETY: the caller vouches for each entry.
        unsafe {
            Ok((
                Message::read(entry)?,
                Pointer::new(entry + offset_of!(Entry, 1)),
            ))
        }
    };
    (0..count.min(UIO_MAXIOV)).map(read_one).collect()
}

/// The robust mutexes that a thread holds (`Documentation/locking/robust-futex-ABI.rst` of Linux).
#[derive(Clone, Copy, Default)]
pub(crate) struct RobustList(usize);

impl RobustList {
    /// # Safety
    /// Unless `head` is null, it must be a `struct robust_list_head` that outlives its thread.
    pub(crate) unsafe fn new(head: usize) -> Self {
        RobustList(head)
    }

    /// Returns the word of each mutex in the list, and that of the one on its way in or out.
    pub(crate) fn list_words(self) -> Vec<Kept<u32>> {
        /// Marks a mutex with priority inheritance.
        const FLAG: usize = 1;

        // SAFETY: `new` has demanded a head. Each entry begins with the address of the next one, and
        // has its word at the offset that the head names.
        unsafe {
            let Ok([first, offset, pending]) = Kept::<[usize; 3]>::new(self.0).read() else {
                return Vec::new();
            };

            let follow = |entry: &usize| Some(Kept::<usize>::new(*entry).read().ok()? & !FLAG);
            let entries = core::iter::successors(Some(first & !FLAG), follow);
            let entries = entries
                .take_while(|entry| *entry != self.0)
                .take(ROBUST_LIST_LIMIT);

            let entries = entries.chain([pending & !FLAG]).filter(|entry| *entry != 0);
            Vec::from_iter(entries.map(|entry| Kept::new(entry.wrapping_add(offset))))
        }
    }
}

/// The arguments of `clone` or `clone3`.
pub(crate) struct CloneRequest {
    flags: usize,
    /// The top of the new stack, or 0.
    stack: usize,
    storage: usize,
    /// Each is valid only with its flag.
    ids: [Kept<u32>; 2],
}

impl CloneRequest {
    const ID_FLAGS: usize = CLONE_PARENT_SETTID | CLONE_CHILD_CLEARTID | CLONE_CHILD_SETTID;

    /// # Safety
    /// The program must have passed these arguments. `ids` are those of the parent and of the child.
    pub(crate) unsafe fn new(flags: usize, stack: usize, storage: usize, ids: [usize; 2]) -> Self {
        // SAFETY: the caller vouches for the addresses, as far as the flags use them.
        let ids = ids.map(|address| unsafe { Kept::new(address) });
        CloneRequest {
            flags,
            stack,
            storage,
            ids,
        }
    }

    /// Omits the flags for ids, because the library writes simulated ids instead.
    pub(crate) fn flags(&self) -> usize {
        self.flags & !Self::ID_FLAGS
    }

    pub(crate) fn stack(&self) -> usize {
        self.stack
    }

    /// Returns the thread pointer, unless the child keeps that of its parent.
    pub(crate) fn find_storage(&self) -> Option<usize> {
        (self.flags & CLONE_SETTLS != 0).then_some(self.storage)
    }

    pub(crate) fn write_id_for_parent(&self, id: u32) {
        if self.flags & CLONE_PARENT_SETTID != 0 {
            self.ids[0].write_optional(id);
        }
    }

    pub(crate) fn write_id_for_child(&self, id: u32) {
        if self.flags & CLONE_CHILD_SETTID != 0 {
            self.ids[1].write_optional(id);
        }
    }

    /// Returns the word that becomes 0 when the new thread ends.
    pub(crate) fn find_end_marker(&self) -> Option<Kept<u32>> {
        (self.flags & CLONE_CHILD_CLEARTID != 0).then_some(self.ids[1])
    }
}
