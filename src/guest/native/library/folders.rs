//! Calls that change the names in a folder. The kernel executes them, and the simulator learns the
//! result.

use alloc::string::String;
use alloc::vec::Vec;
use core::mem::swap;

use crate::call::Call;
use crate::dispatch::deny;
use crate::kernel::{self, AT_SYMLINK_NOFOLLOW, Errno, FileType, Result};
use crate::link::request_file;
use crate::model::paths::split_name;
use crate::model::wire::{Entry, FileRequest, Identity};
use crate::numbers as nr;
use crate::paths::{Place, hide_real_path, locate, terminate};

const AT_SYMLINK_FOLLOW: i32 = 0x400;
const RENAME_EXCHANGE: i32 = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    Create,
    /// Gives a file another name.
    Link,
    Remove,
    Rename,
    Exchange,
}

/// Serves `mkdir`, `symlink`, `link`, `unlink`, `rmdir`, `rename` and their variants.
pub(crate) fn change_names(call: &Call) -> Result {
    let first = Place::read(call, false)?;
    let forward_both = |second: &Place| call.forward_with(&[first.as_input(), second.as_input()]);

    match call.number() {
        nr::MKDIR | nr::MKDIRAT => change(Change::Create, &[&first], || {
            call.forward_with(&[first.as_input()])
        }),
        nr::SYMLINK | nr::SYMLINKAT => {
            let target = locate(call.pointer(0).text()?.to_bytes());
            let inputs = [(0, target.to_bytes_with_nul()), first.as_input()];
            change(Change::Create, &[&first], || call.forward_with(&inputs))
        }
        nr::LINK | nr::LINKAT => {
            let second = Place::read(call, true)?;
            let follows = call.number() == nr::LINKAT && call.int(4) & AT_SYMLINK_FOLLOW != 0;
            let source = first.find_status(if follows { 0 } else { AT_SYMLINK_NOFOLLOW })?;

            check_writable(source.identity(), false, &first)?;
            change(Change::Link, &[&second], || forward_both(&second))
        }
        nr::RENAME | nr::RENAMEAT | nr::RENAMEAT2 => {
            let second = Place::read(call, true)?;
            let kind = match call.number() {
                nr::RENAMEAT2 if call.int(4) & RENAME_EXCHANGE != 0 => Change::Exchange,
                _ => Change::Rename,
            };
            change(kind, &[&first, &second], || forward_both(&second))
        }
        _ => change(Change::Remove, &[&first], || {
            call.forward_with(&[first.as_input()])
        }),
    }
}

/// Lets `execute` change the names at `places`, unless they are read-only or the disk is full.
pub(crate) fn change(kind: Change, places: &[&Place], execute: impl FnOnce() -> Result) -> Result {
    let adds_name = matches!(kind, Change::Create | Change::Link);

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
    for place in places {
        let (folder, _) = split_name(place.path.to_bytes());
        let folder = kernel::get_status_at(place.folder, &terminate(folder), 0)?;

        if folder.kind() != FileType::Folder {
            return Err(Errno::NOTDIR);
        }
        check_writable(folder.identity(), adds_name, place)?;
        folders.push(folder.identity());
    }

    // After a rename, its paths can lead elsewhere, as when it moves a link that they pass through.
    let read = |index: usize| read_entry(folders[index], places[index]);
    let before = matches!(kind, Change::Rename | Change::Exchange).then(|| [0, 1].map(read));
    let result = execute()?;

    request_file(FileRequest::Link {
        entries: before.map_or_else(|| [read(0)].into(), |entries| rename(entries, kind)),
        is_new_file: kind == Change::Create,
    })?;
    Ok(result)
}

fn rename([mut from, mut to]: [Entry; 2], kind: Change) -> Vec<Entry> {
    // Two names of one file both stay.
    if kind == Change::Rename && from.file != to.file {
        to.mode = 0;
    }

    swap(&mut from.file, &mut to.file);
    swap(&mut from.mode, &mut to.mode);
    swap(&mut from.link, &mut to.link);
    [from, to].into()
}

pub(crate) fn check_writable(file: Identity, needs_space: bool, place: &Place) -> Result {
    match request_file(FileRequest::CheckWritable { file, needs_space }) {
        Err(Errno::ROFS) => {
            let path = hide_real_path(place.path.to_bytes());
            let path = String::from_utf8_lossy(&path);
            deny(
                format_args!("to change `{path}` outside `/atropos/data` and `/atropos/tmp`"),
                Errno::ROFS,
            )
        }
        result => result.map(|_| 0),
    }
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
        mode: status.mode(),
        link,
    }
}
