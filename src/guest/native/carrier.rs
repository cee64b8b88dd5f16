//! The dynamic executable into which the loader preloads the library, so that it can start any other one.
//! `build.rs` compiles it as a crate of its own.

#![no_std]
#![no_main]

#[link(name = "c")]
unsafe extern "C" {
    safe fn abort() -> !;
}

/// The constructor of the library never returns here.
#[unsafe(no_mangle)]
extern "C" fn main() -> i32 {
    abort()
}

#[panic_handler]
fn on_panic(_: &core::panic::PanicInfo<'_>) -> ! {
    abort()
}
