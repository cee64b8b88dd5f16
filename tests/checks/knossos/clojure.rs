//! EDN values with Clojure's equality, and a parser for the output of `atropos export`. The parser
//! is independent of the one in atropos, so that the tests do not share its bugs.

use std::collections::{BTreeMap, BTreeSet};

/// An EDN value. As in Clojure, a keyword differs from a string, and a set from a vector.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Edn {
    Nil,
    Bool(bool),
    Int(i64),
    Str(String),
    Keyword(String),
    Vector(Vec<Edn>),
    Set(BTreeSet<Edn>),
    Map(BTreeMap<Edn, Edn>),
}

impl Edn {
    pub(crate) fn keyword(name: &str) -> Edn {
        Edn::Keyword(name.to_owned())
    }

    /// `(get map key)`, where `key` is a keyword.
    pub(crate) fn get(&self, key: &str) -> &Edn {
        match self {
            Edn::Map(map) => map.get(&Edn::keyword(key)).unwrap_or(&Edn::Nil),
            other => panic!("not a map: {other:?}"),
        }
    }
}

/// Parses all values in `text`.
pub(crate) fn read_all(text: &str) -> Vec<Edn> {
    let mut rest = text;
    let mut values = Vec::new();
    while let Some(value) = read(&mut rest) {
        values.push(value);
    }
    assert!(rest.is_empty(), "unread: {rest}");
    values
}

/// Parses the next value. Returns `None` at a closing bracket or the end of the text.
fn read(rest: &mut &str) -> Option<Edn> {
    *rest = rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
    if let Some(inside) = rest.strip_prefix("#{") {
        let values = items(inside, '}', rest);
        let set: BTreeSet<Edn> = values.iter().cloned().collect();
        assert_eq!(
            set.len(),
            values.len(),
            "Clojure rejects duplicate elements in a set: {values:?}"
        );
        return Some(Edn::Set(set));
    }

    match rest.chars().next()? {
        ']' | '}' => None,
        '[' => Some(Edn::Vector(items(&rest[1..], ']', rest))),
        '{' => {
            let values = items(&rest[1..], '}', rest);
            let pairs: BTreeMap<Edn, Edn> = values
                .chunks(2)
                .map(|pair| (pair[0].clone(), pair[1].clone()))
                .collect();
            assert_eq!(
                2 * pairs.len(),
                values.len(),
                "Clojure rejects duplicate keys in a map: {values:?}"
            );

            Some(Edn::Map(pairs))
        }
        '"' => {
            let end = rest[1..].find('"').expect("the end of a string") + 1;
            let text = rest[1..end].to_owned();
            assert!(!text.contains('\\'), "escapes are not supported");
            *rest = &rest[end + 1..];
            Some(Edn::Str(text))
        }
        _ => {
            let end = rest
                .find(|c: char| c.is_whitespace() || ",[]{}\"".contains(c))
                .unwrap_or(rest.len());
            let (token, after) = rest.split_at(end);
            *rest = after;

            Some(match token {
                "nil" => Edn::Nil,
                "true" => Edn::Bool(true),
                "false" => Edn::Bool(false),
                _ => match token.strip_prefix(':') {
                    Some(name) => Edn::keyword(name),
                    None => Edn::Int(
                        token
                            .parse()
                            .unwrap_or_else(|_| panic!("not a number: {token}")),
                    ),
                },
            })
        }
    }
}

/// Parses the values up to the bracket `close`, and moves `rest` behind it.
fn items<'t>(inside: &'t str, close: char, rest: &mut &'t str) -> Vec<Edn> {
    let mut inside = inside;
    let mut values = Vec::new();
    while let Some(value) = read(&mut inside) {
        values.push(value);
    }
    *rest = inside
        .strip_prefix(close)
        .unwrap_or_else(|| panic!("expected {close}: {inside}"));
    values
}
