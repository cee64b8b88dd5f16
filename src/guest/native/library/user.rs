//! The user of a program. On a host it is a simulated one, whoever has started atropos. Only a host
//! with an image can have `root`. `model/credentials.rs` has the rules.

use crate::call::Call;
use crate::denials::deny;
use crate::host;
use crate::kernel::{self, Errno, Result};
use crate::model::credentials::{IdChange, IdKind};
use crate::pointer::{Buffer, Pointer};
use crate::state::{Process, with};
use crate::structures::Word;
use crate::wire::linux::{
    _LINUX_CAPABILITY_VERSION_3, CAP_DAC_READ_SEARCH, CAP_LAST_CAP, CAP_SETPCAP, PR_CAP_AMBIENT,
    PR_CAP_AMBIENT_CLEAR_ALL, PR_CAP_AMBIENT_IS_SET, PR_CAP_AMBIENT_LOWER, PR_CAP_AMBIENT_RAISE,
    PR_CAPBSET_DROP, PR_CAPBSET_READ, PR_GET_KEEPCAPS, PR_SET_KEEPCAPS,
};
use crate::wire::{Credentials, Ids};

/// The effective, the permitted and the inheritable set, each with 32 capabilities.
type CapabilityWords = [u32; 3];

impl Process {
    pub(crate) fn find_user(&self) -> u32 {
        match self.node.settings.is_on_host {
            true => self.heritage.credentials.users.effective,
            false => self.node.real_user,
        }
    }

    /// Other processes see these ids through a Unix socket.
    pub(crate) fn publish_ids(&mut self) {
        let Credentials { users, groups, .. } = self.heritage.credentials;
        self.member().owner = (users.effective, groups.effective);

        let member = *self.member();
        self.introduce(&member);
    }
}

/// Takes the real rights of `root` away, so that permissions of files apply as for any other user.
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
pub(crate) fn read_id(call: &Call, kind: IdKind, select: fn(Ids) -> u32) -> Result {
    match host::is_simulated() {
        true => Ok(select(access(|own| own.find_ids(kind))) as usize),
        false => call.forward(),
    }
}

/// Serves `getresuid` and `getresgid`.
pub(crate) fn read_ids(call: &Call, kind: IdKind, targets: [Pointer<'_, u32>; 3]) -> Result {
    if !host::is_simulated() {
        return call.forward();
    }

    let ids = access(|own| own.find_ids(kind)).list();
    for (target, id) in targets.into_iter().zip(ids) {
        target.write(id)?;
    }
    Ok(0)
}

pub(crate) fn getgroups(call: &Call, target: Buffer<'_, u32>) -> Result {
    let groups = access(|own| own.further_groups.clone());

    match target.len() {
        _ if !host::is_simulated() => call.forward(),
        0 => Ok(groups.len()),
        size if size < groups.len() => Err(Errno::INVAL),
        _ => target.write(&groups),
    }
}

/// A node of Maelstrom keeps the rights of the real user.
pub(crate) fn change_ids(kind: IdKind, change: IdChange) -> Result {
    if !host::is_simulated() {
        return Ok(0);
    }

    match access(|own| own.change_ids(kind, change)) {
        Ok(()) => with(Process::publish_ids),
        Err(error) => return refuse("to become another user", error),
    }
    Ok(0)
}

pub(crate) fn setgroups(groups: Buffer<'_, u32>) -> Result {
    if !host::is_simulated() {
        return Ok(0);
    }

    let groups = groups.to_vec()?;
    access(|own| own.set_further_groups(groups))
        .map_or_else(|error| refuse("`setgroups`", error), |()| Ok(0))
}

/// The real call judges the header, which has the version and the process.
pub(crate) fn capget(
    call: &Call,
    header: Pointer<'_, [u32; 2]>,
    sets: Pointer<'_, [CapabilityWords; 2]>,
) -> Result {
    let [version, _] = header.read()?;
    if !host::is_simulated() || version != _LINUX_CAPABILITY_VERSION_3 {
        return call.forward();
    }

    let all = access(|own| [own.effective, own.permitted, own.inheritable]);
    sets.write_optional([0, 32].map(|shift| all.map(|set| (set >> shift) as u32)));
    Ok(0)
}

pub(crate) fn capset(
    header: Pointer<'_, [u32; 2]>,
    sets: Pointer<'_, [CapabilityWords; 2]>,
) -> Result {
    let [version, _] = header.read()?;
    if !host::is_simulated() || version != _LINUX_CAPABILITY_VERSION_3 {
        return refuse("`capset`", Errno::PERM);
    }

    let [low, high] = sets.read()?;
    let sets = [0, 1, 2].map(|set| u64::from(high[set]) << 32 | u64::from(low[set]));
    access(|own| own.set_capabilities(sets))
        .map_or_else(|error| refuse("`capset`", error), |()| Ok(0))
}

/// Returns `None` unless the `option` of `prctl` is about simulated capabilities.
pub(crate) fn control_capabilities(option: i32, arguments: [Word<'_>; 2]) -> Option<Result> {
    let [first, second] = arguments.map(|word| word.number());
    let select = |number: usize| match number {
        ..=CAP_LAST_CAP => Ok(1u64 << number),
        _ => Err(Errno::INVAL),
    };

    let control = |own: &mut Credentials| {
        match (option, first) {
            (PR_GET_KEEPCAPS, _) => return Ok(own.keeps_capabilities.into()),
            (PR_SET_KEEPCAPS, 0 | 1) => own.keeps_capabilities = first == 1,
            (PR_CAPBSET_READ, _) => return Ok((own.bounding & select(first)? != 0).into()),
            (PR_CAPBSET_DROP, _) if !own.has_capability(CAP_SETPCAP) => return Err(Errno::PERM),
            (PR_CAPBSET_DROP, _) => own.bounding &= !select(first)?,
            (PR_CAP_AMBIENT, PR_CAP_AMBIENT_IS_SET) => {
                return Ok((own.ambient & select(second)? != 0).into());
            }
            (PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE) => {
                match own.permitted & own.inheritable & select(second)? {
                    0 => return Err(Errno::PERM),
                    bit => own.ambient |= bit,
                }
            }
            (PR_CAP_AMBIENT, PR_CAP_AMBIENT_LOWER) => own.ambient &= !select(second)?,
            (PR_CAP_AMBIENT, PR_CAP_AMBIENT_CLEAR_ALL) => own.ambient = 0,
            _ => return Err(Errno::INVAL),
        }
        Ok(0)
    };

    let options = [
        PR_GET_KEEPCAPS,
        PR_SET_KEEPCAPS,
        PR_CAPBSET_READ,
        PR_CAPBSET_DROP,
        PR_CAP_AMBIENT,
    ];
    (host::is_simulated() && options.contains(&option)).then(|| access(control))
}

pub(crate) fn access<T>(act: impl FnOnce(&mut Credentials) -> T) -> T {
    with(|process| act(&mut process.heritage.credentials))
}

/// In a container, the error is that of Linux. Other hosts lack `root` only because of atropos.
fn refuse(what: &str, error: Errno) -> Result {
    match host::has_root() {
        true => Err(error),
        false => deny(format_args!("{what}"), error),
    }
}
