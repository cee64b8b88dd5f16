//! The paths of a host that has its own root. `wire/root.rs` describes its real files.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ffi::CStr;

use crate::kernel::{self, Errno, Result};
use crate::layouts::FileType;
use crate::link::{self, request_file};
use crate::model::paths::{Anchor, remove_folder, split_name};
use crate::paths::{self, Place, terminate};
use crate::state::{Process, with};
use crate::system_files::{SystemFile, parse_number};
use crate::wire::linux::{
    AT_FDCWD, AT_SYMLINK_NOFOLLOW, O_CREAT, O_EXCL, O_NOFOLLOW, SEEK_CUR, SEEK_SET,
};
use crate::wire::root::{Mount, NodeKind, Resolved, resolve};
use crate::wire::{Attributes, DATA_FOLDER, Inode, keep_real_access, requests};
use crate::{host, user};

/// Ends the real name of a removed file in `/proc`.
const MARK_OF_REMOVAL: &[u8] = b" (deleted)";

/// What a [`Place`] knows on such a host.
#[derive(Clone)]
pub(crate) struct PlaceInRoot {
    file: Resolved,
    /// True if the last name is a link, which the place has not followed.
    is_link: bool,
    /// A slash, or a slash and a dot. The real kernel judges them.
    ending: &'static [u8],
}

pub(crate) fn locate(folder: i32, given: &[u8]) -> Result<Place> {
    let start = match given.starts_with(b"/") {
        true => Vec::new(),
        false => name_start(folder)?,
    };
    let ending: &[u8] = match split_name(given).1 {
        b"." | b".." => b"/.",
        _ if given.ends_with(b"/") => b"/",
        _ => b"",
    };

    let mut path = [&start, &b"/"[..], given].concat();

    // A removed folder still has itself and its parent.
    if start.ends_with(MARK_OF_REMOVAL) && kernel::get_status_at(folder, c".", 0)?.links == 0 {
        let mut names = given
            .split(|byte| *byte == b'/')
            .skip_while(|name| matches!(*name, b"" | b"."));

        path = match names.next() {
            Some(b"..") => {
                Vec::from_iter([split_name(&start).0].into_iter().chain(names)).join(&b'/')
            }
            Some(_) => return Err(Errno::NOENT),
            None => {
                return Ok(Place {
                    path: terminate(given),
                    given: Some(given.to_vec()),
                    ..Place::of_descriptor(folder)
                });
            }
        };
    }

    let (file, is_link) = find_own_file(&path).map_or_else(|| walk(&path, false), Ok)?;

    let place = Place {
        given: Some(given.to_vec()),
        ..Place::of_descriptor(folder)
    };
    Ok(place.with_file(file, is_link, ending))
}

/// Most paths of a server have no link and no stub. The real kernel proves that in one call.
fn find_own_file(path: &[u8]) -> Option<(Resolved, bool)> {
    let mut name = Vec::new();
    for part in path.split(|byte| *byte == b'/') {
        match part {
            b"" => {}
            // The real kernel must judge a final dot, which only a folder has.
            b"." if split_name(path).1 != b"." => {}
            b"." | b".." => return None,
            _ => name.extend([b"/", part].concat()),
        }
    }

    // After `ENOENT`, the missing name can be that of a folder. Each real call fails there too.
    let file = Resolved::of_own_file(&name);
    matches!(read_real_link(&file), Err(Errno::INVAL | Errno::NOENT)).then_some((file, false))
}

/// Also returns true if the result is a link.
fn walk(path: &[u8], follows: bool) -> Result<(Resolved, bool)> {
    let mut last_link = None;

    let file = resolve(path, follows, &mut |file| {
        let kind = inspect(file)?;
        if matches!(kind, NodeKind::Link(_)) {
            last_link = Some(file.name.clone());
        }
        Ok(kind)
    })?;

    let is_link = last_link.as_ref() == Some(&file.name);
    Ok((file, is_link))
}

fn inspect(file: &Resolved) -> Result<NodeKind> {
    if !is_of_system(split_name(&file.name).0) {
        return NodeKind::classify(read_real_link(file));
    }

    // The real kernel would follow these links of `/proc` into the real tree.
    let real = match SystemFile::find(file.name.clone()) {
        SystemFile::Carried(real) => real,
        SystemFile::Real { rest, .. } if rest == b"/root" => {
            return Ok(NodeKind::Link(b"/".into()));
        }
        SystemFile::Real { rest, other } => {
            let parts = Vec::from_iter(rest.split(|byte| *byte == b'/'));
            match parts[1..] {
                [b"cwd"] if other.is_none() => return name_start(AT_FDCWD).map(NodeKind::Link),
                [b"cwd" | b"exe"] => {}
                [b"fd", number] if is_hidden(number) => return Err(Errno::NOENT),
                [b"fd", _] if file.name.ends_with(b"/.") => return Ok(NodeKind::Other),
                [b"fd", _] => {}
                [_] => return Ok(NodeKind::Other),
                _ => return Err(Errno::NOTDIR),
            }
            kernel::read_link(AT_FDCWD, &SystemFile::Real { rest, other }.locate())?
        }
        SystemFile::OwnLink(_) | SystemFile::Simulated { .. } => return Ok(NodeKind::Other),
    };

    // A pipe, a device and a removed file have no name in the root.
    let name = with(|process| process.name_in_root(&real));
    let name = name.filter(|_| !real.ends_with(MARK_OF_REMOVAL));
    Ok(name.map_or(NodeKind::Other, NodeKind::Link))
}

/// A loader opens the two files that it preloads.
fn is_hidden(descriptor: &[u8]) -> bool {
    let number = parse_number(descriptor).unwrap_or_default().cast_signed();
    link::RESERVED.contains(&number) && ![link::LIBRARY_FILE, link::DRAWS_FILE].contains(&number)
}

fn is_of_system(name: &[u8]) -> bool {
    remove_folder(name, b"/proc").is_some() || remove_folder(name, b"/sys").is_some()
}

fn read_real_link(file: &Resolved) -> Result<Vec<u8>> {
    let read = || kernel::read_link(Anchor::Own.descriptor(), &terminate(&file.real));

    match file.is_shared() {
        true => remember(|known| &mut known.links, &file.real, read),
        false => read(),
    }
}

/// What a process has learned about shared files, which never change. PostgreSQL looks at
/// `/etc/localtime` thousands of times a second.
#[derive(Default)]
pub(crate) struct SharedFiles {
    links: Answers<Vec<u8>>,
    inodes: Answers<Inode>,
}

/// By the real path.
type Answers<T> = BTreeMap<Vec<u8>, Result<T>>;

fn remember<T: Clone>(
    select: fn(&mut SharedFiles) -> &mut Answers<T>,
    path: &[u8],
    ask: impl FnOnce() -> Result<T>,
) -> Result<T> {
    const MAX_ANSWERS: usize = 256;

    if let Some(known) = with(|process| select(&mut process.shared_files).get(path).cloned()) {
        return known;
    }

    let answer = ask();
    with(|process| {
        let answers = select(&mut process.shared_files);
        if answers.len() == MAX_ANSWERS {
            answers.clear();
        }
        answers.insert(path.to_vec(), answer.clone());
    });
    answer
}

/// Returns the path of the folder at which a relative path starts. The real kernel knows where a
/// folder of the host has moved.
pub(crate) fn name_start(folder: i32) -> Result<Vec<u8>> {
    let real = match folder {
        AT_FDCWD => paths::read_real_working_folder()?,
        _ => paths::read_real_name(folder).map_err(|_| Errno::BADF)?,
    };

    with(|process| match process.name_own_file(&real) {
        Some(name) => Ok(name),
        None if folder == AT_FDCWD => Ok(process.heritage.working_folder.clone()),
        None => process.name_folder(folder).ok_or(Errno::NOTDIR),
    })
}

impl Place {
    /// Call this function unless the call is about a link itself. On other hosts, the kernel follows it.
    pub(crate) fn follow(&self) -> Result<Place> {
        match &self.in_root {
            Some(own) if own.is_link => {
                let (file, _) = walk(&own.file.name, true)?;
                Ok(self.clone().with_file(file, false, own.ending))
            }
            _ => Ok(self.clone()),
        }
    }

    /// Linux follows a link with a final slash despite `AT_SYMLINK_NOFOLLOW`.
    pub(crate) fn follow_unless(&self, flags: usize) -> Result<Place> {
        let has_slash = (self.in_root.as_ref()).is_some_and(|own| !own.ending.is_empty());

        match flags & AT_SYMLINK_NOFOLLOW == 0 || has_slash {
            true => self.follow(),
            false => Ok(self.clone()),
        }
    }

    /// Call this function before a change of the file or of its name.
    pub(crate) fn claim(&self) -> Result<Place> {
        self.demand_writable_mount()?;
        self.unshare()
    }

    /// Gives the host its own copy of the file, if that exists, and of its folder.
    pub(crate) fn unshare(&self) -> Result<Place> {
        match &self.in_root {
            Some(own) if own.file.is_shared() => {
                let name = own.file.name.clone();
                request_file(requests::Unshare { name })?;

                let file = Resolved::of_own_file(&own.file.name);
                Ok(self.clone().with_file(file, own.is_link, own.ending))
            }
            None if self.path.is_empty() => unshare_descriptor(self.folder).map(|()| self.clone()),
            _ => Ok(self.clone()),
        }
    }

    pub(crate) fn demand_writable_mount(&self) -> Result<()> {
        if !host::has_root() {
            return Ok(());
        }

        let name = self.find_name().or_else(|| name_start(self.folder).ok());
        let name = name.unwrap_or_default();

        with(|process| {
            let mounts = process.heritage.mounts.iter();
            let around = mounts.filter(|mount| remove_folder(&name, &mount.name).is_some());

            match around.max_by_key(|mount| mount.name.len()) {
                Some(mount) if mount.is_read_only => Err(Errno::ROFS),
                _ => Ok(()),
            }
        })
    }

    /// Returns a folder and a path that spare the kernel the slow way through `/proc`, if there are any.
    pub(crate) fn find_shortcut(&self) -> (i32, &CStr) {
        let find_rest = |_| {
            let anchor = Anchor::Own.locate(b"");
            let path = self.path.to_bytes_with_nul();
            CStr::from_bytes_with_nul(path.strip_prefix(anchor.to_bytes())?).ok()
        };

        match self.in_root.as_ref().and_then(find_rest) {
            Some(rest) => (Anchor::Own.descriptor(), rest),
            None => (self.folder, &self.path),
        }
    }

    pub(crate) fn is_mount_point(&self) -> bool {
        self.in_root.as_ref().is_some_and(|own| {
            let is_it = |mount: &Mount| !mount.name.is_empty() && mount.name == own.file.name;
            own.ending != b"/." && with(|process| process.heritage.mounts.iter().any(is_it))
        })
    }

    /// Returns the absolute path, without any link before its last name.
    pub(crate) fn find_name(&self) -> Option<Vec<u8>> {
        self.in_root.as_ref().map(|own| add_root(&own.file.name))
    }

    pub(crate) fn is_shared(&self) -> bool {
        (self.in_root.as_ref()).is_some_and(|own| own.file.is_shared())
    }

    /// Returns `None` unless the file is one of the image or of a bind mount.
    pub(crate) fn describe_shared(&self) -> Result<Option<Inode>> {
        let path = match &self.in_root {
            Some(own) => own.file.is_shared().then(|| own.file.real.clone()),
            None if self.path.is_empty() => find_shared_path(self.folder),
            None => None,
        };

        let describe = |path: Vec<u8>| {
            let ask = || request_file(requests::DescribeShared { path: path.clone() });
            remember(|known| &mut known.inodes, &path, ask)
        };
        path.map(describe).transpose()
    }

    fn with_file(self, file: Resolved, is_link: bool, ending: &'static [u8]) -> Place {
        let system_file = is_of_system(&file.name).then(|| SystemFile::find(file.name.clone()));
        let path = match &system_file {
            Some(system_file) => system_file.locate(),
            None if file.real.starts_with(b"/") => terminate(&[&file.real, ending].concat()),
            None => Anchor::Own.locate(&[&file.real, ending].concat()),
        };

        Place {
            path,
            system_file,
            in_root: Some(PlaceInRoot {
                file,
                is_link,
                ending,
            }),
            ..self
        }
    }
}

fn add_root(name: &[u8]) -> Vec<u8> {
    match name {
        [] => b"/".to_vec(),
        _ => name.to_vec(),
    }
}

pub(crate) fn is_shared(descriptor: i32) -> bool {
    find_shared_path(descriptor).is_some()
}

/// Returns the absolute real path of an open file that other hosts use too.
fn find_shared_path(descriptor: i32) -> Option<Vec<u8>> {
    let real = host::has_root().then(|| paths::read_real_name(descriptor).ok())??;

    let is_shared = with(|process| {
        let mut mounts = process.heritage.mounts.iter();
        mounts.any(|mount| mount.is_shared && remove_folder(&real, &mount.real).is_some())
    });
    is_shared.then_some(real)
}

/// Call this function before a lock, which other hosts must not see.
pub(crate) fn unshare_descriptor(descriptor: i32) -> Result<()> {
    match locate_shared(descriptor)? {
        Some(place) => reopen(descriptor, &place.unshare()?),
        None => Ok(()),
    }
}

/// Call this function before a listing or a sync. The host may have changed the file since it was
/// opened, and so has a copy.
pub(crate) fn renew_descriptor(descriptor: i32) -> Result<()> {
    match locate_shared(descriptor) {
        Ok(Some(place)) if !place.is_shared() && place.find_status(0).is_ok() => {
            reopen(descriptor, &place)
        }
        _ => Ok(()),
    }
}

/// Returns the present place of the name under which a shared file was opened.
fn locate_shared(descriptor: i32) -> Result<Option<Place>> {
    let locate_name = |_| locate(AT_FDCWD, &name_start(descriptor)?);
    find_shared_path(descriptor).map(locate_name).transpose()
}

/// A descriptor of a shared file only reads, so it has no further state.
fn reopen(descriptor: i32, place: &Place) -> Result<()> {
    let flags = kernel::get_status_flags(descriptor)? & !(O_CREAT | O_EXCL | O_NOFOLLOW);
    let own_flags = kernel::get_descriptor_flags(descriptor)?;
    let position = kernel::seek(descriptor, 0, SEEK_CUR);

    let copy = kernel::open(&place.path, flags)?;
    kernel::duplicate(copy, descriptor)?;
    kernel::close(copy)?;

    kernel::set_descriptor_flags(descriptor, own_flags)?;
    if let Ok(position) = position {
        kernel::seek(descriptor, position as u64, SEEK_SET)?;
    }

    let status = kernel::get_file_status(descriptor)?;
    with(|process| process.recognise(descriptor, &status, false));
    Ok(())
}

/// Returns what programs see of a new file, and lets the real user keep all access to it.
pub(crate) fn finish_creation(place: &Place) -> Result<Option<Attributes>> {
    if !host::has_root() {
        return Ok(None);
    }

    let status = place.find_status(AT_SYMLINK_NOFOLLOW)?;
    let real_mode = keep_real_access(status.mode);
    if real_mode != status.mode && status.kind() != FileType::Link {
        kernel::change_mode(place.folder, &place.path, real_mode)?;
    }

    Ok(Some(user::access(|own| Attributes {
        mode: status.mode,
        user: own.users.effective,
        group: own.groups.effective,
    })))
}

impl Process {
    /// Returns the path that programs see, for a real one on the disk, in a mount or in the image.
    pub(crate) fn name_in_root(&mut self, real: &[u8]) -> Option<Vec<u8>> {
        if !self.node.settings.has_root {
            return None;
        }

        self.name_own_file(real).or_else(|| {
            let mut mounts = (self.heritage.mounts.iter()).filter(|one| !one.real.is_empty());
            let name = mounts.find_map(|one| Some((one, remove_folder(real, &one.real)?)));
            name.map(|(mount, rest)| add_root(&[&mount.name, rest].concat()))
        })
    }

    fn name_own_file(&mut self, real: &[u8]) -> Option<Vec<u8>> {
        let own = &self.find_real_anchors()[Anchor::Own as usize];
        let absolute = [own, &b"/"[..], DATA_FOLDER.as_bytes()].concat();
        let translated = Anchor::Own.locate(DATA_FOLDER.as_bytes());

        let rest = remove_folder(real, &absolute).or(remove_folder(real, translated.to_bytes()));
        rest.map(add_root)
    }
}
