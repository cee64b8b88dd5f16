//! Writes transactions as the events of Jepsen's workloads, and reads such events.

use super::{Step, StoredValue, TransactionReply, TransactionWorkload};
use crate::base::SortIndirectly;
use crate::history::{Event, Focus, Function, Kind, Map, Text, Value, list_with_gaps};

const TRANSFER: &str = "transfer";
/// The value of a `fail` that [`TransactionReply::Overdrawn`] has caused.
const OVERDRAWN: &str = "overdrawn";

/// Returns the function and the value of the invocation of `steps`.
pub(super) fn describe_invocation(
    workload: TransactionWorkload,
    steps: &[Step],
) -> (Function, Value) {
    if workload != TransactionWorkload::Bank {
        let describe = |step: &Step| match *step {
            Step::Read { .. } => describe_step("r", *step, Value::Nil),
            Step::Write { value, .. } => describe_step("w", *step, value.into()),
            Step::Append { value, .. } => describe_step("append", *step, value.into()),
            Step::Add { .. } => unreachable!("only transfers change balances"),
        };
        let described: Vec<Value> = steps.iter().map(describe).collect();
        return (Function::Txn, described.into());
    }

    let [from, to @ Step::Add { amount, .. }] = *steps else {
        return (Function::Read, Value::Nil);
    };

    let transfer = create_map(vec![
        ("from".into(), describe_key(from)),
        ("to".into(), describe_key(to)),
        ("amount".into(), Value::Int(amount)),
    ]);
    (Function::parse(TRANSFER), transfer)
}

/// Returns the value of a completion, which shares all that it can with the value `invoked`. Only
/// `ok` and `fail` have a `reply`.
pub(super) fn describe_completion(
    workload: TransactionWorkload,
    steps: &[Step],
    invoked: &Value,
    reply: Option<&TransactionReply>,
) -> Value {
    let is_bank = workload == TransactionWorkload::Bank;
    let is_transfer = is_bank && matches!(steps, [_, Step::Add { .. }]);

    let results = match reply {
        Some(TransactionReply::Overdrawn) if is_transfer => return OVERDRAWN.into(),
        Some(TransactionReply::Committed(results)) if !is_transfer => results,
        _ => return invoked.clone(),
    };

    if is_bank {
        let keys = steps.iter().copied().map(describe_key);
        return create_map(keys.zip(results.iter().map(Value::from)).collect());
    }

    let describe = |(index, step): (usize, &Step)| match &results[index] {
        result if step.is_read() && *result != StoredValue::Nil => {
            describe_step("r", *step, result.into())
        }
        _ => invoked.elements_of_list()[index].clone(),
    };
    let described: Vec<Value> = steps.iter().enumerate().map(describe).collect();
    described.into()
}

#[inline]
fn describe_step(name: &str, step: Step, value: Value) -> Value {
    Value::from(vec![name.into(), describe_key(step), value])
}

fn describe_key(step: Step) -> Value {
    Value::Int(step.key().into())
}

fn create_map(entries: Vec<(Value, Value)>) -> Value {
    Value::Map(Map::new(entries).expect("the keys are distinct"))
}

impl From<&StoredValue> for Value {
    fn from(stored: &StoredValue) -> Value {
        match stored {
            StoredValue::Nil => Value::Nil,
            StoredValue::Number(number) => Value::Int(*number),
            StoredValue::List(list) => {
                let elements: Vec<Value> = list.iter().copied().map(Value::Int).collect();
                elements.into()
            }
        }
    }
}

/// An element `[f, key, value]` of the value of a `txn`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordedStep<'a> {
    pub(crate) f: &'a Text,
    pub(crate) key: &'a Value,
    pub(crate) value: &'a Value,
}

impl RecordedStep<'_> {
    pub(crate) fn is_read(self) -> bool {
        matches!(self.f.as_bytes(), b"r" | b"read")
    }
}

/// Skips the elements of `value` that are no steps.
pub(crate) fn list_recorded_steps(value: &Value) -> impl Iterator<Item = RecordedStep<'_>> {
    let elements = value.elements_of_list().iter();
    elements.filter_map(|step| match step.elements_of_list() {
        [Value::Text(f), key, value] => Some(RecordedStep { f, key, value }),
        _ => None,
    })
}

/// Returns the accounts of a transfer.
pub(crate) fn list_accounts(transfer: &Value) -> impl Iterator<Item = &Value> {
    ["from", "to"].into_iter().filter_map(|end| match transfer {
        Value::Map(map) => map.get_by_key(&end.into()),
        _ => None,
    })
}

/// Returns true for a read, and for a transaction that has only reads.
#[inline]
pub(crate) fn is_read_only(f: &Function, value: &Value) -> bool {
    f.is_read() || (*f == Function::Txn && has_only_reads(value))
}

fn has_only_reads(value: &Value) -> bool {
    let mut steps = list_recorded_steps(value).peekable();
    steps.peek().is_some() && steps.all(RecordedStep::is_read)
}

/// Returns true if the service has given up the transaction that `event` completes. The refusal to
/// overdraw an account is a proper answer instead.
pub(crate) fn is_abort(event: &Event) -> bool {
    event.kind == Kind::Fail
        && !matches!(&event.value, Value::Text(text) if text.as_bytes() == OVERDRAWN.as_bytes())
}

/// Returns a text such as `append(3, 9), read(3) → [1,…,8,9]`, or `None` if `value` has no steps.
pub(crate) fn describe_steps(value: &Value, has_results: bool) -> Option<String> {
    describe_steps_in_focus(value, has_results, &Focus::default())
}

/// A long transaction shows only its steps on the keys in `focus`, if it has any.
pub(crate) fn describe_steps_in_focus(
    value: &Value,
    has_results: bool,
    focus: &Focus,
) -> Option<String> {
    const MAX_STEPS: usize = 12;

    let describe = |step: &RecordedStep<'_>| {
        let key = step.key.to_short_text();
        match step.f.as_str() {
            _ if step.is_read() && has_results => {
                format!("read({key}) → {}", abbreviate_list(step.value, focus))
            }
            _ if step.is_read() => format!("read({key})"),
            "append" => format!("append({key}, {})", step.value.to_short_text()),
            _ => format!("write({key}, {})", step.value.to_short_text()),
        }
    };

    let steps: Vec<RecordedStep> = list_recorded_steps(value).collect();
    let is_in_focus = |&index: &usize| focus.keys.contains(steps[index].key);
    let mut in_focus: Vec<usize> = (0..steps.len()).filter(is_in_focus).collect();
    if steps.len() > MAX_STEPS && !in_focus.is_empty() {
        in_focus.sort_indirectly_by_key(|&index| !focus.touches(steps[index].value));
        let kept = in_focus.into_iter().take(MAX_STEPS).collect();
        return Some(list_with_gaps(&steps, &kept, describe).join(", "));
    }

    let mut texts: Vec<String> = steps.iter().take(MAX_STEPS).map(describe).collect();
    let omitted = steps.len() - texts.len();
    if omitted > 0 {
        texts.push(format!("and {omitted} more"));
    }

    (!texts.is_empty()).then(|| texts.join(", "))
}

/// The end of a list identifies its version.
fn abbreviate_list(value: &Value, focus: &Focus) -> String {
    match value.elements_of_list() {
        items if items.len() > 5 => focus.abbreviate_list(items, 3),
        _ => value.to_short_text(),
    }
}
