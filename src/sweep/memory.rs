//! Ends a run before the process runs out of memory.
//!
//! The simulator cannot measure the state of a node, so the guard measures the memory of the whole
//! process. This works only on Linux. Unlike other limits, the memory limit ends a run at an
//! unpredictable event.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use crate::run::{Cause, LIMITS, Outcome};

/// Saved results have no causes. In them, this text in the check `limits` shows that the memory
/// limit ended the run, so it must not change.
pub(crate) const MEMORY_LIMIT_HINT: &str = "see `limits.memory_bytes`";
const OUT_OF_MEMORY: &str = "memory";
/// Reading the clock after each event would slow down the run.
pub(super) const EVENTS_PER_CLOCK_READING: usize = 16;
/// The clock advances in ticks of the kernel, which last 1 to 10 ms.
const MIN_MEASUREMENT_INTERVAL: Duration = Duration::from_micros(3_500);

pub(super) struct MemoryGuard {
    /// In bytes.
    limit: u64,
    next_measurement: Duration,
    /// The number of events at which the guard next reads the clock.
    next_clock_reading: u64,
    /// The memory of the process at the last measurement, in bytes.
    resident: Option<u64>,
    is_exhausted: bool,
    has_ended_checks: bool,
}

impl MemoryGuard {
    pub(super) fn new(limit: Option<u64>) -> Self {
        static DEFAULT_LIMIT: LazyLock<u64> = LazyLock::new(|| find_default_limit(read_file));
        let limit = limit.unwrap_or_else(|| *DEFAULT_LIMIT);
        MemoryGuard {
            limit,
            next_measurement: read_coarse_clock() + MIN_MEASUREMENT_INTERVAL,
            next_clock_reading: EVENTS_PER_CLOCK_READING as u64,
            resident: None,
            is_exhausted: false,
            has_ended_checks: false,
        }
    }

    /// `events` is the number of events of the run so far.
    #[inline]
    pub(super) fn is_exhausted(&mut self, events: u64) -> bool {
        if events >= self.next_clock_reading {
            self.next_clock_reading = events + EVENTS_PER_CLOCK_READING as u64;
            self.measure_if_due();
        }
        self.is_exhausted
    }

    /// If the limit has ended the events of a run, its history is still checked, because it may
    /// show a violation.
    pub(super) fn is_exhausted_by_checks(&mut self) -> bool {
        if !self.is_exhausted {
            self.measure_if_due();
            self.has_ended_checks = self.is_exhausted;
        }
        self.has_ended_checks
    }

    #[cold]
    fn measure_if_due(&mut self) {
        let now = read_coarse_clock();
        if now >= self.next_measurement {
            self.next_measurement = now + MIN_MEASUREMENT_INTERVAL;
            self.add_measurement(read_resident_memory().unwrap_or(0));
        }
    }

    /// The allocator may keep the memory of earlier runs, so only growth beyond the limit ends a
    /// run.
    fn add_measurement(&mut self, resident: u64) {
        let earlier = self.resident.replace(resident);
        self.is_exhausted = earlier.is_some_and(|earlier| resident > earlier.max(self.limit));
    }

    /// Returns the cause of the check `limits`, if the guard has ended the run.
    pub(super) fn find_cause(&self) -> Option<Cause> {
        self.is_exhausted.then(|| Cause::new(LIMITS, OUT_OF_MEMORY))
    }

    pub(super) fn describe_reached_limit(&self) -> Option<String> {
        if !self.is_exhausted {
            return None;
        }

        let mebibytes = self.resident? >> 20;
        Some(format!(
            "the program uses {mebibytes} MiB of memory: {MEMORY_LIMIT_HINT}"
        ))
    }
}

pub(crate) fn has_exhausted_memory(outcome: &Outcome) -> bool {
    outcome.causes.contains(&Cause::new(LIMITS, OUT_OF_MEMORY))
}

/// Lets the allocator keep the memory of a run for the next run, which saves page faults.
///
/// glibc returns free memory to the system if it exceeds twice the largest block that the program
/// has freed, and counts only blocks below 32 MiB (`mallopt(3)`). The block is never touched.
pub(crate) fn keep_memory_between_runs() {
    let mut block: Vec<u8> = Vec::new();
    // Without the block, runs are only slower.
    let _ = block.try_reserve_exact(31 << 20);
    std::hint::black_box(&block);
}

/// Unlike the precise clock, this one does not wait for the processor to finish earlier work.
#[cfg(target_os = "linux")]
fn read_coarse_clock() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::MonotonicCoarse);
    Duration::try_from(time).unwrap_or_default()
}

/// Other systems do not report the memory, so no measurement is ever due.
#[cfg(not(target_os = "linux"))]
fn read_coarse_clock() -> Duration {
    Duration::ZERO
}

/// Returns bytes. The file stays open, because a sweep reads it hundreds of times a second.
#[cfg(target_os = "linux")]
fn read_resident_memory() -> Option<u64> {
    use std::os::unix::fs::FileExt;

    static STATM: LazyLock<Option<fs::File>> =
        LazyLock::new(|| fs::File::open("/proc/self/statm").ok());

    let mut line = [0; 64];
    let len = STATM.as_ref()?.read_at(&mut line, 0).ok()?;

    // The second number counts the resident pages (`proc_pid_statm(5)`).
    let mut numbers = str::from_utf8(&line[..len]).ok()?.split(' ');
    let pages: u64 = numbers.nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

#[cfg(not(target_os = "linux"))]
fn read_resident_memory() -> Option<u64> {
    None
}

/// Returns 0 if the peak is unknown.
pub(crate) fn read_peak_memory() -> u64 {
    find_number(&read_file("/proc/self/status"), "VmHWM:").unwrap_or(0) * 1024
}

/// Returns the bytes that `ulimit -v` still allows, or `None` without such a limit.
pub(crate) fn find_free_address_space() -> Option<u64> {
    let limit = find_number(&read_file("/proc/self/limits"), "Max address space")?;
    let kilobytes = find_number(&read_file("/proc/self/status"), "VmSize:")?;
    Some(limit.saturating_sub(kilobytes * 1024))
}

fn read_file(path: &str) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// Returns the number that follows `label` at the start of a line.
fn find_number(text: &str, label: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        line.strip_prefix(label)?
            .split_whitespace()
            .next()?
            .parse()
            .ok()
    })
}

fn find_default_limit(read: impl Fn(&str) -> String) -> u64 {
    let machine =
        find_number(&read("/proc/meminfo"), "MemTotal:").map(|kilobytes| kilobytes * 1024);

    // Each control group from the own group up to the root can have a limit.
    let groups = read("/proc/self/cgroup");
    let own = groups
        .lines()
        .find_map(|line| line.strip_prefix("0::"))
        .unwrap_or("/");
    let files = Path::new(own)
        .ancestors()
        .map(|group| format!("/sys/fs/cgroup{}/memory.max", group.display()));
    let files = files.chain(["/sys/fs/cgroup/memory/memory.limit_in_bytes".to_owned()]);
    let physical = files
        .filter_map(|file| find_number(&read(&file), ""))
        .chain(machine);

    // `ulimit -v` also counts reserved memory, and a growing vector reserves up to twice its size.
    let address_space =
        find_number(&read("/proc/self/limits"), "Max address space").map(|bytes| bytes / 2);
    physical
        .map(|bytes| bytes / 4 * 3)
        .chain(address_space)
        .min()
        .unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_above_the_limit_ends_a_run_only_if_it_still_grows() {
        let exhausts = |measurements: [u64; 3]| {
            let mut guard = MemoryGuard::new(Some(100));
            measurements.map(|resident| {
                guard.add_measurement(resident);
                guard.describe_reached_limit().is_some()
            })
        };
        assert_eq!(exhausts([50, 100, 101]), [false, false, true]);
        assert_eq!(exhausts([200, 200, 150]), [false; 3]);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn resident_memory_includes_a_block_written_after_the_first_reading() {
        assert!(read_resident_memory().is_some());

        let block = std::hint::black_box(vec![1u8; 64 << 20]);
        let resident = read_resident_memory().unwrap();
        assert!((block.len() as u64..2 * read_peak_memory()).contains(&resident));
    }

    #[test]
    fn default_limit_follows_the_smallest_limit_of_the_system() {
        let limit = |container: &str, address_space: &str| {
            find_default_limit(|path| match path {
                "/proc/meminfo" => "MemTotal:        8 kB\nMemFree: 1 kB".to_owned(),
                "/proc/self/cgroup" => "0::/user/tests\n".to_owned(),
                "/sys/fs/cgroup/user/memory.max" => format!("{container}\n"),
                "/proc/self/limits" => {
                    format!("Max address space   {address_space}   unlimited   bytes")
                }
                _ => String::new(),
            })
        };

        assert_eq!(limit("max", "unlimited"), 6 * 1024);
        assert_eq!(limit("4000", "unlimited"), 3_000);
        assert_eq!(limit("4000", "5000"), 2_500);
        assert_eq!(find_default_limit(|_| String::new()), u64::MAX);
    }
}
