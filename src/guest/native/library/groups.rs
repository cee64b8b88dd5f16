//! The ids of processes, of their groups and of their sessions.
//!
//! All are simulated. The processes stay in their real group, through which the simulator kills them.

use alloc::vec::Vec;

use crate::kernel::{Errno, Result};
use crate::model::family::Member;
use crate::model::scheduler::ThreadId;
use crate::state::{Process, with};
use crate::wire::{Neighbour, requests};

/// The id 0 stands for the running process.
pub(crate) fn read_member(id: i32, read: fn(&Member) -> ThreadId) -> Result {
    with(|process| Ok(read(find_member(process, id)?) as usize))
}

pub(crate) fn setpgid(id: i32, group: i32) -> Result {
    let group = u32::try_from(group).map_err(|_| Errno::INVAL)?;

    with(|process| {
        let own = *process.member();
        let target = *find_member(process, id)?;
        let group = if group == 0 { target.id } else { group };

        if target.id != own.id && target.parent != own.id {
            return Err(Errno::SRCH);
        }

        let mut members = process.node.family.members.iter();
        let exists = members.any(|other| other.group == group && other.session == own.session);
        if target.session != own.session
            || target.session == target.id
            || group != target.id && !exists
        {
            return Err(Errno::PERM);
        }

        find_member(process, id)?.group = group;
        process.introduce(&Member { group, ..target });
        Ok(0)
    })
}

pub(crate) fn setsid() -> Result {
    with(|process| {
        let id = process.id;
        if process
            .node
            .family
            .members
            .iter()
            .any(|one| one.group == id)
        {
            return Err(Errno::PERM);
        }

        let member = process.member();
        member.group = id;
        member.session = id;

        let member = *member;
        process.introduce(&member);
        Ok(id as usize)
    })
}

/// Returns 0 for a process outside the host, as Linux does for one in another namespace.
pub(crate) fn hide_real_id(real_id: u32) -> ThreadId {
    find_real_process(real_id).map_or(0, |one| one.id)
}

pub(crate) fn find_real_process(real_id: u32) -> Option<Member> {
    let mut processes = with(Process::list_processes).into_iter();
    processes.find(|one| one.real_id == real_id)
}

fn find_member(process: &mut Process, id: i32) -> Result<&mut Member> {
    match id {
        0 => Ok(process.member()),
        _ => process
            .node
            .family
            .find(id.cast_unsigned())
            .ok_or(Errno::SRCH),
    }
}

impl Process {
    /// Lets the simulator and the other programs of the host find the process, even if it only spins.
    pub(crate) fn introduce(&mut self, member: &Member) {
        let Member {
            id,
            group,
            real_id,
            owner,
            ..
        } = *member;
        let process = Neighbour {
            id,
            group,
            real_id,
            owner,
        };

        self.give_notice(requests::Introduce { process });
        self.link.flush();
    }

    /// Of the processes of other programs, only the ids are known.
    pub(crate) fn list_processes(&mut self) -> Vec<Member> {
        let own = self.node.family.members.iter().filter(|one| one.id != 0);
        let mut processes = Vec::from_iter(own.copied());

        let neighbours = self
            .request(requests::ListNeighbours {})
            .unwrap_or_default();
        processes.extend(neighbours.into_iter().map(
            |Neighbour {
                 id,
                 group,
                 real_id,
                 owner,
             }| Member {
                id,
                group,
                session: group,
                real_id,
                owner,
                ..Member::default()
            },
        ));
        processes
    }
}
