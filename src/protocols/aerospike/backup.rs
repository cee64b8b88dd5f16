//! Backs up and restores all records while clients write, like `asbackup` and `asrestore`.
//!
//! A backup scans one partition after another, so it shows no single point in time. A restore
//! writes one record after another, and the history contains these writes.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use super::client::{BACKUP, ClientCtx, Router};
use super::config::Config;
use super::layout::Layout;
use super::message::{Command, Response};
use crate::base::{NodeId, SimDuration, SimTime};
use crate::history::{Event, Function, Kind, Value};
use crate::process::RequestId;
use crate::workload::{Answer, WorkloadConfig};

/// Attempt `n` to restore a record adds `n` times this number to the value, because the measures
/// need unique values.
const RESTORE_MARK: i64 = 1_000_000_000_000;

/// The process numbers of client `c` of `n` are `c + i * n`. In the workload, `i` stays below this
/// number.
pub(super) const FIRST_TOOL_PROCESS: u64 = 1 << 32;

pub(super) fn find_backed_up_value(restored: i64) -> i64 {
    restored % RESTORE_MARK
}

/// The remaining work of the tool, which the run reads at its end.
#[derive(Default)]
pub(super) struct BackupProgress {
    scans_left: u64,
    writes_left: u64,
    last_scan: SimTime,
    last_write: SimTime,
}

impl BackupProgress {
    pub(super) fn list_counters(&self) -> [(&'static str, u64); 4] {
        [
            ("backup_scans_left", self.scans_left),
            ("backup_last_scan_ms", self.last_scan.as_ns() / 1_000_000),
            ("restore_writes_left", self.writes_left),
            ("restore_last_write_ms", self.last_write.as_ns() / 1_000_000),
        ]
    }
}

pub(super) struct BackupTool {
    progress: Rc<RefCell<BackupProgress>>,
    /// The scans of the remaining partitions, followed by the writes of the scanned records.
    commands: VecDeque<Command>,
    is_pending: bool,
    requests: u64,
    restore_at: Option<SimTime>,
    timeout: SimDuration,
    retry: SimDuration,
    clients: u64,
}

impl BackupTool {
    /// No workload has so many concurrent operations.
    pub(super) const LANE: u32 = (1 << 24) - 1;

    pub(super) fn new(
        config: Config,
        layout: &Layout,
        workload: &WorkloadConfig,
        progress: &Rc<RefCell<BackupProgress>>,
    ) -> Self {
        progress.borrow_mut().scans_left = layout.partitions.len() as u64;
        BackupTool {
            progress: Rc::clone(progress),
            commands: layout
                .partitions
                .iter()
                .copied()
                .map(Command::Scan)
                .collect(),
            is_pending: false,
            requests: 0,
            restore_at: config.restore_at.map(|at| SimTime::ZERO + at),
            timeout: workload.timeout,
            retry: workload.retry,
            clients: workload.clients.into(),
        }
    }

    /// Gives up the pending command, if any, and sends the first remaining command.
    pub(super) fn on_timer(&mut self, router: &mut Router, ctx: &mut ClientCtx) {
        self.end_request(Kind::Info, ctx);
        let Some(command) = self.commands.front_mut() else {
            return;
        };

        if let Command::Restore { value, .. } = command {
            let Some(start) = self.restore_at else { return };
            if ctx.now() < start {
                return ctx.set_timer(BACKUP, start.since(ctx.now()));
            }
            *value = value.saturating_add(RESTORE_MARK);
        }

        let command = *command;
        self.is_pending = true;
        self.requests += 1;
        self.record(Kind::Invoke, ctx);
        router.send(
            NodeId(0),
            RequestId::from_lane_and_number(Self::LANE, self.requests),
            command,
            ctx,
        );
        ctx.set_timer(BACKUP, self.timeout);
    }

    pub(super) fn on_response(
        &mut self,
        response: Response,
        router: &mut Router,
        ctx: &mut ClientCtx,
    ) {
        if !self.is_pending {
            return;
        }

        match response {
            Response::Scanned(records) => {
                self.is_pending = false;
                let mut progress = self.progress.borrow_mut();
                progress.scans_left -= 1;
                progress.last_scan = ctx.now();
                progress.writes_left += self.restore_at.map_or(0, |_| records.len() as u64);
                self.commands
                    .extend(records.iter().map(|&(key, record)| Command::Restore {
                        key,
                        value: record.value,
                        generation: record.generation,
                    }));
            }
            Response::Done(answer) => {
                self.end_request(
                    if matches!(answer, Answer::Written) {
                        Kind::Ok
                    } else {
                        Kind::Fail
                    },
                    ctx,
                );

                let mut progress = self.progress.borrow_mut();
                progress.writes_left -= 1;
                progress.last_write = ctx.now();
            }
            _ => {
                self.end_request(Kind::Info, ctx);
                return ctx.set_timer(BACKUP, self.retry);
            }
        }

        self.commands.pop_front();
        self.on_timer(router, ctx);
    }

    fn end_request(&mut self, kind: Kind, ctx: &mut ClientCtx) {
        if std::mem::take(&mut self.is_pending) {
            self.record(kind, ctx);
        }
    }

    fn record(&self, kind: Kind, ctx: &mut ClientCtx) {
        let Some(&Command::Restore { key, value, .. }) = self.commands.front() else {
            return;
        };

        let process = (FIRST_TOOL_PROCESS + self.requests) * self.clients;
        let key = Some(Value::Int(key.into()));
        let value = Value::Int(value);
        let time = Some(ctx.now());
        ctx.record(Event {
            process,
            kind,
            f: Function::Write,
            key,
            value,
            time,
        });
    }
}
