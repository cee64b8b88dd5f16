//! The `ioctl`s that list network interfaces. A host seems to have only the loopback interface, whose
//! network has all simulated addresses.

use crate::call::{Call, Pointer};
use crate::kernel::{Errno, Result};

/// `struct ifreq` has a name and a value.
const NAME_BYTES: usize = 16;
const REQUEST_BYTES: usize = 40;
const NAME: &[u8] = b"lo\0";
const ADDRESS: [u8; 8] = [2, 0, 0, 0, 127, 0, 0, 1];

const SIOCGIFNAME: i32 = 0x8910;
const SIOCGIFCONF: i32 = 0x8912;
const SIOCGIFFLAGS: i32 = 0x8913;
const SIOCGIFADDR: i32 = 0x8915;
const SIOCGIFNETMASK: i32 = 0x891b;
const SIOCGIFMTU: i32 = 0x8921;
const SIOCGIFHWADDR: i32 = 0x8927;
const SIOCGIFINDEX: i32 = 0x8933;

pub(crate) fn is_about_interfaces(call: &Call) -> bool {
    (SIOCGIFNAME..=0x89ff).contains(&call.int(1))
}

pub(crate) fn describe(call: &Call) -> Result {
    let argument = call.pointer(2);

    let value: &[u8] = match call.int(1) {
        SIOCGIFCONF => return list(argument),
        SIOCGIFNAME if argument.add(NAME_BYTES).read() == Ok(1) => &[1],
        _ if argument.bytes(NAME.len())? != NAME => return Err(Errno::NODEV),
        // Up, loopback and running.
        SIOCGIFFLAGS => &[0x49],
        SIOCGIFADDR => &ADDRESS,
        SIOCGIFNETMASK => &[2, 0, 0, 0, 255],
        SIOCGIFMTU => &[0, 0, 1],
        // `ARPHRD_LOOPBACK`, without an address.
        SIOCGIFHWADDR => &[4, 3],
        SIOCGIFINDEX => &[1],
        _ => return Err(Errno::OPNOTSUPP),
    };

    argument.write(encode(value))?;
    Ok(0)
}

/// `struct ifconf` has the size and the address of a buffer, which can be null.
fn list(argument: Pointer) -> Result {
    let buffer: Pointer = argument.add(8).read()?;
    let fits = buffer.is_null() || argument.read::<i32>()? >= REQUEST_BYTES as i32;

    if fits {
        buffer.write_optional(encode(&ADDRESS));
    }
    argument.write(if fits { REQUEST_BYTES as i32 } else { 0 })?;
    Ok(0)
}

fn encode(value: &[u8]) -> [u8; REQUEST_BYTES] {
    let mut request = [0; REQUEST_BYTES];
    request[..NAME.len()].copy_from_slice(NAME);
    request[NAME_BYTES..][..value.len()].copy_from_slice(value);
    request
}
