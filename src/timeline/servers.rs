//! Explains a failure of real servers by their segments, their files and their logs.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::damage_trial::HostFile;
use super::explanation::{Explanation, Subject, Weight, format_time, quote};
use super::operations::PlacedOperation;
use super::recording::{Delivery, Message, Observation, Recording};
use crate::base::long_text::escape_terminal_controls;
use crate::base::{Digest, NodeId, Seed, SimTime, find_form, pluralize};
use crate::guest::{FileDamage, Mention, NodeLog, Severity};
use crate::monitor::ObservationMeaning;
use crate::run::{Outcome, Watcher, unfold};
use crate::scenario::Scenario;

/// The kind of a segment that carries bytes of a program.
const DATA: &str = "data";
/// A failover of Redis logs about 20, and a power cut of a store on LevelDB damages as many files.
const MAX_LINES: usize = 24;
/// For damage without which the failure remains. A database that was just created has much of it.
const MAX_HARMLESS_LINES: usize = 3;

/// So many lines that name a failure precede the other lines.
const MAX_ALARMS: usize = 4;

/// Connects the damage to a file with the failure.
#[derive(Clone, Copy)]
enum Clue<'a> {
    /// The host has made a lost write while it served the first operation of the violation.
    LostWrite(SimTime),
    Logged(Mention, &'a Observation),
}

impl Clue<'_> {
    fn rank(self) -> (bool, Option<Mention>) {
        match self {
            Clue::LostWrite(_) => (true, None),
            Clue::Logged(mention, _) => (false, Some(mention)),
        }
    }
}

struct RankedDamage<'a> {
    report: &'a Observation,
    /// `None` unless a crash has caused the damage.
    file: Option<HostFile>,
    clue: Option<Clue<'a>>,
}

/// The forms of all lines that the servers log in the same seed without faults.
#[derive(Clone, Debug)]
pub(super) struct HealthyLog(BTreeSet<String>);

impl HealthyLog {
    /// Returns `None` unless faults may have caused the violation of real servers.
    pub(super) fn record(
        runner: impl Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome,
        scenario: &Scenario,
        outcome: &Outcome,
        may_continue: &dyn Fn() -> bool,
    ) -> Option<Self> {
        outcome.violation().filter(|_| scenario.traits.has_hosts)?;
        outcome.strikes.first()?;

        let of_seed = unfold(scenario, outcome.seed);
        let calm = of_seed.without_faults(outcome.ended.since(SimTime::ZERO));
        let healthy = runner(&calm, outcome.seed, &mut Cancellable(may_continue));

        let logs = healthy.program.iter().flat_map(|report| &report.logs);
        let lines = logs.flat_map(NodeLog::list_lines);
        let forms = lines.map(|line| find_form(&escape_terminal_controls(line)));
        Some(HealthyLog(forms.collect()))
    }
}

pub(super) struct Cancellable<'a>(pub(super) &'a dyn Fn() -> bool);

impl Watcher for Cancellable<'_> {
    fn on_event(&mut self, _: Digest) -> bool {
        self.0()
    }

    fn on_hidden_event(&mut self) -> bool {
        self.0()
    }
}

impl Recording {
    /// Returns the last data that the client of `operation` has received while it was open.
    pub(super) fn find_answer(&self, operation: &PlacedOperation) -> Option<(usize, &Message)> {
        let sent = self.messages.iter().enumerate().filter(|(_, message)| {
            (message.to, &*message.kind) == (operation.lane, DATA)
                && operation.start <= message.sent
                && Some(message.sent) <= operation.end
        });

        // After a kill, the end of the connection brings the last data, and can overtake its segments.
        let step = operation.return_step.map(|step| &self.steps[step]);
        if step.is_some_and(|step| step.kind == "closed") {
            return sent.max_by_key(|(index, _)| *index);
        }

        // The answers to several sessions can overtake each other.
        sent.filter(|(_, message)| {
            is_delivered_data(message) && Some(message.ended) <= operation.end
        })
        .max_by_key(|(_, message)| message.ended)
    }

    /// Returns the first segments of the request and of the answer that ends with the message `last`.
    fn find_exchange(&self, last: usize, operation: &PlacedOperation) -> Option<[usize; 2]> {
        let end = &self.messages[last];
        let is_answer = |index: &usize| self.messages[*index].from == end.from;

        let is_of_connection = |index: &usize| {
            let one = &self.messages[*index];
            [(end.from, end.to), (end.to, end.from)].contains(&(one.from, one.to))
                && one.connection == end.connection
                && (is_delivered_data(one) || *index == last)
        };
        let earlier = Vec::from_iter((0..=last).rev().filter(is_of_connection));
        let mut bursts = earlier.chunk_by(|one, other| is_answer(one) == is_answer(other));

        // On a stream, earlier operations can have a part of each burst.
        let mut find_start = || {
            let burst = bursts.next()?;
            let own = burst
                .iter()
                .rfind(|index| self.messages[**index].sent >= operation.start);
            Some(*own.unwrap_or(&burst[0]))
        };
        let answer = find_start()?;
        Some([find_start()?, answer])
    }

    /// The result of a repetition counts most, and then the strongest clue.
    fn rank_damage<'a>(
        &'a self,
        damage: &[(&'a Observation, &FileDamage)],
        operation: Option<&PlacedOperation>,
        until: SimTime,
    ) -> Vec<RankedDamage<'a>> {
        let unknown = HealthyLog(BTreeSet::new());
        let healthy = self.healthy_log.as_ref().unwrap_or(&unknown);
        let lines = self.list_unusual_lines(healthy, SimTime::ZERO..=until);

        let mut ranked = Vec::new();
        for &(report, damage) in damage {
            let host = NodeId(self.find_observer(report) as u32);
            ranked.push(RankedDamage {
                report,
                file: damage.is_of_crash.then(|| (host, damage.path.clone())),
                clue: self.find_clue((report, damage), operation, &lines),
            });
        }

        ranked.sort_by_key(|RankedDamage { file, clue, .. }| {
            let tried = self.damage_trial.as_ref().zip(file.as_ref());
            let rank = tried.map_or(0, |(trial, file)| trial.rank(file));
            Reverse((rank, clue.map(Clue::rank)))
        });
        ranked
    }

    /// Returns `None` unless a crash has caused the damage, and the failure may need it.
    fn locate_damage(&self, damage: &RankedDamage<'_>) -> Option<(usize, SimTime)> {
        let file = damage.file.as_ref()?;
        let is_needless = (self.damage_trial.as_ref()).is_some_and(|trial| trial.rank(file) < 0);

        (!is_needless).then(|| (file.0.index(), self.find_time(damage.report)))
    }

    /// `lines` are the lines of the logs that may explain the failure.
    fn find_clue<'a>(
        &self,
        (report, damage): (&Observation, &FileDamage),
        operation: Option<&PlacedOperation>,
        lines: &[&'a Observation],
    ) -> Option<Clue<'a>> {
        let host = self.find_observer(report);

        if let Some(operation) = operation
            && let Some((_, answer)) = self.find_answer(operation)
            && answer.from == host
            && let Some(at) =
                (damage.lost_writes.iter()).find(|at| (operation.start..=answer.sent).contains(*at))
        {
            return Some(Clue::LostWrite(*at));
        }

        let later = lines.iter().filter(|line| {
            self.find_observer(line) == host && self.find_time(line) >= self.find_time(report)
        });
        let mentions = later.filter_map(|line| Some((damage.find_mention(&line.text)?, *line)));
        let (mention, line) = mentions.min_by_key(|(mention, _)| Reverse(*mention))?;
        Some(Clue::Logged(mention, line))
    }

    /// Returns the first line of each form that a host logs within `period`, but no host without faults.
    fn list_unusual_lines(
        &self,
        healthy: &HealthyLog,
        period: RangeInclusive<SimTime>,
    ) -> Vec<&Observation> {
        let mut forms = BTreeSet::new();

        let is_unusual = |line: &&Observation| {
            let is_due =
                line.meaning == ObservationMeaning::Log && period.contains(&self.find_time(line));
            let form = is_due.then(|| find_form(&line.text));

            form.is_some_and(|form| {
                !healthy.0.contains(&form) && forms.insert((self.find_observer(line), form))
            })
        };
        self.observations.iter().filter(is_unusual).collect()
    }

    fn find_time(&self, observation: &Observation) -> SimTime {
        self.steps[observation.origin.released_in].time
    }
}

impl Explanation<'_> {
    /// A driver can talk to several hosts for one operation. The sentences are about the last one.
    pub(super) fn explain_exchange(&mut self, operation: &PlacedOperation) -> Option<()> {
        let recording = self.recording;
        let (index, answer) = recording.find_answer(operation)?;
        let (host, name) = (answer.from, recording.label_lane(answer.from));

        let [asked, answered] = recording.find_exchange(index, operation)?;
        let request = &recording.messages[asked];

        let text = format!("The client sent {} to {name}.", quote(&request.text));
        self.add(2, text, Some(Subject::Message(asked)));
        self.abridge("");

        let is_from_peer = |message: &Message| {
            message.to == host
                && message.from < recording.nodes
                && is_delivered_data(message)
                && (request.ended..=answer.sent).contains(&message.ended)
        };
        let is_alone = recording.nodes > 1 && !recording.messages.iter().any(is_from_peer);
        let when = format!(
            "at {}{}.",
            format_time(answer.sent),
            if is_alone {
                ", without waiting for another node"
            } else {
                ""
            }
        );
        let answer = quote(&recording.messages[answered].text);
        let text = format!("{name} answered {answer} {when}");
        self.add(2, text, Some(Subject::Message(answered)));
        self.abridge(&format!("{name} answered {when}"));

        for peer in 0..recording.nodes {
            self.explain_lost_data(host, peer, request.ended);
        }
        Some(())
    }

    /// Says what has happened to the files, and to the host that answered the first operation.
    pub(super) fn explain_hosts(&mut self, is_end_of_server: bool) {
        let recording = self.recording;
        let first = self.listed_operations.first();
        let first = first.map(|index| &self.operations.list[*index]);
        let since = first.map_or(SimTime::ZERO, |operation| operation.start);
        let until = self.failed_at.unwrap_or(SimTime::MAX);

        let mut damage = Vec::new();
        for report in &recording.observations {
            if let ObservationMeaning::Damage(file) = &report.meaning
                && recording.find_time(report) <= until
            {
                damage.push((report, &**file));
            }
        }

        // A host can serve a wrong state long after its damage, so earlier damage follows.
        let earlier = damage.partition_point(|(report, _)| recording.find_time(report) < since);
        damage.rotate_left(earlier);

        // Without a clue, the host that has given the impossible result is the likeliest one.
        let last = self.contradicting.last();
        let answer = last.and_then(|index| recording.find_answer(&self.operations.list[*index]));
        if let Some((_, answer)) = answer {
            damage.sort_by_key(|(report, _)| recording.find_observer(report) != answer.from);
        }

        let ranked = recording.rank_damage(&damage, first, until);
        self.keep_suspects(&ranked);
        self.damaged_start = ranked.first().and_then(|one| recording.locate_damage(one));
        if let Some(trial) = &recording.damage_trial {
            self.add(0, trial.describe(), None);
        }

        // The message about a server that has ended already quotes the damage.
        if is_end_of_server {
            self.ended_host = self.focus.map(|(_, step)| recording.steps[step].lane);
            let steps = damage.iter().map(|(report, _)| report.origin.released_in);
            self.steps.extend(steps);
        } else {
            self.list_damage(&ranked);
        }

        let answer = first.and_then(|operation| recording.find_answer(operation));
        if let Some(healthy) = &recording.healthy_log {
            let suspect = answer.map(|(_, answer)| answer.from);
            self.list_unusual_log_lines(healthy, suspect, since, until);
        } else if let Some((_, answer)) = answer {
            self.list_new_log_lines(answer.from, answer.sent, until);
        }
    }

    /// A single damage needs no ranking.
    fn keep_suspects(&mut self, ranked: &[RankedDamage<'_>]) {
        for file in ranked.iter().filter_map(|damage| damage.file.as_ref()) {
            if ranked.len() > 1 && !self.suspects.contains(file) {
                self.suspects.push(file.clone());
            }
        }
    }

    fn list_damage(&mut self, ranked: &[RankedDamage<'_>]) {
        if ranked.is_empty() {
            return;
        }

        let recording = self.recording;
        let is_harmless = |damage: &RankedDamage<'_>| {
            let trial = recording.damage_trial.as_ref().zip(damage.file.as_ref());
            trial.is_some_and(|(trial, file)| trial.rank(file) < 0)
        };
        let shown = match ranked.iter().all(is_harmless) {
            true => MAX_HARMLESS_LINES,
            false => MAX_LINES,
        };

        self.add(0, "Damage to files, as of each restart:".to_owned(), None);
        for (rank, &RankedDamage { report, clue, .. }) in ranked.iter().enumerate().take(shown) {
            let weight = match rank {
                0 => Weight::Essential,
                _ => Weight::Ranked,
            };
            self.quote_observation(report, weight);

            let text = match clue {
                Some(Clue::LostWrite(at)) => format!(
                    "The host made one of these writes at {}, during operation 1.",
                    format_time(at)
                ),
                Some(Clue::Logged(_, line)) => format!(
                    "At {}, the host logged {}.",
                    format_time(recording.find_time(line)),
                    quote(&line.text)
                ),
                None => continue,
            };
            self.add(2, text, None);
        }
        self.count_omitted_lines(ranked.len(), shown);
    }

    /// TCP repeats a lost segment, so the sentence also says when data got through.
    fn explain_lost_data(&mut self, host: usize, peer: usize, since: SimTime) -> Option<()> {
        let recording = self.recording;
        let mut later = recording
            .messages
            .iter()
            .enumerate()
            .filter(|(_, message)| {
                (message.from, message.to) == (host, peer)
                    && &*message.kind == DATA
                    && message.sent >= since
            });

        let (index, next) = later.next()?;
        let Delivery::Lost { why } = next.delivery else {
            return None;
        };

        let arrival = later.find(|(_, message)| is_delivered_data(message));
        let arrival = arrival.map_or(String::new(), |(_, message)| {
            format!(" No data got through until {}.", format_time(message.ended))
        });
        let peer = recording.label_lane(peer);
        let loss = format!("Its next data for {peer} was lost ({why})");
        let text = format!("{loss}: {}.{arrival}", quote(&next.text));
        self.add(2, text, Some(Subject::Message(index)));
        self.abridge(&format!("{loss}."));
        Some(())
    }

    /// Shows the lines that name a failure, and then the first ones from `since` on, or else the last
    /// ones. Those of the `suspect` host come first.
    fn list_unusual_log_lines(
        &mut self,
        healthy: &HealthyLog,
        suspect: Option<usize>,
        since: SimTime,
        until: SimTime,
    ) {
        let recording = self.recording;
        let mut lines = recording.list_unusual_lines(healthy, since..=until);
        let is_other_host = |line: &&Observation| Some(recording.find_observer(line)) != suspect;

        let mut listed = take_alarms(&mut lines, is_other_host);
        let room = MAX_LINES - listed.len();
        if self.listed_operations.is_empty() {
            lines.drain(..lines.len().saturating_sub(room));
        }

        lines.sort_by_key(is_other_host);

        listed.extend(lines);
        self.list_observations("A run without faults logs no lines like these:", &listed);
    }

    /// Lines of a form that the host has logged before are routine.
    fn list_new_log_lines(&mut self, host: usize, since: SimTime, until: SimTime) {
        let recording = self.recording;
        let mut forms = BTreeSet::new();

        let is_new = |line: &&Observation| {
            let is_of_host = matches!(line.meaning, ObservationMeaning::Log)
                && recording.find_observer(line) == host;
            is_of_host
                && forms.insert(find_form(&line.text))
                && (since..=until).contains(&recording.find_time(line))
        };
        let mut lines: Vec<_> = recording.observations.iter().filter(is_new).collect();
        let mut listed = take_alarms(&mut lines, |_| false);
        listed.extend(lines);

        let heading = format!(
            "After {}, the log of {} has these new kinds of line:",
            format_time(since),
            recording.label_lane(host)
        );
        self.list_observations(&heading, &listed);
    }

    fn list_observations(&mut self, heading: &str, observations: &[&Observation]) {
        let first = self.sentences.len();
        if !observations.is_empty() {
            self.add(0, heading.to_owned(), None);
        }

        for observation in observations.iter().take(MAX_LINES) {
            // The message about a server that has ended already quotes its last lines.
            let is_quoted = self.ended_host == Some(self.recording.find_observer(observation))
                && self.failed_at == Some(self.recording.find_time(observation));
            let weight = match is_quoted {
                true => Weight::Background,
                false => Weight::Ranked,
            };
            self.quote_observation(observation, weight);
        }
        self.count_omitted_lines(observations.len(), MAX_LINES);

        let mut lines = self.sentences[first..].iter().skip(1);
        if lines.all(|line| line.weight == Weight::Background) {
            self.weigh(first, Weight::Background);
        }
    }

    fn quote_observation(&mut self, observation: &Observation, weight: Weight) {
        let recording = self.recording;
        let text = format!(
            "{} at {}: {}",
            recording.label_lane(recording.find_observer(observation)),
            format_time(recording.find_time(observation)),
            observation.text
        );
        self.add(1, text, Some(Subject::Step(observation.origin.released_in)));
        self.weigh(self.sentences.len() - 1, weight);
    }

    fn count_omitted_lines(&mut self, all: usize, shown: usize) {
        if let Some(rest @ 1..) = all.checked_sub(shown) {
            let rest = pluralize(rest as u64, "more line is", "more lines are");
            self.add(1, format!("{rest} in the logs."), None);
            self.weigh(self.sentences.len() - 1, Weight::Background);
        }
    }
}

/// Removes the most severe lines. Among equal ones, those that `is_minor` selects come last.
fn take_alarms<'a>(
    lines: &mut Vec<&'a Observation>,
    is_minor: impl Fn(&&Observation) -> bool,
) -> Vec<&'a Observation> {
    let mut alarms = lines.clone();
    alarms.retain(|line| Severity::of_line(&line.text) > Severity::Normal);
    alarms.sort_by_cached_key(|line| (Reverse(Severity::of_line(&line.text)), is_minor(line)));
    alarms.truncate(MAX_ALARMS);

    lines.retain(|line| !alarms.iter().any(|alarm| std::ptr::eq(*alarm, *line)));
    alarms
}

fn is_delivered_data(message: &Message) -> bool {
    &*message.kind == DATA && matches!(message.delivery, Delivery::Handled { .. })
}
