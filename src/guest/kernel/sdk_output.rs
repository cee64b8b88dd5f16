//! The file to which the SDKs of Antithesis write their assertions, one object of JSON in each line.
//!
//! Most SDKs empty the file when their process starts, so the kernel keeps the bytes of each write.
//! The file is outside the disk, and no fault affects it. Each file that gets its name counts.
//!
//! A killed process flushes nothing. So the library presents the file as a terminal, to which the
//! C library and interpreters write each line at once. A buffer of the program itself is found in
//! its memory, also in the wide characters of Java, .NET and `wchar_t`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;

use super::file_system::FileId;
use super::folder::OwnFolder;
use super::real_files::{list_open_files, visit_memory};
use super::{Caller, ProgramIndex};
use crate::base::{SimDuration, SimTime};
use crate::guest::LooseObject;
use crate::guest::wire::linux::{S_IFMT, S_IFREG};
use crate::guest::wire::{Entry, FileRequest, MEMORY_DEVICE, OWN_FOLDER, SDK_FILE, SDK_FOLDER};

/// Bounds the memory. The details of an assertion can be long.
const MAX_LINE_BYTES: usize = 16 << 20;
/// A thread can stall between two writes of one line, and a fault can end it then.
const MAX_PAUSE_IN_LINE: SimDuration = SimDuration::from_ms(100);
const QUOTED_KEY: &[u8] = b"\"antithesis_assert\"";
/// The default buffers of writers have at most half as many characters.
const MAX_WIDE_CHARACTERS: usize = 16 << 10;

pub(in crate::guest) struct SdkOutput {
    folder: FileId,
    files: BTreeSet<FileId>,
    /// The processes that have opened the file, each with its unfinished line.
    writers: BTreeMap<Caller, OpenLine>,
    pub(in crate::guest) lines: Vec<(ProgramIndex, String)>,
    pub(in crate::guest) unread: BTreeSet<UnreadOutput>,
}

#[derive(Default)]
struct OpenLine {
    bytes: Vec<u8>,
    /// On the steady clock.
    last_write: SimTime,
}

/// Output that has never become a line.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum UnreadOutput {
    /// An assertion in the memory of a process that had the file open.
    InMemory(String),
    Unfinished(String),
    /// The file has become a link or a mapping, so its writes are unknown.
    Bypassed,
}

impl SdkOutput {
    pub(in crate::guest) fn create(own: &mut OwnFolder) -> io::Result<Self> {
        let folder = own.path().join(SDK_FOLDER);
        fs::create_dir(&folder)?;

        let file = folder.join(SDK_FILE);
        fs::write(&file, "")?;

        Ok(SdkOutput {
            folder: own.adopt(&folder, MEMORY_DEVICE)?,
            files: [own.adopt(&file, MEMORY_DEVICE)?].into(),
            writers: BTreeMap::new(),
            lines: Vec::new(),
            unread: BTreeSet::new(),
        })
    }

    /// The SDKs read the first variable, and scripts the second.
    pub(in crate::guest) fn list_variables() -> [(&'static str, String); 2] {
        let folder = format!("{OWN_FOLDER}/{SDK_FOLDER}");
        [
            (
                "ANTITHESIS_SDK_LOCAL_OUTPUT",
                format!("{folder}/{SDK_FILE}"),
            ),
            ("ANTITHESIS_OUTPUT_DIR", folder),
        ]
    }

    /// Returns the file that gets the name of the output. Pass it to `adopt` after the request.
    pub(super) fn follow(
        &mut self,
        caller: Caller,
        request: &FileRequest,
        own: &OwnFolder,
        now: SimTime,
    ) -> Option<Entry> {
        let is_output = |file| own.find(file).is_some_and(|id| self.files.contains(&id));

        match request {
            FileRequest::Write { file, bytes, .. } if is_output(*file) => {
                self.accept_bytes(caller, bytes, now);
            }
            FileRequest::CheckWritable { file, .. } if is_output(*file) => {
                self.writers.entry(caller).or_default();
            }
            FileRequest::KeepMappings { files, .. } if files.iter().copied().any(is_output) => {
                self.unread.insert(UnreadOutput::Bypassed);
            }
            FileRequest::Link { entries, .. } => {
                let has_name = |entry: &&Entry| {
                    entry.name == SDK_FILE.as_bytes() && own.find(entry.folder) == Some(self.folder)
                };
                let mut existing = entries.iter().filter(|entry| entry.mode != 0);
                return existing.find(has_name).cloned();
            }
            _ => {}
        }
        None
    }

    pub(super) fn adopt(&mut self, caller: Caller, entry: &Entry, own: &OwnFolder, is_new: bool) {
        let Some(id) = own
            .find(entry.file)
            .filter(|_| entry.mode & S_IFMT == S_IFREG)
        else {
            self.unread.insert(UnreadOutput::Bypassed);
            return;
        };
        self.writers.entry(caller).or_default();

        // The file was written under another name.
        if self.files.insert(id) && !is_new {
            let bytes = fs::read(own.path().join(SDK_FOLDER).join(SDK_FILE)).unwrap_or_default();
            for line in bytes.split(|byte| *byte == b'\n') {
                add_line(&mut self.lines, caller, line);
            }
        }
    }

    /// A daemon keeps the file that its parent has opened, so the entry stays.
    pub(super) fn end_process(&mut self, process: Caller) {
        if let Some(line) = self.writers.get_mut(&process) {
            add_line(&mut self.lines, process, &std::mem::take(&mut line.bytes));
        }
    }

    /// Call this function before the processes of `program`, with the `real_ids`, are killed.
    pub(super) fn collect_unread(
        &mut self,
        program: ProgramIndex,
        real_ids: &[u32],
        own: &OwnFolder,
        wake: SimTime,
    ) {
        let writers = std::mem::take(&mut self.writers).into_iter();
        let (lines, others) = writers.partition(|((writer, _), _)| *writer == program);
        self.writers = others;
        if lines.is_empty() {
            return;
        }

        for line in lines.into_values() {
            let text = String::from_utf8_lossy(line.bytes.trim_ascii());
            if !text.is_empty() && wake > line.last_write + MAX_PAUSE_IN_LINE {
                self.unread
                    .insert(UnreadOutput::Unfinished(text.into_owned()));
            }
        }

        for &process in real_ids {
            let open = list_open_files([process].into_iter(), own.path());
            let mut open = open.into_iter().filter_map(|file| own.find(file));

            if open.any(|id| self.files.contains(&id)) {
                self.search_memory(process);
            }
        }
    }

    /// `_exit`, `exec` and a fatal signal flush nothing either.
    pub(super) fn search_ending_process(&mut self, program: ProgramIndex, real_id: u32) {
        if self.writers.keys().any(|(writer, _)| *writer == program) {
            self.search_memory(real_id);
        }
    }

    fn search_memory(&mut self, real_id: u32) {
        visit_memory(real_id, |bytes| {
            let found = find_assertions(bytes).into_iter();
            self.unread.extend(found.map(UnreadOutput::InMemory));
        });
    }

    fn accept_bytes(&mut self, caller: Caller, bytes: &[u8], now: SimTime) {
        let mut line = self.writers.remove(&caller).unwrap_or_default().bytes;

        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            line.extend_from_slice(piece);

            if piece.ends_with(b"\n") || line.len() > MAX_LINE_BYTES {
                add_line(&mut self.lines, caller, &std::mem::take(&mut line));
            }
        }

        // The line break may never come.
        while bytes.contains(&b'}')
            && let Some(rest) = LooseObject::split(&line).map(|object| object.rest.len())
        {
            let end = line.len() - rest;
            add_line(&mut self.lines, caller, line.drain(..end).as_slice());
        }

        let open = OpenLine {
            bytes: line,
            last_write: now,
        };
        self.writers.insert(caller, open);
    }
}

fn find_assertions(memory: &[u8]) -> Vec<String> {
    let mut found = Vec::new();

    for (start, byte) in memory.iter().enumerate() {
        if *byte != b'{' {
            continue;
        }

        let text = &memory[start..];
        found.extend(match text {
            [_, 0, 0, 0, b'"' | b' ', 0, 0, 0, ..] => cut_assertion(decode_utf32(text).as_bytes()),
            [_, 0, b'"' | b' ', 0, ..] => cut_assertion(decode_utf16(text).as_bytes()),
            _ => cut_assertion(text),
        });
    }
    found
}

/// `text` begins with a brace.
fn cut_assertion(text: &[u8]) -> Option<String> {
    text[1..].trim_ascii_start().strip_prefix(QUOTED_KEY)?;

    let end = text.len() - LooseObject::split(text)?.rest.len();
    Some(String::from_utf8_lossy(&text[..end]).into_owned())
}

fn decode_utf16(bytes: &[u8]) -> String {
    let units = bytes.as_chunks().0.iter().copied().map(u16::from_le_bytes);
    take_line(char::decode_utf16(units).map(Result::ok))
}

fn decode_utf32(bytes: &[u8]) -> String {
    let units = bytes.as_chunks().0.iter().copied().map(u32::from_le_bytes);
    take_line(units.map(char::from_u32))
}

/// `None` stands for a unit that is no character.
fn take_line(characters: impl Iterator<Item = Option<char>>) -> String {
    characters
        .take(MAX_WIDE_CHARACTERS)
        .map(|one| one.unwrap_or(char::REPLACEMENT_CHARACTER))
        .take_while(|one| !matches!(one, '\0' | '\n'))
        .collect()
}

fn add_line(lines: &mut Vec<(ProgramIndex, String)>, (program, _): Caller, bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes.trim_ascii());
    if !text.is_empty() {
        lines.push((program, text.into_owned()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assertion_is_found_in_each_encoding_and_alignment() {
        for space in ["", " "] {
            let line = format!(r#"{{{space}"antithesis_assert": {{"message": "größer 😀"}}}}"#);
            let text = format!("{{\"other\": 1}}\n{line}{{\"antithesis_assert\": {{");

            for bytes in [
                text.as_bytes().to_vec(),
                text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
                (text.chars().map(u32::from).flat_map(u32::to_le_bytes)).collect(),
            ] {
                let memory = [&[0xd8][..], &bytes].concat();

                assert_eq!(find_assertions(&memory), [line.as_str()]);
                assert_eq!(find_assertions(&memory[1..]), [line.as_str()]);
            }
        }
    }
}
