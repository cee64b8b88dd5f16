//! A system call of the program, and the memory that its arguments point to.
//!
//! The safety of this file rests on one fact: a [`Call`] and a [`Pointer`] come only from the
//! program, which has asked the kernel to access this memory. No other thread runs meanwhile. With
//! an invalid address other than null, the program crashes instead of getting `EFAULT`.

use alloc::vec::Vec;
use core::ffi::CStr;

use crate::kernel::{self, Errno, Result, SignalAction};
use crate::model::scheduler::Interest;

#[derive(Clone, Copy)]
pub(crate) struct Call {
    number: usize,
    arguments: [usize; 6],
}

/// An address in the memory of the program.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub(crate) struct Pointer(usize);

/// # Safety
/// The type has no padding, and each pattern of bits is a value.
pub(crate) unsafe trait Plain: Copy {}

macro_rules! declare_plain {
    ($($type:ty),*) => {$(
        // SAFETY: the type consists of integers without gaps.
        unsafe impl Plain for $type {}
    )*};
}
declare_plain!(
    u8,
    u16,
    i32,
    u32,
    i64,
    u64,
    usize,
    Pointer,
    Interest,
    SignalAction
);

// SAFETY: an array has no gaps between its elements.
unsafe impl<T: Plain, const N: usize> Plain for [T; N] {}

impl Call {
    /// # Safety
    /// The program must have made this call.
    pub(crate) unsafe fn new(number: usize, arguments: [usize; 6]) -> Self {
        Call { number, arguments }
    }

    pub(crate) fn number(&self) -> usize {
        self.number
    }

    pub(crate) fn word(&self, index: usize) -> usize {
        self.arguments[index]
    }

    /// The upper half of the register of an `int` is undefined.
    pub(crate) fn int(&self, index: usize) -> i32 {
        self.arguments[index] as i32
    }

    /// The argument must be one that the kernel takes for an address.
    pub(crate) fn pointer(&self, index: usize) -> Pointer {
        Pointer(self.arguments[index])
    }

    /// Replaces flags or a timeout, selects a part of a buffer, or makes a pointer null.
    pub(crate) fn with(mut self, index: usize, value: usize) -> Self {
        self.arguments[index] = value;
        self
    }

    /// The other call must use its arguments as this one does.
    pub(crate) fn with_number(self, number: usize) -> Self {
        Call { number, ..self }
    }

    /// Forwards the call with other paths, or with other bytes that the kernel only reads.
    pub(crate) fn forward_with(&self, inputs: &[(usize, &[u8])]) -> Result {
        let mut call = *self;
        for (index, bytes) in inputs {
            call.arguments[*index] = bytes.as_ptr().expose_provenance();
        }

        call.forward()
    }

    /// Lets the kernel execute the call. A signal's handler can run meanwhile.
    pub(crate) fn forward(&self) -> Result {
        // SAFETY: the call affects only memory of the program, as it would without the library.
        unsafe { kernel::syscall(self.number, self.arguments) }
    }
}

impl Pointer {
    /// # Safety
    /// The program or the kernel must have passed this address to the library.
    pub(crate) unsafe fn new(address: usize) -> Self {
        Pointer(address)
    }

    /// A thread must be waiting on this futex, so that its call is still in progress.
    pub(crate) fn of_futex(address: usize) -> Self {
        Pointer(address)
    }

    pub(crate) fn address(self) -> usize {
        self.0
    }

    pub(crate) fn is_null(self) -> bool {
        self.0 == 0
    }

    /// The result must stay within the object that the program has passed.
    pub(crate) fn add(self, bytes: usize) -> Pointer {
        Pointer(self.0 + bytes)
    }

    pub(crate) fn read<T: Plain>(self) -> Result<T> {
        // SAFETY: see the top of the file.
        Ok(unsafe { self.check::<T>()?.read_unaligned() })
    }

    /// Returns `None` for a null pointer.
    pub(crate) fn read_optional<T: Plain>(self) -> Option<T> {
        self.read().ok()
    }

    pub(crate) fn read_list<T: Plain>(self, count: usize) -> Result<Vec<T>> {
        let read_one = |index| self.add(index * size_of::<T>()).read();
        (0..count).map(read_one).collect()
    }

    pub(crate) fn write<T: Plain>(self, value: T) -> Result<()> {
        let target = self.check::<T>()?;

        // SAFETY: see the top of the file.
        unsafe { target.write_unaligned(value) };
        Ok(())
    }

    /// Does nothing with a null pointer.
    pub(crate) fn write_optional<T: Plain>(self, value: T) {
        let _ = self.write(value);
    }

    /// The caller must not keep the bytes beyond the call.
    pub(crate) fn bytes<'a>(self, size: usize) -> Result<&'a [u8]> {
        if size == 0 {
            return Ok(&[]);
        }

        // SAFETY: see the top of the file.
        Ok(unsafe { core::slice::from_raw_parts(self.check()?, size) })
    }

    /// Writes as many bytes as fit into `size`, and returns their number.
    pub(crate) fn write_bytes(self, size: usize, bytes: &[u8]) -> Result {
        let size = size.min(bytes.len());
        self.fill(size, |target| target.copy_from_slice(&bytes[..size]))
    }

    /// Lets `fill` overwrite `size` bytes.
    pub(crate) fn fill(self, size: usize, fill: impl FnOnce(&mut [u8])) -> Result {
        if size > 0 {
            // SAFETY: see the top of the file. The slice exists only during `fill`.
            fill(unsafe { core::slice::from_raw_parts_mut(self.check()?, size) });
        }

        Ok(size)
    }

    /// The caller must not keep the text beyond the call.
    pub(crate) fn text<'a>(self) -> Result<&'a CStr> {
        // SAFETY: see the top of the file.
        Ok(unsafe { CStr::from_ptr(self.check()?) })
    }

    /// Reads a list that ends with a null pointer, such as `argv`.
    pub(crate) fn read_pointers(self) -> Vec<Pointer> {
        let read_one = |index: usize| self.add(8 * index).read_optional::<Pointer>();
        let pointers = (0..).map_while(read_one);
        pointers.take_while(|pointer| !pointer.is_null()).collect()
    }

    pub(crate) fn read_texts<'a>(self) -> Result<Vec<&'a CStr>> {
        self.read_pointers()
            .into_iter()
            .map(Pointer::text)
            .collect()
    }

    fn check<T>(self) -> Result<*mut T> {
        match self.0 {
            0 => Err(Errno::FAULT),
            address => Ok(core::ptr::with_exposed_provenance_mut(address)),
        }
    }
}
