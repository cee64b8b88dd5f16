//! The calls of `epoll`. A real set has the real descriptors, and `model/epoll.rs` the simulated sockets.

use alloc::vec::Vec;

use crate::call::Call;
use crate::descriptors::Kind;
use crate::kernel::{self, Errno, Result};
use crate::model::epoll::{EpollSet, Event};
use crate::model::scheduler::Interest;
use crate::pointer::{Buffer, Pointer};
use crate::readiness::{forward_change, wait_for_descriptor, wake_after_news};
use crate::state::with;
use crate::wire::linux::EPOLL_CTL_DEL;
use crate::{link, signals};

pub(crate) fn create(call: &Call) -> Result {
    let descriptor = call.forward()?;

    with(|process| {
        let id = process.node.epoll_versions.take_number();

        process
            .descriptors
            .epoll_sets
            .insert(id, EpollSet::default());
        process.add_descriptor(descriptor as i32, Kind::Epoll(id));
    });
    Ok(descriptor)
}

pub(crate) fn control(
    call: &Call,
    set: i32,
    operation: i32,
    descriptor: i32,
    event: Pointer<'_, Event>,
) -> Result {
    let [set, member] = [set, descriptor].map(|one| with(|process| process.find_kind(one)));

    match (set?, member?) {
        (Kind::Epoll(set), Kind::Socket(socket)) => {
            let wanted = match operation {
                EPOLL_CTL_DEL => Event::default(),
                _ => event.read()?,
            };
            let state = with(|process| process.descriptors.sockets[&socket]);

            change_set(set, |set| {
                set.control(operation, (descriptor, &state), wanted)
            })
        }
        (_, Kind::Socket(_)) => Err(Errno::INVAL),
        (_, Kind::Epoll(inner)) => {
            forward_change(call)?;
            change_set(inner, |set| {
                set.is_nested = operation != EPOLL_CTL_DEL;
                Ok(())
            })
        }
        _ => forward_change(call),
    }
}

fn change_set(id: u64, change: impl FnOnce(&mut EpollSet) -> Result<()>) -> Result {
    with(|process| {
        let set = process.descriptors.epoll_sets.entry(id).or_default();
        change(set)?;
        process.node.epoll_versions.add_change(id, set);

        if set.is_nested && !set.is_empty() {
            link::refuse(format_args!(
                "puts an epoll set with sockets into another one, which atropos cannot simulate: \
                 select another event loop"
            ));
        }

        wake_after_news(process);
        Ok(0)
    })
}

/// An epoll set is readable if it has an event.
pub(crate) fn wait(
    descriptor: i32,
    events: Buffer<'_, Event>,
    deadline: Option<u64>,
    mask: Option<u64>,
) -> Result {
    signals::block_during_call(mask);

    let kind = with(|process| process.find_kind(descriptor))?;
    if events.len() == 0 {
        return Err(Errno::INVAL);
    }

    if let Kind::Epoll(id) = kind {
        refuse_outdated_set(id);
    }

    // Only the kernel can tell a wrong descriptor from a set that has outlasted `execve`.
    if !matches!(kind, Kind::Epoll(_))
        && let count @ 1.. = kernel::take_events(descriptor, events)?
    {
        return Ok(count);
    }

    let descriptor = match wait_for_descriptor(Interest::to_read(descriptor), true, deadline) {
        Err(Errno::AGAIN) => return Ok(0),
        Err(_) => return Err(Errno::INTR),
        Ok(descriptor) => descriptor,
    };
    let Kind::Epoll(id) = kind else {
        return kernel::take_events(descriptor, events);
    };

    refuse_outdated_set(id);

    let (is_starved, is_quiet) = with(|process| {
        let changes = process.count_changes();
        let set = process.descriptors.epoll_sets.entry(id).or_default();
        (set.is_starved, set.quiet_since == Some(changes))
    });

    let take_real = |room: Buffer<'_, Event>| match room.len() {
        1.. if !is_quiet => kernel::take_events(descriptor, room),
        _ => Ok(0),
    };
    let take_simulated = |room: Buffer<'_, Event>| room.write(&take_socket_events(id, room.len()));

    let [first, second]: [Take<'_>; 2] = match is_starved {
        true => [&take_simulated, &take_real],
        false => [&take_real, &take_simulated],
    };

    let count = first(events)?;
    Ok(count + second(events.skip(count))?)
}

/// On Linux, the processes share one set.
fn refuse_outdated_set(id: u64) {
    let is_outdated = with(|process| {
        let set = process.descriptors.epoll_sets.get(&id);
        set.is_some_and(|set| process.node.epoll_versions.is_outdated(id, set))
    });

    if is_outdated {
        link::refuse(format_args!(
            "waits on an epoll set whose sockets another process has changed since `fork`, which \
             atropos cannot simulate: give each process its own set"
        ));
    }
}

/// Fills a buffer with events, and returns their number.
type Take<'a> = &'a dyn Fn(Buffer<'_, Event>) -> Result;

fn take_socket_events(id: u64, limit: usize) -> Vec<Event> {
    with(|process| {
        let table = &mut process.descriptors;
        let set = table.epoll_sets.entry(id).or_default();

        set.is_starved = limit == 0;
        set.take_events(&table.sockets, limit)
    })
}
