//! The part of a kernel that native programs share: their own folder, and on a host also TCP and a
//! disk. It answers the requests of the library within a turn.
//!
//! * `folder` has the real files. `file_system` knows what is durable, and `crash` decides about the
//!   rest. `mappings` lists the files that change without a call. `disk` connects them.
//! * `sockets` has the calls of TCP, `connection` the protocol, and `segment` its messages.

mod connection;
mod content;
mod crash;
mod disk;
#[path = "../native/library/model/errno.rs"]
mod errno;
mod file_system;
mod folder;
mod mappings;
mod options;
mod segment;
mod socket;
mod sockets;
#[cfg(test)]
mod tests;
#[allow(dead_code, reason = "the library uses the other items")]
#[path = "../native/library/model/wire.rs"]
pub(super) mod wire;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::rc::Rc;

pub(super) use disk::Disk;
pub(crate) use disk::{DiskEvent, SyncOutcome};
use errno::Errno;
pub(crate) use file_system::{DiskRules, FileSystemKind};
use folder::OwnFolder;
pub(super) use folder::{DATA, TEMPORARY};
pub(crate) use segment::{Segment, find_host, find_ip_address};
pub(super) use sockets::Sockets;
use wire::{Reply, Request, Slot, SocketId, SocketState};

use crate::base::SimTime;

/// The position of a program among those of its host.
pub(crate) type ProgramIndex = usize;
/// A process of a host.
type Caller = (ProgramIndex, Slot);

pub(super) struct Kernel {
    /// The time for the timers of TCP.
    pub(super) steady: SimTime,
    pub(super) folder: OwnFolder,
    /// `None` for a node of Maelstrom.
    pub(super) devices: Option<Devices>,
    /// The sockets of each process, in the state that it knows.
    holders: BTreeMap<Caller, BTreeMap<SocketId, SocketState>>,
    /// The programs that need a turn to learn of a change.
    uninformed: BTreeSet<ProgramIndex>,
}

pub(super) struct Devices {
    pub(super) sockets: Sockets,
    pub(super) disk: Disk,
    pub(super) programs: usize,
}

/// The access of one program to its kernel.
#[derive(Clone)]
pub(super) struct KernelLink {
    pub(super) kernel: Rc<RefCell<Kernel>>,
    pub(super) program: ProgramIndex,
}

impl KernelLink {
    /// Appends what the first process must know before its turn.
    pub(super) fn begin_turn(&self, wall_ns: u64, lines: &mut Vec<u8>) {
        let mut kernel = self.kernel.borrow_mut();
        kernel.folder.wall_ns = wall_ns;

        if kernel.has_news(self.program) {
            kernel.uninformed.remove(&self.program);
            let news = kernel.add_news(self.program, 0, Reply::default());
            wire::append_line(wire::REPLY, &news, lines);
        }
    }

    /// Appends the reply. Returns false if `line` is no request and no notice.
    pub(super) fn serve(&self, line: &[u8], lines: &mut Vec<u8>) -> bool {
        if let Some((process, request)) = wire::parse_line(wire::NOTICE, line) {
            let mut kernel = self.kernel.borrow_mut();
            kernel.accept_notice(self.program, process, request);
            return true;
        }

        let Some((process, request)) = wire::parse_line(wire::REQUEST, line) else {
            return false;
        };

        let mut kernel = self.kernel.borrow_mut();
        let result = kernel.execute(self.program, process, request);
        let reply = result.unwrap_or_else(|Errno(error)| Reply {
            error,
            ..Reply::default()
        });

        let reply = kernel.add_news(self.program, process, reply);
        wire::append_line(wire::REPLY, &reply, lines);
        true
    }
}

impl Kernel {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Kernel {
            steady: SimTime::ZERO,
            folder: OwnFolder::create()?,
            devices: None,
            holders: BTreeMap::new(),
            uninformed: BTreeSet::new(),
        })
    }

    pub(super) fn real_folder(&self) -> &Path {
        self.folder.path()
    }

    pub(super) fn has_news(&mut self, program: ProgramIndex) -> bool {
        if let Some(devices) = &mut self.devices {
            for socket in devices.sockets.take_woken() {
                let holders = self.holders.iter();
                let holders = holders.filter(|(_, sockets)| sockets.contains_key(&socket));
                self.uninformed
                    .extend(holders.map(|((program, _), _)| *program));
            }
        }

        self.uninformed.contains(&program)
    }

    pub(super) fn inform(&mut self, program: ProgramIndex) {
        self.uninformed.insert(program);
    }

    /// Releases the sockets and the mappings of all processes of `program`.
    pub(super) fn end_program(&mut self, program: ProgramIndex) {
        // Another program can wait for its Unix sockets or its locks.
        let programs = self.devices.as_ref().map_or(0, |devices| devices.programs);
        self.uninformed.extend(0..programs);
        self.uninformed.remove(&program);

        let processes = self.holders.keys().filter(|(own, _)| *own == program);
        for process in Vec::from_iter(processes.copied()) {
            self.keep_sockets(process, &[]);
        }

        if let Some(devices) = &mut self.devices {
            devices.disk.end_processes(|(own, _)| own == program);
        }
    }

    fn accept_notice(&mut self, program: ProgramIndex, process: Slot, request: Request) {
        // The process has changed its copy of the state, so the next reply must replace it.
        if let Request::Socket {
            socket,
            request: wire::SocketRequest::Receive { .. },
        } = request
            && let Some(sockets) = self.holders.get_mut(&(program, process))
        {
            sockets.insert(socket, SocketState::default());
        }

        let result = self.execute(program, process, request);
        debug_assert!(result.is_ok(), "the last reply has promised a success");
    }

    fn execute(
        &mut self,
        program: ProgramIndex,
        process: Slot,
        request: Request,
    ) -> Result<Reply, Errno> {
        let caller = (program, process);
        let mut reply = Reply::default();

        let Some(devices) = &mut self.devices else {
            if let Request::File { request } = request {
                reply.values = self.folder.execute(&request);
            }
            return Ok(reply);
        };

        let mut new_socket = None;
        match request {
            Request::File { request } => {
                reply.values = devices.disk.execute(caller, request, &mut self.folder)?;
            }
            Request::Socket { socket, request } => {
                let accepts = matches!(request, wire::SocketRequest::Accept { .. });
                reply = devices.sockets.execute(socket, request, self.steady)?;
                new_socket = accepts.then_some(reply.values[0]);
            }
            Request::OpenSocket { inode } => new_socket = Some(devices.sockets.open(inode)),
            Request::FindSocket { inode } => new_socket = Some(devices.sockets.find(inode)?),
            Request::KeepSockets { sockets } => self.keep_sockets(caller, &sockets),
            Request::Fork { child } => {
                let sockets = self.holders.get(&caller).cloned().unwrap_or_default();
                self.holders.insert((program, child), sockets);
                devices.disk.mappings.inherit(caller, (program, child));
            }
            Request::EndProcess { process } => {
                devices.disk.end_processes(|one| one == (program, process));
                self.keep_sockets((program, process), &[]);
            }
            Request::Refresh {} => {}
            Request::WakeHost {} => {
                let others = (0..devices.programs).filter(|other| *other != program);
                self.uninformed.extend(others);
            }
        }

        // No real state equals the default, so the reply has that of the new socket.
        if let Some(socket) = new_socket {
            reply.values[0] = socket;
            self.holders
                .entry(caller)
                .or_default()
                .insert(socket, SocketState::default());
        }
        Ok(reply)
    }

    fn add_news(&mut self, program: ProgramIndex, process: Slot, mut reply: Reply) -> Reply {
        let Some(devices) = &self.devices else {
            return reply;
        };

        let sockets = self.holders.get_mut(&(program, process));
        for (socket, known) in sockets.into_iter().flatten() {
            let state = devices.sockets.describe(*socket);
            if state != *known {
                *known = state;
                reply.states.push(state);
                reply.previews.extend(devices.sockets.preview(*socket));
            }
        }

        reply.ended_syncs = devices.disk.count_ended_syncs();
        reply.has_failed_syncs = devices.disk.has_failed_syncs();
        reply
    }

    /// A socket closes when no process holds it any longer.
    fn keep_sockets(&mut self, process: Caller, kept: &[SocketId]) {
        let (Some(devices), Some(held)) = (&mut self.devices, self.holders.get_mut(&process))
        else {
            return;
        };

        let released = held.keys().filter(|socket| !kept.contains(socket));
        let released: Vec<SocketId> = released.copied().collect();
        held.retain(|socket, _| !released.contains(socket));

        for socket in released {
            if !self.holders.values().any(|held| held.contains_key(&socket)) {
                devices.sockets.close(socket, self.steady);
            }
        }
    }
}
