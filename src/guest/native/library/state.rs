//! What the library knows about its process. Only the thread with the baton may access it.

use alloc::vec::Vec;
use core::arch::asm;
use core::cell::RefCell;
use core::sync::atomic::{AtomicUsize, Ordering};

use crate::descriptors::Descriptors;
use crate::kernel::{self, SignalAction};
use crate::link::{self, Link};
use crate::model::clock::Clock;
use crate::model::random::Random;
use crate::model::scheduler::{Scheduler, ThreadId};
use crate::model::timers::Timers;
use crate::model::turn::Settings;
use crate::numbers;
use crate::threads::Threads;

pub(crate) struct Process {
    pub(crate) node: Node,
    pub(crate) link: Link,
    pub(crate) scheduler: Scheduler,
    pub(crate) threads: Threads,
    pub(crate) descriptors: Descriptors,
    pub(crate) timers: Timers,
    /// The signals for any thread. Bit 0 is signal 1.
    pub(crate) pending_signals: u64,
    /// The program's action for SIGSEGV, whose real handler belongs to the library.
    pub(crate) fault_action: SignalAction,
    /// The id and the status of each child that the program has not waited for.
    pub(crate) ended_children: Vec<(ThreadId, i32)>,
    /// False in a child that would have to run beside its parent.
    pub(crate) may_take_turns: bool,
}

/// The part of the state that passes to a child and back, and outlasts `execve`.
#[derive(Clone, Copy, Default)]
pub(crate) struct Node {
    pub(crate) settings: Settings,
    pub(crate) clock: Clock,
    /// The monotonic time of the first turn.
    pub(crate) started: u64,
    /// The random numbers that the program gets.
    pub(crate) entropy: Random,
    /// The identities of the pipes that are stdin, stdout and stderr.
    pub(crate) streams: [[u64; 2]; 3],
    pub(crate) has_read_input: bool,
    pub(crate) last_id: ThreadId,
    pub(crate) process_id: ThreadId,
    pub(crate) is_child: bool,
    /// Valid only in the file.
    pub(crate) backlog_size: usize,
}

impl Process {
    pub(crate) fn new((mut node, backlog): (Node, Vec<u8>)) -> Self {
        let seed = node.entropy.next();
        let mut link = Link::default();
        link.backlog = backlog;

        Process {
            node,
            link,
            scheduler: Scheduler::new(node.process_id, seed, node.settings.has_preemption),
            threads: Threads::new(node.process_id),
            descriptors: Descriptors::default(),
            timers: Timers::default(),
            pending_signals: 0,
            fault_action: SignalAction::default(),
            ended_children: Vec::new(),
            may_take_turns: false,
        }
    }
}

impl Node {
    /// Returns the id of a new thread or process.
    pub(crate) fn take_id(&mut self) -> ThreadId {
        self.last_id += 1;
        self.last_id
    }

    /// Writes the node and the messages that wait for room in stdin, for the next process.
    pub(crate) fn save(mut self, backlog: &[u8]) {
        self.backlog_size = backlog.len();
        let address = (&raw const self).expose_provenance();
        let arguments = [link::NODE_FILE as usize, address, size_of::<Node>(), 0];

        // SAFETY: the kernel only reads `self`.
        let saved = unsafe { kernel::syscall(numbers::PWRITE64, arguments) };
        let saved = saved.and_then(|size| kernel::write_at(link::NODE_FILE, backlog, size));
        saved.expect("the file is in memory");
    }

    pub(crate) fn load() -> (Node, Vec<u8>) {
        let mut bytes = [0; size_of::<Node>()];
        let size = kernel::read_at(link::NODE_FILE, &mut bytes, 0);
        assert_eq!(size, Ok(bytes.len()), "a process has saved the node");

        // SAFETY: only `save` writes the file, and a `Node` has no pointers.
        let node: Node = unsafe { core::mem::transmute(bytes) };

        let mut backlog = alloc::vec![0; node.backlog_size];
        kernel::read_at(link::NODE_FILE, &mut backlog, bytes.len()).expect("the file is in memory");
        (node, backlog)
    }
}

struct Guarded(RefCell<Option<Process>>);

// SAFETY: `with` admits only the owner of the baton, whose handover orders the accesses.
unsafe impl Sync for Guarded {}

static PROCESS: Guarded = Guarded(RefCell::new(None));
/// The thread pointer of the thread with the baton, or else one of the two constants.
static OWNER: AtomicUsize = AtomicUsize::new(NOT_STARTED);

const NOT_STARTED: usize = 0;
const IN_HANDOVER: usize = 1;

/// The process must have one thread.
pub(crate) fn install(process: Process) {
    assert!(!is_started());

    PROCESS.0.replace(Some(process));
    take_ownership();
}

pub(crate) fn is_started() -> bool {
    OWNER.load(Ordering::Relaxed) != NOT_STARTED
}

/// Call this function after the thread has received the baton.
pub(crate) fn take_ownership() {
    OWNER.store(read_thread_pointer(), Ordering::Relaxed);
}

/// Call this function before the thread passes the baton on.
pub(crate) fn release_ownership() {
    OWNER.store(IN_HANDOVER, Ordering::Relaxed);
}

/// `access` must not pass the baton on, and must not let a handler of the program run.
pub(crate) fn with<T>(access: impl FnOnce(&mut Process) -> T) -> T {
    if OWNER.load(Ordering::Relaxed) == read_thread_pointer()
        && let Ok(mut process) = PROCESS.0.try_borrow_mut()
        && let Some(process) = process.as_mut()
    {
        return access(process);
    }

    link::refuse_without_baton()
}

fn read_thread_pointer() -> usize {
    let pointer;

    // SAFETY: by the ABI of x86-64, the first word of a thread's segment `fs` is its own address.
    unsafe { asm!("mov {}, fs:0", out(reg) pointer, options(nostack, readonly, preserves_flags)) };
    pointer
}
