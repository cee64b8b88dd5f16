//! Decides which unsynced changes survive the crash of a host.
//!
//! A prefix of the journal survives. Each page of a file keeps a prefix of its writes. A file grows
//! only over data that has survived, so an append never leaves garbage.

use std::collections::BTreeMap;

use super::content::{PAGE_BYTES, split_at_units};
use super::file_system::{Edit, File, FileSystem};
use crate::base::{Draw, pluralize};

const SECTOR_BYTES: u64 = 512;

/// What a crash has lost of one file, or of one name.
pub(crate) struct Loss {
    /// The number of calls that have lost at least a part of their effect.
    pub(crate) changes: u64,
    /// Those among them of which a part has survived.
    pub(crate) torn: u64,
    /// Follows the word "loses".
    pub(crate) description: String,
}

impl FileSystem {
    /// Afterwards, programs see what is on the disk.
    pub(super) fn crash(&mut self, draws: &mut impl Draw) -> Vec<Loss> {
        self.write_back();

        let kept = draw_prefix(self.journal.len(), draws);
        if let Some(last) = kept.checked_sub(1) {
            self.commit(self.journal[last].number);
        }

        let descriptions = self
            .journal
            .drain(..)
            .filter_map(|step| step.what.description);
        let mut losses: Vec<Loss> = descriptions
            .map(|description| Loss {
                changes: 1,
                torn: 0,
                description,
            })
            .collect();
        self.names = self.stored_names.clone();

        for (id, file) in &mut self.files {
            let is_torn = !file.unsynced.is_empty() && draws.chance(self.rules.torn);
            let loss = file.crash(if is_torn { SECTOR_BYTES } else { PAGE_BYTES }, draws);

            if self.names.values().any(|named| named == id) {
                losses.extend(loss);
            }
        }

        losses
    }
}

impl File {
    /// The disk writes `unit` bytes atomically.
    fn crash(&mut self, unit: u64, draws: &mut impl Draw) -> Option<Loss> {
        let edits = std::mem::take(&mut self.unsynced);

        // The writes behind a lost change of size went to other blocks.
        let writes = edits.iter().map_while(|edit| match &edit.what {
            Edit::Write { offset, bytes } => Some((*offset, bytes)),
            Edit::Resize(_) => None,
        });
        let mut pieces = Vec::new();
        for (write, (offset, bytes)) in writes.enumerate() {
            pieces.extend(split_at_units(offset, bytes, unit).map(|piece| (write, piece)));
        }

        // The size on the disk is that after some piece. All pieces that have added to it survive.
        let mut size = self.stored.size;
        let mut min_kept = BTreeMap::new();
        let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
        let last_size = draw_prefix(pieces.len(), draws);

        for (index, (_, (offset, bytes))) in pieces.iter().enumerate() {
            let count = counts.entry(offset / unit).or_default();
            *count += 1;

            let end = offset + bytes.len() as u64;
            if index < last_size && end > self.stored.size {
                size = size.max(end);
                min_kept.insert(offset / unit, *count);
            }
        }

        let is_untouched = last_size == 0 && draws.below(2) == 0;
        for (page, count) in &mut counts {
            let drawn = if is_untouched {
                0
            } else {
                draws.below(*count as u64 + 1) as usize
            };
            *count = drawn.max(min_kept.get(page).copied().unwrap_or(0));
        }

        let mut is_complete = vec![true; pieces.last().map_or(0, |(write, _)| write + 1)];
        let mut has_part = vec![false; is_complete.len()];
        for (write, (offset, bytes)) in pieces {
            let left = counts.entry(offset / unit).or_default();
            if *left > 0 {
                self.stored.write(offset, bytes);
            }

            is_complete[write] &= *left > 0 && offset + bytes.len() as u64 <= size;
            has_part[write] |= *left > 0 && offset < size;
            *left = left.saturating_sub(1);
        }
        self.stored.resize(size);

        let all = (edits.len() + std::mem::take(&mut self.failed).len()) as u64;
        let count = |writes: &[bool]| writes.iter().filter(|one| **one).count() as u64;
        let changes = all - count(&is_complete);
        let torn = count(&has_part) - count(&is_complete);

        let old_size = std::mem::replace(&mut self.size, size);
        self.allocated = self
            .stored
            .list_pages()
            .map(|(_, page)| page.len() as u64)
            .sum();

        let all = pluralize(all, "unsynced change", "unsynced changes");
        let mut description = format!("{changes} of {all} of `{}`", self.path);
        if size != old_size {
            description += &format!(", which has {size} instead of {old_size} bytes");
        }
        (changes > 0).then_some(Loss {
            changes,
            torn,
            description,
        })
    }
}

/// A real kernel has usually written nothing yet. All other prefixes are equally likely.
fn draw_prefix(count: usize, draws: &mut impl Draw) -> usize {
    if count == 0 || draws.below(2) == 0 {
        return 0;
    }
    1 + draws.below(count as u64) as usize
}
