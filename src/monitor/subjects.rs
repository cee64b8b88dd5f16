//! Names the transaction, shard or job that an observation is about, so that an explanation can
//! follow it through the nodes.

use std::cell::RefCell;
use std::fmt;

thread_local! {
    /// The subjects that invariants have named for the current observation. An invariant is only a
    /// function, so it cannot implement `Monitor::summarize`.
    static NAMED: RefCell<Vec<Subject>> = const { RefCell::new(Vec::new()) };
}

/// A thing that observations are about, such as a transaction. The explanation of a violation shows
/// the history of its subject.
///
/// ```
/// use atropos::monitor::{ObservationSummary, Subject};
///
/// enum Event { Prepared(u64), Committed(u64) }
///
/// fn summarize(event: &Event) -> ObservationSummary {
///     let (Event::Prepared(id) | Event::Committed(id)) = event;
///     ObservationSummary::new(event).with_subject(Subject::new("transaction", id))
/// }
///
/// assert_eq!(Subject::new("transaction", 7).to_string(), "transaction 7");
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Subject {
    kind: &'static str,
    id: Option<String>,
}

impl Subject {
    /// Two subjects are the same if they have the same `kind`, and their ids print the same.
    pub fn new(kind: &'static str, id: impl fmt::Debug) -> Self {
        Subject {
            kind,
            id: Some(format!("{id:?}")),
        }
    }

    /// Creates a subject that exists once in a cluster, such as `the shard map`.
    pub fn without_id(name: &'static str) -> Self {
        Subject {
            kind: name,
            id: None,
        }
    }

    pub(super) fn add_to_named(self) {
        NAMED.with_borrow_mut(|named| named.push(self));
    }

    pub(crate) fn take_named() -> Vec<Subject> {
        NAMED.take()
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.id {
            Some(id) => write!(f, "{} {id}", self.kind),
            None => f.write_str(self.kind),
        }
    }
}
