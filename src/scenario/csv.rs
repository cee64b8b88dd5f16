//! Reads CSV tables of measurements from spreadsheets and other programs.
//!
//! The separator is a comma, a semicolon, a tab or `|`. The reader skips titles, empty rows and
//! comments.
//!
//! The comma in `1,5` is a decimal comma. The commas in `1,234,567` separate thousands. The meaning
//! of `1,234` and `1.234` depends on other numbers in the column or in the file.

use std::cmp::Reverse;

use csv_core::{ReadFieldResult, ReaderBuilder};

use super::Diagnostic;
use super::decode::Span;
use super::diagnostics::{is_invisible, quote_input};
use super::latency::MAX_LATENCY;
use super::sources::SourceFile;
use crate::base::SimDuration;
use crate::base::keys::parse_duration;

/// If two separators result in the same number of columns, the first one in this list takes
/// precedence.
const SEPARATORS: [u8; 4] = *b",;\t|";

/// Time units from the shortest to the longest, in steps of a factor of 1,000.
const UNITS: [(&str, &[&str]); 4] = [
    ("ns", &["ns", "nanoseconds"]),
    ("us", &["us", "µs", "μs", "microseconds"]),
    ("ms", &["ms", "msec", "milliseconds"]),
    ("s", &["s", "sec", "seconds"]),
];

pub(super) type CsvResult<T> = Result<T, Vec<Diagnostic>>;

/// The CSV table has at least one row below the header.
pub(super) struct CsvTable {
    pub(super) header: Vec<CsvCell>,
    /// Every row has as many cells as the header.
    pub(super) rows: Vec<Vec<CsvCell>>,
    separator: u8,
}

#[derive(Clone)]
pub(super) struct CsvCell {
    pub(super) text: String,
    pub(super) span: Span,
}

impl CsvTable {
    /// If `is_header` returns false for every row, the first row is the header.
    pub(super) fn parse(
        file: &SourceFile,
        is_header: impl Fn(&[CsvCell]) -> bool,
    ) -> CsvResult<Self> {
        CsvTable::parse_with_repair(file, is_header, |_, _| {})
    }

    /// `repair` gets the header and the rows, before their numbers of cells are compared.
    pub(super) fn parse_with_repair(
        file: &SourceFile,
        is_header: impl Fn(&[CsvCell]) -> bool,
        repair: fn(&[CsvCell], &mut [Vec<CsvCell>]),
    ) -> CsvResult<Self> {
        let splits = SEPARATORS
            .into_iter()
            .map(|separator| ParsedCsvRows::new(file, separator, &is_header));
        let rank = |split: &ParsedCsvRows| {
            let mut below = split.rows.iter().skip(split.header.unwrap_or(0));
            let width = below.next().map_or(0, Vec::len);
            // In a table with a single column, the comma in `0,5` does not separate cells.
            let has_extra_cells =
                below.any(|row| row.iter().skip(width).any(|cell| !cell.text.is_empty()));
            (Reverse((split.header.is_some(), width)), has_extra_cells)
        };

        let best = splits.min_by_key(rank);
        let ParsedCsvRows {
            mut rows,
            header,
            unmatched_quote,
            separator,
        } = best.unwrap_or_default();

        if let Some(span) = unmatched_quote {
            let label =
                "expected a quote at the end of the cell, and two quotes for each quote inside";
            let problem = Diagnostic::new(span, "the quotes of this cell do not match", label);
            return Err(vec![problem]);
        }

        let mut below = rows.split_off(header.unwrap_or(0).min(rows.len()));
        if below.is_empty() {
            let label = "expected a header, such as `from,to,rtt_ms`, and rows below it";
            let problem = Diagnostic::new(file.start..file.start, "this table is empty", label);
            return Err(vec![problem]);
        }

        // A table of Markdown has an empty first column, and so can a part of a spreadsheet.
        while below.iter().all(|row| row[0].text.is_empty()) {
            for row in &mut below {
                row.remove(0);
            }
        }

        let above = rows;
        let mut header = below.remove(0);
        let mut rows = below;

        remove_trailing_empty_cells(&mut header, 1);
        for row in &mut rows {
            remove_trailing_empty_cells(row, header.len());
        }

        repair(&header, &mut rows);

        let problems = find_table_errors(&above, &header, &rows);
        if !problems.is_empty() {
            return Err(problems);
        }

        if rows.is_empty() {
            let at = header[0].span.clone();
            let label = "expected rows below the header";
            return Err(vec![Diagnostic::new(at, "this table is empty", label)]);
        }

        Ok(CsvTable {
            header,
            rows,
            separator,
        })
    }

    /// Returns true if `selects` accepts a row, with any separator.
    pub(super) fn has_row(file: &SourceFile, selects: impl Fn(&[CsvCell]) -> bool) -> bool {
        SEPARATORS.into_iter().any(|separator| {
            let split = ParsedCsvRows::new(file, separator, &selects);
            split.header.is_some()
        })
    }

    pub(super) fn cells_in_column(&self, column: usize) -> impl Iterator<Item = &CsvCell> {
        self.rows.iter().map(move |row| &row[column])
    }

    pub(super) fn infer_comma_meaning(&self, column: usize) -> CommaMeaning {
        let in_column = CommaMeaning::infer_number_format(self.cells_in_column(column));
        let inferred =
            in_column.or_else(|| CommaMeaning::infer_number_format(self.rows.iter().flatten()));

        // Programs that separate cells with commas usually write decimal points.
        let has_commas = self
            .cells_in_column(column)
            .any(|cell| cell.text.contains(','));
        let has_points = self.separator == b',' && !has_commas;
        inferred.unwrap_or(if has_points {
            CommaMeaning::Thousands
        } else {
            CommaMeaning::Ambiguous
        })
    }
}

pub(super) fn find_column_by_name(header: &[CsvCell], name: &str) -> Option<usize> {
    if let Some(exact) = header.iter().position(|cell| cell.text == name) {
        return Some(exact);
    }

    // A name in another case must be unambiguous.
    let name = name.to_lowercase();
    let mut matches = (0..header.len()).filter(|index| header[*index].text.to_lowercase() == name);
    match (matches.next(), matches.next()) {
        (Some(only), None) => Some(only),
        _ => None,
    }
}

pub(super) fn locate_csv_row(row: &[CsvCell]) -> Span {
    row[0].span.start..row[row.len() - 1].span.end
}

#[derive(Default)]
struct ParsedCsvRows {
    rows: Vec<Vec<CsvCell>>,
    header: Option<usize>,
    unmatched_quote: Option<Span>,
    separator: u8,
}

impl ParsedCsvRows {
    fn new(file: &SourceFile, separator: u8, is_header: impl Fn(&[CsvCell]) -> bool) -> Self {
        let text = &*file.text;
        let start = file.start;
        let mut reader = ReaderBuilder::new().delimiter(separator).build();

        // No cell is longer than the whole file, so the buffer is never full.
        let mut content = vec![0; text.len() + 1];
        let mut rows = Vec::new();
        let mut row = Vec::new();
        let mut unmatched_quote = None;
        let mut at = text.len() - text.trim_start_matches('\u{feff}').len();
        let mut is_below_header = false;

        loop {
            if row.is_empty() {
                at = find_next_row(text, at, separator as char, is_below_header);
            }

            let from = at;
            let mut length = 0;
            let is_last = loop {
                let (result, read, wrote) =
                    reader.read_field(&text.as_bytes()[at..], &mut content[length..]);
                at += read;
                length += wrote;
                match result {
                    ReadFieldResult::Field { record_end } => break Some(record_end),
                    ReadFieldResult::End => break None,
                    ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
                }
            };
            let Some(is_last) = is_last else { break };

            let raw = text[from..at].trim_end_matches(['\r', '\n']);
            let raw = if is_last {
                raw
            } else {
                raw.strip_suffix(separator as char).unwrap_or(raw)
            };

            let is_blank = |c: char| c.is_whitespace() || is_invisible(c);
            let from = start + from + raw.len() - raw.trim_start_matches(is_blank).len();
            let raw = raw.trim_matches(is_blank);
            let span = from..from + raw.len();
            let is_quoted = raw.starts_with('"');

            if is_quoted && (raw.matches('"').count() % 2 == 1 || !raw.ends_with('"')) {
                unmatched_quote.get_or_insert_with(|| span.start..span.start + 1);
            }

            let content = String::from_utf8_lossy(&content[..length]);
            let content = content.trim_matches(is_blank);

            // The CSV parser does not remove quotes after a leading space.
            let unquoted = content
                .strip_prefix('"')
                .and_then(|text| text.strip_suffix('"'));
            let cell = match unquoted {
                Some(unquoted) if is_quoted => unquoted,
                _ => content,
            };
            row.push(CsvCell {
                text: cell.trim_matches(is_blank).to_owned(),
                span,
            });

            if is_last {
                let row = std::mem::take(&mut row);
                is_below_header |= is_header(&row);
                if !row.iter().all(is_empty_or_rule) {
                    rows.push(row);
                }
            }
        }

        // A title above the table can look like a header, but has fewer cells.
        let first = rows
            .iter()
            .position(|row| is_header(row))
            .unwrap_or(rows.len());
        let candidates = rows[first..]
            .iter()
            .take_while(|row| is_header(row))
            .enumerate();
        let filled = |row: &[CsvCell]| row.iter().filter(|cell| !cell.text.is_empty()).count();
        let header = candidates
            .min_by_key(|(_, row)| Reverse(filled(row)))
            .map(|(index, _)| first + index);

        ParsedCsvRows {
            rows,
            header,
            unmatched_quote,
            separator,
        }
    }
}

/// Markdown has a rule such as `---:` below each header.
fn is_empty_or_rule(cell: &CsvCell) -> bool {
    let dashes = cell.text.trim_matches(':');
    cell.text.is_empty() || (cell.text.len() >= 3 && dashes.chars().all(|one| one == '-'))
}

fn find_next_row(text: &str, mut at: usize, separator: char, is_below_header: bool) -> usize {
    while at < text.len() {
        let line = text[at..].split(['\n', '\r']).next().unwrap_or_default();
        let is_comment = line.trim_start().starts_with('#')
            && !(is_below_header && is_spreadsheet_error(line.trim(), separator));
        if !line.trim().is_empty() && !is_comment {
            break;
        }
        at = (at + line.len() + 1).min(text.len());
    }

    at
}

/// In every language, spreadsheet errors such as `#N/A` have neither a space nor a digit after the
/// `#`. In the row `#0.5,3`, the user has commented out a measurement.
fn is_spreadsheet_error(line: &str, separator: char) -> bool {
    let name = line
        .split(separator)
        .next()
        .unwrap_or_default()
        .trim_end()
        .trim_start_matches('#');
    line.trim_end_matches(separator) != "#"
        && !name.starts_with(|c: char| c.is_whitespace() || c.is_ascii_digit())
}

/// Spreadsheets write empty cells for deleted columns.
fn remove_trailing_empty_cells(row: &mut Vec<CsvCell>, min: usize) {
    while row.len() > min && row.last().is_some_and(|cell| cell.text.is_empty()) {
        row.pop();
    }
}

fn find_table_errors(
    above: &[Vec<CsvCell>],
    header: &[CsvCell],
    rows: &[Vec<CsvCell>],
) -> Vec<Diagnostic> {
    let mut problems = Vec::new();

    // A title above the header can contain a year.
    let is_year = |text: &str| {
        text.parse()
            .is_ok_and(|year: u32| (1900..2100).contains(&year))
    };
    let is_measurement = |cell: &CsvCell| cell.is_number() && !is_year(&cell.text);

    if let Some(row) = above.iter().find(|row| row.iter().any(is_measurement)) {
        let label = "expected this row below the header: rows above it are not read";
        let problem = Diagnostic::new(locate_csv_row(row), "this row is above the header", label);
        let problem = problem.with_related_position(header[0].span.clone(), "the header");
        problems.push(problem.with_help("if this row is a title, begin it with `#`".to_owned()));
    }

    for (index, cell) in header.iter().enumerate() {
        if cell.text.is_empty() {
            continue;
        }

        if let Some(first) = header[..index].iter().find(|first| first.text == cell.text) {
            let label = "expected a unique name for each column";
            let problem = Diagnostic::new(cell.span.clone(), "duplicate column", label);
            problems.push(problem.with_related_position(first.span.clone(), "first occurrence"));
        }
    }

    let expected = if header.len() == 1 {
        "1 cell".to_owned()
    } else {
        format!("{} cells", header.len())
    };

    // A decimal comma without quotes splits a number into two cells.
    let has_decimal_commas = rows.iter().all(|row| row.len() > header.len());
    let commas =
        "put numbers with a decimal comma in quotes, or separate the cells with semicolons";
    for row in rows.iter().filter(|row| row.len() != header.len()) {
        let label = format!("expected {expected} as in the header, found {}", row.len());
        let problem = Diagnostic::new(
            locate_csv_row(row),
            "wrong number of cells in this row",
            label,
        );
        let problem = problem.with_related_position(header[0].span.clone(), "the header");
        let mut help = row[0].explain_comments();
        if help.is_none() && has_decimal_commas {
            help = Some(commas.to_owned());
        }

        problems.push(problem.with_help(help));
    }

    problems
}

/// Floating-point numbers have rounding errors after the 15th digit.
const MAX_DIGITS: usize = 15;
const MAX_EXPONENT: i32 = 30;

impl CsvCell {
    /// Finds the unit in the name of a column, such as `ms` in `RTT (ms)`.
    pub(super) fn find_unit_in_column_name(&self) -> Option<&'static str> {
        // `US` in `Latency US` is probably the country, not microseconds.
        let is_country = |word: &str| word == "US" && self.text.contains(char::is_lowercase);
        let unit = |word: &str| {
            UNITS
                .iter()
                .find(|(_, names)| names.contains(&&*word.to_lowercase()))
        };

        let words = self
            .text
            .split(|c: char| c.is_whitespace() || "_-./()[]".contains(c));

        // In a column name, the unit comes last, as in `us-east-1 (ms)`.
        words
            .rev()
            .filter(|word| !is_country(word))
            .find_map(unit)
            .map(|(unit, _)| *unit)
    }

    /// Finds the unit in a cell such as `92 ms`.
    pub(super) fn find_unit_after_number(&self) -> Option<&'static str> {
        let number = self.text.trim_end_matches(char::is_alphabetic);
        let suffix = &self.text[number.len()..];

        let mut units = UNITS.into_iter().map(|(unit, _)| unit);
        units.find(|unit| *unit == suffix && self.is_number())
    }

    pub(super) fn is_number(&self) -> bool {
        // A number can have a unit, as in `92 ms`.
        let number = self.text.trim_end_matches(char::is_alphabetic).trim_end();
        CommaMeaning::parse_with_both_decimal_marks(number)
            .iter()
            .any(Option::is_some)
    }

    pub(super) fn parse_latency(
        &self,
        unit: &str,
        commas: CommaMeaning,
    ) -> Result<SimDuration, Diagnostic> {
        let text = self
            .text
            .strip_suffix(unit)
            .map_or(&*self.text, str::trim_end);
        let Some(decimal) = self.parse_decimal(text, commas)? else {
            let found = quote_input(&self.text);
            let label = format!("expected a number of {unit}, such as 1.5, found {found}");
            return Err(self.create_csv_cell_error(label));
        };

        let is_inexact = decimal.trim_start_matches(['0', '.']).len() > MAX_DIGITS;
        let decimals = UNITS
            .iter()
            .position(|(name, _)| *name == unit)
            .map(|place| 3 * place);
        let nearest = match decimals {
            Some(count) if is_inexact => round_decimal(&decimal, count),
            _ => None,
        };

        match parse_duration(&format!("{}{unit}", nearest.unwrap_or(decimal))) {
            Ok(duration) if duration <= MAX_LATENCY => Ok(duration),
            Ok(_) => Err(self.create_csv_cell_error("expected at most 24 hours")),
            Err(why) => Err(self.create_csv_cell_error(why)),
        }
    }

    pub(super) fn parse_count(&self, commas: CommaMeaning) -> Result<u64, Diagnostic> {
        let decimal = self.parse_decimal(&self.text, commas)?.unwrap_or_default();
        let (whole, fraction) = decimal.split_once('.').unwrap_or((&decimal, ""));
        let is_whole = fraction.trim_end_matches('0').is_empty();
        whole
            .parse()
            .ok()
            .filter(|count| *count > 0 && is_whole)
            .ok_or_else(|| {
                let found = quote_input(&self.text);
                self.create_csv_cell_error(format!(
                    "expected a whole number, 1 or more, found {found}"
                ))
            })
    }

    fn parse_decimal(
        &self,
        text: &str,
        commas: CommaMeaning,
    ) -> Result<Option<String>, Diagnostic> {
        if commas != CommaMeaning::Ambiguous {
            return Ok(commas.normalize_number_format(text));
        }

        match CommaMeaning::parse_with_both_decimal_marks(text) {
            [Some(one), Some(other)] if one != other => Err(self.create_csv_cell_error(format!(
                "{} may be a fraction or thousands: write {text}0 for the fraction, or {} for \
                 thousands",
                quote_input(text),
                text.replace([',', '.'], "")
            ))),
            [decimal, _] => Ok(decimal),
        }
    }

    fn create_csv_cell_error(&self, label: impl Into<String>) -> Diagnostic {
        let problem = Diagnostic::new(self.span.clone(), "invalid value for this column", label);
        problem.with_help(self.explain_comments())
    }

    /// Below the header, a cell such as `#N/A` or `#Zurich` does not begin a comment.
    pub(super) fn explain_comments(&self) -> Option<String> {
        self.text
            .starts_with('#')
            .then(|| "to leave out this row, begin it with `#` and a space".to_owned())
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum CommaMeaning {
    /// Commas separate thousands, as in `1,234.5`.
    Thousands,
    /// Commas separate decimals, as in `1.234,5`.
    Decimal,
    Ambiguous,
}

impl CommaMeaning {
    /// Returns `None` if all commas and points are ambiguous, as in `1,234`.
    fn infer_number_format<'c>(cells: impl Iterator<Item = &'c CsvCell>) -> Option<Self> {
        let meanings = cells
            .filter(|cell| cell.text.contains([',', '.']))
            .filter_map(|cell| {
                // A cell can contain a unit, as in `1.5 ms`.
                let number = cell
                    .text
                    .trim_end_matches(|c: char| !(c.is_ascii_digit() || ".,".contains(c)));
                match Self::parse_with_both_decimal_marks(number) {
                    [Some(_), None] => Some(CommaMeaning::Thousands),
                    [None, Some(_)] => Some(CommaMeaning::Decimal),
                    _ => None,
                }
            });

        meanings.reduce(|one, other| {
            if one == other {
                one
            } else {
                CommaMeaning::Ambiguous
            }
        })
    }

    fn parse_with_both_decimal_marks(number: &str) -> [Option<String>; 2] {
        [CommaMeaning::Thousands, CommaMeaning::Decimal]
            .map(|commas| commas.normalize_number_format(number))
    }

    fn normalize_number_format(self, text: &str) -> Option<String> {
        let has_exponent = text.contains(['e', 'E']);
        let (text, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let exponent: i32 = exponent.parse().ok()?;

        let text = text.strip_prefix('+').unwrap_or(text);
        let (sign, text) = text
            .strip_prefix('-')
            .map_or(("", text), |text| ("-", text));
        let (point, separator) = if self == CommaMeaning::Decimal {
            (',', '.')
        } else {
            ('.', ',')
        };
        let (whole, fraction) = text.split_once(point).unwrap_or((text, ""));

        let mut groups = whole.split(separator);
        let first = groups.next().unwrap_or_default();
        let is_grouped = whole.contains(separator);
        let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let is_valid = is_digits(first)
            && is_digits(fraction)
            && !(first.is_empty() && (is_grouped || fraction.is_empty()))
            && (!is_grouped || (first.len() <= 3 && !first.starts_with('0') && !has_exponent))
            && groups.all(|group| group.len() == 3 && is_digits(group))
            && exponent.abs() <= MAX_EXPONENT;
        if !is_valid {
            return None;
        }

        let whole = if whole.is_empty() {
            "0".to_owned()
        } else {
            whole.replace(separator, "")
        };

        let digits = shift_decimal_point(&whole, fraction, exponent);
        Some(format!("{sign}{digits}"))
    }
}

fn shift_decimal_point(whole: &str, fraction: &str, exponent: i32) -> String {
    if exponent == 0 {
        return if fraction.is_empty() {
            whole.to_owned()
        } else {
            format!("{whole}.{fraction}")
        };
    }

    let zeros = "0".repeat(exponent.unsigned_abs() as usize);
    let digits = format!("{zeros}{whole}{fraction}{zeros}");
    let point = (zeros.len() + whole.len()) as i32 + exponent;
    let (whole, fraction) = digits.split_at(point as usize);
    let whole = whole.trim_start_matches('0');
    let fraction = fraction.trim_end_matches('0');
    let whole = if whole.is_empty() { "0" } else { whole };

    if fraction.is_empty() {
        whole.to_owned()
    } else {
        format!("{whole}.{fraction}")
    }
}

fn round_decimal(number: &str, decimals: usize) -> Option<String> {
    let (whole, fraction) = number.split_once('.')?;
    let (kept, rest) = fraction.split_at_checked(decimals)?;
    let carry = u128::from(rest.starts_with(|c: char| c >= '5'));
    let digits = (format!("{whole}{kept}").parse::<u128>().ok()? + carry).to_string();
    let digits = format!("{digits:0>width$}", width = decimals + 1);
    let (whole, fraction) = digits.split_at(digits.len() - decimals);

    Some(if fraction.is_empty() {
        whole.to_owned()
    } else {
        format!("{whole}.{fraction}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create_csv_cell(text: &str) -> CsvCell {
        CsvCell {
            text: text.to_owned(),
            span: 0..text.len(),
        }
    }

    /// Converts milliseconds to nanoseconds. Invalid cells become -1.
    fn convert_column_to_ns(texts: &[&str]) -> Vec<i64> {
        let cells: Vec<CsvCell> = texts.iter().map(|text| create_csv_cell(text)).collect();
        let rows = cells.iter().map(|cell| vec![cell.clone()]).collect();
        let commas = CsvTable {
            header: Vec::new(),
            rows,
            separator: b';',
        }
        .infer_comma_meaning(0);

        cells
            .iter()
            .map(|cell| {
                cell.parse_latency("ms", commas)
                    .map_or(-1, |duration| duration.as_ns() as i64)
            })
            .collect()
    }

    #[test]
    fn csv_durations_accept_exponents_units_and_rounding_errors() {
        assert_eq!(
            convert_column_to_ns(&["1.5", "+2", "1.5 ms", "1.50", ".5", "1."]),
            [
                1_500_000, 2_000_000, 1_500_000, 1_500_000, 500_000, 1_000_000
            ]
        );
        assert_eq!(
            convert_column_to_ns(&["5E-01", "9.225E+01", "1e0", "1.5e-6"]),
            [500_000, 92_250_000, 1_000_000, -1]
        );
        assert_eq!(
            convert_column_to_ns(&["1e-6", "0.0012e3", "1e3"]),
            [1, 1_200_000, 1_000_000_000]
        );
        assert_eq!(
            convert_column_to_ns(&["0.30000000000000004", "92.99999999999999"]),
            [300_000, 93_000_000]
        );

        for text in [
            "",
            "NaN",
            "-1",
            "1e400",
            "1e",
            ".",
            "1.2.3",
            "0x1",
            "1 000",
            "n/a",
            "#N/A",
            "1.5s",
            "1.2345678",
        ] {
            assert_eq!(convert_column_to_ns(&[text]), [-1], "{text}");
        }
    }

    #[test]
    fn commas_have_one_meaning_in_a_column() {
        assert_eq!(
            convert_column_to_ns(&["0,5", "92,25", "93"]),
            [500_000, 92_250_000, 93_000_000]
        );
        assert_eq!(
            convert_column_to_ns(&["1,234", "0,5", ",5"]),
            [1_234_000, 500_000, 500_000]
        );
        assert_eq!(
            convert_column_to_ns(&["1.234,5", "2,5"]),
            [1_234_500_000, 2_500_000]
        );
        assert_eq!(
            convert_column_to_ns(&["1,234.5", "2,000", "7"]),
            [1_234_500_000, 2_000_000_000, 7_000_000]
        );
        assert_eq!(convert_column_to_ns(&["1,234", "7"]), [-1, 7_000_000]);
        assert_eq!(convert_column_to_ns(&["1.234", "7"]), [-1, 7_000_000]);
        assert_eq!(
            convert_column_to_ns(&["0,5", "1.234"]),
            [500_000, 1_234_000_000]
        );
        assert_eq!(
            convert_column_to_ns(&["0.5", "1,234"]),
            [500_000, 1_234_000_000]
        );
        assert_eq!(
            convert_column_to_ns(&["9,225E+01", "1,234"]),
            [92_250_000, 1_234_000]
        );
        assert_eq!(
            convert_column_to_ns(&["1,5", "1,234.5", "1,234"]),
            [-1, 1_234_500_000, -1]
        );
        assert_eq!(convert_column_to_ns(&["1,23,4"]), [-1]);
    }

    #[test]
    fn sample_counts_are_positive_whole_numbers() {
        let count = |text: &str| {
            create_csv_cell(text)
                .parse_count(CommaMeaning::Thousands)
                .ok()
        };
        assert_eq!(
            ["7", "12.0", "1E+06", "0", "1.5", "-1", ""].map(count),
            [Some(7), Some(12), Some(1_000_000), None, None, None, None]
        );
    }
}
