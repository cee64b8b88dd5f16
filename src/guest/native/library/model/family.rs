//! The processes of a node, and which of them must run.

use alloc::vec::Vec;

use super::scheduler::ThreadId;
use super::signals::{can_queue, to_set};
use crate::wire::linux::{CLD_EXITED, SIGCHLD, SIGRTMAX};
use crate::wire::{Errno, Signal, Slot};

pub(crate) const FIRST: Slot = 0;
/// The id of the main process of a container. Elsewhere, it stands for the parent of orphans.
pub(crate) const INIT: ThreadId = 1;
/// Counts the children that have ended, until their parent waits for them.
pub(crate) const MAX_PROCESSES: usize = 128;
const MAX_LETTERS: usize = 32;

#[derive(Clone, Copy)]
pub(crate) struct Family {
    pub(crate) members: [Member; MAX_PROCESSES],
    pub(crate) running: Slot,
    pub(crate) changes: Changes,
    /// As in `News`.
    pub(crate) ended_syncs: u64,
    /// No slot from this one on has been used.
    end_of_slots: Slot,
    /// The number of living processes other than the first one.
    others: usize,
    /// `letters[..letter_count]` has the details of the signals on their way, each with its receiver.
    letters: [(ThreadId, Signal); MAX_LETTERS],
    letter_count: usize,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Member {
    /// 0 in a free slot.
    pub(crate) id: ThreadId,
    /// 0 if the parent has ended.
    pub(crate) parent: ThreadId,
    pub(crate) group: ThreadId,
    pub(crate) session: ThreadId,
    pub(crate) real_id: u32,
    /// The effective user and group.
    pub(crate) owner: (u32, u32),
    /// `PR_SET_CHILD_SUBREAPER`
    pub(crate) adopts_orphans: bool,
    pub(crate) has_ended: bool,
    /// True from `vfork` until the process executes another program.
    pub(crate) holds_parent: bool,
    /// The index and the new value of a word that the process has changed on its parent's stack.
    pub(crate) change_of_stack: Option<(u8, u32)>,
    /// The result of the real `wait`, once the parent has called it.
    pub(crate) status: Option<i32>,
    /// The signals from other processes. Bit 0 is signal 1.
    pub(crate) signals: u64,
    /// The signal that the process gets when its parent ends, or 0.
    pub(crate) signal_of_orphan: u8,
    pub(crate) deadline: Option<u64>,
    /// Each is a count that the process has seen, if a further change can end one of its waits.
    pub(crate) seen_descriptors: Option<u64>,
    pub(crate) seen_futexes: Option<u64>,
    pub(crate) awaited_sync: Option<u64>,
    /// True if the simulator has news about the sockets of the process.
    pub(crate) has_news: bool,
}

/// Counts what can end a wait in another process, if only that one can tell.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    /// Real descriptors, and children.
    pub(crate) descriptors: u64,
    pub(crate) futexes: u64,
}

impl Changes {
    pub(crate) fn count_both(&mut self) {
        self.descriptors += 1;
        self.futexes += 1;
    }
}

impl Default for Family {
    fn default() -> Self {
        Family {
            members: [Member::default(); MAX_PROCESSES],
            running: FIRST,
            changes: Changes::default(),
            ended_syncs: 0,
            end_of_slots: FIRST + 1,
            others: 0,
            letters: Default::default(),
            letter_count: 0,
        }
    }
}

impl Member {
    pub(crate) fn is_alive(&self) -> bool {
        self.id != 0 && !self.has_ended
    }

    pub(crate) fn find_visible_parent(&self) -> ThreadId {
        match self.id {
            INIT => 0,
            _ => self.parent.max(INIT),
        }
    }

    /// `target` is the id of a process, -1 for all, or else the negative id of a group.
    pub(crate) fn is_target(&self, target: i32) -> bool {
        self.id != 0
            && match target {
                -1 => true,
                ..0 => self.group == target.unsigned_abs(),
                _ => self.id == target.unsigned_abs(),
            }
    }
}

impl Family {
    /// Adds a child of the running process, which is due at once.
    pub(crate) fn add_child(&mut self, id: ThreadId) -> Option<Slot> {
        let slot = (FIRST + 1..MAX_PROCESSES).find(|slot| self.members[*slot].id == 0)?;
        let parent = self.members[self.running];

        self.members[slot] = Member {
            id,
            parent: parent.id,
            group: parent.group,
            session: parent.session,
            owner: parent.owner,
            deadline: Some(0),
            ..Member::default()
        };
        self.others += 1;
        self.end_of_slots = self.end_of_slots.max(slot + 1);
        Some(slot)
    }

    pub(crate) fn end(&mut self, slot: Slot) {
        self.take_signals(slot);

        let Member { id, parent, .. } = self.members[slot];
        self.members[slot].has_ended = true;
        self.others -= usize::from(slot != FIRST);
        self.changes.count_both();

        let heir = self.find_heir(parent);
        let mut ended = Vec::from([(parent, id)]);

        for member in &mut self.members {
            if member.parent == id {
                member.parent = heir;
                ended.extend(member.has_ended.then_some((heir, member.id)));

                if member.signal_of_orphan != 0 {
                    member.signals |= to_set(member.signal_of_orphan.into());
                }
            }
            if member.has_ended && member.parent == 0 {
                *member = Member::default();
            }
        }

        // Only the parent can learn the status.
        for (parent, sender) in ended {
            let signal = Signal {
                number: SIGCHLD,
                code: CLD_EXITED,
                sender,
                value: 0,
            };
            let _ = self.send(parent.cast_signed(), signal);
        }
    }

    /// Returns the nearest process from `ancestor` upwards that adopts orphans, or 0.
    fn find_heir(&mut self, mut ancestor: ThreadId) -> ThreadId {
        while let Some(member) = self.find(ancestor) {
            if member.adopts_orphans {
                return ancestor;
            }
            ancestor = member.parent;
        }
        0
    }

    pub(crate) fn find(&mut self, id: ThreadId) -> Option<&mut Member> {
        let mut members = self.members.iter_mut();
        members.find(|member| member.id == id && id != 0)
    }

    /// `target` is that of [`Member::is_target`]. The signal 0 only tests whether it exists.
    pub(crate) fn send(&mut self, target: i32, signal: Signal) -> Result<(), Errno> {
        let members = self.members[..self.end_of_slots].iter_mut();
        let mut result = Err(Errno::SRCH);

        for member in members.filter(|one| one.is_target(target)) {
            // No process hits itself with a signal for all.
            if target == -1 && member.id == signal.sender {
                continue;
            }

            result = Ok(());
            if signal.number == 0 || member.has_ended {
                continue;
            }

            let is_new = member.signals & to_set(signal.number) == 0;
            member.signals |= to_set(signal.number);

            match self.letters.get_mut(self.letter_count) {
                Some(letter) if is_new || can_queue(signal.number) => {
                    *letter = (member.id, signal);
                    self.letter_count += 1;
                }
                None if !is_new && can_queue(signal.number) => result = Err(Errno::AGAIN),
                _ => {}
            }
        }

        result
    }

    /// A signal whose details have found no room has only its number.
    pub(crate) fn take_signals(&mut self, slot: Slot) -> Vec<Signal> {
        let Member { id, signals, .. } = &mut self.members[slot];
        let mut plain = core::mem::take(signals);
        let mut taken = Vec::new();
        if plain == 0 {
            return taken;
        }

        for index in 0..core::mem::take(&mut self.letter_count) {
            let letter @ (receiver, signal) = self.letters[index];
            if receiver == *id {
                plain &= !to_set(signal.number);
                taken.push(signal);
            } else {
                self.letters[self.letter_count] = letter;
                self.letter_count += 1;
            }
        }

        for number in (1..=SIGRTMAX).filter(|number| plain & to_set(*number) != 0) {
            taken.push(Signal {
                number,
                ..Signal::default()
            });
        }
        taken
    }

    fn is_due(&self, slot: Slot, now: u64) -> bool {
        let member = &self.members[slot];
        let differs = |seen: Option<u64>, count| seen.is_some_and(|seen| seen != count);

        member.is_alive()
            && (member.signals != 0
                || member.has_news
                || member.deadline.is_some_and(|deadline| deadline <= now)
                || member
                    .awaited_sync
                    .is_some_and(|sync| sync <= self.ended_syncs)
                || differs(member.seen_descriptors, self.changes.descriptors)
                || differs(member.seen_futexes, self.changes.futexes))
    }

    /// Never returns `own`. The search begins behind it, so that two busy processes starve no third one.
    pub(crate) fn find_due(&self, own: Slot, now: u64) -> Option<Slot> {
        let mut slots = (own + 1..self.end_of_slots).chain(FIRST..own);
        slots.find(|slot| self.is_due(*slot, now))
    }

    pub(crate) fn find_next_deadline(&self) -> Option<u64> {
        let members = self.members[..self.end_of_slots].iter();
        let living = members.filter(|member| member.is_alive());
        living.filter_map(|member| member.deadline).min()
    }

    pub(crate) fn has_others(&self) -> bool {
        self.others > 0
    }

    /// Lists the living processes other than the first one.
    pub(crate) fn list_others(&self) -> impl Iterator<Item = &Member> {
        let others = self.members[FIRST + 1..].iter();
        others.filter(|member| member.is_alive()).take(self.others)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The process 10 has the child 11, which has the child 12. Both children wait.
    fn create_family() -> Family {
        let mut family = Family::default();
        family.members[FIRST].id = 10;

        for id in [11, 12] {
            family.running = family.add_child(id).unwrap();
            assert_eq!(family.find_due(FIRST, 0), Some(family.running));
            family.members[family.running].deadline = None;
        }
        family
    }

    #[test]
    fn process_is_due_after_its_deadline_a_change_or_a_signal() {
        let mut family = create_family();
        family.members[1].deadline = Some(5);
        family.members[2].seen_descriptors = Some(0);
        assert_eq!(family.find_due(FIRST, 4), None);
        assert_eq!(family.find_due(2, 5), Some(1));

        family.changes.descriptors += 1;
        assert_eq!(family.find_due(FIRST, 4), Some(2));
        assert_eq!(family.find_due(1, 5), Some(2));

        family.end(2);
        assert_eq!(family.find_due(FIRST, 4), Some(1));
    }

    #[test]
    fn change_wakes_only_the_processes_that_wait_for_its_kind() {
        let mut family = create_family();
        family.members[1].seen_descriptors = Some(0);
        family.members[2].awaited_sync = Some(2);

        family.changes.futexes += 1;
        family.ended_syncs = 1;
        assert_eq!(family.find_due(FIRST, 0), None);

        family.ended_syncs = 2;
        assert_eq!(family.find_due(FIRST, 0), Some(2));
        assert_eq!(family.find_due(2, 0), None);
    }

    #[test]
    fn group_gets_a_signal_once_and_a_real_time_signal_twice() {
        let mut family = create_family();
        family.members[1].group = 7;
        family.members[2].group = 7;

        let [term, first, second] = [(15, 0), (34, 1), (34, 2)].map(|(number, value)| Signal {
            number,
            value,
            ..Signal::default()
        });
        for signal in [term, first, term, second] {
            assert_eq!(family.send(-7, signal), Ok(()));
        }

        assert_eq!(family.send(-8, term), Err(Errno::SRCH));
        assert_eq!(family.take_signals(FIRST), []);
        for slot in [2, 1] {
            assert_eq!(family.take_signals(slot), [term, first, second]);
        }
    }

    #[test]
    fn slot_stays_only_while_a_parent_can_wait_for_it() {
        let mut family = create_family();
        family.end(1);
        assert!(family.find(11).is_some_and(|member| member.has_ended));
        assert_eq!(family.list_others().count(), 1);

        family.end(2);
        assert!(family.find(12).is_none());
    }
}
