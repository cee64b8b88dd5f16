//! Explains the wait for a compilation.
//!
//! Wasmtime reports a miss of its cache only afterwards, so the duration decides.

use std::sync::OnceLock;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// Code from the cache loads in a fifth of this time.
const DELAY: Duration = Duration::from_millis(500);

static PRINT: OnceLock<fn(&str)> = OnceLock::new();

/// Without this call, compilations are silent.
pub(crate) fn announce_compilations(print: fn(&str)) {
    PRINT.get_or_init(|| print);
}

pub(super) fn announce_if_slow<T>(message: &str, compile: impl FnOnce() -> T) -> T {
    match PRINT.get() {
        Some(print) => run_with_alarm(DELAY, || print(message), compile),
        None => compile(),
    }
}

/// Calls `alarm` if `work` has not ended after `delay`.
#[expect(clippy::disallowed_methods, reason = "no run depends on this thread")]
fn run_with_alarm<T>(delay: Duration, alarm: impl FnOnce() + Send, work: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        // The end of this closure closes the channel, also in a panic.
        let (_working, ended) = mpsc::channel::<()>();
        let wait = move || {
            if ended.recv_timeout(delay) == Err(RecvTimeoutError::Timeout) {
                alarm();
            }
        };

        // If the system refuses a thread, only the alarm is lost.
        let _ = thread::Builder::new().spawn_scoped(scope, wait);
        work()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alarm_comes_during_slow_work() {
        let (sender, receiver) = mpsc::channel();
        let alarm = move || sender.send("late").unwrap();

        let received = run_with_alarm(Duration::ZERO, alarm, || receiver.recv());
        assert_eq!(received, Ok("late"));
    }

    #[test]
    fn quick_work_has_no_alarm() {
        let mut alarms = 0;

        run_with_alarm(Duration::MAX, || alarms += 1, || ());
        assert_eq!(alarms, 0);
    }
}
