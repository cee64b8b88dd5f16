//! The images of containers, and the folders that they mount. Each becomes a [`Tree`] of real files,
//! which all hosts share and none changes.
//!
//! * `container` has what one host makes of its trees, and `users` reads their accounts.
//! * `cache` unpacks each source once. `archive` knows the formats of images, and `blobs` finds their
//!   parts. `entries` reads a tar file, `builder` applies the layers, and `folder` copies a folder.
//!
//! `wire/root.rs` says how a host changes its root without changing a tree.

#[cfg(all(feature = "servers", target_os = "linux"))]
mod archive;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod blobs;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod builder;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod cache;
mod container;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod entries;
#[cfg(all(feature = "servers", target_os = "linux"))]
mod folder;
mod users;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use serde::{Deserialize, Deserializer, Serialize};

pub(super) use container::{Container, ContainerMount, MountKind};
pub(crate) use container::{MountSource, Mounts, check_target_of_mount, parse_signal};
pub(super) use users::Account;

use super::wire::{Attributes, Field, declare_structs};

/// The name of the files within the folder of a tree.
pub(super) const TOP: &str = "root";
/// Ends the source of a mount that no host can change.
pub(crate) const READ_ONLY: &str = ":ro";

/// Takes the path of the source, and the bytes that are done of all. Returns false to give up.
type Listener = Box<dyn Fn(&str, [u64; 2]) -> bool + Send + Sync>;

static LISTENER: OnceLock<Listener> = OnceLock::new();

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum TreeKind {
    Image,
    /// The source of a bind mount.
    Mount,
}

pub(crate) struct Tree {
    /// Has [`TOP`], and is absolute and without links.
    pub(super) folder: PathBuf,
    /// A hash of the content. For an archive, `docker images` shows the same.
    pub(crate) id: String,
    pub(crate) config: ImageConfig,
    /// By the paths from [`TOP`]. Any other file belongs to `root`, and has its real mode.
    pub(super) exceptions: BTreeMap<Vec<u8>, Exception>,
}

declare_structs! {
    /// What the real file of a tree cannot tell.
    struct Exception {
        attributes: Attributes,
        /// For a further name of a file, the first one. It is empty otherwise.
        first_name: Vec<u8>,
    }
}

/// The part `config` of the configuration of an image (opencontainers/image-spec, `config.md`).
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct ImageConfig {
    #[serde(deserialize_with = "accept_null")]
    pub(crate) entrypoint: Vec<String>,
    #[serde(rename = "Cmd", deserialize_with = "accept_null")]
    pub(crate) command: Vec<String>,
    #[serde(rename = "Env", deserialize_with = "accept_null")]
    pub(super) environment: Vec<String>,
    #[serde(deserialize_with = "accept_null")]
    user: String,
    #[serde(deserialize_with = "accept_null")]
    working_dir: String,
    #[serde(deserialize_with = "accept_null")]
    volumes: BTreeMap<String, serde_json::Value>,
    #[serde(deserialize_with = "accept_null")]
    stop_signal: String,
    #[serde(deserialize_with = "accept_null")]
    healthcheck: Healthcheck,
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Healthcheck {
    #[serde(deserialize_with = "accept_null")]
    test: Vec<String>,
}

impl ImageConfig {
    /// Returns the words of its command. The list is empty if the image has none.
    pub(crate) fn list_words_of_healthcheck(&self) -> Vec<String> {
        convert_healthcheck(&self.healthcheck.test)
    }
}

/// `test` has the form of Docker, such as `["CMD-SHELL", "pg_isready"]`. Returns the words of its command.
pub(crate) fn convert_healthcheck(test: &[String]) -> Vec<String> {
    match test {
        [form, words @ ..] if form == "CMD" => words.to_vec(),
        [form, words @ ..] if form == "CMD-SHELL" => {
            [&["/bin/sh".to_owned(), "-c".to_owned()], words].concat()
        }
        _ => Vec::new(),
    }
}

/// Go writes `null` for an empty list.
fn accept_null<'a, T, D>(source: D) -> Result<T, D::Error>
where
    T: Default + Deserialize<'a>,
    D: Deserializer<'a>,
{
    Option::deserialize(source).map(Option::unwrap_or_default)
}

/// Without this call, unpacking is silent, and nothing interrupts it.
pub(crate) fn follow_unpacking(listener: Listener) {
    LISTENER.get_or_init(|| listener);
}

/// `reference` is a path. That of an image can end with `:NAME`, and that of a mount with [`READ_ONLY`].
///
/// All runs of a command get the same tree, even if its source changes meanwhile.
pub(crate) fn open_tree(kind: TreeKind, reference: &str) -> Result<Arc<Tree>, String> {
    static OPEN: Mutex<BTreeMap<(TreeKind, String), Arc<Tree>>> = Mutex::new(BTreeMap::new());

    let mut open = OPEN.lock().unwrap_or_else(PoisonError::into_inner);
    let key = (kind, reference.to_owned());
    if let Some(tree) = open.get(&key) {
        return Ok(Arc::clone(tree));
    }

    let (path, name) = split_reference(kind, reference);
    let tree = Arc::new(unpack(kind, Path::new(path), name)?);
    open.insert(key, Arc::clone(&tree));
    Ok(tree)
}

pub(crate) fn has_source(kind: TreeKind, reference: &str) -> bool {
    Path::new(split_reference(kind, reference).0).exists()
}

/// Returns the path, and the name of an image within it. A folder on the way can have a colon too.
pub(crate) fn split_reference(kind: TreeKind, reference: &str) -> (&str, Option<&str>) {
    if kind == TreeKind::Mount {
        return (reference.strip_suffix(READ_ONLY).unwrap_or(reference), None);
    }

    let colons = reference.match_indices(':');
    let splits = colons.map(|(at, _)| (&reference[..at], Some(&reference[at + 1..])));
    let splits = Vec::from_iter(splits.chain([(reference, None)]));

    let existing = splits.iter().rfind(|(path, _)| Path::new(path).exists());
    *existing.unwrap_or(&splits[0])
}

#[cfg(all(feature = "servers", target_os = "linux"))]
use cache::unpack;

#[cfg(not(all(feature = "servers", target_os = "linux")))]
fn unpack(_: TreeKind, _: &Path, _: Option<&str>) -> Result<Tree, String> {
    Err("images run only on x86-64 Linux".to_owned())
}
