//! Finds the parts of an image by their names, in an archive or in a folder.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::{Component, Path, PathBuf};

use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

use super::builder::{BuildError, MAX_BYTES, copy_bytes};
use super::cache::Progress;
use super::entries::HeaderLimit;
use crate::base::keys::quote_input;

pub(super) enum Blobs {
    Folder(PathBuf),
    /// An archive without compression, and the offset and the size of each file in it.
    Archive(PathBuf, BTreeMap<PathBuf, [u64; 2]>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Compression {
    None,
    Gzip,
    Zstandard,
}

impl Blobs {
    /// A compressed archive is expanded into the file `scratch`.
    pub(super) fn open(
        source: &Path,
        scratch: &Path,
        progress: &Progress,
    ) -> Result<Self, BuildError> {
        if source.is_dir() {
            return Ok(Blobs::Folder(source.to_owned()));
        }

        let mut file = BufReader::new(open_file(source)?);
        let mut path = source;

        if detect_compression(&mut file)? != Compression::None {
            progress.begin_step(file.get_ref().metadata()?.len());

            let mut content = decompress(progress.follow(file))?.take(MAX_BYTES + 1);
            if copy_bytes(&mut content, &mut File::create(scratch)?)? > MAX_BYTES {
                return Err(BuildError::of_size());
            }
            path = scratch;
        }

        let files = list_files(open_file(path)?)?;
        Ok(Blobs::Archive(path.to_owned(), files))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.locate(name).is_some()
    }

    /// True if the archive has a file whose path fulfils the condition.
    pub(super) fn has_any(&self, condition: impl Fn(&Path) -> bool) -> bool {
        match self {
            Blobs::Folder(_) => false,
            Blobs::Archive(_, files) => files.keys().any(|path| condition(path)),
        }
    }

    /// The name `None` stands for the whole archive.
    pub(super) fn read(&self, name: Option<&str>) -> Result<io::Take<File>, BuildError> {
        let (path, [offset, size]) = match (name, self) {
            (Some(name), _) => self.locate(name).ok_or_else(|| {
                BuildError::of_damage(format_args!("it lacks {}", quote_input(name)))
            })?,
            (None, Blobs::Archive(path, _) | Blobs::Folder(path)) => {
                (path.clone(), [0, fs::metadata(path)?.len()])
            }
        };

        let mut file = open_file(&path)?;
        file.seek(SeekFrom::Start(offset))?;
        Ok(file.take(size))
    }

    /// No name and no link may lead out of a folder.
    fn locate(&self, name: &str) -> Option<(PathBuf, [u64; 2])> {
        let name = simplify(Path::new(name))?;

        match self {
            Blobs::Archive(path, files) => Some((path.clone(), *files.get(&name)?)),
            Blobs::Folder(folder) => {
                let path = folder.join(name).canonicalize().ok()?;
                let file = fs::metadata(&path).ok().filter(fs::Metadata::is_file)?;
                path.starts_with(folder).then_some((path, [0, file.len()]))
            }
        }
    }
}

fn open_file(path: &Path) -> Result<File, BuildError> {
    File::open(path).map_err(|error| BuildError::Source(format!("it cannot be read: {error}")))
}

/// Old versions of Docker store equal layers once, and link to them.
fn list_files(file: File) -> Result<BTreeMap<PathBuf, [u64; 2]>, BuildError> {
    const NO_ARCHIVE: &str = "it is no archive: expected the file of `docker save`, or a folder";

    let size = file.metadata()?.len();
    let limit = HeaderLimit::new();
    let mut archive = limit.open(file);
    let mut files = BTreeMap::new();
    let mut links = Vec::new();
    let mut is_empty = true;

    for entry in limit.follow(archive.entries_with_seek().map_err(BuildError::of_damage)?) {
        let entry = entry.map_err(|error| match is_empty {
            true => BuildError::Source(NO_ARCHIVE.to_owned()),
            false => error,
        })?;
        is_empty = false;

        let path = entry.path().map_err(BuildError::of_damage)?.into_owned();
        if entry.size() > MAX_BYTES {
            return Err(BuildError::of_size());
        }
        if entry.raw_file_position() + entry.size() > size {
            let name = quote_input(&path.to_string_lossy());
            return Err(BuildError::of_damage(format_args!("it ends within {name}")));
        }

        let kind = entry.header().entry_type();
        match entry.link_name().map_err(BuildError::of_damage)? {
            Some(target) if kind.is_symlink() => {
                links.push((path.clone(), path.with_file_name(&*target)));
            }
            Some(target) if kind.is_hard_link() => links.push((path, target.into_owned())),
            _ => files.extend(
                simplify(&path).map(|path| (path, [entry.raw_file_position(), entry.size()])),
            ),
        }
    }

    for (path, target) in links {
        let place = simplify(&target).and_then(|target| files.get(&target).copied());
        files.extend(simplify(&path).zip(place));
    }

    match is_empty {
        true => Err(BuildError::Source(NO_ARCHIVE.to_owned())),
        false => Ok(files),
    }
}

/// Returns `None` for a path that leaves its start.
fn simplify(path: &Path) -> Option<PathBuf> {
    let mut plain = PathBuf::new();

    for part in path.components() {
        match part {
            Component::Normal(name) => plain.push(name),
            Component::ParentDir => plain.pop().then_some(())?,
            _ => {}
        }
    }
    Some(plain)
}

/// The names and the media types of parts are no reliable sign of their compression.
pub(super) fn decompress<'a>(source: impl Read + 'a) -> Result<Box<dyn Read + 'a>, BuildError> {
    let mut source = BufReader::with_capacity(64 << 10, source);

    Ok(match detect_compression(&mut source)? {
        Compression::None => Box::new(source),
        Compression::Gzip => Box::new(MultiGzDecoder::new(source)),
        Compression::Zstandard => Box::new(ZstandardFrames {
            source,
            frame: FrameDecoder::new(),
        }),
    })
}

fn detect_compression(source: &mut impl BufRead) -> Result<Compression, BuildError> {
    let refuse = |tool| {
        let message =
            format!("it is compressed with {tool}: expected gzip, zstd or no compression");
        Err(BuildError::Source(message))
    };

    match source.fill_buf().map_err(BuildError::of_damage)? {
        [0x1f, 0x8b, ..] => Ok(Compression::Gzip),
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => {
            Ok(Compression::Zstandard)
        }
        [0xfd, b'7', b'z', b'X', b'Z', ..] => refuse("xz"),
        [b'B', b'Z', b'h', b'1'..=b'9', b'1', b'A', b'Y', ..] => refuse("bzip2"),
        // Windows PowerShell converts whatever `>` redirects into text.
        [0xff, 0xfe, ..] => Err(BuildError::of_damage(
            "it has become UTF-16; write it with `docker save -o FILE`, and not with `>`",
        )),
        _ => Ok(Compression::None),
    }
}

/// Podman writes a frame for each file, and frames to skip (RFC 8878, section 3.1).
struct ZstandardFrames<R> {
    source: R,
    frame: FrameDecoder,
}

impl<R: BufRead> Read for ZstandardFrames<R> {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        while self.frame.can_collect() == 0 {
            if !self.frame.is_finished() {
                let amount = BlockDecodingStrategy::UptoBlocks(8);
                (self.frame.decode_blocks(&mut self.source, amount)).map_err(io::Error::other)?;
                continue;
            }
            if self.source.fill_buf()?.is_empty() {
                return Ok(0);
            }

            match self.frame.reset(&mut self.source) {
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => {
                    io::copy(&mut (&mut self.source).take(length.into()), &mut io::sink())?;
                }
                result => result.map_err(io::Error::other)?,
            }
        }
        self.frame.read(target)
    }
}
