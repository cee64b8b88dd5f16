//! Checks the run of a program against Maelstrom's demands, and keeps its figures and logs.

use super::caveats::CaveatKind;
use super::consistency::{expect_valid_history, find_search_steps, search_within_limits};
use super::hang::{LastFaults, explain_hang};
use super::server_recovery::ServerRecovery;
use super::{Cause, CheckResult, LIMITS, LossAccount, Outcome, Watcher};
use crate::base::keys::CheckSpec;
use crate::base::long_text::escape_terminal_controls;
use crate::base::{ClientId, NodeId, Probability, SimDuration, SimTime, pluralize};
use crate::check::workloads::{
    STABLE_LATENCY_QUANTILES, WorkloadChecker, WorkloadReport, WorkloadViolation,
};
use crate::check::{CheckReport, FirstViolation, HistoryModel, ReachedLimit, Verdict};
use crate::guest::NodeLog;
use crate::history::{Completion, Function, HistoryOperation, OutcomeCounts};
use crate::monitor::ASSERTIONS;
use crate::scenario::Scenario;
use crate::workload::{
    AssertionAccount, ClientAccount, DeadServer, HeldOutput, MaelstromConfig, MessageCounts,
    OperationClass, ServerAccount,
};

const WORKLOAD: CheckSpec = CheckSpec {
    name: "workload",
    doc: "The history satisfies the model of its workload, such as `broadcast` in `atropos check`.",
};
pub(crate) const REQUESTS: CheckSpec = CheckSpec {
    name: "requests",
    doc: "Each type of request gets a correct response at least once, and each response has a \
          result that can be checked. No real server refuses its clients or hangs until the end, \
          and within `ready_timeout` after the last fault, the cluster serves and each service is healthy.",
};
const AVAILABILITY: CheckSpec = CheckSpec {
    name: "availability",
    doc: "At least the share `program.availability` of the operations succeeds.",
};

/// Fewer requests can all fail in a correct program, for example before its first election.
const MIN_FAILED_REQUESTS: u64 = 10;
/// A fifth of the compare-and-sets of a written register succeed, so fewer can conflict by chance.
const MIN_CONFLICTS: u64 = 100;
/// The clients of servers expect a value that they have just seen.
const MIN_CONFLICTS_OF_SERVERS: u64 = 20;

/// The figures and logs that only the run of a program has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ProgramReport {
    pub(crate) clients: ClientAccount,
    pub(crate) messages: MessageCounts,
    /// `None` for registers and transactions, which have a level instead.
    pub(crate) workload: Option<WorkloadReport>,
    /// The stderr of each node.
    pub(crate) logs: Vec<NodeLog>,
    /// Only real servers have an account, and programs as their clients.
    servers: Option<ServerAccount>,
    pub(crate) client_logs: Vec<NodeLog>,
    /// False if a violation or a limit has ended the run. A complete run can end before `duration`.
    pub(crate) is_complete: bool,
    /// The reason why a program cannot be simulated. Such a run has ended early, and is not judged.
    pub(crate) refusal: Option<String>,
    /// True if a client program has caused `refusal`, and no limit of its runner.
    pub(super) has_failed_client: bool,
    /// Says which program has reached a limit of the real machine, and so has ended the run.
    reached_limit: Option<String>,
    /// With the name of the program.
    held_output: Option<(HeldOutput, String)>,
    assertions: AssertionAccount,
}

impl ProgramReport {
    pub(crate) const CHECKS: &[CheckSpec] = &[WORKLOAD, REQUESTS, AVAILABILITY];

    /// `messages` lacks the requests that `clients` counts.
    pub(crate) fn new(
        clients: ClientAccount,
        mut messages: MessageCounts,
        logs: Vec<NodeLog>,
        refusal: Option<String>,
    ) -> Self {
        messages.clients += clients.sent_requests;
        ProgramReport {
            clients,
            messages,
            workload: None,
            logs,
            servers: None,
            client_logs: Vec::new(),
            is_complete: false,
            refusal,
            has_failed_client: false,
            reached_limit: None,
            held_output: None,
            assertions: AssertionAccount::default(),
        }
    }

    pub(crate) fn with_held_output(mut self, held_output: Option<(HeldOutput, String)>) -> Self {
        self.held_output = held_output;
        self
    }

    pub(crate) fn with_assertions(mut self, assertions: AssertionAccount) -> Self {
        self.assertions = assertions;
        self
    }

    pub(crate) fn with_failed_client(mut self, has_failed_client: bool) -> Self {
        self.has_failed_client = has_failed_client;
        self
    }

    pub(crate) fn with_reached_limit(mut self, reached_limit: Option<String>) -> Self {
        self.reached_limit = reached_limit;
        self
    }

    /// The load of the machine can decide about this limit, so two runs of a seed can differ.
    pub(crate) fn has_reached_limit(&self) -> bool {
        self.reached_limit.is_some()
    }

    /// Returns the name and the content of a file for each program that has left a log.
    pub(crate) fn list_log_files(&self) -> Vec<(String, String)> {
        let mut files = Vec::new();

        let of_nodes = (0..)
            .map(|node| self.name_log(NodeId(node)))
            .zip(&self.logs);
        let of_clients = (0..).map(|client| format!("c{client}.log"));

        for (name, log) in of_nodes.chain(of_clients.zip(&self.client_logs)) {
            files.extend(log.format_file().map(|text| (name, text)));
        }

        if let Some(servers) = &self.servers {
            for (node, text) in &servers.log_files {
                let name = servers.hosts.name_files(*node);
                files.push((format!("{name}.files.log"), text.clone()));
            }
        }
        files
    }

    pub(crate) fn name_log(&self, node: NodeId) -> String {
        match &self.servers {
            Some(servers) => format!("{}.log", servers.hosts.name_files(node)),
            None => format!("{node}.log"),
        }
    }

    /// Names the log of the first host whose process has failed, or else that clients ask.
    fn name_first_log(&self, scenario: &Scenario) -> String {
        let failed = self.servers.as_ref().and_then(|all| all.first_restart);
        let asked = || scenario.list_asked_nodes().first().copied();
        self.name_log(failed.or_else(asked).unwrap_or_default())
    }

    pub(crate) fn discard_logs(&mut self) {
        self.logs = Vec::new();
        self.client_logs = Vec::new();
        self.clients.errors.clear();

        if let Some(servers) = &mut self.servers {
            servers.log_files = Vec::new();
        }
    }

    /// The messages of servers are segments, which include the requests.
    pub(crate) fn with_servers(
        mut self,
        account: ServerAccount,
        client_logs: Vec<NodeLog>,
    ) -> Self {
        self.messages.clients -= self.clients.sent_requests;
        self.servers = Some(account);
        self.client_logs = client_logs;
        self
    }

    /// Returns the operations as reads and writes. A conflict counts as a success.
    pub(super) fn classify(&self, operations: &[HistoryOperation]) -> Vec<HistoryOperation> {
        let mut classified = Vec::with_capacity(operations.len());

        for (operation, class) in operations.iter().zip(&self.clients.classes) {
            let (f, outcome) = match class {
                Some(OperationClass::Read) => (Function::Read, operation.outcome),
                Some(OperationClass::Write) => (Function::Write, operation.outcome),
                Some(OperationClass::Conflict) => (Function::Write, Completion::Ok),
                None => continue,
            };
            classified.push(HistoryOperation {
                f,
                outcome,
                ..operation.clone()
            });
        }

        classified
    }

    /// Adds the checks and the report to `outcome`.
    pub(super) fn judge(
        mut self,
        scenario: &Scenario,
        is_complete: bool,
        last_faults: LastFaults,
        watcher: &mut dyn Watcher,
        outcome: &mut Outcome,
    ) {
        if let Some(refusal) = &self.refusal {
            outcome.causes.clear();
            outcome.checks =
                vec![outcome.record_report(REQUESTS.name, CheckReport::unknown(refusal.clone()))];

            // Otherwise a sweep would only count the run as `unknown`.
            if self.has_failed_client {
                let text = "a client program has failed, so the servers were not judged";
                let caveats = &mut outcome.caveats;
                caveats.add_about_programs(scenario, (CaveatKind::FailedClient, text.to_owned()));
            }

            outcome.program = Some(Box::new(self));
            return;
        }

        let is_cut = self.has_reached_limit() || self.assertions.failure.is_some();
        let is_complete = is_complete && !is_cut;
        self.is_complete = is_complete;
        if let Some(detail) = self.reached_limit.clone() {
            outcome.causes.push(Cause::new(LIMITS, "servers"));
            outcome.checks.push(CheckResult {
                name: LIMITS,
                verdict: Verdict::Unknown,
                detail: Some(detail),
                at: None,
            });
        }

        let config = MaelstromConfig::read(&scenario.protocol_settings);
        let mut reports = Vec::new();

        // Malformed responses explain an empty history better than the check of the workload does.
        if let Some(report) = self.report_garbage(outcome) {
            reports.push((REQUESTS, report));
        } else if is_complete {
            let waits = &outcome.unanswered_periods;
            let hang = explain_hang(waits, last_faults, scenario.duration);
            let report = self.judge_recovery(scenario, last_faults, outcome);
            reports.push((
                REQUESTS,
                report.unwrap_or_else(|| self.check_requests(scenario, hang)),
            ));
        }

        if let HistoryModel::Workload(checker) = config.workload.model()
            && !self.has_only_servers(scenario)
        {
            let report = self.check_history(checker, scenario, watcher, outcome);
            reports.push((WORKLOAD, report));
        }

        if is_complete && let Some(min) = config.availability {
            reports.push((AVAILABILITY, check_availability(min, outcome.operations)));
        }

        for (check, report) in reports {
            let result = outcome.record_report(check.name, report);
            outcome.checks.push(result);
        }

        self.explain_held_output(outcome);
        self.withhold_verdict_of_assertions(outcome);

        for warning in self.list_warnings() {
            outcome.caveats.add_about_programs(scenario, warning);
        }

        if let Some(servers) = &self.servers {
            let caveats = &mut outcome.caveats;
            caveats.add_faults_cut_short(scenario);

            // The disks of the engine have seen only the syncs.
            outcome.counters.writes_lost = servers.writes_lost;
            outcome.counters.writes_torn = servers.writes_torn;
            outcome.losses = outcome.losses.or_else(|| self.count_losses());
        }

        outcome.protocol_counters = self.list_counters(outcome.operations);
        outcome.program = Some(Box::new(self));
    }

    /// A late answer can fail any check. If none has failed, `requests` gets the remark.
    fn explain_held_output(&self, outcome: &mut Outcome) {
        let Some((evidence, program)) = &self.held_output else {
            return;
        };

        let checks = &mut outcome.checks;
        let find = |verdict| checks.iter().position(|check| check.verdict == verdict);
        let place = find(Verdict::Invalid)
            .or_else(|| find(Verdict::Unknown))
            .or_else(|| checks.iter().position(|check| check.name == REQUESTS.name));

        if let Some(place) = place {
            let detail = &mut checks[place].detail;
            *detail = Some(match detail {
                Some(text) => format!("{text}; {program} {evidence}"),
                None => format!("{program} {evidence}"),
            });
        }
    }

    /// A line that cannot be read may hide a failure.
    fn withhold_verdict_of_assertions(&self, outcome: &mut Outcome) {
        let mut valid = (outcome.checks.iter_mut()).filter(|check| check.verdict == Verdict::Valid);

        if let Some(why) = &self.assertions.unreadable
            && let Some(check) = valid.find(|check| check.name == ASSERTIONS.name)
        {
            check.verdict = Verdict::Unknown;
            check.detail = Some(why.clone());
        }
    }

    fn count_losses(&self) -> Option<LossAccount> {
        let report = self.workload.as_ref()?;

        Some(LossAccount {
            acknowledged: report.count("acknowledged")?,
            lost: report.lost_acknowledged()? - report.set_losses.on_other_nodes,
            dirty_reads: report.set_losses.dirty_reads,
            is_exact: false,
        })
    }

    fn list_warnings(&self) -> Vec<(CaveatKind, String)> {
        let mut warnings = Vec::new();

        // A correct program can show the weaker kinds of evidence during a fault.
        if let Some((evidence @ HeldOutput::Seen, program)) = &self.held_output {
            warnings.push((CaveatKind::MissingFlush, format!("{program} {evidence}")));
        }

        let Some(servers) = &self.servers else {
            return warnings;
        };

        if let Some(cut) = servers.unreached_cut.filter(|_| self.is_complete) {
            let text = format!(
                "the run never reaches `{cut}`: the seed is from another scenario or other programs"
            );
            warnings.push((CaveatKind::UnreachedCut, text));
        }

        if let Some(text) = &servers.failed_shutdown {
            warnings.push((CaveatKind::FailedShutdown, text.clone()));
        }

        let banner = servers.banner.as_ref().filter(|_| !servers.was_ready());
        if let Some(line) = servers.stray_line.as_ref().or(banner) {
            let text = format!(
                "the client program has printed `{line}`, which is no answer: expected one object \
                 in JSON; print everything else to stderr"
            );
            warnings.push((CaveatKind::StrayOutput, text));
        }

        for feature in &servers.unsupported_features {
            let text = format!(
                "`{feature}` had no effect: the client program has not named it in `supports`"
            );
            warnings.push((CaveatKind::UnsupportedFeature, text));
        }

        if let Some(marked) = &self.clients.warnings {
            let first = &marked.example;
            let count = pluralize(marked.count, "operation", "operations");
            let text = format!("the client program has left {count} without a result: {first}");
            warnings.push((CaveatKind::ClientWarning, text));
        }

        if let Some(name) = servers.unawaited_script {
            let text = format!(
                "the process of `{name}` has ended, but `depends_on` waits only for its start: \
                 put the command of a job into `form`"
            );
            warnings.push((CaveatKind::UnawaitedScript, text));
        }

        if let Some(node) = servers.first_restart {
            let count = pluralize(servers.process_restarts, "time", "times");
            let log = self.name_log(node);
            let text = format!("a process has failed and was started again {count}: see {log}");
            warnings.push((CaveatKind::RestartedProcess, text));
        }
        warnings
    }

    /// Sweeps and comparisons summarize these figures.
    fn list_counters(&self, operations: OutcomeCounts) -> Vec<(&'static str, u64)> {
        let servers = self.messages.servers;
        let malformed = self
            .clients
            .requests
            .values()
            .map(|one| one.malformed)
            .sum();
        let lost = self
            .workload
            .as_ref()
            .and_then(WorkloadReport::lost_acknowledged);
        let in_ms =
            |quantile| Some(self.workload.as_ref()?.stable_latency(quantile)?.as_ns() / 1_000_000);

        let of_hosts = self.servers.as_ref();
        let counters = [
            ("server_messages", Some(servers)),
            (
                "server_messages_per_100_operations",
                (100 * servers).checked_div(operations.total()),
            ),
            ("median_stable_latency_ms", in_ms(0.5)),
            ("max_stable_latency_ms", in_ms(1.0)),
            ("lost_acknowledged", lost),
            ("malformed_responses", Some(malformed)),
            (
                "process_restarts",
                of_hosts.map(|hosts| hosts.process_restarts),
            ),
            (
                "ready_after_ms",
                of_hosts.and_then(|hosts| Some(hosts.ready_after?.as_ns() / 1_000_000)),
            ),
        ];

        let requirements = self.assertions.requirements.iter();
        counters
            .into_iter()
            .filter_map(|(name, count)| Some((name, count?)))
            .chain(requirements.map(|(one, count)| (one.name_counter(), *count)))
            .collect()
    }

    fn report_garbage(&self, outcome: &Outcome) -> Option<CheckReport> {
        let garbage = self.clients.garbage.as_ref()?;
        let operation = &outcome.paired_operations.as_ref()?[garbage.operation];

        let count = pluralize(garbage.count, "response has", "responses have");
        let detail = format!("{count} garbage as a result; {}", garbage.example);
        Some(CheckReport::invalid(FirstViolation {
            event: operation.returned,
            ..FirstViolation::new("garbage", detail)
        }))
    }

    /// An omitted response may hide a violation.
    fn check_omissions(&self) -> CheckReport {
        if let Some(unreadable) = &self.clients.unreadable {
            let count = pluralize(unreadable.count, "response", "responses");
            let detail = format!("{count} could not be checked; {}", unreadable.example);
            return CheckReport::unknown(detail);
        }

        // A history does not say why an operation failed, so no check judges a conflict.
        let min = match self.servers {
            Some(_) => MIN_CONFLICTS_OF_SERVERS,
            None => MIN_CONFLICTS,
        };
        let mut requests = self.clients.requests.iter();
        match requests.find(|(_, counts)| counts.ok == 0 && counts.conflicts >= min) {
            Some((request, counts)) => CheckReport::unknown(format!(
                "0 of {} `{request}` succeeded: {} reported a conflict",
                counts.total(),
                counts.conflicts
            )),
            // A transaction that only reads is the same type of request.
            None if self.clients.has_written == Some(false) && !self.is_after_cut() => {
                CheckReport::unknown("no write has succeeded")
            }
            None => CheckReport::valid(),
        }
    }

    fn is_after_cut(&self) -> bool {
        (self.servers.as_ref()).is_some_and(|all| all.end_of_recovery.is_some())
    }

    /// Returns what the clients of servers have failed to try. Their history then proves too little.
    fn explain_missing_requests(&self, scenario: &Scenario) -> Option<String> {
        let servers = self.servers.as_ref()?;
        let ready = &servers.ready_clients;
        let clients = scenario.clients.clients;

        if let Some((node, step)) = servers.open_steps.first_key_value() {
            return Some(format!(
                "the command {step} has not succeeded within `ready_timeout`: see {}{}",
                self.name_log(*node),
                servers.quote_last_exit(Some(*node)),
            ));
        }
        if let Some(key) = servers.open_command {
            return Some(format!(
                "`{key}` has not ended within the simulated `duration` of {}: see n0.log",
                scenario.duration
            ));
        }
        if clients == 0 {
            return None;
        }
        if ready.is_empty() {
            return Some(format!(
                "no client has answered `init`, so the cluster was never ready: see {} and c0.log; \
                 a server must listen on `0.0.0.0` or `{{{{ address }}}}`, and a client must flush \
                 its output{}",
                self.name_first_log(scenario),
                servers.quote_last_exit(servers.first_restart),
            ));
        }
        if let Some(first) = (0..clients).find(|client| !ready.contains(&ClientId(*client))) {
            let count = clients as usize - ready.len();
            return Some(format!(
                "{count} of {clients} clients never answered `init`: see c{first}.log"
            ));
        }

        let mut classes = self.clients.classes.iter().flatten();
        let has_only_reads = classes.all(|class| *class == OperationClass::Read);
        let text =
            "no client has sent a write: raise `duration`, `clients.until` or `clients.count`";
        has_only_reads.then(|| text.to_owned())
    }

    fn has_only_servers(&self, scenario: &Scenario) -> bool {
        self.servers.is_some() && scenario.clients.clients == 0
    }

    fn judge_recovery(
        &self,
        scenario: &Scenario,
        last_faults: LastFaults,
        outcome: &Outcome,
    ) -> Option<CheckReport> {
        // The end of a process says more than the silence that follows it.
        let dead = self.report_dead_server();
        if dead
            .as_ref()
            .is_some_and(|one| one.verdict == Verdict::Invalid)
            && self.servers.as_ref()?.end_of_recovery.is_none()
        {
            return dead;
        }

        let recovery = ServerRecovery {
            scenario,
            servers: self.servers.as_ref()?,
            clients: &self.clients,
            last_faults,
            outcome,
        };
        recovery.judge()
    }

    #[cfg_attr(not(feature = "servers"), expect(dead_code))]
    pub(crate) fn has_damaged_disk(&self) -> bool {
        self.servers
            .as_ref()
            .is_some_and(|all| all.has_damaged_disk)
    }

    /// Without the end of a process, the server may only be slow, or wait for its peers.
    fn report_dead_server(&self) -> Option<CheckReport> {
        let servers = self.servers.as_ref()?;
        let dead = &servers.dead_servers;
        let &DeadServer {
            node,
            port,
            first_refusal,
            unasked_end,
        } = dead.iter().min_by_key(|one| one.unasked_end.is_none())?;

        let format = |time: SimTime| time.since(SimTime::ZERO);
        let refusals = format!(
            "{} has refused clients on the port {port} from {} to the end: see {}",
            servers.hosts.label(node),
            format(first_refusal),
            self.name_log(node)
        );

        Some(match unasked_end {
            Some(end) => CheckReport::invalid(FirstViolation::new(
                "server-ended",
                format!(
                    "a server has ended unasked at {}, so {refusals}",
                    format(end)
                ),
            )),
            None => {
                CheckReport::unknown(format!("{refusals}; if it starts slowly, raise `duration`"))
            }
        })
    }

    fn check_requests(&self, scenario: &Scenario, hang: Option<String>) -> CheckReport {
        if let Some(report) = self.report_dead_server() {
            return report;
        }
        if let Some(detail) = self.explain_missing_requests(scenario) {
            return CheckReport::unknown(detail);
        }

        let requests = self.clients.requests.iter();
        let failed = requests.filter(|(_, counts)| counts.ok + counts.conflicts == 0);
        let Some((request, counts)) = failed.max_by_key(|(_, counts)| counts.total()) else {
            // Maelstrom accepts a node that stops answering. With `within`, `liveness` decides.
            let judges_hang = self.servers.is_some() && scenario.liveness.within.is_none();
            let omissions = self.check_omissions();

            // Unreadable responses look like an outage too.
            let hang = hang.filter(|_| judges_hang && omissions.verdict == Verdict::Valid);
            return hang.map_or(omissions, CheckReport::unknown);
        };

        let cause = match (&counts.example, self.clients.responses_without_id) {
            (Some(example), _) => example.clone(),
            (None, 0) => "no response came in time".to_owned(),
            (None, count) => format!(
                "{} `in_reply_to`",
                pluralize(count, "response lacks", "responses lack")
            ),
        };
        let detail = format!("0 of {} `{request}` succeeded: {cause}", counts.total());

        let is_proven = counts.total() >= MIN_FAILED_REQUESTS || counts.malformed > 0;

        // A real server may refuse requests during a fault, and its client is the user's own program.
        if is_proven && self.servers.is_none() {
            CheckReport::invalid(FirstViolation::new(request, detail))
        } else {
            CheckReport::unknown(detail)
        }
    }

    /// Without a final read of each node, one of them may lack data unnoticed.
    fn explain_missing_final_read(&self, scenario: &Scenario) -> Option<String> {
        let asked = scenario.list_asked_nodes().into_iter();
        let mut asked = asked.take(scenario.clients.clients as usize);
        let unread = asked.find(|node| !self.clients.finally_read.contains(node))?;

        let name = scenario.name_hosts().label(unread);
        Some(format!("no final read of {name} succeeded"))
    }

    fn check_history(
        &mut self,
        checker: &WorkloadChecker,
        scenario: &Scenario,
        watcher: &mut dyn Watcher,
        outcome: &Outcome,
    ) -> CheckReport {
        let max_steps = find_search_steps(scenario);
        let checked = search_within_limits(watcher, |limits| {
            checker.check_history(&outcome.history, max_steps, limits)
        });
        let mut report = expect_valid_history(checked);
        if self.servers.is_some() {
            report.excuse_missing_echoes();
        }

        let has_missing_data = report.violations.iter().any(|one| one.is_eventual);
        let may_keep_faults = scenario
            .liveness
            .healing
            .is_some_and(|end| !end.core.is_zero());
        let no_recovery = if !self.is_complete {
            Some("the run ended early")
        } else if has_missing_data && may_keep_faults {
            Some("data is missing, but `liveness.core` may have kept nodes from recovering")
        } else {
            None
        };

        // The nodes might still have converged.
        if no_recovery.is_some() {
            report.violations.retain(|one| !one.is_eventual);
            report.counts.clear();
            report.stable_latencies.clear();
        }

        let excuse = match no_recovery {
            None if checker.needs_final_reads => self.explain_missing_final_read(scenario),
            why => why.map(str::to_owned),
        };

        let mut summary = report.to_check_report(ReachedLimit::suggest_key);
        if let Some(violation) = &mut summary.violation {
            // A run reports the kind as the cause.
            violation.title = None;

            if let Some(output) = self
                .servers
                .as_ref()
                .and_then(|all| all.failed_test.as_ref())
            {
                violation.message += output;
            }
        } else if let Some(excuse) = excuse {
            summary = CheckReport::unknown(excuse);
        }

        // A driver that cannot read the server's answers can be the only sign of damaged data.
        if summary.verdict == Verdict::Unknown
            && self.servers.is_some()
            && let Some(note) = &mut summary.note
            && let Some((_, last)) = self.clients.errors.last_key_value()
        {
            let equal = self.clients.errors.values().filter(|text| *text == last);
            let times = pluralize(equal.count(), "time", "times");
            *note += &format!(
                "; the last error of a client: {} ({times})",
                escape_terminal_controls(last)
            );
        }

        report.verdict = summary.verdict;
        self.workload = Some(report);
        summary
    }

    /// The quantiles that Maelstrom reports, with their latencies. The list is empty unless the
    /// workload is a set.
    pub(crate) fn list_stable_latencies(&self) -> Vec<(f64, SimDuration)> {
        let find = |quantile| Some((quantile, self.workload.as_ref()?.stable_latency(quantile)?));
        STABLE_LATENCY_QUANTILES
            .into_iter()
            .filter_map(find)
            .collect()
    }
}

impl Outcome {
    /// Returns the details of [`Self::violation`], if it is that of a program's workload.
    pub(crate) fn find_workload_violation(&self) -> Option<&WorkloadViolation> {
        let report = self.program.as_ref()?.workload.as_ref()?;
        let is_first = self.violation()?.name == WORKLOAD.name;
        report.violations.first().filter(|_| is_first)
    }
}

fn check_availability(min: Probability, operations: OutcomeCounts) -> CheckReport {
    let total = operations.total();
    if total == 0 {
        return CheckReport::unknown("clients started no operation");
    }

    let share = operations.ok as f64 / total as f64;
    if share >= min.as_f64() {
        return CheckReport::valid();
    }

    let detail = format!(
        "{} of {} succeeded; expected a share of at least {}",
        operations.ok,
        pluralize(total, "operation", "operations"),
        min.as_f64()
    );
    CheckReport::invalid(FirstViolation::new(AVAILABILITY.name, detail))
}
