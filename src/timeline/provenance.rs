//! Follows the entry, key or other subject of a failure through the nodes that held it.
//!
//! The messages before a violation rarely show its cause if the state was damaged earlier. The
//! history of the subject does: where it was created, copied, dropped, overwritten or applied again.
//! Each rule below reports steps with a rank, and the explanation keeps those with the highest ranks.

use std::collections::{BTreeMap, BTreeSet};

use super::explanation::{Explanation, Subject, format_time, quote, quote_against};
use super::operations::Operations;
use super::recording::{Recording, Step};
use super::states::{Change, EntryHolders, Group, Part};
use super::topic::{FollowedKey, Topic};
use crate::base::SortIndirectly;
use crate::monitor::{ObservationMeaning, Role};

const MAX_STEPS: usize = 10;
/// Further damage is usually the same loss on other nodes.
const MAX_DAMAGING_STEPS: usize = 2;
const MAX_EFFECTS_OF_STEP: usize = 3;
const MAX_FAULTS_OF_STEP: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// Another node stores or applies what an earlier step has created.
    Copy,
    /// An election, a snapshot, or a copy on a node that takes part in the violation.
    Context,
    /// A value is created or committed.
    Origin,
    /// A value is dropped, overwritten or applied again. The explanation quotes the message and names
    /// the faults.
    Damage,
    /// The deed of a node contradicts its report or its response. The explanation begins with it.
    Cause,
}

struct Finding {
    rank: Rank,
    /// Each effect continues a sentence about the node, as in `dropped entry 3`.
    effects: Vec<String>,
}

pub(super) struct Provenance<'a> {
    pub(super) recording: &'a Recording,
    operations: &'a Operations,
    /// The step of the failure.
    pub(super) last_step: usize,
    /// The lanes that the explanation of the violation mentions.
    pub(super) involved: BTreeSet<usize>,
    findings: BTreeMap<usize, Finding>,
    damaging_steps: BTreeSet<usize>,
    /// The first step with [`Rank::Cause`], and its effect.
    cause: Option<(usize, String)>,
}

impl Explanation<'_> {
    /// Without a topic, the history contains the restarts that lost state, or else the state of the
    /// node `reporter`.
    pub(super) fn explain_provenance(&mut self, mut topic: Option<Topic>, reporter: Option<usize>) {
        let recording = self.recording;
        let count = recording
            .steps
            .partition_point(|step| Some(step.time) <= self.failed_at);
        let Some(last_step) = count.checked_sub(1) else {
            return;
        };

        let lanes = self.steps.iter().map(|&step| recording.steps[step].lane);
        let mut provenance = Provenance {
            recording,
            operations: self.operations,
            last_step,
            involved: lanes.collect(),
            findings: BTreeMap::new(),
            damaging_steps: BTreeSet::new(),
            cause: None,
        };

        if let Some(Topic::Stall(_) | Topic::Recovery(_) | Topic::Election(_)) = topic {
            provenance.involved.extend(0..recording.nodes);
        }

        let first_step = self.steps.first().copied().unwrap_or(0);
        let has_restarts = !matches!(
            topic,
            Some(Topic::LostPart(..) | Topic::Recovery(_) | Topic::Journal(_) | Topic::Election(_))
        ) && provenance.follow_restarts(topic.as_ref(), first_step);
        if topic.is_none() && !has_restarts {
            topic = reporter.map(Topic::Node);
        }

        match &topic {
            Some(Topic::Entry { lane, group, index }) => {
                provenance.follow_entry(*lane, *group, *index);
            }
            Some(Topic::Key(key)) => provenance.follow_key(key),
            Some(Topic::DivergentKey { key, lanes, step }) => {
                provenance.follow_divergent_key(*key, lanes, *step);
            }
            Some(Topic::Subject(subject)) => provenance.follow_subject(subject),
            Some(Topic::LostPart(lane, part)) => provenance.follow_final_loss(*lane, *part),
            Some(Topic::Node(lane)) => provenance.follow_node(*lane),
            Some(Topic::Election(step)) => provenance.follow_needless_election(*step),
            Some(Topic::Journal(lane)) => provenance.follow_last_compaction(*lane),
            Some(Topic::Stall(since) | Topic::Recovery(since)) => provenance.follow_stall(*since),
            None => {}
        }

        if let Some(Topic::Entry { lane, .. } | Topic::Node(lane)) = topic {
            provenance.follow_recent_rewrite(lane, first_step);
        }
        if let Some(reading) = self.reading {
            provenance.follow_reading(reading);
        }
        if recording.unequal_states.is_some() {
            provenance.follow_changes_by_timers();
        }

        if let Some((step, effect)) = &provenance.cause {
            let text = format!("Likely cause: at {}", self.describe_finding(*step, effect));
            self.add(0, text, Some(Subject::Step(*step)));
            self.suggest_focus(Rank::Cause, *step);

            // The cause follows the claim, whose details keep their place.
            let place = self
                .sentences
                .iter()
                .skip(1)
                .take_while(|sentence| sentence.depth > 0 && sentence.number.is_none())
                .count();
            self.sentences[1 + place..].rotate_right(1);

            provenance
                .findings
                .retain(|_, finding| finding.rank > Rank::Copy);
        }

        let subject = match &topic {
            Some(Topic::Subject(subject)) => Some(subject.clone()),
            _ => None,
        };
        let heading = match (
            topic.map(|topic| topic.format_name(recording)),
            has_restarts,
        ) {
            _ if provenance.findings.is_empty() => return,
            (Some(name), true) => format!("History of {name}, and of state that a restart lost:"),
            (Some(name), false) => format!("History of {name}:"),
            (None, _) => "History of state that a restart lost:".to_owned(),
        };
        self.add(0, heading, None);
        self.list_findings(provenance.findings);

        if let Some(subject) = subject {
            let mut steps = recording.list_steps_of_subject(&subject);
            steps.retain(|&step| step <= last_step);
            self.list_distinct_steps(format!("The handlers of {subject}:"), &steps);
        }
    }

    fn list_findings(&mut self, findings: BTreeMap<usize, Finding>) {
        let mut findings: Vec<_> = findings.into_iter().collect();
        findings.sort_indirectly_by_key(|(step, finding)| (finding.rank, *step));
        let omitted = findings.len().saturating_sub(MAX_STEPS);
        findings.drain(..omitted);
        findings.sort_indirectly_by_key(|(step, _)| *step);

        for (step, finding) in findings {
            let text = format!(
                "At {}",
                self.describe_finding(step, &finding.effects.join(", and "))
            );
            self.add(1, text, Some(Subject::Step(step)));

            if finding.rank >= Rank::Damage {
                self.suggest_focus(Rank::Damage, step);
                self.quote_message_of_step(step);
                self.list_faults_of_step(step);
            }
        }

        let first = self.sentences.len();
        match omitted {
            0 => {}
            1 => self.add(1, "1 less important step is omitted.".to_owned(), None),
            _ => self.add(
                1,
                format!("{omitted} less important steps are omitted."),
                None,
            ),
        }
        self.mark_as_background(first);
    }

    fn describe_finding(&self, step: usize, effects: &str) -> String {
        let time = format_time(self.recording.steps[step].time);
        let node = self.recording.label_lane(self.recording.steps[step].lane);

        match self.describe_trigger(step) {
            Some(trigger) => format!("{time}, {node} {trigger}, and {effects}."),
            None => format!("{time}, {node} {effects}."),
        }
    }

    pub(super) fn describe_trigger(&self, step: usize) -> Option<String> {
        let recording = self.recording;
        if let Some((_, message)) = recording.find_received_message(step) {
            let from = recording.label_lane(message.from);
            return Some(format!("received `{}` from {from}", message.kind));
        }

        let step = &recording.steps[step];
        Some(match step.kind {
            "timer" => format!("handled the timer {}", quote(&step.text)),
            "durable" => "handled the end of a sync".to_owned(),
            "start" if step.is_restart => "restarted".to_owned(),
            "start" => "started".to_owned(),
            "admin" => format!("received the admin command {}", quote(&step.text)),
            _ => return None,
        })
    }

    fn quote_message_of_step(&mut self, step: usize) {
        if let Some((index, message)) = self.recording.find_received_message(step) {
            let sent = format_time(message.sent);
            let text = format!("The message was {}, sent at {sent}.", quote(&message.text));
            self.add(2, text, Some(Subject::Message(index)));
        }
    }

    /// Names the faults of the node at the step, and those that affected its message on the way.
    fn list_faults_of_step(&mut self, step: usize) {
        let recording = self.recording;
        let Step { time, lane, .. } = recording.steps[step];
        let message = recording
            .find_received_message(step)
            .map(|(_, message)| message);
        let (from, since) = match message {
            Some(message) => (message.from, message.sent),
            None if recording.steps[step].is_restart => {
                let crash = recording.find_crash_before(step);
                (
                    lane,
                    crash.map_or(time, |crash| recording.steps[crash].time),
                )
            }
            None => (lane, time),
        };

        let mut faults = Vec::new();
        for (index, fault) in recording.faults.iter().enumerate() {
            let is_at_node = fault.lanes.contains(&lane) || fault.lanes.contains(&from);
            let is_on_link = fault.link.is_some_and(|link| {
                [link.from, link.to].map(|end| recording.find_lane(end)) == [from, lane]
            });

            let has_link = fault
                .link_ends
                .as_ref()
                .is_some_and(|[senders, receivers]| {
                    let has = |lanes: &[usize], end: usize| {
                        end < recording.nodes && (lanes.is_empty() || lanes.contains(&end))
                    };
                    message.is_some() && has(senders, from) && has(receivers, lane)
                });

            let is_active = fault.period.start <= time && fault.period.end >= since;
            if (is_at_node || is_on_link || has_link) && is_active {
                faults.push(index);
            }
        }

        faults.drain(..faults.len().saturating_sub(MAX_FAULTS_OF_STEP));
        if let Some(&last) = faults.last() {
            let texts: Vec<&str> = faults
                .iter()
                .map(|&index| recording.faults[index].text.as_str())
                .collect();
            let text = format!("Faults at this step: {}.", texts.join("; "));
            self.add(2, text, Some(Subject::Fault(last)));
        }
    }
}

impl<'a> Provenance<'a> {
    pub(super) fn add(&mut self, step: usize, rank: Rank, effect: String) {
        if rank == Rank::Cause && self.cause.as_ref().is_none_or(|(first, _)| step < *first) {
            self.cause = Some((step, effect.clone()));
        }

        let finding = self.findings.entry(step).or_insert(Finding {
            rank,
            effects: Vec::new(),
        });

        finding.rank = finding.rank.max(rank);
        if finding.effects.len() < MAX_EFFECTS_OF_STEP && !finding.effects.contains(&effect) {
            finding.effects.push(effect);
        }
    }

    pub(super) fn add_change(&mut self, change: &Change, rank: Rank) {
        if rank > Rank::Copy
            && let Some(effect) = self.recording.describe_false_report(change)
        {
            return self.add(change.step, Rank::Cause, effect);
        }

        let name = change.part.format_name();
        let old_text = self.recording.states.find_old_value(change);
        let new_text = change.value.as_deref();
        let old = old_text.map(|text| quote_against(text, new_text));
        let new = new_text.map(|text| quote_against(text, old_text));
        let is_restart = self.recording.steps[change.step].is_restart;

        let effect = match (change.part, old, new) {
            (Part::Record(..), Some(old), _) if is_restart => format!("had lost the record {old}"),
            (Part::Record(..), _, Some(new)) => format!("wrote the record {new}"),
            (_, Some(old), Some(new)) if is_restart => format!("had {name} {new} instead of {old}"),
            (_, Some(old), None) if is_restart => format!("had lost {name}, {old}"),
            (_, None, Some(new)) if is_restart => format!("recovered {name}, {new}"),
            (Part::Snapshot(_), None, Some(new)) => format!("installed a {name} {new}"),
            (Part::Snapshot(_), Some(old), Some(new)) => {
                format!("replaced its {name} {old} by one {new}")
            }
            (Part::Entry(..), None, Some(new)) => format!("stored {new} as {name}"),
            (Part::Entry(..), Some(old), Some(new)) => {
                format!("overwrote {name}, {old}, with {new}")
            }
            (_, None, Some(new)) => format!("set {name} to {new}"),
            (_, Some(old), Some(new)) => format!("changed {name} from {old} to {new}"),
            (_, Some(old), None) => format!("dropped {name}, {old}"),
            (_, None, None) => return,
        };
        self.add(change.step, rank, effect);
    }

    /// Only the first damaging steps get the highest rank.
    pub(super) fn rank_damage(&mut self, step: usize) -> Rank {
        if self.damaging_steps.len() < MAX_DAMAGING_STEPS {
            self.damaging_steps.insert(step);
        }

        if self.damaging_steps.contains(&step) {
            Rank::Damage
        } else {
            Rank::Context
        }
    }

    pub(super) fn rank_copy(&self, lane: usize) -> Rank {
        if self.involved.contains(&lane) {
            Rank::Context
        } else {
            Rank::Copy
        }
    }

    pub(super) fn list_changes(&self) -> &'a [Change] {
        let changes = &self.recording.states.changes;
        &changes[..changes.partition_point(|change| change.step <= self.last_step)]
    }

    /// `peer` is a node of the group whose log has the entry.
    fn follow_entry(&mut self, peer: usize, group: Group, index: u64) {
        let recording = self.recording;
        let part = Part::Entry(group, index);
        let is_of_entry = |change: &&Change| {
            change.part == part
                && !change.is_compacted
                && recording.are_in_same_group([peer, change.lane])
        };
        let changes: Vec<&Change> = self.list_changes().iter().filter(is_of_entry).collect();
        let Some(first_step) = changes.first().map(|change| change.step) else {
            return;
        };

        // Within a step, an election precedes the changes of the entry, and a commit follows them.
        let holders = EntryHolders::new(&recording.states, group, index);
        self.follow_elections(first_step, peer, &holders);

        let mut values = BTreeSet::new();
        for change in changes {
            let is_new = change.value.is_some() && values.insert(&change.value);
            let rank = match change.previous {
                Some(_) => self.rank_damage(change.step),
                None => self.rank_copy(change.lane),
            };
            self.add_change(change, if is_new { rank.max(Rank::Origin) } else { rank });

            if is_new && recording.steps[change.step].is_restart {
                self.follow_recovered_value(change);
            }
        }

        self.follow_repeated_appends(peer, group, index);
        self.follow_commits(peer, group, index, &holders);
        self.follow_skips(peer, group, index);
        self.follow_snapshots(first_step, group, index);
        self.follow_disk_faults(first_step);
    }

    /// A crash can discard the report of a write that then survives on the disk. Only its record shows
    /// where the value came from.
    fn follow_recovered_value(&mut self, recovered: &Change) {
        let value = recovered.content().unwrap_or_default();

        let is_source = |change: &&Change| {
            change.lane == recovered.lane
                && change.step < recovered.step
                && matches!(change.part, Part::Record(..))
                && change
                    .value
                    .as_ref()
                    .is_some_and(|record| record.contains(value))
        };

        if let Some(record) = self.list_changes().iter().rfind(is_source) {
            let rank = self.rank_damage(record.step);
            self.add_change(record, rank);
        }
    }

    /// A node that truncates its log and appends the same entry again has no net change.
    fn follow_repeated_appends(&mut self, peer: usize, group: Group, index: u64) {
        let recording = self.recording;
        let part = Part::Entry(group, index);

        for observation in &recording.observations {
            let step = observation.origin.created_in;
            let Step {
                lane, is_restart, ..
            } = recording.steps[step];
            let is_append = observation
                .event
                .is_some_and(|event| event.ends_log_with(index));
            if !is_append || observation.group != group || is_restart || step > self.last_step {
                continue;
            }

            // After a snapshot, a node reports the rest of its log again.
            let is_cause = |change: &Change| [part, Part::Snapshot(group)].contains(&change.part);
            let changes = recording.states.list_changes_of_step(step);
            if recording.are_in_same_group([peer, lane]) && !changes.iter().any(is_cause) {
                let name = part.format_name();
                let rank = self.rank_damage(step);
                self.add(
                    step,
                    rank,
                    format!("truncated its log at {name}, and stored it again"),
                );
            }
        }
    }

    /// Reports the step at which the node `lane` went past the entry without applying it, and the
    /// step that had left its state machine before the entry.
    fn follow_skips(&mut self, lane: usize, group: Group, index: u64) {
        let recording = self.recording;
        let name = Part::Entry(group, index).format_name();
        let mut previous = None;

        for observation in &recording.observations {
            let step = observation.origin.created_in;
            let is_own = recording.steps[step].lane == lane && observation.group == group;
            let Some(event) = observation
                .event
                .filter(|_| is_own && step <= self.last_step)
            else {
                continue;
            };
            let Some(applied) = event.find_applied_index() else {
                continue;
            };

            if let Some((before, earlier)) = previous.replace((applied, step))
                && before < index
                && event.skips_entry(index)
            {
                let rank = if recording.steps[earlier].is_restart {
                    self.rank_damage(earlier)
                } else {
                    Rank::Context
                };
                self.add(earlier, rank, format!("left {name} unapplied"));
                self.add(
                    step,
                    Rank::Origin,
                    format!("applied entry {applied} without {name}"),
                );
            }
        }
    }

    /// A snapshot replaces entries and the state machine without a step for each entry.
    fn follow_snapshots(&mut self, first_step: usize, group: Group, index: u64) {
        let changes = self.list_changes();
        let mut lanes = self.involved.clone();

        for change in changes.iter().rev() {
            if change.part != Part::Snapshot(group)
                || change.step < first_step
                || !self.involved.contains(&change.lane)
            {
                continue;
            }

            let covered = change
                .previous
                .is_some_and(|old| changes[old].version >= index);
            let covers = change.version >= index;
            let is_latest = lanes.remove(&change.lane);

            if covered && !covers {
                let rank = self.rank_damage(change.step);
                self.add_change(change, rank);
            } else if is_latest || (covers && !covered) {
                self.add_change(change, Rank::Context);
            }
        }
    }

    /// A compaction changes the log in memory, and the node reports nothing about it.
    fn follow_recent_rewrite(&mut self, lane: usize, first_step: usize) {
        let recording = self.recording;
        let is_recent = |step: &usize| {
            (first_step..=self.last_step).contains(step) && recording.steps[*step].lane == lane
        };

        let mut rewrites = recording.states.rewrites.iter().map(|(step, _)| *step);
        if let Some(step) = rewrites.rfind(is_recent) {
            self.add(step, Rank::Context, "compacted its journal".to_owned());
        }
    }

    /// A node reports nothing about a write that fails, so no change of its state shows the fault.
    pub(super) fn follow_disk_faults(&mut self, first_step: usize) {
        let mut lanes = self.involved.clone();
        for step in first_step..=self.last_step {
            let Step { kind, lane, .. } = self.recording.steps[step];
            if kind == "disk" && lanes.remove(&lane) {
                self.add_disk_fault(step, Rank::Context);
            }
        }
    }

    pub(super) fn add_disk_fault(&mut self, fault: usize, rank: Rank) {
        let steps = &self.recording.steps;
        let effect = format!("had a disk fault: {}", steps[fault].text);

        // The handler of a failed sync runs in the same event.
        let is_handler = |next: &Step| next.event == steps[fault].event && next.kind == "durable";
        let has_handler = steps.get(fault + 1).is_some_and(is_handler);
        self.add(fault + usize::from(has_handler), rank, effect);
    }

    /// Reports the first commit of each value of the entry.
    fn follow_commits(&mut self, peer: usize, group: Group, index: u64, holders: &EntryHolders) {
        let recording = self.recording;
        let mut leaderships = BTreeSet::new();
        let mut values = BTreeSet::new();

        for observation in &recording.observations {
            let step = observation.origin.created_in;
            let lane = recording.steps[step].lane;
            let Some(event) = observation.event else {
                continue;
            };
            if step > self.last_step || observation.group != group || !event.commits_entry(index) {
                continue;
            }

            let is_first_of_leader = match event.find_term_of_commit() {
                Some(term) => leaderships.insert((lane, term)),
                None => true,
            };

            if is_first_of_leader
                && recording.are_in_same_group([peer, lane])
                && (values.is_empty() || !holders.is_in_snapshot(lane, step))
                && values.insert(holders.read_entry(lane, step))
            {
                let effect = format!("committed {}", holders.part.format_name());
                self.add(step, Rank::Origin, effect);
                self.follow_acknowledgement(step, holders);
            }
        }
    }

    /// Reports the reply that has caused the step `commit`, if its sender had stored nothing for the
    /// entry. A crash of the sender then loses the entry without a trace.
    fn follow_acknowledgement(&mut self, commit: usize, holders: &EntryHolders) {
        let recording = self.recording;
        let Some((_, reply)) = recording.find_received_message(commit) else {
            return;
        };
        let Some(sent) = reply.origin.map(|origin| origin.released_in) else {
            return;
        };

        let is_missing = holders.read_entry(reply.from, sent).is_none()
            && !holders.is_in_snapshot(reply.from, sent);
        if is_missing
            && reply.from < recording.nodes
            && recording.are_in_same_group([reply.from, reply.to])
        {
            let name = holders.part.format_name();
            let effect = format!("sent {} before it had stored {name}", quote(&reply.text));
            self.add(sent, Rank::Origin, effect);
        }
    }

    /// An election decides which value of the entry survives.
    fn follow_elections(&mut self, first_step: usize, peer: usize, holders: &EntryHolders) {
        let recording = self.recording;
        let mut previous = None;

        for observation in &recording.observations {
            let step = observation.origin.created_in;
            let lane = recording.steps[step].lane;
            let ObservationMeaning::Role(Role::Leader, term) = &observation.meaning else {
                continue;
            };
            if !(first_step..=self.last_step).contains(&step)
                || !recording.are_in_same_group([peer, lane])
            {
                continue;
            }

            // The step of the election can already store a new value.
            let before = step.saturating_sub(1);
            if holders.is_in_snapshot(lane, before) {
                continue;
            }

            let held = holders.read_entry(lane, before);
            if previous.replace(held) == Some(held) && !self.involved.contains(&lane) {
                continue;
            }

            let effect = match held {
                Some(held) => format!("became leader in {term} with {}", quote(held)),
                None => format!(
                    "became leader in {term} without {}",
                    holders.part.format_name()
                ),
            };

            self.add(step, Rank::Context, effect);
            self.follow_votes(step, holders, held);
        }
    }

    /// Reports the voters that held another value of the entry than the new leader.
    fn follow_votes(&mut self, election: usize, holders: &EntryHolders, of_leader: Option<&str>) {
        let recording = self.recording;
        let chain = recording.find_causal_chain(election, self.operations);
        let mut replies = recording.find_other_replies(&chain);
        replies.push(election);

        for step in replies {
            let Some((_, reply)) = recording.find_received_message(step) else {
                continue;
            };
            let Some(origin) = reply.origin else {
                continue;
            };

            let held = holders.read_entry(reply.from, origin.created_in);
            if let Some(held) = held.filter(|held| Some(*held) != of_leader) {
                let effect = format!("sent {} while it held {}", quote(&reply.text), quote(held));
                self.add(origin.created_in, Rank::Context, effect);
            }
        }
    }

    /// An assertion can be about any part of the state, so the last change of each kind of part counts.
    fn follow_node(&mut self, lane: usize) {
        let mut kinds = BTreeSet::new();
        for change in self.list_changes().iter().rev() {
            let kind = match change.part {
                _ if change.lane != lane || change.is_compacted => continue,
                Part::Status | Part::Key(_) | Part::Record(..) => continue,
                Part::Entry(group, _) => Part::Entry(group, 0),
                Part::Promise(group, _) => Part::Promise(group, 0),
                Part::Register(_) => Part::Register(0),
                part => part,
            };

            if kinds.insert(kind) {
                self.add_change(change, Rank::Context);
            }
        }

        let is_start = |step: &Step| step.lane == lane && step.kind == "start";
        let start = self.recording.steps.iter().rposition(is_start);
        self.follow_disk_faults(start.unwrap_or(0));
    }

    fn follow_key(&mut self, key: &FollowedKey) {
        let has_values = self.follow_values(key);
        let has_copies = self.follow_writes(key, |part| matches!(part, Part::Entry(..)))
            || self.follow_writes(key, |part| matches!(part, Part::Record(..)));

        if !has_values {
            self.follow_observations(key);
            self.follow_starts(key.first_step);
        }
        if !has_values && !has_copies {
            self.follow_messages(key);
        }
        self.follow_disk_faults(key.first_step);
    }

    /// Follows the value of the key in the nodes. Returns false if no node shows it.
    fn follow_values(&mut self, key: &FollowedKey) -> bool {
        let recording = self.recording;
        let mut created = BTreeSet::new();
        // The values that each node has held since its start.
        let mut held: BTreeMap<usize, BTreeSet<&str>> = BTreeMap::new();
        let mut repeated = BTreeSet::new();
        let mut latest = BTreeMap::new();

        for change in self.list_changes() {
            if !key.is_stored_in(change.part) {
                continue;
            }

            let is_restart = recording.steps[change.step].is_restart;
            let held = held.entry(change.lane).or_default();
            if is_restart {
                held.clear();
            }

            let value = change.value.as_deref();
            let is_new = value.is_some_and(|value| created.insert(value));
            let is_repeated = value.is_some_and(|value| !held.insert(value));
            latest.insert(change.lane, change);

            let old = recording.states.find_previous(change);
            let is_followed = key.follows_value(change);
            let replaces_followed = old.is_some_and(|old| key.follows_value(old));
            if !(is_followed || replaces_followed) || change.step < key.first_step {
                continue;
            }

            if is_repeated && is_followed && repeated.insert(value) {
                let rank = self.rank_damage(change.step);
                self.add_change(change, rank);
                self.add(
                    change.step,
                    rank,
                    "so held this value a second time".to_owned(),
                );
            } else if is_new && is_followed {
                self.add_change(change, Rank::Origin);
            } else if is_restart && !is_followed {
                self.add_change(change, self.rank_copy(change.lane));
            } else {
                self.add_change(change, Rank::Copy);
            }
        }

        // The last change on a node explains its answer.
        for change in latest.values() {
            if self.involved.contains(&change.lane) && change.step >= key.first_step {
                self.add_change(change, Rank::Context);
            }
        }

        !latest.is_empty()
    }

    /// Follows the entries or records that contain a write. Returns false if there are none.
    fn follow_writes(&mut self, key: &FollowedKey, selects: fn(Part) -> bool) -> bool {
        let states = &self.recording.states;
        let mut places = BTreeSet::new();
        let mut writes = BTreeSet::new();

        for change in self.list_changes() {
            if !selects(change.part) || change.is_compacted {
                continue;
            }

            // A rewrite of a journal moves records, and a restart reads them again.
            let is_record = matches!(change.part, Part::Record(..));
            if is_record && !states.is_append(self.recording, change) {
                continue;
            }

            let old = states.find_previous(change);
            let dropped = old.and_then(|old| key.find_stored_write(old));
            let stored = key.find_stored_write(change);

            let rank = match stored {
                _ if dropped.is_some() && dropped != stored => self.rank_damage(change.step),
                None => continue,
                Some(write) => {
                    let is_new_place = !is_record && places.insert((write, change.part));
                    if writes.insert(write) || is_new_place {
                        Rank::Origin
                    } else {
                        Rank::Copy
                    }
                }
            };
            self.add_change(change, rank);
        }

        !writes.is_empty()
    }

    fn follow_observations(&mut self, key: &FollowedKey) {
        for observation in &self.recording.observations {
            let step = observation.origin.created_in;
            let is_of_key = observation.key.is_some() && observation.key == key.key;

            if is_of_key && (key.first_step..=self.last_step).contains(&step) {
                let rank = self.rank_copy(self.recording.steps[step].lane);
                self.add(step, rank, format!("reported {}", quote(&observation.text)));
            }
        }
    }

    /// A node that does not show its values may have lost them in any restart.
    pub(super) fn follow_starts(&mut self, first_step: usize) {
        let recording = self.recording;
        let mut lanes = self.involved.clone();

        for step in (first_step..=self.last_step).rev() {
            let Step {
                lane, is_restart, ..
            } = recording.steps[step];
            if !is_restart || self.findings.contains_key(&step) || !lanes.remove(&lane) {
                continue;
            }

            self.add_start(step, Rank::Context);
        }
    }

    pub(super) fn add_start(&mut self, step: usize, rank: Rank) {
        let Recording { steps, states, .. } = self.recording;
        let is_record = |part| matches!(part, Part::Record(..));

        let effect = match states.read_parts(steps[step].lane, step, is_record).len() {
            1 => "had 1 record on its disk".to_owned(),
            count => format!("had {count} records on its disk"),
        };
        self.add(step, rank, effect);
    }

    /// Without any state of the nodes, the messages show which nodes have learned of a write.
    fn follow_messages(&mut self, key: &FollowedKey) {
        let recording = self.recording;
        let mut informed = BTreeSet::new();

        for step in key.first_step..=self.last_step {
            let Some((_, message)) = recording.find_received_message(step) else {
                continue;
            };

            if let Some(write) = key.find_write_in(&message.text)
                && message.to < recording.nodes
            {
                let effect = if informed.insert((message.to, write)) {
                    format!("so learned of {}", quote(write))
                } else {
                    format!("so got {} again", quote(write))
                };
                self.add(step, self.rank_copy(message.to), effect);
            }
        }
    }
}
