//! Keeps a simulating thread and its programs on one processor.
//!
//! Only one of them runs at a time. Linux often wakes one on an idle processor, which has cold caches
//! and must first leave its sleep. That costs Python with threads a fifth more time. No run depends on
//! the processor, so each step here may fail.

use std::cell::RefCell;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::rc::{Rc, Weak};

use rustix::process::Pid;
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};

thread_local! {
    static CURRENT: RefCell<Weak<Processor>> = const { RefCell::new(Weak::new()) };
}

/// Dropping the last reference lets the thread move again.
pub(super) struct Processor {
    own: CpuSet,
    permitted: CpuSet,
    /// No other thread and no other atropos can bind the same name. Nothing reads the socket.
    _claim: UnixDatagram,
}

impl Processor {
    /// Returns `None` if other simulations have all processors.
    pub(super) fn claim() -> Option<Rc<Processor>> {
        CURRENT.with_borrow_mut(|current| {
            let processor = current
                .upgrade()
                .or_else(|| Self::claim_free().map(Rc::new))?;
            *current = Rc::downgrade(&processor);
            Some(processor)
        })
    }

    /// Threads and children that `process` starts later inherit the processor.
    pub(super) fn admit(&self, process: Pid) {
        let _ = sched_setaffinity(Some(process), &self.own);
    }

    fn claim_free() -> Option<Processor> {
        let permitted = sched_getaffinity(None).ok()?;
        let others = (0..CpuSet::MAX_CPU).filter(|number| permitted.is_set(*number));

        // The kernel has chosen the current processor with knowledge of all other work.
        let (number, claim) = [sched_getcpu()]
            .into_iter()
            .chain(others)
            .find_map(|number| {
                let name = SocketAddr::from_abstract_name(format!("atropos-processor-{number}"));
                Some((number, UnixDatagram::bind_addr(&name.ok()?).ok()?))
            })?;

        let mut own = CpuSet::new();
        own.set(number);
        sched_setaffinity(None, &own).ok()?;

        Some(Processor {
            own,
            permitted,
            _claim: claim,
        })
    }
}

impl Drop for Processor {
    fn drop(&mut self) {
        let _ = sched_setaffinity(None, &self.permitted);
    }
}

/// Undoes what a child of this thread has inherited, if it also serves other threads.
pub(super) fn release(child: Pid) {
    if let Some(processor) = CURRENT.with_borrow(Weak::upgrade) {
        let _ = sched_setaffinity(Some(child), &processor.permitted);
    }
}
