//! Tests the checks of session guarantees and causality against brute force.

use quickcheck::{Arbitrary, Gen};

use super::*;
use crate::base::check_property;
use crate::check::SearchLimits;
use crate::check::levels::causal;
use crate::check::levels::checker::WitnessSearchResult;
use crate::check::levels::graph::CausalOrder;
use crate::check::levels::sessions::{SessionConstraints, SessionGuaranteeChecker};

fn list_violated_levels(text: &str) -> String {
    parse_and_check_accesses(text, |accesses| {
        let order = CausalOrder::new(accesses);
        let own = SessionConstraints::new(accesses, &order);
        let checker = SessionGuaranteeChecker {
            accesses,
            order: &order,
            own: &own,
            limits: SearchLimits::NONE,
        };
        let explained = WitnessSearchResult::new(accesses).explained_sessions;
        let mut results = vec![
            checker.check_level(Level::CausalConvergent).unwrap(),
            causal::check_causal_memory(accesses, &order, &explained, &|| true).unwrap(),
        ];

        results.extend(Level::GUARANTEES.map(|level| checker.check_level(level).unwrap()));
        let violated = results
            .iter()
            .filter(|result| result.verdict == Verdict::Invalid);
        violated
            .map(|result| abbreviate_level(result.level))
            .collect::<Vec<_>>()
            .join(" ")
    })
}

#[test]
fn report_explains_at_most_three_violations() {
    let text = "0: wx1 wx2 wy1 wy2 wz1 wz2 wq1 wq2 | 1: rx2 ry2 rz2 rq2 rx1 ry1 rz1 rq1";
    let report = check_all_levels(&parse_history(text));
    for level in [
        Level::CausalConvergent,
        Level::Causal,
        Level::MonotonicReads,
        Level::MonotonicWrites,
    ] {
        let result = report.level_result(level);
        assert_eq!(
            (result.violations, result.examples.len()),
            (4, 3),
            "{level}"
        );
    }
}

/// Version 0 is the initial version.
#[derive(Clone, Copy, Debug)]
struct GeneratedAccess {
    session: usize,
    is_read: bool,
    key: usize,
    version: usize,
}

fn check_one_level(text: &str, level: Level) -> LevelResult {
    parse_and_check_accesses(text, |accesses| {
        assert_eq!(accesses.thin_air_reads, [], "{text}");

        let order = CausalOrder::new(accesses);
        let checker = SessionGuaranteeChecker {
            accesses,
            order: &order,
            own: &SessionConstraints::new(accesses, &order),
            limits: SearchLimits::NONE,
        };
        checker.check_level(level).unwrap()
    })
}

#[test]
fn explanation_names_the_read_that_connects_two_sessions() {
    for (level, text, operations, story) in [
        (
            Level::MonotonicReads,
            "0: wx1 wy1 | 1: rx1 ry1 rxnil",
            &[0, 2, 4][..],
            r#"after it had read 1 of key "x""#,
        ),
        (
            Level::MonotonicWrites,
            "0: wx1 wy2 wz3 | 1: ry2 rxnil",
            &[0, 1, 3, 4],
            r#"after it had read 2 of key "y", which process 0 wrote after 1 of key "x""#,
        ),
        (
            Level::WritesFollowReads,
            "0: wx1 wq4 | 1: rx1 wy2 | 2: ry2 wz3 | 3: rz3 rq4 rxnil",
            &[0, 2, 3, 4, 5, 6, 8],
            r#"read 3 of key "z", whose write depends on a read of 1 of key "x" by process 1"#,
        ),
    ] {
        let example = &check_one_level(text, level).examples[0];

        assert_eq!(example.operations, operations, "{level}");
        assert!(example.story.contains(story), "{}", example.story);
    }
}

#[test]
fn listed_operations_alone_violate_the_guarantee() {
    let mut g = Gen::from_size_and_seed(100, 5);
    let drawn = (0..1_500).map(|_| SmallRegisterHistory::arbitrary(&mut g));
    let chains = CHAINS_OF_READS.map(SmallRegisterHistory::parse);

    let levels = [&Level::GUARANTEES[..], &[Level::CausalConvergent]].concat();
    let mut examples = vec![0; levels.len()];

    for text in drawn.chain(chains).map(|one| one.format_history()) {
        let operations: Vec<&str> = text.split(" | ").collect();

        for (count, &level) in examples.iter_mut().zip(&levels) {
            for mut example in check_one_level(&text, level).examples {
                example.operations.sort_unstable();
                let listed = Vec::from_iter(example.operations.iter().map(|at| operations[*at]));

                let violations = check_one_level(&listed.join(" | "), level).violations;
                assert!(violations > 0, "{level} in {text}: {listed:?}");
                *count += 1;
            }
        }
    }

    assert!(examples.iter().all(|count| *count > 20), "{examples:?}");
}

#[derive(Clone, Debug)]
struct SmallRegisterHistory(Vec<GeneratedAccess>);

const KEYS: usize = 2;
const MAX_SESSIONS: usize = 4;
const MAX_WRITES_PER_KEY: usize = 4;

impl Arbitrary for SmallRegisterHistory {
    fn arbitrary(g: &mut Gen) -> SmallRegisterHistory {
        let below = |g: &mut Gen, limit: usize| usize::arbitrary(g) % limit;
        let sessions = 2 + below(g, MAX_SESSIONS - 1);
        let count = 3 + below(g, 6);
        let mut accesses: Vec<GeneratedAccess> = (0..count)
            .map(|_| GeneratedAccess {
                session: below(g, sessions),
                is_read: below(g, 2) == 0,
                key: below(g, KEYS),
                version: usize::arbitrary(g),
            })
            .collect();

        for key in 0..KEYS {
            let mut writes = 0;
            for access in accesses
                .iter_mut()
                .filter(|access| !access.is_read && access.key == key)
            {
                writes += 1;
                access.is_read = writes > MAX_WRITES_PER_KEY;
                access.version = writes.min(MAX_WRITES_PER_KEY);
            }

            let last = writes.min(MAX_WRITES_PER_KEY);
            let reads = accesses
                .iter_mut()
                .filter(|access| access.is_read && access.key == key);
            for read in reads {
                read.version %= last + 1;
            }
        }

        SmallRegisterHistory(accesses)
    }

    fn shrink(&self) -> Box<dyn Iterator<Item = SmallRegisterHistory>> {
        let all = self.0.clone();
        let reads: Vec<usize> = (0..all.len()).filter(|&at| all[at].is_read).collect();
        Box::new(reads.into_iter().map(move |at| {
            let mut fewer = all.clone();
            fewer.remove(at);
            SmallRegisterHistory(fewer)
        }))
    }
}

/// If a session accesses a version, the version precedes the session's next write to the key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum VersionOrderRule {
    WriteThenWrite,
    ReadThenWrite,
}

impl SmallRegisterHistory {
    fn parse(text: &str) -> Self {
        let mut session = 0;
        let parse_word = |word: &str| match *word.as_bytes() {
            [number, b':'] => {
                session = usize::from(number - b'0');
                None
            }
            [kind, key, version] => {
                let key = usize::from(key - b'x');
                let version = usize::from(version - b'0');
                Some(GeneratedAccess {
                    session,
                    is_read: kind == b'r',
                    key,
                    version,
                })
            }
            [b'|'] => None,
            _ => panic!("unknown word `{word}`"),
        };

        SmallRegisterHistory(text.split(' ').filter_map(parse_word).collect())
    }

    fn format_history(&self) -> String {
        let word = |access: &GeneratedAccess| {
            let kind = if access.is_read { 'r' } else { 'w' };
            let key = ["x", "y"][access.key];
            let value = if access.version == 0 {
                "nil".to_owned()
            } else {
                access.version.to_string()
            };
            format!("{}: {kind}{key}{value}", access.session)
        };

        self.0.iter().map(word).collect::<Vec<_>>().join(" | ")
    }

    fn list_earlier_accesses(&self, at: usize) -> impl Iterator<Item = usize> {
        (0..at).filter(move |&other| self.0[other].session == self.0[at].session)
    }

    fn find_write(&self, read: usize) -> Option<usize> {
        let GeneratedAccess { key, version, .. } = self.0[read];
        self.0
            .iter()
            .position(|access| !access.is_read && (access.key, access.version) == (key, version))
    }

    fn list_writes(&self) -> Vec<usize> {
        (0..self.0.len())
            .filter(|&at| !self.0[at].is_read)
            .collect()
    }

    fn list_visible_writes(&self, level: Level) -> Vec<Vec<bool>> {
        let count = self.0.len();
        let is_convergent = level == Level::CausalConvergent;
        let mut visible = vec![vec![false; count]; count];
        loop {
            let earlier = visible.clone();
            for at in 0..count {
                if self.0[at].is_read
                    && let Some(write) = self.find_write(at)
                {
                    visible[at][write] = true;
                }

                for before in self.list_earlier_accesses(at) {
                    let is_read = self.0[before].is_read;
                    if is_convergent || (is_read && level != Level::ReadYourWrites) {
                        for write in 0..count {
                            visible[at][write] |= earlier[before][write];
                        }
                    }
                    visible[at][before] |=
                        !is_read && (is_convergent || level == Level::ReadYourWrites);
                }

                for write in (0..count).filter(|&write| earlier[at][write]) {
                    for before in self.list_earlier_accesses(write) {
                        let is_read = self.0[before].is_read;
                        if !is_read && (is_convergent || level == Level::MonotonicWrites) {
                            visible[at][before] = true;
                        }
                        if is_read && (is_convergent || level == Level::WritesFollowReads) {
                            for other in 0..count {
                                visible[at][other] |= earlier[before][other];
                            }
                        }
                    }
                }
            }

            if visible == earlier {
                return visible;
            }
        }
    }

    /// If `session` is `None`, the order must explain the reads of all sessions.
    fn order_explains_reads(
        &self,
        level: Level,
        session: Option<usize>,
        visible: &[Vec<bool>],
        order: &[usize],
        ignored: Option<VersionOrderRule>,
    ) -> bool {
        let place = |write: usize| order.iter().position(|&other| other == write).unwrap();
        let key = |at: usize| self.0[at].key;
        let read_is_explained = |read: usize| {
            let seen =
                (0..self.0.len()).filter(|&write| visible[read][write] && key(write) == key(read));
            seen.max_by_key(|&write| place(write)) == self.find_write(read)
        };

        let write_is_in_order = |write: usize| {
            self.list_earlier_accesses(write).all(|before| {
                let is_read = self.0[before].is_read;
                let rule = if is_read {
                    VersionOrderRule::ReadThenWrite
                } else {
                    VersionOrderRule::WriteThenWrite
                };
                let all_visible =
                    matches!(level, Level::CausalConvergent | Level::WritesFollowReads);

                let mut earlier: Vec<usize> = match (is_read, all_visible) {
                    (true, true) => (0..self.0.len())
                        .filter(|&other| visible[before][other])
                        .collect(),
                    (true, false) => self.find_write(before).into_iter().collect(),
                    (false, _) => vec![before],
                };

                earlier
                    .retain(|&other| level == Level::CausalConvergent || key(other) == key(write));
                ignored == Some(rule)
                    || earlier
                        .into_iter()
                        .all(|other| other != write && place(other) < place(write))
            })
        };

        (0..self.0.len()).all(|at| match self.0[at].is_read {
            true => {
                session.is_some_and(|session| self.0[at].session != session)
                    || read_is_explained(at)
            }
            false => write_is_in_order(at),
        })
    }

    fn satisfies_level(&self, level: Level, ignored: Option<VersionOrderRule>) -> bool {
        let visible = self.list_visible_writes(level);
        let mut orders = vec![Vec::new()];
        for _ in self.list_writes() {
            let longer = |order: Vec<usize>| {
                let left: Vec<usize> = self
                    .list_writes()
                    .into_iter()
                    .filter(|w| !order.contains(w))
                    .collect();
                left.into_iter()
                    .map(move |write| [&order[..], &[write]].concat())
            };

            orders = orders.into_iter().flat_map(longer).collect();
        }

        let has_legal_order = |session| {
            orders
                .iter()
                .any(|order| self.order_explains_reads(level, session, &visible, order, ignored))
        };

        match level {
            Level::CausalConvergent => has_legal_order(None),
            _ => (0..MAX_SESSIONS).all(|session| has_legal_order(Some(session))),
        }
    }

    fn satisfies_causal_memory(&self) -> bool {
        let count = self.0.len();
        let mut causes = vec![vec![false; count]; count];
        for (at, of_this) in causes.iter_mut().enumerate() {
            for before in self.list_earlier_accesses(at) {
                of_this[before] = true;
            }

            let write = if self.0[at].is_read {
                self.find_write(at)
            } else {
                None
            };

            if let Some(write) = write {
                of_this[write] = true;
            }
        }

        for middle in 0..count {
            let of_middle = causes[middle].clone();
            for of_this in causes.iter_mut().filter(|of_this| of_this[middle]) {
                for (has, more) in of_this.iter_mut().zip(&of_middle) {
                    *has |= more;
                }
            }
        }

        let relevant = |session: usize| {
            let accesses =
                (0..count).filter(|&at| !self.0[at].is_read || self.0[at].session == session);
            accesses.collect::<Vec<_>>()
        };

        (0..count).all(|at| !causes[at][at])
            && (0..MAX_SESSIONS)
                .all(|session| self.has_legal_order(&causes, &relevant(session), [0; KEYS]))
    }

    fn has_legal_order(
        &self,
        causes: &[Vec<bool>],
        left: &[usize],
        versions: [usize; KEYS],
    ) -> bool {
        let can_be_next = |&&at: &&usize| {
            let GeneratedAccess {
                is_read,
                key,
                version,
                ..
            } = self.0[at];
            left.iter().all(|&other| !causes[at][other]) && (!is_read || versions[key] == version)
        };

        let rest_has_order = |&at: &usize| {
            let mut versions = versions;
            versions[self.0[at].key] = self.0[at].version;
            let rest: Vec<usize> = left.iter().copied().filter(|&other| other != at).collect();
            self.has_legal_order(causes, &rest, versions)
        };

        left.is_empty() || left.iter().filter(can_be_next).any(rest_has_order)
    }
}

#[expect(
    clippy::needless_pass_by_value,
    reason = "quickcheck passes its arguments by value"
)]
fn session_verdicts_match_definitions(small: SmallRegisterHistory) -> bool {
    let violated = list_violated_levels(&small.format_history());
    let is_valid = |level: Level| {
        violated
            .split(' ')
            .all(|name| name != abbreviate_level(level))
    };

    let convergent = small.satisfies_level(Level::CausalConvergent, None);
    let causal = small.satisfies_causal_memory();
    let agrees_with_definitions =
        |level: Level| is_valid(level) == small.satisfies_level(level, None);

    // A causal cycle counts as a violation of `writes-follow-reads`, but of no other session
    // guarantee.
    let is_cyclic = !small.satisfies_level(Level::WritesFollowReads, None);

    // The brute-force definitions of `monotonic-writes` and `writes-follow-reads` include monotonic
    // reads. The comparison omits histories that violate monotonic reads.
    let is_monotonic_without =
        |rule: VersionOrderRule| small.satisfies_level(Level::MonotonicReads, Some(rule));
    is_valid(Level::CausalConvergent) == convergent
        && is_valid(Level::Causal) == causal
        && (is_cyclic || agrees_with_definitions(Level::ReadYourWrites))
        && (is_cyclic || agrees_with_definitions(Level::MonotonicReads))
        && (is_cyclic || !is_monotonic_without(VersionOrderRule::WriteThenWrite) || agrees_with_definitions(Level::MonotonicWrites))
        && (!is_monotonic_without(VersionOrderRule::ReadThenWrite) || agrees_with_definitions(Level::WritesFollowReads))
        // Causal memory and causal convergence each imply all session guarantees.
        && (!(causal || convergent) || ["", "v", "c"].contains(&&*violated))
}

#[test]
fn verdicts_ignore_the_timing_of_sessions() {
    #[expect(
        clippy::needless_pass_by_value,
        reason = "quickcheck passes its arguments by value"
    )]
    fn verdict_ignores_timing(small: SmallRegisterHistory, last: usize) -> bool {
        let mut reordered = small.0.clone();
        match last % (MAX_SESSIONS + 1) {
            MAX_SESSIONS => reordered.sort_by_key(|access| access.session),
            last => reordered.sort_by_key(|access| access.session == last),
        }
        list_violated_levels(&small.format_history())
            == list_violated_levels(&SmallRegisterHistory(reordered).format_history())
    }

    check_property(
        5_000,
        verdict_ignores_timing as fn(SmallRegisterHistory, usize) -> bool,
    );
}

#[test]
#[ignore = "slow tier"]
fn session_checks_match_the_definitions() {
    check_property(
        2_000,
        session_verdicts_match_definitions as fn(SmallRegisterHistory) -> bool,
    );
}

#[test]
#[ignore = "takes minutes"]
fn session_checks_match_definitions_on_many_histories() {
    check_property(
        200_000,
        session_verdicts_match_definitions as fn(SmallRegisterHistory) -> bool,
    );
}

/// Small random histories contain such chains about once in several million.
const CHAINS_OF_READS: [&str; 5] = [
    // Session 3 depends on x2, although session 2 has read another version after x2.
    "0: wx1 wx2 | 1: wx3 | 2: rx2 rx3 wy1 | 3: ry1 rx1",
    // The write of x3 follows both versions that session 2 has read.
    "0: wx1 | 1: wx2 | 2: rx1 rx2 wy1 | 3: ry1 wx3 | 0: rx3 rx1",
    // The write of x3 follows x1, although session 3 reads x in between.
    "0: wx1 | 1: wx2 | 2: rx1 wy1 | 3: ry1 rx2 wx3 | 0: rx3 rx1",
    // The writer of x3 has seen session 1 only until just before its read of x2.
    "0: wx1 wx2 | 1: wy1 rx2 rx3 wy2 | 2: ry1 wx3 | 3: ry2 rx1",
    // Session 3 depends first on the reads before y1, and then on those before y2.
    "0: wx1 wx2 | 1: wx3 | 2: rx1 rx1 wy1 rx2 rx3 wy2 | 3: ry1 rx1 ry2 rx1",
];

#[test]
fn writes_follow_all_earlier_reads() {
    for text in CHAINS_OF_READS {
        let report = check_all_levels(&parse_history(text));
        assert_eq!(
            report.level_result(Level::WritesFollowReads).verdict,
            Verdict::Invalid,
            "{text}"
        );
    }
}

#[test]
fn read_that_contradicts_many_reads_has_one_example() {
    for last in ["rxnil", "rx1"] {
        let text = format!("0: wx1 wx2 wx3 wx4 | 1: rx2 rx3 rx4 wy1 | 2: ry1 {last}");
        let report = check_all_levels(&parse_history(&text));
        let result = report.level_result(Level::WritesFollowReads);
        assert_eq!((result.violations, result.examples.len()), (1, 1), "{text}");
    }
}

/// Adds random reads to the chains, and changes the versions of some reads.
#[test]
#[ignore = "slow tier"]
fn variants_of_chains_match_the_definitions() {
    let mut g = Gen::from_size_and_seed(100, 1);
    let mut below = |limit: usize| (u32::arbitrary(&mut g) >> 8) as usize % limit;
    for text in CHAINS_OF_READS.iter().cycle().take(1_500) {
        let mut accesses = SmallRegisterHistory::parse(text).0;
        for _ in 0..=below(3) {
            let write = accesses
                .iter()
                .filter(|access| !access.is_read)
                .nth(below(4))
                .unwrap();
            let read = GeneratedAccess {
                session: below(MAX_SESSIONS),
                is_read: true,
                ..*write
            };

            let at = below(accesses.len());
            match accesses[at].is_read && below(2) == 0 {
                true => {
                    accesses[at] = GeneratedAccess {
                        session: accesses[at].session,
                        ..read
                    }
                }
                false => accesses.insert(at, read),
            }
        }

        let history = SmallRegisterHistory(accesses);
        assert!(
            session_verdicts_match_definitions(history.clone()),
            "{}",
            history.format_history()
        );
    }
}
