//! Reads the assertions that programs write in the format of the SDKs of Antithesis.
//!
//! Source: `src/assert/mod.rs` and `src/internal/local_handler.rs` of antithesis-sdk-rust 0.2.

use serde::Deserialize;
use serde_json::{Deserializer, Map, Value};

use crate::base::long_text::{escape_terminal_controls, shorten_message};
use crate::base::{Address, SimTime};
use crate::workload::{AssertionAccount, FailedAssertion, Requirement};

const ASSERT: &str = "antithesis_assert";
/// Other keys of the SDKs, such as `antithesis_setup`, differ in at least four letters.
const MAX_TYPING_MISTAKES: usize = 2;

#[derive(Deserialize)]
struct Line {
    antithesis_assert: Option<Report>,
    /// Events and hints, which decide nothing.
    #[serde(flatten)]
    others: Map<String, Value>,
}

impl Line {
    fn into_report(self) -> Result<Option<Report>, String> {
        let is_misspelt = |key: &String| strsim::osa_distance(key, ASSERT) <= MAX_TYPING_MISTAKES;
        if self.others.keys().any(is_misspelt) {
            return Err(format!("expected the key `{ASSERT}`"));
        }
        self.antithesis_assert.map(Report::check).transpose()
    }
}

#[derive(Deserialize)]
struct Report {
    assert_type: AssertType,
    message: String,
    /// False if the line only declares the assertion.
    #[serde(default = "is_usual")]
    hit: bool,
    #[serde(default = "is_usual")]
    must_hit: bool,
    condition: Option<bool>,
    #[serde(default)]
    details: Value,
    #[serde(default)]
    location: Value,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AssertType {
    Always,
    Sometimes,
    Reachability,
}

fn is_usual() -> bool {
    true
}

/// Adds the assertions of one line to `account`. Returns a sentence about each for the log.
pub(super) fn read_assertions(
    line: &str,
    (at, host): (SimTime, Address),
    account: &mut AssertionAccount,
) -> Vec<String> {
    let mut sentences = Vec::new();

    // The line break is a write of its own, so the objects of two threads can share a line.
    for parsed in Deserializer::from_str(line).into_iter::<Line>() {
        let parsed = parsed.map_err(|error| error.to_string());

        match parsed.and_then(Line::into_report) {
            Ok(None) => {}
            Ok(Some(report)) => sentences.extend(report.add_to(account, at, host)),
            Err(why) => {
                let line = escape_terminal_controls(&shorten_message(line));
                let text = format!("{host} has written the assertion `{line}`: {why}");
                account.unreadable.get_or_insert(text.clone());
                sentences.push(text);
                break;
            }
        }
    }
    sentences
}

impl Report {
    fn check(self) -> Result<Self, String> {
        if self.hit && self.assert_type != AssertType::Reachability && self.condition.is_none() {
            return Err("missing field `condition`".to_owned());
        }
        Ok(self)
    }

    fn add_to(&self, account: &mut AssertionAccount, at: SimTime, host: Address) -> Option<String> {
        let is_true = self.condition == Some(true);
        let (name, is_met, has_failed) = match self.assert_type {
            AssertType::Always => ("always", true, !is_true),
            AssertType::Sometimes => ("sometimes", is_true, false),
            AssertType::Reachability if self.must_hit => ("reachable", true, false),
            AssertType::Reachability => ("unreachable", false, true),
        };
        let message = escape_terminal_controls(&self.message);

        account.has_assertions = true;
        if self.must_hit {
            let requirement = Requirement::new(name, &message);
            *account.requirements.entry(requirement).or_default() += u64::from(self.hit && is_met);
        }
        if !self.hit {
            return None;
        }

        let result = match self.assert_type {
            AssertType::Reachability => "is reached",
            _ if is_true => "is true",
            _ => "is false",
        };
        let sentence = format!(
            "the assertion {name} `{message}` {result}{}",
            self.describe_context()
        );

        if has_failed {
            account.failure.get_or_insert_with(|| FailedAssertion {
                at,
                host,
                message,
                text: format!("on {host}, {sentence}"),
            });
        }
        Some(sentence)
    }

    fn describe_context(&self) -> String {
        let mut text = String::new();

        if let Some(file) = self.location["file"]
            .as_str()
            .filter(|file| !file.is_empty())
        {
            text += &format!(" in {file}");
            if let Some(line @ 1..) = self.location["begin_line"].as_u64() {
                text += &format!(":{line}");
            }
        }

        let is_empty = self.details.as_object().is_some_and(Map::is_empty);
        if !self.details.is_null() && !is_empty {
            text += &format!(", with {}", shorten_message(&self.details.to_string()));
        }
        escape_terminal_controls(&text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::NodeId;

    fn read(lines: &[&str]) -> AssertionAccount {
        let mut account = AssertionAccount::default();
        for fields in lines {
            let line = format!(r#"{{"antithesis_assert": {{"message": "m", {fields}}}}}"#);
            read_assertions(&line, (SimTime::ZERO, NodeId(0).into()), &mut account);
        }
        account
    }

    #[test]
    fn each_kind_fails_or_counts_as_in_antithesis() {
        // The type, `must_hit`, `hit` and `condition`; then the failure and the count.
        for (kind, flags, has_failed, count) in [
            ("always", [true, true, true], false, Some(1)),
            ("always", [true, true, false], true, Some(1)),
            ("always", [true, false, false], false, Some(0)),
            ("always", [false, false, false], false, None),
            ("always", [false, true, false], true, None),
            ("sometimes", [true, true, true], false, Some(1)),
            ("sometimes", [true, true, false], false, Some(0)),
            ("sometimes", [true, false, true], false, Some(0)),
            ("reachability", [true, true, true], false, Some(1)),
            ("reachability", [true, false, true], false, Some(0)),
            ("reachability", [false, true, false], true, None),
            ("reachability", [false, false, false], false, None),
        ] {
            let [must_hit, hit, condition] = flags;
            let fields = format!(
                r#""assert_type": "{kind}", "must_hit": {must_hit}, "hit": {hit}, "condition": {condition}"#
            );
            let account = read(&[&fields]);

            assert_eq!(account.failure.is_some(), has_failed, "{fields}");
            assert_eq!(account.requirements.into_values().next(), count, "{fields}");
        }
    }

    #[test]
    fn assertion_without_a_condition_is_unreadable() {
        let account = read(&[r#""assert_type": "always""#]);
        assert!(account.failure.is_none() && account.unreadable.is_some());
    }

    #[test]
    fn misspelt_key_is_unreadable() {
        for (key, is_misspelt) in [
            ("antithesis_asert", true),
            ("antithesis_setup", false),
            ("antithesis_sdk", false),
        ] {
            let mut account = AssertionAccount::default();
            let line = format!(r#"{{"{key}": {{}}}}"#);

            read_assertions(&line, (SimTime::ZERO, NodeId(0).into()), &mut account);
            assert_eq!(account.unreadable.is_some(), is_misspelt, "{key}");
        }
    }

    #[test]
    fn line_can_have_events_and_several_objects() {
        let failure = r#"{"antithesis_assert": {"assert_type": "always", "message": "m", "condition": false}}"#;
        let line = format!(r#"{{"my_event": 1}}{failure}"#);

        let mut account = AssertionAccount::default();
        let sentences = read_assertions(&line, (SimTime::ZERO, NodeId(0).into()), &mut account);
        assert_eq!(sentences, ["the assertion always `m` is false"]);
    }
}
