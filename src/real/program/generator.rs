//! Draws the operations of each workload, in the proportions of Maelstrom.

use serde_json::{Value as Json, json};

use super::watcher::Watcher;
use crate::base::{ClientId, Draw};
use crate::check::workloads::{FINAL_READ, FINAL_WATCH};
use crate::history::{Function, Map, Value};
use crate::workload::{MaelstromConfig, MaelstromWorkload};

/// In Maelstrom, the registers of `lin-kv` have the values below this number.
const REGISTER_VALUES: u64 = 5;
/// Clients of `lin-kv` move to a new key after this many operations, or unknown outcomes. Each
/// unknown outcome doubles the orders that the check may have to try.
const OPERATIONS_PER_REGISTER: u32 = 200;
const UNKNOWN_OUTCOMES_PER_REGISTER: u32 = 10;
/// A client of `kafka` changes its keys once in this many operations.
const OPERATIONS_PER_ASSIGNMENT: u64 = 32;
/// As in Jepsen.
const MAX_TRANSFER: u64 = 5;

/// An operation, as the history and as the first request show it.
#[derive(Clone, Debug)]
pub(super) enum Operation {
    Echo(String),
    Generate,
    Broadcast(i64),
    AddElement(i64),
    AddDelta(i64),
    /// Reads a set or a counter.
    Read,
    FinalRead,
    ReadKey(i64),
    Write {
        key: i64,
        value: i64,
    },
    Cas {
        key: i64,
        from: i64,
        to: i64,
    },
    Send {
        key: String,
        message: i64,
    },
    Poll,
    Assign(Vec<String>),
    Transaction(Vec<Step>),
    Transfer {
        from: i64,
        to: i64,
        amount: i64,
    },
    /// With the number of accounts.
    ReadAccounts(i64),
    Enqueue(i64),
    Dequeue,
    /// A dequeue after the recovery.
    Drain,
    Put(i64),
    /// Each has the revision after which it begins.
    Watch(i64),
    FinalWatch(i64),
    /// A watch that takes its events from the open stream of the client.
    Receive(i64),
    RunTest,
    /// Writes a key of `map`.
    Store {
        key: i64,
        value: i64,
    },
    Delete(i64),
    /// Reads all keys of `map`.
    Scan,
    FinalScan,
}

/// `value` is `None` in a read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) f: &'static str,
    pub(super) key: i64,
    pub(super) value: Option<i64>,
}

impl Operation {
    pub(super) fn function(&self) -> Function {
        match self {
            Operation::Echo(_) => Function::parse("echo"),
            Operation::Generate => Function::parse("generate"),
            Operation::Broadcast(_) => Function::parse("broadcast"),
            Operation::AddElement(_) | Operation::AddDelta(_) => Function::Add,
            Operation::Read | Operation::ReadKey(_) | Operation::Scan => Function::Read,
            Operation::FinalRead | Operation::FinalScan => Function::parse(FINAL_READ),
            Operation::Write { .. } | Operation::Store { .. } => Function::Write,
            Operation::Delete(_) => Function::parse("delete"),
            Operation::Cas { .. } => Function::Cas,
            Operation::Send { .. } => Function::parse("send"),
            Operation::Poll => Function::parse("poll"),
            Operation::Assign(_) => Function::parse("assign"),
            Operation::Transaction(_) => Function::Txn,
            Operation::Transfer { .. } => Function::parse("transfer"),
            Operation::ReadAccounts(_) => Function::Read,
            Operation::Enqueue(_) => Function::parse("enqueue"),
            Operation::Dequeue => Function::parse("dequeue"),
            Operation::Drain => Function::parse("drain"),
            Operation::Put(_) => Function::parse("put"),
            Operation::Watch(_) | Operation::Receive(_) => Function::parse("watch"),
            Operation::FinalWatch(_) => Function::parse(FINAL_WATCH),
            Operation::RunTest => Function::parse("test"),
        }
    }

    pub(super) fn register(&self) -> Option<i64> {
        match self {
            Operation::ReadKey(key) | Operation::Write { key, .. } | Operation::Cas { key, .. } => {
                Some(*key)
            }
            _ => None,
        }
    }

    /// Returns the value of the invocation.
    pub(super) fn input(&self) -> Value {
        let wrap = |step: Vec<Value>| Value::from(vec![Value::from(step)]);

        match self {
            Operation::Echo(text) => text.as_str().into(),
            Operation::Broadcast(value)
            | Operation::AddElement(value)
            | Operation::AddDelta(value)
            | Operation::Enqueue(value)
            | Operation::Put(value)
            | Operation::Watch(value)
            | Operation::FinalWatch(value)
            | Operation::Receive(value)
            | Operation::Delete(value)
            | Operation::Write { value, .. } => Value::Int(*value),
            Operation::Generate
            | Operation::Read
            | Operation::FinalRead
            | Operation::ReadAccounts(_)
            | Operation::Dequeue
            | Operation::Drain
            | Operation::RunTest
            | Operation::Scan
            | Operation::FinalScan
            | Operation::ReadKey(_) => Value::Nil,
            Operation::Transfer { from, to, amount } => {
                let fields = [("from", from), ("to", to), ("amount", amount)];
                let fields = fields.map(|(name, number)| (name.into(), Value::Int(*number)));
                Value::Map(Map::new(fields.into()).expect("the names differ"))
            }
            Operation::Cas { from, to, .. } => Value::new_pair(Value::Int(*from), Value::Int(*to)),
            Operation::Store { key, value } => {
                Value::new_pair(Value::Int(*key), Value::Int(*value))
            }
            Operation::Send { key, message } => wrap(vec![
                "send".into(),
                key.as_str().into(),
                Value::Int(*message),
            ]),
            Operation::Poll => wrap(vec!["poll".into()]),
            Operation::Assign(keys) => {
                Vec::from_iter(keys.iter().map(|key| Value::from(key.as_str()))).into()
            }
            Operation::Transaction(steps) => {
                let describe =
                    |step: &Step| step.describe(step.value.map_or(Value::Nil, Value::Int));
                Vec::from_iter(steps.iter().map(describe)).into()
            }
        }
    }

    /// Returns the type and the fields of the request. A poll still needs its offsets.
    pub(super) fn create_request(&self) -> (&'static str, Json) {
        match self {
            Operation::Echo(text) => ("echo", json!({ "echo": text })),
            Operation::Generate => ("generate", json!({})),
            Operation::Broadcast(message) => ("broadcast", json!({ "message": message })),
            Operation::AddElement(element) => ("add", json!({ "element": element })),
            Operation::AddDelta(delta) => ("add", json!({ "delta": delta })),
            Operation::Read | Operation::FinalRead => ("read", json!({})),
            Operation::ReadKey(key) => ("read", json!({ "key": key })),
            Operation::Write { key, value } | Operation::Store { key, value } => {
                ("write", json!({ "key": key, "value": value }))
            }
            Operation::Cas { key, from, to } => {
                ("cas", json!({ "key": key, "from": from, "to": to }))
            }
            Operation::Send { key, message } => ("send", json!({ "key": key, "msg": message })),
            Operation::Poll => ("poll", json!({})),
            Operation::Assign(keys) => ("list_committed_offsets", json!({ "keys": keys })),
            Operation::Transaction(steps) => {
                let steps = steps
                    .iter()
                    .map(|step| json!([step.f, step.key, step.value]));
                ("txn", json!({ "txn": Json::from_iter(steps) }))
            }
            Operation::Transfer { from, to, amount } => (
                "transfer",
                json!({ "from": from, "to": to, "amount": amount }),
            ),
            Operation::ReadAccounts(accounts) => ("read", json!({ "accounts": accounts })),
            Operation::Enqueue(element) => ("enqueue", json!({ "element": element })),
            Operation::Dequeue | Operation::Drain => ("dequeue", json!({})),
            Operation::Put(value) => ("put", json!({ "value": value })),
            Operation::Watch(after) | Operation::FinalWatch(after) => {
                ("watch", json!({ "after": after }))
            }
            Operation::Receive(after) => ("receive", json!({ "after": after })),
            Operation::RunTest => ("test", json!({})),
            Operation::Delete(key) => ("delete", json!({ "key": key })),
            Operation::Scan | Operation::FinalScan => ("scan", json!({})),
        }
    }

    /// A dequeue can succeed without a change.
    pub(super) fn stores_data(&self) -> bool {
        match self {
            Operation::Transaction(steps) => steps.iter().any(|step| step.value.is_some()),
            Operation::Echo(_) | Operation::Generate | Operation::RunTest => false,
            Operation::Dequeue | Operation::Drain => false,
            other => !other.is_read(),
        }
    }

    /// Such an operation changes nothing, so it fails if its outcome is unknown.
    pub(super) fn is_read(&self) -> bool {
        use Operation::{
            Assign, FinalRead, FinalScan, FinalWatch, Poll, Read, ReadAccounts, ReadKey, Receive,
            Scan, Watch,
        };
        matches!(
            self,
            Read | FinalRead
                | ReadKey(_)
                | ReadAccounts(_)
                | Poll
                | Assign(_)
                | Watch(_)
                | FinalWatch(_)
                | Receive(_)
                | Scan
                | FinalScan
        )
    }
}

impl Step {
    pub(super) fn describe(&self, value: Value) -> Value {
        vec![self.f.into(), Value::Int(self.key), value].into()
    }
}

/// All clients share the generator, so that written values are unique.
#[derive(Clone)]
pub(super) struct Generator {
    config: MaelstromConfig,
    clients: u32,
    /// In `lin-kv`, this many clients share a register.
    group_size: u32,
    next_element: i64,
    /// In `lin-kv`, each group has an entry. Otherwise, these are the keys that all clients use.
    keys: Vec<ActiveKey>,
    next_key: i64,
    /// In `watch`, the position of each client.
    pub(super) watchers: Vec<Watcher>,
    /// If false, `lin-kv` has the few values of Maelstrom, and a concurrent write can excuse a stale read.
    pub(super) has_unique_values: bool,
    /// The first key that clients have written with success.
    old_key: Option<i64>,
    /// True once a `cas` or a `delete` has succeeded.
    has_second_change: bool,
}

#[derive(Clone, Default)]
struct ActiveKey {
    key: i64,
    uses: u32,
    unknown_outcomes: u32,
    /// True if a `write` has an unknown outcome.
    has_open_write: bool,
    /// The last two values that clients have learned of, the latest first.
    known_values: [i64; 2],
}

impl Generator {
    pub(super) fn new(config: MaelstromConfig, nodes: u32, clients: u32, keys: u32) -> Self {
        let group_size = 2 * nodes;
        let count = match config.workload {
            MaelstromWorkload::LinKv => clients.div_ceil(group_size),
            MaelstromWorkload::Map => 0,
            _ => keys,
        };

        Generator {
            config,
            clients,
            group_size,
            next_element: 0,
            keys: (0..count.into()).map(ActiveKey::new).collect(),
            next_key: count.into(),
            watchers: vec![Watcher::default(); clients as usize],
            has_unique_values: false,
            old_key: None,
            has_second_change: false,
        }
    }

    pub(super) fn draw_operation(&mut self, client: ClientId, draws: &mut impl Draw) -> Operation {
        use MaelstromWorkload as Workload;

        // Maelstrom's `g-counter` omits the negative half of the adds.
        let is_read = match self.config.workload {
            workload if self.config.only_final_reads && workload.has_final_reads() => false,
            Workload::GCounter => draws.below(3) > 0,
            // Elements must wait in the queue, so that a fault can lose them.
            Workload::Queue => draws.below(3) == 0,
            _ => draws.below(2) == 0,
        };

        match self.config.workload {
            Workload::Echo => Operation::Echo(format!("Please echo {}", draws.below(128))),
            Workload::UniqueIds => Operation::Generate,
            Workload::LinKv => self.draw_register_operation(client, draws),
            Workload::Kafka => self.draw_log_operation(is_read, draws),
            Workload::TxnListAppend => self.draw_transaction("append", draws),
            Workload::TxnRwRegister => self.draw_transaction("w", draws),
            Workload::Test => Operation::RunTest,
            Workload::Bank if is_read => Operation::ReadAccounts(self.count_accounts() as i64),
            Workload::Bank => self.draw_transfer(draws),
            Workload::Queue if is_read => Operation::Dequeue,
            Workload::Queue => Operation::Enqueue(self.take_element()),
            Workload::Watch if is_read => Operation::Watch(self.watchers[client.index()].after),
            Workload::Watch => self.create_put(),
            Workload::Map if is_read => Operation::Scan,
            Workload::Map => self.draw_change_of_map(draws),
            _ if is_read => Operation::Read,
            Workload::Broadcast => Operation::Broadcast(self.take_element()),
            Workload::GSet => Operation::AddElement(self.take_element()),
            Workload::GCounter => Operation::AddDelta(draws.below(5) as i64),
            Workload::PnCounter => Operation::AddDelta(draws.below(10) as i64 - 5),
        }
    }

    /// Returns the operation with which `client` reads after the recovery.
    pub(super) fn create_final_read(&self, client: ClientId) -> Operation {
        match self.config.workload {
            MaelstromWorkload::Queue => Operation::Drain,
            MaelstromWorkload::Watch => Operation::FinalWatch(self.watchers[client.index()].after),
            MaelstromWorkload::Map => Operation::FinalScan,
            _ => Operation::FinalRead,
        }
    }

    /// Returns a read whose success shows that the servers answer, and whose result may be stale.
    pub(super) fn create_probe(&self, client: ClientId) -> Operation {
        match self.config.workload {
            MaelstromWorkload::Queue => Operation::Dequeue,
            MaelstromWorkload::Watch => Operation::Watch(self.watchers[client.index()].after),
            MaelstromWorkload::Map => Operation::Scan,
            MaelstromWorkload::Kafka => Operation::Poll,
            _ => Operation::Read,
        }
    }

    /// Returns a write that hides no loss of an earlier one, or `None` if the workload has none.
    pub(super) fn create_write_after_faults(&mut self) -> Option<Operation> {
        use MaelstromWorkload as Workload;

        let write_new_key = |f, key| {
            let value = Some(1);
            Operation::Transaction(vec![Step { f, key, value }])
        };

        Some(match self.config.workload {
            Workload::Echo | Workload::UniqueIds | Workload::Test => return None,
            Workload::Broadcast => Operation::Broadcast(self.take_element()),
            Workload::GSet => Operation::AddElement(self.take_element()),
            Workload::GCounter | Workload::PnCounter => Operation::AddDelta(1),
            Workload::Queue => Operation::Enqueue(self.take_element()),
            Workload::Watch => self.create_put(),
            Workload::TxnListAppend => write_new_key("append", self.take_key()),
            Workload::TxnRwRegister => write_new_key("w", self.take_key()),
            Workload::LinKv => Operation::Write {
                key: self.take_key(),
                value: 1,
            },
            Workload::Map => Operation::Store {
                key: self.take_key(),
                value: self.take_element(),
            },
            Workload::Bank => Operation::Transfer {
                from: 0,
                to: 1,
                amount: 1,
            },
            Workload::Kafka => {
                let active = &mut self.keys[0];
                active.uses += 1;
                Operation::Send {
                    key: active.key.to_string(),
                    message: active.uses.into(),
                }
            }
        })
    }

    pub(super) fn has_only_final_reads(&self) -> bool {
        self.config.only_final_reads
    }

    pub(super) fn has_old_key(&self) -> bool {
        self.old_key.is_some()
    }

    /// Returns a write of the old key, and then a `cas` or a `delete` if the servers have shown one.
    pub(super) fn list_changes_of_old_key(&mut self) -> Vec<Operation> {
        let Some(key) = self.old_key else {
            return Vec::new();
        };

        // No earlier write of the key has these values.
        let highest = i64::from(self.config.writes_per_key.max(OPERATIONS_PER_REGISTER));
        let [value, to] = [(); 2].map(|()| highest + 1 + self.take_element());
        let write_in_transaction = |f| {
            let value = Some(value);
            Operation::Transaction(vec![Step { f, key, value }])
        };

        let mut changes = match self.config.workload {
            MaelstromWorkload::TxnListAppend => return vec![write_in_transaction("append")],
            MaelstromWorkload::TxnRwRegister => return vec![write_in_transaction("w")],
            MaelstromWorkload::Map => vec![Operation::Store { key, value }, Operation::Delete(key)],
            _ => {
                let from = value;
                vec![
                    Operation::Write { key, value },
                    Operation::Cas { key, from, to },
                ]
            }
        };
        changes.truncate(1 + usize::from(self.has_second_change));
        changes
    }

    /// `operation` has succeeded.
    pub(super) fn learn_change(&mut self, operation: &Operation) {
        let key = match operation {
            Operation::Write { key, .. } | Operation::Store { key, .. } => Some(*key),
            Operation::Transaction(steps) => {
                let write = steps.iter().find(|step| step.value.is_some());
                write.map(|step| step.key)
            }
            _ => None,
        };

        self.old_key = self.old_key.or(key);
        self.has_second_change |= matches!(operation, Operation::Cas { .. } | Operation::Delete(_));
    }

    /// Returns what `reader` asks in the end, in a workload without final reads. The result is
    /// never empty.
    pub(super) fn list_last_operations(&self, reader: ClientId, readers: u32) -> Vec<Operation> {
        /// A generator that has lost its state repeats one of its last ids.
        const IDS: usize = 8;

        let keys = 0..self.next_key;
        match self.config.workload {
            MaelstromWorkload::LinKv => keys.map(Operation::ReadKey).collect(),
            MaelstromWorkload::Bank => vec![Operation::ReadAccounts(self.count_accounts() as i64)],
            MaelstromWorkload::UniqueIds => vec![Operation::Generate; IDS],
            MaelstromWorkload::Test => vec![Operation::RunTest],
            workload if workload.has_steps() => {
                let reads = Vec::from_iter(keys.map(|key| Step {
                    f: "r",
                    key,
                    value: None,
                }));

                let parts = reads.chunks(self.config.max_steps as usize);
                let first = reader.index() % parts.len();
                let own = parts.skip(first).step_by(readers as usize);
                own.map(|steps| Operation::Transaction(steps.to_vec()))
                    .collect()
            }
            _ => vec![Operation::Echo("Please echo".to_owned())],
        }
    }

    pub(super) fn create_put(&mut self) -> Operation {
        Operation::Put(self.take_element())
    }

    pub(super) fn count_unknown_outcome(&mut self, operation: &Operation) {
        let register = operation.register();
        if let Some(active) = self.keys.iter_mut().find(|one| Some(one.key) == register) {
            active.unknown_outcomes += 1;
            active.has_open_write |= matches!(operation, Operation::Write { .. });
        }
    }

    /// `result` is that of a successful `operation`.
    pub(super) fn learn_value(&mut self, operation: &Operation, result: &Value) {
        let value = match (operation, result) {
            (Operation::Write { value, .. } | Operation::Cas { to: value, .. }, _)
            | (Operation::ReadKey(_), Value::Int(value)) => *value,
            _ => return,
        };

        let register = operation.register();
        if let Some(active) = self.keys.iter_mut().find(|one| Some(one.key) == register)
            && active.known_values[0] != value
        {
            active.known_values = [value, active.known_values[0]];
        }
    }

    fn count_accounts(&self) -> u64 {
        self.keys.len().max(2) as u64
    }

    fn draw_transfer(&self, draws: &mut impl Draw) -> Operation {
        let accounts = self.count_accounts();
        let from = draws.below(accounts);
        let to = (from + draws.between(1, accounts - 1)) % accounts;

        Operation::Transfer {
            from: from as i64,
            to: to as i64,
            amount: draws.between(1, MAX_TRANSFER) as i64,
        }
    }

    /// The map grows, so that no later change hides the loss of most earlier ones. A recent key is
    /// still in the log of a server, and an old one has often reached a snapshot.
    fn draw_change_of_map(&mut self, draws: &mut impl Draw) -> Operation {
        let count = self.next_key as u64;
        let is_new = count == 0 || draws.below(5) < 2;

        let key = if is_new {
            self.next_key += 1;
            count
        } else if draws.below(2) == 0 {
            count - 1 - u64::from(draws.next_u64().trailing_zeros()) % count
        } else {
            draws.below(count)
        } as i64;

        if !is_new && draws.below(5) < 2 {
            return Operation::Delete(key);
        }

        let value = self.take_element();
        Operation::Store { key, value }
    }

    fn take_element(&mut self) -> i64 {
        self.next_element += 1;
        self.next_element - 1
    }

    fn take_key(&mut self) -> i64 {
        self.next_key += 1;
        self.next_key - 1
    }

    fn replace_key(&mut self, slot: usize) {
        self.keys[slot] = ActiveKey::new(self.take_key());
    }

    /// The first half of a group only reads, so that reads continue while writes time out.
    fn draw_register_operation(&mut self, client: ClientId, draws: &mut impl Draw) -> Operation {
        let group = client.0 / self.group_size;
        let members = self.group_size.min(self.clients - group * self.group_size);
        let slot = group as usize;

        let active = &self.keys[slot];
        if active.uses >= OPERATIONS_PER_REGISTER
            || active.unknown_outcomes >= UNKNOWN_OUTCOMES_PER_REGISTER
        {
            self.replace_key(slot);
        }
        self.keys[slot].uses += 1;

        let key = self.keys[slot].key;
        let is_read = match members {
            1 => draws.below(2) == 0,
            _ => client.0 % self.group_size < members / 2,
        };
        let mut is_write = draws.below(3) == 0;
        let mut from = draws.below(REGISTER_VALUES) as i64;
        let mut to = draws.below(REGISTER_VALUES) as i64;

        // Some compare-and-sets expect a value that is gone, and must fail.
        if self.has_unique_values {
            let active = &self.keys[slot];
            from = active.known_values[usize::from(from < 2)];
            to = active.uses.into();

            // An open write could take effect just before any later one, which would excuse a stale
            // read of its value. It cannot hide within a chain of compare-and-sets.
            is_write &= !active.has_open_write || active.known_values[0] == 0;
        }

        match (is_read, is_write) {
            (true, _) => Operation::ReadKey(key),
            (false, true) => Operation::Write { key, value: to },
            (false, false) => Operation::Cas { key, from, to },
        }
    }

    /// As in Elle, each key is half as likely as the one before.
    fn draw_slot(&self, draws: &mut impl Draw) -> usize {
        draws.next_u64().trailing_zeros() as usize % self.keys.len()
    }

    /// Returns the key, and a value that is unique for this key.
    fn draw_write(&mut self, draws: &mut impl Draw) -> (i64, i64) {
        let slot = self.draw_slot(draws);
        if self.keys[slot].uses >= self.config.writes_per_key {
            self.replace_key(slot);
        }

        let active = &mut self.keys[slot];
        active.uses += 1;
        (active.key, active.uses.into())
    }

    fn draw_log_operation(&mut self, is_read: bool, draws: &mut impl Draw) -> Operation {
        if draws.below(OPERATIONS_PER_ASSIGNMENT) == 0 {
            return self.draw_assignment(draws);
        }
        if is_read {
            return Operation::Poll;
        }

        let (key, message) = self.draw_write(draws);
        Operation::Send {
            key: key.to_string(),
            message,
        }
    }

    fn draw_assignment(&self, draws: &mut impl Draw) -> Operation {
        let mut keys = Vec::new();
        for _ in 0..draws.between(1, 4) {
            keys.push(self.keys[self.draw_slot(draws)].key.to_string());
        }

        keys.sort_unstable();
        keys.dedup();
        Operation::Assign(keys)
    }

    fn draw_transaction(&mut self, write: &'static str, draws: &mut impl Draw) -> Operation {
        let mut steps = Vec::new();

        for _ in 0..draws.between(1, self.config.max_steps.into()) {
            if draws.below(2) == 0 {
                steps.push(Step {
                    f: "r",
                    key: self.keys[self.draw_slot(draws)].key,
                    value: None,
                });
            } else {
                let (key, value) = self.draw_write(draws);
                steps.push(Step {
                    f: write,
                    key,
                    value: Some(value),
                });
            }
        }

        Operation::Transaction(steps)
    }
}

impl ActiveKey {
    fn new(key: i64) -> Self {
        ActiveKey {
            key,
            ..ActiveKey::default()
        }
    }
}
