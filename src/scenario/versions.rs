//! The versions of the search: `swarm.version` selects the random draws and the checks of a seed.
//!
//! A stored seed must replay after its file has moved to a later version. With
//! `swarm.plain_seeds`, a scenario therefore has the variants of its earlier versions too, and the
//! seeds of its sweeps name their version.

use std::sync::Arc;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::decode::{DecodedTable, Decoder, integer_to_u64};
use super::draws::{self, Draws};
use super::edition::{self, read_edition};
use super::variants::set_count;
use super::{ProtocolSpec, Scenario, sections};
use crate::base::keys::SettingValue;
use crate::base::{ForkedSeed, NEWEST_SEARCH};

pub(super) const VERSION: &str = "version";
pub(super) const PLAIN_SEEDS: &str = "plain_seeds";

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
pub(super) fn read_key(root: &DeTable<'_>, key: &str) -> Option<u64> {
    let value = root.get(sections::SWARM.name)?.get_ref().get(key)?;
    integer_to_u64(value.get_ref().as_integer()?)
        .filter(|version| (1..=NEWEST_SEARCH).contains(version))
}

pub(super) fn read_version(root: &DeTable<'_>) -> u64 {
    read_key(root, VERSION).unwrap_or(VERSION_OF_EDITION[read_edition(root) as usize - 1])
}

pub(super) fn list_earlier_versions(root: &DeTable<'_>) -> std::ops::Range<u64> {
    let newest = read_version(root);
    read_key(root, PLAIN_SEEDS).unwrap_or(newest)..newest
}

/// Returns the file as it was with `version`, so that it has the same fingerprint and runs.
pub(super) fn return_to_version(mut root: DeTable<'_>, version: u64) -> DeTable<'_> {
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
    pub(super) fn add_checks_of_version(&self, check: &mut DecodedTable) {
        if self.search_version < 2 || self.protocol.is_some_and(ProtocolSpec::runs_program) {
            return;
        }

        for (key, since) in [("restart", 2), ("health", 2), ("rules", 3)] {
            if self.search_version >= since && !check.settings.has_key(key) {
                check.settings.insert_setting(key, SettingValue::Bool(true));
            }
        }
    }

    /// Call this function after the decoders of `[swarm]` and `[check]`.
    pub(super) fn prepare_draws(&self) -> Option<Arc<Draws>> {
        let protocol = self
            .protocol
            .filter(|_| self.search_version >= draws::FIRST_VERSION)?;
        let check = &self.private.check;
        let has_fixed_levels = check.levels.is_some()
            || check.stops_at_violation
            || !self.contestants.is_empty()
            || self.root.contains_key(sections::EXPECT.name)
            || self.root.contains_key(sections::NODE_SETTINGS.name);

        Some(Arc::new(Draws::new(protocol, !has_fixed_levels)))
    }

    /// A seed may replace the timeout of a preset, but not that of a file.
    pub(super) fn protect_client_timeout(&self, swarm: &mut DecodedTable) {
        let timeout = self
            .root
            .get("clients")
            .and_then(|table| table.get_ref().get("timeout"));
        let is_written = timeout.is_some_and(|value| !self.is_in_preset(value.span().start));

        if is_written && self.search_version > 1 && !swarm.settings.has_key("timeouts") {
            swarm
                .settings
                .set_default_value("timeouts", SettingValue::Bool(false));
        }
    }
}
