//! The network interfaces of a host. The library describes them for `ioctl`, and the simulator for
//! netlink.

use super::alloc::vec::Vec;
use super::linux::{ARPHRD_ETHER, ARPHRD_LOOPBACK, IFF_LOOPBACK, IFF_RUNNING, IFF_UP};

pub(crate) struct Interface {
    pub(crate) index: u32,
    pub(crate) name: &'static str,
    /// `ARPHRD_LOOPBACK` or `ARPHRD_ETHER`.
    pub(crate) kind: u16,
    pub(crate) flags: u32,
    pub(crate) address: u32,
    pub(crate) prefix_bits: u8,
    pub(crate) hardware_address: [u8; 6],
    pub(crate) max_packet_bytes: u32,
}

/// `address` is that of the host, or 0 for a node without a network.
pub(crate) fn list_interfaces(address: u32) -> Vec<Interface> {
    let [a, b, c, d] = address.to_be_bytes();
    let mut interfaces = Vec::from([
        Interface {
            index: 1,
            name: "lo",
            kind: ARPHRD_LOOPBACK,
            flags: IFF_UP | IFF_RUNNING | IFF_LOOPBACK,
            address: 0x7f00_0001,
            prefix_bits: 16,
            hardware_address: [0; 6],
            max_packet_bytes: 65_536,
        },
        Interface {
            index: 2,
            name: "eth0",
            kind: ARPHRD_ETHER,
            flags: IFF_UP | IFF_RUNNING,
            address,
            prefix_bits: 8,
            hardware_address: [2, 0, a, b, c, d],
            max_packet_bytes: 1_500,
        },
    ]);

    interfaces.retain(|interface| interface.address != 0);
    interfaces
}
