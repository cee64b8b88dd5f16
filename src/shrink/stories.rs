//! Tries the simplest ways to the state at which a trial cut has failed.
//!
//! A run of a cluster takes seconds, and one removal of a fault rarely keeps its failure. But most of
//! its faults only made a host recover or catch up, and one fault does that as well.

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

/// `case` has a cut, and `unused` are its tables of faults that never occur.
pub(super) fn find_short_story(
    search: &mut Search<'_>,
    case: &Case,
    unused: Vec<usize>,
    max_work: u64,
) -> Option<Case> {
    for story in list_stories(case, unused) {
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

/// Each draft ends soon after the first cut of `case`. The first ones have the fewest faults.
fn list_stories(case: &Case, unused: Vec<usize>) -> Vec<Story> {
    const MIN_MARGIN: SimDuration = SimDuration::from_ms(100);

    let at = case.cut_at.unwrap_or_default().since(SimTime::ZERO);
    let margin = MIN_MARGIN.max(SimDuration::from_ns(at.as_ns() / 10));
    let short = Edit::RemoveTables(unused).apply(&case.draft);
    let short = end_workload(case, &short, at + margin);

    let mut calm = short.clone();
    for fault in &case.random_faults {
        calm = fault.remove_from(&calm);
    }

    let keep = |is_kept: &dyn Fn(&Settings) -> bool| {
        let mut draft = calm.clone();
        draft.retain_faults(is_kept);
        draft
    };
    let is_command = |fault: &Settings| fault.text("kind").as_deref() == Some("admin");

    // A kill leaves unsynced files, which a later recovery may trust.
    let kills = Vec::from_iter(calm.list_faults().filter(|fault| is_kill(fault)));
    let kills = kills.into_iter().rev().take(MAX_SINGLE_KILLS);

    let mut drafts = vec![keep(&|_| false)];
    drafts.extend(kills.map(|kill| keep(&|fault| fault == kill)));
    drafts.extend([keep(&is_command), short]);
    drafts.dedup_by_key(|draft| draft.to_toml());

    let with_own_cuts = |draft| Story {
        draft,
        cuts: case.cuts.clone(),
    };
    let mut stories = Vec::from_iter(drafts.into_iter().map(with_own_cuts));

    // The first of two cuts often only repeats a restart that the run has too.
    if let [_, (kind, survivors)] = &case.cuts[..] {
        let story = Story {
            draft: stories[stories.len() - 1].draft.clone(),
            cuts: vec![(
                CrashKind {
                    depth: 0,
                    ..kind.clone()
                },
                *survivors,
            )],
        };
        stories.insert(1, story);
    }

    let position = match case.cuts[0].0.is_ahead {
        true => 0,
        false => stories.len() - 1,
    };
    let catch_ups = list_catch_ups(case, &keep(&|_| false), at + margin);
    stories.splice(position..position, catch_ups);
    stories
}

/// One host is down from the start. The first cut restarts all, and the second interrupts its catching up.
fn list_catch_ups(case: &Case, calm: &Draft, end: SimDuration) -> Vec<Story> {
    let scenario = &case.scenario;
    let cuts_all_hosts = scenario.max_down.is_none_or(|max| max >= scenario.nodes);
    if scenario.nodes < 3 || !cuts_all_hosts || !scenario.services().is_empty() {
        return Vec::new();
    }

    let mut kill = Settings::default();
    let last_host = Target::Nodes(vec![NodeId(scenario.nodes - 1)]);
    kill.insert_setting("kind", SettingValue::Text("kill".to_owned()));
    kill.insert_setting("target", SettingValue::Target(last_host));
    kill.insert_setting("at", SettingValue::Duration(SimDuration::from_ms(100)));

    let ahead = CrashKind {
        is_ahead: true,
        ..CrashKind::default()
    };
    let cuts = [ahead, CrashKind::default()]
        .map(|kind| (kind, Survivors::FEWEST))
        .to_vec();

    // A new leader may have to be elected first.
    let share = end.as_ns() / case.size.operations.max(1) * MISSED_OPERATIONS;
    let early = SimDuration::from_ns(share) + SimDuration::from_secs(1);

    let create = |end| {
        let mut draft = end_workload(case, calm, end);
        draft.add_fault(kill.clone());

        let cuts = cuts.clone();
        Story { draft, cuts }
    };
    let ends = (early < end).then_some(early).into_iter().chain([end]);
    ends.map(create).collect()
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
