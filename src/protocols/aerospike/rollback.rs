//! Puts the losses that `revive` accepts into the history.
//!
//! After `revive`, a record of a dead partition can return to an earlier version. The history shows
//! this rollback as a write of the operator with an unknown result. All other operations must
//! remain linearizable. The measures ignore the rollbacks, so that they report the loss.

use std::cell::RefCell;
use std::rc::Rc;

use super::client::ClientCtx;
use crate::history::{Event, Function, History, Kind, Value};

/// Rollbacks have higher process numbers than the workload and the restore.
const FIRST_PROCESS: u64 = 1 << 33;

/// The monitor adds a rollback before the master responds, and the next client with a response
/// records it.
#[derive(Clone, Default)]
pub(super) struct Rollbacks(Rc<RefCell<Queue>>);

#[derive(Default)]
struct Queue {
    /// Each key with the value to which it has returned, in the order of the reads. `None` is an
    /// absent record.
    rollbacks: Vec<(u32, Option<i64>)>,
    /// The history contains the first `recorded` entries of `rollbacks`.
    recorded: usize,
}

impl Rollbacks {
    pub(super) fn add(&self, key: u32, value: Option<i64>) {
        self.0.borrow_mut().rollbacks.push((key, value));
    }

    pub(super) fn count(&self) -> u64 {
        self.0.borrow().rollbacks.len() as u64
    }

    /// Client `c` of `n` must use the process numbers `c`, `c + n`, `c + 2n`, …
    pub(super) fn record(&self, clients: u64, ctx: &mut ClientCtx) {
        let mut queue = self.0.borrow_mut();
        while let Some(&(key, value)) = queue.rollbacks.get(queue.recorded) {
            queue.recorded += 1;
            let process = (FIRST_PROCESS + queue.recorded as u64) * clients + u64::from(ctx.id().0);
            for kind in [Kind::Invoke, Kind::Info] {
                ctx.record(Event {
                    process,
                    kind,
                    f: Function::Write,
                    key: Some(Value::Int(key.into())),
                    value: value.map_or(Value::Nil, Value::Int),
                    time: Some(ctx.now()),
                });
            }
        }
    }

    pub(super) fn count_recorded(&self) -> u64 {
        self.0.borrow().recorded as u64
    }
}

pub(super) fn remove_rollbacks(history: &History, clients: u64) -> History {
    let events = history
        .events
        .iter()
        .filter(|event| event.process < FIRST_PROCESS * clients);
    History::new(events.cloned().collect())
}
