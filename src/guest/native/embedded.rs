//! Keeps the library in a file in memory, from which the loader of each program reads it.

/// Returns a path that is valid in the children of this process.
#[cfg(native_runner)]
pub(super) fn find_library() -> Result<&'static str, String> {
    use std::fs::{self, File};
    use std::io::{self, Write};
    use std::os::fd::{AsRawFd, FromRawFd};
    use std::sync::OnceLock;

    const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/native.so"));
    static PUBLISHED: OnceLock<io::Result<(File, String)>> = OnceLock::new();

    let publish = || {
        // SAFETY: the name ends with a zero byte, and nothing else owns the new descriptor.
        #[allow(unsafe_code)]
        let mut file = unsafe {
            match libc::memfd_create(c"atropos-native".as_ptr(), libc::MFD_CLOEXEC) {
                -1 => return Err(io::Error::last_os_error()),
                descriptor => File::from_raw_fd(descriptor),
            }
        };
        file.write_all(LIBRARY)?;

        // In a container, `/proc` can know this process by another id.
        let process = fs::read_link("/proc/self")?;
        let path = format!("/proc/{}/fd/{}", process.display(), file.as_raw_fd());
        Ok((file, path))
    };

    match PUBLISHED.get_or_init(publish) {
        Ok((_, path)) => Ok(path),
        Err(error) => Err(format!(
            "the native runner needs a file in memory and `/proc`: {error}"
        )),
    }
}

#[cfg(not(native_runner))]
pub(super) fn find_library() -> Result<&'static str, String> {
    Err(super::super::language::NO_NATIVE_RUNNER.to_owned())
}
