//! Writes the cells of all CSV files, so that no text becomes a formula in a spreadsheet.
//!
//! A spreadsheet evaluates a cell that begins with a character such as `=`, even within quotes.
//! An apostrophe before it marks the cell as text.

use std::borrow::Cow;
use std::io::{self, BufWriter, Write};

use serde::Serialize;

const TEXT_MARK: char = '\'';

/// Spreadsheets for East Asian languages also accept the full-width forms.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

pub(crate) struct CsvWriter<W: Write> {
    out: BufWriter<W>,
    has_rows: bool,
}

impl<W: Write> CsvWriter<W> {
    pub(crate) fn new(out: W) -> Self {
        CsvWriter {
            out: BufWriter::new(out),
            has_rows: false,
        }
    }

    /// Continues a table that already has its heading.
    pub(crate) fn after_heading(out: W) -> Self {
        CsvWriter {
            out: BufWriter::new(out),
            has_rows: true,
        }
    }

    pub(crate) fn write_row(
        &mut self,
        cells: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> io::Result<()> {
        self.has_rows = true;

        for (index, cell) in cells.into_iter().enumerate() {
            if index > 0 {
                self.out.write_all(b",")?;
            }
            self.out.write_all(encode_cell(cell.as_ref()).as_bytes())?;
        }

        self.out.write_all(b"\n")
    }

    /// Writes a cell for each field of `row`. In a new table, the names of the fields come first.
    pub(crate) fn write_struct(&mut self, row: &impl Serialize) -> io::Result<()> {
        // The crate `csv` turns fields into text, but offers no way to change a cell.
        let mut unmarked = csv::WriterBuilder::new()
            .has_headers(!self.has_rows)
            .from_writer(Vec::new());
        unmarked.serialize(row)?;
        unmarked.flush()?;

        let reader = csv::ReaderBuilder::new()
            .has_headers(false)
            .from_reader(unmarked.get_ref().as_slice());
        for cells in reader.into_records() {
            self.write_row(&cells?)?;
        }

        Ok(())
    }

    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Returns `text` as it stands between the commas of a row. [`decode_row`] reads it again.
pub(crate) fn encode_cell(text: &str) -> Cow<'_, str> {
    let mut cell = Cow::Borrowed(text);

    if needs_text_mark(text) {
        cell = format!("{TEXT_MARK}{text}").into();
    }

    if text.bytes().any(|byte| b",\"\n\r".contains(&byte)) {
        cell = format!("\"{}\"", cell.replace('"', "\"\"")).into();
    }

    cell
}

/// Returns the texts of the cells, or `None` if the row ends within quotes.
pub(crate) fn decode_row(row: &str) -> Option<Vec<String>> {
    let mut cells = Vec::new();
    let mut cell = String::new();
    let mut is_quoted = false;

    let mut characters = row.chars().peekable();
    while let Some(character) = characters.next() {
        match character {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => cell.push('"'),
            '"' => is_quoted = !is_quoted,
            ',' if !is_quoted => cells.push(std::mem::take(&mut cell)),
            _ => cell.push(character),
        }
    }
    cells.push(cell);

    for cell in &mut cells {
        if cell.strip_prefix(TEXT_MARK).is_some_and(needs_text_mark) {
            cell.remove(0);
        }
    }

    (!is_quoted).then_some(cells)
}

/// A text that looks marked gets a further mark, so that a reader can always remove one.
fn needs_text_mark(text: &str) -> bool {
    let unmarked = text.trim_start_matches(TEXT_MARK);

    // Some spreadsheets skip white space before they look for a formula.
    let is_formula = unmarked.trim_start().starts_with(FORMULA_STARTS);
    (is_formula && !is_negative_number(unmarked)) || unmarked.starts_with(['\t', '\r'])
}

fn is_negative_number(text: &str) -> bool {
    // Rust also parses `-inf` and `-nan`, which a spreadsheet takes for names.
    text.starts_with('-') && text.parse().is_ok_and(f64::is_finite)
}
