//! Waits for descriptors: `poll`, `select`, and the wait within a call that blocks.
//!
//! Pipes, event descriptors and epoll sets are real, and the kernel knows if they are ready. Only the
//! node changes them. So the library asks without waiting, and asks again after each change. The
//! simulator reports the state of each TCP socket.

use alloc::vec::Vec;

use crate::call::Call;
use crate::descriptors::{Descriptors, Kind};
use crate::kernel::{self, Errno, Result};
use crate::layouts::Time;
use crate::model::scheduler::{Interest, Wait, Wakeup};
use crate::model::spin::Poll;
use crate::pointer::{Buffer, Pointer};
use crate::state::{Process, with};
use crate::wire::linux::{POLLERR, POLLHUP, POLLIN, POLLNVAL, POLLOUT, POLLPRI, RLIMIT_NOFILE};
use crate::{signals, threads, time};

/// For each set of `select`, the event that it asks for, and those that it reports.
const SETS: [(u32, u32); 3] = [
    (POLLIN, POLLIN | POLLERR | POLLHUP),
    (POLLOUT, POLLOUT | POLLERR),
    (POLLPRI, POLLPRI),
];

impl Interest {
    pub(crate) fn to_read(descriptor: i32) -> Self {
        Interest::new(descriptor, POLLIN)
    }

    pub(crate) fn to_write(descriptor: i32) -> Self {
        Interest::new(descriptor, POLLOUT)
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
    /// Sets what has occurred, and returns the number of ready descriptors. `changes` counts those of real
    /// descriptors. With `None`, none of these is ready.
    fn poll(&mut self, interests: &mut [Interest], changes: Option<u64>) -> usize {
        // An event loop waits for one epoll set.
        if let [interest] = interests
            && interest.events as u32 == POLLIN
            && let Some(Kind::Epoll(id)) = self.find(interest.descriptor)
        {
            let is_ready = self.epoll_sets[&id].has_events()
                || changes.is_some_and(|changes| self.has_real_events(id, *interest, changes));
            interest.occurred = if is_ready { interest.events } else { 0 };
            return is_ready.into();
        }

        let is_socket = |one: &Interest| matches!(self.find(one.descriptor), Some(Kind::Socket(_)));
        if changes.is_some() && !interests.iter().all(is_socket) {
            kernel::poll(interests);
        }

        for interest in &mut *interests {
            let wanted = interest.events as u32;
            match self.find(interest.descriptor) {
                Some(Kind::Socket(id)) => {
                    interest.occurred =
                        (self.sockets[&id].events & (wanted | POLLERR | POLLHUP)) as i16;
                }
                Some(Kind::Epoll(id)) if self.epoll_sets[&id].has_events() => {
                    interest.occurred |= (wanted & POLLIN) as i16;
                }
                _ => {}
            }
        }

        interests.iter().filter(|one| one.occurred != 0).count()
    }

    /// Only a change gives an event to a real set that has none.
    fn has_real_events(&mut self, id: u64, interest: Interest, changes: u64) -> bool {
        let set = self.epoll_sets.entry(id).or_default();
        if set.quiet_since == Some(changes) {
            return false;
        }

        let has_events = kernel::poll(&mut [interest]) > 0;
        set.quiet_since = (!has_events).then_some(changes);
        has_events
    }
}

impl Process {
    /// Counts what can have made a real descriptor of this process ready.
    pub(crate) fn count_changes(&self) -> u64 {
        self.node.family.changes.descriptors + self.descriptors.private_changes
    }

    fn poll(&mut self, interests: &mut [Interest]) -> usize {
        let changes = self.count_changes();
        self.descriptors.poll(interests, Some(changes))
    }
}

/// Call this function after anything that can make a real descriptor ready.
pub(crate) fn on_change(process: &mut Process) {
    process.node.family.changes.descriptors += 1;
    wake_ready_threads(process);
}

/// No other process has the descriptor.
pub(crate) fn on_private_change(process: &mut Process) {
    process.descriptors.private_changes += 1;
    wake_ready_threads(process);
}

pub(crate) fn wake_ready_threads(process: &mut Process) {
    process.node.family.changes.descriptors += u64::from(process.link.fill_stdin());
    wake_waiters(process, Some(process.count_changes()));
}

/// Only sockets of the network and syncs can have changed.
pub(crate) fn wake_after_news(process: &mut Process) {
    wake_waiters(process, None);
}

fn wake_waiters(process: &mut Process, changes: Option<u64>) {
    process.scheduler.wake(usize::MAX, |wait| match wait {
        Wait::Descriptors(interests) => process.descriptors.poll(interests, changes) > 0,
        Wait::Sync(sync) => *sync <= process.node.family.ended_syncs,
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
        match (with(|process| process.poll(interests)), wakeup) {
            (0, Wakeup::Event) => {}
            (0, Wakeup::Signal) => return Err(Errno::INTR),
            (count, _) => return Ok(count),
        }

        wakeup = threads::wait(Wait::Descriptors(interests.to_vec()), deadline);
    }
}

/// Waits within a call on one descriptor, and returns the descriptor that its file has afterwards: another
/// thread can close the first one. Fails with `EAGAIN` if the call must not wait, or not any longer.
pub(crate) fn wait_for_descriptor(
    mut interest: Interest,
    may_wait: bool,
    deadline: Option<u64>,
) -> Result<i32> {
    let mut wakeup = Wakeup::Event;

    loop {
        match (with(|process| process.poll(&mut [interest])), wakeup) {
            (1.., _) => return Ok(interest.descriptor),
            _ if !may_wait => {
                threads::count_poll(Poll::Attempt);
                return Err(Errno::AGAIN);
            }
            (_, Wakeup::Event) => {}
            (_, Wakeup::Timeout) => return Err(Errno::AGAIN),
            (_, Wakeup::Signal) if deadline.is_none() => return Err(Errno::RESTART),
            (_, Wakeup::Signal) => return Err(Errno::INTR),
        }

        with(|process| process.running_thread().awaited = Some(interest.descriptor));
        wakeup = threads::wait(Wait::Descriptors([interest].into()), deadline);

        let awaited = with(|process| process.running_thread().awaited);
        interest.descriptor = awaited.expect("only the end of the call releases the descriptor");
    }
}

pub(crate) fn poll(list: Buffer<'_, Interest>, deadline: Option<u64>) -> Result {
    if list.len() as u64 > with(|process| process.heritage.limits[RLIMIT_NOFILE][0]) {
        return Err(Errno::INVAL);
    }

    let mut interests = list.to_vec()?;
    let count = wait_until_ready(&mut interests, deadline)?;

    list.write(&interests)?;
    Ok(count)
}

pub(crate) fn ppoll(
    list: Buffer<'_, Interest>,
    timeout: Pointer<'_, Time>,
    mask: Pointer<'_, u64>,
) -> Result {
    let deadline = time::read_timeout(timeout, 1)?;
    signals::block_during_call(mask.read_optional());

    let result = poll(list, deadline);
    time::write_remaining_time(timeout, deadline, 1);
    result
}

/// The fraction of `timeout` counts in `unit`. A null pointer is an empty set.
pub(crate) fn select(
    (size, sets): &(usize, [Buffer<'_>; 3]),
    timeout: Pointer<'_, Time>,
    unit: u64,
    mask: Option<u64>,
) -> Result {
    let deadline = time::read_timeout(timeout, unit)?;
    signals::block_during_call(mask);

    let mut interests = Vec::new();
    for (set, (events, _)) in sets.iter().zip(SETS) {
        let bits = set.read().unwrap_or_default();
        let is_member = |one: &usize| {
            bits.get(one / 8)
                .is_some_and(|byte| byte & 1 << (one % 8) != 0)
        };
        interests.extend(
            (0..*size)
                .filter(is_member)
                .map(|one| Interest::new(one as i32, events)),
        );
    }

    let waited = wait_for_selection(&mut interests, deadline);
    time::write_remaining_time(timeout, deadline, unit);
    waited?;

    interests.retain(is_selected);
    for (set, (events, _)) in sets.iter().zip(SETS) {
        let _ = set.fill(|bits| {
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
    SETS.iter().any(|(asked, reported)| {
        interest.events as u32 == *asked && interest.occurred as u32 & reported != 0
    })
}
