//! Finds a cluster of real servers that has stopped serving its clients.
//!
//! The time that a server needs to recover is unknown, so this is no violation of liveness. But the
//! history has no evidence for that part of the run.

use super::OutagePeriod;
use crate::base::{SimDuration, SimTime};

/// The default of `servers.recovery`. With their defaults, etcd, NATS and ZooKeeper elect a leader sooner.
const MIN_HANG: SimDuration = SimDuration::from_secs(10);

/// The faults of a run, as far as they excuse an outage at its end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum LastFaults {
    /// Since this time, all nodes are available and connected.
    EndedAt(SimTime),
    /// Faults come and go until the end of the run.
    Recurring,
    /// A node stays unavailable, or a partition stays.
    Lasting,
}

/// Returns the reason why the run is inconclusive.
pub(super) fn explain_hang(
    outages: &[OutagePeriod],
    faults: LastFaults,
    duration: SimDuration,
) -> Option<String> {
    let ongoing = outages.iter().filter(|outage| outage.is_ongoing);
    let outage = ongoing.max_by_key(|outage| outage.duration)?;
    let end = outage.start + outage.duration;

    let remark = match faults {
        LastFaults::EndedAt(over) if end >= over.max(outage.start) + MIN_HANG => {
            "although no fault is left: raise `duration` if the cluster recovers slowly"
        }
        LastFaults::Recurring if outage.duration >= MIN_HANG && outage.duration * 2 > duration => {
            "which is most of the run: end the faults with `liveness.after`, to tell a hang from them"
        }
        _ => return None,
    };

    let start = outage.start.since(SimTime::ZERO);
    Some(format!("an outage lasts from {start} to the end, {remark}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The outage lasts from `start` to the end of a run of 60 s.
    fn is_hang(start: u64, faults: LastFaults) -> bool {
        let outage = OutagePeriod {
            part: None,
            start: at(start),
            duration: SimDuration::from_secs(60 - start),
            is_lower_bound: true,
            is_ongoing: true,
        };
        let over = OutagePeriod {
            is_ongoing: false,
            ..outage
        };

        let duration = SimDuration::from_secs(60);
        assert_eq!(explain_hang(&[over], faults, duration), None);
        explain_hang(&[over, outage], faults, duration).is_some()
    }

    fn at(seconds: u64) -> SimTime {
        SimTime::ZERO + SimDuration::from_secs(seconds)
    }

    #[test]
    fn only_time_without_faults_counts() {
        assert!(is_hang(50, LastFaults::EndedAt(at(0))));
        assert!(!is_hang(51, LastFaults::EndedAt(at(0))));

        assert!(is_hang(8, LastFaults::EndedAt(at(50))));
        assert!(!is_hang(8, LastFaults::EndedAt(at(51))));
        assert!(!is_hang(8, LastFaults::Lasting));
    }

    #[test]
    fn recurring_faults_excuse_half_of_the_run() {
        assert!(is_hang(29, LastFaults::Recurring));
        assert!(!is_hang(30, LastFaults::Recurring));
    }
}
