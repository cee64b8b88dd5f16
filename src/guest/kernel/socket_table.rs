//! The text of `/proc/net/tcp` and of its relatives, from which `ss` and `netstat` learn the sockets.
//!
//! Source: `Documentation/networking/proc_net_tcp.rst` of Linux.

use std::net::Ipv4Addr;

use crate::guest::wire::{SocketAddress, USER, ipv6};

const HEADING: &str = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   \
                       uid  timeout inode\n";

pub(super) struct Row {
    pub(super) local: SocketAddress,
    pub(super) remote: SocketAddress,
    /// Such as `TCP_LISTEN`.
    pub(super) state: u8,
    /// That of the real socket.
    pub(super) inode: u64,
}

/// `hide` returns the inode that programs see for a real one.
pub(super) fn format_table(
    rows: &[Row],
    is_ipv6: bool,
    mut hide: impl FnMut(u64) -> u64,
) -> String {
    let mut text = HEADING.to_owned();

    for (index, row) in rows.iter().enumerate() {
        let [local, remote] = [row.local, row.remote].map(|one| format_address(one, is_ipv6));
        text += &format!(
            "{index:4}: {local} {remote} {:02X} 00000000:00000000 00:00000000 00000000 {USER:5}        0 {} \
             1 0000000000000000 100 0 0 10 0\n",
            row.state,
            hide(row.inode)
        );
    }
    text
}

/// Linux prints each four bytes of a host as a number of the machine.
fn format_address(address: SocketAddress, is_ipv6: bool) -> String {
    let bytes = match is_ipv6 {
        true => ipv6::expand(address.host).octets().to_vec(),
        false => Ipv4Addr::from(address.host).octets().to_vec(),
    };

    let words = bytes.chunks(4).flat_map(|word| word.iter().rev());
    let host: String = words.map(|byte| format!("{byte:02X}")).collect();
    format!("{host}:{:04X}", address.port)
}
