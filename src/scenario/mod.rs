//! Reads scenario files, and returns a validated [`Scenario`] or a list of all errors.
//!
//! * [`Registry::parse`](crate::registry::Registry::parse) is the shortest way to a scenario.
//! * [`read`] reads a single file, given as a [`Source`]. [`Diagnostics`] has its errors.
//! * [`Reader`] also applies `--set` values, opens base files, and reads the [`Contestant`]s of a
//!   comparison.
//! * [`ProtocolSpec`] tells the reader what a protocol accepts. [`Protocol`](crate::run::Protocol)
//!   builds one.
//! * [`ValidationContext`] lets a protocol check its settings against the rest of the scenario.
//!   With [`Effects`], it warns about settings that cannot have an effect.
//!
//! `docs/reference/scenario.md` describes all keys.

// The modules process a scenario in this order:
//
// 1. `sources` and `presets` load the files.
// 2. `syntax` parses and merges the files.
// 3. `overrides` and `contestants` apply `--set` options and `[[contestant]]` tables.
//    `other_protocols` removes what base files have for protocols that do not run.
// 4. `document` decodes all sections.
// 5. `warnings` finds the settings that cannot have an effect, and `edition` those that depend on
//    the edition.
// 6. `variants` repeats the last two steps for each `[[variant]]` table and cluster size.
// 7. `search::versions` repeats the last three steps for the earlier versions of the search.
// 8. `search` draws the settings and faults of one seed. It edits only `tables`, from which the
//    fields follow, and `assignments` keeps what a program has assigned to them.
//
// `Scenario` is exhaustive, so further settings are typed fields of `private_part`. `workload`
// declares the properties of each workload, and other folders ask for a property, not for the kind.
// `profile_rules` has the settings that the real server of a profile rejects.

mod assignments;
mod checks;
mod contestant_bases;
mod contestants;
mod csv;
mod decode;
mod demand;
mod diagnostics;
mod document;
mod edition;
mod effects;
mod expectations;
mod faults;
mod images;
mod latency;
mod node_settings;
mod other_protocols;
mod overrides;
pub(crate) mod pins;
mod presets;
mod private_part;
mod profile_rules;
mod program;
mod protocol;
mod reader;
mod roles;
pub(crate) mod search;
mod section_effects;
#[doc(hidden)]
pub mod sections;
mod servers;
mod services;
mod short_runs;
mod sources;
mod syntax;
mod table_lists;
mod tables;
#[cfg(test)]
mod tests;
pub(crate) mod toml_strings;
mod topology;
mod transactions;
mod variants;
mod warnings;
mod workload;
pub(crate) mod written;

use std::borrow::Cow;
use std::panic::Location;
use std::sync::Arc;

pub use crate::base::keys::{DURATION_UNITS, parse_duration};
pub use checks::{CheckSettings, Drill, Liveness, LivenessSettings};
pub use contestants::{Contestant, ContestantSelection};
pub use decode::list_protocol_checks;
pub(crate) use decode::{
    decode_default_value, has_invalid_default, is_name_protocol_specific, list_valid_names,
    list_valid_names_with_docs,
};
pub(crate) use demand::Demand;
pub use diagnostics::{
    Diagnostic, Diagnostics, LocatedError, find_name_within_two_edits, find_similar_name,
};
pub use edition::NEWEST_EDITION;
pub(crate) use edition::{CHANGES as EDITION_CHANGES, EditionChange, advise_on_edition};
pub use effects::{EffectScope, Effects};
pub(crate) use expectations::NO_VIOLATION;
pub use expectations::{
    ExpectationSettings, ExpectedEvent, ExpectedVerdict, OBSERVATIONS, RequiredEvent,
};
pub use latency::{MAX_LATENCY, MAX_LATENCY_SHAPE};
pub use node_settings::NodeSettings;
pub use presets::{PRESETS, Preset};
pub(crate) use private_part::{Declarations, NodeKind};
#[doc(hidden)]
pub use private_part::{PrivatePart, PrivatePart as Variants};
pub use protocol::{
    LINEARIZABLE, LINEARIZABLE_WRITES, ProtocolSpec, RoundTripTime, SettingsValidator,
    ValidationContext,
};
pub use reader::{FileOpener, Opened, Reader, Source, read};
pub use sections::{Limits, ScenarioSection, SectionRepetition, list_sections};
pub use syntax::convert_toml_to_json;
pub(crate) use tables::Table;
pub(crate) use workload::Workload;
#[doc(hidden)]
pub use written::SectionSettings;

use crate::base::keys::Settings;
use crate::base::keys::used_names::{NameUse, record_used_name};
use crate::base::{Fork, ForkedSeed, NodeId, Seed, SimDuration, SimTime};
use crate::check::{ConsistencyPromise, Measure};
use crate::clocks::ClockConfig;
#[allow(deprecated)]
#[doc(hidden)]
pub use crate::deprecated::Entrants;
use crate::engine::Pins;
use crate::faults::{Fault, FaultTrigger};
use crate::network::NetworkConfig;
use crate::storage::DiskConfig;
use crate::workload::WorkloadConfig;
use search::Swarm;

/// Everything that determines a run, together with a seed. [`read`] creates and validates it.
///
/// Most fields have the value of the key or section with the same name. To change a value, prefer
/// [`Reader::set`]: an assignment to a field is not validated, and does not change the
/// [fingerprint](Scenario::fingerprint). Like a key in the file, an assignment takes precedence over
/// the variant and the random settings of a seed.
#[derive(Clone, PartialEq, Debug)]
pub struct Scenario {
    /// The name in reports, from [`Source::name`].
    pub name: String,
    /// Says what the scenario shows.
    pub description: Option<String>,
    /// The name of the protocol that the nodes run.
    pub protocol: String,
    /// The seed of a run for which the caller chooses no other.
    pub seed: Seed,
    /// The forks apply only to the run with the seed `seed`.
    pub forks: Vec<Fork>,
    /// If true, the outcome of a run lists the abstract states that the run reached.
    #[doc(hidden)]
    pub records_states: bool,
    /// If true, the outcome of a run lists its faults and messages.
    #[doc(hidden)]
    pub records_injections: bool,
    /// The length of a run in simulated time.
    pub duration: SimDuration,
    /// The number of nodes of all roles. Node ids start at 0.
    pub nodes: u32,
    /// The first node id of each role, or an empty list if all nodes have the same role.
    pub role_starts: Vec<NodeId>,
    /// For each entry of `role_starts`, the key that sets the number of nodes with the role.
    #[doc(hidden)]
    pub role_keys: Vec<&'static str>,
    /// The names of the enabled planted bugs. See [`Scenario::has_bug`].
    pub bugs: Vec<String>,
    /// The latency, bandwidth and random faults of the links.
    pub network: NetworkConfig,
    /// The sync latency and random faults of the disks.
    pub disk: DiskConfig,
    /// The offset and drift of the nodes' clocks.
    pub clock: ClockConfig,
    /// The number of clients and their workload.
    pub clients: WorkloadConfig,
    /// The time that a node takes to handle one event.
    pub service_time: SimDuration,
    /// The fault schedule, without the faults that swarm testing adds for a seed.
    /// [`Scenario::clear_faults`] also removes the faults of variants.
    pub faults: Vec<Fault>,
    /// The conditions of the faults that occur at critical moments.
    pub triggers: Vec<FaultTrigger>,
    /// The operations, deliveries and random draws that do not depend on the seed.
    #[doc(hidden)]
    pub pins: Arc<Pins>,
    /// The settings of swarm testing, or `None` if all seeds have the same fault schedule.
    pub swarm: Option<Swarm>,
    /// All settings without a field of their own, including the variants. With variants, the other
    /// fields describe a run only after [`Scenario::select_variant`].
    #[doc(hidden)]
    pub variants: PrivatePart,
    /// Random faults leave at most this number of nodes crashed or recovering at the same time. The
    /// value comes from `[swarm]`, or else from the protocol's
    /// [`Key::max_down`](crate::base::keys::Key::max_down).
    pub max_down: Option<u32>,
    /// When the faults end, and how soon the cluster must recover.
    pub liveness: Liveness,
    /// The values of the protocol's own section, including the defaults.
    pub protocol_settings: Settings,
    /// Protocol settings that differ between nodes, or change at a restart.
    pub node_settings: Vec<NodeSettings>,
    /// Validates protocol settings that swarm testing generates.
    #[doc(hidden)]
    pub settings_check: SettingsValidator,
    /// The limits at which a run ends with the verdict `unknown`.
    pub limits: Limits,
    /// One or more consistency levels that the client history must satisfy, in sorted order.
    pub promises: Vec<ConsistencyPromise>,
    /// If true, the run checks operations as they complete, and ends at the first violation.
    pub stops_at_violation: bool,
    /// The measurements to collect in each run.
    pub measures: Vec<Measure>,
    /// Warm-up time at the start of each run, which comparisons ignore.
    pub warmup: SimDuration,
    /// The verdict that `[expect]` demands of every run.
    pub expect: Option<ExpectedVerdict>,
    /// The events that `[expect]` demands of at least one run of a sweep.
    pub sometimes: Vec<RequiredEvent>,
    /// The values of `--set` that the reader has applied, such as `network.loss=0.05`.
    pub overrides: Vec<String>,
    /// The settings that cannot have an effect, each with the reason.
    pub warnings: Vec<LocatedError>,
    /// The keys of all sections, from which the fields of a seed, reports and the fingerprint follow.
    #[doc(hidden)]
    pub tables: Vec<SectionSettings>,
}

impl Scenario {
    /// Returns true if the scenario enables the planted bug `name`, such as `raft/amnesia`.
    /// A name that the protocol does not declare is a [mistake](crate::run::ProtocolMistake).
    #[track_caller]
    pub fn has_bug(&self, name: &str) -> bool {
        record_used_name(NameUse::Bug, name, Some(Location::caller()));
        self.bugs.iter().any(|bug| bug == name)
    }

    /// Returns a scenario in which the run with the seed `seed.seed` has the forks of `seed`. If
    /// the scenario has variants, the result has the settings of this run's variant.
    pub fn with_forks(&self, seed: &ForkedSeed) -> Cow<'_, Scenario> {
        let variant = self.select_variant_of_version(seed.seed, seed.version());
        if self.forks_of_seed(seed.seed) == seed.forks {
            return variant;
        }

        Cow::Owned(Scenario {
            seed: seed.seed,
            forks: seed.forks.clone(),
            ..variant.into_owned()
        })
    }

    /// Returns the forks of the run with `seed`. Only [`Scenario::seed`] can have forks.
    pub fn forks_of_seed(&self, seed: Seed) -> &[Fork] {
        if seed == self.seed { &self.forks } else { &[] }
    }

    /// Returns the forks of the run with `seed`, without the version of the search and the trial cuts.
    pub(crate) fn list_changes_of_seed(&self, seed: Seed) -> &[Fork] {
        Fork::split_version(self.forks_of_seed(seed)).1
    }

    /// Returns the seed of the scenario together with its forks.
    pub fn forked_seed(&self) -> ForkedSeed {
        ForkedSeed::new(self.seed, &self.forks)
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

    /// Returns the time at which the workload ends: `clients.until`, or the end of the run if that
    /// is earlier.
    pub fn end_of_workload(&self) -> SimTime {
        SimTime::ZERO
            + self
                .clients
                .until
                .map_or(self.duration, |until| until.min(self.duration))
    }
}
