//! Carries the declarations of a protocol from the registry into a run, and the used names back.
//!
//! The context is in a thread-local variable, because the protocol's own function stands between
//! the registry and the simulation. Its public signature has no place for a context, and neither do
//! those of [`Settings`](super::Settings) and of `Scenario::has_bug`.

use std::any::Any;
use std::cell::RefCell;

use super::used_names::UsedName;
use super::{AdminCommand, CheckSpec};

/// A simulation that no registry has started has the default context, which declares nothing.
#[derive(Default)]
pub(crate) struct RunContext {
    /// Each of these checks that no monitor reports is `unknown`.
    pub(crate) checks: &'static [CheckSpec],
    /// The parser of the simulation must accept these commands.
    pub(crate) admin_commands: &'static [AdminCommand],
    /// Has each pair of a use and a name once. `None` if the run records no names.
    pub(crate) used_names: Option<Vec<UsedName>>,
    /// Lets the run start its twin without faults. `run/health/twin.rs` has the type.
    pub(crate) twin: Option<Box<dyn Any>>,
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
