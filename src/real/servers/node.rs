//! Connects a host to the network, the clock and the disk of a simulated node, and supervises its
//! processes.
//!
//! The engine's disk only times the syncs, and lets them fail. The host has the data.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::io;
use std::rc::Rc;

use super::commands::Command;
use super::crash_test::CrashTest;
use super::cuts::PendingStop;
use super::deployment::{Conduct, Deployment, Machine, Phase, refuse_after};
use super::tasks::Tasks;
use super::templates::{HostPlan, ProcessPlan};
use crate::base::keys::Moment;
use crate::base::{Address, ClientId, Damaged, Draw, NodeId, SimDuration, SimTime};
use crate::base::{choose_item, find_form};
use crate::guest::moments::{
    ANSWERS, ANSWERS_UNSYNCED, CREATES, FORKS, LEADS, RECOVERS, RENAMES, SYNCED, SYNCS, SYNCS_BULK,
    SYNCS_RARE_FILE,
};
use crate::guest::{
    DiskEvent, End, GuestFailure, Host, HostEvent, HostTime, Output, Segment, ServerConfig,
    Severity, SyncOutcome, mask_values,
};
use crate::process::{
    Boot, BootKind, Context, DiskError, JournalId, Payload, Process, RequestId, StateDescription,
    Ticket,
};
use crate::real::program::monitor::{Failure, Observation};

/// Segments belong to no single request.
pub(super) const NO_REQUEST: RequestId = RequestId(0);

/// Real hosts do not boot in the same millisecond, and servers derive timers from their start.
const START_SPREAD: SimDuration = SimDuration::from_ms(100);
/// The interval at which a host looks whether the services that it depends on are ready.
const LOOK_PAUSE: SimDuration = SimDuration::from_ms(25);
/// The monotonic clock of a host at its first start, and after a crash. Hosts boot at different times.
const FIRST_UPTIME: [SimDuration; 2] =
    [SimDuration::from_secs(3_600), SimDuration::from_secs(7_200)];
const UPTIME_AFTER_CRASH: [SimDuration; 2] =
    [SimDuration::from_secs(20), SimDuration::from_secs(40)];
/// The supervisor of a server that had the right to stop waits this long.
const RESTART_AFTER_ERROR: SimDuration = SimDuration::from_secs(1);
/// systemd gives up after as many starts. A server can also exit until its peers are up, so the
/// failures must go on for some time.
const MAX_FAILED_STARTS: u32 = 5;
const MIN_TIME_OF_FAILED_STARTS: SimDuration = SimDuration::from_secs(10);

pub(super) struct NodeConfig {
    pub(super) servers: Rc<ServerConfig>,
    pub(super) deployment: Rc<Deployment>,
}

pub(super) struct ServerNode {
    pub(super) id: NodeId,
    /// Has the keys of the service of this host.
    pub(super) config: ServerConfig,
    pub(super) deployment: Rc<Deployment>,
    pub(super) plan: HostPlan,
    pub(super) tasks: Tasks,
    pub(super) crash_test: Option<CrashTest>,
    /// On the steady clock.
    pub(super) next_point: Option<SimTime>,
    pub(super) only_point: Option<SimTime>,
    /// On the steady clock, when the host next looks at the services that it depends on.
    next_look: Option<SimTime>,

    /// The time on the steady clock at which each process that does not run will start.
    pub(super) starts: BTreeMap<usize, SimTime>,
    /// On the steady clock.
    pub(super) blocks_clients_until: SimTime,
    /// The wall clock minus the steady clock.
    clock_offset: u64,
    /// For each record without a result, whether it stands for a sync.
    records: VecDeque<bool>,
    reported_term: Option<u64>,

    is_first_start: bool,
    /// True from a restart until the first data for a client.
    pub(super) is_recovering: bool,
    /// True after an error of the disk or the kill of a child. A server may then exit.
    pub(super) may_stop: bool,
    /// The number of failures since the end of all faults and the last answer, and the time of the first.
    failed_starts: Option<(u32, SimTime)>,
    pub(super) is_stopping: bool,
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
            Record::Sync(path) => write!(f, "sync of {}", mask_values(path).escape_debug()),
            Record::Growth(path) => write!(f, "growth of {}", mask_values(path).escape_debug()),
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

    fn identify_connection(&self) -> u32 {
        self.combine_ports()
    }
}

impl Process for ServerNode {
    type Config = NodeConfig;
    type Message = Segment;
    type Record = Record;
    type Request = Segment;
    type Response = Segment;
    type Admin = Command;
    type Observation = Observation;
    type Timer = Wake;

    const HAS_OWN_FILES: bool = true;

    fn start(config: &NodeConfig, boot: Boot<Record>, ctx: &mut Context<Self>) -> Self {
        let servers = config.servers.of_host(ctx.id());

        // The reader of the scenario has tried each of the `variables`, but not each combination.
        let plan = HostPlan::new(&servers, ctx.id(), config.deployment.conditions.counts[0]);
        let plan = plan.unwrap_or_else(|problem| {
            let failure = GuestFailure::CannotStart(problem.message);
            ctx.observe(Observation::Failed(Failure::Guest(failure)));
            HostPlan::default()
        });

        let deployment = &config.deployment;
        let is_after_cut = deployment.cuts.borrow().has_occurred();
        let is_first_start = boot.kind == BootKind::First && !is_after_cut;

        // A host that a trial cut has spared can start while the others are down.
        if deployment.machines[ctx.id().index()]
            .borrow()
            .pending_stop
            .is_some()
        {
            deployment.resume_after_cut(ctx.inspect_machine().simulated_time);
        }

        let mut node = ServerNode {
            id: ctx.id(),
            config: servers,
            deployment: Rc::clone(&config.deployment),
            plan,
            tasks: Tasks::default(),
            crash_test: None,
            next_point: None,
            only_point: None,
            next_look: None,
            starts: BTreeMap::new(),
            blocks_clients_until: SimTime::ZERO,
            clock_offset: 0,
            records: VecDeque::new(),
            reported_term: None,
            is_first_start,
            is_recovering: !is_first_start,
            may_stop: false,
            failed_starts: None,
            is_stopping: false,
        };

        let mut machine = config.deployment.machines[node.id.index()].borrow_mut();
        match machine.planned_starts.take() {
            Some(starts) => node.continue_after_startup(starts, &mut machine, ctx),
            None => node.boot(boot, &mut machine, ctx),
        }
        let now = node.read_time(&machine, ctx).steady;
        if !is_first_start && deployment.ports.borrow().has_listened(node.id) {
            deployment.access_recovery().starting.insert(node.id);
        }
        drop(machine);

        deployment.access_recovery().stopped.remove(&node.id);
        if deployment.phase.get() == Phase::Run {
            node.plan_health_check(now + START_SPREAD, ctx);
            node.plan_only_point(now, ctx);
        }

        node.run(ctx, |_, _, _| {});
        node
    }

    fn on_message(&mut self, _: NodeId, segment: Segment, ctx: &mut Context<Self>) {
        self.run(ctx, |node, host, _| node.deployment.deliver(segment, host));
    }

    fn on_request(&mut self, _: ClientId, _: RequestId, segment: Segment, ctx: &mut Context<Self>) {
        self.run(ctx, |node, host, _| {
            if !node.blocks_clients(host) {
                node.deployment.deliver(segment, host);
            }
        });
    }

    fn on_timer(&mut self, _: Wake, ctx: &mut Context<Self>) {
        let machine = self.deployment.machines[self.id.index()].borrow();
        let now = self.read_time(&machine, ctx).steady;
        drop(machine);

        let is_only_point = self.only_point.take_if(|at| *at <= now).is_some();
        if self.next_point.is_some_and(|at| at <= now)
            || (is_only_point && !self.has_passed_point())
        {
            self.pass_point(false, ctx);
        }
        self.run(ctx, |_, _, _| {});
    }

    fn on_admin(&mut self, command: Command, ctx: &mut Context<Self>) {
        self.execute(command, ctx);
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

        self.pass_point(true, ctx);
        self.may_stop |= outcome == SyncOutcome::Failed;
        self.run(ctx, |_, host, _| host.end_sync(outcome));
        ctx.report_moment(&SYNCED, None);
    }

    fn on_connection_closed(&mut self, peer: NodeId, ctx: &mut Context<Self>) {
        self.run(ctx, |node, host, _| {
            (node.deployment).accept_notice_of_exit(peer, node.id.into(), host);
        });
    }

    fn on_shutdown(&mut self, ctx: &mut Context<Self>) {
        self.is_stopping = true;
        self.starts.clear();
        self.run(ctx, |_, host, _| host.terminate_all());
    }

    fn is_handing_over(&self) -> bool {
        let machine = self.deployment.machines[self.id.index()].borrow();
        machine.host.as_ref().is_some_and(Host::has_programs)
    }

    fn leads(&self) -> Option<u64> {
        let (leader, term) = self.deployment.leader.get()?;
        (leader == self.id).then_some(term)
    }

    /// Only `max_down` needs to know of a killed process.
    fn takes_part(&self) -> bool {
        self.deployment.conditions.cuts_all_hosts()
            || !self.deployment.incomplete_nodes.borrow().contains(&self.id)
    }

    fn describe_state(&self, state: &mut StateDescription) {
        if self.leads().is_some() {
            state.add_volatile("role", format_args!("leader"));
        }
    }
}

/// The engine drops the process at a crash, at a kill, and at the end of a phase.
impl Drop for ServerNode {
    fn drop(&mut self) {
        if self.deployment.is_handing_over() {
            return self.hand_over();
        }

        if self.leads().is_some() {
            self.deployment.leader.set(None);
        }

        self.deployment.access_recovery().stopped.insert(self.id);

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
    fn boot(&mut self, boot: Boot<Record>, machine: &mut Machine, ctx: &mut Context<Self>) {
        let time = self.read_time(machine, ctx);
        self.plan_starts(time.steady, ctx);

        if let Err(error) = self.prepare_files(machine, boot, ctx) {
            machine.host = None;
            ctx.observe(Observation::Failed(Failure::Guest(refuse_after(&error))));
        }
        machine.up_since = Some(time.simulated);
    }

    /// `now` is on the steady clock.
    fn plan_starts(&mut self, now: SimTime, ctx: &mut Context<Self>) {
        if self.deployment.must_wait(self.id) {
            self.next_look = Some(now + LOOK_PAUSE);
            return;
        }

        let start = now + SimDuration::from_ns(ctx.random().between(1, START_SPREAD.as_ns()));
        let phase = self.deployment.phase.get();

        if phase != Phase::Preparation {
            let indices = 0..self.plan.processes.len();
            self.starts = indices.map(|index| (index, start)).collect();
        }
        self.tasks = match phase {
            Phase::Preparation => Tasks::with_steps(&self.plan.prepare, start),
            Phase::Startup => Tasks::with_steps(&self.plan.startup, now + START_SPREAD),
            Phase::Run => Tasks::default(),
        };
        self.plan_crash_test(start);
    }

    /// The processes outlast the simulation of the startup, but its disks do not.
    fn hand_over(&mut self) {
        let machine = &mut *self.deployment.machines[self.id.index()].borrow_mut();
        machine.planned_starts = Some(std::mem::take(&mut self.starts));

        if let Some(host) = &mut machine.host {
            for _ in self.records.iter().filter(|is_sync| **is_sync) {
                host.end_sync(SyncOutcome::Durable);
            }
        }
        machine.tasks = std::mem::take(&mut self.tasks);
    }

    fn continue_after_startup(
        &mut self,
        starts: BTreeMap<usize, SimTime>,
        machine: &mut Machine,
        ctx: &mut Context<Self>,
    ) {
        self.starts = starts;
        self.tasks = std::mem::take(&mut machine.tasks);
        let Some(host) = &mut machine.host else {
            return;
        };

        // A clock that has run fast must not go back.
        let length = self.deployment.start_of_run.get();
        let steady = ctx.inspect_machine().steady_clock;
        machine.steady_shift = length.max(host.read_steady_clock().max(steady).since(steady));
        host.set_start_of_run(SimTime::ZERO + length);

        for segment in self.deployment.take_segments_in_transit(self.id.into()) {
            self.handle(HostEvent::Send(segment), machine, ctx);
        }
    }

    /// Applies the faults since the last start, and writes the files that the scenario has changed.
    fn prepare_files(
        &mut self,
        machine: &mut Machine,
        mut boot: Boot<Record>,
        ctx: &mut Context<Self>,
    ) -> io::Result<()> {
        let time = self.read_time(machine, ctx);
        let pending_stop = machine.pending_stop.take();
        let is_new = machine.host.is_none();
        let host = match &mut machine.host {
            Some(host) => host,
            none => none.insert(self.deployment.create_host(self.id.into(), &self.config)?),
        };

        if is_new && self.deployment.is_shown.get() {
            host.set_start_of_run(SimTime::ZERO);
        }

        let state = ctx.inspect_machine();
        let (crashes, last_crash) = state.crashes;
        let has_crashed = std::mem::replace(&mut machine.crashes, crashes) != crashes;

        let is_replaced =
            std::mem::replace(&mut machine.lost_disks, state.lost_disks) != state.lost_disks;

        // In a trial, the host is new, but has the disk of an earlier one.
        let has_crashed = has_crashed || (is_new && pending_stop.is_some());
        // A trial of a kill lacks the files in memory, so its second run must lack them too.
        let reboots = has_crashed || pending_stop.is_some();
        let is_new = is_new && pending_stop.is_none();

        if is_replaced {
            host.replace_disk()?;
            machine.installed.clear();
            machine.corrupt_records = 0;
        } else if reboots {
            if has_crashed {
                let at = last_crash.since(SimTime::ZERO);
                log(format!("after its crash at {at}, the host starts"), ctx);
            }

            let last_crash = self.deployment.to_time_of_hosts(last_crash);
            let [lost, torn] = match pending_stop {
                Some(PendingStop { disk, stop }) => {
                    host.start_from((&disk, stop), machine.donor.take())?
                }
                None => host.crash_disk(last_crash, &mut ctx.random())?,
            };

            let mut account = self.deployment.account.borrow_mut();
            account.writes_lost += lost;
            account.writes_torn += torn;
        } else if boot.kind == BootKind::Restart {
            log("after a kill or a shutdown, the programs start again", ctx);
            host.restart_container()?;
        }

        let records = boot.take(JournalId::default());
        let corrupt = records
            .iter()
            .filter(|record| matches!(record, Err(Damaged::Corrupt)))
            .count();
        for _ in std::mem::replace(&mut machine.corrupt_records, corrupt)..corrupt {
            let kind = choose_item(&mut ctx.random(), &self.config.list_kinds_of_damage());
            host.damage_disk(kind.expect("there is a default"), &mut ctx.random())?;
        }

        // A server may refuse to start with damaged files.
        self.may_stop = corrupt > 0 || machine.has_older_damage;

        host.set_time(time, false);
        if is_new {
            host.boot(draw_first_uptime(&mut ctx.random()))?;
        } else if reboots || is_replaced {
            host.boot(draw_between(UPTIME_AFTER_CRASH, &mut ctx.random()))?;
        }

        // The image has the files of the scenario, as the steps have left them.
        if let Some(image) = self.deployment.images.get(self.id.index())
            && (is_new || is_replaced)
        {
            host.install_image(image)?;
            if is_new {
                machine.prepared.clone_from(&self.plan.files);
            }
            machine.installed.extend(machine.prepared.iter().cloned());
        } else if is_new || is_replaced {
            host.install_root()?;
        }

        for (path, text) in &self.plan.files {
            if machine.installed.insert(path, text.clone()).as_ref() != Some(text) {
                host.install_file(path, text)?;
            }
        }
        Ok(())
    }

    pub(super) fn run(
        &mut self,
        ctx: &mut Context<Self>,
        act: impl FnOnce(&mut Self, &mut Host, &mut Context<Self>),
    ) {
        let deployment = Rc::clone(&self.deployment);
        let machine = &mut *deployment.machines[self.id.index()].borrow_mut();
        let time = self.read_time(machine, ctx);
        let (Some(host), None) = (&mut machine.host, &machine.pending_stop) else {
            return;
        };

        host.set_time(time, ctx.inspect_machine().is_disk_full);

        let offset = time.wall_ns.wrapping_sub(time.steady.as_ns());
        if std::mem::replace(&mut self.clock_offset, offset) != offset {
            host.announce_clock_step();
        }

        act(self, host, ctx);
        if self.next_look.take_if(|at| *at <= time.steady).is_some() {
            self.plan_starts(time.steady, ctx);
        }

        self.starts.retain(|index, start| {
            let is_due = *start <= time.steady;
            if is_due {
                let ProcessPlan { name, command, .. } = &self.plan.processes[*index];
                log(format!("`{name}` starts"), ctx);
                deployment.access_recovery().starts += 1;
                host.start(*index, command, &self.config, ctx.random().next_u64());
            }
            !is_due
        });
        if self.starts.is_empty() {
            deployment.incomplete_nodes.borrow_mut().remove(&self.id);
        }

        self.start_due_step(host, ctx);
        self.continue_test(host, ctx);

        let mut events = host.run();
        let kill = self.kill_if_due(&mut events, machine, ctx);
        for event in events {
            self.handle(event, machine, ctx);
        }

        if let Some(text) = kill {
            return log(text, ctx);
        }
        self.plan_point(machine, time.steady);
        if self.only_point.is_some() && self.has_passed_point() {
            self.only_point = None;
        }

        let sleep = machine.host.as_ref().and_then(Host::find_sleep);
        let starts = self.starts.values().chain(&self.tasks.next_step);
        let test = self.crash_test.map(|test| test.timer);
        let starts = starts.chain(test.iter().flatten()).chain(&self.next_point);
        let starts = starts.chain(&self.next_look).chain(&self.only_point);
        let starts = starts.map(|start| start.since(time.steady));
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
            HostEvent::Send(segment) => self.send(segment, machine, ctx),
            HostEvent::Output(index, Output::Send(text) | Output::Log(text)) => {
                let line = self.attribute(index, text);
                ctx.observe(if self.tasks.is_command(index) {
                    Observation::Remark(line)
                } else if self.is_harmless(&line, machine, ctx) {
                    Observation::Notice(line)
                } else {
                    Observation::Stderr(line)
                });
            }
            HostEvent::Output(index, Output::Observe(text)) => {
                ctx.observe(Observation::Reported(self.attribute(index, text)));
            }
            HostEvent::Output(index, Output::Call(call)) => {
                ctx.observe(Observation::Reported(
                    self.attribute(index, format!("thread {call}")),
                ));
            }
            HostEvent::Output(_, Output::Detaches) if self.crash_test.is_some() => {
                self.detach_test(ctx);
            }
            HostEvent::Ended(_, failure, end) if self.crash_test.is_some() => {
                self.end_test((failure, end), machine, ctx);
            }
            HostEvent::Output(index, Output::Detaches) if self.is_task(index) => {
                self.detach_task(index, machine, ctx);
            }
            HostEvent::Output(index, Output::Detaches) => {
                self.handle_detachment(index, machine, ctx);
            }
            HostEvent::Output(..) => {}
            HostEvent::Ended(index, failure, end) if self.is_task(index) => {
                self.end_task(index, (failure, end), machine, ctx);
            }
            HostEvent::Ended(index, failure, end) => {
                if self.is_stopping && end.is_some_and(|end| !end.is_usual_after_sigterm()) {
                    self.report_failed_shutdown(index, &failure);
                }

                if self.is_first_start && !self.is_stopping && end != Some(End::Exit(0)) {
                    machine.harmless_lines.clear();
                }

                let is_script = !self.find_conduct(index, machine).is_server;
                let has_done_its_job = is_script && end == Some(End::Exit(0));
                if has_done_its_job {
                    self.report_unawaited_script();
                }
                self.handle_end(index, failure, has_done_its_job, machine, ctx);
            }
            HostEvent::Serves(index) | HostEvent::Forks(index) if self.is_task(index) => {}
            HostEvent::Forks(_) => ctx.report_moment(&FORKS, None),
            HostEvent::Serves(index) => self.find_conduct(index, machine).is_server = true,
            HostEvent::Listens(address, port) => {
                log(format!("a process listens on {address}"), ctx);
                self.report_step_of_recovery(ctx);

                if (self.deployment.ports.borrow_mut()).add_listener(self.id, port) {
                    let now = ctx.inspect_machine().simulated_time;
                    (self.deployment.pool.borrow_mut()).follow_listener(self.id, now);
                }
            }
            HostEvent::Abandons(port) => {
                machine.may_have_stopped = self.may_stop || self.config.restart_after.is_some();
                let text = format!("the process that has listened on the port {port} has ended");
                log(text, ctx);
            }
            HostEvent::Note(text) => ctx.observe(Observation::Reported(text)),
            HostEvent::SdkLine(index, line) => {
                let now = ctx.inspect_machine().simulated_time;
                for text in self.deployment.read_assertions(&line, now, self.id.into()) {
                    let text = self.attribute(index, format!("atropos: {text}"));
                    ctx.observe(Observation::Assertion(text));
                }
            }
            HostEvent::Damage(mut damage) => {
                damage.text = mask_values(&damage.text).into_owned();
                ctx.observe(Observation::Damage(damage));
            }
            HostEvent::Disk(event) => self.handle_disk_event(event, ctx),
        }
    }

    fn send(&mut self, segment: Segment, machine: &Machine, ctx: &mut Context<Self>) {
        let receiver = self.deployment.route(self.id.into(), &segment);
        if let Some(node) = receiver.and_then(Address::as_node) {
            return ctx.send(node, segment);
        }

        let is_blocked = |host| self.blocks_clients(host);
        if let Some(client) = receiver.and_then(Address::as_client)
            && !machine.host.as_ref().is_some_and(is_blocked)
        {
            let is_answer = segment.has_data();
            ctx.reply(client, NO_REQUEST, segment);

            if is_answer {
                if let Some(recording) = &mut self.deployment.cuts.borrow_mut().recording {
                    recording.add_answer(client, self.read_time(machine, ctx).simulated);
                }

                self.is_recovering = false;
                self.failed_starts = None;
                ctx.report_moment(&ANSWERS, None);

                if machine.host.as_ref().is_some_and(Host::has_unsynced_log) {
                    ctx.report_moment(&ANSWERS_UNSYNCED, None);
                }
            }
        }
    }

    /// True if `line` sounds like a failure, but the first start has printed it too, and has survived.
    fn is_harmless(&self, line: &str, machine: &mut Machine, ctx: &Context<Self>) -> bool {
        /// Without a startup, nothing tells when the start of a server is over.
        const TIME_OF_START: SimDuration = SimDuration::from_secs(1);
        const MAX_LINES: usize = 100;

        let is_early = ctx.inspect_machine().simulated_time < SimTime::ZERO + TIME_OF_START;
        let is_starting = self.deployment.phase.get() == Phase::Startup
            || (is_early && self.deployment.start_of_run.get().is_zero());

        let known = &mut machine.harmless_lines;
        if self.crash_test.is_some() || Severity::of_line(line) == Severity::Normal {
            return false;
        }
        if self.is_first_start && is_starting && known.len() < MAX_LINES {
            known.insert(find_form(line));
        }
        !self.is_first_start && known.contains(&find_form(line))
    }

    fn blocks_clients(&self, host: &Host) -> bool {
        host.read_steady_clock() < self.blocks_clients_until
    }

    fn is_task(&self, index: usize) -> bool {
        index >= self.plan.processes.len()
    }

    fn report_change_of_files(&self, moment: &'static Moment, ctx: &mut Context<Self>) {
        ctx.report_moment(moment, None);
        self.report_step_of_recovery(ctx);
    }

    fn report_step_of_recovery(&self, ctx: &mut Context<Self>) {
        if self.is_recovering {
            ctx.report_moment(&RECOVERS, None);
        }
    }

    fn handle_disk_event(&mut self, event: DiskEvent, ctx: &mut Context<Self>) {
        match event {
            DiskEvent::Sync(path) => {
                ctx.write(Record::Sync(path));
                self.records.push_back(true);
                self.report_change_of_files(&SYNCS, ctx);
            }
            DiskEvent::RareSync { is_bulk } => {
                ctx.report_moment(&SYNCS_RARE_FILE, None);
                if is_bulk {
                    ctx.report_moment(&SYNCS_BULK, None);
                }
            }
            DiskEvent::Created => self.report_change_of_files(&CREATES, ctx),
            DiskEvent::Renamed => self.report_change_of_files(&RENAMES, ctx),
            DiskEvent::NoSpace(path) => {
                self.may_stop = true;
                ctx.observe(Observation::Reported(format!("has no space for `{path}`")));

                if ctx.inspect_machine().is_disk_full {
                    ctx.write(Record::Growth(path));
                    self.records.push_back(false);
                }
            }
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
            return log(format!("`{name}` continues in the background"), ctx);
        }

        if let Some(host) = &mut machine.host {
            host.kill(index);
        }
        let failure = GuestFailure::Ended("exited with the code 0".to_owned());
        self.handle_end(index, failure, false, machine, ctx);
    }

    /// In Compose, a migration is a process like any other.
    fn report_unawaited_script(&self) {
        let services = &self.config.services;
        let Some(own) = services.of_node(self.id) else {
            return;
        };

        let mut awaited = services.0.iter().flat_map(|one| &one.config.depends_on);
        let is_alone = self.plan.processes.len() == 1 && self.plan.startup.is_empty();

        if is_alone && !self.is_stopping && awaited.any(|name| name == own.name) {
            let mut account = self.deployment.account.borrow_mut();
            account.unawaited_script.get_or_insert(own.name);
        }
    }

    /// Some correct servers answer SIGTERM with an error code, so this is only a warning.
    fn report_failed_shutdown(&self, index: usize, failure: &GuestFailure) {
        let hosts = &self.deployment.conditions.hosts;
        let (host, file) = (hosts.label(self.id), hosts.name_files(self.id));

        let name = &self.plan.processes[index].name;
        let text = format!("`{name}` {failure} during the shutdown of {host}: see {file}.log");

        let warning = &mut self.deployment.account.borrow_mut().failed_shutdown;
        warning.get_or_insert(text);
    }

    /// `has_done_its_job` is true for a script that has exited with the code 0.
    fn handle_end(
        &mut self,
        index: usize,
        failure: GuestFailure,
        has_done_its_job: bool,
        machine: &Machine,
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
        let after_error = self.may_stop.then_some(RESTART_AFTER_ERROR);
        let is_removed = self.deployment.is_removed(self.id);
        let now = self.read_time(machine, ctx).steady;

        let has_excuse = self.may_stop || self.is_stopping || is_removed || has_done_its_job;
        if !has_excuse && let Some(count) = self.count_hopeless_starts(ctx) {
            let how = format!("{how} in each of {count} starts after the last fault");
            return fail(GuestFailure::Ended(how), ctx);
        }

        let mut account = self.deployment.account.borrow_mut();

        match self.config.restart_after.or(after_error) {
            _ if self.is_stopping || has_done_its_job => {}
            Some(delay) => {
                self.starts.insert(index, now + delay);
                self.is_recovering = true;
                account.process_restarts += 1;
                account.first_restart.get_or_insert(self.id);
            }
            None if is_removed => {}
            None if self.is_first_start && !account.was_ready() => {
                let text = format!("runs `{name}`, which {how} before the cluster was ready");
                return ctx.observe(Observation::Failed(Failure::Setup(text)));
            }
            None => return fail(failure, ctx),
        }

        // This is the server's own doing, so an explanation may quote it.
        ctx.observe(Observation::Exit(
            format!("`{name}` {how}"),
            has_done_its_job,
        ));
    }

    /// A process has failed. Returns the number of failures once further starts are of no use.
    fn count_hopeless_starts(&mut self, ctx: &Context<Self>) -> Option<u32> {
        let now = ctx.inspect_machine().simulated_time;
        let conditions = &self.deployment.conditions;
        let is_run = self.deployment.phase.get() == Phase::Run;
        let has_faults = now < conditions.end_of_faults || conditions.may_keep_faults;
        if !is_run || (has_faults && !self.deployment.cuts.borrow().has_occurred()) {
            return None;
        }

        let (count, first) = self.failed_starts.get_or_insert((0, now));
        *count += 1;
        (*count >= MAX_FAILED_STARTS && now.since(*first) >= MIN_TIME_OF_FAILED_STARTS)
            .then_some(*count)
    }

    /// The processes of a host share its log.
    fn attribute(&self, index: usize, text: String) -> String {
        let name = match self.plan.processes.get(index) {
            _ if self.crash_test.is_some() => return text,
            Some(_) if self.plan.processes.len() == 1 => return text,
            Some(process) => &process.name,
            None => self.tasks.find_name(index).unwrap_or_default(),
        };
        format!("[{name}] {text}")
    }

    pub(super) fn read_time(&self, machine: &Machine, ctx: &Context<Self>) -> HostTime {
        let node = ctx.inspect_machine();
        let convert = |time| self.deployment.to_time_of_hosts(time);

        HostTime {
            steady: node.steady_clock + machine.steady_shift,
            wall_ns: self.deployment.read_wall_clock(ctx.now()),
            simulated: convert(node.simulated_time),
            next_stop: node.next_stop.map(convert),
        }
    }
}

/// Adds a line of atropos itself to the log of the host.
pub(super) fn log(text: impl fmt::Display, ctx: &mut Context<ServerNode>) {
    ctx.observe(Observation::Remark(format!("atropos: {text}")));
}

pub(super) fn draw_first_uptime(draws: &mut impl Draw) -> SimDuration {
    draw_between(FIRST_UPTIME, draws)
}

fn draw_between([min, max]: [SimDuration; 2], draws: &mut impl Draw) -> SimDuration {
    SimDuration::from_ns(draws.between(min.as_ns(), max.as_ns()))
}
