//! Makes a noun agree with its number.

use std::fmt::Display;

/// Returns `1 event` or `2 events`. `one` and `many` can include a verb.
pub(crate) fn pluralize(count: impl Display, one: &str, many: &str) -> String {
    let count = count.to_string();
    let noun = if count == "1" { one } else { many };
    format!("{count} {noun}")
}
