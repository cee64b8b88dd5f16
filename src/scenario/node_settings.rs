//! Declares and decodes `[[node_settings]]`: protocol settings that differ between nodes, or change at a restart.

use super::decode::{DecodedTable, Decoder, Value};
use super::sections::YEAR;
use super::{Scenario, ValidationContext};
use crate::base::keys::{Key, KeyKind, Section, Settings, keys};
use crate::base::{NodeId, SimDuration, SimTime};

pub const NODE_SETTINGS: Section = Section {
    name: "node_settings",
    doc: "Settings of the protocol for some nodes. A node reads its settings when it starts, so a \
          `rolling_restart` can simulate a rolling upgrade. If several tables apply to a start, the node uses \
          only the last of them.",
    keys: keys! {
        /// Nodes that use the settings. By default, all nodes.
        nodes = None, KeyKind::Nodes;
        /// A node uses the settings if it starts at this time or later. By default, the settings also apply to
        /// the first start.
        since = None, KeyKind::Duration { min: SimDuration::ZERO, max: YEAR };
        /// Keys of the protocol's section with their new values, such as `{ pre_vote = true }`. The other keys
        /// keep the values of the protocol's section. The checks assume the values of the protocol's section.
        set = None, KeyKind::ProtocolSettings;
    },
};

/// One `[[node_settings]]` table.
#[derive(Clone, PartialEq, Debug)]
pub struct NodeSettings {
    /// An empty list selects all nodes.
    pub nodes: Vec<NodeId>,
    pub since: SimTime,
    changes: Settings,
}

impl NodeSettings {
    /// Returns all settings of the protocol on these nodes. `common` contains the protocol's section.
    pub fn merge_with(&self, common: &Settings) -> Settings {
        let mut settings = common.clone();
        self.changes.iter().for_each(|(key, value)| settings.insert_setting(key, value.clone()));
        settings
    }
}

impl Scenario {
    /// Lists the common settings of the protocol, and then the settings of each `[[node_settings]]` table.
    pub(super) fn list_protocol_settings(&self) -> impl Iterator<Item = Settings> {
        let own = self.node_settings.iter().map(|own| own.merge_with(&self.protocol_settings));
        [self.protocol_settings.clone()].into_iter().chain(own)
    }
}

impl Decoder<'_> {
    pub(super) fn decode_node_settings(
        &mut self,
        common: Option<&DecodedTable>,
        context: &ValidationContext<'_>,
    ) -> Vec<NodeSettings> {
        let mut all = Vec::new();
        for table in self.decode_repeated_section(&NODE_SETTINGS).into_iter().filter(|table| table.is_valid) {
            let Some(changes) = table.settings.table("set") else {
                self.add_error(
                    table.header,
                    "`set` is missing",
                    "expected settings such as `set = { KEY = VALUE }`",
                );
                continue;
            };
            let since = table.settings.duration("since").unwrap_or_default();
            if context.duration.is_some_and(|duration| since >= duration) {
                self.add_error(
                    table.value_span("since"),
                    "these settings never apply",
                    "the run ends earlier",
                );
            }
            let nodes = table.settings.nodes("nodes").unwrap_or_default();
            let own = NodeSettings { nodes, since: SimTime::ZERO + since, changes };
            let validate = self.protocol.zip(common).map(|(protocol, common)| (protocol.validate, common));
            let problems =
                validate.map(|(validate, common)| validate(&own.merge_with(&common.settings), context));
            let has_effect = |key: &str| own.changes.has_key(key);
            for problem in
                problems.into_iter().flatten().filter(|one| !one.has_no_effect || has_effect(one.key))
            {
                let title = format!("conflicting value for `{}`", problem.key);
                self.add_error(table.value_span("set"), title, problem.message);
            }
            self.add_section_settings(format!("[[{}]]", NODE_SETTINGS.name), table.settings);
            all.push(own);
        }
        all
    }

    /// Returns only the keys that the table sets.
    pub(super) fn decode_protocol_settings(&mut self, value: &Value<'_>) -> Option<Settings> {
        let expected = "keys of the protocol in braces, such as { KEY = VALUE }";
        let table = value.get_ref().as_table().or_else(|| self.report_wrong_type(value, expected))?;
        // The number of nodes with a role belongs to the cluster.
        let is_of_node = |key: &&Key| !matches!(key.kind, KeyKind::NodesOfRole | KeyKind::Moments(_));
        let keys = self.protocol?.section.keys.iter().filter(is_of_node);
        let keys: Vec<Key> = keys.map(|key| Key { default: None, ..*key }).collect();
        let decoded = self.decode_table(&keys, table, &[]);
        self.report_unknown_keys(&decoded, &keys.iter().map(|key| key.name).collect::<Vec<_>>(), "set");
        decoded.is_valid.then_some(decoded.settings)
    }
}
