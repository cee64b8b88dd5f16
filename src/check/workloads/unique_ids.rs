//! Checks that no two `generate` operations return the same id.

use super::findings::Findings;
use super::{ACKNOWLEDGED, WorkloadAnomaly, WorkloadReport, find_ok_event};
use crate::base::HashTable;
use crate::history::{HistoryOperation, Value};

/// The responses that contain one id.
struct Responses {
    first_event: usize,
    count: u64,
}

pub(super) fn check(operations: &[HistoryOperation]) -> WorkloadReport {
    let mut findings = Findings::default();
    let mut ids: HashTable<&Value, Responses> = HashTable::new();
    let mut acknowledged = 0;

    for operation in operations {
        let Some(event) = find_ok_event(operation) else {
            continue;
        };
        acknowledged += 1;

        let id = &operation.output;
        let responses = ids.get_or_insert_with(id, || Responses {
            first_event: event,
            count: 0,
        });
        responses.count += 1;

        // An id counts once, however often it repeats.
        if responses.count == 2 {
            let events = [responses.first_event, event];
            findings.record(WorkloadAnomaly::DuplicateId, id, &events, || {
                format!("two requests got the id {}", id.to_short_text())
            });
        }
    }

    let counts = vec![
        (ACKNOWLEDGED, acknowledged),
        ("duplicated", findings.count(WorkloadAnomaly::DuplicateId)),
    ];
    let missing_evidence = (acknowledged < 2).then_some("fewer than two ids were generated");
    findings.into_report(counts, missing_evidence)
}
