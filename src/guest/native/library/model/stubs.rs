//! The machine code that counts the calls of a function.

use alloc::vec::Vec;

use crate::wire::image::Hook;

pub(crate) const STUB_BYTES: usize = 64;

/// Returns `jmp to`, for the address `from`.
pub(crate) fn assemble_jump(from: usize, to: usize) -> Vec<u8> {
    let mut code = Vec::new();
    append(&mut code, from, &[0xe9], to, &[]);
    code
}

/// The stub subtracts the weight from the counter, traps unless that stays positive, and then does what
/// the jump to it has replaced. The function begins with it, so the flags are free.
pub(crate) fn assemble_stub(hook: &Hook, shift: usize, [stub, counter]: [usize; 2]) -> Vec<u8> {
    let mut code = Vec::new();

    // `sub qword ptr [counter], weight`, `jg` over one byte, and `hlt`.
    let weight = hook.weight.to_le_bytes();
    append(&mut code, stub, &[0x48, 0x81, 0x2d], counter, &weight);
    code.extend([0x7f, 0x01, 0xf4]);

    code.extend(&hook.code);
    if hook.branch != 0 {
        // `jbe`
        append(
            &mut code,
            stub,
            &[0x0f, 0x86],
            hook.branch as usize + shift,
            &[],
        );
    }

    append(&mut code, stub, &[0xe9], hook.next as usize + shift, &[]);
    assert!(code.len() <= STUB_BYTES);
    code
}

/// Appends an instruction whose operand is the distance from its end to `target`.
fn append(code: &mut Vec<u8>, start: usize, operation: &[u8], target: usize, constant: &[u8]) {
    let end = start + code.len() + operation.len() + size_of::<i32>() + constant.len();
    let distance = target.wrapping_sub(end) as i32;

    code.extend(operation);
    code.extend(distance.to_le_bytes());
    code.extend(constant);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes are those of the GNU assembler.
    #[test]
    fn stub_continues_at_both_ways_out_of_the_check_of_the_stack() {
        let hook = Hook {
            address: 0x100,
            code: [0x49, 0x3b, 0x66, 0x10].into(),
            branch: 0x150,
            next: 0x106,
            weight: 16,
        };

        let expected: [&[u8]; 5] = [
            &[0x48, 0x81, 0x2d, 0xf5, 0x0f, 0, 0, 0x10, 0, 0, 0],
            &[0x7f, 0x01, 0xf4],
            &[0x49, 0x3b, 0x66, 0x10],
            &[0x0f, 0x86, 0x38, 0x21, 0, 0],
            &[0xe9, 0xe9, 0x20, 0, 0],
        ];
        assert_eq!(assemble_stub(&hook, 0x2000, [0, 0x1000]), expected.concat());
        assert_eq!(assemble_jump(0x2100, 0), [0xe9, 0xfb, 0xde, 0xff, 0xff]);
    }
}
