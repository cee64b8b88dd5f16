//! How far the runs of one seed have come, for another thread that shows it.

use std::sync::{Mutex, OnceLock};

use super::pool::lock;
use crate::base::{SimDuration, SimTime, pluralize};
use crate::run::Outcome;

#[derive(Debug, Default)]
pub(crate) struct RunProgress {
    position: Mutex<Position>,
    /// The name and the text of each log of the first run, even if that was interrupted.
    logs: OnceLock<Vec<(String, String)>>,
}

#[derive(Debug, Default)]
struct Position {
    runs: u64,
    stage: Stage,
    /// The check that the first run has failed.
    violated: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Stage {
    #[default]
    Start,
    /// With the number of events. Real servers start before the time of the run begins.
    Startup(u64),
    Run(SimTime),
    Checks,
    /// With the number of finished ones.
    Trials(u64),
}

impl RunProgress {
    pub(super) fn begin_run(&self) {
        let mut position = lock(&self.position);
        position.runs += 1;
        position.stage = Stage::Start;
    }

    pub(super) fn count_event_of_startup(&self) {
        let stage = &mut lock(&self.position).stage;
        *stage = match *stage {
            Stage::Startup(events) => Stage::Startup(events + 1),
            Stage::Checks => Stage::Trials(0),
            Stage::Trials(count) => Stage::Trials(count),
            _ => Stage::Startup(1),
        };
    }

    pub(super) fn set_time(&self, now: SimTime) {
        lock(&self.position).stage = Stage::Run(now);
    }

    pub(super) fn begin_checks(&self) {
        lock(&self.position).stage = Stage::Checks;
    }

    pub(crate) fn count_trials(&self, count: u64) {
        lock(&self.position).stage = Stage::Trials(count);
    }

    /// Returns the number of finished trials, if the run is at this stage.
    pub(crate) fn find_finished_trials(&self) -> Option<u64> {
        match lock(&self.position).stage {
            Stage::Trials(count) => Some(count),
            _ => None,
        }
    }

    pub(super) fn end_run(&self, outcome: &Outcome) {
        let mut position = lock(&self.position);
        position.violated = (position.violated).or(outcome.violation().map(|check| check.name));

        if let Some(program) = &outcome.program {
            self.logs.get_or_init(|| program.list_log_files());
        }
    }

    pub(crate) fn list_logs(&self) -> &[(String, String)] {
        self.logs.get().map_or(&[], Vec::as_slice)
    }

    /// `duration` is that of the scenario.
    pub(crate) fn describe(&self, duration: SimDuration) -> String {
        let position = lock(&self.position);
        let stage = match position.stage {
            Stage::Start => "starting".to_owned(),
            Stage::Startup(events) => format!("starting, {}", pluralize(events, "event", "events")),
            // A failed startup and the time after the workload can last longer.
            Stage::Run(now) => match now.since(SimTime::ZERO) {
                time if time > duration => format!("{time} simulated"),
                time => format!("{time} of {duration} simulated"),
            },
            Stage::Checks => "checking".to_owned(),
            Stage::Trials(count) => format!("{} tried", pluralize(count, "state", "states")),
        };

        match (position.runs, position.violated) {
            (0 | 1, _) => stage,
            (_, Some(check)) => {
                format!("`{check}` is violated; repeating the run to verify it: {stage}")
            }
            _ => format!("repeating the run to verify it: {stage}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::{Interrupt, run_guarded};
    use super::*;
    use crate::base::{Digest, Seed};
    use crate::registry;
    use crate::registry::read_test_scenario;
    use crate::run::Watcher;

    struct Reader<'a>(&'a RunProgress, Vec<String>);

    impl Watcher for Reader<'_> {
        fn on_event(&mut self, _: Digest) -> bool {
            self.1.push(self.0.describe(SimDuration::from_secs(9)));
            true
        }
    }

    #[test]
    fn progress_follows_the_time_and_the_repetition() {
        let progress = Arc::<RunProgress>::default();
        let interrupt = Interrupt::default().with_progress(&progress);
        let scenario = read_test_scenario();

        let [first, second] = [(); 2].map(|()| {
            let mut reader = Reader(&progress, Vec::new());
            run_guarded(registry::run, &scenario, Seed(1), &mut reader, &interrupt).unwrap();
            reader.1
        });

        assert!(first.iter().all(|line| line.ends_with(" of 9s simulated")));
        assert_ne!(first.first(), first.last());
        assert_eq!(
            second[0],
            format!("repeating the run to verify it: {}", first[0])
        );
    }
}
