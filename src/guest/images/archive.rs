//! Selects an image in the file of `docker save` or in an OCI layout, and applies its layers.
//!
//! Sources: moby/docker-image-spec, and opencontainers/image-spec.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::Path;

use base16ct::lower::encode_string;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use tar::EntryType;

use super::blobs::{Blobs, decompress};
use super::builder::{BuildError, Content, MAX_BYTES, TreeBuilder, copy_bytes};
use super::cache::Progress;
use super::entries::HeaderLimit;
use super::{ImageConfig, accept_null};
use crate::base::keys::quote_input;
use crate::guest::wire::Attributes;

const MANIFEST: &str = "manifest.json";
const INDEX: &str = "index.json";
/// Containerd has the same limit for a manifest.
const MAX_JSON_BYTES: u64 = 4 << 20;
/// An index can name itself.
const MAX_INDICES: usize = 1_000;

/// One entry of `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SavedImage {
    config: String,
    #[serde(default, rename = "RepoTags", deserialize_with = "accept_null")]
    names: Vec<String>,
    #[serde(deserialize_with = "accept_null")]
    layers: Vec<String>,
}

/// An index has `manifests`, and a manifest has the other two.
#[derive(Deserialize, Default)]
#[serde(default)]
struct Document {
    #[serde(deserialize_with = "accept_null")]
    manifests: Vec<Descriptor>,
    config: Option<Descriptor>,
    #[serde(deserialize_with = "accept_null")]
    layers: Vec<Descriptor>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    #[serde(default, deserialize_with = "accept_null")]
    annotations: BTreeMap<String, String>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Configuration {
    architecture: String,
    os: String,
    #[serde(deserialize_with = "accept_null")]
    config: ImageConfig,
    rootfs: Layers,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Layers {
    /// The hash of each layer without its compression.
    #[serde(deserialize_with = "accept_null")]
    diff_ids: Vec<String>,
}

/// True if the folder has the parts of images, and not the files of a root.
pub(super) fn is_layout(folder: &Path) -> bool {
    let has = |name| folder.join(name).symlink_metadata().is_ok();
    has("oci-layout") || (has(MANIFEST) && has("repositories"))
}

/// Returns the id of the image, and its configuration.
pub(super) fn unpack_image(
    blobs: &Blobs,
    name: Option<&str>,
    builder: &mut TreeBuilder,
    progress: &Progress,
) -> Result<(String, ImageConfig), BuildError> {
    // With the store of containerd, `index.json` can omit images.
    let images = if blobs.has(MANIFEST) {
        read_json(blobs, MANIFEST)?.0
    } else if blobs.has(INDEX) {
        list_images_of_layout(blobs)?
    } else {
        return unpack_root(blobs, name, builder, progress);
    };

    let (image, configuration, id) = select_platform(blobs, select_name(images, name)?)?;
    let hashes = &configuration.rootfs.diff_ids;
    if hashes.len() != image.layers.len() {
        return Err(BuildError::of_damage(
            "its manifest and its configuration have other layers",
        ));
    }

    let layers = image.layers.iter().map(|layer| blobs.read(Some(layer)));
    let layers = layers.collect::<Result<Vec<_>, _>>()?;
    progress.begin_step(layers.iter().map(io::Take::limit).sum());

    for ((number, layer), expected) in (1..).zip(layers).zip(hashes) {
        let found = apply_layer(progress.follow(layer), builder)?;
        if expected.starts_with("sha256:") && found != *expected {
            let why = format_args!("the layer {number} does not have its checksum");
            return Err(BuildError::of_damage(why));
        }
    }
    Ok((id, configuration.config))
}

/// `docker export` writes the files of a container without any configuration.
fn unpack_root(
    blobs: &Blobs,
    name: Option<&str>,
    builder: &mut TreeBuilder,
    progress: &Progress,
) -> Result<(String, ImageConfig), BuildError> {
    // The manifest comes last.
    let is_part = |path: &Path| {
        path.starts_with("blobs") || path.ends_with("layer.tar") || is_named_by_hash(path)
    };
    if blobs.has_any(is_part) || matches!(blobs, Blobs::Folder(_)) {
        return Err(BuildError::of_damage(format_args!(
            "it has neither `{MANIFEST}` nor `{INDEX}`"
        )));
    }
    reject_name(name)?;

    let whole = blobs.read(None)?;
    progress.begin_step(whole.limit());
    Ok((
        apply_layer(progress.follow(whole), builder)?,
        ImageConfig::default(),
    ))
}

pub(super) fn reject_name(name: Option<&str>) -> Result<(), BuildError> {
    match name {
        Some(name) => Err(BuildError::Source(format!(
            "it has the files of one root, and no named images: remove {}",
            quote_input(&format!(":{name}"))
        ))),
        None => Ok(()),
    }
}

fn is_named_by_hash(path: &Path) -> bool {
    path.parent() == Some(Path::new("")) && find_hash(&path.to_string_lossy()).is_some()
}

fn find_hash(name: &str) -> Option<&str> {
    let stem = Path::new(name).file_stem()?.to_str()?;
    (stem.len() == 64 && stem.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(stem)
}

/// Docker omits the manifests of the platforms that it has not pulled.
fn list_images_of_layout(blobs: &Blobs) -> Result<Vec<SavedImage>, BuildError> {
    const KEYS_OF_NAMES: [&str; 2] = [
        "io.containerd.image.name",
        "org.opencontainers.image.ref.name",
    ];
    let locate = |one: &Descriptor| format!("blobs/{}", one.digest.replacen(':', "/", 1));

    let mut images = Vec::new();
    let mut pending = vec![(INDEX.to_owned(), Vec::new())];

    for _ in 0..MAX_INDICES {
        let Some((path, names)) = pending.pop() else {
            return Ok(images);
        };
        let (document, _): (Document, _) = read_json(blobs, &path)?;

        for one in document.manifests.iter().rev() {
            let own = KEYS_OF_NAMES
                .iter()
                .find_map(|key| one.annotations.get(*key));
            let names = own.map_or(names.clone(), |name| vec![name.clone()]);

            if path == INDEX || blobs.has(&locate(one)) {
                pending.push((locate(one), names));
            }
        }

        images.extend(document.config.map(|config| SavedImage {
            config: locate(&config),
            names,
            layers: document.layers.iter().map(locate).collect(),
        }));
    }
    Err(BuildError::of_damage("its indices have no end"))
}

/// Returns the variants of one image.
fn select_name(
    mut images: Vec<SavedImage>,
    wanted: Option<&str>,
) -> Result<Vec<SavedImage>, BuildError> {
    let mut names = Vec::from_iter(images.iter().flat_map(|image| image.names.clone()));
    names.sort();
    names.dedup();
    let listed = Vec::from_iter(names.iter().map(|name| quote_input(name))).join(", ");

    let Some(wanted) = wanted.filter(|_| !names.is_empty()) else {
        return match images.iter().all(|image| image.names == images[0].names) {
            true => Ok(images),
            false => Err(BuildError::Source(format!(
                "it has several images: add a colon and one of {listed}"
            ))),
        };
    };

    // An OCI layout often has only the tag.
    let full = complete_name(wanted);
    let is_wanted =
        |name: &String| complete_name(name) == full || full.ends_with(&format!(":{name}"));
    images.retain(|image| image.names.iter().any(is_wanted));

    match images.is_empty() {
        true => Err(BuildError::Source(format!(
            "it has no image {}, but only {listed}",
            quote_input(wanted)
        ))),
        false => Ok(images),
    }
}

/// `redis` and `docker.io/library/redis:latest` are one name. Podman adds `localhost/` to a local one.
fn complete_name(name: &str) -> String {
    let mut name = name.split_once('@').map_or(name, |(name, _)| name);
    for prefix in ["docker.io/", "index.docker.io/", "localhost/", "library/"] {
        name = name.strip_prefix(prefix).unwrap_or(name);
    }

    match name
        .rsplit('/')
        .next()
        .is_some_and(|last| last.contains(':'))
    {
        true => name.to_owned(),
        false => format!("{name}:latest"),
    }
}

/// Also returns the id.
fn select_platform(
    blobs: &Blobs,
    images: Vec<SavedImage>,
) -> Result<(SavedImage, Configuration, String), BuildError> {
    let mut others = Vec::new();

    for image in images {
        let (found, id): (Configuration, _) = read_json(blobs, &image.config)?;
        match (&found.os[..], &found.architecture[..]) {
            ("linux" | "", "amd64" | "") => return Ok((image, found, id)),
            // An attestation has this platform.
            ("unknown", _) => {}
            (system, processor) => others.push(quote_input(&format!("{system}/{processor}"))),
        }
    }

    Err(BuildError::Source(match others.is_empty() {
        true => "it has no image".to_owned(),
        false => format!(
            "its image is for {}: pull or build it with `--platform linux/amd64`",
            others.join(" and ")
        ),
    }))
}

/// Also returns the hash of the file, after a comparison with that in its name.
fn read_json<T: DeserializeOwned>(blobs: &Blobs, name: &str) -> Result<(T, String), BuildError> {
    let describe = |why: &dyn std::fmt::Display| {
        BuildError::of_damage(format_args!("{} {why}", quote_input(name)))
    };

    let mut bytes = Vec::new();
    copy_bytes(
        &mut blobs.read(Some(name))?.take(MAX_JSON_BYTES),
        &mut bytes,
    )?;

    let hash = encode_string(&Sha256::digest(&bytes));
    if find_hash(name).is_some_and(|expected| expected != hash) {
        return Err(describe(&"does not have its checksum"));
    }

    let value = serde_json::from_slice(&bytes);
    let value = value.map_err(|error| describe(&format_args!("is invalid: {error}")))?;
    Ok((value, format!("sha256:{hash}")))
}

/// Returns the hash of the layer without its compression.
fn apply_layer(layer: impl Read, builder: &mut TreeBuilder) -> Result<String, BuildError> {
    const BLOCK_BYTES: u64 = 512;
    builder.begin_layer()?;

    let mut content = HashingReader {
        source: decompress(layer)?.take(2 * MAX_BYTES),
        hash: Sha256::new(),
    };

    // umoci omits the padding and the two empty blocks at the end, and Docker accepts that.
    let limit = HeaderLimit::new();
    let mut archive = limit.open((&mut content).chain(io::repeat(0).take(3 * BLOCK_BYTES)));

    for entry in limit.follow(archive.entries().map_err(BuildError::of_damage)?) {
        apply_entry(entry?, builder)?;
    }

    copy_bytes(&mut content, &mut io::sink())?;
    Ok(format!(
        "sha256:{}",
        encode_string(&content.hash.finalize())
    ))
}

fn apply_entry(
    mut entry: tar::Entry<'_, impl Read>,
    builder: &mut TreeBuilder,
) -> Result<(), BuildError> {
    let path = entry.path_bytes().into_owned();
    if builder.apply_whiteout(&path)? {
        return Ok(());
    }

    // Some tools leave these fields empty.
    let header = entry.header();
    let attributes = Attributes {
        mode: header.mode().unwrap_or(0o755),
        user: header.uid().unwrap_or_default() as u32,
        group: header.gid().unwrap_or_default() as u32,
    };
    let size = entry.size();
    let modified = header.mtime().unwrap_or_default();
    let target = entry.link_name_bytes().unwrap_or_default().into_owned();

    let content = match header.entry_type() {
        EntryType::Directory => Content::Folder,
        EntryType::Regular if path.ends_with(b"/") => Content::Folder,
        EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
            Content::File(&mut entry, size, modified)
        }
        EntryType::Symlink if !target.is_empty() => Content::Link(&target),
        EntryType::Link => Content::HardLink(&target),
        // A device would be one of the real machine, and a pipe would connect the hosts.
        _ => return Ok(()),
    };
    builder.add(&path, content, attributes)
}

pub(super) struct HashingReader<R> {
    pub(super) source: R,
    pub(super) hash: Sha256,
}

impl<R: Read> Read for HashingReader<R> {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        let size = self.source.read(target)?;
        self.hash.update(&target[..size]);
        Ok(size)
    }
}
