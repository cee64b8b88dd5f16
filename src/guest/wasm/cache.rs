//! Lets Wasmtime keep machine code in the user's cache folder, so that later commands only load it.
//!
//! Wasmtime runs whatever it reads there, so a damaged entry could fail a correct program. An entry
//! is a Zstandard frame (RFC 8878), and this file adds the optional checksum to it. Wasmtime then
//! cannot decompress a damaged entry, and compiles the module again.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "no run depends on the times of these files"
)]

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use wasmtime::{Cache, CacheConfig};

/// RFC 8878, section 3.1.1.1.1: the descriptor follows the magic number.
const DESCRIPTOR_POSITION: usize = 4;
const CHECKSUM_FLAG: u8 = 1 << 2;
/// Some file systems round the times of files to two seconds.
const FILE_TIME_STEP: Duration = Duration::from_secs(2);

pub(super) struct CodeCache {
    pub(super) wasmtime: Cache,
    opened: SystemTime,
}

impl CodeCache {
    /// Returns `None` if there is no folder for the cache.
    pub(super) fn open(mut config: CacheConfig) -> Option<Self> {
        // A second compression would remove the checksum.
        config.with_optimized_compression_usage_counter_threshold(u64::MAX);

        Some(CodeCache {
            wasmtime: Cache::new(config).ok()?,
            opened: SystemTime::now(),
        })
    }

    /// Call this function after a compilation. An entry that it cannot rewrite stays usable.
    pub(super) fn add_checksums_to_new_entries(&self) {
        if self.wasmtime.cache_misses() == 0 {
            return;
        }

        for entry in self.list_new_entries() {
            // Wasmtime removes the files `wip-*` that a process has left.
            let draft = entry.with_extension(format!("wip-checksum-{}", std::process::id()));
            if add_checksum(&entry, &draft).is_err() {
                let _ = fs::remove_file(draft);
            }
        }
    }

    /// Each version of Wasmtime has a folder, in which only the entries have no extension.
    fn list_new_entries(&self) -> Vec<PathBuf> {
        let is_new = |path: &Path| {
            let modified = path.metadata().and_then(|metadata| metadata.modified());
            modified.is_ok_and(|time| time + FILE_TIME_STEP >= self.opened)
        };

        let versions = list_folder(&self.wasmtime.directory().join("modules"));
        let files = versions.iter().flat_map(|version| list_folder(version));
        files
            .filter(|path| path.extension().is_none() && is_new(path))
            .collect()
    }
}

fn list_folder(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

/// Other processes may read `entry`, so the new frame goes to the file `draft` first.
fn add_checksum(entry: &Path, draft: &Path) -> io::Result<()> {
    let frame = fs::read(entry)?;
    let descriptor = frame.get(DESCRIPTOR_POSITION);
    if descriptor.is_some_and(|descriptor| descriptor & CHECKSUM_FLAG != 0) {
        return Ok(());
    }

    let code = zstd::decode_all(frame.as_slice())?;
    let mut encoder =
        zstd::Encoder::new(fs::File::create(draft)?, zstd::DEFAULT_COMPRESSION_LEVEL)?;
    encoder.include_checksum(true)?;
    encoder.write_all(&code)?;
    encoder.finish()?;

    fs::rename(draft, entry)
}

#[cfg(test)]
mod tests {
    use super::super::binary::HEADER;
    use super::super::program::Program;
    use super::*;

    #[test]
    fn damaged_entry_is_compiled_again() {
        let name = format!("atropos-code-cache-{}", std::process::id());
        let folder = std::env::temp_dir().join(name);
        let compile = || {
            let mut config = CacheConfig::new();
            config.with_directory(&folder);

            let cache = CodeCache::open(config).unwrap();
            Program::compile(HEADER, Some(&cache)).unwrap();
            cache
        };

        let entry = compile().list_new_entries().remove(0);
        assert_eq!(compile().wasmtime.cache_hits(), 1);

        let intact = fs::read(&entry).unwrap();
        let code = zstd::decode_all(intact.as_slice()).unwrap();
        let damage = |position: usize| {
            let mut frame = intact.clone();
            frame[position] ^= 4;
            frame
        };

        // Some bits of a frame have no effect on its content.
        for position in 0..intact.len() {
            let decoded = zstd::decode_all(damage(position).as_slice()).ok();
            assert!(decoded.is_none_or(|decoded| decoded == code), "{position}");
        }

        fs::write(&entry, damage(intact.len() / 2)).unwrap();
        assert_eq!(compile().wasmtime.cache_hits(), 0);
        assert_eq!(fs::read(&entry).unwrap(), intact);

        // Wasmtime's thread may still write its statistics.
        let _ = fs::remove_dir_all(folder);
    }
}
