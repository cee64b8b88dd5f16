//! What has happened to the content of a file since it was last durable as a whole.
//!
//! A call only appends to this log. What Linux does in the background stays open until a crash,
//! which replays the log and draws it then (`survival`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use super::content::{Content, PAGE_BYTES, find_pages, split_at_units};
use crate::base::SimTime;

pub(super) const ALL_PAGES: Range<u64> = 0..u64::MAX;

/// All changes of a file system share one sequence of numbers.
#[derive(Clone, PartialEq)]
pub(super) struct Change<T> {
    pub(super) number: u64,
    pub(super) at: SimTime,
    pub(super) what: T,
}

#[derive(Clone, PartialEq)]
pub(super) enum Edit {
    Write {
        offset: u64,
        bytes: Vec<u8>,
    },
    /// `ftruncate`. The journal gets the size at once, even if the file already has it.
    Resize(u64),
    /// `fallocate` within the file. The journal gets at least this size.
    Reserve(u64),
    /// The dirty ones among these pages have left the page cache.
    WriteOut {
        pages: Range<u64>,
        progress: Progress,
    },
}

/// How far the write of a page has certainly come.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// The page has a block, but no call has waited for the disk.
    Started,
    /// The page is in the cache of the disk.
    Cached,
    /// A sync has covered the page, but not the whole file.
    Synced,
}

/// The bytes of a write within one page, and their offset.
pub(super) type Piece = (u64, Vec<u8>);

/// In the order of their numbers.
#[derive(Clone, PartialEq, Default)]
pub(super) struct Edits(pub(super) VecDeque<Change<Edit>>);

impl Edits {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the sum of the sizes of all writes.
    pub(super) fn count_bytes(&self) -> usize {
        let count = |edit: &Change<Edit>| match &edit.what {
            Edit::Write { bytes, .. } => bytes.len(),
            _ => 0,
        };
        self.0.iter().map(count).sum()
    }

    /// Adds the edit behind all others that have no higher number.
    pub(super) fn insert(&mut self, edit: Change<Edit>) {
        self.0.insert(self.count_until(edit.number), edit);
    }

    /// True if the writes up to the number `last` touch only these pages.
    pub(super) fn are_within(&self, pages: &Range<u64>, last: u64) -> bool {
        self.list_until(last).all(|edit| match &edit.what {
            Edit::Write { offset, bytes } => {
                let own = find_pages(*offset, bytes.len() as u64);
                pages.start <= own.start && own.end <= pages.end
            }
            _ => true,
        })
    }

    /// True if a write begins within the file, which had `size` bytes before the first edit.
    pub(super) fn has_overwrite(&self, mut size: u64) -> bool {
        self.0.iter().any(|edit| {
            match &edit.what {
                Edit::Write { offset, .. } if *offset < size => return true,
                Edit::Write { offset, bytes } => size = offset + bytes.len() as u64,
                Edit::Resize(new_size) => size = *new_size,
                Edit::Reserve(_) | Edit::WriteOut { .. } => {}
            }
            false
        })
    }

    /// Returns how far `fdatasync` of these pages certainly commits the journal.
    ///
    /// It waits for the last change of the size or of the blocks (`i_datasync_tid`). That change can be
    /// as old as the write that needs it, because Linux may have written the page at once.
    pub(super) fn find_needed_commit(
        &self,
        stored: &Content,
        pages: &Range<u64>,
        last: u64,
    ) -> u64 {
        let mut needed = 0;
        let mut size = stored.size;
        let mut end_of_stored = u64::MAX;
        let mut allocated = BTreeSet::new();
        // The last write to each dirty page that the journal learns of only with the page.
        let mut waiting: BTreeMap<u64, u64> = BTreeMap::new();

        for edit in self.list_until(last) {
            match &edit.what {
                Edit::Write { offset, bytes } => {
                    for (offset, piece) in split_at_units(*offset, bytes, PAGE_BYTES) {
                        let page = offset / PAGE_BYTES;
                        let is_stored = page < end_of_stored && stored.has_page(page);
                        let has_block = is_stored || allocated.contains(&page);

                        let end = offset + piece.len() as u64;
                        match (has_block, end > size) {
                            (true, true) => needed = edit.number,
                            (true, false) => {}
                            (false, true) => drop(waiting.insert(page, edit.number)),
                            (false, false) => drop(waiting.entry(page).or_insert(edit.number)),
                        }
                        size = size.max(end);
                    }
                }
                Edit::Resize(new_size) if *new_size != size => {
                    let end = new_size.div_ceil(PAGE_BYTES);
                    end_of_stored = end_of_stored.min(end);
                    allocated.split_off(&end);
                    waiting.split_off(&end);

                    size = *new_size;
                    needed = edit.number;
                }
                Edit::Resize(_) | Edit::Reserve(_) => {}
                Edit::WriteOut { pages, .. } => {
                    for (page, number) in take_range(&mut waiting, pages) {
                        allocated.insert(page);
                        needed = needed.max(number);
                    }
                }
            }
        }

        let waiting = waiting.range(pages.clone()).map(|(_, number)| *number);
        waiting.fold(needed, u64::max)
    }

    /// Makes all edits up to the number `last` durable.
    pub(super) fn store(&mut self, stored: &mut Content, last: u64) {
        for edit in self.0.drain(..self.count_until(last)) {
            match edit.what {
                Edit::Write { offset, bytes } => stored.write(offset, &bytes),
                Edit::Resize(size) => stored.resize(size),
                Edit::Reserve(_) | Edit::WriteOut { .. } => {}
            }
        }
    }

    /// Removes what a failed sync of these pages has marked as clean, and returns it.
    pub(super) fn remove_failed(&mut self, pages: &Range<u64>, last: u64) -> Vec<Piece> {
        // A later write has made a page dirty again, or an earlier call has written it.
        let mut spared: Vec<Range<u64>> = Vec::new();
        let mut kept = VecDeque::new();
        let mut failed = Vec::new();

        for edit in std::mem::take(&mut self.0).into_iter().rev() {
            let Edit::Write { offset, bytes } = &edit.what else {
                match &edit.what {
                    Edit::WriteOut { pages, .. } => spared.push(pages.clone()),
                    _ => spared.push(ALL_PAGES),
                }
                kept.push_front(edit);
                continue;
            };

            for (offset, piece) in split_at_units(*offset, bytes, PAGE_BYTES) {
                let page = offset / PAGE_BYTES;
                let bytes = piece.to_vec();

                if edit.number > last {
                    spared.push(page..page + 1);
                } else if pages.contains(&page) && !spared.iter().any(|one| one.contains(&page)) {
                    failed.push((offset, bytes));
                    continue;
                }

                let what = Edit::Write { offset, bytes };
                kept.push_front(Change { what, ..edit });
            }
        }

        self.0 = kept;
        failed.reverse();
        failed
    }

    fn list_until(&self, last: u64) -> impl Iterator<Item = &Change<Edit>> {
        self.0.iter().take_while(move |edit| edit.number <= last)
    }

    fn count_until(&self, last: u64) -> usize {
        self.0.partition_point(|edit| edit.number <= last)
    }
}

/// Removes the entries of these pages, and returns them.
pub(super) fn take_range(map: &mut BTreeMap<u64, u64>, pages: &Range<u64>) -> Vec<(u64, u64)> {
    let entries = map.range(pages.clone());
    let taken = Vec::from_iter(entries.map(|(page, number)| (*page, *number)));

    for (page, _) in &taken {
        map.remove(page);
    }
    taken
}
