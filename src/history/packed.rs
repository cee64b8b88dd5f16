//! Stores the micro-operations `[f, key, value]` of transactions in 16 bytes each.
//!
//! Most of a history of lists consists of reads, and most reads of a list are prefixes of one
//! another. Such reads share their elements.

use std::ops::Range;

use super::{Function, History, Kind, Value, shorten_text, suggest_valid_names};
use crate::base::HashTable;

/// Stands for a [`Value`] within one [`PackedSteps`]. Equal values have equal atoms.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Atom(u32);

impl Atom {
    pub(crate) const NIL: Atom = Atom(u32::MAX);

    /// A smaller atom is the number itself.
    const FIRST_INTERNED: u32 = 1 << 31;
}

/// A micro-operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PackedStep {
    /// Keys are numbered from 0 in the order of their first use.
    pub(crate) key: u32,
    pub(crate) action: StepAction,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum StepAction {
    /// A read whose result is no list.
    Read(Atom),
    ReadList(ListPrefix),
    Write(Atom),
    Append(Atom),
}

/// The first `length` elements of the shared list with the number `list`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ListPrefix {
    pub(crate) list: u32,
    pub(crate) length: u32,
}

/// The `f` of a micro-operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum StepFunction {
    Read,
    Write,
    Append,
}

impl StepFunction {
    #[inline]
    pub(super) fn from_value(value: &Value) -> Option<StepFunction> {
        let Value::Text(name) = value else {
            return None;
        };

        match name.as_bytes() {
            b"r" | b"read" => Some(StepFunction::Read),
            b"w" | b"write" => Some(StepFunction::Write),
            b"append" => Some(StepFunction::Append),
            _ => None,
        }
    }
}

/// Returns `None` unless `value` is a list of one or more micro-operations.
pub(super) fn count_steps(value: &Value) -> Option<usize> {
    let is_step = |step: &Value| matches!(step.elements_of_list(), [f, _, _] if StepFunction::from_value(f).is_some());
    let steps = value.elements_of_list();
    (!steps.is_empty() && steps.iter().all(is_step)).then_some(steps.len())
}

/// Replaces each read `[r, key]` by `[r, key, nil]`. Only an `ok` must have the results of its reads.
#[inline]
pub(super) fn pad_short_reads(kind: Kind, f: &Function, value: &mut Value) {
    if let Value::List(steps) = value
        && kind != Kind::Ok
        && matches!(f, Function::Txn | Function::Read)
        && let Some(padded) = copy_with_padded_reads(steps)
    {
        *value = padded;
    }
}

#[inline]
pub(super) fn is_short_read(step: &Value) -> bool {
    step.as_pair()
        .is_some_and(|(f, _)| StepFunction::from_value(f) == Some(StepFunction::Read))
}

/// Returns `None` if no read is short.
fn copy_with_padded_reads(steps: &[Value]) -> Option<Value> {
    let pad = |step: &Value| {
        if is_short_read(step) {
            [step.elements_of_list(), &[Value::Nil]].concat().into()
        } else {
            step.clone()
        }
    };

    steps
        .iter()
        .any(is_short_read)
        .then(|| steps.iter().map(pad).collect::<Vec<Value>>().into())
}

/// The micro-operations of a history.
#[derive(Clone, Debug, Default)]
pub(crate) struct PackedSteps {
    pub(crate) steps: Vec<PackedStep>,
    /// For each event, its part of `steps`, or `None` if the event keeps its own value.
    pub(super) of_events: Vec<Option<Range<u32>>>,
    keys: Vec<PackedKey>,
    key_numbers: HashTable<Atom, u32>,
    /// A list only grows, so each [`ListPrefix`] keeps its elements.
    lists: Vec<Vec<Atom>>,
    /// `interned[i]` has the atom `FIRST_INTERNED + i`.
    interned: Vec<Value>,
    atoms: HashTable<Value, Atom>,
    /// The elements of the read that [`PackedSteps::push_list_read`] will store.
    pub(super) elements: Vec<Atom>,
    /// The number of elements in all `lists`.
    list_elements: usize,
    /// The heap memory of the values in `interned`.
    interned_bytes: u64,
}

#[derive(Clone, Debug)]
struct PackedKey {
    name: Atom,
    /// The list of the latest read that was not a prefix of its predecessor.
    list: Option<u32>,
}

impl PackedSteps {
    pub(crate) fn count_keys(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn estimate_bytes(&self) -> u64 {
        // A key or an interned value has an entry in a vector and in a hash table.
        const BYTES_PER_NAME: usize = 64;

        let steps = self.steps.capacity() * size_of::<PackedStep>();
        let names = (self.keys.capacity() + self.interned.capacity()) * BYTES_PER_NAME;
        (steps + names) as u64 + self.interned_bytes + self.estimate_list_bytes()
    }

    pub(super) fn estimate_list_bytes(&self) -> u64 {
        const BYTES_PER_LIST: usize = 64;

        (self.lists.capacity() * BYTES_PER_LIST + 2 * self.list_elements * size_of::<Atom>()) as u64
    }

    pub(crate) fn count_lists(&self) -> usize {
        self.lists.len()
    }

    pub(crate) fn list_elements(&self, prefix: ListPrefix) -> &[Atom] {
        &self.lists[prefix.list as usize][..prefix.length as usize]
    }

    /// Returns `None` if the event keeps its own value.
    pub(crate) fn find_steps_of_event(&self, index: usize) -> Option<Range<u32>> {
        self.of_events.get(index)?.clone()
    }

    /// Stores a list of micro-operations. With a `scope`, each key becomes `[scope, key]`.
    pub(crate) fn pack(
        &mut self,
        value: &Value,
        scope: Option<&Value>,
    ) -> Result<Range<u32>, String> {
        let Value::List(steps) = value else {
            let found = shorten_text(value);
            return Err(format!(
                "expected a list of micro-operations [f, key, value], found {found}"
            ));
        };

        let start = self.steps.len() as u32;
        for step in steps.iter() {
            let [f, key, value] = step.elements_of_list() else {
                let found = shorten_text(step);
                return Err(format!(
                    "expected a micro-operation [f, key, value], found {found}"
                ));
            };
            let function =
                StepFunction::from_value(f).ok_or_else(|| describe_unknown_function(f))?;
            let key = match scope {
                Some(scope) => self.number_key(&Value::new_pair(scope.clone(), key.clone())),
                None => self.number_key(key),
            };

            self.push_step(function, key, value);
        }

        Ok(start..self.steps.len() as u32)
    }

    /// Adds the steps of a later part of the file, which another thread has packed. Keys and atoms
    /// get the numbers that a single reader gives them. Returns the index of the first step.
    pub(super) fn append(&mut self, part: &PackedSteps) -> u32 {
        let atoms: Vec<Atom> = part
            .interned
            .iter()
            .map(|value| self.intern(value))
            .collect();
        let keys: Vec<u32> = (0..part.keys.len() as u32)
            .map(|key| self.number_key(&part.unpack_key(key)))
            .collect();
        let convert = |atom: Atom| match atom.0.checked_sub(Atom::FIRST_INTERNED) {
            Some(index) if atom != Atom::NIL => atoms[index as usize],
            _ => atom,
        };

        let start = self.steps.len() as u32;
        for step in &part.steps {
            let key = keys[step.key as usize];
            let action = match step.action {
                StepAction::Read(atom) => StepAction::Read(convert(atom)),
                StepAction::Write(atom) => StepAction::Write(convert(atom)),
                StepAction::Append(atom) => StepAction::Append(convert(atom)),
                StepAction::ReadList(prefix) => {
                    let elements = part.list_elements(prefix).iter().copied();
                    self.elements.clear();
                    self.elements.extend(elements.map(convert));
                    self.push_list_read(key);
                    continue;
                }
            };

            self.steps.push(PackedStep { key, action });
        }

        start
    }

    #[inline]
    pub(super) fn number_key(&mut self, key: &Value) -> u32 {
        let name = self.intern(key);
        *self.key_numbers.get_or_insert_with(name, || {
            self.keys.push(PackedKey { name, list: None });
            self.keys.len() as u32 - 1
        })
    }

    #[inline]
    pub(super) fn push_step(&mut self, function: StepFunction, key: u32, value: &Value) {
        let action = match (function, value) {
            (StepFunction::Read, Value::List(elements)) => {
                self.elements.clear();
                for element in elements.iter() {
                    self.push_element(element);
                }
                return self.push_list_read(key);
            }
            (StepFunction::Read, _) => StepAction::Read(self.intern(value)),
            (StepFunction::Write, _) => StepAction::Write(self.intern(value)),
            (StepFunction::Append, _) => StepAction::Append(self.intern(value)),
        };

        self.steps.push(PackedStep { key, action });
    }

    #[inline]
    pub(super) fn push_element(&mut self, element: &Value) {
        let atom = self.intern(element);
        self.elements.push(atom);
    }

    pub(super) fn push_list_read(&mut self, key: u32) {
        let latest = &mut self.keys[key as usize].list;
        let shared = latest.filter(|&list| {
            let known = &self.lists[list as usize];
            let length = known.len().min(self.elements.len());
            known[..length] == self.elements[..length]
        });
        let list = shared.unwrap_or_else(|| {
            self.lists.push(Vec::new());
            self.lists.len() as u32 - 1
        });
        *latest = Some(list);

        let known = &mut self.lists[list as usize];
        if let Some(further) = self.elements.get(known.len()..) {
            known.extend_from_slice(further);
            self.list_elements += further.len();
        }

        let length = self.elements.len() as u32;
        let action = StepAction::ReadList(ListPrefix { list, length });
        self.steps.push(PackedStep { key, action });
    }

    #[inline]
    fn intern(&mut self, value: &Value) -> Atom {
        find_immediate_atom(value).unwrap_or_else(|| self.intern_in_table(value))
    }

    fn intern_in_table(&mut self, value: &Value) -> Atom {
        *self.atoms.get_or_insert_with(value.clone(), || {
            self.interned.push(value.clone());
            self.interned_bytes += value.estimate_heap_bytes();
            Atom(Atom::FIRST_INTERNED + self.interned.len() as u32 - 1)
        })
    }

    /// Returns `None` for a value that no micro-operation contains.
    pub(crate) fn find_atom(&self, value: &Value) -> Option<Atom> {
        find_immediate_atom(value).or_else(|| self.atoms.get(value).copied())
    }

    pub(crate) fn unpack_atom(&self, atom: Atom) -> Value {
        match atom.0.checked_sub(Atom::FIRST_INTERNED) {
            _ if atom == Atom::NIL => Value::Nil,
            Some(index) => self.interned[index as usize].clone(),
            None => Value::Int(atom.0.into()),
        }
    }

    pub(crate) fn unpack_atoms(&self, atoms: &[Atom]) -> Value {
        let values: Vec<Value> = atoms.iter().map(|&atom| self.unpack_atom(atom)).collect();
        values.into()
    }

    pub(crate) fn unpack_key(&self, key: u32) -> Value {
        self.unpack_atom(self.keys[key as usize].name)
    }

    /// Returns the argument of a write, or the result of a read.
    pub(crate) fn unpack_action(&self, action: StepAction) -> Value {
        match action {
            StepAction::ReadList(prefix) => self.unpack_atoms(self.list_elements(prefix)),
            StepAction::Read(atom) | StepAction::Write(atom) | StepAction::Append(atom) => {
                self.unpack_atom(atom)
            }
        }
    }

    pub(crate) fn unpack_steps(&self, steps: Range<u32>) -> Value {
        let unpack = |index: u32| {
            let PackedStep { key, action } = self.steps[index as usize];
            let f = match action {
                StepAction::Read(_) | StepAction::ReadList(_) => "r",
                StepAction::Write(_) => "w",
                StepAction::Append(_) => "append",
            };
            Value::from(vec![
                f.into(),
                self.unpack_key(key),
                self.unpack_action(action),
            ])
        };

        steps.map(unpack).collect::<Vec<Value>>().into()
    }
}

#[inline]
fn find_immediate_atom(value: &Value) -> Option<Atom> {
    match *value {
        Value::Int(number) if (0..Atom::FIRST_INTERNED.into()).contains(&number) => {
            Some(Atom(number as u32))
        }
        Value::Nil => Some(Atom::NIL),
        _ => None,
    }
}

fn describe_unknown_function(f: &Value) -> String {
    let name = match f {
        Value::Text(name) => shorten_text(name),
        other => shorten_text(other),
    };
    let expected = suggest_valid_names(&["r", "w", "append"], &name);
    format!("unknown micro-operation `{name}`: {expected}")
}

impl History {
    /// Returns `None` unless the history was read with `ReaderConfig::packs_transactions`.
    pub(crate) fn packed_steps(&self) -> Option<&PackedSteps> {
        self.packed.as_deref()
    }

    /// Returns the value of an event, even if the reader has packed it.
    pub(crate) fn unpack_value(&self, index: usize) -> Value {
        let unpack =
            |packed: &PackedSteps| Some(packed.unpack_steps(packed.find_steps_of_event(index)?));
        let unpacked = self.packed_steps().and_then(unpack);
        unpacked.unwrap_or_else(|| self.events[index].value.clone())
    }

    /// Gives each event its value back.
    pub(super) fn unpack_all_values(&mut self) {
        for index in 0..self.events.len() {
            self.events[index].value = self.unpack_value(index);
        }
        self.packed = None;
    }
}
