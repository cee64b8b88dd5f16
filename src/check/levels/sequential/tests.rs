//! Tests the check of sequential consistency against brute force and examples from the literature.

use std::cell::Cell;

use quickcheck::{Arbitrary, Gen, TestResult};

use super::SequentialConsistencyCheck;
use crate::base::HashTable;
use crate::base::check_property;
use crate::check::levels::LevelResult;
use crate::check::levels::tests::parse_history;
use crate::check::tests::brute_force::{
    DeliberateMistake, HistoryGenerator, SmallHistory, find_first_impossible_return,
};
use crate::check::{Budget, CheckInput, ModelName, Specification, Verdict, judge};
use crate::history::{Completion, Event, Function, History, HistoryOperation, Kind, Value};

fn check_sequential_consistency(specification: &Specification, history: &History) -> LevelResult {
    check_sequential_consistency_with_budget(specification, history, &mut Budget::UNLIMITED.clone())
        .unwrap()
}

fn check_sequential_consistency_with_budget(
    specification: &Specification,
    history: &History,
    budget: &mut Budget,
) -> Option<LevelResult> {
    let case: CheckInput = specification
        .case(history, history.operations().unwrap())
        .unwrap();
    let whole = SequentialConsistencyCheck::new(&case).run(&mut budget.clone());

    // A timed order would hide most valid histories from the complete search.
    let mut complete = SequentialConsistencyCheck::new(&case);
    complete.timed = None;
    assert_eq!(complete.run(budget), whole);

    whole
}

fn check_sequential_consistency_of_text(text: &str) -> Verdict {
    check_sequential_consistency(&create_register_specification(), &parse_history(text)).verdict
}

fn create_register_specification() -> Specification {
    Specification::new(ModelName::CasRegister, Value::Nil)
}

#[test]
fn literature_examples_have_the_expected_verdict() {
    let valid = Verdict::Valid;
    let invalid = Verdict::Invalid;
    let examples = [
        (
            "store buffering: Dekker",
            "0: wx1 rynil | 1: wy1 rxnil",
            invalid,
        ),
        (
            "store buffering, as it may end",
            "0: wx1 rynil | 1: wy1 rx1",
            valid,
        ),
        ("message passing", "0: wx1 wy1 | 1: ry1 rxnil", invalid),
        (
            "message passing, received",
            "0: wx1 wy1 | 1: ry1 rx1",
            valid,
        ),
        ("load buffering", "0: ry1 wx1 | 1: rx1 wy1", invalid),
        (
            "independent reads of independent writes",
            "0: wx1 | 1: wy1 | 2: rx1 rynil | 3: ry1 rxnil",
            invalid,
        ),
        ("a stale read, in order", "0: wx1 wx2 | 1: rx1 rx2", valid),
        (
            "a stale read in real time",
            "0: wx1@0-1 wx2@2-3 | 1: rx1@4-5 rx1@6-7",
            valid,
        ),
        ("a read of the future", "0: rx1@0-1 | 1: wx1@2-3", valid),
        (
            "coherence",
            "0: wx1 | 1: wx2 | 2: rx1 rx2 | 3: rx2 rx1",
            invalid,
        ),
        (
            "writes to causality",
            "0: wx1 | 1: rx1 wy1 | 2: ry1 rxnil",
            invalid,
        ),
        (
            "two queues of Herlihy and Wing, as registers",
            "0: wx1 wy1 rxnil | 1: wy2 wx2 ry1",
            invalid,
        ),
        (
            "an unanswered write that is seen",
            "0: wx1? | 1: rx1",
            valid,
        ),
        (
            "an unanswered write that is not",
            "0: wx1? | 1: rxnil rxnil",
            valid,
        ),
        (
            "an unanswered write that ends",
            "0: wx1? | 1: rx1 rxnil",
            invalid,
        ),
        ("a failed write that is seen", "0: wx1! | 1: rx1", invalid),
        ("two winners", "0: cxnil,1 | 1: cxnil,2", invalid),
        (
            "values written twice",
            "0: wx1 wx2 wx1 | 1: rx2 rx1 rx2",
            invalid,
        ),
        (
            "values written twice, enough",
            "0: wx1 wx2 wx1 | 1: rx1 rx2 rx1",
            valid,
        ),
    ];

    for (name, text, expected) in examples {
        assert_eq!(
            check_sequential_consistency_of_text(text),
            expected,
            "{name}"
        );
    }
}

#[test]
fn violation_explains_a_cycle_of_operations() {
    let violation = |text: &str| {
        let finding =
            check_sequential_consistency(&create_register_specification(), &parse_history(text));
        let violation = finding.examples.into_iter().next().unwrap();
        (violation.story, violation.operations)
    };

    let (story, operations) = violation("0: wx1 rynil | 1: wy1 rxnil");
    assert_eq!(
        story,
        "no legal order of all operations explains `read \"x\" = null` of process 1 and keeps \
         the order of each process (the 3 operations with earlier responses have such an order): \
         `write \"y\" 1` of process 1 must come before `read \"x\" = null` of process 1, which \
         follows in the same process, `read \"x\" = null` of process 1 must come before `write \
         \"x\" 1` of process 0, which overwrites the value that it reads, `write \"x\" 1` of \
         process 0 must come before `read \"y\" = null` of process 0, which follows in the same \
         process, `read \"y\" = null` of process 0 must come before `write \"y\" 1` of process \
         1, which overwrites the value that it reads"
    );
    assert_eq!(operations, [2, 0, 1, 3]);

    let (story, operations) = violation("0: wx1! | 1: rx1");
    assert!(
        story.ends_with("have such an order): no operation produces the state that it demands"),
        "{story}"
    );
    assert_eq!(operations, [1]);
}

#[test]
fn exhausted_search_budget_gives_an_unknown_verdict() {
    let history = parse_history("0: wx1 wx2 wx1 | 1: rx2 rx1 rx2");
    let specification = create_register_specification();
    let case = specification
        .case(&history, history.operations().unwrap())
        .unwrap();
    let mut check = SequentialConsistencyCheck::new(&case);
    let mut budget = Budget::new(7, 1 << 20);
    assert_eq!(check.run(&mut budget), None);

    let finding = check.stop_search_early(&mut budget);
    assert_eq!(finding.verdict, Verdict::Unknown);
    assert_eq!(
        finding.note.as_deref(),
        Some("the search ran out of steps: the longest legal order has 0 of 6 operations")
    );

    let finding = SequentialConsistencyCheck::new(&case)
        .run(&mut Budget::new(1_000, 100))
        .unwrap();
    assert_eq!(finding.verdict, Verdict::Unknown);
    assert!(
        finding
            .note
            .unwrap()
            .starts_with("the search ran out of memory")
    );
}

#[derive(Clone, Debug)]
struct HistoryOfSeveralObjects {
    specification: Specification,
    history: History,
}

#[derive(Clone, Copy)]
struct HistorySize {
    objects: u64,
    operations: u64,
}

const USUAL: HistorySize = HistorySize {
    objects: 3,
    operations: 7,
};

impl HistoryOfSeveralObjects {
    fn generate_history(
        g: &mut Gen,
        model: ModelName,
        size: HistorySize,
    ) -> HistoryOfSeveralObjects {
        let noise = [0, 2, 4, 8][u64::arbitrary(g) as usize % 4];
        let objects = 1 + u64::arbitrary(g) % size.objects;
        let operations = size.operations / objects;
        let generator = HistoryGenerator {
            model,
            operations,
            unique: bool::arbitrary(g),
            noise,
        };
        let specification = generator.generate_history(g).specification;
        let parts: Vec<Vec<HistoryOperation>> = (0..objects)
            .map(|_| generator.generate_history(g).history.operations().unwrap())
            .collect();

        let mut below = |limit: usize| u64::arbitrary(g) as usize % limit;
        let clients = 1 + below(4);
        let mut sessions: Vec<Vec<HistoryOperation>> = vec![Vec::new(); clients];
        for (operation, key) in interleave_lists_randomly(&parts, &mut below, |key, operation| {
            let key = Some((key as i64).into());
            (operation.clone(), key)
        }) {
            let client = below(clients);
            sessions[client].push(HistoryOperation { key, ..operation });
        }

        let mut names: Vec<u64> = (0..clients as u64).collect();
        let mut events = Vec::new();
        let order = interleave_lists_randomly(&sessions, &mut below, |client, operation| {
            (client, operation.clone())
        });

        for (client, operation) in order {
            let HistoryOperation {
                f,
                key,
                input,
                output,
                outcome,
                returned,
                ..
            } = operation;

            let kind = match outcome {
                Completion::Ok => Kind::Ok,
                Completion::Fail => Kind::Fail,
                Completion::Info => Kind::Info,
            };

            let process = names[client];
            let event = |kind, value| Event {
                process,
                kind,
                f: f.clone(),
                key: key.clone(),
                value,
                time: None,
            };

            events.push(event(Kind::Invoke, input.clone()));
            if outcome == Completion::Info {
                // If an operation never returns, the client continues as a new process.
                names[client] += if returned.is_none() {
                    clients as u64
                } else {
                    0
                };
            }

            if returned.is_some() {
                events.push(event(
                    kind,
                    if outcome == Completion::Ok {
                        output
                    } else {
                        input
                    },
                ));
            }
        }

        HistoryOfSeveralObjects {
            specification,
            history: History::new(events),
        }
    }

    /// Clients write most values several times, so the order of the writes is hard to find.
    fn generate_random_history(g: &mut Gen, most: usize) -> HistoryOfSeveralObjects {
        let mut below = |limit: usize| u64::arbitrary(g) as usize % limit;
        let clients = 2 + below(3);
        let keys = 1 + below(2);
        let values = 2 + below(3);
        let crash = [6, 20, 1_000][below(3)];
        let mut names: Vec<u64> = (0..clients as u64).collect();
        let mut events = Vec::new();

        for _ in 0..3 + below(most - 2) {
            let client = below(clients);
            let process = names[client];
            let key = Some(["x", "y"][below(keys)].into());
            let mut value = || Value::Int(below(values) as i64);
            let (f, input, output) = match value() {
                Value::Int(0) => (Function::Read, Value::Nil, value()),
                value if events.len() % 5 == 0 => (Function::Read, Value::Nil, value),
                old if events.len() % 7 == 0 => {
                    let pair = Value::new_pair(old, value());
                    (Function::Cas, pair.clone(), pair)
                }
                value => (Function::Write, value.clone(), value),
            };

            let kind = if below(crash) == 0 {
                Kind::Info
            } else {
                Kind::Ok
            };

            let event = |kind, value| Event {
                process,
                kind,
                f: f.clone(),
                key: key.clone(),
                value,
                time: None,
            };

            names[client] += if kind == Kind::Info {
                clients as u64
            } else {
                0
            };
            events.push(event(Kind::Invoke, input.clone()));
            events.push(event(kind, if kind == Kind::Info { input } else { output }));
        }

        let specification = Specification::new(ModelName::CasRegister, Value::Int(1));
        HistoryOfSeveralObjects {
            specification,
            history: History::new(events),
        }
    }

    fn history_operations(&self) -> Vec<HistoryOperation> {
        self.history.operations().unwrap()
    }

    fn check_sequential_consistency(&self) -> LevelResult {
        check_sequential_consistency(&self.specification, &self.history)
    }

    fn find_first_impossible_response(&self, wrong: PlantedCheckerBug) -> Option<usize> {
        let operations = self.history_operations();
        let possible = |at| has_legal_order(&self.specification, &operations, at, wrong);
        if possible(usize::MAX - 1) {
            return None;
        }

        let mut answers: Vec<(usize, usize)> = (0..operations.len())
            .filter(|&place| operations[place].outcome == Completion::Ok)
            .map(|place| (operations[place].returned.unwrap(), place))
            .collect();
        answers.sort_unstable();

        answers
            .into_iter()
            .find(|&(at, _)| !possible(at))
            .map(|(_, place)| place)
    }

    fn verdict_agrees_with_brute_force(&self, wrong: PlantedCheckerBug) -> bool {
        let finding = self.check_sequential_consistency();
        let first = finding
            .examples
            .first()
            .and_then(|violation| violation.operations.last().copied());

        finding.verdict
            == if first.is_some() {
                Verdict::Invalid
            } else {
                Verdict::Valid
            }
            && first == self.find_first_impossible_response(wrong)
    }
}

fn interleave_lists_randomly<T, U>(
    all: &[Vec<T>],
    below: &mut impl FnMut(usize) -> usize,
    name: impl Fn(usize, &T) -> U,
) -> Vec<U> {
    let mut left: Vec<std::slice::Iter<'_, T>> = all.iter().map(|one| one.iter()).collect();
    let mut shuffled = Vec::new();
    while shuffled.len() < all.iter().map(Vec::len).sum() {
        let one = below(left.len());
        shuffled.extend(left[one].next().map(|next| name(one, next)));
    }
    shuffled
}

impl Arbitrary for HistoryOfSeveralObjects {
    fn arbitrary(g: &mut Gen) -> Self {
        if u64::arbitrary(g).is_multiple_of(3) {
            return HistoryOfSeveralObjects::generate_random_history(g, 9);
        }
        let model = *g.choose(&ModelName::ALL).unwrap();
        HistoryOfSeveralObjects::generate_history(g, model, USUAL)
    }
}

fn compare_with_brute_force(cases: u64) {
    thread_local!(static SEEN: Cell<[[u64; 2]; ModelName::ALL.len()]> =
        const { Cell::new([[0; 2]; ModelName::ALL.len()]) });

    #[expect(
        clippy::needless_pass_by_value,
        reason = "quickcheck passes cases by value"
    )]
    fn verdict_matches_brute_force(mixed: HistoryOfSeveralObjects) -> TestResult {
        let mut seen = SEEN.get();
        let is_invalid = mixed.check_sequential_consistency().verdict == Verdict::Invalid;
        seen[mixed.specification.model as usize][usize::from(is_invalid)] += 1;
        SEEN.set(seen);

        if mixed.verdict_agrees_with_brute_force(PlantedCheckerBug::Nothing) {
            TestResult::passed()
        } else {
            let finding = mixed.check_sequential_consistency();
            let first = mixed.find_first_impossible_response(PlantedCheckerBug::Nothing);
            TestResult::error(format!(
                "{mixed:#?}\n{finding:#?}\nbrute force finds {first:?}"
            ))
        }
    }

    check_property(
        cases,
        verdict_matches_brute_force as fn(HistoryOfSeveralObjects) -> TestResult,
    );

    for (model, [valid, invalid]) in ModelName::ALL.into_iter().zip(SEEN.get()) {
        assert!(
            valid > 0 && invalid > 0,
            "{model}: {valid} valid, {invalid} invalid"
        );
    }
}

#[test]
#[ignore = "slow tier"]
fn sequential_check_agrees_with_brute_force() {
    compare_with_brute_force(3_000);
}

#[test]
#[ignore = "takes minutes"]
fn sequential_check_agrees_with_brute_force_on_many_histories() {
    compare_with_brute_force(200_000);
}

/// The test plants bugs in the brute-force check. Each bug must change the result for at least one
/// history.
#[test]
fn comparison_with_brute_force_detects_planted_bugs() {
    let mut g = Gen::from_size_and_seed(100, 1);
    for model in [ModelName::Register, ModelName::CasRegister, ModelName::Kv] {
        let all: Vec<HistoryOfSeveralObjects> = (0..1_500)
            .map(|_| HistoryOfSeveralObjects::generate_history(&mut g, model, USUAL))
            .collect();
        let mistakes = [
            PlantedCheckerBug::EachObjectAlone,
            PlantedCheckerBug::IgnoresSessions,
            PlantedCheckerBug::RespectsRealTime,
            PlantedCheckerBug::InfoNeverHappens,
            PlantedCheckerBug::InfoContinuesSession,
            PlantedCheckerBug::IgnoresResults,
        ];

        for wrong in mistakes {
            assert!(
                all.iter()
                    .any(|mixed| !mixed.verdict_agrees_with_brute_force(wrong)),
                "{model}: {wrong:?} was not found"
            );
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn linearizable_histories_are_sequentially_consistent() {
    let mut g = Gen::from_size_and_seed(100, 1);
    let mut linearizable = 0;
    let mut weaker = 0;
    for round in 0..4_000 {
        let model = ModelName::ALL[round % ModelName::ALL.len()];
        let (specification, history) = if round % 2 == 0 {
            let mixed = HistoryOfSeveralObjects::generate_history(
                &mut g,
                model,
                HistorySize {
                    objects: 3,
                    operations: 15,
                },
            );
            (mixed.specification, mixed.history)
        } else {
            let generator = HistoryGenerator {
                model,
                operations: 15,
                unique: round % 3 == 0,
                noise: 16,
            };
            let SmallHistory {
                specification,
                history,
            } = generator.generate_history(&mut g);

            (specification, history)
        };
        let case = specification
            .case(&history, history.operations().unwrap())
            .unwrap();
        let strong = judge(&case, &mut Budget::UNLIMITED.clone()).verdict;
        let weak = check_sequential_consistency_with_budget(
            &specification,
            &history,
            &mut Budget::new(50_000_000, 1 << 30),
        );
        let weak = weak.map(|finding| finding.verdict);
        assert!(
            strong == Verdict::Invalid || weak == Some(Verdict::Valid),
            "{weak:?}: {history:?}"
        );
        linearizable += u32::from(strong == Verdict::Valid);
        weaker += u32::from(strong == Verdict::Invalid && weak == Some(Verdict::Valid));
    }

    assert!(
        linearizable > 700 && weaker > 200,
        "{linearizable} are, {weaker} are only sequential"
    );
}

#[test]
fn resumed_check_agrees_with_uninterrupted_check() {
    let mut g = Gen::from_size_and_seed(100, 1);
    for round in 0..600 {
        let mixed = HistoryOfSeveralObjects::generate_history(
            &mut g,
            ModelName::ALL[round % ModelName::ALL.len()],
            USUAL,
        );
        let case = mixed
            .specification
            .case(&mixed.history, mixed.history_operations())
            .unwrap();
        let mut check = SequentialConsistencyCheck::new(&case);
        let mut budget = Budget::new(0, 1 << 30);
        let finding = loop {
            match check.run(&mut budget) {
                Some(finding) => break finding,
                None => budget.add_steps(1),
            }
        };

        assert_eq!(finding, mixed.check_sequential_consistency());
        assert!(budget.reserve_memory(1 << 30), "all memory is released");
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum PlantedCheckerBug {
    Nothing,
    EachObjectAlone,
    IgnoresSessions,
    RespectsRealTime,
    InfoNeverHappens,
    InfoContinuesSession,
    IgnoresResults,
}

fn list_sessions(
    operations: &[HistoryOperation],
    wrong: PlantedCheckerBug,
) -> Vec<Vec<&HistoryOperation>> {
    let mut sessions: Vec<Vec<&HistoryOperation>> = Vec::new();
    for operation in operations
        .iter()
        .filter(|operation| operation.outcome != Completion::Fail)
    {
        let is_open = |session: &&mut Vec<&HistoryOperation>| {
            let last = session[session.len() - 1];
            last.process == operation.process && last.outcome == Completion::Ok
        };
        match sessions.iter_mut().find(is_open) {
            Some(session) if wrong != PlantedCheckerBug::IgnoresSessions => session.push(operation),
            _ => sessions.push(vec![operation]),
        }
    }

    if wrong == PlantedCheckerBug::InfoNeverHappens {
        for session in sessions.iter_mut() {
            session.retain(|operation| operation.outcome == Completion::Ok);
        }
    }

    if wrong == PlantedCheckerBug::InfoContinuesSession {
        let mut whole: Vec<Vec<&HistoryOperation>> = Vec::new();
        for session in sessions {
            match whole
                .iter_mut()
                .find(|whole| whole[0].process == session[0].process)
            {
                Some(whole) => whole.extend(session),
                None => whole.push(session),
            }
        }

        return whole;
    }

    sessions
}

/// Tries every interleaving of the sessions.
struct InterleavingSearch<'a> {
    specification: &'a Specification,
    sessions: Vec<Vec<&'a HistoryOperation>>,
    /// The order must explain all responses up to the event `horizon`.
    horizon: usize,
    wrong: PlantedCheckerBug,
    order: Vec<HistoryOperation>,
}

fn has_legal_order(
    specification: &Specification,
    operations: &[HistoryOperation],
    horizon: usize,
    wrong: PlantedCheckerBug,
) -> bool {
    let mut keys: Vec<Option<&Value>> = operations
        .iter()
        .map(|operation| operation.key.as_ref())
        .collect();
    keys.sort();
    keys.dedup();

    let search = |operations: &[HistoryOperation]| {
        let sessions = list_sessions(operations, wrong);
        let done = vec![0; sessions.len()];
        InterleavingSearch {
            specification,
            sessions,
            horizon,
            wrong,
            order: Vec::new(),
        }
        .can_complete_order(&done)
    };

    if wrong != PlantedCheckerBug::EachObjectAlone {
        return search(operations);
    }

    keys.into_iter().all(|key| {
        let of_key = operations
            .iter()
            .filter(|operation| operation.key.as_ref() == key);
        search(&of_key.cloned().collect::<Vec<_>>())
    })
}

impl InterleavingSearch<'_> {
    fn can_complete_order(&mut self, done: &[usize]) -> bool {
        let is_needed =
            |o: &HistoryOperation| o.outcome == Completion::Ok && o.returned <= Some(self.horizon);
        let rest = |(session, &done): (&Vec<_>, &usize)| session[done..].to_vec();
        let left: Vec<&HistoryOperation> = self.sessions.iter().zip(done).flat_map(rest).collect();
        if !left.iter().any(|operation| is_needed(operation)) {
            return true;
        }

        (0..done.len()).any(|session| {
            let Some(&next) = self.sessions[session].get(done[session]) else {
                return false;
            };

            let in_time = |o: &&HistoryOperation| o.returned.is_none_or(|at| at > next.invoked);
            if self.wrong == PlantedCheckerBug::RespectsRealTime && !left.iter().all(in_time) {
                return false;
            }

            let at = 2 * self.order.len();
            let returned = next
                .returned
                .filter(|_| next.outcome == Completion::Ok)
                .map(|_| at + 1);
            self.order.push(HistoryOperation {
                invoked: at,
                returned,
                ..next.clone()
            });

            let of_key = |o: &&HistoryOperation| o.key == next.key;
            let one: Vec<HistoryOperation> = self.order.iter().filter(of_key).cloned().collect();
            let mistake = if self.wrong == PlantedCheckerBug::IgnoresResults {
                DeliberateMistake::IgnoresResults
            } else {
                DeliberateMistake::None
            };
            let all = self.sessions.iter().flatten().copied();
            let known: Vec<HistoryOperation> = all.filter(of_key).cloned().collect();
            let is_legal =
                find_first_impossible_return(self.specification, &one, &known, mistake).is_none();

            let mut done = done.to_vec();
            done[session] += 1;
            let found = is_legal && self.can_complete_order(&done);
            self.order.pop();
            found
        })
    }
}

/// The replicas of the store lag behind. The histories of the store are sequentially consistent,
/// but far from linearizable.
#[derive(Clone, Copy)]
struct LaggingStore {
    operations: usize,
    clients: u64,
    keys: u64,
    /// An operation is a write with probability `1 / writes`.
    writes: u64,
}

struct PseudoRandomGenerator(u64);

impl PseudoRandomGenerator {
    fn draw_number_below(&mut self, limit: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % limit
    }
}

impl LaggingStore {
    /// All writes are in one log. Each client reads from a growing prefix of the log.
    fn generate_history(self, seed: u64) -> History {
        let mut random = PseudoRandomGenerator(seed);
        let mut log: Vec<(u64, i64)> = Vec::new();
        let mut seen: Vec<(usize, HashTable<u64, i64>)> =
            (0..self.clients).map(|_| (0, HashTable::new())).collect();
        let mut events = Vec::new();

        for number in 0..self.operations {
            let client = random.draw_number_below(self.clients);
            let key = random.draw_number_below(self.keys);
            let (until, values) = &mut seen[client as usize];
            let writes = random.draw_number_below(self.writes) == 0;
            if writes {
                log.push((key, number as i64));
            }

            let lag = if writes {
                0
            } else {
                random.draw_number_below(log.len() as u64 - *until as u64 + 1)
            };

            for &(key, value) in &log[*until..log.len() - lag as usize] {
                values.insert(key, value);
            }

            *until = log.len() - lag as usize;
            let read = values.get(&key).map_or(Value::Nil, |&value| value.into());
            let (f, asked) = if writes {
                (Function::Write, read.clone())
            } else {
                (Function::Read, Value::Nil)
            };

            let event = |kind, value| {
                let key = Some((key as i64).into());
                Event {
                    process: client,
                    kind,
                    f: f.clone(),
                    key,
                    value,
                    time: None,
                }
            };

            events.push(event(Kind::Invoke, asked));
            events.push(event(Kind::Ok, read));
        }

        History::new(events)
    }
}

/// Makes a client read a newer value and then an older value of the same key.
fn replace_result_with_older_value(mut history: History) -> Option<History> {
    let middle = history.events.len() / 2;
    let is_result = |event: &&Event| event.kind == Kind::Ok && event.f == Function::Read;
    for at in (middle..history.events.len()).filter(|&at| is_result(&&history.events[at])) {
        let event = &history.events[at];
        let same = |other: &&Event| other.process == event.process && other.key == event.key;
        let mut earlier = history.events[..at]
            .iter()
            .filter(is_result)
            .filter(same)
            .rev();

        if earlier.next().is_some_and(|last| last.value == event.value)
            && let Some(other) = earlier.find(|other| other.value != event.value)
        {
            history.events[at].value = other.value.clone();
            return Some(history);
        }
    }

    None
}

#[test]
#[ignore = "slow tier"]
fn order_search_needs_few_steps_for_unique_values() {
    for (clients, keys, writes) in [(5, 1, 2), (5, 10, 2), (10, 3, 4), (10, 1_000, 3), (2, 2, 2)] {
        let store = LaggingStore {
            operations: 10_000,
            clients,
            keys,
            writes,
        };
        let history = store.generate_history(clients * keys);
        let mut budget = Budget::new(200_000, 1 << 26);
        let finding = check_sequential_consistency_with_budget(
            &create_register_specification(),
            &history,
            &mut budget,
        );

        let text = format!(
            "{clients} clients, {keys} keys, 1 of {writes} writes: {} left",
            budget.count_remaining_steps()
        );
        assert_eq!(finding.expect(&text).verdict, Verdict::Valid, "{text}");

        if let Some(stale) = replace_result_with_older_value(history) {
            let finding = check_sequential_consistency_with_budget(
                &create_register_specification(),
                &stale,
                &mut Budget::new(4_000_000, 1 << 26),
            );
            assert_eq!(finding.expect(&text).verdict, Verdict::Invalid, "{text}");
        }
    }
}

#[test]
#[ignore = "takes a while"]
fn history_with_100_000_operations_has_a_legal_order() {
    let store = LaggingStore {
        operations: 100_000,
        clients: 10,
        keys: 20,
        writes: 3,
    };
    assert_eq!(
        check_sequential_consistency(&create_register_specification(), &store.generate_history(1))
            .verdict,
        Verdict::Valid
    );
}

/// Keeps the order of each process and of the writes, but lets each operation overlap others.
fn overlap_operations(history: &History, seed: u64) -> History {
    let mut random = PseudoRandomGenerator(seed);
    let mut open: Vec<Event> = Vec::new();
    let mut events = Vec::new();

    for pair in history.events.chunks(2) {
        let returns = |event: &mut Event| {
            event.process == pair[0].process || random.draw_number_below(20) == 0
        };
        events.extend(open.extract_if(.., returns));
        events.push(pair[0].clone());
        open.push(pair[1].clone());
    }

    History::new([events, open].concat())
}

/// The oracle is the complete search.
#[test]
#[ignore = "slow tier"]
fn timed_order_is_found_only_in_valid_histories() {
    let specification = create_register_specification();
    let has_timed_order = |history: &History| {
        let case = specification
            .case(history, history.operations().unwrap())
            .unwrap();
        SequentialConsistencyCheck::new(&case).search_timed_order(&mut Budget::UNLIMITED.clone())
            == Some(true)
    };

    let mut invalid = 0;
    for seed in 0..100 {
        let store = LaggingStore {
            operations: 120,
            clients: 3 + seed % 7,
            keys: 1 + seed % 4,
            writes: 2,
        };
        let history = overlap_operations(&store.generate_history(seed), seed);
        assert!(has_timed_order(&history), "seed {seed}");

        if let Some(stale) = replace_result_with_older_value(history) {
            assert_eq!(
                check_sequential_consistency(&specification, &stale).verdict,
                Verdict::Invalid
            );
            assert!(!has_timed_order(&stale), "seed {seed}");
            invalid += 1;
        }
    }

    assert!(invalid > 20, "{invalid}");
}
