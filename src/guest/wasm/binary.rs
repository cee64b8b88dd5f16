//! Reads and writes the parts of WebAssembly's binary format that editing a module needs.
//!
//! A reader returns `None` for malformed input. The engine later rejects it with a precise error.

/// The magic number, and the version of core modules.
pub(super) const HEADER: &[u8] = b"\0asm\x01\0\0\0";

pub(super) const CUSTOM_SECTION: u8 = 0;
pub(super) const IMPORT_SECTION: u8 = 2;
pub(super) const GLOBAL_SECTION: u8 = 6;
pub(super) const EXPORT_SECTION: u8 = 7;
pub(super) const START_SECTION: u8 = 8;
pub(super) const CODE_SECTION: u8 = 10;

/// A section of a module, or a subsection of the section `name`.
#[derive(Clone, Copy)]
pub(super) struct Section<'a> {
    pub(super) id: u8,
    pub(super) content: &'a [u8],
}

/// Holds the bytes that are not yet read.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn read_byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    /// Reads an unsigned number in LEB128.
    pub(super) fn read_number(&mut self) -> Option<u32> {
        let mut number = 0;
        for shift in (0..u32::BITS).step_by(7) {
            let byte = self.read_byte()?;
            number |= u32::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Some(number);
            }
        }

        None
    }

    /// Reads a size, and then that many bytes.
    pub(super) fn read_sized(&mut self) -> Option<&'a [u8]> {
        let size = self.read_number()? as usize;
        self.0.split_off(..size)
    }

    /// Reads sections up to the end.
    pub(super) fn read_sections(mut self) -> Option<Vec<Section<'a>>> {
        let mut sections = Vec::new();
        while let Some(id) = self.read_byte() {
            let content = self.read_sized()?;
            sections.push(Section { id, content });
        }

        Some(sections)
    }
}

pub(super) fn find_section<'a>(sections: &[Section<'a>], id: u8) -> Option<&'a [u8]> {
    let section = sections.iter().find(|section| section.id == id)?;
    Some(section.content)
}

/// `list` is a count and its items, as most sections are.
pub(super) fn extend_list(list: &[u8], items: &[&[u8]]) -> Option<Vec<u8>> {
    let mut reader = Reader(list);
    let count = reader.read_number()?.checked_add(items.len() as u32)?;

    let mut extended = Vec::new();
    write_number(&mut extended, count);
    extended.extend_from_slice(reader.0);
    extended.extend(items.concat());

    Some(extended)
}

/// Returns the code section with new bodies. `edit` gets the position of each body in the section.
pub(super) fn edit_functions(
    code: &[u8],
    edit: impl Fn(u32, &[u8]) -> Option<Vec<u8>>,
) -> Option<Vec<u8>> {
    let mut reader = Reader(code);
    let count = reader.read_number()?;

    let mut edited = Vec::new();
    write_number(&mut edited, count);
    for position in 0..count {
        write_sized(&mut edited, &edit(position, reader.read_sized()?)?);
    }

    Some(edited)
}

/// Writes an unsigned number in LEB128.
pub(super) fn write_number(bytes: &mut Vec<u8>, mut number: u32) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

pub(super) fn write_sized(bytes: &mut Vec<u8>, content: &[u8]) {
    write_number(bytes, content.len() as u32);
    bytes.extend_from_slice(content);
}

pub(super) fn write_module(sections: &[Section<'_>]) -> Vec<u8> {
    let mut bytes = HEADER.to_vec();
    for section in sections {
        bytes.push(section.id);
        write_sized(&mut bytes, section.content);
    }

    bytes
}

/// Builds a sequence of instructions. Each method appends the instruction of its name.
#[derive(Default)]
pub(super) struct Code(pub(super) Vec<u8>);

impl Code {
    pub(super) fn i32_const(&mut self, value: i32) -> &mut Self {
        self.push(&[0x41]).push_signed_number(value)
    }

    pub(super) fn i64_const(&mut self, value: i32) -> &mut Self {
        self.push(&[0x42]).push_signed_number(value)
    }

    pub(super) fn i64_lt_s(&mut self) -> &mut Self {
        self.push(&[0x53])
    }

    pub(super) fn i64_sub(&mut self) -> &mut Self {
        self.push(&[0x7d])
    }

    pub(super) fn i64_mul(&mut self) -> &mut Self {
        self.push(&[0x7e])
    }

    pub(super) fn i64_div_u(&mut self) -> &mut Self {
        self.push(&[0x80])
    }

    pub(super) fn i32_add(&mut self) -> &mut Self {
        self.push(&[0x6a])
    }

    pub(super) fn i64_extend_i32_u(&mut self) -> &mut Self {
        self.push(&[0xad])
    }

    pub(super) fn i64_store(&mut self, offset: u32) -> &mut Self {
        const ALIGN_TO_8_BYTES: u8 = 3;
        self.push(&[0x37, ALIGN_TO_8_BYTES]).push_number(offset)
    }

    pub(super) fn global_get(&mut self, global: u32) -> &mut Self {
        self.push(&[0x23]).push_number(global)
    }

    pub(super) fn global_set(&mut self, global: u32) -> &mut Self {
        self.push(&[0x24]).push_number(global)
    }

    pub(super) fn call(&mut self, function: u32) -> &mut Self {
        self.push(&[0x10]).push_number(function)
    }

    pub(super) fn br(&mut self, depth: u32) -> &mut Self {
        self.push(&[0x0c]).push_number(depth)
    }

    pub(super) fn drop(&mut self) -> &mut Self {
        self.push(&[0x1a])
    }

    /// Begins an `if` without a result.
    pub(super) fn if_(&mut self) -> &mut Self {
        self.push(&[0x04, 0x40])
    }

    pub(super) fn end(&mut self) -> &mut Self {
        self.push(&[0x0b])
    }

    pub(super) fn return_(&mut self) -> &mut Self {
        self.push(&[0x0f])
    }

    pub(super) fn unreachable(&mut self) -> &mut Self {
        self.push(&[0x00])
    }

    pub(super) fn push(&mut self, bytes: &[u8]) -> &mut Self {
        self.0.extend_from_slice(bytes);
        self
    }

    fn push_number(&mut self, number: u32) -> &mut Self {
        write_number(&mut self.0, number);
        self
    }

    /// Appends signed LEB128.
    fn push_signed_number(&mut self, mut number: i32) -> &mut Self {
        while !(-64..64).contains(&number) {
            self.0.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.push(&[number as u8 & 0x7f])
    }
}
