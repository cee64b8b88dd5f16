//! The user of a program. On a host it is an ordinary one, whoever has started atropos.

use crate::call::Call;
use crate::denials::deny;
use crate::host;
use crate::kernel::{self, Errno, Result};
use crate::pointer::Pointer;
use crate::state::Process;
use crate::wire::USER;
use crate::wire::linux::CAP_DAC_READ_SEARCH;

impl Process {
    pub(crate) fn find_user(&self) -> u32 {
        match self.node.settings.is_on_host {
            true => USER,
            false => self.node.real_user,
        }
    }
}

/// Takes the rights of `root` away, so that permissions of files apply as for any other user.
pub(crate) fn drop_privileges(reads_all_files: bool) -> Result {
    let kept = u64::from(reads_all_files) << CAP_DAC_READ_SEARCH;

    // An `execve` that could bring a right back would also make the addresses random again.
    for number in (0..u64::BITS as usize).filter(|number| kept >> number & 1 == 0) {
        match kernel::forbid_capability(number) {
            Ok(_) => {}
            Err(Errno::INVAL) => break,
            Err(_) => return Ok(0),
        }
    }
    kernel::drop_capabilities(kept as u32)
}

/// Serves `getuid` and its three relatives.
pub(crate) fn read_id(call: &Call) -> Result {
    match host::is_simulated() {
        true => Ok(USER as usize),
        false => call.forward(),
    }
}

/// Serves `getresuid` and `getresgid`.
pub(crate) fn read_ids(call: &Call, targets: [Pointer<'_, u32>; 3]) -> Result {
    if !host::is_simulated() {
        return call.forward();
    }

    for target in targets {
        target.write(USER)?;
    }
    Ok(0)
}

pub(crate) fn getgroups(call: &Call, size: i32, first: Pointer<'_, u32>) -> Result {
    match size {
        _ if !host::is_simulated() => call.forward(),
        ..0 => Err(Errno::INVAL),
        0 => Ok(1),
        _ => first.write(USER).map(|_| 1),
    }
}

/// `sets` has the first 32 capabilities, among which is the one that `drop_privileges` can keep.
pub(crate) fn capget(call: &Call, sets: Pointer<'_, [u32; 3]>) -> Result {
    call.forward()?;

    if host::is_simulated() {
        sets.write_optional([0; 3]);
    }
    Ok(0)
}

/// In `ids`, -1 keeps an id. A node of Maelstrom keeps the rights of the real user.
pub(crate) fn change_ids(ids: &[i32]) -> Result {
    if host::is_simulated() && ids.iter().any(|id| ![-1, USER.cast_signed()].contains(id)) {
        return deny(format_args!("to become another user"), Errno::PERM);
    }
    Ok(0)
}

pub(crate) fn setgroups() -> Result {
    match host::is_simulated() {
        true => deny(format_args!("`setgroups`"), Errno::PERM),
        false => Ok(0),
    }
}
