//! Translates between the paths that a program sees and the real ones, and keeps the working folder.

use alloc::ffi::CString;
use alloc::format;
use alloc::vec::Vec;
use core::ffi::CStr;

use crate::call::Call;
use crate::kernel::{self, AT_FDCWD, Errno, FileStatus, O_PATH, Result};
use crate::model::paths::{Anchor, join_paths, remove_folder, resolve_anchor, split_name};
use crate::state::with;
use crate::{descriptors, host, link, numbers as nr};

/// A path of a call, as the kernel can follow it.
pub(crate) struct Place {
    /// The descriptor from which a relative path starts.
    pub(crate) folder: i32,
    pub(crate) path: CString,
    /// The position of the path among the arguments.
    pub(crate) index: usize,
}

impl Anchor {
    pub(crate) fn descriptor(self) -> i32 {
        link::FIRST_ANCHOR + self as i32
    }
}

impl Place {
    /// Reads the first path of a call, or the second one of `rename` and `link`.
    pub(crate) fn read(call: &Call, is_second: bool) -> Result<Place> {
        #[rustfmt::skip]
        let has_folder = matches!(
            call.number(),
            nr::OPENAT | nr::NEWFSTATAT | nr::FACCESSAT | nr::FACCESSAT2 | nr::READLINKAT
            | nr::MKDIRAT | nr::UNLINKAT | nr::RENAMEAT | nr::RENAMEAT2 | nr::LINKAT | nr::SYMLINKAT
            | nr::FCHMODAT | nr::FCHOWNAT | nr::UTIMENSAT
        );

        let start = match (call.number(), is_second) {
            (nr::SYMLINK | nr::SYMLINKAT, _) => 1,
            (_, true) => 1 + usize::from(has_folder),
            (_, false) => 0,
        };
        let index = start + usize::from(has_folder);

        Ok(Place {
            folder: match has_folder {
                true => descriptors::check_access(call.int(start))?,
                false => AT_FDCWD,
            },
            path: locate(call.pointer(index).text()?.to_bytes()),
            index,
        })
    }

    pub(crate) fn find_status(&self, flags: usize) -> Result<FileStatus> {
        kernel::get_status_at(self.folder, &self.path, flags)
    }

    /// Returns the target, if the place is a symbolic link.
    pub(crate) fn follow_link(&self) -> Option<Place> {
        let target = kernel::read_link(self.folder, &self.path).ok()?;
        let path = match target.starts_with(b"/") {
            true => terminate(&target),
            false => terminate(&[split_name(self.path.to_bytes()).0, b"/", &target].concat()),
        };

        Some(Place { path, ..*self })
    }

    pub(crate) fn as_input(&self) -> (usize, &[u8]) {
        (self.index, self.path.to_bytes_with_nul())
    }
}

/// Returns a path that the kernel can follow. It is equal in all runs.
pub(crate) fn locate(path: &[u8]) -> CString {
    match resolve_anchor(path, host::is_simulated()) {
        Some((anchor, rest)) => {
            let folder = name_descriptor(anchor.descriptor());
            terminate(&[folder.to_bytes(), b"/", &rest].concat())
        }
        None => terminate(path),
    }
}

pub(crate) fn terminate(text: &[u8]) -> CString {
    let text = text.split(|byte| *byte == 0).next().unwrap_or_default();
    CString::new(text).expect("the text has no zero byte")
}

/// Serves a call that has one path, and changes nothing.
pub(crate) fn forward(call: &Call) -> Result {
    call.forward_with(&[Place::read(call, false)?.as_input()])
}

/// Serves `readlink` and `readlinkat`. The links in `/proc` have real paths.
pub(crate) fn read_link(call: &Call) -> Result {
    let place = Place::read(call, false)?;
    let size = usize::try_from(call.int(place.index + 2)).map_err(|_| Errno::INVAL)?;

    let text = hide_real_path(&kernel::read_link(place.folder, &place.path)?);
    call.pointer(place.index + 1).write_bytes(size, &text)
}

pub(crate) fn getcwd(call: &Call) -> Result {
    let name = with(|process| terminate(&process.working_folder));
    let name = name.to_bytes_with_nul();

    if name.len() > call.word(1) {
        return Err(Errno::RANGE);
    }
    call.pointer(0).write_bytes(call.word(1), name)
}

/// Serves `chdir` and `fchdir`. The name must not depend on whether two anchors are one folder, so it
/// follows from the program's own words if possible.
pub(crate) fn change_folder(call: &Call) -> Result {
    let expected = if call.number() == nr::CHDIR {
        forward(call)?;
        let path = call.pointer(0).text()?.to_bytes();
        with(|process| join_paths(&process.working_folder, path))
    } else {
        descriptors::check_access(call.int(0)).and_then(|_| call.forward())?;
        with(|process| process.working_folder.clone())
    };

    let identify = |path: &CStr| kernel::get_status_at(AT_FDCWD, path, 0).map(|one| one.identity());
    let is_anchored = matches!(
        resolve_anchor(&expected, false),
        Some((Anchor::Program | Anchor::Working, _))
    );

    let name = match is_anchored && identify(&locate(&expected)) == identify(c".") {
        true => expected,
        false => name_working_folder()?,
    };
    with(|process| process.working_folder = name);
    Ok(0)
}

pub(crate) fn name_working_folder() -> Result<Vec<u8>> {
    let real = kernel::read_link(AT_FDCWD, c"/proc/thread-self/cwd")?;
    Ok(hide_real_path(&real))
}

/// Returns the path under which the simulator finds the file.
pub(crate) fn find_real_path(path: &CStr) -> Result<Vec<u8>> {
    let file = kernel::open(path, O_PATH)?;
    let real = kernel::read_link(AT_FDCWD, &name_descriptor(file));

    kernel::close(file)?;
    real
}

/// Also restores a path that [`locate`] has translated, as in a symbolic link.
pub(crate) fn hide_real_path(path: &[u8]) -> Vec<u8> {
    for anchor in [Anchor::Own, Anchor::Program, Anchor::Working] {
        let link = name_descriptor(anchor.descriptor());
        let translated = remove_folder(path, &[link.to_bytes(), b"/."].concat());

        // The working folder can be `/`, which has the files of the system.
        let real = kernel::read_link(AT_FDCWD, &link).ok();
        let real = real.filter(|_| anchor != Anchor::Working);

        if let Some(rest) = translated.or_else(|| remove_folder(path, &real?)) {
            return [anchor.name(), rest].concat();
        }
    }

    path.to_vec()
}

/// `/proc/self` has no descriptors after the end of the first thread.
fn name_descriptor(descriptor: i32) -> CString {
    terminate(format!("/proc/thread-self/fd/{descriptor}").as_bytes())
}
