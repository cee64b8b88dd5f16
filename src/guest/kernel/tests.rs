//! Properties of TCP and UDP over a hostile network.

use std::collections::VecDeque;
use std::net::Ipv4Addr;

use super::segment::Segment;
use super::sockets::Sockets;
use crate::base::{Draw, RandomStream, RandomStreamId, Seed, SimDuration, SimTime};
use crate::guest::wire::Errno;
use crate::guest::wire::linux::{
    OptionName, SO_KEEPALIVE, SO_RCVBUF, SO_SNDBUF, TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_USER_TIMEOUT,
};
use crate::guest::wire::{
    self, News, Protocol, SocketAddress, SocketId, SocketRequest, TypedRequest, requests,
};

fn create_draws(seed: u64) -> RandomStream {
    RandomStream::new(Seed(seed), RandomStreamId::Swarm(0))
}

/// The first socket of the host 1.
const LISTENER: SocketId = 1;

/// The host 0 connects to the host 1.
struct Pair {
    hosts: [Sockets; 2],
    sockets: [SocketId; 2],
    in_flight: Vec<Segment>,
    now: SimTime,
}

impl Pair {
    fn new(max_segment_bytes: usize) -> Self {
        let addresses = [1, 2].map(|last| Ipv4Addr::new(10, 1, 0, last));
        let mut hosts = addresses.map(|address| Sockets::new(address, max_segment_bytes));
        let sockets = [
            hosts[0].open(1, Protocol::Tcp, false),
            hosts[1].open(1, Protocol::Tcp, false),
        ];
        let mut pair = Pair {
            hosts,
            sockets,
            in_flight: Vec::new(),
            now: SimTime::ZERO,
        };

        let address = SocketAddress {
            host: addresses[1].to_bits(),
            port: 7,
        };
        pair.call(1, requests::Bind { address }).unwrap();
        pair.call(1, requests::Listen { backlog: 1 }).unwrap();
        assert_eq!(
            pair.call(0, requests::Connect { address }),
            Err(Errno::INPROGRESS)
        );
        pair
    }

    fn accept(&mut self) {
        for _ in 0..3 {
            self.step(SimDuration::from_ms(1), &mut |_| 1);
        }
        self.sockets[1] = self.call(1, requests::Accept { inode: 2 }).unwrap().socket;
    }

    fn call<R>(&mut self, side: usize, request: R) -> Result<R::Reply, Errno>
    where
        R: TypedRequest<Group = SocketRequest>,
    {
        let result = self.hosts[side].execute(self.sockets[side], request.into(), self.now);

        let mut line = Vec::new();
        wire::append_reply(&News::default(), &result, &mut line);
        line.pop();

        let (_, result) =
            wire::parse_reply::<R>(&line).expect("the reply has the type of its request");
        result
    }

    fn set_option(&mut self, side: usize, (level, name): OptionName, value: i32) {
        let value = value.to_le_bytes().to_vec();
        self.call(side, requests::SetOption { level, name, value })
            .unwrap();
    }

    fn receive(&mut self, side: usize, limit: usize) -> Result<Vec<u8>, Errno> {
        let reply = self.call(
            side,
            requests::Receive {
                limit,
                peeks: false,
            },
        )?;
        Ok(reply.bytes)
    }

    /// `fate` returns 0 to lose a segment, 1 to deliver it, 2 to delay it, and 3 to do both.
    fn step(&mut self, time: SimDuration, fate: &mut dyn FnMut(&Segment) -> u64) {
        for host in &mut self.hosts {
            self.in_flight.extend(host.emit(self.now));
        }

        self.now += time;
        for segment in std::mem::take(&mut self.in_flight) {
            let fate = fate(&segment);
            if fate & 2 != 0 {
                self.in_flight.push(segment.clone());
            }
            if fate & 1 != 0 {
                self.hosts[(segment.to.host & 0xff) as usize - 1].receive(segment, self.now);
            }
        }
    }

    /// Loses all segments, and returns the whole seconds until the host 0 gives up.
    fn count_seconds_of_silence(&mut self) -> u64 {
        let start = self.now;
        self.step(SimDuration::ZERO, &mut |_| 0);

        while self.receive(0, 1) == Err(Errno::AGAIN) {
            self.now = self.hosts[0].find_deadline().expect("the host has a timer");
            self.step(SimDuration::ZERO, &mut |_| 0);
        }
        self.now.since(start).as_ns() / 1_000_000_000
    }
}

#[test]
fn streams_arrive_whole_despite_losses_and_duplicates() {
    for seed in 0..40 {
        let mut draws = create_draws(seed);
        let mut pair = Pair::new([7, 1_448, 16_384][seed as usize % 3]);
        pair.set_option(1, SO_RCVBUF, 1);
        pair.set_option(0, SO_SNDBUF, 1);
        pair.accept();

        let size = if seed % 3 == 0 { 300 } else { 20_000 };
        let sent = [0, 1].map(|_| Vec::from_iter((0..size).map(|_| draws.below(256) as u8)));
        let mut unsent = sent.clone().map(VecDeque::from);
        let mut received = [Vec::new(), Vec::new()];
        let mut has_ended = [false; 2];

        while has_ended != [true; 2] {
            for side in 0..2 {
                let bytes = unsent[side]
                    .iter()
                    .take(draws.below(3_000) as usize)
                    .copied()
                    .collect();
                if let Ok(size) = pair.call(
                    side,
                    requests::SendBytes {
                        bytes,
                        receiver: None,
                    },
                ) {
                    unsent[side].drain(..size);
                }
                if unsent[side].is_empty() {
                    let _ = pair.call(
                        side,
                        requests::Shutdown {
                            ends_input: false,
                            ends_output: true,
                        },
                    );
                }

                match pair.receive(side, 1 + draws.below(500) as usize) {
                    Ok(bytes) if bytes.is_empty() => has_ended[side] = true,
                    Ok(bytes) => received[1 - side].extend(bytes),
                    Err(error) => assert_eq!(error, Errno::AGAIN, "seed {seed}"),
                }
            }

            pair.step(SimDuration::from_ms(20), &mut |_| {
                [0, 2, 3, 1, 1, 1, 1, 1][draws.below(8) as usize]
            });
        }

        assert!(received == sent, "seed {seed}");
    }
}

#[test]
fn last_answer_precedes_the_reset_for_an_unread_request() {
    let mut pair = Pair::new(16_384);
    pair.accept();
    let send = |bytes: &[u8]| requests::SendBytes {
        bytes: bytes.to_vec(),
        receiver: None,
    };

    pair.call(0, send(b"too long")).unwrap();
    pair.step(SimDuration::from_ms(1), &mut |_| 1);
    pair.step(SimDuration::from_ms(1), &mut |_| 1);

    pair.call(1, send(b"no")).unwrap();
    pair.hosts[1].close(pair.sockets[1], pair.now);
    pair.step(SimDuration::from_ms(1), &mut |_| 1);
    pair.step(SimDuration::from_ms(1), &mut |_| 1);

    assert_eq!(pair.receive(0, 9), Ok(b"no".to_vec()));
    assert_eq!(pair.receive(0, 9), Err(Errno::CONNRESET));
}

#[test]
fn reader_that_does_not_read_stops_the_writer() {
    let mut pair = Pair::new(16_384);
    pair.accept();

    let mut total = 0;
    for _ in 0..100 {
        let reply = pair.call(
            0,
            requests::SendBytes {
                bytes: vec![0; 100_000],
                receiver: None,
            },
        );
        total += reply.unwrap_or(0);
        pair.step(SimDuration::from_secs(60), &mut |_| 1);
    }

    // The connection outlasts a closed window of any length.
    assert_eq!(total, (1 << 20) + (256 << 10));
    assert_eq!(
        pair.call(
            0,
            requests::SendBytes {
                bytes: vec![0],
                receiver: None
            }
        ),
        Err(Errno::AGAIN)
    );
}

#[test]
fn silent_peer_times_out_as_on_linux() {
    assert_eq!(Pair::new(1).count_seconds_of_silence(), 127);

    let keepalive = [(SO_KEEPALIVE, 1), (TCP_KEEPIDLE, 10), (TCP_KEEPINTVL, 2)];
    let with_user_timeout = |ms| [&keepalive[..], &[(TCP_USER_TIMEOUT, ms)]].concat();

    let cases: [(&[_], &[u8], u64); 5] = [
        // Linux documents 924.6 s for a round trip of 0.
        (&[], b"a", 926),
        (&[(TCP_USER_TIMEOUT, 5_000)], b"a", 5),
        (&keepalive, b"", 10 + 9 * 2 - 1),
        (&with_user_timeout(1_000), b"", 10 + 2 - 1),
        (&with_user_timeout(40_000), b"", 40 - 1),
    ];

    for (settings, bytes, seconds) in cases {
        let mut pair = Pair::new(1);
        pair.accept();
        for (name, value) in settings {
            pair.set_option(0, *name, *value);
        }

        pair.call(
            0,
            requests::SendBytes {
                bytes: bytes.to_vec(),
                receiver: None,
            },
        )
        .unwrap();
        assert_eq!(pair.count_seconds_of_silence(), seconds, "{settings:?}");
    }
}

#[test]
fn killed_peer_ends_the_stream_and_dead_one_resets_it() {
    for is_killed in [true, false] {
        let mut pair = Pair::new(16_384);
        pair.accept();
        pair.call(
            1,
            requests::SendBytes {
                bytes: b"last".to_vec(),
                receiver: None,
            },
        )
        .unwrap();

        pair.hosts[1].close(pair.sockets[1], pair.now);
        pair.hosts[1].close(LISTENER, pair.now);
        let rest = pair.hosts[1].stop(pair.now);
        if is_killed {
            pair.in_flight = rest;
        }

        pair.call(
            0,
            requests::SendBytes {
                bytes: b"a".to_vec(),
                receiver: None,
            },
        )
        .unwrap();
        for _ in 0..2 {
            pair.step(SimDuration::from_ms(1), &mut |_| 1);
        }

        let first = if is_killed {
            Ok(b"last".to_vec())
        } else {
            Err(Errno::CONNRESET)
        };
        assert_eq!(
            [pair.receive(0, 9), pair.receive(0, 9)],
            [first, Ok(Vec::new())]
        );
    }
}

#[test]
fn port_of_a_killed_server_waits_until_a_boot_or_for_a_minute() {
    let address = SocketAddress { host: 0, port: 7 };

    for (seconds, boots, expected) in [
        (59, false, Err(Errno::ADDRINUSE)),
        (60, false, Ok(())),
        (0, true, Ok(())),
    ] {
        let mut pair = Pair::new(16_384);
        pair.accept();
        for socket in [pair.sockets[1], LISTENER] {
            pair.hosts[1].close(socket, pair.now);
        }

        pair.hosts[1].stop(pair.now);
        if boots {
            pair.hosts[1].reboot();
        }
        pair.now += SimDuration::from_secs(seconds);

        pair.sockets[1] = pair.hosts[1].open(3, Protocol::Tcp, false);
        assert_eq!(pair.call(1, requests::Bind { address }), expected);
    }
}

#[test]
fn late_refusal_ends_only_connections_from_before_the_restart() {
    let restart = SimTime::from_ns(5);

    for (opened, expected) in [(4, Errno::CONNREFUSED), (6, Errno::AGAIN)] {
        let mut pair = Pair::new(16_384);
        pair.hosts[0].simulated_time = SimTime::from_ns(opened);
        pair.sockets[0] = pair.hosts[0].open(3, Protocol::Tcp, false);

        let peer = Ipv4Addr::new(10, 1, 0, 2);
        let address = SocketAddress {
            host: peer.to_bits(),
            port: 7,
        };
        assert_eq!(
            pair.call(0, requests::Connect { address }),
            Err(Errno::INPROGRESS)
        );

        pair.hosts[0].accept_refusal(peer, restart);
        assert_eq!(pair.receive(0, 1), Err(expected));
    }
}

/// Connects a socket of UDP on the host 0 to the port 9 of the host 1.
fn create_pair_of_udp(is_bound: bool) -> Pair {
    let mut pair = Pair::new(1);
    pair.sockets = [0, 1].map(|side| pair.hosts[side].open(3, Protocol::Udp, false));

    let address = SocketAddress {
        host: Ipv4Addr::new(10, 1, 0, 2).to_bits(),
        port: 9,
    };
    if is_bound {
        pair.call(1, requests::Bind { address }).unwrap();
    }
    pair.call(0, requests::Connect { address }).unwrap();
    pair
}

#[test]
fn datagrams_are_lost_repeated_and_reordered_but_stay_whole() {
    let mut pair = create_pair_of_udp(true);

    for (bytes, fate) in [("lost", 0), ("late", 2), ("twice", 3), ("", 1)] {
        pair.call(
            0,
            requests::SendBytes {
                bytes: bytes.into(),
                receiver: None,
            },
        )
        .unwrap();

        let is_new = |segment: &Segment| segment.count_bytes() as usize == 28 + bytes.len();
        pair.step(
            SimDuration::from_ms(1),
            &mut |segment| match segment.name_kind() {
                "datagram" if is_new(segment) => fate,
                _ if bytes.is_empty() => 1,
                _ => 2,
            },
        );
    }

    let received = std::iter::from_fn(|| String::from_utf8(pair.receive(1, 99).ok()?).ok());
    assert_eq!(Vec::from_iter(received), ["twice", "late", "twice", ""]);
}

#[test]
fn closed_port_refuses_a_datagram_once() {
    let mut pair = create_pair_of_udp(false);
    pair.call(
        0,
        requests::SendBytes {
            bytes: vec![1],
            receiver: None,
        },
    )
    .unwrap();
    for _ in 0..2 {
        pair.step(SimDuration::from_ms(1), &mut |_| 1);
    }

    let results = [pair.receive(0, 1), pair.receive(0, 1)];
    assert_eq!(results, [Err(Errno::CONNREFUSED), Err(Errno::AGAIN)]);
}

#[test]
fn reset_is_not_followed_by_a_timeout() {
    let mut pair = Pair::new(100);
    pair.accept();
    pair.set_option(0, TCP_USER_TIMEOUT, 100);

    // The peer closes with unread bytes, which it has not acknowledged.
    pair.call(
        0,
        requests::SendBytes {
            bytes: vec![1],
            receiver: None,
        },
    )
    .unwrap();
    pair.step(SimDuration::from_ms(1), &mut |_| 1);
    pair.hosts[1].close(pair.sockets[1], pair.now);

    pair.step(SimDuration::from_secs(1), &mut |_| 1);
    pair.step(SimDuration::from_secs(1), &mut |_| 1);
    assert_eq!(pair.receive(0, 1), Err(Errno::CONNRESET));
}
