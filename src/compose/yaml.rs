//! Reads YAML as the library of Docker does, and keeps the line of each value.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::str::Chars;

use yaml_rust2::parser::{Event, Parser, Tag};
use yaml_rust2::scanner::TScalarStyle;

use super::{Place, Problem};
use crate::base::keys::quote_input;
use crate::guest::ExpansionBudget;

/// What a value costs of the budget, beside its text.
pub(super) const BYTES_OF_NODE: usize = 64;
const MAX_DEPTH: usize = 100;

#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) value: Value,
    /// For the value of a key, that of the key.
    pub(super) place: Place,
    /// True after the tag `!override` or `!reset`: an earlier file adds nothing to the value.
    pub(super) replaces: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Value {
    Null,
    /// Also a number or a truth value, as Go prints it.
    Text(String),
    List(Vec<Node>),
    Map(BTreeMap<String, Node>),
}

struct Loader<'a> {
    parser: Parser<Chars<'a>>,
    file: Rc<Path>,
    anchors: BTreeMap<usize, Node>,
    budget: &'a ExpansionBudget,
}

/// Returns each document that is not empty.
pub(super) fn parse(
    text: &str,
    file: &Rc<Path>,
    budget: &ExpansionBudget,
) -> Result<Vec<Node>, Problem> {
    let mut loader = Loader {
        parser: Parser::new_from_str(text),
        file: Rc::clone(file),
        anchors: BTreeMap::new(),
        budget,
    };
    let mut documents = Vec::new();

    loop {
        match loader.read_event()? {
            (Event::StreamEnd, _) => return Ok(documents),
            (Event::StreamStart | Event::DocumentStart | Event::DocumentEnd, _) => {}
            start => {
                documents.extend(Some(loader.read_node(start, 0)?).filter(|node| !node.is_null()));
            }
        }
    }
}

impl Loader<'_> {
    fn read_event(&mut self) -> Result<(Event, Place), Problem> {
        let file = Rc::clone(&self.file);

        match self.parser.next_token() {
            Ok((event, marker)) => Ok((
                event,
                Place {
                    file,
                    line: marker.line(),
                },
            )),
            Err(error) => {
                let line = error.marker().line();
                Err(Place { file, line }.complain(format!("invalid YAML: {}", error.info())))
            }
        }
    }

    fn read_node(&mut self, (event, place): (Event, Place), depth: usize) -> Result<Node, Problem> {
        if depth > MAX_DEPTH {
            return Err(place.complain(format!("expected at most {MAX_DEPTH} levels")));
        }
        (self.budget.spend(BYTES_OF_NODE)).map_err(|why| place.complain(why))?;

        let (value, anchor, tag) = match event {
            Event::Alias(anchor) => {
                let known = self.anchors.get(&anchor);
                let node = known.ok_or_else(|| place.complain("an anchor contains itself"))?;
                if depth + node.count_levels() > MAX_DEPTH {
                    return Err(place.complain(format!("expected at most {MAX_DEPTH} levels")));
                }
                return node.copy(self.budget, &place);
            }
            Event::Scalar(text, TScalarStyle::Plain, anchor, tag) if !has_suffix(&tag, "str") => {
                (read_plain_scalar(text), anchor, tag)
            }
            Event::Scalar(text, _, anchor, tag) => (Value::Text(text), anchor, tag),
            Event::SequenceStart(anchor, tag) => (self.read_list(depth)?, anchor, tag),
            Event::MappingStart(anchor, tag) => (self.read_map(depth)?, anchor, tag),
            _ => return Err(place.complain("invalid YAML: expected a value")),
        };

        let resets = has_suffix(&tag, "reset");
        let node = Node {
            value: if resets { Value::Null } else { value },
            place,
            replaces: resets || has_suffix(&tag, "override"),
        };

        if anchor != 0 {
            let copy = node.copy(self.budget, &node.place)?;
            self.anchors.insert(anchor, copy);
        }
        Ok(node)
    }

    fn read_list(&mut self, depth: usize) -> Result<Value, Problem> {
        let mut items = Vec::new();

        loop {
            match self.read_event()? {
                (Event::SequenceEnd, _) => return Ok(Value::List(items)),
                start => items.push(self.read_node(start, depth + 1)?),
            }
        }
    }

    /// The own keys precede those of `<<`, and there the earlier maps precede the later ones.
    fn read_map(&mut self, depth: usize) -> Result<Value, Problem> {
        let mut own = BTreeMap::new();
        let mut merged = Vec::new();

        loop {
            let key = match self.read_event()? {
                (Event::MappingEnd, _) => break,
                start => self.read_node(start, depth + 1)?,
            };
            let name = key.read_text()?.to_owned();

            let start = self.read_event()?;
            let mut node = self.read_node(start, depth + 1)?;
            node.place = key.place.clone();

            match (&name[..], node.value) {
                ("<<", Value::List(maps)) => merged.extend(maps),
                ("<<", value) => merged.push(Node { value, ..node }),
                (_, value) => {
                    if let Some(first) = own.insert(name.clone(), Node { value, ..node }) {
                        let name = quote_input(&name);
                        let line = first.place.line;
                        return Err(key
                            .place
                            .complain(format!("the line {line} has the key {name} too")));
                    }
                }
            }
        }

        for map in merged {
            for (name, node) in map.read_map()? {
                own.entry(name.clone()).or_insert_with(|| node.clone());
            }
        }
        Ok(Value::Map(own))
    }
}

fn has_suffix(tag: &Option<Tag>, suffix: &str) -> bool {
    tag.as_ref().is_some_and(|tag| tag.suffix == suffix)
}

/// A number reaches a program in another form: `010` as `8`, and `1.10` as `1.1`.
fn read_plain_scalar(text: String) -> Value {
    Value::Text(match &text[..] {
        "" | "~" | "null" | "Null" | "NULL" => return Value::Null,
        "True" | "TRUE" | "False" | "FALSE" => text.to_lowercase(),
        _ => (read_number(&text).or_else(|| read_date(&text))).unwrap_or(text),
    })
}

fn read_number(text: &str) -> Option<String> {
    if !text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)) {
        return None;
    }

    let plain = text.replace('_', "").to_ascii_lowercase();
    let unsigned = plain.strip_prefix(['+', '-']).unwrap_or(&plain);
    let sign = if plain.starts_with('-') { -1 } else { 1 };

    let forms = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)];
    let (digits, radix) = (forms.into_iter())
        .find_map(|(prefix, radix)| Some((unsigned.strip_prefix(prefix)?, radix)))?;
    if let Ok(number) = u64::from_str_radix(digits, radix)
        && !digits.starts_with('+')
    {
        return Some((sign * i128::from(number)).to_string());
    }

    let number: f64 = plain
        .parse()
        .ok()
        .filter(|number: &f64| number.is_finite())?;
    let scientific = format!("{number:e}");
    let (mantissa, exponent) = scientific.split_once('e')?;

    // The verb `%v` of Go has these limits.
    Some(match exponent.parse::<i32>().ok()? {
        -4..21 => number.to_string(),
        exponent => format!("{mantissa}e{exponent:+03}"),
    })
}

fn read_date(text: &str) -> Option<String> {
    let (date, time) = match text.split_once('T') {
        Some((date, time)) => (date, time.strip_suffix('Z')?),
        None => (text, "00:00:00"),
    };

    let form = format!("{date} {time}").replace(|c: char| c.is_ascii_digit(), "0");
    (form == "0000-00-00 00:00:00").then(|| format!("{date} {time} +0000 UTC"))
}

impl Node {
    /// Returns a node in the same line.
    pub(super) fn derive(&self, value: Value) -> Node {
        Node {
            value,
            place: self.place.clone(),
            replaces: false,
        }
    }

    /// `place` asks for the copy.
    pub(super) fn copy(&self, budget: &ExpansionBudget, place: &Place) -> Result<Node, Problem> {
        (budget.spend(self.count_bytes())).map_err(|why| place.complain(why))?;
        Ok(self.clone())
    }

    fn count_bytes(&self) -> usize {
        let count_entry = |(key, node): (&String, &Node)| key.len() + node.count_bytes();

        BYTES_OF_NODE
            + match &self.value {
                Value::Null => 0,
                Value::Text(text) => text.len(),
                Value::List(items) => items.iter().map(Node::count_bytes).sum(),
                Value::Map(entries) => entries.iter().map(count_entry).sum(),
            }
    }

    fn count_levels(&self) -> usize {
        let deepest = match &self.value {
            Value::Null | Value::Text(_) => None,
            Value::List(items) => items.iter().map(Node::count_levels).max(),
            Value::Map(entries) => entries.values().map(Node::count_levels).max(),
        };
        deepest.map_or(0, |levels| levels + 1)
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    /// Returns `None` also for a key without a value.
    pub(super) fn find(&self, key: &str) -> Option<&Node> {
        match &self.value {
            Value::Map(entries) => entries.get(key).filter(|node| !node.is_null()),
            _ => None,
        }
    }

    pub(super) fn find_text(&self, key: &str) -> Result<Option<&str>, Problem> {
        self.find(key).map(Node::read_text).transpose()
    }

    pub(super) fn has_flag(&self, key: &str, wanted: bool) -> bool {
        let words = if wanted {
            ["true", "yes", "on"]
        } else {
            ["false", "no", "off"]
        };
        matches!(self.find_text(key), Ok(Some(text)) if words.contains(&text))
    }

    pub(super) fn read_text(&self) -> Result<&str, Problem> {
        match &self.value {
            Value::Text(text) if !text.contains('\0') => Ok(text),
            _ => Err(self.place.complain("expected a text")),
        }
    }

    /// A single value counts as a list.
    pub(super) fn list_items(&self) -> &[Node] {
        match &self.value {
            Value::List(items) => items,
            Value::Null => &[],
            _ => std::slice::from_ref(self),
        }
    }

    pub(super) fn read_texts(&self) -> Result<Vec<String>, Problem> {
        let items = self.list_items().iter();
        items
            .map(|item| item.read_text().map(str::to_owned))
            .collect()
    }

    pub(super) fn read_map(&self) -> Result<&BTreeMap<String, Node>, Problem> {
        match &self.value {
            Value::Map(entries) => Ok(entries),
            _ => Err(self.place.complain("expected keys with values")),
        }
    }

    /// Lists the keys and the values of the map `key`, if that exists.
    pub(super) fn list_entries(&self, key: &str) -> Result<Vec<(&String, &Node)>, Problem> {
        let entries = self.find(key).map(Node::read_map).transpose()?;
        Ok(entries.into_iter().flatten().collect())
    }
}
