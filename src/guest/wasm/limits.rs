//! Limits the memory of an instance.

use wasmtime::{Error, ResourceLimiter, Result};

use super::super::GuestFailure;

pub(super) const MAX_MEMORY_MIB: usize = 512;
const MAX_TABLE_ELEMENTS: usize = 10_000_000;

/// An error ends the program, and holds a [`GuestFailure`].
pub(super) struct Limits;

impl ResourceLimiter for Limits {
    fn memory_growing(&mut self, _: usize, bytes: usize, _: Option<usize>) -> Result<bool> {
        allow_if(bytes <= MAX_MEMORY_MIB << 20)
    }

    fn table_growing(&mut self, _: usize, elements: usize, _: Option<usize>) -> Result<bool> {
        allow_if(elements <= MAX_TABLE_ELEMENTS)
    }

    fn memories(&self) -> usize {
        1
    }
}

fn allow_if(fits: bool) -> Result<bool> {
    if !fits {
        let how = format!("exceeded the memory limit of {MAX_MEMORY_MIB} MiB");
        return Err(Error::msg(GuestFailure::Ended(how)));
    }

    Ok(true)
}
