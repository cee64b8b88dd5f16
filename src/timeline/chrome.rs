//! Writes a recording in the Trace Event Format of Chrome, which Perfetto opens.
//!
//! Each node and client is a process. Steps are slices, and messages are flows between slices.
//! Operations, roles and faults are asynchronous slices, because they can overlap.
//!
//! A flow names no slice: Perfetto sorts all events by time, puts the slices of one time first, and
//! binds a flow to the latest slice of its thread (`trace_sorter.h`, `flow_tracker.cc`). So no two
//! steps of a lane may begin at the same time, and the thread of the steps has no other slices.

use std::io::{self, Write};
use std::ops::Range;

use serde_json::{Value, json};

use super::operations::Operations;
use super::recording::{Delivery, Message, Recording};
use crate::base::{SimDuration, SimTime};

/// Handlers take no simulated time, but a flow needs a slice with a duration.
const MAX_SLICE_NS: u64 = 10_000;

/// The minimum distance between the slices of two steps of a lane, and between the ends of a flow.
/// Times are fractions of microseconds, and a viewer may round them down by a nanosecond.
const MIN_STEP_DISTANCE: SimDuration = SimDuration::from_ns(10);

/// The developer tools of Chrome bind a flow only to slices of the same category.
const STEP_CATEGORY: &str = "event";

struct TraceEventWriter<'a> {
    out: &'a mut dyn Write,
    period: &'a Range<SimTime>,
    count: u64,
}

impl TraceEventWriter<'_> {
    /// Unless `event` names its thread, it belongs to the thread of the steps.
    fn write(&mut self, lane: usize, at: SimTime, mut event: Value) -> io::Result<()> {
        // Some viewers hide the process 0.
        event["pid"] = (lane + 1).into();
        if event["tid"].is_null() {
            event["tid"] = (lane + 1).into();
        }
        event["ts"] = convert_to_microseconds(at.as_ns());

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
        self.write(lane, period.start.max(self.period.start), begin)?;
        self.write(
            lane,
            period.end.min(self.period.end),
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

    let labels = recording.list_lane_labels();
    let starts = find_slice_starts(recording);

    write_lane_names(&labels, &mut events)?;
    write_steps(recording, &labels, &starts, &mut events)?;
    write_flows(recording, &starts, &mut events)?;
    write_lost_messages(recording, &mut events)?;
    write_periods(recording, operations, &mut events)?;

    writeln!(events.out, "\n]}}")
}

/// Returns the start of the slice of each step. It is the time of the step, unless that is too
/// close to the previous step of the lane, or to the step that sent the received message.
fn find_slice_starts(recording: &Recording) -> Vec<SimTime> {
    let mut starts: Vec<SimTime> = Vec::with_capacity(recording.steps.len());
    let mut earliest_of_lane = vec![SimTime::ZERO; recording.lane_names.len()];

    for (index, step) in recording.steps.iter().enumerate() {
        let mut start = step.time.max(earliest_of_lane[step.lane]);
        if let Some((_, message)) = recording.find_received_message(index)
            && let Some(origin) = message.origin
        {
            start = start.max(starts[origin.released_in] + MIN_STEP_DISTANCE);
        }

        earliest_of_lane[step.lane] = start + MIN_STEP_DISTANCE;
        starts.push(start);
    }

    starts
}

/// Names and orders the lanes. The lane of the faults comes last.
fn write_lane_names(labels: &[String], events: &mut TraceEventWriter) -> io::Result<()> {
    let names = labels.iter().map(String::as_str);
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

fn write_flows(
    recording: &Recording,
    starts: &[SimTime],
    events: &mut TraceEventWriter,
) -> io::Result<()> {
    for (id, message) in recording.messages.iter().enumerate() {
        let (Delivery::Handled { step }, Some(origin)) = (message.delivery, message.origin) else {
            continue;
        };
        let name = &*message.kind;

        let start = json!({"ph": "s", "cat": STEP_CATEGORY, "name": name, "id": id});
        events.write(message.from, starts[origin.released_in], start)?;

        let end = json!({"ph": "f", "bp": "e", "cat": STEP_CATEGORY, "name": name, "id": id});
        events.write(message.to, starts[step], end)?;
    }

    Ok(())
}

/// Perfetto treats an instant as a slice, and could bind a flow to it. So the lost messages of a
/// sender have their own thread.
fn write_lost_messages(recording: &Recording, events: &mut TraceEventWriter) -> io::Result<()> {
    let lanes = recording.lane_names.len();
    let mut has_thread = vec![false; lanes];

    for message in &recording.messages {
        let Delivery::Lost { why } = message.delivery else {
            continue;
        };
        let Message { from, to, .. } = *message;

        // The lanes and the faults have the threads from 1 to `lanes + 1`.
        let thread = lanes + 2 + from;
        if !has_thread[from] {
            has_thread[from] = true;
            let args = json!({"name": "lost messages"});
            let name = json!({"ph": "M", "tid": thread, "name": "thread_name", "args": args});
            events.write(from, SimTime::ZERO, name)?;
        }

        let mut args = json!({"to": recording.lane_names[to], "why": why, "text": *message.text});
        if let Some(role) = recording.name_lane_by_role(to) {
            args["to_role"] = role.into();
        }

        let lost = json!({
            "ph": "i",
            "s": "t",
            "tid": thread,
            "cat": "lost",
            "name": format!("lost {}", message.kind),
            "args": args,
        });
        events.write(from, message.ended, lost)?;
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

fn write_steps(
    recording: &Recording,
    labels: &[String],
    starts: &[SimTime],
    events: &mut TraceEventWriter,
) -> io::Result<()> {
    // A slice ends well before the next slice of its lane, so that rounding causes no overlap.
    let mut next_of_lane = vec![SimTime::MAX; labels.len()];
    let mut durations = vec![0; recording.steps.len()];
    for (index, step) in recording.steps.iter().enumerate().rev() {
        let gap = next_of_lane[step.lane].since(starts[index]);
        durations[index] = MAX_SLICE_NS.min(gap.as_ns() / 2);
        next_of_lane[step.lane] = starts[index];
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
        let text = recording.describe_step(index, labels);

        let slice = json!({
            "ph": "X",
            "cat": STEP_CATEGORY,
            "name": name,
            "dur": convert_to_microseconds(durations[index]),
            "args": {
                "event": step.event,
                "time_ns": step.time.as_ns(),
                "text": text,
                "observed": observed,
            },
        });
        events.write(step.lane, starts[index], slice)?;
    }

    Ok(())
}
