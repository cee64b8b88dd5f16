//! Records the names that the code of a protocol uses during a run, such as those of planted bugs.
//! `run/mistakes/` compares them with the names that the protocol declares.

use std::panic::Location;

use super::RunContext;

/// The way in which a protocol uses a name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum NameUse {
    /// The protocol asks whether the planted bug is enabled.
    Bug,
    /// The protocol reads a key of its own section, which has no value.
    UnsetKey,
    /// A node or client sends a message of this kind, which is not the default kind.
    MessageKind,
    /// A node reports the critical moment.
    Moment,
    /// The parser of the simulation rejects the admin command.
    RejectedCommand,
}

#[derive(Clone, Debug)]
pub(crate) struct UsedName {
    pub(crate) usage: NameUse,
    pub(crate) name: String,
    /// The place of the first use in the source code, if it is known.
    pub(crate) place: Option<&'static Location<'static>>,
}

pub(crate) fn collects_used_names() -> bool {
    RunContext::with_current(|context| context.used_names.is_some())
}

pub(crate) fn record_used_name(
    usage: NameUse,
    name: &str,
    place: Option<&'static Location<'static>>,
) {
    RunContext::with_current(|context| {
        let is_same = |known: &UsedName| known.usage == usage && known.name == name;
        if let Some(names) = &mut context.used_names
            && !names.iter().any(is_same)
        {
            let name = name.to_owned();
            names.push(UsedName { usage, name, place });
        }
    });
}

/// Records the names on the path of events, where a comparison of texts would be too slow.
#[derive(Clone, Debug)]
pub(crate) struct NameRecorder {
    usage: NameUse,
    /// A name can occur several times, with different addresses.
    recorded: Vec<&'static str>,
}

impl NameRecorder {
    pub(crate) fn new(usage: NameUse) -> Self {
        NameRecorder {
            usage,
            recorded: Vec::new(),
        }
    }

    #[cold]
    #[inline(never)]
    pub(crate) fn record(&mut self, name: &'static str) {
        if !self.recorded.iter().any(|known| std::ptr::eq(*known, name)) {
            self.recorded.push(name);
            record_used_name(self.usage, name, None);
        }
    }
}
