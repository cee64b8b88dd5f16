//! Damages a file that is durable, as a failing disk or a faulty file system does.
//!
//! The kinds are those of Jepsen's `nemesis/file.clj`, and of Ganesan et al., "Redundancy Does Not
//! Imply Fault Tolerance", FAST 2017.

use std::fs;
use std::io;
use std::path::Path;

use super::content::{Content, PAGE_BYTES};
use super::disk::Disk;
use super::folder::OwnFolder;
use super::real_files::{identify, set_mode, write_content};
use crate::base::Draw;
use crate::guest::FileDamage;
use crate::guest::wire::linux::S_IWUSR;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum DamageKind {
    FlippedBit,
    Truncation,
    MisplacedBlock,
}

impl Disk {
    /// Returns `None` if no file can have this damage. No program may run.
    pub(in crate::guest) fn damage(
        &mut self,
        kind: DamageKind,
        folder: &OwnFolder,
        draws: &mut impl Draw,
    ) -> io::Result<Option<FileDamage>> {
        let paths = self.list_paths(folder.path());
        let mut pages = Vec::new();
        for (path, id) in &paths {
            let file = &self.files.files[id];
            if file.unsynced.is_empty() && file.failed.is_empty() {
                // Logs often reserve most of their size in advance.
                let used = file.stored.list_pages();
                let used = used.filter(|(_, page)| page.iter().any(|byte| *byte != 0));
                pages.extend(used.map(|(start, page)| (path, *id, start, page)));
            }
        }
        if pages.is_empty() {
            return Ok(None);
        }

        let (path, id, start, page) = pages[draws.below(pages.len() as u64) as usize];
        let index = draws.below(page.len() as u64);
        let offset = start + index;
        let name = self.files.files[&id].path.clone();

        let description = match kind {
            DamageKind::FlippedBit => {
                let byte = page[index as usize] ^ 1 << draws.below(8);
                self.files.get(id).stored.write(offset, &[byte]);
                format!("a bit of `{name}` has flipped at the offset {offset}")
            }
            DamageKind::Truncation => {
                let file = self.files.get(id);
                let size = std::mem::replace(&mut file.size, offset);
                file.stored.resize(offset);
                self.files.free_blocks_behind(id, offset);
                format!("`{name}` is truncated from {size} to {offset} bytes")
            }
            DamageKind::MisplacedBlock => {
                let mut others = pages.clone();
                others.retain(|(.., other)| !other.starts_with(page));
                if others.is_empty() {
                    return Ok(None);
                }

                let (_, source, from, bytes) = others[draws.below(others.len() as u64) as usize];
                let mut bytes = bytes.to_vec();
                bytes.resize(page.len(), 0);

                self.files.get(id).stored.write(start, &bytes);
                format!(
                    "the block {} of `{name}` has the content of the block {} of `{}`",
                    start / PAGE_BYTES,
                    from / PAGE_BYTES,
                    self.files.files[&source].path
                )
            }
        };

        overwrite(path, &self.files.files[&id].stored)?;
        Ok(Some(FileDamage {
            text: description,
            path: name,
            is_of_crash: false,
            lost_writes: Vec::new(),
        }))
    }
}

/// The file can be read-only.
fn overwrite(path: &Path, content: &Content) -> io::Result<()> {
    let (_, mode) = identify(&fs::metadata(path)?);

    set_mode(path, mode | S_IWUSR)?;
    write_content(path, content)?;
    set_mode(path, mode)
}
