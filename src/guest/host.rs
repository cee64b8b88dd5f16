//! A simulated machine: native programs that share a kernel, with its TCP and its disk.
//!
//! The owner sets the time, passes on what has happened, and then calls [`Host::run`].

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs;
use std::io;
use std::rc::Rc;

use super::kernel::{
    Devices, Disk, DiskEvent, DiskRules, Kernel, KernelLink, ProgramIndex, Segment, Sockets,
    SyncOutcome, find_ip_address,
};
use super::servers::CommandLine;
use super::{Guest, GuestFailure, Input, MIN_SLEEP, Output, ServerConfig, Turn};
use crate::base::{Address, ClientId, Draw, NodeId, Probability, SimDuration, SimTime};

pub(crate) struct Host {
    name: Address,
    /// Comes before `kernel`, so that the folder is removed after the processes have ended.
    programs: Vec<Option<Running>>,
    kernel: Rc<RefCell<Kernel>>,
    rules: DiskRules,
    time: HostTime,
    events: Vec<HostEvent>,
}

struct Running {
    guest: Box<dyn Guest>,
    deadline: Option<SimTime>,
    inputs: VecDeque<Waiting>,
}

enum Waiting {
    Start { seed: u64 },
    Line(String),
    Signal(i32),
    Timer,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct HostTime {
    /// The clock of the host without its steps.
    pub(crate) steady: SimTime,
    /// Nanoseconds since 1970.
    pub(crate) wall_ns: u64,
    pub(crate) simulated: SimTime,
}

pub(crate) enum HostEvent {
    Send(Segment),
    Output(ProgramIndex, Output),
    /// With the exit code, if the program has one.
    Ended(ProgramIndex, GuestFailure, Option<i32>),
    Disk(DiskEvent),
    /// With the address and the port.
    Listens(String),
    /// A step of a connection.
    Note(String),
    /// What a fault has done to the files.
    Damage(String),
}

impl Host {
    /// `counts` has the numbers of nodes and of clients. `torn` is the key `disk.torn`.
    pub(crate) fn new(
        name: Address,
        counts: [u32; 2],
        config: &ServerConfig,
        torn: Probability,
    ) -> io::Result<Self> {
        let rules = DiskRules {
            kind: config.file_system,
            capacity: config.disk_bytes,
            torn,
        };

        let mut kernel = Kernel::new()?;
        write_names(name, counts, &mut kernel)?;
        kernel.devices = Some(Devices {
            sockets: Sockets::new(find_ip_address(name), config.segment_bytes),
            disk: Disk::new(rules, &mut kernel.folder)?,
            programs: 0,
        });

        Ok(Host {
            name,
            programs: Vec::new(),
            kernel: Rc::new(RefCell::new(kernel)),
            rules,
            time: HostTime::default(),
            events: Vec::new(),
        })
    }

    pub(crate) fn set_time(&mut self, time: HostTime, is_disk_full: bool) {
        self.time = time;
        self.kernel.borrow_mut().steady = time.steady;

        self.access(|devices| {
            devices.disk.set_time(time.simulated);
            devices.disk.is_full = is_disk_full;
        });
    }

    /// Replaces the program at `index`. It runs in the next call of `run`.
    pub(crate) fn start(
        &mut self,
        index: ProgramIndex,
        command: &CommandLine,
        config: &ServerConfig,
        seed: u64,
    ) {
        self.kill(index);
        if self.programs.len() <= index {
            self.programs.resize_with(index + 1, || None);
            self.access(|devices| devices.programs = index + 1);
        }

        let link = KernelLink {
            kernel: Rc::clone(&self.kernel),
            program: index,
        };
        match config.start(command, self.name, link) {
            Ok(guest) => {
                self.programs[index] = Some(Running {
                    guest,
                    deadline: None,
                    inputs: [Waiting::Start { seed }].into(),
                });
            }
            Err(failure) => self.events.push(HostEvent::Ended(index, failure, None)),
        }
    }

    pub(crate) fn has_programs(&self) -> bool {
        self.programs.iter().any(Option::is_some)
    }

    pub(crate) fn write_line(&mut self, index: ProgramIndex, line: String) {
        if let Some(Some(program)) = self.programs.get_mut(index) {
            program.inputs.push_back(Waiting::Line(line));
        }
    }

    pub(crate) fn terminate_all(&mut self) {
        const SIGTERM: i32 = 15;

        for program in self.programs.iter_mut().flatten() {
            program.inputs.push_back(Waiting::Signal(SIGTERM));
        }
    }

    /// Kills all programs. Returns the segments that the kernel still delivers if the host stays up.
    pub(crate) fn stop(&mut self) -> Vec<Segment> {
        for index in 0..self.programs.len() {
            self.kill(index);
        }

        self.access(|devices| {
            devices.disk.abandon_syncs();
            devices.sockets.stop()
        })
    }

    pub(crate) fn receive(&mut self, segment: Segment) {
        self.access(|devices| devices.sockets.receive(segment, self.time.steady));
    }

    /// `peer` is up, but has no processes.
    pub(crate) fn accept_refusal(&mut self, peer: NodeId) {
        self.access(|devices| devices.sockets.accept_refusal(find_ip_address(peer.into())));
    }

    pub(crate) fn end_sync(&mut self, outcome: SyncOutcome) {
        if let Some(program) = self.access(|devices| devices.disk.end_sync(outcome)) {
            self.kernel.borrow_mut().inform(program);
        }
    }

    /// Gives a turn to each program that needs one.
    pub(crate) fn run(&mut self) -> Vec<HostEvent> {
        let now = self.time.steady;
        self.access(|devices| devices.sockets.deliver_loopback(now));

        for index in 0..self.programs.len() {
            let has_news = self.kernel.borrow_mut().has_news(index);
            if let Some(program) = &mut self.programs[index]
                && program.inputs.is_empty()
                && (has_news || program.deadline.is_some_and(|deadline| deadline <= now))
            {
                program.inputs.push_back(Waiting::Timer);
            }

            while let Some(input) = self.programs[index]
                .as_mut()
                .and_then(|one| one.inputs.pop_front())
            {
                self.take_turn(index, &input);
            }
        }

        let segments = self.access(|devices| devices.sockets.emit(now));
        self.collect_events_of_kernel();
        self.events
            .extend(segments.into_iter().map(HostEvent::Send));
        std::mem::take(&mut self.events)
    }

    /// Programs move their deadlines on the wall clock in their next turn.
    pub(crate) fn announce_clock_step(&mut self) {
        for program in self.programs.iter_mut().flatten() {
            program.deadline = Some(SimTime::ZERO);
        }
    }

    /// Returns the time on the steady clock until `run` has work again.
    pub(crate) fn find_sleep(&self) -> Option<SimDuration> {
        let mut deadlines = vec![self.access(|devices| devices.sockets.find_deadline())];

        for (index, program) in self.programs.iter().enumerate() {
            let Some(program) = program else {
                continue;
            };

            let is_due = !program.inputs.is_empty() || self.kernel.borrow_mut().has_news(index);
            deadlines.push(if is_due {
                Some(SimTime::ZERO)
            } else {
                program.deadline
            });
        }
        deadlines.push((!self.events.is_empty()).then_some(SimTime::ZERO));

        let now = self.time.steady;
        let deadline = deadlines.into_iter().flatten().min()?;
        Some(deadline.max(now + MIN_SLEEP).since(now))
    }

    pub(crate) fn install_file(&mut self, path: &str, text: &str) -> io::Result<()> {
        self.access_disk(|disk, kernel| disk.install(path, text.as_bytes(), &mut kernel.folder))
    }

    pub(crate) fn replace_disk(&mut self) -> io::Result<()> {
        self.access_disk(|disk, kernel| {
            *disk = Disk::new(self.rules, &mut kernel.folder)?;
            Ok(())
        })
    }

    /// The host has lost its power at the time `at`. Returns the numbers of lost and of torn changes.
    pub(crate) fn crash_disk(
        &mut self,
        at: SimTime,
        draws: &mut impl Draw,
    ) -> io::Result<[u64; 2]> {
        let losses = self.access_disk(|disk, kernel| {
            disk.set_time(at);
            disk.crash(&mut kernel.folder, draws)
        })?;

        for loss in &losses {
            let note = format!("the crash has lost {}", loss.description);
            self.events.push(HostEvent::Damage(note));
        }

        let changes: u64 = losses.iter().map(|loss| loss.changes).sum();
        let torn = losses.iter().map(|loss| loss.torn).sum();
        Ok([changes - torn, torn])
    }

    pub(crate) fn corrupt_disk(&mut self, draws: &mut impl Draw) -> io::Result<()> {
        if let Some((path, offset)) =
            self.access_disk(|disk, kernel| disk.corrupt(&kernel.folder, draws))?
        {
            let note = format!("a bit of `{path}` has flipped at the offset {offset}");
            self.events.push(HostEvent::Damage(note));
        }
        Ok(())
    }

    fn take_turn(&mut self, index: ProgramIndex, waiting: &Waiting) {
        let program = self.programs[index].as_mut().expect("the program runs");
        let turn = Turn {
            monotonic_ns: self.time.steady.as_ns(),
            wall_ns: self.time.wall_ns,
            input: match waiting {
                Waiting::Start { seed } => Input::Start {
                    seed: *seed,
                    records: &[],
                },
                Waiting::Line(line) => Input::Message(line),
                Waiting::Signal(signal) => Input::Signal(*signal),
                Waiting::Timer => Input::Timer,
            },
        };

        let mut output = Vec::new();
        let result = program.guest.take_turn(&turn, &mut output);
        let exit_code = program.guest.exit_code();
        program.deadline = result.clone().unwrap_or_default().map(SimTime::from_ns);

        self.events.extend(
            output
                .into_iter()
                .map(|line| HostEvent::Output(index, line)),
        );
        self.collect_events_of_kernel();

        if let Err(failure) = result {
            self.kill(index);
            self.events
                .push(HostEvent::Ended(index, failure, exit_code));
        }
    }

    fn kill(&mut self, index: ProgramIndex) {
        let Some(mut program) = self.programs.get_mut(index).and_then(Option::take) else {
            return;
        };

        if let Err(failure) = program.guest.kill() {
            self.events.push(HostEvent::Ended(index, failure, None));
        }
        drop(program);

        self.kernel.borrow_mut().end_program(index);
    }

    fn collect_events_of_kernel(&mut self) {
        let mut kernel = self.kernel.borrow_mut();
        let devices = kernel.devices.as_mut().expect("a host has devices");

        self.events.extend(
            devices
                .sockets
                .new_listeners
                .drain(..)
                .map(HostEvent::Listens),
        );
        self.events
            .extend(devices.sockets.notes.drain(..).map(HostEvent::Note));
        self.events
            .extend(devices.disk.events.drain(..).map(HostEvent::Disk));
    }

    fn access<T>(&self, act: impl FnOnce(&mut Devices) -> T) -> T {
        act(self
            .kernel
            .borrow_mut()
            .devices
            .as_mut()
            .expect("a host has devices"))
    }

    fn access_disk<T>(&self, act: impl FnOnce(&mut Disk, &mut Kernel) -> T) -> T {
        let mut kernel = self.kernel.borrow_mut();
        let mut devices = kernel.devices.take().expect("a host has devices");

        let result = act(&mut devices.disk, &mut kernel);
        kernel.devices = Some(devices);
        result
    }
}

/// Writes the files from which the C library learns the addresses of all hosts.
fn write_names(own: Address, [nodes, clients]: [u32; 2], kernel: &mut Kernel) -> io::Result<()> {
    let nodes = (0..nodes).map(|node| Address::from(NodeId(node)));
    let clients = (0..clients).map(|client| Address::from(ClientId(client)));
    let lines = nodes
        .chain(clients)
        .map(|host| format!("{} {host}\n", find_ip_address(host)));

    let files = [
        (
            "hosts",
            "127.0.0.1 localhost\n".to_owned() + &lines.collect::<String>(),
        ),
        ("hostname", format!("{own}\n")),
        (
            "nsswitch.conf",
            "passwd: files\ngroup: files\nhosts: files\n".to_owned(),
        ),
        ("resolv.conf", String::new()),
    ];

    let folder = kernel.real_folder().join("etc");
    fs::create_dir(&folder)?;
    for (name, text) in files {
        fs::write(folder.join(name), text)?;
        kernel.folder.adopt(&folder.join(name), None)?;
    }
    Ok(())
}
