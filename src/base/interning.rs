//! Makes static texts of the names that scenarios and programs choose.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// Each distinct text stays in memory until the program ends.
pub(crate) fn intern(text: &str) -> &'static str {
    static TEXTS: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

    let mut texts = TEXTS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = texts.get(text) {
        return known;
    }

    let new = text.to_owned().leak();
    texts.insert(new);
    new
}
