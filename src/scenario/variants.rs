//! Each seed of a scenario can run a cluster of another size, or one of the `[[variant]]` tables.
//!
//! The size and the roles of a cluster affect most other settings. So the reader decodes and
//! validates each variant in each size as a scenario of its own, and a seed only selects one.

use std::borrow::Cow;
use std::sync::Arc;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::decode::describe_value;
use super::diagnostics::quote_input;
use super::reader::Decoded;
use super::syntax::merge_tables;
use super::table_lists::{reject_shared_keys, take_table_list};
use super::{Diagnostic, Scenario, sections};
use crate::base::{Digest, Draw, RandomStream, RandomStreamId, Seed};
use crate::faults::swarm::VARIANT_STREAM;

const KEY: &str = sections::VARIANT.name;

/// Each variant needs its own copy of all settings.
const MAX_VARIANTS: usize = 100;

/// The scenarios from which each seed selects one.
#[doc(hidden)]
#[derive(Clone, PartialEq, Default, Debug)]
pub struct Variants {
    /// Each entry is one variant in all its sizes. The list is empty if all seeds run the same
    /// cluster.
    all: Arc<[Variant]>,
    /// The index of the variant and of the size whose settings the scenario has.
    selected: Option<(usize, usize)>,
    /// The hash of all variants. Each run reports it, so it is calculated only once.
    pub(super) fingerprint: Option<Digest>,
}

#[derive(Clone, PartialEq, Debug)]
struct Variant {
    name: Option<String>,
    weight: u64,
    sizes: Vec<Scenario>,
}

/// A `[[variant]]` table.
pub(super) struct VariantTable<'a> {
    name: Option<String>,
    weight: u64,
    settings: DeTable<'a>,
}

impl Variants {
    fn new(all: Vec<Variant>) -> Self {
        let mut digest = Digest::new();
        for variant in &all {
            digest.hash_u64(variant.weight);
            for scenario in &variant.sizes {
                digest.hash_u64(scenario.fingerprint().value());
            }
        }

        Variants {
            all: all.into(),
            selected: None,
            fingerprint: Some(digest),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns the name of the selected `[[variant]]`.
    pub(crate) fn selected_name(&self) -> Option<&str> {
        self.all[self.selected?.0].name.as_deref()
    }

    /// Lists all variants in all sizes.
    pub(crate) fn list_scenarios(&self) -> impl Iterator<Item = &Scenario> {
        self.all.iter().flat_map(|variant| &variant.sizes)
    }

    fn choose(&self, seed: Seed) -> (usize, usize) {
        let mut draws = RandomStream::new(seed, RandomStreamId::Swarm(VARIANT_STREAM));
        let weights: Vec<u64> = self.all.iter().map(|variant| variant.weight).collect();
        let variant = choose_by_weight(&weights, &mut draws);

        let sizes = self.all[variant].sizes.iter();
        let weights: Vec<u64> = sizes.map(|scenario| weigh_size(scenario.nodes)).collect();

        (variant, choose_by_weight(&weights, &mut draws))
    }
}

/// Three nodes are the fewest that survive a fault. They have the most bugs for each simulated event.
fn weigh_size(nodes: u32) -> u64 {
    match nodes {
        3 => 4,
        4 | 5 => 2,
        _ => 1,
    }
}

fn choose_by_weight(weights: &[u64], draws: &mut impl Draw) -> usize {
    let mut rest = draws.below(weights.iter().sum());
    let is_chosen = |weight: &u64| match rest.checked_sub(*weight) {
        Some(less) => {
            rest = less;
            false
        }
        None => true,
    };

    let chosen = weights.iter().position(is_chosen);
    chosen.expect("the random number is below the sum of the weights")
}

impl Scenario {
    /// Returns true if each seed has its own settings or faults.
    pub(crate) fn varies_by_seed(&self) -> bool {
        self.swarm.is_some() || !self.variants.is_empty()
    }

    /// Returns the scenario with the `[[variant]]` and the cluster size that `seed` selects.
    pub fn select_variant(&self, seed: Seed) -> Cow<'_, Scenario> {
        if self.variants.all.is_empty() {
            return Cow::Borrowed(self);
        }

        let (variant, size) = self.variants.choose(seed);
        let selected = Some((variant, size));
        if self.variants.selected == selected {
            return Cow::Borrowed(self);
        }

        // The caller may have changed the fields that no variant can set.
        Cow::Owned(Scenario {
            name: self.name.clone(),
            seed: self.seed,
            forks: self.forks.clone(),
            records_states: self.records_states,
            records_injections: self.records_injections,
            bugs: self.bugs.clone(),
            expect: self.expect.clone(),
            sometimes: self.sometimes.clone(),
            overrides: self.overrides.clone(),
            warnings: self.warnings.clone(),
            variants: Variants {
                selected,
                ..self.variants.clone()
            },
            ..self.variants.all[variant].sizes[size].clone()
        })
    }
}

/// Removes the `[[variant]]` tables from `root`.
pub(super) fn take_variant_tables<'a>(
    root: &mut DeTable<'a>,
    problems: &mut Vec<Diagnostic>,
) -> Vec<VariantTable<'a>> {
    let entries = take_table_list(root, KEY, problems).unwrap_or_default();
    if let Some(surplus) = entries.get(MAX_VARIANTS) {
        let label = format!("expected at most {MAX_VARIANTS}, found {}", entries.len());
        problems.push(Diagnostic::new(surplus.span(), "too many variants", label));
        return Vec::new();
    }

    let mut tables: Vec<VariantTable> = Vec::new();
    for entry in entries {
        let span = entry.span();
        let table = VariantTable::read(entry.into_inner(), problems);

        // A report names the variant of its seed.
        if let Some(name) = &table.name
            && tables.iter().any(|other| other.name == table.name)
        {
            let title = format!("two variants have the name {}", quote_input(name));
            problems.push(Diagnostic::new(span, title, "expected a unique `name`"));
        }

        tables.push(table);
    }

    tables
}

/// Removes the section `name` from all `[[variant]]` tables of `root`.
pub(super) fn remove_section_of_variants(root: &mut DeTable<'_>, name: &str) {
    let Some(DeValue::Array(entries)) = root.get_mut(KEY).map(Spanned::get_mut) else {
        return;
    };

    for entry in entries.iter_mut() {
        if let DeValue::Table(settings) = entry.get_mut() {
            settings.remove(name);
        }
    }
}

impl<'a> VariantTable<'a> {
    fn read(mut settings: DeTable<'a>, problems: &mut Vec<Diagnostic>) -> Self {
        reject_shared_keys(&mut settings, KEY, &sections::SHARED_BY_VARIANTS, problems);

        let mut reject = |key: &str, value: &Spanned<DeValue<'_>>, expected: &str| {
            let title = format!("invalid value for `{key}`");
            let label = format!(
                "expected {expected}, found {}",
                describe_value(value.get_ref())
            );
            problems.push(Diagnostic::new(value.span(), title, label));
        };

        let mut name = None;
        if let Some(value) = settings.remove("name") {
            name = value.get_ref().as_str().map(str::to_owned);
            if name.is_none() {
                reject("name", &value, "a text in quotes");
            }
        }

        let mut weight = 1;
        if let Some(value) = settings.remove("weight") {
            let max = sections::MAX_VARIANT_WEIGHT;
            let written = value.get_ref().as_integer();
            match written.and_then(super::decode::integer_to_u64) {
                Some(number) if (1..=max).contains(&number) => weight = number,
                _ => reject("weight", &value, &format!("a whole number from 1 to {max}")),
            }
        }

        VariantTable {
            name,
            weight,
            settings,
        }
    }
}

/// `base` is the valid result of `decode` for `root`, which has no `[[variant]]` tables. Returns
/// `base` with its variants, or the errors of the first invalid variant.
pub(super) fn add_variants<'a>(
    mut base: Decoded,
    root: &DeTable<'a>,
    mut tables: Vec<VariantTable<'a>>,
    decode: impl Fn(DeTable<'a>) -> Decoded,
) -> Decoded {
    if tables.is_empty() {
        if list_sizes(&base, root).is_empty() {
            return base;
        }

        tables.push(VariantTable {
            name: None,
            weight: 1,
            settings: DeTable::new(),
        });
    }

    let mut all = Vec::new();
    for table in tables {
        let merged = merge_tables(root.clone(), table.settings);
        let decoded = decode(merged.clone());
        if !decoded.is_valid() {
            return decoded;
        }

        // A size can conflict with other settings, such as a fault of the node with the highest id.
        let decode_size = |nodes| decode(set_node_count(merged.clone(), nodes));
        let mut sizes: Vec<Decoded> = list_sizes(&decoded, &merged).map(decode_size).collect();
        sizes.retain(Decoded::is_valid);

        let mut scenarios = Vec::new();
        for size in sizes {
            base.warnings.merge(size.warnings);
            scenarios.extend(size.scenario);
        }

        base.warnings.merge(decoded.warnings);
        if scenarios.is_empty() {
            scenarios.extend(decoded.scenario);
        }

        all.push(Variant {
            name: table.name,
            weight: table.weight,
            sizes: scenarios,
        });
    }

    if let Some(scenario) = &mut base.scenario {
        scenario.variants = Variants::new(all);
    }
    base
}

/// The range is empty if the file sets the size, or if the roles of the protocol determine it.
fn list_sizes(decoded: &Decoded, root: &DeTable<'_>) -> std::ops::Range<u32> {
    let is_free =
        |scenario: &&Scenario| scenario.role_keys.is_empty() && !root.contains_key("nodes");
    let swarm = decoded
        .scenario
        .as_ref()
        .filter(is_free)
        .and_then(|scenario| scenario.swarm.as_ref());

    swarm.map_or(0..0, |swarm| swarm.settings.list_cluster_sizes())
}

fn set_node_count(mut root: DeTable<'_>, nodes: u32) -> DeTable<'_> {
    const NUMBERS: [&str; 17] = [
        "0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11", "12", "13", "14", "15", "16",
    ];

    let number = DeValue::parse(NUMBERS[nodes as usize]).expect("a number is valid TOML");
    root.insert(Spanned::new(0..0, "nodes".into()), number);
    root
}
