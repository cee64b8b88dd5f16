//! The rules of Knossos, transcribed from its source (<https://github.com/jepsen-io/knossos>): the
//! preprocessing of histories (`src/knossos/history.clj`), and the step function of each model
//! (`src/knossos/model.clj`).

use std::collections::{BTreeMap, BTreeSet};

use super::clojure::Edn;

/// One operation after `complete` and `without-failures`.
#[derive(Clone, Debug)]
pub(crate) struct Op {
    pub(crate) f: String,
    pub(crate) value: Edn,
    pub(crate) call: usize,
    /// `None` for an operation that ended with `:info`, or not at all.
    pub(crate) ret: Option<usize>,
}

/// `knossos.history/preprocess`.
///
/// # Errors
/// If Knossos throws an exception instead of returning a verdict.
pub(crate) fn preprocess(history: &[Edn]) -> Result<Vec<Op>, String> {
    let mut ops: Vec<Option<Op>> = Vec::new();

    // The index of the open operation of each process. An `:info` does not close it.
    let mut open: BTreeMap<Edn, usize> = BTreeMap::new();
    for (index, event) in history.iter().enumerate() {
        let process = event.get("process").clone();
        let value = event.get("value").clone();
        let Edn::Keyword(kind) = event.get("type") else {
            return Err(format!("no :type in {event:?}"));
        };
        let Edn::Keyword(f) = event.get("f") else {
            return Err(format!("no :f in {event:?}"));
        };

        match kind.as_str() {
            "invoke" => {
                if open.insert(process, ops.len()).is_some() {
                    return Err(format!("the process is already running: {event:?}"));
                }
                ops.push(Some(Op {
                    f: f.clone(),
                    value,
                    call: index,
                    ret: None,
                }));
            }
            "info" => {}
            _ => {
                let place = open
                    .remove(&process)
                    .ok_or(format!("without a prior invocation: {event:?}"))?;
                let op = ops[place].as_mut().expect("it was open");
                if kind == "ok" {
                    op.value = value;
                    op.ret = Some(index);
                } else if op.value == value {
                    ops[place] = None;
                } else {
                    return Err(format!(
                        "invocation value {:?} and failure value {value:?} differ",
                        op.value
                    ));
                }
            }
        }
    }

    Ok(ops.into_iter().flatten().collect())
}

/// A model and its state.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Model {
    NoOp,
    Register(Edn),
    CasRegister(Edn),
    Mutex(bool),
    MultiRegister(BTreeMap<Edn, Edn>),
    Set(BTreeSet<Edn>),
    /// The elements in ascending order.
    UnorderedQueue(Vec<Edn>),
    FifoQueue(Vec<Edn>),
}

impl Model {
    /// `(step model op)`; `None` stands for `inconsistent`.
    pub(crate) fn step(&self, f: &str, value: &Edn) -> Option<Model> {
        let nil_or = |known: &Edn| *value == Edn::Nil || value == known;
        match (self, f) {
            (Model::NoOp, _) => Some(self.clone()),
            (Model::Register(_), "write") => Some(Model::Register(value.clone())),
            (Model::CasRegister(_), "write") => Some(Model::CasRegister(value.clone())),
            (Model::Register(known) | Model::CasRegister(known), "read") => {
                nil_or(known).then(|| self.clone())
            }
            (Model::CasRegister(known), "cas") => {
                let Edn::Vector(pair) = value else {
                    panic!("a cas destructures {value:?}")
                };
                (pair[0] == *known).then(|| Model::CasRegister(pair[1].clone()))
            }
            (Model::Mutex(locked), "acquire") => (!locked).then_some(Model::Mutex(true)),
            (Model::Mutex(locked), "release") => locked.then_some(Model::Mutex(false)),
            (Model::MultiRegister(registers), "txn") => transact(registers.clone(), value),
            (Model::Set(set), "add") => Some(Model::Set(
                set.iter().cloned().chain([value.clone()]).collect(),
            )),
            (Model::Set(set), "read") => (*value == Edn::Set(set.clone())).then(|| self.clone()),
            (Model::UnorderedQueue(pending), "enqueue") => {
                let mut pending = [&pending[..], std::slice::from_ref(value)].concat();
                pending.sort();
                Some(Model::UnorderedQueue(pending))
            }
            (Model::UnorderedQueue(pending), "dequeue") => {
                let place = pending.iter().position(|element| element == value)?;
                Some(Model::UnorderedQueue(
                    [&pending[..place], &pending[place + 1..]].concat(),
                ))
            }
            (Model::FifoQueue(pending), "enqueue") => Some(Model::FifoQueue(
                [&pending[..], std::slice::from_ref(value)].concat(),
            )),
            (Model::FifoQueue(pending), "dequeue") => {
                (pending.first() == Some(value)).then(|| Model::FifoQueue(pending[1..].to_vec()))
            }
            _ => panic!("Knossos throws: no matching clause for :{f} in {self:?}"),
        }
    }
}

fn transact(mut registers: BTreeMap<Edn, Edn>, steps: &Edn) -> Option<Model> {
    let Edn::Vector(steps) = steps else {
        panic!("a transaction is {steps:?}")
    };

    for step in steps {
        let Edn::Vector(step) = step else {
            panic!("a step is {step:?}")
        };

        let [Edn::Keyword(f), key, value] = &step[..] else {
            panic!("a step destructures {step:?}")
        };

        match f.as_str() {
            "write" => drop(registers.insert(key.clone(), value.clone())),
            "read" if *value == Edn::Nil || value == registers.get(key).unwrap_or(&Edn::Nil) => {}
            "read" => return None,
            _ => panic!("Knossos throws: no matching clause for :{f}"),
        }
    }

    Some(Model::MultiRegister(registers))
}

/// Whether `ops` are linearizable: some order is legal for `model` and respects real time. An
/// exhaustive search that visits each configuration once. Operations without a return may take
/// effect at any later time, or never.
pub(crate) fn is_linearizable(model: &Model, ops: &[Op]) -> bool {
    assert!(ops.len() <= 128, "a bit for each operation");

    let must = ops
        .iter()
        .enumerate()
        .filter(|(_, op)| op.ret.is_some())
        .fold(0, |all, (i, _)| all | 1_u128 << i);
    let mut visited = BTreeSet::new();
    let mut open = vec![(0_u128, model.clone())];

    while let Some((done, model)) = open.pop() {
        if done & must == must {
            return true;
        }
        if !visited.insert((done, model.clone())) {
            continue;
        }

        let left = |place: &usize| done & 1 << place == 0;
        let first_return = (0..ops.len())
            .filter(left)
            .filter_map(|place| ops[place].ret)
            .min();

        for place in (0..ops.len())
            .filter(left)
            .filter(|&place| Some(ops[place].call) < first_return)
        {
            let next = model.step(&ops[place].f, &ops[place].value);
            open.extend(next.map(|next| (done | 1 << place, next)));
        }
    }

    false
}
