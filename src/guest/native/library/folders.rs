//! Calls that change the names in a folder. The kernel executes them, and the simulator learns the
//! result.

use alloc::string::String;
use alloc::vec::Vec;
use core::ffi::CStr;
use core::mem::swap;

use crate::denials::deny;
use crate::files::demand_room;
use crate::kernel::{self, Errno, Result};
use crate::layouts::{FileStatus, FileType};
use crate::link::request_file;
use crate::model::paths::split_name;
use crate::paths::{Place, terminate, translate};
use crate::state::with;
use crate::wire::linux::{AT_SYMLINK_FOLLOW, AT_SYMLINK_NOFOLLOW, RENAME_EXCHANGE};
use crate::wire::{Entry, Identity, requests};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Create,
    /// Gives this file another name.
    Link(Identity),
    Remove,
    Rename,
    Exchange,
}

pub(crate) fn make_folder(place: &Place, mode: u32) -> Result {
    let execute = || kernel::make_folder(place.folder, &place.path, mode);
    change(Change::Create, &[place], execute)
}

pub(crate) fn make_node(place: &Place, mode: u32) -> Result {
    let status = FileStatus {
        mode,
        ..FileStatus::default()
    };
    if matches!(status.kind(), FileType::Device(_) | FileType::Disk) {
        return Err(Errno::PERM);
    }

    let execute = || kernel::make_node(place.folder, &place.path, mode);
    change(Change::Create, &[place], execute)
}

pub(crate) fn make_link(target: &CStr, place: &Place) -> Result {
    let target = translate(target.to_bytes());
    let execute = || kernel::make_link(&target, place.folder, &place.path);
    change(Change::Create, &[place], execute)
}

pub(crate) fn link(from: &Place, to: &Place, flags: usize) -> Result {
    let follows = flags & AT_SYMLINK_FOLLOW != 0;
    let source = from.find_status(if follows { 0 } else { AT_SYMLINK_NOFOLLOW })?;
    check_writable(&source, false, from)?;

    let execute = || kernel::link(from.folder, &from.path, to.folder, &to.path, flags);
    change(Change::Link(source.identity()), &[to], execute)
}

pub(crate) fn rename(from: &Place, to: &Place, flags: usize) -> Result {
    let kind = match flags & RENAME_EXCHANGE {
        0 => Change::Rename,
        _ => Change::Exchange,
    };

    let execute = || kernel::rename(from.folder, &from.path, to.folder, &to.path, flags);
    change(kind, &[from, to], execute)
}

pub(crate) fn remove(place: &Place, flags: usize) -> Result {
    let execute = || kernel::remove(place.folder, &place.path, flags);
    change(Change::Remove, &[place], execute)
}

/// Lets `execute` change the names at `places`, unless they are read-only or the disk is full.
pub(crate) fn change(kind: Change, places: &[&Place], execute: impl FnOnce() -> Result) -> Result {
    let adds_name = matches!(kind, Change::Create | Change::Link(_));
    places[0].prepare();

    // These errors precede those about the folder. The last name is not followed, even with a slash.
    let (folder, name) = split_name(places[0].path.to_bytes());
    let path = terminate(&[folder, b"/", name].concat());

    match kernel::get_status_at(places[0].folder, &path, AT_SYMLINK_NOFOLLOW) {
        _ if places[0].path.is_empty() => return Err(Errno::NOENT),
        Ok(_) if adds_name => return Err(Errno::EXIST),
        Err(error) if kind == Change::Remove => return Err(error),
        _ => {}
    }

    let mut folders = Vec::new();
    let mut devices = Vec::new();
    for place in places {
        let (folder, _) = split_name(place.path.to_bytes());
        let folder = kernel::get_status_at(place.folder, &terminate(folder), 0)?;

        if folder.kind() != FileType::Folder {
            return Err(Errno::NOTDIR);
        }
        devices.push(check_writable(&folder, adds_name, place)?);
        folders.push(folder.identity());
    }

    if let Change::Link(file) = kind {
        devices.push(ask_if_writable(file, false)?);
    }
    if devices.iter().any(|device| *device != devices[0]) {
        return Err(Errno::XDEV);
    }

    // After a rename, its paths can lead elsewhere, as when it moves a link that they pass through.
    let read = |index: usize| read_entry(folders[index], places[index]);
    let before = matches!(kind, Change::Rename | Change::Exchange).then(|| [0, 1].map(read));
    let result = demand_room(execute())?;

    let request = requests::Link {
        entries: before.map_or_else(|| [read(0)].into(), |entries| swap_entries(entries, kind)),
        is_new_file: kind == Change::Create,
    };
    with(|process| process.give_notice_of_change(request));
    Ok(result)
}

fn swap_entries([mut from, mut to]: [Entry; 2], kind: Change) -> Vec<Entry> {
    // Two names of one file both stay.
    if kind == Change::Rename && from.file != to.file {
        to.mode = 0;
    }

    swap(&mut from.file, &mut to.file);
    swap(&mut from.mode, &mut to.mode);
    swap(&mut from.link, &mut to.link);
    [from, to].into()
}

/// Returns the simulated device of the file.
pub(crate) fn check_writable(file: &FileStatus, needs_space: bool, place: &Place) -> Result<u64> {
    // No other process can open a file without a name.
    if file.links == 0 && file.kind() == FileType::Regular {
        return Ok(0);
    }

    match ask_if_writable(file.identity(), needs_space) {
        Err(Errno::ROFS) => {
            let path = String::from_utf8_lossy(place.given.as_deref().unwrap_or(b"a file"));
            deny(
                format_args!("to change `{path}` outside `/atropos/data` and `/atropos/tmp`"),
                Errno::ROFS,
            )
        }
        result => result,
    }
}

pub(crate) fn ask_if_writable(file: Identity, needs_space: bool) -> Result<u64> {
    request_file(requests::CheckWritable { file, needs_space })
}

fn read_entry(folder: Identity, place: &Place) -> Entry {
    let status = place.find_status(AT_SYMLINK_NOFOLLOW).unwrap_or_default();
    let link = match status.kind() {
        FileType::Link => kernel::read_link(place.folder, &place.path).unwrap_or_default(),
        _ => Vec::new(),
    };

    Entry {
        folder,
        name: split_name(place.path.to_bytes()).1.to_vec(),
        file: status.identity(),
        mode: status.mode,
        link,
    }
}
