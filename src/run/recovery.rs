//! Judges at the end of a run whether the cluster has recovered: the checks
//! `convergence-after-heal` and `liveness`.

use super::cause::Cause;
use super::erased::ErasedMonitor;
use super::execution::Execution;
use super::liveness::{
    ClusterState, LivenessChecker, LivenessVerdict, explain_short_client_timeout,
};
use super::outcome::{CheckResult, LIVENESS};
use crate::base::{ClientId, NodeId, SimDuration, SimTime};
use crate::check::Verdict;
use crate::engine::ClusterView;
use crate::monitor::CONVERGENCE;
use crate::scenario::Scenario;

/// The longest time that a node needed to handle its waiting requests.
pub(super) type Backlog = Option<(SimDuration, NodeId)>;

#[derive(Default)]
pub(super) struct RecoveryResults {
    pub(super) judged: Vec<CheckResult>,
    pub(super) not_judged: Vec<CheckResult>,
    pub(super) causes: Vec<Cause>,
    /// True if `liveness` is not judged, but could be judged if the run went on without faults.
    pub(super) needs_extra_time: bool,
}

/// The cluster at the time of a check.
pub(super) struct Cluster<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) world: &'a dyn ClusterView,
    /// True if a node has led during the run.
    pub(super) had_leader: bool,
    monitor: Box<dyn ErasedMonitor + 'a>,
    pub(super) quorum: usize,
    backlog: Backlog,
}

impl<'a> Cluster<'a> {
    pub(super) fn new(
        scenario: &'a Scenario,
        execution: &'a dyn Execution,
        quorum: usize,
        backlog: Backlog,
    ) -> Self {
        let monitor = execution.monitor();
        Cluster {
            scenario,
            world: execution.world().view(),
            had_leader: monitor.leader_terms() > 0,
            monitor,
            quorum,
            backlog,
        }
    }

    pub(super) fn check_recovery(
        &self,
        liveness: &LivenessChecker,
        end: SimTime,
    ) -> RecoveryResults {
        let mut results = RecoveryResults::default();

        if let Some(since) = liveness.calculate_convergence_deadline(end) {
            self.check_convergence(since, &mut results);
        }

        let state = self.inspect();
        let verdict = liveness.check_liveness(end, &state);

        // After `liveness.after`, no fault is left whose end could bring back a quorum.
        let stays_unavailable =
            state.can_complete.is_err() && self.scenario.liveness.healing.is_some();
        results.needs_extra_time =
            matches!(verdict, LivenessVerdict::Undecided(_)) && !stays_unavailable;
        self.report_liveness(
            verdict,
            liveness,
            &liveness.describe_last_write(end),
            &mut results,
        );

        results
    }

    /// A check that is not judged names `last_write`, so that a reader can still notice a stall.
    pub(super) fn report_liveness(
        &self,
        verdict: LivenessVerdict,
        liveness: &LivenessChecker,
        last_write: &str,
        results: &mut RecoveryResults,
    ) {
        match verdict {
            LivenessVerdict::Live => results.judged.push(create_passed_check(LIVENESS)),
            LivenessVerdict::Stalled(stall) => {
                let bound = liveness.describe_bound();
                let (check, cause) =
                    stall.explain(&bound, self.scenario, self.world, self.had_leader);
                results.judged.push(check);
                results.causes.push(cause);
            }
            LivenessVerdict::Excused(why) if self.scenario.liveness.has_own_limit() => {
                let verdict = LivenessVerdict::Unfinished(why);
                self.report_liveness(verdict, liveness, last_write, results);
            }
            LivenessVerdict::Undecided(why)
            | LivenessVerdict::Inconclusive(why)
            | LivenessVerdict::Excused(why) => {
                let why = format!("{why}; {last_write}");
                results
                    .not_judged
                    .push(CheckResult::not_judged(LIVENESS, &why));
            }
            LivenessVerdict::Unfinished(why) => {
                let why = format!("{why}; {last_write}");
                results
                    .judged
                    .push(CheckResult::not_judged(LIVENESS, &why).insist());
            }
        }
    }

    pub(super) fn inspect(&self) -> ClusterState<'_> {
        let can_complete = self.world.check_availability_of_quorums(self.quorum);
        let is_connected = |client| {
            self.world
                .can_client_reach_quorums(ClientId(client as u32), self.quorum)
        };

        ClusterState {
            can_complete: can_complete.and_then(|()| self.check_nodes_that_clients_ask()),
            inconclusive_reason: explain_short_client_timeout(self.scenario)
                .or(self.explain_overload()),
            is_connected: Box::new(is_connected),
        }
    }

    /// Every node must have applied the entries that are older than `since`.
    fn check_convergence(&self, since: SimTime, results: &mut RecoveryResults) {
        let is_available = self
            .world
            .check_availability_of_quorums(self.quorum)
            .is_ok();
        if !is_available || self.explain_overload().is_some() {
            return;
        }

        let connected = self.world.find_nodes_connected_to_leader();
        let Some(result) = self.monitor.convergence(since, &connected) else {
            return;
        };

        let (kind, detail) = match result {
            _ if connected.is_empty() => (
                "no-leader",
                "there is no leader, although enough nodes are available and connected".to_owned(),
            ),
            Err(detail) => ("not-caught-up", detail),
            Ok(()) => return results.judged.push(create_passed_check(CONVERGENCE.name)),
        };

        let name = CONVERGENCE.name;
        results.judged.push(CheckResult {
            name,
            verdict: Verdict::Invalid,
            detail: Some(detail),
            at: None,
        });

        let subject = self
            .monitor
            .find_stuck_subject(since)
            .filter(|_| !connected.is_empty());
        let cause = Cause::new(name, kind).with_nodes(connected);
        results.causes.push(cause.with_subject(subject));
    }

    /// A client with a short timeout gives up before it asks a second node.
    fn check_nodes_that_clients_ask(&self) -> Result<(), String> {
        let clients = &self.scenario.clients;
        if clients.retry < clients.timeout {
            return Ok(());
        }

        let reason =
            "clients send each operation to one node only, because `retry` is not below `timeout`";
        self.world
            .check_availability_of_all_nodes()
            .map_err(|why| format!("{reason}, and need {why}"))
    }

    fn explain_overload(&self) -> Option<String> {
        let clients = &self.scenario.clients;
        let (backlog, node) = self.backlog.max(self.world.find_longest_inbox())?;

        // Clients send a request again after a long wait, and these retries increase the backlog.
        let is_overload = backlog > clients.retry.min(clients.timeout);
        is_overload.then(|| {
            format!(
                "the cluster is overloaded: {node} needed {backlog} to handle its waiting requests"
            )
        })
    }
}

pub(super) fn create_passed_check(name: &'static str) -> CheckResult {
    CheckResult {
        name,
        verdict: Verdict::Valid,
        detail: None,
        at: None,
    }
}
