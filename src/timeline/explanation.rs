//! Explains a failure in sentences, and collects the operations, messages and times that the page
//! highlights.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::answers::Reading;
use super::damage_trial::HostFile;
use super::debug_text::escape_control_characters;
use super::operations::{HistoryViolation, Operations, PlacedOperation};
use super::outline::{fit_difference, fit_text};
use super::provenance::Rank;
use super::recording::{Delivery, FaultPeriod, Message, Recording, RolePeriod, Step};
use super::topic::Topic;
use super::workloads::is_wrong_sum;
use crate::base::long_text::shorten_message;
use crate::base::{NodeId, SimDuration, SimTime, SortIndirectly};
use crate::check::ConsistencyPromise;
use crate::history::{Completion, Value};
use crate::monitor::{
    ASSERTIONS, CONVERGENCE, DURABLE_STATE, EXCLUSIVE_LEASES, HEALTH_CHECKS, ObservationMeaning,
    PROGRAM_CHECK, Role,
};
use crate::run::{Cause, CheckResult, LIVENESS, Outcome, PANIC};

const MAX_OPERATIONS: usize = 6;
const MAX_REQUESTS: usize = 3;
const MAX_FAULTS: usize = 8;
/// Messages that a node sends together also wait on an idle link.
const MAX_PERCENT_OF_QUEUED_MESSAGES: u64 = 20;
const MAX_NODES: usize = 9;
/// The messages of this period show what a sick cluster does.
const FINAL_PERIOD: SimDuration = SimDuration::from_ms(250);
const MAX_QUOTED_CHARACTERS: usize = 260;

pub(super) struct Explanation<'a> {
    pub(super) recording: &'a Recording,
    pub(super) operations: &'a Operations,
    pub(super) sentences: Vec<Sentence>,
    /// Indices into [`Operations::list`].
    pub(super) contradicting: Vec<usize>,
    /// The operations that have a sentence, in the order of the sentences.
    pub(super) listed_operations: Vec<usize>,
    pub(super) messages: BTreeSet<usize>,
    /// The steps that the sentences are about, except those that only describe the final state.
    pub(super) steps: BTreeSet<usize>,
    /// The cause begins at this time, unless a step or an operation is earlier.
    cause_start: Option<SimTime>,
    /// False if the sentences show only the failure, or if the recording lacks a part of the run.
    is_cause_known: bool,
    /// The indices of the sentences that repeat the message of the check.
    claim: Option<Range<usize>>,
    /// The page gives each gap between these times a similar width.
    pub(super) times: BTreeSet<SimTime>,
    pub(super) failed_at: Option<SimTime>,
    /// The step at which the page opens, and the strength of the evidence against it.
    pub(super) focus: Option<(Rank, usize)>,
    /// Where the impossible result was read.
    pub(super) reading: Option<Reading<'a>>,
    /// The steps that a trail has listed with their effects.
    pub(super) trail_steps: BTreeSet<usize>,
    /// The index of the fault that a sentence names as the cause.
    pub(super) blamed_fault: Option<usize>,
    /// If there are several damages, the files that crashes have damaged, the likeliest cause first.
    pub(super) suspects: Vec<HostFile>,
    /// The lane and the time of the restart that has shown the likeliest damage of a crash.
    pub(super) damaged_start: Option<(usize, SimTime)>,
    /// The lane of the host whose server has ended, if that is the failure.
    pub(super) ended_host: Option<usize>,
}

pub(super) struct Sentence {
    /// 0 for a statement, 1 for an item of a list, and 2 for a detail of an item.
    pub(super) depth: usize,
    /// The page marks the subject of a numbered sentence with its number.
    pub(super) number: Option<usize>,
    pub(super) text: String,
    /// The same without its quotation, for a short report.
    pub(super) brief: Option<String>,
    pub(super) subject: Option<Subject>,
    pub(super) weight: Weight,
}

/// Decides what a short report omits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Weight {
    /// The sentence only describes the situation.
    Background,
    /// An item of a list that begins with the likeliest cause, so that its end goes first.
    Ranked,
    Usual,
    Essential,
}

#[derive(Clone, Copy)]
pub(super) enum Subject {
    Operation(usize),
    Message(usize),
    Step(usize),
    Fault(usize),
}

impl<'a> Explanation<'a> {
    pub(super) fn of_history(recording: &'a Recording, operations: &'a Operations) -> Self {
        let (sentences, contradicting, messages, times) = Default::default();
        let mut explanation = Explanation {
            recording,
            operations,
            sentences,
            contradicting,
            listed_operations: Vec::new(),
            messages,
            steps: BTreeSet::new(),
            cause_start: None,
            is_cause_known: false,
            claim: None,
            times,
            failed_at: None,
            focus: None,
            reading: None,
            trail_steps: BTreeSet::new(),
            blamed_fault: None,
            suspects: Vec::new(),
            damaged_start: None,
            ended_host: None,
        };

        if let Some(violation) = &operations.violation {
            match violation.anomalies.first() {
                Some(anomaly) => explanation.explain_anomaly(violation, anomaly, operations),
                None => explanation.explain_contradiction(violation),
            }
        }
        explanation
    }

    pub(super) fn of_run(
        recording: &'a Recording,
        operations: &'a Operations,
        outcome: &Outcome,
    ) -> Self {
        let mut explanation = Explanation::of_history(recording, operations);
        let Some(check) = outcome.violation() else {
            return explanation;
        };

        // The message of these checks has the reason, with which the explanation begins.
        let has_reason =
            outcome.find_workload_violation().is_some() || explanation.is_unread_loss();
        if has_reason && !explanation.sentences.is_empty() {
            explanation.claim = Some(0..1);
        }

        // A panic without a time occurred while the history was checked.
        let is_late = outcome.late_failure.is_some();
        let has_failing_step = check.at.is_some() || is_late;

        let violating = recording
            .violations
            .iter()
            .find(|(name, _)| *name == check.name);
        if operations.violation.is_none() {
            explanation.failed_at = match check.at {
                Some(at) if check.name != LIVENESS => Some(at),
                _ => Some(recording.period.end),
            };

            match violating {
                Some(&(_, observation)) => explanation.explain_clash(check, observation),
                None if recording.is_truncated => {
                    explanation.add_claim(check);
                    let end = format_time(recording.period.end);
                    explanation.add(
                        0,
                        format!("The timeline reached its limit at {end}, before the failure."),
                        None,
                    );
                }
                None if recording.has_servers && check.name == ASSERTIONS.name => {
                    explanation.explain_assertion(check, outcome.cause());
                }
                None if check.name == PANIC => explanation.explain_panic(check, has_failing_step),
                None if check.name == EXCLUSIVE_LEASES.name && check.at <= Some(outcome.ended) => {
                    let nodes = outcome.cause().map_or(&[][..], |cause| &cause.nodes);
                    explanation.explain_leases(check, nodes);
                }
                None if check.name == DURABLE_STATE.name || is_of_calm_phase(check) => {
                    explanation.add_claim(check);
                }
                None => explanation.explain_final_state(check),
            }
        }

        if check.name == LIVENESS || is_of_calm_phase(check) {
            explanation.name_busy_links(outcome);
        }

        let mut is_lone_sum = false;
        if recording.has_servers {
            explanation.explain_hosts(check.name == PROGRAM_CHECK);
        } else if let Some(violation) = outcome.find_workload_violation() {
            explanation.follow_lost_element(violation, recording, operations);
            is_lone_sum = is_wrong_sum(violation) && explanation.list_missed_messages().is_none();
        }

        let topic = match violating {
            _ if operations.violation.is_some() => {
                Topic::of_operations(recording, operations, &explanation.listed_operations)
            }
            Some(&(_, observation)) => Topic::of_clash(recording, operations, observation),
            None if check.name == PANIC && has_failing_step => Topic::of_panic(recording),
            None if recording.is_truncated => None,
            None if check.name == DURABLE_STATE.name => {
                let cause = outcome.cause();
                cause.and_then(|cause| explanation.explain_durable_state(cause))
            }
            None => explanation.explain_missing_recovery(check, outcome),
        };

        // An observation that contradicts no other one shows only where the violation surfaced.
        let is_lone_observation = violating.is_some() && recording.clashes.is_empty();
        let has_trail = topic.is_some() || !is_lone_observation;
        let has_failure = explanation.failed_at <= Some(recording.period.end);
        let has_start = recording.period.start == SimTime::ZERO;
        explanation.is_cause_known =
            has_trail && has_failure && has_start && !is_late && !recording.is_nondeterministic;

        if has_failure && !recording.has_servers {
            let reporter = violating.map(|&(_, observation)| {
                recording.find_observer(&recording.observations[observation])
            });
            let stalled_since = match topic {
                Some(Topic::Stall(since)) => Some(since),
                _ => None,
            };
            explanation.explain_provenance(topic, reporter);

            if operations.violation.is_none()
                && violating.is_none()
                && !recording.is_truncated
                && let Some(cause) = outcome.cause()
            {
                if check.name == DURABLE_STATE.name && cause.nodes.is_empty() {
                    explanation.explain_last_acknowledged_write();
                } else if [LIVENESS, CONVERGENCE.name].contains(&check.name)
                    || is_of_calm_phase(check)
                {
                    explanation.explain_omissions(cause, stalled_since);
                }
            }
        }

        if outcome.program.is_some() {
            let fault = explanation.name_erasing_fault(outcome);

            // The read alone shows only where the violation surfaced.
            explanation.is_cause_known &= !is_lone_sum || fault.is_some();
        }

        if is_of_calm_phase(check) {
            explanation.list_final_messages();
        }
        explanation.list_faults();
        if !has_start {
            let start = format_time(recording.period.start);
            let text = format!("The timeline begins at {start}, and the cause may be earlier.");
            explanation.add(0, text, None);
        }
        if recording.is_nondeterministic {
            let text = "The protocol is not deterministic, so these events come from a different \
                 run of the seed.";
            explanation.add(0, text.to_owned(), None);
        }

        explanation
    }

    /// Says since when the cluster has stalled, or its replicas have differed.
    fn explain_missing_recovery(
        &mut self,
        check: &CheckResult,
        outcome: &Outcome,
    ) -> Option<Topic> {
        let convergence = [
            CONVERGENCE.name,
            ConsistencyPromise::Convergence.find_check_name(),
        ];

        if check.name == LIVENESS {
            self.explain_stall(&outcome.history, check.at.unwrap_or(outcome.ended))
        } else if convergence.contains(&check.name) {
            self.explain_divergence(outcome.cause()?)
        } else if is_of_calm_phase(check) {
            self.explain_sickness(outcome.cause()?)
        } else {
            None
        }
    }

    /// The cause is at `time`, or in a fault before it: one that is still active, or else the last.
    pub(super) fn begin_cause_at(&mut self, time: SimTime) {
        let faults = &self.recording.faults;
        let begun = &faults[..faults.partition_point(|fault| fault.period.start <= time)];
        let active = begun.iter().position(|fault| fault.period.end >= time);

        self.cause_start = Some(time);
        if let Some(index) = active.or(begun.len().checked_sub(1)) {
            let FaultPeriod { period, text, .. } = &faults[index];
            let start = format_time(period.start);

            self.cause_start = Some(period.start);
            let text = format!("A fault had begun at {start}: {text}.");
            self.add(1, text, Some(Subject::Fault(index)));
        }
    }

    /// Returns the time of the first step that a sentence gives as a cause.
    pub(super) fn find_cause_time(&self) -> Option<SimTime> {
        if !self.is_cause_known {
            return None;
        }

        let steps = self
            .steps
            .iter()
            .map(|&step| self.recording.steps[step].time);
        let operations = self.listed_operations.iter();
        let calls = operations.map(|&index| self.operations.list[index].start);

        steps.chain(calls).chain(self.cause_start).min()
    }

    pub(super) fn format_lines(&self) -> Vec<String> {
        let format = |Sentence {
                          depth,
                          number,
                          text,
                          ..
                      }: &Sentence| {
            let number = number.map_or(String::new(), |number| format!("{number}. "));
            format!("{}{number}{text}", "  ".repeat(*depth))
        };

        self.sentences.iter().map(format).collect()
    }

    pub(super) fn add(&mut self, depth: usize, mut text: String, subject: Option<Subject>) {
        let recording = self.recording;
        match subject {
            Some(Subject::Operation(index)) => {
                let PlacedOperation { start, end, .. } = self.operations.list[index];
                self.times.extend([start, end.unwrap_or(start)]);
            }
            Some(Subject::Message(index)) => {
                self.highlight_message(index);
                self.steps.extend(recording.find_step_at_node(index));
            }
            Some(Subject::Step(index)) => {
                self.times.insert(recording.steps[index].time);
                self.steps.insert(index);
            }
            // Faults long before the first cause would take the room of the causes.
            Some(Subject::Fault(index)) => {
                let period = &recording.faults[index].period;
                let has_many_faults = recording.faults.len() > MAX_FAULTS;
                let has_ended_before = self.times.first().is_some_and(|first| period.end < *first);

                if !(has_many_faults && has_ended_before) {
                    for time in [period.start, period.end] {
                        if Some(time) <= self.failed_at {
                            self.times.insert(time);
                        }
                    }
                }
            }
            None => {}
        }

        text = escape_control_characters(&text);
        self.sentences.push(Sentence {
            depth,
            number: None,
            text,
            brief: None,
            subject,
            weight: Weight::Usual,
        });
    }

    /// Gives the last sentence a shorter form.
    pub(super) fn abridge(&mut self, brief: &str) {
        if let Some(sentence) = self.sentences.last_mut() {
            sentence.brief = Some(escape_control_characters(brief));
        }
    }

    /// Marks the sentences from the index `first` on, unless they have the cause.
    pub(super) fn mark_as_background(&mut self, first: usize) {
        if !self.has_focus(first..self.sentences.len()) {
            self.weigh(first, Weight::Background);
        }
    }

    /// Gives `weight` to the sentences from the index `first` on.
    pub(super) fn weigh(&mut self, first: usize, weight: Weight) {
        for sentence in &mut self.sentences[first..] {
            sentence.weight = weight;
        }
    }

    /// Of the steps with the highest rank, the first suggestion counts.
    pub(super) fn suggest_focus(&mut self, rank: Rank, step: usize) {
        if self.focus.is_none_or(|(known, _)| known < rank) {
            self.focus = Some((rank, step));
            self.times.insert(self.recording.steps[step].time);
        }
    }

    fn add_claim(&mut self, check: &CheckResult) {
        let detail = shorten_message(remove_time_prefix(check));
        let (mut claim, mut further) = detail.split_once('\n').unwrap_or((detail.as_str(), ""));
        if check.name == LIVENESS || is_of_calm_phase(check) {
            // Further lines describe each node, as the explanation does.
            further = "";
            claim = claim.trim_end_matches('.');
        }

        let first = self.sentences.len();
        self.add(0, format!("`{}` is violated: {claim}.", check.name), None);
        for line in further.lines().filter(|line| !line.trim().is_empty()) {
            self.add(1, line.to_owned(), None);
        }
        self.claim = Some(first..self.sentences.len());
    }

    /// The details of the claim take its place.
    pub(super) fn remove_claim(&mut self) {
        let Some(claim) = self.claim.take() else {
            return;
        };
        self.sentences.drain(claim.clone());

        let later = self.sentences[claim.start..].iter_mut();
        for detail in later.take_while(|sentence| sentence.depth > 0) {
            detail.depth -= 1;
        }
    }

    fn add_numbered(&mut self, text: String, subject: Subject) {
        let number = self
            .sentences
            .iter()
            .filter(|sentence| sentence.number.is_some())
            .count()
            + 1;
        self.add(1, text, Some(subject));

        if let Some(sentence) = self.sentences.last_mut() {
            sentence.number = Some(number);
        }
    }

    fn highlight_message(&mut self, index: usize) {
        let Message { sent, ended, .. } = self.recording.messages[index];
        self.messages.insert(index);
        self.times
            .extend([sent, ended.min(self.recording.period.end)]);
    }

    fn explain_contradiction(&mut self, violation: &HistoryViolation) {
        let HistoryViolation {
            check,
            sources,
            impossible,
            writer,
            is_minimal,
            reason,
            ..
        } = violation;
        let operations = self.operations;
        let Some(last) = operations.find_by_source(*impossible) else {
            return;
        };

        let all: Vec<usize> = sources
            .iter()
            .filter_map(|&source| operations.find_by_source(source))
            .collect();
        let on_key = operations.list[last]
            .key
            .as_ref()
            .map_or(String::new(), |key| format!(" on key {key}"));

        let claim = match (is_minimal, all.len()) {
            (None, _) => reason.clone().unwrap_or_default(),
            (_, 1) => format!("no order of the operations{on_key} explains this result"),
            (_, count) => {
                format!(
                    "{count} operations{on_key} contradict each other, whatever the other \
                     operations did"
                )
            }
        };

        self.add(0, format!("`{check}` is violated: {claim}."), None);

        // Three operations show an overwritten value. Fewer or many more need the reason of the
        // checker.
        let needs_reason = is_minimal.is_some() && !(3..=MAX_OPERATIONS).contains(&all.len());
        if needs_reason && let Some(reason) = &reason {
            let text =
                format!("The result of the last operation below is impossible, because {reason}.");
            self.add(0, text, None);
        }

        if *is_minimal == Some(false) {
            let text = "Fewer operations may be enough: the search reached its limit.";
            self.add(0, text.to_owned(), None);
        }

        if all.len() > MAX_OPERATIONS {
            let text = format!("These are the last {MAX_OPERATIONS} of the operations:");
            self.add(0, text, None);
        }

        let others: Vec<usize> = all.iter().copied().filter(|&index| index != last).collect();
        let omitted = others.len().saturating_sub(MAX_OPERATIONS - 1);
        let mut listed = others[omitted..].to_vec();
        listed.push(last);
        listed.sort_unstable();

        for index in listed {
            self.explain_operation(index, index == last);
        }

        if let Some(writer) = writer.and_then(|writer| operations.find_by_source(writer)) {
            let text = "The impossible value comes from this operation:";
            self.add(0, text.to_owned(), None);
            self.explain_operation(writer, false);
        }

        self.contradicting = all;
        self.failed_at = match self.is_unread_loss() {
            true => Some(self.recording.period.end),
            false => operations.list[last].end,
        };
    }

    /// True if the violation is a write that the state at the end of the run lacks.
    fn is_unread_loss(&self) -> bool {
        let Some(violation) = &self.operations.violation else {
            return false;
        };

        let last = self.operations.find_by_source(violation.impossible);
        violation.check == ConsistencyPromise::Durability.find_check_name()
            && violation.sources.len() == 1
            && last.is_some_and(|last| self.operations.list[last].written.is_some())
    }

    fn explain_operation(&mut self, index: usize, is_impossible: bool) {
        self.explain_named_operation(index, "", is_impossible);
    }

    /// The first sentence begins with `name`.
    pub(super) fn explain_named_operation(
        &mut self,
        index: usize,
        name: &str,
        is_impossible: bool,
    ) {
        let recording = self.recording;
        let operation = &self.operations.list[index];
        let PlacedOperation { label, origin, .. } = operation;
        let lane = recording.label_lane(operation.lane);
        let period = self.describe_period(operation);
        let actor = if recording.nodes == 0 {
            String::new()
        } else {
            format!(" by {lane}")
        };

        let note = match is_impossible {
            true if self.is_unread_loss() => " This write is lost.",
            true => " This result is impossible.",
            false => "",
        };
        self.add_numbered(
            format!("{name}`{label}`{actor}{period} ({origin}).{note}"),
            Subject::Operation(index),
        );

        self.listed_operations.push(index);
        if recording.has_servers {
            self.explain_exchange(operation);
            return;
        }

        let requests = recording.list_requests(operation);
        if requests.len() > 1 {
            self.explain_requests(&requests, true);
        }

        if let Some(&request) = requests.last() {
            self.highlight_message(request);
        }

        let response = operation
            .return_step
            .and_then(|step| recording.find_received_message(step));
        if let Some((index, _)) = response {
            self.explain_answer(operation, index, is_impossible);
        }
    }

    fn describe_period(&self, operation: &PlacedOperation) -> String {
        let outcome = match operation.outcome {
            Completion::Ok => "",
            Completion::Fail => ", failed",
            Completion::Info => ", without a result",
        };

        let format = |time: SimTime| {
            if self.recording.counts_history_events {
                format!("event {}", time.as_ns())
            } else {
                format_time(time)
            }
        };
        let end = operation
            .end
            .map_or(String::new(), |end| format!(" to {}", format(end)));

        format!(", from {}{end}{outcome}", format(operation.start))
    }

    /// If `is_answered` is true, the caller describes the last request.
    fn explain_requests(&mut self, requests: &[usize], is_answered: bool) {
        let recording = self.recording;
        let unanswered = &requests[..requests.len() - usize::from(is_answered)];
        if unanswered.len() > MAX_REQUESTS {
            self.add(
                2,
                format!(
                    "The client sent {} requests for the operation, among them:",
                    requests.len()
                ),
                None,
            );
            self.mark_as_background(self.sentences.len() - 1);
        }

        for &index in &unanswered[unanswered.len().saturating_sub(MAX_REQUESTS)..] {
            let request = &recording.messages[index];
            let node = recording.label_lane(request.to);
            let at = format_time(request.sent);
            let response = recording
                .find_response(index)
                .map(|response| &recording.messages[response]);

            let result = match (request.delivery, response) {
                (Delivery::Lost { why }, _) => format!("was lost ({why})"),
                (Delivery::Pending, _) => "was not handled".to_owned(),
                (_, None) => "got no response".to_owned(),
                (
                    _,
                    Some(Message {
                        text,
                        delivery: Delivery::Lost { .. },
                        ..
                    }),
                ) => {
                    format!("got the response {}, which was lost", quote(text))
                }
                (_, Some(response)) => format!("got the response {}", quote(&response.text)),
            };

            self.add(
                2,
                format!("The request `{}` to {node} at {at} {result}.", request.kind),
                Some(Subject::Message(index)),
            );
        }
    }

    pub(super) fn explain_state(&mut self, lane: usize, step: usize, key: Option<&Value>) {
        let recording = self.recording;
        let node = recording.label_lane(lane);
        let latest = recording.find_latest_observations(lane, step, key);
        if let Some(last) = latest
            .last()
            .map(|observation| observation.origin.created_in)
        {
            let texts: Vec<String> = latest
                .iter()
                .map(|observation| quote(&observation.text))
                .collect();
            let at = format_time(recording.steps[last].time);
            self.add(
                2,
                format!("{node} had last reported {}, at {at}.", texts.join(" and ")),
                Some(Subject::Step(last)),
            );
        }

        if let Some(leader) = recording.find_newer_leader(lane, recording.steps[step].time) {
            let other = recording.label_lane(leader.lane);
            let since = leader.period.start;
            let is_election = |step: &Step| step.lane == leader.lane && step.time == since;
            let subject = recording
                .steps
                .iter()
                .position(is_election)
                .map(Subject::Step);
            self.add(
                2,
                format!(
                    "{other} had become {} at {}.",
                    describe_role(leader),
                    format_time(since)
                ),
                subject,
            );
        }
    }

    fn explain_chain(&mut self, last: usize) {
        self.explain_chain_with(last, None);
    }

    /// Lists the steps that led to `last`, and the step `also` among them.
    pub(super) fn explain_chain_with(&mut self, last: usize, also: Option<usize>) {
        let recording = self.recording;
        let chain = recording.find_causal_chain(last, self.operations);
        let others = recording.find_other_replies(&chain);
        let mut steps = [&chain[..], &others[..], also.as_slice()].concat();
        steps.sort_unstable();
        steps.dedup();

        for step in steps {
            let Step { time, lane, .. } = &recording.steps[step];
            let node = recording.label_lane(*lane);
            let at = format_time(*time);
            let called = if step == last {
                None
            } else {
                self.operations.find_called_in(step)
            };

            let (text, subject) = match (called, recording.find_received_message(step)) {
                (Some(operation), _) => (
                    format!("{node} called `{}`", operation.call),
                    Subject::Step(step),
                ),
                // The text of a message between a program and a service names the service.
                (None, Some((index, message))) if recording.is_service_message(message) => (
                    format!("{} arrived, for {node}", quote(&message.text)),
                    Subject::Message(index),
                ),
                (None, Some((index, message))) => {
                    let from = recording.label_lane(message.from);
                    let sent = format_time(message.sent);
                    let is_late = message.ended.since(message.sent) > self.estimate_long_latency();
                    let sent = if is_late {
                        format!(", sent at {sent}")
                    } else {
                        String::new()
                    };

                    (
                        format!("{node} received {} from {from}{sent}", quote(&message.text)),
                        Subject::Message(index),
                    )
                }
                (None, None) => (describe_local_step(recording, step), Subject::Step(step)),
            };

            let mut text = format!("At {at}, {text}.");
            let changes = recording.describe_changes(step);
            if !changes.is_empty() && recording.steps[step].kind != "start" {
                text += &format!(" The handler {}.", changes.join(", "));
            }
            self.add(2, text, Some(subject));
        }
    }

    /// Returns four times the median latency of a sample of the messages.
    fn estimate_long_latency(&self) -> SimDuration {
        let messages = &self.recording.messages;
        let sample = messages.iter().step_by(messages.len() / 200 + 1);
        let handled = sample.filter(|message| matches!(message.delivery, Delivery::Handled { .. }));
        let mut latencies: Vec<_> = handled
            .map(|message| message.ended.since(message.sent))
            .collect();
        latencies.sort_unstable();

        latencies
            .get(latencies.len() / 2)
            .map_or(SimDuration::ZERO, |median| *median * 4)
    }

    fn explain_clash(&mut self, check: &CheckResult, violating: usize) {
        let recording = self.recording;
        self.add_claim(check);

        let mut reports = Vec::new();
        for &index in &recording.clashes {
            if index < violating {
                reports.push((index, ""));
            }
        }
        reports.push((violating, " This observation violates the invariant."));

        let first = reports[0].0;
        self.suggest_focus(
            Rank::Origin,
            recording.observations[violating].origin.created_in,
        );

        for (index, note) in reports {
            let other = if index == violating { first } else { violating };
            let observation = &recording.observations[index];
            let step = observation.origin.released_in;
            let Step { time, lane, .. } = recording.steps[step];
            let node = recording.label_lane(lane);
            let text = quote_against(&observation.text, Some(&recording.observations[other].text));
            let time = format_time(time);

            // A server that ends reports nothing, and the claim already says how it has ended.
            let sentence = if recording.has_servers && check.name == PROGRAM_CHECK {
                format!("This happened on {node} at {time}.")
            } else {
                format!("{node} reported {text} at {time}.{note}")
            };
            self.add_numbered(sentence, Subject::Step(step));

            // Nothing but timers drives a single host without clients.
            if !recording.has_servers || recording.nodes > 1 || !self.operations.list.is_empty() {
                self.explain_chain(observation.origin.created_in);
            }
        }

        self.explain_unequal_states([first, violating]);
    }

    /// Nodes report no leases, so no observation violates the check. The last step of one of the two
    /// `nodes` does.
    fn explain_leases(&mut self, check: &CheckResult, nodes: &[NodeId]) {
        let recording = self.recording;
        self.add_claim(check);

        let is_of_nodes = |step: &Step| nodes.iter().any(|node| node.index() == step.lane);
        let Some(last) = recording.steps.iter().rposition(is_of_nodes) else {
            return;
        };
        let lane = recording.steps[last].lane;

        let describe = |step: usize| {
            let Step { time, lane, .. } = recording.steps[step];
            let role = recording
                .find_role(lane, time)
                .map_or(String::new(), |role| format!(" as {}", describe_role(role)));
            format!("{role} at {}", format_time(time))
        };

        // Only a message from another node can renew a lease.
        let is_contact =
            |step: &Step| is_of_nodes(step) && step.lane != lane && step.kind == "message";
        if let Some(step) = recording.steps.iter().rposition(is_contact) {
            let node = recording.label_lane(recording.steps[step].lane);
            let text = format!(
                "{node} last received a message from a node{}.",
                describe(step)
            );
            self.add_numbered(text, Subject::Step(step));
            self.explain_chain(step);
        }

        let node = recording.label_lane(lane);
        let text = format!(
            "{node} handled an event{}. This step violates the invariant.",
            describe(last)
        );
        self.add_numbered(text, Subject::Step(last));
        self.suggest_focus(Rank::Origin, last);

        // The voters of the election should have waited for the end of the lease.
        let chain = recording.find_causal_chain(last, self.operations);
        let election = recording.observations.iter().rfind(|observation| {
            matches!(
                observation.meaning,
                ObservationMeaning::Role(Role::Leader, _)
            ) && recording.find_observer(observation) == lane
        });
        let election = election.map(|observation| observation.origin.created_in);
        if let Some(election) = election.filter(|election| !chain.contains(election)) {
            self.explain_chain(election);
        }
        self.explain_chain(last);
    }

    /// The claim says which assertion has failed. The cause has no node if the host is a client.
    fn explain_assertion(&mut self, check: &CheckResult, cause: Option<&Cause>) {
        let recording = self.recording;
        self.add_claim(check);
        if cause.is_some_and(|cause| cause.precedes_run) {
            return;
        }

        let lane = cause
            .and_then(|cause| cause.nodes.first())
            .map(|node| node.index());
        let is_failing = |step: &Step| {
            Some(step.time) == check.at
                && lane.map_or(step.lane >= recording.nodes, |lane| step.lane == lane)
        };
        let Some(step) = recording.steps.iter().rposition(is_failing) else {
            return;
        };

        let Step { time, lane, .. } = recording.steps[step];
        let text = format!(
            "This happened on {} at {}.",
            recording.label_lane(lane),
            format_time(time)
        );
        self.add_numbered(text, Subject::Step(step));
        self.suggest_focus(Rank::Origin, step);
        self.explain_chain(step);
    }

    fn explain_panic(&mut self, check: &CheckResult, has_failing_step: bool) {
        let recording = self.recording;
        self.add(
            0,
            format!(
                "The run panicked: {}.",
                shorten_message(remove_time_prefix(check))
            ),
            None,
        );

        let last = recording.steps.len().checked_sub(1);
        let Some(last) = last.filter(|_| has_failing_step) else {
            return;
        };

        let Step { time, lane, .. } = recording.steps[last];
        let role = recording
            .find_role(lane, time)
            .map_or(String::new(), |role| format!(" as {}", describe_role(role)));
        let text = format!(
            "The last handler ran on {}{role}, at {}.",
            recording.label_lane(lane),
            format_time(time)
        );

        self.add_numbered(text, Subject::Step(last));
        self.suggest_focus(Rank::Origin, last);
        self.explain_state(lane, last, None);
        self.explain_chain(last);
    }

    /// Checks such as liveness and convergence fail because of missing events, so no step violates
    /// them.
    fn explain_final_state(&mut self, check: &CheckResult) {
        let recording = self.recording;
        let operations = &self.operations.list;
        self.add_claim(check);

        let first = self.sentences.len();
        let mut since = recording.period.start;
        if check.name == LIVENESS {
            let is_unanswered = |index: &usize| operations[*index].outcome == Completion::Info;
            let unanswered = || (0..operations.len()).filter(is_unanswered);
            let failed_at = self.failed_at.unwrap_or(recording.period.end);
            let timed_out = unanswered().rfind(|&index| {
                let end = operations[index].end;
                end.is_some_and(|end| end <= failed_at && end < recording.period.end)
            });

            if let Some(index) = timed_out.or_else(|| unanswered().next()) {
                let operation = &operations[index];
                let client = recording.label_lane(operation.lane);
                let period = self.describe_period(operation);
                self.add_numbered(
                    format!("`{}` by {client}{period}.", operation.label),
                    Subject::Operation(index),
                );
                self.explain_requests(&recording.list_requests(operation), false);
                since = operation.start;
            }
        }

        let mut silent = Vec::new();
        for lane in 0..recording.nodes.min(MAX_NODES) {
            self.explain_final_state_of_node(lane, since, &mut silent);
        }

        // The message of the check has the wait, and the state of the nodes that matter.
        if [LIVENESS, CONVERGENCE.name].contains(&check.name) && !recording.has_servers {
            self.mark_as_background(first);
        }
        self.name_silent_nodes(&silent, since);

        // These steps show the effect of the failure, so its history must not begin with them.
        self.steps.clear();
    }

    fn explain_final_state_of_node(
        &mut self,
        lane: usize,
        since: SimTime,
        silent: &mut Vec<usize>,
    ) {
        let recording = self.recording;
        let at = self.failed_at.unwrap_or(recording.period.end);
        let Some(last) = recording
            .steps
            .iter()
            .rposition(|step| step.lane == lane && step.time <= at)
        else {
            return;
        };

        let has_crashed = recording.steps[last].kind == "crash";
        let status = if has_crashed {
            "crashed".to_owned()
        } else if let Some(role) = recording.find_role(lane, at) {
            let start = format_time(role.period.start);
            format!("{}, since {start}", describe_role(role))
        } else {
            "running".to_owned()
        };
        let node = recording.label_lane(lane);
        self.add(1, format!("At the end, {node} is {status}."), None);

        if let Some(observation) = recording.find_latest_observations(lane, last, None).last() {
            let step = observation.origin.released_in;
            let text = quote(&observation.text);
            let time = format_time(recording.steps[step].time);
            self.add(
                2,
                format!("{node} had last reported {text}, at {time}."),
                Some(Subject::Step(step)),
            );
        }

        // For other nodes, the list of their handlers says more.
        if !has_crashed && recording.has_servers {
            self.explain_sent_messages(2, lane, since, at, silent);
        }
    }

    fn list_final_messages(&mut self) {
        let period = &self.recording.period;
        let since = SimTime::from_ns(period.end.as_ns().saturating_sub(FINAL_PERIOD.as_ns()))
            .max(period.start);

        self.add(0, "Messages at the end of the run:".to_owned(), None);
        let mut silent = Vec::new();
        for lane in 0..self.recording.nodes.min(MAX_NODES) {
            self.explain_sent_messages(1, lane, since, period.end, &mut silent);
        }
        self.name_silent_nodes(&silent, since);
    }

    fn name_silent_nodes(&mut self, lanes: &[usize], since: SimTime) {
        if lanes.is_empty() {
            return;
        }

        let nodes = lanes.iter().map(|&lane| self.recording.label_lane(lane));
        let nodes = nodes.collect::<Vec<_>>().join(", ");
        let since = format_time(since);
        self.add(
            1,
            format!("Since {since}, {nodes} sent no message to other nodes."),
            None,
        );
    }

    /// Counts the messages that a node sent to other nodes from `since` to `at`, and quotes the last.
    /// A node without a message is added to `silent`.
    fn explain_sent_messages(
        &mut self,
        depth: usize,
        lane: usize,
        since: SimTime,
        at: SimTime,
        silent: &mut Vec<usize>,
    ) {
        let recording = self.recording;
        let node = recording.label_lane(lane);

        // Maps each kind of message to the number of sent messages, and to the last one.
        let mut kinds: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for (index, message) in recording.messages.iter().enumerate() {
            if message.from == lane
                && message.request.is_none()
                && (since..=at).contains(&message.sent)
            {
                let entry = kinds.entry(&message.kind).or_default();
                *entry = (entry.0 + 1, index);
            }
        }

        let Some(last) = kinds.values().map(|(_, last)| *last).max() else {
            silent.push(lane);
            return;
        };

        let counts: Vec<String> = kinds
            .iter()
            .map(|(kind, (count, _))| format!("{count} `{kind}`"))
            .collect();
        let text = format!(
            "Since {}, {node} has sent {} to other nodes. The last was {}.",
            format_time(since),
            counts.join(", "),
            quote(&recording.messages[last].text)
        );
        self.add(depth, text, Some(Subject::Message(last)));
    }

    /// Prefers faults that are active at the failure, and then the latest ones.
    fn list_faults(&mut self) {
        let faults = &self.recording.faults;
        let at = self.failed_at.unwrap_or(SimTime::MAX);
        let count = faults.partition_point(|fault| fault.period.start <= at);
        let mut listed: Vec<usize> = (0..count).collect();
        listed.sort_indirectly_by_key(|&index| faults[index].period.end.min(at));
        listed.drain(..count.saturating_sub(MAX_FAULTS));

        let earlier = self.blamed_fault.filter(|blamed| !listed.contains(blamed));
        listed.extend(earlier);
        listed.sort_unstable();

        let heading = match count {
            0 => return,
            1..=MAX_FAULTS => "Faults before the failure:".to_owned(),
            _ if earlier.is_some() => {
                format!("That fault, and the last {MAX_FAULTS} of {count} before the failure:")
            }
            _ => format!("The last {MAX_FAULTS} of {count} faults before the failure:"),
        };

        self.add(0, heading, None);

        // A fault that hits several nodes at once takes one sentence.
        for together in listed.chunk_by(|&one, &other| faults[one].period == faults[other].period) {
            let texts = together.iter().map(|&index| faults[index].text.as_str());
            let text = texts.collect::<Vec<_>>().join("; ");

            let index = together[0];
            let period = &faults[index].period;
            let start = format_time(period.start);
            let period = match period.end {
                end if end == period.start => format!("At {start}"),
                end if end > at => format!("Since {start}"),
                end if format_time(end) == start => {
                    format!("At {start}, for {}", end.since(period.start))
                }
                end => format!("From {start} to {}", format_time(end)),
            };
            self.add(1, format!("{period}: {text}."), Some(Subject::Fault(index)));
        }
    }

    /// Overloaded links stall a correct protocol too.
    fn name_busy_links(&mut self, outcome: &Outcome) {
        let queued = outcome.counters.messages_queued;
        let sent = outcome.counters.messages_sent;

        if queued * 100 > sent * MAX_PERCENT_OF_QUEUED_MESSAGES {
            let text = format!(
                "{queued} of {sent} messages waited for bandwidth, so the links may be overloaded."
            );
            self.add(0, text, None);
        }
    }
}

fn is_of_calm_phase(check: &CheckResult) -> bool {
    HEALTH_CHECKS.iter().any(|own| own.name == check.name)
}

fn describe_local_step(recording: &Recording, step: usize) -> String {
    let Step {
        lane,
        kind,
        text,
        is_restart,
        ..
    } = &recording.steps[step];
    let node = recording.label_lane(*lane);

    match *kind {
        // Only the timers of a protocol have names that its author knows.
        "timer" if *lane >= recording.nodes || recording.has_servers => {
            format!("a timer of {node} fired")
        }
        "timer" => format!("the timer {} of {node} fired", quote(text)),
        "durable" => format!("a sync of {node} ended"),
        "start" if *is_restart => format!("{node} restarted"),
        "start" => format!("{node} started"),
        "admin" => format!("{node} received the admin command {}", quote(text)),
        _ => format!("{node} had a {kind} event: {text}"),
    }
}

pub(super) fn describe_role(period: &RolePeriod) -> String {
    let role = period.name_role();
    if period.term.is_empty() {
        role.to_owned()
    } else {
        format!("{role} in {}", period.term)
    }
}

fn remove_time_prefix(check: &CheckResult) -> &str {
    let detail = check.detail.as_deref().unwrap_or("no detail");
    check
        .message_after_time()
        .unwrap_or(detail)
        .trim_end_matches('.')
}

pub(super) fn quote(text: &str) -> String {
    format!("`{}`", fit_text(text, MAX_QUOTED_CHARACTERS))
}

/// If the text is too long, quotes the fields in which it differs from `other`.
pub(super) fn quote_against(text: &str, other: Option<&str>) -> String {
    format!(
        "`{}`",
        fit_difference(text, other.unwrap_or(text), MAX_QUOTED_CHARACTERS)
    )
}

/// Rounds down to microseconds, so that `replay --from` with this time prints the event.
pub(super) fn format_time(time: SimTime) -> String {
    let text = format!(
        "{}.{:06}",
        time.as_ns() / 1_000_000_000,
        time.as_ns() % 1_000_000_000 / 1_000
    );
    format!("{}s", text.trim_end_matches('0').trim_end_matches('.'))
}
