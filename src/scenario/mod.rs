//! Reads scenario files, and returns a validated [`Scenario`] or a list of all errors.
//!
//! The modules process a scenario in this order:
//!
//! 1. The modules `sources` and `presets` load the files.
//! 2. The module `syntax` parses and merges the files.
//! 3. The modules `overrides` and `contestants` apply `--set` options and `[[contestant]]` tables.
//! 4. The module `document` decodes all sections.
//! 5. The module `warnings` finds the settings that cannot have an effect.

mod checks;
mod contestants;
mod csv;
mod decode;
mod diagnostics;
mod document;
mod effects;
mod expectations;
mod faults;
mod latency;
mod node_settings;
mod overrides;
mod presets;
mod protocol;
mod reader;
mod roles;
mod section_effects;
pub mod sections;
mod sources;
mod syntax;
#[cfg(test)]
mod tests;
mod topology;
mod warnings;

use std::borrow::Cow;
use std::hash::Hasher;

pub use crate::base::keys::{DURATION_UNITS, parse_duration};
pub use checks::{CheckSettings, Liveness, LivenessSettings};
pub use contestants::{Contestant, ContestantSelection};
pub use decode::list_protocol_checks;
pub(crate) use decode::{is_name_protocol_specific, list_valid_names, list_valid_names_with_docs};
pub use diagnostics::{
    Diagnostic, Diagnostics, LocatedError, find_name_within_two_edits, find_similar_name,
};
pub use effects::{EffectScope, Effects};
pub use expectations::{
    ExpectationSettings, ExpectedEvent, ExpectedVerdict, OBSERVATIONS, RequiredEvent,
};
pub use latency::{MAX_LATENCY, MAX_LATENCY_SHAPE};
pub use node_settings::NodeSettings;
pub use presets::{PRESETS, Preset};
pub use protocol::{
    LINEARIZABLE, LINEARIZABLE_WRITES, ProtocolSpec, RoundTripTime, SettingsValidator,
    ValidationContext,
};
pub use reader::{FileOpener, Opened, Reader, Source, read};
pub use sections::{Limits, ScenarioSection, SectionRepetition, list_sections};
pub use syntax::convert_toml_to_json;

use crate::base::keys::{Section, SettingValue, Settings};
use crate::base::{Digest, Fork, ForkedSeed, NodeId, Seed, SimDuration, SimTime};
use crate::check::{ConsistencyPromise, Measure};
use crate::clocks::ClockConfig;
#[allow(deprecated)]
pub use crate::deprecated::Entrants;
use crate::faults::swarm::Swarm;
use crate::faults::{Fault, FaultTrigger};
use crate::network::NetworkConfig;
use crate::network::topology::Topology;
use crate::storage::DiskConfig;
use crate::workload::WorkloadConfig;

#[derive(Clone, PartialEq, Debug)]
pub struct Scenario {
    pub name: String,
    pub description: Option<String>,
    pub protocol: String,
    pub seed: Seed,
    /// The forks apply only to the run with the seed `seed`.
    pub forks: Vec<Fork>,
    /// If true, the outcome of a run lists the abstract states that the run reached.
    pub records_states: bool,
    /// If true, the outcome of a run lists its faults and messages.
    pub records_injections: bool,
    pub duration: SimDuration,
    pub nodes: u32,
    /// The first node id of each role, or an empty list if all nodes have the same role.
    pub role_starts: Vec<NodeId>,
    pub bugs: Vec<String>,
    pub network: NetworkConfig,
    pub disk: DiskConfig,
    pub clock: ClockConfig,
    pub clients: WorkloadConfig,
    pub service_time: SimDuration,
    pub faults: Vec<Fault>,
    pub triggers: Vec<FaultTrigger>,
    pub swarm: Option<Swarm>,
    pub liveness: Liveness,
    pub protocol_settings: Settings,
    pub node_settings: Vec<NodeSettings>,
    /// Validates protocol settings that swarm testing generates.
    pub settings_check: SettingsValidator,
    pub limits: Limits,
    /// One or more consistency levels that the client history must satisfy, in sorted order.
    pub promises: Vec<ConsistencyPromise>,
    pub stops_at_violation: bool,
    pub measures: Vec<Measure>,
    /// Warm-up time at the start of each run, which comparisons ignore.
    pub warmup: SimDuration,
    pub expect: Option<ExpectedVerdict>,
    pub sometimes: Vec<RequiredEvent>,
    pub overrides: Vec<String>,
    /// The settings that cannot have an effect, each with the reason.
    pub warnings: Vec<LocatedError>,
    /// The values of all sections, for reports and for the fingerprint.
    pub tables: Vec<SectionSettings>,
}

#[derive(Clone, PartialEq, Debug)]
pub struct SectionSettings {
    /// Keys above the first section have an empty header.
    pub header: String,
    pub settings: Settings,
}

impl SectionSettings {
    /// Omits `extends` and `preset`, because the tables already contain their settings.
    pub fn list_merged_settings(&self) -> impl Iterator<Item = (&'static str, &SettingValue)> {
        let is_top = self.header.is_empty();
        self.settings
            .iter()
            .filter(move |(key, _)| !(is_top && ["extends", "preset"].contains(key)))
    }
}

/// The fingerprint excludes the seed, and all keys that have no direct influence on a run.
const NOT_IN_FINGERPRINT: [&str; 4] = ["description", "extends", "preset", "seed"];

impl Scenario {
    /// Returns true if the scenario enables the planted bug `name`, such as `raft/amnesia`.
    pub fn has_bug(&self, name: &str) -> bool {
        self.bugs.iter().any(|bug| bug == name)
    }

    /// Returns a scenario in which the run with the seed `seed.seed` has the forks of `seed`.
    pub fn with_forks(&self, seed: &ForkedSeed) -> Cow<'_, Scenario> {
        if self.forks_of_seed(seed.seed) == seed.forks {
            return Cow::Borrowed(self);
        }
        Cow::Owned(Scenario {
            seed: seed.seed,
            forks: seed.forks.clone(),
            ..self.clone()
        })
    }

    pub fn forks_of_seed(&self, seed: Seed) -> &[Fork] {
        if seed == self.seed { &self.forks } else { &[] }
    }

    pub fn forked_seed(&self) -> ForkedSeed {
        ForkedSeed::new(self.seed, &self.forks)
    }

    /// Returns the values of a section that occurs once, for example for
    /// [`CheckSettings::from_settings`].
    pub fn section_settings(&self, section: &Section) -> Settings {
        let header = if section.name.is_empty() {
            String::new()
        } else {
            format!("[{}]", section.name)
        };
        let table = self.tables.iter().find(|table| table.header == header);
        table
            .map(|table| table.settings.clone())
            .unwrap_or_default()
    }

    /// Returns a hash of the settings. For a latency matrix, the hash includes the latencies, not
    /// the text of the file.
    pub fn fingerprint(&self) -> Digest {
        self.hash_settings(self.network.topology.as_deref())
    }

    /// Returns the current fingerprint and, if different, the fingerprint of early versions. Early
    /// versions hashed the text of a latency matrix.
    pub fn list_fingerprints(&self) -> Vec<String> {
        let mut fingerprints = vec![
            self.fingerprint().to_string(),
            self.hash_settings(None).to_string(),
        ];
        fingerprints.dedup();
        fingerprints
    }

    fn hash_settings(&self, matrix: Option<&Topology>) -> Digest {
        let mut digest = Digest::new();
        for table in self
            .tables
            .iter()
            .filter(|table| !table.header.contains("[expect]"))
        {
            digest.write(table.header.as_bytes());
            for (key, value) in table.settings.iter() {
                if table.header.is_empty() && NOT_IN_FINGERPRINT.contains(&key) {
                    continue;
                }

                if let (SettingValue::File(_), "[topology]", Some(matrix)) =
                    (value, &*table.header, matrix)
                {
                    for latency in matrix.list_latencies().iter() {
                        digest.write_u64(latency.as_ns());
                    }
                    continue;
                }

                digest.write(format!("{key} = {value}").as_bytes());

                // Files with the same name can have different contents.
                if let Some(content) = value.file_digest() {
                    digest.write_u64(content.value());
                }
            }
        }

        digest
    }

    /// Returns a duration that few round trips exceed.
    pub fn estimate_slow_round_trip(&self) -> SimDuration {
        let hop = self.network.tail_latency();
        let sync = self.disk.sync.percentile_99_9();
        (hop + sync) * 2 + self.service_time * u64::from(self.nodes)
    }

    /// Returns the time that a vote may take. The time is practically infinite if heartbeats are
    /// often delayed by more than `max_delay`, because the cluster then cannot keep a leader.
    pub fn estimate_vote_time(&self, max_delay: SimDuration) -> SimDuration {
        let latency = &self.network.links.latency;
        let usual_delay = (latency.median() - latency.min_sample()) * 2;
        if usual_delay < max_delay {
            self.estimate_slow_round_trip()
        } else {
            SimDuration::from_ns(u64::MAX)
        }
    }

    pub fn end_of_workload(&self) -> SimTime {
        SimTime::ZERO
            + self
                .clients
                .until
                .map_or(self.duration, |until| until.min(self.duration))
    }
}
