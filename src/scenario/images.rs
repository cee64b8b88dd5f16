//! Decodes the keys `image` and `mounts`. That unpacks their files, so a damaged one has its line.

use std::collections::BTreeSet;

use super::decode::{Decoder, Value};
use super::diagnostics::quote_input;
use crate::base::intern;
use crate::base::keys::{ProgramFile, SettingValue, Settings};
use crate::guest::{
    MountSource, TreeKind, check_target_of_mount, has_source, open_tree, split_reference,
};

pub(crate) const IMAGE: &str = "image";

impl Decoder<'_> {
    pub(super) fn decode_image(&mut self, value: &Value<'_>) -> Option<ProgramFile> {
        let expected = "a path in quotes, such as \"redis.tar\"";
        match self.decode_text(value, expected)? {
            "" => self.report_unexpected_value(value, expected),
            name => self.open_source(TreeKind::Image, name, value),
        }
    }

    pub(super) fn decode_mounts(&mut self, value: &Value<'_>) -> Option<Settings> {
        let expected = "a table such as { \"/data\" = \"volume\", \"/etc/app\" = \"./conf:ro\" }";
        let table = value.get_ref().as_table();
        let table = table.or_else(|| self.report_wrong_type(value, expected))?;

        let mut mounts = Settings::default();
        for (target, source) in table {
            if let Err(why) = check_target_of_mount(target.get_ref()) {
                let title = format!("invalid mount {}", quote_input(target.get_ref()));
                self.add_error(target.span(), title, why);
                return None;
            }

            let expected = "\"volume\", \"tmpfs\" or a path in quotes";
            let source = match self.decode_text(source, expected)? {
                "" => return self.report_unexpected_value(source, expected),
                word if MountSource::from_word(word).is_some() => {
                    SettingValue::Text(word.to_owned())
                }
                name => SettingValue::Program(self.open_source(TreeKind::Mount, name, source)?),
            };
            mounts.insert_setting(intern(target.get_ref()), source);
        }
        Some(mounts)
    }

    fn open_source(
        &mut self,
        kind: TreeKind,
        name: &str,
        value: &Value<'_>,
    ) -> Option<ProgramFile> {
        let from = &self.sources.file_at_offset(value.span().start).path;
        let path = (self.locate)(name, from);

        let opened = path
            .clone()
            .and_then(|path| open_tree(kind, &path).map(|_| path));
        let why = match opened {
            Ok(path) => return Some(ProgramFile::of_tree(name, &path)),
            Err(why) => why,
        };

        let is_missing = path.is_ok_and(|path| !has_source(kind, &path));
        let help = (is_missing || split_reference(kind, name).1.is_some())
            .then(|| suggest_source(kind, name, &self.list_images()));

        let error = self.add_error(
            value.span(),
            format!("cannot read {}", quote_input(name)),
            why,
        );
        error.help = help;
        None
    }

    /// Lists the values of all keys `image`, as they are written.
    fn list_images(&self) -> Vec<&str> {
        let services = self.find_services().into_iter().flatten();
        let tables = services
            .map(|(_, table)| table)
            .chain(self.root.get("servers"));

        let images = tables.filter_map(|table| table.get_ref().get(IMAGE)?.get_ref().as_str());
        images.collect()
    }
}

/// One command must write all of the `images` that share the archive.
fn suggest_source(kind: TreeKind, name: &str, images: &[&str]) -> String {
    let (path, image) = split_reference(kind, name);
    let is_archive = path.contains(".tar") || path.ends_with(".tgz");

    let others = images.iter().map(|other| split_reference(kind, other));
    let others = others.filter_map(|(archive, other)| other.filter(|_| archive == path));
    let all =
        Vec::from_iter(BTreeSet::from_iter(others.chain([image.unwrap_or("NAME")]))).join(" ");

    let (path, image) = match (kind, is_archive) {
        (TreeKind::Mount, _) => return "a named volume is written as \"volume\"".to_owned(),
        (TreeKind::Image, true) => (path, &*all),
        (TreeKind::Image, false) => ("image.tar", name),
    };
    let command = format!("docker save -o {path} {image}");
    format!(
        "atropos pulls and builds nothing: `{}` writes such a file",
        command.escape_debug()
    )
}
