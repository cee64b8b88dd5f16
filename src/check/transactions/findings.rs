//! Counts anomalies, and turns the first of each type into examples.

use std::collections::BTreeMap;

use super::anomaly::{CommitWitness, Evidence, ForcedOrder};
use super::cycle::{Link, Premise};
use super::input::{NONE, Transactions};
use super::writes::Commits;
use super::{Anomaly, AnomalyType, Dependency, IsolationLevel};
use crate::base::HashTable;
use crate::history::Value;

/// The anomalies that a check has found so far.
pub(super) struct Findings<'t> {
    transactions: &'t Transactions<'t>,
    commits: &'t Commits,
    max_examples: usize,
    /// For each type, the number of cases and the examples.
    by_type: BTreeMap<AnomalyType, (u64, Vec<Anomaly>)>,
    /// The steps of the committed appends that no read has, in ascending order.
    pub(super) unread_appends: Vec<u32>,
}

impl<'t> Findings<'t> {
    pub(super) fn new(
        transactions: &'t Transactions,
        commits: &'t Commits,
        max_examples: usize,
    ) -> Self {
        Findings {
            transactions,
            commits,
            max_examples: max_examples.max(1),
            by_type: BTreeMap::new(),
            unread_appends: Vec::new(),
        }
    }

    pub(super) fn violate(&self, level: IsolationLevel) -> bool {
        self.by_type.keys().any(|kind| kind.violates(level))
    }

    /// A transaction that read two versions of a key is `internal`, but its cycle says more.
    pub(super) fn make_search_needless(&self, level: IsolationLevel) -> bool {
        let mut kinds = self.by_type.keys();
        kinds.any(|&kind| kind != AnomalyType::Internal && kind.violates(level))
    }

    pub(super) fn wants_example(&self, kind: AnomalyType) -> bool {
        self.by_type
            .get(&kind)
            .is_none_or(|(_, examples)| examples.len() < self.max_examples)
    }

    /// Adds an anomaly that is no cycle. `involved` has the order that [`Evidence`] describes.
    pub(super) fn add(
        &mut self,
        kind: AnomalyType,
        involved: &[u32],
        describe: impl FnOnce() -> (Option<Value>, Evidence),
    ) {
        self.add_example(kind, |draft| {
            let (key, evidence) = describe();
            draft.anomaly.roles = involved
                .iter()
                .map(|&number| draft.include(number))
                .collect();
            draft.anomaly.key = key;
            draft.anomaly.evidence = evidence;
        });
    }

    /// Adds an anomaly on the key of the micro-operation `step`.
    pub(super) fn add_at_step(
        &mut self,
        kind: AnomalyType,
        involved: &[u32],
        step: u32,
        describe: impl FnOnce() -> Evidence,
    ) {
        let transactions = self.transactions;
        self.add(kind, involved, || {
            (Some(transactions.key_of_step(step)), describe())
        });
    }

    pub(super) fn add_cycle(&mut self, kind: AnomalyType, cycle: &[Link]) {
        self.add_example(kind, |draft| {
            draft.anomaly.cycle = draft.include_cycle(cycle);
        });
    }

    /// Adds the result of a search in which each order of versions had a cycle.
    pub(super) fn add_refutation(
        &mut self,
        kind: AnomalyType,
        cycle: &[Link],
        opposite: &[Link],
        premises: Option<&[Premise]>,
    ) {
        self.add_example(kind, |draft| {
            draft.anomaly.cycle = draft.include_cycle(cycle);
            let opposite = draft.include_cycle(opposite);
            let premises =
                premises.map(|all| all.iter().map(|one| draft.include_premise(one)).collect());
            draft.anomaly.evidence = Evidence::EveryOrder { opposite, premises };
        });
    }

    fn add_example(&mut self, kind: AnomalyType, fill: impl FnOnce(&mut Draft)) {
        let (count, examples) = self.by_type.entry(kind).or_default();
        *count += 1;

        if examples.len() < self.max_examples {
            let mut draft = Draft::new(self.transactions, &self.unread_appends, kind);
            fill(&mut draft);
            draft.include_witnesses(self.commits);
            examples.push(draft.anomaly);
        }
    }

    /// Returns the counts and the examples of the selected types.
    pub(super) fn finish(
        self,
        is_selected: impl Fn(AnomalyType) -> bool,
    ) -> (Vec<(AnomalyType, u64)>, Vec<Anomaly>) {
        let mut counts = Vec::new();
        let mut anomalies = Vec::new();
        for (kind, (count, examples)) in self.by_type {
            if is_selected(kind) {
                counts.push((kind, count));
                anomalies.extend(examples);
            }
        }

        (counts, anomalies)
    }
}

/// An example under construction.
struct Draft<'t> {
    transactions: &'t Transactions<'t>,
    unread_appends: &'t [u32],
    anomaly: Anomaly,
    /// The number of each transaction in `anomaly.transactions`.
    numbers: Vec<u32>,
    /// The inverse of `numbers`.
    indices: HashTable<u32, usize>,
}

impl<'t> Draft<'t> {
    fn new(transactions: &'t Transactions, unread_appends: &'t [u32], kind: AnomalyType) -> Self {
        let anomaly = Anomaly {
            kind,
            transactions: Vec::new(),
            cycle: Vec::new(),
            key: None,
            model: transactions.model,
            roles: Vec::new(),
            evidence: Evidence::Cycle,
            witnesses: Vec::new(),
        };

        Draft {
            transactions,
            unread_appends,
            anomaly,
            numbers: Vec::new(),
            indices: HashTable::new(),
        }
    }

    /// Returns the index of the transaction in the anomaly.
    fn include(&mut self, number: u32) -> usize {
        *self.indices.get_or_insert_with(number, || {
            self.anomaly
                .transactions
                .push(self.transactions.describe(number));
            self.numbers.push(number);
            self.numbers.len() - 1
        })
    }

    fn include_cycle(&mut self, cycle: &[Link]) -> Vec<Dependency> {
        let transactions = self.transactions;
        let version = |step| {
            if step == NONE {
                Value::Nil
            } else {
                transactions.version_of_step(step)
            }
        };
        let describe = |link: &Link| Dependency {
            from: self.include(link.from.transaction),
            to: self.include(link.to.transaction),
            kind: link.kind,
            key: (link.to.step != NONE).then(|| transactions.key_of_step(link.to.step)),
            from_value: version(link.from.step),
            to_value: version(link.to.step),
            is_inferred: link.is_inferred,
            is_unread: self.unread_appends.binary_search(&link.to.step).is_ok(),
        };

        cycle.iter().map(describe).collect()
    }

    fn include_premise(&mut self, premise: &Premise) -> ForcedOrder {
        ForcedOrder {
            key: self.transactions.key_of_step(premise.writes[0]),
            values: premise
                .writes
                .map(|step| self.transactions.value_of_step(step)),
            opposite: self.include_cycle(&premise.opposite),
        }
    }

    fn include_witnesses(&mut self, commits: &Commits) {
        for writer in 0..self.numbers.len() {
            if let Some((reader, step)) = commits.find_witness(self.numbers[writer]) {
                let witness = CommitWitness {
                    writer,
                    reader: self.include(reader),
                    key: self.transactions.key_of_step(step),
                    value: self.transactions.value_of_step(step),
                };
                self.anomaly.witnesses.push(witness);
            }
        }
    }
}
