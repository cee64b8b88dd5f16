//! Makes the real folder of a host equal to what its disk has kept in a crash.

mod spared;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::content::Content;
use super::crash::Loss;
use super::disk::{Disk, MODE_OF_FOLDER};
use super::file_system::{File, FileId, retain_entries};
use super::folder::OwnFolder;
use super::real_files::{convert_name, make_node, set_mode, symlink, write_content};
use crate::base::Draw;
use crate::guest::scratch::remove_folder;
use crate::guest::wire::linux::{S_IFDIR, S_IFLNK, S_IFMT, S_IFREG, S_IRWXU};
pub(super) use spared::SparedFiles;

/// The mode, the content and the target of real files, by their paths within the folder of their host.
pub(in crate::guest) struct CleanFiles(BTreeMap<PathBuf, (u32, Content, Vec<u8>)>);

impl Disk {
    /// Replaces the real files by those that have survived. No program may run.
    pub(in crate::guest) fn crash(
        &mut self,
        folder: &mut OwnFolder,
        spared_paths: &[String],
        draws: &mut impl Draw,
    ) -> io::Result<Vec<Loss>> {
        // A database has a thousand files, and a crash changes a few.
        let mut reusable = BTreeMap::new();
        for (path, id) in self.list_paths(folder.path()) {
            let file = &self.files.files[&id];
            if is_reusable(file) {
                reusable.insert(path, (id, file.mode));
            }
        }

        let spared = SparedFiles::copy(&self.files, spared_paths);
        let losses = self.files.crash(draws);
        if let Some(spared) = spared {
            spared.restore(&mut self.files);
        }
        self.syncs.forget_failures();
        self.restore_former_inodes(folder);

        let paths = self.list_paths(folder.path());
        let unchanged = paths
            .iter()
            .filter(|(path, id)| reusable.get(path) == Some(&(*id, self.files.files[id].mode)));
        let unchanged = BTreeSet::from_iter(unchanged.map(|(path, _)| path.as_path()));

        let mut kept = BTreeSet::new();
        for (root, _) in self.list_roots(folder.path()) {
            set_mode(&root, MODE_OF_FOLDER)?;
            remove_changed_files(&root, &unchanged, &mut kept)?;
        }

        self.restore(&paths, &kept, folder)?;
        Ok(losses)
    }

    pub(super) fn restore_former_inodes(&mut self, folder: &mut OwnFolder) {
        for (id, inode) in std::mem::take(&mut self.files.former_inodes) {
            *folder.find_inode(id) = inode;
        }
    }

    /// Lists the real files that have their durable content. No program may run.
    pub(in crate::guest) fn list_clean_files(&self) -> CleanFiles {
        let paths = self.list_paths(Path::new("")).into_iter();
        let clean = paths.filter_map(|(path, id)| {
            let file = &self.files.files[&id];
            let is_clean = is_reusable(file) && file.links == 1;
            is_clean.then(|| (path, (file.mode, file.stored.clone(), file.link.clone())))
        });

        CleanFiles(clean.collect())
    }

    /// Makes the real files equal to those of the model, which must have no unsynced change. The real
    /// folder may be that of another disk, and has the `clean` files.
    pub(super) fn rebuild_real_folder(
        &mut self,
        CleanFiles(clean): &CleanFiles,
        folder: &mut OwnFolder,
    ) -> io::Result<()> {
        let paths = self.list_paths(folder.path());
        let is_unchanged = |(path, id): &&(PathBuf, FileId)| {
            let file = &self.files.files[id];
            let known = path
                .strip_prefix(folder.path())
                .ok()
                .and_then(|path| clean.get(path));

            known.is_some_and(|(mode, content, link)| {
                *mode == file.mode
                    && *link == file.link
                    && file.links == 1
                    && content.shares_all_pages(&file.stored)
            })
        };
        let unchanged =
            BTreeSet::from_iter(paths.iter().filter(is_unchanged).map(|(path, _)| &**path));

        let mut kept = BTreeSet::new();
        for (root, id) in self.list_roots(folder.path()) {
            set_mode(&root, MODE_OF_FOLDER)?;
            remove_changed_files(&root, &unchanged, &mut kept)?;
            folder.replace(&root, id)?;
        }

        for (path, id) in paths.iter().filter(|(path, _)| kept.contains(path)) {
            folder.replace(path, *id)?;
        }
        self.restore(&paths, &kept, folder)
    }

    /// Creates the `paths` that are not `kept`.
    fn restore(
        &mut self,
        paths: &[(PathBuf, FileId)],
        kept: &BTreeSet<PathBuf>,
        folder: &mut OwnFolder,
    ) -> io::Result<()> {
        let mut existing: BTreeMap<FileId, &Path> = BTreeMap::new();
        let mut missing = Vec::new();

        for (path, id) in paths {
            let relative = path.strip_prefix(folder.path()).unwrap_or(path);
            self.files.get(*id).path = self.show_path(relative);

            if kept.contains(path) {
                existing.insert(*id, path);
            } else {
                missing.push((path, *id));
            }
        }

        for &(path, id) in &missing {
            let file = &self.files.files[&id];
            match (existing.insert(id, path), file.mode & S_IFMT) {
                (Some(other), _) => fs::hard_link(other, path)?,
                (None, S_IFDIR) => fs::create_dir(path)?,
                (None, S_IFLNK) => symlink(convert_name(&file.link), path)?,
                (None, S_IFREG) => write_content(path, &file.stored)?,
                (None, _) => make_node(path, file.mode)?,
            }
            folder.replace(path, id)?;
        }

        // A folder can be read-only.
        for (path, id) in missing.iter().rev() {
            let mode = self.files.files[id].mode;
            if mode & S_IFMT != S_IFLNK {
                set_mode(path, mode)?;
            }
        }

        let exists = |id: &FileId| existing.contains_key(id) || self.roots.contains(id);
        retain_entries(&mut self.files.files, |id, _| exists(id));
        Ok(())
    }
}

/// True if the real file has the durable content, or if the real folder can get other entries.
fn is_reusable(file: &File) -> bool {
    match file.mode & S_IFMT {
        S_IFREG => file.unsynced.is_empty() && file.failed.is_empty(),
        S_IFDIR => file.mode & S_IRWXU == S_IRWXU,
        S_IFLNK => true,
        _ => false,
    }
}

/// Adds the remaining paths to `kept`. An unchanged file goes too if its folder has changed.
fn remove_changed_files(
    folder: &Path,
    unchanged: &BTreeSet<&Path>,
    kept: &mut BTreeSet<PathBuf>,
) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        let is_folder = entry.file_type()?.is_dir();

        if unchanged.contains(path.as_path()) {
            if is_folder {
                remove_changed_files(&path, unchanged, kept)?;
            }
            kept.insert(path);
        } else if is_folder {
            remove_folder(&path)?;
        } else {
            fs::remove_file(&path)?;
        }
    }
    Ok(())
}
