//! Writes `timeline.html`, one file with the styles, the scripts and the data of a timeline.
//!
//! The page loads the positions of all events at once, and the texts only for the visible part.
//! Texts of users appear only inside JSON, and the scripts never parse them as markup.

use std::borrow::Cow;
use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Serialize;
use serde_json::{Value, json};

use super::PageNotes;
use super::anomalies::convert_anomalies_to_json;
use super::explanation::{Explanation, Sentence, Subject};
use super::operations::Operations;
use super::recording::{Cause, Delivery, Recording};
use super::states::{Change, Part};
use crate::base::SimTime;
use crate::check::Verdict;

/// The scripts share one scope, and each script uses only earlier ones.
const SCRIPTS: [&str; 8] = [
    include_str!("data.js"),
    include_str!("view.js"),
    include_str!("drawing.js"),
    include_str!("cycles.js"),
    include_str!("state.js"),
    include_str!("panel.js"),
    include_str!("search.js"),
    include_str!("controls.js"),
];

const TEXTS_PER_BLOCK: usize = 4_096;
/// Higher levels take several times as long, and save about a tenth of the bytes.
const COMPRESSION_LEVEL: u8 = 2;

pub(super) struct Heading<'a> {
    pub(super) title: &'a str,
    pub(super) verdict: Verdict,
    pub(super) description: Option<&'a str>,
    pub(super) facts: Vec<String>,
}

pub(super) fn render_page(
    heading: &Heading,
    recording: &Recording,
    operations: &Operations,
    explanation: &Explanation,
    notes: &PageNotes,
) -> String {
    let mut summary = create_summary(heading, recording, explanation, notes);
    summary["anomalies"] = convert_anomalies_to_json(operations);

    // In JSON, `<` occurs only inside strings. Without `<`, no text can end the element or begin a
    // comment.
    let summary = summary.to_string().replace('<', "\\u003c");

    let frame = include_str!("page.html").replace("/* styles */", include_str!("page.css"));
    let (start, end) = frame
        .split_once("<!-- data and scripts -->")
        .expect("page.html has the placeholder");
    let mut page =
        format!("{start}<script type=\"application/json\" id=\"summary\">{summary}</script>\n");

    let starts = list_first_observations(recording);
    add_block(
        &mut page,
        "columns",
        &format_columns(recording, &starts, operations),
    );
    add_texts(&mut page, "message", recording.messages.len(), &|index| {
        Cow::from(&*recording.messages[index].text)
    });
    add_texts(&mut page, "step", recording.steps.len(), &|index| {
        let mut text = Cow::from(&*recording.steps[index].text);
        for observation in &recording.observations[starts[index]..starts[index + 1]] {
            text.to_mut().extend(["\n", &observation.text]);
        }
        text
    });
    add_texts(&mut page, "operation", operations.list.len(), &|index| {
        Cow::from(&operations.list[index].origin)
    });

    let mut changes_of_nodes = vec![Vec::new(); recording.nodes];
    for change in &recording.states.changes {
        changes_of_nodes[change.lane].push(change);
    }
    for (lane, changes) in changes_of_nodes.iter().enumerate() {
        let changes = format_changes(changes);
        add_block(&mut page, &format!("state-{lane}"), &changes);
    }

    let scripts = SCRIPTS.join("\n");
    page + &format!("<script>\n\"use strict\";\n{scripts}</script>{end}")
}

/// Returns the index of the first observation of each step, and then the number of all.
fn list_first_observations(recording: &Recording) -> Vec<usize> {
    let mut observations = recording.observations.iter().peekable();
    let mut count = 0;

    Vec::from_iter((0..=recording.steps.len()).map(|step| {
        while (observations.next_if(|one| one.origin.released_in < step)).is_some() {
            count += 1;
        }
        count
    }))
}

fn add_block(page: &mut String, id: &str, json: &str) {
    let packed = miniz_oxide::deflate::compress_to_vec_zlib(json.as_bytes(), COMPRESSION_LEVEL);

    *page += &format!("<script type=\"text/plain\" id=\"{id}\">");
    BASE64_STANDARD.encode_string(packed, page);
    *page += "</script>\n";
}

fn add_texts<'a>(
    page: &mut String,
    name: &str,
    count: usize,
    text: &dyn Fn(usize) -> Cow<'a, str>,
) {
    for (block, start) in (0..count).step_by(TEXTS_PER_BLOCK).enumerate() {
        let texts = Vec::from_iter((start..count.min(start + TEXTS_PER_BLOCK)).map(text));
        let json = serde_json::to_string(&texts).expect("texts are JSON");
        add_block(page, &format!("{name}-{block}"), &json);
    }
}

fn create_summary(
    heading: &Heading,
    recording: &Recording,
    explanation: &Explanation,
    notes: &PageNotes,
) -> Value {
    let sentences: Value = explanation
        .sentences
        .iter()
        .map(convert_sentence_to_json)
        .collect();
    let key_times: Value = explanation.times.iter().map(|time| time.as_ns()).collect();

    let mut failure_share = Vec::new();
    for (at, share) in &notes.failure_share {
        if share.is_finite() {
            failure_share.push((at.as_ns(), share.clamp(0.0, 1.0)));
        }
    }

    json!({
        "title": heading.title,
        "verdict": heading.verdict.name(),
        "description": heading.description,
        "facts": heading.facts,
        "lanes": recording.lane_names,
        "laneLabels": recording.list_lane_labels(),
        "nodes": recording.nodes,
        "start": recording.period.start.as_ns(),
        "end": recording.period.end.as_ns(),
        "countsEvents": recording.counts_history_events,
        "textsPerBlock": TEXTS_PER_BLOCK,
        "failedAt": explanation.failed_at.map(SimTime::as_ns),
        "focus": explanation.focus.map(|(_, step)| step),
        "sentences": sentences,
        "contradicting": explanation.contradicting,
        "causes": explanation.messages,
        "keyTimes": key_times,
        "sections": notes.sections,
        "failureShare": failure_share,
    })
}

fn convert_sentence_to_json(sentence: &Sentence) -> Value {
    let subject = sentence.subject.map(|subject| match subject {
        Subject::Operation(index) => json!({"type": "operation", "index": index}),
        Subject::Message(index) => json!({"type": "message", "index": index}),
        Subject::Step(index) => json!({"type": "step", "index": index}),
        Subject::Fault(index) => json!({"type": "fault", "index": index}),
    });

    json!({
        "depth": sentence.depth,
        "number": sentence.number,
        "text": sentence.text,
        "subject": subject,
    })
}

/// Formats a table as one list of integers for each column. `names` stores each short text once.
#[derive(Default)]
struct ColumnWriter<'a> {
    json: String,
    names: BTreeMap<&'a str, usize>,
}

impl<'a> ColumnWriter<'a> {
    /// -1 stands for `None`.
    fn add<T>(
        &mut self,
        name: &str,
        rows: &'a [T],
        mut cell: impl FnMut(usize, &'a T) -> Option<u64>,
    ) {
        let cells: Vec<i64> = rows
            .iter()
            .enumerate()
            .map(|(index, row)| cell(index, row).map_or(-1, |n| n as i64))
            .collect();
        self.json += &format!(
            "\"{name}\":{},",
            serde_json::to_string(&cells).expect("integers are JSON")
        );
    }

    /// Differences are shorter than times.
    fn add_sorted<T>(&mut self, name: &str, rows: &'a [T], cell: impl Fn(&T) -> u64) {
        let mut previous = 0;
        self.add(name, rows, |_, row| {
            let value = cell(row).max(previous);
            let difference = value - previous;
            previous = value;
            Some(difference)
        });
    }

    fn add_names<T>(&mut self, name: &str, rows: &'a [T], cell: impl Fn(&'a T) -> Option<&'a str>) {
        let mut names = std::mem::take(&mut self.names);
        self.add(name, rows, |_, row| {
            let next = names.len();
            Some(*names.entry(cell(row)?).or_insert(next) as u64)
        });
        self.names = names;
    }
}

/// `data.js` describes the columns.
fn format_columns(recording: &Recording, starts: &[usize], operations: &Operations) -> String {
    let mut columns = ColumnWriter::default();
    add_step_columns(&mut columns, recording, starts);
    add_message_columns(&mut columns, recording);
    add_operation_columns(&mut columns, operations);

    let mut names = vec![""; columns.names.len()];
    for (name, &index) in &columns.names {
        names[index] = name;
    }

    let names = Value::from(names);
    let roles = convert_roles_to_json(recording);
    let faults = convert_faults_to_json(recording);
    format!(
        r#"{{{}"names":{names},"roles":{roles},"faults":{faults}}}"#,
        columns.json
    )
}

fn number(index: usize) -> Option<u64> {
    Some(index as u64)
}

/// `starts` is the result of [`list_first_observations`].
fn add_step_columns<'a>(
    columns: &mut ColumnWriter<'a>,
    recording: &'a Recording,
    starts: &[usize],
) {
    let steps = &recording.steps;
    columns.add_sorted("stepTime", steps, |step| step.time.as_ns());
    columns.add_sorted("stepEvent", steps, |step| step.event);
    columns.add("stepLane", steps, |_, step| number(step.lane));
    columns.add_names("stepKind", steps, |step| Some(step.kind));
    columns.add("stepObservations", steps, |index, _| {
        number(starts[index + 1] - starts[index])
    });
    columns.add("stepsSinceWrite", steps, |index, step| match step.cause {
        Cause::Write(write) => number(index - write),
        _ => None,
    });
}

fn add_message_columns<'a>(columns: &mut ColumnWriter<'a>, recording: &'a Recording) {
    let messages = &recording.messages;
    columns.add_sorted("messageSent", messages, |message| message.sent.as_ns());
    columns.add("messageFrom", messages, |_, message| number(message.from));
    columns.add("messageTo", messages, |_, message| number(message.to));
    columns.add_names("messageKind", messages, |message| Some(&message.kind));
    columns.add_sorted("messageRelease", messages, |message| {
        message.origin.map_or(0, |o| o.released_in as u64)
    });
    columns.add("messageHeldSteps", messages, |_, message| {
        message
            .origin
            .map(|o| (o.released_in - o.created_in) as u64)
    });

    let mut release = 0;
    columns.add("messageSteps", messages, |_, message| {
        release = message.origin.map_or(release, |origin| origin.released_in);
        if let Delivery::Handled { step } = message.delivery {
            number(step - release)
        } else {
            None
        }
    });
    columns.add("messageUnhandledFor", messages, |_, message| {
        let is_handled = matches!(message.delivery, Delivery::Handled { .. });
        (!is_handled).then(|| message.ended.since(message.sent).as_ns())
    });
    columns.add_names("messageLoss", messages, |message| {
        if let Delivery::Lost { why } = message.delivery {
            Some(why)
        } else {
            None
        }
    });
}

fn add_operation_columns<'a>(columns: &mut ColumnWriter<'a>, operations: &'a Operations) {
    let list = &operations.list[..];
    columns.add_sorted("operationStart", list, |operation| operation.start.as_ns());
    columns.add("operationLasts", list, |_, operation| {
        Some(operation.end?.since(operation.start).as_ns())
    });
    columns.add("operationPointAfter", list, |_, operation| {
        Some(operation.point?.since(operation.start).as_ns())
    });
    columns.add("operationLane", list, |_, operation| number(operation.lane));
    columns.add("operationReturn", list, |_, operation| {
        number(operation.return_step?)
    });
    columns.add_names("operationOutcome", list, |operation| {
        Some(operation.describe_outcome())
    });
    columns.add_names("operationLabel", list, |operation| Some(&operation.label));
    columns.add_names("operationKey", list, |operation| operation.key.as_deref());
}

/// `state.js` describes the format.
#[derive(Serialize)]
struct ChangesOfNode<'a> {
    parts: Vec<(&'static str, String)>,
    step: Vec<usize>,
    part: Vec<usize>,
    value: Vec<Option<&'a str>>,
}

fn format_changes(changes: &[&Change]) -> String {
    // Each later change of a part has a previous one.
    let firsts = changes.iter().filter(|change| change.previous.is_none());
    let mut parts = Vec::from_iter(firsts.map(|change| change.part));
    parts.sort_unstable();
    parts.dedup();

    let describe = |part: &Part| (name_section(*part), part.format_name());
    let find_place = |change: &&Change| parts.partition_point(|part| *part < change.part);

    let columns = ChangesOfNode {
        parts: parts.iter().map(describe).collect(),
        step: changes.iter().map(|change| change.step).collect(),
        part: changes.iter().map(find_place).collect(),
        value: Vec::from_iter(changes.iter().map(|change| change.value.as_deref())),
    };
    serde_json::to_string(&columns).expect("texts and integers are JSON")
}

fn name_section(part: Part) -> &'static str {
    match part {
        Part::Status | Part::Durable(..) | Part::Volatile(..) => "state",
        Part::Promise(..) => "promises",
        Part::Key(_) | Part::Register(_) => "keys",
        Part::Snapshot(_) | Part::Entry(..) => "log",
        Part::Record(..) => "disk",
    }
}

fn convert_roles_to_json(recording: &Recording) -> Value {
    let mut roles = Vec::new();
    for role in &recording.roles {
        if role.period.end >= recording.period.start {
            roles.push(json!({
                "lane": role.lane,
                "start": role.period.start.as_ns(),
                "end": find_recorded_end_ns(recording, role.period.end),
                "role": role.name_role(),
                "term": role.term,
            }));
        }
    }

    Value::Array(roles)
}

fn convert_faults_to_json(recording: &Recording) -> Value {
    let mut faults = Vec::new();
    for fault in &recording.faults {
        faults.push(json!({
            "kind": fault.kind,
            "lanes": fault.lanes,
            "start": fault.period.start.as_ns(),
            "end": find_recorded_end_ns(recording, fault.period.end),
            "text": fault.text,
        }));
    }

    Value::Array(faults)
}

/// Returns `None` for a period that outlasts the recording.
fn find_recorded_end_ns(recording: &Recording, end: SimTime) -> Option<u64> {
    (end <= recording.period.end).then_some(end.as_ns())
}
