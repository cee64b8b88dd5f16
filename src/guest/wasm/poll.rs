//! The call `poll_oneoff`, with which a program waits for stdin or a timeout.

use super::clock::{Clock, ClockId};
use super::memory::{Memory, field};
use super::stdio::{Stdio, Stream};
use super::system::Errno;

const SUBSCRIPTION_SIZE: u32 = 48;
const EVENT_SIZE: u32 = 32;
/// The limit of Go's runtime.
const MAX_SUBSCRIPTIONS: u32 = 65_535;

const CLOCK: u8 = 0;
const FD_READ: u8 = 1;
const FD_WRITE: u8 = 2;
const ABSOLUTE_TIME: u8 = 1;

pub(super) struct Poll {
    subscriptions: Vec<Subscription>,
    events_out: u32,
    count_out: u32,
}

struct Subscription {
    user_data: [u8; 8],
    event_type: u8,
    condition: Condition,
}

enum Condition {
    /// The monotonic clock has reached this time.
    Deadline(u64),
    StdinHasData,
    /// Stdout and stderr always accept data.
    Always,
    Failed(Errno),
}

impl Poll {
    pub(super) fn decode(
        memory: &mut Memory<'_>,
        clock: &Clock,
        subscriptions: u32,
        events_out: u32,
        count: u32,
        count_out: u32,
    ) -> Result<Poll, Errno> {
        if !(1..=MAX_SUBSCRIPTIONS).contains(&count) {
            return Err(Errno::Invalid);
        }
        memory.slice(events_out, count * EVENT_SIZE)?;

        let bytes = memory.slice(subscriptions, count * SUBSCRIPTION_SIZE)?;
        let (records, _) = bytes.as_chunks::<{ SUBSCRIPTION_SIZE as usize }>();

        let subscriptions = records
            .iter()
            .map(|record| Subscription {
                user_data: field(record, 0),
                event_type: record[8],
                condition: Condition::decode(record, clock).unwrap_or_else(Condition::Failed),
            })
            .collect();

        Ok(Poll {
            subscriptions,
            events_out,
            count_out,
        })
    }

    pub(super) fn deadline_ns(&self) -> Option<u64> {
        self.subscriptions
            .iter()
            .filter_map(|subscription| match subscription.condition {
                Condition::Deadline(deadline_ns) => Some(deadline_ns),
                _ => None,
            })
            .min()
    }

    /// Writes an event for each subscription that is ready. Returns whether there is any.
    pub(super) fn report_events(
        &self,
        memory: &mut Memory<'_>,
        clock: &Clock,
        stdio: &Stdio,
    ) -> Result<bool, Errno> {
        let now_ns = clock.peek(ClockId::Monotonic);
        let mut event_count = 0;

        for subscription in &self.subscriptions {
            let mut event = [0; EVENT_SIZE as usize];
            event[..8].copy_from_slice(&subscription.user_data);
            event[10] = subscription.event_type;

            match subscription.condition {
                Condition::Deadline(deadline_ns) if now_ns < deadline_ns => continue,
                Condition::StdinHasData if stdio.unread_size() == 0 => continue,
                Condition::StdinHasData => {
                    event[16..24].copy_from_slice(&(stdio.unread_size() as u64).to_le_bytes());
                }
                Condition::Failed(errno) => {
                    event[8..10].copy_from_slice(&(errno as u16).to_le_bytes());
                }
                Condition::Deadline(_) | Condition::Always => {}
            }

            memory.write(self.events_out + event_count * EVENT_SIZE, &event)?;
            event_count += 1;
        }
        memory.write_u32(self.count_out, event_count)?;

        Ok(event_count > 0)
    }
}

impl Condition {
    fn decode(record: &[u8], clock: &Clock) -> Result<Condition, Errno> {
        let clock_or_fd = u32::from_le_bytes(field(record, 16));

        match record[8] {
            CLOCK => {
                let id = ClockId::decode(clock_or_fd)?;
                let mut timeout_ns = u64::from_le_bytes(field(record, 24));
                if record[40] & ABSOLUTE_TIME != 0 {
                    timeout_ns = timeout_ns.saturating_sub(clock.peek(id));
                }

                let now_ns = clock.peek(ClockId::Monotonic);
                Ok(Condition::Deadline(now_ns.saturating_add(timeout_ns)))
            }
            FD_READ | FD_WRITE => match (record[8], Stream::decode(clock_or_fd)?) {
                (FD_READ, Stream::Stdin) => Ok(Condition::StdinHasData),
                (FD_WRITE, Stream::Stdout | Stream::Stderr) => Ok(Condition::Always),
                _ => Err(Errno::BadDescriptor),
            },
            _ => Err(Errno::Invalid),
        }
    }
}
