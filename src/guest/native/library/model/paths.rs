//! Decides what a path means: the folders in `/atropos`, the files that a host has for itself, and those
//! in `/proc` and `/sys`, which would describe the real machine.

use alloc::vec::Vec;

use crate::wire::{OWN_FOLDER, PROGRAM_FOLDER, SYSTEM_FOLDER, WORKING_FOLDER};

/// A host has its own copy of these, in [`SYSTEM_FOLDER`].
const PATHS_OF_HOST: [&[u8]; 8] = [
    b"/dev/shm",
    b"/etc/hosts",
    b"/etc/hostname",
    b"/etc/machine-id",
    b"/etc/nsswitch.conf",
    b"/etc/resolv.conf",
    b"/etc/passwd",
    b"/etc/group",
];

/// How the kernel reaches the file that a path names.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Route {
    /// The path means itself.
    Direct,
    /// The path leaves a simulated folder for this real file.
    Absolute(Vec<u8>),
    /// The file has this path from the real folder of the anchor.
    Anchored(Anchor, Vec<u8>),
    /// The file is in `/proc` or `/sys`, and has this plain path.
    System(Vec<u8>),
}

/// A part of the tree within which the kernel can follow a path by itself.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mount {
    Real,
    Anchor(Anchor),
    OfHost,
    System,
}

/// A folder that the program sees under a fixed name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Anchor {
    Own,
    Program,
    Working,
}

impl Anchor {
    pub(crate) fn name(self) -> &'static [u8] {
        match self {
            Anchor::Own => OWN_FOLDER.as_bytes(),
            Anchor::Program => PROGRAM_FOLDER.as_bytes(),
            Anchor::Working => WORKING_FOLDER.as_bytes(),
        }
    }
}

/// `folder` is the absolute name of the place at which a relative `path` starts.
pub(crate) fn find_route(folder: &[u8], path: &[u8], is_on_host: bool) -> Route {
    let is_absolute = path.starts_with(b"/");
    let plain = join_paths(folder, path);
    let goal = find_mount(&plain, is_on_host);

    let start = match path.windows(3).position(|part| part == b"/..") {
        _ if !is_absolute => find_mount(folder, is_on_host),
        Some(end) => find_mount(&join_paths(b"/", &path[..end]), is_on_host),
        None => goal,
    };

    // The user's own folders lie anywhere in the real tree, so only the kernel knows their parents.
    let stays = start == goal || matches!(start, Mount::Anchor(Anchor::Program | Anchor::Working));
    if stays && start != Mount::System && !has_detour(folder, path, start) {
        if !is_absolute || start == Mount::Real {
            return Route::Direct;
        }
        if let Some((anchor, rest)) = resolve_anchor(path) {
            return Route::Anchored(anchor, rest);
        }
    }

    let slash = if path.ends_with(b"/") { &b"/"[..] } else { b"" };
    match goal {
        Mount::System => Route::System(plain),
        Mount::OfHost => Route::Anchored(Anchor::Own, locate_system_file(&plain)),
        Mount::Real | Mount::Anchor(_) => match resolve_anchor(&plain) {
            Some((anchor, rest)) => Route::Anchored(anchor, [&rest, slash].concat()),
            None => Route::Absolute([&plain, slash].concat()),
        },
    }
}

/// Returns the path from [`Anchor::Own`] to the file that stands for an absolute `path`.
pub(crate) fn locate_system_file(path: &[u8]) -> Vec<u8> {
    [b"./", SYSTEM_FOLDER.as_bytes(), path].concat()
}

/// Returns `/tmp/a` for `/tmp/a/b`.
pub(crate) fn find_entry_of_temporary(plain: &[u8]) -> Option<&[u8]> {
    const FOLDER: &[u8] = b"/tmp/";

    let name = plain
        .strip_prefix(FOLDER)?
        .split(|byte| *byte == b'/')
        .next()?;
    (!name.is_empty()).then(|| &plain[..FOLDER.len() + name.len()])
}

/// True if the kernel would lose its way: in a `_` of an anchor, whose real folder has another name, or
/// above the real folder of the host.
fn has_detour(folder: &[u8], path: &[u8], start: Mount) -> bool {
    let ends = (1..=path.len()).filter(|end| matches!(path.get(*end), None | Some(b'/')));

    ends.map(|end| &path[..end])
        .any(|part| match split_name(part).1 {
            b"_" if !path.starts_with(b"/") => {
                let place = join_paths(folder, part);
                let anchors = [Anchor::Program, Anchor::Working];
                anchors
                    .iter()
                    .any(|one| remove_folder(one.name(), &place).is_some())
            }
            b".." if start == Mount::Anchor(Anchor::Own) => join_paths(folder, part) == b"/",
            _ => false,
        })
}

fn find_mount(path: &[u8], is_on_host: bool) -> Mount {
    let is_in = |folder: &[u8]| remove_folder(path, folder).is_some();

    if is_in(Anchor::Own.name()) {
        let anchor = resolve_anchor(path).map(|(anchor, _)| anchor);
        Mount::Anchor(anchor.unwrap_or(Anchor::Own))
    } else if is_in(b"/proc") || is_in(b"/sys") {
        Mount::System
    } else if is_on_host && PATHS_OF_HOST.into_iter().any(is_in) {
        Mount::OfHost
    } else {
        Mount::Real
    }
}

/// Returns the folder and the path from there, or `None` for a path outside `/atropos`.
pub(crate) fn resolve_anchor(path: &[u8]) -> Option<(Anchor, Vec<u8>)> {
    remove_folder(path, Anchor::Own.name())?;

    for anchor in [Anchor::Program, Anchor::Working] {
        let mut folder = anchor.name();
        let mut relative = b".".to_vec();

        while folder != Anchor::Own.name() {
            if let Some(rest) = remove_folder(path, folder) {
                relative.extend_from_slice(rest);
                return Some((anchor, relative));
            }

            folder = split_name(folder).0;
            relative.extend_from_slice(b"/..");
        }
    }

    let rest = remove_folder(path, Anchor::Own.name())?;
    Some((Anchor::Own, [b".", rest].concat()))
}

/// Returns the rest of a path within `folder`, which is empty or begins with a slash.
pub(crate) fn remove_folder<'a>(path: &'a [u8], folder: &[u8]) -> Option<&'a [u8]> {
    let rest = path.strip_prefix(folder)?;
    matches!(rest, [] | [b'/', ..]).then_some(rest)
}

/// Returns the folder and the last name.
pub(crate) fn split_name(mut path: &[u8]) -> (&[u8], &[u8]) {
    while let [rest @ .., b'/'] = path
        && !rest.is_empty()
    {
        path = rest;
    }

    match path.iter().rposition(|byte| *byte == b'/') {
        Some(slash) => (&path[..slash.max(1)], &path[slash + 1..]),
        None => (b".", path),
    }
}

/// Follows `path` from an absolute `folder`, as if no symbolic link existed.
pub(crate) fn join_paths(folder: &[u8], path: &[u8]) -> Vec<u8> {
    let start = if path.starts_with(b"/") { b"" } else { folder };
    let mut names = Vec::new();

    for part in [start, path] {
        for name in part.split(|byte| *byte == b'/') {
            match name {
                b"" | b"." => {}
                b".." => drop(names.pop()),
                _ => names.push(name),
            }
        }
    }

    [&b"/"[..], &names.join(&b'/')].concat()
}

/// Returns the interpreter of a script, and its argument if it has one, as the kernel reads them.
pub(crate) fn read_interpreter(head: &[u8]) -> Option<Vec<&[u8]>> {
    let mut lines = head.strip_prefix(b"#!")?.split(|byte| *byte == b'\n');
    let line = lines.next()?.trim_ascii();

    let words = line.splitn(2, u8::is_ascii_whitespace);
    Some(words.map(<[u8]>::trim_ascii).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_way_to_a_file_has_the_same_goal() {
        let own = |rest: &str| Route::Anchored(Anchor::Own, rest.into());
        let uptime = || Route::System(b"/proc/uptime".into());

        let cases = [
            ("/", "/proc/uptime", uptime()),
            ("/", "//proc/./uptime", uptime()),
            ("/proc", "uptime", uptime()),
            ("/atropos/data", "../../proc/uptime", uptime()),
            ("/", "/usr/../proc/uptime", uptime()),
            ("/", "/process/data", Route::Direct),
            ("/usr", "proc/uptime", Route::Direct),
            ("/", "atropos/data/", own("./data/")),
            ("/", "/usr/../atropos/data", own("./data")),
            ("/dev", "shm/a", own("./system/dev/shm/a")),
            ("/etc", "hosts", own("./system/etc/hosts")),
            ("/atropos/data", "../tmp", Route::Direct),
            ("/atropos/data", "../../atropos/tmp", own("./tmp")),
            ("/atropos", "..", Route::Absolute(b"/".into())),
            ("/proc", "../usr", Route::Absolute(b"/usr".into())),
            // `link` can lead anywhere.
            ("/", "/atropos/data/link/../a", own("./data/link/../a")),
        ];
        for (folder, path, expected) in cases {
            let route = find_route(folder.as_ref(), path.as_ref(), true);
            assert_eq!(route, expected, "{path} from {folder}");
        }

        assert_eq!(find_route(b"/", b"/etc/hosts", false), Route::Direct);

        let parent = split_name(Anchor::Program.name()).0;
        let own_file = Route::Anchored(Anchor::Program, b"./a".into());
        assert_eq!(find_route(parent, b"_/a", true), own_file);
        assert_eq!(
            find_route(Anchor::Program.name(), b"_/a", true),
            Route::Direct
        );
    }

    #[test]
    fn simplified_path_still_finds_a_parent_folder() {
        let resolve = |path: &[u8]| {
            let (anchor, rest) = resolve_anchor(path)?;
            Some((anchor, String::from_utf8(rest).unwrap()))
        };
        let from_program = |path: &str| resolve(&join_paths(Anchor::Program.name(), path.as_ref()));

        let cases = [
            ("a//./b", Anchor::Program, "./a/b"),
            ("../../_lib", Anchor::Program, "./../../_lib"),
            (WORKING_FOLDER, Anchor::Working, "."),
            ("/atropos/tmp", Anchor::Own, "./tmp"),
        ];
        for (path, anchor, rest) in cases {
            assert_eq!(from_program(path), Some((anchor, rest.to_owned())));
        }

        assert_eq!(resolve(b"/atropos2"), None);
        assert_eq!(resolve(b"/etc/hosts"), None);
    }

    #[test]
    fn last_name_ignores_final_slashes() {
        for (path, folder, name) in [("a", ".", "a"), ("/a//", "/", "a"), ("a/b/c", "a/b", "c")] {
            assert_eq!(split_name(path.as_ref()), (folder.as_ref(), name.as_ref()));
        }
    }
}
