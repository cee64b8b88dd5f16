//! What came together in a run: the features of the protocol, and the faults that had an effect.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::Outcome;
use crate::base::keys::{Moment, SettingValue};
use crate::check::Verdict;
use crate::faults::KINDS;
use crate::monitor::DRILL;
use crate::scenario::Scenario;

/// Shards store this type.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Ingredient {
    /// A key of the protocol with its word or flag. All numbers of a key are one feature.
    Feature(Cow<'static, str>, Option<String>),
    /// A critical moment at which a fault had an effect.
    Moment(String),
    Fault(Cow<'static, str>),
}

/// Journals store this type.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Ingredients {
    pub(crate) all: BTreeSet<Ingredient>,
    /// Each moment with a fault that had an effect there.
    pub(crate) aimed: BTreeSet<(Ingredient, Ingredient)>,
}

impl Ingredient {
    pub(crate) const DRILL: Self = Ingredient::Fault(Cow::Borrowed(DRILL.name));

    pub(crate) fn of_setting(key: &'static str, value: &SettingValue) -> Self {
        let is_word = matches!(value, SettingValue::Bool(_) | SettingValue::Text(_));
        Ingredient::Feature(key.into(), is_word.then(|| value.to_string()))
    }

    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Ingredient::Feature(..) => "feature",
            Ingredient::Moment(_) => "moment",
            Ingredient::Fault(_) => "fault",
        }
    }
}

impl fmt::Display for Ingredient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ingredient::Feature(key, Some(value)) => write!(f, "{key} = {value}"),
            Ingredient::Feature(name, None) | Ingredient::Fault(name) => f.write_str(name),
            Ingredient::Moment(name) => f.write_str(name),
        }
    }
}

impl Ingredients {
    /// `scenario` is `original` with the draws of the seed.
    pub(crate) fn of_run(original: &Scenario, scenario: &Scenario, outcome: &Outcome) -> Self {
        let mut found = Ingredients::default();
        let usual = &original.protocol_settings;
        for (key, value) in scenario.protocol_settings.iter_written() {
            // A draw of several keys can repeat the default of one.
            if usual.is_set_by_scenario(key) || usual.get(key) != Some(value) {
                found.all.insert(Ingredient::of_setting(key, value));
            }
        }

        let mut judged = (outcome.checks.iter()).filter(|check| check.verdict != Verdict::Unknown);
        if judged.any(|check| check.name == DRILL.name) {
            found.all.insert(Ingredient::DRILL);
        }

        for kind in KINDS.iter().filter(|kind| scenario.has_random_fault(kind)) {
            let counter = kind.probability.map(|key| key.counter);
            if outcome
                .counters
                .faults()
                .any(|(name, hits)| Some(name) == counter && hits > 0)
            {
                found.all.insert(Ingredient::Fault(kind.name.into()));
            }
        }

        let mut moment = None;
        for (index, fault) in scenario.faults.iter().enumerate() {
            // All faults of a burst belong to the moment of the first one.
            let trigger = scenario
                .triggers
                .iter()
                .find(|one| one.fault as usize == index);
            let own = trigger.map(|trigger| trigger.condition.moment.as_str());
            if own != Some(Moment::PREVIOUS_FAULT.name) {
                moment = own;
            }

            let ends_fault = ["heal", "restart"].contains(&fault.action.kind());
            if !ends_fault && outcome.injections.effects.had_effect(index, &fault.action) {
                found.add_fault(fault.action.kind(), moment);
            }
        }
        found
    }

    fn add_fault(&mut self, kind: &'static str, moment: Option<&str>) {
        self.all.insert(Ingredient::Fault(kind.into()));

        if let Some(moment) = moment.map(|name| Ingredient::Moment(name.to_owned())) {
            self.all.insert(moment.clone());
            self.aimed.insert((moment, Ingredient::Fault(kind.into())));
        }
    }
}
