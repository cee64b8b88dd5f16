//! Reads and writes the linear memory of a program. An address outside of it is a WASI error.

use super::system::Errno;

/// POSIX calls this limit `IOV_MAX`.
const MAX_VECTORS: u32 = 1024;
const VECTOR_SIZE: u32 = 8;

pub(super) struct Memory<'a>(&'a mut [u8]);

/// A buffer of a read or a write, which WASI calls `iovec`.
#[derive(Clone, Copy)]
pub(super) struct Vector {
    pub(super) address: u32,
    pub(super) size: u32,
}

impl<'a> From<&'a mut [u8]> for Memory<'a> {
    fn from(bytes: &'a mut [u8]) -> Self {
        Memory(bytes)
    }
}

impl Memory<'_> {
    pub(super) fn slice(&mut self, address: u32, size: u32) -> Result<&mut [u8], Errno> {
        let end = address.checked_add(size).ok_or(Errno::BadAddress)?;
        self.0
            .get_mut(address as usize..end as usize)
            .ok_or(Errno::BadAddress)
    }

    pub(super) fn write(&mut self, address: u32, bytes: &[u8]) -> Result<(), Errno> {
        let size = u32::try_from(bytes.len()).map_err(|_| Errno::BadAddress)?;
        self.slice(address, size)?.copy_from_slice(bytes);
        Ok(())
    }

    pub(super) fn write_u32(&mut self, address: u32, value: u32) -> Result<(), Errno> {
        self.write(address, &value.to_le_bytes())
    }

    pub(super) fn write_u64(&mut self, address: u32, value: u64) -> Result<(), Errno> {
        self.write(address, &value.to_le_bytes())
    }

    /// Reads an array of vectors, each of which lies inside the memory.
    pub(super) fn read_vectors(&mut self, address: u32, count: u32) -> Result<Vec<Vector>, Errno> {
        if count > MAX_VECTORS {
            return Err(Errno::Invalid);
        }

        let bytes = self.slice(address, count * VECTOR_SIZE)?;
        let (records, _) = bytes.as_chunks::<{ VECTOR_SIZE as usize }>();

        let vectors: Vec<Vector> = records
            .iter()
            .map(|record| Vector {
                address: u32::from_le_bytes(field(record, 0)),
                size: u32::from_le_bytes(field(record, 4)),
            })
            .collect();
        for vector in &vectors {
            self.slice(vector.address, vector.size)?;
        }

        Ok(vectors)
    }
}

/// Returns the `N` bytes at `offset` of a record.
pub(super) fn field<const N: usize>(record: &[u8], offset: usize) -> [u8; N] {
    std::array::from_fn(|index| record[offset + index])
}
