//! Writes a recording as a log with vector clocks, which ShiViz opens.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::rc::Rc;

use super::debug_text::escape_control_characters;
use super::operations::Operations;
use super::recording::{Delivery, Recording};

/// ShiViz reads the pattern of an event from the first line. The second line would separate several
/// runs.
const HEADER: &str = "(?<host>\\S*) (?<clock>{.*})\\n(?<event>.*)\n";

/// Maps each lane to the number of its steps that happened before.
type VectorClock = BTreeMap<usize, u64>;

pub(super) fn write_log(
    recording: &Recording,
    operations: &Operations,
    out: &mut dyn Write,
) -> io::Result<()> {
    writeln!(out, "{HEADER}")?;
    let mut history_events: BTreeMap<usize, String> = BTreeMap::new();
    for operation in &operations.list {
        for (step, kind) in [
            (operation.call_step, "invoke"),
            (operation.return_step, operation.describe_outcome()),
        ] {
            let key = operation
                .key
                .as_ref()
                .map_or(String::new(), |key| format!(" on key {key}"));
            if let Some(step) = step {
                *history_events.entry(step).or_default() +=
                    &format!("; {kind} {}{key}", operation.label);
            }
        }
    }

    let sent = recording
        .messages
        .iter()
        .filter_map(|message| Some((message.origin?.released_in, message)));
    let mut sent = sent.peekable();
    let mut clocks = vec![VectorClock::new(); recording.lane_names.len()];

    // Maps a step to the clock of the message that the step receives.
    let mut in_transit: BTreeMap<usize, Rc<VectorClock>> = BTreeMap::new();
    for (index, step) in recording.steps.iter().enumerate() {
        let clock = &mut clocks[step.lane];
        for (&lane, &count) in in_transit
            .remove(&index)
            .iter()
            .flat_map(|received| received.iter())
        {
            let known = clock.entry(lane).or_default();
            *known = count.max(*known);
        }

        *clock.entry(step.lane).or_default() += 1;
        let mut text = format!("{} {}", step.time, recording.describe_step(index));
        text += history_events.get(&index).map_or("", String::as_str);
        text.extend(
            recording
                .list_observations(index)
                .iter()
                .map(|observation| format!("; {}", observation.text)),
        );

        let shared = Rc::new(clock.clone());
        while let Some((_, message)) = sent.next_if(|(step, _)| *step == index) {
            text += &format!(
                "; sent {} to {}",
                message.kind, recording.lane_names[message.to]
            );
            match message.delivery {
                Delivery::Handled { step } => {
                    in_transit.insert(step, Rc::clone(&shared));
                }
                Delivery::Lost { .. } => text += " (lost)",
                Delivery::Pending => {}
            }
        }

        let counts = clock
            .iter()
            .map(|(&lane, count)| format!("\"{}\":{count}", recording.lane_names[lane]));
        let host = &recording.lane_names[step.lane];
        let counts = counts.collect::<Vec<_>>().join(",");
        writeln!(
            out,
            "{host} {{{counts}}}\n{}",
            escape_control_characters(&text)
        )?;
    }

    Ok(())
}
