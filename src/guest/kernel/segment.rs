//! The messages of TCP and UDP, and the addresses of hosts.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;
use std::rc::Rc;

use super::options::Options;
use crate::base::{Address, ClientId, NodeId};
use crate::guest::masks::mask_excerpt;
use crate::guest::wire::linux::IPV6_V6ONLY;
use crate::guest::wire::{Errno, SocketAddress, ipv6};

const HEADER_BYTES: usize = 52;
const DATAGRAM_HEADER_BYTES: usize = 28;
/// `ip_local_port_range`
pub(super) const FREE_PORTS: RangeInclusive<u16> = 32_768..=60_999;
/// A trace shows this many bytes of a segment.
const MAX_SHOWN_BYTES: usize = 240;

#[derive(Clone, Hash)]
pub(crate) struct Segment {
    pub(super) from: SocketAddress,
    pub(super) to: SocketAddress,
    /// Does the work of the first sequence numbers: it tells connections with equal ports apart.
    pub(super) connection: u64,
    pub(super) body: Body,
}

#[derive(Clone, Hash)]
pub(super) enum Body {
    Syn {
        window_end: u64,
    },
    /// All later segments name `connection`, so that an old duplicate opens nothing.
    SynAck {
        window_end: u64,
        connection: u64,
    },
    Stream(Stream),
    Reset,
    Datagram(Rc<[u8]>),
    /// The message of ICMP that answers a datagram for a closed port.
    Unreachable(Quote),
}

/// The start of the datagram that a message of ICMP answers.
#[derive(Clone)]
pub(super) struct Quote(pub(super) Rc<[u8]>);

/// The digest has these bytes from the datagram.
impl Hash for Quote {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// Offsets count the bytes of one direction from 0. The end of the stream takes one offset.
#[derive(Clone, Hash)]
pub(super) struct Stream {
    pub(super) offset: u64,
    pub(super) bytes: Rc<[u8]>,
    pub(super) is_last: bool,
    /// Asks for an acknowledgement, for keepalive or behind a closed window.
    pub(super) is_probe: bool,

    pub(super) acknowledged: u64,
    pub(super) window_end: u64,
    /// The sender has received bytes behind a gap.
    pub(super) has_gap: bool,
}

/// The node n0 is 10.1.0.1, and the client c0 is 10.2.0.1. Servers such as MongoDB take each address
/// of loopback for their own.
pub(crate) fn find_ip_address(host: Address) -> Ipv4Addr {
    let network = if host.as_node().is_some() { 1 } else { 2 };
    Ipv4Addr::from_bits(Ipv4Addr::new(10, network, 0, 1).to_bits() + host.index() as u32)
}

/// The host need not exist.
pub(crate) fn find_host(address: Ipv4Addr) -> Option<Address> {
    let index = (address.to_bits() & 0xffff).checked_sub(1)?;

    match Ipv4Addr::from(resolve_alias(address.to_bits())).octets() {
        [10, 1, ..] => Some(NodeId(index).into()),
        [10, 2, ..] => Some(ClientId(index).into()),
        _ => None,
    }
}

/// Scenarios may also write the address of a host with 127 as its first number.
fn resolve_alias(host: u32) -> u32 {
    match host.to_be_bytes() {
        [127, network @ (1 | 2), high, low] => u32::from_be_bytes([10, network, high, low]),
        _ => host,
    }
}

/// Each host has its own 127.0.0.0/16 and `::1`.
pub(super) fn is_loopback(host: u32) -> bool {
    host >> 16 == 0x7f00 || host == ipv6::LOOPBACK
}

/// Returns the address that a socket with `options` gets if it binds `wanted` on the host `own`.
pub(super) fn choose_local_host(own: u32, wanted: u32, options: &Options) -> Result<u32, Errno> {
    let is_only_ipv6 = options.is_on(IPV6_V6ONLY);
    let wanted = resolve_alias(wanted);

    match wanted {
        ipv6::ANY if is_only_ipv6 => Ok(ipv6::ANY),
        ipv6::ANY => Ok(ipv6::ANY_OF_BOTH),
        ipv6::LOOPBACK => Ok(wanted),
        _ if ![0, own].contains(&wanted) && !is_loopback(wanted) => Err(Errno::ADDRNOTAVAIL),
        _ if is_only_ipv6 => Err(Errno::INVAL),
        _ => Ok(wanted),
    }
}

/// Returns the address that a socket binds if its program names none.
pub(super) fn find_wildcard(options: &Options) -> SocketAddress {
    let host = if options.is_ipv6() { ipv6::ANY } else { 0 };
    SocketAddress { host, port: 0 }
}

pub(super) fn is_wildcard(host: u32) -> bool {
    [0, ipv6::ANY, ipv6::ANY_OF_BOTH].contains(&host)
}

/// True if a socket with the address `bound` gets what is sent to `target`.
pub(super) fn covers(bound: SocketAddress, target: SocketAddress) -> bool {
    let is_ipv6 = [ipv6::LOOPBACK, ipv6::ANY].contains(&target.host);

    bound.port == target.port
        && match bound.host {
            0 => !is_ipv6,
            ipv6::ANY => is_ipv6,
            ipv6::ANY_OF_BOTH => true,
            host => host == target.host,
        }
}

/// Returns the address that `remote` means, and the host from which `own` reaches it.
pub(super) fn find_route(
    own: u32,
    mut remote: SocketAddress,
) -> Result<(SocketAddress, u32), Errno> {
    let localhost = Ipv4Addr::LOCALHOST.to_bits();
    if [ipv6::LOOPBACK, ipv6::ANY].contains(&remote.host) {
        remote.host = ipv6::LOOPBACK;
        return Ok((remote, ipv6::LOOPBACK));
    }
    if remote.host == 0 {
        remote.host = localhost;
    }

    remote.host = resolve_alias(remote.host);

    match remote.host.to_be_bytes() {
        [127, 0, ..] => Ok((remote, localhost)),
        [10 | 127, ..] => Ok((remote, own)),
        _ => Err(Errno::NETUNREACH),
    }
}

/// Returns a text such as `n1:6379`.
pub(super) fn name_address(address: SocketAddress) -> String {
    let SocketAddress { host, port } = address;

    match find_host(host.into()) {
        Some(name) => format!("{name}:{port}"),
        None if host == ipv6::LOOPBACK => format!("[::1]:{port}"),
        None if host != 0 && is_wildcard(host) => format!("[::]:{port}"),
        None => format!("{}:{port}", Ipv4Addr::from(host)),
    }
}

impl Segment {
    pub(crate) const KINDS: &[&str] = &[
        "syn",
        "syn-ack",
        "data",
        "ack",
        "probe",
        "fin",
        "reset",
        "datagram",
        "unreachable",
    ];

    /// `None` for an address that no host can have.
    pub(crate) fn find_receiver(&self) -> Option<Address> {
        find_host(self.to.host.into())
    }

    /// Returns the port of the sender if that accepts a connection.
    pub(crate) fn find_accepting_port(&self) -> Option<u16> {
        matches!(self.body, Body::SynAck { .. }).then_some(self.from.port)
    }

    /// The result is the same for both directions.
    pub(crate) fn combine_ports(&self) -> u32 {
        let (one, other) = (u32::from(self.from.port), u32::from(self.to.port));
        (one.max(other) << 16) | one.min(other)
    }

    pub(crate) fn count_bytes(&self) -> u32 {
        match &self.body {
            Body::Stream(stream) => (HEADER_BYTES + stream.bytes.len()) as u32,
            Body::Datagram(bytes) => (DATAGRAM_HEADER_BYTES + bytes.len()) as u32,
            _ => HEADER_BYTES as u32,
        }
    }

    pub(crate) fn has_data(&self) -> bool {
        match &self.body {
            Body::Stream(stream) => !stream.bytes.is_empty(),
            body => matches!(body, Body::Datagram(_)),
        }
    }

    pub(crate) fn name_kind(&self) -> &'static str {
        match &self.body {
            Body::Syn { .. } => "syn",
            Body::SynAck { .. } => "syn-ack",
            Body::Stream(stream) if !stream.bytes.is_empty() => "data",
            Body::Stream(stream) if stream.is_last => "fin",
            Body::Stream(stream) if stream.is_probe => "probe",
            Body::Stream(_) => "ack",
            Body::Reset => "reset",
            Body::Datagram(_) => "datagram",
            Body::Unreachable(_) => "unreachable",
        }
    }

    pub(super) fn create_reset(&self) -> Segment {
        Segment {
            from: self.to,
            to: self.from,
            connection: self.connection,
            body: Body::Reset,
        }
    }
}

impl fmt::Debug for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {}>{}",
            self.name_kind(),
            self.from.port,
            self.to.port
        )?;

        let (bytes, is_last) = match &self.body {
            Body::Stream(stream) if !stream.bytes.is_empty() => (&stream.bytes, stream.is_last),
            Body::Datagram(bytes) => (bytes, false),
            _ => return Ok(()),
        };

        let masked = mask_excerpt(bytes);
        let mut bytes = &masked[..];
        if bytes.len() > MAX_SHOWN_BYTES / 2
            && let Some((first_line, body)) = split_http_message(bytes)
        {
            write!(f, " \"{}\", headers,", first_line.escape_ascii())?;
            bytes = body;
        }

        let shown = &bytes[..bytes.len().min(MAX_SHOWN_BYTES)];
        if is_binary(shown) {
            summarize_binary_data(bytes, f)?;
        } else {
            write!(f, " \"{}\"", shown.escape_ascii())?;
            if shown.len() < bytes.len() {
                write!(f, " and {} more bytes", bytes.len() - shown.len())?;
            }
        }

        if is_last {
            f.write_str(" fin")?;
        }
        Ok(())
    }
}

/// A few escapes, such as those of a header, leave a text readable.
fn is_binary(bytes: &[u8]) -> bool {
    const MAX_ESCAPES: usize = 16;

    let is_escaped = |byte: &&u8| !byte.is_ascii_graphic() && !byte.is_ascii_whitespace();
    bytes.iter().filter(is_escaped).count() > MAX_ESCAPES
}

/// Shows the words in the data, as `strings` does.
fn summarize_binary_data(bytes: &[u8], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    const MIN_WORD_BYTES: usize = 3;

    let pieces = bytes.split(|byte| !byte.is_ascii_graphic() && *byte != b' ');
    let words = Vec::from_iter(pieces.filter(|piece| piece.len() >= MIN_WORD_BYTES));
    let mut text = words.join(&b' ');
    let is_cut = text.len() > MAX_SHOWN_BYTES / 2;
    text.truncate(MAX_SHOWN_BYTES / 2);

    write!(f, " {} binary bytes", bytes.len())?;
    if text.is_empty() {
        return Ok(());
    }
    let rest = if is_cut { "…" } else { "" };
    write!(f, " with \"{}{rest}\"", text.escape_ascii())
}

/// Returns the first line and the body of a message of HTTP/1. Its headers would fill a quotation.
fn split_http_message(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    const END_OF_HEADERS: &[u8] = b"\r\n\r\n";

    let find = |text: &[u8]| bytes.windows(text.len()).position(|one| one == text);

    let first_line = &bytes[..find(b"\r\n").filter(|end| *end <= MAX_SHOWN_BYTES)?];
    let mut words = first_line.split(|byte| *byte == b' ');
    if !words.any(|word| word.starts_with(b"HTTP/1.")) {
        return None;
    }

    let body = &bytes[find(END_OF_HEADERS)? + END_OF_HEADERS.len()..];
    Some((first_line, body))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(text: &str) -> String {
        let address = SocketAddress { host: 0, port: 1 };
        let segment = Segment {
            from: address,
            to: address,
            connection: 0,
            body: Body::Datagram(text.as_bytes().into()),
        };
        format!("{segment:?}").replace("datagram 1>1 ", "")
    }

    #[test]
    fn binary_data_shows_only_its_words() {
        let zeros = "\0".repeat(10);

        let text = describe(&format!("{zeros}insert{zeros}x\x01members"));
        assert_eq!(text, "35 binary bytes with \"insert members\"");
        assert_eq!(describe(&zeros.repeat(2)), "20 binary bytes");
        assert_eq!(describe("Q\0\x09BEGIN"), "\"Q\\x00\\tBEGIN\"");
    }

    #[test]
    fn trace_shows_the_body_of_http_instead_of_its_headers() {
        let headers = "Accept: text/plain\r\n".repeat(20);

        for first_line in ["PUT /x HTTP/1.1", "HTTP/1.0 200 OK"] {
            let text = describe(&format!("{first_line}\r\n{headers}\r\n42"));
            assert_eq!(text, format!("\"{first_line}\", headers, \"42\""));
        }

        let other = describe(&format!("SET\r\n{headers}\r\n42"));
        assert!(other.ends_with(" and 169 more bytes"), "{other}");
    }
}
