//! Tests the durability check against the definitions and a faulty register.

use std::cell::Cell;

use quickcheck::{Arbitrary, Gen};

use super::{create_register_specification, parse_history};
use crate::base::check_property;
use crate::check::tests::brute_force::{HistoryGenerator, SmallHistory};
use crate::check::{
    Budget, Durability, ModelName, NilReads, Specification, Verdict, find_history_verdict,
};
use crate::history::{
    Completion, Event, Function, History, HistoryOperation, Kind, Value, read_jsonl,
};

fn format_durability(found: &Durability) -> String {
    let lists = [
        ("lost", &found.lost),
        ("unread", &found.unread),
        ("recovered", &found.recovered),
        ("late", &found.late),
        ("resurrected", &found.resurrected),
        ("failed", &found.failed_seen),
        ("dirty", &found.dirty),
        ("unexpected", &found.unexpected),
    ];
    let lists = lists.iter().filter(|(_, list)| !list.is_empty());
    let lists = lists.map(|(name, list)| format!(" {name} {list:?}"));

    format!("{}{}", found.verdict, lists.collect::<String>())
}

fn check_durability(text: &str) -> Durability {
    Durability::of(
        &parse_history(text).operations().unwrap(),
        &create_register_specification(),
    )
    .unwrap()
}

fn check_and_summarize_durability(text: &str) -> String {
    format_durability(&check_durability(text))
}

#[test]
fn acknowledged_writes_missing_from_the_last_read_are_lost() {
    assert_eq!(check_and_summarize_durability("0: wx1 rx1"), "valid");
    assert_eq!(
        check_and_summarize_durability("0: wx1 rxnil"),
        "invalid lost [0]"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1 wx2 wx3 rx1"),
        "invalid lost [1, 2]"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1 wx2 wx3 rx3"),
        "valid",
        "overwritten writes are not lost"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1@1-9 | 1: wx2@2-8 | 2: rx1@10-11"),
        "valid",
        "either write may be the last"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1 wx2 | 1: rx2 rx1"),
        "invalid lost [1] dirty [2]",
        "read, then lost"
    );

    let overlapping = "0: wx1@1-2 wx2@3-4 | 1: rx2@5-9 | 2: rx1@6-7";
    assert_eq!(
        check_and_summarize_durability(overlapping),
        "valid",
        "either read may be the last"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1 wx2 | 1: rx1 rx1"),
        "invalid lost [1]"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1 wy1 rx1 rynil"),
        "invalid lost [1]",
        "each key has its own last read"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1 wx2 cx1,3"),
        "invalid lost [1] unread [2]",
        "a cas reads"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1 wx2 cx2,3 rx2"),
        "invalid lost [2]",
        "a cas writes"
    );
}

#[test]
fn writes_after_the_last_read_are_unread() {
    assert_eq!(
        check_and_summarize_durability("0: wx1"),
        "unknown unread [0]"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1@1-2 wx2@5-9 | 1: rx1@6-7"),
        "valid unread [1]"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1@1-2 wx2@5-9 | 1: rx2@6-7"),
        "valid",
        "read before it returned"
    );
    assert_eq!(
        check_durability("0: wx1").note.unwrap(),
        "no later read covers the writes"
    );
}

#[test]
fn reads_of_rolled_back_or_failed_writes_are_dirty() {
    let text = "0: wx1@1-2 wx2@3-4 | 1: rx2@5-6 | 2: wx3@7-20 | 3: rx1@10-11";
    assert_eq!(
        check_and_summarize_durability(text),
        "invalid lost [1] unread [3] dirty [2]"
    );

    let unanswered = "0: wx1@1-2 wx2?@3-4 | 1: rx2@5-6 | 2: wx3@7-8 | 3: rx1@10-11";
    assert_eq!(
        check_and_summarize_durability(unanswered),
        "invalid lost [3] recovered [1] dirty [2]"
    );

    let early = "0: wx1@1-2 wx2@3-20 | 1: rx2@5-6 | 3: rx1@10-11";
    assert_eq!(
        check_and_summarize_durability(early),
        "invalid dirty [2]",
        "the write returned after the last read"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1! | 1: rx1"),
        "invalid failed [0] dirty [1]"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1! | 1: rx1 rx1"),
        "invalid failed [0] dirty [1, 2]"
    );
    assert_eq!(
        check_and_summarize_durability("0: rx7"),
        "invalid unexpected [0]"
    );
    assert_eq!(
        check_and_summarize_durability("0: rx7@1-2 | 1: wx7@3-4 rx7@5-6"),
        "invalid unexpected [0]"
    );
}

#[test]
fn unacknowledged_writes_may_take_effect_late() {
    assert_eq!(check_and_summarize_durability("0: wx1?"), "unknown");
    assert_eq!(
        check_and_summarize_durability("0: wx1? | 1: rx1"),
        "valid recovered [0]"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1? | 1: rxnil rx1"),
        "valid recovered [0] late [0]"
    );

    let pending = "0: wx1?@2-9 | 1: rxnil@1-5 rx1@10-11";
    assert_eq!(
        check_and_summarize_durability(pending),
        "valid recovered [1]",
        "the client had not given up"
    );

    let overlapping = "0: wx1?@1-2 | 1: rxnil@3-9 | 2: rx1@8-11";
    assert_eq!(
        check_and_summarize_durability(overlapping),
        "valid recovered [0]",
        "the reads overlap"
    );
    assert_eq!(
        check_and_summarize_durability("0: wx1? | 1: rx1 rxnil rx1"),
        "valid recovered [0] resurrected [0]"
    );

    let pending = "0: wx1?@1-9 | 1: rx1@2-3 rxnil@4-5 rx1@6-7 rx1@10-11";
    assert_eq!(
        check_and_summarize_durability(pending),
        "valid recovered [0]",
        "the client had not given up"
    );

    let overlapping = "0: wx1?@1-2 | 1: rx1@3-6 | 2: rxnil@5-7 rx1@8-9";
    assert_eq!(
        check_and_summarize_durability(overlapping),
        "valid recovered [0]",
        "the reads overlap"
    );

    let concurrent = "0: wx1?@1-10 | 1: wx2@2-11 | 2: rx2@12-13 rx1@14-15";
    assert_eq!(
        check_and_summarize_durability(concurrent),
        "valid recovered [0]",
        "the other write may be newer"
    );
}

#[test]
fn violation_examples_describe_the_operations() {
    let found = check_durability("0: wx1@1-2 wx2@3-4 | 1: rx2@5-6 | 2: wx3@7-20 | 3: rx1@10-11");
    let stories: Vec<&str> = found
        .examples
        .iter()
        .map(|example| &*example.story)
        .collect();
    let last = "read 1 on key \"x\" by process 3, invoked in line 8";
    let write = "write 2 on key \"x\" by process 0, invoked in line 3, was acknowledged in line \
         4 and is lost";

    let read = "read 2 on key \"x\" by process 1, invoked in line 5, returned a value that was \
         rolled back";
    assert_eq!(
        stories,
        [
            format!("{write}: {last}, came later and returned an older value"),
            format!("{read}: {last}, returned an older value")
        ]
    );
    assert_eq!(found.examples[0].operations, [1, 4]);
    assert_eq!((found.acknowledged, found.reads), (3, 2));
    assert_eq!(
        found.note.unwrap(),
        "a stale last read looks like a lost write"
    );

    let many = check_durability("0: wx1 wx2 wx3 wx4 wx5 rxnil");
    assert_eq!((many.lost.len(), many.examples.len()), (5, 3));

    let failed = &check_durability("0: wx1! | 1: rx1").examples[0].story;
    let read = "read 1 on key \"x\" by process 1, invoked in line 3";
    assert!(
        failed.ends_with(&format!(
            "process 0, invoked in line 1, failed, but {read}, returned its value"
        )),
        "{failed}"
    );
}

/// At the beginning, the set contains the element 9. An event has the form `process kind f value`.
fn check_set_element_durability(text: &str) -> Durability {
    let line = |event: &str| {
        let fields: Vec<&str> = event.split_whitespace().collect();
        let [process, kind, f, value] = fields[..] else {
            panic!("four fields, not {event}")
        };
        format!(r#"{{"process":{process},"type":"{kind}","f":"{f}","value":{value}}}"#)
    };

    let lines: Vec<String> = text.split(';').map(line).collect();
    let history = read_jsonl(lines.join("\n").as_bytes()).unwrap();
    let specification = Specification::new(ModelName::Set, Value::from(vec![9.into()]));
    Durability::of(&history.operations().unwrap(), &specification).unwrap()
}

#[test]
fn lost_and_recovered_set_elements_are_found() {
    let add =
        "0 invoke add 1; 0 ok add 1; 1 invoke add 2; 1 info add 2; 2 invoke add 3; 2 fail add 3; ";
    let check_and_summarize =
        |rest: &str| format_durability(&check_set_element_durability(&format!("{add}{rest}")));
    assert_eq!(
        check_and_summarize("5 invoke read null; 5 ok read [9,1]"),
        "valid"
    );
    assert_eq!(
        check_and_summarize("5 invoke read null; 5 ok read [2,9]"),
        "invalid lost [0] recovered [1]"
    );
    assert_eq!(
        check_and_summarize("5 invoke read null; 5 ok read [1,3]"),
        "invalid failed [2] dirty [3]"
    );
    assert_eq!(
        check_and_summarize("5 invoke read null; 5 ok read [1,4]"),
        "invalid unexpected [3]"
    );
    assert_eq!(
        check_and_summarize("5 invoke read null; 5 ok read null"),
        "unknown unread [0]"
    );

    let read_twice = |first: &str| {
        check_and_summarize(&format!(
            "5 invoke read null; 5 ok read {first}; 5 invoke read null; 5 ok read [1]"
        ))
    };

    assert_eq!(read_twice("[1,2]"), "invalid recovered [1] dirty [3]");
    assert_eq!(read_twice("[1]"), "valid");

    let overlapping = "5 invoke read null; 4 invoke add 5; 4 ok add 5; 5 ok read [1]";
    assert_eq!(check_and_summarize(overlapping), "valid unread [4]");

    let future = "5 invoke read null; 5 ok read [1,5]; 4 invoke add 5; 4 ok add 5";
    assert_eq!(check_and_summarize(future), "invalid unexpected [3]");

    let retried = "2 invoke add 3; 2 ok add 3; 1 invoke add 2; 1 ok add 2; 5 invoke read null; 5 \
         ok read [1,2,3]";
    assert_eq!(
        check_and_summarize(retried),
        "valid",
        "the failed and the unacknowledged add were retried"
    );

    let overlapping_reads =
        "5 invoke read null; 6 invoke read null; 5 ok read [1,2]; 6 ok read [1]";
    assert_eq!(
        check_and_summarize(overlapping_reads),
        "valid recovered [1]"
    );

    let seen = "5 invoke read null; 6 invoke read null; 4 invoke add 5; 4 ok add 5; 5 ok read \
         [1,5]; 6 ok read [1]";
    assert_eq!(check_and_summarize(seen), "valid", "read, so not unread");

    let story = &check_set_element_durability(&format!("{add}5 invoke read null; 5 ok read [2,9]"))
        .examples[0]
        .story;
    let expected = "add 1 by process 0, invoked in line 1, was acknowledged in line 2 and is \
         lost: read of 2 elements by process 5, invoked in line 7, came later and did not return \
         it";
    assert_eq!(story, expected);
}

#[test]
fn durability_check_rejects_a_mutex() {
    let operations = parse_history("0: wx1").operations().unwrap();
    assert!(
        Durability::of(
            &operations,
            &Specification::new(ModelName::Mutex, Value::Nil)
        )
        .is_err()
    );
}

/// The register sometimes loses its last writes, restores lost writes, or applies a write late.
#[derive(Clone, Default, Debug)]
struct FaultyRegister {
    events: Vec<Event>,
    /// A read returns the last value in the log.
    log: Vec<i64>,
    restorable: Vec<i64>,
    lost: Vec<i64>,
    restored: Vec<i64>,
    late: Vec<i64>,
}

impl FaultyRegister {
    fn record_event(&mut self, process: u64, kind: Kind, f: &Function, value: Value) {
        self.events.push(Event {
            process,
            kind,
            f: f.clone(),
            key: None,
            value,
            time: None,
        });
    }

    fn apply_write(&mut self, value: i64) {
        self.log.push(value);
        self.restorable.clear();
    }

    fn read_last_value(&self) -> Value {
        self.log.last().map_or(Value::Nil, |&value| value.into())
    }

    fn inject_register_fault(&mut self, below: &mut impl FnMut(u64) -> u64) {
        if !self.restorable.is_empty() && below(2) == 0 {
            self.log.extend(&self.restorable);
            self.restored.append(&mut self.restorable);
        } else {
            let kept = self.log.len().saturating_sub(1 + below(2) as usize);
            self.restorable = self.log.split_off(kept);
            self.lost.extend(&self.restorable);
        }
    }

    fn simulate_clients(clients: u64, size: u64, below: &mut impl FnMut(u64) -> u64) -> Self {
        let mut register = FaultyRegister::default();
        let mut invoked = 0;
        let mut process: Vec<u64> = (0..clients).collect();

        // The result is `None` until the register executes the operation.
        let mut open: Vec<Option<(Function, i64, Option<Value>)>> = vec![None; clients as usize];
        let mut pending = Vec::new();
        while invoked < size || open.iter().any(Option::is_some) {
            let client = below(clients) as usize;
            if below(6) == 0 {
                register.inject_register_fault(below);
            }

            if !pending.is_empty() && below(4) == 0 {
                let value = pending.remove(0);
                register.late.push(value);
                register.apply_write(value);
            }

            match open[client].take() {
                None if invoked < size => {
                    invoked += 1;
                    let f = [Function::Read, Function::Write][below(2) as usize].clone();
                    let value = invoked as i64;
                    let input = if f == Function::Read {
                        Value::Nil
                    } else {
                        value.into()
                    };
                    register.record_event(process[client], Kind::Invoke, &f, input);
                    open[client] = Some((f, value, None));
                }
                None => {}
                Some((Function::Read, value, None)) => {
                    open[client] = Some((Function::Read, value, Some(register.read_last_value())));
                }
                Some((f, value, None)) if below(6) == 0 => {
                    register.record_event(process[client], Kind::Info, &f, value.into());
                    process[client] += clients;
                    pending.push(value);
                }
                Some((f, value, None)) => {
                    register.apply_write(value);
                    open[client] = Some((f, value, Some(value.into())));
                }
                Some((f, _, Some(result))) => {
                    register.record_event(process[client], Kind::Ok, &f, result);
                }
            }
        }

        register.record_event(u64::MAX, Kind::Invoke, &Function::Read, Value::Nil);
        register.record_event(
            u64::MAX,
            Kind::Ok,
            &Function::Read,
            register.read_last_value(),
        );

        register
    }

    fn measure_durability(&self) -> (Vec<HistoryOperation>, Durability) {
        let operations = History::new(self.events.clone()).operations().unwrap();
        let found = Durability::of(
            &operations,
            &Specification::new(ModelName::Register, Value::Nil),
        )
        .unwrap();
        (operations, found)
    }
}

#[derive(Clone, Debug)]
struct FaultyRegisterRun<const CLIENTS: u64>(FaultyRegister);

impl<const CLIENTS: u64> Arbitrary for FaultyRegisterRun<CLIENTS> {
    fn arbitrary(g: &mut Gen) -> Self {
        let mut below = |limit: u64| u64::arbitrary(g) % limit;
        let size = 2 + below(14);
        FaultyRegisterRun(FaultyRegister::simulate_clients(CLIENTS, size, &mut below))
    }
}

/// Nil counts as 0.
fn extract_register_value(operation: &HistoryOperation) -> i64 {
    let value = if operation.f == Function::Read {
        &operation.output
    } else {
        &operation.input
    };

    if let Value::Int(value) = value {
        *value
    } else {
        0
    }
}

#[test]
fn all_lost_writes_of_a_single_client_are_found() {
    thread_local!(static SEEN: Cell<[u64; 2]> = const { Cell::new([0; 2]) });
    fn reported_losses_are_complete(FaultyRegisterRun(register): FaultyRegisterRun<1>) -> bool {
        // A timed-out write that takes effect late can hide the loss of an earlier write.
        if !register.late.is_empty() {
            return true;
        }

        let (operations, found) = register.measure_durability();
        // Each write has a greater value than all earlier writes. The last read shows which writes
        // were permanently lost.
        let last = extract_register_value(operations.last().unwrap());
        let lost = |f: Function| -> Vec<usize> {
            let is_lost = |operation: &HistoryOperation| {
                let value = extract_register_value(operation);
                operation.f == f
                    && operation.outcome == Completion::Ok
                    && value > last
                    && register.lost.contains(&value)
            };

            (0..operations.len())
                .filter(|&at| is_lost(&operations[at]))
                .collect()
        };

        let dirty = lost(Function::Read);
        let lost = lost(Function::Write);
        let seen = SEEN.get();
        SEEN.set([
            seen[0] + u64::from(!lost.is_empty()),
            seen[1] + u64::from(!dirty.is_empty()),
        ]);

        (found.lost, found.dirty, found.unread) == (lost, dirty, vec![])
    }

    check_property(
        4_000,
        reported_losses_are_complete as fn(FaultyRegisterRun<1>) -> bool,
    );

    let [lost, dirty] = SEEN.get();
    assert!(
        lost > 200 && dirty > 50,
        "{lost} with lost writes, {dirty} with dirty reads"
    );
}

#[test]
fn only_real_losses_are_reported_for_several_clients() {
    thread_local!(static SEEN: Cell<[u64; 4]> = const { Cell::new([0; 4]) });
    fn reported_losses_are_real(FaultyRegisterRun(register): FaultyRegisterRun<3>) -> bool {
        let (operations, found) = register.measure_durability();
        let lists = [&found.lost, &found.dirty, &found.late, &found.resurrected];
        let expected = [
            &register.lost,
            &register.lost,
            &register.late,
            &register.restored,
        ];
        let mut seen = SEEN.get();

        for (seen, list) in seen.iter_mut().zip(lists) {
            *seen += u64::from(!list.is_empty());
        }

        SEEN.set(seen);
        let is_real = |(list, expected): (&Vec<usize>, &Vec<i64>)| {
            list.iter()
                .all(|&at| expected.contains(&extract_register_value(&operations[at])))
        };

        lists.into_iter().zip(expected).all(is_real)
            && found.failed_seen.is_empty()
            && found.unexpected.is_empty()
    }

    check_property(
        6_000,
        reported_losses_are_real as fn(FaultyRegisterRun<3>) -> bool,
    );

    let seen = SEEN.get();
    assert!(
        seen[0] > 300 && seen[1] > 100 && seen[2] > 50 && seen[3] > 0,
        "{seen:?}"
    );
}

#[derive(Clone, Debug)]
struct HistoryWithWrongReads(SmallHistory);

impl Arbitrary for HistoryWithWrongReads {
    fn arbitrary(g: &mut Gen) -> Self {
        let model = *g
            .choose(&[
                ModelName::CasRegister,
                ModelName::CasRegister,
                ModelName::Set,
            ])
            .unwrap();
        let noise = [2, 5, 0][usize::arbitrary(g) % 3];
        let unique = model != ModelName::Set || bool::arbitrary(g);
        let mut small = HistoryGenerator {
            model,
            operations: 8,
            unique,
            noise,
        }
        .generate_history(g);
        let events = &mut small.history.events;
        let is_result = |event: &&Event| event.f == Function::Read && event.kind == Kind::Ok;
        let last = events.iter().rev().find(is_result).cloned();

        if let (Some(last), true) = (last, bool::arbitrary(g)) {
            let invoke = Event {
                process: 1_000,
                kind: Kind::Invoke,
                value: Value::Nil,
                ..last.clone()
            };
            events.extend([
                invoke,
                Event {
                    process: 1_000,
                    ..last
                },
            ]);
        }

        HistoryWithWrongReads(small)
    }
}

#[test]
fn linearizable_histories_are_durable() {
    thread_local!(static SEEN: Cell<[u64; 3]> = const { Cell::new([0; 3]) });
    fn check_small_history(
        HistoryWithWrongReads(SmallHistory {
            specification,
            history,
        }): HistoryWithWrongReads,
    ) -> bool {
        let operations = history.operations().unwrap();
        let found = Durability::of(&operations, &specification).unwrap();
        let case = specification.case(&history, operations).unwrap();
        let is_linearizable =
            find_history_verdict(&case, &mut Budget::UNLIMITED.clone()).verdict == Verdict::Valid;
        let has_violation = found.verdict == Verdict::Invalid || !found.resurrected.is_empty();
        let mut seen = SEEN.get();
        seen[if is_linearizable {
            0
        } else {
            1 + usize::from(has_violation)
        }] += 1;
        SEEN.set(seen);

        !(is_linearizable && has_violation)
    }

    check_property(
        8_000,
        check_small_history as fn(HistoryWithWrongReads) -> bool,
    );

    let [linearizable, durable, violated] = SEEN.get();
    let seen =
        format!("{linearizable} linearizable; of the others {durable} durable and {violated} not");
    assert!(
        linearizable > 2_000 && durable > 50 && violated > 500,
        "{seen}"
    );
}

fn classify_operations_by_brute_force(
    operations: &[HistoryOperation],
    specification: &Specification,
) -> [Vec<usize>; 6] {
    let count = operations.len();
    let returned = |at: usize| {
        operations[at]
            .returned
            .map_or(i64::MAX, |index| index as i64)
    };

    let invoked = |at: usize| operations[at].invoked as i64;
    let is = |at: usize, f: &Function, outcome| {
        operations[at].f == *f && operations[at].outcome == outcome
    };
    let result = |at: usize| &operations[at].output;

    let find_write = |value: &Value| {
        (0..count).find(|&at| {
            let operation = &operations[at];
            operation.f == Function::Write
                && operation.outcome != Completion::Fail
                && operation.input == *value
        })
    };

    let written = |value: &Value| match find_write(value) {
        _ if *value == specification.initial => -1,
        write => write.map_or(i64::MAX, invoked),
    };
    let reads: Vec<usize> = (0..count)
        .filter(|&at| is(at, &Function::Read, Completion::Ok))
        .filter(|&at| !(result(at).is_nil() && specification.nil_reads == NilReads::Unknown))
        .collect();

    let is_of_failed_write = |&&read: &&usize| {
        let failed = |at: usize| {
            is(at, &Function::Write, Completion::Fail) && operations[at].input == *result(read)
        };
        written(result(read)) == i64::MAX && (0..count).any(failed)
    };

    let mut dirty: Vec<usize> = reads.iter().filter(is_of_failed_write).copied().collect();
    let reads: Vec<usize> = reads
        .into_iter()
        .filter(|&at| written(result(at)) <= returned(at))
        .collect();

    let confirmed = |value: &Value| {
        let write = find_write(value)
            .filter(|&at| operations[at].outcome == Completion::Ok)
            .map(returned);
        let read = reads
            .iter()
            .filter(|&&at| result(at) == value)
            .map(|&at| returned(at));

        if *value == specification.initial {
            -1
        } else {
            read.chain(write).min().unwrap_or(i64::MAX)
        }
    };

    let acknowledged: Vec<usize> = (0..count)
        .filter(|&at| is(at, &Function::Write, Completion::Ok))
        .collect();
    let Some(&last) = reads.last() else {
        return [vec![], acknowledged, dirty, vec![], vec![], vec![]];
    };

    let last_reads = reads.iter().filter(|&&at| returned(at) > invoked(last));
    let survivor = last_reads.map(|&at| confirmed(result(at))).max().unwrap();
    let is_rolled_back =
        |value: &Value| written(value) > survivor && confirmed(value) < invoked(last);
    dirty.extend(reads.iter().filter(|&&at| is_rolled_back(result(at))));
    dirty.sort_unstable();

    let reads_of = |write: usize| {
        reads
            .iter()
            .copied()
            .filter(move |&read| *result(read) == operations[write].input)
    };

    let is_lost =
        |&&at: &&usize| written(&operations[at].input) > survivor && returned(at) < invoked(last);
    let is_unread = |&&at: &&usize| returned(at) > invoked(last) && reads_of(at).next().is_none();
    let is_recovered =
        |&at: &usize| is(at, &Function::Write, Completion::Info) && reads_of(at).next().is_some();
    let recovered: Vec<usize> = (0..count).filter(is_recovered).collect();

    let absences = |write: usize| {
        let is_absent = move |read: &usize| {
            invoked(*read) > returned(write) && confirmed(result(*read)) < invoked(write)
        };
        reads.iter().copied().filter(is_absent)
    };

    let is_late = |&&write: &&usize| {
        absences(write).any(|absent| reads_of(write).all(|read| invoked(read) > returned(absent)))
    };
    let is_resurrected = |&&write: &&usize| {
        absences(write).any(|absent| {
            reads_of(write).any(|read| returned(read) < invoked(absent))
                && reads_of(write).any(|read| invoked(read) > returned(absent))
        })
    };

    [
        acknowledged.iter().filter(is_lost).copied().collect(),
        acknowledged.iter().filter(is_unread).copied().collect(),
        dirty,
        recovered.clone(),
        recovered.iter().filter(is_late).copied().collect(),
        recovered.iter().filter(is_resurrected).copied().collect(),
    ]
}

#[derive(Clone, Debug)]
struct HistoryWithStaleReads(SmallHistory);

impl Arbitrary for HistoryWithStaleReads {
    fn arbitrary(g: &mut Gen) -> Self {
        let noise = [3, 8, 0][usize::arbitrary(g) % 3];
        let mut small = HistoryGenerator {
            model: ModelName::Register,
            operations: 30,
            unique: true,
            noise,
        }
        .generate_history(g);
        let stale = 1 + u64::arbitrary(g) % 3;
        let mut written = vec![small.specification.initial.clone()];

        for event in &mut small.history.events {
            match (event.kind, &event.f) {
                (Kind::Invoke, Function::Write) => written.push(event.value.clone()),
                (Kind::Ok, Function::Write) if u64::arbitrary(g).is_multiple_of(3) => {
                    event.kind = Kind::Info;
                }
                (Kind::Ok, Function::Read) if u64::arbitrary(g).is_multiple_of(stale) => {
                    let back = (usize::arbitrary(g) % 4).min(written.len() - 1);
                    event.value = written[written.len() - 1 - back].clone();
                }
                _ => {}
            }
        }

        HistoryWithStaleReads(small)
    }
}

#[test]
fn durability_check_agrees_with_brute_force() {
    thread_local!(static SEEN: Cell<[u64; 6]> = const { Cell::new([0; 6]) });
    fn durability_matches_brute_force(
        HistoryWithStaleReads(SmallHistory {
            specification,
            history,
        }): HistoryWithStaleReads,
    ) -> bool {
        let operations = history.operations().unwrap();
        let found = Durability::of(&operations, &specification).unwrap();
        let expected = classify_operations_by_brute_force(&operations, &specification);
        let mut seen = SEEN.get();
        for (seen, list) in seen.iter_mut().zip(&expected) {
            *seen += u64::from(!list.is_empty());
        }

        SEEN.set(seen);
        [
            found.lost,
            found.unread,
            found.dirty,
            found.recovered,
            found.late,
            found.resurrected,
        ] == expected
    }

    check_property(
        3_000,
        durability_matches_brute_force as fn(HistoryWithStaleReads) -> bool,
    );

    let seen = SEEN.get();
    assert!(seen.iter().all(|&seen| seen > 10), "{seen:?}");
}
