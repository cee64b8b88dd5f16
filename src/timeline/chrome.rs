//! Writes a recording in the Trace Event Format of Chrome, which Perfetto opens.
//!
//! Each node and client is a process. Steps are slices, and messages are flows between slices.
//! Operations, roles and faults are asynchronous slices, because they can overlap.

use std::io::{self, Write};
use std::ops::Range;

use serde_json::{Value, json};

use super::operations::Operations;
use super::recording::{Delivery, Recording};
use crate::base::SimTime;

/// Handlers take no simulated time, but a flow needs a slice with a duration.
const MAX_SLICE_NS: u64 = 10_000;

/// The developer tools of Chrome bind a flow only to slices of the same category.
const STEP_CATEGORY: &str = "event";

struct TraceEventWriter<'a> {
    out: &'a mut dyn Write,
    period: &'a Range<SimTime>,
    count: u64,
}

impl TraceEventWriter<'_> {
    fn write(&mut self, lane: usize, at: SimTime, mut event: Value) -> io::Result<()> {
        // Some viewers hide the process 0.
        event["pid"] = (lane + 1).into();
        event["tid"] = (lane + 1).into();
        event["ts"] = convert_to_microseconds(at.clamp(self.period.start, self.period.end).as_ns());
        self.count += 1;
        write!(
            self.out,
            "{}\n{event}",
            if self.count == 1 { "" } else { "," }
        )
    }

    fn write_period(
        &mut self,
        lane: usize,
        period: &Range<SimTime>,
        [category, name]: [&str; 2],
        args: Value,
    ) -> io::Result<()> {
        if period.end < self.period.start || period.start > self.period.end {
            return Ok(());
        }

        let id = json!({"local": format!("{:#x}", self.count)});
        let mut begin = json!({"ph": "b", "cat": category, "name": name, "id2": id});
        begin["args"] = args;
        self.write(lane, period.start, begin)?;
        self.write(
            lane,
            period.end,
            json!({"ph": "e", "cat": category, "name": name, "id2": id}),
        )
    }
}

fn convert_to_microseconds(ns: u64) -> Value {
    (ns as f64 / 1e3).into()
}

pub(super) fn write_trace(
    recording: &Recording,
    operations: &Operations,
    out: &mut dyn Write,
) -> io::Result<()> {
    write!(out, r#"{{"displayTimeUnit":"ns","traceEvents":["#)?;
    let mut events = TraceEventWriter {
        out,
        period: &recording.period,
        count: 0,
    };

    write_lane_names(recording, &mut events)?;
    write_steps(recording, &mut events)?;
    write_messages(recording, &mut events)?;
    write_periods(recording, operations, &mut events)?;

    writeln!(events.out, "\n]}}")
}

/// Names and orders the lanes. The lane of the faults comes last.
fn write_lane_names(recording: &Recording, events: &mut TraceEventWriter) -> io::Result<()> {
    let names = recording.lane_names.iter().map(String::as_str);
    for (lane, name) in names.chain(["faults"]).enumerate() {
        let metadata = [
            ("process_name", json!({"name": name})),
            ("thread_name", json!({"name": "events"})),
            ("process_sort_index", json!({"sort_index": lane})),
        ];
        for (name, args) in metadata {
            let event = json!({"ph": "M", "name": name, "args": args});
            events.write(lane, SimTime::ZERO, event)?;
        }
    }

    Ok(())
}

fn write_messages(recording: &Recording, events: &mut TraceEventWriter) -> io::Result<()> {
    for (id, message) in recording.messages.iter().enumerate() {
        let name = &message.kind;
        match (message.delivery, message.origin) {
            (Delivery::Handled { .. }, Some(_)) => {
                let start = json!({"ph": "s", "cat": STEP_CATEGORY, "name": name, "id": id});
                events.write(message.from, message.sent, start)?;

                let end =
                    json!({"ph": "f", "bp": "e", "cat": STEP_CATEGORY, "name": name, "id": id});
                events.write(message.to, message.ended, end)?;
            }
            (Delivery::Lost { why }, _) => {
                let receiver = &recording.lane_names[message.to];
                let lost = json!({
                    "ph": "i",
                    "s": "t",
                    "cat": "lost",
                    "name": format!("lost {name}"),
                    "args": {"to": receiver, "why": why, "text": message.text},
                });
                events.write(message.from, message.ended, lost)?;
            }
            _ => {}
        }
    }

    Ok(())
}

/// Writes the operations, the roles and the faults.
fn write_periods(
    recording: &Recording,
    operations: &Operations,
    events: &mut TraceEventWriter,
) -> io::Result<()> {
    for operation in &operations.list {
        let args = json!({
            "key": operation.key,
            "outcome": operation.describe_outcome(),
            "origin": operation.origin,
        });
        let period = operation.start..operation.end.unwrap_or(SimTime::MAX);
        events.write_period(
            operation.lane,
            &period,
            ["operation", &operation.label],
            args,
        )?;
    }

    for role in &recording.roles {
        let args = json!({"term": role.term});
        events.write_period(role.lane, &role.period, ["role", role.name_role()], args)?;
    }

    let fault_lane = recording.lane_names.len();
    for fault in &recording.faults {
        let args = json!({"kind": fault.kind});
        events.write_period(fault_lane, &fault.period, ["fault", &fault.text], args)?;
    }

    Ok(())
}

fn write_steps(recording: &Recording, events: &mut TraceEventWriter) -> io::Result<()> {
    // Slices must nest, so a slice ends before the next later step of its lane.
    let mut next = vec![(SimTime::MAX, MAX_SLICE_NS); recording.lane_names.len()];
    let mut durations = vec![0; recording.steps.len()];
    for (index, step) in recording.steps.iter().enumerate().rev() {
        let (time, duration) = &mut next[step.lane];
        if step.time < *time {
            let gap_ns = time.as_ns() - step.time.as_ns();
            *duration = MAX_SLICE_NS.min(gap_ns.div_ceil(2));
            *time = step.time;
        }
        durations[index] = *duration;
    }

    for (index, step) in recording.steps.iter().enumerate() {
        let name = recording
            .find_received_message(index)
            .map_or(step.kind, |(_, message)| &message.kind);
        let observed: Vec<&str> = recording
            .list_observations(index)
            .iter()
            .map(|other| &*other.text)
            .collect();
        let text = recording.describe_step(index);

        let slice = json!({
            "ph": "X",
            "cat": STEP_CATEGORY,
            "name": name,
            "dur": convert_to_microseconds(durations[index]),
            "args": {"event": step.event, "text": text, "observed": observed},
        });
        events.write(step.lane, step.time, slice)?;
    }

    Ok(())
}
