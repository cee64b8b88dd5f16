//! Decides what a program finds in `/proc` and `/sys`, which describe the real machine.

/// The files of `/proc/self` that are equal in all runs. The C library finds the stack in `maps`.
const OWN_FILES: [&[u8]; 5] = [b"exe", b"maps", b"cmdline", b"auxv", b"fd"];
const PROCESSOR_LISTS: [&[u8]; 3] = [b"online", b"possible", b"present"];

#[derive(PartialEq, Eq, Debug)]
pub(crate) enum PathKind {
    Real,
    Hidden,
    /// The C library counts the processors in such a file.
    ProcessorList,
}

pub(crate) fn classify_path(path: &[u8]) -> PathKind {
    if let Some(name) = path.strip_prefix(b"/sys/devices/system/cpu/")
        && PROCESSOR_LISTS.contains(&name)
    {
        return PathKind::ProcessorList;
    }

    let mut names = path.split(|byte| *byte == b'/');
    match [0; 4].map(|_| names.next()) {
        [Some(b""), Some(b"proc"), Some(b"self"), Some(name)] if OWN_FILES.contains(&name) => {
            PathKind::Real
        }
        [Some(b""), Some(b"proc" | b"sys"), ..] => PathKind::Hidden,
        _ => PathKind::Real,
    }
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
}
