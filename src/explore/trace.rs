//! Turns the moves of a path into the steps of a scenario.

use std::collections::BTreeMap;

use super::moves::{Handling, Model};
use crate::base::LinkId;
use crate::engine::{Deed, NumberedMessage, OrderedStep};
use crate::run::{Input, Packet};

const MAX_DESCRIPTION_CHARS: usize = 80;

/// All messages that each link has had. One that cannot arrive any more is `None`.
#[derive(Default)]
struct Links<'a>(BTreeMap<LinkId, Vec<Option<&'a Packet>>>);

pub(super) fn list_steps(model: &Model, path: &[u32]) -> Vec<OrderedStep> {
    let list_sent = |reaction: u32| &model.automata.reactions.get(reaction).sent;
    let mut links = Links::default();
    for start in &model.starts {
        links.add(list_sent(*start));
    }

    let mut steps = Vec::new();
    for label in path.iter().map(|index| model.labels[*index as usize]) {
        let Input::Deed(deed) = model.automata.inputs.get(label.input) else {
            unreachable!("each move is a deed");
        };

        let deed = match deed {
            Deed::Receives(packet) | Deed::Loses(packet) => match label.handling {
                Handling::Loses => Deed::Loses(links.take(packet, label.handling)),
                _ => Deed::Receives(links.take(packet, label.handling)),
            },
            Deed::Starts(operation) => Deed::Starts(operation.clone()),
            Deed::Fires(timer) => Deed::Fires(timer.clone()),
            Deed::Syncs(journal) => Deed::Syncs(*journal),
            Deed::Crashes(kept) => Deed::Crashes(kept.clone()),
        };

        let actor = model.automata.name_actor(label.part as usize);
        steps.push(OrderedStep { actor, deed });
        links.add(label.reaction.map_or(&[], |reaction| list_sent(reaction)));
    }
    steps
}

impl<'a> Links<'a> {
    fn add(&mut self, sent: &'a [Packet]) {
        for packet in sent {
            let link = self.0.entry(LinkId::new(packet.from, packet.to));
            link.or_default().push(Some(packet));
        }
    }

    /// Of several equal messages, the oldest one arrives.
    fn take(&mut self, packet: &Packet, handling: Handling) -> NumberedMessage {
        let sent = self
            .0
            .entry(LinkId::new(packet.from, packet.to))
            .or_default();
        let place = sent.iter().position(|other| *other == Some(packet));
        let place = place.expect("the message is on its way");

        if handling != Handling::Keeps {
            sent[place] = None;
        }

        let text = &packet.content.text;
        NumberedMessage {
            from: packet.from,
            number: place as u32 + 1,
            description: match text.char_indices().nth(MAX_DESCRIPTION_CHARS) {
                Some((end, _)) => format!("{}…", &text[..end]),
                None => text.to_string(),
            },
        }
    }
}
