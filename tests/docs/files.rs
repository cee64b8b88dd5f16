//! Lists the files of the repository.

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::folder::Folder;

/// Builds of the examples and the benchmarks leave the files of other projects in these folders.
const FOREIGN_FOLDERS: [&str; 3] = [".venv", "node_modules", "target"];

/// Returns the sorted files with this extension in `folder` and below it.
pub(crate) fn list_files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let is_foreign = FOREIGN_FOLDERS.iter().any(|name| path.ends_with(name));

        if path.is_dir() && !is_foreign {
            files.extend(list_files(&path, extension));
        } else if path.extension().is_some_and(|own| own == extension) {
            files.push(path);
        }
    }

    files.sort();
    files
}

#[test]
fn output_of_a_build_is_not_listed() {
    let folder = Folder::new("output-of-a-build");
    for path in ["peers/src", "peers/target/release/out"] {
        fs::create_dir_all(folder.0.join(path)).unwrap();
    }

    folder.write("peers/README.md", "");
    folder.write("peers/src/main.rs", "");
    folder.write("peers/target/release/out/generated.rs", "");

    assert_eq!(
        list_files(&folder.0, "rs"),
        [folder.0.join("peers/src/main.rs")]
    );
}
