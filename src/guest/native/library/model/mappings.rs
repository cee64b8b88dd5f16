//! The shared mappings of files in one process.

use alloc::vec::Vec;
use core::ops::Range;

use crate::wire::{Identity, Span};

#[derive(Default)]
pub(crate) struct Mappings(Vec<Mapping>);

#[derive(Clone)]
struct Mapping {
    addresses: Range<usize>,
    file: Identity,
    /// Where the first address is in the file.
    offset: usize,
    /// Stays true if the program takes the permission back.
    is_writable: bool,
}

impl Mappings {
    /// Nothing else is mapped at `addresses`.
    pub(crate) fn add(
        &mut self,
        addresses: Range<usize>,
        (file, offset): (Identity, usize),
        is_writable: bool,
    ) {
        self.0.push(Mapping {
            addresses,
            file,
            offset,
            is_writable,
        });
    }

    pub(crate) fn remove(&mut self, addresses: &Range<usize>) {
        let touched: Vec<_> = self
            .0
            .extract_if(.., |one| one.overlaps(addresses))
            .collect();

        for one in touched {
            let before = one.addresses.start..addresses.start;
            let after = addresses.end..one.addresses.end;

            for rest in [before, after].into_iter().filter(|rest| !rest.is_empty()) {
                let offset = one.find_offset(rest.start);
                self.add(rest, (one.file, offset), one.is_writable);
            }
        }
    }

    pub(crate) fn relocate(&mut self, old: &Range<usize>, new: Range<usize>) {
        let moved = self.0.iter().find(|one| one.addresses.contains(&old.start));
        let moved = moved.cloned();
        self.remove(old);
        self.remove(&new);

        if let Some(one) = moved {
            self.add(new, (one.file, one.find_offset(old.start)), one.is_writable);
        }
    }

    pub(crate) fn allow_writes(&mut self, addresses: &Range<usize>) {
        for one in &mut self.0 {
            one.is_writable |= one.overlaps(addresses);
        }
    }

    /// Returns the part of a file that each mapping has within `addresses`.
    pub(crate) fn list_spans(&self, addresses: &Range<usize>) -> Vec<(Identity, Span)> {
        let find_span = |one: &Mapping| {
            let start = one.addresses.start.max(addresses.start);
            let end = one.addresses.end.min(addresses.end);
            (
                one.file,
                [start, end].map(|bound| one.find_offset(bound) as u64),
            )
        };

        let mappings = self.select(|one| one.overlaps(addresses));
        mappings.into_iter().map(find_span).collect()
    }

    pub(crate) fn list_writable_files(&self) -> Vec<Identity> {
        let mut files = Vec::new();

        for one in self.select(|one| one.is_writable) {
            if !files.contains(&one.file) {
                files.push(one.file);
            }
        }
        files
    }

    /// The order is that of the addresses, because identities differ between runs.
    fn select(&self, is_wanted: impl Fn(&Mapping) -> bool) -> Vec<&Mapping> {
        let mut wanted: Vec<_> = self.0.iter().filter(|one| is_wanted(one)).collect();
        wanted.sort_unstable_by_key(|one| one.addresses.start);
        wanted
    }
}

impl Mapping {
    fn find_offset(&self, address: usize) -> usize {
        self.offset + (address - self.addresses.start)
    }

    fn overlaps(&self, other: &Range<usize>) -> bool {
        self.addresses.start.max(other.start) < self.addresses.end.min(other.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: Identity = [1, 2];

    #[test]
    fn file_is_mapped_until_its_last_page_is_gone() {
        let mut mappings = Mappings::default();
        mappings.add(10..40, (FILE, 100), true);

        mappings.remove(&(20..30));
        assert!(mappings.list_spans(&(20..30)).is_empty());
        assert_eq!(
            mappings.list_spans(&(15..50)),
            [(FILE, [105, 110]), (FILE, [120, 130])]
        );

        mappings.relocate(&(30..40), 70..90);
        mappings.remove(&(0..80));
        assert_eq!(mappings.list_spans(&(0..90)), [(FILE, [130, 140])]);
        assert_eq!(mappings.list_writable_files(), [FILE]);

        mappings.remove(&(80..90));
        assert!(mappings.list_writable_files().is_empty());
    }

    #[test]
    fn mapping_can_become_writable() {
        let mut mappings = Mappings::default();
        mappings.add(10..20, (FILE, 0), false);

        mappings.allow_writes(&(20..30));
        assert!(mappings.list_writable_files().is_empty());

        mappings.allow_writes(&(19..30));
        assert_eq!(mappings.list_writable_files(), [FILE]);
    }
}
