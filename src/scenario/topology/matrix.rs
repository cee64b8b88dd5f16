//! Reads the latencies between regions from a CSV file, which is a list or a square.
//!
//! ```text
//! from,to,rtt_ms        rtt_ms,oslo,porto,lima
//! oslo,porto,48         oslo,1,48,210
//! oslo,lima,210         porto,,1,172
//! porto,lima,172        lima,,,1
//! ```

use std::collections::BTreeMap;

use crate::base::SimDuration;
use crate::network::topology::{Place, PlaceLevel};
use crate::scenario::Diagnostic;
use crate::scenario::csv::{CsvCell, CsvResult, CsvTable, find_column_by_name, locate_csv_row};
use crate::scenario::decode::Span;
use crate::scenario::diagnostics::{format_alternatives, quote_input};
use crate::scenario::sources::SourceFile;

/// Maps the regions of the sender and the receiver to the latency.
pub(super) type LatencyMatrix = BTreeMap<(String, String), SimDuration>;

/// `column` is the value of the scenario key `column`, and `column_at` is the place for its errors.
pub(super) fn parse_latency_matrix(
    file: &SourceFile,
    column: Option<&str>,
    column_at: &Span,
) -> CsvResult<LatencyMatrix> {
    if CsvTable::has_row(file, |row| find_ends(row).is_some()) {
        parse_list(file, column, column_at)
    } else {
        parse_square(file, column, column_at)
    }
}

/// Also adds the directions that the file omits.
pub(super) fn convert_to_one_way(matrix: &LatencyMatrix, has_round_trips: bool) -> LatencyMatrix {
    let reverse = |(from, to): &(String, String)| (to.clone(), from.clone());

    // If some one-way latencies have their own way back, a missing one is an oversight.
    let has_both_directions = matrix
        .keys()
        .any(|pair| pair.0 != pair.1 && matrix.contains_key(&reverse(pair)));
    let is_symmetric = has_round_trips || !has_both_directions;
    let divisor = if has_round_trips { 2 } else { 1 };

    let mut one_way = LatencyMatrix::new();
    for (pair, latency) in matrix {
        let latency = SimDuration::from_ns(latency.as_ns() / divisor);
        one_way.insert(pair.clone(), latency);

        if is_symmetric {
            one_way.entry(reverse(pair)).or_insert(latency);
        }
    }

    one_way
}

fn find_ends(header: &[CsvCell]) -> Option<(usize, usize)> {
    find_column_by_name(header, "from").zip(find_column_by_name(header, "to"))
}

fn reject_header(header: &[CsvCell]) -> Vec<Diagnostic> {
    let label = "expected the columns `from` and `to`, and a column of latencies, such as `rtt_ms`";
    let help = "or write a square, with the regions in the first row and in the first column";

    let title = "these are not the columns of a matrix";
    vec![Diagnostic::new(locate_csv_row(header), title, label).with_help(help.to_owned())]
}

fn check_region(cell: &CsvCell) -> Option<Diagnostic> {
    let is_region =
        Place::parse(&cell.text).is_some_and(|place| place.place_level() == PlaceLevel::Region);

    // A cell that begins with `#` contains a spreadsheet error, such as `#REF!`.
    if is_region && !cell.text.starts_with('#') {
        return None;
    }

    let expected = "expected a region without spaces or quotes, such as eu-west-1";
    let label = format!("{expected}, found {}", quote_input(&cell.text));
    let problem = Diagnostic::new(cell.span.clone(), "this is not a region", label);
    Some(problem.with_help(cell.explain_comments()))
}

fn parse_list(file: &SourceFile, column: Option<&str>, at: &Span) -> CsvResult<LatencyMatrix> {
    let csv = CsvTable::parse(file, |row| find_ends(row).is_some())?;
    let (Some((from, to)), true) = (find_ends(&csv.header), csv.header.len() > 2) else {
        return Err(reject_header(&csv.header));
    };

    let (latency, unit) =
        find_latency_column(&csv, [from, to], column, at).map_err(|why| vec![why])?;
    let commas = csv.infer_comma_meaning(latency);
    let mut problems = Vec::new();
    let mut matrix = LatencyMatrix::new();
    let mut seen: BTreeMap<(&str, &str), Span> = BTreeMap::new();

    for row in &csv.rows {
        let sender = &row[from];
        let receiver = &row[to];
        let pair = (sender.text.as_str(), receiver.text.as_str());
        let span =
            sender.span.start.min(receiver.span.start)..sender.span.end.max(receiver.span.end);

        if let Some(first) = seen.get(&pair) {
            let label = "expected one row for each ordered pair of regions";
            let problem = Diagnostic::new(span, "duplicate pair of regions", label);
            problems.push(problem.with_related_position(first.clone(), "first occurrence"));
            continue;
        }

        seen.insert(pair, span);
        problems.extend(check_region(sender));
        problems.extend(check_region(receiver));

        match row[latency].parse_latency(unit, commas) {
            Ok(latency) => {
                matrix.insert((pair.0.to_owned(), pair.1.to_owned()), latency);
            }
            Err(problem) => problems.push(problem),
        }
    }

    if problems.is_empty() {
        Ok(matrix)
    } else {
        Err(problems)
    }
}

/// The scenario key `column` is optional if only one column contains numbers.
fn find_latency_column(
    csv: &CsvTable,
    ends: [usize; 2],
    name: Option<&str>,
    column_at: &Span,
) -> Result<(usize, &'static str), Diagnostic> {
    let header = &csv.header;
    let is_other = |at: &usize| !ends.contains(at) && !header[*at].text.is_empty();
    let others: Vec<usize> = (0..header.len()).filter(is_other).collect();
    let names = |columns: &[usize]| {
        columns
            .iter()
            .map(|at| header[*at].text.as_str())
            .collect::<Vec<_>>()
    };

    let has_numbers = |at: &usize| {
        header[*at].find_unit_in_column_name().is_some()
            && csv.cells_in_column(*at).any(CsvCell::is_number)
    };
    let numeric: Vec<usize> = others.iter().copied().filter(has_numbers).collect();

    let selected = match (name, numeric.as_slice(), others.as_slice()) {
        (Some(name), ..) => match find_column_by_name(header, name) {
            Some(at) if others.contains(&at) => at,
            _ => {
                let span = column_at.clone();
                let known = names(&others);
                let label = "the matrix has no such column";
                return Err(Diagnostic::unknown_name(
                    span, "column", name, &known, label,
                ));
            }
        },
        (None, [only], _) | (None, _, [only]) => *only,
        (None, ..) => {
            let candidates = if numeric.is_empty() {
                &others
            } else {
                &numeric
            };
            let expected = format_alternatives(&names(candidates));
            let label = format!("expected the column with the latencies, {expected}");
            let span = column_at.clone();
            return Err(Diagnostic::new(span, "`column` is missing", label));
        }
    };

    let Some(unit) = header[selected].find_unit_in_column_name() else {
        let span = header[selected].span.clone();
        let label = "expected a name that contains the unit, such as `rtt_ms`";
        return Err(Diagnostic::new(span, "this column has no unit", label));
    };

    Ok((selected, unit))
}

/// The row of a latency names its sender, and the column its receiver.
fn parse_square(file: &SourceFile, column: Option<&str>, at: &Span) -> CsvResult<LatencyMatrix> {
    let csv = CsvTable::parse_with_repair(file, is_header_of_square, complete_lower_triangle)?;
    if !is_square(&csv) {
        return Err(reject_header(&csv.header));
    }

    let corner = &csv.header[0];
    if column.is_some_and(|name| name != corner.text) {
        let label = "the columns of this matrix are regions: remove `column`";
        let title = "a square matrix has one latency for each pair";
        return Err(vec![Diagnostic::new(at.clone(), title, label)]);
    }

    let unit = find_unit_of_square(&csv).map_err(|why| vec![why])?;
    let mut problems = check_regions_of_square(&csv);
    let mut matrix = LatencyMatrix::new();
    let mut zeros = Vec::new();

    for (index, receiver) in csv.header.iter().enumerate().skip(1) {
        let commas = csv.infer_comma_meaning(index);

        for row in csv.rows.iter().filter(|row| !is_omitted(&row[index])) {
            match row[index].parse_latency(unit, commas) {
                Ok(latency) => {
                    matrix.insert((row[0].text.clone(), receiver.text.clone()), latency);
                    if latency == SimDuration::ZERO {
                        zeros.push((&row[index], (receiver.text.clone(), row[0].text.clone())));
                    }
                }
                Err(problem) => problems.push(problem),
            }
        }
    }

    // Some programs fill the unused half of a square with zeros.
    for (cell, way_back) in zeros {
        if matrix.get(&way_back) > Some(&SimDuration::ZERO) {
            let label = "expected a latency, or an empty cell for that of the other direction";
            let title = "only one direction has a latency of 0";
            problems.push(Diagnostic::new(cell.span.clone(), title, label));
        }
    }

    if problems.is_empty() {
        Ok(matrix)
    } else {
        Err(problems)
    }
}

fn is_omitted(cell: &CsvCell) -> bool {
    matches!(
        &*cell.text.to_lowercase(),
        "" | "-" | "–" | "—" | "na" | "n/a"
    )
}

fn is_header_of_square(row: &[CsvCell]) -> bool {
    let regions = row.get(1..).unwrap_or_default();
    !regions.iter().all(is_omitted) && !regions.iter().any(CsvCell::is_number)
}

/// Pads the rows if each ends at the diagonal, or each just before it. Other short rows are errors,
/// because their latencies may be in the wrong columns.
fn complete_lower_triangle(header: &[CsvCell], rows: &mut [Vec<CsvCell>]) {
    let find_diagonal = |row: &[CsvCell]| header.iter().rposition(|cell| cell.text == row[0].text);
    let is_triangle = [0, 1].into_iter().any(|on_diagonal| {
        rows.iter().all(|row| {
            // A triangle without the diagonal needs no column for its last region.
            let diagonal = find_diagonal(row).unwrap_or(header.len());
            row.len() == diagonal + on_diagonal
        })
    });
    if !is_triangle {
        return;
    }

    for row in rows {
        let end = locate_csv_row(row).end;
        let empty = CsvCell {
            text: String::new(),
            span: end..end,
        };
        row.resize(header.len().max(row.len()), empty);
    }
}

/// A list with other names than `from` and `to` is no square.
fn is_square(csv: &CsvTable) -> bool {
    let regions = &csv.header[1..];
    let is_column = |cell: &CsvCell| regions.iter().any(|region| region.text == cell.text);
    let is_latency = |cell: &CsvCell| cell.is_number() || is_omitted(cell);

    let has_common_region = csv.cells_in_column(0).any(is_column);
    let has_only_latencies = csv.rows.iter().all(|row| row[1..].iter().all(is_latency));
    is_header_of_square(&csv.header) && (has_common_region || has_only_latencies)
}

/// The unit is in the first cell, or else after each latency.
fn find_unit_of_square(csv: &CsvTable) -> Result<&'static str, Diagnostic> {
    let corner = &csv.header[0];
    if let Some(unit) = corner.find_unit_in_column_name() {
        return Ok(unit);
    }

    let latencies = csv.rows.iter().flat_map(|row| &row[1..]);
    let mut units = latencies.filter_map(CsvCell::find_unit_after_number);
    units.next().ok_or_else(|| {
        let label = "expected a unit in the first cell, or after each latency";
        let help = "for milliseconds, write `rtt_ms` into the first cell of this row";

        let header = locate_csv_row(&csv.header);
        Diagnostic::new(header, "this matrix has no unit", label).with_help(help.to_owned())
    })
}

fn check_regions_of_square(csv: &CsvTable) -> Vec<Diagnostic> {
    let regions = csv.header[1..].iter().chain(csv.cells_in_column(0));
    let mut problems: Vec<Diagnostic> = regions.filter_map(check_region).collect();

    let mut seen: BTreeMap<&str, &Span> = BTreeMap::new();
    for sender in csv.cells_in_column(0) {
        if let Some(first) = seen.insert(&sender.text, &sender.span) {
            let label = "expected one row for each region";
            let problem = Diagnostic::new(sender.span.clone(), "duplicate row", label);
            problems.push(problem.with_related_position(first.clone(), "earlier occurrence"));
        }
    }

    problems
}
