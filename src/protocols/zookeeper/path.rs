//! The names of znodes.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::base::Digest;

/// The absolute name of a znode, such as `/locks/a`. A clone takes constant time.
#[derive(Clone, PartialEq, Eq)]
pub struct Path(Arc<Parts>);

/// Every server needs the hash, the key and the parent for its writes, so they are computed once.
struct Parts {
    digest: u64,
    /// The first eight bytes of `text`, as a number with the same order. Most paths differ there.
    prefix: u64,
    /// The key, if the znode belongs to the key-value clients.
    key: Option<u32>,
    /// `None` for the root.
    parent: Option<Path>,
    text: Box<str>,
}

impl PartialEq for Parts {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest && self.text == other.text
    }
}

impl Eq for Parts {}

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

        let parent = match text.rsplit_once('/') {
            None | Some((_, "")) => None,
            Some(("", _)) => Some(Path::root()),
            Some((parent, _)) => Some(Path::new(parent)),
        };
        Path::with_parent(text, parent)
    }

    fn with_parent(text: &str, parent: Option<Path>) -> Self {
        let prefix = std::array::from_fn(|index| *text.as_bytes().get(index).unwrap_or(&0));

        Path(Arc::new(Parts {
            digest: Digest::of(text),
            prefix: u64::from_be_bytes(prefix),
            key: text
                .strip_prefix(KEY_PREFIX)
                .and_then(|key| key.parse().ok()),
            parent,
            text: text.into(),
        }))
    }

    /// Returns the path `/`.
    pub fn root() -> Self {
        thread_local!(static ROOT: Path = Path::new("/"));
        ROOT.with(Path::clone)
    }

    /// Returns the path as text.
    pub fn as_str(&self) -> &str {
        &self.0.text
    }

    /// Returns the path of the child with the name `name`.
    #[must_use]
    pub fn child(&self, name: &str) -> Self {
        Path::new(&format!("{}/{name}", self.as_str().trim_end_matches('/')))
    }

    /// Returns `None` for the root.
    pub fn parent(&self) -> Option<Self> {
        self.0.parent.clone()
    }

    /// Returns the text after the last slash.
    pub fn name(&self) -> &str {
        self.as_str().rsplit('/').next().unwrap_or_default()
    }

    /// Returns the suffix of a sequential znode.
    pub fn sequence_number(&self) -> Option<u32> {
        let start = self.as_str().len().checked_sub(SEQUENCE_DIGITS)?;
        self.as_str().get(start..)?.parse().ok()
    }

    pub(super) fn with_sequence_number(&self, number: u32) -> Self {
        let text = format!("{}{number:0SEQUENCE_DIGITS$}", self.as_str());
        Path::with_parent(&text, Some(self.parent().unwrap_or_else(Path::root)))
    }

    pub(super) fn borrow_parent(&self) -> Option<&Path> {
        self.0.parent.as_ref()
    }

    pub(super) fn of_key(key: u32) -> Self {
        Path::new(&format!("{KEY_PREFIX}{key}"))
    }

    pub(super) fn key(&self) -> Option<u32> {
        self.0.key
    }

    /// The length on the wire.
    pub(super) fn bytes(&self) -> u32 {
        4 + self.as_str().len() as u32
    }
}

impl Ord for Path {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.0
            .prefix
            .cmp(&other.0.prefix)
            .then_with(|| match Arc::ptr_eq(&self.0, &other.0) {
                true => Ordering::Equal,
                false => self.as_str().cmp(other.as_str()),
            })
    }
}

impl PartialOrd for Path {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for Path {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0.digest);
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
