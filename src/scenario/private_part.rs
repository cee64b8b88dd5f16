//! The part of a scenario that can grow. [`Scenario`] is exhaustive, so it gets no new field.

use std::sync::{Arc, LazyLock};

use super::edition::EditionChange;
use super::search::draws::Draws;
use super::tables::{DerivedFields, Table};
use super::variants::VariantSet;
use super::{CheckSettings, Scenario};
use crate::base::keys::{AdminCommand, CheckSpec, Origin, Settings};
use crate::base::{Probability, SimDuration};
use crate::faults::FaultKind;
use crate::process::INTEGER_BYTES;
use crate::storage;
use crate::workload::{KeyOwners, KeySharing};

/// The typed settings that have no public field in [`Scenario`].
#[doc(hidden)]
#[derive(Clone, PartialEq, Debug)]
pub struct PrivatePart {
    pub(super) edition: u32,
    /// The changes of all editions that affect the runs of this scenario.
    pub(super) edition_changes: Vec<&'static EditionChange>,
    pub(super) file_without_edition: FileWithoutEdition,
    pub(super) variants: VariantSet,
    pub(super) derived: DerivedFields,
    /// `None` without swarm testing, and before version 3 of the search.
    pub(crate) draws: Option<Arc<Draws>>,

    pub(crate) node_kind: NodeKind,
    pub(crate) check: CheckSettings,
    /// The key `liveness.stop_at_recovery`, if the file sets it.
    pub(crate) stops_at_recovery: Option<bool>,
    pub(crate) calm_share: Probability,
    pub(crate) probe_chance: Probability,
    pub(crate) serving_nodes_only: bool,
    pub(crate) partial_read_back: bool,
    pub(super) key_sharing: KeySharing,
    pub(crate) value_bytes: u32,
    /// The key `clock.jitter`.
    pub(crate) timer_jitter: SimDuration,

    /// True if the file sets `nodes`.
    pub(super) has_fixed_size: bool,
    /// True if `[topology]` gives clients a place.
    pub(crate) has_client_places: bool,
    /// The key `swarm.max_down`, which replaces the limit of the protocol.
    pub(super) max_down_of_swarm: Option<u32>,

    /// Empty unless a registry runs the scenario: any other caller can simulate another protocol.
    pub(crate) declared: Declarations,
    /// Set only in the twin without faults that `check.health` runs: the length of its calm phase.
    pub(crate) twin_length: Option<SimDuration>,
}

/// The code that the nodes of a protocol run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum NodeKind {
    /// A [`Process`](crate::process::Process) in Rust.
    Model,
    /// A program that speaks Maelstrom's protocol.
    Program,
    Servers,
}

/// The declarations to which a run holds its protocol.
#[derive(Clone, Copy, PartialEq, Default, Debug)]
pub(crate) struct Declarations {
    /// Each of these checks that no monitor reports is `unknown`.
    pub(crate) checks: &'static [CheckSpec],
    /// The parser of the simulation must accept these commands.
    pub(crate) admin_commands: &'static [AdminCommand],
}

/// The path of the file, if neither it nor a base file names an edition.
#[derive(Clone, Debug)]
pub(super) struct FileWithoutEdition(pub(super) Option<Arc<str>>);

impl PartialEq for FileWithoutEdition {
    /// A scenario equals its saved copy, which always names the edition.
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Default for PrivatePart {
    fn default() -> Self {
        // The decoder asks for it with each default of a key, and its own defaults are texts to parse.
        static DEFAULT: LazyLock<PrivatePart> = LazyLock::new(|| PrivatePart {
            edition: 1,
            edition_changes: Vec::new(),
            file_without_edition: FileWithoutEdition(None),
            variants: VariantSet::default(),
            derived: DerivedFields::default(),
            draws: None,
            node_kind: NodeKind::Model,
            check: CheckSettings::from_settings(&Settings::default()),
            stops_at_recovery: None,
            calm_share: Probability::ALWAYS,
            probe_chance: Probability::NEVER,
            serving_nodes_only: false,
            key_sharing: KeySharing::default(),
            value_bytes: INTEGER_BYTES,
            partial_read_back: false,
            timer_jitter: SimDuration::ZERO,
            has_fixed_size: false,
            has_client_places: false,
            max_down_of_swarm: None,
            declared: Declarations::default(),
            twin_length: None,
        });

        DEFAULT.clone()
    }
}

impl Scenario {
    pub(crate) fn find_key_owners(&self) -> Option<KeyOwners> {
        let topology = self.network.topology.as_deref();
        KeyOwners::new(self.private().key_sharing, &self.clients, topology)
    }

    /// Returns the start of the file, unless an edition or the key decides which nodes clients ask.
    pub(crate) fn origin_of_missing_node_choice(&self) -> Option<Arc<Origin>> {
        let private = self.private();
        let path = private.file_without_edition.0.as_deref()?;
        let origin = Origin {
            path: path.to_owned(),
            line: 1,
            column: 1,
        };

        (!self.table(Table::Clients).has_key("serving_nodes_only")).then(|| Arc::new(origin))
    }

    /// Returns the place of `[clients]` in the file.
    pub(crate) fn origin_of_clients(&self) -> Option<&Arc<Origin>> {
        self.table(Table::Clients).origin.as_ref()
    }

    /// Returns the place of the protocol's section in the file.
    pub(crate) fn origin_of_protocol(&self) -> Option<&Arc<Origin>> {
        self.protocol_settings.origin.as_ref()
    }

    /// Returns true if a key such as `network.loss` gives a fault a probability above 0.
    pub(crate) fn has_random_fault(&self, kind: &FaultKind) -> bool {
        let tables = match kind.probability {
            Some(key) if key.section == storage::SECTION.name => &[Table::Disk][..],
            Some(_) => &[Table::Network, Table::Links],
            None => return false,
        };

        let tables = tables.iter().flat_map(|table| self.list_tables(*table));
        let mut chances = tables.filter_map(|table| table.probability(kind.name));
        chances.any(|chance| !chance.is_zero())
    }
}
