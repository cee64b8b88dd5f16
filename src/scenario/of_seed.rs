//! Changes a scenario into that of one seed. Each function changes the typed values that a run
//! uses, and the record from which `scenario.toml` is written.

use super::assignments::KeepAssignments;
use super::edition::fit_fault_to_edition;
use super::private_part::DecodedSections;
use super::servers::VARIABLES;
use super::{Liveness, Scenario};
use crate::base::keys::{KeyProblem, SettingValue, Settings};
use crate::base::{ForkedSeed, SimTime};
use crate::clocks::ClockConfig;
use crate::faults::swarm::GeneratedSettings;
use crate::faults::{Fault, FaultTrigger, ScheduledFault};
use crate::network::NetworkConfig;
use crate::storage::DiskConfig;
use crate::workload::WorkloadConfig;

const FAULTS: &str = "[[faults]]";
const LIVENESS: &str = "[liveness]";

impl Scenario {
    /// Returns the scenario without swarm testing, and with the faults and settings of one seed.
    pub(crate) fn with_drawn_settings(&self, drawn: GeneratedSettings) -> Result<Self, KeyProblem> {
        let GeneratedSettings {
            network,
            disk,
            clock,
            mut clients,
            protocol,
            faults,
        } = drawn;

        let mut sections = DecodedSections::clone(&self.private().sections);
        let mut unfolded = self.clone();
        unfolded.remove_swarm();

        // From version 3 on, the clients must fit the workload that the seed has drawn.
        if self.private().draws.is_some() {
            unfolded.protocol_settings.add_missing(&protocol);
        }
        unfolded.fit_clients_to_workload(&mut clients);

        // `swarm.timeouts` has already decided that the seed may replace this key.
        if clients.has_key("timeout") {
            sections.clients.remove_setting("timeout");
            unfolded.forget_written_key("[clients]", "timeout");
        }

        let own = format!("[{}]", self.protocol);

        // The seed has replaced each list of the file by one of its texts.
        if self.servers().is_some() && protocol.has_key(VARIABLES) {
            unfolded.protocol_settings.remove_setting(VARIABLES);
            unfolded.forget_written_key(&own, VARIABLES);
        }

        let mut protocol_settings = std::mem::take(&mut unfolded.protocol_settings);
        for (header, settings, drawn) in [
            ("[network]", &mut sections.network, &network),
            ("[disk]", &mut sections.disk, &disk),
            ("[clock]", &mut sections.clock, &clock),
            ("[clients]", &mut sections.clients, &clients),
            (&own, &mut protocol_settings, &protocol),
        ] {
            settings.add_missing(drawn);
            unfolded.edit_written_table(header, |table| table.add_missing(drawn));
        }
        unfolded.protocol_settings = protocol_settings;

        for (kind, settings) in faults {
            unfolded.add_fault(kind, settings)?;
        }

        unfolded.replace_sections(sections)?;
        Ok(unfolded)
    }

    fn fit_clients_to_workload(&self, drawn: &mut Settings) {
        let workload = self.workload();

        if !workload.has_cas {
            drawn.remove_setting("cas");
        }
        if drawn
            .count("keys")
            .is_some_and(|keys| keys < workload.min_keys)
        {
            drawn.insert_setting("keys", SettingValue::Count(workload.min_keys));
        }
        if workload.has_fixed_clients {
            drawn.remove_setting("count");
        }
    }

    /// Keeps `max_down`, which also limits the faults that the seed has drawn.
    fn remove_swarm(&mut self) {
        self.swarm = None;
        self.private_mut().draws = None;

        self.retain_written_tables("[swarm]", |table| {
            let Some(max_down) = table.count("max_down") else {
                return false;
            };

            *table = Settings::default();
            table.insert_setting("max_down", SettingValue::Count(max_down));
            true
        });
    }

    fn add_fault(&mut self, kind: &str, mut table: Settings) -> Result<(), KeyProblem> {
        let mut fault = ScheduledFault::from_settings(kind, &table)?;
        let mut trigger = FaultTrigger::of_fault(self.faults.len(), &table);
        fit_fault_to_edition(self.edition(), &table, &mut fault, trigger.as_mut());

        self.faults.push(fault.into_public());
        self.triggers.extend(trigger);

        table.insert_setting("kind", SettingValue::Text(kind.to_owned()));
        self.add_written_table(FAULTS, table);
        Ok(())
    }

    pub(super) fn replace_sections(&mut self, sections: DecodedSections) -> Result<(), KeyProblem> {
        let read = self.read_configs(&self.private().sections)?;
        let mut drawn = self.read_configs(&sections)?;

        drawn.network.keep_assignments(&self.network, &read.network);
        drawn.disk.keep_assignments(&self.disk, &read.disk);
        drawn.clock.keep_assignments(&self.clock, &read.clock);
        drawn.clients.keep_assignments(&self.clients, &read.clients);

        self.network = drawn.network;
        self.disk = drawn.disk;
        self.clock = drawn.clock;
        self.clients = drawn.clients;
        self.private_mut().set_sections(sections);
        Ok(())
    }

    fn read_configs(&self, sections: &DecodedSections) -> Result<Configs, KeyProblem> {
        let topology = self.network.topology.clone();
        let clients = WorkloadConfig::from_settings(&sections.clients)?;

        Ok(Configs {
            clients: clients.set_nearest_nodes(topology.as_deref(), self.nodes),
            network: NetworkConfig {
                topology,
                ..NetworkConfig::from_settings(&sections.network, &sections.links)
            },
            disk: DiskConfig::from_settings(&sections.disk),
            clock: ClockConfig::from_settings(&sections.clock),
        })
    }

    /// Forked runs and runs with bursts explore only a short time.
    pub(crate) fn end_faults_early(&mut self, at: SimTime) {
        let Some(healing) = &mut self.liveness.healing else {
            return;
        };
        healing.at = healing.at.min(at);
        let after = SettingValue::Duration(healing.at.since(SimTime::ZERO));

        let private = self.private_mut();
        let stops = *private.stops_at_recovery.get_or_insert(true);

        self.edit_written_table(LIVENESS, |table| {
            table.insert_setting("after", after);
            table.insert_setting("stop_at_recovery", SettingValue::Bool(stops));
        });
    }

    /// Drops the time limit of a preset if it is too short for the settings of this seed. Also drops
    /// the keys without an effect, which the reader would reject in `scenario.toml`.
    pub(crate) fn settle_limit_and_keys(&mut self) {
        let is_preset = self.liveness.has_preset_limit;
        let within = self.liveness.within;

        self.liveness = Liveness {
            within: within.filter(|max| !is_preset || self.can_recover_within(*max)),
            has_preset_limit: false,
            ..self.liveness
        };
        if self.liveness.within.is_none() {
            self.forget_written_key(LIVENESS, "within");
        }

        let own = format!("[{}]", self.protocol);
        for key in self.find_keys_without_effect() {
            self.forget_written_key(&own, key);
        }
    }

    pub(crate) fn set_seed(&mut self, seed: ForkedSeed) {
        self.edit_written_table("", |top| {
            if top.seed("seed").as_ref() != Some(&seed) {
                top.insert_setting("seed", SettingValue::from(&seed));
            }
        });

        self.seed = seed.seed;
        self.forks = seed.forks;
    }

    /// Removes all scheduled faults and their triggers, also from each `[[variant]]`. Swarm testing
    /// still adds faults unless [`Scenario::swarm`] is `None`.
    pub fn clear_faults(&mut self) {
        self.faults.clear();
        self.triggers.clear();
        self.retain_written_tables(FAULTS, |_| false);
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
}

/// The public types of the sections that a seed can change.
struct Configs {
    network: NetworkConfig,
    disk: DiskConfig,
    clock: ClockConfig,
    clients: WorkloadConfig,
}
