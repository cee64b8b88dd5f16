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

pub(crate) struct SweepTable {
    draft: FileBatch,
    folder: PathBuf,
    name: String,
    file: PartialFileWriter,
    digest: Digest,
    rows: u64,
    shard: Option<(ShardHeader, u64)>,
    /// The names of the protocol's counters in the rows so far.
    counters: Vec<String>,
}

pub(crate) struct SavedSweep {
    /// If the sweep was not saved, `path` is `None`.
    pub(super) path: Option<PathBuf>,
    pub(super) notes: Vec<String>,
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
        let mut lines = header
            .as_ref()
            .map_or(Vec::new(), ShardHeader::format_header_lines);
        lines.push(match header {
            Some(_) => Record::format_table_heading(),
            None => Record::format_heading_with_counters(&[]),
        });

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

        lines
            .iter()
            .try_for_each(|line| table.write_table_line(line))?;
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
        self.write_table_line(&if is_final {
            record.format_row_with_counters(&[])
        } else {
            record.row()
        })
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
        let why_kept = match &before {
            _ if self.rows == count || !path.exists() => None,
            Err(_) => Some("cannot be read"),
            Ok(before) if before.has_all_seeds() => Some("is complete"),
            Ok(before) => (before.records.len() as u64 > self.rows).then_some("has more seeds"),
        };

        if let Some(why) = why_kept {
            let note = format!("{shown} {why} and is kept; the finished seeds are not saved");
            return Ok(SavedSweep {
                path: None,
                notes: vec![note],
                is_table: false,
            });
        }

        let difference = before
            .ok()
            .and_then(|before| header.find_different_header_field(&before.header));
        let note = difference.map(|what| {
            format!("{shown} was from another sweep (different {what}) and is replaced")
        });
        self.write_table_line(&format!("end,{},{}", self.rows, self.digest))?;
        self.draft.save_files()?;

        Ok(SavedSweep {
            path: Some(path),
            notes: Vec::from_iter(note),
            is_table: false,
        })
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
            lines.push(format!(
                "{name} {}",
                value.replace('\\', r"\\").replace('\n', r"\n")
            ));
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
        let checks = [
            (self.scenario != other.scenario, "scenarios"),
            (
                !has_same_settings || self.set != other.set,
                "settings of the scenario",
            ),
            (
                self.expectations != other.expectations,
                "expectations of the scenario",
            ),
            (
                self.check_determinism != other.check_determinism,
                "uses of --check-determinism",
            ),
            (self.is_guided != other.is_guided, "uses of --guided"),
            (self.seeds != other.seeds, "ranges of seeds"),
            (self.shard.of != other.shard.of, "numbers of shards"),
        ];

        checks
            .into_iter()
            .find(|(differ, _)| *differ)
            .map(|(_, what)| what)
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
        let mut lines: Vec<&str> = text.lines().collect();
        let last = lines
            .pop()
            .filter(|_| text.ends_with('\n'))
            .ok_or_else(|| damaged("it is truncated"))?;
        let mut digest = Digest::new();

        for line in lines.iter() {
            digest.write(line.as_bytes());
        }

        let headings = [
            Record::format_table_heading(),
            Record::format_earlier_heading(),
        ];
        let place = lines
            .iter()
            .position(|line| headings.iter().any(|heading| heading == line));
        let place = place.ok_or_else(|| damaged("it was written by another version"))?;
        let header = &lines[..place];
        let rows = &lines[place + 1..];
        let regressions: Vec<&str> = rows
            .iter()
            .map_while(|row| row.strip_prefix(REGRESSION_MARK))
            .collect();
        let rows = &rows[regressions.len()..];
        if last != format!("end,{},{digest}", rows.len()) {
            return Err(damaged("its checksum is wrong"));
        }

        let [atropos, digest_scheme] = ["atropos", "digest_scheme"]
            .map(|name| list_header_values(header, name).next().unwrap_or_default());
        let header = ShardHeader::parse_header_lines(header)
            .ok_or_else(|| damaged("its header is incomplete"))?;
        let ShardHeader { seeds, shard, .. } = &header;
        let last = seeds
            .count
            .checked_sub(1)
            .and_then(|distance| seeds.first.checked_add(distance));

        if last.is_none() || shard.of > seeds.count {
            return Err(damaged("there is no such shard"));
        }

        if path
            .file_name()
            .is_none_or(|name| name != &*results_folder::format_shard_file_name(*shard))
        {
            return Err(damaged(&format!("it contains shard {shard}")));
        }

        if atropos != env!("CARGO_PKG_VERSION") || digest_scheme != DIGEST_SCHEME.to_string() {
            let origin =
                format!("`{shown}` is from atropos {atropos} (digest scheme {digest_scheme})");
            return Err(format!(
                "{origin}, but this version is {}: run the shards again",
                format_version()
            ));
        }

        let own = seeds.select_seeds_of_shard(*shard, header.is_guided);
        let parse_rows = |rows: &[&str]| {
            let records: Option<Vec<Record>> = rows.iter().map(|row| Record::parse(row)).collect();
            records.ok_or_else(|| damaged("it has an invalid row"))
        };
        let records = parse_rows(rows)?;
        let regressions = parse_rows(&regressions)?;
        let own_seeds = (0..own.count)
            .take(records.len())
            .map(|index| own.seed(index));

        if !records
            .iter()
            .map(|record| record.forked_seed().last_seed())
            .eq(own_seeds)
        {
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
