//! `atropos replay`: repeats a run, prints every event, and reports differences from the recorded
//! run.

use crate::cli::loading;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::{Args, ValueEnum};
use serde_json::Value;

use super::execution::{format_trace_line_with_roles, name_roles_of_line};
use super::loading::{RegressionOptions, SelectedRun, load_selected};
use super::run_options::parse_simulated_time;
use super::warnings::report_warnings_of_run;
use super::{CommandContext, CommandError, ExitCode, Result};
use crate::base::long_text::shorten_trace_text;
use crate::base::{Digest, ForkedSeed, NodeId, SimTime};
use crate::guard::FinishedRun;
use crate::guard::{
    EventDigestRecorder, Stopwatch, has_exhausted_machine, has_exhausted_memory, run_guarded,
};
use crate::guest::{Inspection, Program};
use crate::report::{FileBatch, FileError, PartialFileWriter};
use crate::run::{NodeRoles, Outcome, TraceLine, Watcher};
use crate::scenario::Scenario;
use crate::store::results_folder::{self, EarlierRun};
use crate::store::scenario_file::SelectedScenario;
use crate::store::{RegressionLine, SeedName, has_settings};
use crate::timeline::Timeline;

/// Run one seed again and print every event
#[derive(Debug, Args)]
pub(super) struct ReplayArguments {
    /// Scenario file, or the name of a shipped scenario such as raft/leader-partition
    #[arg(value_name = "SCENARIO")]
    scenario: String,
    /// Override a value of the scenario, as in network.loss=0.05. Can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Seed, decimal or hexadecimal, or a seed with forks from a guided sweep [default: from the
    /// scenario]
    #[arg(long, value_name = "N")]
    seed: Option<SeedName>,
    #[command(flatten)]
    regressions: RegressionOptions,
    /// Print the result as one JSON object instead of the trace. The file trace.jsonl contains the
    /// whole trace
    #[arg(long)]
    json: bool,
    /// Print the trace for another viewer, and the report to stderr
    #[arg(long, value_name = "FORMAT", conflicts_with = "json")]
    trace: Option<TraceFormat>,
    /// Write results to DIR/SCENARIO/SEED/
    #[arg(long, value_name = "DIR", default_value = results_folder::DEFAULT)]
    out: PathBuf,
    /// Print only events from this simulated time on, such as 1.5s
    #[arg(long, value_name = "TIME", value_parser = parse_simulated_time)]
    from: Option<SimTime>,
    /// Print only events before this simulated time
    #[arg(long, value_name = "TIME", value_parser = parse_simulated_time)]
    until: Option<SimTime>,
    /// Print only events of these kinds, such as fault,crash,observe. Can be repeated
    #[arg(long, value_name = "KIND", value_delimiter = ',')]
    #[arg(value_parser = PossibleValuesParser::new(list_event_kinds()))]
    kind: Vec<String>,
    /// Print only events of these nodes, such as n0,n2, or of named hosts and services. Can be repeated
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    node: Vec<String>,
    /// Also print each system call of native programs and servers, as an event of the kind observe.
    /// The calls of a server's clients go to their logs
    #[arg(long)]
    calls: bool,
    /// Copy the files of each server's host to DIR/n0/ and so on, as they are at --until or at the end
    #[arg(long, value_name = "DIR")]
    save_files: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum TraceFormat {
    /// Trace Event Format of Chrome, for Perfetto
    Chrome,
    /// A log with vector clocks, for ShiViz
    Shiviz,
    /// One JSON object for each line, as in trace.jsonl
    Jsonl,
}

fn list_event_kinds() -> impl Iterator<Item = PossibleValue> {
    TraceLine::KINDS
        .iter()
        .map(|(kind, description)| PossibleValue::new(*kind).help(*description))
}

/// `name` is a node, or a host or a service of real servers.
fn find_nodes(name: &str, scenario: &Scenario) -> Result<Vec<NodeId>> {
    let services = scenario.services();
    if let Some(service) = services.find(name) {
        return Ok(service.list_nodes().collect());
    }

    let number = name.strip_prefix('n').unwrap_or(name).parse().ok();
    let problem = match services.name_hosts().find_node(name).or(number.map(NodeId)) {
        Some(node) if node.0 < scenario.nodes => return Ok(vec![node]),
        Some(node) => {
            let last = NodeId(scenario.nodes - 1);
            format!("there is no node {node}: the last node is {last}")
        }
        None => {
            let names = services.0.iter().map(|one| format!(", or {}", one.name));
            let (name, names) = (name.escape_debug(), String::from_iter(names));
            format!("invalid value `{name}` for --node: expected a node such as n0{names}")
        }
    };
    Err(CommandError::Input(problem))
}

impl ReplayArguments {
    pub(super) fn has_machine_readable_output(&self) -> bool {
        self.json || self.trace.is_some()
    }

    fn find_viewer_format(&self) -> Option<TraceFormat> {
        self.trace.filter(|format| *format != TraceFormat::Jsonl)
    }

    /// A whole report would push the few selected events off the screen. `--from` does not count,
    /// because a sweep suggests it, and has not explained the failure.
    fn narrows_trace(&self) -> bool {
        let has_filter = self.until.is_some() || !self.kind.is_empty() || !self.node.is_empty();
        has_filter && !self.has_machine_readable_output()
    }

    fn plan_inspection(&self) -> Inspection {
        let at = self.until.unwrap_or(SimTime::MAX);

        Inspection {
            lists_calls: self.calls,
            copy: self.save_files.clone().map(|folder| (at, folder)),
        }
    }

    fn check_inspection(&self, scenario: &Scenario) -> Result<()> {
        let has_files =
            |folder: &PathBuf| fs::read_dir(folder).is_ok_and(|mut all| all.next().is_some());

        let has_hosts = scenario.traits.has_hosts;
        let has_calls = has_hosts || scenario.list_programs().iter().any(Program::is_native);

        let problem = match &self.save_files {
            _ if self.calls && !has_calls => {
                "--calls needs real servers, or a program with the runner `native`".to_owned()
            }
            Some(_) if !has_hosts => "--save-files needs real servers".to_owned(),
            Some(folder) if has_files(folder) => {
                format!(
                    "--save-files needs a new or empty folder, but `{}` has files",
                    folder.display()
                )
            }
            _ => return Ok(()),
        };
        Err(CommandError::Input(problem))
    }

    fn list_nodes(&self, scenario: &Scenario) -> Result<Vec<NodeId>> {
        let mut nodes = Vec::new();
        for name in &self.node {
            nodes.extend(find_nodes(name, scenario)?);
        }
        Ok(nodes)
    }

    fn check_filters(&self, scenario: &Scenario) -> Result<()> {
        self.list_nodes(scenario)?;

        if self.find_viewer_format().is_some() && !(self.node.is_empty() && self.kind.is_empty()) {
            let why = "--trace chrome and --trace shiviz need both ends of each message";
            return Err(CommandError::Input(format!(
                "{why}: use --from and --until instead of --node and --kind"
            )));
        }

        Ok(())
    }

    /// `nodes` are those of `--node`.
    fn selects_event(&self, nodes: &[NodeId], line: &TraceLine) -> bool {
        let TraceLine {
            time, kind, place, ..
        } = line;

        let is_at_node = |node: &NodeId| {
            let name = node.to_string();
            place
                .split(|c: char| !c.is_alphanumeric())
                .any(|word| word == name)
        };
        let is_selected = |name: &String| name == kind || (name == "clear" && *kind == "settle");

        // `--node` also selects events that name no node, such as link faults.
        let has_place = place.contains(char::is_alphanumeric);

        self.from.is_none_or(|from| *time >= from)
            && self.until.is_none_or(|until| *time < until)
            && (self.kind.is_empty() || self.kind.iter().any(is_selected))
            && (nodes.is_empty() || !has_place || nodes.iter().any(is_at_node))
    }
}

pub(super) fn replay_seed(args: &ReplayArguments, session: &mut CommandContext) -> Result<()> {
    let selected = SelectedScenario::read(&args.scenario)?;
    let (scenario, files) = load_selected(session.protocols, &selected, &args.set)?;
    args.check_filters(&scenario)?;
    args.check_inspection(&scenario)?;
    loading::prepare_programs(&scenario)?;
    session.interrupt.listen_for_signals()?;

    let name = args
        .seed
        .clone()
        .unwrap_or_else(|| scenario.forked_seed().into());
    let results = loading::prepare_results_folder(&args.out, &scenario, session);

    let folder = name.locate_record(&results);
    let record = loading::find_old_record(&results, &scenario, &name);
    let SelectedRun {
        scenario,
        seed,
        regression,
        ..
    } = args
        .regressions
        .select_run((&selected, scenario, files), Some(&name), record, session)?;
    let mut earlier = EarlierRun::read(&folder, &scenario);

    let TracedRun {
        mut run,
        file,
        is_trace_truncated,
        event,
        line,
        print_error,
    } = run_with_trace(args, &scenario, &seed, &folder, session)?;

    let old = folder.join(results_folder::RESULTS);
    let current = (&run.results.digest, &scenario);
    let difference = if has_exhausted_memory(&run.outcome) || has_exhausted_machine(&run.outcome) {
        ReplayDifference::default()
    } else {
        compare_earlier_run_with_replay(&old, &earlier, regression.as_ref(), current, event, line)
    };

    session.exit_code = if difference.is_by_program {
        ExitCode::Mismatch
    } else {
        run.code
    };

    // A replay does not replace the results of an earlier program version.
    let mut saved = if difference.keeps_results {
        Ok(())
    } else if earlier.is_of_earlier_release() {
        file.and_then(|(_, trace)| trace.save_files())
    } else {
        file.and_then(|(_, draft)| results_folder::save_run_results(draft, &scenario, &run))
            .map(|found| earlier = found)
    };

    run.has_only_answer = args.narrows_trace() && !session.verbose;
    run.add_timeline(&scenario, false, session);
    if !difference.keeps_results {
        saved = saved.and_then(|()| results_folder::save_timeline(&folder, run.page.as_deref()));
    }
    let printed_for_viewer = print_trace_for_viewer(args, &scenario, &run.outcome, session);

    let results = saved.is_ok().then_some(&*folder);
    let written = match print_error.or(printed_for_viewer.err()) {
        // The trace could not be printed, so the report on the same stream would fail, too.
        Some(error) => Err(error),
        None => print_report(
            args,
            &scenario,
            &run,
            results,
            &earlier,
            &difference,
            session,
        ),
    };

    if is_trace_truncated && !session.quiet {
        let _ = writeln!(
            session.err,
            "note: trace.jsonl has reached 1 GiB, and omits the later events"
        );
    }

    // The command prints the report even if the results could not be saved.
    saved?;
    Ok(written?)
}

/// A finished replay. Its trace is printed, but its files are not yet saved.
struct TracedRun {
    run: FinishedRun,
    /// `trace.jsonl`, or the first error in writing it.
    file: Result<(PartialFileWriter, FileBatch), FileError>,
    is_trace_truncated: bool,
    /// The first event that differs from the recorded run.
    event: Option<u64>,
    /// The first line of that event in the trace.
    line: Option<TraceLine>,
    print_error: Option<io::Error>,
}

fn run_with_trace(
    args: &ReplayArguments,
    scenario: &Scenario,
    seed: &ForkedSeed,
    folder: &Path,
    session: &mut CommandContext,
) -> Result<TracedRun> {
    let mut tracer = TraceWriter::new(
        args,
        args.list_nodes(scenario)?,
        folder,
        &mut *session.out,
        session.quiet,
        session.verbose,
    );

    let watch = Stopwatch::start();
    let (outcome, copied) = args.plan_inspection().apply(|| {
        run_guarded(
            session.runner,
            scenario,
            seed.seed,
            &mut tracer,
            &session.interrupt,
        )
    });
    tracer.write_to_trace_file(Write::flush);
    tracer.flush_similar_lines();

    let TraceWriter {
        file,
        bytes_left,
        recorder,
        line,
        print_error,
        ..
    } = tracer;
    let event = recorder.find_first_different_event();
    let run = FinishedRun {
        trail: recorder.trail.into(),
        ..FinishedRun::new(scenario, outcome?, watch)
    };

    // The flush keeps the messages of stdout and stderr in order. The report finds a closed pipe.
    let _ = session.out.flush();
    report_warnings_of_run(&run.outcome)?;

    if let Some(folder) = args.save_files.as_deref().map(Path::display) {
        let explain = |error| format!("cannot copy the files to `{folder}`: {error}");
        copied.map_err(|error| CommandError::Input(explain(error)))?;

        if !session.quiet {
            let _ = writeln!(session.err, "note: the files of the hosts are in {folder}");
        }
    }

    Ok(TracedRun {
        run,
        file,
        is_trace_truncated: bytes_left.is_none(),
        event,
        line: line.filter(|line| Some(line.event) == event),
        print_error,
    })
}

fn open_trace_file(folder: &Path) -> Result<(PartialFileWriter, FileBatch), FileError> {
    let mut draft = FileBatch::new(folder)?;
    let file = draft.open(results_folder::TRACE)?;

    Ok((file, draft))
}

/// `results` is the folder of the run, or `None` if the results could not be saved.
fn print_report(
    args: &ReplayArguments,
    scenario: &Scenario,
    run: &FinishedRun,
    results: Option<&Path>,
    earlier: &EarlierRun,
    difference: &ReplayDifference,
    session: &mut CommandContext,
) -> io::Result<()> {
    if !session.quiet {
        let out = session.choose_output_stream();
        let ended = run.outcome.ended;
        if let Some(from) = args.from
            && from > ended
        {
            writeln!(out, "the run ended at {ended}, before {from}")?;
        }
        writeln!(out)?;
    }

    let command = run.format_replay_command(&args.scenario, &args.set, &args.out);
    if args.json {
        run.write_json(session)?;
    }
    run.write_answer(session)?;
    run.write_text_report(scenario, &command, results, earlier, difference, session)
}

fn print_trace_for_viewer(
    args: &ReplayArguments,
    scenario: &Scenario,
    outcome: &Outcome,
    session: &mut CommandContext,
) -> io::Result<()> {
    let Some(format) = args.find_viewer_format() else {
        return Ok(());
    };

    let period = args.from.unwrap_or(SimTime::ZERO)..args.until.unwrap_or(SimTime::MAX);
    let may_continue = || !session.interrupt.is_interrupted();
    let timeline =
        Timeline::record_period(session.runner, scenario, outcome, period, &may_continue);
    if !may_continue() {
        session.exit_code = ExitCode::Interrupted;
        return Ok(());
    }

    let max_events = timeline.max_events();
    if max_events == 0 {
        let _ = writeln!(
            session.err,
            "note: the memory limit leaves no room for this format; try --trace jsonl"
        );
        session.exit_code = session.exit_code.choose_worse_exit_code(ExitCode::Unknown);
        return Ok(());
    }

    if let Some(end) = timeline.find_truncation_time() {
        let rest = format!("--from {end} prints the next part");
        let _ = writeln!(
            session.err,
            "note: the trace is limited to {max_events} events; {rest}"
        );
    }

    match format {
        TraceFormat::Chrome => timeline.write_chrome_trace(session.out),
        _ => timeline.write_shiviz_log(session.out),
    }
}

struct TraceWriter<'a> {
    /// `trace.jsonl`, or the first error in writing it.
    file: Result<(PartialFileWriter, FileBatch), FileError>,
    /// The room in `trace.jsonl`, or `None` after the file has been truncated.
    bytes_left: Option<usize>,
    recorder: EventDigestRecorder,
    /// The first line of the latest event that began while the replay still matched the recorded
    /// run.
    line: Option<TraceLine>,
    args: &'a ReplayArguments,
    /// Those of `--node`.
    nodes: Vec<NodeId>,
    /// If `| head` closes the pipe, the run continues and its results are saved.
    out: Option<&'a mut dyn Write>,
    /// If false, long lines are shortened, and similar lines are omitted.
    prints_everything: bool,
    /// Empty until the run begins.
    roles: NodeRoles,
    /// Two lines are similar if they belong to the same event and node, and report the same kind of
    /// change.
    similar: Vec<TraceLine>,
    print_error: Option<io::Error>,
}

impl Watcher for TraceWriter<'_> {
    fn traces(&self) -> bool {
        true
    }

    fn on_roles(&mut self, roles: &NodeRoles) {
        self.roles = roles.clone();
    }

    fn on_line(&mut self, line: TraceLine) {
        if let Some(text) = format_next_trace_line(&line, &self.roles, &mut self.bytes_left) {
            self.write_to_trace_file(|file| writeln!(file, "{text}"));
        }
        self.buffer_line_if_selected(&line);
        if self.recorder.has_equal_events()
            && self.line.as_ref().is_none_or(|old| old.event != line.event)
        {
            self.line = Some(line);
        }
    }

    fn on_event(&mut self, digest: Digest) -> bool {
        self.recorder.on_event(digest)
    }
}

impl<'a> TraceWriter<'a> {
    /// `folder` may contain the event digests of an earlier run, for comparison with the replay.
    fn new(
        args: &'a ReplayArguments,
        nodes: Vec<NodeId>,
        folder: &Path,
        out: &'a mut dyn Write,
        is_quiet: bool,
        is_verbose: bool,
    ) -> Self {
        let earlier_trail = fs::read(folder.join(results_folder::TRAIL));
        let prints_lines = match args.trace {
            Some(format) => format == TraceFormat::Jsonl,
            None => !args.json && !is_quiet,
        };

        TraceWriter {
            // The replay prints the trace even if `trace.jsonl` cannot be written.
            file: open_trace_file(folder),
            bytes_left: Some(MAX_TRACE_BYTES),
            recorder: EventDigestRecorder::new(earlier_trail.unwrap_or_default()),
            line: None,
            args,
            nodes,
            out: prints_lines.then_some(out),
            prints_everything: is_verbose || args.trace.is_some() || args.calls,
            roles: NodeRoles::default(),
            similar: Vec::new(),
            print_error: None,
        }
    }

    fn write_to_trace_file(
        &mut self,
        write: impl FnOnce(&mut PartialFileWriter) -> io::Result<()>,
    ) {
        if let Ok((file, draft)) = &mut self.file
            && let Err(error) = write(file)
        {
            self.file = Err(draft.create_file_error(results_folder::TRACE, error));
        }
    }

    fn buffer_line_if_selected(&mut self, line: &TraceLine) {
        if self.out.is_none() || !self.args.selects_event(&self.nodes, line) {
            return;
        }

        if self
            .similar
            .last()
            .is_none_or(|last| !are_similar(last, line))
        {
            self.flush_similar_lines();
        }

        let mut line = line.clone();
        if !self.prints_everything {
            line.text = shorten_trace_text(&line.text);
        }
        self.similar.push(line);
    }

    fn flush_similar_lines(&mut self) {
        let mut lines = std::mem::take(&mut self.similar);
        let count = lines.len();
        if count > MAX_SIMILAR_LINES && !self.prints_everything {
            lines.drain(..count - 1);
            lines[0].text += &format!(" (last of {count} similar lines)");
        }

        let Some(out) = &mut self.out else { return };
        let format = if self.args.trace.is_some() {
            format_trace_json
        } else {
            format_trace_line_with_roles
        };

        for line in &lines {
            if let Err(error) = writeln!(out, "{}", format(line, &self.roles)) {
                self.out = None;
                self.print_error = Some(error);
                return;
            }
        }
    }
}

/// Each lost message keeps its own line.
fn are_similar(one: &TraceLine, other: &TraceLine) -> bool {
    one.event == other.event
        && one.kind != "lost"
        && one.kind == other.kind
        && one.place == other.place
        && one.text.split(' ').next() == other.text.split(' ').next()
}

/// After a restart, a node reports each entry of its log again.
const MAX_SIMILAR_LINES: usize = 4;

/// Without a limit, the trace of a long run could fill the disk.
const MAX_TRACE_BYTES: usize = 1 << 30;

/// Returns the next line of `trace.jsonl`. After the last line, `bytes_left` is `None`.
fn format_next_trace_line(
    line: &TraceLine,
    roles: &NodeRoles,
    bytes_left: &mut Option<usize>,
) -> Option<String> {
    let left = (*bytes_left)?;
    let text = format_trace_json(line, roles);
    *bytes_left = left.checked_sub(text.len());
    if bytes_left.is_some() {
        return Some(text);
    }

    let text = format!(
        "the file has 1 GiB; `replay --from {}` prints the rest",
        line.time
    );
    Some(format_trace_json(
        &TraceLine {
            kind: "truncated",
            place: String::new(),
            text,
            ..*line
        },
        roles,
    ))
}

fn format_trace_json(line: &TraceLine, roles: &NodeRoles) -> String {
    let TraceLine {
        event,
        time,
        kind,
        place,
        text,
    } = line;
    let place = Value::from(place.as_str());
    let text = Value::from(text.as_str());
    let roles = name_roles_of_line(line, roles).map_or(String::new(), |named| {
        format!(r#","roles":{}"#, Value::from(named))
    });

    format!(
        r#"{{"event":{event},"time":{},"kind":"{kind}","place":{place},"text":{text}{roles}}}"#,
        time.as_ns()
    )
}

#[derive(Default)]
pub(super) struct ReplayDifference {
    pub(super) text: String,
    /// True if the digests differ although the settings are equal, so the program has changed.
    pub(super) is_by_program: bool,
    pub(super) keeps_results: bool,
}

/// `path` is the regressions file, and `digest` is the digest of the replay.
fn describe_changed_regression(
    path: &Path,
    regression: &RegressionLine,
    digest: &str,
    has_same_settings: bool,
) -> String {
    let since = match regression
        .version
        .as_deref()
        .and_then(|version| version.split_once('/'))
    {
        Some((version, scheme)) => format!(" since version {version} (digest scheme {scheme})"),
        None => String::new(),
    };
    let why = if has_same_settings {
        format!("The settings are the same, so the program has changed{since}")
    } else {
        "The scenario has changed since".to_owned()
    };

    let path = path.display();
    let recorded = regression.digest.as_deref().unwrap_or_default();
    let check = regression.check.as_deref().unwrap_or("-");
    format!(
        "\nThe replay differs from the run recorded in {path}:\n\
         the recorded digest is {recorded}, that of the replay {digest}.\n\
         {why}: the seed may no longer violate `{check}`.\n"
    )
}

/// `event` is the first event that differs from the recorded run.
fn compare_earlier_run_with_replay(
    file: &Path,
    earlier: &EarlierRun,
    regression: Option<&(PathBuf, RegressionLine)>,
    (digest, scenario): (&String, &Scenario),
    event: Option<u64>,
    line: Option<TraceLine>,
) -> ReplayDifference {
    let mut text = String::new();
    let mut is_by_program = false;
    let file = file.display();
    let different = earlier.digest.as_ref().filter(|before| *before != digest);
    let has_same_settings = different.is_some() && !earlier.has_other_settings;
    let keeps_results =
        has_same_settings || (different.is_some() && earlier.is_of_earlier_release());

    if keeps_results && let Some(before) = different {
        let cause = match has_same_settings {
            true => "The settings are the same, so the program has changed.",
            false => "An earlier release has recorded it, and no run of this scenario repeats it.",
        };
        text += &format!(
            "\n\
             The replay differs from the run in {file}:\n\
             the recorded digest is {before}, that of the replay {digest}.\n\
             {cause} The earlier results are unchanged.\n"
        );
    }

    if let Some((path, regression)) = regression
        && !regression.has_same_digest(digest)
    {
        is_by_program = regression
            .settings
            .as_ref()
            .is_some_and(|hash| has_settings(scenario, hash));
        text += &describe_changed_regression(path, regression, digest, is_by_program);
    }

    if different.is_some()
        && let Some(event) = event
    {
        if text.is_empty() {
            text += "\nThe settings have changed since the recorded run.";
        }

        let now = match line {
            Some(line) => format!(
                ", at {}, which is now: {} {} {}",
                line.time,
                line.kind,
                line.place,
                shorten_trace_text(&line.text)
            ),
            None => String::new(),
        };
        text += &format!(
            "\nThe first event that differs from the run in {file} is event {event}{now}.\n"
        );
    } else if event.is_none() && !text.is_empty() {
        text += "\n\
             The first event that differs is unknown: there is no trail.bin of the recorded \
             run.\n";
    }

    ReplayDifference {
        text,
        is_by_program: is_by_program || has_same_settings,
        keeps_results,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trace_file_ends_with_a_line_about_its_limit() {
        let text = "Role { role: Leader, term: 2 }".to_owned();
        let line = |event| {
            let place = "n0".to_owned();
            let text = text.clone();
            TraceLine {
                event,
                time: SimTime::from_ns(event),
                kind: "observe",
                place,
                text,
            }
        };

        let roles = NodeRoles::default();
        let mut left = Some(2 * format_trace_json(&line(1), &roles).len());
        let lines =
            (1..9).filter_map(|event| format_next_trace_line(&line(event), &roles, &mut left));
        let lines: Vec<String> = lines.collect();
        assert_eq!(lines.len(), 3, "{lines:?}");
        assert_eq!(
            lines[..2],
            [1, 2].map(|event| format_trace_json(&line(event), &roles))
        );

        let last: Value = serde_json::from_str(&lines[2]).unwrap();
        assert_eq!(
            (&last["kind"], &last["event"]),
            (&"truncated".into(), &3.into())
        );
    }
}
