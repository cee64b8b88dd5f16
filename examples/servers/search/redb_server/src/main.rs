//! Serves a map from redb: `redb-server ADDRESS`. `line_server.py` has the protocol, and `compact` is
//! the only further command.

use std::error::Error;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::RwLock;

use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};

const MAP: TableDefinition<u64, &[u8]> = TableDefinition::new("map");

type Outcome<T> = Result<T, Box<dyn Error>>;

fn main() -> Outcome<()> {
    let address = std::env::args().nth(1).ok_or("expected an address")?;

    let database = Database::create("map.redb")?;
    let transaction = database.begin_write()?;
    transaction.open_table(MAP)?;
    transaction.commit()?;

    let database = &RwLock::new(database);
    let listener = TcpListener::bind((address, 7000))?;
    std::thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            scope.spawn(move || serve(database, &stream).ok());
        }
    });
    Ok(())
}

fn serve(database: &RwLock<Database>, mut stream: &TcpStream) -> Outcome<()> {
    let mut reader = BufReader::new(stream);

    loop {
        let mut line = String::new();
        reader.read_line(&mut line)?;
        let request = line.strip_suffix('\n').ok_or("the connection has ended")?;

        let reply = answer(database, request).unwrap_or_else(|error| format!("error {error}"));
        stream.write_all((reply + "\n").as_bytes())?;
    }
}

fn answer(database: &RwLock<Database>, request: &str) -> Outcome<String> {
    match Vec::from_iter(request.split(' '))[..] {
        ["put", key, text] => change(&database.read().unwrap(), key.parse()?, Some(text))?,
        ["delete", key] => change(&database.read().unwrap(), key.parse()?, None)?,
        ["scan"] => return scan(&database.read().unwrap()),
        ["compact"] => _ = database.write().unwrap().compact()?,
        _ => return Err("unknown request".into()),
    }
    Ok("ok".to_owned())
}

fn change(database: &Database, key: u64, text: Option<&str>) -> Outcome<()> {
    let transaction = database.begin_write()?;
    let mut table = transaction.open_table(MAP)?;

    match text {
        Some(text) => drop(table.insert(key, text.as_bytes())?),
        None => drop(table.remove(key)?),
    }
    drop(table);
    Ok(transaction.commit()?)
}

fn scan(database: &Database) -> Outcome<String> {
    let mut reply = "ok".to_owned();

    for entry in database.begin_read()?.open_table(MAP)?.iter()? {
        let (key, text) = entry?;
        let show = |byte: &u8| {
            if byte.is_ascii_graphic() {
                char::from(*byte)
            } else {
                '?'
            }
        };

        reply += &format!(" {}=", key.value());
        reply.extend(text.value().iter().map(show));
    }
    Ok(reply)
}
