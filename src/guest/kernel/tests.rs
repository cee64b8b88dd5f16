//! Properties of TCP over a hostile network, and of the files that a crash leaves.

use std::collections::{BTreeSet, VecDeque};
use std::net::Ipv4Addr;

use super::errno::Errno;
use super::file_system::{DiskRules, File, FileId, FileSystem, FileSystemKind};
use super::options::{self, OptionName};
use super::segment::Segment;
use super::sockets::Sockets;
use super::wire::{Reply, SocketAddress, SocketId, SocketRequest};
use crate::base::{Draw, Probability, RandomStream, RandomStreamId, Seed, SimDuration, SimTime};

fn create_draws(seed: u64) -> RandomStream {
    RandomStream::new(Seed(seed), RandomStreamId::Swarm(0))
}

/// The host 0 connects to the host 1.
struct Pair {
    hosts: [Sockets; 2],
    sockets: [SocketId; 2],
    in_flight: Vec<Segment>,
    now: SimTime,
}

impl Pair {
    fn new(max_segment_bytes: usize) -> Self {
        let addresses = [1, 2].map(|last| Ipv4Addr::new(127, 1, 0, last));
        let mut hosts = addresses.map(|address| Sockets::new(address, max_segment_bytes));
        let sockets = [hosts[0].open(1), hosts[1].open(1)];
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
        pair.call(1, SocketRequest::Bind { address }).unwrap();
        pair.call(1, SocketRequest::Listen { backlog: 1 }).unwrap();
        assert_eq!(
            pair.call(0, SocketRequest::Connect { address }),
            Err(Errno::INPROGRESS)
        );
        pair
    }

    fn accept(&mut self) {
        for _ in 0..3 {
            self.step(SimDuration::from_ms(1), &mut |_| 1);
        }
        self.sockets[1] = self
            .call(1, SocketRequest::Accept { inode: 2 })
            .unwrap()
            .values[0];
    }

    fn call(&mut self, side: usize, request: SocketRequest) -> Result<Reply, Errno> {
        self.hosts[side].execute(self.sockets[side], request, self.now)
    }

    fn set_option(&mut self, side: usize, (level, name): OptionName, value: i32) {
        let value = value.to_le_bytes().to_vec();
        self.call(side, SocketRequest::SetOption { level, name, value })
            .unwrap();
    }

    fn receive(&mut self, side: usize, limit: usize) -> Result<Vec<u8>, Errno> {
        let reply = self.call(
            side,
            SocketRequest::Receive {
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
        pair.set_option(1, options::RECEIVE_BUFFER, 1);
        pair.set_option(0, options::SEND_BUFFER, 1);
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
                if let Ok(reply) = pair.call(side, SocketRequest::Send { bytes }) {
                    unsent[side].drain(..reply.values[0] as usize);
                }
                if unsent[side].is_empty() {
                    let _ = pair.call(
                        side,
                        SocketRequest::Shutdown {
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
fn reader_that_does_not_read_stops_the_writer() {
    let mut pair = Pair::new(16_384);
    pair.accept();

    let mut total = 0;
    for _ in 0..100 {
        let reply = pair.call(
            0,
            SocketRequest::Send {
                bytes: vec![0; 100_000],
            },
        );
        total += reply.map_or(0, |reply| reply.values[0]);
        pair.step(SimDuration::from_secs(60), &mut |_| 1);
    }

    // The connection outlasts a closed window of any length.
    assert_eq!(total, (1 << 20) + (256 << 10));
    assert_eq!(
        pair.call(0, SocketRequest::Send { bytes: vec![0] }),
        Err(Errno::AGAIN)
    );
}

#[test]
fn silent_peer_times_out_as_on_linux() {
    assert_eq!(Pair::new(1).count_seconds_of_silence(), 127);

    let keepalive = [
        (options::KEEPALIVE, 1),
        (options::KEEPALIVE_IDLE, 10),
        (options::KEEPALIVE_INTERVAL, 2),
    ];
    let with_user_timeout = |ms| [&keepalive[..], &[(options::USER_TIMEOUT, ms)]].concat();

    let cases: [(&[_], &[u8], u64); 5] = [
        // Linux documents 924.6 s for a round trip of 0.
        (&[], b"a", 926),
        (&[(options::USER_TIMEOUT, 5_000)], b"a", 5),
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
            SocketRequest::Send {
                bytes: bytes.to_vec(),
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
            SocketRequest::Send {
                bytes: b"last".to_vec(),
            },
        )
        .unwrap();

        pair.hosts[1].close(pair.sockets[1], pair.now);
        let rest = pair.hosts[1].stop();
        if is_killed {
            pair.in_flight = rest;
        }

        pair.call(
            0,
            SocketRequest::Send {
                bytes: b"a".to_vec(),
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

const FOLDER: FileId = 1;

/// Returns the outcomes of 300 crashes after `act`. An outcome has each name with its content, in which
/// a run of equal bytes is one character, and a zero is `_`.
fn list_outcomes(
    kind: FileSystemKind,
    torn: Probability,
    act: impl Fn(&mut FileSystem),
) -> Vec<String> {
    let crash = |seed| {
        let mut files = FileSystem::new(DiskRules {
            kind,
            capacity: u64::MAX,
            torn,
        });
        files.files.insert(FOLDER, File::default());
        create(&mut files, "f", 2, b"old");
        files.sync(None, u64::MAX);

        act(&mut files);
        files.crash(&mut create_draws(seed));

        let describe = |((_, name), id): (&(FileId, Vec<u8>), &FileId)| {
            let content = &files.files[id].stored;
            let mut bytes = vec![0; content.size as usize];
            for (offset, page) in content.list_pages() {
                bytes[offset as usize..][..page.len()].copy_from_slice(page);
            }

            bytes.dedup();
            let text = String::from_utf8(bytes).unwrap().replace('\0', "_");
            format!("{}={text}", name.escape_ascii())
        };
        Vec::from_iter(files.names.iter().map(describe)).join(" ")
    };

    Vec::from_iter(BTreeSet::from_iter((0..300).map(crash)))
}

fn create(files: &mut FileSystem, name: &str, id: FileId, bytes: &[u8]) {
    files.files.insert(id, File::default());
    files.link(vec![((FOLDER, name.into()), Some(id))]);
    files.write(id, 0, bytes.to_vec());
}

fn replace_by_rename(files: &mut FileSystem) {
    create(files, "t", 3, b"new");
    files.link(vec![
        ((FOLDER, "t".into()), None),
        ((FOLDER, "f".into()), Some(3)),
    ]);
}

fn list_outcomes_of_ext4(act: impl Fn(&mut FileSystem)) -> Vec<String> {
    list_outcomes(FileSystemKind::Ext4, Probability::NEVER, act)
}

#[test]
fn appends_survive_as_a_prefix() {
    let outcomes = list_outcomes_of_ext4(|files| {
        files.write(2, 3, b"a".to_vec());
        files.write(2, 4, [vec![b'b'; 4_092], vec![b'c'; 10]].concat());
    });
    assert_eq!(outcomes, ["f=old", "f=olda", "f=oldab", "f=oldabc"]);
}

#[test]
fn overwrites_survive_by_page_or_by_sector() {
    let overwrite = |size: usize| {
        move |files: &mut FileSystem| {
            files.write(2, 0, vec![b'a'; size]);
            files.sync(Some(2), u64::MAX);
            files.write(2, 0, vec![b'b'; size]);
        }
    };

    let mixed = ["f=a", "f=ab", "f=b", "f=ba"];
    assert_eq!(list_outcomes_of_ext4(overwrite(8_192)), mixed);
    assert_eq!(list_outcomes_of_ext4(overwrite(1_024)), ["f=a", "f=b"]);
    assert_eq!(
        list_outcomes(FileSystemKind::Ext4, Probability::ALWAYS, overwrite(1_024)),
        mixed
    );
}

#[test]
fn truncation_can_leave_an_empty_file() {
    let outcomes = list_outcomes_of_ext4(|files| {
        files.resize(2, 0);
        files.write(2, 0, b"n".to_vec());
    });
    assert_eq!(outcomes, ["f=", "f=n", "f=old"]);
}

#[test]
fn rename_without_a_sync_is_safe_only_on_ext4() {
    let safe = ["f=new", "f=old", "f=old t=", "f=old t=new"];
    assert_eq!(list_outcomes_of_ext4(replace_by_rename), safe);

    let strict = list_outcomes(
        FileSystemKind::Strict,
        Probability::NEVER,
        replace_by_rename,
    );
    assert_eq!(strict, [&["f="], &safe[..]].concat());
}

#[test]
fn strict_rules_need_a_sync_of_the_folder() {
    let cases: [(FileSystemKind, &[FileId], &[&str]); 3] = [
        (FileSystemKind::Ext4, &[3], &["f=new"]),
        (
            FileSystemKind::Strict,
            &[3],
            &["f=new", "f=old", "f=old t=new"],
        ),
        (FileSystemKind::Strict, &[3, FOLDER], &["f=new"]),
    ];

    for (kind, synced, expected) in cases {
        let outcomes = list_outcomes(kind, Probability::NEVER, |files| {
            replace_by_rename(files);
            for id in synced {
                files.sync(Some(*id), u64::MAX);
            }
        });
        assert_eq!(outcomes, expected);
    }
}

#[test]
fn sync_covers_no_later_write() {
    let outcomes = list_outcomes_of_ext4(|files| {
        files.write(2, 3, b"a".to_vec());
        let last = files.last_change;
        files.write(2, 4, b"b".to_vec());
        files.sync(Some(2), last);
    });
    assert_eq!(outcomes, ["f=olda", "f=oldab"]);
}

#[test]
fn ext4_writes_names_after_5_and_data_after_35_seconds() {
    let cases: [(u64, &[&str]); 3] = [
        (4, &["f=old", "f=old t=", "f=old t=new"]),
        (5, &["f=old t=", "f=old t=new"]),
        (35, &["f=old t=new"]),
    ];

    for (seconds, expected) in cases {
        let outcomes = list_outcomes_of_ext4(|files| {
            create(files, "t", 3, b"new");
            files.now += SimDuration::from_secs(seconds);
        });
        assert_eq!(outcomes, expected);
    }
}

#[test]
fn retry_of_a_failed_sync_writes_only_pages_that_are_dirty_again() {
    for (retried, expected) in [(&b""[..], "f=old"), (b"c", "f=old_bc")] {
        let outcomes = list_outcomes_of_ext4(|files| {
            files.write(2, 3, [vec![b'a'; 4_093], vec![b'b'; 4]].concat());
            files.fail_sync(2, u64::MAX);

            if !retried.is_empty() {
                files.write(2, 4_100, retried.to_vec());
            }
            files.sync(Some(2), u64::MAX);
        });
        assert_eq!(outcomes, [expected]);
    }
}
