//! What the programs of a host must share for `inotify`. The real kernel has their queues.

use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Watches {
    /// The events that any watch has asked for since the host last had no process.
    pub(super) events: u32,
    /// The cookie that programs see, for each real one.
    cookies: BTreeMap<u32, u32>,
}

impl Watches {
    /// The numbers begin with 1, because 0 marks an event that is no part of a `rename`.
    pub(super) fn number_cookie(&mut self, real: u32) -> u32 {
        let next = self.cookies.len() as u32 + 1;
        *self.cookies.entry(real).or_insert(next)
    }
}
