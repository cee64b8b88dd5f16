//! Tests the checks of the consistency levels against brute force and examples from the literature.
//!
//! The tests write histories in a short notation, such as `0: wx1 rx1 | 1: cx1,2`:
//! * `0:` starts the operations of process 0.
//! * `wx1` writes 1 to key `x`, `rx1` reads 1, and `cx1,2` replaces 1 by 2.
//! * `wx1!` is a failed write, and `wx1?` is a write with an unknown result.
//! * The write `wx1@3-5` begins at time 3 and ends at time 5. Without times, the operations run one
//!   by one.

mod durability;
mod sessions;
mod staleness;

use super::accesses::{HistoryOperations, KeyAccesses};
use super::{ConsistencyReport, Level, LevelResult, SequentialConsistencyCheck, WeakLevelChecker};
use crate::base::SimTime;
use crate::check::{Budget, ModelName, Specification, Verdict, judge};
use crate::history::{Event, Function, History, Kind, SourceMap, Value};

pub(in crate::check) fn parse_history(text: &str) -> History {
    parse_history_with_times(text, |all, _| (2 * all, 2 * all + 1))
}

/// The `n`-th operations of all processes overlap.
fn parse_concurrent_operations(text: &str) -> History {
    parse_history_with_times(text, |_, own| (10 * own, 10 * own + 9))
}

/// `default_times` returns the start and the end of an operation that is written without times. The
/// arguments are the index of the operation in the whole history, and its index among those of its
/// process.
fn parse_history_with_times(text: &str, default_times: fn(u64, u64) -> (u64, u64)) -> History {
    let mut events = Vec::new();
    let mut all = 0;
    for process in text.split('|') {
        let (process, operations) = process
            .split_once(':')
            .expect("a process, a colon, its operations");
        let process = process.trim().parse().expect("the number of a process");
        for (own, word) in (0..).zip(operations.split_whitespace()) {
            events.extend(parse_operation(process, word, default_times(all, own)));
            all += 1;
        }
    }

    // If a response and an invocation have the same time, the response comes first.
    events.sort_by_key(|event| (event.time, event.kind == Kind::Invoke));
    History::new(events)
}

fn parse_operation(process: u64, word: &str, default_times: (u64, u64)) -> [Event; 2] {
    let (word, (invoked, returned)) = match word.split_once('@') {
        Some((word, times)) => {
            let (invoked, returned) = times.split_once('-').expect("two times");
            (
                word,
                (
                    invoked.parse().expect("a time"),
                    returned.parse().expect("a time"),
                ),
            )
        }
        None => (word, default_times),
    };

    let (word, kind) = match word.strip_suffix(['!', '?']) {
        Some(rest) if word.ends_with('!') => (rest, Kind::Fail),
        Some(rest) => (rest, Kind::Info),
        None => (word, Kind::Ok),
    };

    let value = |text: &str| match text {
        "nil" => Value::Nil,
        number => Value::Int(number.parse().expect("an integer or nil")),
    };
    let key = Some(Value::from(&word[1..2]));
    let rest = &word[2..];

    let (f, input, output) = match &word[..1] {
        "w" => (Function::Write, value(rest), value(rest)),
        "r" => (Function::Read, Value::Nil, value(rest)),
        "c" => {
            let (old, new) = rest.split_once(',').expect("two values");
            let pair = Value::new_pair(value(old), value(new));
            (Function::Cas, pair.clone(), pair)
        }
        other => panic!("expected w, r or c, not {other}"),
    };

    let time = |ns| Some(SimTime::from_ns(ns));
    let invocation = Event {
        process,
        kind: Kind::Invoke,
        f,
        key,
        value: input,
        time: time(invoked),
    };
    let response = Event {
        kind,
        value: output,
        time: time(returned),
        ..invocation.clone()
    };

    [invocation, response]
}

fn create_register_specification() -> Specification {
    Specification::new(ModelName::CasRegister, Value::Nil)
}

pub(super) fn parse_and_check_accesses<R>(
    text: &str,
    check: impl FnOnce(&KeyAccesses<'_>) -> R,
) -> R {
    let operations = parse_history(text).operations().unwrap();
    let specification = create_register_specification();
    let operations = HistoryOperations {
        all: &operations,
        names: SourceMap::EMPTY,
    };
    check(&KeyAccesses::new(operations, &specification).unwrap())
}

/// An example has a name, its sources, a history, and the levels that the history violates.
///
/// * H: Herlihy and Wing, *Linearizability* (1990). L: Lamport (1979).
/// * AW: Attiya and Welch, *Sequential Consistency versus Linearizability* (1994).
/// * A: Ahamad et al., *Causal Memory* (1995). T: Terry et al., *Session Guarantees* (1994).
/// * B: Bailis et al., *Highly Available Transactions* (2013), appendix A. V: Viotti and Vukolić
///   (2016).
/// * BE: Bouajjani, Enea et al., *On Verifying Causal Consistency* (2017), figure 3.
/// * MSS: Maranget, Sarkar and Sewell, *A Tutorial Introduction to the ARM and POWER Relaxed Memory
///   Models* (2012).
type LiteratureExample = (&'static str, &'static str, &'static str, &'static str);

const ONE_BY_ONE: &[LiteratureExample] = &[
    (
        "a read of the current value",
        "H",
        "0: wx1 rx1 | 1: rx1",
        "",
    ),
    (
        "a read before the first write",
        "H",
        "1: rxnil | 0: wx1",
        "",
    ),
    ("a stale read", "AW", "0: wx1 | 1: rxnil", "l"),
    ("old values in order", "AW", "0: wx1 wx2 | 1: rx1 rx2", "l"),
    (
        "one session reads the initial value later",
        "AW",
        "0: wx1 | 1: rx1 | 2: rxnil",
        "l",
    ),
    (
        "one session reads an old value later",
        "AW",
        "0: wx1 wx2 | 1: rx2 | 2: rx1",
        "l",
    ),
    (
        "a session reads an older value than before",
        "T",
        "0: wx1 wx2 | 1: rx2 rx1",
        "l s v c mr mw",
    ),
    (
        "a session reads the initial value again",
        "T",
        "0: wx1 | 1: rx1 rxnil",
        "l s v c mr",
    ),
    (
        "an own write is missing",
        "T",
        "0: wx1 rxnil",
        "l s v c ryw",
    ),
    (
        "an older write than the own one",
        "T",
        "0: wx1 wx2 rx1",
        "l s v c ryw",
    ),
    (
        "an own write was overwritten",
        "T",
        "0: wx1 | 1: rx1 wx2 | 0: rx2",
        "",
    ),
    (
        "a later write without the earlier one",
        "B",
        "0: wx1 wy2 | 1: ry2 rxnil",
        "l s v c mw",
    ),
    (
        "a reply without its question",
        "B",
        "0: wx1 | 1: rx1 wy2 | 2: ry2 rxnil",
        "l s v c wfr",
    ),
    (
        "a reply before its question",
        "T",
        "0: wx1 | 1: rx1 wx2 | 2: rx2 rx1",
        "l s v c mr wfr",
    ),
    (
        "a dependency through a third key",
        "T",
        "0: wx1 | 1: rx1 wy2 wz3 | 2: rz3 rxnil",
        "l s v c wfr",
    ),
    (
        "a dependency through a third session",
        "T",
        "0: wx1 | 1: rx1 wy2 | 2: ry2 wz3 | 3: rz3 rxnil",
        "l s v c wfr",
    ),
    (
        "two reads that depend on each other",
        "T",
        "0: rx1 wy2 | 1: ry2 wx1",
        "l s v c wfr",
    ),
    (
        "not monotonic",
        "B",
        "0: wx1 | 1: wx2 | 2: rx1 rx2 rx1",
        "l s v c mr",
    ),
    (
        "concurrent writes in different orders",
        "A",
        "0: wx1 | 1: wx2 | 2: rx1 rx2 | 3: rx2 rx1",
        "l s v",
    ),
    (
        "dependent writes in different orders",
        "A",
        "0: wx1 | 1: rx1 wx2 | 2: rx1 rx2 | 3: rx2 rx1",
        "l s v c mr wfr",
    ),
    (
        "causal but not sequential",
        "A",
        "0: wx1 wx3 | 1: rx1 wx2 | 2: rx1 rx3 rx2 | 3: rx1 rx2 rx3",
        "l s v",
    ),
    (
        "causal and convergent but not sequential",
        "A",
        "0: wx1 ry2 | 1: wy2 rx1 | 2: rx1 rynil | 3: ry2 rxnil",
        "l s",
    ),
    (
        "causality through two keys",
        "V",
        "0: wx1 wy2 | 1: ry2 wz3 | 2: rz3 rxnil",
        "l s v c",
    ),
    (
        "convergent but not causal memory",
        "BE",
        "0: wz1 wx1 wy1 | 1: wx2 rznil ry1 rx2",
        "l s c",
    ),
    (
        "causal memory but not convergent",
        "BE",
        "0: wx1 rx2 | 1: wx2 rx1",
        "l s v",
    ),
    (
        "both but not sequential",
        "BE",
        "0: wx1 rynil wy1 rx1 | 1: wx2 rynil wy2 rx2",
        "l s",
    ),
    (
        "neither",
        "BE",
        "0: wx1 wy1 | 1: ry1 wx2 | 2: rx2 rx1",
        "l s v c",
    ),
    (
        "a value that was never written",
        "V",
        "0: wx1 | 1: rx7",
        "l s v c ryw mr mw wfr",
    ),
    (
        "a value of a failed write",
        "V",
        "0: wx1! | 1: rx1",
        "l s v c ryw mr mw wfr",
    ),
    (
        "an unacknowledged write takes effect late",
        "H",
        "0: wx1? | 1: rxnil rx1",
        "",
    ),
    (
        "an unacknowledged write is rolled back",
        "H",
        "0: wx1? | 1: rx1 rxnil",
        "l s v c mr",
    ),
    (
        "a chain of compare-and-sets",
        "H",
        "0: wx1 cx1,2 | 1: cx2,3 rx3",
        "",
    ),
];

const SIDE_BY_SIDE: &[LiteratureExample] = &[
    (
        "SB: store buffering, Dekker",
        "L MSS",
        "0: wx1 rynil | 1: wy1 rxnil",
        "l s",
    ),
    (
        "MP: message passing",
        "MSS",
        "0: wx1 wy1 | 1: ry1 rxnil",
        "l s v c mw",
    ),
    (
        "LB: load buffering",
        "MSS",
        "0: rx1 wy1 | 1: ry1 wx1",
        "l s v c wfr",
    ),
    (
        "IRIW: independent reads of independent writes",
        "MSS",
        "0: wx1 | 1: wy1 | 2: rx1 rynil | 3: ry1 rxnil",
        "l s",
    ),
    (
        "WRC: write to read causality",
        "MSS",
        "0: wx1 | 1: rx1 wy1 | 2: rynil ry1 rxnil",
        "l s v c wfr",
    ),
    (
        "2+2W",
        "MSS",
        "0: wx1 wy2 | 1: wy1 wx2 | 2: rxnil rx2 rx1 | 3: rynil ry2 ry1",
        "l s v",
    ),
    (
        "RWC: read to write causality",
        "MSS",
        "0: wx1 | 1: rx1 rynil | 2: wy1 rxnil",
        "l s",
    ),
    (
        "CoRR: reads of one key",
        "MSS",
        "0: wx1 | 1: rx1 rxnil",
        "l s v c mr",
    ),
    (
        "CoRW: a read returns the next write",
        "MSS",
        "0: rx1 wx1",
        "l s v c wfr",
    ),
    (
        "each session loses its own write",
        "V",
        "0: wx1 rx2 | 1: wx2 rx1",
        "l s v",
    ),
    (
        "either overlapping write may be the last",
        "H",
        "0: wx1 | 1: wx2 rx1",
        "",
    ),
    (
        "an overlapping read may return either value",
        "H",
        "0: wx1 | 1: rxnil rx1",
        "",
    ),
];

fn check_all_levels(history: &History) -> ConsistencyReport {
    let specification = create_register_specification();
    let case = specification
        .case(history, history.operations().unwrap())
        .unwrap();
    let budget = || Budget::new(1_000_000, 1 << 30);
    let mut report = ConsistencyReport::new_with_unknown_verdicts("not judged");
    report.add_level_result(LevelResult::from_linearizability_report(&judge(
        &case,
        &mut budget(),
    )));

    let weaker = WeakLevelChecker::new(&case, &specification);
    let results = Level::ALL
        .into_iter()
        .filter(|level| *level > Level::Sequential)
        .map(|level| weaker.check_level(level));

    for result in results.chain(SequentialConsistencyCheck::new(&case).run(&mut budget())) {
        let known = report.level_result(result.level).verdict;
        assert!(
            known == Verdict::Unknown || known == result.verdict,
            "{}: {known}",
            result.level
        );
        report.add_level_result(result);
    }

    report
}

const fn abbreviate_level(level: Level) -> &'static str {
    match level {
        Level::Linearizable => "l",
        Level::Sequential => "s",
        Level::CausalConvergent => "v",
        Level::Causal => "c",
        Level::Session => "session",
        Level::ReadYourWrites => "ryw",
        Level::MonotonicReads => "mr",
        Level::MonotonicWrites => "mw",
        Level::WritesFollowReads => "wfr",
    }
}

#[test]
fn literature_examples_violate_the_expected_levels() {
    let one_by_one = ONE_BY_ONE
        .iter()
        .map(|example| (example, parse_history(example.2)));
    let side_by_side = SIDE_BY_SIDE
        .iter()
        .map(|example| (example, parse_concurrent_operations(example.2)));
    let mut wrong = Vec::new();

    for ((name, source, text, expected), history) in one_by_one.chain(side_by_side) {
        let report = check_all_levels(&history);
        let violated = report
            .level_results()
            .iter()
            .filter(|result| result.verdict != Verdict::Valid);
        let violated = violated
            .map(|result| abbreviate_level(result.level))
            .filter(|name| *name != "session");
        let violated = violated.collect::<Vec<_>>().join(" ");

        if violated != *expected {
            wrong.push(format!(
                "{name} ({source}), {text}: expected {expected:?}, found {violated:?}"
            ));
        }
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn combine_level_results(results: &[LevelResult]) -> ConsistencyReport {
    let mut report = ConsistencyReport::new_with_unknown_verdicts("not judged");
    for result in results.iter().cloned() {
        report.add_level_result(result);
    }
    report
}

fn create_invalid_result(level: Level) -> LevelResult {
    LevelResult::new_invalid(level, 1, Vec::new())
}

#[test]
fn verdict_on_one_level_decides_other_levels() {
    let report = combine_level_results(&[LevelResult::new_valid(Level::Linearizable)]);
    assert_eq!(report.strongest(), [Level::Linearizable]);
    assert_eq!(report.find_weakest_unsatisfied_level(), None);

    let report = combine_level_results(&[
        create_invalid_result(Level::MonotonicReads),
        LevelResult::new_valid(Level::ReadYourWrites),
    ]);
    assert_eq!(report.strongest(), [Level::ReadYourWrites]);

    for level in [
        Level::Linearizable,
        Level::Sequential,
        Level::Causal,
        Level::Session,
    ] {
        assert_eq!(
            report.level_result(level).verdict,
            Verdict::Invalid,
            "{level}"
        );
    }

    assert_eq!(
        report.find_weakest_unsatisfied_level().unwrap().level,
        Level::MonotonicReads,
        "the weakest invalid level"
    );

    let report = combine_level_results(&[LevelResult::new_valid(Level::ReadYourWrites)]);
    assert_eq!(
        report.find_weakest_unsatisfied_level().unwrap().level,
        Level::WritesFollowReads,
        "the weakest unknown level"
    );
}

#[test]
fn session_level_holds_if_all_four_guarantees_hold() {
    let valid = Level::GUARANTEES.map(LevelResult::new_valid);
    assert_eq!(
        combine_level_results(&valid[..3])
            .level_result(Level::Session)
            .verdict,
        Verdict::Unknown
    );
    assert_eq!(combine_level_results(&valid).strongest(), [Level::Session]);
}

#[test]
fn unknown_verdict_never_replaces_a_known_verdict() {
    let unknown = LevelResult::new_unknown(Level::Sequential, "given up");
    let report = combine_level_results(&[create_invalid_result(Level::Causal), unknown]);
    assert_eq!(
        report.level_result(Level::Sequential).verdict,
        Verdict::Invalid
    );
}
