//! A shard is saved in `results/<scenario>/shards/K-of-N.shard`. A shard file has four parts:
//!
//! 1. The file header describes the sweep. Each line of the header has a name and a value.
//! 2. The table heading has the names of the columns.
//! 3. The table has a row for each finished seed. In shard 0, a marked row for each regression seed
//!    comes first.
//! 4. The last line has the number of unmarked rows and a checksum.

use std::fs;
use std::hash::Hasher;
use std::io::{self, BufRead, BufReader, Seek, Write};
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{SweepPlan, SweepScenario};
use crate::base::{DIGEST_SCHEME, Digest, Seed};
use crate::cli::run_options::{SeedRange, Shard};
use crate::cli::{format_version, results_folder};
use crate::report::{FileBatch, FileError, PartialFileWriter, lock_folder};
use crate::scenario::Scenario;
use crate::sweep::Record;

const FILES: [&str; 2] = ["sweep.csv", "sweep.json"];
const REGRESSION_MARK: &str = "regression ";

/// `sweep.csv` or a shard file, while the sweep writes it.
pub(crate) struct SweepTable {
    /// The files keep temporary names until the table is saved.
    draft: FileBatch,
    folder: PathBuf,
    name: String,
    file: PartialFileWriter,
    /// The checksum of all lines so far, without their line breaks.
    digest: Digest,
    /// The number of rows so far, without those of regression seeds.
    rows: u64,
    /// The header of a shard, and the number of its seeds.
    shard: Option<(ShardHeader, u64)>,
    /// The names of the protocol's counters in the rows so far.
    counters: Vec<String>,
}

pub(crate) struct SavedSweep {
    /// If the sweep was not saved, `path` is `None`.
    pub(super) path: Option<PathBuf>,
    pub(super) notes: Vec<String>,
    /// True if the sweep became the `sweep.csv` of its scenario.
    pub(super) is_table: bool,
}

impl SweepTable {
    pub(crate) fn new(plan: &SweepPlan, subject: &SweepScenario) -> Result<Self, FileError> {
        let mut folder = subject.folder.clone();
        let mut name = FILES[0].to_owned();
        if let Some((shard, _)) = plan.shard {
            folder.push(results_folder::SHARDS);
            name = results_folder::format_shard_file_name(shard);
        }

        let mut draft = FileBatch::new(&folder)?;
        let file = draft.open(&name)?;
        let header = plan
            .shard
            .map(|(shard, all)| ShardHeader::new(plan, subject, shard, all));
        let lines = match &header {
            Some(header) => {
                let mut lines = header.format_header_lines();
                lines.push(Record::format_table_heading());
                lines
            }
            None => vec![Record::format_heading_with_counters(&[])],
        };

        let shard = header.map(|header| (header, plan.seeds.count));
        let mut table = SweepTable {
            draft,
            folder,
            name,
            file,
            digest: Digest::new(),
            rows: 0,
            shard,
            counters: Vec::new(),
        };

        for line in &lines {
            table.write_table_line(line)?;
        }

        Ok(table)
    }

    pub(super) fn add_run_row(&mut self, record: &Record) -> Result<(), FileError> {
        self.rows += 1;
        for (name, _) in &record.figures.protocol_counters {
            if !self.counters.contains(name) {
                self.counters.push(name.clone());
            }
        }

        // Without counters, `sweep.csv` has its final form, and `add_counter_columns` need not copy
        // it.
        let is_final = self.shard.is_none() && self.counters.is_empty();
        let row = if is_final {
            record.format_row_with_counters(&[])
        } else {
            record.row()
        };

        self.write_table_line(&row)
    }

    /// Only a shard stores the runs of regression seeds, for `atropos merge`.
    pub(super) fn add_regression_row(&mut self, record: &Record) -> Result<(), FileError> {
        if self.shard.is_none() {
            return Ok(());
        }
        self.write_table_line(&format!("{REGRESSION_MARK}{}", record.row()))
    }

    /// Copies the table to a new file that has a column for each counter of the protocol.
    fn add_counter_columns(&mut self) -> Result<(), FileError> {
        let mut draft = FileBatch::new(&self.folder)?;
        draft.write(&self.name, |file| {
            let rows = self.file.get_mut();
            rows.rewind()?;

            writeln!(
                file,
                "{}",
                Record::format_heading_with_counters(&self.counters)
            )?;

            for row in BufReader::new(rows).lines().skip(1) {
                let record = Record::parse(&row?).ok_or(io::ErrorKind::InvalidData)?;
                writeln!(file, "{}", record.format_row_with_counters(&self.counters))?;
            }

            Ok(())
        })?;
        self.draft = draft;

        Ok(())
    }

    fn write_table_line(&mut self, line: &str) -> Result<(), FileError> {
        self.digest.write(line.as_bytes());
        // A flush after each line reports a full disk immediately.
        let written = writeln!(self.file, "{line}").and_then(|()| self.file.flush());
        written.map_err(|error| self.draft.create_file_error(&self.name, error))
    }

    pub(super) fn save_sweep_table(mut self, summary: &Value) -> Result<SavedSweep, FileError> {
        if let Some((header, count)) = self.shard.take() {
            return self.save_shard_results(&header, count);
        }

        if !self.counters.is_empty() {
            self.add_counter_columns()?;
        }

        self.draft
            .write(FILES[1], |file| writeln!(file, "{summary}"))?;
        let SweepTable { draft, folder, .. } = self;
        let (is_table, note) =
            results_folder::publish_results(draft, &folder, FILES, summary, &[])?;

        Ok(SavedSweep {
            path: Some(folder),
            is_table,
            notes: Vec::from_iter(note),
        })
    }

    fn save_shard_results(
        mut self,
        header: &ShardHeader,
        count: u64,
    ) -> Result<SavedSweep, FileError> {
        // If two sweeps end at the same time, an incomplete shard must not replace a complete
        // shard.
        let _lock = lock_folder(&self.folder);
        let path = self.folder.join(&self.name);
        let shown = path.display();
        let before = ShardFile::read_shard(&path);

        if self.rows != count
            && path.exists()
            && let Some(why) = find_reason_to_keep(&before, self.rows)
        {
            let note = format!("{shown} {why} and is kept; the finished seeds are not saved");
            return Ok(SavedSweep {
                path: None,
                notes: vec![note],
                is_table: false,
            });
        }

        let mut notes = Vec::new();
        if let Ok(before) = &before
            && let Some(what) = header.find_different_header_field(&before.header)
        {
            notes.push(format!(
                "{shown} was from another sweep (different {what}) and is replaced"
            ));
        }

        self.write_table_line(&format!("end,{},{}", self.rows, self.digest))?;
        self.draft.save_files()?;

        Ok(SavedSweep {
            path: Some(path),
            notes,
            is_table: false,
        })
    }
}

/// Returns why an incomplete shard with `rows` rows must not replace the file `before`.
fn find_reason_to_keep(before: &Result<ShardFile, String>, rows: u64) -> Option<&'static str> {
    match before {
        Err(_) => Some("cannot be read"),
        Ok(before) if before.has_all_seeds() => Some("is complete"),
        Ok(before) if before.records.len() as u64 > rows => Some("has more seeds"),
        Ok(_) => None,
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ShardHeader {
    pub(crate) scenario: String,
    pub(crate) named: String,
    pub(crate) set: Vec<String>,
    /// If two shards have a fingerprint in common, their settings are equal.
    settings: Vec<String>,
    expectations: String,
    pub(crate) check_determinism: bool,
    pub(crate) is_guided: bool,
    pub(crate) seeds: SeedRange,
    pub(crate) shard: Shard,
}

impl ShardHeader {
    pub(crate) fn new(
        plan: &SweepPlan,
        subject: &SweepScenario,
        shard: Shard,
        all: SeedRange,
    ) -> Self {
        let Scenario {
            expect, sometimes, ..
        } = &subject.scenario;
        let mut expectations = Digest::new();
        expectations.write(format!("{expect:?} {sometimes:?}").as_bytes());

        ShardHeader {
            scenario: subject.scenario.name.clone(),
            named: subject.named.clone(),
            set: plan.options.set.clone(),
            settings: subject.scenario.list_fingerprints(),
            expectations: expectations.to_string(),
            check_determinism: plan.options.check_determinism,
            is_guided: plan.is_guided,
            seeds: all,
            shard,
        }
    }

    fn format_header_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut add = |name: &str, value: &str| {
            let escaped = value.replace('\\', r"\\").replace('\n', r"\n");
            lines.push(format!("{name} {escaped}"));
        };

        add("atropos", env!("CARGO_PKG_VERSION"));
        add("digest_scheme", &DIGEST_SCHEME.to_string());
        add("scenario", &self.scenario);
        add("named", &self.named);

        for set in &self.set {
            add("set", set);
        }

        for settings in &self.settings {
            add("settings", settings);
        }

        add("expectations", &self.expectations);
        add("check_determinism", &self.check_determinism.to_string());

        if self.is_guided {
            add("guided", "true");
        }

        add("first", &self.seeds.seed(0).to_string());
        add("count", &self.seeds.count.to_string());
        add("shard", &self.shard.to_string());
        lines
    }

    fn parse_header_lines(lines: &[&str]) -> Option<Self> {
        let value = |name| list_header_values(lines, name).next();
        let Seed(first) = value("first")?.parse().ok()?;
        let count = value("count")?.parse().ok()?;

        Some(ShardHeader {
            scenario: value("scenario")?,
            named: value("named")?,
            set: list_header_values(lines, "set").collect(),
            settings: list_header_values(lines, "settings").collect(),
            expectations: value("expectations")?,
            check_determinism: value("check_determinism")? == "true",
            is_guided: value("guided").is_some(),
            seeds: SeedRange { first, count },
            shard: value("shard")?.parse().ok()?,
        })
    }

    pub(crate) fn find_different_header_field(&self, other: &ShardHeader) -> Option<&'static str> {
        let has_same_settings = self
            .settings
            .iter()
            .any(|settings| other.settings.contains(settings));

        if self.scenario != other.scenario {
            Some("scenarios")
        } else if !has_same_settings || self.set != other.set {
            Some("settings of the scenario")
        } else if self.expectations != other.expectations {
            Some("expectations of the scenario")
        } else if self.check_determinism != other.check_determinism {
            Some("uses of --check-determinism")
        } else if self.is_guided != other.is_guided {
            Some("uses of --guided")
        } else if self.seeds != other.seeds {
            Some("ranges of seeds")
        } else if self.shard.of != other.shard.of {
            Some("numbers of shards")
        } else {
            None
        }
    }
}

fn list_header_values(lines: &[&str], name: &str) -> impl Iterator<Item = String> {
    let unescape = |value: &str| {
        let parts: Vec<String> = value
            .split(r"\\")
            .map(|part| part.replace(r"\n", "\n"))
            .collect();
        parts.join(r"\")
    };

    lines
        .iter()
        .filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '))
        .map(unescape)
}

#[derive(Debug)]
pub(crate) struct ShardFile {
    pub(crate) path: String,
    pub(crate) header: ShardHeader,
    pub(crate) records: Vec<Record>,
    /// The runs of the seeds in the regressions file.
    pub(crate) regressions: Vec<Record>,
    pub(crate) expected_records: u64,
}

impl ShardFile {
    pub(crate) fn read_shard(path: &Path) -> Result<ShardFile, String> {
        let shown = path.display().to_string();
        let damaged = |what: &str| format!("`{shown}` is not a valid shard: {what}");

        let text = fs::read_to_string(path).map_err(|error| damaged(&error.to_string()))?;
        let lines = ShardLines::split(&text).map_err(damaged)?;

        let header = ShardHeader::parse_header_lines(&lines.header)
            .ok_or_else(|| damaged("its header is incomplete"))?;
        let ShardHeader { seeds, shard, .. } = header;

        let has_last_seed = seeds.count > 0 && seeds.first.checked_add(seeds.count - 1).is_some();
        if !has_last_seed || shard.of > seeds.count {
            return Err(damaged("there is no such shard"));
        }

        let own_name = results_folder::format_shard_file_name(shard);
        if path.file_name().is_none_or(|name| name != &*own_name) {
            return Err(damaged(&format!("it contains shard {shard}")));
        }

        check_version(&lines.header, &shown)?;

        let records = lines.parse_rows(&lines.rows).map_err(damaged)?;
        let regressions = lines.parse_rows(&lines.regressions).map_err(damaged)?;

        // An incomplete shard has the first of its seeds.
        let own = seeds.select_seeds_of_shard(shard, header.is_guided);
        let expected_seeds = (0..own.count)
            .take(records.len())
            .map(|index| own.seed(index));
        let found_seeds = records
            .iter()
            .map(|record| record.forked_seed().last_seed());
        if !found_seeds.eq(expected_seeds) {
            return Err(damaged("its seeds do not match its name"));
        }

        Ok(ShardFile {
            path: shown,
            header,
            records,
            regressions,
            expected_records: own.count,
        })
    }

    pub(crate) fn has_all_seeds(&self) -> bool {
        self.records.len() as u64 == self.expected_records
    }
}

/// The lines of a shard file whose checksum is correct.
struct ShardLines<'a> {
    header: Vec<&'a str>,
    /// The rows of regression seeds, without their mark.
    regressions: Vec<&'a str>,
    rows: Vec<&'a str>,
    /// Completes each row of an earlier release.
    missing_cells: String,
}

impl<'a> ShardLines<'a> {
    fn split(text: &'a str) -> Result<Self, &'static str> {
        let mut lines: Vec<&str> = text.lines().collect();
        let last = match lines.pop() {
            Some(last) if text.ends_with('\n') => last,
            _ => return Err("it is truncated"),
        };

        let (heading, missing_cells) = lines
            .iter()
            .enumerate()
            .find_map(|(place, line)| Some((place, Record::find_missing_cells(line)?)))
            .ok_or("it was written by another version")?;

        let table = &lines[heading + 1..];
        let regressions: Vec<&str> = table
            .iter()
            .map_while(|row| row.strip_prefix(REGRESSION_MARK))
            .collect();
        let rows = table[regressions.len()..].to_vec();

        let mut digest = Digest::new();
        for line in &lines {
            digest.write(line.as_bytes());
        }
        if last != format!("end,{},{digest}", rows.len()) {
            return Err("its checksum is wrong");
        }

        Ok(ShardLines {
            header: lines[..heading].to_vec(),
            regressions,
            rows,
            missing_cells,
        })
    }

    fn parse_rows(&self, rows: &[&str]) -> Result<Vec<Record>, &'static str> {
        let parse = |row| Record::parse(&format!("{row}{}", self.missing_cells));
        rows.iter()
            .map(|row| parse(row).ok_or("it has an invalid row"))
            .collect()
    }
}

/// `shown` is the path of the shard.
fn check_version(header: &[&str], shown: &str) -> Result<(), String> {
    let value = |name| list_header_values(header, name).next().unwrap_or_default();
    let atropos = value("atropos");
    let digest_scheme = value("digest_scheme");

    if atropos == env!("CARGO_PKG_VERSION") && digest_scheme == DIGEST_SCHEME.to_string() {
        return Ok(());
    }

    let origin = format!("`{shown}` is from atropos {atropos} (digest scheme {digest_scheme})");
    let version = format_version();
    Err(format!(
        "{origin}, but this version is {version}: run the shards again"
    ))
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::base::check_property;

    #[test]
    fn written_shard_header_can_be_parsed() {
        #[expect(clippy::needless_pass_by_value, reason = "quickcheck passes values")]
        fn property(words: Vec<String>, set: Vec<String>, check: bool, seeds: (u64, u64)) -> bool {
            let word = |place: usize| words.get(place).cloned().unwrap_or("\\\n a".to_owned());
            let header = ShardHeader {
                scenario: word(0),
                named: word(1),
                set,
                settings: vec![word(2), word(4)],
                expectations: word(3),
                check_determinism: check,
                is_guided: false,
                seeds: SeedRange {
                    first: seeds.0,
                    count: seeds.1,
                },
                shard: Shard { index: 3, of: 7 },
            };
            let lines = header.format_header_lines();
            let read: Vec<&str> = lines.iter().map(String::as_str).collect();
            lines.iter().all(|line| !line.contains('\n'))
                && ShardHeader::parse_header_lines(&read) == Some(header)
        }

        check_property(100, property as fn(_, _, _, _) -> _);
    }
}
