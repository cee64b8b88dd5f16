//! The vote and the entries, in a file with one record on each line.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fs::File;
use std::io::{Read, Result, Write};
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex};

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::{LogIdOptionExt, LogState, RaftLogReader};
use serde::{Deserialize, Serialize};

use crate::Types;

#[derive(Serialize, Deserialize)]
enum Record {
    Vote(VoteOf<Types>),
    Entry(EntryOf<Types>),
    /// Removes the entries from this index on.
    Truncate(u64),
}

#[derive(Default)]
struct Content {
    vote: Option<VoteOf<Types>>,
    entries: BTreeMap<u64, EntryOf<Types>>,
}

#[derive(Clone)]
pub struct Log {
    file: Arc<File>,
    syncs: bool,
    content: Arc<Mutex<Content>>,
}

impl Log {
    pub fn open(path: &str, syncs: bool) -> Result<Self> {
        let mut file = File::options()
            .create(true)
            .read(true)
            .append(true)
            .open(path)?;
        let mut text = String::new();
        file.read_to_string(&mut text)?;

        // After a crash, any unsynced page can be zeros.
        text.truncate(text.find('\0').unwrap_or(text.len()));

        // A crash can cut the last line short, and a killed process leaves unsynced lines.
        text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
        file.set_len(text.len() as u64)?;
        if syncs {
            file.sync_all()?;
            File::open(".")?.sync_all()?;
        }

        let mut content = Content::default();
        for line in text.lines() {
            content.apply(serde_json::from_str(line)?);
        }

        Ok(Log {
            file: Arc::new(file),
            syncs,
            content: Arc::new(Mutex::new(content)),
        })
    }

    fn write(&self, records: Vec<Record>) -> Result<()> {
        let mut text = String::new();
        for record in &records {
            text += &(serde_json::to_string(record)? + "\n");
        }

        (&*self.file).write_all(text.as_bytes())?;
        if self.syncs {
            self.file.sync_data()?;
        }

        let mut content = self.content.lock().unwrap();
        for record in records {
            content.apply(record);
        }
        Ok(())
    }

    async fn store(&self, records: Vec<Record>) -> Result<()> {
        let log = self.clone();
        tokio::task::spawn_blocking(move || log.write(records)).await?
    }
}

impl Content {
    fn apply(&mut self, record: Record) {
        match record {
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Entry(entry) => drop(self.entries.insert(entry.log_id.index, entry)),
            Record::Truncate(index) => drop(self.entries.split_off(&index)),
        }
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R>(&mut self, range: R) -> Result<Vec<EntryOf<Types>>>
    where
        R: RangeBounds<u64> + Clone + Debug + Send,
    {
        let content = self.content.lock().unwrap();
        Ok(content
            .entries
            .range(range)
            .map(|(_, entry)| entry.clone())
            .collect())
    }

    async fn read_vote(&mut self) -> Result<Option<VoteOf<Types>>> {
        Ok(self.content.lock().unwrap().vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Log;

    async fn get_log_state(&mut self) -> Result<LogState<Types>> {
        let content = self.content.lock().unwrap();
        let last_log_id = content.entries.values().last().map(|entry| entry.log_id);
        Ok(LogState {
            last_purged_log_id: None,
            last_log_id,
        })
    }

    async fn get_log_reader(&mut self) -> Log {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> Result<()> {
        self.store(vec![Record::Vote(*vote)]).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + Send,
    {
        self.store(entries.into_iter().map(Record::Entry).collect())
            .await?;
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> Result<()> {
        self.store(vec![Record::Truncate(last.next_index())]).await
    }

    async fn purge(&mut self, _: LogIdOf<Types>) -> Result<()> {
        unreachable!("the server takes no snapshots")
    }
}
