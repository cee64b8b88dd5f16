//! Numbers the states of each part, and calls its handler once for each state and input.

use std::cell::Cell;
use std::hash::Hash;

use crate::base::{Address, ClientId, HashTable, NodeId, SimTime};
use crate::engine::{RunningHandler, Uses};
use crate::run::{ExploredSystem, Input, LIMITS, PANIC, Part, Reaction, catch_panic};

/// Gives each distinct value a number, from 0.
pub(super) struct Numbered<T> {
    pub(super) values: Vec<T>,
    numbers: HashTable<T, u32>,
}

impl<T: Clone + Eq + Hash> Numbered<T> {
    pub(super) fn new() -> Self {
        Numbered {
            values: Vec::new(),
            numbers: HashTable::new(),
        }
    }

    pub(super) fn add(&mut self, value: T) -> u32 {
        if let Some(number) = self.numbers.get(&value) {
            return *number;
        }

        self.numbers.insert(value.clone(), self.values.len() as u32);
        self.values.push(value);
        self.values.len() as u32 - 1
    }

    pub(super) fn get(&self, number: u32) -> &T {
        &self.values[number as usize]
    }
}

/// The parts are the nodes, the clients, the monitor and the history, in this order.
pub(super) struct Automata {
    pub(super) parts: Vec<Automaton>,
    nodes: usize,
    pub(super) inputs: Numbered<Input>,
    pub(super) reactions: Numbered<Reaction>,
    pub(super) uses: Uses,
    pub(super) has_evidence: bool,
    has_refused_call: Cell<bool>,
}

pub(super) struct Automaton {
    /// The first value with each fingerprint. The state 0 precedes the start.
    pub(super) states: Vec<Box<dyn Part>>,
    pub(super) numbers: HashTable<Box<[u8]>, u32>,
    /// In the order of the calls.
    pub(super) calls: Vec<Call>,
    /// The index in `calls` for a state and an input.
    known_calls: HashTable<(u32, u32), u32>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    pub(super) from: u32,
    pub(super) input: u32,
    pub(super) reaction: u32,
    /// `None` after a violation.
    pub(super) to: Option<u32>,
}

impl Automata {
    pub(super) fn new(system: ExploredSystem) -> Self {
        let nodes = system.nodes.len();
        let actors = system.nodes.into_iter().chain(system.clients);

        let create = |first: Box<dyn Part>| {
            let mut numbers = HashTable::new();
            numbers.insert(first.fingerprint().into_bytes(), 0);

            Automaton {
                states: vec![first],
                numbers,
                calls: Vec::new(),
                known_calls: HashTable::new(),
            }
        };

        Automata {
            parts: actors
                .chain([system.monitor, system.history])
                .map(create)
                .collect(),
            nodes,
            inputs: Numbered::new(),
            reactions: Numbered::new(),
            uses: Uses::default(),
            has_evidence: false,
            has_refused_call: Cell::new(false),
        }
    }

    /// Counts the nodes and the clients. That is also the index of the monitor.
    pub(super) fn count_actors(&self) -> usize {
        self.parts.len() - 2
    }

    pub(super) fn count_calls(&self) -> usize {
        self.parts.iter().map(|part| part.calls.len()).sum()
    }

    pub(super) fn name_actor(&self, part: usize) -> Address {
        match part.checked_sub(self.nodes) {
            Some(client) => ClientId(client as u32).into(),
            None => NodeId(part as u32).into(),
        }
    }

    /// Returns `None` for an address beyond the cluster.
    pub(super) fn find_actor(&self, address: Address) -> Option<usize> {
        match address.as_node() {
            Some(node) => Some(node.index()).filter(|part| *part < self.nodes),
            None => Some(self.nodes + address.index()).filter(|part| *part < self.count_actors()),
        }
    }

    pub(super) fn call(&mut self, part: usize, from: u32, input: u32) -> Call {
        let own = &self.parts[part];
        if let Some(index) = own.known_calls.get(&(from, input)) {
            return own.calls[*index as usize];
        }

        let mut state = own.states[from as usize].copy();
        let reaction = self.apply(part, &mut *state, input);
        self.uses.clock |= reaction.uses.clock;
        self.uses.random_numbers |= reaction.uses.random_numbers;
        self.has_evidence |= reaction.is_evidence;

        let own = &mut self.parts[part];
        let to = reaction.violation.is_none().then(|| {
            let fingerprint = state.fingerprint().into_bytes();
            *own.numbers.get_or_insert_with(fingerprint, || {
                own.states.push(state);
                own.states.len() as u32 - 1
            })
        });

        let reaction = self.reactions.add(reaction);
        let call = Call {
            from,
            input,
            reaction,
            to,
        };
        own.known_calls
            .insert((from, input), own.calls.len() as u32);
        own.calls.push(call);
        call
    }

    /// As in a run, a panic and an unknown receiver are violations.
    pub(super) fn apply(&self, part: usize, state: &mut dyn Part, input: u32) -> Reaction {
        let input = self.inputs.get(input);
        let enter = || {
            let actor = self.name_actor(part);
            RunningHandler::enter_with_kind("step", actor, SimTime::ZERO, || input.describe())
        };

        let mut is_refused = true;
        let reaction = catch_panic(|| {
            let _running = (part < self.count_actors()).then(enter);
            is_refused = false;
            state.apply(input)
        })
        .ok();

        // The first refused call would never return. Later ones have no effect, so the search ends at the first.
        if is_refused {
            return Reaction {
                violation: (!self.has_refused_call.replace(true)).then_some(LIMITS),
                ..Reaction::default()
            };
        }

        let is_sound = |reaction: &Reaction| {
            (reaction.sent.iter()).all(|packet| self.find_actor(packet.to).is_some())
        };

        reaction.filter(is_sound).unwrap_or_else(|| Reaction {
            violation: Some(PANIC),
            ..Reaction::default()
        })
    }
}
