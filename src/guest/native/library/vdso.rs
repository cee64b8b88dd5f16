//! Redirects the functions of the vDSO, which read clocks without a system call.

use crate::kernel::{self, Errno, Result};
use crate::layouts::Plain;
use crate::pointer::{Buffer, Pointer, read_text};
use crate::wire::linux::{O_WRONLY, SHT_DYNSYM};
use crate::{host, time};

type Function = unsafe extern "C" fn(usize, usize, usize) -> isize;

/// Defines a function that has the arguments and the result of a system call.
macro_rules! redirect {
    (|$first:pat, $second:pat, $third:pat_param| $handler:expr) => {{
        unsafe extern "C" fn function($first: usize, $second: usize, $third: usize) -> isize {
            // SAFETY: the program has passed these arguments, as for the system call.
            kernel::encode_result(unsafe { $handler })
        }
        function
    }};
}

#[rustfmt::skip]
const FUNCTIONS: [(&[u8], Function); 6] = [
    (b"__vdso_clock_gettime", redirect!(|clock, now, _| time::clock_gettime(clock as i32, Pointer::new(now)))),
    (b"__vdso_clock_getres", redirect!(|clock, step, _| time::clock_getres(clock as i32, Pointer::new(step)))),
    (b"__vdso_gettimeofday", redirect!(|now, zone, _| time::gettimeofday(Pointer::new(now), Pointer::new(zone)))),
    (b"__vdso_time", redirect!(|now, _, _| time::time(Pointer::new(now)))),
    (b"__vdso_getcpu", redirect!(|processor, node, _| host::getcpu(Pointer::new(processor), Pointer::new(node)))),
    (b"__vdso_getrandom", redirect!(|buffer, size, flags| getrandom(Buffer::new(buffer, size), flags as u32))),
];

/// With a null buffer, the caller asks how to allocate the state of the kernel's generator.
fn getrandom(buffer: Buffer<'_>, flags: u32) -> Result {
    if buffer.is_null() && buffer.len() == 0 {
        return Err(Errno::NOSYS);
    }
    host::getrandom(buffer, flags)
}

/// The protection of the vDSO can be sealed, which `/proc` ignores.
///
/// # Safety
/// `image` must be the address of the ELF file of the vDSO.
pub(crate) unsafe fn redirect_functions(image: usize) -> Result {
    const SECTION_BYTES: usize = 64;
    const SYMBOL_BYTES: usize = 24;

    /// # Safety
    /// The address must lie in the image.
    unsafe fn read<T: Plain>(address: usize) -> Result<T> {
        // SAFETY: the image is mapped as long as the process lives.
        unsafe { Pointer::new(address) }.read()
    }

    let memory = kernel::open(c"/proc/self/mem", O_WRONLY)?;

    // SAFETY: all offsets come from the headers of the image (`man 5 elf`).
    unsafe {
        let sections = image + read::<usize>(image + 0x28)?;
        let section = |index: usize| sections + index * SECTION_BYTES;
        let find_content = |header: usize| Ok(image + read::<usize>(header + 0x18)?);

        let mut headers = (0..read::<u16>(image + 0x3c)?.into()).map(section);
        let table = headers.find(|header| read(header + 4) == Ok(SHT_DYNSYM));
        let table = table.ok_or(Errno::NOENT)?;
        let names = find_content(section(read::<u32>(table + 0x28)? as usize))?;

        for offset in (0..read::<usize>(table + 0x20)?).step_by(SYMBOL_BYTES) {
            let symbol = find_content(table)? + offset;
            let name = read_text(names + read::<u32>(symbol)? as usize)?.to_bytes();

            if let Some((_, function)) = FUNCTIONS.iter().find(|(known, _)| *known == name) {
                kernel::write_at(
                    memory,
                    &encode_jump(*function),
                    image + read::<usize>(symbol + 8)?,
                )?;
            }
        }
    }

    kernel::close(memory)
}

/// `mov rax, target; jmp rax`. The functions of the vDSO begin at least 16 bytes apart.
fn encode_jump(target: Function) -> [u8; 12] {
    let mut code = [0x48, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xe0];
    code[2..10].copy_from_slice(&(target as usize).to_le_bytes());
    code
}
