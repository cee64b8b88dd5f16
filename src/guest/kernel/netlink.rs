//! Answers the requests of netlink through which programs list the interfaces (`man 7 rtnetlink`).

use std::net::Ipv6Addr;

use crate::guest::wire::Errno;
use crate::guest::wire::interfaces::{Interface, list_interfaces};
use crate::guest::wire::linux::{
    AF_INET, AF_INET6, AF_UNSPEC, IFA_ADDRESS, IFA_F_PERMANENT, IFA_LABEL, IFA_LOCAL, IFLA_ADDRESS,
    IFLA_IFNAME, IFLA_MTU, NLM_F_MULTI, NLMSG_DONE, NLMSG_ERROR, NLMSG_HDRLEN, RT_SCOPE_HOST,
    RT_SCOPE_UNIVERSE, RTM_GETADDR, RTM_GETLINK, RTM_GETROUTE, RTM_NEWADDR, RTM_NEWLINK,
};

/// Returns the datagrams that answer `request` of the socket with the number `port`.
pub(super) fn answer(request: &[u8], port: u16, address: u32) -> Vec<Vec<u8>> {
    let Some((header, body)) = request.split_first_chunk::<NLMSG_HDRLEN>() else {
        return Vec::new();
    };

    let wrap = |kind: u16, flags: u16, body: Vec<u8>| {
        let size = (NLMSG_HDRLEN + body.len()) as u32;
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

    let wants = |own| {
        body.first()
            .is_none_or(|family| [AF_UNSPEC, own].contains(&u16::from(*family)))
    };
    let interfaces = list_interfaces(address);
    let list = |kind, parts: Vec<Vec<u8>>| {
        let messages = parts
            .into_iter()
            .flat_map(|part| wrap(kind, NLM_F_MULTI, part));
        Vec::from_iter(Some(Vec::from_iter(messages)).filter(|bytes| !bytes.is_empty()))
    };

    let mut datagrams = match u16::from_le_bytes([header[4], header[5]]) {
        RTM_GETLINK => list(RTM_NEWLINK, interfaces.iter().map(describe_link).collect()),
        RTM_GETADDR => {
            let of_ipv4 = interfaces
                .iter()
                .filter(|_| wants(AF_INET))
                .map(describe_address);
            let of_ipv6 = wants(AF_INET6).then(|| describe_ipv6_address(&interfaces[0]));
            list(RTM_NEWADDR, of_ipv4.chain(of_ipv6).collect())
        }
        RTM_GETROUTE => Vec::new(),
        _ => {
            let error = -i32::from(Errno::OPNOTSUPP.0);
            let body = [&error.to_le_bytes()[..], header].concat();
            return vec![wrap(NLMSG_ERROR, 0, body)];
        }
    };

    datagrams.push(wrap(NLMSG_DONE, NLM_F_MULTI, vec![0; 4]));
    datagrams
}

/// `struct ifinfomsg`, and its attributes.
fn describe_link(interface: &Interface) -> Vec<u8> {
    let parts: [&[u8]; 8] = [
        &[0; 2],
        &interface.kind.to_le_bytes(),
        &interface.index.to_le_bytes(),
        &interface.flags.to_le_bytes(),
        &[0; 4],
        &encode_attribute(IFLA_IFNAME, &[interface.name.as_bytes(), &[0]].concat()),
        &encode_attribute(IFLA_MTU, &interface.max_packet_bytes.to_le_bytes()),
        &encode_attribute(IFLA_ADDRESS, &interface.hardware_address),
    ];
    parts.concat()
}

/// `struct ifaddrmsg`, and its attributes.
fn describe_address(interface: &Interface) -> Vec<u8> {
    let scope = if interface.name == "lo" {
        RT_SCOPE_HOST
    } else {
        RT_SCOPE_UNIVERSE
    };
    let parts: [&[u8]; 5] = [
        &[AF_INET as u8, interface.prefix_bits, IFA_F_PERMANENT, scope],
        &interface.index.to_le_bytes(),
        &encode_attribute(IFA_ADDRESS, &interface.address.to_be_bytes()),
        &encode_attribute(IFA_LOCAL, &interface.address.to_be_bytes()),
        &encode_attribute(IFA_LABEL, &[interface.name.as_bytes(), &[0]].concat()),
    ];
    parts.concat()
}

fn describe_ipv6_address(loopback: &Interface) -> Vec<u8> {
    let parts: [&[u8]; 3] = [
        &[AF_INET6 as u8, 128, IFA_F_PERMANENT, RT_SCOPE_HOST],
        &loopback.index.to_le_bytes(),
        &encode_attribute(IFA_ADDRESS, &Ipv6Addr::LOCALHOST.octets()),
    ];
    parts.concat()
}

fn encode_attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let size = 4 + value.len() as u16;

    let mut bytes = [&size.to_le_bytes(), &kind.to_le_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}
