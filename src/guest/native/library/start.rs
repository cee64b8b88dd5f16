//! Runs before all other code of a program.
//!
//! The first process of a node connects to the simulator, fixes what it has inherited, and executes
//! itself again. From then on, each program starts in the same way, also the last of a wrapper.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ffi::CStr;

use crate::call::Pointer;
use crate::exec::{self, LIBRARY_PATH, PADDING, PRELOAD};
use crate::kernel::{self, Errno, O_NONBLOCK, O_PATH, Result, SignalAction};
use crate::link::{self, Link};
use crate::model::family::FIRST;
use crate::model::paths::Anchor;
use crate::model::random::Random;
use crate::model::turn::{Input, Turn};
use crate::model::wire::{self, Setup};
use crate::state::{self, Node, Process};
use crate::{descriptors, host, memory, paths, readiness, signals, sockets, traps, vdso};

// The entries of the auxiliary vector.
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

/// What the kernel has put on the stack of the process.
struct Startup {
    arguments: Pointer,
    environment: Pointer,
}

unsafe extern "C" fn construct(_: i32, arguments: usize, environment: usize) {
    // SAFETY: the loader of glibc passes `argv` and `envp` to each constructor.
    let [arguments, environment] =
        [arguments, environment].map(|list| unsafe { Pointer::new(list) });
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
        (process.working_folder, process.link.backlog) = state::load_legacy()?;

        if let Some(random) = self.find_auxiliary_value(AT_RANDOM) {
            random.fill(16, |bytes| process.node.entropy.fill(bytes))?;
        }
        if let Some(image) = self.find_auxiliary_value(AT_SYSINFO_EHDR) {
            vdso::redirect_functions(image)?;
        }

        traps::install()?;
        process.link.say(format_args!("hello"));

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
        state::save_legacy(&name_working_folder(&setup)?, &[]);

        if setup.settings.is_on_host {
            sockets::forbid_real_network()?;
        }

        if kernel::disable_address_randomization().is_err() {
            link.say(format_args!(
                "log atropos: this machine forbids `personality`, so addresses differ between runs"
            ));
        }

        let path = self.find_auxiliary_value(AT_EXECFN).ok_or(Errno::NOENT)?;
        let mut environment = self.environment.read_texts()?;
        environment.retain(|variable| !variable.to_bytes().starts_with(PRELOAD));

        let arguments = self.arguments.read_texts()?;
        Err(exec::execute(
            &mut link,
            path.text()?,
            &arguments,
            &environment,
        ))
    }

    /// Returns the value of `LD_PRELOAD`.
    fn remove_padding_of_preload(&self) -> Result<&'static CStr> {
        for variable in self.environment.read_pointers() {
            let Some(value) = variable.text()?.to_bytes().strip_prefix(PRELOAD) else {
                continue;
            };

            let size = value.iter().take_while(|byte| **byte != PADDING).count();
            variable.add(PRELOAD.len() + size).write(0u8)?;
            return variable.add(PRELOAD.len()).text();
        }

        Err(Errno::NOENT)
    }

    /// The auxiliary vector follows the environment, and ends with the key 0.
    fn find_auxiliary_value(&self, wanted: usize) -> Option<Pointer> {
        let mut entry = self
            .environment
            .add(8 * (self.environment.read_pointers().len() + 1));

        loop {
            let [key, value] = entry.read_optional::<[Pointer; 2]>()?;
            match key.address() {
                0 => return None,
                key if key == wanted => return Some(value),
                _ => entry = entry.add(16),
            }
        }
    }
}

/// The values are those that most shells have.
fn fix_inherited_state() {
    const RLIMIT_STACK: usize = 3;
    const RLIMIT_CORE: usize = 4;

    for signal in 1..=signals::MAX_SIGNAL {
        // The actions of SIGKILL and SIGSTOP cannot change.
        let _ = kernel::set_signal_action(signal, SignalAction::default());
    }
    kernel::set_signal_mask(0);

    // With a lower hard limit, runs only differ from those on other machines.
    for (resource, limit) in [
        (RLIMIT_STACK, 8 << 20),
        (RLIMIT_CORE, 0),
        (host::RLIMIT_NOFILE, host::USUAL_OPEN_FILES),
    ] {
        let _ = kernel::set_limit(resource, limit);
    }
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
        (kernel::create_memory_file()?, link::NODE_FILE),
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

/// On a host, a program starts within its own folder.
fn name_working_folder(setup: &Setup) -> Result<Vec<u8>> {
    match setup.settings.is_on_host {
        true => paths::name_working_folder(),
        false => Ok(Anchor::Working.name().to_vec()),
    }
}

/// Reads the first turn. An unchanged program cannot use the records before it.
fn read_node(setup: &Setup, link: &mut Link) -> Result<Node> {
    let mut node = Node {
        settings: setup.settings,
        real_start: kernel::get_file_status(Anchor::Own.descriptor())?.changed(),
        max_open_files: host::USUAL_OPEN_FILES,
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
    node.family.members[FIRST].id = node.last_id;

    for (descriptor, identity) in (0..).zip(&mut node.streams) {
        *identity = kernel::get_file_status(descriptor)?.identity();
    }
    Ok(node)
}
