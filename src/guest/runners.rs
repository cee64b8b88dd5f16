//! The runners, which make unchanged Python and JavaScript programs speak the lock-step protocol.
//!
//! The interpreter gets a short boot script as an argument. The script reads the other files of the
//! runner from stdin, so atropos installs no file.

/// The source code of a runner, and the way to start it.
pub(super) struct Runner {
    /// The arguments of the interpreter before the boot script.
    pub(super) flags: &'static [&'static str],
    pub(super) boot: &'static str,
    /// A script that compiles `files` once. Without one, `boot` gets them as a line of JSON.
    pub(super) compiler: Option<&'static str>,
    /// The arguments between the boot script and the path of the program.
    pub(super) separator: &'static [&'static str],
    pub(super) environment: &'static [(&'static str, &'static str)],
    /// The name and the text of each file.
    pub(super) files: &'static [(&'static str, &'static str)],
}

/// The name and the text of a file of the Python runner.
macro_rules! python_file {
    ($name:literal) => {
        ($name, include_str!(concat!("runners/python/", $name)))
    };
}

pub(super) const PYTHON: Runner = Runner {
    // `-B` writes no `__pycache__`. `-S` leaves `site` to the runner, which patches first.
    flags: &["-B", "-S", "-c"],
    boot: include_str!("runners/python/boot.py"),
    compiler: Some(include_str!("runners/python/compile.py")),
    separator: &[],
    environment: &[("TZ", "UTC")],
    files: &[
        python_file!("atropos.py"),
        python_file!("atropos_runner/__init__.py"),
        python_file!("atropos_runner/batons.py"),
        python_file!("atropos_runner/clocks.py"),
        python_file!("atropos_runner/entropy.py"),
        python_file!("atropos_runner/event_loop.py"),
        python_file!("atropos_runner/executor.py"),
        python_file!("atropos_runner/files.py"),
        python_file!("atropos_runner/fork_server.py"),
        python_file!("atropos_runner/host.py"),
        python_file!("atropos_runner/imports.py"),
        python_file!("atropos_runner/link.py"),
        python_file!("atropos_runner/pipes.py"),
        python_file!("atropos_runner/program.py"),
        python_file!("atropos_runner/queues.py"),
        python_file!("atropos_runner/readiness.py"),
        python_file!("atropos_runner/scheduler.py"),
        python_file!("atropos_runner/selector.py"),
        python_file!("atropos_runner/semaphores.py"),
        python_file!("atropos_runner/signals.py"),
        python_file!("atropos_runner/sockets.py"),
        python_file!("atropos_runner/thread_local.py"),
        python_file!("atropos_runner/threads.py"),
    ],
};

pub(super) const NODE: Runner = Runner {
    // The runner lets the real event loop drain before each callback. Node.js then waits for the
    // background threads of V8, which can deadlock with the garbage collector (nodejs/node#54918).
    flags: &["--single-threaded", "-e"],
    boot: include_str!("runners/node/boot.js"),
    compiler: None,
    separator: &["--"],
    environment: &[
        ("TZ", "UTC"),
        ("LC_ALL", "C"),
        // With one thread and no io_uring, real file operations finish in the order of their start.
        ("UV_THREADPOOL_SIZE", "1"),
        ("UV_USE_IO_URING", "0"),
        // The program has no network, and parsing certificates can double the start-up time.
        ("NODE_EXTRA_CA_CERTS", ""),
    ],
    files: &[
        ("builtins.js", include_str!("runners/node/builtins.js")),
        ("clock.js", include_str!("runners/node/clock.js")),
        ("crypto.js", include_str!("runners/node/crypto.js")),
        (
            "deadline_queue.js",
            include_str!("runners/node/deadline_queue.js"),
        ),
        (
            "descriptors.js",
            include_str!("runners/node/descriptors.js"),
        ),
        ("event_loop.js", include_str!("runners/node/event_loop.js")),
        ("exit.js", include_str!("runners/node/exit.js")),
        ("host.js", include_str!("runners/node/host.js")),
        ("inbox.js", include_str!("runners/node/inbox.js")),
        ("lockstep.js", include_str!("runners/node/lockstep.js")),
        ("main.js", include_str!("runners/node/main.js")),
        ("patch.js", include_str!("runners/node/patch.js")),
        ("random.js", include_str!("runners/node/random.js")),
        (
            "stack_traces.js",
            include_str!("runners/node/stack_traces.js"),
        ),
        ("stdin.js", include_str!("runners/node/stdin.js")),
        ("stdout.js", include_str!("runners/node/stdout.js")),
        ("time.js", include_str!("runners/node/time.js")),
        (
            "timer_promises.js",
            include_str!("runners/node/timer_promises.js"),
        ),
        ("timers.js", include_str!("runners/node/timers.js")),
        (
            "unsupported.js",
            include_str!("runners/node/unsupported.js"),
        ),
    ],
};
