//! Packs the shipped scenarios into the program, so that an installed one has them in any folder.
#![expect(
    clippy::disallowed_methods,
    reason = "reads what cargo says and writes what the program includes"
)]

use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// The folder with the scenarios, and the tables that they name.
const HOME: &str = "scenarios";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={HOME}");
    println!("cargo::rerun-if-changed=build.rs");
    let mut files = Vec::new();
    collect(Path::new(HOME), &mut files)?;

    // A folder is listed in no order, and the same source must give the same program.
    files.sort();
    let mut archive = Vec::new();
    for path in files {
        let below = path.strip_prefix(HOME).expect("it was found there");
        let name: Vec<_> = below.iter().map(|part| part.to_string_lossy()).collect();
        let content = fs::read(&path)?;
        archive.extend(format!("{} {}\n", content.len(), name.join("/")).bytes());
        archive.extend(content);
    }

    let packed = miniz_oxide::deflate::compress_to_vec(&archive, 9);
    let out = env::var_os("OUT_DIR").expect("cargo sets it");
    fs::write(Path::new(&out).join("scenarios.deflate"), packed)
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            collect(&entry.path(), files)?;
        } else {
            files.push(entry.path());
        }
    }
    Ok(())
}
