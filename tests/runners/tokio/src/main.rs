//! A broadcast node with a task for each message and for each forwarded value.
//!
//! Its output shows the schedule of the tasks, the order of a hash table and the choices of `select!`,
//! so a leak of any of them changes the digest.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{self, AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::sync::{mpsc, oneshot};

const RETRY_INTERVAL: Duration = Duration::from_millis(300);

struct Node {
    neighbours: Mutex<Vec<Value>>,
    messages: Mutex<HashSet<u64>>,
    pending: Mutex<HashMap<u64, oneshot::Sender<()>>>,
    next_msg_id: AtomicU64,
    output: mpsc::UnboundedSender<Value>,
}

impl Node {
    async fn on_envelope(self: Arc<Self>, envelope: Value) {
        let body = &envelope["body"];
        let kind = body["type"].as_str().unwrap();
        let mut reply = json!({ "type": format!("{kind}_ok"), "in_reply_to": body["msg_id"] });

        match kind {
            "topology" => {
                let own = &body["topology"][envelope["dest"].as_str().unwrap()];
                *self.neighbours.lock().unwrap() = own.as_array().unwrap().clone();
            }
            "broadcast" => self.on_broadcast(&envelope),
            "broadcast_ok" => {
                self.pending
                    .lock()
                    .unwrap()
                    .remove(&body["in_reply_to"].as_u64().unwrap());
                return;
            }
            "read" => reply["messages"] = json!(*self.messages.lock().unwrap()),
            _ => {}
        }

        self.send(&envelope["dest"], &envelope["src"], &reply);
    }

    fn on_broadcast(self: &Arc<Self>, envelope: &Value) {
        let message = envelope["body"]["message"].as_u64().unwrap();
        if !self.messages.lock().unwrap().insert(message) {
            return;
        }

        for neighbour in self.neighbours.lock().unwrap().iter() {
            let own = envelope["dest"].clone();
            tokio::spawn(Arc::clone(self).forward(own, neighbour.clone(), message));
        }
    }

    async fn forward(self: Arc<Self>, own: Value, neighbour: Value, message: u64) {
        let msg_id = self.next_msg_id.fetch_add(1, Ordering::Relaxed);
        let (sender, mut acknowledged) = oneshot::channel();
        self.pending.lock().unwrap().insert(msg_id, sender);

        let body = json!({ "type": "broadcast", "msg_id": msg_id, "message": message });
        loop {
            self.send(&own, &neighbour, &body);
            tokio::select! {
                _ = &mut acknowledged => return,
                () = tokio::time::sleep(RETRY_INTERVAL) => {}
            }
        }
    }

    fn send(&self, from: &Value, to: &Value, body: &Value) {
        let envelope = json!({ "src": from, "dest": to, "body": body });
        self.output.send(envelope).unwrap();
    }
}

#[tokio::main]
async fn main() -> io::Result<()> {
    let (output, mut unsent) = mpsc::unbounded_channel();
    let node = Arc::new(Node {
        neighbours: Mutex::default(),
        messages: Mutex::default(),
        pending: Mutex::default(),
        next_msg_id: AtomicU64::new(1),
        output,
    });

    tokio::spawn(async move {
        let mut stdout = io::stdout();
        while let Some(envelope) = unsent.recv().await {
            stdout
                .write_all(format!("{envelope}\n").as_bytes())
                .await
                .unwrap();
        }
    });

    let mut lines = BufReader::new(io::stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        tokio::spawn(Arc::clone(&node).on_envelope(serde_json::from_str(&line)?));
    }
    Ok(())
}
