//! Copies a folder or a file of the user into a tree.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use base16ct::lower::encode_string;
use sha2::{Digest, Sha256};

use super::archive::HashingReader;
use super::builder::{BuildError, Content, MAX_ENTRIES, TreeBuilder};
use super::cache::Progress;
use crate::base::keys::quote_input;
use crate::guest::wire::Attributes;

/// All files of a source, each with its path from there. A folder precedes its files.
pub(super) struct Listing {
    source: PathBuf,
    files: Vec<(PathBuf, Metadata)>,
}

impl Listing {
    /// Omits the folder `cache`, and follows no link.
    pub(super) fn read(source: &Path, cache: &Path) -> Result<Self, BuildError> {
        let mut listing = Listing {
            source: source.to_owned(),
            files: Vec::new(),
        };
        let mut pending = vec![PathBuf::new()];

        while let Some(path) = pending.pop() {
            let real = listing.locate(&path);
            let file =
                fs::symlink_metadata(&real).map_err(|error| describe_error(&real, &error))?;

            if file.is_dir() && real != cache {
                let names = list_names(&real).map_err(|error| describe_error(&real, &error))?;
                pending.extend(names.into_iter().rev().map(|name| path.join(name)));
            }

            listing.files.push((path, file));
            if listing.files.len() as u64 > MAX_ENTRIES {
                return Err(BuildError::of_size());
            }
        }
        Ok(listing)
    }

    /// Changes with each change of a file.
    pub(super) fn stamp(&self) -> Sha256 {
        let mut hash = Sha256::new();

        for (path, file) in &self.files {
            let times = [
                file.mtime(),
                file.mtime_nsec(),
                file.ctime(),
                file.ctime_nsec(),
            ];
            hash.update(format!("{:?}", (path, file.ino(), file.len(), times)));
        }
        hash
    }

    /// Returns a hash of the names, the attributes and the contents.
    pub(super) fn copy(
        &self,
        builder: &mut TreeBuilder,
        progress: &Progress,
    ) -> Result<String, BuildError> {
        let regular = self.files.iter().filter(|(_, file)| file.is_file());
        progress.begin_step(regular.map(|(_, file)| file.len()).sum());

        let (_, top) = &self.files[0];
        let mut hash = Sha256::new();

        for (path, file) in &self.files {
            // The files of a checkout belong to another user on each machine.
            let convert = |id: u32, of_top: u32| if id == of_top { 0 } else { id };
            let attributes = Attributes {
                mode: file.mode(),
                user: convert(file.uid(), top.uid()),
                group: convert(file.gid(), top.gid()),
            };

            let real = self.locate(path);
            let name = path.as_os_str().as_bytes();
            let explain = |error| describe_error(&real, &error);
            hash.update(format!("{:?}", (name, attributes)));

            if file.is_dir() {
                builder.add(name, Content::Folder, attributes)?;
            } else if file.is_symlink() {
                let target = fs::read_link(&real).map_err(explain)?;
                hash.update(target.as_os_str().as_bytes());
                builder.add(
                    name,
                    Content::Link(target.as_os_str().as_bytes()),
                    attributes,
                )?;
            } else if file.is_file() {
                let source = progress.follow(File::open(&real).map_err(explain)?);
                let mut source = HashingReader { source, hash };

                let modified = file.mtime().try_into().unwrap_or_default();
                builder.add(
                    name,
                    Content::File(&mut source, file.len(), modified),
                    attributes,
                )?;
                hash = source.hash;
            }
        }
        Ok(format!("files:{}", encode_string(&hash.finalize())))
    }

    /// `join` would add a slash to the path of a single file.
    fn locate(&self, path: &Path) -> PathBuf {
        self.source.components().chain(path.components()).collect()
    }
}

fn list_names(folder: &Path) -> io::Result<Vec<std::ffi::OsString>> {
    let names = fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name()));
    let mut names = names.collect::<io::Result<Vec<_>>>()?;

    names.sort();
    Ok(names)
}

fn describe_error(path: &Path, error: &io::Error) -> BuildError {
    let path = quote_input(&path.to_string_lossy());
    BuildError::Source(format!("{path} cannot be read: {error}"))
}
