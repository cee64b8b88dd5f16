//! A map for the few entries that are in progress at one time, such as open transactions.
//!
//! With a handful of entries, a sorted list takes about a third of the instructions of a `BTreeMap`.
//! An insertion or a removal moves all later entries, so a map of stored data must not use it.

use std::cmp::Ordering;
use std::ops::Index;

/// The methods have the effect of those of `BTreeMap`.
#[derive(Clone, Debug)]
pub(crate) struct SortedMap<K, V> {
    /// The keys are in strictly ascending order.
    entries: Vec<(K, V)>,
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        SortedMap {
            entries: Vec::new(),
        }
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    pub(crate) fn with_capacity(count: usize) -> Self {
        SortedMap {
            entries: Vec::with_capacity(count),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.find_position(key).is_ok()
    }

    #[inline]
    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        let position = self.find_position(key).ok()?;
        Some(&self.entries[position].1)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let position = self.find_position(key).ok()?;
        Some(&mut self.entries[position].1)
    }

    #[inline]
    pub(crate) fn get_or_insert_with(&mut self, key: K, make: impl FnOnce() -> V) -> &mut V {
        let position = self.find_position(&key).unwrap_or_else(|position| {
            self.entries.insert(position, (key, make()));
            position
        });
        &mut self.entries[position].1
    }

    #[inline]
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find_position(&key) {
            Ok(position) => Some(std::mem::replace(&mut self.entries[position].1, value)),
            Err(position) => {
                self.entries.insert(position, (key, value));
                None
            }
        }
    }

    #[inline]
    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let position = self.find_position(key).ok()?;
        if position + 1 == self.entries.len() {
            return self.entries.pop().map(|(_, value)| value);
        }

        Some(self.entries.remove(position).1)
    }

    pub(crate) fn retain(&mut self, mut is_kept: impl FnMut(&K, &V) -> bool) {
        self.entries.retain(|(key, value)| is_kept(key, value));
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (&K, &V)> + Clone {
        self.entries.iter().map(|(key, value)| (key, value))
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.entries.iter_mut().map(|(key, value)| (&*key, value))
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// Returns the position of `key`, or else the position that it would get. The latest keys are
    /// usually the greatest, so the search begins at the end.
    #[inline]
    fn find_position(&self, key: &K) -> Result<usize, usize> {
        const MAX_SCANNED: usize = 8;

        if self.entries.len() > MAX_SCANNED {
            return self.search_position(key);
        }

        for (position, (own, _)) in self.entries.iter().enumerate().rev() {
            match own.cmp(key) {
                Ordering::Equal => return Ok(position),
                Ordering::Less => return Err(position + 1),
                Ordering::Greater => {}
            }
        }
        Err(0)
    }

    #[inline(never)]
    fn search_position(&self, key: &K) -> Result<usize, usize> {
        self.entries.binary_search_by(|(own, _)| own.cmp(key))
    }
}

impl<K: Ord, V> Index<&K> for SortedMap<K, V> {
    type Output = V;

    fn index(&self, key: &K) -> &V {
        self.get(key).expect("the map has the key")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::base::check_property;

    #[test]
    fn map_behaves_like_a_btree_map() {
        fn property(calls: Vec<(u8, u8)>) -> bool {
            let mut map = SortedMap::default();
            let mut oracle = BTreeMap::new();

            calls.into_iter().all(|(word, value)| {
                let key = word / 8;
                let has_same_result = match word % 8 {
                    0..=2 => map.insert(key, value) == oracle.insert(key, value),
                    3 | 4 => map.remove(&key) == oracle.remove(&key),
                    5 => {
                        map.get_or_insert_with(key, || value) == oracle.entry(key).or_insert(value)
                    }
                    6 => map.get_mut(&key) == oracle.get_mut(&key),
                    _ => map.get(&key) == oracle.get(&key),
                };

                has_same_result && map.iter().eq(&oracle)
            })
        }

        check_property(200, property as fn(_) -> _);
    }
}
