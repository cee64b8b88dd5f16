//! Decodes what a search must know of an instruction of x86-64 (Intel's manual, volume 2, chapter 2 and
//! appendix A).
//!
//! Most values that an instruction stores come from registers, so the registers show whether they
//! repeat. Only a few instructions compute on memory, or copy it. None of them has a VEX or EVEX prefix.

/// The longest instruction has 15 bytes.
pub(super) type Code = [u8; 16];

pub(super) const RSP: usize = 4;
const RBP: usize = 5;
const RSI: usize = 6;

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Registers {
    pub(super) next_instruction: u64,
    /// In the order of their numbers: `rax`, `rcx`, `rdx`, `rbx`, `rsp`, `rbp`, `rsi`, `rdi`, `r8` and so on.
    pub(super) general: [u64; 16],
    pub(super) flags: u64,
    /// The bases of `fs` and `gs`.
    pub(super) segments: [u64; 2],
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Effect {
    /// The registers before and after it show all that the instruction does.
    Visible,
    /// It stores a value that depends on at most 8 bytes at this address.
    Reads(u64),
    /// It enters the kernel, or would show the program that it is being stepped.
    Unsteppable,
}

#[derive(Default)]
struct Prefixes {
    rex: u8,
    has_short_operand: bool,
    has_short_address: bool,
    segment_base: u64,
}

pub(super) fn find_effect(code: &Code, registers: &Registers) -> Effect {
    decode(code, registers).unwrap_or(Effect::Unsteppable)
}

fn decode(code: &Code, registers: &Registers) -> Option<Effect> {
    let (prefixes, rest) = split_prefixes(code, registers)?;

    // The operand, and the bytes of the constant that follows it.
    let (operand, constant_bytes) = match rest {
        // `syscall`, `sysenter`, `pushf`, `popf` and the interrupts.
        [0x0f, 0x05 | 0x34, ..] | [0x9c | 0x9d | 0xcc | 0xcd | 0xcf | 0xf1, ..] => return None,
        // `movs` and `pop`.
        [0xa4 | 0xa5, ..] => return Some(Effect::Reads(prefixes.locate(registers.general[RSI]))),
        [0x8f, ..] => return Some(Effect::Reads(registers.general[RSP])),

        // From `add` to `xor`.
        [opcode @ 0x00..=0x31, operand @ ..] if opcode & 0b110 == 0 => (operand, 0),
        [0x81, operand @ ..] if prefixes.has_short_operand && prefixes.rex & 8 == 0 => (operand, 2),
        [0x81, operand @ ..] => (operand, 4),
        [0x80 | 0x83, operand @ ..] => (operand, 1),
        // Shifts, and changes of one bit.
        [0xc0 | 0xc1, operand @ ..] | [0x0f, 0xa4 | 0xac | 0xba, operand @ ..] => (operand, 1),
        [0xd0..=0xd3, operand @ ..] | [0x0f, 0xa5 | 0xad, operand @ ..] => (operand, 0),
        // `not` and `neg`. The other instructions of their group store nothing.
        [0xf6 | 0xf7, operand @ ..] if operand.first()? & 0x30 == 0x10 => (operand, 0),
        // `inc`, `dec` and `push`.
        [0xfe | 0xff, operand @ ..] => (operand, 0),
        _ => return Some(Effect::Visible),
    };

    let end_of_instruction = |operand_bytes: usize| {
        let bytes = code.len() - operand.len() + operand_bytes + constant_bytes;
        registers.next_instruction.wrapping_add(bytes as u64)
    };

    if operand.first()? >> 6 == 0b11 {
        return Some(Effect::Visible);
    }
    let offset = calculate_offset(operand, prefixes.rex, registers, end_of_instruction)?;
    Some(Effect::Reads(prefixes.locate(offset)))
}

fn split_prefixes<'a>(code: &'a Code, registers: &Registers) -> Option<(Prefixes, &'a [u8])> {
    let mut prefixes = Prefixes::default();

    for (index, &byte) in code.iter().enumerate() {
        match byte {
            0x40..=0x4f => prefixes.rex = byte,
            0x64 | 0x65 => prefixes.segment_base = registers.segments[usize::from(byte & 1)],
            0x66 => prefixes.has_short_operand = true,
            0x67 => prefixes.has_short_address = true,
            0x26 | 0x2e | 0x36 | 0x3e | 0xf0 | 0xf2 | 0xf3 => {}
            _ => return Some((prefixes, &code[index..])),
        }
    }
    None
}

/// `operand` begins with the byte ModRM, and is in memory.
fn calculate_offset(
    operand: &[u8],
    rex: u8,
    registers: &Registers,
    end_of_instruction: impl Fn(usize) -> u64,
) -> Option<u64> {
    let (&first, mut rest) = operand.split_first()?;
    let (mode, mut base) = (first >> 6, usize::from(first & 7));
    let extend = |number: usize, bit: u8| number + if rex & bit == 0 { 0 } else { 8 };

    // The number of `rsp` announces a byte with a scale, an index and a base.
    let has_index_byte = base == RSP;
    let mut offset = 0;
    if has_index_byte {
        let (&second, after) = rest.split_first()?;
        (base, rest) = (usize::from(second & 7), after);

        let index = extend(usize::from(second >> 3 & 7), 2);
        if index != RSP {
            offset = registers.general[index] << (second >> 6);
        }
    }

    let long_displacement = || Some(i64::from(i32::from_le_bytes(*rest.first_chunk()?)));
    let own_base = registers.general[extend(base, 1)];
    let (start, displacement) = match (mode, base) {
        (0, RBP) if has_index_byte => (0, long_displacement()?),
        (0, RBP) => (end_of_instruction(5), long_displacement()?),
        (0, _) => (own_base, 0),
        (1, _) => (own_base, i64::from(rest.first()?.cast_signed())),
        _ => (own_base, long_displacement()?),
    };

    Some(start.wrapping_add(offset).wrapping_add_signed(displacement))
}

impl Prefixes {
    fn locate(&self, offset: u64) -> u64 {
        let mask = match self.has_short_address {
            true => u32::MAX.into(),
            false => u64::MAX,
        };
        self.segment_base.wrapping_add(offset & mask)
    }
}

#[cfg(test)]
mod tests {
    use super::Effect::{Reads, Unsteppable, Visible};
    use super::*;

    /// The bytes are those of the GNU assembler. The register with the number N holds N + 1 thousand.
    #[test]
    fn instructions_that_compute_on_memory_name_their_operand() {
        let registers = Registers {
            next_instruction: 500_000,
            general: std::array::from_fn(|number| 1_000 * (number as u64 + 1)),
            flags: 0,
            segments: [70_000, 80_000],
        };

        for (text, bytes, effect) in [
            ("incl (%rax)", "ff 00", Reads(1_000)),
            ("lock decq -8(%rbp)", "f0 48 ff 4d f8", Reads(5_992)),
            ("addq $1, 16(%rsp)", "48 83 44 24 10 01", Reads(5_016)),
            (
                "add %eax, 300(%r12,%r9,4)",
                "43 01 84 8c 2c 01 00 00",
                Reads(53_300),
            ),
            ("sub %al, (%r13)", "41 28 45 00", Reads(14_000)),
            ("incl 8(,%r12,2)", "42 ff 04 65 08 00 00 00", Reads(26_008)),
            ("addl $1, 100(%rip)", "83 05 64 00 00 00 01", Reads(500_107)),
            (
                "addl $999, 100(%rip)",
                "81 05 64 00 00 00 e7 03 00 00",
                Reads(500_110),
            ),
            (
                "addw $999, 100(%rip)",
                "66 81 05 64 00 00 00 e7 03",
                Reads(500_109),
            ),
            ("incq %fs:-16", "64 48 ff 04 25 f0 ff ff ff", Reads(69_984)),
            ("notl (%ebx)", "67 f7 13", Reads(4_000)),
            ("shld $3, %eax, (%rcx)", "0f a4 01 03", Reads(2_000)),
            ("rep movsb", "f3 a4", Reads(7_000)),
            ("pop (%rax)", "8f 00", Reads(5_000)),
            ("inc %eax", "ff c0", Visible),
            ("add (%rax), %ecx", "03 08", Visible),
            ("cmp %ecx, (%rax)", "39 08", Visible),
            ("testb $1, (%rax)", "f6 00 01", Visible),
            ("pause", "f3 90", Visible),
            ("syscall", "0f 05", Unsteppable),
            ("pushf", "9c", Unsteppable),
        ] {
            let mut code = Code::default();
            for (place, byte) in code.iter_mut().zip(bytes.split(' ')) {
                *place = u8::from_str_radix(byte, 16).unwrap();
            }
            assert_eq!(find_effect(&code, &registers), effect, "{text}");
        }
    }
}
