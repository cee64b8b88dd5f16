//! The folder `results/<scenario>/<seed>/` contains the files of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::CommandContext;
use super::execution::FinishedRun;
use super::run_options::SeedRange;
use super::scenario_file::relocate_programs;
use super::sweep::SweepScenario;
use crate::base::{ForkedSeed, pluralize};
use crate::history::{HistoryOperation, write_jsonl_with_errors};
use crate::report::{
    self, FileBatch, FileError, RunResults, lock_folder, write_operations_with_shards,
};
use crate::run::{Outcome, create_scenario_for_seed, to_toml};
use crate::scenario::Scenario;
use crate::sweep::Refusal;

pub(super) const DEFAULT: &str = "results";
pub(super) const RESULTS: &str = "results.json";
const HISTORY: &str = "history.jsonl";
const OPERATIONS: &str = "ops.csv";
const LATENCY_PARTS: &str = "latency-parts.csv";
pub(super) const TRAIL: &str = "trail.bin";
const SCENARIO: &str = "scenario.toml";
/// The folder for the logs of a run that could not be simulated.
const REFUSED: &str = "refused";
/// The folder for the logs of a run that the user has interrupted.
pub(super) const INTERRUPTED: &str = "interrupted";
pub(super) const TRACE: &str = "trace.jsonl";
pub(super) const TIMELINE: &str = "timeline.html";
pub(super) const SHARDS: &str = "shards";
pub(super) const JOURNAL_EXTENSION: &str = "journal";

/// If earlier results are from a protocol that this program lacks, new results get a separate
/// folder.
pub(super) fn prepare_results_folder(
    out: &Path,
    scenario: &Scenario,
    session: &mut CommandContext,
) -> PathBuf {
    let mut folder = out.join(&scenario.name);
    session.results = Some(out.to_owned());

    if let Some(earlier) = read_earlier_protocol(&folder)
        && !session
            .protocols
            .iter()
            .any(|protocol| protocol.name == earlier)
    {
        let before = folder.display().to_string();
        folder.push(&scenario.protocol);
        if !session.quiet {
            let why = format!(
                "{before} has results of the protocol `{earlier}`, which this program lacks"
            );
            let _ = writeln!(session.err, "{why}: new results go to {}", folder.display());
        }
    }

    for tables in [folder.clone(), folder.join(SHARDS)] {
        let removed = report::list_and_remove_abandoned_files(&tables);

        // A journal has the rows of its sweep.
        if !removed.is_empty() && list_journals(&tables).is_empty() && !session.quiet {
            let (names, tables) = (removed.join(", "), tables.display());
            let note = format!("removed what a killed command has left in {tables}: {names}");
            let _ = writeln!(session.err, "note: {note}");
        }
    }

    for (_, run) in list_run_folders(&folder) {
        report::remove_abandoned_files(&run);
    }
    folder
}

pub(super) fn list_journals(folder: &Path) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let is_journal = |path: &PathBuf| path.extension().is_some_and(|end| end == JOURNAL_EXTENSION);
    entries.map(|one| one.path()).filter(is_journal).collect()
}

/// Returns the protocol of the sweep in `folder`, or else that of one of its runs.
fn read_earlier_protocol(folder: &Path) -> Option<String> {
    let read_protocol = |path: PathBuf| {
        let results = read_json_file::<Value>(&path)?;
        results["protocol"].as_str().map(str::to_owned)
    };

    read_protocol(folder.join("sweep.json"))
        .or_else(|| list_run_folders(folder).find_map(|(_, run)| read_protocol(run.join(RESULTS))))
}

pub(super) fn list_run_folders(folder: &Path) -> impl Iterator<Item = (ForkedSeed, PathBuf)> {
    fs::read_dir(folder)
        .into_iter()
        .flatten()
        .filter_map(Result::ok)
        .filter_map(|entry| {
            let name = entry.file_name();
            let seed = name
                .to_str()?
                .parse::<ForkedSeed>()
                .ok()
                .filter(|seed| *name == *seed.to_string())?;
            Some((seed, entry.path()))
        })
}

/// Incomplete results that cannot replace earlier results get the suffix `-part`, `-part-2` and so
/// on.
fn add_incomplete_results_suffix(name: &str, part: u32) -> String {
    let (stem, extension) = name.rsplit_once('.').unwrap_or((name, ""));
    match part {
        0 => name.to_owned(),
        1 => format!("{stem}-part.{extension}"),
        _ => format!("{stem}-part-{part}.{extension}"),
    }
}

/// Incomplete new results replace neither complete results nor results of other seeds, unless these
/// are outdated. Returns true if the file `table` has the new results, and a message about kept or
/// lost results. `outdated` lists files that an earlier run may have left, and that this run does
/// not write.
pub(super) fn publish_results(
    mut draft: FileBatch,
    folder: &Path,
    [table, summary]: [&str; 2],
    new: &Value,
    outdated: &[&str],
) -> Result<(bool, Option<String>), FileError> {
    // Two commands that end at the same time must not mix their files.
    let _lock = lock_folder(folder);
    let path = |name: &str, part| folder.join(add_incomplete_results_suffix(name, part));
    let read_summary = |part| read_json_file::<Value>(&path(summary, part)).unwrap_or_default();
    let replaces_all = new["complete"] != false || is_outdated(&read_summary(0), new);
    let mut part = 0;
    let mut reason = None;

    while !replaces_all
        && path(table, part).is_file()
        && let Some(why) = explain_why_table_is_kept(&read_summary(part), new)
    {
        reason = reason.or(Some(why));
        part += 1;
    }

    let earlier_settings = &read_summary(part)["settings"];
    let has_other_settings = !earlier_settings.is_null() && *earlier_settings != new["settings"];

    let mut replaced = 0;
    let mut lost = Vec::new();
    while replaces_all && path(table, replaced).exists() {
        if let Some(count) = count_seeds_unless_included(&read_summary(replaced), new) {
            lost.push(count.to_string());
        }
        replaced += 1;
    }

    let names = draft.rename_unsaved_files(|name| add_incomplete_results_suffix(name, part));
    draft.save_files()?;

    let old: Vec<String> = outdated
        .iter()
        .map(|name| add_incomplete_results_suffix(name, part))
        .collect();
    report::remove_old_files(folder, &old, &[summary])?;

    for part in 1..replaced {
        let names = names
            .iter()
            .map(String::as_str)
            .chain(outdated.iter().copied());
        for name in names {
            let _ = fs::remove_file(path(name, part));
        }
    }

    let note = if let Some(why) = reason {
        let kept = path(table, 0).display().to_string();
        let saved = path(table, part).display().to_string();
        let remark = match read_summary(0)["settings"] == new["settings"] {
            true => "",
            false => ", with other settings than the kept ones",
        };
        Some(format!(
            "{kept} {why} and is kept; the finished seeds are in {saved}{remark}"
        ))
    } else if !lost.is_empty() {
        Some(format!(
            "replaced the results of {}",
            pluralize(lost.join(" and "), "seed", "seeds")
        ))
    } else if has_other_settings {
        Some("replaced results with other settings".to_owned())
    } else {
        None
    };

    Ok((part == 0, note))
}

/// Earlier results are outdated if the scenario file has changed, or if all their failures are
/// fixed. Results with other `--set` options are not outdated.
fn is_outdated(earlier: &Value, new: &Value) -> bool {
    // A summary does not list all seeds of a frequent kind of failure.
    let is_fixed = |kind: &Value| {
        let listed = kind["seeds"].as_array().map(|seeds| seeds.len() as u64);
        kind["count"].as_u64() == listed && count_seeds_unless_included(kind, new).is_none()
    };
    let all_passed = new["kinds"][0].is_null() && new["unknown"] == 0;
    let kinds = earlier["kinds"]
        .as_array()
        .filter(|kinds| all_passed && !kinds.is_empty());
    let are_fixed = kinds.is_some_and(|kinds| kinds.iter().all(is_fixed));

    earlier["set"] == new["set"] && (are_fixed || earlier["settings"] != new["settings"])
}

fn explain_why_table_is_kept(earlier: &Value, new: &Value) -> Option<&'static str> {
    // Early versions wrote summaries without the field `complete`.
    let is_complete = earlier["complete"] != false;

    if is_complete {
        Some("is complete")
    } else if count_seeds_unless_included(earlier, new).is_some() {
        Some("has further seeds")
    } else {
        None
    }
}

/// Returns the number of earlier seeds, or `None` if the new results include all of them.
fn count_seeds_unless_included(earlier: &Value, new: &Value) -> Option<u64> {
    let [first, last] = find_first_and_last_seed(earlier)?;
    let is_included =
        find_first_and_last_seed(new).is_some_and(|new| new[0] <= first && last <= new[1]);
    (!is_included).then_some(last - first + 1)
}

/// The summary of a sweep contains a range of seeds. The summary of a comparison lists all seeds.
fn find_first_and_last_seed(summary: &Value) -> Option<[u64; 2]> {
    let seeds = &summary["seeds"];
    let range = match seeds.as_array() {
        Some(list) => format!("{}..={}", list.first()?.as_str()?, list.last()?.as_str()?),
        None => seeds.as_str()?.to_owned(),
    };
    let range: SeedRange = range.parse().ok()?;
    Some([range.first, range.seed(range.count - 1).0])
}

/// In `seeds`, the value `true` marks a seed that no longer fails. After a change of the scenario
/// file, all earlier failures are outdated. Returns the number of removed folders, and the seeds of
/// the remaining failures.
pub(super) fn remove_old_failures(
    subject: &SweepScenario,
    seeds: &BTreeMap<ForkedSeed, bool>,
) -> (u64, Vec<ForkedSeed>) {
    let mut removed = 0;
    let mut remaining = Vec::new();
    let known = subject.scenario.list_fingerprints();
    for (seed, run) in list_run_folders(&subject.folder) {
        let is_failure =
            |found: &EarlierRunResults| !found.expected.unwrap_or(found.verdict != "invalid");
        let Some(found) = read_json_file(&run.join(RESULTS)).filter(is_failure) else {
            continue;
        };

        let has_same_options = found.set.unwrap_or_default() == subject.scenario.overrides;
        let has_changed = has_same_options && !known.contains(&found.settings);
        if !has_changed && seeds.get(&seed) != Some(&true) {
            remaining.push(seed);
            continue;
        }

        // The file `results.json` is removed last, so that the next sweep can finish an interrupted
        // removal.
        let names = [
            HISTORY,
            OPERATIONS,
            LATENCY_PARTS,
            TRAIL,
            SCENARIO,
            TRACE,
            TIMELINE,
            RESULTS,
        ];
        for name in find_log_files(&run).iter().map(String::as_str).chain(names) {
            let _ = fs::remove_file(run.join(name));
        }

        let _ = fs::remove_dir(&run);
        removed += u64::from(!run.join(RESULTS).exists());
    }

    (removed, remaining)
}

fn read_json_file<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

#[derive(Deserialize)]
struct EarlierRunResults {
    digest: String,
    settings: String,
    set: Option<Vec<String>>,
    #[serde(default)]
    verdict: String,
    expected: Option<bool>,
    #[serde(default)]
    checks: Value,
    #[serde(default)]
    memory_exhausted: bool,
}

impl EarlierRunResults {
    fn has_exhausted_memory(&self) -> bool {
        // Files of earlier releases lack the flag. They have this text, which no later release can
        // reword.
        const EARLIER_MARK: &str = "see `limits.memory_bytes`";
        self.memory_exhausted || self.checks.to_string().contains(EARLIER_MARK)
    }
}

pub(super) struct EarlierRun {
    /// `None` if there is no earlier run, or if the memory limit ended it at an unpredictable
    /// event.
    pub(super) digest: Option<String>,
    /// Warns that the new results replace results of a run with other settings.
    pub(super) note: Option<String>,
}

pub(super) fn read_earlier_run(folder: &Path, scenario: &Scenario) -> EarlierRun {
    let path = folder.join(RESULTS);
    let results: Option<EarlierRunResults> = read_json_file(&path);
    let what = match &results {
        None if !path.exists() => None,
        Some(results) if scenario.list_fingerprints().contains(&results.settings) => None,
        Some(_) => Some("is from a run with other settings"),
        None => Some("is not a result of a run"),
    };

    let note = what.map(|what| format!("{} {what} and is replaced.", path.display()));
    let results = results.filter(|results| !results.has_exhausted_memory());
    EarlierRun {
        digest: results.map(|results| results.digest),
        note,
    }
}

/// Returns true if the files replace those of another run. The timeline, the trace and the parts of
/// latency that an earlier command has written for the same run stay.
pub(super) fn save_run_results(
    dir: &Path,
    scenario: &Scenario,
    run: &FinishedRun,
) -> Result<bool, FileError> {
    let earlier = read_earlier_run(dir, scenario);
    let is_same_run =
        earlier.note.is_none() && earlier.digest.as_ref() == Some(&run.results.digest);

    write_run_files(FileBatch::new(dir)?, scenario, run)?;

    let written = list_log_files(&run.outcome);
    let mut old_logs = find_log_files(dir);
    old_logs.retain(|old| written.iter().all(|(name, _)| name != old));

    let mut outdated = Vec::from_iter(old_logs.iter().map(String::as_str));
    if !is_same_run {
        outdated.extend([TRACE, TIMELINE]);
    }
    if !scenario.varies_by_seed() {
        outdated.push(SCENARIO);
    }
    if !is_same_run && run.outcome.private().latency_parts.is_none() {
        outdated.push(LATENCY_PARTS);
    }

    report::remove_old_files(dir, &outdated, &[RESULTS, HISTORY, OPERATIONS, TRAIL])?;
    Ok(!is_same_run && (earlier.note.is_some() || earlier.digest.is_some()))
}

/// The files contain no wall-clock time, so two runs of a seed have identical files.
pub(super) fn write_run_files(
    mut draft: FileBatch,
    scenario: &Scenario,
    run: &FinishedRun,
) -> Result<(), FileError> {
    let FinishedRun {
        outcome,
        operations,
        results,
        trail,
        ..
    } = run;
    let results = RunResults {
        wall_seconds: None,
        deterministic: None,
        regression: None,
        new_states: None,
        ..results.clone()
    };

    draft.write(RESULTS, |file| {
        writeln!(file, "{}", serde_json::to_string_pretty(&results)?)
    })?;
    draft.write(HISTORY, |file| {
        write_jsonl_with_errors(&outcome.history, &list_errors(outcome, operations), file)
    })?;
    draft.write(OPERATIONS, |file| {
        write_operations_with_shards(&outcome.history, operations, &outcome.shards, file)
    })?;

    if let Some(parts) = &outcome.private().latency_parts {
        draft.write(LATENCY_PARTS, |file| {
            report::write_latency_parts(&outcome.history, operations, parts, file)
        })?;
    }

    if scenario.varies_by_seed() {
        let text = to_toml(&create_scenario_for_seed(
            &scenario.with_forks(&outcome.forked_seed()),
            outcome.seed,
        ));
        let text = relocate_programs(&text, scenario, draft.folder());
        draft.write(SCENARIO, |file| file.write_all(text.as_bytes()))?;
    }

    for (name, text) in list_log_files(outcome) {
        draft.write(&name, |file| file.write_all(text.as_bytes()))?;
    }

    draft.write(TRAIL, |file| file.write_all(&trail.clone().into_bytes()))?;
    draft.save_files()
}

pub(super) fn remove_latency_parts(folder: &Path) -> Result<(), FileError> {
    report::remove_old_files(folder, &[LATENCY_PARTS], &[])
}

/// Without a `page`, removes the timeline of an earlier run.
pub(super) fn save_timeline(folder: &Path, page: Option<&str>) -> Result<(), FileError> {
    let Some(page) = page else {
        return report::remove_old_files(folder, &[TIMELINE], &[]);
    };

    let mut batch = FileBatch::new(folder)?;
    batch.write(TIMELINE, |file| file.write_all(page.as_bytes()))?;
    batch.save_files()
}

/// Keeps the logs of a run that has ended the command with an error. Returns their folder.
pub(super) fn save_logs_of_refusal(out: &Path, refusal: &Refusal) -> Result<PathBuf, FileError> {
    save_logs(out.join(&refusal.scenario).join(REFUSED), &refusal.logs)
}

/// Replaces the logs in `folder`, and returns it. Each log is a name and a text.
pub(super) fn save_logs(folder: PathBuf, logs: &[(String, String)]) -> Result<PathBuf, FileError> {
    let old = find_log_files(&folder);
    report::remove_old_files(
        &folder,
        &Vec::from_iter(old.iter().map(String::as_str)),
        &[],
    )?;

    let mut batch = FileBatch::new(&folder)?;
    for (name, text) in logs {
        batch.write(name, |file| file.write_all(text.as_bytes()))?;
    }
    batch.save_files().map(|()| folder)
}

fn list_log_files(outcome: &Outcome) -> Vec<(String, String)> {
    outcome
        .program
        .iter()
        .flat_map(|program| program.list_log_files())
        .collect()
}

/// Returns the text of each error that a program has answered, by the index of its event.
pub(super) fn list_errors<'a>(
    outcome: &'a Outcome,
    operations: &[HistoryOperation],
) -> BTreeMap<usize, &'a str> {
    let errors = outcome
        .program
        .iter()
        .flat_map(|program| &program.clients.errors);
    let locate = |operation: usize| operations.get(operation)?.returned;

    errors
        .filter_map(|(operation, text)| Some((locate(*operation)?, text.as_str())))
        .collect()
}

pub(super) fn find_log_files(folder: &Path) -> Vec<String> {
    let is_log = |name: &String| {
        let node = name
            .strip_prefix(['n', 'c'])
            .and_then(|rest| rest.strip_suffix(".log"))
            .and_then(|rest| rest.trim_end_matches(".files").split('-').next());
        node.is_some_and(|node| node.parse::<u32>().is_ok())
    };

    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    names.filter(is_log).collect()
}
