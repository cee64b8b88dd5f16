//! Sorts contestants into groups that do equal work. Only the members of a group are ranked.
//!
//! The settings of clients are not enough. A protocol can replace the operations that they ask for,
//! as Paxos does with proposals.

use super::ContestantResults;

/// A kind of operation tells two contestants apart if one never has it, and it makes up this share
/// of the operations of the other.
const MIN_TELLING_SHARE: f64 = 0.1;
/// If fewer operations of a kind are due, chance can leave them out.
const MIN_EXPECTED_OPERATIONS: f64 = 10.0;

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
    if have_other_operations(a, b) {
        return Some("operations");
    }

    a.demand.as_ref()?.find_difference(b.demand.as_ref()?)
}

pub(super) fn have_other_operations(a: &ContestantResults, b: &ContestantResults) -> bool {
    lacks_operations_of(a, b) || lacks_operations_of(b, a)
}

fn lacks_operations_of(one: &ContestantResults, rival: &ContestantResults) -> bool {
    let [own_total, rival_total] = [one, rival].map(|all| all.latencies.count_operations() as f64);
    let is_missing = |kind: &str| {
        let mut kinds = one.list_kinds();
        kinds.all(|(own, _)| generalize(own) != generalize(kind))
    };

    // Two contestants without a common kind need no statistics.
    let is_foreign = own_total > 0.0
        && one.protocol != rival.protocol
        && rival.list_kinds().all(|(kind, _)| is_missing(kind));

    rival.list_kinds().any(|(kind, count)| {
        let share = count as f64 / rival_total;
        let is_due = share >= MIN_TELLING_SHARE && share * own_total >= MIN_EXPECTED_OPERATIONS;
        is_foreign || (is_due && is_missing(kind))
    })
}

/// ABD sends a compare-and-set as a write, which costs the other protocols the same.
fn generalize(kind: &str) -> &str {
    if kind == "cas" { "write" } else { kind }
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
