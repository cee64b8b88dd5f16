//! Draws the last commit of the journal before a crash, and describes what is lost.
//!
//! `survival` decides about the content of each file.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::content::PAGE_BYTES;
use super::edits::{Change, Edit, Edits};
use super::file_system::{File, FileSystem, MAX_AGE_OF_JOURNAL};
use super::survival::{Cut, Fate, Writeback, draw_survivors};
use crate::base::{Draw, SimTime, pluralize};

const SECTOR_BYTES: u64 = 512;
/// In one of so many crashes, the last commit has come at any time. In the others, it has followed the
/// pages that Linux has written by itself.
const ODDS_OF_UNRELATED_COMMIT: u64 = 4;

/// The time of a write, and the offsets of its start and its end.
type LostWrite = (SimTime, u64, u64);

/// What a crash has lost of one file, or of one name.
pub(crate) struct Loss {
    /// The number of calls that have lost at least a part of their effect.
    pub(crate) changes: u64,
    /// Those among them of which a part has survived.
    pub(crate) torn: u64,
    /// False if the names are the same in the end, as for a file that was created and removed.
    pub(crate) is_visible: bool,
    /// Follows the word "loses".
    pub(crate) description: String,
    /// The path of the file, or its last part.
    pub(crate) path: String,
    /// The times of the run at which the lost writes were made.
    pub(crate) written_at: Vec<SimTime>,
}

impl FileSystem {
    /// Afterwards, programs see what is on the disk.
    pub(super) fn crash(&mut self, draws: &mut impl Draw) -> Vec<Loss> {
        self.write_back();
        self.forget_volatile_files();

        let kept_steps = draw_prefix(self.journal.len(), draws);
        let mut plans = BTreeMap::new();
        for (id, file) in &self.files {
            if file.unsynced.is_empty() {
                continue;
            }

            let unit = match draws.chance(self.rules.torn) {
                true => SECTOR_BYTES,
                false => PAGE_BYTES,
            };
            plans.insert(*id, (unit, Writeback::draw(&file.unsynced, draws)));
        }

        let has_new_blocks = plans
            .values()
            .any(|(_, writeback)| writeback.needs_commit());
        let last = self.draw_commit(kept_steps, has_new_blocks, draws);
        if last > self.committed {
            self.commit(last);
            self.flush_cache(last);
        }

        let is_ext4 = self.is_ext4();
        if !is_ext4 {
            self.draw_later_steps(draws);
        }

        let start = self.start_of_run;
        let mut losses = Vec::new();
        for Change { at, what: step, .. } in self.journal.drain(..) {
            let what = step.description;

            // On ext4, the sync of a new file also commits its name.
            let remedy = match step.names[..] {
                [(_, Some(_))] if is_ext4 => "the file or its folder",
                _ => "the folder",
            };

            let lack = match step.interrupted_sync {
                Some(began) => format!("was {}", describe_interrupted_sync(began, start)),
                None => format!("lacked an `fsync` of {remedy}"),
            };

            let at = describe_time(at, start);
            let name = step.names.last().map_or(&[][..], |((_, name), _)| name);
            let mut names = step.names.iter().map(|(name, _)| name);
            losses.push(Loss {
                changes: 1,
                torn: 0,
                is_visible: names.any(|name| self.names.get(name) != self.stored_names.get(name)),
                description: format!("{what} {at}, which {lack}"),
                path: String::from_utf8_lossy(name).into_owned(),
                written_at: Vec::new(),
            });
        }

        let named = BTreeSet::from_iter(self.stored_names.values().copied());
        losses.extend(self.lose_inode_changes(|id| named.contains(&id)));

        for (id, file) in self.files.iter_mut() {
            if !named.contains(id) {
                file.unsynced = Edits::default();
                continue;
            }

            let (unit, writeback) = plans.remove(id).unwrap_or((PAGE_BYTES, Writeback::Nothing));
            let cut = Cut {
                committed: match is_ext4 {
                    true => self.committed,
                    false => file.draw_own_commit(draws),
                },
                flushed: self.flushed,
                settled: SimTime::ZERO + self.now.since(SimTime::ZERO + MAX_AGE_OF_JOURNAL),
                unit,
                tears_units: unit == SECTOR_BYTES && self.rules.tears_sectors,
                writeback,
                is_ext4,
            };
            losses.extend(file.crash(cut, start, draws));
        }

        // A log of transactions usually loses more changes than the files beside it.
        losses.sort_by_key(|loss| Reverse(loss.changes));

        self.mount();
        losses
    }

    /// Returns the number of the last change in a journal that has `kept_steps` more changes of names.
    fn draw_commit(&self, kept_steps: usize, has_new_blocks: bool, draws: &mut impl Draw) -> u64 {
        let last_kept = kept_steps.checked_sub(1).map(|last| &self.journal[last]);
        let earliest = last_kept.map_or(self.committed, |step| step.number);
        let first_lost = self.journal.get(kept_steps);
        let latest = first_lost.map_or(self.last_change, |step| step.number - 1);

        if earliest == latest || draws.below(ODDS_OF_UNRELATED_COMMIT) == 0 {
            return earliest + draws.below(latest - earliest + 1);
        }
        if has_new_blocks { latest } else { earliest }
    }
}

impl File {
    /// Under the strict rules, the size and the blocks of each file become durable on their own.
    fn draw_own_commit(&self, draws: &mut impl Draw) -> u64 {
        let edits = &self.unsynced.0;
        let last = draw_prefix(edits.len(), draws).checked_sub(1);
        last.map_or(0, |last| edits[last].number)
            .max(self.committed)
    }

    fn crash(&mut self, cut: Cut, start_of_run: SimTime, draws: &mut impl Draw) -> Option<Loss> {
        if self.unsynced.is_empty() && self.failed.is_empty() {
            return None;
        }

        let edits = std::mem::take(&mut self.unsynced);
        let durable_size = self.stored.size;
        let fates = draw_survivors(&mut self.stored, &edits, cut, draws);
        let size = self.stored.size;

        let lost = list_lost_writes(&edits, &fates);
        let cause = self.describe_missing_sync(&edits, &lost, start_of_run);
        let times = lost.iter().map(|(at, ..)| *at);
        let of_run = times.filter(|at| *at >= start_of_run);

        let failed = std::mem::take(&mut self.failed).len() as u64;
        let is_call =
            |edit: &&Change<Edit>| matches!(edit.what, Edit::Write { .. } | Edit::Resize(_));
        let all = failed + edits.0.iter().filter(is_call).count() as u64;

        let damaged = fates.iter().filter(|fate| fate.has_lost_part);
        let changes = failed + damaged.clone().count() as u64;
        let torn = damaged.filter(|fate| fate.has_kept_part).count() as u64;

        let old_size = std::mem::replace(&mut self.size, size);
        if size < old_size {
            self.forget_blocks_behind(size);
        }

        let all = pluralize(all, "unsynced change", "unsynced changes");
        let mut description = format!("{changes} of {all} of `{}`", self.path);
        if torn > 0 {
            description += &format!(" ({torn} only in part)");
        }
        if size != old_size {
            description += &format!(", which has {size} instead of {old_size} bytes");
        } else if lost
            .iter()
            .any(|(.., end)| self.ends_with_new_zero(*end, durable_size))
        {
            description += ", which has zeros in place of new data";
        }
        (changes > 0).then_some(Loss {
            changes,
            torn,
            is_visible: true,
            description: description + &cause,
            path: self.path.clone(),
            written_at: of_run
                .map(|at| SimTime::ZERO + at.since(start_of_run))
                .collect(),
        })
    }

    /// True if the byte before `end` has survived as a zero, behind the former end of the file.
    fn ends_with_new_zero(&self, end: u64, durable_size: u64) -> bool {
        let last = end - 1;
        let page = self.stored.find_page(last - last % PAGE_BYTES);

        (durable_size..self.stored.size).contains(&last)
            && page.is_none_or(|page| page[(last % PAGE_BYTES) as usize] == 0)
    }

    /// Names the lost bytes, and the call that would have kept them.
    fn describe_missing_sync(
        &self,
        edits: &Edits,
        lost: &[LostWrite],
        start_of_run: SimTime,
    ) -> String {
        if let Some((offset, _)) = self.failed.first() {
            return format!(": the sync of the bytes from {offset} on had failed");
        }

        let first_write = lost.first().map(|(at, ..)| *at);
        let last_sync = match &self.last_sync {
            Some(sync) if first_write.is_some_and(|at| at <= sync.end) => format!(
                "; its last sync had begun earlier, {}",
                describe_time(sync.start, start_of_run)
            ),
            Some(sync) => format!(
                "; its last sync ended {}",
                describe_time(sync.end, start_of_run)
            ),
            None => "; none had ended before".to_owned(),
        };
        let from = lost.iter().map(|(_, from, _)| from).min();
        let to = lost.iter().map(|(.., to)| to).max();

        // Without a lost write, the loss is that of a size.
        let latest = match lost.last() {
            Some((at, ..)) => Some(*at),
            None => edits.0.back().map(|edit| edit.at),
        };
        let interrupted = self.interrupted_sync.filter(|began| latest <= Some(*began));
        let describe_lack = |verb: &str| match interrupted {
            Some(began) => format!("{verb} {}", describe_interrupted_sync(began, start_of_run)),
            None => format!("lacked an `fsync` of the file{last_sync}"),
        };

        match (lost.first(), from.zip(to)) {
            (Some((at, ..)), Some((from, to))) => format!(
                ": writes within the bytes {from} to {to}, the first {}, {}",
                describe_time(*at, start_of_run),
                describe_lack("were")
            ),
            _ => format!(": a change of its size {}", describe_lack("was")),
        }
    }
}

fn describe_interrupted_sync(began: SimTime, start_of_run: SimTime) -> String {
    let began = describe_time(began, start_of_run);
    format!("in a sync that began {began} and never ended")
}

fn list_lost_writes(edits: &Edits, fates: &[Fate]) -> Vec<LostWrite> {
    let mut lost = Vec::new();

    for (edit, fate) in edits.0.iter().zip(fates) {
        if let Edit::Write { offset, bytes } = &edit.what
            && fate.has_lost_part
        {
            lost.push((edit.at, *offset, offset + bytes.len() as u64));
        }
    }
    lost
}

pub(super) fn describe_time(at: SimTime, start_of_run: SimTime) -> String {
    if at < start_of_run {
        return "before the run".to_owned();
    }
    format!("at {}", at.since(start_of_run))
}

/// A real kernel has usually committed nothing more. All other prefixes are equally likely.
fn draw_prefix(count: usize, draws: &mut impl Draw) -> usize {
    if count == 0 || draws.below(2) == 0 {
        return 0;
    }
    1 + draws.below(count as u64) as usize
}
