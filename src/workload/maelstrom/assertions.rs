//! What real servers and their clients have asserted about themselves.

use std::collections::BTreeMap;

use crate::base::{Address, SimTime, intern};

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(crate) struct AssertionAccount {
    /// False until a program has declared or evaluated one.
    pub(crate) has_assertions: bool,
    /// How often the programs have met each. A process of an SDK reports only the first time.
    pub(crate) requirements: BTreeMap<Requirement, u64>,
    /// The first failure of each assertion, in the order of time.
    pub(crate) failures: Vec<FailedAssertion>,
    /// True if more than [`AssertionAccount::MAX_FAILURES`] assertions have failed.
    pub(crate) has_further_failures: bool,
    /// Those of the phases before the run wait here until it ends, so that they end no phase.
    earlier_failures: Vec<FailedAssertion>,
    /// The first of them, if it has kept the run from beginning.
    pub(crate) failure: Option<FailedAssertion>,
    /// Describes the first output that could not be read, and may hide a failure.
    pub(crate) unreadable: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct FailedAssertion {
    /// Is 0 for a failure before the run.
    pub(crate) at: SimTime,
    /// The name of the phase before the run, if the assertion has failed in one.
    pub(crate) phase: Option<&'static str>,
    pub(crate) host: Address,
    /// Identifies the assertion.
    pub(crate) message: &'static str,
    pub(crate) sentence: String,
}

impl AssertionAccount {
    /// A program can put a value into each message.
    pub(crate) const MAX_FAILURES: usize = 32;

    pub(crate) fn add_failure(
        &mut self,
        at: SimTime,
        host: Address,
        message: &str,
        sentence: &str,
    ) {
        let count = self.earlier_failures.len() + self.failures.len();

        if self.has_failure(message) {
            return;
        }
        if count >= Self::MAX_FAILURES {
            self.has_further_failures = true;
            return;
        }

        self.failures.push(FailedAssertion {
            at,
            phase: None,
            host,
            message: intern(message),
            sentence: sentence.to_owned(),
        });
    }

    pub(crate) fn has_failure(&self, message: &str) -> bool {
        let mut all = self.earlier_failures.iter().chain(&self.failures);
        all.any(|known| known.message == message)
    }

    /// The `failures` have occurred in a `phase` before the run.
    pub(crate) fn defer_failures(&mut self, phase: &'static str) {
        for failure in self.failures.drain(..) {
            self.earlier_failures.push(FailedAssertion {
                at: SimTime::ZERO,
                phase: Some(phase),
                ..failure
            });
        }
    }

    pub(crate) fn include_earlier_failures(&mut self) {
        self.failures.splice(..0, self.earlier_failures.drain(..));
    }
}

impl FailedAssertion {
    const PREFIX: &str = "failed-assertion:";

    pub(crate) fn describe(&self) -> String {
        format!("on {}, {}", self.host, self.sentence)
    }

    /// A failure is a counter of its run, so that tables and shards have it.
    pub(crate) fn name_counter(&self) -> &'static str {
        intern(&format!("{}{}", Self::PREFIX, self.message))
    }

    /// Returns the message, if `counter` stands for a failure.
    pub(crate) fn of_counter(counter: &str) -> Option<&str> {
        counter.strip_prefix(Self::PREFIX)
    }
}

/// An assertion that at least one run of a sweep must meet. It is a counter of each run, so that
/// tables and shards have it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Requirement(&'static str);

impl Requirement {
    const PREFIX: &str = "assertion:";

    /// `kind` is a word such as `sometimes`.
    pub(crate) fn new(kind: &str, message: &str) -> Self {
        Requirement(intern(&format!("{}{kind}:{message}", Self::PREFIX)))
    }

    pub(crate) fn name_counter(self) -> &'static str {
        self.0
    }

    /// Returns the kind and the message, if `counter` stands for a requirement.
    pub(crate) fn of_counter(counter: &str) -> Option<(&str, &str)> {
        counter.strip_prefix(Self::PREFIX)?.split_once(':')
    }
}
