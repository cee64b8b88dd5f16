//! Adapts events to Knossos, Porcupine and Elle, without an effect on the verdict:
//! * A `fail` or an `info` repeats the value of its invocation. Knossos rejects a `fail` if its
//!   `invoke` event has another value. Only the `info` of a transaction keeps the results of reads.
//! * An `ok` repeats the argument of its invocation. Knossos reads the argument from the `ok`
//!   event.
//! * A completion repeats the key of its invocation. Porcupine needs a key in each event.
//! * After an `info`, a client continues as a new process. Knossos treats a process as busy after
//!   an `info`.

use std::collections::BTreeSet;
use std::{fmt, io};

use super::write_event_lines;
use crate::base::HashTable;
use crate::history::packed::count_steps;
use crate::history::{Event, Function, History, Kind, Value};

/// Calls `write_event` with each adapted event, its mark `:final?`, and the error that its value
/// contained.
pub(super) fn write_adapted_events(
    history: &History,
    out: &mut impl io::Write,
    mut write_event: impl FnMut(&Event, bool, Option<&Value>, &mut String) -> fmt::Result,
) -> io::Result<()> {
    let used: BTreeSet<u64> = history.events.iter().map(|event| event.process).collect();
    let mut unused = (0_u64..).filter(|number| !used.contains(number));
    let mut renumbered: HashTable<u64, u64> = HashTable::new();

    // A process has crashed if its last event is an `info`.
    let mut crashed: HashTable<u64, ()> = HashTable::new();
    let mut open: HashTable<u64, &Event> = HashTable::new();
    write_event_lines(history, out, |event, is_final, line| {
        let mut adapted = event.clone();
        let mut error = None;
        if event.kind == Kind::Invoke {
            if crashed.remove(&event.process).is_some() {
                renumbered.insert(
                    event.process,
                    unused.next().expect("some process number is unused"),
                );
            }
            open.insert(event.process, event);
        } else if let Some(invocation) = open.remove(&event.process) {
            adapted.key = adapted.key.or_else(|| invocation.key.clone());
            let has_argument = event.f == Function::Cas || event.f.is_write();
            let has_results = match event.kind {
                Kind::Ok => !has_argument,
                Kind::Info => count_steps(&event.value)
                    .is_some_and(|count| Some(count) >= count_steps(&invocation.value)),
                Kind::Invoke | Kind::Fail => false,
            };
            if !has_results && event.value != invocation.value {
                adapted.value = invocation.value.clone();
                error =
                    Some(&event.value).filter(|value| event.kind != Kind::Ok && !value.is_nil());
            }
        }

        if event.kind == Kind::Info {
            crashed.insert(event.process, ());
        }

        adapted.process = renumbered
            .get(&event.process)
            .copied()
            .unwrap_or(event.process);
        write_event(&adapted, is_final, error, line)
    })
}
