//! A node for Maelstrom's workload `unique-ids`, with a thread for each request.
//!
//! It has a race that the compiler accepts: it takes the lock once to read the counter, and again to
//! write it. With the argument `--fixed`, it keeps the lock.

use std::io::{self, BufRead};
use std::sync::Mutex;
use std::thread;

use serde_json::{Value, json};

static COUNTER: Mutex<u64> = Mutex::new(0);

fn take_id_with_race(node: &str) -> String {
    let number = *COUNTER.lock().unwrap();
    let id = format!("{node}-{number}");
    *COUNTER.lock().unwrap() = number + 1;
    id
}

fn take_id(node: &str) -> String {
    let mut counter = COUNTER.lock().unwrap();
    let id = format!("{node}-{counter}");
    *counter += 1;
    id
}

fn answer(request: &Value, is_fixed: bool) {
    let node = request["dest"].as_str().unwrap_or_default();

    let mut body = match request["body"]["type"].as_str() {
        Some("init") => json!({ "type": "init_ok" }),
        _ if is_fixed => json!({ "type": "generate_ok", "id": take_id(node) }),
        _ => json!({ "type": "generate_ok", "id": take_id_with_race(node) }),
    };

    body["in_reply_to"] = request["body"]["msg_id"].clone();
    println!(
        "{}",
        json!({ "src": node, "dest": request["src"], "body": body })
    );
}

fn main() -> io::Result<()> {
    let is_fixed = std::env::args().any(|argument| argument == "--fixed");

    for line in io::stdin().lock().lines() {
        let request = serde_json::from_str(&line?)?;
        thread::spawn(move || answer(&request, is_fixed));
    }
    Ok(())
}
