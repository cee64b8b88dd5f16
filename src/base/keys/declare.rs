//! Macros that declare scenario keys.

use std::convert::Infallible;

use super::{KeyKind, Settings, Target, parse_duration};
use crate::base::{Latency, NodeId, Probability, SimDuration};

/// Declares a struct with the settings of a protocol. Each field contains the value of a scenario
/// key. The section `settings` of [`protocol!`](crate::protocol!) has the same fields.
///
/// ```
/// use atropos::{base::keys::Settings, prelude::*};
///
/// settings! {
///     #[derive(Clone)]
///     struct LockConfig {
///         /// After this time, a lock becomes free.
///         lease: SimDuration = "2s", KeyKind::TIMEOUT;
///         /// Nodes that can grant a lock.
///         granted_by: Granting = "leader";
///     }
///     fn read(settings: &Settings) -> Self;
/// }
///
/// choices! {
///     enum Granting {
///         /// Only the leader.
///         Leader = "leader",
///         /// Every node.
///         AnyNode = "any-node",
///     }
/// }
///
/// assert_eq!(LockConfig::KEYS[0].doc, "After this time, a lock becomes free.");
/// let config = LockConfig::read(&Settings::default());
/// assert_eq!((config.lease, config.granted_by), (SimDuration::from_secs(2), Granting::Leader));
/// ```
///
/// Further forms of a field:
///
/// ```text
/// sync as disk: Latency = "1ms";                               // key `disk` for the field `sync`
/// #[since("0.2")] sync: Latency = "1ms";                       // key `sync`, since version 0.2
/// size: u32 = 5, KeyKind::count(1..=9, "nodes");               // number of nodes from 1 to 9, by default 5
/// sync: Latency = Latency::ZERO, KeyKind::Latency, "\"1ms\"";  // by default 1 ms in scenarios, but 0 in code
/// limit: Option<u64> = None, KeyKind::count(1..=9, "nodes");   // key without a default
/// size: u32 => nodes;                                          // always the value `nodes`, without a key
/// mix: Mix => Mix::read(settings), Mix::KEYS;                  // struct `Mix` with its own scenario keys
/// ```
///
/// A default can depend on earlier fields or function arguments. The documentation omits computed
/// defaults.
///
/// # Draws
///
/// Swarm testing draws a key that the scenario does not set. It tries all flags and
/// words, small values of each count with a default of at least 8, and 75 % or 150 % of all
/// durations together. It omits values that the validation of the protocol rejects. Attributes
/// after the doc comment replace that rule for their key:
///
/// ```
/// use atropos::prelude::*;
///
/// settings! {
///     struct StoreConfig {
///         /// If true, the leader answers reads alone.
///         #[draw(values = [true], unless = ["step_clock"], favours = ["partition"])]
///         leases: bool = false;
///         /// If false, responses do not wait for the disk.
///         #[draw(never = "a crash then loses writes")]
///         sync: bool = true;
///     }
///     fn read(settings: &Settings) -> Self;
/// }
///
/// assert_eq!(StoreConfig::DRAWS[1].key, "sync");
/// ```
///
/// [`protocol!`](crate::protocol!) finds the attributes. Without that macro, pass `DRAWS` to
/// [`with_variations`](crate::run::Protocol::with_variations). `docs/reference/draws.md` lists all
/// clauses.
#[macro_export]
macro_rules! settings {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $Config:ident {
            $(
                $(#[doc = $doc:literal])+
                $(#[since($since:literal)])?
                $(#[draw($($clause:tt)*)])*
                $field_visibility:vis $field:ident $(as $key:ident)?: $type:ty
                $(= $default:expr $(, $kind:expr $(, $toml:literal)?)?)?
                $(=> $value:expr $(, $keys:expr)?)?;
            )+
        }
        $(#[$read_attribute:meta])*
        $read_visibility:vis fn $read:ident($settings:ident: &Settings $(, $argument:ident: $of:ty)*) -> Self;
    ) => {
        $(#[$attribute])*
        $visibility struct $Config {
            $($(#[doc = $doc])+ $field_visibility $field: $type,)+
        }

        impl $Config {
            /// Lists the scenario keys of all fields.
            $visibility const KEYS: &'static [$crate::base::keys::Key] = {
                use $crate::base::keys;
                $crate::concat_slices![$(
                    $crate::settings!(
                        @keys [$($key)? $field] [$($since)? "0.1"] concat!($($doc),+), $type
                        $(= $default $(, $kind $(, $toml)?)?)? $(=> $value $(, $keys)?)?
                    )
                ),+]
            };

            /// Lists the attributes `#[draw]` of all fields.
            #[allow(dead_code, reason = "only the keys of some sections are drawn")]
            $visibility const DRAWS: &'static [$crate::base::keys::Variation] = {
                use $crate::base::keys;
                $crate::protocol!(
                    @join keys::Variation::new("", &[]);
                    $($crate::settings!(@draws [$($key)? $field] $([$($clause)*])*)),+
                )
            };

            /// Reads each field from its key in `settings`. A missing key gives the default.
            ///
            $(#[$read_attribute])*
            $read_visibility fn $read($settings: &$crate::base::keys::Settings $(, $argument: $of)*) -> Self {
                use $crate::base::keys;
                $(let $field: $type = $crate::settings!(
                    @value $settings [$($key)? $field] $type
                    $(= $default $(, $kind $(, $toml)?)?)? $(=> $value $(, $keys)?)?
                );)+
                $Config { $($field),+ }
            }
        }
    };

    // Lists the scenario keys of a struct field. The field `sync as disk` has the key `disk`, not
    // `sync`.
    (@keys [$key:ident $($field:ident)?] [$since:literal $($first:literal)?] $doc:expr, $type:ty
        = $default:expr $(, $kind:expr $(, $toml:literal)?)?) => {
        &[keys::Key {
            name: stringify!($key),
            kind: $crate::settings!(@kind $type $(, $kind)?),
            default: $crate::settings!(@toml $default $($(, $toml)?)?),
            doc: keys::strip_leading_space($doc),
            since: $since,
        }]
    };
    (@keys $key:tt $since:tt $doc:expr, $type:ty => $value:expr) => { &[] as &[keys::Key] };
    (@keys $key:tt $since:tt $doc:expr, $type:ty => $value:expr, $keys:expr) => { $keys };
    (@draws [$key:ident $($field:ident)?] $([$($clause:tt)*])*) => {
        &const {
            [$(keys::Variation::declare_draw(stringify!($key), stringify!($($clause)*))),*]
        } as &[keys::Variation]
    };
    (@kind $type:ty) => { <$type as keys::HasDefaultRange>::KIND };
    (@kind $type:ty, $kind:expr) => { $kind };
    (@toml $default:literal) => { Some(stringify!($default)) };
    (@toml $default:expr) => { None };
    (@toml $default:expr, $toml:literal) => { Some($toml) };

    (@value $settings:ident [$key:ident $($field:ident)?] $type:ty = $default:expr $(, $kind:expr)*) => {
        match <$type as keys::SettingType>::get($settings, stringify!($key)) {
            Some(value) => value,
            None => $crate::settings!(@default $type, $default),
        }
    };
    (@value $settings:ident $key:tt $type:ty => $value:expr $(, $keys:expr)?) => { $value };
    (@default $type:ty, $default:literal) => { <$type as keys::SettingType>::from_literal($default) };
    (@default $type:ty, $default:expr) => { $default };

    ($($other:tt)*) => {
        compile_error!(
            "each setting needs a doc comment, a type, a default and a semicolon, as in:
    /// Interval between heartbeats.
    heartbeat: SimDuration = \"50ms\", KeyKind::TIMEOUT;
In `settings!`, `fn read(settings: &Settings) -> Self;` must follow the struct."
        );
    };
}

/// Declares a list of scenario keys, such as `seed = 0, KeyKind::Seed;` for a seed with the
/// default 0.
macro_rules! keys {
    ($($(#[doc = $doc:literal])+ $(#[since($since:literal)])? $key:ident = $default:tt, $kind:expr;)+) => {{
        use $crate::base::keys::{Key, declare};
        &const { [$(Key {
            default: keys!(@toml $default),
            $(since: $since,)?
            ..Key::new(stringify!($key), $kind, declare::strip_leading_space(concat!($($doc),+)))
        }),+] }
    }};
    (@toml None) => { None };
    (@toml $default:tt) => { Some(stringify!($default)) };
}

/// Declares the draws of keys that are no fields of [`settings!`](crate::settings!), such as
/// `"grid_rows": (values = [2]);`.
#[allow(unused_macros, reason = "only some protocols have such keys")]
macro_rules! draws {
    ($($key:literal: ($($clause:tt)*);)+) => {
        &const {
            [$($crate::base::keys::Variation::declare_draw($key, stringify!($($clause)*))),+]
        }
    };
}

/// Gives [`protocol!`](crate::protocol!) the draws of a configuration that lists its keys by hand.
#[doc(hidden)]
pub trait WithoutDraws {
    const DRAWS: &'static [super::Variation] = &[];
}

impl<T> WithoutDraws for T {}

/// Declares an enum for [`settings!`](crate::settings!). In scenarios, `joint` selects
/// `Joint = "joint"`.
#[macro_export]
macro_rules! choices {
    (
        $(#[$attribute:meta])*
        $visibility:vis enum $Choice:ident {
            $($(#[$($variant_attribute:tt)+])+ $Variant:ident = $name:literal,)+
        }
    ) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        $visibility enum $Choice { $($(#[$($variant_attribute)+])+ $Variant,)+ }

        #[allow(dead_code, reason = "most enums need only some of these items")]
        impl $Choice {
            /// All variants, in the order of their declaration.
            $visibility const ALL: [Self; [$($name),+].len()] = [$(Self::$Variant),+];

            /// The name of each variant in `ALL`.
            $visibility const NAMES: [&'static str; Self::ALL.len()] = [$($name),+];

            /// Returns the name of the variant in files and in the output.
            $visibility const fn name(self) -> &'static str {
                Self::NAMES[self as usize]
            }

            /// Returns the variant with exactly this name, if there is one.
            $visibility fn from_name(name: &str) -> Option<Self> {
                Self::ALL.into_iter().find(|choice| choice.name() == name)
            }

            /// Returns the doc comment of the variant.
            $visibility const fn doc(self) -> &'static str {
                [$($crate::choices!(@doc $(#[$($variant_attribute)+])+)),+][self as usize]
            }
        }

        impl std::fmt::Display for $Choice {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }

        impl $crate::base::keys::SettingType for $Choice {
            type Literal = &'static str;

            fn from_literal(name: &'static str) -> Self {
                $Choice::from_name(name).expect("a default is the name of a variant")
            }

            fn get(settings: &$crate::base::keys::Settings, key: &str) -> Option<Self> {
                settings.text(key).map(|name| $Choice::from_name(&name).expect("a valid name"))
            }
        }

        impl $crate::base::keys::HasDefaultRange for $Choice {
            const KIND: $crate::base::keys::KeyKind = $crate::base::keys::KeyKind::Choice(&$Choice::NAMES);
        }
    };
    (@doc $(#[doc = $doc:literal])+ $(#[default])?) => {
        $crate::base::keys::strip_leading_space(concat!($($doc),+))
    };
}

#[allow(unused_imports, reason = "only some protocols use `draws`")]
pub(crate) use {draws, keys};

/// A Rust type that can store the value of a scenario key.
#[diagnostic::on_unimplemented(message = "a scenario cannot set a `{Self}`")]
pub trait SettingType: Sized {
    /// The type of default values in [`settings!`](crate::settings!), such as `&str` for a
    /// duration.
    type Literal;

    /// Converts a default value. Panics if the literal is no valid value.
    fn from_literal(literal: Self::Literal) -> Self;

    /// Returns the value of `key`, or `None` if the key is unset.
    fn get(settings: &Settings, key: &str) -> Option<Self>;
}

/// Implemented by types such as `bool`, for which a scenario key needs no explicit range.
#[diagnostic::on_unimplemented(
    message = "a key with a `{Self}` needs a range",
    note = "add it after the default, as in `pub nodes: u32 = 5, KeyKind::count(1..=100, \
         \"nodes\");`"
)]
pub trait HasDefaultRange: SettingType {
    /// The kind of a key whose declaration names none.
    const KIND: KeyKind;
}

macro_rules! setting {
    ($type:ty, $literal:ty, |$value:ident| $from_literal:expr, $get:ident $(as $cast:ty)? $(, $kind:expr)?) => {
        impl SettingType for $type {
            type Literal = $literal;

            fn from_literal($value: $literal) -> Self {
                $from_literal
            }

            fn get(settings: &Settings, key: &str) -> Option<Self> {
                settings.$get(key)$(.map(|value| value as $cast))?
            }
        }
        $(impl HasDefaultRange for $type {
            const KIND: KeyKind = $kind;
        })?
    };
}

setting!(u64, u64, |count| count, count);
setting!(u32, u32, |count| count, count as u32);
setting!(usize, usize, |count| count, count as usize);
setting!(f64, f64, |number| number, float);
setting!(bool, bool, |flag| flag, bool, KeyKind::Bool);
setting!(
    SimDuration,
    &'static str,
    |text| parse_default_duration(text),
    duration
);
setting!(
    Latency,
    &'static str,
    |text| parse_default_duration(text).into(),
    latency,
    KeyKind::Latency
);
setting!(
    Probability,
    f64,
    |share| parse_default_probability(share),
    probability,
    KeyKind::Probability
);
setting!(
    String,
    &'static str,
    |text| text.to_owned(),
    text,
    KeyKind::Text
);
setting!(Vec<String>, Infallible, |none| match none {}, texts);
setting!(
    Target,
    Infallible,
    |none| match none {},
    target,
    KeyKind::Target
);
setting!(
    Vec<NodeId>,
    Infallible,
    |none| match none {},
    nodes,
    KeyKind::Nodes
);

impl<T: SettingType> SettingType for Option<T> {
    type Literal = Infallible;

    fn from_literal(none: Infallible) -> Self {
        match none {}
    }

    fn get(settings: &Settings, key: &str) -> Option<Self> {
        T::get(settings, key).map(Some)
    }
}

impl<T: HasDefaultRange> HasDefaultRange for Option<T> {
    const KIND: KeyKind = T::KIND;
}

fn parse_default_duration(text: &str) -> SimDuration {
    parse_duration(text)
        .unwrap_or_else(|problem| panic!("the default `{text}` is no duration: {problem}"))
}

fn parse_default_probability(share: f64) -> Probability {
    Probability::new(share).unwrap_or_else(|| panic!("the default {share} is no probability"))
}

/// Removes the space between `///` and the text of a doc comment.
#[doc(hidden)]
pub const fn strip_leading_space(doc: &'static str) -> &'static str {
    doc.split_at(1).1
}

/// Concatenates constant slices, such as the checks of several monitors.
///
/// ```
/// use atropos::{base::keys::CheckSpec, concat_slices, monitor::LogMonitors, run};
///
/// const CHECKS: &[CheckSpec] = concat_slices![LogMonitors::CHECKS, run::CHECKS];
/// assert_eq!(CHECKS.len(), LogMonitors::CHECKS.len() + run::CHECKS.len());
/// ```
#[macro_export]
macro_rules! concat_slices {
    ($($slice:expr),+ $(,)?) => {
        &const { $crate::base::keys::concatenate_slices::<_, { 0 $(+ $slice.len())+ }>(&[$($slice),+]) }
    };
}

#[doc(hidden)]
pub const fn concatenate_slices<T: Copy, const N: usize>(slices: &[&[T]]) -> [T; N] {
    let mut slice = 0;
    while slices[slice].is_empty() {
        slice += 1;
    }

    concatenate_with_filler(slices[slice][0], slices)
}

/// The elements of `slices` overwrite all copies of `filler`. All slices can be empty.
#[doc(hidden)]
pub const fn concatenate_with_filler<T: Copy, const N: usize>(
    filler: T,
    slices: &[&[T]],
) -> [T; N] {
    let mut all = [filler; N];
    let mut slice = 0;
    let mut count = 0;
    while slice < slices.len() {
        let mut place = 0;
        while place < slices[slice].len() {
            all[count] = slices[slice][place];
            place = place + 1;
            count = count + 1;
        }
        slice += 1;
    }

    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::keys::SettingValue;

    choices! {
        /// How reads are served.
        enum NodesServingReads {
            /// By the leader.
            Leader = "leader",
            /// By any node.
            Any = "any-node",
        }
    }

    settings! {
        /// Relative shares of operations.
        #[derive(PartialEq, Debug)]
        struct OperationWeights {
            /// Share of writes.
            writes: u32 = 2, KeyKind::count(0..=9, "shares");
        }
        fn from_settings(settings: &Settings) -> Self;
    }

    settings! {
        #[derive(PartialEq, Debug)]
        struct ExampleConfig {
            /// Number of nodes.
            nodes: u32 => nodes;
            /// Number of voters. By default,
            /// all nodes are voters.
            voters: u32 = nodes, KeyKind::count(1..=9, "nodes");
            /// Relative shares of operations.
            mix: OperationWeights => OperationWeights::from_settings(settings), OperationWeights::KEYS;
            /// Shortest timeout.
            #[since("0.2")]
            timeout: SimDuration = "150ms", KeyKind::TIMEOUT;
            /// How reads are served.
            mode as reads: NodesServingReads = "leader";
            /// Latency of a disk.
            sync: Latency = Latency::ZERO, KeyKind::Latency, "{ uniform = [\"1ms\", \"2ms\"] }";
            /// Maximum size.
            limit: Option<u64> = None, KeyKind::count(0..=9, "");
        }
        fn read_config(settings: &Settings, nodes: u32) -> Self;
    }

    #[test]
    fn struct_fields_become_scenario_keys() {
        let keys: Vec<_> = ExampleConfig::KEYS
            .iter()
            .map(|key| (key.name, key.default, key.doc, key.since))
            .collect();
        assert_eq!(
            keys,
            [
                (
                    "voters",
                    None,
                    "Number of voters. By default, all nodes are voters.",
                    "0.1"
                ),
                ("writes", Some("2"), "Share of writes.", "0.1"),
                ("timeout", Some("\"150ms\""), "Shortest timeout.", "0.2"),
                ("reads", Some("\"leader\""), "How reads are served.", "0.1"),
                (
                    "sync",
                    Some("{ uniform = [\"1ms\", \"2ms\"] }"),
                    "Latency of a disk.",
                    "0.1"
                ),
                ("limit", None, "Maximum size.", "0.1"),
            ]
        );
        assert_eq!(
            ExampleConfig::KEYS[3].kind,
            KeyKind::Choice(&["leader", "any-node"])
        );
    }

    #[test]
    fn unset_keys_have_their_default_value() {
        let timeout = SimDuration::from_ms(150);
        let sync = Latency::ZERO;
        let mut expected = ExampleConfig {
            nodes: 5,
            voters: 5,
            mix: OperationWeights { writes: 2 },
            timeout,
            mode: NodesServingReads::Leader,
            sync,
            limit: None,
        };

        let mut settings = Settings::default();
        assert_eq!(ExampleConfig::read_config(&settings, 5), expected);

        for (key, value) in [("voters", 3), ("writes", 0), ("limit", 7)] {
            settings.insert_setting(key, SettingValue::Count(value));
        }

        settings.insert_setting("reads", SettingValue::Text("any-node".to_owned()));
        expected.voters = 3;
        expected.mix.writes = 0;
        expected.limit = Some(7);
        expected.mode = NodesServingReads::Any;
        assert_eq!(ExampleConfig::read_config(&settings, 5), expected);
    }
}
