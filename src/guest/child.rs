//! A guest in a child process, which takes its turns through pipes.
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "only the real time reveals an endless loop in another process"
)]

use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read, Write};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::Signal;

use super::kernel::KernelLink;
use super::lockstep::{Line, MAX_BYTES_PER_TURN, MAX_LINES_PER_TURN, Resource};
use super::native::{Greeting, SpinWatch};
use super::process_group::{Pipes, ProcessGroup};
use super::scratch::ScratchFolder;
use super::usage::{MemoryShare, measure_processor_time};
use super::{End, Guest, GuestFailure, Output, Turn, wire};
#[cfg(target_os = "linux")]
use super::{native::ParentReport, processor::Processor};
use crate::base::SimDuration;

/// The time after which a waiting turn looks for an interrupt.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// A process closes its stdout shortly before it has an exit code.
const PAUSE_BEFORE_EXIT: Duration = Duration::from_millis(1);
const MEASUREMENT_INTERVAL: Duration = Duration::from_millis(50);
/// A turn on a host may take this many times `turn_timeout` in real time, as on a busy machine.
const MAX_SLOWDOWN: u32 = 10;
const CHUNK_BYTES: usize = 64 << 10;

static INTERRUPTS: AtomicU64 = AtomicU64::new(0);

/// Ends the turns that are in progress, so that Ctrl-C need not wait for an endless loop.
pub(crate) fn abandon_current_turns() {
    INTERRUPTS.fetch_add(1, Ordering::Relaxed);
}

pub(super) struct Launch {
    pub(super) command: Command,
    /// Precedes the first turn on stdin.
    pub(super) preamble: Arc<[u8]>,
    pub(super) kind: LaunchKind,
}

pub(super) enum LaunchKind {
    Plain,
    /// The command can be a fork server.
    Forked,
    Native(Greeting, KernelLink),
}

pub(super) struct ChildGuest {
    process: Arc<ProcessGroup>,
    #[cfg(target_os = "linux")]
    _processor: Option<std::rc::Rc<Processor>>,
    stdin: PipeWriter,
    stdout: Inbound,
    stderr: Inbound,
    unsent: Vec<u8>,
    turn_timeout: SimDuration,
    end: Option<End>,
    /// Otherwise a SIGKILL comes from outside the simulation.
    has_sent_kill: bool,
    memory: MemoryShare,
    next_measurement: Instant,
    spins: SpinWatch,
    /// Both come after `process`, so that their folder is removed after the processes have ended.
    native: Option<(Greeting, KernelLink)>,
    scratch: Option<ScratchFolder>,
}

/// Ends a wait in real time, also at an interrupt. No violation may follow from it.
struct Deadline {
    end: Instant,
    interrupts: u64,
}

/// Limits a turn on a host by its processor time, which does not depend on the load of the machine.
struct Allowance {
    start: Instant,
    /// The processor time at the first measurement within the turn. Most turns end before it.
    first_reading: Option<Duration>,
}

/// A pipe from the child, with the bytes that are not yet taken as lines.
struct Inbound {
    pipe: PipeReader,
    /// True if the library of the native runner writes to the pipe.
    has_requests: bool,
    chunk: Vec<u8>,
    bytes: Vec<u8>,
    /// `bytes[..line_start]` are taken, and `bytes[line_start..searched]` has no line break.
    line_start: usize,
    searched: usize,
    is_closed: bool,
}

impl Launch {
    /// Returns `None` if the command must start by itself.
    #[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
    fn fork(&self, scratch: Option<&ScratchFolder>) -> io::Result<Option<(ProcessGroup, Pipes)>> {
        #[cfg(target_os = "linux")]
        if let (LaunchKind::Forked, Some(scratch)) = (&self.kind, scratch) {
            // A server that answers too late may still use these pipes, so no other start gets them.
            let (pipes, streams) = Pipes::create()?;
            let folder = scratch.path();

            if let Some(leader) =
                super::fork_server::fork(&self.command, &self.preamble, folder, &streams)
            {
                return Ok(Some((ProcessGroup::adopt(leader)?, pipes)));
            }
        }

        Ok(None)
    }
}

impl ChildGuest {
    pub(super) fn start(launch: Launch, turn_timeout: SimDuration) -> Result<Self, GuestFailure> {
        Self::spawn(launch, turn_timeout)
            .map_err(|error| GuestFailure::CannotStart(error.to_string()))
    }

    fn spawn(mut launch: Launch, turn_timeout: SimDuration) -> io::Result<Self> {
        let scratch = match launch.kind {
            LaunchKind::Plain | LaunchKind::Forked => Some(ScratchFolder::create()?),
            LaunchKind::Native(..) => None,
        };

        let (process, pipes) = match launch.fork(scratch.as_ref())? {
            Some(forked) => {
                launch.preamble = Arc::default();
                forked
            }
            None => {
                let command = &mut launch.command;
                command.envs(scratch.as_ref().map(|folder| ("TMPDIR", folder.path())));
                ProcessGroup::spawn(command)?
            }
        };

        let mut guest = Self::adopt(launch, process, pipes, turn_timeout);
        guest.scratch = scratch;
        Ok(guest)
    }

    /// `process` stands for the command of `launch`, and waits for its preamble.
    pub(super) fn adopt(
        launch: Launch,
        process: ProcessGroup,
        pipes: Pipes,
        turn_timeout: SimDuration,
    ) -> Self {
        ChildGuest {
            // In a plain program, several threads can run at a time.
            #[cfg(target_os = "linux")]
            _processor: (!matches!(launch.kind, LaunchKind::Plain))
                .then(Processor::claim)
                .flatten()
                .inspect(|processor| processor.admit(process.pid())),
            process: Arc::new(process),
            stdin: pipes.stdin,
            stdout: Inbound::new(pipes.stdout, matches!(launch.kind, LaunchKind::Native(..))),
            stderr: Inbound::new(pipes.stderr, false),
            unsent: launch.preamble.to_vec(),
            native: match launch.kind {
                LaunchKind::Native(greeting, kernel) => Some((greeting, kernel)),
                LaunchKind::Plain | LaunchKind::Forked => None,
            },
            turn_timeout,
            end: None,
            has_sent_kill: false,
            memory: MemoryShare::default(),
            next_measurement: Instant::now() + MEASUREMENT_INTERVAL,
            spins: SpinWatch::new(),
            scratch: None,
        }
    }

    #[cfg(target_os = "linux")]
    pub(super) fn take_parent_report(&mut self) -> ParentReport {
        let (greeting, _) = self.native.as_mut().expect("a parent is native");
        std::mem::take(&mut greeting.parent)
    }

    /// Lets the process outlive its host, and serve other threads.
    #[cfg(target_os = "linux")]
    pub(super) fn release(mut self) -> Arc<ProcessGroup> {
        self.native = None;
        super::processor::release(self.process.pid());
        Arc::clone(&self.process)
    }

    fn exchange_lines(&mut self, output: &mut Vec<Output>) -> Result<Option<u64>, GuestFailure> {
        let deadline = Deadline::after(self.turn_timeout);
        let is_on_host = self
            .native
            .as_ref()
            .is_some_and(|(greeting, _)| greeting.is_on_host());
        let mut allowance = is_on_host.then(|| Allowance {
            start: Instant::now(),
            first_reading: None,
        });

        let mut received_bytes = 0;
        let mut calls = 0;
        let is_flood = |lines, bytes| lines > MAX_LINES_PER_TURN || bytes > MAX_BYTES_PER_TURN;

        loop {
            while let Some(line) = self.stdout.take_line() {
                if let Some((_, kernel)) = &self.native
                    && kernel.serve(line, &mut self.unsent)
                {
                    received_bytes = usize::saturating_sub(received_bytes, line.len());
                    continue;
                }

                let line = convert_to_text(line);
                if let Some((greeting, _)) = &mut self.native
                    && greeting.accept(&line, output)?
                {
                    if let Some(Output::Call(_)) = output.last() {
                        received_bytes = usize::saturating_sub(received_bytes, line.len());
                        calls += 1;
                    }
                    continue;
                }

                match Line::parse(&line) {
                    // The real time decides whether this line comes in the same read as the excess.
                    Some(Line::Idle(_))
                        if is_flood(output.len().saturating_sub(calls), received_bytes) =>
                    {
                        return Err(GuestFailure::Flood);
                    }
                    Some(Line::Idle(deadline)) => return Ok(deadline),
                    Some(Line::Output(line)) => output.push(line),
                    Some(Line::Refused(reason)) => return Err(GuestFailure::Refused(reason)),
                    Some(Line::SendsKill) => self.has_sent_kill = true,
                    Some(Line::ChildKilled) if self.has_sent_kill => {}
                    Some(Line::ChildKilled) => return Err(describe_foreign_kill()),
                    None => return Err(GuestFailure::UnknownLine(line)),
                }
            }

            self.send_input();

            if is_flood(output.len().saturating_sub(calls), received_bytes) {
                return Err(GuestFailure::Flood);
            }
            if self.stdout.is_closed {
                return Err(self.wait_for_end(&Deadline::after(self.turn_timeout)));
            }

            match &mut allowance {
                Some(allowance) if !deadline.is_interrupted() => self.measure_usage(allowance)?,
                _ if deadline.has_passed() => {
                    return Err(GuestFailure::TimedOut(self.turn_timeout));
                }
                _ => {}
            }

            let is_sending = !self.unsent.is_empty();
            let count = self.wait_for_output();
            received_bytes += count;

            match &self.native {
                Some((_, kernel)) if count == 0 && !is_sending => {
                    let processes = kernel.list_real_ids();
                    self.spins
                        .search_if_due(&processes, &|| deadline.is_interrupted());
                }
                _ => self.spins.on_output(),
            }
        }
    }

    fn measure_usage(&mut self, allowance: &mut Allowance) -> Result<(), GuestFailure> {
        let now = Instant::now();
        let Some((_, kernel)) = self
            .native
            .as_ref()
            .filter(|_| now >= self.next_measurement)
        else {
            return Ok(());
        };

        let processes = kernel.list_real_ids();
        self.next_measurement = now + MEASUREMENT_INTERVAL;

        // The guard of the run has the sum of all programs, but looks only between two turns.
        let bytes = self.memory.measure(&processes);
        if bytes > kernel.kernel.borrow().max_memory_bytes {
            return Err(GuestFailure::Exhausted(Resource::Memory(bytes)));
        }

        let elapsed = now - allowance.start;
        if elapsed < MEASUREMENT_INTERVAL {
            return Ok(());
        }

        let reading = measure_processor_time(&processes);
        let used = reading.saturating_sub(*allowance.first_reading.get_or_insert(reading));
        let limit = Duration::from_nanos(self.turn_timeout.as_ns());

        match used > limit || elapsed > limit.saturating_mul(MAX_SLOWDOWN) {
            true => Err(GuestFailure::Exhausted(Resource::ProcessorTime(
                self.turn_timeout,
            ))),
            false => Ok(()),
        }
    }

    fn wait_for_end(&mut self, deadline: &Deadline) -> GuestFailure {
        loop {
            self.end = self.process.find_end();
            match self.end {
                Some(End::Exit(code)) => {
                    return GuestFailure::Ended(format!("exited with the code {code}"));
                }
                Some(End::Signal(signal)) => return self.describe_signal(signal),
                None if deadline.has_passed() => {
                    return GuestFailure::Refused(format!(
                        "closed its stdout, but did not end within {} of real time: keep stdout \
                         open, or raise `turn_timeout`",
                        self.turn_timeout
                    ));
                }
                None => std::thread::sleep(PAUSE_BEFORE_EXIT),
            }
        }
    }

    fn describe_signal(&self, signal: i32) -> GuestFailure {
        if signal == Signal::KILL.as_raw() && !self.has_sent_kill {
            return describe_foreign_kill();
        }
        if signal == Signal::XCPU.as_raw() {
            let reason = "has used up the processor time of a process: raise `ulimit -t`";
            return GuestFailure::Refused(reason.to_owned());
        }

        GuestFailure::Ended(format!("was killed by the signal {signal}"))
    }

    fn send_input(&mut self) {
        if self.unsent.is_empty() {
            return;
        }

        match self.stdin.write(&self.unsent) {
            Ok(count) => drop(self.unsent.drain(..count)),
            Err(error) if is_temporary(&error) => {}
            // The child has closed its stdin. Its stdout tells why.
            Err(_) => self.unsent.clear(),
        }
    }

    /// Returns the number of new bytes.
    fn wait_for_output(&mut self) -> usize {
        let mut pipes = vec![PollFd::new(&self.stdout.pipe, PollFlags::IN)];
        if !self.stderr.is_closed {
            pipes.push(PollFd::new(&self.stderr.pipe, PollFlags::IN));
        }
        if !self.unsent.is_empty() {
            pipes.push(PollFd::new(&self.stdin, PollFlags::OUT));
        }

        // After an error, such as a signal, the caller waits again.
        let is_silent = is_silent_for(&mut pipes, POLL_INTERVAL.min(self.spins.patience()));
        let has_errors = pipes.get(1).is_some_and(|pipe| !pipe.revents().is_empty());

        // If a signal kills the first process of a native program, the others keep stdout open.
        if is_silent && self.native.is_some() && self.process.find_end().is_some() {
            let count = self.stdout.receive();
            self.stdout.is_closed = count == 0;
            return count;
        }

        // The child writes to stderr before it ends the turn on stdout, so this order misses nothing.
        // The library of a native program sends both through stdout.
        match has_errors || self.native.is_none() {
            true => self.stdout.receive() + self.stderr.receive(),
            false => self.stdout.receive(),
        }
    }
}

impl Guest for ChildGuest {
    fn take_turn(
        &mut self,
        turn: &Turn<'_>,
        output: &mut Vec<Output>,
    ) -> Result<Option<u64>, GuestFailure> {
        if let Some((_, kernel)) = &self.native {
            kernel.begin_turn(turn.wall_ns, &mut self.unsent);
        }

        let mut lines = String::new();
        turn.encode(&mut lines);
        self.unsent.extend(lines.into_bytes());

        let mut result = self.exchange_lines(output);
        if let Some((greeting, link)) = &mut self.native {
            let precedents = &mut link.kernel.borrow_mut().precedents;
            match result {
                Ok(_) => greeting.end_turn(precedents),
                Err(failure) => result = Err(greeting.explain(failure, self.end, precedents)),
            }
        }

        if result.is_err() {
            self.stderr.receive();
            self.stderr.end_last_line();
        }

        // The order between the two pipes depends on the real time, so stderr always comes last.
        while let Some(line) = self.stderr.take_line() {
            output.push(Output::Log(convert_to_text(line)));
        }

        result
    }

    fn find_end(&self) -> Option<End> {
        self.end
    }

    /// The next program on the host must find the locks of all these processes free.
    fn kill(&mut self) -> Result<(), GuestFailure> {
        if self.native.is_none() {
            return Ok(());
        }

        self.process.kill();
        let deadline = Deadline::after(self.turn_timeout);

        while !self.stdout.is_closed {
            if deadline.has_passed() {
                self.stdout.is_closed = true;
                return Err(GuestFailure::Refused(format!(
                    "did not end within {} of real time after atropos had killed it: raise \
                     `turn_timeout`",
                    self.turn_timeout
                )));
            }

            is_silent_for(
                &mut [PollFd::new(&self.stdout.pipe, PollFlags::IN)],
                POLL_INTERVAL,
            );
            self.stdout.receive();
        }

        Ok(())
    }
}

impl Drop for ChildGuest {
    fn drop(&mut self) {
        // Only the programs of a host share files, and a host calls `kill` itself.
        let _ = self.kill();
    }
}

impl Deadline {
    fn after(timeout: SimDuration) -> Self {
        Deadline {
            end: Instant::now() + Duration::from_nanos(timeout.as_ns()),
            interrupts: INTERRUPTS.load(Ordering::Relaxed),
        }
    }

    fn has_passed(&self) -> bool {
        Instant::now() > self.end || self.is_interrupted()
    }

    fn is_interrupted(&self) -> bool {
        INTERRUPTS.load(Ordering::Relaxed) != self.interrupts
    }
}

impl Inbound {
    fn new(pipe: PipeReader, has_requests: bool) -> Self {
        Inbound {
            pipe,
            has_requests,
            chunk: vec![0; CHUNK_BYTES],
            bytes: Vec::new(),
            line_start: 0,
            searched: 0,
            is_closed: false,
        }
    }

    /// Reads what the pipe holds, and returns the number of bytes.
    fn receive(&mut self) -> usize {
        self.bytes.drain(..self.line_start);
        self.searched -= self.line_start;
        self.line_start = 0;

        let count = match self.pipe.read(&mut self.chunk) {
            Err(error) if is_temporary(&error) => return 0,
            result => result.unwrap_or(0),
        };

        self.is_closed |= count == 0;
        self.bytes.extend_from_slice(&self.chunk[..count]);
        count
    }

    fn take_line(&mut self) -> Option<&[u8]> {
        let rest = &self.bytes[self.line_start..];
        let searched = self.searched - self.line_start;

        let size = match self.has_requests {
            true => wire::find_end_of_line(rest, searched),
            false => (searched..rest.len()).find(|index| rest[*index] == b'\n'),
        };
        let Some(size) = size else {
            self.searched = self.bytes.len();
            return None;
        };

        let end = self.line_start + size;
        let line = &self.bytes[self.line_start..end];

        self.line_start = end + 1;
        self.searched = end + 1;
        Some(line)
    }

    fn end_last_line(&mut self) {
        if self.bytes[self.line_start..]
            .last()
            .is_some_and(|byte| *byte != b'\n')
        {
            self.bytes.push(b'\n');
        }
    }
}

fn is_silent_for(pipes: &mut [PollFd<'_>], time: Duration) -> bool {
    let time = Timespec::try_from(time).expect("the time is short");
    poll(pipes, Some(&time)) == Ok(0)
}

fn describe_foreign_kill() -> GuestFailure {
    let reason = "lost a process to a SIGKILL from outside the simulation, as when the machine runs \
        out of memory: use fewer threads or nodes, or look for a leak";
    GuestFailure::Refused(reason.to_owned())
}

fn convert_to_text(line: &[u8]) -> String {
    String::from_utf8_lossy(line.strip_suffix(b"\r").unwrap_or(line)).into_owned()
}

fn is_temporary(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
}
