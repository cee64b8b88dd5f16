//! Unix sockets. The kernel has them, but must never wait, and must show no real id or path.
//!
//! A node of Maelstrom can also create real sockets of other families, which must reach nothing.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;

use super::{Direction, Outgoing, read_family};
use crate::denials::{deny, refuse_call};
use crate::descriptors::{Kind, check_access};
use crate::folders::{self, Change};
use crate::kernel::{self, Errno, Received, Result};
use crate::model::clock::{MICROSECOND, MILLISECOND, join_time};
use crate::model::paths::Anchor;
use crate::model::random::hash_bytes;
use crate::model::scheduler::Interest;
use crate::paths::Place;
use crate::pointer::Buffers;
use crate::state::{Process, with};
use crate::wire::linux::{
    AF_INET, AF_INET6, AF_UNIX, AF_UNSPEC, AT_FDCWD, MSG_DONTWAIT, MSG_NOSIGNAL, MSG_PEEK,
    MSG_WAITALL, O_NONBLOCK, OptionName, SCM_CREDENTIALS, SCM_RIGHTS, SO_ACCEPTCONN, SO_PEERCRED,
    SO_RCVTIMEO, SO_SNDTIMEO, SO_TYPE, SOCK_STREAM, SOL_SOCKET,
};
use crate::wire::{USER, requests};
use crate::{groups, host, readiness, threads};

/// In the order of `Direction`.
const TIMEOUTS: [OptionName; 2] = [SO_RCVTIMEO, SO_SNDTIMEO];

/// `struct cmsghdr` has the size, the level and the type.
const CONTROL_HEADER_BYTES: usize = 16;
/// More than the most descriptors of a message need.
const MAX_CONTROL_BYTES: usize = 4_096;

/// `struct sockaddr_un`
const MAX_ADDRESS_BYTES: usize = 110;
/// All hosts share the real abstract names, so each name begins with a mark of its host.
const MARK_BYTES: usize = 8;

const NO_NETWORK: &str = "nodes talk only through messages on stdin and stdout; the protocol \
                          `servers` runs programs with sockets";

#[derive(Clone, Copy)]
pub(crate) struct LocalSocket {
    pub(super) descriptor: i32,
}

pub(super) fn demand_host(call: &str) {
    if !host::is_simulated() {
        refuse_call(call, NO_NETWORK);
    }
}

impl LocalSocket {
    pub(super) fn bind(self, address: &[u8]) -> Result {
        // Runtimes bind any port to learn whether the machine has a network.
        if matches!(
            (read_family(address)?, address),
            (AF_INET | AF_INET6, [_, _, 0, 0, ..])
        ) {
            return deny(format_args!("`bind`"), Errno::ADDRNOTAVAIL);
        }
        demand_host("bind");

        let bind = |real: &[u8]| kernel::bind(self.descriptor, real);
        let result = match read_name(address)? {
            [] => bind(&mark_name(draw_name().as_bytes())?),
            [0, name @ ..] => bind(&mark_name(name)?),
            path => {
                let place = Place::locate(AT_FDCWD, path)?;
                let result = folders::change(Change::Create, [&place], |[place]| {
                    bind(&encode_path(place))
                });
                result.map_err(|error| {
                    if error == Errno::EXIST {
                        Errno::ADDRINUSE
                    } else {
                        error
                    }
                })
            }
        };

        with(announce_change);
        result
    }

    pub(super) fn connect(self, address: &[u8]) -> Result {
        if !host::is_simulated() {
            return connect_without_network(address);
        }

        let real = locate_peer(address)?;
        let deadline = self.find_deadline(Direction::Output);
        let flags = kernel::get_status_flags(self.descriptor)?;

        // No event says when the queue of a listener has room again.
        loop {
            kernel::set_status_flags(self.descriptor, flags | O_NONBLOCK)?;
            let result = kernel::connect(self.descriptor, &real);
            kernel::set_status_flags(self.descriptor, flags)?;

            with(announce_change);
            if result != Err(Errno::AGAIN) || flags & O_NONBLOCK != 0 || has_passed(deadline) {
                return result;
            }
            threads::sleep_before_retry(MILLISECOND)?;
        }
    }

    /// Returns the new descriptor, and the address of its peer.
    pub(super) fn accept(mut self, flags: usize) -> Result<(i32, Vec<u8>)> {
        demand_host("accept");

        let is_ready = kernel::poll(&mut [Interest::to_read(self.descriptor)]) > 0;
        if !is_ready && self.read_number(SO_ACCEPTCONN) != 0 {
            let deadline = self.find_deadline(Direction::Input);
            self.descriptor = Direction::Input.wait(self.descriptor, 0, deadline)?;
        }

        let descriptor = kernel::accept(self.descriptor, flags)? as i32;
        with(readiness::on_change);
        Ok((descriptor, LocalSocket { descriptor }.read_address(true)?))
    }

    pub(super) fn read_address(self, of_peer: bool) -> Result<Vec<u8>> {
        kernel::read_socket_address(self.descriptor, of_peer).map(hide_address)
    }

    pub(super) fn get_option(self, name: OptionName, limit: usize) -> Result<Vec<u8>> {
        let mut value = kernel::get_option(self.descriptor, name, limit)?;

        if name == SO_PEERCRED {
            hide_credentials(&mut value);
        }
        Ok(value)
    }

    /// As on Linux, an error after the first bytes ends the call with the size so far.
    pub(super) fn send(mut self, outgoing: &Outgoing<'_>) -> Result {
        let Outgoing { bytes, flags, .. } = *outgoing;
        let receiver = match outgoing.receiver {
            [] => Vec::new(),
            address => {
                demand_host("sendto");
                locate_peer(address)?
            }
        };
        let mut control = reveal_control(outgoing.control)?;

        let mut deadline = None;
        let mut sent = 0;
        loop {
            let parts = [&receiver[..], &bytes[sent..], &control];
            let error = match kernel::send_message(
                self.descriptor,
                parts,
                flags | MSG_DONTWAIT | MSG_NOSIGNAL,
            ) {
                Ok(size) => {
                    sent += size;
                    with(|process| finish_send(process, &core::mem::take(&mut control), &receiver));

                    if sent == bytes.len() {
                        return Ok(sent);
                    }
                    None
                }
                Err(Errno::AGAIN) => {
                    let deadline =
                        *deadline.get_or_insert_with(|| self.find_deadline(Direction::Output));
                    self.wait_for_room(flags, deadline).err()
                }
                Err(error) => Some(error),
            };

            if let Some(error) = error {
                return if sent > 0 { Ok(sent) } else { Err(error) };
            }
        }
    }

    pub(super) fn receive(
        mut self,
        buffers: &Buffers<'_>,
        max_control_bytes: usize,
        flags: usize,
    ) -> Result<Received> {
        let needs_all = flags & (MSG_WAITALL | MSG_PEEK) == MSG_WAITALL
            && self.read_number(SO_TYPE) == SOCK_STREAM as u32;
        let max_control_bytes = max_control_bytes.min(MAX_CONTROL_BYTES);

        let mut deadline = None;
        let mut size = 0;
        loop {
            let rest = buffers.skip(size);
            let error = match kernel::receive_message(
                self.descriptor,
                &rest,
                max_control_bytes,
                flags | MSG_DONTWAIT,
            ) {
                Ok(mut received) => {
                    with(readiness::on_change);
                    size += received.size;

                    if !needs_all
                        || received.size == 0
                        || size == buffers.len()
                        || !received.control.is_empty()
                    {
                        hide_control(&mut received.control, flags & MSG_PEEK == 0)?;
                        let sender = hide_address(received.sender);
                        return Ok(Received {
                            size,
                            sender,
                            ..received
                        });
                    }
                    continue;
                }
                Err(Errno::AGAIN) => {
                    let deadline =
                        *deadline.get_or_insert_with(|| self.find_deadline(Direction::Input));
                    match Direction::Input.wait(self.descriptor, flags, deadline) {
                        Ok(descriptor) => {
                            self.descriptor = descriptor;
                            continue;
                        }
                        Err(error) => error,
                    }
                }
                Err(error) => error,
            };

            return match size {
                0 => Err(error),
                _ => Ok(Received {
                    size,
                    ..Received::default()
                }),
            };
        }
    }

    fn wait_for_room(&mut self, flags: usize, deadline: Option<u64>) -> Result<()> {
        // A socket without a connection is always writable, even if the queue of its receiver is full.
        let seems_ready = kernel::poll(&mut [Interest::to_write(self.descriptor)]) > 0;
        self.descriptor = Direction::Output.wait(self.descriptor, flags, deadline)?;

        match seems_ready {
            true if has_passed(deadline) => Err(Errno::AGAIN),
            true => threads::sleep_before_retry(MILLISECOND),
            false => Ok(()),
        }
    }

    fn find_deadline(self, direction: Direction) -> Option<u64> {
        let value = kernel::get_option(self.descriptor, TIMEOUTS[direction as usize], 16).ok()?;
        let (seconds, micros) = (value.first_chunk()?, value.last_chunk()?);
        let timeout = join_time([*seconds, *micros].map(i64::from_le_bytes), MICROSECOND)?;

        (timeout > 0).then(|| with(|process| process.node.clock.find_deadline_after(timeout)))
    }

    fn read_number(self, name: OptionName) -> u32 {
        read_word(&kernel::get_option(self.descriptor, name, 4).unwrap_or_default())
    }
}

fn announce_change(process: &mut Process) {
    process.begin_sharing();
    readiness::on_change(process);
}

fn has_passed(deadline: Option<u64>) -> bool {
    deadline.is_some_and(|deadline| deadline <= with(|process| process.node.clock.now))
}

/// The C library looks for local services, asks name servers, and connects to the port 0 to sort
/// addresses. It can do without all three.
fn connect_without_network(address: &[u8]) -> Result {
    const DNS_PORT: [u8; 2] = 53u16.to_be_bytes();

    match (read_family(address)?, address[2..].first_chunk().copied()) {
        (AF_UNIX, _) => Err(Errno::NOENT),
        (_, Some([0, 0])) => Err(Errno::NETUNREACH),
        (_, Some(DNS_PORT)) => deny(
            format_args!("to look up the name of a host"),
            Errno::NETUNREACH,
        ),
        _ => refuse_call("connect", NO_NETWORK),
    }
}

/// Returns a path without its zero byte, or an abstract name with the zero byte before it.
fn read_name(address: &[u8]) -> Result<&[u8]> {
    if read_family(address)? != AF_UNIX || address.len() > MAX_ADDRESS_BYTES {
        return Err(Errno::INVAL);
    }

    Ok(match &address[2..] {
        name @ [0, ..] => name,
        path => path.split(|byte| *byte == 0).next().unwrap_or_default(),
    })
}

/// Only the sockets of the host exist.
fn locate_peer(address: &[u8]) -> Result<Vec<u8>> {
    if read_family(address)? == AF_UNSPEC {
        return Ok(address.to_vec());
    }

    match read_name(address)? {
        [] => Err(Errno::INVAL),
        [0, name @ ..] => mark_name(name),
        path => {
            let place = Place::locate(AT_FDCWD, path)?.follow()?;
            let file = place.find_status(0)?.identity();

            folders::ask_if_writable(file, false).map_err(|_| Errno::NOENT)?;
            Ok(encode_path(&place))
        }
    }
}

fn encode_path(place: &Place) -> Vec<u8> {
    [&AF_UNIX.to_le_bytes(), place.path.to_bytes()].concat()
}

/// Linux gives a socket that binds no name five hexadecimal digits.
fn draw_name() -> String {
    format!(
        "{:05x}",
        with(|process| process.node.entropy.below(1 << 20))
    )
}

fn mark_name(name: &[u8]) -> Result<Vec<u8>> {
    let folder = kernel::get_file_status(Anchor::Own.descriptor())?.identity();
    let mark: [u8; MARK_BYTES] = hash_bytes(kernel::view_bytes(&folder)).to_le_bytes();

    let address = [&AF_UNIX.to_le_bytes()[..], &[0], &mark, name].concat();
    if address.len() > MAX_ADDRESS_BYTES {
        return deny(
            format_args!("an abstract name of more than 99 bytes"),
            Errno::INVAL,
        );
    }
    Ok(address)
}

fn hide_address(mut address: Vec<u8>) -> Vec<u8> {
    match address[..] {
        [1, 0, 0, ..] if address.len() >= 3 + MARK_BYTES => drop(address.drain(3..3 + MARK_BYTES)),
        [1, 0, _, ..] => {
            let path = address[2..]
                .split(|byte| *byte == 0)
                .next()
                .unwrap_or_default();
            let path = with(|process| process.hide_real_path(path));
            address.splice(2.., path.into_iter().chain([0]));
        }
        _ => {}
    }

    address
}

fn read_word(bytes: &[u8]) -> u32 {
    bytes.first_chunk().copied().map_or(0, u32::from_le_bytes)
}

/// Returns the type and the place of the data of each control message for sockets in general.
fn list_control_messages(control: &[u8]) -> Vec<(u32, Range<usize>)> {
    let mut messages = Vec::new();
    let mut start = 0;

    while let Some(header) = control.get(start..start + CONTROL_HEADER_BYTES) {
        let size = (read_word(header) as usize).max(CONTROL_HEADER_BYTES);
        if read_word(&header[8..]) == SOL_SOCKET {
            let data = start + CONTROL_HEADER_BYTES..control.len().min(start + size);
            messages.push((read_word(&header[12..]), data));
        }
        start += size.next_multiple_of(8);
    }

    messages
}

fn list_passed_descriptors(control: &[u8]) -> Vec<i32> {
    let mut messages = list_control_messages(control);
    messages.retain(|(kind, _)| *kind == SCM_RIGHTS);

    let words = messages
        .into_iter()
        .flat_map(|(_, data)| control[data].as_chunks::<4>().0);
    words.map(|word| read_word(word).cast_signed()).collect()
}

/// The kernel accepts only the real credentials of the sender.
fn reveal_control(given: &[u8]) -> Result<Vec<u8>> {
    for descriptor in list_passed_descriptors(given) {
        check_access(descriptor)?;
    }

    let mut control = given.to_vec();
    for (kind, data) in list_control_messages(given) {
        if kind == SCM_CREDENTIALS && data.len() == 12 {
            let ids = [
                kernel::get_real_process_id()?,
                kernel::get_real_user()?,
                kernel::get_real_group()?,
            ];
            control[data].copy_from_slice(kernel::view_bytes(&ids.map(|id| id as u32)));
        }
    }
    Ok(control)
}

/// A simulated socket must stay open while it is on its way (`man 7 unix`).
fn finish_send(process: &mut Process, control: &[u8], receiver: &[u8]) {
    for descriptor in list_passed_descriptors(control) {
        process.last_system_file = None;

        if let Ok(Kind::Socket(socket)) = process.find_kind(descriptor)
            && let Ok(status) = kernel::get_file_status(descriptor)
        {
            let inode = status.inode;
            process.announce(requests::PassSocket { socket, inode });
        }
    }

    if !receiver.is_empty() {
        process.begin_sharing();
    }
    readiness::on_change(process);
}

/// `has_arrived` is false if the message stays in the queue.
fn hide_control(control: &mut [u8], has_arrived: bool) -> Result<()> {
    for descriptor in list_passed_descriptors(control) {
        let status = kernel::get_file_status(descriptor)?;
        with(|process| process.recognise(descriptor, &status, has_arrived));
    }

    for (kind, data) in list_control_messages(control) {
        if kind == SCM_CREDENTIALS {
            hide_credentials(&mut control[data]);
        }
    }
    Ok(())
}

/// `struct ucred` has the process, the user and the group. It can be cut short.
fn hide_credentials(credentials: &mut [u8]) {
    let real_id = read_word(credentials);
    if real_id == 0 {
        return;
    }

    let peer = groups::find_real_process(real_id);
    let (user, group) = peer.map_or((USER, USER), |peer| peer.owner);
    let ids = [peer.map_or(0, |peer| peer.id), user, group];
    let known_bytes = if host::is_simulated() { 12 } else { 4 };

    for (byte, hidden) in credentials
        .iter_mut()
        .zip(&kernel::view_bytes(&ids)[..known_bytes])
    {
        *byte = *hidden;
    }
}
