//! Checks liveness: operations must complete within a time bound after all faults have ended.
//!
//! * Each client must get a response within the bound. A timeout does not count as a response.
//! * The cluster as a whole must serve both reads and writes within the bound. An aborted
//!   transaction is a response for its client, but no service of the cluster.
//!
//! ```text
//! faults     x  x |from
//! client 0        |  [read ok] [write ------------------------   waits since the write began
//! client 1        |     [read ok]      [read ok]     [write ---  completes reads, but no write
//!                 |<---------- bound ----------->|          end
//! ```
//!
//! The bound starts after the faults, because a single crash can prevent consensus in an
//! asynchronous network (Fischer, Lynch and Paterson, 1985).

use std::collections::BTreeMap;

use super::stall::{
    LivenessBound, LivenessScope, ReadWriteFilter, Stall, explain_unsuitable_timeout,
};
use crate::base::{Probability, SimDuration, SimTime};
use crate::faults::{Action, ClockChange, Fault};
use crate::history::{Event, History, Kind};
use crate::scenario::{Scenario, Workload};

#[derive(Clone)]
pub(super) struct LivenessChecker {
    /// Time after which no fault can separate replicas. The error explains why faults may last
    /// until the run ends.
    faults_end: Result<SimTime, String>,
    /// Time at which the liveness bound starts. The error explains why the run has no liveness
    /// bound.
    from: Result<SimTime, String>,
    bound: SimDuration,
    default_bound: SimDuration,
    /// Names a setting that can make most elections fail, if the bound exceeds a [`DAY`].
    unsuitable_timeout: Option<String>,
    start: BoundStart,
    has_faults: bool,
    lost_percent: Option<f64>,
    /// A busy cluster may starve some clients even without faults.
    checks_each_client: bool,
    clients_stop: Option<SimTime>,
    /// Time at which the workload ends. Afterwards, clients at most read the keys back.
    workload_end: SimTime,
    clients: Vec<ClientWaitState>,
    /// The pending operations of each client.
    pending: Vec<PendingOperations>,
    /// The groups `Reads` and `Writes` contain only clients that got a response after the end of
    /// faults.
    groups: [ClientWaitState; 3],
    /// The first late response to any single client, to writes, to reads, and to all operations.
    late: [Option<Stall>; 4],
    last_write: Option<SimTime>,
    is_open_loop: bool,
    workload: Workload,
    /// Number of operations without a response when the faults end.
    backlog: u64,
}

/// When faults end, a cluster first executes the requests that arrived during the faults. Open-loop
/// clients do not wait for responses, and can send any number of requests.
const MAX_BACKLOG: u64 = 1_000;

pub(super) struct ClusterState<'w> {
    /// If the cluster cannot complete any operation, the error contains the reason.
    pub(super) can_complete: Result<(), String>,
    /// Overload and short timeouts can prevent responses although the cluster works.
    pub(super) inconclusive_reason: Option<String>,
    pub(super) is_connected: Box<dyn Fn(usize) -> bool + 'w>,
}

#[derive(Clone, PartialEq, Debug)]
pub(super) enum LivenessVerdict {
    Live,
    Stalled(Stall),
    /// The check needs more time without faults, for the given reason.
    Undecided(String),
    /// The cluster need not answer, for the given reason.
    Inconclusive(String),
    /// Clients have waited too long, but the given reason can explain that in a correct cluster.
    Excused(String),
    /// The cluster should answer, but the check could not see whether it does.
    Unfinished(String),
}

/// The event from which the liveness bound counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum BoundStart {
    StartOfRun,
    LastFault,
    LastClockStep,
    EndOfRun,
}

impl LivenessChecker {
    /// `recovery` is the maximum time from the end of faults until the cluster serves requests
    /// again.
    pub(super) fn new(scenario: &Scenario, recovery: SimDuration) -> Self {
        let faults_end = find_end_of_faults(scenario);
        let loss = find_loss_probability_after_faults(scenario);
        let endless = find_endless_random_fault(scenario, loss);

        // A link that loses every message is no random fault: the replica behind the link always
        // differs.
        let random_loss = if loss == Probability::ALWAYS {
            scenario.network.max_partial_loss()
        } else {
            loss
        };
        let random_fault = find_endless_random_fault(scenario, random_loss);
        let from = match (&faults_end, endless) {
            (Ok(_), Some(why)) if scenario.liveness.within.is_none() => {
                Err(format!("{why}, and the scenario sets no `liveness.within`"))
            }
            // No operation of the workload begins after the end of faults that real code gets by default.
            (Ok(end), _)
                if scenario.traits.needs_program
                    && scenario.liveness.within.is_some()
                    && *end == scenario.end_of_workload() =>
            {
                find_end_of_scheduled_faults(scenario).map_or(Ok(*end), |own| Ok(own.min(*end)))
            }
            _ => faults_end.clone(),
        };

        let has_faults = has_scheduled_faults(scenario);
        let clients = &scenario.clients;
        let default_bound = recovery + estimate_max_operation_time(scenario, ROUNDS, ROUND_TRIPS);

        // If most elections fail, a `liveness.within` from a preset would cause false violations.
        let within = scenario.liveness.within.filter(|_| default_bound <= DAY);
        let max_attempt_duration = Some(estimate_max_operation_time(
            scenario,
            1,
            ROUND_TRIPS_OF_FIRST_WRITE,
        ));
        let all_operations = ClientWaitState {
            max_attempt_duration,
            ..ClientWaitState::default()
        };

        let bound = within.unwrap_or(default_bound.max(MIN_BOUND));

        LivenessChecker {
            from,
            faults_end: faults_end.and_then(|end| random_fault.map_or(Ok(end), Err)),
            bound,
            default_bound: default_bound.max(MIN_BOUND),
            unsuitable_timeout: if bound > DAY {
                explain_unsuitable_timeout(scenario)
            } else {
                None
            },
            start: if has_faults {
                BoundStart::LastFault
            } else {
                BoundStart::StartOfRun
            },
            has_faults,
            lost_percent: calculate_lost_message_percent(loss),
            checks_each_client: has_faults || scenario.liveness.within.is_some(),
            clients_stop: clients
                .until
                .filter(|_| !clients.reads_back)
                .map(|until| SimTime::ZERO + until),
            workload_end: scenario.end_of_workload(),
            clients: vec![ClientWaitState::default(); clients.clients as usize],
            pending: vec![PendingOperations::default(); clients.clients as usize],
            groups: [
                ClientWaitState::default(),
                ClientWaitState::default(),
                all_operations,
            ],
            late: Default::default(),
            last_write: None,
            is_open_loop: clients.open.is_some(),
            workload: scenario.workload(),
            backlog: 0,
        }
    }

    /// A clock that `clock.poll` steps is a fault like a scheduled step, but its time is known only
    /// after the run.
    pub(super) fn count_clock_steps_as_faults(&mut self, steps_end: SimTime, history: &History) {
        if !self.from.as_ref().is_ok_and(|from| *from < steps_end) {
            return;
        }

        *self = self.restart_bound(steps_end, BoundStart::LastClockStep);
        self.faults_end = self.faults_end.clone().map(|end| end.max(steps_end));
        self.has_faults = true;

        for event in &history.events {
            self.observe(event);
        }
    }

    /// Returns the checker of the extra time. `unanswered` counts the operations of the run without
    /// a response.
    pub(super) fn continue_after_run(
        &self,
        from: SimTime,
        pending: &[&Event],
        unanswered: u64,
    ) -> Self {
        let mut checker = self.restart_bound(from, BoundStart::EndOfRun);
        checker.lost_percent = None;
        checker.clients_stop = None;

        for invocation in pending {
            checker.observe(invocation);
        }
        checker.backlog = unanswered;
        checker
    }

    /// Returns a checker that has observed no operation.
    fn restart_bound(&self, from: SimTime, start: BoundStart) -> Self {
        let mut checker = LivenessChecker {
            from: Ok(from),
            start,
            backlog: 0,
            ..self.clone()
        };
        checker.late = Default::default();
        checker.pending.fill(PendingOperations::default());

        for state in checker.clients.iter_mut().chain(&mut checker.groups) {
            let max_attempt_duration = state.max_attempt_duration;
            *state = ClientWaitState {
                max_attempt_duration,
                ..ClientWaitState::default()
            };
        }

        checker
    }

    #[inline]
    pub(super) fn observe(&mut self, event: &Event) {
        let Some(now) = event.time else { return };
        if self.clients.is_empty() {
            return;
        }

        let is_read = self.is_read(event);
        if event.kind == Kind::Ok && !is_read {
            self.last_write = Some(now);
        }

        let &Ok(from) = &self.from else { return };
        match event.kind {
            Kind::Invoke if now < from => self.backlog += 1,
            Kind::Ok | Kind::Fail if now < from => self.backlog = self.backlog.saturating_sub(1),
            _ => {}
        }

        let client = self.find_client(event);
        let group = if is_read {
            ReadWriteFilter::Reads
        } else {
            ReadWriteFilter::Writes
        };

        if event.kind == Kind::Invoke {
            let group = self.clients[client].is_served.then_some(group);
            self.clients[client].start_operation(now);
            self.groups[ReadWriteFilter::Anything as usize].start_operation(now);

            if let Some(group) = group {
                self.groups[group as usize].start_operation(now);
            }

            let operation = PendingOperation {
                invocation: event.clone(),
                group,
            };
            self.pending[client].insert(operation);
            return;
        }

        let operation = self.pending[client].remove(event.process);
        let operation = operation.as_ref();
        let for_cluster = if self.is_abort(event) {
            Kind::Info
        } else {
            event.kind
        };

        let times = [from, now];
        let anything = LivenessScope::All(ReadWriteFilter::Anything);
        self.end_operation(LivenessScope::Client(client), operation, event.kind, times);
        self.end_operation(LivenessScope::All(group), operation, for_cluster, times);
        self.end_operation(anything, operation, for_cluster, times);
    }

    #[inline(always)]
    fn end_operation(
        &mut self,
        waiter: LivenessScope,
        operation: Option<&PendingOperation>,
        kind: Kind,
        [from, now]: [SimTime; 2],
    ) {
        let own = operation.filter(|operation| operation.belongs_to(waiter));
        let invocation = own.map(|operation| &operation.invocation);
        let bound = self.bound;

        let state = self.get_client_wait_state(waiter);
        if let Some(wait) = state.end_operation(invocation, kind, [from, now], bound) {
            self.record_late_response(waiter, &wait, invocation, [from, now]);
        }
    }

    #[inline]
    pub(super) fn is_read(&self, event: &Event) -> bool {
        self.workload.is_read(&event.f, &event.value)
    }

    #[inline]
    pub(super) fn is_abort(&self, event: &Event) -> bool {
        self.workload.is_abort(event)
    }

    #[cold]
    fn record_late_response(
        &mut self,
        waiter: LivenessScope,
        wait: &ClientWait,
        invocation: Option<&Event>,
        [from, now]: [SimTime; 2],
    ) {
        let index = if let LivenessScope::All(group) = waiter {
            1 + group as usize
        } else {
            0
        };

        if self.late[index].is_none() {
            let stall = wait.create_stall(waiter, invocation.cloned(), from);
            self.late[index] = stall.map(|stall| Stall {
                answered: Some(now),
                ..stall
            });
        }
    }

    /// Client `i` of `n` uses the process numbers `i`, `i + n`, `i + 2n`, …
    #[inline]
    pub(super) fn find_client(&self, event: &Event) -> usize {
        (event.process % self.clients.len() as u64) as usize
    }

    /// Returns the start of the pending operation that `completion` completes.
    pub(super) fn find_invocation_time(&self, completion: &Event) -> Option<SimTime> {
        self.pending[self.find_client(completion)]
            .get(completion.process)?
            .invocation
            .time
    }

    /// Returns true if `client` has started an operation since its last response.
    pub(super) fn is_waiting(&self, client: usize) -> bool {
        self.clients[client].wait.is_some()
    }

    pub(super) fn has_pending_operation(&self) -> bool {
        self.pending
            .iter()
            .any(|operations| operations.iter().next().is_some())
    }

    pub(super) fn bound(&self) -> SimDuration {
        self.bound
    }

    /// Returns the bound that the protocol and the network need, whatever the scenario demands.
    pub(super) fn default_bound(&self) -> SimDuration {
        self.default_bound
    }

    fn find_oldest_pending_operation(&self, waiter: LivenessScope) -> Option<Event> {
        let clients = match waiter {
            LivenessScope::Client(client) => &self.pending[client..=client],
            LivenessScope::All(_) => &self.pending,
        };
        let own = clients
            .iter()
            .flat_map(PendingOperations::iter)
            .filter(|operation| operation.belongs_to(waiter));

        own.map(|operation| &operation.invocation)
            .min_by_key(|event| (event.time, event.process))
            .cloned()
    }

    #[inline(always)]
    fn get_client_wait_state(&mut self, waiter: LivenessScope) -> &mut ClientWaitState {
        match waiter {
            LivenessScope::Client(client) => &mut self.clients[client],
            LivenessScope::All(group) => &mut self.groups[group as usize],
        }
    }

    /// Returns true if every connected client got a response after the faults, and a write
    /// completed after `since`.
    pub(super) fn has_served_all_clients(
        &self,
        since: SimTime,
        is_connected: impl Fn(usize) -> bool,
    ) -> bool {
        let is_served =
            |(client, state): (usize, &ClientWaitState)| state.is_served || !is_connected(client);
        // A workload may have no reads.
        let reads = &self.groups[ReadWriteFilter::Reads as usize];
        self.late.iter().all(Option::is_none)
            && self.last_write.is_some_and(|at| at >= since)
            && reads.wait.as_ref().is_none_or(|wait| wait.since >= since)
            && self.clients.iter().enumerate().all(is_served)
    }

    /// Returns true if the clients were served after the last fault, and until their workload
    /// ended.
    pub(super) fn has_served_workload(&self) -> bool {
        let is_served = |state: &ClientWaitState| state.is_served && state.wait.is_none();
        self.from
            .as_ref()
            .is_ok_and(|from| *from < self.workload_end)
            && self.late.iter().all(Option::is_none)
            && self.clients.iter().all(is_served)
    }

    pub(super) fn is_active(&self, now: SimTime) -> bool {
        self.from.as_ref().is_ok_and(|from| now >= *from)
    }

    /// At the end of the run, every replica must have applied all log entries older than the
    /// returned time.
    pub(super) fn calculate_convergence_deadline(&self, end: SimTime) -> Option<SimTime> {
        let from = *self
            .from
            .as_ref()
            .ok()
            .filter(|from| self.has_faults && end >= **from)?;
        (end.since(from) >= self.bound).then(|| from + (end.since(from) - self.bound))
    }

    /// `None` if faults may go on to the end of the run.
    pub(super) fn find_end_of_faults(&self) -> Option<SimTime> {
        self.faults_end.as_ref().ok().copied()
    }

    pub(super) fn explain_incomplete_convergence(&self, end: SimTime) -> Option<String> {
        match &self.faults_end {
            Err(why) => Some(why.clone()),
            Ok(over) if self.has_faults && *over + CATCH_UP > end => Some(format!(
                "faults may last until {over}, the run ends at {end}, and replicas may take \
                 {CATCH_UP} to catch up"
            )),
            Ok(_) => None,
        }
    }

    pub(super) fn check_liveness(&self, end: SimTime, state: &ClusterState<'_>) -> LivenessVerdict {
        if self.clients.is_empty() {
            return LivenessVerdict::Inconclusive("there are no clients".to_owned());
        }

        let stall = self
            .find_start_of_bound(end, state)
            .and_then(|from| self.find_stall(from, end, state));
        let stall = match stall {
            Ok(Some(stall)) => stall,
            Ok(None) => return LivenessVerdict::Live,
            Err(why) => return LivenessVerdict::Undecided(why),
        };

        let excuse = state
            .inconclusive_reason
            .clone()
            .or_else(|| self.explain_backlog());
        match excuse {
            Some(why) => LivenessVerdict::Excused(why),
            None => LivenessVerdict::Stalled(stall),
        }
    }

    fn explain_backlog(&self) -> Option<String> {
        let has_backlog = self.is_open_loop && self.backlog > MAX_BACKLOG;
        let why = "operations had no response when the faults ended";
        has_backlog.then(|| {
            format!(
                "{} {why}, and the cluster must execute them first",
                self.backlog
            )
        })
    }

    /// The error explains why the waits so far prove nothing.
    fn find_stall(
        &self,
        from: SimTime,
        end: SimTime,
        state: &ClusterState<'_>,
    ) -> Result<Option<Stall>, String> {
        let connected: Vec<bool> = (0..self.clients.len()).map(&state.is_connected).collect();
        // A client that reaches only some nodes may get responses to reads, but not to writes.
        let served_are_connected = self
            .clients
            .iter()
            .zip(&connected)
            .all(|(own, is)| !own.is_served || *is);

        let is_checked = |waiter: LivenessScope| match waiter {
            LivenessScope::Client(_) => self.checks_each_client,
            LivenessScope::All(ReadWriteFilter::Anything) => !connected.contains(&false),
            LivenessScope::All(ReadWriteFilter::Reads | ReadWriteFilter::Writes) => {
                served_are_connected
            }
        };

        // The widest scope describes a stall best.
        let mut widest_first = self.late.iter().rev().flatten();
        if let Some(late) = widest_first.find(|late| is_checked(late.scope)) {
            return Ok(Some(late.clone()));
        }

        let groups = [
            ReadWriteFilter::Anything,
            ReadWriteFilter::Writes,
            ReadWriteFilter::Reads,
        ];
        let clients = (0..self.clients.len())
            .filter(|client| connected[*client])
            .map(LivenessScope::Client);
        let waiters = groups.map(LivenessScope::All).into_iter().chain(clients);
        let mut paused = None;
        let mut unfinished = None;

        for waiter in waiters.filter(|waiter| is_checked(*waiter)) {
            let mut waiting = match waiter {
                LivenessScope::Client(client) => self.clients[client].clone(),
                LivenessScope::All(group) => self.groups[group as usize].clone(),
            };
            waiting.add_waiting_time(from, self.bound, end);

            let Some(wait) = waiting.wait else { continue };

            let operation = self
                .find_oldest_pending_operation(waiter)
                .or(waiting.given_up);
            if let Some(stall) = wait.create_stall(waiter, operation, from) {
                return Ok(Some(stall));
            }

            let open_for = end.since(wait.since.max(from));
            if let LivenessScope::Client(client) = waiter
                && open_for > self.bound
            {
                paused.get_or_insert((client, wait.waited));
            }

            if open_for * 2 > self.bound {
                unfinished.get_or_insert(open_for);
            }
        }

        // If clients pause between operations, a missing response is not always a violation.
        let Some((client, waited)) = paused else {
            // A stall that has not yet exceeded the bound proves neither liveness nor its
            // violation.
            return match unfinished {
                Some(open_for) => Err(format!("a wait of {open_for} was still open at the end")),
                None => Ok(None),
            };
        };

        let story = format!(
            "an operation was pending for only {waited} of the necessary {}",
            self.bound
        );
        Err(format!("client {client} got no response, but {story}"))
    }

    fn find_start_of_bound(
        &self,
        end: SimTime,
        state: &ClusterState<'_>,
    ) -> Result<SimTime, String> {
        let from = self.from.clone()?;
        state.can_complete.clone()?;

        if let Some(stop) = self.clients_stop.filter(|stop| *stop <= from) {
            return Err(format!(
                "clients begin no operation after {stop}, and faults may last until {from}"
            ));
        }

        if end < from {
            return Err(format!(
                "faults may last until {from}, and the run ends at {end}"
            ));
        }

        let left = end.since(from);
        if left >= self.bound {
            return Ok(from);
        }

        let since = if self.has_faults {
            "after the last fault"
        } else {
            "after its start"
        };

        let too_short = || {
            format!(
                "the run ends {left} {since}, and the liveness bound is {}",
                self.bound
            )
        };

        Err(self.explain_missing_bound().unwrap_or_else(too_short))
    }

    pub(super) fn explain_missing_bound(&self) -> Option<String> {
        let why = "a recovery may take more than a day, as when election timeouts are too short \
                   or too similar";
        let setting = self
            .unsuitable_timeout
            .as_ref()
            .map_or(String::new(), |setting| format!(": {setting}"));
        (self.bound > DAY).then(|| format!("{why}{setting}"))
    }

    pub(super) fn describe_last_write(&self, end: SimTime) -> String {
        let Some(at) = self.last_write else {
            return "no write completed".to_owned();
        };
        format!("the last write completed {} before the end", end.since(at))
    }

    pub(super) fn describe_bound(&self) -> LivenessBound {
        let from = self.from.clone().unwrap_or_default();
        let mut premise = match self.start {
            BoundStart::StartOfRun => "the scenario schedules no fault".to_owned(),
            BoundStart::LastFault => format!("all faults ended at {from}"),
            BoundStart::LastClockStep => {
                format!("the steps of clocks (`clock.poll`) ended at {from}")
            }
            BoundStart::EndOfRun => "the run went on past its end without faults".to_owned(),
        };

        if let Some(percent) = self.lost_percent {
            premise += &format!(", with a loss of only {percent} % of the messages");
        }

        let is_in_extra_time = self.start == BoundStart::EndOfRun;
        LivenessBound {
            length: self.bound,
            default_length: self.default_bound,
            premise,
            is_in_extra_time,
            requires_commits: self.workload.has_steps(),
        }
    }
}

/// The pending operations of one client. Most clients have at most one, which needs no map.
#[derive(Clone, Default, Debug)]
struct PendingOperations {
    latest: Option<PendingOperation>,
    earlier_by_process: BTreeMap<u64, PendingOperation>,
}

impl PendingOperations {
    #[inline]
    fn insert(&mut self, operation: PendingOperation) {
        if let Some(earlier) = self.latest.replace(operation) {
            self.earlier_by_process
                .insert(earlier.invocation.process, earlier);
        }
    }

    #[inline]
    fn remove(&mut self, process: u64) -> Option<PendingOperation> {
        let latest = self
            .latest
            .take_if(|latest| latest.invocation.process == process);
        latest.or_else(|| self.earlier_by_process.remove(&process))
    }

    fn get(&self, process: u64) -> Option<&PendingOperation> {
        let latest = self
            .latest
            .as_ref()
            .filter(|latest| latest.invocation.process == process);
        latest.or_else(|| self.earlier_by_process.get(&process))
    }

    fn iter(&self) -> impl Iterator<Item = &PendingOperation> {
        self.earlier_by_process.values().chain(&self.latest)
    }
}

#[derive(Clone, Debug)]
struct PendingOperation {
    invocation: Event,
    /// `None` if the client had no response since the end of faults.
    group: Option<ReadWriteFilter>,
}

impl PendingOperation {
    fn belongs_to(&self, waiter: LivenessScope) -> bool {
        match waiter {
            LivenessScope::Client(_) | LivenessScope::All(ReadWriteFilter::Anything) => true,
            LivenessScope::All(group) => self.group == Some(group),
        }
    }
}

#[derive(Clone, Default, Debug)]
struct ClientWaitState {
    pending: u64,
    given_up: Option<Event>,
    wait: Option<ClientWait>,
    /// `is_served` is true if a response arrived after the end of faults.
    is_served: bool,
    /// Maximum time that clients may wait for a response after the cluster has recovered.
    max_attempt_duration: Option<SimDuration>,
}

#[derive(Clone, Default, Debug)]
struct ClientWait {
    since: SimTime,
    /// At least one operation has been pending since `attempt`.
    attempt: Option<SimTime>,
    /// Total time of finished attempts that waited for a response after the end of faults.
    waited: SimDuration,
    waited_after_recovery: SimDuration,
    /// Time at which the wait became too long.
    limit: Option<SimTime>,
}

impl ClientWait {
    fn new(now: SimTime) -> Self {
        ClientWait {
            since: now,
            attempt: Some(now),
            ..ClientWait::default()
        }
    }

    /// Returns `None` if the wait is not too long.
    fn create_stall(
        &self,
        scope: LivenessScope,
        operation: Option<Event>,
        from: SimTime,
    ) -> Option<Stall> {
        Some(Stall {
            scope,
            operation,
            since: self.since.max(from),
            limit: self.limit?,
            answered: None,
        })
    }
}

impl ClientWaitState {
    #[inline(always)]
    fn start_operation(&mut self, now: SimTime) {
        self.pending += 1;
        self.wait
            .get_or_insert_with(|| ClientWait::new(now))
            .attempt
            .get_or_insert(now);
    }

    /// `invocation` is `None` if `start_operation` did not count the operation. Returns the wait if
    /// the response is late.
    #[inline(always)]
    fn end_operation(
        &mut self,
        invocation: Option<&Event>,
        kind: Kind,
        [from, now]: [SimTime; 2],
        bound: SimDuration,
    ) -> Option<ClientWait> {
        self.pending -= u64::from(invocation.is_some());
        if kind == Kind::Info {
            self.give_up(invocation, [from, now], bound);
            return None;
        }

        if now >= from {
            // A wait within both limits needs no sums, because the response ends it.
            let shortest = self.max_attempt_duration.unwrap_or(bound).min(bound);
            let is_long = |wait: &ClientWait| now.since(wait.since) > shortest;
            if self.wait.as_ref().is_some_and(is_long) {
                self.add_waiting_time(from, bound, now);
            }
            self.is_served = true;
        }

        let late = self
            .wait
            .take_if(|wait| wait.limit.is_some() && invocation.is_some());
        self.wait = (self.pending > 0).then(|| ClientWait::new(now));
        late
    }

    #[cold]
    fn give_up(
        &mut self,
        invocation: Option<&Event>,
        [from, now]: [SimTime; 2],
        bound: SimDuration,
    ) {
        if self.pending == 0 {
            self.add_waiting_time(from, bound, now);
            self.given_up = invocation.cloned().or(self.given_up.take());
        }
    }

    /// Time without a pending operation does not count as waiting time.
    fn add_waiting_time(&mut self, from: SimTime, bound: SimDuration, now: SimTime) {
        let Some(wait) = &mut self.wait else { return };
        let Some(attempt) = wait.attempt.take() else {
            return;
        };

        let max_attempt = self
            .max_attempt_duration
            .unwrap_or(SimDuration::from_ns(u64::MAX));

        // `max_attempt` applies only after the recovery period `bound` has passed.
        let recovery_start = if self.is_served {
            wait.since.max(from)
        } else {
            from
        };
        let recovered = recovery_start + bound;

        for (start, waited, max) in [
            (attempt.max(from), &mut wait.waited, bound),
            (
                attempt.max(recovered),
                &mut wait.waited_after_recovery,
                max_attempt,
            ),
        ] {
            let left = max - *waited;
            if now.since(start) > left {
                wait.limit.get_or_insert(start + left);
            }
            *waited = *waited + now.since(start);
        }
    }
}

const CATCH_UP: SimDuration = SimDuration::from_secs(5);
const MIN_BOUND: SimDuration = SimDuration::from_secs(5);
/// If most elections fail, the calculated liveness bound exceeds a day. Elections fail if the
/// election timeouts are shorter than a round trip, or almost the same on all nodes.
const DAY: SimDuration = SimDuration::from_secs(24 * 3600);
/// A client may have to try every node twice before a node serves its request.
const ROUNDS: u64 = 2;
/// Replicas may have to catch up before an operation completes.
const ROUND_TRIPS: u64 = 20;
/// The first write of a client opens a session. In some protocols, each write has two phases.
const ROUND_TRIPS_OF_FIRST_WRITE: u64 = 5;
/// If more than 5 % of the messages are lost, there is no default liveness bound, and replicas may
/// differ.
const MAX_LOST_PERCENT: f64 = 5.0;

pub(super) fn has_scheduled_faults(scenario: &Scenario) -> bool {
    scenario.liveness.healing.is_some() || !scenario.faults.is_empty()
}

fn find_end_of_faults(scenario: &Scenario) -> Result<SimTime, String> {
    match scenario.liveness.healing {
        Some(healing) => Ok(healing.at),
        None => find_end_of_scheduled_faults(scenario),
    }
}

fn find_end_of_scheduled_faults(scenario: &Scenario) -> Result<SimTime, String> {
    let max_sync = scenario.disk.sync.max_sample();
    let mut end = SimTime::ZERO;
    for fault in &scenario.faults {
        let Some(last_effect) = fault.find_time_of_last_effect(scenario.nodes, max_sync) else {
            return Err(explain_unknown_end(fault));
        };
        end = end.max(last_effect + find_delay_of_timers(fault));
    }

    Ok(end)
}

fn explain_unknown_end(fault: &Fault) -> String {
    let kind = fault.action.kind();
    let when = &fault.when;

    if when.every.is_some() && when.until == SimTime::MAX {
        format!("the `{kind}` fault recurs until the end of the run")
    } else if when.every.is_none() && when.first.is_none() {
        format!(
            "the `{kind}` fault waits for a critical moment, which can come at any time unless \
             `liveness.after` is set"
        )
    } else {
        format!("the `{kind}` fault may go on to the end of the run")
    }
}

/// A clock that is set back delays the pending timers of its node.
fn find_delay_of_timers(fault: &Fault) -> SimDuration {
    match fault.action {
        Action::Clock {
            change: ClockChange::Back(by),
            ..
        } => by,
        _ => SimDuration::ZERO,
    }
}

fn find_endless_random_fault(scenario: &Scenario, loss: Probability) -> Option<String> {
    let lost = calculate_lost_message_percent(loss).filter(|percent| *percent > MAX_LOST_PERCENT);
    let what = if let Some(percent) = lost {
        format!("{percent:.0} % of messages may be lost")
    } else if scenario.network.has_corruption_or_loss_bursts() {
        "messages may be corrupted, or lost in bursts,".to_owned()
    } else if scenario.disk.has_random_faults() {
        "disks may be damaged by chance".to_owned()
    } else {
        return None;
    };

    scenario
        .liveness
        .healing
        .is_none()
        .then(|| format!("{what} to the end of the run"))
}

/// In each round, a client sends its operation to every node once. The node that serves the
/// operation then needs `round_trips` round trips.
fn estimate_max_operation_time(scenario: &Scenario, rounds: u64, round_trips: u64) -> SimDuration {
    // An operation needs at least four messages. The probability that more than `lost_attempts`
    // consecutive attempts fail is at most 1e-6.
    let fails = (4.0 * find_loss_probability_after_faults(scenario).as_f64()).min(0.9);
    let mut lost_attempts = 0;
    let mut chance = fails;
    while chance > 1e-6 {
        chance *= fails;
        lost_attempts += 1;
    }

    let attempts = rounds * u64::from(scenario.nodes) + lost_attempts;
    let retry = scenario.clients.retry.min(scenario.clients.timeout);
    retry * attempts + scenario.estimate_slow_round_trip() * round_trips
}

/// With a short timeout, clients may give up every operation.
pub(super) fn explain_short_client_timeout(scenario: &Scenario) -> Option<String> {
    let max = scenario.estimate_slow_round_trip() * ROUND_TRIPS_OF_FIRST_WRITE;
    let limit = scenario.clients.timeout;
    (limit < max).then(|| {
        format!(
            "clients give up an operation after {limit} (`clients.timeout`), and a write may \
             take {max}"
        )
    })
}

fn calculate_lost_message_percent(loss: Probability) -> Option<f64> {
    // Without rounding, reports could contain a percentage such as 0.30000000000000004.
    (!loss.is_zero()).then(|| (loss.as_f64() * 100_000.0).round() / 1_000.0)
}

/// If the scenario ends all faults, random losses end too.
fn find_loss_probability_after_faults(scenario: &Scenario) -> Probability {
    let heals = scenario.liveness.healing.is_some();
    if heals {
        Probability::NEVER
    } else {
        scenario.network.max_loss_probability()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::check_property;
    use crate::base::keys::{MomentCondition, SettingValue, Settings, Target};
    use crate::check::Verdict;
    use crate::history::{Function, Value};

    fn time_from_secs(secs: u64) -> SimTime {
        SimTime::ZERO + SimDuration::from_secs(secs)
    }

    /// The oracle adds the waiting time before each response, however short the wait is.
    #[test]
    fn response_is_late_exactly_if_its_sums_exceed_a_limit() {
        fn property(steps: Vec<(u8, u8)>, limits: (u8, Option<u8>)) {
            let to_duration = |secs: u8| SimDuration::from_secs(u64::from(secs % 8));
            let from = time_from_secs(6);
            let bound = to_duration(limits.0);
            let invocation = Event {
                process: 0,
                kind: Kind::Invoke,
                f: Function::Read,
                key: None,
                value: Value::Nil,
                time: None,
            };

            let mut state = ClientWaitState {
                max_attempt_duration: limits.1.map(to_duration),
                ..ClientWaitState::default()
            };
            let mut now = SimTime::ZERO;
            for (action, pause) in steps {
                now += to_duration(pause % 4);
                if state.pending == 0 || action % 4 == 0 {
                    state.start_operation(now);
                    continue;
                }

                let mut oracle = state.clone();
                if now >= from {
                    oracle.add_waiting_time(from, bound, now);
                }

                let kind = if action % 4 == 1 {
                    Kind::Info
                } else {
                    Kind::Ok
                };
                let late = state.end_operation(Some(&invocation), kind, [from, now], bound);
                let expected = oracle.wait.filter(|_| kind == Kind::Ok);
                assert_eq!(
                    late.and_then(|wait| wait.limit),
                    expected.and_then(|wait| wait.limit)
                );
            }
        }

        check_property(300, property as fn(_, _));
    }

    #[test]
    fn unknown_end_of_a_fault_has_its_real_reason() {
        let explain = |key, value| {
            let mut table = Settings::default();
            table.insert_setting("isolate", SettingValue::Target(Target::Leader));
            table.insert_setting(
                "for",
                SettingValue::Latency(SimDuration::from_ms(300).into()),
            );
            table.insert_setting(key, value);

            explain_unknown_end(&Fault::from_settings("partition", &table).unwrap())
        };

        assert_eq!(
            explain(
                "when",
                SettingValue::Moment(MomentCondition::new("elected"))
            ),
            "the `partition` fault waits for a critical moment, which can come at any time unless \
             `liveness.after` is set"
        );
        assert_eq!(
            explain(
                "every",
                SettingValue::Latency(SimDuration::from_secs(1).into())
            ),
            "the `partition` fault recurs until the end of the run"
        );
    }

    /// Client 0 has the even process numbers. Faults end at 10 s. Clients must then get responses
    /// within 5 s.
    fn create_liveness_check(events: &[(u64, u64, Kind)]) -> LivenessChecker {
        let mut liveness = LivenessChecker {
            faults_end: Ok(time_from_secs(10)),
            from: Ok(time_from_secs(10)),
            bound: SimDuration::from_secs(5),
            default_bound: SimDuration::from_secs(5),
            unsuitable_timeout: None,
            start: BoundStart::LastFault,
            has_faults: true,
            lost_percent: None,
            checks_each_client: true,
            clients_stop: None,
            workload_end: SimTime::MAX,
            clients: vec![ClientWaitState::default(); 2],
            pending: vec![PendingOperations::default(); 2],
            groups: Default::default(),
            late: Default::default(),
            last_write: None,
            is_open_loop: false,
            workload: Workload::OBJECTS,
            backlog: 0,
        };
        liveness.groups[ReadWriteFilter::Anything as usize].max_attempt_duration =
            Some(SimDuration::from_secs(5));

        for &(secs, process, kind) in events {
            observe(&mut liveness, secs, process, kind, Function::Read);
        }
        liveness
    }

    fn observe(liveness: &mut LivenessChecker, secs: u64, process: u64, kind: Kind, f: Function) {
        let key = None;
        let value = Value::Nil;
        let time = Some(time_from_secs(secs));
        liveness.observe(&Event {
            process,
            kind,
            f,
            key,
            value,
            time,
        });
    }

    fn check_liveness_at(
        liveness: &LivenessChecker,
        end: u64,
        disconnected: &[usize],
    ) -> LivenessVerdict {
        let is_connected = Box::new(|client| !disconnected.contains(&client));
        let state = ClusterState {
            can_complete: Ok(()),
            inconclusive_reason: None,
            is_connected,
        };
        liveness.check_liveness(time_from_secs(end), &state)
    }

    /// Returns the time at which a wait became too long, or `None` if liveness was not judged.
    fn summarize(verdict: LivenessVerdict) -> Option<(Verdict, Option<SimTime>)> {
        match verdict {
            LivenessVerdict::Live => Some((Verdict::Valid, None)),
            LivenessVerdict::Stalled(stall) => Some((Verdict::Invalid, Some(stall.limit))),
            _ => None,
        }
    }

    fn find_liveness_verdict(
        events: &[(u64, u64, Kind)],
        end: u64,
    ) -> Option<(Verdict, Option<SimTime>)> {
        summarize(check_liveness_at(&create_liveness_check(events), end, &[]))
    }

    #[track_caller]
    fn expect_stall(verdict: LivenessVerdict) -> Stall {
        let LivenessVerdict::Stalled(stall) = verdict else {
            panic!("{verdict:?}")
        };
        stall
    }

    #[test]
    fn late_responses_are_allowed_after_a_large_backlog() {
        let check = |operations: u64, is_open_loop: bool| {
            let events: Vec<_> = (0..operations)
                .map(|process| (1, process, Kind::Invoke))
                .collect();
            let liveness = LivenessChecker {
                is_open_loop,
                ..create_liveness_check(&events)
            };
            check_liveness_at(&liveness, 20, &[])
        };

        expect_stall(check(MAX_BACKLOG, true));
        expect_stall(check(MAX_BACKLOG + 1, false));
        assert!(matches!(
            check(MAX_BACKLOG + 1, true),
            LivenessVerdict::Excused(_)
        ));
    }

    #[test]
    fn waiting_longer_than_the_bound_violates_liveness() {
        use Kind::{Fail, Info, Invoke, Ok};
        let valid = Some((Verdict::Valid, None));
        let invalid = |secs| Some((Verdict::Invalid, Some(time_from_secs(secs))));

        // The waiting time of a client counts only from the end of the last fault.
        assert_eq!(
            find_liveness_verdict(
                &[(1, 0, Invoke), (9, 0, Ok), (9, 0, Invoke), (14, 0, Ok)],
                20
            ),
            valid
        );
        assert_eq!(
            find_liveness_verdict(&[(1, 0, Invoke), (16, 0, Ok)], 20),
            invalid(15)
        );
        assert_eq!(find_liveness_verdict(&[(1, 0, Invoke)], 20), invalid(15));
        assert_eq!(find_liveness_verdict(&[(17, 1, Invoke)], 19), valid);
        assert_eq!(
            find_liveness_verdict(&[(17, 1, Invoke)], 22),
            None,
            "the wait may yet exceed the bound"
        );
        assert_eq!(find_liveness_verdict(&[(17, 1, Invoke)], 23), invalid(22));

        // An operation that timed out has no response. A failed operation has a response.
        let gives_up = [
            (11, 0, Invoke),
            (13, 0, Info),
            (13, 2, Invoke),
            (15, 2, Info),
            (15, 4, Invoke),
        ];
        assert_eq!(find_liveness_verdict(&gives_up, 17), invalid(16));
        assert_eq!(
            find_liveness_verdict(&[(11, 0, Invoke), (13, 0, Fail), (14, 0, Invoke)], 16),
            valid
        );

        // Each response restarts the time limit for the other pending operations.
        let several = [
            (11, 0, Invoke),
            (12, 2, Invoke),
            (13, 4, Invoke),
            (15, 2, Ok),
        ];
        assert_eq!(find_liveness_verdict(&several, 17), valid);
        assert_eq!(find_liveness_verdict(&several, 21), invalid(20));
        assert_eq!(
            find_liveness_verdict(
                &[&several[..], &[(19, 0, Info), (19, 4, Fail)]].concat(),
                40
            ),
            valid
        );
        assert_eq!(
            find_liveness_verdict(&[(11, 0, Invoke), (12, 2, Invoke), (15, 0, Info)], 17),
            invalid(16)
        );
        assert_eq!(find_liveness_verdict(&[(1, 0, Invoke)], 14), None);
        assert_eq!(find_liveness_verdict(&[], 15), valid);
    }

    #[test]
    fn think_time_does_not_count_as_waiting() {
        use Kind::{Info, Invoke, Ok};
        let thinks = [
            (10, 0, Invoke),
            (12, 0, Info),
            (19, 2, Invoke),
            (20, 2, Info),
        ];
        let why = "client 0 got no response, but an operation was pending for only 3s of the \
             necessary 5s";

        let verdict = check_liveness_at(&create_liveness_check(&thinks), 20, &[]);
        assert_eq!(verdict, LivenessVerdict::Undecided(why.to_owned()));

        let answered = [&thinks[..], &[(27, 4, Invoke), (29, 4, Ok)]].concat();
        assert_eq!(
            find_liveness_verdict(&answered, 29),
            Some((Verdict::Valid, None))
        );

        let given_up = [&thinks[..], &[(27, 4, Invoke), (30, 4, Info)]].concat();
        assert_eq!(
            find_liveness_verdict(&given_up, 40),
            Some((Verdict::Invalid, Some(time_from_secs(29))))
        );
    }

    #[test]
    fn stall_is_detected_although_clients_pause() {
        use Kind::{Info, Invoke};
        let turns = [
            (11, 0, Invoke),
            (14, 0, Info),
            (20, 1, Invoke),
            (23, 1, Info),
        ];
        let liveness = create_liveness_check(&turns);

        let stall = expect_stall(check_liveness_at(&liveness, 30, &[]));
        assert_eq!(stall.scope, LivenessScope::All(ReadWriteFilter::Anything));
        assert_eq!([stall.since, stall.limit], [11, 22].map(time_from_secs));
        assert_eq!(
            summarize(check_liveness_at(&liveness, 30, &[1])),
            None,
            "client 1 is disconnected"
        );
    }

    #[test]
    fn failed_attempt_after_recovery_violates_liveness() {
        use Kind::{Info, Invoke};
        let tries = [
            (10, 0, Invoke),
            (11, 0, Info),
            (30, 2, Invoke),
            (33, 2, Info),
        ];

        let judge = |attempt| {
            let mut liveness = create_liveness_check(&[]);
            let all_operations = &mut liveness.groups[ReadWriteFilter::Anything as usize];
            all_operations.max_attempt_duration = Some(SimDuration::from_secs(attempt));
            for (secs, process, kind) in tries {
                observe(&mut liveness, secs, process, kind, Function::Read);
            }
            summarize(check_liveness_at(&liveness, 40, &[]))
        };

        assert_eq!(judge(2), Some((Verdict::Invalid, Some(time_from_secs(32)))));
        assert_eq!(judge(4), None);
    }

    #[test]
    fn stalled_writes_violate_liveness_although_reads_complete() {
        use Function::{Read, Write};
        let judge = |write: fn(u64) -> Option<Kind>, disconnected: &[usize]| {
            let mut liveness = create_liveness_check(&[]);
            for secs in 10..30 {
                let process = secs * 4;
                observe(&mut liveness, secs, process + 1, Kind::Invoke, Write);
                if let Some(end) = write(secs) {
                    observe(&mut liveness, secs, process, Kind::Invoke, Write);
                    observe(&mut liveness, secs + 1, process, end, Write);
                }
                observe(&mut liveness, secs + 1, process + 1, Kind::Info, Write);
                observe(&mut liveness, secs + 1, process + 2, Kind::Invoke, Read);
                observe(&mut liveness, secs + 1, process + 2, Kind::Ok, Read);
            }

            check_liveness_at(&liveness, 30, disconnected)
        };

        // The bound for the next successful write starts at 11 s, when client 0 gets its first
        // response.
        let stall = expect_stall(judge(|_| Some(Kind::Info), &[1]));
        assert_eq!(stall.scope, LivenessScope::All(ReadWriteFilter::Writes));
        assert_eq!([stall.since, stall.limit], [11, 16].map(time_from_secs));
        assert_eq!(stall.answered, None);

        let stall = expect_stall(judge(
            |secs| Some(if secs == 20 { Kind::Ok } else { Kind::Info }),
            &[1],
        ));
        assert_eq!(stall.limit, time_from_secs(16));
        assert_eq!(stall.answered, Some(time_from_secs(21)));

        // Client 0 can reach only some of the nodes.
        assert_eq!(judge(|_| Some(Kind::Info), &[0, 1]), LivenessVerdict::Live);

        // Client 0 writes rarely, but its writes complete.
        assert_eq!(
            judge(|secs| (secs % 9 == 0).then_some(Kind::Ok), &[1]),
            LivenessVerdict::Live
        );
    }

    #[test]
    fn disconnected_client_does_not_violate_liveness() {
        let liveness = create_liveness_check(&[(11, 1, Kind::Invoke)]);

        assert_eq!(
            expect_stall(check_liveness_at(&liveness, 30, &[0])).scope,
            LivenessScope::Client(1)
        );
        assert_eq!(
            check_liveness_at(&liveness, 30, &[1]),
            LivenessVerdict::Live
        );
    }

    #[test]
    fn skipped_liveness_check_has_a_reason() {
        let explain = |liveness: &LivenessChecker, end, can_complete: Result<(), String>| {
            let is_connected = Box::new(|_| true);
            let state = ClusterState {
                can_complete,
                inconclusive_reason: None,
                is_connected,
            };

            match liveness.check_liveness(time_from_secs(end), &state) {
                LivenessVerdict::Undecided(why) => why,
                other => panic!("{other:?}"),
            }
        };

        let waits = create_liveness_check(&[(11, 3, Kind::Invoke)]);
        assert_eq!(
            explain(&waits, 30, Err("all nodes have crashed".to_owned())),
            "all nodes have crashed"
        );

        let why = "the run ends 4s after the last fault, and the liveness bound is 5s";
        assert_eq!(explain(&waits, 14, Ok(())), why);
        assert!(explain(&waits, 9, Ok(())).contains("faults may last until 10.000000000s"));

        let endless = LivenessChecker {
            from: Err("faults never end".to_owned()),
            ..waits
        };
        assert_eq!(explain(&endless, 30, Ok(())), "faults never end");
    }
}
