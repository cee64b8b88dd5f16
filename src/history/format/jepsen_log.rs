//! Parses the log of a Jepsen test. Each operation has a process, type, function and value.
//!
//! ```text
//! INFO  jepsen.util - 0    :invoke    :cas    [1 2]
//! INFO  jepsen.util - 0    :info      :cas    :timed-out
//! ```
//!
//! Tabs or spaces separate the columns. A failed operation logs an error message in place of its
//! value.

use super::builder::HistoryBuilder;
use super::edn::EdnParser;
use super::fields::{Field, FieldParser as _, ParsedEvent, ProcessId};
use crate::history::place::{FilePosition, HistoryError, ParseError, ParseResult, reject_at};
use crate::history::{History, Kind, ReaderConfig};

pub(super) fn read(text: &str, config: ReaderConfig) -> Result<History, HistoryError> {
    let mut builder = HistoryBuilder::new(text.len()).with_config(config);
    let mut parser = EdnParser::new(text, "the end of the line");
    let mut start = 0;
    let mut has_operations = false;
    for (index, line) in text.split_inclusive('\n').enumerate() {
        let content = line.trim_end_matches(['\n', '\r']);
        if let Some(logged) = find_logged_operation(content) {
            has_operations = true;
            parser.text = &text[..start + content.len()];
            let is_named =
                !logged.process.trim_start_matches(':').is_empty() && !is_number(logged.process);
            let parsed = match parse_event(&mut parser, start, &logged) {
                Err(error) if is_named => create_invalid_event(logged.process, error),
                parsed => parsed,
            };
            let parsed = parsed.map_err(|error| error.into_history_error(text))?;
            let place = FilePosition {
                line: index + 1,
                column: parsed.start - start + 1,
            };

            builder.push(text, place, parsed);
        }

        start += line.len();
    }

    if !has_operations && !text.trim().is_empty() {
        let offset = text.len() - text.trim_start().len();
        let message = "no line contains an operation: expected lines such as `0 :invoke :read nil`";
        return Err(ParseError {
            offset,
            message: message.to_owned(),
        }
        .into_history_error(text));
    }

    Ok(History {
        notation: parser.notation,
        ..builder.finish()?
    })
}

struct OperationLogLine<'a> {
    process: &'a str,
    process_start: usize,
    kind_start: usize,
}

/// In the log line of an operation, the type stands between the process and the function.
fn find_logged_operation(line: &str) -> Option<OperationLogLine<'_>> {
    let has_logger = line.contains("jepsen.util");
    let mut end = 0;
    let mut before = None;
    for word in line.split([' ', '\t']) {
        let start = end;
        end += word.len() + 1;

        if let Some(kind) = word.strip_prefix(':') {
            let (process_start, process) = before.unwrap_or((start, ""));
            let is_known = Kind::from_name(kind).is_some();
            let name = process
                .strip_prefix(':')
                .unwrap_or(process)
                .trim_matches('"');
            let is_name =
                !name.is_empty() && !name.contains(['{', '}', '[', ']', '(', ')', '"', ',']);
            let is_logged = has_logger || line[..start].ends_with('\t');
            let is_certain = is_logged && (is_number(process) || is_known && process.is_empty());
            let precedes_function = || line[end.min(line.len())..].trim_start().starts_with(':');

            if is_certain || is_known && is_name && precedes_function() {
                return Some(OperationLogLine {
                    process,
                    process_start,
                    kind_start: start,
                });
            }
        }

        if !word.is_empty() {
            before = Some((start, word));
        }
    }

    None
}

fn is_number(word: &str) -> bool {
    let digits = word.strip_prefix('-').unwrap_or(word);
    digits.starts_with(char::is_numeric)
        && digits
            .bytes()
            .all(|byte| byte.is_ascii_digit() || byte == b'.')
}

pub(super) fn is_operation_log_line(line: &str) -> bool {
    find_logged_operation(line).is_some_and(
        |OperationLogLine {
             process,
             kind_start,
             ..
         }| {
            let mut words = line[kind_start + 1..].split_whitespace();
            let has_kind = words
                .next()
                .is_some_and(|kind| Kind::from_name(kind).is_some());
            let has_client = process
                .chars()
                .all(|c| c.is_alphanumeric() || "-_.".contains(c));

            has_kind
                && words.next().is_some_and(|f| f.starts_with(':'))
                && has_client
                && !process.is_empty()
        },
    )
}

fn parse_event(
    parser: &mut EdnParser,
    offset: usize,
    line: &OperationLogLine,
) -> ParseResult<ParsedEvent> {
    let start = offset + line.process_start;
    parser.at = start;
    if line.process.is_empty() {
        return parser.reject_next("a process");
    }

    let mut parsed = ParsedEvent::new(start);
    parsed.read(Field::Process, start, parser)?;
    parser.at = offset + line.kind_start;

    for (field, name) in [
        (Field::Type, "type"),
        (Field::F, "function"),
        (Field::Value, "value"),
    ] {
        if parser.peek()?.is_none() {
            let missing = parser.reject_next(&format!("the {name} of the operation"));
            return missing.map_err(|error| {
                parsed
                    .errors
                    .first()
                    .map_or(error, |(_, first)| first.clone())
            });
        }

        parsed.read(field, *parser.position(), parser)?;
        let end = *parser.position();
        if end < parser.text.len() && !parser.text[end..].starts_with(['\t', ' ']) {
            return reject_at(
                end,
                format!("expected a tab after the {name} of the operation"),
            );
        }
    }

    // The log line of an operation always contains a process and a function, although both can be
    // nil.
    parsed.has_process = true;
    parsed.has_f = true;
    parsed.validate_event()
}

/// A nemesis can log arbitrary text, so the reader ignores invalid log lines of a nemesis.
fn create_invalid_event(process: &str, error: Box<ParseError>) -> ParseResult<ParsedEvent> {
    let mut placeholder = ParsedEvent::new(error.offset);
    placeholder.set_process(Some(ProcessId::Name(
        process.trim_start_matches(':').into(),
    )));
    placeholder.errors.push((Field::Type, error));
    placeholder.validate_event()
}

#[cfg(test)]
mod tests {
    use super::super::{Format, ReadOptions, read};
    use super::*;
    use crate::history::{Completion, Value};

    fn parse(text: &str, independent: bool) -> Result<History, String> {
        let options = ReadOptions { independent };
        read(text.as_bytes(), Some(Format::JepsenLog), options).map_err(|error| error.to_string())
    }

    #[test]
    fn log_lines_without_operations_are_skipped() {
        let history = parse(
            "INFO  jepsen.core - Relax\r\n\
             INFO  jepsen.util - 0\t:invoke\t:cas\t[1 2]\r\n\
             INFO  jepsen.util - :nemesis\t:info\t:start\t{:a 1.5}\n\
             WARN  jepsen.core - what\n\tat clojure.lang.AFn.run(AFn.java:22)\n\n\
             INFO  jepsen.util - 0\t:info\t:cas\t:timed-out\n\
             2026-01-01 [worker] jepsen.util  1\t:invoke\t:read\tnil\n\
             INFO  jepsen.core - 5 :seconds \"left\n\
             INFO  jepsen.util - 1   :fail   :read   nil :no-leader",
            false,
        )
        .unwrap();
        assert_eq!(
            (
                history.events.len(),
                history.file_positions().locate_event(0).line,
                history.file_positions().locate_event(3).line
            ),
            (4, 2, 10)
        );

        let operations = history.operations().unwrap();
        assert_eq!(
            (&operations[0].input, operations[0].outcome),
            (&Value::new_pair(1.into(), 2.into()), Completion::Info)
        );
        assert_eq!(operations[1].outcome, Completion::Fail);
    }

    #[test]
    fn independent_option_splits_keys_from_values() {
        let text =
            "0\t:invoke\t:cas\t[7 [1 2]]\n0\t:info\t:cas\t:timed-out\n1\t:invoke\t:read\t[8 nil]\n";
        let operations = parse(text, true).unwrap().operations().unwrap();
        assert_eq!(
            (&operations[0].key, &operations[0].input),
            (&Some(7.into()), &Value::new_pair(1.into(), 2.into()))
        );
        assert_eq!(operations[1].key, Some(8.into()));

        let error = parse("0\t:invoke\t:read\tnil", true).unwrap_err();
        assert_eq!(
            error,
            "line 1, column 1: expected an independent value [key value], found null"
        );
    }

    #[test]
    fn log_without_client_events_is_an_empty_history() {
        for nothing in [
            "",
            " \n",
            "INFO  jepsen.util - :nemesis\t:info\t:start\tnil\nwhat\n",
        ] {
            assert_eq!(parse(nothing, false), Ok(History::default()), "{nothing:?}");
        }
    }

    #[test]
    fn jepsen_test_results_in_a_log_are_skipped() {
        let history = parse(
            "INFO [jepsen worker 0] jepsen.util: 0\t:invoke\t:add\t1\n\
             INFO [jepsen worker 0] jepsen.util: 0\t:ok\t:add\t1\n\
             INFO [jepsen test runner] jepsen.core: {:set {:valid? true, :lost-count 0, :ok \
             \"#{1}\"},\n\
             \x20      :lost-count 0,\n\
             \x20      :ok \"#{1}\",\n\
             \x20:linear {:op {:process 4, :type :ok, :f :read, :value 1}, :configs ({:pending \
             [] :ok :read})}\n\
             \x20:stats {:by-f {:add {:count 1, :ok-count 1, :fail-count 0} :ok :info}}\n\
             \x20:valid? true}\n",
            false,
        );
        assert_eq!(history.unwrap().events.len(), 2);
    }

    #[test]
    fn unicode_spaces_may_separate_log_columns() {
        let history = parse(
            "INFO\u{a0}jepsen.util\u{a0}0\u{a0}:invoke\u{202f}:read\u{a0}nil\n0\t:okk\u{a0}:read 1",
            false,
        );
        assert_eq!(
            history.unwrap_err(),
            "line 2, column 3: unknown type `okk`: expected invoke, ok, fail or info; did you \
             mean `ok`?"
        );

        let history = parse(
            "INFO\u{a0}jepsen.util\u{a0}0\u{a0}:invoke\u{202f}:read\u{a0}nil",
            false,
        )
        .unwrap();
        assert_eq!(history.events.len(), 1);
    }

    #[test]
    fn invalid_values_of_a_nemesis_are_ignored() {
        let text = "client-1\t:invoke\t:write\t1\n\
             :nemesis\t:info\t:start\t[\"cut off\n\
             client-1\t:ok\t:write\t1\n";
        let history = parse(text, false).unwrap();
        assert_eq!((history.events.len(), history.events[0].process), (2, 0));
        assert_eq!(
            history.file_positions().describe_process(0),
            "process client-1"
        );
        assert_eq!(history.file_warnings().ignored, [("nemesis".into(), 1)]);

        let broken = parse(&text.replace(":ok\t:write\t1", ":ok\t:write\t[1"), false).unwrap_err();
        assert!(
            broken.starts_with("line 3, column 23: expected a value, or `]`"),
            "{broken}"
        );
    }

    #[test]
    fn errors_contain_line_and_column() {
        let cases = [
            (
                "\n what is\nthis?\n",
                "line 2, column 2: no line contains an operation: expected lines such as",
            ),
            (
                "INFO  jepsen.core - Relax",
                "line 1, column 1: no line contains an operation",
            ),
            (
                "\nx 0\t:inv",
                "line 2, column 5: unknown type `inv`: expected invoke, ok, fail or info",
            ),
            (
                "x 0\t:invoke",
                "line 1, column 12: expected the function of the operation, found the end of the \
                 line",
            ),
            (
                "x 0\t:invoke\tread\tnil",
                "line 1, column 13: expected a function such as `:read`, found `r`",
            ),
            (
                "x 0\t:invoke\t:read",
                "line 1, column 18: expected the value of the operation",
            ),
            (
                "x 0\t:invoke\t:cas\t[1 2",
                "expected a value, or `]` for the `[` of line 1, column 18, found the end of the \
                 line",
            ),
            (
                "x 0\t:invoke\t:write\t1\"",
                "line 1, column 21: expected a tab after the value",
            ),
            (
                "\t:invoke\t:read\tnil",
                "line 1, column 2: expected a process, found `:`",
            ),
            (
                "x -1\t:invoke\t:read\tnil",
                "line 1, column 3: expected a process, but -1 is negative",
            ),
        ];

        for (text, expected) in cases {
            let error = parse(text, false).unwrap_err();
            assert!(error.contains(expected), "{text:?}\n{error}");
        }
    }
}
