//! Sorts contestants into groups that do equal work. Only the members of a group are ranked.
//!
//! The settings of clients are not enough. A protocol can replace the operations that they ask for,
//! as Paxos does with proposals, and ABD with writes for compare-and-sets.

use super::ContestantResults;

/// A kind of operation tells two contestants apart if one never has it, and it makes up this share
/// of the operations of the other.
const MIN_TELLING_SHARE: f64 = 0.1;
/// If fewer operations of a kind are due, chance can leave them out.
const MIN_EXPECTED_OPERATIONS: f64 = 10.0;

const CAS: &str = "cas";
const USE_OF_CAS: &str = "use of compare-and-set, which `clients.cas = 0` turns off";

/// The work of one contestant, relative to that of the others.
#[derive(Clone, Copy, Debug)]
pub(super) struct Work<'a> {
    /// Group 0 is the largest, or the first of the largest.
    pub(super) group: usize,
    /// Outside group 0: the first member of that group, and the part of the work that differs.
    pub(super) difference: Option<(&'a str, &'static str)>,
}

/// Returns an entry for each of `contestants`.
pub(super) fn classify(contestants: &[ContestantResults]) -> Vec<Work<'_>> {
    let mut groups: Vec<Vec<usize>> = Vec::new();
    for (index, one) in contestants.iter().enumerate() {
        let is_equal = |member: &usize| find_difference(&contestants[*member], one).is_none();

        match groups.iter_mut().find(|group| group.iter().all(is_equal)) {
            Some(group) => group.push(index),
            None => groups.push(vec![index]),
        }
    }
    groups.sort_by_key(|group| std::cmp::Reverse(group.len()));

    let describe = |(index, one): (usize, &ContestantResults)| {
        let mut rivals = groups[0].iter().map(|member| &contestants[*member]);
        Work {
            group: groups
                .iter()
                .take_while(|own| !own.contains(&index))
                .count(),
            difference: rivals
                .find_map(|rival| Some((rival.name.as_str(), find_difference(rival, one)?))),
        }
    };
    contestants.iter().enumerate().map(describe).collect()
}

fn find_difference(a: &ContestantResults, b: &ContestantResults) -> Option<&'static str> {
    find_other_operations(a, b).or_else(|| a.demand.as_ref()?.find_difference(b.demand.as_ref()?))
}

/// Compares the operations that clients have sent, whatever their settings ask for.
pub(super) fn find_other_operations(
    a: &ContestantResults,
    b: &ContestantResults,
) -> Option<&'static str> {
    if lacks_operations_of(a, b) || lacks_operations_of(b, a) {
        return Some("operations");
    }

    (lacks_cas_of(a, b) || lacks_cas_of(b, a)).then_some(USE_OF_CAS)
}

fn lacks_operations_of(one: &ContestantResults, rival: &ContestantResults) -> bool {
    let is_missing = |kind: &str| count_kind(one, kind) == 0;

    // Two contestants without a common kind need no statistics.
    let is_foreign = one.latencies.count_operations() > 0
        && one.protocol != rival.protocol
        && rival.list_kinds().all(|(kind, _)| is_missing(kind));

    rival.list_kinds().any(|(kind, _)| {
        let is_telling = kind != CAS && is_due(kind, one, rival, MIN_TELLING_SHARE);
        is_foreign || (is_telling && is_missing(kind))
    })
}

/// Only the workload sends compare-and-sets, so any share of them counts. A client needs an answer
/// before its first one, and a failed one has no latency.
fn lacks_cas_of(one: &ContestantResults, rival: &ContestantResults) -> bool {
    let has_answers = one.calculate_answers_per_s() > Some(0.0);
    let has_cas = count_kind(one, CAS) > 0 || one.has_conflicts();

    has_answers && !has_cas && is_due(CAS, one, rival, 0.0)
}

/// Returns true if `one` should have operations of `kind`, to judge by their share in `rival`.
fn is_due(kind: &str, one: &ContestantResults, rival: &ContestantResults, min_share: f64) -> bool {
    let [own_total, rival_total] = [one, rival].map(|all| all.latencies.count_operations() as f64);
    let share = count_kind(rival, kind) as f64 / rival_total;

    share >= min_share && share * own_total >= MIN_EXPECTED_OPERATIONS
}

fn count_kind(one: &ContestantResults, kind: &str) -> u64 {
    let own = one.list_kinds().find(|(own, _)| *own == kind);
    own.map_or(0, |(_, count)| count)
}

/// Returns the text below the name of each contestant in a chart.
pub(super) fn list_chart_notes(contestants: &[ContestantResults]) -> Vec<String> {
    let describe = |(one, work): (&ContestantResults, Work<'_>)| match work.difference {
        Some(_) => format!("other work; {}", one.guarantees.summarize()),
        None => one.guarantees.summarize(),
    };

    let all = contestants.iter().zip(classify(contestants));
    all.map(describe).collect()
}
