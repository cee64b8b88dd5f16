//! The critical moments of real servers. Most follow from their system calls.

use crate::base::keys::Moment;

/// A search aims at the first ones most often. Its versions 1 and 2 know only `leads` and `syncs`.
pub(super) const ALL: &[Moment] = &[LEADS, SYNCS, ANSWERS, RENAMES, RECOVERS, SYNCED, CREATES];

pub(super) const LEADS: Moment = Moment {
    name: "leads",
    doc: "A client has reported that a server has become the leader.",
};
pub(super) const SYNCS: Moment = Moment {
    name: "syncs",
    doc: "A server begins the sync of a file or a folder.",
};
pub(super) const SYNCED: Moment = Moment {
    name: "synced",
    doc: "A server has acted on the end of a sync.",
};
pub(super) const ANSWERS: Moment = Moment {
    name: "answers",
    doc: "A server has sent data to a client.",
};
pub(super) const RENAMES: Moment = Moment {
    name: "renames",
    doc: "A server has renamed a file or a folder.",
};
pub(super) const CREATES: Moment = Moment {
    name: "creates",
    doc: "A server has created a file or a folder.",
};
pub(super) const RECOVERS: Moment = Moment {
    name: "recovers",
    doc: "A server has restarted, and syncs, renames, creates or listens before its first answer.",
};
