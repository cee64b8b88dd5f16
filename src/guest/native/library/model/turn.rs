//! Parses the lines that the simulator writes.

use core::str::FromStr;

/// Separates messages that reach stdin at once. JSON cannot contain it.
const MESSAGE_SEPARATOR: u8 = 0x1e;

#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Turn<'a> {
    pub(crate) monotonic: u64,
    pub(crate) wall: u64,
    pub(crate) input: Input<'a>,
}

#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Input<'a> {
    Start { seed: u64 },
    Messages(&'a [u8]),
    Timer,
    Signal(i32),
}

impl<'a> Turn<'a> {
    /// Returns `None` for other lines, such as the records of a disk. `line` has no line break.
    pub(crate) fn parse(line: &'a [u8]) -> Option<Self> {
        let mut words = line.splitn(4, |byte| *byte == b' ');
        let name = words.next()?;
        let monotonic = parse_word(words.next()?)?;
        let wall = parse_word(words.next()?)?;

        let input = match name {
            b"start" => Input::Start {
                seed: parse_word(words.next()?)?,
            },
            b"message" => Input::Messages(words.next()?),
            b"timer" => Input::Timer,
            b"signal" => Input::Signal(parse_word(words.next()?)?),
            _ => return None,
        };

        Some(Turn {
            monotonic,
            wall,
            input,
        })
    }
}

/// Returns the bytes that the program reads.
pub(crate) fn format_stdin(messages: &[u8]) -> impl Iterator<Item = u8> {
    let restore_break = |&byte| match byte {
        MESSAGE_SEPARATOR => b'\n',
        other => other,
    };

    messages.iter().map(restore_break).chain(*b"\n")
}

fn parse_word<T: FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_keep_their_spaces_and_get_their_line_breaks() {
        let turn = Turn::parse(b"message 5 7 {\"a\": 1}\x1e{}").unwrap();
        let Input::Messages(messages) = turn.input else {
            panic!("{turn:?}");
        };

        assert_eq!((turn.monotonic, turn.wall), (5, 7));
        assert_eq!(Vec::from_iter(format_stdin(messages)), b"{\"a\": 1}\n{}\n");
    }

    #[test]
    fn records_are_no_turns() {
        for line in ["record 1 2 3", "damaged"] {
            assert_eq!(Turn::parse(line.as_bytes()), None, "{line}");
        }
    }
}
