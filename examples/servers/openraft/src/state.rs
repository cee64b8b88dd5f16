//! The map, in memory. After a restart, the server applies the whole log again.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::io::Result;

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{EntryPayload, RaftSnapshotBuilder};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::Types;

type Membership = StoredMembershipOf<Types>;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum Command {
    Read { key: i64 },
    Write { key: i64, value: i64 },
    Cas { key: i64, from: i64, to: i64 },
}

impl Display for Command {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        write!(formatter, "{self:?}")
    }
}

#[derive(Default)]
pub struct State {
    values: BTreeMap<i64, i64>,
    applied: Option<LogIdOf<Types>>,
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
    type SnapshotData = ();
    type SnapshotBuilder = State;

    async fn applied_state(&mut self) -> Result<(Option<LogIdOf<Types>>, Membership)> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<()>
    where
        S: Stream<Item = Result<EntryResponder<Types>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            self.applied = Some(entry.log_id);
            let response = match entry.payload {
                EntryPayload::Normal(command) => self.execute(command),
                EntryPayload::Membership(members) => {
                    self.membership = Membership::new(self.applied, members);
                    Value::Null
                }
                EntryPayload::Blank => Value::Null,
            };

            if let Some(responder) = responder {
                responder.send(response);
            }
        }

        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<SnapshotOf<Types, ()>>> {
        Ok(None)
    }

    async fn get_snapshot_builder(&mut self) -> State {
        unreachable!("the server takes no snapshots")
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<Types>, _: ()) -> Result<()> {
        unreachable!("the server takes no snapshots")
    }
}

impl RaftSnapshotBuilder<Types> for State {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<Types, ()>> {
        unreachable!("the server takes no snapshots")
    }
}
