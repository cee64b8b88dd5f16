//! The scenario file that a command writes from its flags, so that `replay` and `shrink` can use it.

use std::fmt::{Display, Write as _};
use std::io::Write as _;
use std::path::Path;

use super::{CommandContext, Result};
use crate::base::Latency;
use crate::base::keys::{SettingValue, quote_for_toml};
use crate::report::FileBatch;
use crate::report::palette::{FAINT, style_text};

pub(super) struct ScenarioText(String);

impl ScenarioText {
    pub(super) fn new(command: &str) -> Self {
        ScenarioText(format_heading(command))
    }

    pub(super) fn table(&mut self, header: &str) {
        let _ = write!(self.0, "\n{header}\n");
    }

    pub(super) fn set(&mut self, key: &str, value: impl Display) {
        let _ = writeln!(self.0, "{key} = {value}");
    }

    pub(super) fn set_text(&mut self, key: &str, text: &str) {
        self.set(key, quote_for_toml(text));
    }

    pub(super) fn set_time(&mut self, key: &str, time: impl Into<Latency>) {
        self.set(key, SettingValue::Latency(time.into()));
    }

    pub(super) fn finish(self) -> String {
        self.0
    }
}

fn format_heading(command: &str) -> String {
    format!(
        "# `atropos {command}` wrote this file, and may replace it. To keep it, delete this line.\n"
    )
}

/// Replaces only a file that `command` has written.
pub(super) fn save_scenario(path: &Path, text: &str, command: &str) -> Result<()> {
    let earlier = std::fs::read(path).unwrap_or_default();
    if !earlier.is_empty() && !earlier.starts_with(format_heading(command).as_bytes()) {
        let path = path.display();
        let remedy = "name another file with `--scenario`";
        return Err(format!("`{path}` exists, and is not from this command: {remedy}").into());
    }

    let folder = path
        .parent()
        .filter(|folder| !folder.as_os_str().is_empty());
    let name = path.file_name().unwrap_or_default().to_string_lossy();

    let mut batch = FileBatch::new(folder.unwrap_or(Path::new(".")))?;
    batch.write(&name, |file| file.write_all(text.as_bytes()))?;
    Ok(batch.save_files()?)
}

pub(super) fn print_path(path: &Path, session: &mut CommandContext) -> Result<()> {
    if !session.quiet {
        let label = style_text(FAINT, "scenario ");
        writeln!(session.choose_output_stream(), "{label}{}", path.display())?;
    }
    Ok(())
}
