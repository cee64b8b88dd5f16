//! Recognises the language of a program by its first bytes and its name.

use crate::base::keys::{ProgramFile, choices};

choices! {
    /// The ways to run a program.
    pub(crate) enum RunnerKind {
        /// An unchanged Python program.
        Python = "python",
        /// An unchanged JavaScript program.
        Node = "node",
        /// A WebAssembly module for WASI preview 1.
        Wasm = "wasm",
        /// An executable that speaks the lock-step protocol itself.
        LockStep = "lock-step",
    }
}

const WASM_MAGIC: &[u8] = b"\0asm";
/// The first bytes of ELF, Mach-O, universal Mach-O and Windows executables.
const NATIVE_MAGICS: [&[u8]; 4] = [
    b"\x7fELF",
    b"\xcf\xfa\xed\xfe",
    b"\xca\xfe\xba\xbe",
    b"MZ\x90",
];

const BUILD_GO: &str = "build a Go program with `GOOS=wasip1 GOARCH=wasm go build -o node.wasm`";
const OTHER_LANGUAGES: &str = "a program in another language must speak the lock-step protocol, \
                               and needs the runner `lock-step`";

impl RunnerKind {
    /// The error says how to make the program run.
    pub(crate) fn detect(file: &ProgramFile) -> Result<RunnerKind, String> {
        let name = &file.name;
        if file.head.starts_with(WASM_MAGIC) {
            return Ok(RunnerKind::Wasm);
        }

        if NATIVE_MAGICS
            .iter()
            .any(|magic| file.head.starts_with(magic))
        {
            return Err(format!(
                "`{name}` is a native executable, whose threads and clocks no seed controls: \
                 {BUILD_GO}; {OTHER_LANGUAGES}"
            ));
        }

        if let Some((runner, _)) = find_interpreter_in_first_line(file) {
            return Ok(runner);
        }

        match name.rsplit_once('.').map(|(_, extension)| extension) {
            Some("py") => Ok(RunnerKind::Python),
            Some("js" | "mjs" | "cjs") => Ok(RunnerKind::Node),
            Some("go") => Err(format!("`{name}` is source code: {BUILD_GO}")),
            _ => Err(format!(
                "`{name}` is not Python, JavaScript or WebAssembly; {OTHER_LANGUAGES}"
            )),
        }
    }
}

/// Reads a line such as `#!/usr/bin/env -S python3.12 -u`.
pub(super) fn find_interpreter_in_first_line(file: &ProgramFile) -> Option<(RunnerKind, String)> {
    let head = String::from_utf8_lossy(&file.head);
    let line = head.trim_start_matches('\u{feff}').lines().next()?;

    for word in line.strip_prefix("#!")?.split_whitespace() {
        let command = word.rsplit('/').next().unwrap_or(word);
        let without_version = command.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');

        match without_version {
            "python" => return Some((RunnerKind::Python, word.to_owned())),
            "node" | "nodejs" => return Some((RunnerKind::Node, word.to_owned())),
            _ => {}
        }
    }

    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn detect(name: &str, content: &[u8]) -> Result<RunnerKind, String> {
        RunnerKind::detect(&ProgramFile::new(name, name, content))
    }

    #[test]
    fn content_decides_before_the_extension() {
        let cases: [(&str, &[u8], RunnerKind); 6] = [
            ("node.py", b"\0asm\x01", RunnerKind::Wasm),
            ("node.js", b"#!/venv/bin/python3.12\n", RunnerKind::Python),
            (
                "node",
                b"#!/usr/bin/env -S node --trace\r\n",
                RunnerKind::Node,
            ),
            (
                "node",
                b"\xef\xbb\xbf#!/usr/bin/env python\r\n",
                RunnerKind::Python,
            ),
            ("node.py", b"#!/usr/bin/env -S uv run\n", RunnerKind::Python),
            ("node.mjs", b"", RunnerKind::Node),
        ];

        for (name, content, expected) in cases {
            assert_eq!(detect(name, content), Ok(expected), "{content:?}");
        }
    }

    #[test]
    fn other_files_get_a_remedy() {
        let cases: [(&str, &[u8], &str); 3] = [
            ("node", b"\x7fELF\x02", BUILD_GO),
            ("main.go", b"package main", BUILD_GO),
            ("run.sh", b"#!/bin/sh\npython3 node.py", OTHER_LANGUAGES),
        ];

        for (name, content, remedy) in cases {
            assert!(
                detect(name, content).unwrap_err().contains(remedy),
                "{name}"
            );
        }
    }
}
