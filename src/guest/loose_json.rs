//! Splits an object of JSON into its members without reading their values.
//!
//! Programs write values that no parser accepts, such as `-nan`. These must not hide the other members.

/// A complete object at the start of a text.
pub(crate) struct LooseObject<'a> {
    /// Each key without its quotes, and the text of its value.
    pub(crate) members: Vec<(&'a [u8], &'a [u8])>,
    /// The text after the object.
    pub(crate) rest: &'a [u8],
}

impl<'a> LooseObject<'a> {
    pub(crate) fn split(text: &'a [u8]) -> Option<Self> {
        let mut members = Vec::new();
        let mut rest = skip_mark(text, b'{')?;

        loop {
            if let Some(rest) = skip_mark(rest, b'}') {
                return Some(LooseObject { members, rest });
            }
            if !members.is_empty() {
                rest = skip_mark(rest, b',')?;
            }

            let (key, after_key) = split_value(rest)?;
            let (value, after_value) = split_value(skip_mark(after_key, b':')?)?;
            members.push((key.strip_prefix(b"\"")?.strip_suffix(b"\"")?, value));
            rest = after_value;
        }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&'a [u8]> {
        let mut members = self.members.iter();
        let (_, value) = members.rfind(|(own, _)| *own == key.as_bytes())?;
        Some(value)
    }
}

fn skip_mark(text: &[u8], mark: u8) -> Option<&[u8]> {
    text.trim_ascii_start().strip_prefix(&[mark])
}

/// Returns the first value, and the text from the mark that ends it.
fn split_value(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut depth = 0_usize;
    let mut is_in_string = false;
    let mut is_escaped = false;

    for (index, byte) in text.iter().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' if is_in_string => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            b',' | b':' | b'}' | b']' if depth == 0 => {
                let (value, rest) = text.split_at(index);
                return Some((value.trim_ascii(), rest));
            }
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_survive_values_that_are_no_json() {
        let text = br#" {"a": {"b": [-nan, "}\"\\"]}, "c" : inf } rest"#;
        let object = LooseObject::split(text).unwrap();

        assert_eq!(object.get("a").unwrap(), br#"{"b": [-nan, "}\"\\"]}"#);
        assert_eq!(object.get("c").unwrap(), b"inf");
        assert_eq!(object.rest, b" rest");
    }

    #[test]
    fn no_prefix_of_an_object_is_complete() {
        let text = br#"{"a": {"b": "}"}, "c": {}}"#;

        for end in 0..=text.len() {
            let is_complete = LooseObject::split(&text[..end]).is_some();
            assert_eq!(is_complete, end == text.len(), "{end}");
        }
    }
}
