//! Records which faults of the schedule have had an effect.

/// The indices of the faults that have affected a message, a write, a timer or a node. A counter
/// cannot tell this, because all faults of a kind share it.
#[derive(Clone, Default, Debug)]
pub(crate) struct FaultHits(Vec<bool>);

impl FaultHits {
    #[inline]
    pub(crate) fn contains(&self, fault: u32) -> bool {
        self.0.get(fault as usize) == Some(&true)
    }

    #[inline]
    pub(crate) fn insert(&mut self, fault: u32) {
        if !self.contains(fault) {
            self.insert_new(fault as usize);
        }
    }

    #[cold]
    fn insert_new(&mut self, index: usize) {
        self.0.resize(self.0.len().max(index + 1), false);
        self.0[index] = true;
    }

    pub(crate) fn merge(&mut self, other: &FaultHits) {
        for (fault, has_hit) in (0..).zip(&other.0) {
            if *has_hit {
                self.insert(fault);
            }
        }
    }
}
