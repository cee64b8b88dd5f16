//! The critical moments of real servers. Most follow from their system calls.

use crate::base::keys::Moment;

/// A search aims at the first ones most often. Its versions 1 and 2 know only `leads` and `syncs`.
pub(crate) const ALL: &[Moment] = &[
    LEADS,
    SYNCS,
    ANSWERS,
    RENAMES,
    RECOVERS,
    SYNCED,
    CREATES,
    ANSWERS_UNSYNCED,
    SYNCS_RARE_FILE,
    FORKS,
    COMPLETES,
    SYNCS_BULK,
];

pub(crate) const LEADS: Moment = Moment {
    name: "leads",
    doc: "A client has reported that a server has become the leader.",
};
pub(crate) const SYNCS: Moment = Moment {
    name: "syncs",
    doc: "A server begins the sync of a file or a folder.",
};
pub(crate) const SYNCED: Moment = Moment {
    name: "synced",
    doc: "A server has acted on the end of a sync.",
};
pub(crate) const ANSWERS: Moment = Moment {
    name: "answers",
    doc: "A server has sent data to a client.",
};
pub(crate) const RENAMES: Moment = Moment {
    name: "renames",
    doc: "A server has renamed a file or a folder.",
};
pub(crate) const CREATES: Moment = Moment {
    name: "creates",
    doc: "A server has created a file or a folder.",
};
pub(crate) const RECOVERS: Moment = Moment {
    name: "recovers",
    doc: "A server has restarted, and syncs, renames, creates or listens before its first answer.",
};
pub(crate) const ANSWERS_UNSYNCED: Moment = Moment {
    name: "answers-unsynced",
    doc: "A server has sent data to a client, while the file of its latest sync has unsynced writes.",
};
pub(crate) const SYNCS_RARE_FILE: Moment = Moment {
    name: "syncs-rare-file",
    doc: "A server begins to sync the writes of a file that is not among its last four, as in a checkpoint.",
};
pub(crate) const SYNCS_BULK: Moment = Moment {
    name: "syncs-bulk",
    doc: "As `syncs-rare-file`, with writes of more than 16 KiB.",
};
pub(crate) const FORKS: Moment = Moment {
    name: "forks",
    doc: "A server has started a child process.",
};
pub(crate) const COMPLETES: Moment = Moment {
    name: "completes",
    doc: "One of `servers.commands` has exited with the code 0.",
};
