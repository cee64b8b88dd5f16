//! Looks for the handler behind a failure that no step violates, such as a stall. Such a handler has
//! omitted something, so the explanation shows where work ended, and what the nodes do instead.
//!
//! These are facts about the run, not proofs: a correct handler may also ignore a message.

use std::collections::{BTreeMap, BTreeSet};

use super::effects::{EffectKind, Handler};
use super::explanation::{Explanation, Subject, Weight, format_time, quote};
use super::provenance::Rank;
use super::recording::{Delivery, Recording, Step};
use super::states::{LAST_APPLIED, Part};
use super::trails::describe_repetitions;
use crate::base::{SimDuration, SimTime, SortIndirectly};
use crate::history::Completion;
use crate::monitor::{Cause, Role};

const MAX_HANDLERS: usize = 6;
const MAX_MISSING_EFFECTS: usize = 3;
/// A shorter period can lack the timeouts of the nodes.
const MIN_FINAL_PERIOD: SimDuration = SimDuration::from_ms(500);

/// The more suspicious kinds come first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Behaviour {
    /// No step of the handler had an effect in the whole run.
    Inert,
    /// The handler lacks an effect that it had before the final period, or hardly ran before it.
    Changed,
    /// The handler ran only before the final period, and never had an effect or never ran again.
    Ended,
    Usual,
    /// A timer that fires without an effect.
    Idle,
}

struct RunningHandler {
    behaviour: Behaviour,
    example: usize,
    note: String,
}

impl Explanation<'_> {
    /// `stalled_since` is the time of the last progress, if the clients wait.
    pub(super) fn explain_omissions(&mut self, cause: &Cause, stalled_since: Option<SimTime>) {
        let recording = self.recording;
        let since = recording.find_final_period(stalled_since);
        let first_step = recording.steps.partition_point(|step| step.time < since);

        // A crash that has lost state is common, and rarely the reason for a stall.
        self.focus = self.focus.map(|(rank, step)| {
            (
                if rank == Rank::Damage {
                    Rank::Copy
                } else {
                    rank
                },
                step,
            )
        });

        self.explain_open_work(cause, first_step);

        let first = self.sentences.len();
        if let Some(step) = self.find_waiting_request(since, stalled_since) {
            self.explain_waiting_request(step);
        }
        self.mark_as_background(first);

        let first = self.sentences.len();
        self.list_running_handlers(since, first_step);
        self.mark_as_background(first);

        let first = self.sentences.len();
        self.list_stopped_timers(first_step);
        self.weigh(first, Weight::Essential);
    }

    /// Follows the work that the check has named, or else the oldest work that outlasted the faults.
    fn explain_open_work(&mut self, cause: &Cause, first_step: usize) {
        let recording = self.recording;
        let open = recording.states.open_work.iter();
        let open = open.filter(|(step, subject)| match &cause.subject {
            Some(named) => named == subject,
            None => *step < first_step,
        });
        let Some((step, subject)) = open.min_by_key(|(step, _)| *step) else {
            return;
        };

        let mut steps = recording.list_steps_of_subject(subject);
        if steps.is_empty() {
            steps = recording.find_trail(*step);
        }

        let Step { lane, time, .. } = recording.steps[*step];
        let node = recording.label_lane(lane);
        let time = format_time(time);
        let heading = format!("{node} began its {subject} at {time}, and never finished it:");
        self.list_distinct_steps(heading, &steps);
    }

    fn explain_waiting_request(&mut self, arrival: usize) {
        let recording = self.recording;
        self.explain_trail(
            "The path of a request that did not succeed:".to_owned(),
            arrival,
        );

        // A request without an effect may wait in a queue behind an earlier one.
        let is_effective = |&step: &usize| {
            recording.steps[step].lane == recording.steps[arrival].lane
                && recording.find_handler(step) == recording.find_handler(arrival)
                && !recording.list_effect_kinds(step).is_empty()
        };
        if let Some(step) = (0..=arrival)
            .rfind(is_effective)
            .filter(|&step| step < arrival)
        {
            self.explain_trail(
                "The path of the last such request that had an effect:".to_owned(),
                step,
            );
        }
    }

    /// Prefers a request that no fault has hit, then one without a response, then one to a leader.
    fn find_waiting_request(
        &self,
        since: SimTime,
        stalled_since: Option<SimTime>,
    ) -> Option<usize> {
        let recording = self.recording;
        let operations = self.operations.list.iter();
        let waiting = operations.filter(|operation| match stalled_since {
            Some(start) => {
                operation.outcome != Completion::Ok && operation.end.is_none_or(|end| end > start)
            }
            None => {
                let has_timed_out = operation.end.is_some_and(|end| end < recording.period.end);
                operation.outcome == Completion::Info && operation.start >= since && has_timed_out
            }
        });

        let responses = recording
            .messages
            .iter()
            .filter(|message| message.to >= recording.nodes);
        let mut last_responses = BTreeMap::new();
        for response in responses {
            last_responses.insert(
                (response.to, response.from, response.request),
                response.sent,
            );
        }

        let mut candidates = Vec::new();
        for index in waiting.flat_map(|operation| recording.list_requests(operation)) {
            let request = &recording.messages[index];
            let Delivery::Handled { step } = request.delivery else {
                continue;
            };

            let response = last_responses.get(&(request.from, request.to, request.request));
            let is_answered = response.is_some_and(|sent| *sent >= request.ended);
            let is_cut_off = recording.period.end.since(request.ended) < MIN_FINAL_PERIOD;
            let is_passed_on = recording
                .list_sent(step)
                .any(|sent| sent.to < recording.nodes);
            let role = recording.find_role(request.to, request.ended);
            let is_to_leader = role.is_some_and(|role| role.role == Role::Leader);
            let distance = request.ended.as_ns().abs_diff(since.as_ns());

            let priority = (
                is_cut_off,
                request.ended < since,
                is_answered,
                !is_passed_on,
                !is_to_leader,
                distance,
            );
            candidates.push((priority, step));
        }

        candidates.into_iter().min().map(|(_, step)| step)
    }

    fn list_running_handlers(&mut self, since: SimTime, first_step: usize) {
        let recording = self.recording;
        let lagging = recording.find_lagging_node(first_step);

        // Where outputs wait for syncs, a sync needs no effect of its own.
        let mut origins = recording
            .messages
            .iter()
            .filter_map(|message| message.origin);
        let are_syncs_used =
            origins.any(|origin| recording.steps[origin.released_in].kind == "durable");
        let is_listed = |kind: &str| {
            ["message", "timer"].contains(&kind) || (kind == "durable" && !are_syncs_used)
        };

        let mut steps_by_handler: BTreeMap<Handler, Vec<usize>> = BTreeMap::new();
        for (index, step) in recording.steps.iter().enumerate() {
            if step.lane < recording.nodes && is_listed(step.kind) {
                let handler = recording.find_handler(index);
                steps_by_handler.entry(handler).or_default().push(index);
            }
        }

        let summarize =
            |steps: &Vec<usize>| summarize_handler(recording, steps, first_step, lagging);
        let mut handlers: Vec<RunningHandler> =
            steps_by_handler.values().filter_map(summarize).collect();

        let is_shown = |handler: &RunningHandler| {
            let own = recording.find_handler(handler.example);
            self.trail_steps
                .iter()
                .any(|&step| recording.find_handler(step) == own)
        };
        handlers.retain(|handler| handler.behaviour < Behaviour::Usual || !is_shown(handler));
        handlers.sort_indirectly_by_key(|handler| (handler.behaviour, handler.example));
        let idle = handlers
            .split_off(handlers.partition_point(|handler| handler.behaviour < Behaviour::Idle));
        handlers.truncate(MAX_HANDLERS);

        let Some(first) = handlers.first().or(idle.first()) else {
            return;
        };
        let rank = if first.behaviour == Behaviour::Inert {
            Rank::Origin
        } else {
            Rank::Copy
        };
        self.suggest_focus(rank, first.example);

        self.add(
            0,
            format!(
                "What the handlers do, counted since {}:",
                format_time(since)
            ),
            None,
        );
        handlers.sort_indirectly_by_key(|handler| handler.example);
        for handler in handlers {
            self.add_step_with_effects(handler.example, &handler.note);
        }

        let describe = |handler: &RunningHandler| {
            let Step {
                text, time, lane, ..
            } = &recording.steps[handler.example];
            format!(
                "{} of {} at {}{}",
                quote(text),
                recording.lane_names[*lane],
                format_time(*time),
                handler.note
            )
        };
        if let Some(first) = idle.first() {
            let timers: Vec<String> = idle.iter().take(MAX_HANDLERS).map(describe).collect();
            let text = format!("These timers did nothing visible: {}.", timers.join("; "));
            self.add(1, text, Some(Subject::Step(first.example)));
        }
    }

    /// A node that no longer runs any timer cannot retry. Its last timer or a later step had to set one.
    fn list_stopped_timers(&mut self, first_step: usize) {
        let recording = self.recording;
        let middle = first_step.midpoint(recording.steps.len());

        let mut last_timer = None;
        let mut last_step = None;
        for lane in 0..recording.nodes {
            let own = (0..recording.steps.len()).rev();
            let mut own = own.filter(|&step| recording.steps[step].lane == lane);

            // The messages of a leader postpone the timers of its followers.
            let mut late = own.clone().take_while(|&step| step >= middle);
            if late.any(|step| ["timer", "message"].contains(&recording.steps[step].kind)) {
                continue;
            }

            let timer = own
                .clone()
                .find(|&step| ["timer", "start"].contains(&recording.steps[step].kind));
            let last = own.find(|&step| match recording.steps[step].kind {
                "message" => !recording.list_effect_kinds(step).is_empty(),
                kind => ["timer", "start", "crash"].contains(&kind),
            });

            if last.is_some_and(|step| recording.steps[step].kind != "crash") {
                last_timer = last_timer.max(timer);
                last_step = last_step.max(last);
            }
        }

        let mut stopped: Vec<usize> = last_timer.into_iter().chain(last_step).collect();
        stopped.dedup();
        self.list_distinct_steps(
            "After these steps, no timer of their node fired:".to_owned(),
            &stopped,
        );
    }
}

/// `steps` are all steps of one handler. The final period begins at `first_step`.
fn summarize_handler(
    recording: &Recording,
    steps: &[usize],
    first_step: usize,
    lagging: Option<usize>,
) -> Option<RunningHandler> {
    let concerns_lagging = |&step: &usize| {
        let sender = recording
            .find_received_message(step)
            .map(|(_, message)| message.from);
        lagging.is_some() && [sender, Some(recording.steps[step].lane)].contains(&lagging)
    };

    let (earlier, later) = steps.split_at(steps.partition_point(|&step| step < first_step));
    let mut later = later.to_vec();
    let is_inert = steps
        .iter()
        .all(|&step| recording.list_effect_kinds(step).is_empty());
    if later.is_empty() {
        return summarize_ended_handler(recording, steps, is_inert);
    }
    if later.iter().any(concerns_lagging) {
        later.retain(concerns_lagging);
    }

    let mut alike: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for step in later {
        alike
            .entry(recording.list_effect_kinds(step))
            .or_default()
            .push(step);
    }

    // Of the frequent behaviours, the one with the most effects says the most.
    let max_count = alike.values().map(Vec::len).max()?;
    let frequent = alike
        .iter()
        .filter(|(_, steps)| 3 * steps.len() >= max_count);
    let (_, typical) = frequent.max_by_key(|(effects, _)| effects.len())?;
    let example = typical[typical.len() / 2];
    let mut note = describe_repetitions(recording, typical);

    let present: BTreeSet<&EffectKind> = alike.keys().flatten().collect();
    let mut missing: BTreeMap<EffectKind, usize> = BTreeMap::new();
    for effect in earlier
        .iter()
        .flat_map(|&step| recording.list_effect_kinds(step))
    {
        *missing.entry(effect).or_default() += 1;
    }
    missing.retain(|effect, count| !present.contains(effect) && 10 * *count >= earlier.len());

    let behaviour = if is_inert && recording.steps[example].kind == "message" {
        note += " No such message had a visible effect in the run.";
        Behaviour::Inert
    } else if !missing.is_empty() {
        let missing = missing.into_keys().take(MAX_MISSING_EFFECTS);
        let missing: Vec<String> = missing.map(EffectKind::describe).collect();
        note += &format!(" Earlier, this handler also {}.", missing.join(", "));
        Behaviour::Changed
    } else if present.is_empty() && recording.steps[example].kind == "timer" {
        Behaviour::Idle
    } else if 10 * earlier.len() < typical.len() || concerns_lagging(&example) {
        Behaviour::Changed
    } else {
        Behaviour::Usual
    };

    Some(RunningHandler {
        behaviour,
        example,
        note,
    })
}

fn summarize_ended_handler(
    recording: &Recording,
    steps: &[usize],
    is_inert: bool,
) -> Option<RunningHandler> {
    let example = *steps.last()?;
    let last = &recording.steps[example];

    // A timer that does not set itself again fires once after each start.
    let starts = recording
        .steps
        .iter()
        .filter(|step| step.lane == last.lane && step.kind == "start");
    let own = steps
        .iter()
        .filter(|&&step| recording.steps[step].lane == last.lane);
    let is_single =
        own.count() <= starts.count() && recording.list_effect_kinds(example).is_empty();

    let note = match last.kind {
        "timer" if is_single => " This timer never fired again.",
        "message" | "durable" if is_inert => " No such step had a visible effect in the run.",
        _ => return None,
    };

    Some(RunningHandler {
        behaviour: Behaviour::Ended,
        example,
        note: note.to_owned(),
    })
}

impl Recording {
    /// Returns the start of the period in which faults no longer explain the symptom.
    fn find_final_period(&self, stalled_since: Option<SimTime>) -> SimTime {
        let end = self.period.end;
        let edges = self
            .faults
            .iter()
            .flat_map(|fault| [fault.period.start, fault.period.end]);
        let calm = edges.filter(|time| *time < end).chain(stalled_since).max();

        let latest = SimTime::from_ns(end.as_ns().saturating_sub(MIN_FINAL_PERIOD.as_ns()));
        calm.unwrap_or(SimTime::ZERO)
            .min(latest)
            .max(self.period.start)
    }

    /// Returns a node that receives messages but no longer applies entries, while a peer does.
    fn find_lagging_node(&self, first_step: usize) -> Option<usize> {
        let middle = first_step.midpoint(self.steps.len());

        let mut applying = BTreeSet::new();
        for change in self
            .states
            .changes
            .iter()
            .rev()
            .take_while(|change| change.step >= middle)
        {
            if let Part::Volatile(_, LAST_APPLIED) = change.part {
                applying.insert(change.lane);
            }
        }

        let receiving = self.steps[middle..]
            .iter()
            .filter(|step| step.kind == "message");
        receiving.map(|step| step.lane).find(|lane| {
            !applying.contains(lane)
                && applying
                    .iter()
                    .any(|peer| self.are_in_same_group([*lane, *peer]))
        })
    }
}
