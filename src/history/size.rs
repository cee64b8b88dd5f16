//! Estimates the memory of a history. The estimates are the same on every machine.

use super::{Event, History, Kind, Value};

/// The counters of an `Arc`, its box, and the headers of both allocations.
const SHARED_BYTES: u64 = 64;
/// The position of an event in its file, and the range of its packed steps.
const BYTES_BESIDE_EVENT: usize = 40;

/// The amounts on which the memory of a check depends.
#[derive(Default)]
pub(crate) struct OperationSizes {
    pub(crate) operations: u64,
    /// The micro-operations of all transactions.
    pub(crate) steps: u64,
    /// The lists and other values that events refer to.
    pub(crate) value_bytes: u64,
}

impl Value {
    pub(crate) fn estimate_heap_bytes(&self) -> u64 {
        let with_slot = |value: &Value| size_of::<Value>() as u64 + value.estimate_heap_bytes();
        let content: u64 = match self {
            Value::Text(text) if text.as_bytes().len() > 14 => text.len() as u64,
            Value::List(items) => items.iter().map(with_slot).sum(),
            Value::Map(map) => map
                .iter()
                .map(|(key, value)| with_slot(key) + with_slot(value))
                .sum(),
            _ => return 0,
        };

        SHARED_BYTES + content
    }
}

impl Event {
    pub(super) fn estimate_heap_bytes(&self) -> u64 {
        let key = self.key.as_ref().map_or(0, Value::estimate_heap_bytes);
        key + self.value.estimate_heap_bytes()
    }
}

impl History {
    /// Returns true if the reader has dropped the history to stay within its limit of memory.
    pub(crate) fn is_too_large(&self) -> bool {
        self.value_bytes == u64::MAX
    }

    pub(super) fn create_too_large() -> History {
        History {
            value_bytes: u64::MAX,
            ..History::default()
        }
    }

    /// Includes the values only if the reader had a limit of memory.
    pub(crate) fn estimate_bytes(&self) -> u64 {
        self.value_bytes.saturating_add(self.estimate_table_bytes())
    }

    /// The next event may double each table.
    pub(super) fn estimate_bytes_while_reading(&self) -> u64 {
        self.value_bytes
            .saturating_add(2 * self.estimate_table_bytes())
    }

    fn estimate_table_bytes(&self) -> u64 {
        // The operations of dropped events take about as much memory.
        let events = self.events.capacity() + self.dropped_events;
        let steps = self
            .packed_steps()
            .map_or(0, super::PackedSteps::estimate_bytes);
        (events * (size_of::<Event>() + BYTES_BESIDE_EVENT)) as u64 + steps
    }

    pub(crate) fn measure_operations(&self) -> OperationSizes {
        let packed = self.packed_steps();
        let mut invocations = OperationSizes::default();
        let mut completions = OperationSizes::default();
        let mut value_bytes = packed.map_or(0, super::PackedSteps::estimate_list_bytes);

        for (index, event) in self.events.iter().enumerate() {
            let sizes = match event.kind {
                Kind::Invoke => &mut invocations,
                _ => &mut completions,
            };
            let steps = packed.and_then(|packed| packed.find_steps_of_event(index));
            sizes.operations += 1;
            sizes.steps +=
                steps.map_or(event.value.elements_of_list().len(), |steps| steps.len()) as u64;
            value_bytes += event.estimate_heap_bytes();
        }

        OperationSizes {
            operations: invocations.operations.max(completions.operations),
            steps: invocations.steps.max(completions.steps),
            value_bytes,
        }
    }
}
