//! The runners, which make unchanged Python and JavaScript programs speak the lock-step protocol.
//!
//! The interpreter gets a short boot script as an argument. The script reads the other files of the
//! runner from the first line of stdin, so atropos installs no file.

/// The source code of a runner, and the way to start it.
pub(super) struct Runner {
    /// The arguments of the interpreter before the boot script.
    pub(super) flags: &'static [&'static str],
    pub(super) boot: &'static str,
    /// The arguments between the boot script and the path of the program.
    pub(super) separator: &'static [&'static str],
    pub(super) environment: &'static [(&'static str, &'static str)],
    /// The name and the text of each file.
    pub(super) files: &'static [(&'static str, &'static str)],
}

pub(super) const PYTHON: Runner = Runner {
    flags: &["-c"],
    boot: "",
    separator: &[],
    environment: &[("PYTHONHASHSEED", "0"), ("TZ", "UTC")],
    files: &[],
};

// The two constants are far apart, and independent of each other.

pub(super) const NODE: Runner = Runner {
    flags: &["-e"],
    boot: "",
    separator: &["--"],
    environment: &[("TZ", "UTC")],
    files: &[],
};
