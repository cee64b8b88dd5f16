//! The rules by which a process changes its ids and its capabilities (`kernel/sys.c` and
//! `security/commoncap.c` of Linux).

use alloc::vec::Vec;

use crate::wire::linux::{CAP_LAST_CAP, CAP_SETGID, CAP_SETPCAP, CAP_SETUID};
use crate::wire::{Credentials, Errno, Ids};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IdKind {
    User,
    Group,
}

/// The arguments of a call, in which -1 keeps an id.
#[derive(Clone, Copy)]
pub(crate) enum IdChange {
    /// `setuid`
    One(i32),
    /// `setreuid`
    Two([i32; 2]),
    /// `setresuid`
    Three([i32; 3]),
}

impl Ids {
    pub(crate) fn list(self) -> [u32; 3] {
        [self.real, self.effective, self.saved]
    }
}

impl Credentials {
    pub(crate) fn has_capability(&self, number: usize) -> bool {
        self.effective >> number & 1 != 0
    }

    pub(crate) fn find_ids(&self, kind: IdKind) -> Ids {
        match kind {
            IdKind::User => self.users,
            IdKind::Group => self.groups,
        }
    }

    pub(crate) fn is_in_group(&self, group: u32) -> bool {
        self.groups.effective == group || self.further_groups.contains(&group)
    }

    pub(crate) fn change_ids(&mut self, kind: IdKind, change: IdChange) -> Result<(), Errno> {
        let is_privileged = self.has_capability(match kind {
            IdKind::User => CAP_SETUID,
            IdKind::Group => CAP_SETGID,
        });

        let old = self.find_ids(kind);
        let choose = |id: i32, kept: u32, allowed: &[u32]| match id.cast_unsigned() {
            u32::MAX => Ok(kept),
            id if is_privileged || allowed.contains(&id) => Ok(id),
            _ => Err(Errno::PERM),
        };

        let mut new = old;
        match change {
            IdChange::One(-1) => return Err(Errno::INVAL),
            IdChange::One(id) if is_privileged => new = Ids::of(id.cast_unsigned()),
            IdChange::One(id) => new.effective = choose(id, 0, &[old.real, old.saved])?,
            IdChange::Two([real, effective]) => {
                new.real = choose(real, old.real, &[old.real, old.effective])?;
                new.effective = choose(effective, old.effective, &old.list())?;

                if real != -1 || (effective != -1 && new.effective != old.real) {
                    new.saved = new.effective;
                }
            }
            IdChange::Three([real, effective, saved]) => {
                new.real = choose(real, old.real, &old.list())?;
                new.effective = choose(effective, old.effective, &old.list())?;
                new.saved = choose(saved, old.saved, &old.list())?;
            }
        }

        match kind {
            IdKind::User => self.become_user(new),
            IdKind::Group => self.groups = new,
        }
        Ok(())
    }

    pub(crate) fn set_further_groups(&mut self, mut groups: Vec<u32>) -> Result<(), Errno> {
        if !self.has_capability(CAP_SETGID) {
            return Err(Errno::PERM);
        }

        groups.sort_unstable();
        self.further_groups = groups;
        Ok(())
    }

    /// Serves `capset`.
    pub(crate) fn set_capabilities(&mut self, sets: [u64; 3]) -> Result<(), Errno> {
        let [effective, permitted, inheritable] = sets.map(|set| set & ((2 << CAP_LAST_CAP) - 1));

        let may_inherit = match self.has_capability(CAP_SETPCAP) {
            true => self.bounding,
            false => self.bounding & self.permitted,
        };
        let excess = inheritable & !(self.inheritable | may_inherit)
            | permitted & !self.permitted
            | effective & !permitted;
        if excess != 0 {
            return Err(Errno::PERM);
        }

        (self.effective, self.permitted, self.inheritable) = (effective, permitted, inheritable);
        self.ambient &= permitted & inheritable;
        Ok(())
    }

    /// No file has a set-user-id bit or capabilities that count.
    pub(crate) fn follow_exec(&mut self) {
        self.users.saved = self.users.effective;
        self.groups.saved = self.groups.effective;
        self.keeps_capabilities = false;

        self.permitted = match self.users.real == 0 || self.users.effective == 0 {
            true => self.bounding | self.inheritable,
            false => self.ambient,
        };
        self.effective = match self.users.effective {
            0 => self.permitted,
            _ => self.ambient,
        };
    }

    /// `cap_emulate_setxuid`
    fn become_user(&mut self, new: Ids) {
        let old = core::mem::replace(&mut self.users, new);

        if old.list().contains(&0) && !new.list().contains(&0) {
            self.ambient = 0;
            if !self.keeps_capabilities {
                self.permitted = 0;
                self.effective = 0;
            }
        }

        match (old.effective, new.effective) {
            (0, 1..) => self.effective = 0,
            (1.., 0) => self.effective = self.permitted,
            _ => {}
        }
    }
}
