//! Runs a WebAssembly program for WASI preview 1, such as a Go program, inside the simulator.
//!
//! The program gets arguments, clocks, random numbers, stdin, stdout and stderr. It gets no real
//! files and no network. A WASI call that has to wait suspends the interpreter, which ends the turn.
//!
//! * [`program`] compiles a module, once for each process.
//! * [`go_runtime`] adapts the scheduler of Go, so that a spinning goroutine does not starve stdin.
//!   It edits the module with [`binary`].
//! * [`imports`] connects the WASI calls to the [`System`] of an instance.
//! * [`system`] implements the calls, with [`clock`], [`poll`], [`stdio`], [`files`] and [`memory`].
//! * [`fuel`] limits the work of a turn.

mod binary;
mod clock;
mod files;
mod fuel;
mod go_runtime;
mod imports;
mod memory;
mod poll;
mod program;
mod stdio;
mod system;
#[cfg(test)]
mod tests;

use std::path::Path;

use wasmi::{
    Error, Memory, Store, StoreLimitsBuilder, TrapCode, TypedFunc, TypedResumableCall,
    TypedResumableCallHostTrap, Val,
};

use super::lockstep::{Guest, GuestFailure, Output, Turn};
use crate::base::Digest;
use imports::Host;
use program::Program;
use system::{Interrupt, System, Wait};

const MAX_MEMORY_MIB: usize = 512;
const MAX_TABLE_ELEMENTS: usize = 10_000_000;

/// Creates an instance of the module at `path`. Its code begins to run in the first turn.
///
/// `content` identifies the bytes of the file. Only the first call with a digest reads the file.
pub(super) fn start(
    path: &Path,
    content: Digest,
    arguments: &[String],
    has_files: bool,
) -> Result<Box<dyn Guest>, GuestFailure> {
    let program = Program::load(path, content).map_err(GuestFailure::CannotStart)?;
    let mut guest = WasmGuest::new(&program, arguments, fuel::FUEL_PER_TURN)
        .map_err(|error| GuestFailure::CannotStart(error.to_string()))?;

    if has_files {
        guest.store.data_mut().system.add_files();
    }
    Ok(Box::new(guest))
}

struct WasmGuest {
    store: Store<Host>,
    memory: Memory,
    fuel_per_turn: u64,
    state: State,
}

enum State {
    /// Holds the entry point.
    New(TypedFunc<(), ()>),
    /// The program is inside a WASI call.
    Waiting(TypedResumableCallHostTrap<()>, Wait),
    Ended,
}

impl WasmGuest {
    fn new(program: &Program, arguments: &[String], fuel_per_turn: u64) -> Result<Self, Error> {
        let limits = StoreLimitsBuilder::new()
            .memory_size(MAX_MEMORY_MIB << 20)
            .table_elements(MAX_TABLE_ELEMENTS)
            .memories(1)
            .trap_on_grow_failure(true)
            .build();
        let host = Host {
            system: System::new(arguments, program.is_stripped_go),
            memory: None,
            limits,
            interrupt: None,
        };
        let mut store = Store::new(program.module.engine(), host);
        store.limiter(|host| &mut host.limits);

        let instance = program
            .linker
            .instantiate_and_start(&mut store, &program.module)?;
        let entry = instance.get_typed_func(&store, "_start").map_err(|_| {
            Error::new("the module exports no function `_start`: build a command, not a library")
        })?;
        let memory = instance
            .get_memory(&store, "memory")
            .ok_or_else(|| Error::new("the module exports no `memory`, which WASI requires"))?;
        store.data_mut().memory = Some(memory);

        Ok(WasmGuest {
            store,
            memory,
            fuel_per_turn,
            state: State::New(entry),
        })
    }

    /// Runs the program until it waits, and returns the deadline of the wait.
    fn run(&mut self) -> Result<Option<u64>, GuestFailure> {
        self.store
            .set_fuel(self.fuel_per_turn)
            .map_err(|error| describe_trap(&error))?;

        let outcome = match std::mem::replace(&mut self.state, State::Ended) {
            State::New(entry) => entry.call_resumable(&mut self.store, ()),
            State::Waiting(call, wait) => {
                let (bytes, host) = self.memory.data_and_store_mut(&mut self.store);
                let Some(errno) = host.system.finish_wait(&mut bytes.into(), &wait) else {
                    return Ok(self.suspend(call, wait));
                };
                call.resume(&mut self.store, &[Val::I32(errno)])
            }
            State::Ended => return Err(GuestFailure::Ended("has already ended".to_owned())),
        };

        match outcome.map_err(|error| describe_trap(&error))? {
            TypedResumableCall::Finished(()) => Err(describe_exit(0)),
            TypedResumableCall::OutOfFuel(_) => Err(GuestFailure::NeverIdle(format!(
                "{} WebAssembly calls and branches (about 10s of computation)",
                self.fuel_per_turn
            ))),
            TypedResumableCall::HostTrap(call) => match self.store.data_mut().interrupt.take() {
                Some(Interrupt::Wait(wait)) => Ok(self.suspend(call, wait)),
                Some(Interrupt::Exit(code)) => Err(describe_exit(code)),
                Some(Interrupt::Flood) => Err(GuestFailure::Flood),
                None => Err(describe_trap(call.host_error())),
            },
        }
    }

    /// Returns the deadline of the wait.
    fn suspend(&mut self, call: TypedResumableCallHostTrap<()>, wait: Wait) -> Option<u64> {
        let deadline = wait.deadline_ns();
        self.state = State::Waiting(call, wait);
        deadline
    }
}

impl Guest for WasmGuest {
    fn take_turn(
        &mut self,
        turn: &Turn<'_>,
        output: &mut Vec<Output>,
    ) -> Result<Option<u64>, GuestFailure> {
        self.store.data_mut().system.begin_turn(turn);
        let result = self.run();

        let stdio = &mut self.store.data_mut().system.stdio;
        if result.is_err() {
            stdio.end_last_log_line();
        }
        stdio.end_turn(output);

        result
    }
}

fn describe_exit(code: u32) -> GuestFailure {
    GuestFailure::Ended(format!("exited with the code {code}"))
}

fn describe_trap(error: &Error) -> GuestFailure {
    GuestFailure::Ended(match error.as_trap_code() {
        Some(TrapCode::GrowthOperationLimited) => {
            format!("exceeded the memory limit of {MAX_MEMORY_MIB} MiB")
        }
        _ => format!("stopped with a WebAssembly trap: {error}"),
    })
}
