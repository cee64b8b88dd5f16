//! Interprets the response to an operation, with the schemas and error codes of Maelstrom.
//!
//! Maelstrom leaves a response that breaks a schema out of its checks. Here, each result that can
//! be read enters the history, and any other response keeps the run from being valid.

use super::envelope::{Body, Envelope};
use super::generator::{Operation, Step};
use crate::history::{Map, Value, shorten_text, unwrap_number};
use crate::workload::MaelstromWorkload;

pub(super) const NOT_SUPPORTED: i64 = 10;
pub(in crate::real) const TEMPORARILY_UNAVAILABLE: i64 = 11;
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
    /// The response breaks its schema. `why` says what was expected.
    Malformed { why: String, content: Content },
}

/// What a malformed response says about its operation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Content {
    /// The value of the `ok` event.
    Result(Value),
    /// A result that no correct node returns, and that the history has no form for.
    Garbage,
    Nothing,
}

impl Answer {
    /// Returns the value of the `ok` event.
    pub(super) fn find_result(&self) -> Option<&Value> {
        match self {
            Answer::Ok(value)
            | Answer::Malformed {
                content: Content::Result(value),
                ..
            } => Some(value),
            _ => None,
        }
    }

    /// Makes a success malformed if `form` has failed, but keeps its result.
    pub(super) fn with_form(self, form: Result<(), String>) -> Answer {
        match (self, form) {
            (Answer::Ok(value), Err(why)) => Answer::Malformed {
                why,
                content: Content::Result(value),
            },
            (answer, _) => answer,
        }
    }

    fn unreadable(why: String) -> Answer {
        let content = Content::Nothing;
        Answer::Malformed { why, content }
    }

    fn garbage(expected: &str, found: &Value) -> Answer {
        let found = match unwrap_number(found) {
            Some(digits) if is_integer(digits) => {
                format!(
                    "{}, which exceeds the limit of 64 bits with a sign",
                    shorten_text(digits)
                )
            }
            Some(digits) => shorten_text(digits),
            None => found.to_short_text(),
        };

        Answer::Malformed {
            why: format!("expected {expected}, found {found}"),
            content: Content::Garbage,
        }
    }
}

/// Interprets the response to the first request of `operation`. It may also have `optional_fields`.
pub(super) fn interpret_response(
    workload: MaelstromWorkload,
    operation: &Operation,
    response: &Envelope,
    optional_fields: &[&str],
) -> Answer {
    let body = response.parse_body();
    let (request, _) = operation.create_request();

    let error = match find_error(&body) {
        Ok(error) => error,
        Err(why) => return Answer::unreadable(why),
    };

    match (error, operation) {
        // Maelstrom counts this read as failed, and so misses a register that forgets its value.
        (Some(KEY_DOES_NOT_EXIST), Operation::ReadKey(_)) => Answer::Ok(Value::Nil),
        (Some(KEY_DOES_NOT_EXIST | PRECONDITION_FAILED), Operation::Cas { .. }) => Answer::Conflict,
        (Some(TXN_CONFLICT), Operation::Transaction(_) | Operation::Transfer { .. }) => {
            Answer::Conflict
        }
        (Some(code), _) => classify_error(code),
        (None, _) => {
            let field = name_result_field(workload, operation);
            if let Err(why) = check_required_fields(request, field, &body) {
                return Answer::unreadable(why);
            }

            let answer = read_result(workload, operation, field, &body);
            answer.with_form(check_fields(request, field, optional_fields, &body))
        }
    }
}

/// Interprets a response that has no result.
pub(super) fn interpret_acknowledgement(request: &str, response: &Envelope) -> Answer {
    let body = response.parse_body();
    let form = match find_error(&body) {
        Ok(Some(code)) => return classify_error(code),
        Ok(None) => check_fields(request, None, &[], &body),
        Err(why) => Err(why),
    };

    // No check depends on this response.
    Answer::Ok(Value::Nil).with_form(form)
}

/// Returns the code if the response is an error. Fails for an error without an integer as its code.
fn find_error(body: &Body<'_>) -> Result<Option<i64>, String> {
    if body.get::<String>("type").as_deref() != Some("error") {
        return Ok(None);
    }

    match body.raw("code") {
        // A code beyond 64 bits is a custom one, and leaves the outcome open.
        Some(code) if is_integer(code) => Ok(Some(code.parse().unwrap_or(i64::MAX))),
        Some(_) => Err("expected an integer as the `code` of an error".to_owned()),
        None => Err("expected the field `code` in an error".to_owned()),
    }
}

fn is_integer(json: &str) -> bool {
    json.bytes()
        .all(|byte| byte == b'-' || byte.is_ascii_digit())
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
        Operation::Scan | Operation::FinalScan => "value",
        Operation::Send { .. } => "offset",
        Operation::Poll => "msgs",
        Operation::Assign(_) => "offsets",
        Operation::Transaction(_) => "txn",
        Operation::ReadAccounts(_) | Operation::Dequeue | Operation::Drain => "value",
        Operation::Put(_) => "revision",
        Operation::Watch(_) | Operation::Receive(_) | Operation::FinalWatch(_) => "events",
        Operation::RunTest => "exit_code",
        Operation::Broadcast(_)
        | Operation::AddElement(_)
        | Operation::AddDelta(_)
        | Operation::Transfer { .. }
        | Operation::Enqueue(_)
        | Operation::Write { .. }
        | Operation::Store { .. }
        | Operation::Delete(_)
        | Operation::Cas { .. } => return None,
    })
}

/// Maelstrom's schemas are closed: a response has exactly its fields.
pub(super) fn check_fields(
    request: &str,
    result: Option<&str>,
    optional_fields: &[&str],
    body: &Body<'_>,
) -> Result<(), String> {
    check_required_fields(request, result, body)?;

    let is_known = |field: &str| {
        RESERVED_FIELDS.contains(&field)
            || result == Some(field)
            || optional_fields.contains(&field)
    };
    match body.list_fields().find(|field| !is_known(field)) {
        Some(field) => Err(format!("`{request}_ok` has no field `{field}`")),
        None => Ok(()),
    }
}

fn check_required_fields(
    request: &str,
    result: Option<&str>,
    body: &Body<'_>,
) -> Result<(), String> {
    let expected = format!("{request}_ok");
    if body.get::<String>("type").as_ref() != Some(&expected) {
        return Err(format!("expected the type `{expected}` or `error`"));
    }

    match result.filter(|field| body.raw(field).is_none()) {
        Some(field) => Err(format!("expected the field `{field}`")),
        None => Ok(()),
    }
}

/// Maelstrom's schemas permit no `msg_id` or an integer of any size, but not null.
pub(super) fn check_message_id(body: &Body<'_>) -> Result<(), String> {
    match body.raw("msg_id") {
        Some(id) if !is_integer(id) => {
            Err("expected an integer as `msg_id`, or no such field".to_owned())
        }
        _ => Ok(()),
    }
}

/// The check of the history finds a wrong value that has the right shape.
fn read_result(
    workload: MaelstromWorkload,
    operation: &Operation,
    field: Option<&str>,
    body: &Body<'_>,
) -> Answer {
    let Some(field) = field else {
        return Answer::Ok(operation.input());
    };

    let value = body.value(field).unwrap_or_default();
    let reject = |shape: &str| Answer::garbage(&format!("{shape} as `{field}`"), &value);
    let is_counter = matches!(
        workload,
        MaelstromWorkload::GCounter | MaelstromWorkload::PnCounter
    );

    match (operation, &value) {
        (Operation::Read | Operation::FinalRead, Value::Int(_)) if is_counter => Answer::Ok(value),
        (Operation::Read | Operation::FinalRead, _) if is_counter => reject("an integer"),
        // Go prints an empty list as null, which Maelstrom accepts.
        (Operation::Read | Operation::FinalRead, Value::Nil) => Answer::Ok(Vec::new().into()),
        (Operation::Read | Operation::FinalRead, Value::List(_)) => Answer::Ok(value),
        (Operation::Read | Operation::FinalRead, _) => reject("a list"),

        (Operation::Send { key, message }, Value::Int(_)) => {
            let placed = Value::new_pair(value, Value::Int(*message));
            Answer::Ok(wrap_step(vec!["send".into(), key.as_str().into(), placed]))
        }
        (Operation::Send { .. }, _) => reject("an integer"),

        (Operation::Poll | Operation::Assign(_), _) if unwrap_number(&value).is_some() => {
            reject("an object")
        }
        // Go also prints an empty map as null, which Maelstrom rejects.
        (Operation::Poll, Value::Nil) => {
            read_polled_messages(&[]).with_form(Err(format!("expected an object as `{field}`")))
        }
        (Operation::Poll, Value::Map(logs)) => read_polled_messages(logs),
        (Operation::Assign(_), Value::Nil) => {
            Answer::Ok(operation.input()).with_form(Err(format!("expected an object as `{field}`")))
        }
        (Operation::Assign(_), Value::Map(offsets)) => read_committed_offsets(operation, offsets),
        (Operation::Poll | Operation::Assign(_), _) => reject("an object"),

        (Operation::Transaction(steps), Value::List(_) | Value::Nil) => {
            read_transaction(workload, steps, value)
        }
        (Operation::Transaction(_), _) => reject("a list"),

        (Operation::ReadAccounts(accounts), _) => read_balances(*accounts, &value),
        // The check would take a list for a whole drain of Jepsen.
        (Operation::Drain, Value::List(_)) => reject("one element or null"),
        (Operation::Put(written), Value::Int(_)) => {
            Answer::Ok(Value::new_pair(value, Value::Int(*written)))
        }
        (Operation::Put(_), _) => reject("an integer"),
        (Operation::Watch(_) | Operation::Receive(_) | Operation::FinalWatch(_), _) => {
            match value {
                Value::List(_) | Value::Nil => read_events(value.elements_of_list()),
                _ => reject("a list"),
            }
        }
        (Operation::Scan | Operation::FinalScan, _) => read_entries(&value),
        _ => Answer::Ok(value),
    }
}

fn wrap_step(step: Vec<Value>) -> Value {
    Value::from(vec![Value::from(step)])
}

/// All accounts begin at 0, so an object may omit some. JSON has their numbers as texts.
fn read_balances(accounts: i64, value: &Value) -> Answer {
    let entries: Vec<(Value, Value)> = match value {
        _ if unwrap_number(value).is_some() => {
            return Answer::garbage("balances as `value`", value);
        }
        Value::Map(map) => map.to_vec(),
        Value::List(list) => (0..).map(Value::Int).zip(list.iter().cloned()).collect(),
        _ => return Answer::garbage("an object or a list of balances as `value`", value),
    };

    let mut balances = vec![Value::Int(0); accounts as usize];
    for (account, balance) in entries {
        let place = match &account {
            Value::Text(text) => text.as_str().parse::<usize>().ok(),
            other => other.to_string().parse().ok(),
        };

        match (place.and_then(|place| balances.get_mut(place)), &balance) {
            (None, _) => return Answer::garbage(&format!("an account below {accounts}"), &account),
            (Some(own), Value::Int(_)) => *own = balance,
            (Some(_), Value::Nil) => {}
            (Some(_), _) => return Answer::garbage("an integer as a balance", &balance),
        }
    }

    let entries = (0..).map(Value::Int).zip(balances).collect();
    Answer::Ok(Value::Map(Map::new(entries).expect("the accounts differ")))
}

/// JSON has the keys of an object as texts. The history has a list of `[key, value]`.
fn read_entries(value: &Value) -> Answer {
    const EXPECTED: &str = "an object or a list of [key, value] as `value`";

    let read_key = |key: &Value| match key {
        Value::Text(text) => text.as_str().parse().map_or(key.clone(), Value::Int),
        other => other.clone(),
    };

    match value {
        _ if unwrap_number(value).is_some() => Answer::garbage(EXPECTED, value),
        Value::Map(map) => {
            let pairs = map
                .iter()
                .map(|(key, own)| Value::new_pair(read_key(key), own.clone()));
            Answer::Ok(Vec::from_iter(pairs).into())
        }
        Value::List(_) | Value::Nil => {
            let pairs = value.elements_of_list();
            match pairs.iter().find(|pair| pair.as_pair().is_none()) {
                Some(other) => Answer::garbage(EXPECTED, other),
                None => Answer::Ok(pairs.to_vec().into()),
            }
        }
        _ => Answer::garbage(EXPECTED, value),
    }
}

fn read_events(events: &[Value]) -> Answer {
    match events.iter().find(lacks_position) {
        Some(event) => Answer::garbage("[revision, value] with an integer as the revision", event),
        None => Answer::Ok(events.to_vec().into()),
    }
}

fn lacks_position(pair: &&Value) -> bool {
    !matches!(pair.as_pair(), Some((Value::Int(_), _)))
}

/// The result lacks the keys without messages.
fn read_polled_messages(logs: &[(Value, Value)]) -> Answer {
    let mut entries = Vec::new();
    for (key, messages) in logs {
        let list = match messages {
            Value::Nil => continue,
            Value::List(list) => list,
            _ => return Answer::garbage("a list of [offset, message] for each key", messages),
        };

        if let Some(pair) = list.iter().find(lacks_position) {
            return Answer::garbage("[offset, message] with an integer as the offset", pair);
        }
        if !list.is_empty() {
            entries.push((key.clone(), messages.clone()));
        }
    }

    let logs = Map::new(entries).expect("the keys come from one object");
    Answer::Ok(wrap_step(vec!["poll".into(), Value::Map(logs)]))
}

/// No check depends on these offsets, so null for a key without one only breaks the schema.
fn read_committed_offsets(operation: &Operation, offsets: &Map) -> Answer {
    const EXPECTED: &str = "an integer as the offset of each key";

    let mut form = Ok(());
    for (_, offset) in offsets.iter() {
        match offset {
            Value::Int(_) => {}
            Value::Nil => form = Err(format!("expected {EXPECTED}")),
            _ => return Answer::garbage(EXPECTED, offset),
        }
    }

    Answer::Ok(operation.input()).with_form(form)
}

/// Maelstrom accepts a response that omits or changes steps, and then checks another transaction.
fn read_transaction(workload: MaelstromWorkload, steps: &[Step], value: Value) -> Answer {
    let has_lists = workload == MaelstromWorkload::TxnListAppend;
    let returned = value.elements_of_list();
    let mut is_same = returned.len() == steps.len();

    for (step, returned) in steps.iter().zip(returned) {
        let result = returned.elements_of_list().last().cloned();
        let expected = step.value.map(Value::Int).or(result).unwrap_or_default();
        let is_list = matches!(expected, Value::Nil | Value::List(_));

        if *returned != step.describe(expected.clone()) {
            is_same = false;
        } else if has_lists && step.value.is_none() && !is_list {
            let shape = format!("a list or null in the read of key {}", step.key);
            return Answer::garbage(&shape, &expected);
        }
    }

    if !is_same {
        let why = "expected the steps of the request, with the results of the reads, as `txn`";
        return Answer::unreadable(why.to_owned());
    }
    Answer::Ok(value)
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

        match interpret_response(workload, operation, &response, &[]) {
            Answer::Ok(value) => value.to_string(),
            Answer::Malformed { content, .. } => match content {
                Content::Result(value) => format!("malformed {value}"),
                other => format!("{other:?}"),
            },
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
            (r#"{"type": "read_ok", "messages": 1}"#, "Garbage"),
            (r#"{"type": "read_ok", "value": []}"#, "Nothing"),
            (
                r#"{"type": "read_ok", "messages": [], "more": 1}"#,
                "malformed []",
            ),
            (r#"{"type": "read", "messages": []}"#, "Nothing"),
        ];

        for (body, expected) in cases {
            let found = interpret(MaelstromWorkload::Broadcast, &Operation::Read, body);
            assert_eq!(found, expected, "{body}");
        }
    }

    #[test]
    fn scan_returns_an_object_or_pairs() {
        for (value, expected) in [
            (r#"{"1": 7, "x": 8}"#, r#"[[1,7],["x",8]]"#),
            ("[[1, 7]]", "[[1,7]]"),
            ("null", "[]"),
            ("[7]", "Garbage"),
            ("1.5", "Garbage"),
        ] {
            let body = format!(r#"{{"type": "scan_ok", "value": {value}}}"#);
            assert_eq!(
                interpret(MaelstromWorkload::Map, &Operation::Scan, &body),
                expected
            );
        }
    }

    #[test]
    fn transaction_must_return_its_own_steps() {
        let step = |f, value| Step { f, key: 7, value };
        let operation = Operation::Transaction(vec![step("append", Some(1)), step("r", None)]);
        let cases = [
            (r#"[["append",7,1],["r",7,[1]]]"#, None),
            (r#"[["append",7,1],["r",7,null]]"#, None),
            (r#"[["append",7,1],["r",7,["1"]]]"#, None),
            (r#"[["append",7,1]]"#, Some("Nothing")),
            (r#"[["append",7,2],["r",7,[1]]]"#, Some("Nothing")),
            (r#"[["append",7,1],["r",8,[1]]]"#, Some("Nothing")),
            (r#"[["append",7,1],["r",7,1]]"#, Some("Garbage")),
            (r#""done""#, Some("Garbage")),
        ];

        for (steps, defect) in cases {
            let body = format!(r#"{{"type": "txn_ok", "txn": {steps}}}"#);
            let found = interpret(MaelstromWorkload::TxnListAppend, &operation, &body);
            assert_eq!(found, defect.unwrap_or(steps));
        }
    }
}
