//! A step is one run of a handler. Each step has at most one earlier step as its cause.

use std::collections::VecDeque;

use super::LatencyParts;
use super::operations::OperationNumber;
use crate::base::{Address, SimTime};

/// Limits the memory to about 30 MB, even if an operation never ends.
const MAX_STEPS: usize = 1 << 18;
/// Limits the time of one search. A longer chain is a loop, such as one batch after another.
const MAX_CHAIN_STEPS: usize = 64;

pub(super) type StepNumber = u64;

#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) number: StepNumber,
    pub(super) event: u64,
    pub(super) time: SimTime,
    pub(super) place: Address,
    pub(super) trigger: Trigger,
    pub(super) chain: Chain,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Trigger {
    /// A message, request or response, with the hash of its kind.
    Message {
        variant: u64,
    },
    Sync,
    Timer,
    /// The departure of a request, which begins the chain of its operation.
    Request,
    /// The process sends an output that it has held back.
    Resumed,
    /// A start, an admin command or a fault.
    Other,
}

/// The causes of a step or a message. The default is the beginning of a chain.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Chain {
    pub(super) previous: Option<StepNumber>,
    /// The operation that began the chain with a request.
    pub(super) owner: Option<OperationNumber>,
    /// The time since the invocation of `owner`, or else since the beginning of the chain.
    pub(super) parts: LatencyParts,
}

impl Step {
    /// Returns the chain of an effect of this step.
    pub(super) fn continue_chain(&self) -> Chain {
        Chain {
            previous: Some(self.number),
            ..self.chain
        }
    }
}

/// The recent steps of a run.
#[derive(Default)]
pub(super) struct StepLog {
    steps: VecDeque<Step>,
    first: StepNumber,
}

impl StepLog {
    pub(super) fn next_number(&self) -> StepNumber {
        self.first + self.steps.len() as u64
    }

    pub(super) fn push(&mut self, step: Step) {
        debug_assert_eq!(step.number, self.next_number());

        if self.steps.len() == MAX_STEPS {
            self.forget_oldest();
        }
        self.steps.push_back(step);
    }

    pub(super) fn forget_before(&mut self, event: u64) {
        while self.steps.front().is_some_and(|step| step.event < event) {
            self.forget_oldest();
        }
    }

    /// Returns the first step of `event`, if it has run at `place`.
    pub(super) fn find_handler(&self, event: u64, place: Address) -> Option<&Step> {
        let index = self.steps.partition_point(|step| step.event < event);
        let step = self.steps.get(index)?;

        (step.event == event && step.place == place).then_some(step)
    }

    /// Returns the steps that led to `last` since `first_event`, and `last` itself, oldest first.
    pub(super) fn list_causes<'a>(&'a self, last: &'a Step, first_event: u64) -> Vec<&'a Step> {
        let find_previous = |step: &&Step| {
            let index = step.chain.previous?.checked_sub(self.first)?;
            Some(&self.steps[index as usize]).filter(|previous| previous.event >= first_event)
        };

        let newest_first = std::iter::successors(Some(last), find_previous);
        let mut causes: Vec<&Step> = newest_first.take(MAX_CHAIN_STEPS).collect();
        causes.reverse();
        causes
    }

    fn forget_oldest(&mut self) {
        self.steps.pop_front();
        self.first += 1;
    }
}
