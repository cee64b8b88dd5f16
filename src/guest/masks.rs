//! Hides the values of the user's variables in all text that atropos shows of a program.
//!
//! Programs get and exchange the true values, so a mask changes nothing that they do.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{PoisonError, RwLock};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::base::long_text::shorten_message;
use crate::history::{Map, Value};

/// Shorter values, such as ports and flags, occur in any log by chance.
pub(crate) const MIN_MASKED_CHARACTERS: usize = 8;
/// A shorter part of a value at the end of an excerpt is likely to be chance.
const MIN_PART_BYTES: usize = 4;

/// Of a longer value, such as a private key, the masks of the lines suffice, and cost far less.
const MAX_WHOLE_BYTES: usize = 256;

/// All but the unreserved characters of RFC 3986.
const RESERVED_IN_URL: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// The mask of each value. A value can contain another one, so the longest comes first.
type Masks = BTreeMap<(Reverse<usize>, String), Mask>;

struct Mask {
    text: String,
    /// Many tools break Base64 into lines.
    may_be_wrapped: bool,
}

/// The list belongs to the process, because `Debug` of a message has no access to its scenario.
static MASKS: RwLock<Masks> = RwLock::new(BTreeMap::new());

/// Call this function before a program gets `value`.
pub(super) fn add_mask(name: &str, value: &str) {
    let mut masks = MASKS.write().unwrap_or_else(PoisonError::into_inner);

    // A log has each line by itself.
    let whole = (value.len() <= MAX_WHOLE_BYTES).then_some(value);
    let lines = value.lines().map(str::trim).chain(whole);
    let password = find_password_in_url(value);
    let decoded = password.map(|text| percent_decode_str(text).decode_utf8_lossy());

    for part in lines.chain(password).chain(decoded.as_deref()) {
        if part.chars().count() < MIN_MASKED_CHARACTERS {
            continue;
        }

        for (forms, may_be_wrapped) in [
            (list_encodings(part), false),
            (list_forms_in_base64(part), true),
        ] {
            for form in forms {
                let entry = masks.entry((Reverse(form.len()), form));
                entry.or_insert_with(|| Mask {
                    text: format!("[masked {name}]"),
                    may_be_wrapped,
                });
            }
        }
    }
}

/// A driver sends the password of `postgres://user:password@host` by itself.
fn find_password_in_url(value: &str) -> Option<&str> {
    let (_, rest) = value.split_once("://")?;
    let (login, _) = rest.rsplit_once('@')?;
    Some(login.split_once(':')?.1)
}

/// Lists the forms in which programs log or send `text`, except for Base64.
fn list_encodings(text: &str) -> Vec<String> {
    // A log in JSON can quote a request in JSON.
    let escaped = list_escapes(text);
    let mut forms = Vec::from_iter(escaped.iter().flat_map(|form| list_escapes(form)));

    let in_url = utf8_percent_encode(text, RESERVED_IN_URL).to_string();
    forms.extend([
        in_url.replace("%20", "+"),
        in_url.replace("%2F", "/"),
        in_url,
    ]);

    let lower = Vec::from_iter(text.bytes().map(|byte| format!("{byte:02x}")));
    let upper = Vec::from_iter(lower.iter().map(|digits| digits.to_uppercase()));
    for separator in ["", " ", ":", "\\x", "%"] {
        forms.extend([lower.join(separator), upper.join(separator)]);
    }
    forms
}

/// Lists `text` and its forms between quotes.
fn list_escapes(text: &str) -> BTreeSet<String> {
    let json = serde_json::Value::from(text).to_string();
    let json = &json[1..json.len() - 1];
    let ascii = escape_in_json(json, |one| !one.is_ascii());
    let bytes = text.as_bytes().escape_ascii().to_string();

    BTreeSet::from([
        text.to_owned(),
        json.to_owned(),
        // As Go, PHP and Python write JSON.
        escape_in_json(json, |one| "<>&".contains(one)),
        ascii.replace('/', "\\/"),
        ascii,
        // Python escapes only the quote that encloses a text or bytes.
        json.replace("\\\"", "\"").replace('\'', "\\'"),
        bytes.replace("\\\"", "\""),
        bytes.replace("\\'", "'"),
        bytes,
    ])
}

/// Base64 can begin before `text`, as in HTTP's `user:password`. A character has 6 bits, and those at
/// the two ends also depend on the neighbours.
fn list_forms_in_base64(text: &str) -> Vec<String> {
    let mut forms = Vec::new();
    for offset in 0..3 {
        let bytes = [&[0; 2][..offset], text.as_bytes()].concat();
        let own = (offset * 8).div_ceil(6)..bytes.len() * 8 / 6;

        for alphabet in [STANDARD_NO_PAD, URL_SAFE_NO_PAD] {
            forms.push(alphabet.encode(&bytes)[own.clone()].to_owned());
        }
    }
    forms
}

fn escape_in_json(json: &str, is_escaped: fn(char) -> bool) -> String {
    let mut escaped = String::new();
    for one in json.chars() {
        if is_escaped(one) {
            let mut units = [0; 2];
            let units = one.encode_utf16(&mut units).iter();
            escaped.extend(units.map(|unit| format!("\\u{unit:04x}")));
        } else {
            escaped.push(one);
        }
    }
    escaped
}

/// No client writes a secret, so the result of an operation is as wrong with a mask as without it.
pub(crate) fn mask_result(result: &Value) -> Value {
    let has_masks = !MASKS
        .read()
        .unwrap_or_else(PoisonError::into_inner)
        .is_empty();

    match result {
        Value::Text(text) if has_masks => mask_values(text).as_ref().into(),
        Value::List(items) if has_masks => Vec::from_iter(items.iter().map(mask_result)).into(),
        Value::Map(pairs) if has_masks => {
            let pairs = pairs.iter();
            let masked = pairs.map(|(key, value)| (mask_result(key), mask_result(value)));
            Map::new(masked.collect()).map_or(Value::Nil, Value::Map)
        }
        other => other.clone(),
    }
}

pub(crate) fn mask_values(text: &str) -> Cow<'_, str> {
    let masks = MASKS.read().unwrap_or_else(PoisonError::into_inner);
    let mut text = Cow::Borrowed(text);

    for ((_, value), mask) in &*masks {
        if text.contains(value) {
            text = text.replace(value, &mask.text).into();
        }
        while mask.may_be_wrapped
            && let Some(part) = find_wrapped_part(&text, value)
        {
            text.to_mut().replace_range(part, &mask.text);
        }
    }
    text
}

/// Finds a part of `form` that a line break has cut off, also an escaped one.
fn find_wrapped_part(text: &str, form: &str) -> Option<Range<usize>> {
    let breaks = (text.match_indices(['\n', '\r']).map(|(at, _)| at..at + 1))
        .chain(text.match_indices("\\n").map(|(at, _)| at..at + 2))
        .chain(text.match_indices("\\r").map(|(at, _)| at..at + 2));

    let (text, form) = (text.as_bytes(), form.as_bytes());
    let count_equal = |pairs: &mut dyn Iterator<Item = (&u8, &u8)>| {
        pairs.take_while(|(one, other)| one == other).count()
    };
    let find_place = |piece: &[u8]| form.windows(piece.len()).position(|own| own == piece);

    breaks
        .chain([0..0, text.len()..text.len()])
        .find_map(|gap| {
            let (before, after) = (&text[..gap.start], &text[gap.end..]);

            if let Some(place) =
                (after.first_chunk::<MIN_MASKED_CHARACTERS>()).and_then(|first| find_place(first))
            {
                let length = count_equal(&mut after.iter().zip(&form[place..]));
                return Some(gap.end..gap.end + length);
            }

            let place = find_place(before.last_chunk::<MIN_MASKED_CHARACTERS>()?)?;
            let known = &form[..place + MIN_MASKED_CHARACTERS];
            let length = count_equal(&mut before.iter().rev().zip(known.iter().rev()));
            Some(gap.start - length..gap.start)
        })
}

/// The masks come first, because a shortened value would not be recognised.
pub(crate) fn shorten_output(text: &str) -> String {
    shorten_message(&mask_values(text))
}

/// `bytes` are a part of a stream or of a file, so they can begin or end within a value.
pub(super) fn mask_excerpt(bytes: &[u8]) -> Vec<u8> {
    let mut masked = Vec::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        masked.extend(mask_values(chunk.valid()).bytes());
        masked.extend(chunk.invalid());
    }

    let masks = MASKS.read().unwrap_or_else(PoisonError::into_inner);
    for ((_, value), mask) in &*masks {
        let value = value.as_bytes();

        for length in (MIN_PART_BYTES..value.len()).rev() {
            if masked.starts_with(&value[value.len() - length..]) {
                masked.splice(..length, mask.text.bytes());
            }
            if masked.ends_with(&value[..length]) {
                masked.splice(masked.len() - length.., mask.text.bytes());
            }
        }
    }
    masked
}
