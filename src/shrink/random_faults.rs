//! Finds the faults that a probability of the network or the disks caused, and that `[[faults]]`
//! does not list.

use super::draft::Draft;
use crate::base::pluralize;
use crate::engine::Counters;
use crate::scenario::SectionSettings;

/// A probability of a draft, and the number of its faults in one run.
#[derive(Clone, Copy, Debug)]
pub(super) struct RandomFault {
    spec: &'static RandomFaultSpec,
    pub(super) count: u64,
}

#[derive(Debug)]
struct RandomFaultSpec {
    section: &'static str,
    /// The probability, followed by the keys that are invalid without it.
    keys: &'static [&'static str],
    /// Singular and plural.
    nouns: [&'static str; 2],
    count: fn(&Counters) -> u64,
}

const SPECS: &[RandomFaultSpec] = &[
    RandomFaultSpec {
        section: "disk",
        keys: &["fail_sync"],
        nouns: ["failed sync", "failed syncs"],
        count: |counters| counters.syncs_failed,
    },
    RandomFaultSpec {
        section: "disk",
        keys: &["torn"],
        nouns: ["torn write", "torn writes"],
        count: |counters| counters.writes_torn,
    },
    RandomFaultSpec {
        section: "disk",
        keys: &["bit_rot"],
        nouns: ["corrupted record", "corrupted records"],
        count: |counters| counters.records_rotted,
    },
    RandomFaultSpec {
        section: "network",
        keys: &["loss"],
        nouns: ["lost message", "lost messages"],
        count: |counters| counters.messages_lost,
    },
    RandomFaultSpec {
        section: "network",
        keys: &["burst_loss", "burst_every", "burst_lasts"],
        nouns: ["message lost in a burst", "messages lost in bursts"],
        count: |counters| counters.messages_lost_in_bursts,
    },
    RandomFaultSpec {
        section: "network",
        keys: &["corrupt"],
        nouns: ["corrupted message", "corrupted messages"],
        count: |counters| counters.messages_corrupted,
    },
    RandomFaultSpec {
        section: "network",
        keys: &["duplicate"],
        nouns: ["duplicated message", "duplicated messages"],
        count: |counters| counters.messages_duplicated,
    },
    RandomFaultSpec {
        section: "network",
        keys: &["reorder", "reorder_by"],
        nouns: ["reordered message", "reordered messages"],
        count: |counters| counters.messages_reordered,
    },
];

/// `counters` come from a run of `draft`.
pub(super) fn list_random_faults(draft: &Draft, counters: &Counters) -> Vec<RandomFault> {
    let mut faults = Vec::new();
    for spec in SPECS {
        let count = (spec.count)(counters);

        // A scheduled fault of a disk increases the same counter as the probability.
        if count > 0 && (spec.section != "disk" || spec.is_set_in(draft)) {
            faults.push(RandomFault { spec, count });
        }
    }

    faults
}

impl RandomFaultSpec {
    fn is_set_in(&self, draft: &Draft) -> bool {
        draft
            .tables
            .iter()
            .filter(|table| self.is_in(table))
            .any(|table| self.keys.iter().any(|key| table.settings.has_key(key)))
    }

    /// Tables such as `[[network.link]]` have the same probabilities as their section.
    fn is_in(&self, table: &SectionSettings) -> bool {
        table.header.trim_matches(['[', ']']).split('.').next() == Some(self.section)
    }
}

impl RandomFault {
    /// Returns a phrase such as "1 failed sync (`disk.fail_sync`)".
    pub(super) fn describe(&self) -> String {
        let [one, many] = self.spec.nouns;
        let faults = pluralize(self.count, one, many);

        format!("{faults} (`{}.{}`)", self.spec.section, self.spec.keys[0])
    }

    pub(super) fn remove_from(&self, draft: &Draft) -> Draft {
        let mut draft = draft.clone();
        for table in &mut draft.tables {
            if !self.spec.is_in(table) {
                continue;
            }

            for key in self.spec.keys {
                table.settings.remove_setting(key);
            }
        }

        draft
    }
}
