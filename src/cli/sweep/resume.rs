//! Enters the runs of a sweep into its journal, and continues a sweep from there.

use std::collections::BTreeSet;

use super::journal::{Journal, RegressionRun, RunEntry};
use super::{FailureTally, ScenarioSweep, SweepGuides, SweepPlan, SweepScenario};
use crate::base::{ForkedSeed, pluralize};
use crate::cli::execution::{FinishedRun, Verification};
use crate::cli::progress_bar::create_progress_bar;
use crate::cli::warnings::print_message;
use crate::cli::{CommandContext, Result};
use crate::run::Outcome;
use crate::scenario::LocatedError;
use crate::sweep::{
    Executables, Guide, GuideEntry, Interrupted, Record, RegressionSeed, in_batches,
};

/// Gives each sweep its journal. With `--resume`, adds the runs of that journal to the sweep, and
/// leaves in `first` only the regression seeds that have yet to run.
pub(super) fn open_journals(
    plan: &SweepPlan,
    first: &mut Vec<(usize, RegressionSeed)>,
    sweeps: &mut [ScenarioSweep<'_>],
    guides: &SweepGuides,
    session: &mut CommandContext,
) -> Result<FailureTally> {
    let mut tally = FailureTally::default();

    for (place, (sweep, subject)) in sweeps.iter_mut().zip(&plan.scenarios).enumerate() {
        let own = first.iter().filter(|(owner, _)| *owner == place);
        let seeds = own.map(|(_, regression)| regression.forked_seed().to_string());
        let mut journal = Journal::new(plan, subject, seeds.collect());

        sweep.executables = subject.hash_declared_programs();
        let mut notes = Vec::new();

        if !plan.resumes {
            notes = journal.describe_killed_sweeps();
        } else if journal.resume(&sweep.executables, subject.find_home())? {
            repeat_first_run(&journal, subject, &sweep.executables, session)?;
            restore_guide(&journal, plan, (guides, place), session)?;

            let finished = add_earlier_runs(&journal, plan, sweep, &mut tally, session)?;
            first.retain(|(owner, regression)| {
                let seed = regression.forked_seed().to_string();
                *owner != place || (journal.has_regression_seed(&seed) && !finished.contains(&seed))
            });

            let seeds = pluralize(sweep.resumed.runs, "finished seed", "finished seeds");
            notes.push(format!("resuming {} after {seeds}", sweep.name()));
        } else {
            let name = sweep.name();
            notes.push(format!("{name} has no journal, so its sweep starts anew"));
        }

        for note in notes.iter().filter(|_| !session.quiet) {
            let _ = writeln!(session.err, "note: {note}");
        }
        sweep.journal = Some(journal);
    }

    Ok(tally)
}

/// A link or a search path can select another file, although the earlier one has not changed.
fn repeat_first_run(
    journal: &Journal,
    subject: &SweepScenario,
    declared: &Executables,
    session: &CommandContext,
) -> Result<()> {
    let first = journal.read_runs()?.next();
    let Some(first) = first.filter(|run| !run.executables.is_empty()) else {
        return Ok(());
    };

    let seed = parse_row(&first)?.forked_seed();
    let (run, mut used) = Executables::record(subject.find_home(), || {
        let (scenario, interrupt) = (&subject.scenario, &session.interrupt);
        FinishedRun::run_seed(
            session.runner,
            scenario,
            &seed,
            Verification::Never,
            interrupt,
        )
    });
    run?;
    used.add_all(declared);

    match used.find_replacement(&first.executables) {
        Some(name) => {
            let name = name.escape_debug();
            Err(journal.reject(&format!(
                "seed {seed} now uses `{name}` instead of another file"
            )))
        }
        None => Ok(()),
    }
}

/// All states of fast runs would take many times the room of their rows. So the journal has only
/// their new states, and the runs of the unfinished batch are repeated.
fn restore_guide(
    journal: &Journal,
    plan: &SweepPlan,
    (guides, place): (&SweepGuides, usize),
    session: &CommandContext,
) -> Result<()> {
    let Some(mut guide) = guides.lock_guide(place) else {
        return Ok(());
    };

    let subject = &plan.scenarios[place];
    let restored = match subject.journals_all_states() {
        true => journal.count_runs(),
        false => journal.count_runs() / Guide::BATCH * Guide::BATCH,
    };

    let mut repeated: Vec<ForkedSeed> = Vec::new();
    let runs = journal.read_runs()?.filter(|run| run.regression.is_none());
    for (index, run) in (0..).zip(runs) {
        let seed = parse_row(&run)?.forked_seed();
        match run.guide {
            Some(entry) if index < restored => guide.add_entry(seed, entry),
            _ => repeated.push(seed),
        }
    }

    let count = repeated.len() as u64;
    let bar = create_progress_bar(Some(count), "repeated seeds", session.quiet);
    let (runner, interrupt) = (session.runner, &session.interrupt);

    let work = |index: u64| {
        let (scenario, seed) = (&subject.scenario, &repeated[index as usize]);
        let run = FinishedRun::run_seed(runner, scenario, seed, Verification::Never, interrupt)?;
        Ok(Box::new(run.discard_history_unless_failed()))
    };
    let deliver = |_, run: Result<Box<FinishedRun>, Interrupted>| -> Result<()> {
        guide.add_run(&run?.outcome);
        bar.inc(1);
        Ok(())
    };

    let window = Guide::LAG as usize;
    let result = in_batches(count, plan.count_threads(), window, work, deliver);
    bar.finish_and_clear();
    result
}

fn parse_row(run: &RunEntry) -> Result<Record> {
    Record::parse(&run.row).ok_or_else(|| "a journal has an invalid row".to_owned().into())
}

/// Returns the regression seeds among the runs.
fn add_earlier_runs(
    journal: &Journal,
    plan: &SweepPlan,
    sweep: &mut ScenarioSweep<'_>,
    tally: &mut FailureTally,
    session: &mut CommandContext,
) -> Result<BTreeSet<String>> {
    let mut regressions = BTreeSet::new();

    for run in journal.read_runs()? {
        let record = parse_row(&run)?;
        let is_regression = run.regression.is_some();

        let similar = match run.regression {
            Some(RegressionRun { has_other_digest }) => {
                regressions.insert(record.forked_seed().to_string());
                sweep.add_regression_run(&record, has_other_digest)
            }
            None => sweep.add_run(&record),
        };
        sweep.add_table_row(&record, is_regression)?;
        tally.add_run(&record, plan);

        sweep.added_regressions += u64::from(run.is_new_regression);
        sweep.executables.add_all(&run.executables);
        if let Some(ingredients) = &run.ingredients {
            sweep.pairs.add_run(ingredients);
        }
        if let Some(trials) = &run.trials {
            sweep.trials.add(trials);
        }

        for (path, line, column, message) in run.warnings {
            sweep.warnings.push(LocatedError {
                path,
                line,
                column,
                message,
            });
        }

        if similar == 1 {
            sweep.print_run_result(&record, None, is_regression, similar, session)?;
        }
    }

    sweep.mark_runs_as_resumed();
    Ok(regressions)
}

/// What a run has added to its sweep, beside its row.
pub(super) struct RunAdditions<'a> {
    pub(super) regression: Option<RegressionRun>,
    pub(super) is_new_regression: bool,
    pub(super) executables: &'a Executables,
    pub(super) guide: Option<GuideEntry>,
    /// The number of the sweep's warnings before this run.
    pub(super) earlier_warnings: usize,
}

impl ScenarioSweep<'_> {
    /// Call this function after all other files of the run are saved.
    pub(super) fn add_to_journal(
        &mut self,
        record: &Record,
        outcome: &Outcome,
        additions: RunAdditions<'_>,
    ) -> Result<()> {
        let was_unchanged = self.executables.find_changed().is_none();
        let mut executables = self.executables.add_all(additions.executables);

        if was_unchanged && let Some(name) = self.executables.find_changed() {
            let seed = record.forked_seed();
            print_message(&format!(
                "`{}` has changed during the sweep: seed {seed} ran another build than earlier seeds",
                name.escape_debug()
            ));
        }

        // The first entry also has the programs that the scenario names.
        if self.count_all_runs() == 1 {
            executables.clone_from(&self.executables);
        }

        let Some(journal) = &mut self.journal else {
            return Ok(());
        };

        let mut warnings = Vec::new();
        for warning in &self.warnings[additions.earlier_warnings..] {
            let LocatedError {
                path,
                line,
                column,
                message,
            } = warning.clone();
            warnings.push((path, line, column, message));
        }

        let ingredients = outcome.private().ingredients.as_ref();
        Ok(journal.add_run(RunEntry {
            row: record.row(),
            regression: additions.regression,
            is_new_regression: additions.is_new_regression,
            ingredients: (ingredients.filter(|_| additions.regression.is_none())).cloned(),
            trials: outcome.private().trials.as_deref().cloned(),
            guide: additions.guide,
            executables,
            warnings,
        })?)
    }
}
