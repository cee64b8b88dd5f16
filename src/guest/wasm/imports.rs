//! Connects the imports of a module to the [`System`] of its instance.

use wasmi::{Caller, Error, ExternType, ImportType, Linker, Module, StoreLimits, Val, ValType};

use super::memory::Memory;
use super::system::{CallError, CallResult, Errno, Interrupt, System};

pub(super) const WASI: &str = "wasi_snapshot_preview1";

/// The state of an instance outside of its linear memory.
pub(super) struct Host {
    pub(super) system: System,
    /// Set as soon as the instance exists.
    pub(super) memory: Option<wasmi::Memory>,
    pub(super) limits: StoreLimits,
    /// The reason why the last WASI call has stopped the interpreter.
    pub(super) interrupt: Option<Interrupt>,
}

/// Defines each import of the module, or says why an import cannot exist.
pub(super) fn link(module: &Module) -> Result<Linker<Host>, Error> {
    let mut linker = Linker::new(module.engine());
    linker.allow_shadowing(true);

    for import in module.imports() {
        define_as_unsupported(&mut linker, &import)?;
    }
    define_supported_calls(&mut linker)?;

    Ok(linker)
}

fn define_as_unsupported(linker: &mut Linker<Host>, import: &ImportType) -> Result<(), Error> {
    let name = import.name();
    let signature = match (import.module(), import.ty()) {
        (WASI, ExternType::Func(signature)) => signature,
        ("gojs" | "go", _) => {
            return Err(Error::new(
                "the module is built for JavaScript: build it with GOOS=wasip1 GOARCH=wasm",
            ));
        }
        (module, _) => {
            return Err(Error::new(format!(
                "the module imports `{name}` from `{module}`, but only the functions of `{WASI}` \
                 are available"
            )));
        }
    };

    let returns_errno = signature.results() == [ValType::I32];
    linker.func_new(WASI, name, signature.clone(), move |_, _, results| {
        if returns_errno {
            results[0] = Val::I32(Errno::NotSupported as i32);
        }
        Ok(())
    })?;

    Ok(())
}

fn define_supported_calls(linker: &mut Linker<Host>) -> Result<(), Error> {
    // Each call is the method of `System` with the same name.
    macro_rules! define {
        ($($name:ident($($parameter:ident: $type:ty),*);)+) => {$(
            let function = |caller: Caller<'_, Host>, $($parameter: $type),*| {
                call(caller, |system, memory| system.$name(memory, $($parameter),*))
            };
            linker.func_wrap(WASI, stringify!($name), function)?;
        )+};
    }

    define! {
        args_get(pointers: u32, buffer: u32);
        args_sizes_get(count_out: u32, size_out: u32);
        clock_res_get(id: u32, resolution_out: u32);
        clock_time_get(id: u32, precision: u64, time_out: u32);
        environ_get(pointers: u32, buffer: u32);
        environ_sizes_get(count_out: u32, size_out: u32);
        fd_close(fd: u32);
        fd_fdstat_get(fd: u32, stat_out: u32);
        fd_fdstat_set_flags(fd: u32, flags: u32);
        fd_filestat_get(fd: u32, stat_out: u32);
        fd_prestat_get(fd: u32, stat_out: u32);
        fd_read(fd: u32, vectors: u32, vector_count: u32, size_out: u32);
        fd_write(fd: u32, vectors: u32, vector_count: u32, size_out: u32);
        poll_oneoff(subscriptions: u32, events_out: u32, count: u32, count_out: u32);
        random_get(buffer: u32, size: u32);
        sched_yield();
    }

    // Each call is the method of `Files` with the same name.
    macro_rules! define_for_files {
        ($($name:ident($($parameter:ident: $type:ty),*);)+) => {$(
            let function = |caller: Caller<'_, Host>, $($parameter: $type),*| {
                call(caller, |system, memory| {
                    let files = system.files.as_mut().ok_or(Errno::NotSupported)?;
                    files.$name(memory, $($parameter),*)
                })
            };
            linker.func_wrap(WASI, stringify!($name), function)?;
        )+};
    }

    define_for_files! {
        fd_filestat_set_size(fd: u32, size: u64);
        fd_pread(fd: u32, vectors: u32, vector_count: u32, position: u64, size_out: u32);
        fd_prestat_dir_name(fd: u32, name_out: u32, size: u32);
        fd_pwrite(fd: u32, vectors: u32, vector_count: u32, position: u64, size_out: u32);
        fd_seek(fd: u32, offset: i64, whence: u32, position_out: u32);
        fd_sync(fd: u32);
        path_create_directory(folder: u32, path: u32, size: u32);
        path_filestat_get(folder: u32, lookup: u32, path: u32, size: u32, stat_out: u32);
        path_open(
            folder: u32, lookup: u32, path: u32, size: u32, open_flags: u32, rights: u64,
            inherited_rights: u64, flags: u32, fd_out: u32
        );
        path_rename(old_folder: u32, old: u32, old_size: u32, new_folder: u32, new: u32, new_size: u32);
        path_unlink_file(folder: u32, path: u32, size: u32);
    }

    // The only call without a result.
    linker.func_wrap(WASI, "proc_exit", |caller: Caller<'_, Host>, code: u32| {
        call(caller, |_, _| Err(Interrupt::Exit(code).into())).map(|_| ())
    })?;

    Ok(())
}

/// Runs a WASI call, and returns its error number. An [`Error`] suspends the interpreter.
fn call(
    mut caller: Caller<'_, Host>,
    body: impl FnOnce(&mut System, &mut Memory<'_>) -> CallResult,
) -> Result<i32, Error> {
    let fuel = caller.get_fuel()?;
    let Some(memory) = caller.data().memory else {
        return Ok(Errno::BadAddress as i32);
    };
    let (bytes, host) = memory.data_and_store_mut(&mut caller);

    host.system.fuel = fuel;
    let result = match body(&mut host.system, &mut bytes.into()) {
        Ok(()) => Ok(0),
        Err(CallError::Errno(errno)) => Ok(errno as i32),
        Err(CallError::Interrupt(interrupt)) => {
            host.interrupt = Some(interrupt);
            Err(Error::new("interrupted"))
        }
    };

    let fuel = host.system.fuel;
    caller.set_fuel(fuel)?;

    result
}
