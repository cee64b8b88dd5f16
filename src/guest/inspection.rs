//! Looks into the native programs of a run, without changing the run.

use std::cell::RefCell;
use std::io;
use std::path::{Path, PathBuf};

use super::Tree;
use super::used_files::UsedFiles;
use crate::base::SimTime;

thread_local! {
    static CURRENT: RefCell<Inspection> = RefCell::default();
    static FIRST_ERROR: RefCell<Option<io::Error>> = const { RefCell::new(None) };
    static USED_FILES: RefCell<Option<UsedFiles>> = const { RefCell::new(None) };
}

#[derive(Clone, Default)]
pub(crate) struct Inspection {
    /// If true, each system call is a line of the trace.
    pub(crate) lists_calls: bool,
    /// The time at which each node copies its files, and the folder that gets them.
    pub(crate) copy: Option<(SimTime, PathBuf)>,
}

impl Inspection {
    /// Applies to the runs that `run` makes on this thread. It must not panic. Also returns the first
    /// error in copying files.
    pub(crate) fn apply<T>(self, run: impl FnOnce() -> T) -> (T, io::Result<()>) {
        let before = CURRENT.replace(self);
        let earlier_error = FIRST_ERROR.take();
        let result = run();

        CURRENT.set(before);
        (
            result,
            FIRST_ERROR.replace(earlier_error).map_or(Ok(()), Err),
        )
    }

    /// Also returns the files that the programs of `run` use on this thread.
    pub(crate) fn list_used_files<T>(run: impl FnOnce() -> T) -> (T, UsedFiles) {
        let before = USED_FILES.replace(Some(UsedFiles::default()));
        let result = run();

        (result, USED_FILES.replace(before).unwrap_or_default())
    }

    pub(super) fn report_start(file: &Path) {
        USED_FILES.with_borrow_mut(|files| {
            if let Some(files) = files {
                files.started.insert(file.to_owned());
            }
        });
    }

    pub(super) fn report_load(file: &Path) {
        USED_FILES.with_borrow_mut(|files| {
            if let Some(files) = files {
                files.add_loaded_file(file);
            }
        });
    }

    pub(super) fn report_tree(name: &str, tree: &Tree) {
        USED_FILES.with_borrow_mut(|files| {
            if let Some(files) = files {
                files.trees.insert((name.to_owned(), tree.id.clone()));
            }
        });
    }

    /// A program uses these files through the process of which it is a fork.
    #[cfg(target_os = "linux")]
    pub(super) fn report_files(used: &UsedFiles) {
        USED_FILES.with_borrow_mut(|files| {
            if let Some(files) = files {
                files.started.extend(used.started.iter().cloned());
                (files.loaded).extend(used.loaded.difference(&files.started).cloned());
            }
        });
    }

    pub(super) fn find_current() -> Self {
        CURRENT.with_borrow(Clone::clone)
    }

    pub(super) fn report_error(error: io::Error) {
        FIRST_ERROR.with_borrow_mut(|first| {
            first.get_or_insert(error);
        });
    }
}
