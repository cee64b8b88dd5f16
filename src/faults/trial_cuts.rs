//! Asks a run of real servers to try the power cuts that it has passed, and confirms those that fail.
//!
//! A *trial* starts the servers on a copy of their disks, which is cheap. Its failure is only a
//! suspicion. The verdict comes from a second run, whose seed names the cut. That is a run like any
//! other, so it replays and has a timeline. The choice of the trials depends on nothing but the seed.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::{Complaint, Digest, ForkedSeed, Survivors, TrialCut, pluralize};

thread_local! {
    static ORDER: RefCell<Option<TrialOrder>> = const { RefCell::new(None) };
    static ACCOUNT: RefCell<Option<TrialAccount>> = const { RefCell::new(None) };
}

/// Precedes each trial. If it returns false, the trials end.
pub(crate) type TrialListener = Arc<dyn Fn(&TrialAccount) -> bool + Send + Sync>;

#[derive(Clone)]
pub(crate) struct TrialOrder {
    /// Replaces the key `servers.trial_cuts`.
    pub(crate) max_trials: Option<u64>,
    /// The trials end after so many failures.
    pub(crate) max_suspects: usize,
    /// If set, a run that fails by itself has trials too.
    pub(crate) focus: Option<TrialFocus>,
    pub(crate) listener: Option<TrialListener>,
    /// For the trials of a crash test. At least 1.
    pub(crate) threads: usize,
}

/// A known failure, which the trials look for in a similar run.
#[derive(Clone, Debug)]
pub(crate) struct TrialFocus {
    /// Failures of another kind, or with another complaint, do not count.
    pub(crate) failure_kind: String,
    pub(crate) complaint: Complaint,
    /// Similar states come first. The list is empty if the failure had no trial cut.
    pub(crate) cuts: Vec<(CrashKind, Survivors)>,
}

/// The unsynced files and names of a host, without digits, and with a mark for those that an
/// acknowledgement has followed. Each number is the hash of a text.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub(crate) struct CrashKind {
    /// The number of trial cuts before it.
    pub(crate) depth: usize,
    /// The file whose sync is about to end.
    pub(crate) synced: u64,
    /// The mark is 1 after an acknowledgement, and 2 after a whole acknowledged write.
    pub(crate) parts: BTreeSet<(u64, u8)>,
    /// True if another host has missed many writes.
    pub(crate) is_ahead: bool,
}

/// The trials of one seed, or of many.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub(crate) struct TrialAccount {
    pub(crate) points: u64,
    /// Includes the kills.
    pub(crate) trials: u64,
    pub(crate) kills: u64,
    /// The trials that a failed client or a limit has left without a verdict.
    pub(crate) unjudged: u64,
    /// The failed trials whose second run has passed.
    pub(crate) unconfirmed: u64,
    /// The hash of each kind of state.
    pub(crate) passed_kinds: BTreeSet<u64>,
    pub(crate) tried_kinds: BTreeSet<u64>,
    /// Only a crash test has it.
    #[serde(skip)]
    pub(crate) coverage: Option<Coverage>,
    /// Says why the first trial without a verdict has none.
    #[serde(skip)]
    pub(crate) unjudged_cut: Option<String>,
    /// Says why the check of a crash test has not got all promises.
    #[serde(skip)]
    pub(crate) unjudged_promises: Option<String>,
    /// True if `run` of a crash test has printed no line.
    #[serde(skip)]
    pub(crate) lacks_promises: bool,
    /// True if the listener or an interrupt has ended the trials.
    #[serde(skip)]
    pub(crate) is_unfinished: bool,
    /// The events of all trials.
    #[serde(skip)]
    pub(crate) events: u64,
    #[serde(skip)]
    pub(crate) suspects: Vec<Vec<TrialCut>>,
}

/// Which of the states that the model of the disk has were tried.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Coverage {
    All,
    UntilFailure,
    UntilCount,
    UntilTime,
    OnlyAtCalls,
    Sample,
}

impl Coverage {
    /// Returns `None` if no state is left.
    pub(crate) fn explain_rest(self) -> Option<&'static str> {
        Some(match self {
            Coverage::All => return None,
            Coverage::UntilFailure => "the test ends at the first failure",
            Coverage::UntilCount => {
                "`crash-test --for` or a higher `servers.trial_cuts` tries more"
            }
            Coverage::UntilTime => "a longer `--for` tries more",
            Coverage::OnlyAtCalls => "no crash comes between two changes of a mapped file",
            Coverage::Sample => "some moments have too many to list, and got a sample",
        })
    }
}

impl Default for TrialOrder {
    fn default() -> Self {
        TrialOrder {
            max_trials: None,
            // A suspicion that is never confirmed must not end the trials of each seed.
            max_suspects: 3,
            focus: None,
            listener: None,
            threads: 1,
        }
    }
}

impl TrialOrder {
    /// Returns the result of `seed`, or else that of the first failing cut. `run` must not panic.
    /// It may repeat its run, and only the first one has trials.
    pub(crate) fn execute<R, E>(
        self,
        seed: &ForkedSeed,
        mut run: impl FnMut(&ForkedSeed) -> Result<R, E>,
        has_failed: impl Fn(&R) -> bool,
    ) -> Result<(R, Option<TrialAccount>), E> {
        if !seed.cuts.is_empty() {
            return Ok((run(seed)?, None));
        }

        ORDER.set(Some(self));
        let first = run(seed);
        ORDER.set(None);

        let account = ACCOUNT.take();
        let first = first?;
        let Some(mut account) = account else {
            return Ok((first, None));
        };

        for cuts in std::mem::take(&mut account.suspects) {
            let second = run(&seed.with_cuts(&cuts))?;
            if has_failed(&second) {
                return Ok((second, Some(account)));
            }
            account.unconfirmed += 1;
        }
        Ok((first, Some(account)))
    }

    /// The run calls this function before it begins.
    #[cfg_attr(not(feature = "servers"), expect(dead_code))]
    pub(crate) fn take() -> Option<Self> {
        ORDER.take()
    }
}

impl CrashKind {
    pub(crate) fn hash(&self) -> u64 {
        Digest::of(self)
    }

    pub(crate) fn has_mark(&self) -> bool {
        self.parts.iter().any(|(_, mark)| *mark > 0)
    }

    /// Is 0 for the same kind. A part with a mark counts most, because its loss breaks a promise.
    pub(crate) fn measure_distance(&self, other: &CrashKind) -> u64 {
        let count_missing = |own: &CrashKind, other: &CrashKind, weight: u64| {
            let missing = own.parts.difference(&other.parts);
            missing
                .map(|(_, mark)| weight + u64::from(*mark))
                .sum::<u64>()
        };

        count_missing(other, self, 2)
            + count_missing(self, other, 1).min(2)
            + u64::from(self.synced != other.synced)
            + 4 * u64::from(self.is_ahead != other.is_ahead)
    }
}

impl TrialAccount {
    /// The run calls this function after its last trial.
    #[cfg_attr(not(feature = "servers"), expect(dead_code))]
    pub(crate) fn deliver(self) {
        ACCOUNT.set(Some(self));
    }

    /// Returns `None` without any point.
    pub(crate) fn summarize(&self) -> Option<String> {
        if self.coverage.is_some() {
            let (kills, cuts) = (self.kills, self.trials - self.kills);
            return Some(format!("{kills} after a kill, {cuts} after a power cut"));
        }

        let points = pluralize(self.points, "point", "points");
        let mut text = match (self.points, self.passed_kinds.len() as u64) {
            (0, _) => return None,
            (_, kinds) => format!(
                "{} at {points}; {} of {} of state tried",
                pluralize(self.trials, "trial", "trials"),
                self.tried_kinds.len(),
                pluralize(kinds, "kind", "kinds"),
            ),
        };

        if self.unjudged > 0 {
            text += &format!("; {} not judged", self.unjudged);
        }
        if self.unconfirmed > 0 {
            text += &format!("; {} failed, but not in a second run", self.unconfirmed);
        }
        Some(text)
    }

    pub(crate) fn to_json(&self) -> Value {
        json!({
            "points": self.points,
            "trials": self.trials,
            "kills": self.kills,
            "unjudged": self.unjudged,
            "unconfirmed": self.unconfirmed,
            "passed_kinds": self.passed_kinds.len(),
            "tried_kinds": self.tried_kinds.len(),
        })
    }

    pub(crate) fn add(&mut self, other: &TrialAccount) {
        self.points += other.points;
        self.trials += other.trials;
        self.kills += other.kills;
        self.unjudged += other.unjudged;
        self.unconfirmed += other.unconfirmed;
        self.passed_kinds.extend(&other.passed_kinds);
        self.tried_kinds.extend(&other.tried_kinds);
    }
}
