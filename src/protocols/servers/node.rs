//! Connects a host to the network, the clock and the disk of a simulated node, and supervises its
//! processes.
//!
//! The engine's disk only times the syncs, and lets them fail. The host has the data.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::fmt;
use std::io;
use std::rc::Rc;

use super::deployment::{Conduct, Deployment, Machine, refuse_after};
use super::templates::{HostPlan, ProcessPlan};
use crate::base::keys::Moment;
use crate::base::{Address, ClientId, Damaged, Draw, NodeId, SimDuration, SimTime};
use crate::guest::{
    DiskEvent, End, GuestFailure, Host, HostEvent, HostTime, Output, START_OF_RUN_NS, Segment,
    ServerConfig, SyncOutcome,
};
use crate::process::{
    Boot, BootKind, Context, DiskError, JournalId, Payload, Process, RequestId, StateDescription,
    Ticket,
};
use crate::protocols::program::monitor::{Failure, Observation};

pub(super) const LEADS: Moment = Moment {
    name: "leads",
    doc: "A client has reported that a server has become the leader.",
};
pub(super) const SYNCS: Moment = Moment {
    name: "syncs",
    doc: "A server begins the sync of a file or a folder.",
};

/// Segments belong to no single request.
pub(super) const NO_REQUEST: RequestId = RequestId(0);

/// Real hosts do not boot in the same millisecond, and servers derive timers from their start.
const START_SPREAD: SimDuration = SimDuration::from_ms(100);
/// The monotonic clock of a host at its first start, and after a crash. Hosts boot at different times.
const FIRST_UPTIME: [SimDuration; 2] =
    [SimDuration::from_secs(3_600), SimDuration::from_secs(7_200)];
const UPTIME_AFTER_CRASH: [SimDuration; 2] =
    [SimDuration::from_secs(20), SimDuration::from_secs(40)];
/// A server may stop at an error of its disk. Its supervisor then waits this long.
const RESTART_AFTER_DISK_ERROR: SimDuration = SimDuration::from_secs(1);

pub(super) struct NodeConfig {
    pub(super) servers: Rc<ServerConfig>,
    pub(super) deployment: Rc<Deployment>,
}

pub(super) struct ServerNode {
    id: NodeId,
    config: Rc<ServerConfig>,
    deployment: Rc<Deployment>,
    plan: HostPlan,

    /// The time on the steady clock at which each process that does not run will start.
    starts: BTreeMap<usize, SimTime>,
    /// The wall clock minus the steady clock.
    clock_offset: u64,
    /// For each record without a result, whether it stands for a sync.
    records: VecDeque<bool>,
    reported_term: Option<u64>,

    is_first_start: bool,
    has_disk_error: bool,
    is_stopping: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Wake;

/// Each text is the path of a file.
#[derive(Clone, Hash)]
pub(super) enum Record {
    Sync(String),
    /// Lets the engine count the effect of a full disk.
    Growth(String),
}

impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Record::Sync(path) => write!(f, "sync of {}", path.escape_debug()),
            Record::Growth(path) => write!(f, "growth of {}", path.escape_debug()),
        }
    }
}

impl Payload for Record {}

impl Payload for Segment {
    const KINDS: &'static [&'static str] = Segment::KINDS;

    fn size(&self) -> u32 {
        self.count_bytes()
    }

    fn kind(&self) -> &'static str {
        self.name_kind()
    }
}

impl Process for ServerNode {
    type Config = NodeConfig;
    type Message = Segment;
    type Record = Record;
    type Request = Segment;
    type Response = Segment;
    type Admin = Infallible;
    type Observation = Observation;
    type Timer = Wake;

    const HAS_OWN_FILES: bool = true;

    fn start(config: &NodeConfig, boot: Boot<Record>, ctx: &mut Context<Self>) -> Self {
        let plan = HostPlan::new(&config.servers, ctx.id(), config.deployment.counts[0]);
        let plan = plan.expect("the scenario reader has rendered the templates");

        let delay = SimDuration::from_ns(ctx.random().between(1, START_SPREAD.as_ns()));
        let start = ctx.inspect_machine().steady_clock + delay;

        let mut node = ServerNode {
            id: ctx.id(),
            config: Rc::clone(&config.servers),
            deployment: Rc::clone(&config.deployment),
            starts: (0..plan.processes.len())
                .map(|index| (index, start))
                .collect(),
            plan,
            clock_offset: 0,
            records: VecDeque::new(),
            reported_term: None,
            is_first_start: boot.kind == BootKind::First,
            has_disk_error: false,
            is_stopping: false,
        };

        let mut machine = config.deployment.machines[node.id.index()].borrow_mut();
        if let Err(error) = node.prepare_files(&mut machine, boot, ctx) {
            machine.host = None;
            ctx.observe(Observation::Failed(Failure::Guest(refuse_after(&error))));
        }
        machine.up_since = Some(ctx.inspect_machine().simulated_time);
        drop(machine);

        node.run(ctx, |_| {});
        node
    }

    fn on_message(&mut self, _: NodeId, segment: Segment, ctx: &mut Context<Self>) {
        self.run(ctx, |host| host.receive(segment));
    }

    fn on_request(&mut self, _: ClientId, _: RequestId, segment: Segment, ctx: &mut Context<Self>) {
        self.run(ctx, |host| host.receive(segment));
    }

    fn on_timer(&mut self, _: Wake, ctx: &mut Context<Self>) {
        self.run(ctx, |_| {});
    }

    fn on_durable(&mut self, _: Ticket, result: Result<(), DiskError>, ctx: &mut Context<Self>) {
        if self.records.pop_front() != Some(true) {
            return;
        }

        // ext4 has reserved the blocks at the write, so a full disk fails no sync.
        let outcome = match result {
            Err(DiskError::SyncFailed) => SyncOutcome::Failed,
            _ if ctx.inspect_machine().is_disk_lying => SyncOutcome::Skipped,
            _ => SyncOutcome::Durable,
        };

        self.has_disk_error |= outcome == SyncOutcome::Failed;
        self.run(ctx, |host| host.end_sync(outcome));
    }

    fn on_connection_closed(&mut self, peer: NodeId, ctx: &mut Context<Self>) {
        let (own, deployment) = (self.id, Rc::clone(&self.deployment));
        self.run(ctx, |host| {
            deployment.accept_notice_of_exit(peer, own.into(), host);
        });
    }

    fn on_shutdown(&mut self, ctx: &mut Context<Self>) {
        self.is_stopping = true;
        self.starts.clear();
        self.run(ctx, Host::terminate_all);
    }

    fn is_handing_over(&self) -> bool {
        let machine = self.deployment.machines[self.id.index()].borrow();
        machine.host.as_ref().is_some_and(Host::has_programs)
    }

    fn leads(&self) -> Option<u64> {
        let (leader, term) = self.deployment.leader.get()?;
        (leader == self.id).then_some(term)
    }

    fn describe_state(&self, state: &mut StateDescription) {
        if self.leads().is_some() {
            state.add_volatile("role", format_args!("leader"));
        }
    }
}

/// The engine drops the process at a crash and at a kill.
impl Drop for ServerNode {
    fn drop(&mut self) {
        if self.leads().is_some() {
            self.deployment.leader.set(None);
        }

        let machine = &mut *self.deployment.machines[self.id.index()].borrow_mut();
        machine.up_since = None;
        let Some(host) = &mut machine.host else {
            return;
        };

        if self.deployment.account.borrow().was_ready() {
            for (index, process) in self.plan.processes.iter().enumerate() {
                let conduct = machine.conduct.entry(process.name.clone()).or_default();
                conduct.is_server |= host.is_listening(index);
            }
        }
        machine.last_segments = host.stop();
    }
}

impl ServerNode {
    /// Applies the faults since the last start, and writes the files that the scenario has changed.
    fn prepare_files(
        &mut self,
        machine: &mut Machine,
        mut boot: Boot<Record>,
        ctx: &mut Context<Self>,
    ) -> io::Result<()> {
        let is_new = machine.host.is_none();
        let host = match &mut machine.host {
            Some(host) => host,
            none => none.insert(self.deployment.create_host(self.id.into(), &self.config)?),
        };

        let state = ctx.inspect_machine();
        let (crashes, last_crash) = state.crashes;
        let has_crashed = std::mem::replace(&mut machine.crashes, crashes) != crashes;

        let is_replaced =
            std::mem::replace(&mut machine.lost_disks, state.lost_disks) != state.lost_disks;

        if is_replaced {
            host.replace_disk()?;
            machine.installed.clear();
            machine.corrupt_records = 0;
        } else if has_crashed {
            let [lost, torn] = host.crash_disk(last_crash, &mut ctx.random())?;

            let mut account = self.deployment.account.borrow_mut();
            account.writes_lost += lost;
            account.writes_torn += torn;
        }

        let records = boot.take(JournalId::default());
        let corrupt = records
            .iter()
            .filter(|record| matches!(record, Err(Damaged::Corrupt)))
            .count();
        for _ in std::mem::replace(&mut machine.corrupt_records, corrupt)..corrupt {
            host.corrupt_disk(&mut ctx.random())?;
        }

        // A server may refuse to start with damaged files.
        self.has_disk_error = corrupt > 0;

        host.set_time(read_time(ctx), false);
        if is_new {
            host.boot(draw_first_uptime(&mut ctx.random()))?;
        } else if has_crashed || is_replaced {
            host.boot(draw_between(UPTIME_AFTER_CRASH, &mut ctx.random()))?;
        }

        for (path, text) in &self.plan.files {
            if machine.installed.insert(path, text.clone()).as_ref() != Some(text) {
                host.install_file(path, text)?;
            }
        }
        Ok(())
    }

    fn run(&mut self, ctx: &mut Context<Self>, act: impl FnOnce(&mut Host)) {
        let deployment = Rc::clone(&self.deployment);
        let machine = &mut *deployment.machines[self.id.index()].borrow_mut();
        let Some(host) = &mut machine.host else {
            return;
        };

        let time = read_time(ctx);
        host.set_time(time, ctx.inspect_machine().is_disk_full);

        let offset = time.wall_ns.wrapping_sub(time.steady.as_ns());
        if std::mem::replace(&mut self.clock_offset, offset) != offset {
            host.announce_clock_step();
        }

        act(host);
        self.starts.retain(|index, start| {
            let is_due = *start <= time.steady;
            if is_due {
                let ProcessPlan { name, command } = &self.plan.processes[*index];
                ctx.observe(Observation::Stderr(format!("atropos: `{name}` starts")));
                host.start(*index, command, &self.config, ctx.random().next_u64());
            }
            !is_due
        });

        for event in host.run() {
            self.handle(event, machine, ctx);
        }

        let sleep = machine.host.as_ref().and_then(Host::find_sleep);
        let starts = self.starts.values().map(|start| start.since(time.steady));
        match starts.chain(sleep).min() {
            Some(sleep) => ctx.set_timer_until_step(Wake, sleep),
            None => ctx.cancel_timer(Wake),
        }

        let term = self.leads();
        if std::mem::replace(&mut self.reported_term, term) != term && term.is_some() {
            ctx.report_moment(&LEADS, None);
        }
    }

    fn handle(&mut self, event: HostEvent, machine: &mut Machine, ctx: &mut Context<Self>) {
        match event {
            HostEvent::Send(segment) => {
                let receiver = self.deployment.route(self.id.into(), &segment);
                if let Some(node) = receiver.and_then(Address::as_node) {
                    ctx.send(node, segment);
                } else if let Some(client) = receiver.and_then(Address::as_client) {
                    ctx.reply(client, NO_REQUEST, segment);
                }
            }
            HostEvent::Output(index, Output::Send(text) | Output::Log(text)) => {
                ctx.observe(Observation::Stderr(self.attribute(index, text)));
            }
            HostEvent::Output(index, Output::Observe(text)) => {
                ctx.observe(Observation::Reported(self.attribute(index, text)));
            }
            HostEvent::Output(index, Output::Call(call)) => {
                ctx.observe(Observation::Reported(
                    self.attribute(index, format!("thread {call}")),
                ));
            }
            HostEvent::Output(index, Output::Detaches) => {
                self.handle_detachment(index, machine, ctx);
            }
            HostEvent::Output(..) => {}
            HostEvent::Ended(index, failure, end) => {
                if self.is_stopping && end.is_some_and(|end| !end.is_usual_after_sigterm()) {
                    self.report_failed_shutdown(index, &failure);
                }

                let is_script = !self.find_conduct(index, machine).is_server;
                self.handle_end(index, failure, is_script && end == Some(End::Exit(0)), ctx);
            }
            HostEvent::Serves(index) => self.find_conduct(index, machine).is_server = true,
            HostEvent::Listens(address) => {
                ctx.observe(Observation::Stderr(format!(
                    "atropos: a process listens on {address}"
                )));
            }
            HostEvent::Abandons(port) => {
                machine.may_have_stopped =
                    self.has_disk_error || self.config.restart_after.is_some();
                ctx.observe(Observation::Stderr(format!(
                    "atropos: the process that has listened on the port {port} has ended"
                )));
            }
            HostEvent::Note(text) => ctx.observe(Observation::Reported(text)),
            HostEvent::Damage(text) => ctx.observe(Observation::Damage(text)),
            HostEvent::Disk(event) => self.handle_disk_event(event, machine, ctx),
        }
    }

    fn handle_disk_event(
        &mut self,
        event: DiskEvent,
        machine: &mut Machine,
        ctx: &mut Context<Self>,
    ) {
        match event {
            DiskEvent::Sync(path) => {
                ctx.write(Record::Sync(path));
                self.records.push_back(true);
                ctx.report_moment(&SYNCS, None);
            }
            DiskEvent::NoSpace(path) => {
                self.has_disk_error = true;
                ctx.observe(Observation::Reported(format!("has no space for `{path}`")));

                if ctx.inspect_machine().is_disk_full {
                    ctx.write(Record::Growth(path));
                    self.records.push_back(false);
                }
            }
            DiskEvent::Mapped(path) if machine.mapped_files.insert(path.clone()) => {
                let text = format!(
                    "writes to `{path}` through a shared mapping, which atropos does not model: a \
                     crash loses nothing that the file got until its mapping ended"
                );
                ctx.observe(Observation::Stderr(format!("atropos: a process {text}")));

                let warning = &mut self.deployment.account.borrow_mut().mapped_file;
                warning.get_or_insert(format!("n{} {text}", self.id.0));
            }
            DiskEvent::Mapped(_) => {}
        }
    }

    fn find_conduct<'a>(&self, index: usize, machine: &'a mut Machine) -> &'a mut Conduct {
        let name = self.plan.processes[index].name.clone();
        machine.conduct.entry(name).or_default()
    }

    /// A server that has run in the foreground has ended, whatever helpers it leaves. In a shutdown, its
    /// wrapper may only have been faster than the server.
    fn handle_detachment(&mut self, index: usize, machine: &mut Machine, ctx: &mut Context<Self>) {
        let conduct = self.find_conduct(index, machine);
        conduct.is_daemon |= !conduct.is_server;

        if conduct.is_daemon || self.is_stopping {
            let name = &self.plan.processes[index].name;
            return ctx.observe(Observation::Stderr(format!(
                "atropos: `{name}` continues in the background"
            )));
        }

        if let Some(host) = &mut machine.host {
            host.kill(index);
        }
        let failure = GuestFailure::Ended("exited with the code 0".to_owned());
        self.handle_end(index, failure, false, ctx);
    }

    /// Some correct servers answer SIGTERM with an error code, so this is only a warning.
    fn report_failed_shutdown(&self, index: usize, failure: &GuestFailure) {
        let (node, name) = (self.id, &self.plan.processes[index].name);
        let text = format!("`{name}` {failure} during the shutdown of {node}: see {node}.log");

        let warning = &mut self.deployment.account.borrow_mut().failed_shutdown;
        warning.get_or_insert(text);
    }

    /// `has_done_its_job` is true for a script that has exited with the code 0.
    fn handle_end(
        &mut self,
        index: usize,
        failure: GuestFailure,
        has_done_its_job: bool,
        ctx: &mut Context<Self>,
    ) {
        let name = self.plan.processes[index].name.clone();
        let fail = |cause, ctx: &mut Context<Self>| {
            ctx.observe(Observation::Failed(Failure::Server {
                name: name.clone(),
                cause,
            }));
        };

        let GuestFailure::Ended(how) = &failure else {
            return fail(failure, ctx);
        };
        let after_disk_error = self.has_disk_error.then_some(RESTART_AFTER_DISK_ERROR);
        let mut account = self.deployment.account.borrow_mut();

        match self.config.restart_after.or(after_disk_error) {
            _ if self.is_stopping || has_done_its_job => {}
            Some(delay) => {
                self.starts
                    .insert(index, ctx.inspect_machine().steady_clock + delay);
                account.process_restarts += 1;
            }
            None if self.is_first_start && !account.was_ready() => {
                let reason = format!(
                    "{how} before the cluster was ready: check its command and its files, or set \
                     `restart_after`"
                );
                return fail(GuestFailure::Refused(reason), ctx);
            }
            None => return fail(failure, ctx),
        }

        ctx.observe(Observation::Stderr(format!("atropos: `{name}` {how}")));
    }

    /// The processes of a host share its log.
    fn attribute(&self, index: usize, text: String) -> String {
        match &self.plan.processes[..] {
            [_] => text,
            processes => format!("[{}] {text}", processes[index].name),
        }
    }
}

fn read_time(ctx: &Context<ServerNode>) -> HostTime {
    let machine = ctx.inspect_machine();
    HostTime {
        steady: machine.steady_clock,
        wall_ns: START_OF_RUN_NS.saturating_add(ctx.now().as_ns()),
        simulated: machine.simulated_time,
        next_stop: machine.next_stop,
    }
}

pub(super) fn draw_first_uptime(draws: &mut impl Draw) -> SimDuration {
    draw_between(FIRST_UPTIME, draws)
}

fn draw_between([min, max]: [SimDuration; 2], draws: &mut impl Draw) -> SimDuration {
    SimDuration::from_ns(draws.between(min.as_ns(), max.as_ns()))
}
