//! Provides a brute-force checker and a generator of small histories for tests.
//!
//! The checker tries every order of the operations, and has its own definition of each model.

use quickcheck::{Arbitrary, Gen};

use crate::check::{ModelName, NilReads, Specification};
use crate::history::{Completion, Event, Function, History, HistoryOperation, Kind, Value};

/// Tests must detect each of these deliberate mistakes in the brute-force checker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DeliberateMistake {
    None,
    IgnoresRealTime,
    PendingNeverHappens,
    FailedMayHappen,
    IgnoresResults,
}

/// Returns the new state and the output, or `None` if the operation fails. `first` is the initial
/// value.
fn apply_operation(
    name: ModelName,
    first: &Value,
    state: &Value,
    (process, f, input): (u64, &str, &Value),
) -> Option<(Value, Value)> {
    let list = || {
        if let Value::List(list) = state {
            list.to_vec()
        } else {
            Vec::new()
        }
    };

    let text = |v: &Value| {
        if let Value::Text(text) = v {
            text.to_string()
        } else {
            String::new()
        }
    };

    Some(match (name, f) {
        (ModelName::Counter, "read") => (state.clone(), state.clone()),
        (ModelName::Counter, _) => {
            let (Value::Int(a), Value::Int(b)) = (state, input) else {
                unreachable!()
            };
            (Value::Int(a + b), Value::Nil)
        }
        (ModelName::Set, "read") => (state.clone(), state.clone()),
        (ModelName::Set, _) => {
            let mut all = list();
            all.push(input.clone());
            all.sort();
            all.dedup();
            (all.into(), Value::Nil)
        }
        (
            ModelName::FifoQueue | ModelName::Stack | ModelName::UnorderedQueue,
            "enqueue" | "push",
        ) => {
            let mut all = list();
            all.push(input.clone());
            (all.into(), Value::Nil)
        }
        (ModelName::FifoQueue | ModelName::Stack, _) => {
            let mut all = list();
            let last = f == "pop" && !all.is_empty();
            let at = if last { all.len() - 1 } else { 0 };
            let taken = if all.is_empty() {
                Value::Nil
            } else {
                all.remove(at)
            };
            (all.into(), taken)
        }
        (ModelName::UnorderedQueue, "drain") => (Vec::new().into(), state.clone()),
        (ModelName::UnorderedQueue, _) => {
            let mut all = list();
            let taken = if all.is_empty() {
                Value::Nil
            } else {
                all.remove(all.len() / 2)
            };
            (all.into(), taken)
        }
        (ModelName::OwnedMutex, _) => {
            let owner = Value::Int(process as i64);
            match f {
                "acquire" if state.is_nil() => (owner, Value::Nil),
                "release" if *state == owner => (Value::Nil, Value::Nil),
                _ => return None,
            }
        }
        (ModelName::Mutex | ModelName::FencedLock, _) => {
            let Value::Int(token) = *state else {
                unreachable!()
            };

            // If `t` is the last fencing token, the state is `2 * t` for a free lock, and
            // `2 * t + 1` for a held lock.
            match (f, token.rem_euclid(2)) {
                ("acquire", 0) => (Value::Int(token + 3), Value::Int(token.div_euclid(2) + 1)),
                ("release", 1) => (Value::Int(token - 1), Value::Nil),
                _ => return None,
            }
        }
        (ModelName::Consensus, _) => {
            let decided = if state.is_nil() { input } else { state };
            (decided.clone(), decided.clone())
        }
        (ModelName::MultiRegister, _) => return apply_transaction(first, state, input),
        (ModelName::Kv, "append") => ((text(state) + &text(input)).as_str().into(), Value::Nil),
        (_, "read" | "get") => (state.clone(), state.clone()),
        (_, "cas") => {
            let (old, new) = input.as_pair()?;
            (old == state).then(|| (new.clone(), input.clone()))?
        }
        _ => (input.clone(), Value::Nil),
    })
}

fn has_return_value(f: &str) -> bool {
    matches!(
        f,
        "read" | "get" | "dequeue" | "drain" | "pop" | "propose" | "txn" | "acquire"
    )
}

/// The state is a list of `[register, value]` pairs.
fn apply_transaction(first: &Value, state: &Value, parts: &Value) -> Option<(Value, Value)> {
    let items = |v: &Value| {
        if let Value::List(list) = v {
            list.to_vec()
        } else {
            Vec::new()
        }
    };

    let mut state = items(state);
    let mut answers = Vec::new();
    for part in items(parts) {
        let [f, register, value] = &items(&part)[..] else {
            return None;
        };

        let at = state.iter().position(|pair| items(pair)[0] == *register);
        if *f == Value::from("w") {
            if let Some(at) = at {
                state.remove(at);
            }
            state.push(Value::new_pair(register.clone(), value.clone()));
            answers.push(part);
        } else {
            let value = at.map_or(first.clone(), |at| items(&state[at])[1].clone());
            answers.push(vec![f.clone(), register.clone(), value].into());
        }
    }

    Some((state.into(), answers.into()))
}

/// Returns `None` if an element of the list `some` is missing from the list `all`.
fn subtract_elements(all: &[Value], some: &[Value]) -> Option<Vec<Value>> {
    some.iter().try_fold(all.to_vec(), |mut left, element| {
        let at = left.iter().position(|other| other == element)?;
        left.remove(at);
        Some(left)
    })
}

struct BruteForceChecker<'a> {
    specification: &'a Specification,
    operations: &'a [HistoryOperation],
    /// Contains all operations on the object, including operations after the checked prefix.
    known: &'a [HistoryOperation],
    /// The events of the checked prefix have the indices `0..horizon`.
    horizon: usize,
    mistake: DeliberateMistake,
}

impl BruteForceChecker<'_> {
    fn find_completion_event(&self, operation: &HistoryOperation) -> Option<usize> {
        operation
            .returned
            .filter(|&at| operation.outcome == Completion::Ok && at < self.horizon)
    }

    fn is_linearizable(&self) -> bool {
        let may_take_effect = |o: &&HistoryOperation| {
            let happened =
                o.outcome != Completion::Fail || self.mistake == DeliberateMistake::FailedMayHappen;
            happened && o.invoked < self.horizon
        };
        let left: Vec<&HistoryOperation> = self.operations.iter().filter(may_take_effect).collect();
        self.has_legal_order(&left, &create_initial_state(self.specification))
    }

    fn has_legal_order(&self, left: &[&HistoryOperation], state: &Value) -> bool {
        if left.iter().all(|o| self.find_completion_event(o).is_none()) {
            return true;
        }

        let first_return = left
            .iter()
            .filter_map(|o| self.find_completion_event(o))
            .min()
            .unwrap_or(usize::MAX);

        (0..left.len()).any(|i| {
            let operation = left[i];
            let in_time = operation.invoked < first_return
                || self.mistake == DeliberateMistake::IgnoresRealTime;
            let may = self.find_completion_event(operation).is_some()
                || self.mistake != DeliberateMistake::PendingNeverHappens;

            in_time
                && may
                && self.list_next_states(operation, state).iter().any(|state| {
                    let rest: Vec<&HistoryOperation> = [&left[..i], &left[i + 1..]].concat();
                    self.has_legal_order(&rest, state)
                })
        })
    }

    fn list_next_states(&self, operation: &HistoryOperation, state: &Value) -> Vec<Value> {
        let is_queue = self.specification.model == ModelName::UnorderedQueue;
        match state {
            Value::List(all) if is_queue && operation.f.name() != "enqueue" => {
                self.remove_from_queue(operation, all)
            }
            _ => self
                .compute_next_state(operation, state)
                .into_iter()
                .collect(),
        }
    }

    /// `all` contains the queue elements, and the marker `true` if a pending `drain` may remove
    /// elements.
    fn remove_from_queue(&self, operation: &HistoryOperation, all: &[Value]) -> Vec<Value> {
        let leak = Value::Bool(true);
        let without = |at: usize| [&all[..at], &all[at + 1..]].concat();
        let is_leaking = all.contains(&leak);
        let is_drain = operation.f.name() == "drain";
        if self.find_completion_event(operation).is_none()
            || self.mistake == DeliberateMistake::IgnoresResults
        {
            if is_drain {
                return vec![[all, &[leak]].concat().into()];
            }
            return (0..all.len())
                .filter(|&at| all[at] != leak)
                .map(|at| without(at).into())
                .collect();
        }

        if operation.output.is_nil() {
            let is_empty = all.iter().all(|element| *element == leak) || is_leaking;
            let left = if is_leaking { vec![leak] } else { Vec::new() };
            return if is_empty {
                vec![left.into()]
            } else {
                Vec::new()
            };
        }

        let answer = |o: &HistoryOperation| match &o.output {
            Value::List(list) => list.to_vec(),
            element => vec![element.clone()],
        };
        let Some(mut left) = subtract_elements(all, &answer(operation)) else {
            return Vec::new();
        };

        if is_drain {
            // An element is lost if neither a `drain` nor another operation returns the element.
            let takes = |o: &&HistoryOperation| {
                o.outcome == Completion::Ok && matches!(o.f.name(), "dequeue" | "drain")
            };
            let returned: Vec<Value> = self.known.iter().filter(takes).flat_map(answer).collect();
            let mut by_others = subtract_elements(&returned, &answer(operation))
                .expect("`returned` includes the output");
            let mut is_lost = |element: &Value| {
                let found = by_others.iter().position(|other| other == element);
                found.map(|at| by_others.remove(at)).is_none() && *element != leak
            };
            let lost: Vec<Value> = left
                .iter()
                .filter(|&element| is_lost(element))
                .cloned()
                .collect();

            if !lost.is_empty() && !is_leaking {
                return Vec::new();
            }

            left = subtract_elements(&left, &lost).expect("`lost` is a part of `left`");
        }

        vec![left.into()]
    }

    fn compute_next_state(&self, operation: &HistoryOperation, state: &Value) -> Option<Value> {
        let Specification {
            model,
            initial,
            nil_reads,
        } = self.specification;
        let f = operation.f.name();
        let (after, answer) = apply_operation(
            *model,
            initial,
            state,
            (operation.process, f, &operation.input),
        )?;

        if self.find_completion_event(operation).is_none()
            || !has_return_value(f)
            || self.mistake == DeliberateMistake::IgnoresResults
        {
            return Some(after);
        }

        let seen = &operation.output;
        match (model, f, seen) {
            (ModelName::Mutex | ModelName::OwnedMutex, ..) => Some(after),
            (ModelName::FencedLock, _, Value::Int(token)) => {
                let Value::Int(least) = answer else {
                    unreachable!()
                };
                (*token >= least).then_some(Value::Int(2 * token + 1))
            }
            (ModelName::Counter | ModelName::Set, _, Value::Nil) => Some(after),
            (_, "read" | "get", Value::Nil) if *nil_reads == NilReads::Unknown => Some(after),
            (ModelName::MultiRegister, _, Value::List(seen)) => {
                let Value::List(right) = answer else {
                    unreachable!()
                };

                let unknown = |part: &Value| {
                    let Value::List(fields) = part else {
                        return false;
                    };
                    fields[2].is_nil() && *nil_reads == NilReads::Unknown
                };

                seen.iter()
                    .zip(&*right)
                    .all(|(a, b)| a == b || unknown(a))
                    .then_some(after)
            }
            (ModelName::Kv, _, Value::Nil) => (answer == "".into()).then_some(after),
            _ => (answer == *seen).then_some(after),
        }
    }
}

fn create_initial_state(specification: &Specification) -> Value {
    match (specification.model, &specification.initial) {
        (ModelName::Counter | ModelName::Mutex, Value::Nil) => Value::Int(0),
        // The first `acquire` may return any fencing token, so the state starts with a very small
        // number.
        (ModelName::FencedLock, Value::Nil) => Value::Int(-1_000),
        (ModelName::Kv, Value::Nil) => "".into(),
        (ModelName::MultiRegister, _) => Value::from(Vec::new()),
        (
            ModelName::Set | ModelName::FifoQueue | ModelName::Stack | ModelName::UnorderedQueue,
            Value::Nil,
        ) => Value::from(Vec::new()),
        (_, initial) => initial.clone(),
    }
}

/// Returns the index of the event at which the history stops being linearizable.
pub(crate) fn find_first_violation(
    specification: &Specification,
    operations: &[HistoryOperation],
    mistake: DeliberateMistake,
) -> Option<usize> {
    find_first_impossible_return(specification, operations, operations, mistake)
}

/// `known` contains all operations on the object. `operations` may be a subset of `known`.
pub(crate) fn find_first_impossible_return(
    specification: &Specification,
    operations: &[HistoryOperation],
    known: &[HistoryOperation],
    mistake: DeliberateMistake,
) -> Option<usize> {
    let mut returns: Vec<usize> = operations.iter().filter_map(|o| o.returned).collect();
    returns.sort_unstable();

    let impossible = |&at: &usize| {
        !BruteForceChecker {
            specification,
            operations,
            known,
            horizon: at + 1,
            mistake,
        }
        .is_linearizable()
    };

    returns.into_iter().find(impossible)
}

#[derive(Clone, Debug)]
pub(crate) struct SmallHistory {
    pub(crate) specification: Specification,
    pub(crate) history: History,
}

#[derive(Clone, Copy)]
pub(crate) struct HistoryGenerator {
    pub(crate) model: ModelName,
    /// The maximum number of operations in a history.
    pub(crate) operations: u64,
    /// True if each value is written at most once.
    pub(crate) unique: bool,
    /// The generator falsifies about one in `noise` results, or no result if `noise` is 0.
    pub(crate) noise: u64,
}

impl HistoryGenerator {
    pub(crate) fn generate_history(self, g: &mut Gen) -> SmallHistory {
        self.generate_history_with_crash_rates(g, &[20, 8, 3])
    }

    /// Generates a history with many timeouts. One operation returns a wrong value, such as the
    /// input of a failed write.
    pub(crate) fn generate_history_with_wrong_output(self, g: &mut Gen) -> SmallHistory {
        let mut small =
            HistoryGenerator { noise: 0, ..self }.generate_history_with_crash_rates(g, &[3, 2]);
        let events = &mut small.history.events;
        let mut below = |limit: usize| usize::arbitrary(g) % limit;
        if below(2) == 0 {
            let writes =
                |event: &Event| event.kind != Kind::Invoke && !has_return_value(event.f.name());
            let places: Vec<usize> = (0..events.len())
                .filter(|&at| writes(&events[at]))
                .collect();
            if !places.is_empty() {
                events[places[below(places.len())]].kind = Kind::Fail;
            }
        }

        let is_answer = |event: &Event| event.kind == Kind::Ok && has_return_value(event.f.name());
        let answers: Vec<usize> = (0..events.len())
            .filter(|&at| is_answer(&events[at]))
            .collect();
        if answers.is_empty() {
            return small;
        }

        let at = answers[below(answers.len())];
        let given = events
            .iter()
            .filter(|event| !event.value.is_nil() && !has_return_value(event.f.name()));
        let mut values: Vec<Value> = given.map(|event| event.value.clone()).collect();
        values.push(if self.model == ModelName::Kv {
            "zz".into()
        } else {
            77.into()
        });

        let value = values.swap_remove(below(values.len()));
        let value = value
            .as_pair()
            .map_or(value.clone(), |(_, new)| new.clone());
        events[at].value = match (&events[at].value, events[at].f.name()) {
            (Value::List(parts), "txn") => {
                let mut parts = parts.to_vec();
                let reads =
                    |part: &Value| matches!(part, Value::List(fields) if fields[0] == "r".into());
                if let Some(part) = parts.iter_mut().find(|part| reads(part)) {
                    let Value::List(fields) = &*part else {
                        unreachable!()
                    };
                    *part = vec![
                        fields[0].clone(),
                        fields[1].clone(),
                        (below(9) as i64).into(),
                    ]
                    .into();
                }

                parts.into()
            }
            (Value::List(seen), _) if below(2) == 0 && !seen.is_empty() => {
                seen[1..].to_vec().into()
            }
            (Value::List(seen), _) => {
                let mut seen = [&seen[..], &[value]].concat();
                seen.sort_unstable();
                seen.dedup();
                seen.into()
            }
            (Value::Text(text), _) if below(2) == 0 => (text.to_string() + "a").as_str().into(),
            (Value::Int(sum), "read") if self.model == ModelName::Counter => {
                (sum + below(9) as i64 - 4).into()
            }
            (Value::Int(token), "acquire") => (token - below(3) as i64).into(),
            _ => value,
        };

        small
    }

    fn generate_history_with_crash_rates(self, g: &mut Gen, crashes: &[u64]) -> SmallHistory {
        let mut below = |limit: u64| u64::arbitrary(g) % limit;
        let initial = if below(2) == 0 || self.model != ModelName::CasRegister {
            Value::Nil
        } else {
            Value::Int(0)
        };
        let mut specification = Specification::new(self.model, initial);

        if below(4) == 0 {
            specification.nil_reads = [NilReads::Absent, NilReads::Unknown][below(2) as usize];
        }

        let most = self.operations.max(3);
        let size = 2 + below(most - 1);
        let domain = 1 + below(4);
        let clients = 1 + below(5);
        let crash = crashes[below(crashes.len() as u64) as usize];
        let mut simulation = SimulatedClients {
            generator: self,
            domain,
            written: 0,
            below: &mut below,
        };
        let events = simulation.generate_operations(&specification, size, clients, crash);

        SmallHistory {
            specification,
            history: History::new(events),
        }
    }
}

struct SimulatedClients<'a, F: FnMut(u64) -> u64> {
    generator: HistoryGenerator,
    domain: u64,
    written: i64,
    below: &'a mut F,
}

impl<F: FnMut(u64) -> u64> SimulatedClients<'_, F> {
    fn generate_value(&mut self) -> Value {
        self.written += 1;
        let number = if self.generator.unique {
            self.written
        } else {
            (self.below)(self.domain) as i64
        };

        if self.generator.model == ModelName::Kv {
            ["a", "b", "ab", "c", "d", "e", "f", "g", "h", "i"][number as usize % 10].into()
        } else {
            number.into()
        }
    }

    fn generate_operation_input(&mut self, f: &str) -> Value {
        match f {
            "read" | "get" | "dequeue" | "drain" | "pop" | "acquire" | "release" => Value::Nil,
            // A `cas` usually expects a recently written value, so that many `cas` operations
            // succeed.
            "cas" if self.generator.unique => {
                let from = if (self.below)(4) > 0 {
                    (self.written - 2).max(0)
                } else {
                    0
                };
                let old = from + (self.below)((self.written - from) as u64 + 2) as i64;
                Value::new_pair(old.into(), self.generate_value())
            }
            "cas" => Value::new_pair(self.generate_value(), self.generate_value()),
            "txn" => {
                let count = 1 + (self.below)(3);
                let part = |simulation: &mut Self| {
                    let f = ["r", "w"][(simulation.below)(2) as usize];
                    let register = ["x", "y"][(simulation.below)(2) as usize];
                    let value = if f == "r" {
                        Value::Nil
                    } else {
                        simulation.generate_value()
                    };
                    Value::from(vec![f.into(), register.into(), value])
                };

                (0..count).map(|_| part(self)).collect::<Vec<_>>().into()
            }
            _ => self.generate_value(),
        }
    }

    /// In each step, an operation of a random client starts, takes effect, or returns.
    fn generate_operations(
        &mut self,
        specification: &Specification,
        size: u64,
        clients: u64,
        crash: u64,
    ) -> Vec<Event> {
        let model = specification.model;
        let first = &specification.initial;
        let mut open: Vec<Option<(Event, bool)>> = vec![None; clients as usize];
        let mut process: Vec<u64> = (0..clients).collect();
        let mut state = create_initial_state(specification);
        let mut events = Vec::new();
        let mut invoked = 0;

        if model == ModelName::FencedLock {
            state = Value::Int(0);
        }

        while invoked < size || open.iter().any(Option::is_some) {
            let client = (self.below)(clients) as usize;
            let Some((event, applied)) = &mut open[client] else {
                if invoked < size {
                    let functions = model.list_operation_names();
                    let f = functions[(self.below)(functions.len() as u64) as usize];
                    let process = process[client];
                    let kind = Kind::Invoke;
                    let value = self.generate_operation_input(f);
                    let f = Function::parse(f);
                    let event = Event {
                        process,
                        kind,
                        f,
                        key: None,
                        value,
                        time: None,
                    };

                    events.push(event.clone());
                    open[client] = Some((event, false));
                    invoked += 1;
                }

                continue;
            };

            if !*applied && (self.below)(crash) > 0 {
                *applied = true;
                event.kind = Kind::Ok;

                match apply_operation(
                    model,
                    first,
                    &state,
                    (event.process, event.f.name(), &event.value),
                ) {
                    Some((after, answer)) => {
                        state = after;
                        event.value = if answer.is_nil() {
                            event.value.clone()
                        } else {
                            answer
                        };
                        self.falsify_result_at_random(event);
                    }
                    None => event.kind = Kind::Fail,
                }
            } else if let Some((mut event, applied)) = open[client].take() {
                if !applied || (self.below)(crash) == 0 {
                    event.kind = Kind::Info;
                    process[client] += clients;
                }
                // Some operations with an unknown result have no event after the invocation.
                if event.kind != Kind::Info || (self.below)(2) == 0 {
                    events.push(event);
                }
            }
        }

        events
    }

    fn corrupt_transaction_read(&mut self, part: &Value) -> Value {
        match part {
            Value::List(fields) if fields[0] == "r".into() => {
                let value = (self.below)(self.domain.max(self.written as u64)) as i64;
                vec![fields[0].clone(), fields[1].clone(), value.into()].into()
            }
            _ => part.clone(),
        }
    }

    fn falsify_result_at_random(&mut self, event: &mut Event) {
        let noise = self.generator.noise;
        if noise == 0 {
            return;
        }

        if (self.below)(noise) == 0 {
            event.value = match (event.f.name(), &event.value) {
                ("read" | "get" | "dequeue" | "pop" | "drain", Value::List(list))
                    if !list.is_empty() =>
                {
                    list[1..].to_vec().into()
                }
                ("read" | "drain", Value::List(_)) => Value::from(vec![1.into()]),
                ("read" | "get" | "dequeue" | "pop", _) if (self.below)(4) == 0 => Value::Nil,
                ("read" | "get", Value::Text(text)) => text.get(1..).unwrap_or("a").into(),
                ("read" | "get" | "dequeue" | "pop" | "propose", _) => {
                    Value::Int((self.below)(self.domain.max(self.written as u64) + 1) as i64)
                }
                ("txn", Value::List(parts)) => parts
                    .iter()
                    .map(|part| self.corrupt_transaction_read(part))
                    .collect::<Vec<_>>()
                    .into(),
                ("acquire", Value::Int(token)) => Value::Int(token - 1 + (self.below)(3) as i64),
                (_, other) => other.clone(),
            };
        }

        if (self.below)(noise * 3) == 0 {
            event.kind = [Kind::Ok, Kind::Fail][(self.below)(2) as usize];
        }
    }
}
