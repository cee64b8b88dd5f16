//! Serves a map from two keyspaces of fjall: `fjall-server ADDRESS BYTES_OF_MEMTABLE`.

#[path = "../../line_server.rs"]
mod line_server;

use fjall::PersistMode;
#[cfg(not(feature = "old"))]
use fjall::{Database, Keyspace, KeyspaceCreateOptions};
#[cfg(feature = "old")]
use fjall::{
    Keyspace as Database, PartitionCreateOptions as KeyspaceCreateOptions,
    PartitionHandle as Keyspace,
};
use line_server::{Map, Outcome, serve};

struct Store {
    database: Database,
    /// For the even and the odd keys.
    keyspaces: [Keyspace; 2],
}

fn main() -> Outcome<()> {
    let [_, address, bytes] = &Vec::from_iter(std::env::args())[..] else {
        return Err("expected an address and a number of bytes".into());
    };

    let options = KeyspaceCreateOptions::default().max_memtable_size(bytes.parse()?);
    serve(address, &open(&options)?)
}

fn open(options: &KeyspaceCreateOptions) -> Outcome<Store> {
    // The first of several workers spins while a compaction waits, which makes a run fifty times as slow.
    #[cfg(not(feature = "old"))]
    let database = Database::builder("map").worker_threads(1).open()?;
    #[cfg(not(feature = "old"))]
    let open_keyspace = |name| database.keyspace(name, || options.clone());

    #[cfg(feature = "old")]
    let database = fjall::Config::new("map").open()?;
    #[cfg(feature = "old")]
    let open_keyspace = |name| database.open_partition(name, options.clone());

    Ok(Store {
        keyspaces: [open_keyspace("even")?, open_keyspace("odd")?],
        database,
    })
}

impl Map for Store {
    fn change(&self, key: u64, text: Option<&str>) -> Outcome<()> {
        let keyspace = &self.keyspaces[(key % 2) as usize];

        match text {
            Some(text) => keyspace.insert(key.to_be_bytes(), text)?,
            None => keyspace.remove(key.to_be_bytes())?,
        }
        Ok(self.database.persist(PersistMode::SyncAll)?)
    }

    fn scan(&self) -> Outcome<Vec<(u64, Vec<u8>)>> {
        let mut pairs = Vec::new();

        for entry in self.keyspaces.iter().flat_map(Keyspace::iter) {
            #[cfg(not(feature = "old"))]
            let entry = entry.into_inner();
            let (key, text) = entry?;
            pairs.push((u64::from_be_bytes(key[..].try_into()?), text.to_vec()));
        }
        Ok(pairs)
    }
}
