//! A server with a set of integers in a file, and its client for the workload `g-set`.
//!
//! `store serve [no-sync|late-sync] [PEER...]`: after its answer, the server tries once to send an element to
//! each peer. `store client [garbles|silent|no-code]`: the client uses the host that `init`
//! suggests.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const PORT: u16 = 7000;

struct Store {
    file: File,
    elements: BTreeSet<u64>,
    syncs: bool,
    syncs_late: bool,
}

fn main() -> io::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();

    match arguments.first().map(String::as_str) {
        Some("serve") => serve(&arguments[1..]),
        _ => run_client(arguments.last().map_or("", String::as_str)),
    }
}

fn serve(arguments: &[String]) -> io::Result<()> {
    let mut file = File::options()
        .create(true)
        .read(true)
        .append(true)
        .open("set.log")?;
    let mut text = String::new();
    file.read_to_string(&mut text)?;

    // After a crash, any unsynced page can be zeros. A single zero is a flipped bit.
    text.truncate(text.find("\0\0").unwrap_or(text.len()));

    // A crash or a full disk can cut the last line short.
    text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
    file.set_len(text.len() as u64)?;

    let elements = text
        .lines()
        .map(|line| line.trim().parse().expect("the file is damaged"));
    let store = Store {
        file,
        elements: elements.collect(),
        syncs: !arguments.iter().any(|word| word.ends_with("-sync")),
        syncs_late: arguments.iter().any(|word| word == "late-sync"),
    };
    println!("has {} elements", store.elements.len());

    let store = Arc::new(Mutex::new(store));
    for stream in TcpListener::bind(("0.0.0.0", PORT))?.incoming() {
        let (stream, store) = (stream?, Arc::clone(&store));
        let peers = Vec::from_iter(
            arguments
                .iter()
                .filter(|word| word.starts_with('n') && word.len() == 2)
                .cloned(),
        );
        std::thread::spawn(move || answer(&stream, &store, &peers));
    }
    Ok(())
}

/// A line is `read`, `add N`, or `copy N` from a peer.
fn answer(mut stream: &TcpStream, store: &Mutex<Store>, peers: &[String]) -> io::Result<()> {
    let syncs_late = store.lock().unwrap().syncs_late;

    for line in BufReader::new(stream).lines() {
        let line = line?;
        let Some((command, element)) = line.split_once(' ') else {
            let elements = format!("{:?}\n", Vec::from_iter(&store.lock().unwrap().elements));
            stream.write_all(elements.as_bytes())?;
            continue;
        };

        if let Err(error) = store.lock().unwrap().add(element.parse().unwrap()) {
            eprintln!("stops: {error}");
            std::process::exit(1);
        }
        stream.write_all(b"ok\n")?;

        if syncs_late {
            store.lock().unwrap().file.sync_data()?;
        }

        for peer in peers.iter().filter(|_| command == "add") {
            let (peer, copy) = (peer.clone(), format!("copy {element}"));
            std::thread::spawn(move || {
                call(&mut None, &peer, &copy).map_err(|_| println!("gives up on {peer}"))
            });
        }
    }
    Ok(())
}

impl Store {
    fn add(&mut self, element: u64) -> io::Result<()> {
        self.file.write_all(format!("{element:500}\n").as_bytes())?;
        if self.syncs {
            self.file.sync_data()?;
        }

        self.elements.insert(element);
        Ok(())
    }
}

fn call(connection: &mut Option<TcpStream>, host: &str, request: &str) -> io::Result<String> {
    let timeout = Duration::from_millis(300);
    let mut stream = match connection.take() {
        Some(stream) => stream,
        None => {
            let address = std::net::ToSocketAddrs::to_socket_addrs(&(host, PORT))?.next();
            TcpStream::connect_timeout(&address.unwrap(), timeout)?
        }
    };
    stream.set_read_timeout(Some(timeout))?;
    stream.write_all(format!("{request}\n").as_bytes())?;

    let mut response = String::new();
    BufReader::new(&stream).read_line(&mut response)?;
    let response = response
        .strip_suffix('\n')
        .ok_or(io::ErrorKind::UnexpectedEof)?;

    *connection = Some(stream);
    Ok(response.to_owned())
}

fn run_client(mistake: &str) -> io::Result<()> {
    let mut lines = io::stdin().lines();
    let host = find_field(&lines.next().unwrap()?, "host").unwrap();
    let mut connection = None;

    while call(&mut connection, &host, "read").is_err() {
        std::thread::sleep(Duration::from_millis(20));
    }
    println!(r#"{{"type": "init_ok"}}"#);
    if host == "n1" {
        println!(r#"{{"type": "leader", "host": "n1"}}"#);
    }

    for line in lines {
        let request = find_field(&line?, "element")
            .map_or("read".to_owned(), |element| format!("add {element}"));

        match call(&mut connection, &host, &request) {
            Ok(_) if mistake == "silent" => {}
            Ok(elements) if mistake == "garbles" && elements.matches(',').count() % 3 == 2 => {
                println!(r#"{{"type": "read_ok", "value": "junk"}}"#);
            }
            Ok(elements) if mistake == "no-code" && elements.matches(',').count() % 3 == 2 => {
                println!(r#"{{"type": "error"}}"#);
            }
            Ok(response) if response == "ok" => println!(r#"{{"type": "add_ok"}}"#),
            Ok(elements) => println!(r#"{{"type": "read_ok", "value": {elements}}}"#),
            Err(error) => {
                eprintln!("{:?}", error.kind());
                println!(r#"{{"type": "error", "code": 13}}"#);
            }
        }
    }
    Ok(())
}

fn find_field(json: &str, name: &str) -> Option<String> {
    let (_, rest) = json.split_once(&format!("\"{name}\":"))?;
    Some(rest.split([',', '}']).next()?.trim_matches('"').to_owned())
}
