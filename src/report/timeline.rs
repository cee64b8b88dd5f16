//! Draws a timeline with the throughput, the faults and the first violation of a run.

use super::palette::{BAD, FAINT, HEADING, WARNING, style_text};
use crate::base::{SimDuration, SimTime};
use crate::run::FaultOccurrence;

const MAX_COLUMNS: u64 = 60;
/// The character `·` marks a column of the timeline without successful operations.
const BLOCKS: [char; 9] = ['·', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
/// Marks a column of the timeline if the fault covers at least half of the column.
const ACTIVE: char = '━';
/// Marks the column in which a fault starts, if the fault covers less than half of the column.
const STARTED: char = '╹';

pub(super) fn draw_timeline(
    ended: SimTime,
    completed: &[SimTime],
    faults: &[FaultOccurrence],
    violation: Option<SimTime>,
) -> String {
    let Some(axis) = TimelineAxis::new(ended) else {
        return String::new();
    };

    let mut counts = vec![0_u64; axis.columns];
    for &at in completed.iter() {
        counts[axis.find_timeline_column(at)] += 1;
    }

    let peak = counts.iter().copied().max().unwrap_or(0);
    let heading = style_text(HEADING, format!("{:<14}", "timeline"));

    // The last column ends with the run, so it may cover less time than the other columns.
    if let Some(last) = counts.last_mut() {
        let covered = axis.ended - (axis.columns as u64 - 1) * axis.width;
        let scaled = u128::from(*last) * u128::from(axis.width) / u128::from(covered);
        *last = scaled.min(peak.into()) as u64;
    }

    // The height of a throughput block is rounded up, so that a single operation is visible.
    let block =
        |&count: &u64| BLOCKS[(u128::from(count) * 8).div_ceil(u128::from(peak.max(1))) as usize];
    let blocks: String = counts.iter().map(block).collect();
    let width = SimDuration::from_ns(axis.width);
    let rate = peak as f64 / width.as_secs_f64();
    let decimals = usize::from(rate < 10.0);
    let rate = format!("{} = {rate:.decimals$} operations/s", BLOCKS[8]);
    let scale = if peak == 0 {
        "no operation succeeded"
    } else {
        &rate
    };
    let mut text = format!("{heading}1 column = {width}, {scale}\n");
    text += &format_timeline_row("throughput", &blocks);

    for (place, FaultOccurrence { kind, .. }) in faults.iter().enumerate() {
        // In the timeline, all faults of the same kind share a row.
        if !faults[..place].iter().any(|earlier| earlier.kind == *kind) {
            let marks = axis.draw_active_faults(faults.iter().filter(|fault| fault.kind == *kind));
            text += &format_timeline_row(kind, &style_text(WARNING, marks.trim_end()));
        }
    }

    if let Some(at) = violation {
        let gap = " ".repeat(axis.find_timeline_column(at));
        text += &format_timeline_row("violation", &style_text(BAD, format!("{gap}✗")));
    }

    if faults.len() >= FaultOccurrence::MAX_RECORDED {
        let note = format!(
            "only the first {} faults are drawn",
            FaultOccurrence::MAX_RECORDED
        );
        text += &format_timeline_row("", &style_text(FAINT, note));
    }

    let ended = SimDuration::from_ns(axis.ended).to_string();
    let gap = axis.columns.saturating_sub("0s".len() + ended.len()).max(2);
    text + &format_timeline_row(
        "",
        &style_text(FAINT, format!("0s{}{ended}", " ".repeat(gap))),
    )
}

fn format_timeline_row(label: &str, marks: &str) -> String {
    format!("  {label:<12}{marks}\n")
}

struct TimelineAxis {
    ended: u64,
    /// The width of a column is 1, 2 or 5 times a power of ten, in nanoseconds.
    width: u64,
    columns: usize,
}

impl TimelineAxis {
    fn new(ended: SimTime) -> Option<Self> {
        let ended = ended.as_ns();
        let mut widths = (0..19).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
        let width = widths.find(|width| (1..=MAX_COLUMNS).contains(&ended.div_ceil(*width)))?;
        Some(TimelineAxis {
            ended,
            width,
            columns: ended.div_ceil(width) as usize,
        })
    }

    fn find_timeline_column(&self, at: SimTime) -> usize {
        ((at.as_ns() / self.width) as usize).min(self.columns - 1)
    }

    fn draw_active_faults<'a>(&self, faults: impl Iterator<Item = &'a FaultOccurrence>) -> String {
        let mut marks = vec![' '; self.columns];
        for fault in faults {
            let until = fault.until.min(SimTime::from_ns(self.ended));
            let first = self.find_timeline_column(fault.at);
            let last = self.find_timeline_column(until);
            for (column, mark) in marks.iter_mut().enumerate().take(last + 1).skip(first) {
                let begin = column as u64 * self.width;
                // The last column ends with the run, so it may cover less time than the other
                // columns.
                let end = begin.saturating_add(self.width).min(self.ended);
                let active = until
                    .as_ns()
                    .min(end)
                    .saturating_sub(fault.at.as_ns().max(begin));

                if active >= (end - begin).div_ceil(2) {
                    *mark = ACTIVE;
                } else if column == first && *mark != ACTIVE {
                    *mark = STARTED;
                }
            }
        }

        marks.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms_to_time(ms: u64) -> SimTime {
        SimTime::from_ns(ms * 1_000_000)
    }

    fn draw_timeline_without_colours(
        ended: SimTime,
        completed: &[SimTime],
        faults: &[FaultOccurrence],
        violation: Option<SimTime>,
    ) -> String {
        anstream::adapter::strip_str(&draw_timeline(ended, completed, faults, violation))
            .to_string()
    }

    #[test]
    fn timeline_shows_operations_faults_and_violation() {
        let mut completed: Vec<SimTime> =
            (0..10_000).map(|i| SimTime::from_ns(i * 100_000)).collect();
        completed.retain(|at| *at < ms_to_time(300) || *at >= ms_to_time(700));
        completed.extend([ms_to_time(650), ms_to_time(1_000)]);

        let strike = |kind, at, until| FaultOccurrence {
            kind,
            at: ms_to_time(at),
            until: ms_to_time(until),
        };

        let permanent = FaultOccurrence {
            until: SimTime::MAX,
            ..strike("crash", 940, 0)
        };
        let fault_occurrences = [
            strike("partition", 300, 700),
            strike("pause", 320, 321),
            strike("pause", 500, 510),
            strike("pause", 538, 542),
            strike("admin", 700, 700),
            permanent,
        ];

        let expected = "\
timeline      1 column = 20ms, █ = 10050 operations/s
  throughput  ███████████████·················▁··███████████████
  partition                  ━━━━━━━━━━━━━━━━━━━━
  pause                       ╹        ━╹
  admin                                          ╹
  crash                                                      ━━━
  violation                                                  ✗
              0s                                              1s
";
        assert_eq!(
            draw_timeline_without_colours(
                ms_to_time(1_000),
                &completed,
                &fault_occurrences,
                Some(ms_to_time(945))
            ),
            expected
        );
    }

    #[test]
    fn run_of_length_zero_has_no_timeline() {
        assert_eq!(
            draw_timeline_without_colours(SimTime::ZERO, &[SimTime::ZERO], &[], None),
            ""
        );
    }

    #[test]
    fn timeline_of_short_run_has_fewer_columns() {
        let fault_occurrences = [FaultOccurrence {
            kind: "heal",
            at: SimTime::from_ns(2),
            until: SimTime::from_ns(2),
        }];
        let expected = "\
timeline      1 column = 1ns, █ = 2000000000 operations/s
  throughput  ▄·█
  heal          ╹
              0s  3ns
";

        let completed = [0, 2, 3].map(SimTime::from_ns);
        assert_eq!(
            draw_timeline_without_colours(
                SimTime::from_ns(3),
                &completed,
                &fault_occurrences,
                None
            ),
            expected
        );
    }

    #[test]
    fn run_without_operations_has_a_timeline() {
        let text = draw_timeline_without_colours(ms_to_time(60_000), &[], &[], None);
        assert!(
            text.starts_with("timeline      1 column = 1s, no operation succeeded\n"),
            "{text}"
        );
        assert_eq!(text.matches(BLOCKS[0]).count(), 60, "{text}");
    }

    #[test]
    fn last_timeline_column_may_be_shorter() {
        let cut = SimTime::from_ns(3_100_646_183);
        let text = draw_timeline_without_colours(cut, &[ms_to_time(10), cut], &[], Some(cut));
        let rows: Vec<&str> = text.lines().collect();
        assert_eq!(
            rows[0],
            "timeline      1 column = 100ms, █ = 10 operations/s"
        );
        assert_eq!(rows[1].chars().count(), 14 + 32);
        assert_eq!(rows[2].chars().count(), rows[1].chars().count(), "{text}");
        assert!(rows[3].ends_with(" 3.1s"), "{text}");
    }

    #[test]
    fn timeline_of_longest_run_does_not_overflow() {
        for ended in [1, 59, 60, 61, u64::MAX / 2, u64::MAX] {
            let axis = TimelineAxis::new(SimTime::from_ns(ended)).unwrap();
            assert!(
                axis.columns <= 60 && axis.find_timeline_column(SimTime::MAX) == axis.columns - 1,
                "{ended}"
            );
        }
    }
}
