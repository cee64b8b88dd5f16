//! The values of a replicated key-value store.

use std::fmt;

use crate::base::HashTable;

/// Each snapshot copies the list of these keys, also those without a value.
const LISTED_KEYS: u32 = 64;

/// Clients number their keys from 0, and most runs have few. Such keys need no hash.
#[derive(Clone, Hash, Default)]
pub(super) struct KvStore {
    /// Indexed by key. It ends with the highest written key below [`LISTED_KEYS`].
    listed: Vec<Option<i64>>,
    hashed: HashTable<u32, i64>,
}

impl KvStore {
    /// Counts the keys that have a value.
    pub(super) fn len(&self) -> usize {
        self.listed.iter().flatten().count() + self.hashed.len()
    }

    #[inline]
    pub(super) fn get(&self, key: u32) -> Option<i64> {
        match self.listed.get(key as usize) {
            Some(value) => *value,
            None => self.hashed.get(&key).copied(),
        }
    }

    /// Returns the previous value.
    #[inline]
    pub(super) fn insert(&mut self, key: u32, value: i64) -> Option<i64> {
        match self.listed.get_mut(key as usize) {
            Some(stored) => stored.replace(value),
            None => self.insert_unlisted(key, value),
        }
    }

    #[inline(never)]
    fn insert_unlisted(&mut self, key: u32, value: i64) -> Option<i64> {
        if key >= LISTED_KEYS {
            return self.hashed.insert(key, value);
        }

        self.listed.resize(key as usize, None);
        self.listed.push(Some(value));
        None
    }
}

impl fmt::Debug for KvStore {
    /// Traces of protocols with a `KvMachine` contain this text.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HashTable({} keys)", self.len())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::base::check_property;

    #[test]
    fn store_has_the_values_of_a_tree_map() {
        fn property(writes: Vec<(u32, i64)>) {
            let mut store = KvStore::default();
            let mut map = BTreeMap::new();

            for (key, value) in writes {
                let key = key % (2 * LISTED_KEYS);
                assert_eq!(store.insert(key, value), map.insert(key, value));
                assert_eq!(store.len(), map.len());
            }

            for key in 0..=2 * LISTED_KEYS {
                assert_eq!(store.get(key), map.get(&key).copied());
            }
        }

        check_property(200, property as fn(_));
    }
}
