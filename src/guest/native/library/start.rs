//! Runs before all other code of a program.
//!
//! The first process of a node is the carrier of `loader`. It connects to the simulator, fixes what it
//! has inherited, and executes the program. So each program starts in the same way.

use alloc::vec::Vec;
use core::arch::asm;
use core::ffi::CStr;

use crate::exec::{self, LIBRARY_PATH, PADDING, PRELOAD};
use crate::kernel::{self, Errno, Result};
use crate::layouts::SignalAction;
use crate::link::{self, Link};
use crate::loader::{START_OF_LOADER, START_OF_PROGRAM};
use crate::model::clock::Clock;
use crate::model::family::{FIRST, INIT};
use crate::model::paths::{Anchor, split_name};
use crate::model::random::Random;
use crate::model::turn::{Input, Turn};
use crate::pointer::{self, Buffer, Kept, Pointer};
use crate::stacks::Stack;
use crate::state::{self, Heritage, Legacy, Node, Process};
use crate::structures::RobustList;
use crate::threads::Thread;
use crate::wire::image::{HIDDEN_LOADER_PREFIX, Image, LOADER_PREFIX, Loader};
use crate::wire::linux::{
    AT_BASE, AT_EGID, AT_ENTRY, AT_EUID, AT_EXECFN, AT_FDCWD, AT_GID, AT_HWCAP2, AT_PHDR, AT_PHNUM,
    AT_RANDOM, AT_SYSINFO_EHDR, AT_UID, HWCAP2_FSGSBASE, O_NONBLOCK, O_PATH, O_RDONLY, SIGRTMAX,
};
use crate::wire::{self, Credentials, Setup, requests};
use crate::{
    context, descriptors, go, hooks, limits, loader, memory, paths, readiness, signal_descriptors,
    sockets, timers, traps, user, vdso,
};

/// Above the largest id of Linux, so that an id names no real process.
const MIN_PROCESS_ID: u64 = 1 << 22;
/// Programs build unique values from their id.
const PROCESS_IDS: u64 = 1 << 24;
/// The loader and the start of the library need less.
const USED_STACK_BYTES: usize = 32 << 10;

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
    if hooks::join_running_copy() {
        return;
    }

    let startup = Startup {
        arguments,
        environment,
    };

    let entry = startup.start().unwrap_or_else(|Errno(code)| {
        link::refuse(format_args!(
            "cannot start, because a system call of the native runner has failed with the error \
             {code}: it needs Linux 5.11 or later with `/proc`, and no emulator"
        ))
    });

    // SAFETY: the frames of `start` have ended. They have left real values, which a program could copy.
    unsafe {
        asm!(
            "lea rdi, [rsp - {bytes}]",
            "rep stosb",
            bytes = const USED_STACK_BYTES,
            in("al") 0u8,
            inout("rcx") USED_STACK_BYTES => _,
            out("rdi") _,
        );
    }

    if let Some(entry) = entry {
        // SAFETY: `start` has mapped the executable, and the arguments follow their number.
        unsafe { loader::enter(entry, arguments - size_of::<usize>()) };
    }
}

impl Startup {
    /// Returns the entry of an executable that the library has mapped.
    #[inline(never)]
    fn start(&self) -> Result<Option<usize>> {
        let preload = self.remove_padding_of_preload()?;

        match preload.to_bytes().starts_with(LIBRARY_PATH) {
            true => self.start_program(),
            false => self.start_node(preload).map(|_| None),
        }
    }

    fn start_program(&self) -> Result<Option<usize>> {
        let abilities = self.find_auxiliary_value(AT_HWCAP2).unwrap_or(0);
        context::prepare(read_thread_pointer(), abilities & HWCAP2_FSGSBASE != 0);

        let stack = Stack::new().ok_or(Errno::NOMEM)?;
        stack.adopt();

        let mut process = Process::new(Node::map()?, Thread::new(stack));
        let mut legacy = Legacy::load()?;
        let has_own_variables = legacy.has_own_variables();
        let image = core::mem::take(&mut legacy.image);
        let loader = legacy.loader.take();
        let high_sockets = core::mem::take(&mut legacy.high_sockets);
        inherit(&mut process, legacy)?;
        adopt_first_thread(&mut process)?;

        let shift = self.prepare_executable(&process, &image)?;
        let entry = match loader {
            Some(loader) => Some(self.prepare_loader(&loader)),
            None => image.is_static.then_some(image.entry as usize + shift),
        };

        if has_own_variables {
            self.remove_last_variable()?;
            self.reveal_variables()?;
        }
        if !image.hooks.is_empty() {
            process.go = Some(go::install_hooks(&image, shift)?);
        }

        if let Some(address) = self.find_auxiliary_value(AT_RANDOM) {
            // SAFETY: the kernel has put 16 bytes there.
            let random = unsafe { Buffer::new(address, 16) };
            random.fill(|bytes| process.node.entropy.fill(bytes))?;
        }
        if process.node.settings.is_on_host {
            self.set_ids(&process.heritage.credentials);
        }
        if let Some(image) = self.find_auxiliary_value(AT_SYSINFO_EHDR) {
            // SAFETY: the kernel has mapped its vDSO there.
            unsafe { vdso::redirect_functions(image) }?;
        }

        traps::install()?;
        process.link.say(format_args!("hello"));

        process.report_libraries();

        process.publish_ids();

        // `execve` has closed some descriptors, and removed all mappings.
        sockets::find_inherited_sockets(&mut process, high_sockets);
        if process.node.has_mappings {
            memory::announce_mappings(&mut process);
        }
        if process.node.has_segments {
            process.request_memory(requests::DetachAll {})?;
        }
        readiness::on_change(&mut process);

        state::install(process);
        Ok(entry)
    }

    /// Returns the distance of the executable's addresses in memory from those in its file.
    fn prepare_executable(&self, process: &Process, image: &Image) -> Result {
        if image.segments.is_empty() {
            let entry = self.find_auxiliary_value(AT_ENTRY).ok_or(Errno::NOENT)?;
            return Ok(entry.wrapping_sub(image.entry as usize));
        }

        let shift = map_file(&process.heritage.carried_file, image, START_OF_PROGRAM);

        // SAFETY: the list has at least the null pointer at its end.
        let name = unsafe { Pointer::new(self.arguments) }.read()?;

        for (key, value) in [
            (AT_PHDR, image.headers as usize + shift),
            (AT_PHNUM, image.header_count as usize),
            (AT_BASE, 0),
            (AT_ENTRY, image.entry as usize + shift),
            (AT_EXECFN, name),
        ] {
            self.set_auxiliary_value(key, value);
        }
        Ok(shift)
    }

    /// Returns its entry.
    fn prepare_loader(&self, Loader { path, image }: &Loader) -> usize {
        let shift = map_file(path, image, START_OF_LOADER);

        self.set_auxiliary_value(AT_BASE, shift);
        image.entry as usize + shift
    }

    fn set_ids(&self, Credentials { users, groups, .. }: &Credentials) {
        for (key, id) in [
            (AT_UID, users.real),
            (AT_EUID, users.effective),
            (AT_GID, groups.real),
            (AT_EGID, groups.effective),
        ] {
            self.set_auxiliary_value(key, id as usize);
        }
    }

    /// Returns only after an error.
    #[inline(never)]
    fn start_node(&self, library: &CStr) -> Result {
        fix_inherited_state();
        connect_descriptors(library)?;

        let mut link = Link::default();
        let setup: Setup = wire::parse_line(wire::SETUP, &link.read_line()).ok_or(Errno::INVAL)?;
        open_anchors(&setup)?;

        let draws = kernel::open(&paths::terminate(&setup.draws_file), O_RDONLY)?;
        kernel::duplicate(draws, link::DRAWS_FILE)?;
        kernel::close(draws)?;

        read_node(&setup, &mut link)?.publish()?;

        if setup.settings.is_on_host {
            sockets::forbid_real_network()?;
            user::drop_privileges(setup.reads_all_files)?;
        }

        if kernel::disable_address_randomization().is_err() {
            link.say(format_args!(
                "log atropos: this machine forbids `personality`, so addresses differ between runs"
            ));
        }

        self.reveal_variables()?;

        // SAFETY: the kernel has put these texts on the stack.
        let [arguments, environment] =
            [self.arguments, self.environment].map(|list| unsafe { pointer::read_texts(list) });
        let (arguments, mut environment) = (arguments?, environment?);
        let own = [PRELOAD, library.to_bytes()].concat();
        environment.retain(|variable| variable.to_bytes() != own);

        let path = paths::terminate(&setup.executable);
        let legacy = create_first_legacy(setup)?;
        let error = exec::execute(&mut link, legacy, &path, &arguments, &environment);

        link::refuse(format_args!(
            "cannot start, because Linux refuses to execute {path:?} with the error {}",
            error.0
        ))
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

    /// Gives the variables of a loader their names again.
    fn reveal_variables(&self) -> Result<()> {
        // SAFETY: both prefixes have one length, so the new one lies within the text.
        unsafe {
            for variable in pointer::read_until_null(self.environment) {
                let text = pointer::read_text(variable)?.to_bytes();
                if text.starts_with(HIDDEN_LOADER_PREFIX.as_bytes()) {
                    Buffer::new(variable, LOADER_PREFIX.len()).write(LOADER_PREFIX.as_bytes())?;
                }
            }
        }
        Ok(())
    }

    /// That is `LD_PRELOAD` of the carrier. The auxiliary vector moves up, to follow the environment.
    fn remove_last_variable(&self) -> Result<()> {
        // SAFETY: the new words take the place of more old ones, which only the carrier has used.
        unsafe {
            let mut words = pointer::read_until_null(self.environment);
            words.pop();
            words.push(0);

            for entry in self.list_auxiliary_entries() {
                words.extend(entry.read()?);
            }
            words.extend([0; 2]);

            Buffer::new(self.environment, words.len()).write(&words)?;
        }
        Ok(())
    }

    fn find_auxiliary_value(&self, wanted: usize) -> Option<usize> {
        let [_, value] = self.find_auxiliary_entry(wanted)?.read().ok()?;
        Some(value)
    }

    fn set_auxiliary_value(&self, key: usize, value: usize) {
        if let Some(entry) = self.find_auxiliary_entry(key) {
            entry.write_optional([key, value]);
        }
    }

    fn find_auxiliary_entry(&self, wanted: usize) -> Option<Pointer<'_, [usize; 2]>> {
        let mut entries = self.list_auxiliary_entries();
        entries.find(|entry| entry.read().is_ok_and(|[key, _]| key == wanted))
    }

    fn list_auxiliary_entries(&self) -> impl Iterator<Item = Pointer<'_, [usize; 2]>> {
        // SAFETY: the auxiliary vector follows the environment, and ends with the key 0.
        unsafe {
            let variables = pointer::read_until_null(self.environment).len();
            let first = self.environment + (variables + 1) * size_of::<usize>();

            let addresses = (first..).step_by(size_of::<[usize; 2]>());
            let entries = addresses.map(|address| Pointer::<[usize; 2]>::new(address));
            entries.take_while(|entry| entry.read().is_ok_and(|[key, _]| key != 0))
        }
    }
}

fn map_file(path: &[u8], image: &Image, place: usize) -> usize {
    let path = paths::terminate(path);

    loader::map_executable(&path, image, place).unwrap_or_else(|Errno(code)| {
        link::refuse(format_args!(
            "cannot map the executable {path:?}, with the error {code}: make it readable"
        ))
    })
}

fn inherit(process: &mut Process, legacy: Legacy) -> Result<()> {
    process.heritage = legacy.heritage;
    process.link.backlog = legacy.backlog;
    timers::restore_alarm(process, legacy.alarm);
    kernel::set_name(&paths::terminate(&legacy.name))?;

    process.ignore_only(legacy.ignored_signals);
    process.running_thread().blocked_signals = legacy.blocked_signals;
    process.pending_signals.0 = legacy.pending_signals;

    // The parent of `vfork` goes on, and `execve` has ended the threads that waited.
    process.member().holds_parent = false;
    for spare in link::SPARES.chain([link::LAST_SYSTEM_FILE]) {
        process.free_spare(spare);
    }

    signal_descriptors::renew(process, &legacy.signal_descriptors)
}

fn read_thread_pointer() -> usize {
    let pointer;

    // SAFETY: by the ABI of x86-64, the first word of a thread's segment `fs` is its own address.
    unsafe { asm!("mov {}, fs:0", out(reg) pointer, options(nostack, readonly, preserves_flags)) };
    pointer
}

/// The C library has set up its first thread before the library could trap a call, with real values.
fn adopt_first_thread(process: &mut Process) -> Result<()> {
    /// The place of `tid` in `struct pthread` of glibc.
    const OFFSET_OF_ID: usize = 0x2d0;

    // SAFETY: the thread pointer is the address of this structure, which outlives the thread.
    let id = unsafe { Kept::<u32>::new(read_thread_pointer() + OFFSET_OF_ID) };
    if id.read()? as usize == kernel::get_real_process_id()? {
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
    for signal in 1..=SIGRTMAX {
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
            kernel::open(c"/proc/self/exe", O_RDONLY)?,
            link::CARRIER_FILE,
        ),
        (kernel::open(library, O_RDONLY)?, link::LIBRARY_FILE),
    ];
    for (from, to) in moves {
        kernel::duplicate(from, to)?;
        kernel::close(from)?;
    }

    // If the program closed its stdin, a message would otherwise cause a SIGPIPE.
    kernel::duplicate(0, link::STDIN_READER)?;
    kernel::set_status_flags(link::STDIN_WRITER, O_NONBLOCK)
}

pub(crate) fn open_anchors(setup: &Setup) -> Result<()> {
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

fn create_first_legacy(setup: Setup) -> Result<Legacy> {
    // On a host, a program starts within its own folder.
    let working_folder = match &setup.root {
        Some(root) => root.working_folder.clone(),
        None if setup.settings.is_on_host => paths::hide_anchors(
            &paths::read_real_working_folder()?,
            &paths::read_real_anchors(),
        ),
        None => Anchor::Working.name().to_vec(),
    };
    let (credentials, mounts) = match setup.root {
        Some(root) => (root.credentials, root.mounts),
        None => (Credentials::of(wire::USER, wire::USER), Vec::new()),
    };

    let heritage = Heritage {
        credentials,
        mounts,
        working_folder,
        limits: limits::list_first_limits(),
        niceness: 0,
        affinity: limits::list_all_processors(setup.settings.cpus),
        carried_file: Vec::new(),
    };
    Ok(Legacy {
        heritage,
        name: split_name(&setup.executable).1.to_vec(),
        image: setup.image,
        loader: setup.loader,
        ..Legacy::default()
    })
}

fn read_node(setup: &Setup, link: &mut Link) -> Result<Node> {
    let find_device =
        |path| kernel::get_status_at(AT_FDCWD, path, 0).map_or(u64::MAX, |one| one.device);

    let mut node = Node {
        real_user: kernel::get_real_user()? as u32,
        machine_devices: [c"/proc/self", c"/sys/kernel"].map(find_device),
        ..Node::default()
    };
    join_host(&mut node, setup, link)?;

    node.last_id = (MIN_PROCESS_ID + node.entropy.below(PROCESS_IDS)) as u32;

    // As a command of a script, the process leads neither its group nor its session.
    let (leader, id) = match &setup.root {
        Some(root) if root.is_init => (INIT, INIT),
        _ => (node.last_id, node.take_id()),
    };
    let first = &mut node.family.members[FIRST];
    first.id = id;
    first.group = leader;
    first.session = leader;

    for (descriptor, identity) in (0..).zip(&mut node.streams) {
        *identity = kernel::get_file_status(descriptor)?.identity();
    }
    Ok(node)
}

/// Reads the first turn. An unchanged program cannot use the records before it.
pub(crate) fn join_host(node: &mut Node, setup: &Setup, link: &mut Link) -> Result<()> {
    let own_folder = kernel::get_file_status(Anchor::Own.descriptor())?;

    node.settings = setup.settings;
    node.real_start = own_folder.changed[0].cast_unsigned();
    node.own_folder = own_folder.identity();
    node.clock = Clock::new(setup.settings.monotonic_offset.cast_signed());
    node.family.members[FIRST].real_id = kernel::get_real_process_id()? as u32;

    loop {
        if let Some(turn) = Turn::parse(&link.read_line())
            && let Input::Start { seed } = turn.input
        {
            node.clock.begin_turn(turn.monotonic, turn.wall);
            node.entropy = Random(seed);
            return Ok(());
        }
    }
}
