//! Starts a client of real servers once, up to its first read of stdin, and forks it in each run.
//! `native/library/parking.rs` has the side of the program, and the calls that rule a fork out.
//!
//! A program can keep its name, its process id and its random numbers anywhere in its memory. So no
//! two starts of one run share a parent: there is one for each host and for each of its first starts.
//! For the client, its start lies [`HEAD_START`] before the hosts' time 0, and its first input is late.
//!
//! A parent follows from its [`Key`] and from real files alone, whose stamps each start compares. So no
//! run depends on which parents exist, or on the run that has created them.

use std::io::{self, Read};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::process::{Pid, setpgid};

use super::child::{ChildGuest, Launch};
use super::file_stamps::{FileStamps, Reading};
use super::fork_server::{RecentSlots, Recipe, send_files};
use super::host_files::has_own_files;
use super::kernel::{KernelLink, find_ip_address};
use super::native::plan_launch_on_host;
use super::process_group::{Pipes, ProcessGroup};
use super::servers::{CommandLine, HostSettings};
use super::wire::{self, Settings, Setup};
use super::{
    Guest, GuestFailure, Host, Input, Inspection, Output, START_OF_RUN_NS, ServerConfig, Turn,
    UsedFiles,
};
use crate::base::{Digest, Probability, SimDuration};

/// A parent of Python with a driver takes about 20 MB.
const MAX_PARENTS: usize = 64;
/// The later starts of a host are rare, and would displace the parents that each run needs.
const MAX_FORKED_STARTS: u64 = 8;
/// The seed selects one of so many parents for the first start. Each costs a whole start.
const PARENTS_OF_FIRST_START: u64 = 2;
/// A parent has one turn, in which its clocks advance by little more than a millisecond.
const HEAD_START: SimDuration = SimDuration::from_ms(5);

static PARENTS: RecentSlots<Key, Mutex<Option<Arc<Parent>>>> = RecentSlots::new(MAX_PARENTS);

pub(super) struct ClientStart<'a> {
    pub(super) config: &'a ServerConfig,
    pub(super) command: &'a CommandLine,
    pub(super) host: HostSettings,
    pub(super) link: KernelLink,
    pub(super) wall_ns: u64,
    pub(super) seed: u64,
    /// Counts those of the host.
    pub(super) earlier_starts: u64,
}

/// All that a parent can learn, apart from real files.
#[derive(Clone, PartialEq, Eq)]
struct Key {
    recipe: Recipe,
    /// The recipe lacks the first argument, which follows from these two.
    names: (String, Option<String>),
    /// Without the own folder.
    setup: Setup,
    disk_bytes: u64,
    seed: u64,
}

struct Parent {
    stamps: FileStamps,
    /// The error says why the client must start by itself. It follows the words "because it".
    parked: Result<Parked, String>,
}

struct Parked {
    /// `None` after an error, because a late reply would answer the next request.
    socket: Mutex<Option<UnixStream>>,
    process: Arc<ProcessGroup>,
    output: Vec<Output>,
    used_files: UsedFiles,
}

impl ClientStart<'_> {
    /// Appends what the program has printed so far to `output`, also if it fails.
    pub(super) fn execute(&self, output: &mut Vec<Output>) -> Result<Box<dyn Guest>, GuestFailure> {
        let launch = self.plan_launch(self.link.clone())?;
        let timeout = self.config.turn_timeout;

        let parent = match self.find_obstacle() {
            None => self.find_parent(&launch, output)?,
            Some(obstacle) => return self.start_alone(launch, obstacle, output),
        };
        let parked = match &parent.parked {
            Ok(parked) => parked,
            Err(obstacle) => return self.start_alone(launch, obstacle, output),
        };

        let (process, pipes) = parked.fork().map_err(describe_error)?;
        output.extend_from_slice(&parked.output);
        Inspection::report_files(&parked.used_files);

        Ok(Box::new(ChildGuest::adopt(launch, process, pipes, timeout)))
    }

    fn plan_launch(&self, link: KernelLink) -> Result<Launch, GuestFailure> {
        plan_launch_on_host(self.config, self.command, self.host, link)
            .map_err(GuestFailure::CannotStart)
    }

    fn find_obstacle(&self) -> Option<&'static str> {
        if self.earlier_starts >= MAX_FORKED_STARTS {
            return Some("has started too often");
        }
        if self.wall_ns < START_OF_RUN_NS {
            return Some("starts before its parent");
        }

        let kernel = self.link.kernel.borrow();
        has_own_files(kernel.real_folder()).then_some("could read the files of its host")
    }

    fn start_alone(
        &self,
        launch: Launch,
        obstacle: &str,
        output: &mut Vec<Output>,
    ) -> Result<Box<dyn Guest>, GuestFailure> {
        if Inspection::find_current().lists_calls {
            let line = format!("atropos: the client is not forked, because it {obstacle}");
            output.push(Output::Log(line));
        }

        let guest = ChildGuest::start(launch, self.config.turn_timeout)?;
        Ok(Box::new(guest))
    }

    fn find_parent(
        &self,
        launch: &Launch,
        output: &mut Vec<Output>,
    ) -> Result<Arc<Parent>, GuestFailure> {
        let key = self.compose_key(launch);
        let slot = PARENTS.find(&key);
        let mut slot = slot.lock().unwrap_or_else(PoisonError::into_inner);

        if let Some(parent) = slot.take().filter(|parent| parent.is_usable()) {
            return Ok(Arc::clone(slot.insert(parent)));
        }

        let parent = self.start_parent(&key, output)?;
        Ok(Arc::clone(slot.insert(Arc::new(parent))))
    }

    fn compose_key(&self, launch: &Launch) -> Key {
        let line = launch.preamble.strip_suffix(b"\n");
        let setup = line.and_then(|line| wire::parse_line::<Setup>(wire::SETUP, line));
        let setup = setup.expect("a native program gets a setup");

        // Seeds draw the first two, which the library hides from a parent.
        let settings = Settings {
            cpus: 1,
            has_preemption: false,
            is_parent: true,
            monotonic_offset: (setup.settings.monotonic_offset).wrapping_sub(HEAD_START.as_ns()),
            ..setup.settings
        };

        let address = find_ip_address(self.host.name).to_bits();
        let variant = match self.earlier_starts {
            0 => self.seed % PARENTS_OF_FIRST_START,
            _ => 0,
        };

        Key {
            recipe: Recipe::of(&launch.command),
            names: (
                self.command.program.clone(),
                self.command.interpreter.clone(),
            ),
            setup: Setup {
                settings,
                own_folder: Vec::new(),
                ..setup
            },
            disk_bytes: self.config.disk_bytes,
            seed: Digest::of((address, self.earlier_starts, variant)),
        }
    }

    /// A failure that can depend on the real machine must not decide how the client starts, so it
    /// becomes that of the client.
    fn start_parent(&self, key: &Key, output: &mut Vec<Output>) -> Result<Parent, GuestFailure> {
        let host = self.create_blank_host().map_err(describe_error)?;
        let link = host.link(0);
        let own_folder = link.kernel.borrow().real_folder().to_owned();
        let start = own_folder.metadata().map_err(describe_error)?;

        let turn = Turn {
            monotonic_ns: 0,
            wall_ns: START_OF_RUN_NS - HEAD_START.as_ns(),
            input: Input::Start {
                seed: key.seed,
                records: &[],
            },
        };

        let mut own_output = Vec::new();
        let (started, used_files) = Inspection::list_used_files(|| {
            let (mut guest, socket) = self.spawn_parent(key, link, &own_folder)?;
            let result = guest.take_turn(&turn, &mut own_output);
            Ok((guest, socket, result))
        });
        let (mut guest, socket, result) = started?;

        let report = guest.take_parent_report();
        let verdict = match (report.verdict, result) {
            (Some(Err(obstacle)), _) => Err(obstacle),
            (Some(Ok(())), Ok(_)) => Ok(()),
            (None, Ok(_)) => Err("waits before it reads".to_owned()),
            (None, Err(GuestFailure::Ended(_))) => Err("ends before it reads".to_owned()),
            (_, Err(failure)) => {
                Inspection::report_files(&used_files);
                output.append(&mut own_output);
                return Err(failure);
            }
        };

        let mut paths = report.paths;
        for path in used_files.started.iter().chain(&used_files.loaded) {
            paths.entry(path.clone()).or_insert(Reading::Existence);
        }
        paths.retain(|path, _| path.is_absolute() && !path.starts_with(&own_folder));

        Ok(Parent {
            stamps: FileStamps::take(paths.into_iter(), &start),
            parked: verdict.map(|()| Parked {
                socket: Mutex::new(Some(socket)),
                process: guest.release(),
                output: own_output,
                used_files,
            }),
        })
    }

    fn create_blank_host(&self) -> io::Result<Host> {
        let mut host = Host::new(self.host.name, [0, 0], self.config, Probability::NEVER)?;
        host.limit_memory(self.link.kernel.borrow().max_memory_bytes);
        host.boot(SimDuration::ZERO)?;
        Ok(host)
    }

    fn spawn_parent(
        &self,
        key: &Key,
        link: KernelLink,
        own_folder: &Path,
    ) -> Result<(ChildGuest, UnixStream), GuestFailure> {
        let setup = Setup {
            own_folder: own_folder.as_os_str().as_encoded_bytes().to_vec(),
            ..key.setup.clone()
        };
        let mut preamble = Vec::new();
        wire::append_line(wire::SETUP, &setup, &mut preamble);

        let mut launch = self.plan_launch(link)?;
        launch.preamble = preamble.into();

        let timeout = self.config.turn_timeout;
        let (process, pipes, socket) =
            ProcessGroup::spawn_with_socket(&mut launch.command).map_err(describe_error)?;
        socket
            .set_read_timeout(Some(Duration::from_nanos(timeout.as_ns())))
            .map_err(describe_error)?;

        Ok((ChildGuest::adopt(launch, process, pipes, timeout), socket))
    }
}

impl Parent {
    fn is_usable(&self) -> bool {
        let is_broken = self.parked.as_ref().is_ok_and(Parked::is_broken);
        !is_broken && self.stamps.are_current()
    }
}

impl Parked {
    fn is_broken(&self) -> bool {
        let socket = self.socket.lock().unwrap_or_else(PoisonError::into_inner);
        socket.is_none() || self.process.find_end().is_some()
    }

    /// The copy is a child of this process, as after any other start.
    fn fork(&self) -> io::Result<(ProcessGroup, Pipes)> {
        let (pipes, streams) = Pipes::create()?;
        let mut guard = self.socket.lock().unwrap_or_else(PoisonError::into_inner);
        let mut socket = guard.take().ok_or(io::ErrorKind::BrokenPipe)?;

        let mut reply = [0; 4];
        socket.set_nonblocking(false)?;
        send_files(&socket, b"f", &streams.each_ref().map(AsFd::as_fd))?;
        socket.read_exact(&mut reply)?;
        *guard = Some(socket);

        let pid = Pid::from_raw(i32::from_le_bytes(reply));
        let pid = pid.ok_or_else(|| io::Error::other("Linux refuses to fork it"))?;

        // The copy waits for its setup meanwhile. The call fails only if the copy has ended.
        let _ = setpgid(Some(pid), Some(pid));
        Ok((ProcessGroup::adopt(Box::new(pid))?, pipes))
    }
}

/// Waits for the parents, so that their processor time counts as that of atropos.
pub(super) fn end_all() {
    PARENTS.clear();
}

#[expect(clippy::needless_pass_by_value, reason = "`map_err` passes it")]
fn describe_error(error: io::Error) -> GuestFailure {
    GuestFailure::CannotStart(error.to_string())
}

#[cfg(all(test, native_runner))]
mod tests {
    use std::fs;

    use super::*;
    use crate::base::ClientId;
    use crate::base::keys;
    use crate::guest::scratch::ScratchFolder;

    const CLIENT: &str = "#!/bin/sh
        . \"${0%/*}/module.sh\"
        [ ! -e \"${0%/*}/optional\" ] || echo optional
        read -r _";

    /// Starts the client on a new host. Returns its parent and what that has printed.
    fn find_parent(folder: &Path) -> (Arc<Parent>, Vec<Output>) {
        let config = ServerConfig::from_settings(&keys::Settings::default());
        let name = ClientId(0).into();
        let mut host = Host::new(name, [1, 1], &config, Probability::NEVER).unwrap();
        host.boot(SimDuration::ZERO).unwrap();

        let start = ClientStart {
            config: &config,
            command: &CommandLine {
                variables: Vec::new(),
                program: format!("{}/client.sh", wire::PROGRAM_FOLDER),
                arguments: Vec::new(),
                interpreter: None,
                anchor: Some(folder.join("client.sh")),
            },
            host: HostSettings {
                name,
                monotonic_offset: 2 * HEAD_START.as_ns(),
            },
            link: host.link(0),
            wall_ns: START_OF_RUN_NS,
            seed: 0,
            earlier_starts: 0,
        };

        let mut output = Vec::new();
        let (guest, used) = Inspection::list_used_files(|| start.execute(&mut output));
        assert!(guest.is_ok() && used.loaded.contains(&folder.join("module.sh")));

        let launch = start.plan_launch(host.link(0)).unwrap();
        (start.find_parent(&launch, &mut Vec::new()).unwrap(), output)
    }

    #[test]
    fn parent_serves_new_hosts_until_one_of_its_files_changes() {
        let scratch = ScratchFolder::create().unwrap();
        let folder = &scratch.path().canonicalize().unwrap();
        fs::write(folder.join("client.sh"), CLIENT).unwrap();

        for (name, text, lines) in [
            ("module.sh", "echo old", &["old"][..]),
            ("module.sh", "echo new", &["new"]),
            ("optional", "", &["new", "optional"]),
        ] {
            fs::write(folder.join(name), text).unwrap();
            let expected = Vec::from_iter(lines.iter().map(|line| Output::Send((*line).into())));

            // A parent that starts right after an edit serves only once.
            let is_shared = (0..1_000).any(|_| {
                let [first, second] = [(); 2].map(|()| find_parent(folder));
                assert_eq!([&first.1, &second.1], [&expected; 2]);
                Arc::ptr_eq(&first.0, &second.0)
            });
            assert!(is_shared);
        }
    }
}
