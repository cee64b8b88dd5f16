//! Reads gzipped files, and names the other kinds of compressed file.

use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read};

use flate2::bufread::GzDecoder;

const GZIP_SIGNATURE: &[u8] = b"\x1f\x8b";
const BUFFER_BYTES: usize = 32 << 10;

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

/// The content of all members of a gzipped file. Zeros may follow the last member, as for `gzip`.
pub(super) struct GzipReader<R> {
    /// `None` after the last member.
    member: Option<GzDecoder<PackedBytes<R>>>,
    /// Each later read fails too, because a parser that reads ahead may drop the first error.
    damage: Option<String>,
}

type PackedBytes<R> = BufReader<io::Chain<Cursor<Vec<u8>>, R>>;

impl<R: Read> GzipReader<R> {
    /// The file consists of `start` and `rest`.
    pub(super) fn new(start: Vec<u8>, rest: R) -> Self {
        let source = BufReader::with_capacity(BUFFER_BYTES, Cursor::new(start).chain(rest));
        GzipReader {
            member: Some(GzDecoder::new(source)),
            damage: None,
        }
    }

    /// Returns the name that the file had before its compression, if its header has one.
    pub(super) fn find_original_name(&self) -> Option<String> {
        let name = self.member.as_ref()?.header()?.filename()?;
        Some(String::from_utf8_lossy(name).into_owned())
    }

    fn read_members(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.member {
            let length = member.read(buffer)?;
            if length > 0 || buffer.is_empty() {
                return Ok(length);
            }

            let has_next = has_further_member(member.get_mut())?;
            let ended = self.member.take().filter(|_| has_next);
            self.member = ended.map(|ended| GzDecoder::new(ended.into_inner()));
        }

        Ok(0)
    }
}

impl<R: Read> Read for GzipReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let problem = match self.damage.take() {
            Some(problem) => problem,
            None => match self.read_members(buffer) {
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => "truncated".to_owned(),
                Err(error) if error.kind() == ErrorKind::InvalidInput => {
                    format!("damaged ({error})")
                }
                other => return other,
            },
        };

        let message = format!("the gzip data is {problem}: copy or compress the file again");
        self.damage = Some(problem);
        Err(io::Error::new(ErrorKind::InvalidData, message))
    }
}

/// Fails unless a member or only zeros follow. Other bytes may be events in a damaged member.
fn has_further_member(source: &mut impl BufRead) -> io::Result<bool> {
    let next = source.fill_buf()?;
    let start = &next[..next.len().min(GZIP_SIGNATURE.len())];
    if !start.is_empty() && GZIP_SIGNATURE.starts_with(start) {
        return Ok(true);
    }

    for byte in source.bytes() {
        if byte? != 0 {
            let problem = "other bytes follow its end";
            return Err(io::Error::new(ErrorKind::InvalidInput, problem));
        }
    }

    Ok(false)
}
