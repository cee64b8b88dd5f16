//! Draws panels of stacked bars, which split a latency into its parts.

use super::panels::{MARGIN, ROW_HEIGHT, RowLabel, draw_row_labels};
use super::picture::{SvgPicture, WIDTH, escape_xml, estimate_text_width};
use super::scale::format_short_number;

pub(crate) struct StackPanel {
    pub(crate) title: String,
    /// A stack for each row.
    pub(crate) stacks: Vec<Stack>,
}

pub(crate) struct Stack {
    /// The milliseconds of each part, or no values.
    pub(crate) values: Vec<f64>,
    pub(crate) text: String,
}

const TOP: f64 = 92.0;

/// Each panel has its own scale. The style sheet has colours for four parts.
pub(crate) fn draw_stacked_bars(
    title: &str,
    names: &[&str],
    parts: &[&str],
    panels: &[StackPanel],
) -> String {
    let mut picture = SvgPicture::new(title);
    draw_legend(&mut picture, parts);

    let create_label = |name: &&str| RowLabel {
        name: (*name).to_owned(),
        note: String::new(),
    };
    let rows: Vec<RowLabel> = names.iter().map(create_label).collect();
    let left = draw_row_labels(&mut picture, &rows, TOP);
    let width = (WIDTH - left) / panels.len().max(1) as f64;

    let mut sentences = Vec::new();
    for (index, panel) in panels.iter().enumerate() {
        panel.draw(
            &mut picture,
            parts,
            left + index as f64 * width,
            width - MARGIN,
        );

        for (name, stack) in names.iter().zip(&panel.stacks) {
            sentences.push(format!("{}, {name}: {}.", panel.title, stack.text));
        }
    }

    let bottom = TOP + names.len() as f64 * ROW_HEIGHT + 14.0;
    picture.finish(bottom, title, &sentences.join(" "))
}

fn draw_legend(picture: &mut SvgPicture, parts: &[&str]) {
    let mut x = MARGIN;
    for (index, part) in parts.iter().enumerate() {
        picture.add(&format!(
            r#"<rect class="part{index}" x="{x:.1}" y="42" width="12" height="12"/>"#
        ));
        picture.add_text("name", (x + 18.0, 52.0), "start", part);
        x += 36.0 + estimate_text_width(part, 12.0);
    }
}

impl StackPanel {
    fn draw(&self, picture: &mut SvgPicture, parts: &[&str], left: f64, width: f64) {
        picture.add_text("panel", (left, TOP - 8.0), "start", &self.title);

        let totals = self.stacks.iter().map(|stack| stack.values.iter().sum());
        let max: f64 = totals.fold(0.0, f64::max);

        for (row, stack) in self.stacks.iter().enumerate() {
            let top = TOP + row as f64 * ROW_HEIGHT;
            picture.add_text("value", (left, top + 15.0), "start", &stack.text);

            let y = top + 20.0;
            let mut x = left;
            for (index, (part, value)) in parts.iter().zip(&stack.values).enumerate() {
                if *value <= 0.0 {
                    continue;
                }

                let length = width * value / max;
                let tooltip = escape_xml(&format!("{part}: {} ms", format_short_number(*value)));
                picture.add(&format!(
                    r#"<rect class="stack part{index}" x="{x:.1}" y="{y:.1}" width="{length:.1}" height="13"><title>{tooltip}</title></rect>"#
                ));
                x += length;
            }
        }
    }
}
