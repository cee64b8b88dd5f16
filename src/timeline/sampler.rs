//! Reads the process and the journals of a node after each of its steps, and keeps what has changed.

use std::collections::BTreeMap;

use super::recording::Recording;
use super::states::{Part, Sample, States};
use super::texts::TextPool;
use crate::base::{JournalId, NodeId, name_nodes_of_role};
use crate::history::Value;
use crate::monitor::{HashNames, Subject};
use crate::process::{DescribedVariable, OpenWork, StateDescription};
use crate::run::{ProcessDetail, RecordDetail, RunDetail};

/// `Process::replica_values` lists all keys up to a number, and runs after each step.
const MAX_KEYS: u32 = 64;

#[derive(Default)]
pub(super) struct StateSampler {
    nodes: Vec<SampledNode>,
    keys: u32,
    rewrites: Vec<(usize, JournalId)>,
    samples: Vec<Sample>,
    texts: TextPool,
}

#[derive(Default)]
struct SampledNode {
    /// The id of the first node with the role of this node.
    first_of_role: u32,
    status: Option<String>,
    leads: Option<u64>,
    variables: Vec<DescribedVariable>,
    values: Vec<Value>,
    description: StateDescription,
    /// Maps the kind and the id of each piece of open work to the step that began it.
    open_work: BTreeMap<(&'static str, String), usize>,
    /// The hash of each record.
    journals: BTreeMap<JournalId, Vec<u64>>,
}

impl StateSampler {
    /// `find_step` returns the current step of a node, or `None` before the recording begins.
    pub(super) fn record(
        &mut self,
        detail: RunDetail<'_>,
        find_step: &dyn Fn(NodeId) -> Option<usize>,
    ) {
        match detail {
            RunDetail::Setup { scenario, .. } => {
                self.keys = scenario.clients.keys.min(MAX_KEYS);
                for node in (0..scenario.nodes).map(NodeId) {
                    let first = scenario.role_starts.iter().rfind(|start| **start <= node);
                    self.nodes.push(SampledNode {
                        first_of_role: first.map_or(0, |first| first.0),
                        ..SampledNode::default()
                    });
                }
            }
            RunDetail::Process { node, process } => {
                if let (Some(step), Some(process)) = (find_step(node), process) {
                    let first = self.nodes[node.index()].first_of_role;
                    self.sample_status(node, step, process);
                    self.sample_values(node, step, process);
                    self.sample_open_work(node, step, process);
                    name_nodes_of_role(first, || self.sample_description(node, step, process));
                }
            }
            RunDetail::NodeState { node, leads, .. } => {
                if let Some(step) = find_step(node) {
                    self.sample_leadership(node, step, leads);
                }
            }
            RunDetail::Wrote {
                node,
                journal,
                records,
                replaces,
            } => {
                let step = find_step(node);
                let journals = &self.nodes[node.index()].journals;
                let mut first = journals.get(&journal).map_or(0, Vec::len);
                if replaces {
                    first = 0;
                    self.rewrites.extend(step.map(|step| (step, journal)));
                }

                self.replace_records(node, step, journal, first, records);
            }
            RunDetail::Crashed { node, .. } => self.nodes[node.index()].open_work.clear(),
            RunDetail::Booted { node, journals } => self.on_boot(node, find_step(node), journals),
            _ => {}
        }
    }

    pub(super) fn count(&self) -> usize {
        self.samples.len()
    }

    pub(super) fn finish(self, recording: &Recording, names: &HashNames) -> States {
        let mut open_work = Vec::new();
        for ((kind, id), step) in self.nodes.into_iter().flat_map(|node| node.open_work) {
            open_work.push((step, Subject::new(kind, format_args!("{id}"))));
        }

        States {
            open_work,
            changes: States::list_changes(recording, self.samples, names),
            rewrites: self.rewrites,
        }
    }

    fn add(&mut self, step: usize, part: Part, value: Option<&str>) {
        self.samples.push(Sample {
            step,
            part,
            value: value.map(|text| self.texts.shorten(text)),
            is_compacted: false,
        });
    }

    fn sample_status(&mut self, node: NodeId, step: usize, process: &dyn ProcessDetail) {
        let status = process.describe_status();
        if self.nodes[node.index()].status != status {
            self.add(step, Part::Status, status.as_deref());
            self.nodes[node.index()].status = status;
        }
    }

    /// The observation of a new role can wait for a sync, while the node already leads.
    fn sample_leadership(&mut self, node: NodeId, step: usize, leads: Option<u64>) {
        let known = &mut self.nodes[node.index()].leads;

        if *known != leads {
            *known = leads;
            let term = leads.map(|term| term.to_string());
            self.add(
                step,
                Part::Volatile(None, "term as leader"),
                term.as_deref(),
            );
        }
    }

    fn sample_values(&mut self, node: NodeId, step: usize, process: &dyn ProcessDetail) {
        let Some(values) = process.list_values(self.keys) else {
            return;
        };

        let old = std::mem::take(&mut self.nodes[node.index()].values);
        for (key, value) in (0..self.keys).zip(&values) {
            if old.get(key as usize).unwrap_or(&Value::Nil) != value {
                let text = (!value.is_nil()).then(|| value.to_short_text());
                self.add(step, Part::Key(key), text.as_deref());
            }
        }

        self.nodes[node.index()].values = values;
    }

    fn sample_open_work(&mut self, node: NodeId, step: usize, process: &dyn ProcessDetail) {
        let mut work = OpenWork::default();
        process.add_open_work(&mut work);

        let known = &mut self.nodes[node.index()].open_work;
        if known.keys().eq(&work.0) {
            return;
        }

        let old = std::mem::take(known);
        for piece in work.0 {
            let begun = old.get(&piece).copied().unwrap_or(step);
            known.insert(piece, begun);
        }
    }

    fn sample_description(&mut self, node: NodeId, step: usize, process: &dyn ProcessDetail) {
        let sampled = &mut self.nodes[node.index()];
        process.add_state(&mut sampled.description);

        for (index, text) in sampled.description.changed_entries.drain(..) {
            self.samples.push(Sample {
                step,
                part: Part::Entry(None, index),
                value: text.map(|text| self.texts.shorten(&text)),
                is_compacted: index < sampled.description.first_index,
            });
        }

        let new = std::mem::take(&mut sampled.description.variables);
        let mut old = std::mem::take(&mut sampled.variables);

        // The later of two samples of a part counts. Nearly always, both lists have the same names.
        let has_same_parts = old.iter().map(find_part).eq(new.iter().map(find_part));
        if !has_same_parts {
            for variable in old.drain(..) {
                self.add(step, find_part(&variable), None);
            }
        }

        for (place, variable) in new.iter().enumerate() {
            let is_replaced =
                || (new[place + 1..].iter().map(find_part)).any(|part| part == find_part(variable));
            if old.get(place).is_none_or(|old| old.text != variable.text) && !is_replaced() {
                self.add(step, find_part(variable), Some(&variable.text));
            }
        }

        // The next description reuses the memory.
        old.clear();
        let sampled = &mut self.nodes[node.index()];
        (sampled.variables, sampled.description.variables) = (new, old);
    }

    fn on_boot(
        &mut self,
        node: NodeId,
        step: Option<usize>,
        journals: &[(JournalId, Vec<RecordDetail<'_>>)],
    ) {
        let mut lost: Vec<JournalId> = self.nodes[node.index()].journals.keys().copied().collect();
        for (journal, records) in journals {
            lost.retain(|other| other != journal);
            self.replace_records(node, step, *journal, 0, records);
        }

        for journal in lost {
            self.replace_records(node, step, journal, 0, &[]);
        }
    }

    /// Replaces the records from the position `first` on.
    fn replace_records(
        &mut self,
        node: NodeId,
        step: Option<usize>,
        journal: JournalId,
        first: usize,
        records: &[RecordDetail<'_>],
    ) {
        let sampled = &mut self.nodes[node.index()];
        let first_of_role = sampled.first_of_role;
        let hashes = sampled.journals.entry(journal).or_default();
        let old = hashes.split_off(first);
        hashes.extend(records.iter().map(|record| record.hash));

        let Some(step) = step else {
            return;
        };

        for place in 0..old.len().max(records.len()) {
            let new = records.get(place);
            if old.get(place) != new.map(|new| &new.hash) {
                let text = new
                    .map(|new| name_nodes_of_role(first_of_role, || format!("{:?}", new.record)));
                self.add(step, Part::Record(journal, first + place), text.as_deref());
            }
        }
    }
}

fn find_part(variable: &DescribedVariable) -> Part {
    match variable.is_durable {
        true => Part::Durable(None, variable.name),
        false => Part::Volatile(None, variable.name),
    }
}
