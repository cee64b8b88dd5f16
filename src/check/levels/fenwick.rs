//! A Fenwick tree finds the sum or minimum of the last `n` entries in logarithmic time (Fenwick
//! 1994).

/// The function `join` must be associative and commutative, and `neutral` must be its neutral
/// element.
pub(super) struct FenwickTree<T, F> {
    neutral: T,
    join: F,
    /// The tree stores the entries in reverse order. The index 0 is unused.
    tree: Vec<T>,
}

impl<T: Copy, F: Fn(T, T) -> T> FenwickTree<T, F> {
    pub(super) fn new(entries: usize, neutral: T, join: F) -> Self {
        FenwickTree {
            neutral,
            join,
            tree: vec![neutral; entries + 1],
        }
    }

    pub(super) fn add_entry(&mut self, index: u32, entry: T) {
        let mut at = self.tree.len() - 1 - index as usize;
        while at < self.tree.len() {
            self.tree[at] = (self.join)(self.tree[at], entry);
            at += at.isolate_lowest_one();
        }
    }

    pub(super) fn aggregate_suffix(&self, index: usize) -> T {
        let mut joined = self.neutral;
        let mut at = self.tree.len() - 1 - index;
        while at > 0 {
            joined = (self.join)(joined, self.tree[at]);
            at &= at - 1;
        }
        joined
    }
}
