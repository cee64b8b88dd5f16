//! The state machine. Nodes execute the commands of different keys in different orders, so each
//! key has a state of its own, which includes the answers for repeated requests.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use super::instance::{Command, Frontier, InstanceId, KeyUses};
use crate::base::ClientId;
use crate::process::{Lineage, RequestId, extra_value_bytes};
use crate::workload::{Answer, Operation};

/// A snapshot shares the registers that have not changed since.
#[derive(Clone, Default, Hash)]
pub(super) struct Store {
    pub(super) registers: BTreeMap<u32, Rc<Register>>,
    /// A no-op conflicts with all commands. A recovery can still find the command that it has
    /// replaced, and would take a missing dependency for proof that there was no fast commit.
    pub(super) no_ops: Frontier,
}

#[derive(Clone, Default, Hash)]
pub(super) struct Register {
    pub(super) value: Option<i64>,
    /// All instances with this key that `executed.all` contains are executed.
    pub(super) executed: KeyUses,
    /// The latest write of each client and lane. A retry at another node is another instance.
    answers: BTreeMap<(ClientId, u32), (RequestId, Answer)>,
    pub(super) lineage: Lineage,
}

impl Store {
    pub(super) fn find_executed(&self, key: u32) -> KeyUses {
        self.registers
            .get(&key)
            .map(|one| one.executed)
            .unwrap_or_default()
    }

    pub(super) fn register(&mut self, key: u32) -> &mut Register {
        Rc::make_mut(self.registers.entry(key).or_default())
    }

    /// Either store can be ahead for some keys. The writes of a key have one order, so the register
    /// with more of them is the later one.
    pub(super) fn merge(&mut self, other: Store) {
        self.no_ops = self.no_ops.union(&other.no_ops);

        for (key, theirs) in other.registers {
            let own = self.register(key);
            let all = own.executed.all.union(&theirs.executed.all);

            if !own.executed.writes.covers(&theirs.executed.writes) {
                *own = Rc::unwrap_or_clone(theirs);
            }
            own.executed.all = all;
        }
    }

    pub(super) fn size(&self) -> u32 {
        let sizes = self.registers.values().map(|register| register.size());
        sizes.fold(4 + self.no_ops.size(), u32::saturating_add)
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} keys", self.registers.len())
    }
}

impl Register {
    /// Returns no answer if the client has given up the request, and has written the key again.
    pub(super) fn execute(&mut self, id: InstanceId, command: &Command) -> Option<Answer> {
        self.executed.insert(id, command.operation);

        let (is_allowed, value) = match command.operation {
            Operation::Read { .. } => return Some(Answer::Value(self.value)),
            Operation::Write { value, .. } | Operation::Propose { value, .. } => (true, value),
            Operation::Cas { old, new, .. } => (self.value == Some(old), new),
        };

        let lane = (command.client, command.id.lane());
        if let Some(&(latest, answer)) = self.answers.get(&lane)
            && latest >= command.id
        {
            return (latest == command.id).then_some(answer);
        }

        let mut answer = Answer::CasFailed;
        if is_allowed {
            self.value = Some(value);
            self.lineage.add_write(command.operation.key(), value);
            answer = Answer::Written;
        }

        self.answers.insert(lane, (command.id, answer));
        Some(answer)
    }

    pub(super) fn size(&self) -> u32 {
        let value = self.value.map_or(0, |_| 8 + extra_value_bytes());
        let frontiers = self.executed.all.size() + self.executed.writes.size();
        4 + value + frontiers + 13 * self.answers.len() as u32
    }
}
