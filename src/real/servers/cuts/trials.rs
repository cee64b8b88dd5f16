//! Decides which cuts of a run are tried, and in which order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;

use super::kills::order_kills;
use super::points::ClusterCopy;
use super::recording::{Past, Recording, Sampling};
use super::states::StateWalk;
use crate::base::{
    Complaint, Draw, NodeId, RandomStream, RandomStreamId, Seed, Survivors, TrialCut,
};
use crate::faults::{Coverage, CrashKind, TrialAccount, TrialOrder};
use crate::guest::{DiskStop, ServerConfig, Transcript};
use crate::history::Event;

/// The default of `trial_cuts` in a crash test.
const TRIALS_OF_CRASH_TEST: u64 = 2_000;
/// One of so many trials interrupts the recovery from an earlier one.
const TRIALS_PER_SECOND_CUT: u64 = 4;
/// A failure after a kill is the more severe one. Further kills take turns with the power cuts.
const FIRST_KILLS: u64 = 32;
/// For the copies of a run, and again for those of all recoveries. A store that rewrites its files
/// would otherwise fill gigabytes with their old versions.
const MAX_COPIED_BYTES: u64 = 512 << 20;
/// After a server has not recovered, at most so many further trials look for a wrong answer.
const TRIALS_AFTER_OUTAGE: u64 = 50;

pub(in crate::real::servers) struct Trials {
    order: TrialOrder,
    max_trials: u64,
    is_crash_test: bool,
    has_power_cuts: bool,
    /// True if only the host of a point loses its power.
    is_alone: bool,
    random: RandomStream,

    groups: BTreeMap<CrashKind, Group>,
    /// Each index of a position, with the copy of the next point.
    kills: VecDeque<(Arc<ClusterCopy>, usize)>,
    /// In a crash test, each tried state with its number of printed lines.
    seen: BTreeSet<(u64, usize)>,
    /// True if some state can never be tried.
    has_gap: bool,
    /// The cuts after which a server did not recover. That is often frequent, and would hide a rare
    /// loss of data, so they are the last suspects.
    outages: Vec<Vec<TrialCut>>,
    /// True if the first trial has made a host catch up.
    has_catch_up: bool,
    /// The account has only the trials that have ended.
    begun_trials: u64,
    begun_kills: u64,
    /// Counts the searches that have found no new state.
    idle_turns: u64,
    account: TrialAccount,
}

/// The points of one kind.
struct Group {
    points: u64,
    trials: u64,
    /// Orders the groups that are equal otherwise.
    lot: u64,
    candidates: VecDeque<Candidate>,
}

struct Candidate {
    point: u32,
    behind: Option<NodeId>,
    copy: Arc<ClusterCopy>,
    source: Source,
    states: StateWalk,
}

#[derive(Clone)]
enum Source {
    /// With the index of the point.
    Run(usize),
    /// The recovery from this cut, with the workload before it and the events up to the point.
    Trial(TrialCut, Arc<Past>, Vec<Event>),
}

/// One recovery to simulate.
pub(in crate::real::servers) struct Trial {
    pub(in crate::real::servers) cuts: Vec<TrialCut>,
    pub(in crate::real::servers) copy: Arc<ClusterCopy>,
    pub(in crate::real::servers) stop: DiskStop,
    pub(in crate::real::servers) past: Arc<Past>,
    /// In a crash test, the number of lines on the stdin of the check.
    pub(in crate::real::servers) lines: usize,
    /// If set, the points of the recovery are wanted.
    pub(in crate::real::servers) sampling: Option<Sampling>,
    /// True if the state was chosen because it keeps only some unsynced changes.
    is_mixed: bool,
    /// The host that must catch up after the cut.
    behind: Option<NodeId>,
}

#[derive(Clone, PartialEq, Eq)]
pub(in crate::real::servers) enum TrialResult {
    Passed,
    Failed {
        kind: String,
        complaint: Complaint,
        /// True if a server has exited or does not answer.
        is_outage: bool,
    },
    /// No read has succeeded, but a fault has damaged a disk beyond what a server must survive.
    Excused,
    /// With the reason.
    NotJudged(String),
}

pub(in crate::real::servers) trait TrialSimulator {
    /// Returns how many trials may be announced, but not yet simulated.
    fn count_places(&self) -> usize {
        1
    }

    /// The trials are simulated in the order of their announcements, unless they end early.
    fn announce(&mut self, _: &Arc<Trial>) {}

    /// Returns the result, the number of events, and the recording that `trial` asks for.
    fn simulate(&mut self, trial: &Trial) -> (TrialResult, u64, Option<Recording>);

    fn is_interrupted(&mut self) -> bool;
}

/// A trial, or `None` for the repetition of a state, with the hash of its kind.
type OpenTrial = (Option<Arc<Trial>>, Option<u64>);

enum Choice {
    /// With the hash of its kind. A kill has none.
    Trial(Trial, Option<u64>),
    /// Another trial has had this state.
    Repetition(Option<u64>),
    /// The search for a new state goes on in the next call.
    Later,
    End,
}

impl Trials {
    /// Returns `None` if the run has no trials.
    pub(in crate::real::servers) fn plan(
        mut order: TrialOrder,
        config: &ServerConfig,
        is_alone: bool,
        seed: Seed,
    ) -> Option<Self> {
        let is_crash_test = config.run.is_some();
        let default = is_crash_test.then_some(TRIALS_OF_CRASH_TEST);
        let max_trials = order.max_trials.or(config.trial_cuts).or(default);

        // Only a check that depends on chance can fail a trial and pass the second run.
        if is_crash_test {
            order.max_suspects = 1;
        }

        Some(Trials {
            max_trials: max_trials.filter(|count| *count > 0)?,
            order,
            is_crash_test,
            has_power_cuts: !(is_crash_test && config.only_kills),
            is_alone,
            random: RandomStream::new(seed, RandomStreamId::Weather),
            groups: BTreeMap::new(),
            kills: VecDeque::new(),
            seen: BTreeSet::new(),
            has_gap: false,
            outages: Vec::new(),
            has_catch_up: false,
            begun_trials: 0,
            begun_kills: 0,
            idle_turns: 0,
            account: TrialAccount::default(),
        })
    }

    pub(in crate::real::servers) fn sample_run(&self) -> Sampling {
        Sampling {
            copies_per_kind: match self.is_crash_test {
                true => usize::MAX,
                false => (self.max_trials / 4).max(3) as usize,
            },
            max_bytes: MAX_COPIED_BYTES,
            // An earlier cut has fewer faults before it.
            keeps_first: self.find_focus(0).is_some(),
        }
    }

    /// The trials of servers add points, among which the next ones are chosen.
    pub(in crate::real::servers) fn count_threads(&self) -> usize {
        match self.is_crash_test {
            true => self.order.threads,
            false => 1,
        }
    }

    pub(in crate::real::servers) fn follows_violation(&self) -> bool {
        self.order.focus.is_some()
    }

    pub(in crate::real::servers) fn run(
        mut self,
        mut recording: Recording,
        transcript: &Transcript,
        simulator: &mut dyn TrialSimulator,
    ) -> TrialAccount {
        self.account.points = recording.points.len() as u64;
        self.account.unjudged_promises = transcript.explain_unjudged_promises();
        self.account.lacks_promises = self.is_crash_test && transcript.count_lines() == 0;
        self.add_points(&mut recording, None);
        self.kills = order_kills(std::mem::take(&mut self.kills), &transcript.kills);

        let mut open = VecDeque::new();
        let mut end = None;

        let coverage = loop {
            if self.account.suspects.len() == self.order.max_suspects {
                break Coverage::UntilFailure;
            }

            let is_late = simulator.is_interrupted()
                || (self.order.listener.as_ref()).is_some_and(|goes_on| !goes_on(&self.account));

            if end.is_none() && open.len() < simulator.count_places() {
                match self.begin_trial((&recording, transcript), is_late, simulator) {
                    ControlFlow::Continue(begun) => open.extend(begun),
                    ControlFlow::Break(coverage) => end = Some(coverage),
                }
                continue;
            }

            // Those that no thread has started would take more time.
            if is_late && open.len() > self.count_threads() {
                open.truncate(self.count_threads());
                end = Some(Coverage::UntilTime);
            }

            match open.pop_front() {
                Some((Some(trial), kind)) => self.finish_trial(&trial, kind, simulator),
                Some((None, kind)) => self.account.tried_kinds.extend(kind),
                None => break end.expect("the trials have ended"),
            }
        };

        // Many servers refuse a torn file, which would hide that one refuses what it has synced.
        self.outages
            .sort_by_key(|cuts| !cuts.last().is_some_and(|cut| cut.keeps_fewest()));
        self.account.suspects.append(&mut self.outages);
        self.account.suspects.truncate(self.order.max_suspects);

        self.account.coverage = self.is_crash_test.then_some(coverage);
        self.account.is_unfinished = coverage == Coverage::UntilTime;
        self.account
    }

    /// Continues with nothing if the search for a new state goes on.
    fn begin_trial(
        &mut self,
        (recording, transcript): (&Recording, &Transcript),
        is_late: bool,
        simulator: &mut dyn TrialSimulator,
    ) -> ControlFlow<Coverage, Option<OpenTrial>> {
        let choice = self.choose_trial(recording, transcript);
        if matches!(choice, Choice::End) {
            return ControlFlow::Break(self.find_gap(transcript));
        }

        // A turn without a new state costs about as much as a trial.
        if self.begun_trials.max(self.idle_turns) >= self.max_trials {
            return ControlFlow::Break(Coverage::UntilCount);
        }
        if is_late {
            return ControlFlow::Break(Coverage::UntilTime);
        }

        ControlFlow::Continue(match choice {
            Choice::Trial(trial, kind) => {
                self.begun_trials += 1;
                self.begun_kills += u64::from(kind.is_none());

                let trial = Arc::new(trial);
                simulator.announce(&trial);
                Some((Some(trial), kind))
            }
            Choice::Repetition(kind) => Some((None, kind)),
            Choice::Later | Choice::End => {
                self.idle_turns += 1;
                None
            }
        })
    }

    fn finish_trial(
        &mut self,
        trial: &Trial,
        kind: Option<u64>,
        simulator: &mut dyn TrialSimulator,
    ) {
        let (result, events, recovery) = simulator.simulate(trial);

        self.count_trial(trial, kind, &result, events);
        if let Some(mut recovery) = recovery.filter(|_| result == TrialResult::Passed) {
            self.has_catch_up |= self.account.trials == 1 && trial.behind.is_some();
            self.add_points(&mut recovery, Some(trial));
        }
    }

    /// Call this function when no trial is left.
    fn find_gap(&self, transcript: &Transcript) -> Coverage {
        if transcript.has_mapping {
            Coverage::OnlyAtCalls
        } else if self.has_gap || transcript.has_long_write {
            Coverage::Sample
        } else {
            Coverage::All
        }
    }

    /// `recording` is that of `trial`, or else that of the run.
    fn add_points(&mut self, recording: &mut Recording, trial: Option<&Trial>) {
        let kinds = recording.list_kinds();
        let mut earlier_kills = 0;

        for (index, kind) in kinds.into_iter().enumerate() {
            let point = &mut recording.points[index];
            self.account.passed_kinds.insert(kind.hash());

            // In another run, the same random numbers would keep other changes.
            let wanted = self.find_focus(kind.depth).map(|(_, survivors)| *survivors);
            let preferred = wanted.filter(|survivors| matches!(survivors, Survivors::Numbered(_)));

            let group = self.groups.entry(kind).or_insert_with(|| Group {
                points: 0,
                trials: 0,
                lot: self.random.next_u64(),
                candidates: VecDeque::new(),
            });
            group.points += 1;

            let kills = std::mem::replace(&mut earlier_kills, point.kills)..point.kills;
            let Some(copy) = point.copy.take().map(Arc::new) else {
                self.has_gap = true;
                continue;
            };

            // The other hosts only restart, as in each trial.
            let behind = trial.and_then(|trial| trial.behind);
            if self.has_power_cuts && behind.is_none_or(|node| node == copy.node) {
                // After a torn file, a second one would leave open which recovery has failed.
                let follows_mixed = trial.is_some_and(|trial| trial.is_mixed);
                let is_random_next =
                    (!self.is_crash_test && !follows_mixed && self.random.below(2) == 0)
                        || wanted != preferred;

                let follow = |Trial { cuts, past, .. }: &Trial| {
                    Source::Trial(cuts[0], Arc::clone(past), recording.cut_history(index))
                };

                let candidate = Candidate {
                    point: recording.points[index].number,
                    behind: recording.points[index].behind.filter(|_| !self.is_alone),
                    copy: Arc::clone(&copy),
                    source: trial.map_or(Source::Run(index), follow),
                    states: StateWalk::new(preferred, is_random_next, self.is_alone),
                };

                // A recovery that had something to repair is the first to be cut again.
                match follows_mixed {
                    true => group.candidates.push_front(candidate),
                    false => group.candidates.push_back(candidate),
                }
            }

            if self.is_crash_test {
                self.kills
                    .extend(kills.map(|index| (Arc::clone(&copy), index)));
            }
        }
    }

    /// The files of a transfer differ between runs, so the usual order finds its points best.
    fn find_focus(&self, depth: usize) -> Option<&(CrashKind, Survivors)> {
        match &self.order.focus.as_ref()?.cuts[..] {
            [(first, _), _] if first.is_ahead => None,
            cuts => cuts.get(depth),
        }
    }

    fn choose_trial(&mut self, recording: &Recording, transcript: &Transcript) -> Choice {
        let is_kill_due = self.begun_kills < FIRST_KILLS || self.begun_trials.is_multiple_of(2);

        let cut = match is_kill_due && !self.kills.is_empty() {
            true => Choice::End,
            false => self.choose_power_cut(recording),
        };
        let (trial, kind) = match cut {
            Choice::Trial(trial, kind) => (trial, kind),
            _ => match self.choose_kill(transcript) {
                Some(trial) => (trial, None),
                None => return cut,
            },
        };

        // The next point can often leave the same state.
        let hash_state = || trial.copy.read_disk().stop(trial.stop).hash_all();
        if self.is_crash_test && !self.seen.insert((hash_state(), trial.lines)) {
            return Choice::Repetition(kind);
        }
        Choice::Trial(trial, kind)
    }

    fn choose_kill(&mut self, transcript: &Transcript) -> Option<Trial> {
        let (copy, index) = self.kills.pop_front()?;
        let kill = &transcript.kills[index];
        let past = Past {
            history: Vec::new(),
            progress: copy.progress.clone(),
        };

        Some(Trial {
            cuts: vec![TrialCut::Kill {
                position: (index + 1).try_into().ok()?,
            }],
            stop: DiskStop::kill_at(kill),
            past: Arc::new(past),
            lines: kill.lines,
            sampling: None,
            is_mixed: false,
            behind: None,
            copy,
        })
    }

    fn choose_power_cut(&mut self, recording: &Recording) -> Choice {
        loop {
            let Some(kind) = self.choose_kind() else {
                return Choice::End;
            };
            let group = self.groups.get_mut(&kind).expect("the kind has a group");
            let mut candidate = group
                .candidates
                .pop_front()
                .expect("the group has a candidate");

            let mixed = candidate.states.choose_mixed(&candidate.copy);
            let Some(survivors) = mixed.or_else(|| candidate.states.choose_next(&candidate.copy))
            else {
                if candidate.states.has_more_sequences() {
                    group.trials += 1;
                    group.candidates.push_back(candidate);
                    return Choice::Later;
                }

                self.has_gap |= !candidate.states.is_complete();
                continue;
            };

            let (point, copy) = (candidate.point, Arc::clone(&candidate.copy));
            let (source, behind) = (candidate.source.clone(), candidate.behind);
            group.trials += 1;
            group.candidates.push_back(candidate);

            let cut = TrialCut::Power { point, survivors };
            let (cuts, history) = match source {
                Source::Run(index) => (vec![cut], recording.cut_history(index)),
                Source::Trial(first, past, later) => {
                    (vec![first, cut], [&past.history[..], &later].concat())
                }
            };
            let progress = copy.progress.clone();

            let trial = Trial {
                sampling: self.sample_recovery(cuts.len()),
                is_mixed: mixed.is_some(),
                behind,
                cuts,
                stop: DiskStop::PowerCut(survivors),
                past: Arc::new(Past { history, progress }),
                lines: copy.lines,
                copy,
            };
            return Choice::Trial(trial, Some(kind.hash()));
        }
    }

    /// A check may change the files as it likes, so no second one runs on them.
    fn sample_recovery(&self, cuts: usize) -> Option<Sampling> {
        let max_cuts = match &self.order.focus {
            _ if self.is_crash_test => 1,
            Some(focus) => focus.cuts.len(),
            None => TrialCut::MAX_IN_SEED,
        };

        (cuts < max_cuts).then_some(Sampling {
            copies_per_kind: 1,
            max_bytes: MAX_COPIED_BYTES / self.max_trials.min(64),
            keeps_first: false,
        })
    }

    /// The kinds take turns, and the rarest ones begin.
    ///
    /// Hosts that restart forget their recent writes, and must send their whole state to one that is
    /// behind. Runs rarely have such a transfer, so it comes first, and half of the trials interrupt it.
    fn choose_kind(&self) -> Option<CrashKind> {
        let trials = self.begun_trials;
        let is_catching_up = self.has_catch_up && trials <= self.max_trials / 2;
        let depth = match self.find_focus(1) {
            Some(_) => usize::from(!trials.is_multiple_of(TRIALS_PER_SECOND_CUT)),
            None if is_catching_up => 1,
            None => usize::from((trials + 1).is_multiple_of(TRIALS_PER_SECOND_CUT)),
        };

        // The files of a transfer are synced once, and those of each restart often.
        let mut syncs: BTreeMap<u64, u64> = BTreeMap::new();
        for (kind, group) in self.groups.iter().filter(|_| is_catching_up) {
            *syncs.entry(kind.synced).or_default() += group.points * kind.depth as u64;
        }

        let rank = |(kind, group): &(&CrashKind, &Group)| {
            let focus = self.find_focus(kind.depth);
            let distance = focus.map_or(0, |(wanted, _)| kind.measure_distance(wanted));
            let of_file = syncs.get(&kind.synced).map(|count| (count + 1).ilog2());
            let rarity = (of_file, group.points.ilog2(), !kind.has_mark(), group.lot);
            let must_wait = trials == 0 && focus.is_none() && !self.is_alone && !kind.is_ahead;

            (
                kind.depth != depth,
                must_wait,
                group.trials + distance,
                rarity,
            )
        };

        let open = self
            .groups
            .iter()
            .filter(|(_, group)| !group.candidates.is_empty());
        open.min_by_key(rank).map(|(kind, _)| kind.clone())
    }

    fn count_trial(&mut self, trial: &Trial, kind: Option<u64>, result: &TrialResult, events: u64) {
        let (account, focus) = (&mut self.account, self.order.focus.as_ref());
        account.trials += 1;
        account.kills += u64::from(kind.is_none());
        account.events += events;

        match result {
            TrialResult::Excused => account.unjudged += 1,
            TrialResult::NotJudged(why) => {
                account.unjudged += 1;
                account.unjudged_cut.get_or_insert_with(|| {
                    let cuts = String::from_iter(trial.cuts.iter().map(|cut| format!("+{cut}")));
                    format!("after the trial cut `{cuts}`, which you can add to the seed, {why}")
                });
            }
            TrialResult::Failed {
                is_outage: true, ..
            } if focus.is_none() && !self.is_crash_test => {
                self.outages.push(trial.cuts.clone());
                self.max_trials = self.max_trials.min(account.trials + TRIALS_AFTER_OUTAGE);
            }
            TrialResult::Failed {
                kind, complaint, ..
            } if focus.is_none_or(|focus| {
                focus.failure_kind == *kind && focus.complaint.is_like(complaint)
            }) =>
            {
                account.suspects.push(trial.cuts.clone());
            }
            TrialResult::Failed { .. } | TrialResult::Passed => {}
        }
        if !matches!(result, TrialResult::NotJudged(_) | TrialResult::Excused) {
            account.tried_kinds.extend(kind);
        }
    }
}
