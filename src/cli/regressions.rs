//! The failing seeds of a scenario are kept in `scenarios/regressions/<scenario>.seeds`. For a
//! scenario file outside the folder `scenarios`, the folder `regressions` is beside the file. A
//! scenario that expects a failure has no regressions file.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::{CommandError, Result, scenario_file};
use crate::base::decode_text;
use crate::check::Verdict;
use crate::report::{FileBatch, lock_folder};
use crate::scenario::Scenario;
use crate::sweep::{Record, RegressionSeed, RegressionsFile};

pub(super) fn find_regressions_file(
    dir: Option<&Path>,
    named: &str,
    scenario: &Scenario,
) -> Option<PathBuf> {
    if expects_failure(scenario) || !scenario.overrides.is_empty() {
        return None;
    }

    let folder = match dir {
        Some(dir) => dir.to_owned(),
        None => scenario_file::find_scenarios_folder(named)?.join("regressions"),
    };

    Some(folder.join(format!("{}.seeds", scenario.name)))
}

fn expects_failure(scenario: &Scenario) -> bool {
    let is_failure_expected = scenario
        .expect
        .iter()
        .any(|expect| expect.verdict != Verdict::Valid.name())
        || scenario
            .sometimes
            .iter()
            .any(|event| event.sight == Verdict::Invalid.name());

    is_failure_expected
        || ["canary/", "bugs/"]
            .iter()
            .any(|folder| scenario.name.starts_with(folder))
}

pub(super) fn explain_missing_regressions_file(scenario: &Scenario) -> Option<&'static str> {
    if expects_failure(scenario) {
        None
    } else if scenario.overrides.is_empty() {
        Some("the scenario is not a file on disk; `--regressions DIR` selects a folder")
    } else {
        Some("they were found with `--set`, not with the file alone")
    }
}

pub(super) fn read(path: &Path) -> Result<RegressionsFile> {
    let name = path.to_string_lossy();
    let parse = |bytes: &[u8]| {
        let text =
            decode_text(bytes).map_err(|why| CommandError::Input(format!("{name}: {why}")))?;
        RegressionsFile::parse(&name, &text).map_err(CommandError::Input)
    };

    match fs::read(path) {
        Ok(bytes) => parse(&bytes),
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            ) =>
        {
            scenario_file::find_shipped_file_content(path)
                .map_or(Ok(RegressionsFile::default()), parse)
        }
        Err(error) => Err(CommandError::Input(format!(
            "cannot read `{}`: {error}",
            path.display()
        ))),
    }
}

/// Two sweeps may add seeds at the same time, so the folder is locked.
pub(super) fn add(path: &Path, record: &Record, scenario: &Scenario) -> Result<bool> {
    let (Some(folder), Some(name)) = (path.parent(), path.file_name()) else {
        return Ok(false);
    };

    let mut draft = FileBatch::new(folder)?;
    let _lock = lock_folder(folder);
    let mut known = read(path)?;
    let settings = scenario.fingerprint().to_string();
    let regression = RegressionSeed::new(
        record.forked_seed(),
        &record.failing_check,
        &record.digest,
        &settings,
    );

    if !known.add(regression, &shorten_comment(&record.reason)) {
        return Ok(false);
    }

    draft.write(&name.to_string_lossy(), |file| {
        io::Write::write_fmt(file, format_args!("{known}"))
    })?;
    draft.save_files()?;
    Ok(true)
}

/// The reason of a server's end quotes its log, and people commit this file.
fn shorten_comment(reason: &str) -> String {
    const MAX_CHARACTERS: usize = 300;

    match reason.char_indices().nth(MAX_CHARACTERS) {
        Some((end, _)) => format!("{}…", &reason[..end]),
        None => reason.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Some Windows tools save text as UTF-16, or as UTF-8 with a byte order mark.
    #[test]
    fn regressions_are_read_in_every_unicode_encoding() {
        let text = "# failed once\r\n0x2a  liveness \t\r\n\r\n7\u{a0} \r\n";
        let marked = format!("\u{feff}{text}");
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let path = std::env::temp_dir().join(format!("atropos-{}.seeds", std::process::id()));
        for bytes in [text.as_bytes(), marked.as_bytes(), &utf16] {
            fs::write(&path, bytes).unwrap();
            let seeds: Vec<u64> = read(&path)
                .ok()
                .unwrap()
                .iter()
                .map(|regression| regression.seed.0)
                .collect();
            assert_eq!(seeds, [7, 42]);
        }

        fs::write(&path, b"7\nZ\xfcrich").unwrap();
        let Err(CommandError::Input(why)) = read(&path) else {
            panic!("text in a legacy encoding was accepted")
        };

        assert!(why.contains("the byte 0xfc in line 2"), "{why}");
        fs::remove_file(path).unwrap();
    }
}
