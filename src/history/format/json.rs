//! Parses JSON, and reports the position of each error.
//!
//! [`read`] accepts an array or a sequence of event objects, as in the files of elle-cli.

use std::borrow::Cow;
use std::str::FromStr;

use super::ReaderConfig;
use super::builder::HistoryBuilder;
use super::fields::{
    Field, FieldParser, ParsedEvent, ProcessId, parse_decimal_number, parse_event_type, wrap_number,
};
use super::steps::ListParser;
use crate::history::packed::PackedSteps;
use crate::history::place::{
    HistoryError, ParseError, ParseResult, create_position_finder, excerpt, reject_at,
};
use crate::history::{Function, History, Kind, Map, Value};

pub(super) fn read(text: &str, config: ReaderConfig) -> Result<History, HistoryError> {
    let mut builder = HistoryBuilder::new(text.len()).with_config(config);
    let mut find_place = create_position_finder(text);
    let mut parser = JsonParser::new(text, false);
    parser.accepts_all_numbers = config.accepts_all_numbers;

    let items = parser.parse_objects(|parser| {
        let parsed = parser.parse_event(builder.packed_steps())?;
        builder.push(text, find_place(parsed.start), parsed);
        Ok(())
    });
    items.map_err(|error| error.into_history_error(text))?;
    builder.finish()
}

/// A limit on the depth of nested values prevents a stack overflow.
pub(super) const DEPTH_MAX: usize = 64;

pub(super) struct JsonParser<'a> {
    pub(super) text: &'a str,
    pub(super) at: usize,
    /// In JSON Lines, a line feed ends an event.
    by_line: bool,
    depth: usize,
    /// See [`ReaderConfig::accepts_all_numbers`].
    pub(super) accepts_all_numbers: bool,
}

impl<'a> JsonParser<'a> {
    /// If `by_line` is set, only [`JsonParser::advance_to_next_line`] moves the parser to the next
    /// line.
    pub(super) fn new(text: &'a str, by_line: bool) -> Self {
        JsonParser {
            text,
            at: 0,
            by_line,
            depth: 0,
            accepts_all_numbers: false,
        }
    }

    #[inline]
    pub(super) fn peek(&mut self) -> Option<u8> {
        match self.text.as_bytes().get(self.at) {
            Some(&byte) if byte > b' ' => Some(byte),
            _ => self.peek_after_space(),
        }
    }

    fn peek_after_space(&mut self) -> Option<u8> {
        loop {
            match self.text.as_bytes().get(self.at) {
                Some(b' ' | b'\t' | b'\r') => self.at += 1,
                Some(b'\n') if self.by_line => return None,
                Some(b'\n') => self.at += 1,
                next => return next.copied(),
            }
        }
    }

    /// Returns false if the text has no further line.
    #[inline]
    pub(super) fn advance_to_next_line(&mut self) -> bool {
        debug_assert!(self.peek().is_none(), "the parser is at the end of a line");
        self.at += 1;
        self.at < self.text.len()
    }

    #[inline]
    pub(super) fn take_byte(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        self.at += usize::from(found);
        found
    }

    #[inline]
    fn take_bytes(&mut self, bytes: &[u8]) -> bool {
        let found = self
            .text
            .as_bytes()
            .get(self.at..)
            .is_some_and(|rest| rest.starts_with(bytes));
        self.at += if found { bytes.len() } else { 0 };
        found
    }

    pub(super) fn expect_byte(&mut self, byte: u8) -> ParseResult {
        if self.take_byte(byte) {
            Ok(())
        } else {
            self.reject_next(&format!("`{}`", char::from(byte)))
        }
    }

    #[cold]
    pub(super) fn reject_next<T>(&mut self, expected: &str) -> ParseResult<T> {
        let found = match self
            .peek()
            .and_then(|_| self.text[self.at..].chars().next())
        {
            Some('\u{a0}' | '\u{2007}' | '\u{202f}' | '\u{3000}') => "a no-break space".to_owned(),
            Some(c @ '“'..='„') => {
                format!("the typographic quote `{c}`: expected a plain `\"`")
            }
            Some(c) if c.is_control() => format!("the control character {}", c.escape_unicode()),
            Some(c) => format!("`{c}`"),
            None if self.by_line => "the end of the line".to_owned(),
            None => "the end of the file".to_owned(),
        };

        reject_at(self.at, format!("expected {expected}, found {found}"))
    }

    fn parse_elements(
        &mut self,
        [open, close]: [u8; 2],
        mut item: impl FnMut(&mut Self) -> ParseResult,
    ) -> ParseResult {
        if self.depth == DEPTH_MAX {
            return reject_at(self.at, format!("nested deeper than {DEPTH_MAX}"));
        }

        self.depth += 1;
        let parsed = self.expect_byte(open).and_then(|()| {
            let mut is_complete = self.take_byte(close);
            while !is_complete {
                item(self)?;
                is_complete = self.take_byte(close);
                if !is_complete && !self.take_byte(b',') {
                    return self.reject_next(&format!("`,` or `{}`", char::from(close)));
                }
            }
            Ok(())
        });

        self.depth -= 1;
        parsed
    }

    pub(super) fn parse_objects(
        &mut self,
        mut item: impl FnMut(&mut Self) -> ParseResult,
    ) -> ParseResult {
        let is_array = self.take_byte(b'[');
        let end = is_array.then_some(b']');
        while self.peek() != end {
            item(self)?;
            if is_array && !self.take_byte(b',') && self.peek() != end {
                return self.reject_next("`,` or `]`");
            }
        }

        self.at += usize::from(is_array);
        if self.peek().is_some() {
            self.reject_next("the end of the file")
        } else {
            Ok(())
        }
    }

    #[inline]
    pub(super) fn parse_string(&mut self) -> ParseResult<Cow<'a, str>> {
        if self.peek() != Some(b'"') {
            return self.reject_next("a string");
        }

        let start = self.at + 1;
        let bytes = self.text.as_bytes();
        let mut end = start;

        // The search can compare single bytes, because UTF-8 uses no ASCII bytes in non-ASCII
        // characters.
        while bytes
            .get(end)
            .is_some_and(|&byte| byte >= b' ' && byte != b'"' && byte != b'\\')
        {
            end += 1;
        }

        if bytes.get(end) != Some(&b'"') {
            return self.parse_escaped_string();
        }

        self.at = end + 1;
        Ok(Cow::Borrowed(&self.text[start..end]))
    }

    #[cold]
    fn parse_escaped_string(&mut self) -> ParseResult<Cow<'a, str>> {
        let start = self.at;
        let bytes = self.text.as_bytes();
        let mut end = start + 1;
        loop {
            match bytes.get(end) {
                Some(b'"') => break,
                Some(b'\\') => end += 2,
                Some(byte) if *byte != b'\n' || !self.by_line => end += 1,
                _ => return reject_at(start, "this string is not terminated: expected `\"`"),
            }
        }

        self.at = end + 1;
        let text = serde_json::from_str::<String>(&self.text[start..=end]).map(Cow::Owned);
        text.or_else(|_| {
            reject_at(
                start,
                "this string contains a control character or an unknown escape",
            )
        })
    }

    #[inline]
    pub(super) fn parse_integer(&mut self, what: &str) -> ParseResult<i64> {
        let sign = match self.peek() {
            Some(b'-') => -1,
            Some(b'0'..=b'9') => 1,
            _ => return self.reject_next(what),
        };

        let digits = &self.text.as_bytes()[self.at + usize::from(sign < 0)..];
        let mut length = 0;
        let mut number = 0_i64;
        for &byte in digits {
            let digit = byte.wrapping_sub(b'0');
            if digit > 9 {
                break;
            }
            number = number.wrapping_mul(10).wrapping_add(i64::from(digit));
            length += 1;
        }

        // A number of up to 18 digits fits into 64 bits.
        let is_usual = (1..=18).contains(&length) && (length == 1 || digits[0] != b'0');
        if !is_usual || digits.get(length).is_some_and(|&byte| is_number_byte(byte)) {
            return parse_integer_token(self.at, self.take_number_token(), what);
        }

        self.at += length + usize::from(sign < 0);
        Ok(sign * number)
    }

    #[inline]
    fn parse_number_value(&mut self) -> ParseResult<Value> {
        match self.parse_integer("a whole number") {
            Ok(number) => Ok(Value::Int(number)),
            Err(error) => self.accept_other_number(error),
        }
    }

    /// `error` rejects the token that the parser has just passed.
    #[cold]
    fn accept_other_number(&self, error: Box<ParseError>) -> ParseResult<Value> {
        let token = &self.text[error.offset..self.at];
        if self.accepts_all_numbers && serde_json::from_str::<f64>(token).is_ok() {
            Ok(wrap_number(token))
        } else {
            Err(error)
        }
    }

    fn take_number_token(&mut self) -> &'a str {
        let rest = &self.text[self.at..];
        let length = rest
            .bytes()
            .position(|byte| !is_number_byte(byte))
            .unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }

    fn parse_value_slow_path(&mut self) -> ParseResult<Value> {
        match self.peek() {
            Some(b'-') => self.parse_number_value(),
            Some(b'n') if self.take_bytes(b"null") => Ok(Value::Nil),
            Some(b't') if self.take_bytes(b"true") => Ok(Value::Bool(true)),
            Some(b'f') if self.take_bytes(b"false") => Ok(Value::Bool(false)),
            Some(b'"') => Ok(Value::Text(self.parse_string()?.into())),
            Some(b'[') => {
                let mut list = Vec::new();
                self.parse_elements(*b"[]", |parser| {
                    parser.parse_value().map(|value| list.push(value))
                })?;
                Ok(list.into())
            }
            Some(b'{') => {
                let at = self.at;
                let mut entries = Vec::new();
                self.parse_elements(*b"{}", |parser| {
                    let key = parse_json_key(&parser.parse_string()?);
                    parser.expect_byte(b':')?;
                    parser.parse_value().map(|value| entries.push((key, value)))
                })?;

                Map::new(entries)
                    .map(Value::Map)
                    .or_else(|why| reject_at(at, why))
            }
            _ => self.reject_next("a value"),
        }
    }

    #[inline]
    pub(super) fn parse_event(
        &mut self,
        mut packed: Option<&mut PackedSteps>,
    ) -> ParseResult<ParsedEvent> {
        let mut parsed = ParsedEvent::new(*self.position());
        self.expect_byte(b'{')?;
        let mut likely = 0;
        let mut is_complete = self.take_byte(b'}');
        while !is_complete {
            let at = *self.position();
            let field = self.parse_field_name(&mut likely)?;
            parsed.read_or_pack(field, at, self, packed.as_deref_mut())?;
            is_complete = self.take_byte(b'}');
            if !is_complete && !self.take_byte(b',') {
                return self.reject_next("`,` or `}`");
            }
        }

        parsed.validate_event()
    }

    /// Most files use the order of [`Field`], so the field at index `likely` probably comes next.
    #[inline]
    fn parse_field_name(&mut self, likely: &mut usize) -> ParseResult<Field> {
        let field = match *likely {
            0 if self.take_bytes(b"\"process\":") => Field::Process,
            0..=1 if self.take_bytes(b"\"type\":") => Field::Type,
            0..=2 if self.take_bytes(b"\"f\":") => Field::F,
            0..=3 if self.take_bytes(b"\"key\":") => Field::Key,
            0..=4 if self.take_bytes(b"\"value\":") => Field::Value,
            0..=5 if self.take_bytes(b"\"time\":") => Field::Time,
            _ => {
                let field = Field::parse(&self.parse_string()?);
                self.expect_byte(b':')?;
                return Ok(field);
            }
        };

        *likely = field as usize + 1;
        Ok(field)
    }
}

impl ListParser for JsonParser<'_> {
    #[inline]
    fn take_list_start(&mut self) -> bool {
        self.take_byte(b'[')
    }

    #[inline]
    fn take_list_end(&mut self) -> bool {
        self.take_byte(b']')
    }

    #[inline]
    fn take_separator(&mut self) -> Option<()> {
        self.take_byte(b',').then_some(())
    }
}

impl FieldParser for JsonParser<'_> {
    #[inline]
    fn position(&mut self) -> &mut usize {
        self.peek();
        &mut self.at
    }

    fn skip_value(&mut self) -> ParseResult {
        match self.peek() {
            Some(b'[') => self.parse_elements(*b"[]", Self::skip_value),
            Some(b'{') => self.parse_elements(*b"{}", |parser| {
                parser.parse_string()?;
                parser.expect_byte(b':')?;
                parser.skip_value()
            }),
            Some(b'-' | b'0'..=b'9') => {
                let at = self.at;
                let token = self.take_number_token();
                match serde_json::from_str::<f64>(token) {
                    Err(error) if !error.to_string().starts_with("number out of range") => {
                        reject_at(at, format!("expected a number, found `{}`", excerpt(token)))
                    }
                    _ => Ok(()),
                }
            }
            Some(b'"') => self.parse_string().map(drop),
            _ => self.parse_value_slow_path().map(drop),
        }
    }

    #[inline]
    fn parse_value(&mut self) -> ParseResult<Value> {
        match self.peek() {
            Some(b'0'..=b'9') => self.parse_number_value(),
            _ => self.parse_value_slow_path(),
        }
    }

    #[inline]
    fn parse_process(&mut self) -> ParseResult<Option<ProcessId>> {
        let what = "a process: a number or a name";
        match self.peek() {
            Some(b'"') => self
                .parse_string()
                .map(|name| Some(ProcessId::parse(&name))),
            Some(b'n') => self.parse_value().map(|_| None),
            _ => {
                let at = self.at;
                let number = self.parse_integer(what)?;
                let process = u64::try_from(number).map(|number| Some(ProcessId::Number(number)));
                process.or_else(|_| {
                    reject_at(at, format!("expected {what}, but {number} is negative"))
                })
            }
        }
    }

    #[inline]
    fn parse_type(&mut self) -> ParseResult<Kind> {
        let at = *self.position();

        // The parser first checks for `invoke` and `ok`, because most events have one of these
        // types.
        if self.take_bytes(b"\"invoke\"") {
            return Ok(Kind::Invoke);
        }

        if self.take_bytes(b"\"ok\"") {
            Ok(Kind::Ok)
        } else {
            parse_event_type(&self.parse_string()?, at)
        }
    }

    #[inline]
    fn parse_function(&mut self) -> ParseResult<Option<Function>> {
        if self.peek() == Some(b'n') {
            return self.parse_value().map(|_| None);
        }
        Ok(Some(Function::parse(&self.parse_string()?)))
    }

    #[inline]
    fn parse_number(&mut self) -> ParseResult<Option<(u64, u32)>> {
        let at = *self.position();
        if matches!(self.peek(), Some(b'0'..=b'9'))
            && let Ok(number) = self.parse_integer("a number")
        {
            return Ok(u64::try_from(number).ok().map(|whole| (whole, 0)));
        }
        self.at = at;
        self.skip_value()?;
        Ok(parse_decimal_number(&self.text[at..self.at]))
    }
}

/// Only tokens of EDN can end with `N`, which marks an integer of any size.
#[inline(never)]
pub(super) fn parse_integer_token(at: usize, token: &str, what: &str) -> ParseResult<i64> {
    let number = token.strip_suffix('N').unwrap_or(token);
    let digits = number.strip_prefix(['-', '+']).unwrap_or(number);
    if digits.is_empty() || (digits.len() > 1 && digits.starts_with('0')) {
        return reject_at(at, format!("expected {what}, found `{}`", excerpt(token)));
    }

    number.parse().or_else(|_| {
        let is_integer = digits.bytes().all(|byte| byte.is_ascii_digit());
        let why = if is_integer {
            "does not fit into 64 bits"
        } else {
            "is not a whole number"
        };

        reject_at(
            at,
            format!("expected {what}, but `{}` {why}", excerpt(token)),
        )
    })
}

fn is_number_byte(byte: u8) -> bool {
    byte.is_ascii_digit() || matches!(byte, b'+' | b'-' | b'.' | b'e' | b'E')
}

/// Restores a value from the result of [`Value::to_json_key`].
pub(in crate::history) fn parse_json_key(text: &str) -> Value {
    let first = text.as_bytes().first();
    let may_be_json = matches!(
        first,
        Some(b'"' | b'[' | b'-' | b'0'..=b'9' | b'f' | b'n' | b't')
    );
    let value = if may_be_json {
        text.parse().unwrap_or_default()
    } else {
        Value::Nil
    };

    // The key `-0` remains a string, because atropos would write the number 0 as `0`.
    if !value.contains_map() && value.to_string() == text {
        value
    } else {
        text.into()
    }
}

impl FromStr for Value {
    type Err = String;

    /// Jepsen prints `nil` in place of `null`.
    fn from_str(text: &str) -> Result<Value, String> {
        if text.trim() == "nil" {
            return Ok(Value::Nil);
        }
        let mut parser = JsonParser::new(text, true);
        let value = parser.parse_value().and_then(|value| match parser.peek() {
            None if parser.at == text.len() => Ok(value),
            _ => parser.reject_next("the end of the value"),
        });
        value.map_err(|error| format!("column {}: {}", error.offset + 1, error.message))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Format, ReadOptions, read};
    use super::*;

    #[test]
    fn history_values_are_parsed_from_json_text() {
        assert_eq!("nil".parse(), Ok(Value::Nil));
        assert_eq!(
            " [1, \"a\"] ".parse(),
            Ok(Value::new_pair(1.into(), "a".into()))
        );
        let error = "1 2".parse::<Value>().unwrap_err();
        assert_eq!(error, "column 3: expected the end of the value, found `2`");
        assert!("1\n2".parse::<Value>().is_err());
    }

    #[test]
    fn fractions_and_integers_above_64_bits_are_rejected() {
        for number in [0, 1, -1, 999_999_999_999_999_999, i64::MAX, i64::MIN] {
            assert_eq!(number.to_string().parse(), Ok(Value::Int(number)));
        }

        assert_eq!("-0".parse(), Ok(Value::Int(0)));
        for (text, why) in [
            (
                "9223372036854775808",
                "`9223372036854775808` does not fit into 64 bits",
            ),
            ("-9223372036854775809", "does not fit into 64 bits"),
            ("1e3", "`1e3` is not a whole number"),
            ("1.0", "is not a whole number"),
            ("-", "found `-`"),
            ("00", "found `00`"),
            ("-01", "found `-01`"),
            ("1-", "is not a whole number"),
            (&"9".repeat(1 << 16), "99…` does not fit into 64 bits"),
        ] {
            let error = text.parse::<Value>().unwrap_err();
            assert!(error.ends_with(why), "{error}");
        }
    }

    #[test]
    fn number_and_null_keys_survive_json_round_trip() {
        let keys = [
            ("0", 0.into()),
            ("-0", "-0".into()),
            ("null", Value::Nil),
            ("\"null\"", "null".into()),
        ];

        for (text, expected) in keys {
            assert_eq!(parse_json_key(text), expected);
            assert_eq!(expected.to_json_key(), text);
        }

        assert_eq!(parse_json_key("[1,{}]"), "[1,{}]".into());
        assert_eq!(parse_json_key("x"), "x".into());
    }

    fn parse_file(text: &str) -> Result<History, String> {
        read(
            text.as_bytes(),
            Some(Format::ElleJson),
            ReadOptions::default(),
        )
        .map_err(|e| e.to_string())
    }

    #[test]
    fn json_arrays_and_streams_give_the_same_history() {
        let objects = [
            r#"{"process":0,"type":"invoke","value":[["r","x",null]],"index":0}"#,
            "{\n\"process\":\"nemesis\",\"type\":\"sleep\",\"f\":[],\"value\":1.5}",
            r#"{"process":0,"type":"ok","value":[["r","x",{"0":[]}]]}"#,
        ];
        let array = parse_file(&format!("[{}]\n", objects.join(","))).unwrap();
        assert_eq!(array.events, parse_file(&objects.join(" ")).unwrap().events);
        assert_eq!(array.events.len(), 2);
        assert_eq!(
            (
                &array.events[0].f,
                array.file_positions().locate_event(1).line
            ),
            (&Function::Txn, 2)
        );

        let map = Value::Map(Map::new(vec![(0.into(), Vec::new().into())]).unwrap());
        assert_eq!(
            array.events[1].value,
            vec![Value::from(vec!["r".into(), "x".into(), map])].into()
        );
    }

    #[test]
    fn errors_contain_line_and_column() {
        let cases = [
            (
                "[{\"process\":0,\"type\":\"invoke\"}\n",
                "line 2, column 1: expected `,` or `]`, found the end of the file",
            ),
            (
                "[{\"process\":0,\n\"type\":\"invoke\"}] 1",
                "line 2, column 19: expected the end of the file, found `1`",
            ),
            ("[1]", "line 1, column 2: expected `{`, found `1`"),
            (
                "[{\"process\":0,\"type\":\"okk\"}]",
                "column 22: unknown type `okk`",
            ),
            (
                "[{\"type\":\"okk\",\"process\":0}]",
                "column 10: unknown type `okk`",
            ),
            ("[{\"process\":0}]", "column 2: this event has no `type`"),
            (
                "[{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"},\n\
                 {\"process\":1,\"type\":\"invoke\"}]",
                "line 2, column 1: this event has no `f`, but other events have one",
            ),
            (
                "{\"process\":0,\"type\":\"invoke\"} {\"type\":\"invoke\"}",
                "line 1, column 31: this event has no `process`, but other events have one",
            ),
        ];

        for (text, expected) in cases {
            let error = parse_file(text).unwrap_err();
            assert!(error.contains(expected), "{text}\n{error}");
        }
    }
}
