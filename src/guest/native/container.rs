//! Finds the first program of a host with an image, and its user and its variables, as Docker would.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use super::command::Invocation;
use super::executable::{Mapper, inspect_executable};
use crate::base::keys::quote_input;
use crate::guest::images::{Account, Container};
use crate::guest::kernel::Kernel;
use crate::guest::servers::CommandLine;
use crate::guest::wire::image::{Image, Loader};
use crate::guest::wire::root::RootSetup;

const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Linux follows as many scripts, and reads as many bytes of each.
const MAX_SCRIPTS: usize = 5;
const HEAD_BYTES: u64 = 256;

/// The files of a host, as its programs see them.
pub(super) struct Root<'a> {
    pub(super) kernel: &'a Kernel,
    pub(super) container: &'a Container,
}

impl Root<'_> {
    /// Also returns the real working folder, and the variables that the container has by itself.
    pub(super) fn prepare(
        &self,
        host_name: &str,
    ) -> Result<(RootSetup, PathBuf, BTreeMap<String, OsString>), String> {
        let read = |path: &str| {
            let bytes = self.locate(path).and_then(|real| fs::read(real).ok());
            String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()
        };
        let account = Account::find(
            &self.container.user,
            [&read("/etc/passwd"), &read("/etc/group")],
        )?;

        let name = &self.container.working_folder;
        let missing = || format!("its working folder {} is no folder", quote_input(name));
        let folder = self
            .kernel
            .folder
            .resolve(name.as_bytes())
            .map_err(|_| missing())?;
        let real_folder = self
            .locate(name)
            .filter(|real| real.is_dir())
            .ok_or_else(missing)?;

        let defaults = [
            ("PATH", DEFAULT_PATH),
            ("HOSTNAME", host_name),
            ("HOME", &account.home),
        ];
        let of_image = self.container.trees[0].config.environment.iter();
        let variables = defaults
            .into_iter()
            .chain(of_image.filter_map(|one| one.split_once('=')));
        let variables = variables
            .map(|(name, value)| (name.to_owned(), value.into()))
            .collect();

        let disk = &self
            .kernel
            .devices
            .as_ref()
            .expect("a host has devices")
            .disk;
        let setup = RootSetup {
            mounts: (disk.list_mounts(&self.kernel.folder)).map_err(|error| error.to_string())?,
            working_folder: if folder.name.is_empty() {
                b"/".into()
            } else {
                folder.name
            },
            credentials: account.credentials,
            is_init: false,
        };
        Ok((setup, real_folder, variables))
    }

    /// `search_path` is the variable `PATH` of the command.
    pub(super) fn compose_command(
        &self,
        line: &CommandLine,
        search_path: &OsStr,
    ) -> Result<Invocation, String> {
        let mut name = self.find_program(&line.program, &search_path.to_string_lossy())?;
        let mut arguments =
            Vec::from_iter([&line.program].into_iter().chain(&line.arguments).cloned());

        for _ in 0..=MAX_SCRIPTS {
            let executable = self.locate_executable(&name)?;
            let Some(words) = read_interpreter(&executable) else {
                let arguments = arguments.into_iter().map(OsString::from).collect();
                return Ok(Invocation {
                    executable,
                    arguments,
                });
            };

            if words[0].ends_with('\r') {
                return Err(format!(
                    "{} has the line ends of Windows: convert them",
                    quote_input(&name)
                ));
            }

            let script = std::mem::replace(&mut name, words[0].clone());
            arguments.splice(..1, words.into_iter().chain([script]));
        }
        Err("its interpreters name each other in a loop".to_owned())
    }

    /// Returns `None` for a static executable.
    pub(super) fn find_loader(&self, image: &Image) -> Result<Option<Loader>, String> {
        if image.is_static {
            return Ok(None);
        }

        let path = self.locate_executable(&String::from_utf8_lossy(&image.loader))?;
        Ok(Some(Loader {
            image: inspect_executable(&path, Mapper::Library)?,
            path: path.into_os_string().into_encoded_bytes(),
        }))
    }

    fn find_program(&self, program: &str, search_path: &str) -> Result<String, String> {
        if program.contains('/') {
            return Ok(program.to_owned());
        }

        let mut paths = search_path
            .split(':')
            .map(|folder| format!("{folder}/{program}"));
        paths
            .find(|path| self.locate_executable(path).is_ok())
            .ok_or_else(|| {
                format!(
                    "the image has no such program in its `PATH`, which is {}",
                    quote_input(search_path)
                )
            })
    }

    fn locate_executable(&self, path: &str) -> Result<PathBuf, String> {
        const FOR_ANYONE: u32 = 0o111;

        let real = self.locate(path).filter(|real| real.is_file());
        let real = real.ok_or_else(|| format!("the image has no file {}", quote_input(path)))?;

        match fs::metadata(&real).is_ok_and(|file| file.permissions().mode() & FOR_ANYONE != 0) {
            true => Ok(real),
            false => Err(format!(
                "{} is not executable: use `chmod +x`",
                quote_input(path)
            )),
        }
    }

    /// A relative `path` starts in the working folder. Returns `None` for a device.
    fn locate(&self, path: &str) -> Option<PathBuf> {
        let start = if path.starts_with('/') {
            ""
        } else {
            &self.container.working_folder
        };
        let file = self
            .kernel
            .folder
            .resolve(format!("{start}/{path}").as_bytes())
            .ok()?;

        let real = OsStr::from_bytes(&file.real);
        (!file.real.starts_with(b"/")).then(|| self.kernel.real_folder().join(real))
    }
}

/// Returns the interpreter of a script, and its argument if it has one, as the kernel reads them.
fn read_interpreter(file: &std::path::Path) -> Option<Vec<String>> {
    let mut head = Vec::new();
    let file = fs::File::open(file).ok()?;
    file.take(HEAD_BYTES).read_to_end(&mut head).ok()?;

    let head = String::from_utf8_lossy(head.strip_prefix(b"#!")?);
    let is_blank = |c| c == ' ' || c == '\t';
    let line = head.split('\n').next()?.trim_matches(is_blank);

    let words = line
        .splitn(2, is_blank)
        .map(|word| word.trim_start_matches(is_blank));
    Some(words.map(str::to_owned).collect())
}
