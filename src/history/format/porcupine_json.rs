//! Reads the JSON text that Go writes for `[]porcupine.Operation`.
//!
//! ```text
//! [{"ClientId":0, "Input":{"Op":1,"Key":"x","Value":"a"}, "Call":100, "Output":{"Value":""}, "Return":200},
//!  {"ClientId":1, "Input":{"Op":0,"Key":"x","Value":""}, "Call":250, "Output":{"Value":"a"}, "Return":300}]
//! ```
//!
//! The reader accepts the types `Input` and `Output` of Porcupine's examples:
//! * `Op` is a name such as `get`, or a number: 0 for get, 1 for put, 2 for append.
//! * In a get, an empty string means nil.
//! * The fields `Err`, `Error`, `Unknown` and `Ok` of `Output` decide the outcome. Only an error
//!   that names a refusal proves that the operation had no effect. After any other error, the
//!   outcome is unknown.
//!
//! The history lists the ignored fields, and the outcome that the reader assumed for each error.

use std::collections::BTreeSet;

use super::builder::sort_events_by_time;
use super::fields::FieldParser as _;
use super::json::JsonParser;
use super::{PutResult, ReaderConfig, VERSIONED_PUT};
use crate::base::{HashTable, SimTime};
use crate::history::place::{
    FilePosition, HistoryError, ParseResult, create_position_finder, reject_at,
};
use crate::history::{Event, Function, History, Kind, Map, Value};

/// The memory that reading takes for each byte of the file.
const MAX_BYTES_PER_BYTE: usize = 10;

pub(super) fn begins_with_porcupine_operation(text: &str) -> bool {
    // `Input` and `Output` can contain objects, such as an error. A brace in a string can only
    // shift the end.
    let mut depth = 0;
    let is_end = |letter: char| {
        depth += i32::from(letter == '{') - i32::from(letter == '}');
        depth == 0
    };
    let flat_end = text.split_inclusive('}').take(3).map(str::len).sum();
    let object = text[..text.find(is_end).unwrap_or(text.len()).max(flat_end)].to_ascii_lowercase();

    ["\"input\"", "\"call\"", "\"return\""]
        .iter()
        .all(|name| object.contains(name))
}

pub(super) fn read(text: &str, config: ReaderConfig) -> Result<History, HistoryError> {
    if !config.has_room_for(MAX_BYTES_PER_BYTE * text.len()) {
        return Ok(History::create_too_large());
    }

    let mut operations = Vec::new();
    let mut find_place = create_position_finder(text);
    let mut ignored_fields = BTreeSet::new();
    let items = JsonParser::new(text, false).parse_objects(|parser| {
        let place = find_place(*parser.position());
        operations.push(parse_operation(parser, place, &mut ignored_fields)?);
        Ok(())
    });
    items.map_err(|error| error.into_history_error(text))?;

    if config.reads_versions && have_versions(&operations) {
        for operation in &mut operations {
            operation.include_version();
        }
        ignored_fields.retain(|name| !name.to_ascii_lowercase().ends_with(".version"));
    }

    let mut history = convert_operations_to_history(operations)?;
    history.remarks.ignored_fields = ignored_fields;
    history.value_bytes = history.events.iter().map(Event::estimate_heap_bytes).sum();
    Ok(history)
}

struct PorcupineOperation {
    place: FilePosition,
    client: u64,
    f: Function,
    key: Option<Value>,
    input: Value,
    output: Value,
    error: Option<OutputError>,
    /// The version that a put requires, or that a get returned.
    version: Option<i64>,
    call: i64,
    ret: i64,
}

/// Go's `omitempty` leaves out the version 0, so one put with a version is enough.
fn have_versions(operations: &[PorcupineOperation]) -> bool {
    let mut puts = operations.iter().filter(|one| !one.f.is_read());
    puts.clone()
        .all(|one| matches!(one.f, Function::Put | Function::Write))
        && puts.any(|one| one.version.is_some())
}

impl PorcupineOperation {
    fn include_version(&mut self) {
        if self.f.is_read() {
            // The only error of a successful get is that of a missing key.
            let version = if self.error.is_some() {
                Some(0)
            } else {
                self.version
            };
            self.output =
                Value::new_pair(self.output.clone(), version.map_or(Value::Nil, Value::Int));
            return;
        }

        let result = match &self.error {
            _ if self.ret == NEVER => None,
            Some(error) => error.result_of_put,
            None => Some(PutResult::Ok),
        };
        if result.is_some() {
            self.error = None;
        }

        let version = self.version.unwrap_or(0).into();
        let result = result.map_or(Value::Nil, |result| result.name().into());
        self.f = Function::parse(VERSIONED_PUT);
        self.input = vec![self.input.clone(), version, result].into();
    }
}

/// An operation without a response has the return time `math.MaxInt64`.
const NEVER: i64 = i64::MAX;

const FUNCTION_FIELDS: &[&str] = &["op", "type", "kind", "f"];
const VALUE_FIELDS: &[&str] = &["value", "val", "arg"];

fn parse_operation(
    parser: &mut JsonParser<'_>,
    place: FilePosition,
    ignored_fields: &mut BTreeSet<String>,
) -> ParseResult<PorcupineOperation> {
    let at = *parser.position();
    let mut client = 0;
    let mut input = None;
    let mut output = Value::Nil;
    let mut call = None;
    let mut ret = None;

    parser.expect_byte(b'{')?;
    while !parser.take_byte(b'}') {
        let name = parser.parse_string()?.to_string();
        parser.expect_byte(b':')?;

        match name.to_ascii_lowercase().as_str() {
            "clientid" | "client_id" => client = parser.parse_integer("the number of a client")?,
            "input" => input = Some(parser.parse_value()?),
            "output" => output = parser.parse_value()?,
            "call" => call = Some(parser.parse_integer("a time in whole nanoseconds")?),
            "return" => ret = Some(parser.parse_integer("a time in whole nanoseconds")?),
            _ => {
                parser.skip_value()?;
                ignored_fields.insert(name);
            }
        }

        if !parser.take_byte(b',') && parser.peek() != Some(b'}') {
            return parser.reject_next("`,` or `}`");
        }
    }

    let expected = |what: &str| reject_at(at, format!("expected {what}"));
    let (Some(input), Some(call), Some(ret)) = (input, call, ret) else {
        return expected("an operation of Porcupine with `Input`, `Call` and `Return`");
    };

    if ret < call {
        let message = format!(
            "this operation returns at {ret}, before it is called at {call}: expected a later \
             time, or 9223372036854775807 (math.MaxInt64) if it is pending"
        );
        return reject_at(at, message);
    }

    let Value::Map(input) = &input else {
        return expected("an `Input` such as {\"Op\": 0, \"Key\": \"x\", \"Value\": \"\"}");
    };

    let f = match find_json_field(input, FUNCTION_FIELDS) {
        Some(Value::Int(0)) => Function::Get,
        Some(Value::Int(1)) => Function::Put,
        Some(Value::Int(2)) => Function::Append,
        Some(Value::Text(name)) => Function::parse(&name.to_ascii_lowercase()),
        _ => return expected("an `Op` in `Input`: a name, or 0 for get, 1 for put, 2 for append"),
    };

    add_ignored_fields(
        "Input",
        input,
        &[FUNCTION_FIELDS, &["key"], VALUE_FIELDS],
        ignored_fields,
    );

    let version = match &output {
        _ if !f.is_read() => find_version_field(input),
        Value::Map(output) => find_version_field(output),
        _ => None,
    };
    let (output, error) = interpret_output(output, &f, ignored_fields);

    // Go writes the unused `Value` of a get, too.
    let argument = if f.is_read() {
        Value::Nil
    } else {
        find_value_field(input)
    };

    Ok(PorcupineOperation {
        place,
        client: u64::try_from(client).unwrap_or_default(),
        f,
        key: find_json_field(input, &["key"]).cloned(),
        input: argument,
        output,
        error,
        version,
        call,
        ret,
    })
}

/// Returns the value that the field `Output` contains, and the error that it reports.
#[inline]
fn interpret_output(
    mut output: Value,
    f: &Function,
    ignored_fields: &mut BTreeSet<String>,
) -> (Value, Option<OutputError>) {
    let mut error = None;
    if let Value::Map(fields) = &output {
        add_ignored_fields(
            "Output",
            fields,
            &[VALUE_FIELDS, &["err"], &["error"], &["unknown"], &["ok"]],
            ignored_fields,
        );
        error = find_output_error(fields, f);
        output = find_value_field(fields);
    }

    if error.is_some() || output == "".into() {
        output = Value::Nil;
    }

    (output, error)
}

#[inline]
fn find_value_field(map: &Map) -> Value {
    find_json_field(map, VALUE_FIELDS)
        .cloned()
        .unwrap_or_default()
}

fn find_version_field(map: &Map) -> Option<i64> {
    match find_json_field(map, &["version"])? {
        Value::Int(version) => Some(*version),
        _ => None,
    }
}

fn find_json_field<'m>(map: &'m Map, names: &[&str]) -> Option<&'m Value> {
    find_json_entry(map, names).map(|(_, value)| value)
}

/// Returns the name as the file spells it, and the value.
fn find_json_entry<'m>(map: &'m Map, names: &[&str]) -> Option<(&'m str, &'m Value)> {
    names.iter().find_map(|name| {
        map.iter().find_map(|(key, value)| match key {
            Value::Text(key) if key.eq_ignore_ascii_case(name) => Some((key.as_str(), value)),
            _ => None,
        })
    })
}

/// Each entry of `read` lists the alternative names of one field.
fn add_ignored_fields(parent: &str, map: &Map, read: &[&[&str]], ignored: &mut BTreeSet<String>) {
    let read: Vec<&str> = read
        .iter()
        .filter_map(|names| Some(find_json_entry(map, names)?.0))
        .collect();
    for (name, _) in map.iter() {
        if let Value::Text(name) = name
            && !read.contains(&name.as_str())
        {
            ignored.insert(format!("{parent}.{name}"));
        }
    }
}

struct OutputError {
    /// The field with its value, such as `Err "ErrVersion"`.
    text: String,
    outcome: Kind,
    result_of_put: Option<PutResult>,
}

/// Parts of error names, in lower case and without separators.
const UNKNOWN_OUTCOME: &[&str] = &[
    "maybe",
    "timeout",
    "timedout",
    "deadline",
    "unknown",
    "indeterminate",
];
const MISSING_KEY: &[&str] = &["nokey", "nosuchkey", "keynotfound"];
const REFUSAL: &[&str] = &[
    "errversion",
    "mismatch",
    "conflict",
    "precondition",
    "refused",
    "rejected",
    "denied",
    "wronggroup",
];

fn find_output_error(output: &Map, f: &Function) -> Option<OutputError> {
    let create = |(name, value): (&str, &Value), outcome| OutputError {
        text: format!("{name} {}", value.to_short_text()),
        outcome,
        result_of_put: match value {
            Value::Text(name) => PutResult::from_name(name),
            _ => None,
        },
    };
    let find_flag = |name, flag: bool| {
        find_json_entry(output, &[name]).filter(|(_, value)| match value {
            Value::Text(text) => text.eq_ignore_ascii_case(&flag.to_string()),
            _ => **value == Value::Bool(flag) || **value == Value::Int(flag.into()),
        })
    };

    if let Some(unknown) = find_flag("unknown", true) {
        return Some(create(unknown, Kind::Info));
    }

    let mut errors = ["err", "error"]
        .into_iter()
        .filter_map(|name| find_json_entry(output, &[name]));
    let error = errors.find_map(|entry| Some(create(entry, classify_error(entry.1, f)?)));
    error.or_else(|| find_flag("ok", false).map(|refusal| create(refusal, Kind::Fail)))
}

/// Returns `None` for a value that means success.
fn classify_error(error: &Value, f: &Function) -> Option<Kind> {
    let name = match error {
        Value::Nil | Value::Bool(false) | Value::Int(0) => return None,
        Value::Text(name) => name.to_ascii_lowercase().replace([' ', '_', '-'], ""),
        _ => return Some(Kind::Info),
    };

    let contains_any = |parts: &[&str]| parts.iter().any(|part| name.contains(part));

    match name.as_str() {
        "" | "ok" | "success" | "<nil>" => None,
        _ if contains_any(UNKNOWN_OUTCOME) => Some(Kind::Info),
        // A get of a missing key succeeds and returns nil.
        _ if contains_any(MISSING_KEY) && f.is_read() => Some(Kind::Ok),
        _ if contains_any(MISSING_KEY) || contains_any(REFUSAL) => Some(Kind::Fail),
        _ => Some(Kind::Info),
    }
}

fn convert_operations_to_history(
    mut operations: Vec<PorcupineOperation>,
) -> Result<History, HistoryError> {
    operations.sort_by_key(|operation| (operation.call, operation.ret));

    // A history has no negative times, so the earliest call gets the time 0 if Porcupine's time is
    // negative.
    let origin = operations.first().map_or(0, |first| first.call.min(0));
    let mut history = History::new(Vec::with_capacity(2 * operations.len()));
    let mut next = operations
        .iter()
        .map(|operation| operation.client + 1)
        .max()
        .unwrap_or(0);
    let mut busy_until: HashTable<u64, i64> = HashTable::new();

    for operation in operations {
        let PorcupineOperation {
            place,
            client,
            f,
            key,
            input,
            output,
            error,
            call,
            ret,
            ..
        } = operation;

        // A process has at most one open operation, so concurrent operations need different
        // processes.
        let mut process = client;
        if busy_until.get(&client).is_some_and(|&until| until > call) {
            process = next;
            next += 1;
        }
        busy_until.insert(process, ret);

        let result = if f.is_read() { output } else { input.clone() };
        let mut push = |kind, value, time: i64| {
            let event = Event {
                process,
                kind,
                f: f.clone(),
                key: key.clone(),
                value,
                time: Some(SimTime::from_ns(time.abs_diff(origin))),
            };
            history.push(place, None, event);
        };

        push(Kind::Invoke, input, call);
        if ret == NEVER {
            continue;
        }

        let outcome = error.as_ref().map_or(Kind::Ok, |error| error.outcome);
        push(outcome, result, ret);

        if let Some(OutputError { text, outcome, .. }) = error {
            *history.remarks.errors.entry((text, outcome)).or_default() += 1;
        }
    }

    sort_events_by_time(history)
}

#[cfg(test)]
mod tests {
    use super::super::{Format, ReadOptions, read};
    use crate::history::Kind;
    use crate::history::{Completion, History};

    fn parse(text: &str) -> Result<History, String> {
        assert_eq!(
            Format::detect(text.as_bytes()),
            Some(Format::PorcupineJson),
            "{text}"
        );
        read(text.as_bytes(), None, ReadOptions::default()).map_err(|error| error.to_string())
    }

    fn describe_operations(text: &str) -> Vec<String> {
        let operations = parse(text).unwrap().operations().unwrap();
        let texts = operations.iter().map(|operation| {
            let key = operation
                .key
                .as_ref()
                .map_or(String::new(), |key| format!(" {key}"));
            let output = if operation.outcome == Completion::Info {
                "?".to_owned()
            } else {
                operation.output.to_string()
            };

            format!(
                "{}: {}{key} {} -> {output}",
                operation.process, operation.f, operation.input
            )
        });

        texts.collect()
    }

    #[test]
    fn porcupine_operations_are_sorted_by_time() {
        let text = r#"[{"ClientId":1,"Input":{"Op":0,"Key":"x","Value":""},"Call":300,"Output":{"Value":"a"},"Return":400},
            {"ClientId":0,"Input":{"Op":1,"Key":"x","Value":"a"},"Call":100,"Output":{"Value":""},"Return":300}]"#;
        assert_eq!(
            describe_operations(text),
            ["0: put \"x\" \"a\" -> \"a\"", "1: get \"x\" null -> \"a\""]
        );

        let kinds = parse(text)
            .unwrap()
            .events
            .iter()
            .map(|event| event.kind.name())
            .collect::<Vec<_>>();
        assert_eq!(
            kinds,
            ["invoke", "invoke", "ok", "ok"],
            "operations that touch are concurrent"
        );
    }

    #[test]
    fn field_names_are_case_insensitive() {
        let text = r#"{"clientId":0,"input":{"op":"write","value":3},"call":1,"output":null,"return":9223372036854775807}
            {"clientId":0,"input":{"op":"Read"},"call":2,"output":3,"return":5,"Metadata":{"a":1.5}}"#;
        assert_eq!(
            describe_operations(text),
            ["0: write 3 -> ?", "1: read null -> 3"],
            "the operations of client 0 overlap"
        );
    }

    #[test]
    fn invalid_operation_error_contains_line_and_column() {
        let with = |input: &str, ret: &str| {
            parse(&format!(
                "[\n{{\"Input\":{input},\"Call\":5,\"Return\":{ret}}}]"
            ))
            .unwrap_err()
        };
        assert!(with("7", "9").starts_with("line 2, column 1: expected an `Input` such as"));
        assert!(with("{\"Op\":7}", "9").contains("expected an `Op` in `Input`"));
        assert!(with("{\"Op\":0}", "4").contains("returns at 4, before it is called at 5"));
    }

    #[test]
    fn errors_can_be_objects_and_flags_can_be_texts() {
        for (output, kind) in [
            (r#"{"Error":{}}"#, Kind::Info),
            (r#"{"Ok":"false"}"#, Kind::Fail),
        ] {
            let text = format!(
                r#"[{{"Input":{{"Op":1,"Key":"k","Value":"a"}},"Call":1,"Output":{output},"Return":2,"ClientId":0}}]"#
            );
            let history = read(text.as_bytes(), None, Default::default()).unwrap();
            assert_eq!(history.events[1].kind, kind, "{text}");
        }
    }
}
