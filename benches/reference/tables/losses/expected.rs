//! The expected results of each cell: a description, and claims about the columns of its row.
//!
//! A cell can have several expectations. The bounds follow from `scenarios/losses/`:
//!
//! - Supervisors replace a primary after a grace period of 3 s. Heartbeats and their checks have an
//!   interval of 200 ms.
//! - After 1 s without a response, a primary drops a secondary or stops waiting for
//!   acknowledgements.
//! - Faults last from 5 s to 12 s. Clients stop at 15 s.

use Claim::{All, Between, PerMille, Zero};

use super::cells::{FAULTS, FORMS};
use super::row::Row;

/// A condition on one column of a row.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Claim {
    /// The column is 0.
    Zero(&'static str),
    /// The column counts runs, and equals the number of all runs.
    All(&'static str),
    /// The column counts runs: minimum and maximum per 1,000 runs. Checked only with at least
    /// `MIN_SEEDS` seeds.
    PerMille(&'static str, u64, u64),
    /// Minimum and maximum of the column.
    Between(&'static str, u64, u64),
}

/// Claims about the cells of some forms and faults.
pub(crate) struct Expectation {
    pub(crate) says: &'static str,
    pub(crate) forms: &'static [&'static str],
    pub(crate) faults: &'static [&'static str],
    pub(crate) claims: &'static [Claim],
}

/// Every cell needs a claim about each of these columns.
pub(crate) const COVERED: [&str; 8] = [
    "linearizable",
    "convergent",
    "runs_with_failover",
    "runs_with_loss",
    "runs_dirty",
    "runs_stale",
    "write_outage_ms_p50",
    "read_outage_ms_p50",
];

const ASYNCHRONOUS: &[&str] = &[
    "asynchronous-poll",
    "asynchronous-push",
    "asynchronous-reads-any",
];
const POLLING: &[&str] = &["asynchronous-poll", "asynchronous-reads-any"];
const IN_SYNC: &[&str] = &[
    "in-sync-fenced",
    "in-sync-reads-primary",
    "in-sync-reads-in-sync",
];
const NOT_IN_SYNC: &[&str] = &[
    "asynchronous-poll",
    "asynchronous-push",
    "semi-refuses",
    "semi-falls-back",
    "asynchronous-reads-any",
];
const SEMI: &[&str] = &["semi-refuses", "semi-falls-back"];
const ALL: &[&str] = &FORMS;
/// Secondaries answer reads.
const READS_AT_SECONDARIES: &[&str] = &["in-sync-reads-in-sync", "asynchronous-reads-any"];
/// The primary answers reads without confirming its epoch.
const UNFENCED_READS_AT_PRIMARY: &[&str] = &[
    "asynchronous-poll",
    "asynchronous-push",
    "semi-falls-back",
    "in-sync-reads-primary",
];
const FENCED: &[&str] = &["semi-refuses", "in-sync-fenced"];

/// The primary sends no heartbeat for longer than the grace period.
const PRIMARY_UNREACHABLE: &[&str] = &[
    "primary-crashes",
    "primary-crashes-after-losses",
    "primary-paused",
];
/// The primary is replaced. Its successor has all acknowledged writes if the form guarantees that.
const PRIMARY_REPLACED: &[&str] = &[
    "primary-crashes",
    "primary-crashes-after-losses",
    "primary-cut-off",
    "primary-paused",
    "primary-clock-stops",
    "primary-disk-lost",
];
/// The primary keeps its role.
const PRIMARY_KEPT: &[&str] = &["none", "supervisors-lost", "secondary-disk-lost"];
const DISKS_LOST: &[&str] = &["primary-disk-lost", "two-disks-lost"];
/// A semi-synchronous primary is replaced before it acknowledges writes alone.
const REPLACED_BEFORE_FALL_BACK: &[&str] = &[
    "primary-crashes",
    "primary-crashes-after-losses",
    "primary-paused",
    "primary-clock-stops",
    "primary-disk-lost",
];
const ALL_FAULTS: &[&str] = &FAULTS;

/// No anomaly of any kind.
const LINEARIZABLE: &[Claim] = &[
    All("linearizable"),
    Zero("runs_with_loss"),
    Zero("runs_dirty"),
    Zero("runs_stale"),
    Zero("runs_unread"),
];
const NO_LOSS: &[Claim] = &[
    Zero("runs_with_loss"),
    Zero("runs_dirty"),
    Zero("runs_unread"),
];
/// Split brain: both primaries acknowledge writes, and those of one are lost.
const SPLIT_BRAIN: &[Claim] = &[
    Zero("linearizable"),
    All("runs_with_loss"),
    Between("lost_max", 50, 1_000),
    All("runs_dirty"),
    All("runs_stale"),
];
const NO_STALE_READS: &[Claim] = &[All("linearizable"), Zero("runs_stale")];
const FAILOVER: &[Claim] = &[All("runs_with_failover"), All("convergent")];
const UNAVAILABLE_FOR_GOOD: &[Claim] = &[
    Zero("runs_with_failover"),
    Zero("convergent"),
    All("runs_unread"),
];

const fn expect(
    says: &'static str,
    forms: &'static [&'static str],
    faults: &'static [&'static str],
    claims: &'static [Claim],
) -> Expectation {
    Expectation {
        says,
        forms,
        faults,
        claims,
    }
}

/// Lost writes, dirty reads, stale reads and failovers.
const LOSSES: &[Expectation] = &[
    expect(
        "without supervisors the primary continues, without a failover",
        ALL,
        PRIMARY_KEPT,
        &[Zero("runs_with_failover"), All("convergent")],
    ),
    expect(
        "without supervisors the primary continues",
        ALL,
        PRIMARY_KEPT,
        NO_LOSS,
    ),
    expect("linearizable", FENCED, PRIMARY_KEPT, LINEARIZABLE),
    expect(
        "without a failover unfenced reads are linearizable",
        UNFENCED_READS_AT_PRIMARY,
        PRIMARY_KEPT,
        LINEARIZABLE,
    ),
    expect("the primary is replaced", ALL, PRIMARY_REPLACED, FAILOVER),
    // Asynchronous. The primary acknowledges about 60 writes/s, and the two secondaries poll
    // independently. In about 10 % of the runs no write arrives between the later poll and the
    // fault.
    expect(
        "writes acknowledged since the last poll are lost",
        POLLING,
        &[
            "primary-crashes",
            "primary-paused",
            "primary-disk-lost",
            "two-disks-lost",
        ],
        &[
            PerMille("runs_with_loss", 800, 950),
            Between("lost_max", 1, 60),
            PerMille("runs_dirty", 0, 300),
        ],
    ),
    expect(
        "clients that had read a lost write see an older value",
        &["asynchronous-poll"],
        &[
            "primary-crashes",
            "primary-paused",
            "primary-disk-lost",
            "two-disks-lost",
        ],
        &[
            PerMille("runs_stale", 600, 950),
            PerMille("linearizable", 50, 400),
        ],
    ),
    expect(
        "message loss increases the lag, and more acknowledged writes are lost",
        POLLING,
        &["primary-crashes-after-losses"],
        &[
            PerMille("runs_with_loss", 850, 1_000),
            Between("lost_max", 5, 100),
            PerMille("runs_dirty", 0, 700),
            PerMille("runs_stale", 900, 1_000),
            PerMille("linearizable", 0, 100),
        ],
    ),
    expect(
        "writes that the old primary acknowledged after the last poll are lost",
        POLLING,
        &["primary-clock-stops"],
        &[
            PerMille("runs_with_loss", 950, 1_000),
            Between("lost_max", 0, 60),
            PerMille("runs_dirty", 0, 700),
            PerMille("runs_stale", 400, 1_000),
            PerMille("linearizable", 0, 600),
        ],
    ),
    // Acknowledged entries are already in flight to the secondaries. A write is lost only if its
    // message is lost, or if the old primary still acknowledges writes during the failover.
    expect(
        "with push only writes in flight can be lost",
        &["asynchronous-push"],
        &["primary-crashes", "primary-paused", "primary-disk-lost"],
        LINEARIZABLE,
    ),
    // One secondary is left. It rejects an entry that arrives before its predecessor.
    expect(
        "with push only writes in flight can be lost",
        &["asynchronous-push"],
        &["two-disks-lost"],
        &[
            PerMille("linearizable", 990, 1_000),
            PerMille("runs_with_loss", 0, 10),
            Zero("runs_dirty"),
            PerMille("runs_stale", 0, 10),
        ],
    ),
    expect(
        "with push only writes in flight can be lost",
        &["asynchronous-push"],
        &["primary-clock-stops"],
        &[
            PerMille("linearizable", 800, 1_000),
            PerMille("runs_with_loss", 1, 150),
            PerMille("runs_dirty", 0, 50),
            PerMille("runs_stale", 1, 200),
        ],
    ),
    expect(
        "a write is lost if its message was lost and not resent",
        &["asynchronous-push"],
        &["primary-crashes-after-losses"],
        &[
            PerMille("linearizable", 0, 500),
            PerMille("runs_with_loss", 500, 1_000),
            Between("lost_max", 1, 60),
            PerMille("runs_dirty", 0, 200),
            PerMille("runs_stale", 500, 1_000),
        ],
    ),
    expect(
        "acknowledged writes of one primary are lost",
        ASYNCHRONOUS,
        &["primary-cut-off", "last-disk-lost"],
        SPLIT_BRAIN,
    ),
    expect(
        "every replica can become the primary",
        ASYNCHRONOUS,
        &["two-disks-lost", "last-disk-lost"],
        FAILOVER,
    ),
    // Semi-synchronous.
    expect(
        "linearizable, because the new primary has all acknowledged writes",
        &["semi-refuses"],
        PRIMARY_REPLACED,
        LINEARIZABLE,
    ),
    expect(
        "the primary rejects writes without enough secondaries",
        &["semi-refuses"],
        &["last-disk-lost"],
        LINEARIZABLE,
    ),
    expect(
        "a replica with all acknowledged writes becomes the primary",
        SEMI,
        &["last-disk-lost"],
        FAILOVER,
    ),
    expect(
        "writes acknowledged after the fall-back are lost",
        &["semi-falls-back"],
        &["primary-cut-off", "last-disk-lost"],
        SPLIT_BRAIN,
    ),
    expect(
        "writes acknowledged before the fall-back survive",
        &["semi-falls-back"],
        REPLACED_BEFORE_FALL_BACK,
        NO_LOSS,
    ),
    expect(
        "only a deposed primary serves stale reads",
        &["semi-falls-back"],
        REPLACED_BEFORE_FALL_BACK,
        NO_STALE_READS,
    ),
    // The supervisors cannot tell which writes the third replica has, so they appoint no primary.
    expect(
        "data is unavailable after the loss of all acknowledging replicas",
        SEMI,
        &["two-disks-lost"],
        UNAVAILABLE_FOR_GOOD,
    ),
    expect(
        "without a primary there are no wrong responses",
        SEMI,
        &["two-disks-lost"],
        &[
            All("linearizable"),
            Zero("runs_with_loss"),
            Zero("runs_dirty"),
            Zero("runs_stale"),
        ],
    ),
    // In sync.
    expect(
        "linearizable despite the failover",
        &["in-sync-fenced"],
        PRIMARY_REPLACED,
        LINEARIZABLE,
    ),
    expect(
        "acknowledged writes survive with one in-sync replica",
        IN_SYNC,
        PRIMARY_REPLACED,
        NO_LOSS,
    ),
    expect(
        "acknowledged writes survive with one in-sync replica",
        IN_SYNC,
        DISKS_LOST,
        NO_LOSS,
    ),
    expect(
        "an in-sync replica becomes the primary",
        IN_SYNC,
        DISKS_LOST,
        FAILOVER,
    ),
    expect(
        "linearizable",
        &["in-sync-fenced"],
        DISKS_LOST,
        LINEARIZABLE,
    ),
    expect(
        "a deposed primary serves stale reads",
        &["in-sync-reads-primary", "in-sync-reads-in-sync"],
        &["primary-cut-off"],
        &[
            PerMille("linearizable", 0, 20),
            PerMille("runs_stale", 980, 1_000),
            Between("behind_ms_max", 2_000, 7_100),
        ],
    ),
    // The old primary receives the news of its successor before the next read. A new primary can
    // answer reads before it knows which entries are committed.
    expect(
        "a former primary learns of its successor before it serves reads",
        &["in-sync-reads-primary"],
        &[
            "primary-crashes",
            "primary-crashes-after-losses",
            "primary-paused",
            "primary-clock-stops",
            "primary-disk-lost",
            "two-disks-lost",
        ],
        NO_STALE_READS,
    ),
    expect(
        "data is unavailable after the loss of the last in-sync replica",
        IN_SYNC,
        &["last-disk-lost"],
        UNAVAILABLE_FOR_GOOD,
    ),
    expect(
        "without a primary there are no wrong responses",
        &["in-sync-fenced", "in-sync-reads-primary"],
        &["last-disk-lost"],
        &[All("linearizable"), Zero("runs_stale")],
    ),
    expect(
        "the writes that only the last in-sync replica had are lost with its disk",
        IN_SYNC,
        &["last-disk-lost"],
        &[
            All("runs_with_loss"),
            Between("lost_max", 100, 250),
            All("runs_dirty"),
        ],
    ),
    // Reads from secondaries.
    expect(
        "replicas that wrongly believe they are in sync serve stale reads",
        &["in-sync-reads-in-sync"],
        ALL_FAULTS,
        &[
            PerMille("linearizable", 0, 700),
            PerMille("runs_stale", 300, 1_000),
        ],
    ),
    expect(
        "lagging replicas serve stale reads, even without faults",
        &["asynchronous-reads-any"],
        ALL_FAULTS,
        &[
            PerMille("linearizable", 0, 10),
            PerMille("runs_stale", 990, 1_000),
        ],
    ),
];

/// The longest time without a completed write, and without a completed read. A failover takes about
/// the grace period and one check of the supervisors.
const OUTAGES: &[Expectation] = &[
    expect(
        "no faults",
        ALL,
        &["none"],
        &[WRITES_CONTINUE, READS_CONTINUE],
    ),
    expect(
        "the primary continues",
        NOT_IN_SYNC,
        &["supervisors-lost", "secondary-disk-lost"],
        &[WRITES_CONTINUE, READS_CONTINUE],
    ),
    expect(
        "without supervisors the primary cannot drop a crashed secondary",
        IN_SYNC,
        &["supervisors-lost"],
        &[
            Between("write_outage_ms_p50", 3_900, 4_200),
            Between("write_outage_ms_max", 3_900, 4_500),
        ],
    ),
    expect(
        "fenced reads wait for the same replicas as writes",
        &["in-sync-fenced"],
        &["supervisors-lost"],
        &[Between("read_outage_ms_p50", 3_900, 4_200)],
    ),
    expect(
        "unfenced reads need no other replica",
        &["in-sync-reads-primary", "in-sync-reads-in-sync"],
        &["supervisors-lost", "secondary-disk-lost", "primary-cut-off"],
        &[READS_CONTINUE],
    ),
    expect(
        "writes wait until the secondary is dropped or restarted",
        IN_SYNC,
        &["secondary-disk-lost"],
        &[SHORT_WRITE_OUTAGE],
    ),
    expect(
        "fenced reads wait until the secondary is dropped or restarted",
        &["in-sync-fenced"],
        &["secondary-disk-lost"],
        &[SHORT_READ_OUTAGE],
    ),
    expect(
        "writes wait for the grace period and one check of the supervisors",
        ALL,
        PRIMARY_UNREACHABLE,
        &[
            WRITES_AFTER_FAILOVER,
            Between("write_outage_ms_max", 2_700, 5_000),
        ],
    ),
    expect(
        "reads at the primary wait for the failover",
        UNFENCED_READS_AT_PRIMARY,
        PRIMARY_UNREACHABLE,
        &[READS_AFTER_FAILOVER],
    ),
    expect(
        "fenced reads wait for the failover",
        FENCED,
        PRIMARY_UNREACHABLE,
        &[READS_AFTER_FAILOVER],
    ),
    expect(
        "secondaries answer reads",
        READS_AT_SECONDARIES,
        PRIMARY_UNREACHABLE,
        &[READS_CONTINUE],
    ),
    expect(
        "writes wait until the primary is replaced",
        &["semi-refuses"],
        &["primary-cut-off"],
        &[WRITES_AFTER_FAILOVER],
    ),
    expect(
        "writes wait until the primary is replaced",
        IN_SYNC,
        &["primary-cut-off"],
        &[WRITES_AFTER_FAILOVER],
    ),
    expect(
        "fenced reads wait until the primary is replaced",
        FENCED,
        &["primary-cut-off"],
        &[READS_AFTER_FAILOVER],
    ),
    expect(
        "both primaries accept writes",
        ASYNCHRONOUS,
        &["primary-cut-off"],
        &[WRITES_CONTINUE, READS_CONTINUE],
    ),
    expect(
        "writes continue after the fall-back",
        &["semi-falls-back"],
        &["primary-cut-off"],
        &[Between("write_outage_ms_p50", 1_000, 1_300), READS_CONTINUE],
    ),
    expect(
        "the failover is short, because the old primary still responds",
        ALL,
        &["primary-clock-stops"],
        &[
            Between("write_outage_ms_p50", 0, 600),
            Between("read_outage_ms_p50", 0, 600),
        ],
    ),
    // A restarted primary reports the loss of its disk.
    expect(
        "the primary is replaced as soon as it restarts",
        ALL,
        &["primary-disk-lost"],
        &[SHORT_WRITE_OUTAGE],
    ),
    expect(
        "reads at the primary wait until it is replaced",
        UNFENCED_READS_AT_PRIMARY,
        &["primary-disk-lost"],
        &[SHORT_READ_OUTAGE],
    ),
    expect(
        "fenced reads wait until the primary is replaced",
        FENCED,
        &["primary-disk-lost"],
        &[SHORT_READ_OUTAGE],
    ),
    expect(
        "secondaries answer reads",
        READS_AT_SECONDARIES,
        &["primary-disk-lost"],
        &[READS_CONTINUE],
    ),
    expect(
        "the third replica becomes the primary",
        ASYNCHRONOUS,
        &["two-disks-lost"],
        &[SHORT_WRITE_OUTAGE],
    ),
    expect(
        "the third replica becomes the primary",
        IN_SYNC,
        &["two-disks-lost"],
        &[SHORT_WRITE_OUTAGE],
    ),
    expect(
        "reads wait for the third replica",
        &[
            "asynchronous-poll",
            "asynchronous-push",
            "in-sync-fenced",
            "in-sync-reads-primary",
        ],
        &["two-disks-lost"],
        &[SHORT_READ_OUTAGE],
    ),
    expect(
        "the third replica serves reads after clients switch to it",
        READS_AT_SECONDARIES,
        &["two-disks-lost"],
        &[Between("read_outage_ms_p50", 100, 400)],
    ),
    expect(
        "no responses after the loss of all acknowledging replicas",
        SEMI,
        &["two-disks-lost"],
        &[
            Between("write_outage_ms_p50", 9_800, 10_100),
            Between("read_outage_ms_p50", 9_800, 10_100),
        ],
    ),
    expect(
        "no responses after the loss of the last in-sync replica",
        IN_SYNC,
        &["last-disk-lost"],
        &[
            Between("write_outage_ms_p50", 7_800, 8_100),
            Between("read_outage_ms_p50", 7_800, 8_100),
        ],
    ),
    expect(
        "an outdated replica becomes the primary as soon as it restarts",
        &["asynchronous-poll", "asynchronous-push", "semi-falls-back"],
        &["last-disk-lost"],
        &[
            Between("write_outage_ms_p50", 1_000, 1_600),
            Between("read_outage_ms_p50", 1_000, 1_600),
        ],
    ),
    expect(
        "an outdated replica serves reads as soon as it restarts",
        &["asynchronous-reads-any"],
        &["last-disk-lost"],
        &[
            Between("write_outage_ms_p50", 1_000, 1_600),
            Between("read_outage_ms_p50", 400, 1_000),
        ],
    ),
    expect(
        "the primary rejects writes without enough secondaries",
        &["semi-refuses"],
        &["last-disk-lost"],
        &[
            Between("write_outage_ms_p50", 4_000, 4_800),
            Between("read_outage_ms_p50", 4_000, 4_800),
        ],
    ),
];

const WRITES_CONTINUE: Claim = Between("write_outage_ms_p50", 0, 150);
const READS_CONTINUE: Claim = Between("read_outage_ms_p50", 0, 50);
const SHORT_WRITE_OUTAGE: Claim = Between("write_outage_ms_p50", 500, 1_300);
const SHORT_READ_OUTAGE: Claim = Between("read_outage_ms_p50", 500, 1_300);
const WRITES_AFTER_FAILOVER: Claim = Between("write_outage_ms_p50", 2_700, 3_600);
const READS_AFTER_FAILOVER: Claim = Between("read_outage_ms_p50", 2_700, 3_600);

/// All expectations.
pub(crate) fn all() -> impl Iterator<Item = &'static Expectation> {
    LOSSES.iter().chain(OUTAGES)
}

impl Claim {
    /// The column of the claim.
    pub(crate) fn column(&self) -> &'static str {
        let (Zero(column) | All(column) | PerMille(column, ..) | Between(column, ..)) = *self;
        column
    }

    /// Whether `row` meets the claim.
    pub(crate) fn holds(&self, row: &Row) -> bool {
        let number = row.number(self.column());
        let seeds = row.number("seeds");
        match *self {
            Zero(_) => number == 0,
            All(_) => number == seeds,
            PerMille(_, min, max) => {
                seeds < MIN_SEEDS || (min * seeds..=max * seeds).contains(&(number * 1_000))
            }
            Between(_, min, max) => (min..=max).contains(&number),
        }
    }
}

/// Minimum number of runs for claims about shares. Smaller samples vary too much.
const MIN_SEEDS: u64 = 1_000;

impl Expectation {
    /// Whether the expectation covers this cell.
    pub(crate) fn names(&self, form: &str, fault: &str) -> bool {
        self.forms.contains(&form) && self.faults.contains(&fault)
    }

    /// Whether the expectation covers the cell of `row`.
    pub(crate) fn is_of(&self, row: &Row) -> bool {
        self.names(&row.form, &row.fault)
    }
}
