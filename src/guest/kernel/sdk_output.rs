//! The file to which the SDKs of Antithesis write their assertions, one object of JSON in each line.
//!
//! Most SDKs empty the file when their process starts, so the kernel keeps the bytes of each write.
//! The file is outside the disk, and no fault affects it.

use std::collections::BTreeMap;
use std::fs;
use std::io;

use super::file_system::FileId;
use super::folder::OwnFolder;
use super::{Caller, ProgramIndex};
use crate::guest::wire::{FileRequest, MEMORY_DEVICE, OWN_FOLDER};

const FOLDER: &str = "sdk";
const FILE: &str = "sdk.jsonl";
/// Bounds the memory. The details of an assertion can be long.
const MAX_LINE_BYTES: usize = 16 << 20;

pub(in crate::guest) struct SdkOutput {
    file: FileId,
    /// The bytes of each process after its last line break.
    open_lines: BTreeMap<Caller, Vec<u8>>,
    pub(in crate::guest) lines: Vec<(ProgramIndex, String)>,
}

impl SdkOutput {
    pub(in crate::guest) fn create(own: &mut OwnFolder) -> io::Result<Self> {
        let folder = own.path().join(FOLDER);
        fs::create_dir(&folder)?;
        own.adopt(&folder, MEMORY_DEVICE)?;

        let file = folder.join(FILE);
        fs::write(&file, "")?;

        Ok(SdkOutput {
            file: own.adopt(&file, MEMORY_DEVICE)?,
            open_lines: BTreeMap::new(),
            lines: Vec::new(),
        })
    }

    /// The SDKs read the first variable, and scripts the second.
    pub(in crate::guest) fn list_variables() -> [(&'static str, String); 2] {
        let folder = format!("{OWN_FOLDER}/{FOLDER}");
        [
            ("ANTITHESIS_SDK_LOCAL_OUTPUT", format!("{folder}/{FILE}")),
            ("ANTITHESIS_OUTPUT_DIR", folder),
        ]
    }

    pub(super) fn follow(&mut self, caller: Caller, request: &FileRequest, own: &OwnFolder) {
        let FileRequest::Write { file, bytes, .. } = request else {
            return;
        };
        if own.find(*file) != Some(self.file) {
            return;
        }

        let line = self.open_lines.entry(caller).or_default();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(piece);

            if piece.ends_with(b"\n") || line.len() > MAX_LINE_BYTES {
                let text = String::from_utf8_lossy(line).trim_end().to_owned();
                self.lines.push((caller.0, text));
                line.clear();
            }
        }
    }

    /// A fault can end a process in the middle of a line.
    pub(super) fn end_program(&mut self, program: ProgramIndex) {
        self.open_lines.retain(|(own, _), _| *own != program);
    }
}
