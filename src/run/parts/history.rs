//! The history of the clients as a part. It has the checks that a run has.

use std::rc::Rc;

use super::{Input, Part, Reaction, UntimedEvent};
use crate::base::{Fingerprint, SortIndirectly};
use crate::check::{SelectedModel, Verdict};
use crate::history::Kind;
use crate::run::consistency::check_history_alone;
use crate::scenario::Scenario;

/// Each level of `scenario` must be one that a history decides.
pub(super) fn create_history(scenario: Scenario, model: SelectedModel) -> Box<dyn Part> {
    Box::new(HistoryPart {
        events: Vec::new(),
        judge: Rc::new((scenario, model)),
    })
}

#[derive(Clone)]
struct HistoryPart {
    events: Vec<UntimedEvent>,
    judge: Rc<(Scenario, SelectedModel)>,
}

impl Part for HistoryPart {
    fn copy(&self) -> Box<dyn Part> {
        Box::new(self.clone())
    }

    /// The checks see only which operations have ended before another one began. Two neighbours of
    /// different processes can therefore swap, unless exactly one of them is an invocation.
    fn fingerprint(&self) -> Fingerprint {
        let is_invocation = |event: &UntimedEvent| event.0.kind == Kind::Invoke;
        let mut events = Vec::from_iter(&self.events);

        for run in events.chunk_by_mut(|first, next| is_invocation(first) == is_invocation(next)) {
            run.sort_indirectly_by_key(|event| event.0.process);
        }
        Fingerprint::of(events)
    }

    fn apply(&mut self, input: &Input) -> Reaction {
        let Input::Events(events) = input else {
            return Reaction::default();
        };
        self.events.extend_from_slice(events);

        let (scenario, model) = &*self.judge;
        let events = self.events.iter().map(|event| event.0.clone());
        let checks = check_history_alone(scenario, model, events.collect());

        let has_success = self.events.iter().any(|event| event.0.kind == Kind::Ok);
        let failed = checks
            .iter()
            .find(|check| check.verdict == Verdict::Invalid);
        Reaction {
            violation: failed.map(|check| check.name),
            is_evidence: has_success && checks.iter().all(|check| check.verdict == Verdict::Valid),
            ..Reaction::default()
        }
    }
}
