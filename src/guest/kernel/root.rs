//! The disk of a host that has its own root. `wire/root.rs` describes its stubs.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::content::PAGE_BYTES;
use super::disk::{Disk, DiskEvent, MODE_OF_FOLDER};
use super::file_system::FileId;
use super::folder::OwnFolder;
use super::real_files::{
    convert_name, count_names, identify, read_content, set_mode, symlink, write_content,
};
use crate::base::Digest;
use crate::guest::START_OF_RUN_NS;
use crate::guest::images::{Container, ContainerMount, MountKind, TOP};
use crate::guest::wire::linux::{ACCESSPERMS, S_IFLNK, S_IFMT, S_IFREG};
use crate::guest::wire::root::{Mount, NodeKind, Resolved, STUB_PREFIX, TREES_FOLDER, resolve};
use crate::guest::wire::{Attributes, Errno, Inode, OWN_DEVICE, SYSTEM_FOLDER};

impl Container {
    /// Returns the folder of the mount of `tmpfs` at this position, within the own folder.
    pub(in crate::guest) fn locate_memory(position: usize) -> String {
        format!("{SYSTEM_FOLDER}/tmp/{position}")
    }

    /// Lists the real path and the content of each stub within a mount of `tmpfs`.
    pub(in crate::guest) fn list_stubs_in_memory(&self) -> Vec<(String, Vec<u8>)> {
        let describe = |mount: &ContainerMount| {
            let (MountKind::Bind(index), Some((position, rest))) =
                (mount.kind, self.find_memory_around(mount))
            else {
                return None;
            };

            let stub = [STUB_PREFIX, locate_tree(index).as_bytes()].concat();
            Some((
                format!("{}/{rest}", Container::locate_memory(position)),
                stub,
            ))
        };
        self.mounts.iter().filter_map(describe).collect()
    }

    /// Returns its position, and the path of `inner` within it.
    fn find_memory_around<'a>(&self, inner: &'a ContainerMount) -> Option<(usize, &'a str)> {
        self.mounts
            .iter()
            .enumerate()
            .find_map(|(position, outer)| {
                let rest = inner
                    .target
                    .strip_prefix(&outer.target)?
                    .strip_prefix('/')?;
                (outer.kind == MountKind::Memory).then_some((position, rest))
            })
    }

    /// `path` is absolute, or within the own folder. Returns `None` unless it is one of a tree.
    pub(super) fn describe_shared(&self, path: &Path) -> Option<Inode> {
        let (index, within) = self.find_tree(path)?;
        let tree = &self.trees[index];

        let real = PathBuf::from_iter(
            [&tree.folder, Path::new(TOP)]
                .into_iter()
                .chain(within.iter().map(Path::new)),
        );
        let file = fs::symlink_metadata(real).ok()?;

        let name = within
            .iter()
            .flat_map(|name| [b"/", name.as_encoded_bytes()].concat());
        let name = Vec::from_iter(name);
        let exception = tree.exceptions.get(&name);
        let first_name = exception
            .map(|one| &one.first_name)
            .filter(|first| !first.is_empty());

        // Interpreters compare the times of their sources with those in their caches.
        let age = file
            .modified()
            .ok()?
            .duration_since(std::time::UNIX_EPOCH)
            .ok()?;
        let time = if file.is_file() {
            age.as_nanos() as u64
        } else {
            START_OF_RUN_NS
        };

        let usual = Attributes {
            mode: identify(&file).1,
            ..Attributes::default()
        };
        Some(Inode {
            device: OWN_DEVICE,
            // Above the numbers of the own files, and exact in JavaScript.
            number: Digest::of((index, first_name.unwrap_or(&name))) >> 17 | 1 << 47,
            accessed: time,
            modified: time,
            changed: time,
            attributes: Some(exception.map_or(usual, |one| one.attributes)),
        })
    }

    fn find_tree<'a>(&self, path: &'a Path) -> Option<(usize, &'a Path)> {
        self.trees.iter().enumerate().find_map(|(index, tree)| {
            let within = path.strip_prefix(locate_tree(index));
            let within = within.or_else(|_| path.strip_prefix(tree.folder.join(TOP)));
            Some((index, within.ok()?))
        })
    }
}

impl Disk {
    /// The disk must be empty. It stays so until `install_root` or `install_image`.
    pub(super) fn attach_container(&mut self, container: Rc<Container>, folder: &mut OwnFolder) {
        let root = self.roots[0];
        self.files.get(root).path = "/".to_owned();

        let top = container.describe_shared(Path::new(&locate_tree(0)));
        folder.find_inode(root).attributes = top.and_then(|inode| inode.attributes);
        self.container = Some(container);
    }

    /// Fills the empty disk with the image and the mounts, if it has any.
    pub(in crate::guest) fn install_root(&mut self, folder: &mut OwnFolder) -> io::Result<()> {
        let Some(container) = self.container.clone() else {
            return Ok(());
        };
        self.add_stubs(
            self.roots[0],
            &Resolved::of_root(),
            locate_tree(0).as_bytes(),
            folder,
        )?;

        for (position, mount) in container.mounts.iter().enumerate() {
            let target = mount.target.as_bytes();
            let result = match mount.kind {
                _ if container.find_memory_around(mount).is_some() => Ok(()),
                MountKind::Volume => self.make_folders(target, folder),
                MountKind::Memory => {
                    self.mount(target, &Container::locate_memory(position), folder)
                }
                MountKind::Bind(index) => self.mount(target, &locate_tree(index), folder),
            };
            result.map_err(|error| describe_failure("mount", &mount.target, &error))?;
        }

        let working_folder = &container.working_folder;
        let result = self.make_folders(working_folder.as_bytes(), folder);
        result.map_err(|error| describe_failure("create", working_folder, &error))?;

        // Only the own copy of a folder follows a rename.
        let name = folder.resolve(working_folder.as_bytes())?.name;
        self.unshare(&name, folder)?;

        self.files.commit(u64::MAX);
        Ok(())
    }

    /// The image is the first one.
    pub(in crate::guest) fn list_mounts(&self, folder: &OwnFolder) -> io::Result<Vec<Mount>> {
        let container = self.container.as_ref().expect("the host has a root");
        let convert = |path: PathBuf| path.into_os_string().into_encoded_bytes();
        let locate_files = |index: usize| convert(container.trees[index].folder.join(TOP));

        let mut mounts = vec![Mount {
            real: locate_files(0),
            is_shared: true,
            ..Mount::default()
        }];

        for (position, mount) in container.mounts.iter().enumerate() {
            let target = mount.target.as_bytes();
            let real = match mount.kind {
                MountKind::Volume => Vec::new(),
                MountKind::Memory => convert(
                    folder
                        .path()
                        .canonicalize()?
                        .join(Container::locate_memory(position)),
                ),
                MountKind::Bind(index) => locate_files(index),
            };

            mounts.push(Mount {
                name: folder
                    .resolve(target)
                    .map_or(target.to_vec(), |file| file.name),
                real,
                is_shared: matches!(mount.kind, MountKind::Bind(_)),
                is_read_only: mount.is_read_only,
            });
        }
        Ok(mounts)
    }

    /// Returns the path from the root, at which `install` can write the file `path` of the scenario.
    pub(super) fn prepare_file(
        &mut self,
        path: &str,
        folder: &mut OwnFolder,
    ) -> io::Result<String> {
        let path = match (&self.container, path.starts_with('/')) {
            (None, _) => return Ok(path.to_owned()),
            (Some(container), false) => format!("{}/{path}", container.working_folder),
            (Some(_), true) => path.to_owned(),
        };

        let name = self.prepare_place(path.as_bytes(), folder);
        let name = name.map_err(|error| describe_failure("write", &path, &error))?;
        Ok(String::from_utf8_lossy(&name[1..]).into_owned())
    }

    /// Serves the request of a program.
    pub(super) fn unshare_for_program(
        &mut self,
        name: &[u8],
        folder: &mut OwnFolder,
    ) -> Result<(), Errno> {
        let file = folder.resolve(name).ok().filter(|file| file.name == name);
        let real = file.map(|file| folder.path().join(convert_name(&file.real)));

        let regular = real.and_then(|real| fs::metadata(real).ok().filter(fs::Metadata::is_file));
        if regular.is_some_and(|file| file.len().div_ceil(PAGE_BYTES) > self.count_free_blocks()) {
            let path = String::from_utf8_lossy(name).into_owned();
            self.events.push(DiskEvent::NoSpace(path));
            return Err(Errno::NOSPC);
        }

        self.unshare(name, folder).map(drop).map_err(|_| Errno::IO)
    }

    /// Replaces each stub of a tree on the way to `name`, which has no link before its last name.
    /// Returns the file, if it exists.
    fn unshare(&mut self, name: &[u8], folder: &mut OwnFolder) -> io::Result<Option<FileId>> {
        let mut id = self.roots[0];
        let mut path = Vec::new();

        for part in name.split(|byte| *byte == b'/').skip(1) {
            let Some(next) = self.files.names.get(&(id, part.to_vec())) else {
                return Ok(None);
            };
            id = *next;
            path.extend([b"/", part].concat());

            let stub = self.files.files[&id].link.strip_prefix(STUB_PREFIX);
            let shared = stub.filter(|real| real.starts_with(TREES_FOLDER.as_bytes()));
            if let Some(shared) = shared.map(<[u8]>::to_vec) {
                self.copy_shared_file(id, &Resolved::of_own_file(&path), &shared, folder)?;
            }
        }
        Ok(Some(id))
    }

    /// The copy keeps the id of its stub, so it is as durable as that was.
    fn copy_shared_file(
        &mut self,
        id: FileId,
        place: &Resolved,
        shared: &[u8],
        folder: &mut OwnFolder,
    ) -> io::Result<()> {
        let [source, real] =
            [shared, &place.real].map(|path| folder.path().join(convert_name(path)));
        let file = fs::symlink_metadata(&source)?;
        let (_, mode) = identify(&file);

        fs::remove_file(&real)?;
        self.files.get(id).link.clear();
        self.files.get(id).mode = mode;

        if file.is_dir() {
            fs::create_dir(&real)?;
            self.add_stubs(id, place, shared, folder)?;
        } else {
            let content = read_content(&fs::File::open(&source)?)?;
            write_content(&real, &content)?;

            self.files.allocate(id, 0, content.size);
            self.files.get(id).size = content.size;
            self.files.get(id).stored = content;
        }
        set_mode(&real, mode)?;
        folder.replace(&real, id)?;

        let container = self.container.as_ref().expect("a stub has a tree");
        let inode = container.describe_shared(convert_name(shared));
        let mut inode = inode.ok_or(io::ErrorKind::NotFound)?;

        // As in overlayfs, the other names keep the file of the image.
        if mode & S_IFMT == S_IFREG && count_names(&file) > 1 {
            inode.number = id;
        }
        *folder.find_inode(id) = inode;
        Ok(())
    }

    /// Gives the empty folder `id` a durable entry for each one of the folder `shared`.
    fn add_stubs(
        &mut self,
        id: FileId,
        place: &Resolved,
        shared: &[u8],
        folder: &mut OwnFolder,
    ) -> io::Result<()> {
        let container = self.container.clone().expect("a stub has a tree");
        let entries = fs::read_dir(folder.path().join(convert_name(shared)))?;
        let mut entries = entries.collect::<io::Result<Vec<_>>>()?;
        entries.sort_by_key(fs::DirEntry::file_name);

        for entry in entries {
            let name = entry.file_name().into_encoded_bytes();
            let within = [shared, b"/", &name].concat();

            let (target, inode) = match entry.file_type()?.is_symlink() {
                true => (
                    fs::read_link(entry.path())?
                        .into_os_string()
                        .into_encoded_bytes(),
                    container.describe_shared(convert_name(&within)),
                ),
                false => ([STUB_PREFIX, &within].concat(), None),
            };

            let real = folder
                .path()
                .join(convert_name(&place.real))
                .join(entry.file_name());
            let link = self.create_link(target, &real, folder)?;
            self.files.add_durable_name((id, name), link);

            if let Some(inode) = inode {
                *folder.find_inode(link) = inode;
            }
        }
        Ok(())
    }

    fn create_link(
        &mut self,
        target: Vec<u8>,
        real: &Path,
        folder: &mut OwnFolder,
    ) -> io::Result<FileId> {
        symlink(convert_name(&target), real)?;

        let id = folder.adopt(real, OWN_DEVICE)?;
        self.add_file(id, S_IFLNK | ACCESSPERMS).link = target;
        Ok(id)
    }

    /// `source` is within the own folder.
    fn mount(&mut self, target: &[u8], source: &str, folder: &mut OwnFolder) -> io::Result<()> {
        let name = self.prepare_place(target, folder)?;
        let (parent, last) = split_last_name(&name);
        let parent = self
            .unshare(parent, folder)?
            .ok_or(io::ErrorKind::NotFound)?;

        // The mounts within it come later, so the name is a stub, or a folder of stubs.
        let real = folder
            .path()
            .join(convert_name(&Resolved::of_own_file(&name).real));
        match fs::symlink_metadata(&real) {
            Ok(file) if file.is_dir() => fs::remove_dir_all(&real)?,
            Ok(_) => fs::remove_file(&real)?,
            Err(_) => {}
        }

        let stub = self.create_link([STUB_PREFIX, source.as_bytes()].concat(), &real, folder)?;
        self.files.link(vec![((parent, last.to_vec()), Some(stub))]);
        Ok(())
    }

    /// Gives the host its own folder for the file `path`. Returns its path without links.
    fn prepare_place(&mut self, path: &[u8], folder: &mut OwnFolder) -> io::Result<Vec<u8>> {
        self.make_folders(split_last_name(path).0, folder)?;
        let name = folder.resolve(path)?.name;

        let parent = self.unshare(split_last_name(&name).0, folder)?;
        match parent.is_some_and(|id| self.files.is_folder(id)) && !name.is_empty() {
            true => Ok(name),
            false => Err(io::Error::other("it is not in a folder of the disk")),
        }
    }

    /// Creates the missing ones for `root`, as Docker does.
    fn make_folders(&mut self, path: &[u8], folder: &mut OwnFolder) -> io::Result<()> {
        let ends = (1..=path.len()).filter(|end| matches!(path.get(*end), None | Some(b'/')));

        for end in ends {
            let file = folder.resolve(&path[..end])?;
            let real = folder.path().join(convert_name(&file.real));

            // The files of the system appear at their first use.
            if real.exists() || file.real.starts_with(SYSTEM_FOLDER.as_bytes()) && !file.is_shared()
            {
                continue;
            }

            let (parent, last) = split_last_name(&file.name);
            let parent = self
                .unshare(parent, folder)?
                .ok_or(io::ErrorKind::NotFound)?;

            let real = folder
                .path()
                .join(convert_name(&Resolved::of_own_file(&file.name).real));
            fs::create_dir(&real)?;
            set_mode(&real, MODE_OF_FOLDER)?;

            let id = folder.adopt(&real, OWN_DEVICE)?;
            self.add_file(id, MODE_OF_FOLDER);
            self.files.link(vec![((parent, last.to_vec()), Some(id))]);
        }
        Ok(())
    }
}

impl OwnFolder {
    /// Follows a path from the root of the host, as a program would.
    pub(in crate::guest) fn resolve(&self, path: &[u8]) -> io::Result<Resolved> {
        let read_link =
            |file: &Resolved| match fs::read_link(self.path().join(convert_name(&file.real))) {
                Ok(target) => Ok(target.into_os_string().into_encoded_bytes()),
                Err(error) => Err(error
                    .raw_os_error()
                    .map_or(Errno::IO, |code| Errno(code as u16))),
            };

        let file = resolve(path, true, &mut |file| NodeKind::classify(read_link(file)));
        file.map_err(|Errno(code)| io::Error::from_raw_os_error(code.into()))
    }
}

/// Returns the path of its files within the own folder.
fn locate_tree(index: usize) -> String {
    format!("{TREES_FOLDER}/{index}/{TOP}")
}

fn split_last_name(path: &[u8]) -> (&[u8], &[u8]) {
    match path.iter().rposition(|byte| *byte == b'/') {
        Some(slash) => (&path[..slash], &path[slash + 1..]),
        None => (&[], path),
    }
}

fn describe_failure(action: &str, path: &str, error: &io::Error) -> io::Error {
    let message = format!("atropos cannot {action} `{}`: {error}", path.escape_debug());
    io::Error::new(io::ErrorKind::InvalidData, message)
}
