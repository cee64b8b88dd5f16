//! Serves a map from two partitions of fjall: `fjall-server ADDRESS BYTES_OF_MEMTABLE`.

#[path = "../../line_server.rs"]
mod line_server;

use fjall::{Config, Keyspace, PartitionCreateOptions, PartitionHandle, PersistMode};
use line_server::{Map, Outcome, serve};

struct Store {
    keyspace: Keyspace,
    /// For the even and the odd keys.
    partitions: [PartitionHandle; 2],
}

fn main() -> Outcome<()> {
    let [_, address, bytes] = &Vec::from_iter(std::env::args())[..] else {
        return Err("expected an address and a number of bytes".into());
    };

    let keyspace = Config::new("map").open()?;
    let options = PartitionCreateOptions::default().max_memtable_size(bytes.parse()?);
    let partitions = [
        keyspace.open_partition("even", options.clone())?,
        keyspace.open_partition("odd", options)?,
    ];

    let store = Store {
        keyspace,
        partitions,
    };
    serve(address, &store)
}

impl Map for Store {
    fn change(&self, key: u64, text: Option<&str>) -> Outcome<()> {
        let partition = &self.partitions[(key % 2) as usize];

        match text {
            Some(text) => partition.insert(key.to_be_bytes(), text)?,
            None => partition.remove(key.to_be_bytes())?,
        }
        Ok(self.keyspace.persist(PersistMode::SyncAll)?)
    }

    fn scan(&self) -> Outcome<Vec<(u64, Vec<u8>)>> {
        let mut pairs = Vec::new();

        for entry in self.partitions.iter().flat_map(PartitionHandle::iter) {
            let (key, text) = entry?;
            pairs.push((u64::from_be_bytes(key[..].try_into()?), text.to_vec()));
        }
        Ok(pairs)
    }
}
