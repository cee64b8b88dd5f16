//! A server for every workload, with switches that break it, and its client.
//!
//! * `gallery serve WORKLOAD [SWITCH]` answers the requests of the client, which are lines of JSON.
//! * `gallery` is the client, `gallery test` is the program of the workload `test`, and
//!   `gallery health` tries to reach the server of its own host.
//!
//! The state of each workload is one log of writes, and each read is computed from that log. So a
//! switch does the same to all workloads. Without a switch, the server is linearizable and durable.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

const FIRST_HOST: [u8; 4] = [10, 1, 0, 1];
const PORT: u16 = 7000;
const TIMEOUT: Duration = Duration::from_millis(300);

/// A switch acts on one in so many writes or requests.
const PERIOD: u64 = 10;
/// Positions have gaps, so that a write fits between two others.
const POSITION_STEP: i64 = 2;
const INVENTED: i64 = 1_000_000;
/// The age of the state from which `goes-back` reads.
const LAG: Duration = Duration::from_millis(200);
/// A longer pause between requests is the end of the workload.
const REST: Duration = Duration::from_millis(400);

/// The key of the workloads that have no keys.
const ONLY_KEY: i64 = 0;
/// A dequeue writes the position of its element to this key.
const TAKEN: i64 = -1;
/// In `map`, a delete writes this value.
const DELETED: i64 = -1;

const REFUSAL: &str = r#"{"type": "error", "code": 11}"#;
const UNKNOWN_OUTCOME: &str = r#"{"type": "error", "code": 13}"#;
const ABORT: &str = r#"{"type": "error", "code": 30}"#;
const OTHER_VALUE: &str = r#"{"type": "error", "code": 22}"#;

/// A key and a value.
type Change = (i64, i64);

/// One atomic write. Its position is also its offset, its revision and its id.
#[derive(Clone)]
struct Entry {
    position: i64,
    changes: Vec<Change>,
    time: Instant,
}

struct Server {
    workload: String,
    switch: String,
    file: File,
    log: Vec<Entry>,
    is_read_only: bool,
    aborts_writes: bool,
    /// The number of entries from before the start.
    recovered: usize,
    has_hidden: bool,
    /// The number of the request, and the value.
    hidden: Option<(u64, i64)>,
    requests: u64,
    writes: u64,
    last_request: Instant,
}

fn main() -> io::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();

    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["serve", workload] => serve(Server::recover(workload, "")?),
        ["serve", workload, switch] => serve(Server::recover(workload, switch)?),
        ["test"] => {
            run_test();
            Ok(())
        }
        ["health"] => TcpStream::connect(("127.0.0.1", PORT)).map(drop),
        _ => run_client(),
    }
}

fn serve(server: Server) -> io::Result<()> {
    let server = Arc::new(Mutex::new(server));

    for stream in TcpListener::bind(("0.0.0.0", PORT))?.incoming() {
        let (stream, server) = (stream?, Arc::clone(&server));
        std::thread::spawn(move || serve_connection(&stream, &server));
    }
    Ok(())
}

fn serve_connection(mut stream: &TcpStream, server: &Mutex<Server>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);

    loop {
        let request = read_line(&mut reader)?;
        let switch = server.lock().unwrap().count_request();
        if switch == "answers-late" {
            sleep(2 * TIMEOUT);
        }

        // The state of this read is from before its request.
        if switch == "reads-stale-slowly" && request.contains("read") {
            let response = server.lock().unwrap().answer_with_first_value(&request);
            sleep(LAG);
            stream.write_all(format!("{response}\n").as_bytes())?;
            continue;
        }

        let response = match switch.as_str() {
            _ if server.lock().unwrap().hides_write(&request) => UNKNOWN_OUTCOME.to_owned(),
            _ if server.lock().unwrap().postpones_sync(&request) => UNKNOWN_OUTCOME.to_owned(),
            "refuses" | "refuses-all" => REFUSAL.to_owned(),
            "refuses-falsely" => {
                server.lock().unwrap().answer(&request);
                REFUSAL.to_owned()
            }
            _ => server.lock().unwrap().answer(&request),
        };
        stream.write_all(format!("{response}\n").as_bytes())?;

        let server = server.lock().unwrap();
        if server.syncs_late() {
            server.file.sync_data()?;
        }
    }
}

fn fail(reason: &str) {
    eprintln!("ERROR: cannot recover\nERROR: {reason}");
    std::process::exit(1);
}

impl Server {
    fn recover(workload: &str, switch: &str) -> io::Result<Self> {
        // This is correct too.
        if switch == "listens-to-peers-first" {
            std::mem::forget(TcpListener::bind(("0.0.0.0", PORT + 1))?);
            if std::fs::exists("log")? {
                sleep(Duration::from_secs(12));
            }
        }

        let mut file = (File::options().create(true).read(true).append(true)).open("log")?;
        let mut text = String::new();
        file.read_to_string(&mut text)?;

        // After a crash, any unsynced page can be zeros.
        text.truncate(text.find('\0').unwrap_or(text.len()));

        // A crash can cut the last line short, and a kill can leave it unsynced.
        text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
        file.set_len(text.len() as u64)?;

        match switch {
            _ if text.is_empty() => {}
            "exits-in-recovery" => std::process::exit(1),
            "syncs-late-and-exits" if !text.lines().count().is_multiple_of(4) => {
                std::process::exit(1);
            }
            "refuses-short-and-long-logs" => match text.lines().count() {
                1..3 => fail("the log is too short"),
                3..6 => {}
                _ => fail("the log is too long"),
            },
            "forgets-first-write" => drop(text.drain(..=text.find('\n').unwrap())),
            "hangs-in-recovery" => sleep(Duration::from_secs(3_600)),
            "spins-in-recovery" => (0..u64::MAX).for_each(|round| _ = std::hint::black_box(round)),
            // Both are correct. The first shows each write after `LAG`, and again so after a restart.
            "recovers-slowly" | "starts-slowly" => sleep(Duration::from_secs(12)),
            // The next recovery takes this byte for the end of the log.
            "leaves-gap-in-recovery" => file.write_all(b"\0")?,
            "rewrites-in-recovery" => {
                file.set_len(0)?;
                file.sync_all()?;
                file.write_all(text.as_bytes())?;
            }
            _ => {}
        }
        file.sync_all()?;
        File::open(".")?.sync_all()?;

        let time = Instant::now();
        let parse = |line| {
            let numbers = list_numbers(line);
            Entry {
                position: numbers[0],
                changes: list_pairs(&numbers[1..]),
                time,
            }
        };

        Ok(Server {
            workload: workload.to_owned(),
            switch: switch.to_owned(),
            file,
            log: text.lines().map(parse).collect(),
            is_read_only: switch == "read-only-after-restart" && !text.is_empty(),
            aborts_writes: switch == "aborts"
                || (switch == "aborts-after-restart" && !text.is_empty()),
            recovered: text.lines().count(),
            has_hidden: false,
            hidden: None,
            requests: 0,
            writes: 0,
            last_request: time,
        })
    }

    /// The switch `shows-hidden-write` drops one write with an unknown outcome. Much later, one read
    /// returns its value.
    fn hides_write(&mut self, request: &str) -> bool {
        let is_due = self.switch == "shows-hidden-write" && self.writes > 2 && !self.has_hidden;
        if !is_due || !request.contains(r#""write""#) {
            return false;
        }

        self.has_hidden = true;
        self.hidden = Some((self.requests, list_numbers(find_field(request, "value"))[0]));
        true
    }

    /// The switch `shows-unsynced` is correct with `only_final_reads`. After a few writes, it neither syncs
    /// nor acknowledges any until a read has shown them.
    fn postpones_sync(&mut self, request: &str) -> bool {
        if self.switch != "shows-unsynced" || self.writes < 3 || self.recovered > 0 {
            return false;
        }
        if request.contains("read") || request.contains("scan") {
            self.switch.clear();
            return false;
        }

        self.switch = "syncs-late".to_owned();
        self.answer(request);
        self.switch = "shows-unsynced".to_owned();
        true
    }

    /// Both switches act only after a restart, and accept writes of new keys.
    fn refuses_change(&self, kind: &str, request: &str) -> bool {
        let is_old = |key| {
            list_changes(&self.log[..self.recovered], key)
                .next()
                .is_some()
        };

        match (self.switch.as_str(), kind) {
            ("freezes-old-keys", "write") => is_old(list_numbers(find_field(request, "key"))[0]),
            ("freezes-old-keys", "txn") => request.split('[').any(|step| {
                let numbers = list_numbers(step.split(']').next().unwrap());
                step.starts_with('"') && numbers.len() == 2 && is_old(numbers[0])
            }),
            ("only-writes-after-restart", "cas" | "delete") => self.recovered > 0,
            _ => false,
        }
    }

    fn syncs_late(&self) -> bool {
        self.switch.starts_with("syncs-late")
    }

    /// Returns the switch if it acts on this request.
    fn count_request(&mut self) -> String {
        if self.switch == "loses-at-rest" && self.last_request.elapsed() > REST {
            self.log.clear();
        }
        self.last_request = Instant::now();
        self.requests += 1;

        let is_due = self.requests.is_multiple_of(PERIOD) || self.switch == "refuses-all";
        if is_due {
            self.switch.clone()
        } else {
            String::new()
        }
    }

    fn answer(&mut self, request: &str) -> String {
        let kind = find_field(request, "type").trim_matches('"');
        let number = |name| list_numbers(find_field(request, name))[0];
        let is_counter = self.workload.ends_with("counter");

        let (field, result) = match kind {
            "txn" if self.aborts_writes && request.contains("append") => return ABORT.to_owned(),
            "cas" if self.switch == "never-matches" => return OTHER_VALUE.to_owned(),
            _ if self.refuses_change(kind, request) => return REFUSAL.to_owned(),
            _ if self.is_read_only && kind != "read" => return REFUSAL.to_owned(),
            "echo" if self.switch == "invents" => ("echo", r#""invented""#.to_owned()),
            "echo" => ("echo", find_field(request, "echo").to_owned()),
            "generate" => ("id", self.append(ONLY_KEY, 0)),
            "broadcast" => ("", self.append(ONLY_KEY, number("message"))),
            "add" if is_counter => ("", self.append(ONLY_KEY, number("delta"))),
            "add" | "enqueue" => ("", self.append(ONLY_KEY, number("element"))),
            "write" => ("", self.append(number("key"), number("value"))),
            "delete" => ("", self.append(number("key"), DELETED)),
            "read" if self.switch == "refuses-long-reads" && self.log.len() > 5 => {
                return REFUSAL.to_owned();
            }
            "read"
                if self
                    .hidden
                    .is_some_and(|(at, _)| self.requests > at + 2 * PERIOD) =>
            {
                ("value", self.hidden.take().unwrap().1.to_string())
            }
            "scan" => ("value", self.scan()),
            "cas" if list_values(&self.log, number("key")).last() != Some(&number("from")) => {
                return OTHER_VALUE.to_owned();
            }
            "cas" => ("", self.append(number("key"), number("to"))),
            "send" => ("offset", self.append(number("key"), number("msg"))),
            "put" => ("revision", self.append(ONLY_KEY, number("value"))),
            "transfer" => {
                let amount = number("amount");
                self.commit(vec![(number("from"), -amount), (number("to"), amount)]);
                ("", String::new())
            }
            "txn" => ("txn", self.run_transaction(find_field(request, "txn"))),
            "dequeue" => ("value", self.dequeue()),
            "read" if self.workload == "broadcast" => ("messages", self.read(request)),
            "read" => ("value", self.read(request)),
            "watch" => ("events", self.list_events(ONLY_KEY, number("after") + 1)),
            "poll" => ("msgs", self.poll(find_field(request, "offsets"))),
            "commit_offsets" => ("", String::new()),
            "list_committed_offsets" => ("offsets", "{}".to_owned()),
            _ => panic!("the gallery lacks the request {request}"),
        };

        match field {
            "" if self.switch == "adds-a-field" => format!(r#"{{"type": "{kind}_ok", "x": 1}}"#),
            "" => format!(r#"{{"type": "{kind}_ok"}}"#),
            _ => format!(r#"{{"type": "{kind}_ok", "{field}": {result}}}"#),
        }
    }

    fn answer_with_first_value(&self, request: &str) -> String {
        let key = list_numbers(find_field(request, "key"))[0];
        let values = list_values(&self.log, key);
        format!(
            r#"{{"type": "read_ok", "value": {}}}"#,
            format_value(values.first())
        )
    }

    /// Returns the log that reads see.
    fn view(&self) -> &[Entry] {
        let lags = match self.switch.as_str() {
            "goes-back" => self.requests % PERIOD < 2,
            other => other == "recovers-slowly",
        };
        if !lags {
            return &self.log;
        }
        &self.log[..self.log.partition_point(|one| one.time.elapsed() > LAG)]
    }

    fn read(&self, request: &str) -> String {
        let number = |name| list_numbers(find_field(request, name))[0];
        let sum = |key| list_values(self.view(), key).iter().sum::<i64>();

        match self.workload.as_str() {
            "lin-kv" => format_value(list_values(self.view(), number("key")).last()),
            "g-counter" | "pn-counter" => sum(ONLY_KEY).to_string(),
            "bank" => format!("{:?}", Vec::from_iter((0..number("accounts")).map(sum))),
            _ => format!("{:?}", list_values(self.view(), ONLY_KEY)),
        }
    }

    /// The switches `keeps-deleted` and `keeps-first` only concern this request.
    fn scan(&self) -> String {
        let mut entries = BTreeMap::new();

        for &(key, value) in self.view().iter().flat_map(|entry| &entry.changes) {
            match (value, self.switch.as_str()) {
                (DELETED, "keeps-deleted") => {}
                (DELETED, _) => _ = entries.remove(&key),
                (_, "keeps-first") if entries.contains_key(&key) => {}
                _ => _ = entries.insert(key, [key, value]),
            }
        }
        format!("{:?}", Vec::from_iter(entries.values()))
    }

    fn list_events(&self, key: i64, first: i64) -> String {
        let events = list_changes(self.view(), key).filter(|[position, _]| *position >= first);
        format!("{:?}", Vec::from_iter(events))
    }

    fn poll(&self, offsets: &str) -> String {
        let describe = |(key, first)| format!(r#""{key}": {}"#, self.list_events(key, first));
        let logs = list_pairs(&list_numbers(offsets)).into_iter().map(describe);
        format!("{{{}}}", Vec::from_iter(logs).join(", "))
    }

    fn dequeue(&mut self) -> String {
        let taken = BTreeSet::from_iter(list_values(self.view(), TAKEN));
        let next = list_changes(self.view(), ONLY_KEY).find(|[at, _]| !taken.contains(at));

        if let Some([position, _]) = next {
            self.append(TAKEN, position);
        }
        format_value(next.as_ref().map(|[_, element]| element))
    }

    fn run_transaction(&mut self, steps: &str) -> String {
        let mut changes: Vec<Change> = Vec::new();
        let mut results = Vec::new();

        for step in steps.split('[').filter(|step| step.starts_with('"')) {
            let function = step.split(',').next().unwrap();
            let numbers = list_numbers(step);
            let key = numbers[0];

            let result = if let Some(&value) = numbers.get(1) {
                changes.push((key, value));
                value.to_string()
            } else {
                let mut values = list_values(self.view(), key);
                values.extend(changes.iter().filter(|own| own.0 == key).map(|own| own.1));

                match self.workload.as_str() {
                    "txn-list-append" => format!("{values:?}"),
                    _ => format_value(values.last()),
                }
            };
            results.push(format!("[{function}, {key}, {result}]"));
        }

        if !changes.is_empty() {
            self.commit(changes);
        }
        format!("[{}]", results.join(", "))
    }

    fn append(&mut self, key: i64, value: i64) -> String {
        self.commit(vec![(key, value)]).to_string()
    }

    /// Returns the position of the write. Most switches act here, and spare the file.
    fn commit(&mut self, changes: Vec<Change>) -> i64 {
        let position = self.log.last().map_or(0, |last| last.position) + POSITION_STEP;
        let line = format!("{position} {changes:?}\n");
        if self.switch != "stores-nothing" {
            let written = self.file.write_all(line.as_bytes());
            if written.is_err() || (!self.syncs_late() && self.file.sync_data().is_err()) {
                std::process::exit(1);
            }
        }

        let time = Instant::now();
        let mut entry = Entry {
            position,
            changes,
            time,
        };
        self.log.push(entry.clone());
        self.writes += 1;
        if !self.writes.is_multiple_of(PERIOD) {
            return position;
        }

        let last = self.log.len() - 1;
        entry.position += POSITION_STEP;
        match self.switch.as_str() {
            "loses-all" => self.log.clear(),
            "loses-last" => self.log.truncate(last),
            "loses-middle" => drop(self.log.remove(last - PERIOD as usize / 2)),
            "repeats" => self.log.push(entry),
            "invents" => {
                entry.changes = vec![(entry.changes[0].0, INVENTED + position)];
                self.log.push(entry);
            }
            "reorders" => {
                self.log[last].position = self.log[last - 1].position - 1;
                self.log.swap(last - 1, last);
                return self.log[last - 1].position;
            }
            _ => {}
        }
        position
    }
}

/// Returns the position and the value of each change of `key`.
fn list_changes(log: &[Entry], key: i64) -> impl Iterator<Item = [i64; 2]> {
    log.iter().flat_map(move |entry| {
        let changes = entry.changes.iter().filter(move |change| change.0 == key);
        changes.map(|change| [entry.position, change.1])
    })
}

fn list_values(log: &[Entry], key: i64) -> Vec<i64> {
    list_changes(log, key).map(|[_, value]| value).collect()
}

fn format_value(value: Option<&i64>) -> String {
    value.map_or("null".to_owned(), i64::to_string)
}

/// Returns the JSON of a field. No text in a request has a comma or a bracket.
fn find_field<'a>(json: &'a str, name: &str) -> &'a str {
    let (_, rest) = json.split_once(&format!("\"{name}\":")).expect(name);
    let mut depth = 0;

    let end = rest.find(|letter| {
        depth += i32::from("[{".contains(letter)) - i32::from("]}".contains(letter));
        depth < 0 || (depth == 0 && letter == ',')
    });
    rest[..end.unwrap()].trim()
}

fn list_numbers(text: &str) -> Vec<i64> {
    let words = text.split(|letter: char| letter != '-' && !letter.is_ascii_digit());
    words.filter_map(|word| word.parse().ok()).collect()
}

fn list_pairs(numbers: &[i64]) -> Vec<(i64, i64)> {
    numbers.chunks(2).map(|pair| (pair[0], pair[1])).collect()
}

/// Fails for a line that the end of the connection has cut short.
fn read_line(reader: &mut impl BufRead) -> io::Result<String> {
    let mut line = String::new();
    reader.read_line(&mut line)?;

    match line.pop() {
        Some('\n') => Ok(line),
        _ => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

fn connect() -> io::Result<TcpStream> {
    let address = SocketAddr::from((FIRST_HOST, PORT));
    let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

/// Returns the response, or the error that a client reports.
fn call(connection: &mut Option<TcpStream>, request: &str) -> String {
    let Ok(mut stream) = connection.take().map_or_else(connect, Ok) else {
        sleep(TIMEOUT / 10);
        return REFUSAL.to_owned();
    };

    let sent = stream.write_all(format!("{request}\n").as_bytes());
    let Ok(response) = sent.and_then(|()| read_line(&mut BufReader::new(&stream))) else {
        return UNKNOWN_OUTCOME.to_owned();
    };

    *connection = Some(stream);
    response
}

fn run_client() -> io::Result<()> {
    let mut lines = io::stdin().lines();
    lines.next();

    let mut connection = connect().ok();
    while connection.is_none() {
        sleep(TIMEOUT / 10);
        connection = connect().ok();
    }
    println!(r#"{{"type": "init_ok"}}"#);

    for request in lines {
        println!("{}", call(&mut connection, &request?));
    }
    Ok(())
}

/// Adds an element to a set, and demands that the next read has it.
fn run_test() {
    let element = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
    let connection = &mut None;

    let added = call(
        connection,
        &format!(r#"{{"type": "add", "element": {element}}}"#),
    );
    let read = call(connection, r#"{"type": "read"}"#);
    if added.contains("add_ok") && read.contains("read_ok") {
        assert!(list_numbers(&read).contains(&element), "{element} is lost");
    }
}
