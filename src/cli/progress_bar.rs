//! The progress bar of long commands. It estimates nothing before the first result.

use std::fmt::Write;

use indicatif::{
    HumanDuration, HumanFloatCount, ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle,
};

pub(super) fn create_progress_bar(count: Option<u64>, unit: &str, is_quiet: bool) -> ProgressBar {
    if is_quiet {
        return ProgressBar::hidden();
    }

    let template = match count {
        Some(_) => format!("{{wide_bar}} {{pos}}/{{len}} {unit}{{rate}}  {{msg}}{{time_left}}"),
        None => format!("{{spinner}} {{pos}} {unit}{{rate}}  {{msg}}"),
    };

    let style = ProgressStyle::with_template(&template)
        .unwrap_or_else(|_| ProgressStyle::default_bar())
        .with_key("rate", write_rate)
        .with_key("time_left", write_time_left);
    ProgressBar::with_draw_target(count, ProgressDrawTarget::stderr()).with_style(style)
}

fn write_rate(state: &ProgressState, line: &mut dyn Write) {
    if state.pos() > 0 {
        let _ = write!(line, "  {:.1}/s", HumanFloatCount(state.per_sec()));
    }
}

fn write_time_left(state: &ProgressState, line: &mut dyn Write) {
    if state.pos() > 0 {
        let _ = write!(line, "  {:#} left", HumanDuration(state.eta()));
    }
}
