//! The options of a socket, with the defaults of Linux (`man 7 socket`, `man 7 tcp`).

use std::collections::BTreeMap;

use crate::base::SimDuration;
use crate::guest::wire::linux::{
    AF_INET, AF_INET6, AF_NETLINK, IP_TTL, IPPROTO_TCP, IPPROTO_UDP, NETLINK_ROUTE, OptionName,
    SO_ACCEPTCONN, SO_DOMAIN, SO_ERROR, SO_KEEPALIVE, SO_LINGER, SO_MARK, SO_PROTOCOL, SO_RCVBUF,
    SO_RCVLOWAT, SO_RCVTIMEO, SO_REUSEADDR, SO_REUSEPORT, SO_SNDBUF, SO_SNDTIMEO, SO_TYPE,
    SOCK_DGRAM, SOCK_RAW, SOCK_STREAM, SOL_IPV6, TCP_KEEPCNT, TCP_KEEPIDLE, TCP_KEEPINTVL,
    TCP_MAXSEG, TCP_NODELAY, TCP_SYNCNT, TCP_USER_TIMEOUT,
};
use crate::guest::wire::{Errno, Protocol};

const TIMEOUTS: [OptionName; 2] = [SO_RCVTIMEO, SO_SNDTIMEO];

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
        const BUFFERS: [(OptionName, i32); 2] = [(SO_SNDBUF, 212_992), (SO_RCVBUF, 212_992)];
        const UDP: [(OptionName, i32); 2] =
            [(SO_TYPE, SOCK_DGRAM as i32), (SO_PROTOCOL, IPPROTO_UDP)];
        const NETLINK: [(OptionName, i32); 3] = [
            (SO_TYPE, SOCK_RAW as i32),
            (SO_PROTOCOL, NETLINK_ROUTE),
            (SO_DOMAIN, AF_NETLINK as i32),
        ];

        let mut values = match protocol {
            Protocol::Tcp => Vec::new(),
            Protocol::Udp => [BUFFERS, UDP].concat(),
            Protocol::Netlink => [&BUFFERS[..], &NETLINK].concat(),
        };
        values.extend(is_ipv6.then_some((SO_DOMAIN, AF_INET6.into())));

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
        if name.0 == SOL_IPV6 && !self.is_ipv6
            || [SO_TYPE, SO_ERROR, SO_ACCEPTCONN, SO_PROTOCOL, SO_DOMAIN].contains(&name)
        {
            return Err(Errno::NOPROTOOPT);
        }
        check_value(name, &value)?;

        let number = read_integer(&value);
        let stored = match name {
            SO_SNDBUF | SO_RCVBUF => number
                .saturating_mul(2)
                .clamp(BUFFER_SIZES[0], BUFFER_SIZES[1]),
            SO_REUSEADDR | SO_REUSEPORT | SO_KEEPALIVE | TCP_NODELAY => i32::from(number != 0),
            SO_RCVLOWAT => {
                let capacity = self.number(SO_RCVBUF) as u32 / 2;
                number.cast_unsigned().clamp(1, capacity).cast_signed()
            }
            _ => number,
        };

        value[..4].copy_from_slice(&stored.to_le_bytes());
        self.values.insert(name, value);

        self.keepalive = self.decode_keepalive();
        self.timeouts = self.decode_timeouts();
        self.low_water = self.number(SO_RCVLOWAT).min(self.number(SO_RCVBUF) / 2) as usize;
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
        self.is_on(SO_LINGER) && read_integer(&self.values[&SO_LINGER][4..]) == 0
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
        self.is_on(SO_KEEPALIVE).then(|| Keepalive {
            idle_seconds: self.number(TCP_KEEPIDLE),
            interval_seconds: self.number(TCP_KEEPINTVL),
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
        SO_MARK => return Err(Errno::PERM),
        IP_TTL => (value, -1..=255, Errno::INVAL),
        TCP_KEEPIDLE | TCP_KEEPINTVL => (value, 1..=32_767, Errno::INVAL),
        TCP_KEEPCNT | TCP_SYNCNT => (value, 1..=127, Errno::INVAL),
        TCP_USER_TIMEOUT => (value, 0..=i32::MAX, Errno::INVAL),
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
        SO_TYPE => SOCK_STREAM as i32,
        SO_RCVLOWAT => 1,
        IP_TTL => 64,
        SO_PROTOCOL => IPPROTO_TCP,
        SO_DOMAIN => AF_INET.into(),
        SO_SNDBUF => 1 << 20,
        SO_RCVBUF => 512 << 10,
        TCP_MAXSEG => 1_448,
        TCP_KEEPIDLE => 7_200,
        TCP_KEEPINTVL => 75,
        TCP_KEEPCNT => 9,
        TCP_SYNCNT => 6,
        _ => 0,
    }
}

fn count_bytes(name: OptionName) -> usize {
    match name {
        SO_LINGER => 8,
        _ if TIMEOUTS.contains(&name) => 16,
        _ => 4,
    }
}

fn read_integer(bytes: &[u8]) -> i32 {
    bytes.first_chunk().copied().map_or(0, i32::from_le_bytes)
}
