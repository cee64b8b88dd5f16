//! Draws several measures of the same contestants as panels of bars, side by side.

use super::Estimate;
use super::picture::{
    SvgPicture, WIDTH, choose_css_class, estimate_text_width, shorten_text_to_width,
};

pub(crate) struct RowLabel {
    pub(crate) name: String,
    /// A second line in smaller letters.
    pub(crate) note: String,
}

pub(crate) struct BarPanel {
    pub(crate) title: String,
    /// A bar for each row.
    pub(crate) bars: Vec<Bar>,
}

pub(crate) struct Bar {
    pub(crate) estimate: Option<Estimate>,
    /// The value with its unit, or the reason why there is none.
    pub(crate) text: String,
}

pub(super) const MARGIN: f64 = 20.0;
pub(super) const ROW_HEIGHT: f64 = 38.0;
const TOP: f64 = 66.0;

/// Each panel has its own scale, which starts at 0.
pub(crate) fn draw_bar_panels(title: &str, rows: &[RowLabel], panels: &[BarPanel]) -> String {
    let mut picture = SvgPicture::new(title);
    let left = draw_row_labels(&mut picture, rows, TOP);
    let width = (WIDTH - left) / panels.len().max(1) as f64;

    let mut sentences = Vec::new();
    for (index, panel) in panels.iter().enumerate() {
        panel.draw(&mut picture, left + index as f64 * width, width - MARGIN);
        sentences.push(panel.describe(rows));
    }

    let bottom = find_top_of_row(rows.len()) + 14.0;
    picture.finish(bottom, title, &sentences.join(" "))
}

fn find_top_of_row(row: usize) -> f64 {
    TOP + row as f64 * ROW_HEIGHT
}

/// Returns the left edge of the first panel.
pub(super) fn draw_row_labels(picture: &mut SvgPicture, rows: &[RowLabel], first_top: f64) -> f64 {
    const MAX_WIDTH: f64 = 230.0;
    /// Bold letters are as wide as those of a larger font.
    const BOLD_FONT_SIZE: f64 = 13.0;

    let texts = rows.iter().flat_map(|row| [&row.name, &row.note]);
    let widths = texts.map(|text| estimate_text_width(text, BOLD_FONT_SIZE));
    let width = widths.fold(0.0, f64::max).min(MAX_WIDTH);

    for (index, row) in rows.iter().enumerate() {
        let top = first_top + index as f64 * ROW_HEIGHT;
        let name = shorten_text_to_width(&row.name, BOLD_FONT_SIZE, MAX_WIDTH);
        let note = shorten_text_to_width(&row.note, 12.0, MAX_WIDTH);

        picture.add_line("grid", (MARGIN, top), (WIDTH - MARGIN, top));
        picture.add_text("panel", (MARGIN, top + 17.0), "start", &name);
        picture.add_text("note", (MARGIN, top + 31.0), "start", &note);
    }

    width + 2.0 * MARGIN
}

impl BarPanel {
    fn draw(&self, picture: &mut SvgPicture, left: f64, width: f64) {
        picture.add_text("panel", (left, TOP - 8.0), "start", &self.title);

        let estimates = self.bars.iter().filter_map(|bar| bar.estimate);
        let max = estimates.map(|one| one.high).fold(0.0, f64::max);
        let convert = |value: f64| left + width * if max > 0.0 { value / max } else { 0.0 };

        for (index, bar) in self.bars.iter().enumerate() {
            let top = find_top_of_row(index);
            picture.add_text("value", (left, top + 16.0), "start", &bar.text);

            let Some(Estimate { value, low, high }) = bar.estimate else {
                continue;
            };

            let class = choose_css_class(index);
            let y = top + 21.0;
            let length = convert(value) - left;
            picture.add(&format!(
                r#"<rect class="bar {class}" x="{left:.1}" y="{y:.1}" width="{length:.1}" height="10"/>"#
            ));

            if low < high {
                picture.add_line("whisker", (convert(low), y + 5.0), (convert(high), y + 5.0));
            }
        }
    }

    fn describe(&self, rows: &[RowLabel]) -> String {
        let mut values = Vec::new();
        for (row, bar) in rows.iter().zip(&self.bars) {
            values.push(format!("{} {}", row.name, bar.text));
        }

        format!("{}: {}.", self.title, values.join(", "))
    }
}
