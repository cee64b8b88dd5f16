//! Translates between the paths that a program sees and the real ones, and keeps the working folder.

use alloc::ffi::CString;
use alloc::format;
use alloc::vec::Vec;
use core::ffi::CStr;

use crate::call::Call;
use crate::kernel::{self, Errno, Result};
use crate::layouts::{FileStatus, FileType};
use crate::model::paths::{
    Anchor, Route, find_entry_of_temporary, find_route, join_paths, locate_system_file,
    remove_folder, resolve_anchor, split_name,
};
use crate::pointer::Buffer;
use crate::root::{self, PlaceInRoot};
use crate::state::{Process, with};
use crate::system_files::{self, SystemFile, remove_thread};
use crate::wire::SYSTEM_FOLDER;
use crate::wire::linux::{AT_FDCWD, AT_SYMLINK_NOFOLLOW, O_PATH, PATH_MAX};
use crate::wire::root::LINK_PREFIX;
use crate::{host, link, parking};

const ANCHORS: [Anchor; 3] = [Anchor::Own, Anchor::Program, Anchor::Working];

/// A path of a call, as the kernel can follow it.
#[derive(Clone)]
pub(crate) struct Place {
    /// The descriptor from which a relative path starts.
    pub(crate) folder: i32,
    pub(crate) path: CString,
    /// The path in the program's own words, or `None` if it means the descriptor itself.
    pub(crate) given: Option<Vec<u8>>,
    /// Only a place in `/proc` or `/sys` has one.
    pub(crate) system_file: Option<SystemFile>,
    /// Each path on a host with its own root has this. The kernel then follows no link in `path`.
    pub(crate) in_root: Option<PlaceInRoot>,
}

impl Anchor {
    pub(crate) fn descriptor(self) -> i32 {
        link::FIRST_ANCHOR + self as i32
    }

    /// Returns a path that the kernel can follow. It is equal in all runs.
    pub(crate) fn locate(self, rest: &[u8]) -> CString {
        terminate(&[name_descriptor(self.descriptor()).to_bytes(), b"/", rest].concat())
    }
}

impl Place {
    pub(crate) fn locate(folder: i32, given: &[u8]) -> Result<Place> {
        if host::has_root() && !given.is_empty() {
            return root::locate(folder, given);
        }

        let route = with(|process| {
            let is_on_host = process.node.settings.is_on_host;

            match (given.first(), folder) {
                (None, _) => Route::Direct,
                (Some(b'/'), _) => choose_route(b"/", given, is_on_host),
                (_, AT_FDCWD) => choose_route(&process.heritage.working_folder, given, is_on_host),
                _ => match process.name_folder(folder) {
                    Some(name) => choose_route(&name, given, is_on_host),
                    None => Route::Direct,
                },
            }
        });

        let mut system_file = None;
        let path = match route {
            Route::Direct => terminate(given),
            Route::Absolute(path) => terminate(&path),
            Route::Anchored(anchor, rest) => anchor.locate(&rest),
            Route::System(path) => {
                let file = SystemFile::find(path);
                if let Some(path) = file.follow_root() {
                    return Place::locate(folder, path);
                }
                system_file.insert(file).locate()
            }
        };

        let place = Place {
            folder,
            path,
            given: Some(given.to_vec()),
            system_file,
            in_root: None,
        };
        if parking::is_parent() {
            parking::check_place(&place);
        }
        Ok(place)
    }

    pub(crate) fn of_descriptor(descriptor: i32) -> Place {
        Place {
            folder: descriptor,
            path: CString::default(),
            given: None,
            system_file: None,
            in_root: None,
        }
    }

    pub(crate) fn find_status(&self, flags: usize) -> Result<FileStatus> {
        if self.given.is_none() {
            return kernel::get_file_status(self.folder);
        }

        let followed = (self.in_root.is_some()).then(|| self.follow_unless(flags));
        let followed = followed.transpose()?;
        let place = followed.as_ref().unwrap_or(self);

        place.prepare();
        let (folder, path) = place.find_shortcut();
        kernel::get_status_at(folder, path, flags)
    }

    /// Call this function before the kernel follows the path.
    pub(crate) fn prepare(&self) {
        if self
            .system_file
            .as_ref()
            .is_some_and(SystemFile::is_simulated)
        {
            system_files::create_stand_ins();
        }
    }

    /// Returns the target, if the place is a symbolic link.
    pub(crate) fn follow_link(&self) -> Option<Place> {
        let target = kernel::read_link(self.folder, &self.path).ok()?;
        let path = match target.starts_with(b"/") {
            true => terminate(&target),
            false => terminate(&[split_name(self.path.to_bytes()).0, b"/", &target].concat()),
        };

        Some(Place {
            path,
            ..self.clone()
        })
    }

    /// Returns a path to the same file that needs no folder.
    pub(crate) fn without_folder(&self) -> CString {
        let path = self.path.to_bytes();
        if self.folder == AT_FDCWD || path.starts_with(b"/") {
            return self.path.clone();
        }

        let separator = if path.is_empty() { &b""[..] } else { b"/" };
        terminate(&[name_descriptor(self.folder).to_bytes(), separator, path].concat())
    }

    /// Returns a path that means the same to the simulator. The file need not exist.
    pub(crate) fn find_real_name(&self) -> Result<Vec<u8>> {
        let path = self.without_folder();
        let path = path.to_bytes();

        let Some(rest) = path.strip_prefix(b"/proc/thread-self/fd/") else {
            return match path.starts_with(b"/") {
                true => Ok(path.to_vec()),
                false => Ok([&read_real_working_folder()?, &b"/"[..], path].concat()),
            };
        };

        let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let folder = system_files::parse_number(&rest[..digits]).ok_or(Errno::BADF)?;
        Ok([&read_real_name(folder.cast_signed())?, &rest[digits..]].concat())
    }
}

/// Servers have fixed names in `/tmp`, as for their sockets. But users keep programs there too, so a host
/// has only those names for itself that the real folder lacks.
pub(crate) fn is_in_own_temporary(plain: &[u8]) -> bool {
    let find_status =
        |entry| kernel::get_status_at(AT_FDCWD, &terminate(entry), AT_SYMLINK_NOFOLLOW);

    find_entry_of_temporary(plain)
        .is_some_and(|entry| matches!(find_status(entry), Err(Errno::NOENT)))
}

fn choose_route(folder: &[u8], path: &[u8], is_on_host: bool) -> Route {
    let route = find_route(folder, path, is_on_host);
    if !is_on_host || !matches!(route, Route::Direct | Route::Absolute(_)) {
        return route;
    }

    let mut plain = join_paths(folder, path);
    if path.ends_with(b"/") {
        plain.push(b'/');
    }

    if is_in_own_temporary(&plain) {
        Route::Anchored(Anchor::Own, locate_system_file(&plain))
    } else if is_in_own_temporary(folder) {
        Route::Absolute(plain)
    } else {
        route
    }
}

/// Translates a path that the kernel keeps, or that the loader follows.
pub(crate) fn translate(path: &[u8]) -> CString {
    translate_for(path, host::is_simulated())
}

/// Needs no state of the library.
pub(crate) fn translate_for(path: &[u8], is_on_host: bool) -> CString {
    match path
        .starts_with(b"/")
        .then(|| choose_route(b"/", path, is_on_host))
    {
        Some(Route::Anchored(anchor, rest)) => anchor.locate(&rest),
        _ => terminate(path),
    }
}

pub(crate) fn terminate(text: &[u8]) -> CString {
    let text = text.split(|byte| *byte == 0).next().unwrap_or_default();
    CString::new(text).expect("the text has no zero byte")
}

/// The links in `/proc` have real paths and real inodes.
pub(crate) fn read_link(place: &Place, buffer: Buffer<'_>) -> Result {
    if buffer.len() == 0 {
        return Err(Errno::INVAL);
    }
    if let Some(target) = place.system_file.as_ref().and_then(SystemFile::read_link) {
        return buffer.write(&target);
    }

    let place = &place.follow_unless(AT_SYMLINK_NOFOLLOW)?;
    place.prepare();

    let target = kernel::read_link(place.folder, &place.path)?;
    if let Some(target) = target
        .strip_prefix(LINK_PREFIX)
        .filter(|_| host::has_root())
    {
        return buffer.write(target);
    }

    let is_of_descriptor =
        place.system_file.is_some() || place.path.to_bytes().starts_with(b"/dev/fd/");

    match target.iter().position(|byte| *byte == b':') {
        Some(colon) if is_of_descriptor && matches!(&target[..colon], b"pipe" | b"socket") => {
            let inode = crate::status::describe(place, 0)?.inode;
            buffer.write(&[&target[..colon], format!(":[{inode}]").as_bytes()].concat())
        }
        _ => buffer.write(&with(|process| process.hide_real_path(&target))),
    }
}

pub(crate) fn getcwd(buffer: Buffer<'_>) -> Result {
    // The folder can have a new name, or none.
    if kernel::get_status_at(AT_FDCWD, c".", 0)?.links == 0 {
        return Err(Errno::NOENT);
    }
    let expected = with(|process| process.heritage.working_folder.clone());
    let name = terminate(&rename_working_folder(expected)?);

    match name.to_bytes_with_nul() {
        name if name.len() > PATH_MAX => Err(Errno::NAMETOOLONG),
        name if name.len() > buffer.len() => Err(Errno::RANGE),
        name => buffer.write(name),
    }
}

pub(crate) fn chdir(place: &Place) -> Result {
    let mut place = place.follow()?;
    place.prepare();

    // Only the own copy of a folder follows a rename.
    if place.is_shared() && place.find_status(0)?.kind() == FileType::Folder {
        place = place.unshare()?;
    }
    kernel::change_folder(&place.path)?;

    let given = place.given.as_deref().unwrap_or_default();
    let expected = (place.find_name())
        .unwrap_or_else(|| with(|process| join_paths(&process.heritage.working_folder, given)));
    rename_working_folder(expected).map(|_| 0)
}

pub(crate) fn fchdir(call: &Call, folder: i32) -> Result {
    root::unshare_descriptor(folder)?;
    call.forward()?;

    let expected = match host::has_root() {
        true => root::name_start(folder)?,
        false => with(|process| process.heritage.working_folder.clone()),
    };
    rename_working_folder(expected).map(|_| 0)
}

/// The name must not depend on whether two anchors are one folder, so it follows from the program's own
/// words if possible.
fn rename_working_folder(expected: Vec<u8>) -> Result<Vec<u8>> {
    if host::has_root() {
        with(|process| process.heritage.working_folder = expected);
        return root::name_start(AT_FDCWD);
    }

    let identify = |path: &CStr| kernel::get_status_at(AT_FDCWD, path, 0).map(|one| one.identity());
    let is_right = match resolve_anchor(&expected) {
        Some((anchor @ (Anchor::Program | Anchor::Working), rest)) => {
            identify(&anchor.locate(&rest)) == identify(c".")
        }
        _ => false,
    };

    with(|process| {
        process.heritage.working_folder = match (!is_right).then(read_real_working_folder) {
            None | Some(Err(Errno::NAMETOOLONG)) => expected,
            Some(real) => process.hide_real_path(&real?),
        };
        Ok(process.heritage.working_folder.clone())
    })
}

pub(crate) fn read_real_working_folder() -> Result<Vec<u8>> {
    kernel::read_link(AT_FDCWD, c"/proc/thread-self/cwd")
}

/// Returns the path under which the simulator finds the file.
pub(crate) fn find_real_path(path: &CStr) -> Result<Vec<u8>> {
    let file = kernel::open(path, O_PATH)?;
    let real = read_real_name(file);

    kernel::close(file)?;
    real
}

pub(crate) fn read_real_name(descriptor: i32) -> Result<Vec<u8>> {
    kernel::read_link(AT_FDCWD, &name_descriptor(descriptor))
}

impl Process {
    /// Also restores a path that the library has translated, as in a symbolic link.
    pub(crate) fn hide_real_path(&mut self, path: &[u8]) -> Vec<u8> {
        if let Some(name) = self.name_in_root(path) {
            return name;
        }

        let own = format!("/proc/{}", self.member().real_id);
        match remove_folder(path, own.as_bytes()) {
            Some(rest) => [b"/proc/self", remove_thread(rest)].concat(),
            None => hide_anchors(path, self.find_real_anchors()),
        }
    }

    pub(crate) fn find_real_anchors(&mut self) -> &[Vec<u8>] {
        if self.real_anchors.is_empty() {
            self.real_anchors = read_real_anchors();
        }
        &self.real_anchors
    }
}

pub(crate) fn read_real_anchors() -> Vec<Vec<u8>> {
    let read = |anchor: Anchor| read_real_name(anchor.descriptor()).unwrap_or_default();
    ANCHORS.map(read).into()
}

pub(crate) fn hide_anchors(path: &[u8], real_anchors: &[Vec<u8>]) -> Vec<u8> {
    for (anchor, real) in ANCHORS.into_iter().zip(real_anchors) {
        let translated = remove_folder(path, anchor.locate(b".").to_bytes());

        // The working folder can be `/`, which has the files of the system.
        let is_comparable = anchor != Anchor::Working && !real.is_empty();
        let Some(rest) = translated.or(remove_folder(path, real).filter(|_| is_comparable)) else {
            continue;
        };

        let system = [b"/", SYSTEM_FOLDER.as_bytes()].concat();
        return match remove_folder(rest, &system) {
            Some(rest @ [_, ..]) if anchor == Anchor::Own => rest.to_vec(),
            _ => [anchor.name(), rest].concat(),
        };
    }

    path.to_vec()
}

/// Returns the real path of the file that stands for the absolute `path`.
pub(crate) fn locate_stand_in(path: &[u8]) -> CString {
    Anchor::Own.locate(&locate_system_file(path))
}

/// `/proc/self` has no descriptors after the end of the first thread.
fn name_descriptor(descriptor: i32) -> CString {
    terminate(format!("/proc/thread-self/fd/{descriptor}").as_bytes())
}
