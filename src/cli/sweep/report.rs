//! The final report of one scenario of a sweep.

use std::collections::BTreeMap;
use std::io;
use std::ops::Deref;

use super::first_failures::format_counts;
use super::printer::{PrintOptions, ShownFailures};
use crate::base::{ForkedSeed, pluralize};
use crate::check::{Measure, Verdict};
use crate::cli::loading::RegressionOptions;
use crate::cli::output::{
    describe_expectation, format_choice_of_kind, format_replay_command, format_shrink_command,
    format_verdict,
};
use crate::cli::{CommandContext, ExitCode};
use crate::report::figures::OptionalFigure;
use crate::report::headline::Headline;
use crate::report::palette::{self, FAINT, HEADING, WARNING, style_text};
use crate::report::summary_line::NO_FAILOVER;
use crate::report::wrap::{wrap_last_column, wrap_text};
use crate::report::{
    EventCoverage, FailureKinds, FaultCoverage, Table as TextTable, shorten_kind_name,
};
use crate::store::{Record, SeedName};
use crate::sweep::{Judgement, MAX_FOLDERS, SeedCounts, StopReason, SweepFiles, Tally};

/// A table of the report lists at most this number of kinds of failures.
const MAX_KINDS: usize = 20;
/// `sweep.csv` has all reasons.
const MAX_UNKNOWN_REASONS: usize = 3;

/// In a smaller sweep, low coverage only means that a fault affected no run at all.
const MIN_COVERED_RUNS: u64 = 20;

pub(super) struct SweepReport<'r> {
    pub(super) tally: &'r Tally<'r>,
    pub(super) files: &'r SweepFiles,
    pub(super) shown: &'r ShownFailures,
    pub(super) options: PrintOptions<'r>,
}

impl<'r> Deref for SweepReport<'r> {
    type Target = Tally<'r>;

    fn deref(&self) -> &Tally<'r> {
        self.tally
    }
}

impl SweepReport<'_> {
    /// The messages of two kinds can look alike, so each kind after the first one has its name.
    pub(super) fn name_further_kind(&self, record: &Record, is_regression: bool) -> String {
        let counts = if is_regression {
            &self.regressions
        } else {
            &self.seeds
        };

        match counts.kinds.iter_with_names().next() {
            Some((first, _)) if first != record.failure_kind => {
                format!("  (kind: {})", shorten_kind_name(&record.failure_kind))
            }
            _ => String::new(),
        }
    }

    pub(super) fn format_passed_run(&self, record: &Record) -> String {
        let seed = record.forked_seed();
        let style = palette::choose_verdict_style(record.verdict);
        let verdict = style_text(style, format!("{:7}", record.verdict));
        let name = self.format_scenario_prefix();
        let ok = pluralize(record.operations.ok, "operation", "operations");

        let terms = if record.figures.reports(OptionalFigure::LeaderTerms) {
            pluralize(record.leader_terms, "leader term", "leader terms") + ", "
        } else {
            String::new()
        };

        format!(
            "seed {seed}  {verdict}  {name}{ok} ok, {terms}{}",
            record.digest
        )
    }

    pub(super) fn format_scenario_prefix(&self) -> String {
        let name = &self.subject.scenario.name;
        if self.options.has_several_scenarios {
            format!("{name}: ")
        } else {
            String::new()
        }
    }

    pub(super) fn format_replay_command(&self, seed: &ForkedSeed) -> String {
        format_replay_command(
            &self.subject.named,
            &self.list_settings(seed),
            self.spell(seed),
            self.shown.cause_times.get(seed).copied(),
            self.options.out,
        ) + &self.format_regression_options(seed)
    }

    pub(super) fn format_shrink_command(&self, seed: &ForkedSeed) -> String {
        let set = self.list_settings(seed);
        format_shrink_command(
            &self.subject.named,
            &set,
            self.spell(seed),
            self.options.out,
        ) + &self.format_regression_options(seed)
    }

    fn spell(&self, seed: &ForkedSeed) -> SeedName {
        self.names
            .get(seed)
            .cloned()
            .unwrap_or_else(|| seed.clone().into())
    }

    /// Returns the options with which another command has the same run of `seed`.
    fn format_regression_options(&self, seed: &ForkedSeed) -> String {
        let is_redrawn = self.subject.redraws(seed);
        let options = RegressionOptions {
            regressions: self
                .options
                .regressions
                .filter(|_| !is_redrawn)
                .map(Into::into),
            no_regressions: is_redrawn,
        };
        options.format()
    }

    /// Returns the values of `--set` with which a command is about the reported failure of `seed`.
    fn list_settings(&self, seed: &ForkedSeed) -> Vec<String> {
        let mut set = self.subject.scenario.overrides.clone();
        set.extend(
            self.shown
                .later_kinds
                .get(seed)
                .map(|kind| format_choice_of_kind(kind)),
        );
        set
    }

    fn describe_unmet_expectations(&self) -> String {
        let mut unmet = Vec::new();
        if self.seeds.failures > 0
            && let Some(expect) = &self.subject.scenario.expect
        {
            unmet.push(describe_expectation(expect) + " in every run");
        }

        let missing = self.list_missing_expected_events();
        if !missing.is_empty() {
            let was = if missing.len() == 1 { "was" } else { "were" };
            unmet.push(format!("{} {was} never observed", missing.join(", ")));
        }

        unmet.join(", and ")
    }

    /// If the sweep was merged from shards or has several scenarios, `seconds` is `None`.
    pub(super) fn print_report(
        &self,
        seconds: Option<f64>,
        session: &mut CommandContext,
    ) -> io::Result<()> {
        let code = self.judge().code;
        let verdict = self.format_verdict_line();
        let name = self.format_scenario_prefix();
        session.exit_code = session.exit_code.choose_worse_exit_code(code);

        let is_quiet = session.quiet;
        let is_verbose = session.verbose;
        let width = session.text_width();
        let text = session.choose_output_stream();

        if is_quiet {
            text.write_all(self.missing_shards.as_bytes())?;
            self.write_unjudged_runs(width, text)?;
            self.write_cost_changes(width, text)?;
            self.write_quiet_summary(text)?;
        } else if is_verbose {
            self.write_sweep_statistics(text)?;
            self.write_unjudged_runs(width, text)?;
            self.write_cost_changes(width, text)?;
            self.print_speed_and_warnings(seconds, width, text)?;
            session.write_closing_sentence(&self.format_summary_line())?;
        } else {
            self.write_answer(width, text)?;
            self.write_unjudged_runs(width, text)?;
            self.write_cost_changes(width, text)?;
            self.write_evidence(width, text)?;
            self.print_speed_and_warnings(seconds, width, text)?;
        }

        // With `--quiet`, the summary does not repeat the replay command of the first failure.
        let replay = if is_quiet {
            None
        } else {
            self.format_first_replay_command()
        };
        let results = self
            .files
            .saved
            .as_ref()
            .and_then(|saved| saved.path.as_deref());

        session.write_verdict_and_paths((code, &(name + &verdict)), results, replay.as_deref())
    }

    fn write_answer(&self, width: usize, text: &mut dyn io::Write) -> io::Result<()> {
        // A violation matters most, but "no violation" must not hide a hang or a regression.
        let costs = self.judge_costs().map(|changes| changes.summarize_result());
        let mut notes = [self.describe_hangs(), self.describe_unjudged(), costs];
        let first = if self.has_failures() {
            None
        } else {
            notes.iter_mut().find_map(Option::take)
        };

        let mut headline = self.summarize_result();
        headline.begin_with(first);
        headline.add_notes(notes);
        if self.judge().code == ExitCode::Unknown {
            headline.begin_with(Some("inconclusive".to_owned()));
        }

        let sentence = format!("{}{headline}", self.format_scenario_prefix());
        writeln!(
            text,
            "{}\n",
            style_text(HEADING, wrap_text(&sentence, width))
        )?;

        let closing = self.format_first_replay_command();
        for failure in self.shown.first_failures.iter().take(MAX_KINDS) {
            let counts = self.count_failures_of_kind(&failure.kind);
            let replay = self.format_replay_command(&failure.seed);
            let paragraph = failure.format_for_report(counts, &replay, closing.as_deref(), width);
            writeln!(text, "{paragraph}")?;
        }

        let known = self.list_known_failures();
        if !known.is_empty() {
            writeln!(text, "{}\n", wrap_text(&known.join("\n"), width))?;
        }

        let kinds = self.shown.first_failures.len();
        if kinds > 1 {
            write_notes_on_kinds(kinds, text)?;
            writeln!(text)?;
        }
        Ok(())
    }

    /// Counts the seeds, and the regression seeds.
    fn count_failures_of_kind(&self, kind: &str) -> [u64; 2] {
        [&self.seeds, &self.regressions].map(|counts| counts.count_failures_of_kind(kind))
    }

    /// Returns each kind of failure with its first seed.
    fn list_found_kinds(&self) -> BTreeMap<&str, &ForkedSeed> {
        let regressions = self.regressions.kinds.iter_with_names();
        let kinds = regressions.chain(self.seeds.kinds.iter_with_names());
        kinds.map(|(name, kind)| (name, &kind.seeds[0])).collect()
    }

    fn list_known_failures(&self) -> Vec<String> {
        let mut kinds = self.list_found_kinds();
        kinds.retain(|kind, _| self.plan.known.includes_kind(kind));

        let describe = |(kind, first): (&str, &ForkedSeed)| {
            let [seeds, regressions] = self.count_failures_of_kind(kind);
            let (kind, counts) = (shorten_kind_name(kind), format_counts(seeds, regressions));
            format!("known: {kind} in {counts}, first {first}")
        };
        kinds.into_iter().map(describe).collect()
    }

    fn write_unjudged_runs(&self, width: usize, text: &mut dyn io::Write) -> io::Result<()> {
        for (seed, hang) in &self.hangs {
            let reason = wrap_last_column(&format!("seed {seed}  "), &hang.reason, width);
            writeln!(text, "{reason}\n  {}\n", self.format_replay_command(seed))?;
        }
        for why in &self.unjudged {
            writeln!(text, "{}\n", wrap_text(why, width))?;
        }
        Ok(())
    }

    fn describe_unjudged(&self) -> Option<String> {
        let failures = pluralize(self.unjudged.len(), "stored failure", "stored failures");
        (!self.unjudged.is_empty()).then(|| format!("{failures} could not be judged"))
    }

    fn describe_hangs(&self) -> Option<String> {
        let seeds = pluralize(self.hangs.len(), "seed", "seeds");
        (!self.hangs.is_empty()).then(|| format!("a handler does not return in {seeds}"))
    }

    fn write_cost_changes(&self, width: usize, text: &mut dyn io::Write) -> io::Result<()> {
        let Some(changes) = self.judge_costs() else {
            return Ok(());
        };

        let details = changes.format_details(width, |seed| self.format_replay_command(seed));
        text.write_all(details.as_bytes())
    }

    /// "No violation" counts only with the work and the faults that the runs had.
    fn write_evidence(&self, width: usize, text: &mut dyn io::Write) -> io::Result<()> {
        let verdicts = self.statistics.format_verdict_counts();
        let title = format!("{}\n{verdicts}", self.format_title());
        writeln!(text, "{}", wrap_text(&title, width))?;

        if self.seeds.runs == self.seeds.lost_histories {
            return Ok(());
        }

        for (label, facts) in self.list_evidence() {
            let label = style_text(FAINT, format!("  {label:11}"));
            writeln!(text, "{}", wrap_last_column(&label, &facts, width))?;
        }

        for note in self.statistics.figures().list_notes_on_old_shards() {
            writeln!(text, "{}", wrap_text(&note, width))?;
        }

        if !self.subject.scenario.measures.is_empty() {
            write!(text, "\n{}", self.format_measurement_table())?;
        }
        if let Some(coverage) = &self.state_coverage {
            write!(text, "\n{}", wrap_text(coverage, width))?;
        }
        Ok(())
    }

    fn list_evidence(&self) -> Vec<(&'static str, String)> {
        let statistics = &self.statistics;
        let figures = statistics.figures();
        let mut lines = Vec::new();

        let reasons = self.unknown_runs.list_reasons();
        for reason in reasons.iter().take(MAX_UNKNOWN_REASONS) {
            let (seeds, first) = (pluralize(reason.runs, "seed", "seeds"), &reason.first);
            lines.push((
                "unknown",
                format!("{seeds}, first {first}: {}", reason.text),
            ));
        }

        if let Some(seed) = self
            .seeds
            .first_unknown
            .as_ref()
            .filter(|_| reasons.is_empty())
        {
            lines.push((
                "unknown",
                format!("first at seed {seed}; `run --seed {seed}` says why"),
            ));
        }

        lines.push(("a run", statistics.summarize_work()));
        lines.push((
            "faults",
            statistics.summarize_faults(&self.list_applicable_faults()),
        ));

        lines.extend(self.trials.summarize().map(|text| ("cuts", text)));
        lines.extend(self.pairs.summarize().map(|text| ("pairs", text)));
        lines.extend(self.pairs.summarize_drills().map(|text| ("drills", text)));
        lines.extend(
            self.requirements
                .summarize()
                .map(|text| ("assertions", text)),
        );

        // The first sentence has the lost writes that no check has noticed.
        lines.push((
            "losses",
            figures.summarize_losses(self.first_permitted_loss.is_none()),
        ));
        lines.push(("outages", figures.summarize_outages()));

        if !self.observations.is_empty() {
            let describe = |event: &EventCoverage| {
                format!("{event} in {}", pluralize(event.runs, "run", "runs"))
            };
            let events: Vec<String> = self.observations.iter().map(describe).collect();
            lines.push(("sometimes", events.join(", ")));
        }

        lines
    }

    fn format_title(&self) -> String {
        let name = style_text(HEADING, self.name());
        let protocol = &self.subject.scenario.protocol;
        format!("{name}: {protocol}, seeds {}", self.format_seed_range())
    }

    fn list_applicable_faults(&self) -> Vec<FaultCoverage> {
        let mut faults = FaultCoverage::list_injected_faults(&self.subject.scenario);
        faults.retain(|fault| self.explain_inapplicable_fault(fault.kind).is_none());
        faults
    }

    fn write_quiet_summary(&self, text: &mut dyn io::Write) -> io::Result<()> {
        let name = self.format_scenario_prefix();

        for kind in self.regressions.kinds.iter().chain(self.seeds.kinds.iter()) {
            if kind.count > 1 {
                let first = &kind.seeds[0];
                writeln!(
                    text,
                    "{name}{} seeds failed in this way, first {first}",
                    kind.count
                )?;
            }
        }

        if self.first_permitted_loss.is_some() {
            writeln!(text, "{name}{}", self.format_summary_line())?;
        }

        Ok(())
    }

    fn format_first_replay_command(&self) -> Option<String> {
        let first_regression = self.regressions.first_failure.as_ref();
        let first = first_regression.or(self.seeds.first_failure.as_ref());
        let seed = self.find_first_new_failure().or(first)?;

        Some(self.format_replay_command(seed))
    }

    fn format_summary_line(&self) -> String {
        let outages = self.statistics.figures().summarize_partial_outages();
        let outages = outages.filter(|_| self.statistics.invalid == 0);

        let mut headline = self.summarize_result();
        headline.add_notes([outages]);
        headline.to_string()
    }

    fn summarize_result(&self) -> Headline {
        let failed = self.regressions.failures + self.regressions.mismatches;
        let seeds = pluralize(self.regressions.runs, "regression seed", "regression seeds");
        let regressions = (self.regressions.first_failure.as_ref())
            .map(|seed| format!("{failed} of {seeds} failed; first at seed {seed}"));

        // The regression seeds run first, so `--max-failures` can end a sweep before any other seed
        // runs.
        if let (Some(regressions), 0) = (&regressions, self.seeds.runs) {
            return Headline::new(format!("{regressions}."));
        }

        let first = self.seeds.first_failure.as_ref();
        let unmet = self.describe_unmet_expectations();
        let expected = self
            .has_expected_result()
            .map(|is_met| if is_met { Ok(()) } else { Err(&*unmet) });

        let verdict = self
            .statistics
            .summarize_sweep(self.seeds.mismatches, expected, first);

        let mut headline = Headline::new(verdict);
        headline.add_notes([self.describe_new_failures()]);
        self.add_losses_and_outages(&mut headline);
        headline.begin_with(regressions);
        headline
    }

    /// Returns `None` unless some failures are known.
    fn describe_new_failures(&self) -> Option<String> {
        (self.count_known_failures() > 0).then(|| match self.find_first_new_failure() {
            Some(seed) => format!("the first new failure is at seed {seed}"),
            None => "all failures are known".to_owned(),
        })
    }

    /// The line omits what only accompanies violations, because the report has these figures.
    fn add_losses_and_outages(&self, headline: &mut Headline) {
        let figures = self.statistics.figures();
        let losses = if self.first_permitted_loss.is_some() {
            figures.describe_losses()
        } else {
            None
        };
        let losses = losses.map(|losses| format!("{losses}; {}", self.levels_of_losses.describe()));

        // The violations come first, and must not be taken for the cause of these losses.
        if self.statistics.invalid > 0 {
            let seed = self.first_permitted_loss.as_ref();
            let other = seed.map(|seed| format!("seed {seed} lost writes without a violation"));
            return headline.add_notes([other, losses]);
        }

        headline.begin_with(losses);
        headline.add_notes([
            figures.describe_runs_without_reads(),
            figures.describe_ongoing_outages(),
            self.lacks_failover().then(|| NO_FAILOVER.to_owned()),
        ]);
    }

    /// The table does not repeat the figures of the table of losses.
    fn format_measurement_table(&self) -> String {
        let figures = self.statistics.figures();
        let requested = &self.subject.scenario.measures;

        let mut text = figures.create_table_of_measures(requested).to_string();
        if requested.contains(&Measure::Durability) && !figures.has_account_of_losses() {
            text += "the lost writes and dirty reads of `durability` are lower bounds\n";
        }
        text
    }

    fn write_sweep_statistics(&self, text: &mut dyn io::Write) -> io::Result<()> {
        let scenario = &self.subject.scenario;
        let faults = self.list_applicable_faults();
        let tables = self.statistics.format_sweep_statistics(&faults, true);
        writeln!(text, "{}\n\n{tables}", self.format_title())?;

        if !scenario.measures.is_empty() {
            writeln!(text, "{}", self.format_measurement_table())?;
        }

        if let Some(coverage) = &self.state_coverage {
            writeln!(text, "{coverage}")?;
        }

        if !scenario.sometimes.is_empty() {
            writeln!(text, "{}", self.create_observation_table())?;
        }

        write_failure_kinds("failures by kind", &self.seeds.kinds, text)?;
        write_failure_kinds("regressions by kind", &self.regressions.kinds, text)?;
        self.write_shrink_commands(text)
    }

    /// Suggests a command for the first seed of each kind of violation.
    fn write_shrink_commands(&self, text: &mut dyn io::Write) -> io::Result<()> {
        let mut firsts: Vec<&(String, ForkedSeed)> = Vec::new();
        for first in self
            .seeds
            .violations
            .iter()
            .chain(&self.regressions.violations)
        {
            if firsts.iter().all(|(kind, _)| *kind != first.0) {
                firsts.push(first);
            }
        }

        if firsts.is_empty() {
            return Ok(());
        }

        let heading = style_text(HEADING, "to find the cause of each kind");
        writeln!(text, "{heading}")?;

        for (_, seed) in firsts.into_iter().take(MAX_KINDS) {
            writeln!(text, "  {}", self.format_shrink_command(seed))?;
        }

        Ok(())
    }

    fn create_observation_table(&self) -> TextTable {
        let mut table = TextTable::default();
        table.add_heading("sometimes", ["in runs", "first seed"]);

        for observation in &self.observations {
            let label = format!("  {}", observation.to_string().replace('`', ""));
            let first = match &observation.first {
                Some(seed) => seed.to_string(),
                None => "never".to_owned(),
            };
            table.add_row(&label, [observation.runs.to_string(), first]);
        }

        table
    }

    fn print_speed_and_warnings(
        &self,
        seconds: Option<f64>,
        width: usize,
        text: &mut dyn io::Write,
    ) -> io::Result<()> {
        if let Some(seconds) = seconds {
            let rate = |amount: f64| amount / seconds.max(1e-9);
            let seeds = rate((self.seeds.runs - self.resumed.runs) as f64);
            let simulated = rate(self.seeds.sim_seconds - self.resumed.sim_seconds);
            let took =
                format!("took {seconds:.2} s: {seeds:.1} seeds a second, {simulated:.1} simulated");
            writeln!(text, "{}", style_text(FAINT, took + " seconds a second"))?;
        }

        let mut notes = self.list_notes_on_runs();
        notes.extend(self.list_notes_on_regressions());

        if let Some(saved) = &self.files.saved {
            notes.extend_from_slice(&saved.notes);
        }

        if let Some(stop) = self.describe_early_stop() {
            notes.push(style_text(WARNING, stop));
        }

        for note in notes {
            writeln!(text, "{}", wrap_text(&note, width))?;
        }

        text.write_all(self.missing_shards.as_bytes())
    }

    fn list_notes_on_runs(&self) -> Vec<String> {
        let SeedCounts {
            runs,
            lost_histories,
            ..
        } = self.seeds;
        let failures = self.seeds.count_new_failures();

        let found = Vec::from_iter(self.list_found_kinds().into_keys());
        let mut notes = self.plan.known.describe_absent_kinds(&found);

        if lost_histories > 0 {
            let panicked = pluralize(
                lost_histories,
                "run ended in a panic and is",
                "runs ended in a panic and are",
            );
            notes.push(format!("{panicked} excluded from these medians and shares"));
        }

        if failures > MAX_FOLDERS {
            notes.push(format!(
                "only the first {MAX_FOLDERS} of {failures} failures have result folders"
            ));
        }

        if runs < MIN_COVERED_RUNS {
            return notes;
        }

        for (feature, kinds) in self.group_inapplicable_faults() {
            let kinds = kinds.join("`, `");
            notes.push(format!(
                "not applicable: `{kinds}` ({})",
                feature.describe()
            ));
        }

        if let Some(coverage) = self.describe_low_fault_coverage() {
            notes.push(style_text(WARNING, coverage));
        }

        notes
    }

    fn list_notes_on_regressions(&self) -> Vec<String> {
        let mut notes = Vec::new();

        let why_not_added = self
            .files
            .regressions_error
            .as_deref()
            .or(self.subject.why_no_regressions);
        if self.seeds.count_new_failures() > 0
            && let Some(why) = why_not_added
        {
            notes.push(format!(
                "failing seeds are not added to a regressions file: {why}"
            ));
        }

        let path = match &self.subject.regressions {
            Some(regressions) => regressions.path.display().to_string(),
            None => "the regressions file of shard 0".to_owned(),
        };

        let runs = self.regressions.runs;
        if runs > 0 {
            let failed = self.regressions.failures + self.regressions.mismatches;
            let again = format!("{failed} of {runs} failed again (run first, not counted above)");
            notes.push(format!("earlier failures in {path}: {again}"));
        }

        // An edit of a fault or a variant does not reach these runs.
        if let Some(regressions) = &self.subject.regressions
            && let Some(name) = self
                .names
                .values()
                .find(|name| self.subject.select_scenario(&name.seed).has_stored_draws)
        {
            notes.push(format!(
                "{name} ran with the faults and settings in {}; if they no longer apply, edit them or delete its line",
                regressions.locate_draws(name).display()
            ));
        }

        let changed = self.changed_regressions;
        if changed > 0 {
            let cause = "the program or the scenario has changed since they were recorded";
            notes.push(format!(
                "{changed} of them ran with another digest: {cause}"
            ));
        }

        if self.files.added_regressions > 0 {
            let added = pluralize(
                self.files.added_regressions,
                "failing seed",
                "failing seeds",
            );
            notes.push(format!("added {added} to {path}"));
        }

        notes
    }

    fn describe_early_stop(&self) -> Option<String> {
        let finished = self.seeds.runs;
        let count = self.plan.seeds.count;
        let stop = match self.find_early_stop()? {
            StopReason::Interrupted => "interrupted after",
            StopReason::OutputClosed => "the output was closed after",
            StopReason::Failed => "given up after",
            StopReason::MaxFailures => "ended by --max-failures after",
            StopReason::Hangs => "ended by endless handlers after",
            StopReason::ShardsMissing => "shards are missing: these are",
        };

        match self.plan.seconds {
            Some(_) => Some(format!("{stop} {}", pluralize(finished, "seed", "seeds"))),
            None => Some(format!(
                "{stop} {finished} of {}",
                pluralize(count, "seed", "seeds")
            )),
        }
    }

    /// Returns the text of the line `verdict`.
    fn format_verdict_line(&self) -> String {
        let Judgement {
            verdict,
            is_met,
            is_open,
            ..
        } = self.judge();
        let mismatches = self.seeds.mismatches + self.regressions.mismatches;

        let mut text = if mismatches > 0 {
            format!(
                "not deterministic, {}",
                pluralize(mismatches, "seed", "seeds")
            )
        } else {
            self.describe_verdict(verdict, is_met, is_open) + &self.describe_verdict_details(is_met)
        };
        if self.count_known_failures() > 0 {
            let known = pluralize(
                self.count_known_failures(),
                "known failure",
                "known failures",
            );
            let new = self.seeds.count_new_failures() + self.regressions.count_new_failures();
            text += &format!("; {known}, {new} new");
        }
        if let Some(hangs) = self.describe_hangs() {
            text += &format!("; {hangs}");
        }
        if let Some(unjudged) = self.describe_unjudged() {
            text += &format!("; {unjudged}");
        }
        if let Some(changes) = self.judge_costs() {
            text += &format!("; {}", changes.summarize_result());
        }
        if let Some(stop) = self.describe_early_stop() {
            text += &format!("; {stop}");
        }

        text
    }

    fn have_only_regressions_failed(&self) -> bool {
        self.seeds.failures == 0 && self.regressions.failures > 0
    }

    /// If `is_open` is true, seeds that have not run may still fail.
    fn describe_verdict(&self, verdict: Verdict, is_met: Option<bool>, is_open: bool) -> String {
        let SeedCounts { runs, failures, .. } = self.seeds;

        match &self.subject.scenario.expect {
            None if self.have_only_regressions_failed() => Verdict::Invalid.to_string(),
            None if is_met == Some(true) => format!("{verdict}, as expected"),
            Some(_) if self.have_only_regressions_failed() => "not as expected".to_owned(),
            Some(expect) if failures > 0 => {
                let is = if failures == 1 { "is" } else { "are" };
                let expected = format_verdict(verdict, Some((expect, false)));
                format!("{expected} in every run: {failures} of {runs} {is} not")
            }
            Some(expect) if !is_open => format_verdict(verdict, Some((expect, true))),
            _ => format_verdict(verdict, None),
        }
    }

    /// Returns the clauses that follow the verdict, each with its separator.
    fn describe_verdict_details(&self, is_met: Option<bool>) -> String {
        let mut text = String::new();

        let missing = self.list_missing_expected_events();
        if is_met == Some(false) && !missing.is_empty() {
            text += &format!(", but never observed: {}", missing.join(", "));
        }

        if self.plan.check_determinism {
            text += ", deterministic";
        }

        if !self.have_only_regressions_failed()
            && let Some(note) = self.explain_missing_fault_coverage()
        {
            text += &format!("; no violation, but {note}");
        }

        let SeedCounts { runs, failures, .. } = self.regressions;
        if failures > 0 {
            text += &format!("; regression seeds: {failures} of {runs} failed");
        }

        text
    }
}

fn write_failure_kinds(
    heading: &str,
    kinds: &FailureKinds,
    text: &mut dyn io::Write,
) -> io::Result<()> {
    let count = kinds.iter().count();
    if count == 0 {
        return Ok(());
    }

    let mut table = TextTable::default();
    table.add_heading(heading, ["seeds", "first seed"]);
    for (name, kind) in kinds.iter_with_names().take(MAX_KINDS) {
        let cells = [kind.count.to_string(), kind.seeds[0].to_string()];
        table.add_row(&format!("  {}", shorten_kind_name(name)), cells);
    }

    write!(text, "{table}")?;
    write_notes_on_kinds(count, text)?;
    writeln!(text)
}

fn write_notes_on_kinds(count: usize, text: &mut dyn io::Write) -> io::Result<()> {
    if count > 1 {
        let note = "one bug can cause several kinds of failure";
        writeln!(text, "{}", style_text(FAINT, note))?;
    }

    if count > MAX_KINDS {
        writeln!(
            text,
            "showing the first {MAX_KINDS} of {count} kinds of failures"
        )?;
    }

    Ok(())
}
