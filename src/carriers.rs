//! Encodes and decodes all data that travels in a public field of another purpose.
//!
//! An exhaustive public type gains no field or variant, because that would break programs. Newer
//! data therefore uses a carrier that the type already has. Only this file knows the carriers, and
//! other code calls its methods.
//!
//! | data | carrier |
//! | --- | --- |
//! | further settings of a scenario | the field `Scenario::variants` |
//! | further results of a run | the field `Outcome::injections` |
//! | the version of the search in a seed | a [`Fork`] at time zero |
//! | a trial cut in a seed | a [`Fork`] after the end of time |
//! | the faults `kill` and `shutdown` | an [`Action::Admin`] with a reserved command |
//! | an attribute `#[draw]` | a [`Variation`] without values |
//! | the version of a variation, and its use for large data | reserved names in its lists of faults |
//! | the meaning of a key, and so the kind of a protocol's nodes | its name, kind and documentation |

use crate::base::keys::{Key, KeyKind, Target, Variation, VariedValue};
use crate::base::{Fork, ForkedSeed, Seed, SimTime, Survivors, TrialCut};
use crate::faults::{Action, FaultAction};
use crate::guest::{ServerConfig, ServiceConfig, Services};
use crate::run::{Outcome, PrivateOutcome};
use crate::scenario::{NodeKind, PrivatePart, ProtocolSpec, Scenario};

impl Scenario {
    pub(crate) fn private(&self) -> &PrivatePart {
        &self.variants
    }

    pub(crate) fn private_mut(&mut self) -> &mut PrivatePart {
        &mut self.variants
    }
}

impl Outcome {
    pub(crate) fn private(&self) -> &PrivateOutcome {
        &self.injections
    }

    pub(crate) fn private_mut(&mut self) -> &mut PrivateOutcome {
        &mut self.injections
    }
}

/// No run reaches this time. Above it, a time has the form of a cut in its upper half, and its
/// position in the lower one.
const TIME_OF_CUTS: u64 = 0xffff_fffc << 32;

impl Fork {
    /// Returns the version of the search, and the changes of the seed.
    pub(crate) fn split_version(forks: &[Fork]) -> (Option<u64>, &[Fork]) {
        match Fork::omit_cuts(forks) {
            [first, changes @ ..] if first.at == SimTime::ZERO => (Some(first.seed.0), changes),
            changes => (None, changes),
        }
    }

    pub(crate) fn list_cuts(forks: &[Fork]) -> Vec<TrialCut> {
        forks.iter().filter_map(Fork::decode_cut).collect()
    }

    fn omit_cuts(forks: &[Fork]) -> &[Fork] {
        &forks[..forks.partition_point(|fork| fork.decode_cut().is_none())]
    }

    fn encode_cut(cut: TrialCut) -> Fork {
        let (form, position, number) = match cut {
            TrialCut::Kill { position } => (0, position, 0),
            TrialCut::Power { point, survivors } => match survivors {
                Survivors::Numbered(number) => (1, point, number),
                Survivors::Random(number) => (2, point, number),
            },
        };

        Fork {
            at: SimTime::from_ns(TIME_OF_CUTS + (form << 32) + u64::from(position)),
            seed: Seed(number),
        }
    }

    fn decode_cut(&self) -> Option<TrialCut> {
        let code = self.at.as_ns().checked_sub(TIME_OF_CUTS)?;
        let (point, Seed(number)) = (code as u32, self.seed);

        let survivors = match code >> 32 {
            0 => return Some(TrialCut::Kill { position: point }),
            1 => Survivors::Numbered(number),
            2 => Survivors::Random(number),
            _ => return None,
        };
        Some(TrialCut::Power { point, survivors })
    }
}

impl ForkedSeed {
    /// Returns the version of the search that the seed names, as `0x2a+v2` does.
    pub fn version(&self) -> Option<u64> {
        Fork::split_version(&self.forks).0
    }

    /// Replaces or removes the [version](Self::version).
    #[must_use]
    pub fn with_version(&self, version: Option<u64>) -> Self {
        let first = version.map(|version| Fork {
            at: SimTime::ZERO,
            seed: Seed(version),
        });
        let rest = &self.forks[usize::from(self.version().is_some())..];
        ForkedSeed {
            seed: self.seed,
            forks: [first.as_slice(), rest].concat(),
        }
    }

    pub(crate) fn list_cuts(&self) -> Vec<TrialCut> {
        Fork::list_cuts(&self.forks)
    }

    /// Replaces or removes the trial cuts.
    pub(crate) fn with_cuts(&self, cuts: &[TrialCut]) -> Self {
        let mut seed = ForkedSeed::new(self.seed, Fork::omit_cuts(&self.forks));
        seed.forks
            .extend(cuts.iter().copied().map(Fork::encode_cut));
        seed
    }

    pub(crate) fn changes(&self) -> &[Fork] {
        Fork::split_version(&self.forks).1
    }
}

// In a private list, these faults would outlast `faults.clear()` unnoticed.
const KILL: &str = "fault:kill";
const SHUTDOWN: &str = "fault:shutdown";

impl Action {
    /// Creates the fault `kill`: the processes of the nodes end at once, and their hosts keep running.
    pub fn kill(target: Target) -> Self {
        let command = KILL.to_owned();
        Action::Admin { command, target }
    }

    /// Creates the fault `shutdown`: the processes of the nodes stop in order.
    pub fn shutdown(target: Target) -> Self {
        let command = SHUTDOWN.to_owned();
        Action::Admin { command, target }
    }

    pub(crate) fn decode_reserved_command(&self) -> Option<FaultAction> {
        let Action::Admin { command, target } = self else {
            return None;
        };

        match command.as_str() {
            KILL => Some(FaultAction::Kill(target.clone())),
            SHUTDOWN => Some(FaultAction::Shutdown(target.clone())),
            _ => None,
        }
    }
}

/// In `excluded_faults`: `unless` has the text of an attribute `#[draw]`.
const DECLARED_DRAW: &str = "declared-draw";
/// In `excluded_faults`: no seed of version 1 has the variation.
const FIRST_SEARCH: &str = "version-1";
/// In `requiring_faults`: only seeds with large data have the variation.
const LARGE_DATA: &str = "large-data";

impl Variation {
    /// Lets some seeds of `swarm.version = 2` write about 250 new keys a second, on links of 50 to
    /// 100 kB/s. Only these seeds have one of `values`, with which a replica must be able to catch
    /// up. At the end of a protocol's list, the variation overrides the others.
    pub const fn for_large_data(key: &'static str, values: &'static [VariedValue]) -> Self {
        Variation {
            requiring_faults: &[LARGE_DATA],
            ..Variation::since_version_2(key, values)
        }
    }

    /// Carries an attribute `#[draw]` to the reader, because neither [`Key`] nor the description
    /// of a protocol can gain a field.
    #[doc(hidden)]
    pub const fn declare_draw(key: &'static str, clauses: &'static [&'static str; 1]) -> Self {
        Variation {
            unless: clauses,
            excluded_faults: &[DECLARED_DRAW],
            ..Variation::new(key, &[])
        }
    }

    /// Returns the text of an attribute `#[draw]`.
    pub(crate) fn clauses(&self) -> Option<&'static str> {
        let is_declared = self.excluded_faults == [DECLARED_DRAW];
        self.unless.first().copied().filter(|_| is_declared)
    }

    pub(crate) fn is_for_large_data(&self) -> bool {
        self.requiring_faults == [LARGE_DATA]
    }

    /// Varies `key` only from `swarm.version = 2` on. At the end of a protocol's list, such a
    /// variation changes no run of version 1.
    pub const fn since_version_2(key: &'static str, values: &'static [VariedValue]) -> Self {
        Variation {
            excluded_faults: &[FIRST_SEARCH],
            ..Variation::new(key, values)
        }
    }

    pub(crate) fn is_in_first_version(&self) -> bool {
        !self.excluded_faults.contains(&FIRST_SEARCH)
    }

    pub(crate) fn list_requiring_faults(&self) -> &'static [&'static str] {
        match self.is_for_large_data() {
            true => &[],
            false => self.requiring_faults,
        }
    }

    pub(crate) fn list_excluded_faults(&self) -> Vec<&'static str> {
        let mut kinds = self.excluded_faults.to_vec();
        kinds.retain(|name| *name != FIRST_SEARCH);
        kinds
    }
}

impl Key {
    /// True if both are the same declaration. Any protocol can have a key of the same name.
    pub(crate) fn is(&self, other: &Key) -> bool {
        self.name == other.name && self.kind == other.kind && self.doc == other.doc
    }

    /// A protocol can have an unrelated key with the same name, such as a plain count.
    pub(crate) fn is_max_down(&self) -> bool {
        self.name == "max_down" && self.kind == KeyKind::Quota
    }

    /// True for a key such as `servers.files`, whose table has any names.
    pub(crate) fn is_table_of_texts(&self) -> bool {
        let mut keys = ServerConfig::KEYS.iter().chain(ServiceConfig::KEYS);
        self.kind == KeyKind::ProtocolSettings && keys.any(|own| own.is(self))
    }

    /// True for `servers.services`, whose table has a table for each service.
    pub(crate) fn is_table_of_services(&self) -> bool {
        self.name == Services::KEY && self.is_table_of_texts()
    }
}

impl ProtocolSpec {
    pub(crate) fn node_kind(&self) -> NodeKind {
        let declares = |key: &Key| self.section.keys.iter().any(|own| own.is(key));

        if !self.runs_program() {
            NodeKind::Model
        } else if ServerConfig::KEYS.iter().all(declares) {
            NodeKind::Servers
        } else {
            NodeKind::Program
        }
    }
}
