//! The result that the checks of all histories share, in `atropos run` and `atropos check`.

use super::{CheckInput, LevelResult, LevelViolation, ReportedOperation, Verdict};

/// The verdict of one check. Each algorithm derives it from its own, more detailed report.
#[derive(Clone, Debug)]
pub(crate) struct CheckReport {
    pub(crate) verdict: Verdict,
    /// Says why the verdict is `unknown`, or why it is no proof.
    pub(crate) note: Option<String>,
    pub(crate) violation: Option<FirstViolation>,
}

/// The example that stands for all violations of a check.
#[derive(Clone, Debug)]
pub(crate) struct FirstViolation {
    /// Sweeps and the shrinker tell failures apart by their kinds. The default is the check's name.
    pub(crate) kind: Option<&'static str>,
    /// Precedes the message and a colon.
    pub(crate) title: Option<String>,
    pub(crate) message: String,
    /// The index of the event with which the history contains the whole violation.
    pub(crate) event: Option<usize>,
}

impl CheckReport {
    pub(crate) fn new(verdict: Verdict, note: Option<String>) -> Self {
        CheckReport {
            verdict,
            note,
            violation: None,
        }
    }

    pub(crate) fn valid() -> Self {
        CheckReport::new(Verdict::Valid, None)
    }

    pub(crate) fn unknown(why: impl Into<String>) -> Self {
        CheckReport::new(Verdict::Unknown, Some(why.into()))
    }

    pub(crate) fn invalid(violation: FirstViolation) -> Self {
        CheckReport {
            verdict: Verdict::Invalid,
            note: None,
            violation: Some(violation),
        }
    }
}

impl FirstViolation {
    pub(crate) fn new(kind: &'static str, message: String) -> Self {
        FirstViolation {
            kind: Some(kind),
            title: None,
            message,
            event: None,
        }
    }

    pub(crate) fn of_impossible_operation(operation: &ReportedOperation) -> Self {
        FirstViolation {
            kind: None,
            title: Some("first impossible operation".to_owned()),
            message: operation.to_string(),
            event: Some(operation.index),
        }
    }

    pub(crate) fn of_level(result: &LevelResult, case: &CheckInput) -> Option<Self> {
        let example = result.examples.first()?;
        Some(FirstViolation {
            kind: None,
            title: Some(result.level.to_string()),
            message: example.story.clone(),
            event: example.find_last_event(case),
        })
    }

    /// `style` can give the title a color.
    pub(crate) fn describe(&self, style: fn(&str) -> String) -> String {
        match &self.title {
            Some(title) => format!("{}: {}", style(title), self.message),
            None => self.message.clone(),
        }
    }
}

impl LevelViolation {
    pub(crate) fn find_last_event(&self, case: &CheckInput) -> Option<usize> {
        case.operations()[*self.operations.last()?].returned
    }
}
