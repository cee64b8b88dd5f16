//! The names, types, defaults and documentation of scenario keys.
//!
//! Each module declares its own keys. The scenario reader and the documentation use the
//! declarations.
//!
//! A new key with a literal default changes the fingerprint of every scenario that has the section
//! of the key. atropos then reports that the settings of stored results have changed.

mod command;
pub(crate) mod declare;
mod kind;
mod moment;
mod target;
mod text;
mod value;

use super::SimDuration;
pub(crate) use crate::{choices, settings};
pub use command::{AdminArguments, AdminCommand, AdminRequest};
pub(crate) use declare::keys;
pub use declare::{HasDefaultRange, SettingType};
#[doc(hidden)]
pub use declare::{concatenate_slices, strip_leading_space};
pub use kind::{KeyKind, ScenarioItem};
pub use moment::{Moment, MomentCondition};
pub use target::Target;
pub(crate) use text::quote_input;
pub use text::{
    DURATION_UNITS, format_duration_limit, format_exact_duration, parse_duration, shorten_text,
};
pub use value::{KeyProblem, ReferencedFile, SettingValue, Settings};

#[derive(Clone, Copy, Debug)]
pub struct Section {
    /// The name of the TOML table, such as `network`. The top level of the scenario file has an
    /// empty name.
    pub name: &'static str,
    pub doc: &'static str,
    pub keys: &'static [Key],
}

#[derive(Clone, Copy, Debug)]
pub struct Key {
    pub name: &'static str,
    pub kind: KeyKind,
    /// The default value of the key, written as TOML.
    pub default: Option<&'static str>,
    pub doc: &'static str,
    pub since: &'static str,
}

impl Key {
    pub const fn new(name: &'static str, kind: KeyKind, doc: &'static str) -> Self {
        Key {
            name,
            kind,
            default: None,
            doc,
            since: "0.1",
        }
    }

    /// Sets the default to a TOML value. A string includes its quotes, as in `"50ms"`.
    pub const fn with_default(self, toml: &'static str) -> Self {
        Key {
            default: Some(toml),
            ..self
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CheckSpec {
    pub name: &'static str,
    pub doc: &'static str,
}

/// A planted bug is an intentional protocol error that the checks must find.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BugSwitch {
    /// The name of the planted bug, such as `raft/vote-not-persisted`.
    pub name: &'static str,
    pub doc: &'static str,
}

/// A protocol setting that swarm testing varies.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Variation {
    pub key: &'static str,
    /// The values from which swarm testing selects, each with the same probability.
    pub values: &'static [VariedValue],
    /// The protocol does not tolerate the faults in `unless` while the setting has one of the
    /// `values`.
    pub unless: &'static [&'static str],
    /// In runs with one of the `requiring_faults`, swarm testing always selects one of the
    /// `values`.
    pub requiring_faults: &'static [&'static str],
    /// In runs with one of the `excluded_faults`, swarm testing never varies the setting.
    pub excluded_faults: &'static [&'static str],
}

impl Variation {
    pub const fn new(key: &'static str, values: &'static [VariedValue]) -> Self {
        Variation {
            key,
            values,
            unless: &[],
            requiring_faults: &[],
            excluded_faults: &[],
        }
    }
}

/// The entry of [`Variation::unless`] for links that can reorder messages.
pub const REORDERED_MESSAGES: &str = "overtaking";

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum VariedValue {
    Flag(bool),
    Count(u64),
    Word(&'static str),
    Duration(SimDuration),
    /// A value that is valid only together with certain values of other settings.
    With(&'static VariedValue, &'static [(&'static str, VariedValue)]),
    /// A value that reveals bugs mainly together with certain kinds of fault. In seeds with faults
    /// at critical moments, swarm testing adds each of these kinds with the probability 1/2.
    WithFaults(&'static VariedValue, &'static [&'static str]),
}

impl VariedValue {
    pub const fn duration_from_ms(ms: u64) -> Self {
        VariedValue::Duration(SimDuration::from_ms(ms))
    }

    /// Sets `key` to this value, and sets all other keys that the value requires.
    pub fn store_value_in_settings(self, key: &'static str, settings: &mut Settings) {
        let value = match self {
            VariedValue::Flag(flag) => SettingValue::Bool(flag),
            VariedValue::Count(count) => SettingValue::Count(count),
            VariedValue::Word(word) => SettingValue::Text(word.to_owned()),
            VariedValue::Duration(duration) => SettingValue::Duration(duration),
            VariedValue::WithFaults(value, _) => {
                return value.store_value_in_settings(key, settings);
            }
            VariedValue::With(value, others) => {
                value.store_value_in_settings(key, settings);
                return others
                    .iter()
                    .for_each(|(key, value)| value.store_value_in_settings(key, settings));
            }
        };

        settings.insert_setting(key, value);
    }
}
