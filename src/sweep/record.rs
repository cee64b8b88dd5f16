//! The row of one run in the table of a sweep. Sweep reports use only these rows, so merged shards give the
//! same report as a single sweep.

use crate::base::keys::choices;
use crate::base::{Fork, ForkedSeed, NodeId, Seed, SimDuration, SimTime};
use crate::check::Verdict;
use crate::engine::{COUNTERS, Counters};
use crate::history::OutcomeCounts;
use crate::monitor::{Election, ProtocolEvents};
use crate::report::RunResults;
use crate::report::measures::{COLUMNS, RunMeasurements, collect_measured_values};
use crate::run::{Outcome, PANIC};

const FIRST_COLUMNS: &str =
    "seed,verdict,failing_check,digest,events,ok,fail,info,leader_terms,liveness_demanded";
const ELECTION_COLUMNS: [&str; 6] =
    ["election_after", "election_since_ns", "leader", "elected_ns", "followed_ns", "split"];
/// Scripts rely on the positions of the columns. Only the column `reason` may contain a comma.
const LAST_COLUMNS: [&str; 4] = ["end_ns", "seen", "ending", "reason"];

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    pub seed: Seed,
    pub forks: Vec<Fork>,
    pub verdict: Verdict,
    pub failing_check: String,
    pub digest: String,
    pub operations: OutcomeCounts,
    pub leader_terms: u64,
    /// `liveness_demanded` is 1 if the run checked liveness, otherwise 0.
    pub liveness_demanded: u64,
    pub protocol_events: ProtocolEvents,
    pub counters: Counters,
    pub election: Option<Election>,
    pub ended: SimTime,
    /// Element `i` shows whether the run satisfied the `i`-th `sometimes` key of the scenario.
    pub seen: Vec<bool>,
    pub ending: Ending,
    pub reason: String,
    pub(crate) measures: RunMeasurements,
}

choices! {
    pub enum Ending {
        /// The run has the expected result.
        Passed = "passed",
        /// The run has a violation that the scenario expects.
        Wanted = "wanted",
        /// The run has an unexpected result.
        Failed = "failed",
        /// A second run of the seed had a different result.
        Differs = "differs",
    }
}

impl Ending {
    pub fn is_failure(self) -> bool {
        matches!(self, Ending::Failed | Ending::Differs)
    }
}

impl Record {
    pub fn new(outcome: &Outcome, results: &RunResults, ending: Ending, reason: &str) -> Self {
        Record {
            seed: outcome.seed,
            forks: outcome.forks.clone(),
            verdict: outcome.verdict,
            failing_check: outcome.violation().map_or(String::new(), |check| check.name.to_owned()),
            digest: results.digest.clone(),
            operations: results.operations,
            leader_terms: results.leader_terms,
            liveness_demanded: u64::from(outcome.was_liveness_checked()),
            protocol_events: results.protocol_events,
            counters: results.faults,
            election: outcome.election,
            ended: outcome.ended,
            seen: results.sometimes.iter().map(|seen| seen.seen).collect(),
            ending,
            reason: reason.replace(['\n', '\r'], " "),
            measures: collect_measured_values(&outcome.measures),
        }
    }

    pub fn forked_seed(&self) -> ForkedSeed {
        ForkedSeed::new(self.seed, &self.forks)
    }

    pub fn has_panicked(&self) -> bool {
        self.failing_check == PANIC
    }

    /// A panic in a simulated event keeps the history and the counters.
    pub fn has_lost_history(&self) -> bool {
        self.has_panicked() && self.ended == SimTime::ZERO
    }

    pub fn format_table_heading() -> String {
        let (events, counters) = (ProtocolEvents::default().list_counters(), Counters::default());
        let counted = events.into_iter().chain(counters.iter()).map(|(name, _)| name);
        let names = FIRST_COLUMNS.split(',').chain(counted).chain(ELECTION_COLUMNS).chain(LAST_COLUMNS);
        names.chain(COLUMNS.iter().map(|column| column.1)).collect::<Vec<_>>().join(",")
    }

    pub fn row(&self) -> String {
        let (seed, Record { verdict, failing_check, digest, .. }) = (self.forked_seed(), self);
        let OutcomeCounts { ok, fail, info } = self.operations;
        let numbers = [self.counters.events, ok, fail, info, self.leader_terms, self.liveness_demanded];
        let counters = self.protocol_events.list_counters().into_iter().chain(self.counters.iter());
        let numbers = numbers.into_iter().chain(counters.map(|(_, value)| value)).map(Some);
        let (numbers, election) = (format_numbers(numbers), format_election_fields(self.election.as_ref()));
        let seen: String = self.seen.iter().map(|&seen| if seen { '1' } else { '0' }).collect();
        let end = format!("{},{seen},{}", self.ended.as_ns(), self.ending);
        let quoted = format!("\"{}\"", self.reason.replace('"', "\"\""));
        let reason = if self.reason.contains([',', '"']) { &quoted } else { &self.reason };
        let measures = format_numbers(self.measures);
        format!("{seed},{verdict},{failing_check},{digest}{numbers}{election},{end},{reason}{measures}")
    }

    pub fn parse(row: &str) -> Option<Self> {
        let (mut protocol_events, mut counters) = (ProtocolEvents::default(), Counters::default());
        let counts = ProtocolEvents::NAMES.len() + COUNTERS.len();
        let (row, measures) = split_measured_values_from_row(row)?;
        let columns = FIRST_COLUMNS.split(',').count() + counts + ELECTION_COLUMNS.len() + LAST_COLUMNS.len();
        let mut fields = row.splitn(columns, ',');
        let ForkedSeed { seed, forks } = fields.next()?.parse().ok()?;
        let verdict = Verdict::from_name(fields.next()?)?;
        let (failing_check, digest) = (fields.next()?.to_owned(), fields.next()?.to_owned());
        let mut number = || fields.next()?.parse().ok();
        counters.events = number()?;
        let operations = OutcomeCounts { ok: number()?, fail: number()?, info: number()? };
        let (leader_terms, liveness_demanded) = (number()?, number()?);
        for value in protocol_events.values_mut().into_iter().chain(counters.values_mut()) {
            *value = number()?;
        }
        // Rust evaluates struct fields in source order, which must match the order of the columns.
        Some(Record {
            seed,
            forks,
            verdict,
            failing_check,
            digest,
            operations,
            leader_terms,
            liveness_demanded,
            protocol_events,
            counters,
            election: parse_election_fields(ELECTION_COLUMNS.map(|_| fields.next().unwrap_or_default()))?,
            ended: SimTime::from_ns(fields.next()?.parse().ok()?),
            seen: fields.next()?.bytes().map(|byte| byte == b'1').collect(),
            ending: Ending::from_name(fields.next()?)?,
            reason: unquote_csv_field(fields.next()?),
            measures,
        })
    }
}

fn format_numbers(numbers: impl IntoIterator<Item = Option<u64>>) -> String {
    let field = |number: Option<u64>| number.map_or(",".to_owned(), |number| format!(",{number}"));
    numbers.into_iter().map(field).collect()
}

/// A field is empty if its number is unknown.
fn parse_number(field: &str) -> Option<Option<u64>> {
    if field.is_empty() { Some(None) } else { field.parse().ok().map(Some) }
}

fn split_measured_values_from_row(row: &str) -> Option<(&str, RunMeasurements)> {
    let mut fields = row.rsplitn(COLUMNS.len() + 1, ',');
    let mut cells = [None; COLUMNS.len()];
    for cell in cells.iter_mut().rev() {
        *cell = parse_number(fields.next()?)?;
    }
    Some((fields.next()?, cells))
}

fn unquote_csv_field(reason: &str) -> String {
    let quoted = reason.strip_prefix('"').and_then(|reason| reason.strip_suffix('"'));
    quoted.map_or(reason.to_owned(), |quoted| quoted.replace("\"\"", "\""))
}

fn format_election_fields(election: Option<&Election>) -> String {
    let Some(election) = election else { return ",".repeat(ELECTION_COLUMNS.len()) };
    let after = if election.after_crash { "crash" } else { "start" };
    let leader = election.leader.map(|leader| u64::from(leader.0));
    let [elected, followed] = [election.elected, election.followed].map(|time| time.map(SimDuration::as_ns));
    let numbers = [Some(election.since.as_ns()), leader, elected, followed, election.split.map(u64::from)];
    format!(",{after}{}", format_numbers(numbers))
}

fn parse_election_fields(fields: [&str; ELECTION_COLUMNS.len()]) -> Option<Option<Election>> {
    let [after, since, leader, elected, followed, split] = fields;
    let after_crash = match after {
        "" => return fields.iter().all(|field| field.is_empty()).then_some(None),
        "crash" => true,
        "start" => false,
        _ => return None,
    };
    Some(Some(Election {
        after_crash,
        since: SimTime::from_ns(parse_number(since)??),
        leader: parse_number(leader)?.map(u32::try_from).transpose().ok()?.map(NodeId),
        elected: parse_number(elected)?.map(SimDuration::from_ns),
        followed: parse_number(followed)?.map(SimDuration::from_ns),
        split: parse_number(split)?.map(|split| split == 1),
    }))
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    fn create_test_election(mut next: impl FnMut() -> u64) -> Election {
        let mut maybe = || Some(next()).filter(|number| number % 3 > 0);
        Election {
            after_crash: maybe().is_some(),
            since: SimTime::from_ns(maybe().unwrap_or(0)),
            leader: maybe().map(|leader| NodeId(leader as u32)),
            elected: maybe().map(SimDuration::from_ns),
            followed: maybe().map(SimDuration::from_ns),
            split: maybe().map(|split| split % 2 == 1),
        }
    }

    fn create_test_record(numbers: &[u64], seen: Vec<bool>, ending: usize, reason: &str) -> Record {
        let mut values = numbers.iter().copied().cycle();
        let mut next = || values.next().unwrap_or(7);
        let (mut protocol_events, mut counters) = (ProtocolEvents::default(), Counters::default());
        for value in protocol_events.values_mut().into_iter().chain(counters.values_mut()) {
            *value = next();
        }
        counters.events = next();
        Record {
            seed: Seed(next()),
            forks: Vec::from_iter(
                numbers.get(1).map(|seed| Fork { at: SimTime::from_ns(7), seed: Seed(*seed) }),
            ),
            verdict: Verdict::Invalid,
            failing_check: "election-safety".to_owned(),
            digest: "0123456789abcdef".to_owned(),
            operations: OutcomeCounts { ok: next(), fail: next(), info: next() },
            leader_terms: next(),
            liveness_demanded: next(),
            protocol_events,
            counters,
            election: numbers.first().map(|_| create_test_election(&mut next)),
            ended: SimTime::from_ns(next()),
            seen,
            ending: Ending::ALL[ending % 4],
            reason: reason.replace(['\n', '\r'], " "),
            measures: std::array::from_fn(|_| Some(next()).filter(|number| number % 4 > 0)),
        }
    }

    quickcheck! {
        fn row_is_parsed_to_the_same_record(
            numbers: Vec<u64>, seen: Vec<bool>, ending: usize, reason: String
        ) -> bool {
            let record = create_test_record(&numbers, seen, ending, &reason);
            let row = record.row();
            !row.contains('\n') && Record::parse(&row) == Some(record)
        }

        fn truncated_row_never_gives_the_original_record(numbers: Vec<u64>, at: usize) -> bool {
            let record = create_test_record(&numbers, vec![true], 2, "why, \"oh\" why");
            let row = record.row();
            let at = at % row.len();
            Record::parse(&row[..at]) != Some(record)
        }
    }

    #[test]
    fn table_heading_names_each_column() {
        let row = create_test_record(&[1], vec![], 0, "").row();
        assert_eq!(Record::format_table_heading().split(',').count(), row.split(',').count());
    }

    #[test]
    fn invalid_election_fields_are_rejected() {
        let mut numbers = [7, 1, 2, 4, 5, 7].into_iter();
        let election = create_test_election(|| numbers.next().unwrap());
        let text = format_election_fields(Some(&election));
        let mut fields = text.split(',').skip(1);
        let fields = ELECTION_COLUMNS.map(|_| fields.next().unwrap());
        assert_eq!(parse_election_fields(fields), Some(Some(election)));
        assert_eq!(parse_election_fields([""; ELECTION_COLUMNS.len()]), Some(None));
        for (i, bad) in [(0, ""), (0, "stop"), (1, ""), (1, "x"), (2, "4294967296"), (3, "-1"), (5, "yes")] {
            let mut damaged = fields;
            damaged[i] = bad;
            assert_eq!(parse_election_fields(damaged), None, "{bad:?} as {}", ELECTION_COLUMNS[i]);
        }
    }

    #[test]
    fn measures_are_parsed_from_the_end_of_a_row() {
        let mut cells = [None; COLUMNS.len()];
        (cells[1], cells[8]) = (Some(3), Some(u64::MAX));
        let row = format!("why, it is \"said\"{}", format_numbers(cells));
        assert_eq!(split_measured_values_from_row(&row), Some(("why, it is \"said\"", cells)));
        assert_eq!(split_measured_values_from_row(&row[4..].replace('3', "x")), None);
        assert_eq!(split_measured_values_from_row(&format_numbers(cells)[1..]), None, "a field is missing");
    }
}
