//! The check `stability-after-heal`: elections, expiries and transfers need a cause.

use super::calm_phase::{CalmPhase, Sample, Window};
use super::twin::Twin;
use super::{Health, MAX_RATIO};
use crate::monitor::{Cause, INSTALLED_SNAPSHOTS, MEMBER_CHANGES, STABILITY};

/// After repeated disruptions, the cluster must be quiet for this many windows in a row.
const MAX_QUIET_WINDOWS: u32 = 5;

/// If the twin is disrupted too, the check ends early, after this many disrupted windows.
const WINDOWS_UNTIL_COMPARISON: u32 = 6;

#[derive(Default)]
pub(super) struct Stability {
    /// The end of the first window, in which the return of the nodes is a cause.
    since: Option<Sample>,
    disrupted_windows: u32,
    quiet_windows: u32,
}

impl Stability {
    /// Returns `None` if the verdict needs another window.
    pub(super) fn judge(
        &mut self,
        phase: &CalmPhase<'_>,
        window: &Window,
        twin: &mut Twin<'_>,
        is_overdue: bool,
    ) -> Option<Health> {
        let since = self.since.get_or_insert_with(|| window.end.clone());

        if window.list_disruptions().is_empty() {
            self.quiet_windows += 1;
            let needed = (2 * self.disrupted_windows).min(MAX_QUIET_WINDOWS);
            return (self.quiet_windows >= needed).then_some(Health::Healthy);
        }

        self.quiet_windows = 0;
        self.disrupted_windows += 1;
        if !is_overdue && self.disrupted_windows != WINDOWS_UNTIL_COMPARISON {
            return None;
        }

        let whole = Window {
            start: since.clone(),
            end: window.end.clone(),
        };
        let health = report(phase, &whole, twin);
        (is_overdue || matches!(health, Health::NotJudged(_))).then_some(health)
    }
}

fn report(phase: &CalmPhase<'_>, whole: &Window, twin: &mut Twin<'_>) -> Health {
    let length = whole.end.at.since(whole.start.at);
    let disruptions = whole.list_disruptions();
    let counts: Vec<String> = disruptions
        .iter()
        .map(|(name, count)| format!("{name}: {count}"))
        .collect();
    let counts = counts.join(", ");

    // Without a tail of the log, even two reordered messages cause a snapshot.
    let has_only_snapshots = matches!(disruptions[..], [(INSTALLED_SNAPSHOTS, _)]);

    // Only a replica that no commit waits for can fall behind, and the twin may have none.
    let mut totals = whole.end.disruptions.iter();
    if has_only_snapshots && totals.any(|&(name, count)| name == MEMBER_CHANGES && count > 0) {
        return Health::NotJudged(format!(
            "the members have changed, so a run without faults is no comparison ({counts})"
        ));
    }

    if has_only_snapshots || phase.has_long_delays() {
        let count = |window: &Window| {
            window
                .list_disruptions()
                .iter()
                .map(|(_, count)| count)
                .sum::<u64>()
        };

        match twin.measure(length) {
            Ok(baseline) if count(&baseline.whole) == 0 => {}
            Ok(baseline)
                if !has_only_snapshots && count(&baseline.whole) * MAX_RATIO < count(whole) => {}
            Ok(_) => {
                return Health::NotJudged(format!(
                    "these settings disrupt the cluster without faults too ({counts})"
                ));
            }
            Err(why) => return Health::NotJudged(why),
        }
    }

    let symptom = format!("the cluster has not come to rest (in the last {length}, {counts})");
    Health::Sick(
        phase.describe(&symptom),
        Box::new(Cause::new(STABILITY.name, "endless-disruptions")),
    )
}

impl Window {
    /// Several roles can report the same name.
    fn list_disruptions(&self) -> Vec<(&'static str, u64)> {
        let count = |sample: &Sample, name| {
            let named = sample.disruptions.iter().filter(|(own, _)| *own == name);
            named.map(|(_, count)| count).sum::<u64>()
        };

        let mut all = Vec::new();
        for &(name, _) in &self.end.disruptions {
            let new = count(&self.end, name).saturating_sub(count(&self.start, name));
            if new > 0 && !all.contains(&(name, new)) {
                all.push((name, new));
            }
        }
        all
    }
}
