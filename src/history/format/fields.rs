//! Parses the fields of one event, in any history format.
//!
//! Only errors in events of clients are reported. [`ParsedEvent`] stores errors until the end of an
//! event, because the process may be the last field.

use std::ops::Range;

use super::steps::{ListParser, pack_steps};
use crate::base::SimTime;
use crate::history::packed::{PackedSteps, pad_short_reads};
use crate::history::place::{ParseError, ParseResult, excerpt, reject_at, suggest_similar_name};
use crate::history::{Event, Function, Kind, Map, Text, Value};

/// The variants have the order in which atropos writes the fields of an event.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Field {
    Process,
    Type,
    F,
    Key,
    Value,
    Time,
    Index,
    Final,
    Other,
}

impl Field {
    pub(super) fn name(self) -> &'static str {
        static NAMES: [&str; 9] = [
            "process", "type", "f", "key", "value", "time", "index", "final?", "",
        ];
        NAMES[self as usize]
    }

    pub(super) fn parse(name: &str) -> Field {
        use Field::{F, Final, Index, Key, Process, Time, Type, Value};
        let known = [Process, Type, F, Key, Value, Time, Index, Final];
        known
            .into_iter()
            .find(|field| field.name() == name)
            .unwrap_or(Field::Other)
    }

    /// Returns the bit that marks a field as read, or 0 for fields that an event may contain
    /// several times.
    const fn presence_bit(self) -> u8 {
        if matches!(self, Field::Index | Field::Final | Field::Other) {
            0
        } else {
            1 << self as u8
        }
    }

    pub(super) fn describe_missing_field(self) -> String {
        format!("this event has no `{}`", self.name())
    }
}

pub(super) trait FieldParser {
    /// Returns the offset of the next token. The caller can change this offset to parse a token
    /// again.
    fn position(&mut self) -> &mut usize;

    fn skip_value(&mut self) -> ParseResult;
    fn parse_value(&mut self) -> ParseResult<Value>;

    /// Returns `None` for nil.
    fn parse_process(&mut self) -> ParseResult<Option<ProcessId>>;

    fn parse_type(&mut self) -> ParseResult<Kind>;

    /// Returns `None` for nil.
    fn parse_function(&mut self) -> ParseResult<Option<Function>>;

    /// Returns the result of [`parse_decimal_number`], or `None` for values that are not numbers.
    fn parse_number(&mut self) -> ParseResult<Option<(u64, u32)>>;
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum ProcessId {
    Number(u64),
    Name(Text),
}

impl ProcessId {
    /// A name such as `"7"` becomes the process number 7.
    pub(super) fn parse(name: &str) -> ProcessId {
        let number = name
            .parse()
            .ok()
            .filter(|&number: &u64| number < 1 << 63 && number.to_string() == name);
        number.map_or_else(|| ProcessId::Name(name.into()), ProcessId::Number)
    }
}

/// Returns the integer part and the fraction (in billionths) of a number, or `None` for a negative
/// number.
pub(super) fn parse_decimal_number(token: &str) -> Option<(u64, u32)> {
    let has_digits =
        |(_, fraction): &(&str, &str)| fraction.bytes().all(|byte| byte.is_ascii_digit());
    if let Some((whole, fraction)) = token.split_once('.').filter(has_digits) {
        let nine: String = fraction
            .chars()
            .chain("000000000".chars())
            .take(9)
            .collect();
        return Some((whole.parse().ok()?, nine.parse().ok()?));
    }

    // Only the float parser accepts an exponent, as in `1e9`.
    let number = token
        .parse::<f64>()
        .ok()
        .filter(|number| (0.0..1e19).contains(number))?;
    Some((
        token.parse().unwrap_or(number as u64),
        (number.fract() * 1e9) as u32,
    ))
}

/// Returns the value that stands for a number which is no 64-bit integer.
pub(crate) fn wrap_number(digits: &str) -> Value {
    let map = Map::new(vec![("number".into(), digits.into())]);
    Value::Map(map.expect("a single text is a valid key"))
}

/// Returns the digits of a value from [`wrap_number`].
pub(crate) fn unwrap_number(value: &Value) -> Option<&str> {
    let Value::Map(map) = value else {
        return None;
    };

    match &map[..] {
        [(Value::Text(key), Value::Text(digits))] if &**key == "number" => {
            let is_number = digits.parse::<i64>().is_err() && digits.parse::<f64>().is_ok();
            is_number.then_some(&**digits)
        }
        _ => None,
    }
}

pub(super) struct ParsedEvent {
    pub(super) start: usize,
    /// Bit mask of the fields that the event contains.
    given: u8,
    pub(super) errors: Vec<(Field, Box<ParseError>)>,
    /// An event without the field `f` is a transaction (`txn`).
    pub(super) event: Event,
    /// The packed micro-operations, which stand for the value of `event`.
    pub(super) steps: Option<Range<u32>>,
    pub(super) has_process: bool,
    pub(super) has_f: bool,
    pub(super) process_name: Option<Text>,
    /// The fractional part of the event's time, in billionths of the time unit.
    pub(super) fraction: u32,
    pub(super) jepsen_index: Option<u32>,
    /// Jepsen marks the reads after the last fault with `:final? true`.
    pub(super) is_final: bool,
}

impl ParsedEvent {
    #[inline]
    pub(super) fn new(start: usize) -> Self {
        let event = Event {
            process: 0,
            kind: Kind::Invoke,
            f: Function::Txn,
            key: None,
            value: Value::Nil,
            time: None,
        };

        ParsedEvent {
            start,
            given: 0,
            errors: Vec::new(),
            event,
            steps: None,
            has_process: false,
            has_f: false,
            process_name: None,
            fraction: 0,
            jepsen_index: None,
            is_final: false,
        }
    }

    /// The packed steps of the event's block now begin at the index `start`.
    #[inline]
    pub(super) fn move_steps(&mut self, start: u32) {
        if let Some(steps) = &mut self.steps {
            *steps = start + steps.start..start + steps.end;
        }
    }

    /// Like [`ParsedEvent::read`], but stores a value of micro-operations in `packed`.
    #[inline]
    pub(super) fn read_or_pack(
        &mut self,
        field: Field,
        at: usize,
        parser: &mut impl ListParser,
        packed: Option<&mut PackedSteps>,
    ) -> ParseResult {
        if field == Field::Value
            && let Some(packed) = packed
            && self.given & field.presence_bit() == 0
            && let Some(steps) = pack_steps(parser, packed)
        {
            self.given |= field.presence_bit();
            self.steps = Some(steps);
            return Ok(());
        }

        self.read(field, at, parser)
    }

    #[inline]
    pub(super) fn read(
        &mut self,
        field: Field,
        at: usize,
        parser: &mut impl FieldParser,
    ) -> ParseResult {
        if self.given & field.presence_bit() != 0 {
            return reject_at(at, format!("`{}` occurs twice", field.name()));
        }

        self.given |= field.presence_bit();
        let start = *parser.position();
        match self.parse_value_of_field(field, parser) {
            Ok(()) => Ok(()),
            Err(error) => self.skip_invalid_field(error, field, start, parser),
        }
    }

    #[inline]
    fn parse_value_of_field(&mut self, field: Field, parser: &mut impl FieldParser) -> ParseResult {
        match field {
            Field::Process => self.set_process(parser.parse_process()?),
            Field::Type => self.event.kind = parser.parse_type()?,
            Field::F => {
                let f = parser.parse_function()?;
                self.has_f = f.is_some();
                self.event.f = f.unwrap_or(Function::Txn);
            }
            Field::Key => {
                let key = parser.parse_value()?;
                self.event.key = (!key.is_nil()).then_some(key);
            }
            Field::Value => self.event.value = parser.parse_value()?,
            Field::Time => {
                let time = parser.parse_number()?;
                self.event.time = time.map(|(whole, _)| SimTime::from_ns(whole));
                self.fraction = time.map_or(0, |(_, billionths)| billionths);
            }
            Field::Index => {
                let number = parser.parse_number()?;
                self.jepsen_index = number.and_then(|(whole, _)| u32::try_from(whole).ok());
            }
            Field::Final => self.is_final = parser.parse_value()? == Value::Bool(true),
            Field::Other => parser.skip_value()?,
        }

        Ok(())
    }

    pub(super) fn set_process(&mut self, process: Option<ProcessId>) {
        self.has_process = process.is_some();
        match process {
            Some(ProcessId::Number(number)) => self.event.process = number,
            Some(ProcessId::Name(name)) => self.process_name = Some(name),
            None => {}
        }
    }

    #[cold]
    fn skip_invalid_field(
        &mut self,
        error: Box<ParseError>,
        field: Field,
        start: usize,
        parser: &mut impl FieldParser,
    ) -> ParseResult {
        *parser.position() = start;
        if field == Field::Process
            && let Ok(Some((number, 0))) = parser.parse_number()
            && i64::try_from(number).is_ok()
        {
            // If some events have no process, pandas writes the process 1 as `1.0`.
            self.set_process(Some(ProcessId::Number(number)));
            return Ok(());
        }

        if field == Field::Final {
            return parser.skip_value();
        }
        if matches!(field, Field::Process | Field::Index | Field::Other) {
            return Err(error);
        }
        if parser.skip_value().is_err() {
            let earlier = self.errors.iter().find(|(field, _)| *field != Field::Value);
            return Err(earlier.map_or(error, |(_, earlier)| earlier.clone()));
        }

        self.errors.push((field, error));
        Ok(())
    }

    /// Rejects an invalid event if its process has a number, because only clients have numbers.
    #[inline]
    pub(super) fn validate_event(mut self) -> ParseResult<Self> {
        if self.given & Field::Type.presence_bit() == 0 {
            self.errors
                .push((Field::Type, self.create_missing_field_error(Field::Type)));
        }

        pad_short_reads(self.event.kind, &self.event.f, &mut self.event.value);

        match self.first_error_to_report() {
            Some(error) if self.process_name.is_none() => Err(error),
            _ => Ok(self),
        }
    }

    pub(super) fn has_field_error(&self, field: Field) -> bool {
        self.errors.iter().any(|(other, _)| *other == field)
    }

    /// A nemesis may log an `info` event with any function, so `info` does not identify a client.
    pub(super) fn is_known_client_event(&self) -> bool {
        let is_known =
            !matches!(self.event.f, Function::Other(_)) && !self.has_field_error(Field::F);
        self.event.kind != Kind::Info && !self.has_field_error(Field::Type) && is_known
    }

    /// Ignores an invalid value of a `fail` or `info` event, which is often an error message.
    pub(super) fn first_error_to_report(&self) -> Option<Box<ParseError>> {
        let value_matters = matches!(self.event.kind, Kind::Invoke | Kind::Ok);
        let relevant = self
            .errors
            .iter()
            .find(|(field, _)| *field != Field::Value || value_matters);
        relevant.map(|(_, error)| error.clone())
    }

    #[cold]
    pub(super) fn create_missing_field_error(&self, field: Field) -> Box<ParseError> {
        Box::new(ParseError {
            offset: self.start,
            message: field.describe_missing_field(),
        })
    }
}

pub(super) fn parse_event_type(name: &str, start: usize) -> ParseResult<Kind> {
    let Some(kind) = Kind::from_name(name) else {
        let found = excerpt(name);
        let hint = suggest_similar_name(&found, &Kind::NAMES);
        return reject_at(
            start,
            format!("unknown type `{found}`: expected invoke, ok, fail or info{hint}"),
        );
    };
    Ok(kind)
}
