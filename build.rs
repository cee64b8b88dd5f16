//! Makes what the program embeds, so that an installed one needs no other file: the shipped scenarios,
//! and the libraries and the carrier of the native runner.
#![expect(
    clippy::disallowed_methods,
    reason = "reads what cargo says and writes what the program includes"
)]

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

/// The folder with the scenarios, and the tables that they name.
const HOME: &str = "scenarios";
const LIBRARY: &str = "src/guest/native/library";
/// The library and the simulator both compile this folder.
const WIRE: &str = "src/guest/wire";
const CARRIER: &str = "src/guest/native/carrier.rs";
const DRAWS: &str = "src/guest/native/draws.rs";
const NATIVE_TARGET: &str = "x86_64-unknown-linux-gnu";
/// The address space that the library takes in a program. Another size changes the runs of servers.
const LIBRARY_BYTES: u64 = 1 << 20;

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(native_runner)");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets it"));

    let runs_programs = env::var_os("CARGO_FEATURE_PROGRAM").is_some();
    if runs_programs && env::var("TARGET").is_ok_and(|target| target == NATIVE_TARGET) {
        compile_library(&out)?;
        compile_carrier(&out)?;
        compile_draws(&out)?;
        println!("cargo::rustc-cfg=native_runner");
    }

    pack_scenarios(&out)
}

fn compile_library(out: &Path) -> io::Result<()> {
    println!("cargo::rerun-if-changed={LIBRARY}");
    println!("cargo::rerun-if-changed={WIRE}");

    let flags = [
        "--crate-name=atropos_native",
        "--crate-type=cdylib",
        // A backtrace can begin in a hook of the library.
        "-Cforce-unwind-tables=yes",
        "-Cstrip=debuginfo",
        "-Clink-arg=-Wl,-z,initfirst",
    ];

    let library = out.join("native.so");
    compile(&format!("{LIBRARY}/lib.rs"), &flags, &library)?;
    pad_library(&library)
}

fn compile_carrier(out: &Path) -> io::Result<()> {
    println!("cargo::rerun-if-changed={CARRIER}");
    compile(CARRIER, &["-Cstrip=symbols"], &out.join("carrier"))
}

/// Any C library must be able to load it, so it needs none.
fn compile_draws(out: &Path) -> io::Result<()> {
    println!("cargo::rerun-if-changed={DRAWS}");

    let flags = [
        "--crate-type=cdylib",
        "-Cstrip=symbols",
        "-Clink-arg=-nostdlib",
    ];
    compile(DRAWS, &flags, &out.join("draws.so"))
}

/// The flags do not follow the profile, so that a seed gives the same run in every build.
fn compile(source: &str, flags: &[&str], target: &Path) -> io::Result<()> {
    let mut rustc = Command::new(env::var_os("RUSTC").expect("cargo sets it"));
    rustc.arg(source).args(flags).arg("-o").arg(target);
    rustc.args(["--edition=2024", "--target", NATIVE_TARGET]);
    rustc.args([
        "-Copt-level=2",
        "-Clto",
        "-Ccodegen-units=1",
        "-Cpanic=abort",
    ]);

    if let Ok(linker) = env::var("RUSTC_LINKER") {
        rustc.arg(format!("-Clinker={linker}"));
    }

    match rustc.status()?.success() {
        true => Ok(()),
        false => Err(io::Error::other(format!("`{source}` does not compile"))),
    }
}

/// Extends the last segment with zeros. No flag does this in all linkers.
///
/// The size of the library moves all later mappings of a program, and the runs of Redis depend on
/// addresses. So another compiler or one more function would otherwise give a seed another run.
fn pad_library(path: &Path) -> io::Result<()> {
    // The fields of the file's header, and of a segment's header (`man 5 elf`).
    const E_PHOFF: Range<usize> = 32..40;
    const E_PHNUM: Range<usize> = 56..58;
    const P_TYPE: Range<usize> = 0..4;
    const P_VADDR: Range<usize> = 16..24;
    const P_MEMSZ: Range<usize> = 40..48;
    const SEGMENT_HEADER_BYTES: usize = 56;
    const PT_LOAD: u64 = 1;

    let mut file = fs::read(path)?;
    let offset = read_number(&file[E_PHOFF]) as usize;
    let count = read_number(&file[E_PHNUM]) as usize;

    let (segments, _) = file[offset..].as_chunks_mut::<SEGMENT_HEADER_BYTES>();
    let segment = segments
        .iter_mut()
        .take(count)
        .rfind(|segment| read_number(&segment[P_TYPE]) == PT_LOAD)
        .expect("a library has segments");

    let start = read_number(&segment[P_VADDR]);
    let end = start + read_number(&segment[P_MEMSZ]);
    if end > LIBRARY_BYTES {
        println!("cargo::warning=the native library is too large: servers will run differently");
        return Ok(());
    }

    segment[P_MEMSZ].copy_from_slice(&(LIBRARY_BYTES - start).to_le_bytes());
    fs::write(path, file)
}

fn read_number(field: &[u8]) -> u64 {
    let mut bytes = [0; 8];
    bytes[..field.len()].copy_from_slice(field);
    u64::from_le_bytes(bytes)
}

fn pack_scenarios(out: &Path) -> io::Result<()> {
    println!("cargo::rerun-if-changed={HOME}");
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
    fs::write(out.join("scenarios.deflate"), packed)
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
