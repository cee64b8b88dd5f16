//! Decides which unsynced changes survive the crash of a host.
//!
//! A prefix of the journal survives. Each page of a file keeps a prefix of its writes. A file grows
//! only over data that has survived, so an append never leaves garbage. ext4 records a new size and
//! a filled hole in its journal, so neither overtakes a lost step.
//!
//! With the probability `disk.torn`, a crash can also leave a file in one of the rare states that
//! Ferrite has found on ext4, such as a torn page (Bornholt et al., "Specifying and Checking File
//! System Crash-Consistency Models", ASPLOS 2016, 3.5).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::content::{PAGE_BYTES, split_at_units};
use super::file_system::{Change, Edit, File, FileSystem};
use crate::base::{Draw, SimTime, pluralize};

const SECTOR_BYTES: u64 = 512;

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

        let kept = draw_prefix(self.journal.len(), draws);
        for step in self.journal.iter_mut().take(kept) {
            // A rename starts to write its file, but does not wait for it.
            if step.what.description.is_some()
                && step.what.flushes.is_some()
                && draws.chance(self.rules.torn)
            {
                step.what.flushes = None;
            }
        }
        if let Some(last) = kept.checked_sub(1) {
            self.commit(self.journal[last].number);
        }

        let first_lost = self.journal.front().filter(|_| self.is_ext4());
        let first_lost = first_lost.map_or(u64::MAX, |step| step.number);

        let start = self.start_of_run;
        let is_ext4 = self.is_ext4();
        let mut losses = Vec::new();
        for Change { at, what: step, .. } in self.journal.drain(..) {
            let Some(what) = step.description else {
                continue;
            };

            // On ext4, the sync of a new file also commits its name.
            let remedy = match step.names[..] {
                [(_, Some(_))] if is_ext4 => "the file or its folder",
                _ => "the folder",
            };

            let at = describe_time(at, start);
            let name = step.names.last().map_or(&[][..], |((_, name), _)| name);
            let mut names = step.names.iter().map(|(name, _)| name);
            losses.push(Loss {
                changes: 1,
                torn: 0,
                is_visible: names.any(|name| self.names.get(name) != self.stored_names.get(name)),
                description: format!("{what} {at}, which lacked an `fsync` of {remedy}"),
                path: String::from_utf8_lossy(name).into_owned(),
                written_at: Vec::new(),
            });
        }

        let named = BTreeSet::from_iter(self.stored_names.values().copied());
        for (id, file) in &mut self.files {
            let is_torn = !file.unsynced.is_empty() && draws.chance(self.rules.torn);
            let unit = if is_torn { SECTOR_BYTES } else { PAGE_BYTES };

            let loss = file.crash(unit, first_lost, start, draws);
            losses.extend(loss.filter(|_| named.contains(id)));
        }

        // A log of transactions usually loses more changes than the files beside it.
        losses.sort_by_key(|loss| Reverse(loss.changes));

        self.mount();
        losses
    }
}

impl File {
    /// The disk writes `unit` bytes atomically. `first_lost` is the number of a step of the journal.
    fn crash(
        &mut self,
        unit: u64,
        first_lost: u64,
        start_of_run: SimTime,
        draws: &mut impl Draw,
    ) -> Option<Loss> {
        let edits = std::mem::take(&mut self.unsynced);

        // The writes behind a lost change of size went to other blocks.
        let writes = edits.iter().map_while(|edit| match &edit.what {
            Edit::Write { offset, bytes } => Some((*offset, bytes)),
            Edit::Resize(_) => None,
        });
        let mut pieces = Vec::new();
        let mut is_complete = Vec::new();
        for (write, (offset, bytes)) in writes.enumerate() {
            let (possible, lost): (Vec<_>, Vec<_>) =
                split_at_units(offset, bytes, unit).partition(|(offset, piece)| {
                    edits[write].number < first_lost
                        || !self.stored.needs_journal(*offset, piece.len())
                });

            pieces.extend(possible.into_iter().map(|piece| (write, piece)));
            is_complete.push(lost.is_empty());
        }

        // The size on the disk is that after some piece. All pieces that have added to it survive.
        let mut size = self.stored.size;
        let mut min_kept = BTreeMap::new();
        let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
        let last_size = draw_prefix(pieces.len(), draws);

        for (index, (_, (offset, bytes))) in pieces.iter().enumerate() {
            let count = counts.entry(offset / unit).or_default();
            *count += 1;

            let end = offset + bytes.len() as u64;
            if index < last_size && end > self.stored.size {
                size = size.max(end);
                min_kept.insert(offset / unit, *count);
            }
        }

        // An append to the last page needs no new block, so the journal can take its size before its data.
        let page_end = self.stored.size.next_multiple_of(PAGE_BYTES);
        let ends = pieces
            .iter()
            .map(|(_, (offset, bytes))| offset + bytes.len() as u64);
        let early_size = ends.filter(|end| *end <= page_end).max().unwrap_or(0);
        if unit == SECTOR_BYTES && early_size > size && draws.below(2) == 0 {
            size = early_size;
        }

        let is_untouched = last_size == 0 && draws.below(2) == 0;
        for (page, count) in &mut counts {
            let drawn = if is_untouched {
                0
            } else {
                draws.below(*count as u64 + 1) as usize
            };
            *count = drawn.max(min_kept.get(page).copied().unwrap_or(0));
        }

        let mut has_part = vec![false; is_complete.len()];
        for (write, (offset, bytes)) in pieces {
            let left = counts.entry(offset / unit).or_default();
            if *left > 0 {
                self.stored.write(offset, bytes);
            }

            is_complete[write] &= *left > 0 && offset + bytes.len() as u64 <= size;
            has_part[write] |= *left > 0 && offset < size;
            *left = left.saturating_sub(1);
        }
        self.stored.resize(size);

        let lost = list_lost_writes(&edits, &is_complete);
        let cause = self.describe_missing_sync(&lost, start_of_run);
        let times = lost.iter().map(|(at, ..)| *at);
        let of_run = times.filter(|at| *at >= start_of_run);

        let all = (edits.len() + std::mem::take(&mut self.failed).len()) as u64;
        let count = |writes: &[bool]| writes.iter().filter(|one| **one).count() as u64;
        let changes = all - count(&is_complete);
        let torn = count(&has_part) - count(&is_complete);

        let old_size = std::mem::replace(&mut self.size, size);
        if size < old_size {
            self.forget_blocks_behind(size);
        }

        let all = pluralize(all, "unsynced change", "unsynced changes");
        let mut description = format!("{changes} of {all} of `{}`", self.path);
        if size != old_size {
            description += &format!(", which has {size} instead of {old_size} bytes");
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

    /// Names the lost bytes, and the call that would have kept them.
    fn describe_missing_sync(&self, lost: &[LostWrite], start_of_run: SimTime) -> String {
        if let Some((offset, _)) = self.failed.first() {
            return format!(": the sync of the bytes from {offset} on had failed");
        }

        let last_sync = match self.synced_at {
            Some(at) => format!("; its last sync ended {}", describe_time(at, start_of_run)),
            None => "; it never had one".to_owned(),
        };
        let from = lost.iter().map(|(_, from, _)| from).min();
        let to = lost.iter().map(|(.., to)| to).max();

        match (lost.first(), from.zip(to)) {
            (Some((at, ..)), Some((from, to))) => format!(
                ": writes within the bytes {from} to {to}, the first {}, lacked an `fsync` of the \
                 file{last_sync}",
                describe_time(*at, start_of_run)
            ),
            _ => format!(": a change of its size lacked an `fsync` of the file{last_sync}"),
        }
    }
}

/// `is_kept` is about the first `edits`.
fn list_lost_writes(edits: &VecDeque<Change<Edit>>, is_kept: &[bool]) -> Vec<LostWrite> {
    let mut lost = Vec::new();

    for (index, edit) in edits.iter().enumerate() {
        if let Edit::Write { offset, bytes } = &edit.what
            && is_kept.get(index) != Some(&true)
        {
            lost.push((edit.at, *offset, offset + bytes.len() as u64));
        }
    }
    lost
}

fn describe_time(at: SimTime, start_of_run: SimTime) -> String {
    if at < start_of_run {
        return "before the run".to_owned();
    }
    format!("at {}", at.since(start_of_run))
}

/// A real kernel has usually written nothing yet. All other prefixes are equally likely.
fn draw_prefix(count: usize, draws: &mut impl Draw) -> usize {
    if count == 0 || draws.below(2) == 0 {
        return 0;
    }
    1 + draws.below(count as u64) as usize
}
