//! The work that a node has begun, and must finish once the faults are over.

use std::fmt::Display;

/// Receives the unfinished work of a node from
/// [`Process::list_open_work`](super::Process::list_open_work).
///
/// ```
/// use atropos::process::OpenWork;
///
/// struct Participant { prepared: Vec<u64> }
///
/// impl Participant {
///     fn list_open_work(&self, work: &mut OpenWork) {
///         for id in &self.prepared {
///             work.add("transaction", id);
///         }
///     }
/// }
/// ```
#[derive(Default, Debug)]
pub struct OpenWork(pub(crate) Vec<(&'static str, String)>);

impl OpenWork {
    /// Adds a piece of work. It is finished as soon as the node no longer lists the same `kind`
    /// with the same `id`. A violation reads `n1 has not finished its KIND ID`.
    pub fn add(&mut self, kind: &'static str, id: impl Display) {
        self.0.push((kind, id.to_string()));
    }
}
