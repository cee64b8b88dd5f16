//! Makes the real files of a tree from the entries of its layers (opencontainers/image-spec, `layer.md`).
//!
//! The builder follows links in its own list of the files. Each real link leads nowhere, so no entry can
//! reach a file outside the tree.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, FileTimes, Permissions};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use super::Exception;
use crate::base::keys::quote_input;
use crate::guest::wire::linux::{ACCESSPERMS, ALLPERMS, S_IFDIR, S_IFLNK, S_IFMT, S_IFREG};
use crate::guest::wire::root::{LINK_PREFIX, NodeKind, STUB_PREFIX, resolve};
use crate::guest::wire::{Attributes, Errno, SDK_FOLDER, SYSTEM_FOLDER, keep_real_access};

/// The limits of one image with all its layers, and of one mount. The manual states them.
pub(super) const MAX_BYTES: u64 = 16 << 30;
pub(super) const MAX_ENTRIES: u64 = 2_000_000;

const WHITEOUT: &[u8] = b".wh.";
const OPAQUE_WHITEOUT: &[u8] = b".wh..wh..opq";

/// The host has its own, as a container gets them from Docker.
const PATHS_OF_SYSTEM: [&str; 6] = [
    "/dev",
    "/proc",
    "/sys",
    "/etc/hostname",
    "/etc/hosts",
    "/etc/resolv.conf",
];

pub(super) struct TreeBuilder {
    top: PathBuf,
    /// By their paths, which are empty or begin with a slash.
    nodes: BTreeMap<Vec<u8>, Node>,
    layer: usize,
    bytes: u64,
    entries: u64,
}

#[derive(Clone, Default)]
struct Node {
    exception: Exception,
    /// The target of a link.
    target: Vec<u8>,
    /// The last layer that has this file, or a file within it.
    layer: usize,
}

pub(super) enum Content<'a> {
    Folder,
    /// With its size, and the time of its last change in seconds since 1970.
    File(&'a mut dyn Read, u64, u64),
    Link(&'a [u8]),
    /// A further name of the file with this path.
    HardLink(&'a [u8]),
}

/// The message of a problem follows the name of the source.
pub(super) enum BuildError {
    Source(String),
    /// The real disk has failed.
    Cache(io::Error),
}

impl From<io::Error> for BuildError {
    fn from(error: io::Error) -> Self {
        BuildError::Cache(error)
    }
}

impl BuildError {
    pub(super) fn of_damage(why: impl std::fmt::Display) -> Self {
        BuildError::Source(format!("it is damaged or cut short: {why}"))
    }

    pub(super) fn of_size() -> Self {
        let limit = MAX_BYTES >> 30;
        BuildError::Source(format!(
            "it is too large: the limit is {limit} GiB in {MAX_ENTRIES} files"
        ))
    }
}

impl TreeBuilder {
    /// The first entry creates `top`.
    pub(super) fn new(top: PathBuf) -> Self {
        TreeBuilder {
            top,
            nodes: BTreeMap::new(),
            layer: 0,
            bytes: 0,
            entries: 0,
        }
    }

    pub(super) fn begin_layer(&mut self) -> Result<(), BuildError> {
        self.layer += 1;
        self.make_folders(b"").map(drop)
    }

    /// Returns false unless `path` is a whiteout. That hides only files of earlier layers.
    pub(super) fn apply_whiteout(&mut self, path: &[u8]) -> Result<bool, BuildError> {
        let (folder, name) = split_path(path)?;
        let Some(hidden) = name.strip_prefix(WHITEOUT) else {
            return Ok(false);
        };

        let folder = self.make_folders(folder)?;
        let path = [&folder, &b"/"[..], hidden].concat();

        let paths = match name {
            OPAQUE_WHITEOUT => self.list_within(&folder),
            _ => [self.list_within(&path), vec![path]].concat(),
        };

        for path in paths {
            if (self.nodes.get(&path)).is_some_and(|node| node.layer < self.layer) {
                self.remove(&path)?;
            }
        }
        Ok(true)
    }

    /// `attributes` need no type in their mode.
    pub(super) fn add(
        &mut self,
        path: &[u8],
        content: Content<'_>,
        mut attributes: Attributes,
    ) -> Result<(), BuildError> {
        self.count(0)?;
        let path = self.prepare_place(path)?;

        let is_folder = matches!(content, Content::Folder);
        let stays = is_folder && self.is_folder(&path);
        if !stays && self.nodes.contains_key(&path) {
            if path.is_empty() {
                return Err(BuildError::of_damage("its root is no folder"));
            }
            self.remove(&path)?;
        }

        let real = self.locate(&path);
        let mut node = Node::default();
        attributes.mode &= ALLPERMS;

        match content {
            Content::Folder => {
                attributes.mode |= S_IFDIR;
                if !stays {
                    fs::create_dir(&real)?;
                }
                set_real_mode(&real, attributes)?;
            }
            Content::File(source, size, modified) => {
                attributes.mode |= S_IFREG;
                self.count(size)?;
                write_file(&real, (source, size), modified)?;
                set_real_mode(&real, attributes)?;
            }
            Content::Link(target) => {
                attributes.mode = S_IFLNK | ACCESSPERMS;
                node.target = target.to_vec();
                symlink(OsStr::from_bytes(&[LINK_PREFIX, target].concat()), &real)?;
            }
            Content::HardLink(first) => {
                node = self.add_name(first, &real)?;
                attributes = node.exception.attributes;
            }
        }

        node.exception.attributes = attributes;
        node.layer = self.layer;
        self.nodes.insert(path, node);
        Ok(())
    }

    /// Call this function after the last layer of an image.
    pub(super) fn add_system_files(&mut self) -> Result<(), BuildError> {
        self.begin_layer()?;

        let of_system =
            PATHS_OF_SYSTEM.map(|path| (path.to_owned(), format!("{SYSTEM_FOLDER}{path}")));
        let of_sdk = (format!("/atropos/{SDK_FOLDER}"), SDK_FOLDER.to_owned());

        for (path, real) in of_system.into_iter().chain([of_sdk]) {
            let path = self.prepare_place(path.as_bytes())?;
            if self.nodes.contains_key(&path) {
                self.remove(&path)?;
            }

            let stub = [STUB_PREFIX, real.as_bytes()].concat();
            symlink(OsStr::from_bytes(&stub), self.locate(&path))?;
        }
        Ok(())
    }

    pub(super) fn list_exceptions(self) -> Vec<(Vec<u8>, Exception)> {
        let is_exception = |(_, one): &(Vec<u8>, Exception)| {
            let Attributes { mode, user, group } = one.attributes;
            mode != keep_real_access(mode) || user != 0 || group != 0 || !one.first_name.is_empty()
        };

        let all = (self.nodes.into_iter()).map(|(path, node)| (path, node.exception));
        all.filter(is_exception).collect()
    }

    fn count(&mut self, bytes: u64) -> Result<(), BuildError> {
        self.entries += u64::from(bytes == 0);
        self.bytes = self.bytes.saturating_add(bytes);

        match self.bytes > MAX_BYTES || self.entries > MAX_ENTRIES {
            true => Err(BuildError::of_size()),
            false => Ok(()),
        }
    }

    /// Returns the path without any link before its last name.
    fn prepare_place(&mut self, path: &[u8]) -> Result<Vec<u8>, BuildError> {
        match split_path(path)? {
            (b"", b"") => Ok(Vec::new()),
            (folder, b"") => self.make_folders(folder),
            (folder, name) => Ok([&self.make_folders(folder)?, &b"/"[..], name].concat()),
        }
    }

    /// An archive need not list the folders of its files. Returns the path without links.
    fn make_folders(&mut self, path: &[u8]) -> Result<Vec<u8>, BuildError> {
        let mut folder = Vec::new();
        let names = path.split(|byte| *byte == b'/');

        for name in [&b""[..]].into_iter().chain(names) {
            if !matches!(name, b"" | b".") {
                folder.extend([b"/", name].concat());
                if !self.is_folder(&folder) {
                    folder = self.follow(&folder, true)?;
                }
            }

            if !self.nodes.contains_key(&folder) {
                let attributes = Attributes {
                    mode: 0o755,
                    ..Attributes::default()
                };
                self.add(&folder.clone(), Content::Folder, attributes)?;
            }
            if !self.is_folder(&folder) {
                return Err(describe_entry(&folder, "is no folder, but has files"));
            }

            if let Some(node) = self.nodes.get_mut(&folder) {
                node.layer = self.layer;
            }
        }
        Ok(folder)
    }

    fn follow(&self, path: &[u8], follows: bool) -> Result<Vec<u8>, BuildError> {
        let found = resolve(path, follows, &mut |file| {
            let name = file.name.strip_suffix(b"/.").unwrap_or(&file.name);

            Ok(match self.nodes.get(name).ok_or(Errno::NOENT)? {
                node if node.target.is_empty() => NodeKind::Other,
                node => NodeKind::Link(node.target.clone()),
            })
        });

        let why = "leads to no file of the image, but a later entry needs one there";
        let found = found.map_err(|_| describe_entry(path, why))?;
        Ok(found.name)
    }

    /// Returns the node for the new name `real`.
    fn add_name(&mut self, first: &[u8], real: &Path) -> Result<Node, BuildError> {
        let first = self.follow(first, false)?;
        let is_linkable = self.nodes.contains_key(&first) && !self.is_folder(&first);
        if !is_linkable {
            return Err(describe_entry(
                &first,
                "has a hard link, but is no file of the image",
            ));
        }

        fs::hard_link(self.locate(&first), real)?;

        let mut node = self.nodes[&first].clone();
        if node.exception.first_name.is_empty() {
            node.exception.first_name = first;
        }
        Ok(node)
    }

    fn is_folder(&self, path: &[u8]) -> bool {
        let node = self.nodes.get(path);
        node.is_some_and(|node| node.exception.attributes.mode & S_IFMT == S_IFDIR)
    }

    fn list_within(&self, folder: &[u8]) -> Vec<Vec<u8>> {
        // The digit follows the slash.
        let within = self
            .nodes
            .range([folder, b"/"].concat()..[folder, b"0"].concat());
        within.map(|(path, _)| path.clone()).collect()
    }

    fn remove(&mut self, path: &[u8]) -> io::Result<()> {
        match self.is_folder(path) {
            true => fs::remove_dir_all(self.locate(path))?,
            false => fs::remove_file(self.locate(path))?,
        }

        for within in self.list_within(path) {
            self.nodes.remove(&within);
        }
        self.nodes.remove(path);
        Ok(())
    }

    fn locate(&self, path: &[u8]) -> PathBuf {
        OsStr::from_bytes(&[self.top.as_os_str().as_bytes(), path].concat()).into()
    }
}

/// Returns the folder and the last name, which is empty for the folder itself.
fn split_path(path: &[u8]) -> Result<(&[u8], &[u8]), BuildError> {
    if path.split(|byte| *byte == b'/').any(|name| name == b"..") || path.contains(&0) {
        return Err(describe_entry(path, "could lead out of the image"));
    }

    let mut path = path;
    while let Some(rest) = path.strip_suffix(b"/") {
        path = rest;
    }

    let start = path.iter().rposition(|byte| *byte == b'/');
    Ok(match path.split_at(start.map_or(0, |slash| slash + 1)) {
        (folder, b".") => (folder, b""),
        parts => parts,
    })
}

fn describe_entry(path: &[u8], problem: &str) -> BuildError {
    let path = quote_input(&String::from_utf8_lossy(path));
    BuildError::Source(format!("its entry {path} {problem}"))
}

fn set_real_mode(real: &Path, attributes: Attributes) -> io::Result<()> {
    fs::set_permissions(
        real,
        Permissions::from_mode(keep_real_access(attributes.mode)),
    )
}

/// Tells an error of the source from one of the real disk.
fn write_file(
    real: &Path,
    (source, size): (&mut dyn Read, u64),
    modified: u64,
) -> Result<(), BuildError> {
    /// The year 2200. File systems have limits.
    const LAST_SECOND: u64 = 7_258_118_400;

    let mut file = File::create_new(real)?;
    if copy_bytes(&mut source.take(size), &mut file)? < size {
        return Err(BuildError::of_damage("a file ends too early"));
    }

    let modified = UNIX_EPOCH + Duration::from_secs(modified.min(LAST_SECOND));
    Ok(file.set_times(FileTimes::new().set_modified(modified))?)
}

/// Returns their number.
pub(super) fn copy_bytes(
    source: &mut dyn Read,
    target: &mut dyn io::Write,
) -> Result<u64, BuildError> {
    let mut block = [0; 64 << 10];
    let mut count = 0;

    loop {
        match source.read(&mut block).map_err(BuildError::of_damage)? {
            0 => return Ok(count),
            size => {
                target.write_all(&block[..size])?;
                count += size as u64;
            }
        }
    }
}
