//! Adapts the runtime of a Go program in memory, so that it reads stdin as it does natively.
//!
//! Go's scheduler polls stdin only if no goroutine can run. Natively the thread `sysmon` also polls
//! it, but WebAssembly has no threads. So a goroutine that yields in a loop starves the reader of
//! stdin on every WASI host. Two edits prevent this:
//!
//! * `runtime.Gosched` asks the host whether a message waits, and then polls as `sysmon` does.
//! * The goroutine of `signal.Notify`, which yields until a signal comes, returns at once. WASI
//!   has no signals.
//!
//! The edits follow Go's calling convention (`src/cmd/internal/obj/wasm/wasmobj.go`). The global 0
//! is the stack pointer. The caller pushes a return address of 8 bytes, and the callee pops it.
//! Arguments and results lie above the return address. The WebAssembly parameter is the block at
//! which the function resumes, and the result says whether it has switched goroutines.

use super::super::GuestFailure;
use super::binary::{
    self, CODE_SECTION, CUSTOM_SECTION, Code, IMPORT_SECTION, Reader, Section, find_section,
};
use crate::base::SimDuration;

/// `runtime.Gosched` reads this clock, which WASI lacks. A new import would renumber all functions.
pub(super) const GOSCHED_CLOCK: u32 = 0x676f;

/// Natively, Go preempts a goroutine after 10 ms. Here, one that polls the clock stops all others,
/// and after this time their silence would look like a fault of the program.
pub(super) const MAX_STARVATION: SimDuration = SimDuration::from_secs(1);

const STACK_POINTER: u32 = 0;
const RETURN_ADDRESS_SIZE: i32 = 8;
/// Has room for the argument and the results of `runtime.netpoll`.
const FRAME_SIZE: i32 = 64;

const FUNCTION_IMPORT: u8 = 0;
const FUNCTION_NAMES: u8 = 1;

#[derive(PartialEq, Eq)]
pub(super) enum Adaptation {
    NotGo,
    /// The linker has removed the names by which the edits find their functions.
    Stripped,
    Adapted(Vec<u8>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Language {
    Go,
    StrippedGo,
    Other,
}

impl Adaptation {
    pub(super) fn language(&self) -> Language {
        match self {
            Adaptation::NotGo => Language::Other,
            Adaptation::Stripped => Language::StrippedGo,
            Adaptation::Adapted(_) => Language::Go,
        }
    }
}

impl Language {
    pub(super) fn refuse_starvation(self) -> GuestFailure {
        let mut reason = format!(
            "has a goroutine that has spun for {MAX_STARVATION}, and WebAssembly cannot preempt it: \
             let the loop sleep or call `runtime.Gosched`"
        );
        if self == Language::StrippedGo {
            reason += "; for that call and for `signal.Notify`, build without -ldflags=-s";
        }

        GuestFailure::Refused(reason)
    }
}

pub(super) fn adapt(sections: &[Section<'_>]) -> Adaptation {
    if !is_produced_by_go(sections) {
        return Adaptation::NotGo;
    }

    edit_functions(sections).map_or(Adaptation::Stripped, Adaptation::Adapted)
}

fn is_produced_by_go(sections: &[Section<'_>]) -> bool {
    const COMPILER: &[u8] = b"Go cmd/compile";

    find_custom_section(sections, "producers").is_some_and(|producers| {
        producers
            .windows(COMPILER.len())
            .any(|window| window == COMPILER)
    })
}

fn edit_functions(sections: &[Section<'_>]) -> Option<Vec<u8>> {
    let imports = read_import_names(find_section(sections, IMPORT_SECTION)?)?;
    let names = read_function_names(find_custom_section(sections, "name")?)?;
    let find_function = |wanted: &str| {
        let (index, _) = names.iter().find(|(_, name)| *name == wanted.as_bytes())?;
        Some(*index)
    };

    let clock_time_get = imports.iter().position(|name| name == b"clock_time_get")?;
    let poll_stdin = build_poll_of_stdin(
        clock_time_get as u32,
        find_function("runtime.netpoll")?,
        find_function("runtime.injectglist")?,
    );
    let mut prologues = vec![(find_function("runtime.gosched_m")?, poll_stdin)];

    // `signal.Stop` calls the second function, which waits for the first.
    for name in ["os_signal.loop", "os_signal.signalWaitUntilIdle"] {
        if let Some(function) = find_function(name) {
            prologues.push((function, build_return()));
        }
    }

    let code = find_section(sections, CODE_SECTION)?;
    let code = insert_prologues(code, imports.len() as u32, &prologues)?;

    let mut sections = sections.to_vec();
    for section in &mut sections {
        if section.id == CODE_SECTION {
            section.content = &code;
        }
    }
    Some(binary::write_module(&sections))
}

/// Builds `if host.messageWaits() { list, _ := netpoll(0); injectglist(&list) }`.
///
/// `gosched_m` runs on the stack of the scheduler, where no call switches goroutines, and which the
/// garbage collector does not scan. So the frame needs no metadata and no real return address.
fn build_poll_of_stdin(clock_time_get: u32, netpoll: u32, injectglist: u32) -> Code {
    const ARGUMENT: u32 = 8;
    const FIRST_RESULT: i32 = 16;
    let mut code = Code::default();

    code.i32_const(GOSCHED_CLOCK as i32)
        .i64_const(0)
        .i32_const(0);
    code.call(clock_time_get).if_();
    move_stack_pointer(&mut code, -FRAME_SIZE);

    move_stack_pointer(&mut code, -RETURN_ADDRESS_SIZE);
    code.global_get(STACK_POINTER).i64_const(0);
    code.i64_store(ARGUMENT);
    code.i32_const(0).call(netpoll).drop();

    move_stack_pointer(&mut code, -RETURN_ADDRESS_SIZE);
    code.global_get(STACK_POINTER);
    code.global_get(STACK_POINTER).i32_const(FIRST_RESULT);
    code.i32_add().i64_extend_i32_u().i64_store(ARGUMENT);
    code.i32_const(0).call(injectglist).drop();

    move_stack_pointer(&mut code, FRAME_SIZE);
    code.end();

    code
}

fn build_return() -> Code {
    let mut code = Code::default();

    move_stack_pointer(&mut code, RETURN_ADDRESS_SIZE);
    code.i32_const(0).return_();

    code
}

fn move_stack_pointer(code: &mut Code, distance: i32) {
    code.global_get(STACK_POINTER).i32_const(distance).i32_add();
    code.global_set(STACK_POINTER);
}

/// Returns the code section with each prologue before the instructions of its function.
fn insert_prologues(code: &[u8], import_count: u32, prologues: &[(u32, Code)]) -> Option<Vec<u8>> {
    binary::edit_functions(code, |position, body| {
        let function = import_count.checked_add(position)?;
        let Some((_, prologue)) = prologues.iter().find(|(index, _)| *index == function) else {
            return Some(body.to_vec());
        };

        let instructions = skip_locals(body)?;
        let locals = &body[..body.len() - instructions.len()];
        Some([locals, &prologue.0, instructions].concat())
    })
}

fn skip_locals(body: &[u8]) -> Option<&[u8]> {
    let mut reader = Reader(body);
    for _ in 0..reader.read_number()? {
        let _count = reader.read_number()?;
        let _type = reader.read_byte()?;
    }

    Some(reader.0)
}

/// Go imports only functions, so the position of a name is the index of its function.
fn read_import_names(section: &[u8]) -> Option<Vec<&[u8]>> {
    let mut reader = Reader(section);
    let mut names = Vec::new();

    for _ in 0..reader.read_number()? {
        let _module = reader.read_sized()?;
        names.push(reader.read_sized()?);

        if reader.read_byte()? != FUNCTION_IMPORT {
            return None;
        }
        let _signature = reader.read_number()?;
    }

    Some(names)
}

/// Returns the index and the name of each function.
fn read_function_names(section: &[u8]) -> Option<Vec<(u32, &[u8])>> {
    let subsections = Reader(section).read_sections()?;
    let mut reader = Reader(find_section(&subsections, FUNCTION_NAMES)?);
    let mut names = Vec::new();

    for _ in 0..reader.read_number()? {
        let index = reader.read_number()?;
        let name = reader.read_sized()?;
        names.push((index, name));
    }

    Some(names)
}

fn find_custom_section<'a>(sections: &[Section<'a>], name: &str) -> Option<&'a [u8]> {
    for section in sections {
        let mut reader = Reader(section.content);
        if section.id == CUSTOM_SECTION && reader.read_sized()? == name.as_bytes() {
            return Some(reader.0);
        }
    }

    None
}
