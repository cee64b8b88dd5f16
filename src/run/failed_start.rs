//! Tells a start of real servers that fails in some seeds from one that can never succeed.
//!
//! The first is the result of its seed, and the second is a mistake in the scenario. The same few
//! seeds decide in each command, so the result of a seed does not depend on its sweep or shard.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use super::{Outcome, Watcher};
use crate::base::{Digest, Seed};
use crate::check::Verdict;
use crate::guest::Inspection;
use crate::monitor::PROGRAM_CHECK;
use crate::scenario::Scenario;

/// If two of three starts fail, one of so many succeeds with a chance of 96 %.
const FIRST_SEEDS: u64 = 8;

#[derive(Clone, Copy)]
enum FailedStart {
    /// A server has ended before the cluster was ready. This is a violation.
    OfServer,
    /// A client or a command was refused before the first request. The run has no verdict.
    Refused,
}

/// Leaves a refusal in `outcome` only if none of the first seeds starts. `run` runs `scenario`.
pub(crate) fn judge_failed_start(
    scenario: &Scenario,
    outcome: &mut Outcome,
    run: &dyn Fn(Seed, &mut dyn Watcher) -> Outcome,
    watcher: &mut dyn Watcher,
) {
    /// The fingerprints of the scenarios that have started in this process.
    static STARTED: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());
    let started = || STARTED.lock().unwrap_or_else(PoisonError::into_inner);

    let failure = find_failed_start(outcome).filter(|_| scenario.servers().is_some());
    let Some(failure) = failure else {
        return;
    };

    // A refusal can have a new cause, such as a full disk, so an earlier start proves nothing.
    let fingerprint = scenario.fingerprint().value();
    if matches!(failure, FailedStart::OfServer) && started().contains(&fingerprint) {
        return;
    }

    let mut trial = Trial {
        outer: watcher,
        is_cut: false,
    };
    let mut others = (0..FIRST_SEEDS)
        .map(Seed)
        .filter(|seed| *seed != outcome.seed);
    let can_start = others.any(|seed| {
        let (other, _) = Inspection::default().apply(|| run(seed, &mut trial));
        find_failed_start(&other).is_none()
    });

    if trial.is_cut {
        return;
    }
    if can_start {
        started().insert(fingerprint);
    }

    match failure {
        FailedStart::OfServer if !can_start => refuse_scenario(outcome),
        FailedStart::Refused if can_start => set_refusal(outcome, None),
        FailedStart::OfServer | FailedStart::Refused => {}
    }
}

fn find_failed_start(outcome: &Outcome) -> Option<FailedStart> {
    let program = outcome.program.as_ref()?;
    if program.refusal.is_some() {
        return (program.clients.sent_requests == 0).then_some(FailedStart::Refused);
    }

    let cause = outcome.cause()?;
    ((cause.check, cause.kind) == (PROGRAM_CHECK, "setup")).then_some(FailedStart::OfServer)
}

fn refuse_scenario(outcome: &mut Outcome) {
    let detail = outcome.violation().and_then(|check| check.detail.clone());
    let refusal = format!(
        "{}\nnone of the seeds 0..{FIRST_SEEDS} starts: check the command and its files, or set \
         `restart_after`",
        detail.unwrap_or_default()
    );
    set_refusal(outcome, Some(refusal));

    outcome.verdict = Verdict::Unknown;
    outcome.checks.clear();
    outcome.causes.clear();
}

fn set_refusal(outcome: &mut Outcome, refusal: Option<String>) {
    if let Some(program) = &mut outcome.program {
        program.refusal = refusal;
    }
}

/// Shows nothing of the run of another seed, but lets the user interrupt it.
struct Trial<'a> {
    outer: &'a mut dyn Watcher,
    is_cut: bool,
}

impl Watcher for Trial<'_> {
    fn on_event(&mut self, _: Digest) -> bool {
        self.on_hidden_event()
    }

    fn on_hidden_event(&mut self) -> bool {
        self.is_cut |= !self.outer.on_hidden_event();
        !self.is_cut
    }

    /// The verdict does not matter.
    fn on_check_step(&mut self) -> bool {
        false
    }
}
