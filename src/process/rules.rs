//! What a node states about itself for `check.rules`: what a restart recovers, and how much it
//! keeps in memory.

use std::fmt::Debug;

use super::StateDescription;

#[derive(Default, Debug)]
pub(crate) struct StateRules {
    pub(crate) lower_bounds: Vec<(&'static str, u64)>,
    /// The name, the position, and the text of the value.
    derived: Vec<(&'static str, u64, String)>,
    pub(crate) collections: Vec<Collection>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Collection {
    pub(crate) name: &'static str,
    pub(crate) len: u64,
    /// `None` if the limit follows from the number of clients.
    pub(crate) max: Option<u64>,
}

impl StateDescription {
    pub(crate) fn for_rules() -> Self {
        let mut description = StateDescription::default();
        description.rules = Some(StateRules::default());
        description
    }

    /// Returns false if the description ignores the four methods below, as that of a timeline does.
    pub fn checks_rules(&self) -> bool {
        self.rules.is_some()
    }

    /// Adds a number that a restart must not lower, such as a promised ballot, the latest id that
    /// the node has used, or the end of a lease that it has granted.
    /// [`Process::announcement`](super::Process::announcement) can refer to `name`.
    pub fn add_lower_bound(&mut self, name: &'static str, value: u64) {
        if let Some(rules) = &mut self.rules {
            rules.lower_bounds.push((name, value));
        }
    }

    /// Adds a value that follows from the log up to `position`, such as the members. If a restart
    /// recovers the same position, it must recover the same value.
    pub fn add_derived(&mut self, name: &'static str, position: u64, value: impl Debug) {
        if let Some(rules) = &mut self.rules {
            rules.derived.push((name, position, format!("{value:?}")));
        }
    }

    /// Adds the length of a collection in memory. It may grow during faults, but must then return
    /// to at most `max`. `name` is a plural, such as `log entries`.
    pub fn add_collection(&mut self, name: &'static str, len: usize, max: u64) {
        self.add_length(name, len, Some(max));
    }

    /// Adds a collection with one element for each open request. After the faults, it must return
    /// to at most two elements for each client.
    pub fn add_requests(&mut self, name: &'static str, len: usize) {
        self.add_length(name, len, None);
    }

    fn add_length(&mut self, name: &'static str, len: usize, max: Option<u64>) {
        if let Some(rules) = &mut self.rules {
            let len = len as u64;
            rules.collections.push(Collection { name, len, max });
        }
    }
}

impl StateRules {
    pub(crate) fn is_empty(&self) -> bool {
        self.lower_bounds.is_empty() && self.derived.is_empty()
    }

    pub(crate) fn find_lower_bound(&self, name: &str) -> Option<u64> {
        let (_, value) = self.lower_bounds.iter().find(|(own, _)| *own == name)?;
        Some(*value)
    }

    /// Returns the name of the first value that `recovered` lacks, and the texts of both values.
    pub(crate) fn find_loss(
        &self,
        recovered: &StateRules,
    ) -> Option<(&'static str, String, String)> {
        for &(name, value) in &self.lower_bounds {
            if let Some(found) = recovered
                .find_lower_bound(name)
                .filter(|found| *found < value)
            {
                return Some((name, value.to_string(), found.to_string()));
            }
        }

        self.derived.iter().find_map(|(name, position, text)| {
            let mut all = recovered.derived.iter();
            let (.., found) = all.find(|other| (other.0, other.1) == (*name, *position))?;
            (found != text).then(|| (*name, text.clone(), found.clone()))
        })
    }
}
