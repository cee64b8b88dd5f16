//! Tells whether real files have changed since a program has looked at them.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const SECOND_NS: i128 = 1_000_000_000;
/// Linux takes the times of files from a clock that advances with its ticks.
const MAX_TICK_NS: i128 = SECOND_NS / 100;
/// The step of the file systems that store no fractions.
const MAX_STEP_NS: i128 = 2 * SECOND_NS;

pub(super) struct FileStamps {
    files: Vec<(PathBuf, Reading, Option<Stamp>)>,
    /// True if a file has changed so lately that its stamp may be that of another content.
    is_doubtful: bool,
}

/// What a program has learnt about a folder.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reading {
    Existence,
    Entries,
}

#[derive(PartialEq, Eq)]
struct Stamp {
    identity: [u64; 2],
    mode: u32,
    /// The size, and the time of the last change in nanoseconds. `None` if neither matters.
    version: Option<(u64, i128)>,
}

impl FileStamps {
    /// `start` is the time of a file that has changed just before the program started.
    pub(super) fn take(files: impl Iterator<Item = (PathBuf, Reading)>, start: &Metadata) -> Self {
        let files = Vec::from_iter(files.map(|(path, reading)| {
            let stamp = Stamp::read(&path, reading);
            (path, reading, stamp)
        }));

        let mut versions = files.iter().filter_map(|(.., one)| one.as_ref()?.version);
        let is_doubtful = versions.any(|(_, changed)| {
            let is_coarse = changed % SECOND_NS == 0;
            changed + if is_coarse { MAX_STEP_NS } else { MAX_TICK_NS } >= read_change(start)
        });

        FileStamps { files, is_doubtful }
    }

    pub(super) fn are_current(&self) -> bool {
        let mut files = self.files.iter();
        !self.is_doubtful && files.all(|(path, reading, old)| Stamp::read(path, *reading) == *old)
    }
}

impl Stamp {
    fn read(path: &Path, reading: Reading) -> Option<Self> {
        let status = fs::metadata(path).ok()?;
        let has_content = status.is_file() || reading == Reading::Entries;

        Some(Stamp {
            identity: [status.dev(), status.ino()],
            mode: status.mode(),
            version: has_content.then(|| (status.size(), read_change(&status))),
        })
    }
}

fn read_change(status: &Metadata) -> i128 {
    i128::from(status.ctime()) * SECOND_NS + i128::from(status.ctime_nsec())
}
