//! Looks for a field that a fingerprint lacks.
//!
//! The search calls handlers only on the first value with each fingerprint. The audit repeats these
//! calls on other values with that fingerprint. With a complete one, each has the same result.

use super::automata::{Automata, Automaton, Call};
use crate::base::{Address, Draw, RandomStream, RandomStreamId, Seed};
use crate::run::Part;

/// For each of the two ways, and for each part.
const MAX_CALLS: usize = 20_000;
const CALLS_IN_WALKS_PER_CALL: usize = 50;
const MAX_LENGTH_OF_WALK: usize = 64;

/// Two values of a part have equal fingerprints, but react differently to one input.
#[derive(PartialEq, Debug)]
pub(crate) struct Mismatch {
    /// `None` for the monitor.
    pub(crate) actor: Option<Address>,
    pub(crate) input: String,
}

pub(super) fn audit_fingerprints(automata: &Automata) -> Result<(), Mismatch> {
    // The fingerprint of the history is our own.
    let monitor = automata.count_actors();

    for index in 0..=monitor {
        let audit = Audit::new(automata, index);

        let result = audit.try_pairs().and_then(|()| audit.take_walks());
        result.map_err(|call| Mismatch {
            actor: (index < monitor).then(|| automata.name_actor(index)),
            input: automata.inputs.get(call.input).describe(),
        })?;
    }
    Ok(())
}

struct Audit<'a> {
    automata: &'a Automata,
    index: usize,
    part: &'a Automaton,
    /// For each state.
    calls_from: Vec<Vec<Call>>,
}

impl<'a> Audit<'a> {
    fn new(automata: &'a Automata, index: usize) -> Self {
        let part = &automata.parts[index];
        let mut calls_from = vec![Vec::new(); part.states.len()];
        for call in &part.calls {
            calls_from[call.from as usize].push(*call);
        }
        Audit {
            automata,
            index,
            part,
            calls_from,
        }
    }

    fn repeat(&self, value: &mut dyn Part, call: Call) -> Result<(), Call> {
        let reaction = self.automata.apply(self.index, value, call.input);
        let find_state = || {
            self.part
                .numbers
                .get(&value.fingerprint().into_bytes())
                .copied()
        };

        let is_same = reaction == *self.automata.reactions.get(call.reaction)
            && (call.to.is_none() || find_state() == call.to);
        is_same.then_some(()).ok_or(call)
    }

    /// Follows each way into a state with each call from it. That finds a field with a direct effect.
    fn try_pairs(&self) -> Result<(), Call> {
        let list_next = |call: &Call| call.to.map_or(&[][..], |to| &self.calls_from[to as usize]);

        // The call that has created a state has left its first value.
        let mut newest = 0;
        let mut merges = self.part.calls.clone();
        merges.retain(|call| {
            let is_new = call.to > Some(newest);
            newest += u32::from(is_new);
            !is_new && !list_next(call).is_empty()
        });

        let pairs: usize = merges.iter().map(|call| list_next(call).len()).sum();
        for first in merges.iter().step_by(pairs.div_ceil(MAX_CALLS).max(1)) {
            let mut value = self.part.states[first.from as usize].copy();
            self.repeat(&mut *value, *first)?;

            for second in list_next(first) {
                self.repeat(&mut *value.copy(), *second)?;
            }
        }
        Ok(())
    }

    /// A field can also need several steps until it has an effect, as a counter does.
    fn take_walks(&self) -> Result<(), Call> {
        let mut draws = RandomStream::new(Seed(0), RandomStreamId::Weather);
        let mut calls_left = (self.part.calls.len() * CALLS_IN_WALKS_PER_CALL).min(MAX_CALLS);

        while calls_left > 0 {
            let mut value = self.part.states[0].copy();
            let mut state = Some(0);

            for _ in 0..MAX_LENGTH_OF_WALK {
                let calls = state.map_or(&[][..], |state| &self.calls_from[state as usize]);
                if calls.is_empty() {
                    break;
                }

                let call = calls[draws.below(calls.len() as u64) as usize];
                self.repeat(&mut *value, call)?;
                state = call.to;
                calls_left = calls_left.saturating_sub(1);
            }
        }
        Ok(())
    }
}
