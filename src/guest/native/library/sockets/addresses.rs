//! Converts the addresses of simulated sockets from and to the forms of `sockaddr`.

use alloc::vec::Vec;
use core::net::{Ipv4Addr, Ipv6Addr};

use super::read_family;
use crate::kernel::{Errno, Result};
use crate::wire::linux::{AF_INET, AF_INET6, AF_NETLINK};
use crate::wire::{SocketAddress, ipv6};

pub(super) fn decode_ipv4(address: &[u8]) -> Result<SocketAddress> {
    let &[_, _, p0, p1, h0, h1, h2, h3, ..] = address.first_chunk::<16>().ok_or(Errno::INVAL)?;
    if read_family(address)? != AF_INET {
        return Err(Errno::AFNOSUPPORT);
    }

    Ok(SocketAddress {
        host: convert_ipv4(Ipv4Addr::new(h0, h1, h2, h3)),
        port: u16::from_be_bytes([p0, p1]),
    })
}

/// The label of the flow and the scope have no effect.
pub(super) fn decode_ipv6(address: &[u8]) -> Result<SocketAddress> {
    let &[_, _, p0, p1, _, _, _, _, host @ ..] = address.first_chunk::<24>().ok_or(Errno::INVAL)?;
    if read_family(address)? != AF_INET6 {
        return Err(Errno::AFNOSUPPORT);
    }

    let host = match Ipv6Addr::from(host) {
        Ipv6Addr::UNSPECIFIED => ipv6::ANY,
        Ipv6Addr::LOCALHOST => ipv6::LOOPBACK,
        other => other
            .to_ipv4_mapped()
            .map_or(ipv6::UNREACHABLE, convert_ipv4),
    };
    Ok(SocketAddress {
        host,
        port: u16::from_be_bytes([p0, p1]),
    })
}

pub(super) fn encode_ipv4(SocketAddress { host, port }: SocketAddress) -> Vec<u8> {
    [
        &AF_INET.to_le_bytes()[..],
        &port.to_be_bytes(),
        &host.to_be_bytes(),
        &[0; 8],
    ]
    .concat()
}

pub(super) fn encode_ipv6(SocketAddress { host, port }: SocketAddress) -> Vec<u8> {
    let host = ipv6::expand(host);
    [
        &AF_INET6.to_le_bytes()[..],
        &port.to_be_bytes(),
        &[0; 4],
        &host.octets(),
        &[0; 4],
    ]
    .concat()
}

pub(super) fn encode_netlink(address: SocketAddress) -> Vec<u8> {
    let port = u32::from(address.port);
    [
        &AF_NETLINK.to_le_bytes()[..],
        &[0; 2],
        &port.to_le_bytes(),
        &[0; 4],
    ]
    .concat()
}

fn convert_ipv4(host: Ipv4Addr) -> u32 {
    match host.to_bits() {
        1..=ipv6::UNREACHABLE => ipv6::UNREACHABLE,
        host => host,
    }
}
