//! Keeps the libraries and the carrier in files in memory, from which each program gets them.

/// These paths are valid in the children of this process.
#[cfg_attr(not(native_runner), allow(dead_code))]
pub(super) struct Embedded {
    pub(super) library: String,
    pub(super) carrier: String,
    pub(super) draws: String,
}

#[cfg(native_runner)]
pub(super) fn find_embedded() -> Result<&'static Embedded, String> {
    use std::io;
    use std::sync::OnceLock;

    const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/native.so"));
    const CARRIER: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/carrier"));
    const DRAWS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/draws.so"));
    static PUBLISHED: OnceLock<io::Result<Embedded>> = OnceLock::new();

    let published = PUBLISHED.get_or_init(|| {
        Ok(Embedded {
            library: publish(LIBRARY)?,
            carrier: publish(CARRIER)?,
            draws: publish(DRAWS)?,
        })
    });
    published
        .as_ref()
        .map_err(|error| format!("the native runner needs files in memory and `/proc`: {error}"))
}

/// Returns the path of a file that stays until the process ends.
#[cfg(native_runner)]
fn publish(bytes: &[u8]) -> std::io::Result<String> {
    use std::fs::{self, File};
    use std::io::Write;
    use std::os::fd::IntoRawFd;

    use rustix::fs::{MemfdFlags, memfd_create};

    // Linux knows the flag `EXEC` from 6.3 on, and can be set to demand it.
    let create = |flags| memfd_create("atropos-native", MemfdFlags::CLOEXEC | flags);
    let mut file = File::from(create(MemfdFlags::EXEC).or_else(|_| create(MemfdFlags::empty()))?);
    file.write_all(bytes)?;

    // In a container, `/proc` can know this process by another id.
    let process = fs::read_link("/proc/self")?;
    Ok(format!(
        "/proc/{}/fd/{}",
        process.display(),
        file.into_raw_fd()
    ))
}

#[cfg(not(native_runner))]
pub(super) fn find_embedded() -> Result<&'static Embedded, String> {
    Err(super::super::language::NO_NATIVE_RUNNER.to_owned())
}
