//! SHA-256 (FIPS 180-4), so that a reader without atropos can verify a file with `sha256sum`.

use std::io::{self, Read};

const BLOCK_BYTES: usize = 64;

/// Returns the hash in hexadecimal digits.
pub(super) fn hash_with_sha256(mut input: impl Read) -> io::Result<String> {
    const READ_BYTES: usize = 1_024 * BLOCK_BYTES;

    // §4.2.2 and §5.3.3 derive the constants from the first primes.
    let is_prime = |number: &u128| (2..*number).all(|divisor| !number.is_multiple_of(divisor));
    let primes = Vec::from_iter((2..=311).filter(is_prime));
    let constants: [u32; 64] = std::array::from_fn(|i| find_fraction_of_root(primes[i], 3));
    let mut state: [u32; 8] = std::array::from_fn(|i| find_fraction_of_root(primes[i], 2));

    let mut length = 0;
    let mut is_last = false;
    while !is_last {
        let mut bytes = Vec::new();
        length += (&mut input)
            .take(READ_BYTES as u64)
            .read_to_end(&mut bytes)? as u64;

        // §5.1.1
        is_last = bytes.len() < READ_BYTES;
        if is_last {
            bytes.push(0x80);
            bytes.resize((bytes.len() + 8).next_multiple_of(BLOCK_BYTES) - 8, 0);
            bytes.extend((8 * length).to_be_bytes());
        }

        for block in bytes.as_chunks().0 {
            add_block(&mut state, block, &constants);
        }
    }

    Ok(state.map(|word| format!("{word:08x}")).concat())
}

/// Returns the first 32 bits after the point.
fn find_fraction_of_root(number: u128, degree: u32) -> u32 {
    let mut root: u128 = 0;
    for bit in (0..36).rev() {
        if (root | 1 << bit).pow(degree) <= number << (32 * degree) {
            root |= 1 << bit;
        }
    }
    root as u32
}

/// §6.2.2, with its letters.
fn add_block(state: &mut [u32; 8], block: &[u8; BLOCK_BYTES], constants: &[u32; 64]) {
    let mut words = [0; 64];
    for (word, bytes) in words.iter_mut().zip(block.as_chunks().0) {
        *word = u32::from_be_bytes(*bytes);
    }

    for t in 16..64 {
        let (early, late) = (words[t - 15], words[t - 2]);
        words[t] = words[t - 16]
            .wrapping_add(early.rotate_right(7) ^ early.rotate_right(18) ^ early >> 3)
            .wrapping_add(words[t - 7])
            .wrapping_add(late.rotate_right(17) ^ late.rotate_right(19) ^ late >> 10);
    }

    let mut variables = *state;
    for t in 0..64 {
        let [a, b, c, d, e, f, g, h] = variables;
        let t1 = h
            .wrapping_add(e.rotate_right(6) ^ e.rotate_right(11) ^ e.rotate_right(25))
            .wrapping_add((e & f) ^ (!e & g))
            .wrapping_add(constants[t])
            .wrapping_add(words[t]);
        let t2 = (a.rotate_right(2) ^ a.rotate_right(13) ^ a.rotate_right(22))
            .wrapping_add((a & b) ^ (a & c) ^ (b & c));
        variables = [t1.wrapping_add(t2), a, b, c, d.wrapping_add(t1), e, f, g];
    }

    for (word, variable) in state.iter_mut().zip(variables) {
        *word = word.wrapping_add(variable);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `sha256sum` has printed the hashes. The lengths lie around those of a block and of a read.
    #[test]
    fn hashes_are_those_of_sha256sum() {
        let cases = [
            (
                0,
                "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
            ),
            (
                55,
                "9f4390f8d30c2dd92ec9f095b65e2b9ae9b0a925a5258e241c9f1e910f734318",
            ),
            (
                56,
                "b35439a4ac6f0948b6d6f9e3c6af0f5f590ce20f1bde7090ef7970686ec6738a",
            ),
            (
                65_536,
                "bf718b6f653bebc184e1479f1935b8da974d701b893afcf49e701f3e2f9f9c5a",
            ),
            (
                65_537,
                "008ffc88d3c96a9f307524eb361e47c5222a887fc45fa0c1fb8d429c5c23b430",
            ),
        ];

        for (length, expected) in cases {
            let hash = hash_with_sha256(io::repeat(b'a').take(length)).unwrap();
            assert_eq!(hash, expected, "{length}");
        }
    }
}
