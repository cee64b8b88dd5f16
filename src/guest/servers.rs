//! The settings of real servers and of their clients, and the commands that start them.

use std::convert::Infallible;
use std::path::PathBuf;

use super::kernel::{DamageKind, FileSystemKind, KernelLink};
use super::services::Services;
use super::{Guest, GuestFailure, Mounts, Secrets};
use crate::base::keys::{
    KeyKind, ProgramFile, SettingType, SettingValue, Settings, choices, settings,
};
use crate::base::{Address, SimDuration};

// The built-in commands that other folders use by name.
pub(crate) const BLOCK_CLIENTS: &str = "block-clients";
pub(crate) const KILL_CHILD: &str = "kill-child";
pub(crate) const KILL_PROCESS: &str = "kill-process";
pub(crate) const PAUSE_PROCESS: &str = "pause-process";
pub(crate) const SILENCE_CLIENTS: &str = "silence-clients";

settings! {
    /// The processes of a host, and the program of the clients.
    #[derive(Clone, PartialEq, Debug)]
    pub(crate) struct ServerConfig {
        /// The commands that each host starts, such as `["redis-server redis.conf"]`. A command is a
        /// template. It has words and quotes as in a shell, and can begin with `NAME=VALUE`. A
        /// crash test has none, and each of the `services` has its own.
        pub(crate) processes: Vec<String> = Vec::new(), KeyKind::Texts;
        /// The files in the working folder of each host, as a table from their paths to templates.
        /// A template can use `name`, `address`, `id`, `hosts`, `bin` and the `variables` in the
        /// syntax of Jinja, as in `bind {{ address }}`. With an `image`, a path can be absolute.
        pub(crate) files: NamedTexts = NamedTexts::default(), KeyKind::NamedTexts;
        /// Further variables of the templates, as a table from their names to texts. Of a list of
        /// texts, swarm testing draws one, and other runs use the first.
        pub(crate) variables: NamedTexts = NamedTexts::default(), KeyKind::NamedTexts;
        /// Values that stay out of the scenario and its results, as a table from their names to `"shell"`
        /// or to the path of a file of variables. A template has them as `{{ secrets.NAME }}`. Logs and
        /// pages mask those of 8 or more characters.
        #[since("0.2")]
        pub(crate) secrets: Secrets = Secrets::default(), KeyKind::NamedTexts;
        /// Commands that each host runs one after another on its empty disk, such as `initdb db`.
        /// They run once, and all seeds get a durable copy of their files.
        pub(crate) prepare: Vec<String> = Vec::new(), KeyKind::Texts;
        /// Commands that the first host runs one after another to form the cluster, once the
        /// `processes` have started. Each is repeated until it exits with 0. Clients wait for them.
        pub(crate) form: Vec<String> = Vec::new(), KeyKind::Texts;
        /// The named services of a system whose hosts differ, each in a table such as
        /// `[servers.services.db]`. The value must be the same on all nodes.
        pub(crate) services: Services = Services::default(), KeyKind::Services;
        /// The `services` to whose hosts the clients are dealt. The key is needed if several have
        /// `processes`.
        pub(crate) clients_ask: Vec<String> = Vec::new(), KeyKind::Texts;
        /// If true, the cluster starts before the run, without faults. The run and its times begin
        /// when all clients have answered `init`. The key `form` has the same effect.
        pub(crate) await_ready: bool = true;
        /// Time that the cluster gets to become ready before the run, and that `prepare` gets.
        pub(crate) ready_timeout: SimDuration = "60s", KeyKind::TIMEOUT;
        /// The commands of an operator, as a table from their names to templates. The fault `admin`
        /// runs one on its target. `peer` is the host that follows the name, or any other one.
        pub(crate) commands: NamedTexts = NamedTexts::default(), KeyKind::NamedTexts;
        /// The names of the `commands` that remove `peer` from the cluster. Its processes may then
        /// exit.
        pub(crate) removals: Vec<String> = Vec::new(), KeyKind::Texts;
        /// The further faults that swarm testing injects, because the servers
        /// promise to survive them: `disk-errors`, `lost-disks`, `torn-sectors`, `torn-bytes`,
        /// `flipped-bits`, `truncated-files`, `misplaced-blocks`, `clock-faults` and
        /// `killed-children`. With `torn-bytes`, `disk.torn` also tears a write within a sector. The
        /// fault `bit_rot` causes one of the three kinds of damage in this list, by default a flipped
        /// bit.
        pub(crate) tolerates: Vec<String> = Vec::new(), KeyKind::Texts;
        /// Maximum number of power cuts that are tried after the run, each on a copy of the disks at one
        /// point of it. By default, the search has 12 for one host and 6 for several, a crash test has 2,000, and other runs have none.
        pub(crate) trial_cuts: Option<u64> = None, KeyKind::count(0..=1_000_000_000, "cuts");
        /// Makes the scenario a crash test: a line of `sh` that runs once, in place of `processes` and
        /// clients. It is a template, and needs `check`.
        pub(crate) run: Option<String> = None, KeyKind::Text;
        /// A line of `sh` that runs on each state that a kill or a power cut during `run` can leave. Its
        /// stdin has what `run` had printed by then. An exit code other than 0 is a violation.
        pub(crate) check: Option<String> = None, KeyKind::Text;
        /// If true, a crash test tries no power cuts.
        pub(crate) only_kills: bool = false;
        /// Path of a server that is not installed, relative to the folder of the scenario. A command
        /// names it as `{{ bin }}`, and its folder as `{{ bin_folder }}`.
        pub(crate) bin: Option<ProgramFile> = None, KeyKind::Program;
        /// Gives each host its own root, with the programs and the C library of a container. It is the
        /// path of a folder, of an archive of `docker save` or of an OCI layout. One of several images
        /// is selected as in `"images.tar:redis:7"`. Its command is the default of `processes`.
        pub(crate) image: Option<ProgramFile> = None, KeyKind::Program;
        /// A table from paths within the `image` to what they show: `"volume"`, `"tmpfs"`, or the path of
        /// one of your files or folders, of which each host gets a copy. The ending `:ro` forbids changes.
        pub(crate) mounts: Mounts = Mounts::default(), KeyKind::NamedTexts;
        /// Replaces the user of the `image`. It is a name or a number, and can end with `:GROUP`.
        pub(crate) user: Option<String> = None, KeyKind::Text;
        /// Replaces the working folder of the `image`.
        pub(crate) working_folder: Option<String> = None, KeyKind::Text;
        /// Replaces the signal with which a shutdown stops the programs of the `image`, as in `"SIGINT"`.
        pub(crate) stop_signal: Option<String> = None, KeyKind::Text;
        /// Path of the program of the clients, relative to the folder of the scenario. It reads
        /// requests on stdin, and executes them with the driver of the server. Clients need it.
        pub(crate) client: Option<ProgramFile> = None, KeyKind::Program;
        /// Command-line arguments of the client.
        client_arguments: Vec<String> = Vec::new(), KeyKind::Texts;
        /// Name or path of the interpreter of the client, such as `.venv/bin/python`. By default,
        /// the first line or the extension of the client selects it.
        client_interpreter: Option<String> = None, KeyKind::Text;
        /// Variables of the environment of servers and clients, such as `["RUST_LOG=debug"]`. A name
        /// without `=` keeps your value.
        pub(crate) environment: Vec<String> = Vec::new(), KeyKind::Texts;
        /// If set, a process that fails starts again after this time, as under systemd. By default,
        /// that is a violation, unless the process has met an error of the disk.
        pub(crate) restart_after: Option<SimDuration> = None, KeyKind::TIMEOUT;
        /// The rules by which changes of files become durable.
        pub(crate) file_system: FileSystemKind = "ext4";
        /// Size of the disk of each host.
        pub(crate) disk_bytes: u64 = 1_073_741_824, KeyKind::count(1..=1 << 36, "bytes");
        /// Maximum number of bytes in a segment of TCP. With smaller segments, reads more often
        /// return a part of a message, and runs take longer.
        #[draw(values = [200, 1448], chance = 0.15)]
        pub(super) segment_bytes: usize = 16_384, KeyKind::count(1..=1 << 20, "bytes");
        /// Number of processors that a program sees. One thread runs at a time in any case.
        #[draw(values = [1, 4], chance = 0.3)]
        pub(super) cpus: u32 = 2, KeyKind::count(1..=64, "processors");
        /// If true, another thread can take over at each system call, allocation or lock, and a
        /// thread can stall for up to 3 ms. Otherwise a thread runs until it waits or yields.
        #[draw(values = [false], chance = 0.15)]
        pub(crate) preemption: bool = true;
        /// Processor time after which a process that does not become idle ends the run with the
        /// verdict `unknown`.
        pub(super) turn_timeout: SimDuration = "30s", KeyKind::TIMEOUT;
    }
    pub(crate) fn from_settings(settings: &Settings) -> Self;
}

choices! {
    /// The values of `servers.tolerates`.
    pub(crate) enum Tolerance {
        /// Syncs fail, and disks fill up.
        DiskErrors = "disk-errors",
        /// A host gets an empty disk.
        LostDisks = "lost-disks",
        /// A crash tears a page.
        TornSectors = "torn-sectors",
        /// A crash tears a page, and also its sectors.
        TornBytes = "torn-bytes",
        /// A bit of a synced file flips.
        FlippedBits = "flipped-bits",
        /// A synced file loses its end.
        TruncatedFiles = "truncated-files",
        /// A block of a synced file gets the content of another block.
        MisplacedBlocks = "misplaced-blocks",
        /// Clocks differ, step, drift and stop.
        ClockFaults = "clock-faults",
        /// A child process of a server is killed, as when the memory runs out.
        KilledChildren = "killed-children",
    }
}

impl Tolerance {
    /// Names the kinds of fault that the promise permits.
    pub(crate) fn list_faults(self) -> &'static [&'static str] {
        match self {
            Tolerance::DiskErrors => &["fail_sync", "full_disk"],
            Tolerance::LostDisks => &["replace"],
            Tolerance::TornSectors | Tolerance::TornBytes => &["torn"],
            Tolerance::FlippedBits | Tolerance::TruncatedFiles | Tolerance::MisplacedBlocks => {
                &["bit_rot"]
            }
            Tolerance::ClockFaults => &["step_clock", "drift_clock", "stop_clock"],
            Tolerance::KilledChildren => &[],
        }
    }
}

/// The names of a table, each with its text. A list stands for its first text.
#[derive(Clone, PartialEq, Default, Debug)]
pub(crate) struct NamedTexts(pub(crate) Vec<(&'static str, String)>);

impl NamedTexts {
    pub(crate) fn find(&self, name: &str) -> Option<&str> {
        let (_, text) = self.0.iter().find(|(own, _)| *own == name)?;
        Some(text)
    }

    /// The texts of `more` replace those with the same names.
    pub(super) fn add(&mut self, more: &NamedTexts) {
        self.0.retain(|(name, _)| more.find(name).is_none());
        self.0.extend_from_slice(&more.0);
    }
}

impl SettingType for NamedTexts {
    type Literal = Infallible;

    fn from_literal(none: Infallible) -> Self {
        match none {}
    }

    fn get(settings: &Settings, key: &str) -> Option<Self> {
        let table = settings.table(key)?;
        let texts = table.iter().filter_map(|(name, value)| match value {
            SettingValue::Text(text) => Some((name, text.clone())),
            SettingValue::Texts(texts) => Some((name, texts.first()?.clone())),
            _ => None,
        });

        Some(NamedTexts(texts.collect()))
    }
}

#[derive(Clone, Debug)]
pub(crate) struct CommandLine {
    /// Precede the program, as `NAME=VALUE`.
    pub(crate) variables: Vec<String>,
    /// A name in `PATH`, or a path as the host sees it.
    pub(crate) program: String,
    pub(crate) arguments: Vec<String>,
    pub(crate) interpreter: Option<String>,
    /// The file whose folder the program sees as `PROGRAM_FOLDER`.
    pub(crate) anchor: Option<PathBuf>,
}

/// What a program learns about its host at its start.
#[derive(Clone, Copy)]
pub(super) struct HostSettings {
    pub(super) name: Address,
    /// The monotonic clock minus the steady clock, modulo 2^64.
    pub(super) monotonic_offset: u64,
}

impl ServerConfig {
    pub(crate) fn list_tolerances(&self) -> impl Iterator<Item = Tolerance> {
        let names = self.tolerates.iter();
        names.filter_map(|name| Tolerance::from_name(name))
    }

    pub(crate) fn has_tolerance(&self, wanted: Tolerance) -> bool {
        self.list_tolerances().any(|one| one == wanted)
    }

    /// The list is never empty.
    pub(crate) fn list_kinds_of_damage(&self) -> Vec<DamageKind> {
        let kinds = self.list_tolerances().filter_map(|one| match one {
            Tolerance::FlippedBits => Some(DamageKind::FlippedBit),
            Tolerance::TruncatedFiles => Some(DamageKind::Truncation),
            Tolerance::MisplacedBlocks => Some(DamageKind::MisplacedBlock),
            _ => None,
        });

        let kinds = Vec::from_iter(kinds);
        if kinds.is_empty() {
            return vec![DamageKind::FlippedBit];
        }
        kinds
    }

    pub(crate) fn describe_client(&self) -> Option<CommandLine> {
        let client = self.client.as_ref()?;

        Some(CommandLine {
            variables: Vec::new(),
            program: name_in_program_folder(client),
            arguments: self.client_arguments.clone(),
            interpreter: self.client_interpreter.clone(),
            anchor: Some(PathBuf::from(&client.path)),
        })
    }

    /// Returns `None` unless the client gets another interpreter than that of its first line. The
    /// other one usually lacks the driver.
    #[cfg(unix)]
    pub(crate) fn explain_replaced_interpreter(&self) -> Option<String> {
        use super::interpreter::{find_command, find_command_of_same_name};

        let client = self.client.as_ref()?;
        let line = super::language::read_first_line(&client.head)?;
        let named = line.split_whitespace().next()?;
        if self.client_interpreter.is_some() || find_command(named).is_some() {
            return None;
        }

        Some(format!(
            "`{}` runs with `{}`, because its first line names the missing `{}`; \
             `servers.client_interpreter` selects another interpreter",
            client.name,
            find_command_of_same_name(named)?.display(),
            named.escape_debug()
        ))
    }

    #[cfg(unix)]
    pub(super) fn start(
        &self,
        command: &CommandLine,
        host: HostSettings,
        link: KernelLink,
    ) -> Result<Box<dyn Guest>, GuestFailure> {
        let launch = super::native::plan_launch_on_host(self, command, host, link);
        let launch = launch.map_err(GuestFailure::CannotStart)?;

        Ok(Box::new(super::child::ChildGuest::start(
            launch,
            self.turn_timeout,
        )?))
    }

    #[cfg(not(unix))]
    pub(super) fn start(
        &self,
        _: &CommandLine,
        _: HostSettings,
        _: KernelLink,
    ) -> Result<Box<dyn Guest>, GuestFailure> {
        let why = "servers run only on x86-64 Linux with glibc";
        Err(GuestFailure::CannotStart(why.to_owned()))
    }
}

/// Returns the path under which a native program sees its own file.
pub(crate) fn name_in_program_folder(file: &ProgramFile) -> String {
    let name = std::path::Path::new(&file.path)
        .file_name()
        .unwrap_or_default();
    format!("{}/{}", super::wire::PROGRAM_FOLDER, name.display())
}
