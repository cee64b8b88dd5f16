//! Turns values into lines. Such a line has a word of two bytes, the size of the encoded value, and that
//! value, which can contain line breaks.

use super::alloc::vec::Vec;

pub(crate) trait Field {
    fn write(&self, bytes: &mut Vec<u8>);

    fn read(bytes: &mut &[u8]) -> Option<Self>
    where
        Self: Sized;
}

macro_rules! declare_structs {
    ($(
        $(#[$attribute:meta])*
        struct $Name:ident { $($(#[$doc:meta])* $field:ident: $type:ty,)* }
    )*) => {$(
        $(#[$attribute])*
        #[derive(Clone, PartialEq, Eq, Default, Debug)]
        pub(crate) struct $Name { $($(#[$doc])* pub(crate) $field: $type,)* }

        impl Field for $Name {
            fn write(&self, bytes: &mut Vec<u8>) {
                $(self.$field.write(bytes);)*
            }

            fn read(bytes: &mut &[u8]) -> Option<Self> {
                Some($Name { $($field: Field::read(bytes)?,)* })
            }
        }
    )*};
}

macro_rules! declare_enum {
    (enum $Name:ident { $($(#[$doc:meta])* $Variant:ident { $($field:ident: $type:ty),* },)* }) => {
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub(crate) enum $Name { $($(#[$doc])* $Variant { $($field: $type),* },)* }

        const _: () = {
            enum Tag { $($Variant,)* }

            impl Field for $Name {
                fn write(&self, bytes: &mut Vec<u8>) {
                    match self {
                        $($Name::$Variant { $($field),* } => {
                            bytes.push(Tag::$Variant as u8);
                            $($field.write(bytes);)*
                        })*
                    }
                }

                fn read(bytes: &mut &[u8]) -> Option<Self> {
                    let tag = *bytes.split_off_first()?;
                    $(if tag == Tag::$Variant as u8 {
                        return Some($Name::$Variant { $($field: Field::read(bytes)?),* });
                    })*
                    None
                }
            }
        };
    };
}

pub(super) use declare_enum;
pub(crate) use declare_structs;

macro_rules! implement_integers {
    ($($type:ty),*) => {$(
        impl Field for $type {
            fn write(&self, bytes: &mut Vec<u8>) {
                bytes.extend_from_slice(&self.to_le_bytes());
            }

            fn read(bytes: &mut &[u8]) -> Option<Self> {
                let own = bytes.split_off(..size_of::<Self>())?;
                Some(Self::from_le_bytes(own.try_into().ok()?))
            }
        }
    )*};
}
implement_integers!(u16, i32, u32, u64, usize);

impl Field for () {
    fn write(&self, _: &mut Vec<u8>) {}

    fn read(_: &mut &[u8]) -> Option<Self> {
        Some(())
    }
}

impl Field for bool {
    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.push(u8::from(*self));
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some(*bytes.split_off_first()? != 0)
    }
}

impl<const N: usize> Field for [u64; N] {
    fn write(&self, bytes: &mut Vec<u8>) {
        for word in self {
            word.write(bytes);
        }
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let mut words = [0; N];
        for word in &mut words {
            *word = u64::read(bytes)?;
        }
        Some(words)
    }
}

impl<A: Field, B: Field> Field for (A, B) {
    fn write(&self, bytes: &mut Vec<u8>) {
        self.0.write(bytes);
        self.1.write(bytes);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some((A::read(bytes)?, B::read(bytes)?))
    }
}

impl<T: Field> Field for Option<T> {
    fn write(&self, bytes: &mut Vec<u8>) {
        self.is_some().write(bytes);
        if let Some(value) = self {
            value.write(bytes);
        }
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        match bool::read(bytes)? {
            true => T::read(bytes).map(Some),
            false => Some(None),
        }
    }
}

impl Field for Vec<u8> {
    fn write(&self, bytes: &mut Vec<u8>) {
        self.len().write(bytes);
        bytes.extend_from_slice(self);
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let size = usize::read(bytes)?;
        Some(bytes.split_off(..size)?.to_vec())
    }
}

impl<T: Field> Field for Vec<T> {
    fn write(&self, bytes: &mut Vec<u8>) {
        self.len().write(bytes);
        for item in self {
            item.write(bytes);
        }
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        (0..usize::read(bytes)?).map(|_| T::read(bytes)).collect()
    }
}

/// Begins each word. No text in UTF-8 has this byte.
pub(super) const MARK: u8 = 0xff;
const WORD_BYTES: usize = 2;
const HEADER_BYTES: usize = WORD_BYTES + size_of::<u32>();

pub(crate) type Word = [u8; WORD_BYTES];

pub(crate) fn encode(value: &impl Field) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.write(&mut bytes);
    bytes
}

pub(crate) fn decode<T: Field>(mut bytes: &[u8]) -> Option<T> {
    T::read(&mut bytes)
}

pub(crate) fn append_line(word: Word, value: &impl Field, lines: &mut Vec<u8>) {
    append_fields(word, &[value], lines);
}

pub(super) fn append_fields(word: Word, fields: &[&dyn Field], lines: &mut Vec<u8>) {
    let start = lines.len();
    lines.extend_from_slice(&word);
    0u32.write(lines);
    for field in fields {
        field.write(lines);
    }

    let size = (lines.len() - start - HEADER_BYTES) as u32;
    lines[start..][WORD_BYTES..HEADER_BYTES].copy_from_slice(&size.to_le_bytes());
    lines.push(b'\n');
}

/// Returns the position of the break behind the first line, which can also be text. The caller knows that
/// it is not within the first `searched` bytes.
pub(crate) fn find_end_of_line(bytes: &[u8], searched: usize) -> Option<usize> {
    if bytes.first() != Some(&MARK) {
        let offset = bytes[searched..].iter().position(|byte| *byte == b'\n');
        return offset.map(|offset| searched + offset);
    }

    let end = HEADER_BYTES + decode::<u32>(bytes.get(WORD_BYTES..)?)? as usize;
    (end < bytes.len()).then_some(end)
}

/// Returns `None` unless the line begins with `word`. It lacks its last break.
pub(crate) fn parse_line<T: Field>(word: Word, line: &[u8]) -> Option<T> {
    decode(find_fields(word, line)?)
}

pub(super) fn find_fields(word: Word, line: &[u8]) -> Option<&[u8]> {
    line.get(HEADER_BYTES..).filter(|_| line.starts_with(&word))
}

#[cfg(test)]
mod tests {
    use super::super::*;
    use super::*;

    #[test]
    fn any_bytes_cross_in_one_line() {
        let request = requests::Write {
            file: [10, u64::MAX - 1],
            offset: 0xfdfe,
            bytes: (0..=255).collect(),
            is_direct: true,
        };
        let sent: (Slot, _) = (3, Request::from(FileRequest::from(request)));

        let mut line = Vec::new();
        append_line(REQUEST, &sent, &mut line);
        assert!((0..line.len()).all(|size| find_end_of_line(&line[..size], 0).is_none()));

        let end = line.len() - 1;
        line.extend(b"idle\n");
        assert_eq!(find_end_of_line(&line, 0), Some(end));
        assert_eq!(find_end_of_line(&line.split_off(end + 1), 2), Some(4));

        assert_eq!(parse_line(REQUEST, &line), Some(sent));
        assert_eq!(parse_line::<(Slot, Request)>(REQUEST, &line[..40]), None);
        assert_eq!(parse_line::<News>(REPLY, &line), None);
    }
}
