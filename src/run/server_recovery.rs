//! Judges whether real servers have recovered, by one rule after a run and after a trial cut.
//!
//! Once no fault is left, a cluster has `ready_timeout` to serve, and each service to be healthy.

use super::Outcome;
use super::hang::LastFaults;
use crate::base::{NodeId, SimTime};
use crate::check::{CheckReport, FirstViolation};
use crate::scenario::Scenario;
use crate::workload::{ClientAccount, MaelstromConfig, RequestCounts, ServerAccount};

/// The kind of violation if the cluster does not serve again.
pub(crate) const NO_RECOVERY: &str = "no-recovery";
/// The kind of violation if the command `health` of a service does not succeed again.
pub(crate) const UNHEALTHY: &str = "unhealthy";

pub(super) struct ServerRecovery<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) servers: &'a ServerAccount,
    pub(super) clients: &'a ClientAccount,
    pub(super) last_faults: LastFaults,
    pub(super) outcome: &'a Outcome,
}

impl ServerRecovery<'_> {
    /// Returns `None` if the servers have recovered, or need not.
    pub(super) fn judge(&self) -> Option<CheckReport> {
        let Some((kind, node, lack)) = self.find_silence().or_else(|| self.find_unhealthy_host())
        else {
            return self
                .doubt_starting_host()
                .or_else(|| self.doubt_unread_host())
                .or_else(|| self.doubt_unwritten_host());
        };

        let mut detail = format!("{lack}: see {}.log", self.servers.hosts.name_files(node));
        detail += &self.servers.quote_last_exit(Some(node));
        for (node, damage) in &self.servers.damages {
            detail += &format!(
                "\n{} has had a fault{damage}",
                self.servers.hosts.label(*node)
            );
        }

        Some(match self.has_excuse() {
            true => CheckReport::unknown(detail),
            false => CheckReport::invalid(FirstViolation::new(kind, detail)),
        })
    }

    /// A client may have read from another host in its place. A standby need not listen, so this is
    /// no violation.
    fn doubt_starting_host(&self) -> Option<CheckReport> {
        let node = self.servers.starting.filter(|_| self.is_recovery_due())?;
        let hosts = &self.servers.hosts;

        let detail = format!(
            "{} has not listened again within `ready_timeout`, so no read has judged its data: see {}.log",
            hosts.label(node),
            hosts.name_files(node)
        );
        (!self.servers.has_damaged_disk).then(|| CheckReport::unknown(detail))
    }

    /// The host may have become a standby, so this is no violation either.
    fn doubt_unread_host(&self) -> Option<CheckReport> {
        let node = self
            .clients
            .unread_host
            .filter(|_| self.have_faults_ended())?;
        let hosts = &self.servers.hosts;

        let detail = format!(
            "{} has not answered the final reads within `ready_timeout`: see {}.log",
            hosts.label(node),
            hosts.name_files(node)
        );
        (!self.servers.has_damaged_disk).then(|| CheckReport::unknown(detail))
    }

    /// The host may have become a read replica.
    fn doubt_unwritten_host(&self) -> Option<CheckReport> {
        let node = (self.clients.unwritten_host).filter(|_| self.have_faults_ended())?;
        let hosts = &self.servers.hosts;

        let detail = format!(
            "{} has not accepted a write again within `ready_timeout`: see {}.log",
            hosts.label(node),
            hosts.name_files(node)
        );
        (!self.has_excuse()).then(|| CheckReport::unknown(detail))
    }

    fn have_faults_ended(&self) -> bool {
        self.servers.end_of_recovery.is_some() || matches!(self.last_faults, LastFaults::EndedAt(_))
    }

    /// A server may stay down after an error of its disk, until an operator helps it.
    fn has_excuse(&self) -> bool {
        let counters = &self.outcome.counters;
        self.servers.has_damaged_disk
            || counters.syncs_failed + counters.writes_refused + counters.disks_lost > 0
    }

    /// True if `end` is `ready_timeout` after `start` and after the last fault.
    fn is_long_wait(&self, start: SimTime, end: SimTime) -> bool {
        if let Some(deadline) = self.servers.end_of_recovery {
            return end >= deadline;
        }

        let (LastFaults::EndedAt(calm), Some(config)) = (self.last_faults, self.scenario.servers())
        else {
            return false;
        };
        end >= calm.max(start) + config.ready_timeout
    }

    fn is_recovery_due(&self) -> bool {
        self.is_long_wait(self.scenario.start_of_recovery(), self.outcome.ended)
    }

    /// If a type of request has never got a proper answer or error, the client may be at fault.
    fn has_working_clients(&self) -> bool {
        let is_answered = |counts: &RequestCounts| {
            counts.malformed == 0 && (counts.ok + counts.conflicts > 0 || counts.example.is_some())
        };
        let mut requests = self.clients.requests.values();
        requests.clone().any(|counts| counts.ok > 0) && requests.all(is_answered)
    }

    fn find_silence(&self) -> Option<(&'static str, NodeId, String)> {
        let workload = MaelstromConfig::read(&self.scenario.protocol_settings).workload;
        let is_after_cut = self.servers.end_of_recovery.is_some();

        let has_served = is_after_cut || self.has_working_clients();
        let lack = if self.scenario.clients.clients == 0 || !has_served {
            return None;
        } else if is_after_cut || workload.has_final_reads() || workload.reads_all_keys_at_end() {
            if self.clients.finally_read.is_empty() {
                (self.is_recovery_due()).then(|| "no read has succeeded".to_owned())?
            } else {
                self.find_missing_write()?
            }
        } else {
            let periods = self.outcome.unanswered_periods.iter();
            let mut ongoing = periods.filter(|period| period.is_ongoing);
            let is_due = ongoing
                .any(|period| self.is_long_wait(period.start, period.start + period.duration));
            is_due.then(|| "the cluster has not served again".to_owned())?
        };

        let mut text = format!("{lack} within `ready_timeout` after the last fault");
        if let Some((_, error)) = self.clients.errors.last_key_value() {
            text += &format!(", and the last error is `{}`", error.escape_debug());
        }

        let asked = || self.scenario.list_asked_nodes().first().copied();
        let node = self.servers.first_restart.or_else(asked);
        Some((NO_RECOVERY, node.unwrap_or_default(), text))
    }

    fn find_missing_write(&self) -> Option<String> {
        // After an error of its disk, a server that only reads protects its data.
        if !self.have_faults_ended() || self.has_excuse() {
            return None;
        }
        if self.clients.lacks_write {
            return Some("no write has succeeded".to_owned());
        }

        let request = self.clients.refused_change?;
        Some(format!(
            "no `{request}` has changed a key from before the restart"
        ))
    }

    fn find_unhealthy_host(&self) -> Option<(&'static str, NodeId, String)> {
        let node = *self.servers.unhealthy.first()?;
        let text = format!(
            "the command `health` of {} has not succeeded within `ready_timeout` after the last fault",
            self.servers.hosts.label(node)
        );

        let is_due = self.is_recovery_due();
        is_due.then_some((UNHEALTHY, node, text))
    }
}
