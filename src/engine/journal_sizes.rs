//! Measures the journals on the disks, for the check `retention-after-heal`.

use std::collections::BTreeMap;

use super::core::EngineState;
use super::world::World;
use crate::base::{JournalId, NodeId};
use crate::process::{Payload, Process};

#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct JournalSize {
    pub(crate) records: u64,
    pub(crate) bytes: u64,
}

impl JournalSize {
    pub(crate) fn max(self, other: Self) -> Self {
        JournalSize {
            records: self.records.max(other.records),
            bytes: self.bytes.max(other.bytes),
        }
    }
}

/// The sizes that a journal had just before its compactions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Compactions {
    pub(crate) count: u64,
    pub(crate) first: JournalSize,
    pub(crate) largest: JournalSize,
}

pub(super) type CompactionsByJournal = BTreeMap<(NodeId, JournalId), Compactions>;

#[derive(Clone, Copy, Debug)]
pub(crate) struct MeasuredJournal {
    pub(crate) node: NodeId,
    pub(crate) id: JournalId,
    pub(crate) size: JournalSize,
    pub(crate) compactions: Option<Compactions>,
}

impl<P: Process> EngineState<P> {
    #[cold]
    pub(super) fn record_compaction(&mut self, node: NodeId, journal: JournalId) {
        let size = self.measure_journal(node, journal);

        // Many protocols create a journal by replacing the empty one.
        if size.records > 0
            && let Some(all) = &mut self.env.compactions
        {
            let own = all.entry((node, journal)).or_insert(Compactions {
                count: 0,
                first: size,
                largest: size,
            });
            own.count += 1;
            own.largest = own.largest.max(size);
        }
    }

    fn measure_journal(&self, node: NodeId, journal: JournalId) -> JournalSize {
        let mut size = JournalSize::default();
        let Some(writes) = self.nodes[node.index()].writes.as_ref() else {
            return size;
        };

        if let Some((_, records)) = writes.disk.list_journals().find(|(id, _)| *id == journal) {
            for record in records.iter().flatten() {
                size.records += 1;
                size.bytes += u64::from(record.size());
            }
        }
        size
    }
}

impl<P: Process, C> World<P, C> {
    pub(crate) fn measure_compactions(&mut self) {
        self.core.env.compactions = Some(BTreeMap::new());
    }

    pub(crate) fn measure_journals(&self) -> Vec<MeasuredJournal> {
        let compactions = self.core.env.compactions.as_ref();
        let mut all = Vec::new();

        for (node, state) in (0..).map(NodeId).zip(&self.core.nodes) {
            let Some(writes) = state.writes.as_ref() else {
                continue;
            };

            for (id, _) in writes.disk.list_journals() {
                all.push(MeasuredJournal {
                    node,
                    id,
                    size: self.core.measure_journal(node, id),
                    compactions: compactions.and_then(|all| all.get(&(node, id))).copied(),
                });
            }
        }
        all
    }
}
