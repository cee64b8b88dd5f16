//! The fault schedule as users of the library see it.
//!
//! These types are exhaustive, so they cannot grow. The simulator converts them to [`ScheduledFault`]
//! and [`FaultAction`], which can. A kind of fault without a variant is an [`Action::Admin`] with a
//! reserved command (`carriers.rs`). So the public schedule is complete, and a program can remove or move any fault.

use std::fmt;

use super::{
    ClockChange, FaultAction, HoldFault, MessageFault, PartitionShape, ScheduledFault,
    TargetedMessageFault, When,
};
use crate::base::keys::{KeyProblem, Settings, Target};
use crate::base::{Latency, NodeId, SimDuration, SimTime};
use crate::network::LinkEffect;
use crate::storage::DiskFault;

/// An entry of the fault schedule, like a `[[faults]]` table of a scenario.
///
/// In new programs, use [`Fault::new`] instead of a literal with all fields.
#[derive(Clone, PartialEq, Debug)]
pub struct Fault {
    /// The times at which the fault occurs.
    pub when: When,
    /// The effect of each occurrence.
    pub action: Action,
    /// Without a duration, the effect of a crash or a partition does not end by itself.
    pub lasts: Option<Latency>,
    /// The fault skips targets if too many nodes would become unavailable.
    pub max_down: Option<u32>,
}

/// The effect of a [`Fault`]. `atropos explain` describes each kind of fault in detail.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// The nodes lose their memory and a random part of their unsynced writes. They restart after
    /// [`Fault::lasts`].
    Crash(Target),
    /// Starts the crashed nodes among the target.
    Restart(Target),
    /// The nodes handle no event. Messages to them wait, and their timers fire late.
    Pause(Target),
    /// The nodes crash, and start with an empty disk.
    Replace(Target),
    /// The nodes crash several times, and stay down for [`Fault::lasts`] each time.
    CrashLoop {
        /// The nodes that crash.
        target: Target,
        /// Number of crashes of each node.
        times: u64,
        /// Time from a restart to the next crash.
        up: SimDuration,
    },
    /// The nodes restart one after another, and each stays down for [`Fault::lasts`].
    RollingRestart {
        /// The nodes that restart.
        target: Target,
        /// Time from the restart of a node to the crash of the next node.
        up: SimDuration,
    },
    /// The nodes need more time for each event, and further events wait.
    SlowNode {
        /// The nodes that become slow.
        target: Target,
        /// Time added to each event.
        service_time: SimDuration,
    },
    /// The disks of the nodes become slow, fail or lose data.
    Disk {
        /// The behaviour of each affected disk.
        ailment: DiskFault,
        /// The nodes whose disks are affected.
        target: Target,
    },
    /// Blocks links between nodes.
    Partition(PartitionShape),
    /// Ends all partitions.
    Heal,
    /// Changes the local clocks of the nodes.
    Clock {
        /// The nodes whose clocks change.
        target: Target,
        /// The change of each affected clock.
        change: ClockChange,
    },
    /// Degrades the directed links from one set of nodes to another.
    Links {
        /// The senders. `None` selects all senders.
        from: Option<Target>,
        /// The receivers. `None` selects all receivers.
        to: Option<Target>,
        /// The effect on the messages of each affected link.
        effect: LinkEffect,
    },
    /// Drops, delays or duplicates single messages between fixed nodes.
    Messages(MessageFault),
    /// Like [`Action::Messages`], but selects the nodes with targets such as the leader.
    TargetedMessages(TargetedMessageFault),
    /// Holds single messages until a node has changed, or until [`Fault::lasts`] has passed.
    Hold(HoldFault),
    /// Sends an admin command of the protocol. Commands that begin with `fault:` are reserved for
    /// further faults, such as [`Action::kill`]. [`Action::kind`] tells them apart.
    Admin {
        /// The name of the command, followed by node ids if the command needs them.
        command: String,
        /// The nodes that receive the command.
        target: Target,
    },
}

impl Fault {
    /// Creates a fault without a duration. To change other settings, use the struct update syntax:
    ///
    /// ```
    /// use atropos::base::{SimDuration, SimTime, keys::Target};
    /// use atropos::faults::{Action, Fault, When};
    ///
    /// let interval = SimDuration::from_secs(5);
    /// let when = When { until: SimTime::ZERO + interval * 4, ..When::repeat_every(interval) };
    /// let crash = Fault::new(when, Action::Crash(Target::Leader)).with_duration(SimDuration::from_secs(1));
    /// let crash = Fault { max_down: Some(1), ..crash };
    /// assert_eq!(crash.when.first, Some(SimTime::ZERO + interval));
    /// ```
    pub fn new(when: When, action: Action) -> Self {
        Fault {
            when,
            action,
            lasts: None,
            max_down: None,
        }
    }

    /// Ends each occurrence after `duration`, which is constant or a distribution. For example, a
    /// crashed node then restarts.
    #[must_use]
    pub fn with_duration(self, duration: impl Into<Latency>) -> Self {
        Fault {
            lasts: Some(duration.into()),
            ..self
        }
    }

    #[doc(hidden)]
    pub fn from_settings(kind: &str, table: &Settings) -> Result<Self, KeyProblem> {
        ScheduledFault::from_settings(kind, table).map(ScheduledFault::into_public)
    }

    #[doc(hidden)]
    pub fn explain_missing_effect(&self, nodes: u32) -> Option<KeyProblem> {
        self.to_private().explain_missing_effect(nodes)
    }

    #[doc(hidden)]
    pub fn find_time_of_last_effect(&self, nodes: u32, max_sync: SimDuration) -> Option<SimTime> {
        self.to_private().find_time_of_last_effect(nodes, max_sync)
    }

    pub(crate) fn to_private(&self) -> ScheduledFault {
        ScheduledFault {
            when: self.when.clone(),
            action: self.action.to_private(),
            lasts: self.lasts.clone(),
            max_down: self.max_down,
        }
    }
}

impl ScheduledFault {
    pub(crate) fn into_public(self) -> Fault {
        Fault {
            when: self.when,
            action: self.action.into_public(),
            lasts: self.lasts,
            max_down: self.max_down,
        }
    }
}

impl Action {
    /// Returns the name of the fault in scenarios, such as `crash`.
    pub fn kind(&self) -> &'static str {
        self.to_private().kind()
    }

    /// Returns the nodes that the action hits, if one target describes them. Faults of links and
    /// messages, and some partitions, have no such target.
    pub fn target(&self) -> Option<&Target> {
        match self {
            Action::Crash(target)
            | Action::Restart(target)
            | Action::Pause(target)
            | Action::Replace(target)
            | Action::CrashLoop { target, .. }
            | Action::RollingRestart { target, .. }
            | Action::SlowNode { target, .. }
            | Action::Disk { target, .. }
            | Action::Clock { target, .. }
            | Action::Admin { target, .. }
            | Action::Partition(
                PartitionShape::Isolate(target)
                | PartitionShape::Bridge(target)
                | PartitionShape::Star(target)
                | PartitionShape::Ring(target),
            ) => Some(target),
            Action::Partition(_) | Action::Heal | Action::Links { .. } => None,
            Action::Messages(_) | Action::TargetedMessages(_) | Action::Hold(_) => None,
        }
    }

    #[doc(hidden)]
    pub fn resolve_link_endpoints(&mut self, resolve: impl FnMut(&Target, bool) -> Vec<NodeId>) {
        let mut action = self.to_private();
        action.resolve_link_endpoints(resolve);
        *self = action.into_public();
    }

    #[doc(hidden)]
    pub fn damages_durable_data(&self) -> bool {
        self.to_private().damages_durable_data()
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_private().fmt(f)
    }
}

/// Takes the variants that both enums have.
macro_rules! conversions {
    ($($Variant:ident $fields:tt,)+) => {
        impl Action {
            fn to_private(&self) -> FaultAction {
                if let Some(reserved) = self.decode_reserved_command() {
                    return reserved;
                }

                match self.clone() {
                    $(Action::$Variant $fields => FaultAction::$Variant $fields,)+
                }
            }
        }

        impl FaultAction {
            pub(crate) fn into_public(self) -> Action {
                match self {
                    FaultAction::Kill(target) => Action::kill(target),
                    FaultAction::Shutdown(target) => Action::shutdown(target),
                    $(FaultAction::$Variant $fields => Action::$Variant $fields,)+
                }
            }
        }
    };
}

conversions! {
    Crash(target),
    Restart(target),
    Pause(target),
    Replace(target),
    CrashLoop { target, times, up },
    RollingRestart { target, up },
    SlowNode { target, service_time },
    Disk { ailment, target },
    Partition(shape),
    Heal {},
    Clock { target, change },
    Links { from, to, effect },
    Messages(fault),
    TargetedMessages(fault),
    Hold(fault),
    Admin { command, target },
}
