//! The processes of a node, and which of them must run. The first process runs the others.

use super::scheduler::ThreadId;
use super::wire::Slot;

pub(crate) const FIRST: Slot = 0;
/// Counts the children that have ended, until their parent waits for them.
pub(crate) const MAX_PROCESSES: usize = 128;
pub(crate) const SIGCHLD: i32 = 17;

#[derive(Clone, Copy)]
pub(crate) struct Family {
    pub(crate) members: [Member; MAX_PROCESSES],
    pub(crate) running: Slot,
    /// Counts what can have made a descriptor ready.
    pub(crate) changes: u64,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Member {
    /// 0 in a free slot.
    pub(crate) id: ThreadId,
    /// 0 if the parent has ended.
    pub(crate) parent: ThreadId,
    pub(crate) real_id: usize,
    pub(crate) has_ended: bool,
    /// The result of the real `wait`, once the parent has called it.
    pub(crate) status: Option<i32>,
    /// The signals from other processes. Bit 0 is signal 1.
    pub(crate) signals: u64,
    pub(crate) deadline: Option<u64>,
    /// The value of `changes` that the process has seen, if a change can end one of its waits.
    pub(crate) seen_changes: Option<u64>,
}

impl Default for Family {
    fn default() -> Self {
        Family {
            members: [Member::default(); MAX_PROCESSES],
            running: FIRST,
            changes: 0,
        }
    }
}

impl Member {
    pub(crate) fn is_alive(&self) -> bool {
        self.id != 0 && !self.has_ended
    }
}

impl Family {
    /// Adds a child of the running process, which is due at once.
    pub(crate) fn add_child(&mut self, id: ThreadId) -> Option<Slot> {
        let slot = self.members.iter().position(|member| member.id == 0)?;

        self.members[slot] = Member {
            id,
            parent: self.members[self.running].id,
            deadline: Some(0),
            ..Member::default()
        };
        Some(slot)
    }

    pub(crate) fn end(&mut self, slot: Slot) {
        let Member { id, parent, .. } = self.members[slot];
        self.members[slot].has_ended = true;
        self.changes += 1;

        for member in &mut self.members {
            if member.parent == id {
                member.parent = 0;
            }
            if member.has_ended && member.parent == 0 {
                *member = Member::default();
            }
        }

        if let Some(parent) = self.find(parent) {
            parent.signals |= 1 << (SIGCHLD - 1);
        }
    }

    pub(crate) fn find(&mut self, id: ThreadId) -> Option<&mut Member> {
        let mut members = self.members.iter_mut();
        members.find(|member| member.id == id && id != 0)
    }

    /// The search begins behind `last`, so that two busy processes starve no third one.
    pub(crate) fn find_due(&self, last: Slot, now: u64) -> Option<Slot> {
        let is_due = |member: &Member| {
            member.signals != 0
                || member.deadline.is_some_and(|deadline| deadline <= now)
                || member.seen_changes.is_some_and(|seen| seen != self.changes)
        };

        let mut slots = (last + 1..MAX_PROCESSES).chain(FIRST + 1..=last);
        slots.find(|slot| self.members[*slot].is_alive() && is_due(&self.members[*slot]))
    }

    /// Lists the living processes other than the first one.
    pub(crate) fn list_others(&self) -> impl Iterator<Item = &Member> {
        let others = self.members[FIRST + 1..].iter();
        others.filter(|member| member.is_alive())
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
        family.members[2].seen_changes = Some(0);
        assert_eq!(family.find_due(FIRST, 4), None);
        assert_eq!(family.find_due(2, 5), Some(1));

        family.changes += 1;
        assert_eq!(family.find_due(FIRST, 4), Some(2));
        assert_eq!(family.find_due(1, 5), Some(2));

        family.end(2);
        assert_eq!(family.find_due(FIRST, 4), Some(1));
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
