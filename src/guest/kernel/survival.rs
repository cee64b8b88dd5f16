//! Draws what a crash leaves of the content of one file.
//!
//! The journal has the size and the blocks that the file had at the last commit. A block has any
//! version of its page that Linux can have written before the crash, also a later one than the commit.
//! The functions named here are in `fs/ext4/inode.c` of Linux.

use std::collections::BTreeMap;
use std::ops::Range;

use super::content::{Content, PAGE_BYTES, ZEROS, find_pages, split_at_units};
use super::edits::{ALL_PAGES, Change, Edit, Edits, Progress};
use crate::base::{Draw, SimTime};

/// Of the files that Linux has begun to write, one in so many has its pages written in any order.
const ODDS_OF_DISORDER: u64 = 4;

/// How far the disk has come when it loses power.
#[derive(Clone, Copy)]
pub(super) struct Cut {
    /// The number of the last change in the journal.
    pub(super) committed: u64,
    /// The number of the last change before a flush of the disk's cache.
    pub(super) flushed: u64,
    /// Writes that have started before this time have finished.
    pub(super) settled: SimTime,
    /// The disk writes so many bytes of this file atomically.
    pub(super) unit: u64,
    /// If true, the disk does not even promise that.
    pub(super) tears_units: bool,
    pub(super) writeback: Writeback,
    /// False for the strict rules, which also have the states of XFS.
    pub(super) is_ext4: bool,
}

/// What has become of an edit. One that a durable truncation has undone has neither part.
#[derive(Clone, Copy, Default)]
pub(super) struct Fate {
    pub(super) has_kept_part: bool,
    pub(super) has_lost_part: bool,
}

/// Applies to `stored` what survives of `edits`, and returns the fate of each.
pub(super) fn draw_survivors(
    stored: &mut Content,
    edits: &Edits,
    cut: Cut,
    draws: &mut impl Draw,
) -> Vec<Fate> {
    let mut replay = Replay {
        writeback: cut.writeback,
        size: stored.size,
        size_in_journal: stored.size,
        end_of_blocks: u64::MAX,
        pages: BTreeMap::new(),
        fates: vec![Fate::default(); edits.0.len()],
        stored,
        cut,
        draws,
    };

    let is_committed = |(_, edit): &(usize, &Change<Edit>)| edit.number <= cut.committed;
    let (before, after): (Vec<_>, Vec<_>) = edits.0.iter().enumerate().partition(is_committed);

    for (index, edit) in before {
        replay.follow_committed(index, edit);
    }
    for page in replay.list_dirty_pages(&ALL_PAGES) {
        replay.offer_to_background(page);
    }

    let is_sync = |(_, edit): &&(usize, &Change<Edit>)| {
        matches!(
            edit.what,
            Edit::WriteOut {
                progress: Progress::Synced,
                ..
            }
        )
    };
    let last_sync = after.iter().rfind(is_sync).map(|(index, _)| *index);
    for (index, edit) in after {
        replay.follow_uncommitted(index, edit, Some(index) <= last_sync);
    }
    replay.finish()
}

/// Which pages Linux has written by itself.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Writeback {
    Nothing,
    /// Any overwrites, and so many more pieces of writes in their order.
    InOrder(u64),
    /// Any page at any time, as under a lack of memory.
    Disorderly,
}

struct Replay<'a, D> {
    stored: &'a mut Content,
    cut: Cut,
    writeback: Writeback,
    draws: &'a mut D,

    /// `i_size`
    size: u64,
    /// `i_disksize`
    size_in_journal: u64,
    /// A lost truncation has freed the blocks from this page on, so later writes went to others.
    end_of_blocks: u64,
    pages: BTreeMap<u64, Page<'a>>,
    fates: Vec<Fate>,
}

struct Page<'a> {
    block: Block,
    pieces: Vec<Piece<'a>>,
    /// So many of the first pieces are certainly in the block.
    min_kept: usize,
    /// The size that the page would have given the journal when Linux last could write it, and its
    /// number of pieces. Until these change, a further chance adds no state.
    last_offer: (u64, usize),
}

/// What the journal knows of the block of a page.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Block {
    Missing,
    /// Reads as zeros. With the default option `dioread_nolock`, each new block is so until its
    /// write has finished, and a commit does not wait for that (`ext4_do_writepages`).
    Unwritten,
    Written,
}

#[derive(Clone, Copy)]
struct Piece<'a> {
    /// The index of the write. The zeros of a truncation have none.
    edit: Option<usize>,
    offset: u64,
    bytes: &'a [u8],
}

impl Writeback {
    /// A real kernel has usually written nothing yet.
    pub(super) fn draw(edits: &Edits, draws: &mut impl Draw) -> Self {
        let count_pieces = |edit: &Change<Edit>| match &edit.what {
            Edit::Write { offset, bytes } => find_pages(*offset, bytes.len() as u64).count() as u64,
            Edit::Resize(size) => u64::from(size % PAGE_BYTES != 0),
            _ => 0,
        };
        let pieces: u64 = edits.0.iter().map(count_pieces).sum();

        if pieces == 0 {
            return Writeback::Nothing;
        }

        match draws.below(2) {
            0 if draws.below(2) == 0 => Writeback::Nothing,
            0 => Writeback::InOrder(0),
            _ if draws.below(ODDS_OF_DISORDER) == 0 => Writeback::Disorderly,
            _ => Writeback::InOrder(1 + draws.below(pieces)),
        }
    }

    pub(super) fn needs_commit(self) -> bool {
        matches!(self, Writeback::InOrder(1..) | Writeback::Disorderly)
    }
}

impl<'a, D: Draw> Replay<'a, D> {
    fn follow_committed(&mut self, index: usize, edit: &'a Change<Edit>) {
        match &edit.what {
            Edit::Write { offset, bytes } => {
                let fills_large_folio = bytes.len() as u64 >= 2 * PAGE_BYTES;
                let start = *offset;

                for (offset, bytes) in split_at_units(start, bytes, PAGE_BYTES) {
                    let piece = Piece {
                        edit: Some(index),
                        offset,
                        bytes,
                    };
                    self.write(piece, fills_large_folio && offset == start);
                }
            }
            Edit::Resize(size) => self.resize(*size),
            Edit::Reserve(size) => self.size_in_journal = self.size_in_journal.max(*size),
            Edit::WriteOut { pages, progress } => {
                for page in self.list_dirty_pages(pages) {
                    match self.pages[&page].block {
                        Block::Written => self.follow_overwrite(page, edit, *progress),
                        _ => self.follow_first_write(page, edit, *progress),
                    }
                }
            }
        }
    }

    /// Only the blocks that the journal has can get such an edit.
    fn follow_uncommitted(&mut self, index: usize, edit: &'a Change<Edit>, precedes_sync: bool) {
        match &edit.what {
            Edit::Write { offset, bytes } => {
                for (offset, bytes) in split_at_units(*offset, bytes, PAGE_BYTES) {
                    if offset / PAGE_BYTES >= self.end_of_blocks {
                        self.fates[index].has_lost_part = true;
                        continue;
                    }

                    let edit = Some(index);
                    self.add_piece(Piece {
                        edit,
                        offset,
                        bytes,
                    });
                }
            }
            Edit::Resize(size) => {
                self.fates[index].has_lost_part = *size != self.size_in_journal;
                self.end_of_blocks = self.end_of_blocks.min(size.div_ceil(PAGE_BYTES));

                if size / PAGE_BYTES < self.end_of_blocks {
                    self.clear_rest_of_page(*size);
                }
            }
            Edit::Reserve(_) => {}
            Edit::WriteOut { pages, progress } => {
                let end = pages.end.min(self.end_of_blocks).max(pages.start);

                for page in self.list_dirty_pages(&(pages.start..end)) {
                    // The sync has had no block to commit, so Linux had written the page earlier.
                    if precedes_sync && self.pages[&page].block != Block::Written {
                        self.follow_first_write(page, edit, *progress);
                    }
                    self.follow_overwrite(page, edit, *progress);
                }
            }
        }
    }

    fn write(&mut self, piece: Piece<'a>, begins_long_write: bool) {
        let page = piece.offset / PAGE_BYTES;
        let is_cached = self.pages.contains_key(&page);
        if is_cached {
            self.offer_to_background(page);
        }

        let has_block = self.add_piece(piece).block != Block::Missing;
        let end = piece.offset + piece.bytes.len() as u64;
        if end > self.size {
            self.size = end;

            // Such an append does not wait for its data (`ext4_da_should_update_i_disksize`), unless
            // it goes on within a new large folio. On XFS it waits, but Linux can write it at once.
            let starts_folio = begins_long_write && !is_cached && page.is_multiple_of(2);
            let may_wait = starts_folio || !self.cut.is_ext4;

            if has_block && !(may_wait && self.draws.below(2) == 0) {
                self.size_in_journal = end;
            }
        }

        match self.writeback {
            Writeback::InOrder(left @ 1..) => {
                self.writeback = Writeback::InOrder(left - 1);

                if !has_block || end == self.size {
                    self.allocate(page, Block::Written);
                }
            }
            _ => self.offer_to_background(page),
        }
    }

    /// `ext4_setattr`
    fn resize(&mut self, size: u64) {
        let shrinks = size < self.size;
        self.size = size;
        self.size_in_journal = size;
        if !shrinks {
            return;
        }

        self.pages.split_off(&size.div_ceil(PAGE_BYTES));

        // The commit of ext4 waits for the cleared rest of the last page
        // (`__ext4_block_zero_page_range`). That of XFS does not.
        if !self.cut.is_ext4 {
            let end = size.next_multiple_of(PAGE_BYTES);
            self.stored.resize(end.min(self.stored.size));
            return self.clear_rest_of_page(size);
        }

        self.stored.resize(size.min(self.stored.size));
        if let Some(last) = self.pages.get_mut(&(size / PAGE_BYTES)) {
            for piece in &mut last.pieces {
                let length = size.saturating_sub(piece.offset) as usize;
                piece.bytes = &piece.bytes[..length.min(piece.bytes.len())];
            }

            last.min_kept = last.pieces.len();
        }
    }

    /// A truncation does this in place, like an overwrite (`ext4_block_truncate_page`).
    fn clear_rest_of_page(&mut self, size: u64) {
        let kept_bytes = (size % PAGE_BYTES) as usize;

        if kept_bytes > 0 {
            self.add_piece(Piece {
                edit: None,
                offset: size,
                bytes: &ZEROS[kept_bytes..],
            });
        }
    }

    /// Lets Linux write a page that changes the journal, or not.
    fn offer_to_background(&mut self, number: u64) {
        let size = self.size.min((number + 1) * PAGE_BYTES);
        let page = self.pages.get_mut(&number).expect("the page is dirty");

        let offer = (size, page.pieces.len());
        let is_new = std::mem::replace(&mut page.last_offer, offer) != offer;
        if self.writeback != Writeback::Disorderly || !is_new {
            return;
        }

        // On XFS, the write of any page can raise the size (`xfs_setfilesize`).
        if page.block == Block::Written {
            if !self.cut.is_ext4 && size > self.size_in_journal && self.draws.below(2) == 0 {
                self.allocate(number, Block::Written);
            }
            return;
        }

        match self.draws.below(3) {
            0 => self.allocate(number, Block::Written),
            1 => self.allocate(number, Block::Unwritten),
            _ => {}
        }
    }

    /// The size in the journal grows when the write of a page begins (`mpage_map_and_submit_extent`).
    fn allocate(&mut self, number: u64, block: Block) {
        let size = self.size.min((number + 1) * PAGE_BYTES);
        self.size_in_journal = self.size_in_journal.max(size);

        let page = self.pages.get_mut(&number).expect("the page is dirty");
        page.block = block;
        page.min_kept = page.pieces.len();
    }

    fn follow_first_write(&mut self, number: u64, edit: &Change<Edit>, progress: Progress) {
        let may_be_unfinished = progress == Progress::Started
            && self.writeback == Writeback::Disorderly
            && edit.at >= self.cut.settled;

        match may_be_unfinished && self.draws.below(2) == 0 {
            true => self.allocate(number, Block::Unwritten),
            false => self.allocate(number, Block::Written),
        }
    }

    fn follow_overwrite(&mut self, number: u64, edit: &Change<Edit>, progress: Progress) {
        let is_durable = match progress {
            Progress::Started => edit.at < self.cut.settled,
            Progress::Cached => edit.number <= self.cut.flushed,
            Progress::Synced => true,
        };

        if is_durable {
            let page = self.pages.get_mut(&number).expect("the page is dirty");
            page.min_kept = page.pieces.len();
        }
    }

    fn add_piece(&mut self, piece: Piece<'a>) -> &Page<'a> {
        let number = piece.offset / PAGE_BYTES;
        let page = self.pages.entry(number).or_insert_with(|| Page {
            block: match self.stored.has_page(number) {
                true => Block::Written,
                false => Block::Missing,
            },
            pieces: Vec::new(),
            min_kept: 0,
            last_offer: (0, 0),
        });

        page.pieces.push(piece);
        page
    }

    fn list_dirty_pages(&self, range: &Range<u64>) -> Vec<u64> {
        Vec::from_iter(self.pages.range(range.clone()).map(|(number, _)| *number))
    }

    /// Each unit of a written block keeps a prefix of its pieces.
    fn finish(mut self) -> Vec<Fate> {
        for page in std::mem::take(&mut self.pages).into_values() {
            let mut units: BTreeMap<u64, Vec<(bool, Piece)>> = BTreeMap::new();

            for (position, piece) in page.pieces.iter().enumerate() {
                for (offset, bytes) in split_at_units(piece.offset, piece.bytes, self.cut.unit) {
                    let part = Piece {
                        offset,
                        bytes,
                        ..*piece
                    };
                    let unit = units.entry(offset / self.cut.unit).or_default();
                    unit.push((position < page.min_kept, part));
                }
            }

            for parts in units.into_values() {
                let certain = parts.iter().filter(|(is_certain, _)| *is_certain).count() as u64;
                let kept = match (page.block, self.writeback) {
                    (Block::Missing | Block::Unwritten, _) => 0,
                    (Block::Written, Writeback::Nothing) => certain,
                    (Block::Written, _) => {
                        certain + self.draws.below(parts.len() as u64 - certain + 1)
                    }
                };

                let may_tear = self.cut.tears_units
                    && page.block == Block::Written
                    && self.writeback != Writeback::Nothing;

                for (position, (_, part)) in (0..).zip(parts) {
                    if may_tear && position == kept && self.draws.below(2) == 0 {
                        self.tear(part);
                    } else {
                        self.settle(part, position < kept);
                    }
                }
            }
        }

        self.stored.resize(self.size_in_journal);
        self.fates
    }

    /// A disk writes a sector from one of its ends (sqlite.org/atomiccommit.html, "Hardware Assumptions").
    fn tear(&mut self, part: Piece) {
        let length = self.draws.below(part.bytes.len() as u64);
        let keeps_start = length == 0 || self.draws.below(2) == 0;

        let (start, end) = part.bytes.split_at(length as usize);
        let halves = [(0, start, keeps_start), (length, end, !keeps_start)];

        for (skipped, bytes, is_kept) in halves.into_iter().filter(|half| !half.1.is_empty()) {
            let half = Piece {
                offset: part.offset + skipped,
                bytes,
                ..part
            };
            self.settle(half, is_kept);
        }
    }

    fn settle(&mut self, part: Piece, is_kept: bool) {
        if is_kept {
            self.stored.write(part.offset, part.bytes);
        }

        if let Some(index) = part.edit {
            let end = part.offset + part.bytes.len() as u64;
            self.fates[index].has_kept_part |= is_kept && part.offset < self.size_in_journal;
            self.fates[index].has_lost_part |= !is_kept || end > self.size_in_journal;
        }
    }
}
