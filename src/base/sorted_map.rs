//! A map for the entries that are in progress at one time, such as open transactions.
//!
//! There is usually a handful of them, and a sorted list then takes about a third of the
//! instructions of a `BTreeMap`. An insertion into a list moves all later entries, so a large map
//! becomes a `BTreeMap`.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Index;

const MAX_SCANNED: usize = 8;
const MAX_LISTED: usize = 48;

/// The methods have the effect of those of `BTreeMap`.
#[derive(Clone, Hash, Debug)]
pub(crate) struct SortedMap<K, V> {
    /// The keys are in strictly ascending order. The list is empty if there is a `tree`.
    list: Vec<(K, V)>,
    #[expect(
        clippy::box_collection,
        reason = "the box keeps its code out of clones and drops"
    )]
    tree: Option<Box<BTreeMap<K, V>>>,
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        SortedMap {
            list: Vec::new(),
            tree: None,
        }
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    pub(crate) fn with_capacity(count: usize) -> Self {
        SortedMap {
            list: Vec::with_capacity(count.min(MAX_LISTED)),
            tree: None,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.tree
            .as_ref()
            .map_or(self.list.len(), |tree| tree.len())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    #[inline]
    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        match self.find_position(key) {
            Ok(position) => Some(&self.list[position].1),
            Err(_) => self.tree.as_ref()?.get(key),
        }
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        match self.find_position(key) {
            Ok(position) => Some(&mut self.list[position].1),
            Err(_) => self.tree.as_mut()?.get_mut(key),
        }
    }

    #[inline]
    pub(crate) fn get_or_insert_with(&mut self, key: K, make: impl FnOnce() -> V) -> &mut V {
        let position = match self.find_position(&key) {
            Ok(position) => position,
            Err(_) if self.needs_tree() => return self.use_tree().entry(key).or_insert_with(make),
            Err(position) => {
                self.list.insert(position, (key, make()));
                position
            }
        };
        &mut self.list[position].1
    }

    #[inline]
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find_position(&key) {
            Ok(position) => Some(std::mem::replace(&mut self.list[position].1, value)),
            Err(_) if self.needs_tree() => self.use_tree().insert(key, value),
            Err(position) => {
                self.list.insert(position, (key, value));
                None
            }
        }
    }

    #[inline]
    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        match self.find_position(key) {
            Ok(last) if last + 1 == self.list.len() => self.list.pop().map(|(_, value)| value),
            Ok(position) => Some(self.list.remove(position).1),
            Err(_) => self.tree.as_mut()?.remove(key),
        }
    }

    pub(crate) fn retain(&mut self, mut is_kept: impl FnMut(&K, &V) -> bool) {
        match &mut self.tree {
            Some(tree) => tree.retain(|key, value| is_kept(key, value)),
            None => self.list.retain(|(key, value)| is_kept(key, value)),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&K, &V)> + Clone {
        match &self.tree {
            Some(tree) => Entries::Tree(tree.iter()),
            None => Entries::List(self.list.iter().map(|(key, value)| (key, value))),
        }
    }

    /// Unlike an iterator, this tests the kind of the map only once.
    #[inline]
    pub(crate) fn for_each_mut(&mut self, mut visit: impl FnMut(&K, &mut V)) {
        if let Some(tree) = &mut self.tree {
            return visit_tree(tree, &mut visit);
        }

        for (key, value) in &mut self.list {
            visit(key, value);
        }
    }

    /// Unlike a mapped `iter`, this allocates a shared slice only once.
    pub(crate) fn map_entries<T, C: FromIterator<T>>(&self, map: impl Fn(&K, &V) -> T) -> C {
        match &self.tree {
            Some(tree) => tree.iter().map(|(key, value)| map(key, value)).collect(),
            None => self
                .list
                .iter()
                .map(|(key, value)| map(key, value))
                .collect(),
        }
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    #[inline]
    fn needs_tree(&self) -> bool {
        self.tree.is_some() || self.list.len() == MAX_LISTED
    }

    #[cold]
    fn use_tree(&mut self) -> &mut BTreeMap<K, V> {
        let tree = self.tree.get_or_insert_default();
        for (key, value) in self.list.drain(..) {
            tree.insert(key, value);
        }
        tree
    }

    /// Returns the position of `key` in the list, or else the position that it would get. The latest
    /// keys are usually the greatest, so the search begins at the end.
    #[inline]
    fn find_position(&self, key: &K) -> Result<usize, usize> {
        if self.list.len() > MAX_SCANNED {
            return self.search_position(key);
        }

        for (position, (own, _)) in self.list.iter().enumerate().rev() {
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
        self.list.binary_search_by(|(own, _)| own.cmp(key))
    }
}

#[cold]
fn visit_tree<K, V>(tree: &mut BTreeMap<K, V>, visit: &mut dyn FnMut(&K, &mut V)) {
    for (key, value) in tree {
        visit(key, value);
    }
}

#[derive(Clone)]
enum Entries<L, T> {
    List(L),
    Tree(T),
}

impl<L: Iterator, T: Iterator<Item = L::Item>> Iterator for Entries<L, T> {
    type Item = L::Item;

    #[inline]
    fn next(&mut self) -> Option<L::Item> {
        match self {
            Entries::List(list) => list.next(),
            Entries::Tree(tree) => tree.next(),
        }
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
    fn map_stays_in_order_when_it_outgrows_its_list() {
        let count = 3 * MAX_LISTED;
        let mut map = SortedMap::default();
        for key in (0..count).rev() {
            map.insert(key, 0);
        }
        assert!(map.tree.is_some());

        map.retain(|key, _| key % 2 == 0);
        map.for_each_mut(|key, value| *value = key + 1);

        assert!(map.keys().copied().eq((0..count).step_by(2)));
        assert!(map.values().copied().eq((1..count).step_by(2)));
    }

    #[test]
    fn map_behaves_like_a_btree_map() {
        fn property(calls: Vec<Vec<(u8, u8)>>, keys: u8) -> bool {
            let keys = keys.max(1);
            let mut map = SortedMap::default();
            let mut oracle = BTreeMap::new();

            calls.into_iter().flatten().take(600).all(|(word, value)| {
                let key = value % keys;
                let has_same_result = match word % 8 {
                    0..=2 => map.insert(key, word) == oracle.insert(key, word),
                    3 | 4 => map.remove(&key) == oracle.remove(&key),
                    5 => {
                        map.get_or_insert_with(key, || value) == oracle.entry(key).or_insert(value)
                    }
                    6 => map.get_mut(&key) == oracle.get_mut(&key),
                    _ => map.get(&key) == oracle.get(&key),
                };

                has_same_result && map.len() == oracle.len() && map.iter().eq(&oracle)
            })
        }

        check_property(50, property as fn(_, _) -> _);
    }
}
