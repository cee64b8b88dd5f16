//! A node for `unique-ids` with a thread for each request. Its argument selects how it counts.

use std::io::{self, BufRead};
use std::sync::Mutex;
use std::thread;

static COUNTER: Mutex<u64> = Mutex::new(0);

fn take_id(way: &str) -> String {
    if way == "lost-update" {
        let number = *COUNTER.lock().unwrap();
        let id = number.to_string();
        *COUNTER.lock().unwrap() = number + 1;
        return id;
    }

    let mut counter = COUNTER.lock().unwrap();
    *counter = if way == "wraps" {
        (*counter + 1) % 3
    } else {
        *counter + 1
    };
    counter.to_string()
}

fn find_field<'a>(line: &'a str, name: &str) -> &'a str {
    let (_, rest) = line.split_once(&format!("\"{name}\":")).unwrap();
    rest.split([',', '}']).next().unwrap()
}

fn answer(line: &str, way: &str) {
    let result = match find_field(line, "type") {
        "\"init\"" => r#""type":"init_ok""#.to_owned(),
        _ => format!(r#""type":"generate_ok","id":{}"#, take_id(way)),
    };

    let [client, node, id] = ["src", "dest", "msg_id"].map(|name| find_field(line, name));
    println!(r#"{{"src":{node},"dest":{client},"body":{{"in_reply_to":{id},{result}}}}}"#);
}

fn main() {
    let way: &str = std::env::args().nth(1).unwrap_or_default().leak();

    for line in io::stdin().lock().lines() {
        thread::spawn(move || answer(&line.unwrap(), way));
    }
}
