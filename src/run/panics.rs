//! Catches panics in the code of protocols, clients and models. A stack overflow is no panic: see
//! `sweep/stack_overflow.rs`.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::Once;

use super::ProtocolMistake;
pub(super) use crate::monitor::CaughtPanic;

thread_local! {
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
    static LAST_PANIC: RefCell<Option<CaughtPanic>> = const { RefCell::new(None) };
}

/// Returns a panic in `run`, which is not printed.
pub(crate) fn catch_panic<T>(run: impl FnOnce() -> T) -> Result<T, CaughtPanic> {
    catch_panic_with_mistakes(run).map_err(|(panic, _)| panic)
}

/// A run that ends in a panic has no outcome, and a mistake can be the cause of the panic.
pub(crate) fn catch_panic_with_mistakes<T>(
    run: impl FnOnce() -> T,
) -> Result<T, (CaughtPanic, Vec<ProtocolMistake>)> {
    install_panic_hook();
    let was_catching = IS_CATCHING.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(run));
    IS_CATCHING.set(was_catching);
    result.map_err(unpack_panic)
}

/// Passes `mistakes` to [`catch_panic_with_mistakes`]. Any other caller gets the original `payload`.
pub(super) fn resume_panic_with_mistakes(
    payload: Box<dyn Any + Send>,
    mistakes: Vec<ProtocolMistake>,
) -> ! {
    if IS_CATCHING.get() {
        // The hook has already stored the message.
        panic::resume_unwind(Box::new(mistakes));
    }
    panic::resume_unwind(payload)
}

fn unpack_panic(payload: Box<dyn Any + Send>) -> (CaughtPanic, Vec<ProtocolMistake>) {
    let mistakes = payload.downcast().map_or(Vec::new(), |mistakes| *mistakes);
    (LAST_PANIC.take().unwrap_or_default(), mistakes)
}

/// Catches a panic only within [`catch_panic`]. If a program runs a single simulation, a panic ends
/// the program.
pub(super) fn catch_panic_in_sweep<T>(run: impl FnOnce() -> T) -> Result<T, CaughtPanic> {
    if IS_CATCHING.get() {
        catch_panic(run)
    } else {
        Ok(run())
    }
}

fn install_panic_hook() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        let default_hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| match IS_CATCHING.get() {
            true => LAST_PANIC.set(Some(describe_panic(info))),
            false => default_hook(info),
        }));
    });
}

fn describe_panic(info: &PanicHookInfo<'_>) -> CaughtPanic {
    let payload = info.payload();
    let text = payload.downcast_ref::<&str>().copied();
    let text = text.or_else(|| payload.downcast_ref::<String>().map(String::as_str));
    let message = text.unwrap_or("a panic without a message").to_owned();
    CaughtPanic {
        message,
        location: info.location().map(ToString::to_string),
    }
}
