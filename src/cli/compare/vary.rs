//! Runs `--vary`: a whole comparison for each value of a key.

use std::io::{self, Write};
use std::path::Path;

use super::varied_key::list_settings_of_points;
use super::{
    CompareArguments, ContestantReader, ContestantRuns, decide_verdict, files, format_failed_runs,
    simulate_contestants, write_all_tables, write_answer, write_note_about_few_seeds,
    write_section,
};
use crate::base::pluralize;
use crate::cli::warnings::print_message;
use crate::cli::{CommandContext, CommandError, ExitCode, Result};
use crate::compare::{
    ComparisonReport, PointEntry, Series, SeriesPoint, SeriesReport, describe_losses,
    describe_skipped_faults,
};
use crate::report::palette::{HEADING, escape_for_terminal, style_text};
use crate::report::wrap::wrap_text;
use crate::scenario::Contestant;

/// One value of the varied key.
struct Point {
    /// The varied settings, for messages.
    label: String,
    /// The options `--set` of a separate comparison with the same results.
    set: Vec<String>,
    contestants: Vec<Contestant>,
}

pub(super) fn run_series(args: &CompareArguments, session: &mut CommandContext) -> Result<()> {
    let points = read_points(args, session)?;
    warn_about_equal_points(&points);

    session.interrupt.listen_for_signals()?;
    let (finished, is_interrupted) = simulate_points(args, &points, session)?;
    if finished.is_empty() {
        return Err(CommandError::Interrupted);
    }

    let series = create_series(args, &finished);
    let document = create_document(&series, is_interrupted);
    let folder = args.options.out.join(series.name());
    let saved = files::save_series(&folder, &series, &document);

    let report = SeriesOutput {
        args,
        series: &series,
        points: points.iter().zip(&finished).collect(),
        is_interrupted,
    };
    let results = saved.as_ref().ok().map(|note| (&*folder, note.as_deref()));
    let written = report.write(&document, results, session);

    // The command prints the report even if the results could not be saved.
    saved?;
    Ok(written?)
}

/// Decodes all points before the first run, so that an invalid last value wastes no time.
fn read_points(args: &CompareArguments, session: &mut CommandContext) -> Result<Vec<Point>> {
    let all_settings = list_settings_of_points(&args.vary, &args.options.set)?;
    let reader = ContestantReader::open(args)?;

    let mut points = Vec::new();
    for settings in all_settings {
        let label = escape_for_terminal(&settings.join(" "));
        let set = [&args.options.set[..], &settings].concat();

        let contestants = reader.read(&set, session).inspect_err(|_| {
            // The error may name only a line of the file.
            let _ = writeln!(session.err, "--vary cannot run the scenario with {label}:");
        })?;

        points.push(Point {
            label,
            set,
            contestants,
        });
    }

    Ok(points)
}

fn warn_about_equal_points(points: &[Point]) {
    let identify = |point: &Point| -> Vec<_> {
        let scenarios = point.contestants.iter().map(|one| &one.scenario);
        scenarios
            .map(|one| (one.fingerprint(), one.warmup))
            .collect()
    };

    let settings: Vec<_> = points.iter().map(identify).collect();
    for (index, point) in points.iter().enumerate() {
        let mut earlier = settings[..index].iter();
        if let Some(equal) = earlier.position(|other| *other == settings[index]) {
            let other = &points[equal].label;
            print_message(&format!("{other} and {} give the same runs", point.label));
        }
    }
}

/// Returns the points that have a finished seed, and whether a signal has stopped the others.
fn simulate_points(
    args: &CompareArguments,
    points: &[Point],
    session: &CommandContext,
) -> Result<(Vec<ContestantRuns>, bool)> {
    let mut finished = Vec::new();
    for point in points {
        let runs = simulate_contestants(
            args,
            args.seeds,
            args.count_split_seeds(),
            &point.contestants,
            session,
        )?;
        let is_interrupted = runs.worst_code == ExitCode::Interrupted;

        if runs.comparison.runs > 0 {
            finished.push(runs);
        }
        if is_interrupted {
            return Ok((finished, true));
        }
    }

    Ok((finished, false))
}

fn create_series<'a>(args: &'a CompareArguments, finished: &'a [ContestantRuns]) -> Series<'a> {
    let mut points = Vec::new();
    for (index, runs) in finished.iter().enumerate() {
        points.push(SeriesPoint {
            values: args.vary.iter().map(|one| &*one.values[index]).collect(),
            comparison: &runs.comparison,
        });
    }

    Series {
        keys: args.vary.iter().map(|one| one.key.as_str()).collect(),
        points,
    }
}

fn create_document<'a>(series: &'a Series<'a>, is_interrupted: bool) -> SeriesReport<'a> {
    let mut points = Vec::new();
    for point in &series.points {
        points.push(PointEntry {
            values: &point.values,
            comparison: ComparisonReport::new(point.comparison, Vec::new()),
        });
    }

    SeriesReport {
        scenario: series.name(),
        complete: is_interrupted.then_some(false),
        seeds: points[0].comparison.seeds.clone(),
        keys: &series.keys,
        points,
    }
}

struct SeriesOutput<'a> {
    args: &'a CompareArguments,
    series: &'a Series<'a>,
    points: Vec<(&'a Point, &'a ContestantRuns)>,
    is_interrupted: bool,
}

impl SeriesOutput<'_> {
    fn write(
        &self,
        document: &SeriesReport<'_>,
        results: Option<(&Path, Option<&str>)>,
        session: &mut CommandContext,
    ) -> io::Result<()> {
        let (code, verdict) = self.decide_verdict();
        session.exit_code = code;

        if self.args.options.json {
            session.write_json(document)?;
        }

        let is_quiet = session.quiet;
        let is_verbose = session.verbose;
        let width = session.text_width();
        if !is_quiet {
            self.write_summary(session)?;
        }

        for (point, runs) in &self.points {
            let failures = format_failed_runs(self.args, &point.set, runs, session);
            let text = session.choose_output_stream();
            if is_verbose || !failures.is_empty() {
                writeln!(text, "\n{}", style_text(HEADING, &point.label))?;
            }
            if is_verbose {
                write_all_tables(&runs.comparison, &[], text)?;
            }
            text.write_all(failures.as_bytes())?;
        }

        if !is_quiet && let Some((_, Some(note))) = results {
            writeln!(
                session.choose_output_stream(),
                "\n{}",
                wrap_text(note, width)
            )?;
        }

        if is_verbose {
            let runs: u64 = self.points.iter().map(|(_, runs)| runs.count()).sum();
            session
                .write_closing_sentence(&format!("{} compared.", pluralize(runs, "run", "runs")))?;
        }

        let folder = results.map(|(folder, _)| folder);
        session.write_verdict_and_paths((code, &verdict), folder, None)
    }

    fn write_summary(&self, session: &mut CommandContext) -> io::Result<()> {
        let is_verbose = session.verbose;
        let width = session.text_width();
        let text = session.choose_output_stream();

        write_answer(&self.series.summarize_result(), width, text)?;
        if is_verbose {
            self.write_whole_table(text)?;
        } else {
            text.write_all(self.series.format_short_text(width).as_bytes())?;
        }

        let seeds = self
            .points
            .iter()
            .map(|(_, one)| one.comparison.seeds.len());
        write_note_about_few_seeds(seeds.min().unwrap_or(0), text)
    }

    fn write_whole_table(&self, text: &mut dyn Write) -> io::Result<()> {
        text.write_all(self.series.format_text().as_bytes())?;

        let mut losses = Vec::new();
        let mut skipped = Vec::new();
        for (point, runs) in &self.points {
            let add_label = |line: String| format!("{}: {line}", point.label);
            losses.extend(describe_losses(&runs.comparison).into_iter().map(add_label));

            let lines = describe_skipped_faults(&runs.comparison);
            skipped.extend(lines.into_iter().map(add_label));
        }

        write_section("losses", &losses, text)?;
        write_section("skipped faults", &skipped, text)
    }

    /// Returns the verdict of the first of the worst points.
    fn decide_verdict(&self) -> (ExitCode, String) {
        if self.is_interrupted {
            let count = self.args.vary[0].values.len();
            let verdict = format!("interrupted; {} of {count} values ran", self.points.len());
            return (ExitCode::Interrupted, verdict);
        }

        let mut worst = (ExitCode::Success, "compared".to_owned());
        for (point, runs) in &self.points {
            let (code, verdict) = decide_verdict(runs, None, None);
            if worst.0.choose_worse_exit_code(code) != worst.0 {
                worst = (code, format!("{verdict}, with {}", point.label));
            }
        }

        worst
    }
}
