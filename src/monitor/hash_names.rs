//! Lets a timeline show a command in place of its hash, and compare two states with different hashes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use crate::base::long_text::fit_debug_text;

/// Limits the memory of a long run. Further hashes stay numbers.
const MAX_NAMES: usize = 1 << 20;
const MAX_NAME_CHARACTERS: usize = 120;

/// The name and the value of each part of a state.
type StateParts = Vec<(String, String)>;

thread_local! {
    /// Other runs read only this flag, which is cheaper than `NAMES`.
    static IS_COLLECTING: Cell<bool> = const { Cell::new(false) };
    static NAMES: RefCell<BTreeMap<u64, String>> = const { RefCell::new(BTreeMap::new()) };
    /// Has a key for each state that the violation of the run is about.
    static STATES: RefCell<BTreeMap<u64, StateParts>> = const { RefCell::new(BTreeMap::new()) };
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

/// Returns `hash`, the hash of a state. If `replica-equality` fails, the explanation shows the parts
/// in which the two states differ. Only then is `list_parts` called, for their names and values.
///
/// ```
/// let (balance, hash) = (7, 0x9e37_79b9_7f4a_7c15);
/// let state = atropos::monitor::name_state(hash, || vec![("balance".into(), balance.to_string())]);
/// ```
#[inline]
pub fn name_state(hash: u64, list_parts: impl Fn() -> Vec<(String, String)>) -> u64 {
    if IS_COLLECTING.get() {
        add_state(hash, &list_parts);
    }
    hash
}

#[cold]
fn add_state(hash: u64, list_parts: &dyn Fn() -> StateParts) {
    if STATES.with_borrow(|states| states.get(&hash).is_some_and(Vec::is_empty)) {
        let parts = list_parts();
        STATES.with_borrow_mut(|states| states.insert(hash, parts));
    }
}

/// Keeps the names of hashes on this thread until it is dropped.
pub(crate) struct HashNames(());

impl HashNames {
    /// Also collects the parts of `states`.
    pub(crate) fn collect(states: Option<[u64; 2]>) -> Self {
        STATES.set(
            states
                .into_iter()
                .flatten()
                .map(|hash| (hash, Vec::new()))
                .collect(),
        );
        IS_COLLECTING.set(true);
        HashNames(())
    }

    pub(crate) fn add(&self, hash: u64, describe: &dyn Fn() -> String) {
        add_name(hash, describe);
    }

    pub(crate) fn list_parts_of_state(&self, hash: u64) -> StateParts {
        STATES.with_borrow(|states| states.get(&hash).cloned().unwrap_or_default())
    }

    pub(crate) fn find(&self, hash: u64) -> Option<String> {
        NAMES.with_borrow(|names| names.get(&hash).cloned())
    }
}

impl Drop for HashNames {
    fn drop(&mut self) {
        IS_COLLECTING.set(false);
        NAMES.take();
        STATES.take();
    }
}
