//! Parks a client at its first read of stdin, and forks it for each start. `client_parents.rs` has the
//! side of the simulator.
//!
//! The parent runs on a blank host of its own, and each copy continues on another one. So the parent may
//! only make calls that leave nothing in a host, and that learn nothing in which two runs differ. Any
//! other call ends it, and the client then starts by itself.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::call::Call;
use crate::descriptors::Kind;
use crate::kernel::{self, Errno, Result};
use crate::layouts::FileType;
use crate::link::{self, FROM_SIMULATOR, TO_SIMULATOR};
use crate::model::family::FIRST;
use crate::model::listing;
use crate::model::paths::{Anchor, locate_system_file, remove_folder};
use crate::model::scheduler::Scheduler;
use crate::model::system_files::{Content, find_content};
use crate::paths::{self, Place};
use crate::state::{Process, with};
use crate::system_files::{SystemFile, parse_number};
use crate::wire::calls::numbers as nr;
use crate::wire::linux::{
    F_DUPFD, F_DUPFD_CLOEXEC, F_SETFL, MADV_DONTFORK, MADV_WIPEONFORK, MAP_ANONYMOUS, MAP_SHARED,
    O_ACCMODE, O_CREAT, O_NONBLOCK, O_PATH, O_RDONLY, O_TRUNC, SEEK_CUR, SEEK_SET,
};
use crate::wire::{self, Setup};
use crate::{limits, start};

/// No time passes for a parent, so a loop that waits for something would never end.
const MAX_CALLS: u32 = 200_000;

/// `check_open`, `check_place` and `create_thread` look at some of them again, and `park` at their
/// descriptors and children.
#[rustfmt::skip]
const HARMLESS_CALLS: &[usize] = &[
    nr::read, nr::readv, nr::pread64, nr::write, nr::writev, nr::lseek, nr::fadvise64, nr::poll,
    nr::open, nr::openat, nr::close, nr::close_range, nr::dup, nr::dup2, nr::dup3, nr::ioctl,
    nr::stat, nr::lstat, nr::fstat, nr::newfstatat, nr::statx, nr::statfs, nr::fstatfs,
    nr::access, nr::faccessat, nr::faccessat2, nr::readlink, nr::readlinkat, nr::getdents64,
    nr::getcwd, nr::chdir, nr::umask,
    nr::brk, nr::munmap, nr::mremap, nr::mprotect,
    nr::clock_gettime, nr::clock_getres, nr::gettimeofday, nr::time, nr::times, nr::getrusage,
    nr::rt_sigaction, nr::rt_sigprocmask, nr::rt_sigreturn, nr::sigaltstack,
    nr::futex, nr::set_tid_address, nr::set_robust_list, nr::arch_prctl, nr::prctl,
    nr::getpid, nr::getppid, nr::gettid, nr::getpgrp, nr::getpgid, nr::getsid,
    nr::getuid, nr::geteuid, nr::getgid, nr::getegid, nr::getresuid, nr::getresgid, nr::getgroups,
    nr::getrandom, nr::uname, nr::sysinfo, nr::getrlimit, nr::setrlimit, nr::prlimit64,
    // Libraries try which of these the system has.
    nr::socket, nr::socketpair, nr::epoll_create, nr::epoll_create1, nr::eventfd2,
    // Wrappers and libraries run small commands.
    nr::pipe, nr::pipe2, nr::fork, nr::vfork, nr::clone, nr::clone3, nr::execve, nr::wait4,
    nr::exit_group,
];

/// A descriptor of the program, which a copy must not share with its parent.
struct Inherited {
    descriptor: i32,
    /// Its index in `Node::streams`, or `None` for a file that is only read.
    stream: Option<usize>,
}

pub(crate) fn is_parent() -> bool {
    with(|process| process.node.settings.is_parent)
}

/// Ends a parent. `what` follows the words "because it".
pub(crate) fn give_up(what: fmt::Arguments<'_>) -> ! {
    with(|process| process.link.say(format_args!("unforkable {what}")));
    kernel::exit_process(0)
}

pub(crate) fn check_call(name: &str, call: &Call) {
    const SHARED_MEMORY: usize = MAP_SHARED | MAP_ANONYMOUS;
    let [first, second, third, fourth, ..] = *call.registers();
    let find_kind = || with(|process| process.find_kind(first as i32));

    let is_harmless = match call.number() {
        nr::mmap => fourth & SHARED_MEMORY != SHARED_MEMORY,
        nr::madvise => ![MADV_DONTFORK, MADV_WIPEONFORK].contains(&(third as i32)),
        nr::fcntl => matches!(second as i32, F_DUPFD..=F_SETFL | F_DUPFD_CLOEXEC),
        // The C library asks for `nscd`. Nothing listens on the host.
        nr::connect => find_kind() == Ok(Kind::LocalSocket),
        // Python's `urllib3` binds a socket to learn whether the host has IPv6.
        nr::bind => matches!(find_kind(), Ok(Kind::Socket(_))),
        number => HARMLESS_CALLS.contains(&number),
    };

    if !is_harmless {
        give_up(format_args!("calls `{name}`"));
    }

    let calls = with(|process| {
        process.node.calls_of_parent += 1;
        process.node.calls_of_parent
    });
    if calls > MAX_CALLS {
        give_up(format_args!("makes more than {MAX_CALLS} calls"));
    }
}

pub(crate) fn check_open(place: &Place, flags: usize) {
    if flags & (O_ACCMODE | O_CREAT | O_TRUNC) != 0 && place.path.to_bytes() != b"/dev/null" {
        give_up(format_args!("opens a file for writing"));
    }
}

/// Seeds draw the numbers of processors and of hosts, and all seeds share a parent.
pub(crate) fn check_place(place: &Place) {
    let varies = match &place.system_file {
        Some(SystemFile::Simulated { path, .. }) => {
            remove_folder(path, b"/sys/devices/system/cpu").is_some()
                || !(matches!(find_content(path), None | Some(Content::Fixed(_)))
                    || is_about_mounts(path))
        }
        Some(_) => false,
        None => (place.path.to_bytes()).ends_with(&locate_system_file(b"/etc/hosts")[1..]),
    };

    if varies {
        let name = String::from_utf8_lossy(place.given.as_deref().unwrap_or_default());
        give_up(format_args!("reads `{name}`"));
    }
    if place.system_file.is_none() {
        report_path("consults", place);
    }
}

/// The mounts are the same for all clients.
fn is_about_mounts(path: &[u8]) -> bool {
    path.ends_with(b"/mounts") || path.ends_with(b"/mountinfo")
}

pub(crate) fn report_listing(folder: i32) {
    report_path("lists", &Place::of_descriptor(folder));
}

/// The parent is stale once the real file changes, or a missing one appears.
fn report_path(word: &str, place: &Place) {
    let path = place.find_real_name().unwrap_or_default();

    match str::from_utf8(&path) {
        Ok(path) if !path.contains(['\n', '\r']) => {
            with(|process| process.link.output.add_line(format_args!("{word} {path}")));
        }
        _ => give_up(format_args!("uses a path that is no line of text")),
    }
}

/// Returns in each copy, and never in the parent.
#[cold]
pub(crate) fn park() {
    let has_relatives = with(|process| {
        let members = process.node.family.members.iter();
        process.slot != FIRST || members.filter(|member| member.id != 0).count() > 1
    });
    if has_relatives {
        give_up(format_args!("has several processes"));
    }

    let result = list_inherited().and_then(|inherited| {
        with(|process| process.link.say(format_args!("parks")));
        with(|process| process.link.say(format_args!("idle")));

        let pipes = serve_forks();
        with(|process| become_copy(process, pipes, &inherited))
    });

    if let Err(Errno(code)) = result {
        link::refuse(format_args!(
            "cannot start, because a system call for its fork has failed with the error {code}"
        ));
    }
}

fn list_inherited() -> Result<Vec<Inherited>> {
    let folder = kernel::open(c"/proc/thread-self/fd", O_RDONLY)?;
    let records = crate::status::read_records(folder)?;
    kernel::close(folder)?;

    let numbers = listing::split_records(&records).filter_map(|(name, _)| parse_number(name));
    let open = numbers.map(u32::cast_signed);
    open.filter(|one| *one != folder && !link::RESERVED.contains(one))
        .map(inspect_descriptor)
        .collect()
}

fn inspect_descriptor(descriptor: i32) -> Result<Inherited> {
    let status = kernel::get_file_status(descriptor)?;
    let streams = with(|process| process.node.streams);
    let stream = streams.iter().position(|one| *one == status.identity());

    let name = paths::read_real_name(descriptor)?;
    let own_folder = paths::read_real_name(Anchor::Own.descriptor())?;
    let is_input = matches!(status.kind(), FileType::Regular | FileType::Device(_))
        && status.links > 0
        && remove_folder(&name, &own_folder).is_none()
        && kernel::get_status_flags(descriptor)? & O_PATH == 0;

    if stream.is_none() && !is_input {
        give_up(format_args!("keeps the descriptor {descriptor} open"));
    }
    Ok(Inherited { descriptor, stream })
}

/// Each request has the simulator's three pipes for a copy, and the reply its real id or 0.
fn serve_forks() -> [i32; 3] {
    loop {
        let Some(pipes) = kernel::receive_descriptors(FROM_SIMULATOR) else {
            kernel::exit_process(0);
        };

        let real_id = match kernel::fork_sibling() {
            Ok(0) => return pipes,
            result => result.unwrap_or(0) as u32,
        };

        for pipe in pipes {
            let _ = kernel::close(pipe);
        }
        let _ = kernel::write(FROM_SIMULATOR, &real_id.to_le_bytes());
    }
}

/// Takes the steps of `start` that tie a process to its host and to its seed.
fn become_copy(process: &mut Process, pipes: [i32; 3], inherited: &[Inherited]) -> Result<()> {
    let [from_simulator, to_simulator, stderr] = pipes;
    move_descriptor(from_simulator, FROM_SIMULATOR)?;
    move_descriptor(to_simulator, TO_SIMULATOR)?;

    process.unshare_node()?;
    renew_descriptors(process, stderr, inherited)?;

    let setup: Setup =
        wire::parse_line(wire::SETUP, &process.link.read_line()).ok_or(Errno::INVAL)?;
    let data = [&setup.own_folder, &b"/"[..], wire::DATA_FOLDER.as_bytes()].concat();
    kernel::change_folder(&paths::terminate(&data))?;
    start::open_anchors(&setup)?;
    kernel::change_folder(&paths::translate_for(
        &process.heritage.working_folder,
        true,
    ))?;

    start::join_host(process.node, &setup, &mut process.link)?;
    process.node.has_system_files = false;

    let seed = process.node.entropy.next();
    process.scheduler = Scheduler::new(process.id, seed, setup.settings.has_preemption);
    process.wall_offset = process.node.clock.wall_offset;
    process.heritage.affinity = limits::list_all_processors(setup.settings.cpus);
    process.real_anchors.clear();
    process.read_only_folders.clear();
    process.last_system_file = None;

    kernel::trap_system_calls()?;
    process.link.say(format_args!("hello"));

    let member = *process.member();
    process.introduce(&member);
    Ok(())
}

fn renew_descriptors(process: &mut Process, stderr: i32, inherited: &[Inherited]) -> Result<()> {
    let [stdin, stdin_writer] = kernel::create_pipe()?;
    let [stdout_reader, stdout] = kernel::create_pipe()?;
    let streams = [stdin, stdout, stderr];

    for &Inherited { descriptor, stream } in inherited {
        let status_flags = kernel::get_status_flags(descriptor)?;
        let flags = kernel::get_descriptor_flags(descriptor)?;

        match stream {
            Some(index) => kernel::duplicate(streams[index], descriptor)?,
            None => reopen(descriptor, status_flags)?,
        };
        kernel::set_status_flags(descriptor, status_flags)?;
        kernel::set_descriptor_flags(descriptor, flags)?;
    }

    for (stream, identity) in streams.into_iter().zip(&mut process.node.streams) {
        *identity = kernel::get_file_status(stream)?.identity();
    }

    move_descriptor(stdin, link::STDIN_READER)?;
    move_descriptor(stdin_writer, link::STDIN_WRITER)?;
    move_descriptor(stdout_reader, link::STDOUT_READER)?;
    kernel::set_status_flags(link::STDIN_WRITER, O_NONBLOCK)?;

    kernel::close(stdout)?;
    kernel::close(stderr).map(drop)
}

/// A shell reads its script piece by piece, so each copy needs a position of its own.
fn reopen(descriptor: i32, flags: usize) -> Result {
    let path = paths::terminate(format!("/proc/thread-self/fd/{descriptor}").as_bytes());
    let position = kernel::seek(descriptor, 0, SEEK_CUR)?;

    move_descriptor(kernel::open(&path, flags & O_ACCMODE)?, descriptor)?;
    kernel::seek(descriptor, position as u64, SEEK_SET)
}

fn move_descriptor(from: i32, to: i32) -> Result {
    kernel::duplicate(from, to)?;
    kernel::close(from)
}
