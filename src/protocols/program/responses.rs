//! Interprets the response to an operation, with the schemas and error codes of Maelstrom.

use std::collections::BTreeMap;

use super::envelope::{Body, Envelope};
use super::generator::{Operation, Step};
use crate::history::Value;
use crate::workload::MaelstromWorkload;

pub(super) const NOT_SUPPORTED: i64 = 10;
pub(super) const TEMPORARILY_UNAVAILABLE: i64 = 11;
pub(super) const KEY_DOES_NOT_EXIST: i64 = 20;
pub(super) const PRECONDITION_FAILED: i64 = 22;
const TXN_CONFLICT: i64 = 30;

/// After these errors, the operation never takes effect. All other codes leave the outcome open.
const DEFINITE_ERRORS: [i64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];
const RESERVED_FIELDS: [&str; 3] = ["type", "msg_id", "in_reply_to"];

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Answer {
    /// The value of the `ok` event.
    Ok(Value),
    /// The node works, but the state of the data forbids the operation.
    Conflict,
    /// Any other definite error.
    Refused,
    /// A timeout, or an error that is not definite.
    Unknown,
    /// The text says what was expected.
    Malformed(String),
}

/// Interprets the response to the first request of `operation`.
pub(super) fn interpret_response(
    workload: MaelstromWorkload,
    operation: &Operation,
    response: &Envelope,
) -> Answer {
    let body = response.parse_body();
    let (request, _) = operation.create_request();

    match (find_error(&body), operation) {
        // Maelstrom counts this read as failed, and so misses a register that forgets its value.
        (Some(KEY_DOES_NOT_EXIST), Operation::ReadKey(_)) => Answer::Ok(Value::Nil),
        (Some(KEY_DOES_NOT_EXIST | PRECONDITION_FAILED), Operation::Cas { .. }) => Answer::Conflict,
        (Some(TXN_CONFLICT), Operation::Transaction(_)) => Answer::Conflict,
        (Some(code), _) => classify_error(code),
        (None, _) => {
            let field = name_result_field(workload, operation);
            let result = check_fields(request, field, &body)
                .and_then(|()| read_result(workload, operation, field, &body));
            result.map_or_else(Answer::Malformed, Answer::Ok)
        }
    }
}

/// Interprets a response that has no result.
pub(super) fn interpret_acknowledgement(request: &str, response: &Envelope) -> Answer {
    let body = response.parse_body();
    if let Some(code) = find_error(&body) {
        return classify_error(code);
    }

    match check_fields(request, None, &body) {
        Ok(()) => Answer::Ok(Value::Nil),
        Err(why) => Answer::Malformed(why),
    }
}

/// An error without a code counts as a timeout, which has the code 0.
fn find_error(body: &Body<'_>) -> Option<i64> {
    let is_error = body.get::<String>("type")? == "error";
    is_error.then(|| body.get("code").unwrap_or(0))
}

fn classify_error(code: i64) -> Answer {
    if DEFINITE_ERRORS.contains(&code) {
        Answer::Refused
    } else {
        Answer::Unknown
    }
}

fn name_result_field(workload: MaelstromWorkload, operation: &Operation) -> Option<&'static str> {
    Some(match operation {
        Operation::Echo(_) => "echo",
        Operation::Generate => "id",
        Operation::Read | Operation::FinalRead if workload == MaelstromWorkload::Broadcast => {
            "messages"
        }
        Operation::Read | Operation::FinalRead | Operation::ReadKey(_) => "value",
        Operation::Send { .. } => "offset",
        Operation::Poll => "msgs",
        Operation::Assign(_) => "offsets",
        Operation::Transaction(_) => "txn",
        Operation::Broadcast(_)
        | Operation::AddElement(_)
        | Operation::AddDelta(_)
        | Operation::Write { .. }
        | Operation::Cas { .. } => return None,
    })
}

/// Maelstrom's schemas are closed: a response has exactly its fields.
pub(super) fn check_fields(
    request: &str,
    result: Option<&str>,
    body: &Body<'_>,
) -> Result<(), String> {
    let expected = format!("{request}_ok");
    if body.get::<String>("type").as_ref() != Some(&expected) {
        return Err(format!("expected the type `{expected}` or `error`"));
    }

    if let Some(field) = result.filter(|field| body.raw(field).is_none()) {
        return Err(format!("expected the field `{field}`"));
    }

    let is_known = |field: &str| RESERVED_FIELDS.contains(&field) || result == Some(field);
    match body.list_fields().find(|field| !is_known(field)) {
        Some(field) => Err(format!("`{expected}` has no field `{field}`")),
        None => Ok(()),
    }
}

/// Maelstrom's schemas permit no `msg_id` or an integer of any size, but not null.
pub(super) fn check_message_id(body: &Body<'_>) -> Result<(), String> {
    let is_integer = |json: &str| {
        json.bytes()
            .all(|byte| byte == b'-' || byte.is_ascii_digit())
    };

    match body.raw("msg_id") {
        Some(id) if !is_integer(id) => {
            Err("expected an integer as `msg_id`, or no such field".to_owned())
        }
        _ => Ok(()),
    }
}

fn read_result(
    workload: MaelstromWorkload,
    operation: &Operation,
    field: Option<&str>,
    body: &Body<'_>,
) -> Result<Value, String> {
    let Some(field) = field else {
        return Ok(operation.input());
    };

    let value = body.value(field).unwrap_or_default();
    let expect = |shape: &str| format!("expected {shape} as `{field}`");
    let is_counter = matches!(
        workload,
        MaelstromWorkload::GCounter | MaelstromWorkload::PnCounter
    );
    let wrap = |step: Vec<Value>| Value::from(vec![Value::from(step)]);

    match (operation, &value) {
        (Operation::Read | Operation::FinalRead, Value::Int(_)) if is_counter => Ok(value),
        (Operation::Read | Operation::FinalRead, _) if is_counter => Err(expect("an integer")),
        // Go prints an empty list as null, which Maelstrom accepts.
        (Operation::Read | Operation::FinalRead, Value::Nil) => Ok(Vec::new().into()),
        (Operation::Read | Operation::FinalRead, Value::List(_)) => Ok(value),
        (Operation::Read | Operation::FinalRead, _) => Err(expect("a list")),

        (Operation::Send { key, message }, Value::Int(_)) => {
            let placed = Value::new_pair(value, Value::Int(*message));
            Ok(wrap(vec!["send".into(), key.as_str().into(), placed]))
        }
        (Operation::Send { .. }, _) => Err(expect("an integer")),
        (Operation::Poll, _) => match read_polled_messages(&value) {
            Some(messages) => Ok(wrap(vec!["poll".into(), messages])),
            None => Err(expect(
                "an object with a list of [offset, message] for each key",
            )),
        },
        (Operation::Assign(_), _) => match body.get::<BTreeMap<String, i64>>(field) {
            Some(_) => Ok(operation.input()),
            None => Err(expect("an object with an integer for each key")),
        },

        (Operation::Transaction(steps), _) => read_transaction(workload, steps, &value)
            .ok_or_else(|| expect("the steps of the request, with the results of the reads,")),
        _ => Ok(value),
    }
}

/// Returns the messages without the keys that have none.
fn read_polled_messages(value: &Value) -> Option<Value> {
    let Value::Map(logs) = value else {
        return None;
    };

    let is_message = |pair: &Value| matches!(pair.as_pair(), Some((Value::Int(_), _)));
    let mut entries = Vec::new();
    for (key, messages) in logs.iter() {
        match messages {
            Value::Nil => {}
            Value::List(list) if list.is_empty() => {}
            Value::List(list) if list.iter().all(is_message) => {
                entries.push((key.clone(), messages.clone()));
            }
            _ => return None,
        }
    }

    crate::history::Map::new(entries).ok().map(Value::Map)
}

/// Maelstrom accepts a response that omits or changes steps, and then checks another transaction.
fn read_transaction(workload: MaelstromWorkload, steps: &[Step], value: &Value) -> Option<Value> {
    let is_integer = |value: &Value| matches!(value, Value::Int(_));
    let has_lists = workload == MaelstromWorkload::TxnListAppend;

    let matches_step = |(step, returned): (&Step, &Value)| {
        let [_, _, result] = returned.elements_of_list() else {
            return false;
        };

        let has_legal_result = match (step.value, result) {
            (Some(written), _) => *result == Value::Int(written),
            (None, Value::Nil) => true,
            (None, Value::List(list)) => has_lists && list.iter().all(is_integer),
            (None, _) => !has_lists && is_integer(result),
        };
        has_legal_result && *returned == step.describe(result.clone())
    };

    let returned = value.elements_of_list();
    let is_same = returned.len() == steps.len() && steps.iter().zip(returned).all(matches_step);
    is_same.then(|| value.clone())
}

#[cfg(test)]
mod tests {
    use super::super::envelope::Endpoint;
    use super::*;
    use crate::base::{ClientId, NodeId};

    /// Returns the result of a success, or else the name of the answer.
    fn interpret(workload: MaelstromWorkload, operation: &Operation, body: &str) -> String {
        let response = Envelope {
            src: Endpoint::Node(NodeId(0)),
            dest: Endpoint::Client(ClientId(0)),
            kind: "",
            body: body.into(),
        };

        match interpret_response(workload, operation, &response) {
            Answer::Ok(value) => value.to_string(),
            Answer::Malformed(_) => "Malformed".to_owned(),
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn error_codes_decide_the_outcome() {
        let cas = Operation::Cas {
            key: 0,
            from: 1,
            to: 2,
        };
        let cases = [
            (&cas, 22, "Conflict"),
            (&cas, 20, "Conflict"),
            (&cas, 11, "Refused"),
            (&cas, 13, "Unknown"),
            (&cas, 1000, "Unknown"),
            (&Operation::ReadKey(0), 20, "null"),
        ];

        for (operation, code, expected) in cases {
            let body = format!(r#"{{"type": "error", "code": {code}, "more": 1}}"#);
            assert_eq!(
                interpret(MaelstromWorkload::LinKv, operation, &body),
                expected
            );
        }
    }

    #[test]
    fn schemas_are_closed() {
        let cases = [
            (
                r#"{"type": "read_ok", "messages": [2, 1], "msg_id": 4}"#,
                "[2,1]",
            ),
            (r#"{"type": "read_ok", "messages": null}"#, "[]"),
            (r#"{"type": "read_ok", "messages": 1}"#, "Malformed"),
            (r#"{"type": "read_ok", "value": []}"#, "Malformed"),
            (
                r#"{"type": "read_ok", "messages": [], "more": 1}"#,
                "Malformed",
            ),
            (r#"{"type": "read", "messages": []}"#, "Malformed"),
        ];

        for (body, expected) in cases {
            let found = interpret(MaelstromWorkload::Broadcast, &Operation::Read, body);
            assert_eq!(found, expected, "{body}");
        }
    }

    #[test]
    fn transaction_must_return_its_own_steps() {
        let step = |f, value| Step { f, key: 7, value };
        let operation = Operation::Transaction(vec![step("append", Some(1)), step("r", None)]);
        let cases = [
            (r#"[["append",7,1],["r",7,[1]]]"#, true),
            (r#"[["append",7,1],["r",7,null]]"#, true),
            (r#"[["append",7,1]]"#, false),
            (r#"[["append",7,2],["r",7,[1]]]"#, false),
            (r#"[["append",7,1],["r",8,[1]]]"#, false),
            (r#"[["append",7,1],["r",7,1]]"#, false),
            (r#"[["append",7,1],["r",7,["1"]]]"#, false),
        ];

        for (steps, is_legal) in cases {
            let body = format!(r#"{{"type": "txn_ok", "txn": {steps}}}"#);
            let found = interpret(MaelstromWorkload::TxnListAppend, &operation, &body);
            assert_eq!(found, if is_legal { steps } else { "Malformed" });
        }
    }
}
