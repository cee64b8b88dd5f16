//! Records from which writes a piece of data descends, so that a run can count its lost writes.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::base::PushInPlace;

/// The writes from which a value, a shard or a whole state machine descends.
///
/// Store a lineage beside the data, and let it travel with the data: in messages, snapshots and
/// disk records. A rollback, a lost disk or a lost conflict then discards the lineage together with
/// the data. At the end of a run,
/// [`Simulation::with_surviving_writes`](crate::run::Simulation::with_surviving_writes) collects
/// the lineages that remain. `Registers` and `KvMachine` already have a lineage.
///
/// A lineage exists only in the simulator. It adds nothing to a hash, and all lineages are equal,
/// so it cannot change a run or its digest. A clone takes constant time.
///
/// ```
/// use atropos::process::Lineage;
///
/// let mut primary = Lineage::default();
/// primary.add_write(0, 7);
/// let secondary = primary.clone();
/// primary.add_write(0, 8);
/// // A failover to the secondary would lose the write of the value 8.
/// assert_eq!(primary.writes().collect::<Vec<_>>(), [(0, 8), (0, 7)]);
/// assert_eq!(secondary.writes().collect::<Vec<_>>(), [(0, 7)]);
/// ```
#[derive(Clone, Default)]
pub struct Lineage(Option<Arc<LatestWrites>>);

/// A lineage adds its writes to one list for as long as no clone shares the list.
struct LatestWrites {
    first: (u32, i64),
    rest: Vec<(u32, i64)>,
    earlier: Lineage,
}

impl Lineage {
    /// Records that a write or a successful compare-and-set has stored `value` under `key`.
    #[inline]
    pub fn add_write(&mut self, key: u32, value: i64) {
        if let Some(latest) = self.0.as_mut().and_then(Arc::get_mut) {
            return latest.rest.push_in_place((key, value));
        }

        let earlier = std::mem::take(self);
        self.0 = Some(Arc::new(LatestWrites {
            first: (key, value),
            rest: Vec::new(),
            earlier,
        }));
    }

    /// Lists the key and the value of each write, the latest write first.
    pub fn writes(&self) -> impl Iterator<Item = (u32, i64)> {
        let lists = std::iter::successors(self.0.as_deref(), |list| list.earlier.0.as_deref());
        lists.flat_map(|list| list.rest.iter().rev().chain([&list.first]).copied())
    }
}

/// The recursive drop of a million writes would overflow the stack.
impl Drop for Lineage {
    #[inline]
    fn drop(&mut self) {
        let mut next = self.0.take();
        while let Some(mut list) = next.and_then(Arc::into_inner) {
            next = list.earlier.0.take();
        }
    }
}

impl Hash for Lineage {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl PartialEq for Lineage {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Lineage {}

impl fmt::Debug for Lineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

/// The nodes at the end of a run.
#[derive(Debug)]
#[non_exhaustive]
pub struct FinalState<'a, P> {
    /// The nodes that are up and take part in the protocol, including paused and partitioned nodes.
    pub running: Vec<&'a P>,
    /// The crashed and fail-stopped nodes, each as it would be right after a restart from its disk.
    pub stopped: Vec<&'a P>,
    /// The stopped nodes that would restart if the run went on, because their crash has an end.
    pub returning: Vec<&'a P>,
    /// The keys that clients tried to write, in ascending order.
    pub keys: &'a [u32],
}

impl<'a, P> FinalState<'a, P> {
    /// Lists the running nodes, and then the stopped nodes.
    pub fn nodes(&self) -> impl Iterator<Item = &'a P> {
        self.running.iter().chain(&self.stopped).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::check_property;

    #[test]
    fn clones_keep_their_own_writes() {
        fn property(steps: Vec<(u8, bool)>) -> bool {
            let mut all = vec![(Lineage::default(), Vec::new())];
            for (value, (choice, clones)) in (0..).zip(steps) {
                let index = usize::from(choice) % all.len();
                if clones {
                    all.push(all[index].clone());
                } else {
                    let (lineage, latest_first) = &mut all[index];
                    lineage.add_write(7, value);
                    latest_first.insert(0, (7, value));
                }
            }

            all.into_iter()
                .all(|(lineage, latest_first)| lineage.writes().eq(latest_first))
        }

        check_property(200, property as fn(_) -> _);
    }

    #[test]
    fn dropping_a_long_lineage_keeps_a_shared_prefix() {
        let mut long = Lineage::default();
        long.add_write(1, -1);
        let prefix = long.clone();
        for value in 0..300_000 {
            // Each write of a shared lineage begins another list.
            let _clone = long.clone();
            long.add_write(0, value);
        }

        drop(long);
        assert_eq!(prefix.writes().collect::<Vec<_>>(), [(1, -1)]);
    }
}
