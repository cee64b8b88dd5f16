//! The tables of a scenario are the one source of its settings, and its typed fields follow from them.
//!
//! A seed edits only tables, so its run and its `scenario.toml` cannot disagree.

use std::sync::{Arc, LazyLock};

use super::{CheckSettings, Scenario, SectionSettings};
use crate::base::keys::{KeyProblem, Origin, SettingValue, Settings};
use crate::base::{ForkedSeed, SimTime};
use crate::clocks::{ClockConfig, TimerSettings};
use crate::faults::{Fault, FaultKind, FaultTrigger};
use crate::network::NetworkConfig;
use crate::storage::{self, DiskConfig};
use crate::workload::{
    CalmWorkload, KeySharing, NodeChoice, ProbeSettings, ValueSettings, WorkloadConfig,
};

pub(super) const FAULTS: &str = "[[faults]]";

/// The tables that can change after the reader has decoded them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Table {
    Protocol,
    Clients,
    Check,
    Network,
    /// All tables `[[network.link]]`.
    Links,
    Disk,
    Clock,
    Liveness,
}

impl Scenario {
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

    /// The decoder leaves some fields of these tables to this function.
    pub(super) fn derive_first_fields(&mut self) -> Result<(), KeyProblem> {
        self.derive_fields(Table::Clock)?;
        self.derive_fields(Table::Clients)
    }

    /// Returns the keys of `table`, with their defaults.
    pub(super) fn table(&self, table: Table) -> &Settings {
        static EMPTY: LazyLock<Settings> = LazyLock::new(Settings::default);

        match table {
            Table::Protocol => &self.protocol_settings,
            _ => self.list_tables(table).next().unwrap_or(&EMPTY),
        }
    }

    pub(super) fn list_tables(&self, table: Table) -> impl Iterator<Item = &Settings> {
        let own = self
            .tables
            .iter()
            .filter(move |one| table.has_header(&one.header, &self.protocol));
        own.map(|one| &one.settings)
    }

    /// After an error, the scenario is no longer consistent.
    pub(super) fn edit_table(
        &mut self,
        table: Table,
        edit: &dyn Fn(&mut Settings),
    ) -> Result<(), KeyProblem> {
        // The field is itself a table. It also has the keys that a file omits.
        if table == Table::Protocol {
            edit(&mut self.protocol_settings);
        }

        self.edit_written_table(table, edit);
        self.derive_fields(table)
    }

    /// The keys of the file take precedence over those of `drawn`.
    pub(super) fn add_missing_keys(
        &mut self,
        table: Table,
        drawn: &Settings,
    ) -> Result<(), KeyProblem> {
        match drawn.iter().next() {
            Some(_) => self.edit_table(table, &|own| own.add_missing(drawn)),
            None => Ok(()),
        }
    }

    /// A seed shortens the current times, which may have no key yet, so they first enter the table.
    pub(super) fn edit_liveness(&mut self, edit: &dyn Fn(&mut Settings)) {
        let after = self.liveness.healing.map(|own| own.at.since(SimTime::ZERO));
        let within = self.liveness.within;

        let edit = |table: &mut Settings| {
            for (key, current) in [("after", after), ("within", within)] {
                match current {
                    _ if table.duration(key) == current => {}
                    Some(time) => table.insert_setting(key, SettingValue::Duration(time)),
                    None => table.remove_setting(key),
                }
            }
            edit(table);
        };
        self.edit_table(Table::Liveness, &edit)
            .expect("these keys have no conflicts");
    }

    pub(super) fn remove_tables(&mut self, table: Table) -> Result<(), KeyProblem> {
        self.tables
            .retain(|one| !table.has_header(&one.header, &self.protocol));
        self.derive_fields(table)
    }

    /// A file has no empty optional table, and the fingerprint would count one.
    fn edit_written_table(&mut self, table: Table, edit: &dyn Fn(&mut Settings)) {
        let mut is_missing = true;
        for one in &mut self.tables {
            if table.has_header(&one.header, &self.protocol) {
                edit(&mut one.settings);
                is_missing = false;
            }
        }

        if is_missing && let Some(header) = table.header() {
            let mut settings = Settings::default();
            edit(&mut settings);

            if settings.iter().next().is_some() {
                self.tables.push(SectionSettings {
                    header: header.to_owned(),
                    settings,
                });
            }
        }
    }

    fn derive_fields(&mut self, table: Table) -> Result<(), KeyProblem> {
        let settings = self.table(table);

        match table {
            Table::Protocol => {}
            Table::Network | Table::Links => {
                let links = Vec::from_iter(self.list_tables(Table::Links).cloned());
                self.network = NetworkConfig {
                    topology: self.network.topology.clone(),
                    ..NetworkConfig::from_settings(self.table(Table::Network), &links)
                };
            }
            Table::Disk => self.disk = DiskConfig::from_settings(settings),
            Table::Clock => {
                let timers = TimerSettings::from_settings(settings);
                self.clock = ClockConfig::from_settings(settings);
                self.timer_jitter = timers.jitter.unwrap_or_default();
            }
            Table::Clients => self.derive_fields_of_clients(&settings.clone())?,
            Table::Check => self.check = CheckSettings::from_settings(settings),
            Table::Liveness => {
                let after = settings.duration("after");
                let within = settings.duration("within");
                let stops = settings.bool("stop_at_recovery");

                self.stops_at_recovery = stops;
                self.liveness.within = within;
                if let (Some(healing), Some(after)) = (&mut self.liveness.healing, after) {
                    healing.at = SimTime::ZERO + after;
                }
            }
        }
        Ok(())
    }

    fn derive_fields_of_clients(&mut self, table: &Settings) -> Result<(), KeyProblem> {
        let clients = WorkloadConfig::from_settings(table)?;
        self.clients = clients.set_nearest_nodes(self.network.topology.as_deref(), self.nodes);

        self.calm_share = CalmWorkload::from_settings(table).calm_share;
        self.probe_chance = ProbeSettings::from_settings(table).probe_chance;
        self.key_sharing = KeySharing::from_settings(table);
        self.value_bytes = ValueSettings::from_settings(table).value_bytes;
        self.partial_read_back = table.bool("partial_read_back") == Some(true);
        self.serving_nodes_only = NodeChoice::from_settings(table).serving_nodes_only;
        Ok(())
    }

    pub(super) fn add_fault(&mut self, kind: &str, mut table: Settings) -> Result<(), KeyProblem> {
        let trigger = FaultTrigger::of_fault(self.faults.len(), &table);
        self.faults.push(Fault::from_settings(kind, &table)?);
        self.triggers.extend(trigger);

        table.insert_setting("kind", SettingValue::Text(kind.to_owned()));
        self.tables.push(SectionSettings {
            header: FAULTS.to_owned(),
            settings: table,
        });
        Ok(())
    }

    /// Keeps `max_down`, which also limits the faults that the seed has drawn.
    pub(super) fn remove_swarm(&mut self) {
        self.swarm = None;
        self.draws = None;

        self.tables.retain_mut(|table| {
            if table.header != "[swarm]" {
                return true;
            }

            table.settings = table.settings.select_values(&["max_down"]);
            table.settings.has_key("max_down")
        });
    }

    /// The reader would reject these keys in `scenario.toml`. The protocol can still read them.
    pub(super) fn omit_keys_without_effect(&mut self) {
        for key in self.find_keys_without_effect() {
            self.edit_written_table(Table::Protocol, &|table| table.remove_setting(key));
        }
    }

    pub(crate) fn set_seed(&mut self, seed: ForkedSeed) {
        if let Some(top) = self.tables.iter_mut().find(|table| table.header.is_empty())
            && top.settings.seed("seed").as_ref() != Some(&seed)
        {
            top.settings
                .insert_setting("seed", SettingValue::from(&seed));
        }

        self.seed = seed.seed;
        self.forks = seed.forks;
        self.cuts = seed.cuts;
    }

    /// Removes all scheduled faults and their triggers.
    pub(crate) fn clear_faults(&mut self) {
        self.faults.clear();
        self.triggers.clear();
        self.tables.retain(|table| table.header != FAULTS);
        self.written_fault_count = 0;
    }

    /// Returns the table of the fault with this index, unless a seed has drawn the fault.
    pub(crate) fn find_table_of_fault(&self, index: usize) -> Option<&Settings> {
        let tables = self.tables.iter().filter(|table| table.header == FAULTS);
        let table = tables.take(self.written_fault_count).nth(index)?;
        Some(&table.settings)
    }
}

impl Table {
    /// Returns `None` if the header depends on the protocol, or if the table can repeat.
    fn header(self) -> Option<&'static str> {
        match self {
            Table::Protocol | Table::Links => None,
            Table::Clients => Some("[clients]"),
            Table::Check => Some("[check]"),
            Table::Network => Some("[network]"),
            Table::Disk => Some("[disk]"),
            Table::Clock => Some("[clock]"),
            Table::Liveness => Some("[liveness]"),
        }
    }

    pub(super) fn has_header(self, header: &str, protocol: &str) -> bool {
        match self {
            Table::Protocol => {
                header
                    .strip_prefix('[')
                    .and_then(|rest| rest.strip_suffix(']'))
                    == Some(protocol)
            }
            Table::Links => header == "[[network.link]]",
            _ => self.header() == Some(header),
        }
    }
}
