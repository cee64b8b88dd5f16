//! A seed with bursts has a theme: a few storms and bursts that work well together.
//!
//! If a seed drew each kind of fault on its own, it would rarely have exactly the two or three that
//! a bug needs, and further faults would hide the bug.

use super::bursts::{self, Pattern};
use super::storms::{self, Storm};
use super::swarm::SettingsSampler;
use crate::base::Draw;

use Pattern::{
    Any, BrokenExchange, LateMessages, NewMembers, NewMembersAtAnyMoment, Restart, Split,
};
use Storm::{
    BlockedLinks, Commands, CrashedLeaders, HeldCopies, IsolatedLeaders, IsolatedNodes, LateKinds,
    LostKinds, NewDisks, PowerLosses, Restarts, SlowClocks, StalledDisks, StalledLinks,
};

/// A seed draws one storm from each list.
type StormChoices = &'static [&'static [Storm]];

/// Each of these storms changes the leader often.
const FAILOVERS: &[Storm] = &[IsolatedLeaders, IsolatedLeaders, Commands, StalledLinks];

/// The weight, the storms and the bursts of each theme.
const THEMES: [(usize, StormChoices, Option<Pattern>); 20] = [
    (3, &[&[StalledLinks]], Some(Restart)),
    (2, &[&[StalledLinks], &[Restarts]], None),
    (1, &[&[StalledLinks], &[NewDisks]], None),
    (2, &[&[StalledLinks], &[Commands]], None),
    (2, &[&[Commands], &[Restarts]], None),
    (2, &[&[BlockedLinks]], Some(Restart)),
    (2, &[&[BlockedLinks], &[Restarts]], None),
    (
        4,
        &[&[
            IsolatedLeaders,
            IsolatedLeaders,
            CrashedLeaders,
            StalledLinks,
        ]],
        Some(Split),
    ),
    (5, &[&[Commands]], Some(Split)),
    (
        13,
        &[&[Commands, Commands, IsolatedLeaders]],
        Some(LateMessages("crash")),
    ),
    (2, &[], Some(LateMessages("replace"))),
    (
        2,
        &[&[HeldCopies], &[Commands], &[IsolatedLeaders, Restarts]],
        None,
    ),
    (
        2,
        &[&[LateKinds], &[Commands, Restarts, IsolatedLeaders]],
        None,
    ),
    (
        1,
        &[&[IsolatedNodes], &[Restarts, Commands, IsolatedLeaders]],
        None,
    ),
    (2, &[&[StalledDisks], FAILOVERS], Some(Restart)),
    (1, &[&[SlowClocks], &[IsolatedLeaders, BlockedLinks]], None),
    (3, &[FAILOVERS], Some(Any)),
    (3, &[&[IsolatedLeaders, StalledLinks]], Some(NewMembers)),
    (1, &[&[IsolatedLeaders, BlockedLinks], &[NewDisks]], None),
    (1, &[&[StalledDisks], &[BlockedLinks]], Some(Restart)),
];

/// The further themes of version 2.
const SECOND_THEMES: [(usize, StormChoices, Option<Pattern>); 4] = [
    (
        4,
        &[&[IsolatedLeaders, Restarts, Commands, CrashedLeaders]],
        Some(BrokenExchange),
    ),
    (4, &[&[IsolatedLeaders]], Some(NewMembersAtAnyMoment)),
    (
        2,
        &[&[LostKinds], &[Commands, Restarts, IsolatedLeaders]],
        None,
    ),
    (
        2,
        &[&[PowerLosses], &[StalledDisks, Commands, IsolatedNodes]],
        None,
    ),
];

#[derive(Clone, Debug)]
pub(super) struct Theme {
    storms: Vec<Storm>,
    pattern: Option<Pattern>,
    /// The kinds of fault that the seed can have.
    pub(super) kinds: Vec<&'static str>,
}

impl Theme {
    /// Returns `None` if the scenario allows no theme. `is_allowed` takes a kind of fault.
    pub(super) fn choose(
        draws: &mut impl Draw,
        is_allowed: impl Fn(&str) -> bool,
        can_change_members: bool,
        version: u64,
    ) -> Option<Self> {
        let has_storm = |choices: &&[Storm]| choices.iter().any(|storm| is_allowed(storm.kind()));
        let mut complete = Vec::new();
        let mut without_storms = Vec::new();
        let later = SECOND_THEMES.into_iter().filter(|_| version >= 2);
        for (weight, storms, pattern) in THEMES.into_iter().chain(later) {
            let lacks_commands =
                matches!(pattern, Some(NewMembers | NewMembersAtAnyMoment)) && !can_change_members;
            if lacks_commands || !pattern.is_none_or(|pattern| pattern.is_possible(&is_allowed)) {
                continue;
            }

            let copies = std::iter::repeat_n((storms, pattern), weight);
            if storms.iter().all(has_storm) {
                complete.extend(copies);
            } else if pattern.is_some() {
                without_storms.extend(copies);
            }
        }

        // Bursts can do without storms, because the start of a run has moments too.
        let possible = if complete.is_empty() {
            without_storms
        } else {
            complete
        };
        let (choices, pattern) = choose_item(draws, &possible)?;
        let mut storms = Vec::new();
        for choices in choices {
            let mut allowed = choices.to_vec();
            allowed.retain(|storm| is_allowed(storm.kind()));
            storms.extend(choose_item(draws, &allowed));
        }

        let mut kinds = pattern.map_or(Vec::new(), |pattern| {
            pattern.choose_kinds(draws, &is_allowed)
        });
        kinds.extend(storms.iter().map(|storm| storm.kind()));

        Some(Theme {
            storms,
            pattern,
            kinds,
        })
    }

    /// The random settings of the seed can exclude some `kinds` of the theme.
    pub(super) fn add_faults(&self, draw: &mut SettingsSampler<'_>, excluded: &[&str]) {
        let mut kinds = self.kinds.clone();
        kinds.retain(|kind| !excluded.contains(kind));

        if let Some(pattern) = self.pattern {
            bursts::add_bursts(draw, pattern, &kinds);
        }

        for storm in &self.storms {
            if kinds.contains(&storm.kind()) {
                storms::add_storm(draw, *storm);
            }
        }
    }
}

pub(crate) fn choose_item<T: Clone>(draws: &mut impl Draw, items: &[T]) -> Option<T> {
    (!items.is_empty()).then(|| items[draws.below(items.len() as u64) as usize].clone())
}
