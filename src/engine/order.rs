//! Pins the order of all events of a run, as `atropos explore` has found it.
//!
//! Step `k` occurs after `k` milliseconds, and nothing else occurs. Each message, timer and sync
//! gets the time of its step when it begins, so the event loop is that of any run.

use std::collections::BTreeMap;
use std::fmt;

use super::core::EngineState;
use super::event::Event;
use super::observer::Observer;
use crate::base::{
    Address, ClientId, JournalId, LinkId, NodeId, RandomStream, RandomStreamId, Seed, SimDuration,
    SimTime,
};
use crate::clocks::ClockChange;
use crate::network::Loss;
use crate::process::Process;

const INTERVAL: SimDuration = SimDuration::from_ms(1);
/// A node restarts before the next step.
pub(crate) const DOWNTIME: SimDuration = SimDuration::from_ns(INTERVAL.as_ns() / 2);

/// One thing that a node or a client does.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct OrderedStep {
    pub(crate) actor: Address,
    pub(crate) deed: Deed<NumberedMessage>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Deed<M> {
    /// With the name that the client gives the operation.
    Starts(String),
    Receives(M),
    Loses(M),
    /// With the `Debug` text of the timer.
    Fires(String),
    Syncs(JournalId),
    /// With an entry for each journal that has unsynced writes.
    Crashes(Vec<KeptWrites>),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct NumberedMessage {
    pub(crate) from: Address,
    /// Counts the messages of the link, from 1.
    pub(crate) number: u32,
    /// For people.
    pub(crate) description: String,
}

/// What a crash leaves of the unsynced writes of one journal.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct KeptWrites {
    pub(crate) whole: u64,
    pub(crate) is_next_torn: bool,
}

/// Returns the time of the step with this index.
pub(crate) fn find_time_of_step(index: usize) -> SimTime {
    SimTime::ZERO + INTERVAL * (index as u64 + 1)
}

/// In each step, a node or a client draws the same numbers. They are thus no part of its state.
pub(crate) fn restart_draws(stream: RandomStreamId) -> RandomStream {
    RandomStream::new(Seed(0), stream)
}

impl OrderedStep {
    pub(crate) const FORMS: &str = "\"c0 starts read k0 at n1\", \"n1 receives 1 of c0\", \"n1 loses 2 of n0\", \
        \"n0 fires Election\", \"n0 syncs 0\" or \"n0 crashes and keeps 1\"";

    /// `find` reads the name of a node or a client.
    pub(crate) fn parse(text: &str, find: &dyn Fn(&str) -> Option<Address>) -> Option<Self> {
        let (actor, rest) = text.split_once(' ')?;
        let (verb, rest) = rest.split_once(' ').unwrap_or((rest, ""));
        let actor = find(actor)?;

        let parse_message = || {
            let (rest, description) = rest.split_once(": ").unwrap_or((rest, ""));
            let (number, from) = rest.split_once(" of ")?;

            Some(NumberedMessage {
                from: find(from)?,
                number: number.parse().ok().filter(|number| *number > 0)?,
                description: description.to_owned(),
            })
        };
        let parse_kept = |text: &str| {
            let whole = text.strip_suffix(TORN);
            Some(KeptWrites {
                whole: whole.unwrap_or(text).parse().ok()?,
                is_next_torn: whole.is_some(),
            })
        };

        let deed = match (verb, actor.as_node().is_some()) {
            ("starts", false) if !rest.is_empty() => Deed::Starts(rest.to_owned()),
            ("receives", _) => Deed::Receives(parse_message()?),
            ("loses", _) => Deed::Loses(parse_message()?),
            ("fires", _) if !rest.is_empty() => Deed::Fires(rest.to_owned()),
            ("syncs", true) => Deed::Syncs(JournalId(rest.parse().ok()?)),
            ("crashes", true) if rest.is_empty() => Deed::Crashes(Vec::new()),
            ("crashes", true) => {
                let kept = rest.strip_prefix("and keeps ")?.split(", ");
                Deed::Crashes(kept.map(parse_kept).collect::<Option<_>>()?)
            }
            _ => return None,
        };
        Some(OrderedStep { actor, deed })
    }
}

const TORN: &str = " and a torn one";

impl fmt::Display for OrderedStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.actor)?;

        match &self.deed {
            Deed::Starts(operation) => write!(f, "starts {operation}"),
            Deed::Receives(message) => write!(f, "receives {message}"),
            Deed::Loses(message) => write!(f, "loses {message}"),
            Deed::Fires(timer) => write!(f, "fires {timer}"),
            Deed::Syncs(journal) => write!(f, "syncs {}", journal.0),
            Deed::Crashes(journals) => {
                f.write_str("crashes")?;
                for (index, kept) in journals.iter().enumerate() {
                    let before = if index == 0 { " and keeps" } else { "," };
                    let after = if kept.is_next_torn { TORN } else { "" };
                    write!(f, "{before} {}{after}", kept.whole)?;
                }
                Ok(())
            }
        }
    }
}

impl fmt::Display for NumberedMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.number, self.from)?;

        match self.description.as_str() {
            "" => Ok(()),
            description => write!(f, ": {description}"),
        }
    }
}

/// Gives the events of one run their times.
#[derive(Clone, Debug)]
pub(super) struct PinnedOrder {
    steps: Vec<OrderedStep>,
    /// The number of messages so far.
    sent: BTreeMap<LinkId, u32>,
}

impl PinnedOrder {
    pub(super) fn new(steps: &[OrderedStep]) -> Self {
        PinnedOrder {
            steps: steps.to_vec(),
            sent: BTreeMap::new(),
        }
    }

    /// Lists the steps of `actor` from the time `first` on.
    fn list_deeds(
        &self,
        actor: Address,
        first: SimTime,
    ) -> impl Iterator<Item = (SimTime, &Deed<NumberedMessage>)> {
        let steps = self.steps.iter().enumerate();
        let own = steps.filter(move |(_, step)| step.actor == actor);

        own.map(|(index, step)| (find_time_of_step(index), &step.deed))
            .filter(move |(at, _)| *at >= first)
    }

    /// Counts a new message, and lists its arrivals. Returns none if it is lost.
    pub(super) fn list_arrivals(&mut self, link: LinkId, now: SimTime) -> Vec<SimTime> {
        let sent = self.sent.entry(link).or_default();
        *sent += 1;

        let own = (link.from, *sent);
        let deeds = self.list_deeds(link.to, now + DOWNTIME);
        let arrivals = deeds.filter(|(_, deed)| {
            matches!(deed, Deed::Receives(message) if (message.from, message.number) == own)
        });
        arrivals.map(|(at, _)| at).collect()
    }

    /// Returns [`SimTime::MAX`] if it never occurs.
    fn find_next(&self, actor: Address, wanted: &Deed<NumberedMessage>, now: SimTime) -> SimTime {
        let mut deeds = self.list_deeds(actor, now + DOWNTIME);
        let next = deeds.find(|(_, deed)| *deed == wanted);
        next.map_or(SimTime::MAX, |(at, _)| at)
    }

    #[cold]
    pub(super) fn find_deadline(
        &self,
        actor: Address,
        timer: &dyn fmt::Debug,
        now: SimTime,
    ) -> SimTime {
        self.find_next(actor, &Deed::Fires(format!("{timer:?}")), now)
    }

    #[cold]
    pub(super) fn find_end_of_sync(
        &self,
        node: NodeId,
        journal: JournalId,
        now: SimTime,
    ) -> SimTime {
        self.find_next(node.into(), &Deed::Syncs(journal), now)
    }

    pub(super) fn list_starts(&self, client: ClientId) -> Vec<SimTime> {
        let deeds = self.list_deeds(client.into(), SimTime::ZERO);
        let starts = deeds.filter(|(_, deed)| matches!(deed, Deed::Starts(_)));
        starts.map(|(at, _)| at).collect()
    }

    pub(super) fn find_operation(&self, client: ClientId, now: SimTime) -> Option<String> {
        match self.list_deeds(client.into(), now).next()? {
            (at, Deed::Starts(operation)) if at == now => Some(operation.clone()),
            _ => None,
        }
    }

    pub(super) fn find_kept_writes(&self, node: NodeId, now: SimTime) -> &[KeptWrites] {
        match self.list_deeds(node.into(), now).next() {
            Some((at, Deed::Crashes(kept))) if at == now => kept,
            _ => &[],
        }
    }
}

impl<P: Process> EngineState<P> {
    /// The crashes are faults of the scenario.
    pub(super) fn begin_pinned_order(&mut self) {
        for node in &mut self.nodes {
            let clock = &mut node.clock.get_or_init().clock;
            clock.apply_clock_change(SimTime::ZERO, ClockChange::Stop);
        }

        for client in (0..self.env.clients.len() as u32).map(ClientId) {
            let starts = self.env.find_order().map(|order| order.list_starts(client));

            for at in starts.into_iter().flatten() {
                self.schedule_event(at, Event::StartClient { client });
            }
        }
    }

    #[cold]
    pub(super) fn send_at_steps(
        &mut self,
        link: LinkId,
        arrivals: &[SimTime],
        event: &Event<P>,
        observer: &mut impl Observer<P>,
    ) {
        if arrivals.is_empty() {
            return self.drop_sent_message(link, event, Loss::Dropped, observer);
        }
        self.env.counters.messages_repeated += arrivals.len() as u64 - 1;

        for &at in arrivals {
            self.schedule_event(
                at,
                event.copy_message(None).expect("the event is a message"),
            );
            if self.env.reports_sends {
                observer.on_send(self.env.now, &event.as_happening(), Some(at));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Option<OrderedStep> {
        OrderedStep::parse(text, &|name| match name {
            "n0" => Some(NodeId(0).into()),
            "c0" => Some(ClientId(0).into()),
            _ => None,
        })
    }

    #[test]
    fn each_form_is_read_as_it_is_written() {
        for text in [
            "c0 starts write k0=1 at n0",
            "n0 receives 2 of c0",
            "c0 loses 1 of n0: Done { value: 1 }",
            "n0 fires Resend(1)",
            "n0 syncs 3",
            "n0 crashes",
            "n0 crashes and keeps 0 and a torn one, 2",
        ] {
            assert_eq!(parse(text).unwrap().to_string(), text);
        }

        for text in [
            "n0",
            "n1 crashes",
            "c0 crashes",
            "n0 starts read",
            "n0 receives 0 of c0",
            "n0 fires",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
