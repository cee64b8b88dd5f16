//! Maps an executable, as the kernel would (`fs/binfmt_elf.c` of Linux).
//!
//! No loader would preload the library into a static program, and that of an image may be unable to. So the process executes the *carrier*, a
//! dynamic executable that does nothing, and the library continues with the real program instead.
//!
//! `ld.so` itself is such an executable. So the library traps its calls, and can run the loader of any
//! C library. `exec` keeps its variables from the carrier, and `hooks` serves the program that it loads.

use core::arch::asm;
use core::ffi::CStr;

use crate::kernel::{self, Errno, PAGE_BYTES, Result};
use crate::pointer::Buffer;
use crate::wire::image::{Image, Segment};
use crate::wire::linux::{
    MAP_ANONYMOUS, MAP_FIXED, MAP_FIXED_NOREPLACE, MAP_PRIVATE, O_RDONLY, PROT_WRITE,
};

/// Linux puts position-independent executables above these places, so they are free.
pub(crate) const START_OF_PROGRAM: usize = 0x5500_0000_0000;
pub(crate) const START_OF_LOADER: usize = 0x5540_0000_0000;

/// Returns the distance of the addresses in memory from those in the file. A position-independent
/// executable begins at `place`.
pub(crate) fn map_executable(path: &CStr, image: &Image, place: usize) -> Result {
    let ends = image.segments.iter().map(|one| one.address + one.size);
    let end = ends.max().ok_or(Errno::INVAL)? as usize;
    let start = round_down(image.start as usize);

    let shift = match image.is_relocatable {
        true => place - start,
        false => 0,
    };

    let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED_NOREPLACE;
    // SAFETY: the mapping replaces nothing.
    unsafe { kernel::map(start + shift..end + shift, [0, flags], (-1, 0)) }?;

    let file = kernel::open(path, O_RDONLY)?;
    for segment in &image.segments {
        // SAFETY: each segment lies within the new mapping.
        unsafe { map_segment(segment, file, shift) }?;
    }

    kernel::close(file)?;
    Ok(shift)
}

/// # Safety
/// Nothing may use the memory of the segment.
unsafe fn map_segment(segment: &Segment, file: i32, shift: usize) -> Result {
    let address = segment.address as usize + shift;
    let start = round_down(address);
    let end_of_file = address + segment.file_size as usize;
    let end = (address + segment.size as usize).next_multiple_of(PAGE_BYTES);

    let rights = segment.rights as usize;
    let flags = MAP_PRIVATE | MAP_FIXED;
    let mut start_of_zeros = start;

    // SAFETY: the caller vouches for the memory.
    unsafe {
        if segment.file_size > 0 {
            let offset = round_down(segment.offset as usize);
            kernel::map(start..end_of_file, [rights, flags], (file, offset))?;
            start_of_zeros = end_of_file.next_multiple_of(PAGE_BYTES);

            if segment.size > segment.file_size && rights & PROT_WRITE != 0 {
                Buffer::new(end_of_file, start_of_zeros - end_of_file).fill(|rest| rest.fill(0))?;
            }
        }

        match start_of_zeros < end {
            true => kernel::map(
                start_of_zeros..end,
                [rights, flags | MAP_ANONYMOUS],
                (-1, 0),
            ),
            false => Ok(0),
        }
    }
}

/// # Safety
/// `entry` must be that of a mapped executable, and `stack` the address of its number of arguments.
pub(crate) unsafe fn enter(entry: usize, stack: usize) -> ! {
    // SAFETY: this is the state in which the kernel starts a program. No frame remains in use.
    unsafe {
        asm!(
            "mov rsp, rsi",
            "xor edx, edx",
            "xor ebx, ebx",
            "xor ebp, ebp",
            "jmp rax",
            in("rax") entry,
            in("rsi") stack,
            options(noreturn),
        )
    }
}

fn round_down(address: usize) -> usize {
    address / PAGE_BYTES * PAGE_BYTES
}
