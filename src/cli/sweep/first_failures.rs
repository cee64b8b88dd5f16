//! Keeps the first failure of each kind. The report of a sweep begins with these failures.

use crate::base::{ForkedSeed, pluralize};
use crate::report::palette::{BAD, style_text};
use crate::report::shorten_kind_name;
use crate::report::wrap::{wrap_last_column, wrap_text};

pub(super) struct FirstFailure {
    pub(super) kind: String,
    pub(super) seed: ForkedSeed,
    pub(super) is_regression: bool,
    pub(super) reason: String,
    /// Only a violation can be shrunk.
    pub(super) shrink: Option<String>,
    /// Shows where a second run of the seed differed. It is empty for other failures.
    pub(super) difference: String,
}

impl FirstFailure {
    /// `seeds` and `regressions` count the failures of this kind. The report ends with the command
    /// `closing`, and shows it only there.
    pub(super) fn format_for_report(
        &self,
        [seeds, regressions]: [u64; 2],
        replay: &str,
        closing: Option<&str>,
        width: usize,
    ) -> String {
        let kind = style_text(BAD, shorten_kind_name(&self.kind));
        let counts = format_counts(seeds, regressions);
        let heading = wrap_text(&format!("{kind} in {counts}"), width);
        let mut text = format!("{heading}\n{}\n", self.format_reason(width));

        if closing != Some(replay) {
            text += &format!("  {replay}\n");
        }
        if let Some(shrink) = &self.shrink {
            text += &format!("  {shrink}\n");
        }
        text + &self.difference
    }

    /// The report has the reason and the commands.
    pub(super) fn format_for_progress(&self) -> String {
        let kind = style_text(BAD, shorten_kind_name(&self.kind));
        let label = label_seed(self.is_regression);
        format!("found {kind} in {label} {}", self.seed)
    }

    fn format_reason(&self, width: usize) -> String {
        let seed = format!("  {} {}  ", label_seed(self.is_regression), self.seed);

        let mut lines = self.reason.lines();
        let first = lines.next().unwrap_or_default();

        // The seed of a guided run can fill a line.
        let mut reason = if seed.len() > width / 2 {
            let reason = wrap_last_column("  ", first, width);
            format!("{}\n{reason}", seed.trim_end())
        } else {
            wrap_last_column(&seed, first, width)
        };

        for line in lines {
            reason += &format!("\n{}", wrap_last_column("    ", line, width));
        }

        reason
    }
}

pub(super) fn format_counts(seeds: u64, regressions: u64) -> String {
    let mut counts = Vec::new();
    if seeds > 0 {
        counts.push(pluralize(seeds, "seed", "seeds"));
    }
    if regressions > 0 {
        counts.push(pluralize(
            regressions,
            "regression seed",
            "regression seeds",
        ));
    }

    counts.join(" and ")
}

pub(super) fn label_seed(is_regression: bool) -> &'static str {
    if is_regression {
        "regression seed"
    } else {
        "seed"
    }
}
