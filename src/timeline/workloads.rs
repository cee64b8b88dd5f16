//! Explains the violation of a program's workload, and follows a lost element or add to its node.

use serde_json::Value as Json;

use super::explanation::{Explanation, Subject, format_time, quote};
use super::operations::{HistoryViolation, Operations};
use super::recording::{Delivery, Message, Recording};
use crate::check::CheckInput;
use crate::check::workloads::{WorkloadAnomaly, WorkloadViolation};
use crate::history::{HistoryOperation, Value};

/// The numbers in these fields can equal an element only by chance.
const ID_FIELDS: [&str; 2] = ["msg_id", "in_reply_to"];

impl HistoryViolation {
    pub(super) fn from_workload(
        check: &str,
        violation: &WorkloadViolation,
        case: &CheckInput,
    ) -> Option<Self> {
        let find_source = |event: &usize| {
            let has_event =
                |one: &HistoryOperation| one.invoked == *event || one.returned == Some(*event);
            case.operations().iter().position(has_event)
        };

        let mut sources: Vec<usize> = violation.events.iter().filter_map(find_source).collect();
        let impossible = *sources.last()?;
        sources.sort_unstable();
        sources.dedup();

        Some(HistoryViolation {
            check: check.to_owned(),
            sources,
            impossible,
            writer: None,
            is_minimal: None,
            reason: Some(violation.message.clone()),
            anomalies: Vec::new(),
        })
    }
}

impl Explanation<'_> {
    /// Lists the messages that carried a lost element to the node whose read lacks it.
    pub(super) fn follow_lost_element(
        &mut self,
        violation: &WorkloadViolation,
        recording: &Recording,
        operations: &Operations,
    ) -> Option<()> {
        let element = find_lost_element(violation)?;

        let node = find_answering_node(recording, operations)?;
        let name = recording.label_lane(node);

        let carriers = list_carriers(recording, node, element)?;
        let is_handled = |index: &usize| {
            matches!(
                recording.messages[*index].delivery,
                Delivery::Handled { .. }
            )
        };

        if let Some(handled) = carriers.iter().copied().rfind(is_handled) {
            self.add(
                0,
                format!("{name} received the value {element}, last in this message:"),
                None,
            );
            self.describe_carrier(&recording.messages[handled], handled, recording);
        } else if let Some((&first, &last)) = carriers.first().zip(carriers.last()) {
            let count = carriers.len();
            let text = format!(
                "{name} never received the value {element}. Messages to {name} that contain it: \
                 {count}, none of which arrived."
            );
            self.add(0, text, None);

            self.describe_carrier(&recording.messages[first], first, recording);
            if last != first {
                self.describe_carrier(&recording.messages[last], last, recording);
            }

            let sent = format_time(recording.messages[last].sent);
            self.add(
                1,
                format!("After {sent}, no node sent the value to {name} again."),
                None,
            );
        } else {
            self.add(
                0,
                format!("No message to {name} contains the value {element}."),
                None,
            );
        }

        Some(())
    }

    /// A sum does not say which add it lacks, but the messages that the reading node has missed can.
    pub(super) fn list_missed_messages(&mut self) -> Option<()> {
        let recording = self.recording;
        let node = find_answering_node(recording, self.operations)?;

        let is_from_peer = |message: &Message| message.to == node && message.from < recording.nodes;
        let is_missed = |index: &usize| {
            let message = &recording.messages[*index];
            is_from_peer(message) && matches!(message.delivery, Delivery::Lost { .. })
        };
        let missed: Vec<usize> = (0..recording.messages.len()).filter(is_missed).collect();
        let first = *missed.first()?;

        let text = format!(
            "{} missed {} of the {} messages from other nodes, first this one:",
            recording.label_lane(node),
            missed.len(),
            recording
                .messages
                .iter()
                .filter(|one| is_from_peer(one))
                .count()
        );
        self.add(0, text, None);
        self.describe_carrier(&recording.messages[first], first, recording);

        let origin = recording.messages[first].origin;
        let cause = origin.and_then(|origin| recording.find_received_message(origin.created_in));
        if let Some((index, request)) = cause.filter(|(_, cause)| cause.from >= recording.nodes) {
            let client = recording.label_lane(request.from);
            let text = format!(
                "It was sent for the request {} of {client}.",
                quote(&request.text)
            );
            self.add(2, text, Some(Subject::Message(index)));
        }

        Some(())
    }

    fn describe_carrier(&mut self, message: &Message, index: usize, recording: &Recording) {
        let fate = match message.delivery {
            Delivery::Handled { .. } => format!("it arrived at {}", format_time(message.ended)),
            Delivery::Lost { why } => format!("it was lost ({why})"),
            Delivery::Pending => "it was not handled".to_owned(),
        };

        let text = format!(
            "{} sent {} at {}; {fate}.",
            recording.label_lane(message.from),
            quote(&message.text),
            format_time(message.sent)
        );
        self.add(1, text, Some(Subject::Message(index)));
    }
}

/// Returns the node that has given the impossible result.
fn find_answering_node(recording: &Recording, operations: &Operations) -> Option<usize> {
    let read = operations.find_by_source(operations.violation.as_ref()?.impossible)?;
    let (_, response) = recording.find_received_message(operations.list[read].return_step?)?;
    Some(response.from)
}

pub(super) fn is_wrong_sum(violation: &WorkloadViolation) -> bool {
    violation.kind == WorkloadAnomaly::WrongCount.name()
}

pub(super) fn find_lost_element(violation: &WorkloadViolation) -> Option<i64> {
    match violation.value {
        Some(Value::Int(element)) if violation.kind == WorkloadAnomaly::Lost.name() => {
            Some(element)
        }
        _ => None,
    }
}

/// Returns the messages to `node` that contain `element`, or `None` if the recording has only a part
/// of the messages or of their content.
pub(super) fn list_carriers(
    recording: &Recording,
    node: usize,
    element: i64,
) -> Option<Vec<usize>> {
    if recording.is_truncated || recording.period.start.as_ns() > 0 {
        return None;
    }

    let mut carriers = Vec::new();
    for (index, message) in recording.messages.iter().enumerate() {
        if message.to != node {
            continue;
        }

        let body = &message.text[message.text.find('{')?..];
        if contains_number(&serde_json::from_str(body).ok()?, element) {
            carriers.push(index);
        }
    }

    Some(carriers)
}

fn contains_number(json: &Json, number: i64) -> bool {
    match json {
        Json::Array(items) => items.iter().any(|item| contains_number(item, number)),
        Json::Object(fields) => fields.iter().any(|(name, value)| {
            let is_match = name.parse() == Ok(number) || contains_number(value, number);
            is_match && !ID_FIELDS.contains(&name.as_str())
        }),
        _ => json.as_f64() == Some(number as f64),
    }
}
