//! Declares the checks of `check.health`. `run/health/` performs them.

use super::ProtocolEvents;
use crate::base::keys::CheckSpec;
use crate::process::OpenWork;

pub(crate) const COMPLETION: CheckSpec = CheckSpec {
    name: "completion-after-heal",
    doc: "With `check.health`: after all faults, each client and each key is served, writes reach each replica, and nodes finish their open work.",
};

pub(crate) const STABILITY: CheckSpec = CheckSpec {
    name: "stability-after-heal",
    doc: "With `check.health`: after all faults, elections, expiries and transfers come to an end.",
};

pub(crate) const COST: CheckSpec = CheckSpec {
    name: "cost-after-heal",
    doc: "With `check.health`: after all faults, an operation needs at most four times the messages and bytes of a run without faults.",
};

pub(crate) const RETENTION: CheckSpec = CheckSpec {
    name: "retention-after-heal",
    doc: "With `check.health`: after all faults, each journal returns to at most four times its largest size in a run without faults. With `check.rules`, each collection in memory returns to its limit.",
};

pub(crate) const DRILL: CheckSpec = CheckSpec {
    name: "drill",
    doc: "With `check.drill`: while one node of a healthy cluster is cut off, the outage, the elections and the messages stay within their bounds. An accepted command has its effect.",
};

pub(crate) const HEALTH_CHECKS: [CheckSpec; 5] = [COMPLETION, STABILITY, COST, RETENTION, DRILL];

pub(crate) const INSTALLED_SNAPSHOTS: &str = "installed snapshots";

pub(crate) const NEW_LEADERS: &str = "new leaders";
pub(crate) const ELECTIONS: &str = "elections";
pub(crate) const MEMBER_CHANGES: &str = "changes of members";

pub(crate) fn list_usual_disruptions(
    leader_terms: u64,
    events: &ProtocolEvents,
) -> Vec<(&'static str, u64)> {
    let mut all = vec![
        (NEW_LEADERS, leader_terms),
        (MEMBER_CHANGES, events.member_changes),
        (INSTALLED_SNAPSHOTS, events.snapshots_installed),
    ];

    // A node that has missed its own removal campaigns forever (Ongaro's dissertation, §4.2.3).
    if events.member_changes == 0 {
        all.push((ELECTIONS, events.elections));
    }
    all
}

pub(crate) fn add_own_workload(successes: Option<(&'static str, u64)>, work: &mut OpenWork) {
    if let Some((name, count)) = successes {
        work.add("workload, which stays at", format_args!("{count} {name}"));
    }
}
