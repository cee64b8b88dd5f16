//! Formats the report about a shrunk scenario.

use std::fmt::{self, Write as _};

use super::ablation::{FailingFutures, OTHER_SEEDS, SEEDS_PER_FAULT};
use super::{RunSize, ShrunkScenario};
use crate::base::{SimTime, pluralize};
use crate::report::Table;
use crate::report::palette::{HEADING, style_text};

impl fmt::Display for RunSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults = pluralize(self.faults, "fault", "faults");
        let operations = pluralize(self.operations, "operation", "operations");
        let events = pluralize(self.events, "event", "events");

        write!(f, "{faults}, {operations}, {events}")?;
        if self.count_pins() > 0 {
            write!(f, ", {}", pluralize(self.count_pins(), "pin", "pins"))?;
        }

        Ok(())
    }
}

impl ShrunkScenario {
    /// Returns titled lists of sentences, for the terminal and for the timeline page.
    pub(crate) fn list_findings(&self) -> Vec<(String, Vec<String>)> {
        let mut findings = vec![
            ("faults".to_owned(), self.describe_needed_faults()),
            (
                "threads".to_owned(),
                Vec::from_iter(self.describe_preemption()),
            ),
            ("pins".to_owned(), self.pins.clone()),
            ("chance".to_owned(), self.describe_chance()),
        ];
        findings.retain(|(_, sentences)| !sentences.is_empty());

        findings
    }

    fn describe_needed_faults(&self) -> Vec<String> {
        let tested = &self.ablation.faults;
        let mut faults = Vec::new();

        for fault in tested {
            let name = &fault.fault;
            faults.push(if fault.needed {
                format!("The failure needs {name}.")
            } else if fault.shifts_timing {
                format!("With other timing, the failure also occurs without {name}.")
            } else {
                format!("The failure also occurs without {name}.")
            });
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

        if !self.ineffective_kinds.is_empty() {
            let kinds = self.ineffective_kinds.join(", ");
            faults.push(format!(
                "These faults affect no node or message, and only shift the timing: {kinds}. A \
                 higher `--effort` may remove them."
            ));
        }

        if !self.has_explicit_faults {
            faults.push(
                "Some faults are still random, because the search found no fixed schedule that \
                 fails."
                    .to_owned(),
            );
        }

        faults
    }

    fn describe_preemption(&self) -> Option<String> {
        Some(if self.ablation.needs_preemption? {
            format!(
                "Without preemption, neither this seed nor {SEEDS_PER_FAULT} others fail. This points \
                 to a race between the threads of a node."
            )
        } else {
            "The failure also occurs if no thread is preempted.".to_owned()
        })
    }

    fn describe_chance(&self) -> Vec<String> {
        let ablation = &self.ablation;
        let other_seeds = match ablation.failing_seeds {
            Some(count) => {
                format!("The shrunk scenario also fails with {count} of {OTHER_SEEDS} other seeds.")
            }
            None if ablation.omits_other_seeds => {
                "A sweep of the shrunk scenario shows how many other seeds fail.".to_owned()
            }
            None => "The search ended before it could try other seeds.".to_owned(),
        };

        let mut sentences = vec![other_seeds];
        if ablation.distinct_runs == Some(1) {
            sentences
                .push("They all give the same run: the file leaves nothing to chance.".to_owned());
        }
        if let Some(count) = ablation.failing_seeds_without_pins {
            sentences.push(format!("Without its pins, it fails with {count} of them."));
        }

        sentences.extend(describe_turning_point("shrunk", &ablation.futures));
        sentences.extend(describe_turning_point(
            "original",
            &ablation.original_futures,
        ));

        sentences
    }

    pub(crate) fn list_failure_shares(&self) -> Vec<(SimTime, f64)> {
        let futures = self.ablation.futures.iter();
        futures
            .map(|point| (point.at, point.failing as f64 / point.runs as f64))
            .collect()
    }

    pub(crate) fn summarize(&self) -> String {
        let count = |size: RunSize| [size.faults, size.operations, size.events];
        let mut pairs = count(self.size).into_iter().zip(count(self.original_size));

        if pairs.any(|(new, old)| new < old) {
            format!("Shrunk to {}.", self.size)
        } else {
            "No smaller run was found. A longer search may find one.".to_owned()
        }
    }

    /// `explanation` contains sentences about the violation. The search took `seconds` of real
    /// time.
    pub(crate) fn format_report(&self, explanation: &[String], seconds: f64) -> String {
        let mut text = format!("{}\n\n{}", self.description, self.create_size_table());

        let mut sections = vec![("explanation".to_owned(), explanation.to_vec())];
        sections.extend(self.list_findings());
        for (title, sentences) in sections {
            if !sentences.is_empty() {
                let title = style_text(HEADING, title);
                let _ = write!(text, "\n{title}\n  {}\n", sentences.join("\n  "));
            }
        }

        let ablation = &self.ablation;
        if !ablation.futures.is_empty() {
            let title = "failing share of the runs that get a new seed at each time";
            let _ = writeln!(text, "\n{}", style_text(HEADING, title));
            text += &plot_futures("shrunk", &ablation.futures);
            text += &plot_futures("original", &ablation.original_futures);
        }

        let runs = pluralize(self.runs, "run", "runs");
        let _ = write!(text, "\ntook {seconds:.1} s for {runs}\n\n");

        text
    }

    fn create_size_table(&self) -> Table {
        let mut table = Table::default();
        table.add_heading(
            "run",
            ["faults", "pins", "operations", "events", "nodes", "clients"],
        );

        for (label, size) in [("original", self.original_size), ("shrunk", self.size)] {
            let cells = [
                size.faults,
                size.count_pins(),
                size.operations,
                size.events,
                size.nodes.into(),
                size.clients.into(),
            ];
            table.add_row(label, cells.map(|count| count.to_string()));
        }

        table
    }
}

/// The turning point is the time from which most runs with a new seed fail.
fn describe_turning_point(run: &str, futures: &[FailingFutures]) -> Option<String> {
    if futures.is_empty() {
        return None;
    }

    let is_unlikely = |point: &FailingFutures| 2 * point.failing <= point.runs;

    // A point has few runs, so a single dip among likely points means nothing.
    let is_rise = |&last: &usize| {
        let earlier = futures[..=last].iter();
        2 * earlier.filter(|point| is_unlikely(point)).count() > last + 1
    };
    let mut unlikely = (0..futures.len()).filter(|&index| is_unlikely(&futures[index]));
    let Some(last_unlikely) = unlikely.rfind(is_rise) else {
        return Some(format!("The {run} run is likely to fail from its start."));
    };

    let Some(FailingFutures { at, runs, failing }) = futures.get(last_unlikely + 1) else {
        return Some(format!(
            "The failure of the {run} run depends on chance until its last event."
        ));
    };

    let at = format_time(*at);
    Some(format!(
        "The {run} run is likely to fail from {at} on: with new seeds from then, {failing} of \
         {runs} runs fail."
    ))
}

fn plot_futures(run: &str, futures: &[FailingFutures]) -> String {
    const BLOCKS: [char; 9] = ['·', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

    let Some(last) = futures.last() else {
        return String::new();
    };

    let mut plot = String::new();
    for point in futures {
        let eighths = (point.failing * 8).div_ceil(point.runs);
        plot.extend([BLOCKS[eighths as usize]; 2]);
    }

    format!("  {run:<8}  0s {plot} {}\n", format_time(last.at))
}

fn format_time(time: SimTime) -> String {
    time.since(SimTime::ZERO).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each number is the failing runs of ten, one second after the previous point.
    fn describe(failing: &[u64]) -> String {
        let point = |(second, &failing): (u64, &u64)| FailingFutures {
            at: SimTime::from_ns(second * 1_000_000_000),
            runs: 10,
            failing,
        };
        let futures: Vec<_> = (0..).zip(failing).map(point).collect();
        describe_turning_point("shrunk", &futures).unwrap()
    }

    #[test]
    fn single_dip_is_no_turning_point() {
        assert!(describe(&[0, 1, 9, 8, 7, 5, 10]).contains("from 2s on"));
        assert!(describe(&[9, 8, 4, 10]).contains("from its start"));
        assert!(describe(&[0, 9, 1]).contains("until its last event"));
    }
}
