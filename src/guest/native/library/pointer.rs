//! The memory of the program.
//!
//! The safety of this file rests on one fact: only `unsafe` code makes a pointer from a number. It does
//! so for an address that the program has asked the kernel to access, and no other thread runs
//! meanwhile. With an invalid address other than null, the program crashes instead of getting `EFAULT`.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::ffi::CStr;
use core::marker::PhantomData;
use core::ptr::with_exposed_provenance_mut;

use crate::kernel::{Errno, Result};
use crate::layouts::Plain;

/// One value, which stays valid for `'a`.
#[derive(Clone, Copy)]
#[repr(transparent)]
pub(crate) struct Pointer<'a, T>(usize, PhantomData<&'a T>);

/// A value whose address the kernel would keep beyond the call, such as the word of a futex.
pub(crate) type Kept<T> = Pointer<'static, T>;

/// Has the layout of `struct iovec`.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct Buffer<'a, T = u8> {
    start: Pointer<'a, T>,
    count: usize,
}

/// The buffers of one read or write.
pub(crate) struct Buffers<'a>(pub(crate) Vec<Buffer<'a>>);

impl<T: Plain> Pointer<'_, T> {
    /// # Safety
    /// Unless `address` is null, the program must offer a `T` there for the whole lifetime.
    pub(crate) unsafe fn new(address: usize) -> Self {
        Pointer(address, PhantomData)
    }

    pub(crate) fn address(self) -> usize {
        self.0
    }

    pub(crate) fn is_null(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn read(self) -> Result<T> {
        // SAFETY: see the top of the file.
        Ok(unsafe { self.check()?.read_unaligned() })
    }

    /// Returns `None` for a null pointer.
    pub(crate) fn read_optional(self) -> Option<T> {
        self.read().ok()
    }

    /// Returns 0, which is the result of most calls that end with a write.
    pub(crate) fn write(self, value: T) -> Result {
        let target = self.check()?;

        // SAFETY: see the top of the file.
        unsafe { target.write_unaligned(value) };
        Ok(0)
    }

    /// Does nothing with a null pointer.
    pub(crate) fn write_optional(self, value: T) {
        let _ = self.write(value);
    }

    fn check(self) -> Result<*mut T> {
        match self.0 {
            0 => Err(Errno::FAULT),
            address => Ok(with_exposed_provenance_mut(address)),
        }
    }
}

impl<T: Plain> Buffer<'_, T> {
    /// # Safety
    /// Unless `address` is null, the program must offer `count` values there for the whole lifetime.
    pub(crate) unsafe fn new(address: usize, count: usize) -> Self {
        let start = Pointer(address, PhantomData);
        Buffer { start, count }
    }

    pub(crate) fn len(self) -> usize {
        self.count
    }

    pub(crate) fn is_null(self) -> bool {
        self.start.is_null()
    }

    pub(crate) fn address(self) -> usize {
        self.start.0
    }

    /// Omits the first `count` values, or all.
    pub(crate) fn skip(self, count: usize) -> Self {
        let count = count.min(self.count);
        let offset = if self.is_null() { 0 } else { count };

        Buffer {
            start: Pointer(self.start.0 + offset * size_of::<T>(), PhantomData),
            count: self.count - count,
        }
    }

    pub(crate) fn to_vec(self) -> Result<Vec<T>> {
        let read_one = |index| self.skip(index).start.read();
        (0..self.count).map(read_one).collect()
    }

    /// Writes as many values as fit, and returns their number.
    pub(crate) fn write(self, values: &[T]) -> Result {
        let count = self.count.min(values.len());
        if count > 0 {
            let target = self.start.check()?.cast::<u8>();

            // SAFETY: see the top of the file. `values` can be memory of the program too.
            unsafe { target.copy_from(values.as_ptr().cast(), count * size_of::<T>()) };
        }

        Ok(count)
    }
}

impl<'a> Buffer<'a> {
    pub(crate) fn read(self) -> Result<&'a [u8]> {
        if self.count == 0 {
            return Ok(&[]);
        }

        // SAFETY: see the top of the file.
        Ok(unsafe { core::slice::from_raw_parts(self.start.check()?, self.count) })
    }

    /// Lets `fill` overwrite all bytes, and returns their number.
    pub(crate) fn fill(self, fill: impl FnOnce(&mut [u8])) -> Result {
        if self.count > 0 {
            // SAFETY: see the top of the file. The slice exists only during `fill`.
            fill(unsafe { core::slice::from_raw_parts_mut(self.start.check()?, self.count) });
        }

        Ok(self.count)
    }
}

impl<'a> From<Buffer<'a>> for Buffers<'a> {
    fn from(buffer: Buffer<'a>) -> Self {
        Buffers([buffer].into())
    }
}

impl<'a> Buffers<'a> {
    pub(crate) fn len(&self) -> usize {
        self.0.iter().map(|buffer| buffer.count).sum()
    }

    pub(crate) fn skip(&self, mut count: usize) -> Self {
        let mut rest = Vec::new();
        for buffer in &self.0 {
            rest.push(buffer.skip(count));
            count = count.saturating_sub(buffer.count);
        }

        Buffers(rest)
    }

    /// Omits the buffers that the heap could not take, which makes a write short.
    pub(crate) fn gather(&self) -> Result<Cow<'a, [u8]>> {
        const MAX_BYTES: usize = 64 << 20;

        let mut pieces = Vec::new();
        let mut size = 0usize;
        for buffer in self.0.iter().filter(|buffer| buffer.count > 0) {
            size = size.saturating_add(buffer.count);
            if size > MAX_BYTES && !pieces.is_empty() {
                break;
            }
            pieces.push(buffer.read()?);
        }

        match pieces[..] {
            [piece] => Ok(piece.into()),
            _ => Ok(pieces.concat().into()),
        }
    }

    /// Writes as many bytes as fit, and returns their number.
    pub(crate) fn scatter(&self, bytes: &[u8]) -> Result {
        let mut written = 0;
        for buffer in &self.0 {
            written += buffer.write(&bytes[written..])?;
        }

        Ok(written)
    }
}

/// # Safety
/// Unless `address` is null, the program must offer a text with a zero byte there for `'a`.
pub(crate) unsafe fn read_text<'a>(address: usize) -> Result<&'a CStr> {
    // SAFETY: the caller vouches for the address.
    unsafe { Ok(CStr::from_ptr(Pointer::<u8>::new(address).check()?.cast())) }
}

/// # Safety
/// Unless `address` is null, the program must offer words there, of which the last one is 0.
pub(crate) unsafe fn read_until_null(address: usize) -> Vec<usize> {
    // SAFETY: the caller vouches for the words up to the first 0.
    let read = |index| unsafe { Buffer::new(address, index + 1).skip(index).start }.read_optional();
    let words = (0..).map_while(read);

    words.take_while(|word| *word != 0).collect()
}

/// # Safety
/// As for [`read_until_null`], and each word must be the address of a text, as in `argv`.
pub(crate) unsafe fn read_texts<'a>(address: usize) -> Result<Vec<&'a CStr>> {
    // SAFETY: the caller vouches for the list and its texts.
    unsafe {
        let addresses = read_until_null(address).into_iter();
        addresses.map(|text| read_text(text)).collect()
    }
}
