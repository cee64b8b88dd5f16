//! Checks the rules of durability during a run, without changing the run.
//!
//! A forgotten write harms only if a crash and further faults follow at the right time. These audits
//! need neither: a silent copy of the node starts from its disk, and shows what a restart would
//! recover. A start is costly, so a run audits only a sample of its crashes and messages.

use super::core::EngineState;
use super::world::World;
use crate::base::{Journals, NodeId, SimTime};
use crate::monitor::{DurableState, Evidence};
use crate::process::{Payload, Process, StateDescription};

/// This kind of violation has an explanation of its own.
pub(crate) const UNSYNCED_ANNOUNCEMENT: &str = "unsynced-announcement";

/// For each kind of message.
const MAX_ANNOUNCEMENTS: usize = 3;

#[derive(Clone, Debug)]
pub(super) struct Audits<R> {
    announcements: Vec<Announcement<R>>,
    crashes: u64,
    result: AuditResult,
}

/// `None` if no node had anything to compare.
pub(crate) type AuditResult = Option<Result<(), Evidence>>;

/// A message that has left while its sender had unsynced writes.
#[derive(Clone, Debug)]
struct Announcement<R> {
    claim: Claim,
    synced: Journals<R>,
}

#[derive(Clone, Debug)]
struct Claim {
    at: SimTime,
    from: NodeId,
    to: NodeId,
    kind: &'static str,
    name: &'static str,
    value: u64,
}

impl<P: Process> EngineState<P> {
    /// `message` does not wait for the disk.
    #[inline(always)]
    pub(super) fn audit_message(&mut self, from: NodeId, to: NodeId, message: &P::Message) {
        if self.audits.is_some()
            && let Some((name, value)) = P::announcement(message)
        {
            let (at, kind) = (self.env.now, message.kind());
            self.keep_announcement(Claim {
                at,
                from,
                to,
                kind,
                name,
                value,
            });
        }
    }

    #[cold]
    fn keep_announcement(&mut self, claim: Claim) {
        let writes = self.nodes[claim.from.index()].writes.as_ref();
        let (Some(audits), Some(writes)) = (&mut self.audits, writes) else {
            return;
        };

        let disk = &writes.disk;
        let alike = audits
            .announcements
            .iter()
            .filter(|one| one.claim.kind == claim.kind);
        if disk.has_pending_writes()
            && alike.count() < MAX_ANNOUNCEMENTS
            && disk.has_all_synced_writes(claim.at)
        {
            let synced = disk.read_durable_records();
            audits.announcements.push(Announcement { claim, synced });
        }
    }
}

impl<P: Process, C> World<P, C> {
    pub(crate) fn start_audits(&mut self) {
        self.core.audits = Some(Box::new(Audits {
            announcements: Vec::new(),
            crashes: 0,
            result: None,
        }));
    }

    /// Call this function just before the process of `node` ends.
    pub(super) fn audit_crash(&mut self, node: NodeId) {
        let Some(mut audits) = self.core.audits.take() else {
            return;
        };

        audits.crashes += 1;
        if audits.crashes < 4 || audits.crashes.is_power_of_two() {
            add_result(&mut audits.result, self.audit_restart(node));
        }
        self.core.audits = Some(audits);
    }

    /// Returns the first violation. Later events have no audits.
    pub(crate) fn finish_audits(&mut self) -> AuditResult {
        let Audits {
            announcements,
            mut result,
            ..
        } = *self.core.audits.take()?;

        for Announcement { claim, synced } in announcements {
            let (copy, _) = self.start_copy(claim.from, synced);
            if copy.takes_part() {
                add_result(&mut result, claim.compare_with(describe(&copy)));
            }
        }

        // Many seeds have no crash. The number of events selects a node without a random draw.
        let node = self.core.env.counters.events % self.processes.len() as u64;
        add_result(&mut result, self.audit_restart(NodeId(node as u32)));
        result
    }

    fn audit_restart(&self, node: NodeId) -> AuditResult {
        let before = describe(self.process(node)?);
        if before.variables.is_empty() && before.rules.as_ref()?.is_empty() {
            return None;
        }

        let (copy, output) = self.restart_copy_after_syncs(node)?;
        let now = self.core.env.now;
        let result = compare_restart(node, now, [before, describe(&copy)], output.has_written)?;
        Some(result.map_err(|loss| loss.with_time_of_audit(now)))
    }

    pub(crate) fn describe_rules(&self, node: NodeId) -> Option<StateDescription> {
        self.process(node).map(describe)
    }
}

fn describe(process: &impl Process) -> StateDescription {
    let mut description = StateDescription::for_rules();
    process.describe_state(&mut description);
    description
}

fn add_result(known: &mut AuditResult, new: AuditResult) {
    if new.is_some() && !matches!(known, Some(Err(_))) {
        *known = new;
    }
}

fn compare_restart(
    node: NodeId,
    at: SimTime,
    [mut before, after]: [StateDescription; 2],
    has_written: bool,
) -> AuditResult {
    let rules = before.rules.take()?;
    if let Some((name, had, found)) = rules.find_loss(after.rules.as_ref()?) {
        let message = format!(
            "a restart of {node} at {at} loses its {name}: the node had {had}, but recovers {found}"
        );
        return Some(Err(
            Evidence::new("lost-variable", message).with_nodes([node])
        ));
    }

    let [mut before, after] = [before, after].map(|description| {
        let mut state = DurableState::default();
        state.add_description(description);
        state
    });

    // The start may have advanced a variable, such as the term of a node that campaigns at once.
    if has_written {
        before.ignore_described_variables();
    }

    match before.find_loss_at(node, Some(at), &after) {
        Some(loss) => Some(Err(loss)),
        None => (!rules.is_empty() || !before.is_empty()).then_some(Ok(())),
    }
}

impl Claim {
    fn compare_with(self, recovered: StateDescription) -> AuditResult {
        let Claim {
            at,
            from,
            to,
            kind,
            name,
            value,
        } = self;
        let found = recovered.rules?.find_lower_bound(name)?;
        if found >= value {
            return Some(Ok(()));
        }

        let message = format!(
            "at {at}, {from} sent `{kind}` to {to} before its write was durable: the message \
             announces the {name} {value}, but a restart would recover {found}"
        );
        let evidence = Evidence::new(UNSYNCED_ANNOUNCEMENT, message).with_nodes([from]);
        Some(Err(evidence.with_time_of_audit(at)))
    }
}
