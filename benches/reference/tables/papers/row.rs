//! Measured values, compared with published values or formulas.

use std::fmt;

/// The header of the CSV file.
pub(crate) const HEADER: &str = "what,scenario,set,runs,unit,measured,expected,tolerance,verdict\n";

/// The allowed deviation from the expected value.
#[derive(Clone, Debug)]
pub(crate) enum Tolerance {
    /// Maximum absolute deviation, and its description.
    Within(f64, String),
    /// The expected value is an upper bound.
    AtMost,
    /// The expected value is a lower bound.
    AtLeast,
}

#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) what: String,
    pub(crate) scenario: String,
    pub(crate) set: Vec<String>,
    pub(crate) runs: u64,
    pub(crate) unit: &'static str,
    pub(crate) measured: f64,
    pub(crate) expected: f64,
    pub(crate) tolerance: Tolerance,
}

impl Row {
    pub(crate) fn passes(&self) -> bool {
        let Row {
            measured, expected, ..
        } = *self;
        match self.tolerance {
            Tolerance::Within(deviation, _) => (measured - expected).abs() <= deviation,
            Tolerance::AtMost => measured <= expected,
            Tolerance::AtLeast => measured >= expected,
        }
    }

    fn verdict(&self) -> &'static str {
        if self.passes() { "pass" } else { "miss" }
    }

    fn tolerance(&self) -> String {
        match &self.tolerance {
            Tolerance::Within(_, description) => format!("± {description}"),
            Tolerance::AtMost => "at most".to_owned(),
            Tolerance::AtLeast => "at least".to_owned(),
        }
    }

    pub(crate) fn csv(&self) -> String {
        let Row {
            what,
            scenario,
            runs,
            unit,
            measured,
            expected,
            ..
        } = self;

        // Settings may contain commas and quotes.
        let set = format!("\"{}\"", self.set.join("; ").replace('"', "\"\""));
        let tolerance = self.tolerance();
        let verdict = self.verdict();
        format!(
            "{what},{scenario},{set},{runs},{unit},{measured:.5},{expected:.5},{tolerance},{verdict}\n"
        )
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Row {
            what,
            runs,
            unit,
            measured,
            expected,
            ..
        } = self;
        let tolerance = self.tolerance();
        let verdict = self.verdict();
        write!(
            f,
            "{what:<58} {measured:>11.5} {unit:<9} expected {expected:>10.5} {tolerance:<12} \
             {verdict}"
        )?;

        write!(f, "  ({runs} runs)")
    }
}
