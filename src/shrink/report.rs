//! Formats the report about a shrunk scenario.

use std::fmt::{self, Write as _};

use super::ablation::{Ablation, FailingFutures, OTHER_SEEDS};
use super::{RunSize, ShrunkScenario};
use crate::base::SimTime;
use crate::report::Table;
use crate::report::palette::{HEADING, style_text};
use crate::report::summary_line::pluralize;

impl fmt::Display for RunSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults = pluralize(self.faults, "fault", "faults");
        let operations = pluralize(self.operations, "operation", "operations");
        write!(
            f,
            "{faults}, {operations}, {}",
            pluralize(self.events, "event", "events")
        )
    }
}

impl ShrunkScenario {
    /// Returns titled lists of sentences, for the terminal and for the timeline page.
    pub(crate) fn list_findings(&self) -> Vec<(String, Vec<String>)> {
        let Ablation {
            faults: tested,
            failing_seeds,
            futures,
            original_futures,
        } = &self.ablation;
        let mut faults = Vec::new();

        for fault in tested {
            let verb = if fault.needed {
                "needs"
            } else {
                "also occurs without"
            };
            faults.push(format!("The failure {verb} {}.", fault.fault));
        }

        let untested = self.fault_sources - tested.len();
        if untested > 0 {
            faults.push(format!(
                "Faults that were not tested one by one: {untested}."
            ));
        }

        if !self.removed_kinds.is_empty() {
            let kinds = self.removed_kinds.join(", ");
            faults.push(format!(
                "The shrunk run fails without these faults of the original run: {kinds}."
            ));
        }

        if !self.has_explicit_faults {
            faults.push(
                "Some faults are still random, because the search found no fixed schedule that \
                 fails."
                    .to_owned(),
            );
        }

        let mut chance = vec![match failing_seeds {
            Some(count) => {
                format!("The shrunk scenario also fails with {count} of {OTHER_SEEDS} other seeds.")
            }
            None => "No time was left to try other seeds.".to_owned(),
        }];
        chance.extend(describe_turning_point("shrunk", futures));
        chance.extend(describe_turning_point("original", original_futures));

        let mut findings = vec![("faults".to_owned(), faults), ("chance".to_owned(), chance)];
        findings.retain(|(_, sentences)| !sentences.is_empty());
        findings
    }

    pub(crate) fn list_failure_shares(&self) -> Vec<(SimTime, f64)> {
        let futures = self.ablation.futures.iter();
        futures
            .map(|point| (point.at, point.failing as f64 / point.runs as f64))
            .collect()
    }

    /// `explanation` contains sentences about the violation. The search took `seconds` of real
    /// time.
    pub(crate) fn format_report(&self, explanation: &[String], seconds: f64) -> String {
        let mut table = Table::default();
        table.add_heading(
            "run",
            ["faults", "operations", "events", "nodes", "clients"],
        );

        for (label, size) in [("original", self.original_size), ("shrunk", self.size)] {
            let cells = [
                size.faults,
                size.operations,
                size.events,
                size.nodes.into(),
                size.clients.into(),
            ];
            table.add_row(label, cells.map(|count| count.to_string()));
        }

        let mut text = format!("{table}\n{}\n", self.description);
        for (title, sentences) in [("explanation".to_owned(), explanation.to_vec())]
            .into_iter()
            .chain(self.list_findings())
        {
            if !sentences.is_empty() {
                let _ = write!(
                    text,
                    "\n{}\n  {}\n",
                    style_text(HEADING, title),
                    sentences.join("\n  ")
                );
            }
        }

        let ablation = &self.ablation;
        if !ablation.futures.is_empty() {
            let _ = writeln!(
                text,
                "\n{}",
                style_text(
                    HEADING,
                    "failing share of the runs that get a new seed at each time"
                )
            );
            text += &plot_futures("shrunk", &ablation.futures);
            text += &plot_futures("original", &ablation.original_futures);
        }

        text + &format!(
            "\ntook {seconds:.1} s for {}\n\n",
            pluralize(self.runs, "run", "runs")
        )
    }
}

fn describe_turning_point(run: &str, futures: &[FailingFutures]) -> Option<String> {
    futures.first()?;
    let unlikely = futures
        .iter()
        .rposition(|point| 2 * point.failing <= point.runs);
    Some(match unlikely.map(|last| futures.get(last + 1)) {
        None => format!("The {run} run is likely to fail from its start."),
        Some(Some(FailingFutures { at, runs, failing })) => {
            let at = format_time(*at);
            format!(
                "The {run} run is likely to fail from {at} on: with new seeds from then, \
                 {failing} of {runs} runs fail."
            )
        }
        Some(None) => {
            format!("The failure of the {run} run depends on chance until its last event.")
        }
    })
}

fn plot_futures(run: &str, futures: &[FailingFutures]) -> String {
    const BLOCKS: [char; 9] = ['·', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let block =
        |point: &FailingFutures| [BLOCKS[(point.failing * 8).div_ceil(point.runs) as usize]; 2];
    let Some(end) = futures.last().map(|last| format_time(last.at)) else {
        return String::new();
    };

    format!(
        "  {run:<8}  0s {} {end}\n",
        futures.iter().flat_map(block).collect::<String>()
    )
}

fn format_time(time: SimTime) -> String {
    time.since(SimTime::ZERO).to_string()
}
