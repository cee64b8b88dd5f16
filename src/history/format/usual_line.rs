//! A shortcut for the lines that atropos and most scripts write.
//!
//! A *usual line* has a numbered process, the fields in the order of [`Field`](super::fields::Field),
//! and at most one space after a comma or a colon. The general parser reads all other lines, and
//! reports all errors.

use super::fields::FieldParser;
use super::json::JsonParser;
use crate::base::SimTime;
use crate::history::packed::is_short_read;
use crate::history::{Event, Function, Kind, Value};

/// Moves the parser to the end of the line, unless the result is `None`.
#[inline]
pub(super) fn parse_usual_line(parser: &mut JsonParser<'_>) -> Option<Event> {
    let start = parser.at;
    let mut cursor = Cursor {
        rest: parser.text.as_bytes().get(start..)?,
    };

    let event = cursor.take_event(parser);
    parser.at = match event {
        Some(_) => parser.text.len() - cursor.rest.len(),
        None => start,
    };
    event
}

struct Cursor<'a> {
    rest: &'a [u8],
}

impl<'a> Cursor<'a> {
    #[inline]
    fn take_event(&mut self, parser: &mut JsonParser<'a>) -> Option<Event> {
        self.take(b"{\"process\":")?;
        self.skip_space();
        let process = self.take_natural_number()?;

        self.take_field(b"\"type\":")?;
        let kind = self.take_kind()?;

        self.take_field(b"\"f\":")?;
        let f = self.take_function(parser)?;

        let key = match self.take_field(b"\"key\":") {
            Some(()) => Some(self.take_value(parser)?).filter(|key| !key.is_nil()),
            None => None,
        };
        let value = match self.take_field(b"\"value\":") {
            Some(()) => self.take_value(parser)?,
            None => Value::Nil,
        };
        let time = match self.take_field(b"\"time\":") {
            Some(()) => Some(SimTime::from_ns(self.take_natural_number()?)),
            None => None,
        };

        self.take(b"}")?;
        self.take(b"\r");
        matches!(self.rest.first(), None | Some(b'\n')).then_some(Event {
            process,
            kind,
            f,
            key,
            value,
            time,
        })
    }

    #[inline]
    fn take<const N: usize>(&mut self, expected: &[u8; N]) -> Option<()> {
        let (first, rest) = self.rest.split_first_chunk()?;
        (first == expected).then(|| self.rest = rest)
    }

    #[inline]
    fn skip_space(&mut self) {
        self.take(b" ");
    }

    /// Takes a comma and `name`, or nothing.
    #[inline]
    fn take_field<const N: usize>(&mut self, name: &[u8; N]) -> Option<()> {
        let mut after = Cursor { rest: self.rest };
        after.take(b",")?;
        after.skip_space();
        after.take(name)?;
        after.skip_space();

        *self = after;
        Some(())
    }

    #[inline]
    fn take_kind(&mut self) -> Option<Kind> {
        None.or_else(|| self.take(b"\"invoke\"").map(|()| Kind::Invoke))
            .or_else(|| self.take(b"\"ok\"").map(|()| Kind::Ok))
            .or_else(|| self.take(b"\"fail\"").map(|()| Kind::Fail))
            .or_else(|| self.take(b"\"info\"").map(|()| Kind::Info))
    }

    #[inline]
    fn take_function(&mut self, parser: &mut JsonParser<'a>) -> Option<Function> {
        if self.take(b"\"read\"").is_some() {
            return Some(Function::Read);
        }
        if self.take(b"\"write\"").is_some() {
            return Some(Function::Write);
        }

        self.take_with(parser, |parser| parser.parse_function().ok().flatten())
    }

    #[inline]
    fn take_value(&mut self, parser: &mut JsonParser<'a>) -> Option<Value> {
        if self.rest.first()?.is_ascii_digit() {
            return Some(Value::Int(self.take_natural_number()? as i64));
        }
        if self.take(b"null").is_some() {
            return Some(Value::Nil);
        }

        // Only the general parser pads short reads.
        self.take_with(parser, |parser| {
            let value = parser.parse_value().ok()?;
            (!value.elements_of_list().iter().any(is_short_read)).then_some(value)
        })
    }

    /// Lets the general parser read the next token.
    #[inline]
    fn take_with<T>(
        &mut self,
        parser: &mut JsonParser<'a>,
        parse: impl FnOnce(&mut JsonParser<'a>) -> Option<T>,
    ) -> Option<T> {
        parser.at = parser.text.len() - self.rest.len();
        let parsed = parse(parser)?;

        self.rest = parser.text.as_bytes().get(parser.at..)?;
        Some(parsed)
    }

    /// The result is below 2^63. The next byte may continue the number with a fraction, but then
    /// it is no comma and no brace.
    #[inline]
    fn take_natural_number(&mut self) -> Option<u64> {
        const MAX_DIGITS: usize = 19;

        let digits = self.rest;
        let mut number = 0_u64;
        while let [digit @ b'0'..=b'9', rest @ ..] = self.rest {
            number = number.wrapping_mul(10).wrapping_add(u64::from(digit & 15));
            self.rest = rest;
        }

        let length = digits.len() - self.rest.len();
        let is_valid = match length {
            1 => true,
            2..=MAX_DIGITS => digits[0] != b'0' && i64::try_from(number).is_ok(),
            _ => false,
        };
        is_valid.then_some(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL_LINES: [&str; 4] = [
        r#"{"process":10,"type":"invoke","f":"read","key":0,"value":null,"time":1700000000123456789}"#,
        r#"{"process": 0, "type": "ok", "f": "cas", "key": "é", "value": [1, -2]}"#,
        r#"{"process":1,"type":"info","f":"write","key":null,"value":922337203685477580}"#,
        "{\"process\":1,\"type\":\"fail\",\"f\":\"x\",\"time\":0}\r",
    ];

    /// Returns false if the shortcut leaves the line to the general parser.
    fn compare_with_general_parser(line: &str) -> bool {
        let mut parser = JsonParser::new(line, true);
        let Some(event) = parse_usual_line(&mut parser) else {
            assert_eq!(parser.at, 0);
            return false;
        };

        let mut general = JsonParser::new(line, true);
        let parsed = general.parse_event(None).expect(line);
        assert_eq!((general.peek(), general.at), (None, parser.at), "{line}");
        assert_eq!(event, parsed.event, "{line}");
        assert!(parsed.has_process && parsed.has_f, "{line}");
        assert!(parsed.errors.is_empty() && parsed.fraction == 0, "{line}");
        true
    }

    #[test]
    fn shortcut_agrees_with_the_general_parser_after_any_small_edit() {
        for line in USUAL_LINES {
            assert!(compare_with_general_parser(line), "{line}");

            for (at, character) in line.char_indices() {
                for end in [at, at + character.len_utf8()] {
                    for new in "|0|8|9| |\n|\"|,|}|.5|e1|-|x|null|\\".split('|') {
                        compare_with_general_parser(&[&line[..at], new, &line[end..]].concat());
                    }
                }
            }
        }
    }
}
