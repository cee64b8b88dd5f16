//! A node for Maelstrom's broadcast workload.
//!
//! It forwards each new message to its neighbours in the topology, and retries every second until the
//! neighbour acknowledges it.
//!
//! With the argument `--give-up` it has a bug: it stops after 10 attempts. Short partitions do no
//! harm, but a long one loses messages.

use std::collections::{BTreeSet, HashSet};
use std::io::{self, BufRead};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// An error code of Maelstrom's protocol.
const NOT_SUPPORTED: u32 = 10;

/// The `msg_id` of each request without an acknowledgement.
type Pending = Arc<Mutex<HashSet<u64>>>;

/// The main thread handles all input.
struct Node {
    id: Value,
    neighbours: Vec<Value>,
    messages: BTreeSet<u64>,
    last_msg_id: u64,
    pending: Pending,
    retries: Sender<Retry>,
}

/// All attempts share one `msg_id`, so a late acknowledgement also ends the retries.
struct Retry {
    due: Instant,
    attempts: u32,
    msg_id: u64,
    envelope: Value,
}

impl Node {
    fn on_envelope(&mut self, envelope: &Value) {
        let body = &envelope["body"];

        match body["type"].as_str().unwrap_or_default() {
            "init" => {
                self.id = body["node_id"].clone();
                self.reply(envelope, json!({ "type": "init_ok" }));
            }
            "topology" => {
                let own = &body["topology"][self.id.as_str().unwrap_or_default()];
                self.neighbours = own.as_array().cloned().unwrap_or_default();
                self.reply(envelope, json!({ "type": "topology_ok" }));
            }
            "broadcast" => {
                self.on_broadcast(body["message"].as_u64().unwrap(), &envelope["src"]);
                self.reply(envelope, json!({ "type": "broadcast_ok" }));
            }
            "broadcast_ok" => {
                let msg_id = body["in_reply_to"].as_u64().unwrap();
                self.pending.lock().unwrap().remove(&msg_id);
            }
            "read" => self.reply(
                envelope,
                json!({ "type": "read_ok", "messages": self.messages }),
            ),
            // An answer to a reply could start an endless exchange of errors.
            _ if body.get("in_reply_to").is_some() => {}
            kind => {
                let text = format!("unknown type {kind}");
                self.reply(
                    envelope,
                    json!({ "type": "error", "code": NOT_SUPPORTED, "text": text }),
                );
            }
        }
    }

    fn on_broadcast(&mut self, message: u64, sender: &Value) {
        if !self.messages.insert(message) {
            return;
        }

        for neighbour in self.neighbours.iter().filter(|one| *one != sender) {
            self.last_msg_id += 1;
            let msg_id = self.last_msg_id;
            let body = json!({ "type": "broadcast", "msg_id": msg_id, "message": message });
            let envelope = json!({ "src": self.id, "dest": neighbour, "body": body });

            self.pending.lock().unwrap().insert(msg_id);
            println!("{envelope}");

            let retry = Retry {
                due: Instant::now() + RETRY_INTERVAL,
                attempts: 1,
                msg_id,
                envelope,
            };
            self.retries.send(retry).unwrap();
        }
    }

    fn reply(&self, request: &Value, mut body: Value) {
        body["in_reply_to"] = request["body"]["msg_id"].clone();
        println!(
            "{}",
            json!({ "src": self.id, "dest": request["src"], "body": body })
        );
    }
}

/// All retries wait equally long, so the queue is in the order of their times.
fn repeat_requests(
    queue: &Receiver<Retry>,
    retries: &Sender<Retry>,
    pending: &Pending,
    max_attempts: u32,
) {
    for mut retry in queue {
        let is_pending = || pending.lock().unwrap().contains(&retry.msg_id);
        if is_pending() {
            thread::sleep(retry.due.saturating_duration_since(Instant::now()));
        }
        if !is_pending() {
            continue;
        }

        if retry.attempts == max_attempts {
            let message = &retry.envelope["body"]["message"];
            let neighbour = retry.envelope["dest"].as_str().unwrap_or_default();
            eprintln!("giving up on message {message} for {neighbour}");
            continue;
        }

        println!("{}", retry.envelope);
        retry.attempts += 1;
        retry.due = Instant::now() + RETRY_INTERVAL;
        retries.send(retry).unwrap();
    }
}

fn main() -> io::Result<()> {
    let gives_up = std::env::args().any(|argument| argument == "--give-up");
    let max_attempts = if gives_up { 10 } else { u32::MAX };

    let (retries, queue) = mpsc::channel();
    let pending = Pending::default();
    let mut node = Node {
        id: Value::Null,
        neighbours: Vec::new(),
        messages: BTreeSet::new(),
        last_msg_id: 0,
        pending: Arc::clone(&pending),
        retries: retries.clone(),
    };
    thread::spawn(move || repeat_requests(&queue, &retries, &pending, max_attempts));

    for line in io::stdin().lock().lines() {
        node.on_envelope(&serde_json::from_str(&line?)?);
    }
    Ok(())
}
