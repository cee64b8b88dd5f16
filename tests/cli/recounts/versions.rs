//! Recounts the measures `durability` and `staleness` of registers, as `docs/reference/results.md` and
//! `docs/reference/histories.md` define them.

use serde_json::Value;

use super::figures::{Figures, in_ms};
use super::operations::{Nanos, Operation};

const NEVER: Nanos = Nanos::MAX;

/// A value of a key that a client has certainly seen or written.
struct Version<'a> {
    /// `None` for the initial value.
    write: Option<&'a Operation>,
    key: Option<u64>,
    reads: Vec<&'a Operation>,
    /// The end of the first operation that proves the version.
    confirmed: Nanos,
}

impl Version<'_> {
    fn invoked(&self) -> Nanos {
        self.write.map_or(0, |write| write.invoked)
    }

    fn is_newer_than(&self, other: &Version) -> bool {
        self.key == other.key && self.invoked() > other.confirmed
    }
}

fn written_value(operation: &Operation) -> Option<&Value> {
    match operation.f.as_str() {
        "write" => Some(&operation.input),
        "cas" => Some(&operation.input[1]),
        _ => None,
    }
}

/// A successful compare-and-set has read its old value.
fn read_value(operation: &Operation) -> Option<&Value> {
    match operation.f.as_str() {
        "read" if operation.is_ok() => Some(&operation.output),
        "cas" if operation.is_ok() => Some(&operation.input[0]),
        _ => None,
    }
}

fn list_reads<'a>(all: &'a [Operation], key: Option<u64>, value: &Value) -> Vec<&'a Operation> {
    let is_read = |one: &&Operation| one.key == key && read_value(one) == Some(value);
    all.iter().filter(is_read).collect()
}

fn list_versions(operations: &[Operation]) -> Vec<Version<'_>> {
    let mut versions: Vec<Version> = Vec::new();

    for operation in operations {
        let key = operation.key;
        if versions.iter().all(|version| version.key != key) {
            versions.push(Version {
                write: None,
                key,
                reads: list_reads(operations, key, &Value::Null),
                confirmed: 0,
            });
        }

        let Some(value) = written_value(operation).filter(|_| operation.outcome != "fail") else {
            continue;
        };

        let reads = list_reads(operations, key, value);
        let proofs = reads.iter().copied().chain([operation]);
        if let Some(confirmed) = proofs.filter_map(Operation::succeeded_at).min() {
            versions.push(Version {
                write: Some(operation),
                key,
                reads,
                confirmed,
            });
        }
    }

    versions
}

fn count_visible_failures(operations: &[Operation]) -> usize {
    let is_visible = |one: &&Operation| {
        written_value(one).is_some_and(|value| !list_reads(operations, one.key, value).is_empty())
    };

    let failures = operations.iter().filter(|one| one.outcome == "fail");
    failures.filter(is_visible).count()
}

pub(super) fn recount_durability(operations: &[Operation]) -> Figures {
    let versions = list_versions(operations);
    let mut acknowledged = 0.0;
    let mut unread = 0.0;
    let mut resurrected = 0.0;

    for version in &versions {
        let Some(write) = version.write else {
            continue;
        };

        let others = versions
            .iter()
            .filter(|other| other.key == version.key && !std::ptr::eq(*other, version));

        if let Some(at) = write.succeeded_at() {
            let mut reads = others.flat_map(|other| &other.reads);
            acknowledged += 1.0;
            if version.reads.is_empty() && reads.all(|read| read.invoked < at) {
                unread += 1.0;
            }
            continue;
        }

        let visible = version.confirmed.max(write.returned.unwrap_or(NEVER));
        let visible_again = version.reads.iter().map(|read| read.invoked).max();
        let older = others.filter(|other| version.is_newer_than(other));
        let mut reads = older.flat_map(|other| &other.reads);
        if reads.any(|read| visible < read.invoked && read.returned < visible_again) {
            resurrected += 1.0;
        }
    }

    let mut group = Figures::default();
    group.set("acknowledged", acknowledged);
    group.set("unread", unread);
    group.set("resurrected", resurrected);
    group.set("failed_seen", count_visible_failures(operations) as f64);
    group
}

pub(super) fn recount_staleness(operations: &[Operation]) -> Figures {
    let versions = list_versions(operations);
    let mut reads = 0.0;
    let mut stale = 0.0;
    let mut versions_behind = 0;
    let mut time_behind = 0;

    for version in &versions {
        for read in &version.reads {
            let newer = versions.iter().filter(|one| one.is_newer_than(version));
            let confirmations = newer.map(|one| one.confirmed);
            let missed: Vec<Nanos> = confirmations.filter(|at| *at < read.invoked).collect();

            reads += 1.0;
            if let Some(overwritten) = missed.iter().min() {
                stale += 1.0;
                versions_behind = versions_behind.max(missed.len());
                time_behind = time_behind.max(read.invoked - overwritten);
            }
        }
    }

    let is_explained = count_visible_failures(operations) == 0;

    let mut group = Figures::default();
    group.set("reads", reads);
    group.set("stale", stale);
    group.set("versions_behind", versions_behind as f64);
    group.set("time_behind_ms", in_ms(time_behind));
    group.set(
        "delta_ms",
        is_explained.then(|| in_ms(find_delta(&versions))),
    );
    group
}

/// A register is linearizable unless each of two versions must precede the other (Gibbons and
/// Korach, 1997). So Δ is the shift that the worst pair needs.
fn find_delta(versions: &[Version]) -> Nanos {
    // The shift of the reads after which all operations on `a` can precede those on `b`.
    let find_shift = |a: &Version, b: &Version| {
        if b.write.is_none() || a.invoked() > b.confirmed {
            return NEVER;
        }

        let starts = a.reads.iter().map(|read| read.invoked);
        starts.max().unwrap_or(0).saturating_sub(b.confirmed)
    };

    let mut delta = 0;
    for (index, a) in versions.iter().enumerate() {
        for b in versions[..index].iter().filter(|b| b.key == a.key) {
            delta = delta.max(find_shift(a, b).min(find_shift(b, a)));
        }
    }

    delta
}
