//! The root of one host: its image, its mounts, and the settings that replace those of the image.

use std::convert::Infallible;
use std::sync::Arc;

use super::{READ_ONLY, Tree, TreeKind, open_tree};
use crate::base::keys::{ProgramFile, SettingType, SettingValue, Settings, quote_input};
use crate::guest::wire::linux::{SIGRTMAX, SIGTERM};
use crate::guest::{Inspection, ServerConfig};

/// The host has these folders from atropos.
const FOLDERS_OF_SYSTEM: [&str; 4] = ["/atropos", "/dev", "/proc", "/sys"];

pub(in crate::guest) struct Container {
    /// The image, and then the sources of the bind mounts.
    pub(in crate::guest) trees: Vec<Arc<Tree>>,
    /// A mount precedes those within it.
    pub(in crate::guest) mounts: Vec<ContainerMount>,
    /// As for `docker run --user`.
    pub(in crate::guest) user: String,
    pub(in crate::guest) working_folder: String,
    pub(in crate::guest) stop_signal: i32,
}

pub(in crate::guest) struct ContainerMount {
    pub(in crate::guest) target: String,
    pub(in crate::guest) kind: MountKind,
    pub(in crate::guest) is_read_only: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::guest) enum MountKind {
    /// Keeps the files of the image. The whole root is on the disk, so it needs only its folder.
    Volume,
    Memory,
    /// With the index of its tree.
    Bind(usize),
}

/// The key `mounts`. Each has its path on the host.
#[derive(Clone, PartialEq, Default, Debug)]
pub(crate) struct Mounts(pub(crate) Vec<(&'static str, MountSource)>);

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum MountSource {
    Volume { is_read_only: bool },
    Memory,
    Bind(ProgramFile),
}

impl Container {
    /// `config` has the keys of the service of the host. Returns `None` without an image.
    pub(in crate::guest) fn open(config: &ServerConfig) -> Result<Option<Self>, String> {
        let Some(file) = &config.image else {
            return Ok(None);
        };

        let open = |kind, file: &ProgramFile| {
            let tree = open_tree(kind, &file.path)?;
            Inspection::report_tree(&file.name, &tree);
            Ok::<_, String>(tree)
        };
        let image = open(TreeKind::Image, file)?;
        let mut trees = vec![Arc::clone(&image)];

        let mut sources =
            Vec::from_iter(config.mounts.0.iter().map(|(at, one)| (*at, one.clone())));
        for target in image.config.volumes.keys() {
            let is_read_only = false;
            if config.mounts.find(target.trim_end_matches('/')).is_none() {
                sources.push((target, MountSource::Volume { is_read_only }));
            }
        }
        sources.sort_by_key(|(target, _)| *target);

        let mut mounts = Vec::new();
        for (target, source) in sources {
            let (kind, is_read_only) = match source {
                MountSource::Volume { is_read_only } => (MountKind::Volume, is_read_only),
                MountSource::Memory => (MountKind::Memory, false),
                MountSource::Bind(file) => {
                    trees.push(open(TreeKind::Mount, &file)?);
                    (
                        MountKind::Bind(trees.len() - 1),
                        file.name.ends_with(READ_ONLY),
                    )
                }
            };

            mounts.push(ContainerMount {
                target: target.to_owned(),
                kind,
                is_read_only,
            });
        }

        let own = &image.config;
        let signal = config.stop_signal.as_ref().unwrap_or(&own.stop_signal);
        let folder = config.working_folder.as_ref().unwrap_or(&own.working_dir);

        Ok(Some(Container {
            trees,
            mounts,
            user: config.user.as_ref().unwrap_or(&own.user).clone(),
            working_folder: format!("/{}", folder.trim_start_matches('/')),
            stop_signal: parse_signal(signal).unwrap_or(SIGTERM),
        }))
    }
}

impl Mounts {
    pub(crate) const KEY: &str = "mounts";

    pub(crate) fn find(&self, target: &str) -> Option<&MountSource> {
        let (_, source) = self.0.iter().find(|(own, _)| *own == target)?;
        Some(source)
    }

    /// Those of `more` replace the mounts at the same paths.
    pub(in crate::guest) fn add(&mut self, more: &Mounts) {
        self.0.retain(|(target, _)| more.find(target).is_none());
        self.0.extend_from_slice(&more.0);
    }

    /// Returns the mount of `tmpfs` within which `path` lies.
    pub(crate) fn find_memory_around(&self, path: &str) -> Option<&'static str> {
        let is_around = |(target, source): &&(&str, MountSource)| {
            *source == MountSource::Memory && path.starts_with(&format!("{target}/"))
        };
        self.0.iter().find(is_around).map(|(target, _)| *target)
    }
}

impl MountSource {
    /// Returns `None` for a path.
    pub(crate) fn from_word(word: &str) -> Option<Self> {
        let is_read_only = word.ends_with(READ_ONLY);

        match word.strip_suffix(READ_ONLY).unwrap_or(word) {
            "volume" => Some(MountSource::Volume { is_read_only }),
            "tmpfs" if !is_read_only => Some(MountSource::Memory),
            _ => None,
        }
    }
}

impl SettingType for Mounts {
    type Literal = Infallible;

    fn from_literal(none: Infallible) -> Self {
        match none {}
    }

    fn get(settings: &Settings, key: &str) -> Option<Self> {
        let table = settings.table(key)?;
        let mounts = table.iter().filter_map(|(target, value)| match value {
            SettingValue::Text(word) => Some((target, MountSource::from_word(word)?)),
            SettingValue::Program(file) => Some((target, MountSource::Bind(file.clone()))),
            _ => None,
        });

        Some(Mounts(mounts.collect()))
    }
}

/// Also judges the path of one of the `files` on a host with an image.
pub(crate) fn check_target_of_mount(path: &str) -> Result<(), String> {
    let is_plain = |name: &str| !["", ".", ".."].contains(&name) && !name.contains('\0');
    if !(path.strip_prefix('/')).is_some_and(|rest| rest.split('/').all(is_plain)) {
        return Err(
            "expected an absolute path without `..` or a final slash, such as `/data`".to_owned(),
        );
    }

    let is_within = |folder: &&str| format!("{path}/").starts_with(&format!("{folder}/"));
    match FOLDERS_OF_SYSTEM.into_iter().find(is_within) {
        Some(folder) => Err(format!("atropos provides all of {}", quote_input(folder))),
        None => Ok(()),
    }
}

/// Accepts the forms of Docker: `SIGINT`, `int`, `2` and `SIGRTMIN+3`.
pub(crate) fn parse_signal(text: &str) -> Option<i32> {
    const NAMES: [&str; 31] = [
        "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2",
        "PIPE", "ALRM", "TERM", "STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG",
        "XCPU", "XFSZ", "VTALRM", "PROF", "WINCH", "IO", "PWR", "SYS",
    ];
    /// That of glibc.
    const FIRST_REAL_TIME: i32 = 34;

    let upper = text.to_ascii_uppercase();
    let name = upper.strip_prefix("SIG").unwrap_or(&upper);

    let number = match name.strip_prefix("RTMIN") {
        Some("") => FIRST_REAL_TIME,
        Some(offset) => FIRST_REAL_TIME.checked_add(offset.parse().ok()?)?,
        None => (1..)
            .zip(NAMES)
            .find(|(_, known)| *known == name)
            .map_or(name.parse().ok(), |(number, _)| Some(number))?,
    };
    (1..=SIGRTMAX).contains(&number).then_some(number)
}
