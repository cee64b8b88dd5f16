//! The options of a socket, with the defaults of Linux (`man 7 socket`, `man 7 tcp`).

use std::collections::BTreeMap;

use crate::base::SimDuration;
use crate::guest::wire::{Errno, Protocol};

/// A level and a name.
pub(super) type OptionName = (u32, u32);

const TIME_TO_LIVE: OptionName = (0, 2);
pub(super) const REUSE_ADDRESS: OptionName = (1, 2);
pub(super) const TYPE: OptionName = (1, 3);
pub(super) const ERROR: OptionName = (1, 4);
pub(super) const SEND_BUFFER: OptionName = (1, 7);
pub(super) const RECEIVE_BUFFER: OptionName = (1, 8);
pub(super) const KEEPALIVE: OptionName = (1, 9);
const LINGER: OptionName = (1, 13);
pub(super) const REUSE_PORT: OptionName = (1, 15);
const LOW_WATER: OptionName = (1, 18);
const TIMEOUTS: [OptionName; 2] = [(1, 20), (1, 21)];
pub(super) const IS_LISTENING: OptionName = (1, 30);
const MARK: OptionName = (1, 36);
const PROTOCOL: OptionName = (1, 38);
const DOMAIN: OptionName = (1, 39);
const NO_DELAY: OptionName = (6, 1);
pub(super) const MAX_SEGMENT: OptionName = (6, 2);
pub(super) const KEEPALIVE_IDLE: OptionName = (6, 4);
pub(super) const KEEPALIVE_INTERVAL: OptionName = (6, 5);
pub(super) const KEEPALIVE_PROBES: OptionName = (6, 6);
pub(super) const SYN_RETRIES: OptionName = (6, 7);
pub(super) const INFORMATION: OptionName = (6, 11);
pub(super) const USER_TIMEOUT: OptionName = (6, 18);
const IPV6: u32 = 41;
pub(super) const ONLY_IPV6: OptionName = (IPV6, 26);

/// No level has so many options for a user without privileges.
const MAX_NAME: u32 = 128;

/// Linux doubles a requested size, and keeps it between a minimum and twice `net.core.wmem_max`.
const BUFFER_SIZES: [i32; 2] = [4_608, 425_984];

#[derive(Clone, Default)]
pub(super) struct Options {
    /// The values that the program has set. Those that nothing reads have no effect.
    values: BTreeMap<OptionName, Vec<u8>>,
    // Each turn needs these of every socket, so `set` decodes them.
    keepalive: Option<Keepalive>,
    timeouts: [u64; 2],
    low_water: usize,
    is_ipv6: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Keepalive {
    pub(super) idle_seconds: u64,
    pub(super) interval_seconds: u64,
}

impl Options {
    pub(super) fn new(protocol: Protocol, is_ipv6: bool) -> Self {
        /// `net.core.rmem_default` and `wmem_default`.
        const BUFFERS: [(OptionName, i32); 2] = [(SEND_BUFFER, 212_992), (RECEIVE_BUFFER, 212_992)];

        let mut values = match protocol {
            Protocol::Tcp => Vec::new(),
            Protocol::Udp => [&BUFFERS[..], &[(TYPE, 2), (PROTOCOL, 17)]].concat(),
            Protocol::Netlink => [&BUFFERS[..], &[(TYPE, 3), (PROTOCOL, 0), (DOMAIN, 16)]].concat(),
        };
        values.extend(is_ipv6.then_some((DOMAIN, 10)));

        let encode = |(name, value): (OptionName, i32)| (name, value.to_le_bytes().to_vec());
        Options {
            values: values.into_iter().map(encode).collect(),
            is_ipv6,
            ..Options::default()
        }
    }

    pub(super) fn is_ipv6(&self) -> bool {
        self.is_ipv6
    }

    pub(super) fn set(&mut self, name: OptionName, mut value: Vec<u8>) -> Result<(), Errno> {
        if name.0 == IPV6 && !self.is_ipv6
            || [TYPE, ERROR, IS_LISTENING, PROTOCOL, DOMAIN].contains(&name)
        {
            return Err(Errno::NOPROTOOPT);
        }
        check_value(name, &value)?;

        let number = read_integer(&value);
        let stored = match name {
            SEND_BUFFER | RECEIVE_BUFFER => number
                .saturating_mul(2)
                .clamp(BUFFER_SIZES[0], BUFFER_SIZES[1]),
            REUSE_ADDRESS | REUSE_PORT | KEEPALIVE | NO_DELAY => i32::from(number != 0),
            LOW_WATER => {
                let capacity = self.number(RECEIVE_BUFFER) as u32 / 2;
                number.cast_unsigned().clamp(1, capacity).cast_signed()
            }
            _ => number,
        };

        value[..4].copy_from_slice(&stored.to_le_bytes());
        self.values.insert(name, value);

        self.keepalive = self.decode_keepalive();
        self.timeouts = self.decode_timeouts();
        self.low_water = self.number(LOW_WATER).min(self.number(RECEIVE_BUFFER) / 2) as usize;
        Ok(())
    }

    pub(super) fn get(&self, name: OptionName) -> Result<Vec<u8>, Errno> {
        if name.1 >= MAX_NAME {
            return Err(Errno::NOPROTOOPT);
        }

        Ok(self.values.get(&name).cloned().unwrap_or_else(|| {
            let mut value = find_default(name).to_le_bytes().to_vec();
            value.resize(count_bytes(name), 0);
            value
        }))
    }

    pub(super) fn number(&self, name: OptionName) -> u64 {
        let value = self.values.get(&name).map(|value| read_integer(value));
        value.unwrap_or_else(|| find_default(name)).max(0) as u64
    }

    pub(super) fn is_on(&self, name: OptionName) -> bool {
        self.number(name) != 0
    }

    /// `SO_LINGER` with the time 0.
    pub(super) fn resets_at_close(&self) -> bool {
        self.is_on(LINGER) && read_integer(&self.values[&LINGER][4..]) == 0
    }

    pub(super) fn keepalive(&self) -> Option<Keepalive> {
        self.keepalive
    }

    /// Those of reads and writes, in nanoseconds.
    pub(super) fn timeouts(&self) -> [u64; 2] {
        self.timeouts
    }

    /// The number of bytes at which a socket becomes readable.
    pub(super) fn low_water(&self) -> usize {
        self.low_water.max(1)
    }

    fn decode_keepalive(&self) -> Option<Keepalive> {
        self.is_on(KEEPALIVE).then(|| Keepalive {
            idle_seconds: self.number(KEEPALIVE_IDLE),
            interval_seconds: self.number(KEEPALIVE_INTERVAL),
        })
    }

    fn decode_timeouts(&self) -> [u64; 2] {
        TIMEOUTS.map(|name| {
            let Some(time) = self.values.get(&name) else {
                return 0;
            };

            let [seconds, micros] = [0, 8].map(|start| read_integer(&time[start..]).max(0) as u64);
            (SimDuration::from_secs(seconds) + SimDuration::from_us(micros)).as_ns()
        })
    }
}

/// Returns the value of `SO_ERROR`.
pub(super) fn encode_error(error: Option<Errno>) -> Vec<u8> {
    let number = error.map_or(0, |error| i32::from(error.0));
    number.to_le_bytes().to_vec()
}

fn check_value(name: OptionName, value: &[u8]) -> Result<(), Errno> {
    if value.len() < count_bytes(name) {
        return Err(Errno::INVAL);
    }

    let (field, range, error) = match name {
        (_, MAX_NAME..) => return Err(Errno::NOPROTOOPT),
        MARK => return Err(Errno::PERM),
        TIME_TO_LIVE => (value, -1..=255, Errno::INVAL),
        KEEPALIVE_IDLE | KEEPALIVE_INTERVAL => (value, 1..=32_767, Errno::INVAL),
        KEEPALIVE_PROBES | SYN_RETRIES => (value, 1..=127, Errno::INVAL),
        USER_TIMEOUT => (value, 0..=i32::MAX, Errno::INVAL),
        // The microseconds of a `timeval`.
        _ if TIMEOUTS.contains(&name) => (&value[8..], 0..=999_999, Errno::DOM),
        _ => return Ok(()),
    };

    match range.contains(&read_integer(field)) {
        true => Ok(()),
        false => Err(error),
    }
}

/// Linux begins with smaller buffers, and grows them under load to 4 and 6 MiB.
fn find_default(name: OptionName) -> i32 {
    match name {
        TYPE | LOW_WATER => 1,
        TIME_TO_LIVE => 64,
        PROTOCOL => 6,
        DOMAIN => 2,
        SEND_BUFFER => 1 << 20,
        RECEIVE_BUFFER => 512 << 10,
        MAX_SEGMENT => 1_448,
        KEEPALIVE_IDLE => 7_200,
        KEEPALIVE_INTERVAL => 75,
        KEEPALIVE_PROBES => 9,
        SYN_RETRIES => 6,
        _ => 0,
    }
}

fn count_bytes(name: OptionName) -> usize {
    match name {
        LINGER => 8,
        _ if TIMEOUTS.contains(&name) => 16,
        _ => 4,
    }
}

fn read_integer(bytes: &[u8]) -> i32 {
    bytes.first_chunk().copied().map_or(0, i32::from_le_bytes)
}
