//! The tables of a scenario are the one source of its settings, and its typed fields follow from them.
//!
//! A seed edits only tables, so its run and its `scenario.toml` cannot disagree. A program can also
//! assign to a public field. That part of the field then no longer follows its table.

use std::sync::{Arc, LazyLock};

use super::assignments::KeepAssignments;
use super::edition::fit_fault_to_edition;
use super::{CheckSettings, Scenario, SectionSettings};
use crate::base::keys::{KeyProblem, SettingValue, Settings};
use crate::base::{ForkedSeed, SimTime};
use crate::clocks::{ClockConfig, TimerSettings};
use crate::faults::{Fault, FaultTrigger, ScheduledFault};
use crate::network::NetworkConfig;
use crate::storage::DiskConfig;
use crate::workload::{
    CalmWorkload, KeySharing, NodeChoice, ProbeSettings, ValueSettings, WorkloadConfig,
};

const FAULTS: &str = "[[faults]]";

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

/// The public fields as they follow from the tables. Where a field differs, a program has assigned it.
#[derive(Clone, PartialEq, Default, Debug)]
pub(super) struct DerivedFields {
    nodes: u32,
    network: NetworkConfig,
    disk: DiskConfig,
    clock: ClockConfig,
    clients: WorkloadConfig,
    /// Only the faults of the file. They have the first tables `[[faults]]`.
    faults: Arc<[Fault]>,
}

impl Scenario {
    /// The reader calls this function once, before a program can assign anything.
    pub(super) fn derive_first_fields(&mut self) -> Result<(), KeyProblem> {
        self.private_mut().derived = DerivedFields {
            nodes: self.nodes,
            network: self.network.clone(),
            disk: self.disk.clone(),
            clock: self.clock,
            clients: self.clients.clone(),
            faults: self.faults.as_slice().into(),
        };

        // The decoder has read only the public fields of these tables.
        self.derive_fields(Table::Clock)?;
        self.derive_fields(Table::Clients)
    }

    /// Returns the keys of `table`, with their defaults. Those of the protocol include assignments.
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
        // The field is itself a table. It also has assignments, and the keys that a file omits.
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

    /// A seed shortens the current times, so assignments to them first enter the table.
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
        let derived = &self.private().derived;
        let topology = &derived.network.topology;

        match table {
            Table::Protocol => {}
            Table::Network | Table::Links => {
                let links = Vec::from_iter(self.list_tables(Table::Links).cloned());
                let network = NetworkConfig {
                    topology: topology.clone(),
                    ..NetworkConfig::from_settings(self.table(Table::Network), &links)
                };
                self.follow(network, |all| &mut all.network, |all| &mut all.network);
            }
            Table::Disk => {
                let disk = DiskConfig::from_settings(settings);
                self.follow(disk, |all| &mut all.disk, |all| &mut all.disk);
            }
            Table::Clock => {
                let clock = ClockConfig::from_settings(settings);
                let timers = TimerSettings::from_settings(settings);

                self.follow(clock, |all| &mut all.clock, |all| &mut all.clock);
                self.private_mut().timer_jitter = timers.jitter.unwrap_or_default();
            }
            Table::Clients => {
                let clients = WorkloadConfig::from_settings(settings)?;
                let clients = clients.set_nearest_nodes(topology.as_deref(), derived.nodes);

                self.derive_private_keys_of_clients();
                self.follow(clients, |all| &mut all.clients, |all| &mut all.clients);
            }
            Table::Check => self.private_mut().check = CheckSettings::from_settings(settings),
            Table::Liveness => {
                let after = settings.duration("after");
                let within = settings.duration("within");
                let stops = settings.bool("stop_at_recovery");

                self.private_mut().stops_at_recovery = stops;
                self.liveness.within = within;
                if let (Some(healing), Some(after)) = (&mut self.liveness.healing, after) {
                    healing.at = SimTime::ZERO + after;
                }
            }
        }
        Ok(())
    }

    fn derive_private_keys_of_clients(&mut self) {
        let table = self.table(Table::Clients);
        let calm_share = CalmWorkload::from_settings(table).calm_share;
        let probe_chance = ProbeSettings::from_settings(table).probe_chance;
        let key_sharing = KeySharing::from_settings(table);
        let value_bytes = ValueSettings::from_settings(table).value_bytes;
        let partial_read_back = table.bool("partial_read_back") == Some(true);

        // The table later loses this default of the edition, if it has no effect.
        let serving_nodes_only = match table.has_key("serving_nodes_only") {
            true => NodeChoice::from_settings(table).serving_nodes_only,
            false => self.private().serving_nodes_only,
        };

        let private = self.private_mut();
        private.calm_share = calm_share;
        private.probe_chance = probe_chance;
        private.key_sharing = key_sharing;
        private.value_bytes = value_bytes;
        private.partial_read_back = partial_read_back;
        private.serving_nodes_only = serving_nodes_only;
    }

    /// Gives a public field the `new` value of its table, except for the assigned parts.
    fn follow<T: KeepAssignments + Clone>(
        &mut self,
        new: T,
        field: fn(&mut Scenario) -> &mut T,
        derived: fn(&mut DerivedFields) -> &mut T,
    ) {
        let mut kept = new.clone();
        let old = std::mem::replace(derived(&mut self.private_mut().derived), new);

        kept.keep_assignments(field(self), &old);
        *field(self) = kept;
    }

    pub(super) fn add_fault(&mut self, kind: &str, mut table: Settings) -> Result<(), KeyProblem> {
        let mut fault = ScheduledFault::from_settings(kind, &table)?;
        let mut trigger = FaultTrigger::of_fault(self.faults.len(), &table);
        fit_fault_to_edition(self.edition(), &table, &mut fault, trigger.as_mut());

        self.faults.push(fault.into_public());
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
        self.private_mut().draws = None;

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

    /// Removes a default of the edition that has no effect. No field changes.
    pub(super) fn omit_default(&mut self, section: &str, key: &str) {
        let header = format!("[{section}]");
        if let Some(table) = self.tables.iter_mut().find(|table| table.header == header) {
            table.settings.remove_setting(key);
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
    }

    /// Removes all scheduled faults and their triggers, also from each `[[variant]]`. Swarm testing
    /// still adds faults unless [`Scenario::swarm`] is `None`.
    pub fn clear_faults(&mut self) {
        self.faults.clear();
        self.triggers.clear();
        self.tables.retain(|table| table.header != FAULTS);
        self.private_mut().derived.faults = Arc::default();
        self.edit_variants(Scenario::clear_faults);
    }

    /// Returns the schedule in the form that can grow. The indices of triggers refer to it.
    pub(crate) fn list_faults(&self) -> Vec<ScheduledFault> {
        self.faults.iter().map(Fault::to_private).collect()
    }

    /// Omits the triggers of faults that a program has removed.
    pub(crate) fn list_triggers(&self) -> Vec<FaultTrigger> {
        let mut triggers = self.triggers.clone();
        triggers.retain(|trigger| (trigger.fault as usize) < self.faults.len());
        triggers
    }

    /// Lists the faults of the file, each with its table.
    pub(super) fn list_written_faults(&self) -> impl Iterator<Item = (&Fault, &Settings)> {
        let first = self.tables.iter().position(|table| table.header == FAULTS);
        let tables = &self.tables[first.unwrap_or(self.tables.len())..];

        let faults = self.private().derived.faults.iter();
        faults.zip(tables.iter().map(|table| &table.settings))
    }

    /// Returns the table of the fault with this index, if the file has the fault as it is now.
    pub(crate) fn find_table_of_fault(&self, index: usize) -> Option<&Settings> {
        let fault = &self.faults[index];
        let in_place = self.list_written_faults().nth(index);
        if let Some((_, table)) = in_place.filter(|(other, _)| *other == fault) {
            return Some(table);
        }

        let earlier = self.faults[..index].iter().filter(|other| *other == fault);
        let mut equal = self
            .list_written_faults()
            .filter(|(other, _)| *other == fault);
        equal.nth(earlier.count()).map(|(_, table)| table)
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

    fn has_header(self, header: &str, protocol: &str) -> bool {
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
