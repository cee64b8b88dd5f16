//! Lists what a scenario asks a run to judge, and gives the run the verdict of that [`Ledger`].
//!
//! A check that applies only under a condition, such as `liveness` with a quorum, is no demand. If the
//! condition fails, the check stays in [`Outcome::not_judged`]. If only its judge fails, it is unknown.

use super::outcome::{CheckResult, EVIDENCE, Outcome};
use super::program::REQUESTS;
use crate::base::pluralize;
use crate::check::ledger::{Ledger, LedgerItem, Status};
use crate::check::{ConsistencyPromise, Verdict};
use crate::faults::{Coverage, TrialAccount};
use crate::history::Kind;
use crate::monitor::RETENTION;
use crate::scenario::Scenario;

/// Gives `outcome` its verdict. All its checks must have reported.
pub(super) fn conclude_run(scenario: &Scenario, outcome: &mut Outcome) {
    let mut ledger = outcome.create_ledger();
    for subject in list_demands(scenario, outcome) {
        ledger.demand(subject);
    }

    ledger.report(LedgerItem::Operations, weigh_operations(outcome));

    // The check of requests weighs the writes of programs.
    if outcome.program.is_none() && scenario.clients.clients > 0 && outcome.operations.ok > 0 {
        let [has_tried, has_written] = [Kind::Invoke, Kind::Ok].map(|kind| {
            let (workload, mut events) = (scenario.workload(), outcome.history.events.iter());
            events.any(|event| event.kind == kind && !workload.is_read(&event.f, &event.value))
        });

        outcome.has_only_reads = !has_tried;
        if has_tried && !has_written {
            let status = Status::not_judged("no write has succeeded");
            ledger.report(LedgerItem::Operations, status);
        }
    }
    outcome.settle(&ledger);
}

fn list_demands(scenario: &Scenario, outcome: &Outcome) -> Vec<LedgerItem> {
    let mut demands = vec![LedgerItem::Operations];
    let is_named = scenario.check.levels.is_some();

    // Without reads, the writes that survive can stand in for the default level.
    let has_substitute = outcome.has_only_writes
        && (outcome.status_of(ConsistencyPromise::Durability.find_check_name())).is_some();
    let has_clients = scenario.clients.clients > 0 && !scenario.is_crash_test();

    if is_named || (has_clients && !has_substitute) {
        let levels = scenario.promises.iter();
        demands.extend(levels.map(|level| LedgerItem::Check(level.find_check_name())));
    }

    // A pinned order ends in the middle of the work.
    if scenario.pins.order.is_none() {
        let mut checks = scenario.list_demanded_checks();
        if outcome.lacks_steady_journals && scenario.check.retention.is_none() {
            checks.retain(|name| *name != RETENTION.name);
        }
        demands.extend(checks.into_iter().map(LedgerItem::Check));
        demands.extend(outcome.program.is_some().then_some(LedgerItem::Services));
    }
    demands
}

fn weigh_operations(outcome: &Outcome) -> Status {
    let operations = outcome.operations;

    match (operations.ok, operations.total(), outcome.own_workload) {
        (evidence @ 1.., ..) | (_, 0, Some((_, evidence @ 1..))) => Status::Passed { evidence },
        (_, 0, Some((name, _))) => {
            Status::not_judged(format!("there were no client operations, and no {name}"))
        }
        (_, 0, None) => Status::not_judged("clients started no operation"),
        (_, total, _) => Status::not_judged(format!(
            "0 of {} succeeded",
            pluralize(total, "operation", "operations")
        )),
    }
}

fn weigh_trials(account: &TrialAccount) -> Option<Status> {
    Some(match (account.coverage, &account.unjudged_cut) {
        (Some(_), _) if account.unconfirmed > 0 => Status::not_judged(
            "`check` has failed in one state, but not in a second run: it depends on chance",
        ),
        (Some(Coverage::UntilTime), _) if account.trials == 0 => {
            Status::not_judged("`--for` has left no time for a crash")
        }
        (_, Some(why)) => Status::not_judged(why),
        // A sweep counts the runs that had no time for a trial, or no sync.
        _ if account.trials == 0 => return None,
        _ => Status::Passed {
            evidence: account.trials,
        },
    })
}

impl Outcome {
    /// The trials belong to the seed, and not to its run, so no comparison of two runs may see them.
    pub(crate) fn add_trials(&mut self, account: TrialAccount) {
        self.protocol_counters.extend([
            ("cut_points", account.points),
            ("trial_cuts", account.trials),
            ("trial_cuts_unjudged", account.unjudged),
            ("trial_cuts_unconfirmed", account.unconfirmed),
        ]);
        if let Some(coverage) = account.coverage {
            let has_tried_all = coverage.explain_rest().is_none();
            let counters = [
                ("trial_kills", account.kills),
                ("all_states_tried", has_tried_all.into()),
            ];
            self.protocol_counters.extend(counters);
        }

        if self.verdict == Verdict::Valid {
            let mut ledger = self.create_ledger();
            if let Some(why) = &account.unjudged_promises {
                ledger.report(LedgerItem::Promises, Status::not_judged(why));
            }
            if let Some(status) = weigh_trials(&account) {
                ledger.report(LedgerItem::TrialCuts, status);
            }
            self.settle(&ledger);
        }

        self.trials = Some(Box::new(account));
    }

    /// Follows a check that has reported after the end of the run. The verdict never gets better.
    pub(crate) fn review_verdict(&mut self) {
        let mut ledger = self.create_ledger();
        ledger.report(LedgerItem::Runs, Status::from_verdict(self.verdict));
        self.verdict = ledger.decide_verdict();
    }

    fn create_ledger(&self) -> Ledger {
        let mut ledger = Ledger::default();
        for check in &self.checks {
            let subject = match check.name == REQUESTS.name && self.program.is_some() {
                true => LedgerItem::Services,
                false => LedgerItem::Check(check.name),
            };
            ledger.report(subject, Status::from_verdict(check.verdict));
        }
        ledger
    }

    /// Takes the verdict of `ledger`. If no check explains it, the open subjects become checks.
    fn settle(&mut self, ledger: &Ledger) {
        self.verdict = ledger.decide_verdict();
        if self.checks.iter().any(|one| one.verdict != Verdict::Valid) {
            return;
        }

        for (subject, why) in ledger.list_open_subjects() {
            let name = match subject {
                LedgerItem::Check(name) => name,
                LedgerItem::Services => REQUESTS.name,
                _ => EVIDENCE,
            };
            if self.checks.iter().any(|check| check.name == name) {
                continue;
            }

            let place = self.not_judged.iter().position(|check| check.name == name);
            let check = match (place, why) {
                (Some(place), _) => self.not_judged.remove(place).insist(),
                (None, Some(why)) => CheckResult::unknown(name, why),
                (None, None) => {
                    CheckResult::not_judged(name, "the run has not reached it").insist()
                }
            };
            self.checks.push(check);
        }
    }
}
