//! Says how each operation of a run ended. The outcome `fail` alone does not say whether the
//! cluster worked.

use crate::base::{SimDuration, SimTime};
use crate::history::{Completion, HistoryOperation};
use crate::run::{Outcome, can_conflict};
use crate::scenario::Scenario;
use crate::workload::{OperationClass, is_abort};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum OperationEnding {
    Success,
    /// A working cluster gave this failure, as to a compare-and-set or an overdraft.
    Conflict,
    /// The protocol gave up a transaction.
    Abort,
    Refusal,
    /// The operation timed out, has an unknown result, or was pending at the end of the run.
    Unanswered,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct EndedOperation {
    pub(super) began: SimTime,
    /// `None` if the run ended first.
    pub(super) ended: Option<SimTime>,
    pub(super) ending: OperationEnding,
}

impl EndedOperation {
    /// As for outages, a conflict is an answer, and an abort is none.
    pub(super) fn find_time_of_answer(&self) -> Option<SimTime> {
        use OperationEnding::{Conflict, Success};
        self.ended
            .filter(|_| matches!(self.ending, Success | Conflict))
    }
}

/// Returns an entry for each of `operations`, or none if the history lacks a time.
pub(super) fn list_endings(
    scenario: &Scenario,
    run: &Outcome,
    operations: &[HistoryOperation],
) -> Vec<EndedOperation> {
    use OperationEnding::{Abort, Conflict, Refusal, Success, Unanswered};

    let events = &run.history.events;
    let has_transactions = scenario.workload().has_steps();

    let classify_failure = |index: usize, operation: &HistoryOperation, latency: SimDuration| {
        let classes = run.program.as_ref().map(|program| &program.clients.classes);
        let class = classes.map(|classes| classes.get(index).copied().flatten());

        match class {
            // As in Maelstrom, a read that times out fails, because it has no effect.
            Some(Some(OperationClass::Read)) if latency >= scenario.clients.timeout => Unanswered,
            _ if has_transactions => match operation.returned {
                Some(event) if is_abort(&events[event]) => Abort,
                _ => Conflict,
            },
            Some(Some(OperationClass::Conflict)) => Conflict,
            None if can_conflict(&operation.f) => Conflict,
            _ => Refusal,
        }
    };

    let describe = |(index, operation): (usize, &HistoryOperation)| {
        let began = events[operation.invoked].time?;
        let ended = match operation.returned {
            Some(event) => Some(events[event].time?),
            None => None,
        };

        let ending = match (operation.outcome, ended) {
            (Completion::Ok, Some(_)) => Success,
            (Completion::Fail, Some(at)) => classify_failure(index, operation, at.since(began)),
            _ => Unanswered,
        };

        Some(EndedOperation {
            began,
            ended,
            ending,
        })
    };

    let all: Option<Vec<_>> = operations.iter().enumerate().map(describe).collect();
    all.unwrap_or_default()
}
