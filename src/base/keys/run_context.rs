//! Carries the function of a protocol from the registry into a run, and the used names back.
//!
//! The context is in a thread-local variable, because [`Settings`](super::Settings) and
//! `Scenario::has_bug` record names, and their public signatures have no place for a context.

use std::any::Any;
use std::cell::RefCell;

use super::used_names::UsedName;

/// A simulation that no registry has started has the default context.
#[derive(Default)]
pub(crate) struct RunContext {
    /// Has each pair of a use and a name once. `None` if the run records no names.
    pub(crate) used_names: Option<Vec<UsedName>>,
    /// Lets the run start its twin without faults. `run/health/twin.rs` has the type.
    pub(crate) runner: Option<Box<dyn Any>>,
}

thread_local! {
    static CURRENT: RefCell<RunContext> = RefCell::default();
}

impl RunContext {
    /// Makes `self` the current context during `run`. It keeps the used names even if `run` panics.
    pub(crate) fn enter<T>(&mut self, run: impl FnOnce() -> T) -> T {
        /// A sweep continues on the same thread after a panic.
        struct Outer<'a>(&'a mut RunContext);

        impl Drop for Outer<'_> {
            fn drop(&mut self) {
                self.0.swap_with_current();
            }
        }

        self.swap_with_current();
        let _outer = Outer(self);
        run()
    }

    /// `access` must not call code of a protocol, which may need the context too.
    pub(crate) fn with_current<T>(access: impl FnOnce(&mut RunContext) -> T) -> T {
        CURRENT.with_borrow_mut(access)
    }

    fn swap_with_current(&mut self) {
        RunContext::with_current(|current| std::mem::swap(self, current));
    }
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

    use super::*;
    use crate::base::keys::used_names::{NameUse, collects_used_names, record_used_name};

    #[test]
    fn panic_keeps_used_names_and_restores_the_outer_context() {
        let mut context = RunContext {
            used_names: Some(Vec::new()),
            ..RunContext::default()
        };
        let run = || {
            record_used_name(NameUse::Bug, "lock/typo", None);
            resume_unwind(Box::new(()));
        };

        assert!(catch_unwind(AssertUnwindSafe(|| context.enter::<()>(run))).is_err());
        assert_eq!(context.used_names.unwrap()[0].name, "lock/typo");
        assert!(!collects_used_names());
    }
}
