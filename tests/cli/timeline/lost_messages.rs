//! Traces show each lost message with its kind, sender, receiver, reason and content.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::folder::Folder;

/// Loses messages in every way.
const LOSSES: &str = "protocol = 'raft'\nnodes = 3\nduration = '2s'\ndisk.sync = '15ms'
clients = { count = 8, think = '10ms', retry = '50ms' }
faults = [
    { kind = 'drop', message = 'Appended', at = '400ms' },
    { kind = 'fail_sync', target = 'follower', at = '500ms' },
    { kind = 'degrade', loss = 0.5, at = '600ms', for = '30ms' },
    { kind = 'crash', target = 'all', at = '700ms', for = '20ms' },
    { kind = 'stall_disk', target = 'all', at = '1200ms', for = '200ms' },
    { kind = 'pause', target = 'leader', at = '1300ms', for = '200ms' },
    { kind = 'crash', target = 'all', at = '1400ms', for = '20ms' },
    { kind = 'partition', isolate = 0, at = '1500ms', for = '200ms' },
    { kind = 'degrade', bandwidth = 100, at = '1800ms', for = '200ms' },
    { kind = 'crash', target = 'all', at = '1950ms', for = '20ms' },
]
[network]
latency = '2ms'
loss = 0.01
corrupt = 0.01
burst_loss = 0.5
burst_every = '2s'
burst_lasts = '50ms'
bandwidth = 100_000
buffer = 300";

/// The time in ns, the link, the kind, the reason and the content of a lost message.
type LostMessage = (u64, String, String, String, String);

fn read_losses_of_trace(trace: &str) -> Vec<LostMessage> {
    let mut losses = Vec::new();
    for line in trace.lines() {
        let line: Value = serde_json::from_str(line).unwrap();
        let text = line["text"].as_str().unwrap();
        let (kind, rest) = text.split_once(": ").unwrap();
        let (why, content) = rest.split_once("; content: ").unwrap();

        // Only requests and responses have an id.
        let link = line["place"].as_str().unwrap();
        assert_eq!(content.starts_with('#'), link.contains('c'), "{line}");
        let content = content.trim_start_matches(|c: char| !c.is_alphabetic());
        assert!(content.contains(kind), "{line}");

        let time = line["time"].as_u64().unwrap();
        losses.push((time, link.into(), kind.into(), why.into(), content.into()));
    }

    losses
}

fn read_losses_of_chrome_trace(trace: &str) -> Vec<LostMessage> {
    let trace: Value = serde_json::from_str(trace).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();

    let mut lanes = Vec::new();
    let mut losses = Vec::new();
    for event in trace["traceEvents"].as_array().unwrap() {
        let args = &event["args"];
        if event["name"] == "process_name" {
            lanes.push(text(&args["name"]));
        } else if event["cat"] == "lost" {
            let time = (event["ts"].as_f64().unwrap() * 1e3).round() as u64;
            let sender = &lanes[event["pid"].as_u64().unwrap() as usize - 1];
            let link = format!("{sender} -> {}", text(&args["to"]));
            let kind = text(&event["name"]).replace("lost ", "");
            losses.push((time, link, kind, text(&args["why"]), text(&args["text"])));
        }
    }

    losses
}

/// The text of the trace comes from the engine when it loses the message. The timeline takes its
/// text from the sending, and must find the sent message that belongs to each loss.
#[test]
fn each_way_of_losing_a_message_shows_its_content() {
    let folder = Folder::new("lost-contents");
    folder.write("a.toml", LOSSES);
    let replay = |options: &str| folder.atropos(&format!("replay a.toml {options}")).with(0);

    let mut losses = read_losses_of_trace(&replay("--trace jsonl --kind lost").out);
    let reasons: BTreeSet<&str> = losses.iter().map(|loss| loss.3.as_str()).collect();
    assert_eq!(
        Vec::from_iter(reasons),
        [
            "corrupted: dropped by the receiver",
            "dropped by a fault",
            "lost by chance",
            "lost in a burst",
            "the buffer of the link is full",
            "the link is blocked",
            "the link is degraded",
            "the message waited for a write that failed",
            "the receiver crashed before it handled the message",
            "the receiver is down",
            "the sender crashed while the message waited for a sync",
            "the sender's host crashed before the message had left it",
        ]
    );

    let printed = replay("--kind lost").out;
    assert_eq!(printed.matches("; content: ").count(), losses.len());
    let log = replay("--trace shiviz").out;
    assert_eq!(log.matches("; content: ").count(), losses.len());

    let mut drawn = read_losses_of_chrome_trace(&replay("--trace chrome").out);
    assert_eq!(drawn.len(), losses.len());
    drawn.sort();
    losses.sort();
    for (drawn, lost) in drawn.iter().zip(&losses) {
        // The timeline shortens long contents.
        let start = drawn.4.split('…').next().unwrap();
        assert!(lost.4.starts_with(start), "{drawn:?} {lost:?}");
        assert_eq!(
            (drawn.0, &drawn.1, &drawn.2, &drawn.3),
            (lost.0, &lost.1, &lost.2, &lost.3)
        );
    }

    // A period includes the losses of messages that were sent before it.
    let late = read_losses_of_chrome_trace(&replay("--trace chrome --from 1400ms").out);
    losses.retain(|loss| loss.0 >= 1_400_000_000);
    assert_eq!(late.len(), losses.len());
}
