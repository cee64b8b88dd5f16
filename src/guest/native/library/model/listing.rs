//! Orders the entries of a folder by a fixed hash of their names. The real order depends on the file
//! system. As on ext4, the hash is also the position, so removing a file skips no other.

use alloc::vec::Vec;

use super::random::hash_bytes;
use crate::wire::linux::DT_DIR;

/// The position behind the last entry.
pub(crate) const END: u64 = i32::MAX as u64;

// The offsets in `struct linux_dirent64`, which begins with the inode and the next position.
const SIZE: usize = 16;
const TYPE: usize = 18;
const NAME: usize = 19;

/// Returns the record of a folder.
pub(crate) fn create_record(name: &[u8]) -> Vec<u8> {
    let size = (NAME + name.len() + 1).next_multiple_of(8);

    let mut record = [
        &[0; SIZE][..],
        &(size as u16).to_le_bytes(),
        &[DT_DIR],
        name,
    ]
    .concat();
    record.resize(size, 0);
    record
}

/// Returns each record of `getdents64` after its name.
pub(crate) fn split_records(mut listing: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    core::iter::from_fn(move || {
        let size = u16::from_le_bytes([*listing.get(SIZE)?, listing[SIZE + 1]]);
        let record = listing.split_off(..usize::from(size))?;

        Some((record[NAME..].split(|byte| *byte == 0).next()?, record))
    })
}

/// `listing` has all records of `getdents64`. Returns the visible ones behind `position` that fit into
/// `limit` bytes, and the next position. Returns `None` if the next record does not fit.
pub(crate) fn select_records(
    listing: &[u8],
    position: u64,
    limit: usize,
    is_visible: &dyn Fn(&[u8]) -> bool,
) -> Option<(Vec<u8>, u64)> {
    let records = split_records(listing).map(|(name, record)| (hash_name(name), name, record));
    let mut records = Vec::from_iter(records);

    records.retain(|(hash, name, _)| *hash > position && is_visible(name));
    records.sort_unstable();
    records.dedup_by_key(|(_, name, _)| *name);

    let mut selected = Vec::new();
    let mut next = position;
    for (hash, name, record) in records {
        if selected.len() + record.len() > limit {
            return (!selected.is_empty()).then_some((selected, next));
        }

        let end = selected.len() + record.len();
        selected.extend([hash.to_le_bytes(); 2].as_flattened());
        selected.extend(&record[SIZE..NAME + name.len()]);
        selected.resize(end, 0);
        next = hash;
    }

    Some((selected, END))
}

/// `describe` takes the name and the type of an entry, and returns its inode and its type.
pub(crate) fn describe_entries(
    mut records: &mut [u8],
    describe: impl Fn(&[u8], u8) -> Option<(u64, u8)>,
) {
    while !records.is_empty() {
        let size = u16::from_le_bytes([records[SIZE], records[SIZE + 1]]);
        let (record, rest) = records.split_at_mut(size.into());

        let name = record[NAME..].split(|byte| *byte == 0).next();
        if let Some((inode, kind)) = name.and_then(|name| describe(name, record[TYPE])) {
            record[TYPE] = kind;
            record[..size_of::<u64>()].copy_from_slice(&inode.to_le_bytes());
        }
        records = rest;
    }
}

fn hash_name(name: &[u8]) -> u64 {
    match name {
        b"." | b".." => name.len() as u64,
        _ => 3 + hash_bytes(name) % (END - 3),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD_BYTES: usize = 24;

    fn list(names: &[u8], inode: u8) -> Vec<u8> {
        let create_record = |name: &u8| {
            let mut record = [inode; RECORD_BYTES];
            record[SIZE..=NAME + 1].copy_from_slice(&[RECORD_BYTES as u8, 0, 8, *name, 0]);
            record
        };
        names.iter().flat_map(create_record).collect()
    }

    #[test]
    fn real_order_and_inodes_are_hidden() {
        let first = select_records(&list(b"ab.c", 1), 0, 999, &|_| true).unwrap();

        assert_eq!(
            select_records(&list(b"cba.", 2), 0, 999, &|_| true).unwrap(),
            first
        );
        assert_eq!((first.0[NAME], first.1), (b'.', END));
        assert_eq!(select_records(&list(b"a", 1), 0, 23, &|_| true), None);
    }

    #[test]
    fn removing_the_listed_files_skips_none() {
        let mut names = b"abcde".to_vec();
        let mut position = 0;

        while position != END {
            let (record, next) =
                select_records(&list(&names, 1), position, RECORD_BYTES, &|_| true).unwrap();
            names.retain(|name| *name != record[NAME]);
            position = next;
        }
        assert_eq!(names, []);
    }
}
