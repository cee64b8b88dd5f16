//! Reads the text format of PolySI (Huang et al., VLDB 2023), with one step on each line:
//!
//! ```text
//! w(KEY,VALUE,SESSION,TRANSACTION)
//! r(KEY,VALUE,SESSION,TRANSACTION)
//! ```
//!
//! All transactions have committed, and each key starts at 0. The file shows only the order within
//! each session, so the history has completions and no invocations.

use super::builder::apply_config;
use super::{ReaderConfig, decode_history_text, strip_byte_order_mark};
use crate::base::HashTable;
use crate::history::place::{FilePosition, excerpt};
use crate::history::{Event, Function, History, HistoryError, Kind, Value};

/// The memory for a line that is a transaction of its own.
const MAX_BYTES_PER_LINE: usize = 600;

struct Transaction {
    id: i64,
    session: i64,
    /// The number of earlier transactions in the session.
    rank: u64,
    /// The first step.
    place: FilePosition,
    steps: Vec<Value>,
}

pub(crate) fn is_polysi_text(file: &[u8]) -> bool {
    matches!(
        strip_byte_order_mark(file).trim_ascii_start(),
        [b'r' | b'w', b'(', ..]
    )
}

pub(crate) fn read_polysi(file: &[u8], config: ReaderConfig) -> Result<History, HistoryError> {
    let text = decode_history_text(file)?;
    if !config.has_room_for(MAX_BYTES_PER_LINE * text.lines().count()) {
        return Ok(History::create_too_large());
    }

    let mut transactions = parse_transactions(&text)?;
    interleave_sessions(&mut transactions);

    let mut history = History {
        initial: Value::Int(0),
        ..History::default()
    };
    for transaction in transactions {
        let event = Event {
            process: transaction.session as u64,
            kind: Kind::Ok,
            f: Function::Txn,
            key: None,
            value: transaction.steps.into(),
            time: None,
        };
        history.value_bytes += event.estimate_heap_bytes();
        history.push(transaction.place, transaction.id.try_into().ok(), event);
    }

    apply_config(history, config)
}

fn parse_transactions(text: &str) -> Result<Vec<Transaction>, HistoryError> {
    let mut transactions = Vec::new();
    let mut indices: HashTable<i64, usize> = HashTable::new();

    for (line, content) in (1..).zip(text.lines().map(str::trim)) {
        if content.is_empty() {
            continue;
        }

        let place = FilePosition { line, column: 1 };
        let Some((f, [key, value, session @ (0..), id @ (0..)])) = parse_step(content) else {
            return Err(place.create_error(format!(
                "expected r(KEY,VALUE,SESSION,TRANSACTION) or w(…) with whole numbers from 0, \
                 found `{}`",
                excerpt(content).escape_debug()
            )));
        };

        let index = *indices.get_or_insert_with(id, || {
            transactions.push(Transaction {
                id,
                session,
                rank: 0,
                place,
                steps: Vec::new(),
            });
            transactions.len() - 1
        });
        let transaction = &mut transactions[index];
        if transaction.session != session {
            return Err(place.create_error(format!(
                "transaction {id} began in session {} in line {}: expected another number for a \
                 transaction of session {session}",
                transaction.session, transaction.place.line
            )));
        }

        transaction
            .steps
            .push(vec![f.into(), key.into(), value.into()].into());
    }

    Ok(transactions)
}

fn parse_step(line: &str) -> Option<(&str, [i64; 4])> {
    let (f, arguments) = line.strip_suffix(')')?.split_once('(')?;
    let mut arguments = arguments.split(',');

    let mut numbers = [0; 4];
    for number in &mut numbers {
        *number = arguments.next()?.trim().parse().ok()?;
    }

    (matches!(f, "r" | "w") && arguments.next().is_none()).then_some((f, numbers))
}

/// A file lists one session after the other, but they ran side by side. The search for an order of
/// versions starts from the order of the events.
fn interleave_sessions(transactions: &mut [Transaction]) {
    let mut lengths: HashTable<i64, u64> = HashTable::new();
    for transaction in &mut *transactions {
        let length = lengths.get_or_insert_with(transaction.session, || 0);
        transaction.rank = *length;
        *length += 1;
    }

    let series = transactions.chunk_by(|one, other| one.session == other.session);
    if series.count() == lengths.len() {
        transactions.sort_by_cached_key(|one| {
            lengths
                .get(&one.session)
                .map(|length| (one.rank << 32) / length)
        });
    }
}
