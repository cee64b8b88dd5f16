//! The bytes of a file on the disk. Holes take no memory.

use std::ops::Range;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;

pub(super) const PAGE_BYTES: u64 = 4_096;
pub(super) static ZEROS: [u8; PAGE_BYTES as usize] = [0; PAGE_BYTES as usize];

#[derive(Clone, PartialEq, Default)]
pub(super) struct Content {
    pub(super) size: u64,
    /// By their offsets. All bytes from `size` on are 0. All copies of a disk share the files and
    /// the pages that they have not changed.
    pages: OrdMap<u64, Page>,
}

/// Equals only its own copies, so a comparison reads no bytes.
#[derive(Clone)]
struct Page(Arc<[u8; PAGE_BYTES as usize]>);

impl PartialEq for Page {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Content {
    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) {
        self.size = self.size.max(offset + bytes.len() as u64);

        for (offset, piece) in split_at_units(offset, bytes, PAGE_BYTES) {
            let start = offset % PAGE_BYTES;
            let page = self.pages.entry(offset - start);
            let Page(page) = page.or_insert_with(|| Page(Arc::new(ZEROS)));
            Arc::make_mut(page)[start as usize..][..piece.len()].copy_from_slice(piece);
        }
    }

    pub(super) fn resize(&mut self, size: u64) {
        if std::mem::replace(&mut self.size, size) <= size {
            return;
        }

        for (offset, _) in self.pages.clone().range(size..) {
            self.pages.remove(offset);
        }

        if let Some(Page(page)) = self.pages.get_mut(&(size - size % PAGE_BYTES)) {
            Arc::make_mut(page)[(size % PAGE_BYTES) as usize..].fill(0);
        }
    }

    /// A quick test for equal content, which misses equal pages that were written apart.
    pub(super) fn shares_all_pages(&self, other: &Content) -> bool {
        self == other
    }

    /// Returns the bytes of the pages that `other` does not share.
    pub(super) fn count_own_bytes(&self, other: &Content) -> u64 {
        let changes = other.pages.diff(&self.pages);
        let own = changes.filter(|change| !matches!(change, DiffItem::Remove(..)));
        own.count() as u64 * PAGE_BYTES
    }

    pub(super) fn has_page(&self, number: u64) -> bool {
        self.pages.contains_key(&(number * PAGE_BYTES))
    }

    /// Returns the page that starts at `offset`, or `None` for a hole.
    pub(super) fn find_page(&self, offset: u64) -> Option<&[u8]> {
        self.pages.get(&offset).map(|page| &page.0[..])
    }

    /// Lists the bytes outside holes, with their offsets.
    pub(super) fn list_pages(&self) -> impl Iterator<Item = (u64, &[u8])> {
        self.pages.iter().map(|(offset, page)| {
            let size = PAGE_BYTES.min(self.size - offset);
            (*offset, &page.0[..size as usize])
        })
    }
}

/// Returns the numbers of the pages that `size` bytes at `offset` touch.
pub(super) fn find_pages(offset: u64, size: u64) -> Range<u64> {
    offset / PAGE_BYTES..(offset + size).div_ceil(PAGE_BYTES)
}

/// Splits the bytes of a write at each multiple of `unit`, and returns the offset of each piece.
pub(super) fn split_at_units(
    mut offset: u64,
    mut bytes: &[u8],
    unit: u64,
) -> impl Iterator<Item = (u64, &[u8])> {
    std::iter::from_fn(move || {
        let size = bytes.len().min((unit - offset % unit) as usize);
        let piece = bytes.split_off(..size).filter(|piece| !piece.is_empty())?;

        offset += size as u64;
        Some((offset - size as u64, piece))
    })
}
