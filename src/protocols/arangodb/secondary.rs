//! Asynchronous replication: a secondary polls the log of its whole primary
//! (`Replication/TailingSyncer.cpp`). The primary never waits for the secondary.

use super::config::{Bug, Config};
use super::ids::ServerId;
use super::message::Message;
use super::monitor::Event;
use super::storage::{LogPosition, Storage};
use super::task::Ctx;

/// Maximum number of changes in one response.
const CHUNK: usize = 64;

#[derive(Clone, Copy, Debug)]
pub(super) struct Applier {
    pub(super) primary: ServerId,
    /// The number of the open request. The applier ignores responses to earlier requests.
    poll: Option<u64>,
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
        ctx.send(
            self.primary.node(),
            Message::TailLog {
                poll,
                after: self.position,
            },
        );
    }

    /// Returns true if the primary may have more changes.
    pub(super) fn on_response(
        &mut self,
        message: Message,
        storage: &mut Storage,
        ctx: &mut Ctx,
    ) -> bool {
        let (end, has_more) = match message {
            Message::LogTail { poll, end, changes } if self.poll == Some(poll) => {
                for (shard, change) in changes.iter() {
                    storage.apply(*shard, change, ctx);
                }
                (end, changes.len() == CHUNK)
            }
            Message::ServerCopy { poll, end, shards } if self.poll == Some(poll) => {
                storage.replace(&shards.into_iter().enumerate().collect::<Vec<_>>(), ctx);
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

    let Some((after, log)) = after.and_then(|after| Some((after, storage.read_log(after)?))) else {
        return Message::ServerCopy {
            poll,
            end,
            shards: storage.shards().to_vec(),
        };
    };

    let changes: Vec<_> = log.take(CHUNK).cloned().collect();
    let end_of_chunk = LogPosition {
        index: after.index + changes.len() as u64,
        ..after
    };
    let end = if config.has_bug(Bug::SecondarySkipsChanges) {
        end
    } else {
        end_of_chunk
    };

    Message::LogTail { poll, end, changes }
}
