//! Writes EDN for Jepsen and other checkers. Each event is a map.
//!
//! [`write_edn`] preserves the history. [`write_edn_for_checkers`] adapts events to other checkers,
//! and writes a read of a set as `#{1 2}`, not as the list `[1 2]`.

use std::fmt::{self, Write as _};
use std::io;

use super::adapter::write_adapted_events;
use super::edn::EdnTypeHints;
use super::write_event_lines;
use crate::history::packed::count_steps;
use crate::history::value::{write_items, write_quoted_string};
use crate::history::{Event, Function, History, Value};

/// Writes one EDN map for each event, in Jepsen's format.
pub fn write_edn(history: &History, out: &mut impl io::Write) -> io::Result<()> {
    let writer = EventWriter {
        notation: &history.notation,
        reads_are_sets: false,
    };
    write_event_lines(history, out, |event, is_final, line| {
        writer.write_event(event, is_final, None, line)
    })
}

/// Adapts the events to Knossos and Porcupine without an effect on the verdict.
pub(crate) fn write_edn_for_checkers(
    history: &History,
    out: &mut impl io::Write,
) -> io::Result<()> {
    // Only sets and counters support both `add` and `read`. A read of a counter never returns a
    // list.
    let reads_are_sets = history
        .events
        .iter()
        .all(|event| matches!(event.f, Function::Add | Function::Read));
    let writer = EventWriter {
        notation: &history.notation,
        reads_are_sets,
    };
    write_adapted_events(history, out, |event, is_final, error, line| {
        writer.write_event(event, is_final, error, line)
    })
}

/// The opening bracket, the separator and the closing bracket of a collection.
const LIST: [&str; 3] = ["[", " ", "]"];
const SET: [&str; 3] = ["#{", " ", "}"];

struct EventWriter<'h> {
    notation: &'h EdnTypeHints,
    reads_are_sets: bool,
}

impl EventWriter<'_> {
    fn write_event(
        &self,
        event: &Event,
        is_final: bool,
        error: Option<&Value>,
        line: &mut String,
    ) -> fmt::Result {
        write!(
            line,
            "{{:process {}, :type :{}, :f ",
            event.process,
            event.kind.name()
        )?;
        write_keyword_or_string(event.f.name(), line)?;

        if let Some(key) = &event.key {
            line.push_str(", :key ");
            self.write_value(key, line)?;
        }

        line.push_str(", :value ");
        self.write_argument_or_result(&event.f, &event.value, line)?;

        if let Some(error) = error {
            line.push_str(", :error ");
            self.write_value(error, line)?;
        }

        if let Some(time) = event.time {
            write!(line, ", :time {}", time.as_ns())?;
        }

        if is_final {
            line.push_str(", :final? true");
        }
        line.write_char('}')
    }

    fn write_argument_or_result(
        &self,
        f: &Function,
        value: &Value,
        line: &mut String,
    ) -> fmt::Result {
        let write_value = |value: &Value, line: &mut String| self.write_value(value, line);
        match (f, value) {
            // Jepsen's `long-fork` has micro-operations in a `read` and in a `write`.
            (_, Value::List(steps)) if *f == Function::Txn || count_steps(value).is_some() => {
                write_items(steps.iter(), LIST, line, |step, line| {
                    let Value::List(parts) = step else {
                        return self.write_value(step, line);
                    };

                    write_items(
                        parts.iter().enumerate(),
                        LIST,
                        line,
                        |(position, part), line| match part {
                            Value::Text(name) if position == 0 => {
                                write_keyword_or_string(name, line)
                            }
                            part => self.write_value(part, line),
                        },
                    )
                })
            }
            // Jepsen's bank expects the keywords `:from`, `:to` and `:amount`.
            (_, Value::Map(map)) if f.name() == "transfer" => {
                write_items(map.iter(), ["{", " ", "}"], line, |(key, value), line| {
                    match key {
                        Value::Text(name) => write_keyword_or_string(name, line)?,
                        key => self.write_value(key, line)?,
                    }
                    line.push(' ');
                    self.write_value(value, line)
                })
            }
            (Function::Cas | Function::Drain, Value::List(list)) => {
                write_items(list.iter(), LIST, line, write_value)
            }
            (Function::Read, Value::List(list)) if self.reads_are_sets => {
                let mut elements = list.to_vec();
                elements.sort();
                elements.dedup();
                write_items(elements.iter(), SET, line, write_value)
            }
            // Jepsen's `bank` expects `{:from 0 :to 1 :amount 5}`.
            (_, Value::Map(fields)) if f.name() == "transfer" => write_items(
                fields.iter(),
                ["{", " ", "}"],
                line,
                |(name, value), line| {
                    match name {
                        Value::Text(name) => write_keyword_or_string(name, line)?,
                        name => self.write_value(name, line)?,
                    }
                    line.push(' ');
                    self.write_value(value, line)
                },
            ),
            _ => self.write_value(value, line),
        }
    }

    fn write_value(&self, value: &Value, line: &mut String) -> fmt::Result {
        match value {
            Value::Nil => line.write_str("nil"),
            Value::Bool(truth) => write!(line, "{truth}"),
            Value::Int(number) => write!(line, "{number}"),
            Value::Text(text) if self.notation.keywords.contains(text) => {
                write_keyword_or_string(text, line)
            }
            Value::Text(text) => write_quoted_string(text, line),
            Value::List(list) => {
                let brackets = if self.notation.sets.contains(value) {
                    SET
                } else {
                    LIST
                };
                write_items(list.iter(), brackets, line, |value, line| {
                    self.write_value(value, line)
                })
            }
            Value::Map(map) => {
                write_items(map.iter(), ["{", " ", "}"], line, |(key, value), line| {
                    self.write_value(key, line)?;
                    line.push(' ');
                    self.write_value(value, line)
                })
            }
        }
    }
}

/// A name with special characters becomes a string instead of a keyword.
fn write_keyword_or_string(name: &str, line: &mut String) -> fmt::Result {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_*+!?<>=.".contains(&byte);
    let is_keyword =
        name.bytes().all(is_allowed) && name.starts_with(|c: char| c.is_ascii_alphabetic());
    if is_keyword {
        write!(line, ":{name}")
    } else {
        write_quoted_string(name, line)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{ReadOptions, read};
    use super::*;

    fn parse_test_history(text: &str) -> History {
        read(text.as_bytes(), None, ReadOptions::default()).unwrap()
    }

    fn write_values_for_knossos(text: &str) -> Vec<String> {
        let mut written = Vec::new();
        write_edn_for_checkers(&parse_test_history(text), &mut written).unwrap();
        let written = String::from_utf8(written).unwrap();
        let value = |line: &str| {
            line.split_once(":value ")
                .unwrap()
                .1
                .strip_suffix('}')
                .unwrap()
                .to_owned()
        };

        written.lines().map(value).collect()
    }

    #[test]
    fn transactions_are_written_as_jepsen_writes_them() {
        let values = write_values_for_knossos(
            r#"{"process":0,"type":"invoke","f":"read","value":[["r",1,null]]}
               {"process":0,"type":"info","f":"read","value":[["r",1,2]]}
               {"process":1,"type":"invoke","f":"transfer","value":{"from":0,"to":1}}"#,
        );
        assert_eq!(values, ["[[:r 1 nil]]", "[[:r 1 2]]", "{:from 0 :to 1}"]);
    }

    #[test]
    fn edn_writer_restores_keywords_and_sets() {
        let event =
            |value: &str| format!("{{:process 0, :type :invoke, :f :write, :value {value}}}\n");
        for [source, expected] in [
            [":x", ":x"],
            ["\"x\"", "\"x\""],
            ["#{3 1}", "#{1 3}"],
            ["{:a [1 #{:b}], \"c\" #{}}", "{:a [1 #{:b}] \"c\" #{}}"],
            // `:x` and `"x"` are equal in a history, so the writer uses the same notation for both.
            ["[:x \"x\" [1] #{1}]", "[:x :x #{1} #{1}]"],
            ["#{:a \"a\"}", "#{:a}"],
        ] {
            let read = parse_test_history(&event(source));
            let mut written = Vec::new();
            write_edn(&read, &mut written).unwrap();
            assert_eq!(String::from_utf8(written).unwrap(), event(expected));
        }
    }

    #[test]
    fn reads_of_a_set_are_written_as_edn_sets() {
        let read = r#"{"process":0,"type":"ok","f":"read","value":[2,1,2]}"#;
        let with = |f| {
            format!(
                r#"{{"process":1,"type":"invoke","f":"{f}","value":[1,2]}}{}{read}"#,
                '\n'
            )
        };

        assert_eq!(write_values_for_knossos(&with("add")), ["[1 2]", "#{1 2}"]);
        assert_eq!(
            write_values_for_knossos(&with("write")),
            ["[1 2]", "[2 1 2]"]
        );
    }

    #[test]
    fn completion_repeats_argument_of_invocation() {
        let text = "{:process 0, :type :invoke, :f :cas, :value [1 2]}\n\
            {:process 0, :type :fail, :f :cas, :value :no-leader}\n\
            {:process 0, :type :invoke, :f :write, :value 3}\n\
            {:process 0, :type :ok, :f :write}\n\
            {:process 0, :type :invoke, :f :read}\n\
            {:process 0, :type :info, :f :read, :value \"timeout\"}\n";
        assert_eq!(
            write_values_for_knossos(text),
            [
                "[1 2]",
                "[1 2], :error :no-leader",
                "3",
                "3",
                "nil",
                "nil, :error \"timeout\""
            ]
        );
    }

    #[test]
    fn client_gets_a_new_process_after_an_info_event() {
        let event = |process: u64, kind| {
            format!("{{:process {process}, :type :{kind}, :f :read, :value nil}}\n")
        };
        let source = [
            (0, "invoke"),
            (0, "info"),
            (1, "invoke"),
            (0, "invoke"),
            (0, "ok"),
            (0, "invoke"),
        ];

        let expected = [
            (0, "invoke"),
            (0, "info"),
            (1, "invoke"),
            (2, "invoke"),
            (2, "ok"),
            (2, "invoke"),
        ];
        let mut written = Vec::new();
        let source = source.map(|(process, kind)| event(process, kind)).concat();
        write_edn_for_checkers(&parse_test_history(&source), &mut written).unwrap();
        assert_eq!(
            String::from_utf8(written).unwrap(),
            expected
                .map(|(process, kind)| event(process, kind))
                .concat()
        );
    }

    #[test]
    fn events_are_written_as_in_jepsen() {
        let line = "{:process 0, :type :invoke, :f :txn, :key \"x\", :value [[:r \"y\" nil] \
             [:append 1 {\"a\" [true \"\\n\"]}]], :time 12000}\n";
        let mut written = Vec::new();
        write_edn(&parse_test_history(line), &mut written).unwrap();
        assert_eq!(String::from_utf8(written).unwrap(), line);
    }
}
