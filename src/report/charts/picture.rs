//! Writes SVG documents with a light and a dark mode, a title and a description.

pub(super) const WIDTH: f64 = 760.0;

pub(super) struct SvgPicture(String);

impl SvgPicture {
    pub(super) fn new(title: &str) -> Self {
        let mut picture = SvgPicture(String::new());
        picture.add_text("title", (20.0, 28.0), "start", title);
        picture
    }

    /// The caller must escape text from users.
    pub(super) fn add(&mut self, svg: &str) {
        self.0 += &format!("{svg}\n");
    }

    pub(super) fn add_text(&mut self, class: &str, (x, y): (f64, f64), align: &str, text: &str) {
        let text = escape_xml(text);
        self.add(&format!(
            r#"<text class="{class}" x="{x:.1}" y="{y:.1}" text-anchor="{align}">{text}</text>"#
        ));
    }

    pub(super) fn add_line(&mut self, class: &str, (x1, y1): (f64, f64), (x2, y2): (f64, f64)) {
        self.add(&format!(
            r#"<line class="{class}" x1="{x1:.1}" y1="{y1:.1}" x2="{x2:.1}" y2="{y2:.1}"/>"#
        ));
    }

    pub(super) fn finish(self, height: f64, title: &str, description: &str) -> String {
        let title = escape_xml(title);
        let description = escape_xml(description);
        let style = include_str!("chart.css");
        let body = self.0;
        format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" class="chart" role="img" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}">
<title>{title}</title>
<desc>{description}</desc>
<style>
{style}</style>
<rect class="paper" width="{WIDTH}" height="{height}" rx="6"/>
{body}</svg>
"#
        )
    }
}

/// After six contestants, the colours repeat with dashed lines, and with pale or hollow bars.
pub(super) fn choose_css_class(index: usize) -> String {
    let dash = if index < 6 {
        String::new()
    } else {
        format!(" dash{}", (index / 6 - 1) % 2 + 1)
    };
    format!("c{}{dash}", index % 6)
}

pub(super) fn escape_xml(text: &str) -> String {
    let escape = |character: char| match character {
        '&' => "&amp;".to_owned(),
        '<' => "&lt;".to_owned(),
        '>' => "&gt;".to_owned(),
        '"' => "&quot;".to_owned(),
        '\'' => "&#39;".to_owned(),
        // XML cannot represent most control characters.
        '\0'..='\u{8}' | '\u{b}'..='\u{1f}' | '\u{fffe}' | '\u{ffff}' => "\u{fffd}".to_owned(),
        _ => character.to_string(),
    };

    text.chars().map(escape).collect()
}

pub(super) fn estimate_text_width(text: &str, font_size: f64) -> f64 {
    text.chars()
        .map(|character| if character.is_ascii() { 0.58 } else { 1.0 })
        .sum::<f64>()
        * font_size
}

pub(super) fn shorten_text_to_width(text: &str, font_size: f64, width: f64) -> String {
    if estimate_text_width(text, font_size) <= width {
        return text.to_owned();
    }
    let mut room = width - estimate_text_width("…", font_size);
    let fits = |character: &char| {
        room -= estimate_text_width(character.encode_utf8(&mut [0; 4]), font_size);
        room >= 0.0
    };
    text.chars().take_while(fits).chain(['…']).collect()
}
