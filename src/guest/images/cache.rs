//! Keeps the tree of each source in the user's cache folder, until that source changes or is gone.
//!
//! Each source has a *slot* there, with a folder for each version. A command holds a shared lock on the
//! index of each tree that it uses, so that no other command removes it.

use std::cell::Cell;
use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use base16ct::lower::encode_string;
use rustix::fs::{FlockOperation, flock, syncfs};
use sha2::{Digest, Sha256};

use super::archive::{is_layout, reject_name, unpack_image};
use super::blobs::Blobs;
use super::builder::{BuildError, TreeBuilder};
use super::folder::Listing;
use super::{Exception, ImageConfig, LISTENER, TOP, Tree, TreeKind};
use crate::guest::scratch::remove_folder;
use crate::guest::wire::{self, Field, declare_structs};

/// Increase it with each change of what a tree has.
const FORMAT: u32 = 1;
/// Serves as the lock of the whole cache.
const LOCK: &str = "lock";
/// In a slot, a file with the path of its source.
const SOURCE: &str = "source";
/// In a slot, the tree that is being unpacked.
const DRAFT: &str = "draft";
const INDEX: &str = "index";

declare_structs! {
    struct Index {
        id: Vec<u8>,
        /// As JSON.
        config: Vec<u8>,
        exceptions: Vec<(Vec<u8>, Exception)>,
    }
}

/// Reports the bytes that a step has read.
pub(super) struct Progress {
    source: String,
    /// Those that are done, and all.
    bytes: Cell<[u64; 2]>,
    is_interrupted: Cell<bool>,
}

struct FollowedReader<'a, R> {
    source: R,
    progress: &'a Progress,
}

/// The error follows the name of the source.
pub(super) fn unpack(kind: TreeKind, path: &Path, name: Option<&str>) -> Result<Tree, String> {
    let source = path.canonicalize().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => "there is no such file or folder".to_owned(),
        _ => error.to_string(),
    })?;
    if !source.is_file() && !source.is_dir() {
        return Err("it is neither a file nor a folder".to_owned());
    }

    let progress = Progress {
        source: format!(
            "{}{}",
            path.display(),
            name.map_or(String::new(), |name| format!(":{name}"))
        ),
        bytes: Cell::default(),
        is_interrupted: Cell::new(false),
    };
    let cache = locate_cache()?;

    let result = find_or_create((kind, &source, name), &cache, &progress);
    progress.report([0; 2]);

    result.map_err(|error| match error {
        _ if progress.is_interrupted.get() => "its unpacking was interrupted".to_owned(),
        BuildError::Source(why) => why,
        BuildError::Cache(error) => format!(
            "it cannot be unpacked into `{}`: {error}; `XDG_CACHE_HOME` selects another folder",
            cache.display()
        ),
    })
}

#[expect(
    clippy::disallowed_methods,
    reason = "no run depends on the place of the cache"
)]
fn locate_cache() -> Result<PathBuf, String> {
    let read = |name| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };

    let folder = read("XDG_CACHE_HOME").or_else(|| Some(read("HOME")?.join(".cache")));
    let folder = folder.ok_or("it needs a folder to be unpacked into: set `XDG_CACHE_HOME`")?;
    Ok(folder.join("atropos/images"))
}

fn find_or_create(
    (kind, source, name): (TreeKind, &Path, Option<&str>),
    cache: &Path,
    progress: &Progress,
) -> Result<Tree, BuildError> {
    // An image can have secrets.
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(cache)?;
    let cache = cache.canonicalize()?;

    let lock = File::create(cache.join(LOCK))?;
    flock(&lock, FlockOperation::LockExclusive).map_err(io::Error::from)?;

    let listing = Listing::read(source, &cache)?;
    let key = Sha256::new_with_prefix(format!("{:?}", (FORMAT, kind, source, name)));
    let slot = cache.join(abbreviate(key));
    let folder = slot.join(abbreviate(listing.stamp()));

    if let Some(tree) = load(&folder) {
        return Ok(tree);
    }

    remove_stale_trees(&cache, &slot)?;
    let draft = slot.join(DRAFT);
    fs::create_dir_all(&draft)?;
    fs::write(slot.join(SOURCE), source.as_os_str().as_bytes())?;

    let result = build((kind, source, name), &listing, &draft, progress);
    if result.is_err() {
        // The first error says more.
        let _ = remove_folder(&draft);
    }
    result?;

    // After a real power cut, a tree must not have empty files.
    syncfs(&lock).map_err(io::Error::from)?;
    fs::rename(&draft, &folder)?;
    load(&folder).ok_or_else(|| io::Error::other("its index cannot be read").into())
}

fn build(
    (kind, source, name): (TreeKind, &Path, Option<&str>),
    listing: &Listing,
    draft: &Path,
    progress: &Progress,
) -> Result<(), BuildError> {
    let mut builder = TreeBuilder::new(draft.join(TOP));
    let has_images = kind == TreeKind::Image && (source.is_file() || is_layout(source));

    let (id, config) = if has_images {
        let scratch = draft.join("archive");
        let blobs = Blobs::open(source, &scratch, progress)?;
        let image = unpack_image(&blobs, name, &mut builder, progress)?;

        if scratch.exists() {
            fs::remove_file(scratch)?;
        }
        image
    } else {
        reject_name(name)?;
        (
            listing.copy(&mut builder, progress)?,
            ImageConfig::default(),
        )
    };

    if kind == TreeKind::Image {
        builder.add_system_files()?;
    }

    let index = Index {
        id: id.into(),
        config: serde_json::to_vec(&config).map_err(io::Error::from)?,
        exceptions: builder.list_exceptions(),
    };
    Ok(fs::write(draft.join(INDEX), wire::encode(&index))?)
}

/// Returns `None` unless the folder has a whole tree.
fn load(folder: &Path) -> Option<Tree> {
    let mut file = File::open(folder.join(INDEX)).ok()?;
    fs::symlink_metadata(folder.join(TOP)).ok()?;

    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).ok()?;
    let index: Index = wire::decode(&bytes)?;

    let tree = Tree {
        folder: folder.to_owned(),
        id: String::from_utf8(index.id).ok()?,
        config: serde_json::from_slice(&index.config).ok()?,
        exceptions: index.exceptions.into_iter().collect(),
    };

    // The lock lasts as long as the process.
    flock(&file, FlockOperation::LockShared).ok()?;
    std::mem::forget(file);
    Some(tree)
}

/// Empties `own_slot` and the slots without a source, except for the trees that are in use.
fn remove_stale_trees(cache: &Path, own_slot: &Path) -> io::Result<()> {
    let has_source = |slot: &Path| {
        fs::read(slot.join(SOURCE)).is_ok_and(|path| Path::new(OsStr::from_bytes(&path)).exists())
    };
    let is_in_use = |tree: &Path| {
        let index = File::open(tree.join(INDEX));
        index.is_ok_and(|file| flock(&file, FlockOperation::NonBlockingLockExclusive).is_err())
    };

    for slot in list_folders(cache)? {
        // A command that was killed has left its draft.
        remove_folder(&slot.join(DRAFT))?;
        if slot != own_slot && has_source(&slot) {
            continue;
        }

        let (used, unused): (Vec<_>, Vec<_>) = list_folders(&slot)?
            .into_iter()
            .partition(|tree| is_in_use(tree));

        for folder in unused.into_iter().chain(used.is_empty().then_some(slot)) {
            // Without its index, a partly removed tree is none.
            let _ = fs::remove_file(folder.join(INDEX));
            remove_folder(&folder)?;
        }
    }
    Ok(())
}

fn list_folders(parent: &Path) -> io::Result<Vec<PathBuf>> {
    let mut folders = Vec::new();

    for entry in fs::read_dir(parent)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            folders.push(entry.path());
        }
    }
    Ok(folders)
}

fn abbreviate(hash: Sha256) -> String {
    encode_string(&hash.finalize()[..8])
}

impl Progress {
    pub(super) fn begin_step(&self, bytes: u64) {
        self.report([0, bytes]);
    }

    pub(super) fn follow<R: Read>(&self, source: R) -> impl Read + use<'_, R> {
        FollowedReader {
            source,
            progress: self,
        }
    }

    fn report(&self, bytes: [u64; 2]) {
        self.bytes.set(bytes);

        if LISTENER
            .get()
            .is_some_and(|goes_on| !goes_on(&self.source, bytes))
        {
            self.is_interrupted.set(true);
        }
    }
}

impl<R: Read> Read for FollowedReader<'_, R> {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        let size = self.source.read(target)?;

        let [done, all] = self.progress.bytes.get();
        self.progress.report([done + size as u64, all]);

        match self.progress.is_interrupted.get() {
            true => Err(io::Error::other("interrupted")),
            false => Ok(size),
        }
    }
}
