//! Formats the results of `atropos check` for transactions, as JSON and as text.

use super::Json;
use super::checked_file::{CheckedFile, FileResults};
use super::history_check::convert_value_to_json;
use super::palette::{BAD, HEADING, style_text};
use crate::base::pluralize;
use crate::check::transactions::{
    Anomaly, AnomalyType, Certainty, Dependency, IsolationCheck, IsolationLevel, IsolationReport,
    IsolationResult, ReportedTransaction, TransactionModel,
};
use crate::check::{CheckReport, ReachedLimit, Verdict};
use crate::history::{Completion, Focus, Function, History, OutcomeCounts, shorten_text};
use crate::workload::{describe_steps_in_focus, list_recorded_steps};

pub(crate) struct IsolationCheckResults<'a> {
    pub(crate) file: CheckedFile<'a>,
    pub(crate) history: &'a History,
    pub(crate) check: &'a IsolationCheck,
    pub(crate) report: &'a IsolationReport,
}

impl FileResults for IsolationCheckResults<'_> {
    fn to_check_report(&self) -> CheckReport {
        let mut report = self.report.to_check_report(self.check, explain_certainty);

        if report.verdict == Verdict::Valid
            && let Some(total) = self.report.guessed_total
            && let Some(note) = &mut report.note
        {
            *note += &format!("; the total {total} is a guess");
        }
        report
    }

    fn summarize(&self) -> String {
        let report = self.report;
        let IsolationResult {
            level,
            verdict,
            certainty,
        } = report.find_deciding_level(self.check);
        let count = pluralize(report.transactions.total(), "transaction", "transactions");
        let claim = match certainty {
            Certainty::Proof => "Satisfied",
            _ => "Nothing found, but no proof",
        };

        match verdict {
            _ if self.check.checks_all_levels && !report.list_strongest_levels().is_empty() => {
                self.summarize_all_levels(&count)
            }
            Verdict::Unknown => {
                let why = explain_certainty(certainty).unwrap_or_default();
                format!("Inconclusive: {why}.")
            }
            Verdict::Invalid => {
                let kinds = report.counts.iter().map(|(kind, _)| *kind);
                let names: Vec<&str> = kinds
                    .filter(|kind| kind.violates(level))
                    .map(AnomalyType::name)
                    .collect();
                format!("Violated: {level}: {}.", names.join(", "))
            }
            Verdict::Valid => format!("{claim}: {level} ({count})."),
        }
    }

    fn explain(&self) -> String {
        let report = self.report;
        let counts @ OutcomeCounts { ok, fail, info } = report.transactions;
        let total = pluralize(counts.total(), "transaction", "transactions");
        let question = if self.check.checks_all_levels {
            "all levels".to_owned()
        } else {
            format!("{}: {}", self.check.level, report.verdict)
        };

        let mut text = format!(
            "{}: {}, {question}: {total} ({ok} ok, {fail} fail, {info} info)\n",
            style_text(HEADING, self.file.name),
            self.check.model
        );

        if self.check.checks_all_levels {
            text += &self.format_levels();
        }

        for &(kind, count) in &report.counts {
            text += &self.explain_type_of_anomaly(kind, count);
        }

        let violated = name_levels(&report.list_weakest_violated_levels());
        if !violated.is_empty() && !self.check.checks_all_levels {
            text += &format!(
                "\nruled out, with all stronger levels: {}\n",
                violated.join(", ")
            );
        }

        let note = self.describe_exhausted_searches();
        text + &self
            .file
            .format_footer(note.as_ref(), Some(self.describe_algorithm()))
    }

    fn to_json(&self) -> Json {
        let report = self.report;
        let IsolationResult {
            level,
            verdict,
            certainty,
        } = report.find_deciding_level(self.check);

        let first_impossible = report.find_first_violation(level).and_then(|anomaly| {
            let last = anomaly.transactions.iter().max_by_key(|one| one.returned)?;
            Some(self.convert_transaction_to_json(last))
        });

        let mut anomalies = Vec::new();
        let mut counts = Vec::new();
        for &(kind, count) in &report.counts {
            let examples = self
                .list_examples(kind)
                .map(|one| self.convert_anomaly_to_json(one));
            anomalies.push((kind.name(), Json::List(examples.collect())));
            counts.push((kind.name(), count.into()));
        }

        let mut fields = self.file.list_json_fields(
            CheckReport::new(verdict, explain_certainty(certainty)),
            self.describe_algorithm(),
            report.transactions,
            None,
            first_impossible,
        );
        fields.extend([
            ("level", level.name().into()),
            ("certainty", certainty.name().into()),
            ("search_steps", report.search_steps.into()),
            (
                "not",
                name_levels(&report.list_weakest_violated_levels()).into(),
            ),
            ("anomalies_at_least", Json::Object(counts)),
            ("anomalies", Json::Object(anomalies)),
        ]);

        if self.check.checks_all_levels {
            let levels = report.levels.iter().map(convert_level_to_json);
            fields.push((
                "strongest",
                name_levels(&report.list_strongest_levels()).into(),
            ));
            fields.push(("levels", Json::List(levels.collect())));
        }

        Json::Object(fields)
    }
}

impl IsolationCheckResults<'_> {
    fn summarize_all_levels(&self, count: &str) -> String {
        let report = self.report;
        let strongest = report.list_strongest_levels();
        let is_proven = |one: &IsolationResult| {
            !strongest.contains(&one.level) || one.certainty == Certainty::Proof
        };
        let claim = if report.levels.iter().all(is_proven) {
            "Satisfied"
        } else {
            "Nothing found, but no proof"
        };

        let mut line = format!("{claim}: {} ({count}).", name_levels(&strongest).join(", "));
        for (label, verdict) in [
            ("Violated", Verdict::Invalid),
            ("Unknown", Verdict::Unknown),
        ] {
            let levels = name_levels(&report.list_weakest_levels(verdict));
            if !levels.is_empty() {
                line += &format!(" {label}: {}.", levels.join(", "));
            }
        }
        line
    }

    fn describe_exhausted_searches(&self) -> Option<String> {
        let deciding = self.report.find_deciding_level(self.check);
        let mut all = self.report.levels.iter().chain([&deciding]);
        all.find(|one| one.certainty == Certainty::BudgetExhausted)?;

        Some(format!(
            "the searches for an order of versions stopped after {}; \
             --search-steps sets the limit of each",
            pluralize(self.report.search_steps, "step", "steps")
        ))
    }

    fn describe_algorithm(&self) -> &'static str {
        match self.check.model {
            TransactionModel::Bank => "sums of balances",
            TransactionModel::LongFork => "comparison of reads",
            _ if self.report.search_steps > 0 => "dependency graph, and search for version orders",
            _ => "dependency graph",
        }
    }

    fn format_levels(&self) -> String {
        let mut text = "\n".to_owned();
        for result in self.report.levels.iter().rev() {
            let IsolationResult { level, verdict, .. } = *result;
            let kinds = self.report.counts.iter().map(|(kind, _)| *kind);
            let violating = kinds.filter(|kind| kind.violates(level));
            let names: Vec<&str> = violating.map(AnomalyType::name).collect();

            let reason = explain_certainty(result.certainty).unwrap_or(names.join(", "));
            let line = format!("  {level:33}  {verdict:7}  {reason}");
            text += &format!("{}\n", line.trim_end());
        }

        text
    }

    fn explain_type_of_anomaly(&self, kind: AnomalyType, count: u64) -> String {
        let cases = pluralize(count, "case", "cases");
        let mut text = format!(
            "\n{}, at least {cases}. {}\n",
            style_text(BAD, kind),
            kind.doc()
        );

        for anomaly in self.list_examples(kind) {
            text += "\n";
            for sentence in anomaly.explain() {
                text += &format!("  {sentence}.\n");
            }

            let focus = anomaly.find_focus();
            for transaction in &anomaly.transactions {
                text += &format!("    {}\n", self.describe_transaction(transaction, &focus));
            }
        }

        text
    }

    fn list_examples(&self, kind: AnomalyType) -> impl Iterator<Item = &Anomaly> {
        let anomalies = self.report.anomalies.iter();
        anomalies.filter(move |anomaly| anomaly.kind == kind)
    }

    /// Returns a text such as `T7, lines 6 and 8, process 2, ok: append(1, 4)`.
    fn describe_transaction(&self, transaction: &ReportedTransaction, focus: &Focus) -> String {
        let positions = self.history.file_positions();
        let first = positions.locate_event(transaction.invoked);
        let place = match transaction
            .returned
            .map(|event| positions.locate_event(event))
        {
            Some(last) if last.line != first.line => {
                format!("lines {} and {}", first.line, last.line)
            }
            Some(last) => last.to_string(),
            None => first.to_string(),
        };

        let value = &transaction.value;
        // A transaction of unknown outcome may have the results of its reads too.
        let has_results = transaction.outcome == Completion::Ok
            || list_recorded_steps(value).any(|step| step.is_read() && !step.value.is_nil());
        let steps = describe_steps_in_focus(value, has_results, focus);
        let steps = steps.unwrap_or_else(|| {
            let f = shorten_text(self.find_function(transaction));
            format!("{f} {}", focus.abbreviate(value))
        });

        format!(
            "{}, {place}, {}, {}: {steps}",
            transaction.name(),
            positions.describe_process(transaction.process),
            name_outcome(transaction.outcome)
        )
    }

    fn find_function(&self, transaction: &ReportedTransaction) -> &Function {
        &self.history.events[transaction.invoked].f
    }

    fn convert_anomaly_to_json(&self, anomaly: &Anomaly) -> Json {
        let transactions = anomaly.transactions.iter();
        let transactions = transactions.map(|one| self.convert_transaction_to_json(one));
        let cycle = anomaly.cycle.iter();
        let cycle = cycle.map(|dependency| convert_dependency_to_json(anomaly, dependency));

        Json::Object(vec![
            ("type", anomaly.kind.name().into()),
            (
                "key",
                anomaly.key.as_ref().map(convert_value_to_json).into(),
            ),
            ("explanation", anomaly.explain().into()),
            ("cycle", Json::List(cycle.collect())),
            ("transactions", Json::List(transactions.collect())),
        ])
    }

    /// The fields include those of `first_impossible` for other models.
    fn convert_transaction_to_json(&self, transaction: &ReportedTransaction) -> Json {
        let positions = self.history.file_positions();
        let line_of = |event| Json::from(positions.locate_event(event).line);
        let last = transaction.returned.unwrap_or(transaction.invoked);

        let mut fields = vec![
            ("name", transaction.name().into()),
            ("index", last.into()),
            ("line", line_of(last)),
            ("invocation_line", line_of(transaction.invoked)),
            ("process", transaction.process.into()),
        ];
        if let Some(name) = positions.find_process_name(transaction.process) {
            fields.push(("process_name", name.into()));
        }

        fields.extend([
            ("type", name_outcome(transaction.outcome).into()),
            ("f", self.find_function(transaction).name().into()),
            ("key", Json::default()),
            ("value", convert_value_to_json(&transaction.value).into()),
        ]);
        Json::Object(fields)
    }
}

fn convert_dependency_to_json(anomaly: &Anomaly, dependency: &Dependency) -> Json {
    Json::Object(vec![
        ("from", anomaly.transactions[dependency.from].name().into()),
        ("to", anomaly.transactions[dependency.to].name().into()),
        ("type", dependency.kind.name().into()),
        (
            "key",
            dependency.key.as_ref().map(convert_value_to_json).into(),
        ),
        ("inferred", dependency.is_inferred.into()),
    ])
}

fn convert_level_to_json(result: &IsolationResult) -> Json {
    Json::Object(vec![
        ("level", result.level.name().into()),
        ("verdict", result.verdict.name().into()),
        ("certainty", result.certainty.name().into()),
    ])
}

fn explain_certainty(certainty: Certainty) -> Option<String> {
    let why = certainty.explain(ReachedLimit::suggest_flag)?;
    Some(match certainty {
        Certainty::MissingAccount => format!("{why}: add --total"),
        _ => why,
    })
}

fn name_levels(levels: &[IsolationLevel]) -> Vec<&'static str> {
    levels.iter().map(|level| level.name()).collect()
}

fn name_outcome(outcome: Completion) -> &'static str {
    match outcome {
        Completion::Ok => "ok",
        Completion::Fail => "fail",
        Completion::Info => "info",
    }
}
