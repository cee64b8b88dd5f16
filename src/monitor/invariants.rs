//! A monitor that consists of functions, one for each invariant or counter.

use std::fmt;
use std::hash::Hash;

use super::{Evidence, Monitor, ObservationId, Subject, Violations};
use crate::base::keys::CheckSpec;
use crate::base::{Fingerprint, NodeId, SimTime};

/// Checks invariants that are each a name and a function.
///
/// [`protocol!`](crate::protocol!) creates this monitor from its sections `invariants` and
/// `counters`.
///
/// The function of an invariant receives its own state, which begins as the `Default` of its type,
/// and each observation with its [`Origin`]. It returns a violation as a `String` or as
/// [`Evidence`].
///
/// ```
/// use std::collections::BTreeMap;
///
/// use atropos::monitor::Invariants;
/// use atropos::prelude::*;
///
/// fn one_leader(
///     leaders: &mut BTreeMap<u64, Origin>,
///     origin: Origin,
///     term: &u64,
/// ) -> Result<(), Evidence> {
///     let first = *leaders.entry(*term).or_insert(origin);
///     if first.node != origin.node {
///         let message = format!("{} and {} lead term {term}", first.node, origin.node);
///         return Err(origin.contradicts(first, message));
///     }
///
///     Ok(())
/// }
///
/// let check = CheckSpec { name: "one-leader", doc: "Each term has at most one leader." };
/// let mut monitor = Invariants::new().with_invariant(check, one_leader);
/// monitor.observe(SimTime::ZERO, NodeId(0), &7);
/// monitor.observe(SimTime::ZERO, NodeId(2), &7);
/// assert_eq!(monitor.violation("one-leader").unwrap().detail, "n0 and n2 lead term 7");
/// ```
pub struct Invariants<O> {
    invariants: Vec<(CheckSpec, Box<dyn Invariant<O>>)>,
    counters: Vec<Counter<O>>,
    /// The number of crashes of each node. The list ends at the last node that has crashed.
    crashes: Vec<u64>,
    violations: Violations,
}

/// The function of an invariant, together with its state.
trait Invariant<O> {
    fn check(&mut self, origin: Origin, event: &O) -> Result<(), Evidence>;

    fn copy(&self) -> Box<dyn Invariant<O>> {
        panic!("to explore a `protocol!`, give it the section `explore = true;`")
    }

    fn add_to_fingerprint(&self, _: &mut Fingerprint) {}
}

impl<O, F: FnMut(Origin, &O) -> Result<(), Evidence>> Invariant<O> for F {
    fn check(&mut self, origin: Origin, event: &O) -> Result<(), Evidence> {
        self(origin, event)
    }
}

struct ExploredInvariant<O, State, Violation> {
    holds: fn(&mut State, Origin, &O) -> Result<(), Violation>,
    state: State,
}

impl<O: 'static, State, Violation> Invariant<O> for ExploredInvariant<O, State, Violation>
where
    State: Clone + Hash + 'static,
    Violation: Into<Evidence> + 'static,
{
    fn check(&mut self, origin: Origin, event: &O) -> Result<(), Evidence> {
        (self.holds)(&mut self.state, origin, event).map_err(Into::into)
    }

    fn copy(&self) -> Box<dyn Invariant<O>> {
        let state = self.state.clone();
        Box::new(ExploredInvariant { state, ..*self })
    }

    fn add_to_fingerprint(&self, fingerprint: &mut Fingerprint) {
        self.state.hash(fingerprint);
    }
}

struct Counter<O> {
    name: &'static str,
    value: u64,
    update: fn(&mut u64, &O),
}

/// Says which node has reported an observation, and when.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Origin {
    /// The node that has called `ctx.observe`.
    pub node: NodeId,
    /// The simulated time, not the clock of the node.
    pub at: SimTime,
    /// The number of earlier crashes of the node.
    pub incarnation: u64,
    /// Only a run that records a timeline gives its observations an id.
    id: Option<ObservationId>,
}

impl Origin {
    /// Describes a violation in which this observation contradicts an `earlier` one. The
    /// explanation of the failure shows both.
    pub fn contradicts(self, earlier: Origin, message: impl Into<String>) -> Evidence {
        Evidence::from(message.into())
            .with_nodes([earlier.node, self.node])
            .with_clash(earlier.id)
    }

    /// Says that this observation is about a [`Subject`], such as the `job` with this `id`. If the
    /// observation violates an invariant, the explanation shows the history of the subject.
    pub fn name_subject(self, kind: &'static str, id: impl fmt::Debug) {
        if self.id.is_some() {
            Subject::new(kind, id).add_to_named();
        }
    }
}

impl<O> Invariants<O> {
    /// Creates a monitor without invariants and counters.
    pub fn new() -> Self {
        Invariants {
            invariants: Vec::new(),
            counters: Vec::new(),
            crashes: Vec::new(),
            violations: Violations::default(),
        }
    }

    /// Adds the invariant `check`, which `holds` decides after each observation.
    #[must_use]
    pub fn with_invariant<State, Violation>(
        mut self,
        check: CheckSpec,
        holds: impl Fn(&mut State, Origin, &O) -> Result<(), Violation> + 'static,
    ) -> Self
    where
        State: Default + 'static,
        Violation: Into<Evidence>,
    {
        let mut state = State::default();
        let function =
            move |origin, event: &O| holds(&mut state, origin, event).map_err(Into::into);

        self.invariants.push((check, Box::new(function)));
        self.violations.names.push(check.name);
        self
    }

    /// Like [`Self::with_invariant`], for a protocol that `atropos explore` can explore.
    #[must_use]
    pub fn with_explored_invariant<State, Violation>(
        mut self,
        check: CheckSpec,
        holds: fn(&mut State, Origin, &O) -> Result<(), Violation>,
    ) -> Self
    where
        O: 'static,
        State: Default + Clone + Hash + 'static,
        Violation: Into<Evidence> + 'static,
    {
        let state = State::default();
        self.invariants
            .push((check, Box::new(ExploredInvariant { holds, state })));
        self.violations.names.push(check.name);
        self
    }

    /// The copy has no counters, because they decide nothing.
    pub(crate) fn copy_states(&self) -> Self {
        let invariants = self.invariants.iter();

        Invariants {
            invariants: invariants
                .map(|(check, own)| (*check, own.copy()))
                .collect(),
            counters: Vec::new(),
            crashes: self.crashes.clone(),
            violations: self.violations.clone(),
        }
    }

    pub(crate) fn fingerprint_states(&self) -> Fingerprint {
        let mut fingerprint = Fingerprint::of(&self.crashes);
        for (_, invariant) in &self.invariants {
            invariant.add_to_fingerprint(&mut fingerprint);
        }
        fingerprint
    }

    /// Adds a counter to the results of a run. The counter begins at 0, and `update` receives it
    /// with each observation.
    #[must_use]
    pub fn with_counter(mut self, name: &'static str, update: fn(&mut u64, &O)) -> Self {
        self.counters.push(Counter {
            name,
            value: 0,
            update,
        });
        self
    }
}

impl<O> Default for Invariants<O> {
    fn default() -> Self {
        Invariants::new()
    }
}

impl<O> fmt::Debug for Invariants<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Invariants")
            .field("violations", &self.violations)
            .finish_non_exhaustive()
    }
}

impl<O> Monitor<O> for Invariants<O> {
    fn observe(&mut self, at: SimTime, node: NodeId, event: &O) {
        let origin = Origin {
            node,
            at,
            incarnation: self.crashes.get(node.index()).copied().unwrap_or(0),
            id: ObservationId::current(),
        };

        for (check, invariant) in &mut self.invariants {
            let result = invariant
                .check(origin, event)
                .map_err(|evidence| evidence.with_nodes([node]));
            self.violations.record(at, *check, result);
        }

        for counter in &mut self.counters {
            (counter.update)(&mut counter.value, event);
        }
    }

    fn on_crash(&mut self, _: SimTime, node: NodeId) {
        if self.crashes.len() <= node.index() {
            self.crashes.resize(node.index() + 1, 0);
        }
        self.crashes[node.index()] += 1;
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    fn protocol_counters(&self) -> Vec<(&'static str, u64)> {
        self.counters
            .iter()
            .map(|counter| (counter.name, counter.value))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROWS: CheckSpec = CheckSpec {
        name: "grows",
        doc: "Between two crashes, the numbers grow.",
    };

    fn grows(last: &mut Option<(Origin, u64)>, origin: Origin, new: &u64) -> Result<(), Evidence> {
        match last.replace((origin, *new)) {
            Some((earlier, old)) if earlier.incarnation == origin.incarnation && old >= *new => {
                Err(origin.contradicts(earlier, format!("{new} follows {old}")))
            }
            _ => Ok(()),
        }
    }

    #[test]
    fn violation_has_its_nodes_and_the_clashing_observation() {
        let mut monitor = Invariants::new().with_invariant(GROWS, grows);
        ObservationId(4).assign(|| monitor.observe(SimTime::ZERO, NodeId(2), &7));
        assert_eq!(
            (monitor.names(), monitor.is_violated()),
            (&["grows"][..], false)
        );

        ObservationId(5).assign(|| monitor.observe(SimTime::ZERO, NodeId(1), &6));
        let cause = monitor.cause("grows").unwrap();
        assert_eq!(cause.name_failure_kind(), "grows/grows");
        assert_eq!(cause.nodes, [NodeId(2), NodeId(1)]);
        assert_eq!(cause.clashes, [ObservationId(4)]);
    }

    #[test]
    fn crash_begins_another_incarnation() {
        let mut monitor = Invariants::new()
            .with_invariant(GROWS, grows)
            .with_counter("sum", |sum, number| *sum += number);

        monitor.observe(SimTime::ZERO, NodeId(2), &7);
        monitor.on_crash(SimTime::ZERO, NodeId(2));
        monitor.observe(SimTime::ZERO, NodeId(2), &1);

        assert!(!monitor.is_violated());
        assert_eq!(monitor.protocol_counters(), [("sum", 8)]);
    }
}
