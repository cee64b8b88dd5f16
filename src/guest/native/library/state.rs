//! What the library knows about its process. Only the thread with the baton may access it.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::arch::asm;
use core::cell::RefCell;
use core::sync::atomic::{AtomicU32, AtomicUsize, Ordering};

use crate::denials::LoggedDenials;
use crate::descriptors::Descriptors;
use crate::kernel;
use crate::layouts::SignalAction;
use crate::link::{self, Link};
use crate::model::clock::Clock;
use crate::model::epoll::SetVersions;
use crate::model::family::{Family, Member};
use crate::model::mappings::Mappings;
use crate::model::random::Random;
use crate::model::scheduler::{Scheduler, ThreadId};
use crate::model::signals::PendingSignals;
use crate::model::timers::Timers;
use crate::processes::BorrowedStack;
use crate::system_files::LastSystemFile;
use crate::threads::Threads;
use crate::wire::calls::numbers;
use crate::wire::{self, Field, Identity, Inode, Settings, Slot, declare_structs};

/// The file of a node has the batons of its processes, the `Node`, and what outlasts `execve`.
const OFFSET_OF_NODE: usize = 4_096;
const OFFSET_OF_LEGACY: usize = OFFSET_OF_NODE + size_of::<Node>();

pub(crate) struct Process {
    pub(crate) id: ThreadId,
    pub(crate) slot: Slot,
    pub(crate) node: Box<Node>,
    pub(crate) link: Link,
    /// The futex on which each process waits until it may run.
    pub(crate) batons: &'static [AtomicU32],
    /// In the first process, the process that has had the baton last.
    pub(crate) last_runner: Slot,
    pub(crate) scheduler: Scheduler,
    pub(crate) threads: Threads,
    pub(crate) descriptors: Descriptors,
    pub(crate) mappings: Mappings,
    pub(crate) timers: Timers,
    /// The offset of the wall clock for which the deadlines are right.
    pub(crate) wall_offset: u64,
    pub(crate) heritage: Heritage,
    /// The real paths of the three folders of `Anchor`, once they are needed.
    pub(crate) real_anchors: Vec<Vec<u8>>,
    /// The replies to `Describe` for the folders that the host cannot change.
    pub(crate) read_only_folders: BTreeMap<Identity, Inode>,
    /// `None` once another process may have a copy.
    pub(crate) last_system_file: Option<LastSystemFile>,
    /// The signals for any thread.
    pub(crate) pending_signals: PendingSignals,
    /// The processor time of all threads.
    pub(crate) busy_time: u64,
    /// Only a child of `posix_spawn` has one.
    pub(crate) borrowed_stack: Option<Box<BorrowedStack>>,
    /// The program's actions for SIGSEGV and SIGCHLD, whose real actions belong to the library.
    pub(crate) fault_action: SignalAction,
    pub(crate) child_action: SignalAction,
}

declare_structs! {
    /// What outlasts both `fork` and `execve`.
    struct Heritage {
        /// The name under which the program sees its working folder.
        working_folder: Vec<u8>,
        /// The soft and the hard limit of each resource.
        limits: Vec<[u64; 2]>,
        niceness: i32,
        /// Bit 0 is the processor 0.
        affinity: u64,
    }

    /// What outlasts `execve`.
    struct Legacy {
        heritage: Heritage,
        /// The messages that wait for room in stdin.
        backlog: Vec<u8>,
        /// The deadline of the alarm or 0, and its interval.
        alarm: [u64; 2],
        ignores_children: bool,
    }
}

/// The part of the state that all processes of a node share. It passes on with the baton.
#[derive(Clone, Copy, Default)]
pub(crate) struct Node {
    pub(crate) settings: Settings,
    pub(crate) clock: Clock,
    /// The random numbers that the program gets.
    pub(crate) entropy: Random,
    pub(crate) family: Family,
    pub(crate) last_id: ThreadId,
    /// The pipes that are stdin, stdout and stderr.
    pub(crate) streams: [Identity; 3],
    /// The real time at which the node got its own folder, in seconds.
    pub(crate) real_start: u64,
    pub(crate) real_user: u32,
    /// The devices of the real `/proc` and `/sys`.
    pub(crate) machine_devices: [u64; 2],
    pub(crate) ended_syncs: u64,
    /// As in `Reply`.
    pub(crate) next_stop: u64,
    pub(crate) logged_denials: LoggedDenials,
    pub(crate) epoll_versions: SetVersions,

    /// True once the empty files exist that stand for those of `/proc` and `/sys`.
    pub(crate) has_system_files: bool,
    pub(crate) has_failed_syncs: bool,
    pub(crate) has_read_input: bool,
    /// True until the program makes progress after a denied call.
    pub(crate) has_denied_call: bool,
    pub(crate) is_asked_to_stop: bool,
    pub(crate) has_sockets: bool,
    pub(crate) has_mappings: bool,
    /// The changes that the other programs of the host know of, since `begin_sharing`.
    pub(crate) announced_changes: Option<u64>,
}

impl Process {
    pub(crate) fn new(mut node: Box<Node>, batons: &'static [AtomicU32]) -> Self {
        let seed = node.entropy.next();
        let slot = node.family.running;
        let id = node.family.members[slot].id;

        Process {
            id,
            slot,
            link: Link::default(),
            batons,
            last_runner: slot,
            scheduler: Scheduler::new(id, seed, node.settings.has_preemption),
            threads: Threads::new(id),
            descriptors: Descriptors::default(),
            mappings: Mappings::default(),
            timers: Timers::default(),
            wall_offset: node.clock.wall_offset,
            heritage: Heritage::default(),
            real_anchors: Vec::new(),
            read_only_folders: BTreeMap::new(),
            last_system_file: None,
            pending_signals: PendingSignals::default(),
            busy_time: 0,
            borrowed_stack: None,
            fault_action: SignalAction::default(),
            child_action: SignalAction::default(),
            node,
        }
    }

    /// From now on, a call can end a wait in another program of the host.
    pub(crate) fn begin_sharing(&mut self) {
        if self.node.settings.is_on_host {
            self.node.announced_changes.get_or_insert(0);
        }
    }

    pub(crate) fn member(&mut self) -> &mut Member {
        &mut self.node.family.members[self.slot]
    }
}

impl Node {
    /// Returns the id of a new thread or process.
    pub(crate) fn take_id(&mut self) -> ThreadId {
        self.last_id += 1;
        self.last_id
    }

    pub(crate) fn save(&self) {
        let address = (&raw const *self).expose_provenance();
        let file = link::NODE_FILE as usize;
        let arguments = [file, address, size_of::<Node>(), OFFSET_OF_NODE];

        // SAFETY: the kernel only reads `self`.
        unsafe { kernel::syscall(numbers::pwrite64, arguments) }.expect("the file is in memory");
    }

    /// The stack of the program can be too small for a copy.
    pub(crate) fn load(&mut self) {
        let address = (&raw mut *self).expose_provenance();
        let file = link::NODE_FILE as usize;
        let arguments = [file, address, size_of::<Node>(), OFFSET_OF_NODE];

        // SAFETY: only `save` writes this part of the file, and a `Node` has no pointers.
        let size = unsafe { kernel::syscall(numbers::pread64, arguments) };
        assert_eq!(size, Ok(size_of::<Node>()), "a process has saved the node");
    }
}

impl Legacy {
    pub(crate) fn save(&self) {
        let saved = kernel::write_at(link::NODE_FILE, &wire::encode(self), OFFSET_OF_LEGACY);
        saved.expect("the file is in memory");
    }

    pub(crate) fn load() -> kernel::Result<Self> {
        let size = kernel::get_file_status(link::NODE_FILE)?.size as usize;
        let mut bytes = alloc::vec![0; size - OFFSET_OF_LEGACY];

        kernel::read_at(link::NODE_FILE, &mut bytes, OFFSET_OF_LEGACY)?;
        wire::decode(&bytes).ok_or(kernel::Errno::INVAL)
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

pub(crate) fn read_thread_pointer() -> usize {
    let pointer;

    // SAFETY: by the ABI of x86-64, the first word of a thread's segment `fs` is its own address.
    unsafe { asm!("mov {}, fs:0", out(reg) pointer, options(nostack, readonly, preserves_flags)) };
    pointer
}
