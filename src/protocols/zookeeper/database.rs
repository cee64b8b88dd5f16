//! The tree, the log and the epochs of a server, in memory and on disk (`ZKDatabase`).

use std::collections::VecDeque;
use std::sync::Arc;

use super::snapshot::FuzzySnapshot;
use super::{
    Body, Bug, Config, Ctx, Event, Position, Record, Timer, Transaction, Tree, Zxid, moments,
};
use crate::base::{Draw, JournalId, Ticket};
use crate::monitor::LogEvent;
use crate::process::{Boot, Damaged};

/// The history of a server is its snapshot and then its log.
///
/// A server without a leader applies its whole log, so its tree can contain transactions that are
/// never committed. It serves no client until a leader has confirmed or replaced them.
#[derive(Clone, Debug)]
pub(super) struct Database {
    config: Config,
    pub(super) tree: Tree,
    /// The server has promised to follow no leader of a lower epoch.
    pub(super) accepted_epoch: u32,
    /// The history of the server is that of the leader of this epoch.
    pub(super) current_epoch: u32,
    /// The snapshot on disk, which can be fuzzy.
    snapshot: Arc<Tree>,
    /// The transactions after the start of `snapshot`.
    log: Vec<Arc<Transaction>>,
    /// `tree` contains the first `applied` transactions of `log`.
    applied: usize,
    /// The latest applied transactions (`committedLog`). They can be older than `snapshot`.
    recent: VecDeque<Arc<Transaction>>,
    /// The transactions whose writes are not durable yet, oldest first.
    unsynced: VecDeque<(Ticket, Zxid)>,
    fuzzy_snapshot: Option<FuzzySnapshot>,
    /// The next snapshot begins when `applied` reaches this number.
    snapshot_threshold: usize,
}

/// How a leader brings a learner up to date.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum SyncPlan {
    Diff(Arc<[Arc<Transaction>]>),
    Trunc(Zxid, Arc<[Arc<Transaction>]>),
    Snap,
}

/// A DIFF from the log may have this share of the size of a snapshot (`snapshotSizeFactor`).
const MAX_DIFF_PERCENT: u64 = 33;

impl Database {
    /// Returns `None` if a record is corrupt: the server then refuses to start.
    pub(super) fn recover(config: &Config, boot: &mut Boot<Record>, ctx: &mut Ctx) -> Option<Self> {
        let mut database = Database {
            config: *config,
            tree: Tree::new(),
            accepted_epoch: 0,
            current_epoch: 0,
            snapshot: Arc::new(Tree::new()),
            log: Vec::new(),
            applied: 0,
            recent: VecDeque::new(),
            unsynced: VecDeque::new(),
            fuzzy_snapshot: None,
            snapshot_threshold: 0,
        };

        let mut has_lost_snapshot = false;
        for (place, record) in boot.take(JournalId::default()).into_iter().enumerate() {
            match record {
                Ok(Record::Snapshot(snapshot)) => database.snapshot = snapshot,
                Ok(Record::Transaction(transaction)) => database.log.push(transaction),
                Ok(Record::Fence(_)) => unreachable!("only workers write fences"),
                Ok(Record::Epochs { accepted, current }) => {
                    database.accepted_epoch = accepted;
                    database.current_epoch = current;
                }
                Err(Damaged::Torn) => {}
                Err(Damaged::Corrupt) if place == 0 => has_lost_snapshot = true,
                Err(Damaged::Corrupt) => return None,
            }
        }

        if has_lost_snapshot && !config.has_bug(Bug::ReplaysWithoutSnapshot) {
            return None;
        }

        ctx.observe(Event::Log(LogEvent::Recovered));
        database.report_snapshot(ctx);
        for transaction in &database.log {
            report_appended(transaction, ctx);
        }

        database.load_tree();
        database.draw_snapshot_threshold(ctx);
        Some(database)
    }

    /// The end of the history, including the transactions that are not applied yet.
    pub(super) fn last_logged(&self) -> Position {
        match self.unapplied().last() {
            Some(transaction) => transaction.position(),
            None => self.tree.last,
        }
    }

    pub(super) fn unapplied(&self) -> &[Arc<Transaction>] {
        &self.log[self.applied..]
    }

    /// True if no transaction waits for its commit or its acknowledgement, and no snapshot is in
    /// progress. Only the broadcast ends this state.
    pub(super) fn is_at_rest(&self) -> bool {
        self.unapplied().is_empty() && self.unsynced.is_empty() && self.fuzzy_snapshot.is_none()
    }

    /// The server cannot remove the transactions up to this zxid.
    pub(super) fn snapshot_zxid(&self) -> Zxid {
        self.snapshot.last.zxid
    }

    /// Messages wait until the epochs are durable, and with them all earlier transactions.
    pub(super) fn store_epochs(&self, ctx: &mut Ctx) {
        ctx.persist(self.create_epoch_record());
    }

    pub(super) fn create_epoch_record(&self) -> Record {
        assert!(
            self.current_epoch <= self.accepted_epoch,
            "a server accepts an epoch before it enters it"
        );

        Record::Epochs {
            accepted: self.accepted_epoch,
            current: self.current_epoch,
        }
    }

    /// Messages do not wait for the write: [`Self::on_durable`] reports its end.
    pub(super) fn append(&mut self, transaction: Arc<Transaction>, ctx: &mut Ctx) {
        report_appended(&transaction, ctx);

        let ticket = ctx.write(Record::Transaction(transaction.clone()));
        self.unsynced.push_back((ticket, transaction.zxid));
        self.log.push(transaction);
    }

    /// Returns the transaction that `write` has made durable, if any.
    pub(super) fn on_durable(&mut self, write: Ticket) -> Option<Zxid> {
        let (_, zxid) = self.unsynced.front().filter(|(own, _)| *own == write)?;
        let zxid = *zxid;
        self.unsynced.pop_front();
        Some(zxid)
    }

    /// Applies the oldest unapplied transaction, which must be committed.
    pub(super) fn commit_next(&mut self, ctx: &mut Ctx) -> Arc<Transaction> {
        let transaction = self.log[self.applied].clone();
        let is_snapshot_due =
            self.applied + 1 >= self.snapshot_threshold && self.fuzzy_snapshot.is_none();

        if is_snapshot_due {
            let premature = self.begin_premature_snapshot(&transaction);
            self.apply_next(true);
            self.begin_snapshot(premature, ctx);
        } else {
            self.apply_next(true);
        }

        transaction
    }

    /// Logs and applies the committed transactions of a synchronisation.
    pub(super) fn adopt_history(&mut self, history: &[Arc<Transaction>], ctx: &mut Ctx) {
        assert!(self.is_at_rest(), "the history precedes the broadcast");

        for transaction in history {
            self.append(transaction.clone(), ctx);
            self.apply_next(!self.config.has_bug(Bug::PropagatesGap));
        }

        // NEWLEADER acknowledges these transactions, so they get no acknowledgement of their own.
        self.unsynced.clear();
    }

    /// Ends a role: applies the rest of the log, as a restart would.
    pub(super) fn fast_forward(&mut self) {
        self.unsynced.clear();
        self.fuzzy_snapshot = None;

        while self.applied < self.log.len() {
            self.apply_next(true);
        }
    }

    /// With a planted bug, the unapplied transactions stay only on disk, where a restart finds them.
    pub(super) fn forget_unapplied(&mut self, ctx: &mut Ctx) {
        if self.applied < self.log.len() {
            self.log.truncate(self.applied);

            let last_index = self.tree.last.index;
            ctx.observe(Event::Log(LogEvent::Truncated { last_index }));
        }
    }

    /// Removes the transactions after `last`, and builds the tree again without them.
    pub(super) fn truncate(&mut self, last: Zxid, ctx: &mut Ctx) {
        assert!(self.is_at_rest(), "TRUNC precedes the broadcast");

        self.log.retain(|transaction| transaction.zxid <= last);
        self.load_tree();
        self.tree.last.zxid = last;

        let last_index = self.tree.last.index;
        ctx.observe(Event::Log(LogEvent::Truncated { last_index }));
        self.rewrite_journal(ctx);
    }

    /// Replaces the history in memory. [`Self::store_snapshot`] makes the change durable.
    pub(super) fn install(&mut self, snapshot: Arc<Tree>, ctx: &mut Ctx) {
        assert!(self.is_at_rest(), "SNAP precedes the broadcast");

        self.snapshot = snapshot;
        self.log.clear();
        self.load_tree();
        self.report_snapshot(ctx);
    }

    /// Replaces the log by an exact snapshot. The server must have applied its whole log.
    pub(super) fn store_snapshot(&mut self, ctx: &mut Ctx) {
        assert!(self.is_at_rest(), "the tree contains the whole log");

        self.replace_snapshot(self.tree.clone(), ctx);
    }

    pub(super) fn on_snapshot_step(&mut self, ctx: &mut Ctx) {
        let Some(mut snapshot) = self.fuzzy_snapshot.take() else {
            return;
        };

        if snapshot.take_step(&self.tree) {
            self.replace_snapshot(snapshot.into_tree(), ctx);
            ctx.report_moment(&moments::COMPACTED, None);
        } else {
            ctx.set_timer(Timer::SnapshotStep, snapshot.step_time);
            self.fuzzy_snapshot = Some(snapshot);
        }
    }

    /// Chooses the synchronisation of a learner whose history ends at `peer`, as
    /// `LearnerHandler.syncFollower` does.
    pub(super) fn plan_sync(&self, peer: Zxid) -> SyncPlan {
        let last = self.tree.last.zxid;
        let oldest = self.recent.front().map_or(last, |first| first.zxid);
        let newest = self.recent.back().map_or(last, |latest| latest.zxid);

        if peer == last {
            SyncPlan::Diff(Arc::default())
        } else if peer > newest {
            SyncPlan::Trunc(newest, Arc::default())
        } else if peer >= oldest {
            plan_from_transactions(oldest, self.recent.iter(), peer)
        } else if peer >= self.snapshot_zxid() && self.is_diff_from_log_small(peer) {
            plan_from_transactions(self.snapshot_zxid(), self.log[..self.applied].iter(), peer)
        } else {
            SyncPlan::Snap
        }
    }

    fn is_diff_from_log_small(&self, peer: Zxid) -> bool {
        let missing = self.log[..self.applied]
            .iter()
            .filter(|one| one.zxid > peer);
        let bytes: u64 = missing.map(|one| u64::from(one.bytes())).sum();
        bytes * 100 <= u64::from(self.snapshot.bytes()) * MAX_DIFF_PERCENT
    }

    fn load_tree(&mut self) {
        self.tree = Tree::clone(&self.snapshot);
        self.applied = 0;
        self.recent.clear();

        while self.applied < self.log.len() {
            self.apply_next(true);
        }
    }

    fn apply_next(&mut self, is_kept_for_diff: bool) {
        let transaction = &self.log[self.applied];
        self.applied += 1;

        match transaction.body {
            Body::CloseSession(_) if self.config.has_bug(Bug::ClosesWithoutPaths) => {
                let Transaction { zxid, session, .. } = **transaction;
                let ephemerals = self.tree.list_ephemerals_of(session);
                self.tree.close_session(session, &ephemerals, zxid);
                self.tree.last = transaction.position();
            }
            _ => self.tree.apply(transaction),
        }

        if is_kept_for_diff {
            if self.recent.len() == self.config.commit_log_count {
                self.recent.pop_front();
            }
            self.recent.push_back(transaction.clone());
        }
    }

    /// With two planted bugs, the thread of the snapshot sees the zxid of `next` before all of its
    /// effects.
    fn begin_premature_snapshot(&self, next: &Transaction) -> Option<FuzzySnapshot> {
        let is_split = self.config.has_bug(Bug::SnapshotSplitsMulti) && next.changes().len() > 1;
        let misses_session = self.config.has_bug(Bug::SnapshotMissesSession)
            && matches!(next.body, Body::OpenSession(_) | Body::CloseSession(_));
        if !is_split && !misses_session {
            return None;
        }

        let mut seen = self.tree.clone();
        seen.last = next.position();
        let mut snapshot = FuzzySnapshot::begin(&seen, self.config.snapshot_time_per_znode);

        if is_split {
            seen.apply_change(&next.changes()[0], next.zxid);
            snapshot.copy_znodes(&seen, usize::MAX);
        }
        Some(snapshot)
    }

    fn begin_snapshot(&mut self, premature: Option<FuzzySnapshot>, ctx: &mut Ctx) {
        assert!(self.fuzzy_snapshot.is_none(), "one snapshot at a time");

        let time_per_znode = self.config.snapshot_time_per_znode;
        let snapshot =
            premature.unwrap_or_else(|| FuzzySnapshot::begin(&self.tree, time_per_znode));

        ctx.set_timer(Timer::SnapshotStep, snapshot.step_time);
        self.fuzzy_snapshot = Some(snapshot);
    }

    fn replace_snapshot(&mut self, snapshot: Tree, ctx: &mut Ctx) {
        let start = snapshot.last.zxid;
        let covered = self.log[..self.applied].partition_point(|one| one.zxid <= start);
        self.log.drain(..covered);
        self.applied -= covered;
        self.snapshot = Arc::new(snapshot);

        self.rewrite_journal(ctx);
        self.draw_snapshot_threshold(ctx);
    }

    fn rewrite_journal(&self, ctx: &mut Ctx) {
        let mut records = vec![
            Record::Snapshot(self.snapshot.clone()),
            self.create_epoch_record(),
        ];
        records.extend(self.log.iter().cloned().map(Record::Transaction));
        ctx.compact(records);
    }

    /// The random part keeps the servers from taking their snapshots at the same time.
    fn draw_snapshot_threshold(&mut self, ctx: &mut Ctx) {
        let half = self.config.snap_count / 2;
        self.snapshot_threshold = (half + 1 + ctx.random().below(half)) as usize;
    }

    fn report_snapshot(&self, ctx: &mut Ctx) {
        let Position { zxid, index } = self.snapshot.last;
        if index > 0 {
            ctx.observe(Event::Log(LogEvent::Restored {
                index,
                term: zxid.epoch().into(),
                state: self.snapshot.digest(),
            }));
        } else {
            ctx.observe(Event::Log(LogEvent::Recovered));
        }
    }
}

/// `transactions` continue the history that ends at `base`, and end with the last committed one.
fn plan_from_transactions<'a>(
    base: Zxid,
    transactions: impl Iterator<Item = &'a Arc<Transaction>>,
    peer: Zxid,
) -> SyncPlan {
    let (known, missing): (Vec<_>, Vec<_>) = transactions.partition(|one| one.zxid <= peer);
    let common = known.last().map_or(base, |last| last.zxid);
    let next_epoch = missing.first().map(|next| next.zxid.epoch());
    let missing = missing.into_iter().cloned().collect();

    if common == peer {
        SyncPlan::Diff(missing)
    } else if next_epoch == Some(peer.epoch()) {
        SyncPlan::Trunc(common, missing)
    } else {
        SyncPlan::Snap
    }
}

#[inline]
fn report_appended(transaction: &Arc<Transaction>, ctx: &mut Ctx) {
    if ctx.has_monitors() {
        ctx.observe(Event::Appended(transaction.clone()));
    }
}
