//! The files of `/proc` and `/sys`, with the values of the simulated machine. Their formats are those of
//! `man 5 proc`.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::clock::SECOND;
use super::family::Member;
use crate::wire::root::Mount;
use crate::wire::{Credentials, Ids, MEMORY_BYTES, Protocol};

pub(crate) const RELEASE: &str = "6.1.0-atropos";
pub(crate) const VERSION: &str = "#1 SMP";
pub(crate) const FREE_BYTES: u64 = MEMORY_BYTES / 4 * 3;

/// Every process seems to have this size, and a quarter of it in memory.
const MAPPED_KIB: u64 = 256 << 10;
const RESIDENT_KIB: u64 = MAPPED_KIB / 4;
const PAGE_KIB: u64 = 4;
const TICKS_PER_SECOND: u64 = 100;

const SIGNAL_SETS: [&str; 5] = ["SigPnd", "ShdPnd", "SigBlk", "SigIgn", "SigCgt"];
/// The name and the unit of each resource.
const LIMITS: [(&str, &str); 16] = [
    ("cpu time", "seconds"),
    ("file size", "bytes"),
    ("data size", "bytes"),
    ("stack size", "bytes"),
    ("core file size", "bytes"),
    ("resident set", "bytes"),
    ("processes", "processes"),
    ("open files", "files"),
    ("locked memory", "bytes"),
    ("address space", "bytes"),
    ("file locks", "locks"),
    ("pending signals", "signals"),
    ("msgqueue size", "bytes"),
    ("nice priority", ""),
    ("realtime priority", ""),
    ("realtime timeout", "us"),
];

/// What the files tell.
pub(crate) struct Facts<'a> {
    pub(crate) cpus: u32,
    pub(crate) host_name: &'a str,
    pub(crate) uptime: u64,
    /// The wall clock at the boot.
    pub(crate) boot_time: u64,
    pub(crate) random: [u64; 2],

    /// The process that `self` stands for.
    pub(crate) process: &'a Member,
    pub(crate) name: &'a str,
    pub(crate) threads: usize,
    /// The sets of `SIGNAL_SETS`, which only the process itself knows.
    pub(crate) signals: Option<[u64; 5]>,
    pub(crate) affinity: u64,
    /// The soft and the hard limit of each resource.
    pub(crate) limits: &'a [[u64; 2]],
    pub(crate) credentials: &'a Credentials,
    /// Only a host with its own root has some. The first one is that root.
    pub(crate) mounts: &'a [Mount],
}

pub(crate) enum Content {
    Fixed(&'static str),
    Computed(fn(&Facts<'_>) -> String),
    /// The simulator has this text.
    Sockets {
        protocol: Protocol,
        is_ipv6: bool,
    },
}

use Content::{Computed, Fixed, Sockets};

const MOUNTS: &str = "\
    /dev/sda1 / ext4 ro,relatime 0 0\n\
    proc /proc proc rw,relatime 0 0\n\
    sysfs /sys sysfs ro,relatime 0 0\n\
    tmpfs /dev/shm tmpfs rw,relatime 0 0\n\
    /dev/sdb1 /atropos ext4 rw,relatime 0 0\n";
const DETAILS_OF_MOUNTS: &str = "\
    1 1 0:2 / / ro,relatime - ext4 /dev/sda1 ro\n\
    2 1 0:4 / /proc rw,relatime - proc proc rw\n\
    3 1 0:5 / /sys ro,relatime - sysfs sysfs ro\n\
    4 1 0:3 / /dev/shm rw,relatime - tmpfs tmpfs rw\n\
    5 1 0:1 / /atropos rw,relatime - ext4 /dev/sdb1 rw\n";
const MOUNTS_OF_CONTAINER: &str = "\
    /dev/sdb1 / ext4 rw,relatime 0 0\n\
    proc /proc proc rw,relatime 0 0\n\
    sysfs /sys sysfs ro,relatime 0 0\n\
    tmpfs /dev/shm tmpfs rw,relatime 0 0\n";
const DETAILS_OF_CONTAINER: &str = "\
    1 1 0:1 / / rw,relatime - ext4 /dev/sdb1 rw\n\
    2 1 0:4 / /proc rw,relatime - proc proc rw\n\
    3 1 0:5 / /sys ro,relatime - sysfs sysfs ro\n\
    4 1 0:3 / /dev/shm rw,relatime - tmpfs tmpfs rw\n";
const INPUT_AND_OUTPUT: &str = "rchar: 0\nwchar: 0\nsyscr: 0\nsyscw: 0\nread_bytes: 0\n\
    write_bytes: 0\ncancelled_write_bytes: 0\n";

#[rustfmt::skip]
pub(crate) const FILES: &[(&str, Content)] = &[
    ("/proc/cpuinfo", Computed(describe_processors)),
    ("/proc/diskstats", Fixed("")),
    ("/proc/filesystems", Fixed("nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\n\text4\n")),
    ("/proc/loadavg", Computed(|facts| format!("0.00 0.00 0.00 1/100 {}\n", facts.process.id))),
    ("/proc/meminfo", Computed(describe_memory)),
    ("/proc/mounts", Computed(list_mounts)),
    ("/proc/stat", Computed(describe_kernel)),
    ("/proc/uptime", Computed(describe_uptime)),
    ("/proc/version", Computed(|_| format!("Linux version {RELEASE} {VERSION}\n"))),
    ("/proc/vmstat", Fixed("pgpgin 0\npgpgout 0\npswpin 0\npswpout 0\npgfault 0\npgmajfault 0\n")),

    ("/proc/net/tcp", Sockets { protocol: Protocol::Tcp, is_ipv6: false }),
    ("/proc/net/tcp6", Sockets { protocol: Protocol::Tcp, is_ipv6: true }),
    ("/proc/net/udp", Sockets { protocol: Protocol::Udp, is_ipv6: false }),
    ("/proc/net/udp6", Sockets { protocol: Protocol::Udp, is_ipv6: true }),

    ("/proc/self/cgroup", Fixed("0::/\n")),
    ("/proc/self/comm", Computed(|facts| format!("{}\n", facts.name))),
    ("/proc/self/io", Fixed(INPUT_AND_OUTPUT)),
    ("/proc/self/limits", Computed(describe_limits)),
    ("/proc/self/mountinfo", Computed(describe_mounts)),
    ("/proc/self/mounts", Computed(list_mounts)),
    ("/proc/self/oom_score_adj", Fixed("0\n")),
    ("/proc/self/stat", Computed(summarize_process)),
    ("/proc/self/statm", Computed(measure_process)),
    ("/proc/self/status", Computed(describe_process)),

    ("/proc/sys/fs/file-max", Fixed("1048576\n")),
    ("/proc/sys/fs/nr_open", Fixed("1048576\n")),
    ("/proc/sys/fs/pipe-max-size", Fixed("1048576\n")),
    ("/proc/sys/kernel/cap_last_cap", Fixed("40\n")),
    ("/proc/sys/kernel/hostname", Computed(|facts| format!("{}\n", facts.host_name))),
    ("/proc/sys/kernel/ngroups_max", Fixed("65536\n")),
    ("/proc/sys/kernel/osrelease", Computed(|_| format!("{RELEASE}\n"))),
    ("/proc/sys/kernel/ostype", Fixed("Linux\n")),
    ("/proc/sys/kernel/pid_max", Fixed("33554432\n")),
    ("/proc/sys/kernel/random/boot_id", Computed(identify_boot)),
    ("/proc/sys/kernel/random/uuid", Computed(|facts| format_uuid(facts.random))),
    ("/proc/sys/kernel/threads-max", Fixed("65536\n")),
    ("/proc/sys/net/core/somaxconn", Fixed("4096\n")),
    ("/proc/sys/net/ipv4/ip_local_port_range", Fixed("32768\t60999\n")),
    ("/proc/sys/net/ipv4/ip_unprivileged_port_start", Fixed("0\n")),
    ("/proc/sys/vm/max_map_count", Fixed("65530\n")),
    // No `fork` fails for lack of memory.
    ("/proc/sys/vm/overcommit_memory", Fixed("1\n")),
    ("/proc/sys/vm/swappiness", Fixed("60\n")),

    ("/sys/class/net/eth0/operstate", Fixed("up\n")),
    ("/sys/class/net/lo/operstate", Fixed("unknown\n")),
    ("/sys/devices/system/cpu/online", Computed(list_processors)),
    ("/sys/devices/system/cpu/possible", Computed(list_processors)),
    ("/sys/devices/system/cpu/present", Computed(list_processors)),
    ("/sys/kernel/mm/transparent_hugepage/defrag", Fixed("always madvise [never]\n")),
    ("/sys/kernel/mm/transparent_hugepage/enabled", Fixed("always madvise [never]\n")),
    ("/sys/kernel/mm/transparent_hugepage/hpage_pmd_size", Fixed("2097152\n")),
];

pub(crate) fn find_content(path: &[u8]) -> Option<&'static Content> {
    let mut files = FILES.iter();
    let (_, content) = files.find(|(known, _)| known.as_bytes() == path)?;
    Some(content)
}

fn list_processors(facts: &Facts<'_>) -> String {
    format!("0-{}\n", facts.cpus - 1)
}

/// The flags are those of every x86-64. Programs learn of further instructions from `cpuid`.
fn describe_processors(facts: &Facts<'_>) -> String {
    let cpus = facts.cpus;
    let describe = |number| {
        format!(
            "processor\t: {number}\nvendor_id\t: GenuineIntel\ncpu family\t: 6\nmodel\t\t: 85\n\
             model name\t: Simulated CPU\nstepping\t: 0\ncpu MHz\t\t: 1000.000\n\
             cache size\t: 1024 KB\nphysical id\t: 0\nsiblings\t: {cpus}\ncore id\t\t: {number}\n\
             cpu cores\t: {cpus}\nflags\t\t: fpu tsc cx8 cmov mmx fxsr sse sse2 syscall lm\n\n"
        )
    };

    (0..cpus).map(describe).collect()
}

fn describe_memory(_: &Facts<'_>) -> String {
    let sizes = [
        ("MemTotal:", MEMORY_BYTES),
        ("MemFree:", FREE_BYTES),
        ("MemAvailable:", FREE_BYTES),
        ("Buffers:", 0),
        ("Cached:", 0),
        ("Active:", MEMORY_BYTES - FREE_BYTES),
        ("Inactive:", 0),
        ("SwapTotal:", 0),
        ("SwapFree:", 0),
        ("Dirty:", 0),
        ("Shmem:", 0),
        ("Hugepagesize:", 2 << 20),
    ];

    let describe = |(label, bytes): (&str, u64)| format!("{label:16}{:8} kB\n", bytes >> 10);
    sizes.into_iter().map(describe).collect()
}

/// Computation takes no time, so the processors are always idle.
fn describe_kernel(facts: &Facts<'_>) -> String {
    let idle = facts.uptime / (SECOND / TICKS_PER_SECOND);

    let mut text = format!("cpu  0 0 0 {} 0 0 0 0 0 0\n", idle * u64::from(facts.cpus));
    for number in 0..facts.cpus {
        text += &format!("cpu{number} 0 0 0 {idle} 0 0 0 0 0 0\n");
    }

    let boot = facts.boot_time / SECOND;
    text + &format!("intr 0\nctxt 0\nbtime {boot}\nprocesses 1\nprocs_running 1\nprocs_blocked 0\n")
}

fn describe_uptime(facts: &Facts<'_>) -> String {
    let ticks = facts.uptime / (SECOND / TICKS_PER_SECOND);
    let [up, idle] = [ticks, ticks * u64::from(facts.cpus)];

    format!(
        "{}.{:02} {}.{:02}\n",
        up / 100,
        up % 100,
        idle / 100,
        idle % 100
    )
}

fn identify_boot(facts: &Facts<'_>) -> String {
    let host = super::random::hash_bytes(facts.host_name.as_bytes());
    format_uuid([host, facts.boot_time])
}

/// Has the marks of version 4.
fn format_uuid([high, low]: [u64; 2]) -> String {
    format!(
        "{:08x}-{:04x}-4{:03x}-{:04x}-{:012x}\n",
        high >> 32,
        high >> 16 & 0xffff,
        high & 0xfff,
        0x8000 | low >> 50,
        low & 0xffff_ffff_ffff
    )
}

fn describe_limits(facts: &Facts<'_>) -> String {
    let mut text = format!(
        "{:26}{:21}{:21}Units\n",
        "Limit", "Soft Limit", "Hard Limit"
    );

    for ((name, unit), limits) in LIMITS.into_iter().zip(facts.limits) {
        let [soft, hard] = limits.map(|limit| match limit {
            u64::MAX => "unlimited".into(),
            _ => format!("{limit}"),
        });
        text += &format!("Max {name:22}{soft:21}{hard:21}{unit}\n");
    }
    text
}

/// Has 52 fields.
fn summarize_process(facts: &Facts<'_>) -> String {
    let Member {
        id, group, session, ..
    } = *facts.process;
    let state = if facts.process.has_ended { 'Z' } else { 'R' };

    let mut text = format!(
        "{id} ({}) {state} {} {group} {session} 0 -1",
        facts.name,
        facts.process.find_visible_parent()
    );
    text += &" 0".repeat(9);
    text += &format!(" 20 0 {} 0 0", facts.threads);
    text += &format!(
        " {} {} {}",
        MAPPED_KIB << 10,
        RESIDENT_KIB / PAGE_KIB,
        u64::MAX
    );
    text + &" 0".repeat(27) + "\n"
}

fn list_mounts(facts: &Facts<'_>) -> String {
    let [_, mounts @ ..] = facts.mounts else {
        return MOUNTS.into();
    };

    mounts
        .iter()
        .fold(MOUNTS_OF_CONTAINER.into(), |text, mount| {
            let [_, name, access, kind, source] = describe_mount(mount);
            format!("{text}{source} {name} {kind} {access},relatime 0 0\n")
        })
}

fn describe_mounts(facts: &Facts<'_>) -> String {
    let [_, mounts @ ..] = facts.mounts else {
        return DETAILS_OF_MOUNTS.into();
    };

    let ids = DETAILS_OF_CONTAINER.lines().count() + 1..;
    ids.zip(mounts)
        .fold(DETAILS_OF_CONTAINER.into(), |text, (id, mount)| {
            let [device, name, access, kind, source] = describe_mount(mount);
            format!("{text}{id} 1 {device} / {name} {access},relatime - {kind} {source} rw\n")
        })
}

/// Returns its device, its path, its access, its file system and its source.
fn describe_mount(mount: &Mount) -> [String; 5] {
    let mut name = String::from_utf8_lossy(&mount.name).into_owned();
    for special in ['\\', ' ', '\t', '\n'] {
        name = name.replace(special, &format!("\\{:03o}", special as u8));
    }

    let access = if mount.is_read_only { "ro" } else { "rw" };
    match !mount.is_shared && !mount.real.is_empty() {
        true => ["0:3", &name, access, "tmpfs", "tmpfs"],
        false => ["0:1", &name, access, "ext4", "/dev/sdb1"],
    }
    .map(String::from)
}

fn measure_process(_: &Facts<'_>) -> String {
    let [mapped, resident] = [MAPPED_KIB, RESIDENT_KIB].map(|size| size / PAGE_KIB);
    format!("{mapped} {resident} 0 0 0 {resident} 0\n")
}

fn describe_process(facts: &Facts<'_>) -> String {
    let id = facts.process.id;
    let state = if facts.process.has_ended {
        "Z (zombie)"
    } else {
        "R (running)"
    };

    // The fourth id is that for files.
    let own = facts.credentials;
    let format_ids =
        |Ids {
             real,
             effective,
             saved,
         }| format!("\t{real}\t{effective}\t{saved}\t{effective}");
    let [users, groups] = [own.users, own.groups].map(format_ids);
    let further = String::from_iter(own.further_groups.iter().map(|id| format!("{id} ")));

    let mut text = format!(
        "Name:\t{}\nState:\t{state}\nTgid:\t{id}\nPid:\t{id}\nPPid:\t{}\nTracerPid:\t0\nUid:{users}\n\
         Gid:{groups}\nFDSize:\t1024\nGroups:\t{further}\nVmPeak:\t{MAPPED_KIB:8} kB\n\
         VmSize:\t{MAPPED_KIB:8} kB\nVmHWM:\t{RESIDENT_KIB:8} kB\nVmRSS:\t{RESIDENT_KIB:8} kB\n\
         VmSwap:\t       0 kB\nThreads:\t{}\n",
        facts.name,
        facts.process.find_visible_parent(),
        facts.threads
    );

    let signals = SIGNAL_SETS
        .into_iter()
        .zip(facts.signals.into_iter().flatten());
    let capabilities = [
        ("CapInh", own.inheritable),
        ("CapPrm", own.permitted),
        ("CapEff", own.effective),
        ("CapBnd", own.bounding),
        ("CapAmb", own.ambient),
    ];
    for (name, set) in signals.chain(capabilities) {
        text += &format!("{name}:\t{set:016x}\n");
    }

    text + &format!(
        "Cpus_allowed:\t{:x}\nCpus_allowed_list:\t{}\nMems_allowed_list:\t0\n\
         voluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0\n",
        facts.affinity,
        list_ranges(facts.affinity)
    )
}

/// Returns the set bits in a form such as `0-2,5`.
fn list_ranges(mut bits: u64) -> String {
    let mut ranges = Vec::new();

    while bits != 0 {
        let first = bits.trailing_zeros();
        let last = first + (bits >> first).trailing_ones() - 1;
        bits &= !(u64::MAX >> (63 - last));

        ranges.push(match first == last {
            true => format!("{first}"),
            false => format!("{first}-{last}"),
        });
    }
    ranges.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processors_are_listed_in_ranges() {
        assert_eq!(list_ranges(0b10_0111), "0-2,5");
        assert_eq!(list_ranges(u64::MAX), "0-63");
    }

    #[test]
    fn fields_of_stat_have_the_positions_of_the_manual() {
        let process = Member {
            id: 7,
            group: 6,
            ..Member::default()
        };

        let text = summarize_process(&Facts {
            cpus: 1,
            host_name: "n0",
            uptime: 0,
            boot_time: 0,
            random: [0; 2],
            process: &process,
            name: "a",
            threads: 3,
            signals: None,
            affinity: 1,
            limits: &[],
            credentials: &Credentials::default(),
            mounts: &[],
        });
        let fields: Vec<&str> = text.split_whitespace().collect();

        assert_eq!(fields.len(), 52);
        let selected = [1, 5, 18, 20, 23, 24].map(|number| fields[number - 1]);
        assert_eq!(selected, ["7", "6", "20", "3", "268435456", "16384"]);
    }
}
