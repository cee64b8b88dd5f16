//! Follows a path on a host that has its own root, without the help of the real kernel.
//!
//! The root is the real folder [`DATA_FOLDER`]. Whatever the host has not changed is a *stub* there: a
//! real link that names a file or a folder of the shared image. Before a change, the simulator
//! replaces the stub by a copy, and a folder by one with a stub for each entry. So a removal or a
//! rename is that of an ordinary name, and the model of crashes needs no rule for images.
//!
//! The target of each real link begins with the path of a device. The real kernel thus fails at any
//! link with `ENOTDIR`, and no mistake in a path can lead out of the root.

use super::alloc::vec::Vec;
use super::{Credentials, DATA_FOLDER, Errno, Field, declare_structs};

/// Precedes the target of a link that programs see as one.
pub(crate) const LINK_PREFIX: &[u8] = b"/dev/null/";
/// Precedes the real path in a stub.
pub(crate) const STUB_PREFIX: &[u8] = b"/dev/zero/";
/// Has a link to each shared tree, within the own folder.
pub(crate) const TREES_FOLDER: &str = "system/trees";

declare_structs! {
    /// What a program must know about the root of its host.
    struct RootSetup {
        mounts: Vec<Mount>,
        working_folder: Vec<u8>,
        credentials: Credentials,
        /// True for the main process of a container, which has the id 1.
        is_init: bool,
    }

    /// The image is the first one.
    struct Mount {
        /// The path that programs see. It is empty for the root.
        name: Vec<u8>,
        /// The absolute real path of its unchanged files. It is empty for a volume.
        real: Vec<u8>,
        /// True if other hosts use the same real files.
        is_shared: bool,
        is_read_only: bool,
    }
}

/// A file, or the place of a missing one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Resolved {
    /// The absolute path, without a link or a dot. It is empty for the root.
    pub(crate) name: Vec<u8>,
    /// The path from the own folder, or the absolute path of a device.
    pub(crate) real: Vec<u8>,
}

pub(crate) enum NodeKind {
    Link(Vec<u8>),
    Stub(Vec<u8>),
    Other,
}

impl NodeKind {
    /// Takes the result of a real `readlink`.
    pub(crate) fn classify(target: Result<Vec<u8>, Errno>) -> Result<Self, Errno> {
        let target = match target {
            Err(Errno::INVAL) => return Ok(NodeKind::Other),
            result => result?,
        };

        match target.strip_prefix(STUB_PREFIX) {
            Some(real) => Ok(NodeKind::Stub(real.to_vec())),
            None => Ok(NodeKind::Link(reveal_target(&target).to_vec())),
        }
    }
}

impl Resolved {
    pub(crate) fn of_root() -> Self {
        Resolved::of_own_file(b"")
    }

    /// The place of `name` once the host has its own copy.
    pub(crate) fn of_own_file(name: &[u8]) -> Self {
        Resolved {
            name: name.to_vec(),
            real: [DATA_FOLDER.as_bytes(), name].concat(),
        }
    }

    pub(crate) fn is_shared(&self) -> bool {
        self.real.starts_with(TREES_FOLDER.as_bytes())
    }

    fn join(&self, name: &[u8]) -> Self {
        Resolved {
            name: [&self.name, &b"/"[..], name].concat(),
            real: [&self.real, &b"/"[..], name].concat(),
        }
    }
}

/// Returns what a program sees in a real link.
pub(crate) fn reveal_target(real: &[u8]) -> &[u8] {
    real.strip_prefix(LINK_PREFIX).unwrap_or(real)
}

/// Follows `path` from the root (`man 7 path_resolution`), and its last link too if `follows` is true.
/// Only the last name may be missing. A final slash is for the caller to judge.
pub(crate) fn resolve(
    path: &[u8],
    follows: bool,
    inspect: &mut dyn FnMut(&Resolved) -> Result<NodeKind, Errno>,
) -> Result<Resolved, Errno> {
    /// Linux follows as many links in one path.
    const MAX_LINKS: usize = 40;

    let mut current = Resolved::of_root();
    let mut parents = Vec::new();
    let mut links = 0;

    // The next name is the last one.
    let mut names = Vec::new();
    push_names(path, &mut names);

    while let Some(name) = names.pop() {
        if matches!(&name[..], b"." | b"..") {
            // Only a folder has these names.
            inspect(&current.join(b"."))?;

            if name == b".." {
                current = parents.pop().unwrap_or(current);
            }
            continue;
        }

        let mut next = current.join(&name);
        match inspect(&next) {
            Ok(NodeKind::Link(target)) if follows || !names.is_empty() => {
                links += 1;
                if links > MAX_LINKS {
                    return Err(Errno::LOOP);
                }

                if target.starts_with(b"/") {
                    parents.clear();
                    current = Resolved::of_root();
                }
                push_names(&target, &mut names);
                continue;
            }
            Ok(NodeKind::Stub(real)) => next.real = real,
            Ok(NodeKind::Link(_) | NodeKind::Other) => {}
            Err(Errno::NOENT) if names.is_empty() => {}
            Err(error) => return Err(error),
        }

        parents.push(core::mem::replace(&mut current, next));
    }
    Ok(current)
}

fn push_names(path: &[u8], names: &mut Vec<Vec<u8>>) {
    let parts = path.rsplit(|byte| *byte == b'/');
    names.extend(parts.filter(|name| !name.is_empty()).map(<[u8]>::to_vec));
}
