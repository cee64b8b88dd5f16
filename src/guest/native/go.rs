//! Finds the functions of Go's runtime that `library/go.rs` hooks.
//!
//! Even a stripped executable has a table of all functions (`runtime/symtab.go` of Go). With a table or a
//! function of an unknown form, the program runs without that hook.

use super::elf::{Elf, Section, read_number, read_text};
use crate::guest::wire::image::{Hook, MARKS_MONITOR};

/// Each weight is about the time from one call to the next, in steps of 20 ns.
const FUNCTIONS: [(&str, u32); 9] = [
    ("runtime.selectnbrecv", 1),
    ("runtime.selectgo", 4),
    ("runtime.mapiterinit", 4),
    ("runtime.mapIterStart", 4),
    // Runs a goroutine.
    ("runtime.execute", 16),
    // Takes a page for many small objects.
    ("runtime.(*mcache).refill", 64),
    // The runtime itself calls these in loops while it waits for another thread.
    ("runtime.sweepone", 64),
    ("runtime.pidleget", 16),
    ("runtime.sysmon", MARKS_MONITOR),
];

/// Go 1.13 inlines `pidleget`. Its idle threads can take and return a processor until another thread
/// runs, and do that far more often than those of later releases. So this counts as a long step.
const SUBSTITUTE_OF_PIDLEGET: (&str, u32) = ("runtime.pidleput", 1_024);

/// The runtime comes before the other packages, and has fewer functions.
const MAX_FUNCTIONS: u64 = 8_192;

/// The table begins with a mark of its format, then with these bytes on x86-64.
const AFTER_MARK: [u8; 7] = [0xff, 0xff, 0xff, 0, 0, 1, 8];
const GO_1_2: u8 = 0xfb;
const GO_1_16: u8 = 0xfa;
const GO_1_18: u8 = 0xf0;
const GO_1_20: u8 = 0xf1;

struct Function<'a> {
    name: &'a [u8],
    /// From Go 1.18 on, it counts from the first function.
    address: u64,
}

/// Returns `None` for a program in another language.
pub(super) fn find_hooks(elf: &Elf) -> Option<Vec<Hook>> {
    let sections = elf.list_sections()?;
    let table = read_table(elf, &sections)?;
    let functions = list_functions(&table)?;

    let start = match table[0] {
        GO_1_2 | GO_1_16 => 0,
        _ => find_first_function(elf, &sections, &functions)?,
    };

    let find_hook = |(name, weight): (&str, u32)| {
        let function = functions.iter().find(|one| one.name == name.as_bytes())?;
        let address = start.checked_add(function.address)?;
        create_hook(address, &elf.read_at_address(address, 16)?, weight)
    };

    let lacks_pidleget = functions.iter().all(|one| one.name != b"runtime.pidleget");
    let substitute = lacks_pidleget.then_some(SUBSTITUTE_OF_PIDLEGET);

    let wanted = FUNCTIONS.into_iter().chain(substitute);
    Some(wanted.filter_map(find_hook).collect())
}

/// The linker of C puts the table of a position-independent executable among other data.
fn read_table(elf: &Elf, sections: &[Section]) -> Option<Vec<u8>> {
    let find = |ending: &str| {
        sections
            .iter()
            .find(|one| one.name.ends_with(ending.as_bytes()))
    };
    let section = find(".gopclntab").or_else(|| find(".go.buildinfo").and(find(".data.rel.ro")))?;
    let mut bytes = elf.read(section.offset, section.size)?;

    let is_start = |word: &[u8; 8]| {
        [GO_1_2, GO_1_16, GO_1_18, GO_1_20].contains(&word[0]) && word[1..] == AFTER_MARK
    };
    let (words, _) = bytes.as_chunks();
    let start = 8 * words.iter().position(is_start)?;
    Some(bytes.split_off(start))
}

fn list_functions(table: &[u8]) -> Option<Vec<Function<'_>>> {
    let read = |offset: u64, size: u64| {
        let rest = table.get(usize::try_from(offset).ok()?..)?;
        Some(read_number(rest.get(..size as usize)?))
    };

    // The offsets of the list, of the records to which it points, and of the names, and the size of an address.
    let (list, records, names, size) = match table[0] {
        GO_1_2 => (16, 0, 0, 8),
        GO_1_16 => (read(56, 8)?, read(56, 8)?, read(24, 8)?, 8),
        _ => (read(64, 8)?, read(64, 8)?, read(32, 8)?, 4),
    };

    let read_function = |index: u64| {
        let entry = list.checked_add(index * 2 * size)?;
        let address = read(entry, size)?;
        let record = records.checked_add(read(entry + size, size)?)?;
        let name = names.checked_add(read(record.checked_add(size)?, 4)?)?;

        Some(Function {
            name: read_text(table, name)?,
            address,
        })
    };
    (0..read(8, 8)?.min(MAX_FUNCTIONS))
        .map(read_function)
        .collect()
}

/// Code in C can precede it, and not each table has its address. But Go fills the gaps between its
/// functions with `int3`, so only one start fits nearly all of them.
fn find_first_function(elf: &Elf, sections: &[Section], functions: &[Function<'_>]) -> Option<u64> {
    const INT3: u8 = 0xcc;
    const ALIGNMENT: usize = 16;
    const SAMPLES: usize = 256;

    let section = sections.iter().find(|one| one.name == b".text")?;
    let text = elf.read(section.offset, section.size)?;
    let samples = functions.get(1..=SAMPLES)?;

    let follows_gap = |start: usize, function: &Function<'_>| {
        let before = (start + function.address as usize).wrapping_sub(1);
        matches!(text.get(before..), Some([INT3, first, ..]) if *first != INT3)
    };
    let fits = |start: &usize| {
        let mut misses = samples.iter().filter(|one| !follows_gap(*start, one));
        misses.nth(SAMPLES / 4).is_none()
    };

    let start = (0..text.len()).step_by(ALIGNMENT).find(fits)?;
    section.address.checked_add(start as u64)
}

/// Each of these functions begins with the check of its stack.
fn create_hook(address: u64, code: &[u8], weight: u32) -> Option<Hook> {
    // The bytes of the first instruction, those of a `jbe` behind it, and its distance.
    let (first, second, distance) = match *code {
        // `cmp rsp, [r14 + 16]`
        [0x49, 0x3b, 0x66, 0x10, 0x76, distance, ..] => (4, 2, distance.cast_signed().into()),
        [0x49, 0x3b, 0x66, 0x10, 0x0f, 0x86, a, b, c, d, ..] => {
            (4, 6, i32::from_le_bytes([a, b, c, d]))
        }
        // `lea r12, [rsp - N]`
        [0x4c, 0x8d, 0x64, 0x24, ..] => (5, 0, 0),
        [0x4c, 0x8d, 0xa4, 0x24, ..] => (8, 0, 0),
        // Before Go 1.17: `mov rcx, fs:[N]`, or `mov rcx, N` for that in position-independent code.
        [0x64, 0x48, 0x8b, 0x0c, 0x25, ..] => (9, 0, 0),
        [0x48, 0xc7, 0xc1, ..] => (7, 0, 0),
        _ => return None,
    };

    let next = address.checked_add(first + second)?;
    Some(Hook {
        address,
        code: code[..first as usize].to_vec(),
        branch: match second {
            0 => 0,
            _ => next.checked_add_signed(distance.into())?,
        },
        next,
        weight,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hook_replaces_whole_instructions_and_only_known_ones() {
        let describe = |code: &[u8]| {
            let hook = create_hook(0x1000, code, 1)?;
            Some((hook.code.len(), hook.branch, hook.next))
        };

        let short = [0x49, 0x3b, 0x66, 0x10, 0x76, 0x20];
        let long = [0x49, 0x3b, 0x66, 0x10, 0x0f, 0x86, 0x00, 0x02, 0, 0];
        assert_eq!(describe(&short), Some((4, 0x1026, 0x1006)));
        assert_eq!(describe(&long), Some((4, 0x120a, 0x100a)));
        assert_eq!(
            describe(&[0x4c, 0x8d, 0x64, 0x24, 0xf0]),
            Some((5, 0, 0x1005))
        );
        assert_eq!(describe(&[0x55, 0x48, 0x89, 0xe5, 0x90]), None);
    }

    #[test]
    fn damaged_table_has_no_functions() {
        for mark in [GO_1_2, GO_1_16, GO_1_20] {
            let table = [&[mark][..], &AFTER_MARK, &[0xff; 100]].concat();
            assert!(list_functions(&table).is_none());
        }
    }
}
