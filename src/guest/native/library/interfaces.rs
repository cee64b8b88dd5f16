//! The `ioctl`s that describe the interfaces of `wire/interfaces.rs`.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use crate::kernel::{Errno, Result};
use crate::state::with;
use crate::structures::Word;
use crate::wire::interfaces::{Interface, list_interfaces};
use crate::wire::linux::{
    AF_INET, IFNAMSIZ, SIOCGIFADDR, SIOCGIFBRDADDR, SIOCGIFCONF, SIOCGIFFLAGS, SIOCGIFHWADDR,
    SIOCGIFINDEX, SIOCGIFMTU, SIOCGIFNAME, SIOCGIFNETMASK,
};

/// `struct ifreq` has a name and a value.
type Request = [u8; 40];

pub(crate) const COMMANDS: RangeInclusive<u32> = SIOCGIFNAME..=0x89ff;

pub(crate) fn describe(command: u32, argument: Word<'_>) -> Result {
    let interfaces = list_interfaces(with(|process| process.node.settings.address));

    if command == SIOCGIFCONF {
        let (size, buffer) = argument.read_interface_list()?;
        let mut list = Vec::from_iter(
            interfaces
                .iter()
                .map(|one| encode(one, &encode_address(one.address))),
        );

        if !buffer.is_null() {
            list.truncate(buffer.len() / size_of::<Request>());
            buffer.write(list.as_flattened())?;
        }
        return size.write(list.as_flattened().len() as i32);
    }

    let request: Request = argument.pointer().read()?;
    let (name, value) = request.split_at(IFNAMSIZ);
    let is_meant = |one: &&Interface| match command {
        SIOCGIFNAME => value.starts_with(&one.index.to_le_bytes()),
        _ => name.split(|byte| *byte == 0).next() == Some(one.name.as_bytes()),
    };
    let interface = interfaces.iter().find(is_meant).ok_or(Errno::NODEV)?;

    let value = match command {
        SIOCGIFNAME | SIOCGIFINDEX => interface.index.to_le_bytes().into(),
        SIOCGIFFLAGS => interface.flags.to_le_bytes().into(),
        SIOCGIFADDR => encode_address(interface.address),
        SIOCGIFBRDADDR => encode_address(0),
        SIOCGIFNETMASK => encode_address(u32::MAX << (32 - interface.prefix_bits)),
        SIOCGIFMTU => interface.max_packet_bytes.to_le_bytes().into(),
        SIOCGIFHWADDR => [
            &interface.kind.to_le_bytes()[..],
            &interface.hardware_address,
        ]
        .concat(),
        _ => return Err(Errno::OPNOTSUPP),
    };
    argument.pointer().write(encode(interface, &value))
}

/// Returns the beginning of a `struct sockaddr_in`.
fn encode_address(address: u32) -> Vec<u8> {
    [u32::from(AF_INET).to_le_bytes(), address.to_be_bytes()].concat()
}

fn encode(interface: &Interface, value: &[u8]) -> Request {
    let mut request = [0; 40];
    request[..interface.name.len()].copy_from_slice(interface.name.as_bytes());
    request[IFNAMSIZ..][..value.len()].copy_from_slice(value);
    request
}
