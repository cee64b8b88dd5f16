//! `execve`, after which the new program must load this library too.

use alloc::ffi::CString;
use alloc::string::String;
use alloc::vec::Vec;
use core::ffi::CStr;

use crate::denials::deny;
use crate::kernel::{self, Errno, Result};
use crate::layouts::FileType;
use crate::link::Link;
use crate::model::paths::{read_interpreter, split_name};
use crate::paths::{self, Place, terminate, translate};
use crate::state::{Legacy, with};
use crate::wire::image::{HIDDEN_LOADER_PREFIX, Image, LOADER_PREFIX, Loader};
use crate::wire::linux::{AT_FDCWD, O_NONBLOCK, SIG_IGN, X_OK};
use crate::wire::{InspectedExecutable, requests};
use crate::{futex, host, signal_descriptors, timers};

pub(crate) const PRELOAD: &[u8] = b"LD_PRELOAD=";
/// The path of [`link::LIBRARY_FILE`].
pub(crate) const LIBRARY_PATH: &[u8] = b"/proc/self/fd/1023";
/// The path of [`link::DRAWS_FILE`].
const DRAWS_PATH: &[u8] = b"/proc/self/fd/1011";
/// The path of [`link::CARRIER_FILE`].
const CARRIER_PATH: &CStr = c"/proc/self/fd/1016";
/// The loader takes this byte for a separator, so it can pad the variable.
pub(crate) const PADDING: u8 = b' ';
const TUNABLES: &[u8] = b"GLIBC_TUNABLES=";
/// With restartable sequences, glibc would read the number of the real processor.
const NO_RSEQ: &[u8] = b"glibc.pthread.rseq=0";
/// The arguments and the environment fill a multiple of this size, so that they move no stack.
const STACK_TOP_BYTES: usize = 16 << 10;

/// The loader reads these lists of paths before the library can translate them.
const LISTS_OF_LOADER: [&[u8]; 2] = [PRELOAD, b"LD_LIBRARY_PATH="];

pub(crate) fn execve(place: &Place, given: &[&CStr], variables: &[&CStr]) -> Result {
    /// Linux follows as many scripts.
    const MAX_SCRIPTS: usize = 5;

    let mut path = place.follow()?.without_folder();
    let mut name = match &place.given {
        Some(given) if place.folder == AT_FDCWD => terminate(given),
        _ => place
            .find_name()
            .map_or(path.clone(), |name| terminate(&name)),
    };
    let short_name = split_name(name.to_bytes()).1.to_vec();
    let mut arguments: Vec<CString> = given.iter().copied().map(CString::from).collect();

    // The kernel would give a script its translated path as its name, and its interpreter can be static.
    for _ in 0..MAX_SCRIPTS {
        let Some(mut words) = find_interpreter(&path) else {
            break;
        };

        // The simulator records each file that runs.
        inspect_executable(&path)?;

        path = locate_interpreter(words[0].to_bytes())?;
        let interpreter = words[0].clone();
        words.push(core::mem::replace(&mut name, interpreter));
        arguments.splice(..arguments.len().min(1), words);
    }
    let image = inspect_executable(&path)?;
    let has_root = host::has_root();
    let loader = has_root
        .then(|| find_loader(&path, &image))
        .transpose()?
        .flatten();

    // The library traps the calls of a loader that it has mapped.
    let variables = variables
        .iter()
        .map(|variable| match image.is_loader || has_root {
            true => CString::from(*variable),
            false => translate_variable(variable),
        });
    let variables = Vec::from_iter(variables);
    let [arguments, environment] =
        [&arguments, &variables].map(|texts| Vec::from_iter(texts.iter().map(CString::as_c_str)));

    with(|process| {
        let own = process.running_thread().pending_signals.0.clone();
        let legacy = Legacy {
            heritage: process.heritage.clone(),
            backlog: process.link.backlog.clone(),
            alarm: timers::save_alarm(process),
            ignored_signals: process.select_signals(|handler| handler == SIG_IGN),
            blocked_signals: process.running_thread().blocked_signals,
            pending_signals: [&own[..], &process.pending_signals.0].concat(),
            signal_descriptors: signal_descriptors::list(process),
            high_sockets: process.descriptors.list_high_sockets(),
            name: short_name,
            image,
            loader,
        };

        process.offer_buffers();
        futex::abandon_all_mutexes(process);
        process.link.close();

        // The loader reads the cycle counter before the library can trap that.
        kernel::set_cycle_counter(true)?;
        let error = execute(&mut process.link, legacy, &path, &arguments, &environment);
        kernel::set_cycle_counter(false)?;

        process.link.say(format_args!("hello"));
        Err(error)
    })
}

fn locate_interpreter(name: &[u8]) -> Result<CString> {
    match host::has_root() {
        true => Ok(Place::locate(AT_FDCWD, name)?.follow()?.path),
        false => Ok(translate(name)),
    }
}

/// Does the work of the real kernel, which executes no file of an image.
fn find_loader(path: &CStr, image: &Image) -> Result<Option<Loader>> {
    if kernel::get_status_at(AT_FDCWD, path, 0)?.kind() != FileType::Regular {
        return Err(Errno::ACCES);
    }
    if image.segments.is_empty() {
        return Err(Errno::NOEXEC);
    }
    if image.is_static {
        return Ok(None);
    }

    let path = locate_interpreter(&image.loader)?;
    let image = inspect_executable(&path)?;
    if !image.is_static {
        return Err(Errno::NOEXEC);
    }

    let path = paths::find_real_path(&path)?;
    Ok(Some(Loader { path, image }))
}

/// A server can often do without a helper that would escape the simulation.
fn inspect_executable(path: &CStr) -> Result<Image> {
    kernel::check_access(AT_FDCWD, path, X_OK, 0)?;

    let path = paths::find_real_path(path)?;
    let InspectedExecutable { refusal, image } =
        with(|process| process.request(requests::InspectExecutable { path }))?;

    // For a node of Maelstrom, the simulator ends the run with this reason.
    if refusal.is_empty() || !host::is_simulated() {
        return Ok(image);
    }

    let why = String::from_utf8_lossy(&refusal);
    deny(
        format_args!("to start another program, but {why}"),
        Errno::PERM,
    )
}

/// Starts a program with this library. Returns only after an error.
pub(crate) fn execute(
    link: &mut Link,
    mut legacy: Legacy,
    mut path: &CStr,
    arguments: &[&CStr],
    given: &[&CStr],
) -> Errno {
    let real_path = match paths::find_real_path(path) {
        Ok(real_path) => real_path,
        Err(error) => return error,
    };

    legacy.heritage.credentials.follow_exec();
    legacy.heritage.carried_file.clear();
    if !legacy.image.segments.is_empty() {
        legacy.heritage.carried_file.clone_from(&real_path);
        path = CARRIER_PATH;
    }
    legacy.save();

    let hidden = legacy
        .has_own_variables()
        .then(|| hide_from_carrier(given, &legacy));
    let mut environment = match &hidden {
        Some(variables) => variables.iter().map(CString::as_c_str).collect(),
        None => given.to_vec(),
    };

    let preloads = take_list(&mut environment, PRELOAD, &[LIBRARY_PATH, DRAWS_PATH]);
    let mut preload = [PRELOAD, LIBRARY_PATH, &preloads].concat();

    // The last value of a tunable counts.
    let others = take_list(&mut environment, TUNABLES, &[NO_RSEQ]);
    let others = others
        .strip_prefix(b":")
        .map_or(Vec::new(), |list| [list, b":"].concat());
    let tunables = CString::new([TUNABLES, &others, NO_RSEQ].concat());
    environment.push(tunables.as_ref().expect("the parts have no zero byte"));

    let texts = arguments.iter().chain(&environment).chain([&path]);
    let size: usize = texts
        .map(|text| text.count_bytes() + 1 + size_of::<usize>())
        .sum();
    preload.resize(
        (size + preload.len()).next_multiple_of(STACK_TOP_BYTES) - size,
        PADDING,
    );

    let preload = CString::new(preload).expect("the parts have no zero byte");
    environment.push(&preload);

    link.say(format_args!("exec {}", String::from_utf8_lossy(&real_path)));
    kernel::execute(path, arguments, &environment)
}

impl Legacy {
    /// True if the variables of loaders are not for that of the carrier.
    pub(crate) fn has_own_variables(&self) -> bool {
        self.image.is_loader || !self.heritage.mounts.is_empty()
    }
}

/// Returns the variables for a loader that the library maps. They can name the libraries of another system.
fn hide_from_carrier(given: &[&CStr], legacy: &Legacy) -> Vec<CString> {
    let mut variables = given.to_vec();
    let others = take_list(&mut variables, PRELOAD, &[LIBRARY_PATH, DRAWS_PATH]);

    // A program has its hooks from a second copy of the library, if its C library can load that.
    let loader = legacy
        .loader
        .as_ref()
        .map_or(&legacy.image, |loader| &loader.image);
    let own = match loader.can_preload {
        true => LIBRARY_PATH,
        false => DRAWS_PATH,
    };
    let preload = terminate(&[PRELOAD, own, &others].concat());
    variables.push(&preload);

    let hide = |variable: &CStr| match variable.to_bytes().strip_prefix(LOADER_PREFIX.as_bytes()) {
        Some(rest) => terminate(&[HIDDEN_LOADER_PREFIX.as_bytes(), rest].concat()),
        None => variable.into(),
    };
    variables.into_iter().map(hide).collect()
}

/// Removes a variable with a list, and returns its items other than `own`, each after a colon.
fn take_list(environment: &mut Vec<&CStr>, name: &[u8], own: &[&[u8]]) -> Vec<u8> {
    let mut list = Vec::new();

    environment.retain(|variable| {
        let Some(value) = variable.to_bytes().strip_prefix(name) else {
            return true;
        };

        let items = value.split(|byte| b": ".contains(byte));
        for item in items.filter(|item| !item.is_empty() && !own.contains(item)) {
            list.push(b':');
            list.extend_from_slice(item);
        }
        false
    });

    list
}

/// Returns the words of the first line of an executable script.
fn find_interpreter(path: &CStr) -> Option<Vec<CString>> {
    const EXECUTABLE: u32 = 0o111;

    let file = kernel::open(path, O_NONBLOCK).ok()?;
    let mut head = [0; 256];
    let size = kernel::read(file, &mut head);
    let status = kernel::get_file_status(file);
    kernel::close(file).ok()?;

    let words = read_interpreter(&head[..size.ok()?])?;
    (status.ok()?.mode & EXECUTABLE != 0).then(|| words.into_iter().map(terminate).collect())
}

fn translate_variable(variable: &CStr) -> CString {
    for name in LISTS_OF_LOADER {
        if let Some(list) = variable.to_bytes().strip_prefix(name) {
            let paths = list.split(|byte| *byte == b':');
            let paths: Vec<_> = paths.map(|path| translate(path).into_bytes()).collect();
            return terminate(&[name, &paths.join(&b':')].concat());
        }
    }

    variable.into()
}
