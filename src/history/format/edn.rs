//! Parses the EDN histories of Jepsen, Knossos and Porcupine. Each event is a map.
//!
//! ```text
//! {:process 0, :type :invoke, :f :cas, :value [1 2], :time 12000}
//! {:process 0, :type :ok, :f :cas, :value [1 2], :time 15000}
//! ```
//!
//! The parser accepts [standard EDN](https://github.com/edn-format/edn), and Clojure's `#:ns{…}`
//! and `##NaN`.

use std::borrow::Cow;
use std::ops::Range;

use super::ReaderConfig;
use super::builder::{HistoryBuilder, apply_config};
use super::fields::{
    Field, FieldParser, ParsedEvent, ProcessId, parse_decimal_number, parse_event_type, wrap_number,
};
use super::json::{DEPTH_MAX, parse_integer_token};
use super::steps::ListParser;
use crate::base::HashTable;
use crate::history::packed::PackedSteps;
use crate::history::place::{
    FilePosition, ParseError, ParseResult, create_position_finder, excerpt, reject_at,
};
use crate::history::{Function, History, HistoryError, Kind, Map, Text, Value};

/// If `requires_keys` is set, each event of a client must have a key.
pub(super) fn read(
    text: &str,
    requires_keys: bool,
    config: ReaderConfig,
) -> Result<History, HistoryError> {
    EdnReader::new(EdnSource {
        text,
        requires_keys,
        config,
    })
    .finish()
}

/// The text of a file, and how to parse its events.
#[derive(Clone, Copy)]
pub(crate) struct EdnSource<'a> {
    pub(crate) text: &'a str,
    /// If true, each event of a client must have a key.
    pub(crate) requires_keys: bool,
    pub(crate) config: ReaderConfig,
}

/// The events of some whole lines. Parsing needs no earlier lines, so any thread can do it.
pub(crate) struct EdnBlock {
    events: Vec<ParsedEvent>,
    packed: Option<PackedSteps>,
    notation: EdnTypeHints,
    end: usize,
}

impl<'a> EdnSource<'a> {
    /// Cuts the text after lines that end with `}`, and thus probably end an event.
    pub(crate) fn split_into_blocks(&self, min_bytes: usize) -> Vec<Range<usize>> {
        let bytes = self.text.as_bytes();
        let ends_event =
            |end: &usize| bytes[..*end].ends_with(b"}\n") || bytes[..*end].ends_with(b"}\r\n");

        let mut blocks = Vec::new();
        let mut start = 0;
        while start < bytes.len() {
            let end = (start + min_bytes.max(1)..bytes.len())
                .find(ends_event)
                .unwrap_or(bytes.len());
            blocks.push(start..end);
            start = end;
        }

        blocks
    }

    /// Returns `None` unless `range` contains only whole events without errors.
    pub(crate) fn parse_block(&self, range: Range<usize>) -> Option<EdnBlock> {
        let mut parser = self.create_parser(range.clone());
        let mut events = Vec::new();
        let mut packed = self.config.create_packed_steps();
        while parser.peek().ok()?.is_some() {
            events.push(self.parse_event(&mut parser, packed.as_mut()).ok()?);
        }

        Some(EdnBlock {
            events,
            packed,
            notation: parser.notation,
            end: range.end,
        })
    }

    fn create_parser(&self, range: Range<usize>) -> EdnParser<'a> {
        let mut parser = EdnParser::new(&self.text[..range.end], "the end of the file");
        parser.at = range.start;
        parser.accepts_all_numbers = self.config.accepts_all_numbers;
        parser
    }

    #[inline]
    fn parse_event(
        &self,
        parser: &mut EdnParser<'_>,
        packed: Option<&mut PackedSteps>,
    ) -> ParseResult<ParsedEvent> {
        let parsed = parser.parse_event(packed)?;
        let may_be_client = parsed.process_name.is_none() || parsed.is_known_client_event();
        if self.requires_keys && may_be_client && parsed.event.key.is_none() {
            return reject_at(parsed.start, Field::Key.describe_missing_field());
        }

        Ok(parsed)
    }
}

/// Builds a history from the first blocks of a file, if there are any, and parses the rest itself.
pub(crate) struct EdnReader<'a> {
    source: EdnSource<'a>,
    builder: HistoryBuilder,
    find_place: Box<dyn FnMut(usize) -> FilePosition + 'a>,
    /// Its position is the end of the last block.
    parser: EdnParser<'a>,
}

impl<'a> EdnReader<'a> {
    pub(crate) fn new(source: EdnSource<'a>) -> Self {
        EdnReader {
            source,
            builder: HistoryBuilder::new(source.text.len()).with_config(source.config),
            find_place: Box::new(create_position_finder(source.text)),
            parser: source.create_parser(0..source.text.len()),
        }
    }

    /// `block` must follow the previous block, or begin the file.
    pub(crate) fn push_block(&mut self, block: EdnBlock) {
        // The first event decides whether the file is a list, so a block of comments does not count.
        if block.events.is_empty() && self.parser.at == 0 {
            return;
        }

        let first_step = self.builder.append_steps(block.packed.as_ref());
        for mut parsed in block.events {
            parsed.move_steps(first_step);
            let place = (self.find_place)(parsed.start);
            self.builder.push(self.source.text, place, parsed);
        }

        self.parser.notation.keywords.merge(block.notation.keywords);
        self.parser.notation.sets.merge(block.notation.sets);
        self.parser.at = block.end;
    }

    pub(crate) fn is_too_large(&self) -> bool {
        self.builder.is_too_large()
    }

    /// Reads the rest of the file, and returns the history.
    pub(crate) fn finish(mut self) -> Result<History, HistoryError> {
        let source = self.source;
        let events = self.parser.parse_events(|parser| {
            let parsed = source.parse_event(parser, self.builder.packed_steps())?;
            self.builder
                .push(source.text, (self.find_place)(parsed.start), parsed);
            if self.builder.is_too_large() {
                return reject_at(0, "the history is too large");
            }
            Ok(())
        });
        if self.builder.is_too_large() {
            return self.builder.finish();
        }
        events.map_err(|error| error.into_history_error(source.text))?;

        let history = History {
            notation: self.parser.notation,
            ..self.builder.finish()?
        };
        apply_config(history, source.config)
    }
}

/// A history stores EDN keywords as texts and EDN sets as lists. The EDN writer restores keywords
/// and sets.
#[derive(Clone, Debug, Default)]
pub(in crate::history) struct EdnTypeHints {
    pub(super) keywords: HashTable<Text, ()>,
    pub(super) sets: HashTable<Value, ()>,
}

pub(super) struct EdnParser<'a> {
    pub(super) text: &'a str,
    pub(super) at: usize,
    /// Description of the end of the input in error messages, such as "the end of the line".
    end: &'static str,
    depth: usize,
    /// See [`ReaderConfig::accepts_all_numbers`].
    accepts_all_numbers: bool,
    pub(super) notation: EdnTypeHints,
}

impl<'a> EdnParser<'a> {
    pub(super) fn new(text: &'a str, end: &'static str) -> Self {
        EdnParser {
            text,
            at: 0,
            end,
            depth: 0,
            accepts_all_numbers: false,
            notation: EdnTypeHints::default(),
        }
    }

    fn parse_events(
        &mut self,
        mut push_event: impl FnMut(&mut Self) -> ParseResult,
    ) -> ParseResult {
        let is_start_of_file = self.at == 0;
        self.peek()?;
        let start = self.at;

        // The first tag of an EDN file belongs to the list of events, or to the first event.
        self.skip_tag();
        if is_start_of_file && matches!(self.peek()?, Some(b'[' | b'(')) {
            self.parse_items(push_event)?;
        } else {
            self.at = start;
            while self.peek()?.is_some() {
                push_event(self)?;
            }
        }

        if self.peek()?.is_some() {
            self.reject_next("the end of the file")
        } else {
            Ok(())
        }
    }

    fn parse_event(&mut self, mut packed: Option<&mut PackedSteps>) -> ParseResult<ParsedEvent> {
        self.skip_tag();
        if self.peek()? != Some(b'{') {
            return self.reject_next("an operation `{:type …}`");
        }

        let mut parsed = ParsedEvent::new(self.at);
        self.parse_items(|parser| {
            let start = parser.at;
            let field = if parser.is_next_byte(b':') {
                Field::parse(parser.parse_keyword()?)
            } else {
                parser.skip_value()?;
                Field::Other
            };
            let end = parser.at;
            if matches!(parser.peek()?, None | Some(b'}' | b']' | b')')) {
                return parser.reject_field_without_value(parsed.start, start..end);
            }

            parsed.read_or_pack(field, start, parser, packed.as_deref_mut())
        })?;

        parsed.validate_event()
    }

    /// If an event lacks its `}`, the later events look like its fields, so the error also names the
    /// start of the event.
    #[cold]
    fn reject_field_without_value(&self, event_start: usize, name: Range<usize>) -> ParseResult {
        let name = &self.text[name];
        let mut expected = format!("the value of `{}`", excerpt(name));
        if !name.starts_with(':') {
            let line = FilePosition::START.advance_past_text(&self.text.as_bytes()[..event_start]);
            expected += &format!(", or an earlier `}}` for the `{{` of {line}");
        }

        self.reject_next(&expected)
    }

    /// Skips white space, comments and discarded values.
    #[inline]
    pub(super) fn peek(&mut self) -> ParseResult<Option<u8>> {
        loop {
            match self.remaining_bytes().first() {
                Some(&byte) if is_space(byte) => self.at += 1,
                Some(b';') => {
                    let rest = self.remaining_bytes();
                    self.at += rest
                        .iter()
                        .position(|&byte| byte == b'\n')
                        .unwrap_or(rest.len());
                }
                Some(b'#') if self.remaining_bytes().starts_with(b"#_") => {
                    self.parse_nested(|parser| {
                        parser.at += 2;
                        parser.skip_value()
                    })?;
                }
                next => return Ok(next.copied()),
            }
        }
    }

    fn remaining_bytes(&self) -> &'a [u8] {
        &self.text.as_bytes()[self.at..]
    }

    fn is_next_byte(&self, byte: u8) -> bool {
        self.remaining_bytes().first() == Some(&byte)
    }

    /// Limits the depth of nested values. Deep recursion could overflow the stack.
    #[inline]
    fn parse_nested<T>(&mut self, run: impl FnOnce(&mut Self) -> ParseResult<T>) -> ParseResult<T> {
        if self.depth == DEPTH_MAX {
            return reject_at(self.at, format!("nested deeper than {DEPTH_MAX}"));
        }
        self.depth += 1;
        let parsed = run(self);
        self.depth -= 1;
        parsed
    }

    #[cold]
    pub(super) fn reject_next<T>(&self, expected: &str) -> ParseResult<T> {
        let found = self.text[self.at..]
            .chars()
            .next()
            .map_or(self.end.to_owned(), |c| format!("`{c}`"));
        reject_at(self.at, format!("expected {expected}, found {found}"))
    }

    #[inline]
    fn parse_items(&mut self, mut item: impl FnMut(&mut Self) -> ParseResult) -> ParseResult {
        let start = self.at;
        let close = match self.remaining_bytes()[0] {
            b'(' => b')',
            b'[' => b']',
            _ => b'}',
        };

        self.at += 1;
        loop {
            match self.peek()? {
                Some(byte) if byte == close => {
                    self.at += 1;
                    return Ok(());
                }
                None | Some(b')' | b']' | b'}') => {
                    let open = &self.text[start..=start];
                    let close = char::from(close);
                    let line =
                        FilePosition::START.advance_past_text(&self.text.as_bytes()[..start]);
                    return self
                        .reject_next(&format!("a value, or `{close}` for the `{open}` of {line}"));
                }
                Some(_) => item(self)?,
            }
        }
    }

    /// Takes nothing after a syntax error, so that the next step of the parser reports it.
    #[inline]
    fn take_byte(&mut self, byte: u8) -> bool {
        let start = self.at;
        let found = self.peek() == Ok(Some(byte));
        self.at = if found { self.at + 1 } else { start };
        found
    }

    #[inline]
    fn take_token(&mut self) -> &'a str {
        let rest = &self.text[self.at..];
        let length = rest.bytes().position(is_delimiter).unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }

    /// Returns false if the next token is not a tag such as `#inst`.
    #[inline]
    fn skip_tag(&mut self) -> bool {
        let found = matches!(self.remaining_bytes(), [b'#', next, ..]
            if !is_delimiter(*next) && !matches!(next, b'#' | b'^' | b'<'));
        if found {
            self.take_token();
        }
        found
    }

    #[inline]
    fn parse_keyword(&mut self) -> ParseResult<&'a str> {
        if !self.is_next_byte(b':') {
            return self.reject_next("a keyword such as `:read`");
        }
        let at = self.at;
        match &self.take_token()[1..] {
            "" | ":" => reject_at(at, "expected a name after the `:` of a keyword"),
            name => Ok(name),
        }
    }

    /// `error` rejects the token that the parser has just passed.
    #[cold]
    fn accept_other_number(&self, error: Box<ParseError>) -> ParseResult<Value> {
        // The suffixes mark integers and decimals of any size.
        let token = &self.text[error.offset..self.at];
        let digits = token.strip_suffix(['N', 'M']).unwrap_or(token);

        if self.accepts_all_numbers && digits.parse::<f64>().is_ok() {
            Ok(wrap_number(digits))
        } else {
            Err(error)
        }
    }

    fn parse_list(&mut self) -> ParseResult<Vec<Value>> {
        let mut list = Vec::new();
        self.parse_nested(|parser| {
            parser.parse_items(|parser| parser.parse_value().map(|v| list.push(v)))
        })?;
        Ok(list)
    }

    fn parse_map(&mut self) -> ParseResult<Value> {
        let at = self.at;
        let list = self.parse_list()?;
        if list.len() % 2 == 1 {
            return reject_at(at, "this map has a key without a value");
        }

        let mut values = list.into_iter();
        let entries = std::iter::from_fn(|| Some((values.next()?, values.next()?))).collect();
        Map::new(entries)
            .map(Value::Map)
            .or_else(|why| reject_at(at, why))
    }

    fn parse_set(&mut self) -> ParseResult<Value> {
        let at = self.at;
        self.at += 1;
        if self.is_next_byte(b'#') {
            return reject_non_integer_number(at, &format!("#{}", self.take_token()));
        }
        if !self.is_next_byte(b'{') {
            return self.reject_next("a set `#{…}` or a tag");
        }

        let mut list = self.parse_list()?;
        list.sort();

        // The keyword `:a` and the string `"a"` become the same text.
        let is_duplicate = |pair: &&[Value]| pair[0] == pair[1] && !contains_string(&pair[0]);
        if let Some(pair) = list.windows(2).find(is_duplicate) {
            return reject_at(
                at,
                format!("this set contains {} twice", excerpt(&pair[0].to_string())),
            );
        }

        list.dedup();
        let set = Value::from(list);
        self.notation.sets.insert(set.clone(), ());
        Ok(set)
    }

    #[inline]
    fn parse_string(&mut self) -> ParseResult<Cow<'a, str>> {
        let rest = &self.text[self.at + 1..];
        match rest.bytes().position(|byte| matches!(byte, b'"' | b'\\')) {
            Some(end) if rest.as_bytes()[end] == b'"' => {
                self.at += end + 2;
                Ok(Cow::Borrowed(&rest[..end]))
            }
            _ => self.parse_escaped_string().map(Cow::Owned),
        }
    }

    #[cold]
    fn parse_escaped_string(&mut self) -> ParseResult<String> {
        let start = self.at;
        let mut text = String::new();
        self.at += 1;

        loop {
            let rest = &self.text[self.at..];
            let Some(length) = rest.bytes().position(|byte| matches!(byte, b'"' | b'\\')) else {
                return reject_at(start, "this string is not terminated: expected `\"`");
            };

            text.push_str(&rest[..length]);
            self.at += length + 1;
            if rest.as_bytes()[length] == b'"' {
                return Ok(text);
            }

            text.push(self.parse_escape_sequence()?);
        }
    }

    fn parse_escape_sequence(&mut self) -> ParseResult<char> {
        let at = self.at - 1;
        let Some(letter) = self.text[self.at..].chars().next() else {
            return self.reject_next("an escape");
        };

        self.at += letter.len_utf8();
        match letter {
            't' => Ok('\t'),
            'r' => Ok('\r'),
            'n' => Ok('\n'),
            'b' => Ok('\u{8}'),
            'f' => Ok('\u{c}'),
            '\\' | '"' | '\'' => Ok(letter),
            'u' => self.parse_utf16_escape(at),
            _ => reject_at(
                at,
                format!("unknown escape `\\{letter}`: expected one of t r n b f \\ \" u"),
            ),
        }
    }

    /// Some characters need two escapes, which form a surrogate pair.
    fn parse_utf16_escape(&mut self, start: usize) -> ParseResult<char> {
        let mut units = Vec::new();
        loop {
            let digits = self.text.get(self.at..self.at + 4);
            let digits =
                digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
            let Some(unit) = digits.and_then(|digits| u16::from_str_radix(digits, 16).ok()) else {
                return reject_at(start, "expected four hexadecimal digits after `\\u`");
            };

            self.at += 4;
            units.push(unit);
            let is_half = units.len() == 1 && matches!(unit, 0xd800..0xdc00);
            if !is_half || !self.remaining_bytes().starts_with(b"\\u") {
                break;
            }
            self.at += 2;
        }

        let c = char::decode_utf16(units).next().and_then(Result::ok);
        c.map_or_else(
            || reject_at(start, "this half of a surrogate pair is not a character"),
            Ok,
        )
    }

    fn parse_character(&mut self) -> ParseResult<char> {
        let at = self.at;
        self.at += 1;
        let Some(first) = self.text[self.at..].chars().next() else {
            return self.reject_next("a character");
        };

        // An EDN character literal may contain a delimiter, as in `\(`.
        self.at += first.len_utf8();
        self.take_token();

        match &self.text[at + 1..self.at] {
            "newline" => Ok('\n'),
            "space" => Ok(' '),
            "tab" => Ok('\t'),
            "return" => Ok('\r'),
            "backspace" => Ok('\u{8}'),
            "formfeed" => Ok('\u{c}'),
            name if name.len() == first.len_utf8() => Ok(first),
            name if name.len() == 5 && first == 'u' => {
                self.at = at + 2;
                self.parse_utf16_escape(at)
            }
            name => reject_at(at, format!("unknown character `\\{}`", excerpt(name))),
        }
    }
}

impl ListParser for EdnParser<'_> {
    #[inline]
    fn take_list_start(&mut self) -> bool {
        self.take_byte(b'[')
    }

    #[inline]
    fn take_list_end(&mut self) -> bool {
        self.take_byte(b']')
    }

    /// EDN needs only white space between items.
    #[inline]
    fn take_separator(&mut self) -> Option<()> {
        Some(())
    }
}

impl FieldParser for EdnParser<'_> {
    fn position(&mut self) -> &mut usize {
        &mut self.at
    }

    fn skip_value(&mut self) -> ParseResult {
        match self.peek()? {
            Some(b'(' | b'[' | b'{') => {
                self.parse_nested(|parser| parser.parse_items(Self::skip_value))
            }
            Some(b'"') => self.parse_string().map(drop),
            Some(b'\\') => self.parse_character().map(drop),
            Some(b'#') if self.remaining_bytes().starts_with(b"#{") => {
                self.at += 1;
                self.parse_nested(|parser| parser.parse_items(Self::skip_value))
            }
            Some(b'#') if !self.remaining_bytes().starts_with(b"##") => {
                self.parse_nested(|parser| {
                    if parser.skip_tag() {
                        parser.skip_value()
                    } else {
                        parser.reject_next("a value")
                    }
                })
            }
            Some(byte) if !is_delimiter(byte) => {
                self.take_token();
                Ok(())
            }
            _ => self.reject_next("a value"),
        }
    }

    fn parse_value(&mut self) -> ParseResult<Value> {
        let next = self.peek()?;
        let at = self.at;
        match next {
            Some(b'-' | b'+' | b'0'..=b'9') => {
                parse_number(at, self.take_token()).or_else(|error| self.accept_other_number(error))
            }
            Some(b':') => {
                let name = Text::from(self.parse_keyword()?);
                self.notation.keywords.insert(name.clone(), ());
                Ok(Value::Text(name))
            }
            Some(b'(' | b'[') => self.parse_list().map(Value::from),
            Some(b'{') => self.parse_map(),
            Some(b'"') => Ok(Value::Text(self.parse_string()?.into())),
            Some(b'\\') => Ok(Value::Text(self.parse_character()?.to_string().into())),
            Some(b'#') if self.skip_tag() => self.parse_nested(Self::parse_value),
            Some(b'#') => self.parse_set(),
            Some(b')' | b']' | b'}') | None => self.reject_next("a value"),
            Some(_) => Ok(match self.take_token() {
                "nil" => Value::Nil,
                "true" => Value::Bool(true),
                "false" => Value::Bool(false),
                symbol => symbol.into(),
            }),
        }
    }

    fn parse_process(&mut self) -> ParseResult<Option<ProcessId>> {
        let at = self.at;
        let is_number = matches!(
            self.remaining_bytes(),
            [b'-' | b'+', b'0'..=b'9', ..] | [b'0'..=b'9', ..]
        );

        // A process such as 1.5 is an error, even if a value can be any number.
        let value = if is_number {
            parse_number(at, self.take_token())
        } else {
            self.parse_value()
        };

        match value {
            Ok(Value::Int(number @ 0..)) => Ok(Some(ProcessId::Number(number as u64))),
            Ok(Value::Int(number)) => {
                reject_at(at, format!("expected a process, but {number} is negative"))
            }
            Ok(Value::Nil) => Ok(None),
            Ok(Value::Text(name)) => Ok(Some(ProcessId::parse(&name))),
            Err(error) if is_number => Err(error),
            // The name of a nemesis can be any EDN value, not only a keyword.
            _ => {
                self.at = at;
                self.skip_value()?;
                Ok(Some(ProcessId::Name(
                    excerpt(&self.text[at..self.at]).into(),
                )))
            }
        }
    }

    fn parse_type(&mut self) -> ParseResult<Kind> {
        let at = self.at;
        let name = if self.is_next_byte(b'"') {
            self.parse_string()?
        } else {
            self.parse_keyword()?.into()
        };
        parse_event_type(&name, at)
    }

    fn parse_function(&mut self) -> ParseResult<Option<Function>> {
        let at = self.at;
        match self.remaining_bytes().first() {
            Some(b'"') => Ok(Some(Function::parse(&self.parse_string()?))),
            Some(b':') => Ok(Some(Function::parse(self.parse_keyword()?))),
            _ if self.take_token() == "nil" => Ok(None),
            _ => {
                self.at = at;
                self.reject_next("a function such as `:read`")
            }
        }
    }

    fn parse_number(&mut self) -> ParseResult<Option<(u64, u32)>> {
        let at = self.at;
        self.skip_value()?;
        let token = &self.text[at..self.at];
        Ok(parse_decimal_number(
            token.strip_suffix(['N', 'M']).unwrap_or(token),
        ))
    }
}

fn contains_string(value: &Value) -> bool {
    match value {
        Value::Text(_) => true,
        Value::List(list) => list.iter().any(contains_string),
        Value::Map(map) => map
            .iter()
            .any(|(key, value)| contains_string(key) || contains_string(value)),
        Value::Nil | Value::Bool(_) | Value::Int(_) => false,
    }
}

#[inline]
fn parse_number(at: usize, token: &str) -> ParseResult<Value> {
    // In EDN, the suffix `N` marks an integer of any size.
    let number = token.strip_suffix('N').unwrap_or(token);
    let digits = number.strip_prefix(['-', '+']).unwrap_or(number);
    if !digits.starts_with(|c: char| c.is_ascii_digit()) {
        // In EDN, a sign without a digit begins a symbol.
        return Ok(token.into());
    }
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return reject_non_integer_number(at, token);
    }

    parse_integer_token(at, token, "a whole number").map(Value::Int)
}

#[cold]
fn reject_non_integer_number(at: usize, token: &str) -> ParseResult<Value> {
    reject_at(
        at,
        format!(
            "expected a whole number, but `{}` is not a whole number",
            excerpt(token)
        ),
    )
}

fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b',' | b'\t'..=b'\r')
}

#[inline]
fn is_delimiter(byte: u8) -> bool {
    is_space(byte)
        || matches!(
            byte,
            b'(' | b')' | b'[' | b']' | b'{' | b'}' | b'"' | b';' | b'\\'
        )
}

#[cfg(test)]
mod tests {
    use super::super::{Format, ReadOptions, read};
    use super::*;
    use crate::base::SimTime;

    fn parse_history_with_format(
        format: Format,
        text: &str,
        independent: bool,
    ) -> Result<History, String> {
        let options = ReadOptions { independent };
        read(text.as_bytes(), Some(format), options).map_err(|error| error.to_string())
    }

    fn parse(text: &str) -> Result<History, String> {
        parse_history_with_format(Format::Edn, text, false)
    }

    fn parse_value(text: &str) -> Result<Value, String> {
        let history = parse(&format!("{{:process 0 :type :ok :f :read :value {text}}}"))?;
        Ok(history.events[0].value.clone())
    }

    fn create_list_value(values: &[Value]) -> Value {
        values.to_vec().into()
    }

    #[test]
    fn events_do_not_depend_on_edn_notation() {
        let maps = [
            "{:process 0, :type :invoke, :f :write, :value 3, :time 7, :index 0}",
            "{:type :info, :f :start, :process :nemesis, :value {\"n1\" #{1.5 1/2 #object[a.B \
             0x1 \"c\"]}}}",
            "{:time 8 :value 3 :f :write :type :ok :process 0 :error [:a {:b \"c\"}]}",
        ];
        let stream = parse(&maps.join("\n")).unwrap();
        assert_eq!(stream.events.len(), 2);
        assert_eq!(
            (
                stream.file_positions().locate_event(0).line,
                stream.file_positions().locate_event(1).line
            ),
            (1, 3)
        );
        assert_eq!(stream.events[1].time, Some(SimTime::from_ns(8)));

        for text in [
            format!("[{}]", maps.join("\n")),
            format!("( {} )", maps.join(",\n")),
            format!(
                "#a.B [#_ {{:a}} {}] ; the end\n",
                maps.join("\n; [ (\n").replacen('\n', "", 2)
            )
            .replace("; [ (", ""),
            maps.map(|map| format!("#jepsen.history.Op{map}"))
                .join("\n"),
            maps.map(|map| format!("#knossos.op.Op {map}"))
                .join("\n#_ #_ 1 {2 3}"),
            format!("\u{feff}{}\r\n", maps.join("\r\n")),
        ] {
            assert_eq!(
                parse(&text).map(|history| history.events),
                Ok(stream.events.clone()),
                "{text}"
            );
        }
    }

    #[test]
    fn comments_and_discarded_values_are_skipped() {
        let text = "; zero\n\
             ({:process ;one\n 0 #_ :type #_[2 \"]\"] :type :ok, #_#_ :f :cas :f :read :value #_ \
             1 2 #_3} #_ {})";
        let history = parse(text).unwrap();
        assert_eq!(
            (
                &history.events[0].value,
                history.file_positions().locate_event(0).line
            ),
            (&2.into(), 2)
        );
    }

    #[test]
    fn edn_values_become_history_values() {
        let map = |entries: &[(Value, Value)]| Value::Map(Map::new(entries.to_vec()).unwrap());
        let cases = [
            ("nil", Value::Nil),
            ("true", Value::Bool(true)),
            ("-17", (-17).into()),
            ("+5N", 5.into()),
            ("9223372036854775807", i64::MAX.into()),
            (":timed-out", "timed-out".into()),
            (":a/b", "a/b".into()),
            ("sym.bol/x", "sym.bol/x".into()),
            ("-", "-".into()),
            (r#""a\"\\\n\u00e9\ud83d\ude00é""#, "a\"\\\né😀é".into()),
            ("\"two\nlines\"", "two\nlines".into()),
            (
                r"[\a \newline \( \u0041 \é]",
                create_list_value(&["a", "\n", "(", "A", "é"].map(Value::from)),
            ),
            (
                "(1 (2) [])",
                create_list_value(&[
                    1.into(),
                    create_list_value(&[2.into()]),
                    create_list_value(&[]),
                ]),
            ),
            (
                "#{3 1 2}",
                create_list_value(&[1.into(), 2.into(), 3.into()]),
            ),
            (
                "{0 10, 1 20}",
                map(&[(0.into(), 10.into()), (1.into(), 20.into())]),
            ),
            (
                "{:x {:y nil}}",
                map(&[("x".into(), map(&[("y".into(), Value::Nil)]))]),
            ),
            (
                "[[:r :x nil] [:append 1 2]]",
                create_list_value(&[
                    create_list_value(&["r".into(), "x".into(), Value::Nil]),
                    create_list_value(&["append".into(), 1.into(), 2.into()]),
                ]),
            ),
            ("#inst \"2026\"", "2026".into()),
            ("#:ns{:a 1}", map(&[("a".into(), 1.into())])),
        ];

        for (text, expected) in cases {
            assert_eq!(parse_value(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn invalid_value_error_contains_line_and_column() {
        let cases = [
            (
                "1.5",
                "line 1, column 39: expected a whole number, but `1.5` is not a whole number",
            ),
            ("1/2", "`1/2` is not a whole number"),
            ("0x1f", "`0x1f` is not a whole number"),
            ("##NaN", "`##NaN` is not a whole number"),
            ("007", "expected a whole number, found `007`"),
            (
                "9223372036854775808",
                "`9223372036854775808` does not fit into 64 bits",
            ),
            (
                "[1 2",
                "expected a value, or `]` for the `[` of line 1, column 39, found `}`",
            ),
            (
                "[1 2)",
                "column 43: expected a value, or `]` for the `[` of line 1, column 39, found `)`",
            ),
            ("]", "column 39: expected the value of `:value`, found `]`"),
            (
                "\"a",
                "column 39: this string is not terminated: expected `\"`",
            ),
            (r#""\q""#, "column 40: unknown escape `\\q`"),
            (
                r#""\ud800""#,
                "column 40: this half of a surrogate pair is not a character",
            ),
            (r#""\udc00\ud800""#, "this half of a surrogate pair"),
            (r#""\u12""#, "expected four hexadecimal digits"),
            (r"\abc", "unknown character `\\abc`"),
            (":", "expected a name after the `:` of a keyword"),
            ("{1}", "column 39: this map has a key without a value"),
            ("{1 2 1 3}", "column 39: the key 1 occurs twice"),
            (
                "{{} 1}",
                "the key {} contains a map, which is not allowed in a key",
            ),
            ("#{1 2 1}", "column 39: this set contains 1 twice"),
            ("#\"a\"", "expected a set `#{…}` or a tag, found `\"`"),
            ("#", "expected a set `#{…}` or a tag, found `}`"),
            ("", "expected the value of `:value`, found `}`"),
            ("#a", "expected a value, found `}`"),
        ];

        for (text, expected) in cases {
            let error = parse_value(text).unwrap_err();
            assert!(error.contains(expected), "{text}\n{error}");
        }
    }

    #[test]
    fn deep_nesting_is_rejected_without_stack_overflow() {
        for bomb in ["[", "{", "(", "#{", "#_", "#a ", "{[", "#_[", "{:a "] {
            let bomb = bomb.repeat(1 << 17);
            for text in [
                bomb.clone(),
                format!("{{:process 0 :value {bomb}"),
                format!("{{:process :x :value {bomb}"),
            ] {
                assert!(parse(&text).is_err(), "{}", &text[..40]);
            }

            assert!(
                parse_value(&bomb)
                    .unwrap_err()
                    .contains("nested deeper than 64"),
                "{}",
                &bomb[..4]
            );
        }

        let deep = |depth: usize| parse_value(&("[".repeat(depth) + &"]".repeat(depth)));
        assert!(deep(DEPTH_MAX).is_ok() && deep(DEPTH_MAX + 1).is_err());
    }

    #[test]
    fn invalid_file_error_contains_line_and_column() {
        let ok = "{:process 0 :type :ok :f :read :value nil}";
        let cases = [
            (
                format!("[{ok}\n"),
                "line 2, column 1: expected a value, or `]` for the `[` of line 1, column 1, \
                 found the end of the file",
            ),
            (
                format!("[{ok}]\n]"),
                "line 2, column 1: expected the end of the file, found `]`",
            ),
            (
                format!("[{ok} 5]"),
                "column 45: expected an operation `{:type …}`, found `5`",
            ),
            (
                format!("{ok} ["),
                "column 44: expected an operation `{:type …}`, found `[`",
            ),
            (format!("[[{ok}]]"), "column 2: expected an operation"),
            ("#a".into(), "column 3: expected an operation"),
            (
                "{:process 0\n{:process 1}".into(),
                "or an earlier `}` for the `{` of line 1, column 1, found the end of the file",
            ),
            (
                "{:process 0 :type".into(),
                "column 18: expected the value of `:type`, found the end of the file",
            ),
            (
                "{:process 0 :type :okk :f :read}".into(),
                "column 19: unknown type `okk`: expected invoke, ok, fail or info; did you mean \
                 `ok`?",
            ),
            (
                "{:type :okk :f :read :process 0}".into(),
                "column 8: unknown type `okk`",
            ),
            (
                "{:process 0 :type ok}".into(),
                "column 19: expected a keyword such as `:read`, found `o`",
            ),
            (
                "{:process 0 :type :ok :f [1]}".into(),
                "column 26: expected a function such as `:read`, found `[`",
            ),
            (
                "{:process 0 :process 1}".into(),
                "column 13: `process` occurs twice",
            ),
            (
                "{:process -1}".into(),
                "column 11: expected a process, but -1 is negative",
            ),
            (
                "{:process 1.5}".into(),
                "column 11: expected a whole number, but `1.5` is not a whole number",
            ),
            (
                "{:process 99999999999999999999}".into(),
                "does not fit into 64 bits",
            ),
            (
                "{:process 0 :f :read}".into(),
                "column 1: this event has no `type`",
            ),
            (
                format!("{ok}\n{{:type :ok :f :read}}"),
                "line 2, column 1: this event has no `process`, but other events have one",
            ),
            (
                format!("{ok}\n{{:type :ok :process 1}}"),
                "line 2, column 1: this event has no `f`, but other events have one",
            ),
        ];

        for (text, expected) in cases {
            let error = parse(&text).unwrap_err();
            assert!(error.contains(expected), "{text}\n{error}");
        }
    }

    #[test]
    fn porcupine_events_need_a_key() {
        let text = "{:process 0, :type :invoke, :f :put, :key \"x\", :value \"y\"}\n";
        let history = parse_history_with_format(Format::Porcupine, text, false).unwrap();
        assert_eq!(
            (&history.events[0].key, &history.events[0].f),
            (&Some("x".into()), &Function::Put)
        );

        let error = parse_history_with_format(
            Format::Porcupine,
            "\n{:process 0 :type :invoke :f :get}",
            false,
        )
        .unwrap_err();
        assert_eq!(error, "line 2, column 1: this event has no `key`");
    }

    #[test]
    fn independent_option_splits_keys_from_values() {
        let text = "{:process 0 :type :invoke :f :cas :value [:k [1 2]]} {:process 0 :type :ok \
             :f :cas :value [:k [1 2]]}";
        let history = parse_history_with_format(Format::Edn, text, true).unwrap();
        assert_eq!(history.events[1].key, Some("k".into()));
        assert_eq!(history.events[1].value, Value::new_pair(1.into(), 2.into()));
        assert_eq!(parse(text).unwrap().events[0].key, None);
    }

    #[test]
    fn file_may_omit_all_processes_and_functions() {
        let history = parse("{:process 0 :type :invoke :value [[:r 1 nil]]}").unwrap();
        assert_eq!(history.events[0].f, Function::Txn);

        let history = parse(
            "#jepsen.history.Op{:index 0, :time -1, :type :invoke, :process nil, :f nil, :value 1}",
        )
        .unwrap();
        assert_eq!(
            (history.events[0].process, history.events[0].time),
            (0, None)
        );
    }
}
