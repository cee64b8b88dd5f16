//! Answers the requests of netlink through which programs list the interfaces (`man 7 rtnetlink`).

use std::net::Ipv6Addr;

use crate::guest::wire::Errno;
use crate::guest::wire::interfaces::{Interface, list_interfaces};

const HEADER_BYTES: usize = 16;

// The types of messages.
const ERROR: u16 = 2;
const DONE: u16 = 3;
const NEW_LINK: u16 = 16;
const GET_LINK: u16 = 18;
const NEW_ADDRESS: u16 = 20;
const GET_ADDRESS: u16 = 22;
const GET_ROUTE: u16 = 26;

const HAS_SEVERAL_PARTS: u16 = 2;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;

// The attributes and the flags of an address.
const ADDRESS: u16 = 1;
const IS_PERMANENT: u8 = 0x80;
const SCOPE_OF_HOST: u8 = 254;

/// Returns the datagrams that answer `request` of the socket with the number `port`.
pub(super) fn answer(request: &[u8], port: u16, address: u32) -> Vec<Vec<u8>> {
    let Some((header, body)) = request.split_first_chunk::<HEADER_BYTES>() else {
        return Vec::new();
    };

    let wrap = |kind: u16, flags: u16, body: Vec<u8>| {
        let size = (HEADER_BYTES + body.len()) as u32;
        let sequence_number = &header[8..12];
        let parts: [&[u8]; 6] = [
            &size.to_le_bytes(),
            &kind.to_le_bytes(),
            &flags.to_le_bytes(),
            sequence_number,
            &u32::from(port).to_le_bytes(),
            &body,
        ];
        parts.concat()
    };

    let wants = |own| body.first().is_none_or(|family| [0, own].contains(family));
    let interfaces = list_interfaces(address);
    let list = |kind, parts: Vec<Vec<u8>>| {
        let messages = parts
            .into_iter()
            .flat_map(|part| wrap(kind, HAS_SEVERAL_PARTS, part));
        Vec::from_iter(Some(Vec::from_iter(messages)).filter(|bytes| !bytes.is_empty()))
    };

    let mut datagrams = match u16::from_le_bytes([header[4], header[5]]) {
        GET_LINK => list(NEW_LINK, interfaces.iter().map(describe_link).collect()),
        GET_ADDRESS => {
            let of_ipv4 = interfaces
                .iter()
                .filter(|_| wants(AF_INET))
                .map(describe_address);
            let of_ipv6 = wants(AF_INET6).then(|| describe_ipv6_address(&interfaces[0]));
            list(NEW_ADDRESS, of_ipv4.chain(of_ipv6).collect())
        }
        GET_ROUTE => Vec::new(),
        _ => {
            let error = -i32::from(Errno::OPNOTSUPP.0);
            return vec![wrap(ERROR, 0, [&error.to_le_bytes()[..], header].concat())];
        }
    };

    datagrams.push(wrap(DONE, HAS_SEVERAL_PARTS, vec![0; 4]));
    datagrams
}

/// `struct ifinfomsg`, and its attributes.
fn describe_link(interface: &Interface) -> Vec<u8> {
    const HARDWARE_ADDRESS: u16 = 1;
    const NAME: u16 = 3;
    const MAX_PACKET: u16 = 4;

    let parts: [&[u8]; 8] = [
        &[0; 2],
        &interface.kind.to_le_bytes(),
        &interface.index.to_le_bytes(),
        &interface.flags.to_le_bytes(),
        &[0; 4],
        &encode_attribute(NAME, &[interface.name.as_bytes(), &[0]].concat()),
        &encode_attribute(MAX_PACKET, &interface.max_packet_bytes.to_le_bytes()),
        &encode_attribute(HARDWARE_ADDRESS, &interface.hardware_address),
    ];
    parts.concat()
}

/// `struct ifaddrmsg`, and its attributes.
fn describe_address(interface: &Interface) -> Vec<u8> {
    const LOCAL_ADDRESS: u16 = 2;
    const LABEL: u16 = 3;

    let scope = if interface.name == "lo" {
        SCOPE_OF_HOST
    } else {
        0
    };
    let parts: [&[u8]; 5] = [
        &[AF_INET, interface.prefix_bits, IS_PERMANENT, scope],
        &interface.index.to_le_bytes(),
        &encode_attribute(ADDRESS, &interface.address.to_be_bytes()),
        &encode_attribute(LOCAL_ADDRESS, &interface.address.to_be_bytes()),
        &encode_attribute(LABEL, &[interface.name.as_bytes(), &[0]].concat()),
    ];
    parts.concat()
}

fn describe_ipv6_address(loopback: &Interface) -> Vec<u8> {
    let parts: [&[u8]; 3] = [
        &[AF_INET6, 128, IS_PERMANENT, SCOPE_OF_HOST],
        &loopback.index.to_le_bytes(),
        &encode_attribute(ADDRESS, &Ipv6Addr::LOCALHOST.octets()),
    ];
    parts.concat()
}

fn encode_attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let size = 4 + value.len() as u16;

    let mut bytes = [&size.to_le_bytes(), &kind.to_le_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}
