//! The library that a program gets if its C library cannot load the whole one of `library/`.
//! `build.rs` compiles it as a crate of its own, which needs no other library.

#![no_std]

/// `std::random_device` of libstdc++ would use the instruction `rdseed`, which cannot be trapped.
#[unsafe(export_name = "_ZNSt13random_device9_M_getvalEv")]
extern "C" fn draw_from_random_device() -> u32 {
    /// The number of `getrandom`.
    const CALL: usize = 318;
    let mut value = 0u32;

    // SAFETY: the call writes these four bytes.
    unsafe {
        core::arch::asm!(
            "syscall",
            inout("rax") CALL => _,
            in("rdi") &raw mut value,
            in("rsi") size_of::<u32>(),
            in("rdx") 0,
            out("rcx") _,
            out("r11") _,
        );
    }
    value
}

#[panic_handler]
fn on_panic(_: &core::panic::PanicInfo<'_>) -> ! {
    loop {
        core::hint::spin_loop();
    }
}
