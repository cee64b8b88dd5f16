//! `poll`, `select` and `epoll`.
//!
//! Pipes, event descriptors and epoll sets are real, and the kernel knows if they are ready. Only the
//! node changes them. So the library asks without waiting, and asks again after each change. The
//! simulator reports the state of each TCP socket.

use alloc::vec::Vec;

use crate::call::Call;
use crate::descriptors::{Descriptors, Kind};
use crate::kernel::{self, Errno, Result};
use crate::model::clock::MICROSECOND;
use crate::model::epoll::{self, Event};
use crate::model::scheduler::{Interest, Wait, Wakeup};
use crate::model::wire::events::{ERROR, HANGUP, IN, OUT};
use crate::state::{Process, with};
use crate::{link, numbers, signals, threads, time};

const POLLPRI: u32 = 0x2;
const POLLNVAL: u32 = 0x20;
/// Linux permits no more open files.
const MAX_DESCRIPTORS: usize = 1 << 20;
/// For each set of `select`, its position, the event that it asks for, and those that it reports.
const SETS: [(usize, u32, u32); 3] = [
    (1, IN, IN | ERROR | HANGUP),
    (2, OUT, OUT | ERROR),
    (3, POLLPRI, POLLPRI),
];

impl Interest {
    pub(crate) fn to_read(descriptor: i32) -> Self {
        Interest::new(descriptor, IN)
    }

    pub(crate) fn to_write(descriptor: i32) -> Self {
        Interest::new(descriptor, OUT)
    }

    fn new(descriptor: i32, events: u32) -> Self {
        Interest {
            descriptor,
            events: events as i16,
            occurred: 0,
        }
    }
}

impl Descriptors {
    /// Sets what has occurred, and returns the number of ready descriptors.
    pub(crate) fn poll(&self, interests: &mut [Interest]) -> usize {
        if self.sockets.is_empty() {
            return kernel::poll(interests);
        }

        // An event loop waits for one epoll set, to which the kernel could add nothing.
        if let [interest] = interests
            && interest.events as u32 == IN
            && let Some(Kind::Epoll(id)) = self.find(interest.descriptor)
            && self.epoll_sets[&id].has_events(&self.sockets)
        {
            interest.occurred = interest.events;
            return 1;
        }

        let is_socket = |one: &Interest| matches!(self.find(one.descriptor), Some(Kind::Socket(_)));
        if !interests.iter().all(is_socket) {
            kernel::poll(interests);
        }

        for interest in &mut *interests {
            let wanted = interest.events as u32;
            match self.find(interest.descriptor) {
                Some(Kind::Socket(id)) => {
                    interest.occurred =
                        (self.sockets[&id].events & (wanted | ERROR | HANGUP)) as i16;
                }
                Some(Kind::Epoll(id)) if self.epoll_sets[&id].has_events(&self.sockets) => {
                    interest.occurred |= (wanted & IN) as i16;
                }
                _ => {}
            }
        }

        interests.iter().filter(|one| one.occurred != 0).count()
    }
}

/// Call this function after anything that can make a real descriptor ready.
pub(crate) fn on_change(process: &mut Process) {
    process.node.family.changes += 1;
    wake_ready_threads(process);
}

pub(crate) fn wake_ready_threads(process: &mut Process) {
    process.node.family.changes += u64::from(process.link.fill_stdin());

    process.scheduler.wake(usize::MAX, |wait| match wait {
        Wait::Descriptors(interests) => process.descriptors.poll(interests) > 0,
        Wait::Sync(sync) => *sync <= process.node.ended_syncs,
        _ => false,
    });
}

/// Forwards a call that can make a descriptor ready.
pub(crate) fn forward_change(call: &Call) -> Result {
    let result = call.forward();
    with(on_change);
    result
}

/// Returns the number of ready descriptors, or 0 at the deadline. Fails after a signal.
pub(crate) fn wait_until_ready(interests: &mut [Interest], deadline: Option<u64>) -> Result {
    let mut wakeup = Wakeup::Event;

    // Another thread can take what has woken this one.
    loop {
        match (with(|process| process.descriptors.poll(interests)), wakeup) {
            (0, Wakeup::Event) => {}
            (0, Wakeup::Signal) => return Err(Errno::INTR),
            (count, _) => return Ok(count),
        }

        wakeup = threads::wait(Wait::Descriptors(interests.to_vec()), deadline);
    }
}

pub(crate) fn poll(call: &Call) -> Result {
    poll_until(call, time::convert_milliseconds(call.int(2)))
}

pub(crate) fn ppoll(call: &Call) -> Result {
    let deadline = time::read_timeout(call.pointer(2), 1)?;
    signals::block_during_call(call.pointer(3));

    let result = poll_until(call, deadline);
    time::write_remaining_time(call.pointer(2), deadline, 1);
    result
}

fn poll_until(call: &Call, deadline: Option<u64>) -> Result {
    let list = call.pointer(0);
    let mut interests = list.read_list(check_count(call.int(1))?)?;
    let count = wait_until_ready(&mut interests, deadline)?;

    for (index, interest) in interests.into_iter().enumerate() {
        list.add(index * size_of::<Interest>()).write(interest)?;
    }
    Ok(count)
}

/// Also serves `pselect6`, whose last argument points to the address of a signal mask.
pub(crate) fn select(call: &Call) -> Result {
    let is_pselect = call.number() == numbers::PSELECT6;
    let unit = if is_pselect { 1 } else { MICROSECOND };
    let deadline = time::read_timeout(call.pointer(4), unit)?;

    if is_pselect && let Some(mask) = call.pointer(5).read_optional() {
        signals::block_during_call(mask);
    }

    let size = check_count(call.int(0))?;
    let mut interests = read_descriptor_sets(call, size);
    let waited = wait_for_selection(&mut interests, deadline);
    time::write_remaining_time(call.pointer(4), deadline, unit);
    waited?;

    interests.retain(is_selected);
    for (index, events, _) in SETS {
        // A null pointer is an empty set.
        let _ = call.pointer(index).fill(size.div_ceil(8), |bits| {
            bits.fill(0);
            for interest in interests.iter().filter(|one| one.events as u32 == events) {
                bits[interest.descriptor as usize / 8] |= 1 << (interest.descriptor % 8);
            }
        });
    }
    Ok(interests.len())
}

fn wait_for_selection(interests: &mut Vec<Interest>, deadline: Option<u64>) -> Result<()> {
    while wait_until_ready(interests, deadline)? > 0 {
        if interests
            .iter()
            .any(|one| one.occurred as u32 & POLLNVAL != 0)
        {
            return Err(Errno::BADF);
        }
        if interests.iter().any(is_selected) {
            break;
        }

        // `select` ignores some hangups, which would end each further wait at once.
        interests.retain(|one| one.occurred == 0);
    }

    Ok(())
}

fn is_selected(interest: &Interest) -> bool {
    SETS.iter().any(|(_, asked, reported)| {
        interest.events as u32 == *asked && interest.occurred as u32 & reported != 0
    })
}

fn read_descriptor_sets(call: &Call, size: usize) -> Vec<Interest> {
    let mut interests = Vec::new();

    for (index, events, _) in SETS {
        let Ok(bits) = call.pointer(index).bytes(size.div_ceil(8)) else {
            continue;
        };

        for descriptor in 0..size {
            if bits
                .get(descriptor / 8)
                .is_some_and(|byte| byte & 1 << (descriptor % 8) != 0)
            {
                interests.push(Interest::new(descriptor as i32, events));
            }
        }
    }

    interests
}

/// Serves both forms.
pub(crate) fn epoll_create(call: &Call) -> Result {
    let descriptor = call.forward()?;

    with(|process| process.descriptors.insert_epoll_set(descriptor as i32));
    Ok(descriptor)
}

/// `epoll_ctl(set, operation, descriptor, event)`
pub(crate) fn epoll_ctl(call: &Call) -> Result {
    let (operation, descriptor) = (call.int(1), call.int(2));
    let [set, member] = [call.int(0), descriptor].map(|one| with(|process| process.find_kind(one)));

    match (set?, member?) {
        (Kind::Epoll(set), Kind::Socket(socket)) => {
            let wanted = match operation {
                epoll::DELETE => Event::default(),
                _ => call.pointer(3).read()?,
            };
            change_set(set, |set| {
                set.control(operation, (descriptor, socket), wanted)
            })
        }
        (_, Kind::Socket(_)) => Err(Errno::INVAL),
        (_, Kind::Epoll(inner)) => {
            forward_change(call)?;
            change_set(inner, |set| {
                set.is_nested = operation != epoll::DELETE;
                Ok(())
            })
        }
        _ => forward_change(call),
    }
}

fn change_set(id: u64, change: impl FnOnce(&mut epoll::EpollSet) -> Result<()>) -> Result {
    with(|process| {
        let set = process.descriptors.epoll_sets.entry(id).or_default();
        change(set)?;

        if set.is_nested && !set.is_empty() {
            link::refuse(format_args!(
                "puts an epoll set with sockets into another one, which atropos cannot simulate: \
                 select another event loop"
            ));
        }

        wake_ready_threads(process);
        Ok(0)
    })
}

/// Serves all three forms. An epoll set is readable if it has an event.
pub(crate) fn epoll_wait(call: &Call) -> Result {
    let deadline = match call.number() {
        numbers::EPOLL_PWAIT2 => time::read_timeout(call.pointer(3), 1)?,
        _ => time::convert_milliseconds(call.int(3)),
    };
    if call.number() != numbers::EPOLL_WAIT {
        signals::block_during_call(call.pointer(4));
    }

    let descriptor = call.int(0);
    let kind = with(|process| process.find_kind(descriptor))?;
    if call.int(2) <= 0 {
        return Err(Errno::INVAL);
    }

    // Only the kernel can tell a wrong descriptor from a set that has outlasted `execve`.
    if !matches!(kind, Kind::Epoll(_))
        && let count @ 1.. = append_real_events(call, 0)?
    {
        return Ok(count);
    }

    if wait_until_ready(&mut [Interest::to_read(descriptor)], deadline)? == 0 {
        return Ok(0);
    }

    if with(|process| process.descriptors.has_starved_sockets(descriptor)) {
        append_real_events(call, append_socket_events(call, 0)?)
    } else {
        append_socket_events(call, append_real_events(call, 0)?)
    }
}

/// The buffer of `epoll_wait` has `count` events. Returns their new number.
fn append_real_events(call: &Call, count: usize) -> Result {
    let room = call.int(2) as usize - count;
    if room == 0 {
        return Ok(count);
    }

    let rest = call.pointer(1).add(count * size_of::<Event>());
    let attempt = call.with_number(numbers::EPOLL_WAIT).with(3, 0);
    Ok(count + attempt.with(1, rest.address()).with(2, room).forward()?)
}

fn append_socket_events(call: &Call, mut count: usize) -> Result {
    let room = call.int(2) as usize - count;

    for event in with(|process| process.descriptors.take_socket_events(call.int(0), room)) {
        call.pointer(1)
            .add(count * size_of::<Event>())
            .write(event)?;
        count += 1;
    }
    Ok(count)
}

fn check_count(count: i32) -> Result {
    let count = usize::try_from(count).ok();
    count
        .filter(|count| *count <= MAX_DESCRIPTORS)
        .ok_or(Errno::INVAL)
}
