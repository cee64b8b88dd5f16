//! Redirects the functions of the vDSO, which read clocks without a system call.

use crate::call::{Call, Pointer};
use crate::kernel::{self, Errno, O_WRONLY, Result};
use crate::{host, time};

type Function = unsafe extern "C" fn(usize, usize, usize) -> isize;

/// Defines a function that has the arguments and the result of a system call.
macro_rules! redirect_to {
    ($handler:path) => {{
        unsafe extern "C" fn function(first: usize, second: usize, third: usize) -> isize {
            // SAFETY: the program has passed these arguments. No handler uses the number.
            let call = unsafe { Call::new(0, [first, second, third, 0, 0, 0]) };
            kernel::encode_result($handler(&call))
        }
        function
    }};
}

const FUNCTIONS: [(&[u8], Function); 6] = [
    (b"__vdso_clock_gettime", redirect_to!(time::clock_gettime)),
    (b"__vdso_clock_getres", redirect_to!(time::clock_getres)),
    (b"__vdso_gettimeofday", redirect_to!(time::gettimeofday)),
    (b"__vdso_time", redirect_to!(time::time)),
    (b"__vdso_getcpu", redirect_to!(host::getcpu)),
    (b"__vdso_getrandom", redirect_to!(getrandom)),
];

/// With a null buffer, the caller asks how to allocate the state of the kernel's generator.
fn getrandom(call: &Call) -> Result {
    if call.pointer(0).is_null() && call.word(1) == 0 {
        return Err(Errno::NOSYS);
    }
    host::getrandom(call)
}

/// `image` is the ELF file of the vDSO. Its protection can be sealed, which `/proc` ignores.
pub(crate) fn redirect_functions(image: Pointer) -> Result {
    const SECTION_BYTES: usize = 64;
    const SYMBOL_BYTES: usize = 24;
    const SHT_DYNSYM: u32 = 11;

    let sections = image.add(image.add(0x28).read()?);
    let section = |index: usize| sections.add(index * SECTION_BYTES);
    let find_content = |header: Pointer| Ok(image.add(header.add(0x18).read()?));

    let mut headers = (0..image.add(0x3c).read::<u16>()?.into()).map(section);
    let table = headers.find(|header| header.add(4).read() == Ok(SHT_DYNSYM));
    let table = table.ok_or(Errno::NOENT)?;
    let names = find_content(section(table.add(0x28).read::<u32>()? as usize))?;

    let memory = kernel::open(c"/proc/self/mem", O_WRONLY)?;
    for offset in (0..table.add(0x20).read::<usize>()?).step_by(SYMBOL_BYTES) {
        let symbol = find_content(table)?.add(offset);
        let name = names.add(symbol.read::<u32>()? as usize).text()?.to_bytes();

        if let Some((_, function)) = FUNCTIONS.iter().find(|(known, _)| *known == name) {
            let address = image.add(symbol.add(8).read()?).address();
            kernel::write_at(memory, &encode_jump(*function), address)?;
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
