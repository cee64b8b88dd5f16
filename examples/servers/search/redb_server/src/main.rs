//! Serves a map from redb: `redb-server ADDRESS`. Its only command is `compact`.

#[path = "../../line_server.rs"]
mod line_server;

use std::sync::RwLock;

use line_server::{Map, Outcome, serve};
// The traits differ between releases.
use redb::*;

const MAP: TableDefinition<u64, &[u8]> = TableDefinition::new("map");

fn main() -> Outcome<()> {
    let address = std::env::args().nth(1).ok_or("expected an address")?;

    let database = Database::create("map.redb")?;
    let transaction = database.begin_write()?;
    transaction.open_table(MAP)?;
    transaction.commit()?;

    serve(&address, &RwLock::new(database))
}

impl Map for RwLock<Database> {
    fn change(&self, key: u64, text: Option<&str>) -> Outcome<()> {
        let database = self.read().unwrap();
        let transaction = database.begin_write()?;
        let mut table = transaction.open_table(MAP)?;

        match text {
            Some(text) => drop(table.insert(key, text.as_bytes())?),
            None => drop(table.remove(key)?),
        }
        drop(table);
        Ok(transaction.commit()?)
    }

    fn scan(&self) -> Outcome<Vec<(u64, Vec<u8>)>> {
        let database = self.read().unwrap();
        let mut pairs = Vec::new();

        for entry in database.begin_read()?.open_table(MAP)?.iter()? {
            let (key, text) = entry?;
            pairs.push((key.value(), text.value().to_vec()));
        }
        Ok(pairs)
    }

    fn run_command(&self, name: &str) -> Outcome<()> {
        if name != "compact" {
            return Err("expected the command `compact`".into());
        }

        #[cfg(feature = "old")]
        self.write().unwrap().compact()?;
        #[cfg(not(feature = "old"))]
        self.write().unwrap().compact(CompactionMode::default())?;
        Ok(())
    }
}
