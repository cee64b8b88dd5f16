//! Slow, obvious counts of lost writes. They read the trace or the history, and know nothing of
//! lineages or final states.
//!
//! The traced scenarios have disks without a sync time, so each observation appears in the event
//! that causes it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use atropos::base::SimTime;
use atropos::history::{Completion, Function, History, HistoryOperation, Value};
use atropos::run::{TraceLine, Watcher};

/// The key and the value of a write.
type Write = (i64, i64);

#[derive(Default)]
pub(crate) struct Trace(Vec<TraceLine>);

impl Watcher for Trace {
    fn traces(&self) -> bool {
        true
    }

    fn on_line(&mut self, line: TraceLine) {
        if matches!(line.kind, "observe" | "request") {
            self.0.push(line);
        }
    }
}

/// Returns the number of lost writes and the number of dirty reads.
pub(crate) fn count_losses(history: &History, kept: &BTreeSet<Write>) -> [u64; 2] {
    let mut counts = [0, 0];
    for operation in history
        .operations()
        .unwrap()
        .iter()
        .filter(|one| one.outcome == Completion::Ok)
    {
        let (counter, value) = match operation.f {
            Function::Write => (0, &operation.input),
            Function::Cas => (0, operation.input.as_pair().unwrap().1),
            _ => (1, &operation.output),
        };
        if let (Some(Value::Int(key)), Value::Int(value)) = (&operation.key, value) {
            counts[counter] += u64::from(!kept.contains(&(*key, *value)));
        }
    }

    counts
}

/// Lists the integers of a text.
fn list_numbers(text: &str) -> Vec<i64> {
    text.split(|letter: char| !letter.is_ascii_digit() && letter != '-')
        .flat_map(str::parse)
        .collect()
}

/// Returns the integer after the first `name`.
fn find_field(text: &str, name: &str) -> i64 {
    list_numbers(text.split_once(name).unwrap().1)[0]
}

/// Executes the log of the last primary from its first entry.
pub(crate) fn replay_primary_log(trace: &Trace) -> BTreeSet<Write> {
    // An entry is named by its epoch and its index.
    let mut requests: BTreeMap<(i64, i64), &str> = BTreeMap::new();
    let mut previous_epochs: BTreeMap<(i64, i64), i64> = BTreeMap::new();
    let mut epochs_on_node: BTreeMap<(&str, i64), i64> = BTreeMap::new();
    let mut latest_request = None;
    for line in &trace.0 {
        let is_appended = line.text.starts_with("Log(Appended");
        if line.kind == "request" {
            latest_request = Some(line);
        } else if is_appended || line.text.starts_with("Log(Restored") {
            let index = find_field(&line.text, "index");
            let epoch = find_field(&line.text, "term");
            epochs_on_node.insert((&line.place, index), epoch);
            if is_appended && !previous_epochs.contains_key(&(epoch, index)) {
                let previous = epochs_on_node.get(&(&line.place, index - 1));
                previous_epochs.insert((epoch, index), previous.copied().unwrap_or(0));
                let request = latest_request.filter(|request| request.event == line.event);
                requests.insert((epoch, index), request.map_or("", |request| &request.text));
            }
        }
    }

    let mut log = Vec::new();
    let mut entry = *requests.keys().next_back().unwrap();
    while entry.1 > 0 {
        log.insert(0, requests[&entry]);
        entry = (previous_epochs[&entry], entry.1 - 1);
    }

    execute_requests(&log)
}

fn execute_requests(log: &[&str]) -> BTreeSet<Write> {
    let mut kept = BTreeSet::new();
    let mut values = BTreeMap::new();
    let mut latest_sequence_of_session = Vec::new();
    for request in log {
        if request.contains("OpenSession") {
            latest_sequence_of_session.push(0);
        }

        let Some((_, command)) = request.split_once("KvCommand") else {
            continue;
        };

        let [session, sequence, key, ref old @ .., new] = list_numbers(command)[..] else {
            panic!("{command}")
        };

        let Some(latest) = latest_sequence_of_session.get_mut(session as usize - 1) else {
            continue;
        };

        if sequence > *latest && (old.is_empty() || values.get(&key) == old.first()) {
            values.insert(key, new);
            kept.insert((key, new));
        }

        *latest = sequence.max(*latest);
    }

    kept
}

/// Returns the value that the last read of each key returned.
fn list_final_values(history: &History) -> BTreeMap<i64, Value> {
    let mut values = BTreeMap::new();
    for operation in history.operations().unwrap() {
        if let (Function::Read, Completion::Ok, Some(Value::Int(key))) =
            (operation.f, operation.outcome, operation.key)
        {
            values.insert(key, operation.output);
        }
    }
    values
}

/// Bounds the number of lost writes with the history alone. No client may write after the loss, and
/// a key that no read has returned after `since` counts as lost.
///
/// A write is lost if it began after the write of the final value had ended. It may be lost if the
/// two overlap.
pub(crate) fn bound_losses_by_final_reads(
    history: &History,
    since: SimTime,
) -> RangeInclusive<u64> {
    let operations = history.operations().unwrap();
    let mut certain = 0;
    let mut possible = 0;

    let mut by_key: BTreeMap<_, Vec<&HistoryOperation>> = BTreeMap::new();
    for operation in &operations {
        by_key.entry(&operation.key).or_default().push(operation);
    }

    for of_key in by_key.values() {
        let (reads, writes): (Vec<&HistoryOperation>, Vec<&HistoryOperation>) =
            of_key.iter().partition(|one| one.f == Function::Read);

        let final_read = reads.iter().rfind(|read| {
            read.outcome == Completion::Ok && history.events[read.invoked].time > Some(since)
        });
        let survivor = final_read.and_then(|read| {
            writes
                .iter()
                .find(|write| *find_written_value(write) == read.output)
        });

        for write in writes.iter().filter(|one| one.outcome == Completion::Ok) {
            match survivor {
                Some(kept) if kept.invoked == write.invoked || precedes(write, kept) => {}
                Some(kept) if !precedes(kept, write) => possible += 1,
                _ => certain += 1,
            }
        }
    }

    certain..=certain + possible
}

fn find_written_value(write: &HistoryOperation) -> &Value {
    write.input.as_pair().map_or(&write.input, |(_, new)| new)
}

fn precedes(first: &HistoryOperation, second: &HistoryOperation) -> bool {
    first.outcome == Completion::Ok && first.returned < Some(second.invoked)
}

/// Follows the records that masters have replaced, from the final reads backwards.
pub(crate) fn follow_aerospike_records(trace: &Trace, history: &History) -> BTreeSet<Write> {
    let mut parents = BTreeMap::new();
    for line in trace
        .0
        .iter()
        .filter(|line| line.text.starts_with("Written"))
    {
        let parent = line
            .text
            .split_once("parent: Some")
            .map(|(_, parent)| find_field(parent, "value"));
        parents.insert(
            (
                find_field(&line.text, "key"),
                find_field(&line.text, "value"),
            ),
            parent,
        );
    }

    let mut kept = BTreeSet::new();
    for (key, last) in list_final_values(history) {
        let mut next = if let Value::Int(value) = last {
            Some(value)
        } else {
            None
        };
        while let Some(value) = next {
            kept.insert((key, value));
            next = parents[&(key, value)];
        }
    }

    kept
}

/// Follows the revisions that DB servers have replaced, from the last leader of each shard
/// backwards. If that leader has lost its disk, the newest copy of the shard counts.
pub(crate) fn follow_arangodb_revisions(trace: &Trace) -> BTreeSet<Write> {
    // A version is named by its key, its epoch and its tick.
    type Version = [i64; 3];
    let mut versions: BTreeMap<Version, (i64, Option<Version>)> = BTreeMap::new();
    let mut copies: BTreeMap<(&str, i64), BTreeMap<i64, Version>> = BTreeMap::new();
    let mut leaders: BTreeMap<i64, BTreeMap<i64, &str>> = BTreeMap::new();
    let mut without_leader: BTreeSet<i64> = BTreeSet::new();
    for line in &trace.0 {
        match (
            line.text.split(' ').next().unwrap(),
            &list_numbers(&line.text)[..],
        ) {
            ("Stored", &[shard, key, value, epoch, tick]) => {
                let replaced = copies
                    .entry((&line.place, shard))
                    .or_default()
                    .insert(key, [key, epoch, tick]);
                versions
                    .entry([key, epoch, tick])
                    .or_insert((value, replaced));
            }
            ("Loaded", [shard, loaded @ ..]) => {
                let copy = loaded
                    .chunks(3)
                    .map(|version| (version[0], version.try_into().unwrap()));
                copies.insert((&line.place, *shard), copy.collect());
            }
            ("TookOver", &[shard, _, epoch]) => {
                leaders.entry(shard).or_default().insert(epoch, &line.place);
                without_leader.remove(&shard);
            }
            ("LostDisk", _) => {
                for (shard, leaders) in &leaders {
                    if leaders.values().next_back() == Some(&line.place.as_str()) {
                        without_leader.insert(*shard);
                    }
                }
            }
            _ => {}
        }
    }

    let mut kept = BTreeSet::new();
    for (shard, leaders) in leaders {
        let leader = *leaders.values().next_back().unwrap();
        let copy = if without_leader.contains(&shard) {
            let of_shard = copies.iter().filter(|((_, own), _)| *own == shard);
            of_shard
                .map(|(_, copy)| copy)
                .max_by_key(|copy| copy.values().map(|[_, epoch, tick]| (epoch, tick)).max())
                .unwrap()
        } else {
            &copies[&(leader, shard)]
        };

        for (key, last) in copy {
            let mut next = Some(*last);
            while let Some(version) = next {
                kept.insert((*key, versions[&version].0));
                next = versions[&version].1;
            }
        }
    }

    kept
}
