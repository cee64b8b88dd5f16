//! Lets a timeline show a command in place of its hash.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use crate::base::long_text::fit_debug_text;

/// Limits the memory of a long run. Further hashes stay numbers.
const MAX_NAMES: usize = 1 << 20;
const MAX_NAME_CHARACTERS: usize = 120;

thread_local! {
    /// Other runs read only this flag, which is cheaper than `NAMES`.
    static IS_COLLECTING: Cell<bool> = const { Cell::new(false) };
    static NAMES: RefCell<BTreeMap<u64, String>> = const { RefCell::new(BTreeMap::new()) };
}

/// Returns `hash`. Explanations and timelines show the result of `describe` wherever an observation
/// contains this hash. Only the run that records a timeline calls `describe`.
///
/// ```
/// use atropos::monitor::{LogEvent, name_hash};
///
/// let (command, hash) = ("increment x", 0x9e37_79b9_7f4a_7c15);
/// let digest = name_hash(hash, || command.to_owned());
/// let appended = LogEvent::Appended { index: 1, term: 1, digest };
/// ```
#[inline]
pub fn name_hash(hash: u64, describe: impl Fn() -> String) -> u64 {
    if IS_COLLECTING.get() {
        add_name(hash, &describe);
    }
    hash
}

#[cold]
fn add_name(hash: u64, describe: &dyn Fn() -> String) {
    let is_new = NAMES.with_borrow(|names| names.len() < MAX_NAMES && !names.contains_key(&hash));
    if is_new {
        let name = fit_debug_text(describe(), MAX_NAME_CHARACTERS);
        NAMES.with_borrow_mut(|names| names.insert(hash, name));
    }
}

/// Keeps the names of hashes on this thread until it is dropped.
pub(crate) struct HashNames(());

impl HashNames {
    pub(crate) fn collect() -> Self {
        IS_COLLECTING.set(true);
        HashNames(())
    }

    pub(crate) fn add(&self, hash: u64, describe: &dyn Fn() -> String) {
        add_name(hash, describe);
    }

    pub(crate) fn find(&self, hash: u64) -> Option<String> {
        NAMES.with_borrow(|names| names.get(&hash).cloned())
    }
}

impl Drop for HashNames {
    fn drop(&mut self) {
        IS_COLLECTING.set(false);
        NAMES.take();
    }
}
