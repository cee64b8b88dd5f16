//! Fuel measures the work of a program, and ends an endless loop at the same point in every run.
//!
//! The module counts its fuel itself, in a global that this file adds. The waits of a program that
//! polls depend on the count, so each price here is part of the digests. An engine's own fuel would
//! change with its version.
//!
//! | work | fuel |
//! | --- | --- |
//! | a call | 1, and 1 for each 8 locals or a part of them |
//! | an iteration of a loop, or a branch of an `if` | 1 |
//! | 64 bytes that are copied, filled or added to the memory | 1 |

use wasmparser::{BinaryReader, FunctionBody, Operator};

use super::binary::{
    self, CODE_SECTION, Code, EXPORT_SECTION, GLOBAL_SECTION, Reader, Section, find_section,
};
use super::jumps::JumpFinder;

/// The detection of polling counts this much work as a second. Compiled Go is about ten times faster.
const FUEL_PER_SECOND: u64 = 20_000_000;

pub(super) const FUEL_PER_TURN: u64 = 10 * FUEL_PER_SECOND;
pub(super) const FUEL_PER_MILLISECOND: u64 = FUEL_PER_SECOND / 1_000;

/// The name of the exported `i64` with the fuel that the turn has left. Below 0, the module traps.
pub(super) const EXPORT: &str = "atropos.fuel";

const BYTES_PER_FUEL: i32 = 64;
const BYTES_PER_PAGE: i32 = 65_536;
const LOCALS_PER_FUEL: u32 = 8;

/// Returns `None` for a malformed module, and for one without code or exports.
pub(super) fn add_meter(module: &[u8]) -> Option<Vec<u8>> {
    const MUTABLE_I64: &[u8] = b"\x7e\x01\x42\x00\x0b";
    const MUTABLE_I32: &[u8] = b"\x7f\x01\x41\x00\x0b";
    const GLOBAL_EXPORT: u8 = 3;

    let mut sections = Reader(&module[binary::HEADER.len()..]).read_sections()?;

    // A module that imports a global cannot start, so the own globals are all.
    let globals = find_section(&sections, GLOBAL_SECTION).unwrap_or(&[0]);
    let fuel = Reader(globals).read_number()?;
    let meter = Meter {
        fuel,
        size: fuel.checked_add(1)?,
    };
    let globals = binary::extend_list(globals, &[MUTABLE_I64, MUTABLE_I32])?;

    let mut export = Vec::new();
    binary::write_sized(&mut export, EXPORT.as_bytes());
    export.push(GLOBAL_EXPORT);
    binary::write_number(&mut export, fuel);
    let exports = binary::extend_list(find_section(&sections, EXPORT_SECTION)?, &[&export])?;

    let code = find_section(&sections, CODE_SECTION)?;
    let code = binary::edit_functions(code, |_, body| meter.edit_function(body).ok())?;

    sections.retain(|section| section.id != GLOBAL_SECTION);
    let mut edited = Vec::new();
    for Section { id, content } in sections {
        match id {
            EXPORT_SECTION => edited.extend([(GLOBAL_SECTION, &globals[..]), (id, &exports)]),
            CODE_SECTION => edited.push((id, &code)),
            _ => edited.push((id, content)),
        }
    }

    let edited = edited
        .into_iter()
        .map(|(id, content)| Section { id, content });
    Some(binary::write_module(&Vec::from_iter(edited)))
}

/// The indices of two globals.
struct Meter {
    fuel: u32,
    /// Holds the last operand of an instruction, because WebAssembly cannot duplicate it.
    size: u32,
}

impl Meter {
    fn edit_function(&self, body: &[u8]) -> wasmparser::Result<Vec<u8>> {
        let function = FunctionBody::new(BinaryReader::new(body, 0));
        let mut operators = function.get_operators_reader()?;

        let mut locals = 0u32;
        for group in function.get_locals_reader()? {
            locals = locals.saturating_add(group?.0);
        }

        let mut copied = operators.original_position() as usize;
        let mut code = Code(body[..copied].to_vec());
        self.charge(&mut code, 1 + locals.div_ceil(LOCALS_PER_FUEL));
        self.check(&mut code);

        let mut jumps = JumpFinder::default();
        while !operators.eof() {
            let start = operators.original_position() as usize;
            let operator = operators.read()?;
            let end = operators.original_position() as usize;

            match (jumps.follow(&operator), operator) {
                // The jump costs as much as the iteration that it saves.
                (Some(depth), _) => {
                    self.charge(code.push(&body[copied..start]), 1);
                    code.br(depth);
                }
                (
                    _,
                    Operator::MemoryCopy { .. }
                    | Operator::MemoryFill { .. }
                    | Operator::MemoryInit { .. },
                ) => {
                    self.charge_for_size(code.push(&body[copied..start]), 1);
                    code.push(&body[start..end]);
                }
                (_, Operator::MemoryGrow { .. }) => {
                    self.charge_for_size(code.push(&body[copied..start]), BYTES_PER_PAGE);
                    code.push(&body[start..end]);
                }
                (_, Operator::If { .. } | Operator::Else) => {
                    self.charge(code.push(&body[copied..end]), 1);
                }
                // Only calls and loops repeat code, so only they need a check.
                (_, Operator::Loop { .. }) => {
                    self.charge(code.push(&body[copied..end]), 1);
                    self.check(&mut code);
                }
                _ => continue,
            }
            copied = end;
        }

        code.push(&body[copied..]);
        Ok(code.0)
    }

    fn charge(&self, code: &mut Code, price: u32) {
        code.global_get(self.fuel).i64_const(price as i32).i64_sub();
        code.global_set(self.fuel);
    }

    /// The size is on top of the stack, and stays there.
    fn charge_for_size(&self, code: &mut Code, bytes_per_unit: i32) {
        code.global_set(self.size).global_get(self.fuel);

        code.global_get(self.size).i64_extend_i32_u();
        code.i64_const(bytes_per_unit).i64_mul();
        code.i64_const(BYTES_PER_FUEL).i64_div_u();

        code.i64_sub().global_set(self.fuel).global_get(self.size);
    }

    fn check(&self, code: &mut Code) {
        code.global_get(self.fuel).i64_const(0).i64_lt_s();
        code.if_().unreachable().end();
    }
}
