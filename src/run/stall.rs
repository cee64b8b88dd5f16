//! Explains a violation of liveness: its kind, the state of each node, and a setting that can cause
//! it.

use super::cause::Cause;
use super::outcome::{CheckResult, LIVENESS};
use crate::base::keys::{SettingValue, Settings};
use crate::base::{NodeId, SimDuration, SimTime};
use crate::check::Verdict;
use crate::engine::ClusterView;
use crate::history::Event;
use crate::scenario::Scenario;

/// A wait for a response that exceeded the liveness bound.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Stall {
    pub(super) scope: LivenessScope,
    /// An operation that waited.
    pub(super) operation: Option<Event>,
    /// The wait counts from this time on, which is not before the end of the faults.
    pub(super) since: SimTime,
    /// Time at which the wait became too long.
    pub(super) limit: SimTime,
    /// Time of the late response, if there was one.
    pub(super) answered: Option<SimTime>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum LivenessScope {
    Client(usize),
    All(ReadWriteFilter),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ReadWriteFilter {
    Writes,
    Reads,
    Anything,
}

/// The time limit for responses, and the reason why it applies.
#[derive(Clone, Debug)]
pub(super) struct LivenessBound {
    pub(super) length: SimDuration,
    /// The length without `liveness.within`.
    pub(super) default_length: SimDuration,
    /// Completes a sentence after "although", as in `all faults ended at 10s`.
    pub(super) premise: String,
    pub(super) is_in_extra_time: bool,
    /// If true, the cluster as a whole must commit transactions, not only answer them.
    pub(super) requires_commits: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Leadership {
    Leader(NodeId),
    Lost,
    /// The protocol has no leaders, or has not elected one yet.
    Unknown,
}

impl Stall {
    /// `had_leader` is true if a node has led during the run.
    pub(super) fn explain(
        &self,
        bound: &LivenessBound,
        scenario: &Scenario,
        world: &dyn ClusterView,
        had_leader: bool,
    ) -> (CheckResult, Cause) {
        let leadership = match world.leader() {
            Some(leader) => Leadership::Leader(leader),
            None if had_leader => Leadership::Lost,
            None => Leadership::Unknown,
        };

        let mut lines = vec![self.describe_reason(bound, leadership)];
        lines.extend(world.describe_each_node());
        lines.extend(
            self.explain_short_bound(bound)
                .or_else(|| explain_unsuitable_timeout(scenario)),
        );

        let detail = Some(lines.join("\n"));

        // Replays and timelines do not show the extra time.
        let at = (!bound.is_in_extra_time).then_some(self.limit);
        let check = CheckResult {
            name: LIVENESS,
            verdict: Verdict::Invalid,
            detail,
            at,
        };

        let cause = Cause::new(LIVENESS, self.name_kind(leadership, bound.is_in_extra_time));
        (
            check,
            cause.with_nodes(world.leader().into_iter().collect()),
        )
    }

    /// The extra time has its own kinds. Otherwise, shrinking would move each stall out of the
    /// trace.
    fn name_kind(&self, leadership: Leadership, is_in_extra_time: bool) -> &'static str {
        use ReadWriteFilter::{Anything, Reads, Writes};

        macro_rules! kind {
            ($name:literal) => {
                if is_in_extra_time {
                    concat!($name, "-in-extra-time")
                } else {
                    $name
                }
            };
        }

        match (self.scope, leadership) {
            _ if self.answered.is_some() => kind!("late-response"),
            (LivenessScope::Client(_), _) => kind!("starved-client"),
            (_, Leadership::Lost) => kind!("no-leader"),
            (LivenessScope::All(Writes), _) => kind!("stalled-writes"),
            (LivenessScope::All(Reads), _) => kind!("stalled-reads"),
            (LivenessScope::All(Anything), Leadership::Leader(_)) => kind!("stall-with-leader"),
            (LivenessScope::All(Anything), Leadership::Unknown) => kind!("stall"),
        }
    }

    fn describe_reason(&self, bound: &LivenessBound, leadership: Leadership) -> String {
        let LivenessBound {
            length, premise, ..
        } = bound;
        let since = self.since;
        let wait = match self.scope {
            LivenessScope::Client(client) => {
                let operation = self.operation.as_ref().map(describe_operation);
                let operation =
                    operation.map_or(String::new(), |operation| format!(" to its {operation}"));
                format!("client {client} got no response{operation}")
            }
            LivenessScope::All(group) if bound.requires_commits => match group {
                ReadWriteFilter::Writes => "no transaction with a write committed".to_owned(),
                ReadWriteFilter::Reads => "no read-only transaction committed".to_owned(),
                ReadWriteFilter::Anything => "no transaction committed".to_owned(),
            },
            LivenessScope::All(ReadWriteFilter::Writes) => "no write got a response".to_owned(),
            LivenessScope::All(ReadWriteFilter::Reads) => "no read got a response".to_owned(),
            LivenessScope::All(ReadWriteFilter::Anything) => {
                "no operation got a response".to_owned()
            }
        };

        if let Some(answered) = self.answered {
            let waited = answered.since(since);
            return format!(
                "{wait} for {waited} after {since}, although the bound is {length} and {premise}"
            );
        }

        let wait = format!("{wait} within {length} after {since}");
        match leadership {
            Leadership::Leader(leader) => format!("{wait}, although {leader} leads and {premise}"),
            Leadership::Lost => format!("there is no leader, and {wait}, although {premise}"),
            Leadership::Unknown => format!("{wait}, although {premise}"),
        }
    }

    fn explain_short_bound(&self, bound: &LivenessBound) -> Option<String> {
        let LivenessBound {
            length,
            default_length,
            ..
        } = *bound;
        let waited = self.answered?.since(self.since);
        let is_usual = length < default_length && waited <= default_length;

        is_usual.then(|| {
            format!("`liveness.within` is {length}, but a recovery may take {default_length}")
        })
    }
}

/// Returns a text such as `read of key 3`.
fn describe_operation(Event { f, key, .. }: &Event) -> String {
    key.as_ref()
        .map_or(f.to_string(), |key| format!("{f} of key {key}"))
}

/// The key of a time that a node waits for other nodes contains one of these words.
const TIMEOUT_WORDS: [&str; 4] = ["timeout", "grace", "threshold", "lease"];

/// Names a timeout that can expire before a response arrives, or a range of random timeouts that is
/// too narrow to separate candidates.
pub(super) fn explain_unsuitable_timeout(scenario: &Scenario) -> Option<String> {
    let round_trip = scenario.estimate_slow_round_trip();
    let section = &scenario.protocol;
    let of_nodes = scenario
        .node_settings
        .iter()
        .map(|own| own.merge_with(&scenario.protocol_settings));
    let all: Vec<Settings> = of_nodes
        .chain([scenario.protocol_settings.clone()])
        .collect();

    let shortest = all.iter().flat_map(list_timeouts).min();
    if let Some((timeout, key)) = shortest.filter(|(timeout, _)| *timeout < round_trip) {
        return Some(format!(
            "`{section}.{key}` is {timeout}, but a round trip may take {round_trip}"
        ));
    }

    let retry = scenario.clients.retry;
    if retry < round_trip {
        return Some(format!(
            "`clients.retry` is {retry}, but a round trip may take {round_trip}"
        ));
    }

    let latency = scenario.network.tail_latency();
    let (width, key) = all.iter().flat_map(list_timeout_ranges).min()?;
    let range = format!("`{section}.{key}_min` and `{section}.{key}_max`");
    (width < latency)
        .then(|| format!("{range} differ by {width}, but a message may take {latency}"))
}

/// Leaves out timeouts of zero, which turn a feature off.
fn list_timeouts(settings: &Settings) -> impl Iterator<Item = (SimDuration, &'static str)> {
    settings.iter().filter_map(|(key, value)| {
        let SettingValue::Duration(timeout) = value else {
            return None;
        };
        let is_timeout = key.split('_').any(|word| TIMEOUT_WORDS.contains(&word));
        (is_timeout && !timeout.is_zero()).then_some((*timeout, key))
    })
}

/// Returns the width of each range `key_min..key_max`, and its `key`.
fn list_timeout_ranges(settings: &Settings) -> impl Iterator<Item = (SimDuration, &'static str)> {
    list_timeouts(settings).filter_map(|(max, key)| {
        let key = key.strip_suffix("_max")?;
        let min_key = format!("{key}_min");
        let (min, _) = list_timeouts(settings).find(|(_, other)| *other == min_key)?;
        Some((max - min, key))
    })
}
