//! The controller runs on the leader of the map, and carries out the moves that the map lists.
//!
//! ```text
//!  old group          controller          new group     map
//!      │◀──── Export ─────│──── Import ──────▶│          Copying     the old group still serves the shard
//!      │◀──── Freeze ─────│                   │                      no group serves the shard
//!      │── last changes ─▶│──── Import ──────▶│
//!      │                  │                   │          Committed   routers can learn the new group
//!      │                  │──── Activate ────▶│                      the new group serves the shard
//!      │◀──── Release ────│                   │          (finished)
//! ```
//!
//! If a group does not respond before the commit, the map records `Aborted` instead. The controller
//! then sends `Unfreeze` and `Discard`. The steps follow the chunk migration of MongoDB, but the
//! data passes through the controller.
//!
//! The controller stores nothing. A new controller repeats the current phase of each move from its
//! beginning.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::config::{MOVE_COMMITTED, ROLLING_BACK};
use super::message::{Request, Response};
use super::shard_map::{MapCommand, Move, MoveId, MovePhase, ShardMap};
use super::store::{StoreAnswer, StoreCommand};
use super::{Bug, Config, GroupId, KeyRange, Layout, ReplicaId};
use crate::base::keys::Moment;
use crate::base::{LinkLoad, NodeId, PACKET_BYTES, SimDuration};
use crate::process::{Payload, RequestId};

#[derive(Clone, Debug)]
pub(super) struct Controller {
    /// The settings of the server on which the controller runs.
    config: Arc<Config>,
    /// Translates replicas to servers.
    layout: Arc<Layout>,
    /// The term in which this server leads the map. It never changes: each term has a new
    /// controller.
    pub(super) term: u64,
    /// The latest move when this controller took over. Only [`Bug::AbandonsMove`] reads it.
    last_inherited: MoveId,
    /// One task for each move in the latest map that the controller has seen. The key is
    /// `task.moving.id`.
    tasks: BTreeMap<MoveId, MoveTask>,
    /// The member that is assumed to lead each group: the latest one that answered, or the next one
    /// after a timeout. Without an entry, it is member 0.
    leaders: BTreeMap<GroupId, u32>,
    /// The caller must execute and remove these outputs after each call.
    pub(super) outbox: Vec<ControllerOutput>,
}

#[derive(Clone, Debug)]
pub(super) enum ControllerOutput {
    Send {
        server: NodeId,
        id: RequestId,
        request: Request,
    },
    Propose(MapCommand),
    SetTimer(MoveId, SimDuration),
    /// Sets the timer of a move for the response of a server.
    AwaitResponse(MoveId, NodeId, ResponseTimeout),
    Report(&'static Moment),
}

/// The time that a group has for a command.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResponseTimeout {
    usual: SimDuration,
    /// The rows that the command or its response carries.
    bytes: u32,
    max_delay: SimDuration,
}

impl ResponseTimeout {
    /// Rows can cross three links: to a follower that redirects, to the leader, and to its followers.
    pub(super) fn on_link(self, link: LinkLoad) -> SimDuration {
        if self.bytes <= PACKET_BYTES {
            return self.usual;
        }
        self.usual + (link.time_to_send(self.bytes) * 3).min(self.max_delay)
    }
}

/// The progress of one move within its current phase. A new phase gets a new task.
#[derive(Clone, Debug)]
struct MoveTask {
    /// The move as the map lists it.
    moving: Move,
    /// The keys of the shard at the start of the phase.
    range: KeyRange,
    /// The event that continues the move. A move has at most one unanswered command.
    step: MoveStep,
    /// Counts the commands of this controller for the move, across its phases. The count is part of
    /// the request id, so a response to an earlier command matches no task. A retry has the number
    /// of the first attempt.
    commands: u64,
    /// The position in the old group at which the copy began. Later changes are copied after the
    /// freeze. The first export sets it, and it does not change afterwards.
    copied_since: Option<u64>,
    /// True after the old group has confirmed the freeze, which starts the second pass of the copy.
    /// It is true only in the phase `Copying`, and only if `copied_since` is set.
    is_frozen: bool,
    /// The first key that the current pass has not exported. It lies in `range`. After an export,
    /// `None` means that the pass is complete.
    next_key: Option<u32>,
}

#[derive(Clone, Debug)]
enum MoveStep {
    /// A command is on its way to a group, and [`Timer::Move`](super::message::Timer::Move) is set.
    AwaitsGroup {
        /// The receiver of the latest attempt.
        replica: ReplicaId,
        /// Each attempt sends the same command.
        command: StoreCommand,
        /// The sum of the timeouts that have expired since the first attempt.
        waited: SimDuration,
        /// The redirects since the latest timeout. Invariant: `redirects <= MAX_REDIRECTS`.
        redirects: u32,
    },
    /// Only a change of the map continues the move.
    AwaitsMap,
    /// The new group serves the shard. The old group gets `Release` after `cleanup_delay`.
    DelaysCleanup,
}

/// Two replicas with outdated leaders can redirect to each other.
const MAX_REDIRECTS: u32 = 3;

impl Controller {
    pub(super) fn new(config: Arc<Config>, layout: Arc<Layout>, term: u64, map: &ShardMap) -> Self {
        let mut controller = Controller {
            config,
            layout,
            term,
            last_inherited: map.last_move,
            tasks: BTreeMap::new(),
            leaders: BTreeMap::new(),
            outbox: Vec::new(),
        };

        controller.on_map_changed(map);
        controller
    }

    /// The map of a new leader can be outdated. The groups then reject the commands of finished
    /// moves.
    pub(super) fn on_map_changed(&mut self, map: &ShardMap) {
        let mut previous = std::mem::take(&mut self.tasks);
        let abandons_inherited = self.config.bugs.has_bug(Bug::AbandonsMove);

        for shard in map.current.shards.iter() {
            let Some(moving) = shard.moving else {
                continue;
            };

            match previous.remove(&moving.id) {
                Some(task) if task.moving == moving => {
                    self.tasks.insert(moving.id, task);
                }
                _ if abandons_inherited && moving.id <= self.last_inherited => {}
                earlier => self.start_phase(shard.range, moving, earlier.as_ref()),
            }
        }
    }

    fn start_phase(&mut self, range: KeyRange, moving: Move, earlier: Option<&MoveTask>) {
        let id = moving.id;
        let task = MoveTask {
            moving,
            range,
            step: MoveStep::AwaitsMap,
            commands: earlier.map_or(0, |task| task.commands),
            copied_since: None,
            is_frozen: false,
            next_key: None,
        };
        self.tasks.insert(id, task);

        match moving.phase {
            MovePhase::Copying => {
                let export = StoreCommand::Export {
                    range,
                    since: 0,
                    max: self.config.copy_batch,
                };
                self.send_command(id, moving.from, export);
            }
            MovePhase::Committed
                if earlier.is_none() && self.config.bugs.has_bug(Bug::SkipsActivation) =>
            {
                self.send_command(id, moving.from, StoreCommand::Release { id, range });
            }
            MovePhase::Committed => {
                self.outbox.push(ControllerOutput::Report(&MOVE_COMMITTED));
                self.send_command(id, moving.to, StoreCommand::Activate { id, range });
            }
            MovePhase::Aborted => {
                self.outbox.push(ControllerOutput::Report(&ROLLING_BACK));
                self.send_command(id, moving.from, StoreCommand::Unfreeze { id, range });
            }
        }
    }

    pub(super) fn on_response(&mut self, from: NodeId, request: RequestId, response: Response) {
        let term = self.term;
        let Some(task) = self
            .tasks
            .values_mut()
            .find(|task| task.create_request_id(term) == request)
        else {
            return;
        };

        let id = task.moving.id;
        let MoveStep::AwaitsGroup {
            replica, redirects, ..
        } = &mut task.step
        else {
            return;
        };

        match response {
            Response::Answer(answer) => self.continue_move(id, answer),
            Response::NotLeader {
                leader: Some(member),
            } if from == self.layout.find_server(*replica) && *redirects < MAX_REDIRECTS => {
                replica.member = member;
                *redirects += 1;
                self.send_current_command(id);
            }
            _ => {}
        }
    }

    /// Takes the step that follows the answer to the current command.
    fn continue_move(&mut self, id: MoveId, answer: StoreAnswer) {
        let Some(task) = self.tasks.get_mut(&id) else {
            return;
        };

        let answered = std::mem::replace(&mut task.step, MoveStep::AwaitsMap);
        let MoveStep::AwaitsGroup {
            replica, command, ..
        } = answered
        else {
            return;
        };
        self.leaders.insert(replica.group, replica.member);

        let Move { from, to, .. } = task.moving;
        let range = task.range;

        match answer {
            StoreAnswer::Exported {
                rows,
                next,
                position,
            } => {
                if task.copied_since.is_none() {
                    task.copied_since = Some(position);
                }
                task.next_key = next;
                self.send_command(id, to, StoreCommand::Import { id, range, rows });
            }
            StoreAnswer::Frozen { rows, next } => {
                task.is_frozen = true;
                task.next_key = next;
                self.send_command(id, to, StoreCommand::Import { id, range, rows });
            }
            StoreAnswer::Imported => match task.find_next_copy_command(self.config.copy_batch) {
                Some(command) => self.send_command(id, from, command),
                None => self.propose(MapCommand::Commit(id)),
            },
            StoreAnswer::Activated => {
                task.step = MoveStep::DelaysCleanup;
                self.set_timer(id, self.config.cleanup_delay);
            }
            StoreAnswer::Ended if matches!(command, StoreCommand::Unfreeze { .. }) => {
                self.send_command(id, to, StoreCommand::Discard { id, range });
            }
            StoreAnswer::Ended => self.propose(MapCommand::Finish(id)),
            // Another controller has continued the move. The map will show this, or this node will
            // lose its leadership.
            StoreAnswer::Outdated => {}
            StoreAnswer::Done(_) | StoreAnswer::WrongGroup => {
                unreachable!("the controller sends no operations")
            }
        }
    }

    pub(super) fn on_timer(&mut self, id: MoveId) {
        let Some(task) = self.tasks.get_mut(&id) else {
            return;
        };

        let Move { from, phase, .. } = task.moving;
        let range = task.range;

        match &mut task.step {
            MoveStep::AwaitsMap => {}
            MoveStep::DelaysCleanup => {
                self.send_command(id, from, StoreCommand::Release { id, range });
            }
            MoveStep::AwaitsGroup {
                replica,
                waited,
                redirects,
                ..
            } => {
                *replica = self.layout.find_next_replica(*replica);
                *redirects = 0;
                self.leaders.insert(replica.group, replica.member);
                *waited = *waited + self.config.election_timeout_min;

                if phase == MovePhase::Copying && *waited >= self.config.move_timeout {
                    task.step = MoveStep::AwaitsMap;
                    self.propose(MapCommand::Abort(id));
                } else {
                    self.send_current_command(id);
                    self.await_response(id);
                }
            }
        }
    }

    fn send_command(&mut self, id: MoveId, group: GroupId, command: StoreCommand) {
        let Some(task) = self.tasks.get_mut(&id) else {
            return;
        };

        let replica = ReplicaId {
            group,
            member: self.leaders.get(&group).copied().unwrap_or(0),
        };
        task.commands += 1;
        task.step = MoveStep::AwaitsGroup {
            replica,
            command,
            waited: SimDuration::ZERO,
            redirects: 0,
        };

        self.send_current_command(id);
        self.await_response(id);
    }

    fn send_current_command(&mut self, id: MoveId) {
        let task = &self.tasks[&id];
        let MoveStep::AwaitsGroup {
            replica, command, ..
        } = &task.step
        else {
            return;
        };

        let server = self.layout.find_server(*replica);
        let id = task.create_request_id(self.term);
        let request = Request::Step {
            replica: *replica,
            command: command.clone(),
        };
        self.outbox.push(ControllerOutput::Send {
            server,
            id,
            request,
        });
    }

    fn await_response(&mut self, id: MoveId) {
        let MoveStep::AwaitsGroup {
            replica, command, ..
        } = &self.tasks[&id].step
        else {
            return;
        };

        let timeout = ResponseTimeout {
            usual: self.config.election_timeout_min,
            bytes: command.estimate_row_bytes(),
            max_delay: self.config.move_timeout,
        };
        let server = self.layout.find_server(*replica);
        self.outbox
            .push(ControllerOutput::AwaitResponse(id, server, timeout));
    }

    fn propose(&mut self, command: MapCommand) {
        self.outbox.push(ControllerOutput::Propose(command));
    }

    fn set_timer(&mut self, id: MoveId, after: SimDuration) {
        self.outbox.push(ControllerOutput::SetTimer(id, after));
    }

    /// Describes the oldest move, as in `move 3 of the keys 0..4 waits for g1/r0 to apply Freeze`.
    pub(super) fn describe_oldest_move(&self) -> Option<String> {
        let (id, MoveTask { range, step, .. }) = self.tasks.first_key_value()?;
        let awaited = match step {
            MoveStep::AwaitsGroup {
                replica, command, ..
            } => {
                format!("{replica:?} to apply {}", command.kind())
            }
            MoveStep::AwaitsMap => "the map".to_owned(),
            MoveStep::DelaysCleanup => "the end of `cleanup_delay`".to_owned(),
        };

        Some(format!(
            "move {id:?} of the keys {range:?} waits for {awaited}"
        ))
    }

    /// Returns the phase of the oldest move, and whether its shard is frozen.
    pub(super) fn summarize_oldest_move(&self) -> Option<(MovePhase, bool)> {
        self.tasks
            .values()
            .next()
            .map(|task| (task.moving.phase, task.is_frozen))
    }
}

impl MoveTask {
    /// Returns the command for the old group after an import, or `None` if the copy is complete.
    /// The first pass copies all rows. The second pass copies the rows that changed in the
    /// meantime.
    fn find_next_copy_command(&self, max: u32) -> Option<StoreCommand> {
        let id = self.moving.id;
        let range = self.range;
        let since = self.copied_since.expect("an export precedes each import");

        match self.next_key {
            Some(start) => Some(StoreCommand::Export {
                range: KeyRange { start, ..range },
                since: if self.is_frozen { since } else { 0 },
                max,
            }),
            None if self.is_frozen => None,
            None => Some(StoreCommand::Freeze {
                id,
                range,
                since,
                max,
            }),
        }
    }

    /// The id contains the term, so that a controller never takes a response to an earlier
    /// controller as its own. Each move has its own lane, because a group may keep only the latest
    /// request of a lane.
    fn create_request_id(&self, term: u64) -> RequestId {
        const COMMAND_BITS: u32 = 22;
        const TERM_BITS: u32 = 18;

        let term = term % (1 << TERM_BITS);
        let command = self.commands % (1 << COMMAND_BITS);

        RequestId::from_lane_and_number(self.moving.id.0, term << COMMAND_BITS | command)
    }
}
