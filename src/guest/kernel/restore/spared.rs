//! Lets some files survive a crash as programs have seen them, to learn whether their damage matters.
//!
//! The crash makes all its draws first, so every other file gets the same damage as without this.

use std::collections::BTreeMap;

use crate::guest::kernel::content::Content;
use crate::guest::kernel::file_system::{File, FileId, FileSystem, Name, retain_entries};
use crate::guest::wire::linux::{S_IFDIR, S_IFMT};

pub(in crate::guest::kernel) struct SparedFiles {
    names: BTreeMap<Name, Option<FileId>>,
    /// Each with the mode of its file.
    contents: BTreeMap<FileId, (Content, u32)>,
}

impl SparedFiles {
    /// Call this function before the crash. The `paths` are those of its losses. A lost name is
    /// spared together with the content of its file.
    pub(in crate::guest::kernel) fn copy(system: &FileSystem, paths: &[String]) -> Option<Self> {
        paths.first()?;
        let is_spared = |path: &[u8]| {
            paths
                .iter()
                .any(|one| *one == String::from_utf8_lossy(path))
        };

        let mut names = BTreeMap::new();
        for step in &system.journal {
            let changes = &step.what.names;

            if changes.last().is_some_and(|((_, name), _)| is_spared(name)) {
                for (name, _) in changes {
                    names.insert(name.clone(), system.names.get(name).copied());
                }
            }
        }

        let mut contents = BTreeMap::new();
        for (id, file) in &system.files {
            if is_spared(file.path.as_bytes()) || names.values().any(|own| *own == Some(*id)) {
                contents.insert(*id, (read_visible_content(file), file.mode));
            }
        }

        Some(SparedFiles { names, contents })
    }

    /// Call this function after the crash.
    pub(in crate::guest::kernel) fn restore(self, system: &mut FileSystem) {
        for (name, id) in self.names {
            let Some(id) = id else {
                system.stored_names.remove(&name);
                continue;
            };

            // A folder has only one name.
            if system.files[&id].mode & S_IFMT == S_IFDIR {
                retain_entries(&mut system.stored_names, |_, other| *other != id);
            }
            system.stored_names.insert(name, id);
        }

        for (id, (content, mode)) in self.contents {
            if let Some(file) = system.files.get_mut(&id) {
                file.stored = content;
                file.mode = mode;
                system.former_inodes.remove(&id);
            }
        }

        system.mount();
    }
}

fn read_visible_content(file: &File) -> Content {
    let mut content = file.stored.clone();
    file.unsynced.clone().store(&mut content, u64::MAX);

    // No later edit has touched their pages.
    for (offset, bytes) in &file.failed {
        content.write(*offset, bytes);
    }
    content
}
