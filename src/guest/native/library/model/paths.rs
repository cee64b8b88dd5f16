//! Decides what a path means: the folders in `/atropos`, and the files in `/proc` and `/sys`, which
//! describe the real machine.

use alloc::vec::Vec;

use super::wire::{OWN_FOLDER, PROGRAM_FOLDER, WORKING_FOLDER};

/// The files of `/proc/self` that are equal in all runs. The C library finds the stack in `maps`.
const OWN_FILES: [&[u8]; 5] = [b"exe", b"maps", b"cmdline", b"auxv", b"fd"];
const PROCESSOR_LISTS: [&[u8]; 3] = [b"online", b"possible", b"present"];
/// A host has its own copy of these files, which say how to look up a name.
const FILES_OF_HOST: [&[u8]; 4] = [
    b"/etc/hosts",
    b"/etc/hostname",
    b"/etc/nsswitch.conf",
    b"/etc/resolv.conf",
];

#[derive(PartialEq, Eq, Debug)]
pub(crate) enum PathKind {
    Real,
    Hidden,
    /// The C library counts the processors in such a file.
    ProcessorList,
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

pub(crate) fn classify_path(path: &[u8]) -> PathKind {
    if let Some(name) = path.strip_prefix(b"/sys/devices/system/cpu/")
        && PROCESSOR_LISTS.contains(&name)
    {
        return PathKind::ProcessorList;
    }

    let mut names = path.split(|byte| *byte == b'/');
    match [0; 4].map(|_| names.next()) {
        [
            Some(b""),
            Some(b"proc"),
            Some(b"self" | b"thread-self"),
            Some(name),
        ] if OWN_FILES.contains(&name) => PathKind::Real,
        [Some(b""), Some(b"proc" | b"sys"), ..] => PathKind::Hidden,
        _ => PathKind::Real,
    }
}

/// Returns the folder and the path from there, or `None` for a path that means itself.
pub(crate) fn resolve_anchor(path: &[u8], is_on_host: bool) -> Option<(Anchor, Vec<u8>)> {
    if is_on_host && FILES_OF_HOST.contains(&path) {
        return Some((Anchor::Own, [b".", path].concat()));
    }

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
    fn only_files_about_the_machine_are_hidden() {
        let cases = [
            ("/proc/uptime", PathKind::Hidden),
            ("/proc/self/status", PathKind::Hidden),
            ("/proc/sys/kernel/random/uuid", PathKind::Hidden),
            ("/sys/fs/cgroup/cpu.max", PathKind::Hidden),
            ("/sys/devices/system/cpu/online", PathKind::ProcessorList),
            ("/proc/self/fd/0", PathKind::Real),
            ("/process/data", PathKind::Real),
            ("proc/uptime", PathKind::Real),
        ];

        for (path, expected) in cases {
            assert_eq!(classify_path(path.as_bytes()), expected, "{path}");
        }
    }

    #[test]
    fn simplified_path_still_finds_a_parent_folder() {
        let resolve = |path: &[u8]| {
            let (anchor, rest) = resolve_anchor(path, false)?;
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
