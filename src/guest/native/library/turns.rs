//! Passes the baton between the processes of a node, and between the node and the simulator.
//!
//! A process that waits gives the baton to the next one that is due. If none is, it ends the turn, and
//! takes the next one. The baton of a process that ends goes to the first one, which outlasts all others.

use core::sync::atomic::Ordering;

use crate::kernel::Errno;
use crate::layouts::Time;
use crate::model::family::{FIRST, INIT};
use crate::model::scheduler::{Interest, Wait};
use crate::model::turn::{Input, Turn, format_stdin};
use crate::state::Process;
use crate::wire::linux::SI_USER;
use crate::wire::{self, Signal, Slot, requests};
use crate::{children, futex, go, hooks, kernel, link, readiness, signals, timers};

const MUST_WAIT: u32 = 0;
const MAY_RUN: u32 = 1;
/// The first process may run once the holder of the baton has ended.
const MUST_AWAIT_END: u32 = 2;

/// In real time. A process can end without a word, as when the loader misses one of its libraries.
const TIME_BETWEEN_CHECKS: Time = [0, 100_000_000];

/// No thread of this process can run. Returns when something has happened.
pub(crate) fn wait_for_work(process: &mut Process) {
    let slack = go::prepare_wait(process);
    let deadlines = [
        process.scheduler.find_next_deadline(slack),
        process.timers.find_next_deadline(),
    ];
    let deadline = deadlines.into_iter().flatten().min();

    let has_buffered_bytes = hooks::has_buffered_stdout();
    process.link.output.report_buffer(has_buffered_bytes);

    pass_baton(process, deadline);
}

/// Lets another process of the node run, if one is due. The running thread stays ready.
pub(crate) fn let_relative_run(process: &mut Process) {
    let node = &process.node;
    if node.family.find_due(process.slot, node.clock.now).is_some() {
        pass_baton(process, Some(0));
    }
}

/// The process must not touch its node afterwards.
pub(crate) fn leave(process: &mut Process) {
    if process.slot != FIRST {
        wake(process, FIRST, MUST_AWAIT_END);
    }
}

/// The process needs the baton again at `deadline`, or after a change.
fn pass_baton(process: &mut Process, deadline: Option<u64>) {
    let before = process.node.family.changes;
    publish_waits(process, deadline);

    let node = &process.node;
    match node.family.find_due(process.slot, node.clock.now) {
        Some(slot) => hand_over(process, slot),
        None if node.family.members[process.slot].signals != 0 => {}
        // Only the first process keeps the messages that do not fit into stdin.
        None if node.settings.has_input && process.slot != FIRST => hand_over(process, FIRST),
        None => take_next_turn(process),
    }

    let after = process.node.family.changes;
    if after.descriptors != before.descriptors {
        readiness::wake_ready_threads(process);
        process
            .scheduler
            .wake(usize::MAX, |wait| *wait == Wait::Child);
    } else {
        readiness::wake_after_news(process);
    }
    if after.futexes != before.futexes {
        futex::wake_changed(process);
    }
    catch_up(process);
}

/// Tells the other processes when this one is due.
fn publish_waits(process: &mut Process, deadline: Option<u64>) {
    let family = &mut process.node.family;
    let changes = family.changes;

    let member = &mut family.members[process.slot];
    member.deadline = deadline;
    member.seen_descriptors = (!process.link.backlog.is_empty()).then_some(changes.descriptors);
    member.seen_futexes = None;
    member.awaited_sync = None;

    for wait in process.scheduler.list_waits() {
        match *wait {
            Wait::Descriptors(_) | Wait::Child => {
                member.seen_descriptors = Some(changes.descriptors);
            }
            Wait::Futex {
                is_shared: true, ..
            } => member.seen_futexes = Some(changes.futexes),
            Wait::Sync(sync) => {
                member.awaited_sync = Some(member.awaited_sync.map_or(sync, |own| own.min(sync)));
            }
            _ => {}
        }
    }
}

/// Reacts to what has happened while this process did not run.
pub(crate) fn catch_up(process: &mut Process) {
    let now = process.node.clock.now;
    let wall_offset = process.node.clock.wall_offset;

    let step = wall_offset.wrapping_sub(process.wall_offset).cast_signed();
    process.wall_offset = wall_offset;
    process.scheduler.follow_wall_clock(step);
    process.timers.follow_wall_clock(step);

    process.scheduler.begin_turn(now);
    timers::expire_timers(process);

    if process.member().has_news {
        process.announce(requests::Refresh {});
    }

    signals::receive(process);
    children::forget_ignored_children(process);
}

fn hand_over(process: &mut Process, slot: Slot) {
    process.link.flush();
    process.link.previews.clear();

    let family = &mut process.node.family;
    family.running = slot;
    let real_id = family.members[slot].real_id;
    process.batons.holder.store(real_id, Ordering::Release);

    wake(process, slot, MAY_RUN);
    wait_for_baton(process, process.slot);
}

fn wake(process: &Process, slot: Slot, order: u32) {
    let word = &process.batons.words[slot];
    word.store(order, Ordering::Release);
    kernel::wake_futex(word);
}

pub(crate) fn wait_for_baton(process: &mut Process, slot: Slot) {
    let batons = process.batons;
    let word = &batons.words[slot];
    let timeout = (slot == FIRST).then_some(&TIME_BETWEEN_CHECKS);

    loop {
        let order = word.swap(MUST_WAIT, Ordering::Acquire);
        if order == MAY_RUN {
            return;
        }

        let is_ending = order == MUST_AWAIT_END;
        if !is_ending && kernel::wait_on_futex(word, MUST_WAIT, timeout) != Err(Errno::TIMEDOUT) {
            continue;
        }

        let holder = batons.holder.load(Ordering::Acquire);
        if has_ended(holder, is_ending) && batons.holder.load(Ordering::Acquire) == holder {
            word.store(MUST_WAIT, Ordering::Relaxed);
            return take_over(process, holder);
        }
    }
}

/// A process that has ended has also closed its files.
fn has_ended(real_id: u32, waits: bool) -> bool {
    let descriptor = match kernel::open_process(real_id as usize) {
        Ok(descriptor) => descriptor as i32,
        Err(Errno::SRCH | Errno::NOENT | Errno::INVAL) => return true,
        Err(_) if !waits => return false,
        Err(_) => link::refuse(format_args!(
            "has several processes, but cannot watch them with `pidfd_open`: close some files"
        )),
    };

    let mut end = [Interest::to_read(descriptor)];
    if waits {
        kernel::wait_for_any(&mut end);
    } else {
        kernel::poll(&mut end);
    }

    let _ = kernel::close(descriptor);
    end[0].occurred != 0
}

/// The holder of the baton has ended.
fn take_over(process: &mut Process, real_id: u32) {
    let family = &mut process.node.family;
    let slot = core::mem::replace(&mut family.running, FIRST);
    family.end(slot);

    // It may have been killed before it could take the baton.
    process.batons.words[slot].store(MUST_WAIT, Ordering::Relaxed);
    process.announce(requests::EndProcess {
        process: slot,
        real_id,
    });
}

fn take_next_turn(process: &mut Process) {
    let changes = process.node.family.changes;
    if process
        .node
        .announced_changes
        .is_some_and(|known| known != changes)
    {
        process.give_notice(requests::WakeHost {});
    }

    if core::mem::replace(&mut process.node.taker_of_turns, process.slot) != process.slot {
        process.give_notice(requests::TakeTurns {});
    }

    let deadline = process.node.family.find_next_deadline();
    match deadline {
        Some(deadline) => {
            let deadline = process.node.clock.convert_for_simulator(deadline);
            process.link.say(format_args!("idle {deadline}"));
        }
        None => process.link.say(format_args!("idle")),
    }

    process.link.previews.clear();
    process.node.spare_pages = 0;
    process.node.calls.on_end_of_turn(process.node.clock.now);

    let mut line = process.link.read_line();
    if let Some(mut news) = wire::parse_line(wire::REPLY, &line) {
        process.accept_news(&mut news);
        line = process.link.read_line();
    }

    let node = &mut *process.node;
    if let Some(known) = &mut node.announced_changes {
        *known = node.family.changes;
    }

    let turn = Turn::parse(&line).expect("the simulator writes a turn");
    node.clock.begin_turn(turn.monotonic, turn.wall);

    // Each process moves its own deadlines after a step.
    if node.clock.wall_offset != process.wall_offset {
        for member in &mut node.family.members {
            member.deadline = member.deadline.and(Some(0));
        }
    }

    match turn.input {
        Input::Messages(messages) => {
            process.link.backlog.extend(format_stdin(messages));
            node.family.changes.descriptors += 1;
        }
        Input::Signal(number) => {
            const ALL: i32 = -1;

            // Docker asks only the main process to stop, and systemd asks all.
            let (target, sender) = match node.family.members[FIRST] {
                first if node.settings.has_root && first.is_alive() => (first.id.cast_signed(), 0),
                _ => (ALL, INIT),
            };

            let signal = Signal {
                number,
                code: SI_USER,
                sender,
                value: 0,
            };
            node.is_asked_to_stop = true;
            let _ = node.family.send(target, signal);
        }
        Input::Start { .. } | Input::Timer => {}
    }
}
