//! Counts the acknowledged writes that a run has lost.

/// An acknowledged write is lost if the surviving state does not descend from it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LossAccount {
    /// Successful compare-and-sets count as writes.
    pub acknowledged: u64,
    pub lost: u64,
    /// Reads that returned the value of a write from which the surviving state does not descend.
    pub dirty_reads: u64,
    /// If false, only the history is known, so `lost` and `dirty_reads` are lower bounds.
    pub is_exact: bool,
}
