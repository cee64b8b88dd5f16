//! The file of a program that a scenario names.

use std::convert::Infallible;

use super::{SettingType, Settings};
use crate::base::Digest;

/// Linux reads this many bytes of a line that begins with `#!`.
const HEAD_BYTES: usize = 256;

/// The fingerprint of a scenario has only the name, so a changed program counts as changed code,
/// not as another scenario.
#[doc(hidden)]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProgramFile {
    /// The path as written in the scenario.
    pub(crate) name: String,
    /// The path from the working directory.
    pub(crate) path: String,
    pub(crate) content: Digest,
    /// The first bytes, which show the language.
    pub(crate) head: Vec<u8>,
}

impl ProgramFile {
    /// The keys that name a program.
    pub(crate) const KEYS: [&str; 2] = ["bin", "client"];

    pub(crate) fn new(name: &str, path: &str, bytes: &[u8]) -> Self {
        let mut content = Digest::new();
        std::hash::Hasher::write(&mut content, bytes);

        ProgramFile {
            name: name.to_owned(),
            path: path.to_owned(),
            content,
            head: bytes[..bytes.len().min(HEAD_BYTES)].to_vec(),
        }
    }
}

impl SettingType for ProgramFile {
    type Literal = Infallible;

    fn from_literal(none: Infallible) -> Self {
        match none {}
    }

    fn get(settings: &Settings, key: &str) -> Option<Self> {
        settings.program(key)
    }
}
