//! Under the strict rules, changes of names become durable out of order.
//!
//! btrfs does so: a sync logs only its own file or folder, and what the recovery needs to reach it
//! (`fs/btrfs/tree-log.c` of Linux). As there, no order loses a file that has only been moved.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::edits::Change;
use super::file_system::{FileId, FileSystem, Name, Step};
use crate::base::Draw;

/// What the sync of a folder needs of the steps before the present one.
#[derive(Default)]
struct Needs {
    /// All entries of these folders.
    entries_of: BTreeSet<FileId>,
    /// The changes of one name become durable in order.
    names: BTreeSet<Name>,
    /// These folders must have their own names.
    parents: BTreeSet<FileId>,
    /// Folders that move out of order could end up within each other.
    has_moved_folder: bool,
}

/// What a crash has lost of the steps before the present one.
#[derive(Default)]
struct Gaps {
    /// The name on the disk of each file whose rename is lost, by the name that programs saw.
    origins: BTreeMap<(Name, FileId), Name>,
    /// The folders whose creation is lost.
    folders: BTreeSet<FileId>,
    has_moved_folder: bool,
}

impl FileSystem {
    /// Makes the entries of a folder durable up to the number `last`, and the path to it.
    pub(super) fn commit_folder(&mut self, folder: FileId, last: u64) {
        let mut needs = Needs::default();
        needs.entries_of.insert(folder);
        needs.parents.insert(folder);

        let mut durable = Vec::new();
        let mut waiting = VecDeque::new();

        for mut step in std::mem::take(&mut self.journal).into_iter().rev() {
            if step.number > last || !self.is_needed(&step.what, &needs) {
                waiting.push_front(step);
                continue;
            }

            if self.crosses_folders(&step.what) {
                let (what, addition) = step.what.split_rename();
                if !self.is_needed(&what, &needs) {
                    step.what = addition;
                    waiting.push_front(Change { what, ..step });
                }
            }

            self.add_needs(&step.what, &mut needs);
            durable.push(step.what);
        }

        self.journal = waiting;
        for step in durable.iter().rev() {
            self.store_step(step);
        }
    }

    /// Lets any of the steps in the journal survive a crash. The lost ones stay there.
    pub(super) fn draw_later_steps(&mut self, draws: &mut impl Draw) {
        if self.journal.is_empty() || draws.below(2) == 0 {
            return;
        }

        let mut gaps = Gaps::default();
        for mut step in std::mem::take(&mut self.journal) {
            if !self.can_survive(&step.what, &gaps) || draws.below(2) == 0 {
                self.add_gap(&step.what, &mut gaps);
                self.journal.push_back(step);
                continue;
            }

            if self.crosses_folders(&step.what) && draws.below(2) == 0 {
                let (what, addition) = step.what.split_rename();
                step.what = addition;
                self.journal.push_back(Change { what, ..step });
            }
            self.keep_step(&step.what, &mut gaps);
        }
    }

    fn is_needed(&self, step: &Step, needs: &Needs) -> bool {
        let is_wanted = |(name, file): &(Name, Option<FileId>)| {
            needs.entries_of.contains(&name.0)
                || needs.names.contains(name)
                || file.is_some_and(|id| needs.parents.contains(&id))
        };

        step.names.iter().any(is_wanted) || (needs.has_moved_folder && self.moves_folder(step))
    }

    fn add_needs(&self, step: &Step, needs: &mut Needs) {
        for (name, file) in &step.names {
            needs.names.insert(name.clone());
            needs.parents.extend(file.map(|_| name.0));
        }

        needs.entries_of.extend(step.list_unlinked());
        needs.has_moved_folder |= self.moves_folder(step);
    }

    fn can_survive(&self, step: &Step, gaps: &Gaps) -> bool {
        let has_place = |((name, file), former): (&(Name, Option<FileId>), &Option<FileId>)| {
            let stored = self.stored_names.get(name);
            let is_free = stored.is_none() || stored == former.as_ref();
            file.is_none() || (is_free && !gaps.folders.contains(&name.0))
        };
        let is_empty = |id: FileId| {
            let mut entries = self.stored_names.range((id, Vec::new())..);
            entries.next().is_none_or(|((folder, _), _)| *folder != id)
        };

        step.names.iter().zip(&step.former).all(has_place)
            && step.list_unlinked().all(is_empty)
            && !(gaps.has_moved_folder && self.moves_folder(step))
    }

    fn add_gap(&self, step: &Step, gaps: &mut Gaps) {
        gaps.has_moved_folder |= self.moves_folder(step);

        let moves = Vec::from_iter(step.list_added().map(|(target, id)| {
            let origin = step.find_source(id).map(|name| gaps.take_origin(name, id));
            (target, id, origin)
        }));
        for (target, id, origin) in moves {
            match origin {
                Some(origin) => drop(gaps.origins.insert((target.clone(), id), origin)),
                None if self.is_folder(id) => drop(gaps.folders.insert(id)),
                None => {}
            }
        }
    }

    /// `mount` counts the links anew.
    fn keep_step(&mut self, step: &Step, gaps: &mut Gaps) {
        for ((name, _), former) in step.names.iter().zip(&step.former) {
            let Some(id) = *former else {
                continue;
            };

            let origin = gaps.take_origin(name, id);
            if self.stored_names.get(&origin) == Some(&id) {
                self.stored_names.remove(&origin);
            }
        }

        for (name, id) in step.list_added() {
            self.stored_names.insert(name.clone(), id);
            gaps.folders.remove(&id);
        }
    }

    /// True for the rename of a file into another folder. btrfs can then keep both of its names.
    fn crosses_folders(&self, step: &Step) -> bool {
        matches!(&step.names[..], [(source, None), (target, Some(id))]
            if source.0 != target.0 && !self.is_folder(*id))
    }

    fn moves_folder(&self, step: &Step) -> bool {
        step.names.len() > 1 && step.list_added().any(|(_, id)| self.is_folder(id))
    }
}

impl Gaps {
    fn take_origin(&mut self, name: &Name, id: FileId) -> Name {
        let origin = self.origins.remove(&(name.clone(), id));
        origin.unwrap_or_else(|| name.clone())
    }
}

impl Step {
    fn list_added(&self) -> impl Iterator<Item = (&Name, FileId)> {
        let names = self.names.iter();
        names.filter_map(|(name, file)| Some((name, (*file)?)))
    }

    /// Lists the files that lose a name and get no other.
    fn list_unlinked(&self) -> impl Iterator<Item = FileId> {
        let former = self.former.iter().flatten().copied();
        former.filter(|id| self.list_added().all(|(_, added)| added != *id))
    }

    fn find_source(&self, id: FileId) -> Option<&Name> {
        let position = self.former.iter().position(|one| *one == Some(id));
        position.map(|position| &self.names[position].0)
    }

    /// Returns the removal of the old name, and the addition of the new one.
    fn split_rename(&self) -> (Step, Step) {
        let copy_part = |part: usize| Step {
            names: vec![self.names[part].clone()],
            former: vec![self.former[part]],
            description: format!("a half of {}", self.description),
            interrupted_sync: self.interrupted_sync,
        };
        (copy_part(0), copy_part(1))
    }
}
