//! Checks that each `echo` returns its payload. A failure or a timeout is a violation too.
//!
//! An echo that is open at the end of the history proves nothing.

use super::findings::Findings;
use super::{WorkloadAnomaly, WorkloadReport, find_last_event};
use crate::history::{Completion, HistoryOperation, Value};

const ECHOED: &str = "echoed";

pub(super) fn check(operations: &[HistoryOperation]) -> WorkloadReport {
    let mut findings = Findings::default();
    let mut echoed = 0;

    for operation in operations.iter().filter(|one| one.returned.is_some()) {
        let payload = &operation.input;
        let events = [operation.invoked, find_last_event(operation)];

        if operation.outcome != Completion::Ok {
            findings.record(WorkloadAnomaly::MissingEcho, payload, &events, || {
                format!("the echo of {} got no `echo_ok`", payload.to_short_text())
            });
            continue;
        }

        let returned = find_returned_payload(operation);
        if returned == payload {
            echoed += 1;
        } else {
            findings.record(WorkloadAnomaly::WrongEcho, payload, &events, || {
                let expected = payload.to_short_text();
                let found = returned.to_short_text();
                format!("the echo of {expected} returned {found}")
            });
        }
    }

    create_report(findings, echoed)
}

fn create_report(findings: Findings, echoed: u64) -> WorkloadReport {
    let missing_evidence = (echoed == 0).then_some("no echo has completed");
    findings.into_report(vec![(ECHOED, echoed)], missing_evidence)
}

impl WorkloadReport {
    /// A real server may refuse requests during a fault, so only its responses are judged.
    pub(crate) fn excuse_missing_echoes(&mut self) {
        let missing = WorkloadAnomaly::MissingEcho.name();
        let count = self.violations.len();
        self.violations.retain(|one| one.kind != missing);

        if count > 0 && self.violations.is_empty() {
            let echoed = self.count(ECHOED).unwrap_or(0);
            *self = WorkloadReport {
                operations: self.operations,
                ..create_report(Findings::default(), echoed)
            };
        }
    }
}

/// Maelstrom records the whole body of the response, and atropos only its field `echo`.
fn find_returned_payload(operation: &HistoryOperation) -> &Value {
    let output = &operation.output;
    if let Value::Map(body) = output
        && *output != operation.input
        && body.get_by_key(&"type".into()) == Some(&"echo_ok".into())
        && let Some(payload) = body.get_by_key(&"echo".into())
    {
        return payload;
    }

    output
}
