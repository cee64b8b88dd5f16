//! Runs before all other code of a program.
//!
//! The first process of a node connects to the simulator, fixes what it has inherited, and executes
//! itself again. From then on, each program starts in the same way, also the last of a wrapper.

use alloc::boxed::Box;
use core::arch::asm;
use core::ffi::CStr;

use crate::exec::{self, LIBRARY_PATH, PADDING, PRELOAD};
use crate::kernel::{self, AT_FDCWD, Errno, O_NONBLOCK, O_PATH, Result};
use crate::layouts::SignalAction;
use crate::link::{self, Link};
use crate::model::clock::Clock;
use crate::model::family::FIRST;
use crate::model::paths::Anchor;
use crate::model::random::Random;
use crate::model::signals::MAX_SIGNAL;
use crate::model::turn::{Input, Turn};
use crate::pointer::{self, Buffer, Kept, Pointer};
use crate::signals::SIG_IGN;
use crate::state::{self, Heritage, Legacy, Node, Process};
use crate::structures::RobustList;
use crate::wire::{self, Setup};
use crate::{descriptors, limits, memory, paths, readiness, sockets, timers, traps, user, vdso};

// The entries of the auxiliary vector.
/// `AT_UID`, `AT_EUID`, `AT_GID` and `AT_EGID`.
const AT_IDS: [usize; 4] = [11, 12, 13, 14];
const AT_RANDOM: usize = 25;
const AT_EXECFN: usize = 31;
const AT_SYSINFO_EHDR: usize = 33;

/// Above the largest id of Linux, so that an id names no real process.
const MIN_PROCESS_ID: u64 = 1 << 22;
/// Programs build unique values from their id.
const PROCESS_IDS: u64 = 1 << 24;

/// The flag `initfirst` of the linker puts it before the constructors of all other libraries.
#[used]
#[unsafe(link_section = ".init_array")]
static CONSTRUCTOR: unsafe extern "C" fn(i32, usize, usize) = construct;

/// The addresses of `argv` and `envp`, which the kernel has put on the stack of the process.
struct Startup {
    arguments: usize,
    environment: usize,
}

/// The loader of glibc passes `argc`, `argv` and `envp` to each constructor.
unsafe extern "C" fn construct(_: i32, arguments: usize, environment: usize) {
    let startup = Startup {
        arguments,
        environment,
    };

    if let Err(Errno(code)) = startup.start() {
        link::refuse(format_args!(
            "cannot start, because a system call of the native runner has failed with the error \
             {code}: it needs Linux 5.11 or later with `/proc`, and no emulator"
        ));
    }
}

impl Startup {
    fn start(&self) -> Result {
        let preload = self.remove_padding_of_preload()?;

        if preload.to_bytes().starts_with(LIBRARY_PATH) {
            self.start_program()
        } else {
            self.start_node(preload)
        }
    }

    fn start_program(&self) -> Result {
        let mut node = Box::<Node>::default();
        node.load();

        let mut process = Process::new(node, kernel::map_shared_words(link::NODE_FILE)?);
        inherit(&mut process, Legacy::load()?);
        adopt_first_thread(&mut process)?;

        if let Some(address) = self.find_auxiliary_value(AT_RANDOM) {
            // SAFETY: the kernel has put 16 bytes there.
            let random = unsafe { Buffer::new(address, 16) };
            random.fill(|bytes| process.node.entropy.fill(bytes))?;
        }
        for key in AT_IDS
            .into_iter()
            .filter(|_| process.node.settings.is_on_host)
        {
            if let Some(entry) = self.find_auxiliary_entry(key) {
                entry.write([key, wire::USER as usize])?;
            }
        }
        if let Some(image) = self.find_auxiliary_value(AT_SYSINFO_EHDR) {
            // SAFETY: the kernel has mapped its vDSO there.
            unsafe { vdso::redirect_functions(image) }?;
        }

        traps::install()?;
        process.link.say(format_args!("hello"));

        let member = *process.member();
        process.introduce(&member);

        // `execve` has closed some descriptors, and removed all mappings.
        sockets::find_inherited_sockets(&mut process);
        if process.node.has_mappings {
            memory::announce_mappings(&mut process);
        }
        readiness::on_change(&mut process);

        state::install(process);
        Ok(0)
    }

    /// Returns only after an error.
    fn start_node(&self, library: &CStr) -> Result {
        fix_inherited_state();
        connect_descriptors(library)?;

        let mut link = Link::default();
        let setup = wire::parse_line(wire::SETUP, &link.read_line()).ok_or(Errno::INVAL)?;
        open_anchors(&setup)?;
        read_node(&setup, &mut link)?.save();
        create_first_legacy(&setup)?.save();

        if setup.settings.is_on_host {
            sockets::forbid_real_network()?;
            user::drop_privileges()?;
        }

        if kernel::disable_address_randomization().is_err() {
            link.say(format_args!(
                "log atropos: this machine forbids `personality`, so addresses differ between runs"
            ));
        }

        let path = self.find_auxiliary_value(AT_EXECFN).ok_or(Errno::NOENT)?;

        // SAFETY: the kernel has put these texts on the stack.
        let (path, arguments, mut environment) = unsafe {
            let [arguments, environment] =
                [self.arguments, self.environment].map(|list| pointer::read_texts(list));
            (pointer::read_text(path)?, arguments?, environment?)
        };
        environment.retain(|variable| !variable.to_bytes().starts_with(PRELOAD));

        Err(exec::execute(&mut link, path, &arguments, &environment))
    }

    /// Returns the value of `LD_PRELOAD`.
    fn remove_padding_of_preload(&self) -> Result<&'static CStr> {
        // SAFETY: the environment lasts as long as the process, and the new end lies within its text.
        unsafe {
            for variable in pointer::read_until_null(self.environment) {
                let Some(value) = pointer::read_text(variable)?
                    .to_bytes()
                    .strip_prefix(PRELOAD)
                else {
                    continue;
                };

                let start = variable + PRELOAD.len();
                let size = value.iter().take_while(|byte| **byte != PADDING).count();
                Pointer::<u8>::new(start + size).write(0)?;
                return pointer::read_text(start);
            }
        }

        Err(Errno::NOENT)
    }

    fn find_auxiliary_value(&self, wanted: usize) -> Option<usize> {
        let [_, value] = self.find_auxiliary_entry(wanted)?.read().ok()?;
        Some(value)
    }

    fn find_auxiliary_entry(&self, wanted: usize) -> Option<Pointer<'_, [usize; 2]>> {
        // SAFETY: the auxiliary vector follows the environment, and ends with the key 0.
        unsafe {
            let variables = pointer::read_until_null(self.environment).len();
            let first = self.environment + (variables + 1) * size_of::<usize>();

            let addresses = (first..).step_by(size_of::<[usize; 2]>());
            let entries = addresses.map(|address| Pointer::<[usize; 2]>::new(address));
            let find_key = |entry: &Pointer<'_, [usize; 2]>| entry.read().map_or(0, |[key, _]| key);

            let mut entries = entries.take_while(|entry| find_key(entry) != 0);
            entries.find(|entry| find_key(entry) == wanted)
        }
    }
}

fn inherit(process: &mut Process, legacy: Legacy) {
    process.heritage = legacy.heritage;
    process.link.backlog = legacy.backlog;
    timers::restore_alarm(process, legacy.alarm);

    if legacy.ignores_children {
        process.child_action.handler = SIG_IGN;
    }

    // The parent of `vfork` goes on, and `execve` has ended the threads that waited.
    process.member().holds_parent = false;
    for spare in link::SPARES.chain([link::LAST_SYSTEM_FILE]) {
        process.free_spare(spare);
    }
}

/// The C library has set up its first thread before the library could trap a call, with real values.
fn adopt_first_thread(process: &mut Process) -> Result<()> {
    /// The place of `tid` in `struct pthread` of glibc.
    const OFFSET_OF_ID: usize = 0x2d0;

    // SAFETY: the thread pointer is the address of this structure, which outlives the thread.
    let id = unsafe { Kept::<u32>::new(state::read_thread_pointer() + OFFSET_OF_ID) };
    if id.read()? as usize == kernel::get_real_thread_id()? {
        id.write(process.id)?;
        process.running_thread().end_marker = Some(id);
    }

    // SAFETY: the C library has registered this list for the thread.
    process.running_thread().robust_list = unsafe { RobustList::new(kernel::get_robust_list()) };

    // Programs write stale bytes of their stack to files. The canary begins with a zero byte.
    let canary = process.node.entropy.next() << 8;
    let pointer_guard = process.node.entropy.next();

    // SAFETY: only the loader has frames below this one. They check no canary, and it has mangled no
    // pointer that it still needs.
    unsafe {
        asm!("mov fs:0x28, {}", "mov fs:0x30, {}", in(reg) canary, in(reg) pointer_guard, options(nostack))
    };
    Ok(())
}

/// The values are those that most shells have.
fn fix_inherited_state() {
    for signal in 1..=MAX_SIGNAL {
        // The actions of SIGKILL and SIGSTOP cannot change.
        let _ = kernel::set_signal_action(signal, SignalAction::default());
    }
    kernel::set_signal_mask(0);
    kernel::set_creation_mask(0o022).expect("the call cannot fail");
    limits::set_first_real_limits();
}

/// Moves the simulator's pipes out of the way, and gives the program pipes of its own.
fn connect_descriptors(library: &CStr) -> Result {
    // Without its descriptor, the link cannot report this error.
    if kernel::duplicate(0, *link::RESERVED.end()).is_err() {
        kernel::write(
            1,
            b"refused needs 1,024 open files: raise the limit with `ulimit -n`\n",
        )?;
        kernel::exit_process(0);
    }

    kernel::duplicate(0, link::FROM_SIMULATOR)?;
    kernel::duplicate(1, link::TO_SIMULATOR)?;
    descriptors::close_unreserved(3, u32::MAX, 0)?;

    let [stdin, stdin_writer] = kernel::create_pipe()?;
    let [stdout_reader, stdout] = kernel::create_pipe()?;
    let moves = [
        (stdin, 0),
        (stdout, 1),
        (stdin_writer, link::STDIN_WRITER),
        (stdout_reader, link::STDOUT_READER),
        (kernel::create_memory_file(false)?, link::NODE_FILE),
        (
            kernel::create_event_descriptor(0)? as i32,
            link::RETURN_OF_BATON,
        ),
        (kernel::open(library, 0)?, link::LIBRARY_FILE),
    ];
    for (from, to) in moves {
        kernel::duplicate(from, to)?;
        kernel::close(from)?;
    }

    // If the program closed its stdin, a message would otherwise cause a SIGPIPE.
    kernel::duplicate(0, link::STDIN_READER)?;
    kernel::set_status_flags(link::STDIN_WRITER, O_NONBLOCK)
}

fn open_anchors(setup: &Setup) -> Result<()> {
    let folders = [
        (Anchor::Own, &setup.own_folder[..]),
        (Anchor::Program, &setup.program_folder),
        (Anchor::Working, b"."),
    ];

    for (anchor, path) in folders {
        let folder = kernel::open(&paths::terminate(path), O_PATH)?;
        kernel::duplicate(folder, anchor.descriptor())?;
        kernel::close(folder)?;
    }
    Ok(())
}

fn create_first_legacy(setup: &Setup) -> Result<Legacy> {
    // On a host, a program starts within its own folder.
    let working_folder = match setup.settings.is_on_host {
        true => paths::hide_anchors(
            &paths::read_real_working_folder()?,
            &paths::read_real_anchors(),
        ),
        false => Anchor::Working.name().to_vec(),
    };

    let heritage = Heritage {
        working_folder,
        limits: limits::list_first_limits(),
        niceness: 0,
        affinity: limits::list_all_processors(setup.settings.cpus),
    };
    Ok(Legacy {
        heritage,
        ..Legacy::default()
    })
}

/// Reads the first turn. An unchanged program cannot use the records before it.
fn read_node(setup: &Setup, link: &mut Link) -> Result<Node> {
    let find_device =
        |path| kernel::get_status_at(AT_FDCWD, path, 0).map_or(u64::MAX, |one| one.device);

    let mut node = Node {
        settings: setup.settings,
        real_start: kernel::get_file_status(Anchor::Own.descriptor())?.changed[0].cast_unsigned(),
        real_user: kernel::get_real_user()? as u32,
        machine_devices: [c"/proc/self", c"/sys/kernel"].map(find_device),
        clock: Clock::new(setup.settings.monotonic_offset.cast_signed()),
        ..Node::default()
    };

    loop {
        if let Some(turn) = Turn::parse(&link.read_line())
            && let Input::Start { seed } = turn.input
        {
            node.clock.begin_turn(turn.monotonic, turn.wall);
            node.entropy = Random(seed);
            break;
        }
    }

    node.last_id = (MIN_PROCESS_ID + node.entropy.below(PROCESS_IDS)) as u32;

    // As a command of a script, the process leads neither its group nor its session.
    let leader = node.last_id;
    let id = node.take_id();
    let first = &mut node.family.members[FIRST];
    first.id = id;
    first.group = leader;
    first.session = leader;
    first.real_id = kernel::get_real_process_id()? as u32;

    for (descriptor, identity) in (0..).zip(&mut node.streams) {
        *identity = kernel::get_file_status(descriptor)?.identity();
    }
    Ok(node)
}
