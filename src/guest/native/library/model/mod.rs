//! The logic of the library. It makes no system call, so `tests/native_model.rs` can test it.

pub(crate) mod clock;
pub(crate) mod credentials;
pub(crate) mod epoll;
pub(crate) mod family;
pub(crate) mod listing;
pub(crate) mod mappings;
pub(crate) mod output;
pub(crate) mod paths;
pub(crate) mod random;
pub(crate) mod scheduler;
pub(crate) mod signals;
pub(crate) mod spin;
pub(crate) mod stubs;
pub(crate) mod system_files;
pub(crate) mod timers;
pub(crate) mod turn;
