//! The part of a seed that stops real servers at one point of their run, and says what their disks keep.

use std::fmt;
use std::str::FromStr;

/// A power cut or a kill, after which the hosts start again and clients read all keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum TrialCut {
    /// The points count from 1, and anew after each cut.
    Power { point: u32, survivors: Survivors },
    /// Ends the processes of a crash test before, within or after a call. The positions count from 1.
    Kill { position: u32 },
}

/// Decides which unsynced changes outlast a power cut.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Survivors {
    /// The digits of the number are the results of the draws, the lowest digit first.
    Numbered(u64),
    /// The number seeds the draws.
    Random(u64),
}

impl Survivors {
    /// The result 0 of each draw keeps the least.
    pub(crate) const FEWEST: Survivors = Survivors::Numbered(0);
}

impl TrialCut {
    /// The second one interrupts the recovery from the first, or the writes after it.
    pub(crate) const MAX_IN_SEED: usize = 2;

    /// Names its fault.
    pub(crate) fn kind(self) -> &'static str {
        match self {
            TrialCut::Power { .. } => "crash",
            TrialCut::Kill { .. } => "kill",
        }
    }

    /// True for a power cut that loses all that is unsynced.
    #[cfg_attr(not(feature = "servers"), expect(dead_code))]
    pub(crate) fn keeps_fewest(self) -> bool {
        matches!(self, TrialCut::Power { survivors, .. } if survivors == Survivors::FEWEST)
    }

    /// True if `text` can be no other part of a seed.
    pub(super) fn is_meant_by(text: &str) -> bool {
        text.starts_with("cut") || text.starts_with("kill")
    }
}

impl FromStr for TrialCut {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse(text).ok_or_else(|| {
            format!(
                "`{text}` is not a trial cut: expected cut57, cut57.3, cut57r3 or kill57, from 1 on"
            )
        })
    }
}

fn parse(text: &str) -> Option<TrialCut> {
    let parse_position = |digits: &str| digits.parse().ok().filter(|number| *number > 0);

    if let Some(digits) = text.strip_prefix("kill") {
        let position = parse_position(digits)?;
        return Some(TrialCut::Kill { position });
    }

    let text = text.strip_prefix("cut")?;
    let (point, survivors) = match (text.split_once('.'), text.split_once('r')) {
        (Some((point, number)), _) => (point, Survivors::Numbered(number.parse().ok()?)),
        (_, Some((point, number))) => (point, Survivors::Random(number.parse().ok()?)),
        _ => (text, Survivors::FEWEST),
    };

    let point = parse_position(point)?;
    Some(TrialCut::Power { point, survivors })
}

impl fmt::Display for TrialCut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (point, survivors) = match *self {
            TrialCut::Kill { position } => return write!(f, "kill{position}"),
            TrialCut::Power { point, survivors } => (point, survivors),
        };

        match survivors {
            Survivors::FEWEST => write!(f, "cut{point}"),
            Survivors::Numbered(number) => write!(f, "cut{point}.{number}"),
            Survivors::Random(number) => write!(f, "cut{point}r{number}"),
        }
    }
}
