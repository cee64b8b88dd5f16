//! Reads gzipped files, and names the other kinds of compressed file.

use std::io::{self, Cursor, ErrorKind, Read};

use flate2::read::MultiGzDecoder;

const GZIP_SIGNATURE: &[u8] = b"\x1f\x8b";

/// A kind of file that atropos cannot read.
struct Packing {
    name: &'static str,
    signature: &'static [u8],
    /// The position of the signature in the file.
    offset: usize,
    /// Writes the content to stdout.
    command: &'static str,
}

const fn at_start(name: &'static str, signature: &'static [u8], command: &'static str) -> Packing {
    Packing {
        name,
        signature,
        offset: 0,
        command,
    }
}

const fn tar_archive(signature: &'static [u8]) -> Packing {
    Packing {
        offset: 257,
        ..at_start("a tar archive", signature, "tar -xOf")
    }
}

const PACKINGS: [Packing; 11] = [
    // Only the content of a gzipped file is compared with this signature.
    at_start("compressed twice with gzip", GZIP_SIGNATURE, "gzip -dc"),
    at_start("compressed with zstd", b"\x28\xb5\x2f\xfd", "zstd -dc"),
    at_start("compressed with xz", b"\xfd7zXZ\0", "xz -dc"),
    at_start("compressed with lzma", b"\x5d\0\0", "xz -dc"),
    at_start("compressed with bzip2", b"BZh", "bzip2 -dc"),
    at_start("compressed with lz4", b"\x04\x22\x4d\x18", "lz4 -dc"),
    at_start("compressed with `compress`", b"\x1f\x9d", "gzip -dc"),
    at_start("a zip archive", b"PK\x03\x04", "unzip -p"),
    at_start("a 7z archive", b"7z\xbc\xaf\x27\x1c", "7z x -so"),
    // POSIX and GNU have different signatures.
    tar_archive(b"ustar\0"),
    tar_archive(b"ustar  \0"),
];

pub(super) fn is_gzipped(start: &[u8]) -> bool {
    start.starts_with(GZIP_SIGNATURE)
}

/// Fails if `start` is the beginning of a compressed file or of an archive.
pub(super) fn reject_packed_file(start: &[u8]) -> io::Result<()> {
    let is_match = |packing: &&Packing| {
        let rest = start.get(packing.offset..).unwrap_or_default();
        rest.starts_with(packing.signature)
    };

    match PACKINGS.iter().find(is_match) {
        None => Ok(()),
        Some(Packing { name, command, .. }) => Err(io::Error::other(format!(
            "it is {name}, and atropos reads only plain and gzipped files: unpack it first, as \
             with `{command} FILE`"
        ))),
    }
}

/// The content of all members of a gzipped file.
pub(super) struct GzipReader<R>(MultiGzDecoder<io::Chain<Cursor<Vec<u8>>, R>>);

impl<R: Read> GzipReader<R> {
    /// The file consists of `start` and `rest`.
    pub(super) fn new(start: Vec<u8>, rest: R) -> Self {
        GzipReader(MultiGzDecoder::new(Cursor::new(start).chain(rest)))
    }

    /// Returns the name that the file had before its compression, if its header has one.
    pub(super) fn find_original_name(&self) -> Option<String> {
        let name = self.0.header()?.filename()?;
        Some(String::from_utf8_lossy(name).into_owned())
    }
}

impl<R: Read> Read for GzipReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| {
            let problem = match error.kind() {
                ErrorKind::UnexpectedEof => "the gzip data is truncated".to_owned(),
                ErrorKind::InvalidInput => format!("the gzip data is damaged ({error})"),
                _ => return error,
            };

            let message = format!("{problem}: copy or compress the file again");
            io::Error::new(ErrorKind::InvalidData, message)
        })
    }
}
