//! What the library must know about an executable. All addresses are those of its file.

use super::alloc::vec::Vec;
use super::{Field, declare_structs};

/// The weight of the hook whose thread is `sysmon` of Go. It exceeds each allowance of steps.
pub(crate) const MARKS_MONITOR: u32 = 1 << 30;

/// The variables of a loader begin with the first text, and with the second one while they pass the
/// carrier, whose loader must not follow them. Both keep the order of the variables.
pub(crate) const LOADER_PREFIX: &str = "LD_";
pub(crate) const HIDDEN_LOADER_PREFIX: &str = "LD`";

declare_structs! {
    struct Image {
        is_static: bool,
        /// True for `ld.so` of any C library. It starts like a static executable, and then loads a program.
        is_loader: bool,
        /// True for a loader whose C library has all symbols that the preloaded library needs.
        can_preload: bool,
        is_relocatable: bool,
        /// The lowest address.
        start: u64,
        entry: u64,
        /// The address of the table of segments.
        headers: u64,
        header_count: u64,
        /// The path of the loader of a dynamic executable.
        loader: Vec<u8>,
        /// Only an executable that the library maps has some.
        segments: Vec<Segment>,
        /// Only a program in Go has some.
        hooks: Vec<Hook>,
    }

    /// The `ld.so` of an image, which the library maps beside the program.
    struct Loader {
        /// The real path.
        path: Vec<u8>,
        image: Image,
    }

    struct Segment {
        address: u64,
        size: u64,
        offset: u64,
        file_size: u64,
        /// The bits of `mmap`.
        rights: u32,
    }

    /// A function whose calls the library counts. A jump replaces its first instructions.
    struct Hook {
        address: u64,
        /// The first instruction, which works at any address.
        code: Vec<u8>,
        /// The target of a `jbe` that follows it, or 0 if that stays in its place.
        branch: u64,
        /// The address behind these instructions.
        next: u64,
        /// The number of steps for which a call counts.
        weight: u32,
    }
}
