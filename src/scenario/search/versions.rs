//! The versions of the search: `swarm.version` selects the random draws and the checks of a seed.
//!
//! [`CHANGES`] declares each difference between two versions. Other code asks [`Version::has`] for a
//! change, and never compares numbers. The manual follows from the table.
//!
//! A stored seed must replay after its file has moved to a later version. With
//! `swarm.plain_seeds`, a scenario therefore has the variants of its earlier versions too, and the
//! seeds of its sweeps name their version.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::base::keys::SettingValue;
use crate::base::{ForkedSeed, NEWEST_SEARCH};
use crate::scenario::decode::{DecodedTable, Decoder, integer_to_u64};
use crate::scenario::edition::{self, read_edition};
use crate::scenario::variants::set_count;
use crate::scenario::{ProtocolSpec, Scenario, sections};

/// A value of `swarm.version`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Version(pub(crate) u64);

/// A difference between a version and the one before.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Change {
    HealthChecks,
    RoleSizes,
    Conditions,
    LowerLatencies,
    MoreVariations,
    MoreThemes,
    DeclaredDraws,
    Exits,
    RulesCheck,
    Servers,
}

/// Each change with its first version, and what that version does. A released version gets no
/// further row, and its rows keep their effect. Only the seeds of real servers may still change.
pub(crate) const CHANGES: &[(Change, u64, &str)] = &[
    (
        Change::HealthChecks,
        2,
        "`check.health` and `check.restart` are on, except for programs and servers.",
    ),
    (
        Change::RoleSizes,
        2,
        "With `max_nodes`, a seed can give one role a node more or less.",
    ),
    (
        Change::Conditions,
        2,
        "Some seeds have a short client timeout, narrow links, large data, skewed clocks, late timers, or many unusual settings at once.",
    ),
    // Larger clusters must still fit their handshakes into the shortest timeouts.
    (
        Change::LowerLatencies,
        2,
        "A drawn latency of messages is at most 8 times the usual one, instead of 12 times.",
    ),
    (
        Change::MoreVariations,
        2,
        "Seeds vary more keys of the protocol, and omit the values that need a faster network.",
    ),
    (
        Change::MoreThemes,
        2,
        "Storms also lose one kind of message, or restart all nodes. Bursts also break a link during an exchange, or interrupt a change of members.",
    ),
    (
        Change::DeclaredDraws,
        3,
        "A seed draws all keys from their declarations, favours the faults that test them, and adds stray faults.",
    ),
    (
        Change::Exits,
        3,
        "Seeds inject `kill` and `shutdown` without an entry in `swarm.kinds`.",
    ),
    (
        Change::RulesCheck,
        3,
        "`check.rules` is on, except for programs and servers.",
    ),
    (
        Change::Servers,
        3,
        "Real servers get the faults of their contract, at a slow pace, and themes of their own.",
    ),
];

impl Version {
    pub(crate) fn has(self, change: Change) -> bool {
        let row = CHANGES.iter().find(|(own, ..)| *own == change);
        let (_, first, _) = row.expect("each change has a row");
        self.0 >= *first
    }
}

pub(in crate::scenario) const VERSION: &str = "version";
pub(in crate::scenario) const PLAIN_SEEDS: &str = "plain_seeds";

/// The default version of each edition, from the first one on.
const VERSION_OF_EDITION: [u64; edition::NEWEST_EDITION as usize] = [1, 3];

impl Scenario {
    /// Returns the version that the seeds of a sweep name, or `None` if a plain seed has the newest
    /// version of this scenario. See [`ForkedSeed::with_version`].
    pub fn version_of_new_seeds(&self) -> Option<u64> {
        let (plain, newest) = self.private().variants.find_versions()?;
        (plain < newest).then_some(newest)
    }

    /// Returns the version that a sweep runs, or `None` without swarm testing.
    pub(crate) fn version_of_search(&self) -> Option<u64> {
        let own = || Some(self.swarm.as_ref()?.settings.version);
        self.version_of_new_seeds().or_else(own)
    }

    /// The `scenario.toml` of a run draws nothing, so it accepts every version.
    pub(crate) fn check_version_of_seed(&self, seed: &ForkedSeed) -> Result<(), String> {
        self.check_cuts_of_seed(seed)?;

        let own = self
            .swarm
            .as_ref()
            .map(|swarm| (swarm.settings.version, swarm.settings.version));

        match (
            seed.version(),
            self.private().variants.find_versions().or(own),
        ) {
            (Some(named), Some((plain, newest))) if !(plain..=newest).contains(&named) => {
                Err(format!(
                    "the seed {seed} is of version {named} of the search, but the scenario has version \
                 {newest}: add `--set swarm.version={named}`"
                ))
            }
            _ => Ok(()),
        }
    }
}

/// The decoder of `[swarm]` reports an invalid value.
pub(in crate::scenario) fn read_key(root: &DeTable<'_>, key: &str) -> Option<u64> {
    let value = root.get(sections::SWARM.name)?.get_ref().get(key)?;
    integer_to_u64(value.get_ref().as_integer()?)
        .filter(|version| (1..=NEWEST_SEARCH).contains(version))
}

pub(in crate::scenario) fn read_version(root: &DeTable<'_>) -> u64 {
    read_key(root, VERSION).unwrap_or(VERSION_OF_EDITION[read_edition(root) as usize - 1])
}

pub(in crate::scenario) fn list_earlier_versions(root: &DeTable<'_>) -> std::ops::Range<u64> {
    let newest = read_version(root);
    read_key(root, PLAIN_SEEDS).unwrap_or(newest)..newest
}

/// Returns the file as it was with `version`, so that it has the same fingerprint and runs.
pub(in crate::scenario) fn return_to_version(mut root: DeTable<'_>, version: u64) -> DeTable<'_> {
    if u64::from(read_edition(&root)) > version {
        set_count(&mut root, edition::KEY, version as u32);
    }

    if let Some(DeValue::Table(swarm)) = root.get_mut(sections::SWARM.name).map(Spanned::get_mut) {
        swarm.remove(VERSION);
        swarm.remove(PLAIN_SEEDS);

        if version > 1 {
            set_count(swarm, VERSION, version as u32);
        }
    }
    root
}

impl Decoder<'_> {
    /// The keys enter the table, so that a shrunk scenario keeps them without its `[swarm]`.
    pub(in crate::scenario) fn add_checks_of_version(&self, check: &mut DecodedTable) {
        if self.protocol.is_some_and(ProtocolSpec::runs_program) {
            return;
        }

        for (key, change) in [
            ("restart", Change::HealthChecks),
            ("health", Change::HealthChecks),
            ("rules", Change::RulesCheck),
        ] {
            if self.search_version.has(change) && !check.settings.has_key(key) {
                check.settings.insert_setting(key, SettingValue::Bool(true));
            }
        }
    }
}
