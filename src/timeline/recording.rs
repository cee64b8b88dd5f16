//! The recorded events of a run, with the cause of each event.
//!
//! A *lane* is the index of a node or a client. Nodes come first.

use std::ops::Range;

use super::effects::Outputs;
use super::states::{Group, States};
use super::texts::Text;
use crate::base::{Address, LinkId, NodeId, SimTime};
use crate::check::SelectedModel;
use crate::history::Value;
use crate::monitor::{ObservationMeaning, Role, StateEvent, Subject};
use crate::process::RequestId;
use crate::run::NodeRoles;
use crate::scenario::Scenario;

#[derive(Default)]
pub(super) struct Recording {
    pub(super) nodes: usize,
    /// The id of each lane, such as `n6` or `c0`.
    pub(super) lane_names: Vec<String>,
    /// Roles that never change, such as `dbserver`. `roles` has those that change, such as leader.
    pub(super) node_roles: NodeRoles,

    pub(super) period: Range<SimTime>,
    /// True if the run or history has more events than the recording can hold.
    pub(super) is_truncated: bool,
    /// True if the caller has ended the recording.
    pub(super) is_cancelled: bool,
    /// True if the history has no usable times. A time is then the number of a history event.
    pub(super) counts_history_events: bool,
    /// True if the recorded run had another digest than the first run.
    pub(super) is_nondeterministic: bool,
    /// True if the nodes run real servers, whose messages are segments of TCP.
    pub(super) has_servers: bool,
    pub(super) healthy_log: Option<super::servers::HealthyLog>,
    pub(super) damage_trial: Option<super::damage_trial::DamageTrial>,
    pub(super) last_event: u64,
    /// `steps`, `messages`, `observations`, `roles` and `faults` are in the order of time.
    pub(super) steps: Vec<Step>,
    pub(super) messages: Vec<Message>,
    pub(super) observations: Vec<Observation>,
    pub(super) roles: Vec<RolePeriod>,
    pub(super) faults: Vec<FaultPeriod>,
    pub(super) states: States,
    pub(super) outputs: Outputs,
    /// For each violated invariant, the index of the observation that violated it.
    pub(super) violations: Vec<(&'static str, usize)>,
    /// The indices of the earlier observations that clash with the violation of the run.
    pub(super) clashes: Vec<usize>,
    /// The names and values of the parts of two states that should be equal.
    pub(super) unequal_states: Option<[Vec<(String, String)>; 2]>,
    /// For each event of the history, the step in which a client recorded it.
    pub(super) history_steps: Vec<Option<u32>>,
    /// The operations between the end of the run and a later failure.
    pub(super) late_history: Vec<crate::history::Event>,
    pub(super) setup: Option<(Scenario, SelectedModel)>,
}

/// A node or client handles a message, a timer, a sync, or its own start or crash.
pub(super) struct Step {
    pub(super) event: u64,
    pub(super) time: SimTime,
    pub(super) lane: usize,
    /// One of [`TraceLine::KINDS`](crate::run::TraceLine::KINDS).
    pub(super) kind: &'static str,
    /// The text is empty if the cause is a message.
    pub(super) text: Text,
    pub(super) cause: Cause,
    /// True if a node starts after a crash.
    pub(super) is_restart: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    None,
    Message(usize),
    /// A sync completed the write of this earlier step.
    Write(usize),
}

/// A duplicate is a separate message.
pub(super) struct Message {
    pub(super) from: usize,
    pub(super) to: usize,
    /// The label of the message. Use `variant` to compare messages.
    pub(super) kind: Text,
    pub(super) variant: u64,
    pub(super) text: Text,
    pub(super) request: Option<RequestId>,
    pub(super) connection: u32,
    /// `None` if the message was sent before the recording began.
    pub(super) origin: Option<Origin>,
    /// The earlier step whose output the process itself has held back.
    pub(super) resumes: Option<u32>,
    /// The time at which the message entered the network, or its sender discarded it. Without an
    /// origin, it equals `ended`.
    pub(super) sent: SimTime,
    /// The time at which the message is handled, lost or due.
    pub(super) ended: SimTime,
    pub(super) delivery: Delivery,
}

impl Message {
    /// Returns the step whose handler has decided to send the message.
    pub(super) fn find_source(&self) -> Option<usize> {
        let resumed = self.resumes.map(|step| step as usize);
        resumed.or(self.origin.map(|origin| origin.created_in))
    }
}

/// The two steps differ if the engine held the output back until a sync.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub(super) created_in: usize,
    pub(super) released_in: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Delivery {
    Pending,
    Handled { step: usize },
    Lost { why: &'static str },
}

pub(super) struct Observation {
    pub(super) origin: Origin,
    pub(super) text: Text,
    pub(super) kind: u64,
    pub(super) key: Option<Value>,
    pub(super) subjects: Vec<Subject>,
    pub(super) meaning: ObservationMeaning,
    pub(super) event: Option<StateEvent>,
    pub(super) group: Group,
}

pub(super) struct RolePeriod {
    pub(super) lane: usize,
    /// An open period ends at [`SimTime::MAX`].
    pub(super) period: Range<SimTime>,
    /// `None` if the node took the role before the recording began.
    pub(super) first_step: Option<usize>,
    pub(super) role: Role,
    /// For example, `term 3` or `ballot 2.1`.
    pub(super) term: String,
}

impl RolePeriod {
    pub(super) fn name_role(&self) -> &'static str {
        match self.role {
            Role::Follower => "follower",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
            Role::Stopped => "stopped",
        }
    }
}

pub(super) struct FaultPeriod {
    /// `crash`, `pause`, `partition`, or the kind of another fault.
    pub(super) kind: &'static str,
    /// An open period ends at [`SimTime::MAX`].
    pub(super) period: Range<SimTime>,
    pub(super) lanes: Vec<usize>,
    /// The link of a fault that affects single messages.
    pub(super) link: Option<LinkId>,
    /// The senders and the receivers of a fault of links. An empty list selects all nodes.
    pub(super) link_ends: Option<[Vec<usize>; 2]>,
    /// `kill` or `shutdown`, if such a fault has ended only the process of a crashed node.
    pub(super) exit: Option<&'static str>,
    pub(super) text: String,
}

impl Recording {
    /// Returns a name such as `dbserver 1`, if the lane is a node with a role.
    pub(super) fn name_lane_by_role(&self, lane: usize) -> Option<String> {
        if lane >= self.nodes {
            return None;
        }
        self.node_roles.name_by_role(NodeId(lane as u32))
    }

    /// Returns the name for people, such as `n6 (dbserver 1)` or `c0`.
    pub(super) fn label_lane(&self, lane: usize) -> String {
        if lane >= self.nodes {
            return self.lane_names[lane].clone();
        }
        self.node_roles.name_by_id_and_role(NodeId(lane as u32))
    }

    pub(super) fn list_lane_labels(&self) -> Vec<String> {
        (0..self.lane_names.len())
            .map(|lane| self.label_lane(lane))
            .collect()
    }

    /// In a cluster with several roles, such as replicas and supervisors, each role has its own
    /// leader and log.
    pub(super) fn are_in_same_group(&self, lanes: [usize; 2]) -> bool {
        let starts = self
            .setup
            .as_ref()
            .map_or(&[][..], |(scenario, _)| &scenario.role_starts);
        let [first, second] =
            lanes.map(|lane| starts.partition_point(|start| start.index() <= lane));
        first == second
    }

    /// A program reaches its services over the link to itself.
    pub(super) fn is_service_message(&self, message: &Message) -> bool {
        let has_services = |(scenario, _): &(Scenario, _)| scenario.workload().has_services;
        message.from == message.to && self.setup.as_ref().is_some_and(has_services)
    }

    pub(super) fn find_received_message(&self, step: usize) -> Option<(usize, &Message)> {
        let Cause::Message(message) = self.steps[step].cause else {
            return None;
        };
        Some((message, &self.messages[message]))
    }

    /// Returns the step in which a node handled a message or request, or created a response.
    pub(super) fn find_step_at_node(&self, message: usize) -> Option<usize> {
        let message = &self.messages[message];
        match message.delivery {
            Delivery::Handled { step } if message.to < self.nodes => Some(step),
            _ if message.from < self.nodes => message.origin.map(|origin| origin.created_in),
            _ => None,
        }
    }

    pub(super) fn find_lane(&self, place: Address) -> usize {
        match place.as_node() {
            Some(node) => node.index(),
            None => self.nodes + place.index(),
        }
    }

    pub(super) fn list_observations(&self, step: usize) -> &[Observation] {
        let count_before = |step| {
            self.observations
                .partition_point(|other| other.origin.released_in < step)
        };
        &self.observations[count_before(step)..count_before(step + 1)]
    }

    pub(super) fn find_observer(&self, observation: &Observation) -> usize {
        self.steps[observation.origin.released_in].lane
    }

    pub(super) fn describe_step(&self, step: usize, lane_labels: &[String]) -> String {
        match (self.find_received_message(step), &self.steps[step]) {
            (Some((_, message)), _) => {
                format!(
                    "received from {}: {}",
                    lane_labels[message.from], message.text
                )
            }
            (None, Step { kind, text, .. }) => format!("{kind} {text}").trim_end().to_owned(),
        }
    }
}
