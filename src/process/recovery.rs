//! Reads a journal at the start of a node, and handles its damaged records.

use super::{Boot, Damaged, JournalId};

/// The intact records of a journal, which [`Boot::recover`] returns.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct RecoveredJournal<R> {
    /// The records to replay, in the order in which the node wrote them.
    pub records: Vec<R>,
    /// True if a durable record is corrupt. The node may have lost a vote or an acknowledged write,
    /// so it must stop, or copy its state from other nodes.
    pub has_lost_records: bool,
}

/// Selects how [`Boot::recover`] handles a corrupt record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OnCorruption {
    /// Reports the loss, and discards all later records. Use it if a record depends on earlier
    /// records, as in a log.
    Stop,
    /// Reports the loss, and continues with the next record. Use it if records are independent.
    Skip,
    /// Continues with the next record, and does not report the loss.
    Ignore,
}

impl<R> Boot<R> {
    /// Removes the records of `journal`, and returns the intact ones.
    ///
    /// A torn record is skipped and is no loss: it never became durable, so no message that waited
    /// for it was sent. A replaced disk has no records and reports no loss, so also check
    /// [`Boot::kind`]. [`Boot::take`] returns the damaged records too.
    ///
    /// ```
    /// use atropos::process::{Boot, BootKind, Damaged, JournalId, OnCorruption};
    ///
    /// let stored = vec![Ok(1), Err(Damaged::Corrupt), Ok(3)];
    /// let mut boot = Boot::new(BootKind::Restart, 1, vec![(JournalId::default(), stored)]);
    ///
    /// let journal = boot.recover(JournalId::default(), OnCorruption::Stop);
    /// assert_eq!(journal.records, [1]);
    /// assert!(journal.has_lost_records);
    /// ```
    pub fn recover(
        &mut self,
        journal: JournalId,
        on_corruption: OnCorruption,
    ) -> RecoveredJournal<R> {
        let mut stored = self.take(journal);

        let corrupt = stored
            .iter()
            .position(|record| matches!(record, Err(Damaged::Corrupt)));
        if let (Some(corrupt), OnCorruption::Stop) = (corrupt, on_corruption) {
            stored.truncate(corrupt);
        }

        let has_lost_records = corrupt.is_some() && on_corruption != OnCorruption::Ignore;
        // Unlike `flatten`, `filter_map` reuses the memory of the list.
        let records = stored.into_iter().filter_map(Result::ok).collect();

        RecoveredJournal {
            records,
            has_lost_records,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::BootKind;

    fn recover(stored: &[Result<u64, Damaged>], on_corruption: OnCorruption) -> (Vec<u64>, bool) {
        let journals = vec![(JournalId(0), vec![Ok(9)]), (JournalId(1), stored.to_vec())];
        let mut boot = Boot::new(BootKind::Restart, 1, journals);
        let journal = boot.recover(JournalId(1), on_corruption);
        (journal.records, journal.has_lost_records)
    }

    #[test]
    fn torn_record_is_no_loss() {
        let stored = [Ok(1), Ok(2), Err(Damaged::Torn)];
        for on_corruption in [OnCorruption::Stop, OnCorruption::Skip, OnCorruption::Ignore] {
            assert_eq!(recover(&stored, on_corruption), (vec![1, 2], false));
        }
    }

    #[test]
    fn corrupt_record_is_handled_as_selected() {
        let stored = [Ok(1), Err(Damaged::Corrupt), Ok(3)];
        assert_eq!(recover(&stored, OnCorruption::Stop), (vec![1], true));
        assert_eq!(recover(&stored, OnCorruption::Skip), (vec![1, 3], true));
        assert_eq!(recover(&stored, OnCorruption::Ignore), (vec![1, 3], false));
    }
}
