//! The types of arguments in the table of `wire/calls.rs`. Each takes one or more registers, and gives
//! the handler of the call a checked value.

use alloc::vec::Vec;
use core::ffi::CStr;
use core::marker::PhantomData;

use crate::descriptors::check_access;
use crate::kernel::{Errno, Result};
use crate::layouts::{CloneArguments, Plain};
use crate::paths::Place;
use crate::pointer::{self, Buffer, Buffers};
use crate::wire::linux::AT_FDCWD;
use crate::{sockets, structures};

/// Linux permits no more open files.
const MAX_DESCRIPTORS: usize = 1 << 20;

/// How a trace shows one register.
#[derive(Clone, Copy)]
pub(crate) enum Shape {
    /// The upper half of the register is undefined.
    Int,
    Long,
    Hexadecimal,
    Text,
    /// An `int` in hexadecimal.
    Bits,
    /// An `int` in octal, as `chmod` takes it.
    Octal,
    OpenFlags,
}

pub(crate) trait Argument {
    /// One for each register.
    const SHAPES: &'static [Shape];
    type Value<'a>;

    /// # Safety
    /// `registers` must be those of a call in progress, which the kernel would take for this type.
    unsafe fn decode(registers: &[usize]) -> Result<Self::Value<'_>>;
}

/// The registers of a call that no argument has taken yet.
pub(crate) struct Registers<'a>(pub(crate) &'a [usize]);

impl<'a> Registers<'a> {
    /// # Safety
    /// As for [`Argument::decode`].
    pub(crate) unsafe fn take<A: Argument>(&mut self) -> Result<A::Value<'a>> {
        let (own, rest) = self.0.split_at(A::SHAPES.len());
        self.0 = rest;

        // SAFETY: the caller vouches for the type.
        unsafe { A::decode(own) }
    }
}

macro_rules! declare_integers {
    ($($type:ty: $shape:ident),*) => {$(
        impl Argument for $type {
            const SHAPES: &'static [Shape] = &[Shape::$shape];
            type Value<'a> = $type;

            unsafe fn decode(registers: &[usize]) -> Result<$type> {
                Ok(registers[0] as $type)
            }
        }
    )*};
}
declare_integers!(i32: Int, u32: Int, i64: Long, usize: Long);

macro_rules! declare_arguments {
    ($(
        $(#[$doc:meta])*
        $Name:ident $(<$T:ident>)? ($($register:ident: $shape:ident),*) -> $Value:ty $body:block
    )*) => {$(
        $(#[$doc])*
        pub(crate) struct $Name $(<$T>(PhantomData<$T>))?;

        impl $(<$T: Plain>)? Argument for $Name $(<$T>)? {
            const SHAPES: &'static [Shape] = &[$(Shape::$shape),*];
            type Value<'a> = $Value;

            #[allow(unused_unsafe, clippy::needless_lifetimes, reason = "some types have no address")]
            unsafe fn decode<'a>(registers: &'a [usize]) -> Result<$Value> {
                let &[$($register),*] = registers else {
                    unreachable!("each register has a shape");
                };

                // SAFETY: the caller vouches that the addresses have these types.
                unsafe { $body }
            }
        }
    )*};
}

declare_arguments! {
    /// An `int` with bits.
    Flags(bits: Bits) -> usize { Ok(bits as u32 as usize) }

    OpenFlags(bits: OpenFlags) -> usize { Ok(bits as u32 as usize) }

    /// The type and the permissions of a file.
    Mode(bits: Octal) -> u32 { Ok(bits as u32) }

    /// A position or a size in a file.
    Offset(bytes: Long) -> u64 { u64::try_from(bytes.cast_signed()).map_err(|_| Errno::INVAL) }

    Descriptor(number: Int) -> i32 { check_access(number as i32) }

    AnySocket(number: Int) -> sockets::Socket { sockets::Socket::find(check_access(number as i32)?) }

    /// A number or an address, depending on another argument.
    Word(word: Hexadecimal) -> structures::Word<'a> { Ok(structures::Word::new(word)) }

    Pointer<T>(address: Hexadecimal) -> pointer::Pointer<'a, T> { Ok(pointer::Pointer::new(address)) }

    Kept<T>(address: Hexadecimal) -> pointer::Kept<T> { Ok(pointer::Kept::new(address)) }

    Bytes(address: Hexadecimal, size: Long) -> Buffer<'a> { Ok(Buffer::new(address, size)) }

    /// Bytes whose size is an `int`.
    IntBytes(address: Hexadecimal, size: Int) -> Buffer<'a> {
        Ok(Buffer::new(address, convert_count(size)?))
    }

    List<T>(address: Hexadecimal, count: Int) -> Buffer<'a, T> {
        Ok(Buffer::new(address, convert_count(count)?))
    }

    GroupList(count: Int, address: Hexadecimal) -> Buffer<'a, u32> {
        Ok(Buffer::new(address, convert_count(count)?))
    }

    /// A list of `struct iovec`.
    Vectors(address: Hexadecimal, count: Int) -> Buffers<'a> {
        structures::read_vectors(address, convert_count(count)?)
    }

    /// A buffer, and a pointer to its size.
    SizedOutput(address: Hexadecimal, size: Hexadecimal) -> structures::SizedOutput<'a> {
        Ok(structures::SizedOutput::new(address, size))
    }

    Message(address: Hexadecimal) -> structures::Message<'a> { structures::Message::read(address) }

    Messages(address: Hexadecimal, count: Int) -> structures::Messages<'a> {
        structures::read_messages(address, count as u32 as usize)
    }

    /// The three sets of `select`, of which each can be null.
    DescriptorSets(count: Int, read: Hexadecimal, write: Hexadecimal, urgent: Hexadecimal)
        -> (usize, [Buffer<'a>; 3])
    {
        let count = convert_count(count)?.min(MAX_DESCRIPTORS);
        Ok((count, [read, write, urgent].map(|set| Buffer::new(set, count.div_ceil(8)))))
    }

    /// Points to the address of a signal mask.
    IndirectMask(address: Hexadecimal) -> Option<u64> {
        let mask = pointer::Pointer::<usize>::new(address).read_optional();
        Ok(mask.and_then(|mask| pointer::Pointer::new(mask).read_optional()))
    }

    Text(address: Text) -> &'a CStr { pointer::read_text(address) }

    /// A list of texts that ends with a null pointer.
    Texts(address: Hexadecimal) -> Vec<&'a CStr> { pointer::read_texts(address) }

    Path(path: Text) -> Place { Place::locate(AT_FDCWD, pointer::read_text(path)?.to_bytes()) }

    /// A folder, and a path that can start there.
    PathAt(folder: Int, path: Text) -> Place {
        Place::locate(check_access(folder as i32)?, pointer::read_text(path)?.to_bytes())
    }

    /// As `PathAt`, but a null path means the descriptor itself.
    PathOrFile(folder: Int, path: Text) -> Place {
        let folder = check_access(folder as i32)?;
        match pointer::read_text(path) {
            Ok(path) => Place::locate(folder, path.to_bytes()),
            Err(_) => Ok(Place::of_descriptor(folder)),
        }
    }

    /// A descriptor, for a call that also has a form with a path.
    OpenFile(number: Int) -> Place {
        match number as i32 {
            ..0 => Err(Errno::BADF),
            number => Ok(Place::of_descriptor(check_access(number)?)),
        }
    }

    RobustList(head: Hexadecimal) -> structures::RobustList { Ok(structures::RobustList::new(head)) }

    CloneRegisters(
        flags: Hexadecimal, stack: Hexadecimal, parent_id: Hexadecimal, child_id: Hexadecimal,
        storage: Hexadecimal
    ) -> structures::CloneRequest {
        Ok(structures::CloneRequest::new(flags, stack, storage, [parent_id, child_id]))
    }

    CloneStructure(address: Hexadecimal) -> structures::CloneRequest {
        let given = pointer::Pointer::<CloneArguments>::new(address).read()?;
        let flags = given.flags | given.exit_signal;
        let stack = given.stack + given.stack_size;
        let ids = [given.parent_id, given.child_id];

        Ok(structures::CloneRequest::new(flags, stack, given.storage, ids))
    }
}

fn convert_count(register: usize) -> Result {
    usize::try_from(register as i32).map_err(|_| Errno::INVAL)
}
