//! The editions: the key `edition` selects all better defaults at once.
//!
//! [`CHANGES`] declares each difference between two editions. The reader, the fingerprint, the
//! advice for a file without the key, `atropos explain` and the manual follow from that table.

use std::sync::atomic::{AtomicBool, Ordering};

use toml::de::DeTable;

use super::decode::{DecodedTable, Decoder, integer_to_u64, parse_default_value};
use super::effects::EffectScope;
use super::node_settings::belongs_to_cluster;
use super::private_part::NodeKind;
use super::warnings::list_varied_settings;
use super::{ProtocolSpec, Scenario, ValidationContext};
use crate::base::keys::{Moment, Section, SettingValue, Settings};
use crate::faults::{FaultAction, FaultTrigger, NodeChange, Release, ScheduledFault};

pub(super) const KEY: &str = "edition";

/// The edition of each scenario that atropos writes.
pub const NEWEST_EDITION: u32 = 2;

/// A difference between an edition and the one before.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct EditionChange {
    /// The first edition with the change.
    pub(crate) edition: u32,
    /// A section and a key, as in `swarm.version`. A change without a key has any unique name.
    pub(crate) name: &'static str,
    /// The defaults before and after the change, as TOML. Both are empty if there is no key.
    pub(crate) defaults: [&'static str; 2],
    /// Says what the newer edition does.
    pub(crate) effect: &'static str,
    /// True if the key exists only for files of the earlier edition.
    pub(crate) is_switch: bool,
    scope: Scope,
}

/// The scenarios whose runs a change affects, unless they set its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Scope {
    /// The protocol has the key, and does not declare that the key has no effect.
    KeyHasEffect,
    Swarm,
    Programs,
    /// Clients know nodes that never serve them.
    IdleNodes,
    /// A fault can wait for the new role of a node that has crashed before.
    RolesAfterCrashes,
}

const fn switch(
    name: &'static str,
    defaults: [&'static str; 2],
    effect: &'static str,
) -> EditionChange {
    EditionChange {
        edition: 2,
        name,
        defaults,
        effect,
        is_switch: true,
        scope: Scope::KeyHasEffect,
    }
}

const TURNS_ON: [&str; 2] = ["false", "true"];

pub(crate) const CHANGES: &[EditionChange] = &[
    EditionChange {
        scope: Scope::Swarm,
        ..switch(
            "swarm.version",
            ["1", "3"],
            "Swarm testing draws all keys and tolerated faults, and turns on `check.health`, `check.restart` and `check.rules`.",
        )
    },
    EditionChange {
        scope: Scope::IdleNodes,
        ..switch(
            "clients.serving_nodes_only",
            TURNS_ON,
            "Clients never ask a node that cannot serve them, such as a supervisor.",
        )
    },
    EditionChange {
        scope: Scope::RolesAfterCrashes,
        ..switch(
            "faults.across_restarts",
            TURNS_ON,
            "In a `delay` or `duplicate`, a new role releases messages also after a crash of the node. The moment `role-changed`, which has no key, becomes `new-role`.",
        )
    },
    EditionChange {
        is_switch: false,
        ..switch(
            "zookeeper.release",
            ["", "\"3.9.3\""],
            "The model of ZooKeeper follows a real release in detail.",
        )
    },
    EditionChange {
        is_switch: false,
        scope: Scope::Programs,
        ..switch(
            "node.service_time",
            ["\"0s\"", "\"100us\""],
            "With `protocol = \"program\"`, each turn takes time, so nodes that answer each other cannot stop the clock.",
        )
    },
    switch(
        "servers.await_ready",
        TURNS_ON,
        "Real servers start before the run, whose times count from their readiness.",
    ),
    switch(
        "program.start_spread",
        ["\"0s\"", "\"20ms\""],
        "Processes start some milliseconds apart.",
    ),
    switch(
        "program.await_setup",
        TURNS_ON,
        "Clients begin when all nodes have answered `init` and `topology`.",
    ),
    switch(
        "program.join_input",
        ["\"0s\"", "\"100us\""],
        "Messages that wait for a busy node reach its stdin together.",
    ),
    switch(
        "program.strict_responses",
        TURNS_ON,
        "Responses must have the form that Maelstrom demands.",
    ),
    switch(
        "program.steady_clock",
        TURNS_ON,
        "A step of the clock moves neither the monotonic clock nor timers.",
    ),
    // Each seed costs a start of the interpreter, from which the nodes are forked.
    switch(
        "program.hash_seeds",
        ["1", "8"],
        "Processes of Python hash strings in different ways.",
    ),
    switch(
        "program.buffered_stdout",
        TURNS_ON,
        "The stdout of Python keeps its output until a flush.",
    ),
    switch(
        "program.temporary_files",
        TURNS_ON,
        "A WebAssembly module has a file system in memory.",
    ),
    switch(
        "program.poll_backoff",
        TURNS_ON,
        "A loop that only polls pauses longer, which saves real time.",
    ),
];

impl EditionChange {
    /// Finds the change of the default of `key`. For a key of a fault, `section` can be `faults.delay`.
    pub(crate) fn find(section: &str, key: &str) -> Option<&'static Self> {
        let outer = section.split('.').next().unwrap_or(section);
        CHANGES
            .iter()
            .find(|change| change.split_name() == (outer, key))
    }

    pub(crate) fn split_name(&self) -> (&'static str, &'static str) {
        self.name.split_once('.').unwrap_or(("", self.name))
    }

    /// False if scenarios of `protocol` have the older default in every edition.
    pub(crate) fn applies_to(&self, protocol: &ProtocolSpec) -> bool {
        !self.is_only_for_programs() || protocol.node_kind() == NodeKind::Program
    }

    pub(crate) fn is_only_for_programs(&self) -> bool {
        self.scope == Scope::Programs
    }

    /// True if the change is a value in the written tables, and thus already in the fingerprint.
    pub(super) fn is_in_tables(&self) -> bool {
        !self.defaults[1].is_empty() && self.scope != Scope::RolesAfterCrashes
    }
}

/// The decoder of the top-level keys reports an invalid value.
pub(super) fn read_edition(root: &DeTable<'_>) -> u32 {
    let written = root.get(KEY).and_then(|value| value.get_ref().as_integer());

    match written.and_then(integer_to_u64) {
        Some(edition) => edition.clamp(1, NEWEST_EDITION.into()) as u32,
        None => 1,
    }
}

/// Gives a fault the behaviour of `edition`. `table` has its keys.
pub(super) fn fit_fault_to_edition(
    edition: u32,
    table: &Settings,
    fault: &mut ScheduledFault,
    trigger: Option<&mut FaultTrigger>,
) {
    if edition < 2 {
        return;
    }

    if let FaultAction::Hold(hold) = &mut fault.action
        && hold.release.change() == NodeChange::Role
    {
        hold.across_restarts = table.bool("across_restarts").unwrap_or(true);
    }

    if let Some(trigger) = trigger
        && trigger.condition.moment == Moment::ROLE_CHANGED.name
    {
        Moment::NEW_ROLE
            .name
            .clone_into(&mut trigger.condition.moment);
    }
}

/// Returns true if the fault with these keys differs between the editions after a crash.
fn awaits_role(table: &Settings) -> bool {
    let holds = table.text("release").is_some_and(|release| {
        Release::from_name(&release).is_some_and(|release| release.change() == NodeChange::Role)
    });
    let when = table.moment("when");

    (holds && !table.has_key("across_restarts"))
        || when.is_some_and(|when| when.moment == Moment::ROLE_CHANGED.name)
}

impl Decoder<'_> {
    pub(super) fn add_defaults_of_edition(&self, section: &Section, table: &mut DecodedTable) {
        let edition = read_edition(self.root);

        for change in CHANGES.iter().filter(|change| change.edition <= edition) {
            let (outer, name) = change.split_name();
            if outer != section.name || table.keys.contains_key(name) {
                continue;
            }

            let is_in_scope = match change.scope {
                Scope::Swarm => super::search::find_chance_of_swarm(&table.settings).is_some(),
                _ => self.protocol.is_some_and(|own| change.applies_to(own)),
            };
            let Some(key) = section
                .keys
                .iter()
                .find(|key| is_in_scope && key.name == name)
            else {
                continue;
            };

            if let Some(value) = parse_default_value(key, change.defaults[1], self.nodes) {
                table.settings.set_default_value(key.name, value);
            }
        }
    }

    /// Finds the changes that affect `scenario`. A default without an effect leaves its tables, so
    /// a file keeps its fingerprint in each edition that gives the same runs.
    pub(super) fn record_changes_of_editions(&self, scenario: &mut Scenario) {
        let Some(protocol) = self.protocol else {
            return;
        };
        let declared = DeclaredEffects::collect(protocol, scenario);

        if !self.root.contains_key(KEY) {
            let path = self.sources.files[0].path.as_str();
            scenario.private_mut().file_without_edition.0 = Some(path.into());
        }

        for change in CHANGES {
            let (section, key) = change.split_name();
            let written = self
                .root
                .get(section)
                .and_then(|table| table.get_ref().get(key));
            if written.is_some() {
                continue;
            }

            let has_effect = match change.scope {
                Scope::KeyHasEffect => {
                    section == protocol.section.name
                        && protocol.section.keys.iter().any(|own| own.name == key)
                        && !declared.keys_without_effect.contains(&key)
                }
                Scope::Swarm => scenario.swarm.is_some(),
                Scope::Programs => scenario.private().node_kind == NodeKind::Program,
                Scope::IdleNodes => declared.has_idle_nodes && scenario.clients.clients > 0,
                Scope::RolesAfterCrashes => declared.may_crash && may_await_role(scenario),
            };

            if has_effect {
                scenario.private_mut().edition_changes.push(change);
            } else if change.edition <= scenario.edition() && !change.is_only_for_programs() {
                scenario.omit_default(section, key);
            }
        }
    }

    /// Returns the top-level keys. Saved and shrunk scenarios always name the edition of their run.
    pub(super) fn list_top_settings_with_edition(&self) -> Settings {
        let mut top = self.top.settings.clone();
        top.insert_setting(KEY, SettingValue::Count(read_edition(self.root).into()));
        top
    }
}

fn may_await_role(scenario: &Scenario) -> bool {
    let swarm = scenario.swarm.as_ref();
    let mut written = scenario.list_written_faults();

    swarm.is_some_and(|swarm| !swarm.settings.burst_chance.is_zero())
        || written.any(|(_, table)| awaits_role(table))
}

/// What a protocol declares about all nodes and all seeds of a scenario.
struct DeclaredEffects {
    keys_without_effect: Vec<&'static str>,
    has_idle_nodes: bool,
    may_crash: bool,
}

impl DeclaredEffects {
    fn collect(protocol: &ProtocolSpec, scenario: &Scenario) -> Self {
        let has_idle_nodes = AtomicBool::new(false);
        let context = ValidationContext {
            nodes: Some(scenario.nodes),
            effects: Some(EffectScope {
                scenario,
                table: None,
                has_idle_nodes: Some(&has_idle_nodes),
            }),
            ..ValidationContext::default()
        };

        // Of the keys that a seed draws, only those about the whole cluster decide which nodes serve.
        let mut keys_of_cluster = protocol.section.keys.to_vec();
        keys_of_cluster.retain(belongs_to_cluster);
        let of_seeds = list_varied_settings(scenario, |name| {
            keys_of_cluster.iter().any(|key| key.name == name)
        });

        let of_nodes = scenario.list_protocol_settings().skip(1);
        let mut common: Option<Vec<&'static str>> = None;
        for settings in of_seeds.into_iter().chain(of_nodes) {
            let mut problems = (protocol.validate)(&settings, &context);
            problems.retain(|problem| problem.has_no_effect);

            let keys = problems.iter().map(|problem| problem.key);
            let is_common = |key: &&str| common.as_ref().is_none_or(|common| common.contains(key));
            common = Some(keys.filter(is_common).collect());
        }

        let mut may_crash = false;
        context.declare_effects(|effects| may_crash = effects.may_crash());

        DeclaredEffects {
            keys_without_effect: common.unwrap_or_default(),
            has_idle_nodes: has_idle_nodes.load(Ordering::Relaxed),
            may_crash,
        }
    }
}

impl Scenario {
    /// Returns the value of the key `edition`, which is 1 for a file without it.
    pub fn edition(&self) -> u32 {
        self.private().edition
    }
}

/// Returns one line for a file that names no edition, if the newest one would change its runs.
/// `scenarios` are the contestants of the file.
pub(crate) fn advise_on_edition<'s>(
    scenarios: impl IntoIterator<Item = &'s Scenario>,
) -> Option<String> {
    const MAX_NAMES: usize = 3;

    let mut path = None;
    let mut missed = Vec::new();
    for scenario in scenarios {
        let Some(file) = &scenario.private().file_without_edition.0 else {
            continue;
        };
        path = Some(file);

        for variant in scenario.list_newest_variants().chain([scenario]) {
            missed.extend(&variant.private().edition_changes);
        }
    }

    let changes = CHANGES.iter().filter(|change| missed.contains(change));
    let names: Vec<String> = changes.map(|change| format!("`{}`", change.name)).collect();
    let list = match names.len() {
        0 => return None,
        1..=MAX_NAMES => names.join(", "),
        count => format!(
            "{} and {} more",
            names[..MAX_NAMES - 1].join(", "),
            count + 1 - MAX_NAMES
        ),
    };

    Some(format!(
        "{}: add `edition = {NEWEST_EDITION}` for better defaults of {list}, or `edition = 1` to keep its runs",
        path?
    ))
}
