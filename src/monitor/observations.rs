//! Lets a monitor refer to earlier observations, and tell a timeline what an observation means.
//!
//! Runs are deterministic, so only the run that records a timeline keeps observations. Other runs
//! keep none.

use std::cell::Cell;
use std::fmt;

use super::{LogEvent, Role, StateEvent, Subject};
use crate::base::{Digest, NodeId};
use crate::guest::FileDamage;
use crate::history::Value;

thread_local! {
    /// Set while the monitors receive an observation that a timeline records. The id cannot be an
    /// argument of `Monitor::observe`, because monitors outside the crate implement that function
    /// and pass observations on.
    static CURRENT: Cell<Option<ObservationId>> = const { Cell::new(None) };
}

/// The position of an observation in the recording of a run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ObservationId(pub(crate) usize);

impl ObservationId {
    /// Returns the id of the observation that the monitors receive at this time, if it has one.
    pub(super) fn current() -> Option<Self> {
        CURRENT.get()
    }

    /// Within `observe`, [`Observations::record`] stores its observation under this id.
    pub(crate) fn assign(self, observe: impl FnOnce()) {
        /// A sweep continues on the same thread after a panic of a monitor.
        struct Reset;

        impl Drop for Reset {
            fn drop(&mut self) {
                CURRENT.set(None);
            }
        }

        // An invariant that has panicked may have left its subjects.
        Subject::take_named();

        let _reset = Reset;
        CURRENT.set(Some(self));
        observe();
    }
}

/// The earlier observations of a monitor, among which an invariant finds those that clash.
///
/// The list stays empty unless the run records a timeline, so a verdict must not depend on it.
///
/// ```
/// # use atropos::prelude::*;
/// const UNIQUE: CheckSpec = CheckSpec { name: "unique-tickets", doc: "Each ticket is issued once." };
///
/// struct TicketMonitor {
///     issued: std::collections::BTreeSet<u64>,
///     earlier: Observations<u64>,
///     violations: Violations,
/// }
///
/// impl Monitor<u64> for TicketMonitor {
///     fn observe(&mut self, at: SimTime, node: NodeId, ticket: &u64) {
///         self.earlier.record(node, ticket);
///
///         if !self.issued.insert(*ticket) {
///             let evidence = Evidence::new("issued-twice", format!("{node} repeats ticket {ticket}"))
///                 .with_nodes([node])
///                 .with_clash(self.earlier.find_first(|_, earlier| earlier == ticket));
///             self.violations.record(at, UNIQUE, Err(evidence));
///         }
///     }
///     fn violations(&self) -> &Violations { &self.violations }
/// }
/// ```
#[derive(Clone, Debug)]
pub struct Observations<O>(Vec<(ObservationId, NodeId, O)>);

/// Only a run that records a timeline keeps any, and they decide nothing.
impl<O> std::hash::Hash for Observations<O> {
    fn hash<H: std::hash::Hasher>(&self, _: &mut H) {}
}

impl<O> Default for Observations<O> {
    fn default() -> Self {
        Observations(Vec::new())
    }
}

impl<O: Clone> Observations<O> {
    /// Call this function in [`Monitor::observe`](super::Monitor::observe).
    #[inline]
    pub fn record(&mut self, node: NodeId, observation: &O) {
        if let Some(id) = CURRENT.get() {
            self.push(id, node, observation.clone());
        }
    }

    #[cold]
    fn push(&mut self, id: ObservationId, node: NodeId, observation: O) {
        self.0.push((id, node, observation));
    }

    /// Finds the first observation before the current one that `selects` accepts. After a restart,
    /// a node may repeat its observations, and the first one then shows the cause.
    pub fn find_first(&self, selects: impl Fn(NodeId, &O) -> bool) -> Option<ObservationId> {
        self.select(selects).next()
    }

    /// Finds the latest observation before the current one that `selects` accepts.
    pub fn find_last(&self, selects: impl Fn(NodeId, &O) -> bool) -> Option<ObservationId> {
        self.select(selects).next_back()
    }

    fn select(
        &self,
        selects: impl Fn(NodeId, &O) -> bool,
    ) -> impl DoubleEndedIterator<Item = ObservationId> {
        let earlier = self.0.iter().filter(|(id, ..)| Some(*id) != CURRENT.get());
        earlier
            .filter(move |(_, node, observation)| selects(*node, observation))
            .map(|(id, ..)| *id)
    }
}

/// What an observation says about the state of its node. See
/// [`Monitor::summarize`](super::Monitor::summarize).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ObservationSummary {
    /// An explanation quotes the latest observations of different kinds.
    pub(crate) kind: u64,
    pub(crate) key: Option<Value>,
    pub(crate) subjects: Vec<Subject>,
    pub(crate) meaning: ObservationMeaning,
    pub(crate) event: Option<StateEvent>,
    /// The group that `event` belongs to, in a cluster with several logs.
    pub(crate) group: Option<u32>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum ObservationMeaning {
    Other,
    Applied,
    /// The text names the term, as in `ballot 2.1`.
    Role(Role, String),
    /// A node that hosts several groups has a role in each, so a timeline cannot draw it.
    RoleInGroup,
    /// A line in the log of a real server.
    Log,
    /// The words of atropos or of an operator's command, and not those of the node.
    Remark,
    Damage(Box<FileDamage>),
}

impl ObservationSummary {
    /// Two observations are of the same kind if they are the same variant of the same enum.
    pub fn new<O>(observation: &O) -> Self {
        let variant = (
            std::any::type_name::<O>(),
            std::mem::discriminant(observation),
        );
        let kind = Digest::of(variant);

        ObservationSummary {
            kind,
            key: None,
            subjects: Vec::new(),
            meaning: ObservationMeaning::Other,
            event: None,
            group: None,
        }
    }

    /// The explanation of an operation skips the observations of other keys.
    #[must_use]
    pub fn with_key(self, key: impl Into<Value>) -> Self {
        ObservationSummary {
            key: Some(key.into()),
            ..self
        }
    }

    /// The observation is about `subject`. If it has several subjects, an explanation follows the
    /// first one that the clashing observation has too.
    #[must_use]
    pub fn with_subject(mut self, subject: Subject) -> Self {
        self.subjects.push(subject);
        self
    }

    /// The node has taken `role`, which the timeline draws as a band. `term` is a label such as
    /// `view 3`.
    #[must_use]
    pub fn with_role(self, role: Role, term: impl fmt::Display) -> Self {
        ObservationSummary {
            meaning: ObservationMeaning::Role(role, term.to_string()),
            ..self
        }
    }

    /// The node has applied a command. The explanation of an operation always quotes the last such
    /// observation.
    #[must_use]
    pub fn with_applied_command(self) -> Self {
        ObservationSummary {
            meaning: ObservationMeaning::Applied,
            ..self
        }
    }

    /// The observation stands for `event`. The timeline then shows the log of the node, and an
    /// explanation follows its entries. [`LogMonitors`](super::LogMonitors) calls this function.
    #[must_use]
    pub fn with_log_event(self, event: LogEvent) -> Self {
        self.with_state_event(StateEvent::Log(event))
    }

    pub(super) fn with_state_event(self, event: StateEvent) -> Self {
        ObservationSummary {
            event: Some(event),
            ..self
        }
    }

    pub(crate) fn with_group(self, group: u32) -> Self {
        ObservationSummary {
            group: Some(group),
            ..self
        }
    }

    /// The node hosts members of several groups.
    pub(crate) fn in_group(mut self, group: u32) -> Self {
        if let ObservationMeaning::Role(..) = self.meaning {
            self.meaning = ObservationMeaning::RoleInGroup;
        }
        self.with_group(group)
    }
}
