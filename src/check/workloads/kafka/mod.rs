//! Checks append-only logs, with the anomalies of Jepsen's test of Kafka.
//!
//! Offsets may have gaps. So a poll skips a message only if a send or another poll shows that the
//! message exists. Committed offsets are not checked, as in Maelstrom.
//!
//! 1. `input` parses the operations.
//! 2. `log` reconstructs the log of each key, and finds conflicting, illegal and missing messages.
//! 3. `clients` follows each client through the logs, and finds skips and steps backwards.

mod clients;
mod input;
mod log;

use self::input::Action;
use self::log::{LastPolls, Logs};
use super::checker::KAFKA;
use super::findings::Findings;
use super::{ACKNOWLEDGED, LOST_ACKNOWLEDGED, WorkloadAnomaly, WorkloadReport};
use crate::check::ReadEvidence;
use crate::history::{History, HistoryError, HistoryOperation};

pub(super) fn check(
    history: &History,
    operations: &[HistoryOperation],
) -> Result<WorkloadReport, HistoryError> {
    let mut actions = Vec::with_capacity(operations.len());
    for operation in operations {
        actions.push((operation, Action::parse(history, operation)?));
    }

    let mut findings = Findings::default();
    let logs = Logs::reconstruct(history, &actions, &mut findings)?;
    let reads = KAFKA.weigh_reads(operations);
    logs.check_messages(reads, &LastPolls::find(&actions), &mut findings);
    clients::check(&actions, &logs, &mut findings);

    let polled = logs.count_polled_messages();
    let never_polled =
        findings.count(WorkloadAnomaly::LostWrite) + findings.count(WorkloadAnomaly::Unseen);
    let mut counts = vec![
        ("keys", logs.count_keys()),
        (ACKNOWLEDGED, logs.count_acknowledged_messages()),
        ("polled", polled),
    ];
    if reads == ReadEvidence::SomeSucceeded {
        counts.push((LOST_ACKNOWLEDGED, never_polled));
    }

    let missing_evidence = (polled == 0).then_some("no poll returned a message");
    Ok(findings.into_report(counts, missing_evidence))
}
