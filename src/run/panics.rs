//! Catches panics in the code of protocols, clients and models. A stack overflow still ends the process.

use std::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::Once;

thread_local! {
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
    static PANIC_MESSAGE: RefCell<String> = const { RefCell::new(String::new()) };
}

/// The message of a panic.
pub(super) type CaughtPanic = String;

/// Returns the message of a panic in `run`, which is not printed.
pub(crate) fn catch_panic<T>(run: impl FnOnce() -> T) -> Result<T, String> {
    install_panic_hook();
    let was_catching = IS_CATCHING.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(run));
    IS_CATCHING.set(was_catching);
    result.map_err(|_| PANIC_MESSAGE.take())
}

/// Catches a panic only within [`catch_panic`]. If a program runs a single simulation, a panic ends the program.
pub(super) fn catch_panic_in_sweep<T>(run: impl FnOnce() -> T) -> Result<T, String> {
    if IS_CATCHING.get() { catch_panic(run) } else { Ok(run()) }
}

fn install_panic_hook() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let default_hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| match IS_CATCHING.get() {
            true => PANIC_MESSAGE.set(describe_panic(info)),
            false => default_hook(info),
        }));
    });
}

fn describe_panic(info: &PanicHookInfo<'_>) -> String {
    let payload = info.payload();
    let text = payload.downcast_ref::<&str>().copied();
    let text = text.or_else(|| payload.downcast_ref::<String>().map(String::as_str));
    let text = text.unwrap_or("a panic without a message");
    let Some(at) = info.location() else { return text.to_owned() };
    format!("{text} (at {}:{}:{})", at.file(), at.line(), at.column())
}
