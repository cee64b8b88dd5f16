//! Asynchronous replication: a secondary polls the log of its whole primary
//! (`Replication/TailingSyncer.cpp`). The primary never waits for the secondary.

use super::config::{Bug, Config};
use super::ids::ServerId;
use super::message::Message;
use super::monitor::Event;
use super::storage::{LogPosition, Storage};
use super::task::Ctx;

/// The state of a secondary. A change of the primary replaces the whole value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Applier {
    /// The server whose shards this secondary copies.
    pub(super) primary: ServerId,
    /// The number of the open request. The applier ignores responses to earlier requests.
    ///
    /// Invariant: `position` does not change while a request is open.
    poll: Option<u64>,
    /// The storage has the primary's documents as of this position of the primary's log. It is
    /// `None` until the first full copy. It is not durable, so a restart needs a full copy.
    position: Option<LogPosition>,
}

impl Applier {
    pub(super) fn new(primary: ServerId) -> Self {
        Applier {
            primary,
            poll: None,
            position: None,
        }
    }

    /// Repeats an open request with its old number, so that a slow response still counts.
    pub(super) fn poll(&mut self, unused_number: u64, ctx: &mut Ctx) {
        let poll = *self.poll.get_or_insert(unused_number);
        let request = Message::TailLog {
            poll,
            after: self.position,
        };
        ctx.send(self.primary.node(), request);
    }

    /// Returns true if the primary may have more changes.
    pub(super) fn on_response(
        &mut self,
        config: &Config,
        message: Message,
        storage: &mut Storage,
        ctx: &mut Ctx,
    ) -> bool {
        let (end, has_more) = match message {
            Message::LogTail { poll, end, changes } if self.poll == Some(poll) => {
                let start = self
                    .position
                    .expect("a secondary receives changes only after a full copy");
                debug_assert!(
                    start.log == end.log && start.index + changes.len() as u64 <= end.index,
                    "the changes continue the log that the secondary has copied"
                );

                for (shard, change) in &changes {
                    storage.apply(*shard, change, ctx);
                }
                (end, changes.len() == config.max_changes)
            }
            Message::ServerCopy { poll, end, shards } if self.poll == Some(poll) => {
                assert!(
                    shards.len() == storage.shards().len(),
                    "a full copy replaces every shard"
                );

                let shards: Vec<_> = shards.into_iter().enumerate().collect();
                storage.replace(&shards, ctx);
                (end, false)
            }
            _ => return false,
        };

        self.poll = None;
        self.position = Some(end);
        ctx.observe(Event::CaughtUp {
            server: self.primary,
            position: end,
            digest: storage.digest(),
        });

        has_more
    }
}

/// Returns the response of a primary to `TailLog`.
pub(super) fn answer_poll(
    config: &Config,
    poll: u64,
    after: Option<LogPosition>,
    storage: &Storage,
    ctx: &mut Ctx,
) -> Message {
    let end = storage.log_end();
    ctx.observe(Event::Logged {
        position: end,
        digest: storage.digest(),
    });

    if let Some(after) = after
        && let Some(log) = storage.read_log(after)
    {
        let changes: Vec<_> = log.take(config.max_changes).cloned().collect();
        let end_of_chunk = LogPosition {
            index: after.index + changes.len() as u64,
            ..after
        };
        debug_assert!(
            end_of_chunk.index <= end.index,
            "a chunk ends within the log"
        );

        let end = if config.has_bug(Bug::SecondarySkipsChanges) {
            end
        } else {
            end_of_chunk
        };
        return Message::LogTail { poll, end, changes };
    }

    Message::ServerCopy {
        poll,
        end,
        shards: storage.shards().to_vec(),
    }
}
