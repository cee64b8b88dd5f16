//! Reads the earlier sweep that `--baseline` names, and checks that it fits the new one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Deserialize;

use super::SweepScenario;
use super::costs::COSTS;
use crate::base::ForkedSeed;
use crate::check::Verdict;
use crate::cli::Result;
use crate::cli::results_folder::SHARDS;
use crate::cli::run_options::{SeedRange, parse_percentage};
use crate::report::csv_writer::decode_row;
use crate::report::figures::name_counter_column;
use crate::scenario::Scenario;
use crate::sweep::{DigestSum, Record};

const SUMMARY: &str = "sweep.json";

#[derive(Debug, Args)]
pub(in crate::cli) struct BaselineOptions {
    /// Compare with the results of an earlier sweep and fail if a cost became worse
    #[arg(long, value_name = "DIR")]
    baseline: Option<PathBuf>,
    /// Largest accepted regression against the baseline, such as 5% or 0.05
    #[arg(long, value_name = "SHARE", default_value = "5%", value_parser = parse_percentage, requires = "baseline")]
    bound: f64,
}

pub(in crate::cli) struct Baseline {
    pub(super) runs: BTreeMap<ForkedSeed, EarlierRun>,
    /// The names of the protocol's counters.
    pub(super) counters: Vec<String>,
    pub(super) bound: f64,
    pub(super) has_other_settings: bool,
}

pub(super) struct EarlierRun {
    /// In the order of [`COSTS`].
    pub(super) costs: Vec<Option<f64>>,
    /// In the order of [`Baseline::counters`].
    pub(super) counters: Vec<Option<u64>>,
}

/// The fields of `sweep.json` that a baseline needs. Early releases lack the last three.
#[derive(Deserialize)]
struct EarlierSweep {
    scenario: String,
    protocol: String,
    settings: String,
    seeds: String,
    #[serde(default)]
    guided: bool,
    search_version: Option<u64>,
    digest_of_runs: Option<String>,
}

impl BaselineOptions {
    /// `seeds` are those of the new sweep.
    pub(in crate::cli) fn load(
        &self,
        subject: &SweepScenario,
        seeds: SeedRange,
    ) -> Result<Option<Baseline>> {
        let Some(path) = &self.baseline else {
            return Ok(None);
        };

        let baseline = Baseline::read(path, subject, seeds, self.bound)
            .map_err(|why| format!("cannot use the baseline `{}`: {why}", path.display()))?;
        Ok(Some(baseline))
    }
}

impl Baseline {
    fn read(
        path: &Path,
        subject: &SweepScenario,
        seeds: SeedRange,
        bound: f64,
    ) -> Result<Self, String> {
        let scenario = &subject.scenario;
        let summary = find_summary(path, &scenario.name)?;

        // The next sweep would otherwise accept the regression that this one has found.
        if let Ok(own) = fs::canonicalize(&subject.folder)
            && fs::canonicalize(&summary).is_ok_and(|summary| summary.parent() == Some(&own))
        {
            return Err("the new results would replace it; choose another `--out`".to_owned());
        }

        let earlier = EarlierSweep::read(&summary)?;
        let range = earlier.seeds.parse::<SeedRange>();
        let range = range.map_err(|why| describe_damage(&summary, why))?;
        earlier.check_scenario(scenario)?;

        if !contains(seeds, range.first) && !contains(range, seeds.first) {
            return Err(format!(
                "it has no seed of this sweep; use `--seeds {}`",
                earlier.seeds
            ));
        }

        let mut runs = BTreeMap::new();
        let mut version = None;
        let mut digests = DigestSum::default();
        let table = summary.with_extension("csv");
        let add_run = |record: Record, counters| {
            version = record.forked_seed().version();
            digests.add(&record);
            if contains(seeds, record.seed.0)
                && let Some(costs) = read_costs(&record)
            {
                runs.insert(record.forked_seed(), EarlierRun { costs, counters });
            }
        };
        let counters =
            read_table(&table, range, add_run).map_err(|why| describe_damage(&table, why))?;
        if (earlier.digest_of_runs).is_some_and(|sum| sum != digests.to_string()) {
            let why = format!("its runs are not those of {SUMMARY}");
            return Err(describe_damage(&table, why));
        }
        check_version(earlier.search_version.or(version), scenario)?;

        Ok(Baseline {
            runs,
            counters,
            bound,
            has_other_settings: !scenario
                .list_fingerprints_of_sweeps()
                .contains(&earlier.settings),
        })
    }
}

/// Returns `None` if a violation or a hang may have cut the run short.
pub(super) fn read_costs(run: &Record) -> Option<Vec<Option<f64>>> {
    let is_comparable = run.verdict != Verdict::Invalid && !run.has_hung();
    is_comparable.then(|| COSTS.iter().map(|cost| (cost.read)(run)).collect())
}

/// `path` is the `--out` of a sweep, the folder of the scenario `name`, or one of its two files.
fn find_summary(path: &Path, name: &str) -> Result<PathBuf, String> {
    if fs::metadata(path)
        .map_err(|error| error.to_string())?
        .is_file()
    {
        return Ok(path.with_extension("json"));
    }

    for folder in [&path.join(name), path] {
        if folder.join(SUMMARY).is_file() {
            return Ok(folder.join(SUMMARY));
        }
        if folder.join(SHARDS).is_dir() {
            return Err("it has only shards; combine them with `atropos merge`".to_owned());
        }
    }

    Err(format!(
        "it has neither {name}/{SUMMARY} nor {SUMMARY}; sweep this scenario with the earlier \
         build, and give this folder to `--out`"
    ))
}

impl EarlierSweep {
    fn read(path: &Path) -> Result<Self, String> {
        let text = fs::read(path).map_err(|why| describe_damage(path, why))?;
        serde_json::from_slice(&text).map_err(|why| describe_damage(path, why))
    }

    fn check_scenario(&self, scenario: &Scenario) -> Result<(), String> {
        if self.scenario != scenario.name || self.protocol != scenario.protocol {
            return Err(format!(
                "it is a sweep of {} ({}), not of {} ({}); `atropos compare` compares different setups",
                self.scenario, self.protocol, scenario.name, scenario.protocol
            ));
        }

        if self.guided {
            return Err("its runs depend on each other; sweep again without `--guided`".to_owned());
        }
        Ok(())
    }
}

fn contains(range: SeedRange, seed: u64) -> bool {
    seed.checked_sub(range.first)
        .is_some_and(|index| index < range.count)
}

/// The table must have exactly one row for each of `seeds`. Returns the names of the protocol's
/// counters, whose values `add_run` receives.
fn read_table(
    path: &Path,
    seeds: SeedRange,
    mut add_run: impl FnMut(Record, Vec<Option<u64>>),
) -> io::Result<Vec<String>> {
    let mut lines = BufReader::new(File::open(path)?).lines();
    let heading = lines.next().transpose()?.unwrap_or_default();
    let columns = decode_row(&heading).unwrap_or_default();

    let prefix = name_counter_column("");
    let mut counters = Vec::new();
    let mut places = Vec::new();
    for (place, column) in columns.iter().enumerate() {
        if let Some(name) = column.strip_prefix(prefix.as_str()) {
            counters.push(name.to_owned());
            places.push(place);
        }
    }

    for index in 0..seeds.count {
        let seed = seeds.seed(index);
        let line = lines.next().transpose()?.unwrap_or_default();

        match Record::parse(&line).zip(decode_row(&line)) {
            Some((record, cells)) if record.seed == seed && cells.len() == columns.len() => {
                let values = places.iter().map(|&place| cells[place].parse().ok());
                add_run(record, values.collect());
            }
            _ => {
                let message = format!("line {} is no valid row of seed {seed}", index + 2);
                return Err(io::Error::other(message));
            }
        }
    }

    match lines.next() {
        Some(_) => Err(io::Error::other("it has more seeds than its summary")),
        None => Ok(counters),
    }
}

/// In another version of the search, the same number gives other faults and settings.
fn check_version(earlier: Option<u64>, scenario: &Scenario) -> Result<(), String> {
    /// Older releases did not record the version of plain seeds, and had only versions below this.
    const FIRST_RECORDED: u64 = 3;

    let own = scenario.version_of_search();
    let may_be_equal = scenario.version_of_new_seeds().is_none() && own < Some(FIRST_RECORDED);
    if earlier == own || (earlier.is_none() && may_be_equal) {
        return Ok(());
    }

    let version = earlier.map_or("N".to_owned(), |version| version.to_string());
    Err(format!(
        "its seeds are of another version of the search; select it with `--set swarm.version={version}`"
    ))
}

fn describe_damage(file: &Path, why: impl std::fmt::Display) -> String {
    format!(
        "cannot read {}: {why}\nrun the earlier sweep again",
        file.display()
    )
}
