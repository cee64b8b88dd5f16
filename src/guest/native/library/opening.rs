//! Opens files, and keeps the flags that the real descriptor must not have.

use alloc::format;
use alloc::string::String;

use crate::denials::log_failure;
use crate::folders::{self, Change, check_writable};
use crate::kernel::{self, Errno, Result};
use crate::layouts::FileType;
use crate::link::request_file;
use crate::model::clock::MILLISECOND;
use crate::model::scheduler::Interest;
use crate::paths::{self, Place};
use crate::state::with;
use crate::system_files::SystemFile;
use crate::wire::linux::{
    __O_TMPFILE, AT_FDCWD, AT_SYMLINK_NOFOLLOW, O_ACCMODE, O_APPEND, O_ASYNC, O_CLOEXEC, O_CREAT,
    O_DIRECT, O_DIRECTORY, O_DSYNC, O_EXCL, O_LARGEFILE, O_NOATIME, O_NOCTTY, O_NOFOLLOW,
    O_NONBLOCK, O_PATH, O_RDONLY, O_SYNC, O_TRUNC, O_WRONLY,
};
use crate::wire::{OWN_FOLDER, SDK_FILE, SDK_FOLDER, requests};
use crate::{host, parking, readiness, threads};

/// With these flags, a real descriptor would wait for the real disk. It has `O_NOATIME` instead, and
/// a bit for each of them in the number of `F_SETSIG`. So they follow it through `dup`, `fork` and `exec`.
const HIDDEN_FLAGS: [usize; 3] = [O_DSYNC, O_SYNC & !O_DSYNC, O_DIRECT];

/// `O_SYNC` contains the bit of `O_DSYNC`, and a program's `O_TMPFILE` that of `O_DIRECTORY`.
/// So the longer of each pair comes first.
const FLAG_NAMES: [(usize, &str); 17] = [
    (O_CREAT, "O_CREAT"),
    (O_EXCL, "O_EXCL"),
    (O_NOCTTY, "O_NOCTTY"),
    (O_TRUNC, "O_TRUNC"),
    (O_APPEND, "O_APPEND"),
    (O_NONBLOCK, "O_NONBLOCK"),
    (O_SYNC, "O_SYNC"),
    (O_DSYNC, "O_DSYNC"),
    (O_ASYNC, "O_ASYNC"),
    (O_DIRECT, "O_DIRECT"),
    (O_LARGEFILE, "O_LARGEFILE"),
    (__O_TMPFILE | O_DIRECTORY, "O_TMPFILE"),
    (O_DIRECTORY, "O_DIRECTORY"),
    (O_NOFOLLOW, "O_NOFOLLOW"),
    (O_NOATIME, "O_NOATIME"),
    (O_CLOEXEC, "O_CLOEXEC"),
    (O_PATH, "O_PATH"),
];

/// Returns a text such as `O_WRONLY|O_CREAT|O_SYNC`. Bits without a name are hexadecimal.
pub(crate) fn describe_flags(flags: usize) -> String {
    let access = ["O_RDONLY", "O_WRONLY", "O_RDWR", "O_ACCMODE"][flags & O_ACCMODE];
    let mut text = String::from(access);
    let mut rest = flags & !O_ACCMODE;

    for &(bits, name) in &FLAG_NAMES {
        if rest & bits == bits {
            text.extend(["|", name]);
            rest &= !bits;
        }
    }
    if rest != 0 {
        text += &format!("|{rest:#x}");
    }
    text
}

pub(crate) fn creat(place: &Place, mode: u32) -> Result {
    open(place, O_WRONLY | O_CREAT | O_TRUNC, mode)
}

pub(crate) fn open(place: &Place, flags: usize, mode: u32) -> Result {
    if parking::is_parent() {
        parking::check_open(place, flags);
    }

    // Linux refuses to create a name with a final slash before it follows a link.
    let place = &match flags & O_CREAT != 0 && place.path.to_bytes().ends_with(b"/") {
        true => place.clone(),
        false => place.follow_unless(convert_to_status_flags(flags))?,
    };
    let system_file = place.system_file.as_ref();
    if let Some(result) = system_file.and_then(|file| file.open(flags)) {
        return result.map(|opened| opened as usize);
    }

    let (descriptor, is_emptied) = open_real_file(place, flags, mode).inspect_err(|error| {
        if let (Errno::NOENT, Some(SystemFile::Simulated { path, .. })) = (*error, system_file) {
            let path = String::from_utf8_lossy(path);
            log_failure(format_args!("to read `{path}`"));
        }
    })?;
    let status = kernel::get_file_status(descriptor)?;

    // A symbolic link, such as `/etc/mtab`, has led to a file about the real machine.
    let is_of_machine = with(|process| process.node.machine_devices.contains(&status.device));
    if is_of_machine && system_file.is_none() {
        let real = paths::read_real_name(descriptor)?;
        kernel::close(descriptor)?;

        let place = Place::locate(AT_FDCWD, &with(|process| process.hide_real_path(&real)))?;
        return place
            .system_file
            .as_ref()
            .map_or(Err(Errno::NOENT), |_| open(&place, flags, mode));
    }

    let only_looks = flags & (O_ACCMODE | O_TRUNC | O_CREAT) == 0;

    with(|process| {
        process.recognise(descriptor, &status, false);

        let only_reads = flags & (O_ACCMODE | O_PATH) == 0;
        if only_reads && system_file.is_none() && status.kind() == FileType::Regular {
            process.report_opened_file(descriptor);
        }

        let file = process.find_open_file(descriptor)?;
        file.was_emptied.set(is_emptied);

        // The real path of a shared file does not follow the rename of a folder above it.
        let of_shared = place
            .find_name()
            .filter(|_| place.is_shared() && only_looks);
        if let Some(name) = system_file.and_then(SystemFile::find_name).or(of_shared) {
            file.name.get_or_init(|| name);
        }

        if flags & O_ACCMODE != O_RDONLY && place.path.to_bytes().ends_with(SDK_FILE.as_bytes()) {
            let output = format!("{OWN_FOLDER}/{SDK_FOLDER}/{SDK_FILE}").into_bytes();
            file.is_sdk_output
                .set(process.name_folder(descriptor) == Some(output));
        }
        Ok(descriptor as usize)
    })
}

/// Says whether `open` follows a link in its last name, as the flags of `stat` would.
fn convert_to_status_flags(flags: usize) -> usize {
    let is_exclusive = flags & (O_CREAT | O_EXCL) == O_CREAT | O_EXCL;

    match is_exclusive || flags & O_NOFOLLOW != 0 {
        true => AT_SYMLINK_NOFOLLOW,
        false => 0,
    }
}

/// Also returns true if the call has truncated an existing file.
fn open_real_file(place: &Place, flags: usize, mode: u32) -> Result<(i32, bool)> {
    /// `/dev/null`, `/dev/zero`, `/dev/full`, `/dev/random` and `/dev/urandom`.
    const HARMLESS_DEVICES: [u64; 5] = [0x103, 0x105, 0x107, 0x108, 0x109];
    /// `/dev/tty`. A server has no terminal, and must not reach that of atropos.
    const TERMINAL: u64 = 0x500;

    let writes = flags & (O_ACCMODE | O_TRUNC) != 0;
    let creates = flags & O_CREAT != 0 && !place.path.to_bytes().ends_with(b"/");

    // Without writes, `O_SYNC` never waits for the real disk.
    let real_flags = match flags & O_ACCMODE {
        O_RDONLY => flags & !(O_DIRECT | O_NOATIME),
        _ => flags & !(O_SYNC | O_DIRECT | O_NOATIME),
    };
    let open_at = |place: &Place, flags| {
        let (folder, path) = place.find_shortcut();
        kernel::open_at(folder, path, flags, mode)
    };
    let open = |flags| open_at(place, flags);
    let open_unchanged = |flags| Ok((open(flags)?, false));

    if flags & __O_TMPFILE != 0 {
        return Err(Errno::OPNOTSUPP);
    }

    let is_exclusive = flags & (O_CREAT | O_EXCL) == O_CREAT | O_EXCL;
    let follows = convert_to_status_flags(flags) == 0;
    let status = match place.find_status(convert_to_status_flags(flags)) {
        _ if flags & O_PATH != 0 => return open_unchanged(real_flags),
        Err(Errno::NOENT) if creates => {
            if let Some(target) = place.follow_link().filter(|_| follows) {
                return open_real_file(&target, flags, mode);
            }

            let create = |[place]: &[Place; 1]| Ok(open_at(place, real_flags)? as usize);
            let opened = folders::change(Change::Create, [place], create)? as i32;
            hide_flags(opened, flags)?;
            return Ok((opened, false));
        }
        Err(error) if flags & O_CREAT == 0 => return Err(error),
        Ok(status) if !is_exclusive => status,
        _ => return open_unchanged(real_flags),
    };

    match status.kind() {
        FileType::Pipe => return Ok((open_pipe(open, flags)?, false)),
        FileType::Device(TERMINAL) => return Err(Errno::NXIO),
        FileType::Folder if flags & O_DIRECT != 0 && !writes => return Err(Errno::INVAL),
        _ if !writes => return open_unchanged(real_flags),
        FileType::Device(device) if HARMLESS_DEVICES.contains(&device) => {
            return open_unchanged(flags);
        }
        FileType::Regular | FileType::Device(_) | FileType::Disk => {}
        _ => return open_unchanged(flags),
    }

    if place.is_shared() {
        return open_real_file(&place.claim()?, flags, mode);
    }

    place.demand_writable_mount()?;
    check_writable(&status, false, place)?;
    let opened = open(real_flags)?;
    hide_flags(opened, flags)?;

    let is_emptied = flags & O_TRUNC != 0 && status.kind() == FileType::Regular;
    if is_emptied {
        let file = status.identity();
        request_file(requests::Resize { file, size: 0 })?;
    }
    Ok((opened, is_emptied))
}

/// Each end of a named pipe waits for the other one, which can be in another program of the host.
fn open_pipe(open: impl Fn(usize) -> Result<i32>, flags: usize) -> Result<i32> {
    let may_wait = flags & O_NONBLOCK == 0;

    let descriptor = loop {
        match open(flags | O_NONBLOCK) {
            Err(Errno::NXIO) if may_wait => threads::sleep_before_retry(MILLISECOND)?,
            result => break result?,
        }
    };
    with(|process| {
        process.begin_sharing();
        readiness::on_change(process);
    });

    // An empty pipe is at its end as long as it has no writer.
    let has_no_writer = || {
        kernel::poll(&mut [Interest::to_read(descriptor)]) == 0
            && kernel::read(descriptor, &mut [0]) == Ok(0)
    };
    while may_wait && flags & O_ACCMODE == O_RDONLY && has_no_writer() {
        threads::sleep_before_retry(MILLISECOND).inspect_err(|_| {
            let _ = kernel::close(descriptor);
        })?;
    }

    kernel::set_status_flags(descriptor, flags & !O_DIRECT)?;
    Ok(descriptor)
}

/// Serves `F_GETFL` for a regular file.
pub(crate) fn get_flags(descriptor: i32) -> Result {
    restore_flags(descriptor, kernel::get_status_flags(descriptor)?)
}

/// Serves `F_SETFL` for a regular file. It cannot change `O_SYNC`.
pub(crate) fn set_flags(descriptor: i32, flags: usize) -> Result {
    let flags = flags & !O_SYNC | get_flags(descriptor)? & O_SYNC;

    kernel::set_status_flags(descriptor, flags & !(O_DIRECT | O_NOATIME))?;
    hide_flags(descriptor, flags)
}

/// Turns the flags of a real descriptor into those that the program has set.
pub(crate) fn restore_flags(descriptor: i32, real_flags: usize) -> Result {
    if real_flags & O_NOATIME == 0 {
        return Ok(real_flags);
    }

    let bits = kernel::get_signal_of_descriptor(descriptor)?;
    let hidden = (0..)
        .zip(HIDDEN_FLAGS)
        .filter(|(bit, _)| bits & 1 << bit != 0);
    Ok(hidden.fold(real_flags & !O_NOATIME, |flags, (_, flag)| flags | flag))
}

fn hide_flags(descriptor: i32, flags: usize) -> Result {
    let hidden = (0..)
        .zip(HIDDEN_FLAGS)
        .filter(|(_, flag)| flags & flag != 0);
    let bits = hidden.map(|(bit, _)| 1 << bit).sum();

    // Only the owner of a file may set `O_NOATIME`, and a program can write only to its own files.
    if bits == 0
        || !host::is_simulated()
        || kernel::get_status_flags(descriptor)? & O_ACCMODE == O_RDONLY
    {
        return Ok(0);
    }

    kernel::set_signal_of_descriptor(descriptor, bits)?;
    kernel::set_status_flags(descriptor, flags & !O_DIRECT | O_NOATIME)
}
