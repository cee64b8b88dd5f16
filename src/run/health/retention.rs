//! The check `retention-after-heal`: nodes still compact their journals.

use super::calm_phase::CalmPhase;
use super::twin::Twin;
use super::{Health, MAX_RATIO};
use crate::base::SimTime;
use crate::engine::{JournalSize, MeasuredJournal};
use crate::monitor::{Cause, RETENTION};

/// Faults rightly leave some more, such as votes and the sessions of clients that gave up.
const ALLOWANCE: JournalSize = JournalSize {
    records: 32,
    bytes: 4_096,
};

/// The size of a session in a snapshot, with its last answer.
const SESSION_BYTES: u64 = 32;

/// A journal raises a suspicion at this multiple of its size at its first compaction.
const SUSPICIOUS_RATIO: u64 = 2;

const NO_COMPACTION: &str = "no node has compacted a journal";

/// Returns `None` if the verdict needs another window.
pub(super) fn judge(
    phase: &CalmPhase<'_>,
    twin: &mut Twin<'_>,
    is_overdue: bool,
) -> Option<Health> {
    let all = phase.execution.world().measure_journals();
    let suspects = if has_compacted(&all) {
        list_suspects(phase, &all)
    } else if (phase.scenario.list_demanded_checks()).contains(&RETENTION.name) {
        // A fault may have prevented the first compaction. A search saves the time for that twin.
        select_members(phase, &all)
    } else {
        return Some(Health::NotJudged(NO_COMPACTION.to_owned()));
    };
    if suspects.is_empty() && has_compacted(&all) {
        return Some(Health::Healthy);
    }

    // Snapshots grow with the data, so only a twin of the same age proves a violation.
    let length = if is_overdue {
        phase.age()
    } else {
        phase.start.since(SimTime::ZERO)
    };
    let baseline = match twin.measure(length) {
        Ok(baseline) => baseline,
        Err(why) => return Some(Health::NotJudged(why)),
    };

    if !has_compacted(&all) && !has_compacted(&baseline.journals[1]) {
        let why = format!("{NO_COMPACTION}, nor does one without faults");
        return Some(Health::LacksSteadyJournals(why));
    }

    let session_bytes = SESSION_BYTES * count_possible_retries(phase);
    let mut health = Health::Healthy;
    for journal in suspects {
        let size = JournalSize {
            bytes: journal.size.bytes.saturating_sub(session_bytes),
            ..journal.size
        };

        match find_largest_size(&journal, &baseline.journals) {
            (usual, _) if !exceeds(size, MAX_RATIO, usual) => {
                if has_piled_up(&journal) && baseline.journals[1].iter().any(has_piled_up) {
                    health = withhold_verdict(&journal);
                }
            }
            (usual, true) => return is_overdue.then(|| report(phase, &journal, usual)),
            (_, false) => health = withhold_verdict(&journal),
        }
    }

    Some(health)
}

/// During an outage, each retry of a client can open a session, which only later sessions replace.
fn count_possible_retries(phase: &CalmPhase<'_>) -> u64 {
    let clients = &phase.scenario.clients;
    u64::from(clients.clients) * (phase.start.as_ns() / clients.retry.as_ns().max(1))
}

pub(super) fn has_suspects(phase: &CalmPhase<'_>) -> bool {
    !list_suspects(phase, &phase.execution.world().measure_journals()).is_empty()
}

fn list_suspects(phase: &CalmPhase<'_>, all: &[MeasuredJournal]) -> Vec<MeasuredJournal> {
    let mut suspects = select_members(phase, all);
    suspects.retain(|journal| is_suspicious(journal, all));
    suspects
}

/// A removed node gets no entries, so it has no occasion to compact.
fn select_members(phase: &CalmPhase<'_>, all: &[MeasuredJournal]) -> Vec<MeasuredJournal> {
    let view = phase.execution.world().view();
    let members = view.list_available_members(view.leader());
    let mut own = all.to_vec();
    own.retain(|journal| members.contains(&journal.node));
    own
}

fn has_compacted(all: &[MeasuredJournal]) -> bool {
    all.iter().any(|journal| journal.compactions.is_some())
}

fn withhold_verdict(journal: &MeasuredJournal) -> Health {
    let node = journal.node;
    Health::LacksSteadyJournals(format!(
        "a journal of {node} reaches no steady size without faults either"
    ))
}

/// A twin in which records pile up too is no evidence of health.
fn has_piled_up(journal: &MeasuredJournal) -> bool {
    journal.compactions.is_some_and(|known| {
        let records = journal.size.records.max(known.largest.records);
        records > MAX_RATIO * known.first.records + ALLOWANCE.records
    })
}

fn is_suspicious(journal: &MeasuredJournal, all: &[MeasuredJournal]) -> bool {
    let mut peers = all.iter().filter(|other| other.id == journal.id);
    let compactions = journal
        .compactions
        .or_else(|| peers.find_map(|other| other.compactions));

    compactions.is_some_and(|known| exceeds(journal.size, SUSPICIOUS_RATIO, known.first))
}

/// Faults move roles and shards, so the size is that of any node. The flag is true if the twin still
/// compacts this journal, and the size no longer grows. Otherwise the settings may allow much more,
/// such as a long tail of the log.
fn find_largest_size(
    journal: &MeasuredJournal,
    of_twin: &[Vec<MeasuredJournal>; 2],
) -> (JournalSize, bool) {
    let compactions = of_twin.each_ref().map(|all| {
        all.iter()
            .find(|other| (other.node, other.id) == (journal.node, journal.id))?
            .compactions
    });
    let is_steady = matches!(compactions, [Some(old), Some(new)]
        if new.count > old.count && 10 * new.largest.bytes <= 11 * old.largest.bytes);

    let sizes = of_twin[1]
        .iter()
        .filter_map(|other| Some(other.compactions?.largest.max(other.size)));
    (
        sizes.fold(JournalSize::default(), JournalSize::max),
        is_steady,
    )
}

fn exceeds(size: JournalSize, factor: u64, usual: JournalSize) -> bool {
    size.records > factor * usual.records + ALLOWANCE.records
        || size.bytes > factor * usual.bytes + ALLOWANCE.bytes
}

fn report(phase: &CalmPhase<'_>, journal: &MeasuredJournal, usual: JournalSize) -> Health {
    let MeasuredJournal { node, size, .. } = journal;
    let symptom = format!(
        "a journal of {node} keeps {} records with {} bytes, but at most {} with {} in a run that never had faults",
        size.records, size.bytes, usual.records, usual.bytes
    );

    let cause = Cause::new(RETENTION.name, "large-journal").with_nodes(vec![*node]);
    Health::Sick(phase.describe(&symptom), Box::new(cause))
}
