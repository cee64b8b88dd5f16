//! Shortens `Debug` output along its brackets, so that the part that matters stays readable.
//!
//! A cut at a fixed depth would hide a short list of members together with the long log beside it.

/// A shorter value cannot show its name and one of its fields.
const MIN_ITEM_CHARACTERS: usize = 16;
/// Limits the recursion for a text that consists of brackets.
const MAX_DEPTH: usize = 12;

/// A struct, a tuple, a list or a map.
struct Outline<'a> {
    /// Ends with the opening bracket, or with the space after it.
    head: &'a str,
    items: Vec<&'a str>,
    tail: &'a str,
}

/// Takes the excess from the longest fields, and from the middle of lists.
pub(super) fn fit_text(text: &str, max_characters: usize) -> String {
    let short = fit_value(text, max_characters, 0);
    if short.len() <= max_characters {
        return short;
    }

    match short.char_indices().nth(max_characters) {
        Some((end, _)) => format!("{}…", &short[..end]),
        None => short,
    }
}

/// Like [`fit_text`], but first omits the fields and items that `other` also has.
pub(super) fn fit_difference(text: &str, other: &str, max_characters: usize) -> String {
    if measure(text).max(measure(other)) <= max_characters || text == other {
        return fit_text(text, max_characters);
    }
    fit_text(&omit_equal_items(text, other, 0), max_characters)
}

fn measure(text: &str) -> usize {
    text.chars().count()
}

fn fit_value(text: &str, room: usize, depth: usize) -> String {
    if text.len() <= room || measure(text) <= room {
        return text.to_owned();
    }
    let Some(mut outline) = Outline::parse(text) else {
        return text.to_owned();
    };

    let inside = room.saturating_sub(measure(outline.head) + measure(outline.tail));
    if inside < MIN_ITEM_CHARACTERS || depth == MAX_DEPTH {
        return outline.collapse();
    }
    if !outline.has_name() && outline.items.len() > 2 {
        let last = outline.items.len() - 1;
        outline.items.splice(1..last, ["…"]);
    }

    // The short items come first, and leave the rest of their share to the long ones.
    let lengths = outline.items.iter().map(|item| item.len());
    let mut order: Vec<(usize, usize)> = lengths.zip(0..).collect();
    order.sort_unstable();

    let mut left = inside.saturating_sub(", ".len() * (order.len() - 1));
    let mut items = vec![String::new(); order.len()];
    for (done, &(_, place)) in order.iter().enumerate() {
        let share = left / (order.len() - done);
        items[place] = fit_value(outline.items[place], share, depth + 1);
        left = left.saturating_sub(measure(&items[place]));
    }

    let short = outline.join(&items);
    if measure(&short) <= room || depth == 0 {
        return short;
    }

    // The first fields usually identify a value.
    while items.len() > 1 {
        items.truncate(items.len().min(room) - 1);
        let short = outline.join(&[items.join(", "), "…".to_owned()]);
        if measure(&short) <= room {
            return short;
        }
    }
    outline.collapse()
}

fn omit_equal_items(text: &str, other: &str, depth: usize) -> String {
    let (Some(own), Some(other)) = (Outline::parse(text), Outline::parse(other)) else {
        return text.to_owned();
    };
    if own.head != other.head || depth == MAX_DEPTH {
        return text.to_owned();
    }

    let mut items = Vec::new();
    for (place, item) in own.items.iter().enumerate() {
        items.push(match other.items.get(place) {
            Some(other) if other == item => "…".to_owned(),
            Some(other) => omit_equal_items(item, other, depth + 1),
            None => (*item).to_owned(),
        });
    }

    items.dedup_by(|one, other| one == "…" && other == "…");
    own.join(&items)
}

impl<'a> Outline<'a> {
    /// Splits the text at the commas of its first pair of brackets.
    fn parse(text: &'a str) -> Option<Self> {
        let open = text.find(['(', '[', '{'])?;
        let first = text.len() - text[open + 1..].trim_start().len();

        let mut items = Vec::new();
        let mut start = first;
        let mut depth = 0_usize;
        for (at, byte) in text.bytes().enumerate().skip(first) {
            match byte {
                b'(' | b'[' | b'{' => depth += 1,
                b')' | b']' | b'}' if depth > 0 => depth -= 1,
                b')' | b']' | b'}' => {
                    let last = text[start..at].trim_end();
                    items.push(last.trim_start());

                    return (at > first).then_some(Outline {
                        head: &text[..first],
                        items,
                        tail: &text[start + last.len()..],
                    });
                }
                b',' if depth == 0 => {
                    items.push(text[start..at].trim());
                    start = at + 1;
                }
                _ => {}
            }
        }

        None
    }

    /// A list, a set and a map have no name.
    fn has_name(&self) -> bool {
        let name = self.head.trim_end_matches([' ', '(', '{']);
        name.ends_with(char::is_alphanumeric)
    }

    fn join(&self, items: &[String]) -> String {
        format!("{}{}{}", self.head, items.join(", "), self.tail)
    }

    fn collapse(&self) -> String {
        format!("{}…{}", self.head.trim_end(), self.tail.trim_start())
    }
}
