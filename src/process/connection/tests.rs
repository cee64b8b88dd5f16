//! Runs two ends of a connection over a network that the test controls.

use super::*;
use crate::base::{Draw, RandomSource};

/// A message names the sender's count of breaks and restarts, and its place since the last one.
type Numbered = (u32, u32);

/// Two ends, and a network that delivers any segment at any time.
struct Pair {
    ends: [Connection<Numbered>; 2],
    /// The segments on their way to each end.
    in_flight: [Vec<Segment<Numbered>>; 2],
    incarnations: [u64; 2],
    next_to_send: [Numbered; 2],
    /// What each end has received, with its own count of breaks at that time.
    received: [Vec<(u32, Numbered)>; 2],
}

impl Pair {
    fn new(max_resends: u32) -> Self {
        Pair {
            ends: [(); 2].map(|()| Connection::new(0).with_max_resends(max_resends)),
            in_flight: Default::default(),
            incarnations: [0; 2],
            next_to_send: [(0, 0); 2],
            received: Default::default(),
        }
    }

    fn send(&mut self, end: usize) {
        let message = self.next_to_send[end];
        self.next_to_send[end].1 += 1;
        self.ends[end].send(message, |segment| self.in_flight[1 - end].push(segment));
    }

    fn deliver(&mut self, end: usize, segment: Segment<Numbered>) {
        let emit = |segment| self.in_flight[1 - end].push(segment);
        if self.ends[end].receive(segment, emit).is_err() {
            self.count_break(end);
        }

        while let Some(message) = self.ends[end].next_message() {
            self.received[end].push((self.next_to_send[end].0, message));
        }
    }

    fn tick(&mut self, end: usize) {
        let emit = |segment| self.in_flight[1 - end].push(segment);
        if self.ends[end].tick(emit).is_err() {
            self.count_break(end);
        }
    }

    fn count_break(&mut self, end: usize) {
        self.next_to_send[end] = (self.next_to_send[end].0 + 1, 0);
    }

    fn deliver_all(&mut self) {
        while let Some(end) = (0..2).find(|end| !self.in_flight[*end].is_empty()) {
            let segment = self.in_flight[end].remove(0);
            self.deliver(end, segment);
        }
    }

    /// Loses a quarter of the segments, duplicates a quarter, and reorders all.
    fn take_random_step(&mut self, may_break: bool, draws: &mut impl Draw) {
        let end = draws.below(2) as usize;
        match draws.below(40) {
            0 if may_break => {
                self.ends[end].close(|segment| self.in_flight[1 - end].push(segment));
                self.count_break(end);
            }
            1 if may_break => {
                self.incarnations[end] += 1;
                self.ends[end] = Connection::new(self.incarnations[end]);
                self.count_break(end);
            }
            0..6 => self.send(end),
            6..12 => self.tick(end),
            _ if self.in_flight[end].is_empty() => {}
            _ => {
                let place = draws.below(self.in_flight[end].len() as u64) as usize;
                let segment = self.in_flight[end][place].clone();
                let fate = draws.below(4);
                if fate != 0 {
                    self.in_flight[end].remove(place);
                }
                if fate != 1 {
                    self.deliver(end, segment);
                }
            }
        }
    }
}

fn run_random_steps(seed: u64, may_break: bool) -> Pair {
    let mut state = seed;
    let mut draws = RandomSource(|| {
        state += 1 << 32;
        crate::base::Digest::of(state)
    });

    let mut pair = Pair::new(DEFAULT_MAX_RESENDS);
    for _ in 0..400 {
        pair.take_random_step(may_break, &mut draws);
    }
    pair
}

#[test]
fn every_message_arrives_once_and_in_order() {
    for seed in 0..200 {
        let mut pair = run_random_steps(seed, false);
        for _ in 0..300 {
            pair.tick(0);
            pair.tick(1);
            pair.deliver_all();
        }

        for end in 0..2 {
            let sent = (0..pair.next_to_send[1 - end].1).map(|place| (0, (0, place)));
            assert_eq!(pair.received[end], sent.collect::<Vec<_>>(), "seed {seed}");
        }
    }
}

#[test]
fn broken_connection_has_delivered_a_prefix() {
    let mut connections = 0;
    for seed in 0..500 {
        for received in run_random_steps(seed, true).received {
            let mut previous: Option<(u32, Numbered)> = None;
            for (own_breaks, (breaks, place)) in received {
                match previous {
                    Some((own, (earlier, last))) if own == own_breaks => {
                        assert_eq!((breaks, place), (earlier, last + 1), "seed {seed}");
                    }
                    _ => {
                        let is_later = previous.is_none_or(|(_, (earlier, _))| earlier < breaks);
                        assert!(is_later && place == 0, "seed {seed}");
                        connections += 1;
                    }
                }
                previous = Some((own_breaks, (breaks, place)));
            }
        }
    }
    assert!(connections > 1_000, "{connections}");
}

#[test]
fn third_segment_after_a_gap_requests_the_lost_one() {
    let mut pair = Pair::new(DEFAULT_MAX_RESENDS);
    pair.send(0);
    pair.deliver_all();
    pair.send(0);
    pair.in_flight[1].clear();

    let mut counts = Vec::new();
    for _ in 0..3 {
        pair.send(0);
        pair.deliver_all();
        counts.push(pair.received[1].len());
    }
    assert_eq!(counts, [1, 1, 5]);
}

#[test]
fn silent_peer_breaks_the_connection_after_the_resends() {
    let mut pair = Pair::new(2);
    pair.send(0);

    let mut ticks_with_output = Vec::new();
    for tick in 1..100 {
        pair.in_flight[1].clear();
        pair.tick(0);
        if !pair.in_flight[1].is_empty() {
            ticks_with_output.push((tick, pair.next_to_send[0].0));
        }
    }
    assert_eq!(ticks_with_output, [(3, 0), (8, 0), (17, 1)]);
}

#[test]
fn each_connection_gives_up_after_its_timeout() {
    for max_resends in [0, 2, DEFAULT_MAX_RESENDS] {
        let mut end = Connection::<u64>::new(0).with_max_resends(max_resends);
        let timeout = end.timeout_ticks();

        for _ in 0..2 {
            end.send(7, drop);
            let broken_at = (1..=timeout).find(|_| end.tick(drop).is_err());
            assert_eq!(broken_at, Some(timeout), "{max_resends} resends");
        }
    }
}

#[test]
fn repair_of_a_gap_requests_the_next_gap_without_a_tick() {
    let mut pair = Pair::new(DEFAULT_MAX_RESENDS);
    pair.send(0);
    pair.deliver_all();

    for place in 1..100 {
        pair.send(0);
        if place % 10 == 1 {
            pair.in_flight[1].pop();
        }
    }
    pair.deliver_all();

    assert_eq!(pair.received[1].len(), 100);
}

#[test]
fn tick_requests_a_lost_message_before_its_timeout() {
    let mut pair = Pair::new(DEFAULT_MAX_RESENDS);
    pair.send(0);
    pair.deliver_all();
    pair.send(0);
    pair.in_flight[1].clear();
    pair.send(0);
    pair.deliver_all();

    pair.tick(1);
    pair.deliver_all();

    assert_eq!(pair.received[1].len(), 3);
}

#[test]
fn delayed_acknowledgements_keep_the_connection_open() {
    let mut pair = Pair::new(0);
    for _ in 0..10 {
        pair.send(0);
        pair.tick(0);
        pair.tick(1);
        pair.deliver_all();
    }

    assert_eq!(pair.received[1].last(), Some(&(0, (0, 9))));
}

#[test]
fn peer_learns_of_a_close_and_of_a_restart() {
    for restarts in [false, true] {
        let mut pair = Pair::new(DEFAULT_MAX_RESENDS);
        pair.send(0);
        pair.deliver_all();

        if restarts {
            pair.ends[1] = Connection::new(1);
            pair.send(0);
        } else {
            pair.ends[1].close(|segment| pair.in_flight[0].push(segment));
        }
        pair.deliver_all();

        assert_eq!(pair.next_to_send[0], (1, 0), "restarts: {restarts}");
        assert!(!pair.ends[0].is_established());
    }
}

#[test]
fn only_messages_before_the_handshake_can_be_discarded() {
    let mut pair = Pair::new(DEFAULT_MAX_RESENDS);
    pair.send(0);
    for _ in 0..2 {
        pair.in_flight[1].clear();
        pair.ends[0].discard_unsent();
        pair.send(0);
        pair.deliver_all();
    }

    assert_eq!(pair.received[1], [(0, (0, 1)), (0, (0, 2))]);
}

#[test]
fn segments_add_headers_only_to_declared_sizes() {
    #[derive(Clone, Hash, Debug)]
    struct Undeclared;
    impl Payload for Undeclared {}

    #[derive(Clone, Hash, Debug)]
    struct Declared;
    impl Payload for Declared {
        const KINDS: &'static [&'static str] = &["Declared"];
    }

    fn measure<M: Payload>(message: M) -> [u32; 2] {
        let mut end = Connection::<M>::new(0);
        [Content::Open, Content::Data(1, message)].map(|content| end.create_segment(content).size())
    }

    assert_eq!(measure(Declared), [40, 104]);
    assert_eq!(measure(Undeclared), [DEFAULT_PAYLOAD_SIZE; 2]);
}

/// Sends `count` messages, of which the first arrives last. Returns the number of answers.
fn send_reordered(pair: &mut Pair, count: usize) -> usize {
    for _ in 0..count {
        pair.send(0);
    }
    pair.in_flight[1].rotate_left(1);
    for segment in std::mem::take(&mut pair.in_flight[1]) {
        pair.deliver(1, segment);
    }

    let answers = pair.in_flight[0].len();
    pair.deliver_all();
    answers
}

#[test]
fn reordering_causes_at_most_one_request() {
    for (depths, expected) in [([2, 9, 50], [0, 0, 0]), ([4, 9, 50], [1, 0, 0])] {
        let mut pair = Pair::new(DEFAULT_MAX_RESENDS);
        pair.send(0);
        pair.deliver_all();

        assert_eq!(
            depths.map(|count| send_reordered(&mut pair, count)),
            expected
        );
    }
}

#[test]
fn losses_on_a_reordering_path_are_still_repaired() {
    let mut pair = Pair::new(DEFAULT_MAX_RESENDS);
    pair.send(0);
    pair.deliver_all();
    send_reordered(&mut pair, 2);

    // Only the first loss needs ticks.
    for ticks in [2, 0] {
        for _ in 0..10 {
            pair.send(0);
        }
        pair.in_flight[1].remove(0);
        pair.deliver_all();

        for _ in 0..ticks {
            pair.tick(1);
        }
        pair.deliver_all();
        assert_eq!(pair.received[1].len(), pair.next_to_send[0].1 as usize);
    }
}
