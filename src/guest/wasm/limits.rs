//! Limits the memory of an instance.

use wasmtime::{Error, ResourceLimiter, Result};

use super::super::GuestFailure;

pub(super) const MAX_MEMORY_MIB: usize = 512;
const MAX_TABLE_ELEMENTS: usize = 10_000_000;

/// An error ends the program, and holds a [`GuestFailure`].
pub(super) struct Limits;

impl ResourceLimiter for Limits {
    fn memory_growing(&mut self, _: usize, bytes: usize, own_max: Option<usize>) -> Result<bool> {
        if own_max.is_some_and(|max| bytes > max) {
            return Ok(false);
        }

        allow_if(bytes <= MAX_MEMORY_MIB << 20)
    }

    /// Otherwise the program would fail because of the machine.
    fn memory_grow_failed(&mut self, error: Error) -> Result<()> {
        let reason = format!(
            "got no more memory from the machine ({error}): use fewer threads, or raise `ulimit -v`"
        );
        Err(Error::msg(GuestFailure::Refused(reason)))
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
        let reason = format!(
            "exceeded the memory limit of {MAX_MEMORY_MIB} MiB for a module: look for a leak, or \
             shorten the run"
        );
        return Err(Error::msg(GuestFailure::Refused(reason)));
    }

    Ok(true)
}
