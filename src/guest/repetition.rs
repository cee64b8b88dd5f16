//! Tells the second run of a seed from the first, so that their processes share no state.

use std::cell::Cell;

thread_local! {
    static IS_REPETITION: Cell<bool> = const { Cell::new(false) };
}

/// `run` repeats a run in order to verify that it is deterministic. It must not panic.
pub(crate) fn repeat_with_other_processes<T>(run: impl FnOnce() -> T) -> T {
    let before = IS_REPETITION.replace(true);
    let result = run();

    IS_REPETITION.set(before);
    result
}

#[cfg(target_os = "linux")]
pub(super) fn is_repetition() -> bool {
    IS_REPETITION.get()
}
