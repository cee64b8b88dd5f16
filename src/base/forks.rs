//! A run can change its seed at given times. Two runs with the same first seeds are equal until
//! they fork.

use std::fmt;
use std::str::FromStr;

use super::keys::parse_duration;
use super::{Seed, SimDuration, SimTime, TrialCut};

/// A change of the seed during a run. All random choices from the time `at` on depend on `seed`
/// instead of the earlier seed.
///
/// A fork at time zero changes no seed. It holds the [version](ForkedSeed::version) of the search.
/// Nor does one after the end of time, which holds a trial cut of real servers, as in `0x2a+cut57`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Fork {
    /// The simulated time of the change.
    pub at: SimTime,
    /// The seed from `at` until the next fork.
    pub seed: Seed,
}

/// The highest value of `swarm.version`.
pub(crate) const NEWEST_SEARCH: u64 = 3;

/// A seed and its forks identify a run.
///
/// ```
/// use atropos::base::{ForkedSeed, Seed};
///
/// // The run begins with the seed 0x2a, and continues with the seed 0x77 after 1.5 s.
/// let forked: ForkedSeed = "0x2a+0x77@1.5s".parse()?;
/// assert_eq!((forked.seed, forked.last_seed()), (Seed(0x2a), Seed(0x77)));
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub struct ForkedSeed {
    /// The seed with which the run starts.
    pub seed: Seed,
    /// The changes of the seed. Their times increase.
    pub forks: Vec<Fork>,
}

impl ForkedSeed {
    /// The maximum number of forks of a run. The text of a seed is the name of a results folder,
    /// and a file name has at most 255 bytes.
    pub const MAX_FORKS: usize = 6;

    /// Combines a seed with forks, whose times must increase.
    pub fn new(seed: Seed, forks: &[Fork]) -> Self {
        ForkedSeed {
            seed,
            forks: forks.to_vec(),
        }
    }

    /// Returns the seed that determines the end of the run.
    pub fn last_seed(&self) -> Seed {
        self.changes().last().map_or(self.seed, |fork| fork.seed)
    }
}

impl From<Seed> for ForkedSeed {
    fn from(seed: Seed) -> Self {
        ForkedSeed::new(seed, &[])
    }
}

impl PartialEq<Seed> for ForkedSeed {
    fn eq(&self, seed: &Seed) -> bool {
        self.seed == *seed && self.forks.is_empty()
    }
}

impl FromStr for ForkedSeed {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((seed, forks)) = text.split_once('+').filter(|(seed, _)| !seed.is_empty()) else {
            return text.parse::<Seed>().map(ForkedSeed::from);
        };

        let mut forked = ForkedSeed::from(seed.parse::<Seed>()?);
        let mut forks = forks.split('+').peekable();
        if let Some(version) = forks.next_if(|first| first.starts_with('v')) {
            forked = forked.with_version(Some(parse_version(version)?));
        }

        while let Some(fork) = forks.next_if(|part| !TrialCut::is_meant_by(part)) {
            let expected =
                || format!("`{fork}` is not a fork: expected SEED@TIME, as in 0x2a+0x77@1.5s");
            let (seed, time) = fork
                .split_once('@')
                .filter(|(seed, _)| !seed.is_empty())
                .ok_or_else(expected)?;
            let at = SimTime::ZERO
                + parse_duration(time).map_err(|why| format!("in `{fork}`: {why}"))?;
            let earlier = forked.forks.last().map_or(SimTime::ZERO, |fork| fork.at);

            if at <= earlier {
                return Err(format!(
                    "the fork `{fork}` must be later than {}",
                    format_seconds(earlier)
                ));
            }

            forked.forks.push(Fork {
                at,
                seed: seed.parse()?,
            });
        }

        let cuts: Vec<TrialCut> = forks.map(str::parse).collect::<Result<_, _>>()?;
        let limits = [
            ("forks", forked.changes().len(), Self::MAX_FORKS),
            ("trial cuts", cuts.len(), TrialCut::MAX_IN_SEED),
        ];
        for (name, count, max) in limits {
            if count > max {
                return Err(format!("a seed has at most {max} {name}, found {count}"));
            }
        }

        Ok(forked.with_cuts(&cuts))
    }
}

fn parse_version(text: &str) -> Result<u64, String> {
    let known = (1..=NEWEST_SEARCH).find(|version| text == format!("v{version}"));
    known.ok_or_else(|| {
        format!("`{text}` is not a version of the search: expected v1 to v{NEWEST_SEARCH}")
    })
}

impl fmt::Display for ForkedSeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.seed)?;
        if let Some(version) = self.version() {
            write!(f, "+v{version}")?;
        }

        for Fork { at, seed } in self.changes() {
            write!(f, "+{seed}@{}", format_seconds(*at))?;
        }
        for cut in self.list_cuts() {
            write!(f, "+{cut}")?;
        }
        Ok(())
    }
}

/// The text is exact, and has no spaces or trailing zeros.
fn format_seconds(time: SimTime) -> String {
    const SECOND: u64 = SimDuration::from_secs(1).as_ns();
    let text = format!("{}.{:09}", time.as_ns() / SECOND, time.as_ns() % SECOND);
    format!("{}s", text.trim_end_matches('0').trim_end_matches('.'))
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::base::check_property;

    #[test]
    fn forked_seed_is_parsed_from_its_text() {
        fn property(seed: u64, forks: Vec<(u32, u64)>) -> bool {
            let mut forked = ForkedSeed::from(Seed(seed));
            let mut at = SimTime::ZERO;
            for (gap, seed) in forks.into_iter().take(ForkedSeed::MAX_FORKS) {
                at += SimDuration::from_ns(u64::from(gap) * 1_000 + 1);
                forked.forks.push(Fork {
                    at,
                    seed: Seed(seed),
                });
            }
            forked.to_string().len() < 255 && forked.to_string().parse() == Ok(forked)
        }

        check_property(100, property as fn(_, _) -> _);
    }

    #[test]
    fn trial_cuts_are_no_changes_of_the_seed() {
        for cuts in [
            "cut1",
            "cut4294967295.18446744073709551615",
            "kill7",
            "cut57r0+cut2.9",
        ] {
            let text = format!("0x2a+v3+0x7@1.5s+{cuts}");
            let seed: ForkedSeed = text.parse().unwrap();

            assert_eq!(seed.to_string(), text);
            assert_eq!(seed.last_seed(), Seed(7));
            assert_eq!(seed.with_cuts(&[]).to_string(), "0x2a+v3+0x7@1.5s");
            assert_eq!(seed.with_version(None).list_cuts(), seed.list_cuts());
        }
    }

    #[test]
    fn invalid_forks_are_explained() {
        for (text, expected) in [
            ("+1", "`+1` is not a seed"),
            ("1+2", "`2` is not a fork"),
            ("1+", "`` is not a fork"),
            ("1+x@1s", "`x` is not a seed"),
            ("1+2@soon", "in `2@soon`: "),
            ("1+cut0", "`cut0` is not a trial cut"),
            ("1+cut3r", "`cut3r` is not a trial cut"),
            ("1+cut3+2@1s", "`2@1s` is not a trial cut"),
            ("1+cut1+cut2+cut3", "at most 2 trial cuts, found 3"),
            ("1+2@0s", "must be later than 0s"),
            ("1+2@10s+3@1.5s", "the fork `3@1.5s` must be later than 10s"),
            (
                "0+1@1s+2@2s+3@3s+4@4s+5@5s+6@6s+7@7s",
                "at most 6 forks, found 7",
            ),
        ] {
            let error = text.parse::<ForkedSeed>().unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
