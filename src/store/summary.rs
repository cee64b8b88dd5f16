//! The format of `sweep.json`. Its content is the same for any number of threads or shards.

use std::fmt;

use serde::Serialize;
use serde_json::{Map, Value, json};

use super::Record;
use crate::base::DIGEST_SCHEME;
use crate::guard::HungSeed;
use crate::report::{EventCoverage, FailureKinds, Statistics};
use crate::scenario::{RequiredEvent, Scenario};

/// The fields that follow neither from the scenario nor from the statistics.
#[derive(Serialize)]
pub(crate) struct SweepSummary {
    pub(crate) seeds: String,
    pub(crate) complete: bool,
    pub(crate) verdict: String,
    pub(crate) panics: u64,
    pub(crate) failures: u64,
    /// `None` without `--known`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) known_failures: Option<u64>,
    pub(crate) expected_failures: u64,
    pub(crate) mismatches: u64,
    pub(crate) sim_seconds: f64,
    pub(crate) digest_of_runs: String,
    pub(crate) kinds: Vec<KindSummary>,
    pub(crate) sometimes: Vec<EventSummary>,
    pub(crate) low_coverage_faults: Vec<&'static str>,
    /// For each kind of fault, the feature that the protocol does not use.
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub(crate) inapplicable_faults: Map<String, Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) failed_regression_seeds: Vec<String>,
    /// Says for each stored failure that could not be judged why.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unjudged_regressions: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) search_version: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) hangs: Vec<HungSeed>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) baseline: Option<Value>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) guided: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) trial_cuts: Option<Value>,
}

/// Ties a summary to its table: the sum of the digests of all rows, modulo 2^64.
#[derive(Clone, Copy, Default)]
pub(crate) struct DigestSum(u64);

impl DigestSum {
    /// A run that never ended may have no digest.
    pub(crate) fn add(&mut self, run: &Record) {
        let digest = u64::from_str_radix(&run.digest, 16).unwrap_or_default();
        self.0 = self.0.wrapping_add(digest);
    }
}

impl fmt::Display for DigestSum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl SweepSummary {
    /// The keys of each object are sorted.
    pub(crate) fn to_json(&self, scenario: &Scenario, statistics: &Statistics) -> Value {
        let figures = statistics.figures();
        let [losses, outages] = figures.convert_accounts_to_json();
        let coverage = statistics.summarize_counters().map(|(name, median, runs)| {
            (
                name.replace(' ', "_"),
                json!({ "median": median, "runs": runs }),
            )
        });

        json!(SweepFile {
            summary: self,
            atropos: crate::store::RELEASE,
            digest_scheme: DIGEST_SCHEME,
            scenario: &scenario.name,
            protocol: &scenario.protocol,
            set: &scenario.overrides,
            settings: scenario.fingerprint().to_string(),
            valid: statistics.valid,
            invalid: statistics.invalid,
            unknown: statistics.unknown,
            coverage: coverage.collect(),
            elections: statistics.elections.to_json(),
            losses,
            outages,
            measures: figures.convert_measures_to_json(&scenario.measures),
            protocol_counters: figures.convert_counters_to_json(),
            not_reported: figures.list_unreported_names(),
        })
    }
}

#[derive(Serialize)]
struct SweepFile<'a> {
    #[serde(flatten)]
    summary: &'a SweepSummary,
    atropos: &'static str,
    digest_scheme: u32,
    scenario: &'a str,
    protocol: &'a str,
    set: &'a [String],
    /// The fingerprint of the scenario.
    settings: String,
    valid: u64,
    invalid: u64,
    unknown: u64,
    coverage: Value,
    elections: Value,
    losses: Value,
    outages: Value,
    #[serde(skip_serializing_if = "Map::is_empty")]
    measures: Map<String, Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    protocol_counters: Option<Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    not_reported: Vec<&'a str>,
}

/// The failures of one kind.
#[derive(Serialize)]
pub(crate) struct KindSummary {
    failure_kind: String,
    kind: String,
    count: u64,
    seeds: Vec<String>,
}

impl FailureKinds {
    pub(crate) fn summarize(&self) -> Vec<KindSummary> {
        let kinds = self.iter_with_names().map(|(name, kind)| KindSummary {
            failure_kind: name.to_owned(),
            kind: kind.shape.clone(),
            count: kind.count,
            seeds: kind.seeds.iter().map(ToString::to_string).collect(),
        });
        kinds.collect()
    }
}

/// The runs with an event that `[[expect]] sometimes` requires.
#[derive(Serialize)]
pub(crate) struct EventSummary {
    sight: String,
    check: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    target: Option<String>,
    runs: u64,
    first: Option<String>,
}

impl EventCoverage {
    pub(crate) fn summarize(&self) -> EventSummary {
        let RequiredEvent {
            sight,
            check,
            target,
        } = &self.sometimes;

        EventSummary {
            sight: sight.clone(),
            check: check.clone(),
            target: target.as_ref().map(ToString::to_string),
            runs: self.runs,
            first: self.first.as_ref().map(ToString::to_string),
        }
    }
}
