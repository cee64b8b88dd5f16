//! Tries the simplest ways to the state at which a trial cut has failed.
//!
//! A run of a cluster takes seconds, and one removal of a fault rarely keeps its failure. But most of
//! its faults only made a host recover or catch up, and one fault does that as well.

use std::collections::BTreeSet;
use std::ops::Range;

use super::draft::Draft;
use super::edits::{Edit, round_up};
use super::search::{Case, Search};
use crate::base::keys::{SettingValue, Settings, Target};
use crate::base::{NodeId, SimDuration, SimTime, Survivors};
use crate::faults::CrashKind;
use crate::guest::{KILL_CHILD, KILL_PROCESS};

/// A host that has missed so many operations often needs a snapshot.
const MISSED_OPERATIONS: u64 = 60;
const MAX_SINGLE_KILLS: usize = 3;

/// A scenario, and the cuts that its trials look for.
struct Story {
    draft: Draft,
    cuts: Vec<(CrashKind, Survivors)>,
}

/// `case` has a cut.
pub(super) fn find_short_story(
    search: &mut Search<'_>,
    case: &Case,
    max_work: u64,
) -> Option<Case> {
    for story in list_stories(case) {
        if search.must_stop(max_work) {
            break;
        }

        search.look_for_cuts(&story.cuts);
        let found = search.reproduce(&story.draft, &case.seed);
        if let Some(found) = found.filter(|found| found.size.faults <= case.size.faults) {
            return Some(found);
        }
    }
    None
}

/// Each draft ends soon after the first cut of `case`. The time often suffices for only three of them,
/// so the first ones have few faults and a good chance.
fn list_stories(case: &Case) -> Vec<Story> {
    const MIN_MARGIN: SimDuration = SimDuration::from_ms(100);

    let at = case.cut_at.unwrap_or_default().since(SimTime::ZERO);
    let end = at + MIN_MARGIN.max(SimDuration::from_ns(at.as_ns() / 10));
    let short = Edit::RemoveTables(case.unused_tables.clone()).apply(&case.draft);
    let short = end_workload(case, &short, end);

    let mut scheduled = short.clone();
    for fault in &case.random_faults {
        scheduled = fault.remove_from(&scheduled);
    }
    let mut calm = scheduled.clone();
    calm.retain_faults(|_| false);

    let with_own_cuts = |draft| Story {
        draft,
        cuts: case.cuts.clone(),
    };
    let absence = Absence::plan(case, &calm, end);
    let mut catch_up = absence.as_ref().and_then(Absence::create_catch_up);
    let returning = absence.as_ref().map(Absence::create_return);

    let mut stories = Vec::new();
    if case.cuts[0].0.is_ahead {
        stories.extend(returning);
        stories.extend(catch_up.take());
        stories.push(with_own_cuts(calm));
    } else {
        stories.push(with_own_cuts(calm));
        stories.extend(returning);
    }

    // The first of two cuts often only repeats a restart that the run has too.
    if case.cuts.len() > 1 {
        stories.push(Story {
            draft: short.clone(),
            cuts: keep_last_cut(case),
        });
    }

    stories.extend(list_subsets(&scheduled).into_iter().map(with_own_cuts));
    stories.extend(catch_up);
    stories.push(with_own_cuts(short));

    let mut seen = BTreeSet::from([(case.draft.to_toml(), case.cuts.len())]);
    stories.retain(|story| seen.insert((story.draft.to_toml(), story.cuts.len())));
    stories
}

/// Keeps one of the last kills of `draft`, or all its commands.
fn list_subsets(draft: &Draft) -> Vec<Draft> {
    let keep = |is_kept: &dyn Fn(&Settings) -> bool| {
        let mut subset = draft.clone();
        subset.retain_faults(is_kept);
        subset
    };
    let is_command = |fault: &Settings| fault.text("kind").as_deref() == Some("admin");

    // A kill leaves unsynced files, which a later recovery may trust.
    let kills = Vec::from_iter(draft.list_faults().filter(|fault| is_kill(fault)));
    let kills = kills.into_iter().rev().take(MAX_SINGLE_KILLS);

    let mut subsets = Vec::from_iter(kills.map(|kill| keep(&|fault| fault == kill)));
    subsets.push(keep(&is_command));
    subsets
}

/// Returns the last cut of `case` as the only one.
fn keep_last_cut(case: &Case) -> Vec<(CrashKind, Survivors)> {
    let (mut kind, survivors) = case.cuts.last().expect("the case has a cut").clone();
    kind.depth = 0;
    vec![(kind, survivors)]
}

/// The last host of a cluster is down from the start, and misses many operations.
struct Absence<'a> {
    case: &'a Case,
    /// Has no faults.
    calm: &'a Draft,
    lasts: SimDuration,
}

impl<'a> Absence<'a> {
    const START: SimDuration = SimDuration::from_ms(100);

    /// The workload of `calm` ends at `end`. Returns `None` unless the other hosts can serve alone.
    fn plan(case: &'a Case, calm: &'a Draft, end: SimDuration) -> Option<Self> {
        const ELECTION: SimDuration = SimDuration::from_secs(1);

        let per_operation = end.as_ns() / case.size.operations.max(1);
        let enough = ELECTION + SimDuration::from_ns(per_operation * MISSED_OPERATIONS);
        let lasts = enough.min(end);

        let is_cluster = case.scenario.nodes >= 3 && case.scenario.services().is_empty();
        is_cluster.then_some(Absence { case, calm, lasts })
    }

    /// The peers restart meanwhile, so they have a new term, and must send their whole state. Then the
    /// host returns, and the only cut interrupts its catching up.
    fn create_return(&self) -> Story {
        const RECOVERIES: SimDuration = SimDuration::from_secs(3);
        const RESTART: SimDuration = SimDuration::from_ms(1);

        let scenario = &self.case.scenario;
        let workload = scenario.end_of_workload().since(SimTime::ZERO);
        let end = workload.min(self.lasts + RECOVERIES);
        let share = |percent| round_up(SimDuration::from_ns(end.as_ns() / 100 * percent), 2);

        let mut draft = match scenario.clients.clients {
            0 => self.calm.clone(),
            _ => Edit::EndWorkload(end).apply(self.calm),
        };

        let last = scenario.nodes - 1;
        draft.add_fault(create_kill(last..last + 1, Self::START, Some(share(70))));
        if self.may_all_be_down() {
            draft.add_fault(create_kill(0..last, share(40), Some(RESTART)));
        }

        let cuts = keep_last_cut(self.case);
        Story { draft, cuts }
    }

    /// The first cut restarts all hosts, and the second interrupts the catching up.
    fn create_catch_up(&self) -> Option<Story> {
        if !self.may_all_be_down() {
            return None;
        }

        let last = self.case.scenario.nodes - 1;
        let mut draft = end_workload(self.case, self.calm, self.lasts);
        draft.add_fault(create_kill(last..last + 1, Self::START, None));

        let ahead = CrashKind {
            is_ahead: true,
            ..CrashKind::default()
        };
        let cuts = [ahead, CrashKind::default()].map(|kind| (kind, Survivors::FEWEST));
        let cuts = cuts.to_vec();
        Some(Story { draft, cuts })
    }

    fn may_all_be_down(&self) -> bool {
        let scenario = &self.case.scenario;
        scenario.max_down.is_none_or(|max| max >= scenario.nodes)
    }
}

fn create_kill(nodes: Range<u32>, at: SimDuration, lasts: Option<SimDuration>) -> Settings {
    let target = Target::Nodes(nodes.map(NodeId).collect());

    let mut kill = Settings::default();
    kill.insert_setting("kind", SettingValue::Text("kill".to_owned()));
    kill.insert_setting("target", SettingValue::Target(target));
    kill.insert_setting("at", SettingValue::Duration(at));
    if let Some(lasts) = lasts {
        kill.insert_setting("for", SettingValue::Latency(lasts.into()));
    }
    kill
}

fn end_workload(case: &Case, draft: &Draft, end: SimDuration) -> Draft {
    let end = round_up(end, 2);

    match SimTime::ZERO + end < case.scenario.end_of_workload() && case.scenario.clients.clients > 0
    {
        true => Edit::EndWorkload(end).apply(draft),
        false => draft.clone(),
    }
}

fn is_kill(fault: &Settings) -> bool {
    let command = fault.text("command").unwrap_or_default();
    let name = command.split_whitespace().next().unwrap_or_default();

    fault.text("kind").as_deref() == Some("kill") || [KILL_PROCESS, KILL_CHILD].contains(&name)
}
