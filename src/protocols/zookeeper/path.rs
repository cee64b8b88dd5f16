//! The names of znodes.

use std::fmt;
use std::sync::Arc;

/// The absolute name of a znode, such as `/locks/a`. A clone takes constant time.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Path(Arc<str>);

/// The znodes of the key-value clients are `/key-0`, `/key-1`, …
const KEY_PREFIX: &str = "/key-";

/// The suffix of a sequential znode has ten digits.
const SEQUENCE_DIGITS: usize = 10;

impl Path {
    /// # Panics
    ///
    /// Panics if `text` does not begin with a slash, or has an empty name.
    pub fn new(text: &str) -> Self {
        let has_empty_name = text != "/" && (text.ends_with('/') || text.contains("//"));
        assert!(
            text.starts_with('/') && !has_empty_name,
            "`{text}` is no path: write it as in `/locks/a`"
        );
        Path(text.into())
    }

    /// Returns the path `/`.
    pub fn root() -> Self {
        Path::new("/")
    }

    /// Returns the path as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the path of the child with the name `name`.
    #[must_use]
    pub fn child(&self, name: &str) -> Self {
        Path::new(&format!("{}/{name}", self.0.trim_end_matches('/')))
    }

    /// Returns `None` for the root.
    pub fn parent(&self) -> Option<Self> {
        self.parent_text().map(Path::new)
    }

    /// Returns the text after the last slash.
    pub fn name(&self) -> &str {
        self.0.rsplit('/').next().unwrap_or_default()
    }

    /// Returns the suffix of a sequential znode.
    pub fn sequence_number(&self) -> Option<u32> {
        let start = self.0.len().checked_sub(SEQUENCE_DIGITS)?;
        self.0.get(start..)?.parse().ok()
    }

    pub(super) fn with_sequence_number(&self, number: u32) -> Self {
        Path::new(&format!("{}{number:0SEQUENCE_DIGITS$}", self.0))
    }

    pub(super) fn parent_text(&self) -> Option<&str> {
        match self.0.rsplit_once('/')? {
            (_, "") => None,
            ("", _) => Some("/"),
            (parent, _) => Some(parent),
        }
    }

    pub(super) fn of_key(key: u32) -> Self {
        Path::new(&format!("{KEY_PREFIX}{key}"))
    }

    pub(super) fn key(&self) -> Option<u32> {
        self.0.strip_prefix(KEY_PREFIX)?.parse().ok()
    }

    /// The length on the wire.
    pub(super) fn bytes(&self) -> u32 {
        4 + self.0.len() as u32
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
