//! Makes a Rust library a server of a map. `line_server.py` has the protocol.

use std::error::Error;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};

pub type Outcome<T> = Result<T, Box<dyn Error>>;

pub trait Map: Sync {
    /// Deletes the key if there is no text.
    fn change(&self, key: u64, text: Option<&str>) -> Outcome<()>;

    fn scan(&self) -> Outcome<Vec<(u64, Vec<u8>)>>;

    fn run_command(&self, name: &str) -> Outcome<()> {
        Err(format!("unknown command `{name}`").into())
    }
}

pub fn serve(address: &str, map: &impl Map) -> Outcome<()> {
    let listener = TcpListener::bind((address, 7000))?;

    std::thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            scope.spawn(move || serve_peer(map, &stream).ok());
        }
    });
    Ok(())
}

fn serve_peer(map: &impl Map, mut stream: &TcpStream) -> Outcome<()> {
    let mut reader = BufReader::new(stream);

    loop {
        let mut line = String::new();
        reader.read_line(&mut line)?;
        let request = line.strip_suffix('\n').ok_or("the connection has ended")?;

        let reply = answer(map, request).unwrap_or_else(|error| format!("error {error}"));
        stream.write_all((reply + "\n").as_bytes())?;
    }
}

fn answer(map: &impl Map, request: &str) -> Outcome<String> {
    let mut reply = "ok".to_owned();

    match Vec::from_iter(request.split(' '))[..] {
        ["put", key, text] => map.change(key.parse()?, Some(text))?,
        ["delete", key] => map.change(key.parse()?, None)?,
        ["scan"] => reply.extend(map.scan()?.iter().map(format_pair)),
        _ => map.run_command(request)?,
    }
    Ok(reply)
}

/// A damaged text must not break the line.
fn format_pair((key, text): &(u64, Vec<u8>)) -> String {
    let show = |byte: &u8| match byte.is_ascii_graphic() {
        true => char::from(*byte),
        false => '?',
    };
    format!(" {key}={}", String::from_iter(text.iter().map(show)))
}
