//! Reads the clauses of an attribute `#[draw]`. Like the default of a key, they are TOML.

use toml::de::DeValue;

use super::KeyDraw;
use crate::base::keys::{
    Key, KeyKind, REORDERED_MESSAGES, SLOW_NETWORK, SLOW_ROUND_TRIPS, SettingValue, Variation,
};
use crate::faults::KINDS;
use crate::scenario::ProtocolSpec;
use crate::scenario::decode::{Value, parse_default_value};
use crate::scenario::sections::MAX_NODES;

const CLAUSES: [&str; 14] = [
    "values",
    "never",
    "chance",
    "usual",
    "extreme",
    "lossy",
    "with",
    "needs",
    "unless",
    "only",
    "injects",
    "required_by",
    "favours",
    "moments",
];

/// The conditions that `unless` can name beside the kinds of fault.
const CONDITIONS: [&str; 3] = [REORDERED_MESSAGES, SLOW_NETWORK, SLOW_ROUND_TRIPS];

#[derive(Debug)]
pub(crate) enum DrawProblem {
    /// The text has not the `expected` form.
    Form {
        expected: &'static str,
        found: String,
    },
    /// `what` is a noun such as `key`.
    Name {
        what: &'static str,
        found: String,
        known: Vec<&'static str>,
    },
    Value {
        key: &'static str,
        kind: KeyKind,
        found: String,
    },
}

/// Returns `None` if `variation` is no declared draw. `keys` are those of its section.
pub(crate) fn read_declared_draw(
    variation: &Variation,
    keys: &[Key],
    protocol: &ProtocolSpec,
) -> Option<Result<KeyDraw, DrawProblem>> {
    // `stringify!` breaks long lines at any token.
    let text = format!("{{ {} }}", variation.clauses()?.replace('\n', " "));
    let reader = ClauseReader {
        text: &text,
        keys,
        protocol,
    };

    Some(reader.read_draw(variation.key))
}

struct ClauseReader<'a> {
    text: &'a str,
    keys: &'a [Key],
    protocol: &'a ProtocolSpec,
}

impl ClauseReader<'_> {
    fn read_draw(&self, name: &str) -> Result<KeyDraw, DrawProblem> {
        let reject = |expected| DrawProblem::Form {
            expected,
            found: self.text.to_owned(),
        };

        let key = self.find_key(name)?;
        let clauses = DeValue::parse(self.text)
            .map_err(|_| reject("clauses such as `values = [1, 2], chance = 0.5`"))?;

        let mut draw = KeyDraw::new(key.name, Vec::new());
        for (clause, value) in self.list_entries(&clauses)? {
            self.read_clause(
                find_name("clause", clause, &CLAUSES)?,
                value,
                key,
                &mut draw,
            )?;
        }

        if draw.values.is_empty() && draw.never.is_none() {
            return Err(reject("`values` or `never`"));
        }
        Ok(draw)
    }

    fn read_clause(
        &self,
        clause: &'static str,
        value: &Value<'_>,
        key: &Key,
        draw: &mut KeyDraw,
    ) -> Result<(), DrawProblem> {
        let faults: Vec<&str> = KINDS.iter().map(|kind| kind.name).collect();
        let read_faults = || self.read_names("fault", value, &faults);
        let read_as = |kind| self.read_value(&Key::new(clause, kind, ""), value);

        match clause {
            "values" => draw.values = self.read_values(key, value)?,
            "never" => draw.never = Some(self.read_text(value)?.to_owned()),
            "chance" => {
                if let SettingValue::Probability(chance) = read_as(KeyKind::Probability)? {
                    draw.chance = chance;
                }
            }
            "usual" => draw.usual = Some(self.read_value(key, value)?),
            "extreme" => draw.is_extreme = read_as(KeyKind::Bool)? == SettingValue::Bool(true),
            "lossy" => draw.is_lossy = read_as(KeyKind::Bool)? == SettingValue::Bool(true),
            "with" => {
                for (name, value) in self.list_entries(value)? {
                    let other = self.find_key(name)?;
                    draw.with
                        .insert_setting(other.name, self.read_value(other, value)?);
                }
            }
            "needs" => {
                for (name, value) in self.list_entries(value)? {
                    let other = self.find_key(name)?;
                    draw.needs
                        .push((other.name, self.read_values(other, value)?));
                }
            }
            "unless" => {
                let known = [&faults[..], &CONDITIONS].concat();
                draw.unless.extend(self.read_names("fault", value, &known)?);
            }
            "only" => {
                let tolerated = read_faults()?;
                let others = faults.iter().filter(|kind| !tolerated.contains(kind));
                draw.unless.extend(others);
            }
            "injects" => draw.injects = read_faults()?,
            "required_by" => draw.required_by = read_faults()?,
            "favours" => draw.favours = read_faults()?,
            "moments" => {
                let known: Vec<&str> = self.protocol.list_moments().map(|one| one.name).collect();
                draw.moments = self.read_names("moment", value, &known)?;
            }
            _ => unreachable!("each clause has an arm"),
        }
        Ok(())
    }

    fn find_key(&self, name: &str) -> Result<&Key, DrawProblem> {
        let found = self.keys.iter().find(|key| key.name == name);
        found.ok_or_else(|| DrawProblem::Name {
            what: "key",
            found: name.to_owned(),
            known: self.keys.iter().map(|key| key.name).collect(),
        })
    }

    fn read_value(&self, key: &Key, value: &Value<'_>) -> Result<SettingValue, DrawProblem> {
        let text = &self.text[value.span()];
        parse_default_value(key, text, MAX_NODES).ok_or_else(|| DrawProblem::Value {
            key: key.name,
            kind: key.kind,
            found: text.to_owned(),
        })
    }

    fn read_values(&self, key: &Key, list: &Value<'_>) -> Result<Vec<SettingValue>, DrawProblem> {
        let items = self.list_items(list)?.iter();
        items.map(|value| self.read_value(key, value)).collect()
    }

    fn read_names(
        &self,
        what: &'static str,
        list: &Value<'_>,
        known: &[&'static str],
    ) -> Result<Vec<&'static str>, DrawProblem> {
        let items = self.list_items(list)?.iter();
        items
            .map(|name| find_name(what, self.read_text(name)?, known))
            .collect()
    }

    fn read_text<'v>(&self, value: &'v Value<'_>) -> Result<&'v str, DrawProblem> {
        let text = value.get_ref().as_str();
        text.ok_or_else(|| self.reject(value, "a text in quotes"))
    }

    /// A single value stands for a list with that value.
    fn list_items<'v, 't>(&self, list: &'v Value<'t>) -> Result<&'v [Value<'t>], DrawProblem> {
        match list.get_ref().as_array() {
            Some(items) if items.is_empty() => Err(self.reject(list, "at least one value")),
            Some(items) => Ok(&items[..]),
            None => Ok(std::slice::from_ref(list)),
        }
    }

    fn list_entries<'v, 't>(
        &self,
        table: &'v Value<'t>,
    ) -> Result<Vec<(&'v str, &'v Value<'t>)>, DrawProblem> {
        let Some(entries) = table.get_ref().as_table() else {
            return Err(self.reject(table, "a table such as `{ key = 1 }`"));
        };

        Ok(entries
            .iter()
            .map(|(name, value)| (name.get_ref().as_ref(), value))
            .collect())
    }

    fn reject(&self, value: &Value<'_>, expected: &'static str) -> DrawProblem {
        DrawProblem::Form {
            expected,
            found: self.text[value.span()].to_owned(),
        }
    }
}

fn find_name(
    what: &'static str,
    name: &str,
    known: &[&'static str],
) -> Result<&'static str, DrawProblem> {
    let found = known.iter().copied().find(|one| *one == name);
    found.ok_or_else(|| DrawProblem::Name {
        what,
        found: name.to_owned(),
        known: known.to_vec(),
    })
}
