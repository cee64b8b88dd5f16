//! Starts an interpreter of Python once, and forks it for each node with the same command.
//!
//! A server ends when its socket closes. `runners/python/atropos_runner/fork_server.py` first says
//! `ready`, and then answers these requests:
//!
//! | request | reply |
//! | --- | --- |
//! | `fork TMPDIR`, with the node's three streams | the id of the new process and of its group |
//! | `status ID` | `runs`, `exit CODE` or `signal NUMBER` |
//! | `reap ID` | `reaped`, when the process has ended |

use std::ffi::OsString;
use std::io::{self, IoSlice, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use rustix::io::{read, retry_on_intr};
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{
    AddressFamily, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketFlags, SocketType,
    sendmsg, socketpair,
};
use rustix::process::Pid;

use super::End;
use super::process_group::Leader;
use super::repetition::is_repetition;

/// Enough for both runs of two programs with eight hash seeds. A server takes about 15 MB.
const MAX_SERVERS: usize = 32;
/// Each node then starts by itself, within its own `turn_timeout`.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// Holds `None` if the server has failed to start.
type Slot = OnceLock<Option<Arc<Server>>>;

static SERVERS: RecentSlots<Recipe, Slot> = RecentSlots::new(MAX_SERVERS);

/// Keeps the processes that the threads of a sweep have forked last. A thread fills a slot without
/// holding up the others.
pub(super) struct RecentSlots<K, S> {
    /// The most recently used slot comes last.
    slots: Mutex<Vec<(K, Arc<S>)>>,
    capacity: usize,
}

/// All that a fork inherits from its server.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Recipe {
    program: OsString,
    arguments: Vec<OsString>,
    variables: Vec<(OsString, OsString)>,
    /// Forks have the addresses of their server, which would hide that a run depends on them.
    is_repetition: bool,
}

struct Server {
    process: Child,
    /// `None` after an error, because a late reply would answer the next request.
    socket: Mutex<Option<OwnedFd>>,
}

struct Fork {
    server: Arc<Server>,
    pid: Pid,
}

/// Returns `None` if there is no server for `command`. A start without one then shows why.
pub(super) fn fork(
    command: &Command,
    preamble: &[u8],
    temporary_folder: &Path,
    streams: &[OwnedFd; 3],
) -> Option<Box<dyn Leader>> {
    let recipe = Recipe::of(command);
    let start = || Server::start(&recipe, preamble).ok().map(Arc::new);
    let server = SERVERS.find(&recipe).get_or_init(start).clone()?;

    let request = [b"fork ", temporary_folder.as_os_str().as_bytes()].concat();
    let reply = server.ask(&request, &streams.each_ref().map(AsFd::as_fd))?;
    let pid = Pid::from_raw(reply.parse().ok()?)?;

    Some(Box::new(Fork { server, pid }))
}

/// Waits for the servers, so that the processor time of their nodes counts as that of atropos.
pub(super) fn end_all() {
    SERVERS.clear();
}

impl<K: Clone + PartialEq, S: Default> RecentSlots<K, S> {
    pub(super) const fn new(capacity: usize) -> Self {
        RecentSlots {
            slots: Mutex::new(Vec::new()),
            capacity,
        }
    }

    pub(super) fn find(&self, key: &K) -> Arc<S> {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);

        let entry = match slots.iter().position(|(known, _)| known == key) {
            Some(index) => slots.remove(index),
            None => (key.clone(), Arc::default()),
        };
        if slots.len() == self.capacity {
            slots.remove(0);
        }

        let slot = Arc::clone(&entry.1);
        slots.push(entry);
        slot
    }

    pub(super) fn clear(&self) {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        slots.clear();
    }
}

impl Recipe {
    pub(super) fn of(command: &Command) -> Self {
        let variables = command.get_envs();
        let variables = variables.filter_map(|(name, value)| Some((name.into(), value?.into())));

        Recipe {
            program: command.get_program().into(),
            arguments: command.get_args().map(Into::into).collect(),
            variables: variables.collect(),
            is_repetition: is_repetition(),
        }
    }
}

impl Server {
    fn start(recipe: &Recipe, preamble: &[u8]) -> io::Result<Server> {
        let (family, flags) = (AddressFamily::UNIX, SocketFlags::CLOEXEC);
        let (socket, other_end) = socketpair(family, SocketType::SEQPACKET, flags, None)?;
        set_socket_timeout(&socket, Timeout::Recv, Some(REPLY_TIMEOUT))?;

        let process = Command::new(&recipe.program)
            .args(&recipe.arguments)
            .envs(recipe.variables.iter().cloned())
            .env("ATROPOS_FORK_SERVER", "1")
            .stdin(Stdio::piped())
            .stdout(other_end)
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;
        super::processor::release(Pid::from_child(&process));

        let mut server = Server {
            process,
            socket: Mutex::new(None),
        };

        let mut stdin = server.process.stdin.take().expect("stdin is a pipe");
        stdin.write_all(preamble)?;
        drop(stdin);

        if receive(&socket)? != "ready" {
            return Err(io::ErrorKind::InvalidData.into());
        }
        server.socket = Mutex::new(Some(socket));
        Ok(server)
    }

    fn ask(&self, request: &[u8], files: &[BorrowedFd<'_>]) -> Option<String> {
        let mut guard = self.socket.lock().unwrap_or_else(PoisonError::into_inner);
        let socket = guard.take()?;

        send_files(&socket, request, files).ok()?;
        let reply = receive(&socket).ok()?;

        *guard = Some(socket);
        Some(reply)
    }
}

/// Each fork holds its server, so none is left.
impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Fork {
    fn ask(&self, word: &str) -> Option<String> {
        let request = format!("{word} {}", self.pid.as_raw_pid());
        self.server.ask(request.as_bytes(), &[])
    }
}

impl Leader for Fork {
    fn pid(&self) -> Pid {
        self.pid
    }

    fn find_end(&self) -> Option<End> {
        match self.ask("status")?.split_once(' ')? {
            ("exit", code) => code.parse().ok().map(End::Exit),
            (_, signal) => signal.parse().ok().map(End::Signal),
        }
    }

    fn reap(&mut self) {
        self.ask("reap");
    }
}

/// Sends up to three files.
pub(super) fn send_files(
    socket: impl AsFd,
    request: &[u8],
    files: &[BorrowedFd<'_>],
) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
    let mut extras = SendAncillaryBuffer::new(&mut space);
    if !files.is_empty() {
        extras.push(SendAncillaryMessage::ScmRights(files));
    }

    let request = [IoSlice::new(request)];
    retry_on_intr(|| sendmsg(&socket, &request, &mut extras, SendFlags::NOSIGNAL))?;
    Ok(())
}

fn receive(socket: &OwnedFd) -> io::Result<String> {
    let mut reply = [0; 32];

    match retry_on_intr(|| read(socket, &mut reply))? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        size => Ok(String::from_utf8_lossy(&reply[..size]).into_owned()),
    }
}
