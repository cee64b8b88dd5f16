//! Compares the replies and events that a session receives with the committed history.
//!
//! An event has no zxid. So a missing event shows only at the next reply with a later zxid.

use std::collections::{BTreeMap, BTreeSet};

use super::WorkerEvent;
use super::monitor::{Checked, Observed};
use super::versions::Versions;
use crate::base::keys::CheckSpec;
use crate::monitor::ObservationId;
use crate::protocols::zookeeper::{
    Call, Error, EventKind, Outcome, Path, Query, Response, SessionId, WatchEvent, WatchKind, Zxid,
};

pub(super) const SESSION_READS: CheckSpec = CheckSpec {
    name: "session-reads",
    doc: "Each read of a worker returns the committed state at the zxid of its reply, and the zxids \
          of a session never decrease.",
};

pub(super) const WATCHES: CheckSpec = CheckSpec {
    name: "watches",
    doc: "A watch of a worker fires once, only after a committed change, and before any reply that \
          shows the change.",
};

/// What one worker has received in its current session.
#[derive(Clone, Default, Debug)]
pub(super) struct SessionChecks {
    session: Option<SessionId>,
    last_zxid: Zxid,
    /// The watches that have not fired, each with a zxid up to which its znode has not changed.
    watches: BTreeMap<(Path, WatchKind), Zxid>,
    /// True from a connection until its first reply. In this time, the server restores the watches.
    is_restoring: bool,
    /// The watches that an event has ended while the server had yet to restore them.
    ended_while_restoring: BTreeSet<(Path, WatchKind)>,
}

impl SessionChecks {
    pub(super) fn on_response(
        &mut self,
        call: Option<&Call>,
        response: &Response,
        versions: &Versions,
        observed: Observed<'_>,
    ) -> Checked {
        match response {
            &Response::Connected { session, zxid } => self.on_connected(session, zxid, observed),
            Response::Reply { zxid, result } => {
                self.check_order(*zxid, observed)?;
                self.check_missing_events(*zxid, versions, observed)?;

                self.last_zxid = *zxid;
                self.is_restoring = false;
                self.ended_while_restoring.clear();
                self.check_result(call, result, versions, observed)
            }
            Response::WatchFired(event) => self.check_event(event, versions, observed),
            Response::Expired | Response::Alive => Ok(()),
        }
    }

    fn on_connected(&mut self, session: SessionId, zxid: Zxid, observed: Observed<'_>) -> Checked {
        if self.session != Some(session) {
            *self = SessionChecks {
                session: Some(session),
                last_zxid: zxid,
                ..SessionChecks::default()
            };
        }

        self.is_restoring = true;
        self.ended_while_restoring.clear();
        self.check_order(zxid, observed)
    }

    fn check_order(&self, zxid: Zxid, observed: Observed<'_>) -> Checked {
        let node = observed.node;
        let last = self.last_zxid;
        if zxid >= last {
            return Ok(());
        }

        let message = format!("{node} has seen the zxid {last}, and then gets the zxid {zxid}");
        let earlier = observed.find_own(|event| {
            matches!(event, WorkerEvent::Received { response, .. } if has_zxid(response, last))
        });
        observed.fail(SESSION_READS, "goes-back", message, earlier)
    }

    fn check_missing_events(
        &mut self,
        zxid: Zxid,
        versions: &Versions,
        observed: Observed<'_>,
    ) -> Checked {
        for ((path, kind), since) in &mut self.watches {
            // A new server cannot know that a missing znode has existed in between.
            let may_have_missed = self.is_restoring && *kind == WatchKind::Exists;
            if may_have_missed && versions.read(Query::Exists, path, zxid).is_err() {
                *since = zxid;
            }

            if let Some((changed, change)) = versions.find_change(path, *kind, *since)
                && changed <= zxid
            {
                let message = format!(
                    "{} gets a reply with the zxid {zxid}, but its watch on {path} has not fired \
                     for the change {change:?} at {changed}",
                    observed.node
                );
                let read = find_watching_read(path, observed);
                return observed.fail(WATCHES, "missing-event", message, read);
            }
        }
        Ok(())
    }

    fn check_result(
        &mut self,
        call: Option<&Call>,
        result: &Result<Outcome, Error>,
        versions: &Versions,
        observed: Observed<'_>,
    ) -> Checked {
        let node = observed.node;
        let zxid = self.last_zxid;
        if zxid > versions.last() {
            let message = format!("{node} gets a reply with the uncommitted zxid {zxid}");
            return observed.fail(SESSION_READS, "uncommitted", message, None);
        }

        let Some(Call::Read { query, path, watch }) = call else {
            return Ok(());
        };

        let committed = versions.read(*query, path, zxid);
        if *result != committed {
            let message = format!(
                "at the zxid {zxid}, {node} reads {result:?} from {path}, but the committed history \
                 has {committed:?}"
            );
            return observed.fail(SESSION_READS, "wrong-result", message, None);
        }

        if *watch && let Some(kind) = WatchKind::of_read(*query, result.is_ok()) {
            self.watches.insert((path.clone(), kind), zxid);
        }
        Ok(())
    }

    fn check_event(
        &mut self,
        event: &WatchEvent,
        versions: &Versions,
        observed: Observed<'_>,
    ) -> Checked {
        let node = observed.node;
        let WatchEvent { path, kind } = event;
        let mut is_watched = false;
        let mut has_changed = false;

        for &watch in kind.ended_watches() {
            let key = (path.clone(), watch);
            if let Some(since) = self.watches.remove(&key) {
                is_watched = true;
                has_changed |= self.is_explained(event, watch, since, versions);
                if self.is_restoring {
                    self.ended_while_restoring.insert(key);
                }
            }
        }

        if has_changed || !is_watched && self.take_second_deletion(event) {
            return Ok(());
        }

        let read = find_watching_read(path, observed);
        let (failure, reason) = if is_watched {
            ("no-change", "no such change is committed since its read")
        } else {
            ("no-watch", "it has no such watch")
        };
        let message = format!("{node} gets the event {kind:?} for {path}, but {reason}");
        observed.fail(WATCHES, failure, message, read)
    }

    fn is_explained(
        &self,
        WatchEvent { path, kind }: &WatchEvent,
        watch: WatchKind,
        since: Zxid,
        versions: &Versions,
    ) -> bool {
        match versions.find_change(path, watch, since) {
            None => false,
            Some((_, first)) if first == *kind => true,
            // A restored watch reports the sum of the changes. A znode that was deleted and created
            // again only has new data and new children.
            Some(_) if self.is_restoring => {
                let needed = match kind {
                    EventKind::Deleted => EventKind::Deleted,
                    _ => EventKind::Created,
                };
                versions.has_change(path, needed, since)
            }
            Some(_) => false,
        }
    }

    /// A server restores the watches on the data and on the children of a deleted znode one by one,
    /// and sends an event for each.
    fn take_second_deletion(&mut self, WatchEvent { path, kind }: &WatchEvent) -> bool {
        let mut take = |watch| self.ended_while_restoring.remove(&(path.clone(), watch));
        *kind == EventKind::Deleted && take(WatchKind::Data) && take(WatchKind::Children)
    }
}

fn has_zxid(response: &Response, wanted: Zxid) -> bool {
    matches!(response, Response::Connected { zxid, .. } | Response::Reply { zxid, .. } if *zxid == wanted)
}

fn find_watching_read(watched: &Path, observed: Observed<'_>) -> Option<ObservationId> {
    observed.find_own(|event| match event {
        WorkerEvent::Received {
            call: Some(Call::Read { path, watch, .. }),
            ..
        } => *watch && path == watched,
        _ => false,
    })
}
