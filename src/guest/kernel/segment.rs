//! The messages of TCP, and the addresses of hosts.

use std::fmt;
use std::net::Ipv4Addr;
use std::rc::Rc;

use super::wire::SocketAddress;
use crate::base::{Address, ClientId, NodeId};

const HEADER_BYTES: usize = 52;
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

/// The node n0 is 127.1.0.1, and the client c0 is 127.2.0.1.
pub(crate) fn find_ip_address(host: Address) -> Ipv4Addr {
    let network = if host.as_node().is_some() { 1 } else { 2 };
    Ipv4Addr::from_bits(Ipv4Addr::new(127, network, 0, 1).to_bits() + host.index() as u32)
}

/// The host need not exist.
pub(crate) fn find_host(address: Ipv4Addr) -> Option<Address> {
    let index = (address.to_bits() & 0xffff).checked_sub(1)?;

    match address.octets() {
        [127, 1, ..] => Some(NodeId(index).into()),
        [127, 2, ..] => Some(ClientId(index).into()),
        _ => None,
    }
}

/// Each host has its own 127.0.0.0/16.
pub(super) fn is_loopback(host: u32) -> bool {
    host >> 16 == 0x7f00
}

/// Returns a text such as `n1:6379`.
pub(super) fn name_address(address: SocketAddress) -> String {
    let SocketAddress { host, port } = address;

    match find_host(host.into()) {
        Some(name) => format!("{name}:{port}"),
        None => format!("{}:{port}", Ipv4Addr::from(host)),
    }
}

impl Segment {
    pub(crate) const KINDS: &[&str] = &["syn", "syn-ack", "data", "ack", "probe", "fin", "reset"];

    /// `None` for an address that no host can have.
    pub(crate) fn find_receiver(&self) -> Option<Address> {
        find_host(self.to.host.into())
    }

    pub(crate) fn count_bytes(&self) -> u32 {
        match &self.body {
            Body::Stream(stream) => (HEADER_BYTES + stream.bytes.len()) as u32,
            _ => HEADER_BYTES as u32,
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

        let Body::Stream(Stream { bytes, is_last, .. }) = &self.body else {
            return Ok(());
        };
        if bytes.is_empty() {
            return Ok(());
        }

        let shown = &bytes[..bytes.len().min(MAX_SHOWN_BYTES)];
        write!(f, " \"{}\"", shown.escape_ascii())?;
        if shown.len() < bytes.len() {
            write!(f, " and {} more bytes", bytes.len() - shown.len())?;
        }
        if *is_last {
            f.write_str(" fin")?;
        }
        Ok(())
    }
}
