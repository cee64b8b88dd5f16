//! Reads the entries of a tar archive, whose library would load a name of any length into memory.

use std::cell::Cell;
use std::io::{self, Read, Seek, SeekFrom};

use tar::{Archive, Entries, Entry};

use super::builder::BuildError;

/// Linux allows 4 KiB for a path, and 64 KiB for each extended attribute.
const MAX_HEADER_BYTES: u64 = 1 << 20;

/// The position in an archive that its next header must not pass.
pub(super) struct HeaderLimit(Cell<u64>);

pub(super) struct LimitedReader<'a, R> {
    source: R,
    position: u64,
    limit: &'a HeaderLimit,
}

impl HeaderLimit {
    pub(super) fn new() -> Self {
        HeaderLimit(Cell::new(MAX_HEADER_BYTES))
    }

    pub(super) fn open<R: Read>(&self, source: R) -> Archive<LimitedReader<'_, R>> {
        Archive::new(LimitedReader {
            source,
            position: 0,
            limit: self,
        })
    }

    /// `entries` are those of the archive from `open`.
    pub(super) fn follow<'a, R: Read>(
        &self,
        entries: Entries<'a, R>,
    ) -> impl Iterator<Item = Result<Entry<'a, R>, BuildError>> {
        entries.map(|entry| {
            let entry = entry.map_err(BuildError::of_damage)?;
            let end = entry.raw_file_position().saturating_add(entry.size());
            self.0.set(end.saturating_add(MAX_HEADER_BYTES));
            Ok(entry)
        })
    }
}

impl<R: Read> Read for LimitedReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.position > self.limit.0.get() {
            let limit = MAX_HEADER_BYTES >> 20;
            return Err(io::Error::other(format!(
                "the name and the attributes of a file exceed {limit} MiB"
            )));
        }

        let count = self.source.read(buffer)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl<R: Seek> Seek for LimitedReader<'_, R> {
    fn seek(&mut self, target: SeekFrom) -> io::Result<u64> {
        self.position = self.source.seek(target)?;
        Ok(self.position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_entries(bytes_of_name: usize) -> Result<usize, BuildError> {
        let mut builder = tar::Builder::new(Vec::new());
        for (name, size) in [
            ("large".to_owned(), 3 << 20),
            ("x".repeat(bytes_of_name), 0),
        ] {
            let mut header = tar::Header::new_gnu();
            header.set_size(size);
            let content = io::repeat(1).take(size);
            builder.append_data(&mut header, name, content).unwrap();
        }

        let bytes = builder.into_inner().unwrap();
        let limit = HeaderLimit::new();
        let mut archive = limit.open(&bytes[..]);
        let mut entries = limit.follow(archive.entries().unwrap());
        entries.try_fold(0, |count, entry| entry.map(|_| count + 1))
    }

    #[test]
    fn only_names_have_a_limit() {
        assert!(matches!(count_entries(5_000), Ok(2)));
        assert!(count_entries(3 << 20).is_err());
    }
}
