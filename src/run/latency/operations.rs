//! Follows the open operations of a run, and finds the operation of each request.
//!
//! The history does not name requests. A client shows their operation by the order of its calls,
//! and by the ids of its requests.

use std::collections::{BTreeMap, BTreeSet};

use super::parts::MeasuredOperation;
use super::path::{OperationPath, PathEnd, Visit};
use super::steps::{Chain, Step, StepLog, Trigger};
use super::{LatencyParts, RunLatencyParts};
use crate::base::{Address, LinkId};
use crate::process::RequestId;

/// Counts the invocations of a run from 0.
pub(super) type OperationNumber = usize;

#[derive(Default)]
pub(super) struct OperationTracker {
    /// Indexed by [`OperationNumber`]. An open operation has no parts yet.
    measured: Vec<MeasuredOperation>,
    open: BTreeMap<OperationNumber, OpenOperation>,
    by_process: BTreeMap<u64, OperationNumber>,
    by_request: BTreeMap<(Address, RequestId), OperationNumber>,
    /// The open operations of each client that have sent no request.
    unsent: BTreeSet<(Address, OperationNumber)>,
    /// The event of the latest invocation, and its operation.
    last_invocation: Option<(u64, OperationNumber)>,
    /// The event of the latest completion.
    last_completion: Option<u64>,
    last_request: Option<Request>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) event: u64,
    pub(super) link: LinkId,
    pub(super) variant: u64,
    pub(super) id: RequestId,
}

struct OpenOperation {
    /// The engine does not report the start of a client, so only a request may show the client.
    client: Option<Address>,
    latest_request: Option<RequestId>,
    path: OperationPath,
}

impl OperationTracker {
    /// `invoked` is the index of the invocation in the history.
    pub(super) fn invoke(
        &mut self,
        process: u64,
        invoked: usize,
        client: Option<Address>,
        invocation: Visit,
    ) {
        let number = self.measured.len();
        self.measured.push(MeasuredOperation {
            invoked,
            parts: LatencyParts::default(),
            last_wait: None,
        });

        let operation = OpenOperation {
            client,
            latest_request: None,
            path: OperationPath::new(invocation),
        };
        self.open.insert(number, operation);
        self.by_process.insert(process, number);
        self.unsent.extend(client.map(|client| (client, number)));
        self.last_invocation = Some((invocation.event, number));
    }

    /// `step` is `None` during the start of a client, when no time has passed.
    pub(super) fn complete(&mut self, process: u64, step: Option<&Step>, steps: &StepLog) {
        let Some(number) = self.by_process.remove(&process) else {
            return;
        };

        if let Some(step) = step {
            self.measured[number].parts =
                self.measure_path(number, step, PathEnd::Completion, steps);
            self.last_completion = Some(step.event);
        }

        self.forget_request(number);
        self.open.remove(&number);
    }

    /// Returns the chain of a request that the client sends in `step`.
    pub(super) fn send_request(&mut self, step: &Step, request: Request, steps: &StepLog) -> Chain {
        let client = step.place;
        let id = request.id;
        let is_repeated = self.last_request.replace(request) == Some(request);
        let Some(number) = self.find_operation_of_request(step, id, is_repeated) else {
            return Chain {
                owner: None,
                ..step.continue_chain()
            };
        };
        let parts = self.measure_path(number, step, PathEnd::Request, steps);

        self.forget_request(number);
        self.by_request.insert((client, id), number);

        let operation = self.open.get_mut(&number).expect("the operation is open");
        operation.client = Some(client);
        operation.latest_request = Some(id);
        operation.path.visit_client(Visit {
            event: step.event,
            time: step.time,
            parts,
        });

        Chain {
            previous: None,
            owner: Some(number),
            parts,
        }
    }

    /// Notes that `chain` has reached the place of `step`. `request` is the id of a response.
    pub(super) fn add_visit(&mut self, step: &Step, chain: &Chain, request: Option<RequestId>) {
        let Some(operation) = chain.owner.and_then(|owner| self.open.get_mut(&owner)) else {
            return;
        };
        let visit = Visit {
            event: step.event,
            time: step.time,
            parts: chain.parts,
        };

        // The chain of one operation can also cause the responses of other operations.
        if step.place.as_node().is_some() {
            let is_sync = step.trigger == Trigger::Sync;
            operation.path.visit_node(step.place, visit, is_sync);
        } else if operation.client == Some(step.place) && operation.latest_request == request {
            operation.path.visit_client(visit);
        }
    }

    pub(super) fn find_event_of_oldest_invocation(&self) -> Option<u64> {
        let (_, oldest) = self.open.first_key_value()?;
        Some(oldest.path.first_event())
    }

    pub(super) fn finish(mut self) -> RunLatencyParts {
        for (number, operation) in &self.open {
            let (parts, wait) = operation.path.describe_wait_of_client();
            self.measured[*number].parts = parts;
            self.measured[*number].last_wait = Some(wait);
        }

        RunLatencyParts(self.measured)
    }

    fn measure_path(
        &self,
        number: OperationNumber,
        last: &Step,
        end: PathEnd,
        steps: &StepLog,
    ) -> LatencyParts {
        if last.chain.owner == Some(number) {
            last.chain.parts
        } else {
            self.open[&number].path.join_chain(last, end, steps)
        }
    }

    /// Returns `None` for a request in the background, such as a poll for the map of shards.
    /// The request `is_repeated` if the handler has just sent one of the same kind, receiver and id.
    fn find_operation_of_request(
        &self,
        step: &Step,
        id: RequestId,
        is_repeated: bool,
    ) -> Option<OperationNumber> {
        let client = step.place;
        let mut unsent = self.unsent.range((client, 0)..=(client, usize::MAX));
        let first_in_queue = unsent.next().map(|(_, number)| *number);

        if let Some((event, number)) = self.last_invocation
            && event == step.event
            && self.open.contains_key(&number)
        {
            return Some(number);
        }

        // A completion frees a lane, and a new connection takes all requests that waited for it.
        // This precedes the id, which a client need not vary.
        let is_queue_moving = is_repeated || self.last_completion == Some(step.event);
        if is_queue_moving && first_in_queue.is_some() {
            return first_in_queue;
        }

        let is_of_client = |number: &OperationNumber| {
            let operation = self.open.get(number);
            operation.is_some_and(|operation| operation.client == Some(client))
        };
        let answered = step.chain.owner.filter(is_of_client);

        // If several operations use this id, `by_request` has only the latest.
        let same_id = answered.filter(|number| self.open[number].latest_request == Some(id));
        if let Some(number) = same_id.or_else(|| self.by_request.get(&(client, id)).copied()) {
            return Some(number);
        }

        // A response leads to the operation's next request, or opens the way for a first request.
        answered.or(first_in_queue.filter(|_| step.trigger != Trigger::Timer))
    }

    /// Removes the operation from `unsent` and `by_request`.
    fn forget_request(&mut self, number: OperationNumber) {
        let operation = &self.open[&number];
        let Some(client) = operation.client else {
            return;
        };

        let Some(id) = operation.latest_request else {
            self.unsent.remove(&(client, number));
            return;
        };

        if self.by_request.get(&(client, id)) == Some(&number) {
            self.by_request.remove(&(client, id));
        }
    }
}
