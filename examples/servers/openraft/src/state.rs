//! The map, in memory. After a restart, the server applies the whole log again.

use std::collections::BTreeMap;
use std::io::Cursor;

use openraft::storage::RaftStateMachine;
use openraft::{
    BasicNode, Entry, EntryPayload, LogId, RaftSnapshotBuilder, Snapshot, SnapshotMeta,
    StorageError, StoredMembership,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::Types;

type Result<T> = std::result::Result<T, StorageError<u64>>;
type Membership = StoredMembership<u64, BasicNode>;
type SnapshotData = Box<Cursor<Vec<u8>>>;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum Command {
    Read { key: i64 },
    Write { key: i64, value: i64 },
    Cas { key: i64, from: i64, to: i64 },
}

#[derive(Default)]
pub struct State {
    values: BTreeMap<i64, i64>,
    applied: Option<LogId<u64>>,
    membership: Membership,
}

impl State {
    fn execute(&mut self, command: Command) -> Value {
        match command {
            Command::Read { key } => json!({ "type": "read_ok", "value": self.values.get(&key) }),
            Command::Write { key, value } => {
                self.values.insert(key, value);
                json!({ "type": "write_ok" })
            }
            Command::Cas { key, from, to } if self.values.get(&key) == Some(&from) => {
                self.values.insert(key, to);
                json!({ "type": "cas_ok" })
            }
            Command::Cas { .. } => json!({ "type": "error", "code": 22 }),
        }
    }
}

impl RaftStateMachine<Types> for State {
    type SnapshotBuilder = State;

    async fn applied_state(&mut self) -> Result<(Option<LogId<u64>>, Membership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Value>>
    where
        I: IntoIterator<Item = Entry<Types>> + Send,
    {
        let mut responses = Vec::new();

        for entry in entries {
            self.applied = Some(entry.log_id);
            responses.push(match entry.payload {
                EntryPayload::Normal(command) => self.execute(command),
                EntryPayload::Membership(members) => {
                    self.membership = Membership::new(self.applied, members);
                    Value::Null
                }
                EntryPayload::Blank => Value::Null,
            });
        }

        Ok(responses)
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>> {
        Ok(None)
    }

    async fn get_snapshot_builder(&mut self) -> State {
        unreachable!("the server takes no snapshots")
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<SnapshotData> {
        unreachable!("the server takes no snapshots")
    }

    async fn install_snapshot(
        &mut self,
        _: &SnapshotMeta<u64, BasicNode>,
        _: SnapshotData,
    ) -> Result<()> {
        unreachable!("the server takes no snapshots")
    }
}

impl RaftSnapshotBuilder<Types> for State {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>> {
        unreachable!("the server takes no snapshots")
    }
}
