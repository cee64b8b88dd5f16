//! `signalfd`. An event descriptor stands for each, and is readable while one of its signals is pending.

use alloc::vec::Vec;

use crate::descriptors::{Kind, is_blocking};
use crate::kernel::{self, Errno, Result};
use crate::layouts::{SignalInformation, SignalRecord};
use crate::model::scheduler::{Wait, Wakeup};
use crate::model::spin::Poll;
use crate::pointer::Buffers;
use crate::state::{Process, with};
use crate::wire::linux::{O_CLOEXEC, O_NONBLOCK, SI_TIMER, SI_USER, SIGCHLD};
use crate::{readiness, signals, threads};

#[derive(Clone, Copy)]
pub(crate) struct SignalSet {
    pub(crate) signals: u64,
    is_readable: bool,
}

pub(crate) fn signalfd(descriptor: i32, signals: u64, flags: usize) -> Result {
    const NEW: i32 = -1;

    if flags & !(O_NONBLOCK | O_CLOEXEC) != 0 {
        return Err(Errno::INVAL);
    }
    let signals = signals & !signals::UNBLOCKABLE;

    with(|process| {
        if descriptor == NEW {
            let created = kernel::create_event_descriptor(flags)?;
            add(process, created as i32, signals);
            return Ok(created);
        }

        let Kind::Signals(id) = process.find_kind(descriptor)? else {
            return Err(Errno::INVAL);
        };
        if let Some(set) = process.descriptors.signal_sets.get_mut(&id) {
            set.signals = signals;
        }

        follow_pending(process);
        Ok(descriptor as usize)
    })
}

pub(crate) fn read(descriptor: i32, id: u32, buffers: &Buffers<'_>) -> Result {
    let room = buffers.len() / size_of::<SignalRecord>();
    if room == 0 {
        return Err(Errno::INVAL);
    }
    let mut wakeup = Wakeup::Event;

    loop {
        let set = with(|process| process.descriptors.signal_sets.get(&id).copied());
        let set = set.ok_or(Errno::BADF)?.signals;

        let mut bytes = Vec::new();
        let take = || with(|process| signals::take_pending(process, set));
        for information in core::iter::from_fn(take).take(room) {
            bytes.extend_from_slice(kernel::view_bytes(&convert(&information)));
        }

        if !bytes.is_empty() {
            return buffers.scatter(&bytes);
        }
        if !is_blocking(descriptor) {
            threads::count_poll(Poll::Attempt);
            return Err(Errno::AGAIN);
        }
        if wakeup == Wakeup::Signal {
            return Err(Errno::RESTART);
        }
        wakeup = threads::wait(Wait::Signals(set), None);
    }
}

/// Call this function after each change of the pending signals.
pub(crate) fn follow_pending(process: &mut Process) {
    if process.descriptors.signal_sets.is_empty() {
        return;
    }

    let of_threads = process.threads.by_id.values();
    let pending = of_threads.fold(process.pending_signals.to_set(), |all, thread| {
        all | thread.pending_signals.to_set()
    });

    let mut changed = Vec::new();
    for (id, set) in &mut process.descriptors.signal_sets {
        let is_readable = set.signals & pending != 0;
        if core::mem::replace(&mut set.is_readable, is_readable) != is_readable {
            changed.push((*id, is_readable));
        }
    }

    for (id, is_readable) in changed {
        let descriptor = process.descriptors.find_by_kind(Kind::Signals(id));
        let descriptor = descriptor.expect("a set ends with its last descriptor");

        if is_readable {
            let _ = kernel::write(descriptor, &1u64.to_ne_bytes());
            readiness::on_private_change(process);
        } else {
            let _ = kernel::read(descriptor, &mut [0; 8]);
        }
    }
}

/// Returns each descriptor with its signals.
pub(crate) fn list(process: &Process) -> Vec<(i32, u64)> {
    let table = &process.descriptors;
    let describe = |(descriptor, kind)| match kind {
        Kind::Signals(id) => Some((descriptor, table.signal_sets[&id].signals)),
        _ => None,
    };
    table.list_kinds().filter_map(describe).collect()
}

/// After `fork` and `execve`, each descriptor of `list` that is still open follows this process.
pub(crate) fn renew(process: &mut Process, inherited: &[(i32, u64)]) -> Result<()> {
    process.descriptors.signal_sets.clear();
    let mut kept = Vec::new();

    for &(descriptor, signals) in inherited {
        let Ok(closes_at_exec) = kernel::get_descriptor_flags(descriptor) else {
            continue;
        };

        let flags = kernel::get_status_flags(descriptor)? & O_NONBLOCK;
        let new = kernel::create_event_descriptor(flags)? as i32;
        kernel::duplicate(new, descriptor)?;
        kernel::set_descriptor_flags(descriptor, closes_at_exec)?;
        kernel::close(new)?;
        kept.push((descriptor, signals));
    }

    for (descriptor, signals) in kept {
        add(process, descriptor, signals);
    }
    Ok(())
}

fn add(process: &mut Process, descriptor: i32, signals: u64) {
    let id = process.node.take_id();
    let set = SignalSet {
        signals,
        is_readable: false,
    };

    process.descriptors.signal_sets.insert(id, set);
    process.add_descriptor(descriptor, Kind::Signals(id));
    follow_pending(process);
}

fn convert(information: &SignalInformation) -> SignalRecord {
    let mut record = SignalRecord {
        signal: information.signal,
        code: information.code,
        ..SignalRecord::default()
    };

    if information.code == SI_TIMER {
        record.timer = information.sender;
        record.overruns = information.user;
    } else {
        record.sender = information.sender;
        record.user = information.user;
    }

    if information.signal == SIGCHLD && information.code > SI_USER {
        record.status = information.value as i32;
    } else {
        record.number = information.value as i32;
        record.value = information.value;
    }
    record
}
