//! Counts the calls of handlers, so that another thread can see a call that never returns.
//!
//! To describe each call would slow down all runs. A run is deterministic instead, so a second run
//! can stop just before the call with a known number, and describe only that one.

use std::cell::Cell;
use std::fmt;
use std::panic::resume_unwind;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use crate::base::{Address, SimTime, cold_path};

thread_local! {
    // Without a destructor, an access costs no check.
    static CALLS: HandlerCalls = const {
        HandlerCalls {
            countdown: AtomicU64::new(0),
            is_running: AtomicBool::new(false),
        }
    };
    static REFUSED: Cell<Option<HandlerCall>> = const { Cell::new(None) };
}

/// The calls of one thread. Only that thread writes them.
pub(crate) struct HandlerCalls {
    /// Each call subtracts 1, and the call that reaches 0 is refused. From 0, it wraps around.
    countdown: AtomicU64,
    is_running: AtomicBool,
}

impl HandlerCalls {
    /// Gives the next call the number 1. The result is valid as long as this thread exists.
    pub(crate) fn restart_count() -> *const HandlerCalls {
        CALLS.with(|calls| {
            calls.countdown.store(0, Relaxed);
            std::ptr::from_ref(calls)
        })
    }

    /// Returns the number of the call, or `None` outside of handlers.
    pub(crate) fn find_running_call(&self) -> Option<u64> {
        let number = self.countdown.load(Relaxed).wrapping_neg();
        self.is_running.load(Relaxed).then_some(number)
    }

    /// Within `run`, the call `number` and all later ones unwind as if they had panicked. Also
    /// returns that call, if `run` has reached it.
    pub(crate) fn refuse_from<T>(number: u64, run: impl FnOnce() -> T) -> (T, Option<HandlerCall>) {
        struct Reset;

        impl Drop for Reset {
            fn drop(&mut self) {
                HandlerCalls::restart_count();
                REFUSED.set(None);
            }
        }

        CALLS.with(|calls| calls.countdown.store(number, Relaxed));
        let _reset = Reset;
        (run(), REFUSED.take())
    }
}

/// One call of a method of a node or client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct HandlerCall {
    /// The name of the method, such as `on_message`.
    pub(crate) handler: &'static str,
    pub(crate) place: Address,
    pub(crate) at: SimTime,
    /// The kind of the message, or the timer.
    pub(crate) kind: Option<String>,
}

impl fmt::Display for HandlerCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` of {}", self.handler, self.place)?;
        if let Some(kind) = &self.kind {
            write!(f, " for `{kind}`")?;
        }
        write!(f, " at {}", self.at)
    }
}

/// The call lasts until this value is dropped.
#[must_use]
pub(crate) struct RunningHandler(());

impl RunningHandler {
    #[inline(always)]
    pub(super) fn enter(handler: &'static str, place: impl Into<Address>, at: SimTime) -> Self {
        if count_call() {
            refuse_call(handler, place.into(), at, None);
        }
        RunningHandler(())
    }

    #[inline(always)]
    pub(crate) fn enter_with_kind<K: Into<String>>(
        handler: &'static str,
        place: impl Into<Address>,
        at: SimTime,
        name_kind: impl FnOnce() -> K,
    ) -> Self {
        if count_call() {
            cold_path();
            refuse_call(handler, place.into(), at, Some(name_kind().into()));
        }
        RunningHandler(())
    }
}

impl Drop for RunningHandler {
    #[inline(always)]
    fn drop(&mut self) {
        CALLS.with(|calls| calls.is_running.store(false, Relaxed));
    }
}

/// Returns true if the call must be refused.
#[inline(always)]
fn count_call() -> bool {
    CALLS.with(|calls| {
        let countdown = calls.countdown.load(Relaxed).wrapping_sub(1);
        calls.countdown.store(countdown, Relaxed);
        calls.is_running.store(true, Relaxed);
        countdown == 0
    })
}

#[cold]
#[inline(never)]
fn refuse_call(handler: &'static str, place: Address, at: SimTime, kind: Option<String>) -> ! {
    let call = HandlerCall {
        handler,
        place,
        at,
        kind,
    };
    REFUSED.set(REFUSED.take().or(Some(call)));

    // The judge catches panics, and then calls further handlers, which may not return either.
    CALLS.with(|calls| {
        calls.countdown.store(1, Relaxed);
        calls.is_running.store(false, Relaxed);
    });
    resume_unwind(Box::new(()))
}
