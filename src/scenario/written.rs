//! The scenario as text: its fingerprint, and its tables for files and reports.

use std::fmt::Write as _;
use std::hash::Hasher;

use super::{Scenario, edition};
use crate::base::Digest;
use crate::base::keys::{Section, SettingValue, Settings};
use crate::network::topology::Topology;

#[doc(hidden)]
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
const NOT_IN_FINGERPRINT: [&str; 5] = ["description", edition::KEY, "extends", "preset", "seed"];

/// These keys only turn off a warning.
const KEYS_OF_WARNINGS: [(&str, &str); 2] = [
    ("[[faults]]", "may_miss"),
    ("[clients]", "partial_read_back"),
];

/// Writes a scenario as the text of a scenario file. The returned TOML omits keys that the scenario
/// does not set.
pub fn to_toml(scenario: &Scenario) -> String {
    let mut text = String::new();
    for table in scenario.list_written_tables() {
        let SectionSettings { header, settings } = table;
        let kept = table
            .list_merged_settings()
            .filter(|(key, _)| settings.is_set_by_scenario(key));
        let lines: String = kept.map(|(key, value)| value.format_lines(key)).collect();

        if header.is_empty() {
            text += &lines;
        } else if header.starts_with("[[") || !lines.is_empty() {
            let _ = write!(text, "\n{header}\n{lines}");
        }
    }

    text
}

impl Scenario {
    /// Returns the tables in the order of a file, with the defaults.
    pub(crate) fn list_written_tables(&self) -> &[SectionSettings] {
        &self.tables
    }

    /// Returns the written values of a section that occurs once.
    #[doc(hidden)]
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

    /// Returns each fingerprint that a stored run of this scenario can have, the current one first.
    #[doc(hidden)]
    pub fn list_fingerprints(&self) -> Vec<String> {
        [
            &self.list_fingerprints_of_sweeps()[..],
            &self.private().variants.earlier_fingerprints,
        ]
        .concat()
    }

    /// Returns the current fingerprint and, if different, the fingerprint of early versions. Early
    /// versions hashed the text of a latency matrix.
    pub(crate) fn list_fingerprints_of_sweeps(&self) -> Vec<String> {
        let mut fingerprints = vec![
            self.fingerprint().to_string(),
            self.hash_settings(None).to_string(),
        ];
        fingerprints.dedup();
        fingerprints
    }

    fn hash_settings(&self, matrix: Option<&Topology>) -> Digest {
        if let Some(of_variants) = self.private().variants.fingerprint {
            return of_variants;
        }

        let mut digest = Digest::new();
        let mut line = String::new();
        for table in self
            .tables
            .iter()
            .filter(|table| !table.header.contains("[expect]"))
        {
            digest.write(table.header.as_bytes());
            for (key, value) in table.settings.iter() {
                let is_top = table.header.is_empty();
                if (is_top && NOT_IN_FINGERPRINT.contains(&key))
                    || KEYS_OF_WARNINGS.contains(&(&table.header, key))
                {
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

                line.clear();
                let _ = write!(line, "{key} = {value}");
                digest.write(line.as_bytes());

                // Files with the same name can have different contents.
                if let Some(content) = value.file_digest() {
                    digest.write_u64(content.value());
                }
            }
        }

        for change in &self.private().edition_changes {
            if change.edition <= self.edition() && !change.is_in_tables() {
                digest.write(change.name.as_bytes());
            }
        }

        digest
    }
}
