//! `stat`, `statfs` and listings of folders, without what differs between runs.
//!
//! A regular file that the node has not changed keeps its inode and the time of its content, as an
//! input of the run. Interpreters compare that time with their caches.

use alloc::format;
use alloc::vec::Vec;

use crate::kernel::{self, Errno, Result};
use crate::layouts::{ExtendedStatus, FileStatus, FileSystemStatus, FileType, Time};
use crate::link::{self, request_file};
use crate::model::clock::SECOND;
use crate::model::listing;
use crate::model::paths::remove_folder;
use crate::model::random::hash_bytes;
use crate::paths::{Place, is_in_own_temporary, terminate};
use crate::pointer::{Buffer, Pointer};
use crate::state::{Process, with};
use crate::system_files::{SystemFile, parse_number};
use crate::wire::linux::{
    AT_STATX_SYNC_TYPE, AT_SYMLINK_NOFOLLOW, DT_LNK, DT_REG, EXT4_SUPER_MAGIC, NAME_MAX,
    PROC_SUPER_MAGIC, S_IFCHR, S_IFLNK, SEEK_CUR, SEEK_SET, STATX_BASIC_STATS, TMPFS_MAGIC, W_OK,
};
use crate::wire::root::LINK_PREFIX;
use crate::wire::{
    self, DiskSpace, Identity, Inode, MEMORY_BYTES, MEMORY_DEVICE, OTHER_DEVICE, OWN_DEVICE,
    SYSTEM_FOLDER, USER, requests,
};
use crate::{host, parking, root};

const BLOCK_BYTES: u64 = 4_096;
const SECTOR_BYTES: u64 = 512;

pub(crate) fn stat(place: &Place, flags: usize, target: Pointer<'_, FileStatus>) -> Result {
    target.write(describe(place, flags)?)
}

pub(crate) fn statx(place: &Place, flags: usize, target: Pointer<'_, ExtendedStatus>) -> Result {
    let status = describe(place, flags & !AT_STATX_SYNC_TYPE)?;
    let split_device = |device: u64| [device >> 8 & 0xfff, device & 0xff | device >> 12 & !0xff];

    target.write(ExtendedStatus {
        known_fields: STATX_BASIC_STATS,
        block_bytes: status.block_bytes as u32,
        links: status.links as u32,
        user: status.user,
        group: status.group,
        mode: status.mode,
        inode: status.inode,
        size: status.size,
        sectors: status.sectors,
        accessed: status.accessed,
        changed: status.changed,
        modified: status.modified,
        represents: split_device(status.represents).map(|part| part as u32),
        device: split_device(status.device).map(|part| part as u32),
        ..ExtendedStatus::default()
    })
}

pub(crate) fn describe(place: &Place, flags: usize) -> Result<FileStatus> {
    /// File systems round their times.
    const MARGIN_SECONDS: i64 = 2;
    const LINK: u32 = S_IFLNK | 0o777;
    const TERMINAL: u32 = S_IFCHR | 0o644;
    const SYSTEM_DEVICE: u64 = 4;

    let place = &place.follow_unless(flags)?;
    let mut status = place.find_status(flags)?;
    let has_root = host::has_root();
    let shared = place.describe_shared()?;

    let (real_start, machine_devices) =
        with(|process| (process.node.real_start, process.node.machine_devices));

    // The real folder is closed to the other users of the machine.
    if status.identity() == with(|process| process.node.own_folder) {
        status.mode |= 0o755;
    }

    let is_of_system = place
        .system_file
        .as_ref()
        .is_some_and(SystemFile::is_simulated);
    let is_input = !is_of_system && !machine_devices.contains(&status.device);
    let is_regular = status.kind() == FileType::Regular && status.links > 0 && is_input;
    let is_old = status.changed[0] + MARGIN_SECONDS < real_start.cast_signed();

    let [mut holes, mut reserved] = [0; 2];
    let inode = match status.kind() {
        // The real file that stands for it can have the inode of a removed one.
        _ if is_of_system => Some(Inode {
            device: SYSTEM_DEVICE,
            number: hash_bytes(place.path.to_bytes()) >> 32,
            ..Inode::default()
        }),
        _ if shared.is_some() => shared,
        _ if is_regular && is_old && !has_root => None,
        FileType::Folder => describe_folder(status.identity())?,
        _ => {
            let file = status.identity();
            let description = request_file(requests::Describe { file, is_regular })?;

            [holes, reserved] = [description.holes, description.reserved];
            description.inode
        }
    };

    status.accessed = status.modified;
    status.changed = status.modified;
    if let Some(inode) = inode {
        status.device = inode.device;
        status.inode = inode.number;
        status.accessed = split_signed_time(inode.accessed);
        status.modified = split_signed_time(inode.modified);
        status.changed = split_signed_time(inode.changed);
    }

    // The user of a host owns what the real user has created, and not the files of the system.
    let is_own = status.device != OTHER_DEVICE
        || !matches!(status.kind(), FileType::Folder | FileType::Device(_));
    let is_created = inode.is_some() && is_own;
    if has_root {
        show_attributes(&mut status, inode, place);
    } else if host::is_simulated()
        && status.user == with(|process| process.node.real_user)
        && (status.user != 0 || is_created)
    {
        status.user = USER;
        status.group = USER;
    }

    // One link means that the number of folders within is unknown.
    if status.kind() == FileType::Folder {
        status.links = status.links.min(1);
        status.size = BLOCK_BYTES;
    }
    if matches!(place.system_file, Some(SystemFile::OwnLink(_))) && flags & AT_SYMLINK_NOFOLLOW != 0
    {
        status.mode = LINK;
    }
    if place.path.is_empty() && with(|process| process.poses_as_terminal(place.folder)) {
        status.mode = TERMINAL;
    }

    status.block_bytes = BLOCK_BYTES;
    let blocks = status.size.div_ceil(BLOCK_BYTES).saturating_sub(holes) + reserved;
    status.sectors = blocks * (BLOCK_BYTES / SECTOR_BYTES);
    Ok(status)
}

/// On a host with its own root, a file without attributes belongs to `root`.
fn show_attributes(status: &mut FileStatus, inode: Option<Inode>, place: &Place) {
    let attributes = inode.and_then(|inode| inode.attributes);
    (status.user, status.group) = attributes.map_or((0, 0), |own| (own.user, own.group));
    status.mode = attributes.map_or(status.mode, |own| own.mode);

    if status.kind() == FileType::Link && place.system_file.is_none() {
        status.size = status.size.saturating_sub(LINK_PREFIX.len() as u64);
    }
}

fn split_signed_time(time: u64) -> Time {
    let [time, second] = [time, SECOND].map(u64::cast_signed);
    [time.div_euclid(second), time.rem_euclid(second)]
}

/// Gives the file an inode if it has none.
fn ask_for_inode(file: Identity) -> Result<Option<Inode>> {
    let is_regular = false;
    Ok(request_file(requests::Describe { file, is_regular })?.inode)
}

/// Interpreters look at the same folders for each module that they load.
fn describe_folder(folder: Identity) -> Result<Option<Inode>> {
    if let Some(known) = with(|process| process.read_only_folders.get(&folder).copied()) {
        return Ok(Some(known));
    }

    let inode = ask_for_inode(folder)?;
    if let Some(inode) = inode.filter(|inode| inode.device == OTHER_DEVICE && host::is_simulated())
    {
        with(|process| process.read_only_folders.insert(folder, inode));
    }
    Ok(inode)
}

pub(crate) fn access(place: &Place, mode: u32, flags: usize) -> Result {
    let place = place.follow_unless(flags)?;
    place.prepare();

    if mode & W_OK != 0 && place.in_root.is_some() {
        place.find_status(flags)?;
        place.demand_writable_mount()?;
    }
    kernel::check_access(place.folder, &place.path, mode, flags)
}

pub(crate) fn statfs(place: &Place, target: Pointer<'_, FileSystemStatus>) -> Result {
    const FILES: u64 = 1 << 24;

    let half_of_memory = DiskSpace {
        total_bytes: MEMORY_BYTES / 2,
        free_bytes: MEMORY_BYTES / 2,
    };
    let (kind, space) = match describe(place, 0)?.device {
        _ if place.system_file.is_some() => (PROC_SUPER_MAGIC, DiskSpace::default()),
        MEMORY_DEVICE => (TMPFS_MAGIC, half_of_memory),
        _ => (EXT4_SUPER_MAGIC, request_file(requests::MeasureSpace {})?),
    };
    let blocks = space.total_bytes / BLOCK_BYTES;
    let free_blocks = space.free_bytes / BLOCK_BYTES;

    target.write(FileSystemStatus {
        kind,
        block_bytes: BLOCK_BYTES,
        blocks,
        free_blocks,
        available_blocks: free_blocks,
        files: FILES,
        free_files: FILES,
        max_name_bytes: NAME_MAX,
        fragment_bytes: BLOCK_BYTES,
        ..FileSystemStatus::default()
    })
}

/// The real descriptor keeps the position.
pub(crate) fn getdents64(folder: i32, buffer: Buffer<'_>) -> Result {
    /// Elsewhere, the inode of an entry is only a hash, because interpreters list many large folders.
    const OWN_FOLDERS: [&[u8]; 3] = [b"/atropos/data", b"/atropos/tmp", b"/dev/shm"];

    root::renew_descriptor(folder)?;

    let position = kernel::seek(folder, 0, SEEK_CUR).map_err(|error| match error {
        Errno::SPIPE => Errno::NOTDIR,
        other => other,
    })? as u64;
    if position == listing::END {
        return Ok(0);
    }

    if parking::is_parent() {
        parking::report_listing(folder);
    }
    let mut all = read_records(folder)?;

    let name = with(|process| process.name_folder(folder)).unwrap_or_default();
    if name == b"/" && !host::has_root() {
        all.extend(listing::create_record(&wire::OWN_FOLDER.as_bytes()[1..]));
    }

    if name == b"/proc" {
        for process in with(Process::list_processes) {
            all.extend(listing::create_record(format!("{}", process.id).as_bytes()));
        }
    }

    let has_descriptors = name.starts_with(b"/proc/") && name.ends_with(b"/fd");
    let is_visible = |entry: &[u8]| match parse_number(entry) {
        Some(descriptor) if has_descriptors => !link::RESERVED.contains(&descriptor.cast_signed()),
        _ => name != wire::OWN_FOLDER.as_bytes() || entry != SYSTEM_FOLDER.as_bytes(),
    };

    let selected = listing::select_records(&all, position, buffer.len(), &is_visible);
    let next = selected.as_ref().map_or(position, |(_, next)| *next);
    kernel::seek(folder, next, SEEK_SET)?;

    let (mut records, _) = selected.ok_or(Errno::INVAL)?;
    let is_within = |own: &[u8]| remove_folder(&name, own).is_some();
    if host::has_root() {
        describe_entries_in_root(folder, &mut records)?;
    } else if OWN_FOLDERS.into_iter().any(is_within) || is_in_own_temporary(&name) {
        listing::describe_entries(&mut records, |entry, kind| {
            Some((find_inode(folder, entry)?, kind))
        });
    }
    buffer.write(&records)
}

/// A real link can be a stub.
fn describe_entries_in_root(folder: i32, records: &mut [u8]) -> Result<()> {
    let device = describe(&Place::of_descriptor(folder), 0)?.device;
    let is_own = device == MEMORY_DEVICE || (device == OWN_DEVICE && !root::is_shared(folder));

    listing::describe_entries(records, |entry, kind| {
        // Databases list thousands of these, and they have no link and no stub on their way.
        if is_own && kind == DT_REG {
            return Some((find_inode(folder, entry)?, kind));
        }

        let place = (is_own || kind == DT_LNK).then(|| Place::locate(folder, entry).ok())??;
        let status = describe(&place, AT_SYMLINK_NOFOLLOW).ok()?;

        // `IFTODT` of `dirent.h`
        Some((status.inode, (status.mode >> 12) as u8))
    });
    Ok(())
}

/// Returns all records of the real `getdents64`.
pub(crate) fn read_records(folder: i32) -> Result<Vec<u8>> {
    const CHUNK_BYTES: usize = 32 << 10;

    kernel::seek(folder, 0, SEEK_SET)?;
    let mut all = Vec::new();
    let mut chunk = alloc::vec![0; CHUNK_BYTES];

    while let size @ 1.. = kernel::read_folder(folder, &mut chunk)? {
        all.extend_from_slice(&chunk[..size]);
    }
    Ok(all)
}

fn find_inode(folder: i32, name: &[u8]) -> Option<u64> {
    let status = kernel::get_status_at(folder, &terminate(name), AT_SYMLINK_NOFOLLOW).ok()?;
    Some(ask_for_inode(status.identity()).ok()??.number)
}
