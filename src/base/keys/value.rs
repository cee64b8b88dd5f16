//! The parsed values of a scenario section.

use std::collections::BTreeMap;

use super::{MomentCondition, Target, format_exact_duration};
use crate::base::{Digest, ForkedSeed, Latency, NodeId, Probability, Seed, SimDuration};

#[derive(Clone, PartialEq, Debug)]
pub enum SettingValue {
    Duration(SimDuration),
    Count(u64),
    Probability(Probability),
    Float(f64),
    Bool(bool),
    Text(String),
    Texts(Vec<String>),
    File(ReferencedFile),
    Latency(Latency),
    Nodes(Vec<NodeId>),
    NodeGroups(Vec<Vec<NodeId>>),
    Target(Target),
    TargetPair([Target; 2]),
    Moment(MomentCondition),
    Table(Settings),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReferencedFile {
    pub name: String,
    pub content: Digest,
}

impl From<&ForkedSeed> for SettingValue {
    fn from(seed: &ForkedSeed) -> Self {
        if seed.forks.is_empty() {
            SettingValue::Count(seed.seed.0)
        } else {
            SettingValue::Text(seed.to_string())
        }
    }
}

impl SettingValue {
    pub fn file_digest(&self) -> Option<Digest> {
        match self {
            SettingValue::Latency(Latency::Empirical(samples)) => Some(samples.hash_samples()),
            SettingValue::File(file) => Some(file.content),
            _ => None,
        }
    }
}

#[derive(Clone, PartialEq, Debug, Default)]
pub struct Settings {
    /// Contains the value of each key, and true if the value is a default.
    values: BTreeMap<&'static str, (SettingValue, bool)>,
}

/// Describes a conflict between values that are valid on their own.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyProblem {
    pub key: &'static str,
    pub against: Option<&'static str>,
    pub message: String,
    /// True if the setting does not change the run. In base files and presets, unused settings are
    /// valid.
    pub has_no_effect: bool,
}

impl KeyProblem {
    pub fn new(key: &'static str, message: impl Into<String>) -> Self {
        KeyProblem {
            key,
            against: None,
            message: message.into(),
            has_no_effect: false,
        }
    }

    pub fn conflicting_with(self, key: &'static str) -> Self {
        KeyProblem {
            against: Some(key),
            ..self
        }
    }

    /// Returns an error if the duration of `key` is shorter than the duration of `limit`.
    pub fn check_min_duration(
        (key, duration): (&'static str, SimDuration),
        (limit, min): (&'static str, SimDuration),
    ) -> Option<Self> {
        let [found, expected] = [duration, min].map(format_exact_duration);
        let message = format!("`{key}` ({found}) is below `{limit}` ({expected})");
        (duration < min).then(|| KeyProblem::new(key, message).conflicting_with(limit))
    }

    pub fn mark_unused_setting(self) -> Self {
        KeyProblem {
            has_no_effect: true,
            ..self
        }
    }
}

/// A getter returns `None` if the key is unset. A getter panics if the value of the key has the
/// wrong type.
macro_rules! getters {
    ($($name:ident: $variant:ident -> $type:ty;)*) => {$(
        pub fn $name(&self, key: &str) -> Option<$type> {
            match &self.values.get(key)?.0 {
                SettingValue::$variant(value) => Some(value.clone()),
                other => panic!("the scenario key `{key}` has another type: {other:?}"),
            }
        }
    )*};
}

impl Settings {
    pub fn insert_setting(&mut self, key: &'static str, value: SettingValue) {
        self.values.insert(key, (value, false));
    }

    pub fn set_default_value(&mut self, key: &'static str, value: SettingValue) {
        self.values.insert(key, (value, true));
    }

    pub fn remove_setting(&mut self, key: &str) {
        self.values.remove(key);
    }

    pub fn is_set_by_scenario(&self, key: &str) -> bool {
        self.values
            .get(key)
            .is_some_and(|(_, is_default)| !is_default)
    }

    /// Returns true if the key has a value or a default.
    pub fn has_key(&self, key: &str) -> bool {
        self.values.contains_key(key)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &SettingValue)> {
        self.values.iter().map(|(key, (value, _))| (*key, value))
    }

    pub fn seed(&self, key: &str) -> Option<ForkedSeed> {
        match &self.values.get(key)?.0 {
            SettingValue::Text(text) => text.parse().ok(),
            _ => self.count(key).map(|seed| Seed(seed).into()),
        }
    }

    getters! {
        duration: Duration -> SimDuration;
        count: Count -> u64;
        probability: Probability -> Probability;
        float: Float -> f64;
        bool: Bool -> bool;
        text: Text -> String;
        texts: Texts -> Vec<String>;
        latency: Latency -> Latency;
        nodes: Nodes -> Vec<NodeId>;
        node_groups: NodeGroups -> Vec<Vec<NodeId>>;
        target: Target -> Target;
        target_pair: TargetPair -> [Target; 2];
        moment: Moment -> MomentCondition;
        table: Table -> Settings;
    }
}
