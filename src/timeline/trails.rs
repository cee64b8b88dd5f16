//! Follows a request or another piece of work forwards, through the handlers that it caused. If the
//! work never finishes, the handler that dropped it is on this trail, usually at its end.

use std::collections::{BTreeMap, BTreeSet};

use super::effects::Handler;
use super::explanation::Explanation;
use super::provenance::Rank;
use super::recording::{Cause, Delivery, Recording};
use crate::monitor::Subject;

const MAX_VISITED_STEPS: usize = 200;
const MAX_LISTED_STEPS: usize = 9;

impl Recording {
    /// Returns `first` and the steps of nodes that it has caused, in ascending order. A branch ends
    /// when a node runs a handler again, because a stream of messages can go on forever.
    pub(super) fn find_trail(&self, first: usize) -> Vec<usize> {
        let mut trail = Vec::new();
        let mut open: BTreeMap<usize, Vec<(usize, Handler)>> = BTreeMap::new();
        open.insert(first, Vec::new());

        while trail.len() < MAX_VISITED_STEPS
            && let Some((step, mut path)) = open.pop_first()
        {
            trail.push(step);

            let visit = (self.steps[step].lane, self.find_handler(step));
            if path.contains(&visit) {
                continue;
            }
            path.push(visit);

            for message in self.list_sent(step) {
                if let Delivery::Handled { step: next } = message.delivery
                    && message.to < self.nodes
                {
                    open.insert(next, path.clone());
                }
            }
            if let Some(sync) = self.find_sync(step) {
                open.insert(sync, path);
            }
        }

        trail
    }

    /// Returns the step in which the node learned that the records of `write` are durable.
    pub(super) fn find_sync(&self, write: usize) -> Option<usize> {
        if !self.has_written(write) {
            return None;
        }

        let lane = self.steps[write].lane;
        (write + 1..self.steps.len())
            .filter(|&step| self.steps[step].lane == lane)
            .take_while(|&step| self.steps[step].kind != "crash")
            .find(|&step| matches!(self.steps[step].cause, Cause::Write(last) if last >= write))
    }

    /// Returns the subject that the messages of a step name, such as the transaction of a request.
    pub(super) fn find_subject_of_trail(&self, trail: &[usize]) -> Option<&Subject> {
        let first = *trail.first()?;
        let reports = trail.iter().flat_map(|&step| self.list_reported(step));
        let mut subjects = reports.flat_map(|report| &report.subjects);

        subjects.find(|subject| self.sends_subject(first, subject))
    }

    /// A sync that only releases the outputs of earlier steps runs no code of interest.
    fn is_plain_sync(&self, step: usize) -> bool {
        let Cause::Write(write) = self.steps[step].cause else {
            return false;
        };
        let mut origins = self.list_sent(write).filter_map(|message| message.origin);

        origins.any(|origin| origin.released_in == step) && self.list_effect_kinds(step).is_empty()
    }
}

impl Explanation<'_> {
    /// Follows the subject of the step `first`, if it has one, because no message links a timer or a
    /// retry to the work.
    pub(super) fn explain_trail(&mut self, heading: String, first: usize) {
        let recording = self.recording;
        let mut steps = recording.find_trail(first);

        if let Some(subject) = recording.find_subject_of_trail(&steps) {
            steps = recording.list_steps_of_subject(subject);
        }
        self.list_distinct_steps(heading, &steps);
    }

    /// Of the steps with the same handler and the same kinds of effects, lists only the first.
    pub(super) fn list_distinct_steps(&mut self, heading: String, steps: &[usize]) {
        let recording = self.recording;

        if steps
            .first()
            .is_some_and(|first| self.trail_steps.contains(first))
        {
            return;
        }

        // The node that began the work may wait for its own sync.
        let own_sync = steps.first().and_then(|&first| recording.find_sync(first));

        let mut alike: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for &step in steps
            .iter()
            .filter(|&&step| Some(step) == own_sync || !recording.is_plain_sync(step))
        {
            let kind = (
                recording.find_handler(step),
                recording.list_effect_kinds(step),
            );
            alike.entry(kind).or_default().push(step);
        }

        let alike: BTreeSet<Vec<usize>> = alike.into_values().collect();
        let mut alike: Vec<Vec<usize>> = alike.into_iter().collect();

        // Each handler keeps one step for as long as possible. After that, the end of a trail counts.
        while alike.len() > MAX_LISTED_STEPS {
            let handlers: Vec<Handler> = alike
                .iter()
                .map(|steps| recording.find_handler(steps[0]))
                .collect();
            let is_repeated = |place: &usize| {
                handlers
                    .iter()
                    .filter(|other| **other == handlers[*place])
                    .count()
                    > 1
            };
            let repeated = (1..alike.len()).filter(is_repeated);
            let plainest =
                repeated.min_by_key(|&place| recording.list_effect_kinds(alike[place][0]).len());

            alike.remove(plainest.unwrap_or(1));
        }

        let Some(last) = alike.last() else {
            return;
        };
        self.suggest_focus(Rank::Context, last[0]);
        self.add(0, heading, None);

        for steps in alike {
            self.trail_steps.insert(steps[0]);
            self.add_step_with_effects(steps[0], &describe_repetitions(recording, &steps));
        }
    }
}

/// Returns a note for a sentence about one of `steps`.
pub(super) fn describe_repetitions(recording: &Recording, steps: &[usize]) -> String {
    let lanes: BTreeSet<usize> = steps
        .iter()
        .map(|&step| recording.steps[step].lane)
        .collect();
    let names: Vec<&str> = lanes
        .iter()
        .map(|&lane| recording.lane_names[lane].as_str())
        .collect();

    match (steps.len(), names.len()) {
        (1, _) => String::new(),
        (count, ..=5) => format!(" ({count} such steps, on {})", names.join(", ")),
        (count, nodes) => format!(" ({count} such steps, on {nodes} nodes)"),
    }
}
