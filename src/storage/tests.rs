//! Tests crashes and disk faults.

use super::Write::{Append, Replace};
use super::*;
use crate::base::{
    Damaged, DiskError, Draw, Fifo, JournalId, Latency, Probability, RandomStream, RandomStreamId,
    Seed, SimDuration, SimTime, Ticket,
};

const LOG: JournalId = JournalId(0);
const NOW: SimTime = SimTime::ZERO;
const LATER: SimTime = SimTime::from_ns(1_000);
const MUCH_LATER: SimTime = SimTime::from_ns(1_000_000);

impl<R: Clone> Disk<R> {
    fn write(&mut self, now: SimTime, journal: JournalId, write: Write<R>, ticket: Ticket) {
        self.reserve_write(now, journal, ticket).fill(write);
    }
}

fn create_random_stream(seed: u64) -> RandomStream {
    RandomStream::new(Seed(seed), RandomStreamId::Network)
}

fn sync_disk(disk: &mut Disk<u64>) -> Vec<u64> {
    let mut stream = RandomStream::new(Seed(1), RandomStreamId::Network);
    let mut results = Fifo::default();
    disk.start_journal_syncs(NOW, &Latency::ZERO, &mut stream, |_, _| ());
    disk.finish_sync(NOW, LOG, None, &mut results);
    results.iter().map(|(ticket, _)| ticket.0).collect()
}

fn read_records(disk: &mut Disk<u64>) -> Vec<Result<u64, Damaged>> {
    disk.recover_records().swap_remove(0).1
}

#[test]
fn sync_covers_the_writes_that_waited_at_its_start() {
    let mut disk = Disk::new();
    disk.write(NOW, LOG, Append(10), Ticket(0));
    disk.write(NOW, LOG, Append(11), Ticket(1));

    let mut stream = RandomStream::new(Seed(1), RandomStreamId::Network);
    let mut syncs = 0;
    disk.start_journal_syncs(NOW, &Latency::ZERO, &mut stream, |_, _| syncs += 1);
    disk.write(NOW, LOG, Append(12), Ticket(2));
    disk.start_journal_syncs(NOW, &Latency::ZERO, &mut stream, |_, _| syncs += 1);
    assert_eq!(syncs, 1, "one sync of a journal at a time");

    let mut results = Fifo::default();
    disk.finish_sync(NOW, LOG, None, &mut results);
    assert_eq!(
        results.split_off(0),
        [(Ticket(0), Ok(())), (Ticket(1), Ok(()))]
    );
    assert_eq!(sync_disk(&mut disk), [2]);
    assert_eq!(read_records(&mut disk), [Ok(10), Ok(11), Ok(12)]);
}

#[test]
fn crash_keeps_synced_writes_and_a_prefix_of_the_rest() {
    let mut stream = RandomStream::new(Seed(5), RandomStreamId::Network);
    let mut kept_all = false;
    let mut kept_none = false;
    for _ in 0..200 {
        let mut disk = Disk::new();
        disk.write(NOW, LOG, Append(0), Ticket(0));
        sync_disk(&mut disk);

        for i in 1..4 {
            disk.write(NOW, LOG, Append(i), Ticket(i));
        }

        let loss = disk.simulate_crash(&DiskConfig::default(), &mut stream);
        let left = read_records(&mut disk);
        assert_eq!(
            left,
            (0..left.len() as u64).map(Ok).collect::<Vec<_>>(),
            "a prefix, in order"
        );
        assert!(!left.is_empty(), "synced writes survive a crash");
        assert_eq!(loss.survived + 1, left.len() as u64);
        kept_all |= loss.lost == 0;
        kept_none |= loss.survived == 0;
    }

    assert!(kept_all && kept_none);
}

#[test]
fn torn_record_is_last_and_returned_once() {
    let mut stream = RandomStream::new(Seed(5), RandomStreamId::Network);
    let config = DiskConfig {
        torn: Probability::ALWAYS,
        ..DiskConfig::default()
    };
    let mut torn = 0;

    for _ in 0..50 {
        let mut disk = Disk::new();
        for i in 0..3 {
            disk.write(NOW, LOG, Append(i), Ticket(i));
        }

        disk.simulate_crash(&config, &mut stream);
        let first = read_records(&mut disk);
        let second = read_records(&mut disk);
        torn += usize::from(first.last() == Some(&Err(Damaged::Torn)));
        assert!(first.iter().rev().skip(1).all(Result::is_ok));
        assert!(second.iter().all(Result::is_ok));
    }

    assert!(torn > 10);
}

#[test]
fn prefix_length_is_uniform_and_tearing_has_its_probability() {
    const CRASHES: u64 = 200_000;
    let mut stream = RandomStream::new(Seed(7), RandomStreamId::Network);
    let config = DiskConfig {
        torn: Probability::new(0.3).unwrap(),
        ..DiskConfig::default()
    };
    let mut kept = [0; 4];
    let mut torn = 0;

    for _ in 0..CRASHES {
        let mut disk = Disk::new();
        for i in 0..3 {
            disk.write(NOW, LOG, Append(i), Ticket(i));
        }
        let loss = disk.simulate_crash(&config, &mut stream);
        assert_eq!(loss.lost + loss.survived + loss.torn, 3);
        kept[loss.survived as usize] += 1;
        torn += loss.torn;
    }

    let is_rate = |hits: u64, tries: u64, p: f64| {
        (hits as f64 - tries as f64 * p).abs() < 3.0 * (tries as f64 * p * (1.0 - p)).sqrt()
    };
    assert!(
        kept.iter().all(|times| is_rate(*times, CRASHES, 0.25)),
        "{kept:?}"
    );
    assert!(
        is_rate(torn, CRASHES - kept[3], 0.3),
        "{torn} of {}",
        CRASHES - kept[3]
    );
}

#[test]
fn replacing_a_journal_is_atomic() {
    let mut stream = RandomStream::new(Seed(6), RandomStreamId::Network);
    let mut outcomes = [false; 2];
    for _ in 0..50 {
        let mut disk = Disk::new();
        disk.write(NOW, LOG, Append(1), Ticket(0));
        sync_disk(&mut disk);
        disk.write(NOW, LOG, Replace(vec![8, 9]), Ticket(1));
        disk.simulate_crash(&DiskConfig::default(), &mut stream);

        match read_records(&mut disk).as_slice() {
            [Ok(1)] => outcomes[0] = true,
            [Ok(8), Ok(9)] => outcomes[1] = true,
            other => panic!("half a replacement: {other:?}"),
        }
    }

    assert_eq!(outcomes, [true, true]);
}

type WriteResults = Vec<(u64, Result<(), DiskError>)>;

fn run_disk_sync(
    disk: &mut Disk<u64>,
    now: SimTime,
    fails: bool,
    stream: &mut RandomStream,
) -> (WriteResults, SyncResult) {
    let mut results = Fifo::default();
    disk.start_journal_syncs(now, &Latency::ZERO, stream, |_, _| ());
    let fails: Option<&mut dyn Draw> = if fails { Some(stream) } else { None };
    let end = disk.finish_sync(now, LOG, fails, &mut results);
    (
        results
            .split_off(0)
            .into_iter()
            .map(|(ticket, result)| (ticket.0, result))
            .collect(),
        end,
    )
}

#[test]
fn later_syncs_do_not_restore_writes_of_a_failed_sync() {
    const FAILED: Result<(), DiskError> = Err(DiskError::SyncFailed);
    let mut stream = create_random_stream(7);
    let mut kept = [0u64; 3];
    for _ in 0..300 {
        let mut disk = Disk::new();
        disk.write(NOW, LOG, Append(1), Ticket(0));
        disk.write(NOW, LOG, Append(2), Ticket(1));

        let (results, end) = run_disk_sync(&mut disk, NOW, true, &mut stream);
        assert_eq!(
            (results, end),
            (
                vec![(0, FAILED), (1, FAILED)],
                SyncResult::Failed { writes: 2 }
            )
        );

        // The process has not yet received the error of the failed sync.
        disk.write(NOW, LOG, Append(3), Ticket(2));
        assert_eq!(
            run_disk_sync(&mut disk, NOW, false, &mut stream).0,
            [(2, FAILED)]
        );
        disk.faults.broken = None;
        disk.write(NOW, LOG, Append(4), Ticket(3));
        assert_eq!(
            run_disk_sync(&mut disk, NOW, false, &mut stream).0,
            [(3, Ok(()))]
        );

        let left = read_records(&mut disk);
        let prefix = left.len() - 1;
        assert_eq!(
            left,
            (1..=prefix as u64).chain([4]).map(Ok).collect::<Vec<_>>()
        );
        kept[prefix] += 1;
    }

    // Each of the three prefix lengths should occur about 100 times (standard deviation 8.2).
    assert!(
        kept.iter().all(|count| (76..=124).contains(count)),
        "{kept:?}"
    );
}

#[test]
fn failed_sync_also_fails_waiting_writes() {
    let mut stream = create_random_stream(7);
    let mut disk = Disk::new();
    disk.write(NOW, LOG, Append(1), Ticket(0));
    disk.start_journal_syncs(NOW, &Latency::ZERO, &mut stream, |_, _| ());
    disk.write(NOW, LOG, Append(2), Ticket(1));

    let (results, end) = run_disk_sync(&mut disk, NOW, true, &mut stream);
    assert_eq!((results.len(), end), (2, SyncResult::Failed { writes: 2 }));
    assert!(
        !read_records(&mut disk).contains(&Ok(2)),
        "the failed sync did not cover this write"
    );
}

#[test]
fn fault_makes_the_configured_number_of_syncs_fail() {
    let mut disk = Disk::<u64>::new();
    disk.faults.add_disk_fault(0, DiskFault::FailsSyncs(2), NOW);
    disk.faults.add_disk_fault(0, DiskFault::FailsSyncs(2), NOW);
    let fails: Vec<bool> = (0..4)
        .map(|_| disk.faults.consume_injected_sync_failure())
        .collect();
    assert_eq!(fails, [true, true, false, false]);
}

#[test]
fn crash_loses_writes_that_a_disk_falsely_reported_as_durable() {
    let mut stream = create_random_stream(3);
    let config = DiskConfig {
        torn: Probability::ALWAYS,
        ..DiskConfig::default()
    };

    for _ in 0..50 {
        let mut disk = Disk::new();
        disk.write(NOW, LOG, Append(1), Ticket(0));
        sync_disk(&mut disk);
        disk.faults.add_disk_fault(0, DiskFault::Lies, LATER);
        disk.write(NOW, LOG, Append(2), Ticket(1));
        disk.write(NOW, LOG, Append(3), Ticket(2));
        assert_eq!(sync_disk(&mut disk), [1, 2], "acknowledged");
        assert!(!disk.has_all_synced_writes(MUCH_LATER));
        disk.write(NOW, LOG, Append(4), Ticket(3));

        let loss = disk.simulate_crash(&config, &mut stream);
        assert_eq!(
            loss,
            LostWriteCounts {
                lost: 1,
                survived: 0,
                torn: 0,
                forgotten: 2
            }
        );
        assert_eq!(read_records(&mut disk), [Ok(1)]);
    }
}

#[test]
fn sync_after_a_lying_disk_fault_saves_all_records() {
    let mut stream = create_random_stream(3);
    let mut disk = Disk::new();
    disk.faults.add_disk_fault(0, DiskFault::Lies, LATER);
    disk.write(NOW, LOG, Append(1), Ticket(0));
    assert_eq!(sync_disk(&mut disk), [0]);
    disk.write(LATER, LOG, Append(2), Ticket(1));
    assert_eq!(
        run_disk_sync(&mut disk, LATER, false, &mut stream).0,
        [(1, Ok(()))],
        "each write is reported once"
    );
    assert!(disk.has_all_synced_writes(LATER));
    assert_eq!(
        disk.simulate_crash(&DiskConfig::default(), &mut stream)
            .forgotten,
        0
    );
    assert_eq!(read_records(&mut disk), [Ok(1), Ok(2)]);
}

#[test]
fn full_disk_rejects_writes_in_order_and_keeps_old_records() {
    let mut stream = create_random_stream(3);
    let mut disk = Disk::new();
    disk.write(NOW, LOG, Append(1), Ticket(0));
    disk.faults.add_disk_fault(0, DiskFault::Full, LATER);
    disk.write(NOW, LOG, Append(2), Ticket(1));
    disk.write(NOW, LOG, Replace(vec![]), Ticket(2));

    // The disk has space again, but the process has not yet received the write errors.
    disk.write(LATER, LOG, Append(3), Ticket(3));
    let (results, end) = run_disk_sync(&mut disk, LATER, false, &mut stream);
    let full = Err(DiskError::Full);
    assert_eq!(results, [(0, Ok(())), (1, full), (2, full), (3, full)]);
    assert_eq!(end, SyncResult::Done { refused: 3 });
    disk.faults.broken = None;
    disk.write(LATER, LOG, Append(4), Ticket(4));
    assert_eq!(
        run_disk_sync(&mut disk, LATER, false, &mut stream).0,
        [(4, Ok(()))]
    );
    assert_eq!(read_records(&mut disk), [Ok(1), Ok(4)]);
}

#[test]
fn sync_does_not_end_while_the_disk_is_stalled() {
    let mut stream = create_random_stream(3);
    let mut disk = Disk::new();
    disk.faults.add_disk_fault(0, DiskFault::Stalled, LATER);
    disk.write(NOW, LOG, Append(1), Ticket(0));
    assert_eq!(
        run_disk_sync(&mut disk, NOW, false, &mut stream),
        (vec![], SyncResult::Stalled(LATER))
    );
    disk.write(NOW, LOG, Append(2), Ticket(1));

    let (results, _) = run_disk_sync(&mut disk, LATER, false, &mut stream);
    assert_eq!(
        results,
        [(0, Ok(()))],
        "a write during a sync waits for the next sync"
    );
}

#[test]
fn slow_disk_delays_syncs_while_the_fault_lasts() {
    let mut stream = create_random_stream(3);
    let by = SimDuration::from_ns(7);
    let mut takes = |now, active: &[DiskFault]| {
        let mut disk = Disk::new();
        for fault in active.iter() {
            disk.faults.add_disk_fault(0, *fault, LATER);
        }
        disk.write(NOW, LOG, Append(1), Ticket(0));
        let mut takes = SimDuration::ZERO;
        let sync = Latency::Constant(SimDuration::from_ns(100));
        let slowed = disk.start_journal_syncs(now, &sync, &mut stream, |_, it| takes = it);
        (takes.as_ns(), slowed)
    };

    let ten = DiskFault::Slow {
        factor: 10,
        by: SimDuration::ZERO,
    };
    assert_eq!(takes(NOW, &[]), (100, 0));
    assert_eq!(takes(NOW, &[ten]), (1_000, 1));
    assert_eq!(
        takes(NOW, &[ten, DiskFault::Slow { factor: 1, by }]),
        (1_007, 1)
    );
    assert_eq!(takes(LATER, &[ten]), (100, 0), "the fault has ended");
}

#[test]
fn corruption_hits_each_durable_record_equally() {
    let mut stream = create_random_stream(11);
    let mut fresh = Disk::new();
    assert!(
        !fresh.corrupt_record(&mut stream),
        "an empty disk has no record to corrupt"
    );

    for i in 0..10 {
        fresh.write(NOW, LOG, Append(i), Ticket(i));
    }

    sync_disk(&mut fresh);
    let mut hits = [0u64; 10];
    for _ in 0..100_000 {
        let mut disk = fresh.clone();
        assert!(disk.corrupt_record(&mut stream) && !disk.has_all_synced_writes(NOW));
        let found = read_records(&mut disk);
        let place = found
            .iter()
            .position(|record| *record == Err(Damaged::Corrupt))
            .unwrap();
        assert!(found.iter().filter(|record| record.is_err()).count() == 1);
        hits[place] += 1;
    }

    // The test should corrupt each of the ten records about 10,000 times (standard deviation 94.9).
    assert!(
        hits.iter().all(|hits| hits.abs_diff(10_000) < 285),
        "{hits:?}"
    );
}

#[test]
fn replacement_disk_is_empty_until_a_record_is_durable() {
    let mut disk = Disk::new();
    assert!(!disk.is_empty_replacement_disk());
    disk.write(NOW, LOG, Append(1), Ticket(0));
    sync_disk(&mut disk);
    disk.replace_with_empty_disk();
    assert!(disk.is_empty_replacement_disk() && disk.recover_records().is_empty());
    disk.write(NOW, LOG, Append(2), Ticket(1));
    assert!(
        disk.is_empty_replacement_disk(),
        "the only record is not durable"
    );
    sync_disk(&mut disk);
    assert!(!disk.is_empty_replacement_disk());
}

#[test]
fn replacement_disk_with_only_a_torn_record_is_empty() {
    let mut disk: Disk<u64> = Disk::new();
    disk.replace_with_empty_disk();
    disk.write(NOW, LOG, Append(1), Ticket(0));

    let torn = DiskConfig {
        torn: Probability::ALWAYS,
        ..DiskConfig::default()
    };
    let loss = (0..100).map(|seed| {
        let mut disk = disk.clone();
        (
            disk.simulate_crash(&torn, &mut create_random_stream(seed)),
            disk,
        )
    });
    let (_, disk) = loss.into_iter().find(|(loss, _)| loss.torn == 1).unwrap();
    assert!(disk.is_empty_replacement_disk());
}
