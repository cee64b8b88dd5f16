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

use super::builder::sort_events_by_time;
use super::fields::FieldParser as _;
use super::json::JsonParser;
use crate::base::{HashTable, SimTime};
use crate::history::place::{FilePosition, HistoryError, ParseResult, create_position_finder, reject_at};
use crate::history::{Event, Function, History, Kind, Map, Value};

pub(super) fn begins_with_porcupine_operation(text: &str) -> bool {
    let object = text.split_inclusive('}').take(3).collect::<String>().to_ascii_lowercase();
    ["\"input\"", "\"call\"", "\"return\""].iter().all(|name| object.contains(name))
}

pub(super) fn read(text: &str) -> Result<History, HistoryError> {
    let (mut operations, mut find_place) = (Vec::new(), create_position_finder(text));
    let items = JsonParser::new(text, false).parse_objects(|parser| {
        let place = find_place(*parser.position());
        operations.push(parse_operation(parser, place)?);
        Ok(())
    });
    items.map_err(|error| error.into_history_error(text))?;
    convert_operations_to_history(operations)
}

struct PorcupineOperation {
    place: FilePosition,
    client: u64,
    f: Function,
    key: Option<Value>,
    input: Value,
    output: Value,
    call: i64,
    ret: i64,
}

/// An operation without a response has the return time `math.MaxInt64`.
const NEVER: i64 = i64::MAX;

fn parse_operation(parser: &mut JsonParser<'_>, place: FilePosition) -> ParseResult<PorcupineOperation> {
    let at = *parser.position();
    let (mut client, mut input, mut output, mut call, mut ret) = (0, None, Value::Nil, None, None);
    parser.expect_byte(b'{')?;
    while !parser.take_byte(b'}') {
        let name = parser.parse_string()?.to_ascii_lowercase();
        parser.expect_byte(b':')?;
        match name.as_str() {
            "clientid" | "client_id" => client = parser.parse_integer("the number of a client")?,
            "input" => input = Some(parser.parse_value()?),
            "output" => output = parser.parse_value()?,
            "call" => call = Some(parser.parse_integer("a time in whole nanoseconds")?),
            "return" => ret = Some(parser.parse_integer("a time in whole nanoseconds")?),
            _ => parser.skip_value()?,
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
            "this operation returns at {ret}, before it is called at {call}: expected a later time, or \
             9223372036854775807 (math.MaxInt64) if it is pending"
        );
        return reject_at(at, message);
    }
    let Value::Map(input) = &input else {
        return expected("an `Input` such as {\"Op\": 0, \"Key\": \"x\", \"Value\": \"\"}");
    };
    let f = match find_json_field(input, &["op", "type", "kind", "f"]) {
        Some(Value::Int(0)) => Function::Get,
        Some(Value::Int(1)) => Function::Put,
        Some(Value::Int(2)) => Function::Append,
        Some(Value::Text(name)) => Function::parse(&name.to_ascii_lowercase()),
        _ => return expected("an `Op` in `Input`: a name, or 0 for get, 1 for put, 2 for append"),
    };
    let value = |map: &Map| find_json_field(map, &["value", "val", "arg"]).cloned().unwrap_or_default();
    let output = if let Value::Map(output) = &output { value(output) } else { output };
    let without_empty = |value: Value| if f.is_read() && value == "".into() { Value::Nil } else { value };
    let client = u64::try_from(client).unwrap_or_default();
    let key = find_json_field(input, &["key"]).cloned();
    let [input, output] = [value(input), output].map(without_empty);
    Ok(PorcupineOperation { place, client, key, input, output, call, ret, f })
}

fn find_json_field<'m>(map: &'m Map, names: &[&str]) -> Option<&'m Value> {
    names.iter().find_map(|name| {
        let is_named = |key: &Value| matches!(key, Value::Text(key) if key.eq_ignore_ascii_case(name));
        map.iter().find(|(key, _)| is_named(key)).map(|(_, value)| value)
    })
}

fn convert_operations_to_history(mut operations: Vec<PorcupineOperation>) -> Result<History, HistoryError> {
    operations.sort_by_key(|operation| (operation.call, operation.ret));
    // A history has no negative times, so the earliest call gets the time 0 if Porcupine's time is negative.
    let origin = operations.first().map_or(0, |first| first.call.min(0));
    let mut history = History::new(Vec::with_capacity(2 * operations.len()));
    let mut next = operations.iter().map(|operation| operation.client + 1).max().unwrap_or(0);
    let mut busy_until: HashTable<u64, i64> = HashTable::new();
    for PorcupineOperation { place, client, f, key, input, output, call, ret } in operations {
        // A process has at most one open operation, so concurrent operations need different processes.
        let mut process = client;
        if busy_until.get(&client).is_some_and(|&until| until > call) {
            process = next;
            next += 1;
        }
        busy_until.insert(process, ret);
        let result = if f.is_read() { output } else { input.clone() };
        let mut push = |kind, value, time: i64| {
            let time = Some(SimTime::from_ns(time.abs_diff(origin)));
            history.push(place, None, Event { process, kind, f: f.clone(), key: key.clone(), value, time });
        };
        push(Kind::Invoke, input, call);
        if ret != NEVER {
            push(Kind::Ok, result, ret);
        }
    }
    sort_events_by_time(history)
}

#[cfg(test)]
mod tests {
    use super::super::{Format, ReadOptions, read};
    use crate::history::{Completion, History};

    fn parse(text: &str) -> Result<History, String> {
        assert_eq!(Format::detect(text.as_bytes()), Some(Format::PorcupineJson), "{text}");
        read(text.as_bytes(), None, ReadOptions::default()).map_err(|error| error.to_string())
    }

    fn describe_operations(text: &str) -> Vec<String> {
        let operations = parse(text).unwrap().operations().unwrap();
        let texts = operations.iter().map(|operation| {
            let key = operation.key.as_ref().map_or(String::new(), |key| format!(" {key}"));
            let output = if operation.outcome == Completion::Info {
                "?".to_owned()
            } else {
                operation.output.to_string()
            };
            format!("{}: {}{key} {} -> {output}", operation.process, operation.f, operation.input)
        });
        texts.collect()
    }

    #[test]
    fn porcupine_operations_are_sorted_by_time() {
        let text = r#"[{"ClientId":1,"Input":{"Op":0,"Key":"x","Value":""},"Call":300,"Output":{"Value":"a"},"Return":400},
            {"ClientId":0,"Input":{"Op":1,"Key":"x","Value":"a"},"Call":100,"Output":{"Value":""},"Return":300}]"#;
        assert_eq!(describe_operations(text), ["0: put \"x\" \"a\" -> \"a\"", "1: get \"x\" null -> \"a\""]);
        let kinds = parse(text).unwrap().events.iter().map(|event| event.kind.name()).collect::<Vec<_>>();
        assert_eq!(kinds, ["invoke", "invoke", "ok", "ok"], "operations that touch are concurrent");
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
            parse(&format!("[\n{{\"Input\":{input},\"Call\":5,\"Return\":{ret}}}]")).unwrap_err()
        };
        assert!(with("7", "9").starts_with("line 2, column 1: expected an `Input` such as"));
        assert!(with("{\"Op\":7}", "9").contains("expected an `Op` in `Input`"));
        assert!(with("{\"Op\":0}", "4").contains("returns at 4, before it is called at 5"));
    }
}
