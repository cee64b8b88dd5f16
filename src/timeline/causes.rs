//! Searches a recording for the messages that led to a step, and for the state of a node.

use std::collections::BTreeMap;

use super::operations::{Operations, PlacedOperation};
use super::recording::{Cause, Delivery, Message, Observation, Recording, RolePeriod};
use crate::base::{SimTime, SortIndirectly};
use crate::history::Value;
use crate::monitor::{ObservationMeaning, Role};

/// Earlier messages rarely matter, and a chain of heartbeats can reach back to the start of the
/// run.
const MAX_CHAIN_MESSAGES: usize = 4;
const MAX_OTHER_REPLIES: usize = 4;
const MAX_STATE_OBSERVATIONS: usize = 2;

impl Recording {
    /// Returns the steps that led to `last` and `last` itself, oldest first. A chain begins at a
    /// timer, a start, or the call of an operation.
    pub(super) fn find_causal_chain(&self, last: usize, operations: &Operations) -> Vec<usize> {
        let mut chain = vec![last];
        let mut messages = 0;
        while let Some(&step) = chain.last() {
            let earlier = match self.steps[step].cause {
                _ if step != last && operations.find_called_in(step).is_some() => None,
                Cause::Message(message) => {
                    messages += 1;
                    self.messages[message].find_source()
                }
                Cause::Write(step) => Some(step),
                Cause::None => None,
            };

            let is_message = |&step: &usize| matches!(self.steps[step].cause, Cause::Message(_));
            match earlier.filter(|step| messages < MAX_CHAIN_MESSAGES || !is_message(step)) {
                Some(earlier) if chain.len() < 3 * MAX_CHAIN_MESSAGES => chain.push(earlier),
                _ => break,
            }
        }

        chain.reverse();
        chain
    }

    /// A chain contains only the reply that completed a quorum. Returns the steps that handled the
    /// other replies.
    pub(super) fn find_other_replies(&self, chain: &[usize]) -> Vec<usize> {
        let received: Vec<(usize, &Message)> = chain
            .iter()
            .filter_map(|&step| Some((step, self.find_received_message(step)?.1)))
            .collect();
        let is_round_trip = |pair: &&[(usize, &Message)]| {
            pair[1].1.request.is_none() && pair[0].1.from == pair[1].1.to
        };
        let Some(&[(_, call), (last, reply)]) = received.windows(2).rfind(is_round_trip) else {
            return Vec::new();
        };

        let mut latest_by_sender = BTreeMap::new();
        for step in call.origin.map_or(last, |origin| origin.released_in)..last {
            if let Some((_, other)) = self.find_received_message(step)
                && other.to == reply.to
                && other.variant == reply.variant
                && other.from != reply.from
            {
                latest_by_sender.insert(other.from, step);
            }
        }

        latest_by_sender
            .into_values()
            .take(MAX_OTHER_REPLIES)
            .collect()
    }

    pub(super) fn find_role(&self, lane: usize, at: SimTime) -> Option<&RolePeriod> {
        self.roles
            .iter()
            .rfind(|role| role.lane == lane && role.period.contains(&at))
    }

    /// Finds another node of the same group that became leader after `lane` took its role, and
    /// before `at`.
    pub(super) fn find_newer_leader(&self, lane: usize, at: SimTime) -> Option<&RolePeriod> {
        let own = self.find_role(lane, at)?;

        let is_rival = |other: &&RolePeriod| {
            other.role == Role::Leader
                && other.lane != lane
                && self.are_in_same_group([other.lane, lane])
        };

        let is_newer = |other: &&RolePeriod| {
            (own.period.start..at).contains(&other.period.start) && other.term != own.term
        };
        self.roles.iter().filter(is_rival).rfind(is_newer)
    }

    /// Returns the latest observations of different kinds that `lane` made in its incarnation until
    /// the step `last`, oldest first. The last applied entry is always among them. Observations of
    /// other keys are skipped.
    pub(super) fn find_latest_observations(
        &self,
        lane: usize,
        last: usize,
        key: Option<&Value>,
    ) -> Vec<&Observation> {
        let is_start =
            |&step: &usize| self.steps[step].lane == lane && self.steps[step].kind == "start";
        let steps = (0..=last).rfind(is_start).unwrap_or(0)..=last;
        let is_relevant = |observation: &&Observation| {
            let is_own = steps.contains(&observation.origin.created_in)
                && self.find_observer(observation) == lane;
            let is_role = matches!(
                observation.meaning,
                ObservationMeaning::Role(..) | ObservationMeaning::RoleInGroup
            );
            let is_of_simulator = matches!(
                observation.meaning,
                ObservationMeaning::Remark | ObservationMeaning::Damage(_)
            );
            let is_of_other_key = key
                .zip(observation.key.as_ref())
                .is_some_and(|(key, other)| key != other);

            is_own && !is_role && !is_of_simulator && !is_of_other_key
        };

        let relevant = || self.observations.iter().rev().filter(is_relevant);

        let applied = relevant().find(|other| other.meaning == ObservationMeaning::Applied);
        let mut latest: Vec<&Observation> = applied.into_iter().collect();
        for observation in relevant() {
            if latest.len() == MAX_STATE_OBSERVATIONS {
                break;
            } else if latest.iter().all(|other| other.kind != observation.kind) {
                latest.push(observation);
            }
        }

        latest.sort_indirectly_by_key(|observation| observation.origin.released_in);
        latest
    }

    /// Returns the indices of the requests of `operation`, including retries.
    pub(super) fn list_requests(&self, operation: &PlacedOperation) -> Vec<usize> {
        let count_before = |time| self.messages.partition_point(|message| message.sent < time);
        let sent =
            count_before(operation.start)..count_before(operation.end.unwrap_or(SimTime::MAX));
        let own = sent.filter(|&index| self.messages[index].from == operation.lane);
        let response = operation
            .return_step
            .and_then(|step| self.find_received_message(step))
            .map(|(_, message)| message);
        let first = || own.clone().next().map(|index| &self.messages[index]);
        let id = response.or_else(first).and_then(|message| message.request);

        own.filter(|&index| self.messages[index].request == id)
            .collect()
    }

    /// Returns the response that the receiver of `request` sent for it.
    pub(super) fn find_response(&self, request: usize) -> Option<usize> {
        let Message {
            from,
            to,
            request: id,
            delivery,
            ended,
            ..
        } = &self.messages[request];
        let answers = |other: &Message| {
            (other.from, other.to, other.request) == (*to, *from, *id) && other.sent >= *ended
        };
        if !matches!(delivery, Delivery::Handled { .. }) {
            return None;
        }

        let offset = self.messages[request..].iter().position(answers)?;
        Some(request + offset)
    }
}

impl Operations {
    pub(super) fn find_called_in(&self, step: usize) -> Option<&PlacedOperation> {
        self.list
            .iter()
            .find(|operation| operation.call_step == Some(step))
    }
}
