//! Serves `/proc` and `/sys`. `model/system_files.rs` has their content.
//!
//! Opening a file creates one in memory. For all other calls, an empty real file stands for it.

use alloc::ffi::CString;
use alloc::format;
use alloc::rc::{Rc, Weak};
use alloc::string::String;
use alloc::vec::Vec;
use core::ffi::CStr;

use crate::descriptors::{Kind, OpenFile};
use crate::kernel::{self, Result};
use crate::link::{LAST_SYSTEM_FILE, STDOUT_READER};
use crate::loader::START_OF_PROGRAM;
use crate::model::clock::ClockKind;
use crate::model::family::Member;
use crate::model::paths::remove_folder;
use crate::model::scheduler::ThreadId;
use crate::model::system_files::{Content, FILES, Facts, find_content};
use crate::paths::{locate_stand_in, terminate};
use crate::state::{Process, with};
use crate::wire::linux::{
    AT_FDCWD, O_ACCMODE, O_CLOEXEC, O_CREAT, O_RDONLY, SEEK_SET, SIG_IGN, SOCK_STREAM,
};
use crate::wire::{Credentials, Protocol, requests};

/// The real files of a process that are equal in all runs, or that are links.
const REAL_FILES: [&[u8]; 7] = [
    b"exe", b"cmdline", b"environ", b"auxv", b"fd", b"cwd", b"root",
];
/// The C library finds the stack in this file.
const MAPS: &[u8] = b"/proc/self/maps";
const OWN_FOLDER: &[u8] = b"/proc/self";

#[derive(Clone)]
pub(crate) enum SystemFile {
    /// `/proc/self` or `/proc/thread-self`, with its target.
    OwnLink(String),
    /// A path within the real folder of another process, or else of the thread.
    Real {
        rest: Vec<u8>,
        other: Option<Member>,
    },
    /// `/proc/self/exe` of a static executable, with its real path.
    Carried(Vec<u8>),
    /// In `path`, `/proc/self` stands for the `thread` of `process`.
    Simulated {
        path: Vec<u8>,
        process: ThreadId,
        thread: ThreadId,
    },
}

/// The file behind [`LAST_SYSTEM_FILE`]. Redis reads `/proc/self/stat` ten times a second, and a new file
/// each time would cost it a tenth more.
pub(crate) struct LastSystemFile {
    text: Vec<u8>,
    kind: Kind,
    /// While the program has this copy, a further one would share its position.
    copy: Weak<OpenFile>,
}

impl SystemFile {
    /// `path` is absolute and plain.
    pub(crate) fn find(path: Vec<u8>) -> Self {
        let (own, thread) = with(|process| (process.id, process.scheduler.running()));
        let Some((name, rest)) = remove_folder(&path, b"/proc").and_then(split_first_name) else {
            return SystemFile::Simulated {
                path,
                process: own,
                thread: own,
            };
        };

        let other = parse_number(name).filter(|id| *id != own);
        let other = other.and_then(|id| with(|process| process.find_process(id)));

        let process = match (name, rest, other) {
            (b"self", [], _) => return SystemFile::OwnLink(format!("{own}")),
            (b"thread-self", [], _) => return SystemFile::OwnLink(format!("{own}/task/{thread}")),
            (b"self" | b"thread-self", ..) => own,
            (.., Some(other)) => other.id,
            _ if parse_number(name) == Some(own) => own,
            _ => {
                return SystemFile::Simulated {
                    path,
                    process: own,
                    thread: own,
                };
            }
        };

        let thread = match remove_folder(rest, b"/task").and_then(split_first_name) {
            Some((number, _)) => parse_number(number).unwrap_or(process),
            None if name == b"thread-self" => thread,
            None => process,
        };

        let rest = remove_thread(rest);
        if rest == b"/exe" {
            let path = match other {
                Some(other) => find_carried_file(other.real_id).unwrap_or_default(),
                None => with(|process| process.heritage.carried_file.clone()),
            };
            if !path.is_empty() {
                return SystemFile::Carried(path);
            }
        }

        match split_first_name(rest) {
            Some((name, _)) if REAL_FILES.contains(&name) => SystemFile::Real {
                rest: rest.to_vec(),
                other,
            },
            _ => SystemFile::Simulated {
                path: [OWN_FOLDER, rest].concat(),
                process,
                thread,
            },
        }
    }

    /// Returns the absolute path of a file below `/proc/self/root`, which would lead to the real one.
    pub(crate) fn follow_root(&self) -> Option<&[u8]> {
        match self {
            SystemFile::Real { rest, .. } => {
                remove_folder(rest, b"/root").filter(|path| !path.is_empty())
            }
            _ => None,
        }
    }

    pub(crate) fn is_simulated(&self) -> bool {
        !matches!(self, SystemFile::Real { .. } | SystemFile::Carried(_))
    }

    pub(crate) fn locate(&self) -> CString {
        match self {
            SystemFile::OwnLink(_) => locate_stand_in(OWN_FOLDER),
            SystemFile::Real { rest, other } => {
                let folder = other.map_or("/proc/thread-self".into(), |one| {
                    format!("/proc/{}", one.real_id)
                });

                // Each command has its own pipe into the log, and nobody reads that of another one.
                match other.is_some() && rest == b"/fd/1" && has_log_as_stdout(&folder) {
                    true => terminate(format!("/proc/thread-self/fd/{STDOUT_READER}").as_bytes()),
                    false => terminate(&[folder.as_bytes(), rest].concat()),
                }
            }
            SystemFile::Carried(path) => terminate(path),
            SystemFile::Simulated { path, .. } => locate_stand_in(path),
        }
    }

    /// Returns the path of a file of a process, if the real one would not tell the process.
    pub(crate) fn find_name(&self) -> Option<Vec<u8>> {
        let (id, rest) = match self {
            SystemFile::Real { rest, other } => (other.as_ref()?.id, &rest[..]),
            SystemFile::Simulated { path, process, .. } => {
                (*process, remove_folder(path, OWN_FOLDER)?)
            }
            SystemFile::OwnLink(_) | SystemFile::Carried(_) => return None,
        };
        Some([format!("/proc/{id}").as_bytes(), rest].concat())
    }

    pub(crate) fn read_link(&self) -> Option<Vec<u8>> {
        match self {
            SystemFile::OwnLink(target) => Some(target.clone().into_bytes()),
            SystemFile::Carried(path) => Some(with(|process| process.hide_real_path(path))),
            _ => None,
        }
    }

    /// Returns `None` unless the library makes the content. A write changes only the new file.
    pub(crate) fn open(&self, flags: usize) -> Option<Result<i32>> {
        let SystemFile::Simulated {
            path,
            process: id,
            thread,
        } = self
        else {
            return None;
        };

        let text = match find_content(path) {
            Some(Content::Fixed(text)) => text.as_bytes().to_vec(),
            Some(Content::Computed(compute)) => {
                with(|own| own.tell_facts([*id, *thread], *compute)).into()
            }
            Some(&Content::Sockets { protocol, is_ipv6 }) => {
                list_sockets(protocol, is_ipv6).ok()?
            }
            None if path == MAPS => with(|own| own.list_mappings().filter(|_| own.id == *id))?,
            None => return None,
        };

        Some(with(|process| process.open_text(text, flags)))
    }
}

/// `folder` is the real one of a process.
fn has_log_as_stdout(folder: &str) -> bool {
    let [stdout, log] = [1, STDOUT_READER].map(|descriptor| {
        let path = format!("{folder}/fd/{descriptor}");
        kernel::read_link(AT_FDCWD, &terminate(path.as_bytes())).ok()
    });
    stdout == log
}

/// Returns `None` unless the real executable of the process is the carrier.
fn find_carried_file(real_id: u32) -> Option<Vec<u8>> {
    let locate = |name| terminate(format!("/proc/{real_id}/{name}").as_bytes());
    let executable = kernel::read_link(AT_FDCWD, &locate("exe")).ok()?;
    executable.strip_prefix(b"/memfd:")?;

    // A program with fixed addresses lies below all other files.
    let maps = String::from_utf8(read_real_file(&locate("maps"))?).ok()?;
    let start = format!("{START_OF_PROGRAM:x}-");
    let line = maps.lines().find(|line| line.starts_with(&start));
    let line = line.or_else(|| maps.lines().find(|line| line.contains('/')))?;

    Some(line[line.find('/')?..].into())
}

fn list_sockets(protocol: Protocol, is_ipv6: bool) -> Result<Vec<u8>> {
    let example = kernel::create_unix_socket(SOCK_STREAM)? as i32;
    let device = kernel::get_file_status(example)?.device;
    kernel::close(example)?;

    let request = requests::ListSockets {
        device,
        protocol,
        is_ipv6,
    };
    with(|process| process.request(request))
}

fn read_real_file(path: &CStr) -> Option<Vec<u8>> {
    let file = kernel::open(path, O_RDONLY).ok()?;
    let mut bytes = Vec::new();
    let mut chunk = alloc::vec![0; 4_096];

    while let Ok(size @ 1..) = kernel::read(file, &mut chunk) {
        bytes.extend_from_slice(&chunk[..size]);
    }
    kernel::close(file).ok()?;
    Some(bytes)
}

impl Process {
    fn open_text(&mut self, text: Vec<u8>, flags: usize) -> Result<i32> {
        let closes_at_exec = flags & O_CLOEXEC != 0;
        let only_reads = flags & O_ACCMODE == O_RDONLY;
        let is_reusable = |last: &LastSystemFile| {
            only_reads && last.copy.strong_count() == 0 && last.text == text
        };

        let descriptor;
        if let Some(last) = self.last_system_file.take().filter(is_reusable) {
            kernel::seek(LAST_SYSTEM_FILE, 0, SEEK_SET)?;
            descriptor = kernel::duplicate_to_lowest(LAST_SYSTEM_FILE, closes_at_exec)? as i32;
            self.add_descriptor(descriptor, last.kind);
        } else {
            descriptor = kernel::create_memory_file(closes_at_exec)?;
            kernel::write_at(descriptor, &text, 0)?;
            kernel::duplicate(descriptor, LAST_SYSTEM_FILE)?;
        }

        let file = self.find_open_file(descriptor)?;
        self.last_system_file = only_reads.then(|| LastSystemFile {
            text,
            kind: file.kind,
            copy: Rc::downgrade(&file),
        });
        Ok(descriptor)
    }

    fn find_process(&mut self, id: ThreadId) -> Option<Member> {
        let relative = self.node.family.find(id).copied();
        relative.or_else(|| self.list_processes().into_iter().find(|one| one.id == id))
    }

    fn tell_facts(
        &mut self,
        [id, thread]: [ThreadId; 2],
        compute: fn(&Facts<'_>) -> String,
    ) -> String {
        let read_text = |bytes: &[u8]| String::from(terminate(bytes).to_string_lossy());
        let process = self.find_process(id).unwrap_or_default();
        let name = match self.id == id {
            true => {
                let own = self.threads.by_id.get(&thread).and_then(|one| one.name);
                Some(own.unwrap_or_else(kernel::get_name).to_vec())
            }
            false => read_real_file(&terminate(
                format!("/proc/{}/comm", process.real_id).as_bytes(),
            )),
        };
        let threads = if id == self.id {
            self.threads.by_id.len()
        } else {
            1
        };

        let signals = (id == self.id).then(|| {
            [
                self.running_thread().pending_signals.to_set(),
                self.pending_signals.to_set(),
                self.running_thread().blocked_signals,
                self.select_signals(|handler| handler == SIG_IGN),
                self.select_signals(|handler| handler > SIG_IGN),
            ]
        });

        let credentials = match id == self.id {
            true => self.heritage.credentials.clone(),
            false => Credentials::of(process.owner.0, process.owner.1),
        };

        let affinity = self.find_affinity(thread);
        let node = &mut *self.node;
        let random = [node.entropy.next(), node.entropy.next()];

        compute(&Facts {
            cpus: node.settings.cpus,
            host_name: &read_text(kernel::view_bytes(&node.settings.host_name)),
            uptime: node.clock.peek(ClockKind::Monotonic),
            boot_time: node.clock.wall_offset,
            random,
            process: &process,
            name: &read_text(name.unwrap_or_default().trim_ascii_end()),
            threads,
            signals,
            affinity,
            limits: &self.heritage.limits,
            credentials: &credentials,
            mounts: &self.heritage.mounts,
        })
    }

    /// Each line has the addresses, the rights, the offset, the device, the inode and the path.
    fn list_mappings(&mut self) -> Option<Vec<u8>> {
        let real = read_real_file(c"/proc/thread-self/maps")?;

        let mut text = Vec::new();
        for line in real.split(|byte| *byte == b'\n') {
            let fields = Vec::from_iter(line.splitn(6, |byte| *byte == b' '));
            let [addresses, rights, offset, _, inode, path] = fields[..] else {
                continue;
            };

            let file: &[u8] = if inode == b"0" {
                b"00:00 0"
            } else {
                b"00:02 1"
            };
            let path = self.hide_real_path(path.trim_ascii_start());
            text.extend([addresses, rights, offset, file, &path].join(&b' '));
            text.push(b'\n');
        }
        Some(text)
    }
}

/// Another program of the host may have created the files already, so each step may fail.
pub(crate) fn create_stand_ins() {
    const READ_ONLY: u32 = 0o444;

    if with(|process| core::mem::replace(&mut process.node.has_system_files, true)) {
        return;
    }

    let processors = (0..crate::host::count_processors())
        .map(|number| format!("/sys/devices/system/cpu/cpu{number}/").into_bytes());
    let files = FILES.iter().map(|(path, _)| path.as_bytes().to_vec());
    let mut previous = Vec::new();

    for path in files.chain([MAPS.to_vec()]).chain(processors) {
        let slashes = (0..path.len()).filter(|index| path[*index] == b'/');
        for end in slashes.filter(|end| !previous.starts_with(&path[..=*end])) {
            let _ = kernel::make_folder(AT_FDCWD, &locate_stand_in(&path[..end]), 0o755);
        }

        let _ = kernel::open_at(AT_FDCWD, &locate_stand_in(&path), O_CREAT, READ_ONLY)
            .map(kernel::close);
        previous = path;
    }
}

/// Each thread has the files of its process, so `/task/7/fd` becomes `/fd`.
pub(crate) fn remove_thread(path: &[u8]) -> &[u8] {
    let of_thread = remove_folder(path, b"/task").and_then(split_first_name);
    of_thread.map_or(path, |(_, rest)| rest)
}

/// Splits `/a/b` into `a` and `/b`.
fn split_first_name(path: &[u8]) -> Option<(&[u8], &[u8])> {
    let path = path.strip_prefix(b"/")?;
    let end = path.iter().position(|byte| *byte == b'/');
    Some(path.split_at(end.unwrap_or(path.len())))
}

pub(crate) fn parse_number(name: &[u8]) -> Option<u32> {
    str::from_utf8(name).ok()?.parse().ok()
}
